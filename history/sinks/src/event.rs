//! Events and their JSON forms.
use crate::erasure_parts;
use alloy_primitives::B256;
use pervade_contracts::private::DAY_SECONDS;
use pervade_rpc_types::{EventId, ReadingField, ReadingKind};
use serde_json::{Map, Value, json};
use std::sync::Arc;

/// The last millisecond of the year 9999, after which RFC 3339 has no times.
pub const TIME_MS_MAX: u64 = 253_402_300_799_999;

/// Formats Unix milliseconds as RFC 3339. A time after the year 9999 becomes the end of that year.
pub fn clamped_rfc3339(time_ms: u64) -> String {
    pervade_semantics::write_rfc3339(time_ms.min(TIME_MS_MAX))
}

/// The thing or account that an event concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// The on-chain identifier, or an address padded to 32 bytes.
    pub thing: B256,
    /// The thing's ID, if it is a thing and the node knows its ID.
    pub id: Option<String>,
}

/// An event that is ready for delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The position in the chain.
    pub id: EventId,
    /// The event time of a reading or a firing, and otherwise the time of the block, in Unix milliseconds.
    pub time_ms: u64,
    /// The thing or account, which every reading has.
    pub source: Option<Arc<Source>>,
    /// The contents.
    pub body: Body,
}

/// The contents of an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// Readings are most of the events, so they are converted to JSON only if the target needs that.
    Reading(Reading),
    /// Any other event, with the members of its JSON form.
    Record(RecordKind, Map<String, Value>),
}

/// The contents of a reading.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reading {
    /// The asset that the reading describes.
    pub subject: B256,
    /// The property and its attributes.
    pub field: Arc<ReadingField>,
    /// The value, as [`ReadingKind::format`] returns it.
    pub text: String,
    /// The batch, if the reading is private.
    pub batch: Option<PrivateBatch>,
}

/// The properties of a private batch that decide whether an erasure covers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PrivateBatch {
    /// The number of the batch in its stream.
    pub number: u64,
    /// The UTC day of the reading's event time, counted from 1970. Erasures refer to it.
    pub day: u32,
}

/// Formats a UTC day that is counted from 1970 as `YYYY-MM-DD`.
pub fn format_day(day: u32) -> String {
    clamped_rfc3339(u64::from(day) * DAY_SECONDS * 1_000).split('T').next().unwrap_or_default().to_owned()
}

