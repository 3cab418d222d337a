//! Defines [`Database`], a RocksDB wrapper with named columns that rejects all writes after a write or sync fails.
//!
//! Simulations replace RocksDB with a [`MemoryDisk`]. This module is the only place that distinguishes the two.
use crate::{
    StorageError,
    batch::DatabaseBatch,
    codec::key::after_prefix,
    columns::Column,
    manifest::ManifestMarker,
    memory_disk::{MemoryDisk, RecordChange},
    records::{MemoryIterator, Record, RecordIterator},
};
use alloy_primitives::Bytes;
use crossbeam_channel::{Receiver, Sender, bounded};
use parking_lot::Mutex;
use rocksdb::{DB, ReadOptions, WaitForCompactOptions, WriteBatch, WriteOptions};
use std::sync::atomic::{AtomicU64, Ordering};

/// The most bytes that a batch of RocksDB needs for its header, and for a write apart from the key and the value.
const FRAMING_BYTES: usize = 12;

/// An open database.
pub(crate) struct Database {
    engine: Engine,
    /// The marker of a writable RocksDB. It is dropped after the engine, so that it records the last flush.
    manifest: Option<Mutex<ManifestMarker>>,
    read_only: bool,
    failure: Mutex<FailureState>,
    reads: AtomicU64,
    puts: AtomicU64,
}

/// The storage engine behind a [`Database`].
enum Engine {
    /// RocksDB, used in production.
    Rocks(DB),
    /// An in-memory disk, used in simulations.
    Memory(MemoryDisk),
}

/// The access pattern of a read, which determines whether it fills the block cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadPattern {
    /// Reads a few records that may be read again soon.
    Lookup,
    /// Reads many records once, without filling the cache.
    Scan,
}

impl ReadPattern {
    fn options(self) -> ReadOptions {
        let mut options = ReadOptions::default();
        options.fill_cache(self == Self::Lookup);
        options
    }
}

#[derive(Default)]
struct FailureState {
    reason: Option<String>,
    watchers: Vec<Sender<String>>,
}

impl Database {
    pub(crate) fn new(rocks: DB, read_only: bool) -> Self {
        Self::with_engine(Engine::Rocks(rocks), read_only)
    }

    pub(crate) fn in_memory(disk: MemoryDisk) -> Self {
        Self::with_engine(Engine::Memory(disk), false)
    }

    fn with_engine(engine: Engine, read_only: bool) -> Self {
        let manifest = match &engine {
            Engine::Rocks(rocks) if !read_only => Some(Mutex::new(ManifestMarker::new(rocks.path()))),
            Engine::Rocks(_) | Engine::Memory(_) => None,
        };
        let failure = Mutex::default();
        Self { engine, manifest, read_only, failure, reads: AtomicU64::new(0), puts: AtomicU64::new(0) }
    }

    /// Returns the RocksDB instance for maintenance and statistics, or `None` in a simulation.
    pub(crate) const fn rocks(&self) -> Option<&DB> {
        match &self.engine {
            Engine::Rocks(rocks) => Some(rocks),
            Engine::Memory(_) => None,
        }
    }
    pub(crate) const fn is_read_only(&self) -> bool {
        self.read_only
    }

