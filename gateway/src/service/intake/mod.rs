//! Moves the messages of a subscription into the journal, without any help from the node.
//!
//! ```text
//!  message ──► publishable? ──yes──► journaled before? ──no, or uncertain──► journal ──► fsync ──► acknowledged
//!                  └──no──► counted and acknowledged   └──yes──► acknowledged
//! ```
mod gaps;
mod redelivery;

use super::{
    envelope,
    limits::{FUTURE_MAX, JOURNAL_RETRY},
    message_cache::{CachedMessage, MessageCache},
    rejections::Origin,
    status::{StatusBoard, count_messages},
    subscriptions::Feed,
};
use crate::{
    Delivery, InboundMessage, Presence, StreamPosition,
    identity::fingerprint,
    journal::{Append, Entry, EntryKind, FeedUpdate, FleetDevice, Journal, JournalError, LatestValue, Transaction},
};
use alloy_primitives::{B256, Bytes};
use gaps::Gaps;
use parking_lot::Mutex;
use pervade_contracts::{OFFLINE_MAPPING, Rules, fleet};
use redelivery::{Delivered, Redeliveries, Verdict};
use std::sync::{Arc, atomic::Ordering};

/// The payload of the message that reports a device as online again. Like any message, it clears the offline state.
pub(crate) const ONLINE_PAYLOAD: &[u8] = b"pervade:online";

/// The rejection reason for a message whose timestamp is too far in the future.
const FAR_AHEAD: &str = "the timestamp is more than ten minutes in the future; check the device's clock";

/// The places to which all subscriptions deliver.
#[derive(Clone)]
pub(crate) struct Destinations {
    pub(crate) journal: Journal,
    pub(crate) cache: Arc<Mutex<MessageCache>>,
    pub(crate) status: StatusBoard,
}

/// The receiving end of one subscription.
pub(super) struct Intake {
    feed: Arc<Feed>,
    to: Destinations,
    redeliveries: Redeliveries,
    gaps: Gaps,
    /// A token of which each message holds a clone until it is durable.
    unsynced: Arc<()>,
}

impl Intake {
    /// Continues after the subscription's last journaled message. Waits while the journal fails.
    pub(super) async fn open(feed: Arc<Feed>, to: Destinations) -> Self {
        let id = feed.key;
        let state = read(&to.journal, move |transaction| transaction.feed(id)).await.unwrap_or_default();
        let gaps = Gaps::new(state.complete_until_ms, to.journal.now_ms());
        feed.complete_until_ms.store(state.complete_until_ms, Ordering::Relaxed);
        Self { feed, to, redeliveries: Redeliveries::new(state), gaps, unsynced: Arc::default() }
    }

    /// Prepares for a new subscription and returns the position at which a stream resumes.
    pub(super) fn resubscribe(&mut self) -> Option<StreamPosition> {
        self.redeliveries.disconnect();
        self.on_disconnected();
        let state = self.redeliveries.state;
        let is_waiting = state.next_receipt == 0 && state.arrived_at_ms != 0;
        let since = is_waiting.then_some(StreamPosition::Since(state.arrived_at_ms));
        state.offset.map(|offset| StreamPosition::After { endpoint: state.endpoint, offset }).or(since)
    }

    /// Stores the time of the first connection, at which a stream resumes until it has had a message.
    pub(super) async fn on_connected(&mut self, started_ms: u64) {
        let state = &mut self.redeliveries.state;
        if state.arrived_at_ms == 0 {
            state.arrived_at_ms = started_ms;
            let feed = Some(FeedUpdate { id: self.feed.key, state: *state, receipt: None, latest: None });
            self.to.journal.append(self.feed.tenant, Append { entry: None, feed, on_synced: Box::new(|| ()) }).await;
        }
    }

    pub(super) fn on_disconnected(&mut self) {
        self.gaps.on_disconnected(self.to.journal.now_ms());
    }

    /// Records that the subscription is connected and has no message.
    pub(super) fn on_idle(&mut self) {
        self.gaps.on_idle(self.to.journal.now_ms());
        if Arc::strong_count(&self.unsynced) == 1 {
            self.feed.complete_until_ms.store(self.gaps.complete_until_ms(), Ordering::Relaxed);
        }
    }

