//! [`Evaluator`]: runs the state machines of public triggers on a reporter's node. It is not part of consensus.
use super::{load, suspensions, with_tags};
use crate::{
    Frame, PrecompileCall, PrecompileError, PrecompileHost,
    semantics::is_defined,
    things::{
        IThings::{Firing, FiringKind, TriggerKind},
        Result, TrustLevel,
        entry::Thing,
        grants::WATCH_BIT,
        private::Decoder,
        triggers::{
            batch::Batch,
            definition,
            kinds::{Fence, Latch, Monitor, Reading, Side, TimerCheck},
            meetings,
            record::Trigger,
            step::{self, firing_of},
            timers::first_subject,
            to_ms,
        },
        uptime::after_pause,
    },
};
use alloy_primitives::{Address, B256, Bytes, I256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::ISemantics::Observed;
use pervade_readings::Readings;
use pervade_semantics::ValueKind;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// A valid message of a watched device, which is no replay.
#[derive(Clone, Copy)]
pub struct PrivateMessage<'a> {
    /// The tag of the device.
    pub device: B256,
    /// The result of [`Evaluator::mapping_of`], or zero.
    pub mapping: B256,
    /// The mapping's model, or zero.
    pub model: B256,
    /// The Unix second of the block that has committed the message.
    pub block_time: u64,
    /// The values.
    pub readings: &'a Readings,
}

/// A device and a subject.
type Watched = [B256; 2];

/// The state of one private trigger, in memory. Its firings contain only what may become public.
#[derive(Debug)]
pub struct Evaluator {
    /// The trigger as if its devices were public things.
    trigger: Trigger,
    /// The mapping that the trigger names, if it is defined.
    named: Option<Decoder>,
    slots: Slots,
    monitors: BTreeMap<Watched, Monitor>,
    /// The timers of a `Silence` or `Geofence` trigger, by their Unix second.
    timers: BTreeSet<(u64, Watched)>,
    /// The block times whose messages do not count, oldest first.
    suspensions: Vec<Range<u64>>,
    batch: Batch,
}

#[allow(clippy::missing_errors_doc, reason = "each method fails only if the state cannot be read")]
impl Evaluator {
    /// Starts a private trigger as if it had been created at a Unix second. It reverts for any other ID.
    pub fn new(frame: &mut Frame<'_>, id: U256, since: u64) -> Result<Self> {
        let (mut trigger, private) = load(frame, id)?;
        trigger.config = with_tags(&private.config, &private.reporting);
        trigger.awaits_first_reading =
            private.config.kind == TriggerKind::Silence && !private.reporting.device.is_zero();
        let mapping = trigger.config.mappingId;
        let named = is_defined(frame, mapping)?.then(|| Decoder::load(frame, mapping)).transpose()?;
        let mut new = Self {
            named,
            suspensions: suspensions(frame, &trigger)?,
            trigger,
            slots: Slots::default(),
            monitors: BTreeMap::new(),
            timers: BTreeSet::new(),
            batch: Batch::default(),
        };
        if new.trigger.awaits_first_reading {
            new.restart([private.reporting.device, first_subject(&new.trigger)], since.max(private.config.startTime));
        }
        Ok(new)
    }

    /// Returns the number of states in memory.
    pub fn states(&self) -> usize {
        self.slots.0.len().saturating_add(self.monitors.len())
    }

    /// Returns the Unix second of the next timer.
    pub fn next_timer(&self) -> Option<u64> {
        self.timers.first().map(|(time, _)| *time)
    }

    /// Returns whether the trigger was suspended at a block time, so that the block's messages do not count.
    pub fn was_suspended(&self, block_time: u64) -> bool {
        self.suspension_at(block_time).is_some_and(|suspension| suspension.contains(&block_time))
    }

    /// Returns the model that a message counts as for this trigger, which may name an earlier revision.
    pub fn model_of(&self, decoder: &Decoder) -> B256 {
        decoder.model().seen_from(self.trigger.config.model)
    }

    /// Returns the mapping that a message with the mapping `id` counts as: the trigger's own if `decoder` continues that.
    pub fn mapping_of(&self, id: B256, decoder: &Decoder) -> B256 {
        let is_continued = self.named.as_ref().is_some_and(|named| decoder.continues(named));
        if is_continued { self.trigger.config.mappingId } else { id }
    }

