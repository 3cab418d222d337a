//! The device-signed messages that are in memory and waiting to be published. A message leaves the journal only after
//! the chain has included or permanently rejected it.
//!
//! ```text
//!  postponed ── due ──► ready, in order of arrival ──► sent ──► finished
//!      ▲                              ▲                 │
//!      └──────── too early ───────────┴─── failed ──────┘
//! ```
mod tenants;

pub(crate) use tenants::Mailboxes;

use super::{
    limits::{BATCH_BYTES_MAX, FUTURE_RETRY_DELAY, REJECTED_RETRY_DELAY, REJECTIONS_MAX, TAKEOVER},
    rotation,
};
use alloy_primitives::{Address, B256, U256};
use pervade_contracts::{IThings, Rules};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use tokio::sync::OwnedSemaphorePermit;

/// The identity of a message: its thing and sequence number.
pub(crate) type MessageKey = (B256, u64);

/// A message takes one of its tenant's slots, and one more for each multiple of this size.
pub(crate) const SLOT_BYTES: usize = 1_024;

/// Rejection codes of `publishBatch`. The first two apply to every message with that thing and sequence number.
const UNKNOWN_THING: u16 = 1;
const REPLAYED: u16 = 2;
const FUTURE: u16 = 3;

/// A signed message that has been loaded from the journal.
pub(crate) struct HeldMessage {
    /// The number of its entry.
    pub(crate) number: u64,
    pub(crate) message: IThings::Message,
    /// Its part of the tenant's share of memory.
    pub(crate) _slot: OwnedSemaphorePermit,
}

struct QueuedMessage {
    held: HeldMessage,
    /// The time at which this gateway should send the message.
    due: Instant,
    /// Whether a transaction that contained the message has failed.
    failed: bool,
    /// The number of times that the node rejected the message on its own.
    node_rejections: u32,
    /// The number of times that the chain rejected the message for a future timestamp.
    early_rejections: u32,
}

/// The messages for one transaction.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub(crate) messages: Vec<IThings::Message>,
    /// The entry number of each message.
    pub(crate) numbers: Vec<u64>,
    /// Whether any of the messages was in a failed transaction.
    pub(crate) is_retried: bool,
}

/// The way in which the mailbox handled an on-chain rejection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RejectionHandling {
    /// The message is not in the mailbox or was not sent by this gateway.
    Unknown,
    /// The message has a future timestamp and will be resent later.
    TooEarly,
    /// The message was rejected permanently or is already on chain.
    Permanent(IThings::Message),
}

/// The signed messages of one tenant. No operation on a message or a batch scans the other messages.
#[derive(Default)]
pub(crate) struct Mailbox {
    /// All messages by entry number.
    messages: BTreeMap<u64, QueuedMessage>,
    /// Several messages may have the same key: copies, and forgeries besides at most one genuine message.
    by_key: BTreeSet<(MessageKey, u64)>,
    postponed: BTreeSet<(Instant, u64)>,
    ready: BTreeSet<u64>,
    /// The messages in pending transactions. Logs name only the key, so one message per key is sent at a time.
    sent: BTreeMap<MessageKey, u64>,
    /// The time before which nothing is sent, so that later messages do not overtake those that are retried.
    paused_until: Option<Instant>,
    /// The entries to remove from the journal.
    finished: Vec<u64>,
}

impl Mailbox {
    /// Queues a message. `rank` is this gateway's position in the rotation for its thing.
    pub(crate) fn put(&mut self, held: HeldMessage, rank: u32, now: Instant) {
        let (number, due) = (held.number, later(now, TAKEOVER.saturating_mul(rank)));
        self.by_key.insert((key_of(&held.message), number));
        self.postponed.insert((due, number));
        self.messages
            .insert(number, QueuedMessage { held, due, failed: false, node_rejections: 0, early_rejections: 0 });
    }

    fn numbers_of(&self, key: MessageKey) -> Vec<u64> {
        self.by_key.range((key, 0)..=(key, u64::MAX)).map(|(_, number)| *number).collect()
    }

    fn finish(&mut self, number: u64) {
        let Some(queued) = self.messages.remove(&number) else { return };
        self.by_key.remove(&(key_of(&queued.held.message), number));
        self.postponed.remove(&(queued.due, number));
        self.ready.remove(&number);
        self.finished.push(number);
    }

    fn postpone(&mut self, number: u64, due: Instant) {
        if let Some(queued) = self.messages.get_mut(&number) {
            queued.due = due;
            self.ready.remove(&number);
            self.postponed.insert((due, number));
        }
    }

    /// Finishes all messages with a key that is on chain. Returns whether there were any.
    pub(crate) fn published(&mut self, key: MessageKey) -> bool {
        let numbers = self.numbers_of(key);
        self.sent.remove(&key);
        numbers.iter().for_each(|number| self.finish(*number));
        !numbers.is_empty()
    }

    /// Finishes a permanently rejected message and its copies. Other messages with its key stay.
    fn discard(&mut self, message: &IThings::Message) {
        for number in self.numbers_of(key_of(message)) {
            if self.messages.get(&number).is_some_and(|queued| queued.held.message == *message) {
                self.finish(number);
            }
        }
    }

