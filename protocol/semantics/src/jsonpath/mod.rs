//! JSONPath (RFC 9535). The whole grammar is validated, but only singular queries and single-equality filters are
//! executed.
//!
//! A singular query consists of names and indices and selects at most one value. Validating the full grammar lets an
//! error message distinguish an invalid query from a valid one that mappings do not support.
mod cursor;
mod filter;
mod query;

pub use query::{Path, PathStep, Query};
