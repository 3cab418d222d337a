//! The thread that owns the database. It groups appends into commits and recovers from storage failures.
use super::{
    Append, JournalError, JournaledMessage, Page, PrivateEntry, Shared, Table, Transaction, entry::Origin,
    feeds::Novelty, keyring::Keyring, medium::Medium,
};
use crate::Tenant;
use alloy_primitives::{Address, hex};
use metrics::counter;
use redb::{CompactionMode, Database, WriteTransaction};
use std::{
    borrow::Cow,
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError},
    },
    time::{Duration, Instant},
};

/// The version of the tables and their encodings.
pub(super) const FORMAT_VERSION: u64 = 1;
/// The pause in arrivals after which a group is committed. A broker that waits for acknowledgments causes such a
/// pause, so a small in-flight window costs only this much per round trip.
const GROUP_PAUSE: Duration = Duration::from_millis(3);
/// The longest time for which a message waits for its group. Every commit writes about ten pages, whatever its size.
const GROUP_TIME_MAX: Duration = Duration::from_millis(50);
/// The maximum number of messages in one commit.
const GROUP_MESSAGES_MAX: usize = 4_096;
/// The delay before the database is reopened after a storage failure.
const REOPEN_DELAY: Duration = Duration::from_millis(if cfg!(test) { 0 } else { 500 });
/// The delay before a failed group is retried. It is longer, so that entries can be removed in between.
const RETRY_DELAY: Duration = Duration::from_millis(if cfg!(test) { 1 } else { 2_000 });
/// The time after its last message at which the state of a subscription is deleted.
const FEED_EXPIRY_MS: u64 = 400 * 24 * 60 * 60 * 1_000;

/// The keys of the counters in [`Table::META`].
const VERSION: &str = "version";
const LAST_NUMBER: &str = "last_number";
const LAST_GROUP: &str = "last_group";
const CLOCK: &str = "clock_ms";

pub(super) enum Command {
    Append(QueuedAppend),
    Run(Box<dyn FnOnce(&mut Writer) + Send>),
    Stop,
}

/// An append, and the bytes that are reserved for it until it is committed.
pub(super) struct QueuedAppend {
    pub(super) append: Append,
    pub(super) private: Option<PrivateEntry>,
    pub(super) tenant: Tenant,
    pub(super) bytes: u64,
    /// The subscription, if the entry may use the spare space of a full share.
    pub(super) origin: Option<Origin>,
}