    /// Handles the on-chain rejection of a message in one of this gateway's transactions.
    pub(crate) fn on_chain_rejection(&mut self, key: MessageKey, code: u16, now: Instant) -> RejectionHandling {
        let Some(queued) = self.sent.remove(&key).and_then(|number| self.messages.get_mut(&number)) else {
            return RejectionHandling::Unknown;
        };
        let (number, message) = (queued.held.number, queued.held.message.clone());
        match code {
            // The chain checks the timestamp before the signature, so this may be a forgery. It must not hold back
            // other messages of the thing.
            FUTURE => {
                let delay = FUTURE_RETRY_DELAY.saturating_mul(2u32.saturating_pow(queued.early_rejections));
                queued.early_rejections = queued.early_rejections.saturating_add(1);
                self.postpone(number, later(now, delay));
                return RejectionHandling::TooEarly;
            }
            UNKNOWN_THING | REPLAYED => {
                self.published(key);
            }
            _ => self.discard(&message),
        }
        RejectionHandling::Permanent(message)
    }

    /// Handles the node's rejection of a transaction that contains only this message.
    ///
    /// The message is postponed so that others can proceed. After several rejections it is dropped, and the method
    /// returns `true`.
    pub(crate) fn rejected(&mut self, number: u64, now: Instant) -> bool {
        let Some(queued) = self.messages.get_mut(&number) else { return false };
        queued.node_rejections = queued.node_rejections.saturating_add(1);
        let is_exhausted = queued.node_rejections >= REJECTIONS_MAX;
        if is_exhausted {
            let message = queued.held.message.clone();
            self.discard(&message);
        } else {
            self.postpone(number, later(now, REJECTED_RETRY_DELAY));
        }
        is_exhausted
    }

    /// Sends nothing for a while.
    pub(crate) fn pause(&mut self, now: Instant) {
        self.paused_until = Some(later(now, TAKEOVER));
    }

    /// Requeues the messages of a mined transaction that were neither published nor rejected.
    pub(crate) fn requeue(&mut self, numbers: &[u64], now: Instant) {
        for number in numbers {
            let Some(queued) = self.messages.get_mut(number) else { continue };
            let key = key_of(&queued.held.message);
            if self.sent.get(&key) == Some(number) {
                queued.failed = true;
                self.sent.remove(&key);
                self.ready.insert(*number);
                self.pause(now);
            }
        }
    }

    /// Requeues all sent messages, because the gateway has missed blocks.
    pub(crate) fn requeue_all(&mut self, now: Instant) {
        if !self.sent.is_empty() {
            self.pause(now);
        }
        self.ready.extend(std::mem::take(&mut self.sent).into_values());
    }

    /// Returns the next batch of at most `messages_max` messages, oldest first. It is empty unless it is full or one
    /// of its messages has been due for `linger`.
    pub(crate) fn batch(&mut self, now: Instant, messages_max: usize, linger: Duration) -> Batch {
        while let Some((_, number)) = self.postponed.first().copied().filter(|(due, _)| *due <= now) {
            self.postponed.pop_first();
            self.ready.insert(number);
        }
        let (mut batch, mut keys, mut bytes) = (Batch::default(), BTreeSet::new(), 0_usize);
        if self.paused_until.is_some_and(|until| now < until) {
            return batch;
        }
        let mut is_due = false;
        for queued in self.ready.iter().filter_map(|number| self.messages.get(number)) {
            let message = &queued.held.message;
            if self.sent.contains_key(&key_of(message)) || !keys.insert(key_of(message)) {
                continue;
            }
            bytes = bytes.saturating_add(encoded_bytes(message));
            if !batch.messages.is_empty() && bytes > BATCH_BYTES_MAX {
                return batch;
            }
            batch.messages.push(message.clone());
            batch.numbers.push(queued.held.number);
            batch.is_retried |= queued.failed;
            is_due |= later(queued.due, linger) <= now;
            if batch.messages.len() >= messages_max.min(Rules::LATEST.limits.batch_messages_max) {
                return batch;
            }
        }
        if is_due { batch } else { Batch::default() }
    }

    /// Marks the messages of a batch as sent.
    pub(crate) fn set_sent(&mut self, numbers: &[u64]) {
        for queued in numbers.iter().filter_map(|number| self.messages.get(number)) {
            self.ready.remove(&queued.held.number);
            self.sent.insert(key_of(&queued.held.message), queued.held.number);
        }
    }
}

pub(crate) fn key_of(message: &IThings::Message) -> MessageKey {
    (message.thing, message.sequence)
}

fn later(now: Instant, by: Duration) -> Instant {
    now.checked_add(by).unwrap_or(now)
}

/// Returns this gateway's rank for a thing's messages. One gateway sends all of them, which keeps them in order, and
/// the others are fallbacks.
pub(crate) fn message_rank(thing: B256, gateways: &[Address], own: Address) -> u32 {
    rotation::rank(U256::from_be_bytes(thing.0), 0, gateways, own).unwrap_or_default()
}

/// Returns the ABI-encoded size of a message: six head words, two lengths, an offset and the padded bytes.
fn encoded_bytes(message: &IThings::Message) -> usize {
    let padded = |bytes: usize| bytes.div_ceil(32).saturating_mul(32);
    padded(message.payload.len()).saturating_add(padded(message.signature.len())).saturating_add(9 * 32)
}

#[cfg(test)]
mod tests;
