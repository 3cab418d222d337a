//! Looking at what a thing said: which of its watchers fire.
//!
//! Each look is paid by the trigger's owner to whoever brought the message, who paid the gas for it: what it took, and no more.
use super::{
    Trigger, fire,
    record::{Cause, State},
    watch::is_permitted,
};
use crate::{
    Frame,
    slots::{Field, offset},
    things::{
        ENCOUNTERS,
        IThings::{self, Comparison, TriggerKind},
        POSITIONS, Result, Voucher, WATCHERS, balances,
        entry::{Thing, WATCH_BIT},
        geodesy::Position,
        observations::Observation,
    },
};
use alloy_primitives::{Address, B256, I256, U256};
use num_bigint::{BigInt, Sign};
use pervade_chainspec::params::{EVALUATION_GAS, THINGS_ADDRESS};

/// The list of those who watch a thing's messages, whatever they say.
const ANY_KEY: (B256, B256) = (B256::ZERO, B256::ZERO);
/// The list of those who watch where a thing is.
pub(super) const POSITIONS_KEY: (B256, B256) = (B256::ZERO, B256::with_last_byte(1));
/// The list of those who watch whom a thing meets.
pub(super) const ENCOUNTERS_KEY: (B256, B256) = (B256::ZERO, B256::with_last_byte(2));

/// A thing in one of its generations: what was set or said in an earlier one means nothing in a later one.
pub(super) type Generation = (B256, u64);

/// A thing that has said something.
#[derive(Debug, Clone, Copy)]
pub struct Speaker {
    name: B256,
    entry: Thing,
}

