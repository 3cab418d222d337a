//! Adding blocks below the first one that is kept.
//!
//! The marker `first_block` moves in the same batch as the blocks, so there is never a gap. It stops at 1, not 0: the
//! directory has still not executed these blocks, and has neither their states nor their observations.
use crate::{
    ExecutedBlock, Storage, StorageError,
    codec::{key::block_key, meta},
    columns::Column,
    commit::put_block,
    seal::put_seal,
};
use alloy_primitives::Bytes;
use std::sync::atomic::Ordering;

impl Storage {
    /// Adds the ancestors of [`Self::first_block`], newest first, with their certificates, changes of the validators and indices. Durable
    /// when this returns. The caller has checked bodies, receipts and certificates against the headers.
    ///
    /// # Errors
    /// [`StorageError::Inconsistent`]: they are not the missing ancestors, or old blocks are being pruned; nothing was written.
    /// Others are fatal.
    pub fn backfill(&self, blocks: &[(ExecutedBlock, Bytes)]) -> Result<(), StorageError> {
        let store = self.store();
        let mut first = self.first_block();
        if store.options.blocks_kept.is_some() {
            return Err(StorageError::Inconsistent { number: first, reason: "older blocks are being pruned".into() });
        }
        let mut parent = self.header(first)?.ok_or(StorageError::UnknownBlock { number: first })?.parent_hash;
        let mut batch = store.database.batch();
        for (executed, certificate) in blocks {
            let number = executed.block.number();
            if number == 0 || executed.block.hash != parent {
                let reason = format!("it is not the missing parent of block {first}");
                return Err(StorageError::Inconsistent { number, reason });
            }
            put_block(&mut batch, executed)?;
            put_seal(&mut batch, number, Some(certificate), executed.next_validators.as_ref())?;
            (first, parent) = (number, executed.block.header().parent_hash);
        }
        batch.put(Column::Meta, meta::FIRST_BLOCK, &block_key(first))?;
        store.database.write(batch, true)?;
        store.first_block.store(first, Ordering::SeqCst);
        Ok(())
    }
}
