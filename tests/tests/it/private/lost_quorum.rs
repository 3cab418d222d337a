//! A drill: two of four members lose their machines and keys during a shipment between the other two.
use crate::private::{
    Scene, Steps,
    devices::Reading,
    restore::{under_load, wait_for_all},
    set_up,
    shipment::Shipment,
};
use eyre::{ContextCompat, ensure};
use pervade_tests::{cluster::LocalCluster, gateway::wait_until, harness::RunningNode};
use serde_json::json;
use std::{fs, path::Path, time::Duration};

const SYNC_MAX: Duration = Duration::from_secs(120);

#[tokio::test(flavor = "multi_thread")]
async fn slow_network_that_loses_two_of_four_keys_keeps_its_readings_and_its_payment() -> eyre::Result<()> {
    Steps::in_directory(run).await
}

async fn run(root: &Path, steps: &Steps) -> eyre::Result<()> {
    let (scene, mut cluster, _gateway, spy) = Box::pin(set_up(root, steps)).await?;
    spy.leave().await;
    let scene = &scene;
    let Scene { north, south, retailer, auditor, broker, honest, quiet, public, .. } = scene;
    let shipment = Shipment::agree(scene).await?;

    let mut checkpoint = String::new();
    let disaster = async {
        honest.publish(broker, [0, 1].map(|slot| Reading::cold(shipment.slot(slot)))).await?;
        scene.wait_for_history(retailer, honest).await?;
        let last = south.rpc.call("eth_getBlockByNumber", json!(["latest", false])).await?;
        for lost in [south, auditor] {
            cluster.kill(lost.index)?;
            fs::remove_dir_all(&lost.dir)?;
        }
        honest.publish(broker, [Reading::warm(shipment.slot(2))]).await?;
        public.publish(broker, [Reading::cold(shipment.slot(2))]).await?;
        wait_until("the stall", async || Ok(cluster.node(north.index).log().contains("consensus is stalled"))).await?;
        checkpoint = Box::pin(recover(scene, &mut cluster)).await?;
        let kept = north.rpc.call("eth_getBlockByNumber", json!([last["number"], false])).await?;
        ensure!(kept == last, "the recovery has replaced a block of a lost node");
        honest.publish(broker, [Reading::cold(shipment.slot(3)), shipment.arrival().signed()]).await?;
        scene.wait_for_history(retailer, honest).await
    };
    under_load(scene, Box::pin(disaster)).await?;
    steps.record("north and the retailer have restarted the chain", Ok(()));

    steps.run("the owner and the reader have every private reading", wait_for_all(scene, [honest, quiet])).await;
    steps.run("the chain has every public reading", scene.wait_for_history(retailer, public)).await;
    steps.run("light clients and bundles need the checkpoint", light_clients(scene, &checkpoint)).await;
    steps.run("new nodes sync only with the plan", new_nodes(scene, &cluster, &checkpoint)).await;
    steps.run("the shipment pays for exactly one warm slot", shipment.settle()).await;
    steps.run("the survivors govern, and have never signed twice", survivors(scene)).await;
    Ok(())
}

/// Follows the guide, and returns the checkpoint.
async fn recover(scene: &Scene, cluster: &mut LocalCluster) -> eyre::Result<String> {
    let Scene { north, retailer, .. } = scene;
    north.catch_up_with(retailer).await?;
    north.fails("recovery report report0 --datadir node0/data", "in use").await?;
    for member in [north, retailer] {
        cluster.stop(member.index).await?;
        member.read(&format!("recovery report report{0} --datadir node{0}/data", member.index)).await?;
    }
    north.fails("recovery plan report0 --out plan --datadir node0/data", "--allow-lost-blocks").await?;
    let planned = north.read("recovery plan report0 report2 --out plan --datadir node0/data").await?;
    println!("{planned}");
    let checkpoint = planned.lines().find_map(|line| line.strip_prefix("checkpoint ")).wrap_err("no checkpoint")?;
    for member in [north, retailer] {
        let accept = format!("recovery accept plan --datadir node{}/data", member.index);
        member.fails(&accept, "confirm it with the other members").await?;
        member.read(&format!("{accept} --checkpoint {checkpoint}")).await?;
    }
    for member in [north, retailer] {
        cluster.restart_in_place(member.index).await?;
    }
    Ok(checkpoint.to_owned())
}

async fn light_clients(scene: &Scene, checkpoint: &str) -> eyre::Result<()> {
    let retailer = &scene.retailer;
    let verify = "verify --from-genesis genesis.json";
    let head = format!("{verify} --rpc {}", retailer.rpc.url());
    retailer.fails(&head, "new checkpoint").await?;
    retailer.read(&format!("{head} --checkpoint {checkpoint}")).await?;
    for (file, device) in [("public.jsonl", &scene.public), ("private.jsonl", &scene.honest)] {
        retailer.read(&format!("readings prove {file} --thing {} --checkpoint {checkpoint}", device.id)).await?;
        retailer.fails(&format!("{verify} {file}"), "new checkpoint").await?;
        let proved = retailer.read(&format!("{verify} {file} --list --checkpoint {checkpoint}")).await?;
        ensure!(device.is_all_in(&proved), "{proved}");
    }
    Ok(())
}

async fn new_nodes(scene: &Scene, cluster: &LocalCluster, checkpoint: &str) -> eyre::Result<()> {
    let options = |name, mode| cluster.follower_options(name).arg("--syncmode").arg(mode);
    let uninformed = RunningNode::start(&options("uninformed", "full")).await?;
    wait_until("the advice", async || Ok(uninformed.log().contains("a recovery plan"))).await?;
    ensure!(uninformed.rpc.call("eth_blockNumber", json!([])).await? == "0x0");
    drop(uninformed);
    for mode in ["full", "snap"] {
        let accept = format!("recovery accept plan --checkpoint {checkpoint} --chain genesis.json --datadir {mode}");
        scene.north.read(&accept).await?;
        let node =
            RunningNode::start(&options(mode, mode).arg("--backfill=0").arg("--checkpoint").arg(checkpoint)).await?;
        node.wait_for_height(scene.north.height().await?, SYNC_MAX).await?;
        ensure!(node.log().contains("snapshot download complete") == (mode == "snap"), "{}", node.log_tail());
        wait_until("the old blocks", async || {
            Ok(node.rpc.call("eth_getBlockReceipts", json!(["0x1"])).await.is_ok_and(|receipts| receipts.is_array()))
        })
        .await?;
        node.stop().await?;
        scene.north.read(&format!("datadir check --datadir {mode}")).await?;
    }
    Ok(())
}

async fn survivors(scene: &Scene) -> eyre::Result<()> {
    let Scene { north, retailer, root, .. } = scene;
    north.run_as_voter("governance propose member --expel south").await?;
    retailer.catch_up_with(north).await?;
    retailer.run_as_voter("governance vote 1").await?;
    retailer.wait_for_output("member list", |text| text.contains("expelled")).await?;
    for member in [north, retailer] {
        let evidence = member.rpc.call("pervade_getEvidence", json!([])).await?;
        ensure!(evidence == json!([]), "{evidence}");
    }
    north.read("backup backup --dir node0").await?;
    ensure!(fs::read_dir(root.join("backup/data/recoveries"))?.count() == 1, "the backup lacks the plan");
    Ok(())
}
