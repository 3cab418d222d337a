//! The dictionary, which replaces 32-byte names and repeating attributes with short numbers.
//!
//! A name is a source, subject, fleet, property or mapping ID. Numbers start at 1, are local to the node, and are never
//! deleted or reused until the index is cleared.
use super::ObservationRecord;
use crate::{
    StorageError,
    backend::{Database, ReadPattern},
    batch::DatabaseBatch,
    codec::{
        RecordCursor,
        observation::{Field, Row, Value, key},
    },
    columns::Column,
};
use alloy_primitives::{B256, Bytes, U256};
use parking_lot::RwLock;
use schnellru::{ByLength, LruMap};
use std::{collections::BTreeMap, hash::Hash, rc::Rc};

/// The number of names that the writer caches, at about 60 bytes each. Beyond it, a message can cost one more read.
const NAMES_CACHED_MAX: u32 = 1 << 18;
/// The number of fields that the writer caches. A fleet needs a few for each property.
const FIELDS_CACHED_MAX: u32 = 1 << 14;
/// The number of names that readers share, at 40 bytes each.
const NAMES_SHARED_MAX: u64 = 1 << 18;

/// A two-way table in the dictionary, given by the first byte of its keys in each direction.
#[derive(Clone, Copy)]
struct Table {
    by_entry: u8,
    by_number: u8,
}

const NAMES: Table = Table { by_entry: 0, by_number: 1 };
const FIELDS: Table = Table { by_entry: 2, by_number: 3 };

impl Table {
    fn entry_key(self, entry: &[u8]) -> Vec<u8> {
        [&[self.by_entry], entry].concat()
    }

    fn number_key(self, number: u64) -> Vec<u8> {
        key(&[self.by_number.into(), number])
    }

    fn number(self, database: &Database, entry: &[u8]) -> Result<Option<u64>, StorageError> {
        let record = database.get(Column::ObservationNames, &self.entry_key(entry))?;
        record.map(|record| RecordCursor::new(Column::ObservationNames.name(), &record).integer()).transpose()
    }

    fn entry(self, database: &Database, number: u64) -> Result<Vec<u8>, StorageError> {
        let record = database.get(Column::ObservationNames, &self.number_key(number))?;
        record.map(|record| record.to_vec()).ok_or_else(|| StorageError::Corrupt {
            column: Column::ObservationNames.name(),
            reason: format!("number {number} is missing"),
        })
    }

    /// Returns the highest number in use, or zero.
    fn last_number(self, database: &Database) -> Result<u64, StorageError> {
        let mut records = database.records(Column::ObservationNames, &[self.by_number], ReadPattern::Lookup)?;
        records.seek_for_prev(self.number_key(u64::MAX));
        records.status().map_err(StorageError::database("read observations"))?;
        let number = records.key().and_then(|key| key.strip_prefix(&[self.by_number]));
        number.map_or(Ok(0), |number| RecordCursor::new(Column::ObservationNames.name(), number).integer())
    }
}

/// The writer's side of one table, which assigns numbers to new entries.
pub(super) struct Numbering<K: Hash + PartialEq> {
    table: Table,
    cache: LruMap<K, u64>,
    /// The entries that are not in the database yet. The cache alone could evict them.
    added: BTreeMap<K, u64>,
    /// The entries that have entered the cache since [`Self::take_learned`].
    learned: Vec<(u64, K)>,
    /// The highest number in use, once it has been read.
    last: Option<u64>,
}

impl Numbering<B256> {
    pub(super) fn of_names() -> Self {
        Self::new(NAMES, NAMES_CACHED_MAX)
    }
}

impl Numbering<Vec<u8>> {
    pub(super) fn of_fields() -> Self {
        Self::new(FIELDS, FIELDS_CACHED_MAX)
    }
}

impl<K: AsRef<[u8]> + Clone + Hash + Ord> Numbering<K> {
    fn new(table: Table, cached_max: u32) -> Self {
        let cache = LruMap::new(ByLength::new(cached_max));
        Self { table, cache, added: BTreeMap::new(), learned: Vec::new(), last: None }
    }

    /// Returns the entries that were numbered or looked up in the database since the last call.
    pub(super) fn take_learned(&mut self) -> Vec<(u64, K)> {
        std::mem::take(&mut self.learned)
    }

    /// Returns the number of an entry. A new number is only valid if the batch of [`Self::save`] is written.
    pub(super) fn number(&mut self, database: &Database, entry: K) -> Result<u64, StorageError> {
        if let Some(number) = self.cache.get(&entry).copied().or_else(|| self.added.get(&entry).copied()) {
            return Ok(number);
        }
        let number = match self.table.number(database, entry.as_ref())? {
            Some(number) => number,
            None => {
                let number = self.last.map_or_else(|| self.table.last_number(database), Ok)?.saturating_add(1);
                self.last = Some(number);
                self.added.insert(entry.clone(), number);
                number
            }
        };
        self.learned.push((number, entry.clone()));
        self.cache.insert(entry, number);
        Ok(number)
    }

    /// Adds the new entries to `batch`.
    pub(super) fn save(&mut self, batch: &mut DatabaseBatch) -> Result<(), StorageError> {
        for (entry, number) in std::mem::take(&mut self.added) {
            batch.put(Column::ObservationNames, &self.table.entry_key(entry.as_ref()), &key(&[number]))?;
            batch.put(Column::ObservationNames, &self.table.number_key(number), entry.as_ref())?;
        }
        Ok(())
    }
}

/// The names that the writer has used recently, by number. Whoever follows the index would otherwise read the source of
/// each new message from the database.
///
/// Numbers are dense, so each has a fixed place, and they only collide beyond [`NAMES_SHARED_MAX`]. Only the holder of
/// the index's write lock changes the names, after it has written them.
#[derive(Default)]
pub(super) struct SharedNames(RwLock<Vec<(u64, B256)>>);

