//! The journal's tables, and the operations of one atomic transaction.
use super::{
    EntryKind, JournalError, JournaledMessage, PrivateBacklog,
    entry::{Origin, charged_bytes, decode_tenant, encode_tenant},
    keyring::Keyring,
};
use crate::Tenant;
use alloy_primitives::B256;
use redb::{ReadableTable, TableDefinition, WriteTransaction};
use std::{
    cell::RefCell,
    collections::{BTreeMap, btree_map},
    ops::Bound,
};

/// The entries by number.
const ENTRIES: TableDefinition<u64, &[u8]> = TableDefinition::new("entries");
/// The entries' kinds, sources and numbers.
const BY_SOURCE: TableDefinition<(u8, &[u8; 32], u64), ()> = TableDefinition::new("entries_by_source");
/// The things and numbers of the unsigned entries.
const BY_THING: TableDefinition<(&[u8; 32], u64), ()> = TableDefinition::new("entries_by_thing");

/// A table with keys and values that its user encodes. Keys are ordered bytewise. The user also limits its size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Table(pub(crate) &'static str);

impl Table {
    /// The format version, the identity of the gateway and the counters.
    pub(super) const META: Self = Self("meta");
    /// The number and size of each tenant's entries.
    const USAGE: Self = Self("usage");
    /// The number of each subscription's entries.
    const ORIGINS: Self = Self("origins");
}

type OpenTable<'a> = redb::Table<'a, &'static [u8], &'static [u8]>;

/// A row of a [`Table`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Vec<u8>,
}

/// A range of entries in the order of their arrival.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Page {
    /// The number after which the page starts. 0 selects the first page.
    pub(crate) after: u64,
    /// The maximum number of entries. A page also ends once its payloads reach [`Page::BYTES_MAX`], so only an empty
    /// page proves that there are no more entries.
    pub(crate) limit: usize,
}

impl Page {
    /// The size of the payloads at which a page ends.
    pub(crate) const BYTES_MAX: usize = 4 << 20;
}

/// The number and the charged size of a set of entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Backlog {
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
}

/// An atomic transaction on the journal. It sees its own changes.
pub(crate) struct Transaction<'a> {
    inner: &'a WriteTransaction,
    entries: redb::Table<'a, u64, &'static [u8]>,
    by_source: redb::Table<'a, (u8, &'static [u8; 32], u64), ()>,
    by_thing: redb::Table<'a, (&'static [u8; 32], u64), ()>,
    /// The other tables that have been used, by name. They stay open, because opening one costs as much as a lookup.
    tables: RefCell<BTreeMap<&'static str, OpenTable<'a>>>,
    /// The new backlogs of the tenants whose entries have changed.
    backlogs: BTreeMap<Tenant, Backlog>,
    /// The new numbers of entries of the subscriptions whose entries have changed.
    pub(super) origins: BTreeMap<Origin, u64>,
    /// The new backlogs of the private streams whose messages have changed.
    pub(super) private_backlogs: BTreeMap<B256, PrivateBacklog>,
    pub(super) keyring: &'a mut Keyring,
    is_changed: bool,
}

impl<'a> Transaction<'a> {
    pub(super) fn new(inner: &'a WriteTransaction, keyring: &'a mut Keyring) -> Result<Self, JournalError> {
        Ok(Self {
            inner,
            entries: inner.open_table(ENTRIES)?,
            by_source: inner.open_table(BY_SOURCE)?,
            by_thing: inner.open_table(BY_THING)?,
            tables: RefCell::default(),
            backlogs: BTreeMap::new(),
            origins: BTreeMap::new(),
            private_backlogs: BTreeMap::new(),
            keyring,
            is_changed: false,
        })
    }

    /// Returns an entry, unless it has been removed.
    pub(crate) fn entry(&self, number: u64) -> Result<Option<JournaledMessage>, JournalError> {
        self.entries.get(number)?.map(|bytes| JournaledMessage::decode(number, bytes.value())).transpose()
    }

    /// Returns a page of the entries of all kinds and sources.
    pub(crate) fn entries(&self, page: Page) -> Result<Vec<JournaledMessage>, JournalError> {
        let rows = self.entries.range(page.after.saturating_add(1)..)?;
        self.load(page, rows.map(|row| Ok(row?.0.value())))
    }

    /// Returns a page of the entries of one kind that the subscriptions of a thing or fleet delivered.
    pub(crate) fn of_source(
        &self,
        kind: EntryKind,
        source: B256,
        page: Page,
    ) -> Result<Vec<JournaledMessage>, JournalError> {
        let key = |number| (kind as u8, &source.0, number);
        let rows = self.by_source.range(key(page.after.saturating_add(1))..=key(u64::MAX))?;
        self.load(page, rows.map(|row| Ok(row?.0.value().2)))
    }

    /// Returns a page of a thing's unsigned entries.
    pub(crate) fn of_thing(&self, thing: B256, page: Page) -> Result<Vec<JournaledMessage>, JournalError> {
        let rows = self.by_thing.range((&thing.0, page.after.saturating_add(1))..=(&thing.0, u64::MAX))?;
        self.load(page, rows.map(|row| Ok(row?.0.value().1)))
    }

    fn load(
        &self,
        page: Page,
        numbers: impl Iterator<Item = Result<u64, JournalError>>,
    ) -> Result<Vec<JournaledMessage>, JournalError> {
        let (mut entries, mut bytes) = (Vec::new(), 0_usize);
        for number in numbers.take(page.limit) {
            let entry = self.entry(number?)?.ok_or(JournalError::Corrupt("index"))?;
            bytes = bytes.saturating_add(entry.payload.len());
            entries.push(entry);
            if bytes >= Page::BYTES_MAX {
                break;
            }
        }
        Ok(entries)
    }

