//! Reads agreements from the chain and bills them, for clients and for the node's agent.
//!
//! ```text
//!  state, logs ──► Agreement ──► annex ──► sources ─┬─ public:  receipts ──────┬─► series ─► bills ─► statement
//!                      └─► details, actions         └─ private: private store ─┘               └─► view, proof
//! ```
//!
//! # Invariants
//!
//! - No index of agreements is stored. The caches are bounded, and have only values that a hash on chain identifies. The
//!   exception is the table behind the lists, on which nothing else depends.
//! - A party's node can show, invoice and prove a settled period from its records, without the blocks.
//! - An agreement is billed by [`Agreement::rules`], whatever version the chain has reached.
//! - A statement depends on no index. If the node cannot show that it has every reading, it makes none.
//! - An unpublished annex, and everything that follows from it, requires the role `private`.
//!
//! # Non-goals
//!
//! This crate does not define the arithmetic of bills (`pervade-billing`) or the review (`pervade-terms`), parse or
//! authenticate calls (`pervade-rpc`), or send anything to the chain or to peers (`pervade-agreement-agent`). The
//! functions for clients take a [`Viewer`] that says what the client may see.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod actions;
mod amendments;
mod bill;
mod blooms;
mod choice;
mod consent;
mod continuations;
mod corrected;
mod corrections;
mod damage;
mod decided;
mod details;
mod device_lists;
mod documents;
mod draft;
mod edges;
mod engine;
mod erasure;
mod error;
mod evaluator;
mod feed;
mod history;
mod host;
mod installations;
mod invoice;
mod invoicing;
mod involved;
mod kept_logs;
mod logs;
mod mandates;
mod membership;
mod mentions;
mod names;
mod next_step;
mod notes;
mod parallel;
mod pauses;
mod private;
mod proof;
mod proposals;
mod public;
mod receivables;
mod record;
mod registry;
mod retention;
mod review;
mod set_off;
mod shortfalls;
mod signed_calendar;
mod signing;
mod stake;
mod table;
mod takeovers;
mod terms_in_force;
mod timeline;

pub use actions::prepare_action;
pub use amendments::draft_amendment;
pub use bill::show_bill;
pub use choice::{Customer, Viewer};
pub use details::describe_agreement;
pub use draft::{draft_offer, terms_forms, try_terms};
pub use engine::{Agreements, Evaluation, EvaluationOptions, PeriodOutline};
pub use error::AgreementError;
pub use host::{AgreementHost, AgreementRecord, SharedRecord};
pub use invoice::render_invoice;
pub use logs::Logged;
pub use mandates::list_mandates;
pub use membership::Membership;
pub use proof::{archive_bills, export_evidence, prove_bill};
pub use record::{Agreement, Pending, PeriodRecord, Version};
pub use review::review_offer;
pub use table::{list_agreements, list_bills, restore_table, save_table, update_table};
