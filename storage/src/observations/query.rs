//! Queries the observation index.
//!
//! The positions for one subject, source or property form a sorted run of keys. A filter is a conjunction of
//! disjunctions. Each disjunction merges its runs, and the conjunction intersects them by seeking to the next
//! candidate.
use super::{ObservationPosition, ObservationRecord};
use crate::{
    Direction, Storage, StorageError,
    backend::{Database, ReadPattern},
    codec::observation::{ObservationKey, decode_observation, decode_position, position_key},
    columns::Column,
    records::RecordIterator,
};
use alloy_primitives::B256;

/// The maximum number of seeks per query. A query that reaches it returns a cursor, so its duration is bounded even if
/// the criteria rarely match together.
pub const OBSERVATION_STEPS_MAX: usize = 65_536;

/// An observation query. An observation must match one value from each list, and an empty list matches any value.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservationFilter {
    /// The accepted subjects.
    pub subjects: Vec<B256>,
    /// The accepted sources.
    pub sources: Vec<B256>,
    /// The accepted properties, as keccak-256 hashes of their IRIs.
    pub properties: Vec<B256>,
    /// The direction of the search.
    pub direction: Direction,
    /// The position at which the search starts.
    pub from: ObservationPosition,
    /// The last block to consider, in the direction of the search.
    pub last: u64,
}

/// A page of query results, ordered in the direction of the search.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservationPage {
    /// The matching observations and their positions.
    pub found: Vec<(ObservationPosition, ObservationRecord)>,
    /// The position at which to resume, or `None` if this is the last page.
    pub next: Option<ObservationPosition>,
}

impl Storage {
    /// Returns up to `limit` matching observations from the indexed blocks.
    ///
    /// # Errors
    /// Returns an error if a record cannot be read.
    pub fn observations(&self, filter: &ObservationFilter, limit: usize) -> Result<ObservationPage, StorageError> {
        let mut page = ObservationPage::default();
        let Some(newest) = self.next_unindexed_block().and_then(|next| next.checked_sub(1)) else { return Ok(page) };
        let oldest = self.first_indexed_block();
        let (from, last) = match filter.direction {
            Direction::Forward => {
                (filter.from.max(ObservationPosition { block: oldest, ordinal: 0 }), filter.last.min(newest))
            }
            Direction::Backward => {
                (filter.from.min(ObservationPosition { block: newest, ordinal: u32::MAX }), filter.last.max(oldest))
            }
        };
        let mut search = ObservationSearch::new(&self.store().database, filter, from)?;
        while let Some(position) = search.next(last)? {
            if page.found.len() == limit || search.steps == 0 {
                page.next = Some(position);
                break;
            }
            let record = self.store().database.get(Column::Observations, &position_key(position))?;
            // The record may have been pruned since the index lookup.
            let Some(record) = record else { continue };
            page.found.push((position, decode_observation(&record)?));
        }
        Ok(page)
    }
}

/// An iterator over the positions that match a filter.
struct ObservationSearch<'a> {
    direction: Direction,
    criteria: Vec<ObservationCriterion<'a>>,
    candidate: Option<ObservationPosition>,
    /// The remaining number of seeks.
    steps: usize,
}

/// A disjunction: the positions that have any of several values.
struct ObservationCriterion<'a> {
    direction: Direction,
    runs: Vec<ObservationRun<'a>>,
}

/// An iterator over the positions that have one value, or over all positions.
struct ObservationRun<'a> {
    direction: Direction,
    column: Column,
    prefix: Vec<u8>,
    records: RecordIterator<'a>,
    /// The current position, or `None` if the run is exhausted.
    at: Option<ObservationPosition>,
}

impl<'a> ObservationSearch<'a> {
    fn new(
        database: &'a Database,
        filter: &ObservationFilter,
        from: ObservationPosition,
    ) -> Result<Self, StorageError> {
        let lists: [Vec<ObservationKey>; 3] = [
            filter.subjects.iter().copied().map(ObservationKey::Subject).collect(),
            filter.sources.iter().copied().map(ObservationKey::Source).collect(),
            filter.properties.iter().copied().map(ObservationKey::Property).collect(),
        ];
        let direction = filter.direction;
        let run = |column, prefix: &[u8]| -> Result<ObservationRun<'a>, StorageError> {
            let records = database.records(column, prefix, ReadPattern::Lookup)?;
            let mut run = ObservationRun { direction, column, prefix: prefix.to_vec(), records, at: None };
            run.seek(from)?;
            Ok(run)
        };
        let mut criteria = Vec::new();
        for keys in lists.iter().filter(|keys| !keys.is_empty()) {
            let runs = keys.iter().map(|key| run(Column::ObservationIndex, &key.prefix()));
            criteria.push(ObservationCriterion { direction, runs: runs.collect::<Result<_, _>>()? });
        }
        if criteria.is_empty() {
            criteria.push(ObservationCriterion { direction, runs: vec![run(Column::Observations, &[])?] });
        }
        Ok(Self { direction, criteria, candidate: Some(from), steps: OBSERVATION_STEPS_MAX })
    }

    /// Returns the next match up to block `last`. If no steps remain, returns the current candidate even if it does not
    /// match.
    fn next(&mut self, last: u64) -> Result<Option<ObservationPosition>, StorageError> {
        let Some(mut candidate) = self.candidate.take() else { return Ok(None) };
        loop {
            // The candidate matches if no criterion advances it during a round.
            let before = candidate;
            for criterion in &mut self.criteria {
                match criterion.next_from(candidate, &mut self.steps)? {
                    Some(position) => candidate = position,
                    None => return Ok(None),
                }
            }
            if self.direction.is_before(&last, &candidate.block) {
                return Ok(None);
            }
            if candidate == before || self.criteria.len() == 1 || self.steps == 0 {
                self.candidate = after(candidate, self.direction);
                return Ok(Some(candidate));
            }
        }
    }
}

/// Returns the position that follows `position` in the given direction.
fn after(position: ObservationPosition, direction: Direction) -> Option<ObservationPosition> {
    let ObservationPosition { block, ordinal } = position;
    match direction {
        Direction::Forward => ordinal.checked_add(1).map(|ordinal| ObservationPosition { block, ordinal }),
        Direction::Backward => match ordinal.checked_sub(1) {
            Some(ordinal) => Some(ObservationPosition { block, ordinal }),
            None => block.checked_sub(1).map(|block| ObservationPosition { block, ordinal: u32::MAX }),
        },
    }
}

impl ObservationCriterion<'_> {
    /// Returns the first match at or after `position` in the search direction.
    fn next_from(
        &mut self,
        position: ObservationPosition,
        steps: &mut usize,
    ) -> Result<Option<ObservationPosition>, StorageError> {
        for run in &mut self.runs {
            if run.at.is_some_and(|at| self.direction.is_before(&at, &position)) {
                *steps = steps.saturating_sub(1);
                run.seek(position)?;
            }
        }
        Ok(self.direction.first(self.runs.iter().filter_map(|run| run.at)))
    }
}

impl ObservationRun<'_> {
    fn seek(&mut self, position: ObservationPosition) -> Result<(), StorageError> {
        let key = [&self.prefix[..], &position_key(position)].concat();
        match self.direction {
            Direction::Forward => self.records.seek(key),
            Direction::Backward => self.records.seek_for_prev(key),
        }
        // A backward seek can land on the last key of the previous run.
        let key = self.records.key().filter(|key| key.starts_with(&self.prefix));
        self.at = key.map(|key| decode_position(self.column, key)).transpose()?;
        self.records.status().map_err(StorageError::database("read observations"))
    }
}
