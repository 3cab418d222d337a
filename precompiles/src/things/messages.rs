//! Publishes messages. A signed message is accepted once per sequence number, in any order.
//!
//! Used sequence numbers are stored as a bitmap. Sequence number s of generation g is bit `s & 255` of the word at
//! `keccak256((s >> 8) . keccak256(g . thing + 6))`. The sender pays for each new slot, which discourages filling the
//! state with sparse words.
use super::{
    IThings, Result, TrustLevel, attestations, custom,
    entry::{SEQUENCES, Thing},
    observations::{ThingObservations, latest_ms, load_decoder, message_time},
    quorum::{Accepted, Voter},
    signatures::{digest_in, signed_by},
    triggers::{AcceptedMessage, Inbox},
};
use crate::{
    Frame, PrecompileError,
    error::{check_limit, check_same_length, limit_exceeded},
    semantics::PayloadDecoder,
    slots::offset,
};
use alloy_primitives::{B256, U256};
use pervade_attestation::PublicKey;
use pervade_chainspec::params::{
    BATCH_MESSAGES_MAX, OBSERVED_AHEAD_MS_MAX, PAYLOAD_BYTES_MAX, SIGNATURE_BYTES_MAX, THINGS_ADDRESS,
};
use pervade_contracts::{DeviceMessage, IPrecompile::Limit, OFFLINE_MAPPING};
use std::collections::{BTreeMap, btree_map::Entry};

/// The reason why a message is rejected. The discriminants are the codes of `publishBatch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rejection {
    UnknownThing = 1,
    Replayed = 2,
    Future = 3,
    Signature = 4,
    Payload = 5,
    TooLong = 6,
}

impl Rejection {
    fn error(self, message: &IThings::Message) -> PrecompileError {
        match self {
            Self::UnknownThing => custom(&IThings::UnknownThing { thing: message.thing }),
            Self::Replayed => custom(&IThings::Replayed { sequence: message.sequence }),
            Self::Future => limit_exceeded(Limit::ClockSkewMs, OBSERVED_AHEAD_MS_MAX),
            Self::Signature => custom(&IThings::InvalidProof {}),
            Self::Payload => custom(&IThings::PayloadRejected { mappingId: message.mappingId }),
            Self::TooLong if message.payload.len() > PAYLOAD_BYTES_MAX => {
                limit_exceeded(Limit::PayloadBytes, PAYLOAD_BYTES_MAX)
            }
            Self::TooLong => limit_exceeded(Limit::SignatureBytes, SIGNATURE_BYTES_MAX),
        }
    }
}

pub(super) fn publish(
    frame: &mut Frame<'_>,
    call: IThings::publishCall,
    inbox: &mut Inbox,
) -> Result<IThings::publishReturn> {
    match Batch::new(inbox).accept(frame, &call.message)? {
        None => Ok(IThings::publishReturn {}),
        Some(rejection) => Err(rejection.error(&call.message)),
    }
}

pub(super) fn publish_batch(
    frame: &mut Frame<'_>,
    call: IThings::publishBatchCall,
    inbox: &mut Inbox,
) -> Result<Vec<u16>> {
    check_limit(Limit::BatchItems, call.messages.len(), BATCH_MESSAGES_MAX)?;
    let mut codes = Vec::with_capacity(call.messages.len());
    let mut batch = Batch::new(inbox);
    for message in &call.messages {
        let code = batch.accept(frame, message)?.map_or(0, |rejection| rejection as u16);
        if code != 0 {
            let (thing, sequence) = (message.thing, message.sequence);
            frame.emit(THINGS_ADDRESS, &IThings::MessageRejected { thing, sequence, code })?;
        }
        codes.push(code);
    }
    Ok(codes)
}

pub(super) fn is_published(frame: &mut Frame<'_>, call: IThings::isPublishedCall) -> Result<bool> {
    let thing = Thing::load(frame, call.thing)?;
    let (slot, bit) = sequence_bit(frame, &thing, call.sequence)?;
    Ok(!(frame.load(THINGS_ADDRESS, slot)? & bit).is_zero())
}

