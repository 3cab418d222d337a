//! Tests JSON-RPC in CBOR.

use super::harness::{TestNode, config, limited};
use alloy_primitives::{Bytes, hex};
use ciborium::{Value as Cbor, cbor};
use serde_json::{Value, json};

/// Returns the status, content type and body of the response.
async fn post(node: &TestNode, body: Vec<u8>, headers: &[(&str, &str)]) -> (u16, String, Vec<u8>) {
    let request = reqwest::Client::new().post(&node.url).body(body);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let response = request.send().await.unwrap();
    let kind = response.headers().get("content-type").map(|kind| kind.to_str().unwrap().to_owned());
    (response.status().as_u16(), kind.unwrap_or_default(), response.bytes().await.unwrap().into())
}

async fn call_cbor(node: &TestNode, call: Cbor) -> (u16, Value) {
    let mut body = Vec::new();
    ciborium::into_writer(&call, &mut body).unwrap();
    let (status, kind, response) = post(node, body, &[("content-type", "application/cbor")]).await;
    assert_eq!(kind, "application/cbor");
    (status, ciborium::from_reader(&response[..]).unwrap())
}

fn call(method: &str, params: Vec<Cbor>) -> Cbor {
    cbor!({ "jsonrpc" => "2.0", "id" => 7, "method" => method, "params" => Cbor::Array(params) }).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_byte_strings_and_matches_json_results() {
    let node = TestNode::start().await;
    let raw = hex::decode(node.transfer(0)).unwrap();
    let (status, sent) = call_cbor(&node, call("eth_sendRawTransaction", vec![Cbor::Bytes(raw)])).await;
    node.mine();
    let hash = &sent["result"];
    assert_eq!((status, &sent["id"], hash.as_str().unwrap().len()), (200, &json!(7), 66));
    let receipt = json!([hash]);
    let hash = hex::decode(hash.as_str().unwrap()).unwrap();
    let both =
        Cbor::Array(vec![call("eth_getTransactionReceipt", vec![Cbor::Bytes(hash)]), call("eth_noSuchMethod", vec![])]);
    let (_, responses) = call_cbor(&node, both).await;
    assert_eq!(responses[0]["result"], node.call("eth_getTransactionReceipt", receipt).await);
    assert_eq!(responses[1]["error"]["code"], json!(-32601));
}

#[tokio::test(flavor = "multi_thread")]
async fn request_and_response_formats_are_independent() {
    let node = TestNode::start().await;
    let text = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_chainId"}).to_string();
    let headers = [("content-type", "application/json"), ("accept", "application/cbor")];
    let (_, kind, response) = post(&node, text.into(), &headers).await;
    assert_eq!(kind, "application/cbor");
    assert_eq!(ciborium::from_reader::<Value, _>(&response[..]).unwrap()["result"], json!("0x539"));
    let mut body = Vec::new();
    ciborium::into_writer(&call("eth_chainId", vec![]), &mut body).unwrap();
    let headers = [("content-type", "application/cbor"), ("accept", "application/json")];
    let (_, kind, response) = post(&node, body, &headers).await;
    assert!(kind.starts_with("application/json"), "{kind}");
    assert_eq!(serde_json::from_slice::<Value>(&response).unwrap()["result"], json!("0x539"));
}

#[tokio::test(flavor = "multi_thread")]
async fn request_is_charged_at_its_json_size() {
    let node = TestNode::start_with(limited(|limits| limits.requests_bytes_max = 600_000), |_| ()).await;
    // Each of these characters takes six bytes in JSON.
    let id = "\u{1}".repeat(60_000);
    let params = Cbor::Array(vec![Cbor::Bytes(hex::decode(node.transfer(0)).unwrap()), 60_000.into()]);
    let call = cbor!({ "jsonrpc" => "2.0", "id" => id, "method" => "eth_sendRawTransactionSync", "params" => params });
    let mut body = Vec::new();
    ciborium::into_writer(&call.unwrap(), &mut body).unwrap();
    let client = reqwest::Client::new();
    let send = |kind: &str, body: Vec<u8>| client.post(&node.url).header("content-type", kind).body(body).send();
    let waiting = tokio::spawn(send("application/cbor", body));
    while node.call("txpool_status", json!([])).await["pending"] != "0x1" {
        tokio::task::yield_now().await;
    }
    let text = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_chainId"}).to_string() + &" ".repeat(100_000);
    let rejected = send("application/json", text.into()).await;
    assert!(!rejected.is_ok_and(|response| response.status() == 200), "the memory budget must be exhausted");
    waiting.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_response_nested_too_deeply() {
    let mut config = config();
    config.http_api.push("debug".into());
    let node = TestNode::start_with(config, |_| ()).await;
    // The contract calls itself until it runs out of gas, about 150 times.
    let callee = "0x00000000000000000000000000000000000000cc";
    let options = json!({"tracer": "callTracer", "stateOverrides": {callee: {"code": "0x5f5f5f5f5f305af100"}}});
    let params = [json!({"to": callee, "gas": "0x186a0"}), json!("latest"), options];
    let params = params.map(|param| Cbor::serialized(&param).unwrap()).to_vec();
    let (status, response) = call_cbor(&node, call("debug_traceCall", params)).await;
    assert_eq!((status, &response["error"]["code"]), (200, &json!(-32005)), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_invalid_and_oversized_cbor() {
    let node = TestNode::start().await;
    let broken = [("content-type", "application/cbor")];
    let (status, _, response) = post(&node, vec![0xa1, 0x61], &broken).await;
    let response: Value = ciborium::from_reader(&response[..]).unwrap();
    assert_eq!((status, &response["error"]["code"]), (200, &json!(-32700)), "{response}");
    let hash = |bytes: usize| call("web3_sha3", vec![Cbor::Bytes(vec![0; bytes])]);
    // The rest of the request takes 47 bytes.
    const DATA_BYTES_MAX: usize = 256 * 1024 - 47;
    assert!(call_cbor(&node, hash(DATA_BYTES_MAX)).await.1["result"].is_string());
    let (status, rejected) = call_cbor(&node, hash(DATA_BYTES_MAX + 1)).await;
    assert_eq!((status, &rejected["error"]["code"]), (413, &json!(-32005)), "{rejected}");
    // Produce a response of exactly 1 MiB in JSON, which is the hex output plus the envelope.
    let callee = "0x00000000000000000000000000000000000000cc";
    let returning = async |bytes: usize| {
        let code = Bytes::from(hex::decode(format!("63{bytes:08x}5ff3")).unwrap());
        let overrides = cbor!({ callee => { "code" => code.to_string() } }).unwrap();
        call_cbor(&node, call("eth_call", vec![cbor!({ "to" => callee }).unwrap(), "latest".into(), overrides])).await.1
    };
    // {"jsonrpc":"2.0","id":7,"result":"0x"}
    const ENVELOPE_BYTES: usize = 38;
    const HALF: usize = (1024 * 1024 - ENVELOPE_BYTES) / 2;
    assert_eq!(returning(HALF).await["result"].as_str().unwrap().len(), 2 + 2 * HALF);
    assert_eq!(returning(HALF + 1).await["error"]["code"], json!(-32005));
}
