//! How fast a new node executes empty blocks that it fetches from its peers.
use super::{BASELINE_BLOCKS_PER_SECOND, NewNode, chain, join, join_old};
use crate::cluster::progress::Progress;
use std::{fmt, path::Path};

/// New nodes of this version and of an older one, on one chain.
#[derive(Debug, Clone, Copy)]
pub struct CatchUpReport {
    new: NewNode,
    old: Option<NewNode>,
}

/// Makes a chain of empty blocks, and lets a new node fetch it; then one that runs the binary `old`.
///
/// # Errors
/// One does not get to the head.
pub async fn catch_up(dir: &Path, blocks: u64, old: Option<&Path>) -> eyre::Result<CatchUpReport> {
    let cluster = chain::start(dir, old, 0, blocks, &Progress::begin("catch-up")).await?;
    let new = join(&cluster, &cluster.follower_options("new").arg("--syncmode").arg("full"), 0).await?;
    Ok(CatchUpReport { new, old: join_old(&cluster, old).await? })
}

impl CatchUpReport {
    /// This version's rate over the old binary's; without one, over 800 blocks a second.
    pub fn speedup(&self) -> f64 {
        self.new.rate() / self.old.map_or(BASELINE_BLOCKS_PER_SECOND, |old| old.rate())
    }
}

impl fmt::Display for CatchUpReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| version | blocks | to the head | blocks/s | CPU a block | memory |\n|---|---|---|---|---|---|")?;
        for (name, node) in [("this", self.new)].into_iter().chain(self.old.map(|old| ("old", old))) {
            let NewNode { blocks, elapsed, memory_mib, cpu_s } = node;
            let (rate, cpu_us) = (node.rate(), cpu_s * 1e6 / blocks as f64);
            writeln!(f, "| {name} | {blocks} | {elapsed:.1?} | {rate:.0} | {cpu_us:.0} us | {memory_mib:.0} MiB |")?;
        }
        let speedup = self.speedup();
        write!(f, "{speedup:.2} times the baseline of {:.0} blocks/s.", self.new.rate() / speedup)
    }
}
