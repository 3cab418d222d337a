//! The queries that return observations: by filter, and the latest values of a source.
use super::{
    ObservationIndex, ObservationRecord, RetainedHistory, chain_order,
    search::{Flow, Position, Search, Visitor, nearest},
    time_order::{self, TimeRun},
};
use crate::{
    Direction, StorageError,
    codec::{
        RecordCursor,
        observation::{BUCKETS_OF_SERIES, key},
    },
    columns::Column,
};
use alloy_primitives::{B256, Bytes};
use pervade_contracts::corrections::InvalidRanges;
use std::sync::Arc;

/// The default limit on the work of one query, in steps of a few hundred nanoseconds. Reading a row takes one step. A
/// query that reaches its limit returns a cursor, even if it has found nothing.
pub const OBSERVATION_STEPS_MAX: usize = 1 << 19;

/// The criteria of a query. An observation must match one value from each list, and an empty list matches any value.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservationFilter {
    /// The accepted subjects.
    pub subjects: Vec<B256>,
    /// The accepted sources.
    pub sources: Vec<B256>,
    /// The accepted fleets of the source.
    pub fleets: Vec<B256>,
    /// The accepted properties, as keccak-256 hashes of their IRIs.
    pub properties: Vec<B256>,
    /// The first block. `None` is the first retained block, so that the query never fails because of pruning.
    pub from_block: Option<u64>,
    /// The last block. `None` is the last indexed block.
    pub to_block: Option<u64>,
    /// The earliest event time, in Unix milliseconds.
    pub from_time_ms: Option<u64>,
    /// The event time at which the range ends, in Unix milliseconds. It is not included.
    pub to_time_ms: Option<u64>,
    /// Whether the event times may start at [`RetainedHistory::usual_time_ms`]. The caller must then report the times
    /// from [`RetainedHistory::postdated_from_ms`] to [`RetainedHistory::time_ms`] as a gap.
    pub allows_postdated_gap: bool,
    /// The matches to leave out.
    pub omissions: Omissions,
}

/// The observations that do not count, although a store keeps them. The default leaves out none.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Omissions {
    /// Whether to leave out each observation that [repeats](ObservationRecord::repeats) an earlier one.
    pub repeats: bool,
    /// The corrections to apply.
    pub invalid: Arc<InvalidRanges>,
}

impl Omissions {
    /// Returns the omissions of a search for latest values. Among equal times, the last message wins, as on chain. That
    /// holds even if it returns to an earlier value.
    #[must_use]
    pub fn for_latest(&self) -> Self {
        Self { repeats: false, invalid: self.invalid.clone() }
    }
}

impl ObservationFilter {
    /// Returns whether an observation has the required subject, source, fleet and property.
    pub fn accepts_names(&self, record: &ObservationRecord) -> bool {
        let any = |list: &[B256], name: &B256| list.is_empty() || list.contains(name);
        any(&self.subjects, &record.subject)
            && any(&self.sources, &record.source)
            && any(&self.properties, &record.property)
            && record.fleet.map_or(self.fleets.is_empty(), |fleet| any(&self.fleets, &fleet))
    }

    /// Returns whether the filter names sources or subjects, which [`ObservationOrder::Time`] requires.
    pub const fn has_time_order(&self) -> bool {
        !self.sources.is_empty() || !self.subjects.is_empty()
    }
}

/// The order of query results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ObservationOrder {
    /// The order in which observations were added to the chain.
    #[default]
    Chain,
    /// By event time, and then in chain order. Nothing is found unless [`ObservationFilter::has_time_order`].
    Time,
}

/// A query for one page of observations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservationQuery {
    /// The criteria.
    pub filter: ObservationFilter,
    /// The order of the results.
    pub order: ObservationOrder,
    /// The direction in which that order is traversed.
    pub direction: Direction,
    /// The cursor from the previous page of the same query.
    pub cursor: Option<ObservationCursor>,
    /// The maximum number of results.
    pub limit: usize,
    /// The limit on the work. See [`OBSERVATION_STEPS_MAX`].
    pub steps_max: usize,
}

