//! The agent's decisions, as pure functions. Times without a unit are Unix seconds.
use super::budget::Priority;
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::SolCall;
use pervade_contracts::private::{Mark, SlotWord};
use pervade_evm_ext::private::Claim;
use std::time::Duration;

/// The bits of a [`SlotWord`] that state an exposure.
const EXPOSED_BITS: U256 = U256::from_limbs([0xaaaa_aaaa_aaaa_aaaa; 4]);

/// The thing that a transaction is about. The agent has at most one transaction in flight for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::private) enum Subject {
    Endorsement { trigger: U256 },
    Claim { trigger: U256 },
    Refutation { trigger: U256, batch: u64 },
    Challenge { stream: B256, batch: u64 },
    Erasure { stream: B256, erasure: u64 },
    Retention { stream: B256 },
}

/// A call of the Things precompile that the agent wants to make.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::private) struct Action {
    pub(in crate::private) subject: Subject,
    /// The other member that the call concerns, whose share of the budget it uses.
    pub(in crate::private) party: u32,
    pub(in crate::private) priority: Priority,
    pub(in crate::private) function: &'static str,
    pub(in crate::private) input: Bytes,
}

impl Action {
    pub(super) fn new<C: SolCall>(subject: Subject, party: u32, priority: Priority, call: &C) -> Self {
        let function = C::SIGNATURE.split('(').next().unwrap_or_default();
        Self { subject, party, priority, function, input: call.abi_encode().into() }
    }
}

/// The times of a trigger.
#[derive(Debug, Clone, Copy)]
pub(super) struct Schedule {
    /// The end of the readings that count, or zero.
    pub(super) end: u64,
    pub(super) expiry: u64,
    pub(super) response_seconds: u64,
}

/// Returns the priority with which to endorse facts now, or `None` if they can wait.
///
/// Marks and exposures change the outcome. Mere coverage is collected for `interval`, except when a contract may be
/// about to settle on it.
pub(super) fn endorsement(
    (marks, slots): (&[Mark], &[SlotWord]),
    schedule: Schedule,
    interval: Duration,
    since_last: Option<Duration>,
    now: u64,
) -> Option<Priority> {
    let is_breach = !marks.is_empty() || slots.iter().any(|word| !(word.bits & EXPOSED_BITS).is_zero());
    let is_ending = (1..=now).contains(&schedule.end) || now.saturating_add(interval.as_secs()) >= schedule.expiry;
    match () {
        () if marks.is_empty() && slots.is_empty() => None,
        () if is_breach || is_ending => Some(Priority::Outcome),
        () => since_last.is_none_or(|elapsed| elapsed >= interval).then_some(Priority::Routine),
    }
}

/// Returns whether to stop waiting for the other party to endorse a fact of a Silence trigger that dates from `time`.
/// The wait is cut short if it would leave too little time for a claim.
pub(super) fn is_endorsement_overdue(time: u64, schedule: Schedule, delay: Duration, now: u64) -> bool {
    let delay = delay.as_secs();
    now >= time.saturating_add(delay)
        || now.saturating_add(delay).saturating_add(schedule.response_seconds) >= schedule.expiry
}

/// Returns whether a claim that is made now could be concluded before the trigger expires. It takes a second to
/// include the claim, and another after its deadline.
pub(super) const fn can_claim(schedule: Schedule, now: u64) -> bool {
    now.saturating_add(schedule.response_seconds).saturating_add(2) < schedule.expiry
}

/// The response to an open claim of silence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClaimStep {
    Refute { batch: u64 },
    Conclude,
}

/// Returns what `member` does about a claim. `refutation` is a batch that contradicts it.
pub(super) fn claim_step(claim: &Claim, member: u32, refutation: Option<u64>, now: u64) -> Option<ClaimStep> {
    match refutation {
        // Either party can be the victim of a false claim. A member also retracts its own claim in this way.
        Some(batch) => Some(ClaimStep::Refute { batch }),
        None => (claim.member == member && now > claim.deadline).then_some(ClaimStep::Conclude),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);
    const SCHEDULE: Schedule = Schedule { end: 1_000, expiry: 2_000, response_seconds: 100 };

    fn word(bits: u64) -> [SlotWord; 1] {
        [SlotWord { index: 0, bits: U256::from(bits) << 200 }]
    }

    #[test]
    fn endorses_a_breach_at_once_and_coverage_at_intervals() {
        let decide = |marks: &[Mark], slots: &[SlotWord], seconds| {
            endorsement((marks, slots), SCHEDULE, MINUTE, Some(Duration::from_secs(seconds)), 500)
        };
        assert_eq!(decide(&[], &[], 999), None);
        assert_eq!(decide(&[], &word(0b0101), 59), None);
        assert_eq!(decide(&[], &word(0b0101), 60), Some(Priority::Routine));
        assert_eq!(decide(&[], &word(0b1101), 0), Some(Priority::Outcome));
        assert_eq!(decide(&[Mark { timeMs: 1, beyond: false }], &[], 0), Some(Priority::Outcome));
        assert_eq!(endorsement((&[], &word(1)), SCHEDULE, MINUTE, None, 500), Some(Priority::Routine));
    }

    #[test]
    fn endorses_coverage_at_once_after_the_period_and_before_the_expiry() {
        let decide =
            |schedule, now| endorsement((&[], &word(1)), schedule, MINUTE, Some(Duration::ZERO), now).is_some();
        assert_eq!([999, 1_000].map(|now| decide(SCHEDULE, now)), [false, true]);
        assert_eq!([1_939, 1_940].map(|now| decide(Schedule { end: 0, ..SCHEDULE }, now)), [false, true]);
    }

    #[test]
    fn waits_for_an_endorsement_only_while_a_claim_remains_possible() {
        assert_eq!([559, 560].map(|now| is_endorsement_overdue(500, SCHEDULE, MINUTE, now)), [false, true]);
        assert_eq!([1_839, 1_840].map(|now| is_endorsement_overdue(1_835, SCHEDULE, MINUTE, now)), [false, true]);
        assert_eq!([1_897, 1_898].map(|now| can_claim(SCHEDULE, now)), [true, false]);
    }

    #[test]
    fn refutes_false_claims_and_concludes_only_its_own_true_ones() {
        let claim = Claim { member: 2, time: 10, deadline: 50 };
        let refute = Some(ClaimStep::Refute { batch: 7 });
        assert_eq!(claim_step(&claim, 1, Some(7), 20), refute);
        assert_eq!(claim_step(&claim, 2, Some(7), 51), refute);
        assert_eq!(claim_step(&claim, 1, None, 51), None);
        assert_eq!([50, 51].map(|now| claim_step(&claim, 2, None, now)), [None, Some(ClaimStep::Conclude)]);
    }
}
