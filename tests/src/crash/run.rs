//! Runs the crash rounds. Each round starts the node, checks its data, applies load and crashes it.
use super::{Acknowledged, Loss, load, proofs};
use crate::{
    harness::{NodeOptions, RunningNode, run_command},
    powerloss::{FileRecording, Shim, build_shim, lose_power},
};
use eyre::{WrapErr, ensure};
use parking_lot::Mutex;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// The range of the load duration before a crash, in milliseconds.
const LOAD_MS: std::ops::Range<u64> = 20..1500;
/// On average, one in this many crashes happens during startup.
const CRASH_AT_START_ONE_IN: u32 = 5;
/// The maximum delay of a crash during startup, in milliseconds.
const START_MS_MAX: u64 = 400;

/// The way in which the node crashes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CrashKind {
    /// The process is killed with SIGKILL, and the operating system keeps running.
    Kill,
    /// The machine loses power, so unsynced writes are dropped or torn.
    PowerLoss {
        /// A pattern of files in the data directory, such as `db/*.log`, whose syncs are ignored. This simulates a
        /// missing sync in the node, which the run is expected to detect.
        ignore_syncs_of: Option<String>,
    },
}

/// The configuration of a series of crashes on one data directory.
#[derive(Debug, Clone)]
pub struct CrashRun {
    /// The way in which the node crashes.
    pub kind: CrashKind,
    /// The number of crashes.
    pub rounds: usize,
    /// The random seed for the load, the crash times and the corruption.
    pub seed: u64,
    /// Whether to print a line for each round.
    pub verbose: bool,
}

/// The results of a series of crashes.
#[derive(Debug, Default)]
pub struct CrashReport {
    /// The number of crashes.
    pub rounds: usize,
    /// The number of crashes during startup.
    pub at_start: usize,
    /// The numbers of acknowledged transactions, receipts and blocks.
    pub acknowledged: (usize, usize, usize),
    /// The time from process start to the first response, for each restart after a crash.
    pub starts: Vec<Duration>,
    /// The number of files and directory entries that power losses changed.
    pub corrupted: usize,
    /// The detected losses. The run passed if this is empty.
    pub losses: Vec<Loss>,
}

impl CrashReport {
    /// Returns the longest restart time.
    pub fn slowest_start(&self) -> Duration {
        self.starts.iter().max().copied().unwrap_or_default()
    }

    /// Returns a one-line summary.
    pub fn summary(&self) -> String {
        let (transactions, receipts, blocks) = self.acknowledged;
        let mut starts = self.starts.clone();
        starts.sort();
        let median = starts.get(starts.len() / 2).copied().unwrap_or_default();
        format!(
            "{} crashes ({} at start, {} files or entries corrupted), acknowledged {transactions} transactions, {receipts} \
             receipts, {blocks} blocks; {} losses; restart median {} ms, slowest {} ms",
            self.rounds,
            self.at_start,
            self.corrupted,
            self.losses.len(),
            median.as_millis(),
            self.slowest_start().as_millis()
        )
    }
}

impl CrashRun {
    /// Runs the series on a new data directory in `dir`, stopping at the first round with losses.
    ///
    /// # Errors
    /// Returns an error if the harness fails. A node that fails to restart is reported as a loss instead.
    pub async fn run(&self, dir: &Path) -> eyre::Result<CrashReport> {
        let datadir = dir.join("data");
        let shim = match self.kind {
            CrashKind::Kill => None,
            CrashKind::PowerLoss { .. } => Some(build_shim()?),
        };
        let mut series = CrashSeries {
            run: self,
            shim,
            datadir,
            record: Arc::default(),
            report: CrashReport::default(),
            parties: None,
        };
        for round in 0..self.rounds {
            series.round(round).await.wrap_err_with(|| format!("round {round}, seed {}", self.seed))?;
            if !series.report.losses.is_empty() {
                break;
            }
        }
        if series.report.losses.is_empty() {
            series.last_check().await?;
        }
        series.report.acknowledged = series.record.lock().counts();
        Ok(series.report)
    }
}

struct CrashSeries<'a> {
    run: &'a CrashRun,
    shim: Option<Shim>,
    datadir: PathBuf,
    record: Arc<Mutex<Acknowledged>>,
    report: CrashReport,
    parties: Option<load::Parties>,
}

