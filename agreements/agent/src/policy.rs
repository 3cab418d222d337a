//! When a party states an open period, and when an arbiter stops waiting, as pure functions.
use crate::store::INVOICE_DAYS;
use alloy_primitives::B256;
use pervade_contracts::agreements::{Offer, Phase};
use std::{ops::Range, time::Duration};

/// The most response times for which an arbiter waits for batches that keep arriving. By default, that is four days.
const FETCH_RESPONSE_TIMES_MAX: u32 = 96;

/// Returns whether an arbiter has waited long enough for batches, given the times since the last one and since it
/// began. Without the second, an owner could postpone a ruling for years by delivering one batch per hour.
pub(crate) fn has_waited_for_batches(idle: Duration, total: Duration, response: Duration) -> bool {
    idle >= response || total >= response * FETCH_RESPONSE_TIMES_MAX
}

/// The time before an offer for which the node keeps blocks although it has not consented, in seconds.
const UNASKED_HISTORY_SECONDS: u64 = 30 * 86_400;

/// Returns the Unix second from which the node keeps blocks for another member's pending offer.
pub(crate) fn first_time_of_offer(first_time: u64, offered_at: u64) -> u64 {
    first_time.max(offered_at.saturating_sub(UNASKED_HISTORY_SECONDS))
}

/// Returns the seconds until the next attempt. Anyone can make an offer, so its pauses keep growing.
pub(crate) fn retry_seconds(phase: Phase, failures: u32, interval: Duration) -> u64 {
    let seconds = 2_u64.saturating_pow(failures / 2);
    match phase {
        Phase::Offered => seconds,
        Phase::Ended if failures >= ENDED_QUICK_ATTEMPTS => ENDED_PAUSE_SECONDS,
        _ => seconds.min(interval.as_secs().max(1)),
    }
}

/// The failures after which the node asks for the records of an agreement that has ended only once per pause.
const ENDED_QUICK_ATTEMPTS: u32 = 100;
const ENDED_PAUSE_SECONDS: u64 = 3_600;

/// Returns whether the node keeps the blocks of an agreement that ended a number of seconds ago, as its peers do.
pub(crate) fn has_ended_recently(seconds: u64) -> bool {
    seconds <= u64::from(INVOICE_DAYS) * 86_400
}

/// Returns whether to stop asking for the records of an agreement that ended a number of seconds ago. The alert has
/// been raised until then.
pub(crate) fn gives_up(failures: u32, seconds: u64) -> bool {
    failures >= ENDED_QUICK_ATTEMPTS && !has_ended_recently(seconds)
}

/// The longest time for which a party is warned that its funding runs out.
const FUNDING_WARNING_SECONDS_MAX: u64 = 7 * 86_400;

/// Returns the Unix seconds in which a party is warned that it has funded only `periods`. Afterward, `fund` reverts.
pub(crate) fn funding_warning(offer: &Offer, periods: u16) -> Range<u64> {
    let end = offer.boundary(periods);
    let period_seconds = end - offer.boundary(periods.saturating_sub(1));
    let deadline = end.saturating_sub(offer.timing.noticeSeconds.into());
    deadline.saturating_sub(FUNDING_WARNING_SECONDS_MAX.min(period_seconds / 2))..deadline
}

/// A pending amendment that a decision of an open period would make void, as one party's agent sees it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Change {
    pub(crate) is_signed: bool,
    /// The Unix second of the proposal.
    pub(crate) proposed_at: u64,
    pub(crate) expiry: u64,
}

impl Change {
    /// Returns the Unix second before which the party does not state the period. `ended_at` is its end, once that is over.
    ///
    /// The other party's proposal gets only the waiting time. Proposing again gains nothing, because the period still
    /// closes on time, and stating nothing would delay it as long.
    pub(crate) fn postpones_until(self, ended_at: Option<u64>, waiting_seconds: u64) -> u64 {
        let expired = self.expiry.saturating_add(1);
        let since = self.proposed_at.max(ended_at.unwrap_or_default());
        if self.is_signed { expired } else { expired.min(since + waiting_seconds) }
    }
}

