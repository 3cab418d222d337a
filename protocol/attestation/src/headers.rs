//! Parses the protected and unprotected headers of a COSE message or signature (RFC 9052, 3).
use crate::{AttestationError, Validity, cbor, claims::label};
use coset::{
    AsCborValue, Header, ProtectedHeader, RegisteredLabelWithPrivate,
    cbor::Value,
    iana::{self, EnumI64},
};

/// The header labels that may be marked critical: algorithm, critical, content type and key ID (RFC 9052, 3.1).
const UNDERSTOOD_LABELS: [i64; 4] = [1, 2, 3, 4];
/// The header labels that are passed to `coset` (RFC 9052, 3.1). All others are dropped. This excludes
/// countersignatures (RFC 8152, 4.5), whose encoded headers can nest further countersignatures. Decoding them would
/// recurse to a depth that only the message length bounds.
const DECODED_LABELS: std::ops::RangeInclusive<u64> = 1..=6;

/// The label of the key ID.
const KEY_ID: u64 = 4;
/// The label of the CWT claims (RFC 9597, 2).
const CWT_CLAIMS: i64 = 15;

/// The validated headers of one COSE layer. Labels are unique and every critical label is understood.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Headers {
    /// The protected header bytes as they are signed. Empty if there are no protected parameters.
    encoded: Vec<u8>,
    algorithm: Option<RegisteredLabelWithPrivate<iana::Algorithm>>,
    key_id: Vec<u8>,
    validity: Validity,
}

impl Headers {
    /// Parses the first two elements of a message or signature.
    ///
    /// # Errors
    /// Returns an error if a header is malformed, a label is duplicated, or a critical label is not understood.
    pub(crate) fn read(protected: Value, unprotected: Value) -> Result<Self, AttestationError> {
        let malformed = || AttestationError::Message {
            reason: "expected a serialized protected header map and an unprotected header map",
        };
        let (Value::Bytes(encoded), Value::Map(unprotected)) = (protected, unprotected) else {
            return Err(malformed());
        };
        let inside =
            if encoded.is_empty() { Value::Map(Vec::new()) } else { cbor::decode("protected header", &encoded)? };
        let Value::Map(inside) = inside else { return Err(malformed()) };
        let (Some(labels), Some(unprotected_labels)) = (cbor::labels(&inside), cbor::labels(&unprotected)) else {
            return Err(AttestationError::Message {
                reason: "header label is duplicated or is neither an integer nor a string",
            });
        };
        if !labels.is_disjoint(&unprotected_labels) {
            return Err(AttestationError::Message {
                reason: "label appears in both the protected and the unprotected header",
            });
        }
        // An empty protected map is signed as a zero-length string, however it was encoded (RFC 9052, 4.4).
        let encoded = if inside.is_empty() { Vec::new() } else { encoded };
        let validity = validity(&inside);
        let inside = header(inside)?;
        let outside = header(unprotected)?;
        check_critical(&inside, &outside)?;
        let key_id = if inside.key_id.is_empty() { outside.key_id } else { inside.key_id };
        Ok(Self { encoded, algorithm: inside.alg, key_id, validity })
    }

    /// Returns the protected header as it is signed.
    pub(crate) fn protected(&self) -> ProtectedHeader {
        ProtectedHeader { original_data: Some(self.encoded.clone()), header: Header::default() }
    }

    /// Returns the algorithm from the protected header, if present.
    pub(crate) fn algorithm(&self) -> Option<&RegisteredLabelWithPrivate<iana::Algorithm>> {
        self.algorithm.as_ref()
    }

    /// Returns the key ID, which is only a hint. It is empty if there is none.
    pub(crate) fn key_id(&self) -> &[u8] {
        &self.key_id
    }

    /// Returns the times in the protected header.
    pub(crate) fn validity(&self) -> Validity {
        self.validity
    }
}

/// Reads the times among a protected header's CWT claims. A malformed one counts as missing, like any unknown parameter.
fn validity(protected: &[(Value, Value)]) -> Validity {
    fn entry(map: &[(Value, Value)], label: i64) -> Option<&Value> {
        map.iter().find(|(key, _)| *key == Value::from(label)).map(|(_, value)| value)
    }
    let Some(claims) = entry(protected, CWT_CLAIMS).and_then(Value::as_map) else { return Validity::default() };
    let time = |label| entry(claims, label).and_then(cbor::unsigned);
    Validity { issued_s: time(label::ISSUED), expires_s: time(label::EXPIRES) }
}

fn check_critical(inside: &Header, outside: &Header) -> Result<(), AttestationError> {
    if !outside.crit.is_empty() {
        return Err(AttestationError::Message { reason: "critical labels must be protected" });
    }
    let understood = |label: &RegisteredLabelWithPrivate<iana::HeaderParameter>| match label {
        RegisteredLabelWithPrivate::Assigned(label) => UNDERSTOOD_LABELS.contains(&label.to_i64()),
        _ => false,
    };
    if inside.crit.iter().all(understood) {
        Ok(())
    } else {
        Err(AttestationError::Message { reason: "unsupported critical label" })
    }
}

fn header(mut map: Vec<(Value, Value)>) -> Result<Header, AttestationError> {
    map.retain(|(label, value)| match cbor::unsigned(label) {
        // Some encoders write the key ID as a string. It is only a hint, so ignore it instead of failing.
        Some(KEY_ID) => value.as_bytes().is_some_and(|id| !id.is_empty()),
        label => label.is_some_and(|label| DECODED_LABELS.contains(&label)),
    });
    Header::from_cbor_value(Value::Map(map)).map_err(|_| AttestationError::Message { reason: "malformed header" })
}
