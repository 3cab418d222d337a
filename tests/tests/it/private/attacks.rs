//! Known attacks on agreements, each with an honest control, against four validators with real gateways.
//!
//! North and the retailer are honest. South is hostile as a supplier and as a customer: its node states nothing, and
//! the test sends its transactions. All trackers sign, and the auditor is the arbiter.
use crate::private::{
    GATEWAY_SETTINGS, Steps,
    devices::{self, DESTINATION, Device, Registered, Source, TEMPERATURE},
    network::{self, Member, now},
};
use alloy_primitives::{Address, B256, Bytes, I256, TxKind, U256, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::{SolCall, SolValue};
use eyre::ensure;
use pervade_chainspec::params::{GOVERNANCE_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    Agreement, DeviceMessage, IGovernance,
    IMeasurements::{self as abi, MeasurementTerms, Outcome, Progress, Stage},
    IPrivateStreams, IThings, digest,
};
use pervade_tests::{
    cluster::LocalCluster,
    gateway::{AccountClient, Mosquitto, wait_until},
    harness::{DEV_CHAIN_ID, Fees, dev_account, parse_quantity, sign},
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use std::{path::Path, time::Duration};

/// A trip has five slots before its arrival, with two readings each. Each slot of breach costs 600 wei.
const SLOT: u64 = 600;
const PRICE: u64 = 10_000;
const FEE: u64 = 70;
/// The one warm reading, which is the first of its slot, and the reading at the destination.
const WARM: usize = 6;
const ARRIVAL: usize = 12;
/// The time in seconds for agreeing on a trip, and the length of each of its deadlines.
const AGREEING: u64 = 60;
const SECONDS: u32 = 30;
const HALT: Duration = Duration::from_secs(70);

fn tracker_key() -> PrivateKeySigner {
    dev_account(9)
}

fn public_key() -> Bytes {
    tracker_key().credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into()
}

struct Market {
    broker: Mosquitto,
    north: Member,
    south: Member,
    retailer: Member,
    auditor: Member,
}

/// A registered tracker, with the terms of its trip.
struct Trip<'a> {
    market: &'a Market,
    supplier: &'a Member,
    customer: &'a Member,
    device: Device,
    terms: MeasurementTerms,
}

#[derive(Clone, Copy, PartialEq)]
enum Visibility {
    Public,
    Private,
}
use Visibility::{Private, Public};

impl Market {
    async fn trip<'a>(
        &'a self,
        source: &Source,
        visibility: Visibility,
        [supplier, customer]: [&'a Member; 2],
    ) -> eyre::Result<Trip<'a>> {
        let (key_type, key) = (IThings::KeyType::Secp256k1, public_key());
        let flags =
            if visibility == Private { format!("--private --device-key secp256k1:{key}") } else { String::new() };
        let Registered { stream: thing, mapping, .. } = source.register(supplier, &self.broker, &flags).await?;
        if visibility == Public {
            things(supplier, &IThings::rotateKeyCall { thing, keyType: key_type, key: key.clone() }).await?;
        }
        let end = now() + AGREEING;
        let terms = MeasurementTerms {
            supplier: supplier.address(),
            customer: customer.address(),
            arbiter: self.auditor.address(),
            thing,
            keyType: key_type,
            key,
            mappingId: mapping,
            destination: vec![I256::from_raw(U256::from(DESTINATION * 10_000_000) << 128 | U256::from(100_000_000))],
            radiusMeters: 100,
            startTime: end - 6 * SLOT,
            endTime: end,
            interval: SLOT as u32,
            graceSeconds: SECONDS,
            responseSeconds: SECONDS,
            ..MeasurementTerms::at_most(keccak256(TEMPERATURE), I256::try_from(8)?)
        };
        Ok(Trip { market: self, supplier, customer, device: source.device("tracker"), terms })
    }
}

async fn things(member: &Member, call: &impl SolCall) -> eyre::Result<()> {
    member.send(THINGS_ADDRESS, call, U256::ZERO).await.map(drop)
}

