//! Returns a source's numeric observations over time, sampled for a chart.
use super::{Coverage, Found, History, HistoryQuery, Search};
use crate::{HistoryError, HistoryStores};
use pervade_evm_ext::canonical::value_json;
use pervade_rpc_types::{HistoryGap, RetainedHistory};
use pervade_storage::{Direction, IndexedObservation, ObservationOrder};
use serde::Serialize;
use serde_json::value::RawValue;
use std::time::Instant;

/// The maximum number of points per response. Each point can require an index lookup.
const POINTS_MAX: usize = 1_024;
/// The ABI value of `ISemantics.ValueKind.Number`.
const NUMBER_KIND: u8 = 0;
/// The search for the observation with the earliest time.
const OLDEST: Search =
    Search { order: ObservationOrder::Time, direction: Direction::Forward, limit: 1, from_time_ms: None, shares: 1 };

/// The points of a chart, and the parts of their range that the node lacks.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SampledSeries {
    retained: Option<RetainedHistory>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gaps: Option<Vec<HistoryGap>>,
    /// Whether the points are all observations in the range rather than a sample.
    is_complete: bool,
    points: Vec<PointJson>,
}

/// A point, as its time in Unix milliseconds, its value and its block number.
#[derive(Serialize)]
struct PointJson(u64, Box<RawValue>, u64);

/// Returns up to `points` numbers of one source, subject and property, which are a sample if there are more.
pub fn series(
    stores: &HistoryStores,
    query: &HistoryQuery,
    points: Option<u64>,
) -> Result<SampledSeries, HistoryError> {
    let filter = query.names();
    if [&filter.sources, &filter.subjects, &filter.properties].iter().any(|names| names.len() != 1) {
        return Err(HistoryError::argument(0, "exactly one source, subject and property are required"));
    }
    let points = points.map_or(POINTS_MAX, |points| points.clamp(2, POINTS_MAX as u64) as usize);
    let mut history = query.history(stores)?;
    let deadline = Instant::now() + stores.call_time_max;
    let mut first_page = |search: Search| {
        let mut page = history.search(search)?;
        // A search can reach its limit of work before its first match, for example in a long invalid range.
        while let Some(cursor) = page.next.clone().filter(|_| page.items.is_empty()) {
            check_time(deadline)?;
            page = query.clone().with_cursor(cursor).history(stores)?.search(search)?;
        }
        Ok::<_, HistoryError>(page)
    };
    let page = first_page(Search { limit: points, ..OLDEST })?;
    let is_complete = page.next.is_none();
    let found = match page.items.first() {
        Some(oldest) if !is_complete => {
            let newest = first_page(Search { direction: Direction::Backward, ..OLDEST })?.items.pop();
            sample(&mut *history, oldest, newest.unwrap_or_else(|| oldest.clone()), points, deadline)?
        }
        _ => page.items,
    };
    let Coverage { retained, gaps, .. } = history.coverage()?;
    Ok(SampledSeries { retained, gaps, is_complete, points: to_points(found)? })
}

fn check_time(deadline: Instant) -> Result<(), HistoryError> {
    let reason = "sampling takes too long; request fewer points or a shorter period";
    if Instant::now() > deadline { Err(HistoryError::InvalidParams { reason }) } else { Ok(()) }
}

fn to_points(found: Vec<Found>) -> Result<Vec<PointJson>, HistoryError> {
    let numbers = found.into_iter().map(|found| found.observation).filter(|found| found.record.kind == NUMBER_KIND);
    let points = numbers.map(|IndexedObservation { block, record }| {
        Ok(PointJson(record.time_ms, RawValue::from_string(value_json(&record))?, block))
    });
    points.collect()
}

/// Returns up to `points` observations that are spread evenly from the oldest to the newest one.
fn sample(
    history: &mut dyn History,
    oldest: &Found,
    newest: Found,
    points: usize,
    deadline: Instant,
) -> Result<Vec<Found>, HistoryError> {
    let start_ms = oldest.observation.record.time_ms;
    let width_ms = newest.observation.record.time_ms.saturating_sub(start_ms);
    let gaps = points - 1;
    let mut found = vec![oldest.clone()];
    for point in 1..gaps {
        check_time(deadline)?;
        // The product of two 64-bit numbers needs 128 bits.
        let offset_ms = u128::from(width_ms) * point as u128 / gaps as u128;
        let time_ms = start_ms.saturating_add(u64::try_from(offset_ms).unwrap_or(u64::MAX));
        if found.last().is_none_or(|before| before.observation.record.time_ms < time_ms) {
            found.extend(history.search(Search { from_time_ms: Some(time_ms), shares: gaps, ..OLDEST })?.items);
        }
    }
    if found.last() != Some(&newest) {
        found.push(newest);
    }
    Ok(found)
}
