//! Defines [`Direction`], the order in which an index is scanned.
use std::ops::RangeInclusive;

/// The order in which an index is scanned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Direction {
    /// Oldest first.
    #[default]
    Forward,
    /// Newest first.
    Backward,
}

impl Direction {
    /// Returns whether `position` precedes `other` in this direction.
    pub(crate) fn is_before<T: Ord>(self, position: &T, other: &T) -> bool {
        match self {
            Self::Forward => position < other,
            Self::Backward => position > other,
        }
    }

    /// Returns the end of a range at which a scan in this direction starts.
    pub(crate) const fn start<T: Copy>(self, range: &RangeInclusive<T>) -> T {
        match self {
            Self::Forward => *range.start(),
            Self::Backward => *range.end(),
        }
    }

    /// Returns the number that follows `number` in this direction, if there is one.
    pub(crate) const fn after(self, number: u64) -> Option<u64> {
        match self {
            Self::Forward => number.checked_add(1),
            Self::Backward => number.checked_sub(1),
        }
    }

    /// Returns the position that comes first in this direction.
    pub(crate) fn first<T: Ord>(self, positions: impl Iterator<Item = T>) -> Option<T> {
        match self {
            Self::Forward => positions.min(),
            Self::Backward => positions.max(),
        }
    }
}
