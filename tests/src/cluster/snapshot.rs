//! New nodes of one network: by a snapshot from its peers, and by executing all blocks.
mod accounts;
mod catch_up;
mod chain;
mod liar;

pub use catch_up::{CatchUpReport, catch_up};

use super::{LocalCluster, network::height, progress::Progress};
use crate::harness::{NodeOptions, RunningNode};
use crate::load::usage_of;
use eyre::{OptionExt, ensure};
use liar::Liar;
use serde_json::json;
use std::{
    fmt, fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

/// Longest wait for a new node.
const JOIN_MAX: Duration = Duration::from_secs(3_600);
/// Catch-up on empty blocks when each had a sync of its own, on two cores: the baseline where no older binary is measured.
const BASELINE_BLOCKS_PER_SECOND: f64 = 800.0;
/// Time between two questions about a node's snapshot.
const POLL: Duration = Duration::from_millis(10);
/// How often the node is killed whose peers lie.
const KILLS: u32 = 10;

/// A node that began with nothing.
#[derive(Debug, Clone, Copy)]
pub struct NewNode {
    /// From its start to the head of the others.
    pub elapsed: Duration,
    /// Most memory that it had, MiB.
    pub memory_mib: f64,
    /// That head.
    pub blocks: u64,
    /// CPU time since its last start, seconds.
    pub cpu_s: f64,
}

impl NewNode {
    /// Blocks a second.
    fn rate(&self) -> f64 {
        self.blocks as f64 / self.elapsed.as_secs_f64()
    }
}

/// Both ways of one chain.
#[derive(Debug, Clone, Copy)]
pub struct SnapshotReport {
    /// Accounts that were made.
    pub accounts: u64,
    /// Its blocks.
    pub blocks: u64,
    /// `--syncmode snap`, when nobody has a snapshot yet.
    pub first: NewNode,
    /// The same once more: now they have.
    pub snap: NewNode,
    /// The same with as many peers that lie, killed ten times on the way.
    pub hindered: NewNode,
    /// `--syncmode full`.
    pub full: NewNode,
    /// The same by an older binary.
    pub old: Option<NewNode>,
    /// Most memory that a validator had before anybody asked, and after, MiB.
    pub validator_mib: [f64; 2],
}

/// Makes a chain, and lets new nodes come.
///
/// # Errors
/// One does not get to the head.
pub async fn snapshot(dir: &Path, accounts: u64, blocks: u64, old: Option<&Path>) -> eyre::Result<SnapshotReport> {
    let progress = Progress::begin("snapshot");
    let cluster = chain::start(dir, old, accounts, blocks, &progress).await?;
    let before = peak_mib(cluster.node(0))?;
    let tell = |what: &str, node: NewNode| {
        progress.say(format_args!("{what}: {:.1} s, {:.0} MiB", node.elapsed.as_secs_f64(), node.memory_mib));
        node
    };
    let options = |name: &str, mode: &str| cluster.follower_options(name).arg("--syncmode").arg(mode);
    let first = tell("a snapshot that is made for it", join(&cluster, &options("first", "snap"), 0).await?);
    let snap = tell("a snapshot that is there", join(&cluster, &options("snap", "snap"), 0).await?);
    let mut liars = Vec::new();
    for index in 0..cluster.len() {
        liars.push(Liar::start(&dir.join(format!("liar{index}")), &cluster, index).await?);
    }
    let addresses: Vec<_> = liars.iter().map(|liar| liar.address.to_string()).collect();
    let hindered = options("hindered", "snap").arg("--bootnodes").arg(addresses.join(","));
    let hindered = tell("with liars and kills", join(&cluster, &hindered, KILLS).await?);
    for liar in liars {
        liar.network.shutdown().await;
    }
    let full = tell("all blocks", join(&cluster, &options("full", "full"), 0).await?);
    let validator_mib = [before, peak_mib(cluster.node(0))?];
    let old = join_old(&cluster, old).await?;
    Ok(SnapshotReport { accounts, blocks, first, snap, hindered, full, old, validator_mib })
}

/// A new node of another version executes all blocks.
async fn join_old(cluster: &LocalCluster, binary: Option<&Path>) -> eyre::Result<Option<NewNode>> {
    let Some(binary) = binary else { return Ok(None) };
    let binary = binary.canonicalize()?;
    let help = Command::new(&binary).args(["node", "--help"]).output()?.stdout;
    let mut options = cluster.follower_options("old").binary(&binary);
    if String::from_utf8_lossy(&help).contains("--syncmode") {
        options = options.arg("--syncmode").arg("full");
    }
    join(cluster, &options, 0).await.map(Some)
}

/// The part of its snapshot that a node has, from 0 to 1.
async fn fetched(node: &RunningNode) -> f64 {
    if height(&node.rpc).await.is_ok() {
        return 1.0;
    }
    let status = node.rpc.call("pervade_nodeStatus", json!([])).await.unwrap_or_default();
    let [done, pieces] = ["done", "pieces"].map(|field| status["snapshot"][field].as_f64().unwrap_or(0.0));
    done / pieces.max(1.0)
}

/// A new node's way to the head, with so many kills spread evenly over the pieces of its snapshot.
async fn join(cluster: &LocalCluster, options: &NodeOptions, kills: u32) -> eyre::Result<NewNode> {
    let wanted = height(&cluster.node(0).rpc).await?;
    let (begun, mut memory_mib) = (Instant::now(), 0.0f64);
    for kill in 1..=kills {
        let mut node = RunningNode::start(options).await?;
        while fetched(&node).await < f64::from(kill) / f64::from(kills + 1) {
            ensure!(node.is_running() && begun.elapsed() < JOIN_MAX, "no snapshot comes:\n{}", node.log_tail());
            tokio::time::sleep(POLL).await;
        }
        memory_mib = memory_mib.max(peak_mib(&node)?);
        node.kill()?;
    }
    let node = RunningNode::start(options).await?;
    node.wait_for_height(wanted, JOIN_MAX).await?;
    let elapsed = begun.elapsed();
    let memory_mib = memory_mib.max(peak_mib(&node)?);
    let cpu_s = usage_of(node.pid())?.cpu_s;
    ensure!(node.stop().await?.success(), "the new node did not end well");
    Ok(NewNode { elapsed, memory_mib, blocks: wanted, cpu_s })
}

/// `VmHWM` of `/proc/PID/status`, which is in kilobytes (proc(5)).
fn peak_mib(node: &RunningNode) -> eyre::Result<f64> {
    let status = fs::read_to_string(format!("/proc/{}/status", node.pid()))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).ok_or_eyre("no VmHWM")?;
    Ok(line.trim().trim_end_matches("kB").trim().parse::<f64>()? / 1024.0)
}

