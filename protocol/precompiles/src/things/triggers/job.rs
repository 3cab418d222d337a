//! [`Job`]: evaluates the messages of one call for one trigger, a step at a time.
use super::{
    batch::Batch,
    definition,
    inbox::Message,
    kinds::Reading,
    lane::Lane,
    mail::PackedMessage,
    meetings::{self, Search},
    record::Trigger,
    sorter::Progress,
    step,
};
use crate::{
    Frame,
    things::{
        IThings::{Firing, FiringKind, SuspensionReason},
        Result,
    },
};
use alloy_primitives::U256;
use std::collections::BTreeMap;

/// One trigger with the messages that it has yet to evaluate.
pub(super) struct Job<'a> {
    pub(super) trigger: Trigger,
    /// The messages that have not been started, keyed by their position in the call.
    pub(super) messages: BTreeMap<usize, &'a Message>,
    /// The message that is being evaluated, with its remaining readings. The first of them matches.
    current: Option<(&'a Message, &'a [Reading])>,
    /// The instances that the previous reading has yet to be compared with.
    search: Option<Search>,
    batch: Batch,
    is_caught_up: bool,
    /// The gas of the steps so far.
    pub(super) gas: u64,
    pub(super) progress: Progress,
}

impl<'a> Job<'a> {
    pub(super) fn new(trigger: Trigger) -> Self {
        Self {
            trigger,
            messages: BTreeMap::new(),
            current: None,
            search: None,
            batch: Batch::default(),
            is_caught_up: false,
            gas: 0,
            progress: Progress::default(),
        }
    }

    pub(super) fn priority(&self) -> (u64, U256) {
        (self.gas, self.trigger.id)
    }

    /// Returns the number of messages that have not been fully evaluated. A `Backlog` notice that is due counts as one.
    pub(super) fn messages_left(&self) -> u64 {
        let is_within_message = self.current.is_some() || self.search.is_some();
        (self.messages.len() as u64).saturating_add(is_within_message.into()).saturating_add(self.batch.notices_left())
    }

    /// Moves the progress to the message that the next step works on.
    pub(super) fn note_progress(&mut self) {
        if self.current.is_none()
            && self.search.is_none()
            && let Some((position, _)) = self.messages.first_key_value()
        {
            self.progress = Progress { position: *position, event_ms: 0 };
        }
    }

    /// Does the next piece of work, unless the trigger has to be suspended: it compares one instance, evaluates one
    /// reading, starts one message or queues one `Backlog` notice.
    pub(super) fn step(&mut self, frame: &mut Frame<'_>, can_pay: bool) -> Result<()> {
        frame.charge(frame.rules().gas.trigger_step)?;
        if !std::mem::replace(&mut self.is_caught_up, true) {
            self.trigger.catch_up(frame)?;
        }
        if self.trigger.is_active() && !can_pay {
            self.trigger.suspend(frame, SuspensionReason::Underfunded)?;
        }
        if !self.trigger.is_active() {
            self.trigger.marks.missed = self.messages_left();
            return Ok(());
        }
        if let Some(mut search) = self.search.take() {
            if let Some(firing) = search.step(frame, &self.trigger, &mut self.batch)?
                && meetings::is_watched(frame, &self.trigger, firing.subject)?
            {
                self.trigger.fire(frame, &firing)?;
            }
            self.search = (!search.is_finished()).then_some(search);
            return Ok(());
        }
        if let Some((message, [reading, rest @ ..])) = self.current {
            self.search = step::evaluate(frame, &mut self.trigger, &mut self.batch, message.header.name, reading)?;
            return self.advance(frame, message, rest);
        }
        let Some((position, message)) = self.messages.pop_first() else {
            return self.batch.next_notice().map_or(Ok(()), |notice| self.trigger.fire(frame, &notice));
        };
        let Some(is_watched) = message.is_for(frame, &self.trigger)? else {
            self.messages.insert(position, message);
            return Ok(());
        };
        if !is_watched {
            return Ok(());
        }
        if !definition::matches_messages(&self.trigger.config) {
            return self.advance(frame, message, &message.readings);
        }
        if frame.rules().features.checked_readings {
            frame.charge(frame.rules().gas.trigger_step.saturating_mul(message.readings.len() as u64))?;
        }
        if self.trigger.takes_messages {
            return self.queue_whole(frame, message);
        }
        let reading = message.as_reading();
        if definition::matches(&self.trigger.config, &reading) {
            step::evaluate(frame, &mut self.trigger, &mut self.batch, message.header.name, &reading)?;
        }
        Ok(())
    }

    /// Appends a message to its device's lane and fires for it, unless it is outside the trigger's period or a repeat.
    fn queue_whole(&mut self, frame: &mut Frame<'_>, message: &Message) -> Result<()> {
        let trigger = &mut self.trigger;
        let device = message.header.name;
        let whole = message.as_reading();
        let reading = Reading { time_ms: whole.event_ms, ..whole };
        if !definition::matches(&trigger.config, &reading) {
            return Ok(());
        }
        let Some(firing) = step::published(frame, trigger, device, &reading)? else { return Ok(()) };

        let firing = Firing { number: trigger.outbox.firings.saturating_add(1), ..firing };
        let packed = alloy_rlp::encode(PackedMessage::new(&firing, message.decoded(&firing), trigger.config.thing));
        if packed.len() > frame.rules().limits.whole_message_bytes_max {
            frame.charge_words(packed.len(), frame.rules().gas.abi_word)?;
            let notice = trigger.notice(frame, FiringKind::Skipped, 1);
            return trigger.push(frame, &Firing { thing: device, timeMs: firing.timeMs, ..notice });
        }
        Lane::load(frame, trigger, device)?.push(frame, packed)?;
        trigger.fire(frame, &firing)
    }

    /// Moves on to the first of these readings that matches, or finishes the message if none does.
    fn advance(&mut self, frame: &mut Frame<'_>, message: &'a Message, mut readings: &'a [Reading]) -> Result<()> {
        while let [reading, rest @ ..] = readings {
            frame.charge(frame.rules().gas.trigger_match)?;
            if definition::matches(&self.trigger.config, reading) {
                break;
            }
            readings = rest;
        }
        self.current = (!readings.is_empty()).then_some((message, readings));
        Ok(())
    }
}
