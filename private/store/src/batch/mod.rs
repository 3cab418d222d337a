//! Batches in memory: how they are built, cut to a scope, proven, verified and encoded. This module does no I/O.
mod chain;
mod exceptions;
mod messages;
#[cfg(test)]
pub(crate) mod tests;
#[cfg(test)]
mod vectors;

pub use chain::{Commitment, Header, Tombstone};
pub use exceptions::Exceptions;
pub(crate) use messages::{DatedMessage, Messages, SEED_BYTES, Seed};
pub use messages::{Leaf, trie_leaves};

use crate::{
    Definition, Device, DeviceMessage, Erasure, Invalid, Message, Span,
    codec::{Put, Reader},
    limits::*,
    message::MessageCodec,
    readings::Decode,
};
use alloy_primitives::{Address, B256, Bytes, keccak256};
use pervade_attestation::CountingMeter;
use pervade_contracts::{
    SigningDomain,
    private::{self as hashes, MessageRef, PROOF_NODE_BYTES_MAX, TrieNodes},
};
use pervade_readings::Signer;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The devices that a reader gets of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scope {
    /// All devices.
    Whole,
    /// The devices with these tags.
    Devices(BTreeSet<B256>),
}

impl Scope {
    pub(crate) fn includes(&self, device: B256) -> bool {
        match self {
            Self::Whole => true,
            Self::Devices(tags) => tags.contains(&device),
        }
    }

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
    /// The device had messages, and tombstones cover every day of the batch.
    Erased {
        /// The value in the trie.
        value: B256,
    },
    /// The device has messages.
    Present {
        /// The device, if any of its messages is at hand.
        device: Option<Device>,
        /// The leaves of all messages, in order.
        leaves: Vec<Leaf>,
        /// The messages that are neither erased nor outside the reader's access, by index.
        messages: BTreeMap<u8, SaltedMessage>,
    },
}

/// A message with what is needed to disclose it.
#[derive(Clone, PartialEq, Eq)]
pub struct SaltedMessage {
    /// The salt, which reveals nothing about those of other messages.
    pub salt: B256,

    /// The message.
    pub message: Message,
}

impl fmt::Debug for SaltedMessage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SaltedMessage").finish_non_exhaustive()
    }
}

/// The messages of one device in a batch.
#[derive(Clone)]
pub(crate) struct DeviceMessages {
    pub device: Device,
    pub messages: Messages,
}

/// The hashes that tie entries to the root when other entries are missing.
#[derive(Clone, Default)]
pub(crate) struct Evidence {
    /// The trie value of each erased device, by tag. Its tombstone has already made the tag public.
    pub erased: BTreeMap<B256, B256>,
    /// The leaves of the other messages that are erased or outside a reader's access, by tag and in order.
    pub hidden: BTreeMap<B256, Vec<Leaf>>,
    /// The trie nodes on the paths to the devices of a scope.
    pub nodes: TrieNodes,
}

impl Evidence {
    pub fn is_empty(&self) -> bool {
        self.erased.is_empty() && self.hidden.is_empty() && self.nodes.is_empty()
    }

    /// Returns the device and the span of each hidden message.
    pub fn hidden_spans(&self) -> impl Iterator<Item = (B256, Span)> {
        self.hidden.iter().flat_map(|(tag, leaves)| leaves.iter().map(|leaf| (*tag, leaf.span)))
    }

    /// Returns the device and the span of each hidden message that is not erased.
    pub fn withheld(&self, erasure: &Erasure) -> impl Iterator<Item = (B256, Span)> {
        self.hidden_spans().filter(|(tag, span)| !erasure.covers(*tag, *span))
    }

