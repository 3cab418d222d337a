//! Unwinds blocks, for importing chains with side branches and for conformance tests. A Pervade network never
//! reorganizes.
use crate::{
    StorageError,
    backend::Database,
    batch::DatabaseBatch,
    blocks::{read_block, read_receipts},
    codec::{
        block::decode_header_prefix,
        chunk::CHUNK_ENTRIES,
        key::{block_key, chunk_key},
        meta,
    },
    columns::Column,
    commit::record_durable_head,
    directory::Store,
    history, log_index, observations,
    open::read_tip,
};
use std::sync::{Arc, atomic::Ordering};

/// Removes the latest blocks of a data directory, with their state and their index entries.
pub(crate) struct Unwinder<'a> {
    store: &'a Store,
}

impl<'a> Unwinder<'a> {
    pub(crate) fn new(store: &'a Store) -> Self {
        Self { store }
    }

    /// Implements [`crate::Storage::unwind`].
    pub(crate) fn unwind_to(&self, number: u64) -> Result<(), StorageError> {
        let store = self.store;
        let mut committing = store.committing.lock();
        store.database.check_writable("unwind")?;
        let head = store.tip().head.number();
        if number > head {
            return Err(StorageError::UnknownBlock { number });
        }
        if let Some((first, last)) = store.tip().to_replay() {
            return Err(StorageError::ReplayPending { first, last });
        }
        store.queue.wait_until_empty(store)?;
        store.check_state_retained(number)?;
        if number == head {
            return Ok(());
        }

        // Rewind the durable-head marker first, because it must never be ahead of the database.
        let hash = store.block_hash(number)?.ok_or(StorageError::UnknownBlock { number })?;
        record_durable_head(store, &mut committing, number, &hash)?;
        committing.head_marker.sync().inspect_err(|error| store.database.fail(error.to_string()))?;
        store.unwinds.fetch_add(1, Ordering::SeqCst);
        let unwound = self.remove_blocks(number, head);
        store.unwinds.fetch_add(1, Ordering::SeqCst);
        unwound.inspect_err(|error| store.database.fail(error.to_string()))
    }

    /// Removes the blocks from `head` down to the child of `number`, in one batch each.
    fn remove_blocks(&self, number: u64, head: u64) -> Result<(), StorageError> {
        let store = self.store;
        let database = &store.database;
        observations::unwind(store, number)?;

        // Each batch moves the head marker too, so a crash leaves a consistent chain.
        for block in (number.saturating_add(1)..=head).rev() {
            let mut batch = DatabaseBatch::default();
            history::revert_block(database, &mut batch, block)?;
            let parent = block.saturating_sub(1);
            let hash = store.block_hash(parent)?.ok_or(StorageError::UnknownBlock { number: parent })?;
            delete_body(database, &mut batch, block)?;
            delete_header(database, &mut batch, block)?;
            batch.delete(Column::ValidatorChanges, &block_key(block))?;
            batch.put(Column::Meta, meta::HEAD, &meta::encode_head(parent, &hash))?;
            database.write(batch, parent == number)?;
        }

        store.recent.truncate(number);
        let tip = read_tip(database, number, number)?;
        *store.tip.write() = Arc::new(tip);
        store.heads.set(number);
        store.writing_to.store(number, Ordering::SeqCst);
        Ok(())
    }
}

/// Adds to `batch` the deletion of a block's body, transactions, receipts and index entries.
pub(crate) fn delete_body(database: &Database, batch: &mut DatabaseBatch, number: u64) -> Result<(), StorageError> {
    let Some(block) = read_block(database, number)? else { return Err(StorageError::UnknownBlock { number }) };
    let receipts = read_receipts(database, number)?.unwrap_or_default();
    for log_key in log_index::keys(&receipts) {
        batch.delete(Column::LogIndex, &log_key.at(number))?;
    }
    for transaction in &block.block.body.transactions {
        batch.delete(Column::TransactionLookup, transaction.tx_hash().as_slice())?;
    }
    for (chunk, _) in (0u32..).zip(block.senders.chunks(CHUNK_ENTRIES as usize)) {
        batch.delete(Column::Transactions, &chunk_key(number, chunk))?;
        batch.delete(Column::Receipts, &chunk_key(number, chunk))?;
    }
    batch.delete(Column::Bodies, &block_key(number))
}

/// Adds to `batch` the deletion of a block's header and certificate.
pub(crate) fn delete_header(database: &Database, batch: &mut DatabaseBatch, number: u64) -> Result<(), StorageError> {
    let key = block_key(number);
    if let Some(header) = database.get(Column::Headers, &key)? {
        batch.delete(Column::BlockNumbers, decode_header_prefix(&header)?.0.as_slice())?;
    }
    // A development chain has no certificates. RocksDB never compacts a file of tombstones that overlaps no other file.
    if database.get(Column::Certificates, &key)?.is_some() {
        batch.delete(Column::Certificates, &key)?;
    }
    batch.delete(Column::Headers, &key)
}
