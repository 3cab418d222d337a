//! Signatures of things: which signed messages go to the chain, and which are forged.
//!
//! ```text
//!  signed ──► does the thing's key fit? ──yes, or the node does not tell──► mailbox
//!    ▲                  └──no──► unproven ──no later block in time──────────►┘
//!    │                              │ a later block
//!    └──── the key has changed ─────┴───── it has not ──► forged: acknowledged and dropped
//! ```
use super::{Session, Work};
use crate::{
    Receipt,
    service::{
        limits::{CHECK_TIME, CLOCKS_APART_MAX, KEYS_READ_MAX, UNPROVEN_MAX, UNPROVEN_TIME},
        status::count_messages,
    },
};
use alloy_primitives::B256;
use pervade_contracts::IThings;
use std::{collections::BTreeSet, time::Instant};

const FORGED: &str =
    "it is not signed with the thing's registered key: it is forged, or the thing signs with another key";

/// A message with a signature, on its way to the mailbox.
pub(super) struct Signed {
    /// The thing whose form brought it.
    pub(super) heard_of: B256,
    pub(super) message: IThings::Message,
    pub(super) receipt: Receipt,
    /// Others may have published it.
    pub(super) is_doubtful: bool,
    pub(super) came: Instant,
    /// The same by the clock, Unix seconds.
    pub(super) came_at: u64,
}

impl Session {
    /// Checks the signatures of messages that have come. What takes too long, or needs more keys than are read at once, waits for the next
    /// look: whoever writes to a topic can have many looked at, also such that name things that there are not.
    pub(super) async fn check_signatures(&mut self, work: &mut Work) {
        let mut unread = BTreeSet::new();
        for signed in &work.signed {
            if unread.len() >= KEYS_READ_MAX {
                break;
            }
            if !self.keys.has(signed.message.thing) {
                unread.insert(signed.message.thing);
            }
        }
        let untold = self.keys.read(&self.chain, unread).await;
        let begun = Instant::now();
        // No block comes: the chain finds out.
        while let Some(signed) = work.unproven.pop_front() {
            if begun.saturating_duration_since(signed.came) < UNPROVEN_TIME {
                work.unproven.push_front(signed);
                break;
            }
            put(work, signed);
        }
        for signed in std::mem::take(&mut work.signed) {
            let thing = signed.message.thing;
            let is_untold = untold.contains(&thing);
            if begun.elapsed() >= CHECK_TIME || !(is_untold || self.keys.has(thing)) {
                work.signed.push_back(signed);
                continue;
            }
            if is_untold || self.keys.fit(&signed.message, self.chain.id) || work.unproven.len() >= UNPROVEN_MAX {
                put(work, signed);
            } else {
                work.unproven.push_back(Signed { is_doubtful: true, ..signed });
            }
            // Checking many signatures takes long: others have their turn.
            tokio::task::consume_budget().await;
        }
    }

    /// The newest block was looked at. A message that came before it, and that the thing's key still does not fit, is forged. Until there is
    /// such a block the thing may have a key of which this node has not heard.
    pub(super) fn judge_unproven(&self, work: &mut Work) {
        let (now, time) = (Instant::now(), self.head.timestamp.to::<u64>());
        for signed in std::mem::take(&mut work.unproven) {
            if !self.keys.has(signed.message.thing) {
                work.signed.push_back(signed);
            } else if signed.came_at.saturating_add(CLOCKS_APART_MAX.as_secs()) < time {
                self.refuse(work, signed.heard_of, FORGED, signed.receipt, now);
            } else {
                work.unproven.push_back(signed);
            }
        }
    }

    /// Drops a message that the chain would never take.
    pub(super) fn refuse(&self, work: &mut Work, thing: B256, reason: &str, receipt: Receipt, now: Instant) {
        count_messages("refused", 1);
        work.refusals.count(thing, reason, &self.status, now);
        receipt.accept();
    }
}

/// Holds a message until the chain has it.
fn put(work: &mut Work, signed: Signed) {
    let Signed { heard_of, message, receipt, is_doubtful, .. } = signed;
    count_messages("arrived", 1);
    let gateways = (work.followers.gateways(heard_of), work.own);
    work.mailbox.put(message, receipt, gateways, (Instant::now(), is_doubtful));
}
