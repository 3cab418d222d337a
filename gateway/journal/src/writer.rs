//! The thread that owns the files. It groups appends into commits and recovers from storage failures.
use super::{
    Append, EntryKind, JournalError, JournaledMessage, Page, Shared, Table, Transaction,
    checkpoint::Tables,
    entry::Origin,
    feeds::DeliveryStatus,
    keyring::Keyring,
    log::Log,
    medium::Medium,
    spans::{Boot, Spans},
};
use alloy_primitives::{Address, hex};
use metrics::counter;
use pervade_bindings::Tenant;
use prost::Message;
use redb::CompactionMode;
use std::{
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError},
    },
    time::{Duration, Instant},
};

/// The size of the log at which a checkpoint is made, unless it waits for a backlog to leave.
pub(super) const CHECKPOINT_BYTES: usize = 8 << 20;
/// The size of the log at which a checkpoint no longer waits.
pub(super) const LOG_BYTES_MAX: usize = 4 * CHECKPOINT_BYTES;
/// The number of entries in memory that count as a backlog. A checkpoint would write each of them a second time, which
/// costs several times as much as the rest of its way through the journal.
pub(super) const BACKLOG_ENTRIES_MIN: usize = 1_024;
/// The growth of the log between two attempts at a checkpoint. On a full disk, entries must be able to leave in between.
const CHECKPOINT_RETRY_BYTES: usize = CHECKPOINT_BYTES / 8;
/// The memory of the changes at which a checkpoint is made. It holds about 50,000 typical messages, so a backlog of a few
/// seconds is written only to the log.
pub(super) const CHANGED_BYTES_MAX: usize = 32 << 20;
/// The size and the age at which deferred changes are synced even without another commit.
pub(super) const DEFERRED_BYTES_MAX: usize = 256 << 10;
const DEFERRED_TIME_MAX: Duration = Duration::from_secs(120);
/// The pause in arrivals after which a group is committed. A broker that waits for acknowledgments causes such a
/// pause, so a small in-flight window costs only this much per round trip.
const GROUP_PAUSE: Duration = Duration::from_millis(3);
/// The longest time for which a message waits for its group. Every commit writes at least one page.
const GROUP_TIME_MAX: Duration = Duration::from_millis(50);
/// The minimum time between two commits for urgent messages, which limits the syncs that a flood of them causes.
const URGENT_PAUSE: Duration = Duration::from_millis(10);
/// The maximum number of messages in one commit.
const GROUP_MESSAGES_MAX: usize = 4_096;
/// The time after its last message at which the state of a subscription is deleted.
const FEED_EXPIRY_MS: u64 = 400 * 24 * 60 * 60 * 1_000;

/// The keys of the counters in [`Table::META`].
const LAST_NUMBER: &str = "last_number";
const CLOCK: &str = "clock_ms";
const SPANS: &[u8] = b"clock_spans";

pub(super) enum Command {
    Append(QueuedAppend),
    /// Commit the open group without waiting for more messages.
    Hurry,
    Run(Box<dyn FnOnce(&mut Writer) + Send>),
    Stop,
}

/// An append, and the bytes that are reserved for it until it is committed.
pub(super) struct QueuedAppend {
    pub(super) append: Append,
    pub(super) queued_at: Instant,
    pub(super) tenant: Tenant,
    pub(super) bytes: u64,
    /// The subscription, if the entry may use the spare space of a full share.
    pub(super) origin: Option<Origin>,
}

pub(super) struct Writer {
    /// The tables, or `None` after a failure.
    tables: Option<Tables>,
    log: Log,
    synced_at: Instant,
    /// The size that the log must reach before a transaction is followed by another attempt at a checkpoint.
    retry_checkpoint_at: usize,
    medium: Box<dyn Medium>,
    /// The keys, which are loaded with the database.
    keyring: Keyring,
    shared: Arc<Shared>,
    /// The appends that are not known to be durable, in order.
    waiting: Vec<QueuedAppend>,
    /// Whether the medium has space set aside. Messages are only committed while it has.
    has_reserve: bool,
    /// Whether no transaction has been committed since the database was opened.
    is_reopened: bool,
    /// The time before which the database is not reopened.
    reopen_at: Instant,
}

