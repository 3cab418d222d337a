//! Drives one publisher step by step.
use super::store::MemoryStore;
use crate::publisher::{
    Capacity, Ingested, Input, Publisher, Route, RouteUpdate, Start,
    limits::{ABSENT_AFTER_MS, PAGE_ROWS, STEP_MS_MAX, URGENT_DELAY_MS, URGENT_PIPELINE_MAX, WAITING_MS_MAX},
    matching::ChainEntry,
    store::Store,
};
use alloy_primitives::{Address, B256, Bytes, FixedBytes, keccak256};
use pervade_bindings::Tenant;
use pervade_contracts::{
    batch::{self, Batch, Device, Stream},
    limits::TRANSACTION_GAS_MAX,
};
use pervade_journal::{JournaledMessage, Table};
use std::collections::BTreeMap;

const OWN: Address = Address::repeat_byte(0xa1);
const NOW_MS: u64 = 100_000;

fn open(store: &mut MemoryStore) -> Publisher {
    Publisher::open(store, &[OWN], Box::new(|_| FixedBytes::ZERO), Start { block: 1, time_ms: 2 }, NOW_MS).unwrap()
}

fn entry(thing: u8, owner: Address, payload: &'static str) -> JournaledMessage {
    let thing = B256::repeat_byte(thing);
    let payload = Bytes::from_static(payload.as_bytes());
    JournaledMessage {
        owner,
        source: thing,
        thing,
        payload,
        arrived_at_ms: NOW_MS,
        earliest_ms: NOW_MS - 1,
        ..JournaledMessage::default()
    }
}

/// Returns the input of a gateway that is up to date and can send one transaction.
fn input(store: &MemoryStore, publisher: &Publisher, now_ms: u64) -> Input {
    Input {
        now_ms,
        vetted_until: store.last_number,
        block: publisher.cursor(),
        latest_ms: Some(now_ms),
        heads: publisher.wanted_heads().into_iter().map(|stream| (stream, B256::ZERO)).collect(),
        capacity: Capacity { transactions: 1, gas_max: TRANSACTION_GAS_MAX, ..Capacity::default() },
        ..Input::default()
    }
}

#[test]
fn tenants_take_turns_however_many_streams_they_have() {
    let [one, exhausted] = [1, 2].map(|byte| Tenant::Account(Address::repeat_byte(byte)));
    let tenants = [Tenant::Anyone, Tenant::Anyone, Tenant::Anyone, one, exhausted];
    let mut store = MemoryStore::default();
    let mut publisher = open(&mut store);
    let mut served = BTreeMap::<_, usize>::new();
    for step in 0..=12 {
        let mut routes = Vec::new();
        for (thing, tenant) in (1..).zip(tenants) {
            let stream = Stream { owner: Address::repeat_byte(thing), gateways: vec![OWN], is_quorum: false };
            store.push(entry(thing, stream.owner, "x"));
            let update =
                RouteUpdate { source: B256::repeat_byte(thing), route: Ok(Route { stream, tenant }), covers: 0 };
            routes.extend((step == 0).then_some(update));
        }
        let mut input = Input { routes, ..input(&store, &publisher, NOW_MS + step * 1_000) };
        input.capacity.exhausted.insert(exhausted, None);
        for submission in publisher.step(&mut store, &input).unwrap().submissions {
            *served.entry(Batch::decode(&submission.encoded).unwrap().stream.owner[0]).or_default() += 1;
            publisher.on_sent(&submission);
        }
    }
    assert_eq!(served, [(1, 2), (2, 2), (3, 2), (4, 6)].into());
}

