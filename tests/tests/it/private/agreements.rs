//! Four shipments under `ColdChain`, whose carriers behave differently.
use crate::private::{
    Scene,
    devices::{Device, Reading, Registered, TEMPERATURE},
    network::{Member, now},
    triggers,
};
use alloy_primitives::{Address, B256, I256, U256, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use eyre::{ContextCompat, ensure};
use pervade_contracts::{Agreement, IMeasurements::MeasurementTerms, IPrivateStreams, private};
use pervade_rpc_types::PrivateDisclosures;
use pervade_tests::gateway::{AccountClient, GatewayProcess, gateway_key, wait_until};
use serde_json::json;

/// The number of slots of a shipment, and their length in seconds. All but the end of the last one are in the past, so
/// the devices can send their readings at once.
const SLOTS: u64 = 5;
const SLOT: u64 = 600;
/// The price, the penalty and the arbitration fee, in wei.
const PRICE: u64 = 1_000_000;
const PENALTY_PER_SECOND: u64 = 100;
const FEE: u64 = 7_000;
/// The index of the gateway account with which the test commits to a batch that no node has.
pub const WITHHOLDING_GATEWAY: u32 = 3;

/// The times that all shipments share.
#[derive(Debug, Clone, Copy)]
pub struct Schedule {
    /// The time in seconds in which this machine completes a few transactions with ease.
    unit: u64,
    end: u64,
}

impl Schedule {
    pub fn new(unit: u64) -> Self {
        Self { unit, end: now() + 3 * unit }
    }

    pub fn start(self) -> u64 {
        self.end - SLOTS * SLOT
    }

    /// Returns a time in a slot.
    pub fn slot(self, slot: u64) -> u64 {
        self.start() + slot * SLOT + 1
    }
}

/// A funded agreement.
pub struct Shipment<'a> {
    scene: &'a Scene,
    carrier: &'a Member,
    contract: Address,
    end: u64,
}

impl<'a> Shipment<'a> {
    /// Deploys, accepts and funds an agreement.
    pub async fn agree(
        scene: &'a Scene,
        carrier: &'a Member,
        schedule: Schedule,
        (source, device): (Registered, B256),
    ) -> eyre::Result<Self> {
        let retailer = &scene.retailer;
        let terms = MeasurementTerms {
            supplier: carrier.address(),
            customer: retailer.address(),
            arbiter: scene.auditor.address(),
            thing: source.stream,
            device,
            mappingId: source.mapping,
            startTime: schedule.start(),
            endTime: schedule.end,
            interval: SLOT as u32,
            graceSeconds: 1,
            // Only south's node lets the response time pass.
            responseSeconds: if carrier.id() == scene.south.id() { schedule.unit as u32 / 4 } else { 600 },
            ..MeasurementTerms::at_most(keccak256(TEMPERATURE), I256::try_from(8)?)
        };
        let payment = Agreement::Payment { token: Address::ZERO, price: PRICE.into(), arbitrationFee: FEE.into() };
        let arguments = (terms, payment, 0u32, PENALTY_PER_SECOND).abi_encode_params();
        let contract = carrier.deploy(include_str!("../../../contracts/ColdChain.hex"), arguments).await?;
        carrier.read(&format!("agreement check {contract}")).await?;
        let shown = carrier.run(&format!("agreement accept {contract} --yes")).await?;
        let words = ["Temperature is above 8 Cel", "of auditor", "cold-chain template", "no key is pinned"];
        ensure!(words.iter().all(|words| shown.contains(words)), "{shown}");
        retailer.catch_up_with(carrier).await?;
        retailer.run(&format!("agreement fund {contract} --yes")).await?;
        Ok(Self { scene, carrier, contract, end: schedule.end })
    }

    /// Waits for the settlement, which takes no manual step, and checks the shares.
    pub async fn settle(&self, breached_slots: u64) -> eyre::Result<()> {
        tokio::time::sleep(std::time::Duration::from_secs(self.end.saturating_sub(now()))).await;
        let (Scene { retailer, auditor, south, .. }, contract) = (self.scene, self.contract);
        let phase = async || retailer.view(contract, &Agreement::phaseCall {}).await;
        wait_until("the settlement", async || Ok(phase().await? == Agreement::Phase::Settled)).await?;
        let penalty = breached_slots * SLOT * PENALTY_PER_SECOND;
        let refund = if self.carrier.id() == south.id() { 0 } else { FEE };
        for (party, share) in
            [(self.carrier, PRICE - penalty + refund), (retailer, penalty + FEE), (auditor, FEE - refund)]
        {
            let credit = retailer.view(contract, &Agreement::creditCall { account: party.address() }).await?;
            ensure!(credit == U256::from(share), "{} gets {credit} instead of {share}", party.name);
        }
        Ok(())
    }
}

/// North has one warm slot, and its node states that.
pub async fn start_honest(scene: &Scene, schedule: Schedule) -> eyre::Result<Shipment<'_>> {
    let (north, device) = (&scene.north, &scene.honest);
    let source = (scene.north_fleet, scene.tag(north, scene.north_fleet, device).await?);
    let shipment = Shipment::agree(scene, north, schedule, source).await?;
    let [first, second, third, fourth, fifth] = [0, 1, 2, 3, 4].map(|slot| schedule.slot(slot));
    let cold = [first, second, fourth].map(Reading::cold);
    device
        .publish(&scene.broker, cold.into_iter().chain([Reading::warm(third), Reading::cold(fifth).signed()]))
        .await?;
    Ok(shipment)
}

