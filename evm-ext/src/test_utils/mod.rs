//! Test support: an in-memory state, and a harness that runs precompiles on revm.
//!
//! The module is public for the integration tests of `pervade-precompiles`. Its functions panic on unexpected errors,
//! so a release build of the node must not call them.
#![allow(clippy::arithmetic_side_effects, clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod harness;
mod memory_state;
#[cfg(debug_assertions)]
pub(crate) mod planted_panic;

pub use harness::*;
pub use memory_state::MemoryState;
