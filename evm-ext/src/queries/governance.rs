//! Queries of the validators, gateways, settings and permissions that governance controls.
use crate::{
    precompiles::{StepBlock, protocol_step},
    state::{BlockState, StateError},
};
use alloy_consensus::Transaction as _;
use alloy_primitives::{Address, U256};
use pervade_chainspec::{
    Activation, ChainSpec, NodeId, PervadeConfig, ValidatorConfig,
    params::{GOVERNANCE_ADDRESS, PERMISSION_DEPLOY, PERMISSION_SEND, PERMISSIONS_ALL, TRANSACTION_GAS_MAX},
};
use pervade_precompiles::{
    Frame, PrecompileError,
    governance::{
        expelled_member_nodes, fork_time, gateways_at, invitation_of, is_expelled_gateway, member_nodes, member_of,
        permissions_at, set_at, settings_at, vote_of,
    },
};
use pervade_storage::{StateReader, StorageError, Transaction};
use std::collections::BTreeSet;

/// Returns the validator set that decides block `number`, sorted by account, or an empty set if this is not a Pervade
/// chain. `state` must be the state after block `number - 2` or a later one.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn validator_set(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
) -> Result<Vec<ValidatorConfig>, StorageError> {
    Ok(query(spec, &mut BlockState::new(state), number, set_at)?.unwrap_or_default())
}

/// Returns the chain settings in block `number`, which are the genesis settings with all enacted changes, or `None` if
/// this is not a Pervade chain. For `state`, see [`validator_set`].
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn chain_settings(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
) -> Result<Option<PervadeConfig>, StorageError> {
    Ok(query(spec, &mut BlockState::new(state), number, settings_at)?)
}

/// Returns the maximum gas limit of a transaction in block `number`, which applies from Osaka on. On chains other than
/// Pervade, it is the cap of EIP-7825. For `state`, see [`validator_set`].
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn transaction_gas_limit(spec: &ChainSpec, state: impl StateReader, number: u64) -> Result<u64, StorageError> {
    let settings = chain_settings(spec, state, number)?;
    Ok(settings.map_or(TRANSACTION_GAS_MAX, |settings| settings.transaction_gas_limit))
}

/// Returns the chain's gateways in block `number`. For `state`, see [`validator_set`].
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn gateways(spec: &ChainSpec, state: impl StateReader, number: u64) -> Result<Vec<Address>, StorageError> {
    Ok(query(spec, &mut BlockState::new(state), number, gateways_at)?.unwrap_or_default())
}

/// Returns whether a gateway does not count, or soon will not, because a vote up to block `number` has expelled its
/// member.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn is_gateway_expelled(
    spec: &ChainSpec,
    state: impl StateReader,
    gateway: Address,
    number: u64,
) -> Result<bool, StorageError> {
    let is_expelled = |frame: &mut Frame<'_>, _| is_expelled_gateway(frame, gateway, u64::MAX);
    Ok(query(spec, &mut BlockState::new(state), number, is_expelled)?.unwrap_or_default())
}

/// Returns the nodes of all members that are not expelled.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn nodes(spec: &ChainSpec, state: impl StateReader) -> Result<BTreeSet<NodeId>, StorageError> {
    Ok(nodes_by_member(spec, state)?.into_iter().flat_map(|(_, nodes)| nodes).collect())
}

/// Returns the nodes that expelled members list. Another member can list the same node.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn expelled_nodes(spec: &ChainSpec, state: impl StateReader) -> Result<BTreeSet<NodeId>, StorageError> {
    let members = query(spec, &mut BlockState::new(state), 0, |frame, _| expelled_member_nodes(frame))?;
    Ok(members.into_iter().flatten().flat_map(|(_, nodes)| nodes).collect())
}

/// Returns the ID and the nodes of each member that is not expelled. Several members can list the same node.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn nodes_by_member(spec: &ChainSpec, state: impl StateReader) -> Result<Vec<(u32, Vec<NodeId>)>, StorageError> {
    Ok(query(spec, &mut BlockState::new(state), 0, |frame, _| member_nodes(frame))?.unwrap_or_default())
}

/// Returns the ID and expiry (Unix seconds) of the open proposal that is waiting for the vote of a new consensus key.
/// `key` is the address of that key.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn invitation(
    spec: &ChainSpec,
    state: impl StateReader,
    key: Address,
    number: u64,
) -> Result<Option<(U256, u64)>, StorageError> {
    Ok(query(spec, &mut BlockState::new(state), number, |frame, _| invitation_of(frame, key))?.flatten())
}

