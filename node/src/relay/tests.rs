use super::{
    budget::{BURST_BYTES, BYTES_PER_MS},
    store::{MESSAGE_OVERHEAD_BYTES, PAGE_BYTES_MAX, SENDER_BYTES_MAX, STORE_BYTES_MAX},
    turns::WAITING_BYTES_MAX,
    warning::WARNING_PERIOD_MS,
    *,
};
use alloy_primitives::{Address, FixedBytes, U64, hex};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;

const NOW_MS: u64 = 1_700_000_000_000;
const DOMAIN: SigningDomain = SigningDomain { chain_id: 7, genesis_hash: B256::repeat_byte(7) };
/// A gateway of every stream and request in the store.
const READER: Address = Address::repeat_byte(0xff);
const THING: B256 = B256::repeat_byte(0x71);
/// The number of empty messages that fit in a sender's share.
const SHARE: u64 = (SENDER_BYTES_MAX / MESSAGE_OVERHEAD_BYTES) as u64;
/// The number of empty messages that a full budget covers.
const BURST: usize = BURST_BYTES / MESSAGE_OVERHEAD_BYTES;

fn key(number: u8) -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&B256::repeat_byte(number)).unwrap()
}

fn stream() -> Stream {
    Stream { owner: Address::repeat_byte(1), gateways: vec![key(1).address(), key(2).address()], is_quorum: true }
}

fn signed(number: u8, sent_at_ms: u64, bytes: usize) -> SignedStreamMessage {
    let stream = stream().id();
    let body = vec![7; bytes];
    let statement = StreamMessage { stream, thing: THING, sentAtMs: sent_at_ms, bodyHash: keccak256(&body) };
    let signature = key(number).sign_hash_sync(&digest(&statement, DOMAIN)).unwrap().as_bytes().into();
    SignedStreamMessage { stream, thing: THING, sent_at_ms: U64::from(sent_at_ms), body: body.into(), signature }
}

fn sender_of(message: &SignedStreamMessage) -> Result<Address, RelayError> {
    let validator = Validator { domain: DOMAIN, now_ms: NOW_MS, block_ms: 0 };
    validator.validate(message, |thing| Ok((thing == THING).then(stream))).map(|verified| verified.sender)
}

/// Returns an empty message that was sent `age_ms` ago. Each owner has one stream.
fn stored(owner: u8, sender: u8, age_ms: u64) -> VerifiedMessage {
    let stream = B256::repeat_byte(owner);
    let sender = Address::repeat_byte(sender);
    let message = RelayedMessage { stream, sender, sent_at_ms: U64::from(NOW_MS - age_ms), body: Default::default() };
    let expires_ms = NOW_MS - age_ms + RELAY_LIFETIME_MS;
    VerifiedMessage {
        owner: Address::repeat_byte(owner),
        gateways: vec![sender, READER],
        sender,
        request: None,
        signed_at_ms: NOW_MS - age_ms,
        digest: B256::ZERO,
        expires_ms,
        message: Relayed::Stream(message),
    }
}

pub(super) fn response(request: u64, attempt: u32, bytes: usize) -> GatewayResponse {
    GatewayResponse {
        request: U256::from(request),
        request_hash: B256::ZERO,
        attempt,
        code: 0,
        result: vec![0; bytes].into(),
        observed_at_ms: 0,
        signature: vec![0; 65].into(),
    }
}

fn stored_response(sender: u8, response: &GatewayResponse) -> VerifiedMessage {
    let request = Some(response.request);
    let message = Relayed::Response(response.encode());
    VerifiedMessage { request, message, digest: response.digest(DOMAIN), expires_ms: u64::MAX, ..stored(1, sender, 0) }
}

fn members(owner: u32, sender: u32) -> Members {
    Members { owner: Some(owner), sender: Some(sender) }
}

/// Stores a message without a budget. Each owner is a member, and its gateways belong to it.
fn insert(store: &mut MessageStore, message: VerifiedMessage, now_ms: u64) -> bool {
    let member = message.owner[0].into();
    store.insert(members(member, member), message, now_ms)
}

