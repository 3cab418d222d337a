//! The publisher's view of the journal.
use alloy_primitives::B256;
use pervade_journal::{EntryKind, JournalError, JournaledMessage, Page, Row, Table, Transaction};
use pervade_private_store::DeviceMessage;
use prost::Message;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::{ControlFlow, Range},
};

pub(super) type Result<T> = std::result::Result<T, JournalError>;

/// The operations of a journal [`Transaction`], which documents them. The simulation implements them in memory.
pub(crate) trait Store {
    fn defer(&mut self);
    fn entry(&self, number: u64) -> Result<Option<JournaledMessage>>;
    fn entries(&self, page: Page) -> Result<Vec<JournaledMessage>>;
    fn of_source(&self, kind: EntryKind, source: B256, page: Page) -> Result<Vec<JournaledMessage>>;
    fn of_thing(&self, thing: B256, page: Page) -> Result<Vec<JournaledMessage>>;
    fn remove(&mut self, number: u64) -> Result<Option<JournaledMessage>>;
    fn private_numbers(&self, stream: B256) -> Result<Range<u64>>;
    fn read_private(
        &self,
        stream: B256,
        from: u64,
        visit: &mut dyn FnMut(DeviceMessage) -> ControlFlow<()>,
    ) -> Result<()>;
    fn rotate_private_key(&mut self, stream: B256, until: u64) -> Result<()>;
    fn remove_private(&mut self, stream: B256, until: u64) -> Result<()>;
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>>;
    fn rows(&self, table: Table, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Result<Vec<Row>>;
    fn count(&self, table: Table) -> Result<u64>;
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<()>;
    fn delete_existing(&mut self, table: Table, key: &[u8]) -> Result<bool>;

    fn delete(&mut self, table: Table, key: &[u8]) -> Result<()> {
        self.delete_existing(table, key).map(drop)
    }
}

/// Decodes the value of a row.
pub(super) fn decode<M: Message + Default>(table: Table, value: &[u8]) -> Result<M> {
    M::decode(value).map_err(|_| JournalError::Corrupt(table.0))
}

/// Reads and decodes a row.
pub(super) fn read<M: Message + Default>(store: &dyn Store, table: Table, key: &[u8]) -> Result<Option<M>> {
    store.get(table, key)?.map(|value| decode(table, &value)).transpose()
}

/// Encodes and writes a row.
pub(super) fn write(store: &mut dyn Store, table: Table, key: &[u8], value: &impl Message) -> Result<()> {
    store.put(table, key, &value.encode_to_vec())
}

/// Returns a source's first unsigned entry after the number `after`.
pub(super) fn next_of_source(store: &dyn Store, source: B256, after: u64) -> Result<Option<JournaledMessage>> {
    Ok(store.of_source(EntryKind::Unsigned, source, Page { after, limit: 1 })?.pop())
}

/// A reader of the unsigned entries of several sources, which searches the journal once per page.
pub(super) struct SourceReader {
    page_entries: usize,
    unread: BTreeMap<B256, VecDeque<JournaledMessage>>,
}

impl SourceReader {
    /// The most entries that are read ahead, for all sources together.
    const AHEAD_MAX: usize = 64;

    pub(super) fn new(sources: usize) -> Self {
        Self { page_entries: Self::AHEAD_MAX.div_ceil(sources.max(1)), unread: BTreeMap::new() }
    }

    /// Returns a source's first entry after the number `after`, which must be that of the last one returned, if any.
    pub(super) fn take(&mut self, store: &dyn Store, source: B256, after: u64) -> Result<Option<JournaledMessage>> {
        let unread = self.unread.entry(source).or_default();
        if unread.is_empty() {
            *unread = store.of_source(EntryKind::Unsigned, source, Page { after, limit: self.page_entries })?.into();
        }
        Ok(unread.pop_front())
    }
}

/// Returns a thing's first unsigned entry after the number `after`.
pub(super) fn next_of_thing(store: &dyn Store, thing: B256, after: u64) -> Result<Option<JournaledMessage>> {
    Ok(store.of_thing(thing, Page { after, limit: 1 })?.pop())
}

impl Store for Transaction<'_> {
    fn defer(&mut self) {
        Transaction::defer(self);
    }

    fn entry(&self, number: u64) -> Result<Option<JournaledMessage>> {
        Transaction::entry(self, number)
    }

    fn entries(&self, page: Page) -> Result<Vec<JournaledMessage>> {
        Transaction::entries(self, page)
    }

    fn of_source(&self, kind: EntryKind, source: B256, page: Page) -> Result<Vec<JournaledMessage>> {
        Transaction::of_source(self, kind, source, page)
    }

    fn of_thing(&self, thing: B256, page: Page) -> Result<Vec<JournaledMessage>> {
        Transaction::of_thing(self, thing, page)
    }

    fn remove(&mut self, number: u64) -> Result<Option<JournaledMessage>> {
        Transaction::remove(self, number)
    }

    fn private_numbers(&self, stream: B256) -> Result<Range<u64>> {
        Transaction::private_numbers(self, stream)
    }

    fn read_private(
        &self,
        stream: B256,
        from: u64,
        visit: &mut dyn FnMut(DeviceMessage) -> ControlFlow<()>,
    ) -> Result<()> {
        Transaction::read_private(self, stream, from, visit)
    }

    fn rotate_private_key(&mut self, stream: B256, until: u64) -> Result<()> {
        Transaction::rotate_private_key(self, stream, until)
    }

    fn remove_private(&mut self, stream: B256, until: u64) -> Result<()> {
        Transaction::remove_private(self, stream, until)
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Transaction::get(self, table, key)
    }

    fn rows(&self, table: Table, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Result<Vec<Row>> {
        Transaction::rows(self, table, prefix, after, limit)
    }

    fn count(&self, table: Table) -> Result<u64> {
        Transaction::count(self, table)
    }

    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<()> {
        Transaction::put(self, table, key, value)
    }

    fn delete_existing(&mut self, table: Table, key: &[u8]) -> Result<bool> {
        Transaction::delete_existing(self, table, key)
    }
}
