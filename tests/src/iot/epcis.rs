//! Runs GS1's EPCIS 2.0 examples in JSON-LD. Each event must parse and preserve its what, when, where and why
//! dimensions.
use super::Verdict;
use pervade_semantics::{
    epcis,
    json::{self, DocumentValue},
};
use serde_json::Value;

/// The fields of an event that contain identifiers.
const IDENTIFIERS: [&str; 4] = ["epcList", "childEPCs", "inputEPCList", "outputEPCList"];

/// Checks the events of a file. Returns `None` if the file is not an EPCIS document.
pub(super) fn run(file: &std::path::Path, content: &[u8]) -> Option<Vec<(String, Result<(), Verdict>)>> {
    if !matches!(file.extension()?.to_str()?, "jsonld" | "json") {
        return None;
    }
    let document: Value = serde_json::from_slice(content).ok()?;
    document.get("epcisBody").or_else(|| document.get("eventTime"))?;
    Some(vec![(String::new(), check(&document, content))])
}

fn check(document: &Value, content: &[u8]) -> Result<(), Verdict> {
    let events = epcis::parse(content)?;
    let body = &document["epcisBody"];
    let list = body.get("queryResults").map_or(body, |results| &results["resultsBody"]);
    let raw: Vec<&Value> = match (list.get("eventList").and_then(Value::as_array), list.get("event")) {
        (Some(list), _) => list.iter().collect(),
        (None, Some(event)) => vec![event],
        (None, None) => vec![document],
    };
    if raw.len() != events.len() {
        return Err(Verdict::Failed(format!("found {} events, expected {}", events.len(), raw.len())));
    }
    raw.iter().zip(&events).try_for_each(|(raw, event)| compare_event(raw, event))
}

fn compare_event(raw: &Value, event: &epcis::Event) -> Result<(), Verdict> {
    let failed = |what: &str| Err(Verdict::Failed(format!("mismatch of `{what}` in {}", json::write(event.value()))));
    let lists = IDENTIFIERS.iter().filter_map(|name| raw[name].as_array()).flatten();
    let identifiers = lists.chain(raw.get("parentID")).filter_map(Value::as_str);
    for identifier in identifiers {
        if !event.what().iter().any(|known| known == identifier) {
            return failed("what");
        }
    }
    let written = parse_utc_time(raw["eventTime"].as_str().unwrap_or_default());
    if written.is_some_and(|written| written != event.time_ms()) {
        return failed("when");
    }
    let at = |group: &str, name: &str| {
        event.value().get(group).and_then(|group| group.get(name)).and_then(DocumentValue::as_text)
    };
    for name in ["readPoint", "bizLocation"] {
        if raw[name]["id"].as_str() != at("where", name) {
            return failed("where");
        }
    }
    for name in ["bizStep", "disposition"] {
        let bare = raw[name].as_str().map(|term| term.rsplit([':', '-']).next().unwrap_or(term));
        let found = at("why", name).map(|term| term.rsplit([':', '-']).next().unwrap_or(term));
        if bare != found {
            return failed("why");
        }
    }
    let reports = |element: &Value| element["sensorReport"].as_array().map_or(0, Vec::len);
    let expected: usize = raw["sensorElementList"].as_array().into_iter().flatten().map(reports).sum();
    match event.value().get("sensors").and_then(DocumentValue::as_array).map(<[DocumentValue]>::len) {
        Some(found) if found == expected => Ok(()),
        _ => failed("number of sensor reports"),
    }
}

/// Parses a UTC timestamp with whole seconds into Unix milliseconds, independently of the parser under test.
fn parse_utc_time(text: &str) -> Option<u64> {
    text.split_once('T')?.1.strip_suffix('Z').filter(|time| time.len() == 8)?;
    u64::try_from(text.parse::<jiff::Timestamp>().ok()?.as_millisecond()).ok()
}