/// Reads all pages of an owner's stream, and returns the sender and age of each message.
fn read_all(store: &MessageStore, owner: u8, mut cursor: u64, now_ms: u64) -> Vec<(u8, u64)> {
    let mut all = Vec::new();
    let reader = Hello { account: READER, tenants: Some(vec![Address::repeat_byte(owner)]), ..Hello::default() };
    loop {
        let page = store.read(&reader, &mut cursor, now_ms);
        assert!(page.len() * MESSAGE_OVERHEAD_BYTES <= PAGE_BYTES_MAX);
        if page.is_empty() {
            return all;
        }
        all.extend(page.iter().filter_map(|message| match message {
            Relayed::Stream(message) => Some((message.sender[0], NOW_MS - message.sent_at_ms.to::<u64>())),
            Relayed::Response(_) => None,
        }));
    }
}

#[test]
fn keeps_latest_response_and_ignores_duplicates() {
    let mut store = MessageStore::default();
    for (sender, request, attempt, is_new) in
        [(1, 1, 1, true), (1, 1, 1, false), (1, 1, 3, true), (1, 1, 2, true), (2, 1, 1, true), (2, 2, 1, true)]
    {
        assert_eq!(insert(&mut store, stored_response(sender, &response(request, attempt, 0)), NOW_MS), is_new);
    }
    assert_eq!(store.responses(&[U256::ONE].into()), [3, 1].map(|attempt| response(1, attempt, 0).encode()));
}

#[test]
fn messages_reach_only_the_other_gateways_that_they_name() {
    let mut store = MessageStore::default();
    assert!(
        insert(&mut store, stored(1, 1, 0), NOW_MS)
            && insert(&mut store, stored_response(1, &response(1, 1, 0)), NOW_MS)
    );
    let count = |account| store.read(&Hello { account, ..Hello::default() }, &mut 0, NOW_MS).len();
    assert_eq!([READER, Address::repeat_byte(1), Address::repeat_byte(2)].map(count), [2, 0, 0]);
}

#[test]
fn wire_format_matches_golden_bytes() {
    let message = SignedStreamMessage {
        stream: B256::repeat_byte(0x5e),
        thing: THING,
        sent_at_ms: U64::from(0x0102),
        body: b"hi".into(),
        signature: FixedBytes::repeat_byte(9),
    };
    let golden = format!("01{}{}0000000000000102{}6869", "5e".repeat(32), "71".repeat(32), "09".repeat(65));
    let encoded = wire::encode(&message);
    assert_eq!(hex::encode(&encoded), golden);
    assert_eq!(wire::decode(&encoded), Some(message));
    assert_eq!(wire::decode(&encoded[..137]), None);
    assert_eq!(wire::decode(&[&[2], &encoded[1..]].concat()), None);
}

#[test]
fn accepts_only_recent_messages_from_the_gateways_of_the_stream() {
    let accepted = Ok(key(2).address());
    let valid = signed(2, NOW_MS, 1);
    for (message, expected) in [
        (signed(3, NOW_MS, 1), Err(RelayError::Forged)),
        (SignedStreamMessage { body: b"other".into(), ..valid.clone() }, Err(RelayError::Forged)),
        (SignedStreamMessage { sent_at_ms: U64::from(NOW_MS + 1), ..valid.clone() }, Err(RelayError::Forged)),
        (SignedStreamMessage { thing: B256::ZERO, ..valid.clone() }, Err(RelayError::UnknownStream)),
        (SignedStreamMessage { stream: B256::ZERO, ..valid }, Err(RelayError::UnknownStream)),
        (signed(2, NOW_MS - RELAY_LIFETIME_MS, 1), accepted),
        (signed(2, NOW_MS - RELAY_LIFETIME_MS - 1, 1), Err(RelayError::NotRecent)),
        (signed(2, NOW_MS + RELAY_LIFETIME_MS, 1), accepted),
        (signed(2, NOW_MS + RELAY_LIFETIME_MS + 1, 1), Err(RelayError::NotRecent)),
        (signed(2, NOW_MS, RELAY_BODY_BYTES_MAX), accepted),
        (signed(2, NOW_MS, RELAY_BODY_BYTES_MAX + 1), Err(RelayError::TooLarge)),
    ] {
        assert_eq!(sender_of(&message), expected, "sent at {}", message.sent_at_ms);
    }
}

