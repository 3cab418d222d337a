//! The hashes and proofs of private streams. `docs/specification/private-streams.md` specifies them.
//!
//! ```text
//! secret, ID ──► device salt ──► blinded ID ──► stream        (a single thing, or a fleet)
//!                            └─► tag ──► trie key ──┐          (an instance of a fleet)
//! salt, message ──► leaf ──► device value ──────────┴──► root
//! ```
mod device_list;
mod edge;
mod hold_history;
pub mod layout;
mod period;
#[cfg(test)]
mod tests;
mod trie;

pub use crate::IPrivateStreams::{BatchHeader, PrivateStream, Reporting, SparedDays, Tombstone};
pub use crate::ISettlement::ListedDevice;
pub use device_list::{
    COMPARED_DEVICES_MAX, DeviceLists, LIST_PAGES_MAX, PAGE_DEVICES_MAX, device_list_id, device_page_hash,
    device_pages, is_device_list, pages_cover,
};
pub use edge::{Edge, NEIGHBOR_COPIES_MAX, NEIGHBOR_SECONDS_MAX, Side, reaches_far};
pub use hold_history::{DEVICE_EXCEPTIONS_MAX, HoldHistory};
pub use period::Period;
pub use trie::{
    PROOF_NODE_BYTES_MAX, PROOF_NODES_MAX, ProofError, TrieNodes, look_up, proof, proofs, root, trie_nodes, verify,
};

use crate::DeviceMessage;
use alloc::{format, string::String};
use alloy_primitives::{Address, B256, Keccak256, U256};
use core::ops::RangeInclusive;
use layout::{TOMBSTONE_BITS, narrow, pack, unpack};

/// The start of the on-chain ID of every private stream.
pub const ID_PREFIX: &str = "urn:pervade:private:";
/// The maximum number of messages of one device in a batch. A proof lists all of their leaves.
pub const DEVICE_MESSAGES_MAX: usize = 256;
/// The length of an hour in milliseconds.
pub const HOUR_MS: u64 = 3_600_000;
/// The length of a day in seconds. A UTC day is the unit of erasure.
pub const DAY_SECONDS: u64 = 86_400;

// Each hash that serves as an identifier has a prefix of its own, so an owner cannot make it equal another identifier.
const SALT_DOMAIN: &[u8] = b"pervade.salt";
const ID_DOMAIN: &[u8] = b"pervade.id";
const TAG_DOMAIN: &[u8] = b"pervade.tag";
const KEY_DOMAIN: &[u8] = b"pervade.key";
const DEFINITION_DOMAIN: &[u8] = b"pervade.definition";

fn hash(parts: &[&[u8]]) -> B256 {
    let mut hasher = Keccak256::new();
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize()
}

fn length(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_be_bytes()
}

/// Returns the salt that hides an ID. It reveals nothing about the secret or about the salts of other IDs.
pub fn device_salt(secret: B256, id: &str) -> B256 {
    hash(&[SALT_DOMAIN, secret.as_slice(), id.as_bytes()])
}

/// Returns the blinded form of a single thing's ID or of a fleet's ID template, given its [`device_salt`].
pub fn blinded_id(salt: B256, id: &str) -> B256 {
    hash(&[ID_DOMAIN, salt.as_slice(), id.as_bytes()])
}

/// Returns the ID under which the registry lists a private stream.
pub fn on_chain_id(blinded_id: B256) -> String {
    format!("{ID_PREFIX}{blinded_id:x}")
}

/// Returns the identifier that a private stream gets when `owner` registers it. It is also the tag of a single thing.
pub fn stream_name(owner: Address, blinded_id: B256) -> B256 {
    crate::thing_name(owner, &on_chain_id(blinded_id))
}

/// Returns the tag of an instance of a private fleet, given its [`device_salt`].
pub fn instance_tag(stream: B256, salt: B256, id: &str) -> B256 {
    hash(&[TAG_DOMAIN, stream.as_slice(), salt.as_slice(), id.as_bytes()])
}

