//! The queue of scheduled calls. Payers are served round-robin, and each payer's calls are served in FIFO order.
//!
//! ```text
//! slot 4                                the ring of payers with calls: bits 0-63 head, 64-127 tail
//! keccak256(i . 5)                      the payer at index i of the ring
//! keccak256(payer . 6)                  the payer's list: bits 0-63 head, 64-127 tail
//! keccak256(i . keccak256(payer . 7))   entry i of the payer's list
//! ```
//!
//! An entry has its kind in the highest byte and an ID in the rest. Kind 3 stands for all of the payer's calls in one
//! bucket of the timer wheel. Such an entry stays at the head of the list until the bucket has no calls of the payer
//! left.
use super::{PAYER_ITEMS, PAYERS, RING, RING_PAYERS, Result};
use crate::{
    Frame,
    slots::{Field, address_word},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

const HEAD: Field = Field::new(0, 64);
const TAIL: Field = Field::new(64, 64);
const KIND: Field = Field::new(248, 8);
const ID: Field = Field::new(0, 248);

/// A call that the end-of-block phase executes when it is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScheduledCall {
    /// The next call of a trigger's action.
    Trigger(U256),
    /// A request's callback or expiry.
    Request(U256),
}

impl ScheduledCall {
    /// Returns the encoding that is used in storage and in calldata.
    pub fn word(self) -> U256 {
        let (kind, id) = match self {
            Self::Trigger(id) => (1, id),
            Self::Request(id) => (2, id),
        };
        KIND.set_u64(id, kind)
    }

    /// Decodes the result of [`Self::word`].
    pub fn from_word(word: U256) -> Option<Self> {
        match KIND.get_u64(word) {
            1 => Some(Self::Trigger(ID.get(word))),
            2 => Some(Self::Request(ID.get(word))),
            _ => None,
        }
    }
}

/// An entry in a payer's list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum QueueEntry {
    /// A single call.
    Call(ScheduledCall),
    /// All of the payer's calls in the timer wheel's bucket for this Unix second.
    Second(u64),
    /// A trigger's timer, which is checked without a system transaction.
    Timer(U256),
    /// The next step in ending the triggers on the instances of a retired or transferred fleet (`changes.rs`).
    Sweep(U256),
    /// The entries of a discarded queue of firings that are still in the state (`outbox.rs`).
    Discarded(U256),
    /// The `Skipped` notices of the triggers that share a list with the trigger that has this ID (`changes.rs`).
    Skipped(U256),
    /// The next step in removing discarded entries from the payer's mailbox (`order.rs`).
    DiscardedMail,
    /// The next step in resuming the triggers that wait for the payer's funds (`resumption.rs`).
    Funded,
}

const SECOND_KIND: u64 = 3;
const TIMER_KIND: u64 = 4;
const SWEEP_KIND: u64 = 5;
const DISCARDED_KIND: u64 = 6;
const SKIPPED_KIND: u64 = 7;
const DISCARDED_MAIL_KIND: u64 = 8;
const FUNDED_KIND: u64 = 9;

impl From<ScheduledCall> for QueueEntry {
    fn from(call: ScheduledCall) -> Self {
        Self::Call(call)
    }
}

impl QueueEntry {
    pub(super) fn word(self) -> U256 {
        match self {
            Self::Call(item) => item.word(),
            Self::Second(time) => KIND.set_u64(U256::from(time), SECOND_KIND),
            Self::Timer(timer) => KIND.set_u64(timer, TIMER_KIND),
            Self::Sweep(key) => KIND.set_u64(key, SWEEP_KIND),
            Self::Discarded(entries) => KIND.set_u64(entries, DISCARDED_KIND),
            Self::Skipped(id) => KIND.set_u64(id, SKIPPED_KIND),
            Self::DiscardedMail => KIND.set_u64(U256::ZERO, DISCARDED_MAIL_KIND),
            Self::Funded => KIND.set_u64(U256::ZERO, FUNDED_KIND),
        }
    }

    pub(super) fn from_word(word: U256) -> Option<Self> {
        match KIND.get_u64(word) {
            SECOND_KIND => Some(Self::Second(ID.get(word).saturating_to())),
            TIMER_KIND => Some(Self::Timer(ID.get(word))),
            SWEEP_KIND => Some(Self::Sweep(ID.get(word))),
            DISCARDED_KIND => Some(Self::Discarded(ID.get(word))),
            SKIPPED_KIND => Some(Self::Skipped(ID.get(word))),
            DISCARDED_MAIL_KIND => Some(Self::DiscardedMail),
            FUNDED_KIND => Some(Self::Funded),
            _ => ScheduledCall::from_word(word).map(Self::Call),
        }
    }
}

