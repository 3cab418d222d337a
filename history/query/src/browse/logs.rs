//! Searches the logs of the whole chain, newest first.
use super::{BLOCKS_MAX, LogPageCursor};
use crate::{HistoryError, HistoryStores};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolEvent;
use pervade_storage::{LogFilter, Receipt, RecoveredBlock};
use std::time::Instant;

/// The number of blocks that a walk gets from the index before it reads any.
const FIRST_BLOCKS: usize = 16;

/// The position of a log: the transaction index, the index in the receipt and the index in the block.
pub type LogPosition = (usize, usize, u64);

/// Returns the positions of the matching logs.
pub fn matching(filter: &LogFilter, receipts: &[Receipt]) -> Vec<LogPosition> {
    let all = receipts.iter().enumerate().flat_map(|(transaction, receipt)| {
        receipt.logs.iter().enumerate().map(move |(at, log)| (transaction, at, log))
    });
    all.zip(0..).filter(|((_, _, log), _)| filter.matches(log)).map(|((t, at, _), index)| (t, at, index)).collect()
}

/// Returns all retained events of a contract that have these indexed arguments, newest first.
pub(super) fn events<E: SolEvent>(
    stores: &HistoryStores,
    address: Address,
    indexed: &[Option<B256>],
) -> Result<Vec<E>, HistoryError> {
    let topics = [Some(E::SIGNATURE_HASH)].iter().chain(indexed).map(|topic| Vec::from_iter(*topic)).collect();
    let filter = LogFilter { addresses: vec![address], topics };
    let mut found = Vec::new();
    let mut cursor = None;
    let started = Instant::now();
    while started.elapsed() <= stores.call_time_max {
        let next = walk(stores, &filter, cursor, |_, receipts, (transaction, position, _)| {
            let log = receipts.get(transaction).and_then(|receipt| receipt.logs.get(position));
            let event = log.and_then(|log| E::decode_log_data(&log.data).ok());
            found.extend(event);
            Ok(true)
        })?;
        let Some(next) = next else { return Ok(found) };
        cursor = Some(next.cursor());
    }
    Err(HistoryError::InvalidParams { reason: "searching the logs of this thing or fleet takes too long" })
}

/// Calls `each` for the matching logs, newest first, until it returns `false` or the block limit or the timeout is
/// reached.
///
/// Returns the position from which to resume, or `None` if the search reached the start of the chain.
pub fn walk(
    stores: &HistoryStores,
    filter: &LogFilter,
    cursor: Option<U256>,
    mut each: impl FnMut(&RecoveredBlock, &[Receipt], LogPosition) -> Result<bool, HistoryError>,
) -> Result<Option<LogPageCursor>, HistoryError> {
    let storage = stores.storage();
    let start = match cursor {
        None => LogPageCursor { block: storage.head().number(), log: u64::MAX },
        Some(cursor) => {
            LogPageCursor::from_cursor(cursor).ok_or_else(|| HistoryError::argument(0, "invalid cursor"))?
        }
    };

    // Most callers want few logs, so each search in the index finds only as many blocks as all earlier ones together.
    let started = Instant::now();
    let mut newest = start.block;
    let mut is_first = true;
    let mut searched = 0_usize;
    while searched < BLOCKS_MAX {
        let blocks_max = searched.max(FIRST_BLOCKS).min(BLOCKS_MAX - searched);
        searched += blocks_max;
        let (blocks, rest) = storage.newest_blocks_with_logs(filter, 0, newest, blocks_max)?;
        for number in &blocks {
            // Always read the first block, so that every page makes progress.
            if !std::mem::take(&mut is_first) && started.elapsed() > stores.call_time_max {
                return Ok(Some(LogPageCursor { block: *number, log: LogPageCursor::END }));
            }
            // A block is absent only if it has just been unwound. A pruned or damaged one is an error.
            let (Some(receipts), Some(block)) = (storage.receipts(*number)?, storage.block(*number)?) else { continue };
            for at in matching(filter, &receipts).into_iter().rev() {
                let (_, _, log) = at;
                if *number == start.block && log >= start.log {
                    continue;
                }
                if !each(&block, &receipts, at)? {
                    return Ok(Some(LogPageCursor { block: *number, log }));
                }
            }
        }

        if let Some(block) = rest {
            return Ok(Some(LogPageCursor { block, log: LogPageCursor::END }));
        }
        // A full list of blocks may have been cut off, so the search resumes before its oldest block.
        let Some(before) = blocks.get(blocks_max - 1).and_then(|last| last.checked_sub(1)) else { return Ok(None) };
        newest = before;
    }
    Ok(Some(LogPageCursor { block: newest + 1, log: 0 }))
}
