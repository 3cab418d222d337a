//! Adds the commands of a firmware or network server to a generated description.
//!
//! A preset has `properties` and `actions`. In them, `<BROKER>` is the broker's URL, `<DEVICE>` is the part of the data
//! topic that one of the preset's `dataTopics` marks, and `<NAME>` is the last level of that part.
use pervade_node::NodeError;
use serde_json::Value;

const PRESETS: [(&str, &str); 5] = [
    ("tasmota", include_str!("../../../presets/tasmota.json")),
    ("shelly", include_str!("../../../presets/shelly.json")),
    ("zigbee2mqtt", include_str!("../../../presets/zigbee2mqtt.json")),
    ("chirpstack", include_str!("../../../presets/chirpstack.json")),
    ("the-things-stack", include_str!("../../../presets/the-things-stack.json")),
];
const DEVICE: &str = "<DEVICE>";

/// Adds a bundled preset, or the one in the file `preset`, for the device that publishes to `url`.
pub(super) fn apply(document: &mut Value, preset: &str, url: &str) -> Result<(), NodeError> {
    let invalid = |reason: String| NodeError::Setting { setting: "commands", reason };
    let text = match PRESETS.iter().find(|(name, _)| *name == preset) {
        Some((_, text)) => (*text).to_owned(),
        None => std::fs::read_to_string(preset).map_err(|error| {
            invalid(format!("{preset}: {error}; name a file or one of {}", PRESETS.map(|(name, _)| name).join(", ")))
        })?,
    };
    let mut added: Value = serde_json::from_str(&text).map_err(|error| invalid(format!("{preset}: {error}")))?;
    let (broker, path) = url.split_at(url.match_indices('/').nth(2).map_or(0, |(index, _)| index));
    let topic = path.get(1..).unwrap_or_default().replace("%20", " ");
    let mut patterns =
        added["dataTopics"].as_array().into_iter().flatten().filter_map(|pattern| pattern.as_str()?.split_once(DEVICE));
    let device = patterns.find_map(|(before, after)| topic.strip_prefix(before)?.strip_suffix(after));
    let Some(device) = device.filter(|device| !device.contains(['+', '#'])) else {
        return Err(invalid(format!(
            "{preset} needs --mqtt with one of the topics {}, without wildcards",
            added["dataTopics"]
        )));
    };
    fill(
        &mut added,
        &[("<BROKER>", broker), (DEVICE, device), ("<NAME>", device.rsplit('/').next().unwrap_or(device))],
    );
    for kind in ["properties", "actions"] {
        for (name, affordance) in added[kind].as_object().into_iter().flatten() {
            if !std::mem::replace(&mut document[kind][name], affordance.clone()).is_null() {
                return Err(invalid(format!("{preset} defines {name}; choose another name with --property")));
            }
        }
    }
    Ok(())
}

fn fill(value: &mut Value, names: &[(&str, &str)]) {
    match value {
        Value::String(text) => names.iter().for_each(|(name, with)| *text = text.replace(name, with)),
        Value::Array(items) => items.iter_mut().for_each(|item| fill(item, names)),
        Value::Object(members) => members.values_mut().for_each(|member| fill(member, names)),
        _ => {}
    }
}
