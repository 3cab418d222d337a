//! The database columns (RocksDB column families) and their RocksDB options.
use crate::{StorageError, StorageOptions};
use rocksdb::{BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, DBRecoveryMode, LogLevel, Options};

/// The maximum total size of all memtables. It also bounds the memory of an idle node.
const WRITE_BUFFERS_BYTES_MAX: usize = 64 << 20;
/// The minimum total size of all memtables. Smaller buffers would produce tiny files. RocksDB also preallocates this
/// much for each write-ahead log.
const WRITE_BUFFERS_BYTES_MIN: usize = 4 << 20;
/// The memtable size of a write-heavy column.
const WRITE_BUFFER_HOT_BYTES: usize = 16 << 20;
/// The memtable size of the other columns.
const WRITE_BUFFER_COLD_BYTES: usize = 4 << 20;
/// The unit in which a memtable allocates memory. With RocksDB's default of up to 1 MiB, the first units of all columns
/// alone exceed small write buffers, and then nearly every write flushes a tiny file.
const MEMTABLE_ALLOCATION_BYTES: usize = 64 << 10;
/// The number of flushed files at which a write-heavy column is compacted. The files are small and their keys are
/// scattered, so each compaction rewrites the whole next level. RocksDB's default of 4 would do that twice as often.
const HOT_LEVEL_0_FILES: i32 = 8;
/// The maximum size of the write-ahead log. Replaying this much after a crash takes well under a second.
const WAL_BYTES_MAX: u64 = 96 << 20;
/// The manifest preallocation. RocksDB's default of 4 MiB slows down opening on file systems that preallocate by
/// writing zeros.
const MANIFEST_PREALLOCATION_BYTES: usize = 64 << 10;
/// The size from which the manifest is rewritten once it mostly describes deleted files. It grows with every flush and
/// compaction, and RocksDB's default lets it reach 1 GiB.
const MANIFEST_REWRITE_BYTES_MIN: usize = 64 << 10;
/// The maximum number of concurrent flushes and compactions.
const BACKGROUND_JOBS: i32 = 2;
/// The number of threads that open files at startup. RocksDB spawns this many per column, even for empty ones.
const FILE_OPENING_THREADS: i32 = 4;
/// The interval for incremental syncs of new files, so that a commit's sync never waits for a long compaction.
const BYTES_PER_SYNC: u64 = 1 << 20;
/// The number of RocksDB info logs to retain.
const LOG_FILES: usize = 3;
/// The maximum size of a RocksDB info log.
const LOG_FILE_BYTES_MAX: usize = 1 << 20;
/// The size of an index or filter partition, which equals the size of a data block.
const METADATA_BLOCK_BYTES: usize = 4 << 10;
/// The size of a data block in columns whose records have a few bytes each. It is large enough for zstd to pay off.
const SMALL_RECORDS_BLOCK_BYTES: usize = 16 << 10;
/// The number of such records between two keys that are stored in full.
const SMALL_RECORDS_RESTART_INTERVAL: i32 = 64;
/// The bloom filter size, which trades memory against wasted reads for absent keys.
const BLOOM_BITS_PER_KEY: f64 = 10.0;
/// The size of a memtable's bloom filter as a share of the memtable. That is 160 KiB, or 10 bits for 130,000 keys.
const MEMTABLE_BLOOM_SHARE: f64 = 0.01;

/// The level of zstd. RocksDB's default of 3 is slower, and finds little more in hashes and padded words.
const ZSTD_LEVEL: i32 = 1;
/// RocksDB's default for a setting that only zlib reads.
const WINDOW_BITS_DEFAULT: i32 = -14;
/// The option with which a memtable seeks the place of a key from that of the previous key, which suits sorted batches.
/// The `rocksdb` crate has no setter for it.
const INSERT_HINT: &str = "memtable_insert_with_hint_prefix_extractor=capped:0";

/// The estimated entry size that makes the cache adapt to the actual block sizes.
const BLOCK_CHARGE_BYTES_UNKNOWN: usize = 0;

