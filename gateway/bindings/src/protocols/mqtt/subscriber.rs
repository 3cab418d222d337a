//! The event loop of an MQTT subscription for a single thing, a fleet or Sparkplug edge nodes.
use super::{
    connection::MqttConnection,
    packets::{Incoming, MqttMessage},
    route::{Route, RoutedMessage},
};
use crate::{
    error::Failure,
    identity::{Identity, MessageId},
    subscription::{AckWindow, InboundMessage, Settlement, SubscriptionSink},
};
use std::{collections::VecDeque, convert::Infallible, time::Duration};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep_until};

/// The number of pings without any incoming packet after which the connection is considered lost.
const MISSED_PINGS_MAX: u32 = 2;
/// Mosquitto's default queue length for an offline client. Further messages are dropped silently.
const DEFAULT_QUEUE_LENGTH: usize = 1_000;
const QUEUE_FULL_WARNING: &str = "broker had queued at least 1,000 messages; if its limit is still this default, it \
    has dropped later ones, so increase max_queued_messages";
/// The silence after which the queue of a session without subscriptions counts as empty, if a ping then finds nothing
/// on its way. MQTT does not say where a queue ends.
const DRAIN_SILENCE: Duration = Duration::from_millis(500);

/// One connection of a subscription.
pub(super) struct Subscriber<'a> {
    connection: MqttConnection,
    route: Route<'a>,
    sink: &'a mut SubscriptionSink,
    window: AckWindow,
    unsettled: AckQueue,
    /// Each message has the packet ID to acknowledge once it and all earlier messages are settled.
    waiting: VecDeque<(RoutedMessage, u16)>,
    /// The identity of the next waiting message.
    identity: Identity,
    pings: Interval,
    pinged_at: Instant,
    missed_pings: u32,
    received_at: Instant,
    /// The time of the last message or acknowledgment.
    active_at: Instant,
    /// The number of messages that have preceded the first SUBACK.
    queued: usize,
    /// The number of topics that the broker has granted.
    granted: usize,
    is_draining: bool,
    /// Whether the session that is being drained has turned out to serve another topic.
    is_superseded: bool,
}

