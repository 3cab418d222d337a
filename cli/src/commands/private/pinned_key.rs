//! Checks the key that an agreement pins against the definition of a private stream.
use crate::remote::Remote;
use alloy_primitives::hex;
use pervade_contracts::IMeasurements::MeasurementTerms;
use pervade_node::NodeError;
use pervade_private_streams::{Definition, DeviceKey};
use pervade_rpc_types::PrivateDefinition;
use serde_json::json;

/// Checks that a private device is registered with the pinned key. The chain checks this for a public device, but only
/// the owner's node knows a private one. With another key, the whole period would be a gap.
///
/// # Errors
/// Returns an error if the keys differ, or if the node does not have the stream's definition.
pub(in crate::commands) async fn check_pinned_key(node: &Remote, terms: &MeasurementTerms) -> Result<(), NodeError> {
    let stored: Option<PrivateDefinition> = node.call("pervade_getPrivateDefinition", json!([terms.thing])).await?;
    let stored =
        stored.ok_or_else(|| node.error("the device is unknown here; use a node of the supplier".to_owned()))?;
    let definition = Definition::decode(&stored.definition).map_err(|error| node.error(error.to_string()))?;
    let pinned = format!("{:?}:{}", terms.keyType, hex::encode(&terms.key)).to_lowercase();
    let is_pinned = |key: &DeviceKey| key.to_text() == pinned;
    let keys = definition.keys().unwrap_or_default();
    if keys.iter().any(|(id, key)| is_pinned(key) && definition.device(id).tag == terms.source()) {
        return Ok(());
    }
    let reason = format!(
        "the terms pin the key {pinned}, with which the device is not registered. If it is the device's key, add the \
         device with --device-key, which changes its tag. Then ask for a new offer"
    );
    Err(NodeError::Call { reason })
}