    fn add_hidden(&mut self, tag: B256, leaves: Vec<Leaf>) {
        if !leaves.is_empty() {
            let known = self.hidden.entry(tag).or_default();
            known.extend(leaves);
            known.sort_unstable();
            known.dedup();
        }
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        out.put_length(self.erased.len());
        for (tag, value) in &self.erased {
            out.extend(*tag);
            out.extend(*value);
        }
        out.put_length(self.hidden.len());
        for (tag, leaves) in &self.hidden {
            out.extend(*tag);
            out.put_length(leaves.len());
            for Leaf { index, span, hash } in leaves {
                out.push(*index);
                span.put(out, 0);
                out.extend(*hash);
            }
        }
        out.put_length(self.nodes.len());
        self.nodes.values().for_each(|node| out.put_bytes(node));
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, Invalid> {
        let erased = reader.list("the number of erased devices", BATCH_MESSAGES_MAX, |reader| {
            Ok((B256::new(reader.array("a tag")?), B256::new(reader.array("a trie value")?)))
        })?;
        let hidden = reader.list("the number of devices with hidden messages", BATCH_MESSAGES_MAX, |reader| {
            let tag = B256::new(reader.array("a tag")?);
            let leaves = reader.list("the number of messages of a device", DEVICE_MESSAGES_MAX, |reader| {
                let index = reader.byte("the index of a message")?;
                let span = Span::read(reader, 0)?;
                Ok(Leaf { index, span, hash: reader.array("a leaf")?.into() })
            })?;
            Ok((tag, leaves))
        })?;
        let nodes = reader.list("the number of trie nodes", TRIE_NODES_MAX, |reader| {
            let node = reader.bytes("the size of a trie node", PROOF_NODE_BYTES_MAX)?;
            Ok((keccak256(node), Bytes::copy_from_slice(node)))
        })?;
        Ok(Self {
            erased: erased.into_iter().collect(),
            hidden: hidden.into_iter().collect(),
            nodes: nodes.into_iter().collect(),
        })
    }
}

/// A batch, or its part for some devices.
#[derive(Clone, Default)]
pub(crate) struct Contents {
    pub entries: Vec<DeviceMessages>,
    pub evidence: Evidence,
}

impl Contents {
    /// Groups a gateway's messages by device, dates them, and draws their seeds.
    pub fn build(
        definition: &Definition,
        mut keys: BTreeMap<String, crate::DeviceKey>,
        gateway: Address,
        sequence: u64,
        mut messages: Vec<DeviceMessage>,
        mut date: impl FnMut(&Message) -> Span,
    ) -> Result<(Header, Self), Invalid> {
        let arrivals = messages.iter().map(|next| Span::at(next.message.time_ms));
        let mut times = arrivals.reduce(Span::join).ok_or(Invalid::Empty)?;
        // The sort is stable, so each device keeps the order of its messages.
        messages.sort_by(|a, b| a.device_id.cmp(&b.device_id));

        let stream = definition.stream();
        let mut contents = Self::default();
        let mut rest = messages.into_iter().peekable();
        while let Some(id) = rest.peek().map(|next| next.device_id.clone()) {
            let key = keys.remove(&id);
            let device = definition.device_in(stream, id, key);
            let mut list = Vec::with_capacity(1);
            device.check(stream)?;
            while let Some(DeviceMessage { message, .. }) = rest.next_if(|next| next.device_id == device.id) {
                let span = date(&message);
                times = times.join(span);
                list.push(DatedMessage {
                    index: list.len() as u8,
                    span,
                    salt: B256::ZERO,
                    message,
                    is_verified: false,
                });
            }
            contents.entries.push(DeviceMessages { device, messages: Messages { seed: Some(rand::random()), list } });
        }

        // The span of the header covers both the times of the messages and their declared event times.
        let Span { first_ms, last_ms } = times;
        let count = contents.check_limits()? as u32;
        let mut header = Header { gateway, sequence, root: B256::ZERO, count, first_ms, last_ms };
        header.root = hashes::root(contents.trie_entries(&header));
        Ok((header, contents))
    }

    /// Keeps only the messages, leaves and values of some devices.
    pub fn retain(&mut self, is_kept: impl Fn(B256) -> bool) {
        self.entries.retain(|entry| is_kept(entry.device.tag));
        self.evidence.erased.retain(|tag, _| is_kept(*tag));
        self.evidence.hidden.retain(|tag, _| is_kept(*tag));
    }

    /// Replaces some messages with their leaves. A device without other messages loses its ID.
    pub fn hide(&mut self, is_hidden: impl Fn(B256, &DatedMessage) -> bool) {
        self.entries.retain_mut(|DeviceMessages { device, messages }| {
            self.evidence.add_hidden(device.tag, messages.hide(|dated| is_hidden(device.tag, dated)));
            !messages.list.is_empty()
        });
    }

    /// Hides the erased messages. If all days of the batch are erased for a device, only its trie value is left.
    pub fn erase(&mut self, erasure: &Erasure) {
        self.hide(|tag, dated| erasure.covers(tag, dated.span));
        self.evidence.hidden.retain(|tag, leaves| {
            let is_gone = erasure.covers_batch(Some(*tag));
            self.evidence.erased.extend(is_gone.then(|| (*tag, trie_value(leaves))));
            !is_gone
        });
    }

