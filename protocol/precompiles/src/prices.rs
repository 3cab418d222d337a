//! Charges for work that is priced per word. The prices are in [`Frame::rules`].
use super::{Frame, PrecompileError};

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

    /// Computes a Keccak-256 hash and charges for it.
    pub fn keccak(&mut self, bytes: &[u8]) -> Result<alloy_primitives::B256, PrecompileError> {
        self.charge(self.rules().gas.keccak)?;
        self.charge_words(bytes.len(), self.rules().gas.keccak_word)?;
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