    /// Returns the last suspension that has started by a Unix second.
    fn suspension_at(&self, time: u64) -> Option<&Range<u64>> {
        let started = self.suspensions.partition_point(|suspension| suspension.start <= time);
        self.suspensions.get(started.checked_sub(1)?)
    }

    /// Returns the readings of a message that the trigger evaluates.
    fn matching(&self, message: PrivateMessage<'_>) -> Vec<Reading> {
        let config = &self.trigger.config;
        let PrivateMessage { device, readings, .. } = message;
        if self.was_suspended(message.block_time) || (readings.is_remapped && config.mappingId != message.mapping) {
            return Vec::new();
        }
        // The owner could commit a message without a signed time again, at any later time.
        let trust =
            if readings.signed.is_some() && !readings.uses_arrival { TrustLevel::Device } else { TrustLevel::Gateway };
        if !definition::accepts(config, trust, message.mapping, message.model) {
            return Vec::new();
        }
        let mut all = Reading::of_observations(&readings.observations, readings.signed.is_some());
        if definition::matches_messages(config) {
            all = vec![Reading::of_all(device, readings.time_ms, &all)];
        }
        all.retain(|reading| definition::matches(config, reading));
        all
    }

    /// Returns the subjects whose state a message uses, each with whether the message *resets* that state, so that
    /// earlier messages no longer decide if the trigger is armed.
    pub fn subjects(&self, frame: &Frame<'_>, message: PrivateMessage<'_>) -> Result<BTreeMap<B256, bool>> {
        let trigger = &self.trigger;
        let mut slots = Slots::default();
        let mut subjects = BTreeMap::<_, bool>::new();
        let frame = &mut Frame::new(*frame.call(), &mut slots);
        for reading in &self.matching(message) {
            let resets = match trigger.config.kind {
                TriggerKind::Threshold => step::side_of_value(frame, trigger, reading)? != Side::Margin,
                TriggerKind::Geofence => {
                    step::side_of_position(frame, trigger, reading)?.is_some_and(|side| side != Side::Margin)
                }
                TriggerKind::Sustained => step::side_of_value(frame, trigger, reading)? == Side::Back,
                TriggerKind::Silence => true,
                TriggerKind::Published => continue,
                _ => false,
            };
            *subjects.entry(reading.subject).or_default() |= resets;
        }
        Ok(subjects)
    }

    /// Evaluates a log if it is from `public`, the public thing or fleet of a pair. `model` is that of its mapping.
    /// The caller has passed the log's block time to [`Self::expire`].
    pub fn observed(
        &mut self,
        frame: &mut Frame<'_>,
        public: B256,
        log: &Observed,
        model: B256,
        block_time: u64,
    ) -> Result<Vec<Firing>> {
        let trigger = &self.trigger;
        let thing = Thing::at(frame, log.source)?;
        let trust = TrustLevel::try_from(log.trustLevel as u8).unwrap_or(TrustLevel::None);
        if (log.source != public && thing.fleet() != Some(public))
            || self.was_suspended(block_time)
            || !thing.allows(frame, trigger.owner, WATCH_BIT)?
            || !definition::accepts(&trigger.config, trust, log.mappingId, model)
        {
            return Ok(Vec::new());
        }
        let mut readings = Reading::with_accuracy(log.observations().into_iter().filter_map(|it| {
            Some(Reading {
                property: it.property,
                kind: *ValueKind::ALL.get(it.kind as usize)?,
                value: it.number,
                exponent: it.exponent,
                ..Reading::of_message(it.subject, it.timeMs)
            })
        }));
        readings.retain(|reading| definition::matches(&trigger.config, reading));
        self.evaluate(frame, log.source, &readings, block_time)
    }

    /// Evaluates a message of the current batch. The caller has passed its block time to [`Self::expire`].
    pub fn message(&mut self, frame: &mut Frame<'_>, message: PrivateMessage<'_>) -> Result<Vec<Firing>> {
        self.evaluate(frame, message.device, &self.matching(message), message.block_time)
    }

    /// Evaluates a message of an earlier batch for its effect on the state. It does not count as part of the current one.
    pub fn recall(&mut self, frame: &mut Frame<'_>, message: PrivateMessage<'_>) -> Result<Vec<Firing>> {
        let current = std::mem::take(&mut self.batch);
        let firings = self.message(frame, message);
        self.batch = current;
        firings
    }

