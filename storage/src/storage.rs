//! Defines [`Storage`], the handle to a data directory, with all of its methods.
//!
//! The methods are grouped by subject. A larger subject has a type of its own, which borrows the [`Store`] or its
//! database, and to which the methods here delegate.
use crate::{
    AccountBlocks, AggregatePage, AggregateQuery, BindingChange, BlockHold, BlockObservations, CheckProgress,
    CheckReport, ContentCursor, ContentReport, ContentSlots, DatabaseStats, Direction, Enrollment, ExecutedBlock,
    HeldState, HistoryMode, Holder, IndexStatus, Involvement, LogFilter, MemoryDisk, NumberedPage, ObservationFilter,
    ObservationPage, ObservationQuery, PruneReport, Receipt, RecoveredBlock, RetainedHistory, RowPage, StateItem,
    StateView, StorageError, StorageOptions, StoredEquivocation, Transaction, TransactionLocation, ValidatorChange,
    account_index::AccountIndex,
    backfill::Backfill,
    batch::DatabaseBatch,
    blocks::read_receipts,
    codec::{
        block::{decode_header_prefix, decode_location, decode_transaction_count},
        chunk::{CHUNK_ENTRIES, ChunkReader, decode_receipt, decode_transaction},
        key::chunk_key,
        logs::LogEncoding,
        meta::{self, decode_u64},
    },
    columns::Column,
    commit::{check_state, commit, record_durable_head},
    content::ReferenceReader,
    directory::Store,
    log_index::{self, LogIndex},
    maintenance::{ContentScrubber, IntegrityCheck, Pruner},
    observations::{IndexUpdater, ObservationIndex, ObservationRecord, SkippedItems, for_each_message},
    records::Record,
    seal::Seals,
    snapshot::StateExport,
    unwind::Unwinder,
    writer::{BackgroundWriter, BlockPace},
};
use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use crossbeam_channel::{Receiver, bounded};
use pervade_chainspec::ChainSpec;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::RangeInclusive,
    path::Path,
    sync::{Arc, atomic::Ordering},
    thread,
    time::{Duration, Instant},
};

/// The maximum number of blocks by which a subscriber may lag before its channel is closed.
pub const SUBSCRIBER_BLOCKS_MAX: usize = 1024;

/// A handle to an open data directory. Clones share the same database.
///
/// Dropping the last clone writes any unwritten state and joins the background writer. The database closes, and its
/// lock is released, once every [`StateView`] and [`crate::HeldState`] has been dropped as well.
#[derive(Clone)]
pub struct Storage {
    pub(crate) handle: Arc<StorageHandle>,
}

/// The resources that are released when the last [`Storage`] clone is dropped.
pub(crate) struct StorageHandle {
    pub(crate) store: Arc<Store>,
    /// The background writer, or `None` for read-only and in-memory storage.
    writer: Option<BackgroundWriter>,
}

impl Drop for StorageHandle {
    fn drop(&mut self) {
        if self.writer.take().is_some() && self.store.database.failure().is_none() {
            let _ = self.store.database.sync(); // A failure is logged, and the blocks are already durable.
        }
    }
}

impl fmt::Debug for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Storage").field("dir", &self.store().dir).field("head", &self.head().number()).finish()
    }
}

impl Storage {
    /// Opens or creates a data directory.
    ///
    /// A new directory is initialized with the genesis state. An existing one must belong to this chain and have a
    /// supported format. After a crash the state may lag behind the head; see [`Self::blocks_to_replay`].
    ///
    /// # Errors
    /// - [`StorageError::DataDirectoryInUse`] if another process holds the lock.
    /// - [`StorageError::OtherRules`], [`StorageError::WrongChain`], [`StorageError::Format`] or
    ///   [`StorageError::GenesisState`] if the directory or the genesis is incompatible.
    /// - [`StorageError::NoDatabase`] if a directory opened read-only has no database.
    /// - [`StorageError::Corrupt`] if the database is inconsistent or has lost durable blocks.
    /// - [`StorageError::Directory`] or [`StorageError::Database`] for I/O errors.
    pub fn open(dir: &Path, spec: &ChainSpec, options: StorageOptions) -> Result<Self, StorageError> {
        let store = Arc::new(crate::open::open(dir, spec, options)?);
        let writer = match store.options.read_only {
            true => None,
            false => Some(BackgroundWriter::start(store.clone())?),
        };
        Ok(Self { handle: Arc::new(StorageHandle { store, writer }) })
    }

    /// Opens an in-memory disk for simulations, without RocksDB or a background thread.
    ///
    /// State is written by [`Self::write_state`] and [`Self::sync`], and when the queue is full. Dropping the storage
    /// writes nothing, which simulates a crash.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::open`], except for those of the file system.
    pub fn open_in_memory(disk: &MemoryDisk, spec: &ChainSpec, options: StorageOptions) -> Result<Self, StorageError> {
        let store = Arc::new(crate::open::open_in_memory(disk, spec, options)?);
        Ok(Self { handle: Arc::new(StorageHandle { store, writer: None }) })
    }

    /// Runs one step of the background writer on in-memory storage. Returns `false` if there was nothing to write.
    ///
    /// # Errors
    /// Returns a fatal error if the write fails.
    pub fn write_state(&self) -> Result<bool, StorageError> {
        crate::writer::write_oldest(self.store())
    }

    pub(crate) fn store(&self) -> &Arc<Store> {
        &self.handle.store
    }

    /// Returns the latest block.
    pub fn head(&self) -> Arc<RecoveredBlock> {
        self.store().head()
    }

    /// Returns the state at the head, or the latest available state while blocks remain to be replayed.
    pub fn latest_view(&self) -> StateView {
        let tip = self.store().tip();
        let number = tip.state_number;
        let root = tip.state_root;
        StateView::new(self.store().clone(), tip, number, root)
    }

