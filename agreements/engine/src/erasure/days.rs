//! The UTC days that owners have erased of an agreement's private devices.
use alloy_primitives::B256;
use pervade_contracts::{
    agreements::Source,
    private::{Tombstone, day_of},
};
use std::{
    collections::BTreeMap,
    ops::{Range, RangeInclusive},
};

/// The days by stream and tag, as sorted runs. The zero tag stands for all devices.
#[derive(Default)]
pub(super) struct ErasedDays(BTreeMap<(B256, B256), Vec<Range<u64>>>);

impl ErasedDays {
    /// Adds the tombstones of a stream, for an agreement that has ended at the Unix second `end`.
    ///
    /// Their exceptions do not matter, because they are for agreements that have needed the readings, and not this copy.
    pub(super) fn add<'a>(&mut self, stream: B256, tombstones: impl IntoIterator<Item = &'a Tombstone>, end: u64) {
        let mut sorted = Vec::from_iter(tombstones);
        sorted.sort_by_key(|it| it.firstDay);
        for tombstone in sorted {
            // It does not cover the readings that came after it.
            let limit = if tombstone.time < end { day_of(tombstone.time).into() } else { u64::MAX };
            let days = u64::from(tombstone.firstDay)..limit.min(u64::from(tombstone.lastDay) + 1);
            let runs = self.0.entry((stream, tombstone.device)).or_default();
            match runs.last_mut() {
                Some(last) if days.start <= last.end => last.end = last.end.max(days.end),
                _ => runs.push(days),
            }
        }
    }

    /// Returns whether the days of all these Unix seconds are erased for a source's device.
    pub(super) fn cover(&self, source: &Source, seconds: RangeInclusive<u64>) -> bool {
        let runs = [source.device, B256::ZERO].map(|device| self.0.get(&(source.thing, device)));
        let mut day = u64::from(day_of(*seconds.start()));
        while day <= day_of(*seconds.end()).into() {
            let Some(run) = runs.into_iter().flatten().flatten().find(|run| run.contains(&day)) else { return false };
            day = run.end;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_contracts::{IThings, private::DAY_SECONDS};

    #[test]
    fn days_add_up_across_tombstones_but_not_beyond_the_time_of_an_early_one() {
        let [stream, device, other] = [1, 2, 3].map(B256::repeat_byte);
        let tombstone = |device, days: RangeInclusive<u32>, day: u64| Tombstone {
            device,
            firstDay: *days.start(),
            lastDay: *days.end(),
            throughBatch: 0,
            time: day * DAY_SECONDS + 1,
            index: 0,
            reachDays: 0,
            sparesHolds: false,
        };
        let source = |device| Source {
            thing: stream,
            device,
            mappingId: B256::ZERO,
            subject: B256::ZERO,
            property: B256::ZERO,
            minTrustLevel: IThings::TrustLevel::Gateway,
            keyType: IThings::KeyType::None,
            key: Default::default(),
        };
        // The agreement ends on day 20. The last tombstone was made on day 12, whose later readings it does not cover.
        let all = [tombstone(B256::ZERO, 0..=4, 30), tombstone(device, 5..=7, 30), tombstone(device, 10..=12, 12)];
        let mut days = ErasedDays::default();
        days.add(stream, &all, 20 * DAY_SECONDS);

        let cover =
            |device, [first, last]: [u64; 2]| days.cover(&source(device), first * DAY_SECONDS..=last * DAY_SECONDS);
        assert_eq!([[0, 7], [0, 8], [10, 11], [10, 12]].map(|days| cover(device, days)), [true, false, true, false]);
        assert_eq!([[0, 4], [0, 5]].map(|days| cover(other, days)), [true, false]);
    }
}
