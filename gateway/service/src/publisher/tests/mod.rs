//! Runs several publishers against a model of the chain and the broker, with random faults.
//!
//! `PERVADE_SEEDS=FIRST..END` selects other seeds than the few that run by default.
mod chain;
mod checker;
mod gateway;
mod hostile;
mod index;
mod scenarios;
mod signed;
mod standby;
mod starved;
mod steps;
mod store;
mod world;
mod writes;

use checker::{assert_complete, assert_exact, assert_only_flagged_duplicates, flagged, latency_ms_max, pairs};
use hostile::Hostile;
use pervade_contracts::limits::TRANSACTION_GAS_MAX;
use rand::prelude::*;
use world::{DEVICES, World};

fn seeds() -> std::ops::Range<u64> {
    let Ok(range) = std::env::var("PERVADE_SEEDS") else { return 0..3 };
    let (first, end) = range.split_once("..").unwrap();
    first.parse().unwrap()..end.parse().unwrap()
}

/// Starts a fault about every five seconds. Faults overlap. Returns the gateway if it has crashed.
fn inject_fault(world: &mut World) -> Option<usize> {
    if !world.random.random_bool(0.01) {
        return None;
    }
    let gateway = world.random.random_range(0..world.gateways.len());
    let duration_ms = world.random.random_range(0..20_000);
    match world.random.random_range(0..7) {
        0 | 1 => {
            world.crash(gateway, duration_ms);
            return Some(gateway);
        }
        2 => world.gateways[gateway].dies_after_commit = true,
        3 => world.pause(gateway, duration_ms),
        4 => world.halted_until_ms = world.now_ms + duration_ms,
        5 => world.gas_max = [0, 200_000, TRANSACTION_GAS_MAX, TRANSACTION_GAS_MAX][world.random.random_range(0..4)],
        _ => world.relay_loss = [0.0, 0.2, 1.0][world.random.random_range(0..3)],
    }
    None
}

/// Runs for 90 s with traffic and `fault`, and then until the journals are empty.
fn run_with_faults(world: &mut World, mut fault: impl FnMut(&mut World)) {
    world.run_with(90_000, |world| {
        world.send_traffic();
        fault(world);
    });
    world.gas_max = TRANSACTION_GAS_MAX;
    world.relay_loss = 0.0;
    world.drain(90_000);
    world.run(1_000);
}

fn inject_any_fault(world: &mut World) {
    inject_fault(world);
}

#[test]
fn failover_publishes_repeated_payloads_in_order_and_flags_every_second_copy() {
    for seed in seeds() {
        let mut world = World::new(seed, 2 + (seed % 2) as u8, false);
        run_with_faults(&mut world, inject_any_fault);
        assert_only_flagged_duplicates(&world);
        println!("{} of {} are flagged", flagged(&world), world.sent.iter().map(Vec::len).sum::<usize>());
    }
}

#[test]
fn sole_gateway_and_failover_with_timestamps_publish_every_message_once_and_in_order() {
    for seed in seeds() {
        let mut world = World::new(seed, 1 + (seed % 3) as u8, false).with_timestamps(seed % 3 > 0);
        run_with_faults(&mut world, inject_any_fault);
        assert_exact(&world);
        assert_eq!(flagged(&world), 0);
        assert!(world.gateways.iter().all(|gateway| !gateway.is_restored));
    }
}

#[test]
fn urgent_source_keeps_every_message_once_and_in_order() {
    for seed in seeds() {
        let mut world = World::new(seed, 1 + (seed % 3) as u8, false).with_timestamps(seed % 3 > 0);
        for gateway in &mut world.gateways {
            gateway.delay_ms = 1_000;
            gateway.has_urgent_source = true;
        }
        run_with_faults(&mut world, inject_any_fault);
        assert_exact(&world);
    }
}

#[test]
fn long_quorum_publishes_every_message_once_and_in_order() {
    for seed in seeds() {
        let mut world = World::new(seed, 4, true);
        run_with_faults(&mut world, inject_any_fault);
        assert_exact(&world);
        assert_eq!(flagged(&world), 0);
        assert!(world.gateways.iter().all(|gateway| !gateway.is_restored));
    }
}

