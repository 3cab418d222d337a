//! `pervade fleet`: manages groups of similar devices that are registered once and share one subscription.
use super::{
    action, add,
    add_args::AddArgs,
    fleet_devices::{show_quota, waiting},
};
use crate::{
    CliError,
    account::{Account, AccountArgs},
    commands::{
        names::{self, stem},
        private::enrollment::{self, PrivateFleet},
        text::print_field,
    },
};
use alloy_primitives::B256;
use clap::{Args, Subcommand};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IThings, Rules, fleet};
use pervade_private_store::check_separators;
use pervade_rpc_types::{FleetEnrollment, RegisteredThing, ThingAction};
use pervade_things::description;
use serde_json::json;
use std::{collections::BTreeMap, path::PathBuf};

/// The subcommands of `pervade fleet`. `pervade thing show`, `watch`, `grant` and `remove` also accept fleets.
#[derive(Debug, Subcommand)]
pub enum FleetCommand {
    /// Register or update a fleet. The ID and the topic contain placeholders
    Add(Box<FleetArgs>),
    /// Enroll devices or update their placeholder values, or set how many devices gateways may enroll
    Enroll(EnrollArgs),
}

/// Arguments of `pervade fleet add`.
#[derive(Debug, Args)]
pub struct FleetArgs {
    /// The arguments shared with `pervade thing add`.
    #[command(flatten)]
    pub thing: AddArgs,
    /// Number of new devices that gateways may enroll on their first message. Others wait for `pervade fleet enroll`
    /// [default: unchanged, initially 0, or no limit for a private fleet]
    #[arg(long, value_name = "COUNT")]
    pub admit: Option<u32>,
    /// Only enroll devices whose IDs start with this prefix. An empty prefix allows all IDs [default: unchanged]
    #[arg(long, value_name = "PREFIX", requires = "admit")]
    pub admit_prefix: Option<String>,
    /// Store no latest values for contracts, which makes messages cheaper. Triggers and queries still get every reading.
    /// This cannot be undone
    #[arg(long, conflicts_with = "private")]
    pub no_latest: bool,
}

/// Arguments of `pervade fleet enroll`.
#[derive(Debug, Args)]
pub struct EnrollArgs {
    /// URI of the fleet, or its 0x-prefixed on-chain ID
    #[arg(value_name = "FLEET")]
    pub fleet: String,
    /// Placeholder values of each device, as NAME=VALUE,NAME=VALUE, or just the value if the fleet has one placeholder
    #[arg(value_name = "DEVICE", required_unless_present_any = ["waiting", "csv", "admit"])]
    pub devices: Vec<String>,
    /// Enroll all waiting devices that the node's gateway has seen, as listed by `pervade thing show`
    #[arg(long)]
    pub waiting: bool,
    /// CSV file with a column for each placeholder, and the column `key` for devices that sign. Bad rows are reported
    /// and skipped. Repeat the command to resume it
    #[arg(long, value_name = "FILE", conflicts_with_all = ["devices", "waiting"])]
    pub csv: Option<PathBuf>,
    /// Read the keys as with `--meter-key`, for meters whose own signed records this mapping decodes
    #[arg(long, value_name = "FILE", requires = "csv")]
    pub meter_mapping: Option<PathBuf>,
    /// Instead, set the number of new devices that gateways may enroll on their first message. With 0, all of them wait
    #[arg(long, value_name = "COUNT", conflicts_with_all = ["devices", "waiting", "csv", "meter_mapping"])]
    pub admit: Option<u32>,
    /// Let gateways enroll only devices whose IDs start with this prefix. An empty prefix allows all IDs [default: unchanged]
    #[arg(long, value_name = "PREFIX", requires = "admit", conflicts_with_all = ["devices", "waiting", "csv"])]
    pub admit_prefix: Option<String>,
    /// The fleet's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Runs `pervade fleet`.
///
/// # Errors
/// Returns an error if an argument or file is invalid, or if the chain rejects a transaction.
pub fn run(command: FleetCommand) -> Result<(), CliError> {
    crate::commands::block_on(async {
        match command {
            FleetCommand::Add(mut args) => {
                args.thing.private.quota = args.admit.map(|count| (count, args.admit_prefix.clone()));
                args.thing.options.no_latest = args.no_latest;
                add(&args).await
            }
            FleetCommand::Enroll(args) => enroll(&args).await,
        }
    })?
}

async fn add(args: &FleetArgs) -> Result<(), CliError> {
    check_placeholders(&args.thing)?;
    check_prefix(&args.thing.id, args.admit_prefix.as_deref().unwrap_or_default())?;
    let described = add::describe_and_register(&args.thing).await?;
    let account = &described.account;
    let fleet = described.thing;
    if let Some(quota) = args.admit.filter(|_| !args.thing.private.private) {
        let known = account.view(THINGS_ADDRESS, &IThings::enrollmentQuotaOfCall { fleet }).await?;
        let prefix = args.admit_prefix.clone().unwrap_or(known.prefix);
        account.send(THINGS_ADDRESS, &IThings::setEnrollmentQuotaCall { fleet, quota, prefix }).await?;
    }
    if !args.thing.private.private {
        show_quota(&account.node, fleet).await?;
    }
    Box::pin(add::connect(&described, &args.thing)).await?;
    if args.thing.mqtt.is_some() && args.thing.name_levels.is_none() && args.thing.device_field.is_none() {
        print_field("names", "one topic level each; to receive names with slashes, add --name-levels");
    }
    println!("\nList its devices: pervade thing show '{}'", args.thing.id);
    Ok(())
}

/// Returns a placeholder that only the topic has. A private fleet stores no values per device, so any value matches.
fn placeholder_outside_id<'a>(id: &str, topic: &'a str) -> Option<&'a str> {
    let id_variables = fleet::variables(id, "");
    fleet::variables("", topic).into_iter().find(|name| id_variables.iter().all(|known| known != name))
}

