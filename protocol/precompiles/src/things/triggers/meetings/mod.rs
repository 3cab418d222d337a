//! Evaluates `Colocated` triggers.
//!
//! A position is compared with the partner's newest one, if the two are at most `interval` apart. `otherThing` finds
//! the instances of a fleet through a [`grid`] of cells, one instance per step of the evaluation.
//!
//! No earlier position is kept. A position that could have matched one therefore causes a `Backlog` notice, unless the
//! partner's [`Range`] shows that the partner has never been near.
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
    let mut partner = Device::load(frame, trigger, partner_side)?;
    let previous = own.fix;
    let is_late = previous.is_some_and(|newest| time_ms < newest.time_ms);
    let partner_range = update_ranges(frame, trigger, [own_side, partner_side], [own, partner], fix)?;

    // The state of a pair is that of `thing` or of its instance.
    let side = compare(frame, config, fix, partner.fix)?;
    let is_instance = !is_other && thing != config.thing;
    let partner_fix = partner.fix;
    let first = if is_other { &mut partner } else { &mut own };
    if first.is_together && !is_late {
        let has_parted = match previous.zip(partner_range) {
            // No search has followed this instance, so only the range tells where `otherThing` has been.
            Some((previous, range)) if is_instance && !first.is_listed => {
                range.may_be_apart(frame, config, previous)?
            }
            _ => has_parted_unseen(frame, config, previous, fix, partner_fix)?,
        };
        first.is_together = !has_parted;
    }
    let meets = side == Side::Beyond && !first.is_together;
    if let Some(range) = partner_range {
        let is_apart = side != Side::Beyond && !first.is_together;
        let may_meet_trail = is_apart && range.trail_may_meet(frame, config, fix, partner_fix.filter(|_| !is_other))?;
        if range.may_hide_meeting(frame, config, fix, is_late, may_meet_trail)? {
            batch.add_backlog(thing, time_ms);
        }
    }
    if !is_late {
        first.follow(side);
        own.fix = Some(fix);
        own.is_listed = is_instance;
        own.save(frame, trigger)?;
        partner.save(frame, trigger)?;
    }

    let firing = meets.then(|| firing_of(FiringKind::Triggered, thing, &fix.reading(partner_side)));
    // A fleet has a range, but no position of its own.
    let meets_fleet = partner_range.is_some() && partner.fix.is_none();
    Ok(Effects {
        firings: Vec::from_iter(if is_late { firing.and_then(|firing| batch.late(firing)) } else { firing }),
        search: if meets_fleet { Search::start(frame, trigger, fix, previous)? } else { None },
        timer: None,
    })
}

/// Adds a fix to the range of its side, and returns the partner's range. The devices are as they were before the fix.
fn update_ranges(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    [own_side, partner_side]: [B256; 2],
    [own, partner]: [Device; 2],
    fix: Fix,
) -> Result<Option<Range>> {
    let mut own_range = Range::extended(frame, trigger, own_side, fix)?;
    let mut partner_range = Range::load(frame, trigger, partner_side)?;
    let is_late = own.fix.is_some_and(|newest| fix.time_ms < newest.time_ms);
    match own.fix {
        Some(previous) if own_side == trigger.config.otherThing => {
            let apart_mm = distance_mm(frame, previous.position, fix.position)?;
            if !is_late {
                own_range.widen_trail(apart_mm);
                if let Some(range) = &mut partner_range
                    && range.widen_trail(apart_mm)
                {
                    range.save(frame, trigger, partner_side)?;
                }
            }
            own_range.drop_position(true, apart_mm);
        }
        // Positions of `otherThing` that belong with the dropped one may still be on their way.
        Some(previous) if !own.is_together && partner.fix.is_none_or(|other| other.time_ms < fix.time_ms) => {
            let dropped = if is_late { fix } else { previous };
            let apart_mm = partner.fix.map_or(Ok(0), |other| distance_mm(frame, dropped.position, other.position))?;
            own_range.drop_position(false, apart_mm);
        }
        _ => {}
    }
    own_range.save(frame, trigger, own_side)?;
    Ok(partner_range)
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
        let meets = side == Side::Beyond && !instance.is_together;
        let firing = meets.then(|| firing_of(FiringKind::Triggered, config.otherThing, &self.fix.reading(name)));
        if self.fix.time_ms < newest_ms {
            return Ok(firing.and_then(|firing| batch.late(firing)));
        }

        if instance.is_together && has_parted_unseen(frame, config, self.previous, self.fix, instance.fix)? {
            instance.is_together = false;
        }
        instance.follow(side);
        // An outdated position can never match again, so later searches need not pay for it. One in a meeting stays
        // for one more search, which tells whether `otherThing` has left alone.
        let was_current = instance.fix.is_some_and(|it| !is_outdated(it.time_ms, previous_ms, config.interval));
        instance.is_listed = current.is_some() || (instance.is_together && was_current);
        instance.save(frame, trigger)?;
        Ok(firing)
    }
}
