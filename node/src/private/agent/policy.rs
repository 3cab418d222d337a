//! The agent's decisions, as pure functions. Times without a unit are Unix seconds.
use pervade_evm_ext::private::Claim;
use std::time::Duration;

/// The times of a trigger.
#[derive(Debug, Clone, Copy)]
pub(super) struct Schedule {
    pub(super) expiry: u64,
    pub(super) response_seconds: u64,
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
    const SCHEDULE: Schedule = Schedule { expiry: 2_000, response_seconds: 100 };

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
