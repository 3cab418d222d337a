//! Turns a message into readings. The owner's node, the readers and the verifier of bundles all use this code.
use crate::{AHEAD_MS_MAX, DeviceKey, Message, Span};
use alloy_primitives::{B256, Bytes, keccak256};
use pervade_contracts::{DeviceMessage, IThings, OFFLINE_MAPPING, SigningDomain, digest};
use pervade_semantics::{DecodedPayload, EventTime, Observation, TimeSource};

/// The generation that a private device signs. A stream is registered only once.
const GENERATION: u64 = 1;

/// The reason why a committed message yields no readings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageFault {
    /// The signature is invalid or missing, or the device has no key with which to check it.
    Signature,
    /// The mapping is not defined, or rejects the payload.
    Payload,
    /// A reading lies outside the span that the owner has declared.
    Misdated,
}

/// The values that identify a signed message of a device. A later message with the same ones is a replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SignedId {
    sequence: u64,
    time_ms: u64,
}

/// A device that has a key, on one chain.
#[derive(Debug, Clone, Copy)]
pub struct Signer<'a> {
    /// The tag of the device, which it signs as its `thing`.
    pub tag: B256,
    /// The key that the tag binds.
    pub key: &'a DeviceKey,
    /// The chain.
    pub domain: SigningDomain,
}

/// The readings of a valid message.
#[derive(Default)]
pub struct Readings {
    /// The values.
    pub observations: Vec<Observation>,
    /// The identity of the message, if the device's signature covers the values and their times.
    pub signed: Option<SignedId>,
    /// Whether the message may have been counted before.
    pub possible_duplicate: bool,
}

impl Message {
    /// Returns the identity that the message's envelope claims, without checking the signature.
    pub fn claimed_id(&self) -> Option<SignedId> {
        self.envelope().map(|signed| SignedId { sequence: signed.sequence, time_ms: signed.observedAtMs })
    }

    /// Parses `thing ‖ sequence ‖ observedAtMs ‖ mappingId ‖ signature`.
    fn envelope(&self) -> Option<IThings::Message> {
        let (thing, rest) = self.signature.split_first_chunk()?;
        let (sequence, rest) = rest.split_first_chunk()?;
        let (time_ms, rest) = rest.split_first_chunk()?;
        let (mapping, signature) = rest.split_first_chunk()?;
        Some(IThings::Message {
            thing: B256::new(*thing),
            sequence: u64::from_be_bytes(*sequence),
            observedAtMs: u64::from_be_bytes(*time_ms),
            mappingId: B256::new(*mapping),
            payload: self.payload.clone(),
            signature: Bytes::copy_from_slice(signature),
        })
    }

    fn authenticate(&self, signer: Option<Signer<'_>>) -> Result<Option<SignedId>, MessageFault> {
        if signer.is_none() && self.signature.is_empty() {
            return Ok(None);
        }
        let (Signer { tag, key, domain }, envelope) = signer.zip(self.envelope()).ok_or(MessageFault::Signature)?;
        let signed = IThings::Message { thing: tag, mappingId: self.mapping, ..envelope };
        let digest = digest(&DeviceMessage::of(&signed, GENERATION, keccak256(&self.payload)), domain);
        if key.has_signed(digest, &signed.signature) { Ok(self.claimed_id()) } else { Err(MessageFault::Signature) }
    }

    fn has_mapping(&self) -> bool {
        !self.mapping.is_zero() && self.mapping != OFFLINE_MAPPING
    }

    /// Returns the span to declare. `decode` applies the message's mapping, given the message's time in Unix
    /// milliseconds.
    pub fn date(&self, decode: impl FnOnce(u64) -> Option<DecodedPayload>) -> Span {
        let observations = self.decode(self.claimed_id(), decode).unwrap_or_default().observations;
        observations.iter().map(|it| Span::at(it.time_ms)).reduce(Span::join).unwrap_or(Span::at(self.time_ms))
    }

    /// Checks the signature, decodes the payload as [`Self::date`] does, and checks the times against the declared span.
    /// The caller drops replays.
    ///
    /// # Errors
    /// Returns the reason why the message yields no readings.
    pub fn read(
        &self,
        declared: Span,
        signer: Option<Signer<'_>>,
        decode: impl FnOnce(u64) -> Option<DecodedPayload>,
    ) -> Result<Readings, MessageFault> {
        if !self.has_mapping() {
            return Ok(Readings::default());
        }
        let readings = self.decode(self.authenticate(signer)?, decode)?;
        let is_declared = readings.observations.iter().all(|it| declared.contains(Span::at(it.time_ms)));
        if is_declared { Ok(readings) } else { Err(MessageFault::Misdated) }
    }

    fn decode(
        &self,
        signed: Option<SignedId>,
        decode: impl FnOnce(u64) -> Option<DecodedPayload>,
    ) -> Result<Readings, MessageFault> {
        let latest_ms = self.time_ms.saturating_add(AHEAD_MS_MAX);
        let time = EventTime::of_message(signed.map_or(self.time_ms, |signed| signed.time_ms), self.time_ms);
        let decoded = decode(time.ms).filter(|it| !it.observations.is_empty() || it.rejected.is_empty());
        let mut observations = decoded.ok_or(MessageFault::Payload)?.observations;
        let mut uses_arrival = time.source == TimeSource::Fallback;
        for observation in &mut observations {
            if observation.time_ms > latest_ms {
                (observation.time_ms, observation.time_source, uses_arrival) =
                    (self.time_ms, TimeSource::Fallback, true);
            } else if observation.time_source == TimeSource::Message {
                observation.time_source = time.source;
            }
        }
        // Only the gateway attests the time of arrival, and a replay would have another one.
        let possible_duplicate = if signed.is_some() { uses_arrival } else { self.possible_duplicate };
        Ok(Readings { observations, signed: signed.filter(|_| !uses_arrival), possible_duplicate })
    }
}
