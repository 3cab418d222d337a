//! [`Recorder`]: the steps that all messages have in common, whichever function submits them.
use super::{
    IThings, Result, TrustLevel,
    entry::{FleetCache, StoredKey, Thing},
    observations::{ThingObservations, latest_ms, message_time},
    presence::{self, Presence},
    triggers::{AcceptedMessage, Inbox},
};
use crate::{
    Frame, PrecompileError, PrecompileRevert,
    semantics::{PayloadDecoder, Provenance, count_logs},
};
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolError;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    IPrecompile::{Limit, LimitExceeded},
    OFFLINE_MAPPING,
    batch::Stream,
    signers::Signer,
};
use std::collections::{BTreeMap, btree_map::Entry};

/// The class of a rejection. The discriminants are the codes of `publishBatch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RejectionCode {
    UnknownThing = 1,
    Replayed = 2,
    Future = 3,
    Signature = 4,
    Payload = 5,
    TooLong = 6,
    WrongStream = 7,
}

impl RejectionCode {
    pub(super) fn because<E: SolError>(self, error: &E) -> NotAccepted {
        NotAccepted::Rejected { code: self, cause: PrecompileRevert::new(error) }
    }

    pub(super) fn exceeds(self, limit: Limit, maximum: u64) -> NotAccepted {
        self.because(&LimitExceeded { limit, maximum: U256::from(maximum) })
    }

    /// Turns a revert into the rejection of the current message. The failed step must not have written anything.
    pub(super) fn on_revert(self, error: PrecompileError) -> NotAccepted {
        match error {
            PrecompileError::Revert(cause) => NotAccepted::Rejected { code: self, cause },
            other => NotAccepted::Failed(other),
        }
    }
}

/// The reason why a message is not accepted.
pub(super) enum NotAccepted {
    /// Only this message is affected.
    Rejected { code: RejectionCode, cause: PrecompileRevert },
    /// The whole call fails, for example because it is out of gas.
    Failed(PrecompileError),
}

impl From<PrecompileError> for NotAccepted {
    fn from(error: PrecompileError) -> Self {
        Self::Failed(error)
    }
}

/// The result of a step that can reject a message.
pub(super) type Checked<T> = std::result::Result<T, NotAccepted>;

/// The position of a message in its call, for `MessageRejected`.
pub(super) struct MessageIndex {
    pub(super) thing: B256,
    pub(super) sequence: u64,
    pub(super) index: u16,
}

impl NotAccepted {
    /// Emits `MessageRejected` and returns its code, or fails the call.
    pub(super) fn log(
        self,
        frame: &mut Frame<'_>,
        MessageIndex { thing, sequence, index }: MessageIndex,
    ) -> Result<u16> {
        match self {
            Self::Rejected { code, cause } => {
                let event = IThings::MessageRejected { thing, sequence, index, code: code as u16, reason: cause.data };
                frame.emit(THINGS_ADDRESS, &event).map(|()| event.code)
            }
            Self::Failed(error) => Err(error),
        }
    }
}

/// The content of a message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Content<'a> {
    pub(super) name: B256,
    pub(super) mapping: B256,
    /// The time that the device or gateway states, in Unix milliseconds.
    pub(super) time_ms: u64,
    pub(super) payload: &'a [u8],
}

impl Content<'_> {
    pub(super) fn has_mapping(&self) -> bool {
        !self.mapping.is_zero() && self.mapping != OFFLINE_MAPPING
    }

    /// Checks the limits on the payload's size and on the time.
    pub(super) fn check(&self, frame: &Frame<'_>) -> Checked<()> {
        if self.payload.len() > frame.rules().limits.payload_bytes_max {
            return Err(
                RejectionCode::TooLong.exceeds(Limit::PayloadBytes, frame.rules().limits.payload_bytes_max as u64)
            );
        }
        if self.time_ms > latest_ms(frame) {
            return Err(RejectionCode::Future.exceeds(Limit::ClockSkewMs, frame.rules().limits.observed_ahead_ms_max));
        }
        Ok(())
    }
}

