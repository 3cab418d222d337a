//! The agent, which settles agreements for parties, arbiters and validators. `docs/reference/agent.md` describes it.
//!
//! ```text
//!  logs, clock ──► agenda ──► turns ──► case ──► engine: bills ────► policy ──► sender: state, rule, proceed
//!                    │                   ├─► transport ◄──► peers: items, bills, evidence
//!                    │                   └─► records: logs, bills; private streams: batches
//!                    └─► metrics, the bookmark, and the hold on blocks
//! ```
//!
//! # Invariants
//!
//! - The bills of a statement are durable before it is sent. So are a party's logs and final bills before the agent
//!   releases their blocks.
//! - An agreement that the agent cannot read yet counts as the node's own, unless the bookmark shows that it is not.
//! - A node that lacks a block or a committed batch makes no statement. Only a named arbiter ever leaves out a batch.
//! - A pending amendment never delays a statement after the waiting time, even if its items are withheld.
//! - Terms run only on worker threads, and again only after their inputs may have changed.
//! - A record that has failed a check counts as missing, and its agreement gets a turn even if it is over.
//! - No error of the agent stops the node.
//!
//! # Non-goals
//!
//! This crate does not compute bills (`pervade-agreements`), or fetch batches and sign transactions
//! (`pervade-private-sync`). The node reads the settings and the keys, and starts the agent's thread.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod agenda;
mod bookmark;
mod case;
mod context;
mod damage;
mod erasure;
mod format;
mod leases;
mod note;
mod policy;
mod problems;
mod proposals;
mod review_fetch;
mod risks;
mod run;
mod store;
mod transport;
mod turns;
mod verify;
mod workers;

pub use bookmark::{give_up, needed_block, start_over};
pub use erasure::RecordEraser;
pub use format::FORMAT;
pub use pervade_agreements::SharedRecord;
pub use risks::describe_metrics;
pub use run::{AgentSettings, AgentSetup, AgreementAgent};
pub use store::RecordStore;
pub use transport::RecordRequest;
pub use verify::check_without_chain;

type Result<T, E = pervade_agreements::AgreementError> = std::result::Result<T, E>;
