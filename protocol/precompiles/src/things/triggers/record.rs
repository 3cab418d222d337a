//! [`Trigger`]: a stored trigger. It is loaded as a whole, changed in memory, and written back by [`Trigger::save`].
//!
//! # Life cycle
//! ```text
//! Active <--resume-- Suspended
//!   |  '--suspend-----^  |
//!   '------end--> Ended <'
//! ```
//!
//! The status also changes while a block is planned, so changing it emits no log. [`Trigger::log_status`] does that.
use super::{
    changes, cost,
    definition::{self, DEPOSIT_CALLS},
    list::{TriggerList, Watched},
    mail::{Mail, PackedFiring},
    mailbox::Mailbox,
    outbox::{Closing, Outbox},
    pack, private, to_ms,
};
use crate::{
    Frame, PrecompileError,
    slots::{Field, offset, word},
    things::{
        IThings::{self, Firing, FiringKind, SuspensionReason, TriggerKind, TriggerStatus},
        Result, TRIGGERS,
        arrears::Arrears,
        backoff::Backoff,
        balances, custom,
        entry::Thing,
        grants::WATCH_BIT,
        price,
        queue::{self, QueueEntry, ScheduledCall},
    },
};
use alloy_primitives::{Address, B256, I256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::THINGS_ADDRESS;

/// The offsets of the head, outbox and marks words.
const WORDS: [u64; 3] = [0, 2, 3];
const DEFINITION: u64 = 1;
const ENTRIES: u64 = 4;
const SUBJECT_STATES: u64 = 5;
const SHARED_STATE: u64 = 6;

// The head word, which ends with the backoff.
const OWNER: Field = Field::new(0, 160);
const STATUS: Field = Field::new(160, 2);
const REASON: Field = Field::new(162, 2);
const IS_LOG_PENDING: Field = Field::new(164, 1);
const CLOSING: Field = Field::new(165, 2);
const IS_HELD: Field = Field::new(167, 1);
const IS_SCHEDULED: Field = Field::new(168, 1);
const AWAITS_FIRST_READING: Field = Field::new(169, 1);
const IS_RECONFIGURED: Field = Field::new(170, 1);
const DEPOSIT: Field = Field::new(171, 2);
const IS_PRIVATE: Field = Field::new(173, 1);
const IS_MAILED: Field = Field::new(174, 1);
const TAKES_MESSAGES: Field = Field::new(175, 1);
const PLACES: [Field; 2] = [Field::new(176, 8), Field::new(184, 8)];
const PLANNED: Field = Field::new(192, 16);
// The outbox word.
const HEAD: Field = Field::new(0, 40);
const TAIL: Field = Field::new(40, 40);
const FIRINGS: Field = Field::new(80, 40);
const DELIVERED: Field = Field::new(120, 40);
const DROPPED: Field = Field::new(160, 48);
const CARRIED: Field = Field::new(208, 48);
// The marks word. Its highest bit is always set, so that recording skipped messages never costs a new slot.
const REVISIONS: [Field; 2] = [Field::new(0, 32), Field::new(32, 32)];
const SKIPPED_SEEN: Field = Field::new(64, 40);
const SKIPPED: Field = Field::new(104, 40);
const MESSAGES_SEEN: Field = Field::new(144, 40);
const MISSED: Field = Field::new(184, 16);
const RESUMED_AT: Field = Field::new(200, 40);
const IS_IN_USE: Field = Field::new(255, 1);

/// The key of a thing and subject: the low bits of their hash. A timer holds it next to the trigger's ID.
const SUBJECT_KEY: Field = Field::new(0, 184);

/// A trigger.
#[derive(Debug, Clone)]
pub(in crate::things) struct Trigger {
    pub(super) id: U256,
    pub(super) owner: Address,
    pub(super) config: IThings::Trigger,
    /// The zero, one or two things that the trigger watches.
    pub(super) watches: Vec<Watch>,
    pub(super) status: TriggerStatus,
    pub(super) reason: SuspensionReason,
    /// Whether the status has changed outside of a transaction, so that its log is still to be emitted.
    pub(super) is_log_pending: bool,
    /// The number of calls for which the deposit is still reserved.
    pub(super) deposit_calls: u64,
    pub(super) outbox: Outbox,
    /// Whether the queue of scheduled calls or the timer wheel has an entry for the trigger's next call.
    pub(super) is_scheduled: bool,
    pub(in crate::things) backoff: Backoff,
    /// The number of this block's system transactions that will call the action.
    pub(super) planned: u64,
    /// Whether a `Silence` trigger on a single thing has not had any reading yet.
    pub(super) awaits_first_reading: bool,
    /// Whether the trigger has a reporter. It is then in no thing's list, and has no `watches`.
    pub(super) is_private: bool,
    /// Whether the action receives whole messages.
    pub(super) takes_messages: bool,
    pub(super) marks: Marks,
    /// The new entries for the mailbox, which saving the trigger posts.
    pub(super) unposted: Vec<Mail>,
    slot: U256,
    stored: [U256; 3],
}

/// A trigger's relation to one thing or fleet.
#[derive(Debug, Clone, Copy)]
pub(super) struct Watch {
    pub(super) thing: Watched,
    /// The trigger's place in the thing's list.
    pub(super) place: u32,
    /// For an instance, the number of changes to its fleet that the trigger has been notified of.
    pub(super) revision: u64,
}

/// The values from which a trigger's notices are computed.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Marks {
    /// Whether a `Reconfigured` notice is waiting to be queued.
    pub(super) is_reconfigured: bool,
    /// The value of a `Skipped` notice that is waiting to be queued.
    pub(super) skipped: u64,
    /// The skipped messages of the trigger's lists that have been accounted for.
    pub(super) skipped_seen: u64,
    /// The messages that the trigger's lists had counted when it was suspended.
    pub(super) messages_seen: u64,
    /// The messages that the trigger missed in the call that suspended it.
    pub(super) missed: u64,
    /// The time of the last resumption in Unix seconds.
    pub(super) resumed_at: u64,
}

