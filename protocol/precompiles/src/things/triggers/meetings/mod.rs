//! Evaluates `Colocated` triggers.
//!
//! A position is compared with the partner's newest one, if the two are at most `interval` apart. `otherThing` finds
//! the instances of a fleet through a [`grid`] of cells, one instance per step of the evaluation.
//!
//! No earlier position is kept. A position that arrives out of time order therefore causes a `Backlog` notice if it could
//! have started a meeting, or split one in two. The partner's [`Range`] and its recent path rule that out for most positions.
//!
//! ```text
//! State of a thing for itself as the subject:   +0 its Device   +1 the Range of `thing`, the fleet or `otherThing`
//! ```
mod device;
mod grid;
mod range;

use super::{
    batch::Batch,
    kinds::{Fix, Reading, Side, is_outdated, is_within_gap},
    record::Trigger,
    step::{Effects, firing_of},
    to_ms,
};
use crate::{
    Frame,
    things::{
        IThings::{self, Firing, FiringKind},
        Result,
        entry::Thing,
        geodesy::Position,
        grants::WATCH_BIT,
    },
};
use alloy_primitives::{B256, U256};
use device::Device;
use range::Range;

/// Evaluates a position of `thing`.
pub(super) fn colocate(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    batch: &mut Batch,
    thing: B256,
    reading: &Reading,
) -> Result<Effects> {
    let config = &trigger.config;
    let is_usable = reading.doubt_mm(frame) <= radius_mm(config);
    let Some(position) = Position::unpack(reading.value).filter(|_| is_usable) else {
        batch.add_backlog(thing, reading.time_ms);
        return Ok(Effects::default());
    };
    let time_ms = reading.present_ms(frame).unwrap_or_else(|| to_ms(frame.call().block_timestamp));
    let fix = Fix { position, time_ms };
    let is_other = thing == config.otherThing;
    let [own_side, partner_side] =
        if is_other { [config.otherThing, config.thing] } else { [config.thing, config.otherThing] };

    let mut own = Device::load(frame, trigger, thing)?;
    let partner = Device::load(frame, trigger, partner_side)?;
    let previous = own.fix;
    let is_late = previous.is_some_and(|newest| time_ms < newest.time_ms);
    let step_mm = own.move_to(frame, config, fix)?;
    let mut own_range = Range::extended(frame, trigger, own_side, fix)?;
    let mut partner_range = Range::load(frame, trigger, partner_side)?;
    if let Some(range) = partner_range.as_mut().filter(|_| is_other && !is_late)
        && range.widen_trail(step_mm)
    {
        range.save(frame, trigger, partner_side)?;
    }
    // A fleet has a range, but no position of its own.
    let meets_fleet = partner_range.is_some() && partner.fix.is_none();

    // The state of a pair is that of `thing` or of its instance.
    let mut pair = if is_other { partner } else { own };
    let side = compare(frame, config, fix, partner.fix)?;
    let newest_ms = partner.fix.map_or(time_ms, |it| it.time_ms.max(time_ms));
    let is_instance = !is_other && thing != config.thing;
    if pair.is_together && !is_late {
        let has_parted = match previous.zip(partner_range) {
            // No search has followed this instance, so only the range tells where `otherThing` has been.
            Some((previous, range)) if is_instance && !pair.is_listed => range.may_be_apart(frame, config, previous)?,
            _ => has_parted_unseen(frame, config, previous, fix, partner.fix)?,
        };
        if has_parted {
            pair.follow(Side::Back, newest_ms);
        }
    }
    let meets = side == Side::Beyond && !pair.is_together;

    if let Some(range) = partner_range {
        let may_hide_firing = if is_late || range.is_far_ahead(frame, config, fix) {
            // Nothing remembers when `otherThing` was with any instance of a fleet.
            let may_split = meets_fleet || pair.was_together_since(time_ms);
            range.may_meet(frame, config, fix)? || (may_split && range.may_be_apart(frame, config, fix)?)
        } else if meets || pair.is_together {
            lag_may_hide_parting(frame, config, previous, fix, partner)?
        } else if is_other {
            range.trail_may_meet(config, fix) && range.may_meet(frame, config, fix)?
        } else {
            matches!(partner.recent_sides(frame, config, fix)?, Some([Side::Beyond, _]))
                && range.may_meet(frame, config, fix)?
        };
        if may_hide_firing {
            batch.add_backlog(thing, time_ms);
        }
    }

    if !is_late {
        pair.follow(side, newest_ms);
        pair.is_listed = is_instance;
    }
    // Positions of `otherThing` that belong with a dropped one may still be on their way.
    let is_awaited = !is_other && partner.fix.is_none_or(|other| other.time_ms < time_ms);
    if let Some(previous) = previous.filter(|_| is_awaited) {
        if !own.is_together {
            let dropped = if is_late { fix } else { previous };
            let apart_mm = partner.fix.map_or(Ok(0), |other| distance_mm(frame, dropped.position, other.position))?;
            own_range.drop_position(apart_mm);
        } else if !pair.is_together {
            // The positions of the meeting that has just ended matter only if `otherThing` moves.
            own_range.drop_position(radius_mm(config).saturating_add(1));
        }
    }
    own_range.save(frame, trigger, own_side)?;
    pair.save(frame, trigger)?;
    if is_other {
        own.save(frame, trigger)?;
    }

    let firing = meets.then(|| firing_of(FiringKind::Triggered, thing, &fix.reading(partner_side)));
    Ok(Effects {
        firings: Vec::from_iter(if is_late { firing.and_then(|firing| batch.late(firing)) } else { firing }),
        search: if meets_fleet { Search::start(frame, trigger, fix, previous)? } else { None },
        timer: None,
    })
}

