//! Upgrades a version 1 network and its gateways from the binary in `PERVADE_OLD_BIN`, in the order of the guide.
//!
//! Without that variable, the binary under test plays the old release.
use super::{
    WAIT, edit_genesis, height,
    load::{Load, Site},
    pervade, synced, vote, wait_for_proposal,
};
use eyre::ensure;
use pervade_tests::{
    cluster::LocalCluster,
    gateway::{GATEWAY_ARGUMENTS, wait_until, write_gateway},
    harness::{Rpc, pervade_binary},
};
use std::{env, fs};

/// Hides the old release's test version, which has the number of the next real one.
const OLD: [&str; 2] = ["--max-protocol-version", "1"];
/// The validator that runs gateway 2. Those before it each serve a standalone one.
const WITH_GATEWAY: usize = 2;

#[tokio::test(flavor = "multi_thread")]
async fn slow_previous_release_upgrades_with_its_gateways_under_load() -> eyre::Result<()> {
    let (mut dir, new) = (tempfile::tempdir()?, pervade_binary()?);
    println!("a failure leaves the logs in {}", dir.path().display());
    dir.disable_cleanup(true);
    let old = env::var_os("PERVADE_OLD_BIN").map_or(Ok(new.clone()), fs::canonicalize)?;
    let mut cluster = LocalCluster::create_by(Some(&old), dir.path(), 4, 200)?;
    edit_genesis(&cluster, |config| config["pervade"].as_object_mut()?.remove("protocolVersion"))?;
    let site = Site::new(dir.path(), &old).await?;
    write_gateway(&cluster.node_dir(WITH_GATEWAY), 2, &site.gateway_config())?;
    let arguments = |index| if index == WITH_GATEWAY { GATEWAY_ARGUMENTS.to_vec() } else { Vec::new() };
    (0..4).for_each(|index| cluster.set_arguments(index, &[arguments(index), OLD.to_vec()].concat()));
    cluster.start_all_as_set().await?;
    cluster.node(0).wait_for_height(2, WAIT).await?;
    let mut gateways = [site.gateway(0, &cluster.node(0).rpc).await?, site.gateway(1, &cluster.node(1).rpc).await?];
    let validators = (0..4).map(|index| Rpc::new(cluster.node(index).rpc.url())).collect();
    let load = Load::start(site, validators, &[&[0], &[2], &[0, 1]]).await?;

    cluster.set_binary(None);
    for index in 0..4 {
        load.wait_for_readings(&cluster.node(index).rpc).await?;
        cluster.stop(index).await?;
        cluster.set_arguments(index, &arguments(index));
        cluster.restart_in_place(index).await?;
        wait_for_proposal(&cluster, index).await?;
        if let Some(gateway) = gateways.get_mut(index) {
            cluster.node(index).wait_for_height(height(cluster.node(index)).await? + 10, WAIT).await?;
            ensure!(gateway.status().await?["subscriptions"] != 0, "the old gateway has stopped collecting");
            gateway.upgrade(&new).await?;
        }
    }
    vote(&cluster, 2)?;
    let rpc = &cluster.node(0).rpc;
    wait_until("version 2", async || Ok(pervade(&["status", "--rpc", rpc.url()])?.contains("protocol   version 2")))
        .await?;
    load.wait_for_readings(rpc).await?;
    let [transfers, readings] = load.finish(rpc).await?;
    println!("{transfers} transfers and {readings} readings");
    synced(&cluster, &cluster.follower_options("full").arg("--syncmode").arg("full")).await?;
    dir.disable_cleanup(false);
    Ok(())
}
