//! The ranges of readings that owners have marked as invalid, or want decoded again.
//!
//! [`InvalidRanges`] and [`Redecodings`] decide which readings a correction covers, for the observation index, the
//! private store and the archive.
use alloc::{collections::BTreeMap, string::String, vec::Vec};
use alloy_primitives::{Address, B256};
use core::ops::{Range, RangeInclusive};

/// The readings that one correction covers, whenever they are published.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InvalidRange {
    /// The single thing or the fleet.
    pub thing: B256,
    /// One device of the fleet, or zero for all.
    pub device: B256,
    /// One property, or zero for all.
    pub property: B256,
    /// The event times, in Unix milliseconds.
    pub times_ms: Range<u64>,
}

impl InvalidRange {
    fn overlaps(&self, property: B256, times_ms: &RangeInclusive<u64>) -> bool {
        (self.property.is_zero() || self.property == property)
            && self.times_ms.start <= *times_ms.end()
            && *times_ms.start() < self.times_ms.end
    }
}

/// The part of a correction that has stored messages decoded again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Redecoding {
    /// The corrected mapping.
    pub mapping: B256,
    /// The block of the correction, which covers only the messages of earlier blocks.
    pub block: u64,
}

/// A correction, as the state has it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CorrectionRecord {
    /// The readings.
    pub range: InvalidRange,
    /// The source of the values that replace them, or `None` if they are only invalid.
    pub redecoding: Option<Redecoding>,
    /// The block in which it was made.
    pub block: u64,
    /// The account that has made it.
    pub author: Address,
    /// The member for which that account acted, if any.
    pub member: Option<u32>,
    /// The author's explanation.
    pub reason: String,
    /// Whether it has ended.
    pub is_withdrawn: bool,
}

/// Some corrections, by their thing and device, and then by their ID.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InvalidRanges(BTreeMap<B256, BTreeMap<B256, Vec<(u64, InvalidRange)>>>);

impl InvalidRanges {
    /// Adds or removes the correction with this ID. Doing so twice has no further effect.
    pub fn set(&mut self, id: u64, range: &InvalidRange, is_included: bool) {
        let devices = self.0.entry(range.thing).or_default();
        let ranges = devices.entry(range.device).or_default();
        match (ranges.binary_search_by_key(&id, |(id, _)| *id), is_included) {
            (Err(place), true) => ranges.insert(place, (id, range.clone())),
            (Ok(place), false) => _ = ranges.remove(place),
            _ => {}
        }

        // Readers skip their checks for a thing that has no entry.
        if ranges.is_empty() {
            devices.remove(&range.device);
        }
        if devices.is_empty() {
            self.0.remove(&range.thing);
        }
    }

    /// Returns whether there is no correction.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns each correction's ID and range.
    pub fn iter(&self) -> impl Iterator<Item = &(u64, InvalidRange)> {
        self.0.values().flat_map(BTreeMap::values).flatten()
    }

    /// Returns whether a single thing, or a fleet or one of its devices, has a correction.
    pub fn concerns(&self, thing: B256) -> bool {
        self.0.contains_key(&thing)
    }

    /// Returns the ID of the first correction that covers a reading.
    pub fn covering(&self, source: B256, fleet: Option<B256>, property: B256, time_ms: u64) -> Option<u64> {
        self.all_covering(source, fleet, property, time_ms).min()
    }

    fn all_covering(
        &self,
        source: B256,
        fleet: Option<B256>,
        property: B256,
        time_ms: u64,
    ) -> impl Iterator<Item = u64> {
        let devices = self.0.get(&fleet.unwrap_or(source));
        let ranges = [B256::ZERO, source].into_iter().filter_map(move |device| devices?.get(&device)).flatten();
        ranges.filter(move |(_, range)| range.overlaps(property, &(time_ms..=time_ms))).map(|(id, _)| *id)
    }

    /// Returns whether a correction can cover some of the readings of a single thing, or of any device of a fleet.
    pub fn touches(&self, thing: B256, property: B256, times_ms: &RangeInclusive<u64>) -> bool {
        let mut ranges = self.0.get(&thing).into_iter().flat_map(BTreeMap::values).flatten();
        ranges.any(|(_, range)| range.overlaps(property, times_ms))
    }
}

/// Some corrections that have messages decoded again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Redecodings {
    ranges: InvalidRanges,
    by_id: BTreeMap<u64, Redecoding>,
}

impl Redecodings {
    /// Adds or removes the correction with this ID. Doing so twice has no further effect.
    pub fn set(&mut self, id: u64, range: &InvalidRange, redecoding: Redecoding, is_included: bool) {
        self.ranges.set(id, range, is_included);
        if is_included {
            self.by_id.insert(id, redecoding);
        } else {
            self.by_id.remove(&id);
        }
    }

    /// Returns the ranges of the corrections.
    pub const fn ranges(&self) -> &InvalidRanges {
        &self.ranges
    }

    /// Returns the newest correction that covers the readings of a source with an event time, in a block.
    pub fn covering(&self, source: B256, fleet: Option<B256>, time_ms: u64, block: u64) -> Option<(u64, Redecoding)> {
        let ids = self.ranges.all_covering(source, fleet, B256::ZERO, time_ms);
        let found = ids.filter_map(|id| Some((id, *self.by_id.get(&id)?)));
        found.filter(|(_, redecoding)| block < redecoding.block).max_by_key(|(id, _)| *id)
    }
}
