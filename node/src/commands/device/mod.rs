//! `pervade device`: a thing on this machine, with its key, as its maker would program it.
mod abi;
mod contract;
mod file;
mod publish;
mod register;
mod show;
mod simulate;
mod watch;

use crate::{
    NodeError,
    keys::{read_keystore, read_password},
};
use alloy_primitives::B256;
use clap::{Args, Subcommand};
use file::DeviceFile;
use pervade_client::{Account, HttpNode, Secp256k1Key, blocking::Chain};
use std::path::PathBuf;

/// What to do with a device.
#[derive(Debug, Subcommand)]
pub enum DeviceCommand {
    /// Makes a key, and a file that says which chain it trusts
    New(file::NewArgs),
    /// Registers the device with its description
    Register(register::RegisterArgs),
    /// Signs a payload, keeps it, and brings it and all that waited to the chain
    Publish(publish::PublishArgs),
    /// Sends a transaction, and waits for its proved receipt
    Send(contract::SendArgs),
    /// Calls a function without a transaction; the result is not proved
    Call(contract::CallArgs),
    /// Prints a contract's events as they come, each proved by its receipt
    Watch(watch::WatchArgs),
    /// Plays a fleet of trucks that report place and cargo to an MQTT broker, with links that are lost at times
    Simulate(Box<simulate::SimulateArgs>),
    /// Asks a node that is not trusted, and shows what is proved
    #[command(subcommand)]
    Verify(show::VerifyCommand),
}

/// A device and the node that it asks.
#[derive(Debug, Args)]
pub struct DeviceArgs {
    /// The device's file
    #[arg(value_name = "DEVICE")]
    pub device: PathBuf,
    /// JSON-RPC of any node of the chain
    #[arg(long, env = "PERVADE_RPC", value_name = "URL", default_value = "http://127.0.0.1:8545")]
    pub rpc: String,
}

/// The account that pays for transactions.
#[derive(Debug, Args)]
pub struct PayerArgs {
    /// Keystore of the account that pays
    #[arg(long, value_name = "KEYSTORE")]
    pub account: PathBuf,
    /// File whose first line is its password (without it: asked on the terminal)
    #[arg(long, env = "PERVADE_PASSWORD", value_name = "FILE")]
    pub password: Option<PathBuf>,
}

impl DeviceArgs {
    /// The device, and the chain from the block that it trusts to the head that the node shows.
    fn open(&self) -> Result<(DeviceFile, Chain), NodeError> {
        let device = DeviceFile::read(&self.device)?;
        let mut chain = Chain::begin(HttpNode::new(&self.rpc)?, device.chain(), device.trusted)?;
        chain.follow()?;
        Ok((device, chain))
    }
}

impl PayerArgs {
    fn open(&self, chain_id: u64) -> Result<Account<Secp256k1Key>, NodeError> {
        let signer = read_keystore(&self.account, &read_password(self.password.as_deref())?)?;
        let key = Secp256k1Key::new(&B256::from(signer.to_bytes()))?;
        Ok(Account::new(key, chain_id)?)
    }
}

/// Runs `pervade device ...`.
///
/// # Errors
/// A file cannot be used, the node does not answer, or what it says is not proved.
pub fn run(command: DeviceCommand) -> Result<(), NodeError> {
    match command {
        DeviceCommand::New(args) => file::new(&args),
        DeviceCommand::Register(args) => register::run(&args),
        DeviceCommand::Publish(args) => publish::run(&args),
        DeviceCommand::Send(args) => contract::send(&args),
        DeviceCommand::Call(args) => contract::call(&args),
        DeviceCommand::Watch(args) => watch::run(&args),
        DeviceCommand::Simulate(args) => super::block_on(simulate::run(&args))?,
        DeviceCommand::Verify(command) => show::run(&command),
    }
}
