//! Keeps the list of a subscription's Sparkplug devices that are online. The death of an edge node names none of them,
//! so the gateway must know them even if it has not seen their births.
use super::{
    Feed,
    assignments::{load_devices, store_devices},
};
use crate::{GatewayError, chain::Chain};
use pervade_bindings::{
    InboundMessage, Presence, is_sparkplug_data, limits::ATTEMPT_TIMEOUT, percent_decoded, unplaced_sparkplug_topics,
};
use pervade_contracts::{IThings, fleet};
use pervade_journal::Journal;
use pervade_rpc_types::ThingPage;
use serde_json::json;
use std::collections::BTreeSet;
use tokio::time::timeout;

/// The maximum number of a subscription's devices that are stored.
const DEVICES_MAX: usize = 16_384;

/// Updates the devices with a message. Returns whether it has changed them.
pub(super) fn note_device(devices: &mut BTreeSet<String>, message: &InboundMessage) -> bool {
    let is_offline = message.presence == Some(Presence::Offline);
    if !is_sparkplug_data(&message.topic) || (!is_offline && devices.contains(&message.topic)) {
        return false;
    }

    // The node may have listed the device without its edge node.
    let mut is_changed = false;
    for unplaced in unplaced_sparkplug_topics(&message.topic) {
        is_changed |= devices.remove(&unplaced);
    }
    if is_offline {
        return devices.remove(&message.topic) || is_changed;
    }
    devices.len() < DEVICES_MAX && devices.insert(message.topic.clone())
}

/// Gives a new journal the devices of a fleet that have reported to other gateways. `topic` is the fleet's topic
/// or URL. The subscription waits for this, so its time is limited.
pub(super) async fn recall_devices(feed: &Feed, topic: &str, journal: &Journal, chain: &Chain) {
    let Some(topic) = topic.find("spBv1.0/").and_then(|start| topic.get(start..)) else { return };
    if !feed.is_fleet || load_devices(feed, journal).await.is_some() {
        return;
    }
    let mut devices = BTreeSet::new();
    let listed = match feed.private {
        Some(_) => timeout(ATTEMPT_TIMEOUT, list_private_devices(feed, topic, chain, &mut devices)).await,
        None => timeout(ATTEMPT_TIMEOUT, list_devices(feed, topic, chain, &mut devices)).await,
    };
    if !matches!(listed, Ok(Ok(()))) {
        tracing::warn!(fleet = %feed.source, devices = devices.len(), "failed to list all Sparkplug devices");
    }
    if !devices.is_empty() {
        // The journal reports its own failures.
        let _ = store_devices(feed, &devices, journal).await;
    }
}

/// Adds the topics of a public fleet's devices that have had a reading.
async fn list_devices(
    feed: &Feed,
    topic: &str,
    chain: &Chain,
    devices: &mut BTreeSet<String>,
) -> Result<(), GatewayError> {
    let registered = chain.thing(feed.source).await?.unwrap_or_default();
    let names = fleet::variables(&registered.id, &registered.description);
    let prefix = fleet::split_placeholder(&feed.id).map_or("", |(prefix, ..)| prefix);
    let mut cursor = None;
    loop {
        let filter = json!([{ "owner": feed.owner, "text": prefix, "cursor": cursor }]);
        let page: ThingPage = chain.rpc("pervade_getThings", filter).await?;
        let reported = page.things.iter().filter(|it| it.fleet == Some(feed.source) && it.latest.is_some());
        let call = IThings::instancesOfCall { things: reported.map(|it| it.thing).collect() };
        for instance in chain.view(&call).await? {
            add_device(devices, topic, names.iter().copied().zip(instance.values));
        }
        cursor = page.next;
        if cursor.is_none() {
            return Ok(());
        }
    }
}

/// Adds the topics of the devices of which the node holds messages.
async fn list_private_devices(
    feed: &Feed,
    topic: &str,
    chain: &Chain,
    devices: &mut BTreeSet<String>,
) -> Result<(), GatewayError> {
    let mut cursor = None;
    loop {
        let filter = json!([{ "privateStream": feed.source, "cursor": cursor }]);
        let page: ThingPage = chain.rpc("pervade_getThings", filter).await?;
        for device in &page.things {
            add_device(devices, topic, values_in(&feed.id, &device.id).unwrap_or_default());
        }
        cursor = page.next;
        if cursor.is_none() {
            return Ok(());
        }
    }
}

