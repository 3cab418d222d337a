//! `pervade thing resume`: funds the contract of a trigger, and resumes the trigger if it is suspended.
use crate::{
    CliError,
    account::{Account, AccountArgs},
    commands::{amount::amount, text::print_field},
};
use alloy_primitives::{U256, utils::format_ether};
use alloy_sol_types::SolCall;
use clap::Args;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::{self, TriggerStatus};

/// Arguments of `pervade thing resume`.
#[derive(Debug, Args)]
pub struct ResumeArgs {
    /// Number of the trigger, as `pervade explain` shows it
    #[arg(value_name = "TRIGGER")]
    pub trigger: U256,
    /// Amount to add to the funds of the trigger's contract, such as 0.1ether. Only that contract can withdraw it
    #[arg(long, value_name = "AMOUNT", default_value = "0", value_parser = amount)]
    pub value: U256,
    /// The paying account, which can be any.
    #[command(flatten)]
    pub account: AccountArgs,
}

pub(super) async fn run(args: &ResumeArgs) -> Result<(), CliError> {
    let account = Account::open(&args.account).await?;
    let id = args.trigger;
    let refuse = |reason: String| CliError::Argument { name: "TRIGGER", reason };
    let state = account.node.view_unless_reverted(THINGS_ADDRESS, &IThings::triggerOfCall { triggerId: id }).await?;
    let state = state.ok_or_else(|| refuse(format!("trigger {id} does not exist; see `pervade explain THING`")))?;
    let contract = state.owner;

    // Version 3 does not have this function, and evaluates nothing while a trigger is suspended.
    let delivery =
        account.node.view_unless_reverted(THINGS_ADDRESS, &IThings::deliveryOfCall { triggerId: id }).await?;
    let has_waiting_calls = delivery.as_ref().is_some_and(|delivery| delivery.paused && delivery.queued > 0);
    let has_missed = state.status == TriggerStatus::Suspended && delivery.is_none_or(|delivery| !delivery.evaluates);

    match state.status {
        status if status == TriggerStatus::Suspended || has_waiting_calls => {
            let call = IThings::resumeTriggerCall { triggerId: id };
            let sent = account.transact(THINGS_ADDRESS, args.value, call.abi_encode().into()).await;
            sent.inspect_err(|_| {
                eprintln!("The contract {contract} needs a `watch` grant, and funds, which --value adds.");
            })?;
            print_field("resumed", &format!("trigger {id} of {contract}"));
            if has_missed {
                print_field("note", "it has not evaluated the messages in between; see `pervade thing history`");
            }
        }
        TriggerStatus::Active => {
            if !args.value.is_zero() {
                let call = IThings::fundCall { account: contract };
                account.transact(THINGS_ADDRESS, args.value, call.abi_encode().into()).await?;
            }
            print_field("active", &format!("trigger {id} of {contract} was not suspended"));
        }
        _ => return Err(refuse(format!("trigger {id} has ended; create a new one"))),
    }

    let balance = account.view(THINGS_ADDRESS, &IThings::balanceOfCall { account: contract }).await?;
    print_field("funds", &format!("{}ether", format_ether(balance.free)));
    Ok(())
}
