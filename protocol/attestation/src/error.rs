//! The crate's error type.
use crate::Exhausted;

/// An error from parsing or verifying a key, signature, token or content-addressed file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AttestationError {
    /// The input exceeds one of the [`crate::limits`].
    #[error("too many {what}: found {found}, the limit is {max}")]
    Limit {
        /// The quantity that is limited.
        what: &'static str,
        /// The actual amount.
        found: usize,
        /// The maximum amount.
        max: usize,
    },
    /// The input is not exactly one well-formed CBOR item within the depth limit.
    #[error("{what} is not a single well-formed CBOR item within the depth limit")]
    Cbor {
        /// The name of the structure that was being decoded.
        what: &'static str,
    },
    /// A public key is malformed or unsupported.
    #[error("invalid public key: {reason}")]
    Key {
        /// A description of the problem.
        reason: &'static str,
    },
    /// The input is not a valid COSE_Sign1 or COSE_Sign message.
    #[error("invalid COSE message: {reason}")]
    Message {
        /// A description of the problem.
        reason: &'static str,
    },
    /// The algorithm is not in the protected header.
    #[error("invalid COSE message: the algorithm must be in the protected header")]
    AlgorithmNotProtected,
    /// The algorithm is not ES256, ES256K or EdDSA over edwards25519.
    #[error("unsupported COSE algorithm {label:?}; use ES256, ES256K or EdDSA")]
    UnsupportedAlgorithm {
        /// The algorithm's number in the IANA registry, or `None` if the label is a string.
        label: Option<i64>,
    },
    /// The message has a detached payload.
    #[error("detached COSE payloads are not supported")]
    DetachedPayload,
    /// The signature is not valid for the key and message.
    #[error("invalid signature for this key and message")]
    Signature,
    /// A claim has the wrong type or is out of range.
    #[error("invalid claim {label}: {reason}")]
    Claim {
        /// The claim's label in the IANA CWT Claims registry.
        label: i64,
        /// A description of the problem.
        reason: &'static str,
    },
    /// The claims set is not a map with unique labels.
    #[error("the claims set must be a map with unique integer or string labels")]
    Claims,
    /// The policy is malformed.
    #[error("invalid policy entry {entry}: {reason}")]
    Policy {
        /// The key of the invalid entry, or 0 if the map itself is invalid.
        entry: i64,
        /// A description of the problem.
        reason: &'static str,
    },
    /// None of the policy's issuers signed the token.
    #[error("the token is not signed by any of the policy's issuers")]
    Issuer,
    /// The token does not contain the expected nonce.
    #[error("the token does not contain the expected nonce")]
    Nonce,
    /// The token is too old, has expired, is not yet valid, or lacks a required issue time.
    #[error("invalid token time: {reason}")]
    Age {
        /// A description of the problem.
        reason: &'static str,
    },
    /// The debug status is missing or not accepted.
    #[error("the debug status is missing or not accepted")]
    DebugStatus,
    /// A measurement is missing or not accepted.
    #[error("a measurement is missing or not accepted")]
    Measurement,
    /// The input is not a valid CID.
    #[error("invalid content identifier: {reason}")]
    ContentId {
        /// A description of the problem.
        reason: &'static str,
    },
    /// The hash function is not SHA2-256, BLAKE3, Keccak-256 or identity.
    #[error("hash function {code:#x} is not supported")]
    UnsupportedHash {
        /// The hash function's code in the multicodec table.
        code: u64,
    },
    /// A block of a file uses a codec other than raw or dag-pb.
    #[error("codec {code:#x} is not supported for files; use raw or dag-pb")]
    UnsupportedCodec {
        /// The codec's code in the multicodec table.
        code: u64,
    },
    /// A block does not hash to its CID.
    #[error("a block does not hash to its identifier")]
    BlockMismatch,
    /// A block that is needed to read the range is missing.
    #[error("a block required for the range is missing")]
    BlockMissing,
    /// The proof contains blocks that are not needed to read the range.
    #[error("the proof contains unused blocks")]
    BlocksLeft,
    /// A block is not valid dag-pb.
    #[error("invalid dag-pb node: {reason}")]
    DagPb {
        /// A description of the problem.
        reason: &'static str,
    },
    /// A node is not a file, or is inconsistent with itself or its parent.
    #[error("invalid UnixFS file: {reason}")]
    UnixFs {
        /// A description of the problem.
        reason: &'static str,
    },
    /// The requested range extends past the end of the file.
    #[error("the range extends past the end of the file ({size_bytes} bytes)")]
    Range {
        /// The file size in bytes.
        size_bytes: u64,
    },
    /// The input is not a valid CAR.
    #[error("invalid CAR: {reason}")]
    Car {
        /// A description of the problem.
        reason: &'static str,
    },
    /// The meter ran out of budget. This does not imply that the input is invalid.
    #[error(transparent)]
    Exhausted(#[from] Exhausted),
}

/// Returns [`AttestationError::Limit`] if `found` exceeds `max`.
pub(crate) fn limit(what: &'static str, found: usize, max: usize) -> Result<(), AttestationError> {
    if found > max { Err(AttestationError::Limit { what, found, max }) } else { Ok(()) }
}
