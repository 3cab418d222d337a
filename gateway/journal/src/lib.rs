//! The durable journal of device messages that are not on chain yet.
//!
//! ```text
//!  subscriptions ── append ──► queue ──► group commit, fsync ──► acknowledgment to the source
//!                                              │
//!  service loop ─── transact ──► journal thread ──► journal.log ── checkpoint ──► journal.redb
//! ```
//!
//! A commit appends one chunk to the log. The rows that have changed since the last checkpoint are also kept in memory,
//! so a message that is published before the next one never reaches the database. Such a message is encoded once, for
//! the log, and is never decoded.
//!
//! # Invariants
//! - One thread owns the files, so the async runtime never waits for the disk.
//! - An appended message is committed exactly once and in order, or not at all if the process ends first. A failed
//!   commit is retried until it succeeds, and nothing is acknowledged in the meantime.
//! - An entry and the record by which its redelivery is recognized are committed together.
//! - A tenant's entries exceed its share, or the spare space beyond it, by at most one message. Memory use does not
//!   depend on the backlog.
//! - The files hold private messages and their hashes only in encrypted form, and each key is destroyed when its
//!   last message leaves.
//!
//! # Non-goals
//! The journal does not decide what is published or when, and it does not interpret the rows that its user keeps in a
//! [`Table`].
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![deny(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing))]

mod checkpoint;
mod clock;
mod entry;
mod error;
mod feeds;
mod keyring;
mod log;
mod medium;
mod private;
mod recent;
mod sealed;
mod spans;
mod synced_end;
mod table;
pub mod test_utils;
mod transaction;
mod writer;

pub use entry::{EntryKind, FleetDevice, JournaledMessage};
pub use error::JournalError;
pub use feeds::{DeliveryStatus, FeedId, FeedState, FeedUpdate, LatestValue, Receipt, Repetition};
pub use medium::FORMAT;
pub use private::PrivateBacklog;
pub use transaction::{Backlog, Page, Row, Table, Transaction};

use alloy_primitives::{Address, B256};
use clock::ArrivalClock;
use entry::Origin;
use medium::{Directory, Medium};
use parking_lot::Mutex;
use pervade_bindings::{Tenant, note_time};
use pervade_contracts::Rules;
use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, mpsc},
    thread::JoinHandle,
    time::{Duration, Instant},
};
use tokio::sync::{Notify, oneshot};
use writer::{Command, QueuedAppend, Writer};

/// The default size of a journal in megabytes. It holds about 12 million typical messages.
pub const JOURNAL_MEGABYTES_DEFAULT: u64 = 4_096;
/// The maximum amount by which the gateway's clock may lag behind a validator's.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_secs(2);
/// The size of the messages that wait for a commit at which further appends wait.
const QUEUED_BYTES_MAX: u64 = 8 << 20;
/// The bytes that an append without an entry counts toward [`QUEUED_BYTES_MAX`].
const EMPTY_APPEND_BYTES: u64 = 256;
/// The number of entries that a subscription with a quorum may hold even if its tenant's share is full. It is a batch
/// and a quarter, because some of them may be messages that the other gateways do not have.
const SPARE_ENTRIES: u64 = Rules::LATEST.limits.batch_messages_max as u64 * 5 / 4;
/// The most by which such entries may exceed a share. For a small share, the limit is half of the share.
const SPARE_BYTES_MAX: u64 = 64 << 20;

/// A message to commit, with the changes to the state of its subscription.
pub struct Append {
    /// The entry, or `None` if the message is not to be published. The journal assigns its number.
    pub entry: Option<JournaledMessage>,
    /// The payloads that take the place of the message's own, if it was split. They are committed atomically.
    pub parts: Vec<alloy_primitives::Bytes>,
    /// The changes to the state of the subscription, if a subscription delivered the message.
    pub feed: Option<FeedUpdate>,
    /// Called on the journal's thread once this append and all earlier ones are durable.
    pub on_synced: Box<dyn FnOnce() + Send>,
}

