//! Generates the readings of a fleet and publishes them at a steady rate.
use eyre::Context;
use rand::{Rng, SeedableRng, rngs::StdRng};
use rumqttc::{AsyncClient, Event, MqttOptions, Packet, QoS};
use std::{
    io::{Read, Write},
    net::TcpStream,
    time::Duration,
};
use tokio::time::{Instant, sleep_until};

/// The maximum number of unacknowledged messages.
const IN_FLIGHT: u16 = 1_000;
/// The pause between two writes of encoded packets.
const BURST_INTERVAL: Duration = Duration::from_millis(2);
/// The time after which a broker that does not respond fails the run.
const BROKER_TIMEOUT: Duration = Duration::from_secs(30);

/// The values of one message.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    pub(super) device: usize,
    /// The temperature in hundredths of a degree Celsius.
    pub(super) temperature: i32,
    /// The relative humidity in tenths of a percent.
    humidity: i32,
    /// The pressure in pascals.
    pub(super) pressure: i32,
}

impl Reading {
    pub(super) fn temperature(self) -> f64 {
        f64::from(self.temperature) / 100.0
    }

    pub(super) fn humidity(self) -> f64 {
        f64::from(self.humidity) / 10.0
    }

    /// Returns the message, which has about 55 bytes.
    pub(super) fn message(self) -> Message {
        let (temperature, humidity, pressure) = (self.temperature(), self.humidity(), self.pressure);
        let payload = format!(r#"{{"temperature":{temperature},"humidity":{humidity},"pressure":{pressure}}}"#);
        Message { topic: format!("air/d{}", self.device), payload }
    }
}

/// An MQTT message.
pub(super) struct Message {
    pub(super) topic: String,
    pub(super) payload: String,
}

/// An endless sequence of readings. The devices report in turn, and each follows its own random walk.
pub(super) struct Readings {
    latest: Vec<Reading>,
    next: usize,
    random: StdRng,
}

impl Readings {
    /// Creates the sequence, which is the same in every run.
    pub(super) fn new(devices: usize) -> Self {
        let mut random = StdRng::seed_from_u64(1);
        let first = |device| Reading {
            device,
            temperature: random.random_range(1_500..2_800),
            humidity: random.random_range(300..700),
            pressure: random.random_range(99_000..103_000),
        };
        Self { latest: (0..devices).map(first).collect(), next: 0, random }
    }

    /// Returns the remaining readings as messages.
    pub(super) fn messages(&mut self) -> impl Iterator<Item = Message> {
        self.map(Reading::message)
    }
}

impl Iterator for Readings {
    type Item = Reading;

    fn next(&mut self) -> Option<Reading> {
        let device = self.next;
        self.next = (device + 1) % self.latest.len();
        let reading = &mut self.latest[device];
        let step = self.random.random_range(1..=12) * if self.random.random() { 1 } else { -1 };
        reading.temperature = (reading.temperature + step).clamp(-4_000, 8_000);
        reading.humidity = (reading.humidity + self.random.random_range(-4..=4)).clamp(0, 1_000);
        reading.pressure += self.random.random_range(-10..=10);
        Some(*reading)
    }
}

/// Publishes `count` messages with QoS 1 at `rate` per second, and waits until the broker has acknowledged them.
pub(super) async fn publish(
    port: u16,
    messages: impl Iterator<Item = Message>,
    count: usize,
    rate: usize,
) -> eyre::Result<()> {
    let mut options = MqttOptions::new("fleet", "127.0.0.1", port);
    options.set_inflight(IN_FLIGHT);
    let (client, mut events) = AsyncClient::new(options, usize::from(IN_FLIGHT));
    let send = async {
        let started = Instant::now();
        for (index, Message { topic, payload }) in messages.take(count).enumerate() {
            sleep_until(started + Duration::from_secs_f64(index as f64 / rate as f64)).await;
            client.publish(topic, QoS::AtLeastOnce, false, payload).await?;
        }
        eyre::Ok(())
    };
    let acknowledge = async {
        let mut waiting = count;
        while waiting > 0 {
            waiting -= usize::from(matches!(events.poll().await?, Event::Incoming(Packet::PubAck(_))));
        }
        eyre::Ok(())
    };
    tokio::try_join!(send, acknowledge).map(|_| ())
}

/// One encoded MQTT 3.1.1 PUBLISH packet for each device, so that publishing costs little even in a debug build.
pub(super) struct Packets {
    bytes: Vec<u8>,
    /// The end of each packet in `bytes`.
    ends: Vec<usize>,
}

impl Packets {
    pub(super) fn new(devices: usize) -> Self {
        let (mut bytes, mut ends) = (Vec::new(), Vec::new());
        for Message { topic, payload } in Readings::new(devices).messages().take(devices) {
            let length = topic.len() + payload.len() + 4;
            assert!(length < 128, "the length of a packet must fit into one byte");
            for part in [&[0x32, length as u8, 0, topic.len() as u8], topic.as_bytes(), &[0, 0], payload.as_bytes()] {
                bytes.extend_from_slice(part);
            }
            ends.push(bytes.len());
        }
        Self { bytes, ends }
    }

    /// Publishes like [`publish`], but blocks. Each device repeats its reading.
    pub(super) fn publish(&self, port: u16, count: usize, rate: usize) -> eyre::Result<()> {
        const CONNECT: &[u8] = b"\x10\x11\x00\x04MQTT\x04\x02\x00\x00\x00\x05fleet";
        /// The size of a CONNACK packet, and of a PUBACK packet.
        const ACK_BYTES: usize = 4;
        let mut socket = TcpStream::connect(("127.0.0.1", port))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(BROKER_TIMEOUT))?;
        socket.set_write_timeout(Some(BROKER_TIMEOUT))?;
        let mut burst = CONNECT.to_vec();
        let (started, mut sent, mut acks) = (std::time::Instant::now(), 0, vec![0; ACK_BYTES]);
        loop {
            socket.write_all(&burst).wrap_err("the broker does not take messages")?;
            socket.read_exact(&mut acks).wrap_err("the broker does not acknowledge messages")?;
            if sent == count {
                return Ok(());
            }
            let due = || ((started.elapsed().as_secs_f64() * rate as f64) as usize).min(count);
            if due() < sent + usize::from(IN_FLIGHT) {
                std::thread::sleep(BURST_INTERVAL);
            }
            let until = due().min(sent + usize::from(IN_FLIGHT));
            burst.clear();
            for number in sent..until {
                let (device, start) = (number % self.ends.len(), burst.len());
                burst.extend_from_slice(
                    &self.bytes[if device == 0 { 0 } else { self.ends[device - 1] }..self.ends[device]],
                );
                let (id, at) = ((number % usize::from(u16::MAX)) as u16 + 1, start + 4 + usize::from(burst[start + 3]));
                [burst[at], burst[at + 1]] = id.to_be_bytes();
            }
            acks.resize((until - sent) * ACK_BYTES, 0);
            sent = until;
        }
    }
}
