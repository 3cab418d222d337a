//! Measures the disk space and time that the observation index takes for a fleet.
use crate::{
    chain::Chain,
    observation_model::Random,
    observations::{commit, record},
};
use alloy_primitives::{B256, U256, keccak256};
use pervade_storage::{
    BlockObservations, Direction, Enrollment, HistoryMode, ObservationFilter, ObservationOrder, ObservationQuery,
    ObservationRecord, Storage,
};
use std::time::{Duration, Instant};

/// The index's share of the disk budget for a message of three values.
const MESSAGE_BYTES_MAX: u64 = 60;
const BLOCKS_PER_MINUTE: u64 = 120;

fn device(number: u64) -> B256 {
    keccak256(number.to_be_bytes())
}

/// Indexes a fleet whose devices report three unpredictable values once a minute. Returns the time spent in the index.
fn report(storage: &Storage, devices: u64, minutes: u64) -> Duration {
    let mut random = Random(1);
    let fleet = B256::repeat_byte(0xf1);
    let mut spent = Duration::ZERO;
    let enrollments: Vec<_> = (0..devices).map(|number| Enrollment { instance: device(number), fleet }).collect();
    storage.start_observation_index(1).unwrap();
    storage.put_enrollments(&enrollments).unwrap();
    for slot in 0..minutes * BLOCKS_PER_MINUTE {
        let mut due: Vec<_> =
            enrollments.iter().skip((slot % BLOCKS_PER_MINUTE) as usize).step_by(BLOCKS_PER_MINUTE as usize).collect();
        due.sort_by_cached_key(|_| random.below(u64::MAX));
        let mut observations = Vec::new();
        for (Enrollment { instance, .. }, log) in due.into_iter().zip(0..) {
            let time_ms = 1_800_000_000_000 + slot * 500 + random.below(500);
            observations.extend((1..=3).map(|property| ObservationRecord {
                transaction: log / 256,
                log: Some(log),
                source: *instance,
                subject: *instance,
                fleet: Some(fleet),
                number: U256::from(1_000 + random.below(4_000)),
                time_ms,
                ..record(0, 0, property)
            }));
        }
        let number = commit(storage);
        let started = Instant::now();
        storage.put_observations(number, &BlockObservations { observations, bindings: Vec::new() }).unwrap();
        spent += started.elapsed();
    }
    spent
}

fn assert_cost(devices: u64, minutes: u64) {
    let chain = Chain::new(HistoryMode::default());
    let storage = chain.storage();
    let messages = devices * minutes;
    let spent = report(storage, devices, minutes);
    storage.flush_and_compact().unwrap();
    let mut bytes = 0;
    for column in storage.stats().unwrap().columns.iter().filter(|column| column.name.starts_with("observation")) {
        println!("{:<24}{:>6.1} bytes per message", column.name, column.file_bytes as f64 / messages as f64);
        bytes += column.file_bytes;
    }
    println!("{} bytes and {:?} per message", bytes / messages, spent / messages as u32);
    assert!((1..=MESSAGE_BYTES_MAX).contains(&(bytes / messages)));
}

#[test]
fn long_message_of_three_values_fits_the_disk_budget() {
    assert_cost(3_000, 20);
}

#[test]
fn slow_large_fleet_fits_the_disk_budget() {
    assert_cost(100_000, 30);
}

/// A backward seek that finds nothing used to step through the tombstones of all other devices.
#[test]
fn long_looking_up_a_pruned_device_is_as_fast_as_before_pruning() {
    let mut chain = Chain::new(HistoryMode::Window { blocks: 1 });
    report(chain.storage(), 12_000, 1);
    let lookups = |storage: &Storage, expected| {
        let lookup = |number| {
            let filter = ObservationFilter { sources: vec![device(number)], ..ObservationFilter::default() };
            let order = ObservationOrder::Time;
            let direction = Direction::Backward;
            let query = ObservationQuery { order, direction, ..ObservationQuery::new(filter, 1) };
            let started = Instant::now();
            assert_eq!(storage.observations(&query).unwrap().found.len(), expected);
            started.elapsed()
        };
        // The minimum is not affected by other load on the machine.
        (11_900..12_000).map(lookup).min().unwrap()
    };
    let before = lookups(chain.storage(), 1);
    // Pruning while the node runs leaves tombstones, which pruning on demand would compact.
    chain.options.blocks_kept = Some(1);
    chain.open();
    while chain.storage().first_block() < 4_096 + 64 {
        chain.storage().put_observations(commit(chain.storage()), &BlockObservations::default()).unwrap();
    }
    for _ in 0..BLOCKS_PER_MINUTE {
        chain.storage().put_observations(commit(chain.storage()), &BlockObservations::default()).unwrap();
    }
    let after = lookups(chain.storage(), 0);
    println!("{before:?} before pruning, {after:?} after");
    assert!(after < 10 * before);
}

#[test]
fn each_hour_of_a_series_costs_one_lookup() {
    // A bucket has 2^22 ms, which is about 70 minutes.
    let in_bucket = |bucket: u64| ObservationRecord { time_ms: bucket << 22, ..record(1, 1, 1) };
    let reads = |buckets: u64, direction| {
        let chain = Chain::new(HistoryMode::Archive);
        let storage = chain.storage();
        storage.start_observation_index(1).unwrap();
        let observations = (0..buckets).map(in_bucket).collect();
        storage.put_observations(commit(storage), &BlockObservations { observations, bindings: Vec::new() }).unwrap();
        storage.sync().unwrap();

        let filter = ObservationFilter { sources: vec![B256::repeat_byte(1)], ..ObservationFilter::default() };
        let query = ObservationQuery { order: ObservationOrder::Time, direction, ..ObservationQuery::new(filter, 99) };
        let (before, _) = storage.io_counts();
        assert_eq!(storage.observations(&query).unwrap().found.len() as u64, buckets);
        storage.io_counts().0 - before
    };
    for direction in [Direction::Forward, Direction::Backward] {
        assert_eq!(reads(30, direction) - reads(10, direction), 20);
    }
}
