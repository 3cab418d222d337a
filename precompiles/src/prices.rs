//! The gas prices of work that has no EVM instruction. Storage, logs and account access cost the same as in the EVM.
use super::{Frame, PrecompileError};

/// The base gas of every call, successful or not.
///
/// It covers about two microseconds of dispatch and journaling, and is three times a warm account access (EIP-2929).
pub const CALL_GAS: u64 = 300;
/// The gas per word for decoding or encoding ABI data. Each word is copied and checked, so it costs twice as much as in
/// `CALLDATACOPY`.
pub const ABI_WORD_GAS: u64 = 6;
/// The base gas of Keccak-256 (Yellow Paper, G_keccak256).
pub const KECCAK_GAS: u64 = 30;
/// The gas per word of Keccak-256 (Yellow Paper, G_keccak256word).
pub const KECCAK_WORD_GAS: u64 = 6;
/// The gas for verifying a secp256k1 signature, as in the precompile at 0x01.
pub const SECP256K1_GAS: u64 = 3_000;
/// The gas for verifying a P-256 signature, as in the precompile at 0x100 (EIP-7951).
pub const P256_GAS: u64 = 6_900;
/// The gas for verifying an Ed25519 signature.
pub const ED25519_GAS: u64 = 4_000;
/// The gas for decoding a public key, which can require a square root. It is half of the most expensive signature
/// check.
pub const KEY_GAS: u64 = P256_GAS / 2;
/// The base gas for reading a blob. It is one database lookup, like a cold storage slot (EIP-2929).
pub const CONTENT_READ_GAS: u64 = 2_100;
/// The gas per word for reading a blob.
pub const CONTENT_READ_WORD_GAS: u64 = 8;
/// The gas per word for storing a blob. It pays for disk space on every node, but is less than a tenth of a slot's
/// price because the trie does not grow.
pub const CONTENT_WRITE_WORD_GAS: u64 = 2_000;
/// The base gas for a unit conversion. With extreme exponents, a conversion reduces fractions of a thousand bits.
pub const CONVERT_GAS: u64 = 15_000;
/// The gas for a value transfer (Yellow Paper, G_callvalue).
pub const TRANSFER_GAS: u64 = 9_000;
/// The additional gas for a transfer to an account that does not exist (Yellow Paper, G_newaccount).
pub const NEW_ACCOUNT_GAS: u64 = 25_000;
/// The size of an EVM word in bytes.
pub const WORD_BYTES: u64 = 32;

/// Returns the number of words that `bytes` bytes occupy, rounded up.
pub fn words(bytes: usize) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX).div_ceil(WORD_BYTES)
}

impl Frame<'_> {
    /// Charges `gas_per_word` for each word that `bytes` bytes occupy.
    pub fn charge_words(&mut self, bytes: usize, gas_per_word: u64) -> Result<(), PrecompileError> {
        self.charge(words(bytes).saturating_mul(gas_per_word))
    }

    /// Computes a Keccak-256 hash at the price of the KECCAK256 instruction.
    pub fn keccak(&mut self, bytes: &[u8]) -> Result<alloy_primitives::B256, PrecompileError> {
        self.charge(KECCAK_GAS)?;
        self.charge_words(bytes.len(), KECCAK_WORD_GAS)?;
        Ok(alloy_primitives::keccak256(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_round_up() {
        assert_eq!([0, 1, 32, 33].map(words), [0, 1, 1, 2]);
    }
}
