//! Generates `sdk/vectors/responses.jsonl`, which holds valid and forged JSON-RPC responses, and tests the blocking
//! client with it. The Python and JavaScript SDKs are tested with the same file in `tests/clients`.
//!
//! The first line holds the chain's identity and the responses of an honest node (`responses`). They are keyed by the
//! method and, if it is a string, the first parameter. Each further line is a test case with a query (`query`), the
//! responses that differ (`responses`) and the `expected` result, which is either the `proved` value or the `rejected`
//! part. The special key `oversizedToBlock` makes a log query up to that block exceed the node's limits.
use crate::forged::world::{ACCOUNT, DATABASE, KEY, LONG, SHORT, TABLE, World, certified, flip};
use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes, KECCAK256_EMPTY, U256};
use alloy_sol_types::SolValue;
use pervade_client::{
    ChainIdentity, ClientError, HISTORY_ADDRESS, LogWatch, ProofError, RpcClient, blocking::ChainClient, row_slots,
};
use pervade_contracts::addresses::CONTRACT_DATABASE_ADDRESS as DATABASES;
use pervade_light::LightError;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::{env, fs, path::Path};

const TRUSTED: &str = "pervade_getCommitCertificate";
const HEAD: &str = "pervade_getCommitCertificate latest";
const VALIDATORS: &str = "pervade_getValidators 0x0";
const CHANGES: &str = "pervade_getValidatorChanges 0x1";

#[test]
fn accepts_and_rejects_shared_response_vectors() {
    let world = World::new();
    let honest = honest(&world);
    let cases = [headers, accounts, rows, receipts, logs].map(|cases| cases(&world)).concat();
    for case in &cases {
        let found = match run_query(&world, RecordedNode([&case["responses"], &honest]), &case["query"]) {
            Ok(value) => json!({ "proved": value }),
            Err(ClientError::Proof(error)) => json!({ "rejected": part(&error) }),
            Err(error) => panic!("{}: {error}", case["name"]),
        };
        assert_eq!(found, case["expected"], "{}", case["name"]);
    }
    let first =
        json!({ "chainId": world.chain.chain_id, "genesisHash": world.chain.genesis_hash, "responses": honest });
    let mut lines = [vec![first], cases].concat();
    lines.iter_mut().for_each(Value::sort_all_objects);
    let text: String = lines.iter().map(|line| line.to_string() + "\n").collect();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../vectors/responses.jsonl");
    if env::var_os("PERVADE_WRITE_VECTORS").is_some() {
        fs::write(&path, &text).unwrap();
    }
    let found = fs::read_to_string(&path).unwrap_or_default();
    assert!(found == text, "{} is out of date; regenerate it with PERVADE_WRITE_VECTORS=1", path.display());
}

/// A mock node that responds from the first table that contains the request.
struct RecordedNode<'a>([&'a Value; 2]);

impl RpcClient for RecordedNode<'_> {
    async fn call(&self, method: &'static str, params: Vec<Value>) -> Result<Value, ClientError> {
        if method == "eth_getLogs" && params[0]["toBlock"] == self.0[0]["oversizedToBlock"] {
            return Err(ClientError::Rpc { method, code: -32005, message: "too many".into(), data: Bytes::new() });
        }
        let key = params[0].as_str().map_or(method.to_owned(), |first| format!("{method} {first}"));
        Ok(self.0.iter().find_map(|responses| responses.get(&key)).expect(&key).clone())
    }
}

fn run_query(world: &World, node: RecordedNode<'_>, query: &Value) -> Result<Value, ClientError> {
    fn read<T: DeserializeOwned>(value: &Value) -> T {
        T::deserialize(value).unwrap()
    }
    let mut chain = ChainClient::connect(node, world.chain, world.chain.genesis_hash)?;
    chain.follow()?;
    let [first, second, third] = [1, 2, 3].map(|index| &query[index]);
    Ok(match query[0].as_str().unwrap() {
        "head" => json!(chain.light().header().number),
        "account" => {
            let account = chain.account(read(first), &read::<Vec<_>>(second))?;
            json!([account.nonce, account.balance, account.slots])
        }
        "row" => json!(chain.row(read(first), read::<B256>(second), read(third))?),
        "receipt" => json!(chain.receipt(read(first))?.map(|receipt| (receipt.succeeded, receipt.logs.len()))),
        "logs" => {
            let mut watch = LogWatch { address: read(first), topics: read(second), next_block: read(third) };
            let logs =
                chain.logs(&mut watch)?.into_iter().map(|found| (found.block, found.transaction, found.log.data.data));
            json!([logs.collect::<Vec<_>>(), watch.next_block])
        }
        other => panic!("{other}"),
    })
}

