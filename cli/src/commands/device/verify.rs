//! `pervade device verify`: queries a node and prints only verified data.
use super::DeviceArgs;
use crate::{CliError, commands::address::address};
use alloy_primitives::{Address, B256};
use clap::{ArgAction, Args};
use pervade_client::rpc::redact_url;

/// Arguments of `pervade device verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// The device file and the node.
    #[command(flatten)]
    pub device: DeviceArgs,
    /// Verify the nonce and the balance of this account
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["row", "receipt"], value_parser = address)]
    pub account: Option<Address>,
    /// Verify a row of the Contract Database
    #[arg(long, action = ArgAction::Set, num_args = 3, value_names = ["DATABASE", "TABLE", "KEY"])]
    pub row: Vec<B256>,
    /// Verify the receipt of this transaction
    #[arg(long, value_name = "HASH", conflicts_with = "row")]
    pub receipt: Option<B256>,
}

pub(super) fn run(args: &VerifyArgs) -> Result<(), CliError> {
    let (_, mut chain) = args.device.open()?;
    if let Some(address) = args.account {
        let account = chain.account(address, &[])?;
        println!("nonce      {}", account.nonce);
        println!("balance    {} wei", account.balance);
    }
    if let [database, table, key] = args.row[..] {
        match chain.row(database, table, key)? {
            Some(value) => println!("value      {value}"),
            None => println!("value      none: the row does not exist"),
        }
    }
    if let Some(transaction) = args.receipt {
        let Some(receipt) = chain.receipt(transaction)? else {
            let reason = format!("transaction {transaction} not found");
            return Err(CliError::Remote { url: redact_url(&args.device.remote.rpc), reason });
        };
        println!("succeeded  {}", receipt.succeeded);
        for log in receipt.logs {
            println!("log        {} {}", log.address, log.data.data);
        }
    }
    let header = chain.light().header();
    println!("proved by  block {} ({}), time {}", header.number, chain.light().hash(), header.timestamp);
    Ok(())
}
