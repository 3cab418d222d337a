//! A simulated disk that fails, fills up and loses or tears unsynced writes.
use crate::{
    JournalError,
    keyring::KeyBytes,
    medium::{Medium, Pacing},
    spans::Boot,
    synced_end::SyncedEnd,
};
use parking_lot::Mutex;
use rand::{Rng, SeedableRng, rngs::StdRng};
use redb::{BackendError, Database, StorageBackend};
use std::{io, sync::Arc, time::Duration};

/// The unit in which a write can be torn.
const SECTOR_BYTES: usize = 512;

#[derive(Debug)]
pub(crate) struct DiskState {
    /// The contents that reads return.
    cached: Vec<u8>,
    /// The offset and the durable contents of each sector write since the last sync, oldest first.
    unsynced: Vec<(usize, Vec<u8>)>,
    /// The number of writes and syncs that succeed before one fails.
    pub(crate) fails_in: Option<u32>,
    /// Whether all operations fail.
    pub(crate) is_broken: bool,
    /// Whether there is no space for the reserve.
    pub(crate) is_full: bool,
    pub(crate) syncs: u64,
    /// The bytes of the pages that were written.
    pub(crate) written: usize,
    pub(crate) log: Vec<u8>,
    pub(crate) synced_end: Option<SyncedEnd>,
    /// The slots of the keyring.
    pub(crate) keys: Vec<KeyBytes>,
    rng: StdRng,
}

impl DiskState {
    fn operate(&mut self) -> io::Result<()> {
        let is_due = self.fails_in == Some(0);
        self.fails_in = self.fails_in.and_then(|left| left.checked_sub(1));
        if is_due || self.is_broken { Err(io::Error::other("injected failure")) } else { Ok(()) }
    }

    /// Keeps none, all or a random part of the unsynced sectors.
    fn lose_power(&mut self) {
        let loss = [0.0, 0.1, 0.5, 1.0][self.rng.random_range(0..4)];
        for (offset, old) in std::mem::take(&mut self.unsynced).into_iter().rev() {
            if self.rng.random_bool(loss)
                && let Some(sector) = self.cached.get_mut(offset..offset + old.len())
            {
                sector.copy_from_slice(&old);
            }
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Disk(pub(crate) Arc<Mutex<DiskState>>);

impl Disk {
    pub(crate) fn new(seed: u64) -> Self {
        let cached = Vec::new();
        let unsynced = Vec::new();
        let rng = StdRng::seed_from_u64(seed);
        let keys = Vec::new();
        let state = DiskState {
            cached,
            unsynced,
            fails_in: None,
            is_broken: false,
            is_full: false,
            syncs: 0,
            written: 0,
            log: Vec::new(),
            synced_end: None,
            keys,
            rng,
        };
        Self(Arc::new(Mutex::new(state)))
    }
}

impl StorageBackend for Disk {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.lock().cached.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let state = self.0.lock();
        let bytes = state.cached.get(offset as usize..offset as usize + out.len());
        out.copy_from_slice(bytes.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut state = self.0.lock();
        state.operate()?;
        let zeros = vec![0; (len as usize).saturating_sub(state.cached.len())];
        state.cached.truncate(len as usize);
        state.cached.extend_from_slice(&zeros);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let mut state = self.0.lock();
        state.operate()?;
        state.unsynced.clear();
        state.syncs += 1;
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let state = &mut *self.0.lock();
        let result = state.operate();
        state.written += data.len().next_multiple_of(4_096);
        let written = if result.is_ok() { usize::MAX } else { usize::from(!state.is_broken) };
        for (index, sector) in data.chunks(SECTOR_BYTES).take(written).enumerate() {
            let start = offset as usize + index * SECTOR_BYTES;
            let place = &mut state.cached[start..start + sector.len()];
            state.unsynced.push((start, place.to_vec()));
            place.copy_from_slice(sector);
        }
        Ok(result?)
    }
}

impl Medium for Disk {
    /// Returns delays that do not slow tests down, and commits so small that a failure can fall between them.
    fn pacing(&self) -> Pacing {
        Pacing { reopen_delay: Duration::ZERO, retry_delay: Duration::from_millis(1), checkpoint_changes_max: 64 }
    }

    fn boot(&self) -> Option<Boot> {
        None
    }

    fn open(&mut self) -> Result<Database, JournalError> {
        self.0.lock().lose_power();
        Ok(Database::builder().create_with_backend(self.clone())?)
    }

    fn reserve(&mut self) -> Result<(), JournalError> {
        if self.0.lock().is_full { Err(io::Error::from(io::ErrorKind::StorageFull).into()) } else { Ok(()) }
    }

    fn release(&mut self) {}

    fn read_log(&mut self) -> Result<Vec<u8>, JournalError> {
        Ok(self.0.lock().log.clone())
    }

    fn write_log(&mut self, offset: u64, bytes: &[u8]) -> Result<(), JournalError> {
        let state = &mut *self.0.lock();
        let offset = offset as usize;
        let result = state.operate();
        // None, some or all sectors of a failed write reach the disk.
        let kept = if result.is_ok() { 1.0 } else { [0.0, 0.7, 1.0][state.rng.random_range(0..3)] };
        state.log.resize(state.log.len().max(offset + bytes.len()), 0);
        for (place, sector) in state.log[offset..].chunks_mut(SECTOR_BYTES).zip(bytes.chunks(SECTOR_BYTES)) {
            if state.rng.random_bool(kept) {
                place.copy_from_slice(sector);
            }
        }
        (state.syncs, state.written) = (state.syncs + 1, state.written + bytes.len());
        Ok(result?)
    }

    fn read_synced_end(&mut self) -> Option<SyncedEnd> {
        self.0.lock().synced_end
    }

    fn note_synced_end(&mut self, end: SyncedEnd) {
        self.0.lock().synced_end = Some(end);
    }

    fn read_keys(&mut self) -> Result<Vec<u8>, JournalError> {
        Ok(self.0.lock().keys.concat())
    }

    fn write_keys(&mut self, keys: &[(u32, KeyBytes)]) -> Result<(), JournalError> {
        let state = &mut *self.0.lock();
        let result = state.operate();
        for (slot, key) in keys {
            // A write that fails may still reach the disk.
            if result.is_ok() || state.rng.random() {
                state.keys.resize(state.keys.len().max(*slot as usize + 1), KeyBytes::default());
                state.keys[*slot as usize] = *key;
            }
        }
        Ok(result?)
    }
}
