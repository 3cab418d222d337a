//! Keeps the tombstones of streams in memory.
use alloy_primitives::{B256, map::B256Map};
use parking_lot::Mutex;
use pervade_contracts::private::Tombstone;
use pervade_evm_ext::private::PrivateState;
use pervade_storage::{StateView, StorageError};
use std::sync::Arc;

/// The number of tombstones that are cached, at up to 80 bytes each. A full cache is cleared.
const TOMBSTONES_CACHED_MAX: usize = 1 << 20;

/// The tombstones of streams. They are public, and never change.
#[derive(Default)]
pub struct TombstoneCache(Mutex<B256Map<Arc<Vec<Tombstone>>>>);

impl TombstoneCache {
    /// Returns at least the first `count` tombstones of a stream, if the state has them.
    pub fn get(
        &self,
        state: &mut PrivateState<'_, StateView>,
        stream: B256,
        count: u64,
    ) -> Result<Arc<Vec<Tombstone>>, StorageError> {
        let known = self.0.lock().get(&stream).cloned().unwrap_or_default();
        if known.len() as u64 >= count {
            return Ok(known);
        }
        let all = Arc::new([known.to_vec(), state.tombstones(stream, known.len() as u64)?].concat());
        let mut cache = self.0.lock();
        if cache.values().map(|tombstones| tombstones.len()).sum::<usize>() > TOMBSTONES_CACHED_MAX {
            cache.clear();
        }
        cache.insert(stream, all.clone());
        Ok(all)
    }
}
