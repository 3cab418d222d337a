//! Tests of the publisher against a simulated chain.
mod service;
mod world;

use super::{
    cuts::MESSAGE_OVERHEAD_BYTES,
    publisher::{PrivatePublisher, Round},
};
use crate::{
    Journal,
    journal::tests::CrashingDisk,
    service::limits::{PRIVATE_BATCH_BYTES_MAX, PRIVATE_BATCHES_IN_FLIGHT_MAX},
};
use alloy_primitives::B256;
use pervade_private_streams::{DEVICE_MESSAGES_MAX, DeviceMessage, HOUR_MS, Message};
use rand::Rng;
use world::World;

const STREAM: B256 = B256::repeat_byte(5);

fn message(device: usize, time_ms: u64, payload: Vec<u8>) -> DeviceMessage {
    let message = Message { time_ms, payload: payload.into(), ..Message::default() };
    DeviceMessage { device_id: format!("{device:04}"), message }
}

/// Runs a round. Returns `None` if the gateway was killed in it.
async fn round(journal: &Journal, world: &mut World) -> Option<Option<Round>> {
    let (publisher, crashed) = (PrivatePublisher { stream: STREAM, journal: journal.clone() }, world.crashed.clone());
    tokio::select! {
        round = publisher.round(world, false) => Some(round.ok()),
        () = crashed.notified() => None,
    }
}

async fn drain(journal: &Journal, world: &mut World) {
    (world.faults, world.crash_in) = (0.0, None);
    // A round fails if it repeats a commitment that was still pending, or if the node is behind.
    for _ in 0..100 {
        if round(journal, world).await.flatten().is_some_and(|round| !round.has_committed && !round.has_more) {
            return;
        }
    }
    panic!("the journal does not drain");
}

/// Returns the sizes of the batches into which messages are cut.
async fn batch_sizes(messages: impl Iterator<Item = DeviceMessage>) -> Vec<usize> {
    let (journal, mut world) = (Journal::in_memory(), World::new(0, 0.0));
    journal.push_private(STREAM, messages).await;
    drain(&journal, &mut world).await;
    world.batches.iter().map(Vec::len).collect()
}

#[tokio::test]
async fn commits_exactly_once_and_in_order_whichever_step_is_the_last() {
    let sent: Vec<_> = (0..6).map(|number| message(0, number / 2 * HOUR_MS, vec![number as u8])).collect();
    for steps in 0.. {
        let (disk, mut world) = (CrashingDisk::new(steps.into()), World::new(steps.into(), 0.0));
        let journal = disk.restart(None);
        journal.push_private(STREAM, sent[..3].to_vec()).await;
        world.crash_in = Some(steps);
        let has_survived = round(&journal, &mut world).await.is_some() && round(&journal, &mut world).await.is_some();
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
    let (disk, mut world, mut sent) = (CrashingDisk::new(seed), World::new(seed, 0.06), Vec::new());
    let (mut journal, mut time_ms) = (disk.restart(None), 0);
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
        if round(&journal, &mut world).await.is_none() {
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
async fn round_sends_a_limited_number_of_batches_and_heartbeats_only_when_idle() {
    let (journal, mut world) = (Journal::in_memory(), World::new(0, 0.0));
    let hours = 0..=PRIVATE_BATCHES_IN_FLIGHT_MAX as u64;
    journal.push_private(STREAM, hours.map(|hour| message(0, hour * HOUR_MS, Vec::new()))).await;
    let publisher = PrivatePublisher { stream: STREAM, journal };
    let mut history = Vec::new();
    for is_heartbeat_due in [false, true, true, false, true] {
        let round = publisher.round(&mut world, is_heartbeat_due).await.unwrap();
        history.push((world.batches.len(), world.heartbeats, round.has_more));
    }
    assert_eq!(history, [(0, 1, true), (8, 1, true), (9, 1, false), (9, 1, false), (9, 2, false)]);
}

#[tokio::test]
async fn flags_messages_that_another_copy_of_the_journal_may_have_committed() {
    let (mut world, copies) = (World::new(0, 0.0), [Journal::in_memory(), Journal::in_memory()]);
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
        let (journal, mut world) = (Journal::in_memory(), World::new(0, 0.0));
        drain(&journal, &mut world).await;
        world.times_ms = [0, HOUR_MS];
        journal.push_private(STREAM, [message(0, time_ms, Vec::new())]).await;
        drain(&journal, &mut world).await;
        assert_eq!(world.batches, [[message(0, committed_ms, Vec::new())]]);
        assert_eq!(journal.now_ms() < 2 * HOUR_MS, time_ms != committed_ms);
    }
}

#[tokio::test]
async fn waits_until_the_chain_accepts_the_event_times() {
    let (journal, mut world) = (Journal::in_memory(), World::new(0, 0.0));
    drain(&journal, &mut world).await;
    journal.push_private(STREAM, [message(0, 1, Vec::new())]).await;
    world.event_ms = 1 + pervade_private_streams::AHEAD_MS_MAX;
    for (next_block_ms, batches) in [(0, 0), (1, 1)] {
        world.times_ms = [0, next_block_ms];
        round(&journal, &mut world).await;
        assert_eq!(world.batches.len(), batches);
    }
}

#[tokio::test]
async fn new_key_commits_the_rest_and_flags_what_the_old_one_may_have_committed() {
    for steps in 0..12 {
        let (disk, [mut old, mut new]) = (CrashingDisk::new(0), [0, 1].map(|seed| World::new(seed, 0.0)));
        let journal = disk.restart(None);
        for time_ms in 0..2 {
            drain(&journal, &mut old).await;
            journal.push_private(STREAM, [message(0, time_ms, Vec::new())]).await;
        }
        (old.crash_in, new.earlier) = (Some(steps), (steps == 11).into());
        round(&journal, &mut old).await;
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
