//! [`Arrears`]: what a contract owes for the evaluation of its triggers, and the triggers that wait for its funds.
//!
//! A message that is not evaluated when it arrives is lost to the trigger, so evaluation continues on credit when the
//! funds run out. The credit ends `limits.credit_seconds` after the first unpaid bill.
//!
//! ```text
//! Arrears at keccak256(contract . 71):
//!   +0  bits 0-127 the debt in wei, 128-167 the Unix second at which it arose, 168-207 the number of waiting triggers
//!   +1  mapping(uint64 index => uint256 trigger)
//!   +2  the wei that notices have taken from the deposits of triggers that have not ended
//! ```
use super::{
    ARREARS, Result, balances,
    queue::{self, QueueEntry},
};
use crate::{
    Frame,
    slots::{Field, offset},
};
use alloy_primitives::{Address, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

const DEBT: Field = Field::new(0, 128);
const SINCE: Field = Field::new(128, 40);
const WAITING: Field = Field::new(168, 40);

/// A contract's debt, and the stack of its triggers that funding resumes.
pub(super) struct Arrears {
    contract: Address,
    slot: U256,
    word: U256,
}

impl Arrears {
    pub(super) fn load(frame: &mut Frame<'_>, contract: Address) -> Result<Self> {
        let slot = frame.mapping_of_account(ARREARS, contract)?;
        Ok(Self { contract, slot, word: frame.load(THINGS_ADDRESS, slot)? })
    }

    fn store(&mut self, frame: &mut Frame<'_>, word: U256) -> Result<()> {
        if std::mem::replace(&mut self.word, word) == word {
            return Ok(());
        }
        frame.store(THINGS_ADDRESS, self.slot, word)
    }

    /// Returns the debt in wei.
    pub(super) fn debt(&self) -> U256 {
        DEBT.get(self.word)
    }

    /// Returns the last Unix second with credit, or `None` if there is no debt.
    pub(super) fn credit_until(&self, frame: &Frame<'_>) -> Option<u64> {
        let since = SINCE.get_u64(self.word);
        DEBT.is_set(self.word).then(|| since.saturating_add(frame.rules().limits.credit_seconds))
    }

    pub(super) fn has_credit(&self, frame: &Frame<'_>) -> bool {
        self.credit_until(frame).is_none_or(|until| frame.call().block_timestamp <= until)
    }

    /// Adds a bill to the debt, and debits as much of that as the free balance allows. Returns the debited wei, which
    /// the caller must credit or pay out.
    pub(super) fn collect(&mut self, frame: &mut Frame<'_>, bill: U256) -> Result<U256> {
        let due = self.debt().saturating_add(bill).min(U256::from(u128::MAX));
        let paid = due.min(balances::load(frame, self.contract)?.0);
        balances::take(frame, self.contract, paid)?;

        let debt = due.saturating_sub(paid);
        let since = if debt.is_zero() {
            0
        } else if DEBT.is_set(self.word) {
            SINCE.get_u64(self.word)
        } else {
            frame.call().block_timestamp
        };
        self.store(frame, SINCE.set_u64(DEBT.set(self.word, debt), since))?;
        Ok(paid)
    }

    /// Returns the wei that it takes to refill the deposits of all triggers.
    pub(super) fn missing_deposits(&self, frame: &mut Frame<'_>) -> Result<U256> {
        frame.load(THINGS_ADDRESS, offset(self.slot, 2))
    }

    /// Changes the result of [`Self::missing_deposits`].
    pub(super) fn update_missing_deposits(
        &self,
        frame: &mut Frame<'_>,
        change: impl FnOnce(U256) -> U256,
    ) -> Result<()> {
        let missing = self.missing_deposits(frame)?;
        frame.store(THINGS_ADDRESS, offset(self.slot, 2), change(missing))
    }

    fn waiting_slot(&self, frame: &mut Frame<'_>, index: u64) -> Result<U256> {
        frame.mapping_of(offset(self.slot, 1), U256::from(index))
    }

    /// Notes that a trigger waits for funds.
    pub(super) fn push_waiting(&mut self, frame: &mut Frame<'_>, trigger: U256) -> Result<()> {
        let count = WAITING.get_u64(self.word);
        let slot = self.waiting_slot(frame, count)?;
        frame.store(THINGS_ADDRESS, slot, trigger)?;
        self.store(frame, WAITING.set_u64(self.word, count.saturating_add(1)))
    }

    /// Removes and returns the trigger that was noted last. It may have been resumed since.
    pub(super) fn pop_waiting(&mut self, frame: &mut Frame<'_>) -> Result<Option<U256>> {
        let Some(last) = WAITING.get_u64(self.word).checked_sub(1) else { return Ok(None) };
        let slot = self.waiting_slot(frame, last)?;
        let trigger = frame.load(THINGS_ADDRESS, slot)?;
        frame.store(THINGS_ADDRESS, slot, U256::ZERO)?;
        self.store(frame, WAITING.set_u64(self.word, last))?;
        Ok(Some(trigger))
    }
}

/// Lets the end-of-block phase try to resume the triggers that wait for an account's funds.
pub(super) fn note_funds(frame: &mut Frame<'_>, account: Address) -> Result<()> {
    if frame.rules().features.owed_firings && WAITING.is_set(Arrears::load(frame, account)?.word) {
        queue::push(frame, account, QueueEntry::Funded)?;
    }
    Ok(())
}