pub(super) struct Writer {
    /// The database, or `None` after a failure.
    database: Option<Database>,
    medium: Box<dyn Medium>,
    /// The keys, which are loaded with the database.
    keyring: Keyring,
    shared: Arc<Shared>,
    /// The appends that are not known to be durable, in order.
    waiting: Vec<QueuedAppend>,
    /// The number of appends in the commit that is being attempted. A retry must cover the same ones.
    group_size: Option<usize>,
    /// The number of the last group that is known to be durable.
    last_group: u64,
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
            database: None,
            medium,
            keyring: Keyring::default(),
            shared: shared.clone(),
            waiting: Vec::new(),
            group_size: None,
            last_group: 0,
            has_reserve: false,
            is_reopened: false,
            reopen_at: Instant::now(),
        };
        let start = |transaction: &mut Transaction<'_>| {
            match counter(transaction, VERSION)? {
                0 => set_counter(transaction, VERSION, FORMAT_VERSION)?,
                FORMAT_VERSION => {}
                other => return Err(JournalError::Version(other)),
            }
            claim(transaction, "account", account.as_slice())?;
            let clock_ms = counter(transaction, CLOCK)?;
            shared.clock.lock().advance_to(clock_ms);
            transaction.forget_feeds_before(clock_ms.saturating_sub(FEED_EXPIRY_MS))?;
            counter(transaction, LAST_GROUP)
        };
        // A failure frees the reserve, so a second attempt can succeed on a full disk.
        writer.last_group = writer.transact(start).or_else(|_| {
            writer.reopen_at = Instant::now();
            writer.transact(start)
        })?;
        Ok(writer)
    }

    pub(super) fn run(mut self, commands: &Receiver<Command>) {
        // The time at which the open group must be committed, and the time at which it is if nothing else arrives.
        let (mut deadline, mut due) = (Instant::now(), Instant::now());
        loop {
            let is_failing = self.shared.progress.lock().summary.failure.is_some();
            let has_work = is_failing || !self.waiting.is_empty();
            let is_overdue = Instant::now() >= deadline || !is_failing && self.waiting.len() >= GROUP_MESSAGES_MAX;
            let command = match has_work {
                true if is_overdue => Err(RecvTimeoutError::Timeout),
                true => commands.recv_timeout(due.saturating_duration_since(Instant::now())),
                false => commands.recv().map_err(RecvTimeoutError::from),
            };
            let now = Instant::now();
            match command {
                Ok(Command::Append(append)) => {
                    if !has_work {
                        deadline = now + GROUP_TIME_MAX;
                    }
                    due = if is_failing { deadline } else { deadline.min(now + GROUP_PAUSE) };
                    self.waiting.push(append);
                }
                Ok(Command::Run(job)) => job(&mut self),
                Err(RecvTimeoutError::Timeout) => {
                    let failure = self.commit_group().err();
                    deadline = if failure.is_some() { Instant::now() + RETRY_DELAY } else { now };
                    due = deadline;
                    self.shared.progress.lock().summary.failure = failure;
                }
                Ok(Command::Stop) | Err(RecvTimeoutError::Disconnected) => {
                    // A source without redelivery, such as a long poll, would lose these messages.
                    while !self.waiting.is_empty() && self.commit_group().is_ok() {}
                    return;
                }
            }
        }
    }

    /// Commits the oldest waiting appends and acknowledges them. Without any, it tests whether the disk works again.
    fn commit_group(&mut self) -> Result<(), JournalError> {
        self.restore_reserve()?;
        let size = *self.group_size.get_or_insert(self.waiting.len().min(GROUP_MESSAGES_MAX));
        let (group, now_ms) = (self.last_group.saturating_add(1), self.shared.clock.lock().now_ms());
        let mut waiting = std::mem::take(&mut self.waiting);
        let appends = waiting.get(..size).unwrap_or_default();
        let result = self.transact(|transaction| {
            // A commit that reported an error may have reached the disk anyway.
            if counter(transaction, LAST_GROUP)? != group {
                store(transaction, appends, now_ms)?;
            }
            set_counter(transaction, LAST_GROUP, group)?;
            set_counter(transaction, CLOCK, now_ms)
        });
        if result.is_ok() {
            (self.last_group, self.group_size) = (group, None);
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
                let compacted = self.database()?.compact(CompactionMode::Balanced);
                compacted.map_err(|error| self.fail(error.into()))?;
            }
            self.medium.reserve()?;
        }
        self.has_reserve = true;
        Ok(())
    }

    fn database(&mut self) -> Result<&mut Database, JournalError> {
        let database = match self.database.take() {
            Some(database) => database,
            None => {
                let failure = self.shared.progress.lock().summary.failure.clone();
                if let Some(failure) = failure.filter(|_| Instant::now() < self.reopen_at) {
                    return Err(failure);
                }
                let database = self.medium.open().map_err(|error| self.fail(error))?;
                self.keyring = Keyring::load(&mut *self.medium).map_err(|error| self.fail(error))?;
                self.is_reopened = true;
                database
            }
        };
        Ok(self.database.insert(database))
    }

    /// Closes the database after a storage error, because it accepts no further writes.
    fn fail(&mut self, error: JournalError) -> JournalError {
        if matches!(error, JournalError::Storage(_)) {
            counter!("pervade_gateway_journal_errors_total").increment(1);
            self.medium.release();
            (self.database, self.has_reserve, self.reopen_at) = (None, false, Instant::now() + REOPEN_DELAY);
            self.shared.progress.lock().summary.failure = Some(error.clone());
        }
        error
    }

    /// Runs a transaction and publishes the state that it leaves.
    pub(super) fn transact<T>(
        &mut self,
        work: impl FnOnce(&mut Transaction<'_>) -> Result<T, JournalError>,
    ) -> Result<T, JournalError> {
        let inner = self.database()?.begin_write();
        let result = inner.map_err(JournalError::from).and_then(|inner| self.run_transaction(inner, work));
        self.keyring.roll_back();
        result.map_err(|error| self.fail(error))
    }

    fn run_transaction<T>(
        &mut self,
        inner: WriteTransaction,
        work: impl FnOnce(&mut Transaction<'_>) -> Result<T, JournalError>,
    ) -> Result<T, JournalError> {
        let mut transaction = Transaction::new(&inner, &mut self.keyring)?;
        let value = work(&mut transaction)?;
        if !transaction.finish()? && !self.is_reopened {
            return Ok(value);
        }
        if self.is_reopened {
            transaction.release_unused_keys()?;
            transaction.load_private_backlogs()?;
            transaction.load_origins()?;
        }
        let (backlogs, last_number) = (transaction.backlogs()?, counter(&transaction, LAST_NUMBER)?);
        let oldest = transaction.entries(Page { after: 0, limit: 1 })?.pop();
        let private_backlogs = std::mem::take(&mut transaction.private_backlogs);
        let (origins, has_all_origins) = (std::mem::take(&mut transaction.origins), self.is_reopened);
        drop(transaction);
        self.keyring.store_created(&mut *self.medium)?;
        // A reopened database is committed too, so that the tables exist and the state that was read is durable.
        inner.commit()?;
        self.is_reopened = false;
        self.keyring.destroy_released(&mut *self.medium)?;
        let mut progress = self.shared.progress.lock();
        (progress.summary.backlogs, progress.last_number) = (backlogs, last_number);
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

/// Numbers and inserts the entries of a group, and updates their subscriptions.
fn store(transaction: &mut Transaction<'_>, appends: &[QueuedAppend], now_ms: u64) -> Result<(), JournalError> {
    let mut number = counter(transaction, LAST_NUMBER)?;
    for Append { entry, parts, feed, .. } in appends.iter().map(|queued| &queued.append) {
        let novelty = match feed.and_then(|feed| Some((feed.id, feed.latest?))) {
            Some((id, latest)) => transaction.replace_latest(id, latest)?,
            None => Novelty::New,
        };
        if let Some(entry) = entry.as_ref().filter(|_| novelty != Novelty::Known) {
            let is_possible_duplicate = entry.is_possible_duplicate || novelty == Novelty::Uncertain;
            for payload in parts.iter().chain(parts.is_empty().then_some(&entry.payload)).cloned() {
                number = number.saturating_add(1);
                transaction.insert(&JournaledMessage { number, is_possible_duplicate, payload, ..entry.clone() })?;
            }
        }
    }
    let mut private = Vec::new();
    for (queued, entry) in appends.iter().filter_map(|queued| Some((queued, queued.private.as_ref()?))) {
        private.extend(queued.append.parts.is_empty().then_some((queued.tenant, Cow::Borrowed(entry))));
        for payload in &queued.append.parts {
            let mut part = entry.clone();
            part.message.message.payload = payload.clone();
            private.push((queued.tenant, Cow::Owned(part)));
        }
    }
    transaction.insert_private(private.iter().map(|(tenant, entry)| (*tenant, &**entry)), now_ms)?;
    transaction.update_feeds(appends.iter().filter_map(|queued| queued.append.feed), now_ms)?;
    set_counter(transaction, LAST_NUMBER, number)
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
