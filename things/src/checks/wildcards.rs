//! Stops a topic with wildcards from merging the readings of several devices.
use crate::{
    chain::Result,
    description::{MESSAGE_KINDS, entries, is_fleet, mappings_of, sources},
    plan::Plan,
};
use pervade_bindings::DEVICE_FIELD_TERM;
use pervade_rpc_types::{Part, ThingDescribing, sentence};
use serde_json::Value;

/// Checks the topics of the description `draft`, whose mappings are those in `result`.
///
/// Only the owner knows whether a wildcard stands for devices or for the subtopics of one, so a topic that names the
/// device, or that is in a description of the owner's own, causes only a note.
pub(crate) fn check(plan: &mut Plan<'_>, request: &ThingDescribing, draft: &Value, result: &Value) -> Result<()> {
    for kind in MESSAGE_KINDS {
        for (name, affordance) in entries(&draft[kind]) {
            let Some(topic) = wildcard_topic(affordance) else { continue };
            let named = mappings_of(&result[kind][name]).first().copied();
            let mapping = named.map(|id| plan.mapping(id)).transpose()?.flatten();
            if affordance.get(DEVICE_FIELD_TERM).is_some() || mapping.is_some_and(|it| it.mapping.reads_subjects()) {
                continue;
            }

            let problem = sentence!(
                "Topics that differ only in a wildcard of {} count as one device. For several devices, add a fleet with \
                 a placeholder for that level",
                Part::text(topic)
            );
            if named.is_none() || request.is_own || names_device(topic, &request.id) {
                plan.note("wildcard", sentence!("{}.", problem));
                continue;
            }
            let message = sentence!(
                "{}, or give the mapping a `subject`. For one device, end the ID with the topic level that names it{}.",
                problem,
                Part::hint(", or add each topic with its own --property")
            );
            plan.refuse("wildcard", message);
        }
    }
    Ok(())
}

/// Refuses a new Sparkplug topic of a fleet that has `+` for the group or the edge node. The death of an edge node names
/// no devices, and only their IDs can tell a new gateway which edge node they belong to.
pub(crate) fn check_edge_nodes(plan: &mut Plan<'_>, id: &str, draft: &Value, earlier: Option<&Value>) {
    let known = earlier.map(without_edge_node).unwrap_or_default();
    if let Some(topic) = without_edge_node(draft).into_iter().find(|topic| is_fleet(id) && !known.contains(topic)) {
        let message = sentence!(
            "With {}, a new gateway could not ask a quiet edge node for its devices, and would show them as offline. \
             Replace each + for the group or the edge node with its name, or with a placeholder that is also in the \
             fleet's ID.",
            Part::text(topic)
        );
        plan.refuse("sparkplug-wildcard", message);
    }
}

/// Returns the Sparkplug topics of a description that have `+` for the group or the edge node.
fn without_edge_node(description: &Value) -> Vec<&str> {
    let topics = sources(description).filter_map(|(_, affordance)| wildcard_topic(affordance));
    topics.filter(|topic| hides_edge_node(topic)).collect()
}

/// Returns whether a topic or URL is `spBv1.0/GROUP/KIND/NODE…` with `+` for `GROUP` or `NODE`.
fn hides_edge_node(topic: &str) -> bool {
    let levels = topic.split('/').skip_while(|level| *level != "spBv1.0");
    levels.skip(1).step_by(2).take(2).any(|level| level == "+")
}

fn wildcard_topic(affordance: &Value) -> Option<&str> {
    let forms = affordance["forms"].as_array()?;
    let mut topics = forms.iter().filter_map(|form| form.get("mqv:filter").unwrap_or(&form["href"]).as_str());
    topics.find(|topic| topic.split('/').any(|level| matches!(level, "+" | "#")))
}

/// Returns whether a topic has a fleet's placeholders, or a level that is the last part of a thing's ID.
fn names_device(topic: &str, id: &str) -> bool {
    let name = id.rsplit([':', '/']).find(|part| !part.is_empty()).unwrap_or(id);
    is_fleet(id) || topic.split('/').any(|level| level.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_wildcard_for_the_group_or_the_edge_node_hides_the_edge_node() {
        for (topic, is_hidden) in [
            ("spBv1.0/plant/DDATA/+/{{DEVICE}}", true),
            ("mqtt://broker/spBv1.0/+/DDATA/{{NODE}}/{{DEVICE}}", true),
            ("spBv1.0/plant/DDATA/{{NODE}}/{{DEVICE}}", false),
            ("spBv1.0/plant/DDATA/{{NODE}}/+", false),
            ("plant/+/DDATA/+/{{DEVICE}}", false),
        ] {
            let description = json!({"events": {"data": {"forms": [{"href": "mqtt://broker", "mqv:filter": topic}]}}});
            assert_eq!(without_edge_node(&description) == [topic], is_hidden, "{topic}");
        }
    }
}
