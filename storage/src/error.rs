//! The error type of this crate.
use crate::{RulesMismatch, columns::Column};
use alloy_primitives::B256;
use pervade_formats::FormatError;
use std::{path::PathBuf, sync::Once};

/// A storage error. [`StorageError::is_fatal`] identifies the errors that must stop the node.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// A RocksDB read, write or sync failed.
    #[error("database: {operation}: {source}{}", recovery_hint(source))]
    Database {
        /// The operation that failed.
        operation: &'static str,
        /// The underlying RocksDB error.
        source: rocksdb::Error,
    },
    /// A stored record cannot be decoded, or two records are inconsistent.
    #[error("corrupt data in {column}: {reason}")]
    Corrupt {
        /// The affected column (RocksDB column family) or file.
        column: &'static str,
        /// The affected record and the problem with it.
        reason: String,
    },
    /// A slot references a blob that is not in the database.
    #[error(
        "the state of block {number} references blob {hash}, which is missing; restart the node with peers that \
         can serve it, or restore the data directory"
    )]
    MissingContent {
        /// The keccak-256 hash of the blob.
        hash: B256,
        /// The block whose state was read.
        number: u64,
    },
    /// An earlier write or sync failed, so all further writes are rejected.
    #[error("storage has stopped: {reason}; fix the cause and restart the node")]
    Stopped {
        /// The first failure.
        reason: String,
    },
    /// The data directory cannot be created, read or written.
    #[error("data directory {path}: {source}")]
    Directory {
        /// The path of the directory or file.
        path: PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// Another process has locked the data directory.
    #[error("data directory {path} is in use by another process; stop it, or choose another directory")]
    DataDirectoryInUse {
        /// The data directory.
        path: PathBuf,
    },
    /// The directory was opened read-only but contains no database.
    #[error("data directory {path} holds no database; start a node or import a chain to create one")]
    NoDatabase {
        /// The data directory.
        path: PathBuf,
    },
    /// The directory belongs to a different chain.
    #[error(
        "data directory {path} belongs to the chain with genesis {found}, not {expected}; \
         choose another directory or the right genesis file"
    )]
    WrongChain {
        /// The data directory.
        path: PathBuf,
        /// The genesis hash of the configured chain.
        expected: B256,
        /// The genesis hash stored in the directory.
        found: B256,
    },
    /// The database has a format that this release cannot use.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The directory was written under rules that this build does not have.
    #[error("the database in {path} {mismatch}")]
    OtherRules {
        /// The data directory.
        path: PathBuf,
        /// The way in which the rules differ.
        mismatch: RulesMismatch,
    },
    /// The state root in the genesis header does not match the genesis accounts.
    #[error("genesis: stateRoot is {expected}, but the root of the accounts in alloc is {computed}")]
    GenesisState {
        /// The root in the header.
        expected: B256,
        /// The root computed from the accounts.
        computed: B256,
    },
    /// The state of this block is outside the history window.
    #[error("state of block {number} is pruned: this node keeps blocks {first} to {last}")]
    Pruned {
        /// The requested block.
        number: u64,
        /// The first block whose state is retained.
        first: u64,
        /// The head block.
        last: u64,
    },
    /// The block was pruned, or precedes the snapshot from which the directory was restored.
    #[error("block {number} is pruned: this node keeps blocks from {first}; query a node that has the full chain")]
    BlockPruned {
        /// The requested block.
        number: u64,
        /// The first retained block after genesis.
        first: u64,
    },
    /// A query of the observation index covers blocks that were pruned, or that precede the node's snapshot.
    #[error(
        "the requested history is pruned: this node has all observations from block {first} or from Unix time \
         {first_time_ms} ms on; start there, pass fromBlock \"earliest\" for all that it retains, or query a node \
         that has the full chain"
    )]
    ObservationsPruned {
        /// The first block whose observations are retained.
        first: u64,
        /// The event time from which all observations are retained, in Unix milliseconds.
        first_time_ms: u64,
    },
    /// A part of a snapshot is missing or does not match the state root.
    #[error("state verification failed: {reason}")]
    InvalidSnapshot {
        /// The check that failed.
        reason: String,
    },
    /// A snapshot cannot be restored because the directory already contains a chain.
    #[error(
        "{path} already contains a chain; choose another data directory, or first move only this subdirectory aside"
    )]
    NotEmpty {
        /// The database directory.
        path: PathBuf,
    },
    /// A snapshot restore was interrupted.
    #[error(
        "{path} contains an incomplete snapshot; rerun the same import to resume it, start the node with \
         --syncmode snap to fetch the rest from peers, or remove this directory"
    )]
    UnfinishedSnapshot {
        /// The database directory.
        path: PathBuf,
    },
    /// The block does not exist.
    #[error("unknown block {number}")]
    UnknownBlock {
        /// The requested block.
        number: u64,
    },
    /// The block to commit is not a child of the head.
    #[error("block {number} with parent {parent} does not follow the head, block {head_number} {head}")]
    NotChildOfHead {
        /// The block's number.
        number: u64,
        /// The block's parent hash.
        parent: B256,
        /// The head's number.
        head_number: u64,
        /// The head's hash.
        head: B256,
    },
    /// The parts of a block are inconsistent with each other or with the stored chain.
    #[error("block {number}: {reason}")]
    Inconsistent {
        /// The block's number.
        number: u64,
        /// A description of the inconsistency.
        reason: String,
    },
    /// The state of a block does not match the state root in its header.
    #[error("block {number}: stateRoot is {expected}, but the computed root is {computed}")]
    StateRoot {
        /// The block's number.
        number: u64,
        /// The root in the header.
        expected: B256,
        /// The root computed from the state.
        computed: B256,
    },
    /// Blocks must be re-executed after a crash before this operation is possible.
    #[error("blocks {first} to {last} must be replayed first")]
    ReplayPending {
        /// The first block to replay.
        first: u64,
        /// The last block to replay.
        last: u64,
    },
    /// The block is not the next one to replay, or no replay is pending.
    #[error("block {number} is not the next to replay")]
    NotReplaying {
        /// The number of the given block.
        number: u64,
    },
    /// A write was attempted on a read-only directory.
    #[error("{operation}: the data directory is open read-only")]
    ReadOnly {
        /// The attempted operation.
        operation: &'static str,
    },
}

