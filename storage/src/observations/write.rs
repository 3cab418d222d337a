//! Writes, prunes and unwinds the observation index.
use super::{
    BindingChange, BlockObservations, Enrollment, ObservationIndex, dictionary::Dictionary, entries::EntryWriter,
    keys::delete_block, repeats::put_marked, retention::put_postdated, rollups, skipped,
};
use crate::{
    StorageError,
    backend::{Database, ReadPattern},
    batch::DatabaseBatch,
    codec::{
        RecordCursor,
        key::block_key,
        meta,
        observation::{FLEET_OF, binding_block, binding_key, epoch_around, fleet_key, key},
    },
    columns::Column,
    directory::Store,
};
use std::{mem, ops::Range, sync::atomic::Ordering};

/// The columns of the index.
pub(crate) const COLUMNS: [Column; 7] = [
    Column::ObservationBlocks,
    Column::Observations,
    Column::ObservationIndex,
    Column::ObservationDirectory,
    Column::ObservationNames,
    Column::ObservationRollups,
    Column::Bindings,
];
/// The number of old blocks deleted per indexed block. It exceeds one so that pruning catches up.
const PRUNED_PER_BLOCK: usize = 4;
/// The number of old blocks deleted per batch when pruning on demand.
const PRUNED_PER_BATCH: usize = 64;
/// The maximum number of records deleted per batch when the index is cleared.
const DELETED_PER_BATCH: usize = 16_384;

/// The state that is guarded by the write lock of the index.
#[derive(Default)]
pub(crate) struct IndexWriter {
    entries: EntryWriter,
    /// The block at which pruning resumes. Starting over would step through the tombstones of all earlier blocks.
    prune_from: u64,
}

/// The operations that change the index.
pub(crate) struct IndexUpdater<'a> {
    store: &'a Store,
}

impl<'a> IndexUpdater<'a> {
    pub(crate) fn new(store: &'a Store) -> Self {
        Self { store }
    }

    /// Implements [`crate::Storage::clear_observations`].
    pub(crate) fn clear(&self) -> Result<(), StorageError> {
        let store = self.store;
        let mut writer = store.observations.writer.lock();
        let database = &store.database;
        database.check_writable("clear the observation index")?;

        // Delete the markers first, so that the remaining steps can be interrupted safely.
        let mut batch = DatabaseBatch::default();
        batch.delete(Column::Meta, meta::OBSERVED)?;
        batch.delete(Column::Meta, meta::FIRST_OBSERVED)?;
        batch.delete(Column::Meta, meta::ROLLED_UP)?;
        batch.delete(Column::Meta, meta::MARKED)?;
        // The new index records postdated observations by name instead.
        set_backfilled(store, &mut batch, 0..0)?;
        database.write(batch, true)?;
        store.observations.next.set(0);
        store.observations.names.clear();
        *writer = IndexWriter::default();

        // The blocks that enrolled the instances of a retired fleet may be gone, and the state has forgotten that fleet.
        let keeps_fleets = store.first_block() > 1;
        for column in COLUMNS {
            let kept = (keeps_fleets && matches!(column, Column::ObservationNames)).then_some(FLEET_OF);
            let mut next = Some(Vec::new());
            let mut batches = 0usize;
            while let Some(from) = next {
                next = delete_batch(database, column, &from, kept)?;
                batches = batches.saturating_add(1);
            }
            // Queries of the new index would have to step through the tombstones.
            if batches > 1 {
                database.compact(&[column])?;
            }
        }
        Ok(())
    }

    /// Implements [`crate::Storage::put_bindings`].
    pub(crate) fn put_bindings(&self, block: u64, bindings: &[BindingChange]) -> Result<(), StorageError> {
        let mut batch = DatabaseBatch::default();
        put_bindings(&mut batch, block, bindings)?;
        self.store.database.write(batch, false)
    }

    /// Implements [`crate::Storage::put_enrollments`].
    pub(crate) fn put_enrollments(&self, enrollments: &[Enrollment]) -> Result<(), StorageError> {
        let mut batch = DatabaseBatch::default();
        for Enrollment { instance, fleet } in enrollments {
            batch.put(Column::ObservationNames, &fleet_key(instance), fleet.as_slice())?;
        }
        if enrollments.is_empty() { Ok(()) } else { self.store.database.write(batch, false) }
    }

    /// Implements [`crate::Storage::start_observation_index`].
    pub(crate) fn start(&self, first: u64) -> Result<(), StorageError> {
        let store = self.store;
        let _writer = store.observations.writer.lock();
        let first = first.max(1);
        check_next(store, first, 0)?;
        let mut batch = DatabaseBatch::default();
        batch.put(Column::Meta, meta::OBSERVED, &block_key(first))?;
        batch.put(Column::Meta, meta::FIRST_OBSERVED, &block_key(first))?;
        put_marked(&mut batch, 0, first)?;
        store.database.write(batch, true)?;
        store.observations.unmarked.store(0, Ordering::SeqCst);
        store.observations.first.store(first, Ordering::SeqCst);
        store.observations.next.set(first);
        Ok(())
    }

