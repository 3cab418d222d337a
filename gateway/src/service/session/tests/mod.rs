//! Tests of a session against a scripted node.
mod tenants;

use super::*;
use crate::{
    Delivery, GatewayConfig, Presence, SystemResolver,
    service::{
        chain::{RegisteredThing, TrustLevel},
        limits::{DEDUP_AFTER_START, KEYS_READ_MAX, UNVERIFIED_MAX, UNVERIFIED_TIMEOUT},
        mailbox::attestation_rank,
        outages::GapStart,
        subscriptions::{Feed, ONLINE_PAYLOAD, ReceivedMessage},
        transactions::GAS_MAX,
    },
    subscription::{AckWindow, Settlement},
};
use alloy_primitives::{Bytes, U64, keccak256};
use alloy_sol_types::{SolEvent, SolValue};
use async_trait::async_trait;
use ed25519_dalek::{Signer, SigningKey};
use pervade_contracts::{DeviceMessage, IThings, OFFLINE_MAPPING, digest};
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};

const OTHER: Address = Address::repeat_byte(2);
/// A tenant whose budget allows one transaction.
const LIMITED: Address = Address::repeat_byte(3);
/// A payload whose gas estimate exceeds the transaction gas limit.
const EXPENSIVE: &str = "dear";

/// The seeds of the thing's current key, its next key and an attacker's key.
const FIRST: u8 = 1;
const SECOND: u8 = 2;
const ATTACKER: u8 = 3;

/// A block timestamp in Unix seconds that is later than any message's arrival.
const LATER: u64 = u32::MAX as u64;

