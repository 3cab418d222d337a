//! Compares what the index leaves out with a plain list of all readings: repeats, and the ranges of corrections.
use crate::{
    chain::Chain,
    observation_model::{Random, index_aggregates, model_aggregates, model_latest, pages},
    observations::{commit, record},
};
use alloy_primitives::{B256, U256};
use pervade_contracts::corrections::{InvalidRange, InvalidRanges};
use pervade_storage::{
    AggregateQuery, BlockObservations, Direction, HistoryMode, IndexedObservation, OBSERVATION_STEPS_MAX,
    ObservationFilter, ObservationOrder, ObservationQuery, ObservationRecord, Omissions, REPEAT_SEARCH_MAX,
    StorageError, Summation,
};
use rocksdb::{DB, IteratorMode, Options};
use std::{collections::BTreeSet, num::NonZeroU64, sync::Arc};

const HOUR_MS: u64 = 3_600_000;
const FLEET: B256 = B256::repeat_byte(7);
/// The time source and the trust level of an unsigned reading with its own timestamp.
const OWN_TIME: (u8, u8) = (0, 1);

fn reading(device: u8, time_ms: u64, number: u64) -> ObservationRecord {
    let (time_source, trust_level) = OWN_TIME;
    let fleet = (device > 1).then_some(FLEET);
    ObservationRecord {
        fleet,
        time_ms,
        number: U256::from(number),
        time_source,
        trust_level,
        ..record(device, device, 4)
    }
}

struct World {
    chain: Chain,
    all: Vec<IndexedObservation>,
}

impl World {
    fn new() -> Self {
        let chain = Chain::new(HistoryMode::Archive);
        chain.storage().start_observation_index(1).unwrap();
        Self { chain, all: Vec::new() }
    }

    fn add(&mut self, messages: Vec<Vec<ObservationRecord>>) {
        let block = commit(self.chain.storage());
        let mut observations = Vec::new();
        for (message, log) in messages.into_iter().zip(0..) {
            observations.extend(message.into_iter().map(|record| ObservationRecord { log: Some(log), ..record }));
        }
        self.all.extend(observations.iter().cloned().map(|record| IndexedObservation { block, record }));
        self.chain
            .storage()
            .put_observations(block, &BlockObservations { observations, bindings: Vec::new() })
            .unwrap();
    }

    /// Adds blocks with so few different times and values that many messages repeat others, in whole or in part.
    fn add_random(&mut self, random: &mut Random, blocks: u64) {
        for _ in 0..blocks {
            let now = self.chain.storage().head().number() / 2;
            let mut messages = Vec::new();
            for _ in 0..random.below(6) {
                let step = if random.one_in(4) { random.below(now + 1) } else { now };
                let mut first = reading(1 + random.below(3) as u8, step * HOUR_MS / 6, random.below(2));
                (first.time_source, first.trust_level) =
                    [OWN_TIME, OWN_TIME, OWN_TIME, (1, 1), (0, 3)][random.below(5) as usize];
                if random.one_in(40) {
                    first.subject = B256::repeat_byte(8);
                }
                let number = U256::from(random.below(2));
                messages
                    .push(vec![first.clone(), ObservationRecord { property: B256::repeat_byte(5), number, ..first }]);
            }
            self.add(messages);
        }
    }

    /// Restarts with the index that release 0.4.0 would have written, which has no marks.
    fn remove_marks(&mut self) {
        self.chain.storage().sync().unwrap();
        self.chain.storage = None;
        {
            let path = self.chain.dir.path().join("db");
            let names = DB::list_cf(&Options::default(), &path).unwrap();
            let database = DB::open_cf(&Options::default(), &path, names).unwrap();
            database.delete_cf(database.cf_handle("meta").unwrap(), "marked").unwrap();
            let rollups = database.cf_handle("observation_rollups").unwrap();
            for (key, _) in
                database.iterator_cf(rollups, IteratorMode::Start).map(Result::unwrap).filter(|it| it.1.is_empty())
            {
                database.delete_cf(rollups, key).unwrap();
            }
            let dictionary = database.cf_handle("observation_names").unwrap();
            for (key, field) in database.iterator_cf(dictionary, IteratorMode::Start).map(Result::unwrap) {
                // The keys of fields start with 3 or, in the other direction, with 2. The marks precede the unit.
                if key[0] == 3 && field.ends_with(b"\x02Cel") {
                    database.delete_cf(dictionary, [&[2], &field[..]].concat()).unwrap();
                    database.put_cf(dictionary, key, [&field[..field.len() - 4], b"\x00Cel"].concat()).unwrap();
                }
            }
        }
        self.chain.open();
    }