    /// Implements [`crate::Storage::put_observations`].
    pub(crate) fn put_next(&self, number: u64, block: &BlockObservations) -> Result<(), StorageError> {
        let store = self.store;
        let mut guard = store.observations.writer.lock();
        check_next(store, number, number)?;
        if number > store.head().number() {
            return Err(StorageError::UnknownBlock { number });
        }

        // If anything fails, the caches are dropped, because they are ahead of the database.
        let mut writer = mem::take(&mut *guard);
        let mut batch = DatabaseBatch::default();
        self.put_block(&mut writer, &mut batch, number, block)?;
        prune(store, &mut writer, &mut batch, PRUNED_PER_BLOCK)?;
        let next = number.saturating_add(1);
        batch.put(Column::Meta, meta::OBSERVED, &block_key(next))?;
        put_marked(&mut batch, store.observations.unmarked.load(Ordering::SeqCst), next)?;
        store.database.write(batch, false)?;
        writer.entries.share_names(&store.observations.names);
        store.observations.next.set(next);
        *guard = writer;
        rollups::advance(&store.database, store.observations.first.load(Ordering::SeqCst)..next)
    }

    /// Implements [`crate::Storage::put_backfilled_observations`].
    pub(crate) fn put_backfilled(&self, number: u64, block: &BlockObservations) -> Result<(), StorageError> {
        let store = self.store;
        let state = &store.observations;
        let mut guard = state.writer.lock();
        // Read this first, so that the check fails if a concurrent backfill changes it.
        let start = store.first_block().max(1);
        if ObservationIndex::new(store).next_backfilled_block() != Some(number) {
            let reason = "it is not the next backfilled block that the observation index lacks".to_owned();
            return Err(StorageError::Inconsistent { number, reason });
        }

        let mut writer = mem::take(&mut *guard);
        if number == start {
            // Pruning may have deleted directory entries of these blocks that the caches still remember.
            writer = IndexWriter::default();
        }
        let mut batch = DatabaseBatch::default();
        // The block is still there if it was indexed once and pruning has not reached it.
        if store.database.get(Column::ObservationBlocks, &key(&[number]))?.is_none() {
            self.put_block(&mut writer, &mut batch, number, block)?;
        }

        let next = number.saturating_add(1);
        let is_last = next == state.first.load(Ordering::SeqCst);
        set_backfilled(store, &mut batch, if is_last { 0..0 } else { start..next })?;
        if is_last {
            batch.put(Column::Meta, meta::FIRST_OBSERVED, &block_key(start))?;
            // The rollups start over, because they lack the blocks that now become visible.
            batch.delete(Column::Meta, meta::ROLLED_UP)?;
        }
        store.database.write(batch, false)?;
        writer.entries.share_names(&state.names);
        if is_last {
            state.first.store(start, Ordering::SeqCst);
        }
        *guard = writer;
        Ok(())
    }

