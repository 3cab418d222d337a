//! On-demand pruning of blocks and state history.
use crate::{
    FreedContent, StorageError,
    batch::DatabaseBatch,
    codec::{key::block_key, meta},
    columns::Column,
    directory::Store,
    history, observations, old_blocks,
};
use std::sync::atomic::Ordering;

/// The maximum number of blocks pruned per batch.
const BLOCKS_PER_BATCH: usize = 64;
/// The number of deleted records after which the space of the pruned blocks is first reclaimed.
const FIRST_RECLAIM_RECORDS: usize = 4_096;

/// The result of pruning the state history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PruneReport {
    /// The first block with retained state before pruning.
    pub first_state_before: u64,
    /// The first block with retained state after pruning.
    pub first_state: u64,
    /// The blobs that were deleted because no retained state references them.
    pub freed: FreedContent,
}

const HISTORY_COLUMNS: [Column; 4] = [Column::History, Column::HistoryIndex, Column::Content, Column::ContentRefs];
/// The columns with most of a block's bytes. Their keys start with its number, so old blocks compact to almost nothing.
const NUMBERED_COLUMNS: [Column; 4] = [Column::Transactions, Column::Receipts, Column::Certificates, Column::Headers];
const BLOCK_COLUMNS: [Column; 8] = [
    Column::Headers,
    Column::Bodies,
    Column::Transactions,
    Column::Receipts,
    Column::BlockNumbers,
    Column::TransactionLookup,
    Column::LogIndex,
    Column::Certificates,
];

/// Prunes a data directory in one go, while commits are blocked.
pub(crate) struct Pruner<'a> {
    store: &'a Store,
}

impl<'a> Pruner<'a> {
    pub(crate) fn new(store: &'a Store) -> Self {
        Self { store }
    }

    /// Implements [`crate::Storage::prune_blocks`].
    pub(crate) fn blocks(&self, blocks: u64) -> Result<u64, StorageError> {
        let store = self.store;
        let _committing = store.committing.lock();
        store.database.check_writable("prune")?;
        store.queue.wait_until_empty(store)?;

        let mut deleted = 0usize;
        let mut reclaim_at = FIRST_RECLAIM_RECORDS;
        loop {
            let first = store.first_block();
            let mut batch = DatabaseBatch::default();
            old_blocks::prune_except_latest(store, &mut batch, blocks, BLOCKS_PER_BATCH as u64)?;
            let done = store.first_block() == first;
            deleted = deleted.saturating_add(batch.len());
            store.database.write(batch, done)?;
            // Deletions take space until they are compacted. On a full disk, each round makes room for a larger one.
            if done || deleted >= reclaim_at {
                store.database.compact_up_to(&NUMBERED_COLUMNS, Some(block_key(store.first_block())))?;
                reclaim_at = deleted.saturating_mul(2);
            }
            if done {
                break;
            }
        }

        observations::prune_all(store)?;
        store.database.compact(&BLOCK_COLUMNS)?;
        store.database.compact(&observations::COLUMNS)?;
        Ok(store.first_block())
    }

    /// Implements [`crate::Storage::prune_history`].
    pub(crate) fn history(&self, blocks: u64) -> Result<PruneReport, StorageError> {
        let store = self.store;
        let _committing = store.committing.lock();
        store.database.check_writable("prune")?;
        store.queue.wait_until_empty(store)?;

        let first_state_before = store.first_state.load(Ordering::SeqCst);
        let state = store.tip().state_number;
        let first_state = first_state_before.max(state.saturating_add(1).saturating_sub(blocks.max(1)));
        // Raise the marker first, so that a reader who misses a record reports it as pruned.
        store.first_state.store(first_state, Ordering::SeqCst);

        let mut from = 0;
        let mut freed = FreedContent::default();
        loop {
            let mut batch = DatabaseBatch::default();
            batch.put(Column::Meta, meta::FIRST_STATE, &block_key(first_state))?;
            let pruned = history::prune(&store.database, &mut batch, from, first_state, BLOCKS_PER_BATCH)?;
            from = pruned.next;
            freed.add(pruned.freed);
            let done = from > first_state;
            store.database.write(batch, done)?;
            if done {
                break;
            }
        }
        store.database.compact(&HISTORY_COLUMNS)?;
        Ok(PruneReport { first_state_before, first_state, freed })
    }
}
