//! Tests `pervade_getDatabase`, `pervade_getDatabaseSeries` and `pervade_getContent`.
use super::harness::{CHAIN_ID, GAS_PRICE, TestNode, config, signer};
use alloy_consensus::TxLegacy;
use alloy_primitives::{B256, Bytes, TxKind, U256, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use alloy_trie::{Nibbles, TrieAccount, proof::verify_proof};
use pervade_chainspec::{
    Activation, BaseFeeRule, ChainSpec, NetworkParams, PrecompileActivations, ValidatorConfig,
    params::CONTRACT_DATABASE_ADDRESS as DATABASE,
};
use pervade_contracts::IContractDatabase::{
    addCall, appendManyCall, declareCall, openCall, putCall, putManyCall, removeCall,
};
use pervade_storage::{HistoryMode, StateReader, StorageOptions};
use serde_json::{Value, json};

const TABLE: B256 = B256::repeat_byte(0x7a);
/// The number of blocks whose state is retained.
const WINDOW: u64 = 3;

/// Starts a node with the Contract Database enabled.
async fn start() -> TestNode {
    let public_key = signer().credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into();
    let validator = ValidatorConfig { account: signer().address(), public_key, power: 1 };
    let network = NetworkParams {
        funded: vec![(signer().address(), U256::from(u128::MAX))],
        base_fee: BaseFeeRule::Zero,
        precompiles: PrecompileActivations {
            contract_database: Activation::Block(0),
            ..PrecompileActivations::default()
        },
        ..NetworkParams::new(CHAIN_ID, vec![validator])
    };
    let spec = ChainSpec::from_genesis(ChainSpec::new_network(network), None).unwrap();
    let options = StorageOptions { history: HistoryMode::Window { blocks: WINDOW }, ..StorageOptions::default() };
    TestNode::start_on(spec, options, config(), |_| ()).await
}

fn database() -> B256 {
    keccak256((signer().address(), B256::ZERO).abi_encode())
}

fn key(number: u64) -> B256 {
    U256::from(number).into()
}

fn value(seed: u8, length: usize) -> Bytes {
    vec![seed; length].into()
}

/// Sends a call and mines a block with it.
async fn send(node: &TestNode, nonce: u64, call: impl SolCall) {
    let transaction = TxLegacy {
        chain_id: Some(CHAIN_ID),
        nonce,
        gas_price: GAS_PRICE,
        gas_limit: 16_000_000,
        to: TxKind::Call(DATABASE),
        value: U256::ZERO,
        input: call.abi_encode().into(),
    };
    let hash = node.send(node.sign(transaction)).await;
    node.mine();
    assert_eq!(node.call("eth_getTransactionReceipt", json!([hash])).await["status"], json!("0x1"));
}

fn put(number: u64, value: Bytes) -> putCall {
    putCall { database: database(), table: TABLE, key: key(number), value }
}

async fn page(node: &TestNode, cursor: Value, block: &str) -> Value {
    node.call("pervade_getDatabase", json!([database(), TABLE, cursor, block])).await
}

#[tokio::test(flavor = "multi_thread")]
async fn paginates_table_in_insertion_order() {
    let node = start().await;
    send(&node, 0, openCall { salt: B256::ZERO }).await;
    let empty = json!({"count": "0x0", "columns": "", "rows": [], "next": null});
    assert_eq!(page(&node, json!("0x0"), "latest").await, empty);
    // Insert one more row than fits on a page.
    for (batch, rows) in (0u64..).zip([0..60u64, 60..120, 120..129]) {
        let values = rows.clone().map(|n| value(n as u8, 8)).collect();
        let call = putManyCall { database: database(), table: TABLE, keys: rows.map(key).collect(), values };
        send(&node, 1 + batch, call).await;
    }
    let first = page(&node, Value::Null, "latest").await;
    assert_eq!((&first["count"], first["rows"].as_array().unwrap().len()), (&json!("0x81"), 128));
    for (n, row) in (0u64..).zip(first["rows"].as_array().unwrap()) {
        assert_eq!((&row["key"], &row["value"]), (&json!(key(n)), &json!(value(n as u8, 8))));
    }
    let last = page(&node, first["next"].clone(), "latest").await;
    assert_eq!((last["rows"].as_array().unwrap().len(), &last["next"]), (1, &Value::Null));
    assert_eq!(last["rows"][0]["key"], json!(key(128)));
    // A cursor stays valid when earlier rows are removed.
    send(&node, 4, removeCall { database: database(), table: TABLE, key: key(3) }).await;
    assert_eq!(page(&node, first["next"].clone(), "latest").await["rows"], last["rows"]);
    assert_eq!(page(&node, json!("0x0"), "latest").await["count"], json!("0x80"));
    assert_eq!(page(&node, json!("0x0"), "0x4").await, first, "the previous block must be unchanged");

    let unknown_database = node.call("pervade_getDatabase", json!([B256::ZERO, TABLE])).await;
    assert_eq!(unknown_database, empty);
    assert_eq!(node.error("pervade_getDatabase", json!([database()])).await.0, -32602);
    let unknown_block = node.error("pervade_getDatabase", json!([database(), TABLE, "0x0", "0x63"])).await;
    assert_eq!((unknown_block.0, unknown_block.1.as_str()), (-32000, "header not found"));
}

#[tokio::test(flavor = "multi_thread")]
async fn serves_blob_while_retained_state_refers_to_it() {
    let node = start().await;
    let long = value(7, 24 << 10);
    send(&node, 0, openCall { salt: B256::ZERO }).await;
    send(&node, 1, put(1, long.clone())).await;
    let hash = keccak256(&long);
    assert_eq!(node.call("pervade_getContent", json!([hash])).await, json!(long));
    assert_eq!(page(&node, Value::Null, "latest").await["rows"][0]["value"], json!(long));
    assert_eq!(node.call("pervade_getContent", json!([B256::ZERO])).await, Value::Null);
    assert_eq!(node.error("pervade_getContent", json!(["0x12"])).await.0, -32602);

    send(&node, 2, removeCall { database: database(), table: TABLE, key: key(1) }).await;
    let before = page(&node, Value::Null, "0x2").await;
    assert_eq!(before["rows"][0]["value"], json!(long), "the state before the removal must still have the value");
    assert_eq!(node.call("pervade_getContent", json!([hash, "0x2"])).await, json!(long));
    for nonce in 3..3 + 3 * WINDOW {
        send(&node, nonce, put(2, value(nonce as u8, 4))).await;
    }
    node.storage.sync().unwrap();
    node.storage.prune_history(WINDOW).unwrap();
    assert_eq!(node.call("pervade_getContent", json!([hash])).await, Value::Null);
    let (code, message) = node.error("pervade_getDatabase", json!([database(), TABLE, "0x0", "0x2"])).await;
    assert!(message.contains("pruned"), "{code} {message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn serves_code_that_has_left_memory() {
    let node = start().await;
    // It deploys the single byte 0x01.
    node.send(node.creation(0, "0x60015f5360015ff3", 200_000)).await;
    assert!(node.mine().receipts[0].success());
    for _ in 0..3 * WINDOW {
        node.mine();
    }
    node.storage.sync().unwrap();

    let hash = keccak256([1]);
    assert_eq!(node.call("pervade_getContent", json!([hash])).await, json!("0x01"));
    assert!(
        node.storage.latest_view().content_with_overrides(&hash).is_err(),
        "execution must not take code for a blob"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn row_slot_is_provable_against_state_root() {
    let node = start().await;
    let long = value(9, 100);
    send(&node, 0, openCall { salt: B256::ZERO }).await;
    send(&node, 1, put(1, long.clone())).await;
    let slot = page(&node, Value::Null, "latest").await["rows"][0]["slot"].clone();

    // A blob's hash is in the next slot.
    let slot: B256 = serde_json::from_value(slot).unwrap();
    let slot = B256::from(U256::from_be_bytes(slot.0) + U256::ONE);
    let proof = node.call("eth_getProof", json!([DATABASE, [slot], "latest"])).await;
    let nodes = |list: &Value| -> Vec<Bytes> { serde_json::from_value(list.clone()).unwrap() };
    let account = TrieAccount {
        nonce: 1,
        balance: U256::ZERO,
        storage_root: serde_json::from_value(proof["storageHash"].clone()).unwrap(),
        code_hash: serde_json::from_value(proof["codeHash"].clone()).unwrap(),
    };
    let root = node.storage.head().header().state_root;
    let leaf = Some(alloy_rlp::encode(account));
    verify_proof(root, Nibbles::unpack(keccak256(DATABASE)), leaf, &nodes(&proof["accountProof"])).unwrap();
    let value = Some(alloy_rlp::encode(U256::from_be_bytes(keccak256(&long).0)));
    let storage = &proof["storageProof"][0];
    verify_proof(account.storage_root, Nibbles::unpack(keccak256(slot)), value, &nodes(&storage["proof"])).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn decodes_rows_by_column_and_reads_series_in_both_directions() {
    let node = start().await;
    send(&node, 0, openCall { salt: B256::ZERO }).await;
    let columns = "uint16 grams, int8 degrees, string place".to_owned();
    let declare = declareCall { database: database(), table: TABLE, columns: columns.clone(), indexes: Vec::new() };
    send(&node, 1, declare).await;
    let row = Bytes::from_static(b"\x01\x00\xfb\x00\x04Oslo");
    send(&node, 2, addCall { database: database(), table: TABLE, value: row }).await;
    let rows = page(&node, Value::Null, "latest").await;
    assert_eq!(rows["columns"], json!(columns));
    assert_eq!(rows["rows"][0]["fields"], json!({ "grams": "256", "degrees": "-5", "place": "Oslo" }));

    let times = vec![5, 1, 3];
    let values = times.iter().map(|time| value(*time as u8, 40)).collect();
    send(&node, 3, appendManyCall { database: database(), series: TABLE, timesMs: times, values }).await;
    for (newest_first, expected) in [(false, ["0x3", "0x5"]), (true, ["0x5", "0x3"])] {
        let range = json!({ "fromMs": "0x2", "newestFirst": newest_first });
        let found = node.call("pervade_getDatabaseSeries", json!([database(), TABLE, range])).await;
        let times: Vec<_> = found["entries"].as_array().unwrap().iter().map(|entry| entry["timeMs"].clone()).collect();
        assert_eq!((json!(times), &found["next"]), (json!(expected), &Value::Null));
    }
    let error = node.error("pervade_getDatabaseSeries", json!([database(), TABLE, { "from": "0x2" }])).await;
    assert_eq!(error.0, -32602);
}
