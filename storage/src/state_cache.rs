//! Defines [`StateCache`], an LRU cache of the accounts and slots of the latest state.
//!
//! The cache is labeled with the block number and state root that its entries belong to, and serves only views with
//! that label. A commit changes the entries and the label under the same locks. A reader that races with a commit or an
//! unwind can therefore neither see nor insert a stale value.
use crate::{Account, StateUpdate, StorageError, lru::LruTable};
use alloy_primitives::{Address, B256, U256, map::DefaultHashBuilder};
use parking_lot::Mutex;
use std::hash::{BuildHasher, Hash};

/// The number of separately locked shards.
const SHARDS: usize = 16;
/// The number of accounts in a shard. All shards take 5 MiB.
const SHARD_ACCOUNTS_MAX: usize = 1_750;
/// The number of slots in a shard. All shards take 49 MiB, which are allocated as they fill. Devices report in turn, so
/// a fleet whose slots do not all fit gets no hits at all. A device uses one slot, another for its latest values, and
/// one for each trigger.
const SHARD_SLOTS_MAX: usize = 28_000;

/// The identity of the state after one block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StateId {
    pub(crate) number: u64,
    pub(crate) root: B256,
}

/// The cached values of one state, including absent accounts and zero slots.
pub(crate) struct StateCache {
    pub(crate) accounts: ValueCache<Address, Option<Account>>,
    pub(crate) slots: ValueCache<(Address, U256), U256>,
}

impl StateCache {
    pub(crate) fn new(state: StateId) -> Self {
        Self { accounts: ValueCache::new(state, SHARD_ACCOUNTS_MAX), slots: ValueCache::new(state, SHARD_SLOTS_MAX) }
    }

    /// Moves the cache to the state after a committed block.
    pub(crate) fn apply(&self, update: &StateUpdate) {
        let parent = StateId { number: update.number.saturating_sub(1), root: update.parent_root };
        let next = StateId { number: update.number, root: update.state_root };
        self.accounts.advance(parent, next, update.accounts.iter().map(|diff| (diff.address, diff.after)));
        let slots = update.storages.iter();
        let slots = slots.flat_map(|diff| diff.slots.iter().map(|(slot, _, after)| ((diff.address, *slot), *after)));
        self.slots.advance(parent, next, slots);
    }
}

/// A sharded LRU map of one kind of value.
pub(crate) struct ValueCache<K, V> {
    shards: [Mutex<Shard<K, V>>; SHARDS],
    hasher: DefaultHashBuilder,
}

struct Shard<K, V> {
    state: StateId,
    values: LruTable<K, V>,
}

impl<K: Hash + Eq, V: Copy> ValueCache<K, V> {
    fn new(state: StateId, shard_values_max: usize) -> Self {
        let shard = |_| Mutex::new(Shard { state, values: LruTable::new(shard_values_max) });
        Self { shards: std::array::from_fn(shard), hasher: DefaultHashBuilder::default() }
    }

    /// Returns the value of `key` in `state`, and calls `read` for it if it is not cached.
    pub(crate) fn get(
        &self,
        state: StateId,
        key: K,
        read: impl FnOnce() -> Result<V, StorageError>,
    ) -> Result<V, StorageError> {
        let shard = &self.shards[self.shard_of(&key)];
        let lock = || Some(shard.lock()).filter(|shard| shard.state == state);
        if let Some(value) = lock().and_then(|mut shard| shard.values.get(&key)) {
            return Ok(value);
        }
        let value = read()?;
        if let Some(mut shard) = lock() {
            shard.values.insert(key, value);
        }
        Ok(value)
    }

    /// Updates the cached values that a block has changed. After an unwind, the cache starts empty.
    fn advance(&self, parent: StateId, next: StateId, changes: impl Iterator<Item = (K, V)>) {
        let mut shards = self.shards.each_ref().map(|shard| shard.lock());
        for shard in &mut shards {
            if shard.state != parent {
                shard.values.clear();
            }
            shard.state = next;
        }
        for (key, value) in changes {
            shards[self.shard_of(&key)].values.replace(&key, value);
        }
    }

    fn shard_of(&self, key: &K) -> usize {
        self.hasher.hash_one(key) as usize % SHARDS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::keccak256;

    type Slot = (Address, U256);

    /// Returns a slot of a mapping. Plain integers would not do as keys, because foldhash 0.2 spreads consecutive ones
    /// unevenly with some seeds, and a shard then overflows.
    fn slot(key: u32) -> Slot {
        (Address::ZERO, keccak256(key.to_be_bytes()).into())
    }

    fn state(number: u8) -> StateId {
        StateId { number: number.into(), root: B256::repeat_byte(number) }
    }

    /// Returns the cached value of `key`, or else `stored`.
    fn get(cache: &ValueCache<Slot, u32>, state: StateId, key: u32, stored: u32) -> u32 {
        cache.get(state, slot(key), || Ok(stored)).unwrap()
    }

    #[test]
    fn serves_only_the_latest_state() {
        let cache = ValueCache::new(state(1), 1_024);
        assert_eq!([get(&cache, state(1), 1, 10), get(&cache, state(1), 2, 20)], [10, 20]);
        cache.advance(state(1), state(2), [(slot(1), 11)].into_iter());
        assert_eq!([get(&cache, state(2), 1, 0), get(&cache, state(2), 2, 0)], [11, 20]);
        assert_eq!(get(&cache, state(1), 1, 10), 10);
        assert_eq!(get(&cache, StateId { root: B256::ZERO, ..state(2) }, 1, 12), 12);
        assert_eq!(get(&cache, state(2), 1, 0), 11);
    }

    #[test]
    fn read_that_races_with_a_commit_is_not_cached() {
        let cache = ValueCache::new(state(1), 1_024);
        let read = || {
            cache.advance(state(1), state(2), [(slot(1), 11)].into_iter());
            Ok(10)
        };
        assert_eq!(cache.get(state(1), slot(1), read).unwrap(), 10);
        assert_eq!(get(&cache, state(2), 1, 11), 11);
    }

    #[test]
    fn block_on_another_parent_clears_the_cache() {
        let cache = ValueCache::new(state(5), 1_024);
        get(&cache, state(5), 1, 50);
        cache.advance(state(1), state(2), std::iter::empty());
        assert_eq!(get(&cache, state(2), 1, 20), 20);
    }

    #[test]
    fn evicts_least_recently_used_values() {
        let cache = ValueCache::new(state(1), 50);
        for key in 1..10_000 {
            get(&cache, state(1), key, 1);
            assert_eq!(get(&cache, state(1), 0, key), 1);
        }
        assert_eq!([9_999, 1].map(|key| get(&cache, state(1), key, 2)), [1, 2]);
    }

    #[test]
    fn keeps_a_fleet_that_fits_while_other_values_come_and_go() {
        let cache = ValueCache::new(state(1), 1_750);
        for round in 1..40 {
            for device in 0..18_000 {
                assert_eq!(get(&cache, state(1), device, round), 1);
                get(&cache, state(1), round * 100_000 + device / 5, 0);
            }
        }
    }
}
