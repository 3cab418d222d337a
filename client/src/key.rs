//! [`Key`]: what signs, wherever it is.
use crate::KeyError;
use alloy_primitives::{B256, Bytes};
use k256::ecdsa::{RecoveryId, Signature, VerifyingKey};
use pervade_contracts::IThings::KeyType;

/// What `v` adds to the recovery id.
const RECOVERY_ID_OFFSET: u8 = 27;

/// A key that signs digests: in memory ([`crate::Secp256k1Key`] and others), or in a secure element.
pub trait Key {
    /// Its kind.
    fn key_type(&self) -> KeyType;
    /// The public key: 33 bytes of a compressed point (SEC 1), or 32 of Ed25519.
    fn public_key(&self) -> Bytes;
    /// Signs 32 bytes. ECDSA: `r ‖ s` over the digest itself, with either of the two values of `s`. Ed25519: the digest is
    /// the message.
    ///
    /// # Errors
    /// Whatever keeps the key refuses.
    fn sign(&self, digest: &B256) -> Result<[u8; 64], KeyError>;
    /// Ed25519 only, and only for COSE_Sign1: signs a message of any length.
    ///
    /// # Errors
    /// As [`Self::sign`]; [`KeyError::DigestsOnly`] unless it is implemented.
    fn sign_message(&self, _message: &[u8]) -> Result<[u8; 64], KeyError> {
        Err(KeyError::DigestsOnly)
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
}

/// A secp256k1 signature as Ethereum takes it: the lower `s`, and `v` (27 or 28) that leads to the key. Secure elements give
/// neither.
pub(crate) fn recoverable(key: &impl Key, digest: &B256) -> Result<[u8; 65], KeyError> {
    let public_key = verifying_key(key)?;
    let signature = Signature::from_slice(&key.sign(digest)?).map_err(|_| KeyError::WrongSignature)?;
    let signature = signature.normalize_s().unwrap_or(signature);
    let id = RecoveryId::trial_recovery_from_prehash(&public_key, digest.as_slice(), &signature)
        .map_err(|_| KeyError::WrongSignature)?;
    let mut bytes = [0; 65];
    let (rs, v) = bytes.split_at_mut(64);
    rs.copy_from_slice(&signature.to_bytes());
    v.fill(RECOVERY_ID_OFFSET.saturating_add(id.to_byte()));
    Ok(bytes)
}

/// What a thing's signature looks like on the chain.
pub(crate) fn signature(key: &impl Key, digest: &B256) -> Result<Bytes, KeyError> {
    match key.key_type() {
        KeyType::Secp256k1 => Ok(Bytes::copy_from_slice(&recoverable(key, digest)?)),
        _ => Ok(Bytes::copy_from_slice(&key.sign(digest)?)),
    }
}

/// Both coordinates of an account's key.
pub(crate) fn coordinates(key: &impl Key) -> Result<[u8; 64], KeyError> {
    let point = verifying_key(key)?.to_encoded_point(false);
    let coordinates = point.as_bytes().split_first().map(|(_, coordinates)| coordinates);
    coordinates.and_then(|coordinates| coordinates.try_into().ok()).ok_or(KeyError::Malformed)
}

fn verifying_key(key: &impl Key) -> Result<VerifyingKey, KeyError> {
    if key.key_type() != KeyType::Secp256k1 {
        return Err(KeyError::NotAnAccounts);
    }
    VerifyingKey::from_sec1_bytes(&key.public_key()).map_err(|_| KeyError::Malformed)
}
