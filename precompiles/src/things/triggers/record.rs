//! [`Trigger`]: accessors for a stored trigger. The parent module describes the layout.
use crate::{
    Frame,
    slots::{Field, offset, word},
    things::{IThings, Result, ScheduledCall, TRIGGERS, TrustLevel, custom},
};
use alloy_primitives::{Address, B256, FixedBytes, I256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

const OWNER: Field = Field::new(0, 160);
const KIND: Field = Field::new(160, 8);
const COMPARISON: Field = Field::new(168, 8);
const EXPONENT: Field = Field::new(176, 8);
const STATE: Field = Field::new(184, 8);
const MIN_TRUST_LEVEL: Field = Field::new(192, 8);
const RADIUS: Field = Field::new(0, 32);
const MAX_AGE: Field = Field::new(32, 64);
const FIRST_TIME: Field = Field::new(96, 64);
const INTERVAL: Field = Field::new(160, 64);
const ACTION: Field = Field::new(0, 32);
const ACTION_GAS: Field = Field::new(32, 32);
const MAX_FIRINGS: Field = Field::new(64, 32);
const FIRINGS: Field = Field::new(96, 32);
const MAX_FEE: Field = Field::new(128, 128);
const LAST_FIRING: Field = Field::new(0, 64);
const SCHEDULED: Field = Field::new(64, 64);
const GENERATION: Field = Field::new(128, 64);
const OTHER_GENERATION: Field = Field::new(192, 64);
const FIRED_EXPONENT: Field = Field::new(0, 8);
const FIRED_TIME: Field = Field::new(8, 64);
const MET: Field = Field::new(72, 64);
const OTHER_MET: Field = Field::new(136, 64);
/// The fields of a trigger's item in the queue.
const ITEM_TRIGGER: Field = Field::new(0, 64);
const ITEM_INSTANCE: Field = Field::new(64, 184);

/// The state of a trigger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::things) enum TriggerState {
    /// The trigger can fire.
    Armed = 1,
    /// The trigger has fired, and is re-armed when the value moves back by the hysteresis.
    Fired = 2,
    /// The action is in the queue.
    Queued = 3,
    /// The owner could not pay or lost its grant.
    Suspended = 4,
    /// The trigger was deleted or has reached its last firing.
    Done = 5,
}

/// The observation or time that fired a trigger.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::things) struct Cause {
    /// The thing that reported the observation, and the other thing.
    pub(in crate::things) things: (B256, B256),
    pub(in crate::things) number: I256,
    pub(in crate::things) exponent: i8,
    pub(in crate::things) time_ms: u64,
    /// For an encounter, the times of the reports by `thing` and by `otherThing`, in Unix milliseconds.
    pub(in crate::things) met_ms: (u64, u64),
}

impl TriggerState {
    fn from_head(head: U256) -> Self {
        match STATE.get_u64(head) {
            0 | 1 => Self::Armed,
            2 => Self::Fired,
            3 => Self::Queued,
            4 => Self::Suspended,
            _ => Self::Done,
        }
    }
}

/// A stored trigger.
#[derive(Debug, Clone, Copy)]
pub(in crate::things) struct Trigger {
    pub(in crate::things) id: U256,
    slot: U256,
    head: U256,
    /// For a trigger on a fleet, the instance that is being evaluated.
    instance: Option<Instance>,
}

/// The state of a fleet trigger for one instance.
#[derive(Debug, Clone, Copy)]
struct Instance {
    item: U256,
    slot: U256,
    head: U256,
}

impl Trigger {
    /// Loads a trigger by its ID or by its item in the queue.
    pub(in crate::things) fn find(frame: &mut Frame<'_>, item: U256) -> Result<Option<Self>> {
        let id = ITEM_TRIGGER.get(item);
        let slot = frame.mapping_of(TRIGGERS, id)?;
        let head = frame.load(THINGS_ADDRESS, slot)?;
        if head.is_zero() {
            return Ok(None);
        }
        let trigger = Self { id, slot, head, instance: None };
        Ok(Some(if item == id { trigger } else { trigger.with_item(frame, item)? }))
    }

