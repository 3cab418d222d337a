//! Moves the messages of a subscription into the journal, without any help from the node.
//!
//! ```text
//!  message ──► publishable? ──yes──► journaled before? ──no, or uncertain──► journal ──► fsync ──► acknowledged
//!                  └──no──► dead letter, acknowledged  └──yes──► acknowledged
//! ```
//!
//! If the thing has a standby gateway that does not receive the message, the acknowledgment also waits for the chain.
mod backlogs;
mod decoding;
mod devices;
mod formats;
pub(super) mod gaps;
mod latest;
mod redelivery;
mod repeats;
mod replay;
mod split;
mod withheld;

pub(crate) use backlogs::note_protocol_version;
pub(crate) use decoding::{Decoded, decode};
pub use replay::ReplayOrder;

use super::{
    dead_letters::{Acknowledge, DeadLetters, Letter},
    envelope,
    limits::{FUTURE_MAX, JOURNAL_RETRY},
    message_cache::{CachedBody, CachedMessage, MessageCache},
    private::{Duty, PrivateFeed, unwrap_envelope},
    rejections::Origin,
    status::{StatusBoard, count_messages, message_counter},
    subscriptions::Feed,
};
use alloy_primitives::{B256, Bytes};
use decoding::quote;
use devices::{DeviceCache, topic_hash};
use gaps::Gaps;
use latest::LatestValues;
use metrics::Counter;
use parking_lot::Mutex;
use pervade_bindings::{
    Delivery, Failure, FailureCode, InboundMessage, MessageId, Presence, Resumption, StreamPosition, TelegramCounter,
    fingerprint, is_simulated_uplink,
};
use pervade_contracts::{OFFLINE_MAPPING, Rules, fleet};
use pervade_journal::{
    Append, DeliveryStatus, EntryKind, FeedUpdate, Journal, JournalError, JournaledMessage, LatestValue, Transaction,
};
use pervade_private_store::{Message, check_separators};
use redelivery::{Decision, Delivered, Redeliveries};
use repeats::{Repeats, own_time_ms};
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};
use withheld::Withheld;

/// The payload of the message that reports a device as online again. Like any message, it clears the offline state.
pub(crate) const ONLINE_PAYLOAD: &[u8] = b"pervade:online";

/// The size up to which decoding a payload costs less than passing it to another thread.
const INLINE_BYTES_MAX: usize = 1_024;

/// The problems of messages that the mapping does not fully decode.
const INDIVISIBLE: &str = "the message exceeds the chain's limits and cannot be split; send fewer readings at a time";
const UNDECODABLE: &str = "the mapping cannot decode the payload";
const FLAWED: &str = "only a part of the payload counts; try one with `pervade mapping run --explain`";
const OTHER_MAPPING: &str =
    "the device signs for another mapping than the thing has; if that one is wrong, run `pervade thing replay`";
const UNMATCHED: &str = "the payload matches no rule of the mapping";

/// The rejection reason for a message that the gateways of a quorum could not tell from an earlier one.
const AMBIGUOUS: &str = "the payload repeats an earlier one, but a quorum needs an ID, counter or timestamp in each; add \
                         one, or use the gateways as standbys with --min-trust gateway";

/// The rejection reason for a telegram that may be a recording.
const REPLAYED: &str = "the telegram's counter is not above the meter's last one, so it may be a replay; if the meter has \
                        restarted its counter, give it a new key, or map the telegram's own time";

/// The rejection reason for a message whose timestamp is too far in the future.
const FAR_AHEAD: &str = "the timestamp is more than ten minutes in the future; check the device's clock";

/// The rejection reason for a message of a private fleet whose device is unknown.
const NO_DEVICE: &str = "the topic does not identify a device of the fleet";

/// The rejection reason for a test uplink.
const SIMULATED: &str = "the uplink is simulated, so it is not published; it shows that the connection works";

/// The warnings about a backlog that another subscription or gateway may have published.
const RETURNED: &str = "a subscription that had ended has resumed its backlog at the broker, which is published and \
                        marked; if readings were erased in the meantime, erase them again";
const UNRECORDED: &str = "the broker has resumed a session that the journal does not know, and its backlog is \
                          published; if another subscription or gateway has served the thing in the meantime, check \
                          for unmarked duplicates and repeat any erasures";

/// The reason why a message is not published.
struct Unpublishable {
    reason: String,
    is_too_large: bool,
    is_packed: bool,
}

/// A message in the journal's form.
struct Converted {
    entry: JournaledMessage,
    /// The message's [`topic_hash`], if the cache of devices has it.
    topic_hash: Option<u64>,
}

/// The places to which all subscriptions deliver.
#[derive(Clone)]
pub(crate) struct Destinations {
    pub(crate) journal: Journal,
    pub(crate) cache: Arc<Mutex<MessageCache>>,
    devices: Arc<Mutex<DeviceCache>>,
    pub(crate) status: StatusBoard,
    pub(crate) dead_letters: DeadLetters,
    /// The time at which this process has opened the journal, in Unix milliseconds.
    pub(crate) started_at_ms: u64,
}

