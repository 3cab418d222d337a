//! Decides what the gateway offers for gas, and how much gas it can afford.
//!
//! Telemetry is steady and not urgent, so the gateway pays no tip unless its node demands one, or other
//! transactions keep displacing its own. Three limits apply: the operator's price, the node's cap on the fee of one
//! transaction, and the balance. The last two bound the product of price and gas, so smaller batches stay within them.
use super::{publisher::Hold, transactions::GAS_MAX};
use crate::{GatewayError, config::FeeSettings};
use alloy_primitives::Address;
use pervade_client::{Fees, PricingPolicy};
use pervade_rpc_types::HoldReason;

/// The fee and gas margins. The base fee may quadruple before a transaction is included, and state changes may make the
/// call more expensive than its estimate.
pub(super) const PRICING: PricingPolicy =
    PricingPolicy { base_fee_multiplier: 4, gas_margin_divisor: 4, gas_margin: 60_000 };
/// The gas limit below which the margin on the price is given up rather than more gas.
const SMALL_BATCH_GAS: u128 = 1_000_000;

#[derive(Debug)]
pub(super) struct Prices {
    tip: u128,
    max_per_gas: u128,
    /// The node's `--rpc.txfeecap` in wei, once the node has rejected a transaction for it.
    transaction_fee_max: u128,
}

impl Prices {
    pub(super) fn new(settings: FeeSettings) -> Self {
        let max_per_gas = settings.max_per_gas.map_or(u128::MAX, u128::from);
        Self { tip: 0, max_per_gas, transaction_fee_max: u128::MAX }
    }

    /// Adopts the limit that a node's error names. Returns whether that changes the next offer.
    pub(super) fn learn(&mut self, error: &GatewayError) -> bool {
        let GatewayError::Rpc { message, .. } = error else { return false };
        let number_after = |text: &str| message.split_once(text)?.1.split(' ').next()?.parse::<u128>().ok();
        let before = (self.tip, self.transaction_fee_max);
        if message.contains("gas tip cap") {
            self.tip = number_after("minimum needed ").unwrap_or(self.tip);
        }
        self.transaction_fee_max = number_after("exceeds the configured cap (").unwrap_or(self.transaction_fee_max);
        before != (self.tip, self.transaction_fee_max)
    }

    /// Returns the highest price that a transaction with `gas` can offer, given `funds` in wei.
    fn ceiling(&self, gas: u64, funds: u128) -> u128 {
        self.max_per_gas.min(self.transaction_fee_max.min(funds) / u128::from(gas.max(1)))
    }

    /// Returns the fees for a new transaction. If the node's cap or the funds do not suffice, the node will say so.
    ///
    /// # Errors
    /// Returns an error like that of a node if the price is above the operator's limit.
    pub(super) fn offer(&self, base_fee: u128, gas: u64, funds: u128) -> Result<Fees, GatewayError> {
        let least = base_fee.saturating_add(self.tip);
        if least > self.max_per_gas {
            let message = self.above_limit(base_fee).problem;
            return Err(GatewayError::Rpc { method: "eth_sendRawTransaction", code: -32_000, message });
        }
        let fees = PRICING.fees(base_fee, self.tip);
        Ok(Fees { max_fee_per_gas: fees.max_fee_per_gas.min(self.ceiling(gas, funds)).max(least), ..fees })
    }

    /// Returns the fees with which to replace a transaction, or `None` if they are out of reach. With a `market_tip`,
    /// the tip rises enough to displace other transactions. Otherwise it only rises as much as the pool demands.
    pub(super) fn outbid(
        &self,
        previous: Fees,
        base_fee: u128,
        market_tip: Option<u128>,
        gas: u64,
        funds: u128,
    ) -> Option<Fees> {
        let bump = |fee: u128| fee.saturating_add(fee / 8).saturating_add(1);
        let least_tip = bump(previous.max_priority_fee_per_gas);
        let ceiling = self.ceiling(gas, funds);
        let wanted = match market_tip {
            Some(tip) => PRICING.replacement_fees(previous, base_fee, tip.max(self.tip)),
            None => PRICING.fees(base_fee, least_tip.max(self.tip)),
        };
        let least = bump(previous.max_fee_per_gas).max(base_fee).max(least_tip);
        let max_fee_per_gas = wanted.max_fee_per_gas.min(ceiling).max(least);
        let max_priority_fee_per_gas = wanted.max_priority_fee_per_gas.min(max_fee_per_gas);
        (least <= ceiling).then_some(Fees { max_fee_per_gas, max_priority_fee_per_gas })
    }

    /// Returns the highest gas limit for a new transaction. It is 0 only if the price is above the operator's limit.
    pub(super) fn gas_max(&self, base_fee: u128, funds: u128) -> u64 {
        let least = base_fee.saturating_add(self.tip);
        if least > self.max_per_gas {
            return 0;
        }
        let gas_at = |price: u128| self.transaction_fee_max.min(funds).checked_div(price).unwrap_or(u128::MAX);
        let with_margin = gas_at(PRICING.fees(base_fee, self.tip).max_fee_per_gas.min(self.max_per_gas));
        let gas = with_margin.max(gas_at(least).min(SMALL_BATCH_GAS));
        u64::try_from(gas).unwrap_or(u64::MAX).clamp(1, GAS_MAX)
    }

