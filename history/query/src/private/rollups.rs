//! Aggregates a whole private stream from a rollup of each batch, which the first query makes.
//!
//! A rollup sums up only what the store holds, so it shows nothing beyond the member's grants.
use super::Scan;
use pervade_contracts::corrections::InvalidRanges;
use pervade_private_store::Memo;
use pervade_rpc_types::HistoryGap;
use pervade_storage::ObservationAggregate;
use std::num::NonZeroU64;

/// The interval of a rollup's aggregates.
pub(super) const MINUTE_MS: NonZeroU64 = NonZeroU64::new(60_000).unwrap();

/// The aggregates of one batch without its repeats but before any correction, and the periods of its invalid messages.
pub(super) struct Rollup {
    pub(super) minutes: Vec<ObservationAggregate>,
    pub(super) gaps: Vec<HistoryGap>,
}

impl Memo for Rollup {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.minutes.capacity() * size_of::<ObservationAggregate>() + size_of_val(&self.gaps[..])
    }
}

impl Rollup {
    /// Returns the aggregates that a scan selects, or `None` if an end of its times divides one or a correction touches one.
    pub(super) fn selected(&self, scan: &Scan, invalid: &InvalidRanges) -> Option<Vec<&ObservationAggregate>> {
        let properties = &scan.selection.properties;
        let times_ms = &scan.times_ms;
        let last_ms = |it: &ObservationAggregate| it.start_time_ms.saturating_add(MINUTE_MS.get() - 1);
        let named = self.minutes.iter().filter(|it| properties.is_empty() || properties.contains(&it.property));
        let overlapping = named.filter(|it| it.start_time_ms <= *times_ms.end() && last_ms(it) >= *times_ms.start());
        let is_whole = |it: &ObservationAggregate| {
            times_ms.contains(&it.start_time_ms)
                && times_ms.contains(&last_ms(it))
                && !invalid.touches(scan.selection.stream, it.property, &(it.start_time_ms..=last_ms(it)))
        };
        overlapping.map(|it| is_whole(it).then_some(it)).collect()
    }
}
