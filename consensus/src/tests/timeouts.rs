//! Tests for step timeouts and rebroadcast intervals.
use crate::{
    notice::Step,
    timing::{
        PROPOSE_MS, PROPOSE_MS_MAX, PROPOSE_OFFLINE_MS, REBROADCAST_MS, REBROADCAST_MS_MAX, VOTES_MS, VOTES_MS_MAX,
        rebroadcast_ms, step_timeout_ms,
    },
};

#[test]
fn timeouts_grow_with_round_up_to_cap() {
    for (step, first, longest) in [
        (Step::Propose, PROPOSE_MS, PROPOSE_MS_MAX),
        (Step::Prevote, VOTES_MS, VOTES_MS_MAX),
        (Step::Precommit, VOTES_MS, VOTES_MS_MAX),
    ] {
        assert_eq!(step_timeout_ms(step, 0, false), first);
        let timeouts: Vec<_> = (0..50).map(|round| step_timeout_ms(step, round, false)).collect();
        assert!(timeouts.is_sorted() && timeouts[1] > first, "{timeouts:?}");
        assert_eq!((timeouts[49], step_timeout_ms(step, u32::MAX, false)), (longest, longest));
    }
}

#[test]
fn offline_proposer_shortens_only_propose_timeout() {
    assert_eq!(step_timeout_ms(Step::Propose, 0, true), PROPOSE_OFFLINE_MS);
    for round in 0..10 {
        assert!(step_timeout_ms(Step::Propose, round, true) <= step_timeout_ms(Step::Propose, round, false));
        assert_eq!(step_timeout_ms(Step::Prevote, round, true), step_timeout_ms(Step::Prevote, round, false));
    }
}

#[test]
fn rebroadcast_interval_grows_up_to_cap() {
    assert_eq!(rebroadcast_ms(0), REBROADCAST_MS);
    assert_eq!((rebroadcast_ms(10), rebroadcast_ms(u32::MAX)), (REBROADCAST_MS_MAX, REBROADCAST_MS_MAX));
}
