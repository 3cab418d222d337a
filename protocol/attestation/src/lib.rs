//! Verifies the authenticity of off-chain data: device keys, COSE signatures, attestation tokens and content
//! identifiers.
//!
//! ```text
//!  PublicKey ◄── raw key bytes, COSE_Key                     secp256k1, P-256 and Ed25519 signatures
//!      ▲
//!      │ verify
//!  Sign1, Sign ◄ COSE_Sign1, COSE_Sign (RFC 9052)            protected algorithms, no unknown critical headers
//!      ▲      ◄─ verify_signed, verify_quorum                signed by any key, or by more than two thirds of the keys
//!      │ payload
//!  Claims ◄───── Entity Attestation Token (RFC 9711)         checked by a Policy: issuer, nonce, age, debug, measurements
//!
//!  ContentId ──► read_file / verify_file ◄── blocks          raw and dag-pb UnixFS; only the blocks that cover the range
//!                                    ▲
//!                    CarReader ──────┘                       CARv1 and CARv2
//! ```
//!
//! # Invariants
//!
//! - All functions are pure. They use no clock, randomness, I/O or state, so every node computes the same result.
//!   A caller's [`SignatureCache`] only saves time.
//! - Work is charged to a [`Meter`] before it is performed, and the meter can abort it. [`CountingMeter`] only counts.
//! - No input causes a panic, and every input-dependent size is bounded in [`limits`].
//! - ECDSA signatures over COSE messages may have a low or high `s`, as the RFCs allow. secp256k1 signatures over this
//!   chain's own digests must have a low `s`, as in Ethereum.
//! - Ed25519 verification is cofactorless and rejects small-order and non-canonical keys (`verify_strict` in
//!   ed25519-dalek).
//!
//! # Non-goals
//!
//! This crate does not set gas prices, decide who may use a key, or fetch data. It does not support IPNS names, X.509,
//! COSE encryption or COSE MACs.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![deny(
    clippy::float_arithmetic,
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

mod cache;
mod car;
mod cbor;
mod claims;
mod content_id;
mod cose;
mod dag_pb;
mod error;
mod excerpt;
mod file;
mod headers;
mod key;
pub mod limits;
mod policy;
mod signature;
mod signers;
#[cfg(test)]
mod tests;
mod work;

pub use cache::SignatureCache;
pub use car::{CarBlock, CarReader, CarVersion};
pub use claims::{Claims, DebugStatus};
pub use content_id::{Codec, ContentId, HashFunction};
pub use cose::{Sign, Sign1};
pub use dag_pb::{DagPbLink, DagPbNode, UnixFsKind};
pub use error::AttestationError;
pub use excerpt::{Excerpt, Midstate};
pub use file::{AssumedRange, ShortProof, read_file, shorten_proof, verify_excerpts, verify_file};
pub use key::{KeyType, PublicKey};
pub use pervade_rules::{AttestationLimits, Features};
pub use policy::{DebugPolicy, Policy};
pub use signature::Algorithm;
pub use signers::{SignedPayload, Validity, verify_quorum, verify_signed};
pub use work::{CountingMeter, Exhausted, Meter, Work};
