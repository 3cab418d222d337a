//! Stops a topic with wildcards from merging the readings of several devices.
use super::{AddArgs, definitions, merge, names, print_field};
use crate::{CliError, commands::mapping::load, remote::Remote};
use alloy_primitives::B256;
use pervade_bindings::{DEVICE_FIELD_TERM, MAPPING_TERM};
use serde_json::Value;

/// Checks the topics of the description `draft`, which may inherit mappings from `earlier`.
///
/// Only the owner knows whether a wildcard stands for devices or for the subtopics of one, so a topic that names the
/// device, or that is in a description of the owner's own, causes only a warning.
///
/// # Errors
/// Returns an error if neither the topic nor the mapping identifies the device of a reading.
pub(super) async fn check(node: &Remote, args: &AddArgs, draft: &str, earlier: Option<&str>) -> Result<(), CliError> {
    let draft: Value = draft.parse().unwrap_or_default();
    let earlier = earlier.filter(|_| !args.replace && args.description.is_none());
    let earlier: Value = earlier.unwrap_or_default().parse().unwrap_or_default();
    let result = merge::merged(&draft, &earlier);

    for kind in ["properties", "events"] {
        for (name, affordance) in merge::entries(&draft[kind]) {
            let Some(topic) = wildcard_topic(affordance) else { continue };
            let mapping = &result[kind][name][MAPPING_TERM];
            if affordance.get(DEVICE_FIELD_TERM).is_some() || reads_subjects(node, args, mapping).await? {
                continue;
            }

            let problem = format!("topics that differ only in a wildcard of {topic} count as one device");
            if mapping.is_null() || args.description.is_some() || names_device(topic, &args.id) {
                let advice = "If they are several, use `pervade fleet add` with a placeholder for that level";
                print_field("warning", &format!("{problem}. {advice}"));
                continue;
            }
            let reason = format!(
                "{problem}. For several devices, use `pervade fleet add` with {{{{NAME}}}} in the ID and the topic, or \
                 give the mapping a `subject`. For one device, end the ID with the topic level that names the device, \
                 or add each topic with its own --property"
            );
            return Err(CliError::Setting { setting: "mqtt", reason });
        }
    }
    Ok(())
}

fn wildcard_topic(affordance: &Value) -> Option<&str> {
    let forms = affordance["forms"].as_array()?;
    let mut topics = forms.iter().filter_map(|form| form.get("mqv:filter").unwrap_or(&form["href"]).as_str());
    topics.find(|topic| topic.split('/').any(|level| matches!(level, "+" | "#")))
}

/// Returns whether a topic has a fleet's placeholders, or a level that is the last part of a thing's ID.
fn names_device(topic: &str, id: &str) -> bool {
    let name = id.rsplit([':', '/']).find(|part| !part.is_empty()).unwrap_or(id);
    names::is_fleet(id) || topic.split('/').any(|level| level.eq_ignore_ascii_case(name))
}

/// Returns whether the mapping that a draft names takes its subjects from the message. Zero stands for `--mapping`.
async fn reads_subjects(node: &Remote, args: &AddArgs, named: &Value) -> Result<bool, CliError> {
    let id = named.get(0).unwrap_or(named).as_str().and_then(|id| id.parse::<B256>().ok());
    Ok(match (id, &args.mapping) {
        (Some(id), Some(file)) if id.is_zero() => load(file, args.model.as_deref())?.0.reads_subjects(),
        (Some(id), _) => definitions::fetch(node, id).await?.reads_subjects(),
        (None, _) => false,
    })
}
