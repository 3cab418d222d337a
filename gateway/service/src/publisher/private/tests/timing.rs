//! Tests of what the commitments of a stream show about the times at which its messages arrive.
use super::*;
use rand::{SeedableRng, rngs::StdRng};

/// A commitment as everyone sees it. The times are seconds from the start of the run.
#[derive(Debug, PartialEq, Eq)]
struct Seen {
    sent_at: u64,
    count: u32,
    first_at: u64,
}

/// Runs a gateway for three minutes on a chain without empty blocks, while messages arrive in these seconds.
async fn watch(gateway: Gateway, arrivals: &[u64]) -> Vec<Seen> {
    watch_in(World::new(0, 0.0), gateway, arrivals).await
}

async fn watch_in(mut world: World, mut gateway: Gateway, arrivals: &[u64]) -> Vec<Seen> {
    let journal = Journal::in_memory();
    world.times_ms = [HOUR_MS; 2];
    let mut seen = Vec::new();
    for second in 0..=180 {
        let now_ms = HOUR_MS + second * 1_000;
        gateway.now_ms = now_ms;
        world.times_ms[1] = now_ms;
        let arriving = arrivals.iter().filter(|arrival| **arrival == second).count();
        if arriving > 0 {
            journal.push_private(STREAM, vec![message(0, now_ms, Vec::new()); arriving]).await;
        }
        gateway.steps(&journal, &mut world).await.unwrap();
        for commit in world.commits.drain(..) {
            let first_at = commit.firstMs.saturating_sub(HOUR_MS) / 1_000;
            seen.push(Seen { sent_at: second, count: commit.count, first_at });
        }
    }
    assert_eq!(world.batches.concat().len(), arrivals.len(), "a message was lost or repeated");
    seen
}

fn hiding() -> Gateway {
    Gateway { hides_times: true, ..Gateway::new() }
}

fn batches(seen: Vec<Seen>) -> Vec<Seen> {
    seen.into_iter().filter(|commit| commit.count > 0).collect()
}

#[tokio::test]
async fn chain_shows_only_the_number_of_messages_in_each_minute() {
    for seed in 0..4 {
        let mut random = StdRng::seed_from_u64(seed);
        let minutes = Vec::from_iter((0..=seed).map(|_| random.random_range(0..3u64)));
        let anytime = Vec::from_iter(minutes.iter().map(|minute| minute * 60 + random.random_range(1..59)));
        let expected = watch(hiding(), &anytime).await;
        assert!(expected.iter().all(|commit| commit.sent_at % 60 == 0), "seed {seed}: {expected:?}");
        for second in [0, 59] {
            let moved = Vec::from_iter(minutes.iter().map(|minute| minute * 60 + second));
            assert_eq!(watch(hiding(), &moved).await, expected, "seed {seed}, second {second}");
        }
    }
}

#[tokio::test]
async fn urgent_stream_and_one_that_hides_nothing_show_each_arrival() {
    for gateway in [Gateway::new(), Gateway { is_urgent: true, ..hiding() }] {
        assert_eq!(batches(watch(gateway, &[17]).await), [Seen { sent_at: 17, count: 1, first_at: 17 }]);
    }
}

#[tokio::test]
async fn crowd_of_messages_does_not_wait() {
    let crowd = PRIVATE_CROWD_MESSAGES as u32;
    for expected in
        [Seen { sent_at: 60, count: crowd - 1, first_at: 0 }, Seen { sent_at: 17, count: crowd, first_at: 17 }]
    {
        let arrivals = vec![17; expected.count as usize];
        assert_eq!(batches(watch(hiding(), &arrivals).await), [expected]);
    }
}

#[tokio::test]
async fn no_message_waits_if_a_trigger_could_take_that_for_silence() {
    let mut world = World::new(0, 0.0);
    world.has_short_silence = true;
    assert_eq!(batches(watch_in(world, hiding(), &[17]).await), [Seen { sent_at: 17, count: 1, first_at: 17 }]);
}
