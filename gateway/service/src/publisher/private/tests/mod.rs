//! Tests of the publisher against a simulated chain.
mod timing;
mod world;

use super::{cuts::MESSAGE_OVERHEAD_BYTES, *};
use crate::{
    limits::PRIVATE_BATCH_BYTES_MAX,
    publisher::{Input, Publisher, Start},
};
use alloy_primitives::FixedBytes;
use pervade_journal::{Journal, Transaction, test_utils::CrashingDisk};
use pervade_private_store::{DEVICE_MESSAGES_MAX, HOUR_MS, Message};
use rand::Rng;
use world::World;

const STREAM: B256 = B256::repeat_byte(5);

fn message(device: usize, time_ms: u64, payload: Vec<u8>) -> DeviceMessage {
    let message = Message { time_ms, payload: payload.into(), ..Message::default() };
    DeviceMessage { device_id: format!("{device:04}"), message }
}

/// A publisher on a real journal, with the part of the session that connects it to a node.
struct Gateway {
    publisher: Option<Publisher>,
    now_ms: u64,
    is_served: bool,
    hides_times: bool,
    is_urgent: bool,
    /// The number of transactions that were pending, for each block.
    blocks: Vec<usize>,
}

impl Gateway {
    const DELAY_MS: u64 = 5_000;
    const HEARTBEAT_MS: u64 = 60_000;

    const fn new() -> Self {
        Self {
            publisher: None,
            now_ms: HOUR_MS,
            is_served: true,
            hides_times: false,
            is_urgent: false,
            blocks: Vec::new(),
        }
    }

    /// Runs steps until the publisher only waits for time to pass. Returns `None` if the journal has failed.
    async fn steps(&mut self, journal: &Journal, world: &mut World) -> Option<()> {
        let mut input = Input::default();
        let mut pending = Vec::new();
        let mut has_heartbeat = false;
        let known = self.publisher.take();
        let accounts = journal.accounts();
        let now_ms = self.now_ms;
        let open = move |store: &mut Transaction<'_>| {
            Publisher::open(store, &accounts, Box::new(|_| FixedBytes::ZERO), Start { block: 0, time_ms: 0 }, now_ms)
        };
        let mut publisher = match known {
            Some(publisher) => publisher,
            None => journal.transact(open).await.ok()?,
        };
        loop {
            let source = PrivateSource {
                tenant: Tenant::Anyone,
                messages: journal.private_backlog(STREAM).map_or(0, |backlog| backlog.messages),
                hides_times: self.hides_times,
                delay_ms: Self::DELAY_MS,
                heartbeat_ms: Self::HEARTBEAT_MS,
            };
            // A stream that is not served loses this gateway while its first commitment is pending.
            let is_served = self.is_served || (pending.is_empty() && self.blocks.is_empty());
            input.private.extend(is_served.then_some((STREAM, source)));
            input.urgent.extend(self.is_urgent.then_some(STREAM));
            let capacity = Capacity { transactions: 1, gas_max: u64::MAX, ..Capacity::default() };
            let next = Input { now_ms, latest_ms: Some(0), capacity, ..std::mem::take(&mut input) };
            let step = move |store: &mut Transaction<'_>| publisher.step(store, &next).map(|it| (publisher, it));
            let (stepped, output) = journal.transact(step).await.ok()?;
            publisher = stepped;
            if output.is_restored {
                journal.note_restore();
            }
            if let Some(time_ms) = output.clock_ms {
                journal.set_clock_back(time_ms);
            }
            if output.queries.is_empty() && output.submissions.is_empty() {
                if pending.is_empty() {
                    self.publisher = Some(publisher);
                    return Some(());
                }
                self.blocks.push(pending.len());
                has_heartbeat = world.finish().await;
                input.finished = std::mem::take(&mut pending);
            }
            for (stream, query) in output.queries {
                let reply = world.answer(query, std::mem::take(&mut has_heartbeat)).await;
                input.replies.insert(stream, reply.unwrap_or_else(Reply::Failed));
            }
            for submission in output.submissions {
                if let Err(hold) = world.send(commitCall::abi_decode(&submission.encoded).unwrap()).await {
                    publisher.on_refused(&submission, &Refusal::Postponed(Some(hold)));
                } else {
                    publisher.on_sent(&submission);
                    pending.push(submission.id);
                }
            }
        }
    }

    /// Lets the longest pause pass, and runs steps. Returns `false` if the gateway was killed in them.
    async fn run(&mut self, journal: &Journal, world: &mut World) -> bool {
        self.now_ms += PRIVATE_RETRY_DELAY_MAX.as_millis() as u64;
        let crashed = world.crashed.clone();
        tokio::select! {
            _ = self.steps(journal, world) => true,
            () = crashed.notified() => false,
        }
    }
}

