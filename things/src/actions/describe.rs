//! Registers or updates a thing with a description, and checks what that changes.
use crate::{
    chain::{Result, bad_request},
    checks::{audience, gateways, identity, series, triggers, wildcards},
    description::{is_fleet, merge},
    plan::Plan,
};
use alloy_primitives::Bytes;
use pervade_contracts::{IThings, thing_name};
use pervade_evm_ext::things::things_with_id;
use pervade_rpc_types::{Part, RegisteredThing, Sentence, ThingDescribing, sentence};
use serde_json::Value;

/// The mappings of one request. A description has no room for more references.
const MAPPINGS_MAX: usize = 256;

pub(super) fn prepare(plan: &mut Plan<'_>, request: &ThingDescribing) -> Result<()> {
    let known = match request.stream {
        _ if !request.is_private => find(plan, &request.id)?,
        Some(stream) => plan.chain.thing(stream)?,
        None => None,
    };
    if known.as_ref().is_some_and(|known| known.owner != plan.account) {
        plan.owned(known.as_ref().map(|known| known.thing).unwrap_or_default())?;
        return Ok(());
    }
    if !request.is_private {
        if known.is_none() {
            audience::check_streams_are_known(plan)?;
            audience::check_id_is_not_private(plan, &request.id)?;
        }
        audience::check_choice(plan)?;
    }

    let Some(description) = check(plan, request, known.as_ref())? else { return Ok(()) };
    plan.check_size(&description);
    if request.is_private {
        return Ok(());
    }
    let id = request.id.clone();
    let kind = if is_fleet(&id) { "fleet" } else { "device" };
    match known {
        Some(known) if known.description == description => {}
        Some(known) => {
            plan.effect(sentence!("The {} {} gets a new description.", kind, Part::text(id)));
            plan.update("Update the description", &known, description)?;
        }
        None => {
            plan.effect(sentence!("The {} {} is registered, and {} owns it.", kind, Part::text(&id), plan.account));
            plan.result.thing = Some(thing_name(plan.account, &id));
            register(plan, id, description.into_bytes().into());
        }
    }
    Ok(())
}

fn register(plan: &mut Plan<'_>, id: String, description: Bytes) {
    if is_fleet(&id) {
        plan.send("Register the fleet", &IThings::registerFleetCall { id, model: description });
        return;
    }
    let key_type = IThings::KeyType::None;
    let call =
        IThings::registerCall { id, keyType: key_type, key: Bytes::new(), description, possession: Bytes::new() };
    plan.send("Register the device", &call);
}

/// Returns the public thing that the account has or has had under an ID.
pub(super) fn find(plan: &Plan<'_>, id: &str) -> Result<Option<RegisteredThing>> {
    let chain = &plan.chain;
    match things_with_id(chain.node.stores.spec(), &chain.view, chain.view.number(), plan.account, id)?[..] {
        [thing] => chain.thing(thing),
        _ => chain.thing(thing_name(plan.account, id)),
    }
}

/// Defines the request's mappings, and checks its description against the registered one. Returns the description that
/// results, unless a mapping is invalid.
pub(super) fn check(
    plan: &mut Plan<'_>,
    request: &ThingDescribing,
    known: Option<&RegisteredThing>,
) -> Result<Option<String>> {
    let draft = request.description.parse::<Value>().ok().filter(is_well_formed);
    let draft =
        draft.ok_or_else(|| bad_request("description: must be a JSON object, as must its affordances and forms"))?;
    if request.mappings.len() > MAPPINGS_MAX {
        return Err(bad_request(format!("mappings: a request has at most {MAPPINGS_MAX}")));
    }
    for texts in &request.mappings {
        if plan.define(texts)?.is_none() {
            return Ok(None);
        }
    }

    let earlier_text = known.map(|known| plan.chain.description(known)).transpose()?.flatten();
    let earlier = earlier_text.as_deref().and_then(|text| text.parse::<Value>().ok()).filter(is_well_formed);
    let result = match &earlier {
        Some(earlier) if !request.replaces => merge::merged(&draft, earlier),
        _ => draft.clone(),
    };
    let text = result.to_string();
    plan.result.thing = known.map(|known| known.thing);
    plan.result.earlier_description.clone_from(&earlier_text);
    plan.result.description = Some(text.clone());

    let earlier_text = earlier_text.unwrap_or_default();
    if request.is_private {
        audience::check_public_documents(plan, &request.id, &draft);
        audience::check_private_topics(plan, &earlier_text, &text)?;
    } else {
        audience::check_public_topics(plan, &earlier_text, &text)?;
    }
    let gateways = gateways::choose(plan, &request.gateways, known);
    wildcards::check(plan, request, &draft, &result)?;
    wildcards::check_edge_nodes(plan, &request.id, &draft, earlier.as_ref());
    identity::check(plan, request, &draft);
    series::check(plan, &result, earlier.as_ref())?;

    let Some(known) = known else { return Ok(Some(text)) };
    if known.private || known.gateways != gateways {
        plan.result.is_served = gateways::is_served(plan, known)?;
    }
    if let Some(earlier) = &earlier {
        check_commands(plan, &draft, earlier, &result);
        triggers::check(plan, known.thing, &earlier_text, &text)?;
        check_sources(plan, known, earlier, &result)?;
    }
    Ok(Some(text))
}

