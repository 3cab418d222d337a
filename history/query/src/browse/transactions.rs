//! Searches the transactions of an account, newest first.
use crate::{HistoryError, HistoryStores};
use alloy_primitives::{B256, U256};
use pervade_storage::{Direction, Involvement};
use std::time::{Duration, Instant};

/// The time after which a page ends with the current block.
const PAGE_TIME_MAX: Duration = Duration::from_secs(1);
/// The maximum number of transactions per page.
const TRANSACTIONS_MAX: u64 = 256;
/// The number of cursor bits that hold the index of a transaction in its block.
const INDEX_BITS: usize = 32;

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

    let started = Instant::now();
    let mut hashes = Vec::new();
    for number in storage.blocks_with_account(wanted, newest, Direction::Backward)? {
        let number = number?;
        // The cursor's own block is always read, so that every page makes progress.
        if number < newest && started.elapsed() > time_max {
            return Ok(TransactionPage { hashes, next: Some(cursor_before(number, u32::MAX)) });
        }

        let Some(block) = storage.block(number)? else { continue };
        let all = block.block.body.transactions.iter().zip(&block.senders).enumerate();
        for (index, (transaction, sender)) in all.rev() {
            let position = cursor_before(number, index as u32);
            if position < cursor && Involvement::in_transaction(transaction, *sender).any(|part| part == wanted) {
                hashes.push(*transaction.tx_hash());
                if hashes.len() == limit {
                    return Ok(TransactionPage { hashes, next: Some(position) });
                }
            }
        }
    }
    Ok(TransactionPage { hashes, next: None })
}

/// Returns the block in which the page with this cursor starts. The search has read all later blocks.
pub fn block_of_cursor(cursor: U256) -> u64 {
    (cursor >> INDEX_BITS).saturating_to()
}