/// The advice for a damaged database.
pub(crate) const REPAIR: &str = "stop the node, and move only the \"db\" subdirectory of the data directory away so \
                                 that the node syncs the chain again";

/// Returns the recovery advice for a RocksDB error. RocksDB does not always name the corrupt file itself.
fn recovery_hint(error: &rocksdb::Error) -> String {
    match error.kind() {
        rocksdb::ErrorKind::Corruption => format!("; a database file is corrupt: {REPAIR}"),
        _ => String::new(),
    }
}

impl StorageError {
    /// Returns whether the data directory or its disk can no longer be trusted, in which case the node must stop.
    pub const fn is_fatal(&self) -> bool {
        matches!(
            self,
            Self::Database { .. }
                | Self::Corrupt { .. }
                | Self::MissingContent { .. }
                | Self::Stopped { .. }
                | Self::StateRoot { .. }
        )
    }

    /// Returns the error for a retained block that has no record in a column, and counts it as corruption.
    pub(crate) fn lost_record(column: Column, number: u64) -> Self {
        metrics::counter!("pervade_corrupt_reads_total", "store" => "database").increment(1);
        Self::Corrupt { column: column.name(), reason: format!("the record of block {number} is lost; {REPAIR}") }
    }

    /// Returns a `map_err` closure that wraps a RocksDB error with the failed operation. It counts corruption, because
    /// only the client would see the error of a query.
    pub(crate) fn database(operation: &'static str) -> impl Fn(rocksdb::Error) -> Self {
        static FIRST_CORRUPTION: Once = Once::new();
        move |source: rocksdb::Error| {
            if source.kind() == rocksdb::ErrorKind::Corruption {
                metrics::counter!("pervade_corrupt_reads_total", "store" => "database").increment(1);
                FIRST_CORRUPTION.call_once(|| tracing::error!(error = %source, "a database file is corrupt"));
            }
            Self::Database { operation, source }
        }
    }
}
