//! Keeps the corrections in the manifests. The files keep the invalid readings, because a correction can end.
use crate::{
    Archive,
    error::{Result, malformed},
};
use alloy_primitives::{Address, B256};
use pervade_contracts::corrections::{InvalidRange, InvalidRanges};
use pervade_rpc_types::CorrectionStatus;
use pervade_semantics::parse_rfc3339;
use pervade_sinks::{Body, Event, RecordKind};
use serde::{Deserialize, Serialize};
use serde_json::Value;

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

/// Returns the corrections that the archive's node applied at the end of the archive.
pub(crate) fn applied(archive: &Archive) -> Result<InvalidRanges> {
    let time_ms = |text: &str| {
        let time_ms = parse_rfc3339(text).and_then(|time_ms| u64::try_from(time_ms).ok());
        time_ms.ok_or_else(|| malformed(format!("a correction has the invalid time {text}")))
    };
    let mut applied = InvalidRanges::default();
    for change in archive.manifests().iter().flat_map(|manifest| &manifest.corrections) {
        let range = InvalidRange {
            thing: change.thing,
            device: change.device.unwrap_or_default(),
            property: change.property_id.unwrap_or_default(),
            times_ms: time_ms(&change.from_time)?..time_ms(&change.to_time)?,
        };
        applied.set(change.correction_id, &range, change.status == CorrectionStatus::Applied);
    }
    Ok(applied)
}
