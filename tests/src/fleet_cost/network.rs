//! Starts a broker, validators and gateways, and enrolls a fleet, using only the command line.
use super::cost::Load;
use crate::{
    gateway::{Mosquitto, allow, gateway_key, write_gateway},
    harness::{Rpc, dev_account, free_port_range, parse_quantity},
};
use alloy_primitives::keccak256;
use eyre::{Context, ContextCompat, bail, ensure};
use pervade_cli::testnet::{AGENT_KEYSTORE_FILE, AGENT_PASSWORD_FILE, API_KEYS_FILE};
use serde_json::{Value, json};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};
use tempfile::TempDir;

pub(super) const VALIDATORS: u16 = 4;
/// The validator whose member reads a private stream. The first one's member owns it.
pub(super) const READER: u16 = 1;
pub(super) const TEMPERATURE: &str = "http://qudt.org/vocab/quantitykind/Temperature";
const HUMIDITY: &str = "http://qudt.org/vocab/quantitykind/RelativeHumidity";
const PRESSURE: &str = "http://qudt.org/vocab/quantitykind/AtmosphericPressure";
const FLEET: &str = "urn:example:room:{{NAME}}";
const BROKER_HOST: &str = "broker.example";
/// The number of devices per `pervade fleet enroll`, which keeps its command line short.
const ENROLLED_AT_ONCE: usize = 5_000;
const POLL: Duration = Duration::from_millis(500);
/// The maximum time to wait for a start or for a backlog.
const WAIT_MAX: Duration = Duration::from_secs(900);
/// The same for a private stream, which never has a long backlog.
const PRIVATE_WAIT_MAX: Duration = Duration::from_secs(120);
/// The time without a gateway transaction after which a load counts as finished.
const QUIET: Duration = Duration::from_secs(3);

/// A `pervade` binary.
#[derive(Clone)]
pub(super) struct Release {
    pub(super) binary: PathBuf,
    /// Whether it has the command line of commit 5ae3473.
    is_legacy: bool,
    /// Whether its gateway has a journal. Such a release also keeps readings when state history is pruned.
    pub(super) has_journal: bool,
}

impl Release {
    pub(super) fn of(binary: &Path) -> eyre::Result<Self> {
        let binary = binary.canonicalize().wrap_err_with(|| binary.display().to_string())?;
        let help = |command| output(Command::new(&binary).args([command, "--help"]));
        let (is_legacy, has_journal) = (help("datadir").is_err(), help("gateway")?.contains("--journal-dir"));
        Ok(Self { binary, is_legacy, has_journal })
    }

    /// Runs a subcommand of `pervade datadir`.
    pub(super) fn datadir(&self, directory: &Path, arguments: &[&str]) -> eyre::Result<String> {
        let name = if self.is_legacy { "db" } else { "datadir" };
        output(Command::new(&self.binary).arg(name).args(arguments).arg("--datadir").arg(directory))
    }

    fn command(&self, directory: &Path) -> Command {
        let mut command = Command::new(&self.binary);
        command.current_dir(directory);
        command
    }

    fn gateway_config(&self, port: u16) -> String {
        if self.is_legacy {
            return format!(
                "[[allow]]\nscheme = \"mqtt\"\nhost = \"{BROKER_HOST}\"\nport = {port}\npath = \"/**\"\n\
                 [[alias]]\nhost = \"{BROKER_HOST}\"\naddress = \"127.0.0.1\"\n"
            );
        }
        allow("mqtt", BROKER_HOST, "127.0.0.1", port)
    }
}

