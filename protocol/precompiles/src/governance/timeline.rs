//! Timelines, which record the value of a setting for every block, including changes that take effect later.
//!
//! A timeline is a dynamic array with its length in slot `p` and entry i at `keccak256(p) + i`:
//!
//! ```text
//! bits 0-191     the value
//! bits 192-255   the first block in which it applies
//! ```
//!
//! Entries are sorted by block. At most the last two lie in the future, so lookups scan from the end.
use crate::{
    Frame, PrecompileError,
    slots::{Field, offset},
};
use alloy_primitives::U256;
use pervade_chainspec::params::GOVERNANCE_ADDRESS;

const VALUE: Field = Field::new(0, 192);
const FROM_BLOCK: Field = Field::new(192, 64);

/// Returns the value that applies in a block, or `None` if none had been set by then.
pub(super) fn at(frame: &mut Frame<'_>, slot: U256, number: u64) -> Result<Option<U256>, PrecompileError> {
    let length: u64 = frame.load(GOVERNANCE_ADDRESS, slot)?.saturating_to();
    if length == 0 {
        return Ok(None);
    }
    let first = frame.elements(slot)?;
    for index in (0..length).rev() {
        let entry = frame.load(GOVERNANCE_ADDRESS, offset(first, index))?;
        if FROM_BLOCK.get_u64(entry) <= number {
            return Ok(Some(VALUE.get(entry)));
        }
    }
    Ok(None)
}

/// Returns the most recently set value, even if it does not apply yet.
pub(super) fn latest(frame: &mut Frame<'_>, slot: U256) -> Result<Option<U256>, PrecompileError> {
    at(frame, slot, u64::MAX)
}

/// Sets the value from `from_block` onward. `from_block` must not be lower than in any earlier call.
pub(super) fn set(frame: &mut Frame<'_>, slot: U256, from_block: u64, value: U256) -> Result<(), PrecompileError> {
    let length: u64 = frame.load(GOVERNANCE_ADDRESS, slot)?.saturating_to();
    let first = frame.elements(slot)?;
    let entry = FROM_BLOCK.set_u64(VALUE.set(U256::ZERO, value), from_block);
    if let Some(last) = length.checked_sub(1) {
        let last = offset(first, last);
        if FROM_BLOCK.get_u64(frame.load(GOVERNANCE_ADDRESS, last)?) == from_block {
            return frame.store(GOVERNANCE_ADDRESS, last, entry);
        }
    }
    frame.store(GOVERNANCE_ADDRESS, offset(first, length), entry)?;
    frame.store(GOVERNANCE_ADDRESS, slot, U256::from(length.saturating_add(1)))
}
