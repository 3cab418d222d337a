//! The results of database reads: a single [`Record`] or an ordered [`RecordIterator`].
use crate::{Direction, columns::Column, memory_disk::MemoryDisk};
use alloy_primitives::Bytes;
use rocksdb::{DBPinnableSlice, DBRawIterator};
use std::ops::{Bound, Deref};

/// The value of one record.
pub(crate) enum Record<'a> {
    /// A value pinned in RocksDB's cache.
    Rocks(DBPinnableSlice<'a>),
    /// A value from a [`MemoryDisk`].
    Memory(Bytes),
}

/// An iterator over the records of one column, with an optional upper bound.
pub(crate) enum RecordIterator<'a> {
    /// A RocksDB iterator, which sees the database as of its creation.
    Rocks(DBRawIterator<'a>),
    /// An in-memory iterator, which sees the current data. Simulations have no concurrent writers.
    Memory(MemoryIterator),
}

/// An iterator over the records of a [`MemoryDisk`].
pub(crate) struct MemoryIterator {
    pub(crate) disk: MemoryDisk,
    pub(crate) column: Column,
    pub(crate) end: Option<Vec<u8>>,
    pub(crate) at: Option<(Vec<u8>, Bytes)>,
}

impl Deref for Record<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Rocks(record) => record,
            Self::Memory(record) => record,
        }
    }
}

impl AsRef<[u8]> for Record<'_> {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl RecordIterator<'_> {
    /// Moves to the first record at or after `key`.
    pub(crate) fn seek(&mut self, key: impl AsRef<[u8]>) {
        match self {
            Self::Rocks(records) => records.seek(key),
            Self::Memory(records) => records.seek(Bound::Included(key.as_ref())),
        }
    }

    /// Moves to the last record at or before `key`.
    pub(crate) fn seek_for_prev(&mut self, key: impl AsRef<[u8]>) {
        match self {
            Self::Rocks(records) => records.seek_for_prev(key),
            Self::Memory(records) => records.at = records.disk.last_to(records.column, Bound::Included(key.as_ref())),
        }
    }

    /// Moves to the next record.
    pub(crate) fn next(&mut self) {
        match self {
            Self::Rocks(records) => records.next(),
            Self::Memory(records) => {
                if let Some((key, _)) = records.at.take() {
                    records.seek(Bound::Excluded(&key));
                }
            }
        }
    }

    /// Moves to the previous record.
    pub(crate) fn prev(&mut self) {
        match self {
            Self::Rocks(records) => records.prev(),
            Self::Memory(records) => {
                if let Some((key, _)) = records.at.take() {
                    records.at = records.disk.last_to(records.column, Bound::Excluded(&key));
                }
            }
        }
    }

    /// Moves by one record.
    pub(crate) fn step(&mut self, direction: Direction) {
        match direction {
            Direction::Forward => self.next(),
            Direction::Backward => self.prev(),
        }
    }

    /// Returns whether the iterator points to a record.
    pub(crate) fn valid(&self) -> bool {
        match self {
            Self::Rocks(records) => records.valid(),
            Self::Memory(records) => records.at.is_some(),
        }
    }

    /// Returns the current key.
    pub(crate) fn key(&self) -> Option<&[u8]> {
        match self {
            Self::Rocks(records) => records.key(),
            Self::Memory(records) => records.at.as_ref().map(|(key, _)| key.as_slice()),
        }
    }

    /// Returns the current key and value.
    pub(crate) fn item(&self) -> Option<(&[u8], &[u8])> {
        match self {
            Self::Rocks(records) => records.item(),
            Self::Memory(records) => records.at.as_ref().map(|(key, value)| (key.as_slice(), &value[..])),
        }
    }

    /// Returns the error that ended the iteration, if any. Callers must check it once no record remains.
    pub(crate) fn status(&self) -> Result<(), rocksdb::Error> {
        match self {
            Self::Rocks(records) => records.status(),
            Self::Memory(_) => Ok(()),
        }
    }
}

impl MemoryIterator {
    fn seek(&mut self, from: Bound<&[u8]>) {
        self.at = self.disk.first_from(self.column, from, self.end.as_deref());
    }
}
