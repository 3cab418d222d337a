//! The clock of deadlines, which counts only the time in which a transaction could be included.
//!
//! A block that comes much later than it was due ends a *halt*. Neither the halt nor the *recovery* after it, in which
//! backlogs drain, counts as uptime. No block is due on an idle chain, so it is not halted. A chain whose blocks keep
//! coming late is slow: each time it uses up its recoveries, a halt must be twice as long to get one. Any other late
//! block counts like one that was on time.
//!
//! A deadline passes once validators with more than a third of the power have proposed a block at or after it. One of
//! them is honest, and a block counts only after its transactions. A proposer therefore cannot make a party miss a
//! deadline by leaving out its transaction.
//!
//! A halt shows only when a block is due. On a chain without empty blocks, one is due after a fixed share of the next
//! deadline's remaining time, so a halt that goes unnoticed takes at most that share.
//!
//! ```text
//! +0 Clock, +1 number and weight of the current round
//! +2 mapping(validator => 1 + the last round in which it proposed), and the array of pauses: halts with their recoveries
//! +3 the set of deadlines that have not passed
//! ```
use super::{Result, UPTIME, number_set::NumberSet, wheel};
use crate::{
    Frame,
    governance::{self, Parameter},
    slots::offset,
};
use alloy_primitives::U256;
use pervade_chainspec::{BeneficiaryRule, params::THINGS_ADDRESS};
use pervade_contracts::private::layout::{narrow, pack, unpack};

const ROUND: u64 = 1;
const PROPOSERS: u64 = 2;
const PAUSES: u64 = 2;
const DEADLINES: u64 = 3;
const PAUSE_BITS: [usize; 2] = [40, 40];
const CLOCK_BITS: [usize; 7] = [40, 40, 40, 40, 40, 40, 16];
const ROUND_BITS: [usize; 2] = [64, 64];

/// The state of the clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Clock {
    /// The time of the latest block in Unix seconds.
    block_time: u64,
    /// The end of the recovery from the last halt in Unix seconds.
    pub(super) recovered_at: u64,
    /// The seconds that have counted so far. The next three fields are values of this one.
    uptime: u64,
    /// The start of the current round, which ends once enough validators have proposed.
    round_start: u64,
    /// The start of the last complete round.
    confirmed: u64,
    /// The earliest deadline that has not passed, or zero.
    next_deadline: u64,
    /// The number of recoveries in the current minute of uptime.
    recoveries: u64,
}

impl Clock {
    pub(super) fn load(frame: &mut Frame<'_>) -> Result<Self> {
        let word = frame.load(THINGS_ADDRESS, UPTIME)?;
        let [block_time, recovered_at, uptime, round_start, confirmed, next_deadline, recoveries] =
            unpack(CLOCK_BITS, word);
        Ok(Self { block_time, recovered_at, uptime, round_start, confirmed, next_deadline, recoveries })
    }

    fn save(self, frame: &mut Frame<'_>) -> Result<()> {
        let fields = [
            self.block_time,
            self.recovered_at,
            self.uptime,
            self.round_start,
            self.confirmed,
            self.next_deadline,
            self.recoveries,
        ];
        frame.store(THINGS_ADDRESS, UPTIME, pack(CLOCK_BITS, fields))
    }

    /// Returns the deadline that is `seconds` of uptime from now, and keeps blocks coming until it has passed.
    pub(super) fn set_deadline(mut self, frame: &mut Frame<'_>, seconds: u32) -> Result<u64> {
        let deadline = self.uptime.saturating_add(seconds.max(1).into()).min(NumberSet::MAX);
        self.next_deadline = if self.is_waiting() { self.next_deadline.min(deadline) } else { deadline };
        // The clock takes one slot.
        frame.with_headroom(NumberSet::INSERT_SLOTS_MAX.saturating_add(1), |frame| {
            deadlines().insert(frame, deadline)?;
            self.save(frame)
        })?;
        Ok(deadline)
    }

    pub(super) const fn has_passed(self, deadline: u64) -> bool {
        self.confirmed >= deadline
    }

    const fn is_waiting(self) -> bool {
        self.next_deadline != 0
    }

    /// Returns the earliest future time in Unix seconds at which a deadline can pass.
    fn earliest_time(self, deadline: u64) -> u64 {
        self.block_time.max(self.recovered_at).saturating_add(deadline.saturating_sub(self.uptime).max(1))
    }

