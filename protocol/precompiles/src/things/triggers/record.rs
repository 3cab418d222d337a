//! [`Trigger`]: a stored trigger. It is loaded as a whole, changed in memory, and written back by [`Trigger::save`].
use super::{
    definition::{self, DEPOSIT_CALLS},
    list::Watched,
    outbox::{Closing, Outbox},
    pack, timers,
};
use crate::{
    Frame, PrecompileError,
    slots::{Field, offset, word},
    things::{
        IThings::{self, SuspensionReason, TriggerStatus},
        Result, TRIGGERS,
        backoff::Backoff,
        balances, custom,
        queue::{self, ScheduledCall},
    },
};
use alloy_primitives::{Address, B256, U256};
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
const IS_ROUND_PARKED: Field = Field::new(174, 1);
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
    /// Whether the round of a `Colocated` trigger waits for a resumption or for room in the queue, without a timer.
    pub(super) is_round_parked: bool,
    pub(super) marks: Marks,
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

    /// Stores the changes. It also schedules a call if one is ready, restarts a parked round that may continue, and
    /// releases the deposit after the last call.
    pub(in crate::things) fn save(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        if let Some(call) = self.schedule() {
            queue::push(frame, self.owner, call)?;
        }
        if self.is_round_parked && self.may_continue_round(frame) {
            self.is_round_parked = false;
            queue::push(frame, self.owner, timers::timer(self, U256::ZERO))?;
        }
        if self.outbox.calls() == 0 && self.status == TriggerStatus::Ended {
            self.release_deposit(frame, self.deposit_calls)?;
        }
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
        is_needed.then_some(ScheduledCall::Trigger(self.id))
    }

    /// Moves the deposit for a number of calls to the owner's free balance.
    pub(super) fn release_deposit(&mut self, frame: &mut Frame<'_>, calls: u64) -> Result<()> {
        let calls = calls.min(self.deposit_calls);
        if calls == 0 {
            return Ok(());
        }
        self.deposit_calls = self.deposit_calls.saturating_sub(calls);
        balances::release(frame, self.owner, definition::deposit(&self.config, calls), U256::ZERO)
    }

    pub(super) fn entry_slot(&self, frame: &mut Frame<'_>, index: u64) -> Result<U256> {
        frame.mapping_of(offset(self.slot, ENTRIES), U256::from(index))
    }

    pub(super) fn subject_key(frame: &mut Frame<'_>, thing: B256, subject: B256) -> Result<U256> {
        Ok(SUBJECT_KEY.get(word(frame.keccak(&[thing, subject].concat())?)))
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
            },
            is_scheduled: IS_SCHEDULED.is_set(head),
            backoff: Backoff::from_word(head),
            planned: PLANNED.get_u64(head),
            awaits_first_reading: AWAITS_FIRST_READING.is_set(head),
            is_private,
            is_round_parked: IS_ROUND_PARKED.is_set(head),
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
            (IS_ROUND_PARKED, self.is_round_parked.into()),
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
}
