//! Decodes Sparkplug B payloads (Eclipse Sparkplug 3.0, section 6.4) into records with a name, time and unit.
//!
//! - The metric's data type determines the sign and width of an integer. Some libraries encode an Int8 of -5 in 8 bits
//!   and others in 32 bits.
//! - Data messages may omit the names and types that the birth certificate declares. A gateway restores them before
//!   decoding. A metric that still has only an alias is named `@` followed by the alias.
//! - Template members and data set columns are prefixed with the parent metric's name, as in `Motor 1/Speed`. Each data
//!   set row yields one record per column.
//! - An array yields one record per element, all with the same name.
//! - A metric whose quality is not good, or that has a field of the wrong type, is skipped. Whatever is skipped
//!   because it cannot be read is reported.
mod array;

use crate::{
    error::Error,
    json::DocumentValue,
    mapping::Timestamp,
    meter::Work,
    number::Decimal,
    protobuf::{self, Schema},
    recovery::{Flaw, Recovery},
    senml::{Measurement, Record},
};
use num_bigint::BigInt;
use std::{collections::BTreeMap, ops::RangeInclusive, sync::LazyLock};

/// The subset of `sparkplug_b.proto` that is decoded.
const PROTO: &str = "
    message Payload { optional uint64 timestamp = 1; repeated Metric metrics = 2; }
    message Metric {
        optional string name = 1; optional uint64 alias = 2; optional uint64 timestamp = 3; optional uint32 datatype = 4;
        optional bool is_null = 7; optional PropertySet properties = 9;
        optional uint32 int_value = 10; optional uint64 long_value = 11; optional float float_value = 12;
        optional double double_value = 13; optional bool boolean_value = 14; optional string string_value = 15;
        optional bytes bytes_value = 16; optional DataSet dataset_value = 17;
        optional Template template_value = 18;
    }
    message DataSet { repeated string columns = 2; repeated uint32 types = 3; repeated Row rows = 4; }
    message Row { repeated Element elements = 1; }
    message Element {
        optional uint32 int_value = 1; optional uint64 long_value = 2; optional float float_value = 3;
        optional double double_value = 4; optional bool boolean_value = 5; optional string string_value = 6;
    }
    message Template { repeated Metric metrics = 2; optional bool is_definition = 5; }
    message PropertySet { repeated string keys = 1; repeated PropertyValue values = 2; }
    message PropertyValue {
        optional uint32 type = 1; optional uint32 int_value = 3; optional uint64 long_value = 4;
        optional float float_value = 5; optional double double_value = 6; optional bool boolean_value = 7;
        optional string string_value = 8;
    }";

/// The schema, in which the value fields form a `oneof`, as in `sparkplug_b.proto`.
static SCHEMA: LazyLock<Result<Schema, String>> =
    LazyLock::new(|| Schema::parse(PROTO, None).map(|schema| schema.with_oneof("_value")));

/// The metric properties that may hold the unit.
const UNITS: [&str; 3] = ["engUnit", "Engineering Units", "unit"];
/// The `Quality` codes that mean "good". Sparkplug uses 192, and OPC uses values up to 255. "Bad" is 0 and "stale" is
/// 500.
const GOOD_QUALITY: RangeInclusive<i32> = 192..=255;
/// The property that holds the zero-based index of an array element.
const INDEX: &str = "index";

type Properties = BTreeMap<String, DocumentValue>;

/// Decodes the metrics of a payload. `now_ms` is used if neither the metric nor the payload has a timestamp.
///
/// # Errors
/// Returns any error from [`protobuf::parse`].
pub(crate) fn parse(
    bytes: &[u8],
    now_ms: u64,
    recovery: &mut Recovery,
    work: &mut Work<'_>,
) -> Result<Vec<Record>, Error> {
    let schema = SCHEMA.as_ref().map_err(|_| Error::NoValue)?;
    let payload = protobuf::parse(schema, bytes, work)?;
    if let Some(flaw) = find_flaw(&payload) {
        recovery.skip(flaw.into())?;
    }
    let time = match payload.get("timestamp") {
        Some(DocumentValue::Invalid(_)) => None,
        _ => timestamp(&payload).or(Some(Timestamp { ms: now_ms, is_relative: true })),
    };
    let mut records = Vec::new();
    collect(&payload, "", time, &mut records, recovery, work)?;
    recovery.lose_any_records();
    Ok(records)
}