    /// Returns the state after block `number`.
    ///
    /// # Errors
    /// Returns [`StorageError::UnknownBlock`] above the head, [`StorageError::Pruned`] below the history window,
    /// [`StorageError::ReplayPending`] if the block has not been replayed yet, or another error if a record cannot be
    /// read.
    pub fn view_at(&self, number: u64) -> Result<StateView, StorageError> {
        let store = self.store();
        let tip = store.tip();
        if number > tip.head.number() {
            return Err(StorageError::UnknownBlock { number });
        }
        if number > tip.state_number {
            let first = tip.state_number.saturating_add(1);
            let last = tip.head.number();
            return Err(StorageError::ReplayPending { first, last });
        }
        store.check_state_retained(number)?;
        let root = if number == tip.state_number {
            tip.state_root
        } else if let Some(layer) = tip.layer(number) {
            layer.state_root
        } else {
            self.header(number)?.ok_or(StorageError::UnknownBlock { number })?.state_root
        };
        Ok(StateView::new(store.clone(), tip, number, root))
    }

    /// Returns the first block whose state is retained.
    pub fn first_state(&self) -> u64 {
        self.store().first_state.load(Ordering::SeqCst)
    }

    /// Returns the first block after genesis that is retained with its transactions and receipts, or 0 if all are.
    ///
    /// Earlier blocks were pruned (see [`StorageOptions::blocks_kept`](crate::StorageOptions)) or precede the snapshot
    /// from which the directory was restored.
    pub fn first_block(&self) -> u64 {
        self.store().first_block()
    }

    /// Returns the retention policy for historical state.
    pub fn history(&self) -> HistoryMode {
        self.store().options.history
    }

    /// Returns the hash of the genesis block.
    pub fn genesis_hash(&self) -> B256 {
        self.store().genesis_hash
    }

    /// Returns a channel that receives every subsequently committed block, in order.
    ///
    /// The channel closes if the receiver lags by more than [`SUBSCRIBER_BLOCKS_MAX`] blocks. The receiver should then
    /// catch up from storage and subscribe again.
    pub fn subscribe(&self) -> Receiver<ExecutedBlock> {
        let (sender, receiver) = bounded(SUBSCRIBER_BLOCKS_MAX);
        self.store().committing.lock().subscribers.push(sender);
        receiver
    }

    /// Returns the reason if a write or sync has failed, in which case all further writes are rejected.
    pub fn failure(&self) -> Option<String> {
        self.store().database.failure()
    }

    /// Returns a channel that receives the reason when storage fails. The node must then shut down.
    pub fn watch_failure(&self) -> Receiver<String> {
        self.store().database.watch_failure()
    }

    /// Returns the number of reads (point lookups and iterators) and of records written since opening.
    pub fn io_counts(&self) -> (u64, u64) {
        self.store().database.io_counts()
    }

    /// Flushes the memtables and waits for all compactions, so that earlier writes do not distort a benchmark.
    ///
    /// # Errors
    /// Returns [`StorageError::Database`] if RocksDB fails.
    #[doc(hidden)]
    pub fn flush_and_compact(&self) -> Result<(), StorageError> {
        self.store().database.flush_and_compact()
    }

    /// Pauses or resumes the background writer in tests. Dropping the storage while it is paused leaves the state
    /// behind the head, as a crash would.
    #[doc(hidden)]
    pub fn pause_background_writer(&self, paused: bool) {
        self.store().queue.pause(paused);
    }

    /// Waits until all other clones and views have been dropped, and closes the database.
    ///
    /// Returns `false` if one still exists after `timeout`. The database then closes when the last one is dropped.
    pub fn close(self, timeout: Duration) -> bool {
        let mut store = self.handle.store.clone();
        let started = Instant::now();
        drop(self);
        while let Err(shared) = Arc::try_unwrap(store) {
            if started.elapsed() >= timeout {
                return false;
            }
            store = shared;
            thread::sleep(Duration::from_millis(1));
        }
        true
    }
}

/// Writing blocks.
impl Storage {
    /// Makes a decided block durable with one sync, then publishes it as the head.
    ///
    /// The block's parent must be the current head. Its state is written in the background, and the call blocks while
    /// the background writer's queue is full.
    ///
    /// # Errors
    /// [`StorageError::NotChildOfHead`], [`StorageError::Inconsistent`], [`StorageError::StateRoot`] and
    /// [`StorageError::ReplayPending`] are returned before anything is written. [`StorageError::Database`] and
    /// [`StorageError::Stopped`] are fatal.
    pub fn commit(&self, executed: ExecutedBlock) -> Result<(), StorageError> {
        commit(self.store(), &[(executed, None)], true)
    }

    /// Like [`Self::commit`], but atomically stores the block's commit certificate as well.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::commit`].
    pub fn commit_certified(&self, executed: ExecutedBlock, certificate: &Bytes) -> Result<(), StorageError> {
        commit(self.store(), &[(executed, Some(certificate.clone()))], true)
    }

    /// Like [`Self::commit`], but without a sync, for bulk imports. The block is durable after the next [`Self::sync`].
    ///
    /// # Errors
    /// Returns the same errors as [`Self::commit`].
    pub fn commit_unsynced(&self, executed: ExecutedBlock, certificate: Option<&Bytes>) -> Result<(), StorageError> {
        commit(self.store(), &[(executed, certificate.cloned())], false)
    }

    /// Waits until all committed blocks are durable and their state has been written.
    ///
    /// # Errors
    /// Returns [`StorageError::Database`], [`StorageError::Stopped`] or [`StorageError::ReadOnly`].
    pub fn sync(&self) -> Result<(), StorageError> {
        let store = self.store();
        let mut committing = store.committing.lock();
        store.queue.wait_until_empty(store)?;
        store.database.sync()?;
        let head = store.tip().head.clone();
        record_durable_head(store, &mut committing, head.number(), &head.hash)
    }