    /// Returns the seconds by which the uptime is behind Unix time. It grows only while deadlines are paused.
    pub(super) const fn lag(self) -> u64 {
        self.block_time.saturating_sub(self.uptime)
    }

    /// Pauses deadlines from the latest block until `end`, which extends a pause that has not ended.
    fn pause(&mut self, frame: &mut Frame<'_>, end: u64) -> Result<()> {
        let (mut count, first) = pauses(frame)?;
        let start = if self.block_time <= self.recovered_at {
            count = count.saturating_sub(1);
            unpack(PAUSE_BITS, frame.load(THINGS_ADDRESS, offset(first, count))?)[0]
        } else {
            self.block_time
        };
        self.recovered_at = self.recovered_at.max(end);
        frame.store(THINGS_ADDRESS, offset(first, count), pack(PAUSE_BITS, [start, self.recovered_at]))?;
        frame.store(THINGS_ADDRESS, offset(UPTIME, PAUSES), U256::from(count.saturating_add(1)))
    }

    /// Returns the time at which a timer or a running deadline needs the next block.
    pub(super) fn next_due(self, frame: &mut Frame<'_>) -> Result<Option<u64>> {
        let limits = &frame.rules().limits;
        let remaining = self.next_deadline.saturating_sub(self.uptime);
        let wait = remaining.checked_div(limits.heartbeat_divisor).unwrap_or_default().max(limits.heartbeat_seconds);
        let beat = self.block_time.saturating_add(wait).min(self.earliest_time(self.next_deadline));
        Ok(self.is_waiting().then_some(beat).into_iter().chain(wheel::first(frame)?).min())
    }

    /// Returns the number of seconds by which this block is late.
    fn delay(self, frame: &mut Frame<'_>) -> Result<u64> {
        let number = frame.call().block_number;
        let mut after = |parameter| -> Result<u64> {
            Ok(self.block_time.saturating_add(governance::value_at(frame, parameter, number)?.div_ceil(1_000)))
        };
        let earliest = after(Parameter::BlockPeriodMs)?;
        let empty = after(Parameter::EmptyBlockPeriodMs)?;
        let due = self.next_due(frame)?.into_iter().chain((empty > self.block_time).then_some(empty)).min();
        Ok(due.map_or(0, |due| frame.call().block_timestamp.saturating_sub(due.max(earliest))))
    }

    /// Counts this block's proposer in the current round, and returns whether that completes the round.
    fn count_proposer(&mut self, frame: &mut Frame<'_>) -> Result<bool> {
        let proposer = frame.call().beneficiary;
        let set = governance::set_at(frame, frame.call().block_number)?;
        let [round, mut weight] = unpack(ROUND_BITS, frame.load(THINGS_ADDRESS, offset(UPTIME, ROUND))?);
        let next_round = round.saturating_add(1);
        let is_complete = if frame.call().chain.beneficiary == BeneficiaryRule::Proposer {
            let slot = frame.mapping_of_account(offset(UPTIME, PROPOSERS), proposer)?;
            if frame.load(THINGS_ADDRESS, slot)? != U256::from(next_round) {
                frame.store(THINGS_ADDRESS, slot, U256::from(next_round))?;
                let own = set.iter().find(|validator| validator.account == proposer);
                weight = weight.saturating_add(own.map_or(0, |validator| validator.power));
            }
            weight > set.iter().map(|validator| validator.power).fold(0, u64::saturating_add) / 3
        } else {
            // The header does not name the proposer, so a round is one block for each validator.
            weight = weight.saturating_add(1);
            weight >= set.len() as u64
        };
        if is_complete {
            self.confirmed = self.round_start;
            self.round_start = self.uptime;
        }
        let fields = if is_complete { [next_round, 0] } else { [round, weight] };
        frame.store(THINGS_ADDRESS, offset(UPTIME, ROUND), pack(ROUND_BITS, fields)).map(|()| is_complete)
    }
}

fn deadlines() -> NumberSet {
    NumberSet::at(offset(UPTIME, DEADLINES))
}

/// Returns the number of pauses, and the slot of the first.
fn pauses(frame: &mut Frame<'_>) -> Result<(u64, U256)> {
    let slot = offset(UPTIME, PAUSES);
    Ok((frame.load(THINGS_ADDRESS, slot)?.saturating_to(), frame.elements(slot)?))
}