/// A snapshot of the journal's contents and health.
#[derive(Debug, Clone, Default)]
pub struct JournalSummary {
    /// The backlogs of the tenants that have entries.
    pub backlogs: BTreeMap<Tenant, Backlog>,
    /// The arrival time of the oldest entry in Unix milliseconds.
    pub oldest_ms: Option<u64>,
    /// The error that keeps the journal from committing messages.
    pub failure: Option<JournalError>,
    /// The time at which this process found that the chain has batches which the journal lacks.
    pub restored_at_ms: Option<u64>,
}

/// The state that the journal's thread publishes.
#[derive(Default)]
struct Progress {
    summary: JournalSummary,
    last_number: u64,
    accounts: Vec<Address>,
    /// The private streams that have messages.
    private: BTreeMap<B256, PrivateBacklog>,
    /// The bytes of each tenant that wait for a commit.
    queued: BTreeMap<Tenant, u64>,
    /// The number of entries of each subscription that has any.
    origins: BTreeMap<Origin, u64>,
    /// The same for the entries that wait for a commit and may use the spare space.
    queued_origins: BTreeMap<Origin, u64>,
    /// The number of tenants among which the journal is divided.
    tenants: u64,
}

impl Progress {
    /// Returns the size of a tenant's entries, including those that wait for a commit.
    fn used_bytes(&self, tenant: Tenant) -> u64 {
        let stored = self.summary.backlogs.get(&tenant).map_or(0, |backlog| backlog.bytes);
        stored.saturating_add(self.queued.get(&tenant).copied().unwrap_or_default())
    }
}

struct Shared {
    progress: Mutex<Progress>,
    clock: Mutex<ArrivalClock>,
    /// Notifies all waiters after a commit.
    committed: Notify,
    /// Notifies the service loop after the commit of an urgent message.
    urgent: Notify,
    bytes_max: u64,
}

/// The journal's thread. Dropping this stops it, which releases the lock on the directory.
struct WriterThread {
    commands: mpsc::Sender<Command>,
    thread: Option<JoinHandle<()>>,
}

impl WriterThread {
    /// Sends a command that must not wait for the current group of appends.
    fn interrupt(&self, command: Command) {
        let _ = self.commands.send(command);
        self.thread.iter().for_each(|thread| thread.thread().unpark());
    }
}

impl Drop for WriterThread {
    fn drop(&mut self) {
        self.interrupt(Command::Stop);
        let is_other = |thread: &JoinHandle<()>| thread.thread().id() != std::thread::current().id();
        if let Some(thread) = self.thread.take().filter(is_other) {
            let _ = thread.join();
        }
    }
}

/// A handle to a gateway's journal. It is cheap to clone, and the journal closes with its last handle.
#[derive(Clone)]
pub struct Journal {
    shared: Arc<Shared>,
    writer: Arc<WriterThread>,
    directory: Option<Arc<Path>>,
}

impl Journal {
    /// Opens or creates the journal of the gateway `account`, which may hold `megabytes` of messages. This blocks while
    /// the database is checked after a crash, or migrated after [`Self::note_protocol_version`].
    ///
    /// # Errors
    /// Returns an error if the directory is in use, is damaged or cannot be written. A journal of another format is refused and
    /// left untouched.
    pub fn open(directory: &Path, megabytes: u64, account: Address) -> Result<Self, JournalError> {
        // The chain's protocol version is not known yet, so only a noted one counts.
        FORMAT.migrate(directory, 0)?;
        let medium = Directory::lock(directory)?;
        medium::check_lengths(directory)?;
        let start = || Self::start(Box::new(medium), megabytes.saturating_mul(1 << 20), account);
        let journal = medium::naming_damage(directory, start)?;
        note_time(journal.now_ms());
        Ok(Self { directory: Some(directory.into()), ..journal })
    }

    /// Verifies the checksums of the database and the log in `directory`, and decrypts the private records. The check
    /// writes, so it works on a copy in the file `scratch`. Returns a warning if the log is absent or empty.
    ///
    /// # Errors
    /// Returns an error if the journal is in use, has another format, cannot be read or is corrupt.
    pub fn check(directory: &Path, scratch: &Path) -> Result<Option<String>, JournalError> {
        medium::check(directory, scratch)
    }

