//! Integration tests of the precompiles. They run on revm through the test harness of `pervade-evm-ext`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod agreements;
mod database;
mod frame;
mod governance;
mod members;
mod readings;
mod semantics;
mod terms_model;
mod things;
mod trigger_model;
