//! The encoding and hash of a validator set.
//!
//! The `extraData` of each Pervade header is the hash of the set that decides the *next* block. A light client can
//! therefore follow the chain from genesis through only the headers at which it changes. The hash is the Keccak-256 of:
//!
//! ```text
//! offset  bytes  content
//! 0       1      encoding version: 1
//! 1       4      number of validators n, big-endian
//! 5       61 n   validators, in ascending order of account:
//!                  +0   20  account
//!                  +20  33  compressed secp256k1 public key
//!                  +53   8  voting power, big-endian
//! ```
//!
//! Sorting by account makes the hash independent of the order in which validators joined.
use crate::{LightError, limits::PUBLIC_KEY_BYTES};
use alloc::{vec, vec::Vec};
use alloy_primitives::{Address, B256, Bytes, keccak256};

/// A validator, as listed in the genesis file and in the state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "camelCase"))]
pub struct ValidatorConfig {
    /// The account that votes in governance.
    pub account: Address,
    /// The compressed secp256k1 consensus key (33 bytes).
    pub public_key: Bytes,
    /// The voting power, which is at least 1.
    pub power: u64,
}

/// The version byte at the start of the encoding.
const ENCODING_VERSION: u8 = 1;
/// The size of the version and the validator count, in bytes.
const HEADER_BYTES: usize = 5;
/// The size of one validator's account, public key and power, in bytes.
const ENTRY_BYTES: usize = 20 + PUBLIC_KEY_BYTES + 8;

/// Returns the hash of a validator set, as stored in a header's `extraData`.
pub fn validator_set_hash(validators: &[ValidatorConfig]) -> B256 {
    keccak256(encode_validator_set(validators))
}

/// Returns the canonical encoding that [`validator_set_hash`] hashes.
pub fn encode_validator_set(validators: &[ValidatorConfig]) -> Vec<u8> {
    let mut sorted: Vec<_> = validators.iter().collect();
    sorted.sort_by_key(|validator| validator.account);
    let mut bytes = vec![ENCODING_VERSION];
    // The count cannot overflow for a valid set, which has at most `VALIDATORS_MAX` members.
    bytes.extend(u32::try_from(sorted.len()).unwrap_or(u32::MAX).to_be_bytes());
    for validator in sorted {
        bytes.extend(validator.account);
        bytes.extend(&validator.public_key);
        bytes.extend(validator.power.to_be_bytes());
    }
    bytes
}

/// Decodes the output of [`encode_validator_set`]. Keys and powers are not validated, which is left to
/// [`crate::ValidatorSet::new`].
///
/// # Errors
/// Returns [`LightError::Malformed`] if the version, length or order is wrong.
pub fn decode_validator_set(bytes: &[u8]) -> Result<Vec<ValidatorConfig>, LightError> {
    let malformed = |reason| LightError::Malformed { what: "validator set", reason };
    let Some((&[ENCODING_VERSION, a, b, c, d], entries)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
        return Err(malformed("unsupported version or truncated header"));
    };
    let (entries, rest) = entries.as_chunks::<ENTRY_BYTES>();
    if !rest.is_empty() || usize::try_from(u32::from_be_bytes([a, b, c, d])) != Ok(entries.len()) {
        return Err(malformed("length does not match the validator count"));
    }
    let validators: Vec<_> = entries.iter().map(decode_entry).collect();
    if !validators.is_sorted_by_key(|validator| validator.account) {
        return Err(malformed("validators are not sorted by account"));
    }
    Ok(validators)
}

fn decode_entry(entry: &[u8; ENTRY_BYTES]) -> ValidatorConfig {
    let (account, rest) = entry.split_at(Address::len_bytes());
    let (public_key, power) = rest.split_at(PUBLIC_KEY_BYTES);
    ValidatorConfig {
        account: Address::from_slice(account),
        public_key: Bytes::copy_from_slice(public_key),
        // The remaining eight bytes of the entry are the big-endian power.
        power: power.iter().fold(0, |power, byte| (power << 8) | u64::from(*byte)),
    }
}
