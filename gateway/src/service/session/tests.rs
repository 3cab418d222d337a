//! A session with a node that answers as the test wants.
use super::*;
use crate::{
    Delivery, GatewayConfig, SystemResolver,
    service::{
        chain::{RegisteredThing, Voucher},
        followers::{Arrived, Feed},
        limits::{DOUBTFUL_AFTER_START, KEYS_READ_MAX, UNPROVEN_MAX, UNPROVEN_TIME},
        link::Since,
        mailbox::place_to_vouch,
        transactions::GAS_MAX,
    },
    subscription::{Settlement, Window},
};
use alloy_primitives::{Bytes, U64, keccak256};
use alloy_sol_types::{SolEvent, SolValue};
use async_trait::async_trait;
use ed25519_dalek::{Signer, SigningKey};
use pervade_contracts::{DeviceMessage, IThings, digest};
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};

const OTHER: Address = Address::repeat_byte(2);
/// What takes more gas than a transaction may have.
const DEAR: &str = "dear";

/// Seeds of keys: the thing's, its next one, and somebody else's.
const FIRST: u8 = 1;
const SECOND: u8 = 2;
const STRANGER: u8 = 3;

/// Time of a block that is younger than whatever has come, Unix seconds.
const LATER: u64 = u32::MAX as u64;

/// A word of a gateway: its block, the payload, and whose it is.
type Said = (u64, &'static str, Address);

/// A node whose newest block is the thousandth.
struct Scripted {
    /// `None`: it refuses to look for them.
    said: Option<Vec<Said>>,
    sent: AtomicUsize,
    thing: B256,
    /// Seed of the thing's key.
    key: AtomicU8,
    /// The next block changes the thing's key.
    is_rotated: AtomicBool,
    /// The newest block's.
    time: AtomicU64,
}

impl Scripted {
    fn logs(&self, filter: &Value) -> Option<Value> {
        let block = |field: &str| serde_json::from_value::<U64>(filter[field].clone()).unwrap().to::<u64>();
        let range = block("fromBlock")..=block("toBlock");
        let is_asked = |place: usize, word: B256| {
            let wanted = &filter["topics"][place];
            wanted.is_null() || *wanted == json!(word)
        };
        let mut logs = Vec::new();
        for (number, payload, gateway) in self.said.as_ref()? {
            let (payload, gateway) = (keccak256(payload), gateway.into_word());
            if range.contains(number) && is_asked(2, payload) && is_asked(3, gateway) {
                logs.push(json!({
                    "topics": [B256::ZERO, B256::ZERO, payload, gateway], "data": "0x",
                    "blockNumber": U64::from(*number), "transactionHash": B256::ZERO,
                }));
            }
        }
        Some(Value::Array(logs))
    }
}

#[async_trait]
impl NodeRpc for Scripted {
    async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, GatewayError> {
        let refused = || GatewayError::Refused { method, code: -32_000, message: "no".to_owned() };
        let answer: Value = match method {
            "eth_chainId" | "eth_maxPriorityFeePerGas" | "eth_getBalance" => json!("0x1"),
            "pervade_getThing" => {
                let key = SigningKey::from_bytes(&[self.key.load(Ordering::Relaxed); 32]).verifying_key();
                json!({ "generation": "0x2", "keyType": "ed25519", "key": Bytes::copy_from_slice(key.as_bytes()) })
            }
            "eth_getBlockByNumber" => {
                let time = U64::from(self.time.load(Ordering::Relaxed));
                json!({ "number": "0x3e8", "timestamp": time, "baseFeePerGas": "0x1" })
            }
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
            "eth_getLogs" => self.logs(&params[0]).ok_or_else(refused)?,
            "eth_estimateGas" => {
                let data: Bytes = serde_json::from_value(params[0]["data"].clone()).unwrap();
                let is_dear = data.windows(DEAR.len()).any(|part| part == DEAR.as_bytes());
                json!(U64::from(if is_dear { GAS_MAX + 1 } else { 100_000 }))
            }
            "eth_sendRawTransaction" => {
                self.sent.fetch_add(1, Ordering::Relaxed);
                json!(B256::ZERO)
            }
            _ => return Err(refused()),
        };
        Ok(to_raw_value(&answer).unwrap())
    }

    async fn news(&self) {}
}

fn signer() -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&B256::repeat_byte(7)).unwrap()
}

/// A session that has just begun, and a thing that it brings messages of before another gateway does.
struct World {
    node: Arc<Scripted>,
    session: Session,
    work: Work,
    thing: B256,
    broker: Window,
}