fn timestamp(message: &DocumentValue) -> Option<Timestamp> {
    number(message, "timestamp").map(|ms| Timestamp { ms, is_relative: false })
}

/// Collects the metrics of a payload or template, which inherit its name prefix and time. The Protocol Buffers decoder
/// bounds the recursion depth. `time` is `None` if it is unreadable.
fn collect(
    parent: &DocumentValue,
    prefix: &str,
    time: Option<Timestamp>,
    records: &mut Vec<Record>,
    recovery: &mut Recovery,
    work: &mut Work<'_>,
) -> Result<(), Error> {
    for metric in parent.get("metrics").and_then(DocumentValue::as_array).unwrap_or_default() {
        work.number(64)?;
        work.spend(work.prices.parse_byte, prefix.len())?;
        let mut fields = metric.as_object().into_iter().flat_map(BTreeMap::values);
        let is_flawed = fields.any(|field| matches!(field, DocumentValue::Invalid(_)));
        if is_flawed || metric.get("is_null").and_then(DocumentValue::as_bool) == Some(true) {
            continue;
        }
        if let Err(error) = check_metric(metric) {
            recovery.skip(error)?;
            continue;
        }

        let name = match (metric.get("name").and_then(DocumentValue::as_text), number(metric, "alias")) {
            (Some(name), _) => format!("{prefix}{name}"),
            (None, Some(alias)) => format!("{prefix}@{alias}"),
            (None, None) => continue,
        };

        let (properties, size) = properties(metric, work)?;
        let quality = properties.get("Quality").and_then(DocumentValue::as_number);
        if quality.is_some_and(|code| !code.to_i32().is_some_and(|code| GOOD_QUALITY.contains(&code))) {
            continue;
        }

        let time = timestamp(metric).or(time);
        if let Some(table) = metric.get("dataset_value") {
            rows(table, &name, time, records, recovery, work)?;
            continue;
        }
        match metric.get("template_value") {
            // A template definition describes a type and carries no values.
            Some(template) if template.get("is_definition").and_then(DocumentValue::as_bool) == Some(true) => {}
            Some(template) => collect(template, &format!("{name}/"), time, records, recovery, work)?,
            None => {
                let kind = number(metric, "datatype").unwrap_or(0);
                let Some(mut metric_record) = record(value(metric, kind), unit(metric), name, time) else {
                    continue;
                };
                metric_record.other = properties;
                push_expanded(metric_record, kind, size, records, work)?;
            }
        }
    }
    Ok(())
}

/// Checks the parts of a metric that give its value a meaning. An unreadable property may be the quality or the unit.
fn check_metric(metric: &DocumentValue) -> Result<(), Error> {
    let properties = metric.get("properties");
    let is_definition = metric.get("template_value").and_then(|template| template.get("is_definition"));
    if let Some(flaw) = properties.into_iter().chain(is_definition).find_map(find_flaw) {
        return Err(flaw.into());
    }
    let count = |name: &str| properties.and_then(|set| set.get(name)?.as_array()).unwrap_or_default().len();
    if count("keys") != count("values") {
        return Err(Error::payload(0, "a metric's properties need one value for each key"));
    }
    if metric.get("name").is_none() && metric.get("alias").is_none() {
        return Err(Error::payload(0, "a metric needs a name or an alias"));
    }
    Ok(())
}

fn find_flaw(value: &DocumentValue) -> Option<Flaw> {
    match value {
        DocumentValue::Invalid(flaw) => Some(*flaw),
        DocumentValue::Array(list) => list.iter().find_map(find_flaw),
        DocumentValue::Object(members) => members.values().find_map(find_flaw),
        _ => None,
    }
}

/// Appends a record, expanding an array into one record per element. `size` is the length of the properties in bytes,
/// including the unit.
fn push_expanded(
    mut metric_record: Record,
    kind: u64,
    size: usize,
    records: &mut Vec<Record>,
    work: &mut Work<'_>,
) -> Result<(), Error> {
    let elements = match &metric_record.value {
        Some(Measurement::Data(bytes)) => array::elements(bytes, kind, work)?,
        _ => None,
    };
    let Some(elements) = elements else {
        records.push(metric_record);
        return Ok(());
    };
    metric_record.value = None;
    for (index, value) in (0u64..).zip(elements).filter(|(_, value)| value.is_some()) {
        work.spend(work.prices.message, metric_record.other.len().saturating_add(1))?;
        work.spend(work.prices.parse_byte, metric_record.name.len().saturating_add(size))?;
        let mut element = Record { value, ..metric_record.clone() };
        element.other.insert(INDEX.to_owned(), DocumentValue::Number(Decimal::from(index)));
        records.push(element);
    }
    Ok(())
}

