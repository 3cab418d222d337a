//! Files as Windows programs save them, as people mistype them, and as other clients write them.
use crate::{
    access::{RunningNode, free_ports, run, succeed},
    founding::fail,
};
use alloy_signer_local::PrivateKeySigner;
use pervade_node::keys::write_keystore;
use serde_json::{Value, json};
use std::{fs, os::unix::fs::PermissionsExt, path::Path};

const MARK: &str = "\u{feff}";

fn write(dir: &Path, name: &str, contents: impl AsRef<[u8]>) {
    fs::write(dir.join(name), contents).unwrap();
    fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o600)).unwrap();
}

fn genesis(config: &Value, alloc: &Value) -> String {
    json!({"config": config, "gasLimit": "0x47e7c4", "difficulty": "0x1", "alloc": alloc}).to_string()
}

#[test]
fn a_mark_in_a_password_opens_only_the_keys_that_were_made_with_it() {
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path();
    write(dir, "plain.txt", "staple\n");
    write(dir, "marked.txt", format!("{MARK}staple\r\n"));
    fail(dir, "keys new new.json --password marked.txt", "byte order mark");
    assert!(!dir.join("new.json").exists());

    succeed(dir, "keys new new.json --password plain.txt");
    fail(dir, "keys show new.json --password marked.txt", "byte order mark");

    let key = PrivateKeySigner::random();
    write_keystore(&dir.join("old.json"), &key, &format!("{MARK}staple")).unwrap();
    write(dir, "edited.json", format!("{MARK}{}", fs::read_to_string(dir.join("old.json")).unwrap()));
    for file in ["old.json", "edited.json"] {
        assert!(succeed(dir, &format!("keys show {file} --password marked.txt")).contains(&key.address().to_string()));
    }
}

#[test]
fn a_genesis_file_in_utf_16_is_the_same_chain() {
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path();
    let text = genesis(&json!({"chainId": 9}), &json!({}));
    write(dir, "plain.json", &text);
    write(dir, "wide.json", Vec::from_iter(format!("{MARK}{text}").encode_utf16().flat_map(u16::to_le_bytes)));
    assert_eq!(succeed(dir, "genesis check wide.json"), succeed(dir, "genesis check plain.json"));
}

#[test]
fn a_genesis_file_that_fails_the_check_still_opens_its_chain() {
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path();
    let mistyped = json!({"0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92267": {"balance": "1"}});
    // The contract returns 7. Its creation code is this constructor, followed by the deployed code.
    let constructor = "6080604052348015600e575f5ffd5b50600d80601a5f395ff3fe";
    let with_code = |start: &str| {
        let account = json!({"balance": "0", "code": format!("0x{start}608060405260075f5260205ff3")});
        genesis(&json!({"chainId": 9}), &json!({"0x00000000000000000000000000000000000000c1": account}))
    };
    write(dir, "deployed.json", with_code(""));
    succeed(dir, "genesis check deployed.json");

    for (name, text, cause) in [
        ("creation", with_code(constructor), "c1.code: is creation code"),
        ("typo", genesis(&json!({"chainId": 9}), &mistyped), "wrong checksum"),
        ("quorum", genesis(&json!({"chainId": 9, "isQuorum": true}), &json!({})), "pervade genesis new"),
    ] {
        write(dir, "genesis.json", text);
        fail(dir, "genesis check genesis.json", cause);
        write(dir, "blocks.rlp", "");
        succeed(dir, &format!("import --datadir {name} --chain genesis.json blocks.rlp"));
    }

    // Besu implies the earlier forks, which would otherwise be asked for one by one.
    write(dir, "genesis.json", genesis(&json!({"chainId": 9, "londonBlock": 0, "ibft2": {}}), &json!({})));
    fail(dir, "genesis check genesis.json", "pervade genesis new");
}

#[test]
fn an_offer_is_checked_for_size_and_slips() {
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path();
    write(dir, "offer.json", format!(r#"{MARK}{{"parameters": {{"fee": "1", "fee": "2"}}}}"#));
    fail(dir, "agreement try offer.json readings.csv", "duplicate field `fee`");

    fs::File::create(dir.join("offer.json")).unwrap().set_len((16 << 20) + 1).unwrap();
    fail(dir, "agreement try offer.json readings.csv", "exceeds 16 MiB");
}

#[test]
fn a_table_is_checked_against_a_mapping_that_is_given_by_its_id() {
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path();
    let [port] = free_ports();
    let node = RunningNode::start(dir, port, "--dev --datadir data");
    node.wait_until("it answers", || node.is_zero("eth_blockNumber").is_some());
    let rpc = format!("--rpc http://127.0.0.1:{port}");
    let defined = succeed(dir, &format!("mapping define climate/json-sensor {rpc}"));
    let id = defined.lines().find_map(|line| line.strip_prefix("mapping")?.split_whitespace().next()).unwrap();
    let owner = PrivateKeySigner::random().address();
    succeed(dir, &format!("device new logger.json --id urn:x:logger --owner {owner} --from-genesis data/genesis.json"));

    write(dir, "right.csv", "time,temperature\n-10m,4.5\n");
    write(dir, "wrong.csv", "time,Temperature\n-10m,4.5\n");
    let publish =
        |table: &str, id: &str| format!("device publish logger.json --csv {table} --mapping {id} --print {rpc}");
    fail(dir, &publish("wrong.csv", id), "rename it to `temperature`");
    fail(dir, &publish("right.csv", &format!("0x{}", "ab".repeat(32))), "is not defined");
    // The refused rows are not in the outbox.
    assert_eq!(succeed(dir, &publish("right.csv", id)).lines().count(), 1);

    drop(node);
    let offline = run(dir, &publish("right.csv", id));
    assert!(
        offline.status.success() && String::from_utf8_lossy(&offline.stderr).contains("not checked"),
        "{offline:?}"
    );
    assert_eq!(String::from_utf8_lossy(&offline.stdout).lines().count(), 1);
}

#[test]
fn a_device_registers_and_publishes_on_a_development_node() {
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path();
    let [port] = free_ports();
    let node = RunningNode::start(dir, port, "--dev --datadir data");
    node.wait_until("it answers", || node.is_zero("eth_blockNumber").is_some());
    let rpc = format!("--rpc http://127.0.0.1:{port}");
    let key = pervade_node::dev::mnemonic_accounts(1).unwrap().remove(0);
    let owner = key.address();
    succeed(dir, &format!("mapping define climate/json-sensor {rpc}"));
    succeed(dir, &format!("device new logger.json --id urn:x:logger --owner {owner} --from-genesis data/genesis.json"));

    let registered = succeed(dir, &format!("device register logger.json {rpc}"));
    let hash = registered.lines().find_map(|line| line.strip_prefix("transaction ")).unwrap();
    assert!(succeed(dir, &format!("device verify logger.json --receipt {hash} {rpc}")).contains("succeeded  true"));

    write(dir, "key.hex", alloy_primitives::hex::encode(key.to_bytes()));
    write(dir, "password.txt", "staple\n");
    succeed(dir, "keys import key.hex owner.json --password password.txt");
    let message = r#"{"temperature":4.5} --mapping climate/json-sensor"#;
    succeed(dir, &format!("device publish logger.json {message} --account owner.json --password password.txt {rpc}"));
    node.wait_until("it has the reading", || {
        String::from_utf8_lossy(&run(dir, &format!("thing latest urn:x:logger {rpc}")).stdout).contains("4.5")
    });
}
