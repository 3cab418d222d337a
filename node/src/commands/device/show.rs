//! `pervade device verify`: what a node says, as far as it is proved.
use super::DeviceArgs;
use crate::NodeError;
use alloy_primitives::{Address, B256, U256};
use clap::Subcommand;

/// What to ask.
#[derive(Debug, Subcommand)]
pub enum VerifyCommand {
    /// The newest block
    Head {
        /// Device and node.
        #[command(flatten)]
        device: DeviceArgs,
    },
    /// Nonce and balance of an account, and a slot of its storage
    Account {
        /// Device and node.
        #[command(flatten)]
        device: DeviceArgs,
        /// Its address
        address: Address,
        /// A slot of its storage
        slot: Option<U256>,
    },
    /// A value of the Contract Database
    Row {
        /// Device and node.
        #[command(flatten)]
        device: DeviceArgs,
        /// The database
        database: B256,
        /// The table in it
        table: B256,
        /// The row's key
        key: B256,
    },
    /// What came of a transaction
    Receipt {
        /// Device and node.
        #[command(flatten)]
        device: DeviceArgs,
        /// Its hash
        transaction: B256,
    },
}

pub(super) fn run(command: &VerifyCommand) -> Result<(), NodeError> {
    let (VerifyCommand::Head { device }
    | VerifyCommand::Account { device, .. }
    | VerifyCommand::Row { device, .. }
    | VerifyCommand::Receipt { device, .. }) = command;
    let (_, mut chain) = device.open()?;
    match command {
        VerifyCommand::Head { .. } => {}
        VerifyCommand::Account { address, slot, .. } => {
            let slots: Vec<B256> = slot.iter().map(|slot| B256::from(*slot)).collect();
            let account = chain.account(*address, &slots)?;
            println!("nonce      {}", account.nonce);
            println!("balance    {} wei", account.balance);
            for value in account.slots {
                println!("slot       {}", B256::from(value));
            }
        }
        VerifyCommand::Row { database, table, key, .. } => match chain.row(*database, *table, *key)? {
            Some(value) => println!("value      {value}"),
            None => println!("value      none: there is no such row"),
        },
        VerifyCommand::Receipt { transaction, .. } => match chain.receipt(*transaction)? {
            None => {
                let reason = format!("it knows no transaction {transaction}");
                return Err(NodeError::Remote { url: device.rpc.clone(), reason });
            }
            Some(receipt) => {
                println!("succeeded  {}", receipt.succeeded);
                for log in receipt.logs {
                    println!("log        {} {}", log.address, log.data.data);
                }
            }
        },
    }
    let header = chain.light().header();
    println!("proved by  block {} ({}), time {}", header.number, chain.light().hash(), header.timestamp);
    Ok(())
}
