//! The filter and the result of `pervade_getCorrections`.
use alloc::{string::String, vec::Vec};
use alloy_primitives::{Address, B256, U64};
use serde::{Deserialize, Serialize};

/// The argument of `pervade_getCorrections`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct CorrectionFilter {
    /// A thing, a fleet or a device whose readings the corrections can cover.
    pub thing: Option<B256>,
    /// The ID of the last correction of the previous call.
    pub after: Option<U64>,
}

/// A range of readings that their owner has marked as invalid, or wants decoded again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema), schemars(rename = "ReadingCorrection"))]
pub struct Correction {
    /// The number of the correction, from 1.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub id: U64,
    /// The single thing or the fleet.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub thing: B256,
    /// One device of the fleet, or `None` for all.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
    pub device: Option<B256>,
    /// One property, or `None` for all.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
    pub property: Option<B256>,
    /// The first event time, in Unix milliseconds.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub from_time_ms: U64,
    /// The event time at which the range ends, in Unix milliseconds. It is not included.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub to_time_ms: U64,
    /// The mapping that decodes the messages again. Without one, the readings are only invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub mapping_id: Option<B256>,
    /// With a mapping, the first block whose messages the correction does not cover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub before_block: Option<U64>,
    /// The account that has made the correction.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Address"))]
    pub author: Address,
    /// The author's explanation.
    pub reason: String,
    /// The effect that it has on this node now.
    pub status: CorrectionStatus,
    /// The first 16 agreements that cover the readings, for which `pervade_draftAmendment` can correct a bill. Events
    /// list none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub agreements: Vec<u64>,
}

/// A correction in the feed of events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct CorrectionChange {
    /// The correction, with the status that it has when the page is read.
    pub correction: Correction,
    /// Whether it has new values from this change on, which the filter's `correction` selects. That holds for at most one
    /// change.
    pub adds_readings: bool,
}

/// The effect of a correction on one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema), schemars(rename = "ReadingCorrectionStatus"))]
pub enum CorrectionStatus {
    /// The node leaves out or replaces the readings.
    Applied,
    /// The node shows the readings, because its member relies on them, and has not accepted the correction.
    Pending,
    /// The correction has ended.
    Withdrawn,
}
