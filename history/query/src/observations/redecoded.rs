//! The [`History`] of the observation index where corrections have messages decoded again.
//!
//! A new value has the place and the time of the row that it replaces. A search therefore reads whole rows in its own
//! order, replaces them, and only then selects the subjects and properties.
use super::history::{Coverage, Found, History, Page, PublicHistory, Search};
use crate::{
    HistoryError, HistoryStores,
    corrections::{Lens, Redecoder},
    private::SCAN_TIME_MAX,
};
use alloy_primitives::{B256, Bytes};
use pervade_contracts::corrections::InvalidRange;
use pervade_rpc_types::ObservationEntry;
use pervade_storage::{
    AggregateQuery, Aggregator, Direction, IndexedObservation, OBSERVATION_STEPS_MAX, ObservationAggregate,
    ObservationCursor, ObservationFilter, ObservationOrder, ObservationQuery, Omissions, StorageError, Summation,
};
use std::{collections::BTreeMap, ops::Range, time::Instant};

/// The maximum number of rows in one read of the index. A search starts with few, and doubles them.
const READ_ROWS_MAX: usize = 256;
/// The number of the newest values in the corrected period among which a search for latest values seeks new properties.
const LATEST_VALUES_MAX: usize = 64;
/// The maximum number of a source's subjects and properties in such a search.
const SERIES_MAX: usize = 1 << 16;
/// The first byte of a [`Resume`], with which no cursor of the index starts.
const TAG: u8 = u8::MAX;
/// The parts of an aggregate's times.
const BEFORE: u8 = 0;
const CORRECTED: u8 = 1;
const AFTER: u8 = 2;

/// The point at which a query resumes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Resume {
    part: u8,
    at: Option<ObservationCursor>,
    /// The number of results from there on that earlier pages have had.
    done: u32,
}

impl Resume {
    fn to_bytes(self) -> Bytes {
        let at = self.at.map(|at| at.to_bytes()).unwrap_or_default();
        [&[TAG, self.part][..], &self.done.to_be_bytes(), &at].concat().into()
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let ([TAG, part @ BEFORE..=AFTER], rest) = bytes.split_first_chunk()? else { return None };
        let (done, rest) = rest.split_first_chunk()?;
        let at = if rest.is_empty() { None } else { Some(ObservationCursor::from_bytes(rest)?) };
        Some(Self { part: *part, at, done: u32::from_be_bytes(*done) })
    }
}

/// Returns the shortest period with all of a filter's readings that a view may decode again, or `None` if there are none.
pub(crate) fn corrected_times(
    stores: &HistoryStores,
    filter: &ObservationFilter,
    lens: &Lens,
) -> Result<Option<Range<u64>>, StorageError> {
    let ranges = lens.redecodings.ranges();
    if ranges.is_empty() {
        return Ok(None);
    }
    let mut things = filter.sources.clone();
    for source in &filter.sources {
        things.extend(stores.storage().fleet_of(source)?);
    }
    let is_selected = |range: &InvalidRange| {
        let has_source =
            if range.device.is_zero() { things.contains(&range.thing) } else { things.contains(&range.device) };
        (things.is_empty() || has_source) && (filter.fleets.is_empty() || filter.fleets.contains(&range.thing))
    };
    let selected = ranges.iter().filter(|(_, range)| is_selected(range));
    let times = selected.map(|(_, range)| times_of(&within(filter, range.times_ms.clone())));
    Ok(times.filter(|times| !times.is_empty()).reduce(|all, one| all.start.min(one.start)..all.end.max(one.end)))
}

/// Returns the filter of the rows that can have a filter's matches once they are replaced.
///
/// The index can find a subject only in the rows that had it, unless the filter names their sources.
pub(crate) fn rows_for(filter: &ObservationFilter) -> ObservationFilter {
    ObservationFilter {
        subjects: if filter.sources.is_empty() { filter.subjects.clone() } else { Vec::new() },
        properties: Vec::new(),
        omissions: Omissions { repeats: filter.omissions.repeats, ..Omissions::default() },
        ..filter.clone()
    }
}

fn times_of(filter: &ObservationFilter) -> Range<u64> {
    filter.from_time_ms.unwrap_or(0)..filter.to_time_ms.unwrap_or(u64::MAX)
}

