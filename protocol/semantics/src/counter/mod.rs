//! The rules that turn the readings of a counter into consumption, for queries. Bills apply the same rules with
//! `contracts/terms/Counters.sol`, and `docs/specification/counters.md` specifies them.
//!
//! Results depend neither on the order of the readings nor on duplicates. Times are in Unix seconds, and quantities are
//! at the scale of the property. A period owns a reading at its end, and starts from the one at its start.
mod curve;
#[cfg(test)]
mod tests;

pub use curve::{Consumption, Curve};

use crate::{Observation, TimeSource, ValueKind};

const HOUR_SECONDS: u128 = 3_600;

/// The value of a counter at one time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reading {
    /// The event time.
    pub time: u64,
    /// The value.
    pub value: u64,
}

impl Reading {
    /// Returns the reading in an observation, unless its time is a substitute or no counter can have its value.
    pub fn of(observation: &Observation) -> Option<Self> {
        let is_usable = observation.kind == ValueKind::Number && observation.time_source != TimeSource::Fallback;
        is_usable.then_some(Self { time: observation.time_ms / 1_000, value: observation.number.try_into().ok()? })
    }
}

/// A declared meter exchange or reset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exchange {
    /// The time of the exchange.
    pub time: u64,
    /// The last value of the old meter.
    pub last: u64,
    /// The first value of the new meter.
    pub first: u64,
}

/// The history of one counter at a metering point.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Series {
    /// The readings, in any order.
    pub readings: Vec<Reading>,
    /// The exchanges, in any order.
    pub exchanges: Vec<Exchange>,
    /// Whether the readings have the times of their arrival, so that they may be older.
    pub is_dated_by_arrival: bool,
}

/// The reliability of a result. That of a sum is the greatest among its parts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Quality {
    /// There are accepted readings at or near each boundary.
    #[default]
    Measured,
    /// The increase is known, but a gap hides on which side of a boundary it happened.
    Estimated,
    /// The increase is unknown for a part of the period.
    Doubtful,
}

/// The physical limits of an installed counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Counter {
    /// The largest increase per hour, such as the rated power.
    pub max_per_hour: u64,
    /// The size of the steps in which the counter advances.
    pub resolution: u64,
    /// The value at which the counter rolls over to zero, or zero if it never does. It needs a real `max_per_hour`.
    pub modulus: u64,
}

impl Counter {
    /// A counter of which nothing is known except that it never decreases.
    pub const UNLIMITED: Self = Self { max_per_hour: u64::MAX, resolution: 0, modulus: 0 };

    /// Returns the largest increase between readings that are `seconds` apart, or `None` if the counter could make a
    /// full turn in that time. It allows for one more second, because times are truncated.
    pub fn limit(&self, seconds: u64) -> Option<u128> {
        let rated = u128::from(self.max_per_hour).saturating_mul(seconds.saturating_add(1).into());
        let limit = rated.div_ceil(HOUR_SECONDS).saturating_add(self.resolution.into());
        (self.modulus == 0 || limit < u128::from(self.modulus)).then_some(limit)
    }

    /// Returns how far the counter must advance to get from one value to another, if it can.
    fn distance(&self, from: u64, to: u64) -> Option<u64> {
        match self.modulus {
            0 => to.checked_sub(from),
            modulus if from.max(to) >= modulus => None,
            modulus => to.checked_sub(from).or_else(|| modulus.checked_sub(from)?.checked_add(to)),
        }
    }

    /// Returns the increase from one reading to a later one, if it is plausible.
    fn increase(&self, from: Reading, to: Reading) -> Option<u64> {
        let limit = self.limit(to.time.checked_sub(from.time)?)?;
        self.distance(from.value, to.value).filter(|increase| u128::from(*increase) <= limit)
    }
}
