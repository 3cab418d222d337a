//! Measures the rate at which a new node syncs empty blocks.
use super::{BASELINE_BLOCKS_PER_SECOND, NewNode, chain, join, join_old};
use crate::cluster::progress::Progress;
use std::{fmt, path::Path};

/// The sync measurements of this version and, optionally, an older one on the same chain.
#[derive(Debug, Clone, Copy)]
pub struct CatchUpReport {
    new: NewNode,
    old: Option<NewNode>,
}

/// Builds a chain of empty blocks and syncs it with a new node, then with a node that runs the binary `old`.
///
/// # Errors
/// Returns an error if a node does not reach the head.
pub async fn catch_up(dir: &Path, blocks: u64, old: Option<&Path>) -> eyre::Result<CatchUpReport> {
    let cluster = chain::start(dir, old, 0, blocks, &Progress::start("catch-up")).await?;
    let new = join(&cluster, &cluster.follower_options("new").arg("--syncmode").arg("full"), 0).await?;
    Ok(CatchUpReport { new, old: join_old(&cluster, old).await? })
}

impl CatchUpReport {
    /// Returns the sync rate relative to that of the old binary, or to 800 blocks per second if there is none.
    pub fn speedup(&self) -> f64 {
        self.new.rate() / self.old.map_or(BASELINE_BLOCKS_PER_SECOND, |old| old.rate())
    }
}

impl fmt::Display for CatchUpReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| version | blocks | time to sync | blocks/s | CPU per block | memory |\n|---|---|---|---|---|---|"
        )?;
        for (name, node) in [("this", self.new)].into_iter().chain(self.old.map(|old| ("old", old))) {
            let NewNode { blocks, elapsed, memory_mib, cpu_s } = node;
            let (rate, cpu_us) = (node.rate(), cpu_s * 1e6 / blocks as f64);
            writeln!(f, "| {name} | {blocks} | {elapsed:.1?} | {rate:.0} | {cpu_us:.0} us | {memory_mib:.0} MiB |")?;
        }
        let speedup = self.speedup();
        write!(f, "{speedup:.2} times the baseline of {:.0} blocks/s.", self.new.rate() / speedup)
    }
}
