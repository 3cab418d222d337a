//! Limits the blocks that urgent transactions can add.
//!
//! A member owes a proposer the time by which it has brought that proposer's blocks forward. Each validator forgives
//! time at the rate of its share of the voting power, so all of them together forgive one second per second. In the
//! long run, the chain therefore has at most two blocks per block period.
use super::Member;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// The number of block periods that a member may owe one proposer.
pub(super) const DEBT_PERIODS_MAX: u32 = 4;

/// The time that members owe this proposer.
#[derive(Debug, Default)]
pub(super) struct Credit {
    debts: BTreeMap<Member, Duration>,
    repaid_at: Option<Instant>,
}

impl Credit {
    /// Divides `share` of the time since the last call equally among the debtors, so that none can take another's part.
    pub(super) fn repay(&mut self, share: f64, now: Instant) {
        let elapsed = now.saturating_duration_since(self.repaid_at.replace(now).unwrap_or(now));
        let part = elapsed.mul_f64(share / self.debts.len().max(1) as f64);
        self.debts.retain(|_, debt| {
            *debt = debt.saturating_sub(part);
            !debt.is_zero()
        });
    }

    pub(super) fn allows(&self, member: Member, time: Duration, period: Duration) -> bool {
        self.debts.get(&member).copied().unwrap_or_default() + time <= period * DEBT_PERIODS_MAX
    }

    pub(super) fn take(&mut self, member: Member, time: Duration) {
        *self.debts.entry(member).or_default() += time;
    }
}
