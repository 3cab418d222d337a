//! `pervade_getProofBundle`, which collects what a verifier needs to check readings without a node.
use crate::{
    RpcError,
    api::{Api, Module, heavy, json},
    events::{indexed_head, missing_block},
    limits::OBSERVATION_LAG_BLOCKS_MAX,
    observations::EntryBuilder,
    pervade::{decode_set, validators},
    private::{Selection, bundle_page},
    receipt_proof::{encoded, prove_each},
};
use alloy_primitives::{B256, Bytes, U64};
use jsonrpsee::server::RegisterMethodError;
use pervade_evm_ext::things;
use pervade_rpc_types::{
    BundleBlock, BundleCheckpoint, BundlePage, BundleReceipt, BundleRequest, BundleSelection, CertifiedHeader,
    PROOF_BUNDLE_VERSION, ProofBundle, ThingName, ValidatorChange,
};
use pervade_storage::{ObservationFilter, ObservationOrigin, Storage, StorageError};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// The number of readings after which a page ends with the current block.
const READINGS_MAX: usize = 4_096;
/// The size of the proofs after which a page ends with the current block, in bytes. JSON doubles it.
pub(crate) const PROOF_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The time after which a page ends with the current block.
pub(crate) const BUILD_TIME_MAX: Duration = Duration::from_secs(2);
/// The maximum number of changes of the validator set in a bundle.
const CHANGES_MAX: usize = 1_024;
/// The maximum number of blocks by which a reading may precede the checkpoint. Each adds its header to the bundle.
const ANCESTORS_MAX: u64 = 8_192;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getProofBundle", 1, |api, arguments| {
        let (request, has_role): (BundleRequest, _) = (arguments.required(0)?, arguments.has_private_role());
        let [sources, subjects, fleets] = [request.source, request.subject, request.fleet].map(Vec::from_iter);
        let names = ObservationFilter { sources, subjects, fleets, ..ObservationFilter::default() };
        json(&match Selection::of(api, &names, has_role, request.fleet.is_some() || request.from_batch.is_some())? {
            Some(selection) => bundle_page(api, has_role, &selection, &request)?,
            None => page(api, &request)?,
        })
    })
}

fn page(api: &Api, request: &BundleRequest) -> Result<BundlePage, RpcError> {
    let BundleRequest { source, subject, from_time_ms, to_time_ms, .. } = *request;
    if source.is_none() && subject.is_none() {
        return Err(RpcError::argument(0, "a source or a subject is required"));
    }
    let (storage, started) = (api.storage(), Instant::now());
    let (head, indexed) = (storage.head().number(), indexed_head(storage)?);
    let end = request.to_block.map_or(head, |last| last.to::<u64>().min(head));
    if end.saturating_sub(indexed) > OBSERVATION_LAG_BLOCKS_MAX {
        return Err(RpcError::IndexBehind { indexed });
    }
    let end = end.min(indexed);
    let filter = ObservationFilter {
        sources: source.into_iter().collect(),
        subjects: subject.into_iter().collect(),
        from_block: Some(request.from_block.map_or(0, |first| first.to())),
        to_block: Some(end),
        from_time_ms: from_time_ms.map(|time| time.to()),
        to_time_ms: to_time_ms.map(|time| time.to()),
        ..ObservationFilter::default()
    };
    let mut numbered = storage.numbered_observations(&filter, READINGS_MAX)?;
    // The other observations are decoded off chain, so no receipt contains them.
    numbered.found.retain(|found| found.record.origin == ObservationOrigin::Observed);

    let (mut iris, mut labels, mut sources) = (EntryBuilder::default(), BTreeSet::new(), BTreeSet::new());
    let (mut blocks, mut bytes, mut last_proved) = (Vec::new(), 0, 0);
    for block in numbered.found.chunk_by(|one, other| one.block == other.block) {
        let mut indexes: Vec<_> = block.iter().map(|found| found.record.transaction as usize).collect();
        indexes.dedup();
        for found in block {
            labels.extend(iris.iri(api, found.record.mapping_id, found.record.property)?);
            sources.insert(found.record.source);
        }
        last_proved = block[0].block;
        let proved = prove_block(storage, last_proved, &indexes)?;
        bytes += proved.receipts.iter().flat_map(|receipt| &receipt.proof).map(|node| node.len()).sum::<usize>();
        bytes += proved.block.certificate.as_ref().map_or(0, |certificate| certificate.len());
        blocks.push(proved);
        if bytes >= PROOF_BYTES_MAX || started.elapsed() > BUILD_TIME_MAX {
            numbered.last_block = last_proved;
            break;
        }
    }
    let first_proved = numbered.found.first().map(|found| found.block);
    let checkpoint = request.checkpoint.map(|number| link_checkpoint(api, number.to(), first_proved));
    let bundle = ProofBundle {
        version: PROOF_BUNDLE_VERSION,
        genesis_hash: api.spec().genesis_hash(),
        selection: BundleSelection { source, subject, from_time_ms, to_time_ms },
        labels: labels.into_iter().collect(),
        things: thing_names(api, sources)?,
        checkpoint: checkpoint.transpose()?,
        validator_changes: validator_changes(storage, last_proved)?,
        blocks,
        private: None,
    };
    let next = (numbered.last_block < end).then(|| U64::from(numbered.last_block + 1));
    Ok(BundlePage { bundle, next, next_batch: None })
}

