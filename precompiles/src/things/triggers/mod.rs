//! Triggers, which call a contract at a given time or when observations meet a condition.
//!
//! ```text
//! Trigger at keccak256(id . 2):
//!   +0   bits 0-159 owner, 160 kind (8), 168 comparison (8), 176 exponent (8), 184 state (8), 192 minimum trust level (8)
//!   +1 thing, +2 other thing, +3 model, +4 property, +5 threshold, +6 hysteresis
//!   +7   bits 0-31 radius, 32-95 maxAge, 96-159 firstTime, 160-223 interval
//!   +8   bits 0-31 action, 32-63 actionGas, 64-95 maxFirings, 96-127 firings, 128-255 maxFeePerGas
//!   +9   bits 0-63 last firing (Unix seconds), 64-127 next scheduled time (0: none), 128-191 generation of the thing,
//!        192-255 generation of the other thing
//!   +10  number of the observation that fired it, +11 bits 0-7 its exponent, 8-71 its time (Unix ms); for an encounter,
//!        72-135 time of the report by `thing`, 136-199 time of the report by the other thing (Unix ms)
//!   +12  thing that fired it, +13 the other thing
//! A trigger on a fleet has a state for each instance at keccak256(item . 2). The item has the trigger's ID in bits 0-63,
//! and bits 64-247 of keccak256(thing . generation):
//!   +0   bits 0-63 last firing (Unix seconds), 184-191 state (0: armed)
//!   +10 to +13 as above
//! Watchers at keccak256(property . keccak256(model . keccak256(generation . keccak256(thing . 10)))):
//!   +0 uint256[] IDs, +1 mapping(address owner => uint256 number of its triggers)
//! Positions at keccak256(generation . keccak256(thing . 11)): +0 number, +1 bits 0-63 Unix ms, 64-71 trust level
//! Encounters at keccak256(other . keccak256(generation . keccak256(thing . 12))): bits 0-63 Unix ms at which `thing`
//!   reported encountering `other`, 64-71 trust level
//! ```
//!
//! A trigger is bound to the generations of the things that it watches, and is evaluated only while its owner may watch
//! them. It does not fire again while its action is queued. On a fleet, this applies to each instance separately.
mod evaluate;
mod lifecycle;
mod record;

pub(super) use evaluate::published;
pub use evaluate::{ReportingThing, observe};
pub(super) use lifecycle::{
    create_trigger, create_trigger_with_trust_level, delete_trigger, resume_trigger, trigger_of, trigger_trust_level_of,
};
pub(super) use record::Trigger;

use super::{
    Result,
    queue::{self, ScheduledCall},
    wheel,
};
use crate::Frame;
use alloy_primitives::{I256, U256};
use alloy_sol_types::SolValue;
use record::{Cause, TriggerState};

/// Returns the trigger if it is armed and still scheduled for `time`. A rescheduled trigger is in another bucket.
pub(super) fn due_at(frame: &mut Frame<'_>, id: U256, time: u64) -> Result<Option<Trigger>> {
    let Some(trigger) = Trigger::find(frame, id)? else { return Ok(None) };
    let is_due = trigger.state() == TriggerState::Armed && trigger.scheduled(frame)? == time;
    Ok(is_due.then_some(trigger))
}

/// Fires a timed trigger whose action runs in this block.
pub(super) fn fire_at(frame: &mut Frame<'_>, id: U256, time: u64) -> Result<()> {
    let Some(mut trigger) = due_at(frame, id, time)? else { return Ok(()) };
    trigger.set_scheduled(frame, 0)?;
    trigger.set_cause(frame, &Cause { time_ms: time.saturating_mul(1_000), ..Cause::default() })?;
    trigger.set_state(frame, TriggerState::Queued)
}

/// Suspends a queued trigger whose owner cannot pay for the action.
pub(super) fn suspend(frame: &mut Frame<'_>, id: U256) -> Result<()> {
    match Trigger::queued(frame, id)? {
        Some(mut trigger) => trigger.set_state(frame, TriggerState::Suspended),
        None => Ok(()),
    }
}

/// Stores the cause of a firing and queues the action.
pub(super) fn fire(frame: &mut Frame<'_>, trigger: &mut Trigger, cause: &Cause) -> Result<()> {
    trigger.set_cause(frame, cause)?;
    trigger.set_state(frame, TriggerState::Queued)?;
    queue::push(frame, trigger.owner(), trigger.item())
}

/// The gas limit and calldata of a trigger's action.
pub(super) struct Action {
    pub(super) gas: u32,
    pub(super) input: Vec<u8>,
}

/// Builds the call for a queued trigger's action.
pub(super) fn action(frame: &mut Frame<'_>, trigger: &Trigger) -> Result<Action> {
    let Cause { things, number, exponent, time_ms, .. } = trigger.cause(frame)?;
    let mut input = trigger.action(frame)?.to_vec();
    let exponent = I256::try_from(exponent).unwrap_or_default();
    input.extend((trigger.id, things.0, things.1, number, exponent, U256::from(time_ms)).abi_encode_params());
    Ok(Action { gas: trigger.action_gas(frame)?, input })
}

/// Suspends, ends or re-arms a trigger after its action has run or could not be paid for.
pub(super) fn settle(frame: &mut Frame<'_>, trigger: &mut Trigger, suspended: bool) -> Result<()> {
    let now = frame.call().block_timestamp;
    if suspended {
        return trigger.set_state(frame, TriggerState::Suspended);
    }
    trigger.count_firing(frame, now)?;
    if trigger.is_over(frame)? {
        return lifecycle::end(frame, trigger);
    }
    let rearms = trigger.rearms_at_once();
    trigger.set_state(frame, if rearms { TriggerState::Armed } else { TriggerState::Fired })?;
    schedule(frame, trigger, now)
}

/// Puts a timed trigger into the timer wheel for its next time after `now`. Missed firings are merged into one.
pub(super) fn schedule(frame: &mut Frame<'_>, trigger: &mut Trigger, now: u64) -> Result<()> {
    let Some(next) = trigger.next_time(frame, now)? else { return Ok(()) };
    if next > wheel::TIME_MAX {
        return Ok(());
    }
    trigger.set_scheduled(frame, next)?;
    wheel::put(frame, next, trigger.owner(), ScheduledCall::Trigger(trigger.id))
}
