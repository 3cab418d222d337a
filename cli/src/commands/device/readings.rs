//! Reads what `pervade device publish` signs: lines of payloads, or the rows of a CSV file.
use alloy_primitives::B256;
use pervade_files::parse_duration;
use pervade_files::{Row, Table, TableError, check_first_time, literal_text, parse_time_ms};
use pervade_semantics::{Mapping, WorkCounter};
use serde_json::Value;
use std::{
    io::BufRead,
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
    let time_ms = match text.split_at_checked(1) {
        _ if text == "now" => Some(base_ms),
        Some(("-", before)) => duration_ms(before).and_then(|ms| base_ms.checked_sub(ms)),
        Some(("+", after)) => duration_ms(after).and_then(|ms| base_ms.checked_add(ms)),
        _ => return parse_time_ms(text, None),
    };
    time_ms.ok_or_else(|| format!("`{text}` is not a time such as 2026-03-01T08:00:00Z, 1772352000 or -90m"))
}

/// Reads one payload from each line that is not empty.
pub(super) fn lines(input: impl BufRead, time_ms: u64) -> std::io::Result<Vec<TimedPayload>> {
    let lines = input.lines().filter(|line| !line.as_ref().is_ok_and(String::is_empty));
    lines.map(|line| line.map(|payload| TimedPayload { time_ms, payload })).collect()
}

/// Turns each row into a JSON object of its cells, without the time and empty cells. Numbers keep their digits.
///
/// # Errors
/// Returns an error at the first faulty row, or if `mapping` would not read the columns by their names.
pub(super) fn rows(text: &str, base_ms: u64, mapping: Option<&Mapping>) -> Result<Vec<TimedPayload>, TableError> {
    let unnamed =
        || TableError { line: 1, problem: "the first line must name the columns, as in `time,temperature`".into() };
    // A title can have a cell `Time` too, but the one beside it is then a value.
    let is_header = |row: &Row| {
        row.names(TIME_COLUMN) && !row.cells.iter().any(|cell| cell.contains(':') && cell.starts_with(char::is_numeric))
    };
    let table = Table::find(text, is_header).ok_or_else(unnamed)?;
    let header = &table.first;
    let time_index = header.column(TIME_COLUMN)?.ok_or_else(unnamed)?;
    let names = &header.cells[..header.width()];
    names.iter().filter(|name| !name.is_empty()).try_for_each(|name| header.column(name).map(drop))?;
    let notations = table.notations();

    let mut payloads = Vec::<TimedPayload>::new();
    let mut is_read = false;
    let mut is_checked = vec![false; names.len()];
    for row in table.rows_below() {
        let row = row?.fit(names.len())?;
        let time = &row.cells[time_index];
        if payloads.is_empty() {
            check_first_time(time).map_err(|problem| row.fault(problem))?;
        }
        let time_ms = time_ms(time, base_ms).map_err(|problem| row.fault(problem))?;
        // A bill would see a gap wherever the numbers are not in the order of time.
        if payloads.last().is_some_and(|previous| time_ms < previous.time_ms) {
            return Err(row.fault("the row is older than the one before it; sort the rows by time"));
        }

        let mut members = Vec::new();
        let mut has_new_column = false;
        for (index, cell) in
            row.cells.iter().enumerate().filter(|(index, cell)| *index != time_index && !cell.is_empty())
        {
            let plain = notations[index].normalize(cell).map_err(|problem| row.fault(problem))?;
            members.push(Member { name: names[index].clone(), json: json_of(&plain) });
            has_new_column |= !std::mem::replace(&mut is_checked[index], true);
        }
        if let Some(mapping) = mapping {
            if has_new_column {
                check_names(mapping, &members, time_ms).map_err(|problem| header.fault(problem))?;
            }
            check_numbers(mapping, &members, time_ms).map_err(|problem| row.fault(problem))?;
            is_read = is_read || count_readings(mapping, &members, time_ms) > 0;
        }
        payloads.push(TimedPayload { time_ms, payload: object(&members) });
    }

    if mapping.is_some()
        && !is_read
        && let Some(first) = payloads.first()
    {
        return Err(header.fault(format!(
            "the mapping finds no reading in any row, such as {}; name the columns as the mapping does, and try a row \
             with `pervade mapping run`",
            first.payload
        )));
    }
    Ok(payloads)
}

/// A cell as a member of a JSON object.
#[derive(Clone)]
struct Member {
    name: String,
    json: String,
}

fn json_of(cell: &str) -> String {
    match serde_json::from_str(&cell.to_ascii_lowercase()) {
        Ok(Value::Number(_)) => cell.to_owned(),
        Ok(Value::Bool(value)) => value.to_string(),
        _ => Value::from(literal_text(cell).unwrap_or(cell)).to_string(),
    }
}

fn object(members: &[Member]) -> String {
    let members = members.iter().map(|it| format!("{}:{}", Value::from(it.name.as_str()), it.json));
    format!("{{{}}}", Vec::from_iter(members).join(","))
}

