//! The offers that have been in force.
use crate::logs::Logged;
use alloy_primitives::B256;
use pervade_contracts::agreements::{IAgreements::Amended, Offer};
use std::sync::Arc;

/// The first offer of an agreement, or an amendment that has come into force.
#[derive(Debug, Clone)]
pub struct Version {
    /// Zero for the first offer.
    pub number: u16,
    /// The hash of the offer.
    pub hash: B256,
    /// The offer.
    pub offer: Arc<Offer>,
    /// The block of its `Offered` or `AmendmentProposed` event.
    pub proposed_block: u64,
    /// The event that has put an amendment in force. It is read with the history.
    pub amended: Option<Logged<Amended>>,
}
