//! [`Agenda`]: finds the measurements whose statements become due.
//!
//! It reads only confirmed measurements, and does a bounded amount of work for each pair of parties. No one can
//! therefore delay a statement with measurements to which its supplier and its customer have not both agreed.
use crate::{
    config::PrivateSettings,
    private::{Result, chain::Head},
};
use pervade_contracts::IMeasurements::{Progress, Stage};
use pervade_evm_ext::private::Roster;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of newly confirmed measurements that one step reads.
const STEP_NEW_MAX: usize = 4_096;
/// The maximum number of known measurements of one pair that a step checks.
const STEP_CHECKS_MAX: usize = 256;

/// The members of a supplier and its customer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pair {
    pub(super) supplier: u32,
    pub(super) customer: u32,
}

impl Pair {
    pub(super) const fn of(progress: &Progress) -> Self {
        Self { supplier: progress.supplier.member, customer: progress.customer.member }
    }
}

/// The earliest block at which a measurement is checked again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Check {
    time: u64,
    block: u64,
    measurement: u64,
}

/// The measurements for which a member may yet have to make a statement.
#[derive(Default)]
pub(super) struct Agenda {
    /// The number of confirmed measurements that have been read.
    seen: u64,
    checks: BTreeMap<Pair, BTreeSet<Check>>,
}

pub(super) const fn is_over(progress: &Progress) -> bool {
    matches!(progress.stage, Stage::Final | Stage::Canceled)
}

/// Returns whether a member can make a statement, now or later. An arbiter collects its deposit with one even if the
/// parties have ended their dispute.
pub(super) fn is_open(progress: &Progress, member: u32) -> bool {
    if is_over(progress) {
        return progress.arbiter.member == member && progress.rulingDeposit != 0;
    }
    let parts = [&progress.supplier, &progress.customer, &progress.arbiter];
    parts.into_iter().any(|part| part.member == member && !part.hasStated)
}

impl Agenda {
    /// Adds the member's newly confirmed measurements.
    pub(super) fn extend(&mut self, head: &mut Head<'_>, member: u32, settings: &PrivateSettings) -> Result<()> {
        for _ in 0..STEP_NEW_MAX {
            let Some(measurement) = head.state.listed_measurement(Roster::Private, self.seen)? else { break };
            if let Some(progress) = head.state.progress(measurement)?
                && is_open(&progress, member)
                && (progress.supplier.member == member || settings.accepts_owner(progress.supplier.member))
            {
                self.checks.entry(Pair::of(&progress)).or_default().insert(Check { time: 0, block: 0, measurement });
            }
            self.seen += 1;
        }
        Ok(())
    }

    /// Offers the measurements whose statement is due to `take`. One that it does not take comes again after a block.
    pub(super) fn offer(
        &mut self,
        head: &mut Head<'_>,
        member: u32,
        take: &mut dyn FnMut(&mut Head<'_>, u64, Progress) -> Result<bool>,
    ) -> Result<()> {
        let last = Check { time: head.time, block: head.number, measurement: u64::MAX };
        for checks in self.checks.values_mut() {
            let due: Vec<Check> = checks.range(..=last).take(STEP_CHECKS_MAX).copied().collect();
            for check in due {
                // This comes first, so that an error neither loses the measurement nor blocks the others.
                let again = Check { time: last.time, block: last.block + 1, ..check };
                checks.remove(&check);
                checks.insert(again);
                let progress = head.state.progress(check.measurement)?.filter(|progress| is_open(progress, member));
                let next = match progress {
                    None => None,
                    Some(progress) => match progress.stage {
                        Stage::Measuring | Stage::Grace => {
                            Some(Check { time: progress.deadline.max(again.time), ..again })
                        }
                        Stage::Stating if progress.arbiter.member == member => Some(again),
                        _ => (!take(head, check.measurement, progress)?).then_some(again),
                    },
                };
                checks.remove(&again);
                checks.extend(next);
            }
        }
        self.checks.retain(|_, checks| !checks.is_empty());
        Ok(())
    }
}
