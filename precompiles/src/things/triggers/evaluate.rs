//! Evaluates the triggers that watch a thing against its observations.
//!
//! The sender of the transaction pays the gas for each evaluation, and the trigger's owner reimburses the sender.
use super::{
    Trigger, fire,
    lifecycle::is_permitted,
    record::{Cause, TriggerState},
};
use crate::{
    Frame,
    slots::{Field, offset},
    things::{
        ENCOUNTERS,
        IThings::{self, Comparison, TriggerKind},
        POSITIONS, Result, TrustLevel, WATCHERS, balances,
        entry::{Thing, WATCH_BIT},
        geodesy::Position,
        observations::Observation,
    },
};
use alloy_primitives::{Address, B256, I256, U256};
use num_bigint::{BigInt, Sign};
use pervade_chainspec::params::{EVALUATION_GAS, THINGS_ADDRESS};

/// The key of the triggers that watch all messages of a thing.
const ANY_KEY: (B256, B256) = (B256::ZERO, B256::ZERO);
/// The key of the triggers that watch a thing's position.
pub(super) const POSITIONS_KEY: (B256, B256) = (B256::ZERO, B256::with_last_byte(1));
/// The key of the triggers that watch a thing's encounters.
pub(super) const ENCOUNTERS_KEY: (B256, B256) = (B256::ZERO, B256::with_last_byte(2));

/// A thing's name and generation. Triggers and observations apply to one generation only.
pub(super) type Generation = (B256, u64);

/// The thing that reported the observations being evaluated.
#[derive(Debug, Clone, Copy)]
pub struct ReportingThing {
    name: B256,
    entry: Thing,
}

impl ReportingThing {
    /// Loads the registered thing with this name.
    ///
    /// # Errors
    /// Returns an error if no such thing is registered.
    pub fn load(frame: &mut Frame<'_>, name: B256) -> Result<Self> {
        Ok(Self::new(name, Thing::load(frame, name)?))
    }

    pub(in crate::things) const fn new(name: B256, entry: Thing) -> Self {
        Self { name, entry }
    }

    fn generation(&self) -> Generation {
        (self.name, self.entry.generation())
    }
}

/// Returns the slot for a thing's generation in a mapping that is keyed by thing and generation.
fn of_generation(frame: &mut Frame<'_>, table: U256, (thing, generation): Generation) -> Result<U256> {
    let of_thing = frame.mapping(table, thing)?;
    frame.mapping_of(of_thing, U256::from(generation))
}

/// Returns the slot of the watcher list for a model and property, or for one of the keys above.
pub(super) fn watchers_slot(
    frame: &mut Frame<'_>,
    generation: Generation,
    (model, property): (B256, B256),
) -> Result<U256> {
    let of_thing = of_generation(frame, WATCHERS, generation)?;
    let of_model = frame.mapping(of_thing, model)?;
    frame.mapping(of_model, property)
}

/// Evaluates the triggers that fire on every accepted message.
pub(in crate::things) fn published(
    frame: &mut Frame<'_>,
    reporter: &ReportingThing,
    observed_at_ms: u64,
    trust_level: TrustLevel,
) -> Result<()> {
    evaluate_list(frame, reporter, ANY_KEY, trust_level, |_, _| {
        Ok(Some(Cause { time_ms: observed_at_ms, ..Cause::default() }))
    })
}

/// Evaluates a thing's triggers against observations from a message or response.
///
/// # Errors
/// Returns an error if the call runs out of gas or the state cannot be read.
pub fn observe(
    frame: &mut Frame<'_>,
    reporter: &ReportingThing,
    observations: &[Observation],
    trust_level: TrustLevel,
) -> Result<()> {
    for observation in observations {
        evaluate_list(frame, reporter, (observation.model, observation.property), trust_level, |frame, trigger| {
            match trigger.kind() {
                TriggerKind::Threshold => Ok(crosses(frame, trigger, observation)?.then(|| cause_of(observation))),
                _ => Ok(Some(cause_of(observation))),
            }
        })?;
        if observation.subject != reporter.name {
            meet(frame, reporter, observation, trust_level)?;
        } else if observation.is_position {
            move_to(frame, reporter, observation, trust_level)?;
        }
    }
    Ok(())
}

/// Converts an observation to the cause of a firing.
fn cause_of(observation: &Observation) -> Cause {
    Cause {
        number: observation.number,
        exponent: observation.exponent,
        time_ms: observation.time_ms,
        ..Cause::default()
    }
}

