//! The choice of gas limits and fees for transactions.
use crate::Fees;
use core::num::NonZeroU64;

/// The safety margins that a sender adds to a gas estimate and to the base fee.
///
/// Both can rise between signing a transaction and its inclusion. Unused margin is not charged.
///
/// # Examples
/// ```
/// use pervade_client::PricingPolicy;
///
/// let policy = PricingPolicy::DEFAULT;
/// assert_eq!(policy.gas_limit(100_000), 125_000);
/// assert_eq!(policy.fees(10, 1).max_fee_per_gas, 21);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PricingPolicy {
    /// The factor by which the base fee can rise before the transaction is priced out.
    pub base_fee_multiplier: u128,
    /// The proportional gas margin, as a divisor of the estimate. For example, 4 adds a quarter, and 0 adds nothing.
    pub gas_margin_divisor: u64,
    /// The fixed gas margin, which is added on top of the proportional one.
    pub gas_margin: u64,
}

impl PricingPolicy {
    /// Twice the base fee, and 25% more gas than estimated.
    pub const DEFAULT: Self = Self { base_fee_multiplier: 2, gas_margin_divisor: 4, gas_margin: 0 };

    /// Returns the estimate plus the margins. The result can exceed the gas limit of a transaction (EIP-7825).
    pub fn gas_limit(&self, estimate: u64) -> u64 {
        let margin = NonZeroU64::new(self.gas_margin_divisor).map_or(0, |divisor| estimate / divisor);
        estimate.saturating_add(margin).saturating_add(self.gas_margin)
    }

    /// Returns the fees for a new transaction, given the latest base fee and a tip, both in wei per gas.
    pub const fn fees(&self, base_fee: u128, tip: u128) -> Fees {
        let max_fee_per_gas = base_fee.saturating_mul(self.base_fee_multiplier).saturating_add(tip);
        Fees { max_fee_per_gas, max_priority_fee_per_gas: tip }
    }

    /// Returns the fees for replacing a stuck transaction. Both fees at least double, so the pool accepts the replacement.
    pub fn replacement_fees(&self, previous: Fees, base_fee: u128, tip: u128) -> Fees {
        let tip = tip.max(previous.max_priority_fee_per_gas.saturating_mul(2)).max(1);
        let fee = base_fee.saturating_mul(self.base_fee_multiplier).max(previous.max_fee_per_gas.saturating_mul(2));
        Fees { max_fee_per_gas: fee.max(tip), max_priority_fee_per_gas: tip }
    }
}
