//! Sets up the agent of agreements (`pervade-agreement-agent`) from the node's settings and data directory.
use crate::{NodeError, config::NodeConfig, datadir::DataDir};
use alloy_primitives::Address;
use alloy_signer_local::PrivateKeySigner;
use pervade_agreement_agent::{AgentSettings, AgentSetup, BOOKMARK_FILE, RecordStore};
use pervade_storage::Storage;

/// Returns the oldest block that the node's offers and agreements needed when it last ran.
///
/// # Errors
/// Returns an error if the agent's note of that block cannot be read.
pub fn needed_block(datadir: &DataDir) -> Result<Option<u64>, NodeError> {
    let directory = datadir.agreements();
    pervade_agreement_agent::needed_block(&directory).map_err(NodeError::file("read", directory.join(BOOKMARK_FILE)))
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
        .with_agent_key(agent.map(|key| key.to_bytes()));
    Ok(AgentSetup::new(storage, records, settings))
}
