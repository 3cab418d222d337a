//! [`Flight`]: the transaction that is on its way.
use super::OutboxError;
use crate::Call;
use alloc::vec::Vec;
use alloy_primitives::{Address, B256, Bytes};
use alloy_rlp::{Decodable, Encodable, RlpDecodable, RlpEncodable};

/// A transaction on its way, in each form in which it was sent: RLP of these fields.
#[derive(Debug, Clone, PartialEq, Eq, RlpEncodable, RlpDecodable)]
#[rlp(trailing)]
pub(super) struct Flight {
    /// Entries that it carries.
    pub(super) ids: Vec<u64>,
    pub(super) nonce: u64,
    pub(super) call: Call,
    /// All with the same nonce: one of them can be in a block.
    pub(super) attempts: Vec<Attempt>,
    /// Missing in older files.
    pub(super) origin: Option<Origin>,
}

/// Whose transaction it is, and the chain's head before it was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub(super) struct Origin {
    pub(super) sender: Address,
    pub(super) block: u64,
    /// The block's time, unix seconds.
    pub(super) timestamp: u64,
}

/// One signed form of it.
#[derive(Debug, Clone, PartialEq, Eq, RlpEncodable, RlpDecodable)]
#[rlp(trailing)]
pub(super) struct Attempt {
    /// Wei per gas, at most.
    pub(super) max_fee: u128,
    pub(super) hash: B256,
    pub(super) raw: Bytes,
    /// Wei per gas for the block's beneficiary. Missing in older files: none.
    pub(super) tip: Option<u128>,
    /// Set if it is an empty transaction that is to take the call's place.
    pub(super) is_cancellation: Option<bool>,
}

impl Flight {
    /// Whether an empty transaction has taken the call's place.
    pub(super) fn is_given_up(&self) -> bool {
        self.attempts.last().is_some_and(|last| last.is_cancellation.is_some())
    }

    pub(super) fn encoded(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.length());
        self.encode(&mut bytes);
        bytes
    }

    pub(super) fn decode_from(mut bytes: &[u8]) -> Result<Self, OutboxError> {
        Self::decode(&mut bytes).map_err(|_| OutboxError::Damaged { what: "the transaction in flight" })
    }
}