impl SnapshotReport {
    /// How many times sooner a node was at the head than the older binary; without one, than at 800 blocks a second.
    pub fn speedup(&self, node: &NewNode) -> f64 {
        node.rate() / self.baseline()
    }

    fn baseline(&self) -> f64 {
        self.old.map_or(BASELINE_BLOCKS_PER_SECOND, |old| old.rate())
    }
}

impl fmt::Display for SnapshotReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { accounts, blocks, first, snap, hindered, full, old, validator_mib: [before, after] } = self;
        writeln!(
            f,
            "| {accounts} accounts, {blocks} blocks | to the head | against all blocks | against the baseline | memory |"
        )?;
        writeln!(f, "|---|---|---|---|---|")?;
        let hindered_by = format!("snapshot, half of the peers lie, killed {KILLS} times");
        for (name, node) in [
            ("snapshot, made for it", first),
            ("snapshot, there already", snap),
            (hindered_by.as_str(), hindered),
            ("all blocks", full),
        ]
        .into_iter()
        .chain(old.iter().map(|old| ("all blocks, old binary", old)))
        {
            let seconds = node.elapsed.as_secs_f64();
            let ratio = full.elapsed.as_secs_f64() / seconds;
            let (speedup, memory) = (self.speedup(node), node.memory_mib);
            writeln!(f, "| {name} | {seconds:.1} s | {ratio:.1} times | {speedup:.1} times | {memory:.0} MiB |")?;
        }
        writeln!(f, "Catch-up: {:.0} blocks/s. Baseline: {:.0} blocks/s.", full.rate(), self.baseline())?;
        write!(f, "A validator had at most {before:.0} MiB before, and {after:.0} MiB after it gave the snapshot.")
    }
}
