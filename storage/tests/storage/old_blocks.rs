//! Tests of block pruning.
use crate::{
    chain::{Chain, block},
    seals::{spec_with_validators, with_next_validators},
};
use alloy_primitives::{Address, B256, Bytes, Log};
use pervade_storage::{
    BlockHold, Enrollment, ExecutedBlock, HistoryMode, Holder, LogFilter, StateChanges, Storage, StorageError,
    StorageOptions,
};
use std::{fs, os::unix::fs::MetadataExt};

const KEPT: u64 = 5;
/// The number of ancestors whose hashes a contract can read.
const ANCESTORS: u64 = 256;

fn options() -> StorageOptions {
    let history = HistoryMode::Window { blocks: 2 };
    StorageOptions { history, blocks_kept: Some(KEPT), ..StorageOptions::default() }
}

/// Builds a block with one transaction that emits a log.
fn with_log(storage: &Storage) -> ExecutedBlock {
    let log = Log::new_unchecked(Address::ZERO, vec![B256::ZERO], Bytes::new());
    block(storage, &StateChanges::default(), vec![vec![log]])
}

#[test]
fn pruning_keeps_the_proofs_of_validator_changes() {
    let mut chain = Chain::with_spec(spec_with_validators(), options());
    let storage = chain.storage();
    let first = with_log(storage);
    let transaction = *first.block.block.body.transactions[0].tx_hash();
    storage.commit_certified(first, &Bytes::from_static(b"one")).unwrap();
    storage.commit_certified(with_next_validators(storage, b"two"), &Bytes::from_static(b"two")).unwrap();
    let old = [1, 2].map(|number| storage.block_hash(number).unwrap().unwrap());
    for _ in 0..ANCESTORS + 40 {
        storage.commit(with_log(storage)).unwrap();
    }
    storage.sync().unwrap();
    chain.open();

    let storage = chain.storage();
    let kept = storage.first_state() - ANCESTORS;
    assert_eq!(storage.first_block(), kept, "more than {KEPT} blocks must be kept for BLOCKHASH");
    assert!(matches!(storage.block(kept - 1), Err(StorageError::BlockPruned { first, .. }) if first == kept));
    assert!(matches!(storage.receipts(1), Err(StorageError::BlockPruned { number: 1, .. })));
    assert!(matches!(storage.transaction_count(2), Err(StorageError::BlockPruned { number: 2, .. })));
    assert!(storage.block(kept).unwrap().is_some() && storage.receipts(kept).unwrap().is_some());
    assert_eq!(storage.transaction_location(&transaction).unwrap(), None);
    assert!(storage.block(0).unwrap().is_some());
    let filter = LogFilter::default();
    assert!(matches!(storage.blocks_with_logs(&filter, 1, 9, 9), Err(StorageError::BlockPruned { .. })));
    assert_eq!(storage.newest_blocks_with_logs(&filter, 0, kept, 9).unwrap(), (vec![kept], None));

    assert_eq!(old.map(|hash| storage.block_number(&hash).unwrap()), [None, Some(2)]);
    assert_eq!([1, 2].map(|number| storage.header(number).unwrap().is_some()), [false, true]);
    assert_eq!([1, 2].map(|number| storage.certificate(number).unwrap()), [None, Some(Bytes::from_static(b"two"))]);
    assert_eq!(storage.last_validator_change(kept).unwrap().unwrap().number, 2);
    assert_eq!(storage.check(1, &mut |_| {}).unwrap().problems, Vec::<String>::new());
}

#[test]
fn blocks_are_not_pruned_by_default() {
    let chain = Chain::with_options(StorageOptions { blocks_kept: None, ..options() });
    for _ in 0..ANCESTORS + 40 {
        chain.storage().commit(with_log(chain.storage())).unwrap();
    }
    chain.storage().sync().unwrap();
    assert_eq!(chain.storage().first_block(), 0);
    assert!(chain.storage().block(1).unwrap().is_some());
}

