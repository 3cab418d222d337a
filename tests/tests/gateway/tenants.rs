//! Attacks by one member on the gateway and the things of another, with a real node and broker.
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_sol_types::{SolEvent, SolValue};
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
        function failed() external view returns (uint256);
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
        let contract = client.deploy(include_str!("../../contracts/Lockers.hex"), Vec::new(), U256::ZERO).await?;
        client.call(THINGS_ADDRESS, &IThings::fundCall { account: contract }, U256::from(10u64.pow(19))).await?;
        Ok(Self { client, contract })
    }

    /// Registers a thing without a key that names the gateway, and grants the member's contract access to it.
    async fn register(&mut self, name: &str, affordances: &Value, possession: Bytes) -> eyre::Result<B256> {
        let device = SimulatedDevice::new(name);
        let (id, description) = (device.urn(), device.description(affordances));
        let own = keccak256((self.client.address(), id.clone()).abi_encode_params());
        let thing = B256::try_from(&possession[..]).unwrap_or(own);
        let (key, minimum) = (Bytes::new(), IThings::TrustLevel::Gateway);
        let register = IThings::registerCall { id, keyType: IThings::KeyType::None, key, description, possession };
        self.client.things(&register).await?;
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
        let topics = [IThings::GatewayAttested::SIGNATURE_HASH, thing];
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
async fn copied_or_pushed_thing_neither_commands_the_valve_nor_costs_gas() -> eyre::Result<()> {
    let (dir, valve) = (tempfile::tempdir()?, HttpService::start((Ipv4Addr::LOCALHOST, 0).into(), "open").await?);
    let (port, owner, outsider) = (valve.address.port(), dev_account(0).address(), dev_account(1).address());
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
    let thing = site.attacker.register("copy", &description, Bytes::new()).await?;
    site.attacker.open(thing).await?;
    site.wait_for("failures", &format!("owner {outsider} is not a tenant")).await?;

    site.attacker.client.things(&IThings::transferThingCall { thing, owner }).await?;
    site.attacker.open(thing).await?;
    site.wait_for("failures", &format!("owner {owner} is not known to have registered")).await?;
    assert_eq!(site.gateway_transactions().await?, "0x0");
    assert!(valve.state.lock().requests.is_empty());

    // The new owner consents by registering the thing again, which does not revive the attacker's open requests.
    site.victim.client.things(&IThings::retireCall { thing }).await?;
    site.victim.register("copy", &description, thing.into()).await?;
    site.victim.open(thing).await?;
    site.victim.wait_until_done().await?;
    // A restart makes the gateway list all open requests again.
    site.node.kill()?;
    site.node = RunningNode::start_at(&node_options(dir.path()), site.node.ports).await?;
    let Member { client, contract } = &site.attacker;
    let failed = async || Ok(client.view(*contract, &ILockers::failedCall {}).await? == U256::from(2));
    wait_until("the failure of both old requests", failed).await?;
    site.wait_for("failures", "no longer has a grant").await?;
    assert_eq!(valve.state.lock().requests["/open"], 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_cannot_copy_a_topic_or_exceed_its_budget_and_share() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let broker = Broker::start(BrokerProtocol::Mqtt, &dir.path().join("broker")).await?;
    let (port, owner, attacker) = (broker.port(), dev_account(0).address(), dev_account(1).address());
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", port).replace("/**", "/victim/**")
        + &format!(
            "[[allow]]\nscheme = 'mqtt'\nhost = '127.0.0.1'\nport = {port}\npath = '/attacker/**'\n\
             tenants = ['{attacker}']\noperations = ['subscribe']\n\
             [[tenant]]\naccount = '{attacker}'\ngas = 20000\nperiod_seconds = 86400\nsubscriptions = 1\n"
        );
    let mut site = Site::start(dir.path(), &config).await?;
    let url = |topic: &str| format!("mqtt://127.0.0.1:{port}/{topic}");
    let on = |topic: &str| json!({ "events": { "e": { "forms": [{ "href": url(topic), "op": "subscribeevent" }] } } });
    let copy = site.attacker.register("copy", &on("victim/level"), Bytes::new()).await?;
    site.wait_for("subscriptionErrors", &format!("not on the allow list for owner {attacker}")).await?;
    let flood = site.attacker.register("flood", &on("attacker/flood"), Bytes::new()).await?;
    site.attacker.register("more", &on("attacker/more"), Bytes::new()).await?;
    site.wait_for("subscriptionErrors", "has used its share of 1 subscriptions").await?;
    wait_until("the end of the budget", async || {
        broker.publish("attacker/flood", vec![b"1".to_vec()]).await?;
        Ok(site.status().await?["tenants"].to_string().contains("has used its budget of 20000 gas"))
    })
    .await?;
    let published = site.messages(flood).await?;
    broker.publish("attacker/flood", vec![b"2".to_vec(); 50]).await?;

    let level = site.victim.register("level", &on("victim/level"), Bytes::new()).await?;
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
    site.victim.client.things(&IThings::transferThingCall { thing: level, owner: attacker }).await?;
    site.wait_for("subscriptionErrors", &format!("owner {attacker} is not known to have registered")).await?;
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
