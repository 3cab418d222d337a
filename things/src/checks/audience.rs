//! Makes an owner choose who can read a thing, and keeps what is private off the chain.
use crate::{
    chain::Result,
    description::topics::{shared_topic, topics},
    mapping::{MappingDefinition, model_text},
    plan::Plan,
};
use alloy_primitives::B256;
use pervade_chainspec::params::GOVERNANCE_ADDRESS;
use pervade_contracts::IGovernance;
use pervade_history::{
    browse::{self, ThingQuery},
    private::latest_state,
};
use pervade_rpc_types::{Part, sentence};
use serde_json::Value;
use std::collections::BTreeSet;

/// Asks for the owner's consent to a public thing, on a network with members that is not for development.
pub(crate) fn check_choice(plan: &mut Plan<'_>) -> Result<()> {
    let members = plan.chain.read(GOVERNANCE_ADDRESS, &IGovernance::memberCountCall {})?.unwrap_or_default();
    if members > 0 && !plan.chain.node.is_development {
        let message = sentence!(
            "Every present and future member can read its ID, its description and its whole messages, also fields that \
             no mapping reads. Nothing public can be erased.{}",
            Part::hint(" To choose the readers instead, use `pervade thing add --private`.")
        );
        plan.warn("public", message);
    }
    Ok(())
}

/// Refuses a new public thing if the account has a private stream that may have the same ID.
pub(crate) fn check_streams_are_known(plan: &mut Plan<'_>) -> Result<()> {
    for stream in private_streams(plan)? {
        if plan.chain.definition(stream)?.is_some() {
            continue;
        }
        let message = sentence!(
            "This account owns the private stream {}, and this node cannot show that it has another ID. For a public \
             thing, use a node of your member that has the stream's definition, with an API key that has the role \
             private, or use an account without private streams.{}",
            stream,
            Part::hint(" For that stream, add --private.")
        );
        plan.refuse("may-be-private", message);
        break;
    }
    Ok(())
}

/// Refuses a new public thing with the ID of a private stream, which may belong to another account of the member.
pub(crate) fn check_id_is_not_private(plan: &mut Plan<'_>, id: &str) -> Result<()> {
    let node = plan.chain.node;
    let Some(service) = node.stores.private.as_ref().filter(|_| node.has_private_role) else { return Ok(()) };
    let found = service.find_definitions(id).map_err(|reason| pervade_history::HistoryError::Internal { reason })?;
    for stored in found {
        if latest_state(node.stores).stream(stored.stream)?.is_some_and(|stream| !stream.isRetired) {
            let hint = Part::hint(" To update the stream, add --private.");
            let message = sentence!(
                "It cannot be public, because this ID belongs to a private stream. Retire that stream first.{}",
                hint
            );
            plan.refuse("is-private", message);
            break;
        }
    }
    Ok(())
}

fn private_streams(plan: &Plan<'_>) -> Result<Vec<B256>> {
    let mut streams = Vec::new();
    let mut query = ThingQuery::default();
    loop {
        let page = browse::private_streams(plan.chain.node.stores, plan.account, &query)?;
        streams.extend(page.things.iter().map(|listed| listed.thing));
        if page.next.is_none() {
            return Ok(streams);
        }
        query.cursor = page.next;
    }
}

/// Refuses a public thing whose new topics carry the messages of one of the account's private streams.
pub(crate) fn check_public_topics(plan: &mut Plan<'_>, earlier: &str, new: &str) -> Result<()> {
    let earlier = topics(earlier);
    let added: Vec<_> = topics(new).into_iter().filter(|topic| !earlier.contains(topic)).collect();
    if added.is_empty() {
        return Ok(());
    }

    let mut is_complete = true;
    for stream in private_streams(plan)? {
        let definition = plan.chain.definition(stream)?;
        is_complete &= definition.is_some();
        if let Some(topic) = definition.and_then(|definition| shared_topic(&definition.description, &added)) {
            let message = sentence!(
                "Every member could read the messages that your private stream {} receives from {}. To publish them, \
                 retire that stream or use another account.{}",
                stream,
                Part::text(topic),
                Part::hint(" To keep them private, add --private.")
            );
            plan.refuse("private-topic", message);
            return Ok(());
        }
    }
    if !is_complete {
        plan.note(
            "not-compared",
            sentence!("Not all of your private streams were compared; check that none uses this topic."),
        );
    }
    Ok(())
}

