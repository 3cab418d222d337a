//! The in-memory consensus files of a node, which outlive its process.
use parking_lot::Mutex;
use pervade_consensus::{FileStore, MemoryStore, SplitMix64};
use std::{io, sync::Arc};

/// A [`MemoryStore`] that is shared between a node, which writes to it, and the simulation, which injects faults.
#[derive(Debug, Clone, Default)]
pub struct SharedFiles {
    store: Arc<Mutex<MemoryStore>>,
    /// Whether syncs report success without making anything durable.
    ignores_syncs: bool,
}

impl SharedFiles {
    /// Creates an empty store. If `ignores_syncs` is set, syncs report success without making anything durable.
    pub fn new(ignores_syncs: bool) -> Self {
        Self { ignores_syncs, ..Self::default() }
    }

    /// Makes every operation fail after `count` more operations.
    pub fn fail_after(&self, count: u64) {
        let mut store = self.store.lock();
        let from = store.operations().saturating_add(count);
        store.fail_from(from);
    }

    /// Simulates a power loss, which drops or tears unsynced writes.
    pub fn lose_power(&self, seed: u64) {
        self.store.lock().lose_power(&mut SplitMix64::new(seed));
    }

    /// Simulates a killed process. All writes survive, whether or not they were synced.
    pub fn outlive_process(&self, seed: u64) {
        let mut store = self.store.lock();
        store.sync_all();
        store.lose_power(&mut SplitMix64::new(seed));
    }
}

impl FileStore for SharedFiles {
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.store.lock().read(name)
    }

    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.store.lock().write(name, offset, bytes)
    }

    fn truncate(&mut self, name: &str, bytes: u64) -> io::Result<()> {
        self.store.lock().truncate(name, bytes)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        if self.ignores_syncs { Ok(()) } else { self.store.lock().sync(name) }
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.store.lock().rename(from, to)
    }
}
