//! Counts the syncs and the bytes that a message costs on its way through a real journal.
use super::chain::{Chain, Transaction};
use crate::publisher::{Capacity, Input, Publisher, Route, RouteUpdate, Start};
use alloy_primitives::{Address, B256, FixedBytes, keccak256};
use pervade_bindings::Tenant;
use pervade_contracts::{batch::Stream, limits::TRANSACTION_GAS_MAX};
use pervade_journal::{
    Append, FeedState, FeedUpdate, FleetDevice, JournaledMessage, Receipt, test_utils::CrashingDisk,
};
use rand::prelude::*;

const OWN: Address = Address::repeat_byte(1);
const START_MS: u64 = 1_800_000_000_000;

/// Returns an MQTT message of 55 bytes from one of 3,000 devices.
fn message(index: u64, now_ms: u64, random: &mut StdRng) -> Append {
    let name = format!("d{}", index % 3_000);
    let [first, second, third] = [(); 3].map(|()| random.random_range(10_000..99_999));
    let entry = JournaledMessage {
        source: keccak256("fleet"),
        thing: keccak256(&name),
        device: Some(
            FleetDevice { id: format!("urn:example:room:{name}"), variables: vec![("NAME".into(), name)] }.into(),
        ),
        mapping: keccak256("mapping"),
        payload: format!(r#"{{"temperature":{first},"humidity":{second},"pressure":{third}}}"#).into_bytes().into(),
        arrived_at_ms: now_ms,
        earliest_ms: now_ms - 2_000,
        ..JournaledMessage::default()
    };
    let state =
        FeedState { first_receipt: index.saturating_sub(32_000), next_receipt: index + 1, ..FeedState::default() };
    let receipt = Some(Receipt { id: index % 65_536, digest: random.random() });
    let feed = Some(FeedUpdate { id: Default::default(), state, receipt, latest: None, counter: None });
    Append { entry: Some(entry), parts: Vec::new(), feed, on_synced: Box::new(|| {}) }
}

/// Publishes 2,000 groups of messages, which fill the log once. Returns the syncs and the written bytes.
async fn writes(group: u64, period_ms: u64, delay_ms: u64) -> (u64, usize) {
    let disk = CrashingDisk::new(0);
    let mut random = StdRng::seed_from_u64(0);
    let mut published = 0;
    let stream = Stream { owner: Address::ZERO, gateways: vec![OWN], is_quorum: false };
    let journal = disk.restart(None);
    let mut chain = Chain::new(stream.clone(), START_MS);
    let start = Start { block: 0, time_ms: 0 };
    let open =
        journal.transact(move |store| Publisher::open(store, &[OWN], Box::new(|_| FixedBytes::ZERO), start, START_MS));
    let mut publisher = open.await.unwrap();
    disk.take_writes();
    for step in 0..2_000 {
        let now_ms = START_MS + step * period_ms;
        journal.commit((0..group).map(|index| message(step * group + index, now_ms, &mut random)).collect()).await;
        let route = Route { stream: stream.clone(), tenant: Tenant::Anyone };
        let update = |source| RouteUpdate { source, route: Ok(route.clone()), covers: 0 };
        let mut input = Input {
            now_ms,
            delay_ms,
            vetted_until: journal.last_number(),
            latest_ms: Some(now_ms),
            routes: publisher.take_wanted_routes(|_| true, 1).into_iter().map(update).collect(),
            heads: publisher.wanted_heads().into_iter().map(|stream| (stream, B256::ZERO)).collect(),
            capacity: Capacity { transactions: 1, gas_max: TRANSACTION_GAS_MAX, ..Capacity::default() },
            ..Input::default()
        };
        if now_ms.is_multiple_of(400) {
            chain.mine(now_ms);
            input.batches = std::mem::take(&mut chain.blocks.last_mut().unwrap().batches);
        }
        input.block = chain.height();
        let work = move |store: &mut pervade_journal::Transaction<'_>| Ok((publisher.step(store, &input)?, publisher));
        let output;
        (output, publisher) = journal.transact(work).await.unwrap();
        published += output.published as u64;
        for submission in output.submissions {
            publisher.on_sent(&submission);
            let encoded = submission.encoded;
            let confirmations = Vec::new();
            chain.pool.push(Transaction { sender: OWN, encoded, confirmations, gas: TRANSACTION_GAS_MAX });
        }
    }
    assert!(published >= 1_950 * group);
    let (syncs, bytes) = disk.take_writes();
    println!("{syncs} syncs and {bytes} bytes for {published} messages");
    (syncs, bytes)
}

#[tokio::test]
async fn long_thousand_messages_per_second_take_a_sync_per_group_and_batch_and_560_bytes_each() {
    let (syncs, bytes) = writes(20, 20, 100).await;
    assert!(syncs <= 2_000 + 400 + 100 && bytes <= 560 * 40_000);
}

#[tokio::test]
async fn ten_messages_per_minute_take_little_more_than_a_page_each() {
    let (syncs, bytes) = writes(1, 6_000, 60_000).await;
    assert!(syncs <= 2_000 + 200 + 100 && bytes <= 5_500 * 2_000);
}
