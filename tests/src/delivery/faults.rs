//! Plans and injects faults. Faults of different processes and links overlap.
use super::{
    checker::FaultPeriod,
    process::FaultyProcess,
    site::SiteFault,
    testbed::{GAS_LIMIT, Testbed},
};
use crate::{
    gateway::{now_ms, wait_until},
    harness::{DEV_CHAIN_ID, Fees, dev_account, parse_quantity, sign},
};
use alloy_primitives::{Bytes, TxKind, U256};
use eyre::ensure;
use futures_util::{TryStreamExt, stream::FuturesUnordered};
use rand::{Rng, rngs::StdRng, seq::SliceRandom};
use rustix::process::Signal;
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::{sync::MutexGuard, time::sleep};

/// The maximum length of a cycle. Its faults start in its first half and last at most a quarter of it, which leaves a
/// calm period in which no message may be marked.
const CYCLE_MAX: Duration = Duration::from_secs(110);
/// The maximum duration of most faults. One in six may last longer.
const SHORT_MAX: Duration = Duration::from_secs(3);
/// The number of transactions that fill a block.
const FILLERS: u64 = 4;
/// The minimum number of blocks that a fee spike fills, and the time within which the chain must have made them.
const FILLED_BLOCKS_MIN: u64 = 4;
const SPIKE_MAX: Duration = Duration::from_secs(180);
/// The fees of the transactions that fill blocks. The highest fee stays within a node's default cap of one ether per transaction.
const FILLER_FEES: Fees = Fees { max_fee: 60_000_000_000, tip: 1_000_000_000 };
/// The development account that sends them.
const FILLER_ACCOUNT: u32 = 9;
const FILLER_PERIOD: Duration = Duration::from_millis(100);
/// The time for which the devices keep sending after the destruction of a disk has begun.
const AFTER_DESTRUCTION: Duration = Duration::from_secs(8);
/// The time for which the chain halts first. It is longer than a gateway's pipeline of batches lasts.
const BEFORE_DESTRUCTION: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultKind {
    KillGateway,
    PauseGateway,
    KillNode,
    PauseNode,
    /// A third of the validators pause, so that no blocks are made, while the first one still responds.
    HaltChain,
    /// Transactions with a high tip fill every block, and the base fee rises.
    FeeSpike,
    FullDisk,
    /// The connections between a gateway and the broker break, and data in transit is lost.
    CutLink,
    /// The active gateway loses its disk, which holds acknowledged messages that are in no transaction yet.
    DestroyDisk,
    Site(SiteFault),
}

const KINDS: [FaultKind; 8] = {
    use FaultKind::*;
    [KillGateway, PauseGateway, KillNode, PauseNode, HaltChain, FeeSpike, FullDisk, CutLink]
};

const SITE_KINDS: [SiteFault; 6] = {
    use SiteFault::*;
    [Offline, SlowLink, Failover, PowerLoss, ReplaceKey, Restore]
};

/// A planned fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Fault {
    kind: FaultKind,
    /// A random number that selects the gateway or node.
    target: usize,
    start: Duration,
    duration: Duration,
}

/// Spreads `count` faults over `duration`. They come in rounds that include each kind once. At a site, its own
/// kinds are planned first.
pub(super) fn plan(count: usize, duration: Duration, is_site: bool, random: &mut StdRng) -> Vec<Fault> {
    let cycles = duration.div_duration_f64(CYCLE_MAX).ceil().max(1.0) as u32;
    let own = if is_site { SITE_KINDS.len() } else { 0 };
    let mut kinds: Vec<_> = SITE_KINDS.into_iter().take(own).map(FaultKind::Site).chain(KINDS).collect();
    let cycle = duration / cycles;
    let mut next = |index: usize| {
        if index.is_multiple_of(kinds.len()) {
            kinds[own..].shuffle(random);
        }
        let longest = if random.random_ratio(1, 6) { cycle / 4 } else { SHORT_MAX.min(cycle / 4) };
        Fault {
            kind: kinds[index % kinds.len()],
            target: random.random_range(0..1_000),
            start: cycle * (index * cycles as usize / count) as u32 + cycle.mul_f64(random.random_range(0.0..0.5)),
            duration: longest.mul_f64(random.random_range(0.05..1.0)),
        }
    };
    (0..count).map(&mut next).collect()
}

