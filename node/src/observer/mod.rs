//! The observer, which decodes committed blocks into the observation index.
//!
//! ```text
//!   commit ──► heads ┄┄► observer ──► interpret (evm-ext) ──► index (storage) ──► subscribers
//!                          │
//!                          └─ on startup: resumes at the end of the index, or builds a new one
//! ```
//!
//! The observer runs on its own thread and never delays block processing. The index depends only on the blocks, so it
//! is identical on all nodes that keep the same history, regardless of interruptions.
mod thread;

pub use thread::ObserverThread;

use crate::NodeError;
use alloy_primitives::{Address, B256};
use pervade_chainspec::{ChainSpec, params::SEMANTICS_ADDRESS};
use pervade_evm_ext::{
    StoredMapping, binding,
    canonical::{CanonicalContext, binding_topics, bindings_of, interpret_block},
    mapping,
};
use pervade_rpc::ObservedBlock;
use pervade_storage::{LogFilter, Storage, StorageError};
use std::{collections::BTreeMap, sync::Arc};

/// The maximum number of cached mappings. The cache is cleared when it is full. A consortium typically has a few
/// hundred mappings.
const MAPPING_CACHE_MAX: usize = 1_024;
/// The number of blocks requested from the log index at a time while scanning for bindings.
const BINDING_BLOCKS: usize = 1_024;
/// The maximum number of attempts to read a state that is being pruned concurrently.
const READ_ATTEMPTS_MAX: usize = 8;

/// Indexes the observations of a data directory, block by block.
pub struct Observer {
    spec: Arc<ChainSpec>,
    storage: Storage,
    mappings: BTreeMap<B256, StoredMapping>,
}

impl Observer {
    /// Creates an observer. Crash recovery must have completed on `storage`.
    pub fn new(spec: Arc<ChainSpec>, storage: Storage) -> Self {
        Self { spec, storage, mappings: BTreeMap::new() }
    }

    /// Returns whether blocks of this chain can contain observations.
    pub fn is_supported(spec: &ChainSpec) -> bool {
        spec.pervade().is_some()
    }

    /// Creates the index if it does not exist. A new index starts at the oldest available state and includes the
    /// bindings from all earlier blocks.
    ///
    /// # Errors
    /// Returns an error if a block cannot be read or a write fails.
    pub fn prepare(&mut self) -> Result<(), NodeError> {
        if self.storage.next_unindexed_block().is_some() {
            return Ok(());
        }
        self.storage.clear_observations()?;
        // Pruning advances during the long first scan. The short second scan catches up, so that the index starts at a
        // block that is still available.
        let mut first = 1;
        for _ in 0..2 {
            // A snapshot's block has no parent state from which its bindings could be read.
            let oldest = self.storage.first_state().max(self.storage.first_block().saturating_add(1));
            self.bindings_between(first, oldest)?;
            first = oldest;
        }
        self.storage.start_observation_index(first)?;
        tracing::info!(first, "building new observation index");
        Ok(())
    }

    fn bindings_between(&self, mut next: u64, end: u64) -> Result<(), NodeError> {
        let filter = LogFilter { addresses: vec![SEMANTICS_ADDRESS], topics: vec![binding_topics().to_vec()] };
        while next < end {
            let blocks = match self.storage.blocks_with_logs(&filter, next, end - 1, BINDING_BLOCKS) {
                // Bindings from pruned blocks are looked up in the state instead.
                Err(StorageError::BlockPruned { first, .. }) => {
                    next = first;
                    continue;
                }
                blocks => blocks?,
            };
            for number in &blocks {
                match self.storage.receipts(*number) {
                    Ok(Some(receipts)) => self.storage.put_bindings(*number, &bindings_of(&receipts))?,
                    Ok(None) | Err(StorageError::BlockPruned { .. }) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            match blocks.last() {
                Some(last) if blocks.len() == BINDING_BLOCKS => next = last + 1,
                _ => break,
            }
        }
        Ok(())
    }

    /// Indexes the next block, or returns `None` if the index is up to date. [`Self::prepare`] must have been called.
    ///
    /// # Errors
    /// Returns an error if a block cannot be read or a write fails.
    pub fn advance(&mut self) -> Result<Option<ObservedBlock>, NodeError> {
        let Some(number) = self.storage.next_unindexed_block() else { return Ok(None) };
        if number > self.storage.head().number() {
            return Ok(None);
        }
        let block = self.storage.block(number)?.ok_or(StorageError::UnknownBlock { number })?;
        let receipts = self.storage.receipts(number)?.ok_or(StorageError::UnknownBlock { number })?;
        let mut context = ObserverContext { observer: self, number };
        let canonical = interpret_block(&block, &receipts, &mut context)?;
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
        self.storage.put_observations(number, &canonical.records)?;
        metrics::counter!("pervade_observations_total").increment(canonical.records.observations.len() as u64);
        metrics::counter!("pervade_observations_undecodable_total").increment(canonical.failures.len() as u64);
        Ok(Some(ObservedBlock { number, observations: canonical.records.observations }))
    }
}

struct ObserverContext<'a> {
    observer: &'a mut Observer,
    number: u64,
}

impl CanonicalContext for ObserverContext<'_> {
    fn binding(&mut self, contract: &Address, key: &B256) -> Result<Option<B256>, StorageError> {
        match self.observer.storage.binding_at(contract, key, self.number, 0)? {
            // The binding may predate the first stored block, so look it up in the state.
            None if self.observer.storage.first_block() > 0 => self.observer.stored_binding(contract, key, self.number),
            found => Ok(found),
        }
    }

    fn mapping(&mut self, id: &B256) -> Result<Option<StoredMapping>, StorageError> {
        if let Some(known) = self.observer.mappings.get(id) {
            return Ok(Some(known.clone()));
        }
        let found = self.observer.stored_mapping(*id)?;
        if self.observer.mappings.len() >= MAPPING_CACHE_MAX {
            self.observer.mappings.clear();
        }
        if let Some(found) = &found {
            self.observer.mappings.insert(*id, found.clone());
        }
        Ok(found)
    }
}

impl Observer {
    /// Reads a mapping. Mappings are immutable, so the latest state is sufficient.
    fn stored_mapping(&self, id: B256) -> Result<Option<StoredMapping>, StorageError> {
        retry_if_pruned(|| mapping(&self.spec, self.storage.latest_view(), id))
    }

    /// Reads a contract's binding from the state before block `number`, or from the oldest available state if that one
    /// is pruned.
    fn stored_binding(&self, contract: &Address, key: &B256, number: u64) -> Result<Option<B256>, StorageError> {
        retry_if_pruned(|| {
            let view = self.storage.view_at(number.saturating_sub(1).max(self.storage.first_state()))?;
            binding(&self.spec, view, *contract, *key)
        })
    }
}

/// Retries `read` if its state was pruned concurrently.
fn retry_if_pruned<T>(read: impl Fn() -> Result<T, StorageError>) -> Result<T, StorageError> {
    let mut left = READ_ATTEMPTS_MAX;
    loop {
        left -= 1;
        match read() {
            Err(StorageError::Pruned { .. }) if left > 0 => {}
            result => return result,
        }
    }
}