    /// Assumes that a subject has had an excursion or a stay, because its earlier readings are unknown. A late reading
    /// that may split one then causes a `Backlog` notice.
    pub fn assume_held(&mut self, frame: &Frame<'_>, device: B256, subject: B256) -> Result<()> {
        let kind = self.trigger.config.kind;
        if !matches!(kind, TriggerKind::Threshold | TriggerKind::Sustained | TriggerKind::Geofence) {
            return Ok(());
        }
        let frame = &mut Frame::new(*frame.call(), &mut self.slots);
        let slot = step::state_slot(frame, &self.trigger, device, subject)?;
        if kind == TriggerKind::Geofence {
            let mut fence = Fence::load(frame, slot)?;
            fence.assume_earlier_stay();
            return fence.store(frame, slot);
        }
        let mut latch = Latch::from_word(frame.load(THINGS_ADDRESS, slot)?);
        latch.held_ms = latch.newest_ms;
        frame.store(THINGS_ADDRESS, slot, latch.word())
    }

    /// Ends a batch, or the public readings of a block, and returns the `Backlog` notices for it.
    pub fn end_batch(&mut self) -> Vec<Firing> {
        let mut batch = std::mem::take(&mut self.batch);
        std::iter::from_fn(|| batch.next_notice()).collect()
    }

    /// Does what `step::evaluate` does on chain for each reading, with a whole search at once.
    fn evaluate(
        &mut self,
        chain: &mut Frame<'_>,
        device: B256,
        readings: &[Reading],
        block_time: u64,
    ) -> Result<Vec<Firing>> {
        let call = *chain.call();
        let mut firings = Vec::new();
        for reading in readings {
            if self.trigger.config.kind == TriggerKind::Silence {
                self.end_silence(device, reading, block_time, &mut firings);
                continue;
            }
            let trigger = &self.trigger;
            let frame = &mut self.slots.frame(&call, block_time);
            let mut effects = step::next(frame, trigger, &mut self.batch, device, reading)?;
            firings.append(&mut effects.firings);
            self.timers.extend(effects.timer.map(|deadline| (deadline, [device, reading.subject])));
            while let Some(search) = effects.search.as_mut().filter(|search| !search.is_finished()) {
                if let Some(firing) = search.step(frame, trigger, &mut self.batch)?
                    && (Thing::at(chain, trigger.config.thing)?.is_private()
                        || meetings::is_watched(chain, trigger, firing.subject)?)
                {
                    firings.push(firing);
                }
            }
        }
        Ok(firings.into_iter().map(|firing| self.redacted(firing)).collect())
    }

    /// Checks the timers before a block time, up to which all messages have been evaluated. Returns the firings, each
    /// with the Unix second at which it is due.
    pub fn expire(&mut self, frame: &mut Frame<'_>, before: u64) -> Result<Vec<(u64, Firing)>> {
        let mut firings = Vec::new();
        while let Some((time, watched @ [device, subject])) = self.timers.first().copied().filter(|it| it.0 < before) {
            self.timers.pop_first();
            // After a halt, the subject's messages may still be in a backlog. A suspension parks the timer.
            let resumed_at = self.suspension_at(time).map_or(0, |suspension| suspension.end);
            let now = after_pause(frame, time)?.max(resumed_at);
            let firing = if now > time {
                self.timers.insert((now, watched));
                None
            } else if self.trigger.config.kind == TriggerKind::Geofence {
                step::expire_fence(&mut self.slots.frame(frame.call(), now), &self.trigger, device, subject)?
            } else {
                self.check_silence(watched, resumed_at, now)
            };
            firings.extend(firing.map(|firing| (now, self.redacted(firing))));
        }
        Ok(firings)
    }

    /// Does what `timers::check_subject` does on chain.
    fn check_silence(&mut self, watched @ [device, subject]: Watched, resumed_at: u64, now: u64) -> Option<Firing> {
        match self.monitors.get_mut(&watched)?.check(&self.trigger.config, resumed_at, now) {
            TimerCheck::Stop => None,
            TimerCheck::Wait(deadline) => {
                self.timers.insert((deadline, watched));
                None
            }
            TimerCheck::Fire(deadline) => {
                Some(firing_of(FiringKind::Triggered, device, &Reading::of_message(subject, to_ms(deadline))))
            }
        }
    }

