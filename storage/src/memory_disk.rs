//! Defines [`MemoryDisk`], an in-memory database that simulates a power loss at a chosen operation.
//!
//! ```text
//!   write ──► visible immediately, with an undo record until the next sync
//!   sync  ──► all earlier writes become durable
//!   power loss at operation n ──► that operation and all later ones fail
//!   restart(kept) ──► the oldest `kept` unsynced writes survive, and the rest are undone
//! ```
//!
//! It models RocksDB, not a file. RocksDB has one checksummed log for all columns and replays it up to the first
//! invalid record, so a prefix of the writes survives and a torn write is simply lost. A separate power-loss test
//! covers torn RocksDB files. All code above this layer is the same as in production.
use crate::{StorageError, columns::Column};
use alloy_primitives::{B256, Bytes};
use parking_lot::Mutex;
use std::{collections::BTreeMap, fmt, mem, ops::Bound, sync::Arc};

/// A write to one record. A value of `None` deletes the record.
pub(crate) type RecordChange = (Column, Vec<u8>, Option<Bytes>);

/// An in-memory database. Clones share the same data, so reopening a clone finds the writes that survived.
#[derive(Clone, Default)]
pub struct MemoryDisk {
    state: Arc<Mutex<DiskState>>,
}

#[derive(Clone, Default)]
struct DiskState {
    columns: [BTreeMap<Vec<u8>, Bytes>; Column::ALL.len()],
    durable_head: Option<(u64, B256)>,
    /// The undo records of each write since the last sync, oldest first.
    unsynced: Vec<Vec<RecordChange>>,
    operations: u64,
    fails_from: Option<u64>,
    ignores_syncs: bool,
}

impl fmt::Debug for MemoryDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.state.lock();
        let records: usize = state.columns.iter().map(BTreeMap::len).sum();
        f.debug_struct("MemoryDisk").field("records", &records).field("unsynced", &state.unsynced.len()).finish()
    }
}

impl MemoryDisk {
    /// Returns an independent copy of the disk.
    pub fn duplicate(&self) -> Self {
        Self { state: Arc::new(Mutex::new(self.state.lock().clone())) }
    }

    /// Returns the number of writes and syncs so far, including failed ones.
    pub fn operations(&self) -> u64 {
        self.state.lock().operations
    }

    /// Makes operation `number` (see [`Self::operations`]) and all later ones fail until [`Self::restart`]. A failed
    /// write counts as unsynced, so it may survive the restart.
    pub fn fail_from(&self, number: u64) {
        self.state.lock().fails_from = Some(number);
    }

    /// Returns the number of writes that a power loss could discard.
    pub fn unsynced_writes(&self) -> usize {
        self.state.lock().unsynced.len()
    }

    /// Simulates a restart after a power loss, in which only the oldest `kept` unsynced writes survive.
    pub fn restart(&self, kept: usize) {
        let mut state = self.state.lock();
        let kept = kept.min(state.unsynced.len());
        let lost = state.unsynced.split_off(kept);
        for undo in lost.into_iter().rev() {
            state.apply(undo.into_iter().rev());
        }
        state.unsynced.clear();
        state.fails_from = None;
    }

    /// Makes syncs succeed without effect, to test that lost writes are detected.
    pub fn ignore_syncs(&self) {
        self.state.lock().ignores_syncs = true;
    }

    /// Overwrites or deletes a record to simulate damage, and returns the previous value. An unknown column has none.
    pub fn replace_record(&self, column: &str, key: &[u8], value: Option<Bytes>) -> Option<Bytes> {
        let column = Column::ALL.into_iter().find(|known| known.name() == column)?;
        let (_, _, previous) = self.state.lock().apply([(column, key.to_vec(), value)]).pop()?;
        previous
    }

    pub(crate) fn get(&self, column: Column, key: &[u8]) -> Option<Bytes> {
        self.state.lock().columns.get(column as usize)?.get(key).cloned()
    }

    /// Returns the first record at or after `from` and before `end`.
    pub(crate) fn first_from(
        &self,
        column: Column,
        from: Bound<&[u8]>,
        end: Option<&[u8]>,
    ) -> Option<(Vec<u8>, Bytes)> {
        let state = self.state.lock();
        let (key, value) = state.columns.get(column as usize)?.range::<[u8], _>((from, Bound::Unbounded)).next()?;
        if end.is_some_and(|end| key.as_slice() >= end) {
            return None;
        }
        Some((key.clone(), value.clone()))
    }

    /// Returns the last record up to `to`.
    pub(crate) fn last_to(&self, column: Column, to: Bound<&[u8]>) -> Option<(Vec<u8>, Bytes)> {
        let state = self.state.lock();
        let to = (Bound::Unbounded, to);
        let (key, value) = state.columns.get(column as usize)?.range::<[u8], _>(to).next_back()?;
        Some((key.clone(), value.clone()))
    }

