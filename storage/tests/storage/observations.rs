//! Tests of the observation index: its life cycle and its limits. `observation_model` covers the queries.
use crate::chain::{Chain, block, copy_directory};
use alloy_primitives::{Address, B256, Bytes, U256};
use pervade_storage::{
    AGGREGATES_MAX, AggregateQuery, BindingChange, BlockObservations, Enrollment, HistoryMode, OBSERVATION_STEPS_MAX,
    ObservationFilter, ObservationOrder, ObservationOrigin, ObservationQuery, ObservationRecord, StateChanges, Storage,
    StorageError, Summation,
};
use rocksdb::{DB, IteratorMode, Options};
use std::{num::NonZeroU64, path::Path, time::Duration};

/// The columns whose entries belong to blocks.
const BLOCK_COLUMNS: [&str; 5] =
    ["observation_blocks", "observations", "observation_index", "observation_directory", "observation_rollups"];

pub fn record(subject: u8, source: u8, property: u8) -> ObservationRecord {
    ObservationRecord {
        origin: ObservationOrigin::Event,
        transaction: 0,
        log: Some(0),
        source: B256::repeat_byte(source),
        fleet: None,
        trust_level: 0,
        possible_duplicate: false,
        mapping_id: B256::repeat_byte(9),
        subject: B256::repeat_byte(subject),
        property: B256::repeat_byte(property),
        kind: 0,
        number: U256::from(subject),
        exponent: 0,
        time_ms: 5,
        time_source: 0,
        unit: "Cel".into(),
        data: Bytes::new(),
    }
}

fn binding(log: u32, mapping: u8) -> BindingChange {
    let contract = Address::repeat_byte(1);
    let key = B256::repeat_byte(2);
    BindingChange { contract, key, log, mapping_id: B256::repeat_byte(mapping) }
}

pub fn commit(storage: &Storage) -> u64 {
    storage.commit_unsynced(block(storage, &StateChanges::default(), Vec::new()), None).unwrap();
    storage.head().number()
}

/// Creates an indexed chain. Block N has observations for subjects 1 to N mod 5, from source N mod 3.
fn chain(history: HistoryMode, blocks: u64) -> Chain {
    let chain = Chain::new(history);
    chain.storage().start_observation_index(1).unwrap();
    for _ in 0..blocks {
        let number = commit(chain.storage());
        chain.storage().put_observations(number, &block_observations(number)).unwrap();
    }
    chain
}

fn block_observations(number: u64) -> BlockObservations {
    let subjects = 1..=(number % 5) as u8;
    let fleet = (number > 1).then_some(B256::repeat_byte(7));
    let observations = subjects
        .map(|subject| ObservationRecord { fleet, ..record(subject, (number % 3) as u8, subject % 2) })
        .collect();
    let bindings = if number.is_multiple_of(4) { vec![binding(0, number as u8)] } else { Vec::new() };
    BlockObservations { observations, bindings }
}

/// Returns the block and record of every observation, in chain order.
fn all(storage: &Storage) -> Vec<(u64, ObservationRecord)> {
    let page = storage.observations(&ObservationQuery::new(ObservationFilter::default(), usize::MAX)).unwrap();
    assert_eq!(page.next, None);
    page.found.into_iter().map(|found| (found.block, found.record)).collect()
}

#[test]
fn numbers_within_a_log_do_not_depend_on_the_filter_or_the_page() {
    let chain = chain(HistoryMode::Archive, 4);
    let page = |filter, limit| {
        let page = chain.storage().numbered_observations(&filter, limit).unwrap();
        (page.found.iter().map(|found| (found.block, found.index)).collect::<Vec<_>>(), page.last_block)
    };
    let third_subject = ObservationFilter { subjects: vec![B256::repeat_byte(3)], ..ObservationFilter::default() };
    assert_eq!(page(third_subject, 9), (vec![(3, 3), (4, 3)], 4));
    let even = ObservationFilter { properties: vec![B256::ZERO], from_block: Some(3), ..ObservationFilter::default() };
    assert_eq!(page(even, 9), (vec![(3, 2), (4, 2), (4, 4)], 4));
    assert_eq!(page(ObservationFilter::default(), 3), (vec![(1, 1), (2, 1), (2, 2)], 2));
    assert_eq!(page(ObservationFilter::default(), 4).1, 3, "a page ends with a whole block");
}