impl<'a> Subscriber<'a> {
    pub(super) fn new(connection: MqttConnection, route: Route<'a>, sink: &'a mut SubscriptionSink) -> Self {
        let now = Instant::now();
        let ping_interval = connection.terms().ping_interval();
        let mut pings = interval_at(now + ping_interval, ping_interval);
        pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            connection,
            route,
            sink,
            window: AckWindow::new(),
            unsettled: AckQueue::default(),
            waiting: VecDeque::new(),
            identity: Identity::default(),
            pings,
            pinged_at: now,
            missed_pings: 0,
            received_at: now,
            active_at: now,
            queued: 0,
            granted: 0,
            is_draining: false,
            is_superseded: false,
        }
    }

    /// Delivers messages until the connection fails. The caller has sent SUBSCRIBE but has not yet received SUBACK.
    pub(super) async fn run(mut self) -> Result<Infallible, Failure> {
        loop {
            self.step().await?;
        }
    }

    /// Unsubscribes, and delivers the messages that the session has queued. Returns `false` if the rest of its queue
    /// belongs to another subscription.
    pub(super) async fn drain(mut self) -> Result<bool, Failure> {
        self.is_draining = true;
        for topic in self.route.topics() {
            self.connection.unsubscribe(topic).await?;
        }

        // The last activity before the ping that tests whether the queue is empty.
        let mut tested = None;
        loop {
            if self.is_settled() && self.is_superseded {
                break;
            }
            if self.is_idle() && self.active_at.elapsed() >= DRAIN_SILENCE {
                if tested.replace(self.active_at) == Some(self.active_at) {
                    break;
                }
                self.connection.ping().await?;
            }
            self.step().await?;
        }
        self.connection.close().await;
        Ok(!self.is_superseded)
    }

    /// Returns whether all messages that have been read are acknowledged.
    fn is_settled(&self) -> bool {
        self.waiting.is_empty() && self.unsettled.0.is_empty()
    }

    fn is_idle(&self) -> bool {
        self.is_settled() && !self.connection.awaits_response()
    }

    fn can_read(&self) -> bool {
        self.waiting.is_empty() && !self.window.is_full() && !self.is_superseded
    }

    /// Waits for one event and handles it.
    async fn step(&mut self) -> Result<(), Failure> {
        let has_room = !self.window.is_full();
        let can_read = self.can_read();
        let awaits_silence = self.is_draining && self.is_idle();
        let silent_at = self.active_at + DRAIN_SILENCE;
        tokio::select! {
            incoming = self.connection.next(), if can_read => self.receive_all(incoming).await,
            permit = self.sink.reserve(), if !self.waiting.is_empty() && has_room => {
                let permit = permit?;
                if let Some(message) = self.next_message() {
                    permit.send(Ok(message));
                }
                Ok(())
            }
            first = self.window.settled() => self.acknowledge(first).await,
            _ = self.pings.tick() => self.keep_alive(can_read).await,
            () = async { sleep_until(silent_at).await }, if awaits_silence => Ok(()),
        }
    }

    /// Handles a packet and those that have arrived with it, for as long as their messages can be passed on at once.
    async fn receive_all(&mut self, first: Result<Incoming, Failure>) -> Result<(), Failure> {
        self.received_at = Instant::now();
        self.missed_pings = 0;
        let mut next = Some(first);
        while let Some(incoming) = next {
            // Another connection may well work, so a packet that cannot be read does not end the subscription.
            self.receive(incoming.map_err(|failure| Failure { transient: true, ..failure })?).await?;
            while !self.waiting.is_empty()
                && !self.window.is_full()
                && let Some(permit) = self.sink.try_reserve()
                && let Some(message) = self.next_message()
            {
                permit.send(Ok(message));
            }
            next = if self.can_read() { self.connection.next_buffered().transpose() } else { None };
        }
        Ok(())
    }

    async fn receive(&mut self, incoming: Incoming) -> Result<(), Failure> {
        match incoming {
            Incoming::MqttMessage(message) if self.is_draining && self.route.is_foreign(&message.topic) => {
                self.is_superseded = true;
            }
            Incoming::MqttMessage(message) => self.route_message(message).await?,
            // MQTT cannot hand a message back, and would deliver this one again without end.
            Incoming::TooLarge { id, topic } => {
                self.active_at = self.received_at;
                self.route.report_discarded(topic, self.sink);
                self.connection.acknowledge(&[id]).await?;
            }
            Incoming::Subscribed { .. } => {
                self.granted = self.granted.saturating_add(1);
                self.sink.set_established(self.granted >= self.route.topics().len());
            }
            Incoming::Rejected(reason) => return Err(self.route.rejection(self.granted, &reason)),
            // Everything that the broker had before the ping has been read, however far behind the gateway is.
            Incoming::Pong if !self.connection.awaits_response() => {
                let deaths = self.route.expire(&mut self.connection, self.pinged_at.into_std(), self.sink).await?;
                self.identity =
                    Identity { connection: self.sink.connection, id: MessageId::AtMostOnce, is_redelivered: false };
                self.waiting = deaths.into_iter().map(|death| (death, 0)).collect();
            }
            _ => {}
        }
        Ok(())
    }

    /// Converts one message from the broker into device messages. If there are none, it is acknowledged immediately.
    async fn route_message(&mut self, message: MqttMessage) -> Result<(), Failure> {
        self.active_at = self.received_at;
        if self.granted == 0 {
            self.queued = self.queued.saturating_add(1);
            self.sink.loss = self.sink.loss.or((self.queued == DEFAULT_QUEUE_LENGTH).then_some(QUEUE_FULL_WARNING));
        }
        let packet_id = message.id;
        let id = match packet_id {
            0 => MessageId::AtMostOnce,
            id => MessageId::Packet { id, is_continued: false },
        };
        self.identity = Identity { connection: self.sink.connection, id, is_redelivered: message.dup };

        let routed = self.route.handle_message(&mut self.connection, message, self.sink).await?;
        self.waiting.extend(routed.into_iter().map(|routed| (routed, 0)));
        match self.waiting.back_mut() {
            Some((_, last)) => *last = packet_id,
            None => self.connection.acknowledge(&[packet_id]).await?,
        }
        Ok(())
    }

    /// Moves the next waiting message into the window.
    fn next_message(&mut self) -> Option<InboundMessage> {
        let (routed, id) = self.waiting.pop_front()?;
        let RoutedMessage { body, content_type, delivery, topic, variables, presence, fault } = routed;
        self.unsettled.0.push_back((id, false));
        let identity = self.identity;
        if let MessageId::Packet { is_continued, .. } = &mut self.identity.id {
            *is_continued = true;
        }
        let loss = self.sink.loss.take();
        let message = self.window.put(body, content_type);
        Some(InboundMessage { delivery, identity, topic, variables, presence, loss, fault, ..message })
    }

    /// Acknowledges all settled messages in a single write, because one commit settles many.
    async fn acknowledge(&mut self, first: Settlement) -> Result<(), Failure> {
        let mut next = Some(first);
        let mut ids = Vec::new();
        while let Some(settlement) = next.filter(|settlement| settlement.accepted) {
            self.unsettled.settle(settlement.number, &mut ids);
            next = self.window.try_settled();
        }
        self.connection.acknowledge(&ids).await?;
        self.active_at = Instant::now();
        if next.is_some() {
            return Err(Failure::unreachable("message was released without acknowledgment; reconnecting"));
        }
        Ok(())
    }

    async fn keep_alive(&mut self, is_reading: bool) -> Result<(), Failure> {
        // A connection that is not being read cannot show its pongs, so those pings do not count.
        self.missed_pings = if is_reading { self.missed_pings.saturating_add(1) } else { 0 };
        if self.missed_pings > MISSED_PINGS_MAX {
            let seconds = self.received_at.elapsed().as_secs();
            return Err(Failure::unreachable(format!("broker silent for {seconds} s")));
        }
        self.pinged_at = Instant::now();
        self.connection.ping().await
    }
}

