//! Event times, and the two rules that depend on them: who may read a message, and whether it is erased.
use crate::{
    Commitment, DAY_MS, Invalid, MINUTE_MS, Tombstone,
    codec::{Put, Reader},
    ranges::{Ranges, overlap},
};
use alloy_primitives::B256;
use pervade_contracts::private::{SparedDays, day_of};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// The event times that the owner declares for a message. A message without readings has its own time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Span {
    /// The earliest time, in Unix milliseconds.
    pub first_ms: u64,
    /// The latest time, which is included.
    pub last_ms: u64,
}

impl Span {
    /// Returns the span of one instant.
    pub const fn at(time_ms: u64) -> Self {
        Self { first_ms: time_ms, last_ms: time_ms }
    }

    /// Returns the shortest span that contains both.
    #[must_use]
    pub fn join(self, other: Self) -> Self {
        Self { first_ms: self.first_ms.min(other.first_ms), last_ms: self.last_ms.max(other.last_ms) }
    }

    /// Rounds the span outward to whole minutes, which adds no day to it.
    #[must_use]
    pub const fn whole_minutes(self) -> Self {
        let first_ms = self.first_ms / MINUTE_MS * MINUTE_MS;
        let last_ms = (self.last_ms / MINUTE_MS * MINUTE_MS).saturating_add(MINUTE_MS - 1);
        Self { first_ms, last_ms }
    }

    /// Returns whether `inner` is a valid span within this one.
    pub const fn contains(self, inner: Self) -> bool {
        self.first_ms <= inner.first_ms && inner.first_ms <= inner.last_ms && inner.last_ms <= self.last_ms
    }

    /// Returns whether one of these times is in the span.
    pub fn overlaps(self, times_ms: &RangeInclusive<u64>) -> bool {
        overlap(&self.times_ms(), times_ms)
    }

    /// Returns whether the span has a time from `from_ms` up to but excluding `to_ms`.
    pub const fn touches(self, from_ms: u64, to_ms: u64) -> bool {
        from_ms < to_ms && from_ms <= self.last_ms && self.first_ms < to_ms
    }

    /// Returns the span as a range.
    pub const fn times_ms(self) -> RangeInclusive<u64> {
        self.first_ms..=self.last_ms
    }

    /// Returns the UTC days that the span touches.
    fn days(self) -> RangeInclusive<u32> {
        day_of(self.first_ms / 1_000)..=day_of(self.last_ms / 1_000)
    }

    pub(crate) fn put(self, out: &mut Vec<u8>, base_ms: u64) {
        out.put_time(self.first_ms, base_ms);
        out.put_time(self.last_ms, self.first_ms);
    }

    pub(crate) fn read(reader: &mut Reader<'_>, base_ms: u64) -> Result<Self, Invalid> {
        let first_ms = reader.time("an event time", base_ms)?;
        Ok(Self { first_ms, last_ms: reader.time("an event time", first_ms)? })
    }
}

/// Sets of numbers for single devices and, under `None`, for all devices.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ByDevice(BTreeMap<Option<B256>, Ranges>);

impl ByDevice {
    fn of(&self, device: Option<B256>) -> impl Iterator<Item = &Ranges> {
        [None, device].into_iter().filter_map(|device| self.0.get(&device))
    }

    fn has_any(&self, device: B256, first: u64, last: u64) -> bool {
        self.of(Some(device)).any(|set| set.next_from(first).is_some_and(|found| found <= last))
    }
}

/// The event times for which a reader gets messages. The default allows none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Access(ByDevice);

impl Access {
    /// Returns the access of the owner.
    pub fn all() -> Self {
        Self::during(0, u64::MAX)
    }

    /// Returns access to all devices for the Unix seconds from `from_time` up to but excluding `to_time`.
    pub fn during(from_time: u64, to_time: u64) -> Self {
        Self::default().with(B256::ZERO, from_time, to_time)
    }

    /// Adds a grant as the chain records it, where the zero tag stands for all devices.
    #[must_use]
    pub fn with(mut self, device: B256, from_time: u64, to_time: u64) -> Self {
        if from_time < to_time {
            self.0.0.entry((!device.is_zero()).then_some(device)).or_default().insert(from_time..=to_time - 1);
        }
        self
    }

    pub(crate) fn allows(&self, device: B256, span: Span) -> bool {
        self.0.has_any(device, span.first_ms / 1_000, span.last_ms / 1_000)
    }
}

/// What tombstones erase from one batch.
#[derive(Debug, Clone)]
pub struct Erasure {
    batch: Span,
    /// The days of the tombstones that spare nothing of the batch.
    days: ByDevice,
    /// The other tombstones.
    sparing: Vec<Tombstone>,
}

impl Erasure {
    /// Combines the tombstones that apply to a batch, and ignores the others.
    pub fn of(commitment: &Commitment, tombstones: impl IntoIterator<Item = Tombstone>) -> Self {
        let batch = commitment.header.span();
        let batch_days = batch.days();
        let mut days = ByDevice::default();
        let mut sparing = Vec::new();
        for tombstone in tombstones.into_iter().filter(|it| it.applies_to(commitment.number, &batch.times_ms())) {
            if tombstone.spared.iter().any(|spared| spared.touches(&batch_days)) {
                sparing.push(tombstone);
            } else {
                let erased = days.0.entry(tombstone.device).or_default();
                erased.insert(tombstone.first_day.into()..=tombstone.last_day.into());
            }
        }
        Self { batch, days, sparing }
    }

    /// Returns whether a message is erased, which it is if a tombstone has any of its days and spares none of them.
    pub fn covers(&self, device: B256, span: Span) -> bool {
        let erases = |tombstone: &Tombstone| {
            let days = span.days();
            tombstone.device.is_none_or(|tag| tag == device)
                && tombstone.overlaps(&span.times_ms())
                && !tombstone.spared.for_device(device).any(|spared| spared.touches(&days))
        };
        self.days.has_any(device, span.first_ms / DAY_MS, span.last_ms / DAY_MS) || self.sparing.iter().any(erases)
    }

    /// Returns whether any message that the batch can have is erased for a device, or with `None` for all devices.
    pub fn covers_batch(&self, device: Option<B256>) -> bool {
        let mut days = Ranges::default();
        self.days.of(device).for_each(|more| days.extend(more));

        // A tombstone erases every message that ends on one of its days before its first exception.
        let batch_days = self.batch.days();
        let first_day = *batch_days.start();
        let start_in_batch = |spared: &SparedDays| spared.touches(&batch_days).then_some(u64::from(spared.firstDay));
        for tombstone in self.sparing.iter().filter(|it| it.device.is_none() || it.device == device) {
            let first_spared = match device {
                Some(tag) => tombstone.spared.for_device(tag).filter_map(start_in_batch).min(),
                // This usual case ends the search through a fleet's exceptions early.
                None if tombstone.spared.iter().any(|spared| spared.touches(&(first_day..=first_day))) => continue,
                None => tombstone.spared.iter().filter_map(start_in_batch).min(),
            };
            let end = first_spared.unwrap_or(u64::MAX).min(u64::from(tombstone.last_day) + 1);
            let first = u64::from(tombstone.first_day);
            if first < end {
                days.insert(first..=end - 1);
            }
        }

        days.iter()
            .any(|run| run.contains(&(self.batch.first_ms / DAY_MS)) && run.contains(&(self.batch.last_ms / DAY_MS)))
    }
}
