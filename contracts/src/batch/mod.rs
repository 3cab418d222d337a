//! The arguments of `IThings.ingest`: a [`Batch`] of messages, and the confirmations of other gateways.
//!
//! The batches of a [`Stream`] form a hash chain. The hash of a batch is the keccak256 hash of its encoding, which
//! is specified below. Signed messages need no stream, because the chain accepts each sequence number once. Their batch
//! only names a parent if it must not overtake that one.
//!
//! # Encoding, version 1
//! ```text
//! batch  = 0x01 . parent (32) . owner (20) . is quorum (1) . list(gateway (20)) . list(group) . list(entry)
//!        | 0x81 . parent (32) . owner (20) . list(group) . list(entry . number(sequence) . bytes(signature))
//!                                                                              signed, and without flags
//! group  = 0 . mapping (32) . number(base time)                                for things
//!        | 1 . mapping (32) . number(base time) . fleet (32) . bytes(prefix)   for the instances of a fleet
//! entry  = number(index of the group) . flags (1) . number(time - base time) . [number(delay)]
//!          . device . bytes(payload)
//! device = thing (32)                               in a group of things
//!        | bytes(ID without the prefix)             in a group of instances
//!        | bytes(ID without the prefix) . list(bytes(value))                   the same, with the enroll flag
//! flags  = bit 0: possible duplicate, bit 1: enroll, bit 2: the delay is present, because it is not zero
//! list(x) = number(count) . x . x ...      bytes(x) = number(length) . x      number(x) = unsigned LEB128
//! ```
//!
//! A batch has exactly one encoding. There is one group for each pair of fleet and mapping, in the order of first use.
//! Its base time is the earliest time of its entries, and its prefix is the longest common prefix of their IDs. Numbers
//! have no padding.
#[cfg(test)]
mod tests;

use crate::{IThings::Message, Rules};
use alloc::{collections::BTreeMap, string::String, vec::Vec};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_sol_types::SolValue;
use pervade_rules::Limits;

pub use crate::IThings::BatchFault;

/// The size in bytes of a confirmation, which is a signature (r, s, v) over [`crate::BatchConfirmation`]. The
/// `confirmations` argument of `ingest` concatenates them.
pub const CONFIRMATION_BYTES: usize = 65;

/// The delay from which queries mark a message's time as the arrival of a backlog. A gateway's estimate for a healthy
/// source can exceed three minutes.
pub const BACKLOG_SECONDS_MIN: u32 = 300;

const _: () = assert!(Rules::LATEST.limits.batch_messages_max <= U256::BITS, "each entry needs a bit in a bitmap");

const VERSION: u8 = 1;
const SIGNED_VERSION: u8 = 0x80 | VERSION;
const POSSIBLE_DUPLICATE: u8 = 1;
const ENROLL: u8 = 2;
const DELAYED: u8 = 4;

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
    /// The signers of a quorum may date the message that much earlier, and queries mark a long delay as a backlog.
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
    /// The stream of every entry's thing. That of signed entries has only an owner, which names one of the sender's
    /// queues and need not own the things.
    pub stream: Stream,
    /// The hash of the stream's previous batch, or zero for its first batch. For signed entries, zero means that they
    /// may follow any batch.
    pub parent: B256,
    /// Between 1 and `batch_messages_max` messages.
    pub entries: Vec<Entry>,
}

impl Batch {
    /// Returns a batch of signed entries that may follow any other.
    pub fn of_signed(entries: Vec<Entry>) -> Self {
        Self { stream: Stream::default(), parent: B256::ZERO, entries }
    }

    /// Makes a signed batch part of the sender's queue for `owner`. Unless `parent` is zero, it must be the hash of the
    /// last batch of that queue on chain.
    pub fn following(self, owner: Address, parent: B256) -> Self {
        Self { stream: Stream { owner, ..self.stream }, parent, ..self }
    }

    /// Returns whether the entries are signed.
    pub fn is_signed(&self) -> bool {
        self.entries.first().is_some_and(|entry| entry.signed.is_some())
    }

