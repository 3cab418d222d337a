//! Runs the SenML examples, which consist of packs and their resolved forms.
//!
//! Every `exN.*` pack must resolve to the records in `exN.gen.resolved.json`, including that file itself. A pack
//! without such a file only needs to resolve without an error. The XML and EXI encodings are not supported.
use super::Verdict;
use pervade_semantics::{
    Meter, WorkCounter,
    senml::{self, Measurement, Record},
};
use serde_json::Value;
use std::{fs, path::Path};

/// An arbitrary current time. Relative times are compared by their offsets, so its value does not matter.
const NOW_MS: u64 = 1_000_000_000_000;

/// Checks a file. Returns `None` if it is not a SenML pack.
pub(super) fn run(file: &Path, content: &[u8]) -> Option<Vec<(String, Result<(), Verdict>)>> {
    let result = match file.extension()?.to_str()? {
        "json" if !file.to_str()?.contains(".schema") => check(file, content, senml::parse_json),
        "cbor" => check(file, content, senml::parse_cbor),
        _ => return None,
    };
    Some(vec![(String::new(), result)])
}

type Parse = fn(&[u8], u64, &mut dyn Meter) -> Result<Vec<Record>, pervade_semantics::Error>;

fn check(file: &Path, content: &[u8], parse: Parse) -> Result<(), Verdict> {
    let found = parse(content, NOW_MS, &mut WorkCounter::default())?;
    let expected = match companion(file) {
        Some(expected) => expected,
        None => return Ok(()),
    };
    let expected: Vec<Value> = serde_json::from_str(&expected).map_err(|error| Verdict::Failed(error.to_string()))?;
    // The tool that generated the examples omits records with data values.
    let known = |record: &&Record| !matches!(record.value, Some(Measurement::Data(_)));
    let found: Vec<_> = found.iter().filter(known).collect();
    // If times are relative, align the example's current time with ours by using the first record.
    let (first, now) = match (expected.first().and_then(|record| record["t"].as_f64()), found.first()) {
        (Some(expected), Some(found)) => (expected, seconds(found)),
        _ => (0.0, 0.0),
    };
    let absolute = parse(content, NOW_MS + 1_000, &mut WorkCounter::default())?.first().map(seconds) == Some(now);
    let shift = if absolute { 0.0 } else { first - now };
    if found.len() != expected.len() {
        return Err(Verdict::Failed(format!("found {} records, expected {}", found.len(), expected.len())));
    }
    for (position, (found, expected)) in found.iter().zip(&expected).enumerate() {
        let different =
            |member: &str| Err(Verdict::Failed(format!("record {position} has the wrong {member}: {found:?}")));
        if Some(found.name.as_str()) != expected["n"].as_str() {
            return different("name");
        }
        if found.unit.as_deref() != expected["u"].as_str() {
            return different("unit");
        }
        if expected["t"].as_f64().is_some_and(|time| !close(seconds(found) + shift, time)) {
            return different("time");
        }
        let same = match &found.value {
            Some(Measurement::Number(number)) => {
                expected["v"].as_f64().is_some_and(|value| close(number.to_string().parse().unwrap_or(f64::NAN), value))
            }
            Some(Measurement::Text(text)) => expected["vs"].as_str() == Some(text),
            Some(Measurement::Bool(flag)) => expected["vb"].as_bool() == Some(*flag),
            Some(Measurement::Data(_)) | None => true,
        };
        if !same {
            return different("value");
        }
    }
    Ok(())
}

/// Returns the resolved pack of the same example, if there is one.
fn companion(file: &Path) -> Option<String> {
    let name = file.file_name()?.to_str()?;
    let example = name.split('.').next()?;
    fs::read_to_string(file.with_file_name(format!("{example}.gen.resolved.json"))).ok()
}

fn seconds(record: &Record) -> f64 {
    record.time.to_string().parse().unwrap_or(f64::NAN)
}

/// Returns whether two numbers are equal within a relative tolerance of 1e-9.
fn close(left: f64, right: f64) -> bool {
    (left - right).abs() <= right.abs().max(1.0) * 1e-9
}
