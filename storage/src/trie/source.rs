//! Loads trie nodes and verifies them against their parents' hashes.
use super::{
    NodeReader,
    node::{TrieNode, reference_hash},
};
use crate::StorageError;
use alloy_primitives::{B256, Bytes, keccak256_uncached};
use alloy_trie::{Nibbles, nodes::RlpNode};

/// The stored nodes of one trie.
#[derive(Clone, Copy)]
pub(super) struct NodeSource<'a> {
    reader: &'a dyn NodeReader,
    owner: Option<&'a B256>,
}

impl<'a> NodeSource<'a> {
    pub(super) fn new(reader: &'a dyn NodeReader, owner: Option<&'a B256>) -> Self {
        Self { reader, owner }
    }

    /// Resolves a nonempty reference to the record at `at` if it is a hash, or to the embedded node otherwise.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if the record is missing or has the wrong hash. Errors from the reader are
    /// propagated.
    pub(super) fn resolve<'r>(&self, at: &Nibbles, reference: &'r [u8]) -> Result<NodeRlp<'r>, StorageError> {
        let Some(hash) = reference_hash(reference) else { return Ok(NodeRlp::Embedded(reference)) };
        match self.cached(at, hash) {
            Some(rlp) => Ok(NodeRlp::Stored(rlp)),
            None => self.read(at, hash).map(NodeRlp::Stored),
        }
    }

    /// Returns the node with this hash if the reader has cached it.
    pub(super) fn cached(&self, at: &Nibbles, hash: &B256) -> Option<Bytes> {
        self.reader.cached(self.owner, at, hash)
    }

    /// Reads and verifies the record at `at`.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if the record is missing or has the wrong hash. Errors from the reader are
    /// propagated.
    pub(super) fn read(&self, at: &Nibbles, hash: &B256) -> Result<Bytes, StorageError> {
        let Some(rlp) = self.reader.node(self.owner, at)? else {
            return Err(self.corrupt(at, &format!("is missing: its parent references {hash}")));
        };
        let found = keccak256_uncached(&rlp);
        if found != *hash {
            return Err(self.corrupt(at, &format!("has hash {found}, but its parent references {hash}")));
        }
        self.reader.offer_to_cache(self.owner, at, hash, &rlp);
        Ok(rlp)
    }

    /// Decodes the node at `at`.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if the RLP is not a valid node at this depth.
    pub(super) fn decode<'r>(&self, at: &Nibbles, rlp: &'r [u8]) -> Result<TrieNode<'r>, StorageError> {
        TrieNode::decode(rlp, at.len()).map_err(|reason| self.corrupt(at, reason))
    }

    /// Copies a reference so that it outlives its parent's RLP.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if the reference is too long.
    pub(super) fn reference(&self, at: &Nibbles, reference: &[u8]) -> Result<RlpNode, StorageError> {
        RlpNode::from_raw(reference).ok_or_else(|| self.corrupt(at, "has an oversized reference"))
    }

    /// Builds a corruption error. `reason` completes the sentence "the node at path ...".
    fn corrupt(&self, at: &Nibbles, reason: &str) -> StorageError {
        let path: String = at.iter().filter_map(|nibble| char::from_digit(u32::from(nibble), 16)).collect();
        let (column, account) = match self.owner {
            Some(owner) => ("storage_trie", format!(" of account hash {owner}")),
            None => ("account_trie", String::new()),
        };
        StorageError::Corrupt { column, reason: format!("the node at path 0x{path}{account} {reason}") }
    }
}

/// A [`NodeReader`] for an empty trie.
pub(crate) struct NoNodes;

impl NodeReader for NoNodes {
    fn node(&self, _owner: Option<&B256>, _path: &Nibbles) -> Result<Option<Bytes>, StorageError> {
        Ok(None)
    }
}

/// The RLP of a node, which either has its own record or is embedded in its parent.
pub(super) enum NodeRlp<'r> {
    Stored(Bytes),
    Embedded(&'r [u8]),
}

impl NodeRlp<'_> {
    pub(super) fn is_stored(&self) -> bool {
        matches!(self, Self::Stored(_))
    }
}

impl AsRef<[u8]> for NodeRlp<'_> {
    fn as_ref(&self) -> &[u8] {
        match self {
            Self::Stored(rlp) => rlp,
            Self::Embedded(rlp) => rlp,
        }
    }
}
