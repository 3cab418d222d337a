//! `pervade thing replay`: orders a thing's gateways to publish its dead letters.
use super::{alarm::mappings, names, print_field, private};
use crate::{
    CliError,
    account::{Account, AccountArgs},
    commands::address::address,
};
use alloy_primitives::Address;
use clap::Args;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{ISemantics::mappingOfCall, IThings};
use pervade_gateway::ReplayOrder;
use pervade_private_store::Definition;
use pervade_rpc_types::{GatewayContact, PrivateDefinition, RegisteredThing, TrustLevel};
use serde_json::{Map, Value, json};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant, UNIX_EPOCH},
};

/// The maximum time to wait for the gateways' reports.
const REPORT_TIME_MAX: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(100);

/// Arguments of `pervade thing replay`.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// URI of the thing or fleet, or its 0x-prefixed on-chain ID
    #[arg(value_name = "THING")]
    pub thing: String,
    /// Gateway that replays the messages that several have received, unless they need a quorum [default: the first]
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    pub gateway: Option<Address>,
    /// Exchange a private definition with another host without TLS, because a VPN or tunnel encrypts the connection
    #[arg(long)]
    pub allow_plain_http: bool,
    /// The thing's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

fn invalid(reason: &str) -> CliError {
    CliError::Argument { name: "THING", reason: reason.to_owned() }
}

pub(super) async fn run(args: &ReplayArgs) -> Result<(), CliError> {
    let account = Account::open(&args.account).await?;
    let node = &account.node;
    let id = names::find(&account.node, &args.thing, Some(account.address())).await?;
    let thing = names::get(node, id).await?.filter(|thing| thing.owner == account.address());
    let thing = thing.ok_or_else(|| invalid("this account does not own it; pass the owner's --key"))?;
    if thing.fleet.is_some() {
        return Err(invalid("it is a device of a fleet; name the fleet"));
    }
    if args.gateway.is_some_and(|gateway| !thing.gateways.contains(&gateway)) {
        return Err(CliError::Setting { setting: "gateway", reason: "is not one of the thing's gateways".into() });
    }

    let has_choice = thing.gateways.len() > 1 && !thing.private && thing.trust_level != TrustLevel::Quorum;
    let gateway = args.gateway.or(thing.gateways.first().copied()).filter(|_| has_choice);
    let until_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let order = ReplayOrder { until_ms, gateway, mappings: BTreeMap::new() };

    // The order travels in the description, which a private stream keeps in its definition.
    if thing.private {
        if !node.is_confidential() && !args.allow_plain_http {
            let reason =
                "plain HTTP to another host would expose the stream's secret; use https://, or --allow-plain-http";
            return Err(CliError::Setting { setting: "rpc", reason: reason.into() });
        }
        let stored: Option<PrivateDefinition> = node.call("pervade_getPrivateDefinition", json!([id])).await?;
        let definition = stored.and_then(|stored| Definition::decode(&stored.definition).ok());
        let mut definition = definition.ok_or_else(|| invalid("the node does not have its definition yet"))?;
        let previous = definition.hash();
        definition.description = with_order(&account, &definition.description, order).await?;
        private::replace(&account, previous, &definition).await?;
        if definition.enrollment().is_ok_and(|rule| rule.is_some()) {
            print_field("note", "messages of devices that are still not enrolled become dead letters again");
        }
    } else {
        if !thing.trust_level.accepts_attestations() {
            return Err(invalid(
                "it accepts only signed messages, and a replay is unsigned; see `pervade thing add --min-trust`",
            ));
        }
        let description = with_order(&account, &thing.description, order).await?.into_bytes().into();
        account.send(THINGS_ADDRESS, &IThings::updateCall { thing: id, description }).await?;
    }

    report(&account, &thing, until_ms).await
}

/// Defines the marked copies of a description's mappings, and returns the description with the order.
async fn with_order(account: &Account, description: &str, mut order: ReplayOrder) -> Result<String, CliError> {
    for id in mappings(description) {
        let original = account.view(SEMANTICS_ADDRESS, &mappingOfCall { mappingId: id }).await?;
        let define = ReplayOrder::marked_copy(id, &original).ok_or_else(|| invalid("its mapping is not valid JSON"))?;
        let copy = account.view(SEMANTICS_ADDRESS, &define).await?;
        if account.view(SEMANTICS_ADDRESS, &mappingOfCall { mappingId: copy }).await.is_err() {
            account.send(SEMANTICS_ADDRESS, &define).await?;
        }
        print_field("mapping", &format!("{copy}  marks the replayed readings"));
        order.mappings.insert(id, copy);
    }
    let document = serde_json::from_str::<Map<String, Value>>(description).ok().filter(|_| !order.mappings.is_empty());
    let mut document =
        document.ok_or_else(|| invalid("it has no mapping; repeat `pervade thing add` with --mapping"))?;
    document.insert(ReplayOrder::TERM.into(), json!(order));
    Ok(Value::Object(document).to_string())
}

/// Prints the counts of each gateway once it has carried out the order.
async fn report(account: &Account, thing: &RegisteredThing, until_ms: u64) -> Result<(), CliError> {
    let started = Instant::now();
    for gateway in &thing.gateways {
        let outcome = loop {
            let contacts: Vec<GatewayContact> = account.node.call("pervade_getGateways", json!([])).await?;
            let contact = contacts.iter().find(|contact| contact.connected && contact.status.account == *gateway);
            match contact.and_then(|contact| contact.status.intake.get(&thing.thing)) {
                Some(counts) if counts.replayed_until_ms == until_ms => {
                    break format!("{} replayed since its start, {} still kept", counts.replayed, counts.dead_letters);
                }
                _ if contact.is_some() && started.elapsed() < REPORT_TIME_MAX => tokio::time::sleep(POLL).await,
                _ => {
                    break "has not finished yet; the order stays in force, and `pervade explain` shows the result"
                        .into();
                }
            }
        };
        print_field("gateway", &format!("{gateway}  {outcome}"));
    }
    Ok(())
}
