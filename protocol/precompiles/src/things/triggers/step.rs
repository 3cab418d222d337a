//! Evaluates one reading for one trigger: loads the state, runs the kind's state machine and queues the firing.
//!
//! A reading is *late* if it is older than the newest one of its subject. It then changes no state, and fires through
//! [`Batch::late`] if it meets the condition. `Published` fires for every late reading.
//!
//! ```text
//! State of a subject:
//!   Published              +0 Recent, +1 and +2 see lane.rs
//!   Threshold, Sustained   +0 Latch
//!   Geofence               +0 and +3 Fence, +1 and +2 see timers.rs
//!   Silence                see timers.rs
//!   Colocated              see meetings/mod.rs
//! Encountered: in the shared slot, or for an instance of a fleet, in its slot for the subject `otherThing`
//! ```
use super::{
    batch::Batch,
    definition,
    kinds::{Area, Encounter, Fence, Fix, Latch, Monitor, Reading, Recent, Side},
    meetings::{self, Search},
    record::Trigger,
    timers, to_ms,
};
use crate::{
    Frame,
    semantics::{LatestKey, latest_time_ms},
    things::{
        IThings::{self, Firing, FiringKind, TriggerKind},
        Result,
        entry::{EntryKind, Thing},
        geodesy::Position,
        observations::latest_ms,
    },
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

/// What a reading causes besides the change of its state.
#[derive(Debug, Default)]
pub(super) struct Effects {
    pub(super) firings: Vec<Firing>,
    /// The Unix second at which [`expire_fence`] is due for the reading's subject.
    pub(super) timer: Option<u64>,
    /// The instances that must be compared before the next reading.
    pub(super) search: Option<Search>,
}

impl From<Option<Firing>> for Effects {
    fn from(firing: Option<Firing>) -> Self {
        Self { firings: Vec::from_iter(firing), ..Self::default() }
    }
}

/// Returns the firing that a reading of `thing` causes.
pub(super) fn firing_of(kind: FiringKind, thing: B256, reading: &Reading) -> Firing {
    Firing {
        kind,
        number: 0,
        dropped: 0,
        thing,
        subject: reading.subject,
        value: reading.value,
        exponent: reading.exponent,
        timeMs: reading.time_ms,
        late: false,
    }
}

/// Evaluates a matching reading of `thing` on chain, and returns the search that it starts.
pub(super) fn evaluate(
    frame: &mut Frame<'_>,
    trigger: &mut Trigger,
    batch: &mut Batch,
    thing: B256,
    reading: &Reading,
) -> Result<Option<Search>> {
    if trigger.config.kind == TriggerKind::Silence {
        return timers::report(frame, trigger, thing, reading).map(|()| None);
    }
    let effects = next(frame, trigger, batch, thing, reading)?;
    if let Some(deadline) = effects.timer {
        timers::await_fix(frame, trigger, thing, reading.subject, deadline)?;
    }
    effects.firings.iter().try_for_each(|firing| trigger.fire(frame, firing))?;
    Ok(effects.search)
}

/// Runs the state machine of any kind but `Silence`. For a private trigger, it uses only the trigger's own slots.
pub(super) fn next(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    batch: &mut Batch,
    thing: B256,
    reading: &Reading,
) -> Result<Effects> {
    Ok(match trigger.config.kind {
        TriggerKind::Published => published(frame, trigger, thing, reading)?.into(),
        TriggerKind::Threshold | TriggerKind::Sustained => latch(frame, trigger, batch, thing, reading)?.into(),
        TriggerKind::Geofence => fence(frame, trigger, batch, thing, reading)?,
        TriggerKind::Colocated => meetings::colocate(frame, trigger, batch, thing, reading)?,
        TriggerKind::Encountered => encounter(frame, trigger, batch, thing, reading)?.into(),
        TriggerKind::Silence | TriggerKind::AtTime | TriggerKind::Every | TriggerKind::__Invalid => Effects::default(),
    })
}

/// Returns the firing of a `Published` trigger, unless the reading repeats a recent one.
pub(super) fn published(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    thing: B256,
    reading: &Reading,
) -> Result<Option<Firing>> {
    let firing = firing_of(FiringKind::Triggered, thing, reading);
    if !frame.rules().features.checked_readings {
        return Ok(Some(firing));
    }
    let slot = state_slot(frame, trigger, thing, reading.subject)?;
    let mut recent = Recent::from_word(frame.load(THINGS_ADDRESS, slot)?);
    if reading.may_be_repeated && !recent.insert(reading.fingerprint(frame)?) {
        return Ok(None);
    }

    let late = reading.event_ms < recent.newest_ms;
    // One wrong timestamp must not make the next readings late.
    if reading.event_ms <= latest_ms(frame) {
        recent.newest_ms = recent.newest_ms.max(reading.event_ms);
    }
    frame.store(THINGS_ADDRESS, slot, recent.word())?;
    Ok(Some(Firing { late, ..firing }))
}

pub(super) fn side_of_value(frame: &mut Frame<'_>, trigger: &Trigger, reading: &Reading) -> Result<Side> {
    frame.charge(frame.rules().gas.comparison)?;
    Ok(Side::of_value(&trigger.config, reading))
}

/// Returns the side of the fence on which a position lies, unless it is too inaccurate to decide.
pub(super) fn side_of_position(frame: &mut Frame<'_>, trigger: &Trigger, reading: &Reading) -> Result<Option<Side>> {
    let config = &trigger.config;
    let prices = &frame.rules().gas;
    frame.charge(prices.distance.saturating_add(prices.vertex.saturating_mul(config.area.len() as u64)))?;
    let doubt_mm = reading.doubt_mm(frame);
    let placed = Area::of(config).zip(Position::unpack(reading.value));
    let side = placed.map(|(area, position)| area.side_of(config, position, doubt_mm));
    Ok(side.filter(|side| doubt_mm == 0 || *side != Side::Margin))
}

pub(super) fn state_slot(frame: &mut Frame<'_>, trigger: &Trigger, thing: B256, subject: B256) -> Result<U256> {
    let key = Trigger::subject_key(frame, thing, subject)?;
    trigger.subject_slot(frame, key)
}

/// Returns whether the condition that last fired a trigger still holds for a thing and subject. It is always false for
/// the kinds that report events. Only queries use this function.
pub(in crate::things) fn is_raised(frame: &mut Frame<'_>, id: U256, thing: B256, subject: B256) -> Result<bool> {
    let trigger = Trigger::load(frame, id)?;
    let slot = state_slot(frame, &trigger, thing, subject)?;
    let state = frame.load(THINGS_ADDRESS, slot)?;
    Ok(match trigger.config.kind {
        _ if trigger.status == IThings::TriggerStatus::Ended => false,
        TriggerKind::Threshold | TriggerKind::Sustained => Latch::from_word(state).is_raised,
        TriggerKind::Geofence => Fence::load(frame, slot)?.is_inside,
        TriggerKind::Silence => Monitor::from_word(state).is_silent(),
        _ => false,
    })
}

fn latch(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    batch: &mut Batch,
    thing: B256,
    reading: &Reading,
) -> Result<Option<Firing>> {
    let config = &trigger.config;
    let side = side_of_value(frame, trigger, reading)?;
    let slot = state_slot(frame, trigger, thing, reading.subject)?;
    let before = Latch::from_word(frame.load(THINGS_ADDRESS, slot)?);
    let firing = firing_of(FiringKind::Triggered, thing, reading);

    // A threshold saves the write for a reading that changes nothing, because the latest value remembers its time.
    let may_omit = !trigger.is_private && definition::follows_latest_value(config) && !before.is_complete;
    let omitted_ms = match reading.latest_ms {
        _ if !may_omit => 0,
        Some(time_ms) => time_ms,
        // The thing may have had latest values until now. They are hidden, but still stored.
        None => {
            let generation = Thing::at(frame, thing)?.generation();
            let key = LatestKey { source: thing, generation, subject: reading.subject, model: config.model };
            latest_time_ms(frame, key, config.property)?.filter(|it| *it <= latest_ms(frame)).unwrap_or_default()
        }
    };
    let mut latch = before;
    latch.advance(omitted_ms, before.is_raised);
    if reading.time_ms < latch.newest_ms {
        // A reading in the margin does not end an excursion, but it ends a run.
        let needs_run = config.kind == TriggerKind::Sustained && config.minReadings != 1;
        let interrupts = side == Side::Back || (side == Side::Margin && needs_run);
        if interrupts && latch.may_be_split_at(reading.time_ms) {
            batch.add_backlog(thing, reading.time_ms);
        }
        return Ok(if side == Side::Beyond { batch.late(firing) } else { None });
    }

    latch.step(frame, config, reading, side);
    if !(may_omit && reading.is_remembered && latch.is_raised == before.is_raised) {
        latch.advance(reading.present_ms(frame).unwrap_or_default(), before.is_raised && latch.is_raised);
        latch.hold_sustained_run();
        // A latest value from the future would make the next readings late once its time is near.
        latch.is_complete |= may_omit && (reading.latest_ms.is_none() || reading.present_ms(frame).is_none());
        frame.store(THINGS_ADDRESS, slot, latch.word())?;
    }
    Ok((latch.is_raised && !before.is_raised).then_some(firing))
}

fn fence(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    batch: &mut Batch,
    thing: B256,
    reading: &Reading,
) -> Result<Effects> {
    let side = side_of_position(frame, trigger, reading)?;
    let Some((side, position)) = side.zip(Position::unpack(reading.value)) else {
        batch.add_backlog(thing, reading.time_ms);
        return Ok(Effects::default());
    };
    let fix = Fix { position, time_ms: reading.time_ms };
    let slot = state_slot(frame, trigger, thing, reading.subject)?;
    let mut fence = Fence::load(frame, slot)?;
    if fix.time_ms < fence.newest_ms {
        if fence.may_split_earlier_stay(fix.time_ms, side) {
            batch.add_backlog(thing, fix.time_ms);
        }
        let kind = fence.late_kind(fix.time_ms, side);
        return Ok(kind.and_then(|kind| batch.late(firing_of(kind, thing, reading))).into());
    }
    if fence.is_duplicate(fix) {
        return Ok(Effects::default());
    }

    // A real round trip between two fixes looks like a stray fix, so the contract must hear of both.
    if let Some(stray) = fence.take_stray(frame, fix, side)? {
        batch.add_backlog(thing, stray.time_ms);
    }
    let crossings = fence.step(frame, fix, reading.present_ms(frame), side)?;
    fence.store(frame, slot)?;
    let firings = crossings.into_iter().map(|(kind, fix)| firing_of(kind, thing, &fix.reading(reading.subject)));
    Ok(Effects { firings: firings.collect(), timer: fence.deadline(), search: None })
}

/// Returns the firing of a `Geofence` trigger for a jump that has waited in vain for the next fix.
pub(super) fn expire_fence(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    thing: B256,
    subject: B256,
) -> Result<Option<Firing>> {
    let slot = state_slot(frame, trigger, thing, subject)?;
    let mut fence = Fence::load(frame, slot)?;
    let Some((kind, fix)) = fence.expire(frame.call().block_timestamp) else { return Ok(None) };
    fence.store(frame, slot)?;
    Ok(Some(firing_of(kind, thing, &fix.reading(subject))))
}

fn encounter(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    batch: &mut Batch,
    thing: B256,
    reading: &Reading,
) -> Result<Option<Firing>> {
    let config = &trigger.config;
    let is_other = thing == config.otherThing;
    if is_other == (reading.subject == config.otherThing) {
        return Ok(None);
    }
    let device = if is_other { reading.subject } else { thing };
    let slot = if device == config.thing {
        trigger.shared_slot()
    } else if !is_other || trigger.is_private || Thing::load_any(frame, config.thing)?.kind() == EntryKind::Fleet {
        state_slot(frame, trigger, device, config.otherThing)?
    } else {
        return Ok(None);
    };

    let time_ms = reading.present_ms(frame).unwrap_or_else(|| to_ms(frame.call().block_timestamp));
    let mut state = Encounter::from_word(frame.load(THINGS_ADDRESS, slot)?);
    let is_late = state.is_late(is_other, time_ms);
    if state.is_backlog(config, is_other, time_ms) {
        batch.add_backlog(thing, time_ms);
    }
    let firing = |time_ms| Firing { timeMs: time_ms, ..firing_of(FiringKind::Triggered, thing, reading) };
    let firing = state.step(config, is_other, time_ms).map(firing);
    if is_late {
        return Ok(firing.and_then(|firing| batch.late(firing)));
    }
    frame.store(THINGS_ADDRESS, slot, state.word())?;
    Ok(firing)
}
