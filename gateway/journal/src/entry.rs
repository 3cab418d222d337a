//! The messages in the journal and their encoding.
use super::JournalError;
use alloy_primitives::{Address, B256, Bytes};
use pervade_bindings::{Tenant, Variables};
use prost::Message;
use std::{collections::BTreeMap, sync::Arc};

/// The bytes that an entry is charged in addition to its encoding, for its keys and index rows.
pub(super) const INDEX_BYTES: u64 = 96;

/// The way in which a message reaches the chain.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntryKind {
    /// Gateways attest to the message in a stream.
    #[default]
    Unsigned = 0,
    /// The device signed the message. The entry's payload is the envelope as it was received.
    Signed = 1,
    /// Only a commitment reaches the chain. The source is a private stream, in whose encrypted queue the entry is kept.
    Private = 2,
}

/// The device of a fleet that a message's topic identifies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FleetDevice {
    /// The ID of the instance.
    pub id: String,
    /// The values of the topic's placeholders.
    pub variables: Variables,
}

impl FleetDevice {
    /// Returns the values in the order of their names, as the chain stores them for an instance.
    pub fn values(&self) -> Vec<String> {
        self.variables.iter().cloned().collect::<BTreeMap<_, _>>().into_values().collect()
    }
}

/// A message that the gateway has received and that is not on chain yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JournaledMessage {
    /// The position in the order of arrival, which the journal assigns. Numbers start at 1 and are never reused.
    pub number: u64,
    /// The way in which the message reaches the chain.
    pub kind: EntryKind,
    /// The tenant whose share of the journal holds the message, and who pays for it.
    pub tenant: Tenant,
    /// The owner of the source when the message arrived.
    pub owner: Address,
    /// The thing or fleet whose subscription delivered the message.
    pub source: B256,
    /// A hash of the subscription's affordance. Messages are only ordered within one subscription.
    pub feed: u32,
    /// The thing that the topic belongs to: the source, or an instance of it.
    pub thing: B256,
    /// The device, if the source is a fleet or a private stream. Its messages can share it.
    pub device: Option<Arc<FleetDevice>>,
    /// The mapping that decodes the payload, or zero if there is none.
    pub mapping: B256,
    /// The body of the message.
    pub payload: Bytes,
    /// The rest of the signed envelope of a private message, if it had one.
    pub signature: Bytes,
    /// The arrival time in Unix milliseconds.
    pub arrived_at_ms: u64,
    /// The earliest time at which the source can have had the message, in Unix milliseconds. It is the start of the
    /// connection gap, pause or backlog that may have delayed the message, and 0 if nothing is known.
    pub earliest_ms: u64,
    /// Whether the message is the source's current value, which may have been published at any earlier time.
    pub is_retained: bool,
    /// Whether this gateway may have journaled the same message before.
    pub is_possible_duplicate: bool,
    /// Whether a private message gets the mark of a backlog. A public one gets it from `earliest_ms`.
    pub is_backlog: bool,
    /// Whether a message of another gateway with the same payload is bound to be the same measurement.
    pub is_unique: bool,
    /// Whether the source delivers a message to only one of the thing's gateways.
    pub is_exclusive: bool,
}

