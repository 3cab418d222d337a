//! Tests the operator workflows that use the CLI: governance votes, key rotation and reconfiguring a running node.
use alloy_primitives::{Address, U256};
use pervade_tests::{
    cluster::LocalCluster,
    harness::{DEV_CHAIN_ID, Fees, NodeOptions, RunningNode, dev_account, parse_quantity, run_command, sign_transfer},
};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

const WAIT: Duration = Duration::from_secs(60);

/// Runs a command, asserts that it succeeds, and returns its standard output.
fn pervade(arguments: &[&str]) -> String {
    let output = run_command(arguments).unwrap();
    assert!(output.status.success(), "{arguments:?}: {}{}", output.stdout, output.stderr);
    output.stdout
}

/// Runs a command, asserts that it exits with status 1, and returns its standard error.
fn run_failing(arguments: &[&str]) -> String {
    let output = run_command(arguments).unwrap();
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {}", output.stdout);
    output.stderr
}

/// Runs `pervade governance` with a validator's account, after that validator's node has caught up.
async fn govern(cluster: &LocalCluster, index: usize, arguments: &[&str]) -> String {
    cluster.catch_up(index, WAIT).await.unwrap();
    pervade(&with_account(&voter(cluster, index), cluster.node(index).rpc.url(), arguments).as_args())
}

/// An owned list of command-line arguments.
struct CommandLine(Vec<String>);

impl CommandLine {
    fn as_args(&self) -> Vec<&str> {
        self.0.iter().map(String::as_str).collect()
    }
}

/// Returns the keystore and the password file of a founder's voter.
fn voter(cluster: &LocalCluster, index: usize) -> [PathBuf; 2] {
    cluster.key_files(index, "voter").unwrap()
}

/// Returns those of the consensus key in a directory.
fn consensus_key(directory: &Path) -> [PathBuf; 2] {
    ["validator.json", "password.txt"].map(|name| directory.join(name))
}

fn with_account(files: &[PathBuf; 2], rpc: &str, arguments: &[&str]) -> CommandLine {
    let [key, password] = files.each_ref().map(|file| file.display().to_string());
    let account = ["--rpc", rpc, "--key", &key, "--password", &password];
    CommandLine([&["governance"], arguments, &account].concat().iter().map(|word| (*word).to_owned()).collect())
}

async fn status(node: &RunningNode) -> Value {
    node.rpc.call("pervade_nodeStatus", json!([])).await.unwrap()
}

