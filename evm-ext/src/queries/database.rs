//! Queries of the Contract Database.
use crate::{
    precompiles::{StepBlock, protocol_step},
    state::BlockState,
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::{ChainSpec, params::CONTRACT_DATABASE_ADDRESS};
use pervade_precompiles::database::{DatabasePage, EntriesPage, SeriesQuery, entries, page};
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
        page(frame, database, table, cursor, limit)
    });
    Ok(page?)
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
    let mut state = BlockState::new(state);
    let page =
        protocol_step(spec, &mut state, CONTRACT_DATABASE_ADDRESS, StepBlock::default(), |frame| entries(frame, query));
    Ok(page?)
}
