//! Shows the quota of a fleet, its devices, and those that wait.
use crate::{
    CliError,
    commands::{
        names,
        private::{
            enrollment::{PrivateFleet, print_quota},
            node_status,
        },
        text::print_field,
    },
    remote::Remote,
};
use alloy_primitives::B256;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use pervade_gateway::WaitingDevice;
use pervade_rpc_types::{GatewayStatus, RegisteredThing};
use serde_json::json;

/// Prints the quota of a fleet, its devices, and the devices that are waiting to be enrolled.
pub(super) async fn show_devices(node: &Remote, fleet: &RegisteredThing) -> Result<(), CliError> {
    let name = fleet.thing;
    if fleet.private {
        // The request fails for a client that may not read the fleet, which gets only the public facts.
        let streams = node_status(node).await.unwrap_or_default().streams;
        let Some(status) = streams.iter().find(|status| status.stream == name) else { return Ok(()) };
        for device in names::private_devices(node, name).await? {
            print_field("device", &format!("{}  {}", device.thing, device.id));
        }
        if node.is_confidential() && status.has_definition {
            PrivateFleet::load(node, name).await?.show();
        }
        return Ok(());
    }
    show_quota(node, name).await?;
    for device in names::instances(node, name).await? {
        print_field("device", &format!("{}  {}", device.thing, device.id));
    }
    for device in waiting(node, name).await? {
        let values: Vec<_> = device.values.iter().map(|(name, value)| format!("{name}={value}")).collect();
        print_field(
            "waiting",
            &format!("{}  {}, messages not published: {}", values.join(","), device.id, device.messages),
        );
    }
    Ok(())
}

pub(super) async fn show_quota(node: &Remote, fleet: B256) -> Result<(), CliError> {
    let rule = node.view(None, THINGS_ADDRESS, &IThings::enrollmentQuotaOfCall { fleet }).await?;
    print_quota(rule.quota.into(), &rule.prefix);
    Ok(())
}

/// Returns the unenrolled devices that the node's embedded gateway has received messages from.
pub(super) async fn waiting(node: &Remote, fleet: B256) -> Result<Vec<WaitingDevice>, CliError> {
    let Some(status) = node.call::<Option<GatewayStatus>>("pervade_gatewayStatus", json!([])).await? else {
        eprintln!("this node has no embedded gateway: see /status on the fleet's gateway for the waiting devices");
        return Ok(Vec::new());
    };
    let mut devices: Vec<_> = status.waiting.into_values().filter(|device| device.fleet == fleet).collect();
    devices.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(devices)
}
