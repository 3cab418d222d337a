//! The demo's network: four validators with gateways, and the brokers and servers that the devices use.
use crate::story::Story;
use alloy_primitives::{Address, U256};
use eyre::ensure;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use pervade_tests::{
    cluster::LocalCluster,
    gateway::{
        AccountClient, BROKER_HOST, BrokerProtocol, CoapServer, GATEWAY_ARGUMENTS, HttpService, LinkProxy, Mosquitto,
        RabbitMq, SimulatedDevice, allow, allow_rule, gateway_key, write_gateway,
    },
    harness::{dev_account, free_ports, parse_quantity},
};
use serde_json::{Value, json};
use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    time::Duration,
};

const VALIDATORS: usize = 4;
const PERIOD_MS: u64 = 250;
/// The timeout for each step of a story.
pub(crate) const WAIT: Duration = Duration::from_secs(60);
/// The interval at which messages are published again until they are on chain.
const PUBLISH_RETRY: Duration = Duration::from_secs(1);

/// The processes that the stories run on. They are stopped when this is dropped.
#[derive(Debug)]
pub(crate) struct DemoNetwork {
    /// The validators.
    pub(crate) cluster: LocalCluster,
    /// The account that owns all things and contracts.
    pub(crate) owner: AccountClient,
    /// The link between the gateways and Mosquitto.
    pub(crate) link: LinkProxy,
    /// One instance of the carrier's service per gateway, so that each gateway's response can be falsified.
    pub(crate) carriers: Vec<HttpService>,
    pub(crate) factory: Option<FactoryServers>,
    mqtt: Mosquitto,
}

/// The servers and the broker of the manufacturing story.
#[derive(Debug)]
pub(crate) struct FactoryServers {
    pub(crate) press: HttpService,
    pub(crate) control: HttpService,
    pub(crate) lathe: CoapServer,
    pub(crate) broker: RabbitMq,
}

impl FactoryServers {
    async fn start(dir: &Path) -> eyre::Result<Self> {
        let here = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let broker_dir = dir.join("rabbitmq");
        fs::create_dir_all(&broker_dir)?;
        Ok(Self {
            press: HttpService::start(here, "{}").await?,
            control: HttpService::start(here, "stopped").await?,
            lathe: CoapServer::start(&dir.join("lathe"))?,
            broker: RabbitMq::start(&broker_dir).await?,
        })
    }

    /// Returns the gateway configuration that allows access to these servers.
    fn allowed(&self) -> String {
        let all = [
            ("http", "press.example", self.press.address.port()),
            ("http", "control.example", self.control.address.port()),
            ("coap", "lathe.example", self.lathe.port),
            ("amqp", BROKER_HOST, self.broker.port),
        ];
        all.map(|(scheme, host, port)| allow(scheme, host, "127.0.0.1", port)).concat()
    }
}

impl DemoNetwork {
    /// Starts everything that the stories need. The first validator serves the explorer on `port`.
    ///
    /// # Errors
    /// Returns an error if a process fails to start.
    pub(crate) async fn start(dir: &Path, port: u16, stories: &[Story]) -> eyre::Result<Self> {
        let mosquitto = dir.join("mosquitto");
        fs::create_dir_all(&mosquitto)?;
        let mqtt = Mosquitto::start(&mosquitto)?;
        let link = LinkProxy::start(mqtt.port).await?;
        let factory = match stories.contains(&Story::Manufacturing) {
            true => Some(FactoryServers::start(dir).await?),
            false => None,
        };
        let [carrier_port] = free_ports()?;
        let mut carriers = Vec::new();
        let mut cluster = LocalCluster::create_with(&dir.join("network"), VALIDATORS, PERIOD_MS, |plan| {
            plan.members = ["operator", "supplier", "courier", "customer"].map(String::from).to_vec();
            plan.member_accounts = true;
        })?;
        for (index, last) in (0..VALIDATORS).zip(10..) {
            let address = Ipv4Addr::new(127, 0, 1, last);
            carriers.push(HttpService::start((address, carrier_port).into(), "420").await?);
            // Both brokers share a host name, which may have only one alias. The factory's configuration includes it.
            let mut config = allow("http", "carrier.example", &address.to_string(), carrier_port);
            config += &allow_rule("mqtt", BROKER_HOST, link.port);
            config += &factory.as_ref().map_or_else(
                || format!("\n[[alias]]\nhost = \"{BROKER_HOST}\"\naddress = \"127.0.0.1\"\n"),
                FactoryServers::allowed,
            );
            write_gateway(&cluster.node_dir(index), index as u32, &config)?;
        }
        // An unoptimized node on a busy machine needs more than the default time for a review.
        let settings = ["--http.explorer", "--http.vhosts", "*", "--rpc.auth=false", "--rpc.evmtimeout", "60s"];
        let arguments = [&GATEWAY_ARGUMENTS[..], &settings[..]].concat();
        cluster.start_all_at([port, port], &arguments).await?;
        let owner = AccountClient::new(cluster.node(0).rpc.url(), dev_account(0)).await?;
        Ok(Self { cluster, owner, link, carriers, factory, mqtt })
    }