/// The packet IDs of delivered messages, oldest first, each with whether it is settled. The second field is the number
/// of the oldest message.
///
/// Messages must be acknowledged in the order of their arrival (MQTT 5, section 4.6).
#[derive(Default)]
struct AckQueue(VecDeque<(u16, bool)>, u64);

impl AckQueue {
    /// Settles the message with the given number, and adds the packet IDs that can now be acknowledged to `ids`.
    fn settle(&mut self, number: u64, ids: &mut Vec<u16>) {
        let index = usize::try_from(number.saturating_sub(self.1)).unwrap_or(usize::MAX);
        if let Some((_, settled)) = self.0.get_mut(index) {
            *settled = true;
        }
        while let Some((id, true)) = self.0.front().copied() {
            self.0.pop_front();
            self.1 = self.1.saturating_add(1);
            ids.push(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settle(queue: &mut AckQueue, number: u64) -> Vec<u16> {
        let mut ids = Vec::new();
        queue.settle(number, &mut ids);
        ids
    }

    #[test]
    fn acknowledges_in_arrival_order() {
        let mut unsettled = AckQueue(VecDeque::from([(7, false), (9, false), (8, false)]), 0);
        assert!(settle(&mut unsettled, 1).is_empty());
        assert_eq!(settle(&mut unsettled, 0), [7, 9]);
        unsettled.0.push_back((10, false));
        assert!(settle(&mut unsettled, 3).is_empty());
        assert!(settle(&mut unsettled, 3).is_empty());
        assert_eq!(settle(&mut unsettled, 2), [8, 10]);
        assert!(settle(&mut unsettled, 77).is_empty());
    }
}
