//! Checks that every message of a device reaches the chain once and in order while processes, links and disks fail.
//!
//! ```text
//!  devices ──► broker ──links──► gateways ──► validators ──► Observed logs
//!     │                  ▲           ▲            ▲               │
//!     │                  └───────────┴── faults ──┘               │
//!     └──────────── what was published ──► checker ◄── what was recorded
//! ```
//!
//! The test is a black box. It drives the `pervade` binary, reads logs with `eth_getLogs`, and shares no code with the
//! gateway. A seed determines the messages and the faults, but not how the operating system schedules the processes.
mod checker;
mod consortium;
mod devices;
mod faults;
mod handover;
mod lost_node;
mod process;
mod reader;
mod scenario;
mod site;
mod testbed;

pub use checker::Verdict;
pub use scenario::Scenario;

use eyre::{Context, ensure};
use rand::{SeedableRng, rngs::StdRng};
use reader::LogReader;
use serde_json::Value;
use std::{
    fmt,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};
use testbed::Testbed;
use tokio::{runtime::Handle, sync::Semaphore, task::JoinSet};

/// The time without any new reading after which the gateways count as stuck.
const STALL_MAX: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(200);
/// The maximum number of violations that a report describes.
const VIOLATIONS_SHOWN_MAX: usize = 4;

/// The options of a delivery test.
#[derive(Debug, Clone, clap::Args)]
pub struct DeliveryOptions {
    /// Total number of messages, which is divided among the scenarios
    #[arg(long, default_value_t = 1_000_000)]
    pub messages: usize,
    /// Total number of faults, which is divided among the scenarios
    #[arg(long, default_value_t = 500)]
    pub faults: usize,
    /// Number of nodes that the scenario lost-node destroys
    #[arg(long, default_value_t = 50)]
    pub lost_nodes: usize,
    /// Seed of the messages and the faults [default: random]
    #[arg(long, default_value_t = rand::random::<u32>().into(), hide_default_value = true)]
    pub seed: u64,
    /// Scenarios to run [default: all]
    #[arg(long = "scenario", value_enum, value_delimiter = ',')]
    pub scenarios: Vec<Scenario>,
    /// Messages per second in each scenario
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u32).range(1..))]
    pub rate: u32,
    /// Number of scenarios that run at the same time
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    pub jobs: u32,
}

/// The result of one scenario.
#[derive(Debug)]
pub struct DeliveryReport {
    /// The scenario.
    pub scenario: Scenario,
    /// The number of faults that were injected.
    pub faults: usize,
    /// The comparison of the published messages with the chain.
    pub verdict: Verdict,
    /// The reason why the gateways did not finish, if they did not.
    pub stall: Option<String>,
    /// The highest base fee, as a multiple of the minimum.
    pub fee_peak: u64,
    /// The time from the first message until the gateways had finished.
    pub elapsed: Duration,
}

impl DeliveryReport {
    /// The header of a Markdown table whose rows are reports.
    pub const HEADER: &str = "| scenario | messages | faults | lost | unmarked duplicates | devices out of order | \
        marked | of them duplicates | marked without a fault | messages without a fault | peak fee | seconds |\n\
        |---|---|---|---|---|---|---|---|---|---|---|---|";

    /// Returns whether the scenario passed.
    pub fn is_ok(&self) -> bool {
        self.verdict.violations.is_empty() && self.stall.is_none()
    }
}

impl fmt::Display for DeliveryReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { scenario, faults, verdict, stall, fee_peak, elapsed } = self;
        let Verdict {
            published, lost, duplicated, disordered, marked, marked_duplicates, marked_wrongly, calm, ..
        } = verdict;
        write!(f, "| {scenario} | {published} | {faults} | {lost} | {duplicated} | {disordered} | {marked} | ")?;
        write!(f, "{marked_duplicates} | {marked_wrongly} | {calm} | {fee_peak}x | {} |", elapsed.as_secs())?;
        stall
            .iter()
            .chain(verdict.violations.iter().take(VIOLATIONS_SHOWN_MAX))
            .try_for_each(|line| write!(f, "\n{line}"))
    }
}

/// The size of one scenario's run.
#[derive(Debug, Clone, Copy)]
struct Workload {
    messages: usize,
    faults: usize,
    rate: u32,
    seed: u64,
}

