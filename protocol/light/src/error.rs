//! The error type of this crate.
use alloy_primitives::{Address, B256};

/// A verification failure.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LightError {
    /// The validator set is invalid.
    #[error("invalid validator set: {reason}")]
    ValidatorSet {
        /// The check that failed.
        reason: &'static str,
    },
    /// A validator's public key is not a point on the curve.
    #[error("validator {account}: the public key is not a compressed secp256k1 point")]
    PublicKey {
        /// The account of the validator.
        account: Address,
    },
    /// The input could not be decoded.
    #[error("malformed {what}: {reason}")]
    Malformed {
        /// The kind of object being decoded.
        what: &'static str,
        /// The cause of the failure.
        reason: &'static str,
    },
    /// The certificate is for another block or height.
    #[error("certificate is for another block: height {height}, hash {block_hash}")]
    CertificateMismatch {
        /// The height in the certificate.
        height: u64,
        /// The block hash in the certificate.
        block_hash: B256,
    },
    /// A signer of the certificate is not in the validator set.
    #[error("certificate of height {height}: {address} is not in the validator set")]
    CertificateSigner {
        /// The height of the certificate.
        height: u64,
        /// The consensus address of the signer.
        address: Address,
    },
    /// The signers of the certificate are not in strictly ascending order.
    #[error("certificate of height {height}: signers are not in strictly ascending order at {address}")]
    CertificateOrder {
        /// The height of the certificate.
        height: u64,
        /// The first address that is out of order.
        address: Address,
    },
    /// A signature in the certificate is invalid.
    #[error("certificate of height {height}: invalid signature from {address}")]
    CertificateSignature {
        /// The height of the certificate.
        height: u64,
        /// The consensus address of the claimed signer.
        address: Address,
    },
    /// The signers do not have more than two thirds of the voting power.
    #[error("certificate of height {height}: power {signed} of {total} is not more than two thirds")]
    CertificatePower {
        /// The height of the certificate.
        height: u64,
        /// The voting power of the signers.
        signed: u64,
        /// The total voting power of the set.
        total: u64,
    },
    /// The certificate has no signatures, like those of the blocks of a recovery from a lost quorum.
    #[error(
        "block {height} has no signatures; if the members have recovered from a lost quorum, ask them for a new checkpoint"
    )]
    Unsigned {
        /// The height of the certificate.
        height: u64,
    },
    /// A header does not follow from the trusted state.
    #[error("header {height}: {reason}")]
    LightStep {
        /// The height of the header.
        height: u64,
        /// The check that failed.
        reason: &'static str,
    },
}