/// Returns the destruction of a disk for a run of `duration`. It comes last, because a gateway with a new journal marks
/// its messages for two minutes, which would leave no calm period.
pub(super) fn destruction(duration: Duration) -> Fault {
    let start = duration.saturating_sub(AFTER_DESTRUCTION);
    Fault { kind: FaultKind::DestroyDisk, target: 0, start, duration: AFTER_DESTRUCTION }
}

/// Injects the faults at their times. Returns when each began, and when its target responded again.
pub(super) async fn inject(testbed: &Testbed, plan: Vec<Fault>) -> eyre::Result<Vec<FaultPeriod>> {
    let scheduled = plan.into_iter().map(|fault| async move {
        sleep(fault.start).await;
        fault.inject(testbed).await
    });
    let mut periods: Vec<_> = scheduled.collect::<FuturesUnordered<_>>().try_collect().await?;
    periods.sort_by_key(|period| period.start_ms);
    Ok(periods)
}

impl Fault {
    /// Injects the fault as soon as no other fault holds its target.
    async fn inject(self, testbed: &Testbed) -> eyre::Result<FaultPeriod> {
        let gateway = self.target % testbed.gateways.len();
        let node = self.target % testbed.nodes.len();
        let gateway_responds = async || {
            // The status is served before the journal is open.
            Ok(testbed.gateway_status(gateway).await["journal"]["bytesMax"].as_u64().is_some_and(|bytes| bytes > 0))
        };
        let node_responds = async || Ok(testbed.nodes[node].head().await.is_some());
        let (start_ms, target) = match self.kind {
            FaultKind::KillGateway => {
                let start_ms = self.kill(testbed.gateway_process(gateway).lock().await).await?;
                wait_until("a gateway to restart", gateway_responds).await?;
                (start_ms, gateway)
            }
            FaultKind::KillNode => {
                let start_ms = self.kill(testbed.nodes[node].process.lock().await).await?;
                wait_until("a node to restart", node_responds).await?;
                (start_ms, node)
            }
            FaultKind::PauseGateway => {
                (self.pause(vec![testbed.gateway_process(gateway).lock().await]).await?, gateway)
            }
            FaultKind::PauseNode => (self.pause(vec![testbed.nodes[node].process.lock().await]).await?, node),
            FaultKind::HaltChain => {
                let first = testbed.nodes.len() * 2 / 3;
                let mut processes = Vec::new();
                for node in &testbed.nodes[first..] {
                    processes.push(node.process.lock().await);
                }
                (self.pause(processes).await?, first)
            }
            FaultKind::Site(fault) => (Box::pin(fault.inject(testbed, self.duration)).await?, 0),
            FaultKind::FeeSpike => (self.fill_blocks(testbed).await?, 0),
            FaultKind::FullDisk => {
                let mut process = testbed.gateway_process(gateway).lock().await;
                // A process may refuse to start on a full disk.
                wait_until("a gateway to start", gateway_responds).await?;
                let start_ms = now_ms();
                process.set_disk_full(true)?;
                sleep(self.duration).await;
                // A node exits when a write fails. A standalone gateway must recover on its own.
                if testbed.scenario.is_embedded() {
                    process.kill()?;
                    process.restart()?;
                } else {
                    process.check()?;
                    process.set_disk_full(false)?;
                }
                drop(process);
                wait_until("a gateway to recover", gateway_responds).await?;
                (start_ms, gateway)
            }
            FaultKind::DestroyDisk => Box::pin(self.destroy_disk(testbed)).await?,
            FaultKind::CutLink => {
                let link = testbed.gateways[gateway].link.lock().await;
                let start_ms = now_ms();
                link.cut();
                sleep(self.duration).await;
                link.restore();
                (start_ms, gateway)
            }
        };
        Ok(FaultPeriod { name: format!("{:?} {target}", self.kind), start_ms, end_ms: now_ms() })
    }

