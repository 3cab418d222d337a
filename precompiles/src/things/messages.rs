//! Messages from things: signed, numbered, accepted once each in any order.
//!
//! The sequences that were seen are bits: sequence s of generation g is bit `s & 255` of the word at
//! `keccak256((s >> 8) . keccak256(g . thing + 6))`. So that nobody fills the state with words of one bit, the
//! relayer pays for the slot.
use super::{
    IThings, Result, Voucher, custom,
    entry::{SEQUENCES, Thing},
    observations::{Said, latest_ms, load_reader},
    quorum::{Counted, Voter},
    signatures::{digest_in, signed_by},
    triggers, vouching,
};
use crate::{Frame, PrecompileError, semantics::Reader, slots::offset};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::{
    BATCH_MESSAGES_MAX, OBSERVED_AHEAD_MS_MAX, PAYLOAD_BYTES_MAX, SIGNATURE_BYTES_MAX, THINGS_ADDRESS,
};
use pervade_contracts::{DeviceMessage, OFFLINE_MAPPING};
use pervade_evidence::PublicKey;
use std::collections::{BTreeMap, btree_map::Entry};

/// Why a message was not accepted; the numbers of `publishBatch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Refusal {
    UnknownThing = 1,
    Replayed = 2,
    Future = 3,
    Signature = 4,
    Payload = 5,
    TooLong = 6,
}

impl Refusal {
    fn error(self, message: &IThings::Message) -> PrecompileError {
        let exceeded = |what: &str, limit: usize| {
            custom(&IThings::LimitExceeded { what: what.to_owned(), limit: U256::from(limit) })
        };
        match self {
            Self::UnknownThing => custom(&IThings::UnknownThing { thing: message.thing }),
            Self::Replayed => custom(&IThings::Replayed { sequence: message.sequence }),
            Self::Future => {
                PrecompileError::reason(format!("observed more than {OBSERVED_AHEAD_MS_MAX} ms after the block"))
            }
            Self::Signature => custom(&IThings::InvalidProof {}),
            Self::Payload => {
                PrecompileError::reason("the mapping does not read the payload, or reads a time in the future from it")
            }
            Self::TooLong if message.payload.len() > PAYLOAD_BYTES_MAX => exceeded("payload", PAYLOAD_BYTES_MAX),
            Self::TooLong => exceeded("signature", SIGNATURE_BYTES_MAX),
        }
    }
}

pub(super) fn publish(frame: &mut Frame<'_>, call: IThings::publishCall) -> Result<IThings::publishReturn> {
    match Batch::default().accept(frame, &call.message)? {
        None => Ok(IThings::publishReturn {}),
        Some(refusal) => Err(refusal.error(&call.message)),
    }
}

