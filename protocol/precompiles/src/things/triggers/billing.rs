//! [`Bills`]: what the owners of triggers owe for one evaluation, and whether they can go on.
//!
//! An owner without funds is evaluated on credit. Nobody may ever pay for that gas, so all owners together get only a
//! multiple of what the sender pays. If the messages have cost less, the sender pays the difference.
use super::cost;
use crate::{
    Frame,
    things::{Result, arrears::Arrears, balances, quotas},
};
use alloy_primitives::{Address, U256};
use std::collections::{BTreeMap, btree_map::Entry};

/// The bills of one evaluation.
pub(super) struct Bills {
    bills: BTreeMap<Address, Bill>,
    /// The gas that may be used on credit.
    credit: u64,
    /// The sum of [`Bill::unpaid`].
    unpaid: u64,
}

/// The gas that one owner's triggers have used.
#[derive(Default)]
struct Bill {
    /// The owner's free balance in wei before the evaluation.
    balance: U256,
    /// The gas left in the owner's quota before the evaluation. The owner's first step loads it.
    quota: Option<u64>,
    /// Whether the owner gets credit. Its first step that needs any loads this.
    has_credit: Option<bool>,
    gas: u64,
    /// The part of `gas` that the balance or the quota does not cover.
    unpaid: u64,
}

/// The sums of all bills.
pub(super) struct Settlement {
    pub(super) gas: u64,
    /// The wei that have been debited, which the caller must credit or pay out.
    pub(super) paid: U256,
    /// The gas that the sender must pay for at least, because of the gas on credit.
    pub(super) sender_gas_min: u64,
}

impl Bills {
    /// Starts the bills of a call whose sender can pay for `sender_gas`.
    pub(super) fn new(frame: &Frame<'_>, sender_gas: u64) -> Self {
        let limits = &frame.rules().limits;
        let credit = sender_gas.saturating_mul(limits.credit_gas_factor).saturating_add(limits.credit_gas_base);
        Self { bills: BTreeMap::new(), credit, unpaid: 0 }
    }

    /// Starts an owner's bill, and returns whether it is new.
    pub(super) fn open(&mut self, frame: &mut Frame<'_>, owner: Address) -> Result<bool> {
        let Entry::Vacant(entry) = self.bills.entry(owner) else { return Ok(false) };
        let (balance, _) = balances::load(frame, owner)?;
        entry.insert(Bill { balance, gas: frame.rules().gas.trigger_settlement, ..Bill::default() });
        Ok(true)
    }

    pub(super) fn add(&mut self, frame: &Frame<'_>, owner: Address, gas: u64) {
        let Some(bill) = self.bills.get_mut(&owner) else { return };
        bill.gas = bill.gas.saturating_add(gas);

        let funded = bill.balance.checked_div(U256::from(frame.call().base_fee)).unwrap_or(U256::MAX);
        let covered = funded.saturating_to::<u64>().min(bill.quota.unwrap_or(u64::MAX));
        let unpaid = bill.gas.saturating_sub(covered);
        self.unpaid = self.unpaid.saturating_add(unpaid.saturating_sub(bill.unpaid));
        bill.unpaid = unpaid;
    }

    /// Takes back a part of what [`Self::add`] has added as an estimate.
    pub(super) fn reduce(&mut self, owner: Address, gas: u64) {
        if let Some(bill) = self.bills.get_mut(&owner) {
            bill.gas = bill.gas.saturating_sub(gas);
        }
    }

    /// Returns whether an owner's funds or credit allow another step.
    pub(super) fn allows_step(&mut self, frame: &mut Frame<'_>, owner: Address) -> Result<bool> {
        let Some(bill) = self.bills.get_mut(&owner) else { return Ok(false) };
        let quota = match bill.quota {
            Some(quota) => quota,
            None => *bill.quota.insert(quotas::evaluation_left(frame, owner)?),
        };
        let gas = bill.gas.saturating_add(frame.rules().limits.evaluation_balance_gas);
        if gas <= quota && bill.balance >= cost(gas, frame.call().base_fee) {
            return Ok(true);
        }

        if self.unpaid >= self.credit {
            return Ok(false);
        }
        if bill.has_credit.is_none() {
            bill.has_credit = Some(quotas::may_run(frame, owner)? && Arrears::load(frame, owner)?.has_credit(frame));
        }
        Ok(bill.has_credit == Some(true))
    }

    /// Debits the owners, and records what they cannot pay as their debt.
    pub(super) fn settle(self, frame: &mut Frame<'_>) -> Result<Settlement> {
        let limits = &frame.rules().limits;
        let beyond_base = self.unpaid.saturating_sub(limits.credit_gas_base);
        let sender_gas_min = beyond_base.checked_div(limits.credit_gas_factor).unwrap_or_default();

        let mut total = Settlement { gas: 0, paid: U256::ZERO, sender_gas_min };
        for (owner, bill) in self.bills {
            quotas::take_evaluation(frame, owner, bill.gas)?;
            let due = cost(bill.gas, frame.call().base_fee);
            let paid = if frame.rules().features.owed_firings {
                Arrears::load(frame, owner)?.collect(frame, due)?
            } else if balances::take(frame, owner, due.min(bill.balance))? {
                due.min(bill.balance)
            } else {
                U256::ZERO
            };
            total.gas = total.gas.saturating_add(bill.gas);
            total.paid = total.paid.saturating_add(paid);
        }
        Ok(total)
    }
}

#[cfg(test)]
mod tests {
    use super::{super::tests::run, *};

    #[test]
    fn quota_must_cover_the_bill_and_the_minimum_balance_unless_there_is_credit() {
        run(|frame| {
            let quota = Some(frame.rules().limits.evaluation_balance_gas + 7);
            for (gas, unpaid, is_allowed) in [(7, 5, true), (8, 5, false), (8, 4, true)] {
                let bill = Bill { balance: U256::MAX, quota, gas, ..Bill::default() };
                let mut bills = Bills { bills: BTreeMap::from([(Address::ZERO, bill)]), credit: 5, unpaid };
                assert_eq!(bills.allows_step(frame, Address::ZERO)?, is_allowed);
            }
            Ok(())
        });
    }
}
