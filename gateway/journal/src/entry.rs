//! The messages in the journal and their encoding.
use super::JournalError;
use alloy_primitives::{Address, B256, Bytes};
use pervade_bindings::{Tenant, Variables};
use prost::Message;
use std::collections::BTreeMap;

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
    /// The device, if the source is a fleet or a private stream.
    pub device: Option<FleetDevice>,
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
#[derive(Message)]
struct EntryRecord {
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
    #[prost(bytes = "bytes", tag = "9")]
    payload: bytes::Bytes,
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
            device: Some(FleetDevice { id, variables: Vec::new() }),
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

    /// Encodes everything except the number, which is the entry's key.
    pub(super) fn encode(&self) -> Vec<u8> {
        let unless = |is_usual: bool, bytes: &[u8]| bytes::Bytes::copy_from_slice(if is_usual { &[] } else { bytes });
        let variables = self.device.iter().flat_map(|device| &device.variables);
        EntryRecord {
            is_signed: self.kind == EntryKind::Signed,
            tenant: encode_tenant(self.tenant).into(),
            owner: unless(self.tenant == Tenant::Account(self.owner), self.owner.as_slice()),
            source: self.source.to_vec().into(),
            thing: unless(self.thing == self.source, self.thing.as_slice()),
            device_id: self.device.as_ref().map(|device| device.id.clone()),
            variables: variables.flat_map(|(name, value)| [name.clone(), value.clone()]).collect(),
            feed: self.feed,
            mapping: unless(self.mapping.is_zero(), self.mapping.as_slice()),
            payload: self.payload.0.clone(),
            arrived_at_ms: self.arrived_at_ms,
            earliest_ms: self.earliest_ms,
            is_retained: self.is_retained,
            is_possible_duplicate: self.is_possible_duplicate,
            is_unique: self.is_unique,
            is_exclusive: self.is_exclusive,
        }
        .encode_to_vec()
    }

    pub(super) fn decode(number: u64, bytes: &[u8]) -> Result<Self, JournalError> {
        let decode = || {
            // The fields share this one copy.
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
                device: record.device_id.map(|id| FleetDevice { id, variables }),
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

/// Returns the bytes that an encoded entry takes from its tenant's share.
pub(super) fn charged_bytes(encoded: &[u8]) -> u64 {
    (encoded.len() as u64).saturating_add(INDEX_BYTES)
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
