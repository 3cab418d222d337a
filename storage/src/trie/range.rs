//! Lists a range of trie leaves in key order.
use super::{EMPTY_ROOT_HASH, NodeReader, node::TrieNode, source::NodeSource, subtrie::child_path};
use crate::StorageError;
use alloy_primitives::B256;
use alloy_trie::{Nibbles, nodes::RlpNode};

/// Returns up to `count` keys starting at `first`, with their values. Only the nodes that lead to them are read.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if a node is missing, malformed or has the wrong hash. Errors from the reader are
/// propagated.
pub fn leaves_from(
    reader: &dyn NodeReader,
    owner: Option<&B256>,
    root: B256,
    first: B256,
    count: usize,
) -> Result<Vec<(B256, Vec<u8>)>, StorageError> {
    let mut range =
        LeafRange { source: NodeSource::new(reader, owner), first: Nibbles::unpack(first), count, found: Vec::new() };
    if root != EMPTY_ROOT_HASH {
        range.node(&Nibbles::new(), &RlpNode::word_rlp(&root))?;
    }
    Ok(range.found)
}

struct LeafRange<'r> {
    source: NodeSource<'r>,
    first: Nibbles,
    count: usize,
    found: Vec<(B256, Vec<u8>)>,
}

impl LeafRange<'_> {
    fn node(&mut self, at: &Nibbles, reference: &[u8]) -> Result<(), StorageError> {
        // Stop if the result is full or all keys in this subtrie precede `first`.
        if self.found.len() >= self.count || *at < self.first.slice(..at.len().min(self.first.len())) {
            return Ok(());
        }
        let rlp = self.source.resolve(at, reference)?;
        match self.source.decode(at, rlp.as_ref())? {
            TrieNode::Leaf { suffix, value } => {
                let path = at.join(&suffix);
                if path >= self.first {
                    self.found.push((B256::from_slice(&path.pack()), value.to_vec()));
                }
            }
            TrieNode::Extension { prefix, child } => self.node(&at.join(&prefix), child)?,
            // All keys have the same length, so none ends at a branch.
            TrieNode::Branch(branch) => {
                for (nibble, child) in (0u8..).zip(branch.children).filter(|(_, child)| !child.is_empty()) {
                    self.node(&child_path(at, nibble), child)?;
                }
            }
        }
        Ok(())
    }
}
