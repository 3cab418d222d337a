//! Checks that a large fleet runs steadily, and that a month of readings can be aggregated quickly.
use super::{
    cost::{Counters, Interval, Load, warmed_up},
    datadir::DataDirectory,
    fail_on,
    network::{Clock, Network, Release, TEMPERATURE, quantity},
    readings::{Readings, publish},
};
use crate::{
    gateway::now_ms,
    harness::pervade_binary,
    load::{reset_peak, usage_of},
};
use alloy_primitives::{Bytes, keccak256};
use alloy_sol_types::SolEvent;
use clap::Args;
use eyre::{ContextCompat, ensure};
use pervade_chainspec::params::{BLOCK_PERIOD_MS_DEFAULT, THINGS_ADDRESS};
use pervade_contracts::IThings::BatchIngested;
use serde_json::{Value, json};
use std::{path::PathBuf, time::Duration};
use tokio::time::{Instant, sleep_until};

/// The number of samples in a run.
const SAMPLES: u32 = 30;
/// The largest backlog that counts as steady, in seconds of load.
const BACKLOG_SECONDS_MAX: f64 = 5.0;
const MEMORY_MIB_MAX: f64 = 500.0;
/// The largest factor by which a validator's memory may grow in the second half of a run.
const MEMORY_GROWTH_MAX: f64 = 1.05;
/// The smallest factor by which an aggregate query must be faster than paging.
const SPEEDUP_MIN: f64 = 50.0;
/// The number of times that each query is timed. The median counts.
const QUERY_RUNS: usize = 3;
/// The number of blocks per log query. On a saturated machine, a query for a whole minute can reach the node's time limit.
const LOG_BLOCKS: u64 = 4;
const HOUR_MS: u64 = 3_600_000;

/// The options of [`soak`].
#[derive(Debug, Args)]
pub struct SoakOptions {
    /// Older `pervade` binary whose paging is compared with the aggregate query [default: the current binary]
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    /// Number of devices
    #[arg(long, default_value_t = 100_000)]
    devices: usize,
    /// Messages per second
    #[arg(long, default_value_t = 1_667)]
    rate: usize,
    /// Duration of the load, in minutes
    #[arg(long, default_value_t = 30)]
    minutes: usize,
    /// Length of the history to aggregate, in days of one reading per minute
    #[arg(long, default_value_t = 30)]
    days: usize,
}

impl SoakOptions {
    fn load(&self) -> Load {
        let Self { devices, rate, minutes, .. } = *self;
        Load::public(1, devices, rate, minutes * 60, BLOCK_PERIOD_MS_DEFAULT)
    }

    /// Returns the number of readings to aggregate.
    fn readings(&self) -> usize {
        self.days * 24 * 60
    }
}

/// The state of the network at one moment of the load.
struct Sample {
    /// The age of the oldest message that is not on chain, in seconds.
    backlog_s: f64,
    base_fee: u64,
    /// The resident memory of each validator.
    memory_mib: Vec<f64>,
}

/// Runs the soak test and prints its figures.
///
/// # Errors
/// Returns an error if a process fails, a message is lost or duplicated, or a target is missed.
pub async fn soak(options: &SoakOptions) -> eyre::Result<()> {
    let current = Release::of(&pervade_binary()?)?;
    let baseline = options.baseline.as_deref().map(Release::of).transpose()?;
    let mut missed = steady_load(&current, options.load()).await?;

    let network = with_history(&current, options).await?;
    let aggregating = aggregate(&network, options).await?;
    let paging = match &baseline {
        Some(baseline) => {
            drop(network);
            page(&with_history(baseline, options).await?, options).await?
        }
        None => page(&network, options).await?,
    };
    let speedup = paging.div_duration_f64(aggregating);
    println!(
        "hourly averages of {} days: {aggregating:.1?}; by paging {paging:.1?}; {speedup:.0} times faster",
        options.days
    );
    if speedup < SPEEDUP_MIN {
        missed.push(format!("the aggregate query is less than {SPEEDUP_MIN} times faster than paging"));
    }
    fail_on(&missed)
}

/// Runs the load and returns the missed targets.
async fn steady_load(release: &Release, load: Load) -> eyre::Result<Vec<String>> {
    let mut readings = Readings::new(load.devices);
    let mut network = warmed_up(release, load, &mut readings).await?;
    let before = DataDirectory::of_running(&network)?;
    network.nodes.iter().for_each(|node| reset_peak(node.pid()));
    let start = Counters::read(&network).await?;
    let mut progress = Progress { block: start.head, accepted: 0 };
    let publishing = publish(network.broker.port, readings.messages(), load.messages(), load.rate);
    let ((), samples) = tokio::try_join!(publishing, sample(&network, load, &mut progress))?;
    network.drain().await?;
    let end = Counters::read(&network).await?;
    progress.advance(&network).await?;
    ensure!(progress.accepted == load.messages(), "{} of {} messages arrived", progress.accepted, load.messages());
    let peaks = network.nodes.iter().map(|node| Ok(usage_of(node.pid())?.peak_mib));
    let peak_mib = peaks.collect::<eyre::Result<Vec<_>>>()?.into_iter().fold(0.0, f64::max);
    let after = DataDirectory::of_stopped(&mut network).await?;
    let cost =
        Interval { counters: [start, end], directories: [before, after] }.cost(&network, load.messages()).await?;

    // Memory rises and falls as write buffers are flushed, so the means of several samples are compared.
    let (half, window) = (samples.len() / 2, samples.len() / 10);
    let growth_of = |node: usize| {
        let sum = |samples: &[Sample]| samples.iter().map(|sample| sample.memory_mib[node]).sum::<f64>();
        sum(&samples[samples.len() - window..]) / sum(&samples[half - window..half])
    };
    let growth = (0..samples[0].memory_mib.len()).map(growth_of).fold(0.0, f64::max);
    println!("{cost}peak memory {peak_mib:.0} MiB, {:+.1}% in the second half", (growth - 1.0) * 100.0);
    let checks = [
        (samples[half..].iter().all(|sample| sample.backlog_s <= BACKLOG_SECONDS_MAX), "the backlog grows"),
        (samples.iter().all(|sample| sample.base_fee <= samples[0].base_fee), "the base fee rises"),
        (peak_mib < MEMORY_MIB_MAX, "a validator uses too much memory"),
        (growth < MEMORY_GROWTH_MAX, "a validator's memory grows"),
        (cost.slots.is_some_and(|slots| slots <= 0.0), "the state grows"),
    ];
    Ok(checks.into_iter().filter(|(is_met, _)| !is_met).map(|(_, problem)| problem.to_owned()).collect())
}

