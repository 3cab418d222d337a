//! The remote signer (`pervade signer`), which keeps a validator's key in a separate process, and the node's client for
//! it.
//!
//! ```text
//!   node: consensus ─► sync WAL ─► client ══ Unix socket or mutual TLS ══► service ─► key ─► sync sign state
//!                                    ▲                                                             │
//!                                    └────────────────────────── signature ◄───────────────────────┘
//! ```
//!
//! The signer does not trust the node, and parses the bytes to be signed itself. [`pervade_consensus::ProtectedSigner`]
//! describes its slashing protection, and `docs/decisions/consensus.md` explains the design.
mod address;
mod client;
mod joining;
mod key;
mod listener;
mod pkcs11;
mod protocol;
mod service;
mod tls;

pub use address::SignerAddress;
pub use client::{SignerClient, SignerSettings};
pub use key::SigningKey;
pub use listener::SignerListener;
pub use pkcs11::{Pkcs11Key, Pkcs11Settings};
pub use service::{SignStateDirectory, SignerService};
pub use tls::TlsFiles;
