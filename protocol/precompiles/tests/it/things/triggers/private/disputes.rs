//! Challenges and disputes.
use super::*;

fn challenge(stream: B256, batch: u64) -> abi::challengeCall {
    abi::challengeCall { stream, batch, device: B256::ZERO }
}

/// Delivers the scheduled calls, which must be disputes over the first batch, and returns their triggers.
fn notified(fleet: &mut Fleet) -> Vec<U256> {
    let calls = events::<IThings::Triggered>(&fleet.harness.run_scheduled_calls());
    assert!(calls.iter().all(|call| (call.firing.kind, call.firing.value) == (FiringKind::Disputed, I256::ONE)));
    calls.iter().map(|call| call.triggerId).collect()
}

#[test]
fn only_a_reader_of_a_batch_challenges_it() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    fleet.assert_reverts(OTHER, &challenge(stream, 1), &abi::UnknownBatch { batch: 1 });
    fleet.commit_readings(&[]);
    let of_van = abi::challengeCall { device: VAN, ..challenge(stream, 1) };
    fleet.set_reader(RIVAL, VAN, 0, START).unwrap();
    fleet.assert_reverts(RIVAL_ACCOUNT, &of_van, &abi::NotReader { member: RIVAL });
    fleet.set_reader(RIVAL, VAN, 0, START + 1).unwrap();
    fleet.assert_reverts(RIVAL_ACCOUNT, &challenge(stream, 1), &abi::NotReader { member: RIVAL });
    fleet.assert_reverts(RELAYER, &of_van, &abi::MemberRequired { account: RELAYER });
    fleet.send(RIVAL_ACCOUNT, &of_van);
    fleet.assert_reverts(RIVAL_ACCOUNT, &of_van, &abi::AlreadyRaised { member: RIVAL });
    let open = queries::Challenge { member: RIVAL, batch: 1, challenged_at: START, deadline: START + 600 };
    assert_eq!(fleet.query(queries::challenges), [open]);
    let withdraw = abi::withdrawChallengeCall { stream, batch: 1 };
    fleet.assert_reverts(OWNER, &withdraw, &abi::NotOpen { member: CARRIER });
    fleet.send(RIVAL_ACCOUNT, &withdraw);
    fleet.wait(601);
    let declare = abi::declareDisputeCall { stream, member: RIVAL, batch: 1 };
    fleet.assert_reverts(OTHER, &declare, &abi::NotOpen { member: RIVAL });
    assert!(!fleet.query(|frame, _| queries::is_disputed(frame, stream, RIVAL, 1)));
}

#[test]
fn a_dispute_reaches_each_concerned_trigger_once_after_its_own_response_time() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let patient = fleet.open_with(fleet.threshold(), Terms { responseSeconds: 1_000, ..TERMS });
    let prompt = fleet.open(Fleet::exposure);
    fleet.open_with(fleet.threshold(), Terms { counterparty: CARRIER, ..TERMS });
    fleet.open_with(Trigger { startTime: START + 1, ..fleet.threshold() }, TERMS);
    fleet.commit_readings(&[]);
    fleet.send(OTHER, &challenge(stream, 1));
    let declare = abi::declareDisputeCall { stream, member: RETAILER, batch: 1 };
    fleet.wait(RESPONSE);
    fleet.assert_reverts(RELAYER, &declare, &abi::ResponsePending { deadline: START + RESPONSE });
    fleet.wait(1);
    assert!(!fleet.send(RELAYER, &declare));
    assert_eq!(events::<abi::DisputeDeclared>(&fleet.harness.logs).len(), 1);
    assert_eq!(notified(&mut fleet), [prompt]);
    assert_eq!([prompt, patient].map(|id| fleet.state(id).disputedBatch), [1, 0]);
    fleet.assert_reverts(RELAYER, &declare, &abi::ResponsePending { deadline: START + 1_000 });
    fleet.wait(1_000);
    assert!(fleet.send(RELAYER, &declare));
    assert_eq!(events::<abi::DisputeDeclared>(&fleet.harness.logs), []);
    assert_eq!(notified(&mut fleet), [patient]);
    assert!(fleet.query(|frame, _| queries::is_disputed(frame, stream, RETAILER, 1)));

    fleet.send(OTHER, &challenge(stream, 1));
    fleet.wait(1_001);
    assert!(fleet.send(RELAYER, &declare) && notified(&mut fleet).is_empty());
}

#[test]
fn a_full_queue_does_not_drop_a_dispute() {
    let mut fleet = Fleet::new();
    let (stream, id) = (fleet.stream, fleet.open_with(Trigger { maxPending: 1, ..fleet.threshold() }, TERMS));
    let batch = fleet.commit_readings(&[(1, 9)]);
    fleet.send(OTHER, &challenge(stream, 1));
    fleet.wait(RESPONSE + 1);
    fleet.send(OTHER, &abi::discloseCall { triggerId: id, disclosures: vec![batch.disclosure(TRUCK, 0)] });
    fleet.send(OTHER, &abi::declareDisputeCall { stream, member: RETAILER, batch: 1 });
    assert_eq!(kinds(&fleet.deliver()), [FiringKind::Triggered, FiringKind::Disputed]);
}

#[test]
fn limits_the_open_challenges_of_each_member() {
    let mut fleet = Fleet::new();
    let (stream, most) = (fleet.stream, Rules::V2.limits.private_challenges_max.unwrap());
    for batch in 1..=most as u64 {
        fleet.commit_readings(&[]);
        fleet.send(OTHER, &challenge(stream, batch));
    }
    let extra = challenge(stream, fleet.commit_readings(&[]).header.number);
    fleet.assert_reverts(OTHER, &extra, &exceeded(Limit::Challenges, most));
    fleet.send(OWNER, &extra);
    fleet.send(OTHER, &abi::withdrawChallengeCall { stream, batch: 3 });
    fleet.send(OTHER, &extra);
}
