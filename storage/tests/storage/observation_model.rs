//! Compares the observation index with a plain vector of all observations, across late readings, restarts, power
//! losses, pruning, backfills, unwinding and rebuilds.
use crate::{
    chain::{Chain, block},
    observations::record,
};
use alloy_primitives::{B256, Bytes, I256, U256, aliases::I512};
use pervade_storage::{
    AggregateQuery, BlockObservations, Direction, ExecutedBlock, HistoryMode, IndexedObservation, MemoryDisk,
    OBSERVATION_STEPS_MAX, ObservationCursor, ObservationFilter, ObservationOrder, ObservationOrigin, ObservationPage,
    ObservationQuery, ObservationRecord, StateChanges, Storage, StorageError, Summation,
};
use std::{collections::BTreeMap, num::NonZeroU64, sync::Arc};

/// The length of an epoch of the index in blocks. The test concentrates on its edges.
const EPOCH: u64 = 4_096;
const HOUR_MS: u64 = 3_600_000;

/// A SplitMix64 generator.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % end
    }

    pub fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    /// Returns one of a few names, which all roles share. Higher ones are rare.
    fn name(&mut self) -> B256 {
        let end = if self.one_in(8) { 12 } else { 4 };
        B256::with_last_byte(self.below(end) as u8)
    }

    fn names(&mut self, one_in: u64) -> Vec<B256> {
        if self.one_in(one_in) { (0..=self.below(3)).map(|_| self.name()).collect() } else { Vec::new() }
    }
}

fn block_time_ms(number: u64) -> u64 {
    1_800_000_000_000 + number * 2_000
}

/// The count, possible duplicates, minimum, maximum and sum for each interval, property, unit, exponent and subject.
pub type Aggregates = BTreeMap<(u64, B256, String, i8, Option<B256>), (u64, u64, I512, I512, I512)>;

struct World {
    random: Random,
    chain: Chain,
    /// The disk, unless the storage uses RocksDB.
    disk: Option<MemoryDisk>,
    /// Every block from 1 on, with its observations. Pruning does not affect it.
    blocks: Vec<(ExecutedBlock, Vec<ObservationRecord>)>,
}

impl World {
    fn storage(&self) -> &Storage {
        self.chain.storage()
    }

    fn head(&self) -> u64 {
        self.blocks.len() as u64
    }

    fn open(&mut self) {
        self.chain.storage = None;
        match &self.disk {
            Some(disk) => {
                disk.restart(self.random.below(disk.unsynced_writes() as u64 + 1) as usize);
                let storage = Storage::open_in_memory(disk, &self.chain.spec, self.chain.options.clone());
                self.chain.storage = Some(storage.unwrap());
            }
            None => self.chain.open(),
        }
    }

    /// Returns the values of one message.
    fn message(&mut self, log: u32) -> Vec<ObservationRecord> {
        let now_ms = block_time_ms(self.head() + 1);
        let random = &mut self.random;
        let time_ms = match random.below(40) {
            0..=7 => now_ms - random.below(40 * HOUR_MS),
            // Many messages have the same time.
            8..=11 => now_ms / HOUR_MS * HOUR_MS,
            12 => now_ms + random.below(300_000),
            _ => now_ms - random.below(3_000),
        };
        let source = random.name();
        let template = ObservationRecord {
            origin: ObservationOrigin::ALL[random.below(4) as usize / 3],
            transaction: log / 2,
            log: (!random.one_in(10)).then_some(log),
            source,
            subject: if random.one_in(4) { random.name() } else { source },
            fleet: (!source[31].is_multiple_of(3)).then(|| B256::with_last_byte(source[31] % 3)),
            trust_level: random.below(8) as u8 / 7,
            possible_duplicate: random.one_in(8),
            time_ms,
            ..record(0, 0, 0)
        };
        let count = 1 + random.below(3);
        let value = |_| {
            let number = match random.below(20) {
                0 => I256::MAX,
                1 => I256::MIN,
                _ => I256::try_from(random.below(2_000) as i64 - 1_000).unwrap(),
            };
            let value = ObservationRecord { property: random.name(), number: number.into_raw(), ..template.clone() };
            match random.below(10) {
                0 => ObservationRecord { kind: 1, number: U256::ZERO, data: Bytes::from(vec![7; 300]), ..value },
                1 => ObservationRecord { unit: "K".into(), exponent: -(random.below(2) as i8), ..value },
                _ => value,
            }
        };
        (0..count).map(value).collect()
    }

