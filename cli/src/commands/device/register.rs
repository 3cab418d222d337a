//! `pervade device register`: registers the device. The device signs its consent, and the owner pays.
use super::{DeviceArgs, PayerArgs, contract::transact};
use clap::Args;
use pervade_client::{Call, contracts::addresses::THINGS_ADDRESS};
use pervade_node::NodeError;
use std::path::PathBuf;

/// Arguments of `pervade device register`.
#[derive(Debug, Args)]
pub struct RegisterArgs {
    /// The device file and the node.
    #[command(flatten)]
    pub device: DeviceArgs,
    /// Thing Description (JSON). Its `id` must be the device's ID
    #[arg(long, value_name = "FILE")]
    pub description: PathBuf,
    /// The owner, who pays for the transaction.
    #[command(flatten)]
    pub owner: PayerArgs,
}

pub(super) fn run(args: &RegisterArgs) -> Result<(), NodeError> {
    let description = std::fs::read(&args.description).map_err(NodeError::file("read", &args.description))?;
    let (file, mut chain) = args.device.open()?;
    let (device, owner) = (file.device()?, args.owner.open(file.chain().chain_id)?);
    if owner.address() != device.owner() {
        let reason = format!("the device belongs to {}, not to {}; use that account", device.owner(), owner.address());
        return Err(NodeError::Argument { name: "DEVICE", reason });
    }
    let registration = device.registration(&description)?;
    let transaction = transact(&mut chain, &owner, Call::function(THINGS_ADDRESS, &registration, 0))?.0;
    println!("thing       {}", device.thing());
    println!("owner       {}", owner.address());
    println!("transaction {transaction}");
    Ok(())
}
