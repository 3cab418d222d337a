//! The rules of each kind of trigger, as small state machines.
//!
//! A state changes only for a reading that arrives in order, which is one that is not older than the subject's newest.
//! Each state fits in one or two storage words, and zero is the initial state. Times in milliseconds take 50 bits,
//! which covers every block time that the timer wheel does.
mod area;
mod encounter;
mod fence;
mod latch;
mod limit;
mod reading;
mod recent;
mod schedule;
mod silence;

pub(super) use area::Area;
pub(super) use encounter::Encounter;
pub(super) use fence::Fence;
pub(super) use latch::Latch;
pub(super) use limit::Side;
pub(super) use reading::{Fix, Reading};
pub(super) use recent::Recent;
pub(super) use schedule::Schedule;
pub(super) use silence::{Monitor, TimerCheck};

use super::to_ms;

/// Returns whether two times in milliseconds are at most `max_gap` seconds apart. Zero means no limit.
pub(super) fn is_within_gap(first_ms: u64, second_ms: u64, max_gap: u64) -> bool {
    max_gap == 0 || first_ms.abs_diff(second_ms) <= to_ms(max_gap)
}

/// Returns whether a time in milliseconds is more than `max_gap` seconds before another. Zero means no limit.
pub(super) fn is_outdated(time_ms: u64, other_ms: u64, max_gap: u64) -> bool {
    time_ms < other_ms && !is_within_gap(time_ms, other_ms, max_gap)
}
