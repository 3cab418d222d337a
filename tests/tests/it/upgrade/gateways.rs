//! Upgrades a network with embedded and standalone gateways, in the order of the guide.
use super::{
    NEXT, OLD, WAIT, create, height,
    load::{Load, Site},
    pervade, synced, vote, wait_for_proposal,
};
use eyre::ensure;
use pervade_tests::{
    gateway::{GATEWAY_ARGUMENTS, wait_until, write_gateway},
    harness::Rpc,
};

/// The validator that runs gateway 2. Those before it each serve a standalone one.
const WITH_GATEWAY: usize = 2;

#[tokio::test(flavor = "multi_thread")]
async fn slow_network_upgrades_with_its_gateways_under_load() -> eyre::Result<()> {
    let mut dir = tempfile::tempdir()?;
    println!("a failure leaves the logs in {}", dir.path().display());
    dir.disable_cleanup(true);
    let mut cluster = create(dir.path())?;
    let site = Site::new(dir.path()).await?;
    write_gateway(&cluster.node_dir(WITH_GATEWAY), 2, &site.gateway_config())?;
    let arguments = |index| if index == WITH_GATEWAY { GATEWAY_ARGUMENTS.to_vec() } else { Vec::new() };
    (0..4).for_each(|index| cluster.set_arguments(index, &[arguments(index), OLD.to_vec()].concat()));
    cluster.start_all_as_set().await?;
    cluster.node(0).wait_for_height(2, WAIT).await?;
    let mut gateways = [site.gateway(0, &cluster.node(0).rpc).await?, site.gateway(1, &cluster.node(1).rpc).await?];
    let validators = (0..4).map(|index| Rpc::new(cluster.node(index).rpc.url())).collect();
    let load = Load::start(site, validators, &[&[0], &[2], &[0, 1]]).await?;

    for index in 0..4 {
        load.wait_for_readings(&cluster.node(index).rpc).await?;
        cluster.stop(index).await?;
        cluster.set_arguments(index, &arguments(index));
        cluster.restart_in_place(index).await?;
        wait_for_proposal(&cluster, index).await?;
        if let Some(gateway) = gateways.get_mut(index) {
            cluster.node(index).wait_for_height(height(cluster.node(index)).await? + 10, WAIT).await?;
            ensure!(gateway.status().await?["subscriptions"] != 0, "the gateway has stopped collecting");
            gateway.stop().await?;
            gateway.restart().await?;
        }
    }
    vote(&cluster)?;
    let rpc = &cluster.node(0).rpc;
    let activated = format!("protocol   version {NEXT}");
    wait_until("the activation", async || Ok(pervade(&["status", "--rpc", rpc.url()])?.contains(&activated))).await?;
    load.wait_for_readings(rpc).await?;
    let [transfers, readings] = load.finish(rpc).await?;
    println!("{transfers} transfers and {readings} readings");
    synced(&cluster, &cluster.follower_options("full").arg("--syncmode").arg("full")).await?;
    dir.disable_cleanup(false);
    Ok(())
}
