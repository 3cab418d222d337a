//! Threshold, geofence and silence triggers on devices of north's fleet.
use crate::private::{
    Scene,
    devices::{DESTINATION, Device, POSITION, Reading, TEMPERATURE},
    network::now,
};
use alloy_primitives::{B256, I256, U256, keccak256};
use alloy_sol_types::SolEvent;
use eyre::{ContextCompat, ensure};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrivateStreams,
    IThings::{Comparison, Trigger, TriggerKind},
    private::Terms,
};
use pervade_tests::{gateway::wait_until, harness::parse_quantity};
use serde_json::json;

alloy_sol_types::sol! {
    /// The counter of `PrivateWatcher.sol`. Its other functions match those of the precompile.
    function firings(uint256 triggerId) external view returns (uint256);
}

/// The duration of the silence trigger, in seconds.
const SILENCE: u64 = 5;

/// Returns a trigger on north's fleet. The watcher fills in the action.
fn trigger(scene: &Scene, kind: TriggerKind, property: Option<&str>) -> Trigger {
    let (fleet, base) = (scene.north_fleet, Trigger::new(kind, [0; 4], 0, 0));
    let base = Trigger { thing: fleet.stream, ..base };
    let Some(property) = property else { return base };
    Trigger {
        model: fleet.model,
        mappingId: fleet.mapping,
        property: keccak256(property),
        startTime: now() - 7_200,
        ..base
    }
}

/// Has the retailer's contract create a trigger, and approves it as the fleet's owner after checking how the command describes it.
async fn open(scene: &Scene, device: &Device, trigger: Trigger, words: &str) -> eyre::Result<U256> {
    let (owner, fleet) = match trigger.thing == scene.north_fleet.stream {
        true => (&scene.north, scene.north_fleet),
        false => (&scene.south, scene.south_fleet),
    };
    let (retailer, device) = (&scene.retailer, scene.tag(owner, fleet, device).await?);
    let terms = Terms { device, counterparty: retailer.id(), expiry: now() + 3_600, responseSeconds: 600 };
    let create = IPrivateStreams::createPrivateTriggerCall { trigger, terms };
    let receipt = retailer.send(scene.watcher, &create, U256::from(10_u64.pow(18))).await?;
    let mut logs = receipt["logs"].as_array().into_iter().flatten();
    let requested = logs.find(|log| log["topics"][0] == json!(IPrivateStreams::ApprovalRequested::SIGNATURE_HASH));
    let id = parse_quantity(&requested.wrap_err("no request for approval")?["topics"][1])?;
    let is_listed =
        |text: &str| text.contains(&format!(" {id}  waiting for the owner's approval")) && text.contains(words);
    owner.wait_for_output("private triggers", is_listed).await?;
    owner.wait_for_output(&format!("explain --trigger {id}"), |text| text.contains("has not approved it")).await?;
    owner.run(&format!("private approve {id} --yes")).await?;
    Ok(id)
}

/// Waits until a trigger has called its contract, and its facts show at least this many changes of side.
pub async fn wait_for_changes(scene: &Scene, id: U256, changes: u64) -> eyre::Result<()> {
    wait_until(&format!("change {changes} of trigger {id}"), async || {
        let private =
            scene.north.view(THINGS_ADDRESS, &IPrivateStreams::privateTriggerOfCall { triggerId: id }).await?;
        Ok(private.changes >= changes && firings(scene, id).await? > 0)
    })
    .await
}

async fn firings(scene: &Scene, id: U256) -> eyre::Result<u64> {
    Ok(scene.north.view(scene.watcher, &firingsCall { triggerId: id }).await?.to())
}

/// Opens a threshold on the device of south's fleet.
pub async fn open_alarm_of_south(scene: &Scene) -> eyre::Result<U256> {
    let base = Trigger { thing: scene.south_fleet.stream, ..trigger(scene, TriggerKind::Threshold, Some(TEMPERATURE)) };
    let above = Trigger { comparison: Comparison::Greater, threshold: I256::try_from(8)?, ..base };
    open(scene, &scene.denied, above, "is above 8 Cel").await
}

