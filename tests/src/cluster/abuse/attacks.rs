//! The list of attacks by RPC clients.
use super::socket::{
    AfterMessage, INFINITE_LOOP, SocketBehavior, frame, frame_head, head, post, returns_zeros, upgrade,
};
use crate::harness::{DEV_CHAIN_ID, Fees, dev_account, sign_transfer};
use alloy_primitives::{Address, U256};
use serde_json::{Value, json};

/// The listener that an attack targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Listener {
    /// JSON-RPC over HTTP.
    Http,
    /// JSON-RPC over WebSocket.
    Ws,
    /// The metrics endpoint.
    Metrics,
}

/// An attack by RPC clients.
#[derive(Debug, Clone)]
pub(super) struct Attack {
    pub(super) name: &'static str,
    pub(super) listener: Listener,
    /// The number of concurrent sockets, which are divided among the nodes.
    pub(super) sockets: usize,
    pub(super) behavior: SocketBehavior,
}

/// The address at which state overrides install the attacker's code.
const CALLEE: &str = "0x00000000000000000000000000000000000000cc";
/// The size of a large response in bytes, limited by the gas of one call.
const LARGE_BYTES: u32 = 4_000_000;
/// The size of a large request in bytes.
const REQUEST_BYTES: usize = 5_000_000;

fn call(method: &str, params: Value) -> Value {
    json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
}

fn batch(count: usize, method: &str, params: &Value) -> Value {
    (0..count).map(|_| call(method, params.clone())).collect()
}

/// Returns the `eth_call` parameters that execute `code`.
fn call_params(code: &str) -> Value {
    json!([{"to": CALLEE, "gas": "0x2faf080"}, "latest", {CALLEE: {"code": code}}])
}

/// Returns the parameters of a transaction that is never included because it leaves a nonce gap.
fn gapped_transaction() -> Value {
    let (_, raw) =
        sign_transfer(&dev_account(9), DEV_CHAIN_ID, 1_000, Address::repeat_byte(9), U256::from(1), Fees::default());
    json!([raw, 60_000])
}

fn http(name: &'static str, sockets: usize, body: &Value, then: AfterMessage, reads: bool) -> Attack {
    let behavior = SocketBehavior { opening: Vec::new(), message: post(body), then, reads };
    Attack { name, listener: Listener::Http, sockets, behavior }
}

fn ws(name: &'static str, sockets: usize, message: Vec<u8>, then: AfterMessage, reads: bool) -> Attack {
    Attack {
        name,
        listener: Listener::Ws,
        sockets,
        behavior: SocketBehavior { opening: upgrade(), message, then, reads },
    }
}

fn raw_tcp(name: &'static str, listener: Listener, sockets: usize, message: Vec<u8>, then: AfterMessage) -> Attack {
    Attack { name, listener, sockets, behavior: SocketBehavior { opening: Vec::new(), message, then, reads: false } }
}

