//! Derives the IDs and Thing Descriptions of a fleet's instances from its Thing Model.
//!
//! A Thing Model (W3C WoT Thing Description 1.1, chapter 9) contains placeholders of the form `{{NAME}}`. Each instance
//! supplies a value for each of them.
use alloc::{collections::BTreeSet, format, string::String, vec::Vec};
use alloy_primitives::{B256, keccak256};
use alloy_sol_types::SolValue;
use pervade_rules::{Limits, Rules};

/// The `@type` of a Thing Model, as a JSON string.
pub const MODEL_TYPE: &str = "\"tm:ThingModel\"";
/// The characters that values may not contain, because they are MQTT wildcards or delimit placeholders.
const RESERVED: &str = "+#{}";
/// The characters that are special in URLs or JSON strings. Escaped, each takes up to three bytes.
const ESCAPED: &str = " \"\\/%?&";

/// Finds the first placeholder and returns the text before it, its name and the text after it.
///
/// A name consists of ASCII letters, digits and `_`.
pub fn split_placeholder(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices('{').find_map(|(start, _)| {
        let (before, rest) = text.split_at_checked(start)?;
        let rest = rest.strip_prefix("{{")?;
        let (name, rest) = rest
            .split_at_checked(rest.find(|character: char| !character.is_ascii_alphanumeric() && character != '_')?)?;
        (!name.is_empty()).then_some((before, name, rest.strip_prefix("}}")?))
    })
}

/// Returns the names of the placeholders in a fleet's ID and model, sorted. Instances list their values in this order.
pub fn variables<'a>(fleet_id: &'a str, model: &'a str) -> Vec<&'a str> {
    let mut names = BTreeSet::new();
    for mut text in [fleet_id, model] {
        while let Some((_, name, rest)) = split_placeholder(text) {
            names.insert(name);
            text = rest;
        }
    }
    names.into_iter().collect()
}

/// Returns the ID of an instance by substituting its percent-encoded values into the fleet's ID.
///
/// # Errors
/// Returns an error if a value is missing or invalid, or if the ID is too long.
pub fn instance_id<S: AsRef<str>>(fleet_id: &str, values: &[(S, S)]) -> Result<String, String> {
    instance_id_with(fleet_id, values, &Rules::LATEST.limits)
}

/// Returns the ID of an instance within the limits of a particular protocol version.
///
/// # Errors
/// Returns the same errors as [`instance_id`].
pub fn instance_id_with<S: AsRef<str>>(fleet_id: &str, values: &[(S, S)], limits: &Limits) -> Result<String, String> {
    for (name, value) in values {
        let name = name.as_ref();
        let value = value.as_ref();
        let is_reserved = |character: char| character.is_ascii_control() || RESERVED.contains(character);
        if value.contains(is_reserved) {
            return Err(format!("{name} must not contain control characters or any of {RESERVED}"));
        }
        if value.split('/').any(|level| matches!(level, "" | "." | "..")) {
            return Err(format!("{name} must not be empty, `.` or `..`, and neither may a part between slashes"));
        }
        let escaped = value.matches(|character| ESCAPED.contains(character)).count();
        if value.len().saturating_add(escaped.saturating_mul(2)) > limits.fleet_value_bytes_max {
            return Err(format!(
                "{name} may have at most {} bytes, of which a space and each of{ESCAPED} take three",
                limits.fleet_value_bytes_max
            ));
        }
    }
    let id = fill(fleet_id, values, |id, value| {
        percent_encode(id, value, |character| !character.is_ascii_alphanumeric() && !"-._~:@".contains(character));
    })?;
    if id.len() > limits.thing_id_bytes_max {
        return Err(format!("the id would have more than {} bytes", limits.thing_id_bytes_max));
    }
    Ok(id)
}

/// Returns the 32-byte on-chain identifier of an instance.
pub fn instance_name(fleet: B256, id: &str) -> B256 {
    keccak256(instance_preimage(fleet, id))
}

/// Returns the bytes whose hash is the [`instance_name`].
pub fn instance_preimage(fleet: B256, id: &str) -> Vec<u8> {
    (fleet, id).abi_encode_params()
}

