//! [`Range`]: a bound on all positions that one side of a `Colocated` trigger has reported.
use super::{distance_mm, radius_mm};
use crate::{
    Frame,
    slots::{Field, offset},
    things::{
        IThings, Result,
        geodesy::Position,
        triggers::{
            kinds::{Fix, Side, is_outdated},
            record::Trigger,
            step::state_slot,
        },
    },
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

/// The word starts with the center and the newest time, in the form of a fix.
const RADIUS_MM: Field = Field::new(128, 64);
/// What the radius adds to each distance, because chords are rounded down.
const ROUNDING_MM: u64 = 2;

/// A ball around the first position that contains all others, and the newest of their times.
#[derive(Debug, Clone, Copy)]
pub(super) struct Range {
    center: Position,
    radius_mm: u64,
    newest_ms: u64,
}

impl Range {
    fn slot(frame: &mut Frame<'_>, trigger: &Trigger, side: B256) -> Result<U256> {
        state_slot(frame, trigger, side, side).map(|slot| offset(slot, 1))
    }

    fn from_word(word: U256) -> Option<Self> {
        let fix = Fix::from_word(word)?;
        Some(Self { center: fix.position, radius_mm: RADIUS_MM.get_u64(word), newest_ms: fix.time_ms })
    }

    /// Returns the range of the trigger's `thing` or `otherThing`, unless that has reported no position.
    pub(super) fn load(frame: &mut Frame<'_>, trigger: &Trigger, side: B256) -> Result<Option<Self>> {
        let slot = Self::slot(frame, trigger, side)?;
        frame.load(THINGS_ADDRESS, slot).map(Self::from_word)
    }

    /// Adds a fix to the range of the trigger's `thing` or `otherThing`.
    pub(super) fn extend(frame: &mut Frame<'_>, trigger: &Trigger, side: B256, fix: Fix) -> Result<()> {
        let slot = Self::slot(frame, trigger, side)?;
        let first = Self { center: fix.position, radius_mm: 0, newest_ms: 0 };
        let range = Self::from_word(frame.load(THINGS_ADDRESS, slot)?).unwrap_or(first);
        let reach_mm = distance_mm(frame, range.center, fix.position)?.saturating_add(ROUNDING_MM);
        let word = Fix { position: range.center, time_ms: range.newest_ms.max(fix.time_ms) }.word();
        frame.store(THINGS_ADDRESS, slot, RADIUS_MM.set_u64(word, range.radius_mm.max(reach_mm)))
    }

    /// Returns whether some position in this range is far enough from a fix of the partner to end a meeting.
    pub(super) fn may_be_apart(self, frame: &mut Frame<'_>, config: &IThings::Trigger, fix: Fix) -> Result<bool> {
        let farthest_mm = distance_mm(frame, self.center, fix.position)?.saturating_add(self.radius_mm);
        Ok(Side::of_distance(config, farthest_mm) == Side::Back)
    }

    /// Returns whether a fix of the partner could have met a position in this range that it is not compared with.
    /// `is_late` says whether the fix is older than its thing's newest one.
    pub(super) fn may_hide_meeting(
        self,
        frame: &mut Frame<'_>,
        config: &IThings::Trigger,
        fix: Fix,
        is_late: bool,
    ) -> Result<bool> {
        // With a long interval, the newest position can be far from the one at the time of the fix. A lag within the
        // tolerance for clocks is normal between two devices.
        let is_behind = fix.time_ms.saturating_add(frame.rules().limits.observed_ahead_ms_max) < self.newest_ms;
        let is_backlog = is_behind
            || is_outdated(fix.time_ms, self.newest_ms, config.interval)
            || (is_late && !is_outdated(self.newest_ms, fix.time_ms, config.interval));
        let reach_mm = self.radius_mm.saturating_add(radius_mm(config));
        Ok(is_backlog && distance_mm(frame, self.center, fix.position)? <= reach_mm)
    }
}
