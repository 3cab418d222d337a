//! [`GasMeter`]: charges gas for the verification work of `pervade-attestation`.
use super::{Frame, PrecompileError, prices};
use pervade_attestation::{AttestationError, Exhausted, KeyType, Meter, Work};

/// The base gas of a hash, as for SHA-256 (Yellow Paper, precompile 0x02).
const HASH_GAS: u64 = 60;
/// The gas per hashed word for any hash function. It is 1.5 times the price of SHA-256, because Keccak-256 is slower.
const HASH_WORD_GAS: u64 = 18;
/// The base gas for decoding CBOR or Protocol Buffers. It also covers the part of a short token's signature check that
/// exceeds the EVM's price for a signature.
const DECODE_GAS: u64 = 2_500;
/// The gas per word for decoding CBOR or Protocol Buffers. A word can hold 32 items, each of which becomes a value in
/// memory.
const DECODE_WORD_GAS: u64 = 160;

/// A meter that charges work to a frame.
pub struct GasMeter<'f, 'a>(pub &'f mut Frame<'a>);

impl Meter for GasMeter<'_, '_> {
    fn spend(&mut self, work: Work) -> Result<(), Exhausted> {
        let gas = match work {
            Work::Hash { bytes } => HASH_GAS.saturating_add(prices::words(bytes).saturating_mul(HASH_WORD_GAS)),
            Work::Decode { bytes } => DECODE_GAS.saturating_add(prices::words(bytes).saturating_mul(DECODE_WORD_GAS)),
            Work::Key => prices::KEY_GAS,
            Work::Signature(KeyType::Secp256k1) => prices::SECP256K1_GAS,
            Work::Signature(KeyType::P256) => prices::P256_GAS,
            Work::Signature(KeyType::Ed25519) => prices::ED25519_GAS,
        };
        self.0.charge(gas).map_err(|_| Exhausted)
    }
}

/// Converts a failed verification to `None`.
///
/// # Errors
/// Returns an error if the verification ran out of gas.
pub fn verified<T>(checked: Result<T, AttestationError>) -> Result<Option<T>, PrecompileError> {
    match checked {
        Ok(value) => Ok(Some(value)),
        Err(AttestationError::Exhausted(_)) => Err(PrecompileError::OutOfGas),
        Err(_) => Ok(None),
    }
}
