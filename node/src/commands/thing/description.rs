//! Thing Descriptions for things that are told by a flag or two.
use super::names::is_fleet;
use crate::NodeError;
use alloy_primitives::B256;
use pervade_gateway::{CIPHER_TERM, MAPPING_TERM, Operation, Thing};
use serde_json::{Value, json};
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

/// Refuses what is not `SCHEME://broker/name`, with or without TLS.
pub(super) fn check_address(scheme: &'static str, url: &str) -> Result<(), NodeError> {
    let refuse = |reason: String| Err(NodeError::Setting { setting: scheme, reason });
    if has_credentials(url) {
        return refuse(format!("{PUBLIC}, and pass --login"));
    }
    let rest = url.strip_prefix(scheme).and_then(|rest| rest.strip_prefix("://").or(rest.strip_prefix("s://")));
    match rest.and_then(|rest| rest.split_once('/')) {
        Some((broker, name)) if !broker.is_empty() && !name.is_empty() => Ok(()),
        _ if scheme == "mqtt" => refuse("write it as mqtt://broker/topic, or with mqtts".into()),
        _ => refuse("write it as amqp://broker/vhost/queue, or with amqps".into()),
    }
}

const PUBLIC: &str = "the address has a user or a password, and everybody can read the chain: put them under [[credential]] in the \
                      gateway's file";

fn has_credentials(url: &str) -> bool {
    let Some((_, rest)) = url.split_once("://") else { return false };
    let authority = rest.split('/').next().unwrap_or_default();
    // A password may have a slash: what stands after the colon is no port then.
    let is_port = |port: &str| port.ends_with([']', '}']) || port.parse::<u16>().is_ok();
    authority.contains('@') || rest.contains('@') && authority.rsplit_once(':').is_some_and(|(_, port)| !is_port(port))
}

/// Whether any `href` or `base` in a document has.
fn names_credentials(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(names_credentials),
        Value::Object(members) => members.iter().any(|(name, value)| match (name.as_str(), value) {
            ("href" | "base", Value::String(url)) => has_credentials(url),
            _ => names_credentials(value),
        }),
        _ => false,
    }
}

/// A description as it is, with a mapping for the properties and events that are `named`; without any, for the one that it lets
/// follow and that has none.
///
/// # Errors
/// It is no Thing Description or has a password, or it is not clear what the mapping reads.
pub(super) fn of_file(file: &Path, text: &[u8], mapping: Option<B256>, named: &[String]) -> Result<String, NodeError> {
    let wrong = |reason: String| NodeError::Mapping { file: file.to_owned(), reason };
    let text = compact(text).map_err(|error| wrong(error.to_string()))?;
    let thing = Thing::parse(text.as_bytes()).map_err(|failure| wrong(failure.to_string()))?;
    let mut document: Value = serde_json::from_str(&text).map_err(|error| wrong(error.to_string()))?;
    if names_credentials(&document) {
        return Err(wrong(PUBLIC.into()));
    }
    let mut followed = thing.followed();
    let all = followed.iter().map(|(_, name)| name.as_str()).collect::<Vec<_>>().join(", ");
    let refuse = |reason: String| Err(NodeError::Setting { setting: "property", reason });
    if let Some(name) = named.iter().find(|name| followed.iter().all(|(_, known)| known != *name)) {
        return refuse(format!("{name} is not among what can be followed: {all}"));
    }
    match named {
        [] => followed.retain(|(operation, name)| thing.mapping(*operation, name).is_none()),
        _ => followed.retain(|(_, name)| named.contains(name)),
    }
    if mapping.is_some() && named.is_empty() && followed.len() > 1 {
        return refuse(format!("is missing: name each of these that the mapping reads: {all}"));
    }
    for (operation, name) in followed {
        let kind = if operation == Operation::SubscribeEvent { "events" } else { "properties" };
        if let Some(affordance) = document.get_mut(kind).and_then(|all| all.get_mut(&name)) {
            name_mapping(affordance, mapping);
        }
    }
    Ok(document.to_string())
}

/// A description as the chain has it: without blanks, which count towards its size, and without a byte order mark.
pub(in crate::commands) fn compact(text: &[u8]) -> Result<String, serde_json::Error> {
    let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
    serde_json::from_slice::<Value>(text).map(|document| document.to_string())
}

fn name_mapping(affordance: &mut Value, mapping: Option<B256>) {
    if let (Some(members), Some(mapping)) = (affordance.as_object_mut(), mapping) {
        members.insert(MAPPING_TERM.into(), mapping.to_string().into());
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
        let made = of_file(Path::new("td.json"), text.as_bytes(), Some(given), &[]).unwrap();
        let thing = Thing::parse(made.as_bytes()).unwrap();
        let mapping = |name| thing.mapping(Operation::SubscribeEvent, name);
        assert_eq!((mapping("a"), mapping("b")), (Some(named), Some(given)));
    }

    #[test]
    fn a_mapping_reads_only_what_it_is_named_for() {
        let form = json!({ "forms": [{ "href": "mqtt://b.example/t", "op": "observeproperty" }] });
        let (text, given) =
            (json!({ "properties": { "heat": form, "humidity": form } }).to_string(), B256::repeat_byte(2));
        let made = |named: &[String]| of_file(Path::new("td.json"), text.as_bytes(), Some(given), named);
        let thing = Thing::parse(made(&["heat".into()]).unwrap().as_bytes()).unwrap();
        assert_eq!(
            ["heat", "humidity"].map(|name| thing.mapping(Operation::ObserveProperty, name)),
            [Some(given), None]
        );
        for named in [&[][..], &["hat".into()]] {
            assert!(made(named).unwrap_err().to_string().ends_with("heat, humidity"));
        }
    }

    #[test]
    fn no_password_and_no_half_address_goes_to_the_chain() {
        for good in ["mqtt://b/t", "mqtts://b:8883/a@b", "mqtt://[::1]/a@b", "mqtt://b:{{PORT}}/a@b/{{N}}"] {
            check_address("mqtt", good).unwrap();
        }
        for secret in ["mqtt://plant:S3cret@b:1883/t", "mqtt://plant@b/t", "mqtt://plant:S3/cret@b/t"] {
            let refusal = check_address("mqtt", secret).unwrap_err().to_string();
            assert!(refusal.contains("--login") && !refusal.contains("S3"), "{refusal}");
            let text = json!({ "events": { "a": { "forms": [{ "href": secret }] } } }).to_string();
            assert!(of_file(Path::new("td.json"), text.as_bytes(), None, &[]).is_err());
        }
        for half in ["b:1883/t", "mqtt://b", "mqtt://b/", "mqtt:///t", "amqp://b/t"] {
            assert!(check_address("mqtt", half).unwrap_err().to_string().contains("write it as"), "{half}");
        }
    }
}
