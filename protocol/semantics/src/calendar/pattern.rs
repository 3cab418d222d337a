//! Parses timestamps in custom formats, using the conversion specifiers of POSIX `strptime`.
//!
//! ```text
//!  %Y %y  four-digit or two-digit year (2000 to 2099)    %H %I %p  24-hour clock, 12-hour clock, AM or PM
//!  %m %b  month number or English month name             %M %S %f  minute, second, fraction of a second
//!  %d %j  day of the month, day of the year              %z        Z, +hh:mm, +hhmm
//!  %F %T  %Y-%m-%d, %H:%M:%S
//!  %a %Z  weekday (ignored), zone name (ignored unless it is UTC or GMT)
//! ```
//!
//! A space matches zero or more spaces, and any other character matches itself. A trailing `%S` also accepts a
//! fraction.
use super::{
    days_from_civil, fraction_ms,
    iso8601::{LocalDateTime, TimeParseError, local_seconds, offset},
    zone::Zone,
};

/// The maximum length of a pattern or a timestamp, in bytes.
const BYTES_MAX: usize = 64;
const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// A compiled timestamp format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TimePattern(Vec<TimeToken>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TimeToken {
    Literal(char),
    Field(char),
}

/// The components parsed from a timestamp.
#[derive(Default)]
struct TimeComponents {
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    hour: i64,
    minute: i64,
    second: i64,
    ms: i64,
    is_afternoon: Option<bool>,
    offset: Option<i64>,
}

impl TimePattern {
    /// Compiles a pattern. Returns `None` if it has an unknown specifier, lacks a complete date, or is too long.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = text.replace("%F", "%Y-%m-%d").replace("%T", "%H:%M:%S").replace("%B", "%b").replace("%e", " %d");
        let mut items = Vec::new();
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            items.push(match c {
                '%' => TimeToken::Field(chars.next().filter(|field| "YymbdjHIpMSfzaZ".contains(*field))?),
                c => TimeToken::Literal(c),
            });
        }
        let has =
            |fields: &str| items.iter().any(|item| matches!(item, TimeToken::Field(field) if fields.contains(*field)));
        (text.len() <= BYTES_MAX && has("Yy") && (has("mb") && has("d") || has("j"))).then_some(Self(items))
    }

    /// Parses a timestamp into Unix milliseconds. `zone` applies if the timestamp has no offset.
    pub(crate) fn read(&self, text: &str, zone: Option<&Zone>) -> Result<i64, TimeParseError> {
        self.parts(text.trim()).ok_or(TimeParseError::Malformed)?.in_zone(zone)
    }

    fn parts(&self, text: &str) -> Option<LocalDateTime> {
        let text = Some(text).filter(|text| text.len() <= BYTES_MAX)?;
        let mut fields = TimeComponents::default();
        fields.read(&self.0, text)?;
        let hour = match fields.is_afternoon {
            None => fields.hour,
            Some(_) if !(1..=12).contains(&fields.hour) => return None,
            Some(is_afternoon) => (fields.hour % 12).checked_add(if is_afternoon { 12 } else { 0 })?,
        };
        let year = fields.year?;
        let days = match fields.day_of_year {
            Some(day) => {
                let first = days_from_civil(year, 1, 1)?;
                let next = days_from_civil(year.checked_add(1)?, 1, 1)?;
                first.checked_add(day.checked_sub(1)?).filter(|days| (first..next).contains(days))?
            }
            None => days_from_civil(year, fields.month?, fields.day?)?,
        };
        let local = local_seconds(days, hour, fields.minute, fields.second)?;
        Some(LocalDateTime { year, local, ms: fields.ms, offset: fields.offset })
    }
}

impl TimeToken {
    /// Returns the width of a fixed-width numeric field.
    fn digits(&self) -> Option<usize> {
        match self {
            Self::Field('Y') => Some(4),
            Self::Field('j') => Some(3),
            Self::Field(field) if "ymdHIMS".contains(*field) => Some(2),
            _ => None,
        }
    }
}

