//! How fast messages and answers come through a gateway.
use super::{
    BROKER_HOST, Broker, Client, Device, GATEWAY_ARGUMENTS, HttpService, Protocol, Site, allow, gateway_key, now_ms,
    site::{TOPIC, WAIT, ether},
    until, write_gateway,
};
use crate::{
    harness::{NodeOptions, RunningNode, dev_account, parse_quantity},
    journey::abi::ISemantics,
    load::usage_of,
};
use alloy_primitives::{B256, Bytes, I256, U256, keccak256};
use alloy_sol_types::{SolCall, SolEvent, SolValue};
use eyre::{bail, ensure};
use pervade_chainspec::params::{ENROLL_INSTANCES_MAX, SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{IThings, fleet::instance_name};
use pervade_evidence::{KeyType, PublicKey, Tally};
use serde_json::json;
use std::{
    fmt,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    time::{Duration, Instant},
};

/// Longest wait for all messages.
const ALL_MAX: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(5);
/// Messages that are looked for in one batch of calls.
const PAGE: usize = 100;
/// The property that the meter measures.
const ENERGY: &str = "http://qudt.org/vocab/quantitykind/ActiveEnergy";
const MODEL: &str = include_str!("../../../contracts/models/energy-meter/model.json");
const MAPPING: &str = include_str!("../../../contracts/models/energy-meter/tasmota-energy.mapping.json");
/// Messages that CPU time is stated for.
const UNIT: f64 = 10_000.0;

alloy_sol_types::sol! {
    /// What is called of `Shipping.sol`.
    contract IAsker {
        function ask(string calldata device) external;
        function lastRequest() external view returns (uint256);
    }
}

/// What is measured.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct ThroughputOptions {
    /// Messages of each kind
    #[arg(long, default_value_t = 40_000)]
    pub messages: u64,
    /// Devices of a fleet, for whose messages the gateway vouches; 0: signed messages only
    #[arg(long, default_value_t = 10_000)]
    pub devices: u64,
    /// Requests of a contract, one after the other
    #[arg(long, default_value_t = 50)]
    pub requests: u64,
    /// Time between blocks of the requests' chain, milliseconds
    #[arg(long, default_value_t = 200)]
    pub period_ms: u64,
}

/// The figures of one run.
#[derive(Debug, Clone)]
pub struct ThroughputReport {
    /// Messages, by their kind.
    pub messages: Vec<(String, MessagePace)>,
    /// What checking one signature takes by itself, seconds.
    pub signature_s: f64,
    /// Requests.
    pub requests: RequestPace,
}

/// From MQTT to `latest`.
#[derive(Debug, Clone, Copy)]
pub struct MessagePace {
    /// How many.
    pub count: u64,
    /// From the first one at the broker until `latest` says what the newest one said.
    pub elapsed: Duration,
    /// Node and gateway meanwhile, seconds.
    pub cpu_s: [f64; 2],
}

/// From a request in a block to its callback in a block.
#[derive(Debug, Clone, Copy)]
pub struct RequestPace {
    /// How many.
    pub count: u64,
    /// Half of them took at most this.
    pub median: Duration,
    /// The slowest.
    pub longest: Duration,
    /// Time between blocks.
    pub period: Duration,
}

impl fmt::Display for ThroughputReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| messages | a second | CPU s per 10,000: node | gateway |\n|---|---|---|---|")?;
        for (kind, MessagePace { count, elapsed, cpu_s }) in &self.messages {
            let [node, gateway] = cpu_s.map(|seconds| seconds * UNIT / *count as f64);
            let pace = *count as f64 / elapsed.as_secs_f64();
            writeln!(f, "| {count} {kind} | {pace:.0} | {node:.2} | {gateway:.2} |")?;
        }
        writeln!(
            f,
            "\n10,000 signatures alone take {:.2} CPU s, in the node and in the gateway\n",
            self.signature_s * UNIT
        )?;
        let RequestPace { count, median, longest, period } = self.requests;
        writeln!(f, "| requests | p50, request to callback | longest | block interval |")?;
        writeln!(f, "|---|---|---|---|")?;
        let [median, longest, period] = [median, longest, period].map(|time| time.as_millis());
        write!(f, "| {count} | {median} ms | {longest} ms | {period} ms |")
    }
}

/// Measures both.
///
/// # Errors
/// A message or an answer does not come.
pub async fn throughput(folder: &Path, options: ThroughputOptions) -> eyre::Result<ThroughputReport> {
    let ThroughputOptions { messages: count, devices, .. } = options;
    let mut messages = vec![("signed, of one device".to_owned(), signed(&folder.join("signed"), count).await?)];
    for devices in [1, devices].into_iter().filter(|_| devices > 0) {
        let pace = vouched(&folder.join(format!("vouched-{}", messages.len())), count, devices).await?;
        messages.push((format!("vouched, of a fleet of {devices}"), pace));
    }
    let signature_s = check_signatures(&Device::new("meter"), 1_000)? / 1_000.0;
    let requests = requests(&folder.join("requests"), options.requests, options.period_ms).await?;
    Ok(ThroughputReport { messages, signature_s, requests })
}

