//! Light client verification: proves that a block is final without trusting any node.
//!
//! ```text
//!  genesis file, checkpoint ──► LightState ── LightStep ──► LightState ── ... ──► a final header
//!                                 │               │
//!                                 │ ValidatorSet  │ CommitCertificate: signed by more than two thirds
//!                                 └───────────────┘ extraData: hash of the next block's validator set
//! ```
//!
//! Full nodes use the same code to verify the certificates that they receive from peers. The crate is `no_std`,
//! performs no I/O and does not read the time.
//!
//! It does not interpret block contents or take part in voting. The consensus protocol is in `pervade-consensus`.
#![no_std]
#![deny(
    clippy::arithmetic_side_effects,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing
)]
#![cfg_attr(
    test,
    allow(
        clippy::arithmetic_side_effects,
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing
    )
)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod certificate;
mod curve;
mod error;
pub mod limits;
mod members;
pub mod signing;
#[cfg(test)]
mod tests;
mod validators;
mod version;
mod walk;

pub use certificate::{CERTIFICATE_BYTES_MAX, CommitCertificate, CommitSignature};
pub use curve::{Secp256k1Verifier, consensus_address};
pub use error::LightError;
pub use members::{ValidatorConfig, decode_validator_set, encode_validator_set, validator_set_hash};
pub use validators::{Validator, ValidatorSet};
pub use version::{PROTOCOL_VERSION, protocol_version};
pub use walk::{LightState, LightStep};
