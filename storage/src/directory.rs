//! Defines [`Store`], the state that the handle, views and background writer of one data directory share.
use crate::{
    ExecutedBlock, RecoveredBlock, RulesStamp, StorageError, StorageOptions,
    account_index::AccountIndexState,
    backend::Database,
    block_watch::BlockNumberWatch,
    blocks::read_block,
    codec::{
        block::{decode_header, decode_header_prefix},
        key::block_key,
    },
    columns::Column,
    durable_head::DurableHeadMarker,
    holds::RetentionHolds,
    node_cache::NodeCache,
    observations::ObservationsState,
    overlay::Tip,
    recent::RecentBlocks,
    records::Record,
    state_cache::{StateCache, StateId},
    writer::WriteQueue,
};
use alloy_consensus::Header;
use alloy_primitives::{B256, Bytes};
use crossbeam_channel::Sender;
use parking_lot::{Mutex, RwLock};
use schnellru::{ByLength, LruMap};
use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// The maximum number of contracts in the code cache. At the EIP-170 limit of 24 KiB each, they take up to 6 MiB.
const CODES_CACHED_MAX: u32 = 256;

pub(crate) struct Store {
    pub(crate) dir: PathBuf,
    pub(crate) options: StorageOptions,
    pub(crate) genesis_hash: B256,
    /// Whether headers commit to the validator set for the next block.
    pub(crate) has_validators: bool,
    /// The first fully retained block after genesis, or 0 if all are retained. It is raised before blocks are deleted.
    pub(crate) first_block: AtomicU64,
    /// The lock that a backfill and incremental pruning hold until their batch is written. Otherwise the one could delete
    /// the block onto which the other adds, and leave a gap.
    pub(crate) moving_first_block: Mutex<()>,
    pub(crate) database: Database,
    /// The current [`Tip`], which is replaced atomically.
    pub(crate) tip: RwLock<Arc<Tip>>,
    pub(crate) recent: RecentBlocks,
    pub(crate) queue: WriteQueue,
    /// The lock that is held while blocks are committed or unwound.
    pub(crate) committing: Mutex<CommitState>,
    /// The latest block whose state the background writer has started to write. It is raised before the write.
    pub(crate) writing_to: AtomicU64,
    /// The first block whose state can be read. It is raised before history is deleted.
    pub(crate) first_state: AtomicU64,
    pub(crate) holds: RetentionHolds,
    /// A sequence lock that is odd while an unwind is in progress.
    pub(crate) unwinds: AtomicU64,
    pub(crate) codes: Mutex<LruMap<B256, Bytes, ByLength>>,
    pub(crate) nodes: NodeCache,
    pub(crate) values: StateCache,
    /// The head's number, for threads that wait for new blocks.
    pub(crate) heads: BlockNumberWatch,
    pub(crate) accounts: AccountIndexState,
    pub(crate) observations: ObservationsState,
}

/// The state that is guarded by the commit lock.
pub(crate) struct CommitState {
    pub(crate) subscribers: Vec<Sender<ExecutedBlock>>,
    pub(crate) head_marker: DurableHeadMarker,
    pub(crate) rules: RulesStamp,
}

/// The markers that are read when a directory is opened.
pub(crate) struct Markers {
    pub(crate) genesis_hash: B256,
    pub(crate) has_validators: bool,
    pub(crate) rules: RulesStamp,
    /// The latest block whose state is written.
    pub(crate) state: u64,
    pub(crate) first_state: u64,
    /// See [`crate::codec::meta`]. The value is 0 if the marker is absent.
    pub(crate) first_block: u64,
    pub(crate) observations: ObservationsState,
}

impl Store {
    pub(crate) fn new(
        dir: PathBuf,
        options: StorageOptions,
        database: Database,
        markers: Markers,
        tip: Tip,
        head_marker: DurableHeadMarker,
    ) -> Self {
        Self {
            nodes: NodeCache::new(options.node_cache_bytes),
            values: StateCache::new(StateId { number: tip.state_number, root: tip.state_root }),
            heads: BlockNumberWatch::new(tip.head.number()),
            accounts: AccountIndexState::default(),
            observations: markers.observations,
            holds: RetentionHolds::new(options.awaits_archive),
            dir,
            options,
            genesis_hash: markers.genesis_hash,
            has_validators: markers.has_validators,
            first_block: AtomicU64::new(markers.first_block),
            moving_first_block: Mutex::default(),
            database,
            tip: RwLock::new(Arc::new(tip)),
            recent: RecentBlocks::default(),
            queue: WriteQueue::default(),
            committing: Mutex::new(CommitState { subscribers: Vec::new(), head_marker, rules: markers.rules }),
            writing_to: AtomicU64::new(markers.state),
            first_state: AtomicU64::new(markers.first_state),
            unwinds: AtomicU64::new(0),
            codes: Mutex::new(LruMap::new(ByLength::new(CODES_CACHED_MAX))),
        }
    }

