//! Tests that a blob is stored for exactly as long as a retained state references it.
use crate::{
    chain::{Chain, block},
    model::Model,
};
use alloy_consensus::constants::KECCAK_EMPTY;
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use pervade_chainspec::params::{CONTRACT_DATABASE_ADDRESS, SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_storage::{
    AccountChange, AccountState, ContentCursor, HistoryMode, StateChanges, StateReader, Storage, StorageError,
    StorageOptions,
};
use proptest::prelude::*;
use rocksdb::{DB, Options};
use std::collections::{BTreeMap, BTreeSet};

/// The size of the history window, in blocks.
const WINDOW: u64 = 4;
/// The number of slots that blocks write.
const SLOTS: u64 = 4;
/// The number of distinct blobs.
const VALUES: u8 = 3;

/// The blob that each slot references.
type Slots = BTreeMap<u64, Bytes>;

fn value(seed: u8) -> Bytes {
    vec![seed; 40 + usize::from(seed)].into()
}

/// Returns changes that store blobs in the slots of an account. `None` clears a slot.
fn changes(account: Address, puts: &[(u64, Option<Bytes>)]) -> StateChanges {
    let mut change = AccountChange {
        after: Some(AccountState { nonce: 1, balance: U256::ZERO, code_hash: KECCAK_EMPTY }),
        ..AccountChange::default()
    };
    let mut changes = StateChanges::default();
    for (slot, value) in puts {
        let hash = value.as_ref().map_or(B256::ZERO, keccak256);
        change.storage.insert(U256::from(*slot), hash.into());
        changes.content.extend(value.clone().map(|value| (hash, value)));
    }
    changes.accounts.insert(account, change);
    changes
}

/// Returns the blobs that the slots reference after a block.
fn referenced_blobs(storage: &Storage, number: u64) -> Result<Slots, StorageError> {
    let view = storage.view_at(number)?;
    let mut slots = Slots::new();
    for slot in 0..SLOTS {
        let word = view.storage(&CONTRACT_DATABASE_ADDRESS, &U256::from(slot))?;
        if !word.is_zero() {
            slots.insert(slot, view.content(&word.into())?);
        }
    }
    Ok(slots)
}

#[test]
fn references_can_be_paginated_with_any_page_size() {
    /// The number of references per account. It exceeds the number of blobs, so several slots share each blob.
    const REFERENCES: u8 = 12;
    let chain = Chain::with_options(StorageOptions::default());
    let accounts = [THINGS_ADDRESS, CONTRACT_DATABASE_ADDRESS, SEMANTICS_ADDRESS];
    let slot = |account: &Address, name: u8| U256::from_be_bytes(keccak256([&account[..], &[name]].concat()).0);
    let mut all = StateChanges::default();
    for account in &accounts {
        let mut changes = changes(*account, &[]);
        let change = changes.accounts.get_mut(account).unwrap();
        for name in 0..REFERENCES {
            let value = value(name % 5);
            let slot = slot(account, name);
            change.storage.insert(slot, keccak256(&value).into());
            all.content.insert(keccak256(&value), value);
        }
        all.accounts.extend(changes.accounts);
    }
    chain.storage().commit(block(chain.storage(), &all, Vec::new())).unwrap();
    chain.storage().sync().unwrap();
    for (account, page) in accounts.iter().flat_map(|account| [1, 2, 5, 100].map(|page| (account, page))) {
        let mut found = Vec::new();
        let mut from = ContentCursor::default();
        loop {
            let names = chain.storage().content_slots(account, &from, page).unwrap();
            found.extend(names.slots.into_iter().map(|(slot, _)| slot));
            let Some(next) = names.next else { break };
            from = next;
        }
        found.sort_unstable();
        let mut expected: Vec<_> = (0..REFERENCES).map(|name| slot(account, name)).collect();
        expected.sort_unstable();
        assert_eq!(found, expected, "{account}, pages of {page}");
    }
}

/// A chain with a simple model of the blobs that each state references.
struct BlobChain {
    chain: Chain,
    states: Vec<Slots>,
}

impl BlobChain {
    fn new(history: HistoryMode) -> Self {
        let chain = Chain::with_options(StorageOptions { history, ..StorageOptions::default() });
        Self { chain, states: vec![Slots::new()] }
    }

    fn storage(&self) -> &Storage {
        self.chain.storage()
    }

    fn commit(&mut self, puts: &[(u64, Option<Bytes>)]) {
        let changes = changes(CONTRACT_DATABASE_ADDRESS, puts);
        self.storage().commit(block(self.storage(), &changes, Vec::new())).unwrap();
        let mut state = self.states.last().unwrap().clone();
        for (slot, value) in puts {
            match value {
                Some(value) => state.insert(*slot, value.clone()),
                None => state.remove(slot),
            };
        }
        self.states.push(state);
        self.chain.changes.push(changes);
        self.chain.models.push(Model::default());
    }

    /// Asserts that every retained state returns its blobs. The background writer may advance the window concurrently.
    fn assert_readable(&self) {
        let storage = self.storage();
        for (number, state) in (0u64..).zip(&self.states).skip(storage.first_state() as usize) {
            match referenced_blobs(storage, number) {
                Err(StorageError::Pruned { .. }) => assert!(number < storage.first_state(), "block {number}"),
                found => assert_eq!(&found.unwrap(), state, "block {number}"),
            }
        }
    }

    /// Prunes, then asserts that exactly the blobs referenced within the window are stored.
    fn assert_pruned_exactly(&self) {
        self.storage().prune_history(WINDOW).unwrap();
        self.assert_readable();
        let first = self.storage().first_state() as usize;
        let expected: BTreeSet<_> = self.states[first..].iter().flat_map(|state| state.values().cloned()).collect();
        let found = (0..VALUES).map(value).filter(|value| self.storage().content(&keccak256(value)).unwrap().is_some());
        assert_eq!(found.collect::<BTreeSet<_>>(), expected);
        let report = self.storage().check(1, &mut |_| {}).unwrap();
        assert_eq!(report.problems, Vec::<String>::new());
        let bytes: usize = expected.iter().map(|value| value.len()).sum();
        assert_eq!((report.content, report.content_bytes), (expected.len() as u64, bytes as u64));
        assert_eq!(self.storage().check_content().unwrap().bad, Vec::<B256>::new());
    }
}

#[derive(Debug, Clone)]
enum Step {
    Commit(Vec<(u64, Option<u8>)>),
    Sync,
    Reopen,
    Crash,
    Unwind(u64),
    Prune,
    Pause(bool),
}

fn step() -> impl Strategy<Value = Step> {
    let put = (0..SLOTS, prop::option::of(0..VALUES));
    prop_oneof![
        12 => prop::collection::vec(put, 0..3).prop_map(Step::Commit),
        1 => Just(Step::Sync),
        1 => Just(Step::Reopen),
        1 => Just(Step::Crash),
        1 => (0..4u64).prop_map(Step::Unwind),
        1 => Just(Step::Prune),
        2 => any::<bool>().prop_map(Step::Pause),
    ]
}

fn run(history: HistoryMode, steps: Vec<Step>) {
    let mut content = BlobChain::new(history);
    let mut unwritten = 0;
    for step in steps {
        if !matches!(step, Step::Commit(_) | Step::Pause(true) | Step::Crash) {
            content.storage().pause_background_writer(false);
        }
        match step {
            // With the writer paused, a seventeenth commit would block forever.
            Step::Commit(puts) if unwritten < 15 => {
                let puts: Vec<_> = puts.into_iter().map(|(slot, seed)| (slot, seed.map(value))).collect();
                content.commit(&puts);
                unwritten += 1;
                content.assert_readable();
            }
            Step::Commit(_) => {}
            Step::Pause(paused) => content.storage().pause_background_writer(paused),
            Step::Sync => {
                content.storage().sync().unwrap();
                unwritten = 0;
            }
            Step::Reopen => {
                content.chain.open();
                unwritten = 0;
            }
            Step::Crash => {
                // Replayed blocks may be unwritten again, so the count is not reset.
                content.chain.crash();
                content.chain.replay();
                content.assert_readable();
            }
            Step::Unwind(blocks) => {
                let head = content.states.len() as u64 - 1;
                let number = head.saturating_sub(blocks).max(content.storage().first_state());
                content.chain.unwind(number);
                content.states.truncate(number as usize + 1);
                unwritten = 0;
                content.assert_readable();
            }
            Step::Prune => {
                content.assert_pruned_exactly();
                unwritten = 0;
            }
        }
    }
    content.storage().pause_background_writer(false);
    content.storage().sync().unwrap();
    content.assert_pruned_exactly();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    #[test]
    fn long_blob_is_stored_exactly_while_referenced(
        window in any::<bool>(),
        steps in prop::collection::vec(step(), 1..40),
    ) {
        let history = if window { HistoryMode::Window { blocks: WINDOW } } else { HistoryMode::Archive };
        run(history, steps);
    }
}

#[test]
fn unwind_keeps_blob_whose_reference_is_restored() {
    let mut content = BlobChain::new(HistoryMode::Archive);
    content.commit(&[(1, Some(value(1)))]);
    content.commit(&[]);
    // One slot drops the blob while another starts to reference it.
    content.commit(&[(1, None), (0, Some(value(1)))]);
    content.commit(&[]);
    content.storage().prune_history(3).unwrap();
    content.chain.unwind(2);
    content.states.truncate(3);
    content.assert_readable();
}

#[test]
fn shared_blob_is_kept_until_its_last_reference_is_removed() {
    let mut content = BlobChain::new(HistoryMode::Window { blocks: WINDOW });
    content.commit(&[(0, Some(value(1))), (1, Some(value(1)))]);
    content.commit(&[(0, None)]);
    for _ in 0..2 * WINDOW {
        content.commit(&[]);
    }
    content.assert_pruned_exactly();
    assert!(content.storage().content(&keccak256(value(1))).unwrap().is_some());
    content.commit(&[(1, None)]);
    for _ in 0..2 * WINDOW {
        content.commit(&[]);
    }
    content.assert_pruned_exactly();
    assert!(content.storage().content(&keccak256(value(1))).unwrap().is_none());
}

#[test]
fn blob_stored_again_while_being_pruned_is_kept() {
    let mut content = BlobChain::new(HistoryMode::Window { blocks: WINDOW });
    content.commit(&[(0, Some(value(1)))]);
    content.commit(&[(0, None)]);
    content.storage().sync().unwrap();
    // In a single writer batch, the removal's history is pruned and the same blob is stored again.
    content.storage().pause_background_writer(true);
    for _ in 0..WINDOW {
        content.commit(&[]);
    }
    content.commit(&[(2, Some(value(1)))]);
    content.storage().pause_background_writer(false);
    content.storage().sync().unwrap();
    content.assert_pruned_exactly();
    assert!(content.storage().content(&keccak256(value(1))).unwrap().is_some());
}

#[test]
fn unrelated_slot_with_a_blob_hash_is_not_a_reference() {
    let mut content = BlobChain::new(HistoryMode::Window { blocks: WINDOW });
    let hash = U256::from_be_bytes(keccak256(value(1)).0);
    // An unrelated slot holds the blob's hash before the blob is stored, and is cleared afterward.
    let key = |word: U256| {
        let mut changes = changes(CONTRACT_DATABASE_ADDRESS, &[]);
        let change = changes.accounts.get_mut(&CONTRACT_DATABASE_ADDRESS).unwrap();
        change.storage.insert(U256::from(77), word);
        changes
    };
    let commit = |content: &mut BlobChain, changes: StateChanges| {
        content.storage().commit(block(content.storage(), &changes, Vec::new())).unwrap();
        content.states.push(content.states.last().unwrap().clone());
        content.chain.changes.push(changes);
        content.chain.models.push(Model::default());
    };
    commit(&mut content, key(hash));
    content.commit(&[(0, Some(value(1)))]);
    commit(&mut content, key(U256::ZERO));
    for _ in 0..2 * WINDOW {
        content.commit(&[]);
    }
    content.assert_pruned_exactly();
    assert!(content.storage().content(&keccak256(value(1))).unwrap().is_some());
    commit(&mut content, key(hash));
    content.commit(&[(0, None)]);
    for _ in 0..2 * WINDOW {
        content.commit(&[]);
    }
    content.assert_pruned_exactly();
    assert!(content.storage().content(&keccak256(value(1))).unwrap().is_none());
}

#[test]
fn blobs_without_a_precompile_reference_are_not_written() {
    let mut content = BlobChain::new(HistoryMode::Archive);
    let mut changes = changes(Address::repeat_byte(9), &[(0, Some(value(1)))]);
    changes.content.insert(keccak256(value(2)), value(2));
    content.storage().commit(block(content.storage(), &changes, Vec::new())).unwrap();
    content.chain.changes.push(changes);
    content.storage().sync().unwrap();
    let report = content.storage().check(1, &mut |_| {}).unwrap();
    assert_eq!((report.content, report.problems.len()), (0, 0), "{:?}", report.problems);
}

#[test]
fn missing_blobs_are_reported_and_can_be_restored() {
    let mut content = BlobChain::new(HistoryMode::Archive);
    content.commit(&[(0, Some(value(1))), (1, Some(value(2)))]);
    content.commit(&[(1, None)]);
    content.storage().sync().unwrap();
    content.chain.storage = None;
    let hashes = [1, 2].map(|seed| keccak256(value(seed)));
    {
        let path = content.chain.dir.path().join("db");
        let names = DB::list_cf(&Options::default(), &path).unwrap();
        let database = DB::open_cf(&Options::default(), &path, names).unwrap();
        let column = database.cf_handle("content").unwrap();
        database.delete_cf(column, hashes[0]).unwrap();
        let mut forged = value(2).to_vec();
        forged[7] ^= 1;
        database.put_cf(column, hashes[1], forged).unwrap();
    }
    content.chain.open();
    let storage = content.storage();
    let error = storage.latest_view().content(&hashes[0]).unwrap_err();
    assert!(matches!(error, StorageError::MissingContent { hash, number: 2 } if hash == hashes[0]), "{error}");
    assert!(error.is_fatal());
    assert_eq!(storage.content(&hashes[1]).unwrap(), None, "a corrupt blob must not be served");
    assert!(storage.view_at(1).unwrap().content(&hashes[1]).is_err(), "a corrupt blob must not be executed");
    let mut expected = hashes.to_vec();
    expected.sort_unstable();
    assert_eq!(storage.check_content().unwrap().bad, expected, "blobs referenced only by history must be reported too");
    assert_eq!(storage.check(1, &mut |_| {}).unwrap().problems.len(), 2);

    let restored = storage.restore_content(&[value(1), value(2), value(3)]).unwrap();
    assert_eq!(restored, 2, "unreferenced blobs must not be written");
    content.assert_readable();
    assert_eq!(content.storage().check_content().unwrap().bad, Vec::<B256>::new());
    assert_eq!(content.storage().check(1, &mut |_| {}).unwrap().problems, Vec::<String>::new());
}

#[test]
fn scrub_is_incremental_until_a_blob_is_missing() {
    let mut content = BlobChain::new(HistoryMode::Archive);
    let values = [0, 1, 2].map(value);
    content.commit(&[(0, Some(values[0].clone())), (1, Some(values[1].clone())), (2, Some(values[2].clone()))]);
    content.commit(&[(3, Some(values[2].clone()))]);
    content.storage().sync().unwrap();
    let mut hashes = values.clone().map(keccak256);
    hashes.sort_unstable();
    let storage = content.storage();
    // Each blob is charged as one disk page.
    let scrub = |bytes_max: u64| storage.scrub_content(bytes_max).unwrap();
    let all = 120 + 3;
    assert_eq!((scrub(1).records, scrub(u64::MAX).bytes), (3, all), "the first scrub must check all blobs");
    assert_eq!(scrub(2 * 4096).records, 2);
    assert_eq!(scrub(2 * 4096 + 1).records, 1, "only the remaining blob is checked");
    assert_eq!(scrub(2 * 4096 + 1).records, 3);
    assert_eq!(scrub(4096).records, 1);

    // Delete a blob outside the range of the next scrub.
    storage.corrupt_content(&hashes[0], None).unwrap();
    // Unreferenced hashes, as read by calls with state overrides, must not trigger a full scrub.
    for seed in 0..VALUES {
        let unreferenced = keccak256([seed; 7]);
        let error = storage.latest_view().content(&unreferenced).unwrap_err();
        assert!(matches!(error, StorageError::MissingContent { .. }), "{error}");
    }
    assert_eq!(scrub(4096).bad, Vec::<B256>::new());
    let error = storage.latest_view().content(&hashes[0]).unwrap_err();
    assert!(matches!(error, StorageError::MissingContent { .. }), "{error}");
    assert_eq!(scrub(1).bad, [hashes[0]], "a failed read must trigger a full scrub");
    assert_eq!(scrub(1).bad, [hashes[0]], "scrubs must stay full while the blob is missing");
    storage.restore_content(&values).unwrap();
    assert_eq!(scrub(1).records, 3);

    // Corruption within the scrubbed range triggers a full scrub, which finds all bad blobs.
    for hash in [hashes[0], hashes[2]] {
        storage.corrupt_content(&hash, Some(&b"other"[..])).unwrap();
    }
    assert_eq!(scrub(1).bad, [hashes[0], hashes[2]]);
}

#[test]
fn patrol_finds_the_bad_blob_that_a_scrub_has_not_reached() {
    let mut content = BlobChain::new(HistoryMode::Archive);
    let values = [0, 1, 2].map(value);
    content.commit(&[(0, Some(values[0].clone())), (1, Some(values[1].clone())), (2, Some(values[2].clone()))]);
    let mut hashes = values.map(keccak256);
    hashes.sort_unstable();
    let storage = content.storage();
    assert_eq!(storage.scrub_content(1).unwrap().records, 3);
    storage.corrupt_content(&hashes[2], None).unwrap();

    // Each blob is charged as one disk page.
    let (report, next) = storage.patrol_content(B256::ZERO, 2 * 4096).unwrap();
    assert_eq!((report.records, report.bad.len(), next), (2, 0, Some(hashes[2])));
    assert!(storage.scrub_content(1).unwrap().bad.is_empty());

    let (report, next) = storage.patrol_content(hashes[2], 2 * 4096).unwrap();
    assert_eq!((report.bad, next), (vec![hashes[2]], None));
    assert_eq!(storage.scrub_content(1).unwrap().bad, [hashes[2]], "the next scrub must check all blobs");
}

#[test]
fn check_finds_invalid_references_and_orphaned_blobs() {
    let mut content = BlobChain::new(HistoryMode::Archive);
    content.commit(&[(0, Some(value(1)))]);
    content.storage().sync().unwrap();
    content.chain.storage = None;
    {
        let path = content.chain.dir.path().join("db");
        let names = DB::list_cf(&Options::default(), &path).unwrap();
        let database = DB::open_cf(&Options::default(), &path, names).unwrap();
        let mut key = keccak256(value(1)).to_vec();
        key.extend_from_slice(CONTRACT_DATABASE_ADDRESS.as_slice());
        key.extend_from_slice(&U256::from(5).to_be_bytes::<32>());
        database.put_cf(database.cf_handle("content_refs").unwrap(), key, [1]).unwrap();
        database.put_cf(database.cf_handle("content").unwrap(), keccak256(value(2)), value(2)).unwrap();
    }
    content.chain.open();
    let problems = content.storage().check(1, &mut |_| {}).unwrap().problems;
    assert_eq!(problems.len(), 2, "{problems:?}");
    assert!(problems[0].contains("not referenced") && problems[1].contains("another value"), "{problems:?}");
}

/// Returns the size of a column's files, in bytes.
fn file_bytes(storage: &Storage, column: &str) -> u64 {
    storage.flush_and_compact().unwrap();
    storage.stats().unwrap().columns.iter().find(|stats| stats.name == column).unwrap().file_bytes
}

#[test]
fn pruning_reclaims_the_disk_space_of_removed_blobs() {
    const ROWS: u64 = 512;
    const VALUE_BYTES: usize = 8 << 10;
    // The data is incompressible.
    let row = |number: u64| -> Bytes {
        (0..VALUE_BYTES / 32).flat_map(|part| keccak256(((number << 32) | part as u64).to_be_bytes()).0).collect()
    };
    let mut content = BlobChain::new(HistoryMode::Window { blocks: WINDOW });
    for number in 0..ROWS / 16 {
        let puts: Vec<_> = (number * 16..number * 16 + 16).map(|slot| (slot, Some(row(slot)))).collect();
        content.commit(&puts);
    }
    content.storage().sync().unwrap();
    let before = file_bytes(content.storage(), "content");
    let all: Vec<_> = (0..ROWS).map(|slot| (slot, None)).collect();
    content.commit(&all);
    for _ in 0..2 * WINDOW {
        content.commit(&[]);
    }
    content.storage().sync().unwrap();
    let report = content.storage().prune_history(WINDOW).unwrap();
    let after = file_bytes(content.storage(), "content");
    println!("{ROWS} values of {VALUE_BYTES} bytes: {before} bytes of files, {after} after removal and pruning");
    assert!(before >= ROWS * VALUE_BYTES as u64);
    assert!(after < 64 << 10, "{before} bytes became {after}");
    // The background writer has already freed the blobs as the window advanced.
    assert_eq!(report.freed.records, 0, "{report:?}");
    assert_eq!(content.storage().check(1, &mut |_| {}).unwrap().problems, Vec::<String>::new());
}
