//! Tests of commit certificates, validator set changes and equivocation evidence.
use crate::chain::{Chain, block, copy_directory};
use alloy_primitives::{Address, Bytes, hex, keccak256};
use pervade_chainspec::{ChainSpec, NetworkParams, ValidatorConfig};
use pervade_storage::{
    EQUIVOCATIONS_PER_HEIGHT_MAX, ExecutedBlock, HistoryMode, RecoveredBlock, StateChanges, Storage, StorageError,
    StorageOptions, ValidatorChange,
};
use std::sync::Arc;

/// Creates a chain whose headers commit to a validator set.
fn with_validators() -> Chain {
    let options = StorageOptions { history: HistoryMode::Archive, ..StorageOptions::default() };
    Chain::with_spec(spec_with_validators(), options)
}

pub fn spec_with_validators() -> ChainSpec {
    let key = hex!("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798");
    let validator = ValidatorConfig { account: Address::with_last_byte(1), public_key: key.into(), power: 1 };
    ChainSpec::from_genesis(ChainSpec::new_network(NetworkParams::new(7, vec![validator])), None).unwrap()
}

fn empty(storage: &Storage) -> ExecutedBlock {
    block(storage, &StateChanges::default(), Vec::new())
}

/// Builds an empty block that makes `set` the validator set of the next block.
pub fn with_next_validators(storage: &Storage, set: &'static [u8]) -> ExecutedBlock {
    let executed = empty(storage);
    let mut block = RecoveredBlock::clone(&executed.block);
    block.block.header.extra_data = keccak256(set).into();
    block.hash = block.block.header.hash_slow();
    ExecutedBlock { block: Arc::new(block), next_validators: Some(Bytes::from_static(set)), ..executed }
}

fn commit_certified(storage: &Storage, certificate: &'static [u8]) {
    storage.commit_certified(empty(storage), &Bytes::from_static(certificate)).unwrap();
}

#[test]
fn certificate_is_stored_with_its_block_and_survives_a_kill() {
    let chain = Chain::new(HistoryMode::Archive);
    let storage = chain.storage();
    assert_eq!(storage.certificate(1).unwrap(), None);
    commit_certified(storage, b"first");
    storage.commit(empty(storage)).unwrap();
    let killed = tempfile::tempdir().unwrap();
    copy_directory(chain.dir.path(), killed.path());
    let reopened = Storage::open(killed.path(), &chain.spec, StorageOptions::default()).unwrap();
    for storage in [storage, &reopened] {
        assert_eq!(storage.head().number(), 2);
        assert_eq!(storage.certificate(1).unwrap(), Some(Bytes::from_static(b"first")));
        assert_eq!(storage.certificate(2).unwrap(), None);
        assert_eq!(storage.certificate(3).unwrap(), None);
    }
}

#[test]
fn validator_changes_are_found_by_block_and_in_order() {
    let chain = with_validators();
    let storage = chain.storage();
    // Every commit method must record the changes.
    storage.commit(empty(storage)).unwrap();
    storage.commit(with_next_validators(storage, b"two")).unwrap();
    storage.commit_certified(empty(storage), &Bytes::from_static(b"c")).unwrap();
    storage.commit_unsynced(with_next_validators(storage, b"four"), None).unwrap();
    storage.commit_unsynced(ExecutedBlock { next_validators: Some(b"four".into()), ..empty(storage) }, None).unwrap();
    let at = |number| storage.last_validator_change(number).unwrap().map(|change| change.number);
    assert_eq!([0, 1, 2, 3, 4, 5, 99].map(at), [None, None, Some(2), Some(2), Some(4), Some(4), Some(4)]);
    let range = |first, last, count_max| -> Vec<u64> {
        let changes = storage.validator_changes(first, last, count_max).unwrap();
        changes.iter().map(|change| change.number).collect()
    };
    assert_eq!(range(0, 99, 10), [2, 4]);
    assert_eq!(range(3, 99, 10), [4]);
    assert_eq!(range(0, 3, 10), [2]);
    assert_eq!(range(0, 99, 1), [2]);
    assert_eq!(&storage.validator_changes(4, 4, 1).unwrap()[0].next_validators[..], b"four");
    storage.sync().unwrap();
    assert_eq!(storage.check(1, &mut |_| {}).unwrap().problems, Vec::<String>::new());
}

