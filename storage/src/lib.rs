//! Persistent storage for one chain: blocks, receipts, flat state, state trie, history and indexes, all in one RocksDB
//! database.
//!
//! ```text
//!  execution                    commit                              background writer
//!  ─────────                    ──────                              ─────────────────
//!  StateView ──reads──► layers ──► database                 one unsynced batch for several blocks:
//!      │                ▲                                     accounts, slots, code, content (flat)
//!      │ update()       │ becomes the newest layer            account_trie, storage_trie
//!      ▼                │                                     history, history_index  (reverse diffs)
//!  StateUpdate ──► ExecutedBlock ──► one synced batch:        marker "state"
//!                                      headers, bodies,              ▲
//!                                      transactions, receipts,       │
//!                                      lookups, log_index,   ────────┘ bounded queue
//!                                      certificates, marker "head"
//! ```
//!
//! A directory can also be initialized from a verifiable snapshot of the state (see [`Restore`]). The observation index
//! and the index by account are stored in the same database, and the node writes each block's entries after the block.
//!
//! # Invariants
//!
//! - A block is durable before it becomes visible. No visible block is lost in a crash or power loss.
//! - All columns share one ordered write-ahead log, so a crash preserves a prefix of the writes. The state is therefore
//!   never ahead of the head. If it is behind, the caller re-executes the [`Storage::blocks_to_replay`].
//! - A directory whose logs or manifest have lost writes from the middle of that order is refused, so no index has holes.
//! - A [`StateView`] is unaffected by later commits, and one is available for every block in the history window.
//! - An update has the same state root as a Merkle Patricia trie built from scratch. Its cost depends on the size of
//!   the update, not of the state: upper branches are cached, leaves are rebuilt from the flat state, and any other
//!   node takes a read of a few kilobytes.
//! - A directory that was written under other rules is refused before any of its files changes. See [`RulesStamp`].
//! - After a write or sync fails, all further writes are rejected. See [`Storage::watch_failure`].
//! - Dropping the last [`Storage`] handle joins the background writer, which is the only thread that this crate owns.
//!
//! # Non-goals
//!
//! This crate does not execute or validate blocks, choose between forks, or use the network. All reads and writes block
//! the calling thread.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![deny(
    clippy::float_arithmetic,
    clippy::arithmetic_side_effects,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic
)]
#![cfg_attr(test, allow(clippy::arithmetic_side_effects, clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod account_index;
mod backend;
mod backfill;
mod batch;
mod block;
mod block_watch;
mod blocks;
mod changes;
mod codec;
mod columns;
mod commit;
mod content;
mod copy;
mod direction;
mod directory;
mod durable_head;
mod error;
mod genesis;
mod group;
mod history;
mod holds;
mod log_index;
mod lru;
mod maintenance;
mod manifest;
mod memory_disk;
mod node_cache;
mod observations;
mod old_blocks;
mod open;
mod options;
mod overlay;
mod proof;
mod read_counts;
mod receipt;
mod recent;
mod records;
mod seal;
mod snapshot;
mod staged;
mod stamp;
mod state_cache;
mod storage;
pub mod trie;
mod unwind;
mod update;
mod view;
mod writer;

pub use account_index::{ACCOUNT_INDEX_STEP_MAX, AccountBlocks, Involvement};
pub use block::{Block, ExecutedBlock, LogFilter, RecoveredBlock, Transaction, TransactionLocation, logs_bloom};
pub use changes::{Account, AccountChange, AccountState, SlotChange, StateChanges, StateReader};
pub use codec::FORMAT;
pub use content::{ContentCursor, ContentSlots, FreedContent};
pub use copy::{copy_database, unless_deleted};
pub use direction::Direction;
pub use error::StorageError;
pub use holds::{BlockHold, Holder};
pub use maintenance::{CheckProgress, CheckReport, CheckStage, ColumnStats, ContentReport, DatabaseStats, PruneReport};
pub use memory_disk::MemoryDisk;
pub use observations::{
    AGGREGATES_MAX, AggregateKey, AggregatePage, AggregateQuery, Aggregator, BindingChange, BlockObservations,
    Enrollment, IndexStatus, IndexedObservation, NumberedObservation, NumberedPage, OBSERVATION_STEPS_MAX,
    ObservationAggregate, ObservationCursor, ObservationFilter, ObservationOrder, ObservationOrigin, ObservationPage,
    ObservationQuery, ObservationRecord, ObservationRow, Omissions, REPEAT_SEARCH_MAX, ROLLUP_CELLS_MAX,
    RetainedHistory, RowPage, SearchedBlocks, Summation,
};
pub use options::{
    BLOCK_CACHE_BYTES_DEFAULT, HISTORY_BLOCKS_DEFAULT, HistoryMode, NODE_CACHE_BYTES_DEFAULT, OPEN_FILES_MAX_DEFAULT,
    StorageOptions,
};
pub use proof::AccountProof;
pub use read_counts::ReadCounts;
pub use receipt::Receipt;
pub use seal::{EQUIVOCATIONS_PER_HEIGHT_MAX, StoredEquivocation, ValidatorChange};
pub use snapshot::{
    CertifiedChange, HeldState, PART_RECORDS_MAX, ReferencedContent, Restore, RestoreStatus, SnapshotHead, StateItem,
    StatePart,
};
pub use staged::{STAGED_BLOCKS_MAX, StagedBlocks};
pub use stamp::{RulesMismatch, RulesStamp};
pub use storage::{SUBSCRIBER_BLOCKS_MAX, Storage};
pub use update::StateUpdate;
pub use view::{ACCOUNT_PREIMAGES_MAX, HashedAccount, HashedSlot, SLOT_PREIMAGES_MAX, StateView};