impl SharedNames {
    const fn place_of(number: u64) -> usize {
        (number % NAMES_SHARED_MAX) as usize
    }

    fn get(&self, number: u64) -> Option<B256> {
        // An empty place has the number zero, which no name has.
        let (known, name) = *self.0.read().get(Self::place_of(number))?;
        (known == number && known != 0).then_some(name)
    }

    pub(super) fn extend(&self, names: Vec<(u64, B256)>) {
        let mut places = self.0.write();
        for (number, name) in names {
            let place = Self::place_of(number);
            if places.len() <= place {
                places.resize(place.saturating_add(1).next_power_of_two(), (0, B256::ZERO));
            }
            places[place] = (number, name);
        }
    }

    pub(super) fn clear(&self) {
        self.0.write().clear();
    }
}

/// The reader's side of the dictionary. It caches what it reads, so it must not outlive one bounded operation.
pub(super) struct Dictionary<'a> {
    database: &'a Database,
    shared: Option<&'a SharedNames>,
    names: BTreeMap<u64, B256>,
    fields: BTreeMap<u64, Rc<Field>>,
    /// For each field, a record that has its names.
    templates: BTreeMap<u64, ObservationRecord>,
    /// The name that was last read. The values of a row share their source, which is usually their subject too.
    last_name: Option<(u64, B256)>,
}

impl<'a> Dictionary<'a> {
    pub(super) const fn new(database: &'a Database) -> Self {
        Self {
            database,
            shared: None,
            names: BTreeMap::new(),
            fields: BTreeMap::new(),
            templates: BTreeMap::new(),
            last_name: None,
        }
    }

    /// Makes the dictionary look for a name in `shared` before it reads the database.
    pub(super) fn with_names(self, shared: &'a SharedNames) -> Self {
        Self { shared: Some(shared), ..self }
    }

    /// Returns the number of a name, or `None` if no observation has used the name.
    pub(super) fn number(&self, name: &B256) -> Result<Option<u64>, StorageError> {
        NAMES.number(self.database, name.as_slice())
    }

    pub(super) fn name(&mut self, number: u64) -> Result<B256, StorageError> {
        let name = match self.last_name {
            Some((known, name)) if known == number => name,
            _ => self.read_name(number)?,
        };
        self.last_name = Some((number, name));
        Ok(name)
    }

    fn read_name(&mut self, number: u64) -> Result<B256, StorageError> {
        let shared = self.shared.and_then(|shared| shared.get(number));
        if let Some(name) = shared.or_else(|| self.names.get(&number).copied()) {
            return Ok(name);
        }
        let entry = NAMES.entry(self.database, number)?;
        let name = B256::from(RecordCursor::new(Column::ObservationNames.name(), &entry).array::<32>()?);
        self.names.insert(number, name);
        Ok(name)
    }

    pub(super) fn field(&mut self, number: u64) -> Result<Rc<Field>, StorageError> {
        if let Some(field) = self.fields.get(&number) {
            return Ok(field.clone());
        }
        let field = Rc::new(Field::decode(&FIELDS.entry(self.database, number)?)?);
        self.fields.insert(number, field.clone());
        Ok(field)
    }

    /// Restores the observation from which a value was made.
    pub(super) fn record(&mut self, row: &Row, value: &Value) -> Result<ObservationRecord, StorageError> {
        let mut record = match self.templates.get(&value.field) {
            Some(template) => template.clone(),
            None => self.add_template(value.field)?,
        };
        self.fill(&mut record, row, value)?;
        Ok(record)
    }

    /// Turns another record of the value's field into the observation from which the value was made.
    pub(super) fn fill(
        &mut self,
        record: &mut ObservationRecord,
        row: &Row,
        value: &Value,
    ) -> Result<(), StorageError> {
        record.transaction = row.transaction;
        record.log = row.log;
        record.source = self.name(row.source)?;
        record.subject = self.name(row.subject)?;
        record.number = value.number;
        record.time_ms = row.time_ms;
        record.data.clone_from(&value.data);
        Ok(())
    }

    fn add_template(&mut self, number: u64) -> Result<ObservationRecord, StorageError> {
        let field = self.field(number)?;
        let template = ObservationRecord {
            origin: field.origin,
            transaction: 0,
            log: None,
            source: B256::ZERO,
            fleet: if field.fleet == 0 { None } else { Some(self.name(field.fleet)?) },
            trust_level: field.trust_level,
            possible_duplicate: field.possible_duplicate,
            mapping_id: self.name(field.mapping)?,
            subject: B256::ZERO,
            property: self.name(field.property)?,
            kind: field.kind,
            number: U256::ZERO,
            exponent: field.exponent,
            time_ms: 0,
            time_source: field.time_source,
            unit: field.unit.clone(),
            data: Bytes::new(),
        };
        self.templates.insert(number, template.clone());
        Ok(template)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_beyond_the_limit_replaces_the_name_in_its_place() {
        let names = SharedNames::default();
        let name = B256::repeat_byte;
        names.extend(vec![(1, name(1)), (NAMES_SHARED_MAX - 1, name(2))]);
        assert_eq!([0, 1, 2, NAMES_SHARED_MAX + 1].map(|number| names.get(number)), [None, Some(name(1)), None, None]);
        names.extend(vec![(NAMES_SHARED_MAX + 1, name(3))]);
        assert_eq!([1, NAMES_SHARED_MAX + 1].map(|number| names.get(number)), [None, Some(name(3))]);
        assert_eq!(names.0.read().len() as u64, NAMES_SHARED_MAX);
    }
}
