//! [`TxPool`]: the pool's public face. Locks, clock, disk and waiting are here; the rules are elsewhere.
use crate::{
    BestTransactions, PoolConfig, PoolContent, PoolError, PoolStatus, PooledTransaction, QUEUED_LIFETIME_S_MAX,
    head::{Chain, StoredChain},
    journal::{Journal, JournalEntry, JournalFile, JournalWriter, LiveTransactions, MemoryJournal, Ticket, Urgency},
    recovery::{SenderCache, recover},
    rules::NextBlockRules,
    state::{Insertion, Origin, PoolState},
    transaction::{Received, decode, receive},
};
use alloy_eips::Encodable2718;
use alloy_primitives::{Address, B256, Bytes};
use parking_lot::Mutex;
use pervade_chainspec::{ChainSpec, params::SYSTEM_ACCOUNT};
use pervade_evm_ext::governance::missing_permission;
use pervade_storage::{Account, ExecutedBlock, Storage, Transaction};
use std::{
    path::Path,
    sync::{Arc, OnceLock, Weak},
    time::{Duration, Instant},
};
use tokio::sync::{Notify, broadcast};
use tracing::{debug, info};

/// The journal's name in its directory.
const JOURNAL_FILE: &str = "transactions.journal";
/// Events that a slow subscriber may be behind.
const PENDING_EVENTS_MAX: usize = 4_096;
/// Expired transactions are looked for no more often than this.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(30);

/// The pool. Clones share it.
#[derive(Clone)]
pub struct TxPool {
    inner: Arc<PoolInner>,
}

pub(crate) struct PoolInner {
    state: Arc<Mutex<PoolState>>,
    chain: Box<dyn Chain>,
    senders: SenderCache,
    /// A matter of the chain, not of the block.
    takes_blobs: bool,
    events: broadcast::Sender<PooledTransaction>,
    offers: Notify,
    expired_at: Mutex<Instant>,
    /// Set once, right after the pool itself is made: the journal's thread refers to the pool.
    journal: OnceLock<Journal>,
}

impl TxPool {
    /// Opens the journal in `dir` (created if missing) and takes its transactions back: those that are in a block or
    /// that the next block would refuse are dropped.
    ///
    /// # Errors
    /// [`PoolError::Journal`], [`PoolError::JournalDamaged`], [`PoolError::JournalVersion`], [`PoolError::Storage`].
    pub fn open(dir: &Path, spec: Arc<ChainSpec>, storage: Storage, config: PoolConfig) -> Result<Self, PoolError> {
        let head = storage.head();
        let total_difficulty = storage.total_difficulty(head.number())?.unwrap_or_default();
        let chain = StoredChain::new(spec, storage, &config);
        let rules = chain.rules_after(head.header(), total_difficulty);
        Self::restore(dir, Box::new(chain), rules, head.number(), config)
    }

    /// A pool on block `head`, with what the journal in `dir` has.
    pub(crate) fn restore(
        dir: &Path,
        chain: Box<dyn Chain>,
        rules: NextBlockRules,
        head: u64,
        mut config: PoolConfig,
    ) -> Result<Self, PoolError> {
        config.queued_lifetime_s = config.queued_lifetime_s.min(QUEUED_LIFETIME_S_MAX);
        let mut state = PoolState::new(config, Arc::new(rules), head);
        let path = dir.join(JOURNAL_FILE);
        std::fs::create_dir_all(dir).map_err(|error| PoolError::journal(&path, "create its directory", error))?;
        let file = read_journal(&path, &mut state, &*chain)?;
        state.trim();
        Self::start(chain, state, file)
    }

    /// Starts the journal's thread.
    pub(crate) fn start(chain: Box<dyn Chain>, state: PoolState, file: JournalFile) -> Result<Self, PoolError> {
        let inner = PoolInner::new(chain, state);
        let live: Weak<PoolInner> = Arc::downgrade(&inner);
        let _ = inner.journal.set(Journal::File(JournalWriter::start(file, live)?));
        inner.journal_dropped(&mut inner.state.lock());
        Ok(Self { inner })
    }

