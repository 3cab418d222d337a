//! `pervade device register`: the device agrees to its owner, and the owner pays.
use super::{DeviceArgs, PayerArgs, contract::transact};
use crate::NodeError;
use clap::Args;
use pervade_client::{Call, contracts::addresses::THINGS_ADDRESS};
use std::path::PathBuf;

/// What to register.
#[derive(Debug, Args)]
pub struct RegisterArgs {
    /// Device and node.
    #[command(flatten)]
    pub device: DeviceArgs,
    /// Its Thing Description (JSON); its `id` is the device's
    #[arg(long, value_name = "FILE")]
    pub description: PathBuf,
    /// Its owner, who pays.
    #[command(flatten)]
    pub owner: PayerArgs,
}

pub(super) fn run(args: &RegisterArgs) -> Result<(), NodeError> {
    let description = std::fs::read(&args.description).map_err(NodeError::file("read", &args.description))?;
    let (file, mut chain) = args.device.open()?;
    let (device, owner) = (file.device()?, args.owner.open(file.chain().chain_id)?);
    let registration = device.registration(owner.address(), &description)?;
    let transaction = transact(&mut chain, &owner, Call::function(THINGS_ADDRESS, &registration, 0))?.0;
    println!("thing       {}", device.thing());
    println!("owner       {}", owner.address());
    println!("transaction {transaction}");
    Ok(())
}
