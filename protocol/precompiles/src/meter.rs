//! [`GasMeter`]: charges gas for the verification work of `pervade-attestation`.
use super::{Frame, PrecompileError, prices};
use pervade_attestation::{
    AttestationError, AttestationLimits, Exhausted, Features, KeyType, Meter, SignatureCache, Work,
};
use pervade_contracts::GasPrices;

/// A meter that charges work to a frame.
pub struct GasMeter<'f, 'a>(pub &'f mut Frame<'a>);

impl Meter for GasMeter<'_, '_> {
    fn spend(&mut self, work: Work) -> Result<(), Exhausted> {
        let price = price_of(&self.0.rules().gas, work);
        self.0.charge(price).map_err(|_| Exhausted)
    }

    fn limits(&self) -> &'static AttestationLimits {
        &self.0.rules().attestation
    }

    fn features(&self) -> &'static Features {
        &self.0.rules().features
    }

    fn cache(&self) -> Option<&dyn SignatureCache> {
        self.0.signature_cache()
    }
}

/// Returns the gas of an operation.
pub(crate) fn price_of(gas: &GasPrices, work: Work) -> u64 {
    match work {
        Work::Hash { bytes } => gas.proof_hash.saturating_add(prices::words(bytes).saturating_mul(gas.proof_hash_word)),
        Work::Decode { bytes } => {
            gas.proof_decode.saturating_add(prices::words(bytes).saturating_mul(gas.proof_decode_word))
        }
        Work::Key => gas.key,
        Work::Signature(KeyType::Secp256k1) => gas.secp256k1,
        Work::Signature(KeyType::P256) => gas.p256,
        Work::Signature(KeyType::Ed25519) => gas.ed25519,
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counting_host::CountingHost;
    use pervade_contracts::Rules;

    #[test]
    fn hashing_and_decoding_have_a_base_price_and_a_price_per_word() {
        let mut host = CountingHost::new();
        let gas = &Rules::LATEST.gas;
        for (work, price) in [
            (Work::Hash { bytes: 65 }, gas.proof_hash + 3 * gas.proof_hash_word),
            (Work::Decode { bytes: 65 }, gas.proof_decode + 3 * gas.proof_decode_word),
        ] {
            assert_eq!(host.measure(|frame| Ok(GasMeter(frame).spend(work))).gas, price, "{work:?}");
        }
    }
}
