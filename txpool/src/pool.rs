//! Defines [`TxPool`], the public API. It adds locking, time and journaling to the pure pool state.
use crate::{
    BestTransactions, PoolConfig, PoolContent, PoolError, PoolStatus, PooledTransaction, QUEUED_LIFETIME_S_MAX,
    head::{PoolChain, StoredChain},
    journal::{Journal, JournalEntry, JournalFile, JournalWriter, LiveTransactions, MemoryJournal, Ticket, Urgency},
    quarantine::{QUARANTINE_DIR, Quarantine},
    recovery::{SenderCache, recover},
    rules::NextBlockRules,
    state::{Insertion, InsertionOrigin, PoolState},
    transaction::{DecodedSubmission, decode, decode_submission},
};
use alloy_eips::Encodable2718;
use alloy_primitives::{Address, B256, Bytes};
use parking_lot::Mutex;
use pervade_chainspec::{ChainSpec, params::SYSTEM_ACCOUNT};
use pervade_evm_ext::governance::missing_permission;
use pervade_storage::{Account, ExecutedBlock, Storage, Transaction};
use std::{
    path::Path,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};
use tokio::sync::{Notify, broadcast};
use tracing::{debug, error, info, warn};

/// The file name of the journal.
const JOURNAL_FILE: &str = "transactions.journal";
/// The maximum number of events by which a subscriber may lag.
const PENDING_EVENTS_MAX: usize = 4_096;
/// The minimum interval between scans for expired transactions.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(30);

/// A handle to the transaction pool. Clones share the same pool, and dropping the last one joins the journal thread.
#[derive(Clone)]
pub struct TxPool {
    inner: Arc<PoolInner>,
}

struct PoolInner {
    /// The journal. It is dropped first, because it then reads `state` for its last rewrite.
    journal: Journal,
    state: Arc<Mutex<PoolState>>,
    chain: Box<dyn PoolChain>,
    senders: SenderCache,
    /// Whether the chain accepts blob transactions, which does not change between blocks.
    accepts_blobs: bool,
    events: broadcast::Sender<PooledTransaction>,
    includable: Notify,
    /// Like `includable`, but only if an urgent transaction may have become includable.
    urgent: Notify,
    expired_at: Mutex<Instant>,
    /// The quarantine, unless the pool is in memory.
    quarantine: Option<Quarantine>,
}

impl TxPool {
    /// Verifies the checksums of the journal in `dir` without changing it.
    ///
    /// # Errors
    /// Returns an error if the journal cannot be read or is corrupt.
    pub fn check_journal(dir: &Path) -> Result<(), PoolError> {
        JournalFile::check(&dir.join(JOURNAL_FILE))
    }

    /// Opens or creates the journal in `dir` and restores its transactions, except for those that have been included or
    /// are invalid in the next block.
    ///
    /// # Errors
    /// Returns [`PoolError::Journal`], [`PoolError::JournalCorrupt`], [`PoolError::JournalVersion`] or
    /// [`PoolError::Storage`].
    pub fn open(dir: &Path, spec: Arc<ChainSpec>, storage: Storage, config: PoolConfig) -> Result<Self, PoolError> {
        let head = storage.head();
        let total_difficulty = storage.total_difficulty(head.number())?.unwrap_or_default();
        let chain = StoredChain::new(spec, storage, &config);
        let rules = chain.rules_after(head.header(), total_difficulty);
        Self::restore(dir, Box::new(chain), rules, head.number(), config)
    }

    /// Creates a pool on top of block `head` from the journal in `dir`.
    pub(crate) fn restore(
        dir: &Path,
        chain: Box<dyn PoolChain>,
        rules: NextBlockRules,
        head: u64,
        mut config: PoolConfig,
    ) -> Result<Self, PoolError> {
        config.queued_lifetime_s = config.queued_lifetime_s.min(QUEUED_LIFETIME_S_MAX);
        let mut state = PoolState::new(config, Arc::new(rules), head);
        let path = dir.join(JOURNAL_FILE);
        std::fs::create_dir_all(dir).map_err(|error| PoolError::journal(&path, "create the directory", error))?;
        let file = read_journal(&path, &mut state, &*chain)?;
        state.trim();
        Self::start(chain, state, file)
    }

