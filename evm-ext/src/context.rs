//! The EVM context: block, transaction, state and the conditions that abort execution.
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
use std::{sync::Arc, time::Instant};

/// The number of jumps and calls between two checks of the deadline.
const TICKS_PER_CLOCK_CHECK: u32 = 1024;

/// The context that instructions and precompiles run in.
pub type PervadeContext<R> = Context<BlockEnv, TxEnv, CfgEnv, BlockState<R>, Journal<BlockState<R>>, Control>;

/// Tracks the conditions that abort execution from outside the EVM's rules: a deadline and a failed state read. Blocks
/// are executed without a deadline.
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
    deadline: Option<Instant>,
    ticks: u32,
    expired: bool,
    failure: Option<StateError>,
    /// The most recent revert of a precompile. It is only read to build error messages after the execution.
    last_revert: Option<PrecompileRevert>,
}

impl Control {
    /// Creates a control that aborts execution at `deadline`.
    pub fn until(deadline: Instant) -> Self {
        Self { deadline: Some(deadline), ..Self::default() }
    }

    /// Returns whether a deadline is set.
    pub(crate) fn has_deadline(&self) -> bool {
        self.deadline.is_some()
    }

    /// Returns whether execution was aborted by the deadline.
    pub fn expired(&self) -> bool {
        self.expired
    }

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

    /// Checks the deadline periodically. It is called at every `JUMPDEST` and call, so every loop reaches it. The code
    /// size bounds the work between two ticks.
    pub(crate) fn tick(&mut self) -> Result<(), String> {
        let Some(deadline) = self.deadline else { return Ok(()) };
        self.ticks = self.ticks.wrapping_add(1);
        if self.ticks.is_multiple_of(TICKS_PER_CLOCK_CHECK) && Instant::now() >= deadline {
            self.expired = true;
        }
        if self.expired { Err("deadline".into()) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadline_is_noticed_at_the_next_clock_check() {
        let mut control = Control::until(Instant::now());
        assert_eq!((1..=TICKS_PER_CLOCK_CHECK).find(|_| control.tick().is_err()), Some(TICKS_PER_CLOCK_CHECK));
        assert!(control.expired() && control.tick().is_err());
    }
}