#[test]
fn consecutive_messages_that_differ_in_one_attribute_keep_it() {
    let usual = || record(1, 1, 3);
    let variants = [
        ObservationRecord { origin: ObservationOrigin::Call, ..usual() },
        ObservationRecord { fleet: Some(B256::repeat_byte(7)), ..usual() },
        ObservationRecord { mapping_id: B256::repeat_byte(8), ..usual() },
        ObservationRecord { property: B256::repeat_byte(4), ..usual() },
        ObservationRecord { kind: 2, ..usual() },
        ObservationRecord { exponent: -1, ..usual() },
        ObservationRecord { time_source: 1, ..usual() },
        ObservationRecord { trust_level: 3, ..usual() },
        ObservationRecord { possible_duplicate: true, ..usual() },
        ObservationRecord { unit: "K".into(), ..usual() },
    ];
    let records = variants.into_iter().flat_map(|variant| [usual(), variant]).zip(0..);
    let observations = Vec::from_iter(records.map(|(record, log)| ObservationRecord { log: Some(log), ..record }));
    let chain = chain(HistoryMode::Archive, 0);
    let block = BlockObservations { observations, bindings: Vec::new() };
    chain.storage().put_observations(commit(chain.storage()), &block).unwrap();
    assert_eq!(Vec::from_iter(all(chain.storage()).into_iter().map(|(_, record)| record)), block.observations);
}

/// Dumps some columns.
fn dump(dir: &Path, columns: &[&str]) -> Vec<(String, Vec<u8>, Vec<u8>)> {
    let path = dir.join("db");
    let names = DB::list_cf(&Options::default(), &path).unwrap();
    let database = DB::open_cf_for_read_only(&crate::reader_options(), &path, names, false).unwrap();
    let mut dump = Vec::new();
    for column in columns {
        for item in database.iterator_cf(database.cf_handle(column).unwrap(), IteratorMode::Start) {
            let (key, value) = item.unwrap();
            dump.push(((*column).to_owned(), key.to_vec(), value.to_vec()));
        }
    }
    dump
}

fn dump_all(dir: &Path) -> Vec<(String, Vec<u8>, Vec<u8>)> {
    dump(dir, &[&BLOCK_COLUMNS[..], &["observation_names", "bindings"]].concat())
}

#[test]
fn binding_applies_until_the_next_change() {
    let chain = chain(HistoryMode::Archive, 9);
    let storage = chain.storage();
    let contract = Address::repeat_byte(1);
    let key = B256::repeat_byte(2);
    let at = |block, log| storage.binding_at(&contract, &key, block, log).unwrap();
    assert_eq!((at(3, 9), at(4, 0), at(7, 5)), (None, Some(B256::repeat_byte(4)), Some(B256::repeat_byte(4))));
    assert_eq!(at(8, 1), Some(B256::repeat_byte(8)));
    assert_eq!(storage.binding_at(&Address::repeat_byte(3), &key, 9, 0).unwrap(), None);
    assert_eq!(storage.binding_at(&contract, &B256::repeat_byte(3), 9, 0).unwrap(), None);
}

#[test]
fn only_committed_blocks_are_indexed_in_order() {
    let chain = Chain::new(HistoryMode::Archive);
    let storage = chain.storage();
    let nothing = BlockObservations::default();
    assert_eq!(storage.next_unindexed_block(), None);
    assert!(matches!(storage.put_observations(1, &nothing), Err(StorageError::Inconsistent { .. })));
    storage.put_bindings(1, &[binding(0, 1)]).unwrap();
    storage.start_observation_index(0).unwrap();
    assert_eq!((storage.next_unindexed_block(), storage.first_indexed_block()), (Some(1), 1));
    assert!(matches!(storage.start_observation_index(1), Err(StorageError::Inconsistent { .. })));
    assert!(matches!(storage.put_backfilled_observations(1, &nothing), Err(StorageError::Inconsistent { .. })));
    assert!(matches!(storage.put_observations(1, &nothing), Err(StorageError::UnknownBlock { number: 1 })));
    assert!(!storage.wait_for_block_after(0, Duration::ZERO));
    commit(storage);
    assert!(storage.wait_for_block_after(0, Duration::ZERO));
    assert!(!storage.wait_until_indexed(1, Duration::ZERO));
    assert!(matches!(storage.put_observations(2, &nothing), Err(StorageError::Inconsistent { .. })));
    storage.put_observations(1, &nothing).unwrap();
    assert!(storage.wait_until_indexed(1, Duration::ZERO));
}

#[test]
fn index_resumes_after_a_crash() {
    let reference = chain(HistoryMode::Archive, 30);
    let mut killed = chain(HistoryMode::Archive, 20);
    for _ in 0..10 {
        commit(killed.storage());
    }
    killed.storage().sync().unwrap();
    // Copying the open directory simulates a kill.
    let copy = tempfile::tempdir().unwrap();
    copy_directory(killed.dir.path(), copy.path());
    killed.storage = None;
    killed.dir = copy;
    killed.open();
    let next = killed.storage().next_unindexed_block().unwrap();
    assert!(next <= 21, "block {next} is not indexed");
    for number in next..=30 {
        killed.storage().put_observations(number, &block_observations(number)).unwrap();
    }
    assert_eq!(all(killed.storage()), all(reference.storage()));
}