/// Runs a command and returns its standard output.
pub(super) fn output(command: &mut Command) -> eyre::Result<String> {
    let name = format!("{:?} {:?}", command.get_program(), command.get_args().take(2).collect::<Vec<_>>());
    let output = command.stdin(Stdio::null()).output().wrap_err_with(|| format!("failed to run {name}"))?;
    ensure!(output.status.success(), "{name}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// A child process that is killed when dropped.
pub(super) struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    pub(super) fn spawn(command: &mut Command, log: PathBuf) -> eyre::Result<Self> {
        let file = File::options().create(true).append(true).open(&log)?;
        Ok(Self { child: command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).spawn()?, log })
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(super) fn signal(&self, name: &str) -> eyre::Result<()> {
        output(Command::new("kill").args([&format!("-{name}"), &self.pid().to_string()])).map(drop)
    }

    /// Sends a signal and waits until the process has exited.
    pub(super) fn stop(&mut self, signal: &str) -> eyre::Result<()> {
        self.signal(signal)?;
        Ok(self.child.wait().map(drop)?)
    }

    /// Returns an error with the log if the process has exited.
    pub(super) fn check(&mut self) -> eyre::Result<()> {
        match self.child.try_wait()? {
            None => Ok(()),
            Some(status) => bail!("{} ends with {status}:\n{}", self.log.display(), fs::read_to_string(&self.log)?),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Errors are ignored, because the process may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The origin of the readings' times.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Clock {
    Gateway,
    Payload,
}

/// A running network with a fleet.
pub(super) struct Network {
    pub(super) release: Release,
    pub(super) gateways: Vec<Process>,
    pub(super) nodes: Vec<Process>,
    pub(super) broker: Mosquitto,
    /// A client of the last validator.
    pub(super) rpc: Rpc,
    /// The first of the ports: one per validator for each of peers, RPC, node metrics and gateway metrics.
    port: u16,
    block_period: Duration,
    is_private: bool,
    pub(super) directory: TempDir,
}

impl Network {
    /// Starts a network with default settings. More than one gateway makes a quorum.
    pub(super) async fn start(release: &Release, load: Load, clock: Clock) -> eyre::Result<Self> {
        let Load { gateways, devices, block_period_ms, validators, is_private, .. } = load;
        let directory = tempfile::Builder::new().prefix("pervade-fleet-").tempdir()?;
        let port = free_port_range(usize::from(4 * VALIDATORS))?;
        let mut init = format!(
            "testnet init --dir . --port {port} --http.port {} --block-period-ms {block_period_ms}",
            port + VALIDATORS
        );
        if is_private {
            init += &format!(" --validators {validators}");
        }
        init.extend(load.empty_block_period_ms.map(|period| format!(" --empty-block-period-ms {period}")));
        output(release.command(directory.path()).args(init.split(' ')))?;
        let (broker, rpc) = (Mosquitto::start(directory.path())?, Rpc::new(url(port + VALIDATORS + validators - 1)));
        let block_period = Duration::from_millis(block_period_ms);
        let mut network = Self {
            release: release.clone(),
            gateways: Vec::new(),
            nodes: Vec::new(),
            broker,
            rpc,
            port,
            block_period,
            is_private,
            directory,
        };
        network.nodes = (0..validators).map(|index| network.spawn_node(index)).collect::<Result<_, _>>()?;
        network.wait("the first block", async |network| Ok(network.head().await? > 0)).await?;
        if is_private {
            let is_synced = async |network: &Self| {
                Ok(network.private_rpc(0)?.call("pervade_privateStatus", json!([])).await?["isSynced"] == true)
            };
            network.wait("the owner's private store", is_synced).await?;
        }
        network.enroll(gateways, devices, clock)?;
        network.gateways = (0..gateways).map(|index| network.spawn_gateway(index)).collect::<Result<_, _>>()?;
        let subscribed = async |network: &Self| Ok(!network.gateway_counts("subscriptions").await?.contains(&0));
        network.wait("the subscriptions", subscribed).await?;
        // A subscription is listed before the broker has confirmed it.
        tokio::time::sleep(QUIET).await;
        Ok(network)
    }

    pub(super) fn node_directory(&self, index: u16) -> PathBuf {
        self.directory.path().join(format!("node{index}"))
    }

    /// Returns a client of a validator that has the role `private`.
    pub(super) fn private_rpc(&self, index: u16) -> eyre::Result<Rpc> {
        let keys = fs::read_to_string(self.node_directory(index).join(API_KEYS_FILE))?;
        let key = keys.split_whitespace().next().wrap_err("no API key")?;
        Ok(Rpc::new(format!("{}/{key}", url(self.port + VALIDATORS + index))))
    }

    /// Returns the validators whose cost counts. Those of a private stream's owner and reader do not.
    pub(super) fn measured_nodes(&self) -> &[Process] {
        if self.is_private { &self.nodes[usize::from(READER) + 1..] } else { &self.nodes }
    }

    pub(super) fn spawn_node(&self, index: u16) -> eyre::Result<Process> {
        let directory = self.node_directory(index);
        let arguments = format!("node --config node.toml --metrics 127.0.0.1:{}", self.port + 2 * VALIDATORS + index);
        Process::spawn(self.release.command(&directory).args(arguments.split(' ')), directory.join("node.log"))
    }

    fn spawn_gateway(&self, index: u16) -> eyre::Result<Process> {
        let directory = self.directory.path().join(format!("gateway{index}"));
        let (mut config, mut rpc) =
            (self.release.gateway_config(self.broker.port), url(self.port + VALIDATORS + index));
        if self.is_private {
            // The owner is not a development account. Heartbeats would only disturb the network without messages.
            config =
                config.replace(&dev_account(0).address().to_string(), "*") + "[private]\nheartbeat_seconds = 3600\n";
            rpc = self.private_rpc(0)?.url().to_owned();
        }
        write_gateway(&directory, index.into(), &config)?;
        let arguments = format!(
            "gateway --rpc {rpc} --metrics 127.0.0.1:{} --config gateway.toml --key gateway.json --password gateway.password{}",
            self.port + 3 * VALIDATORS + index,
            if self.release.has_journal { " --journal-dir journal" } else { "" },
        );
        Process::spawn(self.release.command(&directory).args(arguments.split(' ')), directory.join("gateway.log"))
    }

    fn enroll(&self, gateways: u16, devices: usize, clock: Clock) -> eyre::Result<()> {
        let directory = self.directory.path();
        let property = |iri, unit, exponent| json!({"iri": iri, "unit": unit, "exponent": exponent, "minimum": -100, "maximum": 200_000});
        let properties = [property(TEMPERATURE, "Cel", -2), property(HUMIDITY, "%", -2), property(PRESSURE, "Pa", 0)];
        let model = "urn:example:model:air";
        fs::write(directory.join("model.json"), json!({"iri": model, "properties": properties}).to_string())?;
        let rules = [(TEMPERATURE, "$.temperature"), (HUMIDITY, "$.humidity"), (PRESSURE, "$.pressure")];
        let rules = rules.map(|(property, value)| json!({"property": property, "value": value}));
        let mut mapping = json!({"model": model, "format": "Json", "observations": rules});
        if clock == Clock::Payload {
            mapping["time"] = json!({"path": "$.time", "format": "unix-s"});
        }
        fs::write(directory.join("air.mapping.json"), mapping.to_string())?;

        let rpc = if self.is_private { self.private_rpc(0)?.url().to_owned() } else { self.rpc.url().to_owned() };
        let fleet = |action| {
            let mut command = self.release.command(directory);
            command.args(["fleet", action, FLEET, "--rpc", &rpc]);
            command
        };
        let mut add = fleet("add");
        let topic = format!("mqtt://{BROKER_HOST}:{}/air/{{{{NAME}}}}", self.broker.port);
        add.args(["--mqtt", &topic, "--mapping", "air.mapping.json"]);
        if gateways > 1 {
            add.args(if self.release.is_legacy { ["--voucher", "gateways"] } else { ["--min-trust", "quorum"] });
        }
        for index in 0..gateways {
            add.args(["--gateway", &gateway_key(index.into()).address().to_string()]);
        }
        if self.is_private {
            let owner = self.node_directory(0);
            add.arg("--key")
                .arg(owner.join(AGENT_KEYSTORE_FILE))
                .arg("--password")
                .arg(owner.join(AGENT_PASSWORD_FILE));
            if self.nodes.len() > READER.into() {
                add.args(["--reader", &format!("member{READER}")]);
            }
            return output(add.arg("--private")).map(drop);
        }
        if self.release.has_journal {
            // Its gateways enroll each device with its first message, which is much faster than the command.
            return output(add.args(["--admit", &devices.to_string()])).map(drop);
        }
        output(&mut add)?;
        let names: Vec<_> = (0..devices).map(|device| format!("d{device}")).collect();
        names.chunks(ENROLLED_AT_ONCE).try_for_each(|names| output(fleet("enroll").args(names)).map(drop))
    }

    /// Polls until `is_done` returns true. Its errors count as false, because processes may still be starting.
    pub(super) async fn wait(
        &mut self,
        what: &str,
        mut is_done: impl AsyncFnMut(&Self) -> eyre::Result<bool>,
    ) -> eyre::Result<()> {
        let started = Instant::now();
        loop {
            let outcome = is_done(self).await;
            if matches!(outcome, Ok(true)) {
                return Ok(());
            }
            self.check()?;
            let limit = if self.is_private { PRIVATE_WAIT_MAX } else { WAIT_MAX };
            ensure!(started.elapsed() < limit, "timed out waiting for {what}: {outcome:?}\n{}", self.diagnosis().await);
            tokio::time::sleep(POLL).await;
        }
    }

    /// Returns an error with its log if a process has exited.
    pub(super) fn check(&mut self) -> eyre::Result<()> {
        self.nodes.iter_mut().chain(&mut self.gateways).try_for_each(Process::check)
    }

    /// Returns the status of the first gateway, and the last warnings of all processes.
    pub(super) async fn diagnosis(&self) -> String {
        let mut text =
            format!("gateway status: {}", get(self.port + 3 * VALIDATORS, "status").await.unwrap_or_default());
        for Process { log, .. } in self.nodes.iter().chain(&self.gateways) {
            let lines = fs::read_to_string(log).unwrap_or_default();
            let warnings = lines.lines().rev().filter(|line| line.contains("WARN") || line.contains("ERROR"));
            text.extend(warnings.take(5).map(|line| format!("\n{}: {line}", log.display())));
        }
        text
    }

    /// Waits until the gateways hold no messages and have stopped sending transactions.
    pub(super) async fn drain(&mut self) -> eyre::Result<()> {
        let (mut known, mut since) = (Vec::new(), Instant::now());
        let is_quiet = async |network: &Self| {
            let mut nonces = Vec::new();
            for index in (0..).take(network.gateways.len()) {
                let account = gateway_key(index).address();
                nonces.push(network.rpc.call("eth_getTransactionCount", json!([account, "latest"])).await?);
            }
            if nonces != known || network.gateway_counts("messages").await?.iter().any(|messages| *messages > 0) {
                (known, since) = (nonces, Instant::now());
            }
            Ok(since.elapsed() >= QUIET + network.block_period)
        };
        self.wait("the gateways' backlog", is_quiet).await
    }

    /// Returns a counter from the status of each gateway.
    pub(super) async fn gateway_counts(&self, name: &str) -> eyre::Result<Vec<u64>> {
        let mut counts = Vec::new();
        for port in (self.port + 3 * VALIDATORS..).take(self.gateways.len()) {
            let status: Value = serde_json::from_str(&get(port, "status").await?)?;
            counts.push(status[name].as_u64().wrap_err_with(|| format!("no `{name}` in {status}"))?);
        }
        Ok(counts)
    }

    pub(super) async fn head(&self) -> eyre::Result<u64> {
        quantity(&self.rpc.call("eth_blockNumber", json!([])).await?)
    }

    /// Returns a block without its transactions.
    pub(super) async fn block(&self, number: u64) -> eyre::Result<Value> {
        Ok(self.rpc.call("eth_getBlockByNumber", json!([format!("{number:#x}"), false])).await?)
    }

    /// Returns the number of consensus timeouts at the first validator. They repeat work and so distort the figures.
    pub(super) async fn timeouts(&self) -> eyre::Result<f64> {
        let metrics = get(self.port + 2 * VALIDATORS, "metrics").await?;
        let lines = metrics.lines().filter(|line| line.starts_with("pervade_consensus_timeouts_total"));
        Ok(lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
    }

    /// Returns the TCP payload that the validators have sent each other on their open connections, in bytes.
    pub(super) fn peer_bytes(&self) -> eyre::Result<f64> {
        let (first, last) = (self.port, self.port + VALIDATORS - 1);
        let filter = ["sport", "dport"].map(|end| format!("( {end} ge :{first} and {end} le :{last} )")).join(" or ");
        let sockets = output(Command::new("ss").args(["--tcp", "--info", "--numeric", &filter]))?;
        Ok(sockets.split_whitespace().filter_map(|word| word.strip_prefix("bytes_acked:")?.parse::<f64>().ok()).sum())
    }

    /// Pages through all temperature readings, and passes each entry to `each`.
    pub(super) async fn temperatures(&self, mut each: impl FnMut(&Value)) -> eyre::Result<()> {
        let mut filter = json!({"property": keccak256(TEMPERATURE), "fromBlock": "0x1"});
        loop {
            let page = self.rpc.call("pervade_getObservations", json!([filter])).await?;
            page["observations"].as_array().into_iter().flatten().for_each(&mut each);
            if page["next"].is_null() {
                return Ok(());
            }
            filter["cursor"] = page["next"].clone();
        }
    }
}

pub(super) fn quantity(value: &Value) -> eyre::Result<u64> {
    Ok(parse_quantity(value)?.saturating_to())
}

fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

async fn get(port: u16, path: &str) -> eyre::Result<String> {
    let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(30)).build()?;
    Ok(client.get(format!("{}/{path}", url(port))).send().await?.text().await?)
}
