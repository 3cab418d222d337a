//! Secrecy as a property of a network from the founding ceremony.
//!
//! Four members follow `docs/connect/private-streams.md` with their generated settings, and every name and value is a
//! random marker. No marker may reach the chain, a log, a metric, a backup, or the disk of a member that may not read
//! it. A public thing shows that each search can find such data.
use crate::private::{
    Steps,
    devices::{self, Device, Reading, Source},
    network::now,
    search::{Haystack, Marker},
};
use alloy_primitives::{Bytes, U64};
use alloy_sol_types::SolCall;
use eyre::{ContextCompat, WrapErr, ensure};
use futures_util::future::try_join_all;
use pervade_contracts::IPrivateStreams::commitCall;
use pervade_testkit::Process;
use pervade_tests::{
    gateway::{Mosquitto, printed_id},
    harness::{Rpc, free_ports, parse_quantity, pervade_binary},
};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

const MEMBERS: [&str; 4] = ["carrier", "retailer", "auditor", "competitor"];
/// The longest wait. A small batch is committed only at the end of its minute.
const WAIT_MAX: Duration = Duration::from_secs(180);
const POLL: Duration = Duration::from_millis(500);
const MINUTE_MS: u64 = 60_000;

/// Runs a command in the network's directory, and returns its output.
async fn pervade(root: &Path, line: &str) -> eyre::Result<String> {
    let mut command = tokio::process::Command::new(pervade_binary()?);
    command.args(line.split_whitespace()).current_dir(root).stdin(Stdio::null()).kill_on_drop(true);
    let output = command.output().await?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.success(), "pervade {line}: {text}");
    Ok(text)
}

/// A founding member with its running node.
struct Founder {
    name: &'static str,
    root: PathBuf,
    process: Process,
    rpc: Rpc,
    metrics_port: u16,
}

impl Founder {
    fn start(root: &Path, name: &'static str) -> eyre::Result<Self> {
        let [port, metrics_port] = free_ports()?;
        let ports = format!("--addr 127.0.0.1 --http.port {port} --ws.port {port} --metrics 127.0.0.1:{metrics_port}");
        let mut command = std::process::Command::new(pervade_binary()?);
        command.args(["node", "--config", "node.toml"]).args(ports.split(' ')).current_dir(root.join(name));
        let process = Process::logged(&mut command, root.join(format!("{name}.log")))?;
        let keys = fs::read_to_string(root.join(name).join("api-keys.txt"))?;
        let rpc = Rpc::new(format!("http://127.0.0.1:{port}/{}", keys.split(' ').next().wrap_err("no API key")?));
        Ok(Self { name, root: root.to_owned(), process, rpc, metrics_port })
    }

    async fn read(&self, line: &str) -> eyre::Result<String> {
        pervade(&self.root, &format!("{line} --rpc {}", self.rpc.url())).await
    }

    /// Runs a command with the key of the member's admin.
    async fn send(&self, line: &str) -> eyre::Result<String> {
        let key = format!("{}-keys/admin", self.name);
        self.read(&format!("{line} --key {key}.json --password {key}-password.txt")).await
    }

    /// Repeats a command until it succeeds with the wanted output.
    async fn wait_for(&self, line: &str, is_wanted: impl Fn(&str) -> bool) -> eyre::Result<()> {
        let started = Instant::now();
        loop {
            match self.read(line).await {
                Ok(output) if is_wanted(&output) => return Ok(()),
                last => ensure!(started.elapsed() < WAIT_MAX, "{}: pervade {line}: {last:?}", self.name),
            }
            tokio::time::sleep(POLL).await;
        }
    }

    async fn wait_for_readings(&self, device: &Device) -> eyre::Result<()> {
        self.wait_for(&format!("thing history {}", device.id), |text| device.is_all_in(text)).await
    }

    /// Returns the results of a method for each block.
    async fn of_each_block(&self, method: &str, rest: &[Value]) -> eyre::Result<Vec<Value>> {
        let head: u64 = parse_quantity(&self.rpc.call("eth_blockNumber", json!([])).await?)?.to();
        let mut results = Vec::new();
        for number in 0..=head {
            let params = [&[json!(U64::from(number))], rest].concat();
            results.push(self.rpc.call(method, params.into()).await?);
        }
        Ok(results)
    }

