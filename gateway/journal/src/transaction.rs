//! The journal's tables, and the operations of one atomic transaction.
use super::{
    EntryKind, JournalError, JournaledMessage, PrivateBacklog,
    checkpoint::Tables,
    entry::{INDEX_BYTES, Origin, decode_tenant, encode_tenant, source_key, thing_key},
    feeds::{DeliveryStatus, FeedId, FeedState, FeedUpdate, LATEST_VALUES_MAX, LatestValue, Receipt},
    keyring::Keyring,
    log::Change,
    private::{MESSAGES_PREFIX, RECEIPT_BYTES, RECEIPTS_PREFIX, SECRETS_PREFIX, messages_of, receipts_of},
    recent::Selection,
    sealed::{Chunk, KeyUse, Queue, decode_record},
    spans::Spans,
};
use alloy_primitives::{Address, B256, B512, Bytes};
use pervade_bindings::{TelegramCounter, Tenant};
use pervade_private_store::{DeviceMessage, Message, decode_messages, encode_messages};
use prost::Message as _;
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ops::{Bound, ControlFlow, Range},
};

/// The [`FeedState`] of each subscription.
const FEEDS: Table = Table("feeds");
/// The receipts of one commit, by subscription and the index that follows the last of them.
const RECEIPTS: Table = Table("receipts");
/// The digest of the last message that had no identity, by subscription and topic.
const LATEST: Table = Table("latest");
/// The value and the digest of the highest [`TelegramCounter`], by subscription and meter. Only the meters in the
/// operator's key files can have a row.
const COUNTERS: Table = Table("telegram_counters");
/// The maximum number of rows that are deleted at once.
const DELETE_ROWS_MAX: usize = 1_024;
/// The key is a source followed by the hash of a session. The value is empty while the session is in use. Otherwise it is
/// the time at which it was abandoned, followed by the gateway's account if the gateway has left the whole source.
const SESSIONS: Table = Table("sessions");
/// The [`Queue`] records by name. No name is a prefix of another.
const QUEUES: Table = Table("sealed_queues");
/// The [`Chunk`] records, by the name of their queue and the number that follows their last item.
const CHUNKS: Table = Table("sealed_chunks");

/// A table with keys and values that its user encodes. Keys are ordered bytewise. The user also limits its size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Table(pub &'static str);

impl Table {
    /// The format version, the identity of the gateway and the counters.
    pub(super) const META: Self = Self("meta");
    /// The public entries by number.
    pub(super) const MESSAGES: Self = Self("messages");
    /// Their kinds, sources and numbers.
    pub(super) const BY_SOURCE: Self = Self("by_source");
    /// The things and numbers of the unsigned ones.
    pub(super) const BY_THING: Self = Self("by_thing");
    /// The number and size of each tenant's entries.
    const USAGE: Self = Self("usage");
    /// The number of each subscription's entries.
    const ORIGINS: Self = Self("origins");
    /// The removed public entries that are about to become dead letters, by number.
    const ASIDE: Self = Self("aside");
}

/// A row of a [`Table`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The key, by which the rows are ordered.
    pub key: Vec<u8>,
    /// The encoded value.
    pub value: Vec<u8>,
}

/// A range of entries in the order of their arrival.
#[derive(Debug, Clone, Copy)]
pub struct Page {
    /// The number after which the page starts. 0 selects the first page.
    pub after: u64,
    /// The maximum number of entries. A page also ends once its payloads reach [`Page::BYTES_MAX`], so only an empty
    /// page proves that there are no more entries.
    pub limit: usize,
}

impl Page {
    /// The size of the payloads at which a page ends.
    pub const BYTES_MAX: usize = 4 << 20;
}

/// The number and the charged size of a set of entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Backlog {
    /// The number of entries.
    pub entries: u64,
    /// The bytes that they take from a share.
    pub bytes: u64,
}

/// An atomic transaction on the journal. It sees its own changes.
pub struct Transaction<'a> {
    tables: &'a mut Tables,
    /// The encoded changes for the log.
    changes: &'a mut Vec<u8>,
    /// The new backlogs of the tenants whose entries have changed.
    backlogs: BTreeMap<Tenant, Backlog>,
    /// The new numbers of entries of the subscriptions whose entries have changed.
    pub(super) origins: BTreeMap<Origin, u64>,
    /// The new backlogs of the private streams whose messages have changed.
    pub(super) private_backlogs: BTreeMap<B256, PrivateBacklog>,
    keyring: &'a mut Keyring,
    pub(super) is_deferred: bool,
    /// The corrections of arrival times, which apply whenever a message is read.
    pub(super) spans: Spans,
}

impl<'a> Transaction<'a> {
    pub(super) fn new(tables: &'a mut Tables, changes: &'a mut Vec<u8>, keyring: &'a mut Keyring) -> Self {
        let (backlogs, origins, private_backlogs) = Default::default();
        Self {
            tables,
            changes,
            backlogs,
            origins,
            private_backlogs,
            keyring,
            is_deferred: false,
            spans: Spans::default(),
        }
    }

