//! The EVM's context: block, transaction, state, and what can end an execution from outside.
use crate::state::{BlockState, StateError};
use revm::{
    Context, Journal,
    context::{BlockEnv, CfgEnv, TxEnv},
};
use std::time::Instant;

/// Jumps and calls between two looks at the clock.
const TICKS_PER_LOOK: u32 = 1024;

/// What instructions and precompiles see.
pub type PervadeContext<R> = Context<BlockEnv, TxEnv, CfgEnv, BlockState<R>, Journal<BlockState<R>>, Control>;

/// What ends an execution from outside of its rules. Blocks run without a deadline.
#[derive(Debug, Default)]
pub struct Control {
    deadline: Option<Instant>,
    ticks: u32,
    expired: bool,
    failure: Option<StateError>,
}

impl Control {
    /// Stops what runs at this time.
    pub fn until(deadline: Instant) -> Self {
        Self { deadline: Some(deadline), ..Self::default() }
    }

    /// Whether the clock is looked at.
    pub(crate) fn has_deadline(&self) -> bool {
        self.deadline.is_some()
    }

    /// Whether the deadline ended the execution.
    pub fn expired(&self) -> bool {
        self.expired
    }

    /// The failed read of a precompile, if one ended the execution.
    pub fn take_failure(&mut self) -> Option<StateError> {
        self.failure.take()
    }

    /// Keeps the failure for whoever started the execution; the text is for revm.
    pub(crate) fn fail(&mut self, error: StateError) -> String {
        let text = error.to_string();
        self.failure = Some(error);
        text
    }

    /// Every loop passes here: through a JUMPDEST or a call. What lies between is bounded by the size of code.
    pub(crate) fn tick(&mut self) -> Result<(), String> {
        let Some(deadline) = self.deadline else { return Ok(()) };
        self.ticks = self.ticks.wrapping_add(1);
        if self.ticks.is_multiple_of(TICKS_PER_LOOK) && Instant::now() >= deadline {
            self.expired = true;
        }
        if self.expired { Err("deadline".into()) } else { Ok(()) }
    }
}
