//! The timers of `AtTime`, `Every`, `Silence` and `Geofence` triggers, and of retries. They are checked while a block is planned, and
//! need no system transaction unless the trigger fires.
//!
//! A timer has the trigger's ID in bits 0-63 and a subject's key in bits 64-247. Key 0 stands for the whole trigger.
//!
//! ```text
//! State of a subject:  +0 Monitor or Fence, +1 thing XOR the trigger's thing, +2 subject XOR thing
//! ```
//!
//! A `Silence` timer that expires while its trigger is suspended is *parked* in a linked list, where it causes no
//! further work. After a resumption, a timer with key 0 restarts the parked timers one by one.
use super::{
    cost,
    kinds::{Monitor, Reading, Schedule, TimerCheck},
    lane::Lane,
    record::Trigger,
    step::{self, firing_of},
    to_ms,
};
use crate::{
    Frame,
    slots::{Field, offset, word},
    things::{
        IThings::{Firing, FiringKind, SuspensionReason, TriggerKind, TriggerStatus},
        Result,
        arrears::Arrears,
        balances,
        entry::Thing,
        queue::{self, QueueEntry, ScheduledCall},
        uptime::Clock,
        wheel,
    },
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

const TRIGGER_ID: Field = Field::new(0, 64);
const KEY: Field = Field::new(64, 184);

fn timer(trigger: &Trigger, key: U256) -> QueueEntry {
    QueueEntry::Timer(KEY.set(trigger.id, key))
}

/// Sets the timer of a subject key for a Unix second.
pub(super) fn put(frame: &mut Frame<'_>, trigger: &Trigger, key: U256, time: u64) -> Result<()> {
    wheel::put(frame, time, trigger.owner, timer(trigger, key))
}

/// Sets the first timer of a new trigger, if it needs one.
pub(super) fn start(frame: &mut Frame<'_>, trigger: &mut Trigger, is_on_fleet: bool) -> Result<()> {
    let now = frame.call().block_timestamp;
    let from = trigger.config.startTime.max(now);
    match trigger.config.kind {
        TriggerKind::AtTime | TriggerKind::Every => put(frame, trigger, U256::ZERO, from),
        TriggerKind::Silence if !is_on_fleet => {
            trigger.awaits_first_reading = true;
            restart(frame, trigger, trigger.config.thing, first_subject(trigger), from).map(drop)
        }
        _ => Ok(()),
    }
}

/// Returns the subject that a `Silence` trigger on a single thing monitors until its first reading.
pub(super) fn first_subject(trigger: &Trigger) -> B256 {
    if trigger.config.subject.is_zero() { trigger.config.thing } else { trigger.config.subject }
}

/// Evaluates a reading for a `Silence` trigger.
pub(super) fn report(frame: &mut Frame<'_>, trigger: &mut Trigger, thing: B256, reading: &Reading) -> Result<()> {
    let cleared = firing_of(FiringKind::Cleared, thing, reading);
    let subject = first_subject(trigger);
    if std::mem::take(&mut trigger.awaits_first_reading) && reading.subject != subject {
        let key = Trigger::subject_key(frame, thing, subject)?;
        let (slot, mut monitor) = load_monitor(frame, trigger, key)?;
        if monitor.is_silent() {
            trigger.fire(frame, &Firing { subject, ..cleared.clone() })?;
        }
        monitor.cancel();
        frame.store(THINGS_ADDRESS, slot, monitor.word())?;
    }
    let now = frame.call().block_timestamp;
    if restart(frame, trigger, thing, reading.subject, now)? { trigger.fire(frame, &cleared) } else { Ok(()) }
}

fn load_monitor(frame: &mut Frame<'_>, trigger: &Trigger, key: U256) -> Result<(U256, Monitor)> {
    let slot = trigger.subject_slot(frame, key)?;
    Ok((slot, Monitor::from_word(frame.load(THINGS_ADDRESS, slot)?)))
}

/// Counts a subject's silence from `time`, and returns whether the subject was silent.
fn restart(frame: &mut Frame<'_>, trigger: &Trigger, thing: B256, subject: B256, time: u64) -> Result<bool> {
    let key = Trigger::subject_key(frame, thing, subject)?;
    let (slot, mut monitor) = load_monitor(frame, trigger, key)?;
    let was_silent = monitor.is_silent();
    if let Some(deadline) = monitor.report(&trigger.config, thing, time) {
        store_names(frame, trigger, slot, thing, subject)?;
        put(frame, trigger, key, deadline)?;
    }
    frame.store(THINGS_ADDRESS, slot, monitor.word())?;
    Ok(was_silent)
}

/// Stores the thing and subject of a state, because its timer has room only for their hash.
fn store_names(frame: &mut Frame<'_>, trigger: &Trigger, slot: U256, thing: B256, subject: B256) -> Result<()> {
    frame.store(THINGS_ADDRESS, offset(slot, 1), word(thing ^ trigger.config.thing))?;
    frame.store(THINGS_ADDRESS, offset(slot, 2), word(subject ^ thing))
}

/// Returns the thing and subject of a state.
fn load_names(frame: &mut Frame<'_>, trigger: &Trigger, slot: U256) -> Result<[B256; 2]> {
    let thing = B256::from(frame.load(THINGS_ADDRESS, offset(slot, 1))?) ^ trigger.config.thing;
    Ok([thing, B256::from(frame.load(THINGS_ADDRESS, offset(slot, 2))?) ^ thing])
}

/// Sets the timer of a `Geofence` trigger's jump. Its check is paid in advance, so that no suspension can lose the jump.
pub(super) fn await_fix(
    frame: &mut Frame<'_>,
    trigger: &Trigger,
    thing: B256,
    subject: B256,
    deadline: u64,
) -> Result<()> {
    frame.charge(frame.rules().gas.timer_check)?;
    let key = Trigger::subject_key(frame, thing, subject)?;
    let slot = trigger.subject_slot(frame, key)?;
    store_names(frame, trigger, slot, thing, subject)?;
    put(frame, trigger, key, deadline)
}

/// Schedules the restart of the next parked timer, if there is one.
pub(super) fn unpark(frame: &mut Frame<'_>, trigger: &Trigger) -> Result<()> {
    if trigger.config.kind != TriggerKind::Silence || frame.load(THINGS_ADDRESS, trigger.shared_slot())?.is_zero() {
        return Ok(());
    }
    queue::push(frame, trigger.owner, timer(trigger, U256::ZERO))
}

/// Sets the timer for the period that follows the firing that is being delivered, or ends the trigger.
pub(super) fn schedule_next_period(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<()> {
    let delivered = Schedule::from_word(frame.load(THINGS_ADDRESS, trigger.shared_slot())?);
    let next = delivered.following(&trigger.config, frame.call().block_timestamp);
    let time = next.time(&trigger.config);
    if trigger.config.endTime != 0 && time >= trigger.config.endTime {
        trigger.outbox.dropped = next.missed;
        return trigger.end(frame);
    }
    frame.store(THINGS_ADDRESS, trigger.shared_slot(), next.word())?;
    put(frame, trigger, U256::ZERO, time)
}

/// Checks an expired timer. Returns the call that the trigger needs scheduled, which takes the timer's place in the queue.
pub(in crate::things) fn check_timer(frame: &mut Frame<'_>, timer: U256) -> Result<Option<ScheduledCall>> {
    let found = Trigger::find(frame, TRIGGER_ID.get(timer))?;
    // A failed message is still owed after the trigger has ended.
    let found = found.filter(|trigger| trigger.status != TriggerStatus::Ended || trigger.takes_messages);
    let Some(mut trigger) = found else { return Ok(None) };
    if trigger.takes_messages {
        Lane::check_timer(frame, &mut trigger, KEY.get(timer))?;
    } else if trigger.config.kind == TriggerKind::Silence {
        check_silence(frame, &mut trigger, KEY.get(timer))?;
    } else if trigger.config.kind == TriggerKind::Geofence {
        check_fence(frame, &mut trigger, KEY.get(timer))?;
    } else {
        let schedule = Schedule::from_word(frame.load(THINGS_ADDRESS, trigger.shared_slot())?);
        let time_ms = to_ms(schedule.time(&trigger.config));
        let firing = Firing { timeMs: time_ms, ..trigger.notice(frame, FiringKind::Triggered, 0) };
        trigger.outbox.dropped = schedule.missed;
        trigger.fire(frame, &firing)?;
    }
    let call = trigger.schedule();
    trigger.save(frame)?;
    Ok(call)
}

/// Moves a subject's timer to the end of the recovery from a halt, and returns whether it has. The subject's messages
/// may still be in a backlog.
fn waits_for_recovery(frame: &mut Frame<'_>, trigger: &Trigger, key: U256) -> Result<bool> {
    let recovered_at = Clock::load(frame)?.recovered_at;
    let is_recovering = frame.call().block_timestamp < recovered_at;
    if is_recovering {
        put(frame, trigger, key, recovered_at)?;
    }
    Ok(is_recovering)
}

fn check_fence(frame: &mut Frame<'_>, trigger: &mut Trigger, key: U256) -> Result<()> {
    if waits_for_recovery(frame, trigger, key)? {
        return Ok(());
    }
    let slot = trigger.subject_slot(frame, key)?;
    let [thing, subject] = load_names(frame, trigger, slot)?;
    step::expire_fence(frame, trigger, thing, subject)?.map_or(Ok(()), |firing| trigger.fire(frame, &firing))
}

fn check_silence(frame: &mut Frame<'_>, trigger: &mut Trigger, key: U256) -> Result<()> {
    trigger.catch_up(frame)?;
    if trigger.is_active() && !pay_for_check(frame, trigger)? {
        trigger.suspend(frame, SuspensionReason::Underfunded)?;
    }
    match (trigger.status, key.is_zero()) {
        (TriggerStatus::Active, false) => check_subject(frame, trigger, key),
        (TriggerStatus::Active, true) => restart_parked(frame, trigger),
        (TriggerStatus::Suspended, false) => park(frame, trigger, key),
        _ => Ok(()),
    }
}

/// Pays for the check of a timer, possibly on credit. Returns `false` if the trigger's owner cannot.
fn pay_for_check(frame: &mut Frame<'_>, trigger: &Trigger) -> Result<bool> {
    let wei = cost(frame.rules().gas.timer_check, frame.call().base_fee);
    if !frame.rules().features.owed_firings {
        let is_paid = balances::take(frame, trigger.owner, wei)?;
        return balances::pay_beneficiary(frame, if is_paid { wei } else { U256::ZERO }).map(|()| is_paid);
    }
    let mut arrears = Arrears::load(frame, trigger.owner)?;
    let paid = arrears.collect(frame, wei)?;
    balances::pay_beneficiary(frame, paid)?;
    Ok(arrears.has_credit(frame))
}

fn park(frame: &mut Frame<'_>, trigger: &Trigger, key: U256) -> Result<()> {
    let (slot, mut monitor) = load_monitor(frame, trigger, key)?;
    monitor.next_parked = frame.load(THINGS_ADDRESS, trigger.shared_slot())?;
    frame.store(THINGS_ADDRESS, slot, monitor.word())?;
    frame.store(THINGS_ADDRESS, trigger.shared_slot(), key)
}

fn restart_parked(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<()> {
    let key = frame.load(THINGS_ADDRESS, trigger.shared_slot())?;
    if key.is_zero() {
        return Ok(());
    }
    let (_, monitor) = load_monitor(frame, trigger, key)?;
    frame.store(THINGS_ADDRESS, trigger.shared_slot(), monitor.next_parked)?;
    check_subject(frame, trigger, key)?;
    unpark(frame, trigger)
}

fn check_subject(frame: &mut Frame<'_>, trigger: &mut Trigger, key: U256) -> Result<()> {
    if waits_for_recovery(frame, trigger, key)? {
        return Ok(());
    }
    let (slot, mut monitor) = load_monitor(frame, trigger, key)?;
    let check = monitor.check(&trigger.config, trigger.marks.resumed_at, frame.call().block_timestamp);
    frame.store(THINGS_ADDRESS, slot, monitor.word())?;
    match check {
        TimerCheck::Stop => Ok(()),
        TimerCheck::Wait(deadline) => put(frame, trigger, key, deadline),
        TimerCheck::Fire(deadline) => {
            let [thing, subject] = load_names(frame, trigger, slot)?;
            // Retiring an instance does not end the triggers of its fleet.
            if thing != trigger.config.thing && !Thing::at(frame, thing)?.is_registered() {
                monitor.cancel();
                return frame.store(THINGS_ADDRESS, slot, monitor.word());
            }
            let firing =
                Firing { thing, subject, timeMs: to_ms(deadline), ..trigger.notice(frame, FiringKind::Triggered, 0) };
            trigger.fire(frame, &firing)
        }
    }
}
