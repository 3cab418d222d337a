//! The plan of a network on one machine.
use super::DATA_DIR;
use crate::CliError;
use pervade_chainspec::{BaseFeeRule, is_member_name, params};
use std::net::IpAddr;

/// The parameters of a network to generate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestnetPlan {
    /// The number of validators.
    pub validators: usize,
    /// The chain ID (EIP-155).
    pub chain_id: u64,
    /// The minimum time between blocks with transactions, in milliseconds.
    pub block_period_ms: u64,
    /// The maximum time between blocks, in milliseconds.
    pub empty_block_period_ms: u64,
    /// The block gas limit.
    pub gas_limit: u64,
    /// The rule that determines the base fee.
    pub base_fee: BaseFeeRule,
    /// The balance of each funded account in ether. A treasury has ten times as much.
    pub balance_ether: u64,
    /// Whether the members' admins are the well-known accounts, in order, with a keystore that has no password.
    pub member_accounts: bool,
    /// The name of each validator's member. If empty, they are `member0`, `member1` and so on.
    pub members: Vec<String>,
    /// Whether the validators accept only the members' nodes and their configured peers.
    pub closed: bool,
    /// The address of each validator, for tests in network namespaces. If empty, all validators use the loopback
    /// interface and consecutive ports.
    pub hosts: Vec<String>,
    /// The peer-to-peer port. On a shared machine, this is the first node's port.
    pub port: u16,
    /// The JSON-RPC HTTP port. On a shared machine, this is the first node's port.
    pub http_port: u16,
    /// The metrics port. On a shared machine, this is the first node's port.
    pub metrics_port: u16,
}

/// The addresses and ports of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeEndpoints {
    /// The host name or IP address at which peers reach the node.
    pub host: String,
    /// The peer-to-peer port.
    pub port: u16,
    /// The JSON-RPC HTTP port.
    pub http_port: u16,
    /// The metrics port.
    pub metrics_port: u16,
}

impl TestnetPlan {
    /// Validates the validators, their members and the ports.
    ///
    /// # Errors
    /// Returns an error if a validator has no member, or if there are not enough ports.
    pub(super) fn check(&self) -> Result<(), CliError> {
        let invalid = |setting: &'static str, reason: String| Err(CliError::Setting { setting, reason });
        if !(1..=params::VALIDATORS_MAX).contains(&self.validators) {
            return invalid(
                "validators",
                format!("{} is not between 1 and {}", self.validators, params::VALIDATORS_MAX),
            );
        }
        if !self.hosts.is_empty() && self.hosts.len() != self.validators {
            let reason =
                format!("{} hosts for {} validators: specify one per validator", self.hosts.len(), self.validators);
            return invalid("host", reason);
        }
        for (index, name) in self.members.iter().enumerate() {
            if !is_member_name(name) || self.members[..index].contains(name) {
                return invalid(
                    "member",
                    format!("`{name}` is not a unique name of lowercase letters, digits, hyphens and dots"),
                );
            }
        }
        if !self.members.is_empty() && self.members.len() != self.validators {
            let reason =
                format!("{} names for {} validators: specify one per validator", self.members.len(), self.validators);
            return invalid("member", reason);
        }
        // On a shared machine, each node needs its own ports.
        let more = if self.hosts.is_empty() { self.validators.saturating_sub(1) } else { 0 };
        let ports = [("port", self.port), ("http.port", self.http_port), ("http.port", self.metrics_port)];
        for (setting, port) in ports {
            if usize::from(u16::MAX - port) < more {
                let reason = format!("leaves too few ports for {} validators: choose a lower port", self.validators);
                return invalid(setting, reason);
            }
        }
        Ok(())
    }

    /// Returns the name of the member of node `index`.
    pub(super) fn member(&self, index: usize) -> String {
        self.members.get(index).cloned().unwrap_or_else(|| format!("member{index}"))
    }

    /// Returns the addresses and ports of node `index`.
    pub fn endpoints(&self, index: usize) -> NodeEndpoints {
        let offset = |port: u16| port.saturating_add(u16::try_from(index).unwrap_or(u16::MAX));
        match self.hosts.get(index) {
            Some(host) => NodeEndpoints {
                host: host.clone(),
                port: self.port,
                http_port: self.http_port,
                metrics_port: self.metrics_port,
            },
            None => NodeEndpoints {
                host: "127.0.0.1".into(),
                port: offset(self.port),
                http_port: offset(self.http_port),
                metrics_port: offset(self.metrics_port),
            },
        }
    }
}

impl NodeEndpoints {
    /// Returns the multiaddress at which peers reach the node with this peer ID.
    pub fn multiaddress(&self, peer_id: &str) -> String {
        multiaddress(&self.host, self.port, peer_id)
    }
}

/// Checks that a `--host` value is a host name or an IP address.
pub(crate) fn check_host(host: &str) -> Result<(), CliError> {
    let is_name = !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    if is_name || host.parse::<IpAddr>().is_ok() {
        return Ok(());
    }
    let reason = format!("`{host}` is neither a host name nor an IP address; use --port for the port");
    Err(CliError::Setting { setting: "host", reason })
}

/// Formats a node's multiaddress for the `trusted-peers` setting of other nodes.
pub(crate) fn multiaddress(host: &str, port: u16, peer_id: &str) -> String {
    let kind = match host.parse() {
        Ok(IpAddr::V4(_)) => "ip4",
        Ok(IpAddr::V6(_)) => "ip6",
        Err(_) => "dns",
    };
    format!("/{kind}/{host}/tcp/{port}/p2p/{peer_id}")
}

/// Renders a Docker Compose file for the whole network. The nodes run as the user and group that own their keys.
pub(super) fn compose_yaml(plan: &TestnetPlan, user: u32, group: u32) -> String {
    let mut text = String::from(
        "# Run the whole network with `docker compose up`. PERVADE_IMAGE names the image built from deploy/Dockerfile.
services:
",
    );
    for index in 0..plan.validators {
        let metrics_port = plan.endpoints(index).metrics_port;
        text.push_str(&format!(
            "  node{index}:
    image: ${{PERVADE_IMAGE:-pervade}}
    user: \"{user}:{group}\"
    network_mode: host
    working_dir: /node
    command: node --config node.toml
    environment:
      PERVADE_DATADIR: {DATA_DIR}
      PERVADE_METRICS: 127.0.0.1:{metrics_port}
    restart: on-failure
    stop_grace_period: 60s
    volumes:
      - ./node{index}:/node
"
        ));
    }
    text
}
