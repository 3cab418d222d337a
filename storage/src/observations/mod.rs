//! The observation index, which keeps the observations of all retained blocks and finds them in chain order or by time.
//!
//! The values of one message form a row, in which numbers from a dictionary replace everything that repeats. A row is
//! stored in the record of its block, and again under its source (and its subject, if that differs) in time order.
//!
//! ```text
//!  chain order   name ──directory──► epochs ──observation_index──► blocks ──observation_blocks──► rows
//!  time order    name ──directory──► buckets ──observations──► rows
//! ```
//!
//! The two columns that get a key per message start their keys with the epoch (a range of blocks) or the bucket (a range
//! of event time). Writes therefore fall into a narrow key range, and compactions leave older data alone. The directory
//! lists the epochs and buckets of each name, and is written about twice per device and hour.
//!
//! - The index is derived from blocks and written after them, one batch per block, without a sync. The write-ahead log
//!   is ordered, so after a crash the index is consistent with an earlier block and resumes from its marker.
//! - Observations disappear from queries when their block is pruned, and are deleted once their whole epoch is. The
//!   dictionary and the bindings are never pruned.
//! - The aggregates of fleets come from [`rollups`] wherever those give the same result as the rows.
//! - The index keeps every observation. A query leaves out the [`repeats`] and the invalid ones if its [`Omissions`] say so.
//! - If the marker is absent, there is no index. Any remaining records are left over from an interrupted removal.
mod aggregate;
mod chain_order;
mod dictionary;
mod entries;
mod keys;
mod lag;
mod messages;
mod numbered;
mod query;
mod repeats;
mod retention;
mod rollups;
mod rows;
mod search;
mod skipped;
mod time_order;
mod write;

pub use aggregate::{
    AGGREGATES_MAX, AggregateKey, AggregatePage, AggregateQuery, Aggregator, ObservationAggregate, Summation,
};
pub use lag::IndexStatus;
pub(crate) use messages::for_each_message;
pub use numbered::{NumberedObservation, NumberedPage};
pub use query::{
    IndexedObservation, OBSERVATION_STEPS_MAX, ObservationCursor, ObservationFilter, ObservationOrder, ObservationPage,
    ObservationQuery, Omissions, SearchedBlocks,
};
pub use repeats::REPEAT_SEARCH_MAX;
pub use retention::RetainedHistory;
pub use rollups::ROLLUP_CELLS_MAX;
pub use rows::{ObservationRow, RowPage};
pub(crate) use skipped::SkippedItems;
pub(crate) use write::{COLUMNS, IndexUpdater, prune_all, unwind};

use crate::{
    StorageError,
    backend::{Database, ReadPattern},
    block_watch::BlockNumberWatch,
    codec::{
        RecordCursor, meta,
        observation::{binding_key, fleet_key},
    },
    columns::Column,
    directory::Store,
};
use alloy_primitives::{Address, B256, Bytes, U256};
use dictionary::SharedNames;
use lag::IndexLag;
use parking_lot::Mutex;
use std::{
    ops::Range,
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};
use write::IndexWriter;

/// The mechanism that produced an observation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObservationOrigin {
    /// An `Observed` event of the Semantics precompile, caused by a thing's message or response, or recorded by an
    /// account.
    Observed,
    /// A contract log whose event is bound to a mapping.
    Event,
    /// A transaction that calls a function that is bound to a mapping.
    Call,
    /// A transaction that requested the translation of a payload.
    Translation,
    /// A correction that has decoded a thing's message again. The index never stores such a record.
    Redecoded,
}

impl ObservationOrigin {
    /// The stored variants, indexed by their on-disk tag.
    pub const ALL: [Self; 4] = [Self::Observed, Self::Event, Self::Call, Self::Translation];
}

/// An observation and its provenance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservationRecord {
    /// The mechanism that produced the observation.
    pub origin: ObservationOrigin,
    /// The index of the transaction in the block.
    pub transaction: u32,
    /// The index of the log in the block, or `None` for calls and translations. The values of one message share it.
    pub log: Option<u32>,
    /// The reporter: a thing ID, or an address padded to 32 bytes.
    pub source: B256,
    /// The fleet of the source, if it is an instance.
    pub fleet: Option<B256>,
    /// The strength of the proof behind the value, as an `ISemantics.TrustLevel`.
    pub trust_level: u8,
    /// Whether the gateway could not rule out that the message had already been published.
    pub possible_duplicate: bool,
    /// The ID of the mapping that decoded the value.
    pub mapping_id: B256,
    /// The asset that the observation describes.
    pub subject: B256,
    /// The keccak-256 hash of the property's IRI.
    pub property: B256,
    /// The value type, as an `ISemantics.ValueKind`.
    pub kind: u8,
    /// The numeric value, in two's complement.
    pub number: U256,
    /// The decimal scale: the value is `number * 10^exponent`.
    pub exponent: i8,
    /// The time of the observation, in Unix milliseconds.
    pub time_ms: u64,
    /// The origin of the time: 0 payload, 1 message, 2 fallback, 3 the arrival of a backlog.
    pub time_source: u8,
    /// The unit, as a UCUM code.
    pub unit: String,
    /// The string or bytes value.
    pub data: Bytes,
}