/// Moves the values of the current period and the one before from one time to another. A period is the tolerance for clocks.
fn aged(frame: &Frame<'_>, values: [u64; 2], from_ms: u64, to_ms: u64) -> [u64; 2] {
    let period_ms = frame.rules().limits.observed_ahead_ms_max;
    let period = |time_ms: u64| time_ms.checked_div(period_ms).unwrap_or_default();
    match period(to_ms).saturating_sub(period(from_ms)) {
        0 => values,
        1 => [0, values[0]],
        _ => [0; 2],
    }
}

fn radius_mm(config: &IThings::Trigger) -> u64 {
    u64::from(config.radiusMeters).saturating_mul(1_000)
}

/// Returns the distance between two positions in millimeters, and charges for it.
fn distance_mm(frame: &mut Frame<'_>, from: Position, to: Position) -> Result<u64> {
    frame.charge(frame.rules().gas.distance)?;
    Ok(from.chord_mm(to))
}

/// Compares a fix with the partner's. One that is missing or too old changes nothing, like a distance in the margin.
fn compare(frame: &mut Frame<'_>, config: &IThings::Trigger, fix: Fix, partner: Option<Fix>) -> Result<Side> {
    match partner.filter(|partner| is_within_gap(partner.time_ms, fix.time_ms, config.interval)) {
        Some(partner) => Ok(Side::of_distance(config, distance_mm(frame, fix.position, partner.position)?)),
        None => Ok(Side::Margin),
    }
}

/// Returns whether one thing has been away while the other was silent. `fix` replaces `previous`.
///
/// The newer of the two stored positions counts once it can no longer be compared. Until then, the other thing may
/// report that it has moved along.
fn has_parted_unseen(
    frame: &mut Frame<'_>,
    config: &IThings::Trigger,
    previous: Option<Fix>,
    fix: Fix,
    partner: Option<Fix>,
) -> Result<bool> {
    let Some((previous, partner)) = previous.zip(partner) else { return Ok(false) };
    let precedes = |first: Fix, second: Fix| is_outdated(first.time_ms, second.time_ms, config.interval);
    let is_unmatched = precedes(partner, previous) || (precedes(previous, partner) && precedes(partner, fix));
    Ok(is_unmatched
        && Side::of_distance(config, distance_mm(frame, previous.position, partner.position)?) == Side::Back)
}

