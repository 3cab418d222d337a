//! Defines [`NodeCache`], an LRU cache of trie nodes.
//!
//! ```text
//! hash of (owner, path) -> node hash, RLP
//! ```
//!
//! A lookup specifies the node hash from the parent and only succeeds if the cached node has that hash. The cache
//! therefore never needs invalidation: after a commit or unwind, or in a historical view, a stale entry is just a miss.
//! Each path holds only its latest node, because older ones are rarely requested.
//!
//! The cache receives every node that was read and verified, and the branches and extensions of committed blocks.
//! Committed leaves are not cached, because an update rebuilds them from the flat state.
use crate::{StateUpdate, trie::NodeChange};
use alloy_primitives::{B256, Bytes, map::DefaultHashBuilder};
use alloy_trie::Nibbles;
use parking_lot::Mutex;
use schnellru::{Limiter, LruMap};
use std::hash::BuildHasher;

/// The number of separately locked shards, which reduces contention between readers.
const SHARDS: usize = 16;
/// The memory overhead of an entry in addition to its RLP. It covers a slot in a map that is two thirds full (about 120
/// bytes), a reference count and allocator overhead.
const ENTRY_BYTES: usize = 176;
/// The size to which the map of even the smallest shard may grow.
const MAP_BYTES_MIN: usize = 1_024;

/// A sharded LRU cache of trie nodes, bounded by size in bytes.
pub(crate) struct NodeCache {
    shards: Vec<Mutex<Shard>>,
    hasher: DefaultHashBuilder,
}

type Shard = LruMap<u64, CachedNode, ByteLimiter>;

struct CachedNode {
    hash: B256,
    rlp: Bytes,
}

impl NodeCache {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let limiter = || ByteLimiter { bytes: 0, bytes_max: bytes_max / SHARDS };
        let shards = (0..SHARDS).map(|_| Mutex::new(LruMap::new(limiter()))).collect();
        Self { shards, hasher: DefaultHashBuilder::default() }
    }

    pub(crate) fn get(&self, owner: Option<&B256>, path: &Nibbles, hash: &B256) -> Option<Bytes> {
        let (shard, cache_key) = self.cache_key(owner, path)?;
        let mut shard = shard.lock();
        shard.get(&cache_key).filter(|node| node.hash == *hash).map(|node| node.rlp.clone())
    }

    /// Inserts a node whose hash the caller has verified.
    pub(crate) fn insert(&self, owner: Option<&B256>, path: &Nibbles, hash: B256, rlp: Bytes) {
        if let Some((shard, cache_key)) = self.cache_key(owner, path) {
            shard.lock().insert(cache_key, CachedNode { hash, rlp });
        }
    }

    /// Inserts the branches and extensions that a block created.
    pub(crate) fn insert_update(&self, update: &StateUpdate) {
        self.insert_changes(None, &update.account_nodes);
        for storage in &update.storages {
            self.insert_changes(Some(&storage.owner), &storage.nodes);
        }
    }

    fn insert_changes(&self, owner: Option<&B256>, changes: &[NodeChange]) {
        for change in changes {
            if change.is_inner
                && let (Some(rlp), Some(hash)) = (&change.after, change.hash)
            {
                self.insert(owner, &change.path, hash, rlp.clone());
            }
        }
    }

    /// Returns the shard and key for a node. A key collision only causes an eviction.
    fn cache_key(&self, owner: Option<&B256>, path: &Nibbles) -> Option<(&Mutex<Shard>, u64)> {
        let cache_key = self.hasher.hash_one((owner, path));
        let shard = self.shards.get(cache_key as usize % SHARDS)?;
        Some((shard, cache_key))
    }
}

/// The byte limit of one shard.
struct ByteLimiter {
    bytes: usize,
    bytes_max: usize,
}

impl ByteLimiter {
    fn cost(node: &CachedNode) -> usize {
        node.rlp.len().saturating_add(ENTRY_BYTES)
    }
}

impl Limiter<u64, CachedNode> for ByteLimiter {
    type KeyToInsert<'a> = u64;
    type LinkType = u32;

    fn is_over_the_limit(&self, _length: usize) -> bool {
        self.bytes > self.bytes_max
    }

    fn on_insert(&mut self, _length: usize, cache_key: u64, node: CachedNode) -> Option<(u64, CachedNode)> {
        let cost = Self::cost(&node);
        if cost > self.bytes_max {
            return None;
        }
        self.bytes = self.bytes.saturating_add(cost);
        Some((cache_key, node))
    }

    fn on_replace(&mut self, _length: usize, _: &mut u64, _: u64, old: &mut CachedNode, new: &mut CachedNode) -> bool {
        let cost = Self::cost(new);
        if cost > self.bytes_max {
            return false; // The map then removes the old entry.
        }
        self.bytes = self.bytes.saturating_sub(Self::cost(old)).saturating_add(cost);
        true
    }

    fn on_removed(&mut self, _: &mut u64, node: &mut CachedNode) {
        self.bytes = self.bytes.saturating_sub(Self::cost(node));
    }