    /// Returns the first and last block whose state was lost in a crash, or `None` if the state is at the head.
    ///
    /// The caller must execute these blocks in order, starting from `view_at(first - 1)`, and pass each result to
    /// [`Self::replay`].
    pub fn blocks_to_replay(&self) -> Option<(u64, u64)> {
        self.store().tip().to_replay()
    }

    /// Applies the re-executed state of the next block to replay. Its root must match the stored header.
    ///
    /// # Errors
    /// Returns [`StorageError::NotReplaying`] for any other block, and [`StorageError::StateRoot`] if the state differs
    /// from the original execution. The latter is fatal, as are [`StorageError::Database`] and
    /// [`StorageError::Stopped`].
    pub fn replay(&self, executed: ExecutedBlock) -> Result<(), StorageError> {
        let store = self.store();
        let _committing = store.committing.lock();
        if !store.database.is_read_only() {
            store.queue.wait_for_capacity(store, 1, 0)?;
        }
        let tip = store.tip();
        let number = executed.block.number();
        let next = tip.to_replay().map(|(first, _)| first);
        if next != Some(number) || store.block_hash(number)? != Some(executed.block.hash) {
            return Err(StorageError::NotReplaying { number });
        }
        check_state(&executed, &tip)?;
        store.nodes.insert_update(&executed.state);
        store.values.apply(&executed.state);
        *store.tip.write() = Arc::new(store.tip().with_state(tip.head.clone(), executed.state.clone()));
        if !store.database.is_read_only() {
            store.queue.push(executed.state, BlockPace::Busy);
        }
        Ok(())
    }

    /// Durably adds the ancestors of [`Self::first_block`], newest first, with their certificates, validator changes
    /// and index entries.
    ///
    /// The caller must have verified the bodies, receipts and certificates against the headers.
    ///
    /// # Errors
    /// Returns [`StorageError::Inconsistent`] without writing anything if the blocks are not the missing ancestors.
    /// Other errors are fatal.
    pub fn backfill(&self, blocks: &[(ExecutedBlock, Bytes)]) -> Result<(), StorageError> {
        // This comes first, because a commit keeps its lock while it waits for the writer, which may need the next one.
        let encoding = LogEncoding::for_stamp(self.store().committing.lock().rules.last);
        let _moving = self.store().moving_first_block.lock();
        let mut backfill = Backfill::start(self.store(), encoding)?;
        for (executed, certificate) in blocks {
            backfill.push(executed, certificate)?;
        }
        backfill.finish()
    }

    /// Removes the blocks above `number` and reverts their state. Views of removed blocks must not be used afterward.
    ///
    /// # Errors
    /// Returns [`StorageError::UnknownBlock`] above the head, [`StorageError::Pruned`] below the history window, or
    /// [`StorageError::ReplayPending`] after a crash, without changing anything. Other errors are fatal.
    pub fn unwind(&self, number: u64) -> Result<(), StorageError> {
        Unwinder::new(self.store()).unwind_to(number)
    }
}

