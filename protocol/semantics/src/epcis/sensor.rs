//! Normalizes the sensor reports of an event.
use super::{
    event::{put_text, text, timestamp},
    vocabulary,
};
use crate::{cefact, json::DocumentValue, limits::TEXT_BYTES_MAX, number::Decimal};
use std::collections::BTreeMap;

/// The string members that are copied unchanged.
const TEXTS: [&str; 9] = [
    "component",
    "stringValue",
    "hexBinaryValue",
    "uriValue",
    "uom",
    "chemicalSubstance",
    "microorganism",
    "coordinateReferenceSystem",
    "exception",
];
const NUMBERS: [&str; 7] = ["value", "minValue", "maxValue", "meanValue", "sDev", "percRank", "percValue"];

/// Returns all sensor reports of an event. A report without its own time or device inherits them from its sensor
/// element.
pub(super) fn reports(event: &DocumentValue) -> Result<DocumentValue, &'static str> {
    let mut found = Vec::new();
    for element in event.get("sensorElementList").and_then(DocumentValue::as_array).unwrap_or_default() {
        let shared = SensorMetadata::parse(event, element.get("sensorMetadata"))?;
        let reports = element.get("sensorReport").and_then(DocumentValue::as_array);
        for report in reports.ok_or("missing sensorReport in a sensor element")? {
            found.push(normalize_report(&shared, report)?);
        }
    }
    Ok(DocumentValue::Array(found))
}

/// The metadata that a sensor element provides for all its reports. It is parsed once, because there may be thousands
/// of reports.
struct SensorMetadata<'e> {
    device: Option<&'e str>,
    /// The time members in Unix milliseconds, by name. An invalid time is only an error if a report inherits it.
    times: [(&'static str, Option<Result<u64, &'static str>>); 3],
}

impl<'e> SensorMetadata<'e> {
    fn parse(event: &'e DocumentValue, metadata: Option<&'e DocumentValue>) -> Result<Self, &'static str> {
        let member = |name: &str| metadata.and_then(|metadata| text(metadata, name));
        let device = member("deviceID");
        if device.is_some_and(|device| device.len() > TEXT_BYTES_MAX) {
            return Err("deviceID exceeds the maximum string length");
        }
        let time = member("time").or_else(|| text(event, "eventTime"));
        let times = [("time", time), ("startTime", member("startTime")), ("endTime", member("endTime"))];
        Ok(Self { device, times: times.map(|(name, time)| (name, time.map(timestamp))) })
    }
}

fn normalize_report(shared: &SensorMetadata<'_>, report: &DocumentValue) -> Result<DocumentValue, &'static str> {
    let mut members = BTreeMap::new();
    if let Some(kind) = text(report, "type") {
        put_text(&mut members, "type", Some(&vocabulary::measurement(kind)));
    }
    for name in TEXTS {
        put_text(&mut members, name, text(report, name));
    }
    for name in NUMBERS {
        if let Some(value) = report.get(name) {
            value.as_number().ok_or("sensor values must be numbers")?;
            members.insert(name.to_owned(), value.clone());
        }
    }
    if let Some(value) = report.get("booleanValue") {
        value.as_bool().ok_or("booleanValue must be true or false")?;
        members.insert("booleanValue".to_owned(), value.clone());
    }
    if let Some(code) = text(report, "uom") {
        put_text(&mut members, "unit", cefact::to_ucum(code));
    }
    put_text(&mut members, "deviceID", text(report, "deviceID").or(shared.device));
    for (name, inherited) in shared.times {
        if let Some(time) = text(report, name).map(timestamp).or(inherited) {
            members.insert(name.to_owned(), DocumentValue::Number(Decimal::from(time?)));
        }
    }
    Ok(DocumentValue::Object(members))
}
