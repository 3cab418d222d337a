//! Finds the triggers and agreements that would lose their readings under a new description.
use crate::{chain::Result, description::mappings, plan::Plan};
use alloy_primitives::B256;
use pervade_contracts::IThings::{Trigger, TriggerKind};
use pervade_history::triggers::triggers_within;
use pervade_rpc_types::{Part, Sentence, sentence};
use pervade_semantics::{Mapping, Property, ValueKind};
use std::{collections::BTreeSet, sync::Arc};

/// A property that a mapping reports.
struct Output {
    mapping: B256,
    compiled: Arc<Mapping>,
    /// The revisions of the mapping's model, oldest first.
    models: Vec<B256>,
    property: Property,
    /// Whether the mapping can report on a subject other than the device.
    has_subjects: bool,
}

impl Output {
    /// Returns whether a trigger evaluates these readings, provided that they have its subject. `named` is its mapping.
    fn feeds(&self, trigger: &Trigger, named: Option<&Mapping>) -> bool {
        let needs_position = matches!(trigger.kind, TriggerKind::Geofence | TriggerKind::Colocated);
        (trigger.mappingId.is_zero()
            || trigger.mappingId == self.mapping
            || named.is_some_and(|it| self.compiled.continues(it)))
            && (trigger.property.is_zero()
                || (self.models.contains(&trigger.model) && trigger.property == self.property.id))
            && (!needs_position || self.property.kind == ValueKind::Position)
    }
}

/// Checks that each trigger that gets readings under the description `earlier` still gets some under `new`.
pub(crate) fn check(plan: &mut Plan<'_>, thing: B256, earlier: &str, new: &str) -> Result<()> {
    let earlier = mappings(earlier);
    let new = mappings(new);
    if earlier == new {
        return Ok(());
    }
    let removed = outputs(plan, &earlier - &new)?;
    let added = outputs(plan, &new - &earlier)?;
    let remaining = outputs(plan, new)?;

    for (id, state) in triggers_within(plan.chain.node.stores, thing)? {
        let trigger = &state.trigger;
        let name = sentence!("trigger {} of the contract {}", id.to_string(), state.owner);
        let defined = (!trigger.mappingId.is_zero()).then(|| plan.mapping(trigger.mappingId)).transpose()?.flatten();
        let named = defined.as_ref().map(|it| &*it.mapping);
        let is_fed = remaining.iter().any(|output| output.feeds(trigger, named));
        if is_fed && added.iter().any(|output| output.property.id == trigger.property && !output.feeds(trigger, named))
        {
            let message = sentence!(
                "The trigger {} ignores the readings of the new mapping, because it names another model or mapping.",
                id.to_string()
            );
            plan.note("bypasses-trigger", message);
        }

        let Some(lost) = removed.iter().find(|output| output.feeds(trigger, named)) else { continue };
        if !needs_mapping(trigger) || (is_fed && trigger.subject.is_zero()) {
            continue;
        }
        if is_fed {
            // Subjects depend on the payloads, so only a mapping that keeps its rules is known to keep them.
            let has_subjects = lost.has_subjects || added.iter().any(|new| new.has_subjects);
            if has_subjects && !remaining.iter().any(|new| new.compiled.continues(&lost.compiled)) {
                let message = sentence!(
                    "The {} works only if the new mapping still reports the subject {}.",
                    name,
                    trigger.subject
                );
                plan.warn("cuts-trigger", message);
            }
            continue;
        }
        let need = if trigger.mappingId.is_zero() {
            sentence!("watches {} in the model {}", Part::text(&lost.property.iri), trigger.model)
        } else {
            sentence!("accepts only the mapping {}", lost.mapping)
        };
        let message = sentence!(
            "This would cut off {}, which {}, so that it gets no more readings. Keep that model and property, or create \
             a new trigger afterward{}. A model stays the same if its new properties come last and have a higher `revision`.",
            name,
            need,
            Part::hint(", for example with `pervade thing alarm`")
        );
        plan.warn("cuts-trigger", message);
    }

    if !removed.is_empty()
        && let Some(agreements) = agreements_on(plan, thing)
    {
        let is_continued = |old: &Output| remaining.iter().any(|new| new.compiled.continues(&old.compiled));
        let message = if removed.iter().all(is_continued) {
            sentence!(
                "The new mapping only adds properties, so agreements continue, unless they are older than protocol \
                 version 4 or name a meter's own key. Check the next bill of {}.",
                agreements
            )
        } else {
            sentence!(
                "An agreement counts only the readings of the mappings that it names. Amend {}, or the new readings may \
                 not be billed.",
                agreements
            )
        };
        plan.note("agreement-mapping", message);
    }
    Ok(())
}

/// Names the active agreements on a thing, if there are any.
pub(crate) fn agreements_on(plan: &Plan<'_>, thing: B256) -> Option<Sentence> {
    let numbers = match (plan.chain.node.agreements_on)(thing) {
        Ok(numbers) => numbers,
        Err(damage) => {
            return Some(sentence!("any agreements on it (the node cannot list them: {})", Part::text(damage)));
        }
    };
    let noun = if numbers.len() == 1 { "agreement" } else { "the agreements" };
    (!numbers.is_empty()).then(|| sentence!("{} {}", noun, Sentence::join(&numbers, ", ")))
}

fn outputs(plan: &Plan<'_>, mappings: BTreeSet<B256>) -> Result<Vec<Output>> {
    let mut outputs = Vec::new();
    for mapping in mappings {
        let Some(defined) = plan.mapping(mapping)? else { continue };
        let models: Vec<_> = defined.model_steps().iter().map(|step| step.id).collect();
        let has_subjects =
            defined.mapping.reads_subjects() || String::from_utf8_lossy(&defined.program).contains("\"subject\"");
        let output = |property| Output {
            mapping,
            compiled: Arc::clone(&defined.mapping),
            models: models.clone(),
            property,
            has_subjects,
        };
        outputs.extend(defined.mapping.properties().cloned().map(output));
    }
    Ok(outputs)
}

/// Returns whether a trigger depends on how messages are decoded.
fn needs_mapping(trigger: &Trigger) -> bool {
    match trigger.kind {
        TriggerKind::AtTime | TriggerKind::Every => false,
        TriggerKind::Published | TriggerKind::Silence => !trigger.property.is_zero() || !trigger.mappingId.is_zero(),
        _ => true,
    }
}
