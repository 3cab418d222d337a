//! Tests that every command refuses the data with other rules or a newer format, and changes no file.
use crate::{access::succeed, founding::fail};
use alloy_primitives::{B256, Bytes, b256, keccak256};
use pervade_chainspec::{ChainSpec, ProtocolVersion};
use pervade_node::{datadir::DataDir, recovery::Plan, snapshot::SnapshotWriter, stores::STORES};
use pervade_storage::{Block, RulesStamp, StorageOptions};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

pub const DATA: &str = "devnet/node0/data";
/// The reasons for a refusal.
const OLDER: &str = "a release before 0.4.0";
const NEWER: &str = "install a newer release";

/// Creates a network whose validator has a database, and beside it a plain backup and a copy of the genesis file.
pub fn network() -> TempDir {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path();
    let genesis = root.path().join("new.json");
    succeed(dir, "testnet init --validators 1 --dir devnet");
    fs::copy(dir.join("devnet/genesis.json"), &genesis).unwrap();
    DataDir::new(dir.join(DATA)).open_chain(Some(&genesis), StorageOptions::default()).unwrap();
    succeed(dir, "backup backup --dir devnet/node0 --plain");
    root
}

/// Returns the stamp of release 0.3.0, which had other rules under the same version number.
fn other_rules() -> RulesStamp {
    let version = ProtocolVersion::new(3);
    let rules_digest = b256!("1f76f52406d83a7d08d2a81494a6d82c0b8dc5664d9b990bf99fc4c70bebfd7d");
    RulesStamp { first: version, last: version, digest: keccak256(rules_digest) }
}

fn edit_json(file: &Path, edit: impl FnOnce(&mut Value)) {
    let mut value: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    edit(&mut value);
    fs::write(file, value.to_string()).unwrap();
}

/// Returns every path below `dir`, with the hash of its contents if it is a file.
pub fn hashes(dir: &Path) -> BTreeMap<PathBuf, Option<B256>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(hashes(&path));
        }
        let hash = path.is_file().then(|| keccak256(fs::read(&path).unwrap()));
        found.insert(path, hash);
    }
    found
}

fn assert_refused(dir: &Path, command: &str, reason: &str) {
    let before = hashes(dir);
    fail(dir, command, reason);
    assert_eq!(hashes(dir), before, "{command}");
}

fn assert_every_command_refuses(dir: &Path, reason: &str) {
    let block = Bytes::from(alloy_rlp::encode(Block::default()));
    let blocks = [block.clone(), block];
    let plan = Plan { format: 1, genesis: B256::ZERO, validators: Vec::new(), polka: None, blocks };
    fs::write(dir.join("plan.json"), serde_json::to_vec(&plan).unwrap()).unwrap();
    let accept = format!("recovery accept plan.json --checkpoint 1:{}", B256::repeat_byte(1));
    for command in [
        "node",
        "import blocks.rlp",
        "export blocks.rlp",
        "import --snapshot snapshot",
        "export --snapshot snapshot",
        "datadir stats",
        "datadir check",
        "datadir prune --keep 1",
        "datadir reindex",
        "datadir repair-agreements",
        "datadir rehearse",
        "datadir migrate",
        "recovery report report.json",
        accept.as_str(),
    ] {
        assert_refused(dir, &format!("{command} --datadir {DATA}"), reason);
        assert_refused(dir, &format!("{command} --datadir {DATA} --chain new.json"), reason);
    }
    assert_refused(dir, &format!("node --dev --datadir {DATA} --log.file {DATA}/node.log"), reason);
    assert_refused(dir, "devnet --validators 1", reason);
    assert_refused(dir, "backup second --dir devnet/node0", reason);
    assert_refused(dir, "restore backup --dir devnet/node0 --yes", reason);
    assert_refused(
        dir,
        &format!("signer --listen unix:socket --key key --chain new.json --sign-state {DATA}/consensus"),
        reason,
    );
}

#[test]
fn long_database_of_an_old_release_is_left_untouched() {
    let dir = network();
    fs::remove_file(dir.path().join(DATA).join("db/rules")).unwrap();
    assert_every_command_refuses(dir.path(), OLDER);
}

