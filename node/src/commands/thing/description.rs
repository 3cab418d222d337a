//! Thing Descriptions for things that are told by a flag or two.
use super::names::is_fleet;
use crate::NodeError;
use alloy_primitives::B256;
use pervade_gateway::{CIPHER_TERM, MAPPING_TERM, Operation, Thing};
use serde_json::{Map, Value, json};
use std::path::Path;

/// How a thing that has no description of its own is heard.
pub(super) struct Source<'a> {
    /// `mqtt://broker/topic`, `amqp://broker/vhost/queue`.
    pub(super) url: &'a str,
    /// Name of the property that it tells.
    pub(super) property: &'a str,
    /// Whether the broker wants a user and password.
    pub(super) has_login: bool,
    /// How its telegrams are enciphered.
    pub(super) cipher: Option<&'a str>,
}

/// The description of a thing with one property, which a broker brings.
pub(super) fn of_source(id: &str, source: &Source<'_>, mapping: Option<B256>) -> String {
    let scheme = if source.has_login { "basic" } else { "nosec" };
    // Names of topics may have spaces.
    let mut form = json!({ "href": source.url.replace(' ', "%20"), "op": ["readproperty", "observeproperty"] });
    if is_fleet(id)
        && let Some((place, _)) = source.url.match_indices('/').nth(2)
    {
        // So may the values of placeholders, which nobody encodes.
        let (broker, path) = source.url.split_at(place);
        (form["href"], form["mqv:filter"]) = (broker.into(), path[1..].replace("%20", " ").into());
    }
    let mut property = json!({
        "readOnly": true, "observable": true,
        "forms": [form],
    });
    name_mapping(&mut property, mapping);
    if let Some(cipher) = source.cipher {
        property[CIPHER_TERM] = cipher.into();
    }
    let mut description = json!({
        "@context": "https://www.w3.org/2022/wot/td/v1.1",
        "id": id,
        "title": id.rsplit([':', '/']).next().filter(|name| !name.is_empty()).unwrap_or(id),
        "securityDefinitions": { "broker": { "scheme": scheme } },
        "security": "broker",
        "properties": { source.property: property },
    });
    if is_fleet(id) {
        description["@type"] = "tm:ThingModel".into();
    }
    description.to_string()
}

/// The description that `pervade thing add` or `fleet add` makes of an address alone.
pub(in crate::commands) fn of_url(url: &str, property: &str) -> String {
    let id = if is_fleet(url) || url.contains('+') { "urn:example:{{THING}}" } else { "urn:example:thing" };
    of_source(id, &Source { url, property, has_login: false, cipher: None }, None)
}

/// A description as it is, with a mapping for all that it lets follow and that names none.
///
/// # Errors
/// It is no Thing Description.
pub(super) fn of_file(file: &Path, text: &[u8], mapping: Option<B256>) -> Result<String, NodeError> {
    let wrong = |reason: String| NodeError::Mapping { file: file.to_owned(), reason };
    let text = compact(text).map_err(|error| wrong(error.to_string()))?;
    let thing = Thing::parse(text.as_bytes()).map_err(|failure| wrong(failure.to_string()))?;
    let mut document: Map<String, Value> = serde_json::from_str(&text).map_err(|error| wrong(error.to_string()))?;
    for (operation, name) in thing.followed() {
        let kind = if operation == Operation::SubscribeEvent { "events" } else { "properties" };
        if let Some(affordance) = document.get_mut(kind).and_then(|all| all.get_mut(&name)) {
            name_mapping(affordance, mapping);
        }
    }
    Ok(Value::Object(document).to_string())
}

/// A description as the chain has it: without blanks, which count towards its size, and without a byte order mark.
pub(in crate::commands) fn compact(text: &[u8]) -> Result<String, serde_json::Error> {
    let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
    serde_json::from_slice::<Value>(text).map(|document| document.to_string())
}

fn name_mapping(affordance: &mut Value, mapping: Option<B256>) {
    if let (Some(members), Some(mapping)) = (affordance.as_object_mut(), mapping) {
        members.entry(MAPPING_TERM).or_insert_with(|| mapping.to_string().into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_precompiles::things::check_description;

    const ID: &str = "urn:example:cellar";

    #[test]
    fn a_url_is_enough_for_a_description_that_the_chain_takes() {
        let mapping = B256::repeat_byte(7);
        let source =
            Source { url: "mqtt://broker.example/plant/cellar", property: "state", has_login: false, cipher: None };
        let description = of_source(ID, &source, Some(mapping));
        check_description(ID, description.as_bytes()).unwrap();
        let thing = Thing::parse(description.as_bytes()).unwrap();
        assert_eq!(thing.followed(), [(Operation::ObserveProperty, "state".to_owned())]);
        assert_eq!(thing.mapping(Operation::ObserveProperty, "state"), Some(mapping));
    }

    #[test]
    fn a_description_keeps_the_mappings_that_it_names() {
        let (named, given) = (B256::repeat_byte(1), B256::repeat_byte(2));
        let form = json!([{ "href": "mqtt://b.example/t", "op": "subscribeevent" }]);
        let text = json!({ "events": { "a": { "forms": form, MAPPING_TERM: named }, "b": { "forms": form } } });
        let text = format!("\u{feff}{text:#}{}", " ".repeat(16 << 10));
        let made = of_file(Path::new("td.json"), text.as_bytes(), Some(given)).unwrap();
        let thing = Thing::parse(made.as_bytes()).unwrap();
        let mapping = |name| thing.mapping(Operation::SubscribeEvent, name);
        assert_eq!((mapping("a"), mapping("b")), (Some(named), Some(given)));
    }
}
