//! Evaluates `Colocated` triggers.
//!
//! A position of `otherThing` cannot visit every instance of a fleet, so it goes into a *trail*. Each instance catches
//! up with the trail at its own next position, and so gets the firings that a trigger on that instance would have.
//!
//! ```text
//! Pair of single things: a Colocation in the shared slot
//! Instance, for the subject `otherThing`:    +0 its Waypoint
//! `otherThing`, for itself as the subject:   +0 its newest Waypoint, +1 onward the trail as a ring
//! ```
use super::{
    kinds::{Colocation, Reading, Waypoint},
    record::Trigger,
    step::{firing_of, state_slot},
};
use crate::{
    Frame,
    slots::offset,
    things::{
        IThings::{Firing, FiringKind},
        Result,
        entry::{EntryKind, Thing},
        geodesy::Position,
    },
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

/// The number of positions in the trail.
const TRAIL_POSITIONS_MAX: u64 = 64;
/// The number of firings that an instance gets from the trail at once. Both limits bound the gas of a step.
const TRAIL_FIRINGS_MAX: usize = 4;

fn trail_slot(trail: U256, number: u64) -> U256 {
    offset(trail, (number % TRAIL_POSITIONS_MAX).saturating_add(1))
}

/// Evaluates a position of `thing`, and returns the calls that it causes.
pub(super) fn colocate(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    thing: B256,
    reading: &Reading,
) -> Result<Vec<Firing>> {
    frame.charge(frame.rules().gas.distance)?;
    let Some(position) = Position::unpack(reading.value) else { return Ok(Vec::new()) };
    let (config, is_other) = (&trigger.config, thing == trigger.config.otherThing);
    if !is_other && thing != config.thing {
        return move_instance(frame, trigger, thing, reading, position);
    }
    // A reporter has no registry, so it keeps both states.
    if is_other && (trigger.is_private || Thing::load_any(frame, config.thing)?.kind() == EntryKind::Fleet) {
        let trail = state_slot(frame, trigger, thing, thing)?;
        if let Some(next) = Waypoint::from_word(frame.load(THINGS_ADDRESS, trail)?).next(position, reading.time_ms) {
            frame.store(THINGS_ADDRESS, trail, next.word())?;
            frame.store(THINGS_ADDRESS, trail_slot(trail, next.number), next.word())?;
        }
        if !trigger.is_private {
            return Ok(Vec::new());
        }
    }
    let mut state = Colocation::from_word(frame.load(THINGS_ADDRESS, trigger.shared_slot())?);
    let fires = state.step(config, is_other, position, reading.time_ms);
    frame.store(THINGS_ADDRESS, trigger.shared_slot(), state.word())?;
    let subject = if is_other { config.thing } else { config.otherThing };
    Ok(Vec::from_iter(fires.then(|| Firing { subject, ..firing_of(FiringKind::Triggered, thing, reading) })))
}

fn move_instance(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    thing: B256,
    reading: &Reading,
    position: Position,
) -> Result<Vec<Firing>> {
    frame.charge(frame.rules().gas.distance)?;
    let (config, other) = (&trigger.config, trigger.config.otherThing);
    let (slot, trail) = (state_slot(frame, trigger, thing, other)?, state_slot(frame, trigger, other, other)?);
    let own = Waypoint::from_word(frame.load(THINGS_ADDRESS, slot)?);
    let newest = Waypoint::from_word(frame.load(THINGS_ADDRESS, trail)?);
    let call = |kind| Firing { subject: other, ..firing_of(kind, thing, reading) };
    let (mut state, mut calls) = (own.pair(), Vec::new());
    if own.is_within_reach(config, newest) {
        let overwritten = newest.number.saturating_sub(TRAIL_POSITIONS_MAX);
        for number in own.number.max(overwritten).saturating_add(1)..=newest.number {
            frame.charge(frame.rules().gas.distance)?;
            if let Some(fix) = Waypoint::from_word(frame.load(THINGS_ADDRESS, trail_slot(trail, number))?).fix
                && state.step(config, true, fix.position, fix.time_ms)
            {
                let passing = Reading { subject: thing, value: fix.position.pack(), time_ms: fix.time_ms, ..*reading };
                calls.push(firing_of(FiringKind::Triggered, other, &passing));
            }
        }
        if overwritten > own.number || calls.len() > TRAIL_FIRINGS_MAX {
            calls.truncate(TRAIL_FIRINGS_MAX);
            calls.push(call(FiringKind::Undecided));
        }
    }
    let mut state = state.with_other_thing_at(newest);
    calls.extend(state.step(config, false, position, reading.time_ms).then(|| call(FiringKind::Triggered)));
    frame.store(THINGS_ADDRESS, slot, state.waypoint(newest).word())?;
    Ok(calls)
}
