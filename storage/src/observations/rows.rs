//! Reads whole rows, for a caller that replaces the values of a log together.
use super::{
    ObservationCursor, ObservationIndex, ObservationQuery, ObservationRecord, SearchedBlocks,
    search::{Flow, Position},
};
use crate::{Direction, StorageError};

/// The matching values of one log or call that have the same subject and time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservationRow {
    /// The cursor of a page that starts with this row.
    pub start: ObservationCursor,
    /// The block number.
    pub block: u64,
    /// At least one value. They are in the order of the log, whatever the query's direction.
    pub records: Vec<ObservationRecord>,
}

/// A page of rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowPage {
    /// The rows, of which there are at most the query's limit.
    pub rows: Vec<ObservationRow>,
    /// The cursor of the next page, or `None` if this is the last page.
    pub next: Option<ObservationCursor>,
    /// The blocks that the query covers.
    pub searched: SearchedBlocks,
}

impl RowPage {
    /// Implements [`crate::Storage::observation_rows`].
    pub(crate) fn read(index: ObservationIndex<'_>, query: &ObservationQuery) -> Result<Self, StorageError> {
        let mut rows: Vec<ObservationRow> = Vec::new();
        let (next, searched) = query.scan(index, &mut |dictionary, hit| {
            let start = ObservationCursor::at(Position { values_done: 0, ..hit.at });
            let record = dictionary.record(hit.row, hit.value)?;
            if let Some(row) = rows.last_mut().filter(|row| row.start == start) {
                row.records.push(record);
            } else if rows.len() < query.limit {
                rows.push(ObservationRow { start, block: hit.at.block, records: vec![record] });
            } else {
                return Ok(Flow::Stop);
            }
            Ok(Flow::Continue)
        })?;
        if query.direction == Direction::Backward {
            rows.iter_mut().for_each(|row| row.records.reverse());
        }
        Ok(Self { rows, next, searched })
    }
}
