//! Derives the entries of the index from the rows of a block.
//!
//! Writing and deleting both go through [`BlockKeys`], so a deletion leaves nothing behind.
use super::dictionary::Dictionary;
use crate::{
    StorageError,
    batch::DatabaseBatch,
    codec::observation::{
        BUCKETS, BUCKETS_OF_NAME, BUCKETS_OF_SERIES, EPOCHS_OF_NAME, Field, Row, bucket_of, decode_block, epoch_of,
        key, put_integers, row_key,
    },
    columns::Column,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// The names in a field that are indexed.
#[derive(Clone, Copy)]
struct FieldNames {
    property: u64,
    /// The fleet, or zero.
    fleet: u64,
}

/// A row as it is stored under one name.
struct StoredRow {
    key: [u64; 5],
    /// The position in [`BlockKeys::bodies`].
    body: Range<usize>,
}

/// The entries of one block, which are collected row by row.
#[derive(Default)]
pub(super) struct BlockKeys {
    block: u64,
    next_index: u32,
    rows: Vec<StoredRow>,
    bodies: Vec<u8>,
    fields: BTreeMap<u64, FieldNames>,
    directory: BTreeSet<Vec<u8>>,
}

impl BlockKeys {
    pub(super) fn new(block: u64) -> Self {
        Self { block, ..Self::default() }
    }

    /// Declares a field that a row of the block has, before that row is added.
    pub(super) fn add_field(&mut self, number: u64, field: &Field) {
        self.fields.insert(number, FieldNames { property: field.property, fleet: field.fleet });
    }

    /// Adds the next row, and returns its body for the record of the block.
    pub(super) fn add_row(&mut self, row: &Row, is_listed: bool) -> Result<&[u8], StorageError> {
        if is_listed {
            self.list(row)?;
        }
        // Each row is stored in time order under its source, and under its subject if that differs.
        if row.subject != row.source {
            self.store_under(row.subject, row);
        }
        let start = self.bodies.len();
        self.store_under(row.source, row);
        self.next_index = self.next_index.saturating_add(1);
        Ok(&self.bodies[start..])
    }

    fn store_under(&mut self, name: u64, row: &Row) {
        let start = self.bodies.len();
        row.encode(name, &mut self.bodies);
        let key = row_key(name, row.time_ms, self.block, self.next_index);
        self.rows.push(StoredRow { key, body: start..self.bodies.len() });
    }

    /// Adds the directory entries of a row.
    fn list(&mut self, row: &Row) -> Result<(), StorageError> {
        let block = self.block;
        let Row { source, subject, .. } = *row;
        let bucket = bucket_of(row.time_ms);
        for value in &row.values {
            let Some(&FieldNames { property, fleet }) = self.fields.get(&value.field) else {
                let reason = format!("unknown field {}", value.field);
                return Err(StorageError::Inconsistent { number: block, reason });
            };
            let names = [source, subject, property, fleet].into_iter().filter(|name| *name != 0);
            self.directory.extend(names.map(|name| key(&[EPOCHS_OF_NAME, name, block])));
            self.directory.extend([source, subject].map(|name| key(&[BUCKETS_OF_NAME, name, bucket, block])));
            self.directory.insert(key(&[BUCKETS_OF_SERIES, source, subject, property, bucket, block]));
        }
        Ok(())
    }

    /// Calls `each` with the column, key and value of every entry of the block with this record.
    ///
    /// The keys of a column come in ascending order. Sorting integers here is cheaper than sorting bytes in the batch.
    pub(super) fn for_each(
        mut self,
        record: &[u8],
        mut each: impl FnMut(Column, &[u8], &[u8]) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let block = self.block;
        self.directory.iter().try_for_each(|key| each(Column::ObservationDirectory, key, &[]))?;
        let mut bytes = Vec::new();
        let mut entry = |column: Column, integers: &[u64], value: &[u8]| {
            bytes.clear();
            put_integers(&mut bytes, integers);
            each(column, &bytes, value)
        };
        entry(Column::ObservationBlocks, &[block], record)?;

        let mut buckets = Vec::new();
        let mut names = Vec::with_capacity(self.rows.len());
        self.rows.sort_unstable_by_key(|row| row.key);
        for row in self.rows {
            let [bucket, name, ..] = row.key;
            if buckets.last() != Some(&bucket) {
                buckets.push(bucket);
            }
            names.push(name);
            entry(Column::Observations, &row.key, &self.bodies[row.body])?;
        }

        // The index lists the block once for each distinct name and bucket, however many rows have it.
        names.extend(self.fields.values().flat_map(|field| [field.property, field.fleet]).filter(|name| *name != 0));
        // The stable sort only has to merge the runs that are already in order.
        names.sort();
        names.dedup();
        let epoch = epoch_of(block);
        for bucket in buckets {
            entry(Column::ObservationIndex, &[epoch, BUCKETS, bucket, block], &[])?;
        }
        for name in names {
            entry(Column::ObservationIndex, &[epoch, name, block], &[])?;
        }
        Ok(())
    }
}

/// Adds to `batch` the deletion of the entries of the block with this record.
pub(super) fn delete_block(
    dictionary: &mut Dictionary<'_>,
    batch: &mut DatabaseBatch,
    block: u64,
    record: &[u8],
) -> Result<(), StorageError> {
    let mut keys = BlockKeys::new(block);
    let mut row = Row::default();
    for stored in decode_block(record)? {
        row.decode(stored.source, stored.time_ms, stored.body)?;
        for value in &row.values {
            let field = dictionary.field(value.field)?;
            keys.add_field(value.field, &field);
        }
        keys.add_row(&row, stored.is_listed)?;
    }
    keys.for_each(record, |column, key, _| batch.delete(column, key))
}
