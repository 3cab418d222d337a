//! Makes RocksDB verify the checksums of its files, since its Rust binding lacks `VerifyChecksum`.
//!
//! A plain scan skips the partitions of the bloom filters. A lookup that opens a file loads them all, and fails if one
//! is corrupt. A filter's top-level index stays unchecked, because RocksDB does without the filter if that is corrupt.
use crate::{
    StorageError, StorageOptions,
    backend::{Database, ReadPattern},
    columns::{Column, block_cache, database_options},
};
use rocksdb::{BlockBasedOptions, BlockBasedTablePinningTier, ColumnFamilyDescriptor, DB};

/// The lowest limit that RocksDB accepts. It bounds the memory of the pinned partitions.
const OPEN_FILES_MAX: i32 = 20;
/// The size of the block cache, from which no block is read twice.
const CACHE_BYTES: usize = 32 << 20;

/// Opens a read-only database again, so that even the files that RocksDB opens at the start load their filters.
///
/// Returns `None` for a writable database, whose compactions would delete files during the check.
pub(super) fn reopen(database: &Database) -> Result<Option<Database>, StorageError> {
    let Some(rocks) = database.rocks().filter(|_| database.is_read_only()) else { return Ok(None) };
    let cache = block_cache(CACHE_BYTES);
    let columns = Column::ALL.into_iter().map(|column| {
        let mut blocks = BlockBasedOptions::default();
        blocks.set_partition_pinning_tier(BlockBasedTablePinningTier::All);
        Ok(ColumnFamilyDescriptor::new(column.name(), column.options_from(blocks, &cache)?))
    });
    let columns = columns.collect::<Result<Vec<_>, StorageError>>()?;
    let options = database_options(&StorageOptions { open_files_max: OPEN_FILES_MAX, ..StorageOptions::default() });
    let reopened = DB::open_cf_descriptors_read_only(&options, rocks.path(), columns, false);
    Ok(Some(Database::new(reopened.map_err(StorageError::database("open"))?, true)))
}

/// Reads all records of a column, and the filters of the files that this opens.
pub(super) fn verify(database: &Database, column: Column) -> Result<(), StorageError> {
    // Only a read that fills the cache loads filters.
    let mut records = database.records(column, &[], ReadPattern::Lookup)?;
    records.seek(b"");
    while records.item().is_some() {
        records.next();
    }
    records.status().map_err(StorageError::database("scan"))
}
