//! `pervade thing list` and `show`.
use super::{NameArgs, Operation, names, node, say, watch};
use crate::{NodeError, remote::Remote};
use alloy_primitives::{Address, B256};
use clap::Args;
use pervade_gateway::Thing as Description;

/// Which things.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Only those of this account
    #[arg(long, value_name = "ADDRESS")]
    pub owner: Option<Address>,
    /// JSON-RPC of the node to ask; it must serve the namespaces eth and pervade
    #[arg(long, env = "PERVADE_RPC", value_name = "URL", default_value = "http://127.0.0.1:8545")]
    pub rpc: String,
}

pub(super) async fn list(args: &ListArgs) -> Result<(), NodeError> {
    let things = names::registered(&Remote::new(&args.rpc), "").await?;
    for thing in things.iter().filter(|thing| args.owner.is_none_or(|owner| thing.owner == owner)) {
        println!("{}  {}  {}", thing.thing, thing.owner, thing.id);
    }
    Ok(())
}

pub(super) async fn show(args: &NameArgs) -> Result<B256, NodeError> {
    let node = node(args);
    let name = names::find(&node, &args.thing, None).await?;
    let unknown = || node.wrong(format!("no thing is registered as {name}"));
    let thing = names::get(&node, name).await?.ok_or_else(unknown)?;
    say("id", &thing.id);
    say("thing", &thing.thing.to_string());
    if let Some(fleet) = thing.fleet {
        say("fleet", &fleet.to_string());
    }
    if thing.offline {
        say("offline", "its latest values are stale");
    }
    say("owner", &format!("{}, generation {}", thing.owner, thing.generation.to::<u64>()));
    say("key", &thing.key_type);
    say("voucher", whose_word(&thing.voucher));
    for gateway in &thing.gateways {
        say("gateway", &gateway.to_string());
    }
    if let Ok(description) = Description::parse(thing.description.as_bytes()) {
        for (operation, affordance) in description.followed() {
            let mapping = description.mapping(operation, &affordance);
            let mapping = mapping.map_or("as bytes".to_owned(), |mapping| format!("through {mapping}"));
            say("followed", &format!("{affordance}, {mapping}"));
        }
    }
    for (consumer, (operations, _)) in names::grants(&node, name).await? {
        let all = [Operation::Read, Operation::Write, Operation::Invoke, Operation::Watch];
        let may: Vec<_> = all.iter().filter(|one| operations & one.bit() != 0).map(|one| format!("{one:?}")).collect();
        say("granted", &format!("{consumer} {}", may.join(", ").to_lowercase()));
    }
    let troubles = watch::troubles(&node, thing.fleet.unwrap_or(name)).await?;
    troubles.news(&Default::default()).iter().for_each(|line| say("trouble", line));
    Ok(name)
}

/// What the least voucher of a thing means for its messages.
fn whose_word(voucher: &str) -> &'static str {
    match voucher {
        "gateway" => "the word of one gateway counts",
        "gateways" => "the word of more than two thirds of the gateways counts",
        "thing" => "only what the thing signs counts",
        _ => "its messages must be signed; requests count by their agreement",
    }
}