    /// Backs up the running node into a new directory, and returns all files of the backup.
    async fn back_up(&self, directory: &str, flags: &str) -> eyre::Result<Haystack> {
        pervade(&self.root, &format!("backup {directory} --dir {} {flags}", self.name)).await?;
        let mut files = Haystack::default();
        files.add_files(&self.root.join(directory))?;
        Ok(files)
    }

    /// Stops the node, and returns all of its files.
    fn stop(mut self) -> eyre::Result<Haystack> {
        self.process.kill()?;
        let mut files = Haystack::default();
        files.add_files(&self.root.join(self.name))?;
        Ok(files)
    }
}

/// Founds the network, and starts its nodes. The only setting that a member changes is where its gateway may connect.
async fn found(root: &Path, gateway_rules: &str) -> eyre::Result<[Founder; 4]> {
    for (name, port) in MEMBERS.into_iter().zip(free_ports::<4>()?) {
        pervade(root, &format!("member init {name} --host 127.0.0.1 --port {port} --dir {name}")).await?;
    }
    let files = MEMBERS.map(|name| format!("{name}.member.json")).join(" ");
    pervade(root, &format!("genesis new --chain-id 7 --out genesis.json {files}")).await?;
    for name in MEMBERS {
        pervade(root, &format!("member join genesis.json --dir {name}")).await?;
    }
    fs::write(root.join("carrier/gateway.toml"), gateway_rules)?;

    let [carrier, retailer, auditor, competitor] = MEMBERS.map(|name| Founder::start(root, name));
    let founders = [carrier?, retailer?, auditor?, competitor?];
    try_join_all(founders.iter().map(|founder| founder.wait_for("private status", |_| true))).await?;
    Ok(founders)
}

/// Offers a trip of a private truck without asking for confidentiality, and returns the markers of its price.
async fn offer_trip(carrier: &Founder, truck: &Device) -> eyre::Result<Vec<Marker>> {
    // The number of cents fills exactly six bytes.
    let cents = rand::random::<u64>() >> 16 | 1 << 47;
    let price = format!("{}.{:02}", cents / 100, cents % 100);
    let offer = json!({
        "terms": "cold-chain", "supplier": "carrier", "customer": "retailer", "arbiter": "auditor", "referee": "auditor",
        "currency": "EUR", "start": "+1h", "period": "24h",
        "sources": [{ "device": truck.id, "property": "geo" }, { "device": truck.id, "property": "Temperature" }],
        "parameters": {
            "price": price, "low": "2", "high": "8", "allowedSeconds": "0s", "penaltyPerHour": "600.00",
            "origin": { "latitude": "59", "longitude": "10" }, "destination": { "latitude": "60", "longitude": "10" },
        },
    });
    fs::write(carrier.root.join("offer.json"), offer.to_string())?;
    carrier.send("agreement offer offer.json --override unknown-mapping --yes").await?;
    Ok(vec![Marker::new("price", price), Marker::new("price in cents", &cents.to_be_bytes()[2..])])
}