#[test]
fn observations_outlive_the_state_history() {
    let chain = chain(HistoryMode::Window { blocks: 10 }, 50);
    let storage = chain.storage();
    storage.prune_history(3).unwrap();
    // The states of blocks 48 to 50 remain. Block n has n % 5 observations, which makes 100 in 50 blocks.
    assert_eq!((storage.first_state(), storage.first_indexed_block(), all(storage).len()), (48, 1, 100));
    assert_eq!(storage.retained_history(&ObservationFilter::default()).unwrap(), None);
}

#[test]
fn long_pruning_deletes_whole_epochs_and_keeps_bindings_and_fleets() {
    let mut chain = chain(HistoryMode::Window { blocks: 1 }, 30);
    let instance = B256::repeat_byte(1);
    let fleet = B256::repeat_byte(7);
    chain.storage().put_enrollments(&[Enrollment { instance, fleet }]).unwrap();
    let extend = |storage: &Storage, blocks| {
        for _ in 0..blocks {
            storage.put_observations(commit(storage), &BlockObservations::default()).unwrap();
        }
    };
    // The 256 ancestors of the oldest state are never pruned.
    extend(chain.storage(), 4_095 + 256 - 30);
    assert_eq!(chain.storage().prune_blocks(1).unwrap(), 4_095);
    assert_eq!(all(chain.storage()), []);
    assert!(!dump(chain.dir.path(), &BLOCK_COLUMNS).is_empty(), "block 4,095 could rely on entries of its epoch");
    chain.options.blocks_kept = Some(1);
    chain.open();
    for _ in 0..10 {
        extend(chain.storage(), 1);
        chain.storage().sync().unwrap();
    }
    assert_eq!(dump(chain.dir.path(), &BLOCK_COLUMNS), []);
    let storage = chain.storage();
    assert!(storage.binding_at(&Address::repeat_byte(1), &B256::repeat_byte(2), 5, 0).unwrap().is_some());
    assert_eq!((storage.fleet_of(&instance).unwrap(), storage.fleet_of(&fleet).unwrap()), (Some(fleet), None));
}

#[test]
fn pruned_range_is_an_error_up_to_the_first_retained_block_and_time() {
    let chain = chain(HistoryMode::Window { blocks: 1 }, 300);
    let storage = chain.storage();
    let first = storage.prune_blocks(1).unwrap();
    let query = |from_block, from_time_ms| {
        let filter = ObservationFilter { from_block, from_time_ms, ..ObservationFilter::default() };
        storage.observations(&ObservationQuery::new(filter, 1))
    };
    let first_time_ms = first * 1_000 + 60_001;
    for (from_block, from_time_ms) in [(0, None), (first - 1, None), (0, Some(first_time_ms - 1))] {
        let error = query(Some(from_block), from_time_ms).unwrap_err();
        assert_eq!(error.to_string(), StorageError::ObservationsPruned { first, first_time_ms }.to_string());
    }
    for (from_block, from_time_ms) in [(None, None), (Some(first), None), (Some(0), Some(first_time_ms))] {
        assert_eq!(query(from_block, from_time_ms).unwrap().searched.first, first);
    }
}

#[test]
fn postdated_observation_affects_only_its_own_names_and_only_once_it_is_pruned() {
    let chain = Chain::new(HistoryMode::Window { blocks: 1 });
    let storage = chain.storage();
    let name = B256::repeat_byte;
    storage.start_observation_index(1).unwrap();
    let far_ms = 4_000_000_000_000;
    let near_ms = 3_600_000;
    let current = ObservationRecord { time_ms: 360_000, ..record(1, 11, 0) };
    for number in 1..=300 {
        let observations = match number {
            2 => vec![
                ObservationRecord { time_ms: far_ms, ..record(1, 11, 0) },
                ObservationRecord { time_ms: near_ms, fleet: Some(name(21)), ..record(1, 12, 0) },
            ],
            300 => vec![ObservationRecord { time_ms: far_ms, ..record(3, 13, 0) }, current.clone()],
            _ => Vec::new(),
        };
        storage.put_observations(commit(storage), &BlockObservations { observations, bindings: Vec::new() }).unwrap();
    }
    let usual_ms = storage.prune_blocks(1).unwrap() * 1_000 + 60_000;
    let check = || {
        let latest_pruned_ms = |sources: &[u8], subjects: &[u8], fleets: &[u8]| {
            let [sources, subjects, fleets] =
                [sources, subjects, fleets].map(|list| list.iter().copied().map(name).collect());
            let filter = ObservationFilter { sources, subjects, fleets, ..ObservationFilter::default() };
            storage.retained_history(&filter).unwrap().unwrap().time_ms - 1
        };
        assert_eq!(latest_pruned_ms(&[], &[], &[]), far_ms);
        assert_eq!(latest_pruned_ms(&[11, 12], &[], &[]), far_ms);
        assert_eq!(latest_pruned_ms(&[], &[1], &[]), far_ms);
        assert_eq!(latest_pruned_ms(&[12], &[1], &[]), near_ms);
        assert_eq!(latest_pruned_ms(&[], &[], &[21]), near_ms);
        assert_eq!(latest_pruned_ms(&[13, 14], &[], &[]), usual_ms);
        assert_eq!(latest_pruned_ms(&[1], &[], &[]), usual_ms, "a source is not affected by being a subject");
    };
    check();
    let query = ObservationQuery::new(ObservationFilter { sources: vec![name(11)], ..ObservationFilter::default() }, 9);
    let latest = storage.latest_retained_observations(&query).unwrap().found;
    assert_eq!(Vec::from_iter(latest.iter().map(|found| found.record.time_ms)), [current.time_ms]);
    storage.clear_observations().unwrap();
    storage.start_observation_index(storage.first_block()).unwrap();
    check();
}

