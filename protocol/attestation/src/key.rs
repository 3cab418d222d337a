//! Public key parsing and signature verification for secp256k1, P-256 and Ed25519.
use crate::{Algorithm, AttestationError, Meter, Sign1, Work, cbor, error::limit, limits::KEY_BYTES_MAX, work::sha256};
use alloy_primitives::B256;
use aws_lc_rs::{
    digest::{Digest, SHA256},
    signature::{ECDSA_P256_SHA256_FIXED, UnparsedPublicKey},
};
use coset::{AsCborValue, CoseKey, KeyType as CoseKeyType, Label, RegisteredLabel, cbor::Value, iana};
use secp256k1::{
    Message, Secp256k1, VerifyOnly,
    ecdsa::{RecoverableSignature, RecoveryId, Signature},
};
use std::sync::LazyLock;

/// The type of a key. The variants are in the order of `IThings.KeyType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyType {
    /// ECDSA over secp256k1 (SEC 2).
    Secp256k1,
    /// ECDSA over P-256, also called secp256r1 (FIPS 186).
    P256,
    /// EdDSA over edwards25519 (RFC 8032), without a context or prehashing.
    Ed25519,
}

impl KeyType {
    /// Returns the key type with the given ABI enum index.
    pub fn from_index(index: u8) -> Option<Self> {
        [Self::Secp256k1, Self::P256, Self::Ed25519].get(usize::from(index)).copied()
    }
}

/// A validated public key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicKey {
    point: Point,
    meter_mapping: Option<B256>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Point {
    Secp256k1(secp256k1::PublicKey),
    P256(p256::ecdsa::VerifyingKey),
    Ed25519(ed25519_dalek::VerifyingKey),
}

/// The length of a compressed elliptic curve point, in bytes (SEC 1, 2.3.3).
const COMPRESSED_BYTES: usize = 33;
/// The combined length of a point's two coordinates, in bytes.
const COORDINATES_BYTES: usize = 64;
/// The length of a signature (`r` and `s`), in bytes.
const SIGNATURE_BYTES: usize = 64;

static SECP256K1: LazyLock<Secp256k1<VerifyOnly>> = LazyLock::new(Secp256k1::verification_only);

impl PublicKey {
    /// The length of a meter key, in bytes.
    pub const METER_KEY_BYTES: usize = 97;

    /// Parses a key like [`Self::from_raw`], or a *meter key*: an uncompressed ECDSA point followed by a mapping ID.
    ///
    /// A meter signs its records in a format of its own, which does not name a mapping. Without this binding, whoever
    /// submits a record could choose what it means.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::from_raw`].
    pub fn from_registered(key_type: KeyType, bytes: &[u8]) -> Result<Self, AttestationError> {
        match bytes.split_last_chunk().filter(|_| bytes.len() == Self::METER_KEY_BYTES) {
            Some((point, mapping)) => {
                Ok(Self { meter_mapping: Some(B256::new(*mapping)), ..Self::from_raw(key_type, point)? })
            }
            None => Self::from_raw(key_type, bytes),
        }
    }

    /// Returns the ID of the mapping that decodes the signed records, if this is a meter key.
    pub fn meter_mapping(&self) -> Option<B256> {
        self.meter_mapping
    }

    /// Returns the point without compression.
    pub fn point(&self) -> Vec<u8> {
        match &self.point {
            Point::Secp256k1(key) => key.serialize_uncompressed().to_vec(),
            Point::P256(key) => key.to_encoded_point(false).as_bytes().to_vec(),
            Point::Ed25519(key) => key.as_bytes().to_vec(),
        }
    }

    /// Verifies a meter's ECDSA signature over the SHA-256 of a record that `mapping` has decoded. The signature is in
    /// DER or is `r ‖ s`, and may have a high `s`.
    ///
    /// # Errors
    /// Returns an error if the signature is invalid, this is not a meter key for that mapping, or `meter` is exhausted.
    pub fn verify_record(
        &self,
        mapping: B256,
        record: &[u8],
        signature: &[u8],
        meter: &mut dyn Meter,
    ) -> Result<(), AttestationError> {
        if self.meter_mapping != Some(mapping) {
            return Err(AttestationError::Signature);
        }
        // The encoding is the same on both curves, and P-256 has the smaller order. Some meters pad their integers.
        let unpacked = Signature::from_der_lax(signature).ok().filter(|_| signature.len() != SIGNATURE_BYTES);
        let unpacked = unpacked.map(|unpacked| unpacked.serialize_compact());
        self.verify_message(record, unpacked.as_ref().map_or(signature, |unpacked| unpacked), meter)
    }

