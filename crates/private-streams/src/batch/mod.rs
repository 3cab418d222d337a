//! Batches in memory: how they are built, cut to a scope, proven and verified. This module does no I/O.
mod chain;
#[cfg(test)]
pub(crate) mod tests;
mod verify;
mod wire;

pub use chain::{Commitment, Header, Tombstone};

use crate::{Definition, Device, DeviceMessage, Invalid, Message, limits::*};
use alloy_primitives::{Address, B256, Bytes};
use hmac::{Hmac, Mac};
use pervade_contracts::private::{self as hashes, MessageRef};
use sha2::Sha256;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The size of a seed. At 128 bits, guessing one is as hard as finding a collision of the hash function.
pub(crate) const SEED_BYTES: usize = 16;

/// The random secret from which the salts of one device's messages in one batch are derived.
pub(crate) type Seed = [u8; SEED_BYTES];

/// The devices that a reader gets of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scope {
    /// All devices.
    Whole,
    /// The devices with these tags.
    Devices(BTreeSet<B256>),
}

impl Scope {
    pub(crate) fn check(&self) -> Result<(), Invalid> {
        match self {
            Self::Whole => Ok(()),
            Self::Devices(tags) => Invalid::check("the number of devices in the scope", tags.len(), SCOPE_DEVICES_MAX),
        }
    }
}

/// All messages of a device in a batch, or their absence, with the proof against the committed root.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceProof {
    /// The batch.
    pub commitment: Commitment,
    /// The tag of the device.
    pub device: B256,
    /// The trie nodes from the root to the device's key.
    pub nodes: Vec<Bytes>,
    /// What the nodes show.
    pub presence: Presence,
}

/// What a batch has of a device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Presence {
    /// The device has no messages in the batch.
    Absent,
    /// The device had messages, which a tombstone covers.
    Erased {
        /// The value in the trie.
        value: B256,
    },
    /// The device has these messages.
    Present {
        /// The device.
        device: Device,
        /// The value in the trie.
        value: B256,
        /// The messages, in the order of their leaves.
        messages: Vec<SaltedMessage>,
    },
}

/// A message with what is needed to disclose it.
#[derive(Clone, PartialEq, Eq)]
pub struct SaltedMessage {
    /// The salt, which reveals nothing about those of other messages.
    pub salt: B256,
    /// The hash of the salt and the message.
    pub leaf: B256,
    /// The message.
    pub message: Message,
}

impl fmt::Debug for SaltedMessage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SaltedMessage").field("leaf", &self.leaf).finish_non_exhaustive()
    }
}

/// The messages of one device in a batch.
#[derive(Clone)]
pub(crate) struct DeviceMessages {
    pub device: Device,
    pub seed: Seed,
    pub messages: Vec<Message>,
}

/// The hashes that tie entries to the root when other entries are missing.
#[derive(Clone, Default)]
pub(crate) struct Evidence {
    /// The trie value of each erased device, by tag. Its tombstone has already made the tag public.
    pub erased: BTreeMap<B256, B256>,
    /// The trie proof of each device in a scope, by tag.
    pub proofs: BTreeMap<B256, Vec<Bytes>>,
}

impl Evidence {
    pub fn is_empty(&self) -> bool {
        self.erased.is_empty() && self.proofs.is_empty()
    }
}

/// A batch, or its part for some devices.
#[derive(Clone, Default)]
pub(crate) struct Contents {
    pub entries: Vec<DeviceMessages>,
    pub evidence: Evidence,
}

impl Contents {
    /// Groups a gateway's messages by device, and draws their seeds.
    pub fn build(
        definition: &Definition,
        gateway: Address,
        sequence: u64,
        mut messages: Vec<DeviceMessage>,
    ) -> Result<(Header, Self), Invalid> {
        let times = || messages.iter().map(|message| message.message.time_ms);
        let (first_ms, last_ms) = times().min().zip(times().max()).ok_or(Invalid::Empty)?;
        if first_ms / HOUR_MS != last_ms / HOUR_MS {
            return Err(Invalid::SeveralHours);
        }
        // The sort is stable, so each device keeps the order of its messages.
        messages.sort_by(|a, b| a.device_id.cmp(&b.device_id));
        let (stream, mut contents) = (definition.stream(), Self::default());
        for DeviceMessage { device_id, message } in messages {
            match contents.entries.last_mut().filter(|entry| entry.device.id == device_id) {
                Some(entry) => entry.messages.push(message),
                None => {
                    let device = definition.device_in(stream, device_id);
                    device.check(stream)?;
                    contents.entries.push(DeviceMessages { device, seed: rand::random(), messages: vec![message] });
                }
            }
        }
        let count = contents.check_limits()? as u32;
        let mut header = Header { gateway, sequence, root: B256::ZERO, count, first_ms, last_ms };
        header.root = hashes::root(contents.trie_entries(&header));
        Ok((header, contents))
    }