/// Reading blocks, transactions and receipts.
///
/// A read by number or location never returns `None` for what a retained block must have. A lost record is reported as
/// [`StorageError::Corrupt`], so that no reader of a range takes the block for one that does not exist.
impl Storage {
    /// Returns the number of the canonical block with this hash.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn block_number(&self, hash: &B256) -> Result<Option<u64>, StorageError> {
        let record = self.store().database.get(Column::BlockNumbers, hash.as_slice())?;
        let number = record.map(|record| decode_u64(&record)).transpose()?;
        Ok(number.filter(|number| self.store().is_visible(*number)))
    }

    /// Returns the hash of the canonical block with this number.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn block_hash(&self, number: u64) -> Result<Option<B256>, StorageError> {
        if self.store().is_visible(number) { self.store().block_hash(number) } else { Ok(None) }
    }

    /// Returns a block's header.
    ///
    /// Below [`Self::first_block`], only the recent ancestors of that block and the blocks that changed the validator
    /// set may still have headers.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn header(&self, number: u64) -> Result<Option<Header>, StorageError> {
        self.store().header(number)
    }

    /// Returns the sum of all difficulties up to and including this block.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn total_difficulty(&self, number: u64) -> Result<Option<U256>, StorageError> {
        if let Some(recent) = self.store().recent.get(number) {
            return Ok(Some(recent.total_difficulty));
        }
        if !self.store().is_visible(number) {
            return Ok(None);
        }
        let record = self.store().block_record(Column::Headers, number)?;
        record.map(|record| Ok(decode_header_prefix(&record)?.1)).transpose()
    }

    /// Returns a block with its senders. Recent blocks are served from memory.
    ///
    /// # Errors
    /// Returns [`StorageError::BlockPruned`] for a pruned block, or another error if a record is unreadable or
    /// missing.
    pub fn block(&self, number: u64) -> Result<Option<Arc<RecoveredBlock>>, StorageError> {
        self.store().block(number)
    }

    /// Returns the number and the receipts of each block in `first..=last` that has logs, without reading the database.
    ///
    /// Returns `None` unless all blocks are in memory and retained, or if the blocks of the range and the returned
    /// receipts and logs together number more than `entries_max`.
    pub fn recent_logs(&self, first: u64, last: u64, entries_max: u64) -> Option<Vec<(u64, Arc<Vec<Receipt>>)>> {
        // The genesis block has no logs.
        let first = first.max(1);
        self.store().check_has_block(first).ok()?;
        let blocks = self.store().recent.with_logs(first, last, entries_max)?;
        Some(blocks.iter().map(|recent| (recent.block.number(), recent.receipts.clone())).collect())
    }

    /// Returns all receipts of a block. Recent blocks are served from memory.
    ///
    /// # Errors
    /// Returns [`StorageError::BlockPruned`] for a pruned block, or another error if a record is unreadable or
    /// missing.
    pub fn receipts(&self, number: u64) -> Result<Option<Arc<Vec<Receipt>>>, StorageError> {
        crate::read_counts::count_receipts();
        if let Some(recent) = self.store().recent.get(number) {
            return Ok(Some(recent.receipts.clone()));
        }
        if !self.store().is_visible(number) {
            return Ok(None);
        }
        let read = self.store().read_retained(Column::Bodies, number, || read_receipts(&self.store().database, number));
        Ok(self.store().explain_missing(number, read)?.map(Arc::new))
    }

    /// Returns the number of transactions in a block.
    ///
    /// # Errors
    /// Returns [`StorageError::BlockPruned`] for a pruned block, or another error if the record cannot be read.
    pub fn transaction_count(&self, number: u64) -> Result<Option<u32>, StorageError> {
        if !self.store().is_visible(number) {
            return Ok(None);
        }
        let record = self.store().explain_missing(number, self.store().block_record(Column::Bodies, number))?;
        record.map(|record| decode_transaction_count(&record)).transpose()
    }

    /// Returns the location of the transaction with this hash.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn transaction_location(&self, hash: &B256) -> Result<Option<TransactionLocation>, StorageError> {
        let record = self.store().database.get(Column::TransactionLookup, hash.as_slice())?;
        let location = record.map(|record| decode_location(&record)).transpose()?;
        Ok(location.filter(|location| self.store().is_visible(location.block_number)))
    }

    /// Returns a transaction and its sender. Only the chunk that contains the transaction is read.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn transaction(&self, location: TransactionLocation) -> Result<Option<(Transaction, Address)>, StorageError> {
        if let Some(recent) = self.store().recent.get(location.block_number) {
            let index = usize::try_from(location.index).unwrap_or(usize::MAX);
            let transaction = recent.block.block.body.transactions.get(index).cloned();
            return Ok(transaction.zip(recent.block.senders.get(index).copied()));
        }
        if !self.store().is_visible(location.block_number) {
            return Ok(None);
        }
        let Some(record) = self.chunk(Column::Transactions, location)? else { return Ok(None) };
        let (_, index) = chunk_position(location.index);
        let entries = ChunkReader::transactions(&record)?;
        if index >= entries.len() {
            return Ok(None);
        }
        decode_transaction(entries.entry(index)?).map(Some)
    }

    /// Returns a receipt, followed by the gas used and the number of logs emitted by earlier transactions in its block.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn receipt(&self, location: TransactionLocation) -> Result<Option<(Receipt, u64, u64)>, StorageError> {
        if let Some(recent) = self.store().recent.get(location.block_number) {
            return Ok(recent.receipt(usize::try_from(location.index).unwrap_or(usize::MAX)));
        }
        if !self.store().is_visible(location.block_number) {
            return Ok(None);
        }
        let Some(record) = self.chunk(Column::Receipts, location)? else { return Ok(None) };
        let (_, index) = chunk_position(location.index);
        let (mut gas, mut logs, entries) = ChunkReader::receipts(&record)?;
        if index >= entries.len() {
            return Ok(None);
        }
        for earlier in 0..index {
            let earlier = decode_receipt(entries.entry(earlier)?)?;
            gas = earlier.cumulative_gas_used;
            logs = logs.saturating_add(earlier.logs.len() as u64);
        }
        Ok(Some((decode_receipt(entries.entry(index)?)?, gas, logs)))
    }

    /// Returns the chunk of transactions or receipts for a location, or `None` if the block ends before that chunk.
    fn chunk(&self, column: Column, location: TransactionLocation) -> Result<Option<Record<'_>>, StorageError> {
        let store = self.store();
        let number = location.block_number;
        let (chunk, _) = chunk_position(location.index);
        let read = || store.database.get(column, &chunk_key(number, chunk));
        if let Some(record) = store.explain_missing(number, read())? {
            return Ok(Some(record));
        }
        if self.transaction_count(number)?.is_none_or(|count| location.index >= count) {
            return Ok(None);
        }
        store.explain_missing(number, store.read_retained(column, number, read))
    }
}

/// The log index.
impl Storage {
    /// Returns up to `limit` blocks in `first..=last` that may contain a matching log, in ascending order.
    ///
    /// Only the index is read. A returned block has a matching log for each criterion, but not necessarily a single log
    /// that matches all of them.
    ///
    /// # Errors
    /// Returns [`StorageError::BlockPruned`] if the range includes pruned blocks, or another error if the index cannot
    /// be read.
    pub fn blocks_with_logs(
        &self,
        filter: &LogFilter,
        first: u64,
        last: u64,
        limit: usize,
    ) -> Result<Vec<u64>, StorageError> {
        let (blocks, _) = LogIndex::new(self.store()).oldest_blocks(filter, first, last, limit, usize::MAX)?;
        Ok(blocks)
    }

    /// Like [`Self::blocks_with_logs`], but with a limit on its work, whatever the size of the range.
    ///
    /// If the search reaches that limit, the second value is the block at which to resume it.
    ///
    /// # Errors
    /// Returns the errors of that function.
    pub fn oldest_blocks_with_logs(
        &self,
        filter: &LogFilter,
        first: u64,
        last: u64,
        limit: usize,
    ) -> Result<(Vec<u64>, Option<u64>), StorageError> {
        LogIndex::new(self.store()).oldest_blocks(filter, first, last, limit, crate::log_index::LOOKUPS_MAX)
    }

    /// Like [`Self::oldest_blocks_with_logs`], but in descending order and ignoring pruned blocks.
    ///
    /// # Errors
    /// Returns an error if the index cannot be read.
    pub fn newest_blocks_with_logs(
        &self,
        filter: &LogFilter,
        first: u64,
        last: u64,
        limit: usize,
    ) -> Result<(Vec<u64>, Option<u64>), StorageError> {
        LogIndex::new(self.store()).newest_blocks(filter, first, last, limit)
    }

