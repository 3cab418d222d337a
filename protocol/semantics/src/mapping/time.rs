//! Resolves the time of an observation.
use super::{
    Format,
    document::Members,
    event_time::{Clock, ResolvedTime, TimePolicy, Timestamp},
    operand::{OPERAND, Operand},
    selector::{CompileContext, Scope, Selector},
};
use crate::{
    calendar::{
        iso8601::{self, TimeParseError},
        pattern::TimePattern,
        year_of,
        zone::Zone,
    },
    error::Error,
    json::DocumentValue,
    mbus::SUMMER_TIME,
    meter::Work,
    number::{Decimal, Rational},
    raw_value::RawValue,
    senml::to_milliseconds,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Time {
    /// The time of the message, regardless of any time in the payload.
    Now,
    /// The timestamp that the payload's format defines, as in SenML, Sparkplug and EPCIS.
    Native(TimePolicy),
    FromPayload {
        /// The parts of the timestamp, such as a date and a time of day. They are joined with spaces.
        parts: Vec<Operand>,
        format: TimeFormat,
        /// Whether a payload without the timestamp is normal, and is timed as if the mapping had no `time`.
        optional: bool,
        /// The milliseconds that correct a clock which no one can set.
        shift_ms: i64,
        policy: TimePolicy,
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
    /// A count of `10^exponent` seconds before the time of the message.
    Ago(i32),
}

/// The maximum number of parts in one timestamp.
const PARTS_MAX: usize = 4;
const INVALID_FORMAT: &str = "must be iso8601, rfc3339, unix-s, unix-ms, unix-us, unix-ns, s-ago, ms-ago, or a pattern that includes a date, \
     such as %d.%m.%Y %H:%M:%S";

impl Time {
    pub(crate) fn compile(value: &DocumentValue, at: &str, context: &mut CompileContext<'_>) -> Result<Self, Error> {
        if value.as_text() == Some("now") {
            return Ok(Self::Now);
        }
        if value.as_text().is_some() {
            return Err(Error::mapping(at, "must be \"now\" or an object with path and format"));
        }

        let known =
            [&["path", "format", "zone", "optional", "shift"][..], &TimePolicy::MEMBERS[..], &OPERAND[..]].concat();
        let members = Members::new(value, at, &known)?;
        let policy = TimePolicy::compile(members, context.format)?;

        // If the format has timestamps of its own, a time that only sets the policy applies to those.
        let has_native_time =
            matches!(context.format, Format::SenmlJson | Format::SenmlCbor | Format::Sparkplug | Format::Epcis);
        if has_native_time && known.iter().all(|name| !members.has(name) || TimePolicy::MEMBERS.contains(name)) {
            return Ok(Self::Native(policy));
        }

        let parts = match members.get("path") {
            Some(DocumentValue::Array(list)) if (1..=PARTS_MAX).contains(&list.len()) => {
                members.forbid(&OPERAND, "has no effect here; move it into a part of path")?;
                let each = list.iter().enumerate();
                each.map(|(index, value)| Operand::standalone(value, &members.at(&format!("path/{index}")), context))
                    .collect::<Result<_, _>>()?
            }
            Some(DocumentValue::Array(_)) => {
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

        let shift = members.get("shift").map_or(Some(0), |value| value.as_number().and_then(Decimal::to_i32));
        let shift = shift.ok_or_else(|| members.invalid("shift", "must be whole seconds from -2^31 to 2^31 - 1"))?;
        let shift_ms = i64::from(shift).saturating_mul(1_000);
        Ok(Self::FromPayload { parts, format, optional: members.flag("optional")?, shift_ms, policy })
    }

    /// Returns the policy for the timestamps that this reads.
    pub(crate) fn policy(&self) -> Option<TimePolicy> {
        match self {
            Self::Now => None,
            Self::Native(policy) | Self::FromPayload { policy, .. } => Some(*policy),
        }
    }

    /// Returns whether the resulting time never depends on the time of the message.
    pub(crate) fn is_absolute(&self) -> bool {
        let Self::FromPayload { parts, format, optional: false, policy, .. } = self else { return false };
        let is_relative = matches!(format, TimeFormat::Ago(_)) || parts.iter().any(Operand::reads_now);
        !is_relative && policy.rejects_faults() && format.zone().and_then(Zone::seasons).is_none()
    }

    /// Returns the selectors of the timestamp.
    pub(crate) fn selectors(&self) -> Vec<&Selector> {
        match self {
            Self::FromPayload { parts, .. } => parts.iter().flat_map(Operand::selectors).collect(),
            Self::Now | Self::Native(_) => Vec::new(),
        }
    }

    /// Determines the time of an observation. `native` is the timestamp that the payload's format defines, if any.
    ///
    /// # Errors
    /// Returns an error if the timestamp is missing, invalid or implausible, and the policy does not replace it.
    pub(crate) fn resolve(
        &self,
        scope: Scope<'_>,
        native: Option<Timestamp>,
        clock: Clock,
        work: &mut Work<'_>,
    ) -> Result<ResolvedTime, Error> {
        let (policy, timestamp) = match self {
            Self::Now => return Ok(clock.now.into()),
            Self::Native(policy) => (policy, native),
            Self::FromPayload { parts, format, optional, shift_ms, policy } => {
                match read(parts, format, scope, clock, work) {
                    Ok(Some(PayloadTime::Certain(timestamp))) => {
                        (policy, Some(Timestamp { ms: timestamp.ms.saturating_add_signed(*shift_ms), ..timestamp }))
                    }
                    Ok(Some(PayloadTime::Ambiguous(ms))) => {
                        return policy.mark(ms.saturating_add_signed(*shift_ms), clock);
                    }
                    Ok(None) if *optional => (policy, native),
                    Ok(None) => return policy.replace(Error::TimeNotFound, clock),
                    Err(fault) => return policy.replace(fault, clock),
                }
            }
        };
        timestamp.map_or(Ok(clock.now.into()), |timestamp| policy.check(timestamp, clock))
    }
}

enum PayloadTime {
    Certain(Timestamp),
    /// The earlier of two possible times, in Unix milliseconds.
    Ambiguous(u64),
}

/// Reads a timestamp, or returns `None` if the payload has none.
fn read(
    parts: &[Operand],
    format: &TimeFormat,
    scope: Scope<'_>,
    clock: Clock,
    work: &mut Work<'_>,
) -> Result<Option<PayloadTime>, Error> {
    let Some(raw_value) = joined(parts, scope, work)? else { return Ok(None) };
    let mut ms_in = |zone: Option<&Zone>| {
        let seconds = format.unix_seconds(&raw_value, zone, clock.now.ms, work)?;
        // A clock that was reset to 1970 in a zone east of Greenwich shows a time before the epoch.
        if clock.enforces_tolerance && seconds.is_negative() { Ok(0) } else { to_milliseconds(&seconds) }
    };
    let ms = match format.zone().and_then(|zone| Some((zone, zone.seasons()?))) {
        None => ms_in(format.zone())?,
        Some((zone, [standard, daylight])) => {
            let standard = ms_in(Some(&standard))?;
            let daylight = ms_in(Some(&daylight))?;
            let is_daylight = |ms: u64| zone.is_daylight_at((ms / 1_000).cast_signed()) == Some(true);
            let chosen = match (is_daylight(standard), is_daylight(daylight)) {
                (false, false) => Some(standard),
                (true, true) => Some(daylight),
                (false, true) => match is_summer_time(parts, scope, work)? {
                    Some(true) => Some(daylight),
                    // Some meters never set the bit, so the message's time comes first.
                    bit => clock.choose(standard.min(daylight), standard.max(daylight)).or(bit.map(|_| standard)),
                },
                (true, false) => None,
            };
            let Some(ms) = chosen else { return Ok(Some(PayloadTime::Ambiguous(standard.min(daylight)))) };
            ms
        }
    };
    let is_derived = parts.iter().any(Operand::reads_now);
    Ok(Some(PayloadTime::Certain(Timestamp { ms, is_relative: is_derived || matches!(format, TimeFormat::Ago(_)) })))
}

/// Returns the summer time bit of a timestamp that is exactly one record.
fn is_summer_time(parts: &[Operand], scope: Scope<'_>, work: &mut Work<'_>) -> Result<Option<bool>, Error> {
    let (Scope::Senml { pack, .. }, [part]) = (scope, parts) else { return Ok(None) };
    let selectors = part.selectors();
    let [Selector::Record(selector)] = selectors.as_slice() else { return Ok(None) };
    work.spend(work.prices.scan_entry, pack.len())?;
    let mut records = pack.iter().filter(|record| selector.matches(record));
    let (Some(record), None) = (records.next(), records.next()) else { return Ok(None) };
    Ok(record.other.get(SUMMER_TIME).and_then(DocumentValue::as_bool))
}

impl TimeFormat {
    fn zone(&self) -> Option<&Zone> {
        match self {
            Self::Unix(_, zone) | Self::Text(zone) | Self::Written(_, zone) => zone.as_ref(),
            Self::Ago(_) => None,
        }
    }

    fn unix_seconds(
        &self,
        raw_value: &RawValue,
        zone: Option<&Zone>,
        now_ms: u64,
        work: &mut Work<'_>,
    ) -> Result<Rational, Error> {
        let invalid = |needed| Error::InvalidValue { needed, found: raw_value.describe() };
        let number = raw_value.metered_number(work)?;
        let seconds = |exponent: i32| {
            let number = number.clone().ok_or_else(|| invalid("a numeric timestamp"))?;
            number.multiply(&Decimal::new(1, exponent)?.to_rational())
        };
        match self {
            Self::Unix(exponent, _) => {
                let local = seconds(*exponent)?;
                let Some(zone) = zone else { return Ok(local) };
                let whole = i64::try_from(local.floor()).ok();
                let offset = whole.and_then(|whole| zone.offset_at(year_of(whole)?, whole));
                let offset = offset.ok_or_else(|| invalid("a timestamp within the calendar's range"))?;
                local.subtract(&Rational::from(offset))
            }
            Self::Ago(exponent) => Decimal::new(now_ms, -3)?.to_rational().subtract(&seconds(*exponent)?),
            Self::Text(_) => {
                let RawValue::Text(text) = raw_value else { return Err(invalid("an ISO 8601 timestamp")) };
                to_unix_seconds(iso8601::parse(text, zone), "an ISO 8601 timestamp", raw_value)
            }
            // Some devices send all digits of a timestamp as one number.
            Self::Written(pattern, _) => to_unix_seconds(
                pattern.read(&raw_value.text(work)?, zone),
                "a timestamp in the mapping's format",
                raw_value,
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
        texts.push(raw_value.text(work)?);
    }
    Ok(Some(RawValue::Text(texts.join(" "))))
}

fn to_unix_seconds(ms: Result<i64, TimeParseError>, needed: &'static str, found: &RawValue) -> Result<Rational, Error> {
    let invalid = |needed| Error::InvalidValue { needed, found: found.describe() };
    let ms = ms.map_err(|reason| match reason {
        TimeParseError::Malformed => invalid(needed),
        TimeParseError::MissingZone => invalid("a timestamp with a UTC offset (or set \"zone\" in the mapping's time)"),
    })?;
    Ok(Decimal::new(ms, -3)?.to_rational())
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
