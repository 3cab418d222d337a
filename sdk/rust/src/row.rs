//! Verifies Contract Database rows. Each row occupies two storage slots of the precompile's account.
//!
//! ```text
//! tables   mapping(bytes32 database => mapping(bytes32 table => Table))   at slot 1
//! Table    +7 mapping(bytes32 key => Row), keys from 2^32     +8 Row[2^32], smaller keys
//! Row      +0 the inline bytes of the value, left-aligned. In the last byte:
//!               bit 6      set: up to 27 inline bytes; clear: up to 31
//!               bits 0-5   0: no row; 1 to 32: length + 1; 33: the rest is hashed; 34: the whole value is hashed
//!          +1 keccak256 of the bytes that are not inline
//! ```
use crate::ProofError;
use alloy_primitives::{B256, Bytes, U256, keccak256};

/// The slot of the `tables` mapping.
const TABLES: U256 = U256::from_limbs([1, 0, 0, 0]);
/// The offsets of the two row collections within a table.
const ROWS_BY_KEY: U256 = U256::from_limbs([7, 0, 0, 0]);
const ROWS_BY_NUMBER: U256 = U256::from_limbs([8, 0, 0, 0]);
/// The bits of a row's last byte that encode how much of the value is inline.
const EXTENT_BITS: u8 = 0x3f;
const KEYED_BIT: u8 = 0x40;
/// The maximum number of inline bytes, without and with the keyed bit.
const INLINE_BYTES_MAX: usize = 31;
const KEYED_BYTES_MAX: usize = 27;

/// The name of a table: its 32 bytes, or a plain name such as `"Shipment"`.
pub trait TableName {
    /// Returns the name as Solidity converts a string literal to `bytes32`, or `None` if it has more than 32 bytes.
    fn to_word(&self) -> Option<B256>;
}

impl TableName for B256 {
    fn to_word(&self) -> Option<B256> {
        Some(*self)
    }
}

impl TableName for &str {
    fn to_word(&self) -> Option<B256> {
        (self.len() <= B256::len_bytes()).then(|| B256::right_padding_from(self.as_bytes()))
    }
}

/// Returns the two slots of a row. Request them with `eth_getProof` for
/// [`CONTRACT_DATABASE_ADDRESS`](pervade_contracts::addresses::CONTRACT_DATABASE_ADDRESS).
pub fn row_slots(database: B256, table: B256, key: B256) -> [B256; 2] {
    let mapped = |slot: U256, key: B256| U256::from_be_bytes(keccak256([key.0, slot.to_be_bytes()].concat()).0);
    let table = mapped(mapped(TABLES, database), table);
    let number = U256::from_be_bytes(key.0);
    let row = match number <= U256::from(u32::MAX) {
        true => table.wrapping_add(ROWS_BY_NUMBER).wrapping_add(number.wrapping_shl(1)),
        false => mapped(table.wrapping_add(ROWS_BY_KEY), key),
    };
    [row, row.wrapping_add(U256::ONE)].map(B256::from)
}

/// Returns a row's value from its two verified slots, or `None` if the row does not exist.
///
/// `value` is the value that the node claims. It is needed only if the state stores a hash, which can happen from 28
/// bytes on.
///
/// # Errors
/// Returns [`ProofError::Row`] if `value` does not match the row.
pub fn verify_row(slots: &[U256], value: &[u8]) -> Result<Option<Bytes>, ProofError> {
    let [word, rest] = slots else { return Err(ProofError::Slots { expected: 2, found: slots.len() }) };
    let word = word.to_be_bytes::<32>();
    let flags = word.last().copied().unwrap_or_default();
    let capacity = if flags & KEYED_BIT == 0 { INLINE_BYTES_MAX } else { KEYED_BYTES_MAX };
    let inline_length = match flags & EXTENT_BITS {
        0 => return Ok(None),
        33 => capacity,
        34 => 0,
        extent => {
            let length = usize::from(extent).saturating_sub(1);
            let value = word.get(..length).filter(|_| length <= capacity).ok_or(ProofError::Row)?;
            return Ok(Some(Bytes::copy_from_slice(value)));
        }
    };
    let (first, after) = value.split_at_checked(inline_length).ok_or(ProofError::Row)?;
    let matches = word.get(..inline_length) == Some(first) && U256::from_be_bytes(keccak256(after).0) == *rest;
    if matches { Ok(Some(Bytes::copy_from_slice(value))) } else { Err(ProofError::Row) }
}
