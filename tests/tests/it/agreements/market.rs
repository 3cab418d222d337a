//! The members, and devices that report a temperature, a position, a state and two counters in each message.
use super::deal::{appoint, eventually, with};
use crate::private::{
    devices::{POSITION, TEMPERATURE},
    network::{self, Member, now},
};
use alloy_primitives::{B256, Bytes, U256, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use eyre::ensure;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{DeviceMessage, IThings, digest};
use pervade_semantics::write_rfc3339;
use pervade_tests::{
    cluster::LocalCluster,
    gateway::{Mosquitto, allow, printed_id},
    harness::dev_account,
};
use serde_json::{Value, json};
use std::{fs, path::Path};

pub const HOUR: i64 = 3_600;
const DAY: u64 = 86_400;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Visibility {
    Public,
    Private,
    /// Public, and attested only by its owner's gateway.
    Unsigned,
    /// Private, and attested only by its owner's gateway.
    PrivateUnsigned,
}

pub struct Market {
    pub broker: Mosquitto,
    pub north: Member,
    pub south: Member,
    pub retailer: Member,
    pub auditor: Member,
}

/// Starts a broker, writes the mapping, and returns the configuration of a gateway.
pub fn prepare(root: &Path) -> eyre::Result<(Mosquitto, String)> {
    let properties = json!([
        { "iri": TEMPERATURE, "unit": "Cel", "exponent": -2 },
        { "iri": POSITION, "kind": "Position", "unit": "deg" },
        { "iri": "urn:example:energy", "kind": "Counter", "unit": "W.h", "exponent": 0 },
        { "iri": "urn:example:rain", "kind": "Counter", "unit": "mm", "exponent": -1 },
        { "iri": "urn:example:state", "kind": "Text" },
    ]);
    let observations = json!([
        { "property": TEMPERATURE, "value": "$.t", "unit": "Cel" },
        { "property": POSITION, "position": { "latitude": "$.lat", "longitude": "$.lon" } },
        { "property": "urn:example:energy", "value": "$.wh", "unit": "W.h" },
        { "property": "urn:example:rain", "value": "$.mm", "unit": "mm" },
        { "property": "urn:example:state", "value": "$.state" },
    ]);
    let iri = "urn:example:station";
    let time = json!({ "path": "$.ts", "format": "unix-s" });
    fs::write(root.join("model.json"), json!({ "iri": iri, "properties": properties }).to_string())?;
    let mapping = json!({ "model": iri, "format": "Json", "time": time, "observations": observations });
    fs::write(root.join("station.mapping.json"), mapping.to_string())?;
    fs::create_dir(root.join("broker"))?;
    let broker = Mosquitto::start(&root.join("broker"))?;
    let rule = allow("mqtt", "127.0.0.1", "127.0.0.1", broker.port).replace(&dev_account(0).address().to_string(), "*");
    Ok((broker, format!("[batch]\ndelay_ms = 500\n{rule}")))
}

impl Market {
    pub async fn start(root: &Path) -> eyre::Result<(LocalCluster, Self)> {
        let (broker, config) = prepare(root)?;
        // As in a founded network, no node accepts the streams of another member by default.
        let (cluster, members) = Box::pin(network::start(root, [config.as_str(); 2], &["--private.owners=99"])).await?;
        Ok((cluster, Self::new(broker, members).await?))
    }

    pub async fn new(broker: Mosquitto, [north, south, retailer, auditor]: [Member; 4]) -> eyre::Result<Self> {
        appoint(&auditor, &[&north, &south, &retailer]).await?;
        Ok(Self { broker, north, south, retailer, auditor })
    }

    pub const fn honest(&self) -> [&Member; 2] {
        [&self.north, &self.retailer]
    }

    /// Registers a device at its owner's gateway.
    pub async fn device<'a>(&'a self, owner: &'a Member, visibility: Visibility) -> eyre::Result<Device<'a>> {
        let topic = hex::encode(rand::random::<[u8; 8]>());
        let key = PrivateKeySigner::random();
        let id = format!("urn:example:{topic}");
        let port = self.broker.port;
        let mut add = format!("thing add {id} --mqtt mqtt://127.0.0.1:{port}/{topic} --mapping station.mapping.json");
        match visibility {
            Visibility::Private => add += &format!(" --private --device-key secp256k1:{}", public_key(&key)),
            Visibility::PrivateUnsigned => add += " --private",
            Visibility::Public | Visibility::Unsigned => {}
        }
        let output = owner.run(&add).await?;
        let thing = printed_id(&output, "thing")?;
        let mapping = printed_id(&output, "mapping")?;
        let start = (now() / DAY - 8) * DAY;
        let mut device = Device { market: self, owner, visibility, id, topic, thing, mapping, key, start };
        if visibility == Visibility::Public {
            device.rotate_key().await?;
        }
        Ok(device)
    }
}

fn public_key(key: &PrivateKeySigner) -> Bytes {
    key.credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into()
}

/// The contents of a message.
#[derive(Debug, Clone, Copy, Default)]
pub struct Row {
    pub sequence: u64,
    /// The time since the start of the agreement.
    pub second: i64,
    pub celsius: i64,
    pub has_arrived: bool,
    pub is_down: bool,
    pub watt_hours: i64,
    pub millimeters: i64,
}

pub struct Device<'a> {
    market: &'a Market,
    owner: &'a Member,
    visibility: Visibility,
    pub id: String,
    topic: String,
    pub thing: B256,
    mapping: B256,
    key: PrivateKeySigner,
    /// The start of its agreements in Unix seconds, which is a midnight by default.
    pub start: u64,
}

