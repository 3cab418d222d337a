//! Parses ISO 8601 timestamps.
//!
//! The extended and basic formats are supported, with a decimal point or comma and an optional UTC offset. Dates may be
//! calendar dates, week dates (`2026-W51-5`) or ordinal dates (`2026-352`). A date without a time means midnight. An
//! interval yields its end, because a value that covers a period is only known once the period is over.
use super::{days_from_civil, fraction_ms, year_of, zone::Zone, zone_minutes};

/// An error from parsing a timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TimeParseError {
    /// The string does not have the expected format.
    Malformed,
    /// The timestamp has no UTC offset and the mapping specifies no time zone.
    MissingZone,
}

/// Parses a timestamp into Unix milliseconds, rounded half to even. `zone` applies if the timestamp has no offset.
pub(crate) fn parse(text: &str, zone: Option<&Zone>) -> Result<i64, TimeParseError> {
    let text = text.trim();
    // Ignore a time zone suffix in brackets (RFC 9557), as in 2026-12-18T17:00:00+01:00[Europe/Berlin].
    let text = text.split_once('[').map_or(text, |(time, _)| time);
    match ["UTC", "GMT"].iter().find_map(|name| text.strip_suffix(name)) {
        Some(time) => read(time.trim_end()).ok_or(TimeParseError::Malformed)?.in_zone(Some(&Zone::UTC)),
        None => read(text).ok_or(TimeParseError::Malformed)?.in_zone(zone),
    }
}

/// A parsed local date and time.
pub(super) struct LocalDateTime {
    pub(super) year: i64,
    /// The local time, in seconds since 1970.
    pub(super) local: i64,
    pub(super) ms: i64,
    /// The UTC offset in seconds, positive east of Greenwich.
    pub(super) offset: Option<i64>,
}

impl LocalDateTime {
    /// Converts to Unix milliseconds, using `zone` if the timestamp has no offset.
    pub(super) fn in_zone(&self, zone: Option<&Zone>) -> Result<i64, TimeParseError> {
        let offset = match (self.offset, zone) {
            (Some(offset), _) => offset,
            (None, Some(zone)) => zone.offset_at(self.year, self.local).ok_or(TimeParseError::Malformed)?,
            (None, None) => return Err(TimeParseError::MissingZone),
        };
        let seconds = self.local.checked_sub(offset).and_then(|seconds| seconds.checked_mul(1_000));
        seconds.and_then(|ms| ms.checked_add(self.ms)).ok_or(TimeParseError::Malformed)
    }
}

fn read(text: &str) -> Option<LocalDateTime> {
    let text = match text.split_once('/') {
        // Both ends of an interval must be complete timestamps.
        Some((start, end)) => read_one(start).and(Some(end))?,
        None => text,
    };
    read_one(text)
}

