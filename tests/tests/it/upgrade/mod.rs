//! Takes a network of real processes from one protocol version to the next, under load.
//!
//! One binary plays both builds. The genesis file enables the test version, and [`OLD`] hides it from a process.
mod gateways;
mod load;

use alloy_primitives::Bytes;
use eyre::{ContextCompat, ensure};
use load::{Load, Site};
use pervade_chainspec::ProtocolVersion;
use pervade_light::CommitCertificate;
use pervade_tests::{
    cluster::LocalCluster,
    gateway::{GatewayProcess, wait_until},
    harness::{
        NodeOptions, Rpc, RunningNode, SIGNER_NEW_KEY, SIGNER_SOCKET, SIGNER_WITH_KEYSTORE, Signer, parse_quantity,
        run_command, take_key,
    },
};
use serde_json::{Value, json};
use std::{fs, path::Path, time::Duration};

/// The arguments that make a node or signer behave like the old build.
const OLD: [&str; 2] = ["--max-protocol-version", "3"];
/// The version that the validators vote for.
const NEXT: ProtocolVersion = ProtocolVersion::TEST;
/// The validator that has a remote signer.
const WITH_SIGNER: usize = 3;
const WAIT: Duration = Duration::from_secs(120);

#[tokio::test(flavor = "multi_thread")]
async fn slow_network_upgrades_by_vote_under_load() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut cluster = create(dir.path())?;
    let signer_dir = cluster.node_dir(WITH_SIGNER);
    take_key(&signer_dir, &format!("signer = {SIGNER_SOCKET:?}"))?;
    let signer = Signer::start(&signer_dir, &[&SIGNER_WITH_KEYSTORE[..], &SIGNER_NEW_KEY, &OLD].concat(), &[])?;
    cluster.start_with(&[0, 1, 2, 3], &OLD).await?;
    cluster.node(0).wait_for_height(2, WAIT).await?;
    let fifth_options = cluster.follower_options("fifth").arg("--metrics").arg("127.0.0.1:0");
    let fifth = RunningNode::start(&as_old(&fifth_options)).await?;
    let validators = (0..4).map(|index| Rpc::new(cluster.node(index).rpc.url())).collect();
    let site = Site::new(dir.path()).await?;
    let gateways = [site.gateway(0, &cluster.node(0).rpc).await?, site.gateway(1, &fifth.rpc).await?];
    let load = Load::start(site, validators, &[&[0], &[1]]).await?;
    // The peers create a snapshot for this node, and keep offering it after the upgrade.
    let early = synced(&cluster, &cluster.follower_options("early").arg("--syncmode").arg("snap")).await?;
    drop(early);
    let first = height(cluster.node(0)).await?;

    for index in 0..4 {
        cluster.stop(index).await?;
        cluster.set_arguments(index, &[]);
        cluster.restart_in_place(index).await?;
        wait_for_proposal(&cluster, index).await?;
    }
    vote(&cluster)?;
    // The time has come, but the signer of one validator is still old.
    wait_for_proposal(&cluster, WITH_SIGNER).await?;
    let text = pervade(&["status", "--rpc", cluster.node(0).rpc.url()])?;
    ensure!(text.contains("power 3 of 4 is ready"), "{text}");
    let unready = format!("{:#x}", cluster.voter(WITH_SIGNER)?.address());
    let verdict = format!("NOT READY for version {NEXT}");
    ensure!(text.lines().any(|line| line.contains(&unready) && line.contains(&verdict)), "{text}");
    wait_until("the warning", async || Ok(fifth.log().contains("scheduled a protocol version that this build")))
        .await?;
    ensure!(metrics(&fifth).await?.contains(&format!("pervade_protocol_scheduled_version {NEXT}\n")));

    drop(signer);
    let _signer = Signer::start(&signer_dir, &SIGNER_WITH_KEYSTORE, &[])?;
    wait_until("the fifth node to stop", async || Ok(status(&fifth).await?["protocol"]["upgradeRequired"] == true))
        .await?;
    let last_old = height(&fifth).await?;
    cluster.node(0).wait_for_height(last_old + 10, WAIT).await?;
    check_outdated(&fifth, last_old, &gateways[1]).await?;
    check_rules_changed(cluster.node(0), last_old).await?;

    // The old build also starts in this state, and the new one continues from it.
    let ports = fifth.ports;
    ensure!(fifth.stop().await?.success());
    let fifth = RunningNode::start_at(&as_old(&fifth_options), ports).await?;
    check_outdated(&fifth, last_old, &gateways[1]).await?;
    ensure!(fifth.stop().await?.success());
    let fifth = RunningNode::start_at(&fifth_options, ports).await?;
    fifth.wait_for_height(height(cluster.node(0)).await?, WAIT).await?;
    pervade(&["status", "--rpc", fifth.rpc.url(), "--wait", "50s"])?;

    let [transfers, readings] = load.finish(&cluster.node(0).rpc).await?;
    let last = height(cluster.node(0)).await?;
    let rounds = rounds(&cluster.node(0).rpc, first, last).await?;
    let late = rounds.iter().filter(|round| **round > 0).count();
    println!(
        "{transfers} transfers and {readings} readings in {} blocks, of which {late} took an extra round",
        rounds.len()
    );

    check_new_nodes(&cluster, dir.path(), last_old).await?;
    // This comes last, because an overloaded machine also causes extra rounds.
    ensure!(rounds.iter().all(|round| *round <= 1), "a pause was longer than one round: {rounds:?}");
    Ok(())
}

