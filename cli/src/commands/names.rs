//! Resolves a thing's URI to its on-chain ID, and queries the registry.
use crate::{CliError, remote::Remote};
use alloy_primitives::{Address, B256, Bytes};
use pervade_contracts::fleet;
use pervade_rpc_types::{CustomerDevice, RegisteredThing, ThingPage, ThingSummary};
pub(super) use pervade_things::description::is_fleet;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Log {
    pub(super) topics: Vec<B256>,
    pub(super) data: Bytes,
    pub(super) transaction_hash: B256,
}

/// Returns the constant prefix of all IDs in a fleet.
pub(super) fn stem(id: &str) -> &str {
    fleet::split_placeholder(id).map_or(id, |(before, ..)| before)
}

/// Checks that `id` can name a device of the private fleet `fleet_id`. The owner's node computes a tag for any text, so
/// the value of a placeholder would silently name no device.
///
/// # Errors
/// Returns the reason if it cannot.
pub(crate) fn check_device_id(fleet_id: &str, id: &str) -> Result<(), String> {
    let Some((stem, ..)) = fleet::split_placeholder(fleet_id) else { return Ok(()) };
    // A value can contain the text that follows its placeholder, so every way of dividing the ID is followed.
    let mut pattern = fleet_id;
    let mut rests = BTreeSet::from([id]);
    while let Some((literal, _, after)) = fleet::split_placeholder(pattern) {
        let starts = rests.into_iter().filter_map(|rest| rest.strip_prefix(literal));
        let splits = starts.flat_map(|start| (1..=start.len()).filter_map(move |end| start.split_at_checked(end)));
        pattern = after;
        rests = splits.filter(|(value, _)| is_encoded_value(value)).map(|(_, rest)| rest).collect();
    }
    if rests.contains(pattern) {
        return Ok(());
    }
    Err(format!(
        "{id} is not the full ID of a device, which starts with {stem} and has the form {fleet_id} with percent-encoded values"
    ))
}

/// Returns whether a valid value of a placeholder appears as `text` in an ID.
fn is_encoded_value(text: &str) -> bool {
    // An ID encodes the characters that have a meaning in a query.
    let value = url::form_urlencoded::parse(text.as_bytes()).next().unwrap_or_default().0;
    fleet::instance_id("{{V}}", &[("V", &*value)]).is_ok_and(|encoded| encoded == text)
}

/// Returns a registered thing, or `None` if it does not exist.
pub(super) async fn get(node: &Remote, thing: B256) -> Result<Option<RegisteredThing>, CliError> {
    node.call("pervade_getThing", json!([thing])).await
}

/// Returns whether a registered thing is a public or private fleet.
pub(super) fn has_devices(thing: &RegisteredThing) -> bool {
    thing.private_fleet || is_fleet(&thing.id)
}

/// Returns the ID of a thing, a private stream or a private device, if the node shows it to this client.
pub(super) async fn id_of(node: &Remote, thing: B256) -> Result<Option<String>, CliError> {
    let ids: Vec<Option<String>> = node.call("pervade_getThingIds", json!([[thing], true])).await?;
    Ok(ids.into_iter().flatten().next())
}

/// Parses a 0x-prefixed on-chain identifier or tag.
pub(super) fn parse_identifier(name: &str) -> Option<B256> {
    name.strip_prefix("0x").filter(|digits| digits.len() == 64).and_then(|_| name.parse().ok())
}

/// Resolves a URI or an on-chain ID to a thing. Without an owner, the URI must be unique on the chain.
pub(super) async fn find(node: &Remote, name: &str, owner: Option<Address>) -> Result<B256, CliError> {
    match parse_identifier(name) {
        Some(thing) => Ok(thing),
        None => node.call("pervade_resolveThing", json!([name, owner])).await,
    }
}

/// Like [`find`], but also resolves a private device that the client may read, and works with a customer's credential.
pub(super) async fn find_readable(node: &Remote, name: &str) -> Result<B256, CliError> {
    find_readable_with_hint(node, name, None).await
}

