//! Agreements that end early, never start, lose their source or get a new source or arbiter.
use super::{
    deal::{Deal, with},
    market::{HOUR, Market, Row, Visibility::*},
    templates::{ENERGY, FREIGHT, closing, readings},
};
use crate::private::network::now;
use alloy_primitives::U256;
use eyre::ensure;
use pervade_contracts::agreements::{
    AGREEMENTS_ADDRESS, Decider,
    IAgreements::{StageStarted, Stated, consentCall, creditOfCall},
    Phase, Stage,
};
use pervade_tests::gateway::{AccountClient, gateway_key};
use serde_json::json;

pub async fn early_end(market: &Market) -> eyre::Result<()> {
    let mut truck = market.device(&market.north, Private).await?;
    let rows = readings();
    truck.start = now() - 5 * HOUR as u64;
    truck.report(&rows[..30]).await?;
    let payee = alloy_primitives::Address::new(rand::random());
    let escrow = json!({ "period": "24h", "currency": "ether", "items": [{ "payee": payee }] });
    let deal = Deal::agree(market.honest(), with(truck.shipment("2"), escrow)).await?;
    truck.report(&rows[30..]).await?;
    let wei = FREIGHT * 10_i128.pow(13);
    deal.expect(&[wei], Decider::Parties).await?;
    let credit = creditOfCall { account: payee, token: Default::default() };
    ensure!(market.retailer.view(AGREEMENTS_ADDRESS, &credit).await?.to::<i128>() == wei, "the payee has no credit");
    ensure!(deal.events::<StageStarted>().await?.is_empty(), "an early end needs no deadline");
    Ok(())
}

/// The control is the same offer with the validators as the arbiter.
pub async fn no_consent(market: &Market) -> eyre::Result<()> {
    let truck = market.device(&market.north, Public).await?;
    truck.report(&readings()).await?;
    let file = with(truck.shipment("2"), json!({ "currency": "ether" }));
    let unaccepted = Deal::offer_changed(market.honest(), file.clone(), |_| {}).await?;
    let unjudged =
        Deal::agree(market.honest(), with(file.clone(), json!({ "arbiter": market.south.address() }))).await?;
    Deal::agree(market.honest(), file).await?.expect(&[FREIGHT * 10_i128.pow(13)], Decider::Parties).await?;
    ensure!(unjudged.state().await?.customerBalance == 2 * 10_u128.pow(18), "the customer has not funded the offer");
    for deal in [unaccepted, unjudged] {
        ensure!(deal.state().await?.phase == Phase::Offered && deal.events::<Stated>().await?.is_empty());
        deal.act(&market.north, json!({ "kind": "decline" })).await?;
        let state = deal.state().await?;
        ensure!((state.phase, state.customerBalance) == (Phase::Canceled, 0), "{state:?}");
    }
    Ok(())
}

/// South relays an unsigned logger for the other two, and stops after the first 30 minutes.
pub async fn neutral_source(market: &Market) -> eyre::Result<()> {
    let logger = market.device(&market.south, Unsigned).await?;
    let rows = readings();
    logger.report(&rows[..11]).await?;
    market.north.catch_up_with(&market.south).await?;
    let file = logger.shipment("2000.00");
    let ruled = Deal::agree(market.honest(), closing(file.clone())).await?;
    let lapsed = Deal::agree(market.honest(), with(closing(file.clone()), json!({ "rulingTime": "1s" }))).await?;
    let recovered = Deal::agree(market.honest(), file).await?;
    // The load may have frozen, so the whole freight is held.
    ruled.expect_held(FREIGHT).await?;
    ruled.act(&market.auditor, json!({ "kind": "share", "period": 0, "shares": ["70%"] })).await?;
    ruled.expect(&[140_000], Decider::Referee).await?;
    // The carrier has the load, so it bears the gap.
    lapsed.expect(&[0], Decider::Timeout).await?;
    recovered.wait_for_stage(0, Stage::Open).await?;
    logger.report(&rows[11..]).await?;
    recovered.expect(&[FREIGHT], Decider::Parties).await
}

/// Until both parties declare the new key, its readings do not count.
pub async fn new_key(market: &Market) -> eyre::Result<()> {
    let mut truck = market.device(&market.north, Public).await?;
    let rows = readings();
    let rows = Vec::from_iter(rows.into_iter().map(|row| Row { celsius: 5, ..row }));
    truck.report(&rows[..11]).await?;
    let deal = Deal::agree(market.honest(), truck.shipment("2000.00")).await?;
    let undeclared = Deal::offer_changed(market.honest(), closing(truck.shipment("2000.00")), |_| {}).await?;
    truck.rotate_key().await?;
    truck.report(&rows[11..]).await?;
    undeclared.accept_unread().await?;
    let replace = [0, 1].map(|source| json!({ "source": source, "to": { "device": truck.id } }));
    deal.amend(json!({ "from": truck.time(1_900), "replace": replace })).await?;
    undeclared.expect_held(200_000).await?;
    deal.expect(&[200_000], Decider::Parties).await
}

/// A meter that shows 55,400 Wh is replaced in the second period by one that shows 400 Wh.
pub async fn new_meter(market: &Market) -> eyre::Result<()> {
    let old = market.device(&market.north, Public).await?;
    let mut new = market.device(&market.north, Public).await?;
    let rows = readings();
    new.start = old.start;
    old.report(&rows[..34]).await?;
    new.report(&Vec::from_iter(rows[35..].iter().map(|row| Row { watt_hours: row.watt_hours - 55_000, ..*row })))
        .await?;
    let deal = Deal::agree(market.honest(), old.supply()).await?;
    deal.wait_for_stage(1, Stage::Open).await?;
    let exchange = json!({ "to": { "device": new.id }, "lastValue": "55400", "firstValue": "400" });
    deal.amend(json!({ "from": old.time(rows[34].second), "replace": [exchange] })).await?;
    deal.expect(&ENERGY, Decider::Parties).await
}

/// South denies the freight and keeps the arbiter away. The new arbiter's node has neither the items nor the readings.
pub async fn new_arbiter(market: &Market) -> eyre::Result<()> {
    let Market { north, south, auditor, .. } = market;
    let truck = market.device(north, Private).await?;
    truck.report(&readings()).await?;
    // This account belongs to south, and has no agent.
    let absent = gateway_key(3);
    let file = with(closing(truck.shipment("2000.00")), json!({ "arbiter": absent.address() }));
    let deal = Deal::agree([north, south], file).await?;
    let consent = consentCall { offer: deal.offer.clone(), reviewed: Default::default() };
    AccountClient::new(south.rpc.url(), absent).await?.call(AGREEMENTS_ADDRESS, &consent, U256::ZERO).await?;
    deal.answer(south, 0, Some(0)).await?;
    deal.wait_for_stage(0, Stage::Disputed).await?;

    north.catch_up_with(south).await?;
    deal.propose(json!({ "arbiter": auditor.address() })).await?;
    south.catch_up_with(north).await?;
    ensure!(deal.state().await?.version == 0, "one party alone has replaced the arbiter of a private agreement");
    auditor.catch_up_with(north).await?;
    deal.sign_as(auditor).await?;
    deal.expect(&[FREIGHT], Decider::Arbiter).await
}
