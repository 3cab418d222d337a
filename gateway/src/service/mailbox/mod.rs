//! The queue of device messages that are waiting to be published. A message is acknowledged to its broker only after
//! the chain has included or permanently rejected it.
mod tenants;

pub(crate) use tenants::Mailboxes;

use super::{
    limits::{
        BATCH_BYTES_MAX, CONFLICTS_MAX, FUTURE_RETRY_DELAY, QUORUM_MESSAGES_MAX, REJECTED_RETRY_DELAY, REJECTIONS_MAX,
        TAKEOVER,
    },
    outages::GapStart,
    rotation,
};
use crate::AckHandle;
use alloy_primitives::{Address, B256, U256, keccak256};
use pervade_chainspec::params::BATCH_MESSAGES_MAX;
use pervade_contracts::{IThings, OFFLINE_MAPPING};
use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

/// The identity of a message: its thing and sequence number.
pub(crate) type MessageKey = (B256, u64);

/// Rejection codes of `publishBatch`. The first two apply to every message with that thing and sequence number.
const UNKNOWN_THING: u16 = 1;
const REPLAYED: u16 = 2;
const FUTURE: u16 = 3;

struct QueuedMessage {
    message: IThings::Message,
    /// One handle for each delivery of the message.
    ack_handles: Vec<AckHandle>,
    /// Different messages with the same sequence number. At most one is genuine, so they are submitted one after
    /// another.
    conflicts: VecDeque<(IThings::Message, Vec<AckHandle>)>,
    /// The time at which this gateway should send the message.
    due: Instant,
    /// The reason why the message may already be on chain, if any.
    duplicate_risk: Option<DuplicateRisk>,
    /// The Keccak-256 hash of the payload, if this gateway attests the message.
    attested_hash: Option<B256>,
    /// The thing or, for an attested message of an instance, its fleet.
    source: B256,
    /// Whether a quorum of gateways must attest the message.
    needs_quorum: bool,
    sent: bool,
    /// Whether a transaction that contained the message has failed.
    failed: bool,
    /// The number of times that the node rejected the message on its own.
    node_rejections: u32,
    /// The number of times that the chain rejected the message for a future timestamp.
    early_rejections: u32,
}

impl QueuedMessage {
    /// Swaps in the next conflicting message. Returns `false` if there is none.
    fn rotate(&mut self) -> bool {
        let Some((message, ack_handles)) = self.conflicts.pop_front() else { return false };
        let message = std::mem::replace(&mut self.message, message);
        let ack_handles = std::mem::replace(&mut self.ack_handles, ack_handles);
        self.conflicts.push_back((message, ack_handles));
        true
    }
}

/// The reason why a message may already be on chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DuplicateRisk {
    /// Another process or gateway may have sent a message with this sequence number.
    Sent,
    /// The payload was delivered before without being acknowledged, possibly because of an outage.
    Redelivered(Option<GapStart>),
    /// The payload is a retained value, which may have been published at any earlier time.
    Retained,
    /// Another gateway may have published the payload while this gateway or its connection was down.
    Outage(GapStart),
}

/// The parameters of a message that this gateway attests.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AttestationParams {
    /// The thing or fleet whose settings apply.
    pub(crate) source: B256,
    /// The number of gateways that get to send the message first, or `None` if a quorum must send it.
    pub(crate) rank: Option<u32>,
    /// The reason why the message may already be on chain, if any.
    pub(crate) duplicate_risk: Option<DuplicateRisk>,
}

/// The messages for one transaction.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) messages: Vec<IThings::Message>,
    /// Whether any of the messages was in a failed transaction.
    pub(crate) is_retried: bool,
    /// The number of messages that need a quorum of gateways.
    pub(crate) quorum_messages: usize,
}

/// The way in which the mailbox handled an on-chain rejection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RejectionHandling {
    /// The message is not in the mailbox or was not sent by this gateway.
    Unknown,
    /// The message has a future timestamp and will be resent later.
    TooEarly,
    /// The message was rejected permanently or is already on chain.
    Permanent,
}

