//! Creates, deletes and resumes triggers.
use super::{
    Trigger,
    evaluate::{ENCOUNTERS_KEY, Generation, POSITIONS_KEY, watchers_slot},
    record::TriggerState,
    schedule,
};
use crate::{
    Frame,
    error::{limit_exceeded, not_authorized},
    slots::offset,
    things::{
        IThings::{self, TriggerFault, TriggerKind},
        Result, TRIGGER_COUNT, TrustLevel, balances, custom,
        entry::{EntryKind, Thing, WATCH_BIT},
        quotas, shares, wheel,
    },
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::{
    CALLBACK_GAS_MAX, RADIUS_METERS_MAX, THINGS_ADDRESS, TRIGGER_INTERVAL_SECONDS_MIN, WATCHERS_MAX,
};
use pervade_contracts::IPrecompile::Limit;

pub(in crate::things) fn create_trigger(frame: &mut Frame<'_>, call: IThings::createTriggerCall) -> Result<U256> {
    create(frame, call.trigger, TrustLevel::None)
}

pub(in crate::things) fn create_trigger_with_trust_level(
    frame: &mut Frame<'_>,
    call: IThings::createTriggerWithTrustLevelCall,
) -> Result<U256> {
    create(frame, call.trigger, call.minimum)
}

pub(in crate::things) fn trigger_trust_level_of(
    frame: &mut Frame<'_>,
    call: IThings::triggerTrustLevelOfCall,
) -> Result<TrustLevel> {
    Ok(Trigger::load(frame, call.triggerId)?.minimum())
}

fn create(frame: &mut Frame<'_>, definition: IThings::Trigger, minimum: TrustLevel) -> Result<U256> {
    let owner = frame.call().caller;
    if !frame.has_code(owner)? {
        return Err(custom(&IThings::CallerIsNotContract {}));
    }
    balances::fund(frame, owner, frame.call().value)?;
    quotas::check_permission(frame, owner)?;
    check(frame, &definition)?;
    let id = frame.load(THINGS_ADDRESS, TRIGGER_COUNT)?.saturating_add(U256::ONE);
    frame.store(THINGS_ADDRESS, TRIGGER_COUNT, id)?;
    let mut generations = Vec::new();
    for (thing, key) in watcher_lists(&definition) {
        let mut found = match definition.kind {
            TriggerKind::Threshold | TriggerKind::Published => Thing::load_any(frame, thing)?,
            _ => Thing::load(frame, thing)?,
        };
        if !found.allows(frame, owner, WATCH_BIT)? {
            return Err(not_authorized(owner));
        }
        if found.kind() == EntryKind::Fleet {
            found.set_watched(frame)?;
        }
        join(frame, (thing, found.generation()), key, (id, owner))?;
        generations.push(found.generation());
    }
    let generation = |index: usize| generations.get(index).copied().unwrap_or_default();
    let mut trigger = Trigger::create(frame, id, owner, (&definition, minimum), (generation(0), generation(1)))?;
    let now = frame.call().block_timestamp;
    // A time in the past is due in the next block, because the timer wheel advances at the start of a block.
    schedule(frame, &mut trigger, now)?;
    frame.emit(THINGS_ADDRESS, &IThings::TriggerCreated { triggerId: id, thing: definition.thing, owner })?;
    Ok(id)
}

fn check(frame: &mut Frame<'_>, definition: &IThings::Trigger) -> Result<()> {
    let exceeded = |limit, maximum: u64| Err(limit_exceeded(limit, maximum));
    let invalid = |fault| Err(custom(&IThings::InvalidTrigger { fault }));
    if definition.actionGas > CALLBACK_GAS_MAX {
        return exceeded(Limit::CallbackGas, CALLBACK_GAS_MAX.into());
    }
    if definition.actionGas == 0 || definition.action.is_zero() {
        return invalid(TriggerFault::MissingAction);
    }
    match definition.kind {
        TriggerKind::AtTime | TriggerKind::Every => {
            if definition.firstTime > wheel::TIME_MAX {
                return exceeded(Limit::TriggerTime, wheel::TIME_MAX);
            }
            if definition.kind == TriggerKind::Every && definition.interval < TRIGGER_INTERVAL_SECONDS_MIN {
                return invalid(TriggerFault::MissingInterval);
            }
        }
        TriggerKind::Colocated if definition.radiusMeters > RADIUS_METERS_MAX => {
            return exceeded(Limit::RadiusMeters, RADIUS_METERS_MAX.into());
        }
        TriggerKind::Colocated | TriggerKind::Encountered if definition.thing == definition.otherThing => {
            return invalid(TriggerFault::SameThing);
        }
        TriggerKind::Threshold if definition.property.is_zero() || definition.hysteresis.bit(255) => {
            return invalid(TriggerFault::MalformedThreshold);
        }
        _ => {}
    }
    if frame.call().block_timestamp > wheel::TIME_MAX {
        return exceeded(Limit::TriggerTime, wheel::TIME_MAX);
    }
    Ok(())
}

/// Returns each thing that a trigger watches, with the key of its watcher list.
fn watcher_lists(definition: &IThings::Trigger) -> Vec<(B256, (B256, B256))> {
    match definition.kind {
        TriggerKind::Threshold | TriggerKind::Published => {
            let model = if definition.property.is_zero() { B256::ZERO } else { definition.model };
            vec![(definition.thing, (model, definition.property))]
        }
        TriggerKind::Colocated => vec![(definition.thing, POSITIONS_KEY), (definition.otherThing, POSITIONS_KEY)],
        TriggerKind::Encountered => vec![(definition.thing, ENCOUNTERS_KEY), (definition.otherThing, ENCOUNTERS_KEY)],
        _ => Vec::new(),
    }
}

/// Returns the things that a trigger watches, with the generations that it was created for.
fn watched(frame: &mut Frame<'_>, trigger: &Trigger) -> Result<Vec<Generation>> {
    let (generation, other) = trigger.generations(frame)?;
    Ok(match trigger.kind() {
        TriggerKind::AtTime | TriggerKind::Every | TriggerKind::__Invalid => Vec::new(),
        TriggerKind::Threshold | TriggerKind::Published => vec![(trigger.thing(frame)?, generation)],
        TriggerKind::Colocated | TriggerKind::Encountered => {
            vec![(trigger.thing(frame)?, generation), (trigger.other_thing(frame)?, other)]
        }
    })
}

/// Returns whether the watched things still have the same generation and the trigger's owner may still watch them.
pub(super) fn is_permitted(frame: &mut Frame<'_>, trigger: &Trigger) -> Result<bool> {
    for (thing, generation) in watched(frame, trigger)? {
        let found = Thing::at(frame, thing)?;
        if !found.is_registered()
            || found.generation() != generation
            || !found.allows(frame, trigger.owner(), WATCH_BIT)?
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the slot that counts an account's triggers in a watcher list.
fn count_slot(frame: &mut Frame<'_>, list: U256, owner: Address) -> Result<U256> {
    frame.mapping_of_account(offset(list, 1), owner)
}

fn join(frame: &mut Frame<'_>, generation: Generation, key: (B256, B256), (id, owner): (U256, Address)) -> Result<()> {
    let slot = watchers_slot(frame, generation, key)?;
    let count: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
    let own_slot = count_slot(frame, slot, owner)?;
    let own: u64 = frame.load(THINGS_ADDRESS, own_slot)?.saturating_to();
    shares::check(own, count, WATCHERS_MAX, Limit::PropertyTriggers)?;
    let first = frame.elements(slot)?;
    frame.store(THINGS_ADDRESS, offset(first, count), id)?;
    frame.store(THINGS_ADDRESS, slot, U256::from(count.saturating_add(1)))?;
    frame.store(THINGS_ADDRESS, own_slot, U256::from(own.saturating_add(1)))
}

fn leave(frame: &mut Frame<'_>, generation: Generation, key: (B256, B256), (id, owner): (U256, Address)) -> Result<()> {
    let slot = watchers_slot(frame, generation, key)?;
    let count: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
    let first = frame.elements(slot)?;
    let last = offset(first, count.saturating_sub(1));
    for index in 0..count {
        let at = offset(first, index);
        if frame.load(THINGS_ADDRESS, at)? == id {
            let moved = frame.load(THINGS_ADDRESS, last)?;
            frame.store(THINGS_ADDRESS, at, moved)?;
            frame.store(THINGS_ADDRESS, last, U256::ZERO)?;
            frame.store(THINGS_ADDRESS, slot, U256::from(count.saturating_sub(1)))?;
            let own_slot = count_slot(frame, slot, owner)?;
            let own = frame.load(THINGS_ADDRESS, own_slot)?;
            return frame.store(THINGS_ADDRESS, own_slot, own.saturating_sub(U256::ONE));
        }
    }
    Ok(())
}

/// Loads a trigger that the caller may delete, as the owner of the trigger or of a thing that it watches.
fn load_deletable(frame: &mut Frame<'_>, id: U256) -> Result<Trigger> {
    let trigger = Trigger::load(frame, id)?;
    let caller = frame.call().caller;
    if trigger.owner() == caller {
        return Ok(trigger);
    }
    for (thing, _) in watched(frame, &trigger)? {
        let found = Thing::at(frame, thing)?;
        if found.is_registered() && found.owner() == caller {
            return Ok(trigger);
        }
    }
    Err(not_authorized(caller))
}

pub(in crate::things) fn delete_trigger(
    frame: &mut Frame<'_>,
    call: IThings::deleteTriggerCall,
) -> Result<IThings::deleteTriggerReturn> {
    let mut trigger = load_deletable(frame, call.triggerId)?;
    if trigger.state() == TriggerState::Done {
        return Err(custom(&IThings::TriggerEnded { triggerId: trigger.id }));
    }
    end(frame, &mut trigger)?;
    frame.emit(THINGS_ADDRESS, &IThings::TriggerDeleted { triggerId: call.triggerId })?;
    Ok(IThings::deleteTriggerReturn {})
}

/// Removes a trigger from its watcher lists permanently.
pub(super) fn end(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<()> {
    let lists = watcher_lists(&trigger.to_abi(frame)?);
    for (thing, (_, key)) in watched(frame, trigger)?.into_iter().zip(lists) {
        leave(frame, thing, key, (trigger.id, trigger.owner()))?;
    }
    trigger.set_state(frame, TriggerState::Done)
}

pub(in crate::things) fn resume_trigger(
    frame: &mut Frame<'_>,
    call: IThings::resumeTriggerCall,
) -> Result<IThings::resumeTriggerReturn> {
    let mut trigger = Trigger::load(frame, call.triggerId)?;
    let value = frame.call().value;
    balances::fund(frame, trigger.owner(), value)?;
    if trigger.state() != TriggerState::Suspended {
        return Err(custom(&IThings::TriggerNotSuspended { triggerId: trigger.id }));
    }
    if !is_permitted(frame, &trigger)? {
        return Err(not_authorized(trigger.owner()));
    }
    trigger.set_state(frame, TriggerState::Armed)?;
    let now = frame.call().block_timestamp;
    schedule(frame, &mut trigger, now)?;
    Ok(IThings::resumeTriggerReturn {})
}

pub(in crate::things) fn trigger_of(
    frame: &mut Frame<'_>,
    call: IThings::triggerOfCall,
) -> Result<IThings::triggerOfReturn> {
    let trigger = Trigger::load(frame, call.triggerId)?;
    Ok(IThings::triggerOfReturn {
        owner: trigger.owner(),
        trigger: trigger.to_abi(frame)?,
        firings: trigger.firings(frame)?,
        suspended: trigger.state() == TriggerState::Suspended,
    })
}
