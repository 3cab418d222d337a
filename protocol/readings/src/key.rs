//! The public key of a private device.
use alloy_primitives::{B256, hex};
use pervade_attestation::{KeyType, Meter, PublicKey};
use pervade_contracts::private::keyed;
use pervade_semantics::SignedPart;
use std::{
    fmt,
    sync::{Arc, OnceLock},
};

/// A public key, which the tag of its device binds. It is cheap to clone.
#[derive(Clone)]
pub struct DeviceKey(Arc<Encoded>);

struct Encoded {
    key_type: KeyType,
    bytes: Vec<u8>,
    /// The point, which is decoded on first use. That takes longer than reading a message from disk.
    decoded: OnceLock<Option<PublicKey>>,
}

impl PartialEq for DeviceKey {
    fn eq(&self, other: &Self) -> bool {
        self.key_type() == other.key_type() && self.as_bytes() == other.as_bytes()
    }
}

impl Eq for DeviceKey {}

impl DeviceKey {
    /// Wraps a key that has been checked before. If it is invalid after all, no signature matches it.
    pub fn unchecked(key_type: KeyType, bytes: &[u8]) -> Self {
        Self(Arc::new(Encoded { key_type, bytes: bytes.to_vec(), decoded: OnceLock::new() }))
    }

    /// Parses a key in the encoding of `IThings.register`, or returns `None` if it is invalid.
    pub fn from_raw(key_type: KeyType, bytes: &[u8]) -> Option<Self> {
        Some(Self::unchecked(key_type, bytes)).filter(|key| key.decoded().is_some())
    }

    /// Parses `secp256k1:HEX`, `p256:HEX` or `ed25519:HEX`, or returns `None` if the key is invalid.
    pub fn parse(text: &str) -> Option<Self> {
        Self::parse_unchecked(text).filter(|key| key.decoded().is_some())
    }

    /// Parses the same text as [`Self::parse`], but leaves the point [unchecked](Self::unchecked).
    pub fn parse_unchecked(text: &str) -> Option<Self> {
        let (name, digits) = text.split_once(':')?;
        let key_type = (0..=u8::MAX).map_while(KeyType::from_index).find(|known| name_of(*known) == name)?;
        Some(Self::unchecked(key_type, &hex::decode(digits).ok()?))
    }

    fn decoded(&self) -> Option<&PublicKey> {
        self.0.decoded.get_or_init(|| PublicKey::from_registered(self.key_type(), self.as_bytes()).ok()).as_ref()
    }

    /// Returns the text that [`Self::parse`] accepts.
    pub fn to_text(&self) -> String {
        format!("{}:{}", name_of(self.key_type()), hex::encode(self.as_bytes()))
    }

    /// Returns the type of the key.
    pub fn key_type(&self) -> KeyType {
        self.0.key_type
    }

    /// Returns the bytes from which the key was parsed.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0.bytes
    }

    /// Returns the hash that replaces the blinded ID or the tag of a device with this key.
    pub fn bind(&self, unkeyed: B256) -> B256 {
        keyed(unkeyed, self.key_type() as u8, self.as_bytes())
    }

    /// Returns whether the device is a meter that signs records in its own format, and sends no envelope.
    pub fn is_meter_key(&self) -> bool {
        self.as_bytes().len() == PublicKey::METER_KEY_BYTES
    }

    /// Returns whether this is a meter key that has signed a record, whichever mapping has found the record.
    pub fn has_signed_record(&self, record: &SignedPart, meter: &mut impl Meter) -> bool {
        let Some(key) = self.decoded() else { return false };
        key.meter_mapping().is_some_and(|own| key.verify_record(own, &record.bytes, &record.signature, meter).is_ok())
    }

    pub(crate) fn has_signed(&self, digest: B256, signature: &[u8], meter: &mut impl Meter) -> bool {
        self.decoded().is_some_and(|key| key.verify_device(&digest.0, signature, meter).is_ok())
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
