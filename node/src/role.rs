//! What a node does on its chain.
use crate::{pacing::Pacing, time_travel::TimeTravel};
use alloy_primitives::Address;
use alloy_signer_local::PrivateKeySigner;
use std::sync::Arc;

/// The role of a node on its chain.
#[derive(Debug, Clone)]
pub enum Role {
    /// A development node, which produces all blocks without consensus.
    Producer {
        /// The validator's account.
        account: Address,
        /// The block timing.
        pacing: Pacing,
        /// The accounts that the node signs transactions for.
        accounts: Vec<PrivateKeySigner>,
        /// The snapshots and the sockets, which outlive a restart.
        travel: Arc<TimeTravel>,
    },
    /// A validator or follower in a network that runs consensus.
    Member {
        /// The validator's consensus key, or `None` for a follower.
        key: Option<PrivateKeySigner>,
    },
    /// A node that only serves stored blocks, because the chain has no validators.
    ReadOnly,
}

impl Role {
    /// Returns the role's name for logging.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Producer { .. } | Self::Member { key: Some(_) } => "validator",
            Self::Member { key: None } => "follower",
            Self::ReadOnly => "read-only",
        }
    }
}
