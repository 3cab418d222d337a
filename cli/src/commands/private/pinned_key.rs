//! Checks the key that an agreement pins against the definition of a private stream.
use crate::remote::Remote;
use alloy_primitives::{B256, hex};
use pervade_contracts::ITotals::Meter;
use pervade_node::NodeError;
use pervade_private_streams::Definition;
use pervade_rpc_types::PrivateDefinition;
use serde_json::json;
use std::collections::BTreeMap;

/// Checks that each private device is registered with its pinned key. The chain checks this for a public device, but only
/// the owner's node knows a private one. With another key, the whole period would be a gap.
///
/// # Errors
/// Returns an error if the keys differ, or if the node does not have the stream's definition.
pub(in crate::commands) async fn check_pinned_keys(
    node: &Remote,
    stream: B256,
    devices: &[Meter],
) -> Result<(), NodeError> {
    if devices.iter().all(|device| device.key.is_empty()) {
        return Ok(());
    }
    let stored: Option<PrivateDefinition> = node.call("pervade_getPrivateDefinition", json!([stream])).await?;
    let stored =
        stored.ok_or_else(|| node.error("the device is unknown here; use a node of the supplier".to_owned()))?;
    let definition = Definition::decode(&stored.definition).map_err(|error| node.error(error.to_string()))?;
    let keys = definition.keys().unwrap_or_default();
    let registered: BTreeMap<_, _> = keys.iter().map(|(id, key)| (definition.device(id).tag, key.to_text())).collect();
    let keyed = devices.iter().filter(|device| !device.key.is_empty());
    let mut pins = keyed.map(|it| (it.device, format!("{:?}:{}", it.keyType, hex::encode(&it.key)).to_lowercase()));
    let Some((_, pinned)) = pins.find(|(tag, pinned)| registered.get(tag) != Some(pinned)) else { return Ok(()) };
    let reason = format!(
        "the terms pin the key {pinned}, with which the device is not registered. If it is the device's key, add the \
         device with --device-key, which changes its tag. Then ask for a new offer"
    );
    Err(NodeError::Call { reason })
}
