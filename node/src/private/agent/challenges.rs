//! Decides which batches to challenge, and how to end the challenges. Times without a unit are Unix seconds.
//!
//! The owner controls the grants, the batches and the deliveries, and can add triggers. None of that may keep the
//! member from disputing a batch that one of its triggers counts.
use super::budget::Priority;
use crate::private::stream::StreamReport;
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

/// A trigger of the member that lacks a batch and has not been notified of a dispute.
#[derive(Debug, Clone)]
pub(super) struct Need {
    pub(super) response_seconds: u64,
    /// The oldest batch that it lacks.
    pub(super) gap: Committed,
    /// The challenged batches that it counts.
    pub(super) counted: BTreeSet<u64>,
}

impl Need {
    /// Returns whether a challenge can notify the trigger as soon as its own response time has passed.
    fn is_served_by(&self, challenge: &Challenge) -> bool {
        self.counted.contains(&challenge.batch)
            && challenge.deadline <= challenge.challenged_at.saturating_add(self.response_seconds)
    }
}

/// A transaction about a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Challenge(u64, Priority),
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
    pub(super) needs: &'a [Need],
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
        let (mut steps, mut staying) = (Vec::new(), Vec::new());
        for (challenge, is_lacking) in self.open {
            // A challenge stands for all earlier gaps of its triggers. Otherwise the owner could gain a response time
            // for each batch.
            let has_gap =
                |need: &Need| need.counted.contains(&challenge.batch) && need.gap.time <= challenge.challenged_at;
            if !is_lacking && !self.needs.iter().any(has_gap) {
                steps.push(Step::Withdraw(challenge.batch));
            } else if self.now > challenge.deadline && self.is_withholding() {
                steps.push(Step::Dispute(challenge.batch));
            } else {
                staying.push(challenge);
            }
        }
        let mut taken: BTreeSet<u64> = self.open.iter().map(|(challenge, _)| challenge.batch).collect();
        let is_served = |need: &Need| self.open.iter().any(|(challenge, _)| need.is_served_by(challenge));
        let mut needs: Vec<_> =
            self.needs.iter().filter(|need| self.is_overdue(need.gap) && !is_served(need)).collect();
        needs.sort_by_key(|need| need.response_seconds);
        let mut handled = BTreeSet::new();
        for need in needs.into_iter().filter(|need| handled.insert(need.gap.batch)) {
            if taken.len() < self.capacity && taken.insert(need.gap.batch) {
                steps.push(Step::Challenge(need.gap.batch, Priority::Outcome));
                continue;
            }
            // Make room for the next round, at the expense of a challenge that would end later than the new one.
            let deadline = self.now.saturating_add(need.response_seconds);
            let is_obstacle = |challenge: &Challenge| {
                challenge.deadline > deadline && (challenge.batch == need.gap.batch || !taken.contains(&need.gap.batch))
            };
            let obstacles = staying.iter().enumerate().filter(|(_, challenge)| is_obstacle(challenge));
            if let Some((index, _)) = obstacles.max_by_key(|(_, challenge)| challenge.deadline) {
                steps.push(Step::Withdraw(staying.swap_remove(index).batch));
            }
        }
        // The other batches leave half of the capacity to triggers.
        for awaited in self.awaited.iter().filter(|_| self.has_waited_since(self.report.granted_at)) {
            let is_withheld = self.is_overdue(*awaited) && self.report.failed.contains(awaited.batch);
            if is_withheld && taken.len() < self.capacity / 2 && taken.insert(awaited.batch) {
                steps.push(Step::Challenge(awaited.batch, Priority::Routine));
            }
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Priority::*,
        Step::{Dispute, Withdraw},
        *,
    };
    use crate::private::ranges::Ranges;

    const MINUTE: Duration = Duration::from_secs(60);
    const MONTH: u64 = 30 * 86_400;

    /// Returns the report of a node that has failed to fetch the batches 1 to 5.
    fn report() -> StreamReport {
        let (mut failed, since) = (Ranges::default(), Instant::now());
        (1..=5).for_each(|batch| failed.insert(batch));
        let (missing, awaited) = (failed.clone(), failed.clone());
        StreamReport { missing, awaited, failed, since, granted_at: since, complete_block: 0, missing_seconds: 0 }
    }

    /// Returns a situation in which batches from the time 100 have just become overdue.
    fn situation(report: &StreamReport) -> Situation<'_> {
        let instant = report.since + MINUTE;
        Situation {
            report,
            is_healthy: true,
            open: &[],
            needs: &[],
            awaited: &[],
            capacity: 4,
            delay: MINUTE,
            instant,
            now: 160,
        }
    }

    fn need(batch: u64, time: u64, response_seconds: u64, counted: &[u64]) -> Need {
        Need { response_seconds, gap: Committed { batch, time }, counted: counted.iter().copied().collect() }
    }

    const fn open(batch: u64, deadline: u64, is_lacking: bool) -> (Challenge, bool) {
        (Challenge { member: 2, batch, challenged_at: 110, deadline }, is_lacking)
    }

    #[test]
    fn accuses_only_after_its_own_attempts_have_failed() {
        let (report, needs, open) = (report(), [need(9, 100, 50, &[])], [open(1, 159, true)]);
        let due = Situation { needs: &needs, open: &open, ..situation(&report) };
        assert_eq!(due.steps(), [Dispute(1), Step::Challenge(9, Outcome)]);
        assert_eq!(Situation { now: 159, ..due }.steps(), []);
        assert_eq!(Situation { is_healthy: false, ..due }.steps(), []);
        assert_eq!(Situation { instant: report.since + MINUTE / 2, ..due }.steps(), []);
        let still_fetching = StreamReport { failed: Ranges::default(), ..report.clone() };
        assert_eq!(Situation { report: &still_fetching, ..due }.steps(), []);
    }

    #[test]
    fn batches_without_a_trigger_use_half_of_the_capacity_and_wait_after_a_grant() {
        let (report, awaited) = (report(), [6, 1, 2, 3].map(|batch| Committed { batch, time: 100 }));
        let due = Situation { awaited: &awaited, ..situation(&report) };
        assert_eq!(due.steps(), [Step::Challenge(1, Routine), Step::Challenge(2, Routine)]);
        let (regranted, needs) = (StreamReport { granted_at: due.instant, ..report.clone() }, [need(3, 100, 50, &[])]);
        assert_eq!(Situation { report: &regranted, needs: &needs, ..due }.steps(), [Step::Challenge(3, Outcome)]);
    }

    #[test]
    fn delivering_only_the_challenged_batch_does_not_end_the_challenge() {
        let (report, open) = (report(), [open(1, 160, false)]);
        let steps = |need, now| Situation { open: &open, needs: &[need], now, ..situation(&report) }.steps();
        assert_eq!(steps(need(2, 110, 50, &[1]), 160), []);
        assert_eq!(steps(need(2, 110, 50, &[1]), 161), [Dispute(1)]);
        assert_eq!(steps(need(2, 111, 50, &[1]), 160), [Withdraw(1)]);
        assert_eq!(steps(need(2, 110, 50, &[]), 160), [Withdraw(1)]);
    }

    #[test]
    fn challenges_with_long_deadlines_make_room_for_a_trigger() {
        let (report, decoys) = (report(), [1, 2, 3, 4].map(|batch| open(batch, MONTH + batch, true)));
        let steps = |open, needs: &[Need]| Situation { open, needs, ..situation(&report) }.steps();
        let (real, decoy) = (need(5, 100, 50, &[]), need(4, 100, MONTH, &[]));
        assert_eq!(steps(&decoys, std::slice::from_ref(&real)), [Withdraw(4)]);
        assert_eq!(steps(&decoys[..3], &[decoy, real]), [Step::Challenge(5, Outcome)]);
        // The batch was challenged before the trigger was approved.
        assert_eq!(steps(&decoys[..2], &[need(1, 100, 50, &[1])]), [Withdraw(1)]);
    }
}
