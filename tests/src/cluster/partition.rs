//! Partitions and heals a network, using network namespaces.
use super::{Load, LocalCluster, Namespaces, namespaces::address, network::height};
use eyre::{bail, eyre};
use pervade_consensus::ValidatorSet;
use std::{
    fmt,
    path::Path,
    time::{Duration, Instant},
};

/// The maximum wait for a block from a healthy network.
const BLOCK_MAX: Duration = Duration::from_secs(30);
/// The maximum wait for the network to recover after a partition heals.
const JOIN_MAX: Duration = Duration::from_secs(90);

/// The number of proposers that are isolated in turn.
const LEADERS: u64 = 4;

/// The results of the `partition` scenario.
#[derive(Debug, Clone, Copy)]
pub struct PartitionReport {
    /// The number of blocks decided during the 2/2 partition. A block that was already in flight may still complete.
    pub halves: u64,
    /// The time from healing the 2/2 partition to the next block.
    pub halves_joined: Duration,
    /// The number of blocks that three validators decided while the fourth was isolated.
    pub three: u64,
    /// The time from reconnecting the isolated validator until it was synced.
    pub one_joined: Duration,
    /// The results of repeatedly isolating the next proposer.
    pub leaders: LeaderReport,
}

/// The results of isolating the next proposer.
#[derive(Debug, Clone, Copy)]
pub struct LeaderReport {
    /// The number of proposers that were isolated.
    pub count: u64,
    /// The longest time from isolating a proposer until the others had decided two blocks.
    pub next_block: Duration,
    /// The longest time from reconnecting a proposer until it was synced.
    pub joined: Duration,
}

/// Partitions the network 2/2 and then 1/3, each for `time`, and then isolates one proposer after another. A light load
/// runs throughout.
///
/// # Errors
/// Returns an error if blocks are decided without a quorum, the chain forks, or the network does not recover.
pub async fn partition(dir: &Path, time: Duration) -> eyre::Result<PartitionReport> {
    let namespaces = Namespaces::create(4)?;
    let mut cluster = LocalCluster::create_in(dir, &namespaces, 200)?;
    cluster.start_all().await?;
    cluster.node(0).wait_for_height(2, BLOCK_MAX).await?;
    let load = Load::start(vec![cluster.node(0).rpc.url().to_owned()], cluster.node(0).rpc.url().to_owned(), 20);

    for (one, other) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
        namespaces.cut(one, other)?;
    }
    let before = best(&cluster).await?;
    tokio::time::sleep(time).await;
    let halves = best(&cluster).await? - before;
    if halves > 1 {
        bail!("{halves} blocks were decided without more than two thirds of the validators");
    }
    for (one, other) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
        namespaces.join(one, other)?;
    }
    let joined = Instant::now();
    let next = best(&cluster).await? + 1;
    for index in 0..4 {
        cluster.node(index).wait_for_height(next, JOIN_MAX).await?;
    }
    let halves_joined = joined.elapsed();

    for other in 0..3 {
        namespaces.cut(other, 3)?;
    }
    let before = best(&cluster).await?;
    tokio::time::sleep(time).await;
    let three = best(&cluster).await? - before;
    for other in 0..3 {
        namespaces.join(other, 3)?;
    }
    let joined = Instant::now();
    let wanted = best(&cluster).await?;
    cluster.node(3).wait_for_height(wanted, JOIN_MAX).await?;
    let one_joined = joined.elapsed();
    let leaders = cut_leaders(&cluster, &namespaces).await?;
    drop(load.finish(Duration::ZERO).await);
    let wanted = best(&cluster).await?;
    for index in 0..4 {
        cluster.node(index).wait_for_height(wanted, JOIN_MAX).await?;
    }
    for number in 1..=wanted {
        cluster.assert_same_block(number).await?;
    }
    Ok(PartitionReport { halves, halves_joined, three, one_joined, leaders })
}

/// Repeatedly isolates the proposer of the next block.
async fn cut_leaders(cluster: &LocalCluster, namespaces: &Namespaces) -> eyre::Result<LeaderReport> {
    let configured = cluster.spec()?.pervade().map(|pervade| pervade.validators.clone()).unwrap_or_default();
    let set = ValidatorSet::new(&configured)?;
    let accounts = (0..4).map(|index| Ok(cluster.voter(index)?.address())).collect::<eyre::Result<Vec<_>>>()?;
    let mut report = LeaderReport { count: LEADERS, next_block: Duration::ZERO, joined: Duration::ZERO };
    for _ in 0..LEADERS {
        let head = best(cluster).await?;
        let proposer = set.proposer(head + 1, 0).account;
        let leader = accounts
            .iter()
            .position(|account| *account == proposer)
            .ok_or_else(|| eyre!("unknown proposer {proposer}"))?;
        let others: Vec<usize> = (0..4).filter(|index| *index != leader).collect();
        for other in &others {
            namespaces.cut(leader, *other)?;
        }
        let cut = Instant::now();
        // The proposer's block may have been decided while the links were being cut, so wait for the block after it.
        cluster.node(others[0]).wait_for_height(head + 2, BLOCK_MAX).await?;
        report.next_block = report.next_block.max(cut.elapsed());
        for other in &others {
            namespaces.join(leader, *other)?;
        }
        let joined = Instant::now();
        let wanted = best(cluster).await?;
        cluster.node(leader).wait_for_height(wanted, JOIN_MAX).await?;
        report.joined = report.joined.max(joined.elapsed());
    }
    Ok(report)
}

async fn best(cluster: &LocalCluster) -> eyre::Result<u64> {
    let mut best = 0;
    for index in cluster.running() {
        best = best.max(height(&cluster.node(index).rpc).await?);
    }
    Ok(best)
}

impl LocalCluster {
    /// Like [`Self::create`], but creates four validators that each run in their own network namespace.
    ///
    /// # Errors
    /// See [`Self::create`].
    pub fn create_in(dir: &Path, namespaces: &Namespaces, block_period_ms: u64) -> eyre::Result<Self> {
        let mut cluster = Self::create_on(dir, 4, block_period_ms, (0..4).map(address).collect(), 30_303)?;
        cluster.namespaces = (0..4).map(|index| namespaces.name(index)).collect();
        Ok(cluster)
    }
}

impl fmt::Display for PartitionReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| partition | blocks during the partition | time to sync after healing |")?;
        writeln!(f, "|---|---|---|")?;
        writeln!(f, "| 2/2 | {} | {:.2} s |", self.halves, self.halves_joined.as_secs_f32())?;
        writeln!(f, "| 1/3 | {} | {:.2} s |", self.three, self.one_joined.as_secs_f32())?;
        let LeaderReport { count, next_block, joined } = self.leaders;
        let [next_block, joined] = [next_block, joined].map(|time| time.as_secs_f32());
        write!(f, "| proposer isolated {count} times | 2 within {next_block:.2} s | at most {joined:.2} s |")
    }
}