impl CrashSeries<'_> {
    async fn round(&mut self, round: usize) -> eyre::Result<()> {
        let seed = self.run.seed.wrapping_mul(1_000_003).wrapping_add(round as u64);
        let rng = &mut StdRng::seed_from_u64(seed);
        let watch = match &self.shim {
            Some(_) => Some(FileRecording::new(&self.datadir, &self.datadir.with_extension("side"))?),
            None => None,
        };
        let options = self.options(watch.as_ref());
        let at_start = round > 0 && rng.random_ratio(1, CRASH_AT_START_ONE_IN);
        if at_start {
            self.crash_at_start(&options, rng).await?;
        } else if !self.crash_under_load(&options, round, seed, rng).await? {
            return Ok(());
        }
        self.report.rounds += 1;
        if let Some(watch) = watch {
            let corruption = lose_power(watch, seed)?;
            self.report.corrupted += corruption.lines.len();
            if self.run.verbose {
                println!("  {} events, {} syncs", corruption.events, corruption.syncs);
                corruption.lines.iter().for_each(|line| println!("  {line}"));
            }
        }
        Ok(())
    }

    fn options(&self, watch: Option<&FileRecording>) -> NodeOptions {
        let mut options = NodeOptions::dev(&self.datadir);
        if let (Some(watch), Some(shim), CrashKind::PowerLoss { ignore_syncs_of }) = (watch, &self.shim, &self.run.kind)
        {
            for (name, value) in watch.environment(shim, ignore_syncs_of.as_deref()) {
                options = options.env(name, value);
            }
        }
        options
    }

    /// Starts the node. Failing to start after a crash is recorded as a loss.
    async fn start(&mut self, options: &NodeOptions, after_crash: bool) -> eyre::Result<Option<RunningNode>> {
        match RunningNode::start(options).await {
            Ok(node) => {
                if after_crash {
                    self.report.starts.push(node.ready_after);
                }
                Ok(Some(node))
            }
            Err(error) if after_crash => {
                self.report.losses.push(Loss::new(format!("the node failed to restart: {error:#}")));
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    async fn crash_at_start(&mut self, options: &NodeOptions, rng: &mut StdRng) -> eyre::Result<()> {
        let moment = Duration::from_millis(rng.random_range(0..START_MS_MAX));
        let starting = RunningNode::start(options);
        // Dropping the future kills the process.
        if let Ok(Err(error)) = tokio::time::timeout(moment, starting).await {
            self.report.losses.push(Loss::new(format!("the node failed to restart: {error:#}")));
        }
        self.report.at_start += 1;
        Ok(())
    }

    /// Starts the node, checks the acknowledged data, applies load and kills the node. Returns `false` if a loss ended
    /// the round early.
    async fn crash_under_load(
        &mut self,
        options: &NodeOptions,
        round: usize,
        seed: u64,
        rng: &mut StdRng,
    ) -> eyre::Result<bool> {
        let Some(mut node) = self.start(options, self.report.rounds > 0).await? else { return Ok(false) };
        if !self.check(&node, false, rng).await? {
            return Ok(false);
        }
        let parties = match &self.parties {
            Some(parties) => parties.clone(),
            None => self.parties.insert(load::Parties::prepare(&node.rpc).await?).clone(),
        };
        self.record.lock().start_round(round);
        let rpc = Arc::new(crate::harness::Rpc::new(node.rpc.url()));
        let record = self.record.clone();
        let working = tokio::spawn(async move { load::load_until_dead(rpc, &parties, &record, seed).await });
        tokio::time::sleep(Duration::from_millis(rng.random_range(LOAD_MS))).await;
        // Delay the first crash until there is a receipt to lose. Later crashes can happen at any time.
        while round == 0 && self.record.lock().counts().1 == 0 && !working.is_finished() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        node.kill()?;
        working.await?;
        if self.run.verbose {
            let (transactions, receipts, blocks) = self.record.lock().counts();
            let ready = node.ready_after.as_millis();
            println!(
                "round {round}: ready after {ready} ms; {transactions} transactions, {receipts} receipts, {blocks} blocks so far"
            );
        }
        Ok(true)
    }

    /// Checks the acknowledged data and the state root. Returns `true` if nothing was lost.
    async fn check(&mut self, node: &RunningNode, everything: bool, rng: &mut StdRng) -> eyre::Result<bool> {
        let record = std::mem::take(&mut *self.record.lock());
        let result = record.check(&node.rpc, everything, rng).await;
        *self.record.lock() = record;
        let mut losses =
            result.wrap_err_with(|| format!("the node stopped responding after startup:\n{}", node.log_tail()))?;
        // A node that has lost data may be unable to serve proofs, and that error must not hide the loss.
        if losses.is_empty()
            && let Some(parties) = &self.parties
        {
            losses.extend(proofs::check_state_root(&node.rpc, parties, rng).await?);
        }
        self.report.losses.extend(losses);
        Ok(self.report.losses.is_empty())
    }

    /// Restarts the node, checks all acknowledged data, stops the node cleanly and runs `pervade datadir check`.
    async fn last_check(&mut self) -> eyre::Result<()> {
        let rng = &mut StdRng::seed_from_u64(self.run.seed);
        let Some(node) = self.start(&NodeOptions::dev(&self.datadir), true).await? else { return Ok(()) };
        if !self.check(&node, true, rng).await? {
            return Ok(());
        }
        let status = node.stop().await?;
        ensure!(status.success(), "the node exited with {status} on SIGTERM");
        let checked =
            run_command(["datadir".as_ref(), "check".as_ref(), "--datadir".as_ref(), self.datadir.as_os_str()])?;
        if !checked.status.success() {
            self.report.losses.push(Loss::new(format!("datadir check: {}{}", checked.stdout, checked.stderr)));
        }
        Ok(())
    }
}
