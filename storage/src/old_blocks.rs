//! Prunes old blocks.
//!
//! ```text
//!  0        1 .................................   first_block ................................ head
//!  genesis  only the headers and certificates     full blocks: the latest N, all blocks with retained
//!           that prove validator set changes      state, and their 256 ancestors
//! ```
use crate::{
    StorageError,
    batch::DatabaseBatch,
    codec::{key::block_key, meta},
    columns::Column,
    directory::Store,
    unwind::{delete_body, delete_header},
};
use std::sync::atomic::Ordering;

/// The number of ancestors whose hashes a contract can read with `BLOCKHASH`.
const ANCESTORS: u64 = 256;
/// The number of blocks pruned per added block. It exceeds one so that pruning catches up with a shortened window.
const DELETED_PER_BLOCK: u64 = 4;

/// Returns the first block of a retention window that has at least `kept` blocks.
pub(crate) fn window_start(store: &Store, kept: u64) -> u64 {
    let next = store.tip().head.number().saturating_add(1);
    next.saturating_sub(kept).min(store.first_state.load(Ordering::SeqCst).saturating_sub(ANCESTORS))
}

/// Adds incremental block pruning to `batch` after `added` new blocks, if pruning is enabled.
pub(crate) fn prune_incrementally(store: &Store, batch: &mut DatabaseBatch, added: u64) -> Result<(), StorageError> {
    match store.options.blocks_kept {
        Some(kept) => prune_except_latest(store, batch, kept, added.saturating_mul(DELETED_PER_BLOCK)),
        None => Ok(()),
    }
}

/// Adds to `batch` the deletion of up to `deleted_max` blocks, except for the latest `kept` and those still needed.
pub(crate) fn prune_except_latest(
    store: &Store,
    batch: &mut DatabaseBatch,
    kept: u64,
    deleted_max: u64,
) -> Result<(), StorageError> {
    let first = store.first_block().max(1);
    let end = store
        .holds
        .first_needed_block(window_start(store, kept))
        // Without an observation index, `next` is zero and the subtraction wraps around to no limit.
        .min(store.observations.next.get().wrapping_sub(1))
        .min(first.saturating_add(deleted_max));
    if end <= first {
        return Ok(());
    }
    // Raise the marker first, so that a reader who misses a record reports it as pruned.
    store.first_block.store(end, Ordering::SeqCst);
    for number in first..end {
        delete_body(&store.database, batch, number)?;
        if store.database.get(Column::ValidatorChanges, &block_key(number))?.is_none() {
            delete_header(&store.database, batch, number)?;
        }
    }
    // Persist `first_state` too, because earlier states can never be served again without their headers.
    batch.put(Column::Meta, meta::FIRST_STATE, &block_key(store.first_state.load(Ordering::SeqCst)))?;
    batch.put(Column::Meta, meta::FIRST_BLOCK, &block_key(end))
}
