//! Measurements, which reduce a device's readings in a period to the outcome that a payment depends on.
//! `docs/specification/measurements.md` specifies them.
//!
//! ```text
//! public message ──► tally in the state ─────────────────────────────────────────┐
//! private batch ───► tally on each node (Assessor) ──► statements, or arbiter ───┴──► outcome
//! ```
//!
//! A running measurement reads no balance, quota, permission or grant, and calls no contract. A public message is
//! accepted only together with its effect on the tally, at its sender's expense.
mod assessor;
mod confirmation;
mod functions;
mod record;
mod risk;
mod roster;
mod tally;
mod terms;
mod totals;

pub use assessor::Assessor;
pub(super) use functions::call;
pub use functions::progress;
pub(super) use record::{Measurement, check_deadline};
pub use risk::{Risk, risk};
pub use roster::Roster;
pub(super) use tally::Report;
