//! [`NumberSet`]: a tree of bitmaps that finds the least number of a set without a scan.
//!
//! ```text
//! level 4   one word: bit i is set if the set has a number in [i * 2^32, (i + 1) * 2^32)
//! level 3   word n >> 32, bit (n >> 24) & 255
//!  ...
//! level 0   word n >> 8, bit n & 255: the set has n
//! ```
//!
//! Word w of level l is stored at `keccak256((l << 64 | w) . slot)`.
use super::Result;
use crate::Frame;
use alloy_primitives::U256;
use pervade_chainspec::params::THINGS_ADDRESS;

const LEVELS: u32 = 5;

/// A stored set of numbers up to [`Self::MAX`].
#[derive(Debug, Clone, Copy)]
pub(super) struct NumberSet {
    slot: U256,
}

fn bit(level: u32, number: u64) -> U256 {
    U256::ONE.wrapping_shl(number.wrapping_shr(level.saturating_mul(8)).to_le_bytes()[0].into())
}

impl NumberSet {
    pub(super) const MAX: u64 = (1 << (LEVELS * 8)) - 1;
    /// The most slots that [`Self::insert`] writes.
    pub(super) const INSERT_SLOTS_MAX: u64 = LEVELS as u64;

    pub(super) const fn at(slot: U256) -> Self {
        Self { slot }
    }

    fn word_slot(self, frame: &mut Frame<'_>, level: u32, number: u64) -> Result<U256> {
        let word = number.wrapping_shr(level.saturating_add(1).saturating_mul(8));
        frame.mapping_of(self.slot, U256::from(level).wrapping_shl(64) | U256::from(word))
    }

    pub(super) fn insert(self, frame: &mut Frame<'_>, number: u64) -> Result<()> {
        for level in 0..LEVELS {
            let slot = self.word_slot(frame, level, number)?;
            let word = frame.load(THINGS_ADDRESS, slot)?;
            let set = word | bit(level, number);
            if set == word {
                break;
            }
            frame.store(THINGS_ADDRESS, slot, set)?;
        }
        Ok(())
    }

    pub(super) fn remove(self, frame: &mut Frame<'_>, number: u64) -> Result<()> {
        for level in 0..LEVELS {
            let slot = self.word_slot(frame, level, number)?;
            let cleared = frame.load(THINGS_ADDRESS, slot)? & !bit(level, number);
            frame.store(THINGS_ADDRESS, slot, cleared)?;
            if !cleared.is_zero() {
                break;
            }
        }
        Ok(())
    }

    /// Returns the least number.
    pub(super) fn first(self, frame: &mut Frame<'_>) -> Result<Option<u64>> {
        self.descend(frame, LEVELS, 0)
    }

    /// Returns the least number that is greater than `number`.
    pub(super) fn first_after(self, frame: &mut Frame<'_>, number: u64) -> Result<Option<u64>> {
        for level in 0..LEVELS {
            let slot = self.word_slot(frame, level, number)?;
            let own = bit(level, number);
            let later = frame.load(THINGS_ADDRESS, slot)? & !(own | own.wrapping_sub(U256::ONE));
            if !later.is_zero() {
                let shift = level.saturating_mul(8);
                let upper = number.wrapping_shr(shift) & !0xff;
                return self.descend(frame, level, (upper | later.trailing_zeros() as u64).wrapping_shl(shift));
            }
        }
        Ok(None)
    }

    /// Returns the least number that differs from `number` only in its lowest `levels` bytes, which are zero.
    fn descend(self, frame: &mut Frame<'_>, levels: u32, mut number: u64) -> Result<Option<u64>> {
        for level in (0..levels).rev() {
            let slot = self.word_slot(frame, level, number)?;
            let word = frame.load(THINGS_ADDRESS, slot)?;
            if word.is_zero() {
                return Ok(None);
            }
            number |= (word.trailing_zeros() as u64).wrapping_shl(level.saturating_mul(8));
        }
        Ok(Some(number))
    }
}