impl Trip<'_> {
    async fn offer(&self, terms: MeasurementTerms) -> eyre::Result<Address> {
        let payment = Agreement::Payment { token: Address::ZERO, price: PRICE.into(), arbitrationFee: FEE.into() };
        self.customer.catch_up_with(self.supplier).await?;
        let arguments = (terms, payment, 0u32, 1u128).abi_encode_params();
        let escrow = self.customer.deploy(include_str!("../../../contracts/ColdChain.hex"), arguments).await?;
        self.supplier.catch_up_with(self.customer).await.map(|()| escrow)
    }

    async fn agree(&self) -> eyre::Result<Address> {
        let escrow = self.offer(self.terms.clone()).await?;
        self.supplier.run(&format!("agreement accept {escrow} --yes")).await?;
        self.customer.catch_up_with(self.supplier).await?;
        let measurement = self.customer.view(escrow, &Agreement::measurementCall {}).await?;
        let progress = self.customer.view(THINGS_ADDRESS, &abi::progressOfCall { measurement }).await?;
        if progress.needsConfirmation {
            let confirm = abi::confirmMeasurementCall { measurement };
            self.customer.send(THINGS_ADDRESS, &confirm, U256::from(progress.rulingDeposit)).await?;
        }
        self.customer.send(escrow, &Agreement::fundCall {}, U256::from(PRICE + FEE)).await.map(|_| escrow)
    }

    /// Sends the tracker's signed messages to the broker, after `change` has had its way with them.
    async fn report(&self, change: impl FnOnce(&mut Vec<IThings::Message>)) -> eyre::Result<()> {
        let (domain, key, mut messages) = (self.supplier.rpc.signing_domain().await?, tracker_key(), Vec::new());
        for index in 0..=ARRIVAL {
            let (time, celsius) =
                (self.terms.lead_time() + index as u64 * SLOT / 2, if index == WARM { 12 } else { 4 });
            let payload = json!({ "ts": time, "t": celsius, "lat": DESTINATION - u32::from(index < ARRIVAL), "lon": 10, "odo": 1 });
            let mut message = IThings::Message {
                thing: self.terms.thing,
                sequence: index as u64 + 1,
                observedAtMs: time * 1_000,
                mappingId: self.terms.mappingId,
                payload: payload.to_string().into_bytes().into(),
                signature: Bytes::new(),
            };
            let signed = digest(&DeviceMessage::of(&message, 1, keccak256(&message.payload)), domain);
            message.signature = key.sign_hash_sync(&signed)?.as_bytes().into();
            messages.push(message);
        }
        change(&mut messages);
        let body = |it: &IThings::Message| {
            let envelope = json!({
                "sequence": it.sequence, "observedAtMs": it.observedAtMs, "mappingId": it.mappingId,
                "payload": it.payload, "signature": it.signature,
            });
            if it.signature.is_empty() { it.payload.to_vec() } else { envelope.to_string().into_bytes() }
        };
        self.market.broker.publish(&self.device.topic, messages.iter().map(body).collect::<Vec<_>>()).await
    }

    /// Waits for a state of an agreement's measurement on south's node, and returns its ID.
    async fn wait_for(&self, escrow: Address, wanted: impl Fn(Progress) -> bool) -> eyre::Result<u64> {
        tokio::time::sleep(Duration::from_secs(self.terms.endTime.saturating_sub(now()))).await;
        let measurement = self.customer.view(escrow, &Agreement::measurementCall {}).await?;
        let call = abi::progressOfCall { measurement };
        wait_until("the next stage", async || Ok(wanted(self.market.south.view(THINGS_ADDRESS, &call).await?))).await?;
        Ok(measurement)
    }

    /// Lets south state a number of warm slots, once it has seen the honest statement.
    async fn state(&self, escrow: Address, slots: u64) -> eyre::Result<()> {
        let measurement = self.wait_for(escrow, |it| it.supplier.hasStated || it.customer.hasStated).await?;
        let statement =
            Outcome { exposedSeconds: slots * SLOT, arrivalTime: self.terms.endTime - SLOT, ..Outcome::default() };
        things(&self.market.south, &abi::submitStatementCall { measurement, statement }).await
    }

    /// Checks what everyone withdraws. South has forfeited `fine` of its deposit.
    async fn expect(&self, escrow: Address, earned: u64, fine: u64) -> eyre::Result<()> {
        self.wait_for(escrow, |it| it.closedAt != 0).await?;
        self.wait_for(escrow, |it| it.stage == Stage::Final).await?;
        let Market { south, auditor, .. } = self.market;
        for (member, share) in [(self.supplier, earned + FEE), (self.customer, PRICE - earned + FEE), (auditor, fine)] {
            let (to, share) =
                (Address::new(rand::random()), if member.id() == south.id() { share - fine } else { share });
            member.send(escrow, &Agreement::withdrawCall { to }, U256::ZERO).await?;
            let received = member.client().await?.balance(to).await?;
            ensure!(received == U256::from(share), "{} received {received} instead of {share}", member.name);
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_no_party_gains_by_a_known_attack() -> eyre::Result<()> {
    Steps::in_directory(run).await
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_a_customer_gains_nothing_by_filling_blocks() -> eyre::Result<()> {
    Steps::in_directory(run_flood).await
}

async fn start(root: &Path, sources: &[Source]) -> eyre::Result<(LocalCluster, Market)> {
    std::fs::create_dir(root.join("broker"))?;
    let broker = Mosquitto::start(&root.join("broker"))?;
    devices::write_mapping(root)?;
    let config = sources.iter().fold(GATEWAY_SETTINGS.to_owned(), |config, it| config + &it.gateway_rule(&broker));
    let (cluster, members) = network::start(root, [config.as_str(); 2]).await?;
    let [north, south, retailer, auditor] = members;
    Ok((cluster, Market { broker, north, south, retailer, auditor }))
}

/// South outbids north's gateway for all gas of 200 blocks, which take longer than the grace period.
async fn run_flood(root: &Path, _: &Steps) -> eyre::Result<()> {
    const PER_BLOCK: u64 = 20;
    let sources = ["tracker"; 2].map(Source::thing);
    let (cluster, market) = start(root, &sources).await?;
    let Market { north, south, .. } = &market;
    let key = cluster.signer(south.index)?;
    let first: u64 =
        parse_quantity(&south.rpc.call("eth_getTransactionCount", json!([key.address(), "latest"])).await?)?.to();
    let latest = async || south.rpc.call("eth_getBlockByNumber", json!(["latest", false])).await;
    let gas = parse_quantity(&latest().await?["gasLimit"])?.to::<u64>() / PER_BLOCK;
    // An invalid instruction uses all gas.
    let burn = async |nonce: u64| {
        let (_, raw) = sign(
            &key,
            DEV_CHAIN_ID,
            nonce,
            TxKind::Create,
            U256::ZERO,
            Bytes::from_static(&[0xfe]),
            gas,
            Fees::default(),
        );
        south.rpc.call("eth_sendRawTransaction", json!([raw])).await
    };
    for nonce in first + 1..first + 200 * PER_BLOCK {
        burn(nonce).await?;
    }
    let mut trips = Vec::new();
    for (source, visibility) in sources.iter().zip([Public, Private]) {
        let trip = market.trip(source, visibility, [north, south]).await?;
        trips.push((trip.agree().await?, trip));
    }
    trips[0].1.wait_for(trips[0].0, |it| it.stage == Stage::Grace).await?;
    burn(first).await?;
    cluster.node(north.index).wait_for_height(south.height().await? + 8, HALT).await?;
    ensure!(
        parse_quantity(&latest().await?["gasUsed"])? >= U256::from(gas * PER_BLOCK / 2),
        "the flood has not started"
    );
    for (_, trip) in &trips {
        trip.report(|_| {}).await?;
    }
    trips[1].1.wait_for(trips[1].0, |it| it.closedAt != 0).await?;
    trips[1].1.wait_for(trips[1].0, |it| it.stage == Stage::Final).await?;
    for (escrow, trip) in &trips {
        trip.expect(*escrow, PRICE - SLOT, 0).await?;
    }
    Ok(())
}

async fn run(root: &Path, steps: &Steps) -> eyre::Result<()> {
    let sources = ["tracker"; 11].map(Source::thing);
    let (cluster, market) = start(root, &sources).await?;
    let market = &market;
    let alter = |all: &mut Vec<IThings::Message>| {
        all[WARM].payload =
            String::from_utf8_lossy(&all[WARM].payload).replace("\"t\":12", "\"t\":4").into_bytes().into();
    };
    let invent = |all: &mut Vec<IThings::Message>| all.iter_mut().for_each(|message| message.signature.clear());
    tokio::join!(
        steps.run("honest parties, public", honest(market, &sources[0], Public)),
        steps.run("honest parties, private", honest(market, &sources[1], Private)),
        steps.run("the deployer revokes the contract", revoke(market, &sources[2], &cluster)),
        steps.run("the supplier denies the breach and erases it", deny(market, &sources[3])),
        steps.run("the supplier alters a reading", forge(market, &sources[4], alter, PRICE - 2 * SLOT)),
    );
    tokio::join!(
        steps.run(
            "the supplier drops a reading",
            forge(market, &sources[5], |all| drop(all.remove(WARM)), PRICE - 2 * SLOT)
        ),
        steps.run("the supplier invents the trip", forge(market, &sources[6], invent, 0)),
        steps.run("the customer challenges, lies and stays silent", obstruct(market, &sources[7])),
        steps.run("misleading terms are rejected", mislead(market, &sources[8])),
    );
    steps.run("the chain halts across the deadline", halt(market, &sources[9..], &cluster)).await;
    Ok(())
}

async fn honest(market: &Market, source: &Source, visibility: Visibility) -> eyre::Result<()> {
    let trip = market.trip(source, visibility, [&market.north, &market.retailer]).await?;
    let escrow = trip.agree().await?;
    trip.report(|_| {}).await?;
    trip.expect(escrow, PRICE - SLOT, 0).await
}

async fn revoke(market: &Market, source: &Source, cluster: &LocalCluster) -> eyre::Result<()> {
    let trip = market.trip(source, Public, [&market.north, &market.south]).await?;
    let escrow = trip.agree().await?;
    let mut admin = AccountClient::new(market.south.rpc.url(), cluster.signer(market.south.index)?).await?;
    admin.call(GOVERNANCE_ADDRESS, &IGovernance::revokeAccountCall { account: escrow }, U256::ZERO).await?;
    trip.report(|_| {}).await?;
    trip.expect(escrow, PRICE - SLOT, 0).await
}

async fn deny(market: &Market, source: &Source) -> eyre::Result<()> {
    let trip = market.trip(source, Private, [&market.south, &market.retailer]).await?;
    let (denied, admitted) = (trip.agree().await?, trip.agree().await?);
    trip.report(|_| {}).await?;
    trip.state(admitted, 1).await?;
    let erased = market.south.run(&format!("private erase {} --yes", source.id)).await?;
    ensure!(erased.contains("pending"), "{erased}");
    trip.state(denied, 0).await?;
    trip.expect(admitted, PRICE - SLOT, 0).await?;
    trip.expect(denied, PRICE - SLOT, FEE).await
}

async fn forge(
    market: &Market,
    source: &Source,
    change: fn(&mut Vec<IThings::Message>),
    earned: u64,
) -> eyre::Result<()> {
    let trip = market.trip(source, Private, [&market.south, &market.retailer]).await?;
    let escrow = trip.agree().await?;
    trip.report(change).await?;
    trip.state(escrow, 0).await?;
    trip.expect(escrow, earned, FEE).await
}

/// Three agreements share the batch that the customer falsely challenges.
async fn obstruct(market: &Market, source: &Source) -> eyre::Result<()> {
    let trip = market.trip(source, Private, [&market.north, &market.south]).await?;
    let [admitted, denied, ignored] = [trip.agree().await?, trip.agree().await?, trip.agree().await?];
    trip.report(|_| {}).await?;
    trip.wait_for(admitted, |it| it.closedAt != 0).await?;
    things(&market.south, &IPrivateStreams::challengeCall { stream: trip.terms.thing, batch: 1, device: B256::ZERO })
        .await?;
    trip.state(admitted, 1).await?;
    trip.state(denied, 5).await?;
    for (escrow, fine) in [(admitted, 0), (denied, FEE), (ignored, 0)] {
        trip.expect(escrow, PRICE - SLOT, fine).await?;
    }
    Ok(())
}

/// No member can have two parts, and a supplier does not accept a key that is not its device's.
async fn mislead(market: &Market, source: &Source) -> eyre::Result<()> {
    let (north, valid) = (&market.north, market.trip(source, Private, [&market.north, &market.south]).await?);
    let member = north.view(GOVERNANCE_ADDRESS, &IGovernance::memberCall { memberId: north.id() }).await?;
    let (terms, own) = (|| valid.terms.clone(), member.admin);
    ensure!(
        north.rejection(&abi::createMeasurementCall { terms: terms() }).await.is_none(),
        "valid terms are rejected"
    );
    for terms in [MeasurementTerms { customer: own, ..terms() }, MeasurementTerms { arbiter: own, ..terms() }] {
        let error = north.rejection(&abi::createMeasurementCall { terms }).await.unwrap_or_default();
        ensure!(error.contains("three different members"), "{error}");
    }
    let gateways = vec![north.address(), market.south.address()];
    things(north, &IThings::assignGatewaysCall { thing: valid.terms.thing, gateways }).await?;
    let escrow = valid.offer(terms()).await?;
    north.fails(&format!("agreement accept {escrow} --yes"), "--without-guarantee").await?;
    north.fails(&format!("agreement check {escrow}"), "belongs to the customer").await?;
    let mut other = public_key().to_vec();
    other[0] ^= 1;
    let escrow = valid.offer(MeasurementTerms { key: other.into(), ..terms() }).await?;
    north.fails(&format!("agreement accept {escrow} --yes --without-guarantee"), "--device-key").await.map(drop)
}

/// The whole backlog arrives several blocks after a halt that is much longer than the grace period.
async fn halt(market: &Market, sources: &[Source], cluster: &LocalCluster) -> eyre::Result<()> {
    let mut trips = Vec::new();
    for (source, visibility) in sources.iter().zip([Public, Private]) {
        let trip = market.trip(source, visibility, [&market.north, &market.retailer]).await?;
        trips.push((trip.agree().await?, trip));
    }
    trips[0].1.wait_for(trips[0].0, |it| it.stage == Stage::Grace).await?;
    let stopped =
        [market.south.index, market.auditor.index].map(|index| Pid::from_raw(cluster.node(index).pid().cast_signed()));
    let signal = |signal| stopped.into_iter().flatten().try_for_each(|pid| kill_process(pid, signal));
    signal(Signal::STOP)?;
    tokio::time::sleep(HALT).await;
    let height = market.north.height().await?;
    signal(Signal::CONT)?;
    cluster.node(market.north.index).wait_for_height(height + 5, HALT).await?;
    for (_, trip) in &trips {
        trip.report(|_| {}).await?;
    }
    // The deadlines stay paused for as long again.
    tokio::time::sleep(HALT).await;
    for (escrow, trip) in &trips {
        trip.expect(*escrow, PRICE - SLOT, 0).await?;
    }
    Ok(())
}