    /// Returns the readings that are the first of their kind.
    fn distinct(&self) -> Vec<IndexedObservation> {
        let mut seen = BTreeSet::new();
        let mut all = self.all.clone();
        all.retain(|IndexedObservation { record: it, .. }| {
            (it.time_source, it.trust_level) != OWN_TIME
                || seen.insert((it.source, it.subject, it.property, it.time_ms, it.number))
        });
        all
    }

    fn check(&self, random: &mut Random) {
        let storage = self.chain.storage();
        let mut ranges = Vec::new();
        let mut invalid = InvalidRanges::default();
        for id in 0..random.below(4) {
            let [single, device, property] = [1, 2, 5].map(B256::repeat_byte);
            let (thing, device) =
                [(single, B256::ZERO), (FLEET, B256::ZERO), (FLEET, device)][random.below(3) as usize];
            let property = if random.one_in(2) { property } else { B256::ZERO };
            let start_ms = random.below(storage.head().number() / 2) * HOUR_MS / 6 + random.below(2);
            let range = InvalidRange {
                thing,
                device,
                property,
                times_ms: start_ms..start_ms + (1 + random.below(4)) * HOUR_MS,
            };
            invalid.set(id, &range, true);
            ranges.push(range);
        }
        let is_valid = |IndexedObservation { record: it, .. }: &IndexedObservation| {
            !ranges.iter().any(|range| {
                (range.thing == it.source || Some(range.thing) == it.fleet)
                    && [B256::ZERO, it.source].contains(&range.device)
                    && [B256::ZERO, it.property].contains(&range.property)
                    && range.times_ms.contains(&it.time_ms)
            })
        };
        let omissions = Omissions { repeats: true, invalid: Arc::new(invalid) };
        let filter = ObservationFilter { omissions, ..ObservationFilter::default() };
        let expected = Vec::from_iter(self.distinct().into_iter().filter(is_valid));
        assert!(pages(&ObservationQuery::new(filter.clone(), 7), |query| storage.observations(query)) == expected);
        let numbered = storage.numbered_observations(&filter, usize::MAX).unwrap().found;
        assert!(numbered.iter().map(|it| &it.record).eq(expected.iter().map(|it| &it.record)));

        let of_fleet = Vec::from_iter(expected.iter().filter(|it| it.record.fleet.is_some()).cloned());
        for merges_subjects in [false, true] {
            let query = AggregateQuery {
                filter: ObservationFilter { fleets: vec![FLEET], ..filter.clone() },
                summation: Summation { merges_subjects, ..Summation::every(NonZeroU64::new(HOUR_MS).unwrap()) },
                cursor: None,
                steps_max: OBSERVATION_STEPS_MAX,
            };
            assert!(index_aggregates(storage, &query) == model_aggregates(&of_fleet, &query), "{query:?}");
        }

        let source = B256::repeat_byte(1 + random.below(3) as u8);
        let query = ObservationQuery::new(ObservationFilter { sources: vec![source], ..filter }, 7);
        let mut by_time = Vec::from_iter(expected.into_iter().filter(|it| it.record.source == source));
        by_time.sort_by_key(|it| it.record.time_ms);
        by_time.reverse();
        let backward =
            ObservationQuery { order: ObservationOrder::Time, direction: Direction::Backward, ..query.clone() };
        assert!(pages(&backward, |query| storage.observations(query)) == by_time);
        let mut latest = pages(&query, |query| storage.latest_observations(query));
        latest.sort_by_key(|it| (it.record.subject, it.record.property));
        assert_eq!(latest, model_latest(&Vec::from_iter(self.all.iter().filter(|it| is_valid(it)).cloned()), &source));
    }
}

#[test]
fn long_repeats_count_once_and_invalid_readings_never_also_in_an_index_without_marks() {
    for seed in 0..3 {
        println!("seed {seed}");
        let random = &mut Random(seed);
        let mut world = World::new();
        for is_upgraded in [false, true, false] {
            world.add_random(random, 50);
            (0..4).for_each(|_| world.check(random));
            if is_upgraded {
                world.remove_marks();
            } else {
                world.chain.storage().sync().unwrap();
                world.chain.storage = None;
                world.chain.open();
            }
            (0..4).for_each(|_| world.check(random));
        }

        // Without omissions, the same index still has every reading.
        let everything = ObservationQuery::new(ObservationFilter::default(), 100);
        assert!(pages(&everything, |query| world.chain.storage().observations(query)) == world.all);
        assert!(world.distinct().len() + 50 < world.all.len(), "the history has too few repeats");
    }
}