    /// Returns a fleet trigger with the state for one generation of an instance.
    pub(super) fn for_instance(self, frame: &mut Frame<'_>, (thing, generation): (B256, u64)) -> Result<Self> {
        let hash = frame.keccak(&[thing, U256::from(generation).into()].concat())?;
        self.with_item(frame, ITEM_INSTANCE.set(self.id, ITEM_INSTANCE.get(word(hash))))
    }

    fn with_item(self, frame: &mut Frame<'_>, item: U256) -> Result<Self> {
        let slot = frame.mapping_of(TRIGGERS, item)?;
        Ok(Self { instance: Some(Instance { item, slot, head: frame.load(THINGS_ADDRESS, slot)? }), ..self })
    }

    /// Returns the scheduled call for the trigger's action.
    pub(super) fn item(&self) -> ScheduledCall {
        ScheduledCall::Trigger(self.instance.map_or(self.id, |instance| instance.item))
    }

    /// Extracts the trigger's ID from an item in the queue.
    pub(in crate::things) fn id_of(item: U256) -> U256 {
        ITEM_TRIGGER.get(item)
    }

    /// Loads a trigger if its action is queued.
    pub(in crate::things) fn queued(frame: &mut Frame<'_>, id: U256) -> Result<Option<Self>> {
        Ok(Self::find(frame, id)?.filter(Self::is_queued))
    }

    /// Returns whether the action is queued or running.
    pub(in crate::things) fn is_queued(&self) -> bool {
        self.state() == TriggerState::Queued
    }

    /// Returns whether the trigger is suspended.
    pub(in crate::things) fn is_suspended(&self) -> bool {
        self.state() == TriggerState::Suspended
    }

    pub(super) fn load(frame: &mut Frame<'_>, id: U256) -> Result<Self> {
        let found = Self::find(frame, id)?.filter(|trigger| trigger.id == id);
        found.ok_or_else(|| custom(&IThings::UnknownTrigger { triggerId: id }))
    }

    /// Stores a new trigger that watches the given generations of its two things.
    pub(super) fn create(
        frame: &mut Frame<'_>,
        id: U256,
        owner: Address,
        (definition, minimum): (&IThings::Trigger, TrustLevel),
        (generation, other): (u64, u64),
    ) -> Result<Self> {
        let slot = frame.mapping_of(TRIGGERS, id)?;
        let head = OWNER.set_address(U256::ZERO, owner);
        let head = KIND.set_u64(head, u64::from(definition.kind as u8));
        let head = COMPARISON.set_u64(head, u64::from(definition.comparison as u8));
        let head = EXPONENT.set_u64(head, u64::from(definition.exponent.to_be_bytes()[0]));
        let head = MIN_TRUST_LEVEL.set_u64(STATE.set_u64(head, TriggerState::Armed as u64), u64::from(minimum as u8));
        frame.store(THINGS_ADDRESS, slot, head)?;
        let times = RADIUS.set_u64(U256::ZERO, definition.radiusMeters.into());
        let times = MAX_AGE.set_u64(times, definition.maxAge);
        let times = INTERVAL.set_u64(FIRST_TIME.set_u64(times, definition.firstTime), definition.interval);
        let action = ACTION.set(U256::ZERO, U256::from_be_slice(definition.action.as_slice()));
        let action = ACTION_GAS.set_u64(action, definition.actionGas.into());
        let action = MAX_FIRINGS.set_u64(action, definition.maxFirings.into());
        let action = MAX_FEE.set(action, U256::from(definition.maxFeePerGas));
        let words = [
            word(definition.thing),
            word(definition.otherThing),
            word(definition.model),
            word(definition.property),
            definition.threshold.into_raw(),
            definition.hysteresis,
            times,
            action,
        ];
        for (index, value) in (1u64..).zip(words) {
            frame.store(THINGS_ADDRESS, offset(slot, index), value)?;
        }
        let generations = OTHER_GENERATION.set_u64(GENERATION.set_u64(U256::ZERO, generation), other);
        frame.store(THINGS_ADDRESS, offset(slot, 9), generations)?;
        Ok(Self { id, slot, head, instance: None })
    }

