//! What a new network is to be, and the text of its nodes' settings.
use super::{DATA_FOLDER, GENESIS_FILE, KEYSTORE_FILE, NODE_KEY_FILE, PASSWORD_FILE};
use crate::NodeError;
use std::net::IpAddr;

/// A network that is to be made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestnetPlan {
    /// Number of validators.
    pub validators: usize,
    /// EIP-155 chain id.
    pub chain_id: u64,
    /// Shortest time between blocks with transactions, milliseconds.
    pub block_period_ms: u64,
    /// Longest time without a block, milliseconds.
    pub empty_block_period_ms: u64,
    /// Gas limit of every block.
    pub gas_limit: u64,
    /// Ether of each validator's account.
    pub balance_ether: u64,
    /// Ten accounts of the well-known mnemonic get as much: for networks that nobody else reaches, since everybody has their keys.
    pub public_accounts: bool,
    /// Hosts of the validators, in order: names or addresses. Empty: all on this machine, each on ports of its own.
    pub hosts: Vec<String>,
    /// Port of the peer-to-peer network: of the first node, where several share a machine.
    pub port: u16,
    /// Port of JSON-RPC over HTTP: of the first node, where several share a machine.
    pub http_port: u16,
    /// Port of the metrics page: of the first node, where several share a machine.
    pub metrics_port: u16,
}

/// Where one node listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listening {
    /// Name or address under which the others reach it.
    pub host: String,
    /// Address that the peer-to-peer network binds.
    pub addr: String,
    /// Port of the peer-to-peer network.
    pub port: u16,
    /// Port of JSON-RPC over HTTP.
    pub http_port: u16,
    /// Port of the metrics page.
    pub metrics_port: u16,
}

impl TestnetPlan {
    /// Refuses what no node could start with.
    ///
    /// # Errors
    /// A host is none, or has two validators; there are not enough ports.
    pub(super) fn check(&self) -> Result<(), NodeError> {
        let wrong = |setting: &'static str, reason: String| Err(NodeError::Setting { setting, reason });
        for (index, host) in self.hosts.iter().enumerate() {
            check_host(host)?;
            if self.hosts.iter().take(index).any(|other| other == host) {
                return wrong("host", format!("{host} is named twice: a host has one validator"));
            }
        }
        // On one machine each node has ports of its own.
        let more = if self.hosts.is_empty() { self.validators.saturating_sub(1) } else { 0 };
        let ports = [("port", self.port), ("http.port", self.http_port), ("http.port", self.metrics_port)];
        for (setting, port) in ports {
            if usize::from(u16::MAX - port) < more {
                let reason = format!("leaves too few ports for {} validators: name a lower one", self.validators);
                return wrong(setting, reason);
            }
        }
        Ok(())
    }

    /// Where node `index` listens.
    pub fn listening(&self, index: usize) -> Listening {
        let beside = |port: u16| port.saturating_add(u16::try_from(index).unwrap_or(u16::MAX));
        match self.hosts.get(index) {
            Some(host) => Listening {
                host: host.clone(),
                addr: "0.0.0.0".into(),
                port: self.port,
                http_port: self.http_port,
                metrics_port: self.metrics_port,
            },
            None => Listening {
                host: "127.0.0.1".into(),
                addr: "127.0.0.1".into(),
                port: beside(self.port),
                http_port: beside(self.http_port),
                metrics_port: beside(self.metrics_port),
            },
        }
    }
}

impl Listening {
    /// The multiaddress under which the others reach the node with this identity.
    pub fn multiaddress(&self, peer_id: &str) -> String {
        multiaddress(&self.host, self.port, peer_id)
    }
}

/// Refuses a `--host` that is neither a name nor an address.
pub(crate) fn check_host(host: &str) -> Result<(), NodeError> {
    let is_name = !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    if is_name || host.parse::<IpAddr>().is_ok() {
        return Ok(());
    }
    let reason = format!("`{host}` is neither a name nor an address; its port is --port");
    Err(NodeError::Setting { setting: "host", reason })
}

