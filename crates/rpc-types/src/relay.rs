//! The messages that the gateways of a stream exchange through their nodes.
use alloc::vec::Vec;
use alloy_primitives::{Address, B256, Bytes, FixedBytes, U64};
use serde::{Deserialize, Serialize};

/// The parameter of `pervade_sendStreamMessage`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SignedStreamMessage {
    /// The ID of the stream.
    pub stream: B256,
    /// Any thing or fleet of the stream. Nodes look up the stream's gateways through it.
    pub thing: B256,
    /// The sender's clock in Unix milliseconds. The message expires relative to it.
    pub sent_at_ms: U64,
    /// The content, which nodes do not interpret.
    pub body: Bytes,
    /// The signature (r, s, v) of one of the stream's gateways over the EIP-712 struct `StreamMessage`.
    pub signature: FixedBytes<65>,
}

/// A message whose sender the node has verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct RelayedMessage {
    /// The ID of the stream.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub stream: B256,
    /// The gateway that signed the message.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Address"))]
    pub sender: Address,
    /// The sender's clock in Unix milliseconds.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub sent_at_ms: U64,
    /// The content.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Bytes"))]
    pub body: Bytes,
}

/// The response of `pervade_getStreamMessages`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct RelayedMessages {
    /// The messages after the given cursor, in the order in which the node received them.
    #[cfg_attr(feature = "schemars", schemars(length(max = 256)))]
    pub messages: Vec<RelayedMessage>,
    /// The cursor for the next call to the same node.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub cursor: U64,
    /// Whether more messages follow that did not fit in this response.
    pub has_more: bool,
}
