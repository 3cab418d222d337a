//! The types of the methods with which gateways and operators manage private streams.
use alloc::{string::String, vec::Vec};
use alloy_primitives::{Address, B256, Bytes, U64, U256};
use serde::{Deserialize, Serialize};

/// The maximum size of [`PrivateSubmission::messages`], in bytes. In hex, it fits into one JSON-RPC request.
pub const PRIVATE_SUBMISSION_BYTES_MAX: usize = 2_500_000;

/// The parameter of `pervade_putPrivateDefinition`, and the result of `pervade_getPrivateDefinition`.
///
/// The definition includes the stream's secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PrivateDefinition {
    /// The ID of the stream.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub stream: B256,
    /// The encoded definition, which includes the stream's secret.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Bytes"))]
    pub definition: Bytes,
}

/// The parameter of `pervade_submitPrivateBatch`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct PrivateSubmission {
    /// The ID of the stream.
    pub stream: B256,
    /// The account that will commit the batch.
    pub gateway: Address,
    /// The gateway's sequence number for the batch.
    pub sequence: U64,
    /// The encoded messages with their device IDs.
    pub messages: Bytes,
    /// Whether the header's times are rounded outward to whole minutes.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub round_times: bool,
}

/// The result of `pervade_submitPrivateBatch`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PrivateStaging {
    /// The values to commit, or zeros if the batch was not stored.
    #[serde(flatten)]
    pub header: PrivateBatchHeader,
    /// The IDs of the devices that are not enrolled. If there are any, submit the batch again without their messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_enrolled: Vec<String>,
}

/// The values that a gateway commits for a batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PrivateBatchHeader {
    /// The root of the batch's trie.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub root: B256,
    /// The number of messages.
    pub count: u32,
    /// The time of the earliest message, in Unix milliseconds.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub first_ms: U64,
    /// The time of the latest message, in Unix milliseconds.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub last_ms: U64,
}

/// The result of `pervade_privateStatus`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PrivateStatus {
    /// The ID of the member that lists this node's key, unless it has been expelled.
    pub member: Option<u32>,
    /// Whether the node has caught up with the chain and applied all erasures. Until then, it serves no private data.
    pub is_synced: bool,
    /// The account with which the node reports firings, challenges and erases, if it has one.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Address>"))]
    pub account: Option<Address>,
    /// The reason why the node sends no transactions, or why its last one failed.
    pub agent_problem: Option<String>,
    /// The streams that the member owns or may read, or of which the node still holds batches, ordered by ID.
    pub streams: Vec<PrivateStreamStatus>,
}

/// The state of one private stream on a node.
///
/// `erased` counts tombstones. Up to `completeBlock`, every batch that the member may read is stored, erased or
/// disputed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PrivateStreamStatus {
    /// The ID of the stream.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub stream: B256,
    /// The ID of the thing or fleet, if the node has the definition.
    pub id: Option<String>,
    /// Whether the node's member owns the stream.
    pub is_owner: bool,
    /// Whether the node has the stream's current definition. Only the owner's nodes get it.
    pub has_definition: bool,
    /// The number of batches on chain.
    pub batches: u64,
    /// The number of batches that the member may read and the node has stored.
    pub held: u64,
    /// The number of batches that the member may read and the node has not received yet.
    pub missing: u64,
    /// The number of the member's open challenges.
    pub challenged: u64,
    /// The number of missing batches for which the chain has reported a dispute, or which the owner has given up.
    pub disputed: u64,
    /// The number of tombstones that the node has applied.
    pub erased: u64,
    /// The last block up to which every batch that the member may read is stored, erased or disputed.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub complete_block: U64,
    /// The readers on chain, in addition to the owner's member.
    pub readers: Vec<PrivateReader>,
    /// The IDs of the triggers that are approved and have not ended.
    #[cfg_attr(feature = "schemars", schemars(with = "Vec<crate::schema::Quantity>"))]
    pub open_triggers: Vec<U256>,
    /// The erasures that have not taken effect yet.
    pub pending_erasures: Vec<PendingPrivateErasure>,
    /// The first UTC day, counted from 1970, that the retention period has expired, but for which an agreement keeps the
    /// messages of the whole fleet.
    pub first_overdue_day: Option<u32>,
    /// On the owner's node, the number of devices with messages that are neither enrolled by ID nor have a key.
    pub admitted: u64,
    /// The IDs of up to 1,024 devices that this node has turned away since its start, because they are not enrolled.
    pub waiting: Vec<String>,
}

/// A member's permission to read a private stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PrivateReader {
    /// The ID of the member.
    pub member: u32,
    /// The tag of the device, or `None` for the whole stream.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
    pub device: Option<B256>,
    /// The start of the time span, in Unix seconds.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub from_time: U64,
    /// The end of the time span, in Unix seconds. It is exclusive.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub to_time: U64,
}

/// An erasure that waits for an open agreement, or for a transaction that completes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PendingPrivateErasure {
    /// The number of the erasure within its stream.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub erasure: U64,
    /// The tag of the device, or `None` for the whole stream.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
    pub device: Option<B256>,
    /// The first UTC day, counted from the Unix epoch.
    pub first_day: u32,
    /// The last UTC day.
    pub last_day: u32,
}

/// Implements `Debug` without the fields, so that private data cannot reach a log by accident.
macro_rules! opaque_debug {
    ($($name:ident),*) => {$(
        impl core::fmt::Debug for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    )*};
}
opaque_debug!(PrivateDefinition, PrivateSubmission, PrivateStaging);

/// The result of `pervade_enrollPrivateKeys`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PrivateKeyEnrollment {
    /// The hash of the definition to which the keys were added.
    pub previous_hash: B256,
    /// The hash that the owner must pass to `updateDefinition`, unless no key was added.
    pub definition_hash: B256,
    /// The number of keys that are new or have changed.
    pub added: usize,
    /// The positions in the request of the keys that replace another.
    pub replaced: Vec<usize>,
    /// The positions in the request of the new keys that another device of the fleet has too.
    pub shared: Vec<usize>,
    /// The reasons for leaving out keys, by their positions in the request.
    pub rejected: alloc::collections::BTreeMap<usize, String>,
}