/// The sums of the counters of a trigger's lists.
#[derive(Default)]
pub(super) struct ListCounters {
    pub(super) messages: u64,
    pub(super) skipped: u64,
}

/// The blob of a trigger: its configuration and the generations of its two things.
type Definition = (IThings::Trigger, u64, u64);

impl Trigger {
    /// Stores the definition of a new, active trigger with a full deposit. The rest is stored by [`Self::save`].
    pub(super) fn create(
        frame: &mut Frame<'_>,
        id: U256,
        config: IThings::Trigger,
        watches: Vec<Watch>,
    ) -> Result<Self> {
        let slot = frame.mapping_of(TRIGGERS, id)?;
        let generation = |index: usize| watches.get(index).map_or(0, |watch| watch.thing.generation);
        let definition: Definition = (config, generation(0), generation(1));
        let hash = frame.keep_content(definition.abi_encode_params())?;
        frame.store(THINGS_ADDRESS, offset(slot, DEFINITION), word(hash))?;
        let empty = Self::decode(id, slot, definition, [U256::ZERO; 3]);
        let owner = frame.call().caller;
        Ok(Self { owner, watches, status: TriggerStatus::Active, deposit_calls: DEPOSIT_CALLS, ..empty })
    }

    pub(in crate::things) fn find(frame: &mut Frame<'_>, id: U256) -> Result<Option<Self>> {
        let slot = frame.mapping_of(TRIGGERS, id)?;
        let hash = B256::from(frame.load(THINGS_ADDRESS, offset(slot, DEFINITION))?);
        if hash.is_zero() {
            return Ok(None);
        }
        let blob = frame.content(hash)?;
        frame.charge_words(blob.len(), frame.rules().gas.abi_word)?;
        let definition = Definition::abi_decode_params(&blob).map_err(PrecompileError::internal)?;
        let mut words = [U256::ZERO; 3];
        for (index, word) in WORDS.into_iter().zip(&mut words) {
            *word = frame.load(THINGS_ADDRESS, offset(slot, index))?;
        }
        Ok(Some(Self::decode(id, slot, definition, words)))
    }

