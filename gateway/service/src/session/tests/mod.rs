//! Tests of a session against a scripted node.
mod tenants;

use super::*;
use crate::{
    Gateway, GatewayConfig, NodeRpc, StatusBoard, chain::RegisteredThing, ownership::OwnedThing, rotation,
    transactions::GAS_MAX,
};
use alloy_primitives::{Address, B64, Bytes, U64, keccak256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::{SolCall, SolValue};
use async_trait::async_trait;
use ed25519_dalek::{Signer, SigningKey};
use pervade_bindings::Tenant;
use pervade_contracts::{DeviceMessage, IThings, OFFLINE_MAPPING, digest, sequence::fingerprint};
use pervade_journal::{EntryKind, FleetDevice, Journal, JournaledMessage};
use pervade_rpc_types::TrustLevel;
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering},
};

const OTHER: Address = Address::repeat_byte(2);
/// A tenant whose budget allows one transaction.
const LIMITED: Address = Address::repeat_byte(3);
/// A payload whose gas estimate exceeds the transaction gas limit.
const EXPENSIVE: &str = "dear";

/// The sequence number of a message that is on chain.
const PUBLISHED: u64 = 1_000_000;
/// The time of a second message with that number, which the device signed after a restart and which is on chain too.
const REPUBLISHED_MS: u64 = 7;

/// The seeds of the thing's current key, its next key and an attacker's key.
const FIRST: u8 = 1;
const SECOND: u8 = 2;
const ATTACKER: u8 = 3;

/// A block timestamp in Unix seconds that is later than any message's arrival.
const LATER: u64 = u32::MAX as u64;

/// A mock node whose latest block is 1,000.
struct ScriptedNode {
    sent: AtomicUsize,
    key_lookups: AtomicUsize,
    thing: B256,
    /// The seed of the thing's key.
    key: AtomicU8,
    /// Whether the next block rotates the thing's key.
    is_rotated: AtomicBool,
    /// The timestamp of the latest block.
    time: AtomicU64,
    /// Its protocol version.
    version: AtomicU8,
}

#[async_trait]
impl NodeRpc for ScriptedNode {
    async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, GatewayError> {
        let rejected = || GatewayError::Rpc { method, code: -32_000, message: "no".to_owned() };
        let response: Value = match method {
            "pervade_signingDomain" => {
                json!(pervade_rpc_types::TypedDataDomain::default())
            }
            "eth_maxPriorityFeePerGas" => json!("0x1"),
            "pervade_getThing" => json!(RegisteredThing::default()),
            "link_keys" => {
                self.key_lookups.fetch_add(1, Ordering::Relaxed);
                let key = SigningKey::from_bytes(&[self.key.load(Ordering::Relaxed); 32]).verifying_key();
                let key_type = IThings::KeyType::Ed25519 as u8;
                let key = Bytes::copy_from_slice(key.as_bytes());
                let found = pervade_link::ThingKey { key_type, key, generation: 2, fleet: None };
                json!(vec![found; params.as_array().unwrap().len()])
            }
            "eth_getBlockByNumber" => {
                let time = U64::from(self.time.load(Ordering::Relaxed));
                let nonce = B64::right_padding_from(&[0, self.version.load(Ordering::Relaxed) - 1]);
                json!({ "number": "0x3e8", "timestamp": time, "baseFeePerGas": "0x1", "nonce": nonce })
            }
            "eth_getTransactionCount" => json!("0x0"),
            "pervade_getRequests" => json!({ "requests": [], "next": null }),
            "link_things" => json!([[], null]),
            "eth_call" => {
                let data: Bytes = serde_json::from_value(params[0]["data"].clone()).unwrap();
                json!(Bytes::from(view(&data).ok_or_else(rejected)?))
            }
            "eth_estimateGas" => {
                let data: Bytes = serde_json::from_value(params[0]["data"].clone()).unwrap();
                let is_expensive = data.windows(EXPENSIVE.len()).any(|part| part == EXPENSIVE.as_bytes());
                json!(U64::from(if is_expensive { GAS_MAX + 1 } else { 100_000 }))
            }
            "eth_sendRawTransaction" => {
                self.sent.fetch_add(1, Ordering::Relaxed);
                json!(B256::ZERO)
            }
            _ => return Err(rejected()),
        };
        Ok(to_raw_value(&response).unwrap())
    }

    async fn wait_for_activity(&self) {}
}

