//! Integration tests of the genesis file and the chain specification.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod forks_and_fees;
mod geth_genesis;
mod malformed;
mod malformed_pervade;
mod network;
mod never_panics;
mod pervade_network;
mod rejection;
