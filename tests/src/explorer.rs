//! The `bench explorer` benchmark. It loads a network with many things and readings, then runs a browser script against
//! its explorer.
use crate::{
    cluster::LocalCluster,
    gateway::{AccountClient, SimulatedDevice, now_ms},
    harness::{dev_accounts, run_at},
    journey::abi::ISemantics::Format,
};
use alloy_primitives::B256;
use clap::Args;
use eyre::ensure;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use serde_json::json;
use std::{collections::BTreeMap, time::Instant};
use tokio::task::JoinSet;

const MODEL: &str = include_str!("../../contracts/models/machine-state/model.json");
/// A mapping that decodes two bytes as tenths of a degree.
const MAPPING: &str = r#"{"observations":[{"property":"http://qudt.org/vocab/quantitykind/Temperature",
    "value":{"offset":0,"bits":16,"signed":true,"scale":"1/10"}}]}"#;
const PERIOD_MS: u64 = 200;
/// The number of things that together publish half of all readings, so that some things have long histories.
const BUSY_THINGS: u64 = 10;
/// The number of messages per transaction, which is limited by the transaction's gas.
const BATCH: u64 = 150;
/// The number of transactions that an account sends before it waits for their receipts.
const CALLS_AT_ONCE: usize = 20;
/// The time between two readings of a thing.
const INTERVAL_MS: u64 = 60_000;

/// The options of the explorer benchmark.
#[derive(Debug, Args)]
pub struct ExplorerOptions {
    /// Number of things to register
    #[arg(long, default_value_t = 10_000)]
    pub things: u64,
    /// Total number of readings to publish
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1_000..))]
    pub observations: u64,
    /// Number of validators to run on this machine
    #[arg(long, default_value_t = 1)]
    pub validators: usize,
    /// Command to run; PERVADE_URL is set to the explorer's URL and THING to a thing with many readings
    #[arg(last = true, required = true)]
    pub command: Vec<String>,
}

/// Starts a network, loads it with things and readings, and runs the command.
///
/// # Errors
/// Returns an error if the network rejects a transaction or the command fails.
pub async fn bench_explorer(options: &ExplorerOptions) -> eyre::Result<()> {
    let dir = tempfile::Builder::new().prefix("pervade-explorer-").tempdir()?;
    let mut cluster = LocalCluster::create(dir.path(), options.validators, PERIOD_MS)?;
    let all: Vec<_> = (0..options.validators).collect();
    cluster.start_with(&all, &["--http.explorer"]).await?;
    let url = cluster.node(0).rpc.url().to_owned();

    let started = Instant::now();
    let accounts = dev_accounts();
    let mut first = AccountClient::new(&url, accounts[0].clone()).await?;
    let model = first.define_model(MODEL).await?;
    let mapping = first.define_mapping(model, Format::Binary, MAPPING).await?;
    let (count, mut tasks) = (accounts.len() as u64, JoinSet::new());
    for (number, key) in (0_u64..).zip(accounts) {
        let owner = AccountClient::new(&url, key).await?;
        let things = (number..options.things).step_by(count as usize).collect();
        tasks.spawn(fill(owner, things, options.things, options.observations, mapping));
    }
    while let Some(result) = tasks.join_next().await {
        result??;
    }
    let last = IThings::isPublishedCall {
        thing: device(&first, 0).id(),
        sequence: options.observations / 2 / BUSY_THINGS - 1,
    };
    ensure!(first.view(THINGS_ADDRESS, &last).await?, "not all readings were accepted");
    let (things, readings, seconds) = (options.things, options.observations, started.elapsed().as_secs());
    println!("loaded {things} things and {readings} readings on {} validators in {seconds} s", options.validators);
    run_at(&url, &options.command, &[("THING", device(&first, 0).id().to_string())]).await
}

fn device(owner: &AccountClient, number: u64) -> SimulatedDevice {
    SimulatedDevice::new(owner, &format!("truck-{number}"))
}

/// Registers an owner's things and publishes their readings, with timestamps that go back days or weeks.
async fn fill(
    mut owner: AccountClient,
    things: Vec<u64>,
    total_things: u64,
    readings: u64,
    mapping: B256,
) -> eyre::Result<()> {
    let devices: BTreeMap<_, _> = things.into_iter().map(|number| (number, device(&owner, number))).collect();
    let registrations = devices.values().map(|device| device.registration(&json!({})));
    let registrations = registrations.collect::<eyre::Result<Vec<_>>>()?;
    for chunk in registrations.chunks(CALLS_AT_ONCE) {
        owner.call_all(THINGS_ADDRESS, chunk).await?;
    }
    let now = now_ms();
    let pending = devices.iter().flat_map(|(&number, device)| {
        let group_size =
            if number < BUSY_THINGS { BUSY_THINGS } else { total_things.saturating_sub(BUSY_THINGS).max(1) };
        (0..readings / 2 / group_size).map(move |sequence| (number, device, sequence))
    });
    let pending: Vec<_> = pending.collect();
    for chunk in pending.chunks(BATCH as usize * CALLS_AT_ONCE) {
        let batches = chunk.chunks(BATCH as usize).map(|batch| {
            let sign = |&(number, device, sequence): &(u64, &SimulatedDevice, u64)| {
                let tenths = i16::try_from(40 + (sequence * 7 + number) % 30).unwrap_or_default();
                device.signed(sequence, now - (sequence + 1) * INTERVAL_MS, mapping, &tenths.to_be_bytes())
            };
            IThings::publishBatchCall { messages: batch.iter().map(sign).collect() }
        });
        owner.call_all(THINGS_ADDRESS, &batches.collect::<Vec<_>>()).await?;
    }
    Ok(())
}
