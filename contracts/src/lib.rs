//! The public interface of the four precompiles, shared by the node, gateways, SDKs and firmware.
//!
//! ```text
//!  I….sol ──► abi         calls, events and errors
//!             errors      English messages for revert data
//!             addresses   the addresses of the precompiles
//!             columns     the row format of the Contract Database
//!             fleet       Thing Descriptions derived from a Thing Model
//!             limits      limits on arguments
//!             signed      the EIP-712 structs that devices and gateways sign
//!             requests    request status and trust levels, decoded from logs
//! ```
//!
//! The crate is `no_std` and performs no I/O. The implementation of the precompiles is in `pervade-precompiles`.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![no_std]
#![deny(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::arithmetic_side_effects)]
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::arithmetic_side_effects))]

extern crate alloc;

pub mod addresses;
mod columns;
mod errors;
pub mod fleet;
pub mod limits;
mod requests;
mod signed;
mod triggers;

pub use abi::{IContractDatabase, IGovernance, IPrecompile, ISemantics, IThings};
pub use columns::{Column, ColumnIndex, ColumnKind, ColumnValue, ColumnsError};
pub use errors::explain_revert;
pub use requests::{RequestEvent, request_event, trust_level_of};
pub use signed::{Custody, DeviceMessage, Fetch, Register, SignedResponse, Takeover, ThingResponse, digest, domain};

/// The `mappingId` of a death certificate, which is a message that marks its thing as offline.
pub const OFFLINE_MAPPING: alloy_primitives::B256 = alloy_primitives::B256::with_last_byte(1);

#[allow(missing_docs)]
mod abi {
    include!(concat!(env!("OUT_DIR"), "/interfaces.rs"));
}
