//! `pervade device verify`: queries a node and prints only verified data.
use super::DeviceArgs;
use alloy_primitives::{Address, B256, U256};
use clap::Subcommand;
use pervade_node::NodeError;

/// The subcommands of `pervade device verify`.
#[derive(Debug, Subcommand)]
pub enum VerifyCommand {
    /// Verify the latest block
    Head {
        /// The device file and the node.
        #[command(flatten)]
        device: DeviceArgs,
    },
    /// Verify an account's nonce and balance, and optionally a storage slot
    Account {
        /// The device file and the node.
        #[command(flatten)]
        device: DeviceArgs,
        /// Address of the account
        address: Address,
        /// Storage slot to read
        slot: Option<U256>,
    },
    /// Verify a row of the Contract Database
    Row {
        /// The device file and the node.
        #[command(flatten)]
        device: DeviceArgs,
        /// Database ID
        database: B256,
        /// Table ID
        table: B256,
        /// Key of the row
        key: B256,
    },
    /// Verify a transaction receipt
    Receipt {
        /// The device file and the node.
        #[command(flatten)]
        device: DeviceArgs,
        /// Transaction hash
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
            None => println!("value      none: the row does not exist"),
        },
        VerifyCommand::Receipt { transaction, .. } => match chain.receipt(*transaction)? {
            None => {
                let reason = format!("transaction {transaction} not found");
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
