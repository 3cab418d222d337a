//! `pervade fleet`: many devices of one kind, registered once and heard through one subscription.
use super::{
    NameArgs,
    add::{self, AddArgs},
    names, say, show,
};
use crate::{
    NodeError,
    account::{Account, AccountArgs},
    remote::Remote,
};
use alloy_primitives::B256;
use clap::{Args, Subcommand};
use pervade_chainspec::params::{ENROLL_INSTANCES_MAX, THINGS_ADDRESS};
use pervade_contracts::{IThings, fleet};
use pervade_gateway::service::WaitingDevice;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;

/// What to do with fleets. `pervade thing watch`, `grant` and `remove` take them, too.
#[derive(Debug, Subcommand)]
pub enum FleetCommand {
    /// Registers a fleet; again, with all its flags, to change it. Id and topic have placeholders: 'urn:example:{{EUI}}' --mqtt 'mqtt://broker/up/{{EUI}}'
    Add(Box<FleetArgs>),
    /// Lets the gateways enroll devices when they first speak
    Admit(AdmitArgs),
    /// Adds devices to a fleet, or changes their values
    Enroll(EnrollArgs),
    /// Shows a fleet, its devices, and those that wait to be enrolled
    Show(NameArgs),
}

/// A fleet, and which new devices it takes.
#[derive(Debug, Args)]
pub struct FleetArgs {
    /// As of a single thing.
    #[command(flatten)]
    pub thing: AddArgs,
    /// Gateways enroll so many more devices when they first speak; others wait for `pervade fleet enroll` (without it: as before, at first 0)
    #[arg(long, value_name = "COUNT")]
    pub admit: Option<u32>,
    /// Only devices whose ids begin with this
    #[arg(long, value_name = "TEXT", requires = "admit")]
    pub admit_prefix: Option<String>,
}