pub(super) fn publish_batch(frame: &mut Frame<'_>, call: IThings::publishBatchCall) -> Result<Vec<u16>> {
    if call.messages.len() > BATCH_MESSAGES_MAX {
        let limit = U256::from(BATCH_MESSAGES_MAX);
        return Err(custom(&IThings::LimitExceeded { what: "messages".to_owned(), limit }));
    }
    let mut codes = Vec::with_capacity(call.messages.len());
    let mut batch = Batch::default();
    for message in &call.messages {
        let code = batch.accept(frame, message)?.map_or(0, |refusal| refusal as u16);
        if code != 0 {
            let (thing, sequence) = (message.thing, message.sequence);
            frame.emit(THINGS_ADDRESS, &IThings::Skipped { thing, sequence, code })?;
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
    if call.things.len() > BATCH_MESSAGES_MAX {
        let limit = U256::from(BATCH_MESSAGES_MAX);
        return Err(custom(&IThings::LimitExceeded { what: "messages".to_owned(), limit }));
    }
    if call.things.len() != call.sequences.len() {
        return Err(PrecompileError::reason("there is a sequence for each thing"));
    }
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

/// What the messages of one call have in common is read, and paid for, once.
#[derive(Default)]
struct Batch {
    readers: BTreeMap<B256, Option<Reader>>,
    keys: BTreeMap<B256, Option<PublicKey>>,
    /// By the slot of a thing, or of its fleet.
    voters: BTreeMap<U256, Option<Voter>>,
}

impl Batch {
    /// Of a message that is refused nothing is written but a gateway's vote.
    fn accept(&mut self, frame: &mut Frame<'_>, message: &IThings::Message) -> Result<Option<Refusal>> {
        if message.payload.len() > PAYLOAD_BYTES_MAX || message.signature.len() > SIGNATURE_BYTES_MAX {
            return Ok(Some(Refusal::TooLong));
        }
        let Some(thing) = Thing::find(frame, message.thing)? else { return Ok(Some(Refusal::UnknownThing)) };
        if message.observedAtMs > latest_ms(frame) {
            return Ok(Some(Refusal::Future));
        }
        match message.signature.is_empty() {
            true => self.accept_vouched(frame, thing, message),
            false => self.accept_signed(frame, thing, message),
        }
    }

    fn accept_signed(
        &mut self,
        frame: &mut Frame<'_>,
        thing: Thing,
        message: &IThings::Message,
    ) -> Result<Option<Refusal>> {
        let (slot, bit) = sequence_bit(frame, &thing, message.sequence)?;
        let seen = frame.load(THINGS_ADDRESS, slot)?;
        if !(seen & bit).is_zero() {
            return Ok(Some(Refusal::Replayed));
        }
        let payload_hash = frame.keccak(&message.payload)?;
        let Some(key) = once(&mut self.keys, message.thing, || thing.key(frame))? else {
            return Ok(Some(Refusal::Signature));
        };
        let digest = digest_in(frame, &DeviceMessage::of(message, thing.generation(), payload_hash))?;
        if !signed_by(frame, key, digest, &message.signature)? {
            return Ok(Some(Refusal::Signature));
        }
        let Some(said) = self.read(frame, (message, payload_hash), message.observedAtMs)? else {
            return Ok(Some(Refusal::Payload));
        };
        frame.store(THINGS_ADDRESS, slot, seen | bit)?;
        let event = IThings::Published { thing: message.thing, sequence: message.sequence, payloadHash: payload_hash };
        frame.emit(THINGS_ADDRESS, &event)?;
        spread(frame, (thing, message), said.as_ref(), (Counted::at(message.observedAtMs), Voucher::Thing))?;
        Ok(None)
    }

    fn accept_vouched(
        &mut self,
        frame: &mut Frame<'_>,
        thing: Thing,
        message: &IThings::Message,
    ) -> Result<Option<Refusal>> {
        let Some(voter) = *once(&mut self.voters, thing.settings().slot, || vouching::voter(frame, &thing))? else {
            return Ok(Some(Refusal::Signature));
        };
        let payload_hash = frame.keccak(&message.payload)?;
        let (gateway, sequence) = (frame.call().caller, message.sequence);
        let event =
            |voucher| IThings::Vouched { thing: message.thing, payloadHash: payload_hash, gateway, voucher, sequence };
        let Some(counted) = vouching::vote(frame, (&thing, voter), (message, payload_hash))? else {
            frame.emit(THINGS_ADDRESS, &event(Voucher::None))?;
            return Ok(None);
        };
        let Some(said) = self.read(frame, (message, payload_hash), counted.time_ms)? else {
            return Ok(Some(Refusal::Payload));
        };
        frame.emit(THINGS_ADDRESS, &event(thing.voucher()))?;
        spread(frame, (thing, message), said.as_ref(), (counted, thing.voucher()))?;
        Ok(None)
    }

    /// What a message says; `None`: its mapping refuses it. Without a mapping the payload is bytes, which say nothing but that they
    /// were published.
    fn read(
        &mut self,
        frame: &mut Frame<'_>,
        (message, payload_hash): (&IThings::Message, B256),
        time_ms: u64,
    ) -> Result<Option<Option<Said>>> {
        let mapping = message.mappingId;
        if mapping.is_zero() || mapping == OFFLINE_MAPPING {
            return Ok(Some(None));
        }
        let Some(reader) = once(&mut self.readers, mapping, || load_reader(frame, mapping))? else { return Ok(None) };
        Ok(Said::read_with(frame, message.thing, reader.clone(), (&message.payload, payload_hash), time_ms)?.map(Some))
    }
}

fn once<K: Ord, V>(known: &mut BTreeMap<K, V>, key: K, load: impl FnOnce() -> Result<V>) -> Result<&V> {
    Ok(match known.entry(key) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(load()?),
    })
}

/// Keeps what a message says, and lets those look who watch its thing.
fn spread(
    frame: &mut Frame<'_>,
    (mut thing, message): (Thing, &IThings::Message),
    said: Option<&Said>,
    (Counted { time_ms, is_late }, voucher): (Counted, Voucher),
) -> Result<()> {
    let offline = message.mappingId == OFFLINE_MAPPING;
    if offline != thing.is_offline() && !is_late {
        thing.set_offline(frame, offline)?;
        frame.emit(THINGS_ADDRESS, &IThings::PresenceChanged { thing: message.thing, offline })?;
    }
    let speaker = triggers::Speaker::new(message.thing, thing);
    triggers::published(frame, &speaker, (time_ms, voucher))?;
    let Some(said) = said else { return Ok(()) };
    let observations = said.keep(frame, message.thing, voucher)?;
    triggers::observe(frame, &speaker, &observations, voucher)
}

fn sequence_bit(frame: &mut Frame<'_>, thing: &Thing, sequence: u64) -> Result<(U256, U256)> {
    let words = frame.mapping_of(offset(thing.slot, SEQUENCES), U256::from(thing.generation()))?;
    let slot = frame.mapping_of(words, U256::from(sequence >> 8))?;
    let place = usize::try_from(sequence & 0xff).unwrap_or_default();
    Ok((slot, U256::ONE.wrapping_shl(place)))
}
