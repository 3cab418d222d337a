//! The benchmarks that compare Pervade with PostgreSQL, anvil and reth. `tests/users` has those of `make bench`.
//!
//! [`measure`] runs fleets, reads and transfers against the current binary, a baseline, and those programs in
//! turn. [`scaling`] shows how the latency of a block grows with the number of validators and their distance.
mod delays;
mod scaling;
mod table;

pub use scaling::{ScalingOptions, scaling};
pub(crate) use table::{Figure, Target};

use crate::{
    fleet_cost::{FleetHistory, Fleets, HistoryOptions, Release},
    load::{
        LoadOptions, MESSAGES_PER_STORE, Program, Read, ReadLoad, ServerOptions, ServerUnderTest, Workload,
        receipt_latency_p99, run,
    },
};
use eyre::{WrapErr, ensure};
use pervade_tests::harness::{pervade_binary, require_optimized};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    path::PathBuf,
    time::Duration,
};
use table::{Results, Subject};
use tokio::runtime::Runtime;

/// The block gas limit of a single node.
const GAS_LIMIT: u64 = 1_000_000_000;
/// The block period of a single node, except where it builds blocks on demand.
const PERIOD: &str = "200ms";
/// The duration of a latency measurement, as a multiple of the duration of a read measurement.
const LATENCY_TIMES: u64 = 3;

/// The options of [`measure`].
#[derive(Debug, clap::Args)]
pub struct SpeedOptions {
    /// Anvil binary to compare reads and transfers with
    #[arg(long, value_name = "FILE")]
    anvil: Option<PathBuf>,
    /// Reth binary to compare reads, transfers and the plain contract with
    #[arg(long, value_name = "FILE")]
    reth: Option<PathBuf>,
    /// Another `pervade` binary to compare with. Without it, the targets that refer to it are not checked
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    /// Number of runs per program
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    runs: u64,
    /// Duration of each read measurement, in seconds. Latency is measured three times as long
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Number of transfers per run
    #[arg(long, default_value_t = 50_000)]
    transfers: u64,
    /// Number of transfers to new accounts per run
    #[arg(long, default_value_t = 150_000)]
    new_accounts: u64,
    /// Number of messages that the plain contract stores per run
    #[arg(long, default_value_t = 200_000)]
    plain_messages: u64,
    /// Parts to run
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "fleet,large,sums,idle,reads,transfers,accounts,plain,latency"
    )]
    only: Vec<Part>,
    /// Columns to leave out
    #[arg(long, value_enum, value_delimiter = ',')]
    skip: Vec<Subject>,
    #[command(flatten)]
    fleets: Fleets,
    #[command(flatten)]
    history: HistoryOptions,
}

/// A group of figures that are measured on one freshly started node or network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// The cost per message of a fleet with a threshold trigger
    Fleet,
    /// The cost per message of a large fleet
    Large,
    /// The time for the hourly sums of a fleet's month
    Sums,
    /// The cost of a network without messages
    Idle,
    /// The cost per message with a quorum of four gateways
    Quorum,
    /// Small reads from one node
    Reads,
    /// Transfers on one node
    Transfers,
    /// Transfers to new accounts on one node
    Accounts,
    /// Messages that a plain contract stores on one node
    Plain,
    /// The time from a transaction to its receipt on one node
    Latency,
}

impl Part {
    const fn subjects(self) -> &'static [Subject] {
        use Subject::{Baseline, Current, Reference, Reth, Tuned};
        match self {
            Self::Fleet => &[Tuned, Baseline, Current, Reference],
            Self::Large | Self::Quorum => &[Tuned, Baseline, Current],
            Self::Reads | Self::Transfers => &[Current, Baseline, Reference, Reth],
            Self::Accounts | Self::Plain => &[Current, Baseline, Reth],
            Self::Idle | Self::Sums | Self::Latency => &[Current, Baseline],
        }
    }
}

/// Measures all programs in turn, and prints the medians, their spread and the targets of each part.
///
/// # Errors
/// Returns an error if a process fails, a result is wrong, or a target is missed. The other parts still run.
pub fn measure(options: &SpeedOptions) -> eyre::Result<()> {
    require_optimized(&pervade_binary()?)?;
    if let Some(baseline) = &options.baseline {
        require_optimized(baseline)?;
    }
    let mut problems = Vec::new();
    for &part in &options.only {
        let mut bench = PartBench { part, options, histories: BTreeMap::new(), runtime: Runtime::new()? };
        let mut results = Results::default();
        for run in 1..=options.runs {
            for &subject in part.subjects().iter().filter(|subject| !options.skip.contains(subject)) {
                let name = format!("{part:?}, {subject:?}, run {run}");
                eprintln!("{name}");
                match bench.run(subject).wrap_err(name) {
                    Ok(figures) => {
                        for figure in figures {
                            eprintln!("  {}: {:.3}", figure.name, figure.value);
                            results.add(subject, figure);
                        }
                    }
                    Err(error) => {
                        eprintln!("{error:#}");
                        problems.push(format!("{error} failed"));
                    }
                }
            }
        }
        let reference = match part {
            Part::Fleet => "PostgreSQL",
            _ => "anvil",
        };
        println!("{}\n", results.table(&format!("{part:?}"), reference));
        problems.extend(results.missed_targets().iter().map(|missed| format!("{part:?}: {missed}")));
    }
    ensure!(problems.is_empty(), "failed runs and missed targets:\n{}", problems.join("\n"));
    Ok(())
}

