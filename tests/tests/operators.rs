//! What operators do with commands alone: votes, a validator's new key, changes of a running node.
use alloy_primitives::{Address, U256};
use pervade_tests::{
    cluster::LocalCluster,
    harness::{DEV_CHAIN_ID, Fees, NodeOptions, RunningNode, dev_account, parse_quantity, run_command, sign_transfer},
};
use serde_json::{Value, json};
use std::{
    fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

const WAIT: Duration = Duration::from_secs(60);

/// What a command prints that succeeds.
fn pervade(arguments: &[&str]) -> String {
    let ended = run_command(arguments).unwrap();
    assert!(ended.status.success(), "{arguments:?}: {}{}", ended.stdout, ended.stderr);
    ended.stdout
}

/// What a command says that is refused.
fn refusal(arguments: &[&str]) -> String {
    let ended = run_command(arguments).unwrap();
    assert_eq!(ended.status.code(), Some(1), "{arguments:?}: {}", ended.stdout);
    ended.stderr
}

/// `pervade governance` with the account of a validator, whose node knows what the others do.
async fn govern(cluster: &LocalCluster, index: usize, arguments: &[&str]) -> String {
    cluster.catch_up(index, WAIT).await.unwrap();
    pervade(&with_account(&cluster.folder(index), cluster.node(index).rpc.url(), arguments).each())
}

/// A command line with the keystore of a folder.
struct Line(Vec<String>);

impl Line {
    fn each(&self) -> Vec<&str> {
        self.0.iter().map(String::as_str).collect()
    }
}

fn with_account(folder: &Path, rpc: &str, arguments: &[&str]) -> Line {
    let file = |name: &str| folder.join(name).display().to_string();
    let account = ["--rpc", rpc, "--key", &file("validator.json"), "--password", &file("password.txt")];
    Line([&["governance"], arguments, &account].concat().iter().map(|word| (*word).to_owned()).collect())
}

async fn status(node: &RunningNode) -> Value {
    node.rpc.call("pervade_nodeStatus", json!([])).await.unwrap()
}

/// Until something holds of a node's status.
async fn until(node: &RunningNode, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    let begun = Instant::now();
    loop {
        let status = status(node).await;
        if holds(&status) {
            return status;
        }
        assert!(begun.elapsed() < WAIT, "not {what}: {status:#}\n{}", node.log_tail());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn votes_are_cast_and_explained_by_commands() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(folder.path(), 4, 200).unwrap();
    let stranger = cluster.prepare_validator().unwrap();
    cluster.start(&[0, 1, 2, 3]).await.unwrap();
    let rpc = cluster.node(0).rpc.url().to_owned();
    let accounts: Vec<_> = (0..4).map(|index| cluster.signer(index).unwrap().address()).collect();

    let proposed = govern(&cluster, 0, &["propose", "parameter", "emptyBlockPeriodMs", "5s"]).await;
    for part in [
        "proposal   1: emptyBlockPeriodMs becomes 5 s",
        "power 1 of 4 in favour, 2 more needed, ends in 7 days",
        &format!("not yet    {} (power 1)", accounts[3]),
        "pervade governance vote 1 --key validator.json --password password.txt",
    ] {
        assert!(proposed.contains(part), "{part} is not in\n{proposed}");
    }
    assert!(pervade(&["status", "--rpc", &rpc]).contains("  1  emptyBlockPeriodMs becomes 5 s: power 1 of 4"));

    let no_validator = refusal(&with_account(&cluster.folder(stranger), &rpc, &["vote", "1"]).each());
    assert!(no_validator.contains("is no validator's account, and only those vote"), "{no_validator}");
    let again = refusal(&with_account(&cluster.folder(0), &rpc, &["vote", "1"]).each());
    assert!(again.contains("has voted already, and a vote stands"), "{again}");
    let unit = refusal(&with_account(&cluster.folder(0), &rpc, &["propose", "parameter", "fetchFee", "1"]).each());
    assert!(unit.contains("0.01ether"), "{unit}");
    let range = refusal(&with_account(&cluster.folder(0), &rpc, &["propose", "parameter", "gasLimit", "1M"]).each());
    assert!(range.contains("gasLimit must be 30000000 to"), "{range}");

    assert!(govern(&cluster, 1, &["vote", "1"]).await.contains("1 more needed"));
    let enacted = govern(&cluster, 2, &["vote", "1"]).await;
    assert!(enacted.contains("state      enacted") && enacted.contains("it holds from block"), "{enacted}");
    let late = refusal(&with_account(&cluster.folder(3), &rpc, &["vote", "1"]).each());
    assert!(late.contains("votes no longer count: the proposal is enacted"), "{late}");

    // Removed by the others; whoever asks sees who is left.
    let gone = accounts[3].to_string();
    govern(&cluster, 0, &["remove-validator", &gone]).await;
    govern(&cluster, 1, &["vote", "2"]).await;
    govern(&cluster, 2, &["vote", "2"]).await;
    let enacted = until(cluster.node(0), "three validators", |status| status["validators"] == 3).await;
    // The state of a block has those who decided it: the new ones stand in the next.
    until(cluster.node(0), "another block", |status| status["number"] != enacted["number"]).await;
    let rules = pervade(&["governance", "show", "--rpc", &rpc]);
    assert!(
        !rules.contains(&gone) && rules.contains("emptyBlockPeriodMs: 5 s (a vote may set 0 s to 1 day)"),
        "{rules}"
    );
    let list = pervade(&["governance", "list", "--rpc", &rpc]);
    assert!(list.contains(&format!("2   {gone} no longer validates\n    enacted")), "{list}");
}

/// A file of a validator's folder takes another place.
fn put(from: &Path, to: &Path, names: &[&str]) {
    for name in names {
        fs::rename(from.join(name), to.join(Path::new(name).file_name().unwrap())).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validators_key_is_rotated_as_the_guide_says() {
    let folder = tempfile::tempdir().unwrap();
    // The hardest case: with two, no block is decided without either key.
    let mut cluster = LocalCluster::create(folder.path(), 2, 200).unwrap();
    cluster.start_all().await.unwrap();
    let (own, account) = (cluster.folder(0), cluster.signer(0).unwrap().address());
    let (next, old) = (own.join("next"), own.join("old"));

    let proposed = govern(&cluster, 0, &["rotate-validator", "--dir", &next.display().to_string()]).await;
    assert!(proposed.contains("funded") && proposed.contains(&format!("{account} validates")), "{proposed}");
    let carried = govern(&cluster, 1, &["vote", "1"]).await;
    assert!(carried.contains("vote 1 --key next/validator.json --password next/password.txt"), "{carried}");
    let rpc = cluster.node(0).rpc.url().to_owned();
    let last = pervade(&with_account(&next, &rpc, &["vote", "1"]).each());
    assert!(last.contains("the new key decides from now on"), "{last}");

    cluster.stop(0).await.unwrap();
    fs::create_dir(&old).unwrap();
    put(&own, &old, &["validator.json", "password.txt", "data/consensus"]);
    put(&next, &own, &["validator.json", "password.txt"]);
    cluster.start_with(&[0], &["--validator.unsigned"]).await.unwrap();
    let signed = |status: &Value| {
        let own = status["members"].as_array().unwrap().iter().find(|member| member["account"] == json!(account));
        own.unwrap()["signedBlocks"].as_u64() > Some(1)
    };
    let status = until(cluster.node(0), "signing", signed).await;
    assert_eq!(status["cluster"]["validator"], json!(account));
    // The account stays, and votes with its old keystore.
    let rpc = cluster.node(0).rpc.url().to_owned();
    pervade(&with_account(&old, &rpc, &["propose", "parameter", "emptyBlockPeriodMs", "5s"]).each());
}

/// Adds lines before the first section of a node's settings.
fn set(folder: &Path, lines: &str) {
    let file = folder.join("node.toml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{lines}\n{text}")).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_node_takes_other_settings_at_a_hangup_and_by_command() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(folder.path(), 2, 200).unwrap();
    cluster.start_all().await.unwrap();
    let (node, own) = (cluster.node(0), cluster.folder(0));
    let socket = own.join("pervade.ipc").display().to_string();
    let admin = |arguments: &[&str]| pervade(&[&["admin"], arguments, &["--ipcpath", &socket]].concat());
    until(node, "connected", |status| status["cluster"]["peers"].as_array().unwrap().len() == 1).await;
    let peers = admin(&["peers"]);
    assert!(peers.contains("trusted") && peers.contains("peers      1"), "{peers}");

    set(&own, "verbosity = 4\ncache = 17");
    let hangup = Command::new("kill").args(["-HUP", &node.pid().to_string()]).status().unwrap();
    assert!(hangup.success());
    let begun = Instant::now();
    while !(node.log().contains("cache: 17 instead of 192") && node.log().contains("verbosity: 4 instead of 3")) {
        assert!(begun.elapsed() < WAIT, "{}", node.log_tail());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let reloaded = admin(&["reload"]);
    assert_eq!(reloaded, "to restart cache: 17 instead of 192\n");

    // What is refused changes nothing.
    let good = fs::read_to_string(own.join("node.toml")).unwrap();
    set(&own, "cash = 1");
    assert!(refusal(&["admin", "reload", "--ipcpath", &socket]).contains("unknown field"));
    fs::write(own.join("node.toml"), good.replace("trusted-peers", "bootnodes")).unwrap();
    assert!(admin(&["reload"]).contains("trusted-peers: [] instead of"));

    let peer = cluster.peers()[1].clone();
    admin(&["add-peer", &peer]);
    until(node, "connected again", |status| status["cluster"]["peers"].as_array().unwrap().len() == 1).await;
    admin(&["remove-peer", peer.rsplit('/').next().unwrap()]);
    admin(&["log-level", "warn,pervade_node=debug"]);
    assert!(refusal(&["admin", "log-level", "loud", "--ipcpath", &socket]).contains("is no level"));
}

/// Until something holds of the oldest block that a node has.
async fn until_oldest(node: &RunningNode, holds: impl Fn(u64) -> bool) {
    let begun = Instant::now();
    loop {
        let capabilities = node.rpc.call("eth_capabilities", json!([])).await.unwrap();
        if holds(parse_quantity(&capabilities["blocks"]["oldestBlock"]).unwrap().to()) {
            return;
        }
        assert!(begun.elapsed() < WAIT, "{capabilities}\n{}", node.log_tail());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_prunes_old_blocks_and_backfills_them_across_kills() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(folder.path(), 1, 10).unwrap();
    // Quick empty blocks: the latest 256 are never pruned.
    for file in [cluster.genesis().to_owned(), cluster.folder(0).join("genesis.json")] {
        let mut genesis: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        genesis["config"]["pervade"]["emptyBlockPeriodMs"] = json!(10);
        fs::write(file, genesis.to_string()).unwrap();
    }
    cluster.start_all().await.unwrap();
    let validator = cluster.node(0);
    let (hash, raw) = sign_transfer(&dev_account(0), DEV_CHAIN_ID, 0, Address::ZERO, U256::ONE, Fees::default());
    validator.rpc.call("eth_sendRawTransaction", json!([raw])).await.unwrap();
    let receipt = validator.wait_for_receipt(&hash, WAIT).await.unwrap();
    let number: u64 = parse_quantity(&receipt["blockNumber"]).unwrap().to();

    let with = |arguments: &[&str]| arguments.iter().fold(cluster.follower_options("follower"), NodeOptions::arg);
    let follower = RunningNode::start(&with(&["--history.blocks=1", "--history.chain=10"])).await.unwrap();
    follower.wait_for_height(number + 256, 3 * WAIT).await.unwrap();
    until_oldest(&follower, |oldest| oldest > number + 10).await;
    assert!(follower.stop().await.unwrap().success());
    let follower = RunningNode::start(&with(&[])).await.unwrap();
    let gone = follower.rpc.call("eth_getBlockByNumber", json!([receipt["blockNumber"], true])).await.unwrap_err();
    assert!(gone.to_string().contains("is not kept"), "{gone}");
    assert!(follower.rpc.call("eth_getTransactionReceipt", json!([hash])).await.unwrap().is_null());
    drop(follower);

    let refused = RunningNode::start(&with(&["--backfill=0", "--history.chain=10"])).await.unwrap_err();
    assert!(refused.to_string().contains("leave one of them out"), "{refused}");
    for wanted in [number + 5, 1] {
        let mut follower = RunningNode::start(&with(&[&format!("--backfill={wanted}")])).await.unwrap();
        until_oldest(&follower, |oldest| oldest == wanted).await;
        follower.kill().unwrap();
    }
    cluster.kill(0).unwrap();
    let follower = cluster.follower("follower").await.unwrap();
    assert_eq!(follower.rpc.call("eth_getTransactionReceipt", json!([hash])).await.unwrap(), receipt);
    assert!(refusal(&["status", "--rpc", follower.rpc.url(), "--wait", "1s"]).contains("it has no peers"));
    assert!(follower.stop().await.unwrap().success());
    pervade(&["db", "check", "--datadir", folder.path().join("follower").to_str().unwrap()]);
}