/// A change to the mapping that decodes a contract's events or calls. It takes effect after the log that announced it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BindingChange {
    /// The contract address.
    pub contract: Address,
    /// The event's topic 0, or the function selector followed by 28 zero bytes.
    pub key: B256,
    /// The index in the block of the log that announced the change.
    pub log: u32,
    /// The ID of the new mapping, or zero to remove the binding.
    pub mapping_id: B256,
}

/// The index entries of one block.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BlockObservations {
    /// The observations, in block order.
    pub observations: Vec<ObservationRecord>,
    /// The binding changes, in block order.
    pub bindings: Vec<BindingChange>,
}

/// The membership of an instance in its fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Enrollment {
    /// The name of the instance.
    pub instance: B256,
    /// The name of the fleet.
    pub fleet: B256,
}

/// The in-memory state of the index. See [`crate::codec::meta`] for the markers.
pub(crate) struct ObservationsState {
    /// The next block to index, or zero if there is no index.
    pub(crate) next: BlockNumberWatch,
    /// The block from which the index is complete, except for blocks that were pruned since the last write.
    first: AtomicU64,
    /// The block before which the index lacks the marks of [`repeats`] and of subjects in [`rollups`].
    unmarked: AtomicU64,
    /// The backfilled blocks below `first` that have been indexed so far.
    backfilled: Mutex<Range<u64>>,
    writer: Mutex<IndexWriter>,
    names: SharedNames,
    pub(crate) lag: Mutex<IndexLag>,
}

impl ObservationsState {
    pub(crate) fn load(database: &Database, head: u64) -> Result<Self, StorageError> {
        let marker = |key| match database.get(Column::Meta, key)? {
            Some(record) => meta::decode_u64(&record),
            None => Ok(0),
        };
        Ok(Self {
            next: BlockNumberWatch::new(marker(meta::OBSERVED)?),
            first: AtomicU64::new(marker(meta::FIRST_OBSERVED)?),
            unmarked: AtomicU64::new(repeats::unmarked_blocks(database, marker(meta::OBSERVED)?)?),
            backfilled: Mutex::new(marker(meta::OBSERVED_BACKFILL_START)?..marker(meta::OBSERVED_BACKFILL_END)?),
            writer: Mutex::default(),
            names: SharedNames::default(),
            lag: Mutex::new(IndexLag::new(head, Instant::now())),
        })
    }
}

/// A reader of the extent, the fleets and the bindings of the index. Every query starts from one.
#[derive(Clone, Copy)]
pub(crate) struct ObservationIndex<'a> {
    store: &'a Store,
}

impl<'a> ObservationIndex<'a> {
    pub(crate) fn new(store: &'a Store) -> Self {
        Self { store }
    }

    /// Implements [`crate::Storage::next_unindexed_block`].
    pub(crate) fn next_unindexed_block(&self) -> Option<u64> {
        Some(self.store.observations.next.get()).filter(|next| *next > 0)
    }

    /// Implements [`crate::Storage::first_indexed_block`].
    pub(crate) fn first_indexed_block(&self) -> u64 {
        self.store.observations.first.load(Ordering::SeqCst).max(self.store.first_block()).max(1)
    }

    /// Implements [`crate::Storage::next_backfilled_block`].
    pub(crate) fn next_backfilled_block(&self) -> Option<u64> {
        let store = self.store;
        let first = store.first_block().max(1);
        let has_gap = self.next_unindexed_block().is_some() && first < self.first_indexed_block();
        let done = store.observations.backfilled.lock().clone();
        // A pruning node usually has these blocks for an agreement, which does not read the index.
        let sinks = store.holds.get(crate::Holder::Sinks);
        let is_awaited = sinks.is_some_and(|hold| (first..self.first_indexed_block()).contains(&hold.first));
        let is_wanted = store.options.blocks_kept.is_none() || is_awaited;
        (has_gap && is_wanted).then_some(if done.start == first { done.end } else { first })
    }

    /// Implements [`crate::Storage::fleet_of`].
    pub(crate) fn fleet_of(&self, instance: &B256) -> Result<Option<B256>, StorageError> {
        let record = self.store.database.get(Column::ObservationNames, &fleet_key(instance))?;
        record
            .map(|record| RecordCursor::new(Column::ObservationNames.name(), &record).array().map(B256::new))
            .transpose()
    }

    /// Implements [`crate::Storage::binding_at`].
    pub(crate) fn binding_at(
        &self,
        contract: &Address,
        key: &B256,
        block: u64,
        log: u32,
    ) -> Result<Option<B256>, StorageError> {
        let at = binding_key(contract, key, block, log);
        let prefix = &at[..Address::len_bytes().saturating_add(B256::len_bytes())];
        let mut records = self.store.database.records(Column::Bindings, prefix, ReadPattern::Lookup)?;
        records.seek_for_prev(at);
        let found = match records.item() {
            Some((found, record)) if found.starts_with(prefix) => Some(decode_mapping(record)?),
            _ => None,
        };
        records.status().map_err(StorageError::database("read bindings"))?;
        Ok(found)
    }
}

fn decode_mapping(record: &[u8]) -> Result<B256, StorageError> {
    B256::try_from(record).map_err(|_| StorageError::Corrupt {
        column: Column::Bindings.name(),
        reason: format!("invalid record length {}", record.len()),
    })
}