#[test]
fn validator_change_requires_the_matching_set() {
    let chain = with_validators();
    let storage = chain.storage();
    for next_validators in [None, Some(Bytes::from_static(b"others"))] {
        let error =
            storage.commit(ExecutedBlock { next_validators, ..with_next_validators(storage, b"these") }).unwrap_err();
        assert!(matches!(error, StorageError::Inconsistent { number: 1, .. }), "{error}");
    }
    assert_eq!(storage.head().number(), 0);
    let plain = Chain::new(HistoryMode::Archive);
    plain.storage().commit(with_next_validators(plain.storage(), b"arbitrary extra data")).unwrap();
    assert_eq!(plain.storage().last_validator_change(1).unwrap(), None, "a chain without validators");
}

#[test]
fn check_finds_validator_changes_that_contradict_headers() {
    let chain = with_validators();
    let storage = chain.storage();
    storage.commit(with_next_validators(storage, b"one")).unwrap();
    storage.commit(with_next_validators(storage, b"two")).unwrap();
    storage.sync().unwrap();
    let change = |number, set: &'static [u8]| ValidatorChange { number, next_validators: set.into() };
    let wrong = [
        (vec![change(1, b"one")], "block 2"),
        (vec![change(1, b"one"), change(2, b"other")], "block 2"),
        (vec![change(0, b"zero"), change(1, b"one"), change(2, b"two")], "block 0"),
    ];
    for (changes, expected) in wrong {
        storage.replace_validator_changes(&changes).unwrap();
        let problems = storage.check(1, &mut |_| {}).unwrap().problems;
        assert!(matches!(problems.as_slice(), [problem] if problem.contains(expected)), "{problems:?}");
    }
    storage.replace_validator_changes(&[change(1, b"one"), change(2, b"two")]).unwrap();
    assert_eq!(storage.check(1, &mut |_| {}).unwrap().problems, Vec::<String>::new());
}

#[test]
fn unwind_removes_certificate_and_validator_change() {
    let chain = with_validators();
    let storage = chain.storage();
    storage.commit(empty(storage)).unwrap();
    storage.commit_certified(with_next_validators(storage, b"v"), &Bytes::from_static(b"c")).unwrap();
    storage.unwind(1).unwrap();
    storage.commit(empty(storage)).unwrap();
    assert_eq!(chain.storage().certificate(2).unwrap(), None);
    assert_eq!(chain.storage().last_validator_change(2).unwrap(), None);
}

#[test]
fn evidence_is_deduplicated_and_limited_per_height() {
    let mut chain = Chain::new(HistoryMode::Archive);
    let storage = chain.storage();
    assert!(storage.add_equivocation(7, b"twice").unwrap());
    assert!(!storage.add_equivocation(7, b"twice").unwrap(), "a duplicate must be ignored");
    assert!(storage.add_equivocation(8, b"twice").unwrap());
    for index in 1..EQUIVOCATIONS_PER_HEIGHT_MAX {
        assert!(storage.add_equivocation(7, format!("{index}").as_bytes()).unwrap(), "{index}");
    }
    assert!(!storage.add_equivocation(7, b"one too many").unwrap());
    chain.open();
    let storage = chain.storage();
    assert_eq!(storage.equivocations(0, usize::MAX).unwrap().len(), EQUIVOCATIONS_PER_HEIGHT_MAX + 1);
    let last = storage.equivocations(8, 10).unwrap();
    assert_eq!((last.len(), last[0].height, &last[0].proof[..]), (1, 8, &b"twice"[..]));
    assert_eq!(storage.equivocations(0, 3).unwrap().len(), 3);
}