    /// Adds another part of the same batch that repeats no message, and sorts the entries by tag.
    pub fn merge(&mut self, Self { entries, evidence }: Self) {
        self.entries.extend(entries);
        self.entries.sort_unstable_by_key(|entry| entry.device.tag);
        self.entries.dedup_by(|next, kept| {
            let is_same = next.device.tag == kept.device.tag;
            if is_same {
                kept.messages.list.append(&mut next.messages.list);
                kept.messages.list.sort_unstable_by_key(|dated| dated.index);
            }
            is_same
        });
        self.evidence.erased.extend(evidence.erased);
        self.evidence.nodes.extend(evidence.nodes);
        evidence.hidden.into_iter().for_each(|(tag, leaves)| self.evidence.add_hidden(tag, leaves));
        for DeviceMessages { device, messages } in &self.entries {
            if let Some(mut leaves) = self.evidence.hidden.remove(&device.tag) {
                leaves.retain(|leaf| messages.list.iter().all(|dated| dated.index != leaf.index));
                self.evidence.add_hidden(device.tag, leaves);
            }
        }
    }

    /// Adds all nodes of the trie. The contents must be the whole batch.
    pub fn build_trie(&mut self, header: &Header) {
        self.evidence.nodes = hashes::trie_nodes(self.trie_entries(header)).1;
    }

    /// Keeps only some devices, and the trie nodes on their paths.
    pub fn narrow(&mut self, header: &Header, devices: &BTreeSet<B256>) {
        let mut used = BTreeSet::new();
        for tag in devices {
            // The recipient rejects a path that ends early.
            let _ = hashes::look_up(header.root, header.key_of(*tag), &self.evidence.nodes, |hash, _| {
                _ = used.insert(hash)
            });
        }
        self.evidence.nodes.retain(|hash, _| used.contains(hash));
        self.retain(|tag| devices.contains(&tag));
    }

    /// Returns the devices of `scope` whose trie values are at hand, and those that it names and that are proved absent.
    pub fn known_devices(&self, header: &Header, scope: &Scope) -> BTreeSet<B256> {
        let Evidence { erased, hidden, nodes } = &self.evidence;
        let shown = self.entries.iter().map(|entry| &entry.device.tag);
        let present = BTreeSet::from_iter(shown.chain(hidden.keys()).chain(erased.keys()).copied());
        let Scope::Devices(named) = scope else { return present };
        let is_absent = |tag| hashes::look_up(header.root, header.key_of(tag), nodes, |_, _| ()) == Ok(None);
        named.iter().copied().filter(|tag| present.contains(tag) || is_absent(*tag)).collect()
    }

    /// Converts contents whose scope is exactly `device`.
    pub fn into_proof(mut self, commitment: Commitment, device: B256) -> DeviceProof {
        let leaves = self.leaves().next();
        let presence = match (leaves, self.evidence.erased.remove(&device)) {
            (Some((_, leaves)), _) => {
                let (device, shown) = self.entries.pop().map(|entry| (entry.device, entry.messages)).unzip();
                let salted = shown.iter().flat_map(|shown| shown.list.iter().zip(shown.salts()));
                let messages = salted.map(|(it, salt)| (it.index, SaltedMessage { salt, message: it.message.clone() }));
                Presence::Present { device, leaves, messages: messages.collect() }
            }
            (None, Some(value)) => Presence::Erased { value },
            (None, None) => Presence::Absent,
        };
        let nodes = hashes::proof(commitment.header.root, commitment.header.key_of(device), &self.evidence.nodes);
        DeviceProof { commitment, device, nodes, presence }
    }

    /// Returns the tag and the sorted leaves of each device that is not erased entirely.
    fn leaves(&self) -> impl Iterator<Item = (B256, Vec<Leaf>)> + use<> {
        let mut hidden = self.evidence.hidden.clone();
        let shown = self.entries.iter().map(|DeviceMessages { device, messages }| {
            let mut leaves: Vec<_> =
                messages.leaves().chain(hidden.remove(&device.tag).into_iter().flatten()).collect();
            leaves.sort_unstable();
            (device.tag, leaves)
        });
        shown.collect::<Vec<_>>().into_iter().chain(hidden)
    }