fn read_one(text: &str) -> Option<LocalDateTime> {
    let (date, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00"));
    let days = days(date)?;
    let zone_at = time.find(['Z', 'z', '+', '-']).unwrap_or(time.len());
    let (time, zone) = time.split_at_checked(zone_at)?;
    let time = time.trim_end();
    let point = time.find(['.', ',']).unwrap_or(time.len());
    let (clock, fraction) = time.split_at_checked(point)?;
    let (hour, minute, second) = match (clock.len(), clock.get(2..3), clock.get(5..6)) {
        (8, Some(":"), Some(":")) => (clock.get(0..2)?, clock.get(3..5)?, clock.get(6..8)?),
        (5, Some(":"), _) if fraction.is_empty() => (clock.get(0..2)?, clock.get(3..5)?, "00"),
        (6, ..) => (clock.get(0..2)?, clock.get(2..4)?, clock.get(4..6)?),
        (4, ..) if fraction.is_empty() => (clock.get(0..2)?, clock.get(2..4)?, "00"),
        _ => return None,
    };
    let local = local_seconds(days, number(hour)?, number(minute)?, number(second)?)?;
    Some(LocalDateTime {
        year: year_of(local).or_else(|| number(date.get(..4)?))?,
        local,
        ms: fraction_ms(&fraction.replace(',', "."))?,
        offset: if zone.is_empty() { None } else { Some(offset(zone)?) },
    })
}

/// Parses a date into days since 1970.
fn days(date: &str) -> Option<i64> {
    let (year, rest) = date.split_at_checked(4)?;
    let year = number(year)?;
    let dashed = rest.strip_prefix('-');
    if let Some(week) = dashed.unwrap_or(rest).strip_prefix('W') {
        let (week, day) = week.split_at_checked(2)?;
        let day = if dashed.is_some() { day.strip_prefix('-')? } else { day };
        return day_of_week(year, number(week)?, number(day)?);
    }
    match dashed.unwrap_or(rest) {
        day if day.len() == 3 => in_year(year, days_from_civil(year, 1, 1)?.checked_add(number(day)?)?.checked_sub(1)?),
        day if dashed.is_some() && day.len() == 5 && day.get(2..3) == Some("-") => {
            days_from_civil(year, number(day.get(..2)?)?, number(day.get(3..)?)?)
        }
        day if dashed.is_none() && day.len() == 4 => {
            days_from_civil(year, number(day.get(..2)?)?, number(day.get(2..)?)?)
        }
        _ => None,
    }
}

/// Converts a week date to days since 1970. Monday is day 1, week 1 contains January 4, and a week belongs to the year
/// of its Thursday.
fn day_of_week(year: i64, week: i64, day: i64) -> Option<i64> {
    let fourth = days_from_civil(year, 1, 4)?;
    // 1970-01-01 was a Thursday.
    let first_monday = fourth.checked_sub(fourth.checked_add(3)?.rem_euclid(7))?;
    let monday = first_monday.checked_add(week.checked_sub(1)?.checked_mul(7)?)?;
    in_year(year, monday.checked_add(3)?)?;
    (1..=7).contains(&day).then_some(monday.checked_add(day)?.checked_sub(1)?)
}

/// Returns `day` if it falls within `year`.
fn in_year(year: i64, day: i64) -> Option<i64> {
    let year = days_from_civil(year, 1, 1)?..=days_from_civil(year, 12, 31)?;
    year.contains(&day).then_some(day)
}

/// Parses `Z`, `+hh:mm`, `+hhmm` or `+hh` into seconds.
pub(super) fn offset(zone: &str) -> Option<i64> {
    let zone = match zone.len() {
        3 => format!("{zone}:00"),
        5 => format!("{}:{}", zone.get(..3)?, zone.get(3..)?),
        _ => zone.to_owned(),
    };
    zone_minutes(&zone)?.checked_mul(60)
}

/// Combines a day and a time of day into local seconds since 1970. Returns `None` if the time of day is invalid.
pub(super) fn local_seconds(days: i64, hour: i64, minute: i64, second: i64) -> Option<i64> {
    // 24:00:00 is the start of the next day (ISO 8601-1:2019/Amd 1).
    if hour > 23 && (hour, minute, second) != (24, 0, 0) || minute > 59 || second > 60 {
        return None;
    }
    let of_day = hour.checked_mul(3_600)?.checked_add(minute.checked_mul(60)?)?.checked_add(second)?;
    days.checked_mul(86_400)?.checked_add(of_day)
}

/// Parses a string that consists only of digits.
fn number(text: &str) -> Option<i64> {
    text.parse().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_all_formats_to_same_instant() {
        let berlin = Zone::parse("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let expected = 1_796_128_200_000;
        for text in [
            "2026-12-01T12:30:00Z",
            "20261201T123000,000000Z",
            "20261201T123000Z",
            "2026-12-01t13:30:00.0+01:00",
            "2026-12-01 13:30:00 +0100",
            "2026-12-01T13:30+01",
            "20261201T1330+01",
            "2026-12-01T13:30:00",
            "20261201T133000",
            "2026-12-01 13:30",
            "2026-W49-2T12:30:00Z",
            "2026W492T123000Z",
            "2026-335T12:30:00Z",
            "2026335T1230Z",
            "2026-12-01T11:30:00Z/2026-12-01T12:30:00Z",
            "2026-12-01T13:30:00+01:00[Europe/Berlin]",
            "2026-12-01 12:30:00 UTC",
        ] {
            assert_eq!(parse(text, Some(&berlin)), Ok(expected), "{text}");
        }
        assert_eq!(parse("2026-12-01", Some(&berlin)), parse("2026-12-01T00:00:00+01:00", None));
        // The last week of 2026 extends into 2027, and the first week starts in 2025.
        for (week, day) in [("2026-W53-5", "2027-01-01"), ("2026-W01-1", "2025-12-29"), ("2024-366", "2024-12-31")] {
            assert_eq!(parse(week, Some(&berlin)), parse(day, Some(&berlin)), "{week}");
        }
        assert_eq!(parse("2026-12-01T12:30:00,5Z", None), Ok(expected + 500));
        assert_eq!(parse("2026-07-01T12:30:00", Some(&berlin)), parse("2026-07-01T10:30:00Z", None));
    }

    #[test]
    fn rejects_missing_zone_and_invalid_formats() {
        assert_eq!(parse("2026-12-01T12:30:00", None), Err(TimeParseError::MissingZone));
        assert_eq!(parse("2026-12-01", None), Err(TimeParseError::MissingZone));
        for text in [
            "",
            "2026",
            "2026-12",
            "2026-000",
            "2026-366",
            "2025-W53-1",
            "2026-W00-1",
            "2026-W49-8",
            "2026-W49",
            "2026-12-01T12:30:00Z/PT1H",
            "2026-13-01T00:00:00Z",
            "2026-12-01T24:00:01Z",
            "2026-12-01T12:60:00Z",
            "2026-12-01T12:30:61Z",
            "202612-01",
            "2026-12.01",
            "202612001",
            "2026-12-01T12:30:00+1",
            "12/01/2026 12:30:00",
            "2026-1201T12:30:00Z",
            "20261201T12:3000Z",
            "２026-12-01T12:30:00Z",
            "now",
        ] {
            assert_eq!(parse(text, Some(&Zone::UTC)), Err(TimeParseError::Malformed), "{text}");
        }
    }

    #[test]
    fn a_leap_second_and_hour_24_are_the_start_of_the_next_day() {
        for text in ["1970-01-01T23:59:60Z", "1970-01-01T24:00:00Z"] {
            assert_eq!(parse(text, None), Ok(86_400_000), "{text}");
        }
    }
}
