//! The EIP-712 structs that devices and gateways sign. Their domain is the Things precompile of a chain.
use crate::{IThings, addresses::THINGS_ADDRESS};
use alloy_primitives::B256;
use alloy_sol_types::{Eip712Domain, SolStruct, eip712_domain};

#[allow(missing_docs)]
mod structs {
    alloy_sol_types::sol! {
        /// Signed with a thing's key to allow `owner` to register the thing.
        struct Register { string id; address owner; }
        /// Signed with the last key of a retired thing to allow another owner to register it as the given generation.
        struct Takeover { string id; address owner; uint64 generation; }
        /// A message that a device publishes.
        struct DeviceMessage {
            bytes32 thing;
            uint64 generation;
            uint64 sequence;
            uint64 observedAtMs;
            bytes32 mappingId;
            bytes32 payloadHash;
        }
        /// The response of a gateway or device to a request.
        struct ThingResponse { uint256 requestId; uint32 attempt; uint16 code; bytes32 resultHash; uint64 observedAtMs; }
        /// Signed by a gateway that holds a request while the device is offline.
        struct Custody { uint256 requestId; }
        /// The struct whose digest is the nonce of the attestation token for a Contract Database fetch.
        struct Fetch { uint256 requestId; }

        /// A signed [`ThingResponse`]. The proof of a report is `abi.encode(address relayer, SignedResponse[]
        /// responses)`.
        #[derive(Debug)]
        struct SignedResponse {
            uint32 attempt;
            uint16 code;
            /// The signed result for `Median` aggregation, and otherwise empty. It is `abi.encode(int256 number, int8
            /// exponent)`, or one encoded numeric observation if the request has a mapping.
            bytes result;
            /// The keccak256 hash of the signed result.
            bytes32 resultHash;
            uint64 observedAtMs;
            bytes signature;
        }
    }
}
pub use structs::{Custody, DeviceMessage, Fetch, Register, SignedResponse, Takeover, ThingResponse};

impl DeviceMessage {
    /// Returns the struct that the given generation of a thing signs for `message`.
    pub fn of(message: &IThings::Message, generation: u64, payload_hash: B256) -> Self {
        Self {
            thing: message.thing,
            generation,
            sequence: message.sequence,
            observedAtMs: message.observedAtMs,
            mappingId: message.mappingId,
            payloadHash: payload_hash,
        }
    }
}

/// Returns the EIP-712 domain of a chain.
pub fn domain(chain_id: u64) -> Eip712Domain {
    eip712_domain! {
        name: "Pervade",
        version: "1",
        chain_id: chain_id,
        verifying_contract: THINGS_ADDRESS,
    }
}

/// Returns the EIP-712 digest of a struct on a chain.
pub fn digest<S: SolStruct>(signed: &S, chain_id: u64) -> B256 {
    signed.eip712_signing_hash(&domain(chain_id))
}
