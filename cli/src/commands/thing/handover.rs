//! Keeps a change of a public thing's gateways from losing readings.
use crate::{account::Account, commands::names};
use alloy_primitives::{Address, B256};
use pervade_node::NodeError;
use serde_json::{Value, json};

/// Rejects gateways that replace all current ones of a thing or fleet that has readings. The old ones could no longer
/// publish their backlog, and the new ones would miss what is sent until they subscribe.
pub(super) async fn check(account: &Account, thing: B256, gateways: &[Address]) -> Result<(), NodeError> {
    let current = names::get(&account.node, thing).await?.map(|known| known.gateways).unwrap_or_default();
    if current.is_empty() || current.iter().any(|gateway| gateways.contains(gateway)) {
        return Ok(());
    }
    for name in ["source", "fleet"] {
        let page: Value = account.node.call("pervade_getObservations", json!([{name: thing, "limit": "0x1"}])).await?;
        if !page["observations"][0].is_null() {
            let reason = format!(
                "replacing all gateways at once would lose the messages in transit. Add --gateway {} as well, and \
                 remove it once `pervade gateway list` shows that the new ones have subscribed and it has no backlog. \
                 If nothing is in transit, pass --devices-paused",
                current[0]
            );
            return Err(NodeError::Setting { setting: "gateway", reason });
        }
    }
    Ok(())
}
