//! The public key of a private device.
use alloy_primitives::{B256, hex};
use pervade_attestation::{KeyType, Meter, PublicKey};
use pervade_contracts::private::keyed;
use pervade_semantics::SignedPart;
use std::{fmt, sync::Arc};

/// A valid public key, which the tag of its device binds. It is cheap to clone.
#[derive(Clone, PartialEq, Eq)]
pub struct DeviceKey(Arc<(Vec<u8>, PublicKey)>);

impl DeviceKey {
    /// Parses a key in the encoding of `IThings.register`, or returns `None` if it is invalid.
    pub fn from_raw(key_type: KeyType, bytes: &[u8]) -> Option<Self> {
        Some(Self(Arc::new((bytes.to_vec(), PublicKey::from_registered(key_type, bytes).ok()?))))
    }

    /// Parses `secp256k1:HEX`, `p256:HEX` or `ed25519:HEX`, or returns `None` if the key is invalid.
    pub fn parse(text: &str) -> Option<Self> {
        let (name, digits) = text.split_once(':')?;
        let key_type = (0..=u8::MAX).map_while(KeyType::from_index).find(|known| name_of(*known) == name)?;
        Self::from_raw(key_type, &hex::decode(digits).ok()?)
    }

    /// Returns the text that [`Self::parse`] accepts.
    pub fn to_text(&self) -> String {
        format!("{}:{}", name_of(self.key_type()), hex::encode(self.as_bytes()))
    }

    /// Returns the type of the key.
    pub fn key_type(&self) -> KeyType {
        self.0.1.key_type()
    }

    /// Returns the bytes from which the key was parsed.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0.0
    }

    /// Returns the hash that replaces the blinded ID or the tag of a device with this key.
    pub fn bind(&self, unkeyed: B256) -> B256 {
        keyed(unkeyed, self.key_type() as u8, self.as_bytes())
    }

    /// Returns whether the device is a meter that signs records in its own format, and sends no envelope.
    pub fn is_meter_key(&self) -> bool {
        self.0.1.meter_mapping().is_some()
    }

    pub(crate) fn has_signed_record(&self, mapping: B256, record: &SignedPart, meter: &mut impl Meter) -> bool {
        self.0.1.verify_record(mapping, &record.bytes, &record.signature, meter).is_ok()
    }

    pub(crate) fn has_signed(&self, digest: B256, signature: &[u8], meter: &mut impl Meter) -> bool {
        self.0.1.verify_device(&digest.0, signature, meter).is_ok()
    }
}

const fn name_of(key_type: KeyType) -> &'static str {
    match key_type {
        KeyType::Secp256k1 => "secp256k1",
        KeyType::P256 => "p256",
        KeyType::Ed25519 => "ed25519",
    }
}

impl fmt::Debug for DeviceKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("DeviceKey").finish_non_exhaustive()
    }
}
