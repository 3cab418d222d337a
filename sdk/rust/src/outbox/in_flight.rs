//! The record of the transaction that has been signed but is not yet confirmed.
use super::OutboxError;
use crate::Call;
use alloc::vec::Vec;
use alloy_primitives::{Address, B256, Bytes};
use alloy_rlp::{Decodable, Encodable, RlpDecodable, RlpEncodable};

/// The in-flight transaction with all of its signed versions. It is stored as the RLP of these fields.
#[derive(Debug, Clone, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub(super) struct InFlight {
    /// The IDs of the entries that the transaction carries.
    pub(super) ids: Vec<u64>,
    pub(super) nonce: u64,
    pub(super) call: Call,
    /// The signed versions. They share a nonce, so at most one of them can be included.
    pub(super) attempts: Vec<SignedAttempt>,
    /// The sender and the head at the first attempt.
    pub(super) origin: SendContext,
}

/// The sender of a transaction, and the chain's head before it was first sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub(super) struct SendContext {
    pub(super) sender: Address,
    pub(super) block: u64,
    /// The block's timestamp, in Unix seconds.
    pub(super) timestamp: u64,
}

/// One signed version of the in-flight transaction.
#[derive(Debug, Clone, PartialEq, Eq, RlpEncodable, RlpDecodable)]
#[rlp(trailing)]
pub(super) struct SignedAttempt {
    /// The maximum fee, in wei per gas.
    pub(super) max_fee: u128,
    pub(super) hash: B256,
    pub(super) raw: Bytes,
    /// The tip, in wei per gas.
    pub(super) tip: u128,
    /// Set if this version is an empty transaction that cancels the call.
    pub(super) is_cancellation: Option<bool>,
}

impl InFlight {
    /// Returns whether the latest attempt is a cancellation.
    pub(super) fn is_cancellation(&self) -> bool {
        self.attempts.last().is_some_and(|last| last.is_cancellation.is_some())
    }

    pub(super) fn encoded(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.length());
        self.encode(&mut bytes);
        bytes
    }

    pub(super) fn decode_from(mut bytes: &[u8]) -> Result<Self, OutboxError> {
        Self::decode(&mut bytes).map_err(|_| OutboxError::Corrupt { what: "the in-flight transaction" })
    }
}
