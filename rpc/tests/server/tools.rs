//! Tests the methods that development tools need: filled and raw transactions, discovery and node-managed accounts.

use super::harness::{CHAIN_ID, GAS_PRICE, RECEIVER, TestNode, config, limited, signer};
use alloy_consensus::{Transaction as _, transaction::SignerRecoverable};
use alloy_eips::Decodable2718;
use alloy_primitives::{B256, Bytes, U256};
use pervade_storage::Transaction;
use serde_json::{Value, json};
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

fn decoded(raw: &Value) -> Transaction {
    let bytes: Bytes = serde_json::from_value(raw.clone()).unwrap();
    Transaction::decode_2718_exact(&bytes).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn waits_for_receipt_of_pending_transaction() {
    let mut long_wait = config();
    long_wait.limits.receipt_time_max = Duration::from_secs(60);
    let node = TestNode::start_with(long_wait, |_| ()).await;
    let next = node.send(node.transfer(0)).await;
    let later = node.send(node.transfer(2)).await;
    assert_eq!(
        node.call("eth_getTransactionReceipt", json!([later])).await,
        Value::Null,
        "a queued transaction must not be waited for"
    );
    let receipt_call = node.call("eth_getTransactionReceipt", json!([next]));
    let mined = async {
        while node.heads.receiver_count() == 0 {
            tokio::task::yield_now().await;
        }
        node.mine().block.hash
    };
    let (receipt, block_hash) = tokio::join!(receipt_call, mined);
    assert_eq!(receipt["blockHash"], json!(block_hash));
}

#[tokio::test(flavor = "multi_thread")]
async fn serves_raw_transactions_and_headers() {
    let node = TestNode::start().await;
    let raw = node.transfer(0);
    let hash = node.send(raw.clone()).await;
    assert_eq!(node.call("eth_getRawTransactionByHash", json!([hash])).await, json!(raw), "in the pool");
    let block = node.mine().block;
    for (method, params) in [
        ("eth_getRawTransactionByHash", json!([hash])),
        ("eth_getRawTransactionByBlockNumberAndIndex", json!(["0x1", "0x0"])),
        ("eth_getRawTransactionByBlockHashAndIndex", json!([block.hash, "0x0"])),
    ] {
        assert_eq!(node.call(method, params).await, json!(raw), "{method}");
    }
    assert_eq!(node.call("eth_getRawTransactionByBlockNumberAndIndex", json!(["0x1", "0x1"])).await, json!("0x"));
    let header = node.call("eth_getHeaderByNumber", json!(["latest"])).await;
    assert_eq!((&header["hash"], header.get("transactions")), (&json!(block.hash), None));
    assert_eq!(node.call("eth_getHeaderByHash", json!([block.hash])).await, header);
    assert_eq!(node.call("eth_getHeaderByNumber", json!(["0x2"])).await, Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn fills_missing_transaction_fields() {
    let node = TestNode::start().await;
    node.send(node.transfer(0)).await;
    let from = node.signer.address();
    let filled = node.call("eth_fillTransaction", json!([{"from": from, "to": RECEIVER, "value": "0x5"}])).await;
    let transaction = decoded(&filled["raw"]);
    let tx = &filled["tx"];
    assert_eq!((transaction.nonce(), transaction.gas_limit(), transaction.value()), (1, 21_000, U256::from(5)));
    assert_eq!((transaction.chain_id(), &tx["chainId"]), (Some(CHAIN_ID), &json!("0x539")));
    let base_fee = u128::from(node.storage.head().header().base_fee_per_gas.unwrap());
    let tip = transaction.max_priority_fee_per_gas().unwrap();
    assert_eq!(transaction.max_fee_per_gas(), 2 * base_fee + tip);
    assert_eq!((&tx["nonce"], &tx["gas"], tx.get("gasPrice")), (&json!("0x1"), &json!("0x5208"), Some(&Value::Null)));
    assert_eq!((tx.get("blockHash"), tx.get("from")), (None, None), "an unsent transaction has no block or sender");
    // Fields that the caller sets are preserved.
    let own = json!([{"from": from, "to": RECEIVER, "nonce": "0x9", "gas": "0x7530", "gasPrice": "0x7"}]);
    let own = decoded(&node.call("eth_fillTransaction", own).await["raw"]);
    assert_eq!((own.nonce(), own.gas_limit(), own.gas_price(), own.chain_id()), (9, 30_000, Some(7), Some(CHAIN_ID)));
    let (code, message) = node.error("eth_fillTransaction", json!([{"from": from}])).await;
    assert_eq!((code, message.as_str()), (-32000, "contract creation without any data provided"));
}

/// Starts a node that signs for the test account, and waits for a block for at most `wait`.
async fn start_signing(wait: Duration) -> TestNode {
    let config = limited(|limits| limits.sync_time_default = wait);
    TestNode::start_with(config, |context| context.accounts = vec![signer()]).await
}

/// Completes once so many calls wait for a block.
async fn calls_wait(node: &TestNode, count: usize) {
    while node.heads.receiver_count() < count {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_the_node_signs_returns_with_its_block() {
    let node = start_signing(Duration::from_secs(3_600)).await;
    let from = node.signer.address();
    let queued = json!([{"from": from, "to": RECEIVER, "nonce": "0x9"}]);
    node.call("eth_sendTransaction", queued).await;

    // Concurrent calls wait for the same block, and not for each other.
    let send_and_count = || async {
        node.call("eth_sendTransaction", json!([{"from": from, "to": RECEIVER}])).await;
        assert_eq!(node.call("eth_getTransactionCount", json!([from, "latest"])).await, json!("0x2"));
    };
    let mine = async {
        calls_wait(&node, 2).await;
        node.mine();
    };
    tokio::join!(send_and_count(), send_and_count(), mine);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pending_nonce_does_not_fall_while_a_block_is_committed() {
    let node = start_signing(Duration::ZERO).await;
    let from = node.signer.address();
    let submitted = AtomicU64::new(0);
    let blocks = 150;
    // Batches keep the server's threads busy, so that a commit interrupts some of the calls.
    let count = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_getTransactionCount", "params": [from, "pending"]});
    let batch = json!(vec![count; 100]).to_string();
    let poll = || async {
        loop {
            let lowest = submitted.load(Ordering::SeqCst);
            let responses: Vec<Value> = serde_json::from_str(&node.post(batch.clone()).await.1).unwrap();
            for response in responses {
                let nonce: U256 = serde_json::from_value(response["result"].clone()).unwrap();
                assert!(nonce >= U256::from(lowest), "the next nonce is {nonce} after {lowest} transactions");
            }
            if lowest == blocks {
                break;
            }
        }
    };
    let runtime = tokio::runtime::Handle::current();
    tokio::task::block_in_place(|| {
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| runtime.block_on(poll()));
            }
            for nonce in 0..blocks {
                runtime.block_on(node.send(node.transfer(nonce)));
                submitted.store(nonce + 1, Ordering::SeqCst);
                node.mine();
            }
        });
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_that_wait_for_a_block_get_their_hashes_when_the_node_stops() {
    let node = start_signing(Duration::from_secs(3_600)).await;
    let start = |method: &str, params: Value| {
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string();
        let request = reqwest::Client::new().post(&node.url).header("content-type", "application/json").body(body);
        tokio::spawn(async { serde_json::from_str::<Value>(&request.send().await.unwrap().text().await.unwrap()) })
    };
    let signed = start("eth_sendTransaction", json!([{"from": node.signer.address(), "to": RECEIVER}]));
    calls_wait(&node, 1).await;
    let raw = start("eth_sendRawTransactionSync", json!([node.transfer(1), 60_000]));
    calls_wait(&node, 2).await;

    assert!(node.rpc.stop().await);
    let signed = signed.await.unwrap().unwrap();
    let raw = raw.await.unwrap().unwrap();
    for hash in [&signed["result"], &raw["error"]["data"]] {
        assert!(node.pool.is_pending(&serde_json::from_value(hash.clone()).unwrap()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_loses_its_nonce_returns_with_the_next_block() {
    let node = start_signing(Duration::from_secs(3_600)).await;
    let cheap = json!([{"from": node.signer.address(), "to": RECEIVER, "gasPrice": format!("{:#x}", GAS_PRICE / 2)}]);
    let replace = async {
        calls_wait(&node, 1).await;
        node.send(node.transfer(0)).await;
        node.mine();
    };
    let send = tokio::time::timeout(Duration::from_secs(60), node.call("eth_sendTransaction", cheap));
    let (hash, ()) = tokio::join!(send, replace);
    assert_eq!(node.call("eth_getTransactionByHash", json!([hash.unwrap()])).await, Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_transactions_of_a_batch_get_their_nonces_in_order() {
    let node = start_signing(Duration::ZERO).await;
    let send = |value: u64| {
        let mut transaction = json!({"from": node.signer.address(), "to": RECEIVER, "value": U256::from(value)});
        // Only the others need an estimate, which takes longer.
        if value % 2 == 1 {
            transaction["gas"] = json!("0x5208");
        }
        json!({"jsonrpc": "2.0", "id": value, "method": "eth_sendTransaction", "params": [transaction]})
    };
    node.post((0..50).map(send).collect::<Value>().to_string()).await;

    node.mine();
    let block = node.call("eth_getBlockByNumber", json!(["latest", true])).await;
    let values: Vec<_> = block["transactions"].as_array().unwrap().iter().map(|sent| sent["value"].clone()).collect();
    assert_eq!(values, (0..50_u64).map(|value| json!(U256::from(value))).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_development_node_signs() {
    let node = TestNode::start().await;
    let transfer = json!([{"from": node.signer.address(), "to": RECEIVER, "value": "0x5"}]);
    assert_eq!(node.call("eth_accounts", json!([])).await, json!([]));
    assert_eq!(node.error("eth_sendTransaction", transfer.clone()).await, (-32000, "unknown account".into()));
    let node = start_signing(Duration::ZERO).await;
    let from = node.signer.address();
    assert_eq!(node.call("eth_accounts", json!([])).await, json!([from]));
    // Concurrent calls must get distinct nonces. Each returns its hash although no block comes in time.
    let send = || node.call("eth_sendTransaction", transfer.clone());
    tokio::join!(send(), send(), send());
    assert_eq!(node.mine().receipts.len(), 3);
    assert_eq!(node.call("eth_getBalance", json!([RECEIVER])).await, json!("0xf"));
    let signed = decoded(&node.call("eth_signTransaction", transfer).await["raw"]);
    assert_eq!(signed.recover_signer().unwrap(), from);
    let text = json!("0x68656c6c6f");
    let signature = node.call("personal_sign", json!([text, from])).await;
    assert_eq!(node.call("eth_sign", json!([from, text])).await, signature);
    let signature: alloy_primitives::Signature =
        serde_json::from_value::<Bytes>(signature).unwrap().as_ref().try_into().unwrap();
    assert_eq!(signature.recover_address_from_msg("hello").unwrap(), from);
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_enabled_namespaces() {
    let mut eth_only = config();
    eth_only.http_api = vec!["eth".into()];
    let node = TestNode::start_with(eth_only, |_| ()).await;
    assert_eq!(node.call("rpc_modules", json!([])).await, json!({"eth": "1.0", "rpc": "1.0"}));
    assert!(node.call("rpc_discover", json!([])).await["methods"].is_array());
    assert_eq!(node.call("hardhat_getAutomine", json!([])).await, json!(false), "this chain has no validators");
    assert_eq!(node.error("net_version", json!([])).await.0, -32601);
}

#[tokio::test(flavor = "multi_thread")]
async fn builds_block_without_storing_it() {
    let mut all = config();
    all.http_api.push("testing".into());
    let node = TestNode::start_with(all, |_| ()).await;
    let first = node.transfer(0);
    let second = node.transfer(1);
    node.send(first.clone()).await;
    let head = node.storage.head();
    let attributes = json!({
        "timestamp": format!("{:#x}", head.header().timestamp + 1),
        "prevRandao": B256::ZERO,
        "suggestedFeeRecipient": RECEIVER,
        "withdrawals": null,
        "parentBeaconBlockRoot": B256::ZERO,
    });
    let build = |transactions: Value| json!([head.hash, attributes, transactions, "0x"]);
    let built = node.call("testing_buildBlockV1", build(Value::Null)).await;
    assert_eq!(built["executionPayload"]["transactions"], json!([first]));
    let tip = u128::from_str_radix(built["blockValue"].as_str().unwrap().trim_start_matches("0x"), 16).unwrap();
    assert!(tip > 0 && tip % 21_000 == 0, "{tip}");
    let given = node.call("testing_buildBlockV1", build(json!([first, second]))).await;
    assert_eq!(given["executionPayload"]["transactions"], json!([first, second]));
    let empty = node.call("testing_buildBlockV1", build(json!([]))).await;
    assert_eq!(empty["executionPayload"]["transactions"], json!([]));
    assert_eq!(node.call("eth_blockNumber", json!([])).await, json!("0x0"));
    node.mine();
    let error = node.error("testing_buildBlockV1", build(json!([]))).await;
    assert_eq!(error, (-32000, "parentHash is not current head".into()));
}
