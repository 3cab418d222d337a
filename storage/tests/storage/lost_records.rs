//! Tests that the lost record of a retained block causes an error. A reader would skip a block that does not exist.
use crate::chain::{block, log, open_in_memory};
use alloy_primitives::Address;
use pervade_storage::{
    Direction, Involvement, MemoryDisk, StateChanges, StateReader, Storage, StorageError, TransactionLocation,
};

const HEAD: u64 = 3;
/// The block whose records the tests delete.
const DAMAGED: u64 = 2;

/// A read of a block, which returns whether it has found anything.
type Read = fn(&Storage, u64) -> Result<bool, StorageError>;

/// Returns a disk whose indexed blocks have one transaction each. Block N has the sender N.
fn disk() -> MemoryDisk {
    let disk = MemoryDisk::default();
    let storage = open_in_memory(&disk);
    for _ in 0..HEAD {
        storage.commit(block(&storage, &StateChanges::default(), vec![vec![log(1, &[2])]])).unwrap();
    }
    assert!(storage.index_accounts().unwrap());
    storage.sync().unwrap();
    disk
}

/// Returns a copy of a disk without the damaged block's record in one column.
fn without_record(disk: &MemoryDisk, column: &str) -> MemoryDisk {
    let mut key = DAMAGED.to_be_bytes().to_vec();
    if matches!(column, "transactions" | "receipts") {
        key.extend(0_u32.to_be_bytes()); // The number of the chunk.
    }
    let damaged = disk.duplicate();
    assert!(damaged.replace_record(column, &key, None).is_some(), "{column}");
    damaged
}

fn first_of(block_number: u64) -> TransactionLocation {
    TransactionLocation { block_number, index: 0 }
}

#[test]
fn lost_record_is_an_error_that_names_the_block_and_the_remedy() {
    let reads: [(&str, Read); 9] = [
        ("headers", |storage, number| Ok(storage.header(number)?.is_some())),
        ("headers", |storage, number| Ok(storage.block_hash(number)?.is_some())),
        ("headers", |storage, number| Ok(storage.latest_view().block_hash(number)?.is_some())),
        ("headers", |storage, number| Ok(storage.total_difficulty(number)?.is_some())),
        ("headers", |storage, number| Ok(storage.block(number)?.is_some())),
        ("bodies", |storage, number| Ok(storage.receipts(number)?.is_some())),
        ("bodies", |storage, number| Ok(storage.transaction_count(number)?.is_some())),
        ("transactions", |storage, number| Ok(storage.transaction(first_of(number))?.is_some())),
        ("receipts", |storage, number| Ok(storage.receipt(first_of(number))?.is_some())),
    ];
    let disk = disk();
    let intact = open_in_memory(&disk);
    for (case, (column, read)) in reads.into_iter().enumerate() {
        assert!(read(&intact, DAMAGED).unwrap(), "case {case}");

        let storage = open_in_memory(&without_record(&disk, column));
        let error = read(&storage, DAMAGED).expect_err(&format!("case {case}")).to_string();
        assert!(error.contains(column) && error.contains(&format!("block {DAMAGED} ")), "case {case}: {error}");
        assert!(error.contains("move only the \"db\" subdirectory"), "case {case}: {error}");
        assert!(read(&storage, DAMAGED - 1).unwrap(), "case {case}");
        assert!(!read(&storage, HEAD + 1).unwrap(), "case {case}");
    }
}

#[test]
fn position_beyond_the_transactions_of_a_block_is_not_a_loss() {
    let storage = open_in_memory(&disk());
    for (block_number, index) in [(0, 0), (DAMAGED, 1), (DAMAGED, u32::MAX)] {
        let location = TransactionLocation { block_number, index };
        assert!(storage.transaction(location).unwrap().is_none(), "{location:?}");
        assert!(storage.receipt(location).unwrap().is_none(), "{location:?}");
    }
}

#[test]
fn search_by_account_fails_at_a_header_that_was_lost_after_indexing() {
    let search = |disk: &MemoryDisk, account: u64| -> Result<Vec<u64>, StorageError> {
        let storage = open_in_memory(disk);
        let wanted = Involvement::Any(Address::with_last_byte(account as u8));
        let mut found = Vec::new();
        for number in storage.blocks_with_account(wanted, 0, Direction::Forward)? {
            found.extend(storage.block(number?)?.map(|block| block.number()));
        }
        Ok(found)
    };
    let disk = disk();
    assert_eq!(search(&disk, DAMAGED).unwrap(), [DAMAGED]);

    let damaged = without_record(&disk, "headers");
    assert!(matches!(search(&damaged, DAMAGED), Err(StorageError::Corrupt { column: "headers", .. })));
    assert_eq!(search(&damaged, HEAD).unwrap(), [HEAD], "the index shows that this account has no part in the block");
}
