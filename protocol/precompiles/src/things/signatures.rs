//! Verifies the signatures of devices and gateways.
use super::{IThings, Result, custom};
use crate::{
    Frame, governance,
    meter::{GasMeter, verified},
};
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolStruct;
use pervade_attestation::{AttestationError, KeyType, Meter, PublicKey};
use pervade_contracts::{DeviceMessage, digest, digest_with};

/// Charges for and returns the EIP-712 digest of a struct.
pub(crate) fn digest_in<S: SolStruct>(frame: &mut Frame<'_>, signed: &S) -> Result<B256> {
    frame.charge(frame.rules().gas.digest)?;
    Ok(digest(signed, frame.call().domain))
}

pub(super) fn key_type(stated: IThings::KeyType) -> Result<KeyType> {
    KeyType::from_index(stated as u8).ok_or_else(|| custom(&IThings::InvalidProof {}))
}

/// Parses a registered public key. Returns `None` if it is invalid.
pub(super) fn parse_key(frame: &mut Frame<'_>, key_type: KeyType, bytes: &[u8]) -> Result<Option<PublicKey>> {
    frame.charge(frame.rules().gas.secp256k1)?;
    verified(PublicKey::from_registered(key_type, bytes))
}

/// Returns whether a key signed a digest, either directly or as the payload of a COSE_Sign1.
pub(super) fn signed_by(frame: &mut Frame<'_>, key: &PublicKey, digest: B256, signature: &[u8]) -> Result<bool> {
    if signature.len() > frame.rules().limits.signature_bytes_max {
        return Ok(false);
    }
    Ok(verified(key.verify_device(&digest.0, signature, &mut GasMeter(frame)))?.is_some())
}

/// A device's message on one network.
pub(super) struct MessageInDomain {
    pub(super) message: DeviceMessage,
    pub(super) domain_separator: B256,
}

impl MessageInDomain {
    /// Verifies the signature of the message's digest. The digest is not computed if the meter's cache has the verdict.
    pub(super) fn verify(
        &self,
        key: &PublicKey,
        signature: &[u8],
        meter: &mut dyn Meter,
    ) -> std::result::Result<(), AttestationError> {
        let DeviceMessage { thing, generation, sequence, observedAtMs: time, mappingId: mapping, payloadHash: payload } =
            &self.message;
        let hashes = [self.domain_separator.0, thing.0, mapping.0, payload.0];
        let numbers = [*generation, *sequence, *time].map(u64::to_le_bytes);
        let content = [hashes.as_flattened(), numbers.as_flattened()].concat();
        key.verify_device_lazily(&content, &|| digest_with(&self.message, self.domain_separator).0, signature, meter)
    }
}

/// Recovers the account that signed a digest. The signature is r, s and v, with a low s (EIP-2) and a v of 0, 1, 27 or
/// 28.
pub(crate) fn signer(frame: &mut Frame<'_>, digest: B256, signature: &[u8]) -> Result<Option<Address>> {
    frame.charge(frame.rules().gas.secp256k1)?;
    // The library accepts other values of v too, and these could change between versions.
    if !matches!(signature.last(), Some(0 | 1 | 27 | 28)) {
        return Ok(None);
    }
    let Ok(signature) = alloy_primitives::Signature::from_raw(signature) else { return Ok(None) };
    if signature.normalize_s().is_some() {
        return Ok(None);
    }
    Ok(signature.recover_address_from_prehash(&digest).ok())
}

/// Returns whether the signature of an assigned gateway counts.
///
/// An expelled member's gateway is like one that is offline, and still raises the threshold. Otherwise an expulsion would
/// let the other party's gateway make up a quorum on its own.
pub(super) fn gateway_counts(frame: &mut Frame<'_>, gateway: Address) -> Result<bool> {
    Ok(!governance::is_expelled_gateway(frame, gateway, frame.call().block_number)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::keccak256;
    use ed25519_dalek::{Signer, SigningKey};
    use parking_lot::Mutex;
    use pervade_attestation::{Exhausted, SignatureCache, Work};
    use std::collections::BTreeMap;

    /// A free meter that remembers every verdict.
    #[derive(Default)]
    struct Verdicts(Mutex<BTreeMap<B256, bool>>);

    impl SignatureCache for Verdicts {
        fn verdict(&self, id: B256, verify: &dyn Fn() -> bool) -> bool {
            *self.0.lock().entry(id).or_insert_with(verify)
        }

        fn key(&self, key_type: KeyType, bytes: &[u8]) -> std::result::Result<PublicKey, AttestationError> {
            PublicKey::from_registered(key_type, bytes)
        }
    }

    impl Meter for Verdicts {
        fn spend(&mut self, _: Work) -> std::result::Result<(), Exhausted> {
            Ok(())
        }

        fn cache(&self) -> Option<&dyn SignatureCache> {
            Some(self)
        }
    }

    fn message_of(fields: [B256; 7]) -> MessageInDomain {
        let [domain_separator, thing, generation, sequence, time, mapping, payload] = fields;
        let number = |field: B256| u64::from_be_bytes(*field.0.first_chunk().unwrap());
        let message = DeviceMessage {
            thing,
            generation: number(generation),
            sequence: number(sequence),
            observedAtMs: number(time),
            mappingId: mapping,
            payloadHash: payload,
        };
        MessageInDomain { message, domain_separator }
    }

    #[test]
    fn cached_verdict_holds_only_for_the_message_that_was_signed() {
        let signer = SigningKey::from_bytes(&[7; 32]);
        let key = PublicKey::from_raw(KeyType::Ed25519, signer.verifying_key().as_bytes()).unwrap();
        let mut verdicts = Verdicts::default();
        for seed in 0..4_u8 {
            let fields = [0, 1, 2, 3, 4, 5, 6].map(|field: u8| keccak256([seed, field]));
            let signed = message_of(fields);
            let signature = signer.sign(digest_with(&signed.message, signed.domain_separator).as_slice()).to_bytes();
            assert!(signed.verify(&key, &signature, &mut verdicts).is_ok(), "seed {seed}");

            for field in 0..fields.len() {
                let mut changed = fields;
                changed[field] = keccak256(changed[field]);
                let verdict = message_of(changed).verify(&key, &signature, &mut verdicts);
                assert!(verdict.is_err(), "seed {seed}, field {field}");
            }
        }
    }
}
