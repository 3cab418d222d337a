//! Finds the triggers of a thing or fleet that a new description would cut off, or that are suspended.
use super::{AddArgs, alarm::mappings, definitions, names, print_field};
use crate::{CliError, remote::Remote};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    ISemantics,
    IThings::{self, Trigger, TriggerKind, TriggerStatus},
};
use pervade_semantics::{Property, ValueKind};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The number of a chain's triggers that are read one by one.
const SCANNED_TRIGGERS_MAX: u64 = 2_000;

/// A property that a mapping reports.
struct Output {
    mapping: B256,
    model: B256,
    property: Property,
}

impl Output {
    /// Returns whether a trigger evaluates these readings, provided that they have its subject.
    fn feeds(&self, trigger: &Trigger) -> bool {
        let needs_position = matches!(trigger.kind, TriggerKind::Geofence | TriggerKind::Colocated);
        (trigger.mappingId.is_zero() || trigger.mappingId == self.mapping)
            && (trigger.property.is_zero() || (trigger.model == self.model && trigger.property == self.property.id))
            && (!needs_position || self.property.kind == ValueKind::Position)
    }
}

/// Checks that each trigger that gets readings under the description `earlier` still gets some under `new`.
///
/// # Errors
/// Returns an error that names the other triggers. With `--replace`, they cause only a warning.
pub(super) async fn check(
    node: &Remote,
    args: &AddArgs,
    thing: B256,
    earlier: &str,
    new: &str,
) -> Result<(), CliError> {
    let earlier = mappings(earlier);
    let new = mappings(new);
    if earlier == new {
        return Ok(());
    }
    let removed = outputs(node, &earlier - &new).await?;
    let added = outputs(node, &new - &earlier).await?;
    let remaining = outputs(node, new).await?;

    let mut losses = Vec::new();
    for (id, state) in candidates(node, thing).await? {
        let trigger = &state.trigger;
        let is_fed = remaining.iter().any(|output| output.feeds(trigger));
        let is_bypassed = added.iter().any(|output| output.property.id == trigger.property && !output.feeds(trigger));
        if is_fed && is_bypassed && state.status != TriggerStatus::Ended && watches(node, trigger, thing).await? {
            let reason = "because it names another model or mapping";
            print_field("warning", &format!("trigger {id} ignores the readings of the new mapping, {reason}"));
        }

        let Some(lost) = removed.iter().find(|output| output.feeds(trigger)) else { continue };
        let is_safe =
            state.status == TriggerStatus::Ended || !needs_mapping(trigger) || (is_fed && trigger.subject.is_zero());
        if is_safe || !watches(node, trigger, thing).await? {
            continue;
        }

        let name = format!("trigger {id} of the contract {}", state.owner);
        if is_fed {
            // Subjects depend on the payloads.
            let subject = trigger.subject;
            print_field(
                "warning",
                &format!("{name} works only if the new mapping still reports the subject {subject}"),
            );
        } else if trigger.mappingId.is_zero() {
            losses.push(format!("{name}, which watches {} in the model {}", lost.property.iri, lost.model));
        } else {
            losses.push(format!("{name}, which accepts only the mapping {}", lost.mapping));
        }
    }

    if !losses.is_empty() && !args.replace {
        let reason = format!(
            "would cut off {}. Keep that model and property, or that mapping. Otherwise delete the trigger or pass \
             --replace, and then create a new trigger, for example with `pervade thing alarm`",
            losses.join(", and ")
        );
        return Err(CliError::Setting { setting: "mapping", reason });
    }
    for loss in losses {
        print_field("warning", &format!("{loss}, gets no more readings; create a new trigger"));
    }
    Ok(())
}

/// Warns of each suspended trigger that a contract has on a thing or fleet.
pub(super) async fn warn_of_suspended(node: &Remote, thing: B256, contract: Address) -> Result<(), CliError> {
    for (id, state) in candidates(node, thing).await? {
        let is_suspended = state.owner == contract && state.status == TriggerStatus::Suspended;
        if is_suspended && watches(node, &state.trigger, thing).await? {
            let fix = format!("call resumeTrigger({id}) at {THINGS_ADDRESS}");
            print_field("warning", &format!("trigger {id} stays suspended until you {fix}"));
        }
    }
    Ok(())
}

async fn outputs(node: &Remote, mappings: BTreeSet<B256>) -> Result<Vec<Output>, CliError> {
    let mut outputs = Vec::new();
    for mapping in mappings {
        let call = ISemantics::mappingOfCall { mappingId: mapping };
        let Some(defined) = node.view_unless_reverted(SEMANTICS_ADDRESS, &call).await? else { continue };
        let compiled = definitions::fetch(node, mapping).await?;
        outputs.extend(compiled.properties().cloned().map(|property| Output {
            mapping,
            model: defined.model,
            property,
        }));
    }
    Ok(outputs)
}

/// Returns the triggers that may watch a thing, by ID.
///
/// The chain has no list of a thing's triggers. Logs are a last resort, because nodes prune them, and because they name
/// neither the second thing of a pair nor the fleet of a device.
async fn candidates(node: &Remote, thing: B256) -> Result<BTreeMap<U256, IThings::triggerOfReturn>, CliError> {
    let mut found = BTreeMap::new();
    for id in (1..=SCANNED_TRIGGERS_MAX).map(U256::from) {
        let Some(state) = read(node, id).await? else { return Ok(found) };
        found.insert(id, state);
    }

    let warning = "the chain has too many triggers to check them all. Check those on pairs, on single devices of a \
                   fleet, and from pruned blocks with `pervade explain --trigger`";
    print_field("warning", warning);
    for log in names::logs(node, &json!([IThings::TriggerCreated::SIGNATURE_HASH, null, thing])).await? {
        let Some(id) = log.topics.get(1).map(|topic| U256::from_be_bytes(topic.0)) else { continue };
        found.extend(read(node, id).await?.map(|state| (id, state)));
    }
    Ok(found)
}

async fn read(node: &Remote, id: U256) -> Result<Option<IThings::triggerOfReturn>, CliError> {
    node.view_unless_reverted(THINGS_ADDRESS, &IThings::triggerOfCall { triggerId: id }).await
}

/// Returns whether a trigger depends on how messages are decoded.
fn needs_mapping(trigger: &Trigger) -> bool {
    match trigger.kind {
        TriggerKind::AtTime | TriggerKind::Every => false,
        TriggerKind::Published | TriggerKind::Silence => !trigger.property.is_zero() || !trigger.mappingId.is_zero(),
        _ => true,
    }
}

/// Returns whether a trigger watches a thing, a fleet, or a device of that fleet.
async fn watches(node: &Remote, trigger: &Trigger, thing: B256) -> Result<bool, CliError> {
    for watched in [trigger.thing, trigger.otherThing].into_iter().filter(|watched| !watched.is_zero()) {
        if watched == thing || names::get(node, watched).await?.is_some_and(|known| known.fleet == Some(thing)) {
            return Ok(true);
        }
    }
    Ok(false)
}