    /// Loads a trigger, or reverts.
    pub(super) fn load(frame: &mut Frame<'_>, id: U256) -> Result<Self> {
        Self::find(frame, id)?.ok_or_else(|| custom(&IThings::UnknownTrigger { triggerId: id }))
    }

    /// Stores the changes. It also schedules a call if one is ready, and releases the deposit after the last call.
    pub(in crate::things) fn save(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        if let Some(call) = self.schedule() {
            queue::push(frame, self.owner, call)?;
        }
        if self.outbox.calls() == 0 && self.status == TriggerStatus::Ended {
            self.release_deposit(frame, self.deposit_calls)?;
        }
        self.store(frame)
    }

    /// Stores the changes without scheduling a call.
    pub(super) fn store(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        Mailbox::post(frame, self.owner, std::mem::take(&mut self.unposted))?;
        let words = self.encode();
        for ((index, word), stored) in WORDS.into_iter().zip(words).zip(self.stored) {
            if word != stored {
                frame.store(THINGS_ADDRESS, offset(self.slot, index), word)?;
            }
        }
        self.stored = words;
        Ok(())
    }

    /// Returns the call that the caller must put into the queue, if one is ready and not scheduled yet.
    pub(super) fn schedule(&mut self) -> Option<ScheduledCall> {
        let is_needed = self.outbox.calls() > self.planned && !self.is_scheduled;
        self.is_scheduled |= is_needed;
        is_needed.then_some(self.call())
    }

    pub(in crate::things) const fn call(&self) -> ScheduledCall {
        ScheduledCall::Trigger(self.id)
    }

    /// Returns whether an entry of the mailbox is still in this trigger's queue.
    pub(super) fn owns(&self, mail: &Mail) -> bool {
        mail.trigger == self.id && !self.outbox.has_discarded(mail.index)
    }

    /// Returns whether the next call that is not planned yet delivers an entry of the mailbox.
    pub(in crate::things) fn is_mail_next(&self) -> bool {
        self.outbox.is_mailed && !self.outbox.is_paused() && self.outbox.len() > self.planned
    }

    /// Moves the deposit for a number of calls to the owner's free balance.
    pub(super) fn release_deposit(&mut self, frame: &mut Frame<'_>, calls: u64) -> Result<()> {
        let calls = calls.min(self.deposit_calls);
        if calls == 0 {
            return Ok(());
        }
        self.deposit_calls = self.deposit_calls.saturating_sub(calls);
        let wei = definition::deposit(&self.config, calls);
        if frame.rules().features.owed_firings && self.status != TriggerStatus::Ended {
            Arrears::load(frame, self.owner)?.update_missing_deposits(frame, |missing| missing.saturating_add(wei))?;
        }
        balances::release(frame, self.owner, wei, U256::ZERO)
    }

    /// Returns the wei that it takes to refill the deposit.
    pub(super) fn missing_deposit(&self) -> U256 {
        let calls =
            if self.status == TriggerStatus::Ended { 0 } else { DEPOSIT_CALLS.saturating_sub(self.deposit_calls) };
        definition::deposit(&self.config, calls)
    }

    /// Takes the missing part of the deposit off the owner's arrears, because it is refilled or no longer needed.
    pub(super) fn clear_missing_deposit(&self, frame: &mut Frame<'_>) -> Result<()> {
        let wei = self.missing_deposit();
        if !frame.rules().features.owed_firings || wei.is_zero() {
            return Ok(());
        }
        Arrears::load(frame, self.owner)?.update_missing_deposits(frame, |missing| missing.saturating_sub(wei))
    }

    fn entry_slot(&self, frame: &mut Frame<'_>, index: u64) -> Result<U256> {
        frame.mapping_of(offset(self.slot, ENTRIES), U256::from(index))
    }

    pub(super) fn subject_key(frame: &mut Frame<'_>, thing: B256, subject: B256) -> Result<U256> {
        Ok(SUBJECT_KEY.get(word(frame.key([thing.0, subject.0].as_flattened())?)))
    }

