//! Tests backups, and the detection of corrupt files.
use crate::{
    access::{RunningNode, free_ports, http, succeed},
    founding::fail,
};
use serde_json::json;
use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

const START: &str = "--config node.toml --metrics 127.0.0.1:0 --rpc.auth=false";

/// Founds a network whose members have these names and directories.
pub fn found<const N: usize>(dir: &Path, names: [&str; N]) {
    for (name, port) in names.into_iter().zip(free_ports::<N>()) {
        succeed(dir, &format!("member init {name} --host 127.0.0.1 --port {port} --dir {name}"));
    }
    let files = names.map(|name| format!("{name}.member.json")).join(" ");
    let periods = "--block-period-ms 50 --empty-block-period-ms 200";
    succeed(dir, &format!("genesis new --chain-id 7 {periods} --out genesis.json {files}"));
    for name in names {
        succeed(dir, &format!("member join genesis.json --dir {name}"));
    }
}

fn start(dir: &Path, name: &str, flags: &str) -> RunningNode {
    RunningNode::start(&dir.join(name), free_ports::<1>()[0], &format!("{START} {flags}"))
}

fn wait_for_blocks(node: &RunningNode) {
    node.wait_until("it has blocks", || node.is_zero("eth_blockNumber") == Some(false));
}

/// Starts a node, and runs it until it has more than three new blocks.
fn advance(dir: &Path, name: &str, flags: &str) {
    let [port] = free_ports();
    let node = RunningNode::start(&dir.join(name), port, &format!("{START} {flags}"));
    wait_for_blocks(&node);
    let head = || {
        let response = http(port, "POST /", r#"{"jsonrpc":"2.0","id":1,"method":"eth_blockNumber"}"#);
        u64::from_str_radix(response.split_once("\"0x")?.1.split_once('"')?.0, 16).ok()
    };
    let first = head().unwrap();
    node.wait_until("it has new blocks", || head() > Some(first + 3));
}

/// Runs `check` while a bit is flipped at `offset` in every page of a file.
fn while_damaged(file: &Path, offset: usize, check: impl FnOnce()) {
    let intact = fs::read(file).unwrap();
    let mut bytes = intact.clone();
    bytes.iter_mut().skip(offset).step_by(4_096).for_each(|byte| *byte ^= 1);
    fs::write(file, bytes).unwrap();
    check();
    fs::write(file, intact).unwrap();
}

/// Runs `check` while a file or directory is moved away.
fn while_absent(path: &Path, check: impl FnOnce()) {
    fs::rename(path, path.with_extension("away")).unwrap();
    check();
    fs::rename(path.with_extension("away"), path).unwrap();
}

#[test]
fn long_backup_warns_if_it_has_another_data_directory_than_the_settings() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    found(dir, ["a"]);
    let node = start(dir, "a", "--port 0");
    wait_for_blocks(&node);
    drop(node);
    fs::rename(dir.join("a/data"), dir.join("other")).unwrap();
    fs::create_dir(dir.join("a/data")).unwrap();
    fs::copy(dir.join("genesis.json"), dir.join("a/data/genesis.json")).unwrap();
    let printed = succeed(dir, "backup backup --dir a --datadir other");
    assert!(printed.contains("check --datadir"), "{printed}");
}

#[test]
fn long_backup_leaves_out_a_journal_among_the_settings() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    found(dir, ["a"]);
    let node = start(dir, "a", "--port 0");
    wait_for_blocks(&node);
    fs::create_dir_all(dir.join("a/site/dead-letters")).unwrap();
    for name in ["journal.redb", "journal.log", "FORMAT", "dead-letters/1", "gateway.json"] {
        fs::write(dir.join("a/site").join(name), "").unwrap();
    }
    succeed(dir, "backup saved --dir a --plain");
    let saved = fs::read_dir(dir.join("saved/node/site")).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(Vec::from_iter(saved), ["gateway.json"]);
}

