//! `pervade thing add`: all that it takes until a contract can watch a thing.
use super::{
    Operation,
    description::{self, Source},
    grant, names, say,
    vocabulary::define,
};
use crate::{
    NodeError,
    account::{Account, AccountArgs},
};
use alloy_primitives::{Address, B256, Bytes};
use clap::{Args, ValueEnum};
use pervade_chainspec::params::{DESCRIPTION_BYTES_MAX, THINGS_ADDRESS};
use pervade_contracts::IThings;
use serde_json::{Value, json};
use std::path::PathBuf;

/// A thing, how it is heard, and who may use it.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// The thing's id, a URI: urn:example:cellar
    #[arg(value_name = "ID")]
    pub id: String,
    /// Topic that it sends to: mqtt://broker/plant/cellar
    #[arg(long, value_name = "URL", conflicts_with_all = ["amqp", "description"])]
    pub mqtt: Option<String>,
    /// Queue that it sends to: amqp://broker/vhost/queue
    #[arg(long, value_name = "URL", conflicts_with = "description")]
    pub amqp: Option<String>,
    /// Thing Description (JSON) of a thing that has one; of a fleet, its Thing Model
    #[arg(long, value_name = "FILE", required_unless_present_any = ["mqtt", "amqp"])]
    pub description: Option<PathBuf>,
    /// Mapping (JSON) that reads its messages; without one they are bytes
    #[arg(long, value_name = "FILE")]
    pub mapping: Option<PathBuf>,
    /// Model of the mapping (JSON; without it: model.json beside the mapping)
    #[arg(long, value_name = "FILE", requires = "mapping")]
    pub model: Option<PathBuf>,
    /// Name of the property that a topic or queue tells (without it: state). With --description: a property or event that the mapping
    /// reads; may be given several times
    #[arg(long = "property", value_name = "NAME")]
    pub properties: Vec<String>,
    /// The broker wants the user and password that its gateway's operator has configured
    #[arg(long)]
    pub login: bool,
    /// Its messages are enciphered telegrams, which gateways open with their operators' keys
    #[arg(long, value_name = "CIPHER", value_parser = ["wmbus", "dlms"], conflicts_with = "description")]
    pub cipher: Option<String>,
    /// Account of a gateway that serves the thing; may be given several times (without it: the gateway of the node that is asked)
    #[arg(long = "gateway", value_name = "ADDRESS")]
    pub gateways: Vec<Address>,
    /// Whose word counts for what the thing does not sign
    #[arg(long, value_name = "WHOSE", value_enum, default_value_t = Voucher::Gateway)]
    pub voucher: Voucher,
    /// Contract that may read and watch the thing; may be given several times
    #[arg(long = "grant", value_name = "CONTRACT")]
    pub grants: Vec<Address>,
    /// Who will own the thing.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Whose word counts for what a thing says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Voucher {
    /// That of one of its gateways
    Gateway,
    /// The same from more than two thirds of its gateways
    Gateways,
}

/// Registers the thing, or changes what differs. Each step is shown.
pub(super) async fn run(args: &AddArgs) -> Result<(), NodeError> {
    if names::is_fleet(&args.id) || args.mqtt.as_ref().is_some_and(|url| url.contains(['+', '#']) || url.contains("{{"))
    {
        let reason = "a thing has one id and one topic; placeholders and wildcards are for `pervade fleet add`".into();
        return Err(NodeError::Argument { name: "ID", reason });
    }
    let (account, thing) = describe_and_register(args).await?;
    connect(&account, thing, args).await?;
    println!("\nSee what it says: pervade thing watch {}", args.id);
    Ok(())
}

/// Defines the mapping, and registers a thing or a fleet. Answers with its owner and its name.
pub(super) async fn describe_and_register(args: &AddArgs) -> Result<(Account, B256), NodeError> {
    // What is wrong with it is told before anything is sent.
    describe(args, args.mapping.as_ref().map(|_| B256::ZERO))?;
    let account = Account::open(&args.account).await?;
    say("account", &account.address().to_string());
    let mapping = match &args.mapping {
        Some(file) => Some(define(&account, file, args.model.as_deref()).await?),
        None => None,
    };
    let description = describe(args, mapping)?;
    let thing = register(&account, &args.id, description).await?;
    Ok((account, thing))
}