/// Answers a call of the Things precompile. No device is enrolled, and gateways may enroll those named `ours…`.
fn view(data: &[u8]) -> Option<Vec<u8>> {
    if let Ok(call) = IThings::fingerprintsOfCall::abi_decode(data) {
        let known = |sequence: &u64| if *sequence == PUBLISHED { fingerprint(keccak256("warm"), 1) } else { 0 };
        return Some(IThings::fingerprintsOfCall::abi_encode_returns(&call.sequences.iter().map(known).collect()));
    }
    if let Ok(call) = IThings::arePublishedCall::abi_decode(data) {
        return Some(Vec::from_iter(call.timesMs.iter().map(|time_ms| *time_ms == REPUBLISHED_MS)).abi_encode());
    }
    if let Ok(call) = IThings::instancesOfCall::abi_decode(data) {
        return Some(vec![IThings::Instance { fleet: B256::ZERO, values: Vec::new() }; call.things.len()].abi_encode());
    }
    let rule = IThings::enrollmentQuotaOfReturn { quota: 1, prefix: "ours".to_owned() };
    IThings::enrollmentQuotaOfCall::abi_decode(data)
        .ok()
        .map(|_| IThings::enrollmentQuotaOfCall::abi_encode_returns(&rule))
}

fn signer() -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&B256::repeat_byte(7)).unwrap()
}

/// A new session and a thing for which this gateway ranks first of two.
struct SessionFixture {
    node: Arc<ScriptedNode>,
    session: Session,
    thing: B256,
}

impl SessionFixture {
    async fn new() -> Self {
        let mut config =
            GatewayConfig::from_text(&format!("[batch]\ndelay_ms = 0\n[[tenant]]\naccount = '{LIMITED}'\ngas = 1"));
        config.bindings.allow_url("mqtt://elsewhere.test", &[Tenant::Anyone, Tenant::Account(LIMITED)]).unwrap();
        let setup = config.into_setup();
        let own = signer().address();
        let gateways = vec![own, OTHER];
        let is_first = |thing: &B256| rotation::rank((*thing).into(), 0, &gateways, own) == Some(0);
        let thing = (0..=u8::MAX).map(B256::repeat_byte).find(is_first).unwrap();
        let sent = AtomicUsize::new(0);
        let key = AtomicU8::new(FIRST);
        let time = AtomicU64::new(1);
        let node = Arc::new(ScriptedNode {
            sent,
            key_lookups: AtomicUsize::new(0),
            thing,
            key,
            is_rotated: AtomicBool::new(false),
            time,
            version: AtomicU8::new(4),
        });
        let gateway = Gateway::new(node.clone(), setup, signer(), Journal::in_memory(), StatusBoard::default());
        let mut session = Session::new(ServiceState::new(&gateway), Connection::open(&gateway).await.unwrap());
        session.start().await.unwrap();
        let description = r#"{"events": {"e": {"forms": [{"href": "mqtt://broker.test/door"}]}}}"#.to_owned();
        let registered =
            RegisteredThing { description, gateways, trust_level: TrustLevel::Gateway, ..Default::default() };
        let principal = gateway.bindings.tenants().principal(registered.owner);
        session.receivers.subscriptions.set(thing, Some(OwnedThing { registered, principal }));
        Self { node, session, thing }
    }

    /// Returns a message from the thing, signed with the key from `seed`.
    fn signed(&self, sequence: u64, seed: u8, payload: &str) -> IThings::Message {
        self.signed_at(1, sequence, seed, payload)
    }

    fn signed_at(&self, time_ms: u64, sequence: u64, seed: u8, payload: &str) -> IThings::Message {
        let mut message = IThings::Message {
            thing: self.thing,
            sequence,
            observedAtMs: time_ms,
            mappingId: B256::ZERO,
            payload: Bytes::copy_from_slice(payload.as_bytes()),
            signature: Bytes::new(),
        };
        let signed = digest(&DeviceMessage::of(&message, 2, keccak256(payload)), Default::default());
        let signature = SigningKey::from_bytes(&[seed; 32]).sign(signed.as_slice());
        message.signature = Bytes::copy_from_slice(&signature.to_bytes());
        message
    }

    /// Journals signed messages for a tenant, without loading them.
    async fn journal(&mut self, tenant: Tenant, messages: Vec<IThings::Message>) {
        let source = if tenant == Tenant::Anyone { self.thing } else { B256::with_last_byte(9) };
        for message in messages {
            let payload = message.abi_encode().into();
            let arrived_at_ms = self.session.context.journal.now_ms();
            let entry = JournaledMessage {
                kind: EntryKind::Signed,
                tenant,
                source,
                payload,
                arrived_at_ms,
                ..JournaledMessage::default()
            };
            let append = pervade_journal::Append {
                parts: Vec::new(),
                entry: Some(entry),
                feed: None,
                on_synced: Box::new(|| {}),
            };
            self.session.context.journal.append(tenant, append).await;
        }
        self.session.context.journal.flush().await;
        while self.session.fleets.checked_until() < self.session.context.journal.last_number() {
            self.session.check_entries().await.unwrap();
        }
    }