/// Like [`find_readable`], but appends `hint` to the error for a name that does not identify one thing.
pub(super) async fn find_readable_with_hint(node: &Remote, name: &str, hint: Option<&str>) -> Result<B256, CliError> {
    match parse_identifier(name).or(customer_device(node, name).await) {
        Some(thing) => Ok(thing),
        None => node.call_with_hint("pervade_resolveThing", json!([name, null, true]), hint).await,
    }
}

/// Returns the device with this URI or on-chain ID if the client is a customer, who may not search the registry.
pub(super) async fn customer_device(node: &Remote, name: &str) -> Option<B256> {
    let own: Vec<CustomerDevice> = node.call("pervade_getCustomerDevices", json!([])).await.ok()?;
    own.iter().find(|it| Some(it.thing) == parse_identifier(name) || it.id.as_deref() == Some(name)).map(|it| it.thing)
}

/// Returns the public things of one owner or of all, sorted by URI.
pub(super) async fn registered(node: &Remote, owner: Option<Address>) -> Result<Vec<ThingSummary>, CliError> {
    let Some(owner) = owner else { return listed(node, json!({})).await };
    let mut things = owned_by(node, owner).await?;
    // The instances of a transferred fleet were registered under its previous owner.
    let fleets: BTreeSet<B256> = things.iter().filter(|it| is_fleet(&it.id)).map(|it| it.thing).collect();
    for fleet in fleets {
        things.extend(instances(node, fleet).await?.into_iter().filter(|it| it.owner == owner));
    }
    things.sort_by(|a, b| (&a.id, a.thing).cmp(&(&b.id, b.thing)));
    things.dedup_by_key(|it| it.thing);
    Ok(things)
}

/// Returns the instances of a public fleet, sorted by URI.
pub(super) async fn instances(node: &Remote, fleet: B256) -> Result<Vec<ThingSummary>, CliError> {
    listed(node, json!({ "fleet": fleet })).await
}

/// Returns the devices of a private stream whose messages the node has, sorted by URI.
pub(super) async fn private_devices(node: &Remote, stream: B256) -> Result<Vec<ThingSummary>, CliError> {
    listed(node, json!({ "privateStream": stream })).await
}

/// Returns the things, fleets and instances that an account owns, sorted by URI.
pub(super) async fn owned_by(node: &Remote, owner: Address) -> Result<Vec<ThingSummary>, CliError> {
    listed(node, json!({ "owner": owner })).await
}

async fn listed(node: &Remote, mut filter: Value) -> Result<Vec<ThingSummary>, CliError> {
    let mut things = Vec::<ThingSummary>::new();
    loop {
        let page: ThingPage = node.call("pervade_getThings", json!([filter])).await?;
        things.extend(page.things);
        if page.next.is_none() {
            things.sort_by(|a, b| a.id.cmp(&b.id));
            return Ok(things);
        }
        filter["cursor"] = json!(page.next);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn device_id_must_have_the_whole_form_of_the_fleet_id() {
        let fleet_id = "urn:x:{{SITE}}:pump-{{N}}.eu";
        for id in ["urn:x:a:pump-1.eu", "urn:x:a:pump-:pump-1.eu.eu", "urn:x:a%2Fb:pump-%26%20%C3%A4.eu"] {
            assert_eq!(check_device_id(fleet_id, id), Ok(()));
        }
        let mistyped = [
            "a:pump-1",
            "a:pmup-1.eu",
            "a:pump-.eu",
            ":pump-1.eu",
            "a/b:pump-1.eu",
            "a%2fb:pump-1.eu",
            "%23:pump-1.eu",
        ];
        for rest in mistyped.into_iter().chain(["{{SITE}}:pump-1.eu"]) {
            assert!(check_device_id(fleet_id, &format!("urn:x:{rest}")).is_err(), "{rest}");
        }
    }
}