#[test]
fn long_restored_validator_has_its_keys_and_does_not_start_the_chain_again() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    found(dir, ["a"]);
    let node = start(dir, "a", "--port 0");
    wait_for_blocks(&node);
    fs::copy(dir.join("a/data/consensus/signed"), dir.join("a/signed")).unwrap();
    fail(dir, "backup a/backup --dir a", "inside the node's directories");
    fail(dir, "backup backup --dir a --datadir elsewhere", "no node has run");
    let printed = succeed(dir, "backup backup --dir a");
    assert!(!printed.contains("outside") && !printed.contains("check --datadir"), "{printed}");
    fail(dir, "backup backup --dir a", "exists; choose a new directory");
    fail(dir, "restore backup --dir a --yes", "private exists");
    while_absent(&dir.join("a/data/private"), || fail(dir, "restore backup --dir a --yes", "in use by another"));
    drop(node);
    let manifest = fs::read_to_string(dir.join("backup/manifest.json")).unwrap();
    assert!(["signed", "journal", "/db/"].iter().all(|name| !manifest.contains(name)), "{manifest}");
    assert_eq!(fs::metadata(dir.join("backup")).unwrap().permissions().mode() & 0o777, 0o700);

    while_damaged(&dir.join("backup/node/nodekey.age"), 9, || {
        fail(dir, "restore backup --dir new --yes", "nodekey.age is missing or damaged");
    });
    succeed(dir, "member init a --host 127.0.0.1 --dir other");
    fail(dir, "restore backup --dir other --yes", "has other keys");
    fail(dir, "restore backup --dir new", "--yes");
    assert!(!dir.join("new").exists());
    succeed(dir, "restore backup --dir new --yes");
    assert!(dir.join("new/data/restoring").exists());
    for name in ["validator.json", "nodekey", "gateway.toml", "client.env", "data/private/FORMAT"] {
        assert_eq!(fs::read(dir.join("new").join(name)).unwrap(), fs::read(dir.join("a").join(name)).unwrap());
    }
    for flags in ["--port 0", "--port 0 --validator.unsigned"] {
        // The advice for a stalled chain is to remove this directory.
        drop(fs::remove_dir_all(dir.join("new/data/consensus")));
        let node = start(dir, "new", flags);
        node.wait_until("it stops", || node.log().contains("would sign those heights again"));
    }
}

#[test]
fn long_validator_that_is_restored_over_an_older_disk_image_does_not_sign() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let data = dir.join("a/data");
    found(dir, ["a"]);
    wait_for_blocks(&start(dir, "a", "--port 0"));
    assert!(Command::new("cp").arg("-a").arg(&data).arg(dir.join("image")).status().unwrap().success());
    let advance = || advance(dir, "a", "--port 0");
    let restore = || {
        fs::remove_dir_all(data.join("private")).unwrap();
        assert!(succeed(dir, "restore backup --dir a --yes").contains("disk image"));
    };
    advance();
    succeed(dir, "backup backup --dir a");
    restore();
    advance();

    fs::remove_dir_all(&data).unwrap();
    fs::rename(dir.join("image"), &data).unwrap();
    restore();
    let signed = fs::read(data.join("consensus/signed")).unwrap();
    let node = start(dir, "a", "--port 0");
    node.wait_until("it stops", || node.log().contains("no newer sign state"));
    assert_eq!(fs::read(data.join("consensus/signed")).unwrap(), signed);
}

#[test]
fn long_restored_validator_that_is_behind_a_peer_rejects_the_unsigned_flag() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    found(dir, ["a", "b"]);
    let _peer = start(dir, "b", "--syncmode full");
    advance(dir, "a", "--syncmode full");
    succeed(dir, "backup backup --dir a");
    succeed(dir, "restore backup --dir new --yes");
    // The restored node gets a chain that reaches its backup, as from a snapshot, but not the head.
    advance(dir, "a", "--syncmode full");
    assert!(Command::new("cp").args(["-a", "a/data/db", "new/data"]).current_dir(dir).status().unwrap().success());
    advance(dir, "a", "--syncmode full");
    let node = start(dir, "new", "--syncmode full --validator.unsigned");
    node.wait_until("it stops", || node.log().contains("but this restored validator has only block"));
    assert!(!dir.join("new/data/consensus/signed").exists());
}

#[test]
fn long_node_does_not_start_until_an_interrupted_restore_is_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    found(dir, ["a"]);
    wait_for_blocks(&start(dir, "a", "--port 0"));
    succeed(dir, "backup backup --dir a");
    fs::rename(dir.join("a/data/private"), dir.join("a/data/private.part")).unwrap();
    let node = start(dir, "a", "--port 0");
    node.wait_until("it stops", || node.log().contains("restore was interrupted"));
    drop(node);
    fail(dir, "datadir check --datadir a/data", "restore was interrupted");
    succeed(dir, "restore backup --dir a --yes");
    wait_for_blocks(&start(dir, "a", "--port 0"));
}

#[test]
fn restored_development_node_does_not_start_the_chain_again() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::create_dir(dir.join("a")).unwrap();
    fs::write(dir.join("a/node.toml"), "datadir = \"data\"\n").unwrap();
    let node = start(dir, "a", "--dev");
    node.wait_until("it serves", || node.is_zero("eth_blockNumber").is_some());
    succeed(dir, "backup backup --dir a --plain");
    succeed(dir, "restore backup --dir new --yes");
    let node = start(dir, "new", "--dev");
    node.wait_until("it stops", || node.log().contains("no peers to sync from"));
}

#[test]
fn directory_of_the_settings_is_not_taken_for_a_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    found(dir, ["a"]);
    fail(dir, "recovery report report.json --datadir a", "has settings but no database");
    assert!(!dir.join("a/db").exists());
}

