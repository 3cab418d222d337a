//! `pervade thing`: manages things as their owner, and shows their data.
mod action;
pub(super) mod add;
mod add_args;
mod alarm;
pub(super) mod audience;
mod check;
mod command;
mod device_list;
pub mod fleet;
mod fleet_devices;
mod grant;
mod handover;
mod history;
mod meter_keys;
mod meters;
mod omissions;
mod plant;
mod presets;
mod private;
mod rejections;
mod remove;
mod replay;
mod resume;
mod retry;
mod show;
mod target;
mod transfer;
mod watch;
mod webhook;

use crate::CliError;
use add_args::AddArgs;
use clap::Subcommand;
pub(super) use history::property_iri;
use history::{HistoryArgs, LatestArgs};
use pervade_contracts::IThings;
use show::ListArgs;
use target::NameArgs;

/// The subcommands of `pervade thing`.
#[derive(Debug, Subcommand)]
pub enum ThingCommand {
    /// Register or update a thing, and check its connection
    Add(Box<AddArgs>),
    /// List the registered things and fleets
    List(ListArgs),
    /// Show a thing or fleet with its gateways, grants and problems, and a fleet's enrolled and waiting devices
    Show(NameArgs),
    /// Stream the observations of a thing or fleet, and the reasons for rejected messages
    Watch(NameArgs),
    /// Show the latest value of each property of a thing
    Latest(LatestArgs),
    /// List or aggregate the past observations of a thing or fleet
    History(HistoryArgs),
    /// Show the increase of the counters of a meter or fleet per hour, day or month
    Consumption(meters::ConsumptionArgs),
    /// Print a line for the node's --rpc.keys file, with a new key that can read only these devices
    Credential(meters::CredentialArgs),
    /// Publish the messages that could not be decoded, after you have fixed the mapping
    Replay(replay::ReplayArgs),
    /// Deploy a contract that raises an alarm when a value of a thing exceeds a limit
    Alarm(alarm::AlarmArgs),
    /// Add funds to the contract of an alarm or another trigger, and resume the trigger
    Resume(resume::ResumeArgs),
    /// Deliver the failed firings or whole messages of a trigger again
    Retry(retry::FiringArgs),
    /// Give up the failed firings of a trigger, so that later messages are delivered
    Skip(retry::FiringArgs),
    /// Read a property from the device through the chain, as a contract would. All members can see the reply
    Read(command::ReadArgs),
    /// Write a property through the chain and show the outcome. Fails unless the device confirms it
    Write(command::CommandArgs),
    /// Invoke an action through the chain and show the outcome. Fails unless the device confirms it
    Invoke(command::CommandArgs),
    /// Grant or revoke a contract's access to a thing or a whole fleet
    Grant(grant::GrantArgs),
    /// Offer a thing or fleet to another account, which must accept it
    Offer(transfer::OfferArgs),
    /// Accept an offered thing or fleet. It arrives without the previous owner's key, grants, gateways and description
    Accept(transfer::AcceptArgs),
    /// Retire a thing, or a fleet with all its devices. The ID stays reserved for the last owner
    Remove(remove::RemoveArgs),
}

/// Runs `pervade thing`.
///
/// # Errors
/// Returns an error if an argument or file is invalid, or if the chain rejects a transaction.
pub fn run(command: ThingCommand) -> Result<(), CliError> {
    super::block_on(async {
        match command {
            ThingCommand::Add(args) => Box::pin(add::run(&args)).await,
            ThingCommand::List(args) => show::list(&args).await,
            ThingCommand::Show(args) => show::show(&args).await,
            ThingCommand::Watch(args) => watch::run(&args).await,
            ThingCommand::Replay(args) => Box::pin(replay::run(&args)).await,
            ThingCommand::Latest(args) => history::latest(&args).await,
            ThingCommand::History(args) => history::history(&args).await,
            ThingCommand::Consumption(args) => meters::consumption(&args).await,
            ThingCommand::Credential(args) => meters::credential(&args).await,
            ThingCommand::Alarm(args) => Box::pin(alarm::run(&args)).await,
            ThingCommand::Resume(args) => Box::pin(resume::run(&args)).await,
            ThingCommand::Retry(args) => Box::pin(retry::retry(&args)).await,
            ThingCommand::Skip(args) => Box::pin(retry::skip(&args)).await,
            ThingCommand::Read(args) => Box::pin(command::run(&args.into(), IThings::Operation::ReadProperty)).await,
            ThingCommand::Write(args) => Box::pin(command::run(&args, IThings::Operation::WriteProperty)).await,
            ThingCommand::Invoke(args) => Box::pin(command::run(&args, IThings::Operation::InvokeAction)).await,
            ThingCommand::Grant(args) => Box::pin(grant::run(&args)).await,
            ThingCommand::Offer(args) => transfer::offer(&args).await,
            ThingCommand::Accept(args) => transfer::accept(&args).await,
            ThingCommand::Remove(args) => Box::pin(remove::run(&args)).await,
        }
    })?
}
