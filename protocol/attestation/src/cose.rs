//! Parses and verifies COSE_Sign1 and COSE_Sign messages (RFC 9052, 4).
use crate::{
    Algorithm, AttestationError, Meter, PublicKey, SignedPayload, Work, cbor, error::limit, headers::Headers,
    limits::SIGNATURES_MAX, signature::Signature,
};
use coset::cbor::Value;

/// The CBOR Web Token tag, which may precede the COSE tag (RFC 8392, 6).
const TAG_CWT: u64 = 61;
/// The COSE_Sign1 tag (RFC 9052, 2).
const TAG_SIGN1: u64 = 18;
/// The COSE_Sign tag (RFC 9052, 2).
const TAG_SIGN: u64 = 98;

/// A COSE_Sign1 message whose signature has not been verified.
///
/// Parsing is strict. The payload must be attached, the algorithm must be in the protected header, no label may appear
/// in both headers, and every critical header must be understood. Other header parameters, such as certificates and
/// countersignatures, are ignored.
#[derive(Debug, Clone, PartialEq)]
pub struct Sign1 {
    signature: Signature,
    payload: Vec<u8>,
}

impl Sign1 {
    /// Decodes a message that is untagged, has tag 18, or has tags 61 and 18.
    ///
    /// # Errors
    /// Returns an error if the message is malformed or too large, its algorithm is unprotected or unsupported, its
    /// payload is detached, or the meter is exhausted.
    pub fn parse(bytes: &[u8], meter: &mut dyn Meter) -> Result<Self, AttestationError> {
        Self::from_value(decode(bytes, meter)?)
    }

    /// Builds a message from decoded CBOR. See [`Self::parse`].
    pub(crate) fn from_value(value: Value) -> Result<Self, AttestationError> {
        let (tag, value) = untagged(value)?;
        if tag == Some(TAG_SIGN) {
            return Err(AttestationError::Message { reason: "expected COSE_Sign1, found COSE_Sign" });
        }
        let [protected, unprotected, payload, signature] = elements(value)?;
        let headers = Headers::read(protected, unprotected)?;
        let Value::Bytes(signature) = signature else {
            return Err(AttestationError::Message { reason: "signature is not a byte string" });
        };
        Ok(Self { signature: Signature::new(headers, signature)?, payload: attached(payload)? })
    }

    /// Returns the payload.
    pub fn payload(&self) -> &[u8] {
        &self.payload
    }

    /// Consumes the message and returns its payload, with the times in its protected header.
    pub(crate) fn into_payload(self) -> SignedPayload {
        SignedPayload { validity: self.signature.validity(), bytes: self.payload }
    }

    /// Returns the signature algorithm.
    pub fn algorithm(&self) -> Algorithm {
        self.signature.algorithm()
    }

    /// Returns the key ID, which is only a hint. It is empty if the message has none.
    pub fn key_id(&self) -> &[u8] {
        self.signature.key_id()
    }

    /// Verifies the signature. `external_aad` is additional authenticated data that is not part of the message.
    ///
    /// # Errors
    /// Returns [`AttestationError::Signature`] if the signature is invalid or the key type does not match the
    /// algorithm, or an error if the meter is exhausted.
    pub fn verify(&self, key: &PublicKey, external_aad: &[u8], meter: &mut dyn Meter) -> Result<(), AttestationError> {
        self.signature.verify(None, &self.payload, key, external_aad, meter)
    }
}

/// A COSE_Sign message with one or more unverified signatures, each with its own headers.
///
/// The rules of [`Sign1`] apply to the message headers and to the headers of each signature, except that only
/// signatures need an algorithm. Signatures with unsupported algorithms are skipped as long as one supported signature
/// remains.
#[derive(Debug, Clone, PartialEq)]
pub struct Sign {
    headers: Headers,
    signatures: Vec<Signature>,
    payload: Vec<u8>,
}

impl Sign {
    /// Decodes a message that is untagged, has tag 98, or has tags 61 and 98.
    ///
    /// # Errors
    /// Returns the same errors as [`Sign1::parse`]. An unsupported algorithm is an error only if no signature uses a
    /// supported one.
    pub fn parse(bytes: &[u8], meter: &mut dyn Meter) -> Result<Self, AttestationError> {
        let (tag, value) = untagged(decode(bytes, meter)?)?;
        if tag == Some(TAG_SIGN1) {
            return Err(AttestationError::Message { reason: "expected COSE_Sign, found COSE_Sign1" });
        }
        Self::from_untagged(value)
    }

    fn from_untagged(value: Value) -> Result<Self, AttestationError> {
        let [protected, unprotected, payload, signatures] = elements(value)?;
        let headers = Headers::read(protected, unprotected)?;
        let Value::Array(encoded) = signatures else {
            return Err(AttestationError::Message { reason: "signatures are not an array" });
        };
        limit("signatures in a message", encoded.len(), SIGNATURES_MAX)?;
        let mut signatures = Vec::with_capacity(encoded.len());
        let mut unsupported = None;
        for signature in encoded {
            match parse_signature(signature) {
                Ok(signature) => signatures.push(signature),
                Err(error @ AttestationError::UnsupportedAlgorithm { .. }) => unsupported = Some(error),
                Err(other) => return Err(other),
            }
        }
        match unsupported {
            _ if !signatures.is_empty() => Ok(Self { headers, signatures, payload: attached(payload)? }),
            Some(error) => Err(error),
            None => Err(AttestationError::Message { reason: "no signatures" }),
        }
    }