/// Returns the placeholder values in the ID of a private fleet's device. They are unambiguous, because each has passed
/// [`pervade_private_store::check_separators`].
fn values_in<'a>(mut fleet_id: &'a str, mut id: &str) -> Option<Vec<(&'a str, String)>> {
    let mut values = Vec::new();
    while let Some((before, name, after)) = fleet::split_placeholder(fleet_id) {
        id = id.strip_prefix(before)?;
        let length = match fleet::split_placeholder(after) {
            Some((separator, ..)) => id.find(separator)?,
            None => id.strip_suffix(after)?.len(),
        };
        let (value, rest) = id.split_at_checked(length)?;
        values.push((name, String::from_utf8(percent_decoded(value)).ok()?));
        id = rest;
        fleet_id = after;
    }
    Some(values)
}

/// Adds the topic of the device with these placeholder values.
fn add_device<'a>(devices: &mut BTreeSet<String>, topic: &str, values: impl IntoIterator<Item = (&'a str, String)>) {
    let mut own = topic.to_owned();
    for (name, value) in values {
        own = own.replace(&format!("{{{{{name}}}}}"), &value);
    }
    // A retired device has no values. A wildcard for the group or the edge node stays until the device reports.
    let has_any_device = own.contains("/DDATA/") && own.ends_with("/+");
    if is_sparkplug_data(&own) && !own.contains('{') && !has_any_device && devices.len() < DEVICES_MAX {
        devices.insert(own);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_bindings::AckWindow;

    #[test]
    fn id_of_a_private_device_gives_its_topic() {
        for (fleet_id, id, expected) in [
            ("urn:{{N}}:{{D}}", "urn:line%201:mill:2", Some("spBv1.0/g/DDATA/line 1/mill:2")),
            ("urn:{{D}}--{{N}}.x", "urn:a-b--c.x.x", Some("spBv1.0/g/DDATA/c.x/a-b")),
            ("urn:{{D}}", "urn:mill", None),
            ("urn:{{N}}:{{D}}", "other:a:b", None),
        ] {
            let mut devices = BTreeSet::new();
            add_device(&mut devices, "spBv1.0/g/DDATA/{{N}}/{{D}}", values_in(fleet_id, id).unwrap_or_default());
            assert_eq!(devices.first().map(String::as_str), expected, "{id}");
        }
    }

    #[test]
    fn device_has_a_wildcard_for_its_edge_node_until_it_reports() {
        let mut devices = BTreeSet::new();
        for name in ["lathe", "mill", "saw"] {
            add_device(&mut devices, "spBv1.0/+/DDATA/+/{{D}}", [("D", name.to_owned())]);
        }
        // The control names no device.
        add_device(&mut devices, "spBv1.0/g/DDATA/{{N}}/+", [("N", "line".to_owned())]);
        assert_eq!(devices.len(), 3);

        let mut window = AckWindow::new();
        for (topic, presence) in
            [("spBv1.0/g/DDATA/line/mill", None), ("spBv1.0/+/DDATA/+/saw", Some(Presence::Offline))]
        {
            let message = InboundMessage { topic: topic.to_owned(), presence, ..window.put("".into(), None) };
            assert!(note_device(&mut devices, &message), "{topic}");
        }
        assert_eq!(Vec::from_iter(devices), ["spBv1.0/+/DDATA/+/lathe", "spBv1.0/g/DDATA/line/mill"]);
    }

    #[tokio::test]
    async fn journal_keeps_the_sparkplug_devices_that_are_online() {
        let mut window = AckWindow::new();
        let mut devices = BTreeSet::new();
        for (topic, presence, is_change) in [
            ("spBv1.0/plant/DDATA/line-1/lathe", None, true),
            ("spBv1.0/plant/DDATA/line-1/lathe", None, false),
            ("spBv1.0/plant/DDATA/line-1/mill", None, true),
            ("spBv1.0/plant/DDATA/line-1/lathe", Some(Presence::Offline), true),
            ("plant/line-1/saw", None, false),
        ] {
            let message = InboundMessage { topic: topic.to_owned(), presence, ..window.put("".into(), None) };
            assert_eq!(note_device(&mut devices, &message), is_change, "{topic}");
        }

        let journal = Journal::in_memory();
        store_devices(&Feed::default(), &devices, &journal).await.unwrap();
        assert_eq!(
            Vec::from_iter(load_devices(&Feed::default(), &journal).await.unwrap()),
            ["spBv1.0/plant/DDATA/line-1/mill"]
        );
    }
}
