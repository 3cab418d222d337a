//! Attacks by one member on the gateway and the things of another, with a real node and broker.
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use pervade_tests::{
    gateway::{
        AccountClient, Broker, BrokerProtocol, GATEWAY_ARGUMENTS, HttpService, SimulatedDevice, allow, gateway_key,
        wait_until, write_gateway,
    },
    harness::{NodeOptions, RunningNode, dev_account, pervade_binary},
};
use serde_json::{Value, json};
use std::{fs, net::Ipv4Addr, path::Path, process::Command};

alloy_sol_types::sol! {
    /// The functions of `Lockers.sol` that the tests call.
    contract ILockers {
        function open(bytes32 wall, uint256 first, uint256 count) external;
        function done() external view returns (uint256);
    }
}

/// A member with a contract that invokes the action `open`.
struct Member {
    client: AccountClient,
    contract: Address,
}

/// A node whose gateway serves the first development account, and whatever else the test configures.
struct Site {
    node: RunningNode,
    victim: Member,
    attacker: Member,
}

impl Member {
    async fn new(node: &RunningNode, index: u32) -> eyre::Result<Self> {
        let mut client = AccountClient::new(node.rpc.url(), dev_account(index)).await?;
        let contract = client.deploy(include_str!("../../../contracts/Lockers.hex"), Vec::new(), U256::ZERO).await?;
        client.call(THINGS_ADDRESS, &IThings::fundCall { account: contract }, U256::from(10u64.pow(19))).await?;
        Ok(Self { client, contract })
    }

    /// Registers a thing without a key that names the gateway, and grants the member's contract access to it.
    async fn register(&mut self, name: &str, affordances: &Value) -> eyre::Result<B256> {
        let device = SimulatedDevice::new(&self.client, name);
        let id = device.urn();
        let description = device.description(affordances);
        let key = Bytes::new();
        let possession = Bytes::new();
        let register = IThings::registerCall { id, keyType: IThings::KeyType::None, key, description, possession };
        self.client.things(&register).await?;
        self.connect(device.id()).await
    }

    async fn connect(&mut self, thing: B256) -> eyre::Result<B256> {
        let minimum = IThings::TrustLevel::Gateway;
        self.client.things(&IThings::setMinTrustLevelCall { thing, minimum }).await?;
        self.client.things(&IThings::assignGatewaysCall { thing, gateways: vec![gateway_key(0).address()] }).await?;
        self.client
            .things(&IThings::grantCall { thing, consumer: self.contract, operations: 15, expiry: u64::MAX })
            .await?;
        Ok(thing)
    }

    async fn open(&mut self, wall: B256) -> eyre::Result<()> {
        let open = ILockers::openCall { wall, first: U256::ZERO, count: U256::ONE };
        self.client.call(self.contract, &open, U256::ZERO).await.map(drop)
    }

    async fn wait_until_done(&self) -> eyre::Result<()> {
        let done = async || Ok(self.client.view(self.contract, &ILockers::doneCall {}).await? == U256::ONE);
        wait_until("the command's result", done).await
    }
}

fn node_options(dir: &Path) -> NodeOptions {
    let options = NodeOptions::dev(&dir.join("node")).arg("--dev.period").arg("100ms");
    let add = |options: NodeOptions, pair: &[&str]| options.arg(pair[0]).arg(dir.join(pair[1]).display().to_string());
    GATEWAY_ARGUMENTS.chunks(2).fold(options, add)
}

impl Site {
    async fn start(dir: &Path, config: &str) -> eyre::Result<Self> {
        write_gateway(dir, 0, config)?;
        let node = RunningNode::start(&node_options(dir)).await?;
        Ok(Self { victim: Member::new(&node, 0).await?, attacker: Member::new(&node, 1).await?, node })
    }

    async fn status(&self) -> eyre::Result<Value> {
        Ok(self.node.rpc.call("pervade_gatewayStatus", json!([])).await?)
    }

    async fn wait_for(&self, field: &str, text: &str) -> eyre::Result<()> {
        wait_until(text, async || Ok(self.status().await?[field].to_string().contains(text))).await
    }

    async fn gateway_transactions(&self) -> eyre::Result<Value> {
        Ok(self.node.rpc.call("eth_getTransactionCount", json!([gateway_key(0).address(), "pending"])).await?)
    }

    /// Returns the number of a thing's messages that are on chain.
    async fn messages(&self, thing: B256) -> eyre::Result<usize> {
        let kinds = [IThings::MessageAttested::SIGNATURE_HASH, pervade_contracts::ISemantics::Observed::SIGNATURE_HASH];
        let topics = json!([kinds, thing]);
        let logs = self.node.rpc.call("eth_getLogs", json!([{ "fromBlock": "0x0", "topics": topics }])).await?;
        Ok(logs.as_array().map_or(0, Vec::len))
    }