    /// Removes a block from the index, for tests of code that must not trust it.
    ///
    /// # Errors
    /// Returns an error if the write fails.
    #[doc(hidden)]
    pub fn corrupt_log_index(&self, number: u64) -> Result<(), StorageError> {
        let database = &self.store().database;
        let mut batch = DatabaseBatch::default();
        for key in log_index::keys(&self.receipts(number)?.unwrap_or_default()) {
            batch.delete(Column::LogIndex, &key.at(number))?;
        }
        database.write(batch, false)
    }
}

/// The index by account.
impl Storage {
    /// Returns the retained blocks from `from` on that can have a transaction in which an account has a part. Those are
    /// the blocks that the index lists, and all that it does not cover yet or could not read. The caller reads each
    /// with [`Self::block`], which fails for a damaged one.
    ///
    /// # Errors
    /// Returns an error if the database cannot be read.
    pub fn blocks_with_account(
        &self,
        wanted: Involvement,
        from: u64,
        direction: Direction,
    ) -> Result<AccountBlocks<'_>, StorageError> {
        AccountIndex::new(self.store()).search(wanted, from, direction)
    }

    /// Does a bounded part of the work that the index by account needs, and returns whether none is left. It must not
    /// run during [`Self::unwind`].
    ///
    /// # Errors
    /// Returns an error if a block cannot be read or has just been pruned, or if the write fails. The next call
    /// continues beyond an unreadable block.
    pub fn index_accounts(&self) -> Result<bool, StorageError> {
        AccountIndex::new(self.store()).advance()
    }
}

/// Commit certificates, validator set changes and equivocation evidence.
impl Storage {
    /// Returns the commit certificate of a block, or `None` if the block is unknown or was stored without one.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn certificate(&self, number: u64) -> Result<Option<Bytes>, StorageError> {
        Seals::new(self.store()).certificate(number)
    }

    /// Returns the last validator set change at or before block `number`, or `None` if the genesis set still applies.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn last_validator_change(&self, number: u64) -> Result<Option<ValidatorChange>, StorageError> {
        Seals::new(self.store()).last_validator_change(number)
    }

    /// Returns up to `count_max` validator set changes in blocks `first..=last`, in ascending order.
    ///
    /// # Errors
    /// Returns an error if a record cannot be read.
    pub fn validator_changes(
        &self,
        first: u64,
        last: u64,
        count_max: usize,
    ) -> Result<Vec<ValidatorChange>, StorageError> {
        Seals::new(self.store()).validator_changes(first, last, count_max)
    }

    /// Durably replaces all validator set changes, to repair records that do not match their blocks.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::commit`].
    pub fn replace_validator_changes(&self, changes: &[ValidatorChange]) -> Result<(), StorageError> {
        Seals::new(self.store()).replace_validator_changes(changes)
    }

    /// Durably stores evidence. Returns `false` if it is a duplicate or its height already has
    /// [`crate::EQUIVOCATIONS_PER_HEIGHT_MAX`] entries.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::commit`].
    pub fn add_equivocation(&self, height: u64, proof: &[u8]) -> Result<bool, StorageError> {
        Seals::new(self.store()).add_equivocation(height, proof)
    }

    /// Returns up to `count_max` equivocations at or above height `first`, in ascending order.
    ///
    /// # Errors
    /// Returns an error if a record cannot be read.
    pub fn equivocations(&self, first: u64, count_max: usize) -> Result<Vec<StoredEquivocation>, StorageError> {
        Seals::new(self.store()).equivocations(first, count_max)
    }
}

/// The extent and the condition of the observation index, with its fleets and bindings.
impl Storage {
    /// Returns the next block to index, or `None` if there is no index.
    pub fn next_unindexed_block(&self) -> Option<u64> {
        ObservationIndex::new(self.store()).next_unindexed_block()
    }

    /// Returns the first block whose observations are retained, which is at least 1.
    pub fn first_indexed_block(&self) -> u64 {
        ObservationIndex::new(self.store()).first_indexed_block()
    }

    /// Returns the next block to index among those that were backfilled below [`Self::first_indexed_block`]. They are
    /// indexed in ascending order, because each needs the bindings from the earlier ones. A further backfill therefore
    /// starts the work over.
    pub fn next_backfilled_block(&self) -> Option<u64> {
        ObservationIndex::new(self.store()).next_backfilled_block()
    }

    /// Returns the fleet of an instance, if [`Self::put_enrollments`] has recorded it.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn fleet_of(&self, instance: &B256) -> Result<Option<B256>, StorageError> {
        ObservationIndex::new(self.store()).fleet_of(instance)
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
        ObservationIndex::new(self.store()).binding_at(contract, key, block, log)
    }

    /// Returns the condition of the observation index. An index that does not exist lacks all blocks.
    pub fn index_status(&self) -> IndexStatus {
        let next_unindexed = self.next_unindexed_block().unwrap_or(1);
        self.store().observations.lag.lock().status(next_unindexed, Instant::now())
    }

    /// Records that indexing has failed.
    pub fn set_index_stopped(&self) {
        self.store().observations.lag.lock().on_stopped();
    }
}

/// Querying the observation index.
impl Storage {
    /// Returns a page of the observations that match a query.
    ///
    /// # Errors
    /// Returns [`StorageError::ObservationsPruned`] if pruned blocks could contain a match, or another error if a record
    /// cannot be read.
    pub fn observations(&self, query: &ObservationQuery) -> Result<ObservationPage, StorageError> {
        ObservationPage::read(ObservationIndex::new(self.store()), query)
    }

    /// Like [`Self::observations`], but groups the matches into rows, and ends a page only between two rows.
    ///
    /// # Errors
    /// See [`Self::observations`].
    pub fn observation_rows(&self, query: &ObservationQuery) -> Result<RowPage, StorageError> {
        RowPage::read(ObservationIndex::new(self.store()), query)
    }

