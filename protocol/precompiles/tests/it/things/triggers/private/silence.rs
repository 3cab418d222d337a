//! Claims of silence.
use super::*;

fn claim(id: U256, second: u64) -> abi::claimSilenceCall {
    abi::claimSilenceCall { triggerId: id, time: START + second }
}

fn refutation(id: U256, batch: &Batch) -> abi::refuteSilenceCall {
    abi::refuteSilenceCall { triggerId: id, batch: batch.header.number, proof: batch.proof(TRUCK) }
}

fn times(firings: &[Firing]) -> Vec<(FiringKind, u64)> {
    firings.iter().map(|firing| (firing.kind, firing.timeMs / 1_000 - START)).collect()
}

#[test]
fn an_unrefuted_claim_fires_and_a_proof_clears_it() {
    let mut fleet = Fleet::new();
    let id = fleet.open(Fleet::silence);
    let conclude = abi::concludeSilenceCall { triggerId: id, member: RETAILER };
    fleet.wait(100);
    let without_truck = fleet.commit_readings(&[]);
    fleet.assert_reverts(OTHER, &claim(id, 99), &invalid(FactFault::SilenceNotOver));
    fleet.assert_reverts(OTHER, &claim(id, 100), &invalid(FactFault::SilenceNotOver));
    fleet.wait(1);
    fleet.assert_reverts(RIVAL_ACCOUNT, &claim(id, 100), &abi::NotReader { member: RIVAL });
    fleet.assert_reverts(OTHER, &conclude, &abi::NotOpen { member: RETAILER });
    fleet.send(OWNER, &claim(id, 100));
    fleet.send(OTHER, &claim(id, 100));
    fleet.assert_reverts(OTHER, &claim(id, 100), &abi::AlreadyRaised { member: RETAILER });
    fleet.assert_reverts(OWNER, &refutation(id, &without_truck), &invalid(FactFault::NotCommitted));
    let too_late = fleet.commit_readings(&[(1, 1)]);
    fleet.wait(RESPONSE);
    fleet.assert_reverts(OTHER, &conclude, &abi::ResponsePending { deadline: START + 101 + RESPONSE });
    fleet.wait(1);
    fleet.send(RELAYER, &conclude);
    assert_eq!(times(&fleet.deliver()), [(FiringKind::Triggered, 100)]);
    fleet.send(RELAYER, &refutation(id, &too_late));
    assert_eq!(times(&fleet.deliver()), [(FiringKind::Cleared, 101)]);
    assert_eq!(fleet.query(|frame, _| queries::claims(frame, id)).len(), 1);
}

#[test]
fn a_commitment_refutes_exactly_the_claims_whose_window_contains_it() {
    for (claimed, is_refuted) in [(149, false), (150, true), (249, true), (250, false)] {
        let mut fleet = Fleet::new();
        let id = fleet.open(Fleet::silence);
        fleet.wait(150);
        let batch = fleet.commit_readings(&[(1, 1)]);
        fleet.wait(150);
        fleet.send(OTHER, &claim(id, claimed));
        let open = fleet.query(|frame, _| queries::claims(frame, id));
        assert_eq!(fleet.judge(id, std::slice::from_ref(&batch)).refutation(&open[0]), is_refuted.then_some(1));
        fleet.send(OWNER, &refutation(id, &batch));
        assert_eq!(fleet.query(|frame, _| queries::claims(frame, id)).is_empty(), is_refuted);
    }
}

