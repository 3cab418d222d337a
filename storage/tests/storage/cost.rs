//! Tests that the cost of a block depends on its changes, not on the size of the state.
use crate::chain::{Chain, block};
use alloy_consensus::constants::KECCAK_EMPTY;
use alloy_primitives::{Address, U256};
use pervade_storage::{
    AccountChange, AccountState, HistoryMode, NODE_CACHE_BYTES_DEFAULT, StateChanges, StateView, StorageOptions,
};
use rocksdb::{DB, IteratorMode};

/// The number of accounts that the measured block changes.
const TOUCHED: u64 = 50;
/// The number of accounts added per block while building the state.
const ADDED_PER_BLOCK: u64 = 10_000;

fn changes(accounts: impl Iterator<Item = u64>, nonce: u64) -> StateChanges {
    let mut changes = StateChanges::default();
    for index in accounts {
        let after = AccountState { nonce, balance: U256::from(index), code_hash: KECCAK_EMPTY };
        let change = AccountChange { after: Some(after), ..AccountChange::default() };
        changes.accounts.insert(Address::left_padding_from(&index.to_be_bytes()), change);
    }
    changes
}

/// Counts the reads and writes of a block that changes `TOUCHED` accounts in a state of `accounts`.
fn measure(accounts: u64) -> (u64, u64) {
    let chain = Chain::new(HistoryMode::Archive);
    let storage = chain.storage();
    for first in (0..accounts).step_by(ADDED_PER_BLOCK as usize) {
        let added = changes(first..accounts.min(first + ADDED_PER_BLOCK), 0);
        storage.commit_unsynced(block(storage, &added, Vec::new()), None).unwrap();
    }
    storage.sync().unwrap();
    let (reads, puts) = storage.io_counts();
    let touched = changes((0..TOUCHED).map(|index| index * (accounts / TOUCHED)), 1);
    storage.commit(block(storage, &touched, Vec::new())).unwrap();
    storage.sync().unwrap();
    let (reads_after, puts_after) = storage.io_counts();
    (reads_after - reads, puts_after - puts)
}

#[test]
fn long_reads_and_writes_of_a_block_do_not_grow_with_the_state() {
    let (small_reads, small_puts) = measure(1_000);
    let (large_reads, large_puts) = measure(64_000);
    println!("1,000 accounts: {small_reads} reads, {small_puts} puts; 64,000: {large_reads}, {large_puts}");
    // With 64 times the accounts, paths are 1.5 nodes longer. Each node costs one read and two writes.
    assert!(large_reads <= small_reads + 2 * TOUCHED + 10, "{small_reads} reads grew to {large_reads}");
    assert!(large_puts <= small_puts + 4 * TOUCHED + 10, "{small_puts} puts grew to {large_puts}");
    assert!(large_reads <= 8 * TOUCHED, "{large_reads} reads");
}

/// Creates a chain with the given number of accounts and node cache size.
fn chain_of(accounts: u64, node_cache_bytes: usize) -> Chain {
    let options = StorageOptions { history: HistoryMode::Archive, node_cache_bytes, ..StorageOptions::default() };
    let chain = Chain::with_options(options);
    chain.storage().commit(block(chain.storage(), &changes(0..accounts, 0), Vec::new())).unwrap();
    chain.storage().sync().unwrap();
    chain
}

/// Counts the reads needed to compute the root after changing `TOUCHED` evenly spread accounts.
fn root_reads(chain: &Chain, accounts: u64, nonce: u64) -> u64 {
    let (before, _) = chain.storage().io_counts();
    let touched = changes((0..TOUCHED).map(|index| index * (accounts / TOUCHED)), nonce);
    chain.storage().latest_view().update(&touched).unwrap();
    chain.storage().io_counts().0 - before
}

#[test]
fn long_warm_caches_avoid_all_reads() {
    let mut chain = chain_of(5_000, NODE_CACHE_BYTES_DEFAULT);
    assert_eq!(root_reads(&chain, 5_000, 1), 0, "branches must be cached by earlier blocks, and leaves rebuilt");

    chain.open();
    let first = root_reads(&chain, 5_000, 1);
    assert!(first > 2 * TOUCHED, "the cache must be cold after opening: {first} reads");
    assert_eq!(root_reads(&chain, 5_000, 2), 0, "accounts and nodes that were read must be cached");

    chain.storage().commit(block(chain.storage(), &changes(0..5_000, 1), Vec::new())).unwrap();
    chain.storage().sync().unwrap();
    assert_eq!(root_reads(&chain, 5_000, 3), 0, "a block must replace the cached accounts and nodes");
    chain.storage().unwind(1).unwrap();
    assert!(root_reads(&chain, 5_000, 4) > 2 * TOUCHED, "the nodes of an unwound block must miss");
    assert_eq!(root_reads(&chain, 5_000, 5), TOUCHED, "accounts are cached again only after the next block");
}

