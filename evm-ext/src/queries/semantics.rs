//! Queries of mappings and bindings.
use crate::{
    precompiles::{StepBlock, protocol_step},
    state::BlockState,
};
use alloy_primitives::{Address, B256};
use pervade_chainspec::{ChainSpec, params::SEMANTICS_ADDRESS};
use pervade_precompiles::{
    PrecompileError,
    semantics::{self, StoredMapping},
};
use pervade_storage::{StateReader, StorageError};

/// Returns the mapping with this ID, or `None` if it does not exist in this state.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn mapping(spec: &ChainSpec, state: impl StateReader, id: B256) -> Result<Option<StoredMapping>, StorageError> {
    if spec.pervade().is_none() {
        return Ok(None);
    }
    let mut state = BlockState::new(state);
    let found = protocol_step(spec, &mut state, SEMANTICS_ADDRESS, StepBlock::default(), |frame| {
        match semantics::mapping(frame, id) {
            Ok(found) => Ok(Some(found)),
            Err(PrecompileError::Revert(_)) => Ok(None),
            Err(error) => Err(error),
        }
    });
    Ok(found?)
}

/// Returns the size that loading a mapping is charged for, or zero if it does not exist. It is not compiled.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn mapping_bytes(spec: &ChainSpec, state: impl StateReader, id: B256) -> Result<usize, StorageError> {
    let mut state = BlockState::new(state);
    let bytes = protocol_step(spec, &mut state, SEMANTICS_ADDRESS, StepBlock::default(), |frame| {
        semantics::mapping_bytes(frame, id)
    })?;
    Ok(bytes)
}

/// Returns the ID of the mapping that is bound to a contract's event (`key` is topic 0) or function (`key` is the
/// selector), or `None` if there is no binding.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn binding(
    spec: &ChainSpec,
    state: impl StateReader,
    contract: Address,
    key: B256,
) -> Result<Option<B256>, StorageError> {
    if spec.pervade().is_none() {
        return Ok(None);
    }
    let mut state = BlockState::new(state);
    let found = protocol_step(spec, &mut state, SEMANTICS_ADDRESS, StepBlock::default(), |frame| {
        semantics::binding(frame, contract, key)
    });
    Ok(Some(found?).filter(|mapping| !mapping.is_zero()))
}
