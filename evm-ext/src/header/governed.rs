//! The header fields that governance determines on a Pervade chain. They follow from the parent's state.
use super::invalid;
use crate::{
    BlockError,
    queries::governance::{chain_settings_in, validator_set_in},
    state::{BlockState, StateError},
};
use alloy_consensus::Header;
use alloy_primitives::{Bytes, keccak256};
use pervade_chainspec::{ChainSpec, encode_validator_set};
use pervade_storage::StateReader;

/// The values of the header fields that governance determines.
pub(crate) struct GovernedFields {
    pub(crate) gas_limit: u64,
    /// The hash of the validator set that decides the next block.
    pub(crate) extra_data: Bytes,
    /// The encoded validator set, which is the preimage of `extra_data`.
    pub(crate) next_validators: Bytes,
}

/// Returns the governed fields of block `number`, given the parent's state, or `None` if this is not a Pervade chain.
pub(crate) fn governed<R: StateReader>(
    spec: &ChainSpec,
    state: &mut BlockState<R>,
    number: u64,
) -> Result<Option<GovernedFields>, StateError> {
    let Some(settings) = chain_settings_in(spec, state, number)? else { return Ok(None) };
    let next_validators = encode_validator_set(&validator_set_in(spec, state, number.saturating_add(1))?);
    let extra_data = keccak256(&next_validators).into();
    Ok(Some(GovernedFields { gas_limit: settings.gas_limit, extra_data, next_validators: next_validators.into() }))
}

/// Checks the governed fields of a header and returns the encoded validator set that decides the next block.
pub(crate) fn check_governed<R: StateReader>(
    spec: &ChainSpec,
    state: &mut BlockState<R>,
    header: &Header,
) -> Result<Option<Bytes>, BlockError> {
    let Some(expected) = governed(spec, state, header.number)? else { return Ok(None) };
    if header.gas_limit != expected.gas_limit {
        return invalid(
            "gasLimit",
            format!("is {}, but the chain's gas limit is {}", header.gas_limit, expected.gas_limit),
        );
    }
    if header.extra_data != expected.extra_data {
        let reason =
            format!("must be {}, the hash of the validator set that decides the next block", expected.extra_data);
        return invalid("extraData", reason);
    }
    Ok(Some(expected.next_validators))
}
