//! Decodes a thing's payloads and records their observations.
use super::{Result, counts, entry::Thing};
use crate::{
    Frame, PrecompileError,
    semantics::{PayloadDecoder, PreviousTimes, Provenance},
};
use alloy_primitives::B256;
use pervade_semantics::EventTime;

/// The observations of one payload, with the mapping that decoded them.
#[derive(Clone)]
pub(super) struct ThingObservations {
    pub(super) decoder: PayloadDecoder,
    pub(super) payload: pervade_semantics::DecodedPayload,
}

/// The observations of a payload that has been recorded.
pub(super) struct RecordedObservations {
    pub(super) decoded: ThingObservations,
    /// It is `None` if the thing has no latest values.
    pub(super) previous: Option<PreviousTimes>,
    /// The Unix millisecond after which a value is dated in the future.
    pub(super) present_ms: u64,
}

impl ThingObservations {
    /// Decodes the payload of a message or response that was observed at `observed_at_ms`.
    ///
    /// # Errors
    /// Reverts if the mapping rejects the payload.
    pub(super) fn read(
        frame: &mut Frame<'_>,
        thing: B256,
        decoder: PayloadDecoder,
        payload: &[u8],
        observed_at_ms: u64,
    ) -> Result<Self> {
        let time = message_time(frame, observed_at_ms);
        let payload = decoder.read(frame, thing, payload, time)?;
        Ok(Self { decoder, payload })
    }

    /// Stores the observations as the thing's latest values if it has those, emits `Observed`, and counts them.
    pub(super) fn record(
        self,
        frame: &mut Frame<'_>,
        name: B256,
        thing: &Thing,
        provenance: Provenance,
    ) -> Result<RecordedObservations> {
        let store =
            || self.decoder.store_latest(frame, name, thing.generation(), &self.payload, provenance.trust_level);
        let previous = thing.stores_latest().then(store).transpose()?;
        self.decoder.emit(frame, name, &self.payload, provenance)?;
        counts::add(frame, name, thing, &self.payload.observations)?;
        Ok(RecordedObservations { decoded: self, previous, present_ms: latest_ms(frame) })
    }
}

/// Returns the time of a message or response. The block time replaces an `observed_at_ms` that is years old.
pub(super) fn message_time(frame: &Frame<'_>, observed_at_ms: u64) -> EventTime {
    EventTime::of_message(observed_at_ms, frame.call().block_timestamp.saturating_mul(1_000))
}

/// Returns the latest acceptable time of a message or response in Unix milliseconds.
pub(super) fn latest_ms(frame: &Frame<'_>) -> u64 {
    frame.call().block_timestamp.saturating_mul(1_000).saturating_add(frame.rules().limits.observed_ahead_ms_max)
}

/// Loads a mapping, or returns `None` if it does not exist.
pub(super) fn load_decoder(frame: &mut Frame<'_>, mapping: B256) -> Result<Option<PayloadDecoder>> {
    unless_reverted(PayloadDecoder::load(frame, mapping))
}

pub(super) fn unless_reverted<T>(done: Result<T>) -> Result<Option<T>> {
    match done {
        Ok(done) => Ok(Some(done)),
        Err(PrecompileError::Revert(_)) => Ok(None),
        Err(error) => Err(error),
    }
}
