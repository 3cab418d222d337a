//! Adds nodes and changes the validator set under load.
use super::{
    Load, LocalCluster,
    network::{block, height},
    steps::{StepsReport, WAIT},
};
use crate::harness::{Change, DEV_CHAIN_ID, Fees, RunningNode, dev_account, sign_transfer};
use alloy_primitives::{Address, U256};
use alloy_signer_local::PrivateKeySigner;
use eyre::{bail, ensure, eyre};
use serde_json::{Value, json};
use std::{
    path::Path,
    time::{Duration, Instant},
};

/// The number of blocks between steps.
const STEP_BLOCKS: u64 = 5;
/// The funds that each voting account receives, in wei.
const VOTER_FUNDS: u128 = 10_000_000_000_000_000_000;

/// Adds a follower, adds a validator and removes another by vote, and kills a third, all under load.
///
/// # Errors
/// Returns an error if the chain forks, the states differ, the validator set does not match the votes, or a node fails
/// to sync.
pub async fn members(dir: &Path, per_second: u32) -> eyre::Result<StepsReport> {
    let mut cluster = LocalCluster::create(dir, 4, 200)?;
    cluster.start_all().await?;
    cluster.node(0).wait_for_height(1, WAIT).await?;
    let first = (0..4).map(|index| cluster.voter(index)).collect::<eyre::Result<Vec<_>>>()?;
    let first: Vec<&PrivateKeySigner> = first.iter().collect();
    let added = cluster.prepare_validator()?;
    let newcomer = cluster.signer(added)?;
    let voters: Vec<_> = first.iter().map(|signer| signer.address()).chain([newcomer.address()]).collect();
    fund(cluster.node(0), &voters).await?;
    let mut report = StepsReport::default();
    let from = height(&cluster.node(0).rpc).await?;
    let urls = (0..4).map(|index| cluster.node(index).rpc.url().to_owned()).collect();
    let load = Load::start(urls, cluster.node(0).rpc.url().to_owned(), per_second);
    advance(&cluster).await?;

    let started_at = Instant::now();
    let follower = cluster.follower("follower").await?;
    wait_for_sync(&cluster, &follower).await?;
    report.add("new follower: start to synced", started_at);
    advance(&cluster).await?;

    let started_at = Instant::now();
    cluster.start(&[added]).await?;
    wait_for_sync(&cluster, cluster.node(added)).await?;
    report.add("new validator: start to synced", started_at);
    let started_at = Instant::now();
    let enacted = Change::power(&newcomer, 1).pass(&cluster.node(0).rpc, &first[..3], WAIT).await?;
    report.add("add a validator: first of three votes to enactment", started_at);
    let started_at = Instant::now();
    check_validator_set(&cluster, enacted, &[&first[..], &[&newcomer]].concat()).await?;
    wait_for_proposal(cluster.node(added), newcomer.address(), enacted + 2).await?;
    report.add("enactment to the new validator's first block", started_at);
    advance(&cluster).await?;

    let started_at = Instant::now();
    let voters = [first[0], first[2], first[3], &newcomer];
    let enacted = Change::power(first[1], 0).pass(&cluster.node(0).rpc, &voters, WAIT).await?;
    report.add("remove a validator: first of four votes to enactment", started_at);
    let started_at = Instant::now();
    check_validator_set(&cluster, enacted, &voters).await?;
    wait_for_follower_role(cluster.node(1)).await?;
    wait_for_sync(&cluster, cluster.node(1)).await?;
    report.add("enactment to the removed validator being a synced follower", started_at);
    advance(&cluster).await?;

    // The remaining three of four reach a quorum only if the new validator's vote counts and the removed one's does
    // not.
    cluster.kill(0)?;
    let started_at = Instant::now();
    let wanted = height(&cluster.node(2).rpc).await? + 1;
    cluster.node(2).wait_for_height(wanted, WAIT).await?;
    report.add("validator killed: time to the next block", started_at);
    advance_at(cluster.node(2)).await?;
    let started_at = Instant::now();
    cluster.restart_in_place(0).await?;
    wait_for_sync(&cluster, cluster.node(0)).await?;
    report.add("validator restarted: start to synced", started_at);
    advance(&cluster).await?;

    let running: Vec<_> = cluster.running().into_iter().map(|index| cluster.node(index)).chain([&follower]).collect();
    report.finish(load, from, &running).await?;
    Ok(report)
}

