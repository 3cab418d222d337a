//! The Rust SDK for Pervade. It signs transactions and device messages, sends them to a node, and verifies chain state
//! without trusting that node.
//!
//! ```text
//!  Key ──► Account ── Call, nonce, fees ──► SignedTransaction ──► any node
//!   │  └─► Device ─── payload, sequence ──► Message ────────────► a gateway's broker, or a transaction
//!   │
//!   '── in memory, or in a secure element
//!
//!  genesis or checkpoint ──► LightClient ── certificates ──► header ── proofs ──► accounts, slots, rows, receipts
//! ```
//!
//! Start with [`Device`] to sign readings, [`Account`] to sign transactions and [`LightClient`] to verify blocks.
//! Complete programs are in `examples/rust`.
//!
//! # Features
//!
//! | Feature | Adds |
//! |---|---|
//! | `serde` | Deserialization of JSON-RPC responses. |
//! | `http` | `HttpRpcClient`, `TransactionSender`, `AgreementClient`, and `ChainClient`, which verifies what it reads. |
//! | `blocking` | `blocking::ChainClient`, for programs without an async runtime. |
//! | `outbox` | `outbox::Outbox`, an on-disk queue that retries until its entries are on chain. |
//!
//! # Invariants
//!
//! - Without features, the crate is `no_std` and performs no I/O. It needs no clock, randomness or file system.
//! - The `Proved*` types are returned only after their proofs have been verified.
//!
//! # Non-goals
//!
//! The SDK does not execute blocks, generate keys or connect to brokers.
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
#[cfg(feature = "http")]
mod agreements;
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
#[cfg(feature = "outbox")]
pub mod outbox;
mod pricing;
mod proof;
mod receipt;
mod resend;
mod row;
#[cfg(feature = "http")]
pub mod rpc;
#[cfg(feature = "http")]
mod sender;

pub use account::{Account, Call, Fees, SignedTransaction};
#[cfg(feature = "http")]
pub use agreements::{AgreementClient, AgreementStepError};
#[cfg(feature = "http")]
pub use chain::ChainClient;
pub use device::{Device, DeviceRequest, MessageNumber, SignatureFormat, message_json};
pub use error::{KeyError, ProofError};
pub use key::Key;
pub use light::{HISTORY_ADDRESS, LightClient};
#[cfg(feature = "http")]
pub use logs::{LogWatch, ProvedLog};
pub use memory_keys::{Ed25519Key, P256Key, Secp256k1Key};
pub use pricing::PricingPolicy;
pub use proof::{AccountProof, ProvedAccount, SlotProof};
pub use receipt::{Log, ProvedReceipt, verify_receipt};
pub use resend::{Numbering, ResendBuffer};
pub use row::{TableName, row_slots, verify_row};
#[cfg(feature = "http")]
pub use rpc::{ClientError, HttpRpcClient, RpcClient};
#[cfg(feature = "http")]
pub use sender::TransactionSender;

// Re-exported so that callers do not need to depend on these crates directly.
pub use pervade_contracts::{self as contracts, SigningDomain};
pub use pervade_light::{PROTOCOL_VERSION, ValidatorConfig, protocol_version, signing::ChainIdentity};
pub use pervade_rpc_types::{self as rpc_types, CertifiedHeader, ReceiptProof, ValidatorChange};
