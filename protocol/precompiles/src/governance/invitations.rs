//! Invitations, which make a new consensus key confirm its own proposal. This proves that a node is running with the
//! key.
//!
//! ```text
//! SetValidator passes with a key in the set ----------------------------------------> enacted
//! SetValidator passes with a new key --> the key is invited --> the key confirms --> enacted
//! ```
//!
//! The key confirms from the account that has the same private key. Its node sends `join` automatically once it is
//! synced. Until then the proposal stays open and can expire. An invited key may send transactions even on a chain with
//! permissions.
use super::{INVITATIONS, actions::Change, validators};
use crate::{Frame, PrecompileError};
use alloy_primitives::{Address, FixedBytes, U256};
use pervade_chainspec::{consensus_address, params::GOVERNANCE_ADDRESS};

/// Returns the address of the consensus key that a change adds to the validator set, if it adds one.
pub(super) fn new_key(frame: &mut Frame<'_>, change: &Change) -> Result<Option<Address>, PrecompileError> {
    let Change::Validator { public_key, power: 1.., .. } = change else { return Ok(None) };
    let (_, set) = validators::latest(frame)?;
    if set.iter().any(|validator| validator.public_key == *public_key) {
        return Ok(None);
    }
    frame.charge(frame.rules().gas.key)?;
    Ok(FixedBytes::<33>::try_from(&public_key[..]).ok().and_then(|key| consensus_address(&key)))
}

/// Returns the ID of the proposal that is waiting for a key's confirmation, or zero.
pub(super) fn invited_proposal(frame: &mut Frame<'_>, key: Address) -> Result<U256, PrecompileError> {
    let slot = frame.mapping_of_account(INVITATIONS, key)?;
    frame.load(GOVERNANCE_ADDRESS, slot)
}

/// Returns whether `proposal` is waiting for the key's confirmation.
pub(super) fn is_invited(frame: &mut Frame<'_>, key: Address, proposal: U256) -> Result<bool, PrecompileError> {
    Ok(!proposal.is_zero() && invited_proposal(frame, key)? == proposal)
}

/// Invites a key to confirm a proposal, replacing any earlier invitation. A zero ID clears the invitation.
pub(super) fn set(frame: &mut Frame<'_>, key: Address, proposal: U256) -> Result<(), PrecompileError> {
    let slot = frame.mapping_of_account(INVITATIONS, key)?;
    frame.store(GOVERNANCE_ADDRESS, slot, proposal)
}
