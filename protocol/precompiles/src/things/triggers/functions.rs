//! The ABI functions that create, delete, resume and query triggers.
use super::{
    changes,
    definition::{self, DEPOSIT_CALLS},
    failures::Counts,
    list::{Member, TriggerList, Watched},
    private,
    record::{Trigger, Watch},
    resumption, timers,
};
use crate::{
    Frame,
    error::not_authorized,
    semantics,
    things::{
        IThings::{self, SuspensionReason, TriggerFault, TriggerKind, TriggerStatus},
        Result, TRIGGER_COUNT, balances, custom,
        entry::{EntryKind, Thing},
        grants::WATCH_BIT,
        quotas,
    },
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

pub(in crate::things) fn trigger_deposit(_: &mut Frame<'_>, call: IThings::triggerDepositCall) -> Result<U256> {
    Ok(definition::deposit(&call.trigger, DEPOSIT_CALLS))
}

/// Checks that the fee cap covers the base fee. A lower cap would make the deposit too small to pay for notices.
fn check_fee_cap(frame: &Frame<'_>, config: &IThings::Trigger) -> Result<()> {
    if config.maxFeePerGas < u128::from(frame.call().base_fee) {
        return Err(custom(&IThings::InvalidTrigger { fault: TriggerFault::FeeCapTooLow }));
    }
    Ok(())
}

/// Checks that the caller may create this trigger, credits the value sent, and returns the trigger's ID.
pub(super) fn admit(frame: &mut Frame<'_>, config: &IThings::Trigger) -> Result<U256> {
    let owner = frame.call().caller;
    if !frame.has_code(owner)? {
        return Err(custom(&IThings::CallerIsNotContract {}));
    }
    balances::fund(frame, owner, frame.call().value)?;
    quotas::check_permission(frame, owner)?;
    definition::check(config, frame.rules())?;
    check_fee_cap(frame, config)?;
    if frame.rules().features.checked_readings
        && matches!(config.kind, TriggerKind::Threshold | TriggerKind::Sustained)
        && semantics::is_without_numbers(frame, config.model, config.property)?
    {
        return Err(custom(&IThings::InvalidTrigger { fault: TriggerFault::NotNumeric }));
    }
    let id = frame.load(THINGS_ADDRESS, TRIGGER_COUNT)?.saturating_add(U256::ONE);
    frame.store(THINGS_ADDRESS, TRIGGER_COUNT, id)?;
    Ok(id)
}

/// Reserves the deposit of an admitted trigger, and stores its definition.
pub(super) fn store(frame: &mut Frame<'_>, id: U256, config: IThings::Trigger, watches: Vec<Watch>) -> Result<Trigger> {
    let owner = frame.call().caller;
    balances::reserve(frame, owner, definition::deposit(&config, DEPOSIT_CALLS))?;
    frame.emit(THINGS_ADDRESS, &IThings::TriggerCreated { triggerId: id, thing: config.thing, owner })?;
    Trigger::create(frame, id, config, watches)
}

pub(in crate::things) fn create_trigger(frame: &mut Frame<'_>, call: IThings::createTriggerCall) -> Result<U256> {
    let config = call.trigger;
    let id = admit(frame, &config)?;
    // The only public messages of a private stream are its commitments, which have no mapping and no readings.
    // A trigger must ask for them, because a gateway's heartbeats would hide the silence of its devices.
    let is_on_commitments =
        config.otherThing == config.thing && definition::matches_messages(&config) && config.mappingId.is_zero();
    if !is_on_commitments && private::first_stream(frame, &config)?.is_some() {
        return private::create_admitted(frame, id, config, Default::default());
    }
    create_public(frame, id, config)?.save(frame)?;
    Ok(id)
}

pub(in crate::things) fn create_message_trigger(
    frame: &mut Frame<'_>,
    call: IThings::createMessageTriggerCall,
) -> Result<U256> {
    let config = call.trigger;
    let id = admit(frame, &config)?;
    let is_on_messages = config.kind == TriggerKind::Published && config.property.is_zero() && config.maxPending == 0;
    if !is_on_messages || private::first_stream(frame, &config)?.is_some() {
        return Err(custom(&IThings::InvalidTrigger { fault: TriggerFault::NotOnMessages }));
    }
    let mut trigger = create_public(frame, id, config)?;
    trigger.takes_messages = true;
    trigger.save(frame)?;
    Ok(id)
}

/// Adds an admitted trigger to the lists of its things, and starts its timer. The caller saves it.
fn create_public(frame: &mut Frame<'_>, id: U256, config: IThings::Trigger) -> Result<Trigger> {
    let owner = frame.call().caller;
    let names = definition::things(&config);
    let mut watches = Vec::new();
    let mut is_on_fleet = false;
    for name in &names {
        let mut thing = if *name == config.thing { Thing::load_any(frame, *name)? } else { Thing::load(frame, *name)? };
        if thing.fleet() == Some(config.thing) {
            return Err(custom(&IThings::InvalidTrigger { fault: TriggerFault::SameThing }));
        }
        is_on_fleet = thing.kind() == EntryKind::Fleet;
        watches.push(watch(frame, *name, &mut thing, Member { id, owner })?);
    }
    let mut trigger = store(frame, id, config, watches)?;
    trigger.marks.skipped_seen = trigger.list_counters(frame)?.skipped;
    timers::start(frame, &mut trigger, is_on_fleet)?;
    Ok(trigger)
}

/// Adds a new trigger to a thing's list.
fn watch(frame: &mut Frame<'_>, name: B256, thing: &mut Thing, member: Member) -> Result<Watch> {
    if !thing.allows(frame, member.owner, WATCH_BIT)? {
        return Err(not_authorized(member.owner));
    }
    let watched = Watched::new(name, thing);
    let place = TriggerList::load(frame, watched)?.add(frame, member)?;
    thing.set_has_triggers(frame, true)?;
    if thing.kind() == EntryKind::Instance {
        changes::add_instance_trigger(frame, thing, member.id)?;
    }
    Ok(Watch { thing: watched, place, revision: changes::inherited_revision(frame, thing)? })
}

pub(in crate::things) fn delete_trigger(
    frame: &mut Frame<'_>,
    call: IThings::deleteTriggerCall,
) -> Result<IThings::deleteTriggerReturn> {
    let mut trigger = Trigger::load(frame, call.triggerId)?;
    trigger.log_status(frame)?;
    if trigger.owner == frame.call().caller {
        // This succeeds for an ended trigger too, so that a thing's owner cannot make a contract's cleanup revert.
        if trigger.status != TriggerStatus::Ended {
            trigger.end(frame)?;
            trigger.is_log_pending = true;
        }
        trigger.discard_queue(frame)?;
        if frame.rules().features.owed_firings {
            Counts::default().store(frame, &trigger)?;
        }
    } else {
        check_thing_owner_may_delete(frame, &trigger)?;
        trigger.end_with_notice(frame)?;
    }
    trigger.commit(frame)?;
    Ok(IThings::deleteTriggerReturn {})
}

fn check_thing_owner_may_delete(frame: &mut Frame<'_>, trigger: &Trigger) -> Result<()> {
    let caller = frame.call().caller;
    let mut owned = trigger.things(frame)?.unwrap_or_default();
    owned.retain(|thing| thing.owner() == caller);
    if owned.is_empty() {
        return Err(not_authorized(caller));
    }
    if trigger.status == TriggerStatus::Ended {
        return Err(custom(&IThings::TriggerEnded { triggerId: trigger.id }));
    }
    for thing in owned {
        let until = thing.bound_until(frame, trigger.owner)?;
        if until != 0 {
            return Err(custom(&IThings::Bound { until }));
        }
    }
    Ok(())
}

pub(in crate::things) fn resume_trigger(
    frame: &mut Frame<'_>,
    call: IThings::resumeTriggerCall,
) -> Result<IThings::resumeTriggerReturn> {
    let mut trigger = Trigger::load(frame, call.triggerId)?;
    let id = trigger.id;
    let owner = trigger.owner;
    balances::fund(frame, owner, frame.call().value)?;

    if frame.rules().features.owed_firings && trigger.status != TriggerStatus::Suspended {
        if trigger.outbox.is_paused() && (trigger.is_active() || trigger.outbox.len() > 0) {
            resumption::end_pause(frame, &mut trigger)?;
            return Ok(IThings::resumeTriggerReturn {});
        }
        // Funding has resumed the trigger, which a caller that funds first cannot know.
        if trigger.is_active() && trigger.reason == SuspensionReason::Underfunded {
            return Ok(IThings::resumeTriggerReturn {});
        }
    }
    if trigger.is_active() {
        return Err(custom(&IThings::TriggerNotSuspended { triggerId: id }));
    }
    let Some(things) = trigger.things(frame)?.filter(|_| trigger.status == TriggerStatus::Suspended) else {
        return Err(custom(&IThings::TriggerEnded { triggerId: id }));
    };
    if !trigger.may_watch(frame, &things)? || !quotas::may_run(frame, owner)? {
        return Err(not_authorized(owner));
    }
    check_fee_cap(frame, &trigger.config)?;
    resumption::pay(frame, &mut trigger)?;

    // A suspension that has not been logged yet must precede the resumption in the logs.
    trigger.log_status(frame)?;
    trigger.resume(frame)?;
    trigger.save(frame)?;
    timers::unpark(frame, &trigger)?;
    frame.emit(THINGS_ADDRESS, &IThings::TriggerResumed { triggerId: id })?;
    Ok(IThings::resumeTriggerReturn {})
}

pub(in crate::things) fn funded_calls(frame: &mut Frame<'_>, id: U256) -> Result<u64> {
    let trigger = Trigger::load(frame, id)?;
    let (free, _) = balances::load(frame, trigger.owner)?;
    Ok(free.checked_div(trigger.call_cost(frame)?).unwrap_or(U256::MAX).saturating_to())
}

pub(in crate::things) fn trigger_of(
    frame: &mut Frame<'_>,
    call: IThings::triggerOfCall,
) -> Result<IThings::triggerOfReturn> {
    let trigger = Trigger::load(frame, call.triggerId)?;
    Ok(IThings::triggerOfReturn {
        owner: trigger.owner,
        status: trigger.public_status(),
        firings: trigger.outbox.firings,
        pending_: trigger.outbox.len().try_into().unwrap_or(u32::MAX),
        trigger: trigger.config,
    })
}
