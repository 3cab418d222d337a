//! A timer wheel with one bucket per second, and a tree of bitmaps that finds the earliest bucket without a scan.
//!
//! ```text
//! level 4   one word: bit i is set if anything is due in [i * 2^32, (i + 1) * 2^32)
//! level 3   word t >> 32, bit (t >> 24) & 255
//!  ...
//! level 0   word t >> 8, bit t & 255: the bucket of second t is not empty
//! ```
//!
//! Word w of level l is stored at `keccak256((l << 64 | w) . 8)`. The bucket of second t is a list of payers at
//! `keccak256(t . 9)`, and the calls of payer p in it are a list at `keccak256(p . keccak256(t . 17))`. A list's slot
//! holds its head (bits 0-63) and tail (64-127), and element i is at `keccak256(list slot) + i`. Times are limited to
//! 2^40 seconds, the year 36812.
//!
//! A bucket lists each payer only once, so a payer with many calls in one second does not delay the others.
use super::{BUCKETS, Result, SECONDS, WHEEL, queue::QueueEntry};
use crate::{
    Frame,
    slots::{Field, address_word, offset},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

const LEVELS: u64 = 5;
/// The latest time that can be scheduled, in Unix seconds.
pub(super) const TIME_MAX: u64 = (1 << (LEVELS * 8)) - 1;
const HEAD: Field = Field::new(0, 64);
const TAIL: Field = Field::new(64, 64);

fn word_slot(frame: &mut Frame<'_>, level: u64, time: u64) -> Result<U256> {
    let word = time.checked_shr(u32::try_from(level.saturating_add(1).saturating_mul(8)).unwrap_or(64));
    let key = U256::from(level).wrapping_shl(64) | U256::from(word.unwrap_or_default());
    frame.mapping_of(WHEEL, key)
}

fn bit(level: u64, time: u64) -> U256 {
    let index = time.wrapping_shr(u32::try_from(level.saturating_mul(8)).unwrap_or_default()) & 0xff;
    U256::ONE.wrapping_shl(usize::try_from(index).unwrap_or_default())
}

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
    let items = items_slot(frame, time, payer)?;
    if !append(frame, items, item.into().word())? {
        return Ok(());
    }
    let bucket = bucket_slot(frame, time)?;
    append(frame, bucket, address_word(payer))?;
    for level in 0..LEVELS {
        let slot = word_slot(frame, level, time)?;
        let word = frame.load(THINGS_ADDRESS, slot)?;
        let set = word | bit(level, time);
        if set == word {
            break;
        }
        frame.store(THINGS_ADDRESS, slot, set)?;
    }
    Ok(())
}

/// Returns the earliest second whose bucket is not empty.
pub(super) fn first(frame: &mut Frame<'_>) -> Result<Option<u64>> {
    let mut time = 0u64;
    for level in (0..LEVELS).rev() {
        let slot = word_slot(frame, level, time)?;
        let word = frame.load(THINGS_ADDRESS, slot)?;
        if word.is_zero() {
            return Ok(None);
        }
        let index = u64::try_from(word.trailing_zeros()).unwrap_or_default();
        time |= index.wrapping_shl(u32::try_from(level.saturating_mul(8)).unwrap_or_default());
    }
    Ok(Some(time))
}

/// Removes and returns the first payer of a non-empty bucket. The payer's calls stay in their list.
pub(super) fn take(frame: &mut Frame<'_>, time: u64) -> Result<Address> {
    let bucket = bucket_slot(frame, time)?;
    let payer = Address::from_word(B256::from(oldest(frame, bucket)?));
    if remove(frame, bucket)? {
        return Ok(payer);
    }
    for level in 0..LEVELS {
        let slot = word_slot(frame, level, time)?;
        let cleared = frame.load(THINGS_ADDRESS, slot)? & !bit(level, time);
        frame.store(THINGS_ADDRESS, slot, cleared)?;
        if !cleared.is_zero() {
            break;
        }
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