impl Writer {
    pub(super) fn open(medium: Box<dyn Medium>, account: Address, shared: Arc<Shared>) -> Result<Self, JournalError> {
        let mut writer = Self {
            tables: None,
            log: Log::default(),
            synced_at: Instant::now(),
            retry_checkpoint_at: 0,
            medium,
            keyring: Keyring::default(),
            shared: shared.clone(),
            waiting: Vec::new(),
            has_reserve: false,
            is_reopened: false,
            reopen_at: Instant::now(),
        };
        let boot = writer.medium.boot();
        let start = |transaction: &mut Transaction<'_>| {
            shared.progress.lock().accounts = adopt(transaction, account)?;
            let clock_ms = resume_clock(transaction, &shared, boot.clone())?;
            transaction.forget_sessions(clock_ms.saturating_sub(FEED_EXPIRY_MS), account)?;
            transaction.forget_feeds_before(clock_ms.saturating_sub(FEED_EXPIRY_MS))
        };
        // A failure frees the reserve, so a second attempt can succeed on a full disk.
        writer.transact(start).or_else(|_| {
            writer.reopen_at = Instant::now();
            writer.transact(start)
        })?;
        Ok(writer)
    }

    pub(super) fn run(mut self, commands: &Receiver<Command>) {
        // The time at which the open group must be committed, and the time at which it is if nothing else arrives.
        let mut deadline = Instant::now();
        let mut due = Instant::now();
        let mut is_urgent = false;
        let mut next_urgent = Instant::now();
        loop {
            let is_failing = self.shared.progress.lock().summary.failure.is_some();
            let has_work = is_failing || !self.waiting.is_empty();
            let is_overdue = Instant::now() >= deadline || !is_failing && self.waiting.len() >= GROUP_MESSAGES_MAX;
            let command = match has_work {
                true if is_overdue => Err(RecvTimeoutError::Timeout),
                true => poll(commands, due),
                false => commands.recv().map_err(RecvTimeoutError::from),
            };

            let now = Instant::now();
            match command {
                Ok(Command::Append(append)) => {
                    if !has_work {
                        deadline = now + GROUP_TIME_MAX;
                    }
                    due = if is_failing { deadline } else { deadline.min(append.queued_at + GROUP_PAUSE) };
                    self.waiting.push(append);
                }
                Ok(Command::Hurry) if is_failing => {}
                Ok(Command::Hurry) if !has_work => self.shared.urgent.notify_one(),
                Ok(Command::Hurry) => {
                    is_urgent = true;
                    deadline = deadline.min(next_urgent);
                    due = due.min(next_urgent);
                }
                Ok(Command::Run(job)) => {
                    job(&mut self);
                    if self.log.bytes >= self.retry_checkpoint_at {
                        // The failure is in the summary.
                        let _ = self.checkpoint_if_due();
                    }
                }
                Err(RecvTimeoutError::Timeout) => {
                    let failure = self.commit_group().err();
                    deadline = if failure.is_some() { Instant::now() + self.medium.pacing().retry_delay } else { now };
                    due = deadline;
                    self.shared.progress.lock().summary.failure = failure;
                    if std::mem::take(&mut is_urgent) {
                        next_urgent = Instant::now() + URGENT_PAUSE;
                        self.shared.urgent.notify_one();
                    }
                }
                Ok(Command::Stop) | Err(RecvTimeoutError::Disconnected) => {
                    // A source without redelivery, such as a long poll, would lose these messages.
                    while !self.waiting.is_empty() && self.commit_group().is_ok() {}
                    let _ = self.sync_deferred();
                    return;
                }
            }
        }
    }

    /// Commits the oldest waiting appends and acknowledges them. Without any, it tests whether the disk works again.
    fn commit_group(&mut self) -> Result<(), JournalError> {
        self.restore_reserve()?;
        self.checkpoint_if_due()?;
        let size = self.waiting.len().min(GROUP_MESSAGES_MAX);
        let now_ms = self.shared.clock.lock().now_ms();
        let mut waiting = std::mem::take(&mut self.waiting);
        let appends = waiting.get(..size).unwrap_or_default();
        let result = self.transact(|transaction| store(transaction, appends, now_ms));
        if result.is_ok() {
            self.acknowledge(waiting.drain(..size).collect());
        }
        self.waiting = waiting;
        result
    }

    fn acknowledge(&self, appends: Vec<QueuedAppend>) {
        let mut progress = self.shared.progress.lock();
        for QueuedAppend { tenant, bytes, origin, .. } in &appends {
            if let Some(origin) = origin
                && let Some(queued) = progress.queued_origins.remove(origin).filter(|queued| *queued > 1)
            {
                progress.queued_origins.insert(*origin, queued.saturating_sub(1));
            }
            progress.queued.entry(*tenant).and_modify(|queued| *queued = queued.saturating_sub(*bytes));
        }
        drop(progress);
        appends.into_iter().for_each(|queued| (queued.append.on_synced)());
        self.shared.committed.notify_waiters();
    }

    /// Sets space aside again after a failure. If the journal itself fills the disk, that is possible once its entries
    /// are on chain and its file has shrunk.
    fn restore_reserve(&mut self) -> Result<(), JournalError> {
        if self.has_reserve {
            return Ok(());
        }
        if self.medium.reserve().is_err() {
            if self.shared.progress.lock().summary.backlogs.is_empty() {
                self.checkpoint(Some(CompactionMode::Balanced))?;
            }
            self.medium.reserve()?;
        }
        self.has_reserve = true;
        Ok(())
    }

    fn sync_deferred(&mut self) -> Result<(), JournalError> {
        if self.log.unsynced.is_empty() { Ok(()) } else { self.log.sync(&mut *self.medium) }
    }

    fn checkpoint_if_due(&mut self) -> Result<(), JournalError> {
        let tables = self.take_tables()?;
        let tables = self.tables.insert(tables);
        if tables.changed_bytes() >= CHANGED_BYTES_MAX {
            return self.checkpoint(None);
        }
        if self.log.bytes < CHECKPOINT_BYTES {
            return Ok(());
        }
        // Without the reserve, the disk may be full, and only a checkpoint lets the log be reused.
        if self.has_reserve && tables.recent.count() >= BACKLOG_ENTRIES_MIN && self.log.bytes < LOG_BYTES_MAX {
            self.retry_checkpoint_at = LOG_BYTES_MAX.min(self.log.bytes + CHECKPOINT_RETRY_BYTES);
            return Ok(());
        }
        self.checkpoint(None)
    }

    /// Moves the changed rows to the database, and empties the log.
    pub(super) fn checkpoint(&mut self, compaction: Option<CompactionMode>) -> Result<(), JournalError> {
        let tables = self.take_tables()?;
        self.retry_checkpoint_at = self.log.bytes + CHECKPOINT_RETRY_BYTES;
        let changes_max = self.medium.pacing().checkpoint_changes_max;
        let reopened = self.sync_deferred().and_then(|()| {
            let mut database = tables.checkpoint(changes_max)?;
            compaction.map(|mode| database.compact(mode)).transpose()?;
            Tables::open(database)
        });
        let (tables, salt) = reopened.map_err(|error| self.fail(error))?;
        self.tables = Some(tables);
        self.log = Log { salt, ..Log::default() };
        self.retry_checkpoint_at = 0;
        Ok(())
    }

    /// Takes the tables, which are recovered from the medium unless they were put back.
    fn take_tables(&mut self) -> Result<Tables, JournalError> {
        if let Some(tables) = self.tables.take() {
            return Ok(tables);
        }
        let failure = self.shared.progress.lock().summary.failure.clone();
        match failure.filter(|_| Instant::now() < self.reopen_at) {
            Some(failure) => Err(failure),
            None => self.recover().map_err(|error| self.fail(error)),
        }
    }

    fn recover(&mut self) -> Result<Tables, JournalError> {
        let (mut tables, salt) = Tables::open(self.medium.open()?)?;
        let noted = self.medium.read_synced_end();
        self.log.replay(&self.medium.read_log()?, salt, noted, |changes| tables.replay_chunk(changes))?;
        self.keyring = Keyring::new(&self.medium.read_keys()?);
        self.is_reopened = true;
        Ok(tables)
    }

    /// Counts an error. Closes the database after a storage error, because it accepts no further writes.
    fn fail(&mut self, error: JournalError) -> JournalError {
        if matches!(error, JournalError::Corrupt(_)) {
            counter!("pervade_corrupt_reads_total", "store" => "gateway").increment(1);
        }
        if matches!(error, JournalError::Storage(_)) {
            counter!("pervade_gateway_journal_errors_total").increment(1);
            self.medium.release();
            self.tables = None;
            self.has_reserve = false;
            self.reopen_at = Instant::now() + self.medium.pacing().reopen_delay;
            self.shared.progress.lock().summary.failure = Some(error.clone());
        }
        error
    }

    /// Runs a transaction and publishes the state that it leaves.
    pub(super) fn transact<T>(
        &mut self,
        work: impl FnOnce(&mut Transaction<'_>) -> Result<T, JournalError>,
    ) -> Result<T, JournalError> {
        let mut tables = self.take_tables()?;
        let deferred = self.log.unsynced.len();
        let result = self.run_transaction(&mut tables, work);
        if result.is_ok() || self.log.unsynced.len() == deferred {
            self.tables = Some(tables);
        } else {
            // Recovery undoes the changes.
            self.log.unsynced.truncate(deferred);
        }
        if result.is_ok()
            && let Err(error) = self.keyring.destroy_released(&mut *self.medium)
        {
            // The commit stands, and recovery destroys the keys.
            self.fail(error);
        }
        self.keyring.roll_back();
        result.map_err(|error| self.fail(error))
    }

    fn run_transaction<T>(
        &mut self,
        tables: &mut Tables,
        work: impl FnOnce(&mut Transaction<'_>) -> Result<T, JournalError>,
    ) -> Result<T, JournalError> {
        let deferred = self.log.unsynced.len();
        let mut transaction = Transaction::new(tables, &mut self.log.unsynced, &mut self.keyring);
        transaction.spans = self.shared.clock.lock().spans.clone();
        let value = work(&mut transaction)?;

        let spans = transaction.spans.encode_to_vec();
        if transaction.get(Table::META, SPANS)?.unwrap_or_default() != spans {
            transaction.put(Table::META, SPANS, &spans)?;
        }
        if transaction.finish()? == deferred && !self.is_reopened {
            return Ok(value);
        }

        if self.is_reopened {
            transaction.release_unused_keys()?;
            transaction.load_private_backlogs()?;
            transaction.load_origins()?;
        }
        let backlogs = transaction.backlogs()?;
        let last_number = counter(&transaction, LAST_NUMBER)?;
        let oldest = transaction.entries(Page { after: 0, limit: 1 })?.pop();
        let private_backlogs = std::mem::take(&mut transaction.private_backlogs);
        let origins = std::mem::take(&mut transaction.origins);
        let has_all_origins = self.is_reopened;

        let may_wait = transaction.is_deferred && self.synced_at.elapsed() < DEFERRED_TIME_MAX;
        // After a recovery, the chunk replaces one that has failed and may have reached the disk anyway.
        if !may_wait || self.is_reopened || self.keyring.is_changed() || self.log.unsynced.len() >= DEFERRED_BYTES_MAX {
            self.keyring.store_created(&mut *self.medium)?;
            self.log.sync(&mut *self.medium)?;
            self.is_reopened = false;
            self.synced_at = Instant::now();
        }

        // The handles see the new state only now that the sync can no longer fail.
        let mut progress = self.shared.progress.lock();
        progress.summary.backlogs = backlogs;
        progress.last_number = last_number;
        progress.origins.retain(|origin, _| !has_all_origins && !origins.contains_key(origin));
        progress.origins.extend(origins.into_iter().filter(|(_, entries)| *entries > 0));
        progress.private.extend(private_backlogs);
        progress.private.retain(|_, backlog| backlog.messages > 0);
        let private_ms = progress.private.values().map(|backlog| backlog.first_ms);
        progress.summary.oldest_ms = private_ms.chain(oldest.map(|entry| entry.arrived_at_ms)).min();
        self.shared.committed.notify_waiters();
        Ok(value)
    }
}

/// Continues the clock from its stored state, and returns its stored time.
fn resume_clock(transaction: &mut Transaction<'_>, shared: &Shared, boot: Option<Boot>) -> Result<u64, JournalError> {
    let stored = transaction.get(Table::META, SPANS)?.unwrap_or_default();
    let mut spans = Spans::decode(stored.as_slice()).map_err(|_| JournalError::Corrupt("clock"))?;
    transaction.load_private_backlogs()?;
    let first_number = transaction.entries(Page { after: 0, limit: 1 })?.first().map_or(u64::MAX, |entry| entry.number);
    let private = transaction.private_backlogs.values().filter(|backlog| backlog.messages > 0);
    spans.prune(first_number, private.map(|backlog| backlog.first_ms).min().unwrap_or(u64::MAX));
    let clock_ms = counter(transaction, CLOCK)?;
    let mut clock = shared.clock.lock();
    clock.resume(spans, clock_ms, counter(transaction, LAST_NUMBER)?, boot);
    transaction.spans = clock.spans.clone();
    Ok(clock_ms)
}

/// Returns the next command unless `due` passes first. Waking the thread for each message would cost more than storing
/// it, so only the senders of other commands unpark it.
fn poll(commands: &Receiver<Command>, due: Instant) -> Result<Command, RecvTimeoutError> {
    loop {
        match (commands.try_recv(), due.checked_duration_since(Instant::now())) {
            (Ok(command), _) => return Ok(command),
            (Err(_), Some(left)) => std::thread::park_timeout(left),
            (Err(_), None) => return Err(RecvTimeoutError::Timeout),
        }
    }
}

/// Numbers and inserts the entries of a group, and updates their subscriptions.
pub(super) fn store(
    transaction: &mut Transaction<'_>,
    appends: &[QueuedAppend],
    now_ms: u64,
) -> Result<(), JournalError> {
    let mut number = counter(transaction, LAST_NUMBER)?;
    let mut private = Vec::new();
    for Append { entry, parts, feed, .. } in appends.iter().map(|queued| &queued.append) {
        let status = match feed.and_then(|feed| Some((feed.id, feed.latest?))) {
            Some((id, latest)) => transaction.replace_latest(id, latest)?,
            None => DeliveryStatus::New,
        };
        if let Some(entry) = entry.as_ref().filter(|_| status != DeliveryStatus::Duplicate) {
            let is_possible_duplicate = entry.is_possible_duplicate || status == DeliveryStatus::Uncertain;
            for payload in parts.iter().chain(parts.is_empty().then_some(&entry.payload)).cloned() {
                let entry = JournaledMessage { is_possible_duplicate, payload, ..entry.clone() };
                if entry.kind == EntryKind::Private {
                    private.push((entry, feed.is_some()));
                } else {
                    number = number.saturating_add(1);
                    transaction.insert(JournaledMessage { number, ..entry })?;
                }
            }
        }
    }
    transaction.insert_private(private, now_ms)?;
    set_counter(transaction, CLOCK, now_ms)?;
    transaction.update_feeds(appends.iter().filter_map(|queued| queued.append.feed), now_ms)?;
    set_counter(transaction, LAST_NUMBER, number)
}

/// Makes `account` the journal's current one. Returns all that it has had, oldest first.
fn adopt(transaction: &mut Transaction<'_>, account: Address) -> Result<Vec<Address>, JournalError> {
    let mut stored = transaction.get(Table::META, b"account")?.unwrap_or_default();
    if !stored.ends_with(account.as_slice()) {
        if let Some(previous) = stored.last_chunk().copied().map(Address::new) {
            tracing::warn!(%previous, %account, "the key has changed; owners must run `pervade gateway replace`");
        }
        stored.extend_from_slice(account.as_slice());
        transaction.put(Table::META, b"account", &stored)?;
    }
    Ok(stored.as_chunks().0.iter().copied().map(Address::new).collect())
}

/// Stores a property of the journal's gateway, or checks it against the stored one.
pub(super) fn claim(transaction: &mut Transaction<'_>, field: &'static str, value: &[u8]) -> Result<(), JournalError> {
    match transaction.get(Table::META, field.as_bytes())? {
        None => transaction.put(Table::META, field.as_bytes(), value),
        Some(stored) if stored == value => Ok(()),
        Some(stored) => Err(JournalError::Mismatch {
            field,
            stored: hex::encode_prefixed(stored),
            expected: hex::encode_prefixed(value),
        }),
    }
}

fn counter(transaction: &Transaction<'_>, name: &str) -> Result<u64, JournalError> {
    let Some(bytes) = transaction.get(Table::META, name.as_bytes())? else { return Ok(0) };
    bytes.try_into().map(u64::from_be_bytes).map_err(|_| JournalError::Corrupt("counter"))
}

fn set_counter(transaction: &mut Transaction<'_>, name: &str, value: u64) -> Result<(), JournalError> {
    transaction.put(Table::META, name.as_bytes(), &value.to_be_bytes())
}
