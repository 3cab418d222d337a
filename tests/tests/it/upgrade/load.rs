//! A steady load of transfers and device readings.
use alloy_primitives::{Address, B256, U256};
use eyre::{ContextCompat, ensure};
use pervade_tests::{
    gateway::{Broker, BrokerProtocol, GatewayProcess, allow, gateway_key, now_ms, printed_id, wait_until},
    harness::{DEV_CHAIN_ID, Fees, Rpc, dev_account, parse_quantity, pervade_binary, sign_transfer},
};
use serde_json::{Value, json};
use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{task::JoinHandle, time::sleep};

const MODEL: &str = r#"{"iri": "urn:example:counter", "properties": [{"iri": "urn:example:value"}]}"#;
const MAPPING: &str = r#"{"format": "Json", "observations": [{"property": "urn:example:value", "value": "$.value"}]}"#;
const RECEIVER: Address = Address::repeat_byte(9);
const TRANSFER_PERIOD: Duration = Duration::from_millis(50);
const BURST_PERIOD: Duration = Duration::from_millis(200);
/// The number of readings that a device publishes at once.
const BURST: u64 = 5;

/// A broker, and the directory of its gateways.
pub struct Site {
    dir: PathBuf,
    broker: Arc<Broker>,
}

impl Site {
    pub async fn new(dir: &Path) -> eyre::Result<Self> {
        let broker = Arc::new(Broker::start(BrokerProtocol::Mqtt, &dir.join("broker")).await?);
        Ok(Self { dir: dir.to_owned(), broker })
    }

    pub fn gateway_config(&self) -> String {
        allow("mqtt", "127.0.0.1", "127.0.0.1", self.broker.port())
    }

    pub async fn gateway(&self, index: u32, node: &Rpc) -> eyre::Result<GatewayProcess> {
        let dir = self.dir.join(format!("gateway{index}"));
        GatewayProcess::start(&dir, index, node.url(), &self.gateway_config()).await
    }
}

/// A device that counts from 1.
struct Device {
    thing: B256,
    topic: String,
}

/// The running load. Each task returns how many transfers or readings per device were acknowledged.
pub struct Load {
    devices: Vec<Device>,
    is_stopped: Arc<AtomicBool>,
    transfers: JoinHandle<u64>,
    readings: JoinHandle<eyre::Result<u64>>,
    /// The broker must outlive the task that publishes to it.
    _broker: Arc<Broker>,
}

impl Load {
    /// Sends transfers to the `validators` in turn, and the readings of one device through each quorum of gateways.
    pub async fn start(site: Site, validators: Vec<Rpc>, quorums: &[&[u32]]) -> eyre::Result<Self> {
        let mut devices = Vec::new();
        for gateways in quorums {
            devices.push(Device::start(&site, format!("counter{}", devices.len()), &validators[0], gateways).await?);
        }
        let broker = site.broker;
        let is_stopped = Arc::new(AtomicBool::new(false));
        let topics = devices.iter().map(|device| device.topic.clone()).collect();
        let readings = tokio::spawn(publish(broker.clone(), topics, is_stopped.clone()));
        let transfers = tokio::spawn(transfer(validators, is_stopped.clone()));
        Ok(Self { devices, is_stopped, transfers, readings, _broker: broker })
    }

    /// Waits until a node has new readings of every device.
    pub async fn wait_for_readings(&self, node: &Rpc) -> eyre::Result<()> {
        for device in &self.devices {
            let known = device.newest(node).await?;
            wait_until(&device.topic, async || Ok(device.newest(node).await? > known)).await?;
        }
        Ok(())
    }

    /// Stops the load, and checks that the chain has every transfer, and every reading once and in order. Returns the
    /// numbers of transfers and readings.
    pub async fn finish(self, node: &Rpc) -> eyre::Result<[u64; 2]> {
        self.is_stopped.store(true, Ordering::Relaxed);
        let transfers = self.transfers.await?;
        let readings = self.readings.await??;
        let balance = async || parse_quantity(&node.call("eth_getBalance", json!([RECEIVER, "latest"])).await?);
        wait_until("the transfers", async || Ok(balance().await? >= U256::from(transfers))).await?;
        for device in &self.devices {
            wait_until("the last reading", async || Ok(device.newest(node).await? == Some(readings))).await?;
            let values: Vec<_> = device.values(node).await?.into_iter().filter(|value| *value > 0).collect();
            ensure!(values.iter().copied().eq(1..=readings), "{} has the readings {values:?}", device.topic);
        }
        Ok([transfers, readings * self.devices.len() as u64])
    }
}

