//! `pervade thing list` and `pervade thing show`.
use super::{
    fleet_devices,
    target::{NameArgs, node},
    watch,
};
use crate::{
    CliError,
    commands::{
        address::address,
        names,
        private::{enrollment::PrivateFleet, node_status},
        text::{print_field, printable},
    },
    remote::{Remote, RemoteArgs},
};
use alloy_primitives::{Address, B256, U64};
use clap::Args;
use pervade_bindings::Thing as Description;
use pervade_rpc_types::{
    ExplainedTrigger, GrantPage, GrantQuery, GrantScope, ListedGrant, ObservationPage, PathExplanation,
    RegisteredThing, StageProblem, TimeSource,
};
use serde_json::json;

/// The number of recent observations in which `show` looks for replaced times.
const RECENT_OBSERVATIONS: u64 = 100;

/// Arguments of `pervade thing list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Only list the things of this owner
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    pub owner: Option<Address>,
    /// The node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

pub(super) async fn list(args: &ListArgs) -> Result<(), CliError> {
    let node = Remote::new(&args.remote.rpc);
    let is_selected = |owner| args.owner.is_none_or(|selected| owner == selected);
    for thing in names::registered(&node, args.owner).await? {
        println!("{}  {}  {}", thing.thing, thing.owner, printable(&thing.id));
    }
    // The request fails for a client without the role `private`, which gets only the public things.
    for stream in node_status(&node).await.unwrap_or_default().streams.iter().map(|status| status.stream) {
        let Some(thing) = names::get(&node, stream).await?.filter(|thing| is_selected(thing.owner)) else { continue };
        let id = names::id_of(&node, stream).await?.unwrap_or(thing.id);
        println!("{stream}  {}  {}  private", thing.owner, printable(&id));
        for device in names::private_devices(&node, stream).await?.iter().filter(|device| device.thing != stream) {
            println!("{}  {}  {}  private", device.thing, device.owner, printable(&device.id));
        }
    }
    Ok(())
}

pub(super) async fn show(args: &NameArgs) -> Result<(), CliError> {
    let node = node(args);
    let name = match names::find(&node, &args.thing, args.owner).await {
        Ok(name) => name,
        // The first error is the better one for a client that may not read the fleets.
        Err(error) => return if show_silent_device(&node, args).await.unwrap_or(false) { Ok(()) } else { Err(error) },
    };
    let Some(thing) = names::get(&node, name).await? else {
        return Err(node.error(match crate::commands::private::node_status(&node).await {
            Ok(status) if !status.is_synced => format!("the node is catching up, and does not know {name} yet"),
            _ => format!("no thing is registered as {name}"),
        }));
    };

    // A client without the role `private` gets only the blinded ID.
    let private_id = if thing.private { names::id_of(&node, name).await.unwrap_or_default() } else { None };
    print_field("id", private_id.as_ref().unwrap_or(&thing.id));
    print_field("thing", &thing.thing.to_string());
    if let Some(fleet) = thing.fleet {
        print_field("fleet", &fleet.to_string());
    }
    if thing.private {
        print_field(
            "private",
            "only the owner's member and the readers get its messages; see `pervade private status`",
        );
    }
    print_options(&thing);
    if thing.offline {
        print_field("offline", "its latest values are stale");
    }
    print_field("owner", &format!("{}, generation {}", thing.owner, thing.generation.to::<u64>()));
    print_field("key", thing.key_type.as_str());
    print_field("min trust", describe_trust_level(if thing.private { "gateway" } else { thing.trust_level.as_str() }));
    for gateway in &thing.gateways {
        print_field("gateway", &gateway.to_string());
    }

    if let Ok(description) = Description::parse(thing.description.as_bytes()) {
        for (operation, affordance) in description.subscribable() {
            let mapping = description.mapping(operation, &affordance);
            let decoding = mapping.map_or("raw bytes".to_owned(), |mapping| format!("mapping {mapping}"));
            print_field("subscribed", &format!("{affordance}, {decoding}"));
        }
    }
    print_grants(&node, name).await?;

    let gateway_problems = watch::gateway_problems(&node, name).await?;
    gateway_problems.new_since(&Default::default()).iter().for_each(|line| print_field("problem", line));
    if let Some(problem) = time_problem(&node, name).await {
        print_field("problem", &problem);
    }
    // A client that may not call the method still gets the rest.
    let path: PathExplanation = node.call("pervade_explain", json!([{ "thing": name }])).await.unwrap_or_default();
    for ExplainedTrigger { id, problems, warnings } in path.triggers {
        for StageProblem { reason, fix, .. } in problems {
            print_field("problem", &format!("trigger {id}: {reason}; {fix}").replace(char::is_control, " "));
        }
        for warning in warnings {
            print_field("warning", &format!("trigger {id}: {warning}"));
        }
    }

    if names::has_devices(&thing) {
        fleet_devices::show_devices(&node, &thing).await?;
    }
    Ok(())
}