/// A node's entry in the `trusted-peers` of others.
pub(crate) fn multiaddress(host: &str, port: u16, peer_id: &str) -> String {
    let kind = match host.parse() {
        Ok(IpAddr::V4(_)) => "ip4",
        Ok(IpAddr::V6(_)) => "ip6",
        Err(_) => "dns",
    };
    format!("/{kind}/{host}/tcp/{port}/p2p/{peer_id}")
}

/// The settings of a node, for people to read and change.
pub(super) fn node_toml(listening: &Listening, trusted_peers: &[String]) -> String {
    let peers: String = trusted_peers.iter().map(|peer| format!("    \"{peer}\",\n")).collect();
    let Listening { addr, port, http_port, metrics_port, .. } = listening;
    format!(
        "# Settings of one validator. Paths are relative to this folder: start the node in it, with
# `pervade node --config node.toml`.
chain = \"{GENESIS_FILE}\"
datadir = \"{DATA_FOLDER}\"
password = \"{PASSWORD_FILE}\"
# Pages for Prometheus and for probes.
metrics = \"127.0.0.1:{metrics_port}\"
# Where `pervade admin` speaks to this node, for the node's own user.
ipcpath = \"pervade.ipc\"

# The peer-to-peer network: where to listen, this node's identity, and the other validators.
addr = \"{addr}\"
port = {port}
nodekey = \"{NODE_KEY_FILE}\"
trusted-peers = [
{peers}]

[validator]
key = \"{KEYSTORE_FILE}\"

# JSON-RPC, for this machine only: put a proxy with TLS in front of it for others, and leave out debug, trace and ots, which
# run blocks again.
[http]
addr = \"127.0.0.1\"
port = {http_port}
api = \"eth,net,web3,txpool,pervade,debug,trace,ots\"

[ws]
addr = \"127.0.0.1\"
port = {http_port}

[rpc]
# Well-known transactions without a chain id, such as the one that deploys Multicall3, are taken. They are valid on every
# chain: leave this out where accounts hold what has a price elsewhere.
allow-unprotected-txs = true
"
    )
}

/// The systemd unit of a node whose folder was moved to `/var/lib/pervade`.
pub(super) const SYSTEMD_UNIT: &str = "\
# Copy this folder to /var/lib/pervade, owned by the user pervade, and this file to /etc/systemd/system.
[Unit]
Description=Pervade validator
After=network-online.target
Wants=network-online.target

[Service]
User=pervade
WorkingDirectory=/var/lib/pervade
ExecStart=/usr/local/bin/pervade node --config node.toml
ExecReload=/bin/sh -c 'kill -HUP $MAINPID'
Restart=on-failure
RestartSec=2
# 1: settings or keys are wrong; 2: so is the command line; 3: the disk failed. Starting again changes none of them.
# After 4 it may help: the host had too few files, no space left or not yet an address, or a part of the node ended.
RestartPreventExitStatus=1 2 3
TimeoutStopSec=60
LimitNOFILE=65536
NoNewPrivileges=true
ProtectSystem=strict
ReadWritePaths=/var/lib/pervade
ProtectHome=true
PrivateTmp=true

[Install]
WantedBy=multi-user.target
";

/// The whole network in containers on this machine. The binary comes from the host: no image has to be built.
pub(super) fn compose_yaml(validators: usize) -> String {
    let mut text = String::from(
        "# The whole network on this machine: `docker compose up`. PERVADE names the binary, built on a Debian 12 or alike.
services:
",
    );
    for index in 0..validators {
        text.push_str(&format!(
            "  node{index}:
    image: debian:12-slim
    network_mode: host
    working_dir: /node
    command: /usr/local/bin/pervade node --config node.toml
    restart: on-failure
    stop_grace_period: 60s
    volumes:
      - ./node{index}:/node
      - ${{PERVADE:-/usr/local/bin/pervade}}:/usr/local/bin/pervade:ro
"
        ));
    }
    text
}
