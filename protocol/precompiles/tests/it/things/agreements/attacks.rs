//! Known attacks, one at a time. The trip has one warm reading, which shares its slot with a cold one.
use super::*;
use crate::members;
use pervade_contracts::{IGovernance, IThings::TriggerKind};

const WARM: usize = 6;
const OWED: u64 = PRICE - SLOT;

fn start(visibility: Visibility) -> (Trip, Vec<Message>) {
    let trip = Trip::new(visibility).funded();
    let messages = trip.messages(&[WARM as u64], READINGS);
    (trip, messages)
}

#[test]
fn honest_parties_get_the_same_for_public_and_private_readings_in_any_order() {
    for visibility in [Public, Private] {
        let (mut trip, mut messages) = start(visibility);
        messages.reverse();
        messages.extend_from_within(3..9);
        assert_eq!((trip.settle(&messages), trip.withdraw_all()), (OWED, [0, SLOT + FEE, 0]));
    }
}

#[test]
fn the_deployer_gains_nothing_by_revoking_the_contract() {
    let (mut trip, messages) = start(Public);
    let revoke = IGovernance::revokeAccountCall { account: trip.escrow };
    trip.harness.send(CUSTOMER, GOVERNANCE_ADDRESS, U256::ZERO, &revoke).unwrap();
    assert_eq!(trip.settle(&messages), OWED);
}

#[test]
fn an_expelled_member_cannot_state_the_outcome_and_its_share_stays_in_the_contract() {
    let cases = [
        ("carrier", SUPPLIER, [CUSTOMER, ARBITER], [SLOT + FEE, FEE], OWED),
        ("retailer", CUSTOMER, [SUPPLIER, ARBITER], [OWED + FEE, 0], SLOT + FEE),
        ("auditor", ARBITER, [SUPPLIER, CUSTOMER], [OWED + FEE, SLOT + FEE], 0),
    ];
    for (name, expelled, others, shares, rest) in cases {
        let (mut trip, messages) = start(Private);
        trip.deliver(&messages);
        let propose = IGovernance::proposeCall {
            action: IGovernance::Action::ExpelMember,
            arguments: members::expulsion(name).into(),
            expiry: trip.now() + 60,
        };
        let proposal = members::send(&mut trip.harness, validator(0), &propose).unwrap();
        let vote = IGovernance::voteCall { proposalId: proposal, support: true };
        for index in [1, 2] {
            members::send(&mut trip.harness, validator(index), &vote).unwrap();
        }
        trip.run_to(Stage::Collecting);
        assert!(trip.things(expelled, &statement(SLOT)).is_err(), "{name}");
        others.into_iter().for_each(|account| trip.state_from(account, |_| true));
        assert_eq!(others.map(|account| trip.withdraw(account)), shares, "{name}");
        assert_eq!(trip.harness.balance(trip.escrow), U256::from(rest), "{name}");
    }
}

#[test]
fn a_halt_across_the_deadline_leaves_time_for_the_backlog() {
    for visibility in [Public, Private] {
        let (mut trip, messages) = start(visibility);
        trip.run_to(Stage::Grace);
        trip.block(70);
        (0..12).for_each(|_| trip.block(5));
        assert_eq!(trip.settle(&messages), OWED);
    }
}

#[test]
fn a_halt_postpones_a_silence_until_the_recovery_has_ended() {
    for is_alive in [true, false] {
        let mut trip = Trip::new(Public);
        let thing = trip.terms.thing;
        trip.things(SUPPLIER, &IThings::grantCall { thing, consumer: CONTRACT, operations: 8, expiry: u64::MAX })
            .unwrap();
        let trigger = IThings::Trigger { thing, duration: 60, ..crate::things::trigger(TriggerKind::Silence) };
        trip.things(CONTRACT, &IThings::createTriggerCall { trigger }).unwrap();
        trip.block(70);
        (0..4).for_each(|_| trip.block(5));
        if is_alive {
            trip.submit(&[trip.sign(1, trip.now(), 4, 59)]).unwrap();
        }
        (0..9).for_each(|_| trip.block(5));
        let found = send(&mut trip.harness, CUSTOMER, &IThings::triggerOfCall { triggerId: U256::ONE }).unwrap();
        assert_eq!(found.firings, u64::from(!is_alive));
    }
}

#[test]
fn one_proposer_cannot_make_a_deadline_pass() {
    let (mut trip, messages) = start(Public);
    (0..100).for_each(|_| trip.block_of(validator(0), 5));
    trip.block_of(validator(1), 5);
    assert_eq!(trip.settle(&messages), OWED);
}

