//! What readers can do with private readings, and how readings are erased.
use crate::private::{
    Scene,
    devices::Reading,
    network::{Member, now},
    search::Haystack,
};
use eyre::ensure;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IPrivateStreams;
use pervade_tests::{cluster::LocalCluster, gateway::wait_until};
use std::{fs, time::Duration};

/// The number of blocks that must be decided while a reader is offline.
const OUTAGE_BLOCKS: u64 = 4;

/// Checks that the commands for public things work by device ID on the retailer's node.
pub async fn commands(scene: &Scene) -> eyre::Result<()> {
    let retailer = &scene.retailer;
    let device = &scene.other;
    let id = &scene.other.id;
    device.publish(&scene.broker, [Reading::cold(now())]).await?;
    scene.wait_for_history(retailer, device).await?;
    let watched = scene.root.join("watched");
    let _watch = retailer.command(&format!("thing watch {id}"))?.stdout(fs::File::create(&watched)?).spawn()?;
    wait_until("the watch to start", async || Ok(fs::read_to_string(&watched)?.contains("watching"))).await?;
    device.publish(&scene.broker, [Reading::cold(now())]).await?;
    let values: Vec<_> = device.sent().iter().map(|sent| sent.odometer.to_string()).collect();
    let first = &values[0];
    let last = &values[values.len() - 1];
    wait_until("the watch to show the reading", async || Ok(fs::read_to_string(&watched)?.contains(last))).await?;
    ensure!(!fs::read_to_string(&watched)?.contains(first), "the watch shows an old reading");

    let stream = scene.north_fleet.stream;
    for (line, text) in [
        (format!("thing latest {id}"), last),
        (format!("thing history {stream}"), first),
        (format!("readings export - --thing {id}"), first),
        (format!("thing show {id}"), id),
        ("thing list".to_owned(), id),
        (format!("thing show {stream}"), id),
        (format!("private status {stream}"), &"retailer may read the whole stream".to_owned()),
    ] {
        let output = retailer.read(&line).await?;
        ensure!(output.contains(text), "pervade {line} does not show {text}: {output}");
    }
    retailer.fails(&format!("thing history {id} --rpc {}", retailer.anonymous.url()), "").await?;
    scene.south.fails(&format!("thing history {id}"), "").await.map(drop)
}

/// Makes the auditor a reader of one device for the time so far, and checks its proof bundle.
pub async fn audit(scene: &Scene) -> eyre::Result<()> {
    let auditor = &scene.auditor;
    let device = &scene.honest;
    scene.wait_for_history(&scene.north, device).await?;
    let stream = scene.north_fleet.stream;
    let id = &device.id;
    let until = now() + 1;
    scene.north.run(&format!("private reader add {stream} auditor --device {id} --from start --until {until}")).await?;
    scene.north.run(&format!("private reader add {stream} auditor --from 2099-01-01")).await?;
    let removed = scene.north.run(&format!("private reader remove {stream} auditor")).await?;
    ensure!(removed.contains(&format!("auditor may read {id}")) && !removed.contains("retailer"), "{removed}");
    scene.wait_for_history(auditor, device).await?;
    let messages = device.sent().len();
    *scene.audited.lock() = messages;

    tokio::time::sleep(Duration::from_secs((until + 1).saturating_sub(now()))).await;
    device.publish(&scene.broker, [Reading::cold(now())]).await?;
    scene.wait_for_history(&scene.retailer, device).await?;
    auditor.catch_up_with(&scene.retailer).await?;
    let until = pervade_semantics::write_rfc3339(until * 1_000);
    let report = prove(auditor, "audit.bundle", &format!("--thing {id} --to {until}")).await?;
    ensure!(report.contains(&format!("{} readings", 3 * messages)) && report.contains("complete"), "{report}");
    auditor.fails(&format!("readings prove other.bundle --thing {}", scene.other.id), "").await.map(drop)
}

/// Writes a proof bundle from a member's node, and returns the report of its offline verification.
async fn prove(member: &Member, file: &str, selection: &str) -> eyre::Result<String> {
    // The command fails while the node is still fetching a batch of the period.
    member.wait_for_output(&format!("readings prove {file} {selection}"), |_| true).await?;
    member.read(&format!("verify {file} --from-genesis genesis.json")).await
}