    fn put_block(
        &self,
        writer: &mut IndexWriter,
        batch: &mut DatabaseBatch,
        number: u64,
        block: &BlockObservations,
    ) -> Result<(), StorageError> {
        let store = self.store;
        writer.entries.put_block(&store.database, &store.observations.names, batch, number, &block.observations)?;
        if !block.observations.is_empty() {
            let header = store.header(number)?.ok_or(StorageError::UnknownBlock { number })?;
            put_postdated(&store.database, batch, number, header.timestamp, &block.observations)?;
        }
        put_bindings(batch, number, &block.bindings)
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

/// Records the backfilled blocks that have been indexed so far.
fn set_backfilled(store: &Store, batch: &mut DatabaseBatch, blocks: Range<u64>) -> Result<(), StorageError> {
    for (marker, block) in [(meta::OBSERVED_BACKFILL_START, blocks.start), (meta::OBSERVED_BACKFILL_END, blocks.end)] {
        batch.set(Column::Meta, marker, (!blocks.is_empty()).then_some(&block_key(block)))?;
    }
    *store.observations.backfilled.lock() = blocks;
    Ok(())
}

fn put_bindings(batch: &mut DatabaseBatch, block: u64, bindings: &[BindingChange]) -> Result<(), StorageError> {
    for change in bindings {
        let key = binding_key(&change.contract, &change.key, block, change.log);
        batch.put(Column::Bindings, &key, change.mapping_id.as_slice())?;
    }
    Ok(())
}

/// Deletes one batch of records starting at `from`, and returns the key at which to resume, if any. It leaves the
/// keys whose first byte is `kept`.
///
/// Restarting from the first key would make RocksDB skip all earlier tombstones in every batch.
fn delete_batch(
    database: &Database,
    column: Column,
    from: &[u8],
    kept: Option<u8>,
) -> Result<Option<Vec<u8>>, StorageError> {
    let mut batch = DatabaseBatch::default();
    let mut count = 0usize;
    let mut records = database.records(column, &[], ReadPattern::Scan)?;
    records.seek(from);
    while let Some(key) = records.key().filter(|_| count < DELETED_PER_BATCH) {
        if kept.is_none_or(|kept| key.first() != Some(&kept)) {
            batch.delete(column, key)?;
        }
        count = count.saturating_add(1);
        records.next();
    }
    let next = records.key().map(<[u8]>::to_vec);
    records.status().map_err(StorageError::database("read observations"))?;
    database.write(batch, false)?;
    Ok(next)
}

/// Adds to `batch` the deletion of up to `blocks_max` blocks from epochs that are entirely pruned. Returns whether that
/// leaves none to delete.
fn prune(
    store: &Store,
    writer: &mut IndexWriter,
    batch: &mut DatabaseBatch,
    blocks_max: usize,
) -> Result<bool, StorageError> {
    let state = &store.observations;
    let first = store.first_block().min(store.observations.next.get());
    // A later backfill lowers the first block again, but does not bring back what is deleted here.
    if first > state.first.fetch_max(first, Ordering::SeqCst) {
        batch.put(Column::Meta, meta::FIRST_OBSERVED, &block_key(first))?;
    }
    let backfilled = state.backfilled.lock().clone();
    if !backfilled.is_empty() && first > backfilled.start {
        set_backfilled(store, batch, 0..0)?;
    }
    let (end, _) = epoch_around(first);
    if writer.prune_from < end {
        let start = writer.prune_from;
        writer.prune_from = delete_blocks(&store.database, batch, start..end, blocks_max)?;
        rollups::delete(&store.database, batch, start..writer.prune_from)?;
        skipped::delete(&store.database, batch, start..writer.prune_from)?;
    }
    Ok(writer.prune_from >= end)
}

/// Adds to `batch` the deletion of the first `blocks_max` blocks in a range that have observations. Returns the block
/// at which to resume.
fn delete_blocks(
    database: &Database,
    batch: &mut DatabaseBatch,
    blocks: Range<u64>,
    blocks_max: usize,
) -> Result<u64, StorageError> {
    let mut dictionary = Dictionary::new(database);
    let mut records = database.records(Column::ObservationBlocks, &[], ReadPattern::Scan)?;
    records.seek(key(&[blocks.start]));
    let mut count = 0usize;
    while let Some((key, record)) = records.item() {
        let block: u64 = RecordCursor::new(Column::ObservationBlocks.name(), key).integer()?;
        if block >= blocks.end || count == blocks_max {
            return Ok(block.min(blocks.end));
        }
        delete_block(&mut dictionary, batch, block, record)?;
        count = count.saturating_add(1);
        records.next();
    }
    records.status().map_err(StorageError::database("read observations"))?;
    Ok(blocks.end)
}

/// Deletes the observations of all epochs whose blocks have been pruned.
pub(crate) fn prune_all(store: &Store) -> Result<(), StorageError> {
    let mut writer = store.observations.writer.lock();
    loop {
        let mut batch = DatabaseBatch::default();
        let done = prune(store, &mut writer, &mut batch, PRUNED_PER_BATCH)?;
        store.database.write(batch, done)?;
        if done {
            return Ok(());
        }
    }
}

/// Removes the blocks above `number` from the index, before they are unwound.
pub(crate) fn unwind(store: &Store, number: u64) -> Result<(), StorageError> {
    let mut writer = store.observations.writer.lock();
    let database = &store.database;
    let state = &store.observations;
    let next = number.saturating_add(1);
    let mut batch = DatabaseBatch::default();
    // Bindings can be ahead of the observations.
    database.for_each(Column::Bindings, &[], |key, _| {
        if binding_block(key)? >= next {
            batch.delete(Column::Bindings, key)?;
        }
        Ok(true)
    })?;
    skipped::delete(database, &mut batch, next..u64::MAX)?;
    if state.next.get() > next {
        writer.entries = EntryWriter::default();
        delete_blocks(database, &mut batch, next..u64::MAX, usize::MAX)?;
        rollups::unwind(database, &mut batch, next)?;
        batch.put(Column::Meta, meta::OBSERVED, &block_key(next))?;
        state.next.set(next);
    }
    database.write(batch, false)
}
