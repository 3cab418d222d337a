//! The public entries that have arrived since the checkpoint. They stay decoded, and only a checkpoint turns them into rows.
//!
//! ```text
//!  numbers     64 65 66 … 127 │ 128 129 … 191      a run holds the entries with 64 consecutive numbers
//!  source A     1  1  0 …   1 │   0   1 …   0      an index has one word for each key and run
//!  source B     0  0  1 …   0 │   1   0 …   1
//! ```
use super::{
    EntryKind, FleetDevice, JournaledMessage, Row, Table,
    entry::{source_key, thing_key},
};
use alloy_primitives::B256;
use std::{cell::OnceCell, collections::BTreeMap};

/// The number of entries in a run, which is the number of bits in a word of an index.
const RUN_ENTRIES: u64 = u64::BITS as u64;
/// The memory of a run besides the payloads and devices of its entries.
const RUN_BYTES: usize = RUN_ENTRIES as usize * size_of::<Option<JournaledMessage>>();
/// The memory of a word of an index.
const WORD_BYTES: usize = 96;
/// The memory that an allocation takes in addition to its contents.
const ALLOCATION_BYTES: usize = 16;

/// The entries that a page is taken from.
#[derive(Debug, Clone, Copy)]
pub(super) enum Selection {
    All,
    Source(EntryKind, B256),
    /// The unsigned entries of a thing.
    Thing(B256),
}

/// A set of numbers for each key.
struct Index<K> {
    /// The members by key and run, with a bit for each number.
    words: BTreeMap<(K, u64), u64>,
}

impl<K> Default for Index<K> {
    fn default() -> Self {
        Self { words: BTreeMap::new() }
    }
}

impl<K: Ord + Copy> Index<K> {
    fn insert(&mut self, key: K, number: u64) {
        *self.words.entry((key, number / RUN_ENTRIES)).or_default() |= 1 << (number % RUN_ENTRIES);
    }

    fn remove(&mut self, key: K, number: u64) {
        let place = (key, number / RUN_ENTRIES);
        let Some(word) = self.words.get_mut(&place) else { return };
        *word &= !(1 << (number % RUN_ENTRIES));
        if *word == 0 {
            self.words.remove(&place);
        }
    }

    /// Returns a key's numbers from `first` on.
    fn numbers(&self, key: K, first: u64) -> impl Iterator<Item = u64> {
        let words = self.words.range((key, first / RUN_ENTRIES)..).take_while(move |((other, _), _)| *other == key);
        words.flat_map(|((_, run), word)| members(*run, *word)).skip_while(move |number| *number < first)
    }

    /// Returns all keys with each of their numbers, in order.
    fn pairs(&self) -> impl Iterator<Item = (K, u64)> {
        self.words.iter().flat_map(|((key, run), word)| members(*run, *word).map(|number| (*key, number)))
    }
}

/// Returns the numbers that a word of an index stands for.
fn members(run: u64, mut word: u64) -> impl Iterator<Item = u64> {
    std::iter::from_fn(move || {
        let bit = (word != 0).then(|| word.trailing_zeros())?;
        word &= word - 1;
        Some(run * RUN_ENTRIES + u64::from(bit))
    })
}

/// The entries with consecutive numbers. It lasts until the last of them is removed.
struct Run {
    /// A bit for each slot that has an entry.
    word: u64,
    slots: Box<[Option<JournaledMessage>]>,
}

/// The entries that only the log has. Their numbers are greater than those of the database's entries.
#[derive(Default)]
pub(super) struct RecentEntries {
    runs: BTreeMap<u64, Run>,
    by_source: Index<(EntryKind, B256)>,
    /// Only gateways that share a thing search by it, so this index is built when it is first used.
    by_thing: OnceCell<Index<B256>>,
    count: usize,
    /// The memory of the payloads and devices.
    heap_bytes: usize,
}

impl RecentEntries {
    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// Returns an upper bound on the memory of the entries.
    pub(super) fn bytes(&self) -> usize {
        let words = self.by_source.words.len() + self.by_thing.get().map_or(0, |index| index.words.len());
        self.runs.len() * RUN_BYTES + words * WORD_BYTES + self.heap_bytes
    }

    pub(super) fn get(&self, number: u64) -> Option<&JournaledMessage> {
        self.runs.get(&(number / RUN_ENTRIES))?.slots.get((number % RUN_ENTRIES) as usize)?.as_ref()
    }

