//! Integration tests of the sandbox, bills and the templates.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod arrivals;
mod clauses;
mod consumption;
mod csv;
mod fairness;
mod installations;
mod restarts;
mod sandbox;
mod silence;
mod statements;
mod support;
mod trips;