    /// Lets the changes become durable with the next commit. A crash before that undoes them, so nothing outside of
    /// the process may depend on them.
    pub fn defer(&mut self) {
        self.is_deferred = true;
    }

    /// Returns an entry, unless it has been removed.
    pub fn entry(&self, number: u64) -> Result<Option<JournaledMessage>, JournalError> {
        let entry = match self.tables.recent.get(number) {
            Some(entry) => Some(entry.clone()),
            None => self.tables.stored_entry(number)?,
        };
        Ok(entry.map(|entry| self.with_corrected_time(entry)))
    }

    fn with_corrected_time(&self, mut entry: JournaledMessage) -> JournaledMessage {
        entry.is_possible_duplicate |= self.spans.correct(Some(entry.number), &mut entry.arrived_at_ms);
        entry
    }

    /// Returns a page of the public entries of all sources.
    pub fn entries(&self, page: Page) -> Result<Vec<JournaledMessage>, JournalError> {
        self.load(Selection::All, page)
    }

    /// Returns a page of the entries of one kind that the subscriptions of a thing or fleet delivered.
    pub fn of_source(&self, kind: EntryKind, source: B256, page: Page) -> Result<Vec<JournaledMessage>, JournalError> {
        self.load(Selection::Source(kind, source), page)
    }

    /// Returns a page of a thing's unsigned entries.
    pub fn of_thing(&self, thing: B256, page: Page) -> Result<Vec<JournaledMessage>, JournalError> {
        self.load(Selection::Thing(thing), page)
    }

    fn load(&self, selection: Selection, page: Page) -> Result<Vec<JournaledMessage>, JournalError> {
        let mut entries = Vec::with_capacity(1);
        let mut bytes = 0;
        let mut has_room = page.limit > 0;
        let mut add = |entry: JournaledMessage| {
            bytes += entry.payload.len();
            entries.push(self.with_corrected_time(entry));
            entries.len() < page.limit && bytes < Page::BYTES_MAX
        };

        if has_room && self.tables.has_stored_entries() {
            self.scan_stored(selection, page.after, |entry| {
                has_room = add(entry);
                has_room
            })?;
        }
        if has_room {
            self.tables.recent.scan(selection, page.after, |entry| add(entry.clone()));
        }
        Ok(entries)
    }

    /// Passes the database's selected entries after the number `after` to `visit`, for as long as it returns `true`.
    fn scan_stored(
        &self,
        selection: Selection,
        after: u64,
        mut visit: impl FnMut(JournaledMessage) -> bool,
    ) -> Result<(), JournalError> {
        let (table, after) = match selection {
            Selection::All => (Table::MESSAGES, after.to_be_bytes().into()),
            Selection::Source(kind, source) => (Table::BY_SOURCE, source_key(kind, source, after)),
            Selection::Thing(thing) => (Table::BY_THING, thing_key(thing, after)),
        };
        let has_stale_rows = matches!(selection, Selection::Thing(_)) && self.tables.start_search_by_thing();
        // Every key ends with a number.
        let (prefix, _) = after.split_at(after.len() - size_of::<u64>());
        self.scan(table, prefix, Some(&after), usize::MAX, |key, value| {
            let number = u64::from_be_bytes(*key.last_chunk().ok_or(JournalError::Corrupt("index"))?);
            if matches!(selection, Selection::All) {
                return Ok(visit(JournaledMessage::decode(number, value)?));
            }
            match self.tables.stored_entry(number)? {
                Some(entry) => Ok(visit(entry)),
                None if has_stale_rows => Ok(true),
                None => Err(JournalError::Corrupt("index")),
            }
        })
    }

    /// Removes an entry that is on chain or permanently rejected. Returns it, unless it was removed before.
    pub fn remove(&mut self, number: u64) -> Result<Option<JournaledMessage>, JournalError> {
        let Some(entry) = self.tables.remove_entry(number)? else { return Ok(None) };
        Change { table: Table::MESSAGES.0, key: &number.to_be_bytes(), value: None }.encode(self.changes);
        let bytes = entry.charged_bytes();
        self.count_entry(entry.origin(), -1)?;
        let backlog = self.backlog_mut(entry.tenant)?;
        *backlog = Backlog { entries: backlog.entries.saturating_sub(1), bytes: backlog.bytes.saturating_sub(bytes) };
        Ok(Some(self.with_corrected_time(entry)))
    }

    /// Holds removed public entries until [`Self::release`], so that a crash cannot lose them on their way to the dead
    /// letters. Returns all that are held, including those of an earlier process.
    pub fn set_aside(&mut self, entries: &[JournaledMessage]) -> Result<Vec<JournaledMessage>, JournalError> {
        entries.iter().try_for_each(|entry| self.put(Table::ASIDE, &entry.number.to_be_bytes(), &entry.encode()))?;
        let rows = self.rows(Table::ASIDE, &[], None, usize::MAX)?;
        rows.iter().map(|row| JournaledMessage::decode(decode_count(&row.key)?, &row.value)).collect()
    }