async fn print_grants(node: &Remote, thing: B256) -> Result<(), CliError> {
    let mut query = GrantQuery { thing, ..GrantQuery::default() };
    loop {
        let page: GrantPage = node.call("pervade_getGrants", json!([query])).await?;
        for ListedGrant { consumer, thing: holder, scope, operations, is_expired, .. } in page.grants {
            let listed = Vec::from_iter(operations.iter().map(|operation| operation.name())).join(", ");
            let place = match scope {
                GrantScope::Own => String::new(),
                GrantScope::Inherited => "  inherited from the fleet".to_owned(),
                GrantScope::Device => format!("  on the device {holder}"),
            };
            if operations.is_empty() {
                print_field("excluded", &format!("{consumer} from the fleet's grant{place}"));
            } else {
                print_field(if is_expired { "expired" } else { "granted" }, &format!("{consumer} {listed}{place}"));
            }
        }

        query.cursor = page.next;
        if page.next.is_none() {
            if let Some(oldest) = page.oldest_block {
                let note =
                    format!("grants from before block {oldest} are not listed, because the node lacks those blocks");
                print_field("note", &note);
            }
            return Ok(());
        }
    }
}

/// Prints the options that trade speed for cost.
pub(super) fn print_options(thing: &RegisteredThing) {
    if thing.urgent {
        let remark = if thing.private { ", so all members see when each message arrives" } else { "" };
        print_field("urgent", &format!("its readings and commands do not wait for others{remark}"));
    }
    if thing.no_latest {
        print_field("no latest", "contracts get its values only through triggers");
    }
}

/// Shows a device that is enrolled in a private fleet of the node's member, and returns whether there is one.
///
/// The node learns a private device's ID from its first message. Until then, only the fleet's definition knows it.
async fn show_silent_device(node: &Remote, args: &NameArgs) -> Result<bool, CliError> {
    let id = &args.thing;
    let status = node_status(node).await?;
    let fits = |fleet_id: &String| names::is_fleet(fleet_id) && names::check_device_id(fleet_id, id).is_ok();
    let mut is_found = false;
    for stream in status.streams.iter().filter(|it| it.has_definition && it.id.as_ref().is_some_and(fits)) {
        let fleet = names::get(node, stream.stream).await?;
        let Some(fleet) = fleet.filter(|fleet| args.owner.is_none_or(|owner| owner == fleet.owner)) else { continue };
        let tag: Option<B256> = node.call("pervade_getPrivateTag", json!([fleet.thing, id])).await?;
        let Some(tag) = tag else { continue };
        if names::id_of(node, tag).await?.is_none()
            && PrivateFleet::load(node, fleet.thing).await?.has_enrolled(id, tag)
        {
            print_field("id", id);
            print_field("thing", &tag.to_string());
            print_field("fleet", &fleet.thing.to_string());
            print_field("owner", &fleet.owner.to_string());
            print_field("private", "the device is enrolled, but this node has no message of it");
            is_found = true;
        }
    }
    Ok(is_found)
}

/// Describes the thing's recent observations whose time was replaced, if there are any and the node has an index.
async fn time_problem(node: &Remote, thing: B256) -> Option<String> {
    let limit = U64::from(RECENT_OBSERVATIONS);
    let filter = json!({ "source": thing, "fromBlock": "earliest", "order": "newestFirst", "limit": limit });
    let ObservationPage { observations, .. } = node.call("pervade_getObservations", json!([filter])).await.ok()?;
    let replaced: Vec<_> =
        observations.iter().filter(|entry| entry.observation.time_source == TimeSource::Fallback).collect();
    let block: u64 = replaced.first()?.block_number.to();
    Some(format!(
        "{} of the last {} values, most recently in block {block}: {}. Check the device's clock, and the mapping with \
         `pervade mapping run`",
        replaced.len(),
        observations.len(),
        watch::FALLBACK_REMARK
    ))
}

/// Explains what a minimum trust level means for a thing's messages.
pub(super) fn describe_trust_level(trust_level: &str) -> &'static str {
    match trust_level {
        "gateway" => "gateway: one gateway's attestation is enough",
        "quorum" => "quorum: more than two thirds of the gateways must attest",
        "device" => "device: only data that the device signs is accepted",
        _ => "none: messages must be signed, and so must responses if the thing has a key",
    }
}