    /// Waits for `count` more blocks.
    pub(crate) async fn wait_for_blocks(&self, count: u64) -> eyre::Result<()> {
        self.cluster.node(0).wait_for_height(self.head().await? + count, WAIT).await.map(drop)
    }

    pub(crate) async fn head(&self) -> eyre::Result<u64> {
        Ok(parse_quantity(&self.owner.rpc.call("eth_blockNumber", json!([])).await?)?.to())
    }

    /// Returns the explorer's URL.
    pub(crate) fn explorer_url(&self) -> &str {
        self.cluster.node(0).rpc.url()
    }

    /// Prints a line of the story, prefixed with the latest block number.
    pub(crate) async fn narrate(&self, text: &str) -> eyre::Result<()> {
        println!("  block {:>4}  {text}", self.head().await?);
        Ok(())
    }

    /// Prints a link to a view of the explorer.
    pub(crate) fn print_link(&self, view: &str) {
        println!("              {}/#/{view}", self.explorer_url());
    }

    /// Registers a device that publishes to an MQTT topic. The fields of `more` are added to its Thing Description.
    pub(crate) async fn register(&mut self, device: &SimulatedDevice, topic: &str, more: Value) -> eyre::Result<()> {
        let form = BrokerProtocol::Mqtt.form(self.link.port, topic);
        let mut description = json!({ "events": { "reports": { "forms": [form] } } });
        if let (Some(all), Value::Object(more)) = (description.as_object_mut(), more) {
            all.extend(more);
        }
        self.register_as(device, &description).await
    }

    /// Registers a device that all four gateways serve.
    pub(crate) async fn register_as(&mut self, device: &SimulatedDevice, description: &Value) -> eyre::Result<()> {
        device.register(&mut self.owner, description, &gateways()).await
    }

    /// Publishes messages and waits until the one with the sequence number `last` is on chain.
    pub(crate) async fn deliver(
        &self,
        device: &SimulatedDevice,
        topic: &str,
        last: u64,
        messages: &[Value],
    ) -> eyre::Result<()> {
        let published = IThings::isPublishedCall { thing: device.id(), sequence: last };
        let sending = async {
            loop {
                // Mosquitto drops messages until the gateways have subscribed for the first time.
                if let Err(error) = self.publish(topic, messages).await {
                    return error;
                }
                tokio::time::sleep(PUBLISH_RETRY).await;
            }
        };
        tokio::select! {
            error = sending => Err(error),
            found = self.owner.wait_for(THINGS_ADDRESS, &published, WAIT, |is| *is) => found.map(drop),
        }
    }

    /// Publishes messages without waiting for the chain.
    pub(crate) async fn publish(&self, topic: &str, messages: &[Value]) -> eyre::Result<()> {
        self.mqtt.publish(topic, messages.iter().map(|message| message.to_string().into_bytes()).collect()).await
    }

    /// Checks that an account has earned exactly `earned` ether since its balance was `before` wei.
    pub(crate) async fn ensure_earned(&self, account: Address, before: U256, earned: u64) -> eyre::Result<()> {
        let found = self.owner.balance(account).await?.saturating_sub(before);
        ensure!(found == ether(earned), "{account} earned {found} wei, expected {earned} ether");
        Ok(())
    }

    /// Deposits `amount` ether to pay for a contract's callbacks and triggers.
    pub(crate) async fn fund(&mut self, contract: Address, amount: u64) -> eyre::Result<()> {
        self.owner.call(THINGS_ADDRESS, &IThings::fundCall { account: contract }, ether(amount)).await.map(drop)
    }
}

/// Returns the accounts of the gateways.
pub(crate) fn gateways() -> Vec<Address> {
    (0..VALIDATORS as u32).map(|index| gateway_key(index).address()).collect()
}

/// Converts ether to wei.
pub(crate) fn ether(count: u64) -> U256 {
    U256::from(count) * U256::from(10).pow(U256::from(18))
}