#[test]
fn pinned_blocks_are_pruned_only_after_release() {
    let chain = Chain::with_options(StorageOptions { blocks_kept: Some(KEPT), ..options() });
    let storage = chain.storage();
    storage.hold_blocks(Some(7));
    for _ in 0..ANCESTORS + 40 {
        storage.commit(with_log(storage)).unwrap();
    }
    storage.sync().unwrap();
    assert_eq!(storage.first_block(), 7);
    storage.hold_blocks(None);
    let first = storage.prune_blocks(KEPT).unwrap();
    assert_eq!((first, storage.first_block()), (storage.first_state() - ANCESTORS, first));
    assert!(storage.block(first).unwrap().is_some());
    assert_eq!(storage.check(1, &mut |_| {}).unwrap().problems, Vec::<String>::new());
}

#[test]
fn undelivered_blocks_and_evidence_are_held_up_to_their_limits() {
    holds_up_to_the_limit(Holder::Sinks);
    holds_up_to_the_limit(Holder::Agreements);
}

#[test]
fn a_pruning_node_keeps_backfilled_blocks_while_they_are_held() {
    let chain = Chain::with_options(options());
    let storage = chain.storage();
    let mut blocks = Vec::new();
    for _ in 0..ANCESTORS + 40 {
        let executed = with_log(storage);
        blocks.push((executed.clone(), Bytes::from_static(b"certificate")));
        storage.commit(executed).unwrap();
    }
    let first = storage.prune_blocks(KEPT).unwrap();
    assert!(first > 7 && storage.first_held_block().is_none());

    storage.set_hold(Holder::Agreements, Some(BlockHold { first: 7, extension_max: first - 8 }));
    assert_eq!(storage.first_held_block(), Some(8));
    storage.set_hold(Holder::Agreements, Some(BlockHold::unlimited(7)));
    blocks.retain(|(executed, _)| (7..first).contains(&executed.block.number()));
    blocks.reverse();
    storage.backfill(&blocks).unwrap();
    storage.commit(with_log(storage)).unwrap();
    storage.sync().unwrap();
    assert_eq!(
        storage.blocks_with_logs(&LogFilter { addresses: vec![Address::ZERO], topics: Vec::new() }, 7, 8, 10).unwrap(),
        [7, 8]
    );
    assert_eq!(storage.first_block(), 7);

    storage.set_hold(Holder::Agreements, None);
    assert!(storage.prune_blocks(KEPT).unwrap() >= first);
    assert_eq!(storage.check(1, &mut |_| {}).unwrap().problems, Vec::<String>::new());
}

#[test]
fn a_pruning_node_indexes_backfilled_blocks_only_for_a_sink() {
    let chain = Chain::with_options(options());
    let storage = chain.storage();
    let mut blocks = Vec::new();
    for _ in 0..ANCESTORS + 40 {
        let executed = with_log(storage);
        blocks.insert(0, (executed.clone(), Bytes::from_static(b"certificate")));
        storage.commit(executed).unwrap();
    }
    let first = storage.prune_blocks(KEPT).unwrap();
    storage.start_observation_index(first).unwrap();
    storage.set_hold(Holder::Archive, Some(BlockHold::unlimited(7)));
    blocks.retain(|(executed, _)| (7..first).contains(&executed.block.number()));
    storage.backfill(&blocks).unwrap();
    assert_eq!(storage.next_backfilled_block(), None);

    storage.set_hold(Holder::Sinks, Some(BlockHold::unlimited(7)));
    while let Some(number) = storage.next_backfilled_block() {
        storage.put_backfilled_observations(number, &Default::default()).unwrap();
    }
    assert_eq!(storage.first_indexed_block(), 7);
}

#[test]
fn a_reindex_keeps_the_fleets_that_only_pruned_blocks_have_enrolled() {
    let chain = Chain::with_options(options());
    let storage = chain.storage();
    let enrollment = Enrollment { instance: B256::repeat_byte(1), fleet: B256::repeat_byte(2) };
    for (blocks, fleet) in [(1, None), (ANCESTORS + 40, Some(enrollment.fleet))] {
        for _ in 0..blocks {
            storage.commit(with_log(storage)).unwrap();
        }
        storage.prune_blocks(KEPT).unwrap();
        storage.put_enrollments(&[enrollment]).unwrap();
        storage.clear_observations().unwrap();
        assert_eq!(storage.fleet_of(&enrollment.instance).unwrap(), fleet);
    }
}

