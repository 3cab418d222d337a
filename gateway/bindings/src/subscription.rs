//! Subscriptions to the messages that devices publish, with at-least-once delivery.
//!
//! ```text
//!  device ──► broker ──► connection ──► window ──► message ──► synced to a journal ──► ack_handle.accept()
//!               ▲  keeps unacknowledged messages                                               │
//!               └──────────────────────────────── acknowledgment ◄─────────────────────────────┘
//! ```
//!
//! A lost connection is reported once and then reestablished, using exponential backoff with jitter. Messages that were
//! delivered on the old connection but not accepted are delivered again.
use crate::{
    device_field::DeviceField,
    error::{Failure, FailureCode},
    identity::{ConnectionId, Identity, StreamPosition, Variables},
    limits,
    sparkplug::SparkplugHost,
    telegram::Decryptor,
    unpacker::Unpacker,
};
use bytes::Bytes;
use futures_util::Stream;
use rand::Rng;
use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, task::JoinHandle};

/// A stream of messages from a property or event. It ends after a permanent failure, or if it is
/// [final](Resumption::is_final).
///
/// Dropping the subscription leaves the broker's session or queue intact, so messages are kept for the next
/// subscription. An acknowledgment issued just before the drop may be lost, in which case its message is redelivered.
pub struct Subscription {
    messages: mpsc::Receiver<Result<InboundMessage, Failure>>,
    task: JoinHandle<()>,
    flags: Arc<Flags>,
    unpacker: Unpacker,
    /// Whether the subscriber has taken the unpacker.
    is_raw: bool,
}

/// What an earlier subscription has left behind, and what to do with it.
#[derive(Debug, Clone, Default)]
pub struct Resumption {
    /// The place in a RabbitMQ stream, which keeps none for its consumers. The default is to start with new messages.
    pub position: Option<StreamPosition>,
    /// The [`ConnectionId::endpoint`] of the last message. If that MQTT broker no longer has the session, the first
    /// message warns of the loss.
    pub known_endpoint: Option<u64>,
    /// The [data topics](crate::is_sparkplug_data) of the Sparkplug edge nodes and devices that were online.
    pub known_devices: Vec<String>,
    /// Whether the backlog of a session must not be delivered. An MQTT session is then replaced, a queue emptied, and
    /// a stream read from now on.
    pub is_stale: bool,
    /// The [`ConnectionId::endpoint`] of the last message, even if the session is stale. A stale queue that the form names
    /// is emptied only if that is another one, because its messages cannot be copies otherwise.
    pub last_endpoint: Option<u64>,
    /// Whether to deliver only the backlog of a session or queue, and then to delete it if it is the gateway's own.
    pub is_final: bool,
}

/// The state that the connections of a subscription show to its subscriber.
#[derive(Default)]
struct Flags {
    /// Whether the current connection has subscribed successfully.
    is_established: AtomicBool,
    /// Whether a stale session has been replaced.
    is_renewed: AtomicBool,
    /// Whether any connection has found no session or queue at the broker.
    has_started_anew: AtomicBool,
    /// Whether the position in a stale stream has been given up.
    has_left_position: AtomicBool,
}

/// A message that a device published.
#[derive(Debug)]
pub struct InboundMessage {
    /// The payload, at most [`limits::BACKLOG_BYTES_MAX`] bytes once it is unpacked.
    pub body: Bytes,
    /// The media type, if the protocol provides one.
    pub content_type: Option<String>,
    /// Whether the message is new, redelivered or retained, as far as the protocol indicates.
    pub delivery: Delivery,
    /// The topic or routing key, if the protocol has one.
    pub topic: String,
    /// The identity by which a redelivery of the message can be recognized.
    pub identity: Identity,
    /// The placeholder values that identify the device within a fleet.
    pub variables: Variables,
    /// The change of presence, if the message reports one instead of data. Such a message has no payload.
    pub presence: Option<Presence>,
    /// The instant at which the gateway received the message.
    pub received_at: Instant,
    /// A warning that explains why other messages may have been lost around this one.
    pub loss: Option<&'static str>,
    /// The reason why the binding could not extract a payload from the body. Unpacking such a message fails.
    pub fault: Option<Box<Failure>>,
    /// The handle that acknowledges the message to the broker or device.
    pub ack_handle: AckHandle,
}