async fn drain(journal: &Journal, world: &mut World) {
    world.faults = 0.0;
    world.crash_in = None;
    // A run fails if it repeats a commitment that was still pending, or if the node is behind.
    let mut gateway = Gateway::new();
    for _ in 0..100 {
        gateway.run(journal, world).await;
        if gateway.publisher.is_some() && journal.private_backlog(STREAM).is_none() {
            return;
        }
    }
    panic!("the journal does not drain");
}

/// Returns the sizes of the batches into which messages are cut.
async fn batch_sizes(messages: impl Iterator<Item = DeviceMessage>) -> Vec<usize> {
    let journal = Journal::in_memory();
    let mut world = World::new(0, 0.0);
    journal.push_private(STREAM, messages).await;
    drain(&journal, &mut world).await;
    world.batches.iter().map(Vec::len).collect()
}

#[tokio::test]
async fn commits_exactly_once_and_in_order_whichever_step_is_the_last() {
    let sent: Vec<_> = (0..6).map(|number| message(0, number / 2 * HOUR_MS, vec![number as u8])).collect();
    for steps in 0.. {
        let disk = CrashingDisk::new(steps.into());
        let mut world = World::new(steps.into(), 0.0);
        let journal = disk.restart(None);
        journal.push_private(STREAM, sent[..3].to_vec()).await;
        world.crash_in = Some(steps);
        let has_survived = Gateway::new().run(&journal, &mut world).await;
        let journal = disk.restart(Some(journal));
        world.check(&sent[..3], &journal.all_private(STREAM).await);
        // The first of these would fit into the last batch that was cut before the crash.
        journal.push_private(STREAM, sent[3..].to_vec()).await;
        drain(&journal, &mut world).await;
        assert_eq!((world.batches.concat(), disk.keys().len()), (sent.clone(), 0), "after {steps} steps");
        if has_survived {
            assert!(steps > 20);
            return;
        }
    }
}

#[tokio::test]
async fn matches_checker_despite_crashes_disk_failures_lost_transactions_and_lagging_nodes() {
    let seed = rand::random();
    println!("seed {seed}");
    let disk = CrashingDisk::new(seed);
    let mut world = World::new(seed, 0.06);
    let mut sent = Vec::new();
    let mut journal = disk.restart(None);
    let mut time_ms = 0;
    let mut gateway = Gateway::new();
    for _ in 0..120 {
        let first = sent.len();
        for _ in 0..[0, 1, 5, 20, 5, 1, 20, 300][world.rng.random_range(0..8)] {
            time_ms += if world.rng.random_bool(0.01) { HOUR_MS } else { 1 };
            let device = usize::from(world.rng.random_bool(0.05));
            sent.push(message(device, time_ms, sent.len().to_be_bytes().to_vec()));
        }
        disk.fail_in(world.rng.random_bool(0.3).then(|| world.rng.random_range(0..8)));
        journal.push_private(STREAM, sent[first..].to_vec()).await;
        if world.rng.random_bool(0.2) {
            journal.checkpoint().await;
        }
        world.crash_in = world.rng.random_bool(0.4).then(|| world.rng.random_range(0..20));
        if !gateway.run(&journal, &mut world).await {
            journal = disk.restart(Some(journal));
        }
        disk.fail_in(None);
        world.check(&sent, &journal.all_private(STREAM).await);
        assert!(disk.keys().len() <= PRIVATE_BATCHES_IN_FLIGHT_MAX + 2);
    }
    drain(&journal, &mut world).await;
    assert!(world.batches.concat() == sent && disk.keys().is_empty() && journal.summary().backlogs.is_empty());
}

#[tokio::test]
async fn cuts_at_the_limits_of_a_batch() {
    let of_one_device = (0..=DEVICE_MESSAGES_MAX).map(|_| message(0, 0, Vec::new()));
    assert_eq!(batch_sizes(of_one_device).await, [DEVICE_MESSAGES_MAX, 1]);
    let around_the_hour = [0, HOUR_MS - 1, HOUR_MS].into_iter().map(|time_ms| message(0, time_ms, Vec::new()));
    assert_eq!(batch_sizes(around_the_hour).await, [2, 1]);
    let bytes = PRIVATE_BATCH_BYTES_MAX / 128 - MESSAGE_OVERHEAD_BYTES - 4;
    for (excess, sizes) in [(0, vec![128]), (1, vec![127, 1])] {
        let large = (0..128).map(|device| message(device, 0, vec![0; bytes + if device == 0 { excess } else { 0 }]));
        assert_eq!(batch_sizes(large).await, sizes);
    }
}

