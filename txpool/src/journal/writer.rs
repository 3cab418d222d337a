//! The journal's writer thread, which makes many transactions durable with one sync (group commit).
use super::file::{JournalFile, RecordBuffer};
use crate::{PoolError, PooledTransaction};
use alloy_primitives::Address;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::{
    io, mem,
    path::PathBuf,
    sync::{Arc, Weak},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};
use tokio::sync::watch;
use tracing::{error, info, warn};

/// The record size, in entries, that indicates a burst. The next record then waits for more entries to share its sync.
const BUSY_TRANSACTIONS: u32 = 8;
/// The idle time after which a record stops waiting for more entries.
const GATHER_STEP: Duration = Duration::from_micros(400);
/// The maximum time that a record waits for more entries, which is about the duration of a sync.
const GATHER_MAX: Duration = Duration::from_millis(3);
/// The time that a record waits if it only contains gossiped transactions. The node that acknowledged them has already
/// synced them, so they usually share the sync of a later client's transaction.
const GOSSIP_GATHER_MAX: Duration = Duration::from_millis(500);

/// The size up to which a running pool does not rewrite its journal.
const REWRITE_BYTES_MIN: u64 = 16 << 20;
/// The same for a pool that closes. The next start would decode and validate every included transaction again.
const CLOSING_REWRITE_BYTES_MIN: u64 = 256 << 10;

/// The sync urgency of a journal entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// The entry is synced with the next urgent one, or after [`GOSSIP_GATHER_MAX`].
    Soon,
    /// The entry is synced promptly, because a caller may be waiting for it.
    Now,
}

/// The pool contents that a journal rewrite needs.
///
/// An implementation must not own the database. The writer thread holds a strong reference during a rewrite, so it
/// could end up closing the database after the pool has been dropped.
pub(crate) trait LiveTransactions: Send + Sync {
    /// Returns the total encoded size and the number of pooled transactions.
    fn size(&self) -> (usize, usize);
    /// Returns all pooled transactions in order of arrival.
    fn all(&self) -> Vec<Arc<PooledTransaction>>;
}

/// A handle to the journal record that contains a transaction. Later records have higher tickets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(pub(super) u64);

/// The handle to the writer thread. Dropping it syncs the queued entries and joins the thread.
pub(crate) struct JournalWriter {
    path: PathBuf,
    shared: Arc<WriterShared>,
    progress: watch::Receiver<SyncProgress>,
    /// A channel that closes when the thread exits. Unlike `progress`, it does not wake its waiters at every sync.
    running: watch::Receiver<()>,
    thread: Option<JoinHandle<()>>,
}

struct WriterShared {
    queue: Mutex<JournalQueue>,
    wake: Condvar,
}

struct JournalQueue {
    buffer: RecordBuffer,
    /// The ticket of the record that is being collected in `buffer`.
    ticket: u64,
    /// The highest urgency among the entries in `buffer`.
    urgency: Option<Urgency>,
    closed: bool,
}

#[derive(Debug, Clone, Default)]
struct SyncProgress {
    /// The ticket of the last durable record.
    synced: u64,
    failure: Option<JournalFailure>,
}

#[derive(Debug, Clone)]
struct JournalFailure {
    action: &'static str,
    source: Arc<io::Error>,
}

impl JournalWriter {
    /// Starts the writer thread, which consults `live` to decide on and perform rewrites.
    ///
    /// # Errors
    /// Returns [`PoolError::Journal`] if the thread cannot be spawned.
    pub(crate) fn start(file: JournalFile, live: Weak<dyn LiveTransactions>) -> Result<Self, PoolError> {
        let path = file.path().to_owned();
        let queue = JournalQueue { buffer: RecordBuffer::default(), ticket: 1, urgency: None, closed: false };
        let shared = Arc::new(WriterShared { queue: Mutex::new(queue), wake: Condvar::new() });
        let (sender, progress) = watch::channel(SyncProgress::default());
        let worker = JournalWorker { file, shared: shared.clone(), live, progress: sender, last_transactions: 0 };
        let (running_sender, running) = watch::channel(());
        let work = move || {
            worker.run();
            drop(running_sender);
        };
        let thread = thread::Builder::new()
            .name("pool-journal".into())
            .spawn(work)
            .map_err(|error| PoolError::journal(&path, "start the writer thread", error))?;
        Ok(Self { path, shared, progress, running, thread: Some(thread) })
    }

    /// Queues a transaction for the next record. It is durable once [`Self::durable`] completes for the returned
    /// ticket.
    pub(crate) fn push(&self, sender: &Address, encoded: &[u8], urgency: Urgency) -> Ticket {
        let mut queue = self.shared.queue.lock();
        let wakes = Some(urgency) > queue.urgency;
        queue.urgency = queue.urgency.max(Some(urgency));
        queue.buffer.push(sender, encoded.len(), |out| out.extend_from_slice(encoded));
        let ticket = Ticket(queue.ticket);
        drop(queue);
        if wakes {
            self.shared.wake.notify_one();
        }
        ticket
    }

