//! Sets up the agent of agreements (`pervade-agreement-agent`) from the node's settings and data directory.
use crate::{
    NodeError,
    config::NodeConfig,
    datadir::{DataDir, FileFindings, write_atomically},
    notes::{Note, Notes},
};
use alloy_primitives::Address;
use alloy_signer_local::PrivateKeySigner;
use pervade_agreement_agent::{AgentSettings, AgentSetup, RecordStore};
use pervade_agreements::{AgreementHost, Agreements};
use pervade_chainspec::ChainSpec;
use pervade_contracts::agreements::Phase;
use pervade_history::HistoryStores;
use pervade_storage::Storage;
use std::{io, path::Path, sync::Arc, time::Duration};

/// The time that reading one agreement may take in a check of the data directory.
const CHECK_TIME_MAX: Duration = Duration::from_secs(600);

/// Returns the oldest block that the node's offers and agreements needed when it last ran.
///
/// # Errors
/// Returns an error if the agent's note of that block cannot be read.
pub fn needed_block(datadir: &DataDir) -> Result<Option<u64>, NodeError> {
    let directory = datadir.agreements();
    pervade_agreement_agent::needed_block(&directory).map_err(NodeError::file("read", &directory))
}

/// Keeps the intact records of a stopped node, and makes its agent examine all agreements again.
///
/// # Errors
/// Returns an error if the records cannot be read or written.
pub fn start_over(datadir: &DataDir) -> Result<(), NodeError> {
    let directory = datadir.agreements();
    // Pruning must not take lost positions for none. An empty file stands for a lost record, and yields to an intact one.
    let has_unknown_loss =
        RecordStore::open(directory.clone(), None, None).is_err_and(|error| error.kind() == io::ErrorKind::InvalidData);
    if has_unknown_loss {
        write_atomically(&Note::SinkPositions.record_file(datadir), b"")?;
    }
    pervade_agreement_agent::start_over(&directory).map_err(NodeError::file("repair", &directory))
}

/// Makes a stopped node's agent give up on an ended agreement. Returns whether that was unfinished.
///
/// # Errors
/// Returns an error if the records cannot be read or written.
pub fn give_up(datadir: &DataDir, id: u64) -> Result<bool, NodeError> {
    let directory = datadir.agreements();
    pervade_agreement_agent::give_up(&directory, id).map_err(NodeError::file("repair", &directory))
}

/// Deletes a stopped node's items and bills of an agreement that is over.
///
/// # Errors
/// Returns an error if the agreement is unknown or still open, or if the records cannot be written.
pub fn delete_records(datadir: &DataDir, spec: &ChainSpec, storage: &Storage, id: u64) -> Result<(), NodeError> {
    let directory = datadir.agreements();
    let records = RecordStore::open(directory.clone(), None, None).map_err(NodeError::file("read", &directory))?;
    let records = Arc::new(records);
    let refuse = |reason: String| NodeError::file("delete from", &directory)(io::Error::other(reason));
    let agreement = engine_of(&records, spec, storage).get_offers(id).map_err(|error| refuse(error.to_string()))?;
    let phase = agreement.state.phase;
    if phase == Phase::Active || (phase == Phase::Offered && agreement.time <= agreement.offer.timing.expiry) {
        return Err(refuse(format!("agreement {id} still needs its records; wait until it has ended")));
    }

    // The saved lists have its title and amounts.
    let notes = Notes::new(datadir, Some(records.clone()));
    notes.remove(Note::Lists).map_err(NodeError::file("remove", notes.path(Note::Lists)))?;
    records.delete(&agreement).map_err(NodeError::file("write", &directory))
}

/// Returns an engine for a node that is not running.
fn engine_of(records: &Arc<RecordStore>, spec: &ChainSpec, storage: &Storage) -> Agreements {
    let stores = HistoryStores::new(Arc::new(spec.clone()), storage.clone(), None, CHECK_TIME_MAX);
    let host: Arc<dyn AgreementHost> = records.clone();
    Agreements::new(Arc::new(stores), Some(host))
}

/// Opens the agent's records, and stops pruning until it knows which blocks it needs. Call this before any block is
/// committed.
///
/// # Errors
/// Returns an error if `--private.clients` has anything but addresses, or the records cannot be read.
pub(crate) fn set_up_agent(
    config: &NodeConfig,
    datadir: &DataDir,
    storage: &Storage,
    agent: Option<&PrivateKeySigner>,
) -> Result<AgentSetup, NodeError> {
    let parse = |client: &String| {
        client.parse::<Address>().map_err(|_| NodeError::Setting {
            setting: "private.clients",
            reason: format!("`{client}` is not the address of an account"),
        })
    };
    let settings = AgentSettings {
        clients: config.private.clients.0.iter().map(parse).collect::<Result<_, _>>()?,
        retry_interval: config.private.retry_interval.0,
        held_blocks_max: config.history.agreements,
    };
    let retained = config.history.blocks_kept().map(|blocks| blocks.saturating_add(config.history.agreements));
    let records = RecordStore::open(datadir.agreements(), agent.map(|key| key.address()), retained)
        .map_err(NodeError::file("read", datadir.agreements()))?
        .closing_before(storage)
        .with_agent_key(agent.map(|key| key.to_bytes()));
    records
        .repair_invoice_blocks(storage.first_block(), storage.head().header().timestamp)
        .map_err(NodeError::file("write", datadir.agreements()))?;
    Ok(AgentSetup::new(storage, records, settings))
}

/// Opens the records for a node whose agent cannot run. Without them, clients would miss the unpublished amounts.
pub(crate) fn records_without_agent(datadir: &DataDir, storage: &Storage) -> Result<Arc<RecordStore>, NodeError> {
    let records = RecordStore::open(datadir.agreements(), None, None);
    Ok(Arc::new(records.map_err(NodeError::file("read", datadir.agreements()))?.closing_before(storage)))
}

/// Checks the items, bills and logs in `directory` against a chain, and changes nothing.
pub(crate) fn check_records(directory: &Path, spec: &ChainSpec, storage: &Storage, findings: &mut FileFindings) {
    let opened = RecordStore::read_only(directory).and_then(|it| Ok((it.offers()?, Arc::new(it))));
    let (offers, records) = match opened {
        Ok(opened) => opened,
        Err(error) => return findings.warnings.push(format!("the files of agreements were not checked: {error}")),
    };
    let agreements = engine_of(&records, spec, storage);
    findings.warnings.extend(offers.into_iter().filter_map(|offer| records.verify(&agreements, offer).err()));
    findings.problems.extend(records.damage(None));
}