    /// Returns the payload.
    pub fn payload(&self) -> &[u8] {
        &self.payload
    }

    /// Verifies that `key` made one of the signatures. `external_aad` is additional authenticated data that is not part
    /// of the message.
    ///
    /// # Errors
    /// Returns [`AttestationError::Signature`] if no signature is valid for the key, or an error if the meter is
    /// exhausted.
    pub fn verify(&self, key: &PublicKey, external_aad: &[u8], meter: &mut dyn Meter) -> Result<(), AttestationError> {
        first_valid(self.signatures.iter(), |signature| {
            signature.verify(Some(&self.headers), &self.payload, key, external_aad, meter)
        })
    }
}

/// A COSE_Sign1 or COSE_Sign message.
pub(crate) enum CoseMessage {
    Single(Sign1),
    Multi(Sign),
}

impl CoseMessage {
    /// Decodes a message. The tag determines its type. An untagged message is a COSE_Sign if its fourth element is an
    /// array.
    ///
    /// # Errors
    /// Returns the same errors as [`Sign1::parse`] and [`Sign::parse`].
    pub(crate) fn parse(bytes: &[u8], meter: &mut dyn Meter) -> Result<Self, AttestationError> {
        let (tag, value) = untagged(decode(bytes, meter)?)?;
        let has_signature_array = || matches!(value.as_array().map(Vec::as_slice), Some([_, _, _, Value::Array(_)]));
        if tag == Some(TAG_SIGN) || (tag.is_none() && has_signature_array()) {
            Sign::from_untagged(value).map(Self::Multi)
        } else {
            Sign1::from_value(value).map(Self::Single)
        }
    }

    pub(crate) fn payload(&self) -> &[u8] {
        match self {
            Self::Single(message) => message.payload(),
            Self::Multi(message) => message.payload(),
        }
    }

    /// Verifies that one of `keys` made one of the signatures. Each key is paired with its key ID, which may be empty.
    /// A key is only tried if its type and ID are compatible with the signature.
    ///
    /// # Errors
    /// Returns [`AttestationError::Signature`] if no pair is valid, or an error if the meter is exhausted.
    pub(crate) fn verify_any(
        &self,
        keys: &[(PublicKey, Vec<u8>)],
        meter: &mut dyn Meter,
    ) -> Result<(), AttestationError> {
        let (body, signatures) = match self {
            Self::Single(message) => (None, std::slice::from_ref(&message.signature)),
            Self::Multi(message) => (Some(&message.headers), message.signatures.as_slice()),
        };
        let pairs = signatures.iter().flat_map(|signature| keys.iter().map(move |(key, id)| (signature, key, id)));
        let candidates = pairs.filter(|(signature, key, id)| signature.matches_key(key, id));
        first_valid(candidates, |(signature, key, _)| signature.verify(body, self.payload(), key, &[], meter))
    }
}

/// Checks candidates until one is valid. Any error other than an invalid signature ends the search.
fn first_valid<T>(
    candidates: impl Iterator<Item = T>,
    mut check: impl FnMut(T) -> Result<(), AttestationError>,
) -> Result<(), AttestationError> {
    for candidate in candidates {
        match check(candidate) {
            Err(AttestationError::Signature) => {}
            result => return result,
        }
    }
    Err(AttestationError::Signature)
}

fn decode(bytes: &[u8], meter: &mut dyn Meter) -> Result<Value, AttestationError> {
    limit("bytes in a COSE message", bytes.len(), meter.limits().token_bytes_max)?;
    meter.spend(Work::Decode { bytes: bytes.len() })?;
    cbor::decode("COSE message", bytes)
}

/// Strips the CWT and COSE tags. Returns the COSE tag, if any, and the inner value.
fn untagged(value: Value) -> Result<(Option<u64>, Value), AttestationError> {
    let form = |value: Value| match value {
        Value::Tag(tag @ (TAG_SIGN1 | TAG_SIGN), inner) => Ok((Some(tag), *inner)),
        _ => Err(AttestationError::Message { reason: "expected tag 18 or 98, optionally preceded by tag 61" }),
    };
    match value {
        Value::Tag(TAG_CWT, inner) => form(*inner),
        value @ Value::Tag(..) => form(value),
        value => Ok((None, value)),
    }
}

fn elements(value: Value) -> Result<[Value; 4], AttestationError> {
    let malformed = AttestationError::Message { reason: "expected an array of two headers, a payload and a signature" };
    value.into_array().ok().and_then(|elements| elements.try_into().ok()).ok_or(malformed)
}

fn attached(payload: Value) -> Result<Vec<u8>, AttestationError> {
    match payload {
        Value::Bytes(payload) => Ok(payload),
        Value::Null => Err(AttestationError::DetachedPayload),
        _ => Err(AttestationError::Message { reason: "payload is not a byte string" }),
    }
}

fn parse_signature(value: Value) -> Result<Signature, AttestationError> {
    let malformed =
        AttestationError::Message { reason: "expected each signature to be an array of two headers and a byte string" };
    let parts: Option<[Value; 3]> = value.into_array().ok().and_then(|parts| parts.try_into().ok());
    match parts {
        Some([protected, unprotected, Value::Bytes(bytes)]) => {
            Signature::new(Headers::read(protected, unprotected)?, bytes)
        }
        _ => Err(malformed),
    }
}