/// Returns whether `fix`, which replaces `previous`, could have been apart from a position that the partner has dropped.
fn lag_may_hide_parting(
    frame: &mut Frame<'_>,
    config: &IThings::Trigger,
    previous: Option<Fix>,
    fix: Fix,
    partner: Device,
) -> Result<bool> {
    // If the thing stands still, the partner's positions have already been compared with this place.
    let is_compared = previous.zip(partner.fix).is_some_and(|(previous, newest)| {
        previous.position == fix.position && is_within_gap(previous.time_ms, newest.time_ms, config.interval)
    });
    Ok(!is_compared && matches!(partner.recent_sides(frame, config, fix)?, Some([_, Side::Back])))
}

/// Returns whether a trigger would evaluate a message of this instance of a public fleet.
pub(super) fn is_watched(frame: &mut Frame<'_>, trigger: &Trigger, name: B256) -> Result<bool> {
    let instance = Thing::at(frame, name)?;
    Ok(instance.is_registered() && (!instance.has_own_grants() || instance.allows(frame, trigger.owner, WATCH_BIT)?))
}

/// The instances that a position of `otherThing` has yet to be compared with.
#[derive(Debug)]
pub(super) struct Search {
    fix: Fix,
    /// The newest position of `otherThing` before the fix arrived, which is later than the fix if that is late.
    previous: Option<Fix>,
    /// The slots of lists, each with the number of its instances that are left. No number is zero.
    lists: Vec<(U256, u64)>,
}

impl Search {
    /// Returns the search for a position, unless it would find no instance.
    fn start(frame: &mut Frame<'_>, trigger: &Trigger, fix: Fix, previous: Option<Fix>) -> Result<Option<Self>> {
        let mut slots = grid::cells_around(frame, trigger, fix.position)?;
        // A late position cannot end a meeting.
        if previous.is_none_or(|it| it.time_ms <= fix.time_ms) {
            slots.push(grid::together(frame, trigger)?);
        }
        let mut lists = Vec::new();
        for slot in slots {
            lists.extend(Some((slot, grid::len(frame, slot)?)).filter(|(_, length)| *length > 0));
        }
        Ok((!lists.is_empty()).then_some(Self { fix, previous, lists }))
    }

    pub(super) fn is_finished(&self) -> bool {
        self.lists.is_empty()
    }

    /// Compares the position with the next instance, and returns the firing if the two meet.
    pub(super) fn step(
        &mut self,
        frame: &mut Frame<'_>,
        trigger: &Trigger,
        batch: &mut Batch,
    ) -> Result<Option<Firing>> {
        // A list is read from its end, so that a removal moves only an instance that needs no more comparing.
        let Some((list, length)) = self.lists.pop() else { return Ok(None) };
        let index = length.saturating_sub(1);
        self.lists.extend((index > 0).then_some((list, index)));
        let name = grid::get(frame, list, index)?;

        let config = &trigger.config;
        let mut instance = Device::load(frame, trigger, name)?;
        let previous_ms = self.previous.map_or(0, |it| it.time_ms);
        let newest_ms = previous_ms.max(self.fix.time_ms);
        let current = instance.fix.filter(|it| !is_outdated(it.time_ms, newest_ms, config.interval));
        let side = compare(frame, config, self.fix, current)?;
        let firing = firing_of(FiringKind::Triggered, config.otherThing, &self.fix.reading(name));
        if self.fix.time_ms < newest_ms {
            return Ok(if side == Side::Beyond && !instance.is_together { batch.late(firing) } else { None });
        }

        let compared_ms = instance.fix.map_or(newest_ms, |it| it.time_ms.max(newest_ms));
        if instance.is_together && has_parted_unseen(frame, config, self.previous, self.fix, instance.fix)? {
            instance.follow(Side::Back, compared_ms);
        }
        let meets = side == Side::Beyond && !instance.is_together;
        if (meets || instance.is_together) && lag_may_hide_parting(frame, config, self.previous, self.fix, instance)? {
            batch.add_backlog(config.otherThing, self.fix.time_ms);
        }
        instance.follow(side, compared_ms);
        // An outdated position can never match again, so later searches need not pay for it. One in a meeting stays
        // for one more search, which tells whether `otherThing` has left alone.
        let was_current = instance.fix.is_some_and(|it| !is_outdated(it.time_ms, previous_ms, config.interval));
        instance.is_listed = current.is_some() || (instance.is_together && was_current);
        instance.save(frame, trigger)?;
        Ok(meets.then_some(firing))
    }
}