/// Returns the value that the other SDKs use for `ProofError.part`.
fn part(error: &ProofError) -> &'static str {
    match error {
        ProofError::Light(LightError::LightStep { .. })
        | ProofError::Malformed { .. }
        | ProofError::Ancestor { .. } => "header",
        ProofError::Light(_) | ProofError::NoCertificate { .. } => "certificate",
        ProofError::Account => "account",
        ProofError::Slot { .. } | ProofError::Slots { .. } => "slot",
        ProofError::Row => "row",
        ProofError::Transaction => "transaction",
        ProofError::Receipt => "receipt",
        ProofError::Log { .. } => "log",
        other => panic!("{other}"),
    }
}

fn proved(name: &str, query: &Value, responses: Value, value: Value) -> Value {
    json!({ "name": name, "query": query, "responses": responses, "expected": { "proved": value } })
}

fn rejected(name: &str, query: &Value, responses: Value, part: &str) -> Value {
    json!({ "name": name, "query": query, "responses": responses, "expected": { "rejected": part } })
}

/// Returns a JSON object with some of its members replaced.
fn with(object: impl serde::Serialize, changes: Value) -> Value {
    let mut object = json!(object);
    object.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    object
}

fn proof_key(address: Address) -> String {
    format!("eth_getProof {address:#x}")
}

fn receipt_key(world: &World, index: usize) -> String {
    format!("pervade_getReceiptProof {}", world.hash(index))
}

fn receipt_json(world: &World, index: usize) -> Value {
    let proof = world.receipt(index);
    json!({
        "header": proof.header,
        "transactionIndex": proof.transaction_index,
        "transaction": proof.transaction,
        "transactionProof": proof.transaction_proof,
        "receipt": proof.receipt,
        "proof": proof.proof,
    })
}

fn honest(world: &World) -> Value {
    json!({
        TRUSTED: { "header": world.genesis, "certificate": null },
        HEAD: world.head,
        "pervade_getCommitCertificate 0x384": world.head,
        VALIDATORS: { "validators": world.first },
        "pervade_getValidatorChanges 0x0": [],
        CHANGES: [world.change],
        "pervade_getValidatorChanges 0x2bd": [],
        proof_key(ACCOUNT): world.proof_json(ACCOUNT, &[]),
        proof_key(DATABASES): world.proof_json(DATABASES, &row_slots(DATABASE, TABLE, LONG)),
        proof_key(HISTORY_ADDRESS): world.proof_json(HISTORY_ADDRESS, &[U256::from(700).into()]),
        "eth_call": Bytes::from(Bytes::from([7; 100]).abi_encode()),
        receipt_key(world, 0): receipt_json(world, 0),
        receipt_key(world, 1): receipt_json(world, 1),
        "eth_getLogs": [{ "transactionHash": world.hash(1) }],
    })
}

