//! The form of stored items or bills from which something has been erased.
//!
//! ```text
//! offset  bytes
//!      0      1  0xff, with which neither DEFLATE nor JSON starts
//!      1     32  blake3 of the rest, because the chain cannot confirm what is left of a changed item or bill
//!     33      4  number of changed leaves, each: index 4, original hash 32
//!      …         the items or bills in their usual encoding
//! ```
//!
//! Anyone could write such a record for any root, so a node accepts it only from its own store.
use alloy_primitives::B256;
use std::collections::BTreeMap;

const MARK: u8 = 0xff;

/// The original hashes of the leaves that an erasure has changed, by their index.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ErasedLeaves(BTreeMap<usize, B256>);

impl ErasedLeaves {
    /// Splits a stored record into these hashes and the usual encoding, unless it is damaged.
    pub(crate) fn split(record: &[u8]) -> Option<(Self, &[u8])> {
        let Some(record) = record.strip_prefix(&[MARK]) else { return Some((Self::default(), record)) };
        let (checksum, rest) = record.split_first_chunk::<32>()?;
        if blake3::hash(rest).as_bytes() != checksum {
            return None;
        }

        let (count, mut rest) = rest.split_first_chunk::<4>()?;
        let mut leaves = BTreeMap::new();
        for _ in 0..u32::from_be_bytes(*count) {
            let (index, after) = rest.split_first_chunk::<4>()?;
            let (leaf, after) = after.split_first_chunk::<32>()?;
            leaves.insert(u32::from_be_bytes(*index) as usize, B256::from(leaf));
            rest = after;
        }
        Some((Self(leaves), rest))
    }

    /// Reverses [`Self::split`].
    pub(crate) fn join(&self, encoded: &[u8]) -> Vec<u8> {
        let mut rest = (self.0.len() as u32).to_be_bytes().to_vec();
        for (index, leaf) in &self.0 {
            rest.extend((*index as u32).to_be_bytes());
            rest.extend(leaf.0);
        }
        rest.extend(encoded);
        [&[MARK][..], blake3::hash(&rest).as_bytes(), &rest].concat()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Notes the hash of a leaf that is about to change, unless it has changed before.
    pub(crate) fn keep(&mut self, index: usize, leaf: B256) {
        self.0.entry(index).or_insert(leaf);
    }

    /// Returns the hash that the chain knows, given the one that follows from a leaf's present contents.
    pub(crate) fn original(&self, index: usize, leaf: B256) -> B256 {
        self.0.get(&index).copied().unwrap_or(leaf)
    }

    /// Does the same for all leaves.
    pub(crate) fn originals(&self, leaves: Vec<B256>) -> Vec<B256> {
        leaves.into_iter().enumerate().map(|(index, leaf)| self.original(index, leaf)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_has_the_documented_layout_and_no_flipped_bit_passes_for_it() {
        let mut leaves = ErasedLeaves::default();
        leaves.keep(2, B256::repeat_byte(7));
        leaves.keep(2, B256::repeat_byte(8));
        let record = leaves.join(b"bills");
        let rest = [&[0, 0, 0, 1, 0, 0, 0, 2][..], &[7; 32], b"bills"].concat();
        assert_eq!(record, [&[0xff][..], blake3::hash(&rest).as_bytes(), &rest].concat());
        assert_eq!(ErasedLeaves::split(&record), Some((leaves, &b"bills"[..])));
        for index in 1..record.len() {
            let mut damaged = record.clone();
            damaged[index] ^= 1;
            assert_eq!(ErasedLeaves::split(&damaged), None, "{index}");
        }
    }
}
