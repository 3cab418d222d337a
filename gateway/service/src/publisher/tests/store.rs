//! A journal in memory, which is much faster than a database. A test compares the two.
use crate::publisher::store::{Result, Store};
use alloy_primitives::{B256, hex};
use pervade_journal::{EntryKind, Journal, JournaledMessage, Page, Row, Table};
use pervade_private_store::DeviceMessage;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Bound, ControlFlow, Range},
};

#[derive(Debug, Clone, Default)]
pub(super) struct MemoryStore {
    pub(super) entries: BTreeMap<u64, JournaledMessage>,
    pub(super) last_number: u64,
    /// A number of rows that each table pretends to have in addition to its own.
    pub(super) ballast: u64,
    by_source: [BTreeSet<(B256, u64)>; 2],
    by_thing: BTreeSet<(B256, u64)>,
    tables: BTreeMap<&'static str, BTreeMap<Vec<u8>, Vec<u8>>>,
}

impl MemoryStore {
    pub(super) fn push(&mut self, entry: JournaledMessage) {
        self.last_number += 1;
        self.by_source[entry.kind as usize].insert((entry.source, self.last_number));
        self.by_thing.insert((entry.thing, self.last_number));
        self.entries.insert(self.last_number, JournaledMessage { number: self.last_number, ..entry });
    }

    /// Returns all rows of all tables as lines of hexadecimal keys and values.
    pub(super) fn dump(&self) -> String {
        let rows = self.tables.iter().flat_map(|(name, rows)| rows.iter().map(move |row| (name, row)));
        rows.map(|(name, (key, value))| format!("{name} {} {}\n", hex::encode(key), hex::encode(value))).collect()
    }

    fn page(&self, index: &BTreeSet<(B256, u64)>, key: B256, page: Page) -> Vec<JournaledMessage> {
        let numbers = index.range((key, page.after + 1)..=(key, u64::MAX));
        numbers.take(page.limit).map(|(_, number)| self.entries[number].clone()).collect()
    }
}

impl Store for MemoryStore {
    fn defer(&mut self) {}

    // It has no private messages. Their tests need the keys of a real journal.
    fn private_numbers(&self, _: B256) -> Result<Range<u64>> {
        Ok(0..0)
    }

    fn read_private(&self, _: B256, _: u64, _: &mut dyn FnMut(DeviceMessage) -> ControlFlow<()>) -> Result<()> {
        Ok(())
    }

    fn rotate_private_key(&mut self, _: B256, _: u64) -> Result<()> {
        Ok(())
    }

    fn remove_private(&mut self, _: B256, _: u64) -> Result<()> {
        Ok(())
    }

    fn entry(&self, number: u64) -> Result<Option<JournaledMessage>> {
        Ok(self.entries.get(&number).cloned())
    }

    fn entries(&self, page: Page) -> Result<Vec<JournaledMessage>> {
        Ok(self.entries.range(page.after + 1..).take(page.limit).map(|(_, entry)| entry.clone()).collect())
    }

    fn of_source(&self, kind: EntryKind, source: B256, page: Page) -> Result<Vec<JournaledMessage>> {
        Ok(self.page(&self.by_source[kind as usize], source, page))
    }

    fn of_thing(&self, thing: B256, page: Page) -> Result<Vec<JournaledMessage>> {
        Ok(self.page(&self.by_thing, thing, page))
    }

    fn remove(&mut self, number: u64) -> Result<Option<JournaledMessage>> {
        Ok(self.entries.remove(&number).inspect(|entry| {
            self.by_source[entry.kind as usize].remove(&(entry.source, number));
            self.by_thing.remove(&(entry.thing, number));
        }))
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.tables.get(table.0).and_then(|table| table.get(key)).cloned())
    }

    fn rows(&self, table: Table, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Result<Vec<Row>> {
        let start = after.filter(|after| *after >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        let rows =
            self.tables.get(table.0).into_iter().flat_map(|rows| rows.range::<[u8], _>((start, Bound::Unbounded)));
        let rows = rows.take_while(|(key, _)| key.starts_with(prefix)).take(limit);
        Ok(rows.map(|(key, value)| Row { key: key.clone(), value: value.clone() }).collect())
    }

    fn count(&self, table: Table) -> Result<u64> {
        Ok(self.ballast + self.tables.get(table.0).map_or(0, |table| table.len() as u64))
    }

    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<()> {
        self.tables.entry(table.0).or_default().insert(key.to_vec(), value.to_vec());
        Ok(())
    }

    fn delete_existing(&mut self, table: Table, key: &[u8]) -> Result<bool> {
        Ok(self.tables.entry(table.0).or_default().remove(key).is_some())
    }
}

/// Uses every operation and returns the results.
fn exercise(store: &mut dyn Store) -> Result<String> {
    let table = Table("test");
    let page = Page { after: 1, limit: 2 };
    for key in [&[1][..], &[2], &[2, 0], &[2, 1], &[2, 2], &[3]] {
        store.put(table, key, key)?;
    }
    store.delete(table, &[2, 1])?;
    let removed = [store.remove(3)?, store.remove(3)?, store.entry(3)?, store.entry(4)?];
    let pages = [
        store.entries(page)?,
        store.of_source(EntryKind::Unsigned, B256::ZERO, page)?,
        store.of_thing(B256::repeat_byte(1), page)?,
    ];
    let rows = [
        store.rows(table, &[2], None, 2)?,
        store.rows(table, &[2], Some(&[2]), 9)?,
        store.rows(table, &[3], Some(&[1]), 9)?,
    ];
    Ok(format!("{removed:?} {pages:?} {rows:?} {:?} {}", store.get(table, &[3])?, store.count(table)?))
}

#[tokio::test]
async fn behaves_like_the_journal() {
    let journal = Journal::in_memory();
    let mut memory = MemoryStore::default();
    for number in 0..12 {
        let entry = JournaledMessage {
            source: B256::repeat_byte(number % 2),
            thing: B256::repeat_byte(number % 3),
            ..JournaledMessage::default()
        };
        memory.push(entry.clone());
        journal.push(entry).await;
    }
    assert_eq!(journal.transact(|transaction| exercise(transaction)).await.unwrap(), exercise(&mut memory).unwrap());
}