/// Signed messages of one device, from a real broker until the chain's latest value is the newest one's.
async fn signed(folder: &Path, count: u64) -> eyre::Result<MessagePace> {
    let mut site = Site::start(folder, Protocol::Mqtt).await?;
    let (model, mapping) = site.owner.define(MODEL, MAPPING).await?;
    let meter = Device::new("meter");
    site.register(&[&meter]).await?;
    // One reading a millisecond, the newest now; the meter has counted one watt-hour in each.
    let first_ms = now_ms() - count;
    let readings: Vec<_> = (1..=count)
        .map(|n| (TOPIC.to_owned(), meter.say(n, first_ms + n, mapping, &reading(n)).to_string().into_bytes()))
        .collect();
    let pace = measure(&site, readings, (meter.id(), model, count)).await?;
    let numbers: Vec<u64> = (1..=count).collect();
    for page in numbers.chunks(PAGE) {
        let calls = page.iter().map(|sequence| {
            let data = IThings::isPublishedCall { thing: meter.id(), sequence: *sequence }.abi_encode();
            ("eth_call", json!([{ "to": THINGS_ADDRESS, "data": Bytes::from(data) }, "latest"]))
        });
        for (sequence, answer) in page.iter().zip(site.owner.rpc.batch(calls.collect()).await?) {
            ensure!(parse_quantity(&answer?)? == U256::ONE, "message {sequence} is not published");
        }
    }
    Ok(pace)
}

/// The same messages without signatures, of devices that one subscription brings. Each has spoken before.
async fn vouched(folder: &Path, count: u64, devices: u64) -> eyre::Result<MessagePace> {
    let mut site = Site::start(folder, Protocol::Mqtt).await?;
    let (model, mapping) = site.owner.define(MODEL, MAPPING).await?;
    let form = json!({ "href": format!("mqtt://{BROKER_HOST}:{}", site.link.port), "mqv:filter": "tele/{{N}}/SENSOR" });
    let thing_model = json!({
        "@context": "https://www.w3.org/2022/wot/td/v1.1", "@type": "tm:ThingModel", "title": "Meter {{N}}",
        "securityDefinitions": { "none": { "scheme": "nosec" } }, "security": "none",
        "events": { "sensor": { "pervade:mapping": mapping, "forms": [form] } },
    });
    let id = "urn:example:meter:{{N}}".to_owned();
    let fleet = keccak256((site.owner.address(), id.clone()).abi_encode_params());
    site.owner.things(&IThings::registerFleetCall { id, model: thing_model.to_string().into_bytes().into() }).await?;
    site.owner.things(&IThings::setVoucherCall { thing: fleet, least: IThings::Voucher::Gateway }).await?;
    let values: Vec<_> = (0..devices).map(|device| vec![device.to_string()]).collect();
    let enroll = |some: &[Vec<String>]| IThings::enrollCall { fleet, instances: some.to_vec() };
    site.owner.call_all(THINGS_ADDRESS, &values.chunks(ENROLL_INSTANCES_MAX).map(enroll).collect::<Vec<_>>()).await?;
    site.owner.things(&IThings::assignGatewaysCall { thing: fleet, gateways: vec![gateway_key(0).address()] }).await?;
    let topic = |n: u64| format!("tele/{}/SENSOR", n % devices);
    let thing = |n: u64| instance_name(fleet, &format!("urn:example:meter:{}", n % devices));
    until("a first value", async || {
        site.broker.publish(&topic(0), vec![reading(0)]).await?;
        Ok(site.owner.view(SEMANTICS_ADDRESS, &latest(thing(0), model)).await.is_ok())
    })
    .await?;
    let say = async |first: u64, last: u64| {
        measure(&site, (first..=last).map(|n| (topic(n), reading(n))).collect(), (thing(last), model, last)).await
    };
    say(1, devices).await?;
    let head = async || parse_quantity(&site.owner.rpc.call("eth_blockNumber", json!([])).await?);
    let before: u64 = head().await?.to();
    let pace = say(devices + 1, devices + count).await?;
    let mut counted = 0;
    for block in (before + 1..=head().await?.to()).map(U256::from) {
        let filter = json!({ "fromBlock": block, "toBlock": block, "topics": [IThings::Vouched::SIGNATURE_HASH] });
        counted += site.owner.rpc.call("eth_getLogs", json!([filter])).await?.as_array().map_or(0, Vec::len);
    }
    ensure!(counted as u64 == count, "blocks have {counted} of {count} messages");
    Ok(pace)
}

