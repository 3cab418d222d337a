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
    /// A trigger's action. Bits 0-63 are the trigger's ID. For a trigger on a fleet, the other bits identify the
    /// instance.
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
}

/// The kind byte of [`QueueEntry::Second`].
const SECOND_KIND: u64 = 3;

impl QueueEntry {
    fn word(self) -> U256 {
        match self {
            Self::Call(item) => item.word(),
            Self::Second(time) => KIND.set_u64(U256::from(time), SECOND_KIND),
        }
    }

    fn from_word(word: U256) -> Option<Self> {
        match KIND.get_u64(word) {
            SECOND_KIND => Some(Self::Second(ID.get(word).saturating_to())),
            _ => ScheduledCall::from_word(word).map(Self::Call),
        }
    }
}

/// Appends a call to a payer's list.
pub(super) fn push(frame: &mut Frame<'_>, payer: Address, item: ScheduledCall) -> Result<()> {
    push_entry(frame, payer, QueueEntry::Call(item))
}

/// Appends an entry for the payer's calls in the bucket of `time`.
pub(super) fn push_second(frame: &mut Frame<'_>, payer: Address, time: u64) -> Result<()> {
    push_entry(frame, payer, QueueEntry::Second(time))
}

/// Appends an entry, and adds the payer to the ring if its list was empty.
fn push_entry(frame: &mut Frame<'_>, payer: Address, entry: QueueEntry) -> Result<()> {
    let slot = frame.mapping_of_account(PAYERS, payer)?;
    let items = frame.load(THINGS_ADDRESS, slot)?;
    let index = TAIL.get(items);
    let list = frame.mapping_of_account(PAYER_ITEMS, payer)?;
    let at = frame.mapping_of(list, index)?;
    frame.store(THINGS_ADDRESS, at, entry.word())?;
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
    let slot = frame.mapping_of_account(PAYERS, payer)?;
    let items = frame.load(THINGS_ADDRESS, slot)?;
    let list = frame.mapping_of_account(PAYER_ITEMS, payer)?;
    let at = frame.mapping_of(list, HEAD.get(items))?;
    Ok(QueueEntry::from_word(frame.load(THINGS_ADDRESS, at)?).map(|entry| (payer, entry)))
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