/// The time for the first attempt to bill a period.
const FIRST_TIME_LIMIT: Duration = Duration::from_secs(2);
/// The factor by which each timeout raises the limit.
const TIME_LIMIT_FACTOR: u32 = 8;
/// The readings that one busy core bills in a second.
const READINGS_PER_SECOND: u64 = 25_000;
/// The most attempts that an offer's size lets the agent skip. The next one fits a month of the largest offer.
const SKIPPED_ATTEMPTS_MAX: u32 = 4;

/// Returns the time for an attempt to bill a period, after a number of timeouts.
pub(crate) const fn time_limit(timeouts: u32) -> Duration {
    FIRST_TIME_LIMIT.saturating_mul(TIME_LIMIT_FACTOR.saturating_pow(timeouts))
}

/// Returns the number of attempts that would be too short for a period with so many readings.
pub(crate) fn expected_timeouts(readings: u64) -> u32 {
    let suffices = |timeouts: &u32| readings <= time_limit(*timeouts).as_secs() * READINGS_PER_SECOND;
    (0..SKIPPED_ATTEMPTS_MAX).find(suffices).unwrap_or(SKIPPED_ATTEMPTS_MAX)
}

/// An open period, as one party's agent sees it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OpenPeriod {
    /// The hash of the statement that follows from the current readings.
    pub(crate) computed: B256,
    pub(crate) is_held: bool,
    pub(crate) is_complete: bool,
    pub(crate) has_all_neighbors: bool,
    pub(crate) has_ended: bool,
    /// Whether the chain has been up for one response time since the end.
    pub(crate) has_waited: bool,
    /// The hash of the party's statement on chain, or zero.
    pub(crate) own: B256,
    /// The same for the other party.
    pub(crate) others: B256,
    /// The number of statements that the contract still accepts.
    pub(crate) remaining: u8,
}

/// Returns whether no reading can make a party state again, given the hashes of its own statement and of the other party's.
pub(crate) fn awaits_answer(own: B256, others: B256) -> bool {
    !own.is_zero() && others.is_zero()
}

impl OpenPeriod {
    /// Returns whether no further neighbor changes the bills.
    const fn is_stable(&self) -> bool {
        (self.is_complete && !self.is_held) || (self.has_ended && self.has_all_neighbors)
    }

    const fn is_due(&self) -> bool {
        self.is_stable() || (self.has_ended && self.has_waited)
    }

    /// Returns whether the bills hold an amount that only late readings can release.
    pub(crate) const fn lacks_readings(&self) -> bool {
        self.is_held && self.is_due()
    }

    /// The contract takes a statement that holds an amount only after the waiting time.
    pub(crate) fn should_state(&self) -> bool {
        // Two agents that have stated at different blocks meet at a stable bill.
        let can_meet = self.computed == self.others || (self.is_stable() && !self.others.is_zero());
        let is_useful = self.own.is_zero() || (self.own != self.computed && can_meet);
        self.is_due() && !self.is_held && self.remaining > 0 && is_useful
    }