/// Waits until the node's status satisfies `condition`, and returns that status.
async fn until(node: &RunningNode, description: &str, condition: impl Fn(&Value) -> bool) -> Value {
    let started = Instant::now();
    loop {
        let status = status(node).await;
        if condition(&status) {
            return status;
        }
        assert!(started.elapsed() < WAIT, "timed out waiting for \"{description}\": {status:#}\n{}", node.log_tail());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_governance_commands_cast_and_explain_votes() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(directory.path(), 4, 200).unwrap();
    let outsider = cluster.prepare_validator().unwrap();
    cluster.start(&[0, 1, 2, 3]).await.unwrap();
    let rpc = cluster.node(0).rpc.url().to_owned();
    let accounts: Vec<_> = (0..4).map(|index| cluster.voter(index).unwrap().address()).collect();

    let proposed = govern(&cluster, 0, &["propose", "parameter", "emptyBlockPeriodMs", "5s"]).await;
    for part in [
        "proposal   1: emptyBlockPeriodMs becomes 5 s",
        "power 1 of 4 in favor, 2 more needed, ends in 7 days",
        &format!("not voted  {} (power 1)", accounts[3]),
        "pervade governance vote 1 --key KEYSTORE --password FILE",
    ] {
        assert!(proposed.contains(part), "{part} is not in\n{proposed}");
    }
    assert!(pervade(&["status", "--rpc", &rpc]).contains("  1  emptyBlockPeriodMs becomes 5 s: power 1 of 4"));

    let no_validator =
        run_failing(&with_account(&consensus_key(&cluster.node_dir(outsider)), &rpc, &["vote", "1"]).as_args());
    assert!(no_validator.contains("only validator accounts can propose and vote"), "{no_validator}");
    let again = run_failing(&with_account(&voter(&cluster, 0), &rpc, &["vote", "1"]).as_args());
    assert!(again.contains("has already voted, and a vote cannot be changed"), "{again}");
    let unit =
        run_failing(&with_account(&voter(&cluster, 0), &rpc, &["propose", "parameter", "fetchFee", "1"]).as_args());
    assert!(unit.contains("0.01ether"), "{unit}");
    let range =
        run_failing(&with_account(&voter(&cluster, 0), &rpc, &["propose", "parameter", "gasLimit", "1M"]).as_args());
    assert!(range.contains("gasLimit must be 30000000 to"), "{range}");

    assert!(govern(&cluster, 1, &["vote", "1"]).await.contains("1 more needed"));
    let enacted = govern(&cluster, 2, &["vote", "1"]).await;
    // The chain may reach that block before the command prints.
    let names_block = enacted.contains("takes effect in block") || enacted.contains("in effect since block");
    assert!(enacted.contains("state      enacted") && names_block, "{enacted}");
    let late = run_failing(&with_account(&voter(&cluster, 3), &rpc, &["vote", "1"]).as_args());
    assert!(late.contains("no longer accepts votes, because its status is Enacted"), "{late}");

    // Three validators remove the fourth.
    let gone = accounts[3].to_string();
    govern(&cluster, 0, &["propose", "validator", "--remove", &gone]).await;
    govern(&cluster, 1, &["vote", "2"]).await;
    govern(&cluster, 2, &["vote", "2"]).await;
    let enacted = until(cluster.node(0), "three validators", |status| status["validators"] == 3).await;
    // A block's state lists the validators that decided it, so the new set appears in the next block.
    until(cluster.node(0), "another block", |status| status["number"] != enacted["number"]).await;
    let rules = pervade(&["governance", "show", "--rpc", &rpc]);
    let is_validator = |index: usize| rules.contains(&format!("validator  {}", accounts[index]));
    assert!(is_validator(2) && !is_validator(3), "{rules}");
    assert!(rules.contains("emptyBlockPeriodMs: 5 s (allowed range: 0 s to 1 day)"), "{rules}");
    let list = pervade(&["governance", "list", "--rpc", &rpc]);
    assert!(list.contains(&format!("2   remove validator {gone}\n    enacted")), "{list}");
}

/// Moves files from one directory to another.
fn move_files(from: &Path, to: &Path, names: &[&str]) {
    for name in names {
        fs::rename(from.join(name), to.join(Path::new(name).file_name().unwrap())).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_rotates_a_validator_key_by_hand_as_for_a_remote_signer() {
    let directory = tempfile::tempdir().unwrap();
    // This is the hardest case, because with two validators every block needs both keys.
    let mut cluster = LocalCluster::create(directory.path(), 2, 200).unwrap();
    cluster.start_all().await.unwrap();
    let own = cluster.node_dir(0);
    let account = cluster.voter(0).unwrap().address();
    let next = own.join("next");
    let old = own.join("old");

    let proposed = govern(&cluster, 0, &["propose", "key-rotation", "--dir", &next.display().to_string()]).await;
    assert!(proposed.contains("funded") && proposed.contains(&format!("set validator {account}")), "{proposed}");
    let approved = govern(&cluster, 1, &["vote", "1"]).await;
    assert!(approved.contains("vote 1 --key next/validator.json --password next/password.txt"), "{approved}");
    let rpc = cluster.node(0).rpc.url().to_owned();
    let last = pervade(&with_account(&consensus_key(&next), &rpc, &["vote", "1"]).as_args());
    assert!(last.contains("the new key is now active"), "{last}");

    cluster.stop(0).await.unwrap();
    fs::create_dir(&old).unwrap();
    move_files(&own, &old, &["validator.json", "password.txt", "data/consensus"]);
    move_files(&next, &own, &["validator.json", "password.txt"]);
    cluster.start_with(&[0], &["--validator.unsigned"]).await.unwrap();
    let signed = |status: &Value| {
        let own = status["validatorSet"].as_array().unwrap().iter().find(|member| member["account"] == json!(account));
        own.unwrap()["signedBlocks"].as_u64() > Some(1)
    };
    let status = until(cluster.node(0), "signing", signed).await;
    assert_eq!(status["cluster"]["validator"], json!(account));
    govern(&cluster, 0, &["propose", "parameter", "emptyBlockPeriodMs", "5s"]).await;
}

/// Prepends top-level settings to a node's `node.toml`.
fn prepend_settings(directory: &Path, lines: &str) {
    let file = directory.join("node.toml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{lines}\n{text}")).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn reloads_settings_on_sighup_and_admin_command() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(directory.path(), 2, 200).unwrap();
    cluster.start_all().await.unwrap();
    let node = cluster.node(0);
    let own = cluster.node_dir(0);
    let socket = own.join("pervade.ipc").display().to_string();
    let admin = |arguments: &[&str]| pervade(&[&["admin"], arguments, &["--ipcpath", &socket]].concat());
    until(node, "connected", |status| status["cluster"]["peers"].as_array().unwrap().len() == 1).await;
    let peers = admin(&["peers"]);
    assert!(peers.contains("trusted") && peers.contains("peers      1"), "{peers}");

    prepend_settings(&own, "verbosity = 4\ncache = 17");
    let hangup = Command::new("kill").args(["-HUP", &node.pid().to_string()]).status().unwrap();
    assert!(hangup.success());
    let started = Instant::now();
    while !(node.log().contains("cache: 17 instead of 192") && node.log().contains("verbosity: 4 instead of 3")) {
        assert!(started.elapsed() < WAIT, "{}", node.log_tail());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let reloaded = admin(&["reload"]);
    assert_eq!(reloaded, "changed    rpc.keys: 1 loaded\nto restart cache: 17 instead of 192\n");

    // An invalid configuration is rejected and changes nothing.
    let good = fs::read_to_string(own.join("node.toml")).unwrap();
    prepend_settings(&own, "cash = 1");
    assert!(run_failing(&["admin", "reload", "--ipcpath", &socket]).contains("unknown field"));
    fs::write(own.join("node.toml"), good.replace("trusted-peers", "bootnodes")).unwrap();
    assert!(admin(&["reload"]).contains("trusted-peers: [] instead of"));

    let peer = cluster.peers()[1].clone();
    admin(&["add-peer", &peer]);
    until(node, "connected again", |status| status["cluster"]["peers"].as_array().unwrap().len() == 1).await;
    admin(&["remove-peer", peer.rsplit('/').next().unwrap()]);
    admin(&["log-level", "warn,pervade_node=debug"]);
    assert!(run_failing(&["admin", "log-level", "loud", "--ipcpath", &socket]).contains("is not a log level"));
}

/// Waits until the number of the node's oldest block satisfies `condition`.
async fn until_oldest(node: &RunningNode, condition: impl Fn(u64) -> bool) {
    let started = Instant::now();
    loop {
        let capabilities = node.rpc.call("eth_capabilities", json!([])).await.unwrap();
        if condition(parse_quantity(&capabilities["blocks"]["oldestBlock"]).unwrap().to()) {
            return;
        }
        assert!(started.elapsed() < WAIT, "{capabilities}\n{}", node.log_tail());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_node_prunes_old_blocks_and_backfills_them_across_kills() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(directory.path(), 1, 10).unwrap();
    // Build empty blocks quickly, because the latest 256 blocks are never pruned.
    for file in [cluster.genesis().to_owned(), cluster.node_dir(0).join("genesis.json")] {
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
    assert!(gone.to_string().contains("is pruned"), "{gone}");
    let gone = run_failing(&["thing", "history", &hash.to_string(), "--rpc", follower.rpc.url()]);
    assert!(gone.contains("the requested history is pruned") && gone.contains("--retained"), "{gone}");
    assert!(follower.rpc.call("eth_getTransactionReceipt", json!([hash])).await.unwrap().is_null());
    let genesis = validator.rpc.call("eth_getBlockByNumber", json!(["0x0", false])).await.unwrap();
    assert_eq!(json!(follower.rpc.signing_domain().await.unwrap().genesis_hash), genesis["hash"]);
    drop(follower);

    let error = RunningNode::start(&with(&["--backfill=0", "--history.chain=10"])).await.unwrap_err();
    assert!(error.to_string().contains("remove one of them"), "{error}");
    for target in [number + 5, 1] {
        let mut follower = RunningNode::start(&with(&[&format!("--backfill={target}")])).await.unwrap();
        until_oldest(&follower, |oldest| oldest == target).await;
        let range = json!([{ "fromBlock": format!("{target:#x}") }]);
        let started = Instant::now();
        while let Err(error) = follower.rpc.call("pervade_getObservations", range.clone()).await {
            assert!(started.elapsed() < WAIT, "the backfilled blocks were not indexed: {error}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        follower.kill().unwrap();
    }
    cluster.kill(0).unwrap();
    let follower = cluster.follower("follower").await.unwrap();
    assert_eq!(follower.rpc.call("eth_getTransactionReceipt", json!([hash])).await.unwrap(), receipt);
    assert!(run_failing(&["status", "--rpc", follower.rpc.url(), "--wait", "1s"]).contains("it has no peers"));
    assert!(follower.stop().await.unwrap().success());
    pervade(&["datadir", "check", "--datadir", directory.path().join("follower").to_str().unwrap()]);
}