/// The state of a device's connection to its broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// The device has connected.
    Online,
    /// The connection has ended, as reported by a last will or a Sparkplug death certificate.
    Offline,
}

/// The way in which a message was delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Delivery {
    /// The message is delivered for the first time.
    #[default]
    First,
    /// The message was delivered before but was not acknowledged.
    Redelivered,
    /// The message is the source's current value, such as a topic's retained message, which the device may have published at any earlier time.
    Retained,
}

/// A handle that acknowledges one message.
///
/// Call [`AckHandle::accept`] once the message is durable or has been rejected permanently. Dropping the handle
/// releases the message, which is then redelivered after a delay.
///
/// A connection pauses when it has [`limits::UNSETTLED_MAX`] outstanding handles, or when their messages total
/// [`limits::UNSETTLED_BYTES_MAX`].
#[derive(Debug)]
pub struct AckHandle {
    number: u64,
    bytes: usize,
    reaches_sender: bool,
    is_refused: bool,
    settlements: Option<mpsc::Sender<Settlement>>,
}

impl AckHandle {
    /// Acknowledges the message. If its connection has closed, this has no effect and the message is redelivered.
    pub fn accept(mut self) {
        self.settle(true);
    }

    /// Settles a message that is too large. A protocol that cannot refuse a message acknowledges it.
    pub fn refuse(mut self) {
        self.is_refused = true;
        self.settle(true);
    }

    /// Returns whether the sender would learn of a refusal.
    pub fn reaches_sender(&self) -> bool {
        self.reaches_sender
    }

    fn settle(&mut self, accepted: bool) {
        if let Some(settlements) = self.settlements.take() {
            // The channel has capacity for every outstanding handle, so this fails only if the connection is gone.
            let _ = settlements.try_send(Settlement {
                number: self.number,
                bytes: self.bytes,
                accepted,
                is_refused: self.is_refused,
            });
        }
    }
}

impl Drop for AckHandle {
    fn drop(&mut self) {
        self.settle(false);
    }
}

impl Subscription {
    /// Returns the next message, or `None` once the subscription has ended. Each lost connection and each rejected
    /// telegram yields an error.
    pub async fn next(&mut self) -> Option<Result<InboundMessage, Failure>> {
        futures_util::StreamExt::next(self).await
    }

    /// Returns whether the subscription currently has a working connection.
    pub fn is_connected(&self) -> bool {
        self.flags.is_established.load(Ordering::Relaxed)
    }

    /// Returns whether any connection has found no session or queue at the broker.
    pub fn has_started_anew(&self) -> bool {
        self.flags.has_started_anew.load(Ordering::Relaxed)
    }

    /// Returns whether the broker has deleted the session that was [stale](Resumption::is_stale).
    pub fn is_renewed(&self) -> bool {
        self.flags.is_renewed.load(Ordering::Relaxed)
    }

    /// Returns whether the [position](Resumption::position) has been given up, because it is stale.
    pub fn has_left_position(&self) -> bool {
        self.flags.has_left_position.load(Ordering::Relaxed)
    }

    /// Sets the decryptor for a subscription whose messages are encrypted telegrams.
    pub(crate) fn with_decryptor(mut self, decryptor: Option<Decryptor>) -> Self {
        self.unpacker.decryptor = decryptor;
        self
    }

    /// Sets whether compressed payloads are unpacked.
    pub(crate) fn with_decompression(mut self, is_enabled: bool) -> Self {
        self.unpacker.decompresses = is_enabled;
        self
    }

    /// Sets the member of the payload that identifies a fleet's device.
    pub(crate) fn with_device_field(mut self, device_field: Option<DeviceField>) -> Self {
        self.unpacker.device_field = device_field;
        self
    }

    /// Leaves the unpacking to a subscriber that keeps the messages for which it fails.
    pub fn take_unpacker(&mut self) -> Unpacker {
        self.is_raw = true;
        std::mem::take(&mut self.unpacker)
    }