pub async fn threshold(scene: &Scene) -> eyre::Result<()> {
    let base = trigger(scene, TriggerKind::Threshold, Some(TEMPERATURE));
    let above = Trigger { comparison: Comparison::Greater, threshold: I256::try_from(105)?, exponent: -1, ..base };
    let id = open(scene, &scene.other, above, "is above 10.5 Cel").await?;
    let time = now();
    let readings = [Reading::cold(time - 3).signed(), Reading::warm(time - 2), Reading::warm(time - 1)];
    scene.other.publish(&scene.broker, readings).await?;
    wait_for_changes(scene, id, 1).await?;
    ensure!(firings(scene, id).await? == 1, "one excursion fires once");
    let is_delivered = |text: &str| text.contains("fired      1 ") && text.contains("delivered  1 ");
    for party in [&scene.north, &scene.retailer] {
        println!("{}", party.wait_for_output(&format!("explain --trigger {id}"), is_delivered).await?);
    }
    Ok(())
}

/// Returns the trigger, which stays open on the device of the honest shipment.
pub async fn geofence(scene: &Scene) -> eyre::Result<U256> {
    let center = I256::from_raw(U256::from(u64::from(DESTINATION) * 10_000_000) << 128 | U256::from(100_000_000));
    let circle =
        Trigger { area: vec![center], radiusMeters: 200, ..trigger(scene, TriggerKind::Geofence, Some(POSITION)) };
    let id = open(scene, &scene.honest, circle, "the circle of 200 m around (60, 10)").await?;
    ensure!(firings(scene, id).await? == 0);
    scene.honest.publish(&scene.broker, [Reading { latitude: DESTINATION, ..Reading::cold(now()) }]).await?;
    wait_for_changes(scene, id, 1).await?;
    Ok(id)
}

/// A true silence fires. Then the device reports again, and a member claims that it has not.
pub async fn silence(scene: &Scene) -> eyre::Result<()> {
    let (retailer, stream) = (&scene.retailer, scene.north_fleet.stream);
    let silence = Trigger { duration: SILENCE, ..trigger(scene, TriggerKind::Silence, None) };
    let id = open(scene, &scene.quiet, silence, "is committed for 5 s").await?;
    wait_for_changes(scene, id, 1).await?;
    scene.quiet.publish(&scene.broker, [Reading::cold(now())]).await?;
    wait_for_changes(scene, id, 2).await?;

    scene.wait_for_history(retailer, &scene.quiet).await?;
    let filter = json!({ "private": true, "fleet": stream, "source": scene.tag(retailer, scene.north_fleet, &scene.quiet).await? });
    let page = retailer.rpc.call("pervade_getObservations", json!([filter])).await?;
    let time = parse_quantity(&page["observations"][0]["blockTimestamp"])?.to::<u64>() + 1;
    // A member has one open claim. The retailer's node uses its own for the true silence if an endorsement is late.
    let claimant = &scene.north;
    let claim = IPrivateStreams::claimSilenceCall { triggerId: id, time };
    let accepted = wait_until("the time of the claim", async || Ok(claimant.rejection(&claim).await.is_none())).await;
    if let Err(error) = accepted {
        return Err(error.wrap_err(format!("the claim for {time}: {:?}", claimant.rejection(&claim).await)));
    }
    claimant.send(THINGS_ADDRESS, &claim, U256::ZERO).await?;
    let topics =
        json!([IPrivateStreams::SilenceRefuted::SIGNATURE_HASH, B256::from(id), B256::from(U256::from(claimant.id()))]);
    wait_until("the refutation", async || Ok(!claimant.logs(THINGS_ADDRESS, topics.clone()).await?.is_empty())).await?;
    let error =
        claimant.rejection(&IPrivateStreams::concludeSilenceCall { triggerId: id, member: claimant.id() }).await;
    ensure!(error.as_ref().is_some_and(|error| error.contains("no such claim")), "{error:?}");
    Ok(())
}
