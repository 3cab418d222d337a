//! The four precompiles as callers see them: one language for the chain, gateways and devices.
//!
//! ```text
//!  I….sol ──► abi         calls, events and errors
//!             addresses   where the precompiles are
//!             columns     what rows of the Contract Database hold
//!             fleet       how a Thing Model becomes the descriptions of its instances
//!             limits      what they take
//!             signed      what things and gateways sign (EIP-712)
//!             requests    what logs say of requests
//! ```
//!
//! No I/O, no `std`, nothing of how the precompiles work.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![no_std]
#![deny(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::arithmetic_side_effects)]
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::arithmetic_side_effects))]

extern crate alloc;

pub mod addresses;
mod columns;
pub mod fleet;
pub mod limits;
mod requests;
mod signed;

pub use abi::{IContractDatabase, IGovernance, ISemantics, IThings};
pub use columns::{Column, ColumnIndex, ColumnKind, ColumnValue, ColumnsError};
pub use requests::{RequestEvent, request_event, voucher_of};
pub use signed::{Answer, Custody, DeviceMessage, Fetch, Register, SignedAnswer, Takeover, digest, domain};

/// The `mappingId` of a message which says that its thing has gone offline.
pub const OFFLINE_MAPPING: alloy_primitives::B256 = alloy_primitives::B256::with_last_byte(1);

#[allow(missing_docs)]
mod abi {
    include!(concat!(env!("OUT_DIR"), "/interfaces.rs"));
}
