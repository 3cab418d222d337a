//! The reasons why a query fails.
use pervade_evm_ext::ExecutionError;
use pervade_storage::StorageError;

/// The reason why a query fails. Its message is for the client.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// An argument is inconsistent, or names something that does not exist.
    #[error("invalid argument {index}: {reason}")]
    InvalidArgument {
        /// The argument's zero-based position in the client's call.
        index: usize,
        /// The description of the problem.
        reason: String,
    },
    /// The query as a whole is invalid, or asks for too much.
    #[error("{reason}")]
    InvalidParams {
        /// The description of the problem.
        reason: &'static str,
    },
    /// The node lacks the header of a state.
    #[error("header not found")]
    HeaderNotFound,
    /// The query names a block beyond the head.
    #[error("request beyond head block: requested {requested}, head {head}")]
    BeyondHead {
        /// The newest requested block.
        requested: u64,
        /// The latest block.
        head: u64,
    },
    /// The observation index is not available.
    #[error(
        "the observation index is not available yet; it is built after startup, on chains with Pervade's precompiles"
    )]
    NotIndexed,
    /// The node does not keep the catalog of things.
    #[error("this node keeps no catalog of things; start it with --http.explorer on a Pervade chain")]
    NoCatalog,
    /// The observation index lags or has stopped before the last block of a query.
    #[error(
        "the observation index is behind and has reached block {indexed}; retry later, use another node, or set toBlock"
    )]
    IndexBehind {
        /// The last indexed block.
        indexed: u64,
    },
    /// A query names a private stream, and the client lacks the role `private`.
    #[error("private readings require an API key with the private role")]
    PrivateRoleRequired,
    /// The node has no access to the private stream or device that a query names.
    #[error(
        "this node's member is not a reader of this private stream or device, or its private store failed to open; ask the owner, or use a reader's node"
    )]
    NotReader,
    /// The private store cannot serve a query in its current state.
    #[error("the private store has not caught up with the chain; retry later")]
    PrivateBehind,
    /// A proof of completeness needs a batch that the node does not have.
    #[error("batch {batch} overlaps the period, but is {}", reason.describe())]
    BatchMissing {
        /// The number of the batch in its stream.
        batch: u64,
        /// The reason why the node lacks it.
        reason: pervade_rpc_types::GapReason,
    },
    /// The call of a contract, or the reading of an agreement, has failed.
    #[error("{reason}")]
    Execution {
        /// The description of the failure.
        reason: String,
    },
    /// A storage read failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The node has a bug, or its private store has failed.
    #[error("internal error: {reason}")]
    Internal {
        /// The description of the failure.
        reason: String,
    },
}

impl HistoryError {
    /// Returns whether the database is damaged. An answer that can do without some data must still fail then.
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::Storage(error) if error.is_fatal())
    }

    /// Creates a [`Self::InvalidArgument`] error for the argument at `index`.
    pub(crate) fn argument(index: usize, reason: impl Into<String>) -> Self {
        Self::InvalidArgument { index, reason: reason.into() }
    }
}

impl From<ExecutionError> for HistoryError {
    fn from(error: ExecutionError) -> Self {
        match error {
            ExecutionError::Storage(error) => Self::Storage(error),
            other => Self::Execution { reason: other.to_string() },
        }
    }
}

impl From<pervade_private_store::Error> for HistoryError {
    fn from(error: pervade_private_store::Error) -> Self {
        Self::Internal { reason: format!("failed to read the private store: {error}") }
    }
}

impl From<serde_json::Error> for HistoryError {
    fn from(error: serde_json::Error) -> Self {
        Self::Internal { reason: format!("failed to serialize the response: {error}") }
    }
}
