//! Measures the throughput of local validators, compared with a development node and with an older version.
use super::{Load, LocalCluster, network::block, network::height};
use crate::{
    harness::{NodeOptions, Rpc, RunningNode},
    load::{LoadOptions, Workload, run, table, usage_of},
};
use eyre::{WrapErr, ensure};
use std::{
    fmt,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::runtime::Runtime;

/// The maximum wait for a block.
const BLOCK_MAX: Duration = Duration::from_secs(30);
/// The number of transfers per second while the receipt latency is measured.
const RECEIPT_RATE: u32 = 70;
/// The block gas limit of every measured chain.
const GAS_LIMIT: u64 = 200_000_000;
/// The number of decimal places in each numeric column.
const DECIMALS: [usize; 4] = [0, 3, 3, 1];

/// The options of the throughput benchmark.
#[derive(Debug, Clone, clap::Args)]
pub struct ThroughputOptions {
    /// Number of runs per configuration, interleaved
    #[arg(long, default_value_t = 3)]
    pub runs: usize,
    /// Workloads to run
    #[arg(long, value_enum, value_delimiter = ',', default_value = "transfers")]
    pub workloads: Vec<Workload>,
    /// Number of transactions per run
    #[arg(long, default_value_t = 20_000)]
    pub count: u64,
    /// Number of senders
    #[arg(long, default_value_t = 400)]
    pub senders: u32,
    /// Number of connections, each with one batch of 50 in flight
    #[arg(long, default_value_t = 4)]
    pub connections: usize,
    /// Network sizes to measure in addition to the development node
    #[arg(long, value_delimiter = ',', default_value = "4")]
    pub validators: Vec<usize>,
    /// Block period, in milliseconds
    #[arg(long, default_value_t = 200)]
    pub period_ms: u64,
    /// Seconds of light load before each run to measure receipt latency (0 disables the measurement)
    #[arg(long, default_value_t = 0)]
    pub receipt_seconds: u64,
    /// Older binary to run alternately with this one
    #[arg(long, value_name = "FILE")]
    pub old: Option<PathBuf>,
}

/// The measurements of one run. Values that were not measured are NaN.
#[derive(Debug, Clone, Copy)]
struct RunMeasurement {
    /// The number of included transactions per second.
    rate: f64,
    /// The CPU seconds per 10,000 transactions on the node that receives them, and on average on the other nodes.
    cpu_per_10k: [f64; 2],
    /// The median time from submission to the receipt under light load, in milliseconds.
    receipt_ms: f64,
}

/// A table of the median measurements of each configuration.
#[derive(Debug, Clone)]
pub struct ThroughputReport {
    rows: Vec<Vec<String>>,
}

/// Runs the benchmark, interleaving the network sizes and the versions.
///
/// # Errors
/// Returns an error if a node does not start or the result of a run cannot be verified.
pub fn throughput(dir: &Path, options: &ThroughputOptions) -> eyre::Result<ThroughputReport> {
    let runtime = Runtime::new()?;
    let old = options.old.as_ref().map(|old| old.canonicalize().wrap_err("--old")).transpose()?;
    // In `versions`, `None` is the binary under test. In `networks`, it is the development node.
    let versions: Vec<_> = [None].into_iter().chain(old.as_deref().map(Some)).collect();
    let networks: Vec<_> = [None].into_iter().chain(options.validators.iter().copied().map(Some)).collect();
    let mut rows = Vec::new();
    for &workload in &options.workloads {
        let mut runs = vec![[Vec::new(), Vec::new()]; networks.len()];
        for _ in 0..options.runs.max(1) {
            for (network, runs) in networks.iter().zip(&mut runs) {
                for (&binary, runs) in versions.iter().zip(runs) {
                    let node_dir = tempfile::tempdir_in(dir)?;
                    runs.push(match *network {
                        None => run_single(&runtime, node_dir.path(), binary, workload, options)?,
                        Some(validators) => {
                            let cluster =
                                LocalCluster::create_by(binary, node_dir.path(), validators, options.period_ms)?;
                            run_cluster(&runtime, cluster, workload, options)?
                        }
                    });
                }
            }
        }
        for (network, [this, old]) in networks.iter().zip(&runs) {
            let nodes = match network {
                None => "development node".to_owned(),
                Some(1) => "1 validator".to_owned(),
                Some(validators) => format!("{validators} validators"),
            };
            let this = medians(this);
            rows.push(row([workload.name(), &nodes, "this"], this, DECIMALS));
            if !old.is_empty() {
                let old = medians(old);
                let ratios = std::array::from_fn(|column| this[column] / old[column]);
                rows.push(row([workload.name(), &nodes, "old"], old, DECIMALS));
                rows.push(row([workload.name(), &nodes, "this/old"], ratios, [3; 4]));
            }
        }
    }
    Ok(ThroughputReport { rows })
}

fn run_single(
    runtime: &Runtime,
    dir: &Path,
    binary: Option<&Path>,
    workload: Workload,
    options: &ThroughputOptions,
) -> eyre::Result<RunMeasurement> {
    let mut node = NodeOptions::dev(&dir.join("data")).arg("--dev.period").arg(format!("{}ms", options.period_ms));
    if let Some(binary) = binary {
        node = node.binary(binary);
    }
    let node = runtime.block_on(RunningNode::start(&node.arg("--dev.gaslimit").arg(GAS_LIMIT.to_string())))?;
    measure(runtime, &[&node], workload, options)
}

fn run_cluster(
    runtime: &Runtime,
    mut cluster: LocalCluster,
    workload: Workload,
    options: &ThroughputOptions,
) -> eyre::Result<RunMeasurement> {
    runtime.block_on(cluster.start_all())?;
    runtime.block_on(cluster.node(0).wait_for_height(1, BLOCK_MAX))?;
    let nodes: Vec<&RunningNode> = (0..cluster.len()).map(|index| cluster.node(index)).collect();
    let run = measure(runtime, &nodes, workload, options)?;
    let last = runtime.block_on(height(&nodes[0].rpc))?;
    for node in &nodes {
        runtime.block_on(node.wait_for_height(last, BLOCK_MAX))?;
    }
    runtime.block_on(cluster.assert_same_block(last))?;
    Ok(run)
}

/// Measures one run, sending the load to the first node.
fn measure(
    runtime: &Runtime,
    nodes: &[&RunningNode],
    workload: Workload,
    options: &ThroughputOptions,
) -> eyre::Result<RunMeasurement> {
    let receipt_ms = runtime.block_on(receipt_ms(nodes[0], options.receipt_seconds))?;
    let load = LoadOptions {
        url: nodes[0].rpc.url().to_owned(),
        workload,
        senders: options.senders,
        count: options.count,
        connections: options.connections,
        pid: Some(nodes[0].pid()),
        ..LoadOptions::default()
    };
    let cpu = || nodes.iter().map(|node| Ok(usage_of(node.pid())?.cpu_s)).collect::<eyre::Result<Vec<f64>>>();
    let first = runtime.block_on(height(&nodes[0].rpc))? + 1;
    let before = cpu()?;
    let report = run(&load)?;
    let used: Vec<f64> = cpu()?.iter().zip(before).map(|(after, before)| after - before).collect();
    // The count includes the setup transactions that fund accounts and deploy contracts.
    let last = runtime.block_on(height(&nodes[0].rpc))?;
    let transactions = runtime.block_on(transactions(&nodes[0].rpc, first, last))?;
    ensure!(transactions >= options.count, "only {transactions} of {} transactions were included", options.count);
    let per_10k = |cpu_s: f64| cpu_s * 10_000.0 / transactions as f64;
    let others = used.get(1..).filter(|others| !others.is_empty());
    let others = others.map_or(f64::NAN, |others| others.iter().sum::<f64>() / others.len() as f64);
    Ok(RunMeasurement { rate: report.rate(), cpu_per_10k: [per_10k(used[0]), per_10k(others)], receipt_ms })
}

async fn receipt_ms(node: &RunningNode, seconds: u64) -> eyre::Result<f64> {
    if seconds == 0 {
        return Ok(f64::NAN);
    }
    let url = node.rpc.url().to_owned();
    let load = Load::start(vec![url.clone()], url, RECEIPT_RATE);
    // Stop between two bursts, because the load would wait forever for an interrupted request.
    tokio::time::sleep(Duration::from_secs(seconds) + Duration::from_millis(100)).await;
    let report = load.finish(BLOCK_MAX).await;
    ensure!(report.seen > 0, "no receipt was observed:\n{}", node.log_tail());
    Ok(report.latencies.p50.as_secs_f64() * 1e3)
}

async fn transactions(node: &Rpc, first: u64, last: u64) -> eyre::Result<u64> {
    let mut count = 0;
    for number in first..=last {
        let block = block(node, number).await.wrap_err("counting transactions")?;
        count += block["transactions"].as_array().map_or(0, Vec::len) as u64;
    }
    Ok(count)
}

/// Returns the median of each measurement, in column order.
fn medians(runs: &[RunMeasurement]) -> [f64; 4] {
    std::array::from_fn(|column| {
        let figure = |run: &RunMeasurement| [run.rate, run.cpu_per_10k[0], run.cpu_per_10k[1], run.receipt_ms][column];
        let mut values: Vec<f64> = runs.iter().map(figure).collect();
        values.sort_by(f64::total_cmp);
        values[values.len() / 2]
    })
}

fn row(names: [&str; 3], figures: [f64; 4], decimals: [usize; 4]) -> Vec<String> {
    let cell =
        |(figure, decimals): (f64, usize)| if figure.is_nan() { "-".into() } else { format!("{figure:.decimals$}") };
    names.map(String::from).into_iter().chain(figures.into_iter().zip(decimals).map(cell)).collect()
}

impl fmt::Display for ThroughputReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let head = [
            "workload",
            "nodes",
            "version",
            "included/s",
            "CPU s/10,000, receiving node",
            "each other node",
            "receipt, ms",
        ];
        write!(f, "{}", table(&head, &self.rows))
    }
}
