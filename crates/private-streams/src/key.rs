//! The public key of a private device.
use crate::Invalid;
use alloy_primitives::{B256, hex};
use pervade_attestation::{CountingMeter, KeyType, PublicKey};
use std::{fmt, str::FromStr, sync::Arc};

/// The maximum length of a key as text. An uncompressed point with the longest prefix has 142 bytes.
pub(crate) const KEY_BYTES_MAX: usize = 142;

/// A valid public key, written as `secp256k1:HEX`, `p256:HEX` or `ed25519:HEX`. The device's tag binds this text.
#[derive(Clone, PartialEq, Eq)]
pub struct DeviceKey(Arc<(String, PublicKey)>);

impl DeviceKey {
    /// Returns the key as it was written.
    pub fn as_str(&self) -> &str {
        &self.0.0
    }

    pub(crate) fn has_signed(&self, digest: B256, signature: &[u8]) -> bool {
        self.0.1.verify_device(&digest.0, signature, &mut CountingMeter::default()).is_ok()
    }
}

impl FromStr for DeviceKey {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let (key_type, digits) = match text.split_once(':') {
            Some(("secp256k1", digits)) => (KeyType::Secp256k1, digits),
            Some(("p256", digits)) => (KeyType::P256, digits),
            Some(("ed25519", digits)) => (KeyType::Ed25519, digits),
            _ => return Err(Invalid::Key),
        };
        let key = hex::decode(digits).ok().and_then(|bytes| PublicKey::from_raw(key_type, &bytes).ok());
        Ok(Self(Arc::new((text.to_owned(), key.ok_or(Invalid::Key)?))))
    }
}

impl fmt::Debug for DeviceKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("DeviceKey").finish_non_exhaustive()
    }
}