    /// Commits a block with up to `messages_max` messages.
    fn commit(&mut self, messages_max: u64) {
        let observations = (0..self.random.below(messages_max + 1)).flat_map(|log| self.message(log as u32)).collect();
        let mut executed = block(self.storage(), &StateChanges::default(), Vec::new());
        let recovered = Arc::make_mut(&mut executed.block);
        recovered.block.header.timestamp = block_time_ms(self.head() + 1) / 1_000;
        recovered.hash = recovered.block.header.hash_slow();
        self.storage().commit_unsynced(executed.clone(), None).unwrap();
        while self.disk.is_some() && self.storage().write_state().unwrap() {}
        self.blocks.push((executed, observations));
    }

    fn entries(&self, number: u64) -> BlockObservations {
        BlockObservations { observations: self.blocks[number as usize - 1].1.clone(), bindings: Vec::new() }
    }

    /// Indexes all new blocks, and up to `backfilled_max` backfilled ones.
    fn index(&self, backfilled_max: u64) {
        let storage = self.storage();
        for number in storage.next_unindexed_block().unwrap()..=self.head() {
            storage.put_observations(number, &self.entries(number)).unwrap();
        }
        for number in (0..backfilled_max).map_while(|_| storage.next_backfilled_block()) {
            storage.put_backfilled_observations(number, &self.entries(number)).unwrap();
        }
    }

    fn step(&mut self) {
        let head = self.head();
        let first = self.storage().first_block();
        match self.random.below(16) {
            0 | 1 => {
                // The power fails after the blocks are durable, and may take some of their index entries with it.
                (0..4).for_each(|_| self.commit(6));
                self.storage().sync().unwrap();
                self.index(8);
                self.chain.options.blocks_kept = self.random.one_in(4).then(|| self.random.below(EPOCH));
                self.open();
            }
            2 | 3 => {
                self.storage().sync().unwrap();
                let number = head.saturating_sub(self.random.below(12)).max(self.storage().first_state());
                self.storage().unwind(number).unwrap();
                self.blocks.truncate(number as usize);
            }
            4 => {
                let kept = self.random.below(head - first + 1);
                self.storage().prune_blocks(kept).unwrap();
            }
            5 | 6 if first > 1 && self.chain.options.blocks_kept.is_none() => {
                let oldest = if self.random.one_in(2) { 0 } else { self.random.below(first - 1) };
                let missing = self.blocks[oldest as usize..first as usize - 1].iter().rev();
                self.storage()
                    .backfill(&missing.map(|(block, _)| (block.clone(), Bytes::new())).collect::<Vec<_>>())
                    .unwrap();
            }
            7 if self.random.one_in(3) => {
                self.storage().sync().unwrap();
                self.storage().clear_observations().unwrap();
                self.storage().start_observation_index(self.storage().first_block()).unwrap();
            }
            8 | 9 => {
                // Move on by up to half an epoch, but stop just before its end.
                while !(self.head() + 6).is_multiple_of(EPOCH / 2) {
                    let messages_max = if self.random.one_in(100) { 3 } else { 0 };
                    self.commit(messages_max);
                }
            }
            _ => (0..4).for_each(|_| self.commit(6)),
        }
        let backfilled_max = if self.random.one_in(2) { u64::MAX } else { self.random.below(EPOCH) };
        self.index(backfilled_max);
        // Pruning follows the background writer, and must not advance while the results are compared.
        self.storage().sync().unwrap();
    }

    fn filter(&mut self) -> ObservationFilter {
        let names = ObservationFilter {
            subjects: self.random.names(3),
            sources: self.random.names(2),
            fleets: self.random.names(4),
            properties: self.random.names(3),
            ..ObservationFilter::default()
        };
        let head = self.head();
        let retained = self.storage().retained_history(&names).unwrap();
        let random = &mut self.random;
        let mut time_ms = || match (random.below(6), retained) {
            (0, _) => Some(block_time_ms(head) - random.below(50 * HOUR_MS)),
            (1, _) => Some(block_time_ms(random.below(head + 1)) / HOUR_MS * HOUR_MS + random.below(2)),
            (2, Some(retained)) => Some(retained.time_ms),
            _ => None,
        };
        let from_time_ms = time_ms();
        let to_time_ms = time_ms();
        ObservationFilter {
            from_block: [None, None, Some(0), Some(random.below(head + 1))][random.below(4) as usize],
            to_block: random.one_in(4).then(|| random.below(head + 2)),
            from_time_ms,
            to_time_ms,
            ..names
        }
    }