/// The Protocol Buffers encoding of a [`JournaledMessage`]. Fields with their usual value are left out.
///
/// [`JournaledMessage::write`] produces the same bytes without copying the fields into a record first.
#[derive(Message)]
pub(super) struct EntryRecord {
    #[prost(bool, tag = "1")]
    is_signed: bool,
    /// Empty for [`Tenant::Anyone`].
    #[prost(bytes = "bytes", tag = "2")]
    tenant: bytes::Bytes,
    /// Empty if the owner is the tenant.
    #[prost(bytes = "bytes", tag = "3")]
    owner: bytes::Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    source: bytes::Bytes,
    /// Empty if the thing is the source.
    #[prost(bytes = "bytes", tag = "5")]
    thing: bytes::Bytes,
    #[prost(string, optional, tag = "6")]
    device_id: Option<String>,
    /// Names and values in turn.
    #[prost(string, repeated, tag = "7")]
    variables: Vec<String>,
    /// Empty for zero.
    #[prost(bytes = "bytes", tag = "8")]
    mapping: bytes::Bytes,
    /// A copy of its own, so that an entry in memory does not keep its whole encoding alive.
    #[prost(bytes = "vec", tag = "9")]
    payload: Vec<u8>,
    #[prost(fixed64, tag = "10")]
    arrived_at_ms: u64,
    #[prost(fixed64, tag = "11")]
    earliest_ms: u64,
    #[prost(bool, tag = "12")]
    is_retained: bool,
    #[prost(bool, tag = "13")]
    is_possible_duplicate: bool,
    #[prost(fixed32, tag = "14")]
    feed: u32,
    #[prost(bool, tag = "15")]
    is_unique: bool,
    #[prost(bool, tag = "16")]
    is_exclusive: bool,
}

/// The subscription that delivered an entry: its [`JournaledMessage::source`] and [`JournaledMessage::feed`].
pub(super) type Origin = alloy_primitives::FixedBytes<36>;

impl JournaledMessage {
    /// Returns the entry for a message of a private stream.
    pub fn private(tenant: Tenant, source: B256, id: String, message: pervade_private_store::Message) -> Self {
        Self {
            kind: EntryKind::Private,
            tenant,
            source,
            device: Some(Arc::new(FleetDevice { id, variables: Vec::new() })),
            mapping: message.mapping,
            payload: message.payload,
            signature: message.signature,
            arrived_at_ms: message.time_ms,
            is_possible_duplicate: message.possible_duplicate,
            ..Self::default()
        }
    }

    pub(super) fn origin(&self) -> Origin {
        self.source.concat_const(self.feed.to_be_bytes().into())
    }

    /// Returns the bytes that the entry takes from its tenant's share.
    pub(super) fn charged_bytes(&self) -> u64 {
        (self.encoded_len() as u64).saturating_add(INDEX_BYTES)
    }

    pub(super) fn encoded_len(&self) -> usize {
        let mut length = 0;
        self.write(|bytes| length += bytes.len());
        length
    }