#[test]
fn cursor_returns_each_message_once() {
    let mut store = MessageStore::default();
    assert!(insert(&mut store, stored(1, 1, 5), NOW_MS) && insert(&mut store, stored(2, 1, 4), NOW_MS));
    assert!(!insert(&mut store, stored(1, 1, 5), NOW_MS), "a duplicate is ignored");
    let cursor = store.cursor();
    assert!(insert(&mut store, stored(1, 2, 9), NOW_MS));
    assert_eq!(read_all(&store, 1, 0, NOW_MS), [(1, 5), (2, 9)]);
    assert_eq!(read_all(&store, 1, cursor, NOW_MS), [(2, 9)]);
}

#[test]
fn messages_expire_and_are_freed() {
    let mut store = MessageStore::default();
    insert(&mut store, stored_response(1, &response(1, 1, 0)), NOW_MS);
    insert(&mut store, stored(1, 1, 1), NOW_MS);
    assert_eq!(read_all(&store, 1, 0, NOW_MS + RELAY_LIFETIME_MS - 1), [(1, 1)]);
    assert_eq!(read_all(&store, 1, 0, NOW_MS + RELAY_LIFETIME_MS), []);
    insert(&mut store, stored(1, 2, 0), NOW_MS + RELAY_LIFETIME_MS);
    assert_eq!(read_all(&store, 1, 0, NOW_MS), [(2, 0)]);
}

#[test]
fn flooding_gateway_displaces_only_its_own_oldest_messages() {
    let mut store = MessageStore::default();
    insert(&mut store, stored(1, 1, 50_000), NOW_MS);
    (1..=SHARE).rev().for_each(|age| assert!(insert(&mut store, stored(1, 2, age), NOW_MS)));
    assert_eq!(read_all(&store, 1, 0, NOW_MS).len() as u64, SHARE + 1, "nothing is evicted at the limit");
    assert!(insert(&mut store, stored(1, 2, 0), NOW_MS));
    assert!(!insert(&mut store, stored(1, 2, SHARE), NOW_MS), "a replay of the evicted message displaces nothing");
    let expected: Vec<_> = [(1, 50_000)].into_iter().chain((0..SHARE).rev().map(|age| (2, age))).collect();
    assert_eq!(read_all(&store, 1, 0, NOW_MS), expected);
}

#[test]
fn owner_with_many_gateway_keys_cannot_crowd_out_another() {
    let mut store = MessageStore::default();
    (0..SHARE).for_each(|age| assert!(insert(&mut store, stored(1, 1, age), NOW_MS)));
    for sender in 0..200 {
        for age in 0..100 {
            insert(&mut store, stored(2, sender, age), NOW_MS);
        }
    }
    let [honest, hostile] = [1, 2].map(|owner| read_all(&store, owner, 0, NOW_MS).len());
    assert_eq!((honest as u64, honest + hostile), (SHARE, STORE_BYTES_MAX / MESSAGE_OVERHEAD_BYTES));
}

#[test]
fn member_with_many_owner_accounts_cannot_crowd_out_another() {
    let mut store = MessageStore::default();
    (0..SHARE).for_each(|age| assert!(store.insert(members(1, 1), stored(1, 1, age), NOW_MS)));
    for owner in 2..202 {
        for age in 0..100 {
            store.insert(members(2, 2), stored(owner, 2, age), NOW_MS);
        }
    }
    assert_eq!(read_all(&store, 1, 0, NOW_MS).len() as u64, SHARE);
}

#[test]
fn flood_is_forwarded_only_within_the_budget_of_its_members() {
    let mut budgets = Budgets::default();
    let mut store = MessageStore::default();
    let mut age = 0;
    let mut forwarded = |members, now_ms| {
        let is_forwarded = |index: &usize| {
            age += 1;
            // The flood uses many owner accounts and gateway keys.
            budgets.store(&mut store, members, stored(*index as u8, (*index / 256) as u8, age), now_ms) == Ok(true)
        };
        (0..3 * BURST).filter(is_forwarded).count()
    };
    assert_eq!(forwarded(members(2, 2), NOW_MS), BURST);
    assert_eq!(forwarded(members(2, 2), NOW_MS), 0);
    assert_eq!(forwarded(members(2, 2), NOW_MS + 1_000), 1_000 * BYTES_PER_MS / MESSAGE_OVERHEAD_BYTES);
    assert_eq!(forwarded(members(1, 2), NOW_MS), BURST, "a hostile gateway in another member's quorum");
    assert_eq!(forwarded(members(2, 1), NOW_MS), BURST, "a hostile owner that names another member's gateway");
    assert_eq!(forwarded(members(1, 1), NOW_MS), BURST);
}

