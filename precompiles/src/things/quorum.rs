//! When more than two thirds of a thing's gateways have brought the same message.
//!
//! Unsigned messages have no numbers, and a door says "open" many times. But all gateways hear them in the same order. So the chain
//! keeps a log of messages for each thing, and a cursor into it for each gateway. A gateway's vote is for the first entry with that
//! payload after its cursor, or makes a new one. Honest gateways thus take the same path, whatever a liar puts between.
//!
//! ```text
//! Log at keccak256(hash of the gateways . keccak256(generation . (thing + 10))):
//!   +0  36 bits each: entries so far, the newest that counted, the newest that is attested, the floor, the next floor;
//!       38 bits each: when that one was attested, and since when the next floor waits (unix seconds)
//!   +1  mapping(uint64 bit of a gateway => uint256 cursor)
//!   +2  mapping(bytes32 message => Entries)
//! Entries of one payload, in the order of the log:
//!   +0      bits 0-63 voters and 64-103 position of the newest; 104-143 index of the oldest, 144-183 of the newest;
//!           184-223 when the newest was attested
//!   +1 + i  voters, position and time of the older one with index i
//! ```
//! An entry is attested when it has more votes than there may be liars. One to two minutes later the floor passes it: nobody votes for
//! it, or for one before it, any more. Liars alone cannot move the floor.
use super::Result;
use crate::{
    Frame,
    slots::{Field, offset},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::{REQUEST_GATEWAYS_MAX, SAME_MESSAGE_SECONDS, THINGS_ADDRESS};

const LENGTH: Field = Field::new(0, 36);
const COUNTED: Field = Field::new(36, 36);
const ATTESTED: Field = Field::new(72, 36);
const FLOOR: Field = Field::new(108, 36);
const NEXT_FLOOR: Field = Field::new(144, 36);
const ATTESTED_AT: Field = Field::new(180, 38);
const NEXT_FLOOR_AT: Field = Field::new(218, 38);
const VOTERS: Field = Field::new(0, 64);
const POSITION: Field = Field::new(64, 40);
const OLDEST: Field = Field::new(104, 40);
const NEWEST: Field = Field::new(144, 40);
const TIME: Field = Field::new(184, 40);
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
    /// The rest of the list.
    liars_max: u32,
}

/// A message that counts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Counted {
    /// Unix milliseconds.
    pub(super) time_ms: u64,
    /// A later message of its thing has counted already.
    pub(super) is_late: bool,
}

impl Counted {
    pub(super) fn at(time_ms: u64) -> Self {
        Self { time_ms, is_late: false }
    }
}

impl Voter {
    /// `None`: the caller is none of these.
    pub(super) fn among(frame: &mut Frame<'_>, gateways: &[Address]) -> Result<Option<Self>> {
        let place = gateways.iter().zip(0u32..).find(|(gateway, _)| **gateway == frame.call().caller);
        let Some(bit) = place.and_then(|(_, place)| 1u64.checked_shl(place)) else { return Ok(None) };
        let bytes: Vec<u8> = gateways.iter().flat_map(|gateway| gateway.into_array()).collect();
        let quorum = more_than_two_thirds(gateways.len());
        let liars_max = u32::try_from(gateways.len()).unwrap_or_default().saturating_sub(quorum);
        Ok(Some(Self { list: frame.keccak(&bytes)?, bit, quorum, liars_max }))
    }
}

fn more_than_two_thirds(of: usize) -> u32 {
    let most = of.saturating_mul(2).checked_div(3).unwrap_or_default();
    u32::try_from(most.saturating_add(1)).unwrap_or(u32::MAX)
}

/// Takes a vote. A message that counts by it has the time of the block, which no gateway chooses. A late one is dated just before it was
/// attested: no later message can have counted by then.
pub(super) fn vote(frame: &mut Frame<'_>, votes: U256, voter: Voter, message: U256) -> Result<Option<Counted>> {
    let now = frame.call().block_timestamp;
    let slot = frame.mapping(votes, voter.list)?;
    let mut log = raise_floor(frame.load(THINGS_ADDRESS, slot)?, now);
    let floor = FLOOR.get_u64(log);
    let cursor_slot = frame.mapping_of(offset(slot, 1), U256::from(voter.bit))?;
    let cursor = frame.load(THINGS_ADDRESS, cursor_slot)?.saturating_to::<u64>().max(floor);
    let entries = frame.mapping_of(offset(slot, 2), message)?;
    let (entry_slot, mut entry) = match first_after(frame, entries, cursor)? {
        Some(found) => found,
        None => {
            let position = LENGTH.get_u64(log).saturating_add(1);
            log = LENGTH.set_u64(log, position);
            (entries, POSITION.set_u64(make_room(frame, entries, floor)?, position))
        }
    };
    let (position, voters) = (POSITION.get_u64(entry), VOTERS.get_u64(entry) | voter.bit);
    if VOTERS.get_u64(entry).count_ones() == voter.liars_max {
        entry = TIME.set_u64(entry, now);
        if position > ATTESTED.get_u64(log) {
            log = ATTESTED_AT.set_u64(ATTESTED.set_u64(log, position), now);
        }
    }
    frame.store(THINGS_ADDRESS, entry_slot, VOTERS.set_u64(entry, voters))?;
    frame.store(THINGS_ADDRESS, cursor_slot, U256::from(position))?;
    let counted = if voters.count_ones() != voter.quorum {
        None
    } else if position < COUNTED.get_u64(log) {
        Some(Counted { time_ms: TIME.get_u64(entry).saturating_mul(1_000).saturating_sub(1), is_late: true })
    } else {
        log = COUNTED.set_u64(log, position);
        Some(Counted::at(now.saturating_mul(1_000)))
    };
    frame.store(THINGS_ADDRESS, slot, log)?;
    Ok(counted)
}

fn raise_floor(log: U256, now: u64) -> U256 {
    let is_old = |time: Field| now > time.get_u64(log).saturating_add(SAME_MESSAGE_SECONDS);
    let floor = match (is_old(ATTESTED_AT), is_old(NEXT_FLOOR_AT)) {
        (true, _) => ATTESTED.get(log),
        (false, true) => NEXT_FLOOR.get(log),
        (false, false) => return log,
    };
    NEXT_FLOOR_AT.set_u64(NEXT_FLOOR.set(FLOOR.set(log, floor), ATTESTED.get(log)), now)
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
