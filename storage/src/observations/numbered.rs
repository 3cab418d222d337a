//! Reads the observations of whole blocks, each with a position that is the same on every node.
use super::{ObservationFilter, ObservationIndex, ObservationRecord, chain_order, search::Search};
use crate::{
    Direction, OBSERVATION_STEPS_MAX, StorageError,
    codec::observation::{Row, decode_block, key},
    columns::Column,
};

/// The number of bytes of a string or byte value that count as one more observation against a page's limit.
const BYTES_PER_OBSERVATION: usize = 128;

/// An observation and its position in the chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NumberedObservation {
    /// The block number.
    pub block: u64,
    /// The position among all values of the record's log or calldata, starting at 1. It does not depend on the filter.
    pub index: u32,
    /// The observation.
    pub record: ObservationRecord,
}

/// The matching observations of a range of blocks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NumberedPage {
    /// The observations, in chain order.
    pub found: Vec<NumberedObservation>,
    /// The last block of the range.
    pub last_block: u64,
}

impl NumberedPage {
    /// Implements [`crate::Storage::numbered_observations`].
    pub(crate) fn read(
        index: ObservationIndex<'_>,
        filter: &ObservationFilter,
        limit: usize,
    ) -> Result<Self, StorageError> {
        let mut search = Search::new(index, filter, Direction::Forward, OBSERVATION_STEPS_MAX)?;
        let mut found = Vec::new();
        let mut weight = 0_usize;
        let next = chain_order::scan_blocks(&mut search, None, |search, at| {
            if weight >= limit.max(1) {
                return Ok(Some(at));
            }
            let before = found.len();
            read_block(search, at.block, &mut found)?;
            let bytes: usize = found[before..].iter().map(|found| found.record.data.len()).sum();
            weight = weight.saturating_add(found.len().saturating_sub(before));
            weight = weight.saturating_add(bytes / BYTES_PER_OBSERVATION);
            Ok(None)
        })?;
        let searched = search.finish()?;
        Ok(Self { found, last_block: next.map_or(searched.last, |next| next.block.saturating_sub(1)) })
    }
}

fn read_block(search: &mut Search<'_>, block: u64, found: &mut Vec<NumberedObservation>) -> Result<(), StorageError> {
    let Some(record) = search.database.get(Column::ObservationBlocks, &key(&[block]))? else { return Ok(()) };
    let rows = decode_block(&record)?;
    search.charge(rows.len(), record.len());
    let mut row = Row::default();
    let mut item = None;
    let mut index = 0_u32;
    for (stored, place) in rows.into_iter().zip(0_u32..) {
        // Rows that do not match are decoded too, because one log can have several.
        row.decode(stored.source, stored.time_ms, stored.body)?;
        if item.replace((row.transaction, row.log)) != Some((row.transaction, row.log)) {
            index = 0;
        }
        let is_accepted = search.accepts(row.source, row.subject, row.time_ms);
        for value in &row.values {
            index = index.saturating_add(1);
            if !is_accepted {
                continue;
            }
            let field = search.dictionary.field(value.field)?;
            if search.accepts_value((block, place), &row, value, &field)? {
                found.push(NumberedObservation { block, index, record: search.dictionary.record(&row, value)? });
            }
        }
    }
    Ok(())
}
