//! A trigger's queue of firings and notices. Its entries are in the contract's mailbox, or in slots as version 3 has
//! stored them:
//!
//! ```text
//! Entry:
//!   +0  bits 0-63 time (Unix ms), 64-127 dropped firings, 128-135 kind, 136-143 exponent, 144 is late
//!   +1  thing XOR the trigger's thing
//!   +2  subject XOR thing
//!   +3  value
//! ```
//!
//! The XOR leaves a slot empty, and therefore cheap, in the usual case that the two values are equal.
use super::pack;
use crate::{
    Frame,
    slots::{Field, offset, word},
    things::{
        IThings::{Firing, FiringKind},
        Result,
    },
};
use alloy_primitives::{B256, I256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

const TIME_MS: Field = Field::new(0, 64);
const DROPPED: Field = Field::new(64, 64);
const KIND: Field = Field::new(128, 8);
const EXPONENT: Field = Field::new(136, 8);
const IS_LATE: Field = Field::new(144, 1);

/// A last call that the deposit pays for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Closing {
    None,
    /// A `Suspended` notice.
    Suspended,
    /// An `Ended` notice.
    Ended,
    /// The only call that an ended trigger has left.
    LastCall,
}

/// The counters of a trigger's queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outbox {
    /// The index of the oldest entry.
    pub(super) head: u64,
    /// The index of the next entry to be queued.
    pub(super) tail: u64,
    /// The number of firings that have been queued.
    pub(super) firings: u64,
    /// The number of the last firing that was delivered.
    pub(super) delivered: u64,
    /// The number of firings that were dropped after the newest entry.
    pub(super) dropped: u64,
    /// The sum of `dropped` over the entries in the queue.
    pub(super) carried: u64,
    /// Whether the queue waits for the trigger to be resumed, or its owner cannot pay for it.
    pub(super) is_held: bool,
    pub(super) closing: Closing,
    /// Whether the entries are in the contract's mailbox, so that `delivered` and `carried` are unused.
    pub(super) is_mailed: bool,
}

impl Outbox {
    pub(super) fn len(&self) -> u64 {
        self.tail.saturating_sub(self.head)
    }

    /// Returns whether new entries can go to the mailbox without overtaking those that version 3 has left.
    pub(super) fn can_be_mailed(&self) -> bool {
        self.is_mailed || self.len() == 0
    }

    /// Returns whether no entry is delivered until the queue is reopened.
    pub(super) fn is_paused(&self) -> bool {
        self.is_held && self.closing != Closing::LastCall
    }

    /// Returns whether the entry with this index, which has not been delivered, has been discarded.
    pub(super) const fn has_discarded(&self, index: u64) -> bool {
        index < self.head
    }

    /// Counts a new firing or notice, and returns it with its number and the firings that were dropped before it.
    pub(super) fn number(&mut self, entry: &Firing) -> Firing {
        self.firings = self.firings.saturating_add(is_firing(entry.kind).into());
        let number = if is_firing(entry.kind) { self.firings } else { 0 };
        Firing { number, dropped: std::mem::take(&mut self.dropped), ..entry.clone() }
    }

    /// Returns the number of entries that are notices.
    pub(super) fn notices(&self) -> u64 {
        self.len().saturating_sub(self.firings.saturating_sub(self.delivered))
    }

    /// Returns the number of calls that are ready and that the owner's free balance must pay for.
    pub(super) fn billable_calls(&self) -> u64 {
        let needs_dropped_notice = self.dropped > 0 && self.closing == Closing::None;
        if self.is_held { 0 } else { self.len().saturating_add(needs_dropped_notice.into()) }
    }

    /// Returns the number of calls that are ready.
    pub(super) fn calls(&self) -> u64 {
        self.billable_calls().saturating_add((self.closing != Closing::None).into())
    }

    /// Empties the queue, and returns the number of firings that are neither delivered nor reported as dropped.
    pub(super) fn discard(&mut self) -> u64 {
        let lost =
            self.firings.saturating_sub(self.delivered).saturating_add(self.carried).saturating_add(self.dropped);
        self.head = self.tail;
        self.delivered = self.firings;
        self.dropped = 0;
        self.carried = 0;
        self.closing = Closing::None;
        lost
    }

    /// Appends an entry, which reports the firings that were dropped before it. Its number is assigned by
    /// [`Self::pop`]. `slot` is that of the entry at `tail`, and `watched` is the trigger's thing.
    pub(super) fn push(&mut self, frame: &mut Frame<'_>, slot: U256, watched: B256, entry: &Firing) -> Result<()> {
        let dropped = self.number(entry).dropped;
        self.tail = self.tail.saturating_add(1);
        self.carried = self.carried.saturating_add(dropped);
        let details = pack([
            (TIME_MS, entry.timeMs),
            (DROPPED, dropped),
            (KIND, entry.kind as u64),
            (EXPONENT, entry.exponent.cast_unsigned().into()),
            (IS_LATE, entry.late.into()),
        ]);
        let words = [details, word(entry.thing ^ watched), word(entry.subject ^ entry.thing), entry.value.into_raw()];
        for (index, value) in (0..).zip(words).filter(|(_, value)| !value.is_zero()) {
            frame.store(THINGS_ADDRESS, offset(slot, index), value)?;
        }
        Ok(())
    }

    /// Removes and returns the oldest entry, which must exist and be stored at `slot`.
    pub(super) fn pop(&mut self, frame: &mut Frame<'_>, slot: U256, watched: B256) -> Result<Firing> {
        let mut words = [U256::ZERO; 4];
        for (index, value) in (0..).zip(&mut words) {
            *value = frame.load(THINGS_ADDRESS, offset(slot, index))?;
            if !value.is_zero() {
                frame.store(THINGS_ADDRESS, offset(slot, index), U256::ZERO)?;
            }
        }
        let [details, thing, subject, value] = words;
        let kind = FiringKind::try_from(KIND.get(details).byte(0)).unwrap_or(FiringKind::__Invalid);
        let thing = B256::from(thing) ^ watched;
        let dropped = DROPPED.get_u64(details);
        self.head = self.head.saturating_add(1);
        self.carried = self.carried.saturating_sub(dropped);
        self.delivered = self.delivered.saturating_add(is_firing(kind).into());
        Ok(Firing {
            kind,
            number: if is_firing(kind) { self.delivered } else { 0 },
            dropped,
            thing,
            subject: B256::from(subject) ^ thing,
            value: I256::from_raw(value),
            exponent: EXPONENT.get(details).byte(0).cast_signed(),
            timeMs: TIME_MS.get_u64(details),
            late: IS_LATE.is_set(details),
        })
    }
}

/// Returns whether an entry is a firing and not a notice.
pub(super) fn is_firing(kind: FiringKind) -> bool {
    matches!(kind, FiringKind::Triggered | FiringKind::Cleared)
}