pub(super) fn are_published(frame: &mut Frame<'_>, call: IThings::arePublishedCall) -> Result<Vec<bool>> {
    check_limit(Limit::BatchItems, call.things.len(), BATCH_MESSAGES_MAX)?;
    check_same_length(call.things.len(), call.sequences.len())?;
    let mut published = Vec::with_capacity(call.things.len());
    for (id, sequence) in call.things.into_iter().zip(call.sequences) {
        published.push(match Thing::find(frame, id)? {
            Some(thing) => {
                let (slot, bit) = sequence_bit(frame, &thing, sequence)?;
                !(frame.load(THINGS_ADDRESS, slot)? & bit).is_zero()
            }
            None => false,
        });
    }
    Ok(published)
}

pub(super) fn is_offline(frame: &mut Frame<'_>, call: IThings::isOfflineCall) -> Result<bool> {
    Ok(Thing::load_any(frame, call.thing)?.is_offline())
}

/// Caches the data that the messages of one call share, so that it is loaded and paid for once.
struct Batch<'a> {
    inbox: &'a mut Inbox,
    decoders: BTreeMap<B256, Option<PayloadDecoder>>,
    keys: BTreeMap<B256, Option<PublicKey>>,
    /// The caller's voting rights, keyed by the slot of the thing or of its fleet.
    voters: BTreeMap<U256, Option<Voter>>,
}

impl<'a> Batch<'a> {
    fn new(inbox: &'a mut Inbox) -> Self {
        Self { inbox, decoders: BTreeMap::new(), keys: BTreeMap::new(), voters: BTreeMap::new() }
    }

    /// Processes one message and returns the reason if it is rejected. A rejected message writes nothing except a
    /// gateway's vote.
    fn accept(&mut self, frame: &mut Frame<'_>, message: &IThings::Message) -> Result<Option<Rejection>> {
        if message.payload.len() > PAYLOAD_BYTES_MAX || message.signature.len() > SIGNATURE_BYTES_MAX {
            return Ok(Some(Rejection::TooLong));
        }
        let Some(thing) = Thing::find(frame, message.thing)? else { return Ok(Some(Rejection::UnknownThing)) };
        if message.observedAtMs > latest_ms(frame) {
            return Ok(Some(Rejection::Future));
        }
        match message.signature.is_empty() {
            true => self.accept_attested(frame, thing, message),
            false => self.accept_signed(frame, thing, message),
        }
    }

    fn accept_signed(
        &mut self,
        frame: &mut Frame<'_>,
        thing: Thing,
        message: &IThings::Message,
    ) -> Result<Option<Rejection>> {
        let (slot, bit) = sequence_bit(frame, &thing, message.sequence)?;
        let seen = frame.load(THINGS_ADDRESS, slot)?;
        if !(seen & bit).is_zero() {
            return Ok(Some(Rejection::Replayed));
        }
        let payload_hash = frame.keccak(&message.payload)?;
        let Some(key) = cached(&mut self.keys, message.thing, || thing.key(frame))? else {
            return Ok(Some(Rejection::Signature));
        };
        let digest = digest_in(frame, &DeviceMessage::of(message, thing.generation(), payload_hash))?;
        if !signed_by(frame, key, digest, &message.signature)? {
            return Ok(Some(Rejection::Signature));
        }
        let decoded = match self.read(frame, message, payload_hash, message.observedAtMs)? {
            Payload::Opaque => None,
            Payload::Decoded(decoded) => Some(decoded),
            Payload::Rejected => return Ok(Some(Rejection::Payload)),
        };
        frame.store(THINGS_ADDRESS, slot, seen | bit)?;
        let event = IThings::Published { thing: message.thing, sequence: message.sequence, payloadHash: payload_hash };
        frame.emit(THINGS_ADDRESS, &event)?;
        self.record(frame, thing, message, decoded.as_ref(), Accepted::at(message.observedAtMs), TrustLevel::Device)?;
        Ok(None)
    }

