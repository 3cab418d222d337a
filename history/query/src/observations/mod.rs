//! The queries of observations. Each is written once, over the [`History`] of the observation index or of a private stream.
//!
//! A query covers the whole chain unless it says otherwise. It fails if part of its range is pruned or not yet indexed,
//! so that missing history never looks like an absence of observations.
mod entry;
mod history;
mod query;
mod redecoded;
mod series;

pub use entry::EntryBuilder;
pub use history::skipped_gaps;
pub(crate) use history::{Coverage, Found, History, Page, Search, public_history};
pub use pervade_storage::Summation;
pub use query::{BlockBound, HistoryQuery, Order, OrderBy};
pub(crate) use redecoded::{corrected_times, rows_for};
pub use series::{SampledSeries, series};

use crate::{HistoryError, HistoryStores, corrections::ReadingKey, limits::OBSERVATION_LAG_BLOCKS_MAX};
use alloy_primitives::U64;
use pervade_rpc_types::{Aggregate, AggregatePage, HistoryGap, ObservationPage, RegisteredThing};
use pervade_storage::{Direction, IndexedObservation, ObservationAggregate, ObservationOrder, Storage};
use std::num::NonZeroU64;

/// Checks that a query up to block `last` may end at block `indexed`, which only a healthy index's short delay excuses.
pub(crate) fn check_lag(storage: &Storage, indexed: u64, last: u64) -> Result<(), HistoryError> {
    match last.saturating_sub(indexed) {
        0 => Ok(()),
        1..=OBSERVATION_LAG_BLOCKS_MAX if storage.index_status().is_healthy() => Ok(()),
        _ => Err(HistoryError::IndexBehind { indexed }),
    }
}

/// Returns a page of the observations that match a query.
pub fn observations(stores: &HistoryStores, query: &HistoryQuery) -> Result<ObservationPage, HistoryError> {
    let (order, direction) = query.order()?;
    let mut history = query.history(stores)?;
    let found = history.search(Search { order, direction, limit: query.limit(), from_time_ms: None, shares: 1 })?;
    page(&mut *history, found)
}

/// Returns the newest readings of a thing, a fleet or one of its devices, and the gaps among them.
pub fn recent(
    stores: &HistoryStores,
    has_private_role: bool,
    thing: &RegisteredThing,
    limit: usize,
) -> Result<(Vec<IndexedObservation>, Vec<HistoryGap>), HistoryError> {
    let mut history = HistoryQuery::of_thing(thing, has_private_role).history(stores)?;
    let order = ObservationOrder::Chain;
    let direction = Direction::Backward;
    let found = history.search(Search { order, direction, limit, from_time_ms: None, shares: 1 })?.items;
    Ok((found.into_iter().map(|found| found.observation).collect(), history.coverage()?.gaps.unwrap_or_default()))
}

/// Returns a page of the latest value of each subject and property of one source.
pub fn latest_values(stores: &HistoryStores, query: &HistoryQuery) -> Result<ObservationPage, HistoryError> {
    if query.names().sources.len() != 1 {
        return Err(HistoryError::argument(0, "source: exactly one is required"));
    }
    let mut history = query.history(stores)?;
    let found = history.latest(query.limit())?;
    page(&mut *history, found)
}

fn page(history: &mut dyn History, Page { items, next }: Page<Found>) -> Result<ObservationPage, HistoryError> {
    let Coverage { from_block, to_block, retained, gaps } = history.coverage()?;
    let mut observations = history.entries(items)?;
    for entry in &mut observations {
        let marks = history.lens().marks(ReadingKey {
            block: entry.block_number.to(),
            source: entry.source,
            fleet: entry.fleet,
            property: entry.observation.property,
            time_ms: entry.observation.time_ms.to(),
            mapping: entry.mapping_id,
            is_redecoded: entry.origin == entry::REDECODED,
        });
        entry.correction = marks.correction.map(U64::from);
        entry.decoded_by = marks.decoded_by.map(U64::from);
    }
    Ok(ObservationPage { from_block, to_block, retained, gaps, observations, next })
}

/// Returns a page of the aggregates of the matching numbers in each interval.
pub fn aggregates(
    stores: &HistoryStores,
    query: &HistoryQuery,
    summation: Summation,
) -> Result<AggregatePage, HistoryError> {
    let mut history = query.history(stores)?;
    let Page { items, next } = history.aggregate(summation)?;
    let mut entries = EntryBuilder::default();
    let aggregates = items.into_iter().map(|aggregate| {
        let ObservationAggregate {
            start_time_ms, subject, property, exponent, possible_duplicates, min, max, sum, ..
        } = aggregate;
        let iri = entries.iri(stores, aggregate.mapping_id, property)?;
        let unit = aggregate.unit;
        let count = NonZeroU64::new(aggregate.count).unwrap_or(NonZeroU64::MIN);
        Ok(Aggregate {
            start_time_ms,
            subject,
            property,
            iri,
            unit,
            exponent,
            count,
            possible_duplicates,
            min,
            max,
            sum,
        })
    });
    let aggregates = aggregates.collect::<Result<_, HistoryError>>()?;
    let Coverage { from_block, to_block, retained, gaps } = history.coverage()?;
    Ok(AggregatePage { from_block, to_block, retained, gaps, aggregates, next })
}
