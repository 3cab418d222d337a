//! Performs a rolling upgrade and downgrade, as the operator guide describes.
use super::{
    Load, LocalCluster,
    network::height,
    steps::{StepsReport, WAIT},
};
use std::{fs, path::Path, time::Instant};

/// The number of blocks between steps.
const STEP_BLOCKS: u64 = 10;

/// Upgrades four validators from the binary `old` to the binary under test, one at a time and under load. Then
/// downgrades them again.
///
/// # Errors
/// Returns an error if the chain forks, the states differ, or a node fails to sync.
pub async fn upgrade(dir: &Path, old: &Path, per_second: u32) -> eyre::Result<StepsReport> {
    let old = fs::canonicalize(old)?;
    let mut cluster = LocalCluster::create_by(Some(&old), dir, 4, 200)?;
    cluster.start_all().await?;
    cluster.node(0).wait_for_height(1, WAIT).await?;
    let from = height(&cluster.node(0).rpc).await?;
    let urls = (0..cluster.len()).map(|index| cluster.node(index).rpc.url().to_owned()).collect();
    let load = Load::start(urls, cluster.node(0).rpc.url().to_owned(), per_second);
    let mut report = StepsReport::default();

    cluster.set_binary(None);
    for index in 0..cluster.len() {
        let started_at = Instant::now();
        cluster.stop(index).await?;
        start(&mut cluster, index).await?;
        report.add(format!("upgrade validator {index} and sync"), started_at);
    }
    cluster.set_binary(Some(&old));
    for index in 0..cluster.len() {
        let started_at = Instant::now();
        cluster.stop(index).await?;
        delete_chain_data(&cluster.datadir(index))?;
        start(&mut cluster, index).await?;
        report.add(format!("downgrade validator {index} and sync from scratch"), started_at);
    }
    let nodes: Vec<_> = (0..cluster.len()).map(|index| cluster.node(index)).collect();
    report.finish(load, from, &nodes).await?;
    Ok(report)
}

async fn start(cluster: &mut LocalCluster, index: usize) -> eyre::Result<()> {
    cluster.restart_in_place(index).await?;
    cluster.catch_up(index, WAIT).await?;
    let wanted = height(&cluster.node(index).rpc).await? + STEP_BLOCKS;
    cluster.node(index).wait_for_height(wanted, WAIT).await.map(drop)
}

/// Deletes the data that an older version may be unable to read. Keeps the consensus files and the transaction pool
/// journal.
fn delete_chain_data(datadir: &Path) -> eyre::Result<()> {
    for entry in fs::read_dir(datadir)? {
        let entry = entry?;
        if entry.file_name() == "consensus" || entry.file_name() == "txpool" {
            continue;
        }
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir_all(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}
