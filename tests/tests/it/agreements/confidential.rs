//! Searches the files and responses of other members for a confidential price, its bill and its salt.
use super::{
    deal::{Deal, eventually, invoiced, with},
    market::{Market, Visibility::Public},
    templates::{closing, readings},
};
use crate::private::{
    network::Member,
    search::{Haystack, Marker},
    spy::Spy,
};
use alloy_primitives::B256;
use eyre::ensure;
use pervade_agreement_agent::{RecordRequest, SharedRecord};
use pervade_contracts::agreements::{AGREEMENTS_ADDRESS, Annex, Decider, IAgreements::Decided, Stage};
use pervade_tests::cluster::LocalCluster;
use serde_json::json;
use std::path::Path;

fn euros(cents: u64) -> String {
    format!("{}.{:02}", cents / 100, cents % 100)
}

/// Returns a fee and its bill, first in binary, then as people read them, and then in other forms.
fn markers(fee: u64) -> Vec<Marker> {
    let forms: [fn(u64) -> Vec<u8>; 4] = [
        |cents| cents.to_be_bytes()[2..].to_vec(),
        |cents| euros(cents).into(),
        |cents| cents.to_string().into(),
        |cents| B256::left_padding_from(&cents.to_be_bytes()).to_vec(),
    ];
    let both = |(index, form): (usize, fn(u64) -> Vec<u8>)| {
        [fee, fee - 50_000].map(|cents| Marker::new(format!("{cents} in form {index}"), form(cents)))
    };
    forms.into_iter().enumerate().flat_map(both).collect()
}

/// Returns a node's results and errors for every method about an agreement.
async fn responses(rpc: &pervade_tests::harness::Rpc, deal: &Deal<'_>) -> Haystack {
    let agreement = deal.id;
    let account = deal.customer.address();
    let mut all = Haystack::default();
    for (method, request) in [
        ("pervade_getAgreements", json!({ "limit": 3 })),
        ("pervade_getAgreement", json!({ "agreement": agreement, "account": account })),
        ("pervade_reviewAgreement", json!({ "agreement": agreement, "account": account })),
        ("pervade_getAgreementBill", json!({ "agreement": agreement })),
        ("pervade_getAgreementProof", json!({ "agreement": agreement })),
        ("pervade_getInvoice", json!({ "agreement": agreement, "period": 0 })),
        ("eth_getLogs", json!({ "address": AGREEMENTS_ADDRESS, "fromBlock": "earliest" })),
    ] {
        all.add(method, format!("{:?}", rpc.call(method, json!([request])).await));
    }
    all
}

fn files(path: &Path) -> eyre::Result<Haystack> {
    let mut files = Haystack::default();
    files.add_files(path).map(|()| files)
}

fn salt(holder: &Member, deal: &Deal<'_>) -> eyre::Result<Marker> {
    let records = pervade_records::Records::read_only(&holder.dir.join("data/agreements"))?;
    let items = records.get(&format!("{:x}/items", deal.offer.offer_hash()))?.unwrap_or_default();
    let salt = Annex::decode(&items).map_err(eyre::Report::msg)?.salt;
    ensure!(!salt.is_zero(), "without a salt, the price could be guessed from the hashes");
    Ok(Marker::new("the salt", salt))
}

/// North charges the retailer one fee, and south another, which south disputes. This stops the network.
pub async fn run(root: &Path, market: &Market, cluster: &mut LocalCluster) -> eyre::Result<()> {
    let Market { north, south, retailer, auditor, .. } = market;
    let (rival, judge) = tokio::try_join!(Spy::join(root, cluster, south), Spy::join(root, cluster, auditor))?;
    let machine = market.device(north, Public).await?;
    machine.report(&readings()).await?;
    // Each fee fills exactly six bytes.
    let fees = rand::random::<[u64; 2]>().map(|bits| bits >> 17 | 1 << 47);
    let file = |fee| {
        with(invoiced(machine.service(&euros(fee))), json!({ "confidential": true, "arbiter": auditor.address() }))
    };
    let agreed = Deal::agree(market.honest(), file(fees[0])).await?;
    let disputed = Deal::agree([north, south], closing(file(fees[1]))).await?;
    let [mut of_agreed, mut of_disputed] = fees.map(markers);
    of_agreed.push(salt(retailer, &agreed)?);
    of_disputed.push(salt(south, &disputed)?);

    agreed.expect(&[], Decider::Parties).await?;
    disputed.wait_for_stage(0, Stage::Closed).await?;
    let request = |deal: &Deal<'_>, bills: Option<B256>| {
        let record = bills.map_or(SharedRecord::Items(deal.offer.offer_hash()), SharedRecord::Bills);
        RecordRequest { agreement: deal.id, record, page: 0 }
    };
    let bills = Some(agreed.wait_for(|_: &Decided| true).await?.statement.bills);
    for (spy, bills) in [(&rival, None), (&rival, bills), (&judge, None), (&judge, bills)] {
        spy.request_record(north, request(&agreed, bills)).await?.has_none(&of_agreed)?;
    }
    judge.request_record(north, request(&disputed, None)).await?.has_none(&of_disputed)?;
    rival.request_record(north, request(&disputed, None)).await?.has_all(&of_disputed[..1])?;
    disputed.answer(south, 0, Some(0)).await?;
    disputed.expect(&[], Decider::Arbiter).await?;

    // A bill's evidence has its amounts as text. Only a party gets it, and the arbiter does not.
    let evidence = |deal: &Deal<'_>| RecordRequest {
        agreement: deal.id,
        record: SharedRecord::Evidence { period: 0, item: 0 },
        page: 0,
    };
    rival.request_record(north, evidence(&agreed)).await?.has_none(&of_agreed)?;
    judge.request_record(north, evidence(&disputed)).await?.has_none(&of_disputed)?;
    eventually(async || rival.request_record(north, evidence(&disputed)).await?.has_all(&of_disputed[5..6])).await?;

    responses(&retailer.rpc, &agreed).await.has_all(&of_agreed[2..4])?;
    eventually(async || responses(&south.rpc, &disputed).await.has_all(&of_disputed[2..4])).await?;
    for rpc in [&south.rpc, &auditor.rpc, &north.anonymous, &retailer.anonymous] {
        responses(rpc, &agreed).await.has_none(&of_agreed)?;
    }
    rival.received().has_none(&of_agreed)?;
    retailer.read("backup backup --dir node2 --plain").await?;
    files(&root.join("backup/data/agreements"))?.has_all(&of_agreed[..1])?;
    tokio::join!(rival.leave(), judge.leave());
    for index in cluster.running() {
        cluster.stop(index).await?;
    }
    files(&retailer.dir)?.has_none(&of_disputed)?;
    let arbiter = files(&auditor.dir)?;
    arbiter.has_all(&of_disputed[..1])?;
    arbiter.has_none(&of_agreed)
}
