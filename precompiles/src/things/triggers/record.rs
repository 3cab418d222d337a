//! [`Trigger`]: the stored trigger, slot by slot; see the module above for the layout.
use crate::{
    Frame,
    slots::{Field, offset, word},
    things::{IThings, Item, Result, TRIGGERS, Voucher, custom},
};
use alloy_primitives::{Address, B256, FixedBytes, I256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

const OWNER: Field = Field::new(0, 160);
const KIND: Field = Field::new(160, 8);
const COMPARISON: Field = Field::new(168, 8);
const EXPONENT: Field = Field::new(176, 8);
const STATE: Field = Field::new(184, 8);
const LEAST: Field = Field::new(192, 8);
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
/// The parts of an item of the queue.
const ITEM_TRIGGER: Field = Field::new(0, 64);
const ITEM_INSTANCE: Field = Field::new(64, 184);

/// What a trigger waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::things) enum State {
    /// To be fired.
    Armed = 1,
    /// It fired; to be armed again it must first go back by its hysteresis.
    Fired = 2,
    /// Its action waits in the queue.
    Queued = 3,
    /// Its owner could not pay.
    Asleep = 4,
    /// It has fired as often as it was to, or was taken back.
    Done = 5,
}

/// What a trigger fires on.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::things) struct Cause {
    /// The thing that said it, and the other one.
    pub(in crate::things) things: (B256, B256),
    pub(in crate::things) number: I256,
    pub(in crate::things) exponent: i8,
    pub(in crate::things) time_ms: u64,
    /// Of an encounter: when the trigger's thing said so, and when its other thing did, unix ms.
    pub(in crate::things) met_ms: (u64, u64),
}

