//! Integration tests of the ABI and the signed structs.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod functions;