#[test]
fn a_claim_needs_a_silence_trigger_and_time_to_conclude() {
    let mut fleet = Fleet::new();
    let id = fleet.open_with(Trigger { endTime: START + 200, ..fleet.silence() }, TERMS);
    let threshold = fleet.open(Fleet::threshold);
    fleet.wait(EXPIRY - START - RESPONSE - 2);
    let batch = fleet.commit_readings(&[(1, 1)]);
    fleet.assert_reverts(OTHER, &claim(threshold, 100), &invalid(FactFault::WrongKind));
    fleet.assert_reverts(OTHER, &refutation(threshold, &batch), &invalid(FactFault::WrongKind));
    let disclose = abi::discloseCall { triggerId: id, disclosures: vec![] };
    fleet.assert_reverts(OTHER, &disclose, &invalid(FactFault::WrongKind));
    fleet.assert_reverts(OTHER, &refutation(id, &batch), &invalid(FactFault::OutsidePeriod));
    fleet.assert_reverts(OTHER, &claim(id, 200), &invalid(FactFault::OutsidePeriod));
    fleet.send(OTHER, &claim(id, 199));
    fleet.wait(1);
    fleet.assert_reverts(OWNER, &claim(id, 199), &invalid(FactFault::ClaimTooLate));
    fleet.wait(RESPONSE);
    fleet.send(OTHER, &abi::concludeSilenceCall { triggerId: id, member: RETAILER });
    assert_eq!(times(&fleet.deliver()), [(FiringKind::Triggered, 199)]);
}

#[test]
fn the_parties_endorse_each_silence_and_its_end() {
    use FiringKind::{Cleared, Triggered};
    let mut fleet = Fleet::new();
    let id = fleet.open(Fleet::silence);
    let commit_after = |seconds| {
        fleet.wait(seconds);
        fleet.commit_readings(&[(1, 1)])
    };
    let batches = [100, 101, 30].map(commit_after);
    let judge = fleet.judge(id, &batches);
    let mut endorse_after = |seconds| {
        fleet.wait(seconds);
        let worked = [CARRIER, RETAILER].map(|member| fleet.run_agent(&judge, member));
        (worked, times(&fleet.deliver()))
    };
    assert_eq!(endorse_after(100), ([true; 2], vec![(Triggered, 200), (Cleared, 201)]));
    assert_eq!(endorse_after(1), ([true; 2], vec![(Triggered, 331)]));
    assert_eq!(endorse_after(500), ([false; 2], vec![]));
}

/// Adds blocks that advance the clock of deadlines. Each is due after 10 seconds.
fn blocks(fleet: &mut Fleet, count: u64, seconds: u64) {
    for _ in 0..count {
        fleet.wait(seconds);
        fleet.query(|frame, _| pervade_precompiles::things::advance_uptime(frame));
    }
}

#[test]
fn a_silence_does_not_start_during_a_halt_or_its_recovery() {
    for is_alive in [true, false] {
        let mut fleet = Fleet::new();
        let id = fleet.open(Fleet::silence);
        // The pauses last from second 10 to 40, and from 50 to 190.
        [(1, 10), (1, 20), (2, 10), (1, 75), (6, 10)]
            .into_iter()
            .for_each(|(count, each)| blocks(&mut fleet, count, each));
        let backlog = Vec::from_iter(is_alive.then(|| fleet.commit_readings(&[(1, 1)])));
        blocks(&mut fleet, 1, 10);
        blocks(&mut fleet, 1, 20);
        for second in [100, 189] {
            fleet.assert_reverts(OTHER, &claim(id, second), &invalid(FactFault::SilenceNotOver));
        }
        let judge = fleet.judge(id, &backlog);
        assert_eq!([CARRIER, RETAILER].map(|member| fleet.run_agent(&judge, member)), [!is_alive; 2]);
        assert_eq!(times(&fleet.deliver()), Vec::from_iter((!is_alive).then_some((FiringKind::Triggered, 190))));
    }
}

#[test]
fn a_halt_and_its_recovery_extend_the_time_to_refute_a_claim() {
    let mut fleet = Fleet::new();
    let id = fleet.open(Fleet::silence);
    blocks(&mut fleet, 11, 10);
    fleet.send(OTHER, &claim(id, 100));
    blocks(&mut fleet, 1, 70);
    blocks(&mut fleet, 60 + RESPONSE, 1);
    let (conclude, deadline) = (abi::concludeSilenceCall { triggerId: id, member: RETAILER }, fleet.now());
    fleet.assert_reverts(OTHER, &conclude, &abi::ResponsePending { deadline });
    assert_eq!(fleet.query(|frame, _| queries::claims(frame, id))[0].deadline, deadline);
    blocks(&mut fleet, 1, 1);
    fleet.send(OTHER, &conclude);
}
