//! Reads what `pervade device publish` signs: lines of payloads, or the rows of a CSV file.
use pervade_node::config::parse_duration;
use pervade_semantics::parse_rfc3339;
use serde_json::Value;
use std::{
    io::{BufRead, Read},
    time::{SystemTime, UNIX_EPOCH},
};

/// The name of the column with the time of each row.
const TIME_COLUMN: &str = "time";

/// A payload that has not been signed yet.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TimedPayload {
    /// The time of the reading in Unix milliseconds.
    pub(super) time_ms: u64,
    pub(super) payload: String,
}

pub(super) fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// Parses a time into Unix milliseconds. A duration with a sign is relative to `base_ms`.
pub(super) fn time_ms(text: &str, base_ms: u64) -> Result<u64, String> {
    let duration_ms = |text| u64::try_from(parse_duration(text)?.as_millis()).ok();
    let time_ms = match (text.split_at_checked(1), text.parse::<u32>()) {
        _ if text == "now" => Some(base_ms),
        (Some(("-", before)), _) => duration_ms(before).and_then(|ms| base_ms.checked_sub(ms)),
        (Some(("+", after)), _) => duration_ms(after).and_then(|ms| base_ms.checked_add(ms)),
        (_, Ok(seconds)) => Some(u64::from(seconds) * 1_000),
        _ => parse_rfc3339(text).and_then(|ms| u64::try_from(ms).ok()),
    };
    time_ms.ok_or_else(|| format!("`{text}` is not a time such as 2026-03-01T08:00:00Z, 1772352000 or -90m"))
}

/// Reads one payload from each line that is not empty.
pub(super) fn lines(input: impl BufRead, time_ms: u64) -> std::io::Result<Vec<TimedPayload>> {
    let lines = input.lines().filter(|line| !line.as_ref().is_ok_and(String::is_empty));
    lines.map(|line| line.map(|payload| TimedPayload { time_ms, payload })).collect()
}

/// Turns each row into a JSON object of its cells, without the time and empty cells. Numbers keep their digits.
pub(super) fn rows(input: impl Read, base_ms: u64) -> Result<Vec<TimedPayload>, String> {
    let mut reader = csv::ReaderBuilder::new().trim(csv::Trim::All).from_reader(input);
    let names = reader.headers().map_err(|error| error.to_string())?.clone();
    let time_index = names.iter().position(|name| name == TIME_COLUMN);
    let time_index = time_index.ok_or("the first line must name the columns, as in `time,temperature`")?;
    let mut payloads = Vec::<TimedPayload>::new();
    for row in reader.records() {
        let row = row.map_err(|error| error.to_string())?;
        let line = row.position().map_or(0, csv::Position::line);
        let time_ms = time_ms(&row[time_index], base_ms).map_err(|reason| format!("line {line}: {reason}"))?;
        // A bill would see a gap wherever the numbers are not in the order of time.
        if payloads.last().is_some_and(|previous| time_ms < previous.time_ms) {
            return Err(format!("line {line} is older than the line before it; sort the rows by time"));
        }
        let cells = names.iter().zip(&row).filter(|(name, cell)| *name != TIME_COLUMN && !cell.is_empty());
        let members = cells.map(|(name, cell)| match serde_json::from_str(cell) {
            Ok(Value::Number(_) | Value::Bool(_)) => format!("{}:{cell}", Value::from(name)),
            _ => format!("{}:{}", Value::from(name), Value::from(cell)),
        });
        payloads.push(TimedPayload { time_ms, payload: format!("{{{}}}", Vec::from_iter(members).join(",")) });
    }
    Ok(payloads)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_become_objects_with_their_own_times() {
        let text = "t, time,door\n4.50,1970-01-01T00:00:01Z,true\n-1,2,\"a, b\"\n,-1m,007\n1,+1s,\n";
        let expected = [
            (1_000, r#"{"t":4.50,"door":true}"#),
            (2_000, r#"{"t":-1,"door":"a, b"}"#),
            (40_000, r#"{"door":"007"}"#),
            (101_000, r#"{"t":1}"#),
        ];
        let expected = expected.map(|(time_ms, payload)| TimedPayload { time_ms, payload: payload.into() });
        assert_eq!(rows(text.as_bytes(), 100_000).unwrap(), expected);
    }

    #[test]
    fn errors_name_the_line() {
        for (text, expected) in [
            ("1,2\n", "the first line must name the columns"),
            ("time,t\n2,1\n1,1\n", "line 3 is older"),
            ("time,t\n1772352000000,1\n", "line 2: `1772352000000` is not a time"),
            ("time,t\n1\n", "line: 2"),
        ] {
            let error = rows(text.as_bytes(), 0).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
