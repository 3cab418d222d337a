//! Decodes a thing's payloads and converts the observations to the form that triggers evaluate.
use super::{Result, TrustLevel};
use crate::{
    Frame, PrecompileError,
    semantics::{PayloadDecoder, future_time},
};
use alloy_primitives::{B256, I256};
use pervade_chainspec::params::OBSERVED_AHEAD_MS_MAX;
use pervade_semantics::{ValueKind, ValueRejected};

/// An observation whose source is a thing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observation {
    /// The subject, which is the thing itself or another thing that it encountered.
    pub subject: B256,
    /// The model that defines the property.
    pub model: B256,
    /// The keccak256 hash of the property's IRI.
    pub property: B256,
    /// Whether `number` is a packed position.
    pub is_position: bool,
    /// The value in units of 10^`exponent`.
    pub number: I256,
    /// The decimal exponent of `number`.
    pub exponent: i8,
    /// The time of the observation in Unix milliseconds.
    pub time_ms: u64,
}

/// The observations of one payload, with the mapping that decoded them and the payload's hash.
pub(super) struct ThingObservations {
    pub(super) decoder: PayloadDecoder,
    pub(super) payload: pervade_semantics::DecodedPayload,
    pub(super) payload_hash: B256,
}

impl ThingObservations {
    /// Decodes a thing's payload. Returns `None` if the mapping does not exist or rejects the payload, or if all
    /// observations lie in the future.
    pub(super) fn read(
        frame: &mut Frame<'_>,
        thing: B256,
        mapping: B256,
        payload: &[u8],
        default_time_ms: u64,
    ) -> Result<Option<Self>> {
        let Some(decoder) = load_decoder(frame, mapping)? else { return Ok(None) };
        let payload_hash = frame.keccak(payload)?;
        Self::read_with(frame, thing, decoder, payload, payload_hash, default_time_ms)
    }

    /// Decodes a payload with a loaded mapping. Observations that lie in the future become rejected values.
    pub(super) fn read_with(
        frame: &mut Frame<'_>,
        thing: B256,
        decoder: PayloadDecoder,
        payload: &[u8],
        payload_hash: B256,
        default_time_ms: u64,
    ) -> Result<Option<Self>> {
        let Some(mut decoded) = unless_reverted(decoder.read(frame, thing, payload, default_time_ms))? else {
            return Ok(None);
        };
        let (latest_ms, was_empty) = (latest_ms(frame), decoded.observations.is_empty());
        for ahead in decoded.observations.extract_if(.., |observation| observation.time_ms > latest_ms) {
            let reason = future_time();
            decoded.rejected.push(ValueRejected { rule: String::new(), property: ahead.property, reason });
        }
        Ok((was_empty || !decoded.observations.is_empty()).then_some(Self { decoder, payload: decoded, payload_hash }))
    }

    /// Returns whether any observation lies further in the future than the allowed clock skew.
    pub(super) fn is_ahead(&self, frame: &Frame<'_>) -> bool {
        let latest_ms = latest_ms(frame);
        self.payload.observations.iter().any(|observation| observation.time_ms > latest_ms)
    }

    /// Stores the observations as the thing's latest values, and returns them for trigger evaluation, oldest first.
    pub(super) fn record(
        &self,
        frame: &mut Frame<'_>,
        thing: B256,
        trust_level: TrustLevel,
    ) -> Result<Vec<Observation>> {
        self.decoder.record(frame, thing, &self.payload, self.payload_hash, trust_level as u8)?;
        let model = self.decoder.model();
        let convert = |observation: &pervade_semantics::Observation| Observation {
            subject: observation.subject,
            model,
            property: observation.property,
            is_position: observation.kind == ValueKind::Position,
            number: observation.number,
            exponent: observation.exponent,
            time_ms: observation.time_ms,
        };
        let mut observations: Vec<_> = self.payload.observations.iter().map(convert).collect();
        observations.sort_by_key(|observation| observation.time_ms);
        Ok(observations)
    }
}

/// Returns the latest acceptable observation time in Unix milliseconds.
pub(super) fn latest_ms(frame: &Frame<'_>) -> u64 {
    frame.call().block_timestamp.saturating_mul(1_000).saturating_add(OBSERVED_AHEAD_MS_MAX)
}

/// Loads a mapping, or returns `None` if it does not exist.
pub(super) fn load_decoder(frame: &mut Frame<'_>, mapping: B256) -> Result<Option<PayloadDecoder>> {
    unless_reverted(PayloadDecoder::load(frame, mapping))
}

fn unless_reverted<T>(done: Result<T>) -> Result<Option<T>> {
    match done {
        Ok(done) => Ok(Some(done)),
        Err(PrecompileError::Revert(_)) => Ok(None),
        Err(error) => Err(error),
    }
}