    fn on_cleared(&mut self) {
        self.bytes = 0;
    }

    /// Keeps the map near the share that [`ENTRY_BYTES`] allows for it. Evictions would otherwise make it double.
    fn on_grow(&mut self, memory_bytes: usize) -> bool {
        memory_bytes <= (self.bytes_max / 2).max(MAP_BYTES_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RLP_BYTES: usize = 24;
    const NODE_BYTES: usize = RLP_BYTES + ENTRY_BYTES;

    fn rlp(byte: u8) -> Bytes {
        vec![byte; RLP_BYTES].into()
    }

    fn hash(byte: u8) -> B256 {
        B256::repeat_byte(byte)
    }

    /// Returns paths that all map to the same shard.
    fn paths_of_one_shard(cache: &NodeCache) -> impl Iterator<Item = Nibbles> {
        let paths = (0..u16::MAX).map(|number| Nibbles::unpack(number.to_be_bytes()));
        paths.filter(|path| std::ptr::eq(cache.cache_key(None, path).unwrap().0, &cache.shards[0]))
    }

    #[test]
    fn lookup_requires_matching_owner_path_and_hash() {
        let cache = NodeCache::new(1 << 20);
        let path = Nibbles::from_nibbles([1, 2]);
        cache.insert(None, &path, hash(1), rlp(1));
        assert_eq!(cache.get(None, &path, &hash(1)), Some(rlp(1)));
        assert_eq!(cache.get(None, &path, &hash(2)), None, "a different hash must miss");
        assert_eq!(cache.get(Some(&hash(9)), &path, &hash(1)), None, "a different trie must miss");
        assert_eq!(cache.get(None, &Nibbles::from_nibbles([1]), &hash(1)), None, "a different path must miss");
    }

    #[test]
    fn insert_replaces_the_node_at_a_path() {
        let cache = NodeCache::new(1 << 20);
        let path = Nibbles::new();
        cache.insert(None, &path, hash(1), rlp(1));
        cache.insert(None, &path, hash(2), rlp(2));
        assert_eq!(cache.get(None, &path, &hash(1)), None);
        assert_eq!(cache.get(None, &path, &hash(2)), Some(rlp(2)));
    }

    #[test]
    fn evicts_least_recently_used_node_when_full() {
        let cache = NodeCache::new(3 * NODE_BYTES * SHARDS);
        let paths: Vec<_> = paths_of_one_shard(&cache).take(4).collect();
        for path in &paths[..3] {
            cache.insert(None, path, hash(1), rlp(1));
        }
        assert!(paths[..3].iter().all(|path| cache.get(None, path, &hash(1)).is_some()));
        // The nodes were read in order, so the first one is the least recently used.
        cache.insert(None, &paths[3], hash(1), rlp(1));
        assert!(cache.get(None, &paths[0], &hash(1)).is_none());
        assert!(paths[1..].iter().all(|path| cache.get(None, path, &hash(1)).is_some()));
        assert_eq!(cache.shards[0].lock().limiter().bytes, 3 * NODE_BYTES);
    }

    #[test]
    fn skips_oversized_nodes_and_counts_replacements_once() {
        let cache = NodeCache::new(NODE_BYTES * SHARDS);
        let path = paths_of_one_shard(&cache).next().unwrap();
        cache.insert(None, &path, hash(1), vec![0; RLP_BYTES + 1].into());
        assert_eq!(cache.get(None, &path, &hash(1)), None, "the node exceeds the limit by one byte");
        cache.insert(None, &path, hash(1), rlp(1));
        cache.insert(None, &path, hash(2), rlp(2));
        assert_eq!(cache.get(None, &path, &hash(2)), Some(rlp(2)));
        assert_eq!(cache.shards[0].lock().limiter().bytes, NODE_BYTES);
        cache.insert(None, &path, hash(3), vec![0; RLP_BYTES + 1].into());
        assert_eq!(cache.get(None, &path, &hash(3)), None);
        assert_eq!(cache.shards[0].lock().limiter().bytes, 0);
    }

    #[test]
    fn evictions_do_not_grow_the_cache_beyond_its_limit() {
        let cache = NodeCache::new(1 << 20);
        for number in 0..200_000u32 {
            cache.insert(None, &Nibbles::unpack(number.to_be_bytes()), hash(1), vec![1; 147].into());
        }
        let shard = cache.shards[0].lock();
        let bytes = shard.memory_usage() + shard.iter().map(|(_, node)| node.rlp.len()).sum::<usize>();
        assert!(shard.len() > 100 && bytes <= (1 << 20) / SHARDS, "{} nodes take {bytes} bytes", shard.len());
    }

    #[test]
    fn zero_capacity_cache_stores_nothing() {
        let cache = NodeCache::new(0);
        cache.insert(None, &Nibbles::new(), hash(1), rlp(1));
        assert_eq!(cache.get(None, &Nibbles::new(), &hash(1)), None);
    }
}
