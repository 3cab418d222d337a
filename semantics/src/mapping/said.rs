//! What a payload says.
use super::Observation;
use crate::error::Error;
use alloy_primitives::B256;

/// What a payload says, and what of it does not count.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Said {
    /// In the order of the mapping's rules; of repetitions in that of the payload.
    pub observations: Vec<Observation>,
    /// Values that cannot be read, or that the model does not allow.
    pub left_out: Vec<LeftOut>,
}

/// A value that does not count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeftOut {
    /// Its rule, as a JSON pointer into the mapping; `/content` if what is inside a message cannot be read, `/layout` if
    /// a list breaks off.
    pub rule: String,
    /// Keccak-256 of the property's IRI; zero for what is inside a message, and for a list.
    pub property: B256,
    /// Why.
    pub reason: Error,
}
