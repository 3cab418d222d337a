//! Delegated code (EIP-7702) on a Pervade chain.
//!
//! Anyone can submit a delegation that an account's key has signed, and then call the account. Without the rule here, a
//! revoked key could act and spend its funds through another sender.
use crate::{context::PervadeContext, creation::govern, state::StateError};
use alloy_primitives::Address;
use alloy_sol_types::SolError;
use pervade_chainspec::params::PERMISSION_SEND;
use pervade_contracts::IPrecompile;
use pervade_precompiles::governance::{member_of, permissions_at};
use pervade_storage::StateReader;
use revm::interpreter::{CallInputs, Gas, InstructionResult, InterpreterResult};

/// Returns whether the running transaction has loaded the account, and the account has delegated its code.
pub(crate) fn is_delegated<R: StateReader>(context: &PervadeContext<R>, address: Address) -> bool {
    let code = context.journaled_state.inner.state.get(&address).and_then(|account| account.info.code.as_ref());
    code.is_some_and(|code| code.eip7702_address().is_some())
}

/// Returns the result of a call that would run the delegated code of a member's account that may not send transactions.
pub(crate) fn refusal<R: StateReader>(
    context: &mut PervadeContext<R>,
    inputs: &CallInputs,
) -> Result<Option<InterpreterResult>, StateError> {
    let caller = inputs.target_address;
    if !is_delegated(context, caller) {
        return Ok(None);
    }
    let is_refused = govern(context, |frame| {
        let permissions = permissions_at(frame, caller, frame.call().block_number)?;
        Ok(permissions & PERMISSION_SEND == 0 && member_of(frame, caller)?.is_some())
    })?;
    Ok((is_refused == Some(true)).then(|| InterpreterResult {
        result: InstructionResult::Revert,
        output: IPrecompile::NotAuthorized { caller }.abi_encode().into(),
        gas: Gas::new_with_regular_gas_and_reservoir(inputs.gas_limit, inputs.reservoir),
    }))
}
