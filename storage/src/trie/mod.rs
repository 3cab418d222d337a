//! A path-based Merkle Patricia trie with incremental updates.
//!
//! Each node is stored as RLP under its nibble path. A node whose RLP is shorter than 32 bytes is embedded in its
//! parent and has no record. The root always has a record, under the empty path.
//!
//! ```text
//!   sorted changes ──► update ──► load the nodes on their paths ──► NodeReader (cache, layers, RocksDB)
//!                        │                                             │ RLP, checked against the parent's hash
//!                        ▼                                             ▼
//!                 new root hash,  ◄── encode and hash, ◄── replace leaves, split, collapse
//!                 NodeChanges         deepest first
//! ```
//!
//! - [`update_trie`] applies one batch. Each node on a changed path is read, decoded and hashed once.
//! - [`update_leaves`] also takes the previous values. It rebuilds the old leaves instead of reading them, and verifies
//!   them against their parents' hashes.
//! - [`prove`] collects the proof of a key's value or absence (EIP-1186).
//! - [`leaves_from`] lists a range of leaves in key order.
//! - [`prove_part`] and [`check_part`] transfer all leaves below a path from an untrusted source, given the root.
//! - [`visit_leaves`] traverses a whole trie and verifies every hash.
//!
//! # Invariants
//!
//! - After a batch, the stored records are exactly those of a trie built from scratch.
//! - Branches never move. Leaves and extensions move when their neighbors split or collapse, and leave no stale record.
//! - Every node that is read must match the hash in its parent, or the operation fails with [`StorageError::Corrupt`].
//! - Cached nodes are hashed on insertion and looked up by hash, so a cache can never return a stale node.
//!
//! # Non-goals
//!
//! This module does not store records, cache them or keep history, and it does not encode accounts and slots.
mod build;
mod changes;
mod encode;
mod node;
mod part;
mod proof;
mod range;
mod source;
mod subtrie;
mod update;
mod walk;

#[cfg(test)]
mod tests;

pub use alloy_trie::{EMPTY_ROOT_HASH, Nibbles};
pub use changes::{NodeChange, NodeChanges};
pub use part::{VerifiedPart, check_part, prove_part};
pub use proof::prove;
pub use range::leaves_from;
pub(crate) use source::NoNodes;
pub use update::{LeafChange, update_leaves, update_trie, update_trie_by_path};
pub use walk::{WalkedTrie, visit_leaves};

use crate::StorageError;
use alloy_primitives::{B256, Bytes};

/// A source of stored trie nodes.
pub trait NodeReader: Sync {
    /// Returns the RLP stored at `path`, if any. The trie verifies its hash.
    ///
    /// `owner` is the hashed address for a storage trie, or `None` for the account trie.
    ///
    /// # Errors
    /// Returns an error if the underlying store cannot be read.
    fn node(&self, owner: Option<&B256>, path: &Nibbles) -> Result<Option<Bytes>, StorageError>;

    /// Returns the cached RLP at `path` if it has this hash.
    ///
    /// The trie does not verify the result, so the implementation must have hashed the node itself or received it
    /// through [`Self::offer_to_cache`].
    fn cached(&self, _owner: Option<&B256>, _path: &Nibbles, _hash: &B256) -> Option<Bytes> {
        None
    }

    /// Offers a node for caching after it has been read and verified.
    fn offer_to_cache(&self, _owner: Option<&B256>, _path: &Nibbles, _hash: &B256, _rlp: &Bytes) {}
}
