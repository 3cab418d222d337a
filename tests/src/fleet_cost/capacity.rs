//! Checks that one gateway and one validator sustain a large private fleet.
use super::{
    cost::Load,
    fail_on,
    network::{Clock, Network, Release},
    private::{Commitments, size_of_files},
    readings::Packets,
};
use crate::{
    harness::pervade_binary,
    load::{reset_peak, usage_of},
};
use clap::Args;
use eyre::ensure;
use pervade_chainspec::params::BLOCK_PERIOD_MS_DEFAULT;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The number of samples in a run.
const SAMPLES: u32 = 30;
/// The largest backlog that counts as steady, in seconds of load: three times the commit interval.
const BACKLOG_SECONDS_MAX: f64 = 15.0;
/// The backlog at which a run is given up.
const BACKLOG_SECONDS_FATAL: f64 = 60.0;
const GATEWAY_MIB_MAX: f64 = 1_024.0;

/// The options of [`capacity`].
#[derive(Debug, Args)]
pub struct CapacityOptions {
    /// Number of devices
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    devices: u32,
    /// Messages per second
    #[arg(long, default_value_t = 16_667, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Duration of the load, in minutes
    #[arg(long, default_value_t = 10.0)]
    minutes: f64,
}

/// Runs the load and prints its figures.
///
/// # Errors
/// Returns an error if a process fails, a message is lost or duplicated, or a target is missed.
pub async fn capacity(options: &CapacityOptions) -> eyre::Result<()> {
    let (devices, rate, seconds) = (options.devices as usize, options.rate as usize, (options.minutes * 60.0) as usize);
    ensure!(seconds > 0, "--minutes must be at least one second");
    let load =
        Load { validators: 1, is_private: true, ..Load::public(1, devices, rate, seconds, BLOCK_PERIOD_MS_DEFAULT) };
    let packets = Packets::new(devices);
    let mut network = Network::start(&Release::of(&pervade_binary()?)?, load, Clock::Gateway).await?;
    let pids = [network.gateways[0].pid(), network.nodes[0].pid(), network.broker.pid(), std::process::id()];
    pids.into_iter().for_each(reset_peak);
    let before = pids.map(usage_of).into_iter().collect::<Result<Vec<_>, _>>()?;

    // The generator ends when the broker does, so an early return leaves nothing running.
    let port = network.broker.port;
    let generator = tokio::task::spawn_blocking(move || packets.publish(port, load.messages(), rate));
    let mut commitments = Commitments::default();
    let publishing = async { generator.await? };
    let ((), backlog_s) = tokio::try_join!(publishing, sample(&mut network, load, &mut commitments))?;
    commitments.wait_for(&mut network, load.messages(), 0).await?;

    println!("{devices} devices, {rate} messages/s, {seconds} s: all {} messages are committed once", load.messages());
    println!("largest backlog in the second half: {backlog_s:.1} s");
    for (name, (pid, before)) in ["gateway", "validator", "broker", "generator"].iter().zip(pids.iter().zip(before)) {
        let usage = usage_of(*pid)?;
        let cpu_us = (usage.cpu_s - before.cpu_s) * 1e6 / load.messages() as f64;
        println!("{name:10}{cpu_us:>7.1} µs per message, peak memory {:.0} MiB", usage.peak_mib);
    }
    let stored = size_of_files(&network.node_directory(0).join("data/private"))?;
    println!("store     {:>7.1} B per message, including the list of devices", stored / load.messages() as f64);
    let checks = [
        (backlog_s <= BACKLOG_SECONDS_MAX, "the rate is not sustained"),
        (usage_of(pids[0])?.peak_mib < GATEWAY_MIB_MAX, "the gateway uses too much memory"),
    ];
    fail_on(&checks.iter().filter(|(is_met, _)| !is_met).map(|(_, problem)| problem.to_string()).collect::<Vec<_>>())?;
    println!("the rate is sustained");
    Ok(())
}

/// Prints the progress of the load, and returns the largest backlog of its second half in seconds.
async fn sample(network: &mut Network, load: Load, commitments: &mut Commitments) -> eyre::Result<f64> {
    let (started, period) = (Instant::now(), Duration::from_secs(load.seconds as u64) / SAMPLES);
    let mut largest: f64 = 0.0;
    println!("{:>8}{:>12}{:>14}{:>14}{:>16}", "seconds", "backlog, s", "in journal", "gateway, MiB", "validator, MiB");
    for index in 1..=SAMPLES {
        sleep_until(started + period * index).await;
        network.check()?;
        commitments.advance(network).await?;
        // The backlog follows the schedule, so it also grows if the broker slows the generator down.
        let seconds = started.elapsed().as_secs_f64().min(load.seconds as f64);
        let backlog_s = seconds - commitments.messages as f64 / load.rate as f64;
        let journaled = network.gateway_counts("messages").await?[0];
        let (gateway, node) = (usage_of(network.gateways[0].pid())?, usage_of(network.nodes[0].pid())?);
        println!(
            "{seconds:>8.0}{backlog_s:>12.1}{journaled:>14}{:>14.0}{:>16.0}",
            gateway.resident_mib, node.resident_mib
        );
        ensure!(
            backlog_s < BACKLOG_SECONDS_FATAL,
            "the rate is not sustained: {:.0} messages/s were committed\n{}",
            commitments.messages as f64 / seconds,
            network.diagnosis().await
        );
        largest = if index > SAMPLES / 2 { largest.max(backlog_s) } else { 0.0 };
    }
    Ok(largest)
}