fn encoded_header(storage: &Storage, number: u64) -> Result<Bytes, StorageError> {
    Ok(alloy_rlp::encode(storage.header(number)?.ok_or_else(|| missing_block(storage, number))?).into())
}

pub(crate) fn certified_header(storage: &Storage, number: u64) -> Result<CertifiedHeader, StorageError> {
    Ok(CertifiedHeader { header: encoded_header(storage, number)?, certificate: storage.certificate(number)? })
}

fn prove_block(storage: &Storage, number: u64, indexes: &[usize]) -> Result<BundleBlock, StorageError> {
    let all = storage.receipts(number)?.ok_or_else(|| missing_block(storage, number))?;
    let proofs = prove_each(all.len(), indexes, |position| all.get(position).map(encoded));
    let receipts = indexes.iter().zip(proofs);
    let receipts = receipts.map(|(index, proof)| BundleReceipt { transaction_index: U64::from(*index), proof });
    Ok(BundleBlock { block: certified_header(storage, number)?, receipts: receipts.collect() })
}

pub(crate) fn validator_changes(storage: &Storage, last: u64) -> Result<Vec<ValidatorChange>, RpcError> {
    let changes = storage.validator_changes(0, last, CHANGES_MAX + 1)?;
    if changes.len() > CHANGES_MAX {
        return Err(RpcError::argument(0, format!("the validator set has changed more than {CHANGES_MAX} times")));
    }
    let mut proved = Vec::with_capacity(changes.len());
    for change in changes {
        let block = certified_header(storage, change.number)?;
        proved.push(ValidatorChange { block, next_validators: decode_set(&change.next_validators)? });
    }
    Ok(proved)
}

pub(crate) fn link_checkpoint(api: &Api, number: u64, first_proved: Option<u64>) -> Result<BundleCheckpoint, RpcError> {
    let (storage, first) = (api.storage(), first_proved.unwrap_or(number).min(number));
    if number > storage.head().number() {
        return Err(RpcError::BeyondHead { requested: number, head: storage.head().number() });
    }
    if number - first > ANCESTORS_MAX {
        let latest = first + ANCESTORS_MAX;
        let reason = format!("checkpoint: the first reading is in block {first}; choose a block up to {latest}");
        return Err(RpcError::argument(0, reason));
    }
    let headers = (first..=number).rev().map(|number| encoded_header(storage, number));
    Ok(BundleCheckpoint { headers: headers.collect::<Result<_, _>>()?, validators: validators(api, number + 1)? })
}

/// Returns the names of the things whose identifiers follow from their current records. That excludes things that were
/// retired, and those outside fleets that were transferred.
fn thing_names(api: &Api, sources: BTreeSet<B256>) -> Result<Vec<ThingName>, StorageError> {
    let (view, mut names) = (api.storage().latest_view(), Vec::new());
    for source in sources {
        if let Some(record) = things::thing(api.spec(), &view, view.number(), source)? {
            let name = ThingName { namespace: record.fleet.unwrap_or(record.owner.into_word()), id: record.id };
            names.extend((name.identifier() == source).then_some(name));
        }
    }
    Ok(names)
}
