//! `pervade mapping bind`: adds a contract's events or calls to the history of assets.
use super::{MappingArgs, definitions::NamedMapping, files::file_error};
use crate::{
    CliError,
    account::{Account, AccountArgs},
    commands::{address::address, text::print_field},
};
use alloy_primitives::{Address, FixedBytes};
use alloy_sol_types::SolValue;
use clap::Args;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::ISemantics;
use pervade_semantics::Format;

/// Arguments of `pervade mapping bind`.
#[derive(Debug, Args)]
pub struct BindArgs {
    /// The mapping of an event or a function, and its model.
    #[command(flatten)]
    pub mapping: MappingArgs,
    /// Address of the contract
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    pub contract: Address,
    /// The account that has deployed the contract.
    #[command(flatten)]
    pub account: AccountArgs,
}

pub(super) async fn run(args: &BindArgs) -> Result<(), CliError> {
    let named = NamedMapping::load(&args.mapping.file, args.mapping.model.as_deref())?;
    let mapping = &named.definition.mapping;
    let Some(signature) = mapping.signature() else {
        let reason = format!("it decodes {}; a binding needs the format AbiEvent or AbiCall", mapping.format().name());
        return Err(file_error(&args.mapping.file, reason));
    };
    let account = Account::open(&args.account).await?;
    let contract = args.contract;
    let nonce = account.deployment_nonce(contract).await?.ok_or_else(|| CliError::Argument {
        name: "--contract",
        reason: format!(
            "{} has not deployed it; use the account that has, or let the contract bind itself",
            account.address()
        ),
    })?;

    let id = named.define(&account).await?;
    let hash = signature.hash();
    let deployment = nonce.abi_encode().into();
    if mapping.format() == Format::AbiEvent {
        let call = ISemantics::bindEventCall { emitter: contract, topic0: hash, mappingId: id, deployment };
        account.send(SEMANTICS_ADDRESS, &call).await?;
    } else {
        let selector = FixedBytes::from_slice(&hash[..4]);
        account
            .send(
                SEMANTICS_ADDRESS,
                &ISemantics::bindCallCall { target: contract, selector, mappingId: id, deployment },
            )
            .await?;
    }
    print_field("bound", &format!("{} of {contract}", signature.canonical()));
    Ok(())
}
