//! Tests asset history, observation queries, receipt proofs and the `pervade` subscriptions.

use super::harness::{LOGGING_CODE, TestNode};
use alloy_consensus::TxReceipt;
use alloy_primitives::{Address, B256, Bytes, Log, LogData, U256, address, keccak256};
use jsonrpsee::{core::client::SubscriptionClientT, rpc_params};
use pervade_rpc::ObservedBlock;
use pervade_rpc_types::EventId;
use pervade_storage::{BlockObservations, ObservationOrigin, ObservationRecord};
use serde_json::{Value, json};
use std::sync::Arc;

const THINGS: Address = address!("0000000000000000000000000000000000007101");
const BOX: B256 = B256::repeat_byte(0xb0);

pub fn record(number: u64, origin: ObservationOrigin) -> ObservationRecord {
    ObservationRecord {
        origin,
        transaction: 0,
        log: (origin != ObservationOrigin::Call).then_some(0),
        source: B256::with_last_byte(number as u8),
        fleet: None,
        trust_level: 0,
        possible_duplicate: false,
        mapping_id: B256::repeat_byte(9),
        subject: BOX,
        property: keccak256("urn:t"),
        kind: 0,
        number: U256::from(number * 100 + 5),
        exponent: -2,
        time_ms: 1_000 * number,
        time_source: 2,
        unit: "Cel".into(),
        data: Bytes::new(),
    }
}

/// Starts a node with five blocks. Each has two observations of one box, one from a log and one from a call.
async fn observed() -> TestNode {
    let node = TestNode::start().await;
    node.mine_logs(5).await;
    node.storage.start_observation_index(1).unwrap();
    for number in 1..=5 {
        node.storage.put_observations(number, &block_observations(number)).unwrap();
    }
    node
}

fn block_observations(number: u64) -> BlockObservations {
    let observations = vec![record(number, ObservationOrigin::Event), record(number, ObservationOrigin::Call)];
    BlockObservations { observations, bindings: Vec::new() }
}

