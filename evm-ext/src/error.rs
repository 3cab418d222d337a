//! Errors of block execution and calls.
use crate::state::StateError;
use alloy_primitives::Bytes;
use pervade_chainspec::UpgradeRequired;
use pervade_storage::StorageError;

/// The reason why a block could not be executed. Messages start with the invalid field or transaction.
#[derive(Debug, thiserror::Error)]
pub enum BlockError {
    /// A header field or the body violates a rule.
    #[error("{field}: {reason}")]
    Invalid {
        /// The name of the header field or body part.
        field: &'static str,
        /// A description of the violation.
        reason: String,
    },
    /// A transaction in the block cannot be executed.
    #[error("transaction {index}: {reason}")]
    Transaction {
        /// The index of the transaction in the block.
        index: usize,
        /// The rule that the transaction violates.
        reason: String,
    },
    /// A bug made execution panic, and the caller caught the panic. The block may be valid.
    #[error("execution panicked: {message}")]
    Panicked {
        /// The message of the panic.
        message: String,
    },
    /// This build does not support the protocol version of the block, which may be valid.
    #[error(transparent)]
    UpgradeRequired(#[from] UpgradeRequired),
    /// The state could not be read. The block itself may be valid.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl From<StateError> for BlockError {
    fn from(error: StateError) -> Self {
        Self::Storage(error.0)
    }
}

/// The reason why a call produced no result. Messages match geth's, because clients match on them.
#[derive(Debug, thiserror::Error)]
pub enum ExecutionError {
    /// The transaction is invalid in this state.
    #[error("{0}")]
    InvalidTransaction(String),
    /// The call reverts at every gas limit. Only gas estimation returns this error.
    #[error("execution reverted")]
    Reverted {
        /// The revert data.
        output: Bytes,
        /// Details from the precompile that caused the revert. They are not part of the output or of consensus.
        diagnostic: Option<String>,
    },
    /// The call halts at every gas limit. Only gas estimation returns this error.
    #[error("{message}")]
    Halted {
        /// The message that geth uses for this halt.
        message: String,
    },
    /// The call runs out of gas at the highest limit that the sender's balance and the node's cap allow. Only gas
    /// estimation returns this error.
    #[error("gas required exceeds allowance ({allowance})")]
    GasAllowance {
        /// The highest gas limit that was tried.
        allowance: u64,
    },
    /// The call was aborted at the time limit.
    #[error("execution aborted (timeout = {limit_ms}ms)")]
    Timeout {
        /// The time limit, in milliseconds.
        limit_ms: u64,
    },
    /// The call was aborted because of the work that its sender would not pay for.
    #[error(
        "execution aborted (triggers, scheduled calls and protocol steps used more than {limit} gas); \
         check the state overrides, or simulate fewer blocks and calls"
    )]
    SystemGas {
        /// The limit, in gas.
        limit: u64,
    },
    /// The state could not be read.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl From<StateError> for ExecutionError {
    fn from(error: StateError) -> Self {
        Self::Storage(error.0)
    }
}