    /// Removes an entry that is on chain or permanently rejected. Returns it, unless it was removed before.
    pub(crate) fn remove(&mut self, number: u64) -> Result<Option<JournaledMessage>, JournalError> {
        let (entry, bytes) = match self.entries.remove(number)? {
            Some(encoded) => (JournaledMessage::decode(number, encoded.value())?, charged_bytes(encoded.value())),
            None => return Ok(None),
        };
        self.by_source.remove((entry.kind as u8, &entry.source.0, number))?;
        self.by_thing.remove((&entry.thing.0, number))?;
        self.count_entry(entry.origin(), -1)?;
        let backlog = self.backlog_mut(entry.tenant)?;
        *backlog = Backlog { entries: backlog.entries.saturating_sub(1), bytes: backlog.bytes.saturating_sub(bytes) };
        Ok(Some(entry))
    }

    /// Inserts an entry under a number that is not in use.
    pub(super) fn insert(&mut self, entry: &JournaledMessage) -> Result<(), JournalError> {
        let encoded = entry.encode();
        self.entries.insert(entry.number, encoded.as_slice())?;
        self.by_source.insert((entry.kind as u8, &entry.source.0, entry.number), ())?;
        if entry.kind == EntryKind::Unsigned {
            self.by_thing.insert((&entry.thing.0, entry.number), ())?;
        }
        self.count_entry(entry.origin(), 1)?;
        let backlog = self.backlog_mut(entry.tenant)?;
        backlog.entries = backlog.entries.saturating_add(1);
        backlog.bytes = backlog.bytes.saturating_add(charged_bytes(&encoded));
        Ok(())
    }

    /// Runs an operation on a table, which is opened on first use.
    fn with_table<T>(
        &self,
        table: Table,
        operation: impl FnOnce(&mut OpenTable<'a>) -> redb::Result<T>,
    ) -> Result<T, JournalError> {
        Ok(match self.tables.borrow_mut().entry(table.0) {
            btree_map::Entry::Occupied(open) => operation(open.into_mut())?,
            btree_map::Entry::Vacant(free) => {
                operation(free.insert(self.inner.open_table(TableDefinition::new(table.0))?))?
            }
        })
    }

    /// Returns the value of a row.
    pub(crate) fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, JournalError> {
        self.with_table(table, |table| Ok(table.get(key)?.map(|value| value.value().to_vec())))
    }

    /// Returns the first `limit` rows whose keys start with `prefix` and, if `after` is given, are greater than it.
    pub(crate) fn rows(
        &self,
        table: Table,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Row>, JournalError> {
        let start = after.filter(|after| *after >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        self.with_table(table, |table| {
            let mut rows = Vec::new();
            for row in table.range((start, Bound::Unbounded))?.take(limit) {
                let (key, value) = row?;
                if !key.value().starts_with(prefix) {
                    break;
                }
                rows.push(Row { key: key.value().to_vec(), value: value.value().to_vec() });
            }
            Ok(rows)
        })
    }

    /// Returns the number of rows in a table, without scanning it.
    pub(crate) fn count(&self, table: Table) -> Result<u64, JournalError> {
        self.with_table(table, |table| redb::ReadableTableMetadata::len(table))
    }

    /// Inserts or replaces a row.
    pub(crate) fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), JournalError> {
        self.with_table(table, |table| table.insert(key, value).map(drop))?;
        self.is_changed = true;
        Ok(())
    }

    /// Deletes a row if it exists.
    pub(crate) fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), JournalError> {
        self.is_changed |= self.with_table(table, |table| Ok(table.remove(key)?.is_some()))?;
        Ok(())
    }

    /// Returns the stored backlogs of all tenants that have entries.
    pub(super) fn backlogs(&self) -> Result<BTreeMap<Tenant, Backlog>, JournalError> {
        let decode = |row: Row| Some((decode_tenant(&row.key)?, decode_backlog(&row.value)?));
        let rows = self.rows(Table::USAGE, &[], None, usize::MAX)?;
        rows.into_iter().map(|row| decode(row).ok_or(JournalError::Corrupt("usage"))).collect()
    }

    pub(super) fn backlog_mut(&mut self, tenant: Tenant) -> Result<&mut Backlog, JournalError> {
        let mut stored = Backlog::default();
        if !self.backlogs.contains_key(&tenant)
            && let Some(bytes) = self.get(Table::USAGE, &encode_tenant(tenant))?
        {
            stored = decode_backlog(&bytes).ok_or(JournalError::Corrupt("usage"))?;
        }
        Ok(self.backlogs.entry(tenant).or_insert(stored))
    }

    fn count_entry(&mut self, origin: Origin, change: i64) -> Result<(), JournalError> {
        let entries = match self.origins.get(&origin) {
            Some(entries) => *entries,
            None => self.get(Table::ORIGINS, origin.as_slice())?.map_or(Ok(0), |bytes| decode_count(&bytes))?,
        };
        self.origins.insert(origin, entries.saturating_add_signed(change));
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

    /// Stores the changed backlogs. Returns whether the transaction has anything to commit.
    pub(super) fn finish(&mut self) -> Result<bool, JournalError> {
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
        Ok(self.is_changed)
    }
}

fn decode_count(bytes: &[u8]) -> Result<u64, JournalError> {
    bytes.try_into().map(u64::from_be_bytes).map_err(|_| JournalError::Corrupt("origin"))
}

fn decode_backlog(bytes: &[u8]) -> Option<Backlog> {
    let ([entries, bytes], []) = bytes.as_chunks() else { return None };
    Some(Backlog { entries: u64::from_be_bytes(*entries), bytes: u64::from_be_bytes(*bytes) })
}
