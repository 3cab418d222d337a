//! Extracts events from EPCIS documents, query results and standalone events.
use super::{event::Event, xml::events};
use crate::{
    error::Error,
    json::{self, DocumentValue},
    limits::DEPTH_MAX,
    xml,
};

/// Parses the events of an `EPCISDocument`, an `EPCISQueryDocument` or a standalone event, in JSON-LD or XML.
///
/// # Errors
/// Returns an error if the JSON or XML is malformed. For an invalid event, returns [`Error::MalformedPayload`] with the
/// index of the event as its offset.
pub fn parse(bytes: &[u8]) -> Result<Vec<Event>, Error> {
    if bytes.trim_ascii_start().starts_with(b"<") || bytes.starts_with("\u{feff}<".as_bytes()) {
        let events = events(&xml::parse(bytes, DEPTH_MAX)?);
        if events.is_empty() {
            return Err(Error::payload(0, "EPCIS document has no events"));
        }
        return events.iter().enumerate().map(|(position, event)| Event::read(event, position)).collect();
    }
    // Some of the standard's own examples contain duplicate keys.
    let document = json::parse_allow_duplicates(bytes, DEPTH_MAX)?;
    let kind = document.get("type").or_else(|| document.get("isA")).and_then(DocumentValue::as_text);
    let body = match kind {
        Some("EPCISDocument") => document.get("epcisBody"),
        Some("EPCISQueryDocument") => {
            let body = document.get("epcisBody").and_then(|body| body.get("queryResults"));
            body.and_then(|results| results.get("resultsBody"))
        }
        Some(_) => return Event::read(&document, 0).map(|event| vec![event]),
        None => return Err(Error::payload(0, "EPCIS document or event has no type")),
    };
    if document.get("schemaVersion").and_then(DocumentValue::as_text).is_none_or(|version| !version.starts_with("2.")) {
        return Err(Error::payload(0, "unsupported schemaVersion; expected 2.x"));
    }
    let body = body.ok_or(Error::payload(0, "missing epcisBody"))?;
    if let Some(event) = body.get("event") {
        return Event::read(event, 0).map(|event| vec![event]);
    }
    let list = body.get("eventList").and_then(DocumentValue::as_array).ok_or(Error::payload(0, "missing eventList"))?;
    list.iter().enumerate().map(|(position, event)| Event::read(event, position)).collect()
}