/// Returns `time`, or the end of the pause in which it lies. A result before the latest block's time is final.
pub(super) fn after_pause(frame: &mut Frame<'_>, time: u64) -> Result<u64> {
    let mut low = 0u64;
    let (mut high, first) = pauses(frame)?;
    while low < high {
        let middle = low.midpoint(high);
        match unpack(PAUSE_BITS, frame.load(THINGS_ADDRESS, offset(first, middle))?) {
            [start, _] if time < start => high = middle,
            [_, end] if time < end => return Ok(end),
            _ => low = middle.saturating_add(1),
        }
    }
    Ok(time)
}

/// Returns the earliest time at which the clock has run for `seconds` since `start`, by the pauses so far. Times are
/// Unix seconds.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn end_of_wait(frame: &mut Frame<'_>, start: u64, seconds: u64) -> Result<u64> {
    let (count, first) = pauses(frame)?;
    let mut pause = |index| frame.load(THINGS_ADDRESS, offset(first, index)).map(|word| unpack(PAUSE_BITS, word));
    let mut low = 0u64;
    let mut high = count;
    while low < high {
        let middle = low.midpoint(high);
        if pause(middle)?[1] <= start { low = middle.saturating_add(1) } else { high = middle }
    }

    let mut end = start.saturating_add(seconds);
    for index in low..count {
        let [paused_at, resumed_at] = pause(index)?;
        if paused_at >= end {
            break;
        }
        end = end.saturating_add(resumed_at.saturating_sub(paused_at.max(start)));
    }
    Ok(end)
}

/// Advances the clock at the start of a block, before due timers leave the wheel.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn advance_uptime(frame: &mut Frame<'_>) -> Result<()> {
    let limits = &frame.rules().limits;
    let now = frame.call().block_timestamp;
    let mut clock = Clock::load(frame)?;
    if clock.block_time == 0 {
        clock.block_time = now;
    }

    // After a halt, the clock pauses for a recovery. Repeated recoveries within a minute of uptime need ever longer
    // halts.
    let delay = if frame.call().chain.ignores_halts { 0 } else { clock.delay(frame)? };
    let mut counted = now.saturating_sub(clock.block_time.max(clock.recovered_at));
    let doublings = clock.recoveries.checked_div(limits.recoveries_per_minute_max).unwrap_or_default();
    if delay.unbounded_shr(narrow(doublings)) >= limits.halt_seconds_min {
        let recovery = delay.min(limits.recovery_seconds_max);
        clock.pause(frame, now.saturating_add(recovery))?;
        clock.recoveries = clock.recoveries.saturating_add(1);
        counted = 0;
    } else if delay >= limits.halt_seconds_min {
        counted = counted.min(limits.heartbeat_seconds);
    }

    let uptime = clock.uptime.saturating_add(counted);
    if uptime / 60 != clock.uptime / 60 {
        clock.recoveries = 0;
    }
    clock.block_time = now;
    clock.uptime = uptime;
    clock.save(frame)
}

/// Counts the proposer and lets deadlines pass, after the last transaction of a block.
///
/// At the start of the block, a deadline could pass just before the transactions that earlier proposers have censored.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn pass_deadlines(frame: &mut Frame<'_>) -> Result<()> {
    let mut clock = Clock::load(frame)?;
    // A proposer may lack the backlog during a recovery.
    if !clock.is_waiting() || clock.block_time < clock.recovered_at {
        return Ok(());
    }

    // The block that completes a round also starts the next one.
    if clock.count_proposer(frame)? {
        clock.count_proposer(frame)?;
    }

    // Each second of the last round has at most one entry, for which a caller has paid.
    while clock.is_waiting() && clock.has_passed(clock.next_deadline) {
        deadlines().remove(frame, clock.next_deadline)?;
        clock.next_deadline = deadlines().first(frame)?.unwrap_or_default();
    }
    clock.save(frame)
}

/// Returns the earliest time in Unix seconds at which a deadline can pass, or `None` if it has passed.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn deadline_time(frame: &mut Frame<'_>, deadline: u64) -> Result<Option<u64>> {
    let clock = Clock::load(frame)?;
    Ok((!clock.has_passed(deadline)).then(|| clock.earliest_time(deadline)))
}
