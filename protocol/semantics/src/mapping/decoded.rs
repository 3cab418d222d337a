//! The result of decoding a payload.
use super::{Observation, SignedPart};
use crate::error::Error;
use alloy_primitives::B256;

/// The observations decoded from a payload and the values that were rejected.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DecodedPayload {
    /// The observations in rule order. Those from repetitions are in payload order.
    pub observations: Vec<Observation>,
    /// The values that could not be decoded or that the model does not allow.
    pub rejected: Vec<ValueRejected>,
    /// The signed record, if the mapping has a `signature`.
    pub signed: Option<SignedPart>,
}

/// A value that was rejected while the rest of its payload was accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValueRejected {
    /// The JSON pointer of the rule within the mapping. It ends in `/content` if a nested payload could not be decoded,
    /// in `/layout` if a binary list was truncated, and in `/format` if another part of the payload was skipped.
    pub rule: String,
    /// The Keccak-256 hash of the property's IRI. It is zero unless a rule rejected the value.
    pub property: B256,
    /// The reason for the rejection.
    pub reason: Error,
}