/// Returns all attacks.
pub(super) fn attacks() -> Vec<Attack> {
    use AfterMessage::{Drips, Idles, Reconnects, Repeats};
    // The server reads a body that starts like a batch to its end.
    let unfinished = [vec![b'['], vec![b' '; REQUEST_BYTES - 100]].concat();
    let deep = "[".repeat(REQUEST_BYTES / 2) + &"]".repeat(REQUEST_BYTES / 2);
    let accounts: serde_json::Map<_, _> = (0..4_096u64)
        .map(|n| (Address::from_word(U256::from(n + 1).into()).to_string(), json!({"balance": "0x1"})))
        .collect();
    let outputs: Value = (0..2_000).map(|_| json!({"to": CALLEE, "gas": "0x61a8"})).collect();
    let outputs = json!([{"blockStateCalls": [{
        "stateOverrides": {CALLEE: {"code": returns_zeros(60_000)}}, "calls": outputs
    }]}]);
    let slots: Value = (0..1_024u32).map(|slot| json!(format!("{slot:#x}"))).collect();
    let percentiles: Value = (0..100).map(Value::from).collect();
    let addresses: Value = (0..1_000u64).map(|n| json!(Address::from_word(U256::from(n + 1).into()))).collect();
    let forged = json!([format!(
        "0xf86c808504a817c80082520894{}880de0b6b3a764000080820a95a0{}a0{}",
        "11".repeat(20),
        "22".repeat(32),
        "33".repeat(32)
    )]);
    let blocks = json!([{"fromBlock": "earliest", "toBlock": "latest"}]);
    vec![
        raw_tcp("idle sockets", Listener::Http, 1_500, Vec::new(), Idles),
        raw_tcp("unterminated headers", Listener::Http, 500, b"POST / HTTP/1.1\r\nx: ".to_vec(), Drips),
        raw_tcp("unterminated bodies", Listener::Http, 200, [head(REQUEST_BYTES), unfinished.clone()].concat(), Drips),
        raw_tcp("connection churn", Listener::Http, 100, Vec::new(), Reconnects),
        raw_tcp("idle sockets on the metrics endpoint", Listener::Metrics, 500, Vec::new(), Idles),
        ws("idle WebSockets", 1_000, Vec::new(), Idles, true),
        ws(
            "unterminated WebSocket messages",
            200,
            [frame_head(REQUEST_BYTES), unfinished.clone()].concat(),
            Idles,
            true,
        ),
        ws(
            "WebSocket requests with unread responses",
            200,
            frame(&call("eth_chainId", json!([])).to_string()),
            Repeats,
            false,
        ),
        ws(
            "WebSocket requests with large unread responses",
            100,
            frame(&call("eth_call", call_params(&returns_zeros(LARGE_BYTES))).to_string()),
            Repeats,
            false,
        ),
        ws(
            "unread subscriptions",
            200,
            frame(&batch(20, "eth_subscribe", &json!(["newPendingTransactions", true])).to_string()),
            Repeats,
            false,
        ),
        http(
            "large unread responses",
            200,
            &call("eth_call", call_params(&returns_zeros(LARGE_BYTES))),
            Repeats,
            false,
        ),
        http(
            "batches of large responses",
            20,
            &batch(100, "eth_call", &call_params(&returns_zeros(LARGE_BYTES))),
            Repeats,
            true,
        ),
        http("simulations with large outputs", 20, &call("eth_simulateV1", outputs), Repeats, false),
        http("unread logs", 200, &call("eth_getLogs", blocks.clone()), Repeats, false),
        http("transaction pool content", 50, &call("txpool_content", json!([])), Repeats, true),
        http(
            "waiting for a transaction that is never included",
            1_000,
            &call("eth_sendRawTransactionSync", gapped_transaction()),
            Repeats,
            true,
        ),
        http("two batches of infinite loops", 2, &batch(1_000, "eth_call", &call_params(INFINITE_LOOP)), Repeats, true),
        http("infinite loops on many connections", 200, &call("eth_call", call_params(INFINITE_LOOP)), Repeats, true),
        http(
            "gas estimates of infinite loops",
            50,
            &call("eth_estimateGas", json!([{"to": CALLEE}, "latest", {CALLEE: {"code": INFINITE_LOOP}}])),
            Repeats,
            true,
        ),
        http(
            "access lists of infinite loops",
            50,
            &call("eth_createAccessList", call_params(INFINITE_LOOP)),
            Repeats,
            true,
        ),
        http(
            "state overrides of 4,096 accounts",
            20,
            &call("eth_call", json!([{"to": CALLEE}, "latest", accounts])),
            Repeats,
            true,
        ),
        http("proofs of 1,024 slots", 50, &call("eth_getProof", json!([CALLEE, slots, "latest"])), Repeats, true),
        http(
            "fee history with 100 percentiles",
            50,
            &call("eth_feeHistory", json!(["0x400", "latest", percentiles])),
            Repeats,
            true,
        ),
        http(
            "logs of 1,000 addresses",
            50,
            &call("eth_getLogs", json!([{"fromBlock": "earliest", "address": addresses}])),
            Repeats,
            true,
        ),
        http("filter flood", 20, &batch(1_000, "eth_newBlockFilter", &json!([])), Repeats, true),
        http(
            "batches of 1,000 small calls",
            200,
            &batch(1_000, "eth_getBalance", &json!([CALLEE, "latest"])),
            Repeats,
            true,
        ),
        http(
            "hashes of a megabyte",
            50,
            &call("web3_sha3", json!([format!("0x{}", "00".repeat(1_000_000))])),
            Repeats,
            true,
        ),
        http(
            "transactions with forged signatures",
            20,
            &batch(1_000, "eth_sendRawTransaction", &forged),
            Repeats,
            true,
        ),
        raw_tcp("nested arrays", Listener::Http, 20, [head(deep.len()), deep.into_bytes()].concat(), Repeats),
        raw_tcp("invalid HTTP", Listener::Http, 100, vec![0xff; 4_096], Reconnects),
    ]
}
