//! Letting old blocks go.
//!
//! ```text
//!  0        1 ... changes of the validators ...       first_block ............ head
//!  genesis  their headers and certificates: a proof     whole: the latest N, and at least those whose state is kept, with the
//!           of the head goes from one to the next       256 before them
//! ```
use crate::{
    StorageError,
    backend::Batch,
    codec::{key::block_key, meta},
    columns::Column,
    directory::Store,
    unwind::{delete_content, delete_header},
};
use std::sync::atomic::Ordering;

/// Contracts can ask for the hashes of so many blocks before their own (BLOCKHASH).
const ANCESTORS: u64 = 256;
/// Blocks that go along with an added one: more than one, so that a shortened window is reached.
const DELETED_PER_BLOCK: u64 = 4;

/// Adds to `batch` what lets old blocks go, if not all are to be kept, after `added` new ones.
pub(crate) fn delete_old(store: &Store, batch: &mut Batch<'_>, added: u64) -> Result<(), StorageError> {
    match store.options.blocks_kept {
        Some(kept) => delete_but(store, batch, kept, added.saturating_mul(DELETED_PER_BLOCK)),
        None => Ok(()),
    }
}

/// The same, but for the latest `kept` blocks and those that are needed; `deleted_max` at most.
pub(crate) fn delete_but(
    store: &Store,
    batch: &mut Batch<'_>,
    kept: u64,
    deleted_max: u64,
) -> Result<(), StorageError> {
    let first = store.first_block().max(1);
    let next = store.tip().head.number().saturating_add(1);
    let end = next
        .saturating_sub(kept)
        .min(store.first_state.load(Ordering::SeqCst).saturating_sub(ANCESTORS))
        .min(store.held_block.load(Ordering::SeqCst))
        // Zero while there is no index of observations.
        .min(store.observations.next.get().wrapping_sub(1))
        .min(first.saturating_add(deleted_max));
    if end <= first {
        return Ok(());
    }
    // Whoever misses a record sees why.
    store.first_block.store(end, Ordering::SeqCst);
    for number in first..end {
        delete_content(&store.database, batch, number)?;
        if store.database.get(Column::ValidatorChanges, &block_key(number))?.is_none() {
            delete_header(&store.database, batch, number)?;
        }
    }
    // States before the first one that is kept go for good: without the headers nobody can ask for them.
    batch.put(Column::Meta, meta::FIRST_STATE, &block_key(store.first_state.load(Ordering::SeqCst)))?;
    batch.put(Column::Meta, meta::FIRST_BLOCK, &block_key(end))
}
