//! Measures the cost per message of one binary under one load.
use super::{
    datadir::DataDirectory,
    network::{Clock, Network, Process, Release, VALIDATORS, quantity},
    readings::{Readings, publish},
};
use crate::load::usage_of;
use eyre::{ContextCompat, ensure};
use std::{fs, time::Duration};
use tokio::time::{Instant, sleep_until};

/// The time after its start in which a gateway without a journal searches the chain for each message.
const CAUTIOUS_START: Duration = Duration::from_secs(60);

/// A steady load.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) gateways: u16,
    pub(super) devices: usize,
    /// The number of messages per second.
    pub(super) rate: usize,
    pub(super) seconds: usize,
    pub(super) block_period_ms: u64,
    /// The longest time between blocks, unless it is the default.
    pub(super) empty_block_period_ms: Option<u64>,
    pub(super) validators: u16,
    /// Whether the fleet is a private stream of the first validator's member.
    pub(super) is_private: bool,
}

impl Load {
    /// Returns the load of a public fleet on four validators.
    pub(super) fn public(gateways: u16, devices: usize, rate: usize, seconds: usize, block_period_ms: u64) -> Self {
        let (empty_block_period_ms, validators) = (None, VALIDATORS);
        Self { gateways, devices, rate, seconds, block_period_ms, empty_block_period_ms, validators, is_private: false }
    }

    pub(super) fn messages(self) -> usize {
        self.rate * self.seconds
    }
}

/// The cost of one message. Figures that do not apply are `None`.
#[derive(Clone, Default)]
pub(super) struct Cost {
    /// The mean CPU time of a validator, in microseconds.
    pub(super) cpu_us: Option<f64>,
    /// The mean CPU time of a gateway, in microseconds.
    pub(super) gateway_cpu_us: Option<f64>,
    pub(super) gas: Option<f64>,
    /// The growth of a validator's compacted database, with the reading still queryable.
    pub(super) disk_bytes: Option<f64>,
    /// The additional space that a validator uses while the message's block is in the state history.
    pub(super) history_bytes: Option<f64>,
    /// The mean number of bytes that a validator writes to its disk.
    pub(super) written_bytes: Option<f64>,
    /// The traffic between all validators.
    pub(super) peer_bytes: Option<f64>,
    pub(super) slots: Option<f64>,
}

/// The running totals of a network.
pub(super) struct Counters {
    pub(super) head: u64,
    cpu_s: f64,
    gateway_cpu_s: f64,
    written_bytes: f64,
    peer_bytes: f64,
    timeouts: f64,
}

impl Counters {
    pub(super) async fn read(network: &Network) -> eyre::Result<Self> {
        let mean = |processes: &[Process], of: fn(u32) -> eyre::Result<f64>| {
            let total: f64 = processes.iter().map(|process| of(process.pid())).sum::<eyre::Result<_>>()?;
            eyre::Ok(total / processes.len() as f64)
        };
        Ok(Self {
            head: network.head().await?,
            cpu_s: mean(network.measured_nodes(), |pid| Ok(usage_of(pid)?.cpu_s))?,
            gateway_cpu_s: mean(&network.gateways, |pid| Ok(usage_of(pid)?.cpu_s))?,
            written_bytes: mean(network.measured_nodes(), written_bytes)?,
            peer_bytes: network.peer_bytes()?,
            timeouts: network.timeouts().await?,
        })
    }
}

/// Returns the number of bytes that a process and its exited children have caused to be written to disk.
pub(super) fn written_bytes(pid: u32) -> eyre::Result<f64> {
    let counters = fs::read_to_string(format!("/proc/{pid}/io"))?;
    Ok(counters.lines().find_map(|line| line.strip_prefix("write_bytes: ")).wrap_err("no write_bytes")?.parse()?)
}

/// The state of a network before and after a load.
pub(super) struct Interval {
    pub(super) counters: [Counters; 2],
    pub(super) directories: [DataDirectory; 2],
}

impl Interval {
    /// Returns the cost per message, and prints the disk use by column.
    pub(super) async fn cost(&self, network: &Network, messages: usize) -> eyre::Result<Cost> {
        let ([start, end], [before, after]) = (&self.counters, &self.directories);
        let each = |total: f64| total / messages as f64;
        let mut gas = 0;
        for number in start.head + 1..=end.head {
            gas += quantity(&network.block(number).await?["gasUsed"])?;
        }
        let growth =
            after.columns.iter().map(|(name, size)| (name, each(size - before.columns.get(name).unwrap_or(&0.0))));
        let listed =
            growth.clone().filter(|(_, bytes)| *bytes >= 1.0).map(|(name, bytes)| format!("{name} {bytes:.0}"));
        eprintln!("  {} blocks, {} consensus timeouts", end.head - start.head, end.timeouts - start.timeouts);
        eprintln!("  bytes per message by column: {}", listed.collect::<Vec<_>>().join(", "));
        ensure!(end.written_bytes > 0.0, "the file system counts no writes; set TMPDIR to a directory on a disk");
        Ok(Cost {
            cpu_us: Some(each(end.cpu_s - start.cpu_s) * 1e6),
            gateway_cpu_us: Some(each(end.gateway_cpu_s - start.gateway_cpu_s) * 1e6),
            gas: Some(each(gas as f64)),
            disk_bytes: Some(growth.map(|(_, bytes)| bytes).sum()),
            history_bytes: network.release.has_journal.then(|| each(after.history_bytes - before.history_bytes)),
            written_bytes: Some(each(end.written_bytes - start.written_bytes)),
            peer_bytes: Some(each(end.peer_bytes - start.peer_bytes)),
            slots: Some(each(after.new_slots(before, network).await?)),
        })
    }
}

/// Starts a network and publishes one message per device, because a device's first message creates its slots.
pub(super) async fn warmed_up(release: &Release, load: Load, readings: &mut Readings) -> eyre::Result<Network> {
    let Load { gateways, devices, rate, .. } = load;
    eprintln!("{}: {gateways} gateways, {devices} devices, {rate} messages/s", release.binary.display());
    let mut network = Network::start(release, load, Clock::Gateway).await?;
    let started = Instant::now();
    publish(network.broker.port, readings.messages(), devices, rate).await?;
    network.drain().await?;
    if !release.has_journal {
        sleep_until(started + CAUTIOUS_START).await;
    }
    Ok(network)
}

pub(super) async fn measure(release: &Release, load: Load) -> eyre::Result<Cost> {
    let mut readings = Readings::new(load.devices);
    let mut network = warmed_up(release, load, &mut readings).await?;
    let before = DataDirectory::of_running(&network)?;
    let start = Counters::read(&network).await?;
    publish(network.broker.port, readings.messages(), load.messages(), load.rate).await?;
    network.drain().await?;
    let end = Counters::read(&network).await?;
    let after = DataDirectory::of_stopped(&mut network).await?;

    let (mut found, sent) = (0, load.devices + load.messages());
    network.temperatures(|_| found += 1).await?;
    eprintln!("  {found} of {sent} readings can be queried");
    // A gateway without a journal loses messages under overload. Its figures are still per message sent.
    ensure!(found == sent || !release.has_journal, "{sent} readings were sent, but the chain has {found}");
    Interval { counters: [start, end], directories: [before, after] }.cost(&network, load.messages()).await
}
