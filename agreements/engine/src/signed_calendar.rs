//! [`SignedCalendar`]: the days of an agreement's documents.
use jiff::{civil::Date, tz::Offset};
use pervade_contracts::agreements::{Annex, UtcOffset};
use pervade_terms::offer::calendar::timestamp;

/// Local days by the offsets from UTC that the parties have signed. The last offset holds beyond the agreement's end.
///
/// The rules of a time zone change with a release, so they must not decide what a document says.
#[derive(Debug)]
pub(crate) struct SignedCalendar(Vec<UtcOffset>);

impl SignedCalendar {
    /// Takes the offsets of the first item. The review objects unless all items have those of the time zone.
    pub(crate) fn of(annex: &Annex) -> Self {
        Self(annex.items.first().map(|item| item.utcOffsets.clone()).unwrap_or_default())
    }

    /// Returns the day of a Unix second.
    pub(crate) fn day(&self, time: u64) -> Date {
        self.offset(time).to_datetime(timestamp(time)).date()
    }

    /// Returns the Unix second at which a day ends.
    pub(crate) fn end_of(&self, day: Date) -> u64 {
        let midnight = |offset: Offset| {
            let time = day.tomorrow().and_then(|next| offset.to_timestamp(next.into()));
            time.map_or(u64::MAX, |time| time.as_second().max(0).unsigned_abs())
        };
        // The first result is within hours of the time, and the clocks can change in between.
        let near = midnight(self.offset(midnight(Offset::UTC)));
        midnight(self.offset(near))
    }

    fn offset(&self, time: u64) -> Offset {
        let signed = self.0.iter().rfind(|it| it.from <= time);
        signed.and_then(|it| Offset::from_seconds(it.offset).ok()).unwrap_or(Offset::UTC)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::civil::date;

    #[test]
    fn days_follow_the_signed_change_of_the_clocks() {
        // Berlin's clocks go back an hour at 01:00 UTC on October 25, 2026, which makes that day 25 hours long.
        const CHANGE: u64 = 1_792_890_000;
        let offsets = [(0, 7_200), (CHANGE, 3_600)].map(|(from, offset)| UtcOffset { from, offset });
        let calendar = SignedCalendar(offsets.into());
        for (day, end) in [(date(2026, 10, 24), CHANGE - 3 * 3_600), (date(2026, 10, 25), CHANGE + 22 * 3_600)] {
            assert_eq!(calendar.end_of(day), end);
            assert_eq!([end - 1, end].map(|time| calendar.day(time)), [day, day.tomorrow().unwrap()]);
        }
        assert_eq!(SignedCalendar(vec![UtcOffset { from: 0, offset: i32::MAX }]).day(0), date(1970, 1, 1));
    }
}