impl World {
    async fn new(said: Option<Vec<Said>>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("gateway.toml");
        std::fs::write(&file, "").unwrap();
        let bindings = Bindings::new(GatewayConfig::read(&file).unwrap(), SystemResolver).unwrap();
        let (own, status) = (signer().address(), StatusBoard::default());
        let mut work = Work::new(Arc::new(bindings), own, status.clone());
        let gateways = vec![own, OTHER];
        let is_first = |thing: &B256| place_to_vouch(*thing, &gateways, own) == 0;
        let thing = (0..=u8::MAX).map(B256::repeat_byte).find(is_first).unwrap();
        let (sent, key, time) = (AtomicUsize::new(0), AtomicU8::new(FIRST), AtomicU64::new(1));
        let node = Arc::new(Scripted { said, sent, thing, key, is_rotated: AtomicBool::new(false), time });
        let session = Session::open(node.clone(), signer(), status, &mut work).await.unwrap();
        let description = r#"{"events": {"e": {"forms": [{"href": "mqtt://broker.test/door"}]}}}"#.to_owned();
        let registered = RegisteredThing { description, gateways, voucher: Voucher::Gateway, ..Default::default() };
        work.followers.set(thing, Some(registered));
        Self { node, session, work, thing, broker: Window::new() }
    }

    fn arrived(&mut self, body: Bytes) -> Arrived {
        Arrived {
            feed: Arc::new(Feed { source: self.thing, ..Feed::default() }),
            variables: Vec::new(),
            loss: None,
            thing: self.thing,
            body,
            delivery: Delivery::First,
            missed: None,
            mapping: B256::ZERO,
            receipt: self.broker.put(bytes::Bytes::new(), None).receipt,
        }
    }

    async fn hear(&mut self, payload: &'static str) {
        let arrived = self.arrived(Bytes::from_static(payload.as_bytes()));
        self.session.receive(&mut self.work, vec![arrived]).await;
    }

    /// The same long after the start, over a link that was lost since then.
    async fn hear_late(&mut self, payload: &'static str, delivery: Delivery, missed: Option<Since>) {
        self.session.started = Instant::now().checked_sub(DOUBTFUL_AFTER_START).unwrap();
        let arrived = self.arrived(Bytes::from_static(payload.as_bytes()));
        self.session.receive(&mut self.work, vec![Arrived { delivery, missed, ..arrived }]).await;
    }

    /// A message of the thing, signed with the key of this seed.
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

    /// Messages come together, each with its number and signed with the key of this seed. How many messages are held when all are looked at.
    async fn hear_signed(&mut self, messages: &[(u64, u8)]) -> usize {
        let mut all = Vec::new();
        for (sequence, seed) in messages {
            let message = self.signed(*sequence, *seed);
            all.push(self.arrived(message.abi_encode().into()));
        }
        self.session.receive(&mut self.work, all).await;
        while !self.work.signed.is_empty() {
            self.session.receive(&mut self.work, Vec::new()).await;
        }
        self.work.mailbox.len()
    }

    /// The next block is of this time.
    async fn see_block(&mut self, time: u64) {
        self.node.time.store(time, Ordering::Relaxed);
        self.session.head = self.session.chain.head().await.unwrap();
        self.session.look_at_blocks(&mut self.work).await.unwrap();
    }

    /// Transactions that were sent after one more look.
    async fn publish(&mut self) -> usize {
        self.session.publish(&mut self.work, Duration::ZERO).await.unwrap();
        self.node.sent.load(Ordering::Relaxed)
    }
}

#[tokio::test]
async fn what_others_brought_while_a_gateway_was_away_is_not_brought_again() {
    let own = signer().address();
    let said = vec![(100, "cold", OTHER), (500, "mild", own), (900, "warm", OTHER)];
    let mut world = World::new(Some(said)).await;
    world.hear("warm").await;
    assert_eq!((world.publish().await, world.work.mailbox.len()), (0, 0));
    assert_eq!(world.broker.settled().await, Settlement { number: 0, bytes: 0, accepted: true });
    // It was there when this was said, and when that was.
    world.hear("cold").await;
    assert_eq!(world.publish().await, 1);
    world.hear("mild").await;
    assert_eq!(world.publish().await, 2);
}

#[tokio::test]
async fn what_others_brought_while_only_the_link_was_lost_is_not_brought_again() {
    let said = vec![(700, "cold", OTHER), (810, "mild", OTHER), (900, "warm", OTHER)];
    let mut world = World::new(Some(said)).await;
    let missed = Some(Since::Block(800));
    world.hear_late("warm", Delivery::First, missed).await;
    assert_eq!((world.publish().await, world.work.mailbox.len()), (0, 0));
    world.hear_late("cold", Delivery::First, missed).await;
    assert_eq!(world.publish().await, 1, "that was said before");
    world.hear_late("warm", Delivery::First, None).await;
    assert_eq!(world.publish().await, 2, "the thing says it again");
    world.hear_late("mild", Delivery::First, missed).await;
    assert_eq!(world.publish().await, 3, "that was heard before the link was lost, and got into a block then");
    world.hear_late("warm", Delivery::First, Some(Since::Block(990))).await;
    assert_eq!(world.publish().await, 4, "the link was lost a moment ago");
}

