//! Keeps the corrections in the manifests. The files keep the original readings, because a correction can end.
use crate::{
    Archive,
    error::{Result, malformed},
    table::Row,
};
use alloy_primitives::{Address, B256};
use pervade_contracts::corrections::{InvalidRange, InvalidRanges, Redecoding, Redecodings};
use pervade_rpc_types::CorrectionStatus;
use pervade_semantics::parse_rfc3339;
use pervade_sinks::{Body, Event, RecordKind};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;

/// A change of a correction, as the feed reports it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ArchivedCorrection {
    correction_id: u64,
    thing: B256,
    device: Option<B256>,
    property_id: Option<B256>,
    from_time: String,
    to_time: String,
    author: Address,
    reason: String,
    status: CorrectionStatus,
    mapping_id: Option<B256>,
    before_block: Option<u64>,
}

/// Returns the changes among the events of a segment.
pub(crate) fn among(events: &[Event]) -> Result<Vec<ArchivedCorrection>> {
    let mut changes = Vec::new();
    for event in events {
        if let Body::Record(RecordKind::Correction, members) = &event.body {
            changes.push(serde_json::from_value(Value::Object(members.clone())).map_err(malformed)?);
        }
    }
    Ok(changes)
}

/// The corrections with one of some statuses at the end of an archive.
#[derive(Default)]
pub(crate) struct Corrections {
    invalid: InvalidRanges,
    redecodings: Redecodings,
}

impl Corrections {
    pub(crate) fn with_status(archive: &Archive, statuses: &[CorrectionStatus]) -> Result<Self> {
        let time_ms = |text: &str| {
            let time_ms = parse_rfc3339(text).and_then(|time_ms| u64::try_from(time_ms).ok());
            time_ms.ok_or_else(|| malformed(format!("a correction has the invalid time {text}")))
        };
        let mut found = Self::default();
        for change in archive.manifests().iter().flat_map(|manifest| &manifest.corrections) {
            let range = InvalidRange {
                thing: change.thing,
                device: change.device.unwrap_or_default(),
                property: change.property_id.unwrap_or_default(),
                times_ms: time_ms(&change.from_time)?..time_ms(&change.to_time)?,
            };
            let id = change.correction_id;
            let is_included = statuses.contains(&change.status);
            match change.mapping_id.zip(change.before_block) {
                Some((mapping, block)) => found.redecodings.set(id, &range, Redecoding { mapping, block }, is_included),
                None => found.invalid.set(id, &range, is_included),
            }
        }
        Ok(found)
    }

    /// Returns the IDs of those that decode messages again.
    pub(crate) fn redecoding_ids(&self) -> BTreeSet<u64> {
        self.redecodings.ranges().iter().map(|(id, _)| *id).collect()
    }

    /// Returns the first one that marks a reading as invalid.
    pub(crate) fn invalidating(&self, Row { event, source, reading }: Row<'_>) -> Option<u64> {
        self.invalid.covering(source.thing, reading.field.fleet, reading.field.property, event.time_ms)
    }

    /// Returns one that marks a reading as invalid, or has it decoded with another mapping.
    pub(crate) fn covering(&self, row: Row<'_>) -> Option<u64> {
        let Row { event, source, reading } = row;
        let newest = self.redecodings.covering(source.thing, reading.field.fleet, event.time_ms, event.id.block);
        let redecoding = newest.filter(|(_, it)| it.mapping != reading.field.mapping_id).map(|(id, _)| id);
        self.invalidating(row).or(redecoding)
    }
}