    /// Receives signed messages and returns the total number of transactions sent.
    async fn receive(&mut self, tenant: Tenant, messages: Vec<IThings::Message>) -> usize {
        self.journal(tenant, messages).await;
        self.publish().await
    }

    /// Receives messages that are given as sequence number and key seed.
    async fn receive_signed(&mut self, messages: &[(u64, u8)]) -> usize {
        let messages = messages.iter().map(|(sequence, seed)| self.signed(*sequence, *seed, "warm")).collect();
        self.receive(Tenant::Anyone, messages).await
    }

    /// Returns the numbers of the entries that remain in the journal.
    async fn remaining(&mut self) -> Vec<u64> {
        self.publish().await;
        self.session.context.journal.all().await.iter().map(|entry| entry.number).collect()
    }

    /// Processes a new block with the given timestamp.
    async fn see_block(&mut self, time: u64) {
        self.node.time.store(time, Ordering::Relaxed);
        self.session.context.head = self.session.context.chain.head().await.unwrap();
        let topics = vec![IThings::KeyRotated::SIGNATURE_HASH, self.node.thing];
        let rotated = pervade_link::ThingsLog { topics, ..Default::default() };
        let logs = Vec::from_iter(self.node.is_rotated.swap(false, Ordering::Relaxed).then_some(rotated));
        let head = pervade_link::Head { number: 1_000, balance: U256::MAX, ..Default::default() };
        self.session.process_blocks(pervade_link::Update { head, logs, ..Default::default() }).await.unwrap();
    }

    /// Publishes the due messages and returns the total number of transactions sent.
    async fn publish(&mut self) -> usize {
        let Session { context, sender, receivers, fleets, streams, .. } = &mut self.session;
        streams.has_more = true;
        while streams.has_more {
            streams.run(context, sender, receivers, fleets).await.unwrap();
        }
        self.node.sent.load(Ordering::Relaxed)
    }
}

#[tokio::test]
async fn message_leaves_the_journal_once_it_is_on_chain() {
    let mut fixture = SessionFixture::new().await;
    fixture.receive_signed(&[(PUBLISHED, FIRST)]).await;
    assert_eq!((fixture.publish().await, fixture.remaining().await), (0, vec![]));
    fixture.receive_signed(&[(1, FIRST)]).await;
    assert_eq!((fixture.publish().await, fixture.remaining().await), (1, vec![2]));
    let topics = [IThings::MessagesSigned::SIGNATURE_HASH];
    for (hash, remaining) in [(B256::ZERO, 1), (fixture.session.sender.spending.usage.pending()[0], 0)] {
        let log = pervade_link::ThingsLog { topics: topics.to_vec(), data: Bytes::new(), transaction_hash: hash };
        fixture.session.streams.on_message_log(&fixture.session.sender, &log);
        assert_eq!(fixture.remaining().await.len(), remaining);
    }
}

#[tokio::test]
async fn status_names_a_barred_account_instead_of_its_lack_of_funds() {
    let mut fixture = SessionFixture::new().await;
    let Session { context, sender, .. } = &mut fixture.session;
    sender.spending.funds.record_shortage("insufficient funds", &context.status, Instant::now());
    for (is_barred, remedy) in [(false, "send funds"), (true, "pervade member rotate gateway"), (false, "send funds")] {
        sender.see_account(context, &pervade_link::Head { is_barred, ..Default::default() });
        let problem = context.status.get().problem;
        assert!(problem.contains(remedy), "{problem}");
    }
}

#[tokio::test]
async fn sends_a_new_message_with_a_used_number_but_neither_a_copy_nor_a_forgery() {
    for (time_ms, seed, sent) in [(1, FIRST, 0), (REPUBLISHED_MS, FIRST, 0), (2, ATTACKER, 0), (2, FIRST, 1)] {
        let mut fixture = SessionFixture::new().await;
        let message = fixture.signed_at(time_ms, PUBLISHED, seed, "warm");
        assert_eq!(fixture.receive(Tenant::Anyone, vec![message]).await, sent, "{time_ms} {seed}");
    }
}