    /// Returns the slot of a field. The fields from offset 10 onward are stored per instance.
    fn slot_of(&self, index: u64) -> U256 {
        offset(self.instance.filter(|_| index >= 10).map_or(self.slot, |instance| instance.slot), index)
    }

    fn field(&self, frame: &mut Frame<'_>, index: u64) -> Result<U256> {
        frame.load(THINGS_ADDRESS, self.slot_of(index))
    }

    fn set_field(&self, frame: &mut Frame<'_>, index: u64, value: U256) -> Result<()> {
        frame.store(THINGS_ADDRESS, self.slot_of(index), value)
    }

    /// Returns the time of the value that last fired or re-armed a threshold trigger, in Unix milliseconds.
    pub(super) fn crossed_ms(&self, frame: &mut Frame<'_>) -> Result<u64> {
        Ok(FIRED_TIME.get_u64(self.field(frame, 11)?))
    }

    pub(super) fn set_crossed_ms(&self, frame: &mut Frame<'_>, time_ms: u64) -> Result<()> {
        self.set_field(frame, 11, FIRED_TIME.set_u64(U256::ZERO, time_ms))
    }

    pub(in crate::things) fn owner(&self) -> Address {
        OWNER.get_address(self.head)
    }

    pub(super) fn kind(&self) -> IThings::TriggerKind {
        IThings::TriggerKind::try_from(KIND.get(self.head).byte(0)).unwrap_or(IThings::TriggerKind::__Invalid)
    }

    /// Returns the minimum trust level of the observations that the trigger evaluates.
    pub(super) fn minimum(&self) -> TrustLevel {
        TrustLevel::try_from(MIN_TRUST_LEVEL.get(self.head).byte(0)).unwrap_or(TrustLevel::None)
    }

    pub(super) fn comparison(&self) -> IThings::Comparison {
        IThings::Comparison::try_from(COMPARISON.get(self.head).byte(0)).unwrap_or(IThings::Comparison::__Invalid)
    }

    pub(super) fn exponent(&self) -> i8 {
        i8::from_be_bytes([EXPONENT.get(self.head).byte(0)])
    }

    /// Returns the effective state. A fleet trigger is suspended or ended as a whole, but actions that were queued
    /// before a suspension still run if they can be paid for.
    pub(in crate::things) fn state(&self) -> TriggerState {
        match (TriggerState::from_head(self.head), self.instance.map(|instance| TriggerState::from_head(instance.head)))
        {
            (TriggerState::Suspended, Some(TriggerState::Queued)) => TriggerState::Queued,
            (TriggerState::Armed, Some(of_instance)) => of_instance,
            (whole, _) => whole,
        }
    }

    pub(in crate::things) fn set_state(&mut self, frame: &mut Frame<'_>, state: TriggerState) -> Result<()> {
        if let Some(instance) = &mut self.instance {
            let is_of_whole = matches!(state, TriggerState::Suspended | TriggerState::Done);
            instance.head = STATE.set_u64(instance.head, if is_of_whole { TriggerState::Armed } else { state } as u64);
            frame.store(THINGS_ADDRESS, instance.slot, instance.head)?;
            if !is_of_whole {
                return Ok(());
            }
        }
        self.head = STATE.set_u64(self.head, state as u64);
        frame.store(THINGS_ADDRESS, self.slot, self.head)
    }

    pub(super) fn thing(&self, frame: &mut Frame<'_>) -> Result<B256> {
        Ok(self.field(frame, 1)?.into())
    }

