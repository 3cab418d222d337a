//! Orders a thing's gateways to publish its dead letters, which include those of devices that were not enrolled yet.
use crate::{
    chain::{Result, bad_request, clock_ms},
    description::mappings,
    plan::{Plan, has_devices},
};
use alloy_primitives::Address;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::{ISemantics::mappingOfCall, IThings, Rules};
use pervade_gateway::ReplayOrder;
use pervade_rpc_types::{FleetEnrollment, Part, RegisteredThing, ThingReplay, TrustLevel, sentence};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

pub(super) fn prepare(plan: &mut Plan<'_>, request: &ThingReplay) -> Result<()> {
    match plan.owned_whole(request.thing)? {
        Some(thing) => order(plan, &thing, request.gateway),
        None => Ok(()),
    }
}

pub(super) fn enroll(plan: &mut Plan<'_>, request: &FleetEnrollment) -> Result<()> {
    let devices_max = Rules::LATEST.limits.enroll_instances_max;
    if !(1..=devices_max).contains(&request.devices.len()) {
        return Err(bad_request(format!("devices: list 1 to {devices_max} devices")));
    }
    let Some(fleet) = plan.owned_whole(request.fleet)? else { return Ok(()) };
    if fleet.private || !has_devices(&fleet) {
        return Err(bad_request("fleet: must be a public fleet; for a private one, use `pervade fleet enroll`"));
    }

    let count = request.devices.len();
    let subject = if count == 1 { "device joins" } else { "devices join" };
    plan.effect(sentence!("{} {} the fleet, and new messages are published.", Part::number(count, ""), subject));
    plan.send("Enroll the devices", &IThings::enrollCall { fleet: fleet.thing, instances: request.devices.clone() });
    if request.replays {
        return order(plan, &fleet, None);
    }
    let hint = Part::hint(" with `pervade thing replay`");
    plan.effect(sentence!("The gateways keep the earlier messages until you replay them for the fleet{}.", hint));
    Ok(())
}

/// Defines the marked copies of a thing's mappings, and puts the order into its description.
fn order(plan: &mut Plan<'_>, thing: &RegisteredThing, gateway: Option<Address>) -> Result<()> {
    if let Some(gateway) = gateway.filter(|gateway| !thing.gateways.contains(gateway)) {
        plan.refuse("other-gateway", sentence!("{} is not one of the thing's gateways.", gateway));
        return Ok(());
    }
    if !thing.private && !thing.trust_level.accepts_attestations() {
        let hint = Part::hint(" See `pervade thing add --min-trust`.");
        plan.refuse("signed-only", sentence!("It accepts only signed messages, and a replay is unsigned.{}", hint));
        return Ok(());
    }
    let Some(description) = plan.description_of(thing)? else { return Ok(()) };

    let has_choice = thing.gateways.len() > 1 && !thing.private && thing.trust_level != TrustLevel::Quorum;
    let gateway = gateway.or(thing.gateways.first().copied()).filter(|_| has_choice);
    let mut order = ReplayOrder { until_ms: clock_ms(), gateway, mappings: BTreeMap::new() };
    for id in mappings(&description) {
        let original = plan.chain.read(SEMANTICS_ADDRESS, &mappingOfCall { mappingId: id })?;
        if let Some(copy) = original.and_then(|original| ReplayOrder::marked_copy(id, &original)) {
            order.mappings.insert(id, plan.define_mapping(&copy)?);
        }
    }
    let document = serde_json::from_str::<Map<String, Value>>(&description).ok().filter(|_| !order.mappings.is_empty());
    let Some(mut document) = document else {
        let hint = Part::hint(" Repeat `pervade thing add` with --mapping.");
        plan.refuse("no-mapping", sentence!("It has no mapping that could decode its messages.{}", hint));
        return Ok(());
    };

    plan.effect(sentence!(
        "The gateways publish the messages that they have kept. Their readings keep their times and are marked as \
         replayed, so no agreement bills them."
    ));
    if has_devices(thing) {
        plan.effect(sentence!("The messages of devices that still wait for approval stay with the gateways."));
    }
    plan.result.gateways.clone_from(&thing.gateways);
    plan.result.replay_until_ms = Some(order.until_ms);
    plan.result.replay_mappings = order.mappings.values().copied().collect();
    document.insert(ReplayOrder::TERM.into(), json!(order));
    plan.update("Order the replay", thing, Value::Object(document).to_string())
}
