//! Events, their IDs and their JSON forms.
use alloy_primitives::B256;
use pervade_rpc_types::{ReadingField, ReadingKind};
use serde_json::{Map, Value, json};
use std::{fmt, str::FromStr, sync::Arc};

/// The last millisecond of the year 9999, after which RFC 3339 has no times.
pub(crate) const TIME_MS_MAX: u64 = 253_402_300_799_999;

/// The position of an event in the chain, which is the same on every node. IDs sort in chain order, also as strings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventId {
    /// The block number.
    pub block: u64,
    /// The index of the transaction in the block.
    pub transaction: u32,
    /// The index of the log in the block, or `None` for the transaction's calldata.
    pub log: Option<u32>,
    /// Zero for the log itself, and 1, 2 and so on for the readings in it.
    pub index: u32,
}

impl EventId {
    /// Returns the position before all events of a block.
    pub const fn start_of(block: u64) -> Self {
        Self { block, transaction: 0, log: None, index: 0 }
    }

    /// Returns the index of the log, or -1 for calldata.
    pub(crate) fn log_index(&self) -> i64 {
        self.log.map_or(-1, i64::from)
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012}-{:06}-{:07}-{:05}", self.block, self.transaction, self.log_index() + 1, self.index)
    }
}

impl FromStr for EventId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let mut parts = text.split('-');
            let block = parts.next()?.parse().ok()?;
            let mut part = || parts.next()?.parse::<u32>().ok();
            let id = Self { block, transaction: part()?, log: part()?.checked_sub(1), index: part()? };
            parts.next().is_none().then_some(id)
        };
        parse().ok_or_else(|| format!("{text:?} is not an event ID"))
    }
}

/// Formats Unix milliseconds as RFC 3339. A time after the year 9999 becomes the end of that year.
pub fn format_time(time_ms: u64) -> String {
    pervade_semantics::write_rfc3339(time_ms.min(TIME_MS_MAX))
}

/// The thing or account that an event concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Source {
    /// The on-chain identifier, or an address padded to 32 bytes.
    pub(crate) thing: B256,
    /// The thing's ID, if it is a thing and the node knows its ID.
    pub(crate) id: Option<String>,
}

/// An event that is ready for delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    pub(crate) id: EventId,
    /// The event time of a reading or a firing, and otherwise the time of the block, in Unix milliseconds.
    pub(crate) time_ms: u64,
    pub(crate) source: Option<Arc<Source>>,
    pub(crate) body: Body,
}

/// The contents of an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Body {
    /// Readings are most of the events, so they are converted to JSON only if the target needs that.
    Reading(Reading),
    /// Any other event, with the members of its JSON form.
    Record(RecordKind, Map<String, Value>),
}

/// The contents of a reading.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reading {
    pub(crate) subject: B256,
    pub(crate) field: Arc<ReadingField>,
    /// The value, as [`ReadingKind::format`] returns it.
    pub(crate) text: String,
}

/// A kind of event other than a reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordKind {
    Firing,
    Request,
    Contract,
}

impl Reading {
    /// Returns the value in the JSON type that is most convenient. A number is rounded to the nearest double.
    fn value(&self) -> Value {
        let number = |text: &str| text.parse::<f64>().ok();
        match self.field.kind {
            ReadingKind::Number => json!(number(&self.text)),
            ReadingKind::Bool => json!(self.text == "true"),
            ReadingKind::Text | ReadingKind::Bytes => json!(self.text),
            ReadingKind::Position => {
                let (latitude, longitude) = self.text.split_once(',').unwrap_or_default();
                json!({ "latitude": number(latitude), "longitude": number(longitude) })
            }
        }
    }
}

impl Event {
    /// Returns the key whose events must stay in order: the thing's ID if it has one, or else its identifier, the
    /// contract, the requester or the trigger.
    pub(crate) fn key(&self) -> String {
        match (&self.source, &self.body) {
            (Some(source), _) => source.id.clone().unwrap_or_else(|| source.thing.to_string()),
            (None, Body::Reading(reading)) => reading.subject.to_string(),
            (None, Body::Record(_, members)) => {
                let key = ["address", "requester", "triggerId"].iter().find_map(|name| members.get(*name)?.as_str());
                key.unwrap_or_default().to_owned()
            }
        }
    }

