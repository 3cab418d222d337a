//! Changes the name, a topic, a mapping or the gateways of a thing, and keeps the rest of its description.
use super::{add, connect, describe};
use crate::{
    chain::{Chain, NodeAccess, Result, bad_request},
    description::{MESSAGE_KINDS, has_login, mappings_of, merge, sources},
    plan::Plan,
};
use alloy_primitives::B256;
use pervade_attestation::PublicKey;
use pervade_bindings::{DEVICE_FIELD_TERM, MAPPING_TERM, percent_decoded};
use pervade_history::HistoryError;
use pervade_rpc_types::{
    Part, RegisteredThing, SourceSettings, ThingCorrection, ThingDescribing, ThingSettings, sentence,
};
use serde_json::{Value, json};

/// Returns the settings of a thing that a correction can change.
///
/// # Errors
/// Returns an error if the thing is not registered, or is private and the caller cannot see its definition.
pub fn settings_of(node: NodeAccess<'_>, thing: B256) -> Result<ThingSettings> {
    let chain = Chain::new(node)?;
    let Some(description) = chain.description(&chain.registered(thing)?)? else {
        return Err(if node.has_private_role { HistoryError::NotReader } else { HistoryError::PrivateRoleRequired });
    };
    let document: Value = description.parse().unwrap_or_default();
    let subscribable = pervade_bindings::Thing::parse(description.as_bytes()).map(|thing| thing.subscribable());
    let subscribable = subscribable.unwrap_or_default();

    let mut settings =
        ThingSettings { title: document["title"].as_str().unwrap_or_default().to_owned(), sources: Vec::new() };
    for (name, source) in sources(&document).filter(|(name, _)| subscribable.iter().any(|(_, it)| it == *name)) {
        let mappings = mappings_of(source);
        settings.sources.push(SourceSettings {
            name: name.clone(),
            url: topic_url(source),
            has_login: has_login(&document, source),
            mapping: mappings.first().copied().filter(|_| mappings.len() == 1),
        });
    }
    Ok(settings)
}

/// Returns the URL of a source that has a single MQTT topic, in the form that an owner would type.
fn topic_url(source: &Value) -> Option<String> {
    let is_plain = source["forms"].as_array()?.len() == 1 && source.get(DEVICE_FIELD_TERM).is_none();
    match merge::source(source).filter(|(href, _)| is_plain && href.starts_with("mqtt"))? {
        (href, Value::String(topic)) => Some(format!("{}/{topic}", href.trim_end_matches('/'))),
        (href, Value::Null) => Some(String::from_utf8_lossy(&percent_decoded(href)).into_owned()),
        _ => None,
    }
}

pub(super) fn prepare(plan: &mut Plan<'_>, request: &ThingCorrection) -> Result<()> {
    let Some(known) = plan.owned_whole(request.thing)? else { return Ok(()) };
    let Some(text) = plan.description_of(&known)? else { return Ok(()) };
    let earlier = text.parse::<Value>().ok().filter(describe::is_well_formed);
    let earlier =
        earlier.ok_or_else(|| bad_request("thing: its description has an unusual form; replace it as a whole"))?;
    // The chain has only the blinded ID of a private stream.
    let id = plan.chain.definition(known.thing)?.map_or_else(|| known.id.clone(), |definition| definition.id);

    let mut document = earlier.clone();
    if let Some(name) = request.title.as_ref().filter(|name| earlier["title"] != **name) {
        let Some(title) = add::title(plan, &id, name) else { return Ok(()) };
        plan.effect(sentence!("Its name becomes {}.", Part::text(&title)));
        document["title"] = title.into();
    }
    // A meter's key is bound to its mapping.
    if request.mapping.is_some() && known.key.len() == PublicKey::METER_KEY_BYTES {
        let message =
            sentence!("The meter signs its records. Change its mapping with `pervade thing add --meter-key`.");
        plan.refuse("needs-meter-key", message);
        return Ok(());
    }
    if let Some(name) = &request.source {
        let kind = MESSAGE_KINDS.into_iter().find(|kind| earlier[*kind].get(name).is_some());
        let kind = kind.ok_or_else(|| bad_request(format!("source: the thing has no property or event {name}")))?;
        correct_source(plan, request, &id, &mut document, (kind, name.as_str()))?;
        let changed = json!({ kind: { name.as_str(): document[kind][name] } });
        describe::check_commands(plan, &changed, &earlier, &document);
    } else if request.url.is_some() || request.has_login.is_some() || request.mapping.is_some() {
        return Err(bad_request("source: is required to change a topic, a login or a mapping"));
    }
    if plan.is_refused() {
        return Ok(());
    }

    let describing = ThingDescribing {
        id,
        description: document.to_string(),
        replaces: true,
        // A topic that stays as it is has been accepted before.
        is_own: merge::broker_sources(&document) == merge::broker_sources(&earlier),
        is_private: known.private,
        gateways: request.gateways.clone(),
        ..ThingDescribing::default()
    };
    describe::check(plan, &describing, Some(&known))?;
    if document != earlier {
        plan.update("Correct the description", &known, describing.description)?;
    }
    if !request.gateways.is_empty() && request.gateways != known.gateways {
        change_gateways(plan, &known);
    } else if document == earlier {
        plan.refuse("unchanged", sentence!("Nothing has been changed."));
    }
    Ok(())
}

