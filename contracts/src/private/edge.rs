//! The two ends of the time that an agreement shares. Beyond each, its readers get only the nearest reading.
use core::ops::RangeInclusive;

/// The shortest margin that marks a device which may be silent for weeks, as a meter may.
const LONG_MARGIN_SECONDS_MIN: u32 = 86_400;
/// How distant the nearest reading of such a device can be. A reader must fetch a proof for each batch in between.
pub const NEIGHBOR_SECONDS_MAX: u32 = 92 * 86_400;
/// The most messages that count for the reading of such a device, which it can repeat any number of times.
pub const NEIGHBOR_COPIES_MAX: usize = 16;

/// Returns whether a neighbor can be further away than an offer's margin in seconds.
pub const fn reaches_far(margin: u32) -> bool {
    margin >= LONG_MARGIN_SECONDS_MIN
}

/// A direction in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    /// Before the shared time.
    Before,
    /// After the shared time.
    After,
}

/// One end of a shared time. The nearest reading at or beyond it is its *neighbor*.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Edge {
    /// The side on which the neighbor is.
    pub side: Side,
    /// The first or the last shared Unix second.
    pub time: u64,
    /// The offer's margin in seconds.
    pub margin: u32,
}

impl Edge {
    /// Returns the greatest distance of the neighbor, in seconds.
    pub fn reach(self) -> u64 {
        if reaches_far(self.margin) { self.margin.max(NEIGHBOR_SECONDS_MAX) } else { self.margin }.into()
    }

    /// Returns the Unix seconds from the edge to the far end of its neighbor. Without one, that is the whole reach.
    pub fn seconds(self, neighbor: Option<u64>) -> RangeInclusive<u64> {
        match self.side {
            Side::Before => self.time.saturating_sub(self.reach()).max(neighbor.unwrap_or(0))..=self.time,
            Side::After => self.time..=self.time.saturating_add(self.reach()).min(neighbor.unwrap_or(u64::MAX)),
        }
    }
}
