//! [`TimeUnits`]: the set of time units in which the chunks of a series start. A unit is 2^12 milliseconds.
//!
//! Units are stored as distances from the first unit that was written, with one set for each direction. Small distances
//! need only few bitmap levels.
use super::{Result, ordered_set::OrderedSet};
use crate::{Frame, slots};
use alloy_primitives::U256;

/// The base-2 logarithm of a unit's length in milliseconds. A unit lasts about 4.1 seconds.
const UNIT_BITS: u32 = 12;
/// The number of bitmap levels for 36-bit units.
const LEVELS: u32 = 5;

/// Returns the unit that contains a time.
pub(super) const fn unit_of(time_ms: u64) -> u64 {
    time_ms >> UNIT_BITS
}

/// The time units in which at least one chunk starts.
#[derive(Debug, Clone, Copy)]
pub(super) struct TimeUnits {
    /// The first unit that was written. It may have been removed since.
    base: u64,
    /// The distances from `base` to the units at or after it.
    later: OrderedSet,
    /// The distances from `base` to the earlier units, minus one.
    earlier: OrderedSet,
}

impl TimeUnits {
    pub(super) fn new(slot: U256, base: u64) -> Self {
        let set = |index| OrderedSet::empty(slots::offset(slot, index), LEVELS);
        Self { base, later: set(0), earlier: set(1) }
    }

    pub(super) fn insert(&self, frame: &mut Frame<'_>, unit: u64) -> Result<()> {
        match unit.checked_sub(self.base) {
            Some(difference) => self.later.insert(frame, difference),
            None => self.earlier.insert(frame, self.before(unit)),
        }
    }

    pub(super) fn remove(&self, frame: &mut Frame<'_>, unit: u64) -> Result<()> {
        match unit.checked_sub(self.base) {
            Some(difference) => self.later.remove(frame, difference),
            None => self.earlier.remove(frame, self.before(unit)),
        }
    }

    /// Returns the first unit from `from` to `last`, inclusive.
    pub(super) fn next(&self, frame: &mut Frame<'_>, from: u64, last: u64) -> Result<Option<u64>> {
        if from < self.base {
            let found = self.earlier.downwards(self.before(from), 0).next(frame)?;
            if let Some(unit) = found.map(|difference| self.before(difference)) {
                return Ok(Some(unit).filter(|unit| *unit <= last));
            }
        }
        let Some(last) = last.checked_sub(self.base) else { return Ok(None) };
        let found = self.later.upwards(from.saturating_sub(self.base), last).next(frame)?;
        Ok(found.map(|difference| self.base.saturating_add(difference)))
    }

    /// Returns the last unit at or before `from`.
    pub(super) fn previous(&self, frame: &mut Frame<'_>, from: u64) -> Result<Option<u64>> {
        if let Some(from) = from.checked_sub(self.base)
            && let Some(difference) = self.later.downwards(from, 0).next(frame)?
        {
            return Ok(Some(self.base.saturating_add(difference)));
        }
        let Some(furthest) = self.base.checked_sub(1) else { return Ok(None) };
        let from = furthest.saturating_sub(from);
        let found = self.earlier.upwards(from, furthest).next(frame)?;
        Ok(found.map(|difference| self.before(difference)))
    }

    /// Converts between an earlier unit and its member of `earlier`, in either direction.
    fn before(&self, unit: u64) -> u64 {
        self.base.saturating_sub(1).saturating_sub(unit)
    }
}
