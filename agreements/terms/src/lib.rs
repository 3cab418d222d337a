//! Runs the payment terms of agreements. `docs/specification/terms.md` specifies the call and its result.
//!
//! ```text
//!  series ─┐                                   ┌─► ItemBill ─┐
//!  Carry ──┼─► Input ─► Terms ─► Bill ─► Limits┤             ├─► PeriodBills ─► statement, proofs, next Carry
//!  Period ─┘                                   └─► Evidence  ┘ (one for each item)
//! ```
//!
//! # Invariants
//!
//! - A bill depends only on the code and its input, so the parties, the arbiter and an outsider all get the same one.
//! - Terms are another member's code. Their time and memory are bounded, and a failure is a bill that holds the amount.
//!
//! # Non-goals
//!
//! This crate reads no chain, store or clock. The caller verifies messages and builds the series.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod amendment;
mod bill;
mod call;
pub mod consumption;
pub mod csv;
mod deferred_period;
mod delivery;
mod earlier_time;
mod evidence;
mod json;
mod limits;
pub mod money;
pub mod offer;
pub mod parameters;
mod period;
pub mod proof;
mod range;
pub mod review;
mod sandbox;
mod share;
mod statement;
pub mod templates;
pub mod view;

pub use bill::{Bill, Carry, Line};
pub use call::{Input, LINES_MAX, PARTS_MAX, TEXT_BYTES_MAX};
pub use deferred_period::DeferredPeriod;
pub use delivery::Delivery;
pub use evidence::{Evidence, EvidenceError, ItemBill};
pub use limits::Limits;
pub use period::Period;
pub use pervade_readings::series;
pub use range::{Range, Split};
pub use sandbox::{Failure, LIMITS, Terms};
pub use statement::{PeriodBills, StatementError, in_parallel};