    pub(crate) fn write(&self, changes: Vec<RecordChange>, sync: bool) -> Result<(), StorageError> {
        let mut state = self.state.lock();
        let failed = state.start_operation();
        let undo = state.apply(changes);
        state.unsynced.push(undo);
        failed?;
        if sync { state.sync() } else { Ok(()) }
    }

    pub(crate) fn sync(&self) -> Result<(), StorageError> {
        self.state.lock().sync()
    }

    pub(crate) fn durable_head(&self) -> Option<(u64, B256)> {
        self.state.lock().durable_head
    }

    pub(crate) fn set_durable_head(&self, number: u64, hash: B256) {
        self.state.lock().durable_head = Some((number, hash));
    }
}

impl DiskState {
    fn start_operation(&mut self) -> Result<(), StorageError> {
        let number = self.operations;
        self.operations = number.saturating_add(1);
        match self.fails_from {
            Some(from) if number >= from => Err(StorageError::Stopped { reason: "simulated power loss".into() }),
            _ => Ok(()),
        }
    }

    fn sync(&mut self) -> Result<(), StorageError> {
        self.start_operation()?;
        if !self.ignores_syncs {
            self.unsynced.clear();
        }
        Ok(())
    }

    /// Applies changes and returns their undo records, which must be applied in reverse order.
    fn apply(&mut self, changes: impl IntoIterator<Item = RecordChange>) -> Vec<RecordChange> {
        let mut undo = Vec::new();
        for (column, key, value) in changes {
            let Some(records) = self.columns.get_mut(column as usize) else { continue };
            let before = match value {
                Some(value) => match records.get_mut(&key) {
                    Some(record) => Some(mem::replace(record, value)),
                    None => records.insert(key.clone(), value),
                },
                None => records.remove(&key),
            };
            undo.push((column, key, before));
        }
        undo
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(disk: &MemoryDisk, key: u8, value: u8, sync: bool) -> Result<(), StorageError> {
        disk.write(vec![(Column::Meta, vec![key], Some(Bytes::from(vec![value])))], sync)
    }

    fn value(disk: &MemoryDisk, key: u8) -> Option<u8> {
        disk.get(Column::Meta, &[key]).map(|value| value[0])
    }

    #[test]
    fn restart_keeps_synced_writes_and_a_prefix_of_the_rest() {
        for (kept, first, second) in [(0, 1, None), (1, 2, None), (2, 2, Some(7)), (9, 2, Some(7))] {
            let disk = MemoryDisk::default();
            put(&disk, 1, 1, true).unwrap();
            put(&disk, 1, 2, false).unwrap();
            put(&disk, 2, 7, false).unwrap();
            assert_eq!(disk.unsynced_writes(), 2);
            disk.restart(kept);
            assert_eq!((value(&disk, 1), value(&disk, 2)), (Some(first), second), "kept {kept}");
            assert_eq!(disk.unsynced_writes(), 0);
        }
    }

    #[test]
    fn power_loss_fails_all_operations_but_may_keep_the_last_write() {
        let disk = MemoryDisk::default();
        put(&disk, 1, 1, true).unwrap();
        assert_eq!(disk.operations(), 2);
        disk.fail_from(2);
        assert!(put(&disk, 1, 2, true).is_err());
        assert!(disk.sync().is_err());
        let other = disk.duplicate();
        disk.restart(0);
        assert_eq!(value(&disk, 1), Some(1));
        put(&disk, 1, 3, true).unwrap();
        other.restart(1);
        assert_eq!(value(&other, 1), Some(2));
    }

    #[test]
    fn ignoring_syncs_loses_acknowledged_writes() {
        let disk = MemoryDisk::default();
        disk.ignore_syncs();
        put(&disk, 1, 1, true).unwrap();
        disk.sync().unwrap();
        disk.restart(0);
        assert_eq!(value(&disk, 1), None);
    }

    #[test]
    fn seek_respects_its_bounds() {
        let disk = MemoryDisk::default();
        for key in [1, 3, 5] {
            put(&disk, key, key, false).unwrap();
        }
        let seek = |from, end: &[u8]| disk.first_from(Column::Meta, from, Some(end)).map(|(key, _)| key[0]);
        assert_eq!(seek(Bound::Included(&[3][..]), &[5]), Some(3));
        assert_eq!(seek(Bound::Excluded(&[3][..]), &[5]), None);
        assert_eq!(seek(Bound::Excluded(&[3][..]), &[6]), Some(5));
        assert_eq!(disk.last_to(Column::Meta, Bound::Included(&[4])).map(|(key, _)| key[0]), Some(3));
        assert_eq!(disk.last_to(Column::Meta, Bound::Included(&[0])), None);
    }
}