    /// Notes the chain's protocol version, so that the next opening runs the migrations that have waited for it.
    pub fn note_protocol_version(&self, version: u16) {
        if let Some(directory) = &self.directory
            && let Err(error) = FORMAT.note_activation(directory, version)
        {
            // The journal keeps its format, and the next run tries again.
            tracing::warn!(%error, "failed to note the protocol version");
        }
    }

    /// Returns the journal's directory, if it has one. The journal ignores other files in it.
    pub fn directory(&self) -> Option<&Path> {
        self.directory.as_deref()
    }

    fn start(medium: Box<dyn Medium>, bytes_max: u64, account: Address) -> Result<Self, JournalError> {
        let progress = Mutex::default();
        let clock = Mutex::new(ArrivalClock::new());
        let shared = Arc::new(Shared { progress, clock, committed: Notify::new(), urgent: Notify::new(), bytes_max });
        let writer = Writer::open(medium, account, shared.clone())?;
        let (commands, received) = mpsc::channel();
        let thread = std::thread::Builder::new().name("gateway-journal".into()).spawn(move || writer.run(&received))?;
        Ok(Self { shared, writer: Arc::new(WriterThread { commands, thread: Some(thread) }), directory: None })
    }

    /// Returns the accounts that the gateway has had, oldest first. The last one is its current account.
    pub fn accounts(&self) -> Vec<Address> {
        self.shared.progress.lock().accounts.clone()
    }

    /// Binds a new journal to a chain, or checks that it belongs to that chain.
    pub async fn bind(&self, genesis_hash: B256) -> Result<(), JournalError> {
        self.transact(move |transaction| writer::claim(transaction, "genesis", genesis_hash.as_slice())).await
    }

