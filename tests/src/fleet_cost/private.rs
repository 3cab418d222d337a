//! Measures what a reading of a private stream costs, next to the public path of an older binary.
//!
//! ```text
//! Mosquitto ──► gateway ──► validator 0, the owner's ──► validator 1, a reader      validators 2 and 3 are measured
//! ```
use super::{
    cost::{Cost, Counters, Interval, Load},
    datadir::DataDirectory,
    network::{Clock, Network, READER, Release, quantity},
    readings::{Readings, publish},
};
use alloy_primitives::Bytes;
use alloy_sol_types::SolEvent;
use eyre::{Context, ensure};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IPrivateStreams::Committed;
use serde_json::json;
use std::{fmt, fs, io, path::Path, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// The factor by which the first reading of each device is published faster than the load.
const WARM_UP_SPEED: usize = 3;
const READER_BYTES_MAX: f64 = 60.0;
/// The time by which publishing may take longer than planned.
const PUBLISH_DELAY_MAX: Duration = Duration::from_secs(120);

/// The number of messages that the chain has committed up to a block.
#[derive(Default)]
pub(super) struct Commitments {
    block: u64,
    pub(super) messages: usize,
}

impl Commitments {
    /// Reads the new commitments from the owner's node.
    pub(super) async fn advance(&mut self, network: &Network) -> eyre::Result<()> {
        let rpc = network.private_rpc(0)?;
        let head = quantity(&rpc.call("eth_blockNumber", json!([])).await?)?;
        if head == self.block {
            return Ok(());
        }
        let (from, to) = (format!("{:#x}", self.block + 1), format!("{head:#x}"));
        let topics = [Committed::SIGNATURE_HASH];
        let filter = json!({"address": THINGS_ADDRESS, "topics": topics, "fromBlock": from, "toBlock": to});
        for log in rpc.call("eth_getLogs", json!([filter])).await?.as_array().into_iter().flatten() {
            let (_, _, _, count) = Committed::abi_decode_data(&serde_json::from_value::<Bytes>(log["data"].clone())?)?;
            self.messages += count as usize;
        }
        self.block = head;
        Ok(())
    }

    /// Waits until exactly `sent` messages are committed and have left the journal, and the validator `holder` has
    /// verified and stored all batches.
    pub(super) async fn wait_for(&mut self, network: &mut Network, sent: usize, holder: u16) -> eyre::Result<()> {
        let is_committed = async |network: &Network| {
            self.advance(network).await?;
            ensure!(self.messages >= sent, "{} are committed", self.messages);
            Ok(network.gateway_counts("messages").await? == [0])
        };
        network.wait(&format!("the commitment of {sent} messages"), is_committed).await?;
        self.advance(network).await?;
        ensure!(self.messages == sent, "{sent} messages were sent, but {} are committed", self.messages);
        let is_stored = async |network: &Network| {
            let stream = async |index| {
                eyre::Ok(
                    network.private_rpc(index)?.call("pervade_privateStatus", json!([])).await?["streams"][0].take(),
                )
            };
            let (owner, holder) = (stream(0).await?, stream(holder).await?);
            ensure!(owner["batches"].is_u64() && holder["held"] == owner["batches"], "the node has {holder}");
            Ok(true)
        };
        network.wait("the batches to be stored", is_stored).await
    }
}

/// The cost of a private reading, and that of a public one with the baseline.
pub(super) struct PrivateTable {
    /// The cost with the load, and that of the same time with as many empty blocks.
    loaded: Cost,
    idle: Cost,
    /// The growth of the store of a reader of the whole stream.
    reader_bytes: f64,
    baseline: Option<Cost>,
}

/// A figure, and the number by which the baseline's is divided to get its target.
type Row = (&'static str, fn(&Cost) -> Option<f64>, Option<f64>);

const ROWS: [Row; 5] = [
    ("gas", |cost| cost.gas, Some(100.0)),
    ("CPU of a non-reader, µs", |cost| cost.cpu_us, Some(50.0)),
    ("disk of a non-reader, B", |cost| cost.disk_bytes, Some(50.0)),
    ("written by a non-reader, B", |cost| cost.written_bytes, None),
    ("CPU of the gateway, µs", |cost| cost.gateway_cpu_us, None),
];

impl PrivateTable {
    /// Returns each row's name with its baseline, total, cost of empty blocks, difference and target.
    fn rows(&self) -> Vec<(&'static str, [Option<f64>; 5])> {
        let row = |(name, figure, divisor): Row| {
            let (baseline, loaded, idle) =
                (self.baseline.as_ref().and_then(figure), figure(&self.loaded), figure(&self.idle));
            let target = baseline.zip(divisor).map(|(baseline, divisor)| baseline / divisor);
            (name, [baseline, loaded, idle, loaded.zip(idle).map(|(loaded, idle)| loaded - idle), target])
        };
        let reader = [None, Some(self.reader_bytes), None, Some(self.reader_bytes), Some(READER_BYTES_MAX)];
        ROWS.into_iter().map(row).chain([("disk of a reader, B", reader)]).collect()
    }

    pub(super) fn missed_targets(&self) -> Vec<String> {
        let missed = |(name, [.., figure, target]): (&str, [Option<f64>; 5])| {
            let (figure, target) = figure.zip(target).filter(|(figure, target)| figure > target)?;
            Some(format!("private: {name}: {figure:.2} exceeds {target:.2}"))
        };
        self.rows().into_iter().filter_map(missed).collect()
    }
}

impl fmt::Display for PrivateTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:28}", "per private reading")?;
        for title in ["public baseline", "with the load", "empty blocks", "difference", "target"] {
            write!(f, "{title:>17}")?;
        }
        for (name, cells) in self.rows() {
            write!(f, "\n{name:28}")?;
            for cell in cells {
                write!(f, "{:>17}", cell.map_or("-".to_owned(), |figure| format!("{figure:.2}")))?;
            }
        }
        Ok(())
    }
}