/// Appends an entry to a payer's list, and adds the payer to the ring if the list was empty.
pub(super) fn push(frame: &mut Frame<'_>, payer: Address, entry: impl Into<QueueEntry>) -> Result<()> {
    let slot = frame.mapping_of_account(PAYERS, payer)?;
    let items = frame.load(THINGS_ADDRESS, slot)?;
    let index = TAIL.get(items);
    let list = frame.mapping_of_account(PAYER_ITEMS, payer)?;
    let at = frame.mapping_of(list, index)?;
    frame.store(THINGS_ADDRESS, at, entry.into().word())?;
    frame.store(THINGS_ADDRESS, slot, TAIL.set(items, index.saturating_add(U256::ONE)))?;
    if HEAD.get(items) == index {
        push_payer(frame, payer)?;
    }
    Ok(())
}

/// Returns the next payer to serve and the first entry of its list.
pub(super) fn front(frame: &mut Frame<'_>) -> Result<Option<(Address, QueueEntry)>> {
    let ring = frame.load(THINGS_ADDRESS, RING)?;
    if HEAD.get(ring) == TAIL.get(ring) {
        return Ok(None);
    }
    let at = frame.mapping_of(RING_PAYERS, HEAD.get(ring))?;
    let payer = Address::from_word(B256::from(frame.load(THINGS_ADDRESS, at)?));
    let at = first_entry_slot(frame, payer)?;
    Ok(QueueEntry::from_word(frame.load(THINGS_ADDRESS, at)?).map(|entry| (payer, entry)))
}

/// Replaces the first entry of a payer's list, which must not be empty.
pub(super) fn replace_front(frame: &mut Frame<'_>, payer: Address, entry: QueueEntry) -> Result<()> {
    let at = first_entry_slot(frame, payer)?;
    frame.store(THINGS_ADDRESS, at, entry.word())
}

fn first_entry_slot(frame: &mut Frame<'_>, payer: Address) -> Result<U256> {
    let slot = frame.mapping_of_account(PAYERS, payer)?;
    let items = frame.load(THINGS_ADDRESS, slot)?;
    let list = frame.mapping_of_account(PAYER_ITEMS, payer)?;
    frame.mapping_of(list, HEAD.get(items))
}

/// Removes the front entry. Its payer moves to the end of the ring if it has more entries.
pub(super) fn pop(frame: &mut Frame<'_>, payer: Address) -> Result<()> {
    pop_payer(frame)?;
    let slot = frame.mapping_of_account(PAYERS, payer)?;
    let items = frame.load(THINGS_ADDRESS, slot)?;
    let list = frame.mapping_of_account(PAYER_ITEMS, payer)?;
    let at = frame.mapping_of(list, HEAD.get(items))?;
    frame.store(THINGS_ADDRESS, at, U256::ZERO)?;
    let head = HEAD.get(items).saturating_add(U256::ONE);
    frame.store(THINGS_ADDRESS, slot, HEAD.set(items, head))?;
    if head < TAIL.get(items) {
        push_payer(frame, payer)?;
    }
    Ok(())
}

/// Moves the front payer to the end of the ring without removing its entry.
pub(super) fn rotate(frame: &mut Frame<'_>, payer: Address) -> Result<()> {
    pop_payer(frame)?;
    push_payer(frame, payer)
}

fn pop_payer(frame: &mut Frame<'_>) -> Result<()> {
    let ring = frame.load(THINGS_ADDRESS, RING)?;
    let at = frame.mapping_of(RING_PAYERS, HEAD.get(ring))?;
    frame.store(THINGS_ADDRESS, at, U256::ZERO)?;
    frame.store(THINGS_ADDRESS, RING, HEAD.set(ring, HEAD.get(ring).saturating_add(U256::ONE)))
}

fn push_payer(frame: &mut Frame<'_>, payer: Address) -> Result<()> {
    let ring = frame.load(THINGS_ADDRESS, RING)?;
    let at = frame.mapping_of(RING_PAYERS, TAIL.get(ring))?;
    frame.store(THINGS_ADDRESS, at, address_word(payer))?;
    frame.store(THINGS_ADDRESS, RING, TAIL.set(ring, TAIL.get(ring).saturating_add(U256::ONE)))
}
