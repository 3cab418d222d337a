//! The facts that a node endorses, or reports as unproven.
use super::*;

fn unproven_marks(fleet: &mut Fleet, judge: &Judge) -> Vec<Mark> {
    fleet.unproven(judge).into_iter().map(|fact| fact.mark).collect()
}

fn to_endorse(fleet: &mut Fleet, judge: &mut Judge, member: u32) -> Vec<Mark> {
    fleet.query(|frame, _| queries::to_endorse(frame, judge, member, u64::MAX))
}

fn establish(fleet: &mut Fleet, id: U256, marks: &[Mark]) {
    for party in [OWNER, OTHER] {
        fleet.endorse(party, id, marks);
    }
}

/// Returns a mark at a second after [`START`].
fn after_start(second: u64, beyond: bool) -> Mark {
    mark(START - EPOCH + second, beyond)
}

#[test]
fn only_a_party_to_an_open_trigger_has_marks_to_endorse() {
    let mut fleet = Fleet::new();
    let (id, batch) = (fleet.open(Fleet::threshold), fleet.commit_readings(&[(1, 9)]));
    let mut judge = fleet.judge(id, &[batch]);
    assert_eq!([CARRIER, RETAILER, RIVAL].map(|member| to_endorse(&mut fleet, &mut judge, member).len()), [1, 1, 0]);
    fleet.send(CONTRACT, &IThings::deleteTriggerCall { triggerId: id });
    assert!(to_endorse(&mut fleet, &mut judge, CARRIER).is_empty());
}

#[test]
fn any_mark_within_an_excursion_and_on_its_side_proves_it() {
    for (second, beyond, proves) in [(3, true, true), (4, true, true), (5, true, false), (3, false, false)] {
        let mut fleet = Fleet::new();
        let (id, batch) = (fleet.open(Fleet::threshold), fleet.commit_readings(&[(2, 9), (4, 9)]));
        establish(&mut fleet, id, &[mark(second, beyond)]);
        let (mut judge, expected) = (fleet.judge(id, &[batch]), Vec::from_iter((!proves).then(|| mark(2, true))));
        assert_eq!(unproven_marks(&mut fleet, &judge), expected, "{second}, {beyond}");
        assert_eq!(to_endorse(&mut fleet, &mut judge, CARRIER), expected, "{second}, {beyond}");
    }
}

#[test]
fn an_exposure_without_a_duration_needs_every_exposed_slot() {
    let mut fleet = Fleet::new();
    let config =
        Trigger { kind: TriggerKind::Exposure, endTime: EPOCH + 60, interval: 20, duration: 0, ..fleet.threshold() };
    let (id, batch) = (fleet.open_with(config, TERMS), fleet.commit_readings(&[(1, 9), (21, 4), (41, 9)]));
    let judge = fleet.judge(id, &[batch]);
    assert_eq!(unproven_marks(&mut fleet, &judge), [mark(0, true), mark(40, true)]);
}

#[test]
fn a_silence_counts_from_the_block_of_a_batch_that_is_committed_and_dated_in_the_period() {
    for (committed, dated, silent_from) in [(50, 10, 150), (50, 9, 110), (9, 10, 110), (20, 40, 120)] {
        let mut fleet = Fleet::new();
        let id = fleet.open_with(Trigger { startTime: START + 10, ..fleet.silence() }, TERMS);
        fleet.wait(committed);
        let time_ms = after_start(dated, false).timeMs;
        let message = PrivateMessage { timeMs: time_ms, mappingId: B256::ZERO, ..fleet.readings(TRUCK, &[(1, 1)]) };
        let batch = fleet.commit(vec![(TRUCK, message)]);
        fleet.wait(200);
        let judge = fleet.judge(id, &[batch]);
        assert_eq!(unproven_marks(&mut fleet, &judge), [after_start(silent_from, true)], "{committed}, {dated}");
    }
}

#[test]
fn a_silence_ends_before_the_second_of_a_commitment_once_that_has_passed() {
    let mut fleet = Fleet::new();
    let id = fleet.open(Fleet::silence);
    fleet.wait(150);
    let batch = fleet.commit_readings(&[(1, 1)]);
    let judge = fleet.judge(id, &[batch]);
    assert_eq!(unproven_marks(&mut fleet, &judge), [after_start(100, true)]);
    fleet.wait(1);
    establish(&mut fleet, id, &[after_start(150, true)]);
    assert_eq!(unproven_marks(&mut fleet, &judge), [after_start(100, true), after_start(150, false)]);
    establish(&mut fleet, id, &[after_start(149, true)]);
    assert_eq!(unproven_marks(&mut fleet, &judge), [after_start(150, false)]);
}

#[test]
fn limits_the_marks_to_endorse_and_the_unproven_facts() {
    let (mut fleet, most) = (Fleet::new(), Rules::LATEST.limits.exposure_slots_max);
    let expiry = START + most + 2;
    let id = fleet.open_with(Trigger { duration: 1, ..fleet.silence() }, Terms { expiry, ..TERMS });
    let (mut judge, header) = (fleet.judge(id, &[]), fleet.commit_readings(&[(1, 1)]).header);
    // Each second after the first starts or ends a silence.
    (START..expiry).step_by(2).for_each(|time| judge.add_batch(&BatchHeader { blockTime: time, ..header }));
    assert_eq!(to_endorse(&mut fleet, &mut judge, CARRIER).len(), Rules::LATEST.limits.private_items_max);
    assert_eq!(fleet.query(|frame, _| queries::unproven(frame, &judge, expiry)).len() as u64, most);
}