/// Which new devices a fleet takes from now on.
#[derive(Debug, Args)]
pub struct AdmitArgs {
    /// The fleet's id, or 0x and 64 digits: its name on the chain
    #[arg(value_name = "FLEET")]
    pub fleet: String,
    /// How many more; with 0 all wait for `pervade fleet enroll`
    #[arg(value_name = "COUNT")]
    pub count: u32,
    /// Only devices whose ids begin with this
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub prefix: String,
    /// The fleet's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Devices of a fleet.
#[derive(Debug, Args)]
pub struct EnrollArgs {
    /// The fleet's id, or 0x and 64 digits: its name on the chain
    #[arg(value_name = "FLEET")]
    pub fleet: String,
    /// For each device NAME=VALUE,NAME=VALUE; the value alone if the fleet has one placeholder
    #[arg(value_name = "DEVICE", required_unless_present = "waiting")]
    pub devices: Vec<String>,
    /// All that the node's gateway has heard, as `pervade fleet show` lists them
    #[arg(long)]
    pub waiting: bool,
    /// The fleet's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Runs `pervade fleet ...`.
///
/// # Errors
/// A file or the chain refuses something: what, and why.
pub fn run(command: FleetCommand) -> Result<(), NodeError> {
    crate::commands::block_on(async {
        match command {
            FleetCommand::Add(args) => add(&args).await,
            FleetCommand::Admit(args) => {
                let account = Account::open(&args.account).await?;
                let known = find(&account, &args.fleet).await?;
                check_prefix(&known.id, &args.prefix)?;
                let call = IThings::setAdmissionCall { fleet: known.thing, places: args.count, prefix: args.prefix };
                account.send(THINGS_ADDRESS, &call).await?;
                show_admission(&account.node, known.thing).await
            }
            FleetCommand::Enroll(args) => enroll(&args).await,
            FleetCommand::Show(args) => show(&args).await,
        }
    })?
}

async fn add(args: &FleetArgs) -> Result<(), NodeError> {
    check_placeholders(&args.thing)?;
    check_prefix(&args.thing.id, args.admit_prefix.as_deref().unwrap_or_default())?;
    let (account, fleet) = add::describe_and_register(&args.thing).await?;
    if let Some(places) = args.admit {
        let prefix = args.admit_prefix.clone().unwrap_or_default();
        account.send(THINGS_ADDRESS, &IThings::setAdmissionCall { fleet, places, prefix }).await?;
    }
    show_admission(&account.node, fleet).await?;
    add::connect(&account, fleet, &args.thing).await?;
    println!("\nSee its devices: pervade fleet show '{}'", args.thing.id);
    Ok(())
}

async fn find(account: &Account, id: &str) -> Result<names::Thing, NodeError> {
    let name = names::find(&account.node, id, Some(account.address())).await?;
    let known = names::get(&account.node, name).await?.filter(|known| names::is_fleet(&known.id));
    known.ok_or_else(|| account.node.wrong(format!("no fleet is registered as {id}")))
}

/// What all ids of a fleet begin with.
fn stem(id: &str) -> &str {
    fleet::split_placeholder(id).map_or(id, |(before, ..)| before)
}

fn check_prefix(id: &str, prefix: &str) -> Result<(), NodeError> {
    if prefix.starts_with(stem(id)) || stem(id).starts_with(prefix) {
        return Ok(());
    }
    Err(NodeError::Setting { setting: "prefix", reason: format!("is the start of a whole id: {}{prefix}", stem(id)) })
}

fn check_placeholders(args: &AddArgs) -> Result<(), NodeError> {
    let refuse = |setting, reason: String| Err(NodeError::Setting { setting, reason });
    let of_id = fleet::variables(&args.id, "");
    if of_id.is_empty() {
        let reason = "needs a placeholder that tells the devices apart: 'urn:example:sensor:{{EUI}}'".into();
        return Err(NodeError::Argument { name: "ID", reason });
    }
    if args.amqp.is_some() {
        return refuse("amqp", "is for single things: a fleet is followed over MQTT".into());
    }
    let is_unclear = |level: &str| level.contains('#') || level.matches("{{").count() > 1;
    if args.mqtt.as_ref().is_some_and(|url| url.split('/').any(is_unclear)) {
        return refuse("mqtt", "may have + or one placeholder in each level of the topic, and no #".into());
    }
    match args.mqtt.as_ref().and_then(|url| of_id.iter().find(|name| !fleet::variables("", url).contains(name))) {
        Some(name) => refuse("mqtt", format!("must have {{{{{name}}}}} in the topic, as the id has")),
        None => Ok(()),
    }
}

async fn enroll(args: &EnrollArgs) -> Result<(), NodeError> {
    let account = Account::open(&args.account).await?;
    let known = find(&account, &args.fleet).await?;
    let name = known.thing;
    let variables = fleet::variables(&known.id, &known.description);
    let mut devices: Vec<_> = args.devices.iter().map(|text| parse(text, &variables)).collect();
    if args.waiting {
        devices.extend(waiting(&account.node, name).await?.into_iter().map(|device| device.values));
    }
    let mut checked = Vec::new();
    for device in devices {
        let wrong = |reason| NodeError::Argument { name: "DEVICE", reason: format!("{device:?}: {reason}") };
        if !device.keys().eq(&variables) || device.values().any(|value| value.starts_with(stem(&known.id))) {
            return Err(wrong(format!("write it as {}=VALUE", variables.join("=VALUE,"))));
        }
        let id = fleet::instance_id(&known.id, &Vec::from_iter(&device)).map_err(wrong)?;
        checked.push((id, device.into_values().collect::<Vec<_>>()));
    }
    if checked.is_empty() {
        println!("no device waits");
    }
    for some in checked.chunks(ENROLL_INSTANCES_MAX) {
        let instances = some.iter().map(|(_, values)| values.clone()).collect();
        let things = account.send(THINGS_ADDRESS, &IThings::enrollCall { fleet: name, instances }).await?;
        things.iter().zip(some).for_each(|(thing, (id, _))| say("thing", &format!("{thing}  {id}")));
    }
    Ok(())
}

fn parse(device: &str, variables: &[&str]) -> BTreeMap<String, String> {
    if let [name] = variables {
        let value = device.strip_prefix(&format!("{name}=")).unwrap_or(device);
        return BTreeMap::from([((*name).to_owned(), value.to_owned())]);
    }
    let pairs = device.split(',').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

async fn show(args: &NameArgs) -> Result<(), NodeError> {
    let node = Remote::new(&args.rpc);
    let name = show::show(args).await?;
    show_admission(&node, name).await?;
    for device in names::registered(&node, "").await?.iter().filter(|thing| thing.fleet == Some(name)) {
        say("device", &format!("{}  {}", device.thing, device.id));
    }
    for device in waiting(&node, name).await? {
        let values: Vec<_> = device.values.iter().map(|(name, value)| format!("{name}={value}")).collect();
        say("waiting", &format!("{}  {}, messages dropped: {}", values.join(","), device.id, device.messages));
    }
    Ok(())
}

async fn show_admission(node: &Remote, fleet: B256) -> Result<(), NodeError> {
    let rule = node.ask(None, THINGS_ADDRESS, &IThings::admissionOfCall { fleet }).await?;
    let text = match (rule.places, rule.prefix.as_str()) {
        (0, _) => "new devices wait for `pervade fleet enroll`".to_owned(),
        (places, "") => format!("gateways enroll {places} more devices"),
        (places, prefix) => format!("gateways enroll {places} more devices whose ids begin with {prefix}"),
    };
    say("admission", &text);
    Ok(())
}

/// The devices that the node's own gateway has heard, and that are not enrolled.
async fn waiting(node: &Remote, fleet: B256) -> Result<Vec<WaitingDevice>, NodeError> {
    #[derive(Deserialize)]
    struct Status {
        waiting: BTreeMap<B256, WaitingDevice>,
    }
    let Some(status) = node.call::<Option<Status>>("pervade_gatewayStatus", json!([])).await? else {
        eprintln!("this node has no gateway of its own: the devices that wait are in /status of the fleet's gateway");
        return Ok(Vec::new());
    };
    let mut devices: Vec<_> = status.waiting.into_values().filter(|device| device.fleet == fleet).collect();
    devices.sort_by(|one, other| one.id.cmp(&other.id));
    Ok(devices)
}