/// Returns the hash that replaces the [`blinded_id`] or the [`instance_tag`] of a device with a key.
pub fn keyed(unkeyed: B256, key_type: u8, key: &[u8]) -> B256 {
    hash(&[KEY_DOMAIN, unkeyed.as_slice(), &[key_type], key])
}

/// Returns the hash of a definition. `id` is the ID or ID template, and `document` the description or model.
pub fn definition_hash(secret: B256, id: &str, document: &[u8]) -> B256 {
    hash(&[DEFINITION_DOMAIN, secret.as_slice(), &length(id.as_bytes()), id.as_bytes(), document])
}

/// A message as its gateway has delivered it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageRef<'a> {
    /// The time of the message in Unix milliseconds.
    pub time_ms: u64,
    /// The mapping that decodes the payload, or zero.
    pub mapping: B256,
    /// Whether the gateway may have delivered the message before.
    pub possible_duplicate: bool,
    /// Whether the message may have waited at its source, so that its time is only the arrival of a backlog.
    pub is_backlog: bool,
    /// The payload.
    pub payload: &'a [u8],
    /// Empty, or the rest of the device's signed envelope.
    pub signature: &'a [u8],
}

/// The fields of the envelope `thing ‖ sequence ‖ observedAtMs ‖ mappingId ‖ signature`, apart from the thing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Envelope<'a> {
    /// The sequence number.
    pub sequence: u64,
    /// The signed time in Unix milliseconds.
    pub time_ms: u64,
    /// The signed mapping, or zero.
    pub mapping: B256,
    /// The signature.
    pub signature: &'a [u8],
}

impl<'a> MessageRef<'a> {
    /// Parses the envelope, if the message has one.
    pub fn envelope(&self) -> Option<Envelope<'a>> {
        let (sequence, rest) = self.signature.get(B256::len_bytes()..)?.split_first_chunk()?;
        let (time_ms, rest) = rest.split_first_chunk()?;
        let (mapping, signature) = rest.split_first_chunk()?;
        Some(Envelope {
            sequence: u64::from_be_bytes(*sequence),
            time_ms: u64::from_be_bytes(*time_ms),
            mapping: B256::new(*mapping),
            signature,
        })
    }

    /// Returns the struct that the device with this tag must have signed, and the signature. It hashes the payload.
    pub fn signed(&self, tag: B256) -> Option<(DeviceMessage, &'a [u8])> {
        let envelope = self.envelope()?;
        let signed = DeviceMessage {
            thing: tag,
            // A stream is registered only once.
            generation: 1,
            sequence: envelope.sequence,
            observedAtMs: envelope.time_ms,
            mappingId: envelope.mapping,
            payloadHash: hash(&[self.payload]),
        };
        Some((signed, envelope.signature))
    }
}

/// Returns the leaf of a message. `salt` must be secret, and unique to the message.
pub fn leaf(salt: B256, message: MessageRef<'_>) -> B256 {
    hash(&[
        salt.as_slice(),
        &message.time_ms.to_be_bytes(),
        message.mapping.as_slice(),
        &[u8::from(message.possible_duplicate) | (u8::from(message.is_backlog) << 1)],
        &length(message.payload),
        message.payload,
        message.signature,
    ])
}

/// Returns the trie value of a device, given the leaves of all of its messages in a batch, in order.
pub fn device_value(leaves: &[B256]) -> B256 {
    let mut hasher = Keccak256::new();
    leaves.iter().for_each(|leaf| hasher.update(leaf));
    hasher.finalize()
}

/// Returns the trie key of a device in a gateway's batch. It differs in each batch, so proofs cannot be linked.
pub fn trie_key(tag: B256, gateway: Address, sequence: u64) -> B256 {
    hash(&[tag.as_slice(), gateway.as_slice(), &sequence.to_be_bytes()])
}

/// Returns the UTC day of a time in Unix seconds.
pub fn day_of(time: u64) -> u32 {
    u32::try_from(time / DAY_SECONDS).unwrap_or(u32::MAX)
}

