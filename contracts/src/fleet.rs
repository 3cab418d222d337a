//! Derives the IDs and Thing Descriptions of a fleet's instances from its Thing Model.
//!
//! A Thing Model (W3C WoT Thing Description 1.1, chapter 9) contains placeholders of the form `{{NAME}}`. Each instance
//! supplies a value for each of them.
use crate::limits::{FLEET_VALUE_BYTES_MAX, THING_ID_BYTES_MAX};
use alloc::{collections::BTreeSet, format, string::String, vec::Vec};
use alloy_primitives::{B256, keccak256};
use alloy_sol_types::SolValue;

/// The `@type` of a Thing Model, as a JSON string.
pub const MODEL_TYPE: &str = "\"tm:ThingModel\"";
/// The characters that values may not contain, because they are special in JSON strings, URLs or MQTT topics.
const RESERVED: &str = "\"\\/+#{}%?&";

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
    for (name, value) in values {
        let (name, value) = (name.as_ref(), value.as_ref());
        let is_reserved = |character: char| character.is_ascii_control() || RESERVED.contains(character);
        if value.len() > FLEET_VALUE_BYTES_MAX || matches!(value, "" | "." | "..") || value.contains(is_reserved) {
            return Err(format!("{name} must have 1 to {FLEET_VALUE_BYTES_MAX} bytes, and none of {RESERVED}"));
        }
    }
    let id = fill(fleet_id, values, |id, value| {
        for byte in value.bytes() {
            match byte.is_ascii_alphanumeric() || b"-._~:@".contains(&byte) {
                true => id.push(byte.into()),
                false => id.push_str(&format!("%{byte:02X}")),
            }
        }
    })?;
    if id.len() > THING_ID_BYTES_MAX {
        return Err(format!("the id would have more than {THING_ID_BYTES_MAX} bytes"));
    }
    Ok(id)
}

/// Returns the 32-byte on-chain identifier of an instance.
pub fn instance_name(fleet: B256, id: &str) -> B256 {
    keccak256((fleet, id).abi_encode_params())
}

/// Returns the Thing Description of the instance with the given ID and values.
///
/// # Errors
/// Returns an error if a value is missing.
pub fn describe(model: &str, fleet_id: &str, id: &str, values: &[(&str, &str)]) -> Result<String, String> {
    let model = model.replace(MODEL_TYPE, "\"Thing\"").replace(&format!("\"{fleet_id}\""), &format!("\"{id}\""));
    fill(&model, values, String::push_str)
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
    fn values_are_percent_encoded_only_in_the_id() {
        let (fleet, values) = ("urn:x:{{N}}", [("N", "Küche 1")]);
        let id = instance_id(fleet, &values).unwrap();
        let described = describe(r#"["tm:ThingModel","urn:x:{{N}}","z/{{N}}"]"#, fleet, &id, &values);
        assert_eq!(described.unwrap(), r#"["Thing","urn:x:K%C3%BCche%201","z/Küche 1"]"#);
    }

    #[test]
    fn enforces_limits_on_values_and_ids() {
        let id = |fleet: &str, value: &str| instance_id(fleet, &[("N", value)]);
        let longest = "x".repeat(FLEET_VALUE_BYTES_MAX);
        assert_eq!(id("{{N}}{{N}}{{N}}{{N}}", &longest).unwrap().len(), THING_ID_BYTES_MAX);
        assert!(id("a{{N}}{{N}}{{N}}{{N}}", &longest).is_err());
        for wrong in ["", "..", "a/b", "a\"", "+", "#", "a\n", "{{N}}", &format!("{longest}x")] {
            assert!(id("urn:x:{{N}}", wrong).is_err(), "{wrong}");
        }
        assert_eq!(id("urn:x:{{M}}", "1").unwrap_err(), "M has no value");
    }
}