    /// Inserts an entry under a number that is not in use.
    pub(super) fn insert(&mut self, entry: JournaledMessage) {
        let number = entry.number;
        self.by_source.insert((entry.kind, entry.source), number);
        if let Some(by_thing) = self.by_thing.get_mut().filter(|_| entry.kind == EntryKind::Unsigned) {
            by_thing.insert(entry.thing, number);
        }
        self.count += 1;
        self.heap_bytes += heap_bytes(&entry);

        let empty = || Run { word: 0, slots: (0..RUN_ENTRIES).map(|_| None).collect() };
        let run = self.runs.entry(number / RUN_ENTRIES).or_insert_with(empty);
        run.word |= 1 << (number % RUN_ENTRIES);
        if let Some(slot) = run.slots.get_mut((number % RUN_ENTRIES) as usize) {
            *slot = Some(entry);
        }
    }

    pub(super) fn remove(&mut self, number: u64) -> Option<JournaledMessage> {
        let run = self.runs.get_mut(&(number / RUN_ENTRIES))?;
        let entry = run.slots.get_mut((number % RUN_ENTRIES) as usize)?.take()?;
        run.word &= !(1 << (number % RUN_ENTRIES));
        if run.word == 0 {
            self.runs.remove(&(number / RUN_ENTRIES));
        }

        self.by_source.remove((entry.kind, entry.source), number);
        if let Some(by_thing) = self.by_thing.get_mut() {
            by_thing.remove(entry.thing, number);
        }
        self.count -= 1;
        self.heap_bytes -= heap_bytes(&entry);
        Some(entry)
    }

    /// Passes the selected entries after the number `after` to `visit` in order, for as long as it returns `true`.
    pub(super) fn scan(&self, selection: Selection, after: u64, visit: impl FnMut(&JournaledMessage) -> bool) {
        let Some(first) = after.checked_add(1) else { return };
        let get = |number| self.get(number);
        match selection {
            Selection::All => self.entries(first).all(visit),
            Selection::Source(kind, source) => self.by_source.numbers((kind, source), first).filter_map(get).all(visit),
            Selection::Thing(thing) => self.by_thing().numbers(thing, first).filter_map(get).all(visit),
        };
    }

    /// Returns the entries from the number `first` on.
    fn entries(&self, first: u64) -> impl Iterator<Item = &JournaledMessage> {
        let entries = self.runs.range(first / RUN_ENTRIES..).flat_map(|(_, run)| run.slots.iter().flatten());
        entries.skip_while(move |entry| entry.number < first)
    }

    fn by_thing(&self) -> &Index<B256> {
        self.by_thing.get_or_init(|| {
            let mut index = Index::default();
            for entry in self.entries(0).filter(|entry| entry.kind == EntryKind::Unsigned) {
                index.insert(entry.thing, entry.number);
            }
            index
        })
    }

    /// Returns the rows that the entries have in the database, ordered within each table.
    pub(super) fn rows(&self) -> impl Iterator<Item = (Table, Row)> {
        let index_row = |table, key| (table, Row { key, value: Vec::new() });
        let by_source = self.by_source.pairs().map(|((kind, source), number)| source_key(kind, source, number));
        let by_thing = self.by_thing().pairs().map(|(thing, number)| thing_key(thing, number));
        let messages =
            self.entries(0).map(|entry| Row { key: entry.number.to_be_bytes().into(), value: entry.encode() });
        (by_source.map(move |key| index_row(Table::BY_SOURCE, key)))
            .chain(by_thing.map(move |key| index_row(Table::BY_THING, key)))
            .chain(messages.map(|row| (Table::MESSAGES, row)))
    }
}

/// Returns the memory that an entry points to, as if it shared none of it.
fn heap_bytes(entry: &JournaledMessage) -> usize {
    let string = |text: &String| ALLOCATION_BYTES + text.len();
    let device_bytes = entry.device.as_ref().map_or(0, |device| {
        let variable = |(name, value): &(String, String)| 2 * size_of::<String>() + string(name) + string(value);
        size_of::<FleetDevice>() + string(&device.id) + device.variables.iter().map(variable).sum::<usize>()
    });
    // A shared payload has a second allocation for its reference count.
    3 * ALLOCATION_BYTES + entry.payload.len() + device_bytes
}