    /// Returns the matches in chain order. Unless the filter asks for the retained blocks, that includes pruned ones.
    fn matches(&self, filter: &ObservationFilter) -> Vec<IndexedObservation> {
        let blocks =
            filter.from_block.unwrap_or(self.storage().first_indexed_block())..=filter.to_block.unwrap_or(u64::MAX);
        let times_ms = filter.from_time_ms.unwrap_or(0)..filter.to_time_ms.unwrap_or(u64::MAX);
        let any = |list: &[B256], name: Option<B256>| list.is_empty() || name.is_some_and(|name| list.contains(&name));
        let all =
            (1..).zip(&self.blocks).flat_map(|(block, (_, records))| records.iter().map(move |record| (block, record)));
        all.filter(|(block, record)| {
            blocks.contains(block)
                && times_ms.contains(&record.time_ms)
                && any(&filter.subjects, Some(record.subject))
                && any(&filter.sources, Some(record.source))
                && any(&filter.fleets, record.fleet)
                && any(&filter.properties, Some(record.property))
        })
        .map(|(block, record)| IndexedObservation { block, record: record.clone() })
        .collect()
    }

    /// Aggregates whole fleets, which uses rollups where the intervals and ranges allow it.
    fn check_fleets(&mut self) {
        let fleets = [&[1_u8][..], &[2], &[1, 2, 3]][self.random.below(3) as usize];
        let fleets = fleets.iter().copied().map(B256::with_last_byte).collect();
        let mut filter = ObservationFilter { fleets, sources: Vec::new(), subjects: Vec::new(), ..self.filter() };
        filter.from_block = filter.from_block.map(|block| block.max(self.storage().first_indexed_block()));
        let intervals_ms = [HOUR_MS / 4, HOUR_MS, 24 * HOUR_MS, 1 + self.random.below(HOUR_MS)];
        let query = AggregateQuery {
            filter,
            summation: Summation {
                interval_ms: NonZeroU64::new(intervals_ms[self.random.below(4) as usize]).unwrap(),
                excludes_possible_duplicates: self.random.one_in(2),
                merges_subjects: self.head().is_multiple_of(2),
            },
            cursor: None,
            steps_max: [0, 300, OBSERVATION_STEPS_MAX][self.random.below(3) as usize],
        };
        let expected = model_aggregates(&self.matches(&query.filter), &query);
        assert!(index_aggregates(self.storage(), &query) == expected, "{query:?}");
    }

    /// Runs one random query of each kind.
    fn check(&mut self) {
        let filter = self.filter();
        let steps_max = [0, 300, OBSERVATION_STEPS_MAX, OBSERVATION_STEPS_MAX][self.random.below(4) as usize];
        let limit = [1, 7, 1_000][self.random.below(3) as usize];
        let is_by_time = filter.has_time_order() && self.random.one_in(2);
        let query = ObservationQuery {
            order: if is_by_time { ObservationOrder::Time } else { ObservationOrder::Chain },
            direction: if self.random.one_in(2) { Direction::Forward } else { Direction::Backward },
            steps_max,
            ..ObservationQuery::new(filter.clone(), limit)
        };
        let aggregates = AggregateQuery {
            filter: filter.clone(),
            summation: Summation {
                interval_ms: NonZeroU64::new(1 + self.random.below(3 * HOUR_MS)).unwrap(),
                excludes_possible_duplicates: self.random.one_in(2),
                merges_subjects: limit == 7,
            },
            cursor: None,
            steps_max,
        };
        let storage = self.storage();
        if storage.next_backfilled_block().is_none() && self.chain.options.blocks_kept.is_none() {
            assert_eq!(storage.first_indexed_block(), storage.first_block().max(1), "every retained block is indexed");
        }
        if let [source] = filter.sources[..] {
            let start_ms = storage.retained_history(&filter).unwrap().map_or(0, |retained| retained.time_ms);
            let first = storage.first_indexed_block();
            // A pruned observation that is still dated in the future hides nothing.
            let (from_block, start_ms) = match start_ms > block_time_ms(storage.head().number()) + 1 {
                true => (Some(first), block_time_ms(first) + 60_001),
                false => (Some(0), start_ms),
            };
            let mut expected =
                model_latest(&self.matches(&ObservationFilter { from_block, ..filter.clone() }), &source);
            expected.retain(|found| found.record.time_ms >= start_ms);
            let mut found = pages(&query, |query| storage.latest_retained_observations(query));
            found.sort_by_key(|found| (found.record.subject, found.record.property));
            assert_eq!(found, expected, "{query:?}");
        }
        if let Err(StorageError::ObservationsPruned { first, first_time_ms }) = storage.observations(&query) {
            assert!(first == storage.first_indexed_block() && first > filter.from_block.unwrap().max(1), "{query:?}");
            assert!(
                filter.from_time_ms.unwrap_or(0) < first_time_ms && first_time_ms <= block_time_ms(first) + 300_000
            );
            assert!(storage.aggregate_observations(&aggregates).is_err());
            return;
        }

        let matches = self.matches(&filter);
        let mut expected = matches.clone();
        if is_by_time {
            expected.sort_by_key(|found| found.record.time_ms);
        }
        if query.direction == Direction::Backward {
            expected.reverse();
        }
        assert!(pages(&query, |query| storage.observations(query)) == expected, "{query:?}");
        assert!(index_aggregates(storage, &aggregates) == model_aggregates(&matches, &aggregates), "{aggregates:?}");
        if let Some(source) = filter.sources.first() {
            let mut found = pages(&query, |query| storage.latest_observations(query));
            found.sort_by_key(|found| (found.record.subject, found.record.property));
            assert_eq!(found, model_latest(&matches, source), "{query:?}");
        }
    }
}

