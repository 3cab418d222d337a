//! One connection of a subscription: to a thing's topic, to those of a fleet, or to those of Sparkplug.
use super::{
    connection::Connection,
    packets::{Incoming, KEEP_ALIVE_SECONDS, Post},
    route::{Route, Routed},
};
use crate::{
    error::Failure,
    limits,
    subscription::{Line, Message, Window},
};
use futures_util::FutureExt;
use std::{collections::VecDeque, convert::Infallible, time::Duration};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

/// Pings without an answer of any kind, after which a link is taken for lost.
const QUIET_PINGS_MAX: u32 = 2;
/// Messages that mosquitto keeps for a client that is away, unless it is told otherwise. It drops the rest without a word.
const USUAL_QUEUE_LENGTH: usize = 1_000;
const QUEUE_WAS_FULL: &str = "the broker had queued 1,000 messages, the usual limit, and may have dropped later ones: \
    see that max_queued_messages is higher";

/// Hands messages over until the connection fails. It has subscribed, and the broker has not confirmed that yet.
pub(super) async fn run(mut connection: Connection, route: Route<'_>, line: &mut Line) -> Result<Infallible, Failure> {
    let outlet = line.outlet();
    let mut window = Window::new();
    let mut unsettled = Unsettled::default();
    // With the id that is acknowledged when the message, and all before it, are settled.
    let mut waiting: VecDeque<(Routed, u16)> = VecDeque::new();
    let between = Duration::from_secs(u64::from(KEEP_ALIVE_SECONDS) / 2);
    let mut pings = interval_at(Instant::now() + between, between);
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut heard, mut quiet, mut queued) = (Instant::now(), 0_u32, 0_usize);
    loop {
        let reads = waiting.is_empty() && !window.is_full();
        tokio::select! {
            incoming = connection.next(), if reads => {
                (heard, quiet) = (Instant::now(), 0);
                match incoming? {
                    Incoming::Post(post) => {
                        if !line.established {
                            queued = queued.saturating_add(1);
                            line.loss = line.loss.or((queued == USUAL_QUEUE_LENGTH).then_some(QUEUE_WAS_FULL));
                        }
                        waiting = take(&mut connection, &route, post, line).await?;
                    }
                    // It would come again for ever, and the chain cannot take it.
                    Incoming::TooLarge { id } => {
                        line.complain(Failure::too_large_for(route.payload_bytes_max()));
                        connection.acknowledge(&[id]).await?;
                    }
                    Incoming::Subscribed => line.established = true,
                    Incoming::Refused(reason) => return Err(Failure::refused_by_broker(&reason)),
                    _ => {}
                }
            }
            room = outlet.room(), if !waiting.is_empty() && !window.is_full() => {
                let room = room?;
                if let Some((Routed { body, content_type, delivery, variables, is_death }, id)) = waiting.pop_front() {
                    unsettled.0.push_back((id, false));
                    let loss = line.loss.take();
                    room.send(Ok(Message { delivery, variables, is_death, loss, ..window.put(body, content_type) }));
                }
            }
            first = window.settled() => {
                // A block settles many at once: one write for all.
                let (mut next, mut ids) = (Some(first), Vec::new());
                while let Some(settlement) = next.filter(|settlement| settlement.accepted) {
                    ids.extend(unsettled.settle(settlement.number));
                    next = window.settled().now_or_never();
                }
                connection.acknowledge(&ids).await?;
                if next.is_some() {
                    return Err(Failure::unreachable("a message was given back: the session begins anew"));
                }
            }
            _ = pings.tick() => {
                quiet = if reads { quiet.saturating_add(1) } else { 0 };
                if quiet > QUIET_PINGS_MAX {
                    return Err(Failure::unreachable(format!("nothing heard for {} s", heard.elapsed().as_secs())));
                }
                connection.ping().await?;
            }
        }
    }
}

/// The messages that come of one from the broker. If there are none, it is acknowledged at once.
async fn take(
    connection: &mut Connection,
    route: &Route<'_>,
    post: Post,
    line: &mut Line,
) -> Result<VecDeque<(Routed, u16)>, Failure> {
    let (id, mut messages) = (post.id, VecDeque::new());
    for routed in route.take(connection, post, line).await? {
        match routed.body.len() > limits::UPLINK_BYTES_MAX {
            true => line.complain(Failure::too_large_for(limits::UPLINK_BYTES_MAX)),
            false => messages.push_back((routed, 0)),
        }
    }
    match messages.back_mut() {
        Some((_, last)) => *last = id,
        None => connection.acknowledge(&[id]).await?,
    }
    Ok(messages)
}

/// Ids of messages that are out, oldest first, and whether they are settled: they are acknowledged in the order in which they
/// came (MQTT 5, 4.6).
#[derive(Default)]
struct Unsettled(VecDeque<(u16, bool)>, u64);

impl Unsettled {
    /// Settles the message with a number; the ids that can be acknowledged now.
    fn settle(&mut self, number: u64) -> Vec<u16> {
        let place = usize::try_from(number.saturating_sub(self.1)).unwrap_or(usize::MAX);
        if let Some((_, settled)) = self.0.get_mut(place) {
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
    fn acknowledgements_keep_the_order_of_arrival() {
        let mut unsettled = Unsettled(VecDeque::from([(7, false), (9, false), (8, false)]), 0);
        assert!(unsettled.settle(1).is_empty());
        assert_eq!(unsettled.settle(0), [7, 9]);
        unsettled.0.push_back((10, false));
        assert!(unsettled.settle(3).is_empty());
        assert!(unsettled.settle(3).is_empty());
        assert_eq!(unsettled.settle(2), [8, 10]);
        assert!(unsettled.settle(77).is_empty());
    }
}
