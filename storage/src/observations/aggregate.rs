//! Aggregates numeric observations over intervals of event time, with integer arithmetic only.
use super::{
    ObservationCursor, ObservationFilter, ObservationRecord, SearchedBlocks, chain_order,
    search::{Flow, Search},
    time_order,
};
use crate::{Direction, Storage, StorageError};
use alloy_primitives::{B256, U256, U512, aliases::I512};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    convert::Infallible,
    num::NonZeroU64,
};

/// The maximum number of aggregates per page. A month of hours with five properties fits.
pub const AGGREGATES_MAX: usize = 4_096;
/// The values of `ISemantics.ValueKind` that are aggregated: Number, and Bool as 0 or 1.
const AGGREGATED_KINDS: [u8; 2] = [0, 2];

/// A query for one page of aggregates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AggregateQuery {
    /// The observations to aggregate.
    pub filter: ObservationFilter,
    /// The length of an interval in milliseconds. Intervals start at multiples of it in Unix time.
    pub interval_ms: NonZeroU64,
    /// Whether observations that are marked as possible duplicates are left out.
    pub excludes_possible_duplicates: bool,
    /// The cursor from the previous page of the same query.
    pub cursor: Option<ObservationCursor>,
    /// The limit on the work. See [`crate::OBSERVATION_STEPS_MAX`].
    pub steps_max: usize,
}

/// The summary of the observations in one interval that have the same property, unit and scale.
///
/// The numbers are in units of `10^exponent`. A sum of 2^64 values of 256 bits cannot overflow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservationAggregate {
    /// The start of the interval, in Unix milliseconds.
    pub start_time_ms: u64,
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
    /// The aggregates, ordered by interval, property, unit and exponent. Empty intervals are omitted.
    pub found: Vec<ObservationAggregate>,
    /// The cursor of the next page, or `None` if this is the last page.
    pub next: Option<ObservationCursor>,
    /// The blocks that the query covers.
    pub searched: SearchedBlocks,
}

/// The parts of an observation that an [`Aggregator`] reads for each value.
#[derive(Debug, Clone, Copy)]
struct Sample {
    kind: u8,
    possible_duplicate: bool,
    time_ms: u64,
    number: U256,
}

/// The aggregates of one page. Observations with the same `K` have the same property, unit and scale.
#[derive(Debug)]
pub struct Aggregator<K> {
    interval_ms: NonZeroU64,
    excludes_possible_duplicates: bool,
    groups: BTreeMap<(u64, K), ObservationAggregate>,
}

impl<K: Ord> Aggregator<K> {
    /// Creates an empty page. The arguments are those of an [`AggregateQuery`].
    pub const fn new(interval_ms: NonZeroU64, excludes_possible_duplicates: bool) -> Self {
        Self { interval_ms, excludes_possible_duplicates, groups: BTreeMap::new() }
    }

    /// Adds a value, or returns `false` if the page is full. `record` is only called for the first one of an aggregate.
    fn add<E>(
        &mut self,
        key: K,
        sample: Sample,
        record: impl FnOnce() -> Result<ObservationRecord, E>,
    ) -> Result<bool, E> {
        if (sample.possible_duplicate && self.excludes_possible_duplicates) || !AGGREGATED_KINDS.contains(&sample.kind)
        {
            return Ok(true);
        }
        let start_time_ms = sample.time_ms.saturating_sub(sample.time_ms % self.interval_ms);
        let (number, is_full) = (widen(sample.number), self.groups.len() == AGGREGATES_MAX);
        let aggregate = match self.groups.entry((start_time_ms, key)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(_) if is_full => return Ok(false),
            Entry::Vacant(entry) => {
                let ObservationRecord { property, mapping_id, unit, exponent, .. } = record()?;
                entry.insert(ObservationAggregate {
                    start_time_ms,
                    property,
                    mapping_id,
                    unit,
                    exponent,
                    count: 0,
                    possible_duplicates: 0,
                    min: number,
                    max: number,
                    sum: I512::ZERO,
                })
            }
        };
        aggregate.count = aggregate.count.saturating_add(1);
        aggregate.possible_duplicates = aggregate.possible_duplicates.saturating_add(sample.possible_duplicate.into());
        (aggregate.min, aggregate.max) = (aggregate.min.min(number), aggregate.max.max(number));
        aggregate.sum = aggregate.sum.wrapping_add(number);
        Ok(true)
    }

    /// Returns the aggregates, ordered by interval, property, unit and exponent.
    pub fn finish(self) -> Vec<ObservationAggregate> {
        let mut found: Vec<_> = self.groups.into_values().collect();
        found.sort_by_cached_key(|at| (at.start_time_ms, at.property, at.unit.clone(), at.exponent));
        found
    }
}

impl Aggregator<(B256, String, i8)> {
    /// Adds an observation from outside the index, or returns `false` if the page is full.
    pub fn add_record(&mut self, record: ObservationRecord) -> bool {
        let ObservationRecord { kind, possible_duplicate, time_ms, number, .. } = record;
        let key = (record.property, record.unit.clone(), record.exponent);
        let Ok(is_added) =
            self.add(key, Sample { kind, possible_duplicate, time_ms, number }, || Ok::<_, Infallible>(record));
        is_added
    }
}

impl Storage {
    /// Returns a page of aggregates of the numbers and booleans that match a query.
    ///
    /// # Errors
    /// See [`Self::observations`].
    pub fn aggregate_observations(&self, query: &AggregateQuery) -> Result<AggregatePage, StorageError> {
        let mut search = Search::new(self, &query.filter, Direction::Forward, query.steps_max)?;
        let scan = if query.filter.has_time_order() { time_order::scan } else { chain_order::scan };
        // Several fields can have the same property, unit and scale. The first of them stands for all.
        let (mut first_fields, mut group_of) = (BTreeMap::new(), BTreeMap::new());
        let mut aggregator = Aggregator::new(query.interval_ms, query.excludes_possible_duplicates);
        let next = scan(&mut search, query.cursor.and_then(|cursor| cursor.position), &mut |dictionary, hit| {
            let field = hit.field;
            let group = *group_of.entry(hit.value.field).or_insert_with(|| {
                *first_fields.entry((field.property, field.unit.clone(), field.exponent)).or_insert(hit.value.field)
            });
            let (kind, possible_duplicate) = (field.kind, field.possible_duplicate);
            let sample = Sample { kind, possible_duplicate, time_ms: hit.row.time_ms, number: hit.value.number };
            let is_added = aggregator.add(group, sample, || dictionary.record(hit.row, hit.value))?;
            Ok(if is_added { Flow::Continue } else { Flow::Stop })
        })?;
        let found = aggregator.finish();
        Ok(AggregatePage { found, next: next.map(ObservationCursor::at), searched: search.finish()? })
    }
}

/// Extends the sign of a number in two's complement.
fn widen(number: U256) -> I512 {
    let ([a, b, c, d], sign) = (number.into_limbs(), if number.bit(255) { u64::MAX } else { 0 });
    I512::from_raw(U512::from_limbs([a, b, c, d, sign, sign, sign, sign]))
}
