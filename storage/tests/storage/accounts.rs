//! Tests the index by account. The fixture's block N has the sender N, and all of its transactions go to account 9.
use crate::chain::{Chain, block, open_in_memory};
use alloy_primitives::{Address, Bytes};
use pervade_storage::{ACCOUNT_INDEX_STEP_MAX, Direction, HistoryMode, Involvement, MemoryDisk, StateChanges, Storage};
use rocksdb::{DB, IteratorMode};

const RECIPIENT: u8 = 9;

/// Commits a block for each number of transactions.
fn commit(storage: &Storage, transactions: &[usize]) {
    for count in transactions {
        storage.commit_unsynced(block(storage, &StateChanges::default(), vec![Vec::new(); *count]), None).unwrap();
    }
}

fn index_all(storage: &Storage) {
    while !storage.index_accounts().unwrap() {}
}

/// Returns the candidates for an account, which must be the same in both directions.
fn candidates(storage: &Storage, account: u8) -> Vec<u64> {
    let wanted = Involvement::Any(Address::with_last_byte(account));
    let search = |from, direction| -> Vec<u64> {
        storage.blocks_with_account(wanted, from, direction).unwrap().map(Result::unwrap).collect()
    };
    let oldest_first = search(0, Direction::Forward);
    assert_eq!(search(u64::MAX, Direction::Backward), Vec::from_iter(oldest_first.iter().rev().copied()));
    oldest_first
}

#[test]
fn index_continues_beyond_an_unreadable_block_and_searches_fail_at_it() {
    // The index reaches block 3 from above, from below, or has ended with it.
    for (column, indexed_blocks) in [("bodies", 0), ("bodies", 1), ("headers", 0), ("headers", 1), ("headers", 3)] {
        for damaged in [None, Some(Bytes::from_static(&[0]))] {
            let case = format!("{column} {damaged:?} after {indexed_blocks} blocks");
            let disk = MemoryDisk::default();
            let storage = open_in_memory(&disk);
            commit(&storage, &vec![1; indexed_blocks]);
            index_all(&storage);
            commit(&storage, &vec![1; 6 - indexed_blocks]);
            storage.sync().unwrap();
            let key = 3_u64.to_be_bytes();
            let intact = disk.replace_record(column, &key, damaged);

            // Without the hash of its last block, the index starts over and meets that block again.
            let storage = open_in_memory(&disk);
            let failed_steps = (0..3).filter(|_| storage.index_accounts().is_err()).count();
            assert!((1..=2).contains(&failed_steps), "{case}");
            let storage = open_in_memory(&disk);
            assert!(storage.index_accounts().unwrap(), "{case}");

            // A search reads each candidate. `None` stands for an error.
            let search = |account: u8, from: u64, direction: Direction| -> Vec<Option<u64>> {
                let wanted = Involvement::Any(Address::with_last_byte(account));
                let numbers = storage.blocks_with_account(wanted, from, direction).unwrap().map(Result::unwrap);
                numbers.map(|number| storage.block(number).ok().map(|block| block.unwrap().number())).collect()
            };
            assert_eq!(search(5, 4, Direction::Forward), [Some(5)], "{case}");
            assert_eq!(search(1, 2, Direction::Backward), [Some(1)], "{case}");
            assert_eq!(search(5, 6, Direction::Backward), [Some(5), None], "{case}");
            assert_eq!(search(1, 0, Direction::Forward), [Some(1), None], "{case}");

            disk.replace_record(column, &key, intact);
            let storage = open_in_memory(&disk);
            assert_eq!(candidates(&storage, 3), [3], "{case}");
            assert_eq!(candidates(&storage, 5), [3, 5], "{case}");
        }
    }
}

#[test]
fn search_skips_only_indexed_blocks() {
    let mut chain = Chain::new(HistoryMode::Archive);
    commit(chain.storage(), &[1, 0, 2, 0]);
    assert_eq!(candidates(chain.storage(), 3), [1, 2, 3, 4]);

    index_all(chain.storage());
    commit(chain.storage(), &[0, 1]);
    assert_eq!(candidates(chain.storage(), 3), [3, 5, 6]);
    chain.open();
    assert_eq!(candidates(chain.storage(), 3), [3, 5, 6], "the index must survive a restart");

    index_all(chain.storage());
    assert_eq!(candidates(chain.storage(), 3), [3]);
    assert_eq!(candidates(chain.storage(), RECIPIENT), [1, 3, 6]);
    assert!(candidates(chain.storage(), 2).is_empty());
}

#[test]
fn step_ends_at_its_limit_and_leaves_older_blocks_as_candidates() {
    for (transactions, expected) in [(ACCOUNT_INDEX_STEP_MAX - 1, vec![2]), (ACCOUNT_INDEX_STEP_MAX, vec![1, 2])] {
        let chain = Chain::new(HistoryMode::Archive);
        commit(chain.storage(), &[0, transactions]);
        assert_eq!(chain.storage().index_accounts().unwrap(), expected.len() == 1);
        assert_eq!(candidates(chain.storage(), RECIPIENT), expected);
    }
}

#[test]
fn index_starts_over_after_its_blocks_are_replaced() {
    let chain = Chain::new(HistoryMode::Archive);
    let storage = chain.storage();
    commit(storage, &[1, 0, 1]);
    index_all(storage);
    assert!(candidates(storage, 2).is_empty());

    storage.unwind(1).unwrap();
    commit(storage, &[1, 0, 0]);
    assert_eq!(candidates(storage, 2), [1, 2, 3, 4]);
    index_all(storage);
    assert_eq!(candidates(storage, 2), [2]);
}

#[test]
fn empty_block_writes_nothing_to_the_index() {
    let chain = Chain::new(HistoryMode::Archive);
    let storage = chain.storage();
    let puts_for = |transactions| {
        commit(storage, &[transactions]);
        storage.sync().unwrap();
        let (_, before) = storage.io_counts();
        index_all(storage);
        storage.io_counts().1 - before
    };
    assert_eq!(puts_for(5), 3, "the sender, the recipient and the marker");
    assert_eq!(puts_for(0), 0);
}

#[test]
fn entries_of_pruned_blocks_are_deleted() {
    let mut chain = Chain::new(HistoryMode::Window { blocks: 1 });
    let storage = chain.storage();
    commit(storage, &[1, 1]);
    commit(storage, &[0; 597]);
    commit(storage, &[1]);
    index_all(storage);
    assert_eq!(candidates(storage, RECIPIENT), [1, 2, 600]);

    // The node keeps the 256 ancestors of its state, which are fewer than half of the blocks.
    storage.sync().unwrap();
    assert_eq!(storage.prune_blocks(1).unwrap(), 600 - 256);
    assert_eq!(candidates(storage, RECIPIENT), [600]);
    index_all(storage);
    chain.storage = None;

    let path = chain.dir.path().join("db");
    let database = DB::open_cf_for_read_only(&crate::reader_options(), path, ["log_index"], false).unwrap();
    let entries = database.iterator_cf(database.cf_handle("log_index").unwrap(), IteratorMode::Start);
    assert_eq!(entries.count(), 2, "the sender and the recipient of block 600");
}
