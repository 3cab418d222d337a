//! An unreliable connection between a group of trucks and the broker. Messages are queued during an outage and sent
//! afterward.
use super::{fleet::SimulatedDevice, now_ms, truck::TruckPayload};
use pervade_node::{NodeError, shutdown::Shutdown};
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

/// The maximum number of unacknowledged messages.
const IN_FLIGHT: u16 = 100;
const PORT_DEFAULT: u16 = 1883;
/// The average duration of an outage.
const OUTAGE_SECONDS: f64 = 30.0;
/// The delay before reconnecting to an unreachable broker.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// The timeout for connecting and for each acknowledgment.
const BROKER_TIMEOUT: Duration = Duration::from_secs(30);

/// An MQTT broker and a topic on it.
pub(super) struct Broker {
    host: String,
    port: u16,
    topic: String,
}

/// The counters shared by all links.
#[derive(Default)]
pub(super) struct Counts {
    generated: AtomicU32,
    links: AtomicU32,
}

impl Counts {
    /// Returns the number of generated messages, whether sent or not.
    pub(super) fn generated(&self) -> u32 {
        self.generated.load(Relaxed)
    }

    /// Returns the number of connected links.
    pub(super) fn links(&self) -> u32 {
        self.links.load(Relaxed)
    }
}

impl Broker {
    pub(super) fn parse(url: &str) -> Result<Self, NodeError> {
        let invalid = |reason: &str| NodeError::Setting { setting: "mqtt", reason: format!("{url}: {reason}") };
        let url = Url::parse(url).map_err(|error| invalid(&error.to_string()))?;
        let topic = url.path().trim_start_matches('/');
        match url.host_str() {
            Some(host) if url.scheme() == "mqtt" && !topic.is_empty() => {
                Ok(Self { host: host.to_owned(), port: url.port().unwrap_or(PORT_DEFAULT), topic: topic.to_owned() })
            }
            _ => Err(invalid("must be mqtt://HOST/TOPIC")),
        }
    }

    /// Connects with the given client ID.
    pub(super) async fn connect(&self, name: &str) -> Result<Connection, NodeError> {
        let mut options = MqttOptions::new(name, &self.host, self.port);
        // The event loop is not polled between messages, so keep-alive pings would go unhandled.
        options.set_keep_alive(Duration::ZERO).set_inflight(IN_FLIGHT);
        let (client, events) = AsyncClient::new(options, usize::from(IN_FLIGHT));
        let mut connection = Connection { client, events };
        match tokio::time::timeout(BROKER_TIMEOUT, connection.events.poll()).await {
            Ok(Ok(_)) => Ok(connection),
            Ok(Err(error)) => Err(self.failed(&error)),
            Err(_) => Err(self.failed(&ConnectionError::NetworkTimeout)),
        }
    }

    /// Publishes the messages to the topic and waits until the broker has acknowledged all of them.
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

/// A connection to the broker. Dropping it closes the socket without a DISCONNECT, like a real outage.
pub(super) struct Connection {
    client: AsyncClient,
    events: EventLoop,
}

impl Connection {
    async fn send(&mut self, topic: &str, messages: impl Iterator<Item = &String>) -> Result<(), ConnectionError> {
        let mut missing = 0_usize;
        for message in messages {
            // The channel has capacity for all in-flight messages.
            if self.client.try_publish(topic, QoS::AtLeastOnce, false, message.as_bytes()).is_ok() {
                missing += 1;
            }
        }
        while missing > 0 {
            let event = tokio::time::timeout(BROKER_TIMEOUT, self.events.poll()).await;
            if let Event::Incoming(Packet::PubAck(_)) = event.unwrap_or(Err(ConnectionError::NetworkTimeout))? {
                missing -= 1;
            }
        }
        Ok(())
    }
}

/// A group of trucks that share one connection.
pub(super) struct Uplink {
    name: String,
    members: Vec<SimulatedDevice>,
    period: Duration,
    /// The fraction of the time that the link is down.
    lost: f64,
    waiting: VecDeque<String>,
}

impl Uplink {
    pub(super) fn new(name: String, members: Vec<SimulatedDevice>, period: Duration, lost_percent: u8) -> Self {
        Self { name, members, period, lost: f64::from(lost_percent) / 100.0, waiting: VecDeque::new() }
    }

    /// Publishes for each truck in turn until shutdown, and then sends the remaining queue.
    pub(super) async fn run(mut self, broker: Arc<Broker>, counts: Arc<Counts>, shutdown: Shutdown) {
        let step = self.period.div_f64(self.members.len() as f64);
        let mut connection = None;
        let mut reconnect_at = Instant::now();
        let mut next = Instant::now() + step.mul_f64(rand::random());
        for index in 0_usize.. {
            tokio::select! {
                () = tokio::time::sleep_until(next.into()) => {}
                () = shutdown.triggered() => break,
            }
            next += step;
            let index = index % self.members.len();
            if let Some(message) = self.members.get_mut(index).and_then(|member| member.next_message(self.period)) {
                self.waiting.push_back(message);
                counts.generated.fetch_add(1, Relaxed);
            }
            if connection.is_some() && rand::random_bool(self.chance_of_loss(step)) {
                connection = None;
                counts.links.fetch_sub(1, Relaxed);
                reconnect_at = Instant::now() + Duration::from_secs_f64(OUTAGE_SECONDS * rand::random_range(0.5..1.5));
            }
            if Instant::now() >= reconnect_at && self.flush(&broker, &mut connection, &counts).await.is_err() {
                reconnect_at = Instant::now() + RECONNECT_DELAY;
            }
        }
        while self.flush(&broker, &mut connection, &counts).await.is_err() {
            tokio::time::sleep(RECONNECT_DELAY).await;
        }
    }

    /// Returns the probability that an outage starts within `step`.
    fn chance_of_loss(&self, step: Duration) -> f64 {
        (self.lost / (1.0 - self.lost) * step.as_secs_f64() / OUTAGE_SECONDS).min(1.0)
    }

    /// Sends the queued messages. After a failure, the whole last batch is resent. That is safe because the chain
    /// ignores duplicates.
    async fn flush(&mut self, broker: &Broker, connection: &mut Option<Connection>, counts: &Counts) -> Result<(), ()> {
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

impl SimulatedDevice {
    /// Returns the truck's next signed message.
    fn next_message(&mut self, elapsed: Duration) -> Option<String> {
        let now_ms = now_ms();
        let (payload, mapping) = match self.truck.next_payload(elapsed, now_ms) {
            TruckPayload::Position(payload) => (payload, self.mappings.position),
            TruckPayload::Climate(payload) => (payload, self.mappings.climate),
        };
        let message = self
            .device
            .message(
                pervade_client::MessageNumber { generation: 1, sequence: now_ms },
                now_ms,
                mapping,
                payload.as_bytes(),
            )
            .ok()?;
        Some(pervade_client::message_json(&message))
    }
}
