//! Measures what a fleet's messages cost a network of four validators.
//!
//! ```text
//! readings ──► Mosquitto ──► one gateway, or a quorum of four ──► four validators
//! ```
//!
//! [`measure`] prints the cost per message next to an older binary and PostgreSQL, and [`soak`] checks that a large
//! fleet runs steadily. [`capacity()`] does so for a private fleet on one validator. All drive `pervade` processes from outside, and fail if they miss a target.
mod capacity;
mod cost;
mod datadir;
mod network;
mod postgres;
mod private;
mod readings;
mod soak;
mod table;

pub use capacity::{CapacityOptions, capacity};
pub use soak::{SoakOptions, soak};

use crate::harness::pervade_binary;
use clap::Args;
use cost::Load;
use network::Release;
use pervade_chainspec::params::BLOCK_PERIOD_MS_DEFAULT;
use std::path::PathBuf;
use table::{Comparison, Table};

/// The options of [`measure`].
#[derive(Debug, Args)]
pub struct FleetCostOptions {
    /// Older `pervade` binary to compare with. Without it, only the absolute targets are checked
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    /// Number of devices
    #[arg(long, default_value_t = 3_000)]
    devices: usize,
    /// Messages per second
    #[arg(long, default_value_t = 1_000)]
    rate: usize,
    /// Messages per second for the baseline's quorum, if this machine cannot run it at the full rate [default: --rate]
    #[arg(long)]
    baseline_quorum_rate: Option<usize>,
    /// Duration of each measurement, in seconds
    #[arg(long, default_value_t = 60)]
    seconds: usize,
    /// Time between blocks, in milliseconds
    #[arg(long, default_value_t = BLOCK_PERIOD_MS_DEFAULT)]
    block_period_ms: u64,
    /// Do not measure PostgreSQL
    #[arg(long)]
    no_postgres: bool,
    /// Number of devices of the private stream
    #[arg(long, default_value_t = 100_000)]
    private_devices: usize,
    /// Messages per second of the private stream
    #[arg(long, default_value_t = 1_667)]
    private_rate: usize,
    /// Measure only the private stream, and the baseline with one gateway
    #[arg(long)]
    only_private: bool,
}

/// Measures and prints the cost per message.
///
/// # Errors
/// Returns an error if a process fails, a message is lost or duplicated, or a target is missed.
pub async fn measure(options: &FleetCostOptions) -> eyre::Result<()> {
    let current = Release::of(&pervade_binary()?)?;
    let baseline = options.baseline.as_deref().map(Release::of).transpose()?;
    let FleetCostOptions { devices, seconds, block_period_ms, .. } = *options;
    let load = |gateways, rate| Load::public(gateways, devices, rate, seconds, block_period_ms);
    let private = Load { devices: options.private_devices, is_private: true, ..load(1, options.private_rate) };
    if options.only_private {
        let baseline = match &baseline {
            Some(baseline) => Some(cost::measure(baseline, load(1, options.rate)).await?),
            None => None,
        };
        let table = private::measure(&current, private, baseline).await?;
        println!("{table}");
        return fail_on(&table.missed_targets());
    }
    let compare = async |gateways, baseline_rate| -> eyre::Result<Comparison> {
        let current = cost::measure(&current, load(gateways, options.rate)).await?;
        let baseline = match &baseline {
            Some(baseline) => Some(cost::measure(baseline, load(gateways, baseline_rate)).await?),
            None => None,
        };
        Ok(Comparison { current, baseline })
    };
    let single = load(1, options.rate);
    let table = Table {
        postgres: (!options.no_postgres).then(|| postgres::measure(single)).transpose()?,
        single: compare(1, options.rate).await?,
        quorum: compare(4, options.baseline_quorum_rate.unwrap_or(options.rate)).await?,
    };
    println!("{table}\n");
    let private = private::measure(&current, private, table.single.baseline.clone()).await?;
    println!("{private}");
    fail_on(&[table.missed_targets(), private.missed_targets()].concat())
}

fn fail_on(missed: &[String]) -> eyre::Result<()> {
    eyre::ensure!(missed.is_empty(), "missed targets:\n{}", missed.join("\n"));
    Ok(())
}
