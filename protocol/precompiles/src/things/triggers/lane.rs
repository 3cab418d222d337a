//! [`Lane`]: the whole messages of one device that a trigger still owes its contract.
//!
//! The mailbox has one entry for each message, which only names the device. Such an entry delivers the oldest message
//! of the device's lane, so a device's messages cannot overtake each other. A failure *blocks* the lane. Its entries
//! then leave the mailbox as they come up, and are posted again once the failed message has succeeded or is skipped.
//!
//! ```text
//! State of a device:
//!   +1  bits 0-39 head, 40-79 tail, 80-119 messages without an entry, 120 is blocked, 208-255 the backoff of retries
//!   +2  mapping(uint64 index => the hash of the blob with the message)
//! ```
use super::{
    failures::{self, Counts},
    mail::{self, PackedMessage},
    pack,
    record::Trigger,
    timers,
};
use crate::{
    Frame,
    slots::{Field, offset, word},
    things::{IThings::Firing, Result, backoff::Backoff},
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::ISemantics::DecodedMessage;

const HEAD: Field = Field::new(0, 40);
const TAIL: Field = Field::new(40, 40);
const WAITING: Field = Field::new(80, 40);
const IS_BLOCKED: Field = Field::new(120, 1);

/// The queue of one device's whole messages.
pub(super) struct Lane {
    key: U256,
    slot: U256,
    head: u64,
    tail: u64,
    /// The number of messages that have no entry in the mailbox.
    waiting: u64,
    is_blocked: bool,
    /// The failures of the oldest message, and the time of its next retry.
    backoff: Backoff,
}

impl Lane {
    pub(super) fn load(frame: &mut Frame<'_>, trigger: &Trigger, device: B256) -> Result<Self> {
        let key = Trigger::subject_key(frame, device, device)?;
        Self::at(frame, trigger, key)
    }

    fn at(frame: &mut Frame<'_>, trigger: &Trigger, key: U256) -> Result<Self> {
        let slot = offset(trigger.subject_slot(frame, key)?, 1);
        let stored = frame.load(THINGS_ADDRESS, slot)?;
        let [head, tail, waiting] = [HEAD, TAIL, WAITING].map(|field| field.get_u64(stored));
        let is_blocked = IS_BLOCKED.is_set(stored);
        Ok(Self { key, slot, head, tail, waiting, is_blocked, backoff: Backoff::from_word(stored) })
    }

    fn save(&self, frame: &mut Frame<'_>) -> Result<()> {
        let fields =
            [(HEAD, self.head), (TAIL, self.tail), (WAITING, self.waiting), (IS_BLOCKED, self.is_blocked.into())];
        frame.store(THINGS_ADDRESS, self.slot, self.backoff.set(pack(fields)))
    }

    fn message_slot(&self, frame: &mut Frame<'_>, index: u64) -> Result<U256> {
        frame.mapping_of(offset(self.slot, 1), U256::from(index))
    }

    /// Appends an encoded [`PackedMessage`]. The caller posts its entry.
    pub(super) fn push(mut self, frame: &mut Frame<'_>, message: Vec<u8>) -> Result<()> {
        let slot = self.message_slot(frame, self.tail)?;
        let hash = frame.keep_content(message)?;
        frame.store(THINGS_ADDRESS, slot, word(hash))?;
        self.tail = self.tail.saturating_add(1);
        self.save(frame)
    }

    fn oldest(&self, frame: &mut Frame<'_>, trigger: &Trigger) -> Result<(Firing, DecodedMessage)> {
        let slot = self.message_slot(frame, self.head)?;
        let hash = B256::from(frame.load(THINGS_ADDRESS, slot)?);
        mail::decode::<PackedMessage>(&mut &frame.content(hash)?[..])?.unpack(trigger.config.thing)
    }

    /// Returns the message to deliver for an entry that has left the mailbox, or `None` if the lane is blocked.
    pub(super) fn start(
        mut self,
        frame: &mut Frame<'_>,
        trigger: &Trigger,
    ) -> Result<Option<(Firing, DecodedMessage)>> {
        if !self.is_blocked {
            return self.oldest(frame, trigger).map(Some);
        }
        self.add_waiting(frame, trigger)?;
        Ok(None)
    }

    fn add_waiting(&mut self, frame: &mut Frame<'_>, trigger: &Trigger) -> Result<()> {
        let counts = Counts::load(frame, trigger)?;
        Counts { waiting: counts.waiting.saturating_add(1), ..counts }.store(frame, trigger)?;
        self.waiting = self.waiting.saturating_add(1);
        self.save(frame)
    }

    /// Takes up to `most` messages off the count of the waiting ones, and returns their number.
    fn take_waiting(&mut self, frame: &mut Frame<'_>, trigger: &Trigger, most: u64) -> Result<u64> {
        if self.waiting == 0 {
            return Ok(0);
        }
        // The trigger's count is zero if its contract has deleted it.
        let counts = Counts::load(frame, trigger)?;
        let taken = most.min(self.waiting).min(counts.waiting);
        Counts { waiting: counts.waiting.saturating_sub(taken), ..counts }.store(frame, trigger)?;
        self.waiting = self.waiting.saturating_sub(taken);
        Ok(taken)
    }

    /// Posts entries for up to `most` waiting messages, and saves the lane.
    fn post_waiting(mut self, frame: &mut Frame<'_>, trigger: &mut Trigger, most: u64) -> Result<()> {
        let count = self.take_waiting(frame, trigger, most)?;
        if count > 0 {
            let (firing, _) = self.oldest(frame, trigger)?;
            (0..count).for_each(|_| trigger.post_again(&firing));
        }
        self.save(frame)
    }

    /// Removes the oldest message, whose firing has this number, and lets the next ones follow.
    pub(super) fn advance(mut self, frame: &mut Frame<'_>, trigger: &mut Trigger, number: u64) -> Result<()> {
        if self.backoff.count > 0 {
            failures::remove(frame, trigger, number)?;
        }
        let slot = self.message_slot(frame, self.head)?;
        frame.store(THINGS_ADDRESS, slot, U256::ZERO)?;
        self.head = self.head.saturating_add(1);
        self.backoff = Backoff::default();
        self.post_waiting(frame, trigger, frame.rules().limits.reposted_messages_max)
    }

    /// Blocks the lane after its oldest message has failed, and sets the timer of the next retry.
    pub(super) fn block(mut self, frame: &mut Frame<'_>, trigger: &Trigger) -> Result<()> {
        self.is_blocked = true;
        self.backoff = self.backoff.next(frame);
        timers::put(frame, trigger, self.key, self.backoff.until)?;
        self.add_waiting(frame, trigger)
    }

    pub(super) const fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// Lets the oldest message of a blocked lane be delivered again.
    pub(super) fn retry(mut self, frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<()> {
        self.is_blocked = false;
        self.post_waiting(frame, trigger, 1)
    }

    /// Removes the oldest message of a blocked lane without delivering it.
    pub(super) fn skip(mut self, frame: &mut Frame<'_>, trigger: &mut Trigger, number: u64) -> Result<()> {
        self.is_blocked = false;
        self.take_waiting(frame, trigger, 1)?;
        self.advance(frame, trigger, number)
    }

    /// Retries the lane with this subject key if its timer has not been superseded.
    pub(super) fn check_timer(frame: &mut Frame<'_>, trigger: &mut Trigger, key: U256) -> Result<()> {
        let lane = Self::at(frame, trigger, key)?;
        if lane.is_blocked && !lane.backoff.is_waiting(frame) { lane.retry(frame, trigger) } else { Ok(()) }
    }
}
