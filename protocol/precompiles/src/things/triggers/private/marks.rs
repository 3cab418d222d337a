//! [`MarkSet`]: the established marks of a trigger, sorted by time.
//!
//! The set keeps every mark. If it had a capacity, a party could fill it, and if it merged neighbors, the number of
//! changes of side would depend on the order of insertion.
//!
//! It is a tree of bitmaps, like the timer wheel. Each of its six levels takes one byte of a mark's key, and a bit is
//! set if there is a mark below it. Every operation therefore reads at most eleven words.
use crate::{
    Frame,
    things::{Result, triggers::record::Trigger},
};
use alloy_primitives::U256;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::private::{Mark, layout::pack};

const MARKS: u64 = 9;
const LEVELS: u8 = 6;
/// The prefix of a node's keys, and its level.
const NODE_BITS: [usize; 2] = [64, 8];

/// A mark as a number of 48 bits. Marks are ordered by time, and at the same time, back comes before beyond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MarkKey(pub(super) u64);

impl MarkKey {
    /// Creates the key of a mark within a trigger's period, which ends before 2^47 ms.
    pub(super) fn new(time_ms: u64, is_beyond: bool) -> Self {
        Self(time_ms.wrapping_shl(1) | u64::from(is_beyond))
    }

    pub(super) const fn time_ms(self) -> u64 {
        self.0 >> 1
    }

    pub(super) const fn is_beyond(self) -> bool {
        self.0 & 1 == 1
    }

    pub(super) const fn mark(self) -> Mark {
        Mark { timeMs: self.time_ms(), beyond: self.is_beyond() }
    }
}

#[derive(Clone, Copy)]
pub(super) enum Direction {
    Earlier,
    Later,
}

impl Direction {
    /// Returns the bits of a node that lie in this direction from `digit`.
    fn past(self, bits: U256, digit: usize) -> U256 {
        match self {
            Self::Earlier => bits & !U256::MAX.wrapping_shl(digit),
            Self::Later => bits & U256::MAX.wrapping_shl(digit).wrapping_shl(1),
        }
    }

    /// Returns `prefix` with the first digit that a search in this direction finds among nonzero `bits`.
    fn extend(self, prefix: u64, bits: U256) -> u64 {
        let digit = match self {
            Self::Earlier => bits.bit_len().saturating_sub(1),
            Self::Later => bits.trailing_zeros(),
        };
        prefix.wrapping_shl(8) | digit as u64
    }
}

/// Returns the prefix that names a key's node at a level, and the key's digit in that node. Level 0 has the leaves.
fn split(key: MarkKey, level: u8) -> (u64, usize) {
    let rest = key.0.wrapping_shr(u32::from(level).saturating_mul(8));
    (rest >> 8, rest.to_le_bytes()[0].into())
}

/// The established marks of one trigger.
#[derive(Clone, Copy)]
pub(super) struct MarkSet(U256);

impl MarkSet {
    pub(super) fn of(trigger: &Trigger) -> Self {
        Self(trigger.slot(MARKS))
    }

    /// Returns the slot and the bits of a node.
    fn node(self, frame: &mut Frame<'_>, level: u8, prefix: u64) -> Result<(U256, U256)> {
        let slot = frame.mapping_of(self.0, pack(NODE_BITS, [prefix, level.into()]))?;
        Ok((slot, frame.load(THINGS_ADDRESS, slot)?))
    }

    pub(super) fn contains(self, frame: &mut Frame<'_>, key: MarkKey) -> Result<bool> {
        let (prefix, digit) = split(key, 0);
        Ok(self.node(frame, 0, prefix)?.1.bit(digit))
    }

    /// Adds a mark, and returns whether it is new.
    pub(super) fn insert(self, frame: &mut Frame<'_>, key: MarkKey) -> Result<bool> {
        for level in 0..LEVELS {
            let (prefix, digit) = split(key, level);
            let (slot, bits) = self.node(frame, level, prefix)?;
            if bits.bit(digit) {
                return Ok(level > 0);
            }
            frame.store(THINGS_ADDRESS, slot, bits | U256::ONE.wrapping_shl(digit))?;
        }
        Ok(true)
    }

    /// Returns the nearest mark before or after `key`.
    pub(super) fn neighbor(self, frame: &mut Frame<'_>, key: MarkKey, direction: Direction) -> Result<Option<MarkKey>> {
        for level in 0..LEVELS {
            let (prefix, digit) = split(key, level);
            let bits = direction.past(self.node(frame, level, prefix)?.1, digit);
            if !bits.is_zero() {
                let mut found = direction.extend(prefix, bits);
                for lower in (0..level).rev() {
                    found = direction.extend(found, self.node(frame, lower, found)?.1);
                }
                return Ok(Some(MarkKey(found)));
            }
        }
        Ok(None)
    }
}