    /// Like [`Self::open`] on a journal in memory, for simulations: without file and thread. [`Self::durable`] syncs it.
    ///
    /// # Errors
    /// [`PoolError::Storage`].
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
        let inner = PoolInner::new(Box::new(chain), state);
        let _ = inner.journal.set(Journal::Memory(journal.clone()));
        inner.journal_dropped(&mut inner.state.lock());
        Ok(Self { inner })
    }

    /// Decodes, validates against the head, and adds an EIP-2718 encoded transaction (one with blobs in its network
    /// form, EIP-4844). When the future is done with
    /// `Ok`, the journal has it on disk. Concurrent calls share one sync: whoever has many transactions must not
    /// wait for one before handing in the next (see [`Self::submit_all`]).
    ///
    /// # Errors
    /// Why it is refused, in geth's words; [`PoolError::is_fatal`] ones stop the pool.
    pub async fn submit(&self, encoded: Bytes) -> Result<B256, PoolError> {
        let (hash, ticket) = self.admit(&encoded)?;
        self.durable(ticket).await?;
        Ok(hash)
    }

    /// [`Self::submit`] for many: in order, each with its own answer, and one wait for all.
    pub async fn submit_all(&self, encoded: Vec<Bytes>) -> Vec<Result<B256, PoolError>> {
        let admitted: Vec<_> = encoded.iter().map(|encoded| self.admit(encoded)).collect();
        let mut answers = Vec::with_capacity(admitted.len());
        for result in admitted {
            answers.push(match result {
                Ok((hash, ticket)) => self.durable(ticket).await.map(|()| hash),
                Err(error) => Err(error),
            });
        }
        answers
    }

    /// First half of [`Self::submit`], without waiting: the transaction is in the pool, but must not be acknowledged
    /// before [`Self::durable`] is done.
    ///
    /// # Errors
    /// Like [`Self::submit`].
    pub fn admit(&self, encoded: &[u8]) -> Result<(B256, Ticket), PoolError> {
        self.admit_with(encoded, Urgency::Now)
    }

    /// [`Self::admit`] for gossip. The node that acknowledged the transaction has it on disk, and nobody waits for it here, so
    /// the journal gathers longer before it syncs.
    ///
    /// # Errors
    /// Like [`Self::submit`].
    pub fn admit_gossip(&self, encoded: &[u8]) -> Result<B256, PoolError> {
        self.admit_with(encoded, Urgency::Soon).map(|(hash, _)| hash)
    }

    fn admit_with(&self, encoded: &[u8], urgency: Urgency) -> Result<(B256, Ticket), PoolError> {
        let inner = &*self.inner;
        inner.journal()?.failed()?;
        let Received { transaction, hash, blobs } = receive(encoded, inner.takes_blobs)?;
        let rules = {
            let state = inner.state.lock();
            if state.get(&hash).is_some() {
                return Err(PoolError::AlreadyKnown);
            }
            state.rules().clone()
        };
        rules.check_form(&transaction)?;
        // EIP-2, before the cache is asked: blocks fill it without this check.
        if transaction.signature().normalize_s().is_some() {
            return Err(PoolError::Signature);
        }
        let sender = inner.senders.get_or_find(hash, || recover(&transaction)).ok_or(PoolError::Signature)?;
        if sender == SYSTEM_ACCOUNT {
            return Err(PoolError::SystemAccount { sender });
        }
        rules.check_next_block(&transaction)?;
        rules.check_own(&transaction)?;
        if let Some(missing) = missing_permission(inner.chain.permissions(&sender)?, &transaction) {
            return Err(PoolError::NotPermitted { sender, missing });
        }
        // The pool keeps and journals a blob transaction without its blobs.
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
        let (promoted, ticket) = inner.insert(&transaction, encoded, urgency)?;
        inner.announce(promoted);
        Ok((hash, ticket))
    }

    /// Second half of [`Self::submit`]: waits until the journal has the transaction on disk.
    ///
    /// # Errors
    /// [`PoolError::Journal`].
    pub async fn durable(&self, ticket: Ticket) -> Result<(), PoolError> {
        self.inner.journal()?.durable(ticket).await
    }

    /// Completes when a write or sync of the journal failed. The pool refuses everything from then on: the node must stop.
    pub async fn failure(&self) -> PoolError {
        match self.inner.journal() {
            Ok(journal) => journal.failure().await,
            Err(error) => error,
        }
    }

    /// The best transactions for a block on the head.
    pub fn best(&self, base_fee: Option<u64>) -> BestTransactions {
        BestTransactions::new(self.inner.state.clone(), base_fee)
    }

    /// Removes what the new head included or made invalid, promotes what it made executable. The block must be durable:
    /// its transactions leave the journal.
    pub fn on_block(&self, block: &ExecutedBlock) {
        self.inner.on_block(block);
    }

    /// Drops transactions that the proposer found invalid.
    pub fn remove(&self, hashes: &[B256]) {
        let mut state = self.inner.state.lock();
        state.remove(hashes);
        self.inner.journal_dropped(&mut state);
    }

    /// By hash.
    pub fn get(&self, hash: &B256) -> Option<PooledTransaction> {
        self.inner.state.lock().get(hash).map(|transaction| PooledTransaction::clone(transaction))
    }

    /// Sender of a pooled transaction.
    pub fn sender(&self, hash: &B256) -> Option<Address> {
        self.inner.state.lock().get(hash).map(|transaction| transaction.sender)
    }

    /// Sender of a block's transaction, pooled or not; `None` if its signature is invalid. A high `s` (EIP-2) is left to the
    /// block's validation. [`Self::admit`] does not recover it again.
    pub fn recover_sender(&self, transaction: &Transaction) -> Option<Address> {
        let hash = transaction.tx_hash();
        self.inner.senders.get_or_find(*hash, || self.sender(hash).or_else(|| recover(transaction)))
    }

    /// Whether a transaction is executable now: it can be in the next block.
    pub fn is_pending(&self, hash: &B256) -> bool {
        self.inner.state.lock().is_pending(hash)
    }

    /// Whether the next block can take a transaction: it is executable, and pays the base fee with all before it.
    pub fn is_offered(&self, hash: &B256) -> bool {
        self.inner.state.lock().is_offered(hash)
    }

    /// Nonce after this sender's executable transactions; `None` if it has none here.
    pub fn next_nonce(&self, sender: &Address) -> Option<u64> {
        let state = self.inner.state.lock();
        state.senders.get(sender).filter(|queue| queue.executable > 0).map(|queue| queue.next_nonce())
    }

    /// Counts.
    pub fn status(&self) -> PoolStatus {
        self.inner.state.lock().status()
    }

    /// Encoded bytes of all transactions.
    pub fn bytes(&self) -> usize {
        self.inner.state.lock().bytes()
    }

    /// Everything. Who has no use for all of it asks [`Self::bytes`] and [`Self::status`] first.
    pub fn content(&self) -> PoolContent {
        // The lock is held for copies of pointers only.
        let transactions = self.inner.state.lock().content();
        PoolContent::new(transactions)
    }

    /// Everything of one sender.
    pub fn content_from(&self, sender: &Address) -> PoolContent {
        let transactions = self.inner.state.lock().content_from(sender);
        PoolContent::new(transactions)
    }

    /// Every transaction that becomes executable (`newPendingTransactions`); bounded, slow readers lose the oldest.
    pub fn subscribe(&self) -> broadcast::Receiver<PooledTransaction> {
        self.inner.events.subscribe()
    }

    /// Completes when there is something to propose: executable, and paying the next block's base fee.
    pub async fn wait_for_pending(&self) {
        loop {
            let notified = self.inner.offers.notified();
            tokio::pin!(notified);
            notified.as_mut().enable();
            if self.inner.state.lock().has_offers() {
                return;
            }
            notified.await;
        }
    }
}