    /// Returns the first slot of the state for a [`Self::subject_key`].
    pub(super) fn subject_slot(&self, frame: &mut Frame<'_>, key: U256) -> Result<U256> {
        frame.mapping_of(offset(self.slot, SUBJECT_STATES), key)
    }

    /// Returns the slot of the state that belongs to no subject.
    pub(super) fn shared_slot(&self) -> U256 {
        offset(self.slot, SHARED_STATE)
    }

    /// Returns the slot at an offset of the layout.
    pub(super) fn slot(&self, index: u64) -> U256 {
        offset(self.slot, index)
    }

    fn decode(id: U256, slot: U256, (config, first, second): Definition, stored: [U256; 3]) -> Self {
        let [head, outbox, marks] = stored;
        let is_private = IS_PRIVATE.is_set(head);
        let things = definition::things(&config).into_iter().filter(|_| !is_private).zip([first, second]);
        let watches =
            things.zip(PLACES.into_iter().zip(REVISIONS)).map(|((name, generation), (place, revision))| Watch {
                thing: Watched { name, generation },
                place: place.get(head).saturating_to(),
                revision: revision.get_u64(marks),
            });
        Self {
            id,
            owner: OWNER.get_address(head),
            watches: watches.collect(),
            config,
            status: TriggerStatus::try_from(STATUS.get(head).byte(0)).unwrap_or(TriggerStatus::None),
            reason: SuspensionReason::try_from(REASON.get(head).byte(0)).unwrap_or(SuspensionReason::None),
            is_log_pending: IS_LOG_PENDING.is_set(head),
            deposit_calls: DEPOSIT.get_u64(head),
            outbox: Outbox {
                head: HEAD.get_u64(outbox),
                tail: TAIL.get_u64(outbox),
                firings: FIRINGS.get_u64(outbox),
                delivered: DELIVERED.get_u64(outbox),
                dropped: DROPPED.get_u64(outbox),
                carried: CARRIED.get_u64(outbox),
                is_held: IS_HELD.is_set(head),
                closing: match CLOSING.get_u64(head) {
                    0 => Closing::None,
                    1 => Closing::Suspended,
                    2 => Closing::Ended,
                    _ => Closing::LastCall,
                },
                is_mailed: IS_MAILED.is_set(head),
            },
            is_scheduled: IS_SCHEDULED.is_set(head),
            backoff: Backoff::from_word(head),
            planned: PLANNED.get_u64(head),
            awaits_first_reading: AWAITS_FIRST_READING.is_set(head),
            is_private,
            takes_messages: TAKES_MESSAGES.is_set(head),
            unposted: Vec::new(),
            marks: Marks {
                is_reconfigured: IS_RECONFIGURED.is_set(head),
                skipped: SKIPPED.get_u64(marks),
                skipped_seen: SKIPPED_SEEN.get_u64(marks),
                messages_seen: MESSAGES_SEEN.get_u64(marks),
                missed: MISSED.get_u64(marks),
                resumed_at: RESUMED_AT.get_u64(marks),
            },
            slot,
            stored,
        }
    }

    fn encode(&self) -> [U256; 3] {
        let mut head = pack([
            (STATUS, self.status as u64),
            (REASON, self.reason as u64),
            (IS_LOG_PENDING, self.is_log_pending.into()),
            (CLOSING, self.outbox.closing as u64),
            (IS_HELD, self.outbox.is_held.into()),
            (IS_SCHEDULED, self.is_scheduled.into()),
            (AWAITS_FIRST_READING, self.awaits_first_reading.into()),
            (IS_RECONFIGURED, self.marks.is_reconfigured.into()),
            (DEPOSIT, self.deposit_calls),
            (IS_PRIVATE, self.is_private.into()),
            (IS_MAILED, self.outbox.is_mailed.into()),
            (TAKES_MESSAGES, self.takes_messages.into()),
            (PLANNED, self.planned),
        ]);
        let outbox = pack([
            (HEAD, self.outbox.head),
            (TAIL, self.outbox.tail),
            (FIRINGS, self.outbox.firings),
            (DELIVERED, self.outbox.delivered),
            (DROPPED, self.outbox.dropped),
            (CARRIED, self.outbox.carried),
        ]);
        let mut marks = pack([
            (SKIPPED_SEEN, self.marks.skipped_seen),
            (SKIPPED, self.marks.skipped),
            (MESSAGES_SEEN, self.marks.messages_seen),
            (MISSED, self.marks.missed),
            (RESUMED_AT, self.marks.resumed_at),
            (IS_IN_USE, 1),
        ]);
        for (watch, (place, revision)) in self.watches.iter().zip(PLACES.into_iter().zip(REVISIONS)) {
            head = place.set_u64(head, watch.place.into());
            marks = revision.set_u64(marks, watch.revision);
        }
        [OWNER.set_address(self.backoff.set(head), self.owner), outbox, marks]
    }

