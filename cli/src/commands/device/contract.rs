//! `pervade device send` and `pervade device call`: invoke any contract function by its signature.
use super::{ChainClient, DeviceArgs, PayerArgs, abi};
use crate::{
    CliError,
    commands::{address::address, amount::amount},
};
use alloy_json_abi::Function;
use alloy_primitives::{Address, B256, U256};
use clap::Args;
use pervade_client::{Account, Call, ClientError, Key, ProvedReceipt};
use std::time::{Duration, Instant};

/// The maximum time to wait for a transaction's receipt.
const RECEIPT_TIME_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);

/// Arguments of `pervade device send`.
#[derive(Debug, Args)]
pub struct SendArgs {
    /// The device file and the node.
    #[command(flatten)]
    pub device: DeviceArgs,
    /// Address of the contract or recipient
    #[arg(value_parser = address)]
    pub to: Address,
    /// Function signature, such as 'transfer(address,uint256)'; omit it for a plain transfer
    #[arg(value_parser = abi::function)]
    pub function: Option<Function>,
    /// Function arguments; write arrays as [1,2] and tuples as (1,2)
    #[arg(allow_negative_numbers = true)]
    pub arguments: Vec<String>,
    /// Amount to send, such as 0.01ether, 5gwei or a number of wei
    #[arg(long, value_name = "AMOUNT", default_value = "0", value_parser = amount)]
    pub value: U256,
    /// The account that sends the transaction.
    #[command(flatten)]
    pub payer: PayerArgs,
}

/// Arguments of `pervade device call`.
#[derive(Debug, Args)]
pub struct CallArgs {
    /// The device file and the node.
    #[command(flatten)]
    pub device: DeviceArgs,
    /// Address of the contract
    #[arg(value_parser = address)]
    pub to: Address,
    /// Function signature, such as 'balanceOf(address)(uint256)'. Without return types, the result is printed in hex
    #[arg(value_parser = abi::function)]
    pub function: Function,
    /// Function arguments; write arrays as [1,2] and tuples as (1,2)
    #[arg(allow_negative_numbers = true)]
    pub arguments: Vec<String>,
    /// Address of the caller
    #[arg(long, value_name = "ADDRESS", default_value_t = Address::ZERO, value_parser = address)]
    pub from: Address,
}

pub(super) fn send(args: &SendArgs) -> Result<(), CliError> {
    let input = args.function.as_ref().map(|function| abi::calldata(function, &args.arguments)).transpose()?;
    let (file, mut chain) = args.device.open()?;
    let payer = args.payer.open(file.chain().chain_id)?;
    let call = Call { to: args.to.into(), value: args.value, input: input.unwrap_or_default().into(), gas_limit: 0 };
    let (transaction, receipt) = transact(&mut chain, &payer, call)?;
    println!("transaction {transaction}");
    for log in &receipt.logs {
        println!("log         {} {}", log.address, abi::log(None, log));
    }
    Ok(())
}

pub(super) fn call(args: &CallArgs) -> Result<(), CliError> {
    let input = abi::calldata(&args.function, &args.arguments)?;
    let (_, chain) = args.device.open()?;
    let output = chain.call(args.from, args.to, &input).map_err(with_revert_reason)?;
    println!("{}", abi::output(&args.function, &output)?);
    Ok(())
}

/// Sends a transaction with estimated gas, and waits for a verified receipt that shows its success.
pub(super) fn transact(
    chain: &mut ChainClient,
    payer: &Account<impl Key>,
    mut call: Call,
) -> Result<(B256, ProvedReceipt), CliError> {
    call.gas_limit = chain.estimate(payer.address(), &call).map_err(with_revert_reason)?;
    let hash = chain.send(payer, &call, 0)?.hash;
    let started = Instant::now();
    let unknown =
        |cause: String| format!("{cause}; check with `pervade device verify --receipt` before sending it again");
    let reason = loop {
        match chain.receipt(hash) {
            Ok(Some(receipt)) if receipt.succeeded => return Ok((hash, receipt)),
            Ok(Some(_)) => break "reverted in its block".to_owned(),
            Ok(None) if started.elapsed() <= RECEIPT_TIME_MAX => std::thread::sleep(POLL),
            Ok(None) => break unknown(format!("not included after {} s", RECEIPT_TIME_MAX.as_secs())),
            Err(error) => break unknown(error.to_string()),
        }
    };
    Err(CliError::Call { reason: format!("transaction {hash}: {reason}") })
}

/// Appends the raw revert data to an error that has no reason, because a node cannot decode a contract's custom errors.
fn with_revert_reason(error: ClientError) -> CliError {
    match error {
        ClientError::Rpc { message, data, .. } if !data.is_empty() && !message.contains(':') => {
            CliError::Call { reason: format!("{message}: {data}") }
        }
        error => error.into(),
    }
}
