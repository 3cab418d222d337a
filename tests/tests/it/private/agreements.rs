//! Four shipments under `PrivateColdChain`, whose carriers behave differently.
use crate::private::{
    Scene,
    devices::{Device, Reading, Registered, TEMPERATURE},
    network::{Member, now},
};
use alloy_primitives::{Address, B256, I256, U256, keccak256};
use alloy_sol_types::{SolCall, SolEvent, SolValue};
use eyre::{ContextCompat, ensure};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IPrivateStreams, private};
use pervade_rpc_types::PrivateDisclosures;
use pervade_tests::gateway::{AccountClient, GatewayProcess, gateway_key, wait_until};
use serde_json::json;
use std::time::Duration;

alloy_sol_types::sol! {
    /// The parts of `PrivateColdChain.sol` that the test uses.
    contract ColdChain {
        struct Agreement {
            address retailer; address carrier; address arbiter; uint32 retailerMember; uint256 price;
            bytes32 stream; bytes32 device; bytes32 mappingId; bytes32 model; bytes32 property; int256 limit; int8 exponent;
            uint64 startTime; uint64 endTime; uint32 interval; uint32 allowedGap; uint32 allowedExposure; uint128 penaltyPerSecond;
            uint32 commitSeconds; uint128 overduePenalty; uint32 responseSeconds; uint32 gracePeriod; uint32 arbitrationPeriod;
        }
        event CommitmentOverdue(uint64 timeMs);
        event BatchDisputed(uint64 batch);
        event TooWarm(uint64 exposedSeconds);
        function offer() external payable;
        function fund() external payable;
        function award(uint256 carrierShare) external;
        function phase() external view returns (uint8);
        function exposureTrigger() external view returns (uint256);
        function assessment() external view returns (uint64 exposedSeconds, uint64 gapSeconds, uint256 penalty);
        function credit(address account) external view returns (uint256);
    }
}

const DISPUTED: u8 = 3;
const CLOSED: u8 = 4;
/// The number of slots of a shipment, and their length in seconds. All but the end of the last one are in the past, so
/// the devices can send their readings at once.
const SLOTS: u64 = 5;
const SLOT: u64 = 600;
/// The price and the penalties, in wei.
const PRICE: u64 = 1_000_000;
const PENALTY_PER_SECOND: u64 = 100;
const OVERDUE_PENALTY: u64 = 7_000;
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
        Self { unit, end: now() + 4 * unit }
    }

    pub fn start(self) -> u64 {
        self.end - SLOTS * SLOT
    }

    /// Returns a time in a slot.
    pub fn slot(self, slot: u64) -> u64 {
        self.start() + slot * SLOT + 1
    }

    fn settlement(self) -> u64 {
        self.end + 2 * self.unit
    }
}

/// A funded agreement.
pub struct Shipment<'a> {
    scene: &'a Scene,
    carrier: &'a Member,
    schedule: Schedule,
    contract: Address,
    trigger: U256,
}

impl<'a> Shipment<'a> {
    /// Deploys, offers, approves and funds an agreement, whose default terms `adjust` can change.
    async fn agree(
        scene: &'a Scene,
        carrier: &'a Member,
        schedule: Schedule,
        (source, device): (Registered, B256),
        adjust: impl FnOnce(&mut ColdChain::Agreement),
    ) -> eyre::Result<Self> {
        let (retailer, arbiter, Registered { stream, model, mapping }) = (&scene.retailer, &scene.auditor, source);
        let mut agreement = ColdChain::Agreement {
            retailer: retailer.address(),
            carrier: carrier.address(),
            arbiter: arbiter.address(),
            retailerMember: retailer.id(),
            price: U256::from(PRICE),
            stream,
            device,
            mappingId: mapping,
            model,
            property: keccak256(TEMPERATURE),
            limit: I256::try_from(8)?,
            exponent: 0,
            startTime: schedule.start(),
            endTime: schedule.end,
            interval: SLOT as u32,
            allowedGap: 0,
            allowedExposure: 0,
            penaltyPerSecond: PENALTY_PER_SECOND.into(),
            commitSeconds: (3 * schedule.unit / 2) as u32,
            overduePenalty: OVERDUE_PENALTY.into(),
            responseSeconds: schedule.unit as u32,
            gracePeriod: (schedule.settlement() - schedule.end) as u32,
            arbitrationPeriod: 3_600,
        };
        adjust(&mut agreement);
        let contract =
            arbiter.deploy(include_str!("../../../contracts/PrivateColdChain.hex"), agreement.abi_encode()).await?;
        carrier.catch_up_with(arbiter).await?;
        let until = schedule.settlement();
        carrier.run(&format!("thing grant {stream} {contract} --operations watch --binding --until {until}")).await?;
        carrier.send(contract, &ColdChain::offerCall {}, U256::from(10_u64.pow(18))).await?;
        let trigger = carrier.view(contract, &ColdChain::exposureTriggerCall {}).await?;
        let terms = carrier.run(&format!("private approve {trigger} --yes")).await?;
        ensure!(
            terms.contains(&format!("{TEMPERATURE} is above 8 Cel")) && terms.contains("retailer stays"),
            "{terms}"
        );
        retailer.catch_up_with(carrier).await?;
        retailer.send(contract, &ColdChain::fundCall {}, U256::from(PRICE)).await?;
        Ok(Self { scene, carrier, schedule, contract, trigger })
    }