async fn find(account: &Account, id: &str) -> Result<RegisteredThing, CliError> {
    let name = names::find(&account.node, id, Some(account.address())).await?;
    let known = names::get(&account.node, name).await?.filter(names::has_devices);
    known.ok_or_else(|| account.node.error(format!("no fleet is registered as {id}")))
}

fn check_prefix(id: &str, prefix: &str) -> Result<(), CliError> {
    if prefix.starts_with(stem(id)) || stem(id).starts_with(prefix) {
        return Ok(());
    }
    Err(CliError::Setting {
        setting: "admit-prefix",
        reason: format!("must be the start of a full ID, such as {}{prefix}", stem(id)),
    })
}

fn check_placeholders(args: &AddArgs) -> Result<(), CliError> {
    let id_variables = fleet::variables(&args.id, "");
    if id_variables.is_empty() {
        let reason = "needs a placeholder that identifies each device, such as 'urn:example:sensor:{{EUI}}'".into();
        return Err(CliError::Argument { name: "ID", reason });
    }
    if args.private.private && args.id.contains("}}{{") {
        let reason = "needs a separator such as `/` between its placeholders, or two devices could get the same ID";
        return Err(CliError::Argument { name: "ID", reason: reason.into() });
    }
    if args.device_field().is_some() {
        return Ok(());
    }
    let topic = args.mqtt.as_deref().filter(|_| args.private.private && !args.one_sensor);
    if let Some(name) = topic.and_then(|topic| placeholder_outside_id(&args.id, topic)) {
        let reason = format!(
            "topics that differ only in {{{{{name}}}}} would count as one device. Put that placeholder into the ID \
             too, or pass --one-sensor if they belong to one device"
        );
        return Err(CliError::Argument { name: "ID", reason });
    }
    if args.amqp.is_some() {
        let reason = "is one queue for all devices of a fleet. If the payload names the device, pass --device-field";
        return Err(CliError::Setting { setting: "amqp", reason: reason.into() });
    }
    Ok(args.mqtt.iter().try_for_each(|url| description::check_placeholders(&args.id, url))?)
}

/// Sets the number of new devices that gateways may enroll. Without a prefix, the fleet keeps its own.
async fn admit(account: &Account, known: &RegisteredThing, quota: u32, prefix: Option<String>) -> Result<(), CliError> {
    if known.private {
        let mut fleet = PrivateFleet::load(&account.node, known.thing).await?;
        let prefix = prefix.or_else(|| fleet.rule.as_ref().map(|rule| rule.prefix.clone())).unwrap_or_default();
        check_prefix(&fleet.definition.id, &prefix)?;
        let rule = enrollment::admitting(fleet.rule.take(), &fleet.status, quota, prefix);
        enrollment::warn_of_shared_quota(&rule, &known.gateways);
        fleet.set_rule(account, rule).await?;
        fleet.show();
        return Ok(());
    }
    let rule = account.view(THINGS_ADDRESS, &IThings::enrollmentQuotaOfCall { fleet: known.thing }).await?;
    let prefix = prefix.unwrap_or(rule.prefix);
    check_prefix(&known.id, &prefix)?;
    account.send(THINGS_ADDRESS, &IThings::setEnrollmentQuotaCall { fleet: known.thing, quota, prefix }).await?;
    show_quota(&account.node, known.thing).await
}

