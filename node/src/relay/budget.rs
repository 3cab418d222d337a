//! Limits the rate at which a node takes up and forwards the messages of each member.
//!
//! Messages cost no gas. Because no node forwards more than a share's budget, a flood stops at the first node, and fills
//! neither the queues nor the links of the others.
use super::{
    RelayError,
    store::{MESSAGE_OVERHEAD_BYTES, MessageStore, VerifiedMessage},
};
use std::collections::BTreeMap;

/// The size of a budget in bytes. Each message also counts for [`MESSAGE_OVERHEAD_BYTES`], so it covers 1,024 small
/// messages or two pipelines of the largest batches.
pub(super) const BURST_BYTES: usize = 4 << 20;
/// The rate at which a budget refills, which allows 500 small messages per second.
pub(super) const BYTES_PER_MS: usize = 2 << 10;

// A member has up to four shares, because its owners and gateways can also be accounts without a member. Together with
// the repeats, they must not get an honest node penalized by its peers.
const _: () = {
    let allowed = pervade_p2p::limits::GOSSIP_MESSAGES_PER_SECOND_MAX as usize;
    assert!(5 * BYTES_PER_MS * 1_000 / MESSAGE_OVERHEAD_BYTES < allowed);
    assert!(5 * BURST_BYTES / MESSAGE_OVERHEAD_BYTES < 2 * allowed);
};

/// The members whose budget and memory a message uses. Accounts without a member count as one member.
///
/// With the owner alone, one hostile gateway could silence the owner's other gateways. With the sender alone, one owner
/// could use up a gateway that also serves others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Members {
    pub(super) owner: Option<u32>,
    pub(super) sender: Option<u32>,
}

/// A leaky bucket.
#[derive(Default)]
struct Budget {
    used_bytes: usize,
    updated_ms: u64,
}

impl Budget {
    /// Returns whether a message of any size may follow, so that small messages cannot starve a large one.
    fn has_room(&mut self, now_ms: u64) -> bool {
        let elapsed_ms = usize::try_from(now_ms.saturating_sub(self.updated_ms)).unwrap_or(usize::MAX);
        self.used_bytes = self.used_bytes.saturating_sub(elapsed_ms.saturating_mul(BYTES_PER_MS));
        self.updated_ms = now_ms;
        self.used_bytes < BURST_BYTES
    }

    fn charge(&mut self, bytes: usize) {
        self.used_bytes += bytes + MESSAGE_OVERHEAD_BYTES;
    }
}

/// The budgets of all pairs of members, whose number the chain limits.
#[derive(Default)]
pub(super) struct Budgets {
    shares: BTreeMap<Members, Budget>,
    /// The budget for publishing known responses again. Any client can replay one, so its members are not charged.
    repeats: Budget,
}

impl Budgets {
    /// Stores a message if its members' budget allows it, and returns whether it is new. Duplicates are free.
    pub(super) fn store(
        &mut self,
        store: &mut MessageStore,
        members: Members,
        message: VerifiedMessage,
        now_ms: u64,
    ) -> Result<bool, RelayError> {
        let (budget, bytes) = (self.shares.entry(members).or_default(), message.content_bytes());
        if !budget.has_room(now_ms) {
            return Err(RelayError::OverBudget);
        }
        let is_new = store.insert(members, message, now_ms);
        if is_new {
            budget.charge(bytes);
        }
        Ok(is_new)
    }

    /// Returns whether a known response of this size may be published again, and charges for it if so.
    pub(super) fn admit_repeat(&mut self, bytes: usize, now_ms: u64) -> bool {
        let has_room = self.repeats.has_room(now_ms);
        if has_room {
            self.repeats.charge(bytes);
        }
        has_room
    }
}
