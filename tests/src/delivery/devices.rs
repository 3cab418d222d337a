//! Simulated devices, which publish with QoS 1 or publisher confirms over a link that never fails.
use super::{
    Workload,
    checker::Published,
    testbed::{EXCHANGE, Testbed},
};
use crate::gateway::{BrokerProtocol, SimulatedDevice, now_ms, wait_until};
use alloy_primitives::{B256, hex};
use eyre::ensure;
use lapin::{
    BasicProperties, Channel, Connection, ConnectionProperties,
    options::{BasicPublishOptions, ConfirmSelectOptions},
};
use rand::{Rng, rngs::StdRng};
use rumqttc::{AsyncClient, Event, MqttOptions, Packet, QoS};
use std::time::{Duration, Instant};
use tokio::{sync::watch, task::JoinSet};

const TICK: Duration = Duration::from_millis(20);
/// The maximum number of unacknowledged MQTT messages.
const IN_FLIGHT: u16 = 100;
/// The maximum number of messages that a device sends back to back.
const BURST_MAX: usize = 4;
/// The AMQP delivery mode of a message that the broker stores on disk.
const PERSISTENT: u8 = 2;
/// The parts of 1,100,000 zero bytes as zlib data. A gateway lists this message as too large, and does not forward it.
const PROBE: [&[u8]; 3] = [&hex!("78daedc13101000000c2a0f54f6d0d0fa0"), &[0; 1_065], &hex!("803703c9d00001")];

/// The connection that all devices of a scenario share.
pub(super) struct Devices {
    count: usize,
    /// Whether each payload has a counter besides its value, as a quorum requires.
    has_counters: bool,
    signers: Vec<(SimulatedDevice, B256)>,
    connection: BrokerConnection,
}

#[expect(clippy::large_enum_variant, reason = "a run has only one")]
enum BrokerConnection {
    Mqtt { client: AsyncClient, sent: usize, acknowledged: watch::Receiver<usize>, _event_loop: JoinSet<()> },
    Amqp { channel: Channel, sent: usize, _connection: Connection },
}

impl Devices {
    pub(super) async fn connect(testbed: &Testbed) -> eyre::Result<Self> {
        let port = testbed.broker.port();
        let connection = match testbed.scenario.protocol() {
            BrokerProtocol::Mqtt => {
                let mut options = MqttOptions::new("devices", "127.0.0.1", port);
                options.set_inflight(IN_FLIGHT);
                let (client, mut events) = AsyncClient::new(options, usize::from(IN_FLIGHT));
                let (counter, acknowledged) = watch::channel(0);
                let mut event_loop = JoinSet::new();
                // The loop ends at the first error, because reconnecting could publish a message twice.
                event_loop.spawn(async move {
                    while let Ok(event) = events.poll().await {
                        if matches!(event, Event::Incoming(Packet::PubAck(_))) {
                            counter.send_modify(|count| *count += 1);
                        }
                    }
                });
                BrokerConnection::Mqtt { client, sent: 0, acknowledged, _event_loop: event_loop }
            }
            BrokerProtocol::Amqp => {
                let uri = format!("amqp://guest:guest@127.0.0.1:{port}/%2f");
                let connection = Connection::connect(&uri, ConnectionProperties::default()).await?;
                let channel = connection.create_channel().await?;
                channel.confirm_select(ConfirmSelectOptions::default()).await?;
                BrokerConnection::Amqp { channel, sent: 0, _connection: connection }
            }
        };
        let has_counters = testbed.scenario.is_quorum();
        Ok(Self { count: testbed.things.len(), has_counters, signers: testbed.signers.clone(), connection })
    }