impl Destinations {
    pub(crate) fn new(journal: Journal, status: StatusBoard) -> Self {
        let dead_letters = DeadLetters::start(&journal, status.clone());
        let started_at_ms = journal.now_ms();
        Self { started_at_ms, journal, cache: Arc::default(), devices: Arc::default(), status, dead_letters }
    }
}

/// The receiving end of one subscription.
pub(super) struct Intake {
    feed: Arc<Feed>,
    /// The [`JournaledMessage::feed`] of its public messages.
    affordance_hash: u32,
    to: Destinations,
    redeliveries: Redeliveries,
    /// The last values, if the source is a private stream.
    latest: LatestValues,
    gaps: Gaps,
    repeats: Repeats,
    /// The arrival time of the last message before this intake opened, or 0. `repeats` lacks the messages until then.
    forgotten_until_ms: u64,
    /// The highest counter of each meter that has sent an encrypted telegram.
    counters: BTreeMap<u64, TelegramCounter>,
    /// The acknowledgments that wait for the chain, once there has been one.
    withheld: Option<Withheld>,
    /// Whether the broker may still have messages from a period in which this subscription had ended.
    has_stale_backlog: bool,
    /// Whether that backlog can hold readings that have been erased since, so that it must not be delivered.
    needs_new_session: bool,
    /// Whether the journal knew at the start that the chain allows the mark of a private backlog.
    has_noted_marks: bool,
    /// The warning that is due if the broker turns out to have a backlog.
    backlog_warning: Option<&'static str>,
    /// The end of the time in which a predecessor has received the same messages in another session.
    overlap_end: Option<Instant>,
    /// The start of a subscription that the journal did not know, until its first message.
    unrecorded_at_ms: Option<u64>,
    /// A token of which each message holds a clone until it is durable. The value is the longest time that this has
    /// taken since it was last read, in milliseconds.
    unsynced: Arc<AtomicU64>,
    /// The metric of new messages, once there has been one. Looking it up by name is too slow for each.
    received: Option<Counter>,
}