#[test]
fn urgent_message_ends_the_delay_within_limits() {
    let mut store = MemoryStore::default();
    let mut now_ms = NOW_MS;
    let [bulk, urgent] = [1_u8, 2];
    let mut publisher = open(&mut store);
    let stream = Stream { owner: Address::ZERO, gateways: vec![OWN], is_quorum: false };
    let route = Route { stream, tenant: Tenant::Anyone };
    let update = |thing| RouteUpdate { source: B256::repeat_byte(thing), route: Ok(route.clone()), covers: 0 };
    let mut routes = vec![update(bulk), update(urgent)];
    // Returns the size of the batch that follows a new message.
    let mut send = |after_ms: u64, thing: u8| {
        now_ms += after_ms;
        store.push(entry(thing, Address::ZERO, "x"));
        let routes = std::mem::take(&mut routes);
        let urgent = [B256::repeat_byte(urgent)].into();
        let input = Input { routes, urgent, delay_ms: 60_000, ..input(&store, &publisher, now_ms) };
        let batch = publisher.step(&mut store, &input).unwrap().submissions.pop();
        batch.inspect(|batch| publisher.on_sent(batch)).map_or(0, |batch| batch.entries)
    };
    assert_eq!([send(0, urgent), send(0, bulk)], [0, 2]);
    assert_eq!([send(1_000, bulk), send(0, urgent)], [0, 2]);
    for _ in 2..URGENT_PIPELINE_MAX {
        assert_eq!([send(URGENT_DELAY_MS - 1, urgent), send(1, bulk)], [0, 2]);
    }
    assert_eq!(send(1_000, urgent), 0);
}

#[test]
fn signer_waits_longer_for_a_source_that_its_journal_holds_up() {
    let mut store = MemoryStore::default();
    let source = B256::repeat_byte(1);
    let mut publisher = open(&mut store);
    let proposed = batch::Entry {
        device: Device::Thing(source),
        mapping: B256::ZERO,
        time_ms: 50_000,
        delay_seconds: 0,
        possible_duplicate: false,
        signed: None,
        payload: Bytes::new(),
    };
    let mut now_ms = NOW_MS;
    // Returns the verdicts for a batch at the head and for one behind others.
    let mut is_awaited = |steps, step_ms, is_waiting: bool| {
        for _ in 0..steps {
            now_ms += step_ms;
            let waiting = is_waiting.then_some(source).into_iter().collect();
            let input = Input { progress: Some([(source, 1)].into()), waiting, ..input(&store, &publisher, now_ms) };
            publisher.step(&mut store, &input).unwrap();
        }
        let entry = ChainEntry::new(&proposed, true);
        [false, true].map(|is_pipelined| publisher.ledger.reception.is_awaited(&entry, is_pipelined, now_ms))
    };
    // The gateway's own pauses do not count against the source.
    assert_eq!(is_awaited(ABSENT_AFTER_MS / STEP_MS_MAX, ABSENT_AFTER_MS, false), [true; 2]);
    assert_eq!(is_awaited(1, STEP_MS_MAX, false), [false; 2]);
    assert_eq!(is_awaited((WAITING_MS_MAX - ABSENT_AFTER_MS) / STEP_MS_MAX - 1, STEP_MS_MAX, true), [true; 2]);
    assert_eq!(is_awaited(1, STEP_MS_MAX, true), [false, true]);
    // The message has found space, but is not durable yet.
    assert_eq!(is_awaited(1, STEP_MS_MAX, false), [true; 2]);
}

