//! The public interface of the four precompiles, shared by the node, gateways, SDKs and firmware.
//!
//! ```text
//!  I….sol ──► abi         calls, events and errors
//!             errors      English messages for revert data
//!             addresses   the addresses of the precompiles
//!             agreements  the hashes, the annex and the deposits of agreements
//!             batch       the encoding of batches of messages
//!             columns     the row format of the Contract Database
//!             corrections the ranges of readings that owners have marked as invalid
//!             counts      the slots that count the readings of a public device
//!             fleet       Thing Descriptions derived from a Thing Model
//!             limits      the limits that no protocol version changes
//!             private     the hashes and proofs of private streams
//!             sequence    the numbers of signed messages
//!             signed      the EIP-712 structs that devices and gateways sign
//!             signers     the keys and sequence numbers of signed messages, decoded from logs
//!             requests    request status, decoded from logs
//!             observed    observations, decoded from logs
//! ```
//!
//! The crate is `no_std` and performs no I/O. The implementation of the precompiles is in `pervade-precompiles`.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![no_std]
#![deny(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::arithmetic_side_effects)]
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::arithmetic_side_effects))]

extern crate alloc;

pub mod addresses;
pub mod agreements;
pub mod batch;
mod columns;
pub mod corrections;
pub mod counts;
mod errors;
pub mod fleet;
pub mod limits;
mod model;
mod observed;
pub mod private;
mod requests;
pub mod sequence;
mod signed;
pub mod signers;
mod triggers;

pub use abi::{
    IAgreements, IContractDatabase, IFleetCommands, IGovernance, IPrecompile, IPrivateStreams, ISemantics, ISettlement,
    IThings,
};
pub use columns::{Column, ColumnIndex, ColumnKind, ColumnValue, ColumnsError};
pub use errors::explain_revert;
pub use model::ModelDocument;
pub use pervade_rules::{GasPrices, ProtocolVersion, Rules};
pub use requests::{RequestEvent, request_event};
pub use signed::{
    BatchConfirmation, Custody, DeviceMessage, DeviceResponse, Fetch, JoinMember, Register, RequestContent,
    SignedResponse, SigningDomain, StreamMessage, ThingResponse, digest, digest_with,
};
pub use signers::key_hash;

/// The `mappingId` of a death certificate, which is a message that marks its thing as offline.
pub const OFFLINE_MAPPING: alloy_primitives::B256 = alloy_primitives::B256::with_last_byte(1);

/// The bit of `IThings.setOptions` that asks gateways and validators not to delay a thing's messages.
pub const OPTION_URGENT: u8 = 1;
/// The bit of `IThings.setOptions` with which a fleet stores no latest values for contracts.
pub const OPTION_NO_LATEST: u8 = 2;

/// Returns the 32-byte on-chain identifier that a thing or fleet gets when `owner` registers it.
///
/// A transfer does not change the identifier, and the instances of a fleet have [their own rule](fleet::instance_name).
/// `IThings.resolve` finds the identifier of any thing from its current owner and its ID.
pub fn thing_name(owner: alloy_primitives::Address, id: &str) -> alloy_primitives::B256 {
    alloy_primitives::keccak256(alloy_sol_types::SolValue::abi_encode_params(&(owner, id)))
}

#[allow(missing_docs, clippy::too_many_arguments)]
mod abi {
    include!(concat!(env!("OUT_DIR"), "/interfaces.rs"));
}
