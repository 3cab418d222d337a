//! Limits on validator sets and their keys. They are consensus rules.

/// The maximum number of validators in a set. It bounds the size and verification cost of a commit certificate.
pub const VALIDATORS_MAX: usize = 128;
/// The maximum total voting power of a set. It ensures that `3 * power` fits in 64 bits.
pub const TOTAL_POWER_MAX: u64 = 1 << 60;
/// The size of a compressed secp256k1 public key, in bytes (SEC 1, 2.3.3).
pub const PUBLIC_KEY_BYTES: usize = 33;
