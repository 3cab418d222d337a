//! Fleets: a Thing Model (W3C WoT Thing Description 1.1, chapter 9) whose placeholders, `{{NAME}}`, each instance fills in.
use crate::limits::{FLEET_VALUE_BYTES_MAX, THING_ID_BYTES_MAX};
use alloc::{collections::BTreeSet, format, string::String, vec::Vec};
use alloy_primitives::{B256, keccak256};
use alloy_sol_types::SolValue;

/// The `@type` of a Thing Model, as it stands in JSON.
pub const MODEL_TYPE: &str = "\"tm:ThingModel\"";
/// What has a meaning in JSON strings, URLs or MQTT topics.
const RESERVED: &str = "\"\\/+#{}%?&";

/// The first placeholder of a text: what is before it, its name, and what is after it. Names are letters, digits and `_`.
pub fn split_placeholder(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices('{').find_map(|(start, _)| {
        let (before, rest) = text.split_at_checked(start)?;
        let rest = rest.strip_prefix("{{")?;
        let (name, rest) = rest.split_at_checked(rest.find(|one: char| !one.is_ascii_alphanumeric() && one != '_')?)?;
        (!name.is_empty()).then_some((before, name, rest.strip_prefix("}}")?))
    })
}

/// The variables of a fleet: the placeholders of its id and its model, sorted by name. Values of instances are in this order.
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

/// The id of an instance: that of its fleet with these values, percent-encoded.
///
/// # Errors
/// A value is missing or not allowed, or the id is too long.
pub fn instance_id<S: AsRef<str>>(fleet_id: &str, values: &[(S, S)]) -> Result<String, String> {
    for (name, value) in values {
        let (name, value) = (name.as_ref(), value.as_ref());
        let is_reserved = |one: char| one.is_ascii_control() || RESERVED.contains(one);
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

/// What names an instance on the chain.
pub fn instance_name(fleet: B256, id: &str) -> B256 {
    keccak256((fleet, id).abi_encode_params())
}

/// The Thing Description of the instance with this id and these values.
///
/// # Errors
/// A value is missing.
pub fn describe(model: &str, (fleet_id, id): (&str, &str), values: &[(&str, &str)]) -> Result<String, String> {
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
    fn variables_are_sorted_and_other_braces_are_left_alone() {
        assert_eq!(variables("urn:x:{{EUI}}", r#"{"a":{"b":"{{APP}}/{{{EUI}}}{?q}{{}}{{a b}}"}}"#), ["APP", "EUI"]);
    }

    #[test]
    fn a_value_is_encoded_in_the_id_and_plain_elsewhere() {
        let (fleet, values) = ("urn:x:{{N}}", [("N", "Küche 1")]);
        let id = instance_id(fleet, &values).unwrap();
        let described = describe(r#"["tm:ThingModel","urn:x:{{N}}","z/{{N}}"]"#, (fleet, &id), &values);
        assert_eq!(described.unwrap(), r#"["Thing","urn:x:K%C3%BCche%201","z/Küche 1"]"#);
    }

    #[test]
    fn values_and_ids_end_at_their_limits() {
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
