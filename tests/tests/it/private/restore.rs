//! A drill: a carrier loses its only machine during a shipment, and restores it from a backup.
use crate::private::{
    Scene, Steps,
    devices::{Device, Reading},
    network::now,
    search::Haystack,
    set_up,
    shipment::Shipment,
};
use eyre::ensure;
use pervade_tests::{cluster::LocalCluster, gateway::wait_until};
use serde_json::json;
use std::{
    fs,
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

/// The time between two messages of a device that provides load.
const LOAD_PERIOD: Duration = Duration::from_millis(500);

#[tokio::test(flavor = "multi_thread")]
async fn slow_member_that_loses_its_machine_keeps_its_readings_and_its_payment() -> eyre::Result<()> {
    Steps::in_directory(run).await
}

async fn run(root: &Path, steps: &Steps) -> eyre::Result<()> {
    let (scene, mut cluster, _gateway, spy) = Box::pin(set_up(root, steps)).await?;
    spy.leave().await;
    let scene = &scene;
    let Scene { north, retailer, broker, honest, quiet, other: erased, .. } = scene;
    let shipment = Shipment::agree(scene).await?;
    erased.publish(broker, [Reading::cold(now())]).await?;
    honest.publish(broker, [0, 1].map(|slot| Reading::cold(shipment.slot(slot)))).await?;
    scene.wait_for_history(north, honest).await?;
    scene.wait_for_history(north, erased).await?;

    let before = async {
        north.read("backup backup --dir node0").await?;
        north.read("backup plain --dir node0 --plain").await?;
        honest.publish(broker, [Reading::warm(shipment.slot(2))]).await?;
        north.run(&format!("private erase {} --device {} --yes", scene.north_source.id, erased.id)).await?;
        north.wait_for_output("private status", |text| text.contains("1 of 1 applied")).await.map(drop)
    };
    under_load(scene, Box::pin(before)).await?;
    files(&root.join("plain"))?.has_all(&erased.stored_markers(|_| true))?;
    files(&root.join("backup"))?.has_none(&erased.markers(|_| true))?;
    // Only a reading that the backup or a reader holds can survive.
    wait_for_all(scene, [honest, quiet]).await?;
    cluster.kill(north.index)?;
    fs::remove_dir_all(&north.dir)?;
    steps.record("north has made a backup, erased a device and lost its machine", Ok(()));

    let outage = async {
        honest.publish(broker, [Reading::cold(shipment.slot(3))]).await?;
        north
            .read(&format!("restore backup --dir node0 --yes --backup-key keys/{}/backup-key.txt", north.name))
            .await?;
        cluster.restart_in_place(north.index).await?;
        wait_until("the restored node to repeat the erasure", async || {
            let history = north.read(&format!("thing history {}", erased.id)).await.unwrap_or_default();
            ensure!(!erased.is_all_in(&history), "the restored node serves erased readings: {history}");
            Ok(north.read("private status").await.unwrap_or_default().contains("1 of 1 applied"))
        })
        .await?;
        honest.publish(broker, [shipment.arrival()]).await
    };
    under_load(scene, Box::pin(outage)).await?;
    steps.run("the owner and the reader have every reading", wait_for_all(scene, [honest, quiet])).await;
    for member in [north, retailer] {
        steps.record("the erased device is in no file", files(&member.store())?.has_none(&erased.markers(|_| true)));
    }
    steps.run("the shipment pays for exactly one warm slot", shipment.settle()).await;
    steps.run("no reading appears twice without a mark", has_no_duplicates(scene, [honest, quiet])).await;
    steps.run("north signs again, and has never signed twice", signs_once(scene, &mut cluster)).await;
    Ok(())
}

/// Runs a step while another device of north's fleet keeps sending.
pub async fn under_load(scene: &Scene, step: impl Future<Output = eyre::Result<()>>) -> eyre::Result<()> {
    let is_done = AtomicBool::new(false);
    let load = async {
        while !is_done.load(Ordering::Relaxed) {
            scene.quiet.publish(&scene.broker, [Reading::cold(now())]).await?;
            tokio::time::sleep(LOAD_PERIOD).await;
        }
        eyre::Ok(())
    };
    tokio::try_join!(load, async { step.await.map(|()| is_done.store(true, Ordering::Relaxed)) }).map(drop)
}

pub async fn wait_for_all(scene: &Scene, devices: [&Device; 2]) -> eyre::Result<()> {
    for member in [&scene.north, &scene.retailer] {
        for device in devices {
            let export = format!("readings export - --thing {}", device.id);
            member.wait_for_output(&export, |text| device.is_all_in(text)).await?;
        }
    }
    Ok(())
}

/// Checks that every further copy of a reading is marked as a possible duplicate. The lost gateway had acknowledged all
/// messages that it committed, so the broker has no reason to deliver them again.
async fn has_no_duplicates(scene: &Scene, devices: [&Device; 2]) -> eyre::Result<()> {
    for member in [&scene.north, &scene.retailer] {
        for device in devices {
            let export = format!("readings export - --format jsonl --thing {}", device.id);
            let text = member.wait_for_output(&export, |text| device.is_all_in(text)).await?;
            for value in device.sent().iter().map(|sent| sent.odometer.to_string()) {
                let copies = text.lines().filter(|line| line.contains(&value));
                let unmarked: Vec<_> = copies.filter(|line| !line.contains(r#""possibleDuplicate":true"#)).collect();
                ensure!(unmarked.len() <= 1, "{} has unmarked duplicates:\n{}", member.name, unmarked.join("\n"));
            }
        }
    }
    Ok(())
}

/// Stops another validator, so that blocks need north's signature.
async fn signs_once(scene: &Scene, cluster: &mut LocalCluster) -> eyre::Result<()> {
    cluster.stop(scene.south.index).await?;
    let height = scene.retailer.height().await?;
    wait_until("blocks with north's signature", async || Ok(scene.retailer.height().await? > height + 2)).await?;
    for member in [&scene.north, &scene.retailer, &scene.auditor] {
        let evidence = member.rpc.call("pervade_getEvidence", json!([])).await?;
        ensure!(evidence == json!([]), "{evidence}");
    }
    Ok(())
}

fn files(directory: &Path) -> eyre::Result<Haystack> {
    let mut files = Haystack::default();
    files.add_files(directory)?;
    Ok(files)
}
