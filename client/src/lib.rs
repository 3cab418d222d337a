//! What devices and programs need of a chain, and nothing that only nodes need.
//!
//! ```text
//!  Key ──► Account ── Call, nonce, fees ──► SignedTransaction ──► any node
//!   │  └─► Device ─── payload, sequence ──► Message ────────────► a gateway's broker, or a transaction
//!   │
//!   '── in memory, or behind this trait in a secure element
//!
//!  genesis file, checkpoint ──► LightClient ── certificates ──► a header ── proofs ──► accounts, slots, rows, receipts
//! ```
//!
//! The core speaks to nobody: bytes go in, bytes come out. It needs neither `std` nor a clock, randomness or a file system. With the
//! feature `http`, `Chain` asks nodes for all this; with `blocking`, `blocking::Chain` does so without async.
//! Nodes are not trusted: whatever one answers is a type that gives out its content only when the proof holds.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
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
#[cfg(feature = "http")]
extern crate std;

mod account;
#[cfg(feature = "blocking")]
pub mod blocking;
#[cfg(feature = "http")]
mod chain;
mod cose;
mod device;
mod error;
mod key;
mod light;
#[cfg(feature = "http")]
mod logs;
mod memory_keys;
#[cfg(feature = "http")]
mod node;
#[cfg(feature = "outbox")]
pub mod outbox;
mod proof;
mod receipt;
mod row;

pub use account::{Account, Call, Fees, SignedTransaction};
#[cfg(feature = "http")]
pub use chain::Chain;
pub use device::{Device, SignatureFormat, message_json};
pub use error::{KeyError, ProofError};
pub use key::Key;
pub use light::{CertifiedHeader, HISTORY_ADDRESS, LightClient, ValidatorChange};
#[cfg(feature = "http")]
pub use logs::{LogWatch, ProvedLog};
pub use memory_keys::{Ed25519Key, P256Key, Secp256k1Key};
#[cfg(feature = "http")]
pub use node::{ClientError, HttpNode, Node};
pub use proof::{AccountProof, ProvedAccount, SlotProof};
pub use receipt::{Log, ProvedReceipt, ReceiptProof};
pub use row::{row_slots, verify_row};

// The other half of the language.
pub use pervade_contracts as contracts;
pub use pervade_light::{ValidatorConfig, signing::ChainIdentity};
