//! [`Plan`]: the calls and the next turn that an agreement needs.
use crate::{risks::Exposure, turns::Work};
use alloy_primitives::{Address, B256};
use pervade_agreements::SharedRecord;
use pervade_sender::Action;
use pervade_terms::Delivery;
use std::collections::BTreeSet;

/// The number of blocks by which each attempt extends a backfill. Headers alone show how far it must go.
const BACKFILL_STEP_BLOCKS: u64 = 16_384;

/// A call, and the key that signs it.
#[derive(Clone)]
pub(crate) struct Planned {
    pub(crate) key: Address,
    pub(crate) action: Action,
}

/// The result of examining an agreement.
#[derive(Default)]
pub(crate) struct Plan {
    /// The block on which it rests.
    pub(crate) block: u64,
    pub(crate) calls: Vec<Planned>,
    /// The time of the next turn, unless an event comes first.
    pub(crate) wake: Option<u64>,
    /// The lane of the next turn, unless it is the quick one.
    pub(crate) work: Option<Work>,
    /// The things and streams whose readings matter, and the earliest time of a turn for them.
    pub(crate) watched: BTreeSet<B256>,
    pub(crate) watch_from: u64,
    /// The least `watch_from` while a period waits for a silent meter.
    pub(crate) rests_until: u64,
    /// The only device and readings that can complete the bill early, if the terms declare them.
    pub(crate) delivery: Option<(B256, Delivery)>,
    /// The last block whose readings the plan has judged, or zero.
    pub(crate) judged_block: u64,
    /// Whether the plan leaves out readings that had arrived before the turn.
    pub(crate) has_unread: bool,
    /// The oldest block that the node must keep or download, or `None` while it is unknown.
    pub(crate) first_block: Option<u64>,
    /// Whether an offer that both parties have signed, or an amendment that the node's party has proposed, waits for someone.
    pub(crate) awaits_consent: bool,
    /// A record that a person needs to review a pending amendment.
    pub(crate) lacks_for_review: Option<SharedRecord>,
    /// Whether the node serves neither party, so that their statements do not change the plan.
    pub(crate) is_neutral: bool,
    /// Whether the node is about to state an open period that no party has stated. Only the second statement, whoever
    /// makes it, then calls for another plan.
    pub(crate) states_first: bool,
    pub(crate) exposure: Exposure,
    pub(crate) is_over: bool,
}

impl Plan {
    pub(super) fn wake_at(&mut self, time: u64) {
        self.wake = Some(self.wake.map_or(time, |wake| wake.min(time)));
    }

    pub(super) fn need_block(&mut self, number: u64) {
        self.first_block = Some(self.first_block.map_or(number, |first| first.min(number)));
    }

    /// Asks for some blocks before the node's first one.
    pub(super) fn need_blocks_before(&mut self, first: u64) {
        self.need_block(first.saturating_sub(BACKFILL_STEP_BLOCKS));
    }
}
