//! Applies the state overrides of a call.
use super::{AccountOverride, StateOverrides};
use crate::{ExecutionError, precompiles::Precompiles, state::BlockState};
use pervade_storage::StateReader;
use revm::{bytecode::Bytecode, primitives::keccak256, state::AccountInfo};
use std::collections::BTreeMap;

/// Applies overrides to a state and moves precompiles.
///
/// # Errors
/// Returns an error if an account has both `state` and `stateDiff`, if a moved account is not a precompile, if its
/// destination is also overridden, or if the state cannot be read.
pub(crate) fn apply_overrides<R: StateReader>(
    state: &mut BlockState<R>,
    precompiles: &mut Precompiles,
    overrides: &StateOverrides,
) -> Result<(), ExecutionError> {
    let invalid = |reason: String| Err(ExecutionError::InvalidTransaction(reason));
    for (address, change) in overrides {
        if change.state.is_some() && change.state_diff.is_some() {
            return invalid(format!("account {address} has both 'state' and 'stateDiff'"));
        }
        if let Some(info) = overridden(state.account(*address)?, change) {
            state.set_account(*address, info)?;
        }
        for (slots, whole) in [(&change.state, true), (&change.state_diff, false)] {
            if let Some(slots) = slots {
                state.set_slots(*address, slots, whole)?;
            }
        }
        match change.move_precompile_to {
            Some(to) if !precompiles.relocate(*address, to) => {
                return invalid(format!("account {address} is not a precompile"));
            }
            Some(to) if overrides.contains_key(&to) => return invalid(format!("account {to} is already overridden")),
            Some(_) => {}
            None => precompiles.disable_if_overridden(*address, change.code.is_some()),
        }
    }
    Ok(())
}

/// Returns the account with the override applied, or `None` if the override is empty. An empty override must not create
/// the account.
fn overridden(account: Option<&AccountInfo>, change: &AccountOverride) -> Option<AccountInfo> {
    let AccountOverride { balance, nonce, code, state, state_diff, move_precompile_to: _ } = change;
    let no_slots = state.is_none() && state_diff.as_ref().is_none_or(BTreeMap::is_empty);
    if balance.is_none() && nonce.is_none() && code.is_none() && no_slots {
        return None;
    }
    let mut info = account.cloned().unwrap_or_default();
    info.balance = balance.unwrap_or(info.balance);
    info.nonce = nonce.unwrap_or(info.nonce);
    if let Some(code) = code {
        info.code_hash = keccak256(code);
        let bytecode = Bytecode::new_raw_checked(code.clone());
        info.code = Some(bytecode.unwrap_or_else(|_| Bytecode::new_legacy(code.clone())));
    }
    Some(info)
}