impl Intake {
    /// Continues after the subscription's last journaled message. Waits while the journal fails.
    pub(super) async fn open(feed: Arc<Feed>, to: Destinations) -> Self {
        let id = feed.key;
        let source = feed.source;
        let regained = Vec::from_iter(feed.sessions.iter().copied().filter(|it| feed.former_names.contains(it)));
        if !regained.is_empty() {
            // After a failure, the session counts as abandoned, as it does after a restart.
            let _ = to.journal.transact(move |transaction| transaction.reclaim_sessions(source, &regained)).await;
        }
        let load = move |transaction: &mut Transaction<'_>| {
            let has_noted_marks = backlogs::has_noted_marks(transaction)?;
            Ok((
                transaction.feed(id)?,
                transaction.abandoned_sessions(source)?,
                transaction.counters(id)?,
                has_noted_marks,
            ))
        };
        let (state, abandoned, counters, has_noted_marks) = read(&to.journal, load).await;
        let is_abandoned = feed.sessions.iter().any(|session| abandoned.contains(session));
        let needs_new_session = is_abandoned && feed.private.is_some();
        let has_stale_backlog = feed.has_unsaved_end || is_abandoned;
        let backlog_warning = if has_stale_backlog { Some(RETURNED) } else { state.is_none().then_some(UNRECORDED) };
        let unrecorded_at_ms = state.is_none().then(|| to.journal.now_ms());
        let mut state = state.unwrap_or_default();
        state.is_private = feed.private.is_some();
        let latest = LatestValues::new(state.endpoint != 0);
        let gaps = Gaps::new(state.complete_until_ms, to.journal.now_ms());
        feed.complete_until_ms.store(state.complete_until_ms, Ordering::Relaxed);
        Self {
            affordance_hash: fingerprint([feed.affordance.as_bytes()]) as u32,
            feed,
            to,
            redeliveries: Redeliveries::new(state),
            latest,
            gaps,
            repeats: Repeats::new(),
            forgotten_until_ms: state.arrived_at_ms,
            counters: counters.into_iter().map(|counter| (counter.meter, counter)).collect(),
            withheld: None,
            has_stale_backlog,
            needs_new_session,
            has_noted_marks,
            backlog_warning,
            overlap_end: None,
            unrecorded_at_ms,
            unsynced: Arc::default(),
            received: None,
        }
    }

    /// Prepares for a new subscription, and returns how it continues.
    pub(super) fn resumption(&mut self) -> Resumption {
        self.redeliveries.disconnect();
        self.on_disconnected();
        let state = self.redeliveries.state;
        let is_waiting = (state.next_receipt == 0 || state.endpoint == 0) && state.arrived_at_ms != 0;
        let since = is_waiting.then_some(StreamPosition::Since(state.arrived_at_ms));
        Resumption {
            position: state.offset.map(|offset| StreamPosition::After { endpoint: state.endpoint, offset }).or(since),
            known_endpoint: self.known_endpoint(),
            is_stale: self.needs_new_session,
            last_endpoint: Some(state.endpoint).filter(|endpoint| *endpoint != 0),
            ..Resumption::default()
        }
    }

    /// Returns the endpoint of the last journaled message, unless its session has been abandoned since.
    pub(super) fn known_endpoint(&self) -> Option<u64> {
        let endpoint = self.redeliveries.state.endpoint;
        (endpoint != 0 && !self.has_stale_backlog).then_some(endpoint)
    }

    /// Stores the time of the first connection, at which a stream resumes until it has had a message.
    pub(super) async fn on_connected(&mut self, started_ms: u64) {
        let state = &mut self.redeliveries.state;
        if state.arrived_at_ms == 0 {
            state.arrived_at_ms = started_ms;
            let feed =
                Some(FeedUpdate { id: self.feed.key, state: *state, receipt: None, latest: None, counter: None });
            self.to
                .journal
                .append(self.feed.tenant, Append { parts: Vec::new(), entry: None, feed, on_synced: Box::new(|| ()) })
                .await;
        }
    }

    /// Records a connection. If the first one has found a session, the broker's former names were names of this broker.
    pub(super) async fn on_session(&mut self, is_resumed: bool) {
        let feed = &self.feed;
        let aliases = Vec::from_iter(feed.former_names.iter().copied().filter(|it| !feed.sessions.contains(it)));
        if !feed.has_connected.swap(true, Ordering::Relaxed) && is_resumed && !aliases.is_empty() {
            let source = feed.source;
            let _ = self.to.journal.transact(move |transaction| transaction.forget_aliases(source, &aliases)).await;
        }
    }

    /// Has the messages that were received until now marked, because a predecessor may have journaled them too.
    pub(super) fn on_overlap_ended(&mut self) {
        self.overlap_end = Some(Instant::now());
    }

    pub(super) fn on_disconnected(&mut self) {
        self.gaps.on_disconnected(self.to.journal.now_ms());
    }

    /// Records that the subscription is connected and has no message.
    pub(super) async fn on_idle(&mut self) {
        let now_ms = self.to.journal.now_ms();
        if Arc::strong_count(&self.unsynced) > 1 {
            // The broker may only be silent because it waits for these acknowledgments.
            return self.gaps.on_interruption(now_ms);
        }
        self.gaps.on_unacknowledged(self.unsynced.swap(0, Ordering::Relaxed), now_ms);
        self.gaps.on_idle(now_ms);
        self.feed.complete_until_ms.store(self.gaps.complete_until_ms(), Ordering::Relaxed);
        self.end_stale_backlog().await;
    }

    /// Acknowledges a private message that another gateway commits. It still shows how far the source has delivered.
    fn leave_to_other_gateway(&mut self, message: InboundMessage, arrived_ms: u64, now_ms: u64) {
        self.gaps.on_message(arrived_ms, now_ms);
        if Arc::strong_count(&self.unsynced) == 1 {
            self.feed.complete_until_ms.store(self.gaps.complete_until_ms(), Ordering::Relaxed);
        }
        message.ack_handle.accept();
    }

    /// Stops marking messages once the backlog of an abandoned session has arrived.
    async fn end_stale_backlog(&mut self) {
        self.backlog_warning = self.backlog_warning.filter(|_| !self.gaps.is_drained());
        if self.has_stale_backlog && self.gaps.is_drained() {
            self.reclaim_sessions().await;
        }
    }

    /// Stores that a stream continues at the present, so that a restart does not return to its stale offset.
    async fn leave_position(&mut self) {
        let state = &mut self.redeliveries.state;
        state.endpoint = 0;
        state.offset = None;
        state.arrived_at_ms = self.to.journal.now_ms();
        let feed = Some(FeedUpdate { id: self.feed.key, state: *state, receipt: None, latest: None, counter: None });
        let (sender, synced) = tokio::sync::oneshot::channel();
        let on_synced = Box::new(move || sender.send(()).unwrap_or_default());
        self.to.journal.append(self.feed.tenant, Append { parts: Vec::new(), entry: None, feed, on_synced }).await;
        let _ = synced.await;
    }

    /// Records that the broker has deleted the abandoned session, so that a restart keeps the new one.
    pub(super) async fn on_renewed(&mut self, has_left_position: bool) {
        if self.needs_new_session {
            if has_left_position {
                self.leave_position().await;
            }
            self.needs_new_session = false;
            self.backlog_warning = None;
            self.reclaim_sessions().await;
        }
    }

    async fn reclaim_sessions(&mut self) {
        let source = self.feed.source;
        let sessions = self.feed.sessions.clone();
        let reclaim = move |transaction: &mut Transaction<'_>| transaction.reclaim_sessions(source, &sessions);
        self.has_stale_backlog = self.to.journal.transact(reclaim).await.is_err();
    }

    /// Queues a message for the journal, which acknowledges it once it is durable. Waits while the journal is full.
    pub(super) async fn receive(&mut self, mut message: InboundMessage) {
        if let Some(reason) = message.loss {
            count_messages("loss-warning", 1);
            self.to.status.reject(self.feed.source, reason);
        }

        // Date the message by its arrival, but never before the previous one.
        let now_ms = self.to.journal.now_ms();
        let waited_ms = message.received_at.elapsed().as_millis() as u64;
        let arrived_ms = now_ms.saturating_sub(waited_ms).max(self.redeliveries.state.arrived_at_ms.min(now_ms));
        self.gaps.on_unacknowledged(self.unsynced.swap(0, Ordering::Relaxed), now_ms);
        if is_exclusive(&message) {
            self.feed.exclusive_at_ms.store(now_ms, Ordering::Relaxed);
        }

        // Decode and convert the message. One that the chain could never accept goes no further.
        let packed = message.body.clone();
        let received_at = message.received_at;
        let counter = match self.unpack(&mut message) {
            Ok(counter) => counter,
            Err(Failure { code, reason, .. }) => {
                let reason = rejected("rejected", self.feed.conceal(code, reason));
                let is_too_large = code == FailureCode::TooLarge;
                return self.reject(message, arrived_ms, Unpublishable { reason, is_too_large, is_packed: true });
            }
        };
        // It gets no dead letter either, which a replay could publish.
        if is_simulated_uplink(&message.body) {
            self.to.status.reject(Origin::of(&self.feed, &message.variables, &message.topic), SIMULATED);
            self.count(rejected("rejected", SIMULATED.to_owned()));
            return message.ack_handle.accept();
        }
        let decoded = self.decode(&message, arrived_ms).await;
        let parts = decoded.parts().unwrap_or_default().to_vec();
        let is_refused = decoded == Decoded::TooLarge && message.ack_handle.reaches_sender();
        let converted = match is_refused {
            true => Err(rejected("rejected", INDIVISIBLE.to_owned())),
            false => self.convert(&mut message, &parts, arrived_ms),
        };
        let Converted { entry: converted, topic_hash: cached_hash } = match converted {
            Ok(Some(converted)) => converted,
            Ok(None) => return self.leave_to_other_gateway(message, arrived_ms, now_ms),
            Err(reason) => {
                let is_too_large =
                    is_refused || (parts.is_empty() && message.body.len() > Rules::LATEST.limits.payload_bytes_max);
                // The connection's window bounds only the size in which messages have arrived.
                let is_packed = packed.len() < message.body.len();
                if is_packed {
                    message.body = packed;
                }
                return self.reject(message, arrived_ms, Unpublishable { reason, is_too_large, is_packed });
            }
        };

        // Decide whether the journal has had this message before.
        let topic = cached_hash.unwrap_or_else(|| topic_hash(&message.variables, message.presence.is_some()));
        let is_retained = message.delivery == Delivery::Retained;
        let is_withheld = converted.is_exclusive && self.feed.has_standby();
        let delivered = Delivered {
            identity: message.identity,
            digest: fingerprint([topic.to_be_bytes().as_slice(), self.content(&message).0]),
            is_retained,
            follows_loss: message.loss.is_some(),
            is_in_backlog: waited_ms > gaps::DELAY_MS_MAX || is_withheld,
            arrived_ms,
        };
        if self.redeliveries.connect(&delivered) && !delivered.identity.connection.is_resumed {
            self.gaps.on_new_session(arrived_ms);
        }
        if self.redeliveries.needs_receipts(&delivered) {
            let id = self.feed.key;
            self.redeliveries.load(&read(&self.to.journal, move |transaction| transaction.receipts(id)).await);
        }
        let Decision { mut verdict, receipt, repetition } = self.redeliveries.decide(&delivered);
        // A quorum takes equal payloads for one message. It would never confirm a marked copy of one that it has published.
        let is_journaled_payload =
            verdict == DeliveryStatus::Uncertain && self.redeliveries.has_journaled(delivered.digest);
        let mut latest = repetition.map(|repetition| LatestValue { topic, digest: delivered.digest, repetition });
        if let Some(latest) = latest.take_if(|_| self.feed.private.is_some()) {
            verdict = self.latest.replace(latest);
        }
        let is_retry = |withheld: &Withheld| withheld.may_be_retry(delivered.digest);
        if message.identity.id == MessageId::None && self.withheld.as_ref().is_some_and(is_retry) {
            verdict = DeliveryStatus::Uncertain;
        }

        // The gateways of a thing recognize each other's messages by their payloads.
        let is_compared = self.feed.has_peers.load(Ordering::Relaxed)
            && converted.kind == EntryKind::Unsigned
            && message.presence.is_none();
        let is_sampled = self.gaps.wants_own_time(arrived_ms) && message.presence.is_none();
        let own_ms = if is_compared || is_sampled { self.own_time_ms(&converted, arrived_ms) } else { None };
        let is_unique = is_compared && (is_uplink(&message) || own_ms.is_some());
        let is_quorum = is_compared && self.feed.needs_quorum.load(Ordering::Relaxed);
        let is_repeat = match is_quorum {
            true => !self.repeats.insert(delivered.digest) || is_journaled_payload,
            false => self.repeats.is_repeat(&self.feed, delivered.digest, &message.body, &converted),
        };
        let is_same_measurement = is_unique || is_retained || self.feed.drops_repeats;
        let is_ambiguous = is_quorum && is_repeat && verdict == DeliveryStatus::New && !is_same_measurement;
        let mut refusal = is_ambiguous.then_some(AMBIGUOUS);
        if is_repeat {
            verdict = DeliveryStatus::Duplicate;
        }

        // An old telegram without its own time would count as a current reading.
        let highest = counter.and_then(|counter| self.counters.get(&counter.meter).copied());
        let is_old = counter.zip(highest).is_some_and(|(counter, highest)| counter.value <= highest.value);
        if is_old && verdict == DeliveryStatus::New && self.own_time_ms(&converted, arrived_ms).is_none() {
            // Repeaters and further receivers deliver the last telegram again.
            refusal = (counter != highest).then_some(REPLAYED);
            verdict = DeliveryStatus::Duplicate;
        }
        let counter = counter.filter(|_| !is_old);
        self.counters.extend(counter.map(|counter| (counter.meter, counter)));

        // A measurement from before a restart may repeat a forgotten message. A quorum's other gateways remember it.
        if verdict == DeliveryStatus::New
            && self.feed.drops_repeats
            && !is_quorum
            && self.forgotten_until_ms != 0
            && own_time_ms(&self.feed, &message.body, arrived_ms).is_some_and(|ms| ms <= self.forgotten_until_ms)
        {
            verdict = DeliveryStatus::Uncertain;
        }

        if self.to.journal.is_full(self.feed.tenant) {
            self.gaps.on_interruption(now_ms);
        }
        let earliest_ms = self.gaps.on_message(arrived_ms, now_ms);
        if is_sampled {
            self.gaps.on_own_time(own_ms, arrived_ms);
        }
        // A restored journal lacks receipts. Public messages are compared with the chain, but private ones cannot be.
        let may_repeat = message.identity.is_redelivered || matches!(message.identity.id, MessageId::Offset(_));
        let is_unproven = verdict == DeliveryStatus::New && may_repeat && self.feed.private.is_some();
        if is_unproven && self.to.journal.is_restored_since(earliest_ms) {
            verdict = DeliveryStatus::Uncertain;
        }

        self.end_stale_backlog().await;
        // Another subscription or gateway may have published its own copy while this one had ended.
        let connection = message.identity.connection;
        let has_copies = !connection.is_exclusive || matches!(message.identity.id, MessageId::Offset(_));
        if verdict == DeliveryStatus::New && self.has_stale_backlog && connection.is_resumed && has_copies {
            verdict = DeliveryStatus::Uncertain;
        }
        if verdict == DeliveryStatus::New && self.overlap_end.is_some_and(|end| received_at <= end) {
            verdict = DeliveryStatus::Uncertain;
        }
        // A queue or stream that the form names exists before its first subscription.
        let is_own = !connection.is_exclusive && !self.feed.sessions.is_empty();
        let is_suspect = connection.is_resumed && if self.has_stale_backlog { has_copies } else { is_own };
        if let Some(warning) = self.backlog_warning.take().filter(|_| is_suspect) {
            self.to.status.reject(self.feed.source, warning);
        }
        if let Some(time_ms) = self.unrecorded_at_ms.take().filter(|_| connection.is_resumed && is_own) {
            self.redeliveries.state.inherited_at_ms = time_ms;
        }
        // However slowly such a session delivers its backlog, a timestamp shows that a message can be part of it.
        let inherited_at_ms = self.redeliveries.state.inherited_at_ms;
        let is_inherited =
            is_compared && own_ms.is_some_and(|ms| ms.saturating_sub(gaps::AHEAD_MS_MAX) < inherited_at_ms);

        match verdict {
            DeliveryStatus::New => self.received.get_or_insert_with(|| message_counter("received")).increment(1),
            DeliveryStatus::Uncertain => count_messages("possible-duplicate", 1),
            DeliveryStatus::Duplicate if refusal.is_some() => count_messages("rejected", 1),
            DeliveryStatus::Duplicate => count_messages("duplicate", 1),
        }

        // A duplicate is appended without an entry, so that it is acknowledged only after the original is durable.
        let state = &mut self.redeliveries.state;
        state.arrived_at_ms = arrived_ms;
        state.complete_until_ms = self.gaps.complete_until_ms();
        let update = FeedUpdate { id: self.feed.key, state: *state, receipt, latest, counter };
        let mut acknowledge = match refusal {
            Some(reason) => self.refuse_repeat(message, arrived_ms, reason),
            None => self.acknowledgment(message, &decoded, verdict, earliest_ms..arrived_ms),
        };
        self.feed.is_withholding.store(is_withheld, Ordering::Relaxed);
        if is_withheld {
            let start = || Withheld::start(self.to.journal.clone(), self.feed.source);
            acknowledge = self.withheld.get_or_insert_with(start).before(acknowledge, delivered.digest, received_at);
        }
        let feed = self.feed.clone();
        let unsynced = self.unsynced.clone();
        let on_synced = Box::new(move || {
            unsynced.fetch_max(received_at.elapsed().as_millis() as u64, Ordering::Relaxed);
            acknowledge();
            feed.complete_until_ms.store(update.state.complete_until_ms, Ordering::Relaxed);
            drop(unsynced);
        });
        let entry = (verdict != DeliveryStatus::Duplicate).then_some(JournaledMessage {
            earliest_ms: if is_retained || is_inherited { 0 } else { earliest_ms },
            is_possible_duplicate: converted.is_possible_duplicate || verdict == DeliveryStatus::Uncertain,
            is_unique,
            ..converted
        });
        let entry = entry.map(|entry| self.with_backlog_mark(entry, is_retained));

        let append = Append { parts, entry, feed: Some(update), on_synced };
        let tenant = self.feed.tenant;
        if self.feed.needs_quorum.load(Ordering::Relaxed) {
            self.feed.is_waiting.store(true, Ordering::Relaxed);
            self.to.journal.append_for_quorum(tenant, append).await;
            self.feed.is_waiting.store(false, Ordering::Relaxed);
        } else {
            self.to.journal.append(tenant, append).await;
        }
        if self.feed.is_urgent.load(Ordering::Relaxed) {
            self.to.journal.hurry();
        }
    }

    /// Marks a private message that is part of a backlog. Its `earliest_ms` is not journaled.
    fn with_backlog_mark(&self, entry: JournaledMessage, is_retained: bool) -> JournaledMessage {
        let is_backlog = entry.kind == EntryKind::Private
            && backlogs::is_backlog(&entry, is_retained)
            && (self.has_noted_marks || backlogs::allows_marks(self.to.status.protocol_version()));
        JournaledMessage { is_backlog, ..entry }
    }

    /// Returns the time that a device has put into its signature or its payload.
    fn own_time_ms(&self, entry: &JournaledMessage, arrived_ms: u64) -> Option<u64> {
        match entry.kind {
            EntryKind::Signed => envelope::read(&entry.payload, entry.thing).ok().map(|signed| signed.observedAtMs),
            _ => own_time_ms(&self.feed, &entry.payload, arrived_ms),
        }
    }

    fn unpack(&self, message: &mut InboundMessage) -> Result<Option<TelegramCounter>, Failure> {
        self.feed.unpacker.lock().as_ref().map_or(Ok(None), |unpacker| unpacker.unpack(message))
    }

    /// Converts a message for the journal. Its newest part, if it has any, stands for it while it is checked and cached.
    fn convert(
        &self,
        message: &mut InboundMessage,
        parts: &[Bytes],
        arrived_ms: u64,
    ) -> Result<Option<Converted>, String> {
        let whole = parts.last().map(|part| std::mem::replace(&mut message.body, part.0.clone()));
        let converted = match &self.feed.private {
            Some(private) => self
                .private_entry(private, message, arrived_ms)
                .map(|entry| entry.map(|entry| Converted { entry, topic_hash: None })),
            None => self.entry(message, arrived_ms).map(Some),
        };
        if let Some(whole) = whole {
            message.body = whole;
        }
        converted
    }

    /// Returns the payload and the mapping of a message.
    fn content<'m>(&self, message: &'m InboundMessage) -> (&'m [u8], B256) {
        match message.presence {
            Some(Presence::Offline) => (&[], OFFLINE_MAPPING),
            Some(Presence::Online) => (ONLINE_PAYLOAD, B256::ZERO),
            None => (&message.body, self.feed.mapping),
        }
    }

    /// Converts a message of a private stream, unless another gateway commits it. It is not cached, because a private
    /// stream has no read requests.
    ///
    /// # Errors
    /// Returns the reason why no batch can hold the message. The reason quotes nothing.
    fn private_entry(
        &self,
        private: &PrivateFeed,
        message: &InboundMessage,
        time_ms: u64,
    ) -> Result<Option<JournaledMessage>, String> {
        let feed = &self.feed;
        let id = if feed.is_fleet { fleet::instance_id(&feed.id, &message.variables) } else { Ok(feed.id.clone()) };
        let device_id = id.map_err(|_| rejected("rejected", NO_DEVICE.to_owned()))?;
        if feed.is_fleet {
            check_separators(&feed.id, &message.variables).map_err(|error| rejected("rejected", error.to_string()))?;
        }
        let duty = if is_exclusive(message) { Duty::Sole } else { private.duty(&device_id) };
        if duty == Duty::None {
            count_messages("other-gateway", 1);
            return Ok(None);
        }
        let (payload, mapping) = self.content(message);
        let message = Message { time_ms, mapping, payload: Bytes::copy_from_slice(payload), ..Message::default() };
        let message = unwrap_envelope(message).map_err(|reason| rejected("rejected", reason))?;
        message.claimed_id().map(|signed| self.check_signed_time(signed.time_ms, time_ms)).transpose()?;
        let entry = JournaledMessage::private(feed.tenant, feed.source, device_id, message);
        Ok(Some(JournaledMessage { is_possible_duplicate: duty == Duty::Shared, ..entry }))
    }

    fn check_signed_time(&self, signed_ms: u64, arrived_ms: u64) -> Result<(), String> {
        let is_wrong = is_far_ahead(signed_ms, arrived_ms) && self.to.journal.is_clock_set();
        if is_wrong { Err(rejected("rejected", FAR_AHEAD.into())) } else { Ok(()) }
    }

    /// Converts a message into an entry and caches it for reads.
    ///
    /// # Errors
    /// Returns the reason why the chain would never accept the message.
    fn entry(&self, message: &InboundMessage, arrived_at_ms: u64) -> Result<Converted, String> {
        let feed = &self.feed;
        let known = feed.is_fleet.then(|| self.to.devices.lock().identify(feed, &message.variables)).transpose();
        let known = known.map_err(|reason| {
            rejected("rejected", format!("the topic does not identify a device of the fleet: {reason}"))
        })?;
        let topic_hash = known.as_ref().filter(|_| message.presence.is_none()).map(|known| known.topic_hash);
        let (payload, mapping) = self.content(message);
        let entry = JournaledMessage {
            tenant: feed.tenant,
            owner: feed.owner,
            source: feed.source,
            feed: self.affordance_hash,
            thing: known.as_ref().map_or(feed.source, |known| known.thing),
            device: known.map(|known| known.device),
            mapping,
            // Copy the body, because a slice would keep the connection's whole buffer alive.
            payload: Bytes::copy_from_slice(payload),
            arrived_at_ms,
            is_retained: message.delivery == Delivery::Retained,
            is_exclusive: is_exclusive(message) && !is_uplink(message),
            ..JournaledMessage::default()
        };

        if message.presence != Some(Presence::Online) {
            // A death certificate replaces the cached value, so that reads are no longer served from it.
            let version = feed.cache_version.filter(|_| message.presence.is_none());
            let body = CachedBody::from_slice(payload);
            let is_retained = entry.is_retained;
            let cached = CachedMessage { body, at_ms: arrived_at_ms, is_retained, feed: version };
            self.to.cache.lock().put((entry.thing, feed.affordance.clone()), cached);
        }

        if let Some(signed) = envelope::find(&entry.payload, entry.thing) {
            self.check_signed_time(signed.observedAtMs, arrived_at_ms)?;
            let entry = JournaledMessage { kind: EntryKind::Signed, mapping: B256::ZERO, ..entry };
            return Ok(Converted { entry, topic_hash });
        }
        if !feed.accepts_unsigned.load(Ordering::Relaxed)
            && let Err(reason) = envelope::read(&entry.payload, entry.thing)
        {
            let advice = "the message must be signed unless the owner allows gateway attestations (setMinTrustLevel)";
            return Err(rejected("malformed", format!("{advice}: {reason}")));
        }
        let bytes_max = Rules::LATEST.limits.payload_bytes_max;
        if entry.payload.len() > bytes_max {
            return Err(rejected("rejected", format!("the payload exceeds the chain's limit of {bytes_max} bytes")));
        }
        Ok(Converted { entry, topic_hash })
    }

    // Decoding, and the dead letters of the messages that fail.

    async fn decode(&self, message: &InboundMessage, arrived_ms: u64) -> Decoded {
        if message.presence.is_some() || self.feed.mapping.is_zero() {
            return Decoded::Usable(Vec::new());
        }
        if message.body.len() <= INLINE_BYTES_MAX {
            return decode(&self.feed, &message.body, arrived_ms, &self.to.journal);
        }
        let feed = self.feed.clone();
        let body = message.body.clone();
        let journal = self.to.journal.clone();
        tokio::task::spawn_blocking(move || decode(&feed, &body, arrived_ms, &journal))
            .await
            .unwrap_or(Decoded::Unknown)
    }

    /// Returns the acknowledgment of a journaled message, which first stores a dead letter if the message needs one. The
    /// message was sent within `window`. It is published even without readings, because it shows that its device is alive.
    fn acknowledgment(
        &self,
        message: InboundMessage,
        decoded: &Decoded,
        verdict: DeliveryStatus,
        window: Range<u64>,
    ) -> Acknowledge {
        let is_duplicate = verdict == DeliveryStatus::Duplicate;
        if !is_duplicate {
            self.report(&message, decoded);
        }
        // A redelivery is kept too, because a crash may have come between the journal's sync and that of the letter.
        let is_settled = decoded.parts().is_some() || (is_duplicate && message.delivery == Delivery::Retained);
        let letter = (!is_settled).then(|| Letter { earliest_ms: window.start, ..self.letter(&message, window.end) });
        let ack_handle = message.ack_handle;
        let acknowledge: Acknowledge = Box::new(move || ack_handle.accept());
        let Some(letter) = letter else { return acknowledge };
        // Without a clock, the gateway may find a timestamp implausible that the chain accepts.
        let may_count = (!self.to.journal.is_clock_set() && matches!(decoded, Decoded::Invalid(_)))
            || verdict != DeliveryStatus::New
            || matches!(decoded, Decoded::TooLarge | Decoded::Unknown | Decoded::OtherMapping);
        self.to.dead_letters.before(acknowledge, &self.feed, letter, may_count)
    }

    /// Reports a message that may repeat an earlier one, and returns the acknowledgment that first stores its dead letter.
    fn refuse_repeat(&self, message: InboundMessage, arrived_ms: u64, reason: &str) -> Acknowledge {
        self.to.status.reject(Origin::of(&self.feed, &message.variables, &message.topic), reason);
        self.count(reason.to_owned());
        let letter = self.letter(&message, arrived_ms);
        let ack_handle = message.ack_handle;
        self.to.dead_letters.before(Box::new(move || ack_handle.accept()), &self.feed, letter, false)
    }

    /// Counts a message that is published, and reports it if it yields no readings.
    fn report(&self, message: &InboundMessage, decoded: &Decoded) {
        let (reason, detail) = match decoded {
            Decoded::Usable(_) if message.presence.is_some() => return,
            Decoded::Usable(_)
                if self.feed.mapping.is_zero() && envelope::find(&message.body, self.feed.source).is_none() =>
            {
                return self.to.status.count(self.feed.source, |counts| {
                    counts.received += 1;
                    counts.failed += 1;
                    counts.problem.clear();
                });
            }
            Decoded::Usable(_) => return self.count(String::new()),
            Decoded::Flawed(_) => {
                // The chain reports the rejected values of a public message.
                if self.feed.private.is_some() {
                    self.to.status.reject(self.feed.source, FLAWED);
                }
                return self.count(String::new());
            }
            Decoded::OtherMapping => (OTHER_MAPPING, None),
            Decoded::TooLarge => (INDIVISIBLE, None),
            Decoded::Unmatched => (UNMATCHED, Some(quote(&message.body))),
            Decoded::Invalid(error) => (UNDECODABLE, Some(error.clone())),
            Decoded::Unknown => ("the gateway has not been able to read the mapping from the chain", None),
        };
        let is_public = self.feed.private.is_none();
        // The chain rejects the other public messages, and they are listed then.
        if !is_public || *decoded == Decoded::Unmatched {
            self.to.status.reject(Origin::of(&self.feed, &message.variables, &message.topic), reason);
        }
        self.count(
            detail.filter(|_| is_public).map_or_else(|| reason.to_owned(), |detail| format!("{reason}: {detail}")),
        );
    }

    fn count(&self, problem: String) {
        self.to.status.count_received(self.feed.source, problem);
    }

    /// Refuses a message that is too large if its sender learns of that, and keeps any other as a dead letter.
    fn reject(&self, message: InboundMessage, arrived_ms: u64, cause: Unpublishable) {
        let Unpublishable { reason, is_too_large, is_packed } = cause;
        self.to.status.reject(Origin::of(&self.feed, &message.variables, &message.topic), &reason);
        self.count(reason);
        let letter = Letter { is_packed, ..self.letter(&message, arrived_ms) };
        let InboundMessage { ack_handle, identity, presence, delivery, .. } = message;
        let is_kept = presence.is_none() && !(is_too_large && ack_handle.reaches_sender());
        let mut settle: Acknowledge =
            Box::new(move || if is_too_large { ack_handle.refuse() } else { ack_handle.accept() });
        if is_kept {
            // The journal has no record of the message by which a repetition could be recognized.
            let may_repeat =
                delivery != Delivery::First || matches!(identity.id, MessageId::Offset(_) | MessageId::Keyed(_));
            settle = self.to.dead_letters.before(settle, &self.feed, letter, may_repeat);
        }
        settle();
    }

    fn letter(&self, message: &InboundMessage, arrived_at_ms: u64) -> Letter {
        Letter {
            arrived_at_ms,
            earliest_ms: self.gaps.complete_until_ms().min(arrived_at_ms),
            affordance: self.feed.affordance.to_string(),
            topic: message.topic.clone(),
            variables: message.variables.clone(),
            is_exclusive: is_exclusive(message),
            is_opaque: message.fault.is_some(),
            payload: Bytes::copy_from_slice(&message.body),
            ..Letter::default()
        }
    }
}

/// Returns whether no other gateway receives a message.
fn is_exclusive(message: &InboundMessage) -> bool {
    // Every consumer of a RabbitMQ stream gets all of its messages, even if the form names it.
    message.identity.connection.is_exclusive && !matches!(message.identity.id, MessageId::Offset(_))
}

/// Returns whether a message is the uplink of a LoRaWAN server. It has a frame counter, and the server posts it to all
/// gateways because it does not retry.
fn is_uplink(message: &InboundMessage) -> bool {
    matches!(message.identity.id, MessageId::Keyed(_)) && message.identity.connection.is_resumed
}

/// Counts a rejected message and returns the reason.
fn rejected(outcome: &'static str, reason: String) -> String {
    count_messages(outcome, 1);
    reason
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