/// Returns whether a document has objects wherever a merge or a correction inserts members.
pub(super) fn is_well_formed(description: &Value) -> bool {
    let is_object = |value: &Value| value.is_object() || value.is_null();
    let is_affordance = |affordance: &Value| {
        let forms = &affordance["forms"];
        affordance.is_object()
            && (forms.is_null() || forms.as_array().is_some_and(|all| all.iter().all(Value::is_object)))
    };
    let has_affordances = |kind: &&str| {
        let all = &description[*kind];
        all.is_null() || all.as_object().is_some_and(|all| all.values().all(is_affordance))
    };
    description.is_object()
        && is_object(&description["securityDefinitions"])
        && ["properties", "actions", "events"].iter().all(has_affordances)
}

/// Refuses to move a thing's only source while its commands keep their topics, which may be another device's.
pub(super) fn check_commands(plan: &mut Plan<'_>, new: &Value, earlier: &Value, result: &Value) {
    let moved = merge::redirected(new, earlier);
    let commands = merge::kept_commands(result, new);
    if moved.is_empty() || commands.is_empty() {
        return;
    }

    let list = |names: &[String]| Sentence::join(names.iter().map(Part::text), ", ");
    let problem = sentence!(
        "The property {} gets a new source, but the commands for {} would still go to the old topics",
        list(&moved),
        list(&commands)
    );
    // The commands may belong to a source that stays.
    if merge::names(earlier).iter().any(|name| !moved.contains(name) && !commands.contains(name)) {
        plan.note("commands-stay", sentence!("{}{}.", problem, Part::hint("; to move them too, repeat --commands")));
        return;
    }
    let message = sentence!(
        "{}. Move them too with `pervade thing add --commands`{}.",
        problem,
        Part::hint(", or pass --replace to remove them")
    );
    plan.refuse("commands-stay", message);
}

/// Points out what becomes of the messages that wait at a broker for a topic or a gateway that the thing gives up.
fn check_sources(plan: &mut Plan<'_>, known: &RegisteredThing, earlier: &Value, result: &Value) -> Result<()> {
    let sources = merge::broker_sources(earlier);
    let is_moved = !sources.is_subset(&merge::broker_sources(result));
    let is_abandoned = merge::abandons_queue(earlier, result);
    let loses_gateway = known.gateways.iter().any(|gateway| !plan.result.gateways.contains(gateway));
    let is_connected = known.private || known.trust_level.accepts_attestations();
    if is_abandoned || (!sources.is_empty() && loses_gateway && is_connected) {
        let message = sentence!(
            "The broker may keep queuing for the old topic or gateway. Delete that session or queue before you undo this \
             change, or its messages are published again, even erased ones."
        );
        plan.note("abandoned-queue", message);
    }
    if is_abandoned {
        let message =
            sentence!("Messages that still wait at the broker for the old topic or property are not published.");
        plan.note("unread-messages", message);
    }
    if is_moved {
        gateways::check_reception(plan, known, " Check `pervade gateway list`, or give them up with --no-handover.")?;
    }
    Ok(())
}
