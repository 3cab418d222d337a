//! The observer, which decodes committed blocks into the observation index.
//!
//! ```text
//!   commit ──► heads ┄┄► observer ──► interpret (evm-ext) ──► index (storage) ──► subscribers
//!                          │
//!                          ├─ on startup: resumes at the end of the index, or builds a new one
//!                          └─ while idle: indexes the blocks that were backfilled after a snapshot
//! ```
//!
//! The observer runs on its own thread and never delays block processing. The results depend only on the blocks, so they
//! are identical on all nodes that keep the whole chain, regardless of interruptions. Only a node that lacks early
//! blocks consults the state for the bindings and enrollments that they contained.
mod thread;
mod triggers;

pub use thread::ObserverThread;

use crate::NodeError;
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::{
    ChainSpec, ProtocolVersion,
    params::{SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use pervade_contracts::IThings;
use pervade_evm_ext::{
    MappingCache, StoredMapping, binding,
    canonical::{CanonicalContext, binding_topics, bindings_of, interpret_block, mark_backlogs, replaced_bindings},
    mapping, mapping_bytes, things,
};
use pervade_rpc::ObservedBlock;
use pervade_storage::{
    BlockObservations, Enrollment, LogFilter, ObservationOrigin, ObservationRecord, Receipt, Storage, StorageError,
};
use schnellru::{ByLength, LruMap};
use std::{collections::BTreeMap, mem, ops::Range, sync::Arc};

/// The number of sources whose fleet is cached, at about 80 bytes each. Beyond it, a message can cost one more read.
const FLEET_CACHE_MAX: u32 = 1 << 18;
/// The size of the cache of compiled mappings.
const MAPPING_CACHE_BYTES_MAX: usize = 64 << 20;
/// The number of blocks requested from the log index at a time while scanning for bindings.
const BINDING_BLOCKS: usize = 1_024;
/// The maximum number of attempts to read a state that is being pruned concurrently.
const READ_ATTEMPTS_MAX: usize = 8;
/// The number of records whose memory is kept for the next block, at about 300 bytes each.
const BUFFER_RECORDS_MAX: usize = 1 << 16;

/// Indexes the observations of a data directory, block by block.
pub struct Observer {
    spec: Arc<ChainSpec>,
    storage: Storage,
    mappings: MappingCache<StoredMapping, MAPPING_CACHE_BYTES_MAX>,
    /// The fleet of each source. It cannot change once the source has reported something.
    fleets: LruMap<B256, Option<B256>>,
    /// The blocks whose binding changes [`Self::scan_bindings`] has stored.
    bindings_scanned: Range<u64>,
    /// For each binding that these blocks change, the mapping that it had before them.
    replaced: BTreeMap<(Address, B256), B256>,
    /// An empty vector for the records of the next block.
    buffer: Vec<ObservationRecord>,
}

impl Observer {
    /// Creates an observer. Crash recovery must have completed on `storage`.
    pub fn new(spec: Arc<ChainSpec>, storage: Storage) -> Self {
        Self {
            spec,
            storage,
            mappings: MappingCache::new(),
            fleets: LruMap::new(ByLength::new(FLEET_CACHE_MAX)),
            bindings_scanned: 0..0,
            replaced: BTreeMap::new(),
            buffer: Vec::new(),
        }
    }

    /// Returns whether blocks of this chain can contain observations.
    pub fn is_supported(spec: &ChainSpec) -> bool {
        spec.pervade().is_some()
    }

    /// Creates the index if it does not exist. A new index starts at the first retained block.
    ///
    /// # Errors
    /// Returns an error if a write fails.
    pub fn prepare(&mut self) -> Result<(), NodeError> {
        if self.storage.next_unindexed_block().is_none() {
            self.start_index()?;
        }
        Ok(())
    }

    fn start_index(&mut self) -> Result<(), StorageError> {
        self.storage.clear_observations()?;
        self.bindings_scanned = 0..0;
        self.storage.start_observation_index(self.storage.first_block())?;
        tracing::info!(first = self.storage.first_indexed_block(), "building new observation index");
        Ok(())
    }

    /// Indexes the next block, or returns `None` if the index is up to date. [`Self::prepare`] must have been called.
    ///
    /// # Errors
    /// Returns an error if a block cannot be read or a write fails.
    pub fn advance(&mut self) -> Result<Option<ObservedBlock>, NodeError> {
        loop {
            let next = self.storage.next_unindexed_block();
            let Some(number) = next.filter(|number| *number <= self.storage.head().number()) else { return Ok(None) };
            let records = match self.decode(number) {
                // Pruning waits for the index, but may have passed its first block just before it was created.
                Err(StorageError::BlockPruned { .. }) if number < self.storage.first_block() => {
                    self.start_index()?;
                    continue;
                }
                records => records?,
            };
            self.storage.put_observations(number, &records)?;
            let has_skipped = self.storage.skipped_period(None, number..=number)?.is_some();
            return Ok(Some(ObservedBlock { number, observations: records.observations, has_skipped }));
        }
    }

    /// Keeps the memory of a block that nobody needs anymore for the next one.
    fn recycle(&mut self, block: ObservedBlock) {
        self.buffer = block.observations;
        self.buffer.clear();
        self.buffer.shrink_to(BUFFER_RECORDS_MAX);
    }

    /// Indexes the next block that was backfilled after a snapshot, and returns whether there was one. Call this once
    /// the backfill has ended.
    ///
    /// # Errors
    /// Returns an error if a block cannot be read or a write fails.
    pub fn advance_backfill(&mut self) -> Result<bool, NodeError> {
        let first = self.storage.first_block();
        let Some(number) = self.storage.next_backfilled_block() else { return Ok(false) };
        let records = self.decode(number)?;
        match self.storage.put_backfilled_observations(number, &records) {
            // An agreement has started another backfill, so the indexing starts over at the new first block.
            Err(StorageError::Inconsistent { .. }) if self.storage.first_block() != first => return Ok(true),
            // The sink that needed the blocks is gone.
            Err(StorageError::Inconsistent { .. }) if self.storage.next_backfilled_block().is_none() => {
                return Ok(false);
            }
            result => result?,
        }
        if self.storage.next_backfilled_block().is_none() {
            tracing::info!(blocks = number, "added the backfilled blocks to the observation index");
        }
        Ok(true)
    }

    /// Returns the observations of a block with their fleets, and records its enrollments.
    fn decode(&mut self, number: u64) -> Result<BlockObservations, StorageError> {
        let block = self.storage.block(number)?.ok_or(StorageError::UnknownBlock { number })?;
        let receipts = self.storage.receipts(number)?.ok_or(StorageError::UnknownBlock { number })?;
        let mut canonical = interpret_block(&block, &receipts, &mut ObserverContext { observer: self, number })?;
        // Release 0.4.0 cannot read the mark, and an operator can go back to it until version 4 is active.
        if self.spec.version_of(block.header()) > ProtocolVersion::V3 {
            mark_backlogs(&block.block.body.transactions, &mut canonical.records.observations);
        }
        for failure in &canonical.failures {
            tracing::debug!(
                height = number,
                transaction = failure.transaction,
                log = failure.log,
                mapping = %failure.mapping_id,
                error = %failure.reason,
                "mapping failed to decode bound data"
            );
        }
        let skipped: Vec<_> = canonical.failures.iter().filter(|failure| failure.is_over_budget()).collect();
        if let Some(first) = skipped.first() {
            tracing::warn!(
                height = number,
                count = skipped.len(),
                first_transaction = first.transaction,
                first_mapping = %first.mapping_id,
                "skipped bound logs or calls that take more work to decode than their gas allows"
            );
            metrics::counter!("pervade_observations_over_budget_total").increment(skipped.len() as u64);
            let sources = skipped.iter().map(|failure| failure.source).collect();
            self.storage.put_skipped(number, block.header().timestamp, sources)?;
        }
        triggers::count_problems(&receipts);
        self.storage.put_enrollments(&enrollments_of(&receipts))?;
        let is_same_source = |one: &ObservationRecord, other: &ObservationRecord| {
            (one.origin, one.source) == (other.origin, other.source)
        };
        for records in canonical.records.observations.chunk_by_mut(is_same_source) {
            if records[0].origin == ObservationOrigin::Observed {
                let fleet = self.fleet_of(records[0].source, number)?;
                records.iter_mut().for_each(|record| record.fleet = fleet);
            }
        }
        metrics::counter!("pervade_observations_total").increment(canonical.records.observations.len() as u64);
        metrics::counter!("pervade_observations_undecodable_total").increment(canonical.failures.len() as u64);
        Ok(canonical.records)
    }

    /// Returns whether the index may lack the bindings and enrollments of some blocks before `number`.
    fn follows_gap(&self, number: u64) -> bool {
        self.storage.first_block() > 1 || (2..=number).contains(&self.storage.first_indexed_block())
    }

    fn fleet_of(&mut self, source: B256, number: u64) -> Result<Option<B256>, StorageError> {
        if let Some(known) = self.fleets.get(&source) {
            return Ok(*known);
        }
        let mut fleet = self.storage.fleet_of(&source)?;
        if fleet.is_none() && self.follows_gap(number) {
            // The state forgets a fleet when it is retired, so use the earliest state that has the instance.
            fleet = retry_if_pruned(|| {
                let state = number.max(self.storage.first_state());
                things::fleet_of(&self.spec, self.storage.view_at(state)?, state, source)
            })?;
            // A later reindex may have only states that have forgotten it.
            self.storage.put_enrollments(fleet.map(|fleet| Enrollment { instance: source, fleet }).as_slice())?;
            // If it is already forgotten, a backfill can still bring the enrollment.
            if fleet.is_none() && self.storage.first_state() > number {
                return Ok(None);
            }
        }
        self.fleets.insert(source, fleet);
        Ok(fleet)
    }

    /// Stores the binding changes of the blocks from `first` to `last`, ahead of their observations.
    fn scan_bindings(&mut self, first: u64, last: u64) -> Result<(), StorageError> {
        let filter = LogFilter { addresses: vec![SEMANTICS_ADDRESS], topics: vec![binding_topics().to_vec()] };
        if first <= last && !self.bindings_scanned.contains(&first) {
            self.bindings_scanned = first..first;
            self.replaced.clear();
        }
        while first <= last && self.bindings_scanned.end <= last {
            let blocks = self.storage.blocks_with_logs(&filter, self.bindings_scanned.end, last, BINDING_BLOCKS)?;
            for number in &blocks {
                let receipts = self.storage.receipts(*number)?.ok_or(StorageError::UnknownBlock { number: *number })?;
                self.storage.put_bindings(*number, &bindings_of(&receipts))?;
                for change in replaced_bindings(&receipts) {
                    self.replaced.entry((change.contract, change.key)).or_insert(change.mapping_id);
                }
            }
            self.bindings_scanned.end = blocks.get(BINDING_BLOCKS - 1).unwrap_or(&last) + 1;
        }
        Ok(())
    }

    /// Returns a binding that was made before the first indexed block and is still in effect at block `number`.
    ///
    /// It is read from the oldest state that can show it. If a later block has replaced it before that state, the log
    /// of that change names it.
    fn earlier_binding(&mut self, contract: &Address, key: &B256, number: u64) -> Result<Option<B256>, StorageError> {
        let (state, found) = retry_if_pruned(|| {
            let state = number.saturating_sub(1).max(self.storage.first_state());
            Ok((state, binding(&self.spec, self.storage.view_at(state)?, *contract, *key)?))
        })?;
        if state < number {
            return Ok(found);
        }
        self.scan_bindings(number, state)?;
        Ok(self.replaced.get(&(*contract, *key)).copied().or(found))
    }

    /// Reads a mapping. Mappings are immutable, so the latest state is sufficient.
    fn stored_mapping(&self, id: B256) -> Result<Option<StoredMapping>, StorageError> {
        retry_if_pruned(|| mapping(&self.spec, self.storage.latest_view(), id))
    }
}

fn enrollments_of(receipts: &[Receipt]) -> Vec<Enrollment> {
    let logs = receipts.iter().flat_map(|receipt| &receipt.logs).filter(|log| log.address == THINGS_ADDRESS);
    logs.filter_map(|log| match *log.topics() {
        [kind, instance, fleet] if kind == IThings::Enrolled::SIGNATURE_HASH => Some(Enrollment { instance, fleet }),
        _ => None,
    })
    .collect()
}

struct ObserverContext<'a> {
    observer: &'a mut Observer,
    number: u64,
}

impl CanonicalContext for ObserverContext<'_> {
    fn binding(&mut self, contract: &Address, key: &B256) -> Result<Option<B256>, StorageError> {
        match self.observer.storage.binding_at(contract, key, self.number.saturating_sub(1), u32::MAX)? {
            None if self.observer.follows_gap(self.number) => self.observer.earlier_binding(contract, key, self.number),
            found => Ok(found),
        }
    }

    fn mapping_bytes(&mut self, id: &B256) -> Result<usize, StorageError> {
        retry_if_pruned(|| mapping_bytes(&self.observer.spec, self.observer.storage.latest_view(), *id))
    }

    fn mapping(&mut self, id: &B256) -> Result<Option<StoredMapping>, StorageError> {
        if let Some(known) = self.observer.mappings.get(id) {
            return Ok(Some(known.clone()));
        }
        let found = self.observer.stored_mapping(*id)?;
        if let Some(found) = &found {
            self.observer.mappings.insert(*id, found.clone(), found.mapping.memory_bytes());
        }
        Ok(found)
    }

    fn take_buffer(&mut self) -> Vec<ObservationRecord> {
        mem::take(&mut self.observer.buffer)
    }
}

/// Retries `read` if its state was pruned concurrently.
pub(crate) fn retry_if_pruned<T>(read: impl Fn() -> Result<T, StorageError>) -> Result<T, StorageError> {
    let mut left = READ_ATTEMPTS_MAX;
    loop {
        left -= 1;
        match read() {
            Err(StorageError::Pruned { .. }) if left > 0 => {}
            result => return result,
        }
    }
}