    /// Returns the reason why [`Self::gas_max`] is less than the gas limit of a transaction, if it is.
    pub(super) fn constraint(&self, base_fee: u128, funds: u128, account: Address) -> Option<Hold> {
        match self.gas_max(base_fee, funds) {
            GAS_MAX => None,
            0 => Some(self.above_limit(base_fee)),
            gas if funds < self.transaction_fee_max => {
                let problem = format!(
                    "insufficient funds: {funds} wei pay for only {gas} gas at a base fee of {base_fee} wei; send funds to \
                     {account}"
                );
                Some(Hold { reason: HoldReason::Funds, problem })
            }
            gas => {
                let problem = format!(
                    "the node's fee cap allows only {gas} gas per transaction at a base fee of {base_fee} wei; raise \
                     --rpc.txfeecap, or raise the chain's gas limit so that the base fee falls"
                );
                Some(Hold { reason: HoldReason::Price, problem })
            }
        }
    }

    fn above_limit(&self, base_fee: u128) -> Hold {
        let problem = format!(
            "the base fee of {base_fee} wei and the tip of {} wei exceed the limit of {} wei per gas; raise max_per_gas \
             in [fees]",
            self.tip, self.max_per_gas
        );
        Hold { reason: HoldReason::Price, problem }
    }

    pub(super) fn priced_out(base_fee: u128) -> Hold {
        let problem = format!(
            "the base fee has risen to {base_fee} wei, above the offer of pending transactions that cannot be replaced \
             within the fee caps; raise them or wait"
        );
        Hold { reason: HoldReason::Price, problem }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RICH: u128 = u128::MAX;

    fn rejection(message: &str) -> GatewayError {
        GatewayError::Rpc { method: "eth_sendRawTransaction", code: -32_000, message: message.to_owned() }
    }

    fn fees(max_fee_per_gas: u128, max_priority_fee_per_gas: u128) -> Fees {
        Fees { max_fee_per_gas, max_priority_fee_per_gas }
    }

    fn reason(prices: &Prices, base_fee: u128, funds: u128) -> Option<HoldReason> {
        prices.constraint(base_fee, funds, Address::ZERO).map(|hold| hold.reason)
    }

    #[test]
    fn pays_no_tip_until_the_node_demands_one() {
        let mut prices = Prices::new(FeeSettings::default());
        assert_eq!(prices.offer(10, GAS_MAX, RICH).unwrap(), fees(40, 0));
        assert!(!prices.learn(&rejection("intrinsic gas too low: gas 1, minimum needed 21000")));
        assert!(prices.learn(&rejection("transaction gas price below minimum: gas tip cap 0, minimum needed 7")));
        assert_eq!(prices.offer(10, GAS_MAX, RICH).unwrap(), fees(47, 7));
    }

    #[test]
    fn shrinks_gas_then_margin_under_the_fee_cap_of_the_node() {
        let mut prices = Prices::new(FeeSettings::default());
        assert_eq!((prices.gas_max(1_000, RICH), reason(&prices, 1_000, RICH)), (GAS_MAX, None));
        assert!(prices.learn(&rejection("tx fee (9000000000 wei) exceeds the configured cap (8000000000 wei)")));
        for (base_fee, gas) in [(1_000, 2_000_000), (4_000, 1_000_000), (16_000, 500_000)] {
            assert_eq!(
                (prices.gas_max(base_fee, RICH), reason(&prices, base_fee, RICH)),
                (gas, Some(HoldReason::Price))
            );
            assert_eq!(prices.offer(base_fee, gas, RICH).unwrap().max_fee_per_gas * u128::from(gas), 8_000_000_000);
        }
        assert_eq!((prices.gas_max(1_000, 0), reason(&prices, 1_000, 0)), (1, Some(HoldReason::Funds)));
    }

    #[test]
    fn sends_nothing_above_the_limit_of_the_operator() {
        let prices = Prices { tip: 1, ..Prices::new(FeeSettings { max_per_gas: Some(100) }) };
        assert_eq!((prices.offer(99, 1, RICH).unwrap(), prices.gas_max(99, RICH)), (fees(100, 1), GAS_MAX));
        assert!(prices.offer(100, 1, RICH).is_err());
        assert_eq!((prices.gas_max(100, RICH), reason(&prices, 100, RICH)), (0, Some(HoldReason::Price)));
        assert_eq!(prices.outbid(fees(100, 1), 101, None, 1, RICH), None);
    }

    #[test]
    fn replacement_raises_both_fees_within_the_funds() {
        let prices = Prices::new(FeeSettings::default());
        assert_eq!(prices.outbid(fees(40, 0), 50, None, 10, RICH), Some(fees(201, 1)));
        assert_eq!(prices.outbid(fees(40, 0), 10, Some(5), 10, RICH), Some(fees(80, 5)));
        assert_eq!(prices.outbid(fees(40, 0), 50, None, 10, 500), Some(fees(50, 1)));
        assert_eq!(prices.outbid(fees(40, 0), 50, None, 10, 499), None);
    }
}
