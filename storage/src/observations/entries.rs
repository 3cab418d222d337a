//! Converts the observations of a block to index entries, and back for deletion.
//!
//! Both directions derive the keys from the block's record with [`for_each_entry`], so a deletion leaves nothing behind.
use super::{
    ObservationRecord,
    dictionary::{Dictionary, Numbering, SharedNames},
    repeats::{NewestTimes, RepeatFinder},
};
use crate::{
    StorageError,
    backend::Database,
    batch::DatabaseBatch,
    codec::observation::{
        BUCKETS, BUCKETS_OF_NAME, BUCKETS_OF_SERIES, BlockRow, EPOCHS_OF_NAME, Field, Row, Value, bucket_of,
        decode_block, epoch_of, key, row_key,
    },
    columns::Column,
};
use alloy_primitives::B256;
use schnellru::{ByLength, LruMap};
use std::collections::{BTreeMap, BTreeSet};

/// The number of pairs of source and subject whose directory entries the writer remembers, at about 120 bytes each.
/// Beyond it, each message writes its directory entries again.
const LISTINGS_CACHED_MAX: u32 = 1 << 18;
/// The number of fields that one [`Listing`] remembers.
const LISTING_FIELDS_MAX: usize = 32;

/// The directory entries that were last written for a source and subject.
struct Listing {
    /// The latest block that wrote some of them.
    block: u64,
    bucket: u64,
    fields: Vec<u64>,
}

/// The names in a field that are indexed.
#[derive(Clone, Copy)]
struct FieldNames {
    property: u64,
    /// The fleet, or zero.
    fleet: u64,
}

/// The caches of the index writer. They must be discarded if a batch is not written, or if blocks are unwound.
pub(super) struct EntryWriter {
    names: Numbering<B256>,
    fields: Numbering<Vec<u8>>,
    listings: LruMap<(u64, u64), Listing>,
    newest: NewestTimes,
}

impl Default for EntryWriter {
    fn default() -> Self {
        let listings = LruMap::new(ByLength::new(LISTINGS_CACHED_MAX));
        Self { names: Numbering::of_names(), fields: Numbering::of_fields(), listings, newest: NewestTimes::default() }
    }
}

impl EntryWriter {
    /// Adds the entries of a block to `batch`.
    pub(super) fn put_block(
        &mut self,
        database: &Database,
        batch: &mut DatabaseBatch,
        block: u64,
        observations: &[ObservationRecord],
    ) -> Result<(), StorageError> {
        if observations.is_empty() {
            return Ok(());
        }
        let mut record = Vec::new();
        let mut previous_ms = 0;
        let mut used = BTreeMap::new();
        let mut recent = Vec::new();
        let mut finder = RepeatFinder::new(database);
        let row_of = |at: &ObservationRecord| (at.transaction, at.log, at.time_ms, at.source, at.subject);
        for records in observations.chunk_by(|one, other| row_of(one) == row_of(other)) {
            let row = self.row(database, records, &mut used, &mut recent, &mut finder)?;
            let is_listed = self.must_list(block, &row);
            let body = row.encode(row.source);
            BlockRow { source: row.source, time_ms: row.time_ms, is_listed, body: &body }
                .encode(previous_ms, &mut record);
            previous_ms = row.time_ms;
        }
        self.names.save(batch)?;
        self.fields.save(batch)?;
        let names_of = |field| {
            let unknown = || StorageError::Inconsistent { number: block, reason: format!("unknown field {field}") };
            used.get(&field).copied().ok_or_else(unknown)
        };
        for_each_entry(block, &record, names_of, |column, key, value| batch.put(column, key, value))
    }

    /// Passes the names of the blocks that have been written since the last call on to the readers.
    pub(super) fn share_names(&mut self, shared: &SharedNames) {
        shared.extend(self.names.take_learned());
        self.fields.take_learned();
    }

    /// Builds a row from one or more records, and adds its fields to `used`.
    ///
    /// The messages of a batch usually have the same fields in the same order. `recent` therefore has the latest record
    /// at each position of a row, with the number of its field.
    fn row<'r>(
        &mut self,
        database: &Database,
        records: &'r [ObservationRecord],
        used: &mut BTreeMap<u64, FieldNames>,
        recent: &mut Vec<(&'r ObservationRecord, u64)>,
        finder: &mut RepeatFinder<'r>,
    ) -> Result<Row, StorageError> {
        let first = &records[0];
        let source = self.names.number(database, first.source)?;
        let subject =
            if first.subject == first.source { source } else { self.names.number(database, first.subject)? };
        let repeats = finder.find(&mut self.newest, subject, records)?;
        let mut values = Vec::with_capacity(records.len());
        for (position, record) in records.iter().enumerate() {
            let field = match recent.get(position) {
                _ if repeats.contains(&position) => self.field_number(database, record, true, used)?,
                Some((known, field)) if have_same_field(known, record) => *field,
                _ => {
                    let field = self.field_number(database, record, false, used)?;
                    recent.truncate(position);
                    recent.push((record, field));
                    field
                }
            };
            values.push(Value { field, number: record.number, data: record.data.clone() });
        }
        Ok(Row { source, subject, time_ms: first.time_ms, transaction: first.transaction, log: first.log, values })
    }

