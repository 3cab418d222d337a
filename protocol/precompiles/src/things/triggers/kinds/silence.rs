//! The state of `Silence` triggers.
//!
//! A reading only records the block time. The subject's timer is left where it is, and when it expires, it either fires
//! or moves to the new deadline. On a fleet, the time can be rounded up, so that most readings change nothing.
use crate::{
    slots::Field,
    things::{IThings::Trigger, triggers::pack},
};
use alloy_primitives::{B256, U256};

const LAST_TIME: Field = Field::new(0, 64);
const PHASE: Field = Field::new(64, 2);
const NEXT_PARKED: Field = Field::new(72, 184);

/// The phase of a subject. It has exactly one timer while it is `Watching` or `Canceled`, and none otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Idle,
    Watching,
    Silent,
    /// The subject is no longer monitored, but its timer has not expired yet.
    Canceled,
}

/// The state of one subject.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Monitor {
    phase: Phase,
    /// The block time of the last reading in Unix seconds, after [`rounded`].
    last_time: u64,
    /// The key of the next subject whose timer is parked, or zero.
    pub(crate) next_parked: U256,
}

/// The outcome of checking an expired timer. Times are in Unix seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TimerCheck {
    /// The timer is no longer needed.
    Stop,
    /// The timer must be set to this deadline.
    Wait(u64),
    /// The subject has been silent since this deadline.
    Fire(u64),
}

impl Monitor {
    pub(crate) fn from_word(word: U256) -> Self {
        let phase = match PHASE.get_u64(word) {
            0 => Phase::Idle,
            1 => Phase::Watching,
            2 => Phase::Silent,
            _ => Phase::Canceled,
        };
        Self { phase, last_time: LAST_TIME.get_u64(word), next_parked: NEXT_PARKED.get(word) }
    }

    pub(crate) fn word(self) -> U256 {
        NEXT_PARKED.set(pack([(LAST_TIME, self.last_time), (PHASE, self.phase as u64)]), self.next_parked)
    }

    pub(crate) fn is_silent(self) -> bool {
        self.phase == Phase::Silent
    }

    /// Records a reading. Returns the time to set a timer for, unless the subject has one.
    ///
    /// A fast clock's reading can arrive before `startTime`. It counts from there, so that no deadline precedes its timer.
    pub(crate) fn report(&mut self, config: &Trigger, thing: B256, now: u64) -> Option<u64> {
        let now = now.max(config.startTime);
        let is_on_fleet = thing != config.thing;
        let has_timer = matches!(self.phase, Phase::Watching | Phase::Canceled);
        self.phase = Phase::Watching;
        self.last_time = rounded(config, thing, now).filter(|_| is_on_fleet).unwrap_or(now);
        let jitter = if is_on_fleet { first_timer_jitter(config, now) } else { 0 };
        (!has_timer).then_some(now.saturating_add(config.duration).saturating_sub(jitter))
    }

    /// Stops monitoring the subject until its next reading.
    pub(crate) fn cancel(&mut self) {
        self.phase = match self.phase {
            Phase::Watching | Phase::Canceled => Phase::Canceled,
            Phase::Idle | Phase::Silent => Phase::Idle,
        };
    }

    /// Checks the expired timer. `resumed_at` is the last time at which the trigger was resumed.
    pub(crate) fn check(&mut self, config: &Trigger, resumed_at: u64, now: u64) -> TimerCheck {
        let deadline = self.last_time.max(resumed_at).saturating_add(config.duration);
        if self.phase != Phase::Watching || (config.endTime != 0 && deadline >= config.endTime) {
            self.phase = Phase::Idle;
            TimerCheck::Stop
        } else if deadline > now {
            TimerCheck::Wait(deadline)
        } else {
            self.phase = Phase::Silent;
            TimerCheck::Fire(deadline)
        }
    }
}

/// Returns the seconds by which a subject's first timer is early. They are fewer than the resolution.
///
/// A new trigger meets all devices of a fleet within one reporting period, and their timers would expire in one burst.
/// The jitter depends only on the time, so that the subjects of one batch share a bucket of the wheel.
fn first_timer_jitter(config: &Trigger, now: u64) -> u64 {
    /// 2^32 divided by the golden ratio, which spreads consecutive numbers evenly (Fibonacci hashing).
    const MULTIPLIER: u64 = 0x9e37_79b9;
    let fraction = now.wrapping_mul(MULTIPLIER) & u64::from(u32::MAX);
    fraction.saturating_mul(config.interval.min(config.duration)) >> u32::BITS
}

/// Rounds the time of an instance's reading up to the resolution of a fleet's trigger. Returns `None` if it has none.
///
/// The instance's name shifts the steps, which spreads the writes and timers of a fleet evenly over time.
fn rounded(config: &Trigger, thing: B256, time: u64) -> Option<u64> {
    let resolution = config.interval.min(config.duration);
    let shift = u64::from(u32::from_be_bytes(*thing.first_chunk()?));
    time.checked_add(shift)?.checked_next_multiple_of(resolution)?.checked_sub(shift)
}
