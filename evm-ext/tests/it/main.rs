//! Integration tests of block execution.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod blocks;
mod replay;