pub fn pages(
    query: &ObservationQuery,
    run: impl Fn(&ObservationQuery) -> Result<ObservationPage, StorageError>,
) -> Vec<IndexedObservation> {
    let mut query = query.clone();
    let mut found = Vec::new();
    loop {
        let page = run(&query).unwrap();
        assert!(page.found.len() <= query.limit && (page.next.is_none() || page.next != query.cursor), "{query:?}");
        found.extend(page.found);
        let Some(next) = page.next else { return found };
        query.cursor = Some(ObservationCursor::from_bytes(&next.to_bytes()).unwrap());
    }
}

/// Returns the latest value of each subject and property. Among equal times, the first value of the last message wins.
pub fn model_latest(matches: &[IndexedObservation], source: &B256) -> Vec<IndexedObservation> {
    let message =
        |found: &IndexedObservation| (found.block, found.record.transaction, found.record.log, found.record.time_ms);
    let mut latest = BTreeMap::new();
    for found in matches.iter().filter(|found| found.record.source == *source) {
        let known = latest.entry((found.record.subject, found.record.property)).or_insert(found);
        if found.record.time_ms >= known.record.time_ms && message(found) != message(known) {
            *known = found;
        }
    }
    latest.into_values().cloned().collect()
}

fn add(aggregates: &mut Aggregates, key: (u64, B256, String, i8, Option<B256>), part: (u64, u64, I512, I512, I512)) {
    let sum = aggregates.entry(key).or_insert((0, 0, I512::MAX, I512::MIN, I512::ZERO));
    *sum = (sum.0 + part.0, sum.1 + part.1, sum.2.min(part.2), sum.3.max(part.3), sum.4 + part.4);
}

pub fn model_aggregates(matches: &[IndexedObservation], query: &AggregateQuery) -> Aggregates {
    let mut aggregates = Aggregates::new();
    let Summation { interval_ms, excludes_possible_duplicates, merges_subjects } = query.summation;
    let interval_ms = interval_ms.get();
    for IndexedObservation { record, .. } in matches {
        if record.kind == 0 && !(record.possible_duplicate && excludes_possible_duplicates) {
            let number: I512 = I256::from_raw(record.number).to_string().parse().unwrap();
            let subject = Some(record.subject).filter(|subject| *subject != record.source && !merges_subjects);
            let key = (
                record.time_ms / interval_ms * interval_ms,
                record.property,
                record.unit.clone(),
                record.exponent,
                subject,
            );
            add(&mut aggregates, key, (1, record.possible_duplicate.into(), number, number, number));
        }
    }
    aggregates
}

pub fn index_aggregates(storage: &Storage, query: &AggregateQuery) -> Aggregates {
    let mut aggregates = Aggregates::new();
    let mut query = query.clone();
    loop {
        let page = storage.aggregate_observations(&query).unwrap();
        assert!(page.found.is_sorted_by_key(|found| found.start_time_ms));
        for found in page.found {
            let key = (found.start_time_ms, found.property, found.unit, found.exponent, found.subject);
            add(&mut aggregates, key, (found.count, found.possible_duplicates, found.min, found.max, found.sum));
        }
        query.cursor = page.next;
        if query.cursor.is_none() {
            return aggregates;
        }
    }
}

fn run(seed: u64, disk: Option<MemoryDisk>) {
    println!("seed {seed}");
    let chain = Chain::new(HistoryMode::Window { blocks: 16 });
    let mut world = World { random: Random(seed), chain, disk, blocks: Vec::new() };
    world.open();
    world.storage().start_observation_index(1).unwrap();
    while world.head() < 2 * EPOCH + EPOCH / 2 {
        world.step();
        (0..6).for_each(|_| world.check());
        (0..6).for_each(|_| world.check_fleets());
    }
}

#[test]
fn long_index_matches_a_vector_in_rocksdb() {
    run(0, None);
}

#[test]
fn long_index_matches_a_vector_across_power_losses() {
    run(1, Some(MemoryDisk::default()));
}

#[test]
fn slow_index_matches_a_vector_with_many_seeds() {
    for seed in 2..26 {
        run(seed, (seed % 4 > 0).then(MemoryDisk::default));
    }
}