    /// Waits until the established facts show this many exposed slots and gaps.
    async fn wait_for_slots(&self, exposed: u64, gaps: u64) -> eyre::Result<()> {
        wait_until(&format!("{exposed} exposed slots and {gaps} gaps"), async || {
            let found = self.carrier.view(self.contract, &ColdChain::assessmentCall {}).await?;
            Ok((found.exposedSeconds, found.gapSeconds) == (exposed * SLOT, gaps * SLOT))
        })
        .await
    }

    async fn events<E: SolEvent>(&self) -> eyre::Result<usize> {
        Ok(self.carrier.logs(self.contract, json!([E::SIGNATURE_HASH])).await?.len())
    }

    /// Waits for the end of the grace period, after which the contract must reach `phase` without a transaction.
    async fn wait_for_phase(&self, phase: u8) -> eyre::Result<()> {
        tokio::time::sleep(Duration::from_secs(self.schedule.settlement().saturating_sub(now()))).await;
        let is_reached = async || Ok(self.carrier.view(self.contract, &ColdChain::phaseCall {}).await? == phase);
        wait_until(&format!("phase {phase}"), is_reached).await
    }

    /// Checks the shares after the settlement, and the number of messages that became public.
    async fn check_closed(&self, penalty: u64, disclosed: usize) -> eyre::Result<()> {
        self.wait_for_phase(CLOSED).await?;
        for (party, share) in [(self.carrier, PRICE - penalty), (&self.scene.retailer, penalty)] {
            let credit = self.carrier.view(self.contract, &ColdChain::creditCall { account: party.address() }).await?;
            ensure!(credit == U256::from(share), "{} gets {credit} instead of {share}", party.name);
        }
        let topics = json!([IPrivateStreams::Disclosed::SIGNATURE_HASH, B256::from(self.trigger)]);
        let logs = self.carrier.logs(THINGS_ADDRESS, topics).await?;
        ensure!(logs.len() == disclosed, "{} messages were disclosed instead of {disclosed}", logs.len());
        Ok(())
    }
}

/// North has one warm slot, and its node endorses that. The retailer falsely endorses that all slots were warm.
pub async fn start_honest(scene: &Scene, schedule: Schedule) -> eyre::Result<Shipment<'_>> {
    let (north, device) = (&scene.north, &scene.honest);
    let source = (scene.north_fleet, scene.tag(north, scene.north_fleet, device).await?);
    let shipment = Shipment::agree(scene, north, schedule, source, |_| {}).await?;
    let slots = vec![private::SlotWord { index: 0, bits: U256::from((1_u64 << (2 * SLOTS)) - 1) }];
    let false_claim = IPrivateStreams::endorseCall { triggerId: shipment.trigger, marks: Vec::new(), slots };
    scene.retailer.send(THINGS_ADDRESS, &false_claim, U256::ZERO).await?;
    let [first, second, third, fourth, fifth] = [0, 1, 2, 3, 4].map(|slot| schedule.slot(slot));
    let cold = [first, second, fourth].map(Reading::cold);
    device
        .publish(&scene.broker, cold.into_iter().chain([Reading::warm(third), Reading::cold(fifth).signed()]))
        .await?;
    shipment.wait_for_slots(1, 0).await?;
    Ok(shipment)
}

pub async fn settle_honest(shipment: &Shipment<'_>) -> eyre::Result<()> {
    shipment.check_closed(SLOT * PENALTY_PER_SECOND, 0).await
}

