//! When more than two thirds of a thing's gateways have brought the same message.
//!
//! Unsigned messages have no numbers, and a door says "open" many times. But all gateways hear them in the same order. So the chain
//! keeps a log of messages for each thing, and a cursor into it for each gateway. A gateway's vote is for the first entry with that
//! payload after its cursor, or makes a new one. Honest gateways thus take the same path, whatever a liar puts between.
//!
//! ```text
//! Log at keccak256(hash of the gateways . keccak256(generation . (thing + 10))):
//!   +0  40 bits each: entries so far, the newest that counted and when, the floor, the next floor and since when (unix seconds)
//!   +1  mapping(uint64 bit of a gateway => uint256 cursor)
//!   +2  mapping(bytes32 message => Entries)
//! Entries of one payload, in the order of the log:
//!   +0      bits 0-63 voters and 64-103 position of the newest; 104-143 index of the oldest, 144-183 of the newest
//!   +1 + i  voters and position of the older one with index i
//! ```
//! Entries up to the floor counted more than a minute ago, or were passed over: nobody votes for them any more.
use super::Result;
use crate::{
    Frame,
    slots::{Field, offset},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::{REQUEST_GATEWAYS_MAX, SAME_MESSAGE_SECONDS, THINGS_ADDRESS};

const LENGTH: Field = Field::new(0, 40);
const COUNTED: Field = Field::new(40, 40);
const COUNTED_AT: Field = Field::new(80, 40);
const FLOOR: Field = Field::new(120, 40);
const NEXT_FLOOR: Field = Field::new(160, 40);
const NEXT_FLOOR_AT: Field = Field::new(200, 40);
const VOTERS: Field = Field::new(0, 64);
const POSITION: Field = Field::new(64, 40);
const OLDEST: Field = Field::new(104, 40);
const NEWEST: Field = Field::new(144, 40);
/// Entries below the floor that a new one frees: more than it adds.
const FREED_MAX: usize = 2;

const _: () = assert!(REQUEST_GATEWAYS_MAX <= 64, "a bit for each gateway");

/// The caller, as one of a thing's gateways.
#[derive(Debug, Clone, Copy)]
pub(super) struct Voter {
    /// Hash of all of them: votes of another list count for nothing.
    pub(super) list: B256,
    /// Its place in the list.
    pub(super) bit: u64,
    /// More than two thirds of the list.
    pub(super) quorum: u32,
}

impl Voter {
    /// `None`: the caller is none of these.
    pub(super) fn among(frame: &mut Frame<'_>, gateways: &[Address]) -> Result<Option<Self>> {
        let place = gateways.iter().zip(0u32..).find(|(gateway, _)| **gateway == frame.call().caller);
        let Some(bit) = place.and_then(|(_, place)| 1u64.checked_shl(place)) else { return Ok(None) };
        let bytes: Vec<u8> = gateways.iter().flat_map(|gateway| gateway.into_array()).collect();
        Ok(Some(Self { list: frame.keccak(&bytes)?, bit, quorum: more_than_two_thirds(gateways.len()) }))
    }
}

fn more_than_two_thirds(of: usize) -> u32 {
    let most = of.saturating_mul(2).checked_div(3).unwrap_or_default();
    u32::try_from(most.saturating_add(1)).unwrap_or(u32::MAX)
}

/// Takes a vote. If the message counts by it, its time, unix milliseconds: that of the block, which no gateway chooses, or just before
/// that of a later message which has counted already.
pub(super) fn vote(frame: &mut Frame<'_>, votes: U256, voter: Voter, message: U256) -> Result<Option<u64>> {
    let now = frame.call().block_timestamp;
    let slot = frame.mapping(votes, voter.list)?;
    let mut log = raise_floor(frame.load(THINGS_ADDRESS, slot)?, now);
    let floor = FLOOR.get_u64(log);
    let cursor_slot = frame.mapping_of(offset(slot, 1), U256::from(voter.bit))?;
    let cursor = frame.load(THINGS_ADDRESS, cursor_slot)?.saturating_to::<u64>().max(floor);
    let entries = frame.mapping_of(offset(slot, 2), message)?;
    let (entry_slot, entry) = match first_after(frame, entries, cursor)? {
        Some(found) => found,
        None => {
            let position = LENGTH.get_u64(log).saturating_add(1);
            log = LENGTH.set_u64(log, position);
            (entries, POSITION.set_u64(make_room(frame, entries, floor)?, position))
        }
    };
    let (position, voters) = (POSITION.get_u64(entry), VOTERS.get_u64(entry) | voter.bit);
    frame.store(THINGS_ADDRESS, entry_slot, VOTERS.set_u64(entry, voters))?;
    frame.store(THINGS_ADDRESS, cursor_slot, U256::from(position))?;
    let time_ms = if voters.count_ones() != voter.quorum {
        None
    } else if position < COUNTED.get_u64(log) {
        Some(COUNTED_AT.get_u64(log).saturating_mul(1_000).saturating_sub(1))
    } else {
        log = COUNTED_AT.set_u64(COUNTED.set_u64(log, position), now);
        Some(now.saturating_mul(1_000))
    };
    frame.store(THINGS_ADDRESS, slot, log)?;
    Ok(time_ms)
}

fn raise_floor(log: U256, now: u64) -> U256 {
    let is_old = |time: Field| now > time.get_u64(log).saturating_add(SAME_MESSAGE_SECONDS);
    let floor = match (is_old(COUNTED_AT), is_old(NEXT_FLOOR_AT)) {
        (true, _) => COUNTED.get(log),
        (false, true) => NEXT_FLOOR.get(log),
        (false, false) => return log,
    };
    NEXT_FLOOR_AT.set_u64(NEXT_FLOOR.set(FLOOR.set(log, floor), COUNTED.get(log)), now)
}

fn older(entries: U256, index: u64) -> U256 {
    offset(entries, index.saturating_add(1))
}

/// Slot and content of a payload's first entry after a position, by bisection.
fn first_after(frame: &mut Frame<'_>, entries: U256, cursor: u64) -> Result<Option<(U256, U256)>> {
    let newest = frame.load(THINGS_ADDRESS, entries)?;
    if POSITION.get_u64(newest) <= cursor {
        return Ok(None);
    }
    let (mut found, mut low, mut high) = ((entries, newest), OLDEST.get_u64(newest), NEWEST.get_u64(newest));
    while low < high {
        let middle = low.midpoint(high);
        let entry = frame.load(THINGS_ADDRESS, older(entries, middle))?;
        match POSITION.get_u64(entry) > cursor {
            true => (found, high) = ((older(entries, middle), entry), middle),
            false => low = middle.saturating_add(1),
        }
    }
    Ok(Some(found))
}

/// Moves a payload's newest entry among the older ones, and frees some of those. Answers with an empty newest one.
fn make_room(frame: &mut Frame<'_>, entries: U256, floor: u64) -> Result<U256> {
    let newest = frame.load(THINGS_ADDRESS, entries)?;
    let (mut low, mut high) = (OLDEST.get_u64(newest), NEWEST.get_u64(newest));
    for index in (low..high).take(FREED_MAX) {
        if POSITION.get_u64(frame.load(THINGS_ADDRESS, older(entries, index))?) > floor {
            break;
        }
        frame.store(THINGS_ADDRESS, older(entries, index), U256::ZERO)?;
        low = index.saturating_add(1);
    }
    if POSITION.get_u64(newest) > floor {
        frame.store(THINGS_ADDRESS, older(entries, high), newest)?;
        high = high.saturating_add(1);
    }
    Ok(NEWEST.set_u64(OLDEST.set_u64(U256::ZERO, low), high))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_two_thirds_is_exact() {
        assert_eq!([1, 2, 3, 4, 6, 7, 64].map(more_than_two_thirds), [1, 2, 3, 3, 5, 5, 43]);
    }
}
