//! Bindings, which assign a mapping to an event or function of a contract.
use super::{
    BINDINGS,
    ISemantics::{self, BindingFault},
    mappings::{self, LoadedMapping},
};
use crate::{
    Frame, PrecompileError,
    error::{check_limit, not_authorized},
    slots::word,
};
use alloy_primitives::{Address, B256, Bytes, FixedBytes, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::{GOVERNANCE_ADDRESS, SEMANTICS_ADDRESS};
use pervade_contracts::IPrecompile::Limit;
use pervade_semantics::Format;

pub(super) fn bind_event(
    frame: &mut Frame<'_>,
    call: ISemantics::bindEventCall,
) -> Result<ISemantics::bindEventReturn, PrecompileError> {
    authorize(frame, call.emitter, &call.deployment)?;
    let loaded = load_small(frame, call.mappingId)?;
    let hash = signature_hash(&loaded, Format::AbiEvent)?;
    if hash != call.topic0 {
        return Err(invalid_binding(BindingFault::OtherEvent));
    }
    set_event(frame, call.emitter, call.topic0, call.mappingId)?;
    Ok(ISemantics::bindEventReturn {})
}

pub(super) fn bind_call(
    frame: &mut Frame<'_>,
    call: ISemantics::bindCallCall,
) -> Result<ISemantics::bindCallReturn, PrecompileError> {
    authorize(frame, call.target, &call.deployment)?;
    let loaded = load_small(frame, call.mappingId)?;
    let hash = signature_hash(&loaded, Format::AbiCall)?;
    if hash.get(..4) != Some(call.selector.as_slice()) {
        return Err(invalid_binding(BindingFault::OtherFunction));
    }
    set_call(frame, call.target, call.selector, call.mappingId)?;
    Ok(ISemantics::bindCallReturn {})
}

pub(super) fn unbind_event(
    frame: &mut Frame<'_>,
    call: ISemantics::unbindEventCall,
) -> Result<ISemantics::unbindEventReturn, PrecompileError> {
    authorize(frame, call.emitter, &call.deployment)?;
    set_event(frame, call.emitter, call.topic0, B256::ZERO)?;
    Ok(ISemantics::unbindEventReturn {})
}

pub(super) fn unbind_call(
    frame: &mut Frame<'_>,
    call: ISemantics::unbindCallCall,
) -> Result<ISemantics::unbindCallReturn, PrecompileError> {
    authorize(frame, call.target, &call.deployment)?;
    set_call(frame, call.target, call.selector, B256::ZERO)?;
    Ok(ISemantics::unbindCallReturn {})
}

/// Returns the ID of the bound mapping, or zero.
pub(super) fn binding(frame: &mut Frame<'_>, contract: Address, key: B256) -> Result<B256, PrecompileError> {
    let slot = slot(frame, contract, key)?;
    Ok(B256::from(frame.load(SEMANTICS_ADDRESS, slot)?))
}

/// Checks that the caller is the contract itself, the Governance precompile or the contract's deployer.
///
/// The deployer proves that the contract's address derives from its own, with `abi.encode(uint64 nonce)` for CREATE or
/// `abi.encode(bytes32 salt, bytes32 initCodeHash)` for CREATE2.
fn authorize(frame: &mut Frame<'_>, contract: Address, deployment: &Bytes) -> Result<(), PrecompileError> {
    let caller = frame.call().caller;
    if caller == contract || caller == GOVERNANCE_ADDRESS {
        return Ok(());
    }
    // Deriving the address hashes at most 85 bytes.
    frame.charge(frame.rules().gas.binding_hash)?;
    let address = match deployment.len() {
        32 => U256::abi_decode(deployment)
            .ok()
            .and_then(|nonce| u64::try_from(nonce).ok())
            .map(|nonce| caller.create(nonce)),
        64 => <(B256, B256)>::abi_decode_params(deployment).ok().map(|(salt, code)| caller.create2(salt, code)),
        _ => None,
    };
    match address {
        Some(address) if address == contract => Ok(()),
        _ => Err(not_authorized(caller)),
    }
}

/// Loads a mapping, and reverts unless the gas of any transaction lets the observation index compile it.
fn load_small(frame: &mut Frame<'_>, id: B256) -> Result<LoadedMapping, PrecompileError> {
    let bytes = super::mapping_bytes(frame, id)?;
    check_limit(Limit::MappingBytes, bytes, frame.rules().limits.bound_mapping_bytes_max)?;
    mappings::load(frame, id)
}

fn signature_hash(loaded: &LoadedMapping, format: Format) -> Result<B256, PrecompileError> {
    if loaded.mapping.format() != format {
        return Err(invalid_binding(BindingFault::WrongFormat));
    }
    match loaded.mapping.signature() {
        Some(signature) if !signature.anonymous => Ok(signature.hash()),
        _ => Err(invalid_binding(BindingFault::AnonymousEvent)),
    }
}

fn invalid_binding(fault: BindingFault) -> PrecompileError {
    PrecompileError::custom(&ISemantics::InvalidBinding { fault })
}

fn slot(frame: &mut Frame<'_>, contract: Address, key: B256) -> Result<U256, PrecompileError> {
    let contracts = frame.mapping_of_account(BINDINGS, contract)?;
    frame.mapping(contracts, key)
}

/// Stores a binding, and returns the one that it replaces.
fn replace(frame: &mut Frame<'_>, contract: Address, key: B256, mapping: B256) -> Result<B256, PrecompileError> {
    let slot = slot(frame, contract, key)?;
    let previous = frame.load(SEMANTICS_ADDRESS, slot)?;
    frame.store(SEMANTICS_ADDRESS, slot, word(mapping))?;
    Ok(B256::from(previous))
}

fn set_event(frame: &mut Frame<'_>, emitter: Address, topic0: B256, mapping: B256) -> Result<(), PrecompileError> {
    let previous = replace(frame, emitter, topic0, mapping)?;
    frame.emit(SEMANTICS_ADDRESS, &ISemantics::EventBound { emitter, topic0, mappingId: mapping, previous })
}

fn set_call(
    frame: &mut Frame<'_>,
    target: Address,
    selector: FixedBytes<4>,
    mapping: B256,
) -> Result<(), PrecompileError> {
    let previous = replace(frame, target, B256::right_padding_from(selector.as_slice()), mapping)?;
    frame.emit(SEMANTICS_ADDRESS, &ISemantics::CallBound { target, selector, mappingId: mapping, previous })
}