/// A database column. Each variant is documented as `key -> value`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Column {
    /// block -> hash, total difficulty, header
    Headers,
    /// block -> ommers, withdrawals, number of transactions
    Bodies,
    /// block and chunk -> transactions with senders
    Transactions,
    /// block and chunk -> receipts
    Receipts,
    /// block hash -> number
    BlockNumbers,
    /// transaction hash -> block and position
    TransactionLookup,
    /// log address or topic, or account of a transaction, and block -> empty
    LogIndex,
    /// address -> account
    Accounts,
    /// address and slot -> value
    Slots,
    /// code hash -> code
    Code,
    /// hash -> blob
    Content,
    /// hash, address and slot -> flag that the slot references the blob
    ContentRefs,
    /// path -> node
    AccountTrie,
    /// keccak(address) and path -> node
    StorageTrie,
    /// state key and block -> value before that block
    History,
    /// block -> the keys that it added to `history`
    HistoryIndex,
    /// block -> commit certificate
    Certificates,
    /// block -> validator set for the next block, if it differs from this block's set
    ValidatorChanges,
    /// height and hash -> evidence of an equivocation
    Equivocations,
    /// block -> the observations of its messages
    ObservationBlocks,
    /// time bucket, source or subject, time and position -> the observations of one message
    Observations,
    /// epoch, name and block -> empty
    ObservationIndex,
    /// name, and an epoch or time bucket in which it occurs -> empty
    ObservationDirectory,
    /// name or field -> number, and the reverse; instance -> fleet
    ObservationNames,
    /// span of blocks and fleet -> counts, extremes and sums
    ObservationRollups,
    /// contract, event or function, block and log -> mapping
    Bindings,
    /// marker name -> marker value
    Meta,
}

impl Column {
    pub(crate) const ALL: [Self; 27] = [
        Self::Headers,
        Self::Bodies,
        Self::Transactions,
        Self::Receipts,
        Self::BlockNumbers,
        Self::TransactionLookup,
        Self::LogIndex,
        Self::Accounts,
        Self::Slots,
        Self::Code,
        Self::Content,
        Self::ContentRefs,
        Self::AccountTrie,
        Self::StorageTrie,
        Self::History,
        Self::HistoryIndex,
        Self::Certificates,
        Self::ValidatorChanges,
        Self::Equivocations,
        Self::ObservationBlocks,
        Self::Observations,
        Self::ObservationIndex,
        Self::ObservationDirectory,
        Self::ObservationNames,
        Self::ObservationRollups,
        Self::Bindings,
        Self::Meta,
    ];

    /// Returns the name of the column family on disk.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Headers => "headers",
            Self::Bodies => "bodies",
            Self::Transactions => "transactions",
            Self::Receipts => "receipts",
            Self::BlockNumbers => "block_numbers",
            Self::TransactionLookup => "transaction_lookup",
            Self::LogIndex => "log_index",
            Self::Accounts => "accounts",
            Self::Slots => "slots",
            Self::Code => "code",
            Self::Content => "content",
            Self::ContentRefs => "content_refs",
            Self::AccountTrie => "account_trie",
            Self::StorageTrie => "storage_trie",
            Self::History => "history",
            Self::HistoryIndex => "history_index",
            Self::Certificates => "certificates",
            Self::ValidatorChanges => "validator_changes",
            Self::Equivocations => "evidence",
            Self::ObservationBlocks => "observation_blocks",
            Self::Observations => "observations",
            Self::ObservationIndex => "observation_index",
            Self::ObservationDirectory => "observation_directory",
            Self::ObservationNames => "observation_names",
            Self::ObservationRollups => "observation_rollups",
            Self::Bindings => "bindings",
            Self::Meta => "meta",
        }
    }

    /// Returns whether a full block writes thousands of keys, or megabytes, to this column.
    const fn is_hot(self) -> bool {
        !matches!(
            self,
            Self::Headers
                | Self::Bodies
                | Self::BlockNumbers
                | Self::Code
                | Self::Certificates
                | Self::ValidatorChanges
                | Self::Equivocations
                | Self::ObservationBlocks
                | Self::ObservationDirectory
                | Self::ObservationNames
                | Self::ObservationRollups
                | Self::Bindings
                | Self::Meta
        )
    }

    /// Returns the compression type. Columns that mostly hold hashes, addresses or signatures are incompressible, so
    /// they skip compression to save CPU time.
    const fn compression(self) -> DBCompressionType {
        match self {
            Self::BlockNumbers
            | Self::TransactionLookup
            | Self::Accounts
            | Self::ContentRefs
            | Self::AccountTrie
            | Self::StorageTrie
            | Self::Certificates
            | Self::Meta => DBCompressionType::None,
            Self::Headers | Self::Transactions | Self::Receipts | Self::LogIndex | Self::Code | Self::HistoryIndex => {
                DBCompressionType::Zstd
            }
            Self::ObservationBlocks
            | Self::Observations
            | Self::ObservationIndex
            | Self::ObservationDirectory
            | Self::ObservationRollups => DBCompressionType::Zstd,
            _ => DBCompressionType::Snappy,
        }
    }

    /// Returns whether the column needs a bloom filter because it serves point lookups that often miss.
    const fn has_bloom(self) -> bool {
        !matches!(
            self,
            Self::LogIndex
                | Self::History
                | Self::HistoryIndex
                | Self::ValidatorChanges
                | Self::Equivocations
                | Self::ObservationBlocks
                | Self::Observations
                | Self::ObservationIndex
                | Self::ObservationDirectory
                | Self::Bindings
        )
    }

    pub(crate) fn options(self, cache: &Cache) -> Result<Options, StorageError> {
        self.options_from(BlockBasedOptions::default(), cache)
    }

    /// Returns the column's options, with `blocks` as the basis of those for its files.
    pub(crate) fn options_from(self, mut blocks: BlockBasedOptions, cache: &Cache) -> Result<Options, StorageError> {
        blocks.set_block_cache(cache);
        // Charge indexes and filters to the cache, or memory would grow with the data. They are partitioned because
        // those of a large file take megabytes. Unpartitioned, they would be reread in full after each eviction, or
        // might not fit in a cache shard at all.
        blocks.set_cache_index_and_filter_blocks(true);
        blocks.set_cache_index_and_filter_blocks_with_high_priority(true);
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
        blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        blocks.set_partition_filters(true);
        blocks.set_metadata_block_size(METADATA_BLOCK_BYTES);
        blocks.set_pin_top_level_index_and_filter(true);
        if matches!(self, Self::Observations | Self::ObservationIndex | Self::ObservationDirectory) {
            blocks.set_block_size(SMALL_RECORDS_BLOCK_BYTES);
            blocks.set_block_restart_interval(SMALL_RECORDS_RESTART_INTERVAL);
        }
        if self.has_bloom() {
            blocks.set_bloom_filter(BLOOM_BITS_PER_KEY, false);
        }
        let mut options =
            Options::default().get_options_from_string(INSERT_HINT).map_err(StorageError::database("open"))?;
        options.set_block_based_table_factory(&blocks);
        options.set_compression_type(self.compression());
        options.set_compression_options(WINDOW_BITS_DEFAULT, ZSTD_LEVEL, 0, 0);
        options.set_write_buffer_size(if self.is_hot() { WRITE_BUFFER_HOT_BYTES } else { WRITE_BUFFER_COLD_BYTES });
        options.set_arena_block_size(MEMTABLE_ALLOCATION_BYTES);
        // Each new account, slot and transaction is first looked up in vain.
        if matches!(self, Self::Accounts | Self::Slots | Self::TransactionLookup) {
            options.set_memtable_prefix_bloom_ratio(MEMTABLE_BLOOM_SHARE);
            options.set_memtable_whole_key_filtering(true);
        }
        if self.is_hot() {
            options.set_level_zero_file_num_compaction_trigger(HOT_LEVEL_0_FILES);
        }
        Ok(options)
    }
}

