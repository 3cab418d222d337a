//! Resolves the time of an observation.
use super::{
    document::Members,
    operand::{OPERAND, Operand},
    selector::{CompileContext, Scope},
};
use crate::{
    calendar::{
        iso8601::{self, TimeParseError},
        pattern::TimePattern,
        year_of,
        zone::Zone,
    },
    error::Error,
    json::Value,
    meter::Work,
    number::{Decimal, Rational},
    raw_value::RawValue,
    senml::to_milliseconds,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Time {
    /// The time of the call, regardless of any time in the payload.
    Now,
    FromPayload {
        /// The parts of the timestamp, such as a date and a time of day. They are joined with spaces.
        parts: Vec<Operand>,
        format: TimeFormat,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TimeFormat {
    /// A count of `10^exponent` seconds since 1970, in UTC or in the local time of a zone.
    Unix(i32, Option<Zone>),
    /// ISO 8601, with the default zone for timestamps that have no offset.
    Text(Option<Zone>),
    /// A custom `strptime` format, with the default zone.
    Written(TimePattern, Option<Zone>),
    /// A count of `10^exponent` seconds before the time of the call.
    Ago(i32),
}

/// The maximum number of parts in one timestamp.
const PARTS_MAX: usize = 4;
const INVALID_FORMAT: &str = "must be iso8601, rfc3339, unix-s, unix-ms, unix-us, unix-ns, s-ago, ms-ago, or a pattern that includes a date, \
     such as %d.%m.%Y %H:%M:%S";

impl Time {
    pub(crate) fn compile(value: &Value, at: &str, context: &mut CompileContext<'_>) -> Result<Self, Error> {
        if value.as_text() == Some("now") {
            return Ok(Self::Now);
        }
        if value.as_text().is_some() {
            return Err(Error::mapping(at, "must be \"now\" or an object with path and format"));
        }
        let known = [&["path", "format", "zone"][..], &OPERAND[..]].concat();
        let members = Members::new(value, at, &known)?;
        let parts = match members.get("path") {
            Some(Value::Array(list)) if (1..=PARTS_MAX).contains(&list.len()) => {
                let each = list.iter().enumerate();
                each.map(|(index, value)| Operand::standalone(value, &members.at(&format!("path/{index}")), context))
                    .collect::<Result<_, _>>()?
            }
            Some(Value::Array(_)) => {
                return Err(members.invalid("path", format!("must have 1 to {PARTS_MAX} selectors")));
            }
            _ => vec![Operand::with_selector(members, "path", context)?],
        };
        let format = match members.text("format")? {
            Some("unix-s") => TimeFormat::Unix(0, zone(members)?),
            Some("unix-ms") => TimeFormat::Unix(-3, zone(members)?),
            Some("unix-us") => TimeFormat::Unix(-6, zone(members)?),
            Some("unix-ns") => TimeFormat::Unix(-9, zone(members)?),
            Some("iso8601" | "rfc3339") => TimeFormat::Text(zone(members)?),
            Some("s-ago") => TimeFormat::Ago(0),
            Some("ms-ago") => TimeFormat::Ago(-3),
            Some(text) if text.contains('%') => {
                let pattern = TimePattern::parse(text).ok_or_else(|| members.invalid("format", INVALID_FORMAT))?;
                TimeFormat::Written(pattern, zone(members)?)
            }
            _ => return Err(members.invalid("format", INVALID_FORMAT)),
        };
        if members.has("zone") && matches!(format, TimeFormat::Ago(_)) {
            return Err(members.invalid("zone", "is not allowed with s-ago or ms-ago"));
        }
        Ok(Self::FromPayload { parts, format })
    }

    /// Returns the time in Unix milliseconds, or `None` if the payload has no time.
    pub(crate) fn evaluate(&self, scope: Scope<'_>, now_ms: u64, work: &mut Work<'_>) -> Result<Option<u64>, Error> {
        let Self::FromPayload { parts, format } = self else { return Ok(Some(now_ms)) };
        let Some(raw_value) = joined(parts, scope, work)? else { return Ok(None) };
        let invalid = |needed| Error::InvalidValue { needed, found: raw_value.describe() };
        let number = raw_value.metered_number(work)?;
        let seconds = |exponent: i32| {
            let number = number.clone().ok_or_else(|| invalid("a numeric timestamp"))?;
            number.multiply(&Decimal::new(1, exponent)?.to_rational())
        };
        match format {
            TimeFormat::Unix(exponent, None) => to_milliseconds(&seconds(*exponent)?).map(Some),
            TimeFormat::Unix(exponent, Some(zone)) => {
                let local = seconds(*exponent)?;
                let whole = i64::try_from(local.floor()).ok();
                let offset = whole.and_then(|whole| zone.offset_at(year_of(whole)?, whole));
                let offset = offset.ok_or_else(|| invalid("a timestamp within the calendar's range"))?;
                to_milliseconds(&local.subtract(&Rational::from(offset))?).map(Some)
            }
            TimeFormat::Ago(exponent) => {
                let now = Rational::from(i64::try_from(now_ms).unwrap_or(i64::MAX)).divide(&Rational::from(1_000))?;
                to_milliseconds(&now.subtract(&seconds(*exponent)?)?).map(Some)
            }
            TimeFormat::Text(zone) => {
                let RawValue::Text(text) = &raw_value else { return Err(invalid("an ISO 8601 timestamp")) };
                to_unix_ms(iso8601::parse(text, zone.as_ref()), "an ISO 8601 timestamp", &raw_value)
            }
            // Some devices send all digits of a timestamp as one number.
            TimeFormat::Written(pattern, zone) => to_unix_ms(
                pattern.read(&raw_value.text()?, zone.as_ref()),
                "a timestamp in the mapping's format",
                &raw_value,
            ),
        }
    }
}

/// Returns the value of a single part, or the values of several parts joined with spaces.
fn joined(parts: &[Operand], scope: Scope<'_>, work: &mut Work<'_>) -> Result<Option<RawValue>, Error> {
    if let [single] = parts {
        return single.evaluate(scope, work);
    }
    let mut texts = Vec::with_capacity(parts.len());
    for part in parts {
        let Some(raw_value) = part.evaluate(scope, work)? else { return Ok(None) };
        texts.push(raw_value.text()?);
    }
    Ok(Some(RawValue::Text(texts.join(" "))))
}

fn to_unix_ms(time: Result<i64, TimeParseError>, needed: &'static str, found: &RawValue) -> Result<Option<u64>, Error> {
    let invalid = |needed| Error::InvalidValue { needed, found: found.describe() };
    let time = time.map_err(|reason| match reason {
        TimeParseError::Malformed => invalid(needed),
        TimeParseError::MissingZone => invalid("a timestamp with a UTC offset (or set \"zone\" in the mapping's time)"),
    })?;
    u64::try_from(time).map(Some).map_err(|_| invalid("a timestamp after 1970"))
}

fn zone(members: Members<'_>) -> Result<Option<Zone>, Error> {
    let Some(text) = members.text("zone")? else { return Ok(None) };
    let zone = Zone::parse(text).ok_or_else(|| {
        let rule = "must be UTC, an offset (+05:30) or a POSIX TZ rule (CET-1CEST,M3.5.0,M10.5.0/3); IANA zone names are \
             not supported because their rules change";
        members.invalid("zone", rule)
    })?;
    Ok(Some(zone))
}
