//! Decodes a stored message again, with the mapping of a correction. Both stores do that on each read.
//!
//! A message keeps its times, because the indexes, the grants and the erasures find it by them. The readings that the
//! message had with one subject and time form a [`Slot`], and each new value takes the place of the nearest slot. If no
//! new value takes a time, the readings of that time stay, so a correction cannot make a message disappear. So does
//! a reading whose field the new mapping does not find, as in a message from before that field was renamed.
use super::calldata::PublishedMessages;
use crate::{HistoryError, HistoryStores, private::latest_state};
use alloy_primitives::{B256, Bytes};
use pervade_contracts::corrections::Redecodings;
use pervade_evm_ext::private::PrivateState;
use pervade_private_access::Mappings;
use pervade_rpc_types::{TimeSource, TrustLevel};
use pervade_semantics::{EventTime, Observation};
use pervade_storage::{ObservationOrigin, ObservationRecord, StateView};
use std::sync::Arc;

/// A message as a store has it.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct RawMessage {
    pub(crate) source: B256,
    /// The mapping that it was published with.
    pub(crate) mapping: B256,
    pub(crate) time: EventTime,
    pub(crate) payload: Bytes,
}

/// What the values of one `Observed` log have in common.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Slot {
    pub(crate) subject: B256,
    pub(crate) time_ms: u64,
    pub(crate) time_source: u8,
}

impl Slot {
    pub(crate) const fn of(record: &ObservationRecord) -> Self {
        Self { subject: record.subject, time_ms: record.time_ms, time_source: record.time_source }
    }
}

/// Applies some corrections during one call.
pub(crate) struct Redecoder<'a> {
    pub(super) stores: &'a HistoryStores,
    pub(crate) redecodings: Arc<Redecodings>,
    state: PrivateState<'a, StateView>,
    mappings: Mappings,
    /// The last message that was decoded, with the mapping and the result. A message can have hundreds of slots.
    last: Option<(RawMessage, B256, Arc<[Observation]>)>,
    /// The properties whose fields that message lacks, once they were needed.
    absent: Option<Vec<B256>>,
    pub(super) published: PublishedMessages,
}

impl<'a> Redecoder<'a> {
    pub(crate) fn new(stores: &'a HistoryStores, redecodings: Arc<Redecodings>) -> Self {
        let state = latest_state(stores);
        let mappings = Mappings::default();
        Self { stores, redecodings, state, mappings, last: None, absent: None, published: PublishedMessages::default() }
    }

    /// Returns the mapping that is to decode a record's message again, if any.
    pub(crate) fn mapping_for(&self, block: u64, record: &ObservationRecord) -> Option<B256> {
        let (_, redecoding) = self.redecodings.covering(record.source, record.fleet, record.time_ms, block)?;
        Some(redecoding.mapping).filter(|mapping| *mapping != record.mapping_id)
    }

    /// Returns the values of a message. It has none if the mapping rejects it.
    pub(super) fn decode(&mut self, message: &RawMessage, mapping: B256) -> Result<Arc<[Observation]>, HistoryError> {
        if let Some((known, known_mapping, values)) = &self.last
            && (known, *known_mapping) == (message, mapping)
        {
            return Ok(values.clone());
        }
        let decoder = self.mappings.load(&mut self.state, mapping)?;
        let decoded = decoder.and_then(|decoder| decoder.decode(message.source, message.time, &message.payload).ok());
        let values: Arc<[Observation]> = decoded.unwrap_or_default().observations.into();
        self.last = Some((message.clone(), mapping, values.clone()));
        self.absent = None;
        Ok(values)
    }

    /// Returns whether the message that was decoded last lacks the field from which its mapping reads a property.
    fn is_absent(&mut self, property: B256) -> Result<bool, HistoryError> {
        let Some((message, mapping, values)) = &self.last else { return Ok(false) };
        if self.absent.is_none() && values.iter().all(|value| value.property != property) {
            let decoder = self.mappings.load(&mut self.state, *mapping)?;
            self.absent = decoder.map(|it| it.absent_properties(message.source, message.time, &message.payload));
        }
        Ok(self.absent.as_ref().is_some_and(|absent| absent.contains(&property)))
    }

    /// Returns the records that replace `row`, the readings of the slot of `original`, or `None` if they stay. `slots`
    /// are all of the message's slots, in order.
    pub(crate) fn replace(
        &mut self,
        message: &RawMessage,
        slots: &[Slot],
        original: &ObservationRecord,
        row: &[ObservationRecord],
        mapping: B256,
    ) -> Result<Option<Vec<ObservationRecord>>, HistoryError> {
        let own = Slot::of(original);
        let mut is_replaced = false;
        let mut records = Vec::new();
        for value in self.decode(message, mapping)?.iter() {
            let distance = |slot: &&Slot| (slot.time_ms.abs_diff(value.time_ms), slot.subject != value.subject);
            let Some(nearest) = slots.iter().min_by_key(distance) else { continue };
            is_replaced |= nearest.time_ms == own.time_ms;
            if *nearest == own {
                records.push(redecoded(original, value.clone(), mapping));
            }
        }
        if !is_replaced {
            return Ok(None);
        }
        for kept in row {
            if self.is_absent(kept.property)? {
                records.push(with_correction(kept.clone(), mapping));
            }
        }
        Ok(Some(records))
    }
}

/// Returns the record of a new value, with the provenance and the time of an original one.
fn redecoded(original: &ObservationRecord, value: Observation, mapping_id: B256) -> ObservationRecord {
    let is_own_time = |time_source: u8| time_source == TimeSource::Payload as u8;
    let is_disputed =
        is_own_time(original.time_source) && is_own_time(value.time_source as u8) && value.time_ms != original.time_ms;
    let time_source = if is_disputed { TimeSource::Fallback as u8 } else { original.time_source };
    with_correction(
        ObservationRecord { time_ms: original.time_ms, time_source, ..with_value(original, value) },
        mapping_id,
    )
}

/// Returns a record as the result of a correction with a mapping.
fn with_correction(record: ObservationRecord, mapping_id: B256) -> ObservationRecord {
    // Neither the device nor a quorum has vouched for this mapping.
    let trust_level = record.trust_level.min(TrustLevel::Gateway as u8);
    ObservationRecord { origin: ObservationOrigin::Redecoded, mapping_id, trust_level, ..record }
}

/// Returns the record of a value, with the provenance of another record.
pub(crate) fn with_value(provenance: &ObservationRecord, value: Observation) -> ObservationRecord {
    ObservationRecord {
        subject: value.subject,
        property: value.property,
        kind: value.kind as u8,
        number: value.number.into_raw(),
        exponent: value.exponent,
        time_ms: value.time_ms,
        time_source: value.time_source as u8,
        unit: value.unit,
        data: value.data.into(),
        ..*provenance
    }
}
