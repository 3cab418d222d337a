//! Determines when more than two thirds of a thing's gateways have attested the same message.
//!
//! Unsigned messages have no sequence numbers, and a device can send the same payload many times. However, all gateways
//! receive the messages in the same order. The chain therefore keeps a log of messages for each thing, and a cursor
//! into the log for each gateway. A gateway votes for the first entry with its payload after its cursor, or appends a
//! new entry. Honest gateways thus vote for the same entries, whatever a faulty gateway inserts between them.
//!
//! ```text
//! Log at keccak256(hash of the gateways . keccak256(generation . (thing + 10))):
//!   +0  36 bits each: length, newest accepted entry, newest attested entry, floor, next floor;
//!       38 bits each: time of that attestation, time at which the next floor was set (Unix seconds)
//!   +1  mapping(uint64 bit of a gateway => uint256 cursor)
//!   +2  mapping(bytes32 message => Entries)
//!   +3  the time of the newest accepted entry (Unix milliseconds)
//!   +4  mapping(uint64 position => arrival times of its votes, five to a word), deleted when the entry is accepted
//! Entries of one payload, in log order:
//!   +0      the newest entry: bits 0-63 voters, 64-103 position;
//!           bits 104-143 index of the oldest entry, 144-183 index of the newest entry
//!   +1 + i  the voters and position of the older entry with index i
//! ```
//!
//! An entry is *attested* once it has more votes than there can be faulty gateways. One to two minutes later the floor
//! rises to it, and it and all earlier entries stop receiving votes. Faulty gateways alone cannot raise the floor.
use super::Result;
use crate::{
    Frame,
    slots::{Field, offset},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::{REQUEST_GATEWAYS_MAX, SAME_MESSAGE_SECONDS, THINGS_ADDRESS};
use std::cmp::Ordering;

const LENGTH: Field = Field::new(0, 36);
const ACCEPTED: Field = Field::new(36, 36);
const ATTESTED: Field = Field::new(72, 36);
const FLOOR: Field = Field::new(108, 36);
const NEXT_FLOOR: Field = Field::new(144, 36);
const ATTESTED_AT: Field = Field::new(180, 38);
const NEXT_FLOOR_AT: Field = Field::new(218, 38);
const VOTERS: Field = Field::new(0, 64);
const POSITION: Field = Field::new(64, 40);
const OLDEST: Field = Field::new(104, 40);
const NEWEST: Field = Field::new(144, 40);
/// The fields of a word of arrival times, in Unix milliseconds.
const ARRIVALS: [Field; 5] =
    [Field::new(0, 48), Field::new(48, 48), Field::new(96, 48), Field::new(144, 48), Field::new(192, 48)];
/// The maximum number of entries below the floor that a new entry deletes. It is greater than one, so that the log
/// shrinks.
const FREED_MAX: usize = 2;

const _: () = assert!(REQUEST_GATEWAYS_MAX <= 64, "each gateway needs a bit in a u64");

/// The caller in its role as one of a thing's gateways.
#[derive(Debug, Clone, Copy)]
pub(super) struct Voter {
    /// The hash of the gateway list. Votes that were cast under another list are ignored.
    pub(super) list: B256,
    /// The bit for the caller's index in the list.
    pub(super) bit: u64,
    /// The number of votes that exceeds two thirds of the list.
    pub(super) quorum: u32,
    /// The number of faulty gateways that can be tolerated, which is the list's length minus the quorum.
    faulty_max: u32,
}

/// The timing of an accepted message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Accepted {
    /// The message's time in Unix milliseconds.
    pub(super) time_ms: u64,
    /// Whether a later message of the same thing has already been accepted.
    pub(super) is_late: bool,
}

impl Accepted {
    pub(super) fn at(time_ms: u64) -> Self {
        Self { time_ms, is_late: false }
    }
}

impl Voter {
    /// Returns the caller as a voter, or `None` if it is not in `gateways`.
    pub(super) fn among(frame: &mut Frame<'_>, gateways: &[Address]) -> Result<Option<Self>> {
        let index = gateways.iter().zip(0u32..).find(|(gateway, _)| **gateway == frame.call().caller);
        let Some(bit) = index.and_then(|(_, index)| 1u64.checked_shl(index)) else { return Ok(None) };
        let bytes: Vec<u8> = gateways.iter().flat_map(|gateway| gateway.into_array()).collect();
        let quorum = more_than_two_thirds(gateways.len());
        let faulty_max = u32::try_from(gateways.len()).unwrap_or_default().saturating_sub(quorum);
        Ok(Some(Self { list: frame.keccak(&bytes)?, bit, quorum, faulty_max }))
    }
}