impl Speaker {
    /// The registered thing with this name.
    ///
    /// # Errors
    /// There is none.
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

/// The value of a thing's generation in a mapping by thing and generation.
fn of_generation(frame: &mut Frame<'_>, table: U256, (thing, generation): Generation) -> Result<U256> {
    let of_thing = frame.mapping(table, thing)?;
    frame.mapping_of(of_thing, U256::from(generation))
}

/// Slot of a list of watchers: of a property of a model, or one of the keys above.
pub(super) fn watchers_slot(frame: &mut Frame<'_>, of: Generation, (model, property): (B256, B256)) -> Result<U256> {
    let of_thing = of_generation(frame, WATCHERS, of)?;
    let of_model = frame.mapping(of_thing, model)?;
    frame.mapping(of_model, property)
}

/// A message of a thing was accepted, whatever it says.
pub(in crate::things) fn published(
    frame: &mut Frame<'_>,
    speaker: &Speaker,
    (observed_at_ms, voucher): (u64, Voucher),
) -> Result<()> {
    wake(frame, speaker, (ANY_KEY, voucher), |_, _| Ok(Some(Cause { time_ms: observed_at_ms, ..Cause::default() })))
}

/// A thing, in its present generation, said something in a message or as the answer to a request: lets those who watch it look.
///
/// # Errors
/// No gas for it, or the state cannot be read.
pub fn observe(frame: &mut Frame<'_>, speaker: &Speaker, observations: &[Observation], voucher: Voucher) -> Result<()> {
    for seen in observations {
        wake(frame, speaker, ((seen.model, seen.property), voucher), |frame, trigger| match trigger.kind() {
            TriggerKind::Threshold => Ok(crosses(frame, trigger, seen)?.then(|| said_by(seen))),
            _ => Ok(Some(said_by(seen))),
        })?;
        if seen.subject != speaker.name {
            meet(frame, speaker, (seen, voucher))?;
        } else if seen.is_position {
            move_to(frame, speaker, (seen, voucher))?;
        }
    }
    Ok(())
}

/// A value that something said, as what a trigger fires on.
fn said_by(seen: &Observation) -> Cause {
    Cause { number: seen.number, exponent: seen.exponent, time_ms: seen.time_ms, ..Cause::default() }
}

/// Lets each watcher in a list of the thing, and in the same list of its fleet, look; those that pay and that `decides` names fire.
fn wake(
    frame: &mut Frame<'_>,
    speaker: &Speaker,
    (key, voucher): ((B256, B256), Voucher),
    mut decides: impl FnMut(&mut Frame<'_>, &mut Trigger) -> Result<Option<Cause>>,
) -> Result<()> {
    for of in [Some(speaker.generation()), speaker.entry.watched_fleet()].into_iter().flatten() {
        let slot = watchers_slot(frame, of, key)?;
        let count: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
        if count == 0 {
            continue;
        }
        let first = frame.elements(slot)?;
        for place in 0..count {
            let id = frame.load(THINGS_ADDRESS, offset(first, place))?;
            let Some(mut trigger) = Trigger::find(frame, id)? else { continue };
            if !rests(&trigger) && suffices(voucher, &trigger) && may_look(frame, &mut trigger)? {
                look(frame, (speaker, of.0 != speaker.name), trigger, &mut decides)?;
            }
        }
    }
    Ok(())
}

fn rests(trigger: &Trigger) -> bool {
    matches!(trigger.state(), State::Queued | State::Done | State::Asleep)
}

/// One look, at the cost of the trigger's owner.
fn look(
    frame: &mut Frame<'_>,
    (speaker, is_on_fleet): (&Speaker, bool),
    mut trigger: Trigger,
    decides: &mut impl FnMut(&mut Frame<'_>, &mut Trigger) -> Result<Option<Cause>>,
) -> Result<()> {
    let before = frame.gas_left();
    if is_on_fleet {
        trigger = trigger.for_instance(frame, speaker.generation())?;
    }
    // An instance's own grant comes before its fleet's.
    let is_left_out = is_on_fleet && (rests(&trigger) || !speaker.entry.allows(frame, trigger.owner(), WATCH_BIT)?);
    let cause = if is_left_out { None } else { decides(frame, &mut trigger)? };
    let used = LOOK_GAS.saturating_add(before.saturating_sub(frame.gas_left()));
    pay_for_look(frame, trigger.owner(), used)?;
    let Some(cause) = cause else { return Ok(()) };
    let (_, _, interval) = trigger.reach(frame)?;
    let last = trigger.last_firing(frame)?;
    if last != 0 && frame.call().block_timestamp < last.saturating_add(interval) {
        return Ok(());
    }
    let (other, _) = other_thing(frame, &trigger, speaker.name)?;
    fire(frame, &mut trigger, &Cause { things: (speaker.name, other), ..cause })
}

/// Whether somebody's word is as strong as the trigger wants it.
fn suffices(voucher: Voucher, trigger: &Trigger) -> bool {
    voucher as u8 >= trigger.least() as u8
}

/// When a thing said where it is, or whom it met, and who vouched for that.
const SAID_MS: Field = Field::new(0, 64);
const VOUCHED: Field = Field::new(64, 8);

fn said(time_ms: u64, voucher: Voucher) -> U256 {
    VOUCHED.set_u64(SAID_MS.set_u64(U256::ZERO, time_ms), u64::from(voucher as u8))
}

/// When, unix ms; 0: never, or by a weaker word than the trigger wants.
fn said_for(trigger: &Trigger, word: U256) -> u64 {
    if VOUCHED.get_u64(word) >= u64::from(trigger.least() as u8) { SAID_MS.get_u64(word) } else { 0 }
}

/// The thing that a trigger names beside this one, in the generation that it watches.
fn other_thing(frame: &mut Frame<'_>, trigger: &Trigger, thing: B256) -> Result<Generation> {
    let (generation, other) = trigger.generations(frame)?;
    match trigger.thing(frame)? {
        named if named == thing => Ok((trigger.other_thing(frame)?, other)),
        named => Ok((named, generation)),
    }
}

/// What a look takes besides the decision, at least: finding the trigger, its grant and the balances, all read before.
const LOOK_GAS: u64 = 1_500;

/// What so much gas of a look costs, wei.
fn price_of_look(frame: &Frame<'_>, gas: u64) -> U256 {
    U256::from(gas.min(EVALUATION_GAS)).saturating_mul(U256::from(frame.call().base_fee))
}

/// The owner, who has the money for the dearest look, pays whoever brought the message.
fn pay_for_look(frame: &mut Frame<'_>, owner: Address, gas: u64) -> Result<()> {
    let price = price_of_look(frame, gas);
    match balances::take(frame, owner, price)? {
        true => balances::credit(frame, frame.call().caller, price),
        false => Ok(()),
    }
}

/// Whether a look can be paid; a trigger whose owner cannot pay, or may not watch any more, falls asleep.
fn may_look(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<bool> {
    let price = price_of_look(frame, EVALUATION_GAS);
    if is_permitted(frame, trigger)? && balances::of(frame, trigger.owner())?.0 >= price {
        return Ok(true);
    }
    trigger.set_state(frame, State::Asleep)?;
    frame.emit(THINGS_ADDRESS, &IThings::TriggerSlept { triggerId: trigger.id })?;
    Ok(false)
}

/// Whether a value crosses the threshold: it is beyond now, and was on this side when the trigger was armed. A value from before
/// the last crossing has come too late to change anything.
fn crosses(frame: &mut Frame<'_>, trigger: &mut Trigger, seen: &Observation) -> Result<bool> {
    let (_, max_age, _) = trigger.reach(frame)?;
    if is_stale(frame, seen.time_ms, max_age) || seen.time_ms < trigger.crossed_ms(frame)? {
        return Ok(false);
    }
    let threshold = decimal(trigger.threshold(frame)?);
    let back = BigInt::from_bytes_be(Sign::Plus, &trigger.hysteresis(frame)?.to_be_bytes::<32>());
    let comparison = trigger.comparison();
    let (value, threshold, back) = aligned(decimal(seen.number), seen.exponent, threshold, back, trigger.exponent());
    let beyond = holds(comparison, &value, &threshold);
    if trigger.state() == State::Armed {
        return Ok(beyond);
    }
    // Fired before: armed again when it went back far enough, without firing by that.
    let rearmed = !beyond && went_back(comparison, &value, &threshold, &back);
    if rearmed {
        trigger.set_crossed_ms(frame, seen.time_ms)?;
        trigger.set_state(frame, State::Armed)?;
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

/// Value and threshold in the same unit: the finer one of both exponents. They differ by 255 digits at most.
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

/// Whether a value is so far on the side where the comparison does not hold.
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

fn holds(comparison: Comparison, value: &BigInt, threshold: &BigInt) -> bool {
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

/// A thing said where it is: kept if it is newer than what is known, and looked at with the other's.
fn move_to(frame: &mut Frame<'_>, speaker: &Speaker, (seen, voucher): (&Observation, Voucher)) -> Result<()> {
    let thing = speaker.generation();
    let slot = of_generation(frame, POSITIONS, thing)?;
    let known = SAID_MS.get_u64(frame.load(THINGS_ADDRESS, offset(slot, 1))?);
    let Some(here) = Position::unpack(seen.number) else { return Ok(()) };
    if seen.time_ms < known {
        return Ok(());
    }
    frame.store(THINGS_ADDRESS, slot, seen.number.into_raw())?;
    frame.store(THINGS_ADDRESS, offset(slot, 1), said(seen.time_ms, voucher))?;
    wake(frame, speaker, (POSITIONS_KEY, voucher), |frame, trigger| {
        Ok(comes_near(frame, trigger, thing.0, here, seen.time_ms)?.then(|| said_by(seen)))
    })
}

/// Price of a distance: some forty multiplications of wide numbers.
const DISTANCE_GAS: u64 = 2_000;

fn comes_near(frame: &mut Frame<'_>, trigger: &mut Trigger, thing: B256, here: Position, time_ms: u64) -> Result<bool> {
    let other = other_thing(frame, trigger, thing)?;
    let slot = of_generation(frame, POSITIONS, other)?;
    let number = frame.load(THINGS_ADDRESS, slot)?;
    let other_time = said_for(trigger, frame.load(THINGS_ADDRESS, offset(slot, 1))?);
    let (radius, max_age, _) = trigger.reach(frame)?;
    let usable = other_time != 0 && !is_stale(frame, time_ms, max_age) && !is_stale(frame, other_time, max_age);
    let Some(there) = Position::unpack(I256::from_raw(number)).filter(|_| usable) else { return Ok(false) };
    frame.charge(DISTANCE_GAS)?;
    let distance_mm = here.chord_mm(there);
    let radius_mm = radius.saturating_mul(1_000);
    if trigger.state() == State::Armed {
        return Ok(distance_mm <= radius_mm);
    }
    let back_mm = trigger.hysteresis(frame)?.saturating_mul(U256::from(1_000));
    if U256::from(distance_mm) > U256::from(radius_mm).saturating_add(back_mm) {
        trigger.set_state(frame, State::Armed)?;
    }
    Ok(false)
}

/// A thing said that it met another one: counts when both said so.
fn meet(frame: &mut Frame<'_>, speaker: &Speaker, (seen, voucher): (&Observation, Voucher)) -> Result<()> {
    let (thing, other) = (speaker.generation(), seen.subject);
    let own = of_generation(frame, ENCOUNTERS, thing)?;
    let own = frame.mapping(own, other)?;
    let known = SAID_MS.get_u64(frame.load(THINGS_ADDRESS, own)?);
    if seen.time_ms <= known {
        return Ok(());
    }
    frame.store(THINGS_ADDRESS, own, said(seen.time_ms, voucher))?;
    let heard = match Thing::find(frame, other)? {
        Some(found) => {
            let heard = of_generation(frame, ENCOUNTERS, (other, found.generation()))?;
            let heard = frame.mapping(heard, thing.0)?;
            frame.load(THINGS_ADDRESS, heard)?
        }
        None => U256::ZERO,
    };
    wake(frame, speaker, (ENCOUNTERS_KEY, voucher), |frame, trigger| {
        let other_time = said_for(trigger, heard);
        let pair = (trigger.thing(frame)?, trigger.other_thing(frame)?);
        let (_, max_age, _) = trigger.reach(frame)?;
        let both = other_time != 0 && !is_stale(frame, seen.time_ms, max_age) && !is_stale(frame, other_time, max_age);
        let met_ms = match pair {
            named if named == (thing.0, other) => (seen.time_ms, other_time),
            named if named == (other, thing.0) => (other_time, seen.time_ms),
            _ => return Ok(None),
        };
        // Each said it anew since what it fired on last, by its own clock.
        let last_ms = trigger.met_ms(frame)?;
        let anew = met_ms.0 > last_ms.0 && met_ms.1 > last_ms.1;
        Ok((both && anew).then(|| Cause { time_ms: other_time.max(seen.time_ms), met_ms, ..said_by(seen) }))
    })
}
