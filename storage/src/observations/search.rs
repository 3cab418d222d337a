//! The state that all scans of the index share: the resolved filter, the dictionary and the work limit.
use super::{
    ObservationFilter, ObservationIndex, RetainedHistory, SearchedBlocks,
    dictionary::Dictionary,
    repeats::{Simultaneous, can_repeat},
};
use crate::{
    Direction, StorageError,
    backend::{Database, ReadPattern},
    codec::{
        RecordCursor,
        observation::{Field, Row, Value, key},
    },
    columns::Column,
    records::RecordIterator,
};
use alloy_primitives::B256;
use std::{
    ops::{Range, RangeInclusive},
    sync::atomic::Ordering,
};

/// The number of steps that a seek costs.
const SEEK_STEPS: usize = 32;
/// The number of bytes that cost one step to read.
const STEP_BYTES: usize = 128;

/// A point in a scan. The derived order is the time order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// The time of the row. Scans in chain order leave it at zero.
    pub(super) time_ms: u64,
    pub(super) block: u64,
    /// The index of the row in its block.
    pub(super) row: u32,
    /// The number of the row's values that the scan has passed.
    pub(super) values_done: usize,
}

/// A value that matches the filter.
pub(super) struct Hit<'a> {
    /// The position at which the scan has entered the row.
    pub(super) at: Position,
    pub(super) row: &'a Row,
    pub(super) value: &'a Value,
    pub(super) field: &'a Field,
}

/// The decision of a [`Visitor`].
pub(super) enum Flow {
    Continue,
    /// Ends the scan. Resuming it visits the same value again.
    Stop,
}

/// A function that a scan calls for each match.
pub(super) type Visitor<'v> = dyn FnMut(&mut Dictionary<'_>, &Hit<'_>) -> Result<Flow, StorageError> + 'v;

/// One list of a filter as sorted dictionary numbers, or `None` if any name is accepted.
pub(super) struct Criterion(Option<Vec<u64>>);

impl Criterion {
    fn new(dictionary: &Dictionary<'_>, names: &[B256]) -> Result<Self, StorageError> {
        let numbers = names.iter().filter_map(|name| dictionary.number(name).transpose());
        let mut numbers = numbers.collect::<Result<Vec<_>, _>>()?;
        numbers.sort_unstable();
        numbers.dedup();
        Ok(Self((!names.is_empty()).then_some(numbers)))
    }