/// Returns the Thing Description of the instance with the given ID and values. Values are escaped, so that they
/// cannot change the structure of the document or of a URL in `href` or `base`.
///
/// # Errors
/// Returns an error if a value is missing.
pub fn describe(model: &str, fleet_id: &str, id: &str, values: &[(&str, &str)]) -> Result<String, String> {
    let model = model.replace(MODEL_TYPE, "\"Thing\"").replace(&format!("\"{fleet_id}\""), &format!("\"{id}\""));
    let in_url = |out: &mut String, value: &str| percent_encode(out, value, |character| ESCAPED.contains(character));
    let in_string = |out: &mut String, value: &str| out.push_str(&value.replace('\\', "\\\\").replace('"', "\\\""));
    let mut described = String::with_capacity(model.len());
    let mut rest = model.as_str();
    let mut previous = "";
    while let Some((before, string, after)) = split_string(rest) {
        let is_url = matches!(previous, "\"href\"" | "\"base\"") && before.trim_ascii() == ":";
        described.push_str(before);
        described.push_str(&if is_url { fill(string, values, in_url) } else { fill(string, values, in_string) }?);
        previous = string;
        rest = after;
    }
    described.push_str(rest);
    Ok(described)
}

/// Finds the first JSON string and returns the text before it, the string with its quotes, and the text after it.
fn split_string(json: &str) -> Option<(&str, &str, &str)> {
    let (before, rest) = json.split_at_checked(json.find('"')?)?;
    let mut is_escaped = false;
    let length = rest.bytes().skip(1).position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    })?;
    let (string, after) = rest.split_at_checked(length.saturating_add(2))?;
    Some((before, string, after))
}

fn percent_encode(out: &mut String, value: &str, is_encoded: impl Fn(char) -> bool) {
    for character in value.chars() {
        match is_encoded(character) {
            true => out.extend(character.encode_utf8(&mut [0; 4]).bytes().map(|byte| format!("%{byte:02X}"))),
            false => out.push(character),
        }
    }
}

fn fill<S: AsRef<str>>(mut text: &str, values: &[(S, S)], write: impl Fn(&mut String, &str)) -> Result<String, String> {
    let mut filled = String::with_capacity(text.len());
    while let Some((before, name, rest)) = split_placeholder(text) {
        let found = values.iter().find(|(known, _)| known.as_ref() == name);
        let (_, value) = found.ok_or_else(|| format!("{name} has no value"))?;
        filled.push_str(before);
        write(&mut filled, value.as_ref());
        text = rest;
    }
    filled.push_str(text);
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_sorted_and_other_braces_are_ignored() {
        assert_eq!(variables("urn:x:{{EUI}}", r#"{"a":{"b":"{{APP}}/{{{EUI}}}{?q}{{}}{{a b}}"}}"#), ["APP", "EUI"]);
    }

    #[test]
    fn values_are_percent_encoded_in_the_id() {
        let fleet = "urn:x:{{N}}";
        let values = [("N", "Küche 1")];
        let id = instance_id(fleet, &values).unwrap();
        let described = describe(r#"["tm:ThingModel","urn:x:{{N}}","z/{{N}}"]"#, fleet, &id, &values);
        assert_eq!(described.unwrap(), r#"["Thing","urn:x:K%C3%BCche%201","z/Küche 1"]"#);
    }

    #[test]
    fn values_cannot_break_out_of_strings_or_urls() {
        let values = [("N", r#"a/b?c=5% & "d\"#)];
        let model = r#"{"title":"\"href\\","href" : "http://h/{{N}}","op":["href","z/{{N}}"]}"#;
        let expected = r#"{"title":"\"href\\","href" : "http://h/a%2Fb%3Fc=5%25%20%26%20%22d%5C","op":["href","z/a/b?c=5% & \"d\\"]}"#;
        assert_eq!(describe(model, "urn:x:{{N}}", "urn:x:1", &values).unwrap(), expected);
        assert_eq!(instance_id("urn:x:{{N}}", &values).unwrap(), "urn:x:a%2Fb%3Fc%3D5%25%20%26%20%22d%5C");
    }

    #[test]
    fn enforces_limits_on_values_and_ids() {
        let id = |fleet: &str, value: &str| instance_id(fleet, &[("N", value)]);
        let longest = "x".repeat(Rules::LATEST.limits.fleet_value_bytes_max);
        assert_eq!(id("{{N}}{{N}}{{N}}{{N}}", &longest).unwrap().len(), Rules::LATEST.limits.thing_id_bytes_max);
        assert!(id("a{{N}}{{N}}{{N}}{{N}}", &longest).is_err());
        for wrong in ["", "..", "a//b", "a/../b", "/a", "+", "#", "a\n", "{{N}}", &format!("{longest}x")] {
            assert!(id("urn:x:{{N}}", wrong).is_err(), "{wrong}");
        }
        let with_space = |bytes: usize| id("urn:x:{{N}}", &format!("{:bytes$}.", "x".repeat(bytes - 1)));
        assert!(
            with_space(Rules::LATEST.limits.fleet_value_bytes_max - 3).is_ok()
                && with_space(Rules::LATEST.limits.fleet_value_bytes_max - 2).is_err()
        );
        assert_eq!(id("urn:x:{{M}}", "1").unwrap_err(), "M has no value");
    }
}
