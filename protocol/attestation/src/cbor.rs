//! Helpers for strict, depth-limited CBOR decoding.
use crate::{AttestationError, limits::CBOR_DEPTH_MAX};
use coset::cbor::{Value, de::from_reader_with_recursion_limit};
use std::collections::BTreeSet;

/// Decodes `bytes` as exactly one CBOR item. `what` names the input in errors.
///
/// # Errors
/// Returns [`AttestationError::Cbor`] if the item is malformed, is nested deeper than [`CBOR_DEPTH_MAX`], or is
/// followed by trailing bytes.
pub(crate) fn decode(what: &'static str, mut bytes: &[u8]) -> Result<Value, AttestationError> {
    match from_reader_with_recursion_limit(&mut bytes, CBOR_DEPTH_MAX) {
        Ok(value) if bytes.is_empty() => Ok(value),
        _ => Err(AttestationError::Cbor { what }),
    }
}

/// A map key in a COSE structure or a claims set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Label<'a> {
    Integer(i128),
    Text(&'a str),
}

/// Returns the labels of a map, or `None` if a key is duplicated or is neither an integer nor a string.
pub(crate) fn labels(map: &[(Value, Value)]) -> Option<BTreeSet<Label<'_>>> {
    let mut labels = BTreeSet::new();
    for (key, _) in map {
        let label = match key {
            Value::Integer(number) => Label::Integer(i128::from(*number)),
            Value::Text(text) => Label::Text(text),
            _ => return None,
        };
        if !labels.insert(label) {
            return None;
        }
    }
    Some(labels)
}

/// Returns the value as a `u64` if it is an unsigned integer.
pub(crate) fn unsigned(value: &Value) -> Option<u64> {
    value.as_integer().and_then(|integer| u64::try_from(integer).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enforces_depth_limit() {
        let nested = |depth: usize| [vec![0x81u8; depth], vec![0x00]].concat();
        assert!(decode("test", &nested(CBOR_DEPTH_MAX)).is_ok());
        assert!(decode("test", &nested(CBOR_DEPTH_MAX + 1)).is_err());
        assert!(decode("test", &vec![0x81; 20_000]).is_err());
    }

    #[test]
    fn labels_must_be_unique_integers_or_strings() {
        let map = |bytes: &[u8]| decode("test", bytes).unwrap().into_map().unwrap();
        assert_eq!(labels(&map(&[0xa2, 0x01, 0x00, 0x61, 0x61, 0x00])).unwrap().len(), 2);
        assert_eq!(labels(&map(&[0xa2, 0x01, 0x00, 0x18, 0x01, 0x00])), None, "same integer in a longer encoding");
        assert_eq!(labels(&map(&[0xa1, 0x41, 0x61, 0x00])), None, "byte string key");
    }

    #[test]
    fn rejects_empty_input_and_trailing_bytes() {
        assert!(decode("test", &[0x01]).is_ok());
        assert!(decode("test", &[]).is_err());
        assert!(decode("test", &[0x01, 0x01]).is_err());
    }
}
