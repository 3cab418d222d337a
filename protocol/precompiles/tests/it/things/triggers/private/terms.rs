//! The creation, approval and end of private triggers.
use super::*;
use pervade_contracts::{IGovernance::UnknownMember, IPrivateStreams::TermsFault, limits::TRANSACTION_GAS_MAX};

#[test]
fn rejects_invalid_terms() {
    use TermsFault::*;
    let mut fleet = Fleet::new();
    let (valid, silence) = (|| fleet.threshold(), || fleet.silence());
    let expiring = |expiry| Terms { expiry, ..TERMS };
    let cases = [
        (Trigger { kind: TriggerKind::Colocated, otherThing: VAN, ..valid() }, TERMS, UnsupportedKind),
        (Trigger { kind: TriggerKind::Encountered, otherThing: VAN, ..valid() }, TERMS, UnsupportedKind),
        (Trigger { mappingId: B256::ZERO, ..valid() }, TERMS, InvalidMapping),
        (Trigger { model: VAN, ..valid() }, TERMS, InvalidMapping),
        (Trigger { mappingId: fleet.mapping, ..silence() }, TERMS, SilenceFilter),
        (Trigger { property: VAN, ..silence() }, TERMS, SilenceFilter),
        (Trigger { subject: VAN, ..silence() }, TERMS, SilenceFilter),
        (Trigger { minTrustLevel: TrustLevel::Quorum, ..valid() }, TERMS, TrustLevelTooHigh),
        (Trigger { minTrustLevel: TrustLevel::Device, ..silence() }, TERMS, TrustLevelTooHigh),
        (valid(), expiring(START), InvalidExpiry),
        (valid(), expiring(1 << 37), InvalidExpiry),
        (Trigger { startTime: EXPIRY, ..valid() }, TERMS, InvalidExpiry),
        (Trigger { endTime: EXPIRY + 1, ..valid() }, TERMS, InvalidExpiry),
        (valid(), Terms { responseSeconds: 0, ..TERMS }, MissingResponseTime),
    ];
    for (trigger, terms, fault) in cases {
        fleet.assert_reverts(CONTRACT, &abi::createPrivateTriggerCall { trigger, terms }, &abi::InvalidTerms { fault });
    }
    let (trigger, longest) = (fleet.threshold(), Rules::LATEST.limits.response_seconds_max);
    let with = |terms| abi::createPrivateTriggerCall { trigger: trigger.clone(), terms };
    fleet.assert_reverts(OWNER, &with(TERMS), &IThings::CallerIsNotContract {});
    fleet.assert_reverts(CONTRACT, &with(Terms { counterparty: 4, ..TERMS }), &UnknownMember { memberId: 4 });
    let device = B256::ZERO;
    fleet.assert_reverts(CONTRACT, &with(Terms { device, ..TERMS }), &abi::InvalidDevice { device });
    let too_long = with(Terms { responseSeconds: longest + 1, ..TERMS });
    fleet.assert_reverts(CONTRACT, &too_long, &exceeded(Limit::ResponseSeconds, longest as usize));
    let largest = Terms { responseSeconds: longest, expiry: (1 << 37) - 1, ..TERMS };
    let id = fleet.propose(Trigger { startTime: 0, ..trigger }, largest.clone());
    assert_eq!(fleet.state(id).terms, largest);
    assert_eq!(fleet.send(OTHER, &IThings::triggerOfCall { triggerId: id }).trigger.startTime, START);
}

#[test]
fn only_the_owner_approves_and_only_for_a_reader() {
    let mut fleet = Fleet::new();
    let id = fleet.propose(fleet.threshold(), Terms { counterparty: RIVAL, ..TERMS });
    let approve = abi::approveTriggerCall { triggerId: id };
    let disclose = abi::discloseCall { triggerId: id, disclosures: vec![] };
    fleet.assert_reverts(OTHER, &disclose, &abi::NotApproved { triggerId: id });
    fleet.assert_reverts(OTHER, &approve, &NotAuthorized { caller: OTHER });
    for (device, from, to) in [(VAN, 0, u64::MAX), (TRUCK, EPOCH + 1, EXPIRY), (TRUCK, EPOCH, EXPIRY - 1)] {
        fleet.set_reader(RIVAL, device, from, to).unwrap();
        fleet.assert_reverts(OWNER, &approve, &abi::NotReader { member: RIVAL });
    }
    fleet.set_reader(RIVAL, TRUCK, EPOCH, EXPIRY).unwrap();
    assert!(fleet.state(id).approvedAt == 0 && fleet.query(queries::open_triggers).is_empty());
    fleet.send(OWNER, &approve);
    assert!(fleet.state(id).approvedAt == START && fleet.query(queries::open_triggers)[0].id == id);
    fleet.assert_reverts(OWNER, &approve, &abi::AlreadyApproved { triggerId: id });
    let public = fleet.on_temperature(TriggerKind::Threshold);
    let id = fleet.create(public);
    fleet.assert_reverts(OWNER, &abi::approveTriggerCall { triggerId: id }, &abi::NotPrivateTrigger { triggerId: id });
}

