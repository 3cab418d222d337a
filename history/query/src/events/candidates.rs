//! Chooses the blocks whose logs a page reads.
//!
//! The logs of a request or an agreement name only its ID. Another log links that ID to a thing, so a feed of a few
//! things first looks up their IDs, and then skips the blocks of all other requests and agreements.
use super::{AgreementFeed, logs::PrivateChange, missing_block};
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrivateStreams::Erased,
    IThings::{CorrectionChanged, Requested, StatusChanged, Triggered},
    addresses::AGREEMENTS_ADDRESS,
    agreements::IAgreements::Involved,
};
use pervade_rpc_types::{EventFilter, EventKind};
use pervade_storage::{LogFilter, Storage, StorageError};
use std::collections::BTreeSet;

/// The maximum number of blocks whose logs one page covers.
const RANGE_BLOCKS_MAX: u64 = 65_536;
/// The maximum number of blocks whose receipts one page reads, for each source of logs.
pub(super) const CANDIDATES_MAX: usize = 1_024;
/// The maximum number of IDs by which a search is narrowed, and of the blocks that are read to find them.
const LINKS_MAX: usize = 256;

/// One source of logs.
struct LogSearch {
    logs: LogFilter,
    /// The logs whose first indexed argument is the ID of everything that can match, unless anything can.
    links: Option<LogFilter>,
}

impl LogSearch {
    fn of(address: Address, signatures: Vec<B256>) -> Self {
        Self { logs: LogFilter { addresses: vec![address], topics: vec![signatures] }, links: None }
    }

    /// Keeps to the IDs that the event `signature` links to one of `things`. An empty list admits all.
    fn linked(self, signature: B256, things: &[B256]) -> Self {
        let topics = vec![vec![signature], Vec::new(), things.to_vec()];
        let links = LogFilter { addresses: self.logs.addresses.clone(), topics };
        Self { links: (!things.is_empty()).then_some(links), ..self }
    }

    /// Returns the first [`CANDIDATES_MAX`] blocks of a range that can have a match.
    fn blocks(mut self, storage: &Storage, first: u64, last: u64) -> Result<Vec<u64>, StorageError> {
        let all = storage.blocks_with_logs(&self.logs, first, last, CANDIDATES_MAX)?;
        // Reading the links must take fewer blocks than it can save.
        let Some(links) = self.links.filter(|_| !all.is_empty()) else { return Ok(all) };
        match linked_ids(storage, &links, all.len().min(LINKS_MAX)) {
            // A pruned block can have had a link.
            Ok(None) | Err(StorageError::BlockPruned { .. }) => Ok(all),
            Ok(Some(ids)) if ids.is_empty() => Ok(Vec::new()),
            Ok(Some(ids)) => {
                self.logs.topics.push(Vec::from_iter(ids));
                storage.blocks_with_logs(&self.logs, first, last, CANDIDATES_MAX)
            }
            Err(error) => Err(error),
        }
    }
}

/// Returns the IDs in the `links` of the whole chain, unless there are too many, or `blocks_max` blocks have some.
fn linked_ids(storage: &Storage, links: &LogFilter, blocks_max: usize) -> Result<Option<BTreeSet<B256>>, StorageError> {
    let blocks = storage.blocks_with_logs(links, 1, u64::MAX, blocks_max)?;
    if blocks.len() == blocks_max {
        return Ok(None);
    }
    let mut ids = BTreeSet::new();
    for number in blocks {
        let receipts = storage.receipts(number)?.ok_or_else(|| missing_block(storage, number))?;
        let logs = receipts.iter().flat_map(|receipt| &receipt.logs).filter(|log| links.matches(log));
        ids.extend(logs.filter_map(|log| log.topics().get(1).copied()));
    }
    Ok((ids.len() <= LINKS_MAX).then_some(ids))
}

/// Returns the blocks from `first` to `last` that can have matching logs, and lowers `last` if there are too many. With
/// `is_private`, private logs match too.
pub(super) fn candidates(
    storage: &Storage,
    agreements: &dyn AgreementFeed,
    filter: &EventFilter,
    is_private: bool,
    first: u64,
    last: &mut u64,
) -> Result<Vec<u64>, StorageError> {
    let signatures = [
        (EventKind::Firing, Triggered::SIGNATURE_HASH),
        (EventKind::Erasure, Erased::SIGNATURE_HASH),
        (EventKind::Correction, CorrectionChanged::SIGNATURE_HASH),
    ];
    let wanted = signatures.into_iter().filter(|(kind, _)| filter.kinds.contains(kind));
    let private = PrivateChange::SIGNATURES.into_iter().filter(|_| is_private);
    let signatures: Vec<B256> = wanted.map(|(_, signature)| signature).chain(private).collect();

    let mut searches = Vec::new();
    if !signatures.is_empty() {
        searches.push(LogSearch::of(THINGS_ADDRESS, signatures));
    }
    if filter.kinds.contains(&EventKind::Request) {
        let changes = LogSearch::of(THINGS_ADDRESS, vec![StatusChanged::SIGNATURE_HASH]);
        searches.push(changes.linked(Requested::SIGNATURE_HASH, &filter.source));
    }
    if filter.kinds.contains(&EventKind::Agreement) {
        // A matching offer names one entry of each list.
        let things = if filter.source.is_empty() { &filter.fleet } else { &filter.source };
        let steps = LogSearch::of(AGREEMENTS_ADDRESS, agreements.signatures().to_vec());
        searches.push(steps.linked(Involved::SIGNATURE_HASH, things));
    }
    if !filter.contract.is_empty() {
        let logs = LogFilter { addresses: filter.contract.clone(), topics: Vec::new() };
        searches.push(LogSearch { logs, links: None });
    }

    let mut blocks = Vec::new();
    for search in searches {
        *last = (*last).min(first.saturating_add(RANGE_BLOCKS_MAX - 1));
        let found = search.blocks(storage, first, *last)?;
        *last = found.get(CANDIDATES_MAX - 1).copied().unwrap_or(*last);
        blocks.extend(found);
    }
    blocks.sort_unstable();
    blocks.dedup();
    Ok(blocks)
}
