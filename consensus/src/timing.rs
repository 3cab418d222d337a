//! Consensus timeouts. They are local settings: nodes that use different values remain safe.
//!
//! Timeouts grow with the round so that they eventually exceed the network delay. They are also capped, so that a
//! network that lost its quorum for an hour recovers within seconds. Rounds do not advance without a quorum, and votes
//! are rebroadcast at least every 1.25 seconds. Once the quorum returns, the next block therefore takes at most one
//! rebroadcast interval, the rest of the current round, and one more round.
use crate::notice::Step;

/// The propose timeout in round 0, in milliseconds. It allows time to build, send and execute a full block.
pub(crate) const PROPOSE_MS: u64 = 1_000;
/// The propose timeout in round 0 for a proposer that is considered offline, in milliseconds.
pub(crate) const PROPOSE_OFFLINE_MS: u64 = 250;
/// The increase of the propose timeout per round, in milliseconds.
pub(crate) const PROPOSE_STEP_MS: u64 = 500;
/// The maximum propose timeout, in milliseconds.
pub(crate) const PROPOSE_MS_MAX: u64 = 4_000;
/// The prevote and precommit timeout in round 0, in milliseconds. It starts once a quorum has voted without agreeing.
pub(crate) const VOTES_MS: u64 = 400;
/// The increase of the vote timeout per round, in milliseconds.
pub(crate) const VOTES_STEP_MS: u64 = 200;
/// The maximum vote timeout, in milliseconds.
pub(crate) const VOTES_MS_MAX: u64 = 1_500;
/// The initial interval for rebroadcasting votes in an undecided round, in milliseconds. It doubles each time.
pub(crate) const REBROADCAST_MS: u64 = 300;
/// The maximum rebroadcast interval before jitter, in milliseconds.
pub(crate) const REBROADCAST_MS_MAX: u64 = 1_000;
/// The maximum jitter added to a rebroadcast interval, in milliseconds. It keeps nodes from rebroadcasting
/// simultaneously.
pub(crate) const REBROADCAST_JITTER_MS: u64 = 250;
/// The number of consecutive missed slots after which a proposer is considered offline.
pub(crate) const MISSED_SLOTS_OFFLINE: u32 = 2;
/// The time that a node waits before requesting a block when it is only one block behind, in milliseconds. It usually
/// decides the block itself in that time.
pub(crate) const SYNC_GRACE_MS: u64 = 300;
/// The minimum interval between block requests to one peer, in milliseconds. Peers treat more than 50 requests per
/// second as a flood.
pub(crate) const SYNC_PAUSE_MS: u64 = 22;
/// The timeout of a block request, in milliseconds. It allows for the largest response at 2 MB/s.
pub(crate) const SYNC_TIMEOUT_MS: u64 = 8_000;
/// The timeout of a head request, in milliseconds.
pub(crate) const HEAD_TIMEOUT_MS: u64 = 1_000;
/// The interval between head polls, in milliseconds. Each poll goes to one peer.
pub(crate) const HEAD_POLL_MS: u64 = 2_000;
/// The time after which an undecided height is reported as stalled, in milliseconds. It spans several rounds.
pub(crate) const STALL_MS: u64 = 10_000;
/// The interval between stall notices, in milliseconds.
pub(crate) const STALL_REPEAT_MS: u64 = 30_000;
/// The time without a vote after which a validator is reported as missing, in milliseconds. It spans several
/// rebroadcasts.
pub(crate) const OFFLINE_MS: u64 = 5_000;
/// The interval at which a syncing node checks whether it can join consensus, in milliseconds.
pub(crate) const CATCHING_UP_MS: u64 = 500;
/// The maximum time that a syncing node waits for the next block before it joins consensus anyway, in milliseconds. The
/// blocks that peers claim to have may not exist.
pub(crate) const CATCHING_UP_MS_MAX: u64 = 2_000;
/// The increase per round of the delay after a quorum precommits nil, in milliseconds.
pub(crate) const NIL_ROUND_STEP_MS: u64 = 50;
/// The maximum delay after a quorum precommits nil, in milliseconds.
pub(crate) const NIL_ROUND_MS_MAX: u64 = 1_000;

const _: () = {
    assert!(OFFLINE_MS > 3 * (REBROADCAST_MS_MAX + REBROADCAST_JITTER_MS) && OFFLINE_MS < STALL_MS);
    assert!(PROPOSE_OFFLINE_MS < PROPOSE_MS && PROPOSE_MS <= PROPOSE_MS_MAX);
    let longest_round = PROPOSE_MS_MAX + 2 * VOTES_MS_MAX;
    assert!(REBROADCAST_MS_MAX + REBROADCAST_JITTER_MS + 2 * VOTES_MS_MAX + longest_round < 12_000);
};

/// Returns the interval before the next rebroadcast, in milliseconds and without jitter.
pub(crate) fn rebroadcast_ms(rebroadcasts: u32) -> u64 {
    REBROADCAST_MS.saturating_mul(2_u64.saturating_pow(rebroadcasts)).min(REBROADCAST_MS_MAX)
}

/// Returns the timeout of a step, in milliseconds.
pub(crate) fn step_timeout_ms(step: Step, round: u32, proposer_is_offline: bool) -> u64 {
    let (base, step, max) = match step {
        Step::Propose if proposer_is_offline => (PROPOSE_OFFLINE_MS, PROPOSE_STEP_MS, PROPOSE_MS_MAX),
        Step::Propose => (PROPOSE_MS, PROPOSE_STEP_MS, PROPOSE_MS_MAX),
        Step::Prevote | Step::Precommit => (VOTES_MS, VOTES_STEP_MS, VOTES_MS_MAX),
    };
    base.saturating_add(step.saturating_mul(round.into())).min(max)
}
