//! Tests of a whole gateway against a scripted node.
use crate::{Gateway, GatewayConfig, GatewayError, GatewayStatus, NodeRpc, StatusBoard, chain::RegisteredThing};
use alloy_primitives::{Address, B64, B256, Bytes, U64};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use parking_lot::Mutex;
use pervade_bindings::Tenant;
use pervade_contracts::IPrivateStreams::{PrivateStream, batchOfCall, joinOfCall, privateStreamOfCall, sequenceOfCall};
use pervade_journal::Journal;
use pervade_private_store::{Definition, DeviceMessage, Message};
use pervade_rpc_types::{PrivateDefinition, TypedDataDomain};
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};
use std::{sync::Arc, time::Duration};

const STREAM: B256 = B256::repeat_byte(5);
/// The time that the node takes to list the streams. It lasts several iterations of the service loop.
const LIST_DELAY: Duration = Duration::from_millis(300);

/// What has happened to the stream under protocol version 3, in blocks that the node has pruned.
#[derive(Default)]
struct Past {
    /// Whether the chain has activated version 4 since.
    is_upgraded: bool,
    /// The gateway of each batch.
    batches: Vec<Address>,
    tombstones: u8,
}

/// A node whose chain has one private stream and makes no blocks.
struct ScriptedNode {
    gateways: Vec<Address>,
    past: Past,
    registered: Definition,
    /// The response to `pervade_getPrivateDefinition`.
    definition: Mutex<Result<Option<Definition>, &'static str>>,
    /// The timestamp of the latest block.
    time: Mutex<u64>,
}

#[async_trait::async_trait]
impl NodeRpc for ScriptedNode {
    async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, GatewayError> {
        let rejected = |message: &str| GatewayError::Rpc { method, code: -32_000, message: message.to_owned() };
        let is_call = |selector| params[0]["data"].as_str().unwrap().starts_with(&Bytes::from(selector).to_string());
        let response = match method {
            "pervade_signingDomain" => json!(TypedDataDomain::default()),
            "eth_getBlockByNumber" => {
                // A header's nonce starts with the protocol version minus one.
                let nonce = B64::right_padding_from(&[0, if self.past.is_upgraded { 3 } else { 2 }]);
                json!({ "number": "0x1", "timestamp": U64::from(*self.time.lock()), "nonce": nonce })
            }
            "eth_blockNumber" | "eth_getTransactionCount" | "eth_estimateGas" => json!("0x1"),
            "eth_sendRawTransaction" => json!(B256::ZERO),
            "pervade_getRequests" => json!({ "requests": [] }),
            "pervade_getLogs" => json!({ "logs": [], "next": null, "prunedBefore": "0x9" }),
            "eth_getLogs" => json!([]),
            "link_things" => json!([[], null]),
            "pervade_getGatewayStreams" => {
                tokio::time::sleep(LIST_DELAY).await;
                json!({ "streams": [STREAM] })
            }
            "pervade_getThing" => {
                json!(RegisteredThing { gateways: self.gateways.clone(), private: true, ..Default::default() })
            }
            "pervade_getPrivateDefinition" => {
                let found = self.definition.lock().clone().map_err(rejected)?;
                json!(found.map(|found| PrivateDefinition { stream: STREAM, definition: found.encode().into() }))
            }
            "eth_call" if is_call(sequenceOfCall::SELECTOR) => {
                let data: Bytes = serde_json::from_value(params[0]["data"].clone()).unwrap();
                let asked = sequenceOfCall::abi_decode(&data).unwrap().gateway;
                let own = self.past.batches.iter().filter(|gateway| **gateway == asked);
                json!(B256::with_last_byte(own.count() as u8))
            }
            // The state does not know of a join under version 3.
            "eth_call" if is_call(joinOfCall::SELECTOR) && self.past.is_upgraded => json!(Bytes::from(vec![0u8; 64])),
            "eth_call" if is_call(batchOfCall::SELECTOR) => {
                let mut words = [B256::ZERO; 9];
                words[2] = self.past.batches.last().unwrap().into_word();
                json!(Bytes::from(words.concat()))
            }
            "eth_call" if is_call(privateStreamOfCall::SELECTOR) => {
                let owner = self.registered.owner;
                let definition_hash = self.registered.hash();
                let mut words = [B256::ZERO; 16];
                words[0] = owner.into_word();
                words[1] = B256::with_last_byte(7);
                words[4] = definition_hash;
                words[5] = B256::with_last_byte(self.past.batches.len() as u8);
                words[10] = B256::with_last_byte(self.past.tombstones);
                let stream: PrivateStream = privateStreamOfCall::abi_decode_returns(&words.concat()).unwrap();
                json!(Bytes::from(privateStreamOfCall::abi_encode_returns(&stream)))
            }
            _ => return Err(rejected("unexpected call")),
        };
        Ok(to_raw_value(&response).unwrap())
    }

