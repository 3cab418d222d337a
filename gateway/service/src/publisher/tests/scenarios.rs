//! Single situations, each with the exact result.
use super::{
    chain::{POISON, RACED, UNDECODABLE},
    checker::*,
    store::MemoryStore,
    world::{BLOCK_MS, DEVICES, World},
};
use crate::publisher::{
    DropCause, TRANSFERRED,
    limits::{
        ABSENT_AFTER_MS, DENIED_KEPT_MS, HELD_BACK_AFTER_MS, PIPELINE_MAX, REMEMBERED_MAX, REMEMBERED_PAUSE,
        RETRY_MS_MAX, TAKEOVER_MS, TURN_MS,
    },
    matching::REMEMBERED,
    store::Store,
};
use alloy_primitives::Address;
use pervade_contracts::{Rules, limits::TRANSACTION_GAS_MAX};
use pervade_rpc_types::HoldReason;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Runs for a long time in large steps, with one message per step.
fn run_slowly(world: &mut World, duration_ms: u64, steps: u64) {
    let tick_ms = std::mem::replace(&mut world.tick_ms, duration_ms / steps);
    world.run_with(duration_ms, |world| {
        world.send_next(world.now_ms as usize / world.tick_ms as usize % DEVICES, |_| true)
    });
    world.tick_ms = tick_ms;
}

fn remembered(world: &World, gateway: usize) -> u64 {
    world.gateways[gateway].store.count(REMEMBERED).unwrap()
}

#[test]
fn healthy_stream_takes_about_one_block_and_only_its_leader_pays() {
    for is_quorum in [false, true] {
        let mut world = World::new(0, 4, is_quorum);
        world.run_with(20_000, World::send_traffic);
        world.drain(2 * BLOCK_MS);
        assert_exact(&world);
        assert!(latency_ms_max(&world) <= 2 * BLOCK_MS, "{} ms", latency_ms_max(&world));
        assert_eq!(world.transactions()[1..], [0; 3]);
    }
}

#[test]
fn pipelines_batches_up_to_the_limits() {
    let mut world = World::new(0, 1, false);
    world.halted_until_ms = world.now_ms + 30_000;
    world.pause(0, 1);
    (0..(PIPELINE_MAX + 1) * Rules::LATEST.limits.batch_messages_max).for_each(|_| world.send_next(2, |_| true));
    world.run(20_000);
    assert_eq!(world.chain.pool.len(), PIPELINE_MAX);
    assert_eq!(world.gateways[0].statuses[0].held_back, Some(HoldReason::Capacity));
    (0..10).for_each(|_| world.send(0, &"x".repeat(Rules::LATEST.limits.payload_bytes_max)));
    world.drain(15_000);
    assert_exact(&world);
}

#[test]
fn fallback_keeps_leading_without_delay() {
    let mut world = World::new(0, 3, false);
    world.crash(0, 60_000);
    world.send(1, "open");
    world.run(TAKEOVER_MS - 100);
    assert!(payloads(&world, 1).is_empty());
    world.run(2 * BLOCK_MS);
    world.send(1, "closed");
    world.run(2 * BLOCK_MS);
    assert_eq!(payloads(&world, 1), ["open", "closed"]);
    world.drain(60_000);
    assert_eq!(world.transactions(), [0, 2, 0]);
}

#[test]
fn busy_leader_yields_for_a_message_that_it_lacks() {
    for (gateways, is_quorum) in [(2, false), (4, true)] {
        let mut world = World::new(0, gateways, is_quorum);
        world.send_to(1, "open", |gateway| gateway != 0);
        world.run_with(TAKEOVER_MS + TURN_MS, |world| world.send_next(2, |_| true));
        assert_eq!(payloads(&world, 1), ["open"]);
        world.drain(5_000);
        assert_exact(&world);
    }
}

#[test]
fn missed_message_is_published_as_a_late_reading_and_shifts_nothing() {
    let mut world = World::new(0, 2, false);
    world.gateways.iter_mut().for_each(|gateway| gateway.clock_offset_ms = 0);
    for count in 0..41 {
        world.send_next(1, |gateway| gateway == 1 || count != 1);
        world.run(500);
    }
    // The gateway that has missed the message asks about its last copy.
    world.drain(3_000);
    let mut entries: Vec<_> = published(&world, 1).iter().map(|one| &one.entry).collect();
    entries.sort_by_key(|entry| entry.time_ms);
    assert!(entries.iter().map(|entry| &entry.payload).eq(world.sent[1].iter().map(|sent| &sent.payload)));
}

#[test]
fn message_is_not_dated_before_a_predecessor_that_was_delayed() {
    let mut world = World::new(0, 2, false);
    world.pause(0, 3_000);
    world.send(1, "open");
    world.run(500);
    world.send_to(1, "closed", |gateway| gateway == 1);
    world.run(4_000);
    world.crash(1, 20_000);
    world.drain(30_000);
    assert_exact(&world);
}