    /// Returns the number of a record's field, and adds that field to `used`.
    fn field_number(
        &mut self,
        database: &Database,
        record: &ObservationRecord,
        is_repeat: bool,
        used: &mut BTreeMap<u64, FieldNames>,
    ) -> Result<u64, StorageError> {
        let mut name = |name| self.names.number(database, name);
        let field = Field {
            origin: record.origin,
            mapping: name(record.mapping_id)?,
            fleet: record.fleet.map_or(Ok(0), &mut name)?,
            property: name(record.property)?,
            kind: record.kind,
            exponent: record.exponent,
            time_source: record.time_source,
            trust_level: record.trust_level,
            possible_duplicate: record.possible_duplicate,
            is_repeat,
            unit: record.unit.clone(),
        };
        let number = self.fields.number(database, field.encode())?;
        used.insert(number, FieldNames { property: field.property, fleet: field.fleet });
        Ok(number)
    }

    /// Returns whether a row must write directory entries, and remembers them if so.
    ///
    /// A row can rely on the entries of an earlier block in its epoch, because unwinding removes later blocks first and
    /// pruning removes only epochs that are no longer visible.
    fn must_list(&mut self, block: u64, row: &Row) -> bool {
        let bucket = bucket_of(row.time_ms);
        let empty = || Listing { block, bucket, fields: Vec::new() };
        let Some(listing) = self.listings.get_or_insert((row.source, row.subject), empty) else { return true };
        if listing.bucket != bucket || listing.block > block || epoch_of(listing.block) != epoch_of(block) {
            *listing = empty();
        }
        let mut is_new = false;
        for Value { field, .. } in &row.values {
            if !listing.fields.contains(field) {
                is_new = true;
                listing.block = block;
                if listing.fields.len() < LISTING_FIELDS_MAX {
                    listing.fields.push(*field);
                }
            }
        }
        is_new
    }
}

/// Returns whether two records agree in everything that a [`Field`] holds.
fn have_same_field(one: &ObservationRecord, other: &ObservationRecord) -> bool {
    let names = |at: &ObservationRecord| (at.property, at.mapping_id, at.fleet);
    let codes = |at: &ObservationRecord| {
        (at.origin, at.kind, at.exponent, at.time_source, at.trust_level, at.possible_duplicate)
    };
    names(one) == names(other) && codes(one) == codes(other) && one.unit == other.unit
}

/// Adds to `batch` the deletion of the entries of the block with this record.
pub(super) fn delete_block(
    dictionary: &mut Dictionary<'_>,
    batch: &mut DatabaseBatch,
    block: u64,
    record: &[u8],
) -> Result<(), StorageError> {
    let names_of =
        |field| dictionary.field(field).map(|field| FieldNames { property: field.property, fleet: field.fleet });
    for_each_entry(block, record, names_of, |column, key, _| batch.delete(column, key))
}

/// Calls `each` with the column, key and value of every entry that belongs to the block with this record.
fn for_each_entry(
    block: u64,
    record: &[u8],
    mut names_of: impl FnMut(u64) -> Result<FieldNames, StorageError>,
    mut each: impl FnMut(Column, &[u8], &[u8]) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    each(Column::ObservationBlocks, &key(&[block]), record)?;

    // Each row is stored in time order under its source, and under its subject if that differs.
    let mut fields = BTreeSet::new();
    let mut buckets = BTreeSet::new();
    let mut directory = BTreeSet::new();
    let mut names = Vec::new();
    let mut row = Row::default();
    for (stored, index) in decode_block(record)?.into_iter().zip(0u32..) {
        row.decode(stored.source, stored.time_ms, stored.body)?;
        let source = row.source;
        let subject = row.subject;
        let bucket = bucket_of(row.time_ms);
        each(Column::Observations, &row_key(source, row.time_ms, block, index), stored.body)?;
        if subject != source {
            each(Column::Observations, &row_key(subject, row.time_ms, block, index), &row.encode(subject))?;
        }
        buckets.insert(bucket);
        names.extend([source].into_iter().chain((subject != source).then_some(subject)));
        for value in &row.values {
            fields.insert(value.field);
            if stored.is_listed {
                let FieldNames { property, fleet } = names_of(value.field)?;
                let own = [source, subject, property, fleet].into_iter().filter(|name| *name != 0);
                directory.extend(own.map(|name| key(&[EPOCHS_OF_NAME, name, block])));
                directory.extend([source, subject].map(|name| key(&[BUCKETS_OF_NAME, name, bucket, block])));
                directory.insert(key(&[BUCKETS_OF_SERIES, source, subject, property, bucket, block]));
            }
        }
    }

    // The index lists the block once for each distinct name and bucket, however many rows have it.
    for field in fields {
        let FieldNames { property, fleet } = names_of(field)?;
        names.extend([property, fleet].into_iter().filter(|name| *name != 0));
    }
    names.sort_unstable();
    names.dedup();
    let epoch = epoch_of(block);
    buckets
        .iter()
        .try_for_each(|bucket| each(Column::ObservationIndex, &key(&[epoch, BUCKETS, *bucket, block]), &[]))?;
    names.iter().try_for_each(|name| each(Column::ObservationIndex, &key(&[epoch, *name, block]), &[]))?;
    directory.iter().try_for_each(|key| each(Column::ObservationDirectory, key, &[]))
}