/// Says who hears it, whose word counts, and who may use it.
pub(super) async fn connect(account: &Account, thing: B256, args: &AddArgs) -> Result<(), NodeError> {
    let gateways = match args.gateways.as_slice() {
        [] => own_gateway(account).await?,
        named => named.to_vec(),
    };
    let (least, whose) = match args.voucher {
        Voucher::Gateway => (IThings::Voucher::Gateway, "the word of one gateway counts"),
        Voucher::Gateways => (IThings::Voucher::Gateways, "the word of more than two thirds of the gateways counts"),
    };
    // Before there are gateways: what the broker has kept comes to them at once, and would be refused.
    account.send(THINGS_ADDRESS, &IThings::setVoucherCall { thing, least }).await?;
    say("voucher", whose);
    let all: Vec<_> = gateways.iter().map(Address::to_string).collect();
    account.send(THINGS_ADDRESS, &IThings::assignGatewaysCall { thing, gateways }).await?;
    say("gateways", &all.join(", "));
    for consumer in &args.grants {
        let operations = Operation::Read.bit() | Operation::Watch.bit();
        grant(account, thing, (*consumer, operations, u64::MAX)).await?;
    }
    Ok(())
}

fn describe(args: &AddArgs, mapping: Option<B256>) -> Result<String, NodeError> {
    if let Some(file) = &args.description {
        let text = std::fs::read(file).map_err(NodeError::file("read", file))?;
        return description::of_file(file, &text, mapping, &args.properties);
    }
    let (scheme, url) = match &args.mqtt {
        Some(url) => ("mqtt", url.as_str()),
        None => ("amqp", args.amqp.as_deref().unwrap_or_default()),
    };
    description::check_address(scheme, url)?;
    let property = match args.properties.as_slice() {
        [] => "state",
        [one] => one,
        _ => return Err(NodeError::Setting { setting: "property", reason: "a topic or queue tells one".into() }),
    };
    let source = Source { url, property, has_login: args.login, cipher: args.cipher.as_deref() };
    Ok(description::of_source(&args.id, &source, mapping))
}

/// Registers a thing without a key below the account, or updates its description.
async fn register(account: &Account, id: &str, description: String) -> Result<B256, NodeError> {
    if description.len() > DESCRIPTION_BYTES_MAX {
        let reason = format!("has {} bytes; the chain takes {DESCRIPTION_BYTES_MAX}", description.len());
        return Err(NodeError::Setting { setting: "description", reason });
    }
    let known = names::get(&account.node, names::own_name(account.address(), id)).await?;
    let what = if names::is_fleet(id) { "fleet" } else { "thing" };
    if known.is_none() && names::is_fleet(id) {
        let register = IThings::registerFleetCall { id: id.to_owned(), model: description.into_bytes().into() };
        let fleet = account.send(THINGS_ADDRESS, &register).await?;
        say(what, &format!("{fleet}  {id}"));
        return Ok(fleet);
    }
    let Some(known) = known else {
        let register = IThings::registerCall {
            id: id.to_owned(),
            keyType: IThings::KeyType::None,
            key: Bytes::new(),
            description: description.into_bytes().into(),
            possession: Bytes::new(),
        };
        let thing = account.send(THINGS_ADDRESS, &register).await?;
        say(what, &format!("{thing}  {id}"));
        return Ok(thing);
    };
    let thing = known.thing;
    if known.description != description {
        let update = IThings::updateCall { thing, description: description.into_bytes().into() };
        account.send(THINGS_ADDRESS, &update).await?;
    }
    say(what, &format!("{thing}  {id}, registered before"));
    Ok(thing)
}

/// Registers a thing through whose topic others speak, which sign what they say. `gateway` hears it; without one, that of the node.
///
/// # Errors
/// The chain refuses it, or there is no gateway.
pub(in crate::commands) async fn register_station(
    account: &Account,
    id: &str,
    topic: &str,
    gateway: Option<Address>,
) -> Result<(), NodeError> {
    let source = Source { url: topic, property: "heard", has_login: false, cipher: None };
    let thing = register(account, id, description::of_source(id, &source, None)).await?;
    let gateways = match gateway {
        Some(gateway) => vec![gateway],
        None => own_gateway(account).await?,
    };
    say("gateway", &gateways.iter().map(Address::to_string).collect::<String>());
    account.send(THINGS_ADDRESS, &IThings::assignGatewaysCall { thing, gateways }).await.map(drop)
}

/// The gateway inside the node that is asked.
async fn own_gateway(account: &Account) -> Result<Vec<Address>, NodeError> {
    let status: Value = account.node.call("pervade_gatewayStatus", json!([])).await?;
    let gateway = status["account"].as_str().and_then(|account| account.parse().ok());
    gateway.map(|gateway| vec![gateway]).ok_or_else(|| NodeError::Setting {
        setting: "gateway",
        reason: "is missing: this node has no gateway of its own. Name the account of one that reaches the broker"
            .into(),
    })
}