/// A kind of event other than a reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordKind {
    /// A call of a trigger's action.
    Firing,
    /// The outcome of a request.
    Request,
    /// A step of an agreement.
    Agreement,
    /// A log of a contract.
    Contract,
    /// A tombstone of a private stream.
    Erasure,
    /// A correction of readings that is made, accepted or withdrawn.
    Correction,
    /// Private batches that the node lacks, or contract events that it has skipped.
    Gap,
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
    /// Returns whether the event is a reading.
    pub const fn is_reading(&self) -> bool {
        matches!(self.body, Body::Reading(_))
    }

    /// Returns the correction that has decoded a reading again.
    pub fn decoded_by(&self) -> Option<u64> {
        match &self.body {
            Body::Reading(reading) => reading.field.decoded_by,
            Body::Record(..) => None,
        }
    }

    /// Returns the ID that targets see. A reading that is decoded again can have the position of an original one.
    pub(crate) fn unique_id(&self) -> String {
        self.decoded_by().map_or_else(|| self.id.to_string(), |correction| format!("{}-c{correction}", self.id))
    }

    /// Returns whether the event is a gap in the readings of a contract, and not in those of a private stream.
    pub fn is_public_gap(&self) -> bool {
        matches!(&self.body, Body::Record(RecordKind::Gap, members) if members.get("stream").is_none_or(Value::is_null))
    }

    /// Returns the key whose events must stay in order: the thing's ID if it has one, or else its identifier, the
    /// contract, the requester, the trigger or the agreement. Other events can pass delayed private readings and gaps
    /// that have the same key.
    pub(crate) fn key(&self) -> String {
        match (&self.source, &self.body) {
            // The events of a private stream share a key, so that an erasure follows the delivered readings that it covers.
            (Some(source), Body::Reading(Reading { batch: Some(_), field, .. })) => {
                field.fleet.unwrap_or(source.thing).to_string()
            }
            (_, Body::Record(RecordKind::Erasure | RecordKind::Gap, members)) if !self.is_public_gap() => {
                members.get("stream").and_then(Value::as_str).unwrap_or_default().to_owned()
            }
            (Some(source), _) => source.id.clone().unwrap_or_else(|| source.thing.to_string()),
            (None, Body::Reading(reading)) => reading.subject.to_string(),
            (None, Body::Record(_, members)) => {
                let key = ["address", "requester", "triggerId", "agreementId"]
                    .iter()
                    .find_map(|name| members.get(*name)?.as_str());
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
        if let Body::Reading(Reading { batch: Some(batch), .. }) = &self.body {
            data["private"] = json!(true);
            data["batch"] = json!(batch.number);
            data["day"] = json!(format_day(batch.day));
        }
        if let Body::Reading(Reading { field, .. }) = &self.body {
            for (member, correction) in [("correction", field.correction), ("decodedBy", field.decoded_by)] {
                if let Some(id) = correction {
                    data[member] = json!(id);
                }
            }
        }
        data["id"] = json!(self.unique_id());
        data["time"] = json!(clamped_rfc3339(self.time_ms));
        data["blockNumber"] = json!(self.id.block);
        data["transactionIndex"] = json!(self.id.transaction);
        data["logIndex"] = json!(self.id.log);
        data["thing"] = json!(self.source.as_ref().map(|source| source.thing));
        data["thingId"] = json!(self.source.as_ref().and_then(|source| source.id.as_ref()));
        data
    }

    /// Returns the CloudEvents that deliver the event, with their IDs. Only a large erasure needs more than one.
    pub(crate) fn cloud_events(&self, genesis_hash: B256) -> Vec<(String, Vec<u8>)> {
        let Body::Record(RecordKind::Erasure, members) = &self.body else {
            return vec![(self.unique_id(), self.cloud_event(genesis_hash))];
        };
        let mut encoded = Vec::new();
        for (index, members) in (0..).zip(erasure_parts::split(members)) {
            let id = EventId { index, ..self.id };
            let body = Body::Record(RecordKind::Erasure, members);
            let part = Self { id, time_ms: self.time_ms, source: self.source.clone(), body };
            encoded.push((part.unique_id(), part.cloud_event(genesis_hash)));
        }
        encoded
    }

    /// Returns the event in the structured JSON format of CloudEvents 1.0.
    fn cloud_event(&self, genesis_hash: B256) -> Vec<u8> {
        let kind = match self.body {
            // A receiver that knows no corrections must not count these next to the originals.
            Body::Reading(_) if self.decoded_by().is_some() => "pervade.decoded-reading.v1",
            Body::Reading(_) => "pervade.reading.v1",
            Body::Record(RecordKind::Firing, _) => "pervade.firing.v1",
            Body::Record(RecordKind::Request, _) => "pervade.request.v1",
            Body::Record(RecordKind::Agreement, _) => "pervade.agreement.v1",
            Body::Record(RecordKind::Contract, _) => "pervade.contract-event.v1",
            Body::Record(RecordKind::Erasure, _) => "pervade.erasure.v1",
            Body::Record(RecordKind::Correction, _) => "pervade.correction.v1",
            Body::Record(RecordKind::Gap, _) => "pervade.gap.v1",
        };
        let event = json!({
            "specversion": "1.0", "id": self.unique_id(), "source": format!("urn:pervade:{genesis_hash}"),
            "type": kind, "subject": self.key(), "time": clamped_rfc3339(self.time_ms),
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
            correction: None,
            decoded_by: None,
        };
        Event {
            id: EventId { block: 12, transaction: 1, log: Some(0), index: 2, private: None },
            time_ms: 1_700_000_000_001,
            source: Some(Arc::new(Source { thing: B256::repeat_byte(1), id: Some("urn:example:cellar".into()) })),
            body: Body::Reading(Reading {
                subject: B256::repeat_byte(2),
                field: Arc::new(field),
                text: text.into(),
                batch: None,
            }),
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
        assert_eq!([TIME_MS_MAX, TIME_MS_MAX + 1].map(clamped_rfc3339), ["9999-12-31T23:59:59.999Z"; 2]);
    }
}
