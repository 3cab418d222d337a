//! The EVM context: block, transaction, state and Pervade's additions.
use crate::{
    creation::Creations,
    state::{BlockState, StateError},
};
use alloy_primitives::{Address, B256};
use pervade_chainspec::{PervadeConfig, Rules};
use pervade_precompiles::PrecompileRevert;
use revm::{
    Context, Journal,
    context::{BlockEnv, CfgEnv, TxEnv},
};
use std::sync::Arc;

/// The context that instructions and precompiles run in.
pub type PervadeContext<R> = Context<BlockEnv, TxEnv, CfgEnv, BlockState<R>, Journal<BlockState<R>>, Control>;

/// Pervade's part of the context: the chain's rules, and what execution records outside of the state.
#[derive(Debug, Default)]
pub struct Control {
    /// The hash of the genesis block. revm's configuration has no field for it, so the precompiles read it from here.
    pub(crate) genesis_hash: B256,
    /// The hash of the block on whose final state a call runs, or `None` while a block is executed.
    pub(crate) head_hash: Option<B256>,
    /// The chain's configuration, or `None` if this is not a Pervade chain.
    pub(crate) config: Option<Arc<PervadeConfig>>,
    /// The rules of the block's protocol version.
    pub(crate) rules: &'static Rules,
    /// The contract that the most recent system transaction called.
    pub(crate) called_back: Address,
    /// Who is behind the contracts that the running transaction creates.
    pub(crate) creations: Creations,
    /// Whether precompiles also charge the gas that they could need in another second. Only a gas estimate sets it.
    pub(crate) charges_headroom: bool,
    failure: Option<StateError>,
    /// The most recent revert of a precompile. It is only read to build error messages after the execution.
    last_revert: Option<PrecompileRevert>,
}

impl Control {
    /// Takes the state error that aborted a precompile, if any.
    pub fn take_failure(&mut self) -> Option<StateError> {
        self.failure.take()
    }

    /// Records the revert of a precompile, so that its diagnostic is available after the execution.
    pub(crate) fn record_revert(&mut self, revert: PrecompileRevert) {
        self.last_revert = Some(revert);
    }

    /// Returns the off-chain diagnostic of the most recent precompile revert, if its revert data equals `output`.
    ///
    /// The data is equal if the precompile was called directly, or if contracts passed its error up unchanged.
    pub fn diagnostic(&self, output: &[u8]) -> Option<String> {
        self.last_revert.as_ref().filter(|revert| revert.data[..] == *output)?.diagnostic.clone()
    }

    /// Stores the error for the caller that started the execution, and returns its message for revm.
    pub(crate) fn fail(&mut self, error: StateError) -> String {
        let text = error.to_string();
        self.failure = Some(error);
        text
    }
}
