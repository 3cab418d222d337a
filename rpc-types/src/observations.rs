//! The filter and the responses of the methods that query the observation index.
use crate::{TimeSource, TrustLevel};
use alloc::{borrow::Cow, boxed::Box, string::String, vec::Vec};
use alloy_primitives::{Address, B256, Bytes, U64};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;

/// The criteria of a history query. An observation must match one value from each list that is not empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryFilter {
    /// The things or accounts that reported the observations.
    pub source: Vec<B256>,
    /// The assets that the observations describe.
    pub subject: Vec<B256>,
    /// The fleets of the sources.
    pub fleet: Vec<B256>,
    /// The properties, as keccak-256 hashes of their IRIs.
    pub property: Vec<B256>,
    /// The first block.
    pub from_block: HistoryStart,
    /// The last block, or `None` for the head.
    pub to_block: Option<U64>,
    /// The earliest event time, in Unix milliseconds.
    pub from_time_ms: Option<U64>,
    /// The event time at which the range ends, in Unix milliseconds. It is not included.
    pub to_time_ms: Option<U64>,
    /// Whether to include repeats, and to apply no correction.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub original: bool,
    /// Whether an aggregate mixes all subjects. Other queries refuse it.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub merge_subjects: bool,
}

/// The first block of a history query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryStart {
    /// This block. The query fails if the node has pruned blocks that could contain a match.
    Block(u64),
    /// The first block that the node retains.
    Earliest,
}

impl Default for HistoryStart {
    fn default() -> Self {
        Self::Block(0)
    }
}

impl Serialize for HistoryStart {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Block(number) => U64::from(*number).serialize(serializer),
            Self::Earliest => serializer.serialize_str("earliest"),
        }
    }
}

/// The start of the history on a node that lacks the earlier blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct RetainedHistory {
    /// The first block whose observations the node has.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub from_block: U64,
    /// The event time from which the node has all observations, in Unix milliseconds.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub from_time_ms: U64,
}

/// A period in which a private stream or a bound contract can have messages that a response lacks.
///
/// `toTimeMs` is not included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct HistoryGap {
    /// The reason why the messages are missing.
    pub reason: GapReason,
    /// The tag of the device, or `None` if the gap can concern any selected device.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
    pub device: Option<B256>,
    /// The start of the period, in Unix milliseconds.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub from_time_ms: U64,
    /// The end of the period, in Unix milliseconds. It is not included.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub to_time_ms: U64,
}

/// The reason for a `HistoryGap`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub enum GapReason {
    /// The node has not received the batches yet.
    Fetching,
    /// The node has not received the batches, and the chain has reported a dispute.
    Disputed,
    /// The node's member is not a reader for this period.
    NotReader,
    /// The messages have been erased.
    Erased,
    /// The search for the latest values has stopped at its limit, or a pruned block has postdated observations.
    NotSearched,
    /// The mapping of a message rejects its payload, is not defined, or takes more work than the gas allows.
    Undecodable,
    /// The signature of a message is invalid or missing, or its device has no key.
    BadSignature,
    /// A message has readings outside the event times that the owner has declared for it.
    Misdated,
}

impl GapReason {
    /// Returns whether the node has the messages and rejects them. Only the page that passes them reports that.
    pub const fn is_rejection(self) -> bool {
        matches!(self, Self::Undecodable | Self::BadSignature | Self::Misdated)
    }

    /// Returns a phrase that describes the missing messages.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Fetching => "not received yet",
            Self::Disputed => "not delivered, and disputed",
            Self::NotReader => "outside the member's time as a reader",
            Self::Erased => "erased",
            Self::NotSearched => "not searched",
            Self::Undecodable => "rejected by their mapping; try a payload with `pervade mapping run`",
            Self::BadSignature => "rejected, because they are not signed with the key that --device-key has registered",
            Self::Misdated => "rejected, because the owner has declared other times for them",
        }
    }
}

