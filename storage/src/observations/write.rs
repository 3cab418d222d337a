//! Writes, prunes and unwinds the observation index.
use super::{BindingChange, BlockObservations, ObservationPosition};
use crate::{
    Storage, StorageError,
    backend::{Database, DatabaseBatch, ReadPattern},
    codec::{
        key::block_key,
        meta,
        observation::{
            ObservationKey, binding_key, decode_observation, decode_position, encode_observation, position_key,
        },
    },
    columns::Column,
    directory::Store,
};
use std::sync::atomic::Ordering;

/// The columns of the index.
pub(crate) const COLUMNS: [Column; 3] = [Column::Observations, Column::ObservationIndex, Column::Bindings];
/// The number of old observations pruned per indexed block, in addition to the number that the block adds. The surplus
/// lets pruning catch up after the window is shortened.
const PRUNED_PER_BLOCK: usize = 1_024;
/// The maximum number of records deleted per batch.
const DELETED_PER_BATCH: usize = 16_384;

impl Storage {
    /// Deletes the whole index. If the call is interrupted, the index counts as absent and the next call finishes the
    /// deletion.
    ///
    /// # Errors
    /// Returns [`StorageError::ReadOnly`], or a fatal error if a write fails.
    pub fn clear_observations(&self) -> Result<(), StorageError> {
        let store = self.store();
        let mut prune_from = store.observations.writing.lock();
        let database = &store.database;
        database.check_writable("clear the observation index")?;
        // Delete the markers first, so that the remaining steps can be interrupted safely.
        let mut batch = database.batch();
        batch.delete(Column::Meta, meta::OBSERVED)?;
        batch.delete(Column::Meta, meta::FIRST_OBSERVED)?;
        database.write(batch, true)?;
        store.observations.next.set(0);
        for column in COLUMNS {
            let mut next = Some(Vec::new());
            while let Some(from) = next {
                next = delete_batch(database, column, &from)?;
            }
        }
        *prune_from = 0;
        Ok(())
    }

    /// Adds the bindings of a block that precedes the first block to be indexed. The index must not exist yet.
    ///
    /// # Errors
    /// Returns [`StorageError::Inconsistent`] if the index exists, or a fatal error if the write fails.
    pub fn put_bindings(&self, block: u64, bindings: &[BindingChange]) -> Result<(), StorageError> {
        let store = self.store();
        let _guard = store.observations.writing.lock();
        check_next(store, block, 0)?;
        let mut batch = store.database.batch();
        put_bindings(&mut batch, block, bindings)?;
        store.database.write(batch, false)
    }

    /// Creates the index, starting at block `first` (at least 1).
    ///
    /// # Errors
    /// Returns [`StorageError::Inconsistent`] if the index exists, or a fatal error if the write fails.
    pub fn start_observation_index(&self, first: u64) -> Result<(), StorageError> {
        let store = self.store();
        let _guard = store.observations.writing.lock();
        let first = first.max(1);
        check_next(store, first, 0)?;
        let mut batch = store.database.batch();
        batch.put(Column::Meta, meta::OBSERVED, &block_key(first))?;
        batch.put(Column::Meta, meta::FIRST_OBSERVED, &block_key(first))?;
        store.database.write(batch, true)?;
        store.observations.first.store(first, Ordering::SeqCst);
        store.observations.next.set(first);
        Ok(())
    }

    /// Adds the observations of the next unindexed block and prunes those that have left the history window.
    ///
    /// The write is not synced. After a crash, indexing resumes from an earlier block.
    ///
    /// # Errors
    /// Returns [`StorageError::Inconsistent`] if `number` is not the next block to index,
    /// [`StorageError::UnknownBlock`] if it is above the head, or a fatal error if the write fails.
    pub fn put_observations(&self, number: u64, block: &BlockObservations) -> Result<(), StorageError> {
        let store = self.store();
        let mut prune_from = store.observations.writing.lock();
        check_next(store, number, number)?;
        if number > self.head().number() {
            return Err(StorageError::UnknownBlock { number });
        }
        let mut batch = store.database.batch();
        for (record, ordinal) in block.observations.iter().zip(0u32..) {
            let position = ObservationPosition { block: number, ordinal };
            batch.put(Column::Observations, &position_key(position), &encode_observation(record)?)?;
            for key in ObservationKey::for_record(record) {
                batch.put(Column::ObservationIndex, &key.at(position), &[])?;
            }
        }
        put_bindings(&mut batch, number, &block.bindings)?;

        let first_before = store.observations.first.load(Ordering::SeqCst);
        let first = first_before.max(store.options.history.first_kept(number));
        if first > first_before {
            batch.put(Column::Meta, meta::FIRST_OBSERVED, &block_key(first))?;
            store.observations.first.store(first, Ordering::SeqCst);
        }
        let count_max = block.observations.len().saturating_add(PRUNED_PER_BLOCK);
        // This batch's own records are not in the database yet, so they cannot be pruned.
        *prune_from = prune(&store.database, &mut batch, *prune_from, first.min(number), count_max)?;
        let next = number.saturating_add(1);
        batch.put(Column::Meta, meta::OBSERVED, &block_key(next))?;
        store.database.write(batch, false)?;
        store.observations.next.set(next);
        Ok(())
    }
}