async fn sample(network: &Network, load: Load, progress: &mut Progress) -> eyre::Result<Vec<Sample>> {
    let (started, period) = (Instant::now(), Duration::from_secs(load.seconds as u64) / SAMPLES);
    let mut samples = Vec::new();
    println!("{:>8}{:>12}{:>16}  memory of the validators, MiB", "seconds", "backlog, s", "base fee, wei");
    for index in 1..=SAMPLES {
        sleep_until(started + period * index).await;
        let seconds = started.elapsed().as_secs_f64().min(load.seconds as f64);
        progress.advance(network).await?;
        let memory = network.nodes.iter().map(|node| Ok(usage_of(node.pid())?.resident_mib));
        let sample = Sample {
            backlog_s: seconds - progress.accepted as f64 / load.rate as f64,
            memory_mib: memory.collect::<eyre::Result<_>>()?,
            base_fee: quantity(&network.block(progress.block).await?["baseFeePerGas"])?,
        };
        println!("{seconds:>8.0}{:>12.1}{:>16}  {:.0?}", sample.backlog_s, sample.base_fee, sample.memory_mib);
        samples.push(sample);
    }
    Ok(samples)
}

/// The number of messages that the chain has accepted up to a block.
struct Progress {
    block: u64,
    accepted: usize,
}

impl Progress {
    async fn advance(&mut self, network: &Network) -> eyre::Result<()> {
        let head = network.head().await?;
        while self.block < head {
            let last = head.min(self.block + LOG_BLOCKS);
            let (from, to) = (format!("{:#x}", self.block + 1), format!("{last:#x}"));
            let topics = [BatchIngested::SIGNATURE_HASH];
            let filter = json!({"address": THINGS_ADDRESS, "topics": topics, "fromBlock": from, "toBlock": to});
            for log in network.rpc.call("eth_getLogs", json!([filter])).await?.as_array().into_iter().flatten() {
                let (_, _, accepted) =
                    BatchIngested::abi_decode_data(&serde_json::from_value::<Bytes>(log["data"].clone())?)?;
                self.accepted += accepted.count_ones();
            }
            self.block = last;
        }
        Ok(())
    }
}

/// Starts a network whose only device has reported once a minute until now.
async fn with_history(release: &Release, options: &SoakOptions) -> eyre::Result<Network> {
    let mut network = Network::start(release, Load { devices: 1, ..options.load() }, Clock::Payload).await?;
    let count = options.readings();
    let times = (now_ms() / 1_000 - 60 * count as u64..).step_by(60);
    let messages = Readings::new(1).zip(times).map(|(reading, time)| reading.message(Some(time)));
    publish(network.broker.port, messages, count, options.rate).await?;
    network.drain().await?;
    Ok(network)
}

async fn median_time(query: impl AsyncFn() -> eyre::Result<()>) -> eyre::Result<Duration> {
    let mut times = Vec::new();
    for _ in 0..QUERY_RUNS {
        let started = Instant::now();
        query().await?;
        times.push(started.elapsed());
    }
    times.sort();
    Ok(times[QUERY_RUNS / 2])
}

/// Times the download of all readings, from which a client would compute the averages.
async fn page(network: &Network, options: &SoakOptions) -> eyre::Result<Duration> {
    median_time(async || {
        let mut found = 0;
        network.temperatures(|_| found += 1).await?;
        ensure!(found == options.readings(), "paging found {found} readings");
        Ok(())
    })
    .await
}

async fn aggregate(network: &Network, options: &SoakOptions) -> eyre::Result<Duration> {
    let property = keccak256(TEMPERATURE);
    let first = network.rpc.call("pervade_getObservations", json!([{"property": property, "limit": "0x1"}])).await?;
    let entry: &Value = first["observations"].get(0).wrap_err("no readings")?;
    let query = json!({"source": entry["source"], "property": property, "intervalMs": format!("{HOUR_MS:#x}")});
    median_time(async || {
        let (mut query, mut count) = (query.clone(), 0);
        loop {
            let page = network.rpc.call("pervade_getAggregates", json!([query])).await?;
            count += page["aggregates"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|hour| hour["count"].as_u64())
                .sum::<u64>();
            if page["next"].is_null() {
                break;
            }
            query["cursor"] = page["next"].clone();
        }
        ensure!(count == options.readings() as u64, "the aggregates cover {count} readings");
        Ok(())
    })
    .await
}