#[test]
fn unrecognized_redeliveries_end_as_flags() {
    for (seed, has_timestamps) in seeds().flat_map(|seed| [(seed, false), (seed, true)]) {
        let mut world = World::new(seed, 1 + (seed % 3) as u8, false).with_timestamps(has_timestamps);
        let mut in_flight = 0;
        run_with_faults(&mut world, |world| {
            let Some(crashed) = inject_fault(world) else { return };
            // The broker repeats some messages that were journaled, and marks some that were not.
            let repeated = world.random.random_range(0..4);
            let marked = world.random.random_range(0..2);
            let gateway = &mut world.gateways[crashed];
            if gateway.redelivered == 0 {
                let journaled = std::mem::take(&mut gateway.journaled);
                let repeated: Vec<_> = journaled.into_iter().rev().take(repeated).collect();
                // They were sent before the gateway last saw an empty queue.
                let sent_at_ms = repeated.last().map_or(u64::MAX, |oldest| oldest.at_ms);
                gateway.drained_at_ms = gateway.drained_at_ms.min(sent_at_ms);
                gateway.redelivered = repeated.len() + marked;
                in_flight += gateway.redelivered;
                repeated.into_iter().for_each(|sent| gateway.queue.push_front(sent));
            }
        });
        assert_only_flagged_duplicates(&world);
        // Each other gateway may publish its own copy of a doubtful message. Without timestamps, a standby that gets no
        // answer also flags its backlog.
        if has_timestamps || world.gateways.len() == 1 {
            assert!(flagged(&world) <= in_flight * world.gateways.len().pow(2), "{} of {in_flight}", flagged(&world));
        }
    }
}

#[test]
fn gateway_that_misses_messages_loses_none() {
    for seed in seeds() {
        let mut world = World::new(seed, 2 + (seed % 2) as u8, false);
        let lossy = world.random.random_range(0..2);
        run_with_faults(&mut world, |world| {
            inject_fault(world);
            if world.random.random_bool(0.01) {
                let device = world.random.random_range(0..DEVICES);
                world.send_next(device, |gateway| gateway != lossy);
            }
        });
        // Nothing orders a missed message and one that was published while its only recipient was away.
        world.run(10_000);
        (0..DEVICES).for_each(|device| world.send_next(device, |_| true));
        world.drain(30_000);
        world.run(30_000);
        assert_complete(&world);
    }
}

#[test]
fn long_changes_of_gateways_and_trust_level_keep_pending_messages() {
    for seed in seeds() {
        let mut world = World::new(seed, 4, false).with_timestamps(true);
        run_with_faults(&mut world, |world| {
            inject_fault(world);
            match world.random.random_range(0..400) {
                0 => world.chain.stream.is_quorum ^= true,
                1 => world.chain.stream.gateways.rotate_left(1),
                _ => {}
            }
        });
        assert_exact(&world);
    }
}

#[test]
fn long_hostile_gateway_can_neither_tamper_nor_censor_nor_stall() {
    let mut confirmed = 0;
    for seed in seeds() {
        let mut world = World::new(seed, 4, true);
        world.hostile = Some(Hostile::new(world.gateways.remove((seed % 4) as usize).address));
        world.relay_loss = 0.02;
        run_with_faults(&mut world, |_| {});
        assert_exact(&world);
        let error_ms = pairs(&world).map(|(sent, published)| sent.at_ms.abs_diff(published.entry.time_ms)).max();
        assert!(error_ms < Some(5_000), "a time is off by {error_ms:?} ms");
        assert!(latency_ms_max(&world) < 30_000, "a message took {} ms", latency_ms_max(&world));
        confirmed += world.hostile.unwrap().confirmed;
    }
    assert!(confirmed > 0, "the hostile gateway must get its acceptable proposals confirmed");
}

#[test]
fn long_restored_journal_flags_what_it_repeats_and_nothing_later() {
    for seed in seeds() {
        let mut world = World::new(seed, 1, false);
        world.gas_max = 0;
        (0..600).for_each(|_| world.send_next(0, |_| true));
        world.run_with(5_000, World::send_traffic);
        let backup = world.gateways[0].store.clone();
        let drained_at_ms = world.gateways[0].drained_at_ms;
        run_with_faults(&mut world, inject_any_fault);
        world.crash(0, 1_000);
        // The acknowledgments of the last messages were lost too.
        let gateway = &mut world.gateways[0];
        let repeats = backup.entries.len() + gateway.journaled.len();
        (gateway.store, gateway.drained_at_ms, gateway.queue) = (backup, drained_at_ms, gateway.journaled.clone());
        world.run(30_000);
        run_with_faults(&mut world, |_| {});
        assert_only_flagged_duplicates(&world);
        assert_eq!((flagged(&world), world.gateways[0].is_restored), (repeats, true));
    }
}

#[test]
fn replacing_the_key_loses_nothing_in_either_order() {
    for (seed, is_key_first) in seeds().flat_map(|seed| [(seed, false), (seed, true)]) {
        let mut world = World::new(seed, 1 + (seed % 2) as u8, false);
        let new = alloy_primitives::Address::repeat_byte(9);
        let old = world.gateways[0].address;
        for is_key in [is_key_first, !is_key_first] {
            world.run_with(10_100, World::send_traffic);
            if is_key {
                world.crash(0, 1_000);
                world.gateways[0].address = new;
                world.gateways[0].accounts.push(new);
            } else {
                world.chain.stream.gateways.iter_mut().filter(|one| **one == old).for_each(|one| *one = new);
            }
        }
        run_with_faults(&mut world, inject_any_fault);
        assert_only_flagged_duplicates(&world);
        assert!(is_key_first || world.gateways.len() > 1 || flagged(&world) == 0);
    }
}
