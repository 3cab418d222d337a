//! Runs Project Wycheproof's vectors for ECDSA with SHA-256 over secp256k1 and P-256, and for Ed25519.
use super::{Verdict, expect};
use pervade_attestation::{AttestationError, CountingMeter, KeyType, PublicKey};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::path::Path;

const UNSUPPORTED: &str = "unsupported algorithm, curve or hash function";

pub(super) fn run(file: &Path, content: &[u8]) -> Option<Vec<(String, Result<(), Verdict>)>> {
    file.extension().filter(|extension| *extension == "json")?;
    let suite: Value = serde_json::from_slice(content).ok()?;
    let mut results = Vec::new();
    for group in suite["testGroups"].as_array()? {
        let scheme = SignatureScheme::detect(group);
        for test in group["tests"].as_array()? {
            let result = match scheme {
                Some(scheme) => check(scheme, group, test),
                None => Err(Verdict::Skipped(UNSUPPORTED)),
            };
            results.push((test["tcId"].to_string(), result));
        }
    }
    Some(results)
}

/// The signature scheme and encoding of a test group.
#[derive(Clone, Copy, PartialEq)]
enum SignatureScheme {
    /// ECDSA in DER encoding.
    Der(KeyType),
    /// ECDSA in IEEE P1363 encoding, which is `r` followed by `s`.
    P1363(KeyType),
    /// ECDSA in DER encoding with a low `s` value.
    Bitcoin,
    EdDsa,
}

impl SignatureScheme {
    fn detect(group: &Value) -> Option<Self> {
        let curve = match key_of(group)["curve"].as_str()? {
            "edwards25519" => return (group["type"] == "EddsaVerify").then_some(Self::EdDsa),
            "secp256k1" | "P-256K" => KeyType::Secp256k1,
            "secp256r1" | "P-256" => KeyType::P256,
            _ => return None,
        };
        match group["type"].as_str()? {
            _ if group["sha"] != "SHA-256" => None,
            "EcdsaVerify" => Some(Self::Der(curve)),
            "EcdsaP1363Verify" => Some(Self::P1363(curve)),
            "EcdsaBitcoinVerify" if curve == KeyType::Secp256k1 => Some(Self::Bitcoin),
            _ => None,
        }
    }

    fn verify(self, group: &Value, message: &[u8], signature: &[u8]) -> Result<(), AttestationError> {
        let key_type = match self {
            Self::Der(key_type) | Self::P1363(key_type) => key_type,
            Self::Bitcoin => KeyType::Secp256k1,
            Self::EdDsa => KeyType::Ed25519,
        };
        let field = if self == Self::EdDsa { "pk" } else { "uncompressed" };
        let key = PublicKey::from_raw(key_type, &hex_of(&key_of(group)[field]))?;
        let halves = match self {
            Self::Der(_) | Self::Bitcoin => decode_der(signature).ok_or(AttestationError::Signature)?.to_vec(),
            Self::P1363(_) | Self::EdDsa => signature.to_vec(),
        };
        match self {
            Self::Bitcoin => key.verify_digest(&Sha256::digest(message).into(), &halves, &mut CountingMeter::default()),
            _ => key.verify_message(message, &halves, &mut CountingMeter::default()),
        }
    }
}

fn check(scheme: SignatureScheme, group: &Value, test: &Value) -> Result<(), Verdict> {
    let result = scheme.verify(group, &hex_of(&test["msg"]), &hex_of(&test["sig"]));
    match test["result"].as_str() {
        // The suite allows either outcome.
        Some("acceptable") => Ok(()),
        Some(expected) => expect(expected == "valid", result),
        None => Err(Verdict::Failed("the test has no result".into())),
    }
}

/// Returns a group's public key. The first version of the format used the field name `key`.
fn key_of(group: &Value) -> &Value {
    group.get("publicKey").unwrap_or(&group["key"])
}

fn hex_of(value: &Value) -> Vec<u8> {
    hex::decode(value.as_str().unwrap_or_default()).unwrap_or_default()
}

/// Decodes a DER signature into `r` and `s`. It requires minimal lengths, minimal positive integers and no trailing
/// bytes (X.690).
fn decode_der(bytes: &[u8]) -> Option<[u8; 64]> {
    let (body, []) = element(0x30, bytes)? else { return None };
    let (r, rest) = element(0x02, body)?;
    let (s, []) = element(0x02, rest)? else { return None };
    let mut halves = [0; 64];
    let (first, second) = halves.split_at_mut(32);
    for (half, integer) in [(first, r), (second, s)] {
        let digits = match integer {
            [] => return None,
            [0, next, ..] if *next < 0x80 => return None,
            [0, digits @ ..] => digits,
            [first, ..] if *first >= 0x80 => return None,
            digits => digits,
        };
        let start = 32usize.checked_sub(digits.len())?;
        half.get_mut(start..)?.copy_from_slice(digits);
    }
    Some(halves)
}

fn element(tag: u8, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    match bytes {
        [found, 0x81, length, rest @ ..] if *found == tag && *length >= 0x80 => {
            rest.split_at_checked(usize::from(*length))
        }
        [found, length, rest @ ..] if *found == tag && *length < 0x80 => rest.split_at_checked(usize::from(*length)),
        _ => None,
    }
}