#[test]
fn gateway_that_was_away_for_a_day_publishes_nothing_again() {
    let mut world = World::new(0, 2, false);
    world.crash(1, DAY_MS);
    run_slowly(&mut world, DAY_MS - 10_000, 1_000);
    // Its broker is slower than its node, and it restarts in between.
    let queue = std::mem::take(&mut world.gateways[1].queue);
    let drained_at_ms = world.gateways[1].drained_at_ms;
    world.run_with(30_000, |world| world.gateways[1].drained_at_ms = drained_at_ms);
    world.crash(1, 1_000);
    assert_eq!(remembered(&world, 1), 1_000);
    world.gateways[1].queue = queue;
    world.gateways[1].drained_at_ms = drained_at_ms;
    world.drain(10_000);
    assert_exact(&world);
    assert_eq!((world.transactions()[1], remembered(&world, 1)), (0, 0));
}

#[test]
fn stops_reading_blocks_for_a_while_once_many_entries_are_remembered() {
    for (ballast, wants_blocks) in [(REMEMBERED_PAUSE - 1, true), (REMEMBERED_PAUSE, false)] {
        let mut world = World::new(0, 2, false);
        world.gateways[1].store.ballast = ballast;
        for expected in [wants_blocks, true] {
            world.run(ABSENT_AFTER_MS / 2);
            assert_eq!(world.gateways[1].publisher.as_ref().unwrap().wants_blocks(), expected);
        }
    }
}

#[test]
fn message_is_flagged_if_its_chain_entry_could_not_be_remembered() {
    for (ballast, expected) in [(REMEMBERED_MAX - 1, (1, 0)), (REMEMBERED_MAX, (2, 1))] {
        let mut world = World::new(0, 2, false);
        world.gateways[1].store.ballast = ballast;
        world.send(1, "open");
        let queue = std::mem::take(&mut world.gateways[1].queue);
        let drained_at_ms = world.gateways[1].drained_at_ms;
        world.run_with(20_000, |world| world.gateways[1].drained_at_ms = drained_at_ms);
        world.gateways[1].queue = queue;
        world.gateways[1].drained_at_ms = drained_at_ms;
        world.drain(10_000);
        assert_eq!((payloads(&world, 1).len(), flagged(&world)), expected);
    }
}

#[test]
fn new_journal_and_pruned_blocks_flag_only_the_backlog() {
    for is_pruned in [false, true] {
        let mut world = World::new(0, 2, false);
        world.crash(1, 30_000);
        world.send(1, "open");
        world.run(20_000);
        match is_pruned {
            true => world.chain.oldest = world.chain.height(),
            false => (world.gateways[1].store, world.gateways[1].drained_at_ms) = (MemoryStore::default(), 0),
        }
        world.drain(20_000);
        world.send(1, "closed");
        world.drain(5_000);
        let flags: Vec<_> = published(&world, 1).iter().map(|one| one.entry.possible_duplicate).collect();
        assert_eq!((payloads(&world, 1), flags), (vec!["open", "open", "closed"], vec![false, true, false]));
    }
}

#[test]
fn a_sole_gateway_states_the_delay_of_a_backlog_and_of_no_live_message() {
    let outage_seconds = 2 * pervade_contracts::batch::BACKLOG_SECONDS_MIN;
    let mut world = World::new(0, 1, false);
    world.send(1, "live");
    world.drain(5_000);
    world.crash(0, u64::from(outage_seconds) * 1_000);
    world.send(1, "queued");
    world.drain(u64::from(outage_seconds + 20) * 1_000);
    let delays: Vec<_> = published(&world, 1).iter().map(|one| one.entry.delay_seconds).collect();
    assert!(matches!(delays[..], [0, queued] if queued >= outage_seconds), "{delays:?}");
}

#[test]
fn two_of_four_gateways_confirm_their_backlog_after_a_day() {
    // If the leader is among them, its arrival times are a day late.
    for away in [[2, 3], [0, 1]] {
        let mut world = World::new(0, 4, true);
        away.into_iter().for_each(|gateway| world.crash(gateway, DAY_MS));
        run_slowly(&mut world, DAY_MS - 60_000, 600);
        world.run(30_000);
        let status = &world.gateways[3 - away[0]].statuses[0];
        assert_eq!((status.unconfirmed, status.held_back), (600, Some(HoldReason::Quorum)));
        assert!(status.problem.contains(&world.gateways[away[1]].address.to_string()), "{}", status.problem);
        assert_eq!(world.transactions(), [0; 4]);
        world.drain(60_000);
        assert_exact(&world);
        // The gateways that were present got each message at the end of the step in which it was sent.
        assert!(pairs(&world).all(|(sent, published)| published.entry.time_ms < sent.at_ms + DAY_MS / 600 + 5_000));
        assert_eq!(flagged(&world), 0);
    }
}