    /// Returns whether the party may replace its statement with the other party's, if that is true for its block.
    pub(crate) fn may_follow(&self) -> bool {
        let has_both = !self.own.is_zero() && !self.others.is_zero();
        self.has_ended && !self.is_held && self.remaining > 0 && has_both
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn hash(number: u8) -> B256 {
        B256::with_last_byte(number)
    }

    const ENDED: OpenPeriod = OpenPeriod {
        computed: hash(1),
        is_held: false,
        is_complete: false,
        has_all_neighbors: false,
        has_ended: true,
        has_waited: false,
        own: B256::ZERO,
        others: B256::ZERO,
        remaining: 3,
    };

    #[test]
    fn a_trickle_of_batches_postpones_a_ruling_by_at_most_four_days() {
        let seconds = Duration::from_secs;
        let gives_up = |(idle, total)| has_waited_for_batches(seconds(idle), seconds(total), seconds(3_600));
        assert_eq!([(3_599, 345_599), (3_600, 3_600), (0, 345_600)].map(gives_up), [false, true, true]);
    }

    #[test]
    fn waits_for_the_neighbors_or_one_response_time_whatever_the_other_party_states() {
        assert!(!OpenPeriod { others: ENDED.computed, ..ENDED }.should_state());
        assert!(OpenPeriod { has_all_neighbors: true, ..ENDED }.should_state());
        assert!(OpenPeriod { has_waited: true, ..ENDED }.should_state());
    }

    #[test]
    fn ends_early_only_with_a_complete_bill_that_holds_nothing() {
        let running = OpenPeriod { has_ended: false, has_all_neighbors: true, ..ENDED };
        assert!(!running.should_state());
        assert!(OpenPeriod { is_complete: true, ..running }.should_state());
        assert!(!OpenPeriod { is_complete: true, is_held: true, ..running }.should_state());
    }

    #[test]
    fn states_again_only_to_meet_the_other_party() {
        let stated = OpenPeriod { has_waited: true, own: hash(2), remaining: 2, ..ENDED };
        let unequal = OpenPeriod { others: hash(3), ..stated };
        assert!(!stated.should_state() && !unequal.should_state());
        assert!(OpenPeriod { others: stated.computed, ..stated }.should_state());
        assert!(OpenPeriod { has_all_neighbors: true, ..unequal }.should_state());
        assert!(!OpenPeriod { has_all_neighbors: true, own: stated.computed, ..unequal }.should_state());
    }

    #[test]
    fn a_statement_awaits_an_answer_exactly_if_no_bill_would_replace_it() {
        for (own, others) in [(0, 0), (2, 0), (2, 1), (2, 3)] {
            let stated = OpenPeriod { has_all_neighbors: true, own: hash(own), others: hash(others), ..ENDED };
            assert_eq!(awaits_answer(stated.own, stated.others), !stated.should_state(), "{stated:?}");
        }
    }

    #[test]
    fn a_large_offer_skips_the_attempts_that_are_too_short() {
        let seconds = |readings| time_limit(expected_timeouts(readings)).as_secs();
        assert_eq!([0, 50_000, 50_001, 400_001, u64::MAX].map(seconds), [2, 2, 16, 128, 8_192]);
    }

    #[test]
    fn a_held_bill_is_reported_instead_of_stated() {
        let waited = OpenPeriod { has_waited: true, ..ENDED };
        let held = OpenPeriod { is_held: true, others: waited.computed, ..waited };
        assert_eq!([waited, held].map(|it| (it.should_state(), it.lacks_readings())), [(true, false), (false, true)]);
        assert!(!OpenPeriod { has_waited: false, ..held }.lacks_readings());
        assert_eq!([1, 0].map(|remaining| OpenPeriod { remaining, ..waited }.should_state()), [true, false]);
    }

    #[test]
    fn a_period_waits_for_a_signed_amendment_until_it_expires_and_for_another_one_for_the_waiting_time() {
        let proposed = Change { is_signed: false, proposed_at: 100, expiry: 999 };
        assert_eq!(
            [None, Some(10), Some(500), Some(990)].map(|end| proposed.postpones_until(end, 60)),
            [160, 160, 560, 1_000]
        );
        assert_eq!(Change { is_signed: true, ..proposed }.postpones_until(Some(500), 60), 1_000);
    }

    #[test]
    fn a_party_is_warned_for_half_a_period_or_a_week_before_it_can_no_longer_fund() {
        const DAY: u64 = 86_400;
        let mut offer = Offer::default();
        offer.timing.boundaries = vec![100 * DAY, 104 * DAY, 134 * DAY, 164 * DAY];
        assert_eq!(funding_warning(&offer, 1), 102 * DAY..104 * DAY);
        offer.timing.noticeSeconds = 10 * DAY as u32;
        assert_eq!(funding_warning(&offer, 2), 117 * DAY..124 * DAY);
    }

    #[test]
    fn final_records_are_asked_for_hourly_after_100_failures_and_for_30_days() {
        assert_eq!([99, 100].map(|failures| retry_seconds(Phase::Ended, failures, Duration::from_secs(5))), [5, 3_600]);
        let month = 30 * 86_400;
        assert_eq!(
            [(100, month), (99, month + 1), (100, month + 1)].map(|(n, age)| gives_up(n, age)),
            [false, false, true]
        );
    }

    #[test]
    fn an_offer_causes_at_most_43_attempts_and_holds_30_days_of_earlier_blocks() {
        let span = |phase| (0..43).map(|failures| retry_seconds(phase, failures, Duration::from_secs(1))).sum::<u64>();
        assert!(span(Phase::Offered) > 60 * 86_400 && span(Phase::Active) == 43);
        assert_eq!([0, 7, 8].map(|time| first_time_of_offer(time, 30 * 86_400 + 7)), [7, 7, 8]);
    }
}