    /// Calls `each` in chain order with the block and the observations of every row in `blocks`, including repeats.
    /// The work has no limit, but `each` can end it with an error.
    ///
    /// # Errors
    /// Returns the error of `each`, or one of [`Self::observations`].
    pub fn for_each_message<E: From<StorageError>>(
        &self,
        blocks: RangeInclusive<u64>,
        each: impl FnMut(u64, &[ObservationRecord]) -> Result<(), E>,
    ) -> Result<(), E> {
        for_each_message(ObservationIndex::new(self.store()), blocks, each)
    }

    /// Returns a page of the latest observations of the filter's first source: one for each subject and property.
    ///
    /// The latest observation is the one with the greatest event time. Of several, the first value of the last message
    /// wins, as in the state. The order and direction of the query are ignored.
    ///
    /// # Errors
    /// See [`Self::observations`].
    pub fn latest_observations(&self, query: &ObservationQuery) -> Result<ObservationPage, StorageError> {
        ObservationPage::read_latest(ObservationIndex::new(self.store()), query)
    }

    /// Like [`Self::latest_observations`], but ignores the first block of the query and never fails because of pruning.
    /// It omits the values that a pruned observation could be newer than, unless that is still dated in the future.
    ///
    /// # Errors
    /// Returns an error if a record cannot be read.
    pub fn latest_retained_observations(&self, query: &ObservationQuery) -> Result<ObservationPage, StorageError> {
        ObservationPage::read_latest_retained(ObservationIndex::new(self.store()), query)
    }

    /// Returns the matching observations from the filter's first block on. The page ends with the block in which it
    /// reaches `limit` observations or the limit on its work.
    ///
    /// # Errors
    /// See [`Self::observations`].
    pub fn numbered_observations(
        &self,
        filter: &ObservationFilter,
        limit: usize,
    ) -> Result<NumberedPage, StorageError> {
        NumberedPage::read(ObservationIndex::new(self.store()), filter, limit)
    }

    /// Returns a page of aggregates of the numbers and booleans that match a query.
    ///
    /// # Errors
    /// See [`Self::observations`].
    pub fn aggregate_observations(&self, query: &AggregateQuery) -> Result<AggregatePage, StorageError> {
        AggregatePage::read(ObservationIndex::new(self.store()), query)
    }

    /// Returns the start of the history for the names in a filter, or `None` if the node has the observations of all
    /// blocks.
    ///
    /// # Errors
    /// Returns an error if a record cannot be read.
    pub fn retained_history(&self, filter: &ObservationFilter) -> Result<Option<RetainedHistory>, StorageError> {
        RetainedHistory::read(ObservationIndex::new(self.store()), filter)
    }

    /// Returns the timestamps of the first and the last of `blocks` in which items of a source, or of any, were skipped.
    ///
    /// # Errors
    /// Returns an error if a record cannot be read.
    pub fn skipped_period(
        &self,
        source: Option<B256>,
        blocks: RangeInclusive<u64>,
    ) -> Result<Option<RangeInclusive<u64>>, StorageError> {
        SkippedItems::new(&self.store().database).period(source, blocks)
    }

    /// Returns the first `limit` of these blocks in which the index skipped items, each with their sources in order.
    ///
    /// # Errors
    /// Returns an error if a record cannot be read.
    pub fn skipped_sources(
        &self,
        blocks: RangeInclusive<u64>,
        limit: usize,
    ) -> Result<BTreeMap<u64, Vec<B256>>, StorageError> {
        SkippedItems::new(&self.store().database).sources(blocks, limit)
    }
}

/// Writing the observation index.
impl Storage {
    /// Deletes the whole index, except for the fleets of instances if the node lacks early blocks. If the call is
    /// interrupted, the index counts as absent and the next call finishes the deletion.
    ///
    /// # Errors
    /// Returns [`StorageError::ReadOnly`], or a fatal error if a write fails.
    pub fn clear_observations(&self) -> Result<(), StorageError> {
        IndexUpdater::new(self.store()).clear()
    }

    /// Adds the binding changes of a block ahead of its observations. Adding them again has no effect.
    ///
    /// # Errors
    /// Returns [`StorageError::ReadOnly`], or a fatal error if the write fails.
    pub fn put_bindings(&self, block: u64, bindings: &[BindingChange]) -> Result<(), StorageError> {
        IndexUpdater::new(self.store()).put_bindings(block, bindings)
    }

    /// Records the fleets of instances for [`Self::fleet_of`]. An instance's name derives from its fleet, so these
    /// records remain true when blocks are pruned or unwound.
    ///
    /// # Errors
    /// Returns [`StorageError::ReadOnly`], or a fatal error if the write fails.
    pub fn put_enrollments(&self, enrollments: &[Enrollment]) -> Result<(), StorageError> {
        IndexUpdater::new(self.store()).put_enrollments(enrollments)
    }

    /// Creates the index, starting at block `first` (at least 1).
    ///
    /// # Errors
    /// Returns [`StorageError::Inconsistent`] if the index exists, or a fatal error if the write fails.
    pub fn start_observation_index(&self, first: u64) -> Result<(), StorageError> {
        IndexUpdater::new(self.store()).start(first)
    }

    /// Adds the observations of the next unindexed block, and deletes some whose blocks have been pruned.
    ///
    /// The write is not synced. After a crash, indexing resumes from an earlier block.
    ///
    /// # Errors
    /// Returns [`StorageError::Inconsistent`] if `number` is not the next block to index,
    /// [`StorageError::UnknownBlock`] if it is above the head, or a fatal error if the write fails.
    pub fn put_observations(&self, number: u64, block: &BlockObservations) -> Result<(), StorageError> {
        IndexUpdater::new(self.store()).put_next(number, block)
    }