    /// Returns the time at which the fault began, and the gateway.
    async fn destroy_disk(self, testbed: &Testbed) -> eyre::Result<(u64, usize)> {
        let active = testbed.active_gateway().await.unwrap_or_default();
        let mut process = testbed.gateway_process(active).lock().await;
        let validator = testbed.nodes[1].process.lock().await;
        let start_ms = now_ms();
        validator.signal(Signal::STOP)?;
        sleep(BEFORE_DESTRUCTION).await;
        process.kill()?;
        process.destroy_journal()?;
        validator.signal(Signal::CONT)?;
        drop(validator);

        // The standby alone must publish everything. The replacement then receives what its broker has queued.
        sleep(self.duration).await;
        wait_until("the standby", async || Ok(super::is_empty(&testbed.gateway_status(1 - active).await))).await?;
        process.restart()?;
        wait_until("the replacement to subscribe", async || {
            Ok(testbed.gateway_status(active).await["sources"][0]["state"] == "connected")
        })
        .await?;
        Ok((start_ms, active))
    }

    async fn kill(self, mut process: MutexGuard<'_, FaultyProcess>) -> eyre::Result<u64> {
        let start_ms = now_ms();
        process.check()?;
        process.kill()?;
        sleep(self.duration).await;
        process.restart().map(|()| start_ms)
    }

    async fn pause(self, processes: Vec<MutexGuard<'_, FaultyProcess>>) -> eyre::Result<u64> {
        let start_ms = now_ms();
        processes.iter().try_for_each(|process| process.signal(Signal::STOP))?;
        sleep(self.duration).await;
        processes.iter().try_for_each(|process| process.signal(Signal::CONT))?;
        Ok(start_ms)
    }

    async fn fill_blocks(self, testbed: &Testbed) -> eyre::Result<u64> {
        let rpc = &testbed.nodes[0].rpc;
        let key = dev_account(FILLER_ACCOUNT);
        let started = Instant::now();
        let start_ms = now_ms();
        let mut initial = None;
        let mut included = 0;
        // Another fault may have halted the chain, and a spike without blocks would have no effect.
        while started.elapsed() < self.duration || included < FILLED_BLOCKS_MIN * FILLERS {
            ensure!(started.elapsed() < SPIKE_MAX, "the chain includes no transactions");
            // Errors are expected: the node may be down, or may have these transactions already.
            if let Ok(nonce) = rpc.call("eth_getTransactionCount", json!([key.address(), "latest"])).await {
                let first: u64 = parse_quantity(&nonce)?.to();
                included = first - *initial.get_or_insert(first);
                let filler = |nonce| {
                    // The opcode INVALID uses all gas and no time.
                    let code = Bytes::from_static(&[0xfe]);
                    let gas = GAS_LIMIT / FILLERS;
                    let (_, raw) = sign(&key, DEV_CHAIN_ID, nonce, TxKind::Create, U256::ZERO, code, gas, FILLER_FEES);
                    ("eth_sendRawTransaction", json!([raw]))
                };
                let _ = rpc.batch((first..first + 2 * FILLERS).map(filler).collect()).await;
            }
            sleep(FILLER_PERIOD).await;
        }
        Ok(start_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    #[test]
    fn plan_is_reproducible_has_every_kind_and_leaves_calm_periods() {
        let planned = |seed| plan(64, CYCLE_MAX * 4, false, &mut StdRng::seed_from_u64(seed));
        let faults = planned(1);
        assert!(faults == planned(1) && faults != planned(2));
        for kind in KINDS {
            assert_eq!(faults.iter().filter(|fault| fault.kind == kind).count(), 8);
        }
        for fault in faults {
            let offset = Duration::from_secs_f64(fault.start.as_secs_f64() % CYCLE_MAX.as_secs_f64());
            assert!(offset + fault.duration <= CYCLE_MAX * 3 / 4, "{fault:?}");
        }
    }
}
