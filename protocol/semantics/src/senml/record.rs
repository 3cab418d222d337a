//! Validates SenML records and applies their base fields.
use crate::{
    base64,
    error::Error,
    json::DocumentValue,
    meter::{self, Meter},
    number::{Decimal, Rational, Rounding},
    recovery::{Recovery, lost_rest},
};
use std::collections::BTreeMap;

/// A resolved record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The base name followed by the record's name.
    pub name: String,
    /// The unit, as a SenML unit symbol.
    pub unit: Option<String>,
    /// The time in Unix milliseconds, rounded half to even.
    pub time_ms: u64,
    /// The exact time in Unix seconds.
    pub time: Decimal,
    /// Whether the time was derived from the current time, because the record has no absolute time.
    pub is_time_relative: bool,
    /// The value. It is `None` if the record has only a sum.
    pub value: Option<Measurement>,
    /// The sum of the value over time.
    pub sum: Option<Decimal>,
    /// The maximum time until the next update, in seconds.
    pub update_time: Option<Decimal>,
    /// The fields that RFC 8428 does not define.
    pub other: BTreeMap<String, DocumentValue>,
}

/// The value of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Measurement {
    /// A number (`v`).
    Number(Decimal),
    /// A string (`vs`) or an LwM2M object link (`vlo`).
    Text(String),
    /// A boolean (`vb`).
    Bool(bool),
    /// Binary data (`vd`).
    Data(Vec<u8>),
}

/// The threshold below which a time is relative to now (RFC 8428, section 4.5.3).
const RELATIVE_BELOW: i64 = 1 << 28;
/// The maximum [`Decimal::bits`] of a time. A binary64 time with 34 integer bits and up to 52 fractional bits needs
/// about 120 bits and 52 decimal places.
const TIME_BITS_MAX: u64 = 512;
/// The SenML version that RFC 8428 defines.
const VERSION: i64 = 10;
/// The version that also allows the secondary units of RFC 8798 (RFC 9100, section 4).
pub(crate) const VERSION_WITH_MORE_UNITS: i64 = 26;

/// The CBOR label and JSON name of each field (RFC 8428, table 4).
const LABELS: [(&str, &str); 16] = [
    ("-1", "bver"),
    ("-2", "bn"),
    ("-3", "bt"),
    ("-4", "bu"),
    ("-5", "bv"),
    ("-6", "bs"),
    ("0", "n"),
    ("1", "u"),
    ("2", "v"),
    ("3", "vs"),
    ("4", "vb"),
    ("5", "s"),
    ("6", "t"),
    ("7", "ut"),
    ("8", "vd"),
    // The LwM2M object link has no integer label.
    ("vlo", "vlo"),
];

/// The base fields that are currently in effect.
#[derive(Default)]
struct BaseFields {
    name: String,
    time: Option<Decimal>,
    unit: Option<String>,
    value: Option<Decimal>,
    sum: Option<Decimal>,
    version: Option<i64>,
    /// Whether records may have any name, a number in a string, or `null` as their value.
    is_tolerant: bool,
}

/// Resolves a pack that was parsed from JSON or CBOR. `meter` is charged before each record and each addition.
///
/// # Errors
/// Returns an error if the meter is exhausted. Returns [`Error::MalformedPayload`], with the index of the record as its
/// offset, if a field has the wrong type, a name is invalid, a record has several values, the version is unknown or
/// changes, or a must-understand field is unknown.
pub fn resolve(pack: &DocumentValue, now_ms: u64, meter: &mut dyn Meter) -> Result<Vec<Record>, Error> {
    resolve_with(pack, now_ms, &mut Recovery::default(), meter)
}

