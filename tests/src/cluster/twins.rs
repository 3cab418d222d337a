//! Two nodes with one key behind one signer, under load, in network namespaces.
//!
//! ```text
//!   validators 0, 1 ── twin 3 ── tap ─┐
//!          │             ╳            ├─ signer      ╳ always cut
//!   validator 2 ────── twin 4 ── tap ─┘
//! ```
//! Again and again: the twins start together and race for some rounds; the signer is killed and started; the whole network
//! is split between the twins; both are killed. A round counts only if both twins asked for a signature in it.
mod tap;

use super::{Load, LocalCluster, Namespaces, StepsReport, progress::Progress, steps::WAIT};
use crate::harness::{SIGNER_NEW_KEY, SIGNER_WITH_KEYSTORE, Signer, take_key};
use eyre::{bail, ensure};
use pervade_consensus::ChainIdentity;
use pervade_node::testnet::CONFIG_FILE;
use serde_json::json;
use std::{
    fmt, fs,
    path::Path,
    time::{Duration, Instant},
};
use tap::Tap;
use tokio::{task::JoinSet, time::sleep};

const TWINS: [usize; 2] = [3, 4];
/// The further links that are cut to split the network between the twins.
const SPLIT: [(usize, usize); 5] = [(0, 2), (1, 2), (3, 2), (0, 4), (1, 4)];
const SPLIT_TIME: Duration = Duration::from_secs(3);
/// Rounds between two starts of the twins.
const ROUNDS_PER_START: usize = 50;
const TAP_SOCKET: &str = "tap.sock";

/// What the signer was asked. No step was signed twice, or there would be no report.
#[derive(Debug, Clone, Default)]
pub struct TwinsReport {
    /// Rounds of consensus in which both twins asked for a signature.
    pub rounds: usize,
    /// How often they were started together.
    pub starts: usize,
    /// Steps that were signed.
    pub signed: usize,
    /// Steps at which different statements were asked for.
    pub conflicts: usize,
    /// Transfers that were acknowledged, and are in blocks.
    pub transfers: usize,
}

/// Runs the twins for at least so many rounds, under `rate` transfers a second.
///
/// # Errors
/// Two signatures at a step, evidence, a fork, a lost transaction; the network stalls; the twins never disagreed.
pub async fn twins(dir: &Path, rounds: usize, rate: u32) -> eyre::Result<TwinsReport> {
    let (progress, namespaces) = (Progress::begin("twins"), Namespaces::create(5)?);
    let mut tasks = JoinSet::new();
    let (mut cluster, tap) = prepare(dir, &namespaces, &mut tasks)?;
    let folder = cluster.folder(TWINS[0]);
    let mut signer = Signer::start(&folder, &[&SIGNER_WITH_KEYSTORE[..], &SIGNER_NEW_KEY].concat(), &[])?;
    cluster.start(&[0, 1, 2]).await?;
    let url = |index| cluster.node(index).rpc.url().to_owned();
    let load = Load::start(vec![url(0), url(2)], url(1), rate);

    let mut report = TwinsReport::default();
    loop {
        cluster.start(&TWINS).await?;
        report.starts += 1;
        let half = rounds.saturating_sub(report.rounds).min(ROUNDS_PER_START).div_ceil(2);
        report.race(&tap, half).await?;
        drop(signer);
        signer = Signer::start(&folder, &SIGNER_WITH_KEYSTORE, &[])?;
        report.race(&tap, half).await?;
        SPLIT.iter().try_for_each(|(one, other)| namespaces.cut(*one, *other))?;
        sleep(SPLIT_TIME).await;
        SPLIT.iter().try_for_each(|(one, other)| namespaces.join(*one, *other))?;
        progress.say(format_args!("{} of {rounds} rounds, {} conflicts", report.rounds, report.conflicts));
        if report.rounds >= rounds {
            break;
        }
        TWINS.iter().try_for_each(|twin| cluster.kill(*twin))?;
    }

    let nodes: Vec<_> = (0..cluster.len()).map(|index| cluster.node(index)).collect();
    let mut steps = StepsReport::default();
    steps.finish(load, 0, &nodes).await?;
    ensure!(steps.lost == 0, "{} acknowledged transactions are lost", steps.lost);
    for node in nodes {
        let evidence = node.rpc.call("pervade_getEvidence", json!([])).await?;
        ensure!(evidence == json!([]), "{} has evidence: {evidence}", node.rpc.url());
    }
    report.update(&tap)?;
    ensure!(report.conflicts > 0 && report.signed > 0, "the twins never competed: run more rounds\n{report}");
    Ok(TwinsReport { transfers: steps.load.acknowledged.len(), ..report })
}

fn prepare(dir: &Path, namespaces: &Namespaces, tasks: &mut JoinSet<()>) -> eyre::Result<(LocalCluster, Tap)> {
    let mut cluster = LocalCluster::create_in(dir, namespaces, 200)?;
    cluster.prepare_validator()?;
    cluster.namespaces.push(namespaces.name(TWINS[1]));
    let [first, second] = TWINS.map(|twin| cluster.folder(twin));
    take_key(&first, &format!("signer = \"unix:{TAP_SOCKET}\""))?;
    // With a tiny pool the second one proposes other blocks than the first.
    let settings = fs::read_to_string(first.join(CONFIG_FILE))? + "\n[txpool]\nglobalslots = 3\n";
    fs::write(second.join(CONFIG_FILE), settings)?;
    namespaces.cut(TWINS[0], TWINS[1])?;
    let spec = cluster.spec()?;
    let chain = ChainIdentity { chain_id: spec.chain_id(), genesis_hash: spec.genesis_hash() };
    let tap = Tap { chain, signer: first.join("signer.sock"), traffic: Default::default() };
    for twin in TWINS {
        tap.listen(twin, &cluster.folder(twin).join(TAP_SOCKET), tasks)?;
    }
    Ok((cluster, tap))
}

impl TwinsReport {
    /// Waits for so many more rounds.
    async fn race(&mut self, tap: &Tap, rounds: usize) -> eyre::Result<()> {
        for wanted in self.rounds + 1..=self.rounds + rounds {
            let begun = Instant::now();
            while self.rounds < wanted {
                ensure!(begun.elapsed() < WAIT, "no round with both twins for {WAIT:?}\n{self}");
                sleep(Duration::from_millis(50)).await;
                self.update(tap)?;
            }
        }
        Ok(())
    }

    fn update(&mut self, tap: &Tap) -> eyre::Result<()> {
        let traffic = tap.traffic.lock();
        if let Some((place, digests)) = traffic.signed.iter().find(|(_, digests)| digests.len() > 1) {
            bail!("two signatures at {place:?}: {digests:?}");
        }
        self.rounds = traffic.askers.values().filter(|nodes| nodes.len() > 1).count();
        self.conflicts = traffic.asked.values().filter(|digests| digests.len() > 1).count();
        self.signed = traffic.signed.len();
        Ok(())
    }
}

impl fmt::Display for TwinsReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rounds, starts, signed, conflicts, transfers } = self;
        writeln!(f, "| rounds with both twins | starts | steps signed, each once | conflicting steps | transfers |")?;
        writeln!(f, "|---|---|---|---|---|")?;
        write!(f, "| {rounds} | {starts} | {signed} | {conflicts} | {transfers} |")
    }
}
