//! In-memory keys, for devices without a secure element.
use crate::{Key, KeyError, key::with_recovery_id};
use alloy_primitives::{B256, Bytes};
use ed25519_dalek::Signer;
use k256::ecdsa::signature::hazmat::PrehashSigner;
use pervade_contracts::IThings::KeyType;

/// A secp256k1 key. Accounts require this curve.
#[derive(Debug, Clone)]
pub struct Secp256k1Key(k256::ecdsa::SigningKey);

/// A P-256 key. Most secure elements support this curve.
#[derive(Debug, Clone)]
pub struct P256Key(p256::ecdsa::SigningKey);

/// An Ed25519 key.
#[derive(Debug, Clone)]
pub struct Ed25519Key(ed25519_dalek::SigningKey);

impl Secp256k1Key {
    /// Creates a key from its secret scalar.
    ///
    /// # Errors
    /// Returns [`KeyError::Malformed`] if the scalar is zero or not less than the curve order.
    pub fn new(secret: &B256) -> Result<Self, KeyError> {
        k256::ecdsa::SigningKey::from_slice(secret.as_slice()).map(Self).map_err(|_| KeyError::Malformed)
    }
}

impl P256Key {
    /// Creates a key from its secret scalar.
    ///
    /// # Errors
    /// Returns [`KeyError::Malformed`] if the scalar is zero or not less than the curve order.
    pub fn new(secret: &B256) -> Result<Self, KeyError> {
        p256::ecdsa::SigningKey::from_slice(secret.as_slice()).map(Self).map_err(|_| KeyError::Malformed)
    }
}

impl Ed25519Key {
    /// Creates a key from its seed. Any 32 bytes are a valid seed.
    pub fn new(secret: &B256) -> Self {
        Self(ed25519_dalek::SigningKey::from_bytes(&secret.0))
    }
}

impl Key for Secp256k1Key {
    fn key_type(&self) -> KeyType {
        KeyType::Secp256k1
    }

    fn public_key(&self) -> Bytes {
        Bytes::copy_from_slice(self.0.verifying_key().to_encoded_point(true).as_bytes())
    }

    fn sign(&self, digest: &B256) -> Result<[u8; 64], KeyError> {
        let signature: k256::ecdsa::Signature =
            self.0.sign_prehash(digest.as_slice()).map_err(|_| KeyError::Device("signing failed"))?;
        Ok(signature.to_bytes().into())
    }

    fn sign_recoverable(&self, digest: &B256) -> Result<[u8; 65], KeyError> {
        let (signature, id) =
            self.0.sign_prehash_recoverable(digest.as_slice()).map_err(|_| KeyError::Device("signing failed"))?;
        Ok(with_recovery_id(&signature, id))
    }
}

impl Key for P256Key {
    fn key_type(&self) -> KeyType {
        KeyType::P256
    }

    fn public_key(&self) -> Bytes {
        Bytes::copy_from_slice(self.0.verifying_key().to_encoded_point(true).as_bytes())
    }

    fn sign(&self, digest: &B256) -> Result<[u8; 64], KeyError> {
        let signature: p256::ecdsa::Signature =
            self.0.sign_prehash(digest.as_slice()).map_err(|_| KeyError::Device("signing failed"))?;
        Ok(signature.to_bytes().into())
    }
}

impl Key for Ed25519Key {
    fn key_type(&self) -> KeyType {
        KeyType::Ed25519
    }

    fn public_key(&self) -> Bytes {
        Bytes::copy_from_slice(self.0.verifying_key().as_bytes())
    }

    fn sign(&self, digest: &B256) -> Result<[u8; 64], KeyError> {
        self.sign_message(digest.as_slice())
    }

    fn sign_message(&self, message: &[u8]) -> Result<[u8; 64], KeyError> {
        Ok(self.0.sign(message).to_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::keccak256;

    /// A key that does not know its recovery IDs.
    struct SecureElement(Secp256k1Key);

    impl Key for SecureElement {
        fn key_type(&self) -> KeyType {
            self.0.key_type()
        }

        fn public_key(&self) -> Bytes {
            self.0.public_key()
        }

        fn sign(&self, digest: &B256) -> Result<[u8; 64], KeyError> {
            self.0.sign(digest)
        }
    }

    #[test]
    fn recovery_id_equals_the_one_found_by_trial() {
        for seed in 0..16_u8 {
            let element = SecureElement(Secp256k1Key::new(&keccak256([seed])).unwrap());
            let digest = keccak256([seed, seed]);
            let by_trial = element.sign_recoverable(&digest).unwrap();
            assert_eq!(element.0.sign_recoverable(&digest).unwrap(), by_trial, "seed {seed}");
        }
    }
}
