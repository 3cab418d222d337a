//! Tells the owner of a new thing if the node's embedded gateway will not serve it.
use super::print_field;
use crate::account::Account;
use alloy_primitives::{Address, B256, U64};
use pervade_gateway::Tenants;
use pervade_node::NodeError;
use pervade_rpc_types::GatewayStatus;
use serde_json::json;
use std::time::{Duration, Instant};

/// The maximum time to wait for the gateway to check the thing.
const CHECK_TIME_MAX: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(25);

/// Prints the reasons for which the embedded gateway rejects a thing, if it is one of `gateways`.
pub(super) async fn print_rejections(account: &Account, thing: B256, gateways: &[Address]) -> Result<(), NodeError> {
    let (node, owner, started) = (&account.node, account.address(), Instant::now());
    let head: u64 = node.call::<U64>("eth_blockNumber", json!([])).await?.to();
    loop {
        let status: Option<GatewayStatus> = node.call("pervade_gatewayStatus", json!([])).await?;
        let Some(status) = status.filter(|status| gateways.contains(&status.account)) else { return Ok(()) };
        let Some(tenant) = status.tenant_of(owner) else {
            print_field("problem", &Tenants::not_a_tenant(owner).reason);
            return Ok(());
        };
        if (status.head >= head && status.lookups == 0) || started.elapsed() >= CHECK_TIME_MAX {
            for error in status.subscription_errors.iter().filter(|error| error.thing == thing) {
                print_field(
                    "problem",
                    &format!("the gateway cannot subscribe to {}: {}", error.affordance, error.reason),
                );
            }
            if !tenant.problem.is_empty() {
                print_field("problem", &tenant.problem);
            }
            return Ok(());
        }
        tokio::time::sleep(POLL).await;
    }
}
