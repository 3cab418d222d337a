//! Searches the transactions of an account, newest first.
//!
//! The storage has no index by account, so a search reads the blocks. It leaves a Bloom filter of the accounts in each
//! range of blocks that it has read whole, with which later searches skip the range.
use crate::{HistoryError, HistoryStores};
use alloy_consensus::Transaction as _;
use alloy_primitives::{Address, B256, Bloom, BloomInput, U256};
use parking_lot::Mutex;
use pervade_storage::Transaction;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// The number of blocks that share a Bloom filter.
const RANGE_BLOCKS: u64 = 1_024;
/// The maximum number of filters, each of which takes 256 bytes. Those of the oldest blocks are dropped first.
const RANGES_MAX: usize = 1 << 16;
/// The time after which a page ends with the current block.
const PAGE_TIME_MAX: Duration = Duration::from_secs(1);
/// The maximum number of transactions per page.
const TRANSACTIONS_MAX: u64 = 256;
/// The number of cursor bits that hold the index of a transaction in its block.
const INDEX_BITS: usize = 32;

/// The part that an account has in a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Involvement {
    /// The account is the sender, the recipient or the new contract.
    Any(Address),
    /// The account is the new contract.
    Created(Address),
}

impl Involvement {
    /// Returns the parts that accounts have in a transaction. Its internal calls do not count.
    pub fn in_transaction(transaction: &Transaction, sender: Address) -> impl Iterator<Item = Self> {
        let created = transaction.is_create().then(|| sender.create(transaction.nonce()));
        let accounts = [Some(sender), transaction.to(), created];
        accounts.into_iter().flatten().map(Self::Any).chain(created.map(Self::Created))
    }

    /// Returns the filter that contains only this part.
    fn bloom(self) -> Bloom {
        match self {
            Self::Any(account) => Bloom::from(BloomInput::Raw(account.as_slice())),
            Self::Created(account) => Bloom::from(BloomInput::Raw(account.into_word().as_slice())),
        }
    }
}

/// The Bloom filters of the ranges that searches have read, by the first block of each. Blocks are final.
#[derive(Default)]
pub(crate) struct AccountFilters(Mutex<BTreeMap<u64, Bloom>>);

impl AccountFilters {
    fn excludes(&self, range: u64, wanted: &Bloom) -> bool {
        self.0.lock().get(&range).is_some_and(|filter| !filter.contains(wanted))
    }

    fn insert(&self, range: u64, involved: BTreeSet<Involvement>) {
        let mut filter = Bloom::ZERO;
        involved.into_iter().for_each(|part| filter.accrue_bloom(&part.bloom()));
        let mut filters = self.0.lock();
        filters.insert(range, filter);
        if filters.len() > RANGES_MAX {
            filters.pop_first();
        }
    }
}

/// A page of an account's transactions.
#[derive(Debug)]
pub struct TransactionPage {
    /// The hashes, newest first.
    pub hashes: Vec<B256>,
    /// The cursor of the next page, or `None` if the search has reached the oldest block of the node.
    pub next: Option<U256>,
}

/// Returns the cursor that continues before a transaction.
fn cursor_before(block: u64, index: u32) -> U256 {
    (U256::from(block) << INDEX_BITS) | U256::from(index)
}

/// Returns a page of the transactions in which an account has a part. It can be short even if more pages follow.
///
/// # Errors
/// Returns an error if the cursor is invalid or a block cannot be read.
pub fn transactions(
    stores: &HistoryStores,
    wanted: Involvement,
    cursor: Option<U256>,
    limit: Option<u64>,
) -> Result<TransactionPage, HistoryError> {
    let storage = stores.storage();
    let head = storage.head().number();
    let cursor = cursor.unwrap_or_else(|| cursor_before(head, u32::MAX));
    let newest = u64::try_from(cursor >> INDEX_BITS).ok().filter(|block| *block <= head);
    let newest = newest.ok_or_else(|| HistoryError::argument(0, "invalid cursor"))?;
    let limit = limit.map_or(TRANSACTIONS_MAX, |limit| limit.clamp(1, TRANSACTIONS_MAX)) as usize;
    let time_max = PAGE_TIME_MAX.min(stores.call_time_max);
    let wanted_bloom = wanted.bloom();

    let started = Instant::now();
    let mut hashes = Vec::new();
    // The parts in the current range, if the search has entered it at its last block.
    let mut involved: Option<BTreeSet<Involvement>> = None;
    let mut number = newest;
    // The genesis block has no transactions.
    while number >= storage.first_block().max(1) {
        // The first block is always read, so that every page makes progress.
        if number < newest && started.elapsed() > time_max {
            return Ok(TransactionPage { hashes, next: Some(cursor_before(number, u32::MAX)) });
        }
        let range = number - number % RANGE_BLOCKS;
        if stores.account_filters.excludes(range, &wanted_bloom) {
            involved = None;
            number = range.saturating_sub(1);
            continue;
        }
        if number - range == RANGE_BLOCKS - 1 {
            involved = Some(BTreeSet::new());
        }

        // Most blocks of a quiet chain are empty, and their count is cheaper to read than their header.
        if storage.transaction_count(number)? != Some(0)
            && let Some(block) = storage.block(number)?
        {
            let all = block.block.body.transactions.iter().zip(&block.senders).enumerate();
            for (index, (transaction, sender)) in all.rev() {
                let mut is_match = false;
                for part in Involvement::in_transaction(transaction, *sender) {
                    is_match |= part == wanted;
                    if let Some(involved) = &mut involved {
                        involved.insert(part);
                    }
                }
                let position = cursor_before(number, index as u32);
                if is_match && position < cursor {
                    hashes.push(*transaction.tx_hash());
                    if hashes.len() == limit {
                        return Ok(TransactionPage { hashes, next: Some(position) });
                    }
                }
            }
        }

        if number == range.max(1)
            && let Some(involved) = involved.take()
        {
            stores.account_filters.insert(range, involved);
        }
        number -= 1;
    }
    Ok(TransactionPage { hashes, next: None })
}

/// Returns the newest block up to `newest` that can have a transaction of an account. If the search takes long, that is
/// the block at which it has stopped.
///
/// # Errors
/// Returns an error if `newest` is beyond the head or a block cannot be read.
pub fn candidate_block(stores: &HistoryStores, account: Address, newest: u64) -> Result<Option<u64>, HistoryError> {
    let page = transactions(stores, Involvement::Any(account), Some(cursor_before(newest, u32::MAX)), Some(1))?;
    Ok(page.next.map(block_of_cursor))
}

/// Returns the block in which the page with this cursor starts. The search has read all later blocks.
pub fn block_of_cursor(cursor: U256) -> u64 {
    (cursor >> INDEX_BITS).saturating_to()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_exclude_only_absent_accounts_and_are_bounded() {
        let filters = AccountFilters::default();
        let present = Involvement::Any(Address::repeat_byte(1));
        let absent = Involvement::Created(Address::repeat_byte(1));
        filters.insert(0, BTreeSet::from([present]));
        assert!(!filters.excludes(0, &present.bloom()));
        assert!(!filters.excludes(RANGE_BLOCKS, &absent.bloom()), "an unread range may have any account");

        (1..RANGES_MAX as u64).for_each(|range| filters.insert(range * RANGE_BLOCKS, BTreeSet::new()));
        assert!(filters.excludes(0, &absent.bloom()));
        filters.insert(RANGES_MAX as u64 * RANGE_BLOCKS, BTreeSet::new());
        assert!(!filters.excludes(0, &absent.bloom()));
    }
}