/// The hash of the key that has signed a message, and the message's sequence number.
#[derive(Debug, Clone, Copy)]
pub(super) struct Origin {
    pub(super) key: B256,
    pub(super) sequence: u64,
}

/// Decodes and records the messages of one call. The data that they share is loaded and paid for once.
pub(super) struct Recorder<'a> {
    inbox: &'a mut Inbox,
    fleets: FleetCache,
    decoders: BTreeMap<B256, std::result::Result<PayloadDecoder, PrecompileRevert>>,
    /// The streams, keyed by the slot of the thing or of its fleet.
    streams: BTreeMap<U256, Option<Stream>>,
    /// The keys, by the slot of the thing.
    keys: BTreeMap<U256, Option<StoredKey>>,
    domain_separator: Option<B256>,
    /// The argument of `MessagesSigned` so far.
    signers: Vec<u8>,
}

impl<'a> Recorder<'a> {
    pub(super) fn new(inbox: &'a mut Inbox) -> Self {
        Self {
            inbox,
            fleets: FleetCache::default(),
            decoders: BTreeMap::new(),
            streams: BTreeMap::new(),
            keys: BTreeMap::new(),
            domain_separator: None,
            signers: Vec::new(),
        }
    }

    /// Makes room for `messages` more messages that are like the first one, so that no table has to grow for them.
    pub(super) fn reserve(&mut self, frame: &mut Frame<'_>, messages: usize, are_signed: bool) {
        // A message reads its thing and usually the state of a trigger. A signed one also reads its key and number.
        let slots_each = if are_signed { 5 } else { 2 };
        frame.reserve_slots(THINGS_ADDRESS, messages.saturating_mul(slots_each));
        frame.reserve_slots(SEMANTICS_ADDRESS, messages);
        if !self.inbox.is_empty() {
            self.inbox.reserve(messages);
        }
    }

    /// Ends the call's messages with `MessagesSigned`, if any was signed.
    pub(super) fn finish(self, frame: &mut Frame<'_>) -> Result<()> {
        if self.signers.is_empty() {
            return Ok(());
        }
        frame.emit(THINGS_ADDRESS, &IThings::MessagesSigned { signers: self.signers.into() })
    }

    /// Returns [`Thing::key`].
    pub(super) fn key_of(&mut self, frame: &mut Frame<'_>, thing: &Thing) -> Result<Option<&StoredKey>> {
        cached(&mut self.keys, thing.slot, || thing.key(frame)).map(|key| key.as_ref())
    }

    /// Returns the hash of the chain's EIP-712 domain.
    pub(super) fn domain_separator(&mut self, frame: &Frame<'_>) -> B256 {
        *self.domain_separator.get_or_insert_with(|| frame.call().domain.eip712().separator())
    }

    /// Loads a registered single thing or instance that is public.
    pub(super) fn find(&mut self, frame: &mut Frame<'_>, name: B256) -> Checked<Thing> {
        let thing = Thing::find_cached(frame, name, &mut self.fleets)?;
        let thing = thing.ok_or_else(|| RejectionCode::UnknownThing.because(&IThings::UnknownThing { thing: name }))?;
        thing.check_public(name).map_err(|error| RejectionCode::UnknownThing.on_revert(error))?;
        Ok(thing)
    }

    /// Returns [`Thing::stream`].
    pub(super) fn stream_of(&mut self, frame: &mut Frame<'_>, thing: &Thing) -> Result<Option<&Stream>> {
        cached(&mut self.streams, thing.settings().slot, || thing.stream(frame)).map(|stream| stream.as_ref())
    }

