//! What each stage of a measurement allows, and what ends it.
use super::*;
use crate::things::fleets;
use pervade_contracts::IPrecompile::NotAuthorized;
use pervade_precompiles::things::measurements::{Risk, Roster, risk};

fn propose(trip: &mut Trip) -> u64 {
    send(&mut trip.harness, CUSTOMER, &abi::createMeasurementCall { terms: trip.terms.clone() }).unwrap()
}

fn private_in(stage: Stage) -> Trip {
    let mut trip = Trip::new(Private).funded();
    trip.run_to(stage);
    trip
}

#[test]
fn only_a_supplier_that_owns_the_thing_approves() {
    let mut trip = Trip::new(Public);
    trip.terms.supplier = ACCOMPLICE;
    let approve = abi::approveMeasurementCall { measurement: propose(&mut trip) };
    for caller in [SUPPLIER, ACCOMPLICE] {
        assert_eq!(trip.things(caller, &approve), reverted(NotAuthorized { caller }));
    }
}

#[test]
fn public_measurements_are_listed_in_the_order_of_their_approval() {
    let mut trip = Trip::new(Public);
    let [first, _, third] = [(); 3].map(|()| propose(&mut trip));
    for measurement in [third, first] {
        trip.things(SUPPLIER, &abi::approveMeasurementCall { measurement }).unwrap();
    }
    let listed = |skip| trip.harness.as_protocol(THINGS_ADDRESS, |frame| Roster::Public.get(frame, skip)).unwrap();
    assert_eq!([0, 1, 2].map(listed), [Some(third), Some(first), None]);
}

#[test]
fn the_gas_of_canceling_a_proposal_does_not_depend_on_its_thing() {
    let mut trip = Trip::new(Public);
    let fleet = fleets::fleet(&mut trip.harness, &[RELAYER], IThings::TrustLevel::Gateway);
    let instance = fleets::enroll(&mut trip.harness, SUPPLIER, fleet, "1").unwrap();
    let gas = [trip.terms.thing, instance].map(|thing| {
        (trip.terms.thing, trip.terms.key) = (thing, alloy_primitives::Bytes::new());
        let measurement = propose(&mut trip);
        trip.things(CUSTOMER, &abi::cancelMeasurementCall { measurement }).unwrap();
        trip.harness.gas_used
    });
    assert_eq!(gas[0], gas[1]);
}

#[test]
fn only_the_first_arrival_starts_the_grace_period() {
    let mut trip = Trip::new(Public);
    trip.terms.destination = vec![I256::from_raw(U256::from_limbs([100_000_000, 0, 600_000_000, 0]))];
    let measurement = propose(&mut trip);
    trip.things(SUPPLIER, &abi::approveMeasurementCall { measurement }).unwrap();
    (0..SLOT / 5).for_each(|_| trip.block(5));
    let [away, arrived, stayed] = [(1, 59), (2, 60), (3, 60)].map(|(sequence, latitude)| {
        trip.block(5);
        trip.submit(&[trip.sign(sequence, trip.now(), 4, latitude)]).unwrap();
        trip.progress()
    });
    assert_eq!([away.stage, arrived.stage], [Stage::Measuring, Stage::Grace]);
    assert_eq!(stayed, arrived);
}

#[test]
fn a_node_counts_the_batches_that_came_in_time_and_overlap_the_hold() {
    let mut trip = Trip::new(Private).funded();
    trip.deliver(&trip.messages(&[], READINGS));
    let (header, messages) = trip.batches.remove(0);
    let (from, to) = ((BEGIN - SLOT) * 1_000, (END + SLOT) * 1_000);
    for (number, time_ms, counts) in
        [(1, from, true), (2, from, false), (1, from - 1, false), (1, to - 1, true), (1, to, false)]
    {
        let batch = BatchHeader { number, firstMs: time_ms, lastMs: time_ms, ..header };
        let mut assessor = trip.harness.as_protocol(THINGS_ADDRESS, |frame| Assessor::load(frame, 1)).unwrap();
        messages.iter().for_each(|message| assessor.add(trip.terms.source(), &batch, message.into()));
        assert_eq!(assessor.statement().gapSeconds, if counts { 0 } else { END - BEGIN }, "{batch:?}");
    }
}

#[test]
fn a_statement_must_fit_the_period() {
    let (mut trip, seconds) = (private_in(Stage::Stating), END - BEGIN);
    let mut state = |party, gap, arrival| {
        let statement = Outcome { exposedSeconds: 1, gapSeconds: gap, arrivalTime: arrival };
        trip.things(party, &abi::submitStatementCall { measurement: 1, statement })
    };
    let misfit = reverted(abi::InvalidMeasurement { fault: abi::MeasurementFault::Statement });
    for (gap, arrival) in [(seconds, 0), (u64::MAX, 0), (0, BEGIN - 1), (0, END)] {
        assert_eq!(state(SUPPLIER, gap, arrival), misfit, "{gap}, {arrival}");
    }
    state(SUPPLIER, seconds - 1, BEGIN).unwrap();
    state(CUSTOMER, 0, END - 1).unwrap();
}

#[test]
fn the_parties_state_after_the_grace_period_and_the_arbiter_only_in_a_dispute() {
    let mut trip = Trip::new(Private).funded();
    for (stage, account) in [(Stage::Measuring, SUPPLIER), (Stage::Grace, CUSTOMER), (Stage::Stating, ARBITER)] {
        trip.run_to(stage);
        assert_eq!(trip.things(account, &statement(0)), reverted(abi::WrongStage { stage }));
    }
    for party in [SUPPLIER, CUSTOMER] {
        trip.things(party, &statement(0)).unwrap();
    }
    assert_eq!(trip.things(ARBITER, &statement(0)), reverted(abi::WrongStage { stage: Stage::Final }));
}

#[test]
fn late_statements_that_differ_do_not_restart_the_arbitration() {
    let mut trip = private_in(Stage::Ruling);
    for (party, seconds) in [(SUPPLIER, 0), (CUSTOMER, SLOT)] {
        trip.things(party, &statement(seconds)).unwrap();
    }
    assert_eq!(trip.progress().stage, Stage::Ruling);
}

#[test]
fn a_member_is_alerted_while_its_statement_is_due() {
    use Risk::{Arbiter, Calm, Statement};
    let mut trip = private_in(Stage::Stating);
    for (expected, next, seconds) in [
        ([Statement, Statement, Calm], SUPPLIER, 0),
        ([Calm, Statement, Calm], CUSTOMER, SLOT),
        ([Arbiter, Arbiter, Statement], ARBITER, 0),
    ] {
        let of = |member| trip.harness.as_protocol(THINGS_ADDRESS, |frame| risk(frame, 1, member)).unwrap();
        assert_eq!([1, 2, 3].map(of), expected);
        trip.things(next, &statement(seconds)).unwrap();
    }
}