pub fn values(page: &Value) -> Vec<Value> {
    page["observations"].as_array().unwrap().iter().map(|entry| entry["observation"]["value"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn asset_history_includes_provenance_and_decoded_value() {
    let node = observed().await;
    let page = node.call("pervade_getAssetHistory", json!([BOX])).await;
    assert_eq!((&page["fromBlock"], &page["toBlock"], &page["next"]), (&json!("0x1"), &json!("0x5"), &Value::Null));
    assert_eq!(values(&page).len(), 10);
    let block = node.storage.block(2).unwrap().unwrap();
    let event = &page["observations"][2];
    let call = &page["observations"][3];
    assert_eq!((&event["blockNumber"], &event["blockHash"]), (&json!("0x2"), &json!(block.hash)));
    assert_eq!(event["transactionHash"], json!(block.block.body.transactions[0].tx_hash()));
    assert_eq!((&event["origin"], &event["from"]), (&json!("event"), &json!(node.signer.address())));
    assert_eq!((&event["log"]["logIndex"], event.get("input")), (&json!("0x0"), None));
    assert_eq!(event["log"]["topics"], json!([B256::with_last_byte(0x2a)]));
    let observation = &event["observation"];
    assert_eq!(
        (&observation["value"], &observation["unit"], &observation["exponent"]),
        (&json!(2.05), &json!("Cel"), &json!(-2))
    );
    assert_eq!(observation["timeSource"], "fallback");
    assert_eq!(
        (&observation["kind"], &observation["timeMs"], &observation["iri"]),
        (&json!("number"), &json!("0x7d0"), &Value::Null)
    );
    assert_eq!((&call["origin"], &call["input"], call.get("log")), (&json!("call"), &json!(LOGGING_CODE), None));
}

#[tokio::test(flavor = "multi_thread")]
async fn paginates_and_filters_observations() {
    let node = observed().await;
    let mut cursor = Value::Null;
    let mut all = Vec::new();
    loop {
        let range = json!({"limit": "0x3", "cursor": cursor, "fromBlock": "0x2", "toBlock": "latest"});
        let page = node.call("pervade_getAssetHistory", json!([BOX, range])).await;
        assert!(values(&page).len() <= 3);
        all.extend(values(&page));
        cursor = page["next"].clone();
        if cursor.is_null() {
            break;
        }
    }
    assert_eq!(all, [2.05, 2.05, 3.05, 3.05, 4.05, 4.05, 5.05, 5.05]);
    let sources = [B256::with_last_byte(4), B256::with_last_byte(1)];
    let found =
        node.call("pervade_getObservations", json!([{"source": sources, "property": keccak256("urn:t")}])).await;
    assert_eq!(values(&found), [1.05, 1.05, 4.05, 4.05]);
    assert_eq!(
        values(&node.call("pervade_getObservations", json!([{"subject": B256::ZERO}])).await),
        Vec::<Value>::new()
    );
    assert_eq!(values(&node.call("pervade_getObservations", json!([])).await).len(), 10);
    for (invalid, code) in [
        (json!([]), -32602),
        (json!([BOX, {"fromBlock": "0x3", "toBlock": "0x2"}]), -32602),
        (json!([BOX, {"toBlock": "0x6"}]), -32602),
        (json!([BOX, {"cursor": format!("{:#x}", U256::MAX)}]), -32602),
        (json!([BOX, {"from": "0x1"}]), -32602),
    ] {
        assert_eq!(node.error("pervade_getAssetHistory", invalid.clone()).await.0, code, "{invalid}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn query_fails_without_observation_index() {
    let node = TestNode::start().await;
    let (code, message) = node.error("pervade_getAssetHistory", json!([BOX])).await;
    assert_eq!(code, -32000);
    assert!(message.contains("observation index is not available"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_index_reports_its_last_block() {
    let node = observed().await;
    node.send(node.logging(5)).await;
    node.mine();
    let page = node.call("pervade_getAssetHistory", json!([BOX])).await;
    assert_eq!((&page["toBlock"], values(&page).len()), (&json!("0x5"), 10));
}

#[tokio::test(flavor = "multi_thread")]
async fn query_reports_the_skipped_events_that_it_could_have_matched() {
    let node = observed().await;
    let contract = B256::repeat_byte(0xc0);
    for block in [2, 4] {
        node.storage.put_skipped(block, block, [contract].into()).unwrap();
    }
    let gap = |device: Option<B256>, to: &str| json!([{"reason": "undecodable", "device": device, "fromTimeMs": "0x7d0", "toTimeMs": to}]);
    for (filter, gaps) in [
        (json!({"subject": BOX}), gap(None, "0x1388")),
        (json!({"source": contract, "fromBlock": "0x2", "toBlock": "0x2"}), gap(Some(contract), "0xbb8")),
        (json!({"fromBlock": "0x3", "toBlock": "0x3"}), Value::Null),
        (json!({"source": BOX}), Value::Null),
        (json!({"fleet": BOX}), Value::Null),
    ] {
        assert_eq!(node.call("pervade_getObservations", json!([filter])).await["gaps"], gaps, "{filter}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_reports_skipped_events_as_a_gap_at_the_end_of_their_block() {
    let node = observed().await;
    let contract = B256::repeat_byte(0xc0);
    node.storage.put_skipped(2, 2, [contract].into()).unwrap();
    let within = EventId::of_log(2, 0, 1);
    for (mut filter, is_reported) in [
        (json!({}), true),
        (json!({"source": [contract], "fromBlock": "0x2", "toBlock": "0x2"}), true),
        (json!({"toBlock": "0x1"}), false),
        (json!({"fromBlock": "0x3"}), false),
        (json!({"fromEvent": within}), true),
        (json!({"source": [BOX]}), false),
        (json!({"kinds": ["firing"]}), false),
    ] {
        filter.as_object_mut().unwrap().entry("kinds").or_insert(json!(["reading"]));
        let page = node.call("pervade_getEvents", json!([filter])).await;
        let logs = page["blocks"].as_array().unwrap().iter().flat_map(|block| block["logs"].as_array().unwrap());
        let gaps = Vec::from_iter(logs.filter(|log| log["detail"]["gap"].is_object()).map(|log| log["thing"].clone()));
        assert_eq!(gaps, Vec::from_iter(is_reported.then(|| json!(contract))), "{filter}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_and_bundles_refuse_a_reversed_range_but_not_a_finished_one() {
    let node = observed().await;
    for (method, filter, reason) in [
        ("pervade_getEvents", json!({"fromBlock": "0x4", "toBlock": "0x2"}), "after toBlock"),
        ("pervade_getEvents", json!({"fromEvent": EventId::start_of(4), "toBlock": "0x2"}), "after toBlock"),
        ("pervade_getEvents", json!({"fromTimeMs": "0x2", "toTimeMs": "0x1"}), "after toTimeMs"),
        ("pervade_getProofBundle", json!({"subject": BOX, "fromBlock": "0x4", "toBlock": "0x2"}), "after toBlock"),
        ("pervade_getProofBundle", json!({"subject": BOX, "fromTimeMs": "0x2", "toTimeMs": "0x1"}), "after toTimeMs"),
    ] {
        let (_, message) = node.error(method, json!([filter])).await;
        assert!(message.contains(reason), "{method} {filter}: {message}");
    }
    // The head is block 5.
    for filter in [json!({"fromBlock": "0x6", "toBlock": "0x5"}), json!({"fromBlock": "0x9"})] {
        assert_eq!(node.call("pervade_getEvents", json!([filter])).await["nextBlock"], filter["fromBlock"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_index_fails_only_the_queries_that_it_cannot_complete() {
    let node = observed().await;
    node.storage.set_index_stopped();
    node.mine();
    let (_, message) = node.error("pervade_getAssetHistory", json!([BOX])).await;
    assert!(message.contains("has reached block 5;"), "{message}");
    assert_eq!(values(&node.call("pervade_getAssetHistory", json!([BOX, {"toBlock": "0x5"}])).await).len(), 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn receipt_proof_links_header_to_receipt() {
    let node = observed().await;
    let block = node.storage.block(3).unwrap().unwrap();
    let hash = *block.block.body.transactions[0].tx_hash();
    let proof = node.call("pervade_getReceiptProof", json!([hash])).await;
    let bytes = |value: &Value| -> Bytes { value.as_str().unwrap().parse().unwrap() };
    assert_eq!(keccak256(bytes(&proof["header"])), block.hash);
    assert_eq!(proof["receiptsRoot"], json!(block.header().receipts_root));
    let nodes: Vec<Bytes> = proof["proof"].as_array().unwrap().iter().map(bytes).collect();
    assert_eq!(keccak256(&nodes[0]), block.header().receipts_root);
    let receipt = node.storage.receipts(3).unwrap().unwrap()[0].clone().into_with_bloom();
    assert_eq!(bytes(&proof["receipt"]), alloy_eips::Encodable2718::encoded_2718(&receipt));
    assert_eq!(node.call("pervade_getReceiptProof", json!([B256::ZERO])).await, Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn notifies_subscribers_of_matching_observations() {
    let node = observed().await;
    let client = node.ws().await;
    let mut boxes = client
        .subscribe::<Value, _>(
            "pervade_subscribe",
            rpc_params!["observations", json!({"subject": BOX})],
            "pervade_unsubscribe",
        )
        .await
        .unwrap();
    let source = B256::with_last_byte(2);
    let mut second = client
        .subscribe::<Value, _>(
            "pervade_subscribe",
            rpc_params!["observations", json!({"source": [source]})],
            "pervade_unsubscribe",
        )
        .await
        .unwrap();
    // The skipped event of a contract may be about the box, but has another source.
    node.storage.put_skipped(2, 2, [B256::repeat_byte(0xc0)].into()).unwrap();
    for number in 1..=2 {
        let observations = block_observations(number).observations;
        node.observed.send(Arc::new(ObservedBlock { number, observations, has_skipped: number == 2 })).unwrap();
    }
    let trace = node.call("pervade_getAssetHistory", json!([BOX])).await;
    let mut expected = trace["observations"].as_array().unwrap()[..4].to_vec();
    // The gap is the second of block 2, and precedes that block's two observations.
    let gap = json!({"reason": "undecodable", "device": null, "fromTimeMs": "0x7d0", "toTimeMs": "0xbb8"});
    expected.insert(2, json!({"gap": gap}));
    for notification in expected {
        assert_eq!(boxes.next().await.unwrap().unwrap(), notification);
    }
    assert_eq!(second.next().await.unwrap().unwrap(), trace["observations"][2]);
    boxes.unsubscribe().await.unwrap();
    assert!(
        client.subscribe::<Value, _>("pervade_subscribe", rpc_params!["heads"], "pervade_unsubscribe").await.is_err()
    );
    assert_eq!(
        node.error("pervade_subscribe", json!(["requests"])).await.0,
        -32601,
        "subscriptions require a WebSocket"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn notifies_subscribers_of_request_status_changes() {
    let node = observed().await;
    let client = node.ws().await;
    let thing = B256::repeat_byte(7);
    let requester = Address::repeat_byte(8);
    let filter = json!({"thing": thing, "requestId": "0x5"});
    let mut requests = client
        .subscribe::<Value, _>("pervade_subscribe", rpc_params!["requests", filter], "pervade_unsubscribe")
        .await
        .unwrap();
    node.send(node.logging(5)).await;
    let mut block = node.mine();
    let log = |signature: &str, topics: &[B256], data: Vec<u8>| {
        let topics = [&[keccak256(signature)][..], topics].concat();
        Log { address: THINGS, data: LogData::new_unchecked(topics, data.into()) }
    };
    let id = |number: u8| B256::with_last_byte(number);
    let requested = "Requested(uint256,bytes32,address,uint8,string)";
    let changed = "StatusChanged(uint256,uint8,uint16,bytes32)";
    let data = [[0; 31].to_vec(), vec![6], vec![9; 32]].concat();
    let mut receipts = (*block.receipts).clone();
    receipts[0].logs = vec![
        log(requested, &[id(4), thing, requester.into_word()], [id(0), id(64), id(0)].concat()),
        log(requested, &[id(5), thing, requester.into_word()], [id(0), id(64), id(0)].concat()),
        log(changed, &[id(5), id(5)], data),
    ];
    block.receipts = Arc::new(receipts);
    node.heads.send(block.clone()).unwrap();
    let made = requests.next().await.unwrap().unwrap();
    assert_eq!(
        (&made["requestId"], &made["status"], &made["logIndex"]),
        (&json!("0x5"), &json!("pending"), &json!("0x1"))
    );
    assert_eq!((&made["thing"], &made["requester"]), (&json!(thing), &json!(requester)));
    let failed = requests.next().await.unwrap().unwrap();
    assert_eq!((&failed["status"], &failed["code"]), (&json!("failed"), &json!(6)));
    assert_eq!((&failed["thing"], &failed["resultHash"]), (&json!(thing), &json!(B256::repeat_byte(9))));
    assert_eq!(failed["blockHash"], json!(block.block.hash));
}
