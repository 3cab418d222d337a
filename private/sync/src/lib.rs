//! The node's part in private streams. `docs/reference/private-streams.md` describes it for operators.
//!
//! ```text
//!             ┌─► follower ── promote, erase ──►┌───────┐◄── stage, read ── service ◄── JSON-RPC
//!             │      └─► fetch ── import ──────►│ store │
//!   state ────┤            ▼                    └─┬───┬─┘
//!             │          peers ◄──── server ◄─────┘   │
//!             └─► agent ◄─────────────────────────────┘
//!                   └──► transactions: report firings, challenge, erase
//! ```
//!
//! # Invariants
//!
//! - The follower, the server and the agent have their own threads, with a low priority. They only read the chain, and
//!   none of their errors stops the node.
//! - The store is the only thing that they persist. Everything else is rebuilt from it and from the state.
//! - Private data is served only after the node has caught up and has recorded the stream's tombstones.
//! - The agent never reveals a reading.
//!
//! # Non-goals
//!
//! This crate does not define the files of the store (`pervade-private-store`) or answer queries (`pervade-history`).
//! The node opens the store and the keys, and passes in what [`PrivateThreads`] needs of it.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod absences;
mod admission;
mod agent;
mod backlog;
mod chain;
mod erasures;
mod fetch;
mod follower;
mod neighbors;
mod questions;
mod ranges;
mod replicas;
mod reserve;
mod server;
mod service;
mod settings;
mod settle;
mod stream;
#[cfg(test)]
mod tests;
mod threads;
mod wire;

pub use absences::describe_absences;
pub use chain::Identity;
pub use reserve::Evidence;
pub use service::PrivateService;
pub use settings::{AcceptedOwners, SyncSettings};
pub use threads::{ChainStatus, PrivateThreads, node_id};
pub use wire::{Request, append_item, decode_response};

use metrics::{describe_counter, describe_gauge};
use pervade_storage::StorageError;

/// A failure of the node's work on private streams. It contains no private data.
#[derive(Debug, thiserror::Error)]
enum PrivateError {
    #[error("failed to read the state: {0}")]
    State(#[from] StorageError),
    #[error(transparent)]
    Store(#[from] pervade_private_store::Error),
    /// The node cannot do what a client or the agent wants. The message names the fix.
    #[error("{0}")]
    Rejected(String),
}

impl PrivateError {
    /// Returns whether the state that was being read has left the history window. The next attempt reads a newer one.
    const fn is_outdated(&self) -> bool {
        matches!(self, Self::State(StorageError::Pruned { .. }))
    }
}

type Result<T, E = PrivateError> = std::result::Result<T, E>;

/// Registers the descriptions of the metrics of private streams.
pub fn describe_metrics() {
    describe_gauge!("pervade_private_streams", "Private streams that the node's member owns or may read");
    describe_gauge!("pervade_private_missing_batches", "Batches that the member may read and the node lacks");
    describe_gauge!("pervade_private_missing_seconds", "Age of the oldest missing batch that is not disputed");
    describe_gauge!("pervade_private_store_bytes", "Size of the private store");
    describe_gauge!(
        "pervade_private_overdue_fleets",
        "Own fleets that an agreement keeps whole beyond their retention"
    );
    describe_gauge!("pervade_private_missing_replicas", "Copies on the member's other nodes that the last batch lacks");
    describe_gauge!("pervade_private_failing", "Whether the node cannot update the private store or send transactions");
    describe_counter!("pervade_private_fetches_total", "Batches requested from a peer, by outcome");
    describe_counter!("pervade_private_served_bytes_total", "Bytes of private data sent to peers");
    describe_counter!("pervade_private_transactions_total", "Transactions for private streams, by function");
}