fn reading(watt_hours: u64) -> Vec<u8> {
    format!(r#"{{"ENERGY":{{"Total":{}.{:03}}}}}"#, watt_hours / 1_000, watt_hours % 1_000).into_bytes()
}

fn latest(thing: B256, model: B256) -> ISemantics::latestCall {
    ISemantics::latestCall { source: thing, subject: thing, model, property: keccak256(ENERGY) }
}

/// Publishes messages, each to its topic, and waits until a thing's latest value is that of the last one.
async fn measure(
    site: &Site,
    messages: Vec<(String, Vec<u8>)>,
    (thing, model, newest): (B256, B256, u64),
) -> eyre::Result<MessagePace> {
    let Broker::Mosquitto(broker) = &site.broker else { bail!("the broker is not mosquitto") };
    let cpu_s = || eyre::Ok([usage_of(site.node.pid())?.cpu_s, usage_of(site.gateway.pid())?.cpu_s]);
    let (count, newest) = (messages.len() as u64, I256::try_from(newest)?);
    let (before, begun) = (cpu_s()?, Instant::now());
    broker.publish_each(messages).await?;
    site.owner.wait_for(SEMANTICS_ADDRESS, &latest(thing, model), ALL_MAX, |found| found.number == newest).await?;
    // The newest one may have come before others: until the gateway holds none.
    while site.gateway.status().await?["messages"] != json!(0) {
        ensure!(begun.elapsed() < ALL_MAX, "the gateway still holds messages after {ALL_MAX:?}");
        tokio::time::sleep(POLL).await;
    }
    let (elapsed, after) = (begun.elapsed(), cpu_s()?);
    Ok(MessagePace { count, elapsed, cpu_s: [after[0] - before[0], after[1] - before[1]] })
}

/// Checks as many signatures of the device as the chain does, on one core. Returns how long it took, seconds.
fn check_signatures(device: &Device, count: u64) -> eyre::Result<f64> {
    let key = PublicKey::from_raw(KeyType::Secp256k1, &device.public_key())?;
    let digests = (0..count).map(|number| keccak256(number.to_be_bytes()));
    let signed = digests.map(|digest| Ok((digest, device.sign(digest)?))).collect::<eyre::Result<Vec<_>>>()?;
    let mut tally = Tally::default();
    let begun = Instant::now();
    for (digest, signature) in &signed {
        key.verify_digest(&digest.0, signature, &mut tally)?;
    }
    ensure!(tally.secp256k1 == count, "{} signatures were checked of {count}", tally.secp256k1);
    Ok(begun.elapsed().as_secs_f64())
}

/// From a request in a block to its callback in a block, one after the other, with a service that answers at once.
async fn requests(folder: &Path, count: u64, period_ms: u64) -> eyre::Result<RequestPace> {
    let service = HttpService::start(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), "420").await?;
    service.replies.lock().delay = Duration::from_millis(1);
    let config = allow("http", "carrier.test", "127.0.0.1", service.address.port());
    write_gateway(folder, 0, &config)?;
    let options = NodeOptions::of_folder(&folder.join("data"), folder).arg("--dev");
    let options = GATEWAY_ARGUMENTS.iter().fold(options, |options, argument| options.arg(argument));
    let node = RunningNode::start(&options.arg("--dev.period").arg(format!("{period_ms}ms"))).await?;
    let mut owner = Client::new(node.rpc.url(), dev_account(0)).await?;
    let carrier = Device::new("carrier");
    let href = format!("http://carrier.test:{}/ShipmentCost{{?device}}", service.address.port());
    let property = json!({ "uriVariables": { "device": { "type": "string" } }, "forms": [{ "href": href }] });
    let affordances = json!({ "properties": { "shipmentCost": property } });
    carrier.register(&mut owner, &affordances, &[gateway_key(0).address()]).await?;
    let arguments = (carrier.id(), U256::ZERO, U256::ONE).abi_encode_params();
    let shipping = owner.deploy(include_str!("../../contracts/Shipping.hex"), arguments, U256::ZERO).await?;
    carrier.grant(&mut owner, shipping).await?;
    owner.call(THINGS_ADDRESS, &IThings::fundCall { account: shipping }, ether(10)).await?;
    let mut times = Vec::new();
    for _ in 0..count {
        owner.call(shipping, &IAsker::askCall { device: "VerticalPump".into() }, U256::ZERO).await?;
        let in_block = Instant::now();
        let request = owner.view(shipping, &IAsker::lastRequestCall {}).await?;
        let status = IThings::statusOfCall { requestId: request };
        let ended = |found: &IThings::statusOfReturn| found.status == IThings::Status::Fulfilled;
        owner.wait_for(THINGS_ADDRESS, &status, WAIT, ended).await?;
        times.push(in_block.elapsed());
    }
    times.sort();
    let median = times.get(times.len() / 2).copied().unwrap_or_default();
    let longest = times.last().copied().unwrap_or_default();
    Ok(RequestPace { count, median, longest, period: Duration::from_millis(period_ms) })
}
