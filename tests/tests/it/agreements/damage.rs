//! A party's node replaces the damaged items of an ended agreement with those of the other party.
use super::{
    deal::{Deal, eventually, invoiced, with},
    market::{Market, Visibility::Public},
    templates::readings,
};
use eyre::ensure;
use pervade_contracts::agreements::Decider;
use pervade_records::{DATABASE_FILE, Records};
use pervade_tests::cluster::LocalCluster;
use serde_json::{Value, json};
use std::fs;

pub async fn run(market: &Market, cluster: &mut LocalCluster) -> eyre::Result<()> {
    let Market { north, retailer, auditor, .. } = market;
    let machine = market.device(north, Public).await?;
    machine.report(&readings()).await?;
    let secret = json!({ "confidential": true, "arbiter": auditor.address() });
    let deal = Deal::agree(market.honest(), with(invoiced(machine.service("5000.00")), secret)).await?;
    deal.expect(&[], Decider::Parties).await?;

    // Once the agreement has left the bookmark, only the damage can give it another turn.
    let records = retailer.dir.join("data/agreements");
    let read = |name: &str| eyre::Ok(Records::read_only(&records)?.get(name)?.unwrap_or_default());
    eventually(async || {
        let bookmark: Value = serde_json::from_slice(&read("bookmark.json")?)?;
        let is_unfinished = bookmark["unfinished"].as_array().is_none_or(|ids| ids.contains(&json!(deal.id)));
        ensure!(bookmark["lastId"].as_u64() >= Some(deal.id) && !is_unfinished, "{bookmark}");
        Ok(())
    })
    .await?;
    let bills = format!("agreement bills --csv --agreement {}", deal.id);
    let expected = retailer.read(&bills).await?;

    let name = format!("{:x}/items", deal.offer.offer_hash());
    let intact = read(&name)?;
    cluster.stop(retailer.index).await?;
    // Free pages can have further copies, with which the node would not need the other party.
    let mut database = fs::read(records.join(DATABASE_FILE))?;
    while let Some(place) = database.windows(intact.len()).position(|part| part == intact) {
        database[place] ^= 1;
    }
    fs::write(records.join(DATABASE_FILE), database)?;
    let damaged = format!("agreements/{name} is damaged");
    retailer.fails(&format!("backup damaged-backup --dir node{}", retailer.index), &damaged).await?;

    cluster.restart_in_place(retailer.index).await?;
    eventually(async || {
        ensure!(read(&name)? == intact, "the items are still damaged");
        Ok(())
    })
    .await?;
    retailer.wait_for_output(&bills, |output| output == expected).await?;
    Ok(())
}