#[test]
fn nothing_is_pruned_before_the_archive_releases_it() {
    let chain = Chain::with_options(StorageOptions { awaits_archive: true, ..options() });
    let storage = chain.storage();
    for _ in 0..ANCESTORS + 40 {
        storage.commit(with_log(storage)).unwrap();
    }
    assert!(storage.prune_blocks(KEPT).unwrap() <= 1);
    storage.set_hold(Holder::Archive, Some(BlockHold::unlimited(7)));
    assert_eq!(storage.prune_blocks(KEPT).unwrap(), 7);
}

fn holds_up_to_the_limit(holder: Holder) {
    let hold = |storage: &Storage, first: Option<u64>, extension_max| {
        storage.set_hold(holder, first.map(|first| BlockHold { first, extension_max }));
    };
    let chain = Chain::with_options(StorageOptions { blocks_kept: Some(KEPT), ..options() });
    let storage = chain.storage();
    hold(storage, Some(7), 1_000);
    for _ in 0..ANCESTORS + 40 {
        storage.commit(with_log(storage)).unwrap();
    }
    storage.sync().unwrap();
    assert_eq!(storage.first_block(), 7);
    let held = storage.first_state() - ANCESTORS - 7;
    for (blocks_max, first) in [(held, 7), (held - 1, 8)] {
        hold(storage, Some(7), blocks_max);
        assert_eq!(storage.prune_blocks(KEPT).unwrap(), first);
    }
    hold(storage, None, 1_000);
    assert_eq!(storage.prune_blocks(KEPT).unwrap(), 7 + held);
}

/// Commits blocks without syncing, as an import does.
fn import(storage: &Storage, blocks: u64) {
    for _ in 0..blocks {
        storage.commit_unsynced(with_log(storage), None).unwrap();
    }
}

#[test]
fn durable_head_marker_may_point_to_a_pruned_block() {
    let mut chain = Chain::with_options(options());
    chain.storage().commit(with_log(chain.storage())).unwrap();
    // A stale marker remains after a kill during an import, or a power loss during block sync.
    let path = chain.dir.path().join("head");
    let stale_marker = fs::read(&path).unwrap();
    import(chain.storage(), ANCESTORS + 40);
    chain.storage().sync().unwrap();
    assert!(chain.storage().first_block() > 1);
    chain.storage = None;
    fs::write(&path, stale_marker).unwrap();
    chain.open();
    assert_eq!(chain.storage().head().number(), ANCESTORS + 41);
    assert_eq!(chain.storage().header(1).unwrap(), None);
}

#[test]
fn state_pruned_with_its_headers_stays_unavailable() {
    let mut chain = Chain::new(HistoryMode::Archive);
    import(chain.storage(), ANCESTORS + 40);
    chain.storage().sync().unwrap();
    chain.options = options();
    chain.open();
    assert!(chain.storage().prune_blocks(KEPT).unwrap() > 1);
    let first = chain.storage().first_state();
    chain.options.history = HistoryMode::Archive;
    chain.open();
    assert_eq!(chain.storage().first_state(), first);
    assert!(matches!(chain.storage().view_at(1), Err(StorageError::Pruned { .. })));
}

#[test]
fn pruning_in_several_rounds_needs_no_preallocated_space() {
    let chain = Chain::with_options(StorageOptions { blocks_kept: None, preallocates: false, ..options() });
    let storage = chain.storage();
    let log = |topic| Log::new_unchecked(Address::ZERO, vec![B256::repeat_byte(topic)], Bytes::new());
    for _ in 0..ANCESTORS + 80 {
        storage.commit(block(storage, &StateChanges::default(), vec![(0..70).map(log).collect()])).unwrap();
    }
    storage.sync().unwrap();
    for file in fs::read_dir(chain.dir.path().join("db")).unwrap().filter_map(|file| file.ok()?.metadata().ok()) {
        assert!(file.blocks() * 512 < 2 * file.len() + (1 << 20), "{file:?}");
    }
    assert_eq!(storage.prune_blocks(KEPT).unwrap(), storage.first_state() - ANCESTORS);
    assert_eq!(storage.check(1, &mut |_| {}).unwrap().problems, Vec::<String>::new());
}
