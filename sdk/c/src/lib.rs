//! The core of [`pervade_client`] as a static library for C firmware. `include/pervade.h` documents the API.
//!
//! ```text
//! firmware in C ──► ffi ──► signing, verify ──► pervade-client (no_std)
//!                    │          │
//!     malloc, free ◄─┘          '──► the key's callback: a secure element, or a secret in memory
//! ```
//!
//! The library does not use a clock or the network, and the caller owns all state. Only `ffi` contains `unsafe` code.
#![no_std]

extern crate alloc;

#[allow(unsafe_code)]
mod ffi;
mod signing;
mod verify;

use pervade_client::{KeyError, ProofError};

/// The result of a call (`pervade_status`). It is an `int32_t`, because the size of a C enum depends on the compiler.
#[repr(i32)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// The call succeeded.
    Ok = 0,
    /// The output buffer is too small. Its `length` is the required size.
    BufferTooSmall = 1,
    /// An argument is invalid.
    Malformed = 2,
    /// The key failed to sign, or its signature does not match its public key.
    SigningFailed = 3,
    /// The node's response failed verification.
    InvalidProof = 4,
    /// The header commits to a different validator set than the client's.
    ValidatorsChanged = 5,
    /// The row is proved to be absent.
    RowNotFound = 6,
}

impl From<KeyError> for Status {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Malformed | KeyError::NotSecp256k1 => Self::Malformed,
            _ => Self::SigningFailed,
        }
    }
}

impl From<ProofError> for Status {
    fn from(error: ProofError) -> Self {
        match error {
            ProofError::Malformed { .. } => Self::Malformed,
            _ => Self::InvalidProof,
        }
    }
}