    /// Waits until every gateway receives the messages of every device. A broker drops what is published before that.
    pub(super) async fn await_subscriptions(&mut self, testbed: &Testbed) -> eyre::Result<()> {
        let sources = if testbed.scenario.is_fleet() { 1 } else { self.count };
        let subscribed = |status: &serde_json::Value| {
            let rejections = status["rejections"].as_array().into_iter().flatten();
            rejections
                .filter(|one| {
                    one["reason"].as_str().is_some_and(|text| text.contains("zlib") || text.contains("is private"))
                })
                .count()
        };
        wait_until("the gateways' subscriptions", async || {
            testbed.check_processes().await?;
            // One source at a time, because unpacking the probes of all could starve a gateway that is still subscribing.
            let next = testbed.gateway_statuses().await.iter().map(subscribed).min().unwrap_or(sources);
            if next < sources {
                self.send(vec![(next, PROBE.concat())]).await?;
            }
            Ok(next >= sources)
        })
        .await
    }

    /// Publishes the workload at its rate. Returns the messages of each device, all of which the broker has confirmed.
    pub(super) async fn publish(
        &mut self,
        workload: Workload,
        random: &mut StdRng,
    ) -> eyre::Result<Vec<Vec<Published>>> {
        let mut published = vec![Vec::<Published>::new(); self.count];
        let started = Instant::now();
        let mut sent = 0;
        while sent < workload.messages {
            tokio::time::sleep(TICK).await;
            let due = (started.elapsed().as_secs_f64() * f64::from(workload.rate)) as usize;
            let mut batch = Vec::new();
            while sent < due.min(workload.messages) {
                let device = random.random_range(0..self.count);
                let burst = if random.random_ratio(1, 5) { random.random_range(2..=BURST_MAX) } else { 1 };
                for _ in 0..burst.min(workload.messages - sent) {
                    let value = next_value(device, published[device].len() as i64, random);
                    published[device].push(Published { value, sent_ms: now_ms() });
                    let counter = if self.has_counters { format!(r#","counter":{sent}"#) } else { String::new() };
                    let mut payload = format!(r#"{{"value":{value}{counter}}}"#);
                    if let Some((signer, mapping)) = self.signers.get(device) {
                        let sequence = published[device].len() as u64;
                        payload = signer.signed_json(sequence, now_ms(), *mapping, payload.as_bytes()).to_string();
                    }
                    batch.push((device, payload.into_bytes()));
                    sent += 1;
                }
            }
            self.send(batch).await?;
        }
        Ok(published)
    }

    /// Publishes the payloads of devices in order, and waits until the broker has confirmed them.
    async fn send(&mut self, messages: Vec<(usize, Vec<u8>)>) -> eyre::Result<()> {
        match &mut self.connection {
            BrokerConnection::Mqtt { client, sent, acknowledged, .. } => {
                for (device, payload) in messages {
                    client.publish(format!("device/{device}"), QoS::AtLeastOnce, false, payload).await?;
                    *sent += 1;
                }
                acknowledged.wait_for(|count| count == sent).await?;
            }
            BrokerConnection::Amqp { channel, sent, .. } => {
                let mut confirms = Vec::new();
                for (device, payload) in messages {
                    let key = device.to_string();
                    let options = BasicPublishOptions::default();
                    let properties = BasicProperties::default().with_delivery_mode(PERSISTENT);
                    *sent += 1;
                    let properties = match has_message_ids(device) {
                        true => properties.with_message_id(sent.to_string().into()),
                        false => properties,
                    };
                    confirms
                        .push(channel.basic_publish(EXCHANGE.into(), key.into(), options, &payload, properties).await?);
                }
                for confirm in confirms {
                    ensure!(confirm.await?.is_ack(), "the broker rejected a message");
                }
            }
        }
        Ok(())
    }
}

/// Returns whether an AMQP device gives its messages unique IDs. One counter and one door do.
fn has_message_ids(device: usize) -> bool {
    matches!(device % 6, 0 | 2)
}

/// Returns the value of a device's message with the given index. Most devices repeat their payloads, so that only
/// order and identity tell their messages apart. The counters pinpoint a fault.
fn next_value(device: usize, index: i64, random: &mut StdRng) -> i64 {
    match device % 6 {
        // A counter.
        0 | 1 => index,
        // A door.
        2 | 3 => index % 2,
        // A sensor in a steady room.
        4 => random.random_range(20..23),
        // A heartbeat.
        _ => 1,
    }
}