/// The device messages that are waiting to be published.
#[derive(Default)]
pub(crate) struct Mailbox {
    queue: BTreeMap<MessageKey, QueuedMessage>,
}

impl Mailbox {
    pub(crate) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Queues a device-signed message. `rank` is this gateway's position in the rotation for the message.
    pub(crate) fn put(
        &mut self,
        message: IThings::Message,
        ack_handle: AckHandle,
        rank: u32,
        now: Instant,
        maybe_duplicate: bool,
    ) {
        let key = (message.thing, message.sequence);
        let due = later(now, TAKEOVER.saturating_mul(rank));
        let entry = self.queue.entry(key).or_insert_with(|| QueuedMessage {
            message: message.clone(),
            ack_handles: Vec::new(),
            conflicts: VecDeque::new(),
            due,
            duplicate_risk: (maybe_duplicate || rank > 0).then_some(DuplicateRisk::Sent),
            attested_hash: None,
            source: key.0,
            needs_quorum: false,
            sent: false,
            failed: false,
            node_rejections: 0,
            early_rejections: 0,
        });
        if entry.message == message {
            entry.ack_handles.push(ack_handle);
        } else if let Some((_, ack_handles)) = entry.conflicts.iter_mut().find(|(conflict, _)| *conflict == message) {
            ack_handles.push(ack_handle);
        } else if entry.conflicts.len() < CONFLICTS_MAX {
            let is_postponed = !entry.sent && entry.due > due && entry.attested_hash.is_none();
            entry.conflicts.push_back((message, vec![ack_handle]));
            // If the earlier messages were tried and postponed, the new one goes first. A forger could otherwise delay
            // it too.
            if is_postponed {
                entry.conflicts.rotate_right(1);
                entry.rotate();
                (entry.due, entry.node_rejections, entry.early_rejections) = (due, 0, 0);
            }
        }
    }

    /// Queues a message that this gateway attests. It is sent once the gateways with a lower rank have had their turn,
    /// or immediately if it needs a quorum.
    pub(crate) fn attest(
        &mut self,
        message: IThings::Message,
        ack_handle: AckHandle,
        AttestationParams { source, rank, duplicate_risk }: AttestationParams,
        now: Instant,
    ) {
        let payload = keccak256(&message.payload);
        // Merge a redelivery from another connection with the queued message.
        if matches!(duplicate_risk, Some(DuplicateRisk::Redelivered(_) | DuplicateRisk::Retained))
            && let Some(entry) =
                self.attested_with_payload(message.thing, payload).min_by_key(|entry| entry.ack_handles.len())
        {
            entry.ack_handles.push(ack_handle);
            return;
        }
        let entry = QueuedMessage {
            ack_handles: vec![ack_handle],
            conflicts: VecDeque::new(),
            due: later(now, TAKEOVER.saturating_mul(rank.unwrap_or_default())),
            duplicate_risk,
            attested_hash: Some(payload),
            source,
            needs_quorum: rank.is_none(),
            sent: false,
            failed: false,
            node_rejections: 0,
            early_rejections: 0,
            message,
        };
        self.queue.insert((entry.message.thing, entry.message.sequence), entry);
    }

    fn attested_with_payload(&mut self, thing: B256, payload: B256) -> impl Iterator<Item = &mut QueuedMessage> {
        let entries = self.queue.range_mut((thing, 0)..=(thing, u64::MAX)).map(|(_, entry)| entry);
        entries.filter(move |entry| entry.attested_hash == Some(payload))
    }

    /// Completes a queued message that another gateway's attestation has published. Returns whether there was one.
    pub(crate) fn attested_by_other(&mut self, thing: B256, payload: B256) -> bool {
        let found =
            self.attested_with_payload(thing, payload).find(|entry| !entry.sent).map(|entry| entry.message.sequence);
        found.is_some_and(|sequence| self.published((thing, sequence)))
    }

    /// Returns a queued message.
    pub(crate) fn message(&self, key: MessageKey) -> Option<&IThings::Message> {
        self.queue.get(&key).map(|entry| &entry.message)
    }