    /// Runs `work` in an atomic transaction on the journal's thread, and syncs its changes if it made any. The
    /// transaction sees all acknowledged messages.
    ///
    /// # Errors
    /// Returns the error of `work`, whose changes are then rolled back. After a storage error, they reappear if the
    /// process ends before its next commit and they have reached the disk anyway.
    pub async fn transact<T, F>(&self, work: F) -> Result<T, JournalError>
    where
        T: Send + 'static,
        F: FnOnce(&mut Transaction<'_>) -> Result<T, JournalError> + Send + 'static,
    {
        let (sender, result) = oneshot::channel();
        let job = move |writer: &mut Writer| drop(sender.send(writer.transact(work)));
        self.writer.interrupt(Command::Run(Box::new(job)));
        result.await.unwrap_or_else(|_| Err(JournalError::Storage("its thread has stopped".to_owned())))
    }

    /// Removes entries. Numbers that are no longer in the journal are ignored.
    pub async fn remove(&self, numbers: Vec<u64>) -> Result<(), JournalError> {
        if numbers.is_empty() {
            return Ok(());
        }
        self.transact(|transaction| numbers.into_iter().try_for_each(|number| transaction.remove(number).map(drop)))
            .await
    }

    /// Queues a message for the next commit. Waits while the tenant's share is full or the disk is behind.
    ///
    /// If the future is dropped, the message has not been queued.
    pub async fn append(&self, tenant: Tenant, append: Append) {
        self.enqueue(tenant, append, None).await;
    }

    /// Queues a message that a quorum of gateways must confirm. Unlike [`Self::append`], it does not wait for a full
    /// share while its subscription has fewer than a batch and a quarter of entries.
    ///
    /// Gateways read their subscriptions at different speeds. Their shares could otherwise fill with the messages of
    /// different subscriptions, and each gateway would wait for confirmations that the others have no space to give.
    pub async fn append_for_quorum(&self, tenant: Tenant, append: Append) {
        let origin = append.entry.as_ref().map(JournaledMessage::origin);
        self.enqueue(tenant, append, origin).await;
    }

    async fn enqueue(&self, tenant: Tenant, append: Append, origin: Option<Origin>) {
        let bytes = match &append.entry {
            Some(entry) if entry.kind != EntryKind::Private => entry.charged_bytes(),
            entry => {
                EMPTY_APPEND_BYTES + entry.as_ref().map_or(0, |one| one.payload.len() + one.signature.len()) as u64
            }
        };
        let bytes = bytes.saturating_add(append.parts.iter().map(|part| part.len() as u64).sum());
        let has_message = append.entry.is_some();
        loop {
            let committed = self.shared.committed.notified();
            {
                let mut progress = self.shared.progress.lock();
                let is_full = has_message
                    && self.has_used_share(&progress, tenant)
                    && !origin.is_some_and(|origin| self.has_spare_space(&progress, tenant, origin));
                if !is_full && progress.queued.values().sum::<u64>() < QUEUED_BYTES_MAX {
                    let queued = progress.queued.entry(tenant).or_default();
                    *queued = queued.saturating_add(bytes);
                    if let Some(origin) = origin {
                        let queued = progress.queued_origins.entry(origin).or_default();
                        *queued = queued.saturating_add(1);
                    }
                    break;
                }
            }
            committed.await;
        }
        let queued = QueuedAppend { append, queued_at: Instant::now(), tenant, bytes, origin };
        let _ = self.writer.commands.send(Command::Append(queued));
    }

    /// Has the queued messages committed without waiting for more, because the last one is urgent.
    pub fn hurry(&self) {
        self.writer.interrupt(Command::Hurry);
    }

    /// Waits until the messages before a call of [`Self::hurry`] have been committed.
    pub async fn wait_for_urgent(&self) {
        self.shared.urgent.notified().await;
    }

    /// Waits until all messages that have been appended are durable.
    pub async fn flush(&self) {
        let (sender, synced) = oneshot::channel();
        let on_synced = Box::new(move || sender.send(()).unwrap_or_default());
        self.append(Tenant::Anyone, Append { parts: Vec::new(), entry: None, feed: None, on_synced }).await;
        let _ = synced.await;
    }

    /// Waits until the journal has committed an entry with a number greater than `number`.
    pub async fn wait_for_entry_after(&self, number: u64) {
        loop {
            let committed = self.shared.committed.notified();
            if self.last_number() > number {
                return;
            }
            committed.await;
        }
    }

    /// Waits until the messages that a private stream has now have left the journal.
    ///
    /// # Errors
    /// Returns an error if the journal cannot be read.
    pub async fn wait_for_private_removal(&self, stream: B256) -> Result<(), JournalError> {
        let numbers = || self.transact(move |transaction| transaction.private_numbers(stream));
        let end = numbers().await?.end;
        loop {
            let committed = self.shared.committed.notified();
            let left = numbers().await?;
            if left.is_empty() || left.start >= end {
                return Ok(());
            }
            committed.await;
        }
    }

    /// Waits until no public entry of a source up to `number` is left. Returns the number up to which that holds.
    ///
    /// This method is cancel safe.
    pub async fn wait_for_removal(&self, source: B256, number: u64) -> u64 {
        loop {
            let committed = self.shared.committed.notified();
            let last_number = self.last_number();
            let removed_until = self.transact(move |transaction| {
                let mut oldest = transaction.of_source(EntryKind::Unsigned, source, Page { after: 0, limit: 1 })?;
                oldest.extend(transaction.of_source(EntryKind::Signed, source, Page { after: 0, limit: 1 })?);
                Ok(oldest.iter().map(|entry| entry.number.saturating_sub(1)).fold(last_number, u64::min))
            });
            if let Some(until) = removed_until.await.ok().filter(|until| *until >= number) {
                return until;
            }
            committed.await;
        }
    }

    /// Records that the chain has batches of this gateway which the journal lacks.
    pub fn note_restore(&self) {
        let now_ms = self.now_ms();
        self.shared.progress.lock().summary.restored_at_ms = Some(now_ms);
    }

    /// Returns whether a restore was found after a time.
    pub fn is_restored_since(&self, unix_ms: u64) -> bool {
        self.shared.progress.lock().summary.restored_at_ms > Some(unix_ms)
    }

    /// Divides the journal equally among a number of tenants.
    pub fn set_tenants(&self, tenants: usize) {
        self.shared.progress.lock().tenants = tenants as u64;
        self.shared.committed.notify_waiters();
    }

    /// Returns whether a tenant's next message has to wait for space.
    pub fn is_full(&self, tenant: Tenant) -> bool {
        self.has_used_share(&self.shared.progress.lock(), tenant)
    }

    fn has_used_share(&self, progress: &Progress, tenant: Tenant) -> bool {
        progress.used_bytes(tenant) >= self.share_of(progress)
    }

    fn has_spare_space(&self, progress: &Progress, tenant: Tenant, origin: Origin) -> bool {
        let counts = [&progress.origins, &progress.queued_origins];
        let entries = counts.iter().filter_map(|counts| counts.get(&origin)).sum::<u64>();
        let share = self.share_of(progress);
        entries < SPARE_ENTRIES && progress.used_bytes(tenant) < share.saturating_add(SPARE_BYTES_MAX.min(share / 2))
    }

    fn share_of(&self, progress: &Progress) -> u64 {
        (self.shared.bytes_max / progress.tenants.max(1)).max(1)
    }

    /// Returns the bytes that each tenant may use.
    pub fn share(&self) -> u64 {
        self.share_of(&self.shared.progress.lock())
    }

    /// Returns the size of the journal in bytes, which the tenants share.
    pub fn bytes_max(&self) -> u64 {
        self.shared.bytes_max
    }

    /// Returns the journal's contents and health as of the last commit.
    pub fn summary(&self) -> JournalSummary {
        self.shared.progress.lock().summary.clone()
    }

    /// Returns the backlog of a private stream, if it has messages.
    pub fn private_backlog(&self, stream: B256) -> Option<PrivateBacklog> {
        self.shared.progress.lock().private.get(&stream).copied()
    }

    /// Returns the private streams that have messages.
    pub fn private_streams(&self) -> Vec<B256> {
        self.shared.progress.lock().private.keys().copied().collect()
    }

    /// Returns whether `gateways` has an earlier account of this gateway, but not its current one.
    pub fn awaits_replacement(&self, gateways: &[Address]) -> bool {
        let mut named = self.accounts().into_iter().map(|account| gateways.contains(&account));
        named.next_back() == Some(false) && named.any(|is_named| is_named)
    }

    /// Returns the number of the newest entry that was ever committed, or 0.
    pub fn last_number(&self) -> u64 {
        self.shared.progress.lock().last_number
    }

    /// Returns the time for a message that arrives now, in Unix milliseconds. It does not run backward, even across
    /// restarts, unless [`Self::set_clock_back`] is called.
    pub fn now_ms(&self) -> u64 {
        let now_ms = self.shared.clock.lock().now_ms();
        note_time(now_ms);
        now_ms
    }

    /// Returns whether the clock has been compared with the chain. Until then, it may be far behind.
    pub fn is_clock_set(&self) -> bool {
        self.shared.clock.lock().has_seen_block
    }

    /// Moves the clock forward if it is behind a block's timestamp, which is in Unix seconds.
    pub fn see_block(&self, timestamp: u64) {
        self.shared.clock.lock().see_block(timestamp);
    }

    /// Like [`Self::see_block`], but a clock that is in doubt takes the node's time, because an idle chain's head is old.
    pub fn see_node(&self, head_seconds: u64, node_seconds: Option<u64>) {
        let mut clock = self.shared.clock.lock();
        let node_seconds = node_seconds.filter(|_| clock.spans.is_open());
        clock.see_block(head_seconds.max(node_seconds.unwrap_or_default()));
    }

    /// Sets the clock back to the chain's time, after the chain has shown that arrival times are in the future.
    pub fn set_clock_back(&self, chain_ms: u64) {
        self.shared.clock.lock().set_back(chain_ms);
    }
}

#[cfg(test)]
mod tests;
