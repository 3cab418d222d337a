//! Aggregates numeric observations over intervals of event time, with integer arithmetic only.
use super::{
    ObservationCursor, ObservationFilter, ObservationIndex, ObservationRecord, SearchedBlocks,
    chain_order::{self, block_start},
    dictionary::Dictionary,
    rollups::{self, BlockSpan},
    search::{Flow, Hit, Position, Search},
    time_order,
};
use crate::{
    Direction, StorageError,
    codec::{
        observation::Field,
        rollup::{Cell, Summary},
    },
};
use alloy_primitives::{B256, aliases::I512};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    convert::Infallible,
    num::NonZeroU64,
};

/// The maximum number of aggregates per page. A month of hours with five properties fits.
pub const AGGREGATES_MAX: usize = 4_096;
/// The values of `ISemantics.ValueKind` that are aggregated: Number, and Bool as 0 or 1.
pub(super) const AGGREGATED_KINDS: [u8; 2] = [0, 2];

/// The choices that decide which observations are summed up together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Summation {
    /// The length of an interval in milliseconds. Intervals start at multiples of it in Unix time.
    pub interval_ms: NonZeroU64,
    /// Whether observations that are marked as possible duplicates are left out.
    pub excludes_possible_duplicates: bool,
    /// Whether all subjects share an aggregate. Otherwise, only what sources report about themselves does.
    pub merges_subjects: bool,
}

impl Summation {
    /// Keeps subjects apart, and counts possible duplicates.
    pub const fn every(interval_ms: NonZeroU64) -> Self {
        Self { interval_ms, excludes_possible_duplicates: false, merges_subjects: false }
    }
}

/// The property, unit, scale and subject of an aggregate.
pub type AggregateKey = (B256, String, i8, Option<B256>);

/// A query for one page of aggregates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AggregateQuery {
    /// The observations to aggregate.
    pub filter: ObservationFilter,
    /// The way in which they are summed up.
    pub summation: Summation,
    /// The cursor from the previous page of the same query.
    pub cursor: Option<ObservationCursor>,
    /// The limit on the work. See [`crate::OBSERVATION_STEPS_MAX`].
    pub steps_max: usize,
}

/// The summary of the observations in one interval that have the same subject, property, unit and scale.
///
/// The numbers are in units of `10^exponent`. A sum of 2^64 values of 256 bits cannot overflow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservationAggregate {
    /// The start of the interval, in Unix milliseconds.
    pub start_time_ms: u64,
    /// The subject, or `None` if it is each observation's source or the subjects are merged.
    pub subject: Option<B256>,
    /// The keccak-256 hash of the property's IRI.
    pub property: B256,
    /// One of the mappings that decoded the property, whose model has the IRI.
    pub mapping_id: B256,
    /// The unit, as a UCUM code.
    pub unit: String,
    /// The decimal scale.
    pub exponent: i8,
    /// The number of observations, which is at least 1.
    pub count: u64,
    /// The number of counted observations that are marked as possible duplicates.
    pub possible_duplicates: u64,
    /// The lowest value.
    pub min: I512,
    /// The highest value.
    pub max: I512,
    /// The sum of the values.
    pub sum: I512,
}

/// A page of aggregates. Each observation counts on exactly one page, so several pages can contribute to one interval.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AggregatePage {
    /// The aggregates, ordered by interval, property, unit, exponent and subject. Empty intervals are omitted.
    pub found: Vec<ObservationAggregate>,
    /// The cursor of the next page, or `None` if this is the last page.
    pub next: Option<ObservationCursor>,
    /// The blocks that the query covers.
    pub searched: SearchedBlocks,
}

/// One value, or several of one interval that share their attributes.
#[derive(Debug, Clone, Copy)]
struct Sample<'a> {
    kind: u8,
    possible_duplicate: bool,
    summary: &'a Summary,
}

/// The attributes that an aggregate takes from its first sample.
struct Quantity {
    subject: Option<B256>,
    property: B256,
    mapping_id: B256,
    unit: String,
    exponent: i8,
}

/// The aggregates of one page. Observations with the same `K` have the same subject, property, unit and scale.
#[derive(Debug)]
pub struct Aggregator<K> {
    summation: Summation,
    groups: BTreeMap<(u64, K), ObservationAggregate>,
}

impl<K: Ord> Aggregator<K> {
    /// Creates an empty page.
    pub const fn new(summation: Summation) -> Self {
        Self { summation, groups: BTreeMap::new() }
    }

    fn interval_start(&self, time_ms: u64) -> u64 {
        time_ms.saturating_sub(time_ms % self.summation.interval_ms)
    }

