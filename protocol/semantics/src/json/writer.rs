//! A deterministic JSON serializer that emits no whitespace.
use super::DocumentValue;
use std::fmt::Write as _;

/// Serializes a value. Keys are sorted bytewise. Byte strings are encoded as unpadded base64url, as in RFC 8428.
pub fn write(value: &DocumentValue) -> String {
    let mut text = String::new();
    append(value, &mut text);
    text
}

fn append(value: &DocumentValue, out: &mut String) {
    match value {
        DocumentValue::Null | DocumentValue::Invalid(_) => out.push_str("null"),
        DocumentValue::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        DocumentValue::Number(number) => {
            let _ = write!(out, "{number}");
        }
        DocumentValue::Text(text) => quote(text, out),
        DocumentValue::Bytes(bytes) => quote(&crate::base64::encode(bytes), out),
        DocumentValue::Array(elements) => {
            out.push('[');
            for (position, element) in elements.iter().enumerate() {
                if position > 0 {
                    out.push(',');
                }
                append(element, out);
            }
            out.push(']');
        }
        DocumentValue::Object(members) => {
            out.push('{');
            for (position, (name, member)) in members.iter().enumerate() {
                if position > 0 {
                    out.push(',');
                }
                quote(name, out);
                out.push(':');
                append(member, out);
            }
            out.push('}');
        }
    }
}

/// Quotes a string for an error message. Unlike `{:?}`, the result does not depend on the compiler's Unicode version.
pub(crate) fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len().saturating_add(2));
    quote(text, &mut out);
    out
}

fn quote(text: &str, out: &mut String) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            control if control < ' ' => {
                let _ = write!(out, "\\u{:04x}", u32::from(control));
            }
            other => out.push(other),
        }
    }
    out.push('"');
}
