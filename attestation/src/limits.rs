//! Input size limits. They determine which inputs are valid, so they are part of consensus.

/// The maximum size of a COSE message, in bytes. It equals the maximum Contract Database value, so that a token can be
/// stored.
pub const TOKEN_BYTES_MAX: usize = 24 * 1024;
/// The maximum number of signatures in a COSE_Sign message. Each one may be verified against every issuer key of a
/// policy.
pub const SIGNATURES_MAX: usize = POLICY_ISSUERS_MAX;
/// The maximum size of a COSE_Key, in bytes. It allows for two coordinates, a key ID and some ignored parameters.
pub const KEY_BYTES_MAX: usize = 512;
/// The maximum size of an attestation policy, in bytes.
pub const POLICY_BYTES_MAX: usize = 8 * 1024;
/// The maximum number of issuers in a policy. Each one may cost a signature verification.
pub const POLICY_ISSUERS_MAX: usize = 16;
/// The maximum number of debug statuses in a policy. Only five are defined.
pub const POLICY_DEBUG_STATUSES_MAX: usize = 5;
/// The maximum number of measurement digests in a policy.
pub const POLICY_MEASUREMENTS_MAX: usize = 128;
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
/// The maximum size of a file block, in bytes.
pub const BLOCK_BYTES_MAX: usize = 32 * 1024;
/// The maximum number of blocks visited to read one range of a file.
pub const BLOCKS_MAX: usize = 1_024;
/// The maximum depth of a file's tree. With the usual 174 links per node, four levels hold a terabyte.
pub const FILE_DEPTH_MAX: usize = 8;

/// The maximum size of a CAR header, in bytes.
pub const CAR_HEADER_BYTES_MAX: usize = 32 * 1024;
/// The maximum size of a CAR section, in bytes: the largest block that IPFS nodes exchange, plus its CID.
pub const CAR_SECTION_BYTES_MAX: usize = 2 * 1024 * 1024 + CONTENT_ID_BYTES_MAX;

const _: () = {
    assert!(KEY_BYTES_MAX * POLICY_ISSUERS_MAX <= POLICY_BYTES_MAX);
    assert!(POLICY_BYTES_MAX <= TOKEN_BYTES_MAX);
    assert!(NONCE_BYTES_MIN <= 32 && 32 <= NONCE_BYTES_MAX, "a 32-byte digest must be a valid nonce");
    assert!(BLOCK_BYTES_MAX <= CAR_SECTION_BYTES_MAX);
};