    /// Runs a `pervade` command as the first development account and returns everything that it printed.
    fn run(&self, line: &str) -> eyre::Result<String> {
        let output =
            Command::new(pervade_binary()?).args(line.split(' ')).env("PERVADE_RPC", self.node.rpc.url()).output()?;
        Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_copied_or_pushed_thing_neither_commands_the_valve_nor_costs_gas() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let valve = HttpService::start((Ipv4Addr::LOCALHOST, 0).into(), "open").await?;
    let port = valve.address.port();
    let owner = dev_account(0).address();
    let outsider = dev_account(1).address();
    fs::write(dir.path().join("token"), "s3cret")?;
    let credential = format!(
        "[[credential]]\nhost = 'valve.test'\nport = {port}\nkind = 'bearer'\nsecret = 'token'\n\
         tenants = ['{owner}']\noperations = ['invoke']\n"
    );
    let mut site = Site::start(dir.path(), &(allow("http", "valve.test", "127.0.0.1", port) + &credential)).await?;
    let description = json!({
        "securityDefinitions": { "token": { "scheme": "bearer" } }, "security": "token",
        "actions": { "open": { "forms": [{ "href": format!("http://valve.test:{port}/open") }] } },
    });
    let thing = site.attacker.register("copy", &description).await?;
    site.attacker.open(thing).await?;
    site.wait_for("failures", &format!("owner {outsider} is not a tenant")).await?;

    site.attacker.client.things(&IThings::offerTransferCall { thing, to: owner }).await?;
    site.attacker.open(thing).await?;
    let unknown = site.run(&format!("thing show urn:dev:copy --owner {owner}"))?;
    assert!(unknown.contains("owns no thing with the ID"), "{unknown}");
    assert_eq!(site.gateway_transactions().await?, "0x0");
    assert!(valve.state.lock().requests.is_empty());

    // The tenant accepts the thing, which does not revive the attacker's open requests.
    let file = dir.path().join("valve.json");
    fs::write(&file, SimulatedDevice::new(&site.victim.client, "copy").description(&description))?;
    let accepted = site.run(&format!("thing accept urn:dev:copy --offer 1 --description {}", file.display()))?;
    let shown = site.run(&format!("thing show urn:dev:copy --owner {owner}"))?;
    assert!(shown.contains("generation 2") && !shown.contains("granted"), "{accepted}{shown}");
    site.victim.client = AccountClient::new(site.node.rpc.url(), dev_account(0)).await?;
    site.victim.connect(thing).await?;
    site.victim.open(thing).await?;
    site.victim.wait_until_done().await?;
    // A restart makes the gateway list all open requests again.
    site.node.kill()?;
    site.node = RunningNode::start_at(&node_options(dir.path()), site.node.ports).await?;
    site.wait_for("failures", "was transferred").await?;
    assert_eq!(site.gateway_transactions().await?, "0x1", "only the tenant's own request is reported");
    assert_eq!(valve.state.lock().requests["/open"], 1);

    // A fleet cannot be accepted if it would make one of the tenant's IDs ambiguous.
    let model = json!({
        "@context": "https://www.w3.org/2022/wot/td/v1.1", "@type": "tm:ThingModel", "title": "T",
        "securityDefinitions": { "none": { "scheme": "nosec" } }, "security": "none",
    });
    fs::write(&file, model.to_string())?;
    let id = "urn:dev:{{N}}".to_owned();
    let fleet = pervade_contracts::thing_name(outsider, &id);
    site.attacker
        .client
        .things(&IThings::registerFleetCall { id, model: model.to_string().into_bytes().into() })
        .await?;
    site.attacker.client.things(&IThings::enrollCall { fleet, instances: vec![vec!["copy".into()]] }).await?;
    site.attacker.client.things(&IThings::offerTransferCall { thing: fleet, to: owner }).await?;
    let refused = site.run(&format!("thing accept {fleet} --offer 1 --description {}", file.display()))?;
    assert!(refused.contains("a device with the ID urn:dev:copy"), "{refused}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_tenant_cannot_copy_a_topic_or_exceed_its_budget_and_share() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let broker = Broker::start(BrokerProtocol::Mqtt, &dir.path().join("broker")).await?;
    let port = broker.port();
    let owner = dev_account(0).address();
    let attacker = dev_account(1).address();
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", port).replace("/**", "/victim/**")
        + &format!(
            "[[allow]]\nscheme = 'mqtt'\nhost = '127.0.0.1'\nport = {port}\npath = '/attacker/**'\n\
             tenants = ['{attacker}']\noperations = ['subscribe']\n\
             [[tenant]]\naccount = '{attacker}'\ngas = 20000\nperiod_seconds = 86400\nsubscriptions = 1\n"
        );
    let mut site = Site::start(dir.path(), &config).await?;
    let url = |topic: &str| format!("mqtt://127.0.0.1:{port}/{topic}");
    let on = |topic: &str| json!({ "events": { "e": { "forms": [{ "href": url(topic), "op": "subscribeevent" }] } } });
    let copy = site.attacker.register("copy", &on("victim/level")).await?;
    site.wait_for("subscriptionErrors", &format!("not on the allow list for owner {attacker}")).await?;
    let flood = site.attacker.register("flood", &on("attacker/flood")).await?;
    site.attacker.register("more", &on("attacker/more")).await?;
    site.wait_for("subscriptionErrors", "has used its share of 1 subscriptions").await?;
    wait_until("the end of the budget", async || {
        broker.publish("attacker/flood", vec![b"1".to_vec()]).await?;
        Ok(site.status().await?["tenants"].to_string().contains("has used its budget of 20000 gas"))
    })
    .await?;
    let published = site.messages(flood).await?;
    broker.publish("attacker/flood", vec![b"2".to_vec(); 50]).await?;

    let level = site.victim.register("level", &on("victim/level")).await?;
    wait_until("a reading", async || {
        broker.publish("victim/level", vec![b"3".to_vec()]).await?;
        Ok(site.messages(level).await? > 0)
    })
    .await?;
    assert_eq!((site.messages(flood).await?, site.messages(copy).await?), (published, 0));
    let status = site.status().await?;
    let tenant = |account: Address| status["tenants"].as_array()?.iter().find(|one| one["account"] == json!(account));
    assert!(tenant(attacker).unwrap()["messages"].as_u64() >= Some(50), "the messages are kept: {status}");
    assert_eq!(tenant(owner).unwrap()["problem"], "");

    // A thing that leaves the tenant loses its subscription.
    let refusal = site.run("thing offer urn:dev:level --withdraw")?;
    assert!(refusal.contains("nothing to withdraw"), "{refusal}");
    let offered = site.run(&format!("thing offer urn:dev:level {attacker}"))?;
    assert!(offered.contains(&format!("thing accept {level} --offer 1")), "{offered}");
    let description = SimulatedDevice::new(&site.attacker.client, "level").description(&on("victim/level"));
    site.attacker.client.things(&IThings::acceptTransferCall { thing: level, offer: 1, description }).await?;
    site.attacker.connect(level).await?;
    wait_until("the end of the subscription", async || Ok(site.status().await?["subscriptions"] == 1)).await?;

    let denied = format!("not on the allow list for owner {owner}");
    let added = site.run(&format!("thing add urn:example:t --mqtt {}", url("attacker/t")))?;
    let file = dir.path().join("gateway.toml");
    let tried = site.run(&format!("gateway try {} --config {} --owner {owner}", url("attacker/t"), file.display()))?;
    let shown = site.run(&format!("thing show {flood}"))?;
    assert!(added.contains(&denied) && tried.contains(&denied), "{added}{tried}");
    assert!(shown.contains("has used its budget"), "{shown}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_that_must_pay_is_served_beyond_its_budget_once_it_does() -> eyre::Result<()> {
    const BUDGET: u64 = 60_000;
    let dir = tempfile::tempdir()?;
    let broker = Broker::start(BrokerProtocol::Mqtt, &dir.path().join("broker")).await?;
    let port = broker.port();
    let owner = dev_account(0).address();
    let gateway = gateway_key(0).address();
    let tenant = format!("[[tenant]]\naccount = '{owner}'\ngas = {BUDGET}\nperiod_seconds = 86400\nmust_pay = true\n");
    let mut site = Site::start(dir.path(), &(allow("mqtt", "127.0.0.1", "127.0.0.1", port) + &tenant)).await?;
    let form = json!({ "href": format!("mqtt://127.0.0.1:{port}/level"), "op": "subscribeevent" });
    let level = site.victim.register("level", &json!({ "events": { "e": { "forms": [form] } } })).await?;
    wait_until("a waiting message", async || {
        broker.publish("level", vec![b"1".to_vec()]).await?;
        Ok(site.status().await?["messages"].as_u64() > Some(0))
    })
    .await?;
    site.wait_for("tenants", "has no funded allowance").await?;
    assert_eq!(site.gateway_transactions().await?, "0x0");

    let balance = async || -> eyre::Result<U256> {
        Ok(serde_json::from_value(site.node.rpc.call("eth_getBalance", json!([gateway, "latest"])).await?)?)
    };
    let before = balance().await?;
    let granted = site.run(&format!("gateway allowance {gateway} 2ether"))?;
    // The gateway may publish the waiting messages before the command reads the allowance back, in gwei.
    assert!(granted.contains("allowance  2 ether") || granted.contains("allowance  19999"), "{granted}");
    // Each of these batches costs more than the whole budget.
    for round in 1..=3 {
        broker.publish("level", vec![b"2".to_vec(); 20]).await?;
        wait_until("the messages", async || Ok(site.messages(level).await? > round * 20)).await?;
    }
    // The gateway paid no tip, and only a small part of the gas.
    let spent = before - balance().await?;
    assert!(spent < U256::from(BUDGET * pervade_chainspec::params::BASE_FEE_MINIMUM_DEFAULT), "{spent} wei");
    Ok(())
}