    /// Adds the observations of block [`Self::next_backfilled_block`]. The older blocks become visible together, with
    /// the last one.
    ///
    /// # Errors
    /// Returns [`StorageError::Inconsistent`] if `number` is another block, or a fatal error if the write fails.
    pub fn put_backfilled_observations(&self, number: u64, block: &BlockObservations) -> Result<(), StorageError> {
        IndexUpdater::new(self.store()).put_backfilled(number, block)
    }

    /// Records that items of `sources` were skipped in a block with the Unix time `timestamp`, in seconds.
    ///
    /// # Errors
    /// Returns [`StorageError::ReadOnly`], or a fatal error if the write fails.
    pub fn put_skipped(&self, block: u64, timestamp: u64, sources: BTreeSet<B256>) -> Result<(), StorageError> {
        SkippedItems::new(&self.store().database).put(block, timestamp, sources)
    }
}

/// Blobs.
impl Storage {
    /// Returns up to `limit` slots of a precompile account that reference blobs in the latest written state,
    /// starting at the cursor `from`.
    ///
    /// # Errors
    /// Returns an error if the database cannot be read.
    pub fn content_slots(
        &self,
        account: &Address,
        from: &ContentCursor,
        limit: usize,
    ) -> Result<ContentSlots, StorageError> {
        ReferenceReader::new(&self.store().database).slots(account, from, limit)
    }

    /// Checks that every blob referenced by a retained state is present and matches its hash. Commits are blocked while
    /// the check runs.
    ///
    /// # Errors
    /// Returns an error if the database cannot be read.
    pub fn check_content(&self) -> Result<ContentReport, StorageError> {
        ContentScrubber::new(self.store()).check()
    }

    /// Checks about `bytes_max` bytes of the current state's blobs, as a node does at startup.
    ///
    /// Each call resumes where the previous one stopped and wraps around at the end. All blobs of all retained states
    /// are checked instead if this is the first scrub, if a blob has been found missing, or if the range contains a bad
    /// blob. Commits are blocked while the scrub runs.
    ///
    /// # Errors
    /// Returns a fatal error if the database cannot be read or the marker cannot be written.
    pub fn scrub_content(&self, bytes_max: u64) -> Result<ContentReport, StorageError> {
        ContentScrubber::new(self.store()).scrub(bytes_max)
    }

    /// Checks about `bytes_max` bytes of the current state's blobs from the hash `from` on, without blocking commits. Also
    /// returns the hash at which to continue, unless it has reached the end. A bad blob makes the next scrub check all.
    ///
    /// # Errors
    /// Returns an error if the database cannot be read or the marker cannot be written.
    pub fn patrol_content(&self, from: B256, bytes_max: u64) -> Result<(ContentReport, Option<B256>), StorageError> {
        ContentScrubber::new(self.store()).patrol(from, bytes_max)
    }

    /// Durably stores those of the given blobs that a retained state references, and returns their number.
    ///
    /// # Errors
    /// Returns [`StorageError::ReadOnly`], or a fatal error if the write fails.
    pub fn restore_content(&self, contents: &[Bytes]) -> Result<usize, StorageError> {
        ContentScrubber::new(self.store()).restore(contents)
    }

    /// Deletes a blob or overwrites it with `replacement`, to simulate disk corruption in tests.
    ///
    /// # Errors
    /// Returns an error if the write fails.
    #[doc(hidden)]
    pub fn corrupt_content(&self, hash: &B256, replacement: Option<&[u8]>) -> Result<(), StorageError> {
        let database = &self.store().database;
        let mut batch = DatabaseBatch::default();
        batch.set(Column::Content, hash.as_slice(), replacement)?;
        database.write(batch, true)
    }

    /// Returns the blob or code with this hash for serving to peers, or `None` if it is missing or corrupt.
    ///
    /// # Errors
    /// Returns an error if the database cannot be read.
    pub fn content(&self, hash: &B256) -> Result<Option<Bytes>, StorageError> {
        let found = self.latest_view().find_content(hash)?;
        Ok(found.filter(|content| keccak256(content) == *hash))
    }
}

/// Exporting snapshots.
impl Storage {
    /// Returns the latest block whose state is on disk. This state can be exported even if no history is retained.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read.
    pub fn written_state(&self) -> Result<u64, StorageError> {
        let record = self.store().database.get(Column::Meta, meta::STATE)?;
        record.map_or(Ok(0), |record| meta::decode_u64(&record))
    }

    /// Passes the entire state as of block `number` to `each`, in items of about a megabyte: first all parts, then
    /// code, then blobs.
    ///
    /// The block's state must already be written. Commits may continue as long as the block stays in the history
    /// window. Each part is verified in the same way as during a restore. `pause` is called periodically and may
    /// block, for example to throttle the export.
    ///
    /// # Errors
    /// Returns [`StorageError::Pruned`] if the block leaves the window, or [`StorageError::Corrupt`] if the state is
    /// corrupt. Errors from `each` and `pause` are propagated.
    pub fn export_state<E: From<StorageError>>(
        &self,
        number: u64,
        pause: &mut dyn FnMut() -> Result<(), E>,
        each: &mut dyn FnMut(StateItem) -> Result<(), E>,
    ) -> Result<(), E> {
        StateExport::new(self.store(), self.view_at(number)?, number, pause, each).run()
    }
}

/// Pruning, and the holds that delay it.
impl Storage {
    /// Deletes old blocks and their observations, compacts the database and returns the first fully retained block.
    ///
    /// The latest `blocks` blocks are retained, as are all blocks with retained state, their 256 ancestors, and the
    /// headers and certificates that prove validator changes. A node with
    /// [`StorageOptions::blocks_kept`](crate::StorageOptions) prunes in the same way, but incrementally.
    ///
    /// # Errors
    /// Returns [`StorageError::ReadOnly`], or a fatal error if a write fails.
    pub fn prune_blocks(&self, blocks: u64) -> Result<u64, StorageError> {
        Pruner::new(self.store()).blocks(blocks)
    }