/// South commits three warm readings in two slots, and its node neither states nor endorses anything. The retailer
/// also has an alarm, which it raises by disclosure.
pub async fn start_denied(scene: &Scene, schedule: Schedule) -> eyre::Result<Shipment<'_>> {
    let (south, retailer, device) = (&scene.south, &scene.retailer, &scene.denied);
    let source = (scene.south_fleet, scene.tag(south, scene.south_fleet, device).await?);
    let shipment = Shipment::agree(scene, south, schedule, source).await?;
    let warm = [schedule.slot(1), schedule.slot(1) + 60, schedule.slot(3)].map(Reading::warm);
    let cold = [0, 2, 4].map(|slot| Reading::cold(schedule.slot(slot)).signed());
    device.publish(&scene.broker, cold.into_iter().chain(warm)).await?;
    scene.wait_for_history(retailer, device).await?;
    let alarm = triggers::open_alarm_of_south(scene).await?;
    let mut disclosures = PrivateDisclosures::default();
    wait_until("the retailer's node to find the breach", async || {
        let found = retailer.rpc.call("pervade_getPrivateDisclosures", json!([alarm])).await?;
        disclosures = serde_json::from_value(found)?;
        Ok(disclosures.messages.len() >= 3)
    })
    .await?;
    reject_forgeries(retailer, disclosures.calls.first().wrap_err("no call")?).await?;

    let prove = format!("private prove {}", alarm);
    let preview = retailer.fails(&prove, "--yes").await?;
    let output = retailer.run(&format!("{prove} --yes")).await?;
    let shown =
        |text: &str| Vec::from_iter(device.sent().into_iter().map(|it| it.payload).filter(|it| text.contains(it)));
    let disclosed = shown(&output);
    *scene.disclosed.lock() = disclosed.clone();
    ensure!(
        disclosed.len() == 3 && disclosed.iter().filter(|payload| payload.contains("\"t\":12")).count() == 2,
        "{output}"
    );
    ensure!(shown(&preview) == disclosed, "{preview}");
    triggers::wait_for_changes(scene, alarm, 3).await?;
    Ok(shipment)
}

/// Checks that the chain accepts a disclosure, but not the same one with another temperature.
async fn reject_forgeries(retailer: &Member, calldata: &[u8]) -> eyre::Result<()> {
    let genuine = IPrivateStreams::discloseCall::abi_decode(calldata)?;
    ensure!(retailer.rejection(&genuine).await.is_none(), "{:?}", retailer.rejection(&genuine).await);
    let mut forged = genuine.clone();
    let message = &mut forged.disclosures[0].message;
    message.payload = str::from_utf8(&message.payload)?.replace("\"t\":12", "\"t\":40").into_bytes().into();
    // This forgery also has a matching leaf, so only the proof stands in its way.
    let mut consistent = forged.clone();
    let disclosure = &mut consistent.disclosures[0];
    let original = private::leaf(disclosure.salt, (&genuine.disclosures[0].message).into());
    let leaf = disclosure.leaves.iter_mut().find(|leaf| **leaf == original).wrap_err("no leaf")?;
    *leaf = private::leaf(disclosure.salt, (&disclosure.message).into());
    for call in [forged, consistent] {
        let error = retailer.rejection(&call).await.wrap_err("a forged disclosure was accepted")?;
        ensure!(error.contains("does not show that the batch contains"), "{error}");
    }
    Ok(())
}

/// The gateway of north's single thing stops after three slots.
pub async fn start_stopped<'a>(
    scene: &'a Scene,
    schedule: Schedule,
    gateway: &mut GatewayProcess,
) -> eyre::Result<Shipment<'a>> {
    let (source, device): (_, &Device) = ((scene.north_thing, B256::ZERO), &scene.stopped);
    let shipment = Shipment::agree(scene, &scene.north, schedule, source).await?;
    device.publish(&scene.broker, (0..3).map(|slot| Reading::cold(schedule.slot(slot)))).await?;
    scene.wait_for_history(&scene.north, device).await?;
    gateway.kill()?;
    Ok(shipment)
}

/// South commits to a batch that it gives to no node.
pub async fn start_withheld(scene: &Scene, schedule: Schedule) -> eyre::Result<Shipment<'_>> {
    let shipment = Shipment::agree(scene, &scene.south, schedule, (scene.south_thing, B256::ZERO)).await?;
    let (stream, root, time_ms) = (scene.south_thing.stream, B256::repeat_byte(7), now() * 1_000);
    let commit = IPrivateStreams::commitCall { stream, sequence: 1, root, count: 1, firstMs: time_ms, lastMs: time_ms };
    AccountClient::new(scene.south.rpc.url(), gateway_key(WITHHOLDING_GATEWAY)).await?.things(&commit).await?;
    scene.retailer.wait_for_output("private status", |text| text.contains("1 challenged")).await?;
    Ok(shipment)
}
