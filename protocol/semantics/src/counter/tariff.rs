//! [`Tariff`]: weights for windows of time, and the total of a meter under them.
//!
//! The total is the least that agrees with the accepted readings. Fewer readings allow more possibilities, so leaving
//! some out cannot move consumption to a higher weight.
use super::{Counter, HOUR_SECONDS, Quality, Reading, Series};
use alloy_primitives::{I256, U256};
use std::ops::Range;

/// One counter of a meter, such as its import, with its weights.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Register {
    /// The limits of the counter.
    pub counter: Counter,
    /// The increase per hour that is assumed while the real one is unknown and the weight is positive.
    pub fallback_min: u64,
    /// The same while the weight is negative.
    pub fallback_max: u64,
    /// The weight of one unit in each window.
    pub weights: Vec<i64>,
}

/// A period that is divided into windows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tariff {
    /// The start of the period and the end of each window, in ascending order.
    pub boundaries: Vec<u64>,
    /// The longest time between two readings that is not a gap, in seconds.
    pub max_gap: u64,
    /// The counters of each meter.
    pub registers: Vec<Register>,
}

/// The weighted sum of a meter's increases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Total {
    /// The sum, rounded down.
    pub amount: i128,
    /// The reliability of the sum.
    pub quality: Quality,
}

/// A total whose amount is multiplied by the seconds of an hour, which keeps hourly rates exact.
#[derive(Default)]
struct Sum {
    amount: I256,
    quality: Quality,
}

impl Sum {
    fn add(&mut self, quantity: u128, weight: i64) {
        let product = I256::from_raw(U256::from(quantity)).saturating_mul(I256::unchecked_from(weight));
        self.amount = self.amount.saturating_add(product);
    }
}

impl Tariff {
    /// Returns the first and the last boundary.
    pub fn period(&self) -> Range<u64> {
        self.boundaries.first().copied().unwrap_or_default()..self.boundaries.last().copied().unwrap_or_default()
    }

    /// Returns the number of the window that owns a reading. Window 0 precedes the period, and the last one follows it.
    pub fn window_of(&self, time: u64) -> Option<usize> {
        let Range { start, end } = self.period();
        let counts = (start.saturating_sub(self.max_gap)..end.saturating_add(self.max_gap)).contains(&time);
        counts.then(|| self.boundaries.partition_point(|boundary| *boundary < time))
    }

    /// Returns the total of a meter from one series for each register. Only the first two and the last two readings of
    /// each window count, because the chain keeps no others.
    pub fn total(&self, series: &[Series]) -> Total {
        let (mut sum, period) = (Sum::default(), self.period());
        for (register, series) in self.registers.iter().zip(series) {
            let curve = self.billed(register, &self.summarize(series));
            let mut known_until = period.start;
            for span in curve.spans_in(&period) {
                let times = span.clip(&period);
                self.add_unknown(&mut sum, register, &(known_until..times.start));
                let weights_differ = self.add_known(&mut sum, register, &times, span.share(&period));
                if (weights_differ && span.seconds() > self.max_gap) || span.is_least_share() {
                    sum.quality = sum.quality.max(Quality::Estimated);
                }
                known_until = times.end;
            }
            self.add_unknown(&mut sum, register, &(known_until..period.end));
        }
        let amount = sum.amount.checked_div_euclid(I256::from_raw(U256::from(HOUR_SECONDS))).unwrap_or_default();
        match i128::try_from(amount) {
            Ok(amount) => Total { amount, quality: sum.quality },
            Err(_) if amount.is_negative() => Total { amount: i128::MIN, quality: Quality::Doubtful },
            Err(_) => Total { amount: i128::MAX, quality: Quality::Doubtful },
        }
    }

    /// Returns the part of a series that counts for a total.
    pub fn summarize(&self, series: &Series) -> Series {
        let mut all: Vec<(usize, Reading)> =
            series.readings.iter().filter_map(|reading| Some((self.window_of(reading.time)?, *reading))).collect();
        all.sort_unstable();
        all.dedup();
        let windows = all.chunk_by(|left, right| left.0 == right.0);
        let ends = windows.flat_map(|window| window.iter().take(2).chain(window.iter().rev().take(2)));
        Series { readings: ends.map(|(_, reading)| *reading).collect(), exchanges: series.exchanges.clone(), ..*series }
    }

    /// Returns the weight of each window that a part of the period touches, and the seconds that they share.
    fn overlaps(&self, register: &Register, times: &Range<u64>) -> Vec<(i64, u128)> {
        let owner = |time: u64| self.boundaries.partition_point(|boundary| *boundary < time);
        let windows = owner(times.start.saturating_add(1).min(times.end))..=owner(times.end);
        let overlap = |window: usize| {
            let index = window.checked_sub(1)?;
            let (start, end) = (*self.boundaries.get(index)?, *self.boundaries.get(window)?);
            Some((*register.weights.get(index)?, end.min(times.end).saturating_sub(start.max(times.start)).into()))
        };
        windows.filter_map(overlap).collect()
    }

    /// Returns the part of an increase across an end of the period that gives the period its least total. The time
    /// outside of the period is like a window with the weight zero.
    pub(super) fn least_share(&self, register: &Register, times: &Range<u64>, increase: u64) -> u64 {
        let (period, counter) = (self.period(), Counter { modulus: 0, ..register.counter });
        let inside = times.start.max(period.start)..times.end.min(period.end);
        let capacity = |part: Range<u64>| match part.end.saturating_sub(part.start) {
            0 => 0,
            seconds => counter.limit(seconds).unwrap_or(u128::MAX),
        };
        let outside = capacity(times.start..inside.start).saturating_add(capacity(inside.end..times.end));
        let windows = self.overlaps(register, &inside);
        let at_negative_weights = if windows.iter().all(|(weight, _)| *weight < 0) {
            capacity(inside)
        } else {
            let seconds: u128 = windows.iter().filter(|(weight, _)| *weight < 0).map(|(_, seconds)| seconds).sum();
            seconds.saturating_mul(counter.max_per_hour.into()) / HOUR_SECONDS
        };
        let share = u128::from(increase).saturating_sub(outside).max(at_negative_weights);
        u64::try_from(share).map_or(increase, |share| share.min(increase))
    }

    /// Adds an increase, of which the windows with the lowest weights get as much as the counter's rate allows. Returns
    /// whether that choice matters.
    fn add_known(&self, sum: &mut Sum, register: &Register, times: &Range<u64>, increase: u128) -> bool {
        let (mut windows, mut rest) = (self.overlaps(register, times), increase.saturating_mul(HOUR_SECONDS));
        windows.sort_unstable();
        for (weight, seconds) in &windows {
            let quantity = rest.min(seconds.saturating_mul(register.counter.max_per_hour.into()));
            sum.add(quantity, *weight);
            rest = rest.saturating_sub(quantity);
        }
        // A step of the counter can exceed its rate.
        let lowest = windows.first().map_or(0, |(weight, _)| *weight);
        sum.add(rest, lowest);
        increase != 0 && windows.iter().any(|(weight, _)| *weight != lowest)
    }

    /// Adds the fallback for a time in which the increase is unknown.
    fn add_unknown(&self, sum: &mut Sum, register: &Register, times: &Range<u64>) {
        if times.is_empty() {
            return;
        }
        sum.quality = Quality::Doubtful;
        for (weight, seconds) in self.overlaps(register, times) {
            let rate = if weight < 0 { register.fallback_max } else { register.fallback_min };
            sum.add(seconds.saturating_mul(rate.into()), weight);
        }
    }
}