#[test]
fn backlog_is_indexed_only_for_a_foreign_batch_and_waits_until_it_has_been_compared() {
    let mut store = MemoryStore::default();
    let mut publisher = open(&mut store);
    let thing = B256::repeat_byte(1);
    // A batch indexes one page and its step a second one, so the last entry is reached only in the next step.
    (0..2 * PAGE_ROWS).for_each(|_| store.push(entry(2, Address::ZERO, "other")));
    store.push(JournaledMessage { is_unique: true, ..entry(1, Address::ZERO, "published") });
    for _ in 0..3 {
        let input = input(&store, &publisher, NOW_MS);
        publisher.step(&mut store, &input).unwrap();
    }
    assert_eq!((publisher.admitted(), store.count(Table("stream_pending"))), (store.last_number, Ok(0)));

    let peer = Address::repeat_byte(0xa2);
    let shared = Stream { owner: Address::ZERO, gateways: vec![OWN, peer], is_quorum: false };
    let sole = Stream { gateways: vec![OWN], ..shared.clone() };
    let published = batch::Entry {
        device: Device::Thing(thing),
        mapping: B256::ZERO,
        time_ms: NOW_MS,
        delay_seconds: 0,
        possible_duplicate: false,
        signed: None,
        payload: Bytes::from_static(b"published"),
    };
    let batch = Batch { stream: shared, parent: B256::ZERO, entries: vec![published] };
    let batches = vec![Ingested { batch, hash: B256::ZERO, submitter: peer, exceptions: BTreeMap::new() }];
    let route = Ok(Route { stream: sole, tenant: Tenant::Anyone });
    let routes = vec![RouteUpdate { source: thing, route, covers: 0 }];
    let first = Input { block: 2, batches, routes, ..input(&store, &publisher, NOW_MS) };
    assert!(publisher.step(&mut store, &first).unwrap().has_more);
    assert_eq!(publisher.ledger.compared(), store.last_number - 1);

    let second = input(&store, &publisher, NOW_MS + 5_000);
    let output = publisher.step(&mut store, &second).unwrap();
    assert_eq!((output.published, output.submissions.len(), store.entries.len()), (1, 0, 2 * PAGE_ROWS));
}

#[test]
fn stores_golden_bytes() {
    let mut store = MemoryStore::default();
    let mut publisher = open(&mut store);
    let stream = Stream { owner: Address::ZERO, gateways: vec![OWN, Address::repeat_byte(0xa2)], is_quorum: false };
    ["overtaken", "published"].into_iter().for_each(|payload| store.push(entry(1, Address::ZERO, payload)));
    let published = |payload| batch::Entry {
        device: Device::Thing(B256::repeat_byte(1)),
        mapping: B256::ZERO,
        time_ms: NOW_MS,
        delay_seconds: 1,
        possible_duplicate: false,
        signed: None,
        payload: Bytes::from_static(payload),
    };
    let batch =
        Batch { stream: stream.clone(), parent: B256::ZERO, entries: vec![published(b"published"), published(b"new")] };
    let ingested = Ingested { batch, hash: B256::ZERO, submitter: stream.gateways[1], exceptions: BTreeMap::new() };
    let route = Ok(Route { stream: stream.clone(), tenant: Tenant::Anyone });
    let routes = vec![RouteUpdate { source: B256::repeat_byte(1), route, covers: 2 }];
    let first = Input { block: 2, batches: vec![ingested], routes, ..input(&store, &publisher, NOW_MS) };
    publisher.step(&mut store, &first).unwrap();
    let mut submissions = Vec::new();
    for now_ms in [NOW_MS, NOW_MS + 5_000] {
        let input = input(&store, &publisher, now_ms);
        submissions.extend(publisher.step(&mut store, &input).unwrap().submissions);
    }
    let content =
        |payload: &str| format!("{:x}", keccak256([&[1; 32], &[0; 32], payload.as_bytes()].concat()))[..32].to_owned();
    let thing = "01".repeat(32);
    let id = stream.id();
    let hash = submissions[0].id.hash;
    let golden = [
        format!("stream_lanes {thing}00000000 080210a08d06"),
        format!("stream_leaders {id:x} {}", "a2".repeat(20)),
        format!("stream_pending 00{}0000000000000001 0000000000000186a0", content("overtaken")),
        format!("stream_pending 02{thing}0000000000000002 00"),
        "stream_position  080210021802280138a08d064002".to_owned(),
        format!("stream_remembered 00{}00000000000186a00000000000000001 00{thing}", content("new")),
        format!("stream_sources {thing} 08022220{id:x}4801"),
        format!("stream_submitted {id:x}{hash:x} 0a20{}12020102", "00".repeat(32)),
    ];
    assert_eq!(store.dump().lines().collect::<Vec<_>>(), golden);
}