#[tokio::test]
async fn what_was_not_acknowledged_over_a_lost_link_is_not_brought_again() {
    let own = signer().address();
    // Since then the thing has said something else over another link.
    let said = vec![(100, "cold", own), (802, "warm", own), (990, "closed", own)];
    let mut world = World::new(Some(said)).await;
    let missed = Some(Since::Block(800));
    world.hear_late("warm", Delivery::Again, missed).await;
    assert_eq!((world.publish().await, world.work.mailbox.len()), (0, 0));
    world.hear_late("cold", Delivery::Again, missed).await;
    assert_eq!(world.publish().await, 1, "that was acknowledged long ago");
}

#[tokio::test]
async fn a_node_that_refuses_to_look_for_logs_does_not_end_a_session() {
    let mut world = World::new(None).await;
    world.hear("warm").await;
    assert_eq!(world.publish().await, 1);
}

#[tokio::test]
async fn a_message_that_is_too_dear_does_not_hold_up_others() {
    let mut world = World::new(Some(Vec::new())).await;
    world.hear(DEAR).await;
    world.hear("warm").await;
    // Both, the first alone, the other one.
    assert_eq!([world.publish().await, world.publish().await, world.publish().await], [0, 0, 1]);
    assert_eq!(world.work.mailbox.len(), 2);
}

#[tokio::test]
async fn a_forged_message_takes_no_place_and_is_acknowledged_alone() {
    let mut world = World::new(None).await;
    assert_eq!(world.hear_signed(&[(1, STRANGER), (1, FIRST), (2, STRANGER)]).await, 1);
    world.see_block(0).await;
    assert_eq!(world.work.unproven.len(), 2, "the thing may have had another key when they came");
    world.see_block(LATER).await;
    for number in [0, 2] {
        assert_eq!(world.broker.settled().await, Settlement { number, bytes: 0, accepted: true });
    }
    let refusals = world.session.status.get().refusals;
    assert_eq!(refusals.iter().map(|refusal| refusal.messages).collect::<Vec<_>>(), [2], "one trouble");
    assert_eq!(world.hear_signed(&[]).await, 1);
}

#[tokio::test]
async fn a_message_that_comes_before_the_block_with_its_key_is_not_lost() {
    let mut world = World::new(None).await;
    assert_eq!(world.hear_signed(&[(1, FIRST)]).await, 1);
    assert_eq!(world.hear_signed(&[(2, SECOND)]).await, 1);
    world.node.key.store(SECOND, Ordering::Relaxed);
    world.node.is_rotated.store(true, Ordering::Relaxed);
    world.see_block(LATER).await;
    assert_eq!(world.hear_signed(&[]).await, 2);
    // Who has the old key is refused.
    assert_eq!(world.hear_signed(&[(3, FIRST)]).await, 2);
    world.see_block(LATER).await;
    assert_eq!((world.hear_signed(&[]).await, world.work.unproven.len()), (2, 0));
}

#[tokio::test]
async fn what_no_block_judges_in_time_is_left_to_the_chain() {
    let mut world = World::new(None).await;
    assert_eq!(world.hear_signed(&[(1, STRANGER)]).await, 0);
    world.work.unproven[0].came = Instant::now().checked_sub(UNPROVEN_TIME).unwrap();
    assert_eq!(world.hear_signed(&[]).await, 1);
}

#[tokio::test]
async fn what_there_is_no_room_for_is_left_to_the_chain() {
    let mut world = World::new(None).await;
    assert_eq!(world.hear_signed(&[(1, STRANGER)]).await, 0);
    let message = world.work.unproven[0].message.clone();
    while world.work.unproven.len() < UNPROVEN_MAX {
        let (receipt, message) = (world.arrived(Bytes::new()).receipt, message.clone());
        let (heard_of, came) = (world.thing, Instant::now());
        world.work.unproven.push_back(Signed { heard_of, message, receipt, is_doubtful: true, came, came_at: 0 });
    }
    assert_eq!(world.hear_signed(&[(2, STRANGER)]).await, 1);
}

#[tokio::test]
async fn messages_of_invented_things_are_looked_at_a_few_at_a_time() {
    let mut world = World::new(None).await;
    let mut all = Vec::new();
    for number in 1..=KEYS_READ_MAX {
        let thing = B256::left_padding_from(&number.to_be_bytes());
        let message = IThings::Message { thing, signature: Bytes::from_static(b"none"), ..world.signed(1, FIRST) };
        all.push(world.arrived(message.abi_encode().into()));
    }
    let own = world.signed(1, FIRST);
    all.push(world.arrived(own.abi_encode().into()));
    world.session.receive(&mut world.work, all).await;
    assert_eq!((world.work.signed.is_empty(), world.work.mailbox.len()), (false, 0));
    assert_eq!((world.hear_signed(&[]).await, world.work.unproven.len()), (1, KEYS_READ_MAX));
}
