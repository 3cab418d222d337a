//! Tests that a backup keeps its secrets, and still restores a node whose disk is gone.
use crate::{
    access::{RunningNode, free_ports, http, run, succeed},
    founding::fail,
    other_rules::{DATA, hashes, network},
    process::text,
    recovery::found,
};
use alloy_primitives::keccak256;
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
};

const MAPPING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../contracts/models/climate/json-sensor.mapping.json");
/// A part of a private message that nothing else contains.
const MARK: &str = "marked-4f9c1e77";

/// Returns the files below a directory.
fn files(dir: &Path) -> Vec<PathBuf> {
    hashes(dir).into_iter().filter_map(|(path, hash)| hash.map(|_| path)).collect()
}

fn has_text(dir: &Path, text: &str) -> bool {
    files(dir).iter().any(|file| fs::read(file).unwrap().windows(text.len()).any(|part| part == text.as_bytes()))
}

#[tokio::test]
async fn long_backup_shows_no_secret_and_restores_the_readings_without_the_nodes_disk() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let [port, webhooks] = free_ports();
    found(dir, ["a"]);
    let api_key = fs::read_to_string(dir.join("a/api-keys.txt")).unwrap().split(' ').next().unwrap().to_owned();
    let rpc = format!("--rpc http://127.0.0.1:{port}/{api_key}");
    let start = || {
        let gateway = format!("--gateway.webhooks 127.0.0.1:{webhooks} --gateway.tenants *");
        let flags = format!("--config node.toml --metrics 127.0.0.1:0 --port 0 {gateway}");
        RunningNode::start(&dir.join("a"), port, &flags)
    };
    let has_reading =
        || text(&run(dir, &format!("thing history urn:example:cellar {rpc}")).stdout).contains("Temperature");

    let node = start();
    let status = r#"{"jsonrpc":"2.0","id":1,"method":"pervade_privateStatus"}"#;
    node.wait_until("it has caught up", || {
        http(port, &format!("POST /{api_key}"), status).contains(r#""isSynced":true"#)
    });
    let admin = "--key a-keys/admin.json --password a-keys/admin-password.txt";
    let added =
        succeed(dir, &format!("thing add urn:example:cellar --private --webhook --mapping {MAPPING} {admin} {rpc}"));
    let field = |label| added.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next()).unwrap();
    let post = reqwest::Client::new().post(field("webhook")).bearer_auth(field("secret"));
    post.body(format!(r#"{{"temperature":9,"note":"{MARK}"}}"#)).send().await.unwrap().error_for_status().unwrap();
    node.wait_until("it has the reading", has_reading);

    // The plain backup is the control, in which the search must find each secret.
    succeed(dir, "backup encrypted --dir a");
    succeed(dir, "backup plain --dir a --plain");
    let read = |name: &str| fs::read_to_string(dir.join("a").join(name)).unwrap().trim().to_owned();
    let passwords = ["password.txt", "agent-password.txt", "gateway-password.txt", "nodekey"].map(read);
    for secret in passwords.iter().map(String::as_str).chain([MARK, &api_key]) {
        assert_eq!(["encrypted", "plain"].map(|name| has_text(&dir.join(name), secret)), [false, true], "{secret}");
    }
    drop(node);
    assert!(has_text(&dir.join("a-keys"), "AGE-SECRET-KEY-1") && !has_text(&dir.join("a"), "AGE-SECRET-KEY-1"));

    // A sole validator has no peer, so its chain and sign state come from elsewhere.
    let kept = ["db", "consensus"];
    kept.iter().for_each(|name| fs::rename(dir.join("a/data").join(name), dir.join(name)).unwrap());
    fs::remove_dir_all(dir.join("a")).unwrap();
    fs::rename(dir.join("a-keys"), dir.join("safe")).unwrap();
    succeed(dir, "member init b --host 127.0.0.1 --dir b");
    fail(dir, "restore encrypted --dir a --yes", "--backup-key: is required");
    fail(dir, "restore encrypted --dir a --yes --backup-key b-keys/backup-key.txt", "does not fit this backup");
    fail(dir, "restore encrypted --dir a --yes --backup-key safe/admin-password.txt", "has no secret key");
    assert!(!dir.join("a").exists());

    succeed(dir, "restore encrypted --dir a --yes --backup-key safe/backup-key.txt");
    kept.iter().for_each(|name| fs::rename(dir.join(name), dir.join("a/data").join(name)).unwrap());
    start().wait_until("it has the reading again", has_reading);
}

#[test]
fn restore_skips_the_gateways_journal_in_a_backup_of_release_0_4_0() {
    let root = network();
    let dir = root.path();
    // That release has copied a journal among the settings. The controls are a file beside it, and one of its names elsewhere.
    let journal = ["site/journal.redb", "site/journal.log", "site/FORMAT", "site/dead-letters/1"];
    let others = ["site/gateway.json", "notes/journal.log"];
    let manifest_file = dir.join("backup/manifest.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&manifest_file).unwrap()).unwrap();
    assert_eq!(manifest["format"], 2);
    for name in journal.iter().chain(&others) {
        let file = dir.join("backup/node").join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, name).unwrap();
        manifest["files"][format!("node/{name}")] = json!(keccak256(name));
    }
    fs::write(manifest_file, manifest.to_string()).unwrap();

    succeed(dir, "restore backup --dir restored --yes");
    let is_restored = |name: &str| dir.join("restored").join(name).exists();
    assert_eq!((journal.map(is_restored), others.map(is_restored)), ([false; 4], [true; 2]));
}

#[test]
fn node_without_a_key_is_asked_for_one_and_writes_no_plain_backup_by_default() {
    let root = network();
    let dir = root.path();
    let rehearse = format!("datadir rehearse --datadir {DATA}");
    // This is the state in which release 0.4.0 has left a node.
    fs::remove_file(dir.join("devnet/node0/backup-recipients.txt")).unwrap();
    fail(dir, &rehearse, "run `pervade member backup-key --dir devnet/node0");
    fail(dir, "backup nightly --dir devnet/node0", "run `pervade member backup-key`");
    assert!(!dir.join("nightly").exists());

    fail(dir, "member backup-key --dir devnet/node0 --keys devnet/node0/keys", "inside the node's directory");
    // A repetition changes nothing, and another directory adds a second key.
    for keys in ["first", "first", "second"] {
        succeed(dir, &format!("member backup-key --dir devnet/node0 --keys {keys}"));
    }
    assert_eq!(fs::read_to_string(dir.join("devnet/node0/backup-recipients.txt")).unwrap().lines().count(), 2);
    succeed(dir, &rehearse);
    succeed(dir, "backup nightly --dir devnet/node0");
    for keys in ["first", "second"] {
        succeed(dir, &format!("restore nightly --dir {keys}-node --yes --backup-key {keys}/backup-key.txt"));
        for file in files(&dir.join("devnet/node0")).iter().filter(|file| !file.starts_with(dir.join(DATA))) {
            let restored = dir.join(format!("{keys}-node")).join(file.file_name().unwrap());
            assert_eq!(fs::read(restored).unwrap(), fs::read(file).unwrap());
        }
    }

    for contents in ["", "age1typo\n"] {
        fs::write(dir.join("devnet/node0/backup-recipients.txt"), contents).unwrap();
        fail(dir, "backup later --dir devnet/node0", "needs one public key");
    }
}