/// Narrows the times of a filter.
fn within(filter: &ObservationFilter, times_ms: Range<u64>) -> ObservationFilter {
    let own = times_of(filter);
    let from_time_ms = Some(own.start.max(times_ms.start));
    let to_time_ms = Some(own.end.min(times_ms.end));
    ObservationFilter { from_time_ms, to_time_ms, ..filter.clone() }
}

pub(super) struct RedecodedHistory<'a> {
    index: PublicHistory<'a>,
    redecoder: Redecoder<'a>,
    /// The result of [`corrected_times`].
    corrected_ms: Range<u64>,
    resume: Resume,
}

impl<'a> RedecodedHistory<'a> {
    pub(super) fn new(index: PublicHistory<'a>, corrected_ms: Range<u64>, resume: Resume) -> Self {
        let redecoder = Redecoder::new(index.stores, index.lens.redecodings.clone());
        Self { index, redecoder, corrected_ms, resume }
    }

    /// Offers the matches of a filter to `take`, until it returns `false` or the time is up. Returns where to resume.
    fn visit(
        &mut self,
        filter: &ObservationFilter,
        (order, direction): (ObservationOrder, Direction),
        from: Resume,
        mut take: impl FnMut(IndexedObservation) -> bool,
    ) -> Result<Option<Resume>, HistoryError> {
        let deadline = Instant::now() + SCAN_TIME_MAX;
        let mut query =
            ObservationQuery { order, direction, cursor: from.at, ..ObservationQuery::new(rows_for(filter), 2) };
        loop {
            let page = self.index.stores.storage().observation_rows(&query)?;
            self.index.searched = page.searched;
            for (number, row) in page.rows.into_iter().enumerate() {
                let at = Some(row.start);
                if number > 0 && Instant::now() >= deadline {
                    return Ok(Some(Resume { at, done: 0, ..from }));
                }
                let mut records = self.redecoder.public_row(row.block, row.records)?;
                records.retain(|record| filter.accepts_names(record) && !self.index.lens.is_invalid(record));
                if direction == Direction::Backward {
                    records.reverse();
                }
                let skipped = if at == from.at { from.done as usize } else { 0 };
                for (record, done) in records.into_iter().zip(0..).skip(skipped) {
                    if !take(IndexedObservation { block: row.block, record }) {
                        return Ok(Some(Resume { at, done, ..from }));
                    }
                }
            }

            if page.next.is_none() || Instant::now() >= deadline {
                return Ok(page.next.map(|next| Resume { at: Some(next), done: 0, ..from }));
            }
            query.cursor = page.next;
            query.limit = READ_ROWS_MAX.min(2 * query.limit);
        }
    }

    /// Returns all latest values of a filter as the index has them.
    fn indexed_latest(&mut self) -> Result<Vec<IndexedObservation>, HistoryError> {
        let mut all = Vec::new();
        loop {
            let page = self.index.latest(SERIES_MAX)?;
            all.extend(page.items.into_iter().map(|found| found.observation));
            self.index.cursor = page.next.and_then(|next| ObservationCursor::from_bytes(&next));
            if self.index.cursor.is_none() {
                return Ok(all);
            }
            if all.len() >= SERIES_MAX {
                let reason = "the source has a correction and too many subjects; name a subject";
                return Err(HistoryError::InvalidParams { reason });
            }
        }
    }
}

/// The latest value of each subject and property. The first value of the last message wins a tie.
#[derive(Default)]
struct Latest(BTreeMap<[B256; 2], IndexedObservation>);

impl Latest {
    /// Values of one message must be offered from its last to its first.
    fn offer(&mut self, found: IndexedObservation) {
        let age = |it: &IndexedObservation| (it.record.time_ms, it.block, it.record.transaction, it.record.log);
        let series = [found.record.subject, found.record.property];
        if self.0.get(&series).is_none_or(|known| age(known) <= age(&found)) {
            self.0.insert(series, found);
        }
    }
}