#[test]
fn large_messages_use_more_of_the_budget() {
    let mut budgets = Budgets::default();
    let mut store = MessageStore::default();
    let large = |request| stored_response(1, &response(request, 1, 20_000));
    let stored = (0..1_000).filter(|request| budgets.store(&mut store, members(1, 1), large(*request), NOW_MS).is_ok());
    assert_eq!(stored.count(), BURST_BYTES.div_ceil(large(0).content_bytes() + MESSAGE_OVERHEAD_BYTES));
}

/// Returns a known response of the gateway [`READER`] to a request of the member `owner`.
fn known_response(owner: u32) -> Received {
    Received { is_new: false, signer: READER, members: Members { owner: Some(owner), sender: Some(1) }, bytes: 0 }
}

#[test]
fn replays_by_another_client_leave_every_share_its_repeats() {
    let mut budgets = Budgets::default();
    for owner in 1..=8 {
        let response = known_response(owner);
        let mut admitted = |sender| (0..BURST).filter(|_| budgets.admit_repeat(sender, &response, NOW_MS)).count();
        assert_eq!([Address::ZERO, READER].map(&mut admitted), [0, BURST / 2]);
    }
}

#[test]
fn repeats_leave_half_of_a_share_to_new_messages() {
    let mut budgets = Budgets::default();
    let mut store = MessageStore::default();
    let response = known_response(1);
    while budgets.admit_repeat(READER, &response, NOW_MS) {}
    let is_new = |age: &u64| budgets.store(&mut store, response.members, stored(1, 1, *age), NOW_MS) == Ok(true);
    assert_eq!((0..BURST as u64).filter(is_new).count(), BURST / 2);
}

/// Returns the lines that `work` logs.
fn logged(work: impl FnOnce()) -> Vec<String> {
    // With only one subscriber, `tracing` would let a test on another thread disable an event for all threads.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::default());
    let file = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(file.reopen().unwrap()).finish();
    tracing::subscriber::with_default(subscriber, work);
    std::fs::read_to_string(file.path()).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn refused_repeats_are_logged_once_a_minute_for_each_share() {
    let mut budgets = Budgets::default();
    let mut repeat = |owner, count, now_ms| {
        logged(|| (0..count).for_each(|_| _ = budgets.admit_repeat(READER, &known_response(owner), now_ms)))
    };
    for owner in [1, 2] {
        assert_eq!(repeat(owner, BURST / 2, NOW_MS), [""; 0]);
        let lines = repeat(owner, 3, NOW_MS);
        let fields = format!("owner_member={owner} gateway_member=1");
        assert!(lines.len() == 1 && lines[0].ends_with(&fields), "{lines:?}");
    }
    assert_eq!(repeat(1, BURST, NOW_MS + WARNING_PERIOD_MS - 1).len(), 0);
    assert_eq!(repeat(1, BURST, NOW_MS + WARNING_PERIOD_MS).len(), 1);
}

#[test]
fn overflow_of_the_verification_queue_is_logged_with_the_flooding_peer() {
    let mut turns = Turns::new();
    let flooder = pervade_p2p::PeerId::random();
    let honest = pervade_p2p::PeerId::random();
    assert_eq!(logged(|| turns.push(flooder, WAITING_BYTES_MAX - MESSAGE_OVERHEAD_BYTES, (), NOW_MS)), [""; 0]);
    let lines = logged(|| {
        turns.push(honest, 0, (), NOW_MS);
        turns.push(flooder, WAITING_BYTES_MAX, (), NOW_MS);
    });
    assert!(lines.len() == 1 && lines[0].ends_with(&format!("peer={flooder}")), "{lines:?}");
}