impl BatchHeader {
    /// Returns whether this is one of the [`layout::RemovedBatches`]. All fields but its number are then zero.
    pub const fn is_removed(&self) -> bool {
        self.count == 0
    }

    /// Returns the first UTC day of the batch's time span.
    pub fn day(&self) -> u32 {
        day_of(self.firstMs / 1_000)
    }

    /// Returns whether the batch's time span overlaps the Unix seconds from `from_time` up to but excluding `to_time`.
    pub const fn overlaps(&self, from_time: u64, to_time: u64) -> bool {
        !self.is_removed() && from_time < to_time && from_time <= self.lastMs / 1_000 && self.firstMs / 1_000 < to_time
    }

    /// Returns the [`trie_key`] of a device in this batch.
    pub fn key_of(&self, tag: B256) -> B256 {
        trie_key(tag, self.gateway, self.sequence)
    }
}

impl SparedDays {
    /// Returns whether the exception is for this device. Only those for all devices are for the zero tag.
    pub fn is_for(&self, tag: B256) -> bool {
        self.device.is_zero() || self.device == tag
    }

    /// Returns whether the exception has one of these days.
    pub const fn touches(&self, days: &RangeInclusive<u32>) -> bool {
        self.firstDay <= *days.end() && *days.start() <= self.lastDay
    }

    /// Returns whether the exception has all of these days of a device.
    pub fn contains(&self, tag: B256, days: &RangeInclusive<u32>) -> bool {
        self.is_for(tag) && self.firstDay <= *days.start() && *days.end() <= self.lastDay
    }
}

impl Tombstone {
    /// Returns whether the tombstone can erase messages of its device, or of all devices, in a batch.
    pub fn applies_to(&self, batch: &BatchHeader) -> bool {
        batch.number <= self.throughBatch
            && self.firstDay <= day_of(batch.lastMs / 1_000)
            && batch.day() <= self.lastDay
    }

    /// Returns whether the tombstone can erase messages of this device in a batch, given its exceptions for the device.
    pub fn erases(&self, batch: &BatchHeader, tag: B256, exceptions: &[SparedDays]) -> bool {
        let days = batch.day()..=day_of(batch.lastMs / 1_000);
        self.applies_to(batch)
            && (self.device.is_zero() || self.device == tag)
            && !exceptions.iter().any(|spared| spared.contains(tag, &days))
    }

    /// Returns the days that a message can have if it has one of the tombstone's.
    pub const fn reached_days(&self) -> RangeInclusive<u32> {
        self.firstDay.saturating_sub(self.reachDays)..=self.lastDay.saturating_add(self.reachDays)
    }

    /// Reads the tombstone at a [`layout::tombstone_slot`]. [`HoldHistory`] reads its exceptions.
    ///
    /// # Errors
    /// Returns the first error of `load`, which returns the value of a slot.
    pub fn load<E>(first: U256, mut load: impl FnMut(U256) -> Result<U256, E>) -> Result<Self, E> {
        let device = load(first)?.into();
        let fields = load(first.wrapping_add(U256::ONE))?;
        let [first_day, last_day, through_batch, time, index, reach_days, spares_holds] =
            unpack(TOMBSTONE_BITS, fields);
        Ok(Self {
            device,
            firstDay: narrow(first_day),
            lastDay: narrow(last_day),
            throughBatch: through_batch,
            time,
            index,
            reachDays: narrow(reach_days),
            sparesHolds: spares_holds != 0,
        })
    }

    /// Returns the slots from `first` on and their values, which [`Self::load`] reads.
    pub fn slots(&self, first: U256) -> [(U256, U256); 2] {
        let [first_day, last_day, reach_days] = [self.firstDay, self.lastDay, self.reachDays].map(u64::from);
        let fields =
            [first_day, last_day, self.throughBatch, self.time, self.index, reach_days, self.sparesHolds.into()];
        [(first, self.device.into()), (first.wrapping_add(U256::ONE), pack(TOMBSTONE_BITS, fields))]
    }
}