    /// Deletes entries that were set aside.
    pub fn release(&mut self, entries: &[JournaledMessage]) -> Result<(), JournalError> {
        entries.iter().try_for_each(|entry| self.delete(Table::ASIDE, &entry.number.to_be_bytes()))
    }

    /// Inserts a public entry under a number that is greater than all others.
    pub(super) fn insert(&mut self, entry: JournaledMessage) -> Result<(), JournalError> {
        Change::encode_entry(&entry, self.changes);
        self.count_entry(entry.origin(), 1)?;
        let backlog = self.backlog_mut(entry.tenant)?;
        backlog.entries = backlog.entries.saturating_add(1);
        backlog.bytes = backlog.bytes.saturating_add(entry.charged_bytes());
        // The encoding lacks these fields, and an entry must be the same before and after a restart.
        self.tables.recent.insert(JournaledMessage { signature: Bytes::new(), is_backlog: false, ..entry });
        Ok(())
    }

    /// Returns the value of a row.
    pub fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, JournalError> {
        Ok(self.value(table, key)?.map(Cow::into_owned))
    }

    fn value(&self, table: Table, key: &[u8]) -> Result<Option<Cow<'_, [u8]>>, JournalError> {
        self.tables.by_name.get(table.0).map_or(Ok(None), |table| table.get(key))
    }

    /// Returns the first `limit` rows whose keys start with `prefix` and, if `after` is given, are greater than it.
    pub fn rows(
        &self,
        table: Table,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Row>, JournalError> {
        let mut rows = Vec::new();
        self.scan(table, prefix, after, limit, |key, value| {
            rows.push(Row { key: key.to_vec(), value: value.to_vec() });
            Ok(true)
        })?;
        Ok(rows)
    }

    /// Passes the rows of [`Self::rows`] to `visit`, for as long as it returns `true`.
    fn scan(
        &self,
        table: Table,
        prefix: &[u8],
        after: Option<&[u8]>,
        mut limit: usize,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<bool, JournalError>,
    ) -> Result<(), JournalError> {
        let Some(table) = self.tables.by_name.get(table.0).filter(|_| limit > 0) else { return Ok(()) };
        let start = after.filter(|after| *after >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        table.scan(start, &mut |key, value| {
            limit -= 1;
            Ok(key.starts_with(prefix) && visit(key, value)? && limit > 0)
        })
    }

    /// Returns the number of rows in a table, without scanning it.
    pub fn count(&self, table: Table) -> Result<u64, JournalError> {
        Ok(self.tables.by_name.get(table.0).map_or(0, |table| table.count()))
    }

    /// Inserts or replaces a row.
    pub fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), JournalError> {
        self.change(Change { table: table.0, key, value: Some(value) }).map(drop)
    }

    /// Deletes a row if it exists.
    pub fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), JournalError> {
        self.delete_existing(table, key).map(drop)
    }

    /// Deletes a row, and returns whether it existed.
    pub fn delete_existing(&mut self, table: Table, key: &[u8]) -> Result<bool, JournalError> {
        self.change(Change { table: table.0, key, value: None })
    }

    /// Applies and logs a change. Returns whether the row existed.
    fn change(&mut self, change: Change<'_>) -> Result<bool, JournalError> {
        let existed = self.tables.apply(change)?;
        if existed || change.value.is_some() {
            change.encode(self.changes);
        }
        Ok(existed)
    }

    /// Returns the stored backlogs of all tenants that have entries.
    pub(super) fn backlogs(&self) -> Result<BTreeMap<Tenant, Backlog>, JournalError> {
        let decode = |row: Row| Some((decode_tenant(&row.key)?, decode_backlog(&row.value)?));
        let rows = self.rows(Table::USAGE, &[], None, usize::MAX)?;
        rows.into_iter().map(|row| decode(row).ok_or(JournalError::Corrupt("usage"))).collect()
    }

    fn backlog_mut(&mut self, tenant: Tenant) -> Result<&mut Backlog, JournalError> {
        let mut stored = Backlog::default();
        if !self.backlogs.contains_key(&tenant)
            && let Some(bytes) = self.get(Table::USAGE, &encode_tenant(tenant))?
        {
            stored = decode_backlog(&bytes).ok_or(JournalError::Corrupt("usage"))?;
        }
        Ok(self.backlogs.entry(tenant).or_insert(stored))
    }

    fn count_entry(&mut self, origin: Origin, change: i64) -> Result<(), JournalError> {
        if let Some(entries) = self.origins.get_mut(&origin) {
            *entries = entries.saturating_add_signed(change);
            return Ok(());
        }
        let stored = self.get(Table::ORIGINS, origin.as_slice())?.map_or(Ok(0), |bytes| decode_count(&bytes))?;
        self.origins.insert(origin, stored.saturating_add_signed(change));
        Ok(())
    }

    /// Adds the stored counts of all subscriptions to [`Self::origins`].
    pub(super) fn load_origins(&mut self) -> Result<(), JournalError> {
        for Row { key, value } in self.rows(Table::ORIGINS, &[], None, usize::MAX)? {
            let origin = Origin::try_from(key.as_slice()).map_err(|_| JournalError::Corrupt("origin"))?;
            self.origins.insert(origin, decode_count(&value)?);
        }
        Ok(())
    }

    /// Stores the changed backlogs. Returns the size of the unsynced changes, including earlier ones.
    pub(super) fn finish(&mut self) -> Result<usize, JournalError> {
        for (origin, entries) in self.origins.clone() {
            match entries {
                0 => self.delete(Table::ORIGINS, origin.as_slice())?,
                _ => self.put(Table::ORIGINS, origin.as_slice(), &entries.to_be_bytes())?,
            }
        }
        for (tenant, Backlog { entries, bytes }) in std::mem::take(&mut self.backlogs) {
            let key = encode_tenant(tenant);
            match entries {
                0 => self.delete(Table::USAGE, &key)?,
                _ => self.put(Table::USAGE, &key, [entries.to_be_bytes(), bytes.to_be_bytes()].as_flattened())?,
            }
        }
        Ok(self.changes.len())
    }

    // The state of subscriptions, by which redeliveries are recognized after a restart.

    /// Returns the state of a subscription, if it has ever had a message.
    pub fn feed(&self, id: FeedId) -> Result<Option<FeedState>, JournalError> {
        self.get(FEEDS, &id.0)?.map(|bytes| decode_state(&bytes)).transpose()
    }

    /// Returns a subscription's receipts that are still needed, oldest first. Private ones may have expired.
    pub fn receipts(&self, id: FeedId) -> Result<Vec<Receipt>, JournalError> {
        let Some(state) = self.feed(id)? else { return Ok(Vec::new()) };
        let encoded = if state.is_private {
            self.private_receipts(id)?
        } else {
            let rows = self.rows(RECEIPTS, &id.0, Some(&id.key(state.first_receipt)), usize::MAX)?;
            rows.into_iter().flat_map(|row| row.value).collect()
        };
        let (pairs, _) = encoded.as_chunks::<8>().0.as_chunks();
        let decode =
            |[id, digest]: &[[u8; 8]; 2]| Receipt { id: u64::from_be_bytes(*id), digest: u64::from_be_bytes(*digest) };
        Ok(pairs.iter().skip(pairs.len().saturating_sub(state.needed_receipts() as usize)).map(decode).collect())
    }

    /// Returns the highest counter of each meter from which a subscription has had a telegram.
    pub fn counters(&self, id: FeedId) -> Result<Vec<TelegramCounter>, JournalError> {
        let decode = |row: Row| {
            Some(TelegramCounter {
                meter: u64::from_be_bytes(*row.key.last_chunk()?),
                value: u32::from_be_bytes(*row.value.first_chunk()?),
                digest: u64::from_be_bytes(*row.value.last_chunk()?),
            })
        };
        let rows = self.rows(COUNTERS, &id.0, None, usize::MAX)?;
        rows.into_iter().map(|row| decode(row).ok_or(JournalError::Corrupt(COUNTERS.0))).collect()
    }

    /// Stores the updates of one commit, with one row of receipts for each subscription.
    pub(super) fn update_feeds(
        &mut self,
        updates: impl Iterator<Item = FeedUpdate>,
        now_ms: u64,
    ) -> Result<(), JournalError> {
        let mut feeds = BTreeMap::<FeedId, (FeedState, Vec<u8>)>::new();
        for update in updates {
            if let Some(TelegramCounter { meter, value, digest }) = update.counter {
                let row = [value.to_be_bytes().as_slice(), &digest.to_be_bytes()].concat();
                self.put(COUNTERS, &update.id.key(meter), &row)?;
            }
            let (state, receipts) = feeds.entry(update.id).or_default();
            *state = update.state;
            receipts.extend(update.receipt.iter().flat_map(|one| [one.id, one.digest]).flat_map(u64::to_be_bytes));
        }
        for (id, (state, receipts)) in feeds {
            self.put(FEEDS, &id.0, &state.encode_to_vec())?;
            if state.is_private {
                if !receipts.is_empty() {
                    self.push_private_receipts(id, receipts, state.needed_receipts(), now_ms)?;
                }
                continue;
            }
            if !receipts.is_empty() {
                self.put(RECEIPTS, &id.key(state.next_receipt), &receipts)?;
            }
            let needless = id.key(state.first_receipt);
            for _ in 0..DELETE_ROWS_MAX {
                match self.rows(RECEIPTS, &id.0, None, 1)?.pop() {
                    Some(row) if row.key <= needless => self.delete(RECEIPTS, &row.key)?,
                    _ => break,
                }
            }
        }
        Ok(())
    }

    /// Remembers a message as the last one of its topic, and compares it with the previous one.
    pub(super) fn replace_latest(&mut self, id: FeedId, latest: LatestValue) -> Result<DeliveryStatus, JournalError> {
        let key = id.key(latest.topic);
        let previous = self.get(LATEST, &key)?.and_then(|bytes| bytes.first_chunk().copied()).map(u64::from_be_bytes);
        let is_untracked = previous.is_none() && self.count(LATEST)? >= LATEST_VALUES_MAX;
        if previous != Some(latest.digest) && !is_untracked {
            self.put(LATEST, &key, &latest.digest.to_be_bytes())?;
        }
        Ok(latest.compare(previous, is_untracked))
    }

    /// Deletes the state of the subscriptions whose last message arrived before `unix_ms`.
    pub(super) fn forget_feeds_before(&mut self, unix_ms: u64) -> Result<(), JournalError> {
        for feed in self.rows(FEEDS, &[], None, usize::MAX)? {
            if decode_state(&feed.value)?.arrived_at_ms >= unix_ms {
                continue;
            }
            for table in [FEEDS, RECEIPTS, LATEST, COUNTERS] {
                while let Some(row) = self.rows(table, &feed.key, None, 1)?.pop() {
                    self.delete(table, &row.key)?;
                }
            }
        }
        Ok(())
    }

    // The sessions and queues that the gateway has at brokers, which keep filling after their subscriptions have ended.

    /// Records the current sessions of a source, and its other ones as abandoned. One that is current again stays
    /// abandoned until [`Self::reclaim_sessions`] is called.
    pub fn set_sessions(
        &mut self,
        source: B256,
        sessions: &[u64],
        own: Address,
        now_ms: u64,
    ) -> Result<(), JournalError> {
        let current: Vec<Vec<u8>> = sessions.iter().map(|session| session_key(source, *session)).collect();
        let mut abandoned = now_ms.to_be_bytes().to_vec();
        if sessions.is_empty() {
            abandoned.extend_from_slice(own.as_slice());
        }
        for Row { key, value } in self.rows(SESSIONS, source.as_slice(), None, usize::MAX)? {
            if value.is_empty() && !current.contains(&key) {
                self.put(SESSIONS, &key, &abandoned)?;
            }
        }
        for key in current {
            if self.get(SESSIONS, &key)?.is_none() {
                self.put(SESSIONS, &key, &[])?;
            }
        }
        Ok(())
    }

    /// Returns the abandoned sessions of a source.
    pub fn abandoned_sessions(&self, source: B256) -> Result<Vec<u64>, JournalError> {
        let rows = self.rows(SESSIONS, source.as_slice(), None, usize::MAX)?;
        let abandoned = rows.iter().filter(|row| !row.value.is_empty());
        Ok(abandoned.filter_map(|row| row.key.last_chunk::<8>().copied()).map(u64::from_be_bytes).collect())
    }

    /// Returns whether a session is recorded, as current or as abandoned.
    pub fn has_session(&self, source: B256, session: u64) -> Result<bool, JournalError> {
        Ok(self.get(SESSIONS, &session_key(source, session))?.is_some())
    }

    /// Records that sessions have delivered what they queued while they were abandoned.
    pub fn reclaim_sessions(&mut self, source: B256, sessions: &[u64]) -> Result<(), JournalError> {
        sessions.iter().try_for_each(|session| self.put(SESSIONS, &session_key(source, *session), &[]))
    }

    /// Forgets sessions that have turned out to be other names of one that is still in use.
    pub fn forget_aliases(&mut self, source: B256, sessions: &[u64]) -> Result<(), JournalError> {
        sessions.iter().try_for_each(|session| self.delete(SESSIONS, &session_key(source, *session)))
    }

    /// Forgets the sessions that were abandoned before `unix_ms`, and those of sources that have left an earlier account.
    /// An owner may move a source to the gateway's next key before the gateway has it, and that backlog is new.
    pub(super) fn forget_sessions(&mut self, unix_ms: u64, own: Address) -> Result<(), JournalError> {
        for Row { key, value } in self.rows(SESSIONS, &[], None, usize::MAX)? {
            let Some((time, account)) = value.split_first_chunk::<8>() else { continue };
            let is_replaced = !account.is_empty() && account != own.as_slice();
            if is_replaced || u64::from_be_bytes(*time) < unix_ms {
                self.delete(SESSIONS, &key)?;
            }
        }
        Ok(())
    }

    // The messages of private streams, the receipts of their subscriptions, and secrets.

    /// Returns the numbers of a stream's messages. They count from 0 in the order of arrival.
    pub fn private_numbers(&self, stream: B256) -> Result<Range<u64>, JournalError> {
        self.queue(&messages_of(stream)).map(|queue| queue.head..queue.next)
    }

    /// Passes a stream's messages from the number `from` on to `visit`, until it breaks.
    pub fn read_private(
        &self,
        stream: B256,
        mut from: u64,
        mut visit: impl FnMut(DeviceMessage) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        let name = messages_of(stream);
        let queue = self.queue(&name)?;
        while let Some((numbers, items)) = self.open_chunk(&name, &queue, from)? {
            let mut messages = decode_messages(&items).map_err(|_| JournalError::Corrupt("private"))?;
            for DeviceMessage { message, .. } in &mut messages {
                message.possible_duplicate |= self.spans.correct(None, &mut message.time_ms);
            }
            let skipped = from.saturating_sub(numbers.start) as usize;
            if messages.into_iter().skip(skipped).try_for_each(&mut visit).is_break() {
                break;
            }
            from = numbers.end;
        }
        Ok(())
    }

    /// Encrypts later messages with another key than those before `until`, whose key can then be destroyed as soon as
    /// the messages that are in the journal now have left it.
    pub fn rotate_private_key(&mut self, stream: B256, until: u64) -> Result<(), JournalError> {
        let name = messages_of(stream);
        let mut queue = self.queue(&name)?;
        queue.close_key(until);
        self.put_queue(&name, &queue)
    }

    /// Removes a stream's messages before the number `until`, and destroys the keys that have no messages left.
    pub fn remove_private(&mut self, stream: B256, until: u64) -> Result<(), JournalError> {
        let name = messages_of(stream);
        let mut queue = self.queue(&name)?;
        self.trim(&name, &mut queue, until, |transaction, chunk| {
            let backlog =
                transaction.backlog_mut(decode_tenant(&chunk.tenant).ok_or(JournalError::Corrupt("private"))?)?;
            backlog.entries = backlog.entries.saturating_sub(chunk.count);
            backlog.bytes = backlog.bytes.saturating_sub(chunk.items.len() as u64 + INDEX_BYTES);
            Ok(())
        })?;
        queue.first_ms = self.chunk(&name, queue.head)?.map_or(0, |(_, chunk)| chunk.first_ms);
        self.private_backlogs.insert(stream, (&queue).into());
        self.put_queue(&name, &queue)
    }

    /// Appends the messages of one commit, each with whether it has just arrived. The times of those never decrease,
    /// unless the clock was set back.
    pub(super) fn insert_private(
        &mut self,
        entries: Vec<(JournaledMessage, bool)>,
        now_ms: u64,
    ) -> Result<(), JournalError> {
        let mut chunks = BTreeMap::<(B256, Tenant), Vec<_>>::new();
        for (entry, is_live) in entries {
            chunks.entry((entry.source, entry.tenant)).or_default().push((entry, is_live));
        }
        for ((stream, tenant), entries) in chunks {
            let name = messages_of(stream);
            let mut queue = self.queue(&name)?;
            let mut messages = Vec::with_capacity(entries.len());
            queue.last_ms = queue.last_ms.min(now_ms);
            for (entry, is_live) in entries {
                queue.last_ms = queue.last_ms.max(entry.arrived_at_ms);
                let message = Message {
                    time_ms: if is_live { queue.last_ms } else { entry.arrived_at_ms },
                    mapping: entry.mapping,
                    payload: entry.payload,
                    signature: entry.signature,
                    possible_duplicate: entry.is_possible_duplicate,
                    is_backlog: entry.is_backlog,
                };
                let device_id = entry.device.map(|device| device.id.clone()).unwrap_or_default();
                messages.push(DeviceMessage { device_id, message });
            }
            let count = messages.len() as u64;
            let first_ms = messages.first().map_or(0, |first| first.message.time_ms);
            let chunk = Chunk { count, first_ms, tenant: encode_tenant(tenant), items: encode_messages(&messages) };
            let bytes = self.push_chunk(&name, &mut queue, chunk)?;
            let backlog = self.backlog_mut(tenant)?;
            backlog.entries = backlog.entries.saturating_add(count);
            backlog.bytes = backlog.bytes.saturating_add(bytes + INDEX_BYTES);
            self.private_backlogs.insert(stream, (&queue).into());
            self.put_queue(&name, &queue)?;
        }
        Ok(())
    }

    /// Lists the backlogs of all streams as changed.
    pub(super) fn load_private_backlogs(&mut self) -> Result<(), JournalError> {
        for (name, queue) in self.queues(&[MESSAGES_PREFIX])? {
            let stream = name.last_chunk().ok_or(JournalError::Corrupt("private"))?;
            self.private_backlogs.insert(B256::new(*stream), (&queue).into());
        }
        Ok(())
    }

    /// Returns the secrets whose names start with `prefix`, except for those whose keys were lost.
    pub fn secrets(&self, prefix: &[u8]) -> Result<Vec<Row>, JournalError> {
        let mut rows = Vec::new();
        for (mut name, queue) in self.queues(&[&[SECRETS_PREFIX], prefix].concat())? {
            match self.open_chunk(&name, &queue, 0) {
                Err(JournalError::Corrupt(_)) => {}
                opened => rows.extend(opened?.map(|(_, value)| Row { key: name.split_off(1), value })),
            }
        }
        Ok(rows)
    }

    /// Stores a value under a key of its own, and destroys the previous one.
    pub fn set_secret(&mut self, name: B512, value: Option<&[u8]>) -> Result<(), JournalError> {
        if self.secrets(name.as_slice())?.first().map(|row| row.value.as_slice()) == value {
            return Ok(());
        }
        let name = [&[SECRETS_PREFIX], name.as_slice()].concat();
        let mut previous = self.queue(&name)?;
        let mut queue = Queue::default();
        self.trim(&name, &mut previous, u64::MAX, |_, _| Ok(()))?;
        let Some(value) = value else { return self.delete_queue(&name) };
        self.push_chunk(&name, &mut queue, Chunk { count: 1, items: value.to_vec(), ..Chunk::default() })?;
        self.put_queue(&name, &queue)
    }

    /// Appends the encoded receipts of a private subscription, and removes all but the last `needed`.
    fn push_private_receipts(
        &mut self,
        feed: FeedId,
        items: Vec<u8>,
        needed: u64,
        now_ms: u64,
    ) -> Result<(), JournalError> {
        let name = receipts_of(feed);
        let mut queue = self.queue(&name)?;
        let count = (items.len() / RECEIPT_BYTES) as u64;
        self.push_chunk(&name, &mut queue, Chunk { count, first_ms: now_ms, tenant: Vec::new(), items })?;
        queue.last_ms = now_ms;
        let until = queue.next.saturating_sub(needed);
        self.trim(&name, &mut queue, until, |_, _| Ok(()))?;
        self.put_queue(&name, &queue)
    }

    /// Returns the encoded receipts of a private subscription, oldest first.
    fn private_receipts(&self, feed: FeedId) -> Result<Vec<u8>, JournalError> {
        let name = receipts_of(feed);
        let queue = self.queue(&name)?;
        let mut receipts = Vec::new();
        let mut number = queue.head;
        while let Some((numbers, items)) = self.open_chunk(&name, &queue, number)? {
            receipts.extend(items);
            number = numbers.end;
        }
        Ok(receipts)
    }

    /// Destroys the receipts of the private subscriptions that have had no message since `unix_ms`. A receipt is a
    /// hash with which a guess of the message could be tested.
    pub fn expire_private_receipts(&mut self, unix_ms: u64) -> Result<(), JournalError> {
        for (name, mut queue) in
            self.queues(&[RECEIPTS_PREFIX])?.into_iter().filter(|(_, queue)| queue.last_ms < unix_ms)
        {
            self.trim(&name, &mut queue, u64::MAX, |_, _| Ok(()))?;
            self.delete_queue(&name)?;
        }
        Ok(())
    }

    // The encrypted queues that hold them.

    /// Returns the state of a queue. An unknown queue is empty.
    fn queue(&self, name: &[u8]) -> Result<Queue, JournalError> {
        decode_record(&self.get(QUEUES, name)?.unwrap_or_default())
    }

    /// Returns the queues whose names start with `prefix`.
    fn queues(&self, prefix: &[u8]) -> Result<Vec<(Vec<u8>, Queue)>, JournalError> {
        let rows = self.rows(QUEUES, prefix, None, usize::MAX)?;
        rows.into_iter().map(|row| Ok((row.key, decode_record(&row.value)?))).collect()
    }

    fn put_queue(&mut self, name: &[u8], queue: &Queue) -> Result<(), JournalError> {
        self.put(QUEUES, name, &queue.encode_to_vec())
    }

    /// Deletes the state of a queue that has no items.
    fn delete_queue(&mut self, name: &[u8]) -> Result<(), JournalError> {
        self.delete(QUEUES, name)
    }

    /// Encrypts and appends a chunk. Returns the size of its encrypted items. The caller stores the queue.
    fn push_chunk(&mut self, name: &[u8], queue: &mut Queue, mut chunk: Chunk) -> Result<u64, JournalError> {
        let slot = match queue.keys.last().filter(|key| queue.is_key_open && self.keyring.has(key.slot)) {
            Some(key) => key.slot,
            None => {
                let slot = self.keyring.create();
                queue.keys.push(KeyUse { slot, start: queue.next });
                slot
            }
        };
        if queue.head == queue.next {
            queue.first_ms = chunk.first_ms;
        }
        queue.next = queue.next.saturating_add(chunk.count);
        queue.is_key_open = true;
        let key = chunk_key(name, queue.next);
        chunk.items = self.keyring.seal(slot, &key, chunk.items)?;
        self.put(CHUNKS, &key, &chunk.encode_to_vec())?;
        Ok(chunk.items.len() as u64)
    }

    /// Returns the numbers and the decrypted items of the chunk that has the item `number`, if there is one.
    fn open_chunk(
        &self,
        name: &[u8],
        queue: &Queue,
        number: u64,
    ) -> Result<Option<(Range<u64>, Vec<u8>)>, JournalError> {
        let Some((numbers, chunk)) = self.chunk(name, number)? else { return Ok(None) };
        let key = queue.keys.iter().rfind(|key| key.start <= numbers.start).ok_or(JournalError::Corrupt("key"))?;
        let items = self.keyring.open(key.slot, &chunk_key(name, numbers.end), chunk.items)?;
        Ok(Some((numbers, items)))
    }

    /// Removes the items before `until`, and calls `on_removed` for each chunk that has none left. The caller stores
    /// the queue.
    fn trim(
        &mut self,
        name: &[u8],
        queue: &mut Queue,
        until: u64,
        mut on_removed: impl FnMut(&mut Self, Chunk) -> Result<(), JournalError>,
    ) -> Result<(), JournalError> {
        let until = until.min(queue.next);
        while queue.head < until {
            let (numbers, chunk) = self.chunk(name, queue.head)?.ok_or(JournalError::Corrupt("private"))?;
            queue.head = numbers.end.min(until);
            if numbers.end <= until {
                self.delete(CHUNKS, &chunk_key(name, numbers.end))?;
                on_removed(self, chunk)?;
            }
        }
        queue.close_key(queue.head);
        let ends = queue.keys.iter().skip(1).map(|key| key.start).chain([queue.next]);
        let finished = ends.take(queue.keys.len()).take_while(|end| *end <= queue.head).count();
        queue.keys.drain(..finished).for_each(|key| self.keyring.release(key.slot));
        Ok(())
    }

    /// Returns the numbers and the encrypted chunk that has the item `number`, if there is one.
    fn chunk(&self, name: &[u8], number: u64) -> Result<Option<(Range<u64>, Chunk)>, JournalError> {
        let Some(row) = self.rows(CHUNKS, name, Some(&chunk_key(name, number)), 1)?.pop() else { return Ok(None) };
        let end = row.key.last_chunk().map(|end| u64::from_be_bytes(*end)).ok_or(JournalError::Corrupt("private"))?;
        let chunk: Chunk = decode_record(&row.value)?;
        Ok(Some((end.saturating_sub(chunk.count)..end, chunk)))
    }

    /// Decrypts every chunk. None needs a destroyed key, because its removal is durable first.
    pub(super) fn check_queues(&self) -> Result<(), JournalError> {
        for (name, queue) in self.queues(&[])? {
            let mut number = queue.head;
            while let Some((numbers, _)) = self.open_chunk(&name, &queue, number)? {
                number = numbers.end;
            }
        }
        Ok(())
    }

    /// Schedules the destruction of the keys that no queue uses.
    pub(super) fn release_unused_keys(&mut self) -> Result<(), JournalError> {
        let queues = self.queues(&[])?;
        let used: BTreeSet<u32> = queues.iter().flat_map(|(_, queue)| &queue.keys).map(|key| key.slot).collect();
        self.keyring.retain(&used);
        Ok(())
    }
}