#[test]
fn disabled_cache_gives_the_same_root_with_more_reads() {
    let accounts = 1_000;
    let with = chain_of(accounts, NODE_CACHE_BYTES_DEFAULT);
    let without = chain_of(accounts, 0);
    let touched = changes((0..TOUCHED).map(|index| index * (accounts / TOUCHED)), 1);
    let roots = [&with, &without].map(|chain| chain.storage().latest_view().update(&touched).unwrap().state_root);
    assert_eq!(roots[0], roots[1]);
    assert!(root_reads(&without, accounts, 1) > TOUCHED, "only the accounts are cached");
    assert_eq!(root_reads(&without, accounts, 1), root_reads(&without, accounts, 1));
}

#[test]
fn historical_view_does_not_evict_current_nodes() {
    let chain = chain_of(5_000, NODE_CACHE_BYTES_DEFAULT);
    chain.storage().commit(block(chain.storage(), &changes(0..5_000, 1), Vec::new())).unwrap();
    chain.storage().sync().unwrap();
    let past = chain.storage().view_at(1).unwrap();
    for index in 0..TOUCHED {
        past.proof(&Address::left_padding_from(&(index * 100).to_be_bytes()), &[]).unwrap();
    }
    assert_eq!(root_reads(&chain, 5_000, 2), 0);
}

#[test]
fn long_history_of_branches_is_small_and_restores_every_proof() {
    const BLOCKS: u64 = 64;
    let mut chain = chain_of(5_000, NODE_CACHE_BYTES_DEFAULT);
    let touched = |number: u64| number % 3..number % 3 + 4;
    let proofs = |view: StateView| -> Vec<_> {
        let address = |index: u64| Address::left_padding_from(&index.to_be_bytes());
        (0..8).map(|index| view.proof(&address(index), &[]).unwrap().nodes).collect()
    };
    let mut expected = Vec::new();
    for number in 2..2 + BLOCKS {
        expected.push((number - 1, proofs(chain.storage().latest_view())));
        chain.storage().commit(block(chain.storage(), &changes(touched(number), number), Vec::new())).unwrap();
    }
    chain.open();
    for (number, nodes) in &expected {
        assert_eq!(proofs(chain.storage().view_at(*number).unwrap()), *nodes, "block {number}");
    }

    let path = chain.dir.path().join("db");
    let database = DB::open_cf_for_read_only(&crate::reader_options(), path, ["history"], false).unwrap();
    let entries = database.iterator_cf(database.cf_handle("history").unwrap(), IteratorMode::Start);
    let bytes: usize = entries.map(|entry| entry.unwrap().1.len()).sum();
    // In full, the two upper branches on the path of an account would take 1,064 bytes.
    assert!(bytes as u64 <= BLOCKS * 4 * 450, "{bytes} bytes");

    for (number, nodes) in expected.iter().rev().step_by(9) {
        chain.storage().unwind(*number).unwrap();
        assert_eq!(proofs(chain.storage().latest_view()), *nodes, "block {number}");
    }
}

#[test]
fn empty_block_writes_five_records() {
    let chain = Chain::new(HistoryMode::Archive);
    let (_, before) = chain.storage().io_counts();
    chain.storage().commit(block(chain.storage(), &StateChanges::default(), Vec::new())).unwrap();
    chain.storage().sync().unwrap();
    let (_, after) = chain.storage().io_counts();
    assert_eq!(after - before, 5, "header, number, body, head; state");
}

#[test]
fn grouped_blocks_write_current_records_once() {
    let puts = |together: bool| {
        let chain = Chain::new(HistoryMode::Archive);
        let storage = chain.storage();
        storage.pause_background_writer(together);
        for nonce in 1..=8 {
            storage.commit(block(storage, &changes(0..TOUCHED, nonce), Vec::new())).unwrap();
            if !together {
                storage.sync().unwrap();
            }
        }
        storage.pause_background_writer(false);
        storage.sync().unwrap();
        storage.io_counts().1
    };
    let alone = puts(false);
    let together = puts(true);
    // Seven of the eight changes to each account and node only write a history entry.
    assert!(together < alone - 7 * TOUCHED, "{alone} records alone, {together} together");
}