    fn trie_entries(&self, header: &Header) -> impl Iterator<Item = (B256, B256)> {
        let values = self.leaves().map(|(tag, leaves)| (tag, trie_value(&leaves)));
        values.chain(self.evidence.erased.clone()).map(|(tag, value)| (header.key_of(tag), value))
    }
}

/// Checking a batch against its commitment. Both the owner, who chose the root, and the peer may be hostile.
impl Contents {
    /// Checks the limits of a batch, and returns the number of messages that have leaves.
    fn check_limits(&self) -> Result<usize, Invalid> {
        let mut count = self.evidence.hidden_spans().count();
        let mut bytes = 0;
        for entry in &self.entries {
            if entry.messages.list.is_empty() {
                return Err(Invalid::Empty);
            }
            Invalid::check("the number of messages of a device", entry.messages.list.len(), DEVICE_MESSAGES_MAX)?;
            bytes += entry.device.key.as_ref().map_or(0, |key| key.to_text().len());
            for message in entry.messages.list.iter().map(|dated| &dated.message) {
                Invalid::check("the size of a payload", message.payload.len(), PAYLOAD_BYTES_MAX)?;
                Invalid::check("the size of a signature", message.signature.len(), SIGNATURE_BYTES_MAX)?;
                bytes += entry.device.id.len() + message.size();
            }
            count += entry.messages.list.len();
        }
        Invalid::check("the number of messages", count + self.evidence.erased.len(), BATCH_MESSAGES_MAX)?;
        Invalid::check("the size of the batch", bytes, BATCH_BYTES_MAX)?;
        Ok(count)
    }

    /// Checks that the contents are exactly what `header` commits to for `scope`.
    ///
    /// The caller checks that the erased devices and the hidden messages may be left out.
    pub fn verify(&self, header: &Header, scope: &Scope) -> Result<(), Invalid> {
        scope.check()?;
        let live = self.check_limits()?;
        let erased = self.evidence.erased.len();
        let committed = header.count as usize;
        // An erased device had at least one message, and at most the limit.
        let is_short = *scope == Scope::Whole && live + erased * DEVICE_MESSAGES_MAX < committed;
        if is_short || live + erased > committed {
            return Err(Invalid::Count);
        }
        let mut messages = self.entries.iter().flat_map(|entry| &entry.messages.list);
        if !messages.all(|dated| header.span().contains(Span::at(dated.message.time_ms))) {
            return Err(Invalid::TimeSpan);
        }

        // Recompute the trie value of each device from its leaves. An erased device has only its value.
        let mut values = self.evidence.erased.clone();
        let nodes = &self.evidence.nodes;
        for (tag, leaves) in self.leaves() {
            Invalid::check("the number of messages of a device", leaves.len(), DEVICE_MESSAGES_MAX)?;
            if leaves.is_empty() || !leaves.iter().map(|leaf| usize::from(leaf.index)).eq(0..leaves.len()) {
                return Err(Invalid::Malformed("the index of a message"));
            }
            if !leaves.iter().all(|leaf| header.span().contains(leaf.span)) {
                return Err(Invalid::TimeSpan);
            }
            if values.insert(tag, trie_value(&leaves)).is_some() {
                return Err(Invalid::Scope);
            }
        }
        let is_canonical = |entry: &DeviceMessages| match entry.messages.seed {
            Some(_) => !self.evidence.hidden.contains_key(&entry.device.tag),
            None => entry.messages.list.is_sorted_by_key(|dated| dated.index),
        };
        if !self.entries.iter().all(is_canonical) || !self.evidence.hidden.values().all(|leaves| leaves.is_sorted()) {
            return Err(Invalid::Malformed("the index of a message"));
        }

        // A whole batch yields the root by itself. Some devices need trie nodes, which must prove each of them.
        let is_in_scope = match scope {
            Scope::Whole => nodes.is_empty(),
            Scope::Devices(tags) => !nodes.is_empty() && values.keys().all(|tag| tags.contains(tag)),
        };
        if !is_in_scope {
            return Err(Invalid::Scope);
        }
        let is_committed = match scope {
            Scope::Whole => {
                hashes::root(values.iter().map(|(tag, value)| (header.key_of(*tag), *value))) == header.root
            }
            Scope::Devices(tags) => {
                let mut used = BTreeSet::new();
                let is_proved = |tag: &B256| {
                    let found =
                        hashes::look_up(header.root, header.key_of(*tag), nodes, |hash, _| _ = used.insert(hash));
                    found == Ok(values.get(tag).copied())
                };
                // Other nodes would only fill the disk.
                tags.iter().all(is_proved) && used.len() == nodes.len()
            }
        };
        if is_committed { Ok(()) } else { Err(Invalid::Root) }
    }

