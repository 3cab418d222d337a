//! A timer wheel with one bucket per second. The [`NumberSet`] at slot 8 has the seconds whose buckets are not empty.
//!
//! The bucket of second t is a list of payers at `keccak256(t . 9)`, and the calls of payer p in it are a list at
//! `keccak256(p . keccak256(t . 17))`. A list's slot holds its head (bits 0-63) and tail (64-127), and element i is at
//! `keccak256(list slot) + i`. Times are limited to 2^40 seconds, the year 36812.
//!
//! A bucket lists each payer only once, so a payer with many calls in one second does not delay the others.
use super::{BUCKETS, Result, SECONDS, WHEEL, number_set::NumberSet, queue::QueueEntry};
use crate::{
    Frame,
    slots::{Field, address_word, offset},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

const DUE: NumberSet = NumberSet::at(WHEEL);
/// The latest time that can be scheduled, in Unix seconds.
pub(super) const TIME_MAX: u64 = NumberSet::MAX;
/// The most slots that [`put`] writes: two in each of its lists, and those of the set.
const PUT_SLOTS_MAX: u64 = 4 + NumberSet::INSERT_SLOTS_MAX;
const HEAD: Field = Field::new(0, 64);
const TAIL: Field = Field::new(64, 64);

fn bucket_slot(frame: &mut Frame<'_>, time: u64) -> Result<U256> {
    frame.mapping_of(BUCKETS, U256::from(time))
}

fn items_slot(frame: &mut Frame<'_>, time: u64, payer: Address) -> Result<U256> {
    let of_second = frame.mapping_of(SECONDS, U256::from(time))?;
    frame.mapping_of_account(of_second, payer)
}

/// Appends a value to a list, and returns whether the list was empty.
fn append(frame: &mut Frame<'_>, slot: U256, value: U256) -> Result<bool> {
    let list = frame.load(THINGS_ADDRESS, slot)?;
    let index = TAIL.get_u64(list);
    let first = frame.elements(slot)?;
    frame.store(THINGS_ADDRESS, offset(first, index), value)?;
    frame.store(THINGS_ADDRESS, slot, TAIL.set_u64(list, index.saturating_add(1)))?;
    Ok(list.is_zero())
}

fn oldest_slot(frame: &mut Frame<'_>, slot: U256) -> Result<U256> {
    let list = frame.load(THINGS_ADDRESS, slot)?;
    Ok(offset(frame.elements(slot)?, HEAD.get_u64(list)))
}

/// Returns the oldest element of a list, or zero if it is empty.
fn oldest(frame: &mut Frame<'_>, slot: U256) -> Result<U256> {
    let at = oldest_slot(frame, slot)?;
    frame.load(THINGS_ADDRESS, at)
}

/// Removes the oldest element of a non-empty list, and returns whether any elements remain.
fn remove(frame: &mut Frame<'_>, slot: U256) -> Result<bool> {
    let list = frame.load(THINGS_ADDRESS, slot)?;
    let index = HEAD.get_u64(list);
    let first = frame.elements(slot)?;
    frame.store(THINGS_ADDRESS, offset(first, index), U256::ZERO)?;
    let taken = index.saturating_add(1);
    let others = taken < TAIL.get_u64(list);
    frame.store(THINGS_ADDRESS, slot, if others { HEAD.set_u64(list, taken) } else { U256::ZERO })?;
    Ok(others)
}

/// Schedules a payer's call or timer for `time`, which is capped at [`TIME_MAX`].
pub(super) fn put(frame: &mut Frame<'_>, time: u64, payer: Address, item: impl Into<QueueEntry>) -> Result<()> {
    let time = time.min(TIME_MAX);
    let entry: QueueEntry = item.into();
    frame.with_headroom(PUT_SLOTS_MAX, |frame| {
        let items = items_slot(frame, time, payer)?;
        if !append(frame, items, entry.word())? {
            return Ok(());
        }
        let bucket = bucket_slot(frame, time)?;
        append(frame, bucket, address_word(payer))?;
        DUE.insert(frame, time)
    })
}

/// Returns the earliest second whose bucket is not empty.
pub(super) fn first(frame: &mut Frame<'_>) -> Result<Option<u64>> {
    DUE.first(frame)
}

/// Removes and returns the first payer of a non-empty bucket. The payer's calls stay in their list.
pub(super) fn take(frame: &mut Frame<'_>, time: u64) -> Result<Address> {
    let bucket = bucket_slot(frame, time)?;
    let payer = Address::from_word(B256::from(oldest(frame, bucket)?));
    if !remove(frame, bucket)? {
        DUE.remove(frame, time)?;
    }
    Ok(payer)
}

/// Returns a payer's oldest call in a second.
pub(super) fn item(frame: &mut Frame<'_>, time: u64, payer: Address) -> Result<Option<QueueEntry>> {
    let items = items_slot(frame, time, payer)?;
    Ok(QueueEntry::from_word(oldest(frame, items)?))
}

/// Replaces a payer's oldest item in a second, which must exist.
pub(super) fn replace_item(frame: &mut Frame<'_>, time: u64, payer: Address, item: QueueEntry) -> Result<()> {
    let items = items_slot(frame, time, payer)?;
    let at = oldest_slot(frame, items)?;
    frame.store(THINGS_ADDRESS, at, item.word())
}

/// Removes a payer's oldest call in a second, which must exist, and returns whether any calls remain.
pub(super) fn drop_item(frame: &mut Frame<'_>, time: u64, payer: Address) -> Result<bool> {
    let items = items_slot(frame, time, payer)?;
    remove(frame, items)
}
