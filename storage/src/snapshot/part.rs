//! Defines [`StatePart`]: the accounts, or one account's slots, whose hashed keys share a prefix.
//!
//! ```text
//! 1 byte     0: accounts; 1: slots, followed by the account's 20-byte address
//! path       the shared prefix: 1 byte nibble count, then two nibbles per byte, high nibble first
//! 1 byte     number of proof nodes, each: be2 length, RLP
//! be4        number of records, ordered by hashed key, each:
//!            20-byte address or 32-byte slot, 1 byte length, the value from the `accounts` or `slots` column
//! ```
use crate::{
    StorageError,
    codec::{
        RecordCursor,
        account::{account_leaf, decode_account, decode_slot, encode_account, encode_slot, slot_leaf},
        key::{decode_path, push_path},
    },
};
use alloy_primitives::{Address, B256, Bytes, keccak256};
use alloy_trie::Nibbles;
use rayon::prelude::*;

/// The maximum number of records in a part. It keeps a part of accounts below one megabyte.
pub const PART_RECORDS_MAX: usize = 8_192;

const ACCOUNTS: u8 = 0;
const SLOTS: u8 = 1;
/// The size of a slot key.
const SLOT_BYTES: usize = 32;
/// The label that decoding errors use in place of a column name.
const ERROR_LABEL: &str = "a state part";

/// The accounts, or one account's slots, whose hashed keys share a prefix, with a proof that none are omitted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatePart {
    /// The account that owns the slots, or `None` if the part holds accounts.
    pub(crate) owner: Option<Address>,
    /// The shared prefix of the hashed keys.
    pub(crate) path: Nibbles,
    /// The trie nodes above the part, from the root down.
    pub(crate) proof: Vec<Bytes>,
    /// The keys and values as stored in their column, ordered by hashed key.
    pub(crate) records: Vec<(Vec<u8>, Vec<u8>)>,
}

impl StatePart {
    /// Returns the number of records.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Returns whether the part has no records.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Returns whether the part holds accounts instead of slots.
    pub const fn has_accounts(&self) -> bool {
        self.owner.is_none()
    }

    /// Returns the part's position in the state. [`crate::Storage::export_state`] emits parts in ascending order of
    /// position.
    pub fn position(&self) -> Vec<u8> {
        position(self.owner.as_ref(), &self.path)
    }

    /// Encodes the part in the layout shown in the module documentation.
    pub fn encoded(&self) -> Vec<u8> {
        let records: usize = self.records.iter().map(|(key, record)| key.len().saturating_add(record.len())).sum();
        let mut bytes = Vec::with_capacity(records.saturating_add(self.records.len()).saturating_add(4 << 10));
        match &self.owner {
            None => bytes.push(ACCOUNTS),
            Some(owner) => {
                bytes.push(SLOTS);
                bytes.extend_from_slice(owner.as_slice());
            }
        }
        push_path(&self.path, &mut bytes);
        bytes.push(self.proof.len() as u8); // A path has at most 64 nibbles.
        for node in &self.proof {
            bytes.extend_from_slice(&(node.len() as u16).to_be_bytes()); // A node has at most 532 bytes.
            bytes.extend_from_slice(node);
        }
        bytes.extend_from_slice(&(self.records.len() as u32).to_be_bytes()); // At most `PART_RECORDS_MAX`.
        for (key, record) in &self.records {
            bytes.extend_from_slice(key);
            bytes.push(record.len() as u8); // An account has at most 106 bytes.
            bytes.extend_from_slice(record);
        }
        bytes
    }

