//! Finds logs, either quickly through the log index, or with a proof that none is missing.
use crate::{
    Agreements,
    error::{Deadline, Result, internal},
};
use alloy_consensus::Header;
use alloy_primitives::{B256, Bloom, BloomInput, Log, U256};
use alloy_sol_types::SolEvent;
use alloy_trie::root::ordered_trie_root_with_encoder;
use pervade_contracts::agreements::AGREEMENTS_ADDRESS;
use pervade_history::{events::missing_block, receipt_proof::encoded};
use pervade_storage::{LogFilter, Receipt, Storage};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

/// The number of blocks that one search in the index returns.
pub(crate) const PAGE_BLOCKS: usize = 1_024;
/// The most values of one topic that narrow a search. With more, it is faster to read the blocks.
pub(crate) const ALTERNATIVES_MAX: usize = 64;
/// The most blocks that are read for events that a party can emit without limit. Each payee of a period can record its
/// payment in another one.
pub(crate) const RECENT_BLOCKS_MAX: usize = 256;

/// An event and its place in the chain.
#[derive(Debug, Clone)]
pub struct Logged<E> {
    /// The event.
    pub event: E,
    /// The block number.
    pub block: u64,
    /// The index of the transaction in the block.
    pub transaction: usize,
}

/// A log, and the index of its transaction in the block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlacedLog {
    pub(crate) transaction: usize,
    pub(crate) log: Log,
}

impl PlacedLog {
    /// Returns whether it is one of the events with these signatures.
    pub(crate) fn is_among(&self, signatures: &[B256]) -> bool {
        self.log.topics().first().is_some_and(|signature| signatures.contains(signature))
    }
}

/// The contract's logs in one block, by the topic that names their agreement.
pub(crate) type BlockLogs = BTreeMap<B256, Vec<PlacedLog>>;

/// How to find the blocks that have some logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// Trust the log index. That is enough for a preview, and for a result that a hash on chain confirms.
    Indexed,
    /// Follow the hash chain of the headers, test their Bloom filters, and check receipts against their roots.
    Verified,
}

pub(crate) fn header(storage: &Storage, number: u64) -> Result<Header> {
    Ok(storage.header(number)?.ok_or_else(|| missing_block(storage, number))?)
}

pub(crate) fn receipts(storage: &Storage, number: u64) -> Result<Arc<Vec<Receipt>>> {
    Ok(storage.receipts(number)?.ok_or_else(|| missing_block(storage, number))?)
}

impl Lookup {
    /// Visits each block that can have a matching log in ascending order, until `visit` returns `false`.
    pub(crate) fn blocks(
        self,
        storage: &Storage,
        mut filter: LogFilter,
        blocks: RangeInclusive<u64>,
        deadline: Deadline,
        visit: &mut dyn FnMut(u64, &[Receipt]) -> bool,
    ) -> Result<()> {
        filter.topics.iter_mut().filter(|any| any.len() > ALTERNATIVES_MAX).for_each(Vec::clear);
        if self == Self::Verified {
            return verified_blocks(storage, &filter, blocks, deadline, visit);
        }
        indexed_blocks(storage, &filter, blocks, deadline, &mut |number| Ok(visit(number, &receipts(storage, number)?)))
    }
}

/// Visits the number of each block that the index has for a filter, in ascending order, until `visit` returns `false`.
pub(crate) fn indexed_blocks(
    storage: &Storage,
    filter: &LogFilter,
    blocks: RangeInclusive<u64>,
    deadline: Deadline,
    visit: &mut dyn FnMut(u64) -> Result<bool>,
) -> Result<()> {
    let (mut first, last) = blocks.into_inner();
    while first <= last {
        let found = storage.blocks_with_logs(filter, first, last, PAGE_BLOCKS)?;
        for &number in &found {
            deadline.check()?;
            if !visit(number)? {
                return Ok(());
            }
        }
        first = found.get(PAGE_BLOCKS - 1).unwrap_or(&last) + 1;
    }
    Ok(())
}

