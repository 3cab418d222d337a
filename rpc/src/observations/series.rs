//! `pervade_getSeries`, which returns a source's numeric observations over time, sampled for a chart.
use super::{
    arguments::{HistoryArguments, RANGE},
    retained,
};
use crate::{
    RpcError,
    api::{Api, Json, json},
    params::{Arguments, Number64},
};
use pervade_evm_ext::canonical::value_json;
use pervade_rpc_types::{HistoryGap, RetainedHistory};
use pervade_storage::{
    Direction, IndexedObservation, OBSERVATION_STEPS_MAX, ObservationFilter, ObservationOrder, ObservationQuery,
    Storage,
};
use serde::Serialize;
use serde_json::value::RawValue;

/// The maximum number of points per response. Each point can require an index lookup.
const POINTS_MAX: usize = 1_024;
/// The ABI value of `ISemantics.ValueKind.Number`.
const NUMBER_KIND: u8 = 0;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SeriesJson {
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

pub(super) fn series(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let arguments =
        HistoryArguments::parse(arguments, 0, &[&["source", "subject", "fleet", "property", "points"], RANGE])?;
    let filter = arguments.names();
    if [&filter.sources, &filter.subjects, &filter.properties].iter().any(|names| names.len() != 1) {
        return Err(RpcError::argument(0, "exactly one source, subject and property are required"));
    }
    let points = arguments.points.map_or(POINTS_MAX, |Number64(points)| points.clamp(2, POINTS_MAX as u64) as usize);
    if let Some(selection) = arguments.selection(api)? {
        let mut query = arguments.private_query(api, &selection)?;
        let (found, is_complete) = query.series(points)?;
        return json(&SeriesJson { retained: None, gaps: Some(query.gaps), is_complete, points: to_points(found)? });
    }
    let query =
        ObservationQuery { order: ObservationOrder::Time, ..ObservationQuery::new(arguments.filter(api)?, points) };
    let page = api.storage().observations(&query)?;
    let (retained, is_complete) = (retained(&page.searched), page.next.is_none());
    let found = match page.found.first() {
        Some(oldest) if !is_complete => sample(api.storage(), &query, oldest.record.time_ms)?,
        _ => page.found,
    };
    json(&SeriesJson { retained, gaps: None, is_complete, points: to_points(found)? })
}

fn to_points(found: Vec<IndexedObservation>) -> Result<Vec<PointJson>, RpcError> {
    let numbers = found.into_iter().filter(|found| found.record.kind == NUMBER_KIND);
    let points = numbers.map(|IndexedObservation { block, record }| {
        Ok(PointJson(record.time_ms, RawValue::from_string(value_json(&record))?, block))
    });
    points.collect()
}

/// Returns up to `query.limit` observations that are spread evenly from `start_ms` to the newest one.
fn sample(storage: &Storage, query: &ObservationQuery, start_ms: u64) -> Result<Vec<IndexedObservation>, RpcError> {
    let one = ObservationQuery { limit: 1, ..query.clone() };
    let newest = storage.observations(&ObservationQuery { direction: Direction::Backward, ..one.clone() })?.found.pop();
    let Some(newest) = newest else { return Ok(Vec::new()) };
    let (width_ms, gaps) = (newest.record.time_ms.saturating_sub(start_ms), query.limit - 1);
    let mut found: Vec<IndexedObservation> = Vec::new();
    for point in 0..gaps {
        // The product of two 64-bit numbers needs 128 bits.
        let offset_ms = u128::from(width_ms) * point as u128 / gaps as u128;
        let time_ms = start_ms.saturating_add(u64::try_from(offset_ms).unwrap_or(u64::MAX));
        if found.last().is_none_or(|before| before.record.time_ms < time_ms) {
            let filter = ObservationFilter { from_time_ms: Some(time_ms), ..query.filter.clone() };
            let steps_max = OBSERVATION_STEPS_MAX / gaps;
            found.extend(storage.observations(&ObservationQuery { filter, steps_max, ..one.clone() })?.found);
        }
    }
    if found.last() != Some(&newest) {
        found.push(newest);
    }
    Ok(found)
}