/// Measures the load, and then a second network that makes as many blocks in the same time without it.
pub(super) async fn measure(release: &Release, load: Load, baseline: Option<Cost>) -> eyre::Result<PrivateTable> {
    eprintln!("{}: a private stream, {} devices, {} messages/s", release.binary.display(), load.devices, load.rate);
    let mut network = Network::start(release, load, Clock::Gateway).await?;
    let (mut readings, mut commitments, mut sent) = (Readings::new(load.devices), Commitments::default(), 0);
    let mut run = async |network: &mut Network, count: usize, rate: usize| {
        let limit = Duration::from_secs((count / rate) as u64) + PUBLISH_DELAY_MAX;
        let publishing = publish(network.broker.port, readings.messages(), count, rate);
        timeout(limit, publishing).await.wrap_err("the broker does not keep up with the load")??;
        sent += count;
        commitments.wait_for(network, sent, READER).await
    };
    run(&mut network, load.devices, WARM_UP_SPEED * load.rate).await?;
    let store = network.node_directory(READER).join("data/private");
    let (before, stored) = (DataDirectory::of_running(&network)?, size_of_files(&store)?);
    let (started, start) = (Instant::now(), Counters::read(&network).await?);
    run(&mut network, load.messages(), load.rate).await?;
    let (elapsed, end) = (started.elapsed(), Counters::read(&network).await?);
    let (blocks, reader_bytes) = (end.head - start.head, (size_of_files(&store)? - stored) / load.messages() as f64);
    let after = DataDirectory::of_stopped(&mut network).await?;
    let loaded =
        Interval { counters: [start, end], directories: [before, after] }.cost(&network, load.messages()).await?;
    drop(network);

    let empty_block_period_ms = (elapsed.as_millis() as u64 / blocks.max(1)).max(load.block_period_ms);
    eprintln!("the same without messages: an empty block every {empty_block_period_ms} ms");
    let idle_load = Load { empty_block_period_ms: Some(empty_block_period_ms), ..load };
    let mut network = Network::start(release, idle_load, Clock::Gateway).await?;
    let (before, start) = (DataDirectory::of_running(&network)?, Counters::read(&network).await?);
    sleep(elapsed).await;
    let (end, after) = (Counters::read(&network).await?, DataDirectory::of_stopped(&mut network).await?);
    let idle =
        Interval { counters: [start, end], directories: [before, after] }.cost(&network, load.messages()).await?;
    Ok(PrivateTable { loaded, idle, reader_bytes, baseline })
}

/// Returns the total length of the files below a directory, in bytes.
pub(super) fn size_of_files(directory: &Path) -> io::Result<f64> {
    let size = |entry: io::Result<fs::DirEntry>| {
        let (path, metadata) = entry.and_then(|entry| Ok((entry.path(), entry.metadata()?)))?;
        if metadata.is_dir() { size_of_files(&path) } else { Ok(metadata.len() as f64) }
    };
    fs::read_dir(directory)?.map(size).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_the_cost_above_empty_blocks() {
        let cost = |cpu_us, gas| Cost { cpu_us: Some(cpu_us), gas: Some(gas), ..Cost::default() };
        let baseline = Some(cost(400.0, 1_000.0));
        let table = PrivateTable { loaded: cost(10.0, 11.0), idle: cost(2.0, 0.0), reader_bytes: 61.0, baseline };
        let missed = ["private: gas: 11.00 exceeds 10.00", "private: disk of a reader, B: 61.00 exceeds 60.00"];
        assert_eq!(table.missed_targets(), missed);
    }
}