#[test]
fn a_denied_breach_goes_to_the_arbiter_and_only_the_undisputed_part_is_paid_before() {
    let (mut trip, messages) = start(Private);
    trip.deliver(&messages);
    trip.state_from(CUSTOMER, |_| true);
    trip.things(SUPPLIER, &statement(0)).unwrap();
    trip.run_to(Stage::Ruling);
    assert_eq!(trip.withdraw_all(), [OWED, 0, 0]);
    trip.state_from(ARBITER, |_| true);
    assert_eq!(trip.withdraw_all(), [0, SLOT + FEE, FEE]);
}

#[test]
fn a_silent_customer_and_its_false_challenge_cost_the_supplier_nothing() {
    let (mut trip, messages) = start(Private);
    let stream = trip.terms.thing;
    trip.deliver(&messages);
    trip.state_from(SUPPLIER, |_| true);
    trip.things(CUSTOMER, &IPrivateStreams::challengeCall { stream, batch: 1, device: B256::ZERO }).unwrap();
    (0..121).for_each(|_| trip.block(5));
    trip.things(CUSTOMER, &IPrivateStreams::declareDisputeCall { stream, member: 2, batch: 1 }).unwrap();
    assert_eq!(trip.withdraw_all(), [0; 3], "an absent arbiter rewards no one");
    trip.state_from(ARBITER, |_| true);
    assert_eq!(trip.withdraw_all(), [OWED + FEE, SLOT + FEE, 0]);
}

#[test]
fn a_false_challenge_of_a_shared_batch_holds_up_no_other_agreement() {
    let (mut trip, messages) = start(Private);
    let (stream, contested) = (trip.terms.thing, trip.escrow);
    let others = [2, 3].map(|measurement| {
        trip.offer(CUSTOMER).unwrap();
        trip.things(SUPPLIER, &abi::approveMeasurementCall { measurement }).unwrap();
        trip.pay(SUPPLIER, FEE, &Agreement::acceptCall {}).unwrap();
        trip.confirm(CUSTOMER, measurement).unwrap();
        trip.pay(CUSTOMER, PRICE + FEE, &Agreement::fundCall {}).unwrap();
        (measurement, trip.escrow)
    });
    trip.deliver(&messages);
    trip.state_from(SUPPLIER, |_| true);
    trip.things(CUSTOMER, &IPrivateStreams::challengeCall { stream, batch: 1, device: B256::ZERO }).unwrap();
    (0..121).for_each(|_| trip.block(5));
    trip.things(CUSTOMER, &IPrivateStreams::declareDisputeCall { stream, member: 2, batch: 1 }).unwrap();
    for (measurement, escrow) in others {
        for party in [SUPPLIER, CUSTOMER] {
            trip.things(party, &abi::submitStatementCall { measurement, ..statement(SLOT) }).unwrap();
        }
        trip.escrow = escrow;
        assert_eq!(trip.withdraw_all(), [OWED + FEE, SLOT + FEE, 0]);
    }
    trip.escrow = contested;
    assert_eq!(trip.withdraw_all(), [0; 3]);
}

#[test]
fn altering_or_dropping_a_signed_reading_leaves_gaps() {
    let changes: [(fn(&mut Vec<Message>), u64); 6] = [
        (|all| all[WARM].payload = all[0].payload.clone(), 2),
        (|all| all[WARM].observedAtMs -= 3_600_000, 2),
        (|all| drop(all.remove(WARM)), 2),
        (|all| drop(all.drain(..3)), 2),
        (|all| all.truncate(READINGS as usize - 2), 2),
        (|all| all.iter_mut().for_each(|message| message.signature = [].into()), SLOTS),
    ];
    for (index, (change, slots)) in changes.into_iter().enumerate() {
        for visibility in [Public, Private] {
            let (mut trip, mut messages) = start(visibility);
            change(&mut messages);
            assert_eq!(trip.settle(&messages), PRICE - slots * SLOT, "change {index}, {visibility:?}");
        }
    }
}

#[test]
fn messages_without_a_signed_time_cover_nothing() {
    for visibility in [Public, Private] {
        let (mut trip, _) = start(visibility);
        for sequence in 0..READINGS {
            trip.submit(&[trip.sign(sequence, 0, 4, 59)]).unwrap();
            trip.block(SLOT / 2);
        }
        assert_eq!(trip.settle(&[]), PRICE - SLOTS * SLOT, "{visibility:?}");
    }
}

#[test]
fn an_account_of_the_supplier_cannot_stand_for_the_customer_or_the_arbiter() {
    for (customer, arbiter) in [(RELAYER, ARBITER), (CUSTOMER, RELAYER), (CUSTOMER, CUSTOMER), (CONTRACT, ARBITER)] {
        let mut trip = Trip::on(Private, |chain| {
            let carrier = MemberConfig { accounts: vec![RELAYER], ..MemberConfig::new("carrier", SUPPLIER) };
            chain.members =
                vec![carrier, MemberConfig::new("retailer", CUSTOMER), MemberConfig::new("auditor", ARBITER)].into();
        });
        (trip.terms.customer, trip.terms.arbiter) = (customer, arbiter);
        assert!(
            trip.offer(SUPPLIER).unwrap_err().is(&abi::InvalidMeasurement { fault: abi::MeasurementFault::Members })
        );
    }
}