#[test]
fn long_directory_of_an_old_release_is_left_untouched_without_its_database() {
    let dir = network();
    let data = dir.path().join(DATA);
    fs::remove_dir_all(data.join("db")).unwrap();
    edit_json(&data.join("genesis.json"), |genesis| genesis["config"]["pervade"]["protocolVersion"] = json!(2));
    assert_every_command_refuses(dir.path(), "config.pervade.protocolVersion");
}

#[test]
fn long_database_with_other_rules_under_the_same_number_is_left_untouched() {
    let dir = network();
    let data = dir.path().join(DATA);
    fs::remove_file(data.join("rules")).unwrap();
    fs::write(data.join("db/rules"), other_rules().encoded()).unwrap();
    assert_every_command_refuses(dir.path(), OLDER);

    // The genesis file is still valid, so the other stores would become part of a new chain.
    fs::remove_dir_all(data.join("db")).unwrap();
    assert_every_command_refuses(dir.path(), OLDER);
}

#[test]
fn backup_with_other_rules_restores_nothing() {
    let dir = network();
    let file = dir.path().join("backup/manifest.json");
    edit_json(&file, |manifest| manifest["rules"] = json!(Bytes::from(other_rules().encoded())));
    assert_refused(dir.path(), "restore backup --dir new --yes", OLDER);
    edit_json(&file, |manifest| {
        manifest["format"] = json!(1);
        manifest.as_object_mut().unwrap().remove("rules");
    });
    assert_refused(dir.path(), "restore backup --dir new --yes", OLDER);
}

#[test]
fn snapshot_with_other_rules_creates_no_directory() {
    let dir = network();
    let genesis = ChainSpec::read(&dir.path().join("new.json")).unwrap().genesis_hash();
    let other = SnapshotWriter::new(Vec::new(), "snapshot", &genesis, 1, &other_rules()).unwrap().finish().unwrap();
    let old = [&b"PVSNAPSH"[..], &1_u32.to_be_bytes(), &[0; 40]].concat();
    for snapshot in [other, old] {
        fs::write(dir.path().join("snapshot"), snapshot).unwrap();
        assert_refused(dir.path(), "import --snapshot snapshot --chain new.json --datadir new", OLDER);
    }
}

#[test]
fn long_directory_with_any_newer_store_is_left_untouched() {
    let dir = network();
    let dir = dir.path();
    for store in STORES {
        let directory = dir.join(DATA).join(store.directory);
        let file = directory.join("FORMAT");
        fs::create_dir_all(&directory).unwrap();
        fs::write(&file, store.format.marker(store.format.newest() + 1)).unwrap();
        assert_refused(dir, &format!("node --datadir {DATA}"), &format!("the {} in {DATA}", store.format.name));
        if store.directory == "agreements" {
            assert_every_command_refuses(dir, NEWER);
        }
        fs::remove_file(file).unwrap();
    }
}

#[test]
fn newer_backup_snapshot_and_sign_state_are_left_untouched() {
    let dir = network();
    let dir = dir.path();
    // The hash of a file is not needed to refuse it, so the manifest need not list this one.
    fs::write(dir.join("backup/data/FORMAT"), "2\n").unwrap();
    assert_refused(dir, "restore backup --dir new --yes", NEWER);
    fs::write(dir.join("backup/manifest.json"), r#"{"format":4,"parts":[]}"#).unwrap();
    assert_refused(dir, "restore backup --dir new --yes", "the backup has format 4");

    fs::write(dir.join("snapshot"), [&b"PVSNAPSH"[..], &3_u32.to_be_bytes(), &[0; 40]].concat()).unwrap();
    assert_refused(dir, "import --snapshot snapshot --chain new.json --datadir new", "the snapshot has format 3");

    fs::create_dir(dir.join("signer")).unwrap();
    fs::write(dir.join("signer/FORMAT"), "2\n").unwrap();
    assert_refused(dir, "signer --listen unix:socket --key key --chain new.json --sign-state signer", NEWER);
}
