//! The ABI functions for time series.
use super::{
    Database, IContractDatabase as abi, Result, emit_removal, emit_write, no_value, series::Series, tables::Page,
};
use crate::{
    Frame,
    error::{check_limit, check_same_length},
};
use alloy_primitives::{B256, U256};
use pervade_contracts::IPrecompile::Limit;

/// The new slots whose gas covers what a later time can add to an entry: a chunk that starts in a new unit, that
/// unit's place in the set of units, and the moved bytes.
const LATER_TIME_SLOTS: u64 = 8;

pub(super) fn append(frame: &mut Frame<'_>, call: abi::appendCall) -> Result<abi::appendReturn> {
    let abi::appendCall { database, series, timeMs: time_ms, value } = call;
    let writable = Database::writable(frame, database, series)?;
    if frame.is_block_time(time_ms) {
        frame.add_headroom(LATER_TIME_SLOTS);
    }
    Series::load(frame, database, series)?.append(frame, std::iter::once((time_ms, value.clone())))?;
    emit_write(frame, &writable, series, key(time_ms), || abi::Appended { database, series, timeMs: time_ms, value })?;
    Ok(abi::appendReturn {})
}

pub(super) fn append_many(frame: &mut Frame<'_>, call: abi::appendManyCall) -> Result<abi::appendManyReturn> {
    let abi::appendManyCall { database, series, timesMs: times_ms, values } = call;
    let writable = Database::writable(frame, database, series)?;
    check_same_length(times_ms.len(), values.len())?;
    check_limit(Limit::BatchItems, values.len(), frame.rules().limits.database_writes_max)?;
    if times_ms.iter().any(|time_ms| frame.is_block_time(*time_ms)) {
        frame.add_headroom(LATER_TIME_SLOTS);
    }
    let entries = times_ms.into_iter().zip(values);
    Series::load(frame, database, series)?.append(frame, entries.clone())?;
    for (time_ms, value) in entries {
        emit_write(frame, &writable, series, key(time_ms), || abi::Appended {
            database,
            series,
            timeMs: time_ms,
            value,
        })?;
    }
    Ok(abi::appendManyReturn {})
}

pub(super) fn correct(frame: &mut Frame<'_>, call: abi::correctCall) -> Result<abi::correctReturn> {
    let abi::correctCall { database, series, timeMs: time_ms, position, value } = call;
    let writable = Database::writable(frame, database, series)?;
    if !Series::load(frame, database, series)?.correct(frame, time_ms, position.saturating_to(), Some(value.clone()))? {
        return Err(no_value());
    }
    let corrected = || abi::Corrected { database, series, timeMs: time_ms, position, value };
    emit_write(frame, &writable, series, key(time_ms), corrected)?;
    Ok(abi::correctReturn {})
}

pub(super) fn remove_entry(frame: &mut Frame<'_>, call: abi::removeEntryCall) -> Result<abi::removeEntryReturn> {
    let abi::removeEntryCall { database, series, timeMs: time_ms, position } = call;
    let writable = Database::writable(frame, database, series)?;
    if !Series::load(frame, database, series)?.correct(frame, time_ms, position.saturating_to(), None)? {
        return Err(no_value());
    }
    emit_removal(frame, &writable, &abi::EntryRemoved { database, series, timeMs: time_ms, position })?;
    Ok(abi::removeEntryReturn {})
}

pub(super) fn range(frame: &mut Frame<'_>, call: abi::rangeCall) -> Result<abi::rangeReturn> {
    let page = Page { cursor: call.cursor, limit: call.limit, newest_first: call.newestFirst };
    let series = Series::load(frame, call.database, call.series)?;
    let (found, next) = series.range(frame, call.fromMs, call.toMs, page)?;
    let (times_ms, values) = found.into_iter().map(|(entry, _)| entry).unzip();
    Ok(abi::rangeReturn { timesMs: times_ms, values, next })
}

pub(super) fn latest_entry(frame: &mut Frame<'_>, call: abi::latestEntryCall) -> Result<abi::latestEntryReturn> {
    let latest = Series::load(frame, call.database, call.series)?.latest(frame)?;
    let (time_ms, value) = latest.ok_or_else(no_value)?;
    Ok(abi::latestEntryReturn { timeMs: time_ms, value })
}

pub(super) fn trim(frame: &mut Frame<'_>, call: abi::trimCall) -> Result<U256> {
    let abi::trimCall { database, series, beforeMs: before_ms, limit } = call;
    let writable = Database::writable(frame, database, series)?;
    let removed = U256::from(Series::load(frame, database, series)?.trim(frame, before_ms, limit)?);
    if !removed.is_zero() {
        emit_removal(frame, &writable, &abi::Trimmed { database, series, removed })?;
    }
    Ok(removed)
}

/// Encodes a time as the `key` of a `Changed` event.
fn key(time_ms: u64) -> B256 {
    U256::from(time_ms).into()
}