impl Device<'_> {
    pub async fn rotate_key(&mut self) -> eyre::Result<()> {
        self.key = PrivateKeySigner::random();
        let thing = self.thing;
        let key = public_key(&self.key);
        let call = IThings::rotateKeyCall { thing, keyType: IThings::KeyType::Secp256k1, key };
        self.owner.send(THINGS_ADDRESS, &call, U256::ZERO).await.map(drop)
    }

    pub fn time(&self, second: i64) -> String {
        write_rfc3339(self.start.saturating_add_signed(second) * 1_000)
    }

    /// Returns an offer of four hours on account. The validators arbitrate unless the device is private.
    /// The amounts are on chain, where the tests read them.
    pub fn offer(&self, terms: &str, properties: &[&str], parameters: Value) -> Value {
        let sources = Vec::from_iter(properties.iter().map(|it| json!({ "device": self.id, "property": it })));
        let auditor = self.market.auditor.address();
        let file = json!({
            "terms": terms, "currency": "EUR", "start": self.time(0), "period": "4h", "referee": auditor,
            "sources": sources, "parameters": parameters, "confidential": false,
        });
        let is_private = matches!(self.visibility, Visibility::Private | Visibility::PrivateUnsigned);
        with(file, json!({ "arbiter": is_private.then_some(auditor) }))
    }

    /// Returns the bodies of the messages.
    pub async fn messages(&self, rows: &[Row]) -> eyre::Result<Vec<Value>> {
        let domain = self.market.auditor.rpc.signing_domain().await?;
        let mut bodies = Vec::new();
        for row in rows {
            let time = self.start.saturating_add_signed(row.second);
            // Noise shows that a position is not stale.
            let longitude = (1_000_000 + row.sequence % 3) as f64 / 1e5;
            let payload = json!({
                "ts": time, "t": row.celsius, "lat": if row.has_arrived { 60.0 } else { 59.95 }, "lon": longitude,
                "wh": row.watt_hours, "mm": row.millimeters, "state": if row.is_down { "fault" } else { "running" },
            });
            let message = IThings::Message {
                thing: self.thing,
                sequence: row.sequence,
                observedAtMs: time * 1_000,
                mappingId: self.mapping,
                payload: payload.to_string().into_bytes().into(),
                signature: Bytes::new(),
            };
            let signed = digest(&DeviceMessage::of(&message, 1, keccak256(&message.payload)), domain);
            let envelope = json!({
                "sequence": row.sequence, "observedAtMs": message.observedAtMs, "mappingId": self.mapping,
                "payload": message.payload, "signature": Bytes::from(self.key.sign_hash_sync(&signed)?.as_bytes()),
            });
            let is_signed = matches!(self.visibility, Visibility::Public | Visibility::Private);
            bodies.push(if is_signed { envelope } else { payload });
        }
        Ok(bodies)
    }

    pub async fn publish(&self, bodies: &[Value]) -> eyre::Result<()> {
        self.market.broker.publish(&self.topic, bodies.iter().map(|it| it.to_string().into_bytes()).collect()).await
    }

    /// Sends messages, and waits until the last one is committed. A gateway keeps their order.
    pub async fn report(&self, rows: &[Row]) -> eyre::Result<()> {
        self.publish(&self.messages(rows).await?).await?;
        let last = self.start.saturating_add_signed(rows[rows.len() - 1].second) * 1_000;
        let filter = json!([{ "source": self.thing, "fromBlock": "0x0", "fromTimeMs": format!("{last:#x}") }]);
        eventually(async || {
            let page = self.owner.rpc.call("pervade_getObservations", filter.clone()).await?;
            ensure!(page["observations"].to_string().contains(&format!("{last:#x}")), "{}: {page}", self.id);
            Ok(())
        })
        .await
    }
}
