//! The Pervade node as a library: configuration, ledger, block production, snapshots, and the wiring of all other
//! crates.
//!
//! ```text
//!                      config
//!                        │
//!                        ▼
//!    rpc ◄──────────  service  ──────► metrics, health
//!     │                  │
//!     ▼                  ▼
//!   txpool ─────────► producer ──► ledger ──► storage
//!     ▲       (development node)     ▲
//!     ├────────────► cluster ────────┘
//!     │          (consensus, p2p) ◄──► relay
//!     └── gateway ──► things
//! ```
//!
//! # Invariants
//! - A block is announced only after it is durable.
//! - A failed write stops the node with a fatal error (exit code 3). Writes to a failed disk are never retried.
//! - Clients cannot use up the file descriptors that storage and consensus need.
//! - The ledger has no clock and no network. The block producer, an import or consensus drives it.
//!
//! # Non-goals
//! This crate does not define the rules for blocks (`evm-ext`), state (`storage`) or transactions (`txpool`), and it
//! does not implement consensus (`consensus`) or peer transport (`p2p`). It never exits the process. The `pervade`
//! binary and its commands are in `pervade-cli`.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod agreements;
pub mod blobs;
pub mod bootstrap;
mod chain_time;
pub mod checkpoint;
pub mod cluster;
pub mod config;
pub mod datadir;
pub mod dev;
pub mod dev_gateway;
mod error;
pub mod files;
pub mod gateway;
mod head_log;
pub mod health;
pub mod keys;
pub mod ledger;
mod lists;
pub mod logging;
pub mod metrics;
pub mod notes;
pub mod observer;
pub mod pacing;
mod private;
mod producer;
pub mod recovery;
pub mod rehearsal;
mod relay;
pub mod reload;
pub mod reserve;
mod retention;
mod role;
pub mod service;
pub mod shutdown;
pub mod signer;
pub mod sinks;
pub mod snapshot;
mod storage_upkeep;
pub mod stores;
pub mod time_travel;
mod tls;
mod upgrades;
mod upkeep;

pub use error::NodeError;
pub use service::OpenedChain;

/// Returns the name, version and platform that `web3_clientVersion` reports.
pub fn client_version() -> String {
    format!("pervade/v{}/{}-{}", env!("CARGO_PKG_VERSION"), std::env::consts::OS, std::env::consts::ARCH)
}
