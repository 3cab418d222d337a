//! The responses of the methods that query the observation index.
use crate::{TimeSource, TrustLevel};
use alloc::{borrow::Cow, boxed::Box, string::String, vec::Vec};
use alloy_primitives::{Address, B256, Bytes, U64, U256};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The response of `pervade_getObservations` and `pervade_getAssetHistory`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObservationPage {
    /// The first block that was searched. The requested range is clamped to the blocks in the index.
    pub from_block: U64,
    /// The last block that was searched.
    pub to_block: U64,
    /// The observations on this page.
    pub observations: Vec<ObservationEntry>,
    /// The cursor of the next page, or `None` on the last page.
    pub next: Option<U256>,
}

/// An observation with its provenance.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObservationEntry {
    /// The number of the block that contains the observation.
    pub block_number: U64,
    /// The hash of the block.
    pub block_hash: B256,
    /// The timestamp of the block, in Unix seconds.
    pub block_timestamp: U64,
    /// The hash of the transaction that produced the observation.
    pub transaction_hash: B256,
    /// The transaction's index in the block.
    pub transaction_index: U64,
    /// The transaction's sender.
    pub from: Address,
    /// The transaction's recipient, or `None` for a contract creation.
    pub to: Option<Address>,
    /// The way the observation was produced: `observed`, `event`, `call` or `translation`.
    pub origin: Cow<'static, str>,
    /// The thing or account that reported the observation.
    pub source: B256,
    /// The trust level of the observation, if its source is a thing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust_level: Option<TrustLevel>,
    /// The attesting gateway, if the trust level is [`TrustLevel::Gateway`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<Address>,
    /// The mapping that decoded the observation.
    pub mapping_id: B256,
    /// The observation itself.
    pub observation: ObservedValue,
    /// The log from which the observation was derived, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<SourceLog>,
    /// The input of the call or translation from which the observation was derived, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub input: Option<Bytes>,
}

/// One decoded value with its subject, property, unit and time.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObservedValue {
    /// The asset that the value describes.
    pub subject: B256,
    /// The property's ID.
    pub property: B256,
    /// The property's IRI, or `None` if the mapping's model is not available.
    pub iri: Option<String>,
    /// The type of the value: `number`, `text`, `bool`, `bytes` or `position`.
    pub kind: Cow<'static, str>,
    /// The value in readable form: a number, a string, a boolean or coordinates in degrees.
    pub value: Box<RawValue>,
    /// The unit of the value.
    pub unit: String,
    /// The mantissa in two's complement. A numeric value is `number * 10^exponent`.
    pub number: B256,
    /// The decimal exponent of [`Self::number`].
    pub exponent: i8,
    /// The bytes of a value that is not numeric.
    pub data: Bytes,
    /// The time of the observation, in Unix milliseconds.
    pub time_ms: U64,
    /// The origin of the time.
    pub time_source: TimeSource,
}

/// The log from which an observation was derived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SourceLog {
    /// The contract that emitted the log.
    pub address: Address,
    /// The log's topics.
    pub topics: Vec<B256>,
    /// The log's data.
    pub data: Bytes,
    /// The log's index in the block.
    pub log_index: U64,
}