/// The runs of one part.
struct PartBench<'a> {
    part: Part,
    options: &'a SpeedOptions,
    /// The networks of [`Part::Sums`], which are loaded once for all runs.
    histories: BTreeMap<Subject, FleetHistory>,
    runtime: Runtime,
}

impl PartBench<'_> {
    /// Returns the figures of one run, or none if the program was not given.
    fn run(&mut self, subject: Subject) -> eyre::Result<Vec<Figure>> {
        let options = self.options;
        let runtime = &self.runtime;
        let (program, binary) = match subject {
            Subject::Reference if self.part == Part::Fleet => return options.fleets.postgres(),
            Subject::Reference => (Program::Anvil, options.anvil.clone()),
            Subject::Reth => (Program::Reth, options.reth.clone()),
            Subject::Baseline => (Program::Pervade, options.baseline.clone()),
            Subject::Current | Subject::Tuned => (Program::Pervade, Some(pervade_binary()?)),
        };
        let Some(binary) = binary else { return Ok(Vec::new()) };
        let release = Release::of(&binary)?;
        let release = if subject == Subject::Tuned { release.tuned() } else { release };
        let start = |period| ServerUnderTest::start(program, &binary, &ServerOptions { gas_limit: GAS_LIMIT, period });
        match self.part {
            Part::Fleet => runtime.block_on(options.fleets.small(&release)),
            Part::Large => runtime.block_on(options.fleets.large(&release)),
            Part::Idle => runtime.block_on(options.fleets.idle(&release)),
            Part::Quorum => runtime.block_on(options.fleets.quorum(&release)),
            Part::Sums => {
                let history = match self.histories.entry(subject) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => new.insert(runtime.block_on(FleetHistory::load(&release, &options.history))?),
                };
                runtime.block_on(history.query())
            }
            Part::Reads => reads(&start(PERIOD)?, options),
            Part::Transfers => flood(&start(PERIOD)?, Workload::Transfers, options.transfers),
            Part::Accounts => flood(&start(PERIOD)?, Workload::NewAccounts, options.new_accounts),
            Part::Plain => flood(&start(PERIOD)?, Workload::PlainReadings, options.plain_messages),
            Part::Latency => Ok(vec![latency(start("0")?.url(), options)?]),
        }
    }
}

fn reads(server: &ServerUnderTest, options: &SpeedOptions) -> eyre::Result<Vec<Figure>> {
    let load = ReadLoad::prepare(server.url(), server.pid())?;
    let mut figures = Vec::new();
    for (read, name) in [
        (Read::Call, "eth_call"),
        (Read::Balance, "eth_getBalance"),
        (Read::Logs, "eth_getLogs"),
        (Read::Batch, "eth_call in batches of 50"),
    ] {
        let report = load.measure(read, Duration::from_secs(options.seconds))?;
        figures.push(Figure::new(&format!("{name}, µs of CPU"), report.cpu_us, Target::NoHigher));
        figures.push(Figure::new(&format!("{name}, per second"), report.rate, Target::NoLower));
    }
    Ok(figures)
}

/// Sends `count` transfers or messages as fast as the node takes them, and returns the figures for one of them.
fn flood(server: &ServerUnderTest, workload: Workload, count: u64) -> eyre::Result<Vec<Figure>> {
    let (unit, per_transaction) = match workload {
        Workload::PlainReadings => ("messages", MESSAGES_PER_STORE),
        _ => ("transfers", 1),
    };
    let count = count.div_ceil(per_transaction);
    let url = server.url().to_owned();
    let report = run(&LoadOptions { url, workload, count, pid: Some(server.pid()), ..LoadOptions::default() })?;
    let cpu_us = report.cpu_s.map_or(f64::NAN, |cpu_s| cpu_s * 1e6 / (report.count * per_transaction) as f64);
    Ok(vec![
        Figure::new(&format!("{unit} per second"), report.rate() * per_transaction as f64, Target::NoLower),
        Figure::new("CPU, µs", cpu_us, Target::NoHigher),
        Figure::new("peak memory, MiB", report.peak_mib.unwrap_or(f64::NAN), Target::NoHigher),
    ])
}

fn latency(url: &str, options: &SpeedOptions) -> eyre::Result<Figure> {
    let p99 = receipt_latency_p99(url, LATENCY_TIMES * options.seconds)?;
    Ok(Figure::new("receipt, p99 in ms", p99.as_secs_f64() * 1e3, Target::NoHigher))
}