/// Creates a network that has the test version and starts without Osaka, which that version activates.
fn create(dir: &Path) -> eyre::Result<LocalCluster> {
    let cluster = LocalCluster::create(dir, 4, 200)?;
    let mut genesis: Value = serde_json::from_slice(&fs::read(cluster.genesis())?)?;
    genesis["config"]["pervade"]["testVersion"] = true.into();
    genesis["config"].as_object_mut().wrap_err("no config")?.remove("osakaTime");
    for file in (0..4).map(|index| cluster.node_dir(index).join("genesis.json")).chain([cluster.genesis().to_owned()]) {
        fs::write(file, genesis.to_string())?;
    }
    Ok(cluster)
}

fn as_old(options: &NodeOptions) -> NodeOptions {
    options.clone().arg(OLD[0]).arg(OLD[1])
}

/// Proposes the upgrade and votes for it, as the operators do.
fn vote(cluster: &LocalCluster) -> eyre::Result<()> {
    let proposal = format!("propose upgrade {NEXT} --in 1s");
    for (index, command) in [proposal.as_str(), "vote 1", "vote 1"].into_iter().enumerate() {
        let [key, password] = cluster.key_files(index, "voter")?.map(|file| file.display().to_string());
        let account = ["--rpc", cluster.node(0).rpc.url(), "--key", &key, "--password", &password];
        pervade(&["governance"].into_iter().chain(command.split(' ')).chain(account).collect::<Vec<_>>())?;
    }
    Ok(())
}

/// Waits until a validator has proposed a new block, which shows that it takes part again.
async fn wait_for_proposal(cluster: &LocalCluster, index: usize) -> eyre::Result<()> {
    let account = json!(cluster.voter(index)?.address());
    let other = cluster.node((index + 1) % 4);
    let mut number = height(other).await?;
    for _ in 0..100 {
        number += 1;
        other.wait_for_height(number, WAIT).await?;
        if block(other, number).await?["miner"] == account {
            return cluster.catch_up(index, WAIT).await;
        }
    }
    eyre::bail!("validator {index} does not propose:\n{}", cluster.node(index).log_tail())
}

/// Checks that a node has stopped after block `last`, serves reads, and says why everywhere.
async fn check_outdated(node: &RunningNode, last: u64, gateway: &GatewayProcess) -> eyre::Result<()> {
    ensure!(height(node).await? == last);
    node.rpc.call("eth_call", json!([{ "data": "0x5f" }, "latest"])).await?;
    wait_until("the error in the log", async || Ok(node.log().contains("upgrade required: the chain has activated")))
        .await?;
    let text = pervade(&["status", "--rpc", node.rpc.url()])?;
    ensure!(text.contains("stopped    upgrade required") && text.contains("halted"), "{text}");
    let ready = reqwest::get(format!("{}/ready", node.rpc.url())).await?;
    ensure!(ready.status() == 503 && ready.text().await?.contains("upgrade required"));
    ensure!(reqwest::get(format!("{}/health", node.rpc.url())).await?.status() == 200);
    ensure!(metrics(node).await?.contains("pervade_upgrade_required 1\n"));
    wait_until("the gateway's problem", async || {
        Ok(gateway.status().await?["problem"].to_string().contains("upgrade required"))
    })
    .await
}

