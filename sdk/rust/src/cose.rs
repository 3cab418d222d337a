//! Encodes COSE_Sign1 (RFC 9052) signatures whose payload is a digest.
//!
//! ```text
//! signed   ["Signature1", protected, h'', digest]
//! sent     18([protected, {}, digest, signature])
//! ```
//!
//! Every field has a fixed length, so the surrounding CBOR is constant and firmware does not need an encoder.
use crate::{Key, KeyError};
use alloy_primitives::{B256, Bytes};
use k256::sha2::{Digest, Sha256};
use pervade_contracts::IThings::KeyType;

/// Signs a digest and returns the encoded COSE_Sign1 structure.
pub(crate) fn sign1(key: &impl Key, digest: &B256) -> Result<Bytes, KeyError> {
    // The protected header is a byte string that contains {1: algorithm}.
    let protected: &[u8] = match key.key_type() {
        KeyType::Secp256k1 => b"\x44\xa1\x01\x38\x2e", // ES256K, -47 (RFC 8812)
        KeyType::P256 => b"\x43\xa1\x01\x26",          // ES256, -7 (RFC 9053)
        KeyType::Ed25519 => b"\x43\xa1\x01\x27",       // EdDSA, -8 (RFC 9053)
        _ => return Err(KeyError::Malformed),
    };
    let signed: [&[u8]; _] = [b"\x84\x6aSignature1", protected, b"\x40\x58\x20", digest.as_slice()];
    let signature = match key.key_type() {
        KeyType::Ed25519 => key.sign_message(&signed.concat())?,
        _ => key.sign(&B256::new(Sha256::digest(signed.concat()).into()))?,
    };
    let sent: [&[u8]; _] = [b"\xd2\x84", protected, b"\xa0\x58\x20", digest.as_slice(), b"\x58\x40", &signature];
    Ok(sent.concat().into())
}