/// Kills the retailer's node while readings are committed, and checks that it catches up.
pub async fn outage(scene: &Scene, cluster: &mut LocalCluster) -> eyre::Result<()> {
    let north = &scene.north;
    let retailer = &scene.retailer;
    cluster.kill(retailer.index)?;
    let offline = async {
        let wanted = north.height().await? + OUTAGE_BLOCKS;
        scene.other.publish(&scene.broker, [Reading::cold(now() - 1), Reading::cold(now())]).await?;
        scene.wait_for_history(north, &scene.other).await?;
        wait_until("blocks without the reader", async || Ok(north.height().await? >= wanted)).await
    };
    let offline = offline.await;
    cluster.restart_in_place(retailer.index).await?;
    offline?;
    scene.wait_for_history(retailer, &scene.other).await
}

/// Orders the erasure of the honest shipment's device, which has to wait for its agreement.
pub async fn order_erasure(scene: &Scene) -> eyre::Result<()> {
    let north = &scene.north;
    let device = &scene.honest;
    let erase = format!("private erase {} --device {}", scene.north_source.id, device.id);
    north.fails(&erase, "--yes").await?;
    let output = north.run(&format!("{erase} --yes")).await?;
    ensure!(output.contains("pending"), "{output}");
    north.wait_for_output("private status", |text| text.contains(&format!("erasure 1 of {}", device.id))).await?;
    // These are the shipment's. A later message is gone already if its day is not one of the agreement's.
    let billed = device.sent()[..5].to_vec();
    for holder in [north, &scene.retailer, &scene.auditor] {
        holder.wait_for_output("private status", |text| text.contains("1 of 1 applied")).await?;
        let mut files = Haystack::default();
        files.add_files(&holder.store())?;
        let markers = device.stored_markers(|sent| billed.iter().any(|it| it.payload == sent.payload));
        files.has_all(&markers).map_err(|error| error.wrap_err(holder.name))?;
    }
    Ok(())
}

/// Settles the shipment that holds the erasure back while the auditor's node is offline, and then starts that node.
pub async fn complete_erasure(
    scene: &Scene,
    cluster: &mut LocalCluster,
    shipment: Option<super::shipment::Shipment<'_>>,
) -> eyre::Result<()> {
    let north = &scene.north;
    let retailer = &scene.retailer;
    let auditor = &scene.auditor;
    let is_applied = |text: &str| text.contains("2 of 2 applied");
    cluster.stop(auditor.index).await?;
    let offline = async {
        let call = IPrivateStreams::privateStreamOfCall { stream: scene.north_fleet.stream };
        ensure!(
            north.view(THINGS_ADDRESS, &call).await?.tombstones == 1,
            "the erasure did not wait for the open agreement"
        );
        if let Some(shipment) = shipment {
            shipment.settle().await?;
        }
        north.wait_for_output("private status", is_applied).await?;
        retailer.wait_for_output("private status", is_applied).await
    };
    let offline = offline.await;
    cluster.restart_in_place(auditor.index).await?;
    offline?;
    auditor.wait_for_output("private status", is_applied).await.map(drop)
}

/// Checks that the erasure has left the proofs of other devices valid, and that a backup has them too.
pub async fn proofs_after_erasure(scene: &Scene) -> eyre::Result<()> {
    let retailer = &scene.retailer;
    let device = &scene.other;
    let report = prove(retailer, "after.bundle", &format!("--thing {}", device.id)).await?;
    ensure!(
        report.contains(&format!("{} readings", 3 * device.sent().len())) && report.contains("complete"),
        "{report}"
    );
    retailer.read("verify audit.bundle --from-genesis genesis.json").await?;

    retailer.read(&format!("backup backup --dir node{} --plain", retailer.index)).await?;
    let mut backup = Haystack::default();
    backup.add_files(&scene.root.join("backup"))?;
    backup.has_all(&device.stored_markers(|_| true))?;
    backup.has_none(&scene.honest.markers(|_| true))
}