    pub(super) fn is_active(&self) -> bool {
        self.status == TriggerStatus::Active
    }

    fn is_full(&self, frame: &Frame<'_>) -> bool {
        self.outbox.len() >= definition::capacity(&self.config, frame.rules())
    }

    /// Queues a firing or a `Backlog` notice, or counts it as dropped. The trigger ends after its last firing.
    pub(super) fn fire(&mut self, frame: &mut Frame<'_>, firing: &Firing) -> Result<()> {
        if self.status == TriggerStatus::Ended {
            return Ok(());
        }
        if self.is_full(frame) {
            self.outbox.dropped = self.outbox.dropped.saturating_add(1);
            return Ok(());
        }
        self.push(frame, firing)?;
        let is_last = self.config.maxFirings != 0 && self.outbox.firings == u64::from(self.config.maxFirings);
        if self.config.kind == TriggerKind::AtTime || is_last {
            self.end(frame)?;
        }
        Ok(())
    }

    /// Returns a notice about the trigger's thing, with the block's time.
    pub(super) fn notice(&self, frame: &Frame<'_>, kind: FiringKind, value: u64) -> Firing {
        Firing {
            kind,
            number: 0,
            dropped: 0,
            thing: self.config.thing,
            subject: B256::ZERO,
            value: I256::from_raw(U256::from(value)),
            exponent: 0,
            timeMs: to_ms(frame.call().block_timestamp),
            late: false,
        }
    }

    /// Queues a notice, even if the queue is full.
    fn push_notice(&mut self, frame: &mut Frame<'_>, kind: FiringKind, value: u64) -> Result<()> {
        let notice = self.notice(frame, kind, value);
        self.push(frame, &notice)
    }

    /// Queues a `Reconfigured` notice for a thing, or defers it.
    pub(super) fn reconfigured(&mut self, frame: &mut Frame<'_>, thing: B256) -> Result<()> {
        if self.defers_notices(frame) {
            self.marks.is_reconfigured = true;
            return Ok(());
        }
        let notice = Firing { thing, ..self.notice(frame, FiringKind::Reconfigured, 0) };
        self.push(frame, &notice)
    }

    fn defers_notices(&self, frame: &Frame<'_>) -> bool {
        self.status == TriggerStatus::Suspended || (self.is_active() && self.is_full(frame))
    }

    /// Queues the `Skipped` and `Reconfigured` notices that no longer have to wait.
    pub(super) fn push_deferred_notices(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        if self.marks.skipped > 0 && !self.defers_notices(frame) {
            let messages = std::mem::take(&mut self.marks.skipped);
            self.push_notice(frame, FiringKind::Skipped, messages)?;
        }
        if self.marks.is_reconfigured && !self.defers_notices(frame) {
            self.marks.is_reconfigured = false;
            self.push_notice(frame, FiringKind::Reconfigured, 0)?;
        }
        Ok(())
    }

