//! The types of `IAgreements.sol`, and the hashes and amounts that its callers compute.
//!
//! An [`Offer`] is on chain, and commits to an [`Annex`] with the items. A [`Statement`] commits to one bill per item.
//! `docs/specification/agreements.md` specifies both commitments.
mod annex;
mod merkle;
mod offer;
#[cfg(test)]
mod tests;

pub use crate::{
    IAgreements::{
        self, AgreementState, Amendment, Amount, Bearer, Claim, Decider, Item, Mandate, Money, Offer, ParameterChange,
        PendingAmendment, PeriodState, Phase, Reviewed, SharedStream, Source, SourceChange, Stage, Statement, Timing,
        UtcOffset,
    },
    addresses::AGREEMENTS_ADDRESS,
};
use alloy_primitives::{B256, U256, keccak256};
use alloy_sol_types::SolValue;
pub use annex::{Annex, item_hash};
pub use merkle::{merkle_proof, merkle_root, root_from_proof};
pub use offer::Funding;

/// The most payees of an offer. One transaction must pay them all, and release the holds of [`STREAMS_MAX`] streams.
pub const PAYEES_MAX: usize = 128;
/// The most periods of an offer.
pub const PERIODS_MAX: usize = 120;
/// The most amendments of an agreement.
pub const AMENDMENTS_MAX: usize = 1_000;
/// The most entries of `Offer.streams`. Amendments can only add to them.
pub const STREAMS_MAX: usize = 32;
/// The most entries of `Offer.things`.
pub const THINGS_MAX: usize = 64;
/// The largest basis of a statement.
pub const BASIS_BYTES_MAX: usize = 4_096;
/// The most items of an offer.
pub const ITEMS_MAX: usize = 16_384;
/// The largest ABI encoding of an item, and the longest details of an annex.
pub const ITEM_BYTES_MAX: usize = 64 << 10;
/// The largest encoded annex.
pub const ANNEX_BYTES_MAX: usize = 4 << 20;
/// The largest annex before its compression.
pub const ANNEX_PLAIN_BYTES_MAX: usize = 64 << 20;
/// The size of a part of an annex that fits into one transaction with any offer.
pub const ANNEX_PART_BYTES: usize = 96 << 10;
/// The share, in basis points, that gives a payee all of a held amount.
pub const FULL_SHARE: u16 = 10_000;
/// The bit of `setPolicy` for the role of the arbiter.
pub const ROLE_ARBITER: u8 = 1;
/// The bit of `setPolicy` for the role of the referee.
pub const ROLE_REFEREE: u8 = 2;
/// The bit of `setPolicy` for the role of a private stream's owner.
pub const ROLE_OWNER: u8 = 4;

impl Statement {
    /// Returns the hash by which the contract compares statements.
    pub fn statement_hash(&self) -> B256 {
        keccak256(self.abi_encode())
    }
}

impl Amount {
    /// Returns the payee's final amount, from the decider and the payee's share in a `Settled` event.
    ///
    /// The share is in basis points of the held amount, and `None` if the event has no shares.
    pub fn settled(&self, decider: Decider, share: Option<u16>) -> i128 {
        let part = match (share, decider) {
            (Some(share), _) => {
                let scaled = U256::from(self.held).saturating_mul(U256::from(share));
                scaled.wrapping_div(U256::from(FULL_SHARE)).saturating_to()
            }
            (None, Decider::Estimate) => self.byEstimate,
            (None, _) => self.byDefault,
        };
        self.due.saturating_add_unsigned(part)
    }
}

/// Returns a leaf of `Statement.bills`, from the hashes of the item, the terms' calldata and the ABI-encoded bill.
pub fn bill_leaf(item_hash: B256, calldata_hash: B256, bill_hash: B256) -> B256 {
    keccak256((item_hash, calldata_hash, bill_hash).abi_encode_params())
}