    /// Returns the entry of a report that says that messages could not be evaluated.
    pub fn skipped(messages: u32) -> Firing {
        let empty = firing_of(FiringKind::Skipped, B256::ZERO, &Reading::of_message(B256::ZERO, 0));
        Firing { value: I256::from_raw(U256::from(messages)), ..empty }
    }

    /// Does what `timers::report` does on chain.
    fn end_silence(&mut self, device: B256, reading: &Reading, now: u64, firings: &mut Vec<Firing>) {
        let cleared = firing_of(FiringKind::Cleared, device, reading);
        let subject = first_subject(&self.trigger);
        if std::mem::take(&mut self.trigger.awaits_first_reading)
            && reading.subject != subject
            && let Some(monitor) = self.monitors.get_mut(&[device, subject])
        {
            firings.extend(monitor.is_silent().then(|| Firing { subject, ..cleared.clone() }));
            monitor.cancel();
        }
        firings.extend(self.restart([device, reading.subject], now).then_some(cleared));
    }

    /// Counts a subject's silence from `time`, and returns whether the subject was silent.
    fn restart(&mut self, watched: Watched, time: u64) -> bool {
        let monitor = self.monitors.entry(watched).or_insert_with(|| Monitor::from_word(U256::ZERO));
        let was_silent = monitor.is_silent();
        self.timers.extend(monitor.report(&self.trigger.config, watched[0], time).map(|deadline| (deadline, watched)));
        was_silent
    }

    /// Removes the reading. A subject is the unsalted hash of an ID, so it stays only if it is a tag or already public.
    fn redacted(&self, firing: Firing) -> Firing {
        let config = &self.trigger.config;
        let is_public =
            [firing.thing, config.subject].contains(&firing.subject) || definition::things(config).len() > 1;
        Firing {
            subject: if is_public { firing.subject } else { B256::ZERO },
            value: I256::ZERO,
            exponent: 0,
            ..firing
        }
    }
}

/// Free storage for the state machines, which need nothing else from a host.
#[derive(Debug, Default)]
struct Slots(BTreeMap<U256, U256>);

impl Slots {
    /// Returns a frame on these slots, in a block with this Unix second.
    fn frame<'a>(&'a mut self, call: &PrecompileCall<'a>, block_timestamp: u64) -> Frame<'a> {
        Frame::new(PrecompileCall { block_timestamp, ..*call }, self)
    }
}

fn unavailable<T>() -> Result<T> {
    Err(PrecompileError::internal("a private trigger has only its own state"))
}

impl PrecompileHost for Slots {
    fn load(&mut self, _: Address, slot: U256) -> Result<U256> {
        Ok(self.0.get(&slot).copied().unwrap_or_default())
    }
    fn store(&mut self, _: Address, slot: U256, value: U256) -> Result<()> {
        // A device that moves through the grid leaves empty cells behind.
        if value.is_zero() {
            self.0.remove(&slot)
        } else {
            self.0.insert(slot, value)
        };
        Ok(())
    }
    fn charge(&mut self, _: u64) -> Result<()> {
        Ok(())
    }
    fn gas_left(&self) -> u64 {
        u64::MAX
    }
    fn gas_spent(&self) -> u64 {
        0
    }
    fn is_top_level(&self) -> bool {
        false
    }
    fn detach_gas(&mut self) -> bool {
        false
    }
    fn attach_gas(&mut self) -> Result<()> {
        unavailable()
    }
    fn log(&mut self, _: Address, _: Vec<B256>, _: Bytes) -> Result<()> {
        unavailable()
    }
    fn balance(&mut self, _: Address) -> Result<U256> {
        unavailable()
    }
    fn code_hash(&mut self, _: Address) -> Result<B256> {
        unavailable()
    }
    fn transfer(&mut self, _: Address, _: Address, _: U256) -> Result<()> {
        unavailable()
    }
    fn content(&mut self, _: B256) -> Result<Bytes> {
        unavailable()
    }
    fn keep_content(&mut self, _: Bytes) -> Result<B256> {
        unavailable()
    }
}
