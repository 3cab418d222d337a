//! Adds blocks below the first retained block.
//!
//! The `first_block` marker is updated in the same batch as the blocks, so there is never a gap. It stops at 1 instead
//! of 0, because this node has not executed the backfilled blocks and does not have their state.
use crate::{
    ExecutedBlock, StorageError,
    batch::DatabaseBatch,
    codec::{key::block_key, logs::LogEncoding, meta},
    columns::Column,
    commit::put_block,
    directory::Store,
    seal::put_seal,
};
use alloy_primitives::{B256, Bytes};
use std::sync::atomic::Ordering;

/// A batch of ancestors, none of which is written before [`Self::finish`].
pub(crate) struct Backfill<'a> {
    store: &'a Store,
    batch: DatabaseBatch,
    encoding: LogEncoding,
    /// The oldest block so far.
    first: u64,
    /// The hash that the next block must have.
    parent: B256,
}

impl<'a> Backfill<'a> {
    pub(crate) fn start(store: &'a Store, encoding: LogEncoding) -> Result<Self, StorageError> {
        let first = store.first_block();
        let parent = store.header(first)?.ok_or(StorageError::UnknownBlock { number: first })?.parent_hash;
        Ok(Self { store, batch: DatabaseBatch::default(), encoding, first, parent })
    }

    /// Adds the parent of the oldest block so far.
    pub(crate) fn push(&mut self, executed: &ExecutedBlock, certificate: &Bytes) -> Result<(), StorageError> {
        let number = executed.block.number();
        if number == 0 || executed.block.hash != self.parent {
            let reason = format!("it is not the missing parent of block {}", self.first);
            return Err(StorageError::Inconsistent { number, reason });
        }
        put_block(&mut self.batch, executed, self.encoding)?;
        put_seal(&mut self.batch, number, Some(certificate), executed.next_validators.as_ref())?;
        self.first = number;
        self.parent = executed.block.header().parent_hash;
        Ok(())
    }

    /// Makes the blocks durable, and then visible.
    pub(crate) fn finish(mut self) -> Result<(), StorageError> {
        self.batch.put(Column::Meta, meta::FIRST_BLOCK, &block_key(self.first))?;
        self.store.database.write(self.batch, true)?;
        self.store.first_block.store(self.first, Ordering::SeqCst);
        Ok(())
    }
}
