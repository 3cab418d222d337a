//! Parses signed device messages: an `IThings.Message` in JSON or ABI encoding.
//!
//! ```json
//! {"sequence": 7, "observedAtMs": 1760000000000, "payload": "0x…", "signature": "0x…",
//!  "thing": "0x…", "mappingId": "0x…"}
//! ```
//!
//! `thing` defaults to the thing that the topic belongs to, and `mappingId` defaults to zero.
use alloy_primitives::{B256, Bytes};
use alloy_sol_types::SolValue;
use memchr::memmem;
use pervade_contracts::{IThings, Rules};
use serde::Deserialize;
use std::sync::LazyLock;

static SIGNATURE_NAME: LazyLock<memmem::Finder<'static>> = LazyLock::new(|| memmem::Finder::new("signature"));

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct JsonMessage {
    thing: Option<B256>,
    sequence: u64,
    observed_at_ms: u64,
    mapping_id: Option<B256>,
    payload: Bytes,
    signature: Bytes,
}

/// Like [`read`], but does not work out why a body is no signed message, which costs more than decoding it.
pub(crate) fn find(body: &[u8], default_thing: B256) -> Option<IThings::Message> {
    // JSON can also spell a name with escape sequences.
    let may_be_signed = !is_json(body) || SIGNATURE_NAME.find(body).is_some() || body.contains(&b'\\');
    if may_be_signed { read(body, default_thing).ok() } else { None }
}

fn is_json(body: &[u8]) -> bool {
    body.trim_ascii_start().starts_with(b"{")
}

/// Parses a signed message that arrived on a subscription of `default_thing`.
///
/// # Errors
/// Returns a description for the operator if the chain would never accept the message.
pub(crate) fn read(body: &[u8], default_thing: B256) -> Result<IThings::Message, String> {
    let message = if is_json(body) {
        let json: JsonMessage = serde_json::from_slice(body).map_err(|error| error.to_string())?;
        IThings::Message {
            thing: json.thing.unwrap_or(default_thing),
            sequence: json.sequence,
            observedAtMs: json.observed_at_ms,
            mappingId: json.mapping_id.unwrap_or_default(),
            payload: json.payload,
            signature: json.signature,
        }
    } else {
        IThings::Message::abi_decode(body).map_err(|_| "not a JSON or ABI-encoded message".to_owned())?
    };
    // Without this check, anyone who can publish to a topic could make the gateway attest messages for any other thing.
    if message.signature.is_empty() {
        return Err("the signature is empty".to_owned());
    }
    if message.payload.len() > Rules::LATEST.limits.payload_bytes_max
        || message.signature.len() > Rules::LATEST.limits.signature_bytes_max
    {
        return Err(format!(
            "payload exceeds {} bytes or signature exceeds {signature_bytes_max} bytes",
            Rules::LATEST.limits.payload_bytes_max,
            signature_bytes_max = Rules::LATEST.limits.signature_bytes_max
        ));
    }
    Ok(message)
}

/// Returns the ABI-encoded envelope of a private message, which keeps its payload apart from the `rest`. Returns `None`
/// for an unsigned message.
pub(crate) fn rejoin(payload: &Bytes, rest: &[u8]) -> Option<Bytes> {
    let (thing, rest) = rest.split_first_chunk::<32>()?;
    let (sequence, rest) = rest.split_first_chunk()?;
    let (time, rest) = rest.split_first_chunk()?;
    let (mapping, signature) = rest.split_first_chunk::<32>()?;
    let message = IThings::Message {
        thing: thing.into(),
        sequence: u64::from_be_bytes(*sequence),
        observedAtMs: u64::from_be_bytes(*time),
        mappingId: mapping.into(),
        payload: payload.clone(),
        signature: Bytes::copy_from_slice(signature),
    };
    Some(message.abi_encode().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const THING: B256 = B256::repeat_byte(1);

    #[test]
    fn parses_json_and_abi_encodings_alike() {
        let json = br#" {"sequence": 7, "observedAtMs": 9, "payload": "0x2a", "signature": "0x0102"}"#;
        let read_json = read(json, THING).unwrap();
        assert_eq!((read_json.thing, read_json.sequence, read_json.mappingId), (THING, 7, B256::ZERO));
        assert_eq!(read(&read_json.abi_encode(), B256::ZERO).unwrap(), read_json);
    }

    #[test]
    fn finds_exactly_the_messages_that_it_can_read() {
        let signed = r#"{"sequence": 7, "observedAtMs": 9, "payload": "0x2a", "signature": "0x01"}"#;
        let escaped = signed.replace("signature", r"\u0073ignature");
        let encoded = read(signed.as_bytes(), THING).unwrap().abi_encode();
        for body in [signed.as_bytes(), escaped.as_bytes(), &encoded] {
            assert_eq!(find(body, THING), Some(read(body, THING).unwrap()));
        }
        for body in [r#"{"temperature": 21.5}"#, r#"{"signature": "0x01"}"#, "21.5"] {
            assert_eq!(find(body.as_bytes(), THING), None, "{body}");
        }
    }

    #[test]
    fn message_may_specify_thing_and_mapping() {
        let other = B256::repeat_byte(2);
        let json = format!(
            r#"{{"thing": "{other}", "mappingId": "{other}", "sequence": 0, "observedAtMs": 0, "payload": "0x", "signature": "0x01"}}"#
        );
        let message = read(json.as_bytes(), THING).unwrap();
        assert_eq!((message.thing, message.mappingId), (other, other));
    }

    #[test]
    fn rejects_malformed_unsigned_and_oversized_messages() {
        let unsigned = r#"{"sequence": 7, "observedAtMs": 9, "payload": "0x2a", "signature": "0x"}"#;
        for body in ["", "{}", "21.5", r#"{"sequence": -1}"#, unsigned] {
            assert!(read(body.as_bytes(), THING).is_err(), "{body}");
        }
        let with_payload = |bytes: usize| IThings::Message {
            thing: THING,
            sequence: 1,
            observedAtMs: 1,
            mappingId: B256::ZERO,
            payload: vec![0; bytes].into(),
            signature: vec![1; 64].into(),
        };
        assert!(read(&with_payload(Rules::LATEST.limits.payload_bytes_max).abi_encode(), THING).is_ok());
        assert!(read(&with_payload(Rules::LATEST.limits.payload_bytes_max + 1).abi_encode(), THING).is_err());
    }
}
