//! The benchmarks behind the Performance page of the book.
//!
//! [`measure`] runs reads and transfers against the current binary, an older one and anvil in turn, and checks the
//! targets of a release. [`scaling`] shows how the cost of a block grows with the number of validators and their
//! distance.
mod delays;
mod scaling;
mod table;

pub use scaling::{ScalingOptions, scaling};

use crate::{
    cluster::LocalCluster,
    harness::pervade_binary,
    load::{LoadOptions, Program, Read, ReadLoad, ServerOptions, ServerUnderTest, receipt_latency_p99, run, usage_of},
};
use eyre::{WrapErr, ensure};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};
use table::{Figure, Results, Subject};
use tokio::runtime::Runtime;

/// The block gas limit of a single node.
const GAS_LIMIT: u64 = 1_000_000_000;
/// The block period of the four validators, in milliseconds.
const CLUSTER_PERIOD_MS: u64 = 200;
/// The maximum wait for a block.
const BLOCK_MAX: Duration = Duration::from_secs(120);
/// The duration of a latency measurement, as a multiple of the duration of a read measurement.
const LATENCY_TIMES: u64 = 3;

/// The options of [`measure`].
#[derive(Debug, clap::Args)]
pub struct SpeedOptions {
    /// Path of the anvil binary
    #[arg(long, value_name = "FILE")]
    anvil: PathBuf,
    /// Older `pervade` binary to compare with. Without it, the targets that refer to it are not checked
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
    /// Parts to run
    #[arg(long, value_enum, value_delimiter = ',', default_value = "reads,transfers,latency,cluster")]
    only: Vec<Part>,
}

/// A group of figures that are measured on one freshly started node or network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    Reads,
    Transfers,
    Latency,
    Cluster,
}

/// Measures all programs in turn, and prints the medians, their spread and the targets.
///
/// # Errors
/// Returns an error if a process fails, a result is wrong, or a target is missed.
pub fn measure(options: &SpeedOptions) -> eyre::Result<()> {
    let mut subjects = vec![(Subject::Current, pervade_binary()?), (Subject::Anvil, options.anvil.clone())];
    subjects.extend(options.baseline.clone().map(|baseline| (Subject::Baseline, baseline)));
    let mut results = Results::default();
    for run in 1..=options.runs {
        for part in &options.only {
            for (subject, binary) in &subjects {
                let figures = measure_part(*part, *subject, binary, options);
                for (figure, value) in figures.wrap_err_with(|| format!("{part:?} of {}", binary.display()))? {
                    results.add(figure, *subject, value);
                }
            }
            eprintln!("run {run} of {}: {part:?} done", options.runs);
        }
    }
    println!("{results}");
    let missed = results.missed_targets();
    ensure!(missed.is_empty(), "missed targets:\n{}", missed.join("\n"));
    Ok(())
}

fn measure_part(
    part: Part,
    subject: Subject,
    binary: &Path,
    options: &SpeedOptions,
) -> eyre::Result<Vec<(Figure, f64)>> {
    let program = if subject == Subject::Anvil { Program::Anvil } else { Program::Pervade };
    let start = |period| ServerUnderTest::start(program, binary, &ServerOptions { gas_limit: GAS_LIMIT, period });
    Ok(match (part, program) {
        (Part::Reads, _) => {
            let server = start("250ms")?;
            let load = ReadLoad::prepare(server.url(), server.pid())?;
            let mut figures = Vec::new();
            for read in [Read::Call, Read::Balance, Read::Logs, Read::Batch] {
                let report = load.measure(read, Duration::from_secs(options.seconds))?;
                figures.extend([(Figure::ReadRate(read), report.rate), (Figure::ReadCpu(read), report.cpu_us)]);
            }
            figures
        }
        (Part::Transfers, _) => {
            let server = start("250ms")?;
            let report = run(&transfers(server.url(), server.pid(), options))?;
            let cpu_us = report.cpu_s.map(|cpu_s| (Figure::TransferCpu, cpu_s * 1e6 / report.count as f64));
            let memory = report.peak_mib.map(|mib| (Figure::TransferMemory, mib));
            [Some((Figure::TransferRate, report.rate())), cpu_us, memory].into_iter().flatten().collect()
        }
        (Part::Latency, Program::Pervade) => vec![(Figure::Latency, latency_ms(start("0")?.url(), options)?)],
        (Part::Cluster, Program::Pervade) => cluster(binary, options)?,
        (Part::Latency | Part::Cluster, Program::Anvil) => Vec::new(),
    })
}

fn transfers(url: &str, pid: u32, options: &SpeedOptions) -> LoadOptions {
    LoadOptions { url: url.into(), count: options.transfers, pid: Some(pid), ..LoadOptions::default() }
}

fn latency_ms(url: &str, options: &SpeedOptions) -> eyre::Result<f64> {
    Ok(receipt_latency_p99(url, LATENCY_TIMES * options.seconds)?.as_secs_f64() * 1e3)
}

/// Measures four validators, of which the first receives all requests.
fn cluster(binary: &Path, options: &SpeedOptions) -> eyre::Result<Vec<(Figure, f64)>> {
    let (runtime, directory) = (Runtime::new()?, tempfile::Builder::new().prefix("pervade-bench-").tempdir()?);
    let mut cluster = LocalCluster::create_by(Some(binary), directory.path(), 4, CLUSTER_PERIOD_MS)?;
    runtime.block_on(cluster.start_all())?;
    let first = cluster.node(0);
    runtime.block_on(first.wait_for_height(1, BLOCK_MAX))?;
    let latency_ms = latency_ms(first.rpc.url(), options)?;

    let others_cpu_s = || (1..4).map(|index| Ok(usage_of(cluster.node(index).pid())?.cpu_s)).sum::<eyre::Result<f64>>();
    let before = others_cpu_s()?;
    let report = run(&transfers(first.rpc.url(), first.pid(), options))?;
    let others_cpu_s = (others_cpu_s()? - before) / 3.0;
    let last = report.blocks.end - 1;
    for index in 1..4 {
        runtime.block_on(cluster.node(index).wait_for_height(last, BLOCK_MAX))?;
    }
    runtime.block_on(cluster.assert_same_block(last))?;
    let each_us = |cpu_s: f64| cpu_s * 1e6 / report.count as f64;
    Ok(vec![
        (Figure::ClusterRate, report.rate()),
        (Figure::ClusterFirstCpu, report.cpu_s.map_or(f64::NAN, each_us)),
        (Figure::ClusterOtherCpu, each_us(others_cpu_s)),
        (Figure::ClusterLatency, latency_ms),
    ])
}