fn headers(world: &World) -> Vec<Value> {
    let query = &json!(["head"]);
    let head = |name, changes| rejected(name, query, json!({ HEAD: with(&world.head, changes) }), "certificate");
    let signed_by = |name, signers: &[u64]| head(name, json!(world.head_signed_by(signers)));
    let header = |name, responses| rejected(name, query, responses, "header");
    let certificate = world.head.certificate.as_ref().unwrap();
    let decoded: Header = alloy_rlp::decode_exact(&world.head.header).unwrap();
    let other_chain = ChainIdentity { chain_id: 1, ..world.chain };
    let wrong_validators = with(&world.change, json!({ "nextValidators": World::members(&[40, 41, 42, 43]) }));
    let other_state = world.header_with(|header| header.state_root = B256::repeat_byte(1));
    // Four of six validators are exactly two thirds, which is not a quorum.
    let six = World::members(&[0, 1, 2, 3, 4, 5]);
    let extra_data = pervade_light::validator_set_hash(&six).into();
    let of_six = Header { extra_data, ..decoded.clone() };
    let to_six = certified(&world.chain, &Header { number: 700, ..of_six.clone() }, &[0, 1, 2]);
    let to_six = with(to_six, json!({ "nextValidators": six }));
    let of_six = |signers: &[u64]| json!({ CHANGES: [to_six], HEAD: certified(&world.chain, &of_six, signers) });
    vec![
        proved("the head after a validator change", query, json!({}), json!(900)),
        proved("five of six signatures", query, of_six(&[0, 1, 2, 3, 4]), json!(900)),
        rejected("four of six signatures", query, of_six(&[0, 1, 2, 3]), "certificate"),
        header("another genesis", json!({ TRUSTED: { "header": flip(&world.genesis, 40) } })),
        header("other genesis validators", json!({ VALIDATORS: { "validators": world.second } })),
        header("validators that no header names", json!({ CHANGES: [wrong_validators] })),
        header("a hidden validator change", json!({ CHANGES: [] })),
        header("a repeated validator change", json!({ CHANGES: [world.change, world.change] })),
        header("a header that is not RLP", json!({ HEAD: with(&world.head, json!({ "header": "0xf9" })) })),
        head("a header changed after signing", json!({ "header": other_state })),
        head("no certificate", json!({ "certificate": null })),
        head("a certificate that is not a list", json!({ "certificate": "0x01" })),
        head("a changed signature", json!({ "certificate": flip(certificate, certificate.len() - 20) })),
        head("a certificate of another chain", json!(certified(&other_chain, &decoded, &[2, 3, 4, 5, 6]))),
        signed_by("too few signatures", &[3, 4, 5, 6]),
        signed_by("a signature counted twice", &[3, 4, 5, 6, 6]),
        signed_by("signatures of strangers", &[20, 21, 22, 23, 24]),
    ]
}

fn accounts(world: &World) -> Vec<Value> {
    let query = &json!(["account", ACCOUNT, []]);
    let response = world.proof_json(ACCOUNT, &[]);
    let forged =
        |name, changes| rejected(name, query, json!({ proof_key(ACCOUNT): with(&response, changes) }), "account");
    let absent = |nodes| json!({ "nonce": "0x0", "balance": "0x0", "accountProof": nodes });
    let absent_address = ACCOUNT.create(9);
    let [slot, _] = row_slots(DATABASE, TABLE, KEY);
    let absent_query = &json!(["account", absent_address, [slot]]);
    let absence_proof = world.proof_json(absent_address, &[slot]);
    let borrowed = with(world.proof_json(DATABASES, &[slot]), absent(absence_proof["accountProof"].clone()));
    vec![
        proved("an account", query, json!({}), json!([7, "0x3e8", []])),
        proved(
            "an absent account",
            absent_query,
            json!({ proof_key(absent_address): absence_proof }),
            json!([0, "0x0", ["0x0"]]),
        ),
        rejected("slots of an absent account", absent_query, json!({ proof_key(absent_address): borrowed }), "account"),
        forged("another balance", json!({ "balance": "0x3e9" })),
        forged("other code", json!({ "codeHash": flip(KECCAK256_EMPTY.as_slice(), 0) })),
        forged("an account of another state", World::among(1).proof_json(ACCOUNT, &[])),
        forged("an account denied", absent(response["accountProof"].clone())),
        forged("an account denied by a truncated proof", absent(json!([response["accountProof"][0]]))),
        forged("an account denied by an empty proof", absent(json!([]))),
    ]
}

fn rows(world: &World) -> Vec<Value> {
    let row = |key: B256| json!(["row", DATABASE, TABLE, key]);
    let slots_of = |key| json!({ proof_key(DATABASES): world.proof_json(DATABASES, &row_slots(DATABASE, TABLE, key)) });
    let slots = |name, change: fn(&mut Vec<Value>)| {
        let mut responses = slots_of(KEY);
        change(responses[proof_key(DATABASES)]["storageProof"].as_array_mut().unwrap());
        rejected(name, &row(KEY), responses, "slot")
    };
    let other_value = json!({ "eth_call": Bytes::from(Bytes::from([8; 100]).abi_encode()) });
    vec![
        proved("a short row", &row(KEY), slots_of(KEY), json!(Bytes::from(SHORT))),
        proved("a long row", &row(LONG), json!({}), json!(Bytes::from([7; 100]))),
        proved("an absent row", &row(B256::ZERO), slots_of(B256::ZERO), Value::Null),
        rejected("another value of a long row", &row(LONG), other_value, "row"),
        rejected("slots of another row", &row(KEY), json!({}), "slot"),
        slots("another value of a slot", |slots| slots[0]["value"] = json!("0x1")),
        slots("a slot left out", |slots| slots.truncate(1)),
        slots("a row denied by a truncated proof", |slots| {
            slots[0] = json!({ "value": "0x0", "proof": [slots[0]["proof"][0]] })
        }),
    ]
}