fn more_than_two_thirds(count: usize) -> u32 {
    let two_thirds = count.saturating_mul(2).checked_div(3).unwrap_or_default();
    u32::try_from(two_thirds.saturating_add(1)).unwrap_or(u32::MAX)
}

/// Records a vote, and returns the message's timing if this vote completes the quorum.
///
/// The message's time is the median of the arrival times in its votes, which lies between the times of two honest
/// gateways. It is then adjusted to keep the order of the log: a message is never dated before its predecessor, and a
/// late message is dated before the newest accepted one.
pub(super) fn vote(
    frame: &mut Frame<'_>,
    votes: U256,
    voter: Voter,
    message: U256,
    arrival_ms: u64,
) -> Result<Option<Accepted>> {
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
            (entries, POSITION.set_u64(archive_newest(frame, entries, floor)?, position))
        }
    };
    let (position, voters) = (POSITION.get_u64(entry), VOTERS.get_u64(entry) | voter.bit);
    let earlier_votes = VOTERS.get_u64(entry).count_ones();
    if earlier_votes == voter.faulty_max && position > ATTESTED.get_u64(log) {
        log = ATTESTED_AT.set_u64(ATTESTED.set_u64(log, position), now);
    }
    frame.store(THINGS_ADDRESS, entry_slot, VOTERS.set_u64(entry, voters))?;
    frame.store(THINGS_ADDRESS, cursor_slot, U256::from(position))?;
    let arrivals = frame.mapping_of(offset(slot, 4), U256::from(position))?;
    let accepted = match voters.count_ones().cmp(&voter.quorum) {
        Ordering::Less => store_arrival(frame, arrivals, earlier_votes, arrival_ms).map(|()| None)?,
        Ordering::Greater => None,
        Ordering::Equal => {
            let median_ms = take_median(frame, arrivals, earlier_votes, arrival_ms)?;
            let newest_ms: u64 = frame.load(THINGS_ADDRESS, offset(slot, 3))?.saturating_to();
            let behind = ACCEPTED.get_u64(log).saturating_sub(position);
            if behind > 0 {
                Some(Accepted { time_ms: median_ms.min(newest_ms.saturating_sub(behind)), is_late: true })
            } else {
                let time_ms = median_ms.max(newest_ms);
                log = ACCEPTED.set_u64(log, position);
                frame.store(THINGS_ADDRESS, offset(slot, 3), U256::from(time_ms))?;
                Some(Accepted::at(time_ms))
            }
        }
    };
    frame.store(THINGS_ADDRESS, slot, log)?;
    Ok(accepted)
}

/// Returns the slot and field of the arrival time of each vote, in the order of the votes.
fn arrival_fields(arrivals: U256) -> impl Iterator<Item = (U256, Field)> {
    (0..).flat_map(move |word| ARRIVALS.map(|field| (offset(arrivals, word), field)))
}

fn store_arrival(frame: &mut Frame<'_>, arrivals: U256, earlier_votes: u32, arrival_ms: u64) -> Result<()> {
    let Some((slot, field)) = arrival_fields(arrivals).nth(earlier_votes as usize) else { return Ok(()) };
    let word = frame.load(THINGS_ADDRESS, slot)?;
    frame.store(THINGS_ADDRESS, slot, field.set_u64(word, arrival_ms))
}

/// Deletes the arrival times of the earlier votes, and returns the median of those and `arrival_ms`.
///
/// With an even number of votes it is the upper median, because only that is bounded by the block time.
fn take_median(frame: &mut Frame<'_>, arrivals: U256, earlier_votes: u32, arrival_ms: u64) -> Result<u64> {
    let mut times = Vec::new();
    for index in 0..u64::from(earlier_votes).div_ceil(ARRIVALS.len() as u64) {
        let word = frame.load(THINGS_ADDRESS, offset(arrivals, index))?;
        frame.store(THINGS_ADDRESS, offset(arrivals, index), U256::ZERO)?;
        times.extend(ARRIVALS.map(|field| field.get_u64(word)));
    }
    times.truncate(earlier_votes as usize);
    times.push(arrival_ms);
    times.sort_unstable();
    Ok(times.get(times.len() / 2).copied().unwrap_or(arrival_ms))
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

/// Returns the slot and content of a payload's first entry after `cursor`, using binary search.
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

/// Moves a payload's newest entry to the older entries and deletes some that are below the floor. Returns an empty
/// newest entry.
fn archive_newest(frame: &mut Frame<'_>, entries: U256, floor: u64) -> Result<U256> {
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