/// Evaluates each active trigger in the thing's and its fleet's list for `key`, and fires those for which `decides`
/// returns a cause.
fn evaluate_list(
    frame: &mut Frame<'_>,
    reporter: &ReportingThing,
    key: (B256, B256),
    trust_level: TrustLevel,
    mut decides: impl FnMut(&mut Frame<'_>, &mut Trigger) -> Result<Option<Cause>>,
) -> Result<()> {
    for generation in [Some(reporter.generation()), reporter.entry.watched_fleet()].into_iter().flatten() {
        let slot = watchers_slot(frame, generation, key)?;
        let count: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
        if count == 0 {
            continue;
        }
        let first = frame.elements(slot)?;
        for index in 0..count {
            let id = frame.load(THINGS_ADDRESS, offset(first, index))?;
            let Some(mut trigger) = Trigger::find(frame, id)? else { continue };
            if !is_inactive(&trigger) && meets_minimum(trust_level, &trigger) && can_evaluate(frame, &mut trigger)? {
                evaluate(frame, reporter, generation.0 != reporter.name, trigger, &mut decides)?;
            }
        }
    }
    Ok(())
}

fn is_inactive(trigger: &Trigger) -> bool {
    matches!(trigger.state(), TriggerState::Queued | TriggerState::Done | TriggerState::Suspended)
}

/// Evaluates one trigger at its owner's expense.
fn evaluate(
    frame: &mut Frame<'_>,
    reporter: &ReportingThing,
    is_on_fleet: bool,
    mut trigger: Trigger,
    decides: &mut impl FnMut(&mut Frame<'_>, &mut Trigger) -> Result<Option<Cause>>,
) -> Result<()> {
    let before = frame.gas_left();
    if is_on_fleet {
        trigger = trigger.for_instance(frame, reporter.generation())?;
    }
    // A grant on the instance takes precedence over the grant on its fleet.
    let is_rejected =
        is_on_fleet && (is_inactive(&trigger) || !reporter.entry.allows(frame, trigger.owner(), WATCH_BIT)?);
    let cause = if is_rejected { None } else { decides(frame, &mut trigger)? };
    let used = EVALUATION_BASE_GAS.saturating_add(before.saturating_sub(frame.gas_left()));
    pay_for_evaluation(frame, trigger.owner(), used)?;
    let Some(cause) = cause else { return Ok(()) };
    let (_, _, interval) = trigger.bounds(frame)?;
    let last = trigger.last_firing(frame)?;
    if last != 0 && frame.call().block_timestamp < last.saturating_add(interval) {
        return Ok(());
    }
    let (other, _) = other_thing(frame, &trigger, reporter.name)?;
    fire(frame, &mut trigger, &Cause { things: (reporter.name, other), ..cause })
}

/// Returns whether a trust level meets the trigger's minimum.
fn meets_minimum(trust_level: TrustLevel, trigger: &Trigger) -> bool {
    trust_level as u8 >= trigger.minimum() as u8
}

/// The time and trust level of a stored position or encounter.
const REPORTED_MS: Field = Field::new(0, 64);
const TRUST_LEVEL: Field = Field::new(64, 8);

fn pack_report(time_ms: u64, trust_level: TrustLevel) -> U256 {
    TRUST_LEVEL.set_u64(REPORTED_MS.set_u64(U256::ZERO, time_ms), u64::from(trust_level as u8))
}

/// Returns the stored time in Unix milliseconds, or 0 if there is none or its trust level is too low for the trigger.
fn reported_ms(trigger: &Trigger, word: U256) -> u64 {
    if TRUST_LEVEL.get_u64(word) >= u64::from(trigger.minimum() as u8) { REPORTED_MS.get_u64(word) } else { 0 }
}

/// Returns the trigger's other thing, in the generation that the trigger watches.
fn other_thing(frame: &mut Frame<'_>, trigger: &Trigger, thing: B256) -> Result<Generation> {
    let (generation, other) = trigger.generations(frame)?;
    match trigger.thing(frame)? {
        named if named == thing => Ok((trigger.other_thing(frame)?, other)),
        named => Ok((named, generation)),
    }
}

/// The minimum gas of an evaluation apart from its condition. It covers loading the trigger, its grant and the
/// balances.
const EVALUATION_BASE_GAS: u64 = 1_500;

/// Returns the reimbursement in wei for an evaluation that used `gas`.
fn evaluation_price(frame: &Frame<'_>, gas: u64) -> U256 {
    U256::from(gas.min(EVALUATION_GAS)).saturating_mul(U256::from(frame.call().base_fee))
}

/// Reimburses the sender from the owner's balance, which [`can_evaluate`] has checked.
fn pay_for_evaluation(frame: &mut Frame<'_>, owner: Address, gas: u64) -> Result<()> {
    let price = evaluation_price(frame, gas);
    match balances::take(frame, owner, price)? {
        true => balances::credit(frame, frame.call().caller, price),
        false => Ok(()),
    }
}

/// Returns whether the trigger's owner may still watch the thing and can pay for an evaluation. Suspends the trigger
/// otherwise.
fn can_evaluate(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<bool> {
    let price = evaluation_price(frame, EVALUATION_GAS);
    if is_permitted(frame, trigger)? && balances::load(frame, trigger.owner())?.0 >= price {
        return Ok(true);
    }
    trigger.set_state(frame, TriggerState::Suspended)?;
    frame.emit(THINGS_ADDRESS, &IThings::TriggerSuspended { triggerId: trigger.id })?;
    Ok(false)
}

/// Returns whether a value fires an armed threshold trigger. Values older than the last crossing are ignored.
fn crosses(frame: &mut Frame<'_>, trigger: &mut Trigger, observation: &Observation) -> Result<bool> {
    let (_, max_age, _) = trigger.bounds(frame)?;
    if is_stale(frame, observation.time_ms, max_age) || observation.time_ms < trigger.crossed_ms(frame)? {
        return Ok(false);
    }
    let threshold = decimal(trigger.threshold(frame)?);
    let back = BigInt::from_bytes_be(Sign::Plus, &trigger.hysteresis(frame)?.to_be_bytes::<32>());
    let comparison = trigger.comparison();
    let (value, threshold, back) =
        aligned(decimal(observation.number), observation.exponent, threshold, back, trigger.exponent());
    let beyond = compare(comparison, &value, &threshold);
    if trigger.state() == TriggerState::Armed {
        return Ok(beyond);
    }
    // The trigger has fired. It is re-armed, without firing, once the value has moved back by the hysteresis.
    let rearmed = !beyond && went_back(comparison, &value, &threshold, &back);
    if rearmed {
        trigger.set_crossed_ms(frame, observation.time_ms)?;
        trigger.set_state(frame, TriggerState::Armed)?;
    }
    Ok(false)
}

fn is_stale(frame: &Frame<'_>, time_ms: u64, max_age: u64) -> bool {
    let now_ms = frame.call().block_timestamp.saturating_mul(1_000);
    max_age != 0 && time_ms.saturating_add(max_age.saturating_mul(1_000)) < now_ms
}

fn decimal(number: I256) -> BigInt {
    BigInt::from_signed_bytes_be(&number.to_be_bytes::<32>())
}

/// Scales the value, threshold and hysteresis to the smaller of the two exponents, which differ by at most 255.
fn aligned(value: BigInt, exponent: i8, threshold: BigInt, back: BigInt, unit: i8) -> (BigInt, BigInt, BigInt) {
    let power = |digits: i16| BigInt::from(10u8).pow(u32::try_from(digits).unwrap_or_default());
    let difference = i16::from(exponent).saturating_sub(i16::from(unit));
    if difference >= 0 {
        (scaled(value, &power(difference)), threshold, back)
    } else {
        let factor = power(difference.saturating_neg());
        (value, scaled(threshold, &factor), scaled(back, &factor))
    }
}

/// Returns whether a value is at least `back` away from the threshold, on the side where the comparison is false.
#[allow(clippy::arithmetic_side_effects, reason = "numbers of any size")]
fn went_back(comparison: Comparison, value: &BigInt, threshold: &BigInt, back: &BigInt) -> bool {
    match comparison {
        Comparison::Less | Comparison::LessOrEqual => *value >= threshold + back,
        Comparison::Greater | Comparison::GreaterOrEqual => *value <= threshold - back,
        _ => (value - threshold).magnitude() >= back.magnitude(),
    }
}

#[allow(clippy::arithmetic_side_effects, reason = "numbers of any size")]
fn scaled(number: BigInt, factor: &BigInt) -> BigInt {
    number * factor
}

fn compare(comparison: Comparison, value: &BigInt, threshold: &BigInt) -> bool {
    match comparison {
        Comparison::Less => value < threshold,
        Comparison::LessOrEqual => value <= threshold,
        Comparison::Equal => value == threshold,
        Comparison::NotEqual => value != threshold,
        Comparison::GreaterOrEqual => value >= threshold,
        Comparison::Greater => value > threshold,
        Comparison::__Invalid => false,
    }
}

/// Stores a thing's position unless it is outdated, and evaluates its `Colocated` triggers.
fn move_to(
    frame: &mut Frame<'_>,
    reporter: &ReportingThing,
    observation: &Observation,
    trust_level: TrustLevel,
) -> Result<()> {
    let thing = reporter.generation();
    let slot = of_generation(frame, POSITIONS, thing)?;
    let known = REPORTED_MS.get_u64(frame.load(THINGS_ADDRESS, offset(slot, 1))?);
    let Some(here) = Position::unpack(observation.number) else { return Ok(()) };
    if observation.time_ms < known {
        return Ok(());
    }
    frame.store(THINGS_ADDRESS, slot, observation.number.into_raw())?;
    frame.store(THINGS_ADDRESS, offset(slot, 1), pack_report(observation.time_ms, trust_level))?;
    evaluate_list(frame, reporter, POSITIONS_KEY, trust_level, |frame, trigger| {
        Ok(comes_near(frame, trigger, thing.0, here, observation.time_ms)?.then(|| cause_of(observation)))
    })
}

/// The gas for computing a distance, which takes about forty wide multiplications.
const DISTANCE_GAS: u64 = 2_000;

fn comes_near(frame: &mut Frame<'_>, trigger: &mut Trigger, thing: B256, here: Position, time_ms: u64) -> Result<bool> {
    let other = other_thing(frame, trigger, thing)?;
    let slot = of_generation(frame, POSITIONS, other)?;
    let number = frame.load(THINGS_ADDRESS, slot)?;
    let other_time = reported_ms(trigger, frame.load(THINGS_ADDRESS, offset(slot, 1))?);
    let (radius, max_age, _) = trigger.bounds(frame)?;
    let usable = other_time != 0 && !is_stale(frame, time_ms, max_age) && !is_stale(frame, other_time, max_age);
    let Some(there) = Position::unpack(I256::from_raw(number)).filter(|_| usable) else { return Ok(false) };
    frame.charge(DISTANCE_GAS)?;
    let distance_mm = here.chord_mm(there);
    let radius_mm = radius.saturating_mul(1_000);
    if trigger.state() == TriggerState::Armed {
        return Ok(distance_mm <= radius_mm);
    }
    let back_mm = trigger.hysteresis(frame)?.saturating_mul(U256::from(1_000));
    if U256::from(distance_mm) > U256::from(radius_mm).saturating_add(back_mm) {
        trigger.set_state(frame, TriggerState::Armed)?;
    }
    Ok(false)
}

/// Stores that a thing encountered another one, and evaluates its `Encountered` triggers. Both things must report the
/// encounter.
fn meet(
    frame: &mut Frame<'_>,
    reporter: &ReportingThing,
    observation: &Observation,
    trust_level: TrustLevel,
) -> Result<()> {
    let (thing, other) = (reporter.generation(), observation.subject);
    let own = of_generation(frame, ENCOUNTERS, thing)?;
    let own = frame.mapping(own, other)?;
    let known = REPORTED_MS.get_u64(frame.load(THINGS_ADDRESS, own)?);
    if observation.time_ms <= known {
        return Ok(());
    }
    frame.store(THINGS_ADDRESS, own, pack_report(observation.time_ms, trust_level))?;
    let reverse = match Thing::find(frame, other)? {
        Some(found) => {
            let reverse = of_generation(frame, ENCOUNTERS, (other, found.generation()))?;
            let reverse = frame.mapping(reverse, thing.0)?;
            frame.load(THINGS_ADDRESS, reverse)?
        }
        None => U256::ZERO,
    };
    evaluate_list(frame, reporter, ENCOUNTERS_KEY, trust_level, |frame, trigger| {
        let other_time = reported_ms(trigger, reverse);
        let pair = (trigger.thing(frame)?, trigger.other_thing(frame)?);
        let (_, max_age, _) = trigger.bounds(frame)?;
        let both =
            other_time != 0 && !is_stale(frame, observation.time_ms, max_age) && !is_stale(frame, other_time, max_age);
        let met_ms = match pair {
            named if named == (thing.0, other) => (observation.time_ms, other_time),
            named if named == (other, thing.0) => (other_time, observation.time_ms),
            _ => return Ok(None),
        };
        // Both reports must be newer than at the last firing, each by its own thing's clock.
        let last_ms = trigger.met_ms(frame)?;
        let is_new = met_ms.0 > last_ms.0 && met_ms.1 > last_ms.1;
        Ok((both && is_new).then(|| Cause {
            time_ms: other_time.max(observation.time_ms),
            met_ms,
            ..cause_of(observation)
        }))
    })
}