    /// Adds a sample, or returns `false` if the page is full. `quantity` is only called for a new aggregate.
    fn add<E>(
        &mut self,
        key: K,
        sample: Sample<'_>,
        quantity: impl FnOnce() -> Result<Quantity, E>,
    ) -> Result<bool, E> {
        if (sample.possible_duplicate && self.summation.excludes_possible_duplicates)
            || !AGGREGATED_KINDS.contains(&sample.kind)
        {
            return Ok(true);
        }

        // A full page still accepts samples for the aggregates that it has.
        let Summary { first_ms, count, min, max, sum, .. } = *sample.summary;
        let start_time_ms = self.interval_start(first_ms);
        let is_full = self.groups.len() == AGGREGATES_MAX;
        let aggregate = match self.groups.entry((start_time_ms, key)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(_) if is_full => return Ok(false),
            Entry::Vacant(entry) => {
                let Quantity { subject, property, mapping_id, unit, exponent } = quantity()?;
                entry.insert(ObservationAggregate {
                    start_time_ms,
                    subject,
                    property,
                    mapping_id,
                    unit,
                    exponent,
                    count: 0,
                    possible_duplicates: 0,
                    min,
                    max,
                    sum: I512::ZERO,
                })
            }
        };

        aggregate.count = aggregate.count.saturating_add(count);
        if sample.possible_duplicate {
            aggregate.possible_duplicates = aggregate.possible_duplicates.saturating_add(count);
        }
        (aggregate.min, aggregate.max) = (aggregate.min.min(min), aggregate.max.max(max));
        aggregate.sum = aggregate.sum.wrapping_add(sum);
        Ok(true)
    }

    /// Returns the aggregates, ordered by interval, property, unit, exponent and subject.
    pub fn finish(self) -> Vec<ObservationAggregate> {
        let mut found: Vec<_> = self.groups.into_values().collect();
        found.sort_by_cached_key(|at| (at.start_time_ms, at.property, at.unit.clone(), at.exponent, at.subject));
        found
    }
}

impl Aggregator<AggregateKey> {
    /// Adds an observation from outside the index, or returns `false` if the page is full.
    pub fn add_record(&mut self, record: ObservationRecord) -> bool {
        let summary = Summary::of(record.time_ms, record.number);
        let subject = (record.subject != record.source && !self.summation.merges_subjects).then_some(record.subject);
        let ObservationRecord { kind, possible_duplicate, property, mapping_id, unit, exponent, .. } = record;
        let key = (property, unit.clone(), exponent, subject);
        let quantity = || Ok::<_, Infallible>(Quantity { subject, property, mapping_id, unit, exponent });
        let Ok(is_added) = self.add(key, Sample { kind, possible_duplicate, summary: &summary }, quantity);
        is_added
    }

    /// Adds aggregates that each lie within one interval. Adds nothing and returns `false` if they might not fit on the
    /// page, or if they count possible duplicates that are to be left out.
    pub fn merge(&mut self, parts: &[&ObservationAggregate]) -> bool {
        if self.groups.len().saturating_add(parts.len()) > AGGREGATES_MAX
            || (self.summation.excludes_possible_duplicates && parts.iter().any(|part| part.possible_duplicates > 0))
        {
            return false;
        }
        for &part in parts {
            let start_time_ms = self.interval_start(part.start_time_ms);
            let add = |all: &mut ObservationAggregate| {
                all.count = all.count.saturating_add(part.count);
                all.possible_duplicates = all.possible_duplicates.saturating_add(part.possible_duplicates);
                (all.min, all.max, all.sum) =
                    (all.min.min(part.min), all.max.max(part.max), all.sum.wrapping_add(part.sum));
            };
            let subject = part.subject.filter(|_| !self.summation.merges_subjects);
            let entry = self.groups.entry((start_time_ms, (part.property, part.unit.clone(), part.exponent, subject)));
            entry.and_modify(add).or_insert_with(|| ObservationAggregate { start_time_ms, subject, ..part.clone() });
        }
        true
    }
}

/// A page of aggregates from the rows and rollups of the index.
struct IndexAggregator {
    /// The aggregates by the number of their first field, and that of their subject.
    page: Aggregator<(u64, Option<u64>)>,
    /// The first field with each property, unit and scale, which stands for all of them.
    first_fields: BTreeMap<(u64, String, i8), u64>,
    group_of: BTreeMap<u64, u64>,
}

impl IndexAggregator {
    fn group(&mut self, number: u64, field: &Field) -> u64 {
        *self.group_of.entry(number).or_insert_with(|| {
            *self.first_fields.entry((field.property, field.unit.clone(), field.exponent)).or_insert(number)
        })
    }

    fn add(
        &mut self,
        dictionary: &mut Dictionary<'_>,
        field: &Field,
        cell: &Cell,
        subject: Option<u64>,
    ) -> Result<bool, StorageError> {
        let group = self.group(cell.field, field);
        let sample = Sample { kind: field.kind, possible_duplicate: field.possible_duplicate, summary: &cell.summary };
        self.page.add((group, subject), sample, || {
            let subject = subject.map(|subject| dictionary.name(subject)).transpose()?;
            let property = dictionary.name(field.property)?;
            let mapping_id = dictionary.name(field.mapping)?;
            Ok(Quantity { subject, property, mapping_id, unit: field.unit.clone(), exponent: field.exponent })
        })
    }