    /// Returns the arrival time of a message that this gateway attests.
    pub(crate) fn arrival_time_mut(&mut self, key: MessageKey) -> Option<&mut u64> {
        let entry = self.queue.get_mut(&key).filter(|entry| entry.attested_hash.is_some())?;
        Some(&mut entry.message.observedAtMs)
    }

    /// Returns whether a death certificate of the same thing is queued before a message.
    pub(crate) fn has_death_before(&self, key: MessageKey) -> bool {
        self.queue.range((key.0, 0)..key).any(|(_, entry)| entry.message.mappingId == OFFLINE_MAPPING)
    }

    /// Returns the thing or fleet whose settings apply to a message.
    pub(crate) fn source(&self, key: MessageKey) -> B256 {
        self.queue.get(&key).map_or(key.0, |entry| entry.source)
    }

    /// Removes a message that is on chain and acknowledges it and all conflicting messages. Returns whether it was
    /// queued.
    pub(crate) fn published(&mut self, key: MessageKey) -> bool {
        let Some(entry) = self.queue.remove(&key) else { return false };
        let conflicts = entry.conflicts.into_iter().flat_map(|(_, ack_handles)| ack_handles);
        entry.ack_handles.into_iter().chain(conflicts).for_each(AckHandle::accept);
        true
    }

    /// Acknowledges and drops a permanently rejected message, and promotes the next conflicting one.
    fn discard(&mut self, key: MessageKey, now: Instant) {
        let Some(entry) = self.queue.get_mut(&key) else { return };
        let Some((message, ack_handles)) = entry.conflicts.pop_front() else {
            self.published(key);
            return;
        };
        std::mem::replace(&mut entry.ack_handles, ack_handles).into_iter().for_each(AckHandle::accept);
        (entry.message, entry.attested_hash) = (message, None);
        (entry.due, entry.sent, entry.failed) = (now, false, false);
        (entry.node_rejections, entry.early_rejections) = (0, 0);
    }

    /// Handles the on-chain rejection of a message in one of this gateway's transactions.
    pub(crate) fn on_chain_rejection(&mut self, key: MessageKey, code: u16, now: Instant) -> RejectionHandling {
        let Some(entry) = self.queue.get_mut(&key).filter(|entry| entry.sent) else {
            return RejectionHandling::Unknown;
        };
        match code {
            FUTURE => {
                entry.sent = false;
                entry.due = later(now, FUTURE_RETRY_DELAY.saturating_mul(2u32.saturating_pow(entry.early_rejections)));
                // The chain checks the timestamp before the signature, so this may be a forgery that blocks the genuine
                // message.
                if entry.attested_hash.is_some() || !entry.rotate() {
                    entry.early_rejections = entry.early_rejections.saturating_add(1);
                }
                return RejectionHandling::TooEarly;
            }
            UNKNOWN_THING | REPLAYED => {
                self.published(key);
            }
            _ => self.discard(key, now),
        }
        RejectionHandling::Permanent
    }

    /// Handles the node's rejection of a transaction that contains only this message.
    ///
    /// The message is postponed so that others can proceed. After several rejections it is dropped, and the method
    /// returns `true`. A rejection by a busy node does not count.
    pub(crate) fn rejected(&mut self, key: MessageKey, is_busy: bool, now: Instant) -> bool {
        let Some(entry) = self.queue.get_mut(&key) else { return false };
        if is_busy {
            entry.due = later(now, TAKEOVER);
            return false;
        }
        entry.due = later(now, REJECTED_RETRY_DELAY);
        entry.node_rejections = entry.node_rejections.saturating_add(1);
        let is_exhausted = entry.node_rejections >= REJECTIONS_MAX;
        if is_exhausted {
            self.discard(key, now);
        }
        is_exhausted
    }

    /// Requeues the messages of a mined transaction that were neither published nor rejected.
    pub(crate) fn requeue(&mut self, keys: &[MessageKey], now: Instant) {
        for key in keys {
            if let Some(entry) = self.queue.get_mut(key) {
                entry.sent = false;
                (entry.duplicate_risk, entry.failed) = (Some(DuplicateRisk::Sent), true);
                entry.due = later(now, TAKEOVER);
            }
        }
    }

