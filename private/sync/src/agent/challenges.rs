//! Decides which batches to challenge, and how to end the challenges. Times without a unit are Unix seconds.
use crate::stream::StreamReport;
use pervade_evm_ext::private::Challenge;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// A batch with the time of its commitment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Committed {
    pub(super) batch: u64,
    pub(super) time: u64,
}

/// A transaction about a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Challenge(u64),
    Withdraw(u64),
    Dispute(u64),
}

/// The situation of one stream.
#[derive(Debug, Clone, Copy)]
pub(super) struct Situation<'a> {
    pub(super) report: &'a StreamReport,
    /// Whether the node's store works. If not, a missing batch may be the node's own fault.
    pub(super) is_healthy: bool,
    /// The member's open challenges, each with whether the node still lacks a part of the batch.
    pub(super) open: &'a [(Challenge, bool)],
    /// The oldest missing batches without a dispute.
    pub(super) awaited: &'a [Committed],
    /// The number of challenges that the member can have open.
    pub(super) capacity: usize,
    pub(super) delay: Duration,
    pub(super) instant: Instant,
    pub(super) now: u64,
}

impl Situation<'_> {
    fn has_waited_since(&self, start: Instant) -> bool {
        self.instant.saturating_duration_since(start) >= self.delay
    }

    /// Returns whether the node has been able to fetch for long enough, and some batch is not delivered. It need not be
    /// the batch in question, which the owner could otherwise hide behind a long backlog.
    fn is_withholding(&self) -> bool {
        self.is_healthy && !self.report.failed.is_empty() && self.has_waited_since(self.report.since)
    }

    fn is_overdue(&self, committed: Committed) -> bool {
        self.is_withholding() && self.now >= committed.time.saturating_add(self.delay.as_secs())
    }

    /// Returns the transactions that are due, with at most one for each batch.
    pub(super) fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for (challenge, is_lacking) in self.open {
            if !is_lacking {
                steps.push(Step::Withdraw(challenge.batch));
            } else if self.now > challenge.deadline && self.is_withholding() {
                steps.push(Step::Dispute(challenge.batch));
            }
        }
        let mut taken: BTreeSet<u64> = self.open.iter().map(|(challenge, _)| challenge.batch).collect();
        for awaited in self.awaited {
            let is_withheld = self.is_overdue(*awaited) && self.report.failed.contains(awaited.batch);
            if is_withheld && taken.len() < self.capacity && taken.insert(awaited.batch) {
                steps.push(Step::Challenge(awaited.batch));
            }
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Step::{Dispute, Withdraw},
        *,
    };
    use crate::ranges::Ranges;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Returns the report of a node that has failed to fetch the batches 1 to 5.
    fn report() -> StreamReport {
        let mut failed = Ranges::default();
        let since = Instant::now();
        (1..=5).for_each(|batch| failed.insert(batch));
        let missing = failed.clone();
        let awaited = failed.clone();
        let failed_neighbors = Default::default();
        StreamReport {
            missing,
            awaited,
            failed,
            failed_neighbors,
            asked_through: 0,
            since,
            owner: 1,
            complete_block: 0,
            missing_seconds: 0,
        }
    }

    /// Returns a situation in which batches from the time 100 have just become overdue.
    fn situation(report: &StreamReport) -> Situation<'_> {
        let instant = report.since + MINUTE;
        Situation { report, is_healthy: true, open: &[], awaited: &[], capacity: 4, delay: MINUTE, instant, now: 160 }
    }

    const fn open(batch: u64, deadline: u64, is_lacking: bool) -> (Challenge, bool) {
        (Challenge { member: 2, batch, deadline }, is_lacking)
    }

    #[test]
    fn accuses_only_after_its_own_attempts_have_failed() {
        let report = report();
        let awaited = [Committed { batch: 2, time: 100 }];
        let open = [open(1, 159, true)];
        let due = Situation { awaited: &awaited, open: &open, ..situation(&report) };
        assert_eq!(due.steps(), [Dispute(1), Step::Challenge(2)]);
        assert_eq!(Situation { now: 159, ..due }.steps(), []);
        assert_eq!(Situation { is_healthy: false, ..due }.steps(), []);
        assert_eq!(Situation { instant: report.since + MINUTE / 2, ..due }.steps(), []);
        let still_fetching = StreamReport { failed: Ranges::default(), ..report.clone() };
        assert_eq!(Situation { report: &still_fetching, ..due }.steps(), []);
    }

    #[test]
    fn challenges_failed_batches_up_to_the_capacity_and_withdraws_after_a_delivery() {
        let report = report();
        let awaited = [6, 1, 2, 3, 4].map(|batch| Committed { batch, time: 100 });
        let open = [open(9, 200, false)];
        let due = Situation { awaited: &awaited, open: &open, ..situation(&report) };
        assert_eq!(due.steps(), [Withdraw(9), Step::Challenge(1), Step::Challenge(2), Step::Challenge(3)]);
    }
}