    /// Encodes everything except the number, which is the entry's key.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut encoded = Vec::with_capacity(self.encoded_len());
        self.write(|bytes| encoded.extend_from_slice(bytes));
        encoded
    }

    /// Passes the encoding to `out` piece by piece.
    pub(super) fn write(&self, out: impl FnMut(&[u8])) {
        let mut fields = FieldWriter(out);
        fields.flag(1, self.kind == EntryKind::Signed);
        if let Tenant::Account(account) = &self.tenant {
            fields.bytes(2, account.as_slice());
        }
        if self.tenant != Tenant::Account(self.owner) {
            fields.bytes(3, self.owner.as_slice());
        }
        fields.bytes(4, self.source.as_slice());
        if self.thing != self.source {
            fields.bytes(5, self.thing.as_slice());
        }
        if let Some(device) = &self.device {
            fields.bytes(6, device.id.as_bytes());
            for (name, value) in &device.variables {
                fields.bytes(7, name.as_bytes());
                fields.bytes(7, value.as_bytes());
            }
        }
        if !self.mapping.is_zero() {
            fields.bytes(8, self.mapping.as_slice());
        }
        if !self.payload.is_empty() {
            fields.bytes(9, &self.payload);
        }
        fields.fixed(10, WireType::Fixed64, self.arrived_at_ms.to_le_bytes());
        fields.fixed(11, WireType::Fixed64, self.earliest_ms.to_le_bytes());
        fields.flag(12, self.is_retained);
        fields.flag(13, self.is_possible_duplicate);
        fields.fixed(14, WireType::Fixed32, self.feed.to_le_bytes());
        fields.flag(15, self.is_unique);
        fields.flag(16, self.is_exclusive);
    }

    pub(super) fn decode(number: u64, bytes: &[u8]) -> Result<Self, JournalError> {
        let decode = || {
            // The hashes and addresses share this one copy.
            let record = EntryRecord::decode(bytes::Bytes::copy_from_slice(bytes)).ok()?;
            let hash_or = |bytes: &[u8], usual| if bytes.is_empty() { Some(usual) } else { B256::try_from(bytes).ok() };
            let source = B256::try_from(&record.source[..]).ok()?;
            let owner = if record.owner.is_empty() { &record.tenant } else { &record.owner };
            let mut strings = record.variables.into_iter();
            let variables = std::iter::from_fn(|| strings.next().zip(strings.next())).collect();
            Some(Self {
                number,
                kind: if record.is_signed { EntryKind::Signed } else { EntryKind::Unsigned },
                tenant: decode_tenant(&record.tenant)?,
                owner: Address::try_from(&owner[..]).ok()?,
                source,
                feed: record.feed,
                thing: hash_or(&record.thing, source)?,
                device: record.device_id.map(|id| Arc::new(FleetDevice { id, variables })),
                mapping: hash_or(&record.mapping, B256::ZERO)?,
                payload: record.payload.into(),
                signature: Bytes::new(),
                arrived_at_ms: record.arrived_at_ms,
                earliest_ms: record.earliest_ms,
                is_retained: record.is_retained,
                is_possible_duplicate: record.is_possible_duplicate,
                is_backlog: false,
                is_unique: record.is_unique,
                is_exclusive: record.is_exclusive,
            })
        };
        decode().ok_or(JournalError::Corrupt("entry"))
    }
}

#[derive(Clone, Copy)]
enum WireType {
    Varint = 0,
    Fixed64 = 1,
    Delimited = 2,
    Fixed32 = 5,
}

/// A writer of Protocol Buffers fields.
struct FieldWriter<F>(F);

impl<F: FnMut(&[u8])> FieldWriter<F> {
    fn varint(&mut self, mut value: usize) {
        while value >= 0x80 {
            (self.0)(&[value as u8 | 0x80]);
            value >>= 7;
        }
        (self.0)(&[value as u8]);
    }

    fn bytes(&mut self, tag: usize, bytes: &[u8]) {
        self.varint(tag << 3 | WireType::Delimited as usize);
        self.varint(bytes.len());
        (self.0)(bytes);
    }

    /// Writes a value of a known length, unless it is zero.
    fn fixed<const BYTES: usize>(&mut self, tag: usize, wire_type: WireType, value: [u8; BYTES]) {
        if value != [0; BYTES] {
            self.varint(tag << 3 | wire_type as usize);
            (self.0)(&value);
        }
    }

    fn flag(&mut self, tag: usize, is_set: bool) {
        self.fixed(tag, WireType::Varint, [is_set.into()]);
    }
}

/// Returns a key of [`super::Table::BY_SOURCE`].
pub(super) fn source_key(kind: EntryKind, source: B256, number: u64) -> Vec<u8> {
    [&[kind as u8], source.as_slice(), &number.to_be_bytes()].concat()
}

/// Returns a key of [`super::Table::BY_THING`].
pub(super) fn thing_key(thing: B256, number: u64) -> Vec<u8> {
    [thing.as_slice(), &number.to_be_bytes()].concat()
}

pub(super) fn encode_tenant(tenant: Tenant) -> Vec<u8> {
    match tenant {
        Tenant::Account(account) => account.to_vec(),
        Tenant::Anyone => Vec::new(),
    }
}

pub(super) fn decode_tenant(bytes: &[u8]) -> Option<Tenant> {
    if bytes.is_empty() { Some(Tenant::Anyone) } else { Address::try_from(bytes).ok().map(Tenant::Account) }
}
