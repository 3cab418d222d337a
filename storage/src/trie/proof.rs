//! Generates Merkle proofs.
use super::{
    EMPTY_ROOT_HASH, NodeReader,
    node::TrieNode,
    source::{NodeRlp, NodeSource},
    subtrie::{child_path, has_prefix},
};
use crate::StorageError;
use alloy_primitives::{B256, Bytes};
use alloy_trie::{Nibbles, nodes::RlpNode};

/// Returns the proof of the value or absence of `key` (EIP-1186).
///
/// The proof lists the RLP of each node from the root toward the key, except for embedded nodes. It is empty for an
/// empty trie.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if a node is missing, malformed or has the wrong hash. Errors from the reader are
/// propagated.
pub fn prove(reader: &dyn NodeReader, owner: Option<&B256>, root: B256, key: B256) -> Result<Vec<Bytes>, StorageError> {
    let mut proof = Vec::new();
    if root == EMPTY_ROOT_HASH {
        return Ok(proof);
    }
    let source = NodeSource::new(reader, owner);
    let key = Nibbles::unpack_array(&key);
    let mut at = Nibbles::new();
    let mut reference = RlpNode::word_rlp(&root);
    loop {
        let rlp = source.resolve(&at, &reference)?;
        let below = match source.decode(&at, rlp.as_ref())? {
            TrieNode::Leaf { .. } => None,
            TrieNode::Extension { prefix, child } => {
                let path = at.join(&prefix);
                if has_prefix(&key, &path) { Some((path, source.reference(&path, child)?)) } else { None }
            }
            TrieNode::Branch(branch) => match key.get(at.len()) {
                Some(nibble) if !branch.child(nibble).is_empty() => {
                    let path = child_path(&at, nibble);
                    Some((path, source.reference(&path, branch.child(nibble))?))
                }
                _ => None,
            },
        };
        if let NodeRlp::Stored(rlp) = rlp {
            proof.push(rlp);
        }
        match below {
            Some(next) => (at, reference) = next,
            None => return Ok(proof),
        }
    }
}
