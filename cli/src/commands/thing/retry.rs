//! `pervade thing retry` and `skip`: deliver a failed firing again, or give it up.
use crate::{
    CliError,
    account::{Account, AccountArgs},
    commands::text::print_field,
};
use alloy_primitives::U256;
use clap::Args;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;

/// Arguments of `pervade thing retry` and `pervade thing skip`.
#[derive(Debug, Args)]
pub struct FiringArgs {
    /// Number of the trigger, as `pervade explain` shows it
    #[arg(value_name = "TRIGGER")]
    pub trigger: U256,
    /// Numbers of the failed firings, as `pervade explain --trigger` shows them
    #[arg(value_name = "FIRING", required = true)]
    pub firings: Vec<u64>,
    /// The account that has deployed the trigger's contract, or the operator that the contract has named.
    #[command(flatten)]
    pub account: AccountArgs,
}

pub(super) async fn retry(args: &FiringArgs) -> Result<(), CliError> {
    let account = open_operator(args).await?;
    for &number in &args.firings {
        account.send(THINGS_ADDRESS, &IThings::retryFiringCall { triggerId: args.trigger, number }).await?;
        print_field("queued", &format!("firing {number} of trigger {}", args.trigger));
    }
    print_field("next", &format!("pervade explain --trigger {}", args.trigger));
    Ok(())
}

pub(super) async fn skip(args: &FiringArgs) -> Result<(), CliError> {
    let account = open_operator(args).await?;
    for &number in &args.firings {
        account.send(THINGS_ADDRESS, &IThings::skipFiringCall { triggerId: args.trigger, number }).await?;
        print_field("skipped", &format!("firing {number} of trigger {}", args.trigger));
    }
    Ok(())
}

/// Checks that the firings have failed, and returns the account once it is the operator of the trigger's contract.
async fn open_operator(args: &FiringArgs) -> Result<Account, CliError> {
    let account = Account::open(&args.account).await?;
    let id = args.trigger;
    let refuse = |reason: String| CliError::Argument { name: "TRIGGER", reason };
    let state = account.node.view_unless_reverted(THINGS_ADDRESS, &IThings::triggerOfCall { triggerId: id }).await?;
    let contract =
        state.ok_or_else(|| refuse(format!("trigger {id} does not exist; see `pervade explain THING`")))?.owner;
    let delivery =
        account.node.view_unless_reverted(THINGS_ADDRESS, &IThings::deliveryOfCall { triggerId: id }).await?;
    let delivery =
        delivery.ok_or_else(|| refuse("the chain keeps no failed firings before protocol version 4".into()))?;
    for &number in &args.firings {
        if !account.view(THINGS_ADDRESS, &IThings::hasFailedCall { triggerId: id, number }).await? {
            let reason =
                format!("firing {number} has not failed; `pervade explain --trigger {id}` names those that have");
            return Err(CliError::Argument { name: "FIRING", reason });
        }
    }

    if delivery.operator == account.address() {
        return Ok(account);
    }
    if !delivery.operator.is_zero() {
        return Err(refuse(format!(
            "its contract {contract} has made {} its operator; use that account",
            delivery.operator
        )));
    }
    let nonce = account.deployment_nonce(contract).await?.ok_or_else(|| {
        refuse(format!(
            "this account has not deployed {contract}; use the one that has, or have the contract call setOperator"
        ))
    })?;
    account.send(THINGS_ADDRESS, &IThings::claimOperatorCall { account: contract, nonce }).await?;
    Ok(account)
}