    /// Returns the canonical encoding. The result is only valid if the batch respects the limits that
    /// [`Self::decode`] checks.
    pub fn encode(&self) -> Vec<u8> {
        let (groups, indexes) = groups_of(&self.entries);
        let mut out = Writer(alloc::vec![if self.is_signed() { SIGNED_VERSION } else { VERSION }]);
        out.raw(self.parent.as_slice());
        out.raw(self.stream.owner.as_slice());
        if !self.is_signed() {
            out.raw(&[self.stream.is_quorum.into()]);
            out.count(self.stream.gateways.len());
            self.stream.gateways.iter().for_each(|gateway| out.raw(gateway.as_slice()));
        }
        out.count(groups.len());
        for group in &groups {
            out.raw(&[group.fleet.is_some().into()]);
            out.raw(group.mapping.as_slice());
            out.number(group.base_ms);
            if let Some(fleet) = group.fleet {
                out.raw(fleet.as_slice());
                out.bytes(group.prefix);
            }
        }
        out.count(self.entries.len());
        for (entry, index) in self.entries.iter().zip(indexes) {
            out.count(index);
            out.entry(entry, &groups[index]);
        }
        out.0
    }

    /// Decodes a batch.
    ///
    /// # Errors
    /// Returns an error unless `encoded` is the canonical encoding of a batch that respects the limits. The size of a
    /// payload is not checked, because it only causes the rejection of its entry.
    pub fn decode(encoded: &[u8]) -> Result<Self, BatchFault> {
        Self::decode_with(encoded, &Rules::LATEST.limits)
    }

    /// Decodes a batch within the limits of a particular protocol version.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::decode`].
    pub fn decode_with(encoded: &[u8], limits: &Limits) -> Result<Self, BatchFault> {
        let mut input = Reader(encoded);
        let Header { is_signed, stream, parent, groups } = input.header(limits)?;
        let entries = input
            .list(limits.batch_messages_max, BatchFault::EntryCount, |input| input.entry(&groups, is_signed, limits))?;
        let batch = Self { stream, parent, entries };
        // This rejects padded numbers, unknown flags, trailing bytes and every other choice of groups.
        if batch.encode() == encoded { Ok(batch) } else { Err(BatchFault::NotCanonical) }
    }

    /// Returns an upper bound on what [`Self::decode`] expands an encoding to, without reading its entries.
    ///
    /// # Errors
    /// Returns the error of [`Self::decode`] if the encoding is invalid before its entries.
    pub fn expansion(encoded: &[u8], limits: &Limits) -> Result<Expansion, BatchFault> {
        let mut input = Reader(encoded);
        let longest = input.header(limits)?.groups.iter().map(|group| group.prefix.len()).max().unwrap_or_default();
        let entries = input.count()?.min(limits.batch_messages_max);
        Ok(Expansion { entries, prefix_bytes: longest.min(limits.thing_id_bytes_max) })
    }

    /// Returns the outline of each entry, without copying the entries or checking that the encoding is canonical.
    ///
    /// # Errors
    /// Returns an error if the encoding is too malformed to be read.
    pub fn outline(encoded: &[u8]) -> Result<Vec<EntryOutline>, BatchFault> {
        let limits = &Rules::LATEST.limits;
        let mut input = Reader(encoded);
        let Header { is_signed, groups, .. } = input.header(limits)?;
        input.list(limits.batch_messages_max, BatchFault::EntryCount, |input| input.outline(&groups, is_signed))
    }
}

/// What a node needs of an [`Entry`] to schedule and index it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryOutline {
    /// The fleet of a [`Device::Instance`], or else the thing.
    pub source: B256,
    /// See [`Entry::delay_seconds`].
    pub delay_seconds: u32,
}

/// The work of decoding a batch that the length of its encoding does not show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expansion {
    /// The number of entries.
    pub entries: usize,
    /// The length of the longest ID prefix. The encoding states a prefix once, and decoding copies it into each entry.
    pub prefix_bytes: usize,
}

/// Returns whether an encoded batch claims to have signed entries.
pub fn is_signed(encoded: &[u8]) -> bool {
    encoded.first() == Some(&SIGNED_VERSION)
}

/// Returns the hash of an encoded batch. It becomes the stream's head, and the parent of the next batch.
pub fn hash(encoded: &[u8]) -> B256 {
    keccak256(encoded)
}

/// The data that the entries with the same fleet and mapping share.
struct Group<'a> {
    fleet: Option<B256>,
    mapping: B256,
    base_ms: u64,
    prefix: &'a [u8],
}

/// The part of an encoded batch that precedes the list of entries.
struct Header<'a> {
    is_signed: bool,
    stream: Stream,
    parent: B256,
    groups: Vec<Group<'a>>,
}