/// Funds the accounts from the first development account.
pub(super) async fn fund(node: &RunningNode, accounts: &[Address]) -> eyre::Result<()> {
    let mut last = None;
    for (nonce, account) in accounts.iter().enumerate() {
        let (hash, raw) = sign_transfer(
            &dev_account(0),
            DEV_CHAIN_ID,
            nonce as u64,
            *account,
            U256::from(VOTER_FUNDS),
            Fees::default(),
        );
        node.rpc.call("eth_sendRawTransaction", json!([raw])).await?;
        last = Some(hash);
    }
    if let Some(hash) = last {
        node.wait_for_receipt(&hash, WAIT).await?;
    }
    Ok(())
}

/// Waits until the cluster has decided [`STEP_BLOCKS`] more blocks.
async fn advance(cluster: &LocalCluster) -> eyre::Result<()> {
    advance_at(cluster.node(0)).await
}

async fn advance_at(node: &RunningNode) -> eyre::Result<()> {
    let wanted = height(&node.rpc).await? + STEP_BLOCKS;
    node.wait_for_height(wanted, WAIT).await.map(drop)
}

/// Waits until `node` has the cluster's current head.
async fn wait_for_sync(cluster: &LocalCluster, node: &RunningNode) -> eyre::Result<()> {
    let wanted = height(&cluster.node(2).rpc).await?;
    node.wait_for_height(wanted, WAIT).await.map(drop)
}

/// Checks that every node reports the expected validator set two blocks after `enacted`.
async fn check_validator_set(cluster: &LocalCluster, enacted: u64, expected: &[&PrivateKeySigner]) -> eyre::Result<()> {
    let mut expected: Vec<_> = expected.iter().map(|signer| signer.address()).collect();
    expected.sort();
    let number = enacted + 2;
    for index in cluster.running() {
        let node = cluster.node(index);
        node.wait_for_height(number, WAIT).await?;
        let set = node.rpc.call("pervade_getValidators", json!([format!("{number:#x}")])).await?;
        let accounts = set["validators"].as_array().ok_or_else(|| eyre!("no validators: {set}"))?;
        let mut found = accounts.iter().map(account).collect::<eyre::Result<Vec<_>>>()?;
        found.sort();
        ensure!(found == expected, "validator {index}: the set at block {number} is {found:?}, expected {expected:?}");
    }
    Ok(())
}

fn account(validator: &Value) -> eyre::Result<Address> {
    Ok(validator["account"].as_str().ok_or_else(|| eyre!("no account: {validator}"))?.parse()?)
}

/// Waits for a block, at or after height `from`, whose beneficiary is `account`.
async fn wait_for_proposal(node: &RunningNode, account: Address, from: u64) -> eyre::Result<()> {
    let started_at = Instant::now();
    let mut number = from;
    while started_at.elapsed() < WAIT {
        node.wait_for_height(number, WAIT).await?;
        let miner = block(&node.rpc, number).await?["miner"].as_str().map(str::parse::<Address>);
        if miner.is_some_and(|miner| miner == Ok(account)) {
            return Ok(());
        }
        number += 1;
    }
    bail!("{account} proposed none of the blocks {from} to {number}")
}

/// Waits until the node reports that it is a follower.
async fn wait_for_follower_role(node: &RunningNode) -> eyre::Result<()> {
    let started_at = Instant::now();
    loop {
        let status = node.rpc.call("pervade_nodeStatus", json!([])).await?;
        if status["cluster"]["role"] == "follower" {
            return Ok(());
        }
        ensure!(started_at.elapsed() < WAIT, "the removed validator did not become a follower: {status}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
