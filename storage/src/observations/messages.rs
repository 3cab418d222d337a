//! Reads all observations of some blocks, for a caller that follows the index and keeps none of the records.
use super::{ObservationFilter, ObservationIndex, ObservationRecord, search::Search};
use crate::{
    Direction, StorageError,
    codec::observation::{Row, decode_block, key},
    columns::Column,
};
use std::ops::RangeInclusive;

/// Implements [`crate::Storage::for_each_message`].
pub(crate) fn for_each_message<E: From<StorageError>>(
    index: ObservationIndex<'_>,
    blocks: RangeInclusive<u64>,
    mut each: impl FnMut(u64, &[ObservationRecord]) -> Result<(), E>,
) -> Result<(), E> {
    let filter =
        ObservationFilter { from_block: Some(*blocks.start()), to_block: Some(*blocks.end()), ..Default::default() };
    let mut search = Search::new(index, &filter, Direction::Forward, usize::MAX)?;
    let database = search.database;

    // Consecutive rows usually have the same fields, so each row overwrites only what differs in the previous records.
    let mut row = Row::default();
    let mut records: Vec<ObservationRecord> = Vec::new();
    let mut fields: Vec<u64> = Vec::new();
    for block in search.blocks.clone() {
        let Some(record) = database.get(Column::ObservationBlocks, &key(&[block]))? else { continue };
        for stored in decode_block(&record)? {
            row.decode(stored.source, stored.time_ms, stored.body)?;
            for (position, value) in row.values.iter().enumerate() {
                if fields.get(position) == Some(&value.field) {
                    search.dictionary.fill(&mut records[position], &row, value)?;
                } else {
                    fields.truncate(position);
                    fields.push(value.field);
                    records.truncate(position);
                    records.push(search.dictionary.record(&row, value)?);
                }
            }
            each(block, &records[..row.values.len()])?;
        }
    }
    search.finish()?;
    Ok(())
}