#[tokio::test]
async fn version_3_rejects_a_new_message_with_a_used_number_but_not_a_copy() {
    let copy = (1, FIRST, "warm");
    let forgery = (2, ATTACKER, "cold");
    let other_payload = (1, FIRST, "cold");
    let other_time = (2, FIRST, "warm");
    // Each session has just started, and has verified nothing.
    for (messages, rejected) in
        [([copy, forgery], 0), ([forgery, other_payload], 1), ([other_time, copy], 1), ([other_time, other_payload], 2)]
    {
        let mut fixture = SessionFixture::new().await;
        fixture.node.version.store(3, Ordering::Relaxed);
        fixture.session.context.head = fixture.session.context.chain.head().await.unwrap();
        for (time_ms, seed, payload) in messages {
            let message = fixture.signed_at(time_ms, PUBLISHED, seed, payload);
            assert_eq!(fixture.receive(Tenant::Anyone, vec![message]).await, 0);
        }
        assert!(fixture.remaining().await.is_empty());
        let rejections = fixture.session.context.status.get().rejections;
        assert_eq!(rejections.iter().map(|rejection| rejection.messages).sum::<u64>(), rejected, "{rejections:?}");
        assert!(rejections.iter().all(|rejection| rejection.reason.contains("higher boot number")));
    }
}

#[tokio::test]
async fn one_call_loads_the_keys_of_a_batch() {
    let mut fixture = SessionFixture::new().await;
    let forged = |thing| IThings::Message { thing: B256::with_last_byte(thing), ..fixture.signed(1, ATTACKER, "") };
    let messages: Vec<_> = (0..8).map(forged).collect();
    for _ in 0..2 {
        assert_eq!(fixture.receive(Tenant::Anyone, messages.clone()).await, 0);
        assert_eq!(fixture.node.key_lookups.load(Ordering::Relaxed), 1);
    }
}

#[tokio::test]
async fn expensive_message_does_not_block_others() {
    let mut fixture = SessionFixture::new().await;
    let messages = vec![fixture.signed(1, FIRST, EXPENSIVE), fixture.signed(2, FIRST, "warm")];
    fixture.receive(Tenant::Anyone, messages).await;
    // The batch of both fails, then the first message alone fails, then the second is sent.
    assert_eq!((fixture.publish().await, fixture.remaining().await), (1, vec![1, 2]));
}

#[tokio::test]
async fn drops_forged_messages_and_keeps_genuine_one() {
    let mut fixture = SessionFixture::new().await;
    assert_eq!(fixture.receive_signed(&[(1, ATTACKER), (1, FIRST), (2, ATTACKER)]).await, 1);
    fixture.see_block(0).await;
    assert_eq!(fixture.remaining().await, [1, 2, 3], "the key may have changed in a later block");
    fixture.see_block(LATER).await;
    assert_eq!(fixture.remaining().await, [2]);
    let rejections = fixture.session.context.status.get().rejections;
    assert_eq!(
        rejections.iter().map(|rejection| rejection.messages).collect::<Vec<_>>(),
        [2],
        "both have the same reason"
    );
    assert_eq!(fixture.receive_signed(&[]).await, 1);
}

#[tokio::test]
async fn keeps_message_that_precedes_its_key_rotation() {
    let mut fixture = SessionFixture::new().await;
    assert_eq!(fixture.receive_signed(&[(1, FIRST)]).await, 1);
    assert_eq!(fixture.receive_signed(&[(2, SECOND)]).await, 1);
    fixture.node.key.store(SECOND, Ordering::Relaxed);
    fixture.node.is_rotated.store(true, Ordering::Relaxed);
    fixture.see_block(LATER).await;
    assert_eq!(fixture.receive_signed(&[]).await, 2);
    // The old key is no longer accepted.
    assert_eq!(fixture.receive_signed(&[(3, FIRST)]).await, 2);
    fixture.see_block(LATER).await;
    assert_eq!((fixture.receive_signed(&[]).await, fixture.remaining().await), (2, vec![1, 2]));
}

#[tokio::test]
async fn keeps_messages_of_admissible_devices_until_they_are_enrolled() {
    let mut fixture = SessionFixture::new().await;
    let messages =
        [("ours1", B256::ZERO), ("other", B256::ZERO), ("ours2", OFFLINE_MAPPING), ("ours1", OFFLINE_MAPPING)];
    for (id, mapping) in messages {
        let device = Some(FleetDevice { id: id.to_owned(), variables: Vec::new() }.into());
        fixture
            .session
            .context
            .journal
            .push(JournaledMessage { thing: keccak256(id), device, mapping, ..JournaledMessage::default() })
            .await;
    }
    fixture.session.check_entries().await.unwrap();
    assert_eq!((fixture.remaining().await, fixture.session.fleets.checked_until()), (vec![1, 4], 4));
    assert_eq!(*fixture.session.fleets.unenrolled(), [keccak256("ours1")].into());
    assert!(fixture.session.context.status.get().waiting.into_keys().eq([keccak256("other")]));
}
