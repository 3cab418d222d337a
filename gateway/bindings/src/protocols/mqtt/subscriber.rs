//! The event loop of an MQTT subscription for a single thing, a fleet or Sparkplug edge nodes.
use super::{
    connection::MqttConnection,
    packets::{Incoming, MqttMessage},
    route::{Route, RoutedMessage},
};
use crate::{
    error::Failure,
    identity::{Identity, MessageId},
    subscription::{AckWindow, InboundMessage, SubscriptionSink},
};
use futures_util::FutureExt;
use std::{collections::VecDeque, convert::Infallible};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

/// The number of pings without any incoming packet after which the connection is considered lost.
const MISSED_PINGS_MAX: u32 = 2;
/// Mosquitto's default queue length for an offline client. Further messages are dropped silently.
const DEFAULT_QUEUE_LENGTH: usize = 1_000;
const QUEUE_FULL_WARNING: &str = "broker had queued at least 1,000 messages; if its limit is still this default, it \
    has dropped later ones, so increase max_queued_messages";

/// Delivers messages until the connection fails. The caller has sent SUBSCRIBE but has not yet received SUBACK.
pub(super) async fn run(
    mut connection: MqttConnection,
    route: Route<'_>,
    sink: &mut SubscriptionSink,
) -> Result<Infallible, Failure> {
    let mut window = AckWindow::new();
    let mut unsettled = AckQueue::default();
    // Each message has the packet ID to acknowledge once it and all earlier messages are settled.
    let mut waiting: VecDeque<(RoutedMessage, u16)> = VecDeque::new();
    let ping_interval = connection.terms().ping_interval();
    let mut pings = interval_at(Instant::now() + ping_interval, ping_interval);
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last_received = Instant::now();
    let mut missed_pings = 0_u32;
    let mut queued = 0_usize;
    let mut granted = 0_usize;
    // The identity of the next waiting message.
    let mut identity = Identity::default();

    loop {
        let can_read = waiting.is_empty() && !window.is_full();
        tokio::select! {
            incoming = connection.next(), if can_read => {
                last_received = Instant::now();
                missed_pings = 0;
                match incoming? {
                    Incoming::MqttMessage(message) => {
                        if granted == 0 {
                            queued = queued.saturating_add(1);
                            sink.loss = sink.loss.or((queued == DEFAULT_QUEUE_LENGTH).then_some(QUEUE_FULL_WARNING));
                        }
                        let id = match message.id {
                            0 => MessageId::AtMostOnce,
                            id => MessageId::Packet { id, is_continued: false },
                        };
                        identity = Identity { connection: sink.connection, id, is_redelivered: message.dup };
                        waiting = route_message(&mut connection, &route, message, sink).await?;
                    }
                    // MQTT cannot hand a message back, and would deliver this one again without end.
                    Incoming::TooLarge { id, topic } => {
                        route.report_discarded(topic, sink);
                        connection.acknowledge(&[id]).await?;
                    }
                    Incoming::Subscribed { .. } => {
                        granted = granted.saturating_add(1);
                        sink.set_established(granted >= route.topics().len());
                    }
                    Incoming::Rejected(reason) => return Err(route.rejection(granted, &reason)),
                    _ => {}
                }
            }
            permit = sink.reserve(), if !waiting.is_empty() && !window.is_full() => {
                let permit = permit?;
                if let Some((RoutedMessage { body, content_type, delivery, topic, variables, presence, fault }, id)) = waiting.pop_front() {
                    unsettled.0.push_back((id, false));
                    let loss = sink.loss.take();
                    let message = window.put(body, content_type);
                    permit.send(Ok(InboundMessage { delivery, identity, topic, variables, presence, loss, fault, ..message }));
                    if let MessageId::Packet { is_continued, .. } = &mut identity.id {
                        *is_continued = true;
                    }
                }
            }
            first = window.settled() => {
                // One commit settles many messages, so acknowledge them in a single write.
                let mut next = Some(first);
                let mut ids = Vec::new();
                while let Some(settlement) = next.filter(|settlement| settlement.accepted) {
                    ids.extend(unsettled.settle(settlement.number));
                    next = window.settled().now_or_never();
                }
                connection.acknowledge(&ids).await?;
                if next.is_some() {
                    return Err(Failure::unreachable("message was released without acknowledgment; reconnecting"));
                }
            }
            _ = pings.tick() => {
                // A connection that is not being read cannot show its pongs, so those pings do not count.
                missed_pings = if can_read { missed_pings.saturating_add(1) } else { 0 };
                if missed_pings > MISSED_PINGS_MAX {
                    return Err(Failure::unreachable(format!("broker silent for {} s", last_received.elapsed().as_secs())));
                }
                connection.ping().await?;
            }
        }
    }
}

/// Converts one message from the broker into device messages. If there are none, it is acknowledged immediately.
async fn route_message(
    connection: &mut MqttConnection,
    route: &Route<'_>,
    message: MqttMessage,
    sink: &mut SubscriptionSink,
) -> Result<VecDeque<(RoutedMessage, u16)>, Failure> {
    let id = message.id;
    let routed = route.handle_message(connection, message, sink).await?;
    let mut messages: VecDeque<_> = routed.into_iter().map(|routed| (routed, 0)).collect();
    match messages.back_mut() {
        Some((_, last)) => *last = id,
        None => connection.acknowledge(&[id]).await?,
    }
    Ok(messages)
}

/// The packet IDs of delivered messages, oldest first, each with whether it is settled. The second field is the number
/// of the oldest message.
///
/// Messages must be acknowledged in the order of their arrival (MQTT 5, section 4.6).
#[derive(Default)]
struct AckQueue(VecDeque<(u16, bool)>, u64);

impl AckQueue {
    /// Settles the message with the given number and returns the packet IDs that can now be acknowledged.
    fn settle(&mut self, number: u64) -> Vec<u16> {
        let index = usize::try_from(number.saturating_sub(self.1)).unwrap_or(usize::MAX);
        if let Some((_, settled)) = self.0.get_mut(index) {
            *settled = true;
        }
        let mut ids = Vec::new();
        while let Some((id, true)) = self.0.front().copied() {
            self.0.pop_front();
            self.1 = self.1.saturating_add(1);
            ids.push(id);
        }
        ids
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledges_in_arrival_order() {
        let mut unsettled = AckQueue(VecDeque::from([(7, false), (9, false), (8, false)]), 0);
        assert!(unsettled.settle(1).is_empty());
        assert_eq!(unsettled.settle(0), [7, 9]);
        unsettled.0.push_back((10, false));
        assert!(unsettled.settle(3).is_empty());
        assert!(unsettled.settle(3).is_empty());
        assert_eq!(unsettled.settle(2), [8, 10]);
        assert!(unsettled.settle(77).is_empty());
    }
}