/// Checks that the chain has batches, and that each shows only whole minutes.
fn check_times(blocks: &[Value]) -> eyre::Result<()> {
    let transactions = blocks.iter().filter_map(|block| block["transactions"].as_array()).flatten();
    let inputs = transactions.filter_map(|transaction| transaction["input"].as_str()?.parse::<Bytes>().ok());
    let commits = inputs.filter_map(|input| commitCall::abi_decode(&input).ok());
    let spans = Vec::from_iter(commits.filter(|commit| commit.count > 0).map(|commit| (commit.firstMs, commit.lastMs)));
    let is_rounded = |(first, last): &(u64, u64)| first % MINUTE_MS == 0 && last % MINUTE_MS == MINUTE_MS - 1;
    ensure!(!spans.is_empty() && spans.iter().all(is_rounded), "the batches show the times {spans:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_default_settings_keep_private_readings_from_everyone_else() -> eyre::Result<()> {
    Steps::in_directory(async |root, steps| Box::pin(run(root, steps)).await).await
}

async fn run(root: &Path, steps: &Steps) -> eyre::Result<()> {
    fs::create_dir(root.join("broker"))?;
    let broker = Mosquitto::start(&root.join("broker"))?;
    devices::write_mapping(root)?;
    let fleet = Source::fleet("the fleet");
    let public_source = Source::thing("the public thing");
    let founders = found(root, &(fleet.gateway_rule(&broker) + &public_source.gateway_rule(&broker))).await?;
    let [carrier, retailer, auditor, competitor] = &founders;
    steps.record("the network is founded", Ok(()));

    // The retailer reads the whole fleet, and the auditor one truck.
    let [audited, shipping, erased] = ["audited", "shipping", "erased"].map(|name| fleet.device(name));
    let public = public_source.device("public");
    let stream = printed_id(&carrier.send(&fleet.add(&broker, "--private --reader retailer")).await?, "fleet")?;
    for truck in [&audited, &shipping, &erased] {
        truck.publish(&broker, (0..4).rev().map(|minutes| Reading::cold(now() - 60 * minutes))).await?;
    }
    carrier.send(&public_source.add(&broker, "--public")).await?;
    public.publish(&broker, [Reading::cold(now())]).await?;
    carrier
        .send(&format!("private reader add {stream} auditor --device {} --from start --until 1d", audited.id))
        .await?;
    try_join_all([&audited, &shipping, &erased].map(|truck| retailer.wait_for_readings(truck))).await?;
    auditor.wait_for_readings(&audited).await?;
    competitor.wait_for_readings(&public).await?;
    steps.record("the readers have the readings", Ok(()));

    let price = offer_trip(carrier, &shipping).await?;
    retailer.wait_for("agreement show 1", |text| text.contains("Freight")).await?;
    auditor.wait_for(&format!("readings prove audit.bundle --thing {}", audited.id), |_| true).await?;
    carrier.send(&format!("private erase {stream} --device {} --yes", erased.id)).await?;
    for holder in [carrier, retailer] {
        holder.wait_for("private status", |text| text.contains("1 of 1 applied")).await?;
    }
    steps.record("a trip is offered, a truck is proved and another erased", Ok(()));

    let [audited_marks, shipping_marks, erased_marks] = [&audited, &shipping, &erased].map(|it| it.markers(|_| true));
    let addresses = fleet.address_markers();
    let secrets = [&audited_marks[..], &shipping_marks, &erased_marks, &addresses, &price].concat();
    let public_marks = public.stored_markers(|_| true);

    let blocks = carrier.of_each_block("eth_getBlockByNumber", &[json!(true)]).await?;
    let receipts = carrier.of_each_block("eth_getBlockReceipts", &[]).await?;
    let mut chain = Haystack::default();
    chain.add("the chain", json!([blocks, receipts]).to_string());
    steps.record("the chain has no markers", chain.has_all(&public_marks).and(chain.has_none(&secrets)));
    steps.record("the chain shows only the minutes of the messages", check_times(&blocks));

    let mut monitoring = Haystack::default();
    for Founder { name, metrics_port, process, .. } in &founders {
        let client = reqwest::Client::builder().no_proxy().build()?;
        let metrics = client.get(format!("http://127.0.0.1:{metrics_port}/metrics")).send().await?.text().await?;
        ensure!(metrics.contains("pervade_") && !process.log().is_empty(), "{name} has no metrics or no log");
        monitoring.add(format!("the metrics of {name}"), metrics);
        monitoring.add(format!("the log of {name}"), process.log());
    }
    steps.record("logs and metrics have no markers", monitoring.has_none(&secrets));

    // The control is a backup that the operator has chosen not to encrypt.
    let stored = |truck: &Device| truck.stored_markers(|_| true);
    let readable = [stored(&audited), stored(&shipping)].concat();
    let hidden = carrier.back_up("backup", "").await?.has_none(&secrets);
    let found = carrier.back_up("plain-backup", "--plain").await?.has_all(&readable);
    steps.record("a backup has no markers", found.and(hidden));

    // Each disk has what its member may read, which also shows that the search works there.
    let disks = [
        (readable.clone(), erased_marks.clone()),
        (readable, [&erased_marks[..], &addresses].concat()),
        // As the arbiter, the auditor may learn the offer, which names the shipping truck, but not that truck's readings.
        (stored(&audited), [&erased_marks[..], &addresses, &without_names(shipping_marks)].concat()),
        (public_marks, secrets),
    ];
    for (founder, (expected, forbidden)) in founders.into_iter().zip(disks) {
        let name = founder.name;
        let files = founder.stop().wrap_err(name)?;
        let checked = files.has_all(&expected).and(files.has_none(&forbidden));
        steps.record(&format!("the {name} has only what it may read"), checked);
    }
    Ok(())
}

fn without_names(mut markers: Vec<Marker>) -> Vec<Marker> {
    markers.retain(|marker| !marker.name.starts_with("ID of") && !marker.name.starts_with("name of"));
    markers
}