    /// Starts the journal thread and creates the pool.
    pub(crate) fn start(chain: Box<dyn PoolChain>, state: PoolState, file: JournalFile) -> Result<Self, PoolError> {
        let state = Arc::new(Mutex::new(state));
        // The thread only sees the state, so it never keeps the chain's database open.
        let live: Weak<Mutex<PoolState>> = Arc::downgrade(&state);
        let quarantine = Quarantine::open(file.path().with_file_name(QUARANTINE_DIR));
        let journal = Journal::File(JournalWriter::start(file, live)?);
        Ok(Self { inner: PoolInner::new(chain, state, journal, Some(quarantine)) })
    }

    /// Like [`Self::open`], but with an in-memory journal for simulations. [`Self::durable`] syncs that journal.
    ///
    /// # Errors
    /// Returns [`PoolError::Storage`] if the state cannot be read.
    pub fn open_in_memory(
        journal: &MemoryJournal,
        spec: Arc<ChainSpec>,
        storage: Storage,
        config: PoolConfig,
    ) -> Result<Self, PoolError> {
        let head = storage.head();
        let total_difficulty = storage.total_difficulty(head.number())?.unwrap_or_default();
        let chain = StoredChain::new(spec, storage, &config);
        let rules = chain.rules_after(head.header(), total_difficulty);
        let mut state = PoolState::new(config, Arc::new(rules), head.number());
        for (sender, encoded) in journal.entries() {
            match restore_entry(&JournalEntry { sender, encoded: &encoded }, &mut state, &chain) {
                Err(error) if error.is_fatal() => return Err(error),
                Ok(()) | Err(_) => {}
            }
        }
        state.trim();
        let journal = Journal::Memory(journal.clone());
        Ok(Self { inner: PoolInner::new(Box::new(chain), Arc::new(Mutex::new(state)), journal, None) })
    }

    /// Decodes, validates and adds an EIP-2718 encoded transaction, and returns its hash once it is durable.
    ///
    /// A blob transaction must be in its network form (EIP-4844). Concurrent calls share one sync, so callers with many
    /// transactions should submit them concurrently or use [`Self::submit_all`].
    ///
    /// # Errors
    /// Returns the reason for the rejection, with geth's wording. A fatal error ([`PoolError::is_fatal`]) stops the
    /// pool.
    pub async fn submit(&self, encoded: Bytes) -> Result<B256, PoolError> {
        let (hash, ticket) = self.admit(&encoded)?;
        self.durable(ticket).await?;
        Ok(hash)
    }

    /// Submits several transactions in order, waits once for all of them, and returns a result for each.
    pub async fn submit_all(&self, encoded: Vec<Bytes>) -> Vec<Result<B256, PoolError>> {
        let admitted: Vec<_> = encoded.iter().map(|encoded| self.admit(encoded)).collect();
        let mut results = Vec::with_capacity(admitted.len());
        for result in admitted {
            results.push(match result {
                Ok((hash, ticket)) => self.durable(ticket).await.map(|()| hash),
                Err(error) => Err(error),
            });
        }
        results
    }

    /// Adds a transaction without waiting for the journal. The caller must not acknowledge it until [`Self::durable`]
    /// completes.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::submit`].
    pub fn admit(&self, encoded: &[u8]) -> Result<(B256, Ticket), PoolError> {
        self.admit_with(encoded, Urgency::Now)
    }

