//! Setting triggers, taking them back, and waking those that slept.
use super::{
    Trigger,
    evaluate::{ENCOUNTERS_KEY, Generation, POSITIONS_KEY, watchers_slot},
    record::State,
    schedule,
};
use crate::{
    Frame, PrecompileError,
    slots::offset,
    things::{
        IThings::{self, TriggerKind},
        Result, TRIGGER_COUNT, Voucher, balances, custom,
        entry::{Kind, Thing, WATCH_BIT},
        quotas, shares, wheel,
    },
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::{
    CALLBACK_GAS_MAX, RADIUS_METRES_MAX, THINGS_ADDRESS, TRIGGER_INTERVAL_SECONDS_MIN, WATCHERS_MAX,
};

pub(in crate::things) fn watch(frame: &mut Frame<'_>, call: IThings::watchCall) -> Result<U256> {
    set(frame, call.trigger, Voucher::None)
}

pub(in crate::things) fn watch_vouched(frame: &mut Frame<'_>, call: IThings::watchVouchedCall) -> Result<U256> {
    set(frame, call.trigger, call.least)
}

pub(in crate::things) fn least_voucher_of(frame: &mut Frame<'_>, call: IThings::leastVoucherOfCall) -> Result<Voucher> {
    Ok(Trigger::load(frame, call.triggerId)?.least())
}

fn set(frame: &mut Frame<'_>, of: IThings::Trigger, least: Voucher) -> Result<U256> {
    let owner = frame.call().caller;
    if !frame.has_code(owner)? {
        return Err(custom(&IThings::CallerIsNotContract {}));
    }
    balances::fund(frame, owner, frame.call().value)?;
    quotas::check_permission(frame, owner)?;
    check(frame, &of)?;
    let id = frame.load(THINGS_ADDRESS, TRIGGER_COUNT)?.saturating_add(U256::ONE);
    frame.store(THINGS_ADDRESS, TRIGGER_COUNT, id)?;
    let mut generations = Vec::new();
    for (thing, key) in wakers(&of) {
        let mut found = match of.kind {
            TriggerKind::Threshold | TriggerKind::Published => Thing::load_any(frame, thing)?,
            _ => Thing::load(frame, thing)?,
        };
        if !found.allows(frame, owner, WATCH_BIT)? {
            return Err(custom(&IThings::NotAuthorized { caller: owner }));
        }
        if found.kind() == Kind::Fleet {
            found.set_watched(frame)?;
        }
        join(frame, (thing, found.generation()), key, (id, owner))?;
        generations.push(found.generation());
    }
    let generation = |place: usize| generations.get(place).copied().unwrap_or_default();
    let mut trigger = Trigger::create(frame, id, owner, (&of, least), (generation(0), generation(1)))?;
    let now = frame.call().block_timestamp;
    // A time that has passed is due at once; the wheel turns at the start of a block.
    schedule(frame, &mut trigger, now)?;
    frame.emit(THINGS_ADDRESS, &IThings::Watched { triggerId: id, thing: of.thing, owner })?;
    Ok(id)
}

fn check(frame: &mut Frame<'_>, of: &IThings::Trigger) -> Result<()> {
    let exceeded = |what: &str, limit: u64| {
        Err(custom(&IThings::LimitExceeded { what: what.to_owned(), limit: U256::from(limit) }))
    };
    let refuse = |reason: &str| Err(PrecompileError::reason(reason));
    if of.actionGas > CALLBACK_GAS_MAX {
        return exceeded("actionGas", CALLBACK_GAS_MAX.into());
    }
    if of.actionGas == 0 || of.action.is_zero() {
        return refuse("an action has a selector and gas");
    }
    match of.kind {
        TriggerKind::AtTime | TriggerKind::Every => {
            if of.firstTime > wheel::TIME_MAX {
                return exceeded("firstTime", wheel::TIME_MAX);
            }
            if of.kind == TriggerKind::Every && of.interval < TRIGGER_INTERVAL_SECONDS_MIN {
                return refuse("Every needs an interval");
            }
        }
        TriggerKind::Colocated if of.radiusMetres > RADIUS_METRES_MAX => {
            return exceeded("radiusMetres", RADIUS_METRES_MAX.into());
        }
        TriggerKind::Colocated | TriggerKind::Encountered if of.thing == of.otherThing => {
            return refuse("a thing does not meet itself");
        }
        TriggerKind::Threshold if of.property.is_zero() || of.hysteresis.bit(255) => {
            return refuse("Threshold needs a property, and a hysteresis below 2^255");
        }
        _ => {}
    }
    if frame.call().block_timestamp > wheel::TIME_MAX {
        return exceeded("time", wheel::TIME_MAX);
    }
    Ok(())
}

/// The things, and the lists of theirs, that wake a trigger.
fn wakers(of: &IThings::Trigger) -> Vec<(B256, (B256, B256))> {
    match of.kind {
        TriggerKind::Threshold | TriggerKind::Published => {
            let model = if of.property.is_zero() { B256::ZERO } else { of.model };
            vec![(of.thing, (model, of.property))]
        }
        TriggerKind::Colocated => vec![(of.thing, POSITIONS_KEY), (of.otherThing, POSITIONS_KEY)],
        TriggerKind::Encountered => vec![(of.thing, ENCOUNTERS_KEY), (of.otherThing, ENCOUNTERS_KEY)],
        _ => Vec::new(),
    }
}

/// The things that a trigger watches, in the generations that it was set for.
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

/// Whether a trigger's owner may still watch what it watches: the same generations, with a grant that holds.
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

/// How many of a list's triggers are an account's.
fn count_slot(frame: &mut Frame<'_>, list: U256, owner: Address) -> Result<U256> {
    frame.mapping_of_account(offset(list, 1), owner)
}

fn join(frame: &mut Frame<'_>, of: Generation, key: (B256, B256), (id, owner): (U256, Address)) -> Result<()> {
    let slot = watchers_slot(frame, of, key)?;
    let count: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
    let own_slot = count_slot(frame, slot, owner)?;
    let own: u64 = frame.load(THINGS_ADDRESS, own_slot)?.saturating_to();
    shares::check(own, count, WATCHERS_MAX, "triggers of the property")?;
    let first = frame.elements(slot)?;
    frame.store(THINGS_ADDRESS, offset(first, count), id)?;
    frame.store(THINGS_ADDRESS, slot, U256::from(count.saturating_add(1)))?;
    frame.store(THINGS_ADDRESS, own_slot, U256::from(own.saturating_add(1)))
}

fn leave(frame: &mut Frame<'_>, of: Generation, key: (B256, B256), (id, owner): (U256, Address)) -> Result<()> {
    let slot = watchers_slot(frame, of, key)?;
    let count: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
    let first = frame.elements(slot)?;
    let last = offset(first, count.saturating_sub(1));
    for place in 0..count {
        let at = offset(first, place);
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

/// A trigger, if the caller may take it back: who set it, and whoever owns a thing that it watches.
fn load_to_end(frame: &mut Frame<'_>, id: U256) -> Result<Trigger> {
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
    Err(custom(&IThings::NotAuthorized { caller }))
}

pub(in crate::things) fn unwatch(frame: &mut Frame<'_>, call: IThings::unwatchCall) -> Result<IThings::unwatchReturn> {
    let mut trigger = load_to_end(frame, call.triggerId)?;
    if trigger.state() == State::Done {
        return Err(PrecompileError::reason("the trigger is over"));
    }
    end(frame, &mut trigger)?;
    frame.emit(THINGS_ADDRESS, &IThings::Unwatched { triggerId: call.triggerId })?;
    Ok(IThings::unwatchReturn {})
}

/// Takes a trigger off the lists that wake it, for good.
pub(super) fn end(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<()> {
    let lists = wakers(&trigger.to_abi(frame)?);
    for (thing, (_, key)) in watched(frame, trigger)?.into_iter().zip(lists) {
        leave(frame, thing, key, (trigger.id, trigger.owner()))?;
    }
    trigger.set_state(frame, State::Done)
}

pub(in crate::things) fn wake(frame: &mut Frame<'_>, call: IThings::wakeCall) -> Result<IThings::wakeReturn> {
    let mut trigger = Trigger::load(frame, call.triggerId)?;
    let value = frame.call().value;
    balances::fund(frame, trigger.owner(), value)?;
    if trigger.state() != State::Asleep {
        return Err(PrecompileError::reason("the trigger does not sleep"));
    }
    if !is_permitted(frame, &trigger)? {
        return Err(custom(&IThings::NotAuthorized { caller: trigger.owner() }));
    }
    trigger.set_state(frame, State::Armed)?;
    let now = frame.call().block_timestamp;
    schedule(frame, &mut trigger, now)?;
    Ok(IThings::wakeReturn {})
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
        asleep: trigger.state() == State::Asleep,
    })
}
