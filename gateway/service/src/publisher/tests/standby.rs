//! A standby and an active gateway whose devices repeat their payloads.
use super::{
    checker::{assert_complete, flagged, payloads},
    inject_any_fault, run_with_faults, seeds,
    store::MemoryStore,
    world::{DEVICES, World},
};
use crate::publisher::{
    limits::{REMEMBERED_MS, TAKEOVER_MS},
    matching::REMEMBERED,
    store::Store,
};
use pervade_contracts::limits::TRANSACTION_GAS_MAX;
use rand::prelude::*;

const DOOR: usize = 1;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Returns the number of the door's readings on chain, and the number of flagged readings.
fn readings(world: &World) -> (usize, usize) {
    (payloads(world, DOOR).len(), flagged(world))
}

/// Returns two gateways, of which the standby has missed a message that is on chain.
fn after_a_miss() -> World {
    let mut world = World::new(0, 2, false);
    world.send_to(DOOR, "open", |gateway| gateway == 0);
    world.run(5_000);
    world
}

fn destroy_disk(world: &mut World, gateway: usize, duration_ms: u64) {
    world.crash(gateway, duration_ms);
    world.gateways[gateway].store = MemoryStore::default();
    world.gateways[gateway].drained_at_ms = 0;
}

#[test]
fn destroying_a_disk_loses_nothing_and_flags_every_repeat() {
    for (seed, has_timestamps) in seeds().flat_map(|seed| [(seed, false), (seed, true)]) {
        let mut world = World::new(seed, 2, false).with_timestamps(has_timestamps);
        let destroyed_at_ms = world.now_ms + world.tick_ms * world.random.random_range(200..1_000);
        run_with_faults(&mut world, |world| {
            inject_any_fault(world);
            // For the last seconds, the gateways acknowledge messages without being able to publish them.
            if (destroyed_at_ms - 3_000..destroyed_at_ms).contains(&world.now_ms) {
                world.gas_max = 0;
            } else if world.now_ms == destroyed_at_ms {
                let leader = world.gateways[0].statuses.first().map(|status| status.leader);
                let active = usize::from(leader == Some(world.gateways[1].address));
                let duration_ms = world.random.random_range(0..20_000);
                destroy_disk(world, active, duration_ms);
                world.gas_max = TRANSACTION_GAS_MAX;
            }
        });
        // Nothing orders a destroyed message and one that was published while the standby was away.
        (0..DEVICES).for_each(|device| world.send_next(device, |_| true));
        world.drain(30_000);
        assert_complete(&world);
    }
}

#[test]
fn standby_that_has_missed_a_message_keeps_the_next_equal_one_until_that_is_on_chain() {
    for is_destroyed in [false, true] {
        let mut world = after_a_miss();
        world.gas_max = 0;
        world.send(DOOR, "open");
        world.run(3_000);
        assert_eq!(world.gateways[1].store.entries.len(), 1);
        if is_destroyed {
            destroy_disk(&mut world, 0, DAY_MS);
        }
        world.gas_max = TRANSACTION_GAS_MAX;
        world.drain(15_000);
        assert_eq!(readings(&world), (2, usize::from(is_destroyed)));
    }
}

#[test]
fn gateway_with_a_new_journal_gives_no_assurance_for_what_it_may_have_lost() {
    let mut world = after_a_miss();
    world.gas_max = 0;
    world.send(DOOR, "open");
    world.run(500);
    // The gateway is back in time to answer, and has nothing left to publish.
    destroy_disk(&mut world, 0, 1_000);
    world.gas_max = TRANSACTION_GAS_MAX;
    world.drain(15_000);
    assert_eq!(readings(&world), (2, 1));
}

#[test]
fn standby_keeps_a_lost_message_although_it_misses_the_next_equal_one() {
    let mut world = World::new(0, 2, false);
    world.gas_max = 0;
    world.send(DOOR, "open");
    world.run(2_000);
    world.crash(1, 20_000);
    destroy_disk(&mut world, 0, 1_000);
    world.gas_max = TRANSACTION_GAS_MAX;
    world.run(10_000);
    world.send_to(DOOR, "open", |gateway| gateway == 0);
    world.drain(30_000);
    assert_eq!(readings(&world), (2, 1));
}

#[test]
fn gateway_that_is_not_connected_to_the_source_gives_no_assurance() {
    let mut world = after_a_miss();
    world.gateways[0].is_connected = false;
    world.send_to(DOOR, "open", |gateway| gateway == 1);
    world.drain(15_000);
    assert_eq!(readings(&world), (2, 1));
}

#[test]
fn message_that_the_broker_delays_unnoticed_is_not_repeated_without_a_flag() {
    for (is_active_down, expected) in [(false, (1, 0)), (true, (2, 1))] {
        let mut world = World::new(0, 2, false);
        world.send(DOOR, "open");
        let delayed = std::mem::take(&mut world.gateways[1].queue);
        world.run(5_000);
        world.now_ms += REMEMBERED_MS / 2;
        world.run(5_000);
        if is_active_down {
            world.crash(0, DAY_MS);
        }
        world.gateways[1].queue = delayed;
        world.drain(15_000);
        assert_eq!(readings(&world), expected);
    }
}

#[test]
fn missed_message_is_forgotten_after_a_limit() {
    let mut world = after_a_miss();
    world.now_ms += REMEMBERED_MS - 10_000;
    for (duration_ms, remembered) in [(5_000, 1), (10_000, 0)] {
        world.run(duration_ms);
        assert_eq!(world.gateways[1].store.count(REMEMBERED).unwrap(), remembered);
    }
    world.crash(0, DAY_MS);
    world.send_to(DOOR, "open", |gateway| gateway == 1);
    world.drain(15_000);
    assert_eq!(readings(&world), (2, 0));
}

#[test]
fn standby_publishes_at_once_what_the_active_gateway_takes_for_a_copy() {
    let mut world = after_a_miss();
    // The gateway that has missed the message becomes the active one.
    world.send_to(0, "same", |gateway| gateway == 1);
    world.run(10_000);
    assert_eq!(world.transactions(), [1, 1]);
    world.send(DOOR, "open");
    world.drain(TAKEOVER_MS - 1_000);
    assert_eq!(readings(&world), (2, 0));
}

#[test]
fn equal_message_from_a_source_that_reaches_only_one_gateway_is_kept_and_flagged() {
    let mut world = after_a_miss();
    world.gateways[1].is_exclusive = true;
    world.send_to(DOOR, "open", |gateway| gateway == 1);
    world.drain(TAKEOVER_MS - 1_000);
    assert_eq!(readings(&world), (2, 1));
}