    /// Keeps only what concerns some devices.
    pub fn retain(&mut self, is_kept: impl Fn(B256) -> bool) {
        self.entries.retain(|entry| is_kept(entry.device.tag));
        self.evidence.erased.retain(|tag, _| is_kept(*tag));
        self.evidence.proofs.retain(|tag, _| is_kept(*tag));
    }

    /// Replaces the entries of these devices with their trie values.
    pub fn erase(&mut self, devices: &BTreeSet<B256>) {
        for entry in self.entries.extract_if(.., |entry| devices.contains(&entry.device.tag)) {
            self.evidence.erased.insert(entry.device.tag, entry_value(&entry.seed, &entry.messages));
        }
    }

    /// Returns the trie proofs of some devices. The contents must be the whole batch.
    pub fn prove(&self, header: &Header, devices: &BTreeSet<B256>) -> BTreeMap<B256, Vec<Bytes>> {
        let keys: Vec<_> = devices.iter().map(|tag| header.key_of(*tag)).collect();
        devices.iter().copied().zip(hashes::proofs(self.trie_entries(header), &keys).1).collect()
    }

    /// Converts contents whose scope is exactly `device`.
    pub fn into_proof(mut self, commitment: Commitment, device: B256) -> DeviceProof {
        let presence = match (self.entries.pop(), self.evidence.erased.remove(&device)) {
            (Some(DeviceMessages { device, seed, messages }), _) => {
                let (salts, leaves): (Vec<_>, Vec<_>) = salted_leaves(&seed, &messages).unzip();
                let value = hashes::device_value(&leaves);
                let salted = salts.into_iter().zip(leaves).zip(messages);
                let messages = salted.map(|((salt, leaf), message)| SaltedMessage { salt, leaf, message }).collect();
                Presence::Present { device, value, messages }
            }
            (None, Some(value)) => Presence::Erased { value },
            (None, None) => Presence::Absent,
        };
        DeviceProof { commitment, device, nodes: self.evidence.proofs.remove(&device).unwrap_or_default(), presence }
    }

    /// Returns the tag and the trie value of each device.
    fn values(&self) -> impl Iterator<Item = (B256, B256)> {
        let live = self.entries.iter().map(|entry| (entry.device.tag, entry_value(&entry.seed, &entry.messages)));
        live.chain(self.evidence.erased.iter().map(|(tag, value)| (*tag, *value)))
    }

    fn trie_entries(&self, header: &Header) -> impl Iterator<Item = (B256, B256)> {
        self.values().map(|(tag, value)| (header.key_of(tag), value))
    }
}

/// Returns the trie value of a device.
pub(crate) fn entry_value(seed: &Seed, messages: &[Message]) -> B256 {
    hashes::device_value(&salted_leaves(seed, messages).map(|(_, leaf)| leaf).collect::<Vec<_>>())
}

/// Returns the salt and the leaf of each message. The salt is HMAC-SHA-256 of the message's index under the seed.
fn salted_leaves(seed: &Seed, messages: &[Message]) -> impl Iterator<Item = (B256, B256)> {
    // HMAC pads a short key with zeros (RFC 2104). Doing so here selects the constructor that cannot fail.
    let mut key = [0; 64];
    key[..SEED_BYTES].copy_from_slice(seed);
    let mac = Hmac::<Sha256>::new(&key.into());
    messages.iter().zip(0..=u8::MAX).map(move |(message, index)| {
        let salt = B256::new(mac.clone().chain_update([index]).finalize().into_bytes().into());
        (salt, hashes::leaf(salt, message.into()))
    })
}

impl<'a> From<&'a Message> for MessageRef<'a> {
    fn from(message: &'a Message) -> Self {
        let Message { time_ms, mapping, possible_duplicate, ref payload, ref signature } = *message;
        Self { time_ms, mapping, possible_duplicate, payload, signature }
    }
}