    pub(super) fn other_thing(&self, frame: &mut Frame<'_>) -> Result<B256> {
        Ok(self.field(frame, 2)?.into())
    }

    /// Returns the watched generations of the thing and of the other thing.
    pub(super) fn generations(&self, frame: &mut Frame<'_>) -> Result<(u64, u64)> {
        let word = self.field(frame, 9)?;
        Ok((GENERATION.get_u64(word), OTHER_GENERATION.get_u64(word)))
    }

    pub(super) fn model_and_property(&self, frame: &mut Frame<'_>) -> Result<(B256, B256)> {
        Ok((self.field(frame, 3)?.into(), self.field(frame, 4)?.into()))
    }

    pub(super) fn threshold(&self, frame: &mut Frame<'_>) -> Result<I256> {
        Ok(I256::from_raw(self.field(frame, 5)?))
    }

    pub(super) fn hysteresis(&self, frame: &mut Frame<'_>) -> Result<U256> {
        self.field(frame, 6)
    }

    /// Returns the radius in meters, the maximum age in seconds and the interval in seconds.
    pub(super) fn bounds(&self, frame: &mut Frame<'_>) -> Result<(u64, u64, u64)> {
        let times = self.field(frame, 7)?;
        Ok((RADIUS.get_u64(times), MAX_AGE.get_u64(times), INTERVAL.get_u64(times)))
    }

    pub(super) fn last_firing(&self, frame: &mut Frame<'_>) -> Result<u64> {
        Ok(LAST_FIRING.get_u64(match self.instance {
            Some(instance) => instance.head,
            None => self.field(frame, 9)?,
        }))
    }

    pub(super) fn scheduled(&self, frame: &mut Frame<'_>) -> Result<u64> {
        Ok(SCHEDULED.get_u64(self.field(frame, 9)?))
    }

    pub(super) fn set_scheduled(&self, frame: &mut Frame<'_>, time: u64) -> Result<()> {
        let word = self.field(frame, 9)?;
        self.set_field(frame, 9, SCHEDULED.set_u64(word, time))
    }

    /// Returns the maximum gas price of the action in wei.
    pub(in crate::things) fn max_fee(&self, frame: &mut Frame<'_>) -> Result<U256> {
        Ok(MAX_FEE.get(self.field(frame, 8)?))
    }

    pub(in crate::things) fn action_gas(&self, frame: &mut Frame<'_>) -> Result<u32> {
        Ok(ACTION_GAS.get(self.field(frame, 8)?).saturating_to())
    }

    pub(super) fn action(&self, frame: &mut Frame<'_>) -> Result<FixedBytes<4>> {
        let selector: u32 = ACTION.get(self.field(frame, 8)?).saturating_to();
        Ok(selector.to_be_bytes().into())
    }

    pub(in crate::things) fn firings(&self, frame: &mut Frame<'_>) -> Result<u32> {
        Ok(FIRINGS.get(self.field(frame, 8)?).saturating_to())
    }

    pub(super) fn count_firing(&mut self, frame: &mut Frame<'_>, now: u64) -> Result<()> {
        let word = self.field(frame, 8)?;
        let firings = FIRINGS.get_u64(word).saturating_add(1);
        self.set_field(frame, 8, FIRINGS.set_u64(word, firings))?;
        if let Some(instance) = &mut self.instance {
            instance.head = LAST_FIRING.set_u64(instance.head, now);
            return frame.store(THINGS_ADDRESS, instance.slot, instance.head);
        }
        let word = self.field(frame, 9)?;
        self.set_field(frame, 9, LAST_FIRING.set_u64(word, now))
    }

    /// Returns whether the trigger has reached its last firing.
    pub(super) fn is_over(&self, frame: &mut Frame<'_>) -> Result<bool> {
        let word = self.field(frame, 8)?;
        let max_firings = MAX_FIRINGS.get_u64(word);
        let once = self.kind() == IThings::TriggerKind::AtTime;
        Ok(once || (max_firings != 0 && FIRINGS.get_u64(word) >= max_firings))
    }

