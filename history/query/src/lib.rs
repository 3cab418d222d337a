//! The queries of what things have reported: observations, events, consumption, proofs and explanations.
//!
//! ```text
//!                 ┌─ observation index ─┐              ┌─► observations, meters, catalog, explain
//!  HistoryStores ─┼─ private store ─────┴─► History ───┘
//!                 └─ blocks, logs, state ────────────────► events, browse, things, proofs
//! ```
//!
//! # Invariants
//!
//! - Missing history never looks like an absence of observations. A query fails or reports a gap instead.
//! - Readers of both stores get what they leave out and replace from [`corrections`]. Proofs and bills never ask.
//! - A query reads the private store only if its caller has passed `has_private_role`.
//! - The size of every page, and the work to find it, have a limit.
//! - Every function can block, and some need a Tokio runtime to wait for the private store. Call them on its blocking
//!   threads.
//!
//! # Non-goals
//!
//! This crate does not parse or authenticate calls (`pervade-rpc`), and writes to neither store. It does not read
//! agreements: `pervade-agreements` implements [`events::AgreementFeed`], [`meters::MeterRules`] and
//! [`corrections::CoveringAgreements`] for it.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod browse;
pub mod catalog;
mod census;
pub mod corrections;
mod error;
pub mod events;
pub mod explain;
pub mod filters;
pub mod limits;
mod lookup;
pub mod meters;
pub mod observations;
pub mod private;
pub mod proof_bundle;
pub mod receipt_proof;
mod stores;
pub mod things;

/// The triggers that watch a thing and have not ended, and the numbers of those in trouble.
pub mod triggers {
    pub use crate::{
        census::{TriggerCensus, TriggerCounts},
        lookup::{triggers_on, triggers_within},
    };
}

pub use error::HistoryError;
pub use stores::HistoryStores;