impl TimeComponents {
    /// Matches `text` against `items` and stores the parsed components.
    fn read(&mut self, items: &[TimeToken], text: &str) -> Option<()> {
        let Some((item, others)) = items.split_first() else { return text.is_empty().then_some(()) };
        // A timestamp that was sent as a number loses its leading zeros. With %d%m%y, 60126 means 06 01 26.
        let run: Vec<_> = items.iter().map_while(TimeToken::digits).collect();
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let missing = run.iter().sum::<usize>().saturating_sub(digits);
        if run.len() > 1 && digits > 0 && missing > 0 {
            return self.read(items, &format!("{}{text}", "0".repeat(missing)));
        }
        let rest = match item {
            TimeToken::Literal(' ') => text.trim_start(),
            TimeToken::Literal(c) => text.strip_prefix(*c)?,
            TimeToken::Field(field) => self.take(*field, text)?,
        };
        if *item == TimeToken::Field('S') && others.is_empty() && rest.starts_with(['.', ',']) {
            self.ms = fraction_ms(&rest.replace(',', "."))?;
            return Some(());
        }
        self.read(others, rest)
    }

    /// Parses one field and returns the remaining input.
    fn take<'t>(&mut self, field: char, text: &'t str) -> Option<&'t str> {
        let run = |is_part: fn(&char) -> bool, max_len: usize| {
            let length = text.chars().take(max_len).take_while(is_part).count();
            // Only ASCII characters match, so the character count equals the byte count.
            text.split_at_checked(length).filter(|(found, _)| !found.is_empty())
        };
        let digits = |max_len: usize| {
            let (found, rest) = run(char::is_ascii_digit, max_len)?;
            Some((found.parse::<i64>().ok()?, rest))
        };
        let take_word = || run(char::is_ascii_alphabetic, BYTES_MAX);
        let (found, rest) = match field {
            'Y' => digits(4)?,
            'j' => digits(3)?,
            'b' => {
                let (name, rest) = take_word()?;
                let short = name.get(..3)?.to_ascii_lowercase();
                let month = MONTHS.iter().position(|month| *month == short)?;
                (i64::try_from(month).ok()?.checked_add(1)?, rest)
            }
            'f' => {
                let (fraction, rest) = run(char::is_ascii_digit, BYTES_MAX)?;
                (fraction_ms(&format!(".{}", fraction.get(..9).unwrap_or(fraction)))?, rest)
            }
            'a' => (0, take_word()?.1),
            'Z' => {
                let (name, rest) = take_word()?;
                if ["UTC", "GMT", "Z"].contains(&name) {
                    self.offset = Some(0);
                }
                (0, rest)
            }
            'p' => {
                let (name, rest) = take_word()?;
                let is_afternoon = name.eq_ignore_ascii_case("pm");
                (i64::from(is_afternoon), Some(rest).filter(|_| is_afternoon || name.eq_ignore_ascii_case("am"))?)
            }
            'z' => {
                let end = text.find(|c: char| !c.is_ascii_digit() && !"+-:Zz".contains(c)).unwrap_or(text.len());
                let (zone, rest) = text.split_at_checked(end)?;
                (offset(zone)?, rest)
            }
            _ => digits(2)?,
        };
        match field {
            'Y' => self.year = Some(found),
            'y' => self.year = Some(found.checked_add(2_000)?),
            'm' | 'b' => self.month = Some(found),
            'd' => self.day = Some(found),
            'j' => self.day_of_year = Some(found),
            'H' | 'I' => self.hour = found,
            'M' => self.minute = found,
            'S' => self.second = found,
            'f' => self.ms = found,
            'p' => self.is_afternoon = Some(found == 1),
            'z' => self.offset = Some(found),
            _ => {}
        }
        Some(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_common_device_formats() {
        let berlin = Zone::parse("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        // 2026-12-08T16:05:09Z
        let expected = 1_796_745_909_000;
        for (pattern, text) in [
            ("%d.%m.%Y %H:%M:%S", "08.12.2026 17:05:09"),
            ("%d.%m.%Y %H:%M:%S", "8.12.2026 17:5:9"),
            ("%m/%d/%Y %I:%M:%S %p", "12/08/2026 05:05:09 PM"),
            ("%Y/%m/%d %H:%M:%S", "2026/12/08 17:05:09"),
            ("%Y%m%d%H%M%S", "20261208170509"),
            ("%y%m%d%H%M%S%Z", "261208170509W"),
            ("%a, %d %b %Y %H:%M:%S %z", "Tue, 08 Dec 2026 16:05:09 +0000"),
            ("%a, %d %b %Y %H:%M:%S %Z", "Tue, 08 Dec 2026 16:05:09 GMT"),
            ("%d%m%y %H%M%S", "081226 170509.000"),
            ("%d%m%y %H%M%S", "81226 170509"),
            ("%a %b %d %H:%M:%S %Y", "Tue Dec  8 17:05:09 2026"),
            ("%B%e, %Y %T", "December 8, 2026 17:05:09"),
            ("%FT%T", "2026-12-08T17:05:09"),
            ("%Y-%jT%T", "2026-342T17:05:09"),
        ] {
            let found = TimePattern::parse(pattern).unwrap().read(text, Some(&berlin));
            assert_eq!(found, Ok(expected), "{pattern}: {text}");
        }
        let precise = TimePattern::parse("%d-%b-%y %H:%M:%S.%f%z").unwrap();
        assert_eq!(precise.read("08-DEC-26 16:05:09.2504Z", None), Ok(expected + 250));
        let midnight = TimePattern::parse("%Y%m%d %H%M%S").unwrap();
        assert_eq!(midnight.read("20261208 509", Some(&Zone::UTC)).map(|ms| ms / 1_000 % 86_400), Ok(5 * 60 + 9));
        let noon = TimePattern::parse("%Y-%m-%d %I%p").unwrap();
        let hours = |text| noon.read(text, Some(&Zone::UTC)).map(|ms| ms / 3_600_000 % 24);
        assert_eq!((hours("2026-12-08 12AM"), hours("2026-12-08 12pm")), (Ok(0), Ok(12)));
    }

    #[test]
    fn rejects_invalid_timestamps_and_patterns() {
        let german = TimePattern::parse("%d.%m.%Y %H:%M").unwrap();
        assert_eq!(german.read("08.12.2026 17:05", None), Err(TimeParseError::MissingZone));
        for text in
            ["", "08.12.2026", "31.02.2026 10:00", "08.12.2026 24:01", "08.12.2026 17:05:09", "08/12/2026 17:05", "é"]
        {
            assert_eq!(german.read(text, Some(&Zone::UTC)), Err(TimeParseError::Malformed), "{text}");
        }
        let long = format!("{}%Y%m%d", "x".repeat(BYTES_MAX - 6));
        assert!(TimePattern::parse(&long).is_some() && TimePattern::parse(&format!("x{long}")).is_none());
        for pattern in ["", "%H:%M", "%Y-%m", "%Y-%d", "%m-%d", "%Y-%m-%d %", "%Y-%m-%d %q"] {
            assert_eq!(TimePattern::parse(pattern), None, "{pattern}");
        }
    }

    fn utc(pattern: &str, text: &str) -> Option<i64> {
        TimePattern::parse(pattern).unwrap().read(text, Some(&Zone::UTC)).ok()
    }

    #[test]
    fn enforces_timestamp_length_limit() {
        let time = |bytes: usize| utc("%F %S", &format!("1970-01-01{}7", " ".repeat(bytes - 11)));
        assert_eq!([BYTES_MAX, BYTES_MAX + 1].map(time), [Some(7_000), None]);
    }

    #[test]
    fn a_number_without_its_leading_zeros_needs_one_digit() {
        assert_eq!(["1970-01-01 0", "1970-01-01"].map(|text| utc("%F %H%M%S", text)), [Some(0), None]);
    }

    #[test]
    fn a_fraction_follows_the_seconds_or_has_its_own_field() {
        assert_eq!(utc("%F %S", "1970-01-01 07,25"), Some(7_250));
        assert_eq!(utc("%F %f %S", "1970-01-01 25 07"), Some(7_250));
        assert_eq!(utc("%F %M", "1970-01-01 07,25"), None);
    }
}
