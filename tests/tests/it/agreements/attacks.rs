//! Known attacks by south, as a supplier and as a customer, against four validators with real gateways.
use super::{
    deal::{Deal, with},
    market::{Device, Market, Row, Visibility::*},
    templates::{FREIGHT, closing, readings},
};
use crate::private::Steps;
use alloy_primitives::{B256, Bytes, TxKind, U256, hex, keccak256};
use eyre::ensure;
use pervade_chainspec::params::{GOVERNANCE_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    IGovernance, IPrivateStreams, IThings,
    agreements::{AGREEMENTS_ADDRESS, Decider, IAgreements::Stated, Offer, Stage},
};
use pervade_tests::{
    cluster::LocalCluster,
    harness::{DEV_CHAIN_ID, Fees, parse_quantity, sign},
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::{ops::Range, time::Duration};

/// The rows of the warm hour.
const WARM: Range<usize> = 16..28;
const PRICE: i128 = 200_000;
/// A halt that is longer than the waiting time of [`await_backlog`].
const HALT: Duration = Duration::from_secs(70);

#[tokio::test(flavor = "multi_thread")]
async fn slow_no_party_gains_by_a_known_attack() -> eyre::Result<()> {
    Steps::in_directory(async |root, steps| {
        let (cluster, market) = Market::start(root).await?;
        let market = &market;
        let alter = |genuine: &Value, cold: &Value| Some(with(genuine.clone(), json!({ "payload": cold["payload"] })));
        let invent =
            |_: &Value, cold: &Value| serde_json::from_slice(&hex::decode(cold["payload"].as_str()?).ok()?).ok();
        tokio::join!(
            steps.run("the supplier denies the breach and erases it", deny(market)),
            steps.run("the supplier drops the breach", forge(market, |_, _| None)),
            steps.run("the supplier alters the breach", forge(market, alter)),
            steps.run("the supplier invents unsigned readings", forge(market, invent)),
            steps.run("the supplier commits to a batch that no one gets", withhold(market)),
        );
        steps.run("the customer revokes the terms, which loop", Box::pin(looping(market, 1))).await;
        steps.run("the chain halts across the deadline", Box::pin(halt(market, &cluster))).await;
        steps.run("looping terms delay no other agreement", Box::pin(looping(market, 4_000))).await;
        Ok(())
    })
    .await
}

/// The control admits the breach.
async fn deny(market: &Market) -> eyre::Result<()> {
    let Market { south, retailer, .. } = market;
    let truck = market.device(south, Private).await?;
    truck.report(&readings()).await?;
    let admitted = Deal::agree([south, retailer], closing(truck.shipment("2000.00"))).await?;
    let denied = Deal::agree([south, retailer], closing(truck.shipment("2000.00"))).await?;
    let erased = south.run(&format!("private erase {} --yes", truck.id)).await?;
    ensure!(erased.contains("pending"), "{erased}");
    ensure!(erased.matches("UTC, until its last period is settled").count() == 2, "{erased}");
    admitted.answer(south, 0, None).await?;
    denied.answer(south, 0, Some(PRICE)).await?;
    admitted.expect(&[FREIGHT], Decider::Parties).await?;
    denied.expect(&[FREIGHT], Decider::Arbiter).await
}

/// Replaces each warm message by what `change` makes of it and of a cold one.
async fn forge(market: &Market, change: fn(&Value, &Value) -> Option<Value>) -> eyre::Result<()> {
    let Market { south, retailer, .. } = market;
    let truck = market.device(south, Private).await?;
    let rows = readings();
    let cold = truck.messages(&Vec::from_iter(rows[WARM].iter().map(|row| Row { celsius: 5, ..*row }))).await?;
    let mut bodies = truck.messages(&rows[..WARM.start]).await?;
    bodies.extend(truck.messages(&rows[WARM]).await?.iter().zip(&cold).filter_map(|(warm, cold)| change(warm, cold)));
    truck.publish(&bodies).await?;
    truck.report(&rows[WARM.end..]).await?;
    let deal = Deal::agree([south, retailer], closing(truck.shipment("2000.00"))).await?;
    deal.answer(south, 0, Some(PRICE)).await?;
    deal.expect_held(FREIGHT).await.map(drop)
}

/// The customer abstains, and the arbiter rules with the readings that it has.
async fn withhold(market: &Market) -> eyre::Result<()> {
    let Market { south, retailer, .. } = market;
    let truck = market.device(south, Private).await?;
    truck.report(&readings()).await?;
    let stream = truck.thing;
    let root = B256::repeat_byte(7);
    let time_ms = truck.start * 1_000;
    let assign = IThings::assignGatewaysCall { thing: stream, gateways: vec![south.address()] };
    south.send(THINGS_ADDRESS, &assign, U256::ZERO).await?;
    let commit = IPrivateStreams::commitCall { stream, sequence: 1, root, count: 1, firstMs: time_ms, lastMs: time_ms };
    south.send(THINGS_ADDRESS, &commit, U256::ZERO).await?;
    let file = with(closing(truck.shipment("2000.00")), json!({ "responseTime": "10s" }));
    let deal = Deal::agree([south, retailer], file).await?;
    deal.expect(&[FREIGHT], Decider::Arbiter).await?;
    ensure!(deal.events::<Stated>().await?.is_empty(), "the customer has stated without a committed batch");
    Ok(())
}

/// Both parties sign terms that loop in each item, without a review.
async fn looping(market: &Market, items: usize) -> eyre::Result<()> {
    const LOOP: [u8; 3] = hex!("5b 5f 56");
    let Market { north, south, .. } = market;
    let truck = market.device(north, Public).await?;
    truck.report(&readings()).await?;
    let terms = south.deploy(&format!("62{}5f526003601df3", hex::encode(LOOP)), Vec::new()).await?;
    let file = closing(truck.shipment("2000.00"));
    let many = with(file.clone(), json!({ "items": vec![json!({}); items], "rulingTime": "1s" }));
    let change = |offer: &mut Offer| (offer.terms, offer.termsHash) = (terms, keccak256(LOOP));
    let deal = Deal::offer_changed([north, south], many, change).await?;
    deal.accept_unread().await?;
    if items == 1 {
        let revoke = |account| IGovernance::revokeAccountCall { account };
        south.send(GOVERNANCE_ADDRESS, &revoke(terms), U256::ZERO).await?;
        ensure!(south.send(GOVERNANCE_ADDRESS, &revoke(AGREEMENTS_ADDRESS), U256::ZERO).await.is_err());
        deal.answer(south, 0, Some(0)).await?;
        deal.expect_held(PRICE).await?;
        // No one divides the held freight, and the carrier bears the gaps.
        return deal.expect(&[0], Decider::Timeout).await;
    }
    let other = Deal::agree([north, south], file).await?;
    other.answer(south, 0, None).await?;
    other.expect(&[FREIGHT], Decider::Parties).await?;
    ensure!(deal.events::<Stated>().await?.is_empty(), "the other agreement has waited for the loops");
    Ok(())
}

/// Returns a public and a private shipment without readings, whose waiting times have just started.
async fn await_backlog(market: &Market) -> eyre::Result<Vec<(Device<'_>, Deal<'_>)>> {
    let mut trips = Vec::new();
    for visibility in [Public, Private] {
        let truck = market.device(&market.north, visibility).await?;
        let file = with(truck.shipment("2000.00"), json!({ "waitingTime": "40s", "responseTime": "10s" }));
        trips.push((truck, Deal::offer_changed([&market.north, &market.south], file, |_| {}).await?));
    }
    for (_, deal) in &trips {
        deal.accept_unread().await?;
    }
    trips[0].1.wait_for_stage(0, Stage::Open).await?;
    Ok(trips)
}

async fn deliver_backlog(trips: &[(Device<'_>, Deal<'_>)]) -> eyre::Result<()> {
    for (truck, _) in trips {
        truck.report(&readings()).await?;
    }
    for (_, deal) in trips {
        deal.wait_for_stage(0, Stage::Closed).await?;
        deal.expect(&[FREIGHT], Decider::Arbiter).await?;
    }
    Ok(())
}

/// The whole backlog arrives several blocks after the halt.
async fn halt(market: &Market, cluster: &LocalCluster) -> eyre::Result<()> {
    let trips = await_backlog(market).await?;
    let stopped =
        [market.south.index, market.auditor.index].map(|index| Pid::from_raw(cluster.node(index).pid().cast_signed()));
    let signal = |signal| stopped.into_iter().flatten().try_for_each(|pid| kill_process(pid, signal));
    signal(Signal::STOP)?;
    tokio::time::sleep(HALT).await;
    let height = market.north.height().await?;
    signal(Signal::CONT)?;
    cluster.node(market.north.index).wait_for_height(height + 5, HALT).await?;
    deliver_backlog(&trips).await
}

/// South outbids north's gateway for all gas of 200 blocks, which take longer than the waiting time.
#[tokio::test(flavor = "multi_thread")]
async fn slow_a_customer_gains_nothing_by_filling_blocks() -> eyre::Result<()> {
    const PER_BLOCK: u64 = 20;
    Steps::in_directory(async |root, _| {
        let (cluster, market) = Market::start(root).await?;
        let rpc = &market.south.rpc;
        let key = market.south.voter()?;
        let first = rpc.call("eth_getTransactionCount", json!([key.address(), "latest"])).await?;
        let first: u64 = parse_quantity(&first)?.to();
        let latest = async || rpc.call("eth_getBlockByNumber", json!(["latest", false])).await;
        let gas = parse_quantity(&latest().await?["gasLimit"])?.to::<u64>() / PER_BLOCK;
        let burn = async |nonce: u64| {
            // An invalid instruction uses all gas.
            let code = Bytes::from_static(&[0xfe]);
            let (_, raw) = sign(&key, DEV_CHAIN_ID, nonce, TxKind::Create, U256::ZERO, code, gas, Fees::default());
            rpc.call("eth_sendRawTransaction", json!([raw])).await
        };
        for nonce in first + 1..first + 200 * PER_BLOCK {
            burn(nonce).await?;
        }
        let trips = await_backlog(&market).await?;
        burn(first).await?;
        cluster.node(market.north.index).wait_for_height(market.south.height().await? + 8, HALT).await?;
        let used = parse_quantity(&latest().await?["gasUsed"])?;
        ensure!(used >= U256::from(gas * PER_BLOCK / 2), "the flood has not started");
        deliver_backlog(&trips).await
    })
    .await
}
