//! The creation of private triggers, and the reports of their firings.
use super::*;
use queries::Evaluator;

fn report(id: U256, from: u64, to: u64, things: &[B256]) -> abi::reportFiringsCall {
    let firing = |thing: &B256| Firing { kind: FiringKind::Triggered, thing: *thing, ..Evaluator::skipped(0) };
    abi::reportFiringsCall { triggerId: id, from, to, firings: things.iter().map(firing).collect() }
}

#[test]
fn a_trigger_needs_a_grant_and_a_reporter_that_reads_its_devices() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let public = fleet.thing;
    let threshold = fleet.threshold();
    let create = |trigger: &Trigger, reporting| abi::createPrivateTriggerCall { trigger: trigger.clone(), reporting };
    fleet.assert_reverts(CONTRACT, &create(&threshold, REPORTING), &NotAuthorized { caller: CONTRACT });
    fleet.set_reader(RIVAL, TRUCK, 0, u64::MAX).unwrap();
    let rival = |device, other| Reporting { device, otherDevice: other, reporter: RIVAL };
    fleet.open(threshold.clone(), rival(TRUCK, B256::ZERO));
    let pair = Trigger { kind: TriggerKind::Colocated, otherThing: stream, interval: 1, ..threshold.clone() };
    for call in [create(&threshold, rival(B256::ZERO, B256::ZERO)), create(&pair, rival(TRUCK, VAN))] {
        fleet.assert_reverts(CONTRACT, &call, &abi::NotReader { member: RIVAL });
    }
    fleet.assert_reverts(CONTRACT, &create(&pair, REPORTING), &abi::InvalidDevice { device: B256::ZERO });
    for device in [VAN, B256::ZERO] {
        let same = IThings::InvalidTrigger { fault: IThings::TriggerFault::SameThing };
        fleet.assert_reverts(CONTRACT, &create(&pair, Reporting { device, otherDevice: VAN, reporter: 0 }), &same);
    }
    let mixed = create(&Trigger { otherThing: public, ..pair }, Reporting { otherDevice: VAN, ..REPORTING });
    fleet.assert_reverts(CONTRACT, &mixed, &abi::NotPrivate { thing: public });

    let id = fleet.create(threshold);
    let found = fleet.send(OTHER, &abi::privateTriggerOfCall { triggerId: id }).reporting;
    assert_eq!(found, Reporting { reporter: CARRIER, ..Reporting::default() }, "createTrigger trusts the owner");
}

#[test]
fn either_thing_of_a_pair_can_be_public_and_needs_its_own_grant() {
    let mut fleet = Fleet::new();
    let public = fleet.thing;
    let stream = fleet.send(OWNER, &registration(2, false));
    fleet.grant(stream, CONTRACT, WATCH);
    for (thing, other) in [(public, stream), (stream, public)] {
        let trigger = Trigger { thing, otherThing: other, interval: 1, ..fleet.on_thing(TriggerKind::Colocated) };
        let create = IThings::createTriggerCall { trigger };
        fleet.grant(public, CONTRACT, WATCH);
        let id = fleet.send(CONTRACT, &create);
        assert_eq!(fleet.query(|frame, _| queries::open_triggers(frame, stream)).len(), 1);
        fleet.send(OWNER, &report(id, 0, 1, &[public, stream]));
        fleet.grant(public, CONTRACT, 0);
        fleet.assert_reverts(CONTRACT, &create, &NotAuthorized { caller: CONTRACT });
        fleet.send(OWNER, &report(id, 1, 2, &[public]));
        assert_eq!(
            kinds(&fleet.deliver()),
            [FiringKind::Triggered, FiringKind::Triggered, FiringKind::Suspended, FiringKind::Dropped]
        );
        fleet.send(CONTRACT, &IThings::deleteTriggerCall { triggerId: id });
    }
}

#[test]
fn only_the_reporter_fires_a_trigger_and_each_report_counts_once() {
    let mut fleet = Fleet::new();
    let id = fleet.open(fleet.threshold(), REPORTING);
    let most = Rules::LATEST.limits.private_items_max;
    for caller in [OWNER, RIVAL_ACCOUNT] {
        fleet.assert_reverts(caller, &report(id, 0, 5, &[TRUCK]), &NotAuthorized { caller });
    }
    let mut notice = report(id, 0, 5, &[TRUCK]);
    notice.firings[0].kind = FiringKind::Ended;
    for call in [report(id, 0, 5, &[VAN]), report(id, 0, 5, &[B256::ZERO]), notice] {
        fleet.assert_reverts(OTHER, &call, &abi::InvalidFiring {});
    }
    let mut call = report(id, 0, 5, &[TRUCK; 2]);
    call.firings.insert(1, Evaluator::skipped(7));
    fleet.send(OTHER, &call);
    let delivered = Vec::from_iter(fleet.deliver().iter().map(|it| (it.number, it.value)));
    assert_eq!(delivered, [(1, int(0)), (0, int(7)), (2, int(0))]);
    for call in [call, report(id, 5, 5, &[TRUCK]), report(id, 5, 4, &[])] {
        fleet.assert_reverts(OTHER, &call, &abi::WrongCursor { expected: 5 });
    }
    fleet.assert_reverts(OTHER, &report(id, 5, 6, &vec![TRUCK; most + 1]), &exceeded(Limit::BatchItems, most));
    fleet.send(OTHER, &report(id, 5, 6, &vec![TRUCK; most]));
}