/// Creates the block cache that all columns share.
///
/// The HyperClockCache is lock-free and has shards of at least 32 MiB. RocksDB's LRU cache would split the default size
/// into 1 MiB shards.
pub(crate) fn block_cache(bytes: usize) -> Cache {
    Cache::new_hyper_clock_cache(bytes, BLOCK_CHARGE_BYTES_UNKNOWN)
}

/// Returns the database-wide options.
pub(crate) fn database_options(options: &StorageOptions) -> Options {
    let mut database = Options::default();
    database.create_if_missing(true);
    database.create_missing_column_families(true);
    database.set_max_open_files(options.open_files_max);
    database.set_max_file_opening_threads(FILE_OPENING_THREADS);
    // Scale the write buffers with the cache, so that a single setting bounds memory.
    let write_buffers = options.block_cache_bytes.clamp(WRITE_BUFFERS_BYTES_MIN, WRITE_BUFFERS_BYTES_MAX);
    database.set_db_write_buffer_size(write_buffers);
    database.set_max_total_wal_size(WAL_BYTES_MAX);
    database.set_max_background_jobs(BACKGROUND_JOBS);
    database.set_manifest_preallocation_size(MANIFEST_PREALLOCATION_BYTES);
    database.set_max_manifest_file_size(MANIFEST_REWRITE_BYTES_MIN);
    database.set_bytes_per_sync(BYTES_PER_SYNC);
    database.set_paranoid_checks(true);
    // A torn final record is expected after a power loss. Any further loss is detected by comparing the head with the
    // durable-head marker.
    database.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // Columns are flushed one by one, so the loss of an earlier log would leave a hole in some of them, and keep the head.
    database.set_track_and_verify_wals_in_manifest(true);
    database.set_log_level(LogLevel::Warn);
    database.set_keep_log_file_num(LOG_FILES);
    database.set_max_log_file_size(LOG_FILE_BYTES_MAX);
    database.set_stats_dump_period_sec(0);
    database.set_stats_persist_period_sec(0);
    database
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_column_is_listed_once() {
        for (index, column) in Column::ALL.iter().enumerate() {
            assert_eq!(*column as usize, index);
            assert_eq!(Column::ALL.iter().filter(|other| other.name() == column.name()).count(), 1);
        }
    }
}