    /// Unpacks and decrypts the body of a message, and finds its device if the body names it.
    ///
    /// # Errors
    /// Returns a failure that names the message's origin. The message is acknowledged in that case to prevent endless
    /// redelivery.
    fn open(&self, mut message: InboundMessage) -> Result<InboundMessage, Failure> {
        let Err(failure) = self.unpacker.unpack(&mut message) else { return Ok(message) };
        match failure.code {
            FailureCode::TooLarge => message.ack_handle.refuse(),
            _ => message.ack_handle.accept(),
        }
        Err(failure.of_message(message.topic, message.variables))
    }

    /// Starts a subscription. `connect` runs one connection, and is called again after each transient failure.
    pub(crate) fn start<F, R>(resumption: Resumption, mut connect: F) -> Self
    where
        F: FnMut(SubscriptionSink) -> R + Send + 'static,
        R: Future<Output = (SubscriptionSink, Result<(), Failure>)> + Send + 'static,
    {
        let (sender, messages) = mpsc::channel(limits::UNSETTLED_MAX);
        let Resumption { position, known_endpoint, known_devices, is_stale, last_endpoint, is_final } = resumption;
        let flags = Arc::<Flags>::default();
        let shared = flags.clone();
        let task = tokio::spawn(async move {
            let mut sink = SubscriptionSink {
                messages: sender,
                flags: shared,
                is_stale,
                last_endpoint,
                is_final,
                connection: ConnectionId::default(),
                position,
                had_session: false,
                known_endpoint,
                known_devices,
                sparkplug: None,
                loss: None,
            };
            let mut backoff = limits::RECONNECT_BACKOFF;
            loop {
                sink.connection.number = sink.connection.number.wrapping_add(1);
                let (returned, Err(failure)) = connect(sink).await else { return };
                sink = returned;
                let was_established = sink.flags.is_established.swap(false, Ordering::Relaxed);
                let is_transient = failure.transient;
                let retry_after = failure.retry_after.unwrap_or_default();
                if sink.messages.send(Err(failure)).await.is_err() || !is_transient {
                    return;
                }
                if was_established {
                    backoff.reset();
                }
                tokio::time::sleep(jittered(backoff.fail()).max(retry_after)).await;
            }
        });
        Self { messages, task, flags, unpacker: Unpacker::default(), is_raw: false }
    }
}

impl Stream for Subscription {
    type Item = Result<InboundMessage, Failure>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        match self.messages.poll_recv(context) {
            Poll::Ready(Some(Ok(message))) if !self.is_raw => Poll::Ready(Some(self.open(message))),
            other => other,
        }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns a random duration between half of `delay` and `delay`, so that gateways do not all reconnect at once.
fn jittered(delay: Duration) -> Duration {
    delay.mul_f64(rand::rng().random_range(0.5..1.0))
}

/// The sending side of a subscription, together with the state that outlives individual connections.
pub(crate) struct SubscriptionSink {
    messages: mpsc::Sender<Result<InboundMessage, Failure>>,
    flags: Arc<Flags>,
    /// See [`Resumption::is_stale`].
    is_stale: bool,
    /// See [`Resumption::last_endpoint`].
    pub(crate) last_endpoint: Option<u64>,
    /// See [`Resumption::is_final`].
    pub(crate) is_final: bool,
    /// The identity of the current connection.
    pub(crate) connection: ConnectionId,
    /// The place at which the next connection continues, if the source is a stream.
    pub(crate) position: Option<StreamPosition>,
    /// Whether an earlier connection has reached the broker, which then keeps a session or queue.
    pub(crate) had_session: bool,
    /// The [`ConnectionId::endpoint`] at which an earlier subscription has left a session.
    pub(crate) known_endpoint: Option<u64>,
    /// The data topics of the Sparkplug devices that were online at the end of an earlier subscription.
    pub(crate) known_devices: Vec<String>,
    /// The Sparkplug state collected by earlier connections.
    pub(crate) sparkplug: Option<SparkplugHost>,
    /// A data loss warning to attach to the next message.
    pub(crate) loss: Option<&'static str>,
}

impl SubscriptionSink {
    pub(crate) fn is_established(&self) -> bool {
        self.flags.is_established.load(Ordering::Relaxed)
    }