fn check_next(store: &Store, number: u64, expected: u64) -> Result<(), StorageError> {
    store.database.check_writable("write the observation index")?;
    let next = store.observations.next.get();
    if next == expected {
        return Ok(());
    }
    let reason = match next {
        0 => "the observation index does not exist".to_owned(),
        next => format!("the observation index expects block {next}"),
    };
    Err(StorageError::Inconsistent { number, reason })
}

fn put_bindings(batch: &mut DatabaseBatch<'_>, block: u64, bindings: &[BindingChange]) -> Result<(), StorageError> {
    for change in bindings {
        let key = binding_key(&change.contract, &change.key, block, change.log);
        batch.put(Column::Bindings, &key, change.mapping_id.as_slice())?;
    }
    Ok(())
}

/// Deletes one batch of records starting at `from`, and returns the key at which to resume, if any.
///
/// Restarting from the first key would make RocksDB skip all earlier tombstones in every batch.
fn delete_batch(database: &Database, column: Column, from: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
    let mut batch = database.batch();
    let mut count = 0usize;
    let mut records = database.records(column, &[], ReadPattern::Scan)?;
    records.seek(from);
    while let Some(key) = records.key().filter(|_| count < DELETED_PER_BATCH) {
        batch.delete(column, key)?;
        count = count.saturating_add(1);
        records.next();
    }
    let next = records.key().map(<[u8]>::to_vec);
    records.status().map_err(StorageError::database("read observations"))?;
    database.write(batch, false)?;
    Ok(next)
}

/// Adds to `batch` the deletion of up to `count_max` observations from blocks `from..first`. Returns the block at which
/// to resume.
fn prune(
    database: &Database,
    batch: &mut DatabaseBatch<'_>,
    from: u64,
    first: u64,
    count_max: usize,
) -> Result<u64, StorageError> {
    if from >= first {
        return Ok(from);
    }
    let mut count = 0usize;
    let mut records = database.records(Column::Observations, &[], ReadPattern::Scan)?;
    records.seek(block_key(from));
    while let Some((key, record)) = records.item() {
        let position = decode_position(Column::Observations, key)?;
        if position.block >= first {
            break;
        }
        if count == count_max {
            return Ok(position.block);
        }
        delete(batch, position, record)?;
        count = count.saturating_add(1);
        records.next();
    }
    records.status().map_err(StorageError::database("read observations"))?;
    Ok(first)
}

fn delete(batch: &mut DatabaseBatch<'_>, position: ObservationPosition, record: &[u8]) -> Result<(), StorageError> {
    for key in ObservationKey::for_record(&decode_observation(record)?) {
        batch.delete(Column::ObservationIndex, &key.at(position))?;
    }
    batch.delete(Column::Observations, &position_key(position))
}

/// Deletes all observations before block `first`, for on-demand pruning.
pub(crate) fn prune_to(store: &Store, first: u64) -> Result<(), StorageError> {
    let mut prune_from = store.observations.writing.lock();
    if store.observations.next.get() == 0 {
        return Ok(());
    }
    // If the index lags behind, do not prune past the next block to index.
    let first = first.min(store.observations.next.get()).max(store.observations.first.load(Ordering::SeqCst));
    store.observations.first.store(first, Ordering::SeqCst);
    loop {
        let mut batch = store.database.batch();
        batch.put(Column::Meta, meta::FIRST_OBSERVED, &block_key(first))?;
        *prune_from = prune(&store.database, &mut batch, *prune_from, first, DELETED_PER_BATCH)?;
        let done = *prune_from >= first;
        store.database.write(batch, done)?;
        if done {
            return Ok(());
        }
    }
}

/// Removes the blocks above `number` from the index, before they are unwound.
pub(crate) fn unwind(store: &Store, number: u64) -> Result<(), StorageError> {
    let _guard = store.observations.writing.lock();
    let next = number.saturating_add(1);
    if store.observations.next.get() <= next {
        return Ok(());
    }
    let database = &store.database;
    let mut batch = database.batch();
    let mut records = database.records(Column::Observations, &[], ReadPattern::Scan)?;
    records.seek(block_key(next));
    while let Some((key, record)) = records.item() {
        delete(&mut batch, decode_position(Column::Observations, key)?, record)?;
        records.next();
    }
    records.status().map_err(StorageError::database("read observations"))?;
    database.for_each(Column::Bindings, &[], |key, _| {
        if decode_position(Column::Bindings, key)?.block >= next {
            batch.delete(Column::Bindings, key)?;
        }
        Ok(true)
    })?;
    batch.put(Column::Meta, meta::OBSERVED, &block_key(next))?;
    database.write(batch, false)?;
    store.observations.next.set(next);
    Ok(())
}