impl ObservationQuery {
    /// Creates a query for the first `limit` observations in chain order.
    pub const fn new(filter: ObservationFilter, limit: usize) -> Self {
        let order = ObservationOrder::Chain;
        let direction = Direction::Forward;
        Self { filter, order, direction, cursor: None, limit, steps_max: OBSERVATION_STEPS_MAX }
    }

    /// Visits the matches from the cursor on, and returns the cursor of the rest.
    pub(super) fn scan(
        &self,
        index: ObservationIndex<'_>,
        visitor: &mut Visitor<'_>,
    ) -> Result<(Option<ObservationCursor>, SearchedBlocks), StorageError> {
        let from = self.cursor.and_then(|cursor| cursor.position);
        let mut filter = self.filter.clone();
        // Earlier pages may be pruned by now without affecting this one.
        match (from, self.order, self.direction) {
            (None, ..) | (_, _, Direction::Backward) => {}
            (Some(at), ObservationOrder::Chain, _) => {
                filter.from_block = filter.from_block.map(|from| from.max(at.block))
            }
            (Some(at), ObservationOrder::Time, _) => filter.from_time_ms = filter.from_time_ms.max(Some(at.time_ms)),
        }

        let mut search = Search::new(index, &filter, self.direction, self.steps_max)?;
        let scan = match self.order {
            ObservationOrder::Chain => chain_order::scan,
            ObservationOrder::Time => time_order::scan,
        };
        let next = scan(&mut search, from, visitor)?;
        Ok((next.map(ObservationCursor::at), search.finish()?))
    }
}

/// The point at which a query resumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObservationCursor {
    /// The position in the scan, or `None` at its start.
    pub(super) position: Option<Position>,
    /// The subject and property whose latest value is sought, as dictionary numbers. Other queries leave them at zero.
    pub(super) series: [u64; 2],
}

impl ObservationCursor {
    pub(super) const fn at(position: Position) -> Self {
        Self { position: Some(position), series: [0; 2] }
    }

    /// Encodes the cursor for a client.
    pub fn to_bytes(&self) -> Bytes {
        let position = self.position.map(|at| key(&[at.time_ms, at.block, at.row.into(), at.values_done as u64]));
        [key(&self.series), position.unwrap_or_default()].concat().into()
    }

    /// Decodes the result of [`Self::to_bytes`], or returns `None` if the bytes are malformed.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut cursor = RecordCursor::new("cursor", bytes);
        let series = [cursor.integer().ok()?, cursor.integer().ok()?];
        if cursor.is_empty() {
            return Some(Self { position: None, series });
        }
        let time_ms = cursor.integer().ok()?;
        let block = cursor.integer().ok()?;
        let position = Position { time_ms, block, row: cursor.integer().ok()?, values_done: cursor.integer().ok()? };
        cursor.is_empty().then_some(Self { position: Some(position), series })
    }
}

/// The blocks that a query covers: its block range, limited to the index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SearchedBlocks {
    /// The first block.
    pub first: u64,
    /// The last block.
    pub last: u64,
    /// The start of the history, or `None` if the node has all blocks.
    pub retained: Option<RetainedHistory>,
}

/// An observation and its block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IndexedObservation {
    /// The block number.
    pub block: u64,
    /// The observation.
    pub record: ObservationRecord,
}

/// A page of query results.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservationPage {
    /// The matching observations.
    pub found: Vec<IndexedObservation>,
    /// The cursor of the next page, or `None` if this is the last page.
    pub next: Option<ObservationCursor>,
    /// The blocks that the query covers.
    pub searched: SearchedBlocks,
}