#[test]
fn unconfirmed_message_blocks_nothing_costs_nothing_and_is_published_late() {
    let mut world = World::new(0, 4, true);
    world.crash(3, 600_000);
    world.send_to(1, "open", |gateway| gateway != 2);
    world.run(100);
    world.send(1, "closed");
    world.send(0, "same");
    world.run(30_000);
    assert_eq!((payloads(&world, 0), payloads(&world, 1)), (vec!["same"], vec!["closed"]));
    let transactions = world.transactions();
    world.tick_ms = 200;
    world.run(560_000);
    let unconfirmed: Vec<_> = world.gateways[..3].iter().map(|gateway| gateway.statuses[0].unconfirmed).collect();
    assert_eq!((unconfirmed, world.transactions()), (vec![1, 1, 0], transactions));
    world.drain(25_000);
    assert_eq!(payloads(&world, 1), ["closed", "open"]);
    assert_complete(&world);
}

#[test]
fn message_that_the_others_deny_is_dropped_after_a_week_and_reported() {
    let mut world = World::new(0, 4, true);
    world.send_to(1, "open", |gateway| gateway == 0);
    for (skipped_ms, dropped) in [(0, 0), (DENIED_KEPT_MS - 2 * RETRY_MS_MAX, 0), (2 * RETRY_MS_MAX, 1)] {
        world.now_ms += skipped_ms;
        world.run(5_000);
        assert_eq!((world.gateways[0].dropped.len(), world.gateways[0].store.entries.len()), (dropped, 1 - dropped));
    }
    assert_eq!(world.transactions(), [0; 4]);
}

#[test]
fn triggers_that_fail_every_batch_after_its_estimate_block_nothing() {
    let mut world = World::new(0, 1, false);
    (0..16).for_each(|_| world.send(0, RACED));
    world.run(60_000);
    assert_eq!(payloads(&world, 0), [RACED; 16]);
}

#[test]
fn poison_and_rejected_messages_block_nothing() {
    for (gateways, is_quorum) in [(1, false), (4, true)] {
        let mut world = World::new(0, gateways, is_quorum);
        world.send(2, "first");
        world.run(2_000);
        for count in 0..40 {
            world.send(
                count % 2,
                if count == 20 {
                    POISON
                } else if count == 31 {
                    UNDECODABLE
                } else {
                    "fine"
                },
            );
        }
        world.run(60_000);
        assert_eq!((payloads(&world, 0), payloads(&world, 1)), (vec!["fine"; 19], vec!["fine"; 19]));
        let causes: Vec<_> = world.gateways.iter().flat_map(|gateway| &gateway.dropped).collect();
        for dropped in &causes {
            let is_poison = matches!(&dropped.cause, DropCause::Gateway(reason) if reason.contains("out of gas"));
            assert_eq!(&dropped.entry.payload[..], if is_poison { POISON } else { UNDECODABLE }.as_bytes());
        }
        // Once two of four gateways have dropped the poison, the others find no quorum for it.
        let unconfirmed: u64 = world.gateways.iter().map(|gateway| gateway.statuses[0].unconfirmed).sum();
        let left: usize = world.gateways.iter().map(|gateway| gateway.store.entries.len()).sum();
        assert_eq!((causes.len(), unconfirmed, left), if is_quorum { (3, 2, 2) } else { (2, 0, 0) });
    }
}

#[test]
fn high_price_shrinks_batches_and_is_reported() {
    let mut world = World::new(0, 1, false);
    world.gas_max = 0;
    (0..100).for_each(|_| world.send_next(2, |_| true));
    world.run(world.gateways[0].delay_ms + HELD_BACK_AFTER_MS + 100);
    assert_eq!((world.gateways[0].statuses[0].held_back, world.transactions()[0]), (Some(HoldReason::Price), 0));
    world.gas_max = TRANSACTION_GAS_MAX / 25;
    world.drain(2_000);
    assert_exact(&world);
    assert!(world.transactions()[0] >= 4 && world.gateways[0].statuses[0].held_back.is_none());
}

#[test]
fn messages_of_the_previous_owner_are_dropped_and_reported() {
    let mut world = World::new(0, 1, false);
    world.halted_until_ms = world.now_ms + 2_000;
    world.send(1, "old");
    world.run(1_000);
    world.chain.stream.owner = Address::repeat_byte(9);
    world.send(1, "new");
    world.drain(5_000);
    assert_eq!(payloads(&world, 1), ["new"]);
    let causes: Vec<_> = world.gateways[0].dropped.iter().map(|dropped| &dropped.cause).collect();
    assert_eq!(causes, [&DropCause::Gateway(TRANSFERRED.to_owned())]);
}