/// Returns a metric's properties and the total length of their strings. The last duplicate key wins, because a gateway
/// puts the birth certificate's properties first.
fn properties(metric: &DocumentValue, work: &mut Work<'_>) -> Result<(Properties, usize), Error> {
    let list = |name| metric.get("properties").and_then(|set| set.get(name)?.as_array()).unwrap_or_default();
    let mut properties = Properties::new();
    let mut size = 0usize;
    for (key, property) in list("keys").iter().filter_map(DocumentValue::as_text).zip(list("values")) {
        work.number(64)?;
        let value = match value(property, number(property, "type").unwrap_or(0)) {
            Some(Measurement::Number(number)) => DocumentValue::Number(number),
            Some(Measurement::Bool(flag)) => DocumentValue::Bool(flag),
            Some(Measurement::Text(text)) => DocumentValue::Text(text),
            _ => DocumentValue::Null,
        };
        size = size.saturating_add(key.len()).saturating_add(value.as_text().map_or(0, str::len));
        properties.insert(key.to_owned(), value);
    }
    Ok((properties, size))
}

/// Collects the values of a data set, row by row.
fn rows(
    table: &DocumentValue,
    name: &str,
    time: Option<Timestamp>,
    records: &mut Vec<Record>,
    recovery: &mut Recovery,
    work: &mut Work<'_>,
) -> Result<(), Error> {
    let list = |name: &str| table.get(name).and_then(DocumentValue::as_array).unwrap_or_default();
    let columns = list("columns");
    let types = list("types");
    for row in list("rows") {
        let elements = row.get("elements").and_then(DocumentValue::as_array).unwrap_or_default();
        if elements.len() > columns.len().min(types.len()) {
            recovery.skip(Error::payload(0, "each column of a data set needs a name and a type"))?;
        }
        for ((element, column), kind) in elements.iter().zip(columns).zip(types) {
            work.number(64)?;
            let column = column.as_text().unwrap_or_default();
            work.spend(work.prices.parse_byte, name.len().saturating_add(column.len()))?;
            let kind = kind.as_number().and_then(|kind| u64::try_from(kind.number()).ok()).unwrap_or(0);
            let name = format!("{name}/{column}");
            records.extend(record(value(element, kind), None, name, time));
        }
    }
    Ok(())
}

/// Builds a record, or returns `None` if the metric has no value or no readable time.
fn record(value: Option<Measurement>, unit: Option<String>, name: String, time: Option<Timestamp>) -> Option<Record> {
    let time = time?;
    Some(Record {
        name,
        unit,
        time_ms: time.ms,
        time: Decimal::new(time.ms, -3).ok()?,
        is_time_relative: time.is_relative,
        value: Some(value?),
        sum: None,
        update_time: None,
        other: BTreeMap::new(),
    })
}

/// Decodes the value of a metric, property or data set cell with the data type `kind`.
fn value(metric: &DocumentValue, kind: u64) -> Option<Measurement> {
    if let Some(raw) = number(metric, "int_value").or_else(|| number(metric, "long_value")) {
        // Types 1 to 4 are Int8 to Int64, and 5 to 8 are UInt8 to UInt64. Other types use the full field.
        let (signed, bits) = match kind {
            1..=4 => (true, 4u64.wrapping_shl(u32::try_from(kind).unwrap_or(0))),
            5..=8 => (false, 2u64.wrapping_shl(u32::try_from(kind.saturating_sub(3)).unwrap_or(0))),
            _ => (false, 64),
        };
        let low = BigInt::from(raw) & ((BigInt::from(1) << bits) - 1u32);
        let number = if signed { crate::expression::evaluate::signed(low, bits) } else { low };
        return Decimal::new(number, 0).ok().map(Measurement::Number);
    }
    let found = ["float_value", "double_value", "boolean_value", "string_value", "bytes_value"];
    match found.iter().find_map(|name| metric.get(name))? {
        DocumentValue::Number(number) => Some(Measurement::Number(number.clone())),
        DocumentValue::Bool(flag) => Some(Measurement::Bool(*flag)),
        DocumentValue::Text(text) => Some(Measurement::Text(text.clone())),
        DocumentValue::Bytes(bytes) => Some(Measurement::Data(bytes.clone())),
        _ => None,
    }
}

