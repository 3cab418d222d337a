//! Queries of the Contract Database.
use crate::{
    precompiles::{StepBlock, protocol_step},
    state::BlockState,
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::{ChainSpec, params::CONTRACT_DATABASE_ADDRESS};
use pervade_precompiles::database::{DatabasePage, EntriesPage, entries, page};
use pervade_storage::{StateReader, StorageError};

/// Returns up to `limit` rows of a table, starting at `cursor` (0 for the first page). The page is empty if the table
/// does not exist or this is not a Pervade chain.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn database_page(
    spec: &ChainSpec,
    state: impl StateReader,
    database: B256,
    table: B256,
    cursor: U256,
    limit: usize,
) -> Result<DatabasePage, StorageError> {
    if spec.pervade().is_none() {
        return Ok(DatabasePage::default());
    }
    let mut state = BlockState::new(state);
    let page = protocol_step(spec, &mut state, CONTRACT_DATABASE_ADDRESS, StepBlock::default(), |frame| {
        page(frame, (database, table), cursor, limit)
    });
    Ok(page?)
}

/// A request for one page of a time series.
#[derive(Debug, Clone, Copy)]
pub struct SeriesQuery {
    /// The ID of the database.
    pub database: B256,
    /// The name of the series.
    pub series: B256,
    /// The earliest time to include, in Unix milliseconds.
    pub from_ms: u64,
    /// The latest time to include, in Unix milliseconds.
    pub to_ms: u64,
    /// The cursor of the page, or 0 for the first page.
    pub cursor: U256,
    /// Whether entries are returned in descending order of time.
    pub newest_first: bool,
    /// The maximum number of entries.
    pub limit: usize,
}

/// Returns a page of the entries of a time series. The page is empty if the series does not exist or this is not a
/// Pervade chain.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn database_entries(
    spec: &ChainSpec,
    state: impl StateReader,
    query: SeriesQuery,
) -> Result<EntriesPage, StorageError> {
    if spec.pervade().is_none() {
        return Ok(EntriesPage::default());
    }
    let SeriesQuery { database, series, from_ms, to_ms, cursor, newest_first, limit } = query;
    let mut state = BlockState::new(state);
    let page = protocol_step(spec, &mut state, CONTRACT_DATABASE_ADDRESS, StepBlock::default(), |frame| {
        entries(frame, (database, series), (from_ms, to_ms), (cursor, newest_first), limit)
    });
    Ok(page?)
}