#[test]
fn cleared_index_is_rebuilt_with_identical_contents() {
    let mut chain = chain(HistoryMode::Archive, 25);
    chain.storage().sync().unwrap();
    let before = dump_all(chain.dir.path());
    chain.storage().clear_observations().unwrap();
    assert_eq!((chain.storage().next_unindexed_block(), all(chain.storage())), (None, Vec::new()));
    chain.open();
    assert_eq!(chain.storage().next_unindexed_block(), None);
    assert_eq!(dump_all(chain.dir.path()), []);
    chain.storage().start_observation_index(1).unwrap();
    for number in 1..=25 {
        chain.storage().put_observations(number, &block_observations(number)).unwrap();
    }
    assert_eq!(dump_all(chain.dir.path()), before);
}

/// Returns a chain with one block, in which one device reports once per millisecond.
fn burst(readings: u64) -> Chain {
    let chain = Chain::new(HistoryMode::Archive);
    chain.storage().start_observation_index(1).unwrap();
    let observations = (0..readings).map(|time_ms| ObservationRecord { time_ms, ..record(1, 1, 3) }).collect();
    let entries = BlockObservations { observations, ..BlockObservations::default() };
    chain.storage().put_observations(commit(chain.storage()), &entries).unwrap();
    chain
}

#[test]
fn clearing_spans_several_batches() {
    let mut chain = burst(17_000);
    chain.storage().clear_observations().unwrap();
    chain.storage = None;
    assert_eq!(dump_all(chain.dir.path()), []);
}

#[test]
fn unwind_removes_observations_and_bindings() {
    let short = chain(HistoryMode::Archive, 17);
    let mut long = chain(HistoryMode::Archive, 40);
    long.models = vec![Default::default(); 41];
    long.changes = vec![StateChanges::default(); 40];
    for (storage, block) in [(short.storage(), 17), (long.storage(), 17), (long.storage(), 18)] {
        storage.put_skipped(block, 1, [B256::repeat_byte(1)].into()).unwrap();
    }
    long.unwind(17);
    assert_eq!(dump_all(long.dir.path()), dump_all(short.dir.path()));
    assert!(!long.storage().wait_for_block_after(17, Duration::ZERO));
    commit(long.storage());
    long.storage().put_observations(18, &block_observations(18)).unwrap();
}

#[test]
fn query_without_matches_stops_at_the_step_limit() {
    let chain = burst(1_000);
    let filter =
        ObservationFilter { sources: vec![B256::repeat_byte(1)], fleets: vec![B256::ZERO], ..Default::default() };
    let mut query =
        ObservationQuery { order: ObservationOrder::Time, steps_max: 400, ..ObservationQuery::new(filter, 1) };
    for is_last in [false, false, true] {
        let page = chain.storage().observations(&query).unwrap();
        assert_eq!((page.found, page.next.is_none()), (Vec::new(), is_last));
        query.cursor = page.next;
    }
}

#[test]
fn page_of_aggregates_is_limited() {
    let chain = burst(AGGREGATES_MAX as u64 + 1);
    let page = |to_time_ms, cursor| {
        let filter = ObservationFilter { to_time_ms: Some(to_time_ms as u64), ..ObservationFilter::default() };
        let summation = Summation::every(NonZeroU64::MIN);
        let steps_max = OBSERVATION_STEPS_MAX;
        let query = AggregateQuery { filter, summation, cursor, steps_max };
        let page = chain.storage().aggregate_observations(&query).unwrap();
        (page.found.len(), page.next)
    };
    assert_eq!(page(AGGREGATES_MAX, None), (AGGREGATES_MAX, None));
    let (found, next) = page(AGGREGATES_MAX + 1, None);
    assert_eq!((found, page(AGGREGATES_MAX + 1, next)), (AGGREGATES_MAX, (1, None)));
}
