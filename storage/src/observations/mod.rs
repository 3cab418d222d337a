//! The observation index, which stores each block's observations and finds them by subject, source and property.
//!
//! ```text
//!  block, receipts ──(decoded by the node)──► BlockObservations ──put_observations──► one batch per block:
//!                                                        observations        block, ordinal -> record
//!                                                        observation_index   value, block, ordinal
//!                                                        bindings            contract, key, block, log -> mapping
//!                                                        marker "observed"   the next block to index
//! ```
//!
//! - The index is derived from blocks and written after them, without a sync. The write-ahead log is ordered, so after
//!   a crash the index is consistent with an earlier block and resumes from its marker.
//! - Observations are pruned with the state history. Bindings are never pruned, because later blocks need them.
//! - If the marker is absent, there is no index. Any remaining records are left over from an interrupted removal.
mod query;
mod write;

pub use query::{OBSERVATION_STEPS_MAX, ObservationFilter, ObservationPage};
pub(crate) use write::{prune_to, unwind};

use crate::{
    Storage, StorageError, backend::ReadPattern, block_watch::BlockNumberWatch, codec::observation::binding_key,
    columns::Column,
};
use alloy_primitives::{Address, B256, Bytes, U256};
use parking_lot::Mutex;
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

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
}

impl ObservationOrigin {
    /// All variants, indexed by their on-disk tag.
    pub const ALL: [Self; 4] = [Self::Observed, Self::Event, Self::Call, Self::Translation];
}

/// An observation and its provenance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservationRecord {
    /// The mechanism that produced the observation.
    pub origin: ObservationOrigin,
    /// The index of the transaction in the block.
    pub transaction: u32,
    /// The index of the log in the block, or `None` for calls and translations.
    pub log: Option<u32>,
    /// The reporter: a thing ID, or an address padded to 32 bytes.
    pub source: B256,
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
    /// The origin of the time: 0 payload, 1 message, 2 fallback.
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

/// The position of an observation in the chain. Positions are ordered chronologically.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ObservationPosition {
    /// The block number.
    pub block: u64,
    /// The index among the block's observations.
    pub ordinal: u32,
}

/// The in-memory state of the index.
pub(crate) struct ObservationsState {
    /// The next block to index, or zero if there is no index.
    pub(crate) next: BlockNumberWatch,
    /// The first block whose observations are retained.
    pub(crate) first: AtomicU64,
    /// The write lock of the index. It holds the block at which pruning resumes.
    pub(crate) writing: Mutex<u64>,
}

impl ObservationsState {
    pub(crate) fn new(next: Option<u64>, first: Option<u64>) -> Self {
        Self {
            next: BlockNumberWatch::new(next.unwrap_or_default()),
            first: AtomicU64::new(first.unwrap_or_default()),
            writing: Mutex::new(0),
        }
    }
}

impl Storage {
    /// Returns the next block to index, or `None` if there is no index.
    pub fn next_unindexed_block(&self) -> Option<u64> {
        Some(self.store().observations.next.get()).filter(|next| *next > 0)
    }

    /// Returns the first block whose observations are retained.
    pub fn first_indexed_block(&self) -> u64 {
        self.store().observations.first.load(Ordering::SeqCst)
    }

    /// Waits up to `wait_max` for block `number` to be indexed, and returns whether it is.
    pub fn wait_until_indexed(&self, number: u64, wait_max: Duration) -> bool {
        self.store().observations.next.wait_above(number, wait_max)
    }

    /// Waits up to `wait_max` for a block above `number`, and returns whether one exists.
    pub fn wait_for_block_after(&self, number: u64, wait_max: Duration) -> bool {
        self.store().heads.wait_above(number, wait_max)
    }

    /// Returns the mapping bound to a contract's event (by topic 0) or function (by selector) as of the given block and
    /// log index. Both `None` and zero mean that no mapping is bound.
    ///
    /// # Errors
    /// Returns an error if a record cannot be read.
    pub fn binding_at(
        &self,
        contract: &Address,
        key: &B256,
        block: u64,
        log: u32,
    ) -> Result<Option<B256>, StorageError> {
        let at = binding_key(contract, key, block, log);
        let prefix = &at[..Address::len_bytes().saturating_add(B256::len_bytes())];
        let mut records = self.store().database.records(Column::Bindings, prefix, ReadPattern::Lookup)?;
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
