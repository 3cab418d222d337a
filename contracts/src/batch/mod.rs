//! The arguments of `IThings.ingest`: a [`Batch`] of messages, and the confirmations of other gateways.
//!
//! The batches of a [`Stream`] form a hash chain. The hash of a batch is the keccak256 hash of its encoding, which
//! `codec.rs` specifies. Signed messages need no stream, because the chain accepts each sequence number once.
mod codec;
#[cfg(test)]
mod tests;

use crate::{IThings::Message, Rules};
use alloc::{string::String, vec::Vec};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_sol_types::SolValue;

pub use crate::IThings::BatchFault;

/// The size in bytes of a confirmation, which is a signature (r, s, v) over [`crate::BatchConfirmation`]. The
/// `confirmations` argument of `ingest` concatenates them.
pub const CONFIRMATION_BYTES: usize = 65;

const _: () = assert!(Rules::LATEST.limits.batch_messages_max <= U256::BITS, "each entry needs a bit in a bitmap");

/// The unsigned messages of all things that have the same owner, gateways and minimum trust level.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stream {
    /// The owner of the things.
    pub owner: Address,
    /// The things' gateways, in the order of `gatewaysOf`.
    pub gateways: Vec<Address>,
    /// Whether the minimum trust level is `Quorum` rather than `Gateway`.
    pub is_quorum: bool,
}

impl Stream {
    /// Returns the stream's ID, `keccak256(abi.encode(owner, gateways, isQuorum))`.
    pub fn id(&self) -> B256 {
        keccak256((self.owner, self.gateways.as_slice(), self.is_quorum).abi_encode_params())
    }

    /// Returns the number of gateways that must confirm a batch. The submitter counts as one of them.
    pub fn threshold(&self) -> usize {
        if self.is_quorum { (self.gateways.len().saturating_mul(2) / 3).saturating_add(1) } else { 1 }
    }
}

/// The device that sent a message.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Device {
    /// A thing or instance, by its 32-byte identifier.
    Thing(B256),
    /// An instance of a fleet, by its ID. The encoding omits the prefix that the IDs of a group share.
    Instance {
        /// The fleet's identifier.
        fleet: B256,
        /// The `id` of the instance's Thing Description.
        id: String,
        /// The values of the fleet's variables if the entry is to enroll the instance, and otherwise empty. They are
        /// ignored if the instance has been enrolled before.
        enroll: Vec<String>,
    },
}

impl Device {
    /// Returns the thing's 32-byte identifier.
    pub fn thing(&self) -> B256 {
        match self {
            Self::Thing(thing) => *thing,
            Self::Instance { fleet, id, .. } => crate::fleet::instance_name(*fleet, id),
        }
    }
}

/// One message in a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The sender.
    pub device: Device,
    /// The mapping that decodes the payload, zero for none, or [`crate::OFFLINE_MAPPING`].
    pub mapping: B256,
    /// The time at which the gateway received the message, or the one that the device signed, in Unix milliseconds.
    pub time_ms: u64,
    /// The number of seconds by which the device may have sent the message before that time. The chain ignores it.
    /// Other gateways use it to find the message in their journals.
    pub delay_seconds: u32,
    /// Whether the gateway could not rule out that the message has been published before.
    pub possible_duplicate: bool,
    /// The payload.
    pub payload: Bytes,
    /// The device's signature. Either all entries of a batch have one, or none has.
    pub signed: Option<Signed>,
}

/// The fields that only a signed message has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signed {
    /// The sequence number.
    pub sequence: u64,
    /// The signature over [`crate::DeviceMessage`].
    pub signature: Bytes,
}

impl Entry {
    /// Returns the entry for a signed message. `device` must stand for the message's thing.
    pub fn of_signed(device: Device, message: Message) -> Self {
        let Message { sequence, observedAtMs: time_ms, mappingId: mapping, payload, signature, .. } = message;
        let signed = Some(Signed { sequence, signature });
        Self { device, mapping, time_ms, delay_seconds: 0, possible_duplicate: false, payload, signed }
    }
}

/// Signed messages, or the unsigned ones of one stream, in the order in which the chain processes them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// The stream of every entry's thing.
    pub stream: Stream,
    /// The hash of the stream's previous batch, or zero for its first batch.
    pub parent: B256,
    /// Between 1 and `batch_messages_max` messages.
    pub entries: Vec<Entry>,
}

impl Batch {
    /// Returns a batch of signed entries. Its stream is empty, and its parent is zero.
    pub fn of_signed(entries: Vec<Entry>) -> Self {
        Self { stream: Stream::default(), parent: B256::ZERO, entries }
    }

    /// Returns whether the entries are signed.
    pub fn is_signed(&self) -> bool {
        self.entries.first().is_some_and(|entry| entry.signed.is_some())
    }
}

/// The work of decoding a batch that the length of its encoding does not show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expansion {
    /// The number of entries.
    pub entries: usize,
    /// The length of the longest ID prefix. The encoding states a prefix once, and decoding copies it into each entry.
    pub prefix_bytes: usize,
}

/// Returns the hash of an encoded batch. It becomes the stream's head, and the parent of the next batch.
pub fn hash(encoded: &[u8]) -> B256 {
    keccak256(encoded)
}