    pub(crate) fn tip(&self) -> Arc<Tip> {
        self.tip.read().clone()
    }

    /// Checks that the state of block `number` has not been pruned.
    pub(crate) fn check_state_retained(&self, number: u64) -> Result<(), StorageError> {
        let first = self.first_state.load(Ordering::SeqCst);
        if number >= first {
            return Ok(());
        }
        Err(StorageError::Pruned { number, first, last: self.tip().head.number() })
    }

    pub(crate) fn first_block(&self) -> u64 {
        self.first_block.load(Ordering::SeqCst)
    }

    /// Checks that block `number` has not been pruned. Blocks above the head pass.
    pub(crate) fn check_has_block(&self, number: u64) -> Result<(), StorageError> {
        let first = self.first_block();
        if number == 0 || number >= first { Ok(()) } else { Err(StorageError::BlockPruned { number, first }) }
    }

    /// Replaces an empty or failed read of a block with a pruning error if the block has been pruned. The check follows
    /// the read because pruning can run concurrently.
    pub(crate) fn explain_missing<T>(
        &self,
        number: u64,
        read: Result<Option<T>, StorageError>,
    ) -> Result<Option<T>, StorageError> {
        if !matches!(read, Ok(Some(_))) {
            self.check_has_block(number)?;
        }
        read
    }

    /// Reads something that every retained block has in `column`. Returns `None` only for a block that is not retained.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if the record is lost, and the errors of `read`.
    pub(crate) fn read_retained<T>(
        &self,
        column: Column,
        number: u64,
        read: impl Fn() -> Result<Option<T>, StorageError>,
    ) -> Result<Option<T>, StorageError> {
        if let Some(found) = read()? {
            return Ok(Some(found));
        }

        // A commit or a backfill may have added the block since, and pruning or an unwind can remove it at any time.
        // The record is lost only if the block is retained both before and after a read.
        let is_retained = || self.is_visible(number) && self.check_has_block(number).is_ok();
        let unwinds = self.unwinds.load(Ordering::SeqCst);
        if unwinds % 2 == 1 || !is_retained() {
            return Ok(None);
        }
        let found = read()?;
        if found.is_none() && is_retained() && unwinds == self.unwinds.load(Ordering::SeqCst) {
            return Err(StorageError::lost_record(column, number));
        }
        Ok(found)
    }

    /// Reads a block's record in the column of headers or of bodies, with [`Self::read_retained`].
    pub(crate) fn block_record(&self, column: Column, number: u64) -> Result<Option<Record<'_>>, StorageError> {
        self.read_retained(column, number, || self.database.get(column, &block_key(number)))
    }

    /// Implements [`crate::Storage::block`].
    pub(crate) fn block(&self, number: u64) -> Result<Option<Arc<RecoveredBlock>>, StorageError> {
        if let Some(recent) = self.recent.get(number) {
            return Ok(Some(recent.block.clone()));
        }
        if !self.is_visible(number) {
            return Ok(None);
        }
        let read = self.read_retained(Column::Headers, number, || read_block(&self.database, number));
        Ok(self.explain_missing(number, read)?.map(Arc::new))
    }

    pub(crate) fn block_hash(&self, number: u64) -> Result<Option<B256>, StorageError> {
        if let Some(recent) = self.recent.get(number) {
            return Ok(Some(recent.block.hash));
        }
        match self.block_record(Column::Headers, number)? {
            None => Ok(None),
            Some(record) => Ok(Some(decode_header_prefix(&record)?.0)),
        }
    }

    pub(crate) fn code(&self, code_hash: &B256) -> Result<Bytes, StorageError> {
        if let Some(code) = self.codes.lock().get(code_hash) {
            return Ok(code.clone());
        }
        let record = self.database.get(Column::Code, code_hash.as_slice())?;
        let record = record.ok_or_else(|| StorageError::Corrupt {
            column: Column::Code.name(),
            reason: format!("missing code with hash {code_hash}"),
        })?;
        let code = Bytes::copy_from_slice(&record);
        self.codes.lock().insert(*code_hash, code.clone());
        Ok(code)
    }

    pub(crate) fn head(&self) -> Arc<RecoveredBlock> {
        self.tip.read().head.clone()
    }

    /// Returns whether the block is at or below the head. A commit writes the block before it advances the head.
    pub(crate) fn is_visible(&self, number: u64) -> bool {
        number <= self.tip.read().head.number()
    }

    pub(crate) fn header(&self, number: u64) -> Result<Option<Header>, StorageError> {
        if let Some(recent) = self.recent.get(number) {
            return Ok(Some(recent.block.header().clone()));
        }
        if !self.is_visible(number) {
            return Ok(None);
        }
        let record = self.block_record(Column::Headers, number)?;
        record.map(|record| Ok(decode_header(&record)?.2)).transpose()
    }
}
