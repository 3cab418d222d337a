//! `pervade_getSeries`, which returns a source's numeric observations over time, sampled for a chart.
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json},
    convert::Quantity,
    params::{Arguments, Fixed, Number64},
};
use alloy_primitives::B256;
use jsonrpsee::server::RegisterMethodError;
use pervade_evm_ext::canonical::value_json;
use pervade_storage::{Direction, ObservationFilter, ObservationPosition, ObservationRecord, Storage};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The maximum number of points per response. Each point can require an index lookup.
const POINTS_MAX: u64 = 1_024;
/// The ABI value of `ISemantics.ValueKind.Number`.
const NUMBER_KIND: u8 = 0;

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getSeries", 1, series)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct SeriesQuery {
    source: Fixed<32>,
    subject: Fixed<32>,
    property: Fixed<32>,
    from_block: Option<Number64>,
    to_block: Option<Number64>,
    points: Option<Number64>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SeriesJson {
    /// The block of the first point. `to_block` is the block of the last point.
    from_block: Quantity<u64>,
    to_block: Quantity<u64>,
    /// Whether the points are all matching observations rather than a sample.
    is_complete: bool,
    points: Vec<PointJson>,
}

/// A point, as its time in Unix milliseconds, its value and its block number.
#[derive(Serialize)]
struct PointJson(u64, Box<RawValue>, u64);

type IndexedObservation = (ObservationPosition, ObservationRecord);

fn series(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let query: SeriesQuery = arguments.required(0)?;
    let storage = api.storage();
    let points = query.points.map_or(POINTS_MAX, |Number64(points)| points.clamp(2, POINTS_MAX));
    let single = |Fixed(bytes): Fixed<32>| vec![B256::from(bytes)];
    let filter = ObservationFilter {
        subjects: single(query.subject),
        sources: single(query.source),
        properties: single(query.property),
        ..ObservationFilter::default()
    };
    let first = query.from_block.map_or(0, |Number64(block)| block);
    let last = query.to_block.map_or(u64::MAX, |Number64(block)| block);
    let (found, is_complete) = sample(storage, &filter, first, last, points)?;
    let block = |found: Option<&IndexedObservation>| Quantity(found.map_or(0, |(position, _)| position.block));
    let (from_block, to_block) = (block(found.first()), block(found.last()));
    let numbers = found.into_iter().filter(|(_, record)| record.kind == NUMBER_KIND);
    let points = numbers.map(|(position, record)| {
        Ok(PointJson(record.time_ms, RawValue::from_string(value_json(&record))?, position.block))
    });
    let points = points.collect::<Result<_, RpcError>>()?;
    json(&SeriesJson { from_block, to_block, is_complete, points })
}

/// Returns all matching observations if there are at most `points`, and otherwise a sample that is spread evenly over
/// the blocks. The flag is `true` if the result is complete.
fn sample(
    storage: &Storage,
    filter: &ObservationFilter,
    first: u64,
    last: u64,
    points: u64,
) -> Result<(Vec<IndexedObservation>, bool), RpcError> {
    let forward = |from| ObservationFilter { from, last, ..filter.clone() };
    let start = ObservationPosition { block: first, ordinal: 0 };
    let all = storage.observations(&forward(start), usize::try_from(points).unwrap_or(usize::MAX))?;
    if all.next.is_none() {
        return Ok((all.found, true));
    }
    let end = ObservationPosition { block: last, ordinal: u32::MAX };
    let back = ObservationFilter { direction: Direction::Backward, from: end, last: first, ..filter.clone() };
    let newest = storage.observations(&back, 1)?.found;
    let (Some((oldest_at, _)), Some((newest_at, _))) = (all.found.first(), newest.first()) else {
        return Ok((all.found, false));
    };
    let (start_block, width) = (oldest_at.block, newest_at.block.saturating_sub(oldest_at.block));
    let mut found: Vec<IndexedObservation> = Vec::new();
    for point in 0..points.saturating_sub(1) {
        // The product of two 64-bit numbers needs 128 bits.
        let offset = u128::from(width) * u128::from(point) / u128::from(points - 1);
        let block = start_block.saturating_add(u64::try_from(offset).unwrap_or(u64::MAX));
        if found.last().is_some_and(|(before, _)| before.block >= block) {
            continue;
        }
        found.extend(storage.observations(&forward(ObservationPosition { block, ordinal: 0 }), 1)?.found);
    }
    if found.last().is_none_or(|(before, _)| before < newest_at) {
        found.extend(newest);
    }
    Ok((found, false))
}