    /// Loads the watched things, or returns `None` if one of them has been retired since the trigger was created.
    pub(super) fn things(&self, frame: &mut Frame<'_>) -> Result<Option<Vec<Thing>>> {
        if self.is_private {
            let streams = definition::things(&self.config).into_iter().map(|name| Thing::at(frame, name));
            return streams.map(|found| found.map(|stream| stream.is_registered().then_some(stream))).collect();
        }
        let mut things = Vec::new();
        for watch in &self.watches {
            let thing = Thing::at(frame, watch.thing.name)?;
            if !thing.is_registered() || thing.generation() != watch.thing.generation {
                return Ok(None);
            }
            things.push(thing);
        }
        Ok(Some(things))
    }

    /// Returns whether the owner may watch all of these things.
    pub(super) fn may_watch(&self, frame: &mut Frame<'_>, things: &[Thing]) -> Result<bool> {
        for thing in things {
            if !thing.allows(frame, self.owner, WATCH_BIT)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Reacts to everything that has happened to the watched things: retirement, skipped messages, changes to their
    /// fleets, and the loss of the grant. It also notices a lower base fee.
    pub(super) fn catch_up(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        if self.status == TriggerStatus::Ended {
            return Ok(());
        }
        self.wake(frame);
        let Some(things) = self.things(frame)? else { return self.end_with_notice(frame) };
        if !self.is_active() {
            return Ok(());
        }
        self.count_skipped(frame)?;
        self.push_deferred_notices(frame)?;
        let mut changed = Vec::new();
        for (watch, thing) in self.watches.iter_mut().zip(&things) {
            let revision = changes::inherited_revision(frame, thing)?;
            if std::mem::replace(&mut watch.revision, revision) != revision {
                changed.push(watch.thing.name);
            }
        }
        for thing in changed {
            self.reconfigured(frame, thing)?;
        }
        if self.may_watch(frame, &things)? { Ok(()) } else { self.suspend(frame, SuspensionReason::NotAuthorized) }
    }

    pub(super) fn list_counters(&self, frame: &mut Frame<'_>) -> Result<ListCounters> {
        let mut sums = ListCounters::default();
        for watch in &self.watches {
            let list = TriggerList::load(frame, watch.thing)?;
            sums.messages = sums.messages.saturating_add(list.messages);
            sums.skipped = sums.skipped.saturating_add(list.skipped);
        }
        Ok(sums)
    }

    /// Adds the messages that the lists of an active trigger have skipped to its next `Skipped` notice.
    fn count_skipped(&mut self, frame: &mut Frame<'_>) -> Result<ListCounters> {
        let counters = self.list_counters(frame)?;
        let seen = std::mem::replace(&mut self.marks.skipped_seen, counters.skipped);
        self.marks.skipped = self.marks.skipped.saturating_add(counters.skipped.saturating_sub(seen));
        Ok(counters)
    }

    fn set_active_in_lists(&self, frame: &mut Frame<'_>, is_active: bool) -> Result<()> {
        for watch in &self.watches {
            TriggerList::load(frame, watch.thing)?.set_active(frame, watch.place, is_active)?;
        }
        Ok(())
    }

    /// Stops the evaluation of an active trigger.
    pub(super) fn suspend(&mut self, frame: &mut Frame<'_>, reason: SuspensionReason) -> Result<()> {
        self.marks.messages_seen = self.count_skipped(frame)?.messages;
        self.marks.missed = 0;
        if self.is_private {
            private::note_suspension(frame, self)?;
        }
        self.status = TriggerStatus::Suspended;
        self.reason = reason;
        self.is_log_pending = true;
        if !frame.rules().features.owed_firings {
            self.outbox.closing = Closing::Suspended;
            return self.set_active_in_lists(frame, false);
        }

        // As an entry, the notice precedes all later firings of the contract's other triggers.
        self.push_notice(frame, FiringKind::Suspended, reason as u64)?;
        if reason == SuspensionReason::Underfunded {
            Arrears::load(frame, self.owner)?.push_waiting(frame, self.id)?;
        }
        self.set_active_in_lists(frame, false)
    }

    /// Resumes a suspended trigger.
    pub(super) fn resume(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        let counters = self.list_counters(frame)?;
        let missed = counters.messages.saturating_sub(self.marks.messages_seen).saturating_add(self.marks.missed);
        self.marks.skipped_seen = counters.skipped;
        self.marks.resumed_at = frame.call().block_timestamp;
        if self.is_private {
            private::note_resumption(frame, self)?;
        }
        self.reopen_queue(frame)?;
        self.status = TriggerStatus::Active;
        self.push_notice(frame, FiringKind::Resumed, missed)?;
        self.push_deferred_notices(frame)?;
        self.set_active_in_lists(frame, true)
    }

    /// Ends a pause, during which the trigger has missed nothing.
    pub(super) fn continue_delivery(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        self.reopen_queue(frame)?;
        if self.is_active() { self.push_notice(frame, FiringKind::Resumed, 0) } else { Ok(()) }
    }

    /// Lets the delivery of a suspended trigger's queue continue. A `Suspended` notice that has not been delivered
    /// becomes an ordinary entry, so that it precedes whatever is queued next.
    fn reopen_queue(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        self.outbox.is_held = false;
        match std::mem::replace(&mut self.outbox.closing, Closing::None) {
            Closing::Suspended => self.push_notice(frame, FiringKind::Suspended, self.reason as u64),
            _ => Ok(()),
        }
    }

    /// Ends an active or suspended trigger. Its queue is still delivered.
    pub(super) fn end(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        if self.is_active() {
            self.count_skipped(frame)?;
        }
        self.reopen_queue(frame)?;
        self.clear_missing_deposit(frame)?;
        self.status = TriggerStatus::Ended;
        self.is_log_pending = false;
        self.push_deferred_notices(frame)?;
        if self.is_private {
            private::close(frame, self)?;
        }
        for watch in &self.watches {
            if TriggerList::load(frame, watch.thing)?.remove(frame, watch.place)? {
                let mut thing = Thing::at(frame, watch.thing.name)?;
                if thing.generation() == watch.thing.generation {
                    thing.set_has_triggers(frame, false)?;
                }
            }
        }
        Ok(())
    }

    /// Ends an active or suspended trigger against its owner's will.
    pub(super) fn end_with_notice(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        self.end(frame)?;
        self.is_log_pending = true;
        if frame.rules().features.owed_firings {
            return self.push_notice(frame, FiringKind::Ended, 0);
        }
        self.outbox.closing = Closing::Ended;
        Ok(())
    }

    /// Returns the status as the contract sees it, to which a pause is a suspension.
    pub(super) fn public_status(&self) -> TriggerStatus {
        if self.is_active() && self.outbox.is_paused() { TriggerStatus::Suspended } else { self.status }
    }

    /// Emits the log of the current status if its last change has not been logged.
    pub(super) fn log_status(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        match (std::mem::take(&mut self.is_log_pending), self.public_status()) {
            (false, _) => Ok(()),
            (true, TriggerStatus::Active) => {
                frame.emit(THINGS_ADDRESS, &IThings::TriggerResumed { triggerId: self.id })
            }
            (true, TriggerStatus::Suspended) => {
                frame.emit(THINGS_ADDRESS, &IThings::TriggerSuspended { triggerId: self.id, reason: self.reason })
            }
            (true, _) => frame.emit(THINGS_ADDRESS, &IThings::TriggerDeleted { triggerId: self.id }),
        }
    }

    /// Logs the status and saves the trigger, within a transaction.
    pub(super) fn commit(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        self.log_status(frame)?;
        self.save(frame)
    }

    /// Appends an entry to the queue.
    pub(super) fn push(&mut self, frame: &mut Frame<'_>, entry: &Firing) -> Result<()> {
        if frame.rules().features.owed_firings && self.outbox.can_be_mailed() {
            let numbered = self.outbox.number(entry);
            self.post(&numbered, false);
            return Ok(());
        }
        let slot = self.entry_slot(frame, self.outbox.tail)?;
        self.outbox.push(frame, slot, self.config.thing, entry)
    }

    /// Appends a firing that has been queued before, with its number. The outbox must accept mail.
    pub(super) fn post_again(&mut self, firing: &Firing) {
        self.post(firing, true);
    }

    fn post(&mut self, firing: &Firing, is_retry: bool) {
        let firing = PackedFiring::new(firing, self.config.thing);
        self.unposted.push(Mail { trigger: self.id, index: self.outbox.tail, is_retry, firing });
        self.outbox.tail = self.outbox.tail.saturating_add(1);
        self.outbox.is_mailed = true;
    }

    /// Removes and returns the oldest entry of a queue that is not in the mailbox, or `None` if it is empty.
    pub(super) fn pop(&mut self, frame: &mut Frame<'_>) -> Result<Option<Firing>> {
        if self.outbox.len() == 0 {
            return Ok(None);
        }
        let slot = self.entry_slot(frame, self.outbox.head)?;
        self.outbox.pop(frame, slot, self.config.thing).map(Some)
    }

    /// Does [`Outbox::discard`] for an ended trigger. The end-of-block phase then clears one entry per timer check.
    pub(super) fn discard_queue(&mut self, frame: &mut Frame<'_>) -> Result<u64> {
        let unposted = std::mem::take(&mut self.unposted).len() as u64;
        if !self.outbox.is_mailed {
            self.schedule_clearing(frame)?;
        } else if self.outbox.len() > unposted {
            let mut mailbox = Mailbox::load(frame, self.owner)?;
            mailbox.has_discarded = true;
            mailbox.save(frame)?;
            queue::push(frame, self.owner, QueueEntry::DiscardedMail)?;
        }
        Ok(self.outbox.discard())
    }

    fn schedule_clearing(&self, frame: &mut Frame<'_>) -> Result<()> {
        let entries = U256::from_limbs([self.id.saturating_to(), self.outbox.head, self.outbox.tail, 0]);
        if self.outbox.len() == 0 { Ok(()) } else { queue::push(frame, self.owner, QueueEntry::Discarded(entries)) }
    }

    /// Clears the oldest of the discarded `entries`, and schedules the rest. The stored trigger does not change.
    pub(in crate::things) fn clear_discarded(frame: &mut Frame<'_>, entries: U256) -> Result<()> {
        let [id, head, tail, _] = entries.into_limbs();
        let Some(mut trigger) = Self::find(frame, U256::from(id))? else { return Ok(()) };
        trigger.outbox.head = head;
        trigger.outbox.tail = tail;
        trigger.pop(frame)?;
        trigger.schedule_clearing(frame)
    }

    pub(in crate::things) fn action_gas(&self) -> u64 {
        self.config.actionGas.into()
    }

    /// Returns the maximum gas price of the action in wei.
    pub(in crate::things) fn max_fee(&self) -> U256 {
        U256::from(self.config.maxFeePerGas)
    }

    /// Returns the price of a call in this block, in wei per gas.
    pub(super) fn price(&self, frame: &mut Frame<'_>) -> Result<u64> {
        Ok(price::of_block(frame)?.min(self.config.maxFeePerGas.try_into().unwrap_or(u64::MAX)))
    }

    /// Returns the maximum cost of a call in this block, in wei.
    pub(super) fn call_cost(&self, frame: &mut Frame<'_>) -> Result<U256> {
        Ok(cost(definition::call_gas(&self.config), self.price(frame)?))
    }

    /// Records a call that has been planned in the turn of another trigger.
    pub(in crate::things) fn plan_call(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        self.planned = self.planned.saturating_add(1);
        self.save(frame)
    }

    /// Records that the trigger's entry has left the queue of scheduled calls, and that `calls` calls were planned for
    /// it. The trigger rejoins the queue if it has more.
    pub(in crate::things) fn dequeued(&mut self, frame: &mut Frame<'_>, calls: u64) -> Result<()> {
        self.is_scheduled = false;
        self.planned = self.planned.saturating_add(calls);
        self.backoff = Backoff::default();
        self.save(frame)
    }

    /// Ends the wait of a postponed call early if the base fee has fallen. Saving the trigger then queues the call.
    fn wake(&mut self, frame: &Frame<'_>) {
        if self.backoff.is_waiting(frame) && U256::from(frame.call().base_fee) <= self.max_fee() {
            self.is_scheduled = false;
            self.backoff = Backoff::default();
        }
    }
}
