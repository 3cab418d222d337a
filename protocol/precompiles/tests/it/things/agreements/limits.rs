//! The limits of the tally and of the clock.
use super::*;
use pervade_chainspec::BeneficiaryRule;
use pervade_contracts::{Rules, limits::TRANSACTION_GAS_MAX};

/// Returns a trip with the most slots, of one second each, that is about to end.
fn longest() -> (Trip, u64) {
    let (mut trip, slots) = (Trip::new(Public), Rules::LATEST.limits.measured_slots_max);
    (trip.terms.startTime, trip.terms.endTime, trip.terms.interval) = (START + 1 - slots, START + 1, 1);
    (trip.funded(), slots)
}

#[test]
fn a_slot_with_more_than_its_share_of_messages_is_a_gap() {
    for extra in [0, 1] {
        let (mut trip, slots) = longest();
        let last = Rules::LATEST.limits.measured_messages_max / slots + extra;
        for sequence in 0..=last {
            let time = START - 10 + u64::from(sequence > 0) + u64::from(sequence == last);
            trip.submit(&[trip.sign(sequence, time, 4, 59)]).unwrap();
        }
        trip.run_to(Stage::Final);
        let outcome = send(&mut trip.harness, CUSTOMER, &abi::outcomeOfCall { measurement: 1 }).unwrap();
        assert_eq!(outcome.gapSeconds, slots - 1 + extra);
    }
}

#[test]
fn one_transaction_can_settle_the_most_slots_and_sequence_numbers() {
    let (mut trip, slots) = longest();
    for index in 0..slots {
        trip.submit(&[trip.sign(index * 128, trip.terms.startTime + index, 4, 59)]).unwrap();
    }
    trip.run_to(Stage::Final);
    trip.harness.gas_limit = TRANSACTION_GAS_MAX / 2;
    assert_eq!(trip.withdraw(CUSTOMER), PRICE + FEE);
}

/// Returns the seconds that the grace period takes, if blocks come when they are due except for one that is late.
fn grace_with_delay(configure: fn(&mut PervadeConfig), delay: u64) -> u64 {
    let mut trip = Trip::on(Public, configure).funded();
    let mut delay = Some(delay);
    while let Some(due) = trip.harness.as_protocol(THINGS_ADDRESS, things::next_due_time).unwrap() {
        assert!(due < END + 10_000, "the chain must become idle again");
        trip.block(due - trip.now() + delay.take_if(|_| due > END).unwrap_or(0));
        trip.harness.run_scheduled_calls();
    }
    trip.progress().closedAt - END
}

#[test]
fn idle_time_and_short_delays_count_and_a_recovery_is_bounded() {
    let grace = |delay| grace_with_delay(|chain| chain.empty_block_period_ms = 0, delay);
    // The second proposer takes a second. The 5 seconds before a late block was due belong to the halt.
    assert_eq!([0, 9, 10, 600, 601].map(grace), [21, 21, 26 + 10 + 10, 26 + 600 + 600, 26 + 601 + 600]);
}

#[test]
fn with_a_fixed_beneficiary_a_deadline_waits_for_one_block_per_validator() {
    let fixed = |chain: &mut PervadeConfig| {
        (chain.empty_block_period_ms, chain.beneficiary) = (0, BeneficiaryRule::Fixed { address: RELAYER })
    };
    assert_eq!(grace_with_delay(fixed, 0), 23);
}

#[test]
fn deadlines_pass_on_a_chain_whose_blocks_are_all_late() {
    for (seconds, doublings) in [(15, 1), (70, 3), (3_600, 9)] {
        let mut trip = Trip::new(Public).funded();
        trip.run_to(Stage::Grace);
        let is_open = |trip: &mut Trip| trip.progress().stage == Stage::Grace;
        // The recoveries, and three of the four blocks that make up the grace period.
        (0..doublings * Rules::LATEST.limits.recoveries_per_minute_max + 3).for_each(|_| trip.block(seconds));
        assert!(is_open(&mut trip), "{seconds}");
        (0..4).for_each(|_| trip.block(seconds));
        assert!(!is_open(&mut trip), "{seconds}");
    }
}

#[test]
fn a_halt_of_a_slow_chain_leaves_time_for_the_backlog() {
    let mut trip = Trip::new(Public).funded();
    trip.run_to(Stage::Grace);
    (0..=Rules::LATEST.limits.recoveries_per_minute_max).for_each(|_| trip.block(15));
    for _ in 0..2 {
        trip.block(300);
        (0..19).for_each(|_| trip.block(15));
    }
    assert_eq!(trip.settle(&trip.messages(&[], READINGS)), PRICE);
}

#[test]
fn a_withdrawal_with_too_little_gas_fails_instead_of_paying_another_amount() {
    let mut trip = Trip::new(Private).funded();
    trip.run_to(Stage::Stating);
    for (account, seconds) in [(SUPPLIER, 20), (CUSTOMER, 60), (ARBITER, 20)] {
        trip.things(account, &statement(seconds)).unwrap();
    }
    let before = trip.harness.balance(CUSTOMER);
    let enough = (25_000..250_000).step_by(250).find(|gas| {
        trip.harness.gas_limit = *gas;
        trip.pay(CUSTOMER, 0, &Agreement::withdrawCall { to: CUSTOMER }).is_ok()
    });
    assert_eq!((enough.is_some(), trip.harness.balance(CUSTOMER) - before), (true, U256::from(20)));
}