/// Checks that the headers, calls and fork ID change after block `last_old`.
async fn check_rules_changed(node: &RunningNode, last_old: u64) -> eyre::Result<()> {
    for (number, upgrades) in [(last_old, "0x0002"), (last_old + 1, "0x0003")] {
        ensure!(block(node, number).await?["nonce"].as_str().is_some_and(|nonce| nonce.starts_with(upgrades)));
        // `CLZ` exists from Osaka on.
        let called = node.rpc.call("eth_call", json!([{ "data": "0x5f1e" }, format!("{number:#x}")])).await;
        ensure!(called.is_ok() == (number > last_old), "block {number}: {called:?}");
    }
    let config = &node.rpc.call("eth_config", json!([])).await?["current"];
    let activated_at = parse_quantity(&block(node, last_old).await?["timestamp"])?.to::<u64>();
    ensure!(config["activationTime"] == activated_at && !config["precompiles"]["P256VERIFY"].is_null(), "{config}");
    Ok(())
}

/// Syncs new nodes across the activation, which follows block `last_old`.
async fn check_new_nodes(cluster: &LocalCluster, dir: &Path, last_old: u64) -> eyre::Result<()> {
    let options = |name, mode| cluster.follower_options(name).arg("--syncmode").arg(mode);
    synced(cluster, &options("full", "full")).await?;
    let snap = synced(cluster, &options("snap", "snap")).await?;
    let log = snap.log();
    let line = log.lines().find(|line| line.contains("snapshot download complete")).wrap_err("no snapshot")?;
    let number = line.split("height=").nth(1).and_then(|rest| rest.split(' ').next()).wrap_err("no height")?;
    ensure!(number.parse::<u64>()? <= last_old, "the snapshot does not precede the activation: {line}");

    // An old node can download the old blocks from upgraded peers.
    let old = RunningNode::start(&as_old(&options("old", "full"))).await?;
    wait_until("the old node to stop", async || Ok(status(&old).await?["protocol"]["upgradeRequired"] == true)).await?;
    ensure!(height(&old).await? == last_old);

    // A snapshot of a new block needs the new build.
    ensure!(snap.stop().await?.success());
    let path = |name| dir.join(name).display().to_string();
    let file = path("new.snapshot");
    let genesis = path("genesis.json");
    pervade(&["export", "--snapshot", "--datadir", &path("snap"), "--history.blocks", "2", &file])?;
    pervade(&["import", "--snapshot", "--datadir", &path("imported"), "--chain", &genesis, &file])?;
    let refused =
        RunningNode::start(&as_old(&options("imported", "full"))).await.err().wrap_err("the old build started")?;
    ensure!(refused.to_string().contains("upgrade required"), "{refused}");
    synced(cluster, &options("imported", "full")).await.map(drop)
}

/// Starts a node, and waits until it has the current head of the first validator.
async fn synced(cluster: &LocalCluster, options: &NodeOptions) -> eyre::Result<RunningNode> {
    let node = RunningNode::start(options).await?;
    let number = height(cluster.node(0)).await?;
    node.wait_for_height(number, WAIT).await?;
    ensure!(block(&node, number).await?["hash"] == block(cluster.node(0), number).await?["hash"]);
    Ok(node)
}

/// Returns the round in which each block from `first` to `last` was decided.
async fn rounds(rpc: &Rpc, first: u64, last: u64) -> eyre::Result<Vec<u32>> {
    let mut rounds = Vec::new();
    for number in first..=last {
        let mut certified = rpc.call("pervade_getCommitCertificate", json!([format!("{number:#x}")])).await?;
        let certificate: Bytes = serde_json::from_value(certified["certificate"].take())?;
        rounds.push(CommitCertificate::decode_exact(&certificate)?.round);
    }
    Ok(rounds)
}

fn pervade(arguments: &[&str]) -> eyre::Result<String> {
    let exited = run_command(arguments)?;
    ensure!(exited.status.success(), "pervade {}: {}{}", arguments.join(" "), exited.stdout, exited.stderr);
    Ok(exited.stdout)
}

async fn status(node: &RunningNode) -> eyre::Result<Value> {
    Ok(node.rpc.call("pervade_nodeStatus", json!([])).await?)
}

async fn height(node: &RunningNode) -> eyre::Result<u64> {
    Ok(parse_quantity(&node.rpc.call("eth_blockNumber", json!([])).await?)?.to())
}

async fn block(node: &RunningNode, number: u64) -> eyre::Result<Value> {
    Ok(node.rpc.call("eth_getBlockByNumber", json!([format!("{number:#x}"), false])).await?)
}

async fn metrics(node: &RunningNode) -> eyre::Result<String> {
    let port = node.metrics_port().wrap_err("no metrics port")?;
    Ok(reqwest::get(format!("http://127.0.0.1:{port}/metrics")).await?.text().await?)
}