/// Resolves a pack like [`resolve`], and leaves the handling of invalid records to `recovery`.
pub(crate) fn resolve_with(
    pack: &DocumentValue,
    now_ms: u64,
    recovery: &mut Recovery,
    meter: &mut dyn Meter,
) -> Result<Vec<Record>, Error> {
    let mut base = BaseFields { is_tolerant: recovery.is_enabled(), ..BaseFields::default() };
    // The legacy format of LwM2M 1.0 (Core, section 6.4.4) and of SenML drafts is an object with base fields and a
    // record array `e`. It uses different names for values.
    let legacy = pack.get("e").and_then(DocumentValue::as_array);
    if legacy.is_some() {
        // The base fields may follow the records.
        recovery.proceed()?;
        let fields = ["bn", "bt", "bu"].into_iter().filter_map(|name| Some((name, pack.get(name)?))).collect();
        update_base(&fields, &mut base).map_err(|reason| reason.at(0))?;
    }
    let records = legacy.or(pack.as_array()).ok_or(Error::payload(0, "pack must be an array"))?;
    let mut resolved = Vec::new();
    for (position, record) in records.iter().enumerate() {
        if lost_rest(record).is_some() {
            recovery.lose_any_records();
            continue;
        }
        let outcome = match record.as_object() {
            Some(fields) if legacy.is_some() => resolve_record(&renamed(fields), &mut base, now_ms, meter),
            Some(fields) => resolve_record(fields, &mut base, now_ms, meter),
            None => Err(RecordError::Reason("record must be an object")),
        };
        match outcome {
            Ok(record) => resolved.extend(record),
            Err(error @ RecordError::Pack(_)) => return Err(error.at(position)),
            Err(error @ RecordError::Base(_)) => {
                recovery.skip_record(error.at(position), "")?;
                break;
            }
            Err(error) => {
                let name = record.get("n").or_else(|| record.get("0")).and_then(DocumentValue::as_text);
                recovery.skip_record(error.at(position), name.unwrap_or_default())?;
            }
        }
    }
    Ok(resolved)
}

fn renamed(fields: &BTreeMap<String, DocumentValue>) -> BTreeMap<String, DocumentValue> {
    let renamed = fields.iter().map(|(name, value)| {
        let known = LEGACY_VALUE_NAMES.iter().find(|(before, _)| before == name);
        (known.map_or(name.clone(), |(_, name)| (*name).to_owned()), value.clone())
    });
    renamed.collect()
}

/// The legacy value field names and their RFC 8428 equivalents.
const LEGACY_VALUE_NAMES: [(&str, &str); 3] = [("sv", "vs"), ("bv", "vb"), ("ov", "vlo")];

