//! Tests the methods behind the explorer's accounts and transactions, under the default namespaces.

use super::harness::{CHAIN_ID, GAS_PRICE, RECEIVER, TestNode, limited};
use alloy_consensus::TxLegacy;
use alloy_primitives::{Address, TxKind, hex};
use serde_json::{Value, json};
use std::time::Duration;

/// Returns the hashes of all pages.
async fn all_pages(node: &TestNode, mut filter: Value) -> Vec<Value> {
    let mut hashes = Vec::new();
    loop {
        let page = node.call("pervade_getTransactions", json!([filter])).await;
        hashes.extend(page["transactions"].as_array().unwrap().clone());
        if page["next"].is_null() {
            return hashes;
        }
        filter["cursor"] = page["next"].clone();
    }
}

/// Returns a signed creation of a contract with up to 255 bytes of code.
fn deployment(node: &TestNode, nonce: u64, code: &str) -> String {
    node.creation(nonce, &format!("0x60{:02x}8060095f395ff3{code}", code.len() / 2), 200_000)
}

fn call(node: &TestNode, nonce: u64, to: Address) -> String {
    node.sign(TxLegacy {
        chain_id: Some(CHAIN_ID),
        nonce,
        gas_price: GAS_PRICE,
        gas_limit: 100_000,
        to: TxKind::Call(to),
        ..TxLegacy::default()
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_have_each_transaction_of_an_account_once() {
    // Without time, each page reads one block.
    for time_max in [Duration::from_secs(5), Duration::ZERO] {
        let node = TestNode::start_with(limited(|limits| limits.call_time_max = time_max), |_| ()).await;
        let mut sent = vec![node.send(node.logging(0)).await];
        for nonce in 1..6 {
            sent.insert(0, node.send(node.transfer(nonce)).await);
            if nonce != 2 {
                node.mine();
            }
        }
        node.mine();

        let sender = node.signer.address();
        for limit in ["0x1", "0x2", "0x100"] {
            assert_eq!(all_pages(&node, json!({"account": sender, "limit": limit})).await, sent);
            assert_eq!(all_pages(&node, json!({"account": RECEIVER, "limit": limit})).await, sent[..5]);
        }
        assert_eq!(all_pages(&node, json!({"account": sender.create(0), "onlyCreation": true})).await, sent[5..]);
        assert!(all_pages(&node, json!({"account": sender, "onlyCreation": true})).await.is_empty());
        for invalid in [json!({}), json!({"account": sender, "cursor": "0xffff00000000"})] {
            assert_eq!(node.error("pervade_getTransactions", json!([invalid])).await.0, -32602);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn indexed_search_finds_the_same_without_reading_other_blocks() {
    // Without time, each page reads one block.
    let node = TestNode::start_with(limited(|limits| limits.call_time_max = Duration::ZERO), |_| ()).await;
    let created = node.send(node.logging(0)).await;
    (0..3).for_each(|_| drop(node.mine()));
    let transferred = node.send(node.transfer(1)).await;
    node.mine();

    let creation = json!({"account": node.signer.address().create(0), "onlyCreation": true});
    for next_block in ["0x3", "0x1"] {
        assert_eq!(node.call("pervade_getTransactions", json!([creation])).await["nextBlock"], next_block);
        assert_eq!(all_pages(&node, creation.clone()).await, vec![created.clone()]);
        assert_eq!(all_pages(&node, json!({"account": RECEIVER})).await, vec![transferred.clone()]);
        assert!(node.storage.index_accounts().unwrap());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failure_comes_from_the_execution_in_its_own_block() {
    let node = TestNode::start().await;
    let [inner, outer, endless] = [0, 1, 2].map(|nonce| node.signer.address().create(nonce));
    // The inner contract reverts with the block's timestamp, and the outer one passes that on.
    let created = node.send(deployment(&node, 0, "425f5260205ffd")).await;
    node.send(deployment(&node, 1, &format!("5f5f5f5f5f73{}5af13d5f5f3e3d5ffd", hex::encode(inner)))).await;
    node.send(deployment(&node, 2, "5b5f56")).await;
    let reverted = node.send(call(&node, 3, outer)).await;
    let halted = node.send(call(&node, 4, endless)).await;
    node.mine_after(77);

    let failure = async |hash: &Value| node.call("pervade_getTransactionFailure", json!([hash])).await;
    assert_eq!(failure(&reverted).await, json!({"output": format!("{:#066x}", 77), "origin": inner}));
    assert_eq!(failure(&halted).await, json!({"halt": "out of gas"}));
    assert_eq!(failure(&created).await, Value::Null);
    let creator = node.call("pervade_getContractCreator", json!([inner])).await;
    assert_eq!(creator, json!({"hash": created, "creator": node.signer.address()}));
}