    /// Returns whether the trigger is re-armed immediately, without hysteresis.
    pub(super) fn rearms_at_once(&self) -> bool {
        !matches!(self.kind(), IThings::TriggerKind::Threshold | IThings::TriggerKind::Colocated)
    }

    /// Returns the next time at which a timed trigger is due. Only the first firing can lie in the past.
    pub(super) fn next_time(&self, frame: &mut Frame<'_>, now: u64) -> Result<Option<u64>> {
        let times = self.field(frame, 7)?;
        let (first, interval) = (FIRST_TIME.get_u64(times), INTERVAL.get_u64(times));
        let has_fired = self.firings(frame)? > 0;
        Ok(match self.kind() {
            IThings::TriggerKind::AtTime => Some(first),
            IThings::TriggerKind::Every if !has_fired || first > now => Some(first.max(now)),
            IThings::TriggerKind::Every => {
                let passed = now.saturating_sub(first).checked_div(interval).unwrap_or_default();
                Some(first.saturating_add(passed.saturating_add(1).saturating_mul(interval)))
            }
            _ => None,
        })
    }

    pub(super) fn set_cause(&self, frame: &mut Frame<'_>, cause: &Cause) -> Result<()> {
        let times = FIRED_EXPONENT.set_u64(U256::ZERO, u64::from(cause.exponent.to_be_bytes()[0]));
        let times = FIRED_TIME.set_u64(times, cause.time_ms);
        let times = OTHER_MET.set_u64(MET.set_u64(times, cause.met_ms.0), cause.met_ms.1);
        self.set_field(frame, 10, cause.number.into_raw())?;
        self.set_field(frame, 11, times)?;
        self.set_field(frame, 12, word(cause.things.0))?;
        self.set_field(frame, 13, word(cause.things.1))
    }

    /// Returns the report times of the encounter that last fired the trigger, in Unix milliseconds, or zeros.
    pub(super) fn met_ms(&self, frame: &mut Frame<'_>) -> Result<(u64, u64)> {
        let word = self.field(frame, 11)?;
        Ok((MET.get_u64(word), OTHER_MET.get_u64(word)))
    }

    /// Returns the cause of the last firing.
    pub(super) fn cause(&self, frame: &mut Frame<'_>) -> Result<Cause> {
        let number = I256::from_raw(self.field(frame, 10)?);
        let word = self.field(frame, 11)?;
        Ok(Cause {
            things: (self.field(frame, 12)?.into(), self.field(frame, 13)?.into()),
            number,
            exponent: i8::from_be_bytes([FIRED_EXPONENT.get(word).byte(0)]),
            time_ms: FIRED_TIME.get_u64(word),
            met_ms: (MET.get_u64(word), OTHER_MET.get_u64(word)),
        })
    }

    /// Returns the arguments that the trigger was created with.
    pub(super) fn to_abi(self, frame: &mut Frame<'_>) -> Result<IThings::Trigger> {
        let (model, property) = self.model_and_property(frame)?;
        let (radius, max_age, interval) = self.bounds(frame)?;
        let (times, action) = (self.field(frame, 7)?, self.field(frame, 8)?);
        Ok(IThings::Trigger {
            kind: self.kind(),
            thing: self.thing(frame)?,
            otherThing: self.other_thing(frame)?,
            model,
            property,
            comparison: self.comparison(),
            threshold: self.threshold(frame)?,
            exponent: self.exponent(),
            hysteresis: self.hysteresis(frame)?,
            radiusMeters: u32::try_from(radius).unwrap_or_default(),
            maxAge: max_age,
            firstTime: FIRST_TIME.get_u64(times),
            interval,
            maxFirings: MAX_FIRINGS.get(action).saturating_to(),
            action: self.action(frame)?,
            actionGas: self.action_gas(frame)?,
            maxFeePerGas: MAX_FEE.get(action).saturating_to(),
        })
    }
}
