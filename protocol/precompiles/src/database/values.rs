//! Byte strings that a single slot commits to, including their length.
//!
//! ```text
//! lowest bit 0   up to 31 bytes, left-aligned, with 2 * length in the lowest byte (Solidity's short `bytes`)
//! lowest bit 1   the hash of a blob: a prefix byte and the value; the prefix is the smallest that makes the hash odd
//! ```
use super::Result;
use crate::{Frame, PrecompileError, slots};
use alloy_primitives::{B256, Bytes, U256};

/// Stores a value and returns the word to write to its slot.
pub(super) fn keep(frame: &mut Frame<'_>, value: &[u8]) -> Result<U256> {
    if value.len() <= slots::INLINE_BYTES_MAX {
        return Ok(slots::left_aligned(value) | U256::from(value.len()).wrapping_shl(1));
    }
    for first in 0..=u8::MAX {
        let content = [&[first][..], value].concat();
        if slots::word(frame.keccak(&content)?).bit(0) {
            return Ok(slots::word(frame.keep_content(content)?));
        }
    }
    // The probability of reaching this line is 2^-256.
    Err(PrecompileError::internal("no prefix byte gives the value an odd hash"))
}

/// Reads a value, given the word in its slot.
pub(super) fn read(frame: &mut Frame<'_>, word: U256) -> Result<Bytes> {
    if word.bit(0) {
        return Ok(frame.content(B256::from(word))?.slice(1..));
    }
    let length = usize::from(word.byte(0) >> 1);
    Ok(word.to_be_bytes::<32>().into_iter().take(length).collect())
}
