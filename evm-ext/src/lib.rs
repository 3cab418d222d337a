//! Block and call execution on revm, with Pervade's precompiles.
//!
//! ```text
//!                    recover_block      validate_block        execute_block
//! encoded block --> senders, hash --> header, body rules --> receipts, state update --> ExecutedBlock
//!                                                                  ^
//! pool transactions --------------> propose_block -----------------'  (BlockExecutor on a BlockState)
//! RPC requests -------------------> call, estimate_gas, create_access_list, simulate, trace_transactions
//! ```
//!
//! # Invariants
//! - Execution is deterministic. The result depends only on the parent state, the block and the chain specification.
//!   The clock is read only outside of consensus: to limit the time for building a proposal, and to time out calls.
//! - The same code executes all forks from Frontier to Osaka. The chain specification and the protocol version in a
//!   block's header select its forks and rules. Executing a block checks that version against the parent's state.
//!
//! # Non-goals
//! - This crate does not write to disk. It returns a [`pervade_storage::StateUpdate`] for the caller to commit.
//! - It does not verify seals (proof of work or commit certificates).
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![deny(
    clippy::float_arithmetic,
    clippy::arithmetic_side_effects,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic
)]
// Tests may panic and use unchecked arithmetic.
#![cfg_attr(
    test,
    allow(
        clippy::arithmetic_side_effects,
        clippy::float_arithmetic,
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic
    )
)]

mod admission;
mod call;
pub mod canonical;
mod code_cache;
mod context;
mod creation;
mod delegation;
mod environment;
mod error;
mod evm;
mod execute;
mod executor;
mod header;
mod net_gas_metering;
pub mod precompiles;
mod propose;
mod queries;
mod recover;
mod requests;
mod rewards;
mod roots;
mod signatures;
mod simulate;
mod spec_id;
mod state;
mod system;
mod system_handler;
pub mod test_utils;
mod trace;
mod version;
mod wide_price;

pub use admission::{AdmissionError, IntrinsicGas, check_fork_independent, check_transaction};
pub use call::{
    AccessListResult, AccountOverride, BlockOverrides, CallEnvironment, CallOutcome, CallRequest, CallResult,
    QUICK_CALL_GAS_MAX, StateOverrides, call, create_access_list, estimate_gas, halt_message, quick_call,
    revert_reason,
};
pub use code_cache::CODE_CACHE_BYTES_MAX;
pub use context::{Control, PervadeContext};
pub use environment::{is_merged, precompile_names};
pub use error::{BlockError, ExecutionError};
pub use evm::PervadeEvm;
pub use execute::execute_block;
pub use executor::{BlockExecutor, BlockOutcome, TransactionError};
pub use header::{is_merged_after, validate_block};
pub use propose::{Proposal, ProposalAttributes, ProposalTransaction, TransactionSource, propose_block};
// Types that the queries return.
pub use pervade_precompiles::{
    database::{DatabaseEntry, DatabasePage, DatabaseRow, EntriesPage, SeriesQuery},
    semantics::{ModelLineage, StoredMapping},
};
pub use pervade_semantics::MappingCache;
pub use queries::{
    binding, database_entries, database_page, governance, mapping, mapping_bytes, private, things, upgrades, urgency,
};
pub use recover::{KnownSenders, recover_block, recover_senders};
pub use signatures::DeviceSignatures;
pub use simulate::{
    BlockAttributes, BlockRequest, BlockTransactions, BuiltBlock, IndexedLog, SIMULATED_BLOCKS_MAX, SimulatedBlock,
    SimulatedCall, SimulationEnvironment, SimulationError, StepEnvironment, TRANSFER_LOG_ADDRESS, TransactionDefaults,
    TransactionRule, build_block, simulate, simulate_step, unsigned_transaction,
};
pub use spec_id::spec_id;
pub use state::{BlockState, StateError};
pub use trace::{
    PRECOMPILE_TRACER, TRACE_BYTES_MAX, TraceEnvironment, TraceError, TransactionFailure, call_entries, call_traces,
    contract_creation, flat_traces, internal_operations, replay_traces, trace_call, trace_transactions,
    transaction_failure,
};
pub use wide_price::{AdmittedTransaction, admit_encoded};