/// Objects to the account's public things that receive the new topics of a private stream. The owner can accept that,
/// so that the stream can start before they are retired.
pub(crate) fn check_private_topics(plan: &mut Plan<'_>, earlier: &str, new: &str) -> Result<()> {
    let earlier = topics(earlier);
    let added: Vec<_> = topics(new).into_iter().filter(|topic| !earlier.contains(topic)).collect();
    if added.is_empty() {
        return Ok(());
    }

    // A node without an index cannot list things.
    let query = ThingQuery { owner: Some(plan.account), ..ThingQuery::default() };
    let page = browse::page(plan.chain.node.stores, query).ok();
    let things: BTreeSet<_> =
        page.iter().flat_map(|page| &page.things).map(|it| it.fleet.unwrap_or(it.thing)).collect();
    for thing in things {
        let Some(known) = plan.chain.thing(thing)?.filter(|known| !known.private) else { continue };
        if let Some(topic) = shared_topic(&known.description, &added) {
            let message = sentence!(
                "Every member can still read the messages of {} through the public thing {}; retire it.",
                Part::text(topic),
                thing
            );
            plan.warn("public-topic", message);
        }
    }
    if page.is_none_or(|page| page.next.is_some()) {
        plan.note(
            "not-compared",
            sentence!("Not all of your public things were compared; check that none uses this topic."),
        );
    }
    Ok(())
}

/// Refuses the mappings and models of a private stream, which go on chain, if they contain its ID or an address.
pub(crate) fn check_public_documents(plan: &mut Plan<'_>, id: &str, description: &Value) {
    if let Some(name) = plan.mappings.values().find_map(|definition| revealed(definition, id, description)) {
        let message = sentence!(
            "Mappings and models are public, but this one contains {}; rename one of them.",
            Part::text(name)
        );
        plan.refuse("mapping-reveals", message);
    }
}

fn revealed(definition: &MappingDefinition, id: &str, description: &Value) -> Option<String> {
    let mut names = BTreeSet::from([id.to_owned()]);
    collect_addresses(description, &mut names);
    let model = model_text(definition.mapping.model());
    let program = String::from_utf8_lossy(&definition.program);
    names.into_iter().find(|name| model.contains(name.as_str()) || program.contains(name.as_str()))
}

/// Collects the host names and topics of a description. Those that are a single word are omitted, because a mapping can
/// contain a word such as `temperature` without referring to them.
fn collect_addresses(value: &Value, names: &mut BTreeSet<String>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| collect_addresses(item, names)),
        Value::Object(members) => {
            for (term, value) in members {
                let ("href" | "base" | "mqv:filter" | "mqv:topic", Some(address)) = (term.as_str(), value.as_str())
                else {
                    collect_addresses(value, names);
                    continue;
                };
                let (authority, path) = match address.split_once("://") {
                    Some((_, rest)) => rest.split_once('/').unwrap_or((rest, "")),
                    None => ("", address),
                };
                let host = authority.split(':').next().unwrap_or_default();
                names.extend(host.contains('.').then(|| host.to_owned()));
                names.extend(path.trim_matches('/').contains('/').then(|| path.to_owned()));
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_rpc_types::MappingTexts;
    use serde_json::json;

    fn revealed_by(model: &str, field: &str) -> Option<String> {
        let property = "urn:example:temperature";
        let rule = json!({ "property": property, "value": format!("$['{field}']") });
        let model = json!({ "iri": model, "properties": [{ "iri": property }] });
        let document = json!({ "model": model, "format": "Json", "observations": [rule] }).to_string();
        let definition = MappingDefinition::of_texts(&MappingTexts { document, model: None }).unwrap();
        let forms = json!([{ "href": "mqtt://mq.example:1883/depot/van" }, { "href": "mqtt://broker/temperature" }]);
        revealed(&definition, "urn:example:van", &json!({ "properties": { "state": { "forms": forms } } }))
    }

    #[test]
    fn a_mapping_or_model_may_not_contain_the_id_host_or_topic() {
        assert_eq!(revealed_by("urn:example:model", "temperature"), None);
        assert_eq!(revealed_by("urn:example:van#model", "t").unwrap(), "urn:example:van");
        assert_eq!(revealed_by("https://mq.example/model", "t").unwrap(), "mq.example");
        assert_eq!(revealed_by("urn:example:model", "depot/van").unwrap(), "depot/van");
    }
}