/// Runs the scenarios, each in its own subdirectory of `dir`, and prints a report for each.
///
/// # Errors
/// Returns an error if any scenario finds a violation or cannot be run.
pub async fn check_delivery(dir: &Path, options: &DeliveryOptions) -> eyre::Result<Vec<DeliveryReport>> {
    let all = <Scenario as clap::ValueEnum>::value_variants();
    let scenarios = if options.scenarios.is_empty() { all } else { &options.scenarios };
    println!("seed {}\n{}", options.seed, DeliveryReport::HEADER);
    let permits = Arc::new(Semaphore::new(options.jobs as usize));
    let mut runs = JoinSet::new();
    // The other two have faults of their own, and send for as long as those take.
    let sized = Vec::from_iter(scenarios.iter().filter(|one| !matches!(one, Scenario::Handover | Scenario::LostNode)));
    for &scenario in scenarios {
        let index = sized.iter().position(|one| **one == scenario);
        let lost_nodes = options.lost_nodes;
        let share = |total: usize| index.map_or(0, |index| (total + index) / sized.len());
        let messages = share(options.messages);
        let faults = share(options.faults);
        let workload = Workload { messages, faults, rate: options.rate, seed: options.seed ^ (scenario as u64) << 32 };
        let dir = dir.join(scenario.to_string());
        let permit = permits.clone().acquire_owned().await?;
        // Each scenario has its own thread, because starting processes and checking histories block it.
        runs.spawn_blocking(move || {
            let outcome = match scenario {
                Scenario::Handover => Handle::current().block_on(handover::run(&dir)),
                Scenario::LostNode => Handle::current().block_on(lost_node::run(&dir, lost_nodes, workload.seed)),
                _ => Handle::current().block_on(run(&dir, scenario, workload)),
            };
            let outcome = outcome.wrap_err(scenario);
            match &outcome {
                Ok(report) => println!("{report}"),
                Err(error) => println!("{error:#}"),
            }
            drop(permit);
            outcome
        });
    }
    let reports = runs.join_all().await.into_iter().collect::<eyre::Result<Vec<_>>>()?;
    let failed: Vec<_> = reports.iter().filter(|report| !report.is_ok()).map(|one| one.scenario.to_string()).collect();
    ensure!(failed.is_empty(), "with seed {}, these scenarios failed: {}", options.seed, failed.join(", "));
    Ok(reports)
}

async fn run(dir: &Path, scenario: Scenario, workload: Workload) -> eyre::Result<DeliveryReport> {
    let mut random = StdRng::seed_from_u64(workload.seed);
    let testbed = Testbed::start(dir, scenario).await?;
    let mut devices = devices::Devices::connect(&testbed).await?;
    devices.await_subscriptions(&testbed).await?;
    let mut reader = LogReader::start(&testbed);
    let duration = Duration::from_secs_f64(workload.messages as f64 / f64::from(workload.rate));
    let mut plan = faults::plan(workload.faults, duration, scenario.is_site(), &mut random);
    plan.extend(scenario.has_standby().then(|| faults::destruction(duration)));
    let started = Instant::now();
    let (published, faults) = tokio::try_join!(devices.publish(workload, &mut random), faults::inject(&testbed, plan))?;
    let mut expected = published.iter().map(Vec::len).sum();
    let (stall, recorded, fee_peak, verdict) = loop {
        let stall = drain(&testbed, &reader, expected).await?;
        let (recorded, fee_peak) = reader.catch_up(&testbed).await?;
        let verdict = checker::check(&published, &recorded, &faults);
        if stall.is_some() || verdict.violations.is_empty() {
            break (stall, recorded, fee_peak, verdict);
        }
        // Marked duplicates may have made up the count while the last messages were still at the broker.
        expected = recorded.iter().map(Vec::len).sum::<usize>() + 1;
    };
    if !verdict.violations.is_empty() || stall.is_some() {
        std::fs::write(dir.join("history.txt"), checker::describe_history(&published, &recorded, &faults))?;
    }
    Ok(DeliveryReport { scenario, faults: faults.len(), verdict, stall, fee_peak, elapsed: started.elapsed() })
}

/// Returns whether a gateway's journal is open and empty.
fn is_empty(status: &Value) -> bool {
    status["journal"]["entries"] == 0 && status["journal"]["bytesMax"] != 0
}

/// Waits until the chain has enough readings and all journals are empty, so that no duplicate can follow. Returns a
/// description if the gateways stop making progress before that.
async fn drain(testbed: &Testbed, reader: &LogReader, messages: usize) -> eyre::Result<Option<String>> {
    let mut count = 0;
    let mut progressed_at = Instant::now();
    loop {
        testbed.check_processes().await?;
        let statuses = testbed.gateway_statuses().await;
        if reader.count() >= messages && statuses.iter().all(is_empty) {
            return Ok(None);
        }
        if reader.count() > count {
            count = reader.count();
            progressed_at = Instant::now();
        }
        if progressed_at.elapsed() > STALL_MAX {
            let describe = |status: &Value| {
                let parts =
                    ["problem", "journal", "streams", "subscriptionErrors"].map(|name| status[name].to_string());
                format!("\n  {}", parts.join(" "))
            };
            let statuses: String = statuses.iter().map(describe).collect();
            return Ok(Some(format!("stuck at {count} readings; the gateways report:{statuses}")));
        }
        tokio::time::sleep(POLL).await;
    }
}