    /// Like [`Self::admit`], but for a gossiped transaction. The originating node has already made it durable, so the
    /// journal may delay its sync.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::submit`].
    pub fn admit_gossip(&self, encoded: &[u8]) -> Result<B256, PoolError> {
        self.admit_with(encoded, Urgency::Soon).map(|(hash, _)| hash)
    }

    fn admit_with(&self, encoded: &[u8], urgency: Urgency) -> Result<(B256, Ticket), PoolError> {
        let inner = &*self.inner;
        inner.journal.failed()?;
        let DecodedSubmission { transaction, hash, blobs } = decode_submission(encoded, inner.accepts_blobs)?;
        let rules = {
            let state = inner.state.lock();
            if state.get(&hash).is_some() {
                return Err(PoolError::AlreadyKnown);
            }
            state.rules().clone()
        };

        // An outdated node cannot validate new transactions. It keeps the pooled ones for after its upgrade.
        rules.spec.check_supported(rules.number, rules.version)?;
        rules.check_form(&transaction)?;
        // Check EIP-2 before consulting the cache, because block processing fills the cache without this check.
        if transaction.signature().normalize_s().is_some() {
            return Err(PoolError::Signature);
        }
        let sender = inner.senders.get_or_find(hash, || recover(&transaction)).ok_or(PoolError::Signature)?;
        if sender == SYSTEM_ACCOUNT {
            return Err(PoolError::SystemAccount { sender });
        }
        rules.check_next_block(&transaction)?;
        rules.check_local_policy(&transaction)?;

        // The checks from here on read the disk or verify blobs, so they follow the cheaper ones.
        inner.quarantine.iter().try_for_each(|quarantine| quarantine.check(hash))?;
        let (permissions, member) = inner.chain.permissions_and_member(&sender)?;
        if let Some(missing) = missing_permission(permissions, &transaction) {
            return Err(PoolError::NotPermitted { sender, missing });
        }
        // Blob transactions are stored and journaled without their sidecars.
        let without_blobs = match blobs {
            Some(blobs) => {
                blobs.check()?;
                Some(transaction.encoded_2718())
            }
            None => None,
        };

        let encoded = without_blobs.as_deref().unwrap_or(encoded);
        let transaction = PooledTransaction::new(transaction, hash, sender, encoded.len(), Instant::now());
        let transaction = if rules.free_gas { transaction.with_free_gas() } else { transaction };
        let transaction = PooledTransaction { member, ..transaction };
        let (promoted, ticket) = inner.insert(&transaction, encoded, urgency)?;

        // This reads the state, so it is done only for a transaction that the pool has accepted.
        let is_urgent = inner.chain.is_urgent(&transaction.transaction);
        if is_urgent {
            inner.state.lock().mark_urgent(member, hash);
        }
        if is_urgent || promoted.len() > 1 {
            inner.urgent.notify_waiters();
        }
        inner.announce(promoted);
        Ok((hash, ticket))
    }

    /// Waits until a transaction added by [`Self::admit`] is durable.
    ///
    /// # Errors
    /// Returns [`PoolError::Journal`] if the journal has failed.
    pub async fn durable(&self, ticket: Ticket) -> Result<(), PoolError> {
        self.inner.journal.durable(ticket).await
    }

    /// Waits until a journal write or sync fails. The pool then rejects all transactions, and the node must stop.
    pub async fn failure(&self) -> PoolError {
        self.inner.journal.failure().await
    }

    /// Returns the best transactions for the next block.
    pub fn best(&self, base_fee: Option<u64>) -> BestTransactions {
        BestTransactions::new(self.inner.state.clone(), base_fee)
    }

    /// Removes the transactions that a new head included or invalidated, and promotes those that became executable.
    ///
    /// The block must be durable, because its transactions may now be removed from the journal.
    pub fn on_block(&self, block: &ExecutedBlock) {
        self.inner.on_block(block);
    }

    /// Removes transactions that the proposer found to be invalid.
    pub fn remove(&self, hashes: &[B256]) {
        let mut state = self.inner.state.lock();
        state.remove(hashes);
        self.inner.journal_dropped(&mut state);
    }