    /// Waits until the ticket's record is durable.
    pub(crate) async fn durable(&self, ticket: Ticket) -> Result<(), PoolError> {
        let mut progress = self.progress.clone();
        let done = progress.wait_for(|progress| progress.synced >= ticket.0 || progress.failure.is_some()).await;
        match done {
            Ok(progress) if progress.synced >= ticket.0 => Ok(()),
            Ok(progress) => Err(self.error(progress.failure.as_ref())),
            Err(_) => Err(self.error(None)),
        }
    }

    /// Returns an error if the writer has failed.
    pub(crate) fn failed(&self) -> Result<(), PoolError> {
        match &self.progress.borrow().failure {
            Some(failure) => Err(self.error(Some(failure))),
            None => Ok(()),
        }
    }

    /// Waits until the writer fails, and returns the error.
    pub(crate) async fn failure(&self) -> PoolError {
        // Nothing is ever sent, so this returns only when the channel closes.
        let _ = self.running.clone().changed().await;
        self.error(self.progress.borrow().failure.as_ref())
    }

    fn error(&self, failure: Option<&JournalFailure>) -> PoolError {
        let (action, source) = match failure {
            Some(failure) => (failure.action, failure.source.clone()),
            None => ("reach the writer thread", Arc::new(io::Error::other("the thread has exited"))),
        };
        PoolError::Journal { path: self.path.clone(), action, source }
    }
}

impl Drop for JournalWriter {
    fn drop(&mut self) {
        self.shared.queue.lock().closed = true;
        self.shared.wake.notify_one();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

struct JournalWorker {
    file: JournalFile,
    shared: Arc<WriterShared>,
    live: Weak<dyn LiveTransactions>,
    progress: watch::Sender<SyncProgress>,
    /// The number of entries in the previous record.
    last_transactions: u32,
}

impl JournalWorker {
    fn run(mut self) {
        let mut buffer = RecordBuffer::default();
        while let Some(ticket) = self.next_record(&mut buffer) {
            let result = self.file.append(&mut buffer);
            if result.is_ok() {
                self.progress.send_modify(|progress| progress.synced = ticket);
            }
            if let Err(error) = result.and_then(|()| self.rewrite_if_mostly_obsolete(REWRITE_BYTES_MIN)) {
                return self.fail(error);
            }
        }
        if let Err(error) = self.rewrite_if_mostly_obsolete(CLOSING_REWRITE_BYTES_MIN) {
            warn!(%error, "failed to shorten the transaction journal");
        }
    }

    /// Waits for entries, moves them into `buffer` and returns their ticket. Returns `None` once the pool has been
    /// dropped.
    fn next_record(&mut self, buffer: &mut RecordBuffer) -> Option<u64> {
        let mut queue = self.shared.queue.lock();
        while queue.buffer.is_empty() {
            if queue.closed {
                return None;
            }
            self.shared.wake.wait(&mut queue);
        }
        let can_wait = |queue: &mut JournalQueue| queue.urgency == Some(Urgency::Soon) && !queue.closed;
        self.shared.wake.wait_while_for(&mut queue, can_wait, GOSSIP_GATHER_MAX);
        if queue.urgency == Some(Urgency::Now) && self.last_transactions >= BUSY_TRANSACTIONS {
            let start = Instant::now();
            let mut gathered = 0;
            while queue.buffer.count() > gathered && !queue.closed && start.elapsed() < GATHER_MAX {
                gathered = queue.buffer.count();
                MutexGuard::unlocked(&mut queue, || thread::sleep(GATHER_STEP));
            }
        }
        self.last_transactions = queue.buffer.count();
        queue.urgency = None;
        mem::swap(&mut queue.buffer, buffer);
        let ticket = queue.ticket;
        queue.ticket = ticket.saturating_add(1);
        Some(ticket)
    }

    /// Rewrites the journal if most of it is obsolete.
    ///
    /// No acknowledged transaction is lost, because each is either still pooled or was included in a durable block,
    /// replaced, evicted or rejected. Entries that are queued for the next record may be written twice.
    fn rewrite_if_mostly_obsolete(&mut self, bytes_min: u64) -> Result<(), PoolError> {
        let Some(live) = self.live.upgrade() else { return Ok(()) };
        let (bytes, count) = live.size();
        if !self.file.is_mostly_obsolete(bytes, count, bytes_min) {
            return Ok(());
        }
        let all = live.all();
        drop(live);
        self.file = JournalFile::create(self.file.path(), &all)?;
        info!(transactions = all.len(), "rewrote the transaction journal");
        Ok(())
    }

    fn fail(self, error: PoolError) {
        error!(%error, "transaction journal failed; rejecting all further transactions");
        let failure = match error {
            PoolError::Journal { action, source, .. } => JournalFailure { action, source },
            other => JournalFailure { action: "write", source: Arc::new(io::Error::other(other.to_string())) },
        };
        self.progress.send_modify(|progress| progress.failure = Some(failure));
    }
}