/// A past attestation: block number, payload and gateway.
type PastAttestation = (u64, &'static str, Address);

/// A mock node whose latest block is 1,000.
struct ScriptedNode {
    /// The past attestations, or `None` if the node rejects queries for them.
    attestations: Option<Vec<PastAttestation>>,
    sent: AtomicUsize,
    thing: B256,
    /// The seed of the thing's key.
    key: AtomicU8,
    /// Whether the next block rotates the thing's key.
    is_rotated: AtomicBool,
    /// The timestamp of the latest block.
    time: AtomicU64,
}

impl ScriptedNode {
    fn logs(&self, filter: &Value) -> Option<Value> {
        let block = |field: &str| serde_json::from_value::<U64>(filter[field].clone()).unwrap().to::<u64>();
        let range = block("fromBlock")..=block("toBlock");
        let matches_topic = |index: usize, topic: B256| {
            let wanted = &filter["topics"][index];
            wanted.is_null() || *wanted == json!(topic)
        };
        let mut logs = Vec::new();
        for (number, payload, gateway) in self.attestations.as_ref()? {
            let (payload, gateway) = (keccak256(payload), gateway.into_word());
            if range.contains(number) && matches_topic(2, payload) && matches_topic(3, gateway) {
                logs.push(json!({
                    "topics": [B256::ZERO, B256::ZERO, payload, gateway],
                    "data": Bytes::from((IThings::TrustLevel::Gateway, 0u64).abi_encode()),
                    "blockNumber": U64::from(*number), "transactionHash": B256::ZERO,
                }));
            }
        }
        Some(Value::Array(logs))
    }
}

#[async_trait]
impl NodeRpc for ScriptedNode {
    async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, GatewayError> {
        let rejected = || GatewayError::Rpc { method, code: -32_000, message: "no".to_owned() };
        let response: Value = match method {
            "eth_chainId" | "eth_maxPriorityFeePerGas" | "eth_getBalance" => json!("0x1"),
            "pervade_getThing" => {
                let key = SigningKey::from_bytes(&[self.key.load(Ordering::Relaxed); 32]).verifying_key();
                json!(RegisteredThing {
                    generation: U64::from(2),
                    key_type: pervade_rpc_types::KeyType::Ed25519,
                    key: Bytes::copy_from_slice(key.as_bytes()),
                    ..RegisteredThing::default()
                })
            }
            "eth_getBlockByNumber" => {
                let time = U64::from(self.time.load(Ordering::Relaxed));
                json!({ "number": "0x3e8", "timestamp": time, "baseFeePerGas": "0x1" })
            }
            "eth_blockNumber" => json!("0x3e8"),
            "eth_getTransactionCount" => json!("0x0"),
            "pervade_getRequests" => json!({ "requests": [], "next": null }),
            "pervade_getThings" => json!({ "things": [], "next": null }),
            "eth_capabilities" => json!({}),
            "eth_getLogs" if params[0]["topics"][0].is_array() => {
                let kinds: Vec<B256> = serde_json::from_value(params[0]["topics"][0].clone()).unwrap();
                let is_rotated = self.is_rotated.swap(false, Ordering::Relaxed);
                let rotated =
                    kinds.into_iter().filter(|kind| is_rotated && *kind == IThings::KeyRotated::SIGNATURE_HASH);
                let log = |kind: B256| {
                    json!({
                        "topics": [kind, self.thing], "data": "0x",
                        "blockNumber": "0x3e9", "transactionHash": B256::ZERO,
                    })
                };
                rotated.map(log).collect()
            }
            "eth_getLogs" => self.logs(&params[0]).ok_or_else(rejected)?,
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

fn signer() -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&B256::repeat_byte(7)).unwrap()
}

/// A new session and a thing for which this gateway ranks first of two.
struct SessionFixture {
    node: Arc<ScriptedNode>,
    session: Session,
    state: ServiceState,
    thing: B256,
    broker: AckWindow,
}

impl SessionFixture {
    async fn new(attestations: Option<Vec<PastAttestation>>) -> Self {
        let mut config = GatewayConfig::from_text(&format!("[[tenant]]\naccount = '{LIMITED}'\ngas = 1"));
        config.allow_url("mqtt://elsewhere.test", &[Tenant::Anyone, Tenant::Account(LIMITED)]).unwrap();
        let bindings = Bindings::new(config, SystemResolver).unwrap();
        let (own, status) = (signer().address(), StatusBoard::default());
        let mut state = ServiceState::new(Arc::new(bindings), own, status.clone());
        let gateways = vec![own, OTHER];
        let is_first = |thing: &B256| attestation_rank(*thing, &gateways, own) == 0;
        let thing = (0..=u8::MAX).map(B256::repeat_byte).find(is_first).unwrap();
        let (sent, key, time) = (AtomicUsize::new(0), AtomicU8::new(FIRST), AtomicU64::new(1));
        let node = Arc::new(ScriptedNode { attestations, sent, thing, key, is_rotated: AtomicBool::new(false), time });
        let session = Session::open(node.clone(), signer(), status, &mut state).await.unwrap();
        let description = r#"{"events": {"e": {"forms": [{"href": "mqtt://broker.test/door"}]}}}"#.to_owned();
        let registered =
            RegisteredThing { description, gateways, trust_level: TrustLevel::Gateway, ..Default::default() };
        let principal = state.bindings.tenants().principal(registered.owner);
        state.subscriptions.set(thing, Some(OwnedThing { registered, principal }));
        Self { node, session, state, thing, broker: AckWindow::new() }
    }

    fn arrived(&mut self, body: Bytes) -> ReceivedMessage {
        ReceivedMessage {
            feed: Arc::new(Feed { source: self.thing, ..Feed::default() }),
            variables: Vec::new(),
            loss: None,
            thing: self.thing,
            body,
            presence: None,
            received_at: Instant::now(),
            delivery: Delivery::First,
            missed: None,
            mapping: B256::ZERO,
            ack_handle: self.broker.put(bytes::Bytes::new(), None).ack_handle,
        }
    }

    async fn receive(&mut self, payload: &'static str) {
        let arrived = self.arrived(Bytes::from_static(payload.as_bytes()));
        self.session.receive(&mut self.state, vec![arrived]).await;
    }

    /// Receives a message long after startup, with the given delivery type and outage.
    async fn receive_late(&mut self, payload: &'static str, delivery: Delivery, missed: Option<GapStart>) {
        self.session.started = Instant::now().checked_sub(DEDUP_AFTER_START).unwrap();
        let arrived = self.arrived(Bytes::from_static(payload.as_bytes()));
        self.session.receive(&mut self.state, vec![ReceivedMessage { delivery, missed, ..arrived }]).await;
    }

    async fn receive_retained(&mut self, presence: Presence) {
        let (body, mapping) = match presence {
            Presence::Offline => (Bytes::new(), OFFLINE_MAPPING),
            Presence::Online => (Bytes::from_static(ONLINE_PAYLOAD), B256::ZERO),
        };
        let (delivery, presence) = (Delivery::Retained, Some(presence));
        let arrived = ReceivedMessage { delivery, presence, mapping, ..self.arrived(body) };
        self.session.receive(&mut self.state, vec![arrived]).await;
    }

    /// Returns a message from the thing, signed with the key from `seed`.
    fn signed(&self, sequence: u64, seed: u8) -> IThings::Message {
        let mut message = IThings::Message {
            thing: self.thing,
            sequence,
            observedAtMs: 1,
            mappingId: B256::ZERO,
            payload: Bytes::from_static(b"warm"),
            signature: Bytes::new(),
        };
        let signed = digest(&DeviceMessage::of(&message, 2, keccak256("warm")), 1);
        let signature = SigningKey::from_bytes(&[seed; 32]).sign(signed.as_slice());
        message.signature = Bytes::copy_from_slice(&signature.to_bytes());
        message
    }

    /// Receives signed messages, given as sequence number and key seed. Returns the size of the mailbox after all are
    /// checked.
    async fn receive_signed(&mut self, messages: &[(u64, u8)]) -> usize {
        let mut all = Vec::new();
        for (sequence, seed) in messages {
            let message = self.signed(*sequence, *seed);
            all.push(self.arrived(message.abi_encode().into()));
        }
        self.session.receive(&mut self.state, all).await;
        while !self.state.signed.is_empty() {
            self.session.receive(&mut self.state, Vec::new()).await;
        }
        self.state.mailbox.len()
    }

    /// Processes a new block with the given timestamp.
    async fn see_block(&mut self, time: u64) {
        self.node.time.store(time, Ordering::Relaxed);
        self.session.head = self.session.chain.head().await.unwrap();
        self.session.process_blocks(&mut self.state).await.unwrap();
    }

    /// Publishes the due messages and returns the total number of transactions sent.
    async fn publish(&mut self) -> usize {
        self.session.publish(&mut self.state, Duration::ZERO).await.unwrap();
        self.node.sent.load(Ordering::Relaxed)
    }
}

#[tokio::test]
async fn skips_messages_published_by_others_during_downtime() {
    let own = signer().address();
    let attestations = vec![(100, "cold", OTHER), (500, "mild", own), (900, "warm", OTHER)];
    let mut fixture = SessionFixture::new(Some(attestations)).await;
    fixture.receive("warm").await;
    assert_eq!((fixture.publish().await, fixture.state.mailbox.len()), (0, 0));
    assert_eq!(fixture.broker.settled().await, Settlement { number: 0, bytes: 0, accepted: true });
    // These two attestations predate the downtime, so the same payloads count as new.
    fixture.receive("cold").await;
    assert_eq!(fixture.publish().await, 1);
    fixture.receive("mild").await;
    assert_eq!(fixture.publish().await, 2);
}

#[tokio::test]
async fn skips_messages_published_by_others_during_broker_outage() {
    let attestations = vec![(700, "cold", OTHER), (810, "mild", OTHER), (900, "warm", OTHER)];
    let mut fixture = SessionFixture::new(Some(attestations)).await;
    let missed = Some(GapStart::Block(800));
    fixture.receive_late("warm", Delivery::First, missed).await;
    assert_eq!((fixture.publish().await, fixture.state.mailbox.len()), (0, 0));
    fixture.receive_late("cold", Delivery::First, missed).await;
    assert_eq!(fixture.publish().await, 1, "that attestation predates the outage");
    fixture.receive_late("warm", Delivery::First, None).await;
    assert_eq!(fixture.publish().await, 2, "the device repeated the payload");
    fixture.receive_late("mild", Delivery::First, missed).await;
    assert_eq!(fixture.publish().await, 3, "that attestation is for a message received before the outage");
    fixture.receive_late("warm", Delivery::First, Some(GapStart::Block(990))).await;
    assert_eq!(fixture.publish().await, 4, "the outage was too recent");
}

#[tokio::test]
async fn skips_redelivery_of_message_published_before_outage() {
    let own = signer().address();
    // The thing has since published another payload over a different connection.
    let attestations = vec![(100, "cold", own), (802, "warm", own), (990, "closed", own)];
    let mut fixture = SessionFixture::new(Some(attestations)).await;
    let missed = Some(GapStart::Block(800));
    fixture.receive_late("warm", Delivery::Redelivered, missed).await;
    assert_eq!((fixture.publish().await, fixture.state.mailbox.len()), (0, 0));
    fixture.receive_late("cold", Delivery::Redelivered, missed).await;
    assert_eq!(fixture.publish().await, 1, "that attestation was acknowledged long ago");
}

#[tokio::test]
async fn rejected_log_query_does_not_end_session() {
    let mut fixture = SessionFixture::new(None).await;
    fixture.receive("warm").await;
    assert_eq!(fixture.publish().await, 1);
}

#[tokio::test]
async fn expensive_message_does_not_block_others() {
    let mut fixture = SessionFixture::new(Some(Vec::new())).await;
    fixture.receive(EXPENSIVE).await;
    fixture.receive("warm").await;
    // The batch of both fails, then the first message alone fails, then the second is sent.
    assert_eq!([fixture.publish().await, fixture.publish().await, fixture.publish().await], [0, 0, 1]);
    assert_eq!(fixture.state.mailbox.len(), 2);
}

#[tokio::test]
async fn drops_forged_messages_and_keeps_genuine_one() {
    let mut fixture = SessionFixture::new(None).await;
    assert_eq!(fixture.receive_signed(&[(1, ATTACKER), (1, FIRST), (2, ATTACKER)]).await, 1);
    fixture.see_block(0).await;
    assert_eq!(fixture.state.unverified.len(), 2, "the key may have changed in a later block");
    fixture.see_block(LATER).await;
    for number in [0, 2] {
        assert_eq!(fixture.broker.settled().await, Settlement { number, bytes: 0, accepted: true });
    }
    let rejections = fixture.session.status.get().rejections;
    assert_eq!(
        rejections.iter().map(|rejection| rejection.messages).collect::<Vec<_>>(),
        [2],
        "both have the same reason"
    );
    assert_eq!(fixture.receive_signed(&[]).await, 1);
}

#[tokio::test]
async fn keeps_message_that_precedes_its_key_rotation() {
    let mut fixture = SessionFixture::new(None).await;
    assert_eq!(fixture.receive_signed(&[(1, FIRST)]).await, 1);
    assert_eq!(fixture.receive_signed(&[(2, SECOND)]).await, 1);
    fixture.node.key.store(SECOND, Ordering::Relaxed);
    fixture.node.is_rotated.store(true, Ordering::Relaxed);
    fixture.see_block(LATER).await;
    assert_eq!(fixture.receive_signed(&[]).await, 2);
    // The old key is no longer accepted.
    assert_eq!(fixture.receive_signed(&[(3, FIRST)]).await, 2);
    fixture.see_block(LATER).await;
    assert_eq!((fixture.receive_signed(&[]).await, fixture.state.unverified.len()), (2, 0));
}

#[tokio::test]
async fn submits_unverified_message_after_timeout() {
    let mut fixture = SessionFixture::new(None).await;
    assert_eq!(fixture.receive_signed(&[(1, ATTACKER)]).await, 0);
    fixture.state.unverified[0].arrived_at = Instant::now().checked_sub(UNVERIFIED_TIMEOUT).unwrap();
    assert_eq!(fixture.receive_signed(&[]).await, 1);
}

#[tokio::test]
async fn submits_unverified_message_when_queue_is_full() {
    let mut fixture = SessionFixture::new(None).await;
    assert_eq!(fixture.receive_signed(&[(1, ATTACKER)]).await, 0);
    let message = fixture.state.unverified[0].message.clone();
    while fixture.state.unverified.len() < UNVERIFIED_MAX {
        let (ack_handle, message) = (fixture.arrived(Bytes::new()).ack_handle, message.clone());
        let (source, arrived_at) = (fixture.thing, Instant::now());
        fixture.state.unverified.push_back(SignedMessage {
            source,
            tenant: Tenant::Anyone,
            message,
            ack_handle,
            maybe_duplicate: true,
            arrived_at,
            arrived_at_seconds: 0,
        });
    }
    assert_eq!(fixture.receive_signed(&[(2, ATTACKER)]).await, 1);
}

#[tokio::test]
async fn limits_key_lookups_per_iteration() {
    let mut fixture = SessionFixture::new(None).await;
    let mut all = Vec::new();
    for number in 1..=KEYS_READ_MAX {
        let thing = B256::left_padding_from(&number.to_be_bytes());
        let message = IThings::Message { thing, signature: Bytes::from_static(b"none"), ..fixture.signed(1, FIRST) };
        all.push(fixture.arrived(message.abi_encode().into()));
    }
    let own = fixture.signed(1, FIRST);
    all.push(fixture.arrived(own.abi_encode().into()));
    fixture.session.receive(&mut fixture.state, all).await;
    assert_eq!((fixture.state.signed.is_empty(), fixture.state.mailbox.len()), (false, 0));
    assert_eq!((fixture.receive_signed(&[]).await, fixture.state.unverified.len()), (1, KEYS_READ_MAX));
}

#[tokio::test]
async fn dates_message_by_its_arrival_and_keeps_order() {
    let mut fixture = SessionFixture::new(Some(Vec::new())).await;
    let mut times = Vec::new();
    for waited_seconds in [20, 10, 15] {
        let received_at = Instant::now().checked_sub(Duration::from_secs(waited_seconds)).unwrap();
        let arrived = ReceivedMessage { received_at, ..fixture.arrived(Bytes::from_static(b"warm")) };
        fixture.session.receive(&mut fixture.state, vec![arrived]).await;
        let message = fixture
            .state
            .mailbox
            .get(Tenant::Anyone)
            .unwrap()
            .message((fixture.thing, fixture.state.last_number))
            .unwrap();
        times.push(message.observedAtMs);
    }
    let age_ms = fixture.session.clock.milliseconds(Instant::now()) - times[0];
    assert!((19_990..25_000).contains(&age_ms), "{age_ms}");
    assert!(times[1] >= times[0] + 9_990 && times[2] == times[1], "{times:?}");
}

#[tokio::test]
async fn publishes_retained_presence_only_if_it_changes_the_last_report() {
    let (death, online) = (|block| (block, "", OTHER), |block| (block, "pervade:online", OTHER));
    for (history, news) in [
        (vec![], Presence::Offline),
        (vec![death(100), (200, "warm", OTHER)], Presence::Online),
        (vec![death(100), online(200)], Presence::Offline),
        (vec![online(100), death(200)], Presence::Online),
    ] {
        for presence in [Presence::Online, Presence::Offline] {
            let mut fixture = SessionFixture::new(Some(history.clone())).await;
            fixture.receive_retained(presence).await;
            assert_eq!(fixture.publish().await, usize::from(presence == news), "{presence:?} after {history:?}");
        }
    }
    let mut fixture = SessionFixture::new(Some(Vec::new())).await;
    fixture.receive_retained(Presence::Offline).await;
    fixture.receive_retained(Presence::Online).await;
    assert_eq!((fixture.publish().await, fixture.state.mailbox.len()), (1, 2), "the death is not on chain yet");
}
