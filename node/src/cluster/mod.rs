//! Runs a node in a multi-node network: consensus, peer connections, transaction gossip and block sync.
//!
//! ```text
//!            ┌────────────── driver: one thread ──────────────┐
//!  p2p ────► │ events ──► consensus machine ──► actions       │ ────► p2p
//!  clock ──► │                                    │ persist   │
//!            └──────────▲─────────────────────────┼───────────┘
//!               outcomes│                         │ jobs
//!            ┌──────────┴─────────────────────────▼───────────┐
//!            │ executor: one thread                           │
//!            │ build, validate, decide ──► ledger, pool       │ ────► heads ──► rpc
//!            └────────────────────────────────────────────────┘
//!  rpc ────► new transactions ──► batches ──► p2p ──► transaction pools of other nodes
//! ```
//!
//! - A message is sent only after the data that it depends on is durable. The driver executes actions in order and
//!   stops the node at the first failed write.
//! - Execution does not block consensus. The driver receives and sends votes while the executor runs a block.
//! - The queues between components are bounded. Transactions and votes that get lost are rebroadcast.
//! - Both threads work inside a `tracing` span with the current height, so their log lines carry that height.
mod batch;
mod clock;
mod doppelganger;
mod driver;
mod executor;
mod joining;
mod members;
mod notices;
mod outbox;
mod pace;
mod peer_check;
mod remote;
mod signing;
mod start;
mod startup_sync;
mod transactions;
mod view;
mod work;

pub(crate) use executor::head_of;
pub(crate) use members::member_peers;
pub(crate) use peer_check::check_configured_peers;
pub(crate) use signing::restored_head;
pub use signing::{RESTORED_FILE, ROTATED_FILE, restored_marker};
pub use start::{Cluster, ClusterSettings};
pub(crate) use startup_sync::HEAD_AGE_SECONDS_MAX;
pub use startup_sync::RESTORING_FILE;
pub use view::{BEHIND_BLOCKS, LocalView};
