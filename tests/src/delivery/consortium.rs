//! A network from the founding ceremony, operated only with the commands.
use super::process::FaultyProcess;
use crate::{
    gateway::Mosquitto,
    harness::{Rpc, free_ports, pervade_binary},
};
use alloy_primitives::Address;
use eyre::{ContextCompat, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

const WAIT_MAX: Duration = Duration::from_secs(180);
const POLL: Duration = Duration::from_millis(250);

/// Repeats a step until it succeeds, and otherwise returns its last error.
pub(super) async fn eventually<T>(mut step: impl AsyncFnMut() -> eyre::Result<T>) -> eyre::Result<T> {
    let started = Instant::now();
    loop {
        match step().await {
            Err(_) if started.elapsed() < WAIT_MAX => tokio::time::sleep(POLL).await,
            result => return result,
        }
    }
}

/// A running node, with a client that has its API key.
pub(super) struct MemberNode {
    pub(super) process: FaultyProcess,
    pub(super) rpc: Rpc,
}

/// The directory in which all commands run, and the devices' broker.
pub(super) struct Consortium {
    pub(super) dir: PathBuf,
    pub(super) broker: Mosquitto,
}

impl Consortium {
    /// Founds a network with one member, and starts its validator.
    pub(super) async fn found(dir: &Path, founder: &str, block_ms: u64) -> eyre::Result<(Self, MemberNode)> {
        fs::create_dir_all(dir.join("broker"))?;
        let this = Self { dir: dir.to_owned(), broker: Mosquitto::start(&dir.join("broker"))? };
        this.init(founder).await?;
        let periods = format!("--block-period-ms {block_ms} --empty-block-period-ms 1000");
        this.run(&format!("genesis new --chain-id 7 {periods} --out genesis.json {founder}.member.json")).await?;
        this.join(founder, "").await?;
        let node = this.start_node(founder, free_ports::<1>()?[0], "--private.owners 2").await?;
        Ok((this, node))
    }

    /// Runs a command, and returns its output.
    pub(super) async fn run(&self, line: &str) -> eyre::Result<String> {
        let mut command = tokio::process::Command::new(pervade_binary()?);
        let output = command.args(line.split_whitespace()).current_dir(&self.dir).kill_on_drop(true).output().await?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(output.status.success(), "pervade {line}: {text}");
        Ok(text)
    }

    /// Runs a command with a key such as `owner-keys/admin`.
    pub(super) async fn send(&self, node: &MemberNode, key: &str, line: &str) -> eyre::Result<String> {
        self.run(&format!("{line} --key {key}.json --password {key}-password.txt --rpc {}", node.rpc.url())).await
    }

    /// Generates a member's keys in the directories `NAME` and `NAME-keys`. Returns the address of its node.
    pub(super) async fn init(&self, name: &str) -> eyre::Result<String> {
        let [port] = free_ports()?;
        node_address(&self.run(&format!("member init {name} --host 127.0.0.1 --port {port} --dir {name}")).await?)
    }

    /// Writes the settings of a member's node, without the embedded gateway.
    pub(super) async fn join(&self, name: &str, flags: &str) -> eyre::Result<()> {
        self.run(&format!("member join genesis.json --dir {name} {flags}")).await?;
        let file = self.dir.join(name).join("node.toml");
        let settings = fs::read_to_string(&file)?;
        let sections = Vec::from_iter(settings.split("\n\n").filter(|section| !section.starts_with("[gateway]")));
        Ok(fs::write(file, sections.join("\n\n"))?)
    }

    pub(super) fn account(&self, key: &str) -> eyre::Result<Address> {
        pervade_node::keys::stored_address(&self.dir.join(format!("{key}.json")))?.wrap_err("a keystore has no address")
    }

    /// Starts the node in a directory, and waits until it has caught up.
    pub(super) async fn start_node(&self, name: &str, port: u16, flags: &str) -> eyre::Result<MemberNode> {
        let ports = format!("--addr 127.0.0.1 --http.port {port} --ws.port {port} --metrics 127.0.0.1:0");
        let process = self.start(name, &format!("node --config node.toml {ports} {flags}"))?;
        let keys = fs::read_to_string(self.dir.join(name).join("api-keys.txt"))?;
        let rpc = Rpc::new(format!("http://127.0.0.1:{port}/{}", keys.split(' ').next().unwrap_or_default()));
        eventually(async || {
            let status = rpc.call("pervade_privateStatus", serde_json::json!([])).await?;
            ensure!(status["isSynced"] == true && !status["member"].is_null(), "{name} is not synced: {status}");
            Ok(())
        })
        .await?;
        Ok(MemberNode { process, rpc })
    }

    /// Starts a gateway in a new directory.
    pub(super) fn start_gateway(&self, name: &str, key: &str, nodes: &[&MemberNode]) -> eyre::Result<FaultyProcess> {
        fs::create_dir(self.dir.join(name))?;
        fs::write(self.dir.join(name).join("gateway.toml"), "[batch]\ndelay_ms = 200\n")?;
        let urls = Vec::from_iter(nodes.iter().map(|node| node.rpc.url())).join(",");
        let line = format!(
            "gateway --rpc {urls} --config gateway.toml --key ../{key}.json --password ../{key}-password.txt \
             --journal-dir journal --allow {} --tenants {}",
            self.topic(""),
            self.account("owner-keys/admin")?
        );
        self.start(name, &line)
    }

    pub(super) fn topic(&self, topic: &str) -> String {
        format!("mqtt://127.0.0.1:{}/{topic}", self.broker.port)
    }

    fn start(&self, name: &str, line: &str) -> eyre::Result<FaultyProcess> {
        FaultyProcess::start(&self.dir.join(name), line.split_whitespace().map(str::to_owned).collect())
    }
}

/// Returns the status of the first gateway that is connected to a node and to `count` sources.
pub(super) async fn subscribed_gateway(node: &MemberNode, count: usize) -> eyre::Result<serde_json::Value> {
    let contacts = node.rpc.call("pervade_getGateways", serde_json::json!([])).await?;
    let connected = contacts.as_array().into_iter().flatten().filter(|contact| contact["connected"] == true);
    let mut statuses = connected.map(|contact| contact["status"].clone());
    let found = statuses.find(|status| status["subscriptions"] == count && status["sources"][0].is_null());
    found.wrap_err_with(|| format!("no gateway has subscribed: {contacts}"))
}

/// Returns the address of a node that a command has printed.
pub(super) fn node_address(output: &str) -> eyre::Result<String> {
    output.split_whitespace().find(|word| word.contains("/p2p/")).map(str::to_owned).wrap_err("no node address")
}
