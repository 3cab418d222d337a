//! Traverses a whole trie and verifies every hash.
use super::{EMPTY_ROOT_HASH, NodeReader, node::TrieNode, source::NodeSource, subtrie::child_path};
use crate::StorageError;
use alloy_primitives::B256;
use alloy_trie::{Nibbles, nodes::RlpNode};

/// The statistics of a trie traversal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WalkedTrie {
    /// The number of keys with a value.
    pub leaves: u64,
    /// The number of nodes with their own record. Any additional records in the store are orphaned.
    pub stored_nodes: u64,
}

/// A callback that receives a leaf's path and value.
type LeafVisitor<'v> = dyn FnMut(&Nibbles, &[u8]) -> Result<(), StorageError> + 'v;

/// Calls `visit` with each key's path and value in ascending order, and verifies every node against `root`.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if a node is missing, malformed or has the wrong hash. Errors from the reader and
/// `visit` are propagated.
pub fn visit_leaves(
    reader: &dyn NodeReader,
    owner: Option<&B256>,
    root: B256,
    visit: &mut LeafVisitor<'_>,
) -> Result<WalkedTrie, StorageError> {
    let mut walk = TrieWalk { source: NodeSource::new(reader, owner), visit, walked: WalkedTrie::default() };
    if root != EMPTY_ROOT_HASH {
        walk.node(&Nibbles::new(), &RlpNode::word_rlp(&root))?;
    }
    Ok(walk.walked)
}

struct TrieWalk<'w> {
    source: NodeSource<'w>,
    visit: &'w mut LeafVisitor<'w>,
    walked: WalkedTrie,
}

impl TrieWalk<'_> {
    fn node(&mut self, at: &Nibbles, reference: &[u8]) -> Result<(), StorageError> {
        let rlp = self.source.resolve(at, reference)?;
        self.walked.stored_nodes = self.walked.stored_nodes.saturating_add(u64::from(rlp.is_stored()));
        match self.source.decode(at, rlp.as_ref())? {
            TrieNode::Leaf { suffix, value } => self.leaf(&at.join(&suffix), value),
            TrieNode::Extension { prefix, child } => self.node(&at.join(&prefix), child),
            TrieNode::Branch(branch) => {
                if !branch.value.is_empty() {
                    self.leaf(at, branch.value)?;
                }
                for (nibble, child) in (0u8..).zip(branch.children).filter(|(_, child)| !child.is_empty()) {
                    self.node(&child_path(at, nibble), child)?;
                }
                Ok(())
            }
        }
    }

    fn leaf(&mut self, path: &Nibbles, value: &[u8]) -> Result<(), StorageError> {
        self.walked.leaves = self.walked.leaves.saturating_add(1);
        (self.visit)(path, value)
    }
}
