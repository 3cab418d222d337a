//! Defines [`Direction`], the order in which an index is scanned.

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

    /// Returns the position that comes first in this direction.
    pub(crate) fn first<T: Ord>(self, positions: impl Iterator<Item = T>) -> Option<T> {
        match self {
            Self::Forward => positions.min(),
            Self::Backward => positions.max(),
        }
    }
}