fn count_readings(mapping: &Mapping, members: &[Member], time_ms: u64) -> usize {
    let decoded = mapping.read(B256::ZERO, object(members).as_bytes(), time_ms, &mut WorkCounter::default());
    decoded.map_or(0, |decoded| decoded.observations.len())
}

/// Refuses a column that the mapping would read if its name were in lowercase and had no unit.
fn check_names(mapping: &Mapping, members: &[Member], time_ms: u64) -> Result<(), String> {
    let count = count_readings(mapping, members, time_ms);
    for (index, Member { name, .. }) in members.iter().enumerate() {
        let bare = name.split(['(', '[']).next().unwrap_or_default().trim().to_lowercase();
        let mut renamed = members.to_vec();
        renamed[index].name.clone_from(&bare);
        if bare != *name && count_readings(mapping, &renamed, time_ms) > count {
            return Err(format!(
                "the mapping does not read the column {name:?}; rename it to `{bare}`, and check that its values are \
                 in the mapping's unit"
            ));
        }
    }
    Ok(())
}

/// Refuses a text, such as `(1.25)` or `#DIV/0!`, that the mapping rejects where it would read a number.
fn check_numbers(mapping: &Mapping, members: &[Member], time_ms: u64) -> Result<(), String> {
    let count_rejections = |members: &[Member]| {
        let decoded = mapping.read(B256::ZERO, object(members).as_bytes(), time_ms, &mut WorkCounter::default());
        decoded.map_or(usize::MAX, |decoded| decoded.rejected.len())
    };
    let texts = Vec::from_iter((0..members.len()).filter(|index| members[*index].json.starts_with('"')));
    let rejections = if texts.is_empty() { 0 } else { count_rejections(members) };
    if rejections == 0 {
        return Ok(());
    }

    // Each trial repairs one more text, because a mapping can reject a whole message for any one of them.
    let mut repaired = members.to_vec();
    for index in texts {
        "1".clone_into(&mut repaired[index].json);
        if count_rejections(&repaired) < rejections {
            let Member { name, json } = &members[index];
            return Err(format!(
                "the column {name:?} has {json}, but the mapping needs a number such as -4.5; correct or clear the cell"
            ));
        }
        if rejections != usize::MAX {
            repaired[index] = members[index].clone();
        }
    }
    Ok(())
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
        assert_eq!(rows(text, 100_000, None).unwrap(), expected);
    }

    #[test]
    fn a_spreadsheet_gives_the_payloads_of_a_clean_file() {
        let payloads = rows("Logger 7;;\r\nTime;t;door\r\n60;-4,50;TRUE\r\n;;\r\n", 0, None).unwrap();
        assert_eq!(payloads, [TimedPayload { time_ms: 60_000, payload: r#"{"t":-4.50,"door":true}"#.into() }]);
    }

    #[test]
    fn columns_that_the_mapping_does_not_read_are_refused() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../contracts/models/climate/json-sensor.mapping.json");
        let mapping = crate::commands::mapping::load(file.as_ref(), None).unwrap().mapping;
        let read = |header: &str| rows(&format!("{header}\n1790841600,4,50"), 0, Some(&*mapping));
        assert_eq!(read("time,temperature,Note").unwrap().len(), 1);
        assert!(read("time,Temperature (°F),humidity").unwrap_err().problem.contains("rename it to `temperature`"));
        assert!(read("time,a,b").unwrap_err().problem.contains("no reading"));
    }

    #[test]
    fn a_text_in_the_place_of_a_number_is_refused() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../contracts/models/climate/json-sensor.mapping.json");
        let mapping = crate::commands::mapping::load(file.as_ref(), None).unwrap().mapping;
        let read = |cells: &str| {
            let text = format!("time,note,temperature,humidity\n1790841600,ok,4,50\n1790841660,door open,{cells}");
            rows(&text, 0, Some(&*mapping))
        };
        for cells in ["(1.25),50", "1.25-,50", "#DIV/0!,50", "n/a,", "NaN,NaN"] {
            let error = read(cells).unwrap_err();
            assert!(error.line == 3 && error.problem.contains("needs a number"), "{cells}: {error}");
        }
        // A sensor's fault is evidence, so an impossible number is still signed.
        for cells in ["-1.25,50", ",50", "9999,50"] {
            assert_eq!(read(cells).unwrap().len(), 2, "{cells}");
        }
    }

    #[test]
    fn errors_name_the_line() {
        for (text, expected) in [
            ("1,2\n", "the first line must name the columns"),
            ("time,t\n2,1\n1,1\n", "line 3: the row is older"),
            ("time,t\n1772352000000,1\n", "line 2: `1772352000000` is not a time"),
            ("time,t\n1\n", "line 2: the row must have 2 cells"),
            ("time,t,t\n1,2,3\n", "two columns are named `t`"),
        ] {
            let error = rows(text, 0, None).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