async fn enroll(args: &EnrollArgs) -> Result<(), CliError> {
    let account = Account::open(&args.account).await?;
    let mut known = find(&account, &args.fleet).await?;
    if let Some(quota) = args.admit {
        return admit(&account, &known, quota, args.admit_prefix.clone()).await;
    }

    let name = known.thing;
    let private = if known.private { Some(PrivateFleet::load(&account.node, name).await?) } else { None };
    if let Some(fleet) = &private {
        known.id = fleet.definition.id.clone();
        known.description = String::new();
    }
    if let Some(file) = &args.csv {
        return super::device_list::enroll(&account, &known, file, args.meter_mapping.as_deref()).await;
    }

    // Check all devices before enrolling any.
    let variables = fleet::variables(&known.id, &known.description);
    let mut devices: Vec<_> = args.devices.iter().map(|text| parse(text, &variables)).collect();
    if args.waiting && private.is_none() {
        devices.extend(waiting(&account.node, name).await?.into_iter().map(|device| device.values));
    }
    let mut checked = Vec::new();
    for device in devices {
        let invalid = |reason| CliError::Argument { name: "DEVICE", reason: format!("{device:?}: {reason}") };
        if !device.keys().eq(&variables) || device.values().any(|value| value.starts_with(stem(&known.id))) {
            return Err(invalid(format!("expected {}=VALUE", variables.join("=VALUE,"))));
        }
        let named = Vec::from_iter(&device);
        let id = fleet::instance_id(&known.id, &named).map_err(invalid)?;
        if known.private {
            check_separators(&known.id, &named).map_err(|error| invalid(error.to_string()))?;
        }
        checked.push((id, device.into_values().collect::<Vec<_>>()));
    }

    // A private fleet lists its devices in its enrollment rule, and not on chain.
    if let Some(mut fleet) = private {
        let reason = "accepts all devices; set a quota with --admit first".into();
        let mut rule = fleet.rule.take().ok_or(CliError::Argument { name: "FLEET", reason })?;
        let waiting = fleet.status.waiting.iter().filter(|_| args.waiting).cloned();
        let ids: Vec<_> = checked.into_iter().map(|(id, _)| id).chain(waiting).collect();
        rule.devices.extend(ids.clone());
        fleet.set_rule(&account, rule).await?;
        for id in &ids {
            let tag: B256 = account.node.call("pervade_getPrivateTag", json!([name, id])).await?;
            print_field("thing", &format!("{tag}  {}", id.escape_debug()));
        }
        if !ids.is_empty() {
            print_replay_note();
        }
        return Ok(());
    }

    if checked.is_empty() {
        println!("no devices are waiting");
    }
    for chunk in checked.chunks(Rules::LATEST.limits.enroll_instances_max) {
        let devices = chunk.iter().map(|(_, values)| values.clone()).collect();
        action::take(&account, ThingAction::Enroll(FleetEnrollment { fleet: name, devices, replays: false }), &[])
            .await?;
        for (id, _) in chunk {
            print_field("thing", &format!("{}  {id}", fleet::instance_name(name, id)));
        }
    }
    if !checked.is_empty() {
        print_replay_note();
    }
    Ok(())
}

/// Says what becomes of the messages that devices have sent before their enrollment.
pub(super) fn print_replay_note() {
    print_field("note", "any earlier messages stay dead letters until you run `pervade thing replay` for the fleet");
}

fn parse(device: &str, variables: &[&str]) -> BTreeMap<String, String> {
    if let [name] = variables {
        let value = device.strip_prefix(&format!("{name}=")).unwrap_or(device);
        return BTreeMap::from([((*name).to_owned(), value.to_owned())]);
    }
    let pairs = device.split(',').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_placeholder_that_only_the_topic_has() {
        let topic = "mqtt://broker/{{SITE}}/{{N}}";
        assert_eq!(placeholder_outside_id("urn:a:{{N}}", topic), Some("SITE"));
        assert_eq!(placeholder_outside_id("urn:a:{{SITE}}:{{N}}", topic), None);
    }
}
