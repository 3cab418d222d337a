//! Records the blocks in which the index skipped logs or calls of a source, so that queries can report the gap.
use crate::{
    StorageError,
    backend::{Database, ReadPattern},
    batch::DatabaseBatch,
    codec::{meta, observation::SKIPPED},
    columns::Column,
};
use alloy_primitives::B256;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeInclusive},
};

/// The length of a key without its block number.
const PREFIX_BYTES: usize = 33;
/// The length of the timestamp at the start of a record. In the record for any source, the block's sources follow.
const TIMESTAMP_BYTES: usize = 8;

/// Returns the key of a source in a block. `None` stands for any source.
fn skipped_key(source: Option<B256>, block: u64) -> Vec<u8> {
    [&[SKIPPED][..], source.unwrap_or_default().as_slice(), &block.to_be_bytes()].concat()
}

/// The records of the blocks in which items were skipped.
pub(crate) struct SkippedItems<'a> {
    database: &'a Database,
}

impl<'a> SkippedItems<'a> {
    pub(crate) fn new(database: &'a Database) -> Self {
        Self { database }
    }

    /// Implements [`crate::Storage::put_skipped`].
    pub(crate) fn put(&self, block: u64, timestamp: u64, sources: BTreeSet<B256>) -> Result<(), StorageError> {
        let mut batch = DatabaseBatch::default();
        let mut record = timestamp.to_be_bytes().to_vec();
        for source in sources {
            batch.put(Column::ObservationNames, &skipped_key(Some(source), block), &timestamp.to_be_bytes())?;
            record.extend_from_slice(source.as_slice());
        }
        batch.put(Column::ObservationNames, &skipped_key(None, block), &record)?;
        self.database.write(batch, false)
    }

    /// Implements [`crate::Storage::skipped_sources`].
    pub(crate) fn sources(
        &self,
        blocks: RangeInclusive<u64>,
        limit: usize,
    ) -> Result<BTreeMap<u64, Vec<B256>>, StorageError> {
        let [from, to] = [*blocks.start(), *blocks.end()].map(|block| skipped_key(None, block));
        let mut found = BTreeMap::new();
        let mut records =
            self.database.records(Column::ObservationNames, &from[..PREFIX_BYTES], ReadPattern::Lookup)?;
        records.seek(&from);
        while let Some((key, record)) = records.item().filter(|(key, _)| *key <= to.as_slice() && found.len() < limit) {
            let block = meta::decode_u64(key.get(PREFIX_BYTES..).unwrap_or_default())?;
            let (sources, _) = record.get(TIMESTAMP_BYTES..).unwrap_or_default().as_chunks();
            found.insert(block, Vec::from_iter(sources.iter().map(|source| B256::new(*source))));
            records.next();
        }
        records.status().map_err(StorageError::database("read observations"))?;
        Ok(found)
    }

    /// Implements [`crate::Storage::skipped_period`].
    pub(crate) fn period(
        &self,
        source: Option<B256>,
        blocks: RangeInclusive<u64>,
    ) -> Result<Option<RangeInclusive<u64>>, StorageError> {
        let [from, to] = [*blocks.start(), *blocks.end()].map(|block| skipped_key(source, block));
        let time_of = |item: Option<(&[u8], &[u8])>| {
            let within = item.filter(|(key, _)| (from.as_slice()..=to.as_slice()).contains(key));
            within.map(|(_, record)| meta::decode_u64(record.get(..TIMESTAMP_BYTES).unwrap_or(record))).transpose()
        };
        let mut records =
            self.database.records(Column::ObservationNames, &from[..PREFIX_BYTES], ReadPattern::Lookup)?;
        records.seek(&from);
        records.status().map_err(StorageError::database("read observations"))?;
        let Some(first) = time_of(records.item())? else { return Ok(None) };
        records.seek_for_prev(&to);
        records.status().map_err(StorageError::database("read observations"))?;
        Ok(Some(first..=time_of(records.item())?.unwrap_or(first)))
    }
}

/// Adds to `batch` the deletion of the records of a range of blocks.
pub(super) fn delete(database: &Database, batch: &mut DatabaseBatch, blocks: Range<u64>) -> Result<(), StorageError> {
    let [from, end] = [blocks.start, blocks.end].map(|block| skipped_key(None, block));
    let mut records = database.records(Column::ObservationNames, &from[..PREFIX_BYTES], ReadPattern::Scan)?;
    records.seek(&from);
    while let Some((key, record)) = records.item().filter(|(key, _)| *key < end.as_slice()) {
        let block = meta::decode_u64(key.get(PREFIX_BYTES..).unwrap_or_default())?;
        let (sources, _) = record.get(TIMESTAMP_BYTES..).unwrap_or_default().as_chunks();
        for source in sources {
            batch.delete(Column::ObservationNames, &skipped_key(Some(B256::new(*source)), block))?;
        }
        batch.delete(Column::ObservationNames, key)?;
        records.next();
    }
    records.status().map_err(StorageError::database("read observations"))
}