    /// Parses a key in the format used for thing registration. This costs at most half as much as verifying a
    /// signature.
    ///
    /// ECDSA keys are 33 bytes (compressed), 65 bytes (uncompressed) or 64 bytes (coordinates only), as in SEC 1,
    /// 2.3.3. Ed25519 keys are 32 bytes (RFC 8032, 5.1.2).
    ///
    /// # Errors
    /// Returns [`AttestationError::Key`] if the key has the wrong length, is not on the curve, has small order, or is
    /// not canonically encoded.
    pub fn from_raw(key_type: KeyType, bytes: &[u8]) -> Result<Self, AttestationError> {
        if key_type == KeyType::Ed25519 {
            return Self::ed25519(bytes);
        }
        let sec1 = match (bytes.len(), bytes.first()) {
            (COMPRESSED_BYTES, Some(2 | 3)) | (65, Some(4)) => bytes.to_vec(),
            (COORDINATES_BYTES, _) => [&[4], bytes].concat(),
            _ => return Err(AttestationError::Key { reason: "expected a SEC 1 point of 33, 64 or 65 bytes" }),
        };
        let point = match key_type {
            KeyType::Secp256k1 => secp256k1::PublicKey::from_slice(&sec1).map(Point::Secp256k1).ok(),
            _ => p256::ecdsa::VerifyingKey::from_sec1_bytes(&sec1).map(Point::P256).ok(),
        };
        point
            .map(|point| Self { point, meter_mapping: None })
            .ok_or(AttestationError::Key { reason: "point is not on the curve" })
    }

    fn ed25519(bytes: &[u8]) -> Result<Self, AttestationError> {
        let bytes: [u8; 32] =
            bytes.try_into().map_err(|_| AttestationError::Key { reason: "expected a 32-byte Ed25519 key" })?;
        if !is_canonical(&bytes) {
            return Err(AttestationError::Key { reason: "coordinate is not canonically encoded" });
        }
        match ed25519_dalek::VerifyingKey::from_bytes(&bytes) {
            Ok(key) if key.is_weak() => Err(AttestationError::Key { reason: "point has small order" }),
            Ok(key) => Ok(Self { point: Point::Ed25519(key), meter_mapping: None }),
            Err(_) => Err(AttestationError::Key { reason: "point is not on the curve" }),
        }
    }

    /// Parses a COSE_Key (RFC 9052, 7; RFC 9053, 7) of type EC2 with P-256 or secp256k1, or OKP with Ed25519.
    ///
    /// # Errors
    /// Returns an error if the key is malformed, too large or unsupported, or if its algorithm or key operations do not
    /// allow verification with its curve.
    pub fn from_cose(bytes: &[u8]) -> Result<Self, AttestationError> {
        limit("bytes in a COSE_Key", bytes.len(), KEY_BYTES_MAX)?;
        Self::from_cose_value(cbor::decode("COSE_Key", bytes)?).map(|(key, _)| key)
    }

    /// Parses a decoded COSE_Key and returns it with its key ID, which is empty if absent.
    pub(crate) fn from_cose_value(value: Value) -> Result<(Self, Vec<u8>), AttestationError> {
        let key = CoseKey::from_cbor_value(value).map_err(|_| AttestationError::Key { reason: "not a COSE_Key" })?;
        let verify = RegisteredLabel::Assigned(iana::KeyOperation::Verify);
        if !key.key_ops.is_empty() && !key.key_ops.contains(&verify) {
            return Err(AttestationError::Key { reason: "key operations do not include verification" });
        }
        let parsed = match &key.kty {
            CoseKeyType::Assigned(iana::KeyType::EC2) => ec2(&key)?,
            CoseKeyType::Assigned(iana::KeyType::OKP) => okp(&key)?,
            _ => return Err(AttestationError::Key { reason: "key type is neither EC2 nor OKP" }),
        };
        if key.alg.as_ref().is_some_and(|algorithm| {
            Algorithm::from_label(algorithm).ok().map(Algorithm::key_type) != Some(parsed.key_type())
        }) {
            return Err(AttestationError::Key { reason: "algorithm does not match the curve" });
        }
        Ok((parsed, key.key_id))
    }

    /// Returns the key type.
    pub fn key_type(&self) -> KeyType {
        match self.point {
            Point::Secp256k1(_) => KeyType::Secp256k1,
            Point::P256(_) => KeyType::P256,
            Point::Ed25519(_) => KeyType::Ed25519,
        }
    }

