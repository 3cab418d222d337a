//! The types of `IAgreements.sol`, and the hashes and amounts that its callers compute.
//!
//! An [`Offer`] is on chain, and commits to an [`Annex`] with the items. A [`Statement`] commits to one bill per item.
//! `docs/specification/agreements.md` specifies both commitments.
mod annex;
mod merkle;
#[cfg(test)]
mod tests;

pub use crate::{
    IAgreements::{
        self, AgreementState, Amount, Decider, Item, Money, Offer, PeriodState, Phase, SharedStream, Source, Stage,
        Statement, Successor, Timing,
    },
    addresses::AGREEMENTS_ADDRESS,
};
use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_sol_types::SolValue;
pub use annex::{Annex, item_hash};
pub use merkle::{merkle_proof, merkle_root, root_from_proof};

/// The most payees of an offer.
pub const PAYEES_MAX: usize = 256;
/// The most periods of an offer.
pub const PERIODS_MAX: usize = 120;
/// The most entries of `Offer.streams`. Successors can add as many again.
pub const STREAMS_MAX: usize = 16;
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

/// What a party pays with one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Funding {
    /// The value of the transaction in wei.
    pub value: U256,
    /// The allowance that the contract needs in the offer's token.
    pub tokens: U256,
}

impl Offer {
    /// Returns the hash under which the contract stores the agreement.
    pub fn offer_hash(&self) -> B256 {
        keccak256(self.abi_encode())
    }

    /// Returns whether the agreement is paid outside the chain.
    pub fn is_on_account(&self) -> bool {
        !self.money.currency.is_zero()
    }

    /// Returns whether the annex is published in logs.
    pub fn is_public(&self) -> bool {
        self.streams.is_empty() && !self.isConfidential
    }

    /// Returns the number of periods, if all are funded.
    pub fn period_count(&self) -> u16 {
        self.timing.boundaries.len().saturating_sub(1).try_into().unwrap_or(u16::MAX)
    }

    /// Returns what a party pays to go from `funded` periods to `periods`. For `propose` and `accept`, `funded` is 0.
    pub fn funding(&self, party: Address, funded: u16, periods: u16) -> Funding {
        let times = |amount: u128, count: u16| U256::from(amount).saturating_mul(U256::from(count));
        let deposit = times(self.money.arbitrationDeposit, if funded == 0 { self.period_count() } else { 0 });
        let rate = if party == self.customer { self.money.maxCharge } else { self.money.maxCredit };
        let funds = times(rate, if self.is_on_account() { 0 } else { periods.saturating_sub(funded) });
        if self.money.token.is_zero() {
            Funding { value: deposit.saturating_add(funds), tokens: U256::ZERO }
        } else {
            Funding { value: deposit, tokens: funds }
        }
    }

    /// Returns the least `arbitrationDeposit` that `propose` accepts at a base fee, in wei.
    pub fn least_deposit(&self, base_fee: u128, validators: usize) -> u128 {
        let gas = (self.payees.len() as u128).saturating_mul(25_000).saturating_add(500_000);
        let gas = gas.saturating_add(u128::from(self.maxReadings).saturating_mul(5));
        gas.saturating_mul(base_fee).saturating_mul(if self.arbiter.is_zero() { validators as u128 } else { 1 })
    }

    /// Returns a gas limit for `state`, `rule`, `proceed`, `share` and `shareByDefault`.
    ///
    /// An estimate is not enough, because another transaction can turn the call into the one that pays everyone.
    pub fn step_gas_limit(&self, validators: usize, successors: usize) -> u64 {
        let holds = if self.is_public() { 0 } else { self.streams.len().saturating_add(successors.min(STREAMS_MAX)) };
        let validators = if self.arbiter.is_zero() { validators } else { 0 };
        let parts = [(self.payees.len(), 55_000), (holds, 200_000), (validators, 60_000)];
        let parts = parts.into_iter().map(|(count, gas)| (count as u64).saturating_mul(gas));
        // EIP-7825 limits the gas of a transaction.
        parts.fold(700_000, u64::saturating_add).min(1 << 24)
    }
}

impl Statement {
    /// Returns the hash by which the contract compares statements.
    pub fn statement_hash(&self) -> B256 {
        keccak256(self.abi_encode())
    }
}

impl Amount {
    /// Returns the final amount of a payee that gets `share` basis points of the held amount.
    pub fn with_share(&self, share: u16) -> i128 {
        let part = U256::from(self.held).saturating_mul(U256::from(share)).wrapping_div(U256::from(FULL_SHARE));
        self.due.saturating_add_unsigned(part.saturating_to())
    }
}

/// Returns a leaf of `Statement.bills`, from the hashes of the item, the terms' calldata and the ABI-encoded bill.
pub fn bill_leaf(item_hash: B256, calldata_hash: B256, bill_hash: B256) -> B256 {
    keccak256((item_hash, calldata_hash, bill_hash).abi_encode_params())
}