/// South commits three warm readings in two slots, and its node endorses nothing. Gaps are free, so that would pay off.
pub async fn start_denied(scene: &Scene, schedule: Schedule) -> eyre::Result<Shipment<'_>> {
    let (south, retailer, device) = (&scene.south, &scene.retailer, &scene.denied);
    let source = (scene.south_fleet, scene.tag(south, scene.south_fleet, device).await?);
    let free_gaps = |terms: &mut ColdChain::Agreement| terms.allowedGap = (SLOTS * SLOT) as u32;
    let shipment = Shipment::agree(scene, south, schedule, source, free_gaps).await?;
    let warm = [schedule.slot(1), schedule.slot(1) + 60, schedule.slot(3)].map(Reading::warm);
    let cold = [0, 2, 4].map(|slot| Reading::cold(schedule.slot(slot)).signed());
    device.publish(&scene.broker, cold.into_iter().chain(warm)).await?;
    scene.wait_for_history(retailer, device).await?;
    let mut disclosures = PrivateDisclosures::default();
    wait_until("the retailer's node to find the breach", async || {
        let found = retailer.rpc.call("pervade_getPrivateDisclosures", json!([shipment.trigger])).await?;
        disclosures = serde_json::from_value(found)?;
        Ok(disclosures.messages.len() >= 2)
    })
    .await?;
    shipment.wait_for_slots(0, SLOTS).await?;
    reject_forgeries(retailer, disclosures.calls.first().wrap_err("no call")?).await?;

    let prove = format!("private prove {}", shipment.trigger);
    let preview = retailer.fails(&prove, "--yes").await?;
    let output = retailer.run(&format!("{prove} --yes")).await?;
    let shown =
        |text: &str| Vec::from_iter(device.sent().into_iter().map(|it| it.payload).filter(|it| text.contains(it)));
    let disclosed = shown(&output);
    *scene.disclosed.lock() = disclosed.clone();
    ensure!(disclosed.len() == 2 && disclosed.iter().all(|payload| payload.contains("\"t\":12")), "{output}");
    ensure!(shown(&preview) == disclosed, "{preview}");
    shipment.wait_for_slots(2, SLOTS - 2).await?;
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

pub async fn settle_denied(shipment: &Shipment<'_>) -> eyre::Result<()> {
    shipment.check_closed(2 * SLOT * PENALTY_PER_SECOND, 2).await?;
    ensure!(shipment.events::<ColdChain::TooWarm>().await? == 1);
    Ok(())
}

/// The gateway of north's single thing stops after three slots.
pub async fn start_stopped<'a>(
    scene: &'a Scene,
    schedule: Schedule,
    gateway: &mut GatewayProcess,
) -> eyre::Result<Shipment<'a>> {
    let (source, device): (_, &Device) = ((scene.north_thing, B256::ZERO), &scene.stopped);
    let shipment = Shipment::agree(scene, &scene.north, schedule, source, |_| {}).await?;
    device.publish(&scene.broker, (0..3).map(|slot| Reading::cold(schedule.slot(slot)))).await?;
    scene.wait_for_history(&scene.north, device).await?;
    gateway.kill()?;
    shipment.wait_for_slots(0, SLOTS - 3).await?;
    Ok(shipment)
}

pub async fn settle_stopped(shipment: &Shipment<'_>) -> eyre::Result<()> {
    shipment.check_closed((SLOTS - 3) * SLOT * PENALTY_PER_SECOND + OVERDUE_PENALTY, 0).await?;
    ensure!(shipment.events::<ColdChain::CommitmentOverdue>().await? == 1);
    Ok(())
}

/// South commits to a batch that it gives to no node.
pub async fn start_withheld(scene: &Scene, schedule: Schedule) -> eyre::Result<Shipment<'_>> {
    let lenient = |terms: &mut ColdChain::Agreement| {
        (terms.allowedGap, terms.commitSeconds, terms.responseSeconds) = ((SLOTS * SLOT) as u32, 3_600, 2);
    };
    let shipment = Shipment::agree(scene, &scene.south, schedule, (scene.south_thing, B256::ZERO), lenient).await?;
    let (stream, root, time_ms) = (scene.south_thing.stream, B256::repeat_byte(7), now() * 1_000);
    let commit = IPrivateStreams::commitCall { stream, sequence: 1, root, count: 1, firstMs: time_ms, lastMs: time_ms };
    AccountClient::new(scene.south.rpc.url(), gateway_key(WITHHOLDING_GATEWAY)).await?.things(&commit).await?;
    wait_until("the dispute", async || Ok(shipment.events::<ColdChain::BatchDisputed>().await? == 1)).await?;
    scene.retailer.wait_for_output("private status", |text| text.contains("1 disputed")).await?;
    Ok(shipment)
}

pub async fn settle_withheld(shipment: &Shipment<'_>) -> eyre::Result<()> {
    shipment.wait_for_phase(DISPUTED).await?;
    // The arbiter's own node may be offline.
    let arbiter = pervade_tests::harness::dev_account(shipment.scene.auditor.index as u32);
    let award = ColdChain::awardCall { carrierShare: U256::from(PRICE / 4) };
    AccountClient::new(shipment.carrier.rpc.url(), arbiter).await?.call(shipment.contract, &award, U256::ZERO).await?;
    shipment.check_closed(PRICE - PRICE / 4, 0).await
}
