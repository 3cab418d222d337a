//! Tests of the observation index: queries, pruning and crash recovery.
use crate::chain::{Chain, block, copy_directory};
use alloy_primitives::{Address, B256, Bytes, U256};
use pervade_storage::{
    BindingChange, BlockObservations, Direction, HistoryMode, OBSERVATION_STEPS_MAX, ObservationFilter,
    ObservationOrigin, ObservationPosition, ObservationRecord, StateChanges, Storage, StorageError, StorageOptions,
};
use rocksdb::{DB, IteratorMode, Options};
use std::{collections::BTreeSet, path::Path, time::Duration};

fn record(subject: u8, source: u8, property: u8) -> ObservationRecord {
    ObservationRecord {
        origin: ObservationOrigin::Event,
        transaction: 0,
        log: Some(0),
        source: B256::repeat_byte(source),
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
    let (contract, key) = (Address::repeat_byte(1), B256::repeat_byte(2));
    BindingChange { contract, key, log, mapping_id: B256::repeat_byte(mapping) }
}

fn commit(storage: &Storage) -> u64 {
    storage.commit(block(storage, &StateChanges::default(), Vec::new())).unwrap();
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
    let observations = subjects.map(|subject| record(subject, (number % 3) as u8, subject % 2)).collect();
    let bindings = if number.is_multiple_of(4) { vec![binding(0, number as u8)] } else { Vec::new() };
    BlockObservations { observations, bindings }
}

fn find(storage: &Storage, filter: &ObservationFilter, limit: usize) -> Vec<(u64, u32)> {
    let mut filter = filter.clone();
    let mut found = Vec::new();
    loop {
        let page = storage.observations(&filter, limit).unwrap();
        assert!(page.found.len() <= limit);
        found.extend(page.found.iter().map(|(position, _)| (position.block, position.ordinal)));
        match page.next {
            Some(next) => filter.from = next,
            None => return found,
        }
    }
}

fn all() -> ObservationFilter {
    ObservationFilter { last: u64::MAX, ..ObservationFilter::default() }
}

fn hashes(values: &[u8]) -> Vec<B256> {
    values.iter().map(|value| B256::repeat_byte(*value)).collect()
}

/// Dumps the three index columns and their markers.
fn dump(dir: &Path) -> Vec<(String, Vec<u8>, Vec<u8>)> {
    let path = dir.join("db");
    let names = DB::list_cf(&Options::default(), &path).unwrap();
    let database = DB::open_cf_for_read_only(&Options::default(), &path, names, false).unwrap();
    let mut dump = Vec::new();
    for column in ["observations", "observation_index", "bindings"] {
        for item in database.iterator_cf(database.cf_handle(column).unwrap(), IteratorMode::Start) {
            let (key, value) = item.unwrap();
            dump.push((column.to_owned(), key.to_vec(), value.to_vec()));
        }
    }
    for marker in ["observed", "first_observed"] {
        let value = database.get_cf(database.cf_handle("meta").unwrap(), marker).unwrap();
        dump.push((marker.to_owned(), Vec::new(), value.unwrap_or_default()));
    }
    dump
}

#[test]
fn paginated_queries_match_a_linear_search() {
    let chain = chain(HistoryMode::Archive, 40);
    let storage = chain.storage();
    for subjects in [&[][..], &[1], &[2, 4], &[9]] {
        for sources in [&[][..], &[0], &[1, 2]] {
            for properties in [&[][..], &[1], &[0, 1]] {
                for (first, last) in [(0, u64::MAX), (7, 23)] {
                    let fits = |number: u64, at: &ObservationRecord| {
                        let any = |list: &[u8], value: B256| list.is_empty() || hashes(list).contains(&value);
                        (first..=last).contains(&number)
                            && any(subjects, at.subject)
                            && any(sources, at.source)
                            && any(properties, at.property)
                    };
                    let expected: Vec<_> = (1..=40)
                        .flat_map(|number| {
                            (0u32..).zip(block_observations(number).observations).map(move |(o, at)| (number, o, at))
                        })
                        .filter(|(number, _, at)| fits(*number, at))
                        .map(|(number, ordinal, _)| (number, ordinal))
                        .collect();
                    let filter = ObservationFilter {
                        subjects: hashes(subjects),
                        sources: hashes(sources),
                        properties: hashes(properties),
                        direction: Direction::Forward,
                        from: ObservationPosition { block: first, ordinal: 0 },
                        last,
                    };
                    let newest = ObservationPosition { block: last, ordinal: u32::MAX };
                    let back = ObservationFilter {
                        direction: Direction::Backward,
                        from: newest,
                        last: first,
                        ..filter.clone()
                    };
                    let reversed: Vec<_> = expected.iter().rev().copied().collect();
                    for limit in [1, 7, 1_000] {
                        assert_eq!(find(storage, &filter, limit), expected, "{filter:?} by {limit}");
                        assert_eq!(find(storage, &back, limit), reversed, "{back:?} by {limit}");
                    }
                }
            }
        }
    }
    let page = storage.observations(&ObservationFilter { subjects: hashes(&[3]), ..all() }, 1).unwrap();
    assert_eq!(page.found[0].1, record(3, 0, 1), "block 3 is the first with subject 3");
}

#[test]
fn binding_applies_until_the_next_change() {
    let chain = chain(HistoryMode::Archive, 9);
    let storage = chain.storage();
    let (contract, key) = (Address::repeat_byte(1), B256::repeat_byte(2));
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
    assert!(matches!(storage.put_bindings(1, &[]), Err(StorageError::Inconsistent { .. })));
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
fn index_resumes_after_a_crash_with_identical_contents() {
    let reference = chain(HistoryMode::Archive, 30);
    let mut killed = chain(HistoryMode::Archive, 20);
    for _ in 0..10 {
        commit(killed.storage());
    }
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
    assert_eq!(find(killed.storage(), &all(), 1_000), find(reference.storage(), &all(), 1_000));
    let reference = reference.dir;
    killed.storage = None;
    assert_eq!(dump(killed.dir.path()), dump(reference.path()));
}

#[test]
fn observations_are_pruned_with_history_but_bindings_are_kept() {
    let chain = chain(HistoryMode::Window { blocks: 10 }, 50);
    let storage = chain.storage();
    assert_eq!(storage.first_indexed_block(), 41);
    let found: BTreeSet<_> = find(storage, &all(), 7).into_iter().map(|(block, _)| block).collect();
    assert_eq!(found, [41, 42, 43, 44, 46, 47, 48, 49].into(), "multiples of five have no observations");
    let kept = |chain: &Chain| dump(chain.dir.path()).iter().filter(|(column, ..)| column == "observations").count();
    assert_eq!(kept(&chain), 20, "pruned observations must be deleted");
    assert!(storage.binding_at(&Address::repeat_byte(1), &B256::repeat_byte(2), 5, 0).unwrap().is_some());
    storage.prune_history(3).unwrap();
    assert_eq!((storage.first_state(), storage.first_indexed_block(), kept(&chain)), (48, 48, 7));
}

#[test]
fn cleared_index_is_rebuilt_with_identical_contents() {
    let mut chain = chain(HistoryMode::Archive, 25);
    let before = dump(chain.dir.path());
    chain.storage().clear_observations().unwrap();
    assert_eq!((chain.storage().next_unindexed_block(), find(chain.storage(), &all(), 9)), (None, Vec::new()));
    chain.open();
    assert_eq!(chain.storage().next_unindexed_block(), None);
    assert_eq!(dump(chain.dir.path()).len(), 2, "only the two empty markers may remain");
    chain.storage().start_observation_index(1).unwrap();
    for number in 1..=25 {
        chain.storage().put_observations(number, &block_observations(number)).unwrap();
    }
    assert_eq!(dump(chain.dir.path()), before);
}

#[test]
fn clearing_spans_several_batches() {
    let mut chain = Chain::new(HistoryMode::Archive);
    chain.storage().start_observation_index(1).unwrap();
    let number = commit(chain.storage());
    // Each observation has three index keys, so the total exceeds one batch.
    let observations = vec![record(1, 2, 3); 6_000];
    let entries = BlockObservations { observations, ..BlockObservations::default() };
    chain.storage().put_observations(number, &entries).unwrap();
    chain.storage().clear_observations().unwrap();
    chain.storage = None;
    assert!(dump(chain.dir.path()).iter().all(|(_, key, value)| key.is_empty() && value.is_empty()));
}

#[test]
fn unwind_removes_observations_and_bindings() {
    let short = chain(HistoryMode::Archive, 17);
    let mut long = chain(HistoryMode::Archive, 30);
    long.models = vec![Default::default(); 31];
    long.changes = vec![StateChanges::default(); 30];
    long.unwind(17);
    assert_eq!(dump(long.dir.path()), dump(short.dir.path()));
    assert!(!long.storage().wait_for_block_after(17, Duration::ZERO));
    commit(long.storage());
    long.storage().put_observations(18, &block_observations(18)).unwrap();
}

#[test]
fn upgraded_directory_has_no_index_until_one_is_built() {
    let mut chain = chain(HistoryMode::Archive, 3);
    chain.storage().clear_observations().unwrap();
    chain.storage = None;
    {
        let path = chain.dir.path().join("db");
        let names = DB::list_cf(&Options::default(), &path).unwrap();
        let mut database = DB::open_cf(&Options::default(), &path, names).unwrap();
        for column in ["observations", "observation_index", "bindings"] {
            database.drop_cf(column).unwrap();
        }
        database.put_cf(database.cf_handle("meta").unwrap(), "format", 2u32.to_be_bytes()).unwrap();
    }
    let read_only = StorageOptions { read_only: true, ..StorageOptions::default() };
    let error = Storage::open(chain.dir.path(), &chain.spec, read_only).unwrap_err();
    assert!(matches!(error, StorageError::OlderFormat { found: 2, .. }), "{error}");
    chain.open();
    chain.storage().start_observation_index(1).unwrap();
    chain.storage().put_observations(1, &block_observations(1)).unwrap();
    assert_eq!(find(chain.storage(), &all(), 9), [(1, 0)]);
}

#[test]
fn query_without_matches_stops_at_the_step_limit() {
    let chain = Chain::new(HistoryMode::Archive);
    chain.storage().start_observation_index(1).unwrap();
    commit(chain.storage());
    // The requested subject and source alternate, and never occur together.
    let count = OBSERVATION_STEPS_MAX + 100;
    let observations = (0..count).map(|index| record(1 + (index % 2) as u8, (index % 2) as u8, 0)).collect();
    chain.storage().put_observations(1, &BlockObservations { observations, bindings: Vec::new() }).unwrap();
    let mut filter = ObservationFilter { subjects: hashes(&[1]), sources: hashes(&[1]), ..all() };
    let page = chain.storage().observations(&filter, 10).unwrap();
    assert_eq!(page.found, Vec::new());
    filter.from = page.next.unwrap();
    assert!(filter.from.ordinal > 0);
    assert_eq!(find(chain.storage(), &filter, 10), Vec::new());
}