    fn add_hit(&mut self, dictionary: &mut Dictionary<'_>, hit: &Hit<'_>) -> Result<Flow, StorageError> {
        let cell = Cell { field: hit.value.field, summary: Summary::of(hit.row.time_ms, hit.value.number) };
        let is_apart = hit.row.subject != hit.row.source && !self.page.summation.merges_subjects;
        Ok(if self.add(dictionary, hit.field, &cell, is_apart.then_some(hit.row.subject))? {
            Flow::Continue
        } else {
            Flow::Stop
        })
    }

    /// Adds the rollups of a span. Adds nothing and returns `false` if they do not fit on the page, or if the edge of an
    /// interval or of the time range divides a cell.
    fn add_span(&mut self, search: &mut Search<'_>, span: BlockSpan) -> Result<bool, StorageError> {
        if !self.page.summation.merges_subjects && span.may_have_other_subjects(search)? {
            return Ok(false);
        }
        let (Some(mut cells), Some(times_ms)) = (span.cells(search)?, search.times_ms()) else { return Ok(false) };
        cells.retain(|cell| cell.summary.last_ms >= *times_ms.start() && cell.summary.first_ms <= *times_ms.end());
        let mut new = BTreeSet::new();
        for cell in &cells {
            let Summary { first_ms, last_ms, .. } = cell.summary;
            let field = search.dictionary.field(cell.field)?;
            let start_ms = self.page.interval_start(first_ms);
            let group = self.group(cell.field, &field);
            if !self.page.groups.contains_key(&(start_ms, (group, None))) {
                new.insert((start_ms, group));
            }
            let is_whole = times_ms.contains(&first_ms)
                && times_ms.contains(&last_ms)
                && self.page.interval_start(last_ms) == start_ms;
            if !is_whole || self.page.groups.len().saturating_add(new.len()) > AGGREGATES_MAX {
                return Ok(false);
            }
        }
        for cell in &cells {
            let field = search.dictionary.field(cell.field)?;
            self.add(&mut search.dictionary, &field, cell, None)?;
        }
        Ok(true)
    }

    /// Adds the longest usable span that starts at `at` and ends before the block `end`, and returns its last block.
    fn add_longest(&mut self, search: &mut Search<'_>, at: Position, end: u64) -> Result<Option<u64>, StorageError> {
        if at == block_start(at.block, Direction::Forward) {
            for span in BlockSpan::starting_at(at.block) {
                if span.last() < end && self.add_span(search, span)? {
                    return Ok(Some(span.last()));
                }
            }
        }
        Ok(None)
    }

    /// Adds what [`chain_order::scan`] would visit, but reads only the rows that no rollup can stand for.
    fn add_blocks(
        &mut self,
        search: &mut Search<'_>,
        from: Option<Position>,
    ) -> Result<Option<Position>, StorageError> {
        let first = *search.blocks.start();
        let last = *search.blocks.end();
        let has_rollups = search.fleets.is_given() && search.times_ms().is_some();
        let end = if has_rollups { rollups::next_block(search.database)?.min(last.saturating_add(1)) } else { 0 };
        let start = from.filter(|from| from.block >= first).unwrap_or(block_start(first, Direction::Forward));
        let mut at = start;
        while at.block <= last {
            if at != start && search.is_exhausted() {
                return Ok(Some(at));
            }
            let done = match self.add_longest(search, at, end)? {
                Some(done) => done,
                None => {
                    let until = if at.block < end { BlockSpan::shortest(at.block).last().min(last) } else { last };
                    search.blocks = at.block..=until;
                    let paused = chain_order::scan(search, Some(at), &mut |names, hit| self.add_hit(names, hit))?;
                    search.blocks = first..=last;
                    if paused.is_some() {
                        return Ok(paused);
                    }
                    until
                }
            };
            at = block_start(done.saturating_add(1), Direction::Forward);
        }
        Ok(None)
    }
}

impl AggregatePage {
    /// Implements [`crate::Storage::aggregate_observations`].
    pub(crate) fn read(index: ObservationIndex<'_>, query: &AggregateQuery) -> Result<Self, StorageError> {
        let mut search = Search::new(index, &query.filter, Direction::Forward, query.steps_max)?;
        let page = Aggregator::new(query.summation);
        let mut aggregator = IndexAggregator { page, first_fields: BTreeMap::new(), group_of: BTreeMap::new() };
        let from = query.cursor.and_then(|cursor| cursor.position);
        let next = if query.filter.has_time_order() {
            time_order::scan(&mut search, from, &mut |names, hit| aggregator.add_hit(names, hit))?
        } else {
            aggregator.add_blocks(&mut search, from)?
        };
        let found = aggregator.page.finish();
        Ok(Self { found, next: next.map(ObservationCursor::at), searched: search.finish()? })
    }
}
