//! Collects what a verifier needs to check readings without a node.
use crate::{
    HistoryError, HistoryStores,
    events::{indexed_head, missing_block},
    filters::{check_ranges, check_sources_and_fleets},
    observations::{EntryBuilder, check_lag},
    private::{Selection, bundle_page},
    receipt_proof::encoded,
};
use alloy_primitives::{Address, B256, Bytes, U64, U256};
use pervade_chainspec::{ValidatorConfig, decode_validator_set, params::THINGS_ADDRESS};
use pervade_contracts::counts::{BUCKET_MS, Counting, bucket_slot, buckets_of};
use pervade_evm_ext::things;
use pervade_rpc_types::{
    BundleBlock, BundleCheckpoint, BundlePage, BundleReceipt, BundleRequest, BundleSelection, COUNTED_BUNDLE_VERSION,
    CertifiedHeader, CountProof, PROOF_BUNDLE_VERSION, ProofBundle, ThingName, ValidatorChange, prove_each,
};
use pervade_storage::{ObservationFilter, ObservationOrigin, StateReader, StateView, Storage, StorageError};
use std::{
    collections::BTreeSet,
    ops::Range,
    time::{Duration, Instant},
};

/// The number of readings after which a page ends with the current block.
const READINGS_MAX: usize = 4_096;
/// The size of the proofs after which a page ends with the current block, in bytes. JSON doubles it.
pub const PROOF_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The time after which a page ends with the current block.
pub const BUILD_TIME_MAX: Duration = Duration::from_secs(2);
/// The maximum number of changes of the validator set in a bundle.
const CHANGES_MAX: usize = 1_024;
/// The maximum number of blocks by which a reading may precede the checkpoint. Each adds its header to the bundle.
pub const ANCESTORS_MAX: u64 = 8_192;
/// The maximum number of days whose counts a bundle proves. Each takes about two kilobytes.
const COUNTED_DAYS_MAX: usize = 1_024;

/// Returns a page of the bundle of a public source or subject, or of a private device.
pub fn proof_bundle(
    stores: &HistoryStores,
    request: &BundleRequest,
    has_private_role: bool,
) -> Result<BundlePage, HistoryError> {
    check_ranges([request.from_block, request.to_block], [request.from_time_ms, request.to_time_ms])?;
    let [sources, subjects, fleets] = [request.source, request.subject, request.fleet].map(Vec::from_iter);
    check_sources_and_fleets(stores, 0, &sources, &fleets, has_private_role)?;
    let names = ObservationFilter { sources, subjects, fleets, ..ObservationFilter::default() };
    let is_private = request.fleet.is_some() || request.from_batch.is_some();
    match Selection::of(stores, &names, has_private_role, is_private)? {
        Some(selection) => bundle_page(stores, has_private_role, &selection, request),
        None => page(stores, request),
    }
}