/// Returns the number of proposals.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn proposal_count(spec: &ChainSpec, state: impl StateReader) -> Result<u64, StorageError> {
    let count =
        query(spec, &mut BlockState::new(state), 0, |frame, _| pervade_precompiles::governance::proposal_count(frame))?;
    Ok(count.unwrap_or_default())
}

/// Returns whether an account has voted for a proposal, or `None` if it has not voted.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn vote(
    spec: &ChainSpec,
    state: impl StateReader,
    proposal: u64,
    account: Address,
) -> Result<Option<bool>, StorageError> {
    let id = U256::from(proposal);
    Ok(query(spec, &mut BlockState::new(state), 0, |frame, _| vote_of(frame, id, account))?.flatten())
}

/// Returns an account's permissions in block `number`, as the `PERMISSION_*` bits of [`pervade_chainspec::params`]. For
/// `state`, see [`validator_set`].
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn permissions(
    spec: &ChainSpec,
    state: impl StateReader,
    account: Address,
    number: u64,
) -> Result<u8, StorageError> {
    Ok(permissions_in(spec, &mut BlockState::new(state), account, number)?)
}

/// Like [`permissions`], but also returns the ID of the account's member.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn permissions_and_member(
    spec: &ChainSpec,
    state: impl StateReader,
    account: Address,
    number: u64,
) -> Result<(u8, Option<u32>), StorageError> {
    let found = query(spec, &mut BlockState::new(state), number, |frame, number| {
        Ok((permissions_at(frame, account, number)?, member_of(frame, account)?))
    })?;
    Ok(found.unwrap_or((PERMISSIONS_ALL, None)))
}

/// Returns whether an account belongs to a member, but may not send transactions in block `number`. That is so if the
/// account is revoked, or if its member is expelled or lacks the permission. For `state`, see [`validator_set`].
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn is_barred(
    spec: &ChainSpec,
    state: impl StateReader,
    account: Address,
    number: u64,
) -> Result<bool, StorageError> {
    let (permissions, member) = permissions_and_member(spec, state, account, number)?;
    Ok(member.is_some() && permissions & PERMISSION_SEND == 0)
}

/// Returns the action that a transaction needs permission for, if `permissions` does not allow it.
pub fn missing_permission(permissions: u8, transaction: &Transaction) -> Option<&'static str> {
    if permissions & PERMISSION_SEND == 0 {
        return Some("send transactions");
    }
    (transaction.is_create() && permissions & PERMISSION_DEPLOY == 0).then_some("create contracts")
}

/// Like [`permissions`], but on the state of a block that is being executed.
pub(crate) fn permissions_in<R: StateReader>(
    spec: &ChainSpec,
    state: &mut BlockState<R>,
    account: Address,
    number: u64,
) -> Result<u8, StateError> {
    let permissions = query(spec, state, number, |frame, number| permissions_at(frame, account, number))?;
    Ok(permissions.unwrap_or(PERMISSIONS_ALL))
}

/// Like [`validator_set`], but on the state of a block that is being executed.
pub(crate) fn validator_set_in<R: StateReader>(
    spec: &ChainSpec,
    state: &mut BlockState<R>,
    number: u64,
) -> Result<Vec<ValidatorConfig>, StateError> {
    Ok(query(spec, state, number, set_at)?.unwrap_or_default())
}

/// Like [`chain_settings`], but on the state of a block that is being executed.
pub(crate) fn chain_settings_in<R: StateReader>(
    spec: &ChainSpec,
    state: &mut BlockState<R>,
    number: u64,
) -> Result<Option<PervadeConfig>, StateError> {
    query(spec, state, number, settings_at)
}

/// Returns the time in Unix seconds at which a vote activates a precompile that the genesis file did not enable.
pub(crate) fn fork_time_in<R: StateReader>(
    spec: &ChainSpec,
    state: &mut BlockState<R>,
    address: Address,
    number: u64,
) -> Result<Option<u64>, StateError> {
    if spec.pervade().is_none_or(|chain| chain.precompiles.governance == Activation::Never) {
        return Ok(None);
    }
    Ok(query(spec, state, number, |frame, number| fork_time(frame, address, number))?.flatten())
}

pub(super) fn query<R: StateReader, T>(
    spec: &ChainSpec,
    state: &mut BlockState<R>,
    number: u64,
    read: impl FnOnce(&mut Frame<'_>, u64) -> Result<T, PrecompileError>,
) -> Result<Option<T>, StateError> {
    if spec.pervade().is_none() {
        return Ok(None);
    }
    protocol_step(spec, state, GOVERNANCE_ADDRESS, StepBlock::at(number), |frame| read(frame, number)).map(Some)
}
