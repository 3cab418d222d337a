//! Verifies data that is signed by one key, or by a quorum, from a known set.
use crate::{AttestationError, Meter, PublicKey, Sign1, Work, cbor, error::limit};
use coset::cbor::Value;

/// A payload whose signatures have been verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignedPayload {
    /// The payload, exactly as it was signed.
    pub bytes: Vec<u8>,
    /// The earliest times that its signers state. A time is missing unless all of them state one.
    pub validity: Validity,
}

/// The times among the CWT claims of a protected header (RFC 9597), in Unix seconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Validity {
    /// The claim `iat`.
    pub issued_s: Option<u64>,
    /// The claim `exp`.
    pub expires_s: Option<u64>,
}

impl Validity {
    /// Returns the times on which two signers agree, so that neither can extend the life of a payload on its own.
    fn meet(self, other: Self) -> Self {
        // `None` is less than any time.
        Self { issued_s: self.issued_s.min(other.issued_s), expires_s: self.expires_s.min(other.expires_s) }
    }
}

/// Verifies that one of `keys` signed a COSE_Sign1 message and returns its payload.
///
/// # Errors
/// Returns an error if [`Sign1::parse`] rejects the message, none of the keys signed it, or the meter is exhausted.
pub fn verify_signed(
    keys: &[PublicKey],
    message: &[u8],
    meter: &mut dyn Meter,
) -> Result<SignedPayload, AttestationError> {
    let message = Sign1::parse(message, meter)?;
    signer_index(keys, &message, meter)?;
    Ok(message.into_payload())
}

/// Verifies that more than two thirds of `keys` signed the same payload and returns that payload.
///
/// `messages` is a CBOR array. Each element is a tagged or untagged COSE_Sign1 message, or a byte string that contains
/// one.
///
/// # Errors
/// Returns the same errors as [`verify_signed`]. Returns [`AttestationError::Message`] if the input is not an array,
/// the payloads differ, or a key signed twice, and [`AttestationError::Signature`] if too few keys signed.
pub fn verify_quorum(
    keys: &[PublicKey],
    messages: &[u8],
    meter: &mut dyn Meter,
) -> Result<SignedPayload, AttestationError> {
    limit("bytes in a quorum proof", messages.len(), meter.limits().token_bytes_max)?;
    meter.spend(Work::Decode { bytes: messages.len() })?;
    let Value::Array(messages) = cbor::decode("quorum proof", messages)? else {
        return Err(AttestationError::Message { reason: "expected an array of messages" });
    };
    limit("messages in a quorum proof", messages.len(), keys.len())?;
    let mut signed = vec![false; keys.len()];
    let mut payload: Option<SignedPayload> = None;
    for message in messages {
        let message = match message {
            Value::Bytes(bytes) => Sign1::parse(&bytes, meter)?,
            value => Sign1::from_value(value)?,
        };
        let index = signer_index(keys, &message, meter)?;
        match signed.get_mut(index) {
            Some(already) if !*already => *already = true,
            _ => return Err(AttestationError::Message { reason: "a key signed twice" }),
        }
        let next = message.into_payload();
        match &mut payload {
            None => payload = Some(next),
            Some(first) if first.bytes == next.bytes => first.validity = first.validity.meet(next.validity),
            Some(_) => return Err(AttestationError::Message { reason: "payloads differ" }),
        }
    }
    let count = signed.iter().filter(|signed| **signed).count();
    match payload {
        Some(payload) if count.saturating_mul(3) > keys.len().saturating_mul(2) => Ok(payload),
        _ => Err(AttestationError::Signature),
    }
}

/// Returns the index of the key that signed `message`.
fn signer_index(keys: &[PublicKey], message: &Sign1, meter: &mut dyn Meter) -> Result<usize, AttestationError> {
    for (index, key) in keys.iter().enumerate() {
        match message.verify(key, &[], meter) {
            Err(AttestationError::Signature) => {}
            Err(other) => return Err(other),
            Ok(()) => return Ok(index),
        }
    }
    Err(AttestationError::Signature)
}