impl History for RedecodedHistory<'_> {
    fn search(&mut self, search: Search) -> Result<Page<Found>, HistoryError> {
        let mut filter = self.index.filter.clone();
        filter.from_time_ms = filter.from_time_ms.max(search.from_time_ms);
        let mut items = Vec::new();
        let next = self.visit(&filter, (search.order, search.direction), self.resume, |observation| {
            let has_capacity = items.len() < search.limit;
            items.extend(has_capacity.then_some(Found { observation, message: None }));
            has_capacity
        })?;
        Ok(Page { items, next: next.map(Resume::to_bytes) })
    }

    /// Decodes the messages that the index names as the latest, and the newest ones of the corrected period.
    fn latest(&mut self, limit: usize) -> Result<Page<Found>, HistoryError> {
        const NEWEST_FIRST: (ObservationOrder, Direction) = (ObservationOrder::Time, Direction::Backward);
        let from_block = self.index.filter.from_block;
        let mut latest = Latest::default();
        let mut replaced_times = Vec::new();
        for found in self.indexed_latest()? {
            match self.redecoder.mapping_for(found.block, &found.record) {
                Some(_) => replaced_times.push(found.record.time_ms),
                None => latest.offer(found),
            }
        }
        replaced_times.sort_unstable();
        replaced_times.dedup();

        // The search above has dropped the first block if the node has pruned it.
        let searched = self.index.searched;
        let mut filter =
            ObservationFilter { omissions: self.index.lens.omissions.for_latest(), ..self.index.filter.clone() };
        if filter.from_block != from_block {
            filter.from_time_ms = filter.from_time_ms.max(searched.retained.map(|retained| retained.time_ms));
        }
        let periods = replaced_times.iter().map(|time_ms| *time_ms..time_ms.saturating_add(1));
        for times_ms in periods.chain([self.corrected_ms.clone()]) {
            let mut offered = 0;
            let mut last_row = None;
            self.visit(&within(&filter, times_ms), NEWEST_FIRST, Resume::default(), |found| {
                let row = Some((found.block, found.record.log));
                let has_capacity = offered < LATEST_VALUES_MAX || row == last_row;
                offered += 1;
                last_row = row;
                if has_capacity {
                    latest.offer(found);
                }
                has_capacity
            })?;
        }
        // The new mapping may not have a property, whose latest value is then from before the period.
        if !replaced_times.is_empty() {
            let before = within(&filter, 0..self.corrected_ms.start);
            let whole = std::mem::replace(&mut self.index.filter, before);
            let earlier = self.indexed_latest();
            self.index.filter = whole;
            earlier?.into_iter().for_each(|found| latest.offer(found));
        }
        self.index.searched = searched;

        let skipped = self.resume.done as usize;
        let done = u32::try_from(skipped + limit).ok().filter(|done| (*done as usize) < latest.0.len());
        let next = done.map(|done| Resume { done, ..Resume::default() }.to_bytes());
        let items = latest.0.into_values().skip(skipped).take(limit);
        Ok(Page { items: items.map(|observation| Found { observation, message: None }).collect(), next })
    }

    /// Reads rows only in the corrected period, so that the rest of a long one can come from rollups.
    fn aggregate(&mut self, summation: Summation) -> Result<Page<ObservationAggregate>, HistoryError> {
        let Range { start, end } = self.corrected_ms;
        let mut all = Aggregator::new(summation);
        let mut next = None;
        for (part, times_ms) in [(BEFORE, 0..start), (CORRECTED, start..end), (AFTER, end..u64::MAX)] {
            let filter = within(&self.index.filter, times_ms);
            if part < self.resume.part || times_of(&filter).is_empty() {
                continue;
            }
            let from = if part == self.resume.part { self.resume } else { Resume { part, ..Resume::default() } };
            next = if part == CORRECTED {
                let order = if filter.has_time_order() { ObservationOrder::Time } else { ObservationOrder::Chain };
                self.visit(&filter, (order, Direction::Forward), from, |found| all.add_record(found.record))?
            } else {
                let query = AggregateQuery { filter, summation, cursor: from.at, steps_max: OBSERVATION_STEPS_MAX };
                let page = self.index.stores.storage().aggregate_observations(&query)?;
                self.index.searched = page.searched;
                match all.merge(&Vec::from_iter(&page.found)) {
                    true => page.next.map(|next| Resume { at: Some(next), ..from }),
                    false => Some(from),
                }
            };
            if next.is_some() {
                break;
            }
        }
        Ok(Page { items: all.finish(), next: next.map(Resume::to_bytes) })
    }

    fn entries(&self, found: Vec<Found>) -> Result<Vec<ObservationEntry>, HistoryError> {
        self.index.entries(found)
    }

    fn coverage(&mut self) -> Result<Coverage, HistoryError> {
        self.index.coverage()
    }

    fn lens(&self) -> &Lens {
        &self.index.lens
    }
}