#[test]
fn slow_restored_validators_do_not_take_each_other_for_a_new_network() {
    let dir = tempfile::tempdir().unwrap();
    let names = ["a", "b"];
    let dir = dir.path();
    found(dir, names);
    names.map(|name| start(dir, name, "--syncmode full")).iter().for_each(wait_for_blocks);
    for name in names {
        succeed(dir, &format!("backup {name}.backup --dir {name}"));
        fs::remove_dir_all(dir.join(name)).unwrap();
        succeed(dir, &format!("restore {name}.backup --dir {name} --yes"));
    }
    for node in &names.map(|name| start(dir, name, "--syncmode full")) {
        node.wait_until("it has warned twice", || node.log().matches("waiting for the heads").count() >= 2);
    }
    assert!(names.iter().all(|name| !dir.join(name).join("data/consensus/signed").exists()));
}

#[test]
fn slow_restored_validator_signs_only_after_its_old_machine_has_stopped() {
    let dir = tempfile::tempdir().unwrap();
    let names = ["a", "b", "c", "d"];
    let dir = dir.path();
    found(dir, names);
    let [old, _b, _c, _d] = names.map(|name| start(dir, name, "--syncmode full"));
    wait_for_blocks(&old);
    succeed(dir, "backup backup --dir a");
    succeed(dir, "restore backup --dir new --yes");
    let restored = start(dir, "new", "--syncmode full --port 0");
    let can_sign = || dir.join("new/data/consensus/signed").exists();
    // Eight warnings take more than twice as long as a node without a copy waits.
    restored.wait_until("it has warned", || can_sign() || restored.log().matches("the old machine").count() >= 8);
    assert!(!can_sign(), "{}", restored.log());
    drop(old);
    restored.wait_until("it can sign", can_sign);
    wait_for_blocks(&restored);
}

#[test]
fn long_corruption_in_any_store_fails_the_check_and_a_query_counts_it() {
    const CHECK: &str = "datadir check --datadir a/data";
    let dir = tempfile::tempdir().unwrap();
    let [port, metrics] = free_ports();
    let dir = dir.path();
    let data = dir.join("a/data");
    found(dir, ["a"]);
    wait_for_blocks(&start(dir, "a", "--port 0"));
    // The first run writes the state that the kill has lost, and the second moves it from the log to files.
    for _ in 0..2 {
        succeed(dir, "datadir reindex --datadir a/data");
    }
    assert!(succeed(dir, CHECK).contains("no problem found"));
    while_absent(&data.join("gateway/journal.redb"), || fail(dir, CHECK, "gateway/journal.redb is missing"));
    while_absent(&data.join("gateway/journal.log"), || fail(dir, CHECK, "gateway/journal.log is truncated"));
    while_absent(&data.join("consensus/signed"), || {
        let printed = succeed(dir, CHECK);
        assert!(printed.contains("consensus/signed is absent") && !printed.contains("no problem"), "{printed}");
    });
    for (file, offset, reason) in [
        ("private/FORMAT", 9, "FORMAT is corrupt"),
        ("txpool/transactions.journal", 20, "transactions.journal"),
        ("consensus/signed", 9, "sign state"),
        ("gateway/journal.redb", 4_096 + 40, "data/gateway: "),
    ] {
        while_damaged(&data.join(file), offset, || fail(dir, CHECK, reason));
    }

    for (file, reason) in [
        ("consensus/log", "log is damaged"),
        ("sinks/positions.json", "positions.json"),
        ("sinks/erp.cursor", "erp.cursor"),
        ("gateway/dead-letters/1.jsonl", "unreadable dead letter"),
    ] {
        let file = data.join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, "{\n{").unwrap();
        fail(dir, CHECK, reason);
        fs::remove_file(file).unwrap();
    }

    // The properties of a file name its column.
    for path in fs::read_dir(data.join("db/db")).unwrap().map(|entry| entry.unwrap().path()) {
        let mut bytes = fs::read(&path).unwrap();
        let is_history = bytes.windows(12).any(|text| text.starts_with(b"namehistory") && !text.ends_with(b"_"));
        if is_history && path.extension().is_some_and(|extension| extension == "sst") {
            bytes[9] ^= 1;
            fs::write(&path, bytes).unwrap();
        }
    }
    fail(dir, CHECK, "history: database: scan: Corruption");
    let node = RunningNode::start(dir, port, &format!("--datadir a/data --port 0 --metrics 127.0.0.1:{metrics}"));
    wait_for_blocks(&node);
    // Every block writes a slot of this contract.
    let params = json!([alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS, "0x0", "0x0"]);
    let query = json!({ "jsonrpc": "2.0", "id": 1, "method": "eth_getStorageAt", "params": params });
    let response = http(port, "POST /", &query.to_string());
    assert!(response.contains("-32603"), "{response}");
    node.wait_until("it counts the error", || {
        http(metrics, "GET /metrics", "").contains("pervade_corrupt_reads_total{store=\"database\"}")
    });
}