    /// Returns the pooled transaction with this hash.
    pub fn get(&self, hash: &B256) -> Option<PooledTransaction> {
        self.inner.state.lock().get(hash).map(|transaction| PooledTransaction::clone(transaction))
    }

    /// Returns the sender of a pooled transaction.
    pub fn sender(&self, hash: &B256) -> Option<Address> {
        self.inner.state.lock().get(hash).map(|transaction| transaction.sender)
    }

    /// Returns the sender of a block's transaction, or `None` if its signature is invalid.
    ///
    /// The result is cached and shared with [`Self::admit`]. Rejecting a high `s` value (EIP-2) is left to block
    /// validation.
    pub fn recover_sender(&self, transaction: &Transaction) -> Option<Address> {
        let hash = transaction.tx_hash();
        self.inner.senders.get_or_find(*hash, || self.sender(hash).or_else(|| recover(transaction)))
    }

    /// Returns whether a pooled transaction is one of the newest of its member that concern an urgent thing.
    pub fn is_urgent(&self, hash: &B256) -> bool {
        self.inner.state.lock().is_urgent(hash)
    }

    /// Returns whether a transaction is executable.
    pub fn is_pending(&self, hash: &B256) -> bool {
        self.inner.state.lock().is_pending(hash)
    }

    /// Returns whether a transaction can be included in the next block. It must be executable, and both it and its
    /// predecessors must pay the base fee.
    pub fn is_includable(&self, hash: &B256) -> bool {
        self.inner.state.lock().is_includable(hash)
    }

    /// Returns the nonce that follows the sender's executable transactions, or `None` if it has none.
    pub fn next_nonce(&self, sender: &Address) -> Option<u64> {
        let state = self.inner.state.lock();
        state.senders.get(sender).filter(|queue| queue.executable > 0).map(|queue| queue.next_nonce())
    }

    /// Checks that some block can accept a fee cap or gas price, in wei per gas.
    ///
    /// # Errors
    /// Returns [`PoolError::FeeCapTooLow`], as the submission of such a transaction would.
    pub fn check_fee_cap(&self, fee_cap: u128) -> Result<(), PoolError> {
        self.inner.state.lock().rules().check_fee_cap(fee_cap)
    }

    /// Returns the number of pending and queued transactions.
    pub fn status(&self) -> PoolStatus {
        self.inner.state.lock().status()
    }

    /// Returns the total encoded size of all transactions, in bytes.
    pub fn bytes(&self) -> usize {
        self.inner.state.lock().bytes()
    }

    /// Returns all transactions. Use [`Self::bytes`] and [`Self::status`] to check the size of the result first.
    pub fn content(&self) -> PoolContent {
        // Only pointers are copied while the lock is held.
        let transactions = self.inner.state.lock().content();
        PoolContent::new(transactions)
    }

    /// Returns all transactions of one sender.
    pub fn content_from(&self, sender: &Address) -> PoolContent {
        let transactions = self.inner.state.lock().content_from(sender);
        PoolContent::new(transactions)
    }

    /// Subscribes to transactions as they become executable (`newPendingTransactions`). A lagging receiver loses the
    /// oldest events.
    pub fn subscribe(&self) -> broadcast::Receiver<PooledTransaction> {
        self.inner.events.subscribe()
    }
}

/// The conditions for which a proposer waits.
impl TxPool {
    /// Waits until there is an executable transaction that pays the next block's base fee.
    pub async fn wait_for_pending(&self) {
        self.wait_for(&self.inner.includable, |state| state.has_includable().then_some(())).await;
    }

    /// Waits until the executable transactions are more than a few large batches of readings that are not urgent.
    pub async fn wait_for_more_than_bulk(&self) {
        self.wait_for(&self.inner.includable, |state| (!state.has_only_bulk()).then_some(())).await;
    }

