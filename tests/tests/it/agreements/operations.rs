//! Agreements on a development node, and on nodes that prune, crash, join from a snapshot or have a damaged index.
use super::{
    deal::{Deal, eventually, invoiced, with},
    market::{HOUR, Market, Row, Visibility::*, prepare},
    templates::{ENERGY, FREIGHT, closing, readings},
};
use crate::private::{
    Steps,
    network::{CALL_TIME, Member, now},
};
use alloy_primitives::{B256, Bytes, U256};
use eyre::{ContextCompat, ensure};
use pervade_contracts::agreements::{
    AGREEMENTS_ADDRESS, Decider,
    IAgreements::{Ruled, Settled, Stated, stateCall},
    Phase, Stage, Statement,
};
use pervade_rpc_types::EventPage;
use pervade_tests::{
    cluster::LocalCluster,
    gateway::wait_until,
    harness::{Change, NodeOptions, RunningNode, parse_quantity},
};
use rocksdb::{DB, Options};
use serde_json::{Value, json};
use std::{collections::BTreeSet, fs, path::Path, process::Command, time::Duration};

const SYNC_MAX: Duration = Duration::from_secs(120);
const PRUNING: [&str; 3] = ["--gcmode=full", "--history.blocks=16", "--history.chain=16"];

async fn metric(node: &RunningNode, name: &str) -> eyre::Result<f64> {
    let url = format!("http://127.0.0.1:{}/metrics", node.metrics_port().wrap_err("no metrics")?);
    let text = reqwest::get(url).await?.text().await?;
    Ok(text.lines().find_map(|line| line.strip_prefix(name)).wrap_err(name.to_owned())?.trim().parse()?)
}

pub async fn wait_for_metric(node: &RunningNode, name: &str, expected: f64) -> eyre::Result<()> {
    eventually(async || {
        let value = metric(node, name).await?;
        ensure!(value == expected, "{name} is {value}");
        Ok(())
    })
    .await
}

async fn oldest_block(node: &RunningNode) -> eyre::Result<u64> {
    let capabilities = node.rpc.call("eth_capabilities", json!([])).await?;
    Ok(parse_quantity(&capabilities["receipts"]["oldestBlock"])?.to())
}

async fn has_pending(node: &RunningNode) -> eyre::Result<bool> {
    Ok(node.rpc.call("txpool_status", json!([])).await?["pending"] != "0x0")
}

/// Runs `work` while a development node includes its transactions, whatever its period.
async fn while_mining<T>(node: &RunningNode, work: impl Future<Output = eyre::Result<T>>) -> eyre::Result<T> {
    let mine = async {
        loop {
            tokio::time::sleep(Duration::from_millis(100)).await;
            if has_pending(node).await? {
                node.rpc.call("evm_mine", json!([])).await?;
            }
        }
    };
    tokio::select! {
        result = work => result,
        result = mine => result,
    }
}

fn node_options(root: &Path, settings: &[&str]) -> NodeOptions {
    let options = NodeOptions::dev(&root.join("data")).arg("--gateway").arg(root.join("gateway.toml"));
    let options = options.arg("--metrics=127.0.0.1:0").arg(CALL_TIME);
    settings.iter().fold(options, |options, it| options.arg(it))
}

pub async fn start_node(root: &Path, settings: &[&str]) -> eyre::Result<(RunningNode, Market)> {
    let (broker, config) = prepare(root)?;
    fs::write(root.join("gateway.toml"), config)?;
    let node = RunningNode::start(&node_options(root, settings)).await?;
    let member = |index| Member::of_development_node(root, &node, index);
    let market = Box::pin(Market::new(broker, [member(0)?, member(1)?, member(2)?, member(3)?]));
    let market = while_mining(&node, market).await?;
    Ok((node, market))
}

async fn start_pruning_node(root: &Path) -> eyre::Result<(RunningNode, Market)> {
    start_node(root, &PRUNING).await
}