    /// Verifies a 64-byte signature over a message according to COSE. ECDSA hashes the message with SHA-256 and accepts
    /// both low and high `s` (RFC 9053, 2.1; RFC 8812, 3.2). EdDSA signs the message itself (RFC 9053, 2.2).
    ///
    /// # Errors
    /// Returns [`AttestationError::Signature`] if the signature is invalid, or an error if the meter is exhausted.
    pub fn verify_message(
        &self,
        message: &[u8],
        signature: &[u8],
        meter: &mut dyn Meter,
    ) -> Result<(), AttestationError> {
        meter.spend(Work::Signature(self.key_type()))?;
        meter.spend(Work::Hash { bytes: message.len() })?;
        self.check(Scheme::Message, message, signature, meter, &|| match &self.point {
            Point::Secp256k1(key) => secp256k1_accepts(key, sha256(message), signature, SRange::LowOrHigh),
            Point::P256(key) => p256_accepts(key, &sha256(message), signature),
            Point::Ed25519(key) => ed25519_accepts(key, message, signature),
        })
    }

    /// Verifies a signature over an EIP-712 digest.
    ///
    /// ECDSA signs the digest directly, and EdDSA signs its 32 bytes as a message. secp256k1 requires a low `s`
    /// (EIP-2). If a secp256k1 signature has 65 bytes, the last one must be a recovery ID (0, 1, 27 or 28) that
    /// recovers this key.
    ///
    /// # Errors
    /// Returns [`AttestationError::Signature`] if the signature is invalid, or an error if the meter is exhausted.
    pub fn verify_digest(
        &self,
        digest: &[u8; 32],
        signature: &[u8],
        meter: &mut dyn Meter,
    ) -> Result<(), AttestationError> {
        meter.spend(Work::Signature(self.key_type()))?;
        self.check(Scheme::Digest, digest, signature, meter, &|| self.accepts_digest(digest, signature))
    }

    fn accepts_digest(&self, digest: &[u8; 32], signature: &[u8]) -> bool {
        match &self.point {
            Point::Secp256k1(key) => match signature.split_at_checked(SIGNATURE_BYTES) {
                Some((compact, [])) => secp256k1_accepts(key, *digest, compact, SRange::Low),
                Some((compact, [id])) => secp256k1_recovers(key, *digest, compact, *id),
                _ => false,
            },
            Point::P256(key) => p256_accepts(key, digest, signature),
            Point::Ed25519(key) => ed25519_accepts(key, digest, signature),
        }
    }

    /// Fails unless `accepts` holds, which must depend only on this key and the other arguments.
    fn check(
        &self,
        scheme: Scheme,
        signed: &[u8],
        signature: &[u8],
        meter: &dyn Meter,
        accepts: &dyn Fn() -> bool,
    ) -> Result<(), AttestationError> {
        let accepted = match meter.cache() {
            Some(cache) => {
                // The key type fixes the length of the point, so no two inputs have the same preimage.
                let mut id = blake3::Hasher::new();
                id.update(&[scheme as u8, self.key_type() as u8]).update(&self.point());
                id.update(&signed.len().to_le_bytes()).update(signed).update(signature);
                cache.verdict(B256::new(*id.finalize().as_bytes()), accepts)
            }
            None => accepts(),
        };
        if accepted { Ok(()) } else { Err(AttestationError::Signature) }
    }

    /// Verifies a device's signature over a digest. The signature is either 64 or 65 raw bytes, or a COSE_Sign1 message
    /// whose payload is the digest.
    ///
    /// # Errors
    /// Returns an error if the signature is invalid, [`Sign1::parse`] rejects it, or the meter is exhausted.
    pub fn verify_device(
        &self,
        digest: &[u8; 32],
        signature: &[u8],
        meter: &mut dyn Meter,
    ) -> Result<(), AttestationError> {
        self.verify_device_lazily(digest, &|| *digest, signature, meter)
    }

    /// Like [`Self::verify_device`], but computes the digest only if it is needed. A cache knows the verdict on a raw
    /// signature by `content`, so equal contents must have equal digests, and a content of 32 bytes must be its own.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::verify_device`].
    pub fn verify_device_lazily(
        &self,
        content: &[u8],
        digest: &dyn Fn() -> [u8; 32],
        signature: &[u8],
        meter: &mut dyn Meter,
    ) -> Result<(), AttestationError> {
        if self.meter_mapping.is_some() {
            return Err(AttestationError::Signature);
        }
        if matches!(signature.len(), 64 | 65) {
            meter.spend(Work::Signature(self.key_type()))?;
            return self
                .check(Scheme::Digest, content, signature, meter, &|| self.accepts_digest(&digest(), signature));
        }
        let message = Sign1::parse(signature, meter)?;
        if message.payload() != digest().as_slice() {
            return Err(AttestationError::Signature);
        }
        message.verify(self, &[], meter)
    }
}

