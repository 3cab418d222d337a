//! What goes wrong.
use alloy_primitives::B256;
use pervade_light::LightError;

/// Why a key did not sign.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// Accounts sign with secp256k1.
    #[error("accounts have secp256k1 keys")]
    NotAnAccounts,
    /// The bytes are no key of this kind.
    #[error("not a key of this kind")]
    Malformed,
    /// What came back is not this key's signature.
    #[error("the signature is not of this key")]
    WrongSignature,
    /// COSE_Sign1 with Ed25519 signs more than 32 bytes.
    #[error("the key signs digests only: COSE_Sign1 with Ed25519 needs `sign_message`")]
    DigestsOnly,
    /// The secure element refused or failed.
    #[error("the key's device: {0}")]
    Device(&'static str),
}

/// Why an answer of a node is not believed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProofError {
    /// A certificate or a change of the validator set does not hold.
    #[error(transparent)]
    Light(#[from] LightError),
    /// Bytes that are not what they should be.
    #[error("{what} is malformed")]
    Malformed {
        /// Kind of object.
        what: &'static str,
    },
    /// The node has no certificate of the block.
    #[error("no certificate of block {number}")]
    NoCertificate {
        /// Number of the block.
        number: u64,
    },
    /// The account is not as the answer says.
    #[error("the account is not as the answer says")]
    Account,
    /// A slot is not as the answer says.
    #[error("slot {slot} is not as the answer says")]
    Slot {
        /// Its key.
        slot: B256,
    },
    /// Other slots than were asked for.
    #[error("{found} slots where {expected} were asked for")]
    Slots {
        /// Asked for.
        expected: usize,
        /// Answered.
        found: usize,
    },
    /// The value is not what the row holds.
    #[error("the row holds another value")]
    Row,
    /// The transaction is not at this place of the block.
    #[error("the transaction is not at this place of the block")]
    Transaction,
    /// The receipt is not that of this place of the block.
    #[error("the receipt is not that of the transaction")]
    Receipt,
    /// The node listed a log that no proved receipt of the requested blocks has.
    #[error("transaction {transaction} has no such log in the requested blocks")]
    Log {
        /// Hash of the transaction that the node named.
        transaction: B256,
    },
    /// The block is not an ancestor of one that is believed.
    #[error("block {number} is not the chain's")]
    Ancestor {
        /// Its number.
        number: u64,
    },
}
