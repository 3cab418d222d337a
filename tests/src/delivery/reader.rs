//! Follows the `Observed` logs of the chain, as an indexer would. Private readings are counted by their commitments,
//! and read from the node at the end.
use super::{
    Scenario,
    checker::Recorded,
    testbed::{BASE_FEE_MIN, Testbed},
};
use crate::{
    gateway::{now_ms, wait_until},
    harness::{Rpc, parse_quantity},
};
use alloy_primitives::{B256, Bytes, U64};
use alloy_sol_types::SolEvent;
use eyre::{ContextCompat, bail};
use parking_lot::Mutex;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use serde_json::json;
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;

const POLL: Duration = Duration::from_millis(200);
/// The maximum number of blocks in one query.
const BLOCKS_MAX: u64 = 16;

alloy_sol_types::sol! {
    struct Value { bytes32 property; uint8 kind; int256 number; int8 exponent; bytes32 unit; }
    event Committed(
        bytes32 indexed stream, address indexed gateway, uint64 batch, uint64 sequence, bytes32 root, uint32 count
    );
    event Observed(
        bytes32 indexed source, bytes32 indexed subject, bytes32 indexed mappingId, uint64 timeMs, uint8 timeSource,
        uint8 trustLevel, bool possibleDuplicate, Value[] values, bytes[] data
    );
}

#[derive(serde::Deserialize)]
struct Log {
    topics: Vec<B256>,
    data: Bytes,
}

#[derive(Default)]
struct Progress {
    /// The last block that has been read.
    block: u64,
    /// The readings of each device, in chain order.
    readings: Vec<Vec<Recorded>>,
    base_fee_max: u64,
    committed: usize,
}

/// A task that collects the readings of a scenario's devices.
pub(super) struct LogReader {
    progress: Arc<Mutex<Progress>>,
    task: JoinSet<eyre::Result<()>>,
}

impl LogReader {
    pub(super) fn start(testbed: &Testbed) -> Self {
        let readings = vec![Vec::new(); testbed.things.len()];
        let progress = Arc::new(Mutex::new(Progress { readings, ..Progress::default() }));
        let mut task = JoinSet::new();
        task.spawn(follow(Rpc::new(testbed.nodes[0].rpc.url()), testbed.things.clone(), progress.clone()));
        Self { progress, task }
    }

    /// Returns the number of readings so far.
    pub(super) fn count(&self) -> usize {
        let progress = self.progress.lock();
        progress.committed + progress.readings.iter().map(Vec::len).sum::<usize>()
    }

    /// Reads up to the latest block of any node. Returns the readings of each device, and the highest base fee as a
    /// multiple of the minimum.
    pub(super) async fn catch_up(&mut self, testbed: &Testbed) -> eyre::Result<(Vec<Vec<Recorded>>, u64)> {
        let mut head = 0;
        for node in &testbed.nodes {
            head = head.max(node.head().await.wrap_err("a node does not respond")?);
        }
        wait_until("the last logs", async || {
            self.task.try_join_next().transpose()?.transpose()?;
            Ok(self.progress.lock().block >= head)
        })
        .await?;
        let mut readings = self.progress.lock().readings.clone();
        if testbed.scenario == Scenario::MqttPrivate {
            wait_until("the private readings", async || {
                for (readings, tag) in readings.iter_mut().zip(&testbed.things) {
                    *readings = stored_readings(&testbed.nodes[0].rpc, *tag).await?;
                }
                Ok(readings.iter().map(Vec::len).sum::<usize>() >= self.count())
            })
            .await?;
        }
        Ok((readings, self.progress.lock().base_fee_max / BASE_FEE_MIN))
    }
}

/// Returns the readings of a device from a node's history, in the order of their blocks.
pub(super) async fn stored_readings(rpc: &Rpc, tag: B256) -> eyre::Result<Vec<Recorded>> {
    let mut filter = json!({ "source": tag, "fromBlock": "0x0", "order": "oldestFirst", "original": true });
    let mut readings = Vec::new();
    loop {
        let page = rpc.call("pervade_getObservations", json!([filter])).await?;
        for entry in page["observations"].as_array().into_iter().flatten() {
            let reading = Recorded {
                value: entry["observation"]["value"].as_f64().wrap_err("a reading has no number")? as i64,
                is_marked: entry["possibleDuplicate"] == true,
                time_ms: parse_quantity(&entry["observation"]["timeMs"])?.to(),
                seen_ms: (parse_quantity(&entry["blockTimestamp"])?.to::<u64>() + 1) * 1_000,
            };
            readings.push((parse_quantity(&entry["blockNumber"])?, reading));
        }
        if page["next"].is_null() {
            readings.sort_by_key(|(block, _)| *block);
            return Ok(readings.into_iter().map(|(_, reading)| reading).collect());
        }
        filter["cursor"] = page["next"].clone();
    }
}

/// Reads logs until it is canceled. Failed calls are repeated, because the node is killed and paused on purpose.
async fn follow(rpc: Rpc, things: Vec<B256>, progress: Arc<Mutex<Progress>>) -> eyre::Result<()> {
    let mut blocks = BLOCKS_MAX;
    loop {
        let from = progress.lock().block + 1;
        let Ok(head) = rpc.call("eth_getBlockByNumber", json!(["latest", false])).await else {
            tokio::time::sleep(POLL).await;
            continue;
        };
        let number: u64 = parse_quantity(&head["number"])?.to();
        let to = number.min(from + blocks - 1);
        if to >= from {
            let filter = json!({
                "address": [SEMANTICS_ADDRESS, THINGS_ADDRESS],
                "topics": [[Observed::SIGNATURE_HASH, Committed::SIGNATURE_HASH]],
                "fromBlock": U64::from(from), "toBlock": U64::from(to),
            });
            let Ok(logs) = rpc.call("eth_getLogs", json!([filter])).await else {
                // The range may have had too many logs.
                blocks = 1;
                tokio::time::sleep(POLL).await;
                continue;
            };
            let mut progress = progress.lock();
            let seen_ms = now_ms();
            for log in serde_json::from_value::<Vec<Log>>(logs)? {
                if log.topics.first() == Some(&Committed::SIGNATURE_HASH) {
                    progress.committed += Committed::decode_raw_log(&log.topics, &log.data)?.count as usize;
                    continue;
                }
                let observed = Observed::decode_raw_log(&log.topics, &log.data)?;
                let device = things.iter().position(|thing| *thing == observed.source);
                let (Some(device), [value]) = (device, observed.values.as_slice()) else {
                    bail!("blocks {from} to {to} have an unexpected reading from {}", observed.source);
                };
                let value = value.number.try_into()?;
                let is_marked = observed.possibleDuplicate;
                progress.readings[device].push(Recorded { value, is_marked, time_ms: observed.timeMs, seen_ms });
            }
            progress.base_fee_max = progress.base_fee_max.max(parse_quantity(&head["baseFeePerGas"])?.to());
            progress.block = to;
            blocks = BLOCKS_MAX.min(blocks * 2);
        }
        if to == number {
            tokio::time::sleep(POLL).await;
        }
    }
}