    pub(super) const fn is_given(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn numbers(&self) -> &[u64] {
        self.0.as_deref().unwrap_or_default()
    }

    pub(super) fn accepts(&self, number: u64) -> bool {
        self.0.as_ref().is_none_or(|numbers| numbers.binary_search(&number).is_ok())
    }
}

/// One call of a query.
pub(super) struct Search<'a> {
    index: ObservationIndex<'a>,
    pub(super) filter: &'a ObservationFilter,
    pub(super) database: &'a Database,
    pub(super) dictionary: Dictionary<'a>,
    pub(super) direction: Direction,
    pub(super) sources: Criterion,
    pub(super) subjects: Criterion,
    pub(super) fleets: Criterion,
    pub(super) properties: Criterion,
    pub(super) blocks: RangeInclusive<u64>,
    times_ms: Range<u64>,
    steps_left: usize,
    /// The block before which the index lacks its marks.
    pub(super) unmarked: u64,
    /// The block and index of the last unmarked row whose originals were sought, with the result.
    simultaneous: Option<((u64, u32), Simultaneous)>,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        index: ObservationIndex<'a>,
        filter: &'a ObservationFilter,
        direction: Direction,
        steps_max: usize,
    ) -> Result<Self, StorageError> {
        let indexed = index.next_unindexed_block().map_or(0, |next| next.saturating_sub(1));
        let first = index.first_indexed_block().max(filter.from_block.unwrap_or_default());
        let database = &index.store.database;
        let dictionary = Dictionary::new(database).with_names(&index.store.observations.names);
        let search = Self {
            index,
            filter,
            database,
            direction,
            sources: Criterion::new(&dictionary, &filter.sources)?,
            subjects: Criterion::new(&dictionary, &filter.subjects)?,
            fleets: Criterion::new(&dictionary, &filter.fleets)?,
            properties: Criterion::new(&dictionary, &filter.properties)?,
            dictionary,
            blocks: first..=filter.to_block.map_or(indexed, |last| last.min(indexed)),
            times_ms: filter.from_time_ms.unwrap_or_default()..filter.to_time_ms.unwrap_or(u64::MAX),
            steps_left: steps_max,
            unmarked: index.store.observations.unmarked.load(Ordering::SeqCst),
            simultaneous: None,
        };
        search.finish()?;
        Ok(search)
    }

    /// Checks that pruning has not removed a possible match, which can also happen during the search.
    pub(super) fn finish(&self) -> Result<SearchedBlocks, StorageError> {
        let retained = RetainedHistory::read(self.index, self.filter)?;
        if let (Some(retained), Some(from_block)) = (retained, self.filter.from_block)
            && from_block < retained.block
        {
            let is_postdated_relevant =
                !self.filter.allows_postdated_gap && self.times_ms.end > retained.postdated_from_ms;
            let first_time_ms = if is_postdated_relevant { retained.time_ms } else { retained.usual_time_ms };
            if self.times_ms.start < first_time_ms {
                return Err(StorageError::ObservationsPruned { first: retained.block, first_time_ms });
            }
        }
        Ok(SearchedBlocks { first: *self.blocks.start(), last: *self.blocks.end(), retained })
    }

    /// Returns the first and the last accepted time, or `None` if nothing can match.
    pub(super) fn times_ms(&self) -> Option<RangeInclusive<u64>> {
        let is_possible = !self.times_ms.is_empty() && !self.blocks.is_empty();
        is_possible.then(|| self.times_ms.start..=self.times_ms.end.saturating_sub(1))
    }

    pub(super) const fn has_time_range(&self) -> bool {
        self.filter.from_time_ms.is_some() || self.filter.to_time_ms.is_some()
    }

    /// Returns whether rows with this source, subject and time can match.
    pub(super) fn accepts(&self, source: u64, subject: u64, time_ms: u64) -> bool {
        self.times_ms.contains(&time_ms) && self.sources.accepts(source) && self.subjects.accepts(subject)
    }

    /// Returns whether a value of an accepted row matches the filter and counts. `place` is the row's block and index.
    pub(super) fn accepts_value(
        &mut self,
        place: (u64, u32),
        row: &Row,
        value: &Value,
        field: &Field,
    ) -> Result<bool, StorageError> {
        Ok(self.properties.accepts(field.property)
            && self.fleets.accepts(field.fleet)
            && !self.is_invalid(row, field)?
            && !(self.filter.omissions.repeats && self.is_repeat(place, row, value, field)?))
    }

    fn is_invalid(&mut self, row: &Row, field: &Field) -> Result<bool, StorageError> {
        let invalid = &self.filter.omissions.invalid;
        if invalid.is_empty() {
            return Ok(false);
        }
        // The names of a large fleet's devices are only looked up if it has a correction.
        let fleet = (field.fleet != 0).then(|| self.dictionary.name(field.fleet)).transpose()?;
        if fleet.is_some_and(|fleet| !invalid.concerns(fleet)) {
            return Ok(false);
        }
        let source = self.dictionary.name(row.source)?;
        Ok(invalid.covering(source, fleet, self.dictionary.name(field.property)?, row.time_ms).is_some())
    }

    fn is_repeat(&mut self, place: (u64, u32), row: &Row, value: &Value, field: &Field) -> Result<bool, StorageError> {
        let (block, _) = place;
        if field.is_repeat || block >= self.unmarked || !can_repeat(field.time_source, field.trust_level) {
            return Ok(field.is_repeat);
        }
        let earlier = match self.simultaneous.take() {
            Some((known, earlier)) if known == place => earlier,
            _ => {
                let earlier = Simultaneous::read(self.database, &mut self.dictionary, row.subject, row.time_ms, place)?;
                self.charge(SEEK_STEPS.saturating_add(earlier.originals.len()), 0);
                earlier
            }
        };
        let record = self.dictionary.record(row, value)?;
        let is_repeat = earlier.originals.iter().any(|original| record.repeats(original));
        self.simultaneous = Some((place, earlier));
        Ok(is_repeat)
    }

    /// Charges the work of reading `rows` rows with a total size of `bytes`.
    pub(super) const fn charge(&mut self, rows: usize, bytes: usize) {
        self.steps_left = self.steps_left.saturating_sub(rows).saturating_sub(bytes / STEP_BYTES);
    }

    pub(super) const fn is_exhausted(&self) -> bool {
        self.steps_left == 0
    }

    /// Opens an iterator over the keys that start with `prefix`, at the first key in `direction` whose next integers
    /// are not before `from`.
    pub(super) fn seek(
        &mut self,
        column: Column,
        prefix: &[u8],
        from: &[u64],
        direction: Direction,
    ) -> Result<RecordIterator<'a>, StorageError> {
        self.charge(SEEK_STEPS, 0);
        let mut records = self.database.records(column, prefix, ReadPattern::Lookup)?;
        match direction {
            Direction::Forward => records.seek([prefix, &key(from)].concat()),
            // No 64-bit integer starts with this byte, so the target follows all keys that continue `from`.
            Direction::Backward => records.seek_for_prev([prefix, &key(from), &[u8::MAX]].concat()),
        }
        records.status().map_err(StorageError::database("read observations"))?;
        Ok(records)
    }

    /// Visits the matching values of an accepted row, starting at `at`. Returns the position at which the visitor
    /// stopped, if it did.
    pub(super) fn visit(
        &mut self,
        at: Position,
        row: &Row,
        visitor: &mut Visitor<'_>,
    ) -> Result<Option<Position>, StorageError> {
        for (values_done, from_end) in (0..row.values.len()).rev().enumerate().skip(at.values_done) {
            let value = &row.values[if self.direction == Direction::Forward { values_done } else { from_end }];
            let field = self.dictionary.field(value.field)?;
            if self.accepts_value((at.block, at.row), row, value, &field)?
                && let Flow::Stop = visitor(&mut self.dictionary, &Hit { at, row, value, field: &field })?
            {
                return Ok(Some(Position { values_done, ..at }));
            }
        }
        Ok(None)
    }
}

/// Returns the `N` integers that follow `prefix` in the first key in `direction` where they are not before `from`.
pub(super) fn nearest<const N: usize>(
    search: &mut Search<'_>,
    column: Column,
    prefix: &[u64],
    from: [u64; N],
    direction: Direction,
) -> Result<Option<[u64; N]>, StorageError> {
    let prefix = key(prefix);
    let records = search.seek(column, &prefix, &from, direction)?;
    let Some(rest) = records.key().and_then(|key| key.strip_prefix(&prefix[..])) else { return Ok(None) };
    let mut cursor = RecordCursor::new(column.name(), rest);
    let mut integers = from;
    for integer in &mut integers {
        *integer = cursor.integer()?;
    }
    Ok(Some(integers))
}