    /// Decodes the payload of a message. Returns `None` if the message has no mapping.
    pub(super) fn read(&mut self, frame: &mut Frame<'_>, content: Content<'_>) -> Checked<Option<ThingObservations>> {
        if !content.has_mapping() {
            return Ok(None);
        }
        let decoder =
            cached(&mut self.decoders, content.mapping, || match PayloadDecoder::load(frame, content.mapping) {
                Err(PrecompileError::Revert(cause)) => Ok(Err(cause)),
                loaded => loaded.map(Ok),
            })?;
        let decoder = decoder.clone().map_err(|cause| NotAccepted::Rejected { code: RejectionCode::Payload, cause })?;
        let time = message_time(frame, content.time_ms);
        let payload = decoder.read(frame, content.name, content.payload, time);
        let payload = payload.map_err(|error| RejectionCode::Payload.on_revert(error))?;
        Ok(Some(ThingObservations { decoder, payload }))
    }

    /// Decodes and records an unsigned message that enough gateways have attested.
    pub(super) fn attest(
        &mut self,
        frame: &mut Frame<'_>,
        thing: Thing,
        content: Content<'_>,
        possible_duplicate: bool,
    ) -> Checked<()> {
        let decoded = self.read(frame, content)?;
        let trust_level = thing.trust_level();
        // The mapping demands a signature, and the thing has no key with which to check it.
        if decoded.as_ref().is_some_and(|decoded| decoded.payload.signed.is_some()) {
            return Err(RejectionCode::Signature.because(&IThings::InvalidProof {}));
        }
        if decoded.as_ref().is_none_or(|decoded| decoded.payload.observations.is_empty()) {
            let event = IThings::MessageAttested {
                thing: content.name,
                payloadHash: frame.keccak(content.payload)?,
                timeMs: message_time(frame, content.time_ms).ms,
                trustLevel: trust_level,
                possibleDuplicate: possible_duplicate,
            };
            frame.emit(THINGS_ADDRESS, &event)?;
        }
        Ok(self.record(frame, thing, content, decoded, Provenance { trust_level, possible_duplicate }, 0)?)
    }

    /// Records a message whose signature and sequence number have been accepted.
    pub(super) fn record_signed(
        &mut self,
        frame: &mut Frame<'_>,
        thing: Thing,
        content: Content<'_>,
        decoded: Option<ThingObservations>,
        Origin { key, sequence }: Origin,
    ) -> Result<()> {
        let logs = decoded.as_ref().map_or(0, |decoded| count_logs(&decoded.payload));
        if logs == 0 {
            let event =
                IThings::Published { thing: content.name, sequence, payloadHash: frame.keccak(content.payload)? };
            frame.emit(THINGS_ADDRESS, &event)?;
        }
        self.signers.extend(Signer { sequence, key, logs: logs.try_into().unwrap_or(u16::MAX) }.encode());
        let provenance = Provenance { trust_level: TrustLevel::Device, possible_duplicate: false };
        self.record(frame, thing, content, decoded, provenance, sequence)
    }

    /// Updates the thing's presence, stores the message's observations and passes the message on to triggers.
    fn record(
        &mut self,
        frame: &mut Frame<'_>,
        mut thing: Thing,
        Content { name, mapping, time_ms, .. }: Content<'_>,
        decoded: Option<ThingObservations>,
        provenance: Provenance,
        sequence: u64,
    ) -> Result<()> {
        let time_ms = message_time(frame, time_ms).ms;
        presence::update(frame, name, &mut thing, Presence { is_offline: mapping == OFFLINE_MAPPING, time_ms })?;
        let recorded = decoded.map(|decoded| decoded.record(frame, name, &thing, provenance)).transpose()?;
        let Provenance { trust_level, possible_duplicate } = provenance;
        let message = AcceptedMessage { name, thing, mapping, trust_level, time_ms, sequence, possible_duplicate };
        self.inbox.add(message, recorded);
        Ok(())
    }
}

/// Returns the cached value for `key`, loading it on first use.
pub(super) fn cached<K: Ord, V>(
    known: &mut BTreeMap<K, V>,
    key: K,
    load: impl FnOnce() -> Result<V>,
) -> Result<&mut V> {
    Ok(match known.entry(key) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(load()?),
    })
}