    async fn wait_for_activity(&self) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn definition() -> Definition {
    let description = r#"{"events": {"marked-event": {"forms": [{"href": "mqtt://marked.test/marked-topic"}]}}}"#;
    Definition::generate(Address::repeat_byte(1), "urn:marked".to_owned(), description.to_owned(), false)
}

fn own_key() -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&B256::repeat_byte(7)).unwrap()
}

fn start(is_named: bool, journal: Journal) -> (Arc<ScriptedNode>, StatusBoard) {
    start_after(Past::default(), is_named, journal)
}

fn start_after(past: Past, is_named: bool, journal: Journal) -> (Arc<ScriptedNode>, StatusBoard) {
    let key = own_key();
    let gateways = Vec::from_iter(is_named.then_some(key.address()));
    let missing = Mutex::new(Err("another member owns the stream"));
    let node =
        Arc::new(ScriptedNode { gateways, past, registered: definition(), definition: missing, time: Mutex::new(1) });
    let mut config = GatewayConfig::default();
    let status = StatusBoard::default();
    config.bindings.allow_url("mqtt://elsewhere.test", &[Tenant::Anyone]).unwrap();
    tokio::spawn(Gateway::new(node.clone(), config.into_setup(), key, journal, status.clone()).run());
    (node, status)
}

async fn until(status: &StatusBoard, condition: impl Fn(&GatewayStatus) -> bool) {
    let poll = async {
        while !condition(&status.get()) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(60), poll).await.is_ok(), "{:?}", status.get());
}

async fn until_problem(status: &StatusBoard, text: &str) {
    until(status, |status| status.streams.iter().any(|stream| stream.id == STREAM && stream.problem.contains(text)))
        .await;
}

#[tokio::test]
async fn counts_the_first_scan_as_a_lookup() {
    let (_node, status) = start(true, Journal::in_memory());
    until(&status, |status| status.head == 1 && status.lookups == 0).await;
    assert_eq!(status.get().streams.len(), 1);
}

#[tokio::test]
async fn subscribes_only_with_the_registered_definition_and_shows_none_of_it() {
    let (node, status) = start(true, Journal::in_memory());
    until_problem(&status, "another member owns the stream; connect the gateway to a node of the owner's member 7")
        .await;
    *node.definition.lock() = Ok(Some(definition()));
    until_problem(&status, "does not match the hash on chain").await;
    assert!(status.get().subscription_errors.is_empty());
    *node.definition.lock() = Ok(Some(node.registered.clone()));
    until(&status, |status| !status.subscription_errors.is_empty() && status.transactions == 1).await;
    let status = status.get();
    assert!(status.subscription_errors[0].reason.contains("allow list") && !format!("{status:?}").contains("marked"));
}

#[tokio::test]
async fn notices_a_return_under_version_3_after_an_erasure_although_the_node_has_pruned_its_block() {
    let own = own_key().address();
    let other = Address::repeat_byte(3);
    // In the controls, the stream has never left, has returned before the gateway's last batch, or has no erasure.
    for (is_upgraded, batches, tombstones, has_returned) in [
        (false, vec![own, other], 1, true),
        (true, vec![own, other], 1, true),
        (false, vec![own], 1, false),
        (true, vec![own], 1, false),
        (false, vec![other, own], 1, false),
        (false, vec![own, other], 0, false),
    ] {
        let journal = Journal::in_memory();
        let message = Message { time_ms: 5_000, ..Message::default() };
        journal.push_private(STREAM, [DeviceMessage { device_id: "a".into(), message }]).await;
        let (node, status) = start_after(Past { is_upgraded, batches, tombstones }, true, journal.clone());
        *node.definition.lock() = Ok(Some(node.registered.clone()));
        until(&status, |status| !status.subscription_errors.is_empty()).await;

        let arrival = journal.transact(|transaction| super::joins::Arrival::recorded(transaction, STREAM));
        assert_eq!(arrival.await.unwrap().is_some(), has_returned, "{:?} {tombstones}", node.past.batches);
        let is_dropped = status.get().rejections.iter().any(|it| it.reason.contains("has returned"));
        assert_eq!(is_dropped, has_returned);
    }
}

#[tokio::test]
async fn drops_the_messages_of_an_unassigned_stream_only_after_a_week_and_if_the_node_has_a_later_block() {
    let journal = Journal::in_memory();
    let message = Message { time_ms: 5_000, ..Message::default() };
    journal.push_private(STREAM, [DeviceMessage { device_id: "a".into(), message }]).await;
    let (node, status) = start(false, journal.clone());
    until_problem(&status, "pervade gateway replace").await;
    journal.see_block((journal.now_ms() + crate::limits::REASSIGNED_KEPT_MS) / 1_000 + 1);
    until_problem(&status, "waiting for a later block").await;
    assert_eq!(journal.all_private(STREAM).await.len(), 1);
    *node.time.lock() = 8;
    until(&status, |status| status.streams.is_empty() && status.rejections.len() == 1).await;
    assert!(journal.all_private(STREAM).await.is_empty());
}
