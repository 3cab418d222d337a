//! The third-party message brokers between devices and gateways.
use super::{Mosquitto, RabbitMq};
use serde_json::{Value, json};
use std::path::Path;

/// The broker's host name in Thing Descriptions and gateway configurations.
pub const BROKER_HOST: &str = "broker.test";

/// The protocol that devices and gateways use to connect to their broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum BrokerProtocol {
    /// MQTT, with Mosquitto
    Mqtt,
    /// AMQP, with RabbitMQ
    Amqp,
}

impl BrokerProtocol {
    /// Returns the URL scheme.
    pub fn scheme(self) -> &'static str {
        match self {
            Self::Mqtt => "mqtt",
            Self::Amqp => "amqp",
        }
    }

    /// Returns a form that subscribes a gateway to a topic, or to the queue of that name, on the broker at `port`.
    pub fn form(self, port: u16, topic: &str) -> Value {
        match self {
            Self::Mqtt => json!({ "href": format!("mqtt://{BROKER_HOST}:{port}/{topic}"), "op": "subscribeevent" }),
            Self::Amqp => json!({
                "href": format!("amqp://{BROKER_HOST}:{port}/"), "amqv:queue": topic, "op": "subscribeevent"
            }),
        }
    }
}

/// A real broker with persistent storage, running as a child process. It is killed when dropped.
#[derive(Debug)]
pub enum Broker {
    /// The MQTT broker.
    Mosquitto(Mosquitto),
    /// The AMQP broker.
    RabbitMq(RabbitMq),
}

impl Broker {
    /// Starts a broker that stores its files in `dir`.
    ///
    /// # Errors
    /// Returns an error if the broker is not installed or does not accept connections.
    pub async fn start(protocol: BrokerProtocol, dir: &Path) -> eyre::Result<Self> {
        std::fs::create_dir_all(dir)?;
        Ok(match protocol {
            BrokerProtocol::Mqtt => Self::Mosquitto(Mosquitto::start(dir)?),
            BrokerProtocol::Amqp => Self::RabbitMq(RabbitMq::start(dir).await?),
        })
    }

    /// Returns the broker's port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        match self {
            Self::Mosquitto(broker) => broker.port,
            Self::RabbitMq(broker) => broker.port,
        }
    }

    /// Stops the broker gracefully and starts it again.
    ///
    /// # Errors
    /// Returns an error if the broker fails to restart.
    pub async fn restart(&mut self) -> eyre::Result<()> {
        match self {
            Self::Mosquitto(broker) => broker.restart(),
            Self::RabbitMq(broker) => broker.restart().await,
        }
    }

    /// Publishes messages as a device would, and waits until the broker has acknowledged them.
    ///
    /// # Errors
    /// Returns an error if the broker does not acknowledge a message.
    pub async fn publish(&self, topic: &str, messages: Vec<Vec<u8>>) -> eyre::Result<()> {
        match self {
            Self::Mosquitto(broker) => broker.publish(topic, messages).await,
            Self::RabbitMq(broker) => broker.publish(topic, messages).await,
        }
    }
}
