//! Reads governance proposals from a node's state, and prepares and checks proposals, votes and removals of nodes.
//!
//! ```text
//!  state, logs ──► chain ──► proposals ──► summary, warnings, progress ──► a list, or one proposal
//!                    └─────► prepare ────► dry run, quorum, warnings ────► effects, objections, transactions
//! ```
//!
//! # Invariants
//! - Every check of a proposal or a vote is here or in the precompile. Clients only show and sign.
//! - Lists and votes come from the state, so pruning never shortens them. Only the effective block needs a log.
//!
//! # Non-goals
//! This crate decides nothing. The rules are in the Governance precompile, which a dry run consults.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod chain;
mod change;
mod error;
mod prepare;
mod progress;
mod proposals;
mod quorum;
mod summary;
mod units;
mod warnings;

pub use chain::Chain;
pub use change::{PERMISSIONS, describe_permissions, new_key_account};
pub use error::GovernanceError;
pub use prepare::{Preparation, prepare_node_removal, prepare_proposal, prepare_vote};
pub use proposals::{ClosedProposals, find_proposal, list_proposals};
pub use quorum::{Participation, QUORUM_LOST, SIGNATURE_WAIT_MAX};
pub use summary::describe_activation;
pub use units::{PARAMETERS, Unit, format_wei};