#[test]
fn the_owner_can_delete_a_trigger_only_before_approving_it() {
    let mut fleet = Fleet::new();
    let id = fleet.propose(fleet.threshold(), TERMS);
    let delete = IThings::deleteTriggerCall { triggerId: id };
    fleet.assert_reverts(OTHER, &delete, &NotAuthorized { caller: OTHER });
    fleet.send(OWNER, &delete);
    assert_eq!(kinds(&fleet.deliver()), [FiringKind::Ended]);
    fleet.assert_reverts(OWNER, &abi::approveTriggerCall { triggerId: id }, &IThings::TriggerEnded { triggerId: id });
    let id = fleet.open(Fleet::threshold);
    let delete = IThings::deleteTriggerCall { triggerId: id };
    fleet.assert_reverts(OWNER, &delete, &abi::Held { triggerId: id, expiry: EXPIRY });
    fleet.send(CONTRACT, &delete);
    assert!(fleet.query(queries::open_triggers).is_empty());
    fleet.set_reader(RETAILER, B256::ZERO, 0, 0).unwrap();
}

#[test]
fn an_open_trigger_binds_the_owner_until_its_expiry() {
    let mut fleet = Fleet::new();
    let id = fleet.open(Fleet::threshold);
    let (held, retire) = (abi::Held { triggerId: id, expiry: EXPIRY }, IThings::retireCall { thing: fleet.stream });
    assert!(fleet.set_reader(RETAILER, B256::ZERO, EPOCH + 1, u64::MAX).unwrap_err().is(&held));
    fleet.set_reader(RETAILER, TRUCK, EPOCH, EXPIRY).unwrap();
    fleet.set_reader(RETAILER, B256::ZERO, 0, 0).unwrap();
    assert_eq!(fleet.wait(EXPIRY - START - 1), []);
    assert!(fleet.set_reader(RETAILER, TRUCK, EPOCH, EXPIRY - 1).unwrap_err().is(&held));
    assert!(fleet.set_reader(RETAILER, TRUCK, 0, 0).unwrap_err().is(&held));
    fleet.assert_reverts(OWNER, &retire, &held);
    fleet.endorse(OWNER, id, &[mark(1, true)]);

    // The transactions of a block run before its timers are checked.
    fleet.harness.start_block(1);
    let endorse = abi::endorseCall { triggerId: id, marks: vec![mark(1, true)] };
    fleet.assert_reverts(OTHER, &endorse, &IThings::TriggerEnded { triggerId: id });
    fleet.set_reader(RETAILER, TRUCK, 0, 0).unwrap();
    fleet.send(OWNER, &retire);
    assert_eq!(kinds(&fleet.deliver()), [FiringKind::Ended]);
    assert!(fleet.balance(CONTRACT).1 == 0 && fleet.is_idle());
}

#[test]
fn a_suspended_trigger_misses_no_fact() {
    let mut fleet = Fleet::new();
    let (id, batch) = (fleet.open(Fleet::threshold), fleet.commit_readings(&[(1, 9), (2, 0), (3, 9)]));
    fleet.leave_funds(0);
    assert_eq!(kinds(&fleet.disclose(id, vec![batch.disclosure(TRUCK, 0)])), [FiringKind::Suspended]);
    assert_eq!(fleet.disclose(id, vec![batch.disclosure(TRUCK, 1), batch.disclosure(TRUCK, 2)]), []);
    fleet.fund(CONTRACT, FUNDS);
    fleet.resume(id);
    assert_eq!(kinds(&fleet.deliver()), [FiringKind::Triggered, FiringKind::Triggered, FiringKind::Resumed]);
}

#[test]
fn one_transaction_can_check_the_most_triggers() {
    let mut fleet = Fleet::new();
    let (stream, limits) = (fleet.stream, Rules::LATEST.limits);
    let most = limits.private_triggers_max;
    fleet.commit_readings(&[]);
    for number in 1..=most {
        let (device, trigger) = (B256::from(U256::from(number)), fleet.silence());
        let reader = abi::setReaderCall { stream, member: RETAILER, device, fromTime: 0, toTime: u64::MAX };
        fleet.harness.call_free(OWNER, THINGS_ADDRESS, &reader);
        let create = abi::createPrivateTriggerCall { trigger, terms: Terms { device, ..TERMS } };
        fleet.harness.call_free(CONTRACT, THINGS_ADDRESS, &create);
        fleet.harness.call_free(OWNER, THINGS_ADDRESS, &abi::approveTriggerCall { triggerId: U256::from(number) });
    }
    fleet.harness.gas_limit = TRANSACTION_GAS_MAX;
    let approve = abi::approveTriggerCall { triggerId: fleet.propose(fleet.silence(), TERMS) };
    fleet.assert_reverts(OWNER, &approve, &exceeded(Limit::PrivateTriggers, most));
    fleet.set_reader(RETAILER, B256::ZERO, 0, 0).unwrap();
}