/// What a key has signed. The same bytes can be valid as one and invalid as the other.
#[derive(Clone, Copy)]
enum Scheme {
    Message,
    Digest,
}

/// The accepted values of `s`. ECDSA is malleable: if `(r, s)` is valid, so is `(r, n - s)`.
#[derive(Clone, Copy, PartialEq)]
enum SRange {
    Low,
    LowOrHigh,
}

fn secp256k1_accepts(key: &secp256k1::PublicKey, digest: [u8; 32], signature: &[u8], s_range: SRange) -> bool {
    let Ok(mut signature) = Signature::from_compact(signature) else { return false };
    if s_range == SRange::LowOrHigh {
        signature.normalize_s();
    }
    SECP256K1.verify_ecdsa(Message::from_digest(digest), &signature, key).is_ok()
}

fn secp256k1_recovers(key: &secp256k1::PublicKey, digest: [u8; 32], compact: &[u8], id: u8) -> bool {
    let id = if id >= 27 { id.saturating_sub(27) } else { id };
    let Ok(id @ (RecoveryId::Zero | RecoveryId::One)) = RecoveryId::try_from(i32::from(id)) else { return false };
    let Ok(signature) = RecoverableSignature::from_compact(compact, id) else { return false };
    let mut lower = signature.to_standard();
    lower.normalize_s();
    lower == signature.to_standard()
        && SECP256K1.recover_ecdsa(Message::from_digest(digest), &signature).is_ok_and(|found| found == *key)
}

/// Verifies with AWS-LC, like the P-256 precompile (EIP-7951). It is four times as fast as the `p256` crate, which only
/// parses the keys.
fn p256_accepts(key: &p256::ecdsa::VerifyingKey, digest: &[u8; 32], signature: &[u8]) -> bool {
    let point = key.to_encoded_point(false);
    let Ok(digest) = Digest::import_less_safe(digest, &SHA256) else { return false };
    UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point.as_bytes()).verify_digest(&digest, signature).is_ok()
}

fn ed25519_accepts(key: &ed25519_dalek::VerifyingKey, message: &[u8], signature: &[u8]) -> bool {
    ed25519_dalek::Signature::from_slice(signature)
        .is_ok_and(|signature| key.verify_strict(message, &signature).is_ok())
}

/// Returns whether the y coordinate (little endian, ignoring the sign of x in the top bit) is below 2^255 - 19.
fn is_canonical(bytes: &[u8; 32]) -> bool {
    let [low, middle @ .., high] = bytes;
    !(*low >= 0xed && middle.iter().all(|byte| *byte == 0xff) && high & 0x7f == 0x7f)
}

fn ec2(key: &CoseKey) -> Result<PublicKey, AttestationError> {
    let key_type = match curve(key)? {
        iana::EllipticCurve::P_256 => KeyType::P256,
        iana::EllipticCurve::Secp256k1 => KeyType::Secp256k1,
        _ => return Err(AttestationError::Key { reason: "curve is neither P-256 nor secp256k1" }),
    };
    let point =
        key.to_sec1_octet_string().map_err(|_| AttestationError::Key { reason: "missing or invalid coordinates" })?;
    PublicKey::from_raw(key_type, &point)
}

fn okp(key: &CoseKey) -> Result<PublicKey, AttestationError> {
    if curve(key)? != iana::EllipticCurve::Ed25519 {
        return Err(AttestationError::Key { reason: "curve is not Ed25519" });
    }
    let x = parameter(key, iana::OkpKeyParameter::X as i64).and_then(Value::as_bytes);
    PublicKey::ed25519(x.ok_or(AttestationError::Key { reason: "missing x coordinate" })?)
}

fn curve(key: &CoseKey) -> Result<iana::EllipticCurve, AttestationError> {
    use coset::iana::EnumI64;
    let number = parameter(key, iana::Ec2KeyParameter::Crv as i64).and_then(Value::as_integer);
    let curve = number.and_then(|number| i64::try_from(number).ok()).and_then(iana::EllipticCurve::from_i64);
    curve.ok_or(AttestationError::Key { reason: "missing or unknown curve" })
}

fn parameter(key: &CoseKey, label: i64) -> Option<&Value> {
    key.params.iter().find(|(found, _)| *found == Label::Int(label)).map(|(_, value)| value)
}
