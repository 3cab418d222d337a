//! Finds the creator of a contract.
use super::{TraceEnvironment, TraceError, replay::replay};
use alloy_primitives::Address;
use pervade_storage::RecoveredBlock;
use revm::{
    Inspector,
    context_interface::ContextTr,
    interpreter::{CreateInputs, CreateOutcome, interpreter::EthInterpreter},
};

/// An inspector that records the last account to create the contract at an address.
struct CreatorInspector {
    contract: Address,
    creator: Option<Address>,
}

impl<CTX: ContextTr> Inspector<CTX, EthInterpreter> for CreatorInspector {
    fn create_end(&mut self, _: &mut CTX, inputs: &CreateInputs, outcome: &mut CreateOutcome) {
        if outcome.address == Some(self.contract) && outcome.result.result.is_ok() {
            self.creator = Some(inputs.caller());
        }
    }
}

/// Returns the index of the transaction in `block` that created a contract, and the creator (`ots_getContractCreator`).
/// Reverted creations are ignored. The block is executed once.
///
/// # Errors
/// Returns the errors of [`crate::trace_transactions`].
pub fn contract_creation(
    environment: &TraceEnvironment<'_>,
    block: &RecoveredBlock,
    contract: Address,
) -> Result<Option<(usize, Address)>, TraceError> {
    let new_inspector = || CreatorInspector { contract, creator: None };
    let mut found = None;
    let ended = replay(environment, block, 0..block.senders.len(), new_inspector(), |replayed| {
        if found.is_some() {
            return Ok(());
        }
        let index = replayed.index;
        let run = replayed.run(new_inspector(), |_| false)?;
        let account = run.outcome.state.get(&contract);
        let exists = account.is_some_and(|it| !it.is_selfdestructed() && !it.info.is_empty_code_hash());
        found = run.inspector.creator.filter(|_| exists).map(|creator| (index, creator));
        Ok(())
    });
    // Once the creator is found, a timeout in a later transaction does not matter.
    match found {
        Some(found) => Ok(Some(found)),
        None => ended.map(|()| None),
    }
}
