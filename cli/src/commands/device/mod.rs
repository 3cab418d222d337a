//! `pervade device`: acts as a device with its own key, as firmware built on the SDK would.
mod broker;
mod contract;
mod development;
mod file;
mod publish;
mod readings;
mod register;
mod simulate;
mod verify;
mod watch;

use super::abi;
use crate::{CliError, remote::RemoteArgs};
use alloy_primitives::B256;
use clap::{Args, Subcommand};
use development::DeviceConnection;
use file::DeviceFile;
use pervade_client::{Account, HttpRpcClient, Secp256k1Key};
use std::path::PathBuf;

type ChainClient = pervade_client::blocking::ChainClient<DeviceConnection>;

/// The subcommands of `pervade device`.
#[derive(Debug, Subcommand)]
pub enum DeviceCommand {
    /// Create a device file with a new key and the chain's trust anchor
    New(file::NewArgs),
    /// Register the device with its Thing Description
    Register(register::RegisterArgs),
    /// Sign a payload or the rows of a CSV file, add them to the outbox, and deliver all queued messages
    Publish(publish::PublishArgs),
    /// Send a transaction and wait for its verified receipt
    Send(contract::SendArgs),
    /// Call a contract function without a transaction; the result is not verified
    Call(contract::CallArgs),
    /// Print a contract's events as they occur, each verified against its receipt
    Watch(watch::WatchArgs),
    /// Simulate trucks that publish their position and cargo climate to an MQTT broker over unreliable links
    Simulate(Box<simulate::SimulateArgs>),
    /// Verify the latest block of an untrusted node, or an account, a row or a receipt, with proofs
    Verify(verify::VerifyArgs),
}

/// The device file and the node to connect to.
#[derive(Debug, Args)]
pub struct DeviceArgs {
    /// Device file, created by `pervade device new`
    #[arg(value_name = "DEVICE")]
    pub device: PathBuf,
    /// The node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// The account that pays for transactions.
#[derive(Debug, Args)]
pub struct PayerArgs {
    /// Keystore of the account that pays for the transaction. A development chain defaults to its first funded account
    #[arg(long, value_name = "KEYSTORE")]
    pub account: Option<PathBuf>,
    /// File whose first line is the keystore password. If unset, prompt for it
    #[arg(long, env = "PERVADE_PASSWORD", value_name = "FILE")]
    pub password: Option<PathBuf>,
}

impl DeviceArgs {
    /// Reads the device file, and verifies the chain from the trusted block to the node's head.
    fn open(&self) -> Result<(DeviceFile, ChainClient), CliError> {
        let device = DeviceFile::read(&self.device)?;
        let connection = DeviceConnection { node: HttpRpcClient::new(&self.remote.rpc)?, chain: device.chain() };
        let mut chain = ChainClient::connect(connection, device.chain(), device.trusted)?;
        chain.follow()?;
        Ok((device, chain))
    }
}

impl PayerArgs {
    fn open(&self, chain_id: u64) -> Result<Account<Secp256k1Key>, CliError> {
        let signer = crate::account::open_or_default(self.account.as_deref(), self.password.as_deref(), chain_id)?;
        let signer = signer.ok_or_else(|| CliError::Argument {
            name: "--account",
            reason: "is missing; pass the keystore of the account that pays".into(),
        })?;
        let key = Secp256k1Key::new(&B256::from(signer.to_bytes()))?;
        Ok(Account::new(key, chain_id)?)
    }
}

/// Runs `pervade device`.
///
/// # Errors
/// Returns an error if a file is invalid, the node cannot be reached, or its response fails verification.
pub fn run(command: DeviceCommand) -> Result<(), CliError> {
    match command {
        DeviceCommand::New(args) => file::new(&args),
        DeviceCommand::Register(args) => register::run(&args),
        DeviceCommand::Publish(args) => publish::run(&args),
        DeviceCommand::Send(args) => contract::send(&args),
        DeviceCommand::Call(args) => contract::call(&args),
        DeviceCommand::Watch(args) => watch::run(&args),
        DeviceCommand::Simulate(args) => super::block_on(simulate::run(&args))?,
        DeviceCommand::Verify(args) => verify::run(&args),
    }
}