    /// Decodes the output of [`Self::encoded`] without verifying the proof.
    ///
    /// # Errors
    /// Returns [`StorageError::InvalidSnapshot`] if the input is truncated, too long or malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        Self::read(bytes).map_err(|error| StorageError::InvalidSnapshot { reason: error.to_string() })
    }

    fn read(bytes: &[u8]) -> Result<Self, StorageError> {
        let mut cursor = RecordCursor::new(ERROR_LABEL, bytes);
        let owner = match cursor.u8()? {
            ACCOUNTS => None,
            SLOTS => Some(Address::from(cursor.array()?)),
            other => return Err(cursor.corrupt(format!("unknown kind {other}"))),
        };
        let nibbles = cursor.u8()?;
        let packed = cursor.take(usize::from(nibbles.div_ceil(2)))?;
        let path = decode_path(ERROR_LABEL, &[&[nibbles], packed].concat())?;
        let mut proof = Vec::new();
        for _ in 0..cursor.u8()? {
            let length = u16::from_be_bytes(cursor.array()?);
            proof.push(Bytes::copy_from_slice(cursor.take(usize::from(length))?));
        }
        let count = usize::try_from(cursor.u32()?).unwrap_or(usize::MAX);
        if count > PART_RECORDS_MAX {
            return Err(cursor.corrupt(format!("{count} records exceed the limit of {PART_RECORDS_MAX}")));
        }
        let key_bytes = if owner.is_some() { SLOT_BYTES } else { Address::len_bytes() };
        let mut records = Vec::with_capacity(count);
        for _ in 0..count {
            let key = cursor.take(key_bytes)?.to_vec();
            let length = usize::from(cursor.u8()?);
            records.push((key, cursor.take(length)?.to_vec()));
        }
        cursor.end()?;
        Ok(Self { owner, path, proof, records })
    }

    /// Converts the records to trie leaves.
    pub(crate) fn leaves(&self) -> Result<Vec<(B256, Vec<u8>)>, StorageError> {
        let has_accounts = self.has_accounts();
        let leaf = |(key, record): &(Vec<u8>, Vec<u8>)| {
            // Records are stored as received, so only the canonical encoding is accepted.
            let (leaf, reencoded) = if has_accounts {
                let account = decode_account(record)?;
                (account_leaf(&account), encode_account(&account))
            } else {
                let value = decode_slot(record)?;
                (slot_leaf(&value), encode_slot(&value))
            };
            if reencoded != *record {
                return Err(StorageError::InvalidSnapshot { reason: "a record is not canonically encoded".into() });
            }
            Ok((keccak256(key), leaf))
        };
        let leaves: Result<_, StorageError> = self.records.par_iter().map(leaf).collect();
        leaves.map_err(|error| match error {
            StorageError::Corrupt { reason, .. } => StorageError::InvalidSnapshot { reason },
            error => error,
        })
    }
}

/// Encodes a position: 0 for accounts, or 1 and the address for slots, then one byte per nibble. A position is a prefix
/// of all positions below it.
pub(super) fn position(owner: Option<&Address>, path: &Nibbles) -> Vec<u8> {
    let owner = owner.map_or_else(|| vec![ACCOUNTS], |owner| [&[SLOTS], owner.as_slice()].concat());
    owner.into_iter().chain(path.iter()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;

    fn part(records: usize) -> StatePart {
        StatePart {
            owner: Some(Address::repeat_byte(0xaa)),
            path: Nibbles::from_nibbles([1, 2, 3]),
            proof: vec![vec![0xc1, 0x80].into()],
            records: vec![(vec![0xbb; SLOT_BYTES], vec![7, 8]); records],
        }
    }

    #[test]
    fn part_matches_golden_bytes() {
        let golden = format!("01{}031230010002c18000000001{}020708", "aa".repeat(20), "bb".repeat(32));
        assert_eq!(hex::encode(part(1).encoded()), golden);
        assert_eq!(StatePart::decode(&part(1).encoded()).unwrap(), part(1));
        let accounts = StatePart { owner: None, path: Nibbles::new(), proof: vec![], records: vec![] };
        assert_eq!(hex::encode(accounts.encoded()), "00000000000000");
    }

    #[test]
    fn rejects_truncated_parts_and_trailing_bytes() {
        let bytes = part(2).encoded();
        for length in 0..bytes.len() {
            assert!(
                matches!(StatePart::decode(&bytes[..length]), Err(StorageError::InvalidSnapshot { .. })),
                "{length}"
            );
        }
        assert!(StatePart::decode(&[&bytes[..], &[0]].concat()).is_err());
    }

    #[test]
    fn record_count_is_limited() {
        assert!(StatePart::decode(&part(PART_RECORDS_MAX).encoded()).is_ok());
        assert!(StatePart::decode(&part(PART_RECORDS_MAX + 1).encoded()).is_err());
    }

    #[test]
    fn rejects_non_canonical_records() {
        let mut longer = part(1);
        longer.records[0].1 = vec![0, 7];
        assert!(longer.leaves().is_err());
        longer.records[0].1 = vec![];
        assert!(longer.leaves().is_err(), "a zero value must not be stored");
        assert!(part(1).leaves().is_ok());
    }
}
