//! Normalizes device identifiers: RFC 9039 URNs, EUI-48, EUI-64 and UUIDs.

use crate::base64;
use alloy_primitives::hex;

/// Returns the canonical form of a device URN, a UUID, or an EUI that is written with separators.
pub(super) fn canonical(text: &str) -> Option<String> {
    if let Some(rest) = strip_prefix_ignore_case(text, "urn:dev:mac:") {
        // One of these characters starts the component part. The address itself may contain other separators.
        let end = rest.find(['_', ';', '/', ':']).unwrap_or(rest.len());
        let (address, component) = rest.split_at_checked(end)?;
        return Some(format!("{}{component}", eui(address)?));
    }
    if let Some(rest) = strip_prefix_ignore_case(text, "urn:dev:ow:") {
        let (address, component) = rest.split_at_checked(16).filter(|(address, _)| is_hex(address))?;
        return Some(format!("urn:dev:ow:{}{component}", address.to_ascii_lowercase()));
    }
    if let Some(rest) = strip_prefix_ignore_case(text, "urn:uuid:").filter(|rest| rest.len() == 36) {
        return Some(format!("urn:uuid:{}", rest.to_ascii_lowercase()));
    }
    if is_uuid(text) {
        return Some(format!("urn:uuid:{}", text.to_ascii_lowercase()));
    }
    if text.contains([':', '-', '.']) { eui(text) } else { None }
}

/// Returns the URN of an EUI-64 or EUI-48 (MAC address), written with or without separators or `0x`. An EUI-48 is
/// expanded to an EUI-64 by inserting `fffe` in the middle, as RFC 9039 requires.
fn eui(text: &str) -> Option<String> {
    let bare = text.strip_prefix("0x").unwrap_or(text);
    let groups: Vec<&str> = bare.split([':', '-', '.']).collect();
    let width = groups.first()?.len();
    let grouped = groups.len() == 1 || matches!((groups.len(), width), (6 | 8, 2) | (3 | 4, 4));
    if !grouped || groups.iter().any(|group| group.len() != width || !is_hex(group)) {
        return None;
    }
    let digits = groups.concat().to_ascii_lowercase();
    match digits.len() {
        16 => Some(format!("urn:dev:mac:{digits}")),
        12 => digits.split_at_checked(6).map(|(oui, number)| format!("urn:dev:mac:{oui}fffe{number}")),
        _ => None,
    }
}

/// Parses an EUI from a network server: any format that [`eui`] accepts, or eight bytes in base64 (ChirpStack 3).
pub(crate) fn parse_server_eui(text: &str) -> Option<String> {
    eui(text).or_else(|| {
        let bytes = base64::decode(text).filter(|bytes| text.ends_with('=') && bytes.len() == 8)?;
        eui(&hex::encode(bytes))
    })
}

/// Returns whether `text` is a UUID, with groups of 8, 4, 4, 4 and 12 hexadecimal digits (RFC 9562).
fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && text.split('-').all(is_hex)
}

fn is_hex(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Strips `prefix` from `text`, ignoring ASCII case.
pub(super) fn strip_prefix_ignore_case<'t>(text: &'t str, prefix: &str) -> Option<&'t str> {
    let (first, rest) = text.split_at_checked(prefix.len())?;
    first.eq_ignore_ascii_case(prefix).then_some(rest)
}
