//! Timing and final consistency checks for scenarios that run a series of steps under load.
use super::{
    Load, LoadReport,
    network::{block, height},
};
use crate::harness::RunningNode;
use eyre::ensure;
use serde_json::json;
use std::{
    fmt,
    time::{Duration, Instant},
};

/// The maximum wait for a block, for a node to sync, or for the transactions in flight when the load stops.
pub(super) const WAIT: Duration = Duration::from_secs(60);

/// The results of a scenario that consists of timed steps.
#[derive(Debug, Clone, Default)]
pub struct StepsReport {
    /// The description and duration of each step.
    pub steps: Vec<(String, Duration)>,
    /// The number of blocks decided during the scenario.
    pub blocks: u64,
    /// The results of the load generator.
    pub load: LoadReport,
    /// The number of receipts of acknowledged transactions that were missing at the end.
    pub lost: usize,
}

impl StepsReport {
    pub(super) fn add(&mut self, step: impl Into<String>, started_at: Instant) {
        self.steps.push((step.into(), started_at.elapsed()));
    }

    /// Stops the load and checks that all `nodes` have the same blocks. Counts the missing receipts on the first and
    /// the last node.
    pub(super) async fn finish(&mut self, load: Load, from: u64, nodes: &[&RunningNode]) -> eyre::Result<()> {
        self.load = load.finish(WAIT).await;
        let mut last = from;
        for node in nodes {
            last = last.max(height(&node.rpc).await?);
        }
        self.blocks = last - from;
        for node in nodes {
            node.wait_for_height(last, WAIT).await?;
        }
        same_blocks(nodes, last).await?;
        for hash in &self.load.acknowledged {
            for node in [nodes.first(), nodes.last()].into_iter().flatten() {
                let receipt = node.rpc.call("eth_getTransactionReceipt", json!([hash])).await?;
                self.lost += usize::from(receipt.is_null());
            }
        }
        Ok(())
    }
}

/// Checks that all nodes have the same blocks and state roots up to height `last`.
async fn same_blocks(nodes: &[&RunningNode], last: u64) -> eyre::Result<()> {
    for number in 0..=last {
        let mut expected = None;
        for node in nodes {
            let found = block(&node.rpc, number).await?;
            let found = (found["hash"].clone(), found["stateRoot"].clone());
            let expected = expected.get_or_insert_with(|| found.clone());
            ensure!(
                *expected == found,
                "block {number} differs on {}: expected {expected:?}, got {found:?}",
                node.rpc.url()
            );
        }
    }
    Ok(())
}

impl fmt::Display for StepsReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| step | time |")?;
        writeln!(f, "|---|---|")?;
        for (step, time) in &self.steps {
            writeln!(f, "| {step} | {:.2} s |", time.as_secs_f32())?;
        }
        let acknowledged = self.load.acknowledged.len();
        writeln!(f)?;
        writeln!(f, "| blocks | acknowledged | lost | latency |")?;
        writeln!(f, "|---|---|---|---|")?;
        write!(f, "| {} | {acknowledged} | {} | {} |", self.blocks, self.lost, self.load.latencies)
    }
}