/// The part of an encoded entry that precedes its device.
struct EntryHead<'a> {
    group: &'a Group<'a>,
    flags: u8,
    time_ms: u64,
    delay_seconds: u32,
}

/// Returns the groups, and the index of each entry's group.
fn groups_of(entries: &[Entry]) -> (Vec<Group<'_>>, Vec<usize>) {
    let mut groups = Vec::new();
    let mut indexes = Vec::new();
    let mut known = BTreeMap::new();
    for entry in entries {
        let (fleet, id) = match &entry.device {
            Device::Thing(_) => (None, [].as_slice()),
            Device::Instance { fleet, id, .. } => (Some(*fleet), id.as_bytes()),
        };
        let index = *known.entry((fleet, entry.mapping)).or_insert(groups.len());
        if index == groups.len() {
            groups.push(Group { fleet, mapping: entry.mapping, base_ms: entry.time_ms, prefix: id });
        }
        let group = &mut groups[index];
        // Most IDs start with the whole prefix, which is much faster to check than to count byte by byte.
        let shared = match id.starts_with(group.prefix) {
            true => group.prefix.len(),
            false => group.prefix.iter().zip(id).take_while(|(first, second)| first == second).count(),
        };
        group.prefix = &id[..shared];
        group.base_ms = group.base_ms.min(entry.time_ms);
        indexes.push(index);
    }
    (groups, indexes)
}

struct Writer(Vec<u8>);

