//! Defines [`Store`], the state that the handle, views and background writer of one data directory share.
use crate::{
    ExecutedBlock, RecoveredBlock, RulesStamp, StorageError, StorageOptions,
    account_index::AccountIndexState,
    backend::Database,
    block_watch::BlockNumberWatch,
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

    pub(crate) fn block_hash(&self, number: u64) -> Result<Option<B256>, StorageError> {
        if let Some(recent) = self.recent.get(number) {
            return Ok(Some(recent.block.hash));
        }
        match self.database.get(Column::Headers, &block_key(number))? {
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
        let record = self.database.get(Column::Headers, &block_key(number))?;
        record.map(|record| Ok(decode_header(&record)?.2)).transpose()
    }
}
