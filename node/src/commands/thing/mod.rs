//! `pervade thing`: registers things with all that they need to be heard, and shows what they say.
mod add;
pub(super) mod description;
pub mod fleet;
mod names;
mod refused;
mod show;
mod vocabulary;
mod watch;

pub use add::AddArgs;
pub(super) use add::register_station;
pub use show::ListArgs;
pub(super) use vocabulary::{define, define_text};

use super::say;
use crate::{
    NodeError,
    account::{Account, AccountArgs},
    remote::Remote,
};
use alloy_primitives::Address;
use clap::{Args, Subcommand, ValueEnum};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;

/// What to do with things.
#[derive(Debug, Subcommand)]
pub enum ThingCommand {
    /// Registers a thing that sends to a broker: description, model, mapping, gateways, grants; again to change it
    Add(Box<AddArgs>),
    /// Lists the registered things
    List(ListArgs),
    /// Shows a thing, who may use it, and whose word counts for it
    Show(NameArgs),
    /// Shows what a thing or a fleet says as it comes into blocks, and why a message was not taken
    Watch(NameArgs),
    /// Lets a contract use a thing or all of a fleet, or no longer
    Grant(GrantArgs),
    /// Retires a thing, or a fleet with all its devices: its id stays its last owner's
    Remove(RemoveArgs),
}

/// A thing, as a node knows it.
#[derive(Debug, Args)]
pub struct NameArgs {
    /// The thing's id, or 0x and 64 digits: its name on the chain
    #[arg(value_name = "THING")]
    pub thing: String,
    /// JSON-RPC of the node to ask; it must serve the namespaces eth and pervade
    #[arg(long, env = "PERVADE_RPC", value_name = "URL", default_value = "http://127.0.0.1:8545")]
    pub rpc: String,
}

/// Who may use a thing, and what for.
#[derive(Debug, Args)]
pub struct GrantArgs {
    /// The thing's id, or 0x and 64 digits: its name on the chain
    #[arg(value_name = "THING")]
    pub thing: String,
    /// The contract
    #[arg(value_name = "CONTRACT")]
    pub consumer: Address,
    /// What it may do; none to take everything back
    #[arg(long, value_name = "OPERATIONS", value_delimiter = ',', default_value = "read,watch")]
    pub operations: Vec<Operation>,
    /// Unix seconds up to which it may (without it: for ever)
    #[arg(long, value_name = "TIME", default_value_t = u64::MAX, hide_default_value = true)]
    pub until: u64,
    /// The thing's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// A thing that is to go.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// The thing's id, or 0x and 64 digits: its name on the chain
    #[arg(value_name = "THING")]
    pub thing: String,
    /// The thing's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// What a contract may do with a thing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Operation {
    /// Nothing
    None,
    /// Ask for properties
    Read,
    /// Write properties
    Write,
    /// Invoke actions
    Invoke,
    /// Set triggers on what it says
    Watch,
}

impl Operation {
    /// Its bit in a grant.
    fn bit(self) -> u8 {
        match self {
            Self::None => 0,
            Self::Read => 1,
            Self::Write => 1 << 1,
            Self::Invoke => 1 << 2,
            Self::Watch => 1 << 3,
        }
    }
}

/// Runs `pervade thing ...`.
///
/// # Errors
/// A file or the chain refuses something: what, and why.
pub fn run(command: ThingCommand) -> Result<(), NodeError> {
    super::block_on(async {
        match command {
            ThingCommand::Add(args) => add::run(&args).await,
            ThingCommand::List(args) => show::list(&args).await,
            ThingCommand::Show(args) => show::show(&args).await.map(drop),
            ThingCommand::Watch(args) => watch::run(&args).await,
            ThingCommand::Grant(args) => {
                let account = Account::open(&args.account).await?;
                let thing = names::find(&account.node, &args.thing, Some(account.address())).await?;
                let bits = args.operations.iter().fold(0, |bits, operation| bits | operation.bit());
                grant(&account, thing, (args.consumer, bits, args.until)).await
            }
            ThingCommand::Remove(args) => {
                let account = Account::open(&args.account).await?;
                let thing = names::find(&account.node, &args.thing, Some(account.address())).await?;
                account.send(THINGS_ADDRESS, &IThings::retireCall { thing }).await?;
                say("retired", &format!("{thing}  {}", args.thing));
                Ok(())
            }
        }
    })?
}

async fn grant(
    account: &Account,
    thing: alloy_primitives::B256,
    (consumer, operations, expiry): (Address, u8, u64),
) -> Result<(), NodeError> {
    account.send(THINGS_ADDRESS, &IThings::grantCall { thing, consumer, operations, expiry }).await?;
    say(if operations == 0 { "revoked" } else { "granted" }, &consumer.to_string());
    Ok(())
}

/// A node to ask.
fn node(args: &NameArgs) -> Remote {
    Remote::new(&args.rpc)
}
