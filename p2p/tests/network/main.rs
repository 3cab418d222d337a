//! Integration tests with honest and malicious peers on the loopback interface.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod admission;
mod hostile;
mod loopback;
mod node;
mod raw_peer;
