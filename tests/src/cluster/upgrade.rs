//! Another version comes to a network as the operator's guide says, one validator after the other, and goes again.
use super::{
    Load, LocalCluster,
    network::height,
    steps::{StepsReport, WAIT},
};
use std::{fs, path::Path, time::Instant};

/// Blocks that the cluster decides between two steps.
const BETWEEN: u64 = 10;

/// Four validators of the version `old` get the binary under test, one after the other and under load, and then the old
/// one again.
///
/// # Errors
/// A fork, different states, or a node that does not get in step.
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
        let begun = Instant::now();
        cluster.stop(index).await?;
        start(&mut cluster, index).await?;
        report.add(format!("validator {index} gets the new version: to the head"), begun);
    }
    cluster.set_binary(Some(&old));
    for index in 0..cluster.len() {
        let begun = Instant::now();
        cluster.stop(index).await?;
        forget_chain(&cluster.datadir(index))?;
        start(&mut cluster, index).await?;
        report.add(format!("validator {index} gets the old version, without its data: to the head"), begun);
    }
    let nodes: Vec<_> = (0..cluster.len()).map(|index| cluster.node(index)).collect();
    report.finish(load, from, &nodes).await?;
    Ok(report)
}

async fn start(cluster: &mut LocalCluster, index: usize) -> eyre::Result<()> {
    cluster.start_where_it_was(index).await?;
    cluster.catch_up(index, WAIT).await?;
    let wanted = height(&cluster.node(index).rpc).await? + BETWEEN;
    cluster.node(index).wait_for_height(wanted, WAIT).await.map(drop)
}

/// An old version may not read what a newer one wrote. What the validator signed stays, and what it has acknowledged.
fn forget_chain(datadir: &Path) -> eyre::Result<()> {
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