/// An error in a record whose index has not been attached yet.
enum RecordError {
    /// The record is invalid.
    Reason(&'static str),
    /// The base fields are uncertain, so the following records cannot be resolved either.
    Base(&'static str),
    /// RFC 8428 forbids using any part of the pack.
    Pack(&'static str),
    Error(Error),
}

impl RecordError {
    fn at(self, position: usize) -> Error {
        match self {
            Self::Reason(reason) | Self::Base(reason) | Self::Pack(reason) => Error::payload(position, reason),
            Self::Error(error) => error,
        }
    }
}

impl From<Error> for RecordError {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

fn resolve_record(
    fields: &BTreeMap<String, DocumentValue>,
    base: &mut BaseFields,
    now_ms: u64,
    meter: &mut dyn Meter,
) -> Result<Option<Record>, RecordError> {
    meter.spend(meter.rules().work.step)?;

    let mut known = BTreeMap::new();
    let mut other = BTreeMap::new();
    for (name, value) in fields {
        let label = LABELS.iter().find(|(label, long)| label == name || long == name).map(|(_, long)| *long);
        match label {
            Some(label) => {
                if known.insert(label, value).is_some() {
                    return Err(RecordError::Base("duplicate field"));
                }
            }
            None if name.ends_with('_') => return Err(RecordError::Pack("unknown must-understand field")),
            None => {
                other.insert(name.clone(), value.clone());
            }
        }
    }

    // Base fields apply to later records too, so they are updated even if this record has no value.
    update_base(&known, base).map_err(|error| match error {
        RecordError::Reason(reason) => RecordError::Base(reason),
        other => other,
    })?;
    if base.is_tolerant && known.get("v") == Some(&&DocumentValue::Null) {
        return Ok(None);
    }

    let value = measurement(&known, base, meter)?;
    let sum = match (number(&known, "s")?, &base.sum) {
        (None, None) => None,
        // A base sum gives a record a sum, unless the record has neither a name nor a value.
        (None, Some(_)) if value.is_none() && !known.contains_key("n") => None,
        (sum, base) => Some(add_optional(sum, base.clone(), meter)?),
    };
    if value.is_none() && sum.is_none() {
        return match known.keys().all(|name| name.starts_with('b')) {
            true => Ok(None),
            false => Err(RecordError::Reason("record has no value")),
        };
    }

    // Each record copies the whole base name.
    meter.spend(meter.rules().work.scan_byte.saturating_mul(u64::try_from(base.name.len()).unwrap_or(u64::MAX)))?;
    let name = format!("{}{}", base.name, text(&known, "n")?.unwrap_or_default());
    if !base.is_tolerant || name.is_empty() {
        check_name(&name)?;
    }

    let written = add_optional(number(&known, "t")?, base.time.clone(), meter)?;
    let time = time(&written, now_ms, meter)?;
    Ok(Some(Record {
        name,
        unit: text(&known, "u")?.map(str::to_owned).or_else(|| base.unit.clone()),
        time_ms: milliseconds(&time)?,
        time,
        is_time_relative: is_relative(&written),
        value,
        sum,
        update_time: number(&known, "ut")?,
        other,
    }))
}

fn update_base(known: &BTreeMap<&str, &DocumentValue>, base: &mut BaseFields) -> Result<(), RecordError> {
    if let Some(version) = number(known, "bver")? {
        let version = version.to_i32().map(i64::from);
        let is_known = |version: &i64| (1..=VERSION).contains(version) || *version == VERSION_WITH_MORE_UNITS;
        let version = version.filter(is_known);
        let version = version.ok_or(RecordError::Pack("unsupported version; expected 1 to 10 or 26"))?;
        if base.version.replace(version).is_some_and(|before| before != version) {
            return Err(RecordError::Pack("version changes within the pack"));
        }
    }
    if let Some(name) = text(known, "bn")? {
        base.name = name.to_owned();
    }
    if let Some(unit) = text(known, "bu")? {
        base.unit = Some(unit.to_owned());
    }
    for (field, slot) in [("bt", &mut base.time), ("bv", &mut base.value), ("bs", &mut base.sum)] {
        if let Some(number) = number(known, field)? {
            *slot = Some(number);
        }
    }
    Ok(())
}

fn measurement(
    known: &BTreeMap<&str, &DocumentValue>,
    base: &BaseFields,
    meter: &mut dyn Meter,
) -> Result<Option<Measurement>, RecordError> {
    let mut found = Vec::new();
    let quoted = known.get("v").and_then(|value| value.as_text()).filter(|_| base.is_tolerant && base.value.is_none());
    if let Some(text) = quoted {
        found.push(Measurement::Text(text.to_owned()));
    } else if let Some(value) = number(known, "v")? {
        found.push(Measurement::Number(add_optional(Some(value), base.value.clone(), meter)?));
    }
    if let Some(value) = text(known, "vs")? {
        found.push(Measurement::Text(value.to_owned()));
    }
    // An LwM2M object link, such as `3303:0`.
    if let Some(value) = text(known, "vlo")? {
        found.push(Measurement::Text(value.to_owned()));
    }
    if let Some(value) = known.get("vb") {
        found.push(Measurement::Bool(value.as_bool().ok_or(RecordError::Reason("vb must be true or false"))?));
    }
    if let Some(value) = known.get("vd") {
        let data = match value {
            DocumentValue::Bytes(bytes) => Some(bytes.clone()),
            DocumentValue::Text(text) => base64::decode(text),
            _ => None,
        };
        found.push(Measurement::Data(
            data.ok_or(RecordError::Reason("vd must be a byte string, or base64url in JSON"))?,
        ));
    }
    if found.len() > 1 {
        return Err(RecordError::Reason("record has more than one value"));
    }
    Ok(found.pop())
}

fn number(known: &BTreeMap<&str, &DocumentValue>, field: &str) -> Result<Option<Decimal>, RecordError> {
    match known.get(field) {
        None => Ok(None),
        Some(DocumentValue::Number(number)) => Ok(Some(number.clone())),
        Some(_) => Err(RecordError::Reason("numeric field has the wrong type")),
    }
}

fn text<'a>(known: &BTreeMap<&str, &'a DocumentValue>, field: &str) -> Result<Option<&'a str>, RecordError> {
    match known.get(field) {
        None => Ok(None),
        Some(value) => value.as_text().map(Some).ok_or(RecordError::Reason("string field has the wrong type")),
    }
}

fn add_optional(left: Option<Decimal>, right: Option<Decimal>, meter: &mut dyn Meter) -> Result<Decimal, Error> {
    match (left, right) {
        (Some(left), Some(right)) => {
            meter::number(meter, left.bits().max(right.bits()))?;
            left.add(&right)
        }
        (Some(single), None) | (None, Some(single)) => Ok(single),
        (None, None) => Ok(Decimal::from(0)),
    }
}

fn is_relative(time: &Decimal) -> bool {
    *time < Decimal::from(RELATIVE_BELOW)
}

fn time(time: &Decimal, now_ms: u64, meter: &mut dyn Meter) -> Result<Decimal, Error> {
    meter::number(meter, time.bits())?;
    if time.bits() > TIME_BITS_MAX {
        return Err(Error::payload(0, "time has too many digits"));
    }
    if is_relative(time) { Decimal::new(now_ms, -3)?.add(time) } else { Ok(time.clone()) }
}

/// Validates a name against RFC 8428, section 4.5.1. A leading slash is also allowed, because LwM2M 1.1 paths such as
/// `/3303/0/5700` require it.
fn check_name(name: &str) -> Result<(), RecordError> {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-:./_".contains(&byte);
    let starts = name.bytes().next().is_some_and(|byte| byte.is_ascii_alphanumeric() || byte == b'/');
    if starts && name.bytes().all(allowed) {
        Ok(())
    } else {
        Err(RecordError::Reason("name is empty or contains invalid characters"))
    }
}

/// Converts Unix seconds to milliseconds, rounded half to even.
pub(crate) fn milliseconds(seconds: &Decimal) -> Result<u64, Error> {
    let scaled = seconds.to_rational().to_scaled(-3, Rounding::HalfEven)?;
    u64::try_from(scaled).map_err(|_| Error::payload(0, "time is before 1970 or too far in the future"))
}

/// Converts rational Unix seconds to milliseconds, rounded half to even.
pub(crate) fn to_milliseconds(value: &Rational) -> Result<u64, Error> {
    let scaled = value.to_scaled(-3, Rounding::HalfEven)?;
    u64::try_from(scaled).map_err(|_| Error::payload(0, "time is before 1970 or too far in the future"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        meter::WorkCounter,
        senml::{parse_cbor, parse_json},
    };

    const NOW: u64 = 1_500_000_000_000;

    fn read(text: &str) -> Vec<String> {
        let records = parse_json(text.as_bytes(), NOW, &mut WorkCounter::default())
            .unwrap_or_else(|error| panic!("{text}: {error}"));
        let describe = |record: &Record| {
            let unit = record.unit.as_deref().unwrap_or("-");
            format!("{} {unit} {} {:?}", record.name, record.time, record.value.as_ref().or(None))
        };
        records.iter().map(describe).collect()
    }

    #[test]
    fn base_fields_apply_until_overridden() {
        let records = parse_json(
            br#"[{"bn":"d:","bt":1320078429,"bu":"V","bv":100,"n":"a","v":1.5},{"n":"b","v":2,"u":"A","t":-0.5},{"bn":"e:","n":"c","vb":true}]"#,
            NOW,
            &mut WorkCounter::default(),
        )
        .unwrap();
        let names: Vec<_> = records.iter().map(|record| (record.name.as_str(), record.unit.as_deref())).collect();
        assert_eq!(names, [("d:a", Some("V")), ("d:b", Some("A")), ("e:c", Some("V"))]);
        assert_eq!(records[0].value, Some(Measurement::Number(Decimal::parse("101.5").unwrap())));
        assert_eq!(records[1].time_ms, 1_320_078_428_500);
        assert_eq!(records[2].value, Some(Measurement::Bool(true)));
    }

    #[test]
    fn small_times_are_relative_to_now() {
        let records = parse_json(
            br#"[{"n":"a","v":1},{"n":"a","v":1,"t":-10},{"n":"a","v":1,"t":268435456}]"#,
            NOW,
            &mut WorkCounter::default(),
        )
        .unwrap();
        let times: Vec<_> = records.iter().map(|record| record.time_ms).collect();
        assert_eq!(times, [NOW, NOW - 10_000, 268_435_456_000]);
    }

    #[test]
    fn addition_cost_grows_with_exponent_gap() {
        let work = |base: &str| {
            let mut counter = WorkCounter::default();
            let pack = format!(r#"[{{"bv":{base},"n":"a","v":1}}]"#);
            parse_json(pack.as_bytes(), NOW, &mut counter).unwrap();
            counter.work
        };
        let near = work("100");
        assert!((300..1_000).contains(&near), "{near}");
        assert!(work("1e1000") > 10 * near);
    }

    #[test]
    fn accepts_version_26_and_rejects_unknown_versions() {
        assert_eq!(read(r#"[{"bver":26,"n":"a","u":"kWh","v":1}]"#).len(), 1);
        for version in ["0", "11", "25", "27", "58", "1e4000"] {
            let pack = format!(r#"[{{"bver":{version},"n":"a","v":1}}]"#);
            assert!(parse_json(pack.as_bytes(), NOW, &mut WorkCounter::default()).is_err(), "{version}");
        }
    }

    #[test]
    fn drops_records_with_only_base_fields() {
        assert_eq!(read(r#"[{"bn":"d:"},{"n":"a","vs":"x"}]"#).len(), 1);
        assert_eq!(read(r#"[]"#).len(), 0);
    }

    #[test]
    fn decodes_cbor_labels() {
        let bytes = hex::decode("81a3216264 3a006161 02f93e00".replace(' ', "")).unwrap();
        let records = parse_cbor(&bytes, NOW, &mut WorkCounter::default()).unwrap();
        assert_eq!((records[0].name.as_str(), records[0].time_ms), ("d:a", NOW));
        assert_eq!(records[0].value, Some(Measurement::Number(Decimal::parse("1.5").unwrap())));
    }

    /// See LwM2M Core 1.1.1, section 7.4.4.
    #[test]
    fn accepts_lwm2m_paths_and_object_links() {
        let text = r#"[{"bn":"/3303/0/","n":"5700","v":22.5},{"bn":"/66/0/0/","n":"0","vlo":"3303:0"}]"#;
        let expected = [
            format!("/3303/0/5700 - {} Some(Number(Decimal {{ number: 225, exponent: -1 }}))", NOW / 1_000),
            format!("/66/0/0/0 - {} Some(Text(\"3303:0\"))", NOW / 1_000),
        ];
        assert_eq!(read(text), expected);
    }

    /// See LwM2M Core 1.0.2, section 6.4.4.
    #[test]
    fn accepts_legacy_lwm2m_packs() {
        let pack = r#"{"bn":"/3303/0/","bt":1600000000,"e":[{"n":"5700","v":21.5,"t":-10},{"n":"5701","sv":"Cel"},{"n":"5850","bv":true}]}"#;
        let records = parse_json(pack.as_bytes(), NOW, &mut WorkCounter::default()).unwrap();
        let found: Vec<_> = records.iter().map(|record| (record.name.as_str(), record.time_ms)).collect();
        let at = 1_600_000_000_000;
        assert_eq!(found, [("/3303/0/5700", at - 10_000), ("/3303/0/5701", at), ("/3303/0/5850", at)]);
        assert_eq!(records[2].value, Some(Measurement::Bool(true)));
        assert!(parse_json(br#"{"e":[1]}"#, NOW, &mut WorkCounter::default()).is_err());
    }

    #[test]
    fn invalid_record_errors_include_index() {
        for record in [
            r#"{"n":"a"}"#,
            r#"{"n":"a","v":1,"vs":"x"}"#,
            r#"{"n":"a","v":"1"}"#,
            r#"{"n":"a b","v":1}"#,
            r#"{"n":"-a","v":1}"#,
            r#"{"v":1}"#,
            r#"{"n":"a","v":1,"new_":2}"#,
            r#"{"bver":11,"n":"a","v":1}"#,
            r#"{"n":"a","vd":"!"}"#,
            r#"[]"#,
        ] {
            let text = format!(r#"[{{"n":"ok","v":1}},{record}]"#);
            let error = parse_json(text.as_bytes(), NOW, &mut WorkCounter::default()).unwrap_err();
            assert!(matches!(error, Error::MalformedPayload { offset: 1, .. }), "{record}: {error}");
        }
    }
}
