//! Measures what a reading of a private stream costs.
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
use crate::speed::{Figure, Target};
use alloy_primitives::Bytes;
use alloy_sol_types::SolEvent;
use eyre::{Context, ensure};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IPrivateStreams::Committed;
use serde_json::json;
use std::{fs, io, path::Path, time::Duration};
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

/// Measures the load, and then a second network that makes as many blocks in the same time without it.
pub(super) async fn measure(release: &Release, load: Load) -> eyre::Result<Vec<Figure>> {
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
    Ok(figures(&loaded, &idle, reader_bytes))
}

/// Returns the figures for the costs of a network with the load and one without it.
fn figures(loaded: &Cost, idle: &Cost, reader_bytes: f64) -> Vec<Figure> {
    vec![
        Figure::new("gas", loaded.gas - idle.gas, Target::None),
        Figure::new("CPU of a non-reader, µs", loaded.cpu_us - idle.cpu_us, Target::None),
        Figure::new("the same with the blocks, µs", loaded.cpu_us, Target::NoHigher),
        Figure::new("disk of a non-reader, B", loaded.disk_bytes - idle.disk_bytes, Target::None),
        Figure::new("disk of a reader, B", reader_bytes, Target::Below(READER_BYTES_MAX)),
        Figure::new("CPU of the gateway, µs", loaded.gateway_cpu_us - idle.gateway_cpu_us, Target::NoHigher),
    ]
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
    fn subtracts_the_cost_of_empty_blocks() {
        let idle = Cost {
            cpu_us: 2.0,
            first_cpu_us: 0.0,
            gateway_cpu_us: 4.0,
            gas: 1.0,
            disk_bytes: 3.0,
            history_bytes: 0.0,
            written_bytes: 0.0,
            peer_bytes: 0.0,
            slots: 0.0,
        };
        let loaded = Cost { cpu_us: 20.0, gateway_cpu_us: 40.0, gas: 10.0, disk_bytes: 30.0, ..idle };
        let found = figures(&loaded, &idle, 50.0);
        let expected = [
            ("gas", 9.0),
            ("CPU of a non-reader, µs", 18.0),
            ("the same with the blocks, µs", 20.0),
            ("disk of a non-reader, B", 27.0),
            ("disk of a reader, B", 50.0),
            ("CPU of the gateway, µs", 36.0),
        ];
        assert_eq!(Vec::from_iter(found.iter().map(|figure| (figure.name.as_str(), figure.value))), expected);
    }
}