fn verified_blocks(
    storage: &Storage,
    filter: &LogFilter,
    blocks: RangeInclusive<u64>,
    deadline: Deadline,
    visit: &mut dyn FnMut(u64, &[Receipt]) -> bool,
) -> Result<()> {
    let bloom_of = |topic: &B256| Bloom::from(BloomInput::Raw(topic.as_slice()));
    let criteria = filter.topics.iter().filter(|any| !any.is_empty());
    let criteria: Vec<Vec<Bloom>> = criteria.map(|any| any.iter().map(bloom_of).collect()).collect();
    let damaged =
        |number: u64| internal(format!("block {number} does not match its hash; run `pervade datadir check`"));
    let last = *blocks.end();
    let mut parent = None;
    for number in blocks {
        deadline.check()?;
        let header = header(storage, number)?;
        if parent.replace(header.hash_slow()).is_some_and(|hash| hash != header.parent_hash) {
            return Err(damaged(number - 1));
        }
        if criteria.iter().all(|any| any.iter().any(|bits| header.logs_bloom.contains(bits))) {
            let all = receipts(storage, number)?;
            let root = ordered_trie_root_with_encoder(&all[..], |receipt, bytes| bytes.extend(encoded(receipt)));
            if root != header.receipts_root {
                return Err(damaged(number));
            }
            if !visit(number, &all) {
                return Ok(());
            }
        }
    }
    if parent.is_some() && parent != storage.block_hash(last)? { Err(damaged(last)) } else { Ok(()) }
}

pub(crate) fn topic(number: u64) -> B256 {
    U256::from(number).into()
}

/// Returns the filter for some events of one agreement.
pub(crate) fn filter_for(id: u64, signatures: &[B256]) -> LogFilter {
    LogFilter { addresses: vec![AGREEMENTS_ADDRESS], topics: vec![signatures.to_vec(), vec![topic(id)]] }
}

/// Decodes an event of the Agreements contract, or returns `None` for any other log.
pub(crate) fn decode<E: SolEvent>(log: &Log) -> Option<E> {
    let is_match = log.address == AGREEMENTS_ADDRESS && log.topics().first() == Some(&E::SIGNATURE_HASH);
    is_match.then(|| E::decode_log_data(&log.data).ok()).flatten()
}

/// Returns the logs of one agreement in a block.
pub(crate) fn logs_of(id: u64, receipts: &[Receipt]) -> Vec<PlacedLog> {
    let logs = receipts.iter().enumerate().flat_map(|(index, it)| it.logs.iter().map(move |log| (index, log)));
    let own = logs.filter(|(_, log)| log.address == AGREEMENTS_ADDRESS && log.topics().get(1) == Some(&topic(id)));
    own.map(|(transaction, log)| PlacedLog { transaction, log: log.clone() }).collect()
}

/// Like [`logs_of`], through a cache. Otherwise each of a block's agreements would decode the receipts of all others.
pub(crate) fn cached_logs_of(engine: &Agreements, id: u64, number: u64) -> Result<Vec<PlacedLog>> {
    let storage = engine.storage();
    let cache = &engine.cache.blocks;
    let own = |block: &BlockLogs| block.get(&topic(id)).cloned().unwrap_or_default();
    let hash = storage.block_hash(number)?.filter(|_| number >= storage.first_block());
    if let Some(found) = hash.and_then(|hash| cache.lock().get(&hash).map(own)) {
        return Ok(found);
    }

    let mut block = BlockLogs::new();
    let mut bytes = 0;
    for (transaction, receipt) in receipts(storage, number)?.iter().enumerate() {
        for log in receipt.logs.iter().filter(|log| log.address == AGREEMENTS_ADDRESS) {
            let Some(agreement) = log.topics().get(1) else { continue };
            bytes += 2 * size_of::<PlacedLog>() + size_of_val(log.topics()) + log.data.data.len();
            block.entry(*agreement).or_default().push(PlacedLog { transaction, log: log.clone() });
        }
    }
    let found = own(&block);
    if let Some(hash) = hash {
        cache.lock().insert(hash, block, bytes);
    }
    Ok(found)
}

/// Returns the events of one type among the logs of a block.
pub(crate) fn events_in<E: SolEvent>(block: u64, logs: &[PlacedLog]) -> Vec<Logged<E>> {
    logs.iter().filter_map(|it| Some(Logged { event: decode(&it.log)?, block, transaction: it.transaction })).collect()
}