    /// Waits until a member that `accepts` allows has an urgent transaction for the next block, and returns its ID.
    /// `None` stands for all accounts without a member. A new head does not end the wait.
    pub async fn wait_for_urgent(&self, accepts: impl Fn(Option<u32>) -> bool) -> Option<u32> {
        self.wait_for(&self.inner.urgent, |state| state.urgent_members().find(|member| accepts(*member))).await
    }

    async fn wait_for<T>(&self, changed: &Notify, find: impl Fn(&PoolState) -> Option<T>) -> T {
        loop {
            let notified = changed.notified();
            let found = find(&self.inner.state.lock());
            if let Some(found) = found {
                return found;
            }
            notified.await;
        }
    }
}

/// The quarantine.
impl TxPool {
    /// Moves the transactions that panicked while a block was built from `best` into the quarantine.
    pub fn quarantine_panicked(&self, best: BestTransactions) {
        for (candidate, message) in best.panicked {
            let hash = candidate.hash;
            let sender = candidate.sender;
            error!(transaction = %hash, %sender, panic = %message, "quarantining a transaction whose execution panics");
            if let Some(quarantine) = &self.inner.quarantine
                && let Err(error) = quarantine.add(&candidate, &message)
            {
                warn!(transaction = %hash, %error, "dropped a transaction that cannot be quarantined");
            }
            self.remove(&[hash]);
        }
    }

    /// Returns the number of quarantined transactions.
    pub fn quarantined(&self) -> usize {
        self.inner.quarantine.as_ref().map_or(0, Quarantine::count)
    }
}

impl PoolInner {
    fn new(
        chain: Box<dyn PoolChain>,
        state: Arc<Mutex<PoolState>>,
        journal: Journal,
        quarantine: Option<Quarantine>,
    ) -> Arc<Self> {
        let accepts_blobs = state.lock().rules().accepts_blobs();
        let inner = Arc::new(Self {
            accepts_blobs,
            state,
            chain,
            senders: SenderCache::new(),
            events: broadcast::channel(PENDING_EVENTS_MAX).0,
            includable: Notify::new(),
            urgent: Notify::new(),
            expired_at: Mutex::new(Instant::now()),
            journal,
            quarantine,
        });
        inner.journal_dropped(&mut inner.state.lock());
        inner
    }

    /// Adds a transaction to the pool and the journal. Returns the newly executable transactions and the journal
    /// ticket.
    fn insert(
        &self,
        transaction: &PooledTransaction,
        encoded: &[u8],
        urgency: Urgency,
    ) -> Result<(Vec<Arc<PooledTransaction>>, Ticket), PoolError> {
        let now = transaction.arrived;
        let mut read = None;
        loop {
            let mut state = self.state.lock();
            if let Insertion::Added(promoted) = state.insert(transaction, read, InsertionOrigin::Client, now)? {
                // Journal under the lock, so that additions and removals are recorded in order.
                let ticket = self.journal.push(&transaction.sender, encoded, urgency);
                self.journal_dropped(&mut state);
                return Ok((promoted, ticket));
            }
            drop(state);
            // The sender's account is not cached, or was read at an outdated head.
            read = Some(self.chain.sender(&transaction.sender)?);
        }
    }

    /// Journals the transactions that were removed without being included. The caller holds the lock, so the notices
    /// precede any resubmission.
    fn journal_dropped(&self, state: &mut PoolState) {
        for hash in state.take_dropped() {
            self.journal.push_dropped(&hash);
        }
    }

    /// Notifies subscribers and the proposer of newly executable transactions.
    fn announce(&self, promoted: Vec<Arc<PooledTransaction>>) {
        if promoted.is_empty() {
            return;
        }
        self.includable.notify_waiters();
        if self.events.receiver_count() > 0 {
            for transaction in promoted {
                let _ = self.events.send(PooledTransaction::clone(&transaction));
            }
        }
    }

