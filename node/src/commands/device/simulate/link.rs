//! [`Link`]: between some trucks and the broker. What is said while it is lost waits, and is sent later.
use super::{fleet::Member, now_ms, truck::Said};
use crate::{NodeError, shutdown::Shutdown};
use rumqttc::{AsyncClient, ConnectionError, Event, EventLoop, MqttOptions, Packet, QoS};
use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use url::Url;

/// Messages that are sent and not acknowledged.
const IN_FLIGHT: u16 = 100;
const PORT_DEFAULT: u16 = 1883;
/// How long a link is lost, on average.
const LOST_SECONDS: f64 = 30.0;
/// Before a broker that does not answer is tried again.
const BROKER_AGAIN: Duration = Duration::from_secs(1);
/// Longest time for one message or greeting of the broker.
const ANSWER_MAX: Duration = Duration::from_secs(30);

/// A topic at a broker.
pub(super) struct Broker {
    host: String,
    port: u16,
    topic: String,
}

/// What all links do.
#[derive(Default)]
pub(super) struct Counts {
    said: AtomicU32,
    links: AtomicU32,
}

impl Counts {
    /// Messages that were said, sent or not.
    pub(super) fn said(&self) -> u32 {
        self.said.load(Relaxed)
    }

    /// Links that are there.
    pub(super) fn links(&self) -> u32 {
        self.links.load(Relaxed)
    }
}

impl Broker {
    pub(super) fn parse(url: &str) -> Result<Self, NodeError> {
        let wrong = |reason: &str| NodeError::Setting { setting: "mqtt", reason: format!("{url}: {reason}") };
        let url = Url::parse(url).map_err(|error| wrong(&error.to_string()))?;
        let topic = url.path().trim_start_matches('/');
        match url.host_str() {
            Some(host) if url.scheme() == "mqtt" && !topic.is_empty() => {
                Ok(Self { host: host.to_owned(), port: url.port().unwrap_or(PORT_DEFAULT), topic: topic.to_owned() })
            }
            _ => Err(wrong("must be mqtt://HOST/TOPIC")),
        }
    }

    /// A connection of a client with this name.
    pub(super) async fn connect(&self, name: &str) -> Result<Connection, NodeError> {
        let mut options = MqttOptions::new(name, &self.host, self.port);
        // Nothing is asked of it between messages, so nobody would answer a ping.
        options.set_keep_alive(Duration::ZERO).set_inflight(IN_FLIGHT);
        let (client, events) = AsyncClient::new(options, usize::from(IN_FLIGHT));
        let mut connection = Connection { client, events };
        match tokio::time::timeout(ANSWER_MAX, connection.events.poll()).await {
            Ok(Ok(_)) => Ok(connection),
            Ok(Err(error)) => Err(self.failed(&error)),
            Err(_) => Err(self.failed(&ConnectionError::NetworkTimeout)),
        }
    }

    /// Sends these to the topic, and waits until the broker has all.
    pub(super) async fn send(
        &self,
        connection: &mut Connection,
        messages: impl Iterator<Item = &String>,
    ) -> Result<(), NodeError> {
        connection.send(&self.topic, messages).await.map_err(|error| self.failed(&error))
    }

    fn failed(&self, error: &ConnectionError) -> NodeError {
        let reason = format!("the broker at {}:{} cannot be reached: {error}", self.host, self.port);
        NodeError::Setting { setting: "mqtt", reason }
    }
}

/// A connection to the broker. It ends without a word when it is dropped, as lost ones do.
pub(super) struct Connection {
    client: AsyncClient,
    events: EventLoop,
}