    /// Returns the event as a flat JSON object.
    pub(crate) fn data(&self) -> Value {
        let mut data = match &self.body {
            Body::Record(_, members) => Value::Object(members.clone()),
            Body::Reading(reading) => {
                let field = &reading.field;
                json!({
                    "fleet": field.fleet, "subject": reading.subject, "mappingId": field.mapping_id,
                    "property": field.iri, "propertyId": field.property, "kind": field.kind, "unit": field.unit,
                    "value": reading.value(), "text": reading.text, "timeSource": field.time_source,
                    "trustLevel": field.trust_level, "possibleDuplicate": field.possible_duplicate,
                })
            }
        };
        data["id"] = json!(self.id.to_string());
        data["time"] = json!(format_time(self.time_ms));
        data["blockNumber"] = json!(self.id.block);
        data["transactionIndex"] = json!(self.id.transaction);
        data["logIndex"] = json!(self.id.log);
        data["thing"] = json!(self.source.as_ref().map(|source| source.thing));
        data["thingId"] = json!(self.source.as_ref().and_then(|source| source.id.as_ref()));
        data
    }

    /// Returns the event in the structured JSON format of CloudEvents 1.0.
    pub(crate) fn cloud_event(&self, genesis_hash: B256) -> Vec<u8> {
        let kind = match self.body {
            Body::Reading(_) => "pervade.reading.v1",
            Body::Record(RecordKind::Firing, _) => "pervade.firing.v1",
            Body::Record(RecordKind::Request, _) => "pervade.request.v1",
            Body::Record(RecordKind::Contract, _) => "pervade.contract-event.v1",
        };
        let event = json!({
            "specversion": "1.0", "id": self.id.to_string(), "source": format!("urn:pervade:{genesis_hash}"),
            "type": kind, "subject": self.key(), "time": format_time(self.time_ms),
            "datacontenttype": "application/json", "data": self.data(),
        });
        event.to_string().into_bytes()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn reading(kind: ReadingKind, text: &str) -> Event {
        let field = ReadingField {
            mapping_id: B256::repeat_byte(3),
            fleet: None,
            property: B256::repeat_byte(4),
            iri: Some("urn:t".into()),
            kind,
            unit: "Cel".into(),
            time_source: Default::default(),
            trust_level: Default::default(),
            possible_duplicate: false,
        };
        Event {
            id: EventId { block: 12, transaction: 1, log: Some(0), index: 2 },
            time_ms: 1_700_000_000_001,
            source: Some(Arc::new(Source { thing: B256::repeat_byte(1), id: Some("urn:example:cellar".into()) })),
            body: Body::Reading(Reading { subject: B256::repeat_byte(2), field: Arc::new(field), text: text.into() }),
        }
    }

    #[test]
    fn ids_round_trip_and_sort_like_their_strings() {
        let id = |block, transaction, log, index| EventId { block, transaction, log, index };
        let ids =
            [id(9, 0, None, 0), id(9, 0, None, 1), id(9, 0, Some(0), 0), id(9, 10, Some(2), 3), id(10, 0, None, 0)];
        assert!(ids.is_sorted() && ids.map(|id| id.to_string()).is_sorted());
        assert_eq!(ids.map(|id| id.to_string().parse()), ids.map(Ok));
        assert_eq!(ids[3].to_string(), "000000000009-000010-0000003-00003");
        for invalid in ["", "1-2-3", "1-2-3-4-5", "1-2-x-4"] {
            assert!(invalid.parse::<EventId>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn cloud_event_has_an_object_as_data_and_the_exact_value() {
        let parse = |event: Event| serde_json::from_slice::<Value>(&event.cloud_event(B256::ZERO)).unwrap();
        let event = parse(reading(ReadingKind::Number, "9007199254740993"));
        assert_eq!(
            (&event["time"], &event["subject"]),
            (&json!("2023-11-14T22:13:20.001Z"), &json!("urn:example:cellar"))
        );
        assert_eq!(event["data"]["text"], "9007199254740993");
        assert_eq!(parse(reading(ReadingKind::Bool, "false"))["data"]["value"], false);
        let position = parse(reading(ReadingKind::Position, "-1.5000000,2.0000000"));
        assert_eq!(position["data"]["value"], json!({ "latitude": -1.5, "longitude": 2.0 }));
    }

    #[test]
    fn times_end_with_the_year_9999() {
        assert_eq!([TIME_MS_MAX, TIME_MS_MAX + 1].map(format_time), ["9999-12-31T23:59:59.999Z"; 2]);
    }
}
