//! The database, which holds the rows that have outlived a pass through the log.
//!
//! A checkpoint takes several commits, so that it needs little free space. It can be interrupted after any of them,
//! because replaying the log sets every changed row again. Its last commit invalidates the log.
use super::{
    EntryKind, FORMAT, JournalError, JournaledMessage, Row, Table,
    entry::{source_key, thing_key},
    log::Change,
    recent::RecentEntries,
    table::{Difference, LayeredTable, run_bytes},
};
use alloy_primitives::B256;
use pervade_formats::check_version;
use redb::{CursorError, Database, ReadableDatabase, ReadableTable, TableDefinition, TableHandle, WriteTransaction};
use std::{cell::Cell, collections::BTreeMap, ops::Bound};

/// The keys in [`Table::META`] that are never changed through the log.
const VERSION: &[u8] = b"version";
const SALT: &[u8] = b"log_salt";
/// The memory that a stale row of [`Table::BY_THING`] can take while it is being deleted.
const STALE_ROW_BYTES: usize = size_of::<(B256, u64)>() + run_bytes(size_of::<(B256, u64)>());

pub(super) fn definition(name: &str) -> TableDefinition<'_, &'static [u8], &'static [u8]> {
    TableDefinition::new(name)
}

/// The current contents of all tables.
pub(super) struct Tables {
    pub(super) by_name: BTreeMap<String, LayeredTable>,
    /// The entries since the checkpoint. The tables of entries and their indexes have only the earlier ones.
    pub(super) recent: RecentEntries,
    /// The rows of [`Table::BY_THING`] whose entries have been removed. Entries leave in the order of their numbers, so
    /// these rows are scattered, and deleting them together and in order is much cheaper.
    stale_rows: Vec<(B256, u64)>,
    /// Whether that table has been searched, as only gateways that share a thing do. Stale rows would slow them down.
    is_searched_by_thing: Cell<bool>,
    database: Database,
}

impl Tables {
    /// Returns the tables as of the checkpoint, and the salt of the chunks that follow it.
    pub(super) fn open(database: Database) -> Result<(Self, u64), JournalError> {
        let transaction = database.begin_write()?;
        let version = number(&transaction, VERSION)?;
        let salt = number(&transaction, SALT)?;
        let is_new = version == 0;
        let salt = if is_new {
            set_number(&transaction, VERSION, FORMAT.oldest.into())?;
            restart_log(transaction)?
        } else {
            drop(transaction);
            let version = u32::try_from(version).unwrap_or(u32::MAX);
            check_version("the gateway's journal", version, FORMAT.oldest..=FORMAT.newest())?;
            salt
        };
        let snapshot = database.begin_read()?;
        let mut by_name = BTreeMap::new();
        for table in snapshot.list_tables()? {
            by_name.insert(table.name().to_owned(), LayeredTable::new(snapshot.open_table(definition(table.name()))?)?);
        }
        let recent = RecentEntries::default();
        Ok((Self { by_name, recent, stale_rows: Vec::new(), is_searched_by_thing: Cell::new(false), database }, salt))
    }

    /// Applies a change. Returns whether the row existed.
    pub(super) fn apply(&mut self, Change { table, key, value }: Change<'_>) -> Result<bool, JournalError> {
        match self.by_name.get_mut(table) {
            Some(table) => table.set(key, value),
            None => self.by_name.entry(table.to_owned()).or_default().set(key, value),
        }
    }

    /// Returns an entry that is in the database.
    pub(super) fn stored_entry(&self, number: u64) -> Result<Option<JournaledMessage>, JournalError> {
        let Some(table) = self.by_name.get(Table::MESSAGES.0) else { return Ok(None) };
        table.get(&number.to_be_bytes())?.map(|encoded| JournaledMessage::decode(number, &encoded)).transpose()
    }

    /// Returns whether the database has entries that have not been removed.
    pub(super) fn has_stored_entries(&self) -> bool {
        self.by_name.get(Table::MESSAGES.0).is_some_and(|table| table.count() > 0)
    }

    /// Notes a search in [`Table::BY_THING`]. Returns whether the search can find rows of removed entries.
    pub(super) fn start_search_by_thing(&self) -> bool {
        self.is_searched_by_thing.set(true);
        !self.stale_rows.is_empty()
    }

    /// Removes an entry. Returns it, unless it was removed before.
    pub(super) fn remove_entry(&mut self, number: u64) -> Result<Option<JournaledMessage>, JournalError> {
        if self.is_searched_by_thing.get() {
            self.delete_stale_rows()?;
        }
        if let Some(entry) = self.recent.remove(number) {
            return Ok(Some(entry));
        }
        let Some(entry) = self.stored_entry(number)? else { return Ok(None) };
        self.delete_rows(&entry)?;
        Ok(Some(entry))
    }

    /// Deletes the rows of an entry. Its index rows follow from it, so the log omits them.
    fn delete_rows(&mut self, entry: &JournaledMessage) -> Result<(), JournalError> {
        let has_rows_by_thing = self.by_name.get(Table::BY_THING.0).is_some_and(|table| table.count() > 0);
        if has_rows_by_thing && entry.kind == EntryKind::Unsigned {
            self.stale_rows.push((entry.thing, entry.number));
        }
        self.delete(Table::BY_SOURCE, &source_key(entry.kind, entry.source, entry.number))?;
        self.delete(Table::MESSAGES, &entry.number.to_be_bytes())
    }

    fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), JournalError> {
        self.apply(Change { table: table.0, key, value: None }).map(drop)
    }

    fn delete_stale_rows(&mut self) -> Result<(), JournalError> {
        let mut stale_rows = std::mem::take(&mut self.stale_rows);
        // Once a whole backlog has left, every row is stale.
        if !stale_rows.is_empty()
            && !self.has_stored_entries()
            && let Some(table) = self.by_name.get_mut(Table::BY_THING.0)
        {
            table.hide_all();
            return Ok(());
        }
        stale_rows.sort_unstable();
        stale_rows.into_iter().try_for_each(|(thing, number)| self.delete(Table::BY_THING, &thing_key(thing, number)))
    }

    /// Applies the encoded changes of a chunk of the log.
    pub(super) fn replay_chunk(&mut self, mut changes: &[u8]) -> Result<(), JournalError> {
        while !changes.is_empty() {
            self.replay(Change::decode(&mut changes)?)?;
        }
        Ok(())
    }

    /// Applies a change from the log.
    fn replay(&mut self, change: Change<'_>) -> Result<(), JournalError> {
        if change.table != Table::MESSAGES.0 {
            return self.apply(change).map(drop);
        }
        let number = change.key.try_into().map(u64::from_be_bytes).map_err(|_| JournalError::Corrupt("log"))?;
        let Some(encoded) = change.value else { return self.remove_entry(number).map(drop) };
        let entry = JournaledMessage::decode(number, encoded)?;
        // An interrupted checkpoint may have stored some of its rows.
        self.delete_rows(&entry)?;
        self.recent.insert(entry);
        Ok(())
    }

    /// Returns the memory of the changes since the checkpoint.
    pub(super) fn changed_bytes(&self) -> usize {
        let stale_bytes = self.stale_rows.len() * STALE_ROW_BYTES;
        self.recent.bytes() + stale_bytes + self.by_name.values().map(|table| table.bytes).sum::<usize>()
    }

    /// Writes the changes to the database, `changes_max` in each commit. All of them must be durable in the log.
    pub(super) fn checkpoint(mut self, changes_max: usize) -> Result<Database, JournalError> {
        self.delete_stale_rows()?;
        let Self { by_name, recent, database, .. } = self;
        // This ends the snapshot, which would keep freed pages from being reused.
        let mut differences: Vec<(String, Difference)> =
            by_name.into_iter().map(|(name, table)| (name, table.difference)).collect();
        // A replay needs an entry to find its index rows, so those are deleted before it.
        differences.sort_by_key(|(name, _)| name == Table::MESSAGES.0);
        // Deletions come first, because they make room on a full disk.
        let deletions = differences.iter().flat_map(|(name, one)| {
            one.hidden.iter().map(move |(start, end)| (name.as_str(), Edit::Delete { start, end: end.as_deref() }))
        });
        let insertions = differences.iter().flat_map(|(name, one)| {
            let rows = one.added.iter().map(|(key, value)| Row { key: key.to_vec(), value: value.to_vec() });
            rows.map(move |row| (name.as_str(), Edit::Insert(row)))
        });
        let entries = recent.rows().map(|(Table(name), row)| (name, Edit::Insert(row)));
        let mut edits = deletions.chain(insertions).chain(entries).peekable();
        loop {
            let transaction = database.begin_write()?;
            let part = Vec::from_iter(edits.by_ref().take(changes_max));
            for of_table in part.chunk_by(|first, second| first.0 == second.0) {
                let Some((name, _)) = of_table.first() else { continue };
                let mut table = transaction.open_table(definition(name))?;
                let mut rows = Vec::new();
                for (_, edit) in of_table {
                    match edit {
                        Edit::Insert(row) => rows.push(row),
                        Edit::Delete { start, end } => {
                            let run = (Bound::Included(*start), end.map_or(Bound::Unbounded, Bound::Excluded));
                            table.retain_in(run, |_, _| false)?;
                        }
                    }
                }
                insert_rows(&mut table, &rows)?;
            }
            if edits.peek().is_none() {
                return restart_log(transaction).map(|_| database);
            }
            transaction.commit()?;
        }
    }
}

enum Edit<'a> {
    Insert(Row),
    /// Deletes the rows from `start` up to `end`, or to the end of the table.
    Delete {
        start: &'a [u8],
        end: Option<&'a [u8]>,
    },
}

/// Inserts or replaces rows. Ascending rows with no stored row between them share one search, and fill whole pages.
fn insert_rows(table: &mut redb::Table<'_, &'static [u8], &'static [u8]>, rows: &[&Row]) -> Result<(), JournalError> {
    let mut rows = rows.iter().copied().peekable();
    while let Some(first) = rows.next() {
        table.insert(first.key.as_slice(), first.value.as_slice())?;
        let mut cursor = table.lower_bound_mut(Bound::Excluded(first.key.as_slice()))?;
        while let Some(row) = rows.peek() {
            match cursor.insert_before(row.key.as_slice(), row.value.as_slice()) {
                Ok(()) => rows.next(),
                Err(CursorError::UnorderedKey) => break,
                Err(error) => return Err(error.into()),
            };
        }
        cursor.close()?;
    }
    Ok(())
}

/// Commits a transaction with a new salt, and returns that.
fn restart_log(transaction: WriteTransaction) -> Result<u64, JournalError> {
    let salt = rand::random::<u64>().max(1);
    set_number(&transaction, SALT, salt)?;
    transaction.commit()?;
    Ok(salt)
}

fn number(transaction: &WriteTransaction, key: &[u8]) -> Result<u64, JournalError> {
    let table = transaction.open_table(definition(Table::META.0))?;
    let Some(bytes) = table.get(key)? else { return Ok(0) };
    bytes.value().try_into().map(u64::from_be_bytes).map_err(|_| JournalError::Corrupt("counter"))
}

fn set_number(transaction: &WriteTransaction, key: &[u8], value: u64) -> Result<(), JournalError> {
    transaction.open_table(definition(Table::META.0))?.insert(key, value.to_be_bytes().as_slice())?;
    Ok(())
}
