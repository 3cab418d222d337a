//! Tests that a busy network stops wasting rounds.
use super::*;
use crate::timing::{MISSED_SLOTS_OFFLINE, PROPOSE_MS, PROPOSE_OFFLINE_MS};

#[test]
fn proposer_that_seems_offline_builds_one_short_block() {
    let mut harness = Harness::new();
    harness.machine.missed.insert(address(harness.own), MISSED_SLOTS_OFFLINE);
    harness.go_to(3);
    assert!(harness.actions.contains(&Action::Build { height: HEIGHT, round: 3, budget_ms: PROPOSE_OFFLINE_MS }));
    let ((block_hash, body), late_ms) = (block(), 1_001 + PROPOSE_OFFLINE_MS);
    harness.step_at(late_ms, Event::Alarm);
    harness.step_at(late_ms, Event::Built { height: HEIGHT, round: 3, block_hash, body });
    assert_eq!(harness.prevotes(), [(3, block_hash)]);
    harness.go_to(7);
    assert!(harness.actions.contains(&Action::Build { height: HEIGHT, round: 7, budget_ms: PROPOSE_MS }));
}