/// Changes the topic, the login and the mapping of the source with a kind and a name.
fn correct_source(
    plan: &mut Plan<'_>,
    request: &ThingCorrection,
    id: &str,
    document: &mut Value,
    (kind, name): (&str, &str),
) -> Result<()> {
    let current = topic_url(&document[kind][name]);
    let has_topic = current.is_some();
    if !has_topic && (request.url.is_some() || request.has_login.is_some()) {
        return Err(bad_request(format!("url: {name} has no single MQTT topic; use `pervade thing add`")));
    }

    if let Some(url) = request.url.as_ref().filter(|url| current.as_ref() != Some(*url))
        && let Some(generated) = add::describe_topic(plan, id, url, false, None)
        && let Some(form) = document[kind][name]["forms"][0].as_object_mut()
    {
        let new = &generated["properties"][add::PROPERTY]["forms"][0];
        for term in ["href", "mqv:topic", "mqv:filter"] {
            match new.get(term) {
                Some(value) => form.insert(term.to_owned(), value.clone()),
                None => form.remove(term),
            };
        }
        // A read needs a single topic.
        if kind == "properties" && new["op"].is_string() {
            form.insert("op".to_owned(), new["op"].clone());
        }
        plan.effect(sentence!("Its messages come from {} instead of {}.", Part::text(url), current.map(Part::text)));
    }

    if let Some(needs_login) = request.has_login.filter(|it| *it != has_login(document, &document[kind][name])) {
        // Other sources may share the security definition, so this one gets its own.
        let scheme = if needs_login { "basic" } else { "nosec" };
        let definition = format!("{name}-{scheme}");
        document["securityDefinitions"][&definition] = json!({ "scheme": scheme });
        document[kind][name]["forms"][0]["security"] = json!([definition]);
        plan.effect(sentence!(
            "The gateway connects to the broker {} a login.",
            if needs_login { "with" } else { "without" }
        ));
    }

    if let Some(texts) = &request.mapping
        && let Some(mapping) = add::define_unsigned(plan, texts)?
        && mappings_of(&document[kind][name]) != [mapping]
    {
        document[kind][name][MAPPING_TERM] = mapping.to_string().into();
        plan.effect(sentence!(
            "New messages are decoded with the corrected mapping. Earlier readings stay as they are."
        ));
    }
    Ok(())
}

/// Assigns other gateways at once. A handover takes minutes and several steps, which only the command line performs.
fn change_gateways(plan: &mut Plan<'_>, known: &RegisteredThing) {
    if known.private {
        plan.refuse(
            "needs-handover",
            sentence!("Change the gateways of a private stream with `pervade thing add --gateway`."),
        );
        return;
    }
    if plan.result.is_served {
        let message = sentence!(
            "The messages that the old gateways have not published yet would be lost. `pervade thing add --gateway` hands \
             over without a loss."
        );
        plan.warn("needs-handover", message);
    }
    let gateways = plan.result.gateways.clone();
    connect::assign(plan, known.thing, Some(known), None, gateways);
}
