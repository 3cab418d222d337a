//! Shared fixtures for the trie tests: an in-memory node store and a reference implementation.
mod corruption;
mod cost;
mod parts;
mod random;
mod speed;
mod vectors;

use super::{EMPTY_ROOT_HASH, Nibbles, NodeChange, NodeChanges, NodeReader, node::TrieNode, update_trie};
use crate::StorageError;
use alloy_primitives::{B256, Bytes, keccak256};
use alloy_trie::HashBuilder;
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicUsize, Ordering},
};

/// An in-memory store for one trie that counts reads.
#[derive(Default)]
struct MemoryNodes {
    records: BTreeMap<Nibbles, Bytes>,
    reads: AtomicUsize,
}

impl NodeReader for MemoryNodes {
    fn node(&self, _owner: Option<&B256>, path: &Nibbles) -> Result<Option<Bytes>, StorageError> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        Ok(self.records.get(path).cloned())
    }
}

impl MemoryNodes {
    /// Applies changes, asserting that they are sorted, effective, and report the correct previous nodes.
    fn apply(&mut self, changes: NodeChanges) {
        let mut last = None;
        for NodeChange { path, before, after, hash, is_inner: reported_inner } in changes.into_changes() {
            assert!(last < Some(path), "changes are not ascending at {path:?}");
            last = Some(path);
            assert_ne!(before, after, "{path:?} does not change");
            assert_eq!(hash, after.as_ref().map(keccak256), "{path:?}");
            assert_eq!(reported_inner, after.as_ref().is_some_and(|rlp| is_inner(&path, rlp)), "{path:?}");
            let replaced = match after {
                Some(rlp) => self.records.insert(path, rlp),
                None => self.records.remove(&path),
            };
            assert_eq!(replaced, before, "wrong previous node at {path:?}");
        }
    }

    fn take_reads(&self) -> usize {
        self.reads.swap(0, Ordering::Relaxed)
    }
}

/// Returns whether the node is a branch or an extension.
fn is_inner(path: &Nibbles, rlp: &[u8]) -> bool {
    !matches!(TrieNode::decode(rlp, path.len()), Ok(TrieNode::Leaf { .. }))
}

/// A change in the form that [`update_trie`] accepts.
type Change = (B256, Option<Vec<u8>>);

/// Builds a trie from scratch.
fn build(leaves: &BTreeMap<B256, Vec<u8>>) -> (B256, MemoryNodes) {
    let changes: Vec<Change> = leaves.iter().map(|(key, value)| (*key, Some(value.clone()))).collect();
    let mut nodes = MemoryNodes::default();
    let (root, records) = update_trie(&nodes, None, EMPTY_ROOT_HASH, &changes).unwrap();
    assert_eq!(nodes.take_reads(), 0, "building from scratch must not read any node");
    nodes.apply(records);
    (root, nodes)
}

/// Computes the root of all leaves with alloy's reference implementation.
fn oracle_root(leaves: &BTreeMap<B256, Vec<u8>>) -> B256 {
    let mut builder = HashBuilder::default();
    for (key, value) in leaves {
        builder.add_leaf(Nibbles::unpack(key), value);
    }
    builder.root()
}