/// Returns what a member's node has of a settled first period: the stages, the bill, the invoice and the proof.
async fn documents(member: &Member, agreement: u64) -> eyre::Result<[Value; 4]> {
    let call = async |method, request: Value| member.rpc.call(method, json!([request])).await;
    let query = json!({ "agreement": agreement, "period": 0 });
    Ok([
        call("pervade_getAgreement", json!({ "agreement": agreement })).await?["periods"].take(),
        call("pervade_getAgreementBill", query.clone()).await?["amounts"].take(),
        call("pervade_getInvoice", query.clone()).await?,
        call("pervade_getAgreementProof", query).await?,
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn long_readings_cause_no_bills_while_a_statement_awaits_its_answer() -> eyre::Result<()> {
    Steps::in_directory(async |root, _| {
        let (node, market) = start_pruning_node(root).await?;
        let truck = market.device(&market.north, Private).await?;
        let rows = readings();
        let (trip, later) = rows.split_at(rows.len() - 8);
        truck.report(trip).await?;
        // The customer has no agent.
        let offer = with(truck.shipment("2000.00"), json!({ "responseTime": "1s" }));
        let deal = Deal::agree([&market.north, &market.south], offer).await?;
        deal.wait_for(|it: &Stated| !it.statement.isHeld).await?;
        let evaluations = metric(&node, "pervade_agreements_evaluations_total").await?;
        for row in later.chunks(1) {
            truck.report(row).await?;
        }
        // One turn may have started before the statement's block.
        let more = metric(&node, "pervade_agreements_evaluations_total").await? - evaluations;
        ensure!(more <= 1.0, "the readings have caused {more} evaluations");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_an_agent_joins_a_true_statement_from_a_later_block() -> eyre::Result<()> {
    Steps::in_directory(async |root, _| {
        let (node, market) = start_node(root, &[]).await?;
        let meter = market.device(&market.north, Public).await?;
        let row = |it: i64| Row { sequence: it as u64, second: 900 * it, watt_hours: 1_000 * it, ..Row::default() };
        let registers = json!([{ "counter": { "maxPerHour": "43" }, "prices": [{ "value": "0.30" }] }]);
        let file = meter.offer("metered", &["energy"], json!({ "registers": registers }));
        let file = invoiced(with(file, json!({ "responseTime": "1s" })));

        // The period ends with the reading 16. Each later one changes the root of the bills, but not their amount.
        meter.report(&Vec::from_iter((0..=17).map(row))).await?;
        let deal = Deal::agree([&market.north, &market.south], file.clone()).await?;
        let own = deal.wait_for(|_: &Stated| true).await?;
        // The customer has no agent, so it takes its statement from an agreement with the same item.
        meter.report(&[row(18)]).await?;
        let twin = Deal::agree(market.honest(), file).await?;
        let Stated { statement, basis, .. } = twin.wait_for(|_: &Stated| true).await?;
        ensure!(statement.bills != own.statement.bills, "the reading has changed nothing");
        meter.report(&[row(19)]).await?;

        let state = async |statement: Statement| {
            let party = market.south.address();
            let offer = deal.offer.clone();
            let call = stateCall { offer, period: 0, party, stage: Stage::Open, statement, basis: basis.clone() };
            market.south.send(AGREEMENTS_ADDRESS, &call, U256::ZERO).await
        };
        twin.amounts().await?;
        let evaluations = metric(&node, "pervade_agreements_evaluations_total").await?;
        state(Statement { bills: B256::repeat_byte(1), ..statement.clone() }).await?;
        // The agent bills at its newest block, and then at that of the false statement.
        eventually(async || {
            let count = metric(&node, "pervade_agreements_evaluations_total").await?;
            ensure!(count >= evaluations + 2.0, "the agent has not checked the statement");
            Ok(())
        })
        .await?;
        state(statement.clone()).await?;

        deal.expect(&[480], Decider::Parties).await?;
        let last = deal.events::<Stated>().await?.pop().wrap_err("no statement")?;
        ensure!((last.account, last.statement) == (market.north.address(), statement), "another statement has won");
        documents(&market.north, deal.id).await.map(drop)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_period_is_billed_once_while_its_statement_waits_for_a_block() -> eyre::Result<()> {
    Steps::in_directory(async |root, _| {
        let (node, market) = start_node(root, &["--dev.period=1h"]).await?;
        let offer = async {
            let truck = market.device(&market.north, Private).await?;
            truck.report(&readings()).await?;
            Deal::offer_changed(market.honest(), truck.shipment("2000.00"), |_| {}).await
        };
        let deal = while_mining(&node, Box::pin(offer)).await?;
        // Quick blocks take the chain's time ahead, and the agent would wait for that time.
        let head = node.rpc.call("eth_getBlockByNumber", json!(["latest", false])).await?;
        let lead = parse_quantity(&head["timestamp"])?.to::<u64>().saturating_sub(now());
        tokio::time::sleep(Duration::from_secs(lead)).await;
        // No block follows the one with the acceptance.
        let mine = eventually(async || {
            let state = deal.state().await?;
            if state.phase == Phase::Offered && has_pending(&node).await? {
                node.rpc.call("evm_mine", json!([])).await?;
            }
            ensure!(state.phase == Phase::Active, "the agreement is not in force");
            Ok(())
        });
        tokio::try_join!(deal.accept_unread(), mine)?;
        let evaluations = eventually(async || {
            ensure!(has_pending(&node).await?, "the agent has sent no statement");
            metric(&node, "pervade_agreements_evaluations_total").await
        })
        .await?;
        // The first turn may have missed readings, so another one follows within a second.
        tokio::time::sleep(Duration::from_secs(4)).await;
        let more = metric(&node, "pervade_agreements_evaluations_total").await? - evaluations;
        ensure!(more == 0.0, "the agent has billed the period {more} more times");
        while_mining(&node, deal.wait_for(|it: &Stated| !it.statement.isHeld)).await.map(drop)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_development_node_settles_prunes_only_afterward_and_keeps_its_invoices() -> eyre::Result<()> {
    Steps::in_directory(async |root, _| {
        let (node, market) = start_pruning_node(root).await?;

        // This period ends while the chain is idle, and its counter has no reading after the end.
        let mut meter = market.device(&market.north, Private).await?;
        let rows = readings();
        meter.start = now() + 8 - 4 * HOUR as u64;
        let cover = json!({ "sumInsured": "100.00", "strike": "20", "exit": "40", "unit": "mm" });
        // With so many readings, the agent bills it in a slow lane.
        let settings = json!({ "responseTime": "1s", "maxReadings": 60_000 });
        let flood = with(meter.offer("index-insurance", &["rain"], cover), settings);
        meter.report(&rows[..52]).await?;
        Deal::agree(market.honest(), flood).await?.expect(&[10_000], Decider::Parties).await?;

        let truck = market.device(&market.north, Public).await?;
        truck.report(&rows[..11]).await?;
        let deal = Deal::agree(market.honest(), invoiced(truck.shipment("2000.00"))).await?;
        deal.wait_for_stage(0, Stage::Open).await?;
        wait_for_metric(&node, r#"pervade_agreements_at_risk{reason="readings"}"#, 1.0).await?;
        wait_for_metric(&node, r#"pervade_agreements_held_amount{currency="EUR"}"#, 200_000.0).await?;
        let evaluations = metric(&node, "pervade_agreements_evaluations_total").await?;
        for _ in 0..350 {
            node.rpc.call("evm_mine", json!([])).await?;
        }
        let more = metric(&node, "pervade_agreements_evaluations_total").await? - evaluations;
        ensure!(more <= 1.0, "empty blocks have caused {more} evaluations");
        ensure!(oldest_block(&node).await? <= 1, "the node has pruned the evidence");
        truck.report(&rows[11..]).await?;
        deal.expect(&[FREIGHT], Decider::Parties).await?;
        wait_for_metric(&node, "pervade_agreements_open", 0.0).await?;
        for _ in 0..350 {
            node.rpc.call("evm_mine", json!([])).await?;
        }
        ensure!(oldest_block(&node).await? <= 1, "the node has left no time for the invoice");
        node.rpc.call("evm_increaseTime", json!([20 * 24 * HOUR])).await?;
        deal.act(market.honest()[0], json!({ "kind": "recordPayment" })).await?;
        deal.amend(json!({ "corrects": 0, "amount": "-10.00" })).await?;
        // The note and the correction give the agreement further turns, which store their logs.
        tokio::time::sleep(Duration::from_secs(2)).await;
        let before = documents(&market.north, deal.id).await?;
        let refuses_for_pruned_blocks = async || {
            let parties = json!({ "supplier": market.north.address(), "customer": market.retailer.address() });
            let draft = json!([{ "offer": with(truck.supply(), parties), "account": market.north.address() }]);
            let review = market.north.rpc.call("pervade_draftAgreement", draft).await?;
            let first = &review["findings"][0];
            eyre::Ok(first["severity"] == "error" && first["message"].to_string().contains("this node has pruned"))
        };
        ensure!(!refuses_for_pruned_blocks().await?, "the review refuses although the node has all blocks");

        let records = root.join("data/agreements");
        let backup = root.join("records");
        // The lock keeps the node from writing its database meanwhile.
        let copied = Command::new("flock").arg(&records).args(["cp", "-a"]).arg(&records).arg(&backup).status()?;
        ensure!(copied.success(), "no backup");
        deal.act(market.honest()[1], json!({ "kind": "recordPayment" })).await?;

        let last = market.north.height().await?;
        node.rpc.call("evm_increaseTime", json!([11 * 24 * HOUR])).await?;
        eventually(async || {
            for _ in 0..50 {
                node.rpc.call("evm_mine", json!([])).await?;
            }
            ensure!(oldest_block(&node).await? > last, "pruning has not passed the agreement");
            Ok(())
        })
        .await?;
        // The restart empties the caches.
        let ports = node.ports;
        node.stop().await?;
        let mut node = RunningNode::start_at(&node_options(root, &PRUNING), ports).await?;
        let after = documents(&market.north, deal.id).await?;
        ensure!(after == before && after[0][0]["isPaid"] == true, "{after:?} instead of {before:?}");
        ensure!(refuses_for_pruned_blocks().await?, "the review allows the offer although the first bill lacks blocks");

        // All of the truck's readings are pruned, but it may have more in transit, so new gateways need a handover.
        let url = truck.id.replace("urn:example:", &format!("mqtt://127.0.0.1:{}/", market.broker.port));
        let add = format!("thing add {} --mqtt {url} --mapping station.mapping.json --no-check", truck.id);
        let gateway = market.south.address();
        market.north.fails(&format!("{add} --gateway {gateway}"), "does not report to this node").await?;

        // The backup lacks the note of the refund. Without any records, the node cannot even read its agreements.
        let lack = "this node lacks the blocks before";
        ensure!(!market.north.read("status").await?.contains(lack), "a healthy node reports a problem");
        for (backup, id) in [(Some(backup), deal.id), (None, 1)] {
            node.stop().await?;
            fs::remove_dir_all(&records)?;
            backup.map(|backup| fs::rename(backup, &records)).transpose()?;
            node = RunningNode::start_at(&node_options(root, &PRUNING), ports).await?;
            market.north.wait_for_output("status", |text| text.contains(&format!("agreement {id}: {lack}"))).await?;
        }
        wait_for_metric(&node, "pervade_agreements_failing", 1.0).await?;
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_bill_that_ends_days_after_a_meters_last_reading_raises_an_alert() -> eyre::Result<()> {
    Steps::in_directory(async |root, _| {
        let (node, market) = start_node(root, &[]).await?;
        // The readings cover the first four hours, and the second period has just begun.
        for (hours, alerts) in [(50, 0.0), (56, 1.0)] {
            let mut meter = market.device(&market.north, Private).await?;
            meter.start = now() - (hours + 1) * HOUR as u64;
            meter.report(&readings()).await?;
            let registers = json!([{ "counter": { "maxPerHour": "43" }, "prices": [{ "value": "0.30" }] }]);
            let file = meter.offer("metered", &["energy"], json!({ "registers": registers }));
            let file = with(file, json!({ "period": format!("{hours}h"), "periods": 2, "responseTime": "1s" }));
            Deal::agree(market.honest(), file).await?.wait_for(|_: &Settled| true).await?;
            // The agent updates its metrics every second.
            tokio::time::sleep(Duration::from_secs(2)).await;
            wait_for_metric(&node, r#"pervade_agreements_at_risk{reason="silence"}"#, alerts).await?;
        }
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_agreements_survive_crashes_new_validators_and_a_damaged_index() -> eyre::Result<()> {
    Steps::in_directory(async |root, steps| {
        let (mut cluster, market) = Market::start(root).await?;
        steps.run("the carrier's node is down, and then delivers", Box::pin(outage(&market, &mut cluster))).await;
        steps.run("a new validator rules", Box::pin(new_validator(&market, &mut cluster))).await;
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_agreements_survive_a_restore_from_a_snapshot_and_a_halt() -> eyre::Result<()> {
    Steps::in_directory(async |root, steps| {
        let (mut cluster, market) = Market::start(root).await?;
        steps.run("a customer restores a pruning node", Box::pin(restore(&market, &mut cluster))).await;
        steps.run("it loses its records too", Box::pin(start_without_records(&market, &mut cluster))).await;
        steps.run("the chain halts across a period's end", Box::pin(halt(&market, &mut cluster))).await;
        Ok(())
    })
    .await
}

/// Replaces the retailer's node with its backup, and lets it start from a snapshot.
async fn restore_from_snapshot(market: &Market, cluster: &mut LocalCluster, loses_records: bool) -> eyre::Result<()> {
    let Market { north, retailer, .. } = market;
    cluster.kill(retailer.index)?;
    fs::remove_dir_all(&retailer.dir)?;
    north.read(&format!("restore backup --dir node2 --yes --backup-key keys/{}/backup-key.txt", retailer.name)).await?;
    if loses_records {
        fs::remove_dir_all(retailer.dir.join("data/agreements"))?;
    }
    cluster.environment = vec![("PERVADE_SYNCMODE", "snap".into()), ("PERVADE_HISTORY_CHAIN", "16".into())];
    cluster.restart_in_place(retailer.index).await?;
    cluster.environment.clear();
    cluster.catch_up(retailer.index, SYNC_MAX).await?;
    ensure!(cluster.node(retailer.index).log().contains("snapshot download complete"), "the node has all blocks");
    Ok(())
}

/// No agreement is in force, so only a pending offer and the ended agreements make the node download blocks.
async fn start_without_records(market: &Market, cluster: &mut LocalCluster) -> eyre::Result<()> {
    let Market { north, retailer, .. } = market;
    let rows = readings();
    let truck = market.device(north, Private).await?;
    truck.report(&rows).await?;
    let ended = Deal::agree(market.honest(), invoiced(truck.shipment("2000.00"))).await?;
    ended.expect(&[FREIGHT], Decider::Parties).await?;
    ended.act(north, json!({ "kind": "recordPayment" })).await?;
    let pending = Deal::offer_changed(market.honest(), truck.shipment("2000.00"), |_| {}).await?;

    restore_from_snapshot(market, cluster, true).await?;
    let [periods, _, invoice, proof] = documents(north, ended.id).await?;
    let query = json!([{ "agreement": ended.id, "period": 0 }]);
    let found = eventually(async || Ok(retailer.rpc.call("pervade_getInvoice", query.clone()).await?)).await?;
    ensure!(found == invoice, "{found} instead of {invoice}");
    // Its right to the private batches has ended with the agreement, so the supplier's node sends the bill's readings.
    let found = eventually(async || Ok(retailer.rpc.call("pervade_getAgreementProof", query.clone()).await?)).await?;
    ensure!(found["bill"]["evidence"] == proof["bill"]["evidence"], "{found} instead of {proof}");
    let found = retailer.rpc.call("pervade_getAgreement", json!([{ "agreement": ended.id }])).await?;
    ensure!(found["periods"] == periods && periods[0]["isPaid"] == true, "{found} instead of {periods}");
    pending.accept().await?;
    pending.expect(&[FREIGHT], Decider::Parties).await?;
    wait_for_metric(cluster.node(retailer.index), "pervade_agreements_failing", 0.0).await
}

/// One agreement ends before the backup, one starts and ends after it, and one is open at the restore.
async fn restore(market: &Market, cluster: &mut LocalCluster) -> eyre::Result<()> {
    let Market { north, retailer, .. } = market;
    let rows = readings();
    let truck = market.device(north, Public).await?;
    let meter = market.device(north, Public).await?;
    truck.report(&rows).await?;
    meter.report(&rows[..34]).await?;
    let early = Deal::agree(market.honest(), invoiced(truck.shipment("2000.00"))).await?;
    early.expect(&[FREIGHT], Decider::Parties).await?;
    wait_for_metric(cluster.node(retailer.index), "pervade_agreements_open", 0.0).await?;
    retailer.read("backup backup --dir node2").await?;
    let late = Deal::agree(market.honest(), invoiced(truck.shipment("2000.00"))).await?;
    let open = Deal::agree(market.honest(), meter.supply()).await?;
    late.expect(&[FREIGHT], Decider::Parties).await?;
    open.wait_for_stage(1, Stage::Open).await?;

    restore_from_snapshot(market, cluster, false).await?;

    for deal in [early, late] {
        // Each node has its own certificates in a proof.
        let [expected @ .., _] = documents(north, deal.id).await?;
        let [found @ .., _] = eventually(async || documents(retailer, deal.id).await).await?;
        ensure!(found == expected, "agreement {}: {found:?} instead of {expected:?}", deal.id);
    }
    meter.report(&rows[34..]).await?;
    eventually(async || open.expect(&ENERGY, Decider::Parties).await).await?;
    wait_for_metric(cluster.node(retailer.index), "pervade_agreements_failing", 0.0).await
}

/// A meter's backlog arrives some blocks after a halt that has outlasted the response time.
async fn halt(market: &Market, cluster: &mut LocalCluster) -> eyre::Result<()> {
    let Market { north, south, auditor, .. } = market;
    let rows = readings();
    let mut meter = market.device(north, Public).await?;
    let end = now() + 25;
    meter.start = end - 4 * HOUR as u64;
    // The backlog has the second half of the period.
    let (early, backlog) = rows[..52].split_at(28);
    meter.report(early).await?;
    let registers = json!([{ "counter": { "maxPerHour": "43" }, "prices": [{ "value": "0.30" }] }]);
    let file = meter.offer("metered", &["energy"], json!({ "registers": registers }));
    let deal = Deal::agree(market.honest(), with(file, json!({ "periods": 2, "responseTime": "2s" }))).await?;
    for member in [south, auditor] {
        cluster.stop(member.index).await?;
    }
    ensure!(now() < end, "the period has ended before the halt");
    // The halt must be long enough for its recovery to cover the delivery.
    tokio::time::sleep(Duration::from_secs((end + 5).saturating_sub(now()).max(25))).await;
    let height = north.height().await?;
    for member in [south, auditor] {
        cluster.restart_in_place(member.index).await?;
    }
    cluster.node(north.index).wait_for_height(height + 3, SYNC_MAX).await?;
    meter.report(backlog).await?;

    let billed_until = deal.wait_for(|_: &Stated| true).await?.statement.billedUntil;
    ensure!(billed_until > end - HOUR as u64, "the first statement ends {} s before the period", end - billed_until);
    Ok(())
}

/// Reads a node's feed as a sink does, from block `next` until after `last`, and counts its private values.
async fn count_values(member: &Member, mut next: u64, last: u64) -> eyre::Result<usize> {
    let mut delivered = 0;
    wait_until("the feed to pass the batches", async || {
        let filter = json!([{ "kinds": ["reading"], "private": true, "fromBlock": format!("{next:#x}") }]);
        // A node refuses private readings until it has caught up.
        let Ok(page) = member.rpc.call("pervade_getEvents", filter).await else { return Ok(false) };
        let page: EventPage = serde_json::from_value(page)?;
        delivered += page.blocks.iter().flat_map(|it| &it.batches).map(|it| it.readings.len()).sum::<usize>();
        next = page.next_block.to();
        Ok(next > last)
    })
    .await?;
    Ok(delivered)
}

/// The customer's node is down while the supplier commits private readings, and proposes a new meter and a new price
/// from the fourth hour on. The node is then read as a sink reads it, and must fetch the amendment's items.
pub async fn restart(market: &Market, cluster: &mut LocalCluster) -> eyre::Result<()> {
    let Market { north, retailer, .. } = market;
    let meter = market.device(north, Private).await?;
    let rows = readings();
    let (before, later) = rows[..40].split_at(34);
    let (seen, missed) = later.split_at(2);
    let mut new = market.device(north, Private).await?;
    new.start = meter.start;
    meter.report(before).await?;
    let deal = Deal::agree(market.honest(), meter.supply()).await?;
    deal.wait_for_stage(1, Stage::Open).await?;

    // As a control, the feed of a running node has all values, of which each message has five.
    let first = north.height().await? + 1;
    meter.report(seen).await?;
    let delivered = count_values(retailer, first, north.height().await?).await?;
    ensure!(delivered == 5 * seen.len(), "the feed has {delivered} values of {} messages", seen.len());

    let next = retailer.height().await? + 1;
    cluster.stop(retailer.index).await?;
    meter.report(missed).await?;
    new.report(&Vec::from_iter(rows[41..].iter().map(|row| Row { watt_hours: row.watt_hours - 57_000, ..*row })))
        .await?;
    let exchange = json!({ "to": { "device": new.id }, "lastValue": "57200", "firstValue": "200" });
    let parameters = json!({ "registers": [{ "prices": [{ "from": "00:00", "value": "0.25" }] }] });
    deal.propose(json!({ "from": meter.time(3 * HOUR), "replace": [exchange], "parameters": parameters })).await?;
    let last = north.height().await?;
    cluster.restart_in_place(retailer.index).await?;

    let delivered = count_values(retailer, next, last).await?;
    ensure!(delivered == 5 * missed.len(), "the feed has {delivered} values of {} messages", missed.len());

    deal.accept().await?;
    // The 4.8 kWh of the fourth hour now cost 0.25 instead of 0.21, which makes 11.924.
    deal.expect(&[ENERGY[0], 1_192], Decider::Parties).await
}

async fn outage(market: &Market, cluster: &mut LocalCluster) -> eyre::Result<()> {
    let meter = market.device(&market.north, Private).await?;
    let rows = readings();
    meter.report(&rows[..34]).await?;
    let deal = Deal::agree(market.honest(), meter.supply()).await?;
    deal.wait_for_stage(1, Stage::Open).await?;
    cluster.kill(market.retailer.index)?;
    cluster.restart_in_place(market.retailer.index).await?;
    cluster.kill(market.north.index)?;
    meter.publish(&meter.messages(&rows[34..]).await?).await?;
    cluster.restart_in_place(market.north.index).await?;
    deal.expect(&ENERGY, Decider::Parties).await?;
    let stated = deal.events::<Stated>().await?;
    let different = BTreeSet::from_iter(stated.iter().map(|it| (it.account, it.statement.statement_hash())));
    ensure!(different.len() == stated.len(), "a restart repeats a statement: {stated:?}");
    Ok(())
}

/// A founder is replaced by a validator that has joined from a snapshot, after the periods were closed.
async fn new_validator(market: &Market, cluster: &mut LocalCluster) -> eyre::Result<()> {
    let Market { north, south, .. } = market;
    let device = market.device(north, Public).await?;
    let parties = [north, south];
    device.report(&readings()).await?;
    let [first, second] =
        [Deal::agree(parties, closing(device.supply())).await?, Deal::agree(parties, closing(device.supply())).await?];
    for deal in [&first, &second] {
        deal.answer(south, 0, None).await?;
        deal.wait_for_stage(1, Stage::Closed).await?;
    }
    let founders = [north.voter()?, south.voter()?, market.retailer.voter()?];
    let added = cluster.prepare_validator()?;
    let newcomer = cluster.signer(added)?;
    north.transact(newcomer.address().into(), Bytes::new(), U256::from(10_u128.pow(20))).await?;
    cluster.start_with(&[added], &["--syncmode=snap"]).await?;
    cluster.catch_up(added, SYNC_MAX).await?;
    ensure!(cluster.node(added).log().contains("snapshot download complete"), "the newcomer has all blocks");
    Change::power(&newcomer, 1).pass(&north.rpc, &founders.each_ref(), SYNC_MAX).await?;
    let voters = [&founders[0], &founders[1], &founders[2], &newcomer];
    cluster.node(0).wait_for_height(north.height().await? + 3, SYNC_MAX).await?;
    Change::power(&market.auditor.voter()?, 0).pass(&north.rpc, &voters, SYNC_MAX).await?;
    // Two founders hand their rulings to a key that no node has, so the third needs the newcomer.
    for member in [north, south] {
        member.run_as_voter(&format!("agreement agent {} --yes", market.retailer.address())).await?;
    }
    cluster.node(0).wait_for_height(north.height().await? + 3, SYNC_MAX).await?;
    for deal in [&first, &second] {
        if deal.id == second.id {
            cluster.stop(added).await?;
            erase_indexes(&cluster.datadir(added).join("db/db"))?;
            cluster.restart_in_place(added).await?;
        }
        deal.answer(south, 1, Some(0)).await?;
        deal.expect(&ENERGY, Decider::Arbiter).await?;
        let rulings = deal.events::<Ruled>().await?;
        ensure!(rulings.len() == 2 && rulings.iter().any(|it| it.account == newcomer.address()), "{rulings:?}");
    }
    Ok(())
}

/// Empties the indexes of logs and observations, but leaves the markers that call them complete.
fn erase_indexes(path: &Path) -> eyre::Result<()> {
    let columns = DB::list_cf(&Options::default(), path)?;
    let database = DB::open_cf(&Options::default(), path, &columns)?;
    for name in columns.iter().filter(|name| *name == "log_index" || name.starts_with("observation")) {
        database.delete_range_cf(database.cf_handle(name).wrap_err("no column")?, &[][..], &[0xff; 128][..])?;
    }
    Ok(database.flush_wal(true)?)
}