impl PoolInner {
    fn new(chain: Box<dyn Chain>, state: PoolState) -> Arc<Self> {
        Arc::new(Self {
            takes_blobs: state.rules().takes_blobs(),
            state: Arc::new(Mutex::new(state)),
            chain,
            senders: SenderCache::new(),
            events: broadcast::channel(PENDING_EVENTS_MAX).0,
            offers: Notify::new(),
            expired_at: Mutex::new(Instant::now()),
            journal: OnceLock::new(),
        })
    }

    fn journal(&self) -> Result<&Journal, PoolError> {
        self.journal.get().ok_or_else(|| {
            PoolError::journal(Path::new(JOURNAL_FILE), "use it", std::io::Error::other("it is not open yet"))
        })
    }

    /// Adds it to the pool and to the journal; what became executable.
    fn insert(
        &self,
        transaction: &PooledTransaction,
        encoded: &[u8],
        urgency: Urgency,
    ) -> Result<(Vec<Arc<PooledTransaction>>, Ticket), PoolError> {
        let journal = self.journal()?;
        let now = transaction.arrived;
        let mut read = None;
        loop {
            let mut state = self.state.lock();
            if let Insertion::Added(promoted) = state.insert(transaction, read, Origin::Client, now)? {
                // Under the lock, so that the journal tells what came and went in the order in which it did.
                let ticket = journal.push(&transaction.sender, encoded, urgency);
                self.journal_dropped(&mut state);
                return Ok((promoted, ticket));
            }
            drop(state);
            // Unknown here, or known as of a block that is not the head any more.
            read = Some(self.chain.sender(&transaction.sender)?);
        }
    }