    pub(crate) fn set_established(&self, is_established: bool) {
        self.flags.is_established.store(is_established, Ordering::Relaxed);
    }

    /// Returns whether the session has to be deleted before it is used.
    pub(crate) fn needs_renewal(&self) -> bool {
        self.is_stale && !self.flags.is_renewed.load(Ordering::Relaxed)
    }

    /// Returns the place at which the current connection continues, if its source is a stream.
    pub(crate) fn stream_position(&mut self) -> Option<StreamPosition> {
        // An offset is only valid in the stream that it came from.
        let current = self.connection.endpoint;
        if let Some(StreamPosition::Inherited(offset)) = self.position {
            self.position = Some(StreamPosition::After { endpoint: current, offset });
        }
        self.position.take_if(|it| matches!(it, StreamPosition::After { endpoint, .. } if *endpoint != current));
        if self.needs_renewal() && self.position.take().is_some() {
            self.flags.has_left_position.store(true, Ordering::Relaxed);
        }
        self.position
    }

    /// Records whether the broker has had the session or queue of the current connection.
    pub(crate) fn set_resumed(&mut self, is_resumed: bool) {
        self.connection.is_resumed = is_resumed;
        self.flags.has_started_anew.fetch_or(!is_resumed, Ordering::Relaxed);
    }

    pub(crate) fn set_renewed(&self) {
        self.flags.is_renewed.store(true, Ordering::Relaxed);
    }

    /// Waits until the subscriber has room for one message. This method is cancel safe.
    ///
    /// Neither the future nor the permit borrows the sink, so the other branches of a `select!` can change it.
    pub(crate) fn reserve(
        &self,
    ) -> impl Future<Output = Result<mpsc::OwnedPermit<Result<InboundMessage, Failure>>, Failure>> + use<> {
        let messages = self.messages.clone();
        async move { messages.reserve_owned().await.map_err(|_| Failure::unreachable("subscription was dropped")) }
    }

    /// Returns room for one message, unless [`Self::reserve`] would wait or fail.
    pub(crate) fn try_reserve(&self) -> Option<mpsc::OwnedPermit<Result<InboundMessage, Failure>>> {
        self.messages.clone().try_reserve_owned().ok()
    }

    /// Reports a non-fatal failure, such as an undeliverable message. The report is dropped if the channel is full.
    pub(crate) fn report_error(&self, failure: Failure) {
        let _ = self.messages.try_send(Err(Failure { transient: true, ..failure }));
    }
}

/// The subscriber's decision to accept or release a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settlement {
    /// The number of the message within its window.
    pub number: u64,
    /// The length of the message's body.
    pub bytes: usize,
    /// Whether the message is acknowledged. Otherwise it is released for a redelivery.
    pub accepted: bool,
    /// Whether the message is settled without having been stored, because it is too large.
    pub is_refused: bool,
}

/// The flow-control window of one connection, which tracks delivered but unsettled messages.
pub struct AckWindow {
    sender: mpsc::Sender<Settlement>,
    receiver: mpsc::Receiver<Settlement>,
    next: u64,
    reaches_sender: bool,
    outstanding: usize,
    bytes: usize,
}

impl Default for AckWindow {
    fn default() -> Self {
        Self::new()
    }
}

impl AckWindow {
    /// Creates an empty window.
    pub fn new() -> Self {
        let (sender, receiver) = mpsc::channel(limits::UNSETTLED_MAX);
        Self { sender, receiver, next: 0, reaches_sender: false, outstanding: 0, bytes: 0 }
    }

    /// Creates the window of a protocol in which the sender itself waits for the settlement.
    pub(crate) fn reaching_sender() -> Self {
        Self { reaches_sender: true, ..Self::new() }
    }

    /// Returns whether the window lacks the capacity for another message of the maximum size.
    pub(crate) fn is_full(&self) -> bool {
        let bytes = self.bytes.saturating_add(limits::UPLINK_BYTES_MAX);
        self.outstanding >= limits::UNSETTLED_MAX || bytes > limits::UNSETTLED_BYTES_MAX
    }