fn receipts(world: &World) -> Vec<Value> {
    let [failed, succeeded] = &[0, 1].map(|index| json!(["receipt", world.hash(index)]));
    let changed = |changes| json!({ receipt_key(world, 0): with(receipt_json(world, 0), changes) });
    let in_block = |number| changed(json!({ "header": world.header_with(|header| header.number = number) }));
    let other = receipt_json(world, 1);
    let mixed = changed(json!({ "receipt": other["receipt"], "proof": other["proof"] }));
    let moved = with(&other, json!({ "transaction": world.receipt(0).transaction }));
    // The history contract covers 8,191 blocks, but in this fixture it has no entry for block 900.
    let late = json!({ HEAD: world.later_head(900 + 8_192) });
    let history = world.proof_json(HISTORY_ADDRESS, &[U256::from(900).into()]);
    let recent = json!({ HEAD: world.later_head(900 + 8_191), proof_key(HISTORY_ADDRESS): history });
    let uncertified = with(&late, json!({ "pervade_getCommitCertificate 0x384": world.head_signed_by(&[3, 4, 5, 6]) }));
    let invented = with(&late, changed(json!({ "header": world.header_with(|header| header.gas_used = 1) })));
    vec![
        proved("a receipt", succeeded, json!({}), json!([true, 1])),
        proved("a receipt of a failure", failed, json!({}), json!([false, 0])),
        proved("an unknown transaction", failed, json!({ receipt_key(world, 0): null }), Value::Null),
        proved("a receipt older than the history contract", succeeded, late, json!([true, 1])),
        rejected("a block that the history contract does not have", succeeded, recent, "header"),
        rejected("an old block with too few signatures", succeeded, uncertified, "certificate"),
        rejected("an invented old block", failed, invented, "header"),
        rejected("an invented recent block", failed, in_block(700), "header"),
        rejected("the proof of another transaction", failed, changed(other), "transaction"),
        rejected("a transaction at another index", failed, changed(moved), "transaction"),
        rejected("the receipt of another transaction", failed, mixed, "receipt"),
    ]
}

fn logs(world: &World) -> Vec<Value> {
    let query = &json!(["logs", ACCOUNT, [B256::ZERO], 1]);
    let listed = |index| json!({ "transactionHash": world.hash(index) });
    let found = json!([[[900, world.hash(1), Bytes::from(b"said")]], 901]);
    let late = json!({ HEAD: world.later_head(10_000) });
    vec![
        proved("a log", query, json!({}), found.clone()),
        proved("a log with any topic", &json!(["logs", ACCOUNT, [null], 900]), json!({}), found.clone()),
        proved("a log listed twice", query, json!({ "eth_getLogs": [listed(1), listed(1)] }), found),
        proved("no new blocks", &json!(["logs", ACCOUNT, [], 901]), json!({}), json!([[], 901])),
        proved("a full page of blocks", query, with(&late, json!({ "eth_getLogs": [] })), json!([[], 1_001])),
        proved("a halved range", query, json!({ "oversizedToBlock": "0x384", "eth_getLogs": [] }), json!([[], 451])),
        rejected("a log after the range", query, json!({ "oversizedToBlock": "0x384" }), "log"),
        rejected("an invented log", query, json!({ "eth_getLogs": [listed(0)] }), "log"),
        rejected("a log without a receipt", query, json!({ receipt_key(world, 1): null }), "log"),
        rejected("a log of another contract", &json!(["logs", DATABASES, [], 1]), json!({}), "log"),
        rejected("a log with another topic", &json!(["logs", ACCOUNT, [KEY], 1]), json!({}), "log"),
        rejected("a replayed log", &json!(["logs", ACCOUNT, [], 901]), late, "log"),
    ]
}