    /// Tells the journal what left the pool other than by a block. Under the lock: what comes again comes after this.
    fn journal_dropped(&self, state: &mut PoolState) {
        let Ok(journal) = self.journal() else { return };
        for hash in state.take_dropped() {
            journal.push_dropped(&hash);
        }
    }

    /// Tells subscribers and the proposer what became executable.
    fn announce(&self, promoted: Vec<Arc<PooledTransaction>>) {
        if promoted.is_empty() {
            return;
        }
        self.offers.notify_waiters();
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
        // A lower base fee makes offers of what was pending before.
        self.offers.notify_waiters();
    }
}

impl LiveTransactions for PoolInner {
    fn size(&self) -> (usize, usize) {
        let state = self.state.lock();
        (state.bytes(), state.len())
    }

    fn all(&self) -> Vec<Arc<PooledTransaction>> {
        self.state.lock().by_arrival()
    }
}

/// Reads the journal into the pool.
fn read_journal(path: &Path, state: &mut PoolState, chain: &dyn Chain) -> Result<JournalFile, PoolError> {
    let (mut fatal, mut dropped) = (None, 0_usize);
    let file = JournalFile::open(path, &mut |entry| match restore_entry(&entry, state, chain) {
        Ok(()) => {}
        Err(error) if error.is_fatal() => fatal = Some(error),
        Err(error) => {
            debug!(%error, "dropped a transaction of the journal");
            dropped = dropped.saturating_add(1);
        }
    })?;
    if let Some(error) = fatal {
        return Err(error);
    }
    let restored = state.len();
    if restored > 0 || dropped > 0 {
        info!(restored, dropped, "took the journal's transactions back");
    }
    Ok(file)
}

fn restore_entry(entry: &JournalEntry<'_>, state: &mut PoolState, chain: &dyn Chain) -> Result<(), PoolError> {
    if let Some(hash) = entry.dropped() {
        state.drop_again(&hash);
        return Ok(());
    }
    let (transaction, hash) = decode(entry.encoded)?;
    let transaction = PooledTransaction::new(transaction, hash, entry.sender, entry.encoded.len(), Instant::now());
    let restored = restore_transaction(transaction, state, chain);
    match &restored {
        // In a block, or here already.
        Ok(()) | Err(PoolError::NonceTooLow { .. } | PoolError::AlreadyKnown) => {}
        Err(_) => state.refuse(hash),
    }
    restored
}

fn restore_transaction(
    transaction: PooledTransaction,
    state: &mut PoolState,
    chain: &dyn Chain,
) -> Result<(), PoolError> {
    state.rules().check(&transaction.transaction)?;
    let transaction = if state.rules().free_gas { transaction.with_free_gas() } else { transaction };
    let now = transaction.arrived;
    if let Insertion::AccountNeeded = state.insert(&transaction, None, Origin::Journal, now)? {
        let read = chain.sender(&transaction.sender)?;
        state.insert(&transaction, Some(read), Origin::Journal, now)?;
    }
    Ok(())
}

fn record_status(state: &PoolState) {
    let status = state.status();
    metrics::gauge!("pervade_txpool_pending").set(status.pending as f64);
    metrics::gauge!("pervade_txpool_queued").set(status.queued as f64);
    metrics::gauge!("pervade_txpool_bytes").set(state.bytes() as f64);
}