    /// Adds a message to the window. Messages are numbered from 0, and each settlement carries its message's number.
    pub fn put(&mut self, body: Bytes, content_type: Option<String>) -> InboundMessage {
        let ack_handle = AckHandle {
            number: self.next,
            bytes: body.len(),
            reaches_sender: self.reaches_sender,
            is_refused: false,
            settlements: Some(self.sender.clone()),
        };
        self.next = self.next.saturating_add(1);
        self.outstanding = self.outstanding.saturating_add(1);
        self.bytes = self.bytes.saturating_add(body.len());
        InboundMessage {
            body,
            content_type,
            delivery: Delivery::First,
            identity: Identity::default(),
            topic: String::new(),
            variables: Variables::new(),
            presence: None,
            received_at: Instant::now(),
            loss: None,
            fault: None,
            ack_handle,
        }
    }

    /// Waits for the next settlement. This method is cancel safe.
    pub async fn settled(&mut self) -> Settlement {
        match self.receiver.recv().await {
            Some(settlement) => self.release(settlement),
            // This is unreachable because the window holds a sender itself.
            None => std::future::pending().await,
        }
    }

    /// Returns the next settlement if there is one. Polling [`Self::settled`] would instead end with the task's budget.
    pub(crate) fn try_settled(&mut self) -> Option<Settlement> {
        let settlement = self.receiver.try_recv().ok()?;
        Some(self.release(settlement))
    }

    fn release(&mut self, settlement: Settlement) -> Settlement {
        self.outstanding = self.outstanding.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(settlement.bytes);
        settlement
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn ack_handle_settles_once_and_releases_on_drop() {
        let mut window = AckWindow::new();
        window.put(Bytes::from_static(b"one"), None).ack_handle.accept();
        drop(window.put(Bytes::new(), None));
        assert_eq!(window.settled().await, Settlement { number: 0, bytes: 3, accepted: true, is_refused: false });
        assert_eq!(window.settled().await, Settlement { number: 1, bytes: 0, accepted: false, is_refused: false });
        assert!(window.receiver.try_recv().is_err());
    }

    #[tokio::test]
    async fn window_enforces_message_limit() {
        let mut window = AckWindow::new();
        let mut unsettled = Vec::new();
        for _ in 0..limits::UNSETTLED_MAX {
            assert!(!window.is_full());
            unsettled.push(window.put(Bytes::new(), None));
        }
        assert!(window.is_full());
        unsettled.remove(0).ack_handle.accept();
        window.settled().await;
        assert!(!window.is_full());
        // The channel has capacity to settle every outstanding handle.
        drop(unsettled);
        for _ in 1..limits::UNSETTLED_MAX {
            assert!(!window.settled().await.accepted);
        }
    }

    #[tokio::test]
    async fn window_enforces_byte_limit() {
        let mut window = AckWindow::new();
        let largest = Bytes::from(vec![0; limits::UPLINK_BYTES_MAX]);
        let mut unsettled = Vec::new();
        while !window.is_full() {
            unsettled.push(window.put(largest.clone(), None));
        }
        assert_eq!(unsettled.len() * limits::UPLINK_BYTES_MAX, limits::UNSETTLED_BYTES_MAX);
        unsettled.remove(0).ack_handle.accept();
        window.settled().await;
        assert!(!window.is_full());
        // After one more byte, a message of the maximum size no longer fits.
        unsettled.push(window.put(Bytes::from_static(b"x"), None));
        assert!(window.is_full());
    }

    #[tokio::test]
    async fn reconnects_until_permanent_failure() {
        let mut attempts = 0;
        let mut subscription = Subscription::start(Resumption::default(), move |sink| {
            attempts += 1;
            async move {
                let last = attempts == 3;
                (sink, Err(if last { Failure::not_allowed("no") } else { Failure::unreachable(attempts.to_string()) }))
            }
        });
        assert_eq!(subscription.next().await.unwrap().unwrap_err().reason, "1");
        assert_eq!(subscription.next().await.unwrap().unwrap_err().reason, "2");
        assert_eq!(subscription.next().await.unwrap().unwrap_err().reason, "no");
        assert!(subscription.next().await.is_none());
    }
}