#[test]
fn reports_keep_their_order_among_other_triggers_through_empty_funds() {
    let mut fleet = Fleet::new();
    let [first, second] = [(); 2].map(|()| fleet.open(fleet.threshold(), REPORTING));
    let on_temperature = fleet.on_temperature(TriggerKind::Published);
    let public = fleet.create(on_temperature);
    fleet.leave_funds(0);
    fleet.send(OTHER, &report(second, 0, 1, &[TRUCK; 3]));
    fleet.report_new(2);
    fleet.send(OTHER, &report(first, 0, 1, &[TRUCK]));
    assert_eq!(kinds(&fleet.deliver()), [FiringKind::Suspended; 3]);
    fleet.send(OTHER, &report(second, 1, 2, &[TRUCK]));

    fleet.fund(CONTRACT, FUNDS);
    let calls = events::<IThings::Triggered>(&fleet.run_until_idle());
    assert!(calls.iter().all(|call| call.firing.dropped == 0));
    let firings = calls.iter().filter(|call| call.firing.number != 0).map(|call| (call.triggerId, call.firing.number));
    let expected = [(second, 1), (second, 2), (second, 3), (public, 1), (public, 2), (first, 1), (second, 4)];
    assert_eq!(Vec::from_iter(firings), expected);
}

#[test]
fn reported_firing_that_has_failed_can_be_retried_or_skipped() {
    let mut fleet = Fleet::new();
    // One unit of gas makes each action fail.
    let id = fleet.open(Trigger { actionGas: 1, ..fleet.threshold() }, REPORTING);
    fleet.send(OTHER, &report(id, 0, 1, &[TRUCK; 2]));
    let firings = fleet.deliver();
    assert_eq!(fleet.delivery(id).failed, 2);

    let retry = IThings::retryFiringCall { triggerId: id, number: 2 };
    fleet.assert_reverts(OTHER, &retry, &NotAuthorized { caller: OTHER });
    fleet.send(CONTRACT, &retry);
    fleet.send(CONTRACT, &IThings::skipFiringCall { triggerId: id, number: 1 });
    assert_eq!(fleet.wait(1), firings[1..]);
    assert_eq!(fleet.delivery(id).failed, 1);
}

#[test]
fn the_owner_can_suspend_or_end_a_trigger() {
    let mut fleet = Fleet::new();
    let thing = fleet.stream;
    let [id, other] = [(); 2].map(|()| fleet.open(fleet.threshold(), REPORTING));
    fleet.send(OWNER, &IThings::deleteTriggerCall { triggerId: other });
    assert_eq!(kinds(&fleet.deliver()), [FiringKind::Ended]);
    fleet.grant(thing, CONTRACT, 0);
    fleet.send(OTHER, &report(id, 0, 1, &[TRUCK]));
    assert_eq!(
        Vec::from_iter(fleet.deliver().iter().map(|it| (it.kind, it.dropped))),
        [(FiringKind::Suspended, 0), (FiringKind::Dropped, 1)]
    );
    fleet.grant(thing, CONTRACT, 0b1000);
    fleet.resume(id);
    fleet.send(OTHER, &report(id, 1, 2, &[TRUCK]));
    assert_eq!(kinds(&fleet.deliver()), [FiringKind::Resumed, FiringKind::Triggered]);
    fleet.send(OWNER, &IThings::retireCall { thing });
    fleet.send(OTHER, &report(id, 2, 3, &[TRUCK]));
    assert_eq!((kinds(&fleet.deliver()), fleet.query(queries::open_triggers)), (vec![FiringKind::Ended], vec![]));
    fleet.assert_reverts(OTHER, &report(id, 3, 3, &[]), &IThings::TriggerEnded { triggerId: id });
}

#[test]
fn limits_the_open_triggers_of_a_stream() {
    let mut fleet = Fleet::new();
    let id = fleet.open(fleet.threshold(), REPORTING);
    let most = Rules::LATEST.limits.private_triggers_max;
    let call = abi::createPrivateTriggerCall { trigger: fleet.threshold(), reporting: REPORTING };
    (1..most).for_each(|_| fleet.harness.call_free(CONTRACT, THINGS_ADDRESS, &call));
    fleet.assert_reverts(CONTRACT, &call, &exceeded(Limit::PrivateTriggers, most));
    fleet.send(CONTRACT, &IThings::deleteTriggerCall { triggerId: id });
    fleet.send(CONTRACT, &call);
}
