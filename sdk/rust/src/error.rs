//! The errors of signing and of verification.
use alloy_primitives::B256;
use pervade_light::LightError;

/// An error from creating a key or signing with it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The key cannot control an account, because it is not on secp256k1.
    #[error("an account requires a secp256k1 key")]
    NotSecp256k1,
    /// The bytes are not a valid key of this type.
    #[error("invalid key for this key type")]
    Malformed,
    /// The signature that the key returned does not match its public key.
    #[error("the signature does not match the public key")]
    WrongSignature,
    /// The key can only sign digests, but COSE_Sign1 with Ed25519 signs more than 32 bytes.
    #[error("the key can only sign digests; implement `sign_message` to use COSE_Sign1 with Ed25519")]
    DigestsOnly,
    /// The secure element failed or rejected the operation.
    #[error("secure element error: {0}")]
    Device(&'static str),
}

/// The reason that a node's response failed verification.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProofError {
    /// A commit certificate or a validator set change is invalid.
    #[error(transparent)]
    Light(#[from] LightError),
    /// A part of the response could not be decoded or is inconsistent.
    #[error("{what} is malformed")]
    Malformed {
        /// The name of the malformed part.
        what: &'static str,
    },
    /// The node has no commit certificate for the block.
    #[error("the node has no commit certificate for block {number}")]
    NoCertificate {
        /// The block number.
        number: u64,
    },
    /// The account proof is invalid.
    #[error("invalid account proof")]
    Account,
    /// A storage proof is invalid.
    #[error("invalid storage proof for slot {slot}")]
    Slot {
        /// The storage slot.
        slot: B256,
    },
    /// The response has the wrong number of storage slots.
    #[error("expected {expected} storage slots, found {found}")]
    Slots {
        /// The number of slots that were requested.
        expected: usize,
        /// The number of slots in the response.
        found: usize,
    },
    /// The value does not match the row's verified slots.
    #[error("the value does not match the row's proof")]
    Row,
    /// The transaction is not at the given index of the block.
    #[error("invalid transaction proof")]
    Transaction,
    /// The receipt is not at the given index of the block.
    #[error("invalid receipt proof")]
    Receipt,
    /// The node listed a log that is not in any verified receipt of the requested blocks.
    #[error("transaction {transaction} has no matching log in the requested blocks")]
    Log {
        /// The hash of the transaction that the node listed.
        transaction: B256,
    },
    /// The block could not be verified as an ancestor of a verified block.
    #[error("cannot verify that block {number} belongs to the chain")]
    Ancestor {
        /// The block number.
        number: u64,
    },
}
