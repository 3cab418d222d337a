//! [`Range`]: a bound on all positions that one side of a `Colocated` trigger has reported.
use super::{aged, distance_mm, radius_mm};
use crate::{
    Frame,
    slots::{Field, offset},
    things::{
        IThings, Result,
        geodesy::Position,
        triggers::{
            kinds::{Fix, Side, is_outdated},
            pack,
            record::Trigger,
            step::state_slot,
        },
    },
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

/// The word starts with the center and the newest time, in the form of a fix.
const RADIUS_MM: Field = Field::new(128, 40);
const TRAILS_MM: [Field; 2] = [Field::new(168, 44), Field::new(212, 44)];
/// What the radius adds to each distance, because chords are rounded down.
const ROUNDING_MM: u64 = 2;
/// More than any distance on Earth.
const FAR_MM: u64 = 1 << 34;

/// A ball around the first position that contains all others, and the newest of their times.
///
/// One device normally lags a few seconds behind the other, so the ball would cause a notice for nearly every
/// position. The *trail* is a tighter bound on only the positions that `thing` or its instances have dropped recently.
/// It is [`FAR_MM`] minus how near they can be to the newest position of `otherThing`, and so grows with each move of
/// that thing. Zero means that there is none.
#[derive(Debug, Clone, Copy)]
pub(super) struct Range {
    center: Position,
    radius_mm: u64,
    newest_ms: u64,
    /// The trails of the period with the newest time, and of the one before.
    trails_mm: [u64; 2],
}

impl Range {
    fn slot(frame: &mut Frame<'_>, trigger: &Trigger, side: B256) -> Result<U256> {
        state_slot(frame, trigger, side, side).map(|slot| offset(slot, 1))
    }

    /// Returns the range of the trigger's `thing` or `otherThing`, unless that has reported no position.
    pub(super) fn load(frame: &mut Frame<'_>, trigger: &Trigger, side: B256) -> Result<Option<Self>> {
        let slot = Self::slot(frame, trigger, side)?;
        let word = frame.load(THINGS_ADDRESS, slot)?;
        Ok(Fix::from_word(word).map(|fix| Self {
            center: fix.position,
            radius_mm: RADIUS_MM.get_u64(word),
            newest_ms: fix.time_ms,
            trails_mm: TRAILS_MM.map(|field| field.get_u64(word)),
        }))
    }

    pub(super) fn save(self, frame: &mut Frame<'_>, trigger: &Trigger, side: B256) -> Result<()> {
        let slot = Self::slot(frame, trigger, side)?;
        let [current_mm, earlier_mm] = self.trails_mm;
        let bounds = pack([(RADIUS_MM, self.radius_mm), (TRAILS_MM[0], current_mm), (TRAILS_MM[1], earlier_mm)]);
        frame.store(THINGS_ADDRESS, slot, Fix { position: self.center, time_ms: self.newest_ms }.word() | bounds)
    }

    /// Returns the range of the trigger's `thing` or `otherThing` with one more fix.
    pub(super) fn extended(frame: &mut Frame<'_>, trigger: &Trigger, side: B256, fix: Fix) -> Result<Self> {
        let first = Self { center: fix.position, radius_mm: 0, newest_ms: 0, trails_mm: [0; 2] };
        let range = Self::load(frame, trigger, side)?.unwrap_or(first);
        let reach_mm = distance_mm(frame, range.center, fix.position)?.saturating_add(ROUNDING_MM);
        let trails_mm = aged(frame, range.trails_mm, range.newest_ms, fix.time_ms);
        let newest_ms = range.newest_ms.max(fix.time_ms);
        Ok(Self { radius_mm: range.radius_mm.max(reach_mm), newest_ms, trails_mm, ..range })
    }

    /// Adds a dropped position to the trail, given its distance from the newest position of `otherThing`.
    pub(super) fn drop_position(&mut self, apart_mm: u64) {
        self.trails_mm[0] = self.trails_mm[0].max(FAR_MM.saturating_sub(apart_mm));
    }

    /// Widens the trail after `otherThing` has moved, and returns whether there is one.
    pub(super) fn widen_trail(&mut self, step_mm: u64) -> bool {
        let widened = |mm: u64| if mm == 0 { 0 } else { mm.saturating_add(step_mm).min(FAR_MM) };
        self.trails_mm = self.trails_mm.map(widened);
        self.trails_mm != [0; 2]
    }

    /// Returns whether a fix of `otherThing` lags behind this side, and could have met a position in the trail.
    pub(super) fn trail_may_meet(self, config: &IThings::Trigger, fix: Fix) -> bool {
        let trail_mm = self.trails_mm[0].max(self.trails_mm[1]);
        fix.time_ms < self.newest_ms && trail_mm > 0 && FAR_MM <= trail_mm.saturating_add(radius_mm(config))
    }

    /// Returns whether some position in this range is far enough from a fix of the partner to end a meeting.
    pub(super) fn may_be_apart(self, frame: &mut Frame<'_>, config: &IThings::Trigger, fix: Fix) -> Result<bool> {
        let farthest_mm = distance_mm(frame, self.center, fix.position)?.saturating_add(self.radius_mm);
        Ok(Side::of_distance(config, farthest_mm) == Side::Back)
    }

    /// Returns whether some position in this range is near and recent enough to meet a fix of the partner.
    pub(super) fn may_meet(self, frame: &mut Frame<'_>, config: &IThings::Trigger, fix: Fix) -> Result<bool> {
        let reach_mm = self.radius_mm.saturating_add(radius_mm(config));
        Ok(!is_outdated(self.newest_ms, fix.time_ms, config.interval)
            && distance_mm(frame, self.center, fix.position)? <= reach_mm)
    }

    /// Returns whether a fix of the partner is further behind this side than paths and trails reach.
    pub(super) fn is_far_ahead(self, frame: &Frame<'_>, config: &IThings::Trigger, fix: Fix) -> bool {
        fix.time_ms.saturating_add(frame.rules().limits.observed_ahead_ms_max) < self.newest_ms
            || is_outdated(fix.time_ms, self.newest_ms, config.interval)
    }
}
