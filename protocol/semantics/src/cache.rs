//! Defines [`MappingCache`], which bounds the memory of whatever a process keeps per mapping.
use alloy_primitives::B256;
use std::collections::{BTreeMap, VecDeque};

/// The memory of an entry besides what its value points to, in bytes.
const ENTRY_BYTES: usize = 512;

/// A cache by mapping ID that holds up to `BYTES_MAX` bytes, and evicts the oldest entries first.
#[derive(Debug)]
pub struct MappingCache<V, const BYTES_MAX: usize> {
    values: BTreeMap<B256, V>,
    /// The IDs and sizes of the entries, oldest first.
    order: VecDeque<(B256, usize)>,
    bytes: usize,
}

impl<V, const BYTES_MAX: usize> MappingCache<V, BYTES_MAX> {
    /// Creates an empty cache.
    pub const fn new() -> Self {
        Self { values: BTreeMap::new(), order: VecDeque::new(), bytes: 0 }
    }

    /// Returns the value for a mapping, if it is cached.
    pub fn get(&self, id: &B256) -> Option<&V> {
        self.values.get(id)
    }

    /// Adds or replaces a value that takes `bytes` of memory. Whatever its size, it stays until the next insertion.
    pub fn insert(&mut self, id: B256, value: V, bytes: usize) {
        if self.values.contains_key(&id)
            && let Some(position) = self.order.iter().position(|(known, _)| *known == id)
        {
            self.evict(position);
        }
        let bytes = bytes.saturating_add(ENTRY_BYTES);
        while self.bytes.saturating_add(bytes) > BYTES_MAX && !self.order.is_empty() {
            self.evict(0);
        }
        self.values.insert(id, value);
        self.order.push_back((id, bytes));
        self.bytes = self.bytes.saturating_add(bytes);
    }

    fn evict(&mut self, position: usize) {
        if let Some((id, bytes)) = self.order.remove(position) {
            self.values.remove(&id);
            self.bytes = self.bytes.saturating_sub(bytes);
        }
    }
}

impl<V, const BYTES_MAX: usize> Default for MappingCache<V, BYTES_MAX> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_the_oldest_entries_past_the_size_limit_but_never_the_newest() {
        let mut cache = MappingCache::<(), { 2 * ENTRY_BYTES + 10 }>::new();
        let mut insert = |id, bytes| {
            cache.insert(B256::repeat_byte(id), (), bytes);
            Vec::from_iter((0..5).filter(|id| cache.get(&B256::repeat_byte(*id)).is_some()))
        };
        assert_eq!(insert(1, 4), [1]);
        assert_eq!(insert(2, 6), [1, 2]);
        assert_eq!(insert(2, 6), [1, 2]);
        assert_eq!(insert(3, 4), [2, 3]);
        assert_eq!(insert(3, 5), [3]);
        assert_eq!(insert(4, 1 << 20), [4]);
        assert_eq!(insert(1, 0), [1]);
    }
}
