//! Defines [`LruTable`], a bounded map that evicts its least recently used entries in batches.
//!
//! A hit only stamps the entry that it has found. A map that keeps its entries in a linked list, as `hashlink` and
//! `schnellru` do, also writes to three other entries, and each of those is usually a miss of the processor's cache.
use alloy_primitives::map::HashMap;
use std::hash::Hash;

/// A full table evicts one in this many entries, so that an insertion pays for moving about seven.
const ENTRIES_PER_EVICTED: usize = 8;

/// A map with a maximum length, of which at least the most recently used seven eighths survive an insertion.
pub(crate) struct LruTable<K, V> {
    entries: HashMap<K, Stamped<V>>,
    entries_max: usize,
    /// The number of uses so far.
    clock: u64,
}

struct Stamped<V> {
    value: V,
    used_at: u64,
}

impl<K: Hash + Eq, V: Copy> LruTable<K, V> {
    /// Creates a table for `entries_max` entries, but at least one. It allocates memory as it fills.
    pub(crate) fn new(entries_max: usize) -> Self {
        Self { entries: HashMap::default(), entries_max, clock: 0 }
    }

    /// Returns the value of `key`, which counts as a use.
    pub(crate) fn get(&mut self, key: &K) -> Option<V> {
        let entry = self.entries.get_mut(key)?;
        self.clock = self.clock.saturating_add(1);
        entry.used_at = self.clock;
        Some(entry.value)
    }

    /// Sets the value of `key`, which counts as a use.
    pub(crate) fn insert(&mut self, key: K, value: V) {
        if self.entries.len() >= self.entries_max {
            self.evict();
        }
        self.clock = self.clock.saturating_add(1);
        self.entries.insert(key, Stamped { value, used_at: self.clock });
    }

    /// Sets the value of `key` if the table has one, which does not count as a use.
    pub(crate) fn replace(&mut self, key: &K, value: V) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.value = value;
        }
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }

    fn evict(&mut self) {
        let mut stamps = Vec::from_iter(self.entries.values().map(|entry| entry.used_at));
        let Some(last_evicted) = stamps.len().div_ceil(ENTRIES_PER_EVICTED).checked_sub(1) else { return };
        let evicted_until = *stamps.select_nth_unstable(last_evicted).1;

        // Removing entries in place would leave tombstones, which make the table double.
        let mut kept = Vec::with_capacity(self.entries.len());
        kept.extend(self.entries.drain().filter(|(_, entry)| entry.used_at > evicted_until));
        self.entries.extend(kept);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};

    proptest! {
        #[test]
        fn matches_a_list_in_order_of_use(
            entries_max in 1..30usize,
            steps in vec((0..3u8, 0..40u8, any::<u16>()), 0..400),
        ) {
            let mut table = LruTable::new(entries_max);
            let mut model: Vec<(u8, u16)> = Vec::new();
            for (operation, key, value) in steps {
                let position = model.iter().position(|entry| entry.0 == key);
                match operation {
                    0 => {
                        let entry = position.map(|position| model.remove(position));
                        prop_assert_eq!(table.get(&key), entry.map(|entry| entry.1));
                        model.extend(entry);
                    }
                    1 => {
                        if model.len() == entries_max {
                            model = model.split_off(entries_max.div_ceil(8));
                        }
                        model.retain(|entry| entry.0 != key);
                        model.push((key, value));
                        table.insert(key, value);
                    }
                    _ => {
                        if let Some(position) = position {
                            model[position].1 = value;
                        }
                        table.replace(&key, value);
                    }
                }
                prop_assert_eq!(table.entries.len(), model.len());
            }
        }
    }

    #[test]
    fn evictions_do_not_grow_the_table() {
        let mut table = LruTable::new(1_750);
        (0..20_000u32).for_each(|key| table.insert(key, ()));
        // A table of 2,048 buckets holds 1,792 entries.
        assert_eq!(table.entries.capacity(), 1_792);
    }
}