/// The response of `pervade_getObservations`, `pervade_getAssetHistory` and `pervade_getLatestValues`.
///
/// A page can be short or empty even if more pages follow.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct ObservationPage {
    /// The first block that was searched.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub from_block: U64,
    /// The last block that was searched. It is below the requested one if the index lags behind.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub to_block: U64,
    /// The start of the node's history, or `None` if it has the whole chain.
    pub retained: Option<RetainedHistory>,
    /// The parts of the range that the node cannot serve. A public page has this member only if there are some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "Vec<HistoryGap>"))]
    pub gaps: Option<Vec<HistoryGap>>,
    /// The observations on this page.
    #[cfg_attr(feature = "schemars", schemars(length(max = 256)))]
    pub observations: Vec<ObservationEntry>,
    /// The cursor of the next page, or `None` on the last page. A page can be empty even if more follow.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Bytes>"))]
    pub next: Option<Bytes>,
}

/// An observation with its provenance.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct ObservationEntry {
    /// The number of the block that contains the observation.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub block_number: U64,
    /// The hash of the block.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub block_hash: B256,
    /// The timestamp of the block, in Unix seconds.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub block_timestamp: U64,
    /// The hash of the transaction that produced the observation.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub transaction_hash: B256,
    /// The transaction's index in the block.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub transaction_index: U64,
    /// The transaction's sender.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Address"))]
    pub from: Address,
    /// The transaction's recipient, or `None` for a contract creation.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Address>"))]
    pub to: Option<Address>,
    /// The way the observation was produced: `observed`, `event`, `call`, `translation` or `redecoded`.
    #[cfg_attr(feature = "schemars", schemars(extend("enum" = ["observed", "event", "call", "translation", "redecoded"])))]
    pub origin: Cow<'static, str>,
    /// The thing or account that reported the observation.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub source: B256,
    /// The fleet of the source, if it is an instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub fleet: Option<B256>,
    /// Whether the gateway could not rule out that the message had already been published.
    pub possible_duplicate: bool,
    /// Whether the owner has replayed the message from a gateway's dead letters.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub replayed: bool,
    /// A correction that covers the observation. It is pending, unless the query asks for the `original`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub correction: Option<U64>,
    /// The correction that has decoded the observation again. The log is then that of the values which it replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub decoded_by: Option<U64>,
    /// Whether the observation is from a private stream. Its block, transaction and log are then those of the
    /// commitment. If the node lacks that block, the hashes are zero and there is no log.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub private: bool,
    /// The trust level of the observation, if its source is a thing.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "TrustLevel"))]
    pub trust_level: Option<TrustLevel>,
    /// The gateway that submitted the message in a batch, if the trust level is `gateway`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Address"))]
    pub gateway: Option<Address>,
    /// The mapping that decoded the observation.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub mapping_id: B256,
    /// The observation itself.
    pub observation: ObservedValue,
    /// The log from which the observation was derived, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "SourceLog"))]
    pub log: Option<SourceLog>,
    /// The input of the call or translation from which the observation was derived, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Bytes"))]
    pub input: Option<Bytes>,
}

/// One decoded value with its subject, property, unit and time.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema), schemars(rename = "Observation"))]
pub struct ObservedValue {
    /// The asset that the value describes.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub subject: B256,
    /// The property's ID.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub property: B256,
    /// The property's IRI, or `None` if the mapping's model is not available.
    pub iri: Option<String>,
    /// The type of the value: `number`, `text`, `bool`, `bytes` or `position`.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::ReadingKind"))]
    pub kind: Cow<'static, str>,
    /// The value in readable form: a number, a string, a boolean or coordinates in degrees.
    #[cfg_attr(feature = "schemars", schemars(with = "serde_json::Value"))]
    pub value: Box<RawValue>,
    /// The unit of the value.
    pub unit: String,
    /// The mantissa in two's complement. A numeric value is `number * 10^exponent`.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub number: B256,
    /// The decimal exponent of `number`.
    pub exponent: i8,
    /// The bytes of a value that is not numeric.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Bytes"))]
    pub data: Bytes,
    /// The time of the observation, in Unix milliseconds.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub time_ms: U64,
    /// The origin of the time.
    pub time_source: TimeSource,
}

/// The log from which an observation was derived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct SourceLog {
    /// The contract that emitted the log.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Address"))]
    pub address: Address,
    /// The log's topics.
    #[cfg_attr(feature = "schemars", schemars(with = "Vec<crate::schema::Hash>"))]
    pub topics: Vec<B256>,
    /// The log's data.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Bytes"))]
    pub data: Bytes,
    /// The log's index in the block.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub log_index: U64,
}