    /// Reads one record.
    pub(crate) fn get(&self, column: Column, key: &[u8]) -> Result<Option<Record<'_>>, StorageError> {
        self.get_as(column, key, ReadPattern::Lookup)
    }

    /// Reads one record, which may be part of a scan.
    pub(crate) fn get_as(
        &self,
        column: Column,
        key: &[u8],
        pattern: ReadPattern,
    ) -> Result<Option<Record<'_>>, StorageError> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        match &self.engine {
            Engine::Rocks(rocks) => {
                let record = rocks.get_pinned_cf_opt(handle(rocks, column)?, key, &pattern.options());
                Ok(record.map_err(StorageError::database("read"))?.map(Record::Rocks))
            }
            Engine::Memory(disk) => Ok(disk.get(column, key).map(Record::Memory)),
        }
    }

    /// Returns an iterator over the keys that start with `prefix`. The caller must seek first and check the iterator's
    /// status at the end.
    pub(crate) fn records(
        &self,
        column: Column,
        prefix: &[u8],
        pattern: ReadPattern,
    ) -> Result<RecordIterator<'_>, StorageError> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        let end = after_prefix(prefix);
        match &self.engine {
            Engine::Rocks(rocks) => {
                let mut options = pattern.options();
                if let Some(end) = end {
                    options.set_iterate_upper_bound(end);
                }
                // Without a lower bound, a backward seek that finds nothing steps through all preceding tombstones.
                if !prefix.is_empty() {
                    options.set_iterate_lower_bound(prefix);
                }
                Ok(RecordIterator::Rocks(rocks.raw_iterator_cf_opt(handle(rocks, column)?, options)))
            }
            Engine::Memory(disk) => {
                Ok(RecordIterator::Memory(MemoryIterator { disk: disk.clone(), column, end, at: None }))
            }
        }
    }

    /// Calls `each` in key order for every record whose key starts with `prefix`, until it returns `false`.
    pub(crate) fn for_each(
        &self,
        column: Column,
        prefix: &[u8],
        mut each: impl FnMut(&[u8], &[u8]) -> Result<bool, StorageError>,
    ) -> Result<(), StorageError> {
        let mut records = self.records(column, prefix, ReadPattern::Scan)?;
        records.seek(prefix);
        while let Some((key, value)) = records.item() {
            if !each(key, value)? {
                return Ok(());
            }
            records.next();
        }
        records.status().map_err(StorageError::database("scan"))
    }

    /// Writes a batch. With `sync`, this and all earlier writes are durable on return. A failure is permanent.
    pub(crate) fn write(&self, mut batch: DatabaseBatch, sync: bool) -> Result<(), StorageError> {
        self.check_writable("write")?;
        batch.merge();
        self.puts.fetch_add(batch.len() as u64, Ordering::Relaxed);
        let written = match &self.engine {
            Engine::Rocks(rocks) => {
                let converted = rocks_batch(rocks, &batch)?;
                drop(batch);
                let mut options = WriteOptions::default();
                options.set_sync(sync);
                options.set_memtable_insert_hint_per_batch(true);
                rocks.write_opt(converted, &options).map_err(StorageError::database("write"))
            }
            Engine::Memory(disk) => disk.write(memory_batch(&batch), sync),
        };
        written.inspect_err(|error| self.fail(error.to_string()))?;
        if sync {
            self.update_manifest_marker();
        }
        Ok(())
    }

    /// Makes all unsynced writes durable.
    pub(crate) fn sync(&self) -> Result<(), StorageError> {
        self.check_writable("sync")?;
        let synced = match &self.engine {
            Engine::Rocks(rocks) => rocks.flush_wal(true).map_err(StorageError::database("sync")),
            Engine::Memory(disk) => disk.sync(),
        };
        synced.inspect_err(|error| self.fail(error.to_string()))?;
        self.update_manifest_marker();
        Ok(())
    }

    fn update_manifest_marker(&self) {
        if let Some(marker) = &self.manifest {
            marker.lock().update();
        }
    }

    /// Flushes the memtables and waits for compactions to finish.
    pub(crate) fn flush_and_compact(&self) -> Result<(), StorageError> {
        let Engine::Rocks(rocks) = &self.engine else { return Ok(()) };
        let mut options = WaitForCompactOptions::default();
        options.set_flush(true);
        rocks.wait_for_compact(&options).map_err(StorageError::database("compact"))
    }

    pub(crate) fn check_writable(&self, operation: &'static str) -> Result<(), StorageError> {
        if self.read_only {
            return Err(StorageError::ReadOnly { operation });
        }
        match &self.failure.lock().reason {
            None => Ok(()),
            Some(reason) => Err(StorageError::Stopped { reason: reason.clone() }),
        }
    }

    /// Rejects all further writes and notifies the failure watchers.
    pub(crate) fn fail(&self, reason: String) {
        tracing::error!(error = %reason, "storage failed; rejecting further writes");
        let mut failure = self.failure.lock();
        if failure.reason.is_none() {
            for watcher in failure.watchers.drain(..) {
                let _ = watcher.send(reason.clone()); // The receiver may have been dropped.
            }
            failure.reason = Some(reason);
        }
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.lock().reason.clone()
    }

    /// Returns a channel that receives the reason when storage fails, or immediately if it has already failed.
    pub(crate) fn watch_failure(&self) -> Receiver<String> {
        let (sender, receiver) = bounded(1);
        let mut failure = self.failure.lock();
        match &failure.reason {
            Some(reason) => {
                let _ = sender.send(reason.clone()); // Cannot fail: the channel is empty and connected.
            }
            None => failure.watchers.push(sender),
        }
        receiver
    }

    /// Returns the number of reads (point lookups and iterators) and of records written since opening.
    pub(crate) fn io_counts(&self) -> (u64, u64) {
        (self.reads.load(Ordering::Relaxed), self.puts.load(Ordering::Relaxed))
    }

    /// Compacts these columns, which reclaims the space of deleted records.
    pub(crate) fn compact(&self, columns: &[Column]) -> Result<(), StorageError> {
        self.compact_up_to(columns, None)
    }

    /// Like [`Self::compact`], but only for the keys up to `end`.
    pub(crate) fn compact_up_to(&self, columns: &[Column], end: Option<[u8; 8]>) -> Result<(), StorageError> {
        let Some(rocks) = self.rocks() else { return Ok(()) };
        for column in columns {
            rocks.compact_range_cf(handle(rocks, *column)?, None::<&[u8]>, end);
        }
        Ok(())
    }
}

fn rocks_batch(rocks: &DB, batch: &DatabaseBatch) -> Result<WriteBatch, StorageError> {
    let framing = batch.len().saturating_add(1).saturating_mul(FRAMING_BYTES);
    let mut converted = WriteBatch::with_capacity_bytes(batch.size_bytes().saturating_add(framing));
    for column in Column::ALL.into_iter().filter(|column| batch.writes(*column).len() > 0) {
        let family = handle(rocks, column)?;
        for (key, value) in batch.writes(column) {
            match value {
                Some(value) => converted.put_cf(family, key, value),
                None => converted.delete_cf(family, key),
            }
        }
    }
    Ok(converted)
}

fn memory_batch(batch: &DatabaseBatch) -> Vec<RecordChange> {
    let of_column = |column| {
        batch.writes(column).map(move |(key, value)| (column, key.to_vec(), value.map(Bytes::copy_from_slice)))
    };
    Column::ALL.into_iter().flat_map(of_column).collect()
}

pub(crate) fn handle(rocks: &DB, column: Column) -> Result<&rocksdb::ColumnFamily, StorageError> {
    let missing = || StorageError::Corrupt { column: column.name(), reason: "the column is missing".into() };
    rocks.cf_handle(column.name()).ok_or_else(missing)
}