    /// Queues a message for the journal, which acknowledges it once it is durable. Waits while the journal is full.
    pub(super) async fn receive(&mut self, message: InboundMessage) {
        if let Some(reason) = message.loss {
            count_messages("loss-warning", 1);
            self.to.status.reject(self.feed.source, reason);
        }
        let now_ms = self.to.journal.now_ms();
        let waited_ms = message.received_at.elapsed().as_millis() as u64;
        let arrived_ms = now_ms.saturating_sub(waited_ms).max(self.redeliveries.state.arrived_at_ms.min(now_ms));
        let mut entry = match self.entry(&message, arrived_ms) {
            Ok(entry) => entry,
            Err(reason) => {
                self.to.status.reject(Origin::of(&self.feed, &message.variables, &message.topic), &reason);
                return message.ack_handle.accept();
            }
        };
        let values = message.variables.iter().map(|(_, value)| value.as_bytes());
        let topic = fingerprint(values.chain([[u8::from(message.presence.is_some())].as_slice()]));
        let delivered = Delivered {
            identity: message.identity,
            digest: fingerprint([topic.to_be_bytes().as_slice(), &entry.payload[..]]),
            is_retained: entry.is_retained,
            follows_loss: message.loss.is_some(),
            arrived_ms,
        };
        if self.redeliveries.connect(&delivered) && !delivered.identity.connection.is_resumed {
            self.gaps.on_new_session(arrived_ms);
        }
        if self.redeliveries.needs_receipts(&delivered) {
            let id = self.feed.key;
            self.redeliveries.load(&read(&self.to.journal, move |transaction| transaction.receipts(id)).await);
        }
        let decision = self.redeliveries.decide(&delivered);
        if self.to.journal.is_full(self.feed.tenant) {
            self.gaps.on_interruption(now_ms);
        }
        let earliest_ms = self.gaps.on_message(arrived_ms, now_ms);
        entry.earliest_ms = if entry.is_retained { 0 } else { earliest_ms };
        entry.is_possible_duplicate = decision.verdict == Verdict::Uncertain;
        count_messages(
            match decision.verdict {
                Verdict::New => "received",
                Verdict::Uncertain => "possible-duplicate",
                Verdict::Duplicate => "duplicate",
            },
            1,
        );
        let state = &mut self.redeliveries.state;
        (state.arrived_at_ms, state.complete_until_ms) = (arrived_ms, self.gaps.complete_until_ms());
        let latest = decision.repetition.map(|repetition| LatestValue { topic, digest: delivered.digest, repetition });
        let update = FeedUpdate { id: self.feed.key, state: *state, receipt: decision.receipt, latest };
        let (feed, unsynced, ack_handle) = (self.feed.clone(), self.unsynced.clone(), message.ack_handle);
        let on_synced = Box::new(move || {
            ack_handle.accept();
            feed.complete_until_ms.store(update.state.complete_until_ms, Ordering::Relaxed);
            drop(unsynced);
        });
        let entry = (decision.verdict != Verdict::Duplicate).then_some(entry);
        self.to.journal.append(self.feed.tenant, Append { entry, feed: Some(update), on_synced }).await;
    }

    /// Converts a message into an entry and caches it for reads.
    ///
    /// # Errors
    /// Returns the reason why the chain would never accept the message.
    fn entry(&self, message: &InboundMessage, arrived_at_ms: u64) -> Result<Entry, String> {
        let feed = &self.feed;
        let rejected = |outcome, reason: String| {
            count_messages(outcome, 1);
            reason
        };
        let id = feed.is_fleet.then(|| fleet::instance_id(&feed.id, &message.variables)).transpose();
        let id = id.map_err(|reason| {
            rejected("rejected", format!("the topic does not identify a device of the fleet: {reason}"))
        })?;
        let (payload, mapping) = match message.presence {
            Some(Presence::Offline) => (Bytes::new(), OFFLINE_MAPPING),
            Some(Presence::Online) => (Bytes::from_static(ONLINE_PAYLOAD), B256::ZERO),
            // Copy the body, because a slice would keep the connection's whole buffer alive.
            None => (Bytes::copy_from_slice(&message.body), feed.mapping),
        };
        let entry = Entry {
            tenant: feed.tenant,
            owner: feed.owner,
            source: feed.source,
            feed: fingerprint([feed.affordance.as_bytes()]) as u32,
            thing: id.as_ref().map_or(feed.source, |id| fleet::instance_name(feed.source, id)),
            device: id.map(|id| FleetDevice { id, variables: message.variables.clone() }),
            mapping,
            payload,
            arrived_at_ms,
            is_retained: message.delivery == Delivery::Retained,
            ..Entry::default()
        };
        if message.presence != Some(Presence::Online) {
            // A death certificate replaces the cached value, so that reads are no longer served from it.
            let version = feed.cache_version.filter(|_| message.presence.is_none());
            let (body, is_retained) = (entry.payload.clone(), entry.is_retained);
            let cached = CachedMessage { body, at_ms: arrived_at_ms, is_retained, feed: version };
            self.to.cache.lock().put((entry.thing, feed.affordance.clone()), cached);
        }
        match envelope::read(&entry.payload, entry.thing) {
            Ok(signed) if is_far_ahead(signed.observedAtMs, arrived_at_ms) => {
                Err(rejected("rejected", FAR_AHEAD.into()))
            }
            Ok(_) => Ok(Entry { kind: EntryKind::Signed, mapping: B256::ZERO, ..entry }),
            Err(reason) if !feed.accepts_unsigned.load(Ordering::Relaxed) => {
                let advice =
                    "the message must be signed unless the owner allows gateway attestations (setMinTrustLevel)";
                Err(rejected("malformed", format!("{advice}: {reason}")))
            }
            Err(_) if entry.payload.len() > Rules::LATEST.limits.payload_bytes_max => Err(rejected(
                "rejected",
                format!("the payload exceeds the chain's limit of {} bytes", Rules::LATEST.limits.payload_bytes_max),
            )),
            Err(_) => Ok(entry),
        }
    }
}

/// Reads from the journal once all appended messages are durable, retrying while it fails.
async fn read<T, F>(journal: &Journal, work: F) -> T
where
    T: Send + 'static,
    F: FnOnce(&mut Transaction<'_>) -> Result<T, JournalError> + Copy + Send + 'static,
{
    loop {
        journal.flush().await;
        match journal.transact(work).await {
            Ok(value) => return value,
            Err(error) => tracing::warn!(%error, "failed to read subscription state; retrying"),
        }
        tokio::time::sleep(JOURNAL_RETRY).await;
    }
}

/// Returns whether an observation time is too far in the future to wait for.
fn is_far_ahead(observed_at_ms: u64, now_ms: u64) -> bool {
    observed_at_ms > now_ms.saturating_add(FUTURE_MAX.as_millis() as u64)
}

#[cfg(test)]
mod tests;