impl Device {
    async fn start(site: &Site, topic: String, node: &Rpc, gateways: &[u32]) -> eyre::Result<Self> {
        let Site { dir, broker } = site;
        std::fs::write(dir.join("model.json"), MODEL)?;
        std::fs::write(dir.join("mapping.json"), MAPPING)?;
        let port = broker.port();
        let trust = if gateways.len() > 1 { "quorum --drop-repeats" } else { "gateway" };
        let line = format!(
            "thing add urn:example:{topic} --mqtt mqtt://127.0.0.1:{port}/{topic} --rpc {} --min-trust {trust} --mapping",
            node.url()
        );
        let gateways = gateways.iter().map(|index| format!("--gateway={}", gateway_key(*index).address()));
        let added = Command::new(pervade_binary()?)
            .args(line.split(' '))
            .arg(dir.join("mapping.json"))
            .args(gateways)
            .output()?;
        ensure!(added.status.success(), "pervade {line}: {}", String::from_utf8_lossy(&added.stderr));
        let device = Self { thing: printed_id(&String::from_utf8(added.stdout)?, "thing")?, topic };
        // The broker drops messages until the gateway has subscribed. The value 0 does not count as a reading.
        wait_until("the gateway's subscription", async || {
            broker.publish(&device.topic, vec![payload(0)]).await?;
            Ok(!device.values(node).await?.is_empty())
        })
        .await?;
        Ok(device)
    }

    /// Returns the device's last value on chain.
    async fn newest(&self, node: &Rpc) -> eyre::Result<Option<u64>> {
        let filter = json!({ "source": self.thing, "fromBlock": "0x0", "order": "newestFirst", "limit": "0x1" });
        let page = node.call("pervade_getObservations", json!([filter])).await?;
        Ok(page["observations"][0]["observation"]["value"].as_f64().map(|value| value as u64))
    }

    /// Returns the device's values on chain, oldest first.
    async fn values(&self, node: &Rpc) -> eyre::Result<Vec<u64>> {
        let mut values = Vec::new();
        let mut cursor = Value::Null;
        loop {
            let filter = json!({ "source": self.thing, "fromBlock": "0x0", "order": "oldestFirst", "cursor": cursor });
            let mut page = node.call("pervade_getObservations", json!([filter])).await?;
            for entry in page["observations"].as_array().wrap_err("no observations")? {
                values.push(entry["observation"]["value"].as_f64().wrap_err("no value")? as u64);
            }
            cursor = page["next"].take();
            if cursor.is_null() {
                return Ok(values);
            }
        }
    }
}

fn payload(value: u64) -> Vec<u8> {
    // A quorum takes equal payloads for one message, and the value 0 repeats.
    json!({ "value": value, "id": now_ms() }).to_string().into_bytes()
}

async fn publish(broker: Arc<Broker>, topics: Vec<String>, is_stopped: Arc<AtomicBool>) -> eyre::Result<u64> {
    let mut count = 0;
    while !is_stopped.load(Ordering::Relaxed) {
        for topic in &topics {
            broker.publish(topic, (count + 1..=count + BURST).map(payload).collect()).await?;
        }
        count += BURST;
        sleep(BURST_PERIOD).await;
    }
    Ok(count)
}

/// Sends each transfer to one node after another, until one of them has it.
async fn transfer(nodes: Vec<Rpc>, is_stopped: Arc<AtomicBool>) -> u64 {
    let sender = dev_account(9);
    let mut nonce = 0;
    for node in nodes.iter().cycle() {
        if is_stopped.load(Ordering::Relaxed) {
            break;
        }
        let (_, raw) = sign_transfer(&sender, DEV_CHAIN_ID, nonce, RECEIVER, U256::ONE, Fees::default());
        let sent = node.call("eth_sendRawTransaction", json!([raw])).await.map_err(|error| error.to_string());
        let is_known = |error: &String| error.contains("already known") || error.contains("nonce too low");
        nonce += u64::from(sent.as_ref().err().is_none_or(is_known));
        sleep(TRANSFER_PERIOD).await;
    }
    nonce
}
