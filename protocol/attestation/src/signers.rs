//! Verifies data that is signed by one key, or by a quorum, from a known set.
use crate::{AttestationError, Meter, PublicKey, Sign1, Work, cbor, error::limit};
use coset::cbor::Value;

/// Verifies that one of `keys` signed a COSE_Sign1 message and returns its payload.
///
/// # Errors
/// Returns an error if [`Sign1::parse`] rejects the message, none of the keys signed it, or the meter is exhausted.
pub fn verify_signed(keys: &[PublicKey], message: &[u8], meter: &mut dyn Meter) -> Result<Vec<u8>, AttestationError> {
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
pub fn verify_quorum(keys: &[PublicKey], messages: &[u8], meter: &mut dyn Meter) -> Result<Vec<u8>, AttestationError> {
    limit("bytes in a quorum proof", messages.len(), meter.limits().token_bytes_max)?;
    meter.spend(Work::Decode { bytes: messages.len() })?;
    let Value::Array(messages) = cbor::decode("quorum proof", messages)? else {
        return Err(AttestationError::Message { reason: "expected an array of messages" });
    };
    limit("messages in a quorum proof", messages.len(), keys.len())?;
    let mut signed = vec![false; keys.len()];
    let mut payload: Option<Vec<u8>> = None;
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
        match &payload {
            None => payload = Some(message.into_payload()),
            Some(first) if first.as_slice() == message.payload() => {}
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