impl Writer {
    fn raw(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.0.push(number.to_le_bytes()[0] | 0x80);
            number >>= 7;
        }
        self.0.push(number.to_le_bytes()[0]);
    }

    fn count(&mut self, count: usize) {
        self.number(count as u64);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.raw(bytes);
    }

    fn entry(&mut self, entry: &Entry, group: &Group<'_>) {
        let enrolls = matches!(&entry.device, Device::Instance { enroll, .. } if !enroll.is_empty());
        let is_delayed = entry.delay_seconds != 0;
        let flag = |is_set, bit| if is_set { bit } else { 0 };
        self.raw(&[flag(entry.possible_duplicate, POSSIBLE_DUPLICATE)
            | flag(enrolls, ENROLL)
            | flag(is_delayed, DELAYED)]);
        self.number(entry.time_ms.saturating_sub(group.base_ms));
        if is_delayed {
            self.number(entry.delay_seconds.into());
        }
        match &entry.device {
            Device::Thing(thing) => self.raw(thing.as_slice()),
            Device::Instance { id, enroll, .. } => {
                self.bytes(&id.as_bytes()[group.prefix.len()..]);
                if enrolls {
                    self.count(enroll.len());
                    enroll.iter().for_each(|value| self.bytes(value.as_bytes()));
                }
            }
        }
        self.bytes(&entry.payload);
        if let Some(Signed { sequence, signature }) = &entry.signed {
            self.number(*sequence);
            self.bytes(signature);
        }
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn array<const N: usize>(&mut self) -> Result<[u8; N], BatchFault> {
        let (array, rest) = self.0.split_first_chunk().ok_or(BatchFault::Malformed)?;
        self.0 = rest;
        Ok(*array)
    }

    fn byte(&mut self) -> Result<u8, BatchFault> {
        self.array().map(|[byte]| byte)
    }

    fn number(&mut self) -> Result<u64, BatchFault> {
        let mut number = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f).wrapping_shl(shift);
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(BatchFault::Malformed)
    }

    fn count(&mut self) -> Result<usize, BatchFault> {
        self.number()?.try_into().map_err(|_| BatchFault::Malformed)
    }

    fn bytes(&mut self) -> Result<&'a [u8], BatchFault> {
        let length = self.count()?;
        let (bytes, rest) = self.0.split_at_checked(length).ok_or(BatchFault::Malformed)?;
        self.0 = rest;
        Ok(bytes)
    }

    /// Reads a list of 1 to `maximum` items, or fails with `fault` if it has another length.
    fn list<T>(
        &mut self,
        maximum: usize,
        fault: BatchFault,
        mut item: impl FnMut(&mut Self) -> Result<T, BatchFault>,
    ) -> Result<Vec<T>, BatchFault> {
        let count = self.count()?;
        if !(1..=maximum).contains(&count) {
            return Err(fault);
        }
        let mut items = Vec::with_capacity(count);
        for _ in 0..count {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn header(&mut self, limits: &Limits) -> Result<Header<'a>, BatchFault> {
        if self.0.len() > limits.batch_bytes_max {
            return Err(BatchFault::TooLarge);
        }
        let (is_signed, parent, stream) = match self.byte()? {
            VERSION => (false, self.array()?.into(), self.stream(limits)?),
            SIGNED_VERSION => (true, self.array()?.into(), Stream { owner: self.array()?.into(), ..Stream::default() }),
            _ => return Err(BatchFault::UnknownVersion),
        };
        let groups = self.list(limits.batch_messages_max, BatchFault::EntryCount, Reader::group)?;
        Ok(Header { is_signed, stream, parent, groups })
    }

    fn stream(&mut self, limits: &Limits) -> Result<Stream, BatchFault> {
        let owner = self.array()?.into();
        let is_quorum = self.byte()? != 0;
        let gateways =
            self.list(limits.request_gateways_max, BatchFault::GatewayCount, |input| Ok(input.array()?.into()))?;
        Ok(Stream { owner, gateways, is_quorum })
    }

    fn group(&mut self) -> Result<Group<'a>, BatchFault> {
        let has_fleet = self.byte()? != 0;
        let mapping = self.array()?.into();
        let base_ms = self.number()?;
        let (fleet, prefix) = if has_fleet { (Some(self.array()?.into()), self.bytes()?) } else { (None, &[][..]) };
        Ok(Group { fleet, mapping, base_ms, prefix })
    }

    fn head<'g>(&mut self, groups: &'g [Group<'g>], is_signed: bool) -> Result<EntryHead<'g>, BatchFault> {
        let group = groups.get(self.count()?).ok_or(BatchFault::Malformed)?;
        let flags = self.byte()?;
        if is_signed && flags != 0 {
            return Err(BatchFault::NotCanonical);
        }
        let time_ms = group.base_ms.checked_add(self.number()?).ok_or(BatchFault::Malformed)?;
        let delay_seconds = if flags & DELAYED == 0 { 0 } else { self.number()? };
        let delay_seconds = delay_seconds.try_into().map_err(|_| BatchFault::Malformed)?;
        Ok(EntryHead { group, flags, time_ms, delay_seconds })
    }

    fn outline(&mut self, groups: &[Group<'_>], is_signed: bool) -> Result<EntryOutline, BatchFault> {
        let EntryHead { group, flags, delay_seconds, .. } = self.head(groups, is_signed)?;
        let source = match group.fleet {
            None => self.array()?.into(),
            Some(fleet) => {
                self.bytes()?;
                let values = if flags & ENROLL == 0 { 0 } else { self.count()? };
                (0..values).try_for_each(|_| self.bytes().map(drop))?;
                fleet
            }
        };
        self.bytes()?;
        if is_signed {
            self.number()?;
            self.bytes()?;
        }
        Ok(EntryOutline { source, delay_seconds })
    }

    fn entry(&mut self, groups: &[Group<'_>], is_signed: bool, limits: &Limits) -> Result<Entry, BatchFault> {
        let EntryHead { group, flags, time_ms, delay_seconds } = self.head(groups, is_signed)?;
        let device = match group.fleet {
            None => Device::Thing(self.array()?.into()),
            Some(fleet) => {
                let id = text([group.prefix, self.bytes()?].concat())?;
                if id.len() > limits.thing_id_bytes_max {
                    return Err(BatchFault::IdTooLong);
                }
                let value = |input: &mut Self| text(input.bytes()?.to_vec());
                let enroll = match flags & ENROLL {
                    0 => Vec::new(),
                    _ => self.list(limits.fleet_variables_max, BatchFault::ValueCount, value)?,
                };
                Device::Instance { fleet, id, enroll }
            }
        };
        let possible_duplicate = flags & POSSIBLE_DUPLICATE != 0;
        let payload = Bytes::copy_from_slice(self.bytes()?);
        let signed = match is_signed {
            true => Some(Signed { sequence: self.number()?, signature: Bytes::copy_from_slice(self.bytes()?) }),
            false => None,
        };
        Ok(Entry { device, mapping: group.mapping, time_ms, delay_seconds, possible_duplicate, payload, signed })
    }
}

fn text(bytes: Vec<u8>) -> Result<String, BatchFault> {
    String::from_utf8(bytes).map_err(|_| BatchFault::Malformed)
}
