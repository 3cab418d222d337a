//! The methods that query the observation index.
//!
//! A query covers the whole chain unless it says otherwise. It fails if part of its range is pruned or not yet indexed,
//! so that missing history never looks like an absence of observations.
mod arguments;
mod entry;
mod series;

pub(crate) use arguments::subscription_filter;
pub(crate) use entry::EntryBuilder;

use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json},
    params::{Arguments, Fixed, Number64},
};
use alloy_primitives::U64;
use arguments::{HistoryArguments, NAMES, PAGE, RANGE};
use jsonrpsee::server::RegisterMethodError;
use pervade_rpc_types::{Aggregate, AggregatePage, ObservationPage, RetainedHistory};
use pervade_storage::{
    AggregateQuery, OBSERVATION_STEPS_MAX, ObservationAggregate, ObservationQuery, SearchedBlocks, StorageError,
};
use std::num::NonZeroU64;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getAssetHistory", 2, |api, arguments| {
        let subject = arguments.required::<Fixed<32>>(0)?.into();
        observations(api, &HistoryArguments::parse(arguments, 1, &[RANGE, PAGE])?.with_subject(subject))
    })?;
    heavy(module, "pervade_getObservations", 1, |api, arguments| {
        observations(api, &HistoryArguments::parse(arguments, 0, &[NAMES, RANGE, PAGE])?)
    })?;
    heavy(module, "pervade_getLatestValues", 1, latest_values)?;
    heavy(module, "pervade_getAggregates", 1, aggregates)?;
    heavy(module, "pervade_getSeries", 1, series::series)
}

fn observations(api: &Api, arguments: &HistoryArguments) -> Result<Json, RpcError> {
    if let Some(selection) = arguments.selection(api)? {
        let query = arguments.private_query(api, &selection)?;
        return json(&query.observations(arguments.order()?, arguments.private_cursor()?, arguments.limit())?);
    }
    let query = arguments.query(api)?;
    page(api, &query, &api.storage().observations(&query)?)
}

fn latest_values(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let arguments = HistoryArguments::parse(arguments, 0, &[NAMES, RANGE, &["cursor", "limit"]])?;
    if arguments.names().sources.len() != 1 {
        return Err(RpcError::argument(0, "source: exactly one is required"));
    }
    if let Some(selection) = arguments.selection(api)? {
        let query = arguments.private_query(api, &selection)?;
        return json(&query.latest_values(arguments.private_cursor()?, arguments.limit())?);
    }
    let mut query = arguments.query(api)?;
    // The latest values are normally among the retained ones, so a query without a start fails only if there are none.
    let has_start = query.filter.from_block != Some(0) || query.filter.from_time_ms.is_some();
    let found = match api.storage().latest_observations(&query) {
        Err(pruned @ StorageError::ObservationsPruned { .. }) if !has_start => {
            query.filter.from_block = None;
            let found = api.storage().latest_retained_observations(&query)?;
            if found.found.is_empty() && found.next.is_none() && query.cursor.is_none() {
                return Err(pruned.into());
            }
            found
        }
        found => found?,
    };
    page(api, &query, &found)
}

fn page(api: &Api, query: &ObservationQuery, found: &pervade_storage::ObservationPage) -> Result<Json, RpcError> {
    json(&ObservationPage {
        from_block: U64::from(found.searched.first),
        to_block: U64::from(found.searched.last),
        retained: retained(&found.searched),
        gaps: None,
        observations: EntryBuilder::default().entries(api, &found.found, query.filter.from_block.is_none())?,
        next: found.next.map(|cursor| cursor.to_bytes()),
    })
}

fn aggregates(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let arguments =
        HistoryArguments::parse(arguments, 0, &[NAMES, RANGE, &["cursor", "intervalMs", "excludePossibleDuplicates"]])?;
    let interval_ms = arguments.interval_ms.and_then(|Number64(interval_ms)| NonZeroU64::new(interval_ms));
    let interval_ms =
        interval_ms.ok_or_else(|| RpcError::argument(0, "intervalMs: a positive quantity is required"))?;
    if let Some(selection) = arguments.selection(api)? {
        let (query, cursor) = (arguments.private_query(api, &selection)?, arguments.private_cursor()?);
        return json(&query.aggregates(interval_ms, arguments.exclude_possible_duplicates, cursor)?);
    }
    let found = api.storage().aggregate_observations(&AggregateQuery {
        interval_ms,
        excludes_possible_duplicates: arguments.exclude_possible_duplicates,
        cursor: arguments.cursor()?,
        filter: arguments.filter(api)?,
        steps_max: OBSERVATION_STEPS_MAX,
    })?;
    let mut entries = EntryBuilder::default();
    let aggregates = found.found.into_iter().map(|aggregate| {
        let ObservationAggregate { start_time_ms, property, exponent, possible_duplicates, min, max, sum, .. } =
            aggregate;
        let iri = entries.iri(api, aggregate.mapping_id, property)?;
        let (unit, count) = (aggregate.unit, NonZeroU64::new(aggregate.count).unwrap_or(NonZeroU64::MIN));
        Ok(Aggregate { start_time_ms, property, iri, unit, exponent, count, possible_duplicates, min, max, sum })
    });
    json(&AggregatePage {
        from_block: U64::from(found.searched.first),
        to_block: U64::from(found.searched.last),
        retained: retained(&found.searched),
        gaps: None,
        aggregates: aggregates.collect::<Result<_, RpcError>>()?,
        next: found.next.map(|cursor| cursor.to_bytes()),
    })
}

fn retained(searched: &SearchedBlocks) -> Option<RetainedHistory> {
    searched
        .retained
        .map(|from| RetainedHistory { from_block: U64::from(from.block), from_time_ms: U64::from(from.time_ms) })
}