impl ObservationPage {
    /// Implements [`crate::Storage::observations`].
    pub(crate) fn read(index: ObservationIndex<'_>, query: &ObservationQuery) -> Result<Self, StorageError> {
        let mut found = Vec::new();
        let (next, searched) = query.scan(index, &mut |dictionary, hit| {
            if found.len() == query.limit {
                return Ok(Flow::Stop);
            }
            found.push(IndexedObservation { block: hit.at.block, record: dictionary.record(hit.row, hit.value)? });
            Ok(Flow::Continue)
        })?;
        Ok(Self { found, next, searched })
    }

    /// Implements [`crate::Storage::latest_observations`].
    pub(crate) fn read_latest(index: ObservationIndex<'_>, query: &ObservationQuery) -> Result<Self, StorageError> {
        let filter = ObservationFilter {
            sources: query.filter.sources.iter().take(1).copied().collect(),
            omissions: query.filter.omissions.for_latest(),
            ..query.filter.clone()
        };
        let mut search = Search::new(index, &filter, Direction::Backward, query.steps_max)?;
        let start = query.cursor.unwrap_or(ObservationCursor { position: None, series: [0; 2] });
        let mut next = Some(start);
        let mut found = Vec::new();

        // Each round handles one series, which is a subject and a property of the source.
        while let Some(cursor) = next.take() {
            let Some(&source) = search.sources.numbers().first() else { break };
            let Some(series @ [subject, property]) = next_series(&mut search, source, cursor.series)? else { break };
            let from = cursor.position.filter(|_| series == cursor.series);
            // The work limit does not apply to the first round, so that every call makes progress.
            if found.len() == query.limit || (search.is_exhausted() && cursor != start) {
                next = Some(ObservationCursor { position: from, series });
                break;
            }
            next = Some(ObservationCursor { position: None, series: [subject, property.saturating_add(1)] });
            if !search.subjects.accepts(subject) || !search.properties.accepts(property) {
                continue;
            }

            // The scan runs backward in time, so its first match is the latest value.
            let run = TimeRun::new(subject, vec![BUCKETS_OF_SERIES, source, subject, property]);
            let before = found.len();
            let paused = time_order::merge(&mut search, vec![run], from, &mut |dictionary, hit| {
                // A correction can have left out the property, and not the row's other ones.
                let is_of_series = hit.row.subject == subject && hit.field.property == property;
                for value in hit.row.values.iter().filter(|_| is_of_series) {
                    if dictionary.field(value.field)?.property == property {
                        found.push(IndexedObservation {
                            block: hit.at.block,
                            record: dictionary.record(hit.row, value)?,
                        });
                        return Ok(Flow::Stop);
                    }
                }
                Ok(Flow::Continue)
            })?;
            // A scan that stopped without a match has reached the work limit, and resumes within this series.
            if paused.is_some() && found.len() == before {
                next = Some(ObservationCursor { position: paused, series });
                break;
            }
        }
        Ok(Self { found, next, searched: search.finish()? })
    }

    /// Implements [`crate::Storage::latest_retained_observations`].
    pub(crate) fn read_latest_retained(
        index: ObservationIndex<'_>,
        query: &ObservationQuery,
    ) -> Result<Self, StorageError> {
        let from_time_ms = RetainedHistory::read_until_now(index, &query.filter)?.map(|retained| retained.time_ms);
        let from_time_ms = from_time_ms.max(query.filter.from_time_ms);
        let filter = ObservationFilter { from_block: None, from_time_ms, ..query.filter.clone() };
        Self::read_latest(index, &ObservationQuery { filter, ..*query })
    }
}

/// Returns the first subject and property at or after `from` that `source` has reported.
fn next_series(search: &mut Search<'_>, source: u64, from: [u64; 2]) -> Result<Option<[u64; 2]>, StorageError> {
    let prefix = [BUCKETS_OF_SERIES, source];
    nearest(search, Column::ObservationDirectory, &prefix, from, Direction::Forward)
}