#[test]
fn original_is_sought_in_a_limited_number_of_simultaneous_messages() {
    let mut world = World::new();
    let last = REPEAT_SEARCH_MAX as u64;
    world.add((0..=last).map(|number| vec![reading(1, 5, number)]).collect());
    world.add(vec![vec![reading(1, 5, last - 1)], vec![reading(1, 5, last)]]);
    let omissions = Omissions { repeats: true, ..Omissions::default() };
    let filter = ObservationFilter { from_block: Some(2), omissions, ..ObservationFilter::default() };
    let found = world.chain.storage().observations(&ObservationQuery::new(filter, 9)).unwrap().found;
    assert_eq!(Vec::from_iter(found.iter().map(|it| it.record.number)), [U256::from(last)]);
}

#[test]
fn backlogs_in_any_order_count_each_reading_once() {
    // The times lie on both sides of the end of a bucket, which has 2^22 ms.
    const FIRST_MS: u64 = (1 << 22) - 30;
    for seed in 0..8 {
        println!("seed {seed}");
        let random = &mut Random(seed);
        let mut world = World::new();
        for _ in 0..12 {
            let mut messages = Vec::new();
            for _ in 0..random.below(5) {
                let device = 1 + random.below(3) as u8;
                let mut time_ms = FIRST_MS + random.below(60);
                for _ in 0..=random.below(4) {
                    messages.push(vec![reading(device, time_ms, 0)]);
                    time_ms += random.below(4);
                }
            }
            world.add(messages);
        }
        let omissions = Omissions { repeats: true, ..Omissions::default() };
        let query = ObservationQuery::new(ObservationFilter { omissions, ..ObservationFilter::default() }, usize::MAX);
        assert!(world.chain.storage().observations(&query).unwrap().found == world.distinct());
    }
}

#[test]
fn earlier_reading_between_two_copies_in_one_block_hides_no_repeat() {
    let mut world = World::new();
    world.add([50, 20, 50].map(|time_ms| vec![reading(1, time_ms, 0)]).to_vec());
    let omissions = Omissions { repeats: true, ..Omissions::default() };
    let query = ObservationQuery::new(ObservationFilter { omissions, ..ObservationFilter::default() }, usize::MAX);
    let found = world.chain.storage().observations(&query).unwrap().found;
    assert_eq!(Vec::from_iter(found.iter().map(|it| it.record.time_ms)), [50, 20]);
}

#[test]
fn backlog_costs_no_more_reads_for_being_longer() {
    let reads = |late: u64| {
        let mut world = World::new();
        world.add(vec![vec![reading(1, 1_000, 0)]]);
        world.chain.storage().sync().unwrap();
        let storage = world.chain.storage();
        let block = commit(storage);
        storage.sync().unwrap();

        // The device's current readings alternate with those of its backlog.
        let observations = (0..late).flat_map(|at| [reading(1, at, 0), reading(1, 1_001 + at, 0)]).collect();
        let (before, _) = storage.io_counts();
        storage.put_observations(block, &BlockObservations { observations, bindings: Vec::new() }).unwrap();
        storage.io_counts().0 - before
    };
    assert_eq!(reads(100), reads(2));
}

#[test]
fn messages_of_some_blocks_are_those_that_were_indexed() {
    for seed in 0..3 {
        println!("seed {seed}");
        let mut world = World::new();
        world.add_random(&mut Random(seed), 20);
        // A shorter message follows a longer one, and has other contents under the same field.
        let with_data = |byte: u8| ObservationRecord { data: vec![byte].into(), ..reading(1, 5, u64::from(byte)) };
        world.add(vec![vec![with_data(1), with_data(2)], vec![with_data(3)], vec![reading(1, 6, 0)]]);
        world.add(vec![vec![reading(1, 7, 0)]]);

        let mut found = Vec::new();
        let visited = world.chain.storage().for_each_message(3..=21, |block, records| {
            found.extend(records.iter().cloned().map(|record| IndexedObservation { block, record }));
            Ok::<(), StorageError>(())
        });
        visited.unwrap();
        world.all.retain(|it| (3..=21).contains(&it.block));
        assert!(found == world.all);
    }
}