    /// Deletes the state history of all but the latest `blocks` blocks (at least one), and compacts the database.
    ///
    /// # Errors
    /// Returns [`StorageError::ReadOnly`], or a fatal error if a write fails.
    pub fn prune_history(&self, blocks: u64) -> Result<PruneReport, StorageError> {
        Pruner::new(self.store()).history(blocks)
    }

    /// Pins the state of block `number`, so that it can be exported while the node keeps running. There is only one
    /// pin, and a later call replaces it.
    ///
    /// # Errors
    /// Returns [`StorageError::Pruned`] if the state has already left the history window.
    pub fn hold_state(&self, number: u64) -> Result<HeldState, StorageError> {
        HeldState::new(self.store().clone(), number)
    }

    /// Pins the blocks from `first` onward until the next call, or releases the pin if `first` is `None`. New nodes
    /// that restore an earlier snapshot need these blocks.
    pub fn hold_blocks(&self, first: Option<u64>) {
        self.store().holds.hold_blocks(first);
    }

    /// Replaces or releases a holder's claim on old blocks. The claims are not stored, so each holder must set its own
    /// before the first commit.
    pub fn set_hold(&self, holder: Holder, hold: Option<BlockHold>) {
        self.store().holds.set(holder, hold);
    }

    /// Returns a holder's claim on old blocks.
    pub fn hold_of(&self, holder: Holder) -> Option<BlockHold> {
        self.store().holds.get(holder)
    }

    /// Returns the oldest block that a claim covers within its limit. If it precedes [`Self::first_block`], the node
    /// must [backfill](Self::backfill) to there.
    pub fn first_held_block(&self) -> Option<u64> {
        let store = self.store();
        let expired = store.options.blocks_kept.map_or(0, |kept| crate::old_blocks::window_start(store, kept));
        store.holds.first_held_block(expired)
    }
}

/// Statistics and the integrity check.
impl Storage {
    /// Returns the markers and the size of each column.
    ///
    /// # Errors
    /// Returns an error if a RocksDB property cannot be read.
    pub fn stats(&self) -> Result<DatabaseStats, StorageError> {
        DatabaseStats::read(self.store())
    }

    /// Verifies the blocks, tries, flat state and blobs. Commits are blocked while the check runs.
    ///
    /// Every header is checked. Bodies are checked for every `body_every`-th block and for the head.
    ///
    /// # Errors
    /// Returns an error if the database cannot be read. Corruption is listed in the report instead.
    pub fn check(&self, body_every: u64, progress: &mut dyn FnMut(CheckProgress)) -> Result<CheckReport, StorageError> {
        IntegrityCheck::run(self.store(), body_every, progress)
    }
}

/// Returns the chunk number of a transaction and its index within that chunk.
const fn chunk_position(index: u32) -> (u32, usize) {
    (index / CHUNK_ENTRIES, (index % CHUNK_ENTRIES) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Block, StateUpdate,
        durable_head::{DurableHeadFile, DurableHeadMarker},
    };

    fn storage() -> (tempfile::TempDir, Storage) {
        let genesis = br#"{"config":{"chainId":7},"difficulty":"0x1","gasLimit":"0x1c9c380","alloc":{}}"#;
        let spec = ChainSpec::from_json("test.json", genesis).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let storage = Storage::open(dir.path(), &spec, StorageOptions::default()).unwrap();
        (dir, storage)
    }

    fn block() -> ExecutedBlock {
        ExecutedBlock {
            block: Arc::new(RecoveredBlock { hash: B256::ZERO, block: Block::default(), senders: Vec::new() }),
            receipts: Arc::default(),
            state: Arc::<StateUpdate>::default(),
            total_difficulty: Default::default(),
            next_validators: None,
        }
    }

    #[test]
    fn failed_write_rejects_further_writes_but_allows_reads() {
        let (_dir, storage) = storage();
        let before = storage.watch_failure();
        assert_eq!(storage.failure(), None);
        storage.store().database.fail("the disk is gone".into());
        storage.store().database.fail("a later failure".into());

        assert_eq!(storage.failure().as_deref(), Some("the disk is gone"));
        assert_eq!(before.try_recv().as_deref(), Ok("the disk is gone"));
        assert_eq!(storage.watch_failure().try_recv().as_deref(), Ok("the disk is gone"));
        let rejected = [
            storage.commit(block()),
            storage.commit_unsynced(block(), None),
            storage.sync(),
            storage.unwind(0),
            storage.prune_history(1).map(|_| ()),
        ];
        for result in rejected {
            assert!(matches!(result, Err(StorageError::Stopped { .. })), "{result:?}");
        }
        assert_eq!(storage.head().number(), 0);
        assert!(storage.header(0).unwrap().is_some());
    }

    #[test]
    fn failure_to_record_the_durable_head_is_fatal() {
        let (dir, storage) = storage();
        storage.store().committing.lock().head_marker =
            DurableHeadMarker::File(DurableHeadFile::unwritable(dir.path()));
        let error = storage.sync().unwrap_err();
        assert!(matches!(error, StorageError::Stopped { .. }) && error.is_fatal(), "{error}");
        assert!(storage.failure().is_some());
    }

    #[test]
    fn waiting_for_the_background_writer_fails_when_storage_stops() {
        let (_dir, storage) = storage();
        storage.pause_background_writer(true);
        storage.store().queue.push(Arc::default(), BlockPace::Busy);
        let waiting = storage.clone();
        let waiter = std::thread::spawn(move || waiting.sync());
        storage.store().database.fail("the disk is gone".into());
        storage.pause_background_writer(false);
        assert!(matches!(waiter.join().unwrap(), Err(StorageError::Stopped { .. })));
    }
}
