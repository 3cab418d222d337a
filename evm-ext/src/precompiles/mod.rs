//! Connects the precompiles to revm: selects those that are active in a block and gives them access to the state.
//!
//! ```text
//! revm --> provider --> Precompile::call(Frame) --> PrecompileHost: JournalHost (metered, inside a transaction)
//!                                                                   StateHost (unmetered protocol steps and queries)
//! ```
mod error;
mod journal_host;
mod key_memo;
mod provider;
mod state_host;

pub(crate) use error::state_error;
pub use provider::PrecompileSet;
pub(crate) use provider::{Precompiles, run_as_protocol};
pub(crate) use state_host::{StateHost, StepBlock, protocol_step};