impl Connection {
    async fn send(&mut self, topic: &str, messages: impl Iterator<Item = &String>) -> Result<(), ConnectionError> {
        let mut missing = 0_usize;
        for message in messages {
            // There is room for as many as may be in flight.
            if self.client.try_publish(topic, QoS::AtLeastOnce, false, message.as_bytes()).is_ok() {
                missing += 1;
            }
        }
        while missing > 0 {
            let event = tokio::time::timeout(ANSWER_MAX, self.events.poll()).await;
            if let Event::Incoming(Packet::PubAck(_)) = event.unwrap_or(Err(ConnectionError::NetworkTimeout))? {
                missing -= 1;
            }
        }
        Ok(())
    }
}

/// Some trucks that share a connection.
pub(super) struct Link {
    name: String,
    members: Vec<Member>,
    period: Duration,
    /// Part of the time for which it is lost.
    lost: f64,
    waiting: VecDeque<String>,
}

impl Link {
    pub(super) fn new(name: String, members: Vec<Member>, period: Duration, lost_percent: u8) -> Self {
        Self { name, members, period, lost: f64::from(lost_percent) / 100.0, waiting: VecDeque::new() }
    }

    /// Lets the trucks speak one after the other until the end, and sends all that they said.
    pub(super) async fn run(mut self, broker: Arc<Broker>, counts: Arc<Counts>, shutdown: Shutdown) {
        let step = self.period.div_f64(self.members.len() as f64);
        let mut connection = None;
        let mut back_at = Instant::now();
        let mut next = Instant::now() + step.mul_f64(rand::random());
        for turn in 0_usize.. {
            tokio::select! {
                () = tokio::time::sleep_until(next.into()) => {}
                () = shutdown.begun() => break,
            }
            next += step;
            let turn = turn % self.members.len();
            if let Some(message) = self.members.get_mut(turn).and_then(|member| member.speak(self.period)) {
                self.waiting.push_back(message);
                counts.said.fetch_add(1, Relaxed);
            }
            if connection.is_some() && rand::random_bool(self.chance_of_loss(step)) {
                connection = None;
                counts.links.fetch_sub(1, Relaxed);
                back_at = Instant::now() + Duration::from_secs_f64(LOST_SECONDS * rand::random_range(0.5..1.5));
            }
            if Instant::now() >= back_at && self.bring(&broker, &mut connection, &counts).await.is_err() {
                back_at = Instant::now() + BROKER_AGAIN;
            }
        }
        while self.bring(&broker, &mut connection, &counts).await.is_err() {
            tokio::time::sleep(BROKER_AGAIN).await;
        }
    }

    /// Chance that it is lost within this time.
    fn chance_of_loss(&self, step: Duration) -> f64 {
        (self.lost / (1.0 - self.lost) * step.as_secs_f64() / LOST_SECONDS).min(1.0)
    }

    /// Sends what waits. After a failure all of the last batch goes again: a message counts once, however often it comes.
    async fn bring(&mut self, broker: &Broker, connection: &mut Option<Connection>, counts: &Counts) -> Result<(), ()> {
        let open = match connection {
            Some(open) => open,
            None => {
                let opened = broker.connect(&self.name).await.map_err(|_| ())?;
                counts.links.fetch_add(1, Relaxed);
                connection.insert(opened)
            }
        };
        while !self.waiting.is_empty() {
            let batch = self.waiting.len().min(usize::from(IN_FLIGHT));
            if broker.send(open, self.waiting.range(..batch)).await.is_err() {
                *connection = None;
                counts.links.fetch_sub(1, Relaxed);
                return Err(());
            }
            self.waiting.drain(..batch);
        }
        Ok(())
    }
}

impl Member {
    /// What the truck says now, signed.
    fn speak(&mut self, elapsed: Duration) -> Option<String> {
        let now_ms = now_ms();
        let (payload, mapping) = match self.truck.say(elapsed, now_ms) {
            Said::Position(payload) => (payload, self.mappings.position),
            Said::Climate(payload) => (payload, self.mappings.climate),
        };
        let message = self.device.message((1, now_ms), now_ms, mapping, payload.as_bytes()).ok()?;
        Some(pervade_client::message_json(&message))
    }
}