#[test]
fn evidence_is_held_until_the_outcome_is_final() {
    let (mut trip, messages) = start(Private);
    let stream = trip.terms.thing;
    trip.deliver(&messages);
    trip.run_to(Stage::Ruling);
    trip.block(365 * 86_400);
    trip.things(SUPPLIER, &IPrivateStreams::eraseCall { stream, device: B256::ZERO, firstDay: 0, lastDay: u32::MAX })
        .unwrap();
    let complete = IPrivateStreams::completeErasureCall { stream, erasure: 1 };
    assert!(trip.things(SUPPLIER, &complete).unwrap_err().is(&abi::UnderMeasurement { measurement: 1 }));
    trip.state_from(ARBITER, |_| true);
    trip.things(SUPPLIER, &complete).unwrap();
}

#[test]
fn the_key_cannot_be_swapped_before_the_approval_or_until_the_outcome_is_final() {
    let mut trip = Trip::new(Public);
    let (thing, key_type) = (trip.terms.thing, trip.terms.keyType);
    let rotate = |device| IThings::rotateKeyCall { thing, keyType: key_type, key: Device::new(device).key() };
    trip.offer(CUSTOMER).unwrap();
    trip.things(SUPPLIER, &rotate(6)).unwrap();
    let failure = trip.things(SUPPLIER, &abi::approveMeasurementCall { measurement: 1 }).unwrap_err();
    assert!(failure.is(&abi::InvalidMeasurement { fault: abi::MeasurementFault::Key }));
    trip.things(SUPPLIER, &rotate(5)).unwrap();
    trip.accept();
    assert!(trip.things(SUPPLIER, &rotate(6)).unwrap_err().is(&abi::UnderMeasurement { measurement: 1 }));
    trip.run_to(Stage::Final);
    trip.things(SUPPLIER, &rotate(6)).unwrap();
}

#[test]
fn no_one_reads_beyond_the_slots_next_to_the_period() {
    let mut trip = Trip::new(Private);
    trip.terms.graceSeconds = 300;
    let (stream, mut trip) = (trip.terms.thing, trip.funded());
    for (stage, arbiter_until) in [(Stage::Grace, START), (Stage::Collecting, END + SLOT)] {
        trip.run_to(stage);
        let readers = trip.harness.as_protocol(THINGS_ADDRESS, |frame| things::private::readers(frame, stream));
        let spans: Vec<_> = readers.unwrap().iter().map(|it| (it.member, it.from_time, it.to_time)).collect();
        assert_eq!(spans, [(2, START, END + SLOT), (3, START, arbiter_until)]);
    }
}

#[test]
fn a_measurement_and_a_binding_grant_lock_an_instance_and_its_fleet_independently() {
    let mut trip = Trip::new(Public);
    let template = Device { id: "urn:example:{{N}}".into(), ..Device::new(1) };
    let model = template.description().replacen('{', r#"{"@type": "tm:ThingModel", "#, 1).into_bytes().into();
    let fleet = send(&mut trip.harness, SUPPLIER, &IThings::registerFleetCall { id: template.id, model }).unwrap();
    let enroll = IThings::enrollCall { fleet, instances: vec![vec!["1".into()]] };
    let thing = send(&mut trip.harness, SUPPLIER, &enroll).unwrap()[0];
    (trip.terms.thing, trip.terms.key) = (thing, [].into());
    let (mut trip, expiry) = (trip.funded(), END + 100);
    trip.things(SUPPLIER, &IThings::grantBindingCall { thing, consumer: CUSTOMER, operations: 8, expiry }).unwrap();
    let retire = |trip: &mut Trip| [thing, fleet].map(|thing| trip.things(SUPPLIER, &IThings::retireCall { thing }));
    assert!(retire(&mut trip).into_iter().all(|it| it.unwrap_err().is(&abi::UnderMeasurement { measurement: 1 })));
    trip.run_to(Stage::Final);
    assert!(retire(&mut trip).into_iter().all(|it| it.unwrap_err().is(&IThings::Bound { until: expiry })));
    trip.block(100);
    assert_eq!(retire(&mut trip), [Ok(()), Ok(())]);
}

#[test]
fn a_signed_backlog_keeps_its_times_without_a_pinned_key() {
    for visibility in [Public, Private] {
        let mut trip = Trip::new(visibility);
        trip.terms.key.clear();
        let messages = trip.messages(&[WARM as u64], READINGS);
        assert_eq!(trip.funded().settle(&messages), OWED, "{visibility:?}");
    }
}