fn page(stores: &HistoryStores, request: &BundleRequest) -> Result<BundlePage, HistoryError> {
    let BundleRequest { source, subject, from_time_ms, to_time_ms, .. } = *request;
    if source.is_none() && subject.is_none() {
        return Err(HistoryError::argument(0, "a source or a subject is required"));
    }
    let storage = stores.storage();
    let started = Instant::now();
    let head = storage.head().number();
    let indexed = indexed_head(storage)?;
    let end = request.to_block.map_or(head, |last| last.to::<u64>().min(head));
    check_lag(storage, indexed, end)?;
    if request.complete && (request.to_block.is_none() || subject.is_some()) {
        return Err(HistoryError::argument(0, "complete: specify a source and toBlock, and no subject"));
    }
    if request.complete && indexed < end {
        return Err(HistoryError::IndexBehind { indexed });
    }
    let selection = BundleSelection { source, subject, from_time_ms, to_time_ms };
    let end = end.min(indexed);
    let buckets = buckets_of(&selection.times_ms());
    // Without certificates, a verifier can only check the blocks up to its checkpoint.
    let counted_end = match request.checkpoint {
        Some(number) if storage.certificate(end)?.is_none() => end.min(number.to()),
        _ => end,
    };
    let counts = match source.filter(|_| request.complete && request.from_block.is_none()) {
        Some(source) => prove_counts(storage, source, &buckets, counted_end)?,
        None => None,
    };
    let is_counted = counts.is_some() || (request.complete && request.from_block.is_some());
    let (end, [from_time_ms, to_time_ms]) = if is_counted {
        (counted_end, [buckets.start, buckets.end].map(|bucket| Some(bucket.saturating_mul(BUCKET_MS))))
    } else {
        (end, [from_time_ms, to_time_ms].map(|time| time.map(|time| time.to())))
    };
    let filter = ObservationFilter {
        sources: source.into_iter().collect(),
        subjects: subject.into_iter().collect(),
        from_block: Some(request.from_block.map_or(0, |first| first.to())),
        to_block: Some(end),
        from_time_ms,
        to_time_ms,
        ..ObservationFilter::default()
    };
    let mut numbered = storage.numbered_observations(&filter, READINGS_MAX)?;
    // The other observations are decoded off chain, so no receipt contains them.
    numbered.found.retain(|found| found.record.origin == ObservationOrigin::Observed);

    let mut iris = EntryBuilder::default();
    let mut labels = BTreeSet::new();
    let mut sources = BTreeSet::new();
    let mut blocks = Vec::new();
    let mut bytes = 0;
    let mut last_proved = 0;
    for block in numbered.found.chunk_by(|one, other| one.block == other.block) {
        let mut indexes: Vec<_> = block.iter().map(|found| found.record.transaction as usize).collect();
        indexes.dedup();
        for found in block {
            labels.extend(iris.iri(stores, found.record.mapping_id, found.record.property)?);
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
    let counted_at = counts.is_some().then_some(end);
    let first_proved = numbered.found.first().map(|found| found.block).or(counted_at);
    let checkpoint = request.checkpoint.map(|number| link_checkpoint(stores, number.to(), first_proved));
    let bundle = ProofBundle {
        version: if is_counted { COUNTED_BUNDLE_VERSION } else { PROOF_BUNDLE_VERSION },
        genesis_hash: stores.spec().genesis_hash(),
        selection,
        labels: labels.into_iter().collect(),
        things: thing_names(stores, sources)?,
        checkpoint: checkpoint.transpose()?,
        validator_changes: validator_changes(storage, counted_at.unwrap_or(last_proved))?,
        blocks,
        private: None,
        counts,
    };
    let next = (numbered.last_block < end).then(|| U64::from(numbered.last_block + 1));
    Ok(BundlePage { bundle, next, next_batch: None })
}

/// Proves the counts of some buckets in the state of a block, or returns `None` if the source has none there.
fn prove_counts(
    storage: &Storage,
    source: B256,
    buckets: &Range<u64>,
    number: u64,
) -> Result<Option<CountProof>, HistoryError> {
    let first = Counting::slot(source);
    // The bundle of a source that is not counted needs no old state.
    if storage.latest_view().storage(&THINGS_ADDRESS, &first)?.is_zero() {
        return Ok(None);
    }
    let state = storage.view_at(number)?;
    let Some(counting) = Counting::from_word(state.storage(&THINGS_ADDRESS, &first)?) else { return Ok(None) };
    let mut slots = day_slots(first, counting.within(buckets))?;
    slots.insert(first);
    let state = prove_slots(&state, THINGS_ADDRESS, slots)?.into_iter().collect();
    Ok(Some(CountProof { block: certified_header(storage, number)?, state }))
}

fn day_slots(first: U256, buckets: Range<u64>) -> Result<BTreeSet<U256>, HistoryError> {
    let mut slots = BTreeSet::new();
    for bucket in buckets {
        if slots.insert(bucket_slot(first, bucket)) && slots.len() > COUNTED_DAYS_MAX {
            return Err(HistoryError::argument(
                0,
                format!("the readings span more than {COUNTED_DAYS_MAX} days; narrow the period"),
            ));
        }
    }
    Ok(slots)
}

/// Returns the trie nodes that prove some slots of an account.
pub(crate) fn prove_slots(
    state: &StateView,
    address: Address,
    slots: BTreeSet<U256>,
) -> Result<BTreeSet<Bytes>, StorageError> {
    let proof = state.proof(&address, &Vec::from_iter(slots))?;
    Ok(proof.slots.into_iter().flat_map(|(_, _, nodes)| nodes).chain(proof.nodes).collect())
}

fn encoded_header(storage: &Storage, number: u64) -> Result<Bytes, StorageError> {
    Ok(alloy_rlp::encode(storage.header(number)?.ok_or_else(|| missing_block(storage, number))?).into())
}

/// Returns the header of a block with its commit certificate.
pub fn certified_header(storage: &Storage, number: u64) -> Result<CertifiedHeader, StorageError> {
    Ok(CertifiedHeader { header: encoded_header(storage, number)?, certificate: storage.certificate(number)? })
}

/// Proves the receipts of some transactions of a block.
pub fn prove_block(storage: &Storage, number: u64, indexes: &[usize]) -> Result<BundleBlock, StorageError> {
    let all = storage.receipts(number)?.ok_or_else(|| missing_block(storage, number))?;
    let proofs = prove_each(all.len(), indexes, |position| all.get(position).map(encoded));
    let receipts = indexes.iter().zip(proofs);
    let receipts = receipts.map(|(index, proof)| BundleReceipt { transaction_index: U64::from(*index), proof });
    Ok(BundleBlock { block: certified_header(storage, number)?, receipts: receipts.collect() })
}

/// Returns the validators that decide block `number`.
pub fn validators(stores: &HistoryStores, number: u64) -> Result<Vec<ValidatorConfig>, HistoryError> {
    match stores.storage().last_validator_change(number.saturating_sub(1))? {
        Some(change) => decode_set(&change.next_validators),
        None => Ok(stores.spec().pervade().map(|pervade| pervade.validators.clone()).unwrap_or_default()),
    }
}

/// Decodes a validator set that the storage has recorded.
pub fn decode_set(bytes: &[u8]) -> Result<Vec<ValidatorConfig>, HistoryError> {
    decode_validator_set(bytes).map_err(|error| {
        HistoryError::Storage(StorageError::Corrupt { column: "validator_changes", reason: error.to_string() })
    })
}

/// Proves the changes of the validator set up to block `last`.
pub fn validator_changes(storage: &Storage, last: u64) -> Result<Vec<ValidatorChange>, HistoryError> {
    let changes = storage.validator_changes(0, last, CHANGES_MAX + 1)?;
    if changes.len() > CHANGES_MAX {
        return Err(HistoryError::argument(0, format!("the validator set has changed more than {CHANGES_MAX} times")));
    }
    let mut proved = Vec::with_capacity(changes.len());
    for change in changes {
        let block = certified_header(storage, change.number)?;
        proved.push(ValidatorChange { block, next_validators: decode_set(&change.next_validators)? });
    }
    Ok(proved)
}

/// Returns the headers from the checkpoint `number` back to the first proved block, and the next validators.
pub fn link_checkpoint(
    stores: &HistoryStores,
    number: u64,
    first_proved: Option<u64>,
) -> Result<BundleCheckpoint, HistoryError> {
    let storage = stores.storage();
    let first = first_proved.unwrap_or(number).min(number);
    if number > storage.head().number() {
        return Err(HistoryError::BeyondHead { requested: number, head: storage.head().number() });
    }
    if number - first > ANCESTORS_MAX {
        let latest = first + ANCESTORS_MAX;
        let reason = format!("checkpoint: the first reading is in block {first}; choose a block up to {latest}");
        return Err(HistoryError::argument(0, reason));
    }
    let headers = (first..=number).rev().map(|number| encoded_header(storage, number));
    Ok(BundleCheckpoint { headers: headers.collect::<Result<_, _>>()?, validators: validators(stores, number + 1)? })
}

/// Returns the names of the things whose identifiers follow from their current records. That excludes things that were
/// retired, and those outside fleets that were transferred.
fn thing_names(stores: &HistoryStores, sources: BTreeSet<B256>) -> Result<Vec<ThingName>, StorageError> {
    let view = stores.storage().latest_view();
    let mut names = Vec::new();
    for source in sources {
        if let Some(record) = things::thing(stores.spec(), &view, view.number(), source)? {
            let name = ThingName { namespace: record.fleet.unwrap_or(record.owner.into_word()), id: record.id };
            names.extend((name.identifier() == source).then_some(name));
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_the_days_of_a_proof_of_counts() {
        let most = 8 * COUNTED_DAYS_MAX as u64;
        assert_eq!([most, most + 1].map(|buckets| day_slots(U256::ZERO, 0..buckets).is_ok()), [true, false]);
    }
}