    /// Marks the messages that have valid signatures on the chain `domain`.
    pub fn verify_signatures(&mut self, domain: SigningDomain, decode: &mut Decode) {
        for entry in &mut self.entries {
            let Some(key) = &entry.device.key else { continue };
            let signer = Signer { tag: entry.device.tag, key, domain };
            let meter = &mut CountingMeter::default();
            for dated in &mut entry.messages.list {
                let message = &dated.message;
                dated.is_verified = match key.is_meter_key() {
                    true => message.read(dated.span, Some(signer), |time| decode(message, signer.tag, time)).is_ok(),
                    false => pervade_readings::has_valid_envelope(message.into(), signer, meter),
                };
            }
        }
    }
}

/// The version of the encoding in which nodes exchange batches.
const VERSION: u8 = 3;

/// A bound on the bytes that a message with an entry of its own adds to those that [`BATCH_BYTES_MAX`] counts.
const MESSAGE_OVERHEAD_MAX: usize = ENTRY_OVERHEAD_MAX + (1 + 32) + (1 + 10 + 32 + 3 + 2) + 2 * 10;
const ENTRY_OVERHEAD_MAX: usize = 1 + 20 + 32 + 2 + 2 + 1 + SEED_BYTES + 2;
/// The most nodes of a trie: a leaf, a branch and an extension for each device.
const TRIE_NODES_MAX: usize = 3 * BATCH_MESSAGES_MAX;
/// The room for trie nodes per device of the largest scope. Keys are hashes, so the largest trie needs about half of it.
const TRIE_BYTES_PER_DEVICE: usize = 600;
const _: () = assert!(16 + BATCH_BYTES_MAX + BATCH_MESSAGES_MAX * MESSAGE_OVERHEAD_MAX <= ENCODED_BYTES_MAX);
const _: () = assert!(
    16 + BATCH_BYTES_MAX
        + SCOPE_DEVICES_MAX * (TRIE_BYTES_PER_DEVICE + ENTRY_OVERHEAD_MAX)
        + BATCH_MESSAGES_MAX * (MESSAGE_OVERHEAD_MAX - ENTRY_OVERHEAD_MAX)
        <= ENCODED_BYTES_MAX
);

/// The encoding in which nodes exchange batches. It is not compressed, so its size bounds the work of decoding it.
impl Contents {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        let mut codec = MessageCodec::default();
        out.put_length(self.entries.len());
        for entry in &self.entries {
            entry.device.put(&mut out);
            out.push(entry.messages.seed.is_some().into());
            out.extend(entry.messages.seed.iter().flatten());
            entry.messages.put(&mut out, &mut codec);
        }
        self.evidence.put(&mut out);
        out
    }

    pub fn decode(stream: B256, bytes: &[u8]) -> Result<Self, Invalid> {
        Invalid::check("the size of the encoded batch", bytes.len(), ENCODED_BYTES_MAX)?;
        let mut reader = Reader(bytes);
        let mut codec = MessageCodec::default();
        let mut count = 0;
        reader.version(VERSION)?;
        let entries = reader.list("the number of devices", BATCH_MESSAGES_MAX, |reader| {
            let device = Device::read(stream, reader)?;
            let seed = reader.flag("the seed flag")?.then(|| reader.array("a seed")).transpose()?;
            let messages = Messages::read(reader, &mut codec, seed)?;
            // An empty message has five bytes here but far more in memory, so this check cannot wait.
            count += messages.list.len();
            Invalid::check("the number of messages", count, BATCH_MESSAGES_MAX)?;
            Ok(DeviceMessages { device, messages })
        })?;
        let evidence = Evidence::read(&mut reader)?;
        reader.finish()?;
        Ok(Self { entries, evidence })
    }
}

fn trie_value(leaves: &[Leaf]) -> B256 {
    hashes::device_value(&trie_leaves(leaves))
}

impl<'a> From<&'a Message> for MessageRef<'a> {
    fn from(message: &'a Message) -> Self {
        let Message { time_ms, mapping, possible_duplicate, is_backlog, ref payload, ref signature } = *message;
        Self { time_ms, mapping, possible_duplicate, is_backlog, payload, signature }
    }
}
