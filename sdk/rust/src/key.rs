//! The signing interface, which abstracts over where a key is stored.
use crate::KeyError;
use alloy_primitives::{B256, Bytes};
use k256::ecdsa::{RecoveryId, Signature, VerifyingKey};
use pervade_contracts::IThings::KeyType;

/// The offset that `v` adds to the recovery ID.
const RECOVERY_ID_OFFSET: u8 = 27;

/// A signing key, either in memory (such as [`crate::Secp256k1Key`]) or in a secure element.
pub trait Key {
    /// Returns the signature scheme.
    fn key_type(&self) -> KeyType;
    /// Returns the public key: a 33-byte compressed point (SEC 1) for ECDSA, or 32 bytes for Ed25519.
    fn public_key(&self) -> Bytes;
    /// Signs a 32-byte digest.
    ///
    /// An ECDSA key returns `r ‖ s` over the digest without hashing it again, and `s` may be high or low. An Ed25519
    /// key treats the digest as the message.
    ///
    /// # Errors
    /// Returns an error if the key's storage fails or rejects the operation.
    fn sign(&self, digest: &B256) -> Result<[u8; 64], KeyError>;
    /// Signs a message of any length. Only Ed25519 keys that use COSE_Sign1 need to implement it.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::sign`]. The default implementation returns [`KeyError::DigestsOnly`].
    fn sign_message(&self, _message: &[u8]) -> Result<[u8; 64], KeyError> {
        Err(KeyError::DigestsOnly)
    }
    /// Signs a 32-byte digest with a secp256k1 key, and returns Ethereum's `r ‖ s ‖ v`, with a low `s` and a `v` of 27
    /// or 28.
    ///
    /// The default implementation derives both from [`Self::sign`], because secure elements provide neither. That costs
    /// several times as much as the signature, so a key that knows its recovery ID should override it.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::sign`], or [`KeyError::NotSecp256k1`] if the key is on another curve.
    fn sign_recoverable(&self, digest: &B256) -> Result<[u8; 65], KeyError> {
        let public_key = verifying_key(self)?;
        let signature = Signature::from_slice(&self.sign(digest)?).map_err(|_| KeyError::WrongSignature)?;
        let signature = signature.normalize_s().unwrap_or(signature);
        let id = RecoveryId::trial_recovery_from_prehash(&public_key, digest.as_slice(), &signature)
            .map_err(|_| KeyError::WrongSignature)?;
        Ok(with_recovery_id(&signature, id))
    }
}

impl<K: Key + ?Sized> Key for &K {
    fn key_type(&self) -> KeyType {
        (**self).key_type()
    }

    fn public_key(&self) -> Bytes {
        (**self).public_key()
    }

    fn sign(&self, digest: &B256) -> Result<[u8; 64], KeyError> {
        (**self).sign(digest)
    }

    fn sign_message(&self, message: &[u8]) -> Result<[u8; 64], KeyError> {
        (**self).sign_message(message)
    }

    fn sign_recoverable(&self, digest: &B256) -> Result<[u8; 65], KeyError> {
        (**self).sign_recoverable(digest)
    }
}

/// Returns a secp256k1 signature in Ethereum's format.
pub(crate) fn with_recovery_id(signature: &Signature, id: RecoveryId) -> [u8; 65] {
    let mut bytes = [0; 65];
    let (rs, v) = bytes.split_at_mut(64);
    rs.copy_from_slice(&signature.to_bytes());
    v.fill(RECOVERY_ID_OFFSET.saturating_add(id.to_byte()));
    bytes
}

/// Returns a device signature in the format that the chain verifies.
pub(crate) fn signature(key: &impl Key, digest: &B256) -> Result<Bytes, KeyError> {
    match key.key_type() {
        KeyType::Secp256k1 => Ok(Bytes::copy_from_slice(&key.sign_recoverable(digest)?)),
        _ => Ok(Bytes::copy_from_slice(&key.sign(digest)?)),
    }
}

/// Returns the uncompressed coordinates of a secp256k1 public key.
pub(crate) fn coordinates(key: &impl Key) -> Result<[u8; 64], KeyError> {
    let point = verifying_key(key)?.to_encoded_point(false);
    let coordinates = point.as_bytes().split_first().map(|(_, coordinates)| coordinates);
    coordinates.and_then(|coordinates| coordinates.try_into().ok()).ok_or(KeyError::Malformed)
}

fn verifying_key(key: &(impl Key + ?Sized)) -> Result<VerifyingKey, KeyError> {
    if key.key_type() != KeyType::Secp256k1 {
        return Err(KeyError::NotSecp256k1);
    }
    VerifyingKey::from_sec1_bytes(&key.public_key()).map_err(|_| KeyError::Malformed)
}