impl State {
    fn of(head: U256) -> Self {
        match STATE.get_u64(head) {
            0 | 1 => Self::Armed,
            2 => Self::Fired,
            3 => Self::Queued,
            4 => Self::Asleep,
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
    /// Of a trigger on a fleet: the instance that is looked at.
    instance: Option<Instance>,
}

/// The state of a trigger on a fleet for one instance.
#[derive(Debug, Clone, Copy)]
struct Instance {
    item: U256,
    slot: U256,
    head: U256,
}

impl Trigger {
    /// By its id, or by its item in the queue.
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

    /// A trigger on a fleet, as it is for one generation of an instance.
    pub(super) fn for_instance(self, frame: &mut Frame<'_>, (thing, generation): (B256, u64)) -> Result<Self> {
        let hash = frame.keccak(&[thing, U256::from(generation).into()].concat())?;
        self.with_item(frame, ITEM_INSTANCE.set(self.id, ITEM_INSTANCE.get(word(hash))))
    }

    fn with_item(self, frame: &mut Frame<'_>, item: U256) -> Result<Self> {
        let slot = frame.mapping_of(TRIGGERS, item)?;
        Ok(Self { instance: Some(Instance { item, slot, head: frame.load(THINGS_ADDRESS, slot)? }), ..self })
    }

    /// What stands for its action in the queue.
    pub(super) fn item(&self) -> Item {
        Item::Trigger(self.instance.map_or(self.id, |instance| instance.item))
    }

    /// The id of the trigger that an item of the queue is of.
    pub(in crate::things) fn id_of(item: U256) -> U256 {
        ITEM_TRIGGER.get(item)
    }

    /// A trigger whose action waits in the queue.
    pub(in crate::things) fn queued(frame: &mut Frame<'_>, id: U256) -> Result<Option<Self>> {
        Ok(Self::find(frame, id)?.filter(Self::is_queued))
    }

    /// Whether its action waits in the queue, or runs.
    pub(in crate::things) fn is_queued(&self) -> bool {
        self.state() == State::Queued
    }

    /// Whether its owner could not pay, or may not watch any more.
    pub(in crate::things) fn is_asleep(&self) -> bool {
        self.state() == State::Asleep
    }

    pub(super) fn load(frame: &mut Frame<'_>, id: U256) -> Result<Self> {
        let found = Self::find(frame, id)?.filter(|trigger| trigger.id == id);
        found.ok_or_else(|| custom(&IThings::UnknownTrigger { triggerId: id }))
    }

    /// Writes a new trigger, which watches these generations of the thing and the other one.
    pub(super) fn create(
        frame: &mut Frame<'_>,
        id: U256,
        owner: Address,
        (of, least): (&IThings::Trigger, Voucher),
        (generation, other): (u64, u64),
    ) -> Result<Self> {
        let slot = frame.mapping_of(TRIGGERS, id)?;
        let head = OWNER.set_address(U256::ZERO, owner);
        let head = KIND.set_u64(head, u64::from(of.kind as u8));
        let head = COMPARISON.set_u64(head, u64::from(of.comparison as u8));
        let head = EXPONENT.set_u64(head, u64::from(of.exponent.to_be_bytes()[0]));
        let head = LEAST.set_u64(STATE.set_u64(head, State::Armed as u64), u64::from(least as u8));
        frame.store(THINGS_ADDRESS, slot, head)?;
        let times = RADIUS.set_u64(U256::ZERO, of.radiusMetres.into());
        let times = MAX_AGE.set_u64(times, of.maxAge);
        let times = INTERVAL.set_u64(FIRST_TIME.set_u64(times, of.firstTime), of.interval);
        let action = ACTION.set(U256::ZERO, U256::from_be_slice(of.action.as_slice()));
        let action = ACTION_GAS.set_u64(action, of.actionGas.into());
        let action = MAX_FIRINGS.set_u64(action, of.maxFirings.into());
        let action = MAX_FEE.set(action, U256::from(of.maxFeePerGas));
        let words = [
            word(of.thing),
            word(of.otherThing),
            word(of.model),
            word(of.property),
            of.threshold.into_raw(),
            of.hysteresis,
            times,
            action,
        ];
        for (place, value) in (1u64..).zip(words) {
            frame.store(THINGS_ADDRESS, offset(slot, place), value)?;
        }
        let generations = OTHER_GENERATION.set_u64(GENERATION.set_u64(U256::ZERO, generation), other);
        frame.store(THINGS_ADDRESS, offset(slot, 9), generations)?;
        Ok(Self { id, slot, head, instance: None })
    }

    /// What it fired on, from place 10 on, is an instance's own.
    fn slot_of(&self, place: u64) -> U256 {
        offset(self.instance.filter(|_| place >= 10).map_or(self.slot, |instance| instance.slot), place)
    }

    fn field(&self, frame: &mut Frame<'_>, place: u64) -> Result<U256> {
        frame.load(THINGS_ADDRESS, self.slot_of(place))
    }

    fn set_field(&self, frame: &mut Frame<'_>, place: u64, value: U256) -> Result<()> {
        frame.store(THINGS_ADDRESS, self.slot_of(place), value)
    }

    /// Time of the value that last fired a threshold, or armed it again, unix ms.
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

    /// The least whose word wakes it.
    pub(super) fn least(&self) -> Voucher {
        Voucher::try_from(LEAST.get(self.head).byte(0)).unwrap_or(Voucher::None)
    }

    pub(super) fn comparison(&self) -> IThings::Comparison {
        IThings::Comparison::try_from(COMPARISON.get(self.head).byte(0)).unwrap_or(IThings::Comparison::__Invalid)
    }

    pub(super) fn exponent(&self) -> i8 {
        i8::from_be_bytes([EXPONENT.get(self.head).byte(0)])
    }

    /// A trigger on a fleet sleeps and ends as a whole. What was queued before it fell asleep runs if it can be paid.
    pub(in crate::things) fn state(&self) -> State {
        match (State::of(self.head), self.instance.map(|instance| State::of(instance.head))) {
            (State::Asleep, Some(State::Queued)) => State::Queued,
            (State::Armed, Some(of_instance)) => of_instance,
            (whole, _) => whole,
        }
    }

    pub(in crate::things) fn set_state(&mut self, frame: &mut Frame<'_>, state: State) -> Result<()> {
        if let Some(instance) = &mut self.instance {
            let is_of_whole = matches!(state, State::Asleep | State::Done);
            instance.head = STATE.set_u64(instance.head, if is_of_whole { State::Armed } else { state } as u64);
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

    /// The generations that it watches: of the thing, and of the other one.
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

    /// Radius (metres), maximal age (seconds), interval (seconds).
    pub(super) fn reach(&self, frame: &mut Frame<'_>) -> Result<(u64, u64, u64)> {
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

    /// Highest price of gas at which the action runs, wei.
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

    /// Whether it has fired as often as it was to.
    pub(super) fn is_over(&self, frame: &mut Frame<'_>) -> Result<bool> {
        let word = self.field(frame, 8)?;
        let most = MAX_FIRINGS.get_u64(word);
        let once = self.kind() == IThings::TriggerKind::AtTime;
        Ok(once || (most != 0 && FIRINGS.get_u64(word) >= most))
    }

    /// Whether it may fire again without going back first.
    pub(super) fn rearms_at_once(&self) -> bool {
        !matches!(self.kind(), IThings::TriggerKind::Threshold | IThings::TriggerKind::Colocated)
    }

    /// The first time after `now` at which a timed trigger is due; the very first one may be past.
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

    /// When both things said what it fired on last, unix ms; 0: it has not fired.
    pub(super) fn met_ms(&self, frame: &mut Frame<'_>) -> Result<(u64, u64)> {
        let word = self.field(frame, 11)?;
        Ok((MET.get_u64(word), OTHER_MET.get_u64(word)))
    }

    /// What it fired on last.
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

    /// As it was given to `watch`.
    pub(super) fn to_abi(self, frame: &mut Frame<'_>) -> Result<IThings::Trigger> {
        let (model, property) = self.model_and_property(frame)?;
        let (radius, max_age, interval) = self.reach(frame)?;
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
            radiusMetres: u32::try_from(radius).unwrap_or_default(),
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
