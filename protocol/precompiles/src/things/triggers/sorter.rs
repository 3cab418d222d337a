//! [`Sorter`]: puts the firings of one evaluation into the order of its messages.
//!
//! Triggers take turns to share the budget, so they do not fire in that order.
use super::{billing::Bills, mail::Mail, mailbox::Mailbox};
use crate::{Frame, things::Result};
use alloy_primitives::{Address, U256};
use alloy_rlp::Encodable;
use std::collections::BTreeMap;

/// How far a trigger has come. It never decreases, so sorting keeps the order of each trigger's own firings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Progress {
    /// The position of the message in its call.
    pub(super) position: usize,
    /// The latest event time of the trigger's firings for that message, in Unix milliseconds.
    pub(super) event_ms: u64,
}

/// The entries that an evaluation has yet to post to one contract.
#[derive(Default)]
struct Unsorted {
    entries: Vec<(Progress, U256, Mail)>,
    bytes: usize,
    /// The gas that has been billed for posting them.
    gas: u64,
}

/// The entries that an evaluation has yet to post.
#[derive(Default)]
pub(super) struct Sorter(BTreeMap<Address, Unsorted>);

impl Sorter {
    /// Adds a trigger's new entries, and returns the most gas that posting them will add.
    pub(super) fn add(&mut self, frame: &Frame<'_>, owner: Address, progress: &mut Progress, new: Vec<Mail>) -> u64 {
        if new.is_empty() {
            return 0;
        }
        let unsorted = self.0.entry(owner).or_default();
        for mail in new {
            progress.event_ms = progress.event_ms.max(mail.firing.event_ms().unwrap_or_default());
            unsorted.bytes = unsorted.bytes.saturating_add(mail.length());
            unsorted.entries.push((*progress, mail.trigger, mail));
        }
        let gas = Mailbox::posting_gas(frame.rules(), unsorted.bytes);
        gas.saturating_sub(std::mem::replace(&mut unsorted.gas, gas))
    }

    /// Posts all entries, and corrects each bill to the gas that this has taken.
    pub(super) fn post(self, frame: &mut Frame<'_>, bills: &mut Bills) -> Result<()> {
        for (owner, mut unsorted) in self.0 {
            unsorted.entries.sort_by_key(|(progress, trigger, _)| (*progress, *trigger));
            let before = frame.gas_left();
            Mailbox::post(frame, owner, unsorted.entries.into_iter().map(|(_, _, mail)| mail).collect())?;
            bills.reduce(owner, unsorted.gas.saturating_sub(before.saturating_sub(frame.gas_left())));
        }
        Ok(())
    }
}