    fn accept_attested(
        &mut self,
        frame: &mut Frame<'_>,
        thing: Thing,
        message: &IThings::Message,
    ) -> Result<Option<Rejection>> {
        let Some(voter) = *cached(&mut self.voters, thing.settings().slot, || attestations::voter(frame, &thing))?
        else {
            return Ok(Some(Rejection::Signature));
        };
        let payload_hash = frame.keccak(&message.payload)?;
        let (gateway, sequence) = (frame.call().caller, message.sequence);
        let event = |trust_level| IThings::GatewayAttested {
            thing: message.thing,
            payloadHash: payload_hash,
            gateway,
            trustLevel: trust_level,
            sequence,
        };
        let Some(accepted) = attestations::vote(frame, &thing, voter, message, payload_hash)? else {
            frame.emit(THINGS_ADDRESS, &event(TrustLevel::None))?;
            return Ok(None);
        };
        let decoded = match self.read(frame, message, payload_hash, accepted.time_ms)? {
            Payload::Opaque => None,
            Payload::Decoded(decoded) => Some(decoded),
            Payload::Rejected => return Ok(Some(Rejection::Payload)),
        };
        frame.emit(THINGS_ADDRESS, &event(thing.trust_level()))?;
        self.record(frame, thing, message, decoded.as_ref(), accepted, thing.trust_level())?;
        Ok(None)
    }

    /// Updates the thing's presence, stores the message's observations and passes the message on to triggers.
    fn record(
        &mut self,
        frame: &mut Frame<'_>,
        mut thing: Thing,
        message: &IThings::Message,
        decoded: Option<&ThingObservations>,
        Accepted { time_ms, is_late }: Accepted,
        trust_level: TrustLevel,
    ) -> Result<()> {
        let (name, mapping) = (message.thing, message.mappingId);
        let offline = mapping == OFFLINE_MAPPING;
        if offline != thing.is_offline() && !is_late {
            thing.set_offline(frame, offline)?;
            frame.emit(THINGS_ADDRESS, &IThings::PresenceChanged { thing: name, offline })?;
        }
        if let Some(decoded) = decoded {
            decoded.record(frame, name, trust_level)?;
        }
        let time_ms = message_time(frame, time_ms).ms;
        self.inbox.add(AcceptedMessage { name, thing, mapping, trust_level, time_ms }, decoded);
        Ok(())
    }

    /// Decodes the payload of a message with its mapping.
    fn read(
        &mut self,
        frame: &mut Frame<'_>,
        message: &IThings::Message,
        payload_hash: B256,
        time_ms: u64,
    ) -> Result<Payload> {
        let mapping = message.mappingId;
        if mapping.is_zero() || mapping == OFFLINE_MAPPING {
            return Ok(Payload::Opaque);
        }
        let Some(decoder) = cached(&mut self.decoders, mapping, || load_decoder(frame, mapping))? else {
            return Ok(Payload::Rejected);
        };
        let decoded =
            ThingObservations::read(frame, message.thing, decoder.clone(), &message.payload, payload_hash, time_ms)?;
        Ok(decoded.map_or(Payload::Rejected, Payload::Decoded))
    }
}

/// The result of decoding a message's payload.
enum Payload {
    /// The message has no mapping, so it yields no observations.
    Opaque,
    Decoded(ThingObservations),
    /// The mapping does not exist or rejects the payload.
    Rejected,
}

/// Returns the cached value for `key`, loading it on first use.
fn cached<K: Ord, V>(known: &mut BTreeMap<K, V>, key: K, load: impl FnOnce() -> Result<V>) -> Result<&V> {
    Ok(match known.entry(key) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(load()?),
    })
}

fn sequence_bit(frame: &mut Frame<'_>, thing: &Thing, sequence: u64) -> Result<(U256, U256)> {
    let words = frame.mapping_of(offset(thing.slot, SEQUENCES), U256::from(thing.generation()))?;
    let slot = frame.mapping_of(words, U256::from(sequence >> 8))?;
    let position = usize::try_from(sequence & 0xff).unwrap_or_default();
    Ok((slot, U256::ONE.wrapping_shl(position)))
}
