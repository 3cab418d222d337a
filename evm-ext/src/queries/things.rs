//! Queries of things, requests and scheduled calls.
use crate::{
    precompiles::{StepBlock, protocol_step},
    state::BlockState,
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::{ChainSpec, params::THINGS_ADDRESS};
use pervade_contracts::{
    IThings::{DeliveryState, triggerOfReturn},
    batch::Stream,
};
use pervade_precompiles::{Frame, PrecompileError, things};
use pervade_storage::{StateReader, StorageError};

// Types that the queries return.
pub use pervade_precompiles::things::{ContentRange, GrantRecord, KeyRecord, RequestRecord, ThingRecord};

/// Returns a thing, or `None` if it is not registered in this state.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn thing(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    id: B256,
) -> Result<Option<ThingRecord>, StorageError> {
    query(spec, state, StepBlock::at(number), |frame| things::thing(frame, id))
}

/// Returns a thing's key, or `None` if the thing is not registered in this state.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn key_of(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    id: B256,
) -> Result<Option<KeyRecord>, StorageError> {
    query(spec, state, StepBlock::at(number), |frame| things::key_of(frame, id))
}

/// Returns a consumer's grant on this very thing or fleet, and never one that an instance inherits.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn own_grant(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    id: B256,
    consumer: Address,
) -> Result<Option<GrantRecord>, StorageError> {
    Ok(query(spec, state, StepBlock::at(number), |frame| things::own_grant(frame, id, consumer))?.flatten())
}

/// Returns the things with this ID that `owner` owns. There is at most one, unless the ID is ambiguous.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn things_with_id(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    owner: Address,
    id: &str,
) -> Result<Vec<B256>, StorageError> {
    Ok(query(spec, state, StepBlock::at(number), |frame| things::with_id(frame, owner, id))?.unwrap_or_default())
}

/// Returns the stream of a thing or fleet, or `None` if it is not registered or does not accept unsigned messages.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn stream(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    id: B256,
) -> Result<Option<Stream>, StorageError> {
    Ok(query(spec, state, StepBlock::at(number), |frame| things::stream(frame, id))?.flatten())
}

/// Returns the fleet of an instance. See [`things::fleet_of`].
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn fleet_of(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    id: B256,
) -> Result<Option<B256>, StorageError> {
    Ok(query(spec, state, StepBlock::at(number), |frame| things::fleet_of(frame, id))?.flatten())
}

/// Returns the thing whose description is referenced by a storage slot. See [`things::described_at`].
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn thing_described_at(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    slot: U256,
) -> Result<Option<B256>, StorageError> {
    Ok(query(spec, state, StepBlock::at(number), |frame| things::described_at(frame, slot))?.flatten())
}

/// Returns a trigger, or `None` if there is none with this ID.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn trigger(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    id: U256,
) -> Result<Option<triggerOfReturn>, StorageError> {
    query(spec, state, StepBlock::at(number), |frame| things::trigger(frame, id))
}

/// Returns [`things::funded_calls`] at a base fee in wei per gas, or `None` if there is no trigger with this ID.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn funded_calls(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    base_fee: u64,
    id: U256,
) -> Result<Option<u64>, StorageError> {
    query(spec, state, StepBlock { base_fee, ..StepBlock::at(number) }, |frame| things::funded_calls(frame, id))
}

/// Returns what holds up a trigger's calls, with the numbers of the failed firings among its `depth` newest.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn delivery(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    id: U256,
    depth: u64,
) -> Result<Option<(DeliveryState, Vec<u64>)>, StorageError> {
    query(spec, state, StepBlock::at(number), |frame| {
        Ok((things::delivery(frame, id)?, things::failed_firings(frame, id, depth)?))
    })
}

/// Returns whether the condition that last fired a trigger still holds for a thing and subject.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn is_trigger_raised(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    id: U256,
    thing: B256,
    subject: B256,
) -> Result<bool, StorageError> {
    let read = |frame: &mut Frame<'_>| things::is_trigger_raised(frame, id, thing, subject);
    Ok(query(spec, state, StepBlock::at(number), read)?.unwrap_or_default())
}

/// Returns a request, or `None` if there is none with this ID.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn request(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    id: U256,
) -> Result<Option<RequestRecord>, StorageError> {
    let block = StepBlock { hash: state.block_hash(number)?, ..StepBlock::at(number) };
    query(spec, state, block, |frame| things::request(frame, id))
}

/// Returns a page of a thing's open requests and the cursor of the next page. See [`things::requests`].
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn requests(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    thing: B256,
    cursor: U256,
    limit: usize,
) -> Result<(Vec<U256>, U256), StorageError> {
    Ok(query(spec, state, StepBlock::at(number), |frame| things::requests(frame, thing, cursor, limit))?
        .unwrap_or_default())
}

/// Returns a page of the open requests that are assigned to a gateway, and the cursor of the next page. `now` is the
/// block's timestamp in Unix seconds. See [`things::requests_of_gateway`].
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn requests_of_gateway(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    now: u64,
    gateway: Address,
    before: U256,
    limit: usize,
) -> Result<(Vec<U256>, U256), StorageError> {
    let page = query(spec, state, StepBlock::at(number), |frame| {
        things::requests_of_gateway(frame, gateway, before, limit, now)
    })?;
    Ok(page.unwrap_or_default())
}

/// Returns the time in Unix seconds at which the next scheduled call is due. The result is 0 if a call is already due
/// at this base fee (wei per gas), and `None` if none is scheduled. A proposer uses it to stop waiting for
/// transactions.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn next_due_time(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    base_fee: u64,
) -> Result<Option<u64>, StorageError> {
    Ok(query(spec, state, StepBlock { base_fee, ..StepBlock::at(number) }, things::next_due_time)?.flatten())
}

/// Runs a query. Returns `None` if it reverts or this is not a Pervade chain.
pub(super) fn query<T>(
    spec: &ChainSpec,
    state: impl StateReader,
    block: StepBlock,
    read: impl FnOnce(&mut Frame<'_>) -> Result<T, PrecompileError>,
) -> Result<Option<T>, StorageError> {
    if spec.pervade().is_none() {
        return Ok(None);
    }
    let mut state = BlockState::new(state);
    let result = protocol_step(spec, &mut state, THINGS_ADDRESS, block, |frame| match read(frame) {
        Ok(result) => Ok(Some(result)),
        Err(PrecompileError::Revert(_)) => Ok(None),
        Err(error) => Err(error),
    });
    Ok(result?)
}
