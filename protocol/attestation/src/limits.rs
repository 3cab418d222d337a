//! The input size limits that are the same in every protocol version.
//! The others come from [`Meter::limits`](crate::Meter::limits).
use pervade_rules::Rules;

/// The maximum number of signatures in a COSE_Sign message. Each one may be verified against every issuer key of a
/// policy.
pub const SIGNATURES_MAX: usize = Rules::V3.attestation.policy_issuers_max;
/// The maximum size of a COSE_Key, in bytes. It allows for two coordinates, a key ID and some ignored parameters.
pub const KEY_BYTES_MAX: usize = 512;
/// The maximum number of debug statuses in a policy. Only five are defined.
pub const POLICY_DEBUG_STATUSES_MAX: usize = 5;
/// The maximum number of measurements in a token. Each one is compared with every digest of the policy.
pub const TOKEN_MEASUREMENTS_MAX: usize = 64;
/// The maximum number of nonces in a token. RFC 9711 allows more than one.
pub const TOKEN_NONCES_MAX: usize = 8;
/// The minimum length of a nonce, in bytes (RFC 9711, 4.1).
pub const NONCE_BYTES_MIN: usize = 8;
/// The maximum length of a nonce, in bytes (RFC 9711, 4.1).
pub const NONCE_BYTES_MAX: usize = 64;
/// The maximum length of a measurement digest, in bytes. It fits SHA-512.
pub const DIGEST_BYTES_MAX: usize = 64;
/// The maximum nesting depth of CBOR arrays, maps and tags. It bounds stack usage. Typical tokens need about six
/// levels.
pub const CBOR_DEPTH_MAX: usize = 16;
/// The maximum number of seconds by which a token's time may be ahead of the block timestamp, to tolerate clock skew.
pub const TOKEN_AHEAD_S_MAX: u64 = 30;

/// The maximum length of a binary or textual CID, in bytes. It fits a version, a codec and a 64-byte digest in the
/// longest text encoding.
pub const CONTENT_ID_BYTES_MAX: usize = 160;

/// The size in bytes of the segments in which a large block is proven. One costs a transaction about 2.6 million gas.
pub const SEGMENT_BYTES: usize = 64 * 1024;

/// The maximum size of a CAR header, in bytes.
pub const CAR_HEADER_BYTES_MAX: usize = 32 * 1024;
/// The maximum size of a CAR section, in bytes: the largest block that IPFS nodes exchange, plus its CID.
pub const CAR_SECTION_BYTES_MAX: usize = 2 * 1024 * 1024 + CONTENT_ID_BYTES_MAX;

const _: () = {
    assert!(KEY_BYTES_MAX * Rules::V3.attestation.policy_issuers_max <= Rules::V3.attestation.policy_bytes_max);
    assert!(Rules::V3.attestation.policy_bytes_max <= Rules::V3.attestation.token_bytes_max);
    assert!(NONCE_BYTES_MIN <= 32 && 32 <= NONCE_BYTES_MAX, "a 32-byte digest must be a valid nonce");
    assert!(Rules::LATEST.attestation.block_bytes_max <= CAR_SECTION_BYTES_MAX);
};