/// Returns a metric's last unit, as for any other property.
fn unit(metric: &DocumentValue) -> Option<String> {
    let properties = metric.get("properties")?;
    let keys = properties.get("keys")?.as_array()?;
    let is_unit = |key: &DocumentValue| key.as_text().is_some_and(|key| UNITS.contains(&key));
    let position = keys.iter().rposition(is_unit)?;
    let unit = properties.get("values")?.as_array()?.get(position)?.get("string_value")?.as_text()?;
    Some(unit.to_owned()).filter(|unit| !unit.is_empty())
}

/// Returns an unsigned integer field. Decoded integers always have an exponent of zero.
fn number(value: &DocumentValue, name: &str) -> Option<u64> {
    let number = value.get(name)?.as_number().filter(|number| number.exponent() == 0)?;
    u64::try_from(number.number()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meter::WorkCounter;
    use pervade_rules::Rules;

    /// Decodes a metric `m` with more fields. Returns its records and their work, without that of Protocol Buffers.
    fn read(fields: &str) -> (String, u64) {
        let metric = hex::decode(format!("0a016d{}", fields.replace(' ', ""))).unwrap();
        let payload = [vec![0x12, u8::try_from(metric.len()).unwrap()], metric].concat();
        let mut all = WorkCounter::default();
        let mut wire = WorkCounter::default();
        protobuf::parse(SCHEMA.as_ref().unwrap(), &payload, &mut Work::new(&mut wire)).unwrap();
        let records = parse(&payload, 0, &mut Recovery::enabled(), &mut Work::new(&mut all)).unwrap();
        let describe = |record: &Record| match record.value.as_ref().unwrap() {
            Measurement::Number(number) => format!("{}={number}", record.name),
            other => format!("{}={other:?}", record.name),
        };
        (records.iter().map(describe).collect::<Vec<_>>().join(" "), all.work - wire.work)
    }

    fn number_price(words: u64) -> u64 {
        Rules::LATEST.work.number + words * words * Rules::LATEST.work.number_words
    }

    #[test]
    fn the_data_type_sets_the_sign_and_width() {
        for (fields, expected) in [
            // Int8, UInt8 and UInt16 in 32 bits.
            ("2001 50fbffffff0f", "m=-5"),
            ("2005 50fbffffff0f", "m=251"),
            ("2006 50fbffffff0f", "m=65531"),
            // An Int16Array, and bytes that are not one.
            ("2017 820104 0100feff", "m=1 m=-2"),
            ("2017 820103 010002", "m=Data([1, 0, 2])"),
        ] {
            assert_eq!(read(fields).0, expected, "{fields}");
        }
    }

    #[test]
    fn null_and_flawed_metrics_are_skipped() {
        // `is_null` is false, it is true, and the timestamp is a string.
        for (fields, expected) in [("3800 5007", "m=7"), ("3801 5007", ""), ("1a00 5007", "")] {
            assert_eq!(read(fields).0, expected, "{fields}");
        }
    }

    #[test]
    fn a_metric_with_an_unreadable_quality_is_skipped() {
        // The quality is good, and then bad with the wire type of a float.
        assert_eq!(read("4a0e 0a07 5175616c697479 1203 18c001 5007").0, "m=7");
        assert_eq!(read("4a10 0a07 5175616c697479 1205 1d00000000 5007").0, "");
    }

    #[test]
    fn an_array_element_pays_for_its_number_name_and_properties() {
        let prices = &Rules::LATEST.work;
        let unit = "4a0d 0a04 756e6974 1205 4203 43656c";
        let copy = 2 * prices.message + ["m", "unit", "Cel"].concat().len() as u64 * prices.parse_byte;
        // An Int64Array and a DoubleArray.
        for (kind, words) in [("19", 1), ("1f", 16)] {
            let found = read(&format!("20{kind} {unit} 820110 {}", "00".repeat(16)));
            assert_eq!(found, ("m=0 m=0".to_owned(), 2 * number_price(1) + 2 * (number_price(words) + copy)));
        }
    }

    #[test]
    fn each_cell_of_a_data_set_is_a_record_that_pays_for_its_name() {
        // The Int32 column `ab` with two rows.
        let found = read("8a0112 12026162 1803 2204 0a020807 2204 0a020808");
        let cell = number_price(1) + 3 * Rules::LATEST.work.parse_byte;
        assert_eq!(found, ("m/ab=7 m/ab=8".to_owned(), number_price(1) + 2 * cell));
    }
}