    /// Returns the messages of the next batch that may already be on chain.
    pub(crate) fn possible_duplicates(&self, now: Instant) -> Vec<(MessageKey, DuplicateRisk)> {
        let mut due: Vec<_> = self.queue.iter().filter(|(_, entry)| !entry.sent && entry.due <= now).collect();
        due.sort_by_key(|(_, entry)| entry.due);
        due.into_iter()
            .take(BATCH_MESSAGES_MAX)
            .filter_map(|(key, entry)| Some((*key, entry.duplicate_risk?)))
            .collect()
    }

    /// Records that a message passed its duplicate check.
    pub(crate) fn mark_new(&mut self, key: MessageKey) {
        if let Some(entry) = self.queue.get_mut(&key) {
            entry.duplicate_risk = None;
        }
    }

    /// Requires a duplicate check for every message, because the gateway has missed blocks.
    pub(crate) fn recheck_all(&mut self, now: Instant) {
        for entry in self.queue.values_mut() {
            if entry.sent {
                entry.due = later(now, TAKEOVER);
            }
            (entry.sent, entry.duplicate_risk) = (false, Some(entry.duplicate_risk.unwrap_or(DuplicateRisk::Sent)));
        }
    }

    /// Returns whether at least `messages` messages are due, or one has been due for `linger`.
    pub(crate) fn has_batch(&self, now: Instant, messages: usize, linger: Duration) -> bool {
        let mut due = self.queue.values().filter(|entry| !entry.sent && entry.due <= now).zip(1..);
        due.any(|(entry, count)| count >= messages || later(entry.due, linger) <= now)
    }

    /// Returns the next batch of at most `messages_max` messages, oldest first across all things.
    pub(crate) fn batch(&self, now: Instant, messages_max: usize) -> Batch {
        let mut bytes = 0usize;
        let mut batch = Batch { messages: Vec::new(), is_retried: false, quorum_messages: 0 };
        let is_due = |entry: &&QueuedMessage| !entry.sent && entry.duplicate_risk.is_none() && entry.due <= now;
        let mut due: Vec<&QueuedMessage> = self.queue.values().filter(is_due).collect();
        due.sort_by_key(|entry| entry.due);
        for entry in due.into_iter().take(messages_max.min(BATCH_MESSAGES_MAX)) {
            bytes = bytes.saturating_add(encoded_bytes(&entry.message));
            if !batch.messages.is_empty() && bytes > BATCH_BYTES_MAX || batch.quorum_messages >= QUORUM_MESSAGES_MAX {
                break;
            }
            batch.messages.push(entry.message.clone());
            batch.quorum_messages = batch.quorum_messages.saturating_add(entry.needs_quorum.into());
            batch.is_retried |= entry.failed;
        }
        batch
    }

    /// Marks messages as sent.
    pub(crate) fn set_sent(&mut self, keys: &[MessageKey]) {
        for key in keys {
            if let Some(entry) = self.queue.get_mut(key) {
                entry.sent = true;
            }
        }
    }
}

fn later(now: Instant, by: Duration) -> Instant {
    now.checked_add(by).unwrap_or(now)
}

/// Returns this gateway's rank for attesting a thing's messages. One gateway attests all of them, and the others are
/// fallbacks.
pub(crate) fn attestation_rank(thing: B256, gateways: &[Address], own: Address) -> u32 {
    message_rank((thing, 0), gateways, own)
}

/// Returns this gateway's rank in the rotation for a message.
pub(crate) fn message_rank((thing, sequence): MessageKey, gateways: &[Address], own: Address) -> u32 {
    let seed = U256::from_be_bytes(thing.0).wrapping_add(U256::from(sequence));
    rotation::rank(seed, 0, gateways, own).unwrap_or_default()
}

/// Returns the ABI-encoded size of a message: six head words, two lengths, an offset and the padded bytes.
fn encoded_bytes(message: &IThings::Message) -> usize {
    let padded = |bytes: usize| bytes.div_ceil(32).saturating_mul(32);
    padded(message.payload.len()).saturating_add(padded(message.signature.len())).saturating_add(9 * 32)
}

#[cfg(test)]
mod tests;