    fn on_block(&self, executed: &ExecutedBlock) {
        let block = &executed.block;
        let rules = self.chain.rules_after(block.header(), executed.total_difficulty);
        let now = Instant::now();
        let promoted = {
            let mut state = self.state.lock();
            let changed = executed.state.accounts();
            let as_sender = |address: &Address, account: Option<&Account>| self.chain.as_sender(address, account);
            let promoted = state.advance(block.number(), rules, &block.senders, changed, as_sender, now);
            let mut expired_at = self.expired_at.lock();
            if now.saturating_duration_since(*expired_at) >= EXPIRY_INTERVAL {
                *expired_at = now;
                state.expire(now);
            }
            self.journal_dropped(&mut state);
            record_status(&state);
            promoted
        };
        self.announce(promoted);
        // A lower base fee can make already pending transactions includable.
        self.includable.notify_waiters();
    }
}

impl LiveTransactions for Mutex<PoolState> {
    fn size(&self) -> (usize, usize) {
        let state = self.lock();
        (state.bytes(), state.len())
    }

    fn all(&self) -> Vec<Arc<PooledTransaction>> {
        self.lock().by_arrival()
    }
}

/// Restores the journal's transactions into the pool state.
fn read_journal(path: &Path, state: &mut PoolState, chain: &dyn PoolChain) -> Result<JournalFile, PoolError> {
    let mut fatal = None;
    let mut dropped = 0_usize;
    let file = JournalFile::open(path, &mut |entry| match restore_entry(&entry, state, chain) {
        Ok(()) => {}
        Err(error) if error.is_fatal() => fatal = Some(error),
        Err(error) => {
            debug!(%error, "dropped a journaled transaction");
            dropped = dropped.saturating_add(1);
        }
    })?;
    if let Some(error) = fatal {
        return Err(error);
    }
    let restored = state.len();
    if restored > 0 || dropped > 0 {
        info!(restored, dropped, "restored transactions from the journal");
    }
    Ok(file)
}

fn restore_entry(entry: &JournalEntry<'_>, state: &mut PoolState, chain: &dyn PoolChain) -> Result<(), PoolError> {
    if let Some(hash) = entry.dropped() {
        state.apply_drop_notice(&hash);
        return Ok(());
    }
    let (transaction, hash) = decode(entry.encoded)?;
    let transaction = PooledTransaction::new(transaction, hash, entry.sender, entry.encoded.len(), Instant::now());
    let restored = restore_transaction(transaction, state, chain);
    match &restored {
        // The transaction was restored, has been included, or is a duplicate.
        Ok(()) | Err(PoolError::NonceTooLow { .. } | PoolError::AlreadyKnown) => {}
        Err(_) => state.mark_dropped(hash),
    }
    restored
}

fn restore_transaction(
    transaction: PooledTransaction,
    state: &mut PoolState,
    chain: &dyn PoolChain,
) -> Result<(), PoolError> {
    state.rules().check(&transaction.transaction)?;
    let (_, member) = chain.permissions_and_member(&transaction.sender)?;
    let transaction = PooledTransaction { member, ..transaction };
    let transaction = if state.rules().free_gas { transaction.with_free_gas() } else { transaction };
    let now = transaction.arrived;
    if let Insertion::AccountNeeded = state.insert(&transaction, None, InsertionOrigin::Journal, now)? {
        let read = chain.sender(&transaction.sender)?;
        state.insert(&transaction, Some(read), InsertionOrigin::Journal, now)?;
    }
    Ok(())
}

fn record_status(state: &PoolState) {
    let status = state.status();
    metrics::gauge!("pervade_txpool_pending").set(status.pending as f64);
    metrics::gauge!("pervade_txpool_queued").set(status.queued as f64);
    metrics::gauge!("pervade_txpool_bytes").set(state.bytes() as f64);
}
