//! Integration tests of the Rust SDK.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod forged;
mod messages;
#[cfg(feature = "outbox")]
mod outbox;
