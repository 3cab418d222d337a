//! Tests that rollups save work, and their limits. `observation_model` covers their results in random histories.
use crate::{
    chain::Chain,
    observation_model::{index_aggregates, model_aggregates},
    observations::{commit, record},
};
use alloy_primitives::{B256, U256};
use pervade_storage::{
    AGGREGATES_MAX, AggregateQuery, BlockObservations, HistoryMode, IndexedObservation, OBSERVATION_STEPS_MAX,
    ObservationFilter, ObservationRecord, ROLLUP_CELLS_MAX, Summation,
};
use rocksdb::{DB, Options};
use std::num::NonZeroU64;

const QUARTER_MS: u64 = 900_000;

/// An indexed chain and all its observations.
struct Fleets {
    chain: Chain,
    all: Vec<IndexedObservation>,
}

fn reading(fleet: u8, time_ms: u64) -> ObservationRecord {
    let number = U256::from(time_ms % 997);
    ObservationRecord { fleet: Some(B256::repeat_byte(fleet)), time_ms, number, ..record(1, 1, 3) }
}

fn query(fleet: u8, from_block: u64, interval_ms: u64) -> AggregateQuery {
    let fleets = vec![B256::repeat_byte(fleet)];
    let from_block = Some(from_block);
    AggregateQuery {
        filter: ObservationFilter { fleets, from_block, ..ObservationFilter::default() },
        summation: Summation::every(NonZeroU64::new(interval_ms).unwrap()),
        cursor: None,
        steps_max: OBSERVATION_STEPS_MAX,
    }
}

impl Fleets {
    fn new() -> Self {
        let chain = Chain::new(HistoryMode::Archive);
        chain.storage().start_observation_index(1).unwrap();
        Self { chain, all: Vec::new() }
    }

    fn extend_to(&mut self, last: u64, readings: impl Fn(u64) -> Vec<ObservationRecord>) {
        let storage = self.chain.storage();
        while storage.head().number() < last {
            let block = commit(storage);
            let observations = readings(block);
            self.all.extend(observations.iter().cloned().map(|record| IndexedObservation { block, record }));
            storage.put_observations(block, &BlockObservations { observations, bindings: Vec::new() }).unwrap();
        }
    }

    /// Checks the result of a query, and returns whether a single rollup provides it.
    fn takes_one_lookup(&self, query: &AggregateQuery) -> bool {
        let storage = self.chain.storage();
        let filter = &query.filter;
        let blocks = filter.from_block.unwrap()..=filter.to_block.unwrap_or(u64::MAX);
        let mut matches = self.all.clone();
        matches.retain(|found| blocks.contains(&found.block) && found.record.fleet == Some(filter.fleets[0]));
        assert!(index_aggregates(storage, query) == model_aggregates(&matches, query), "{query:?}");
        storage.aggregate_observations(&AggregateQuery { steps_max: 0, ..query.clone() }).unwrap().next.is_none()
    }
}

#[test]
fn long_rollups_include_late_readings_and_catch_up_with_the_index() {
    let mut fleets = Fleets::new();
    fleets.extend_to(2_047, |block| vec![reading(7, block * 60_000), reading(7, block), reading(8, block)]);
    let mut hourly = query(7, 1_792, 4 * QUARTER_MS);
    hourly.filter.to_block = Some(2_047);
    assert!(fleets.takes_one_lookup(&hourly));
    assert!(!fleets.takes_one_lookup(&query(7, 1_792, 600_000)), "ten minutes divide a cell");

    fleets.chain.storage().sync().unwrap();
    fleets.chain.storage = None;
    {
        let path = fleets.chain.dir.path().join("db");
        let names = DB::list_cf(&Options::default(), &path).unwrap();
        let mut database = DB::open_cf(&Options::default(), &path, names).unwrap();
        database.drop_cf("observation_rollups").unwrap();
        database.delete_cf(database.cf_handle("meta").unwrap(), "rolled_up").unwrap();
    }
    fleets.chain.open();
    // Each new block rolls up 1,024 old ones.
    for (head, is_rolled_up) in [(2_047, false), (2_048, false), (2_049, true)] {
        fleets.extend_to(head, |_| Vec::new());
        assert_eq!(fleets.takes_one_lookup(&hourly), is_rolled_up, "at block {head}");
        assert!(!fleets.takes_one_lookup(&query(7, 1, QUARTER_MS)));
    }
}

#[test]
fn long_fleet_with_too_many_cells_is_scanned_and_does_not_affect_others() {
    for (cells, fits) in [(ROLLUP_CELLS_MAX as u64, true), (ROLLUP_CELLS_MAX as u64 + 1, false)] {
        let mut fleets = Fleets::new();
        fleets.extend_to(511, |block| match block {
            256 => (1..cells).map(|quarter| reading(7, quarter * QUARTER_MS)).collect(),
            257.. => vec![reading(8, block), reading(7, QUARTER_MS)],
            _ => Vec::new(),
        });
        assert_eq!([7, 8].map(|fleet| fleets.takes_one_lookup(&query(fleet, 256, u64::MAX))), [fits, true]);
    }
}

#[test]
fn rollup_that_exceeds_a_page_counts_once() {
    for (quarters, fits) in [(AGGREGATES_MAX as u64, true), (AGGREGATES_MAX as u64 + 1, false)] {
        let mut fleets = Fleets::new();
        fleets.extend_to(31, |block| match block {
            16 => (0..quarters).map(|quarter| reading(7, quarter * QUARTER_MS)).collect(),
            _ => vec![reading(7, block)],
        });
        assert_eq!(fleets.takes_one_lookup(&query(7, 16, QUARTER_MS)), fits);
    }
}

#[test]
fn slow_longest_span_takes_one_lookup() {
    let mut fleets = Fleets::new();
    fleets.extend_to(2 * 65_536 - 1, |block| vec![reading(7, block * 500)]);
    assert!(fleets.takes_one_lookup(&query(7, 65_536, 4 * QUARTER_MS)));
}
