//! Tests of validator clusters that run as real processes. Long tests have a `slow_` prefix, and `cargo run -p
//! pervade-tests --bin cluster` runs longer scenarios.
use alloy_primitives::{Address, B256, Bytes, U256, hex};
use alloy_sol_types::SolCall;
use pervade_contracts::IThings;
use pervade_tests::{
    cluster::{
        LocalCluster, flips, hostile, kill_under_load, latency, lost_content, members, one_dead, partition, recovery,
        rejoin, snapshot,
    },
    harness::{
        Change, DEV_CHAIN_ID, Fees, RpcFailure, RunningNode, dev_account, enacted, parse_quantity, pervade_binary,
        run_command, sign_call, sign_deploy, sign_transfer,
    },
};
use serde_json::{Value, json};
use std::{
    ffi::OsStr,
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

const WAIT: Duration = Duration::from_secs(20);
const RECEIVER: Address = Address::repeat_byte(9);

/// Sends a transfer from the first development account and returns its hash.
async fn transfer(node: &RunningNode, nonce: u64) -> B256 {
    let (hash, raw) = sign_transfer(&dev_account(0), DEV_CHAIN_ID, nonce, RECEIVER, U256::from(1), Fees::default());
    node.rpc.call("eth_sendRawTransaction", json!([raw])).await.unwrap();
    hash
}

/// Returns the block number of a receipt.
fn block_of(receipt: &Value) -> u64 {
    parse_quantity(&receipt["blockNumber"]).unwrap().to()
}

/// Waits until a node has at least `count` peers.
async fn wait_for_peers(node: &RunningNode, count: usize) {
    let started = Instant::now();
    loop {
        let status = node.rpc.call("pervade_nodeStatus", json!([])).await.unwrap();
        if status["cluster"]["peers"].as_array().unwrap().len() >= count {
            return;
        }
        assert!(started.elapsed() < WAIT, "{status}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn four_validators_survive_a_kill_and_serve_a_follower() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(directory.path(), 4, 200).unwrap();
    cluster.start_all().await.unwrap();

    // A transaction sent to one node is included in the same block on all nodes.
    let hash = transfer(cluster.node(0), 0).await;
    let receipt = cluster.node(3).wait_for_receipt(&hash, WAIT).await.unwrap();
    assert_eq!(receipt["status"], "0x1");
    let included = block_of(&receipt);
    for index in 0..4 {
        cluster.node(index).wait_for_height(included, WAIT).await.unwrap();
    }
    cluster.assert_same_block(included).await.unwrap();

    // A validator that created its sign state after block 1 sits out the next two heights. This is the second one.
    let hash = transfer(cluster.node(0), 1).await;
    cluster.node(3).wait_for_receipt(&hash, WAIT).await.unwrap();

    // Three of four validators keep deciding blocks, and the killed one catches up after a restart.
    cluster.kill(2).unwrap();
    let hash = transfer(cluster.node(0), 2).await;
    cluster.node(1).wait_for_receipt(&hash, WAIT).await.unwrap();
    cluster.start(&[2]).await.unwrap();
    cluster.node(2).wait_for_receipt(&hash, WAIT).await.unwrap();

    // A new follower syncs from genesis and forwards transactions.
    let follower = cluster.follower("follower").await.unwrap();
    follower.wait_for_receipt(&hash, WAIT).await.unwrap();
    let hash = transfer(&follower, 3).await;
    for index in 0..4 {
        cluster.node(index).wait_for_receipt(&hash, WAIT).await.unwrap();
    }
    let receipt = follower.wait_for_receipt(&hash, WAIT).await.unwrap();
    cluster.assert_same_block(block_of(&receipt)).await.unwrap();

    // The follower's head can be verified from the genesis file alone.
    let verified = verify(&follower, cluster.genesis());
    assert!(verified.number >= included);
    let status = cluster.node(1).rpc.call("pervade_nodeStatus", json!([])).await.unwrap();
    assert_eq!((&status["validators"], &status["cluster"]["role"]), (&json!(4), &json!("validator")));
    // Connections to the restarted node return when the peers redial.
    wait_for_peers(cluster.node(1), 3).await;
}

/// What `pervade verify` reports.
struct Verified {
    /// The number of the head block.
    number: u64,
    /// The number of changes of the validator set.
    changes: u64,
}

/// Verifies the head of a node from the genesis file alone.
fn verify(node: &RunningNode, genesis: &Path) -> Verified {
    let output = run_command(["verify", "--rpc", node.rpc.url(), "--from-genesis", genesis.to_str().unwrap()]).unwrap();
    assert!(output.status.success(), "{output:?}");
    let number_after = |label: &str| {
        let mut words = output.stdout.split_whitespace().skip_while(|word| *word != label);
        words.nth(1).unwrap().parse().unwrap()
    };
    Verified { number: number_after("block"), changes: number_after("followed") }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_nodes_recover_lost_blobs_despite_a_forger() {
    let directory = tempfile::tempdir().unwrap();
    println!("{}", lost_content(directory.path()).await.unwrap());
}

/// Runs a `pervade` command on a data directory, asserts that it succeeds, and returns its output.
fn run_on(datadir: &Path, genesis: &Path, command: &[&str], arguments: &[&str]) -> String {
    let mut all: Vec<&OsStr> = command.iter().map(OsStr::new).collect();
    all.extend([OsStr::new("--datadir"), datadir.as_os_str(), OsStr::new("--chain"), genesis.as_os_str()]);
    all.extend(arguments.iter().map(OsStr::new));
    let output = run_command(&all).unwrap();
    assert!(output.status.success(), "{command:?}: {}{}", output.stdout, output.stderr);
    output.stdout
}

#[tokio::test(flavor = "multi_thread")]
async fn long_snapshot_import_survives_repeated_kills() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(directory.path(), 1, 200).unwrap();
    cluster.start_all().await.unwrap();
    let validator = cluster.voter(0).unwrap();
    let funds = U256::from(10).pow(U256::from(18));
    let node = cluster.node(0);
    let genesis = cluster.genesis();
    let (hash, raw) = sign_transfer(&dev_account(0), DEV_CHAIN_ID, 0, validator.address(), funds, Fees::default());
    node.rpc.call("eth_sendRawTransaction", json!([raw])).await.unwrap();
    node.wait_for_receipt(&hash, WAIT).await.unwrap();
    let change = Change::seat(validator.address(), &cluster.signer(0).unwrap(), 2);
    let enacted = change.pass(&node.rpc, &[&validator], WAIT).await.unwrap();
    // An export reads the state on disk, and empty blocks alone are in no hurry to write theirs.
    node.wait_for_height(enacted + 2, WAIT).await.unwrap();
    let last = block_of(&node.wait_for_receipt(&transfer(node, 1).await, WAIT).await.unwrap());
    node.wait_for_height(last + 2, WAIT).await.unwrap();

    let file = directory.path().join("chain.snapshot");
    let datadir = directory.path().join("follower");
    let file = file.to_str().unwrap();
    run_on(&cluster.datadir(0), genesis, &["export", "--snapshot"], &["--history.blocks", "2", file]);
    for milliseconds in [5, 20, 40, 80] {
        let mut import = Command::new(pervade_binary().unwrap());
        import.args(["import", "--snapshot", file, "--datadir"]).arg(&datadir).arg("--chain").arg(genesis);
        let mut import = import.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        tokio::time::sleep(Duration::from_millis(milliseconds)).await;
        import.kill().unwrap();
        import.wait().unwrap();
    }
    println!("{}", run_on(&datadir, genesis, &["import", "--snapshot"], &[file]));

    // The node follows the chain, forwards transactions, and serves a head that verifies against the genesis file.
    let follower = cluster.follower("follower").await.unwrap();
    let hash = transfer(&follower, 2).await;
    let included = block_of(&follower.wait_for_receipt(&hash, WAIT).await.unwrap());
    assert!(included > enacted + 2);
    assert!(verify(&follower, genesis).changes > 0);
    let capabilities = follower.rpc.call("eth_capabilities", json!([])).await.unwrap();
    assert!(parse_quantity(&capabilities["blocks"]["oldestBlock"]).unwrap() > U256::from(enacted), "{capabilities}");

    // Requests for blocks before the snapshot return a pruning error.
    let logs = json!({ "fromBlock": "0x0", "toBlock": "latest" });
    for (method, arguments) in [("eth_getBlockByNumber", json!(["0x1", false])), ("eth_getLogs", json!([logs]))] {
        let error = follower.rpc.call(method, arguments).await.unwrap_err();
        assert!(matches!(error, RpcFailure::Rejected { code: 4444, .. }), "{error}");
        assert!(error.to_string().contains("is pruned"), "{error}");
    }
    assert!(follower.stop().await.unwrap().success());
    run_on(&datadir, genesis, &["datadir", "check"], &[]);
    run_on(&datadir, genesis, &["datadir", "reindex"], &[]);
    assert!(run_on(&datadir, genesis, &["datadir", "stats"], &[]).contains("and later"));
    run_on(&datadir, genesis, &["export"], &[directory.path().join("blocks.rlp").to_str().unwrap()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn long_snapshot_sync_survives_repeated_kills() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(directory.path(), 4, 50).unwrap();
    cluster.start_all().await.unwrap();
    register_lamp(cluster.node(0)).await;
    for nonce in 0..10 {
        let hash = transfer(cluster.node(0), nonce).await;
        cluster.node(0).wait_for_receipt(&hash, WAIT).await.unwrap();
    }
    let options = cluster.follower_options("follower").arg("--syncmode").arg("snap");
    for milliseconds in [100, 500, 1_500, 2_000] {
        let mut follower = RunningNode::start(&options).await.unwrap();
        tokio::time::sleep(Duration::from_millis(milliseconds)).await;
        follower.kill().unwrap();
    }
    let follower = RunningNode::start(&options).await.unwrap();
    let hash = transfer(cluster.node(1), 10).await;
    follower.wait_for_receipt(&hash, WAIT).await.unwrap();
    let hash = transfer(&follower, 11).await;
    cluster.node(2).wait_for_receipt(&hash, WAIT).await.unwrap();
    let capabilities = follower.rpc.call("eth_capabilities", json!([])).await.unwrap();
    assert!(parse_quantity(&capabilities["blocks"]["oldestBlock"]).unwrap() >= U256::from(8), "{capabilities}");
    assert!(follower.log().contains("downloading snapshot from peers"));
    let things = run_command(["thing", "list", "--rpc", follower.rpc.url()]).unwrap();
    assert!(things.stdout.contains(LAMP), "a thing registered before the snapshot must be listed: {things:?}");
    verify(&follower, cluster.genesis());
    assert!(follower.stop().await.unwrap().success());
    run_on(&directory.path().join("follower"), cluster.genesis(), &["datadir", "check"], &[]);

    // A validator that lost its disk, including its sign state, also recovers through snapshot sync.
    cluster.kill(3).unwrap();
    std::fs::remove_dir_all(cluster.datadir(3)).unwrap();
    cluster.start_with(&[3], &["--syncmode", "snap"]).await.unwrap();
    let hash = transfer(cluster.node(0), 12).await;
    cluster.node(3).wait_for_receipt(&hash, WAIT).await.unwrap();
    assert!(cluster.node(3).log().contains("signing is disabled through this height"));
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_snapshot_sync_is_faster_than_full_sync() {
    let directory = tempfile::tempdir().unwrap();
    let report = snapshot(directory.path(), 20_000, 40_000).await.unwrap();
    println!("{report}");
    assert!(report.snap.elapsed < report.full.elapsed, "{report}");
}

const LAMP: &str = "urn:example:lamp";

/// Registers a keyless thing from the second development account.
async fn register_lamp(node: &RunningNode) {
    let description = br#"{"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "A lamp",
        "securityDefinitions": {"none": {"scheme": "nosec"}}, "security": "none"}"#;
    let call = IThings::registerCall {
        id: LAMP.into(),
        keyType: IThings::KeyType::None,
        key: Bytes::new(),
        description: description.into(),
        possession: Bytes::new(),
    };
    let to = THINGS.parse().unwrap();
    let input = call.abi_encode().into();
    let (hash, raw) = sign_call(&dev_account(1), DEV_CHAIN_ID, 0, to, input, 2_000_000, Fees::default());
    node.rpc.call("eth_sendRawTransaction", json!([raw])).await.unwrap();
    assert_eq!(node.wait_for_receipt(&hash, WAIT).await.unwrap()["status"], "0x1");
}

/// The code of a contract that forwards its calldata and its whole balance to the Things precompile.
const FORWARDER: [u8; 16] = hex!("365f5f375f5f365f476171015af15000");
const THINGS: &str = "0x0000000000000000000000000000000000007101";

/// Deploys a [`FORWARDER`] that holds one ether and returns its address.
async fn forwarder(node: &RunningNode, nonce: u64) -> Address {
    let owner = dev_account(0);
    let ether = U256::from(10).pow(U256::from(18));
    let fees = Fees::default();
    let address = owner.address().create(nonce + 1);
    let (_, raw) = sign_transfer(&owner, DEV_CHAIN_ID, nonce, address, ether, fees);
    node.rpc.call("eth_sendRawTransaction", json!([raw])).await.unwrap();
    let length = u8::try_from(FORWARDER.len()).unwrap();
    // PUSH1 length, DUP1, PUSH1 offset, PUSH0, CODECOPY, PUSH0, RETURN.
    let creation = [&[0x60, length, 0x80, 0x60, 9, 0x5f, 0x39, 0x5f, 0xf3][..], &FORWARDER].concat();
    let (hash, raw) = sign_deploy(&owner, DEV_CHAIN_ID, nonce + 1, creation.into(), 200_000, fees);
    node.rpc.call("eth_sendRawTransaction", json!([raw])).await.unwrap();
    let receipt = node.wait_for_receipt(&hash, WAIT).await.unwrap();
    assert_eq!(receipt["status"], "0x1");
    address
}

/// Returns the calldata that creates a trigger for `time`, in Unix seconds.
fn time_trigger_call(time: u64) -> Bytes {
    let trigger = IThings::Trigger::new(IThings::TriggerKind::AtTime, [1; 4], 100_000, 100_000_000_000);
    let trigger = IThings::Trigger { startTime: time, ..trigger };
    IThings::createTriggerCall { trigger }.abi_encode().into()
}

/// Returns the timestamp of a node's head.
async fn head_time(node: &RunningNode) -> u64 {
    let head = node.rpc.call("eth_getBlockByNumber", json!(["latest", false])).await.unwrap();
    parse_quantity(&head["timestamp"]).unwrap().to()
}

async fn height(node: &RunningNode) -> u64 {
    parse_quantity(&node.rpc.call("eth_blockNumber", json!([])).await.unwrap()).unwrap().to()
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_idle_chain_builds_blocks_only_for_scheduled_calls() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(directory.path(), 1, 200).unwrap();
    cluster.start_all().await.unwrap();
    let follower = cluster.follower("follower").await.unwrap();
    let validator = cluster.voter(0).unwrap();
    let funds = U256::from(10).pow(U256::from(18));
    let node = cluster.node(0);
    let (hash, raw) = sign_transfer(&dev_account(0), DEV_CHAIN_ID, 0, validator.address(), funds, Fees::default());
    follower.rpc.call("eth_sendRawTransaction", json!([raw])).await.unwrap();
    node.wait_for_receipt(&hash, WAIT).await.unwrap();
    let contract = forwarder(node, 1).await;

    // Empty blocks are built until the proposal that disables them takes effect.
    node.wait_for_height(height(node).await + 2, WAIT).await.unwrap();
    let enacted = Change::parameter("emptyBlockPeriodMs", 0).pass(&node.rpc, &[&validator], WAIT).await.unwrap();
    node.wait_for_height(enacted + 1, WAIT).await.unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(height(node).await, enacted + 1, "empty blocks must stop without a restart");

    // A trigger that becomes due causes a block.
    let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 4;
    let account = dev_account(0);
    let fees = Fees::default();
    let (hash, raw) = sign_call(&account, DEV_CHAIN_ID, 3, contract, time_trigger_call(time), 3_000_000, fees);
    node.rpc.call("eth_sendRawTransaction", json!([raw])).await.unwrap();
    let receipt = node.wait_for_receipt(&hash, WAIT).await.unwrap();
    assert_eq!(receipt["logs"][0]["address"], THINGS, "{receipt}");
    let created = block_of(&receipt);
    assert_eq!(height(node).await, created);
    node.wait_for_height(created + 1, WAIT).await.unwrap();
    let built_at = head_time(node).await;
    assert!(
        (time..time + 3).contains(&built_at),
        "the trigger was due at {time}, but the block has timestamp {built_at}"
    );
    let block = node.rpc.call("eth_getBlockByNumber", json!(["latest", false])).await.unwrap();
    assert_eq!(
        block["transactions"].as_array().unwrap().len(),
        1,
        "the block must contain only the trigger's action: {block}"
    );

    // The follower has all blocks, and they verify against the genesis file.
    follower.wait_for_height(created + 1, WAIT).await.unwrap();
    let verified = verify(&follower, cluster.genesis());
    assert_eq!(verified.number, created + 1);
}

/// Returns the status code and body of a node's `/ready` endpoint.
async fn ready(node: &RunningNode) -> (u16, Value) {
    let response = reqwest::get(format!("{}/ready", node.rpc.url())).await.unwrap();
    let code = response.status().as_u16();
    (code, serde_json::from_str(&response.text().await.unwrap()).unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_new_validator_joins_when_synced_and_its_loss_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(directory.path(), 1, 200).unwrap();
    cluster.start_all().await.unwrap();
    let added = cluster.prepare_validator().unwrap();
    let validator = cluster.voter(0).unwrap();
    let newcomer = cluster.signer(added).unwrap();
    let funds = U256::from(10).pow(U256::from(18));
    let node = cluster.node(0);
    let (hash, raw) = sign_transfer(&dev_account(0), DEV_CHAIN_ID, 0, newcomer.address(), funds, Fees::default());
    node.rpc.call("eth_sendRawTransaction", json!([raw])).await.unwrap();
    node.wait_for_receipt(&hash, WAIT).await.unwrap();

    // The chain continues, because the new key is not active until a node runs it.
    let proposal = Change::power(&newcomer, 1).vote(&node.rpc, &[&validator], WAIT).await.unwrap();
    node.wait_for_height(height(node).await + 4, WAIT).await.unwrap();
    cluster.start(&[added]).await.unwrap();
    let enacted = enacted(&cluster.node(0).rpc, proposal, WAIT).await.unwrap();
    for index in [0, added] {
        cluster.node(index).wait_for_height(enacted + 4, WAIT).await.unwrap();
    }
    assert!(cluster.node(0).log().contains("validator set changed"));
    assert_eq!(ready(cluster.node(0)).await.0, 200);

    // One of two validators cannot decide blocks, and it reports which validator is missing.
    cluster.kill(added).unwrap();
    let started = Instant::now();
    let (mut code, mut body) = ready(cluster.node(0)).await;
    while body["stall"].is_null() {
        assert!(started.elapsed() < 2 * WAIT, "{body}");
        tokio::time::sleep(Duration::from_millis(100)).await;
        (code, body) = ready(cluster.node(0)).await;
    }
    let stall = &body["stall"];
    assert_eq!((code, &stall["onlinePower"], &stall["power"]), (503, &json!(1), &json!(2)), "{body}");
    assert_eq!(stall["missing"], json!([newcomer.address()]));
    assert!(stall["advice"].as_str().unwrap().contains("--validator.unsigned"));
    assert!(cluster.node(0).log().contains("consensus is stalled"));

    cluster.start(&[added]).await.unwrap();
    let target = height(cluster.node(0)).await + 2;
    cluster.node(0).wait_for_height(target, WAIT).await.unwrap();
    assert_eq!(ready(cluster.node(0)).await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_validator_exits_with_outdated_sign_state() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(directory.path(), 4, 200).unwrap();
    cluster.start_all().await.unwrap();
    cluster.node(3).wait_for_height(2, WAIT).await.unwrap();
    cluster.stop(3).await.unwrap();
    let data = cluster.datadir(3);
    let copy = directory.path().join("copy");
    let copy_directory = |from: &Path, to: &Path| {
        let status = Command::new("cp").arg("-r").args([from, to]).status().unwrap();
        assert!(status.success());
    };
    copy_directory(&data, &copy);
    cluster.start(&[3]).await.unwrap();
    let target = height(cluster.node(0)).await + 6;
    cluster.node(3).wait_for_height(target, WAIT).await.unwrap();
    cluster.stop(3).await.unwrap();

    std::fs::remove_dir_all(&data).unwrap();
    copy_directory(&copy, &data);
    // The node may respond to requests before it detects the outdated sign state.
    let mut is_running = cluster.start(&[3]).await.is_ok();
    for _ in 0..2_000 {
        is_running = is_running && cluster.node_mut(3).is_running();
        if !is_running {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(!is_running, "the node is still running");
    let log = std::fs::read_to_string(data.with_extension("log")).unwrap();
    assert!(log.contains("another process is signing with this key"), "{log}");

    // Follow the error's advice, and make the quorum depend on the node once it may sign again.
    std::fs::remove_dir_all(data.join("consensus")).unwrap();
    cluster.start(&[3]).await.unwrap();
    cluster.node(3).wait_for_height(height(cluster.node(0)).await + 5, WAIT).await.unwrap();
    cluster.kill(2).unwrap();
    cluster.node(3).wait_for_height(height(cluster.node(0)).await + 3, WAIT).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_validator_set_changes_under_load() {
    let directory = tempfile::tempdir().unwrap();
    let report = members(directory.path(), 30).await.unwrap();
    println!("{report}");
    assert_eq!(report.lost, 0, "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_flipped_bits_are_detected_or_harmless() {
    let directory = tempfile::tempdir().unwrap();
    let seed = rand::random();
    println!("seed {seed}");
    let report = flips(directory.path(), 32, seed).await.unwrap();
    println!("{report}");
    assert_eq!(report.failures, Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_hostile_peers_do_not_stop_the_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let seed = rand::random();
    println!("seed {seed}");
    let report = hostile(directory.path(), Duration::from_secs(10), seed).await.unwrap();
    println!("{report}");
    for attack in &report.attacks {
        let [before, peak, _] = attack.memory_mib;
        assert!(peak < before + 500.0, "{report}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_rolling_kills_under_load_lose_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let time = Duration::from_secs(60);
    let report = kill_under_load(directory.path(), time, Duration::from_secs(3), 50).await.unwrap();
    println!("{report}");
    assert_eq!(report.lost, 0);
    assert!(report.kills > 3 && report.blocks > 30, "{report}");
}

/// The maximum time to resume after a partition heals, including TCP timeouts and redial delays.
const QUORUM_BACK_MAX: Duration = Duration::from_secs(10);

/// Requires root for network namespaces. The partition lasts long enough for connections to time out.
#[tokio::test(flavor = "multi_thread")]
async fn slow_cluster_recovers_quickly_from_partitions() {
    let directory = tempfile::tempdir().unwrap();
    let report = partition(directory.path(), Duration::from_secs(20)).await.unwrap();
    println!("{report}");
    assert!(report.halves_joined < QUORUM_BACK_MAX, "{report}");
    assert!(report.three > 10, "{report}");
    assert!(report.one_joined < QUORUM_BACK_MAX, "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_receipts_reach_other_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let report = latency(directory.path(), Duration::from_secs(20), 100).await.unwrap();
    println!("{} receipts: {}", report.seen, report.latencies);
    assert_eq!(report.seen, report.acknowledged.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_one_dead_validator_of_four_barely_slows_the_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let report = one_dead(directory.path(), 40).await.unwrap();
    println!("{report:?}");
    assert!(report.one_dead < report.healthy * 3 / 2, "{report:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_validator_rejoins_after_losing_its_data() {
    let directory = tempfile::tempdir().unwrap();
    let report = rejoin(directory.path(), 300).await.unwrap();
    println!("{report:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_network_recovers_after_losing_half_of_its_disks() {
    let directory = tempfile::tempdir().unwrap();
    println!("{:?}", recovery(directory.path()).await.unwrap());
}