#[test]
fn fast_clock_is_corrected_by_the_chain() {
    let mut world = World::new(0, 1, false);
    world.gateways[0].clock_offset_ms = 3_600_000;
    world.run_with(5_000, |world| world.send_next(2, |_| true));
    world.drain(2_000);
    assert_exact(&world);
    assert!(pairs(&world).all(|(sent, published)| sent.at_ms.abs_diff(published.entry.time_ms) < 2_000));
}

#[test]
fn alarm_passes_the_backlog_of_another_source() {
    let mut world = World::new(0, 1, false);
    world.gas_max = 0;
    (0..10_000).for_each(|_| world.send_next(2, |_| true));
    world.send(1, "alarm");
    world.run(11_000);
    world.gas_max = TRANSACTION_GAS_MAX;
    world.drain(10_000);
    assert_exact(&world);
    assert_eq!(published(&world, 1)[0].included_at_ms, published(&world, 2)[0].included_at_ms);
}

#[test]
fn a_long_delay_makes_one_batch_per_period_without_takeovers_or_warnings() {
    for (gateways, is_quorum) in [(2, false), (4, true)] {
        let mut world = World::new(0, gateways, is_quorum);
        world.gateways.iter_mut().for_each(|gateway| gateway.delay_ms = 60_000);
        for count in 0..30 {
            world.send_next(count % DEVICES, |_| true);
            world.run(6_000);
            assert_eq!(world.gateways[0].statuses[0].held_back, None);
        }
        world.drain(2_000);
        assert_exact(&world);
        assert!(latency_ms_max(&world) <= 60_000 + 2 * BLOCK_MS);
        assert_eq!((world.transactions()[0], world.transactions().iter().sum::<usize>()), (4, 4));
    }
}

#[test]
fn message_of_a_reassigned_thing_is_kept_for_a_week_and_flagged_if_the_thing_returns() {
    for (margin_ms, expected) in [(5_000, (1, 0)), (0, (0, 1))] {
        let mut world = World::new(0, 1, false);
        let gateways = std::mem::replace(&mut world.chain.stream.gateways, vec![Address::repeat_byte(9)]);
        world.send(1, "open");
        world.run(2_000);
        assert!(world.gateways[0].statuses[0].problem.contains("pervade gateway replace"));
        world.crash(0, 0);
        world.now_ms += crate::limits::REASSIGNED_KEPT_MS - margin_ms;
        world.run(1_000);
        world.chain.stream.gateways = gateways;
        world.drain(2_000);
        assert_eq!((flagged(&world), world.gateways[0].dropped.len()), expected);
    }
}

#[test]
fn quorum_drains_a_backlog_over_slow_links() {
    let mut world = World::new(0, 4, true);
    world.proposal_ms = 400;
    world.gas_max = TRANSACTION_GAS_MAX / 16;
    (0..1_000).for_each(|index| world.send_next(index % DEVICES, |_| true));
    world.drain(180_000);
    assert_exact(&world);
}

/// Returns a quorum whose last gateway has received two messages 3 s before the others. These have confirmed the first
/// one with their own time and without the last gateway. The second one still waits for each journal.
fn overloaded_quorum(halt_ms: u64) -> World {
    let mut world = World::new(0, 4, true);
    world.gateways.iter_mut().for_each(|gateway| (gateway.clock_offset_ms, gateway.space) = (0, 1));
    world.run(1_000);
    (0..3).for_each(|gateway| world.pause(gateway, 3_000));
    world.halted_until_ms = world.now_ms + halt_ms;
    world.send(1, "open");
    world.send(1, "closed");
    world.run(4_000);
    // From now on, the quorum needs the last gateway.
    world.crash(2, DAY_MS);
    world
}

#[test]
fn quorum_agrees_on_the_time_of_a_message_that_waited_for_the_journal() {
    let mut world = overloaded_quorum(0);
    assert_eq!(payloads(&world, 1), ["open"]);
    // Only one gateway journals the second message while the first one is recent.
    world.run(ABSENT_AFTER_MS - 2_000);
    world.gateways[1].space = 1;
    world.run(2_500);
    world.gateways.iter_mut().for_each(|gateway| gateway.space = 1);
    world.run(60_000);
    assert_exact(&world);
    assert_eq!(world.transactions(), [2, 0, 0, 0]);
}

#[test]
fn outvoted_signer_continues_from_the_times_of_the_pipeline() {
    let mut world = overloaded_quorum(5_500);
    assert_eq!(world.chain.pool.len(), 1);
    world.gateways.iter_mut().for_each(|gateway| gateway.space = 1);
    world.run(1_000);
    assert_eq!(world.chain.pool.len(), 2);
    world.run(2_000);
    assert_exact(&world);
}