fn decode_count(bytes: &[u8]) -> Result<u64, JournalError> {
    bytes.try_into().map(u64::from_be_bytes).map_err(|_| JournalError::Corrupt("origin"))
}

fn decode_backlog(bytes: &[u8]) -> Option<Backlog> {
    let ([entries, bytes], []) = bytes.as_chunks() else { return None };
    Some(Backlog { entries: u64::from_be_bytes(*entries), bytes: u64::from_be_bytes(*bytes) })
}

fn decode_state(bytes: &[u8]) -> Result<FeedState, JournalError> {
    FeedState::decode(bytes).map_err(|_| JournalError::Corrupt("subscription"))
}

fn session_key(source: B256, session: u64) -> Vec<u8> {
    [source.as_slice(), &session.to_be_bytes()].concat()
}

fn chunk_key(name: &[u8], end: u64) -> Vec<u8> {
    [name, &end.to_be_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Journal;

    #[tokio::test]
    async fn session_stays_abandoned_until_it_expires_or_its_account_is_replaced() {
        let work = |transaction: &mut Transaction<'_>| {
            let source = B256::ZERO;
            let [old, new] = [1, 2].map(Address::repeat_byte);
            for sessions in [vec![1], vec![2], Vec::new(), vec![1, 2, 3]] {
                transaction.set_sessions(source, &sessions, old, 7)?;
            }
            let mut remaining = Vec::new();
            for (unix_ms, own) in [(7, old), (7, new), (8, new)] {
                transaction.forget_sessions(unix_ms, own)?;
                remaining.push(transaction.abandoned_sessions(source)?);
            }
            Ok(remaining)
        };
        let expected: Vec<Vec<u64>> = vec![vec![1, 2], vec![1], Vec::new()];
        assert_eq!(Journal::in_memory().transact(work).await.unwrap(), expected);
    }
}