#[tokio::test]
async fn limits_the_pending_batches_and_keeps_the_pace_of_batches_and_heartbeats() {
    let journal = Journal::in_memory();
    let mut world = World::new(0, 0.0);
    let hours = 0..=PRIVATE_BATCHES_IN_FLIGHT_MAX as u64;
    journal.push_private(STREAM, hours.map(|hour| message(0, hour * HOUR_MS, Vec::new()))).await;
    let mut gateway = Gateway::new();
    gateway.steps(&journal, &mut world).await.unwrap();
    assert_eq!(gateway.blocks, [1, PRIVATE_BATCHES_IN_FLIGHT_MAX, 1]);
    journal.push_private(STREAM, [message(0, 9 * HOUR_MS, Vec::new())]).await;
    let mut history = Vec::new();
    for wait_ms in [Gateway::DELAY_MS - 1, 1, Gateway::HEARTBEAT_MS - 1, 1] {
        gateway.now_ms += wait_ms;
        gateway.steps(&journal, &mut world).await.unwrap();
        history.push((world.batches.len(), world.heartbeats));
    }
    assert_eq!(history, [(9, 1), (10, 1), (10, 1), (10, 2)]);
}

#[tokio::test]
async fn settles_the_pending_batch_of_a_stream_that_it_no_longer_serves() {
    let journal = Journal::in_memory();
    let mut world = World::new(0, 0.0);
    drain(&journal, &mut world).await;
    journal.push_private(STREAM, [0, HOUR_MS].map(|time_ms| message(0, time_ms, Vec::new()))).await;
    let mut gateway = Gateway { is_served: false, ..Gateway::new() };
    gateway.run(&journal, &mut world).await;
    assert_eq!((world.batches.len(), journal.all_private(STREAM).await.len()), (1, 1));
    assert!(gateway.publisher.unwrap().private_holds(&Capacity::default()).is_empty());
}

#[tokio::test]
async fn flags_messages_that_another_copy_of_the_journal_may_have_committed() {
    let mut world = World::new(0, 0.0);
    let copies = [Journal::in_memory(), Journal::in_memory()];
    for journal in &copies {
        drain(journal, &mut world).await;
        journal.push_private(STREAM, [message(0, 0, Vec::new())]).await;
    }
    for journal in &copies {
        drain(journal, &mut world).await;
    }
    assert!(world.batches.concat().iter().map(|next| next.message.possible_duplicate).eq([false, true]));
    assert_eq!(copies.map(|journal| journal.is_restored_since(0)), [false, true]);
}

#[tokio::test]
async fn corrects_times_only_if_a_new_block_shows_that_they_are_in_the_future() {
    let ahead_ms = pervade_contracts::Rules::LATEST.limits.observed_ahead_ms_max;
    for (time_ms, committed_ms) in [(HOUR_MS + ahead_ms, HOUR_MS + ahead_ms), (HOUR_MS + ahead_ms + 1, HOUR_MS)] {
        let journal = Journal::in_memory();
        let mut world = World::new(0, 0.0);
        drain(&journal, &mut world).await;
        world.times_ms = [0, HOUR_MS];
        journal.push_private(STREAM, [message(0, time_ms, Vec::new())]).await;
        drain(&journal, &mut world).await;
        assert_eq!(world.batches, [[message(0, committed_ms, Vec::new())]]);
        assert_eq!(journal.now_ms() < 2 * HOUR_MS, time_ms != committed_ms);
    }
}

#[tokio::test]
async fn reading_that_is_dated_ahead_does_not_delay_its_batch() {
    let journal = Journal::in_memory();
    let mut world = World::new(0, 0.0);
    drain(&journal, &mut world).await;
    journal.push_private(STREAM, [message(0, 1, Vec::new())]).await;
    world.event_ms = HOUR_MS;
    world.times_ms = [0, 0];
    Gateway::new().run(&journal, &mut world).await;
    assert_eq!(world.batches.len(), 1);
}

#[tokio::test]
async fn new_key_commits_the_rest_and_flags_what_the_old_one_may_have_committed() {
    for steps in 0..12 {
        let disk = CrashingDisk::new(0);
        let [mut old, mut new] = [0, 1].map(|seed| World::new(seed, 0.0));
        let journal = disk.restart(None);
        for time_ms in 0..2 {
            drain(&journal, &mut old).await;
            journal.push_private(STREAM, [message(0, time_ms, Vec::new())]).await;
        }
        old.crash_in = Some(steps);
        new.earlier = (steps == 11).into();
        Gateway::new().run(&journal, &mut old).await;
        journal.push_private(STREAM, [message(0, 2, Vec::new())]).await;
        drain(&disk.replace_key(journal), &mut new).await;
        let committed =
            new.batches.concat().into_iter().map(|one| (one.message.time_ms, one.message.possible_duplicate));
        // The batch is cut after the two steps of reading the sequence number.
        assert!(committed.eq([(1, steps >= 2), (2, new.earlier > 0)]), "after {steps} steps");
    }
}

#[tokio::test]
async fn batch_without_an_enrolled_device_takes_no_sequence_number() {
    let messages =
        [(0, 0), (9_999, 1), (0, 2), (0, 2)].map(|(device, hour)| message(device, hour * HOUR_MS, Vec::new()));
    assert_eq!(batch_sizes(messages.into_iter()).await, [1, 2]);
}
