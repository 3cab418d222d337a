//! Limits the work spent on decoding the items of a transaction: its calldata and its logs.
//!
//! ```text
//! total      gas used * CANONICAL_WORK_PER_GAS
//! per item   the remaining total, minus CANONICAL_WORK_PER_LOG_MIN for each later item,
//!            but at least CANONICAL_WORK_PER_LOG_MIN
//! ```
use alloy_primitives::B256;
use pervade_chainspec::{
    Rules,
    params::{
        CANONICAL_GAS_PER_PROGRAM_BYTE, CANONICAL_WORK_PER_GAS, CANONICAL_WORK_PER_LOG_MIN,
        CANONICAL_WORK_PER_OBSERVATION,
    },
};
use pervade_semantics::{Error, Meter};
use std::collections::BTreeSet;

/// The decoding budget of one transaction.
pub(super) struct DecodeBudget {
    /// The work that finished items have not spent.
    left: u64,
    /// The number of items that have not started.
    items: u64,
    /// The work limit of the current item.
    item_limit: u64,
    /// The work that the current item has spent.
    spent: u64,
    /// The mappings that have been loaded for this transaction.
    loaded: BTreeSet<B256>,
    /// The number of mapping bytes that may still be loaded.
    program_bytes: u64,
}

impl DecodeBudget {
    pub(super) fn new(gas_used: u64, items: usize) -> Self {
        let largest = u64::try_from(Rules::LATEST.mapping.program_bytes_max).unwrap_or(u64::MAX);
        Self {
            left: gas_used.saturating_mul(CANONICAL_WORK_PER_GAS),
            items: u64::try_from(items).unwrap_or(u64::MAX),
            item_limit: 0,
            spent: 0,
            loaded: BTreeSet::new(),
            program_bytes: largest.saturating_add(gas_used.checked_div(CANONICAL_GAS_PER_PROGRAM_BYTE).unwrap_or(0)),
        }
    }

    pub(super) fn start_item(&mut self) {
        self.items = self.items.saturating_sub(1);
        let reserved = self.items.saturating_mul(CANONICAL_WORK_PER_LOG_MIN);
        self.item_limit = self.left.saturating_sub(reserved).max(CANONICAL_WORK_PER_LOG_MIN);
        self.spent = 0;
    }

    pub(super) fn end_item(&mut self) {
        self.left = self.left.saturating_sub(self.spent);
    }

    /// Charges for loading a mapping of `bytes` bytes. Each mapping is charged once.
    pub(super) fn load(&mut self, id: B256, bytes: usize) -> Result<(), Error> {
        if self.loaded.contains(&id) {
            return Ok(());
        }
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.program_bytes = self.program_bytes.checked_sub(bytes).ok_or(Error::OutOfWork)?;
        self.loaded.insert(id);
        Ok(())
    }

    /// Charges for storing this many observations.
    pub(super) fn charge_observations(&mut self, observations: usize) -> Result<(), Error> {
        let count = u64::try_from(observations).unwrap_or(u64::MAX);
        self.spend(count.saturating_mul(CANONICAL_WORK_PER_OBSERVATION))
    }
}

impl Meter for DecodeBudget {
    fn spend(&mut self, work: u64) -> Result<(), Error> {
        let spent = self.spent.saturating_add(work);
        if spent > self.item_limit {
            return Err(Error::OutOfWork);
        }
        self.spent = spent;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expensive_item_leaves_minimum_for_later_items() {
        let gas = 30_000;
        let mut budget = DecodeBudget::new(gas, 3);
        budget.start_item();
        let first = gas * CANONICAL_WORK_PER_GAS - 2 * CANONICAL_WORK_PER_LOG_MIN;
        assert_eq!(budget.spend(first), Ok(()));
        assert_eq!(budget.spend(1), Err(Error::OutOfWork));
        budget.end_item();
        for _ in 0..2 {
            budget.start_item();
            assert_eq!(budget.spend(CANONICAL_WORK_PER_LOG_MIN), Ok(()));
            assert_eq!(budget.spend(1), Err(Error::OutOfWork));
            budget.end_item();
        }
    }

    #[test]
    fn unused_work_passes_to_next_item() {
        let mut budget = DecodeBudget::new(100_000, 2);
        budget.start_item();
        assert_eq!(budget.spend(100), Ok(()));
        budget.end_item();
        budget.start_item();
        assert_eq!(budget.spend(100_000 * CANONICAL_WORK_PER_GAS - 100), Ok(()));
        assert_eq!(budget.spend(1), Err(Error::OutOfWork));
    }

    #[test]
    fn limits_mapping_bytes_and_charges_each_mapping_once() {
        let gas = 40_000;
        let mut budget = DecodeBudget::new(gas, 4);
        assert_eq!(
            budget.load(B256::repeat_byte(1), Rules::LATEST.mapping.program_bytes_max),
            Ok(()),
            "the largest mapping always fits"
        );
        assert_eq!(budget.load(B256::repeat_byte(1), Rules::LATEST.mapping.program_bytes_max), Ok(()));
        let more = usize::try_from(gas / CANONICAL_GAS_PER_PROGRAM_BYTE).unwrap();
        assert_eq!(budget.load(B256::repeat_byte(2), more + 1), Err(Error::OutOfWork));
        assert_eq!(budget.load(B256::repeat_byte(3), more), Ok(()));
    }

    #[test]
    fn minimum_log_budget_covers_three_observations() {
        let mut budget = DecodeBudget::new(0, 1);
        budget.start_item();
        assert_eq!(budget.charge_observations(3), Ok(()));
        const {
            assert!(
                CANONICAL_WORK_PER_LOG_MIN - 3 * CANONICAL_WORK_PER_OBSERVATION > 3_000,
                "the minimum must also cover evaluating their rules"
            );
        }
    }
}
