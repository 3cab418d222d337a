//! `pervade agreement`: tries terms, and takes an agreement from its offer to its invoices.
//!
//! The node drafts, reviews and prepares the transactions. These commands only show its responses and sign, so a party
//! must use a node that it trusts. People count periods, items, sources and payees from 1, and the RPC methods from 0.
mod amend;
mod colleague;
mod documents;
mod list;
mod offer;
mod offer_file;
pub(super) mod report;
mod show;
mod steps;

pub(super) use show::{BillChoice, explain};

use super::text::printable;
use crate::{CliError, remote::Remote};
use clap::Subcommand;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use std::time::Duration;

/// The timeout of a request, for which the node may have to bill a whole fleet.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);

/// The subcommands of `pervade agreement`.
#[derive(Debug, Subcommand)]
pub enum AgreementCommand {
    /// Print an offer file for a template, to edit
    New(offer_file::NewArgs),
    /// Print what an offer file would bill for a CSV file or the past
    Try(offer_file::TryArgs),
    /// Review an offer file, and make the offer
    Offer(offer::OfferArgs),
    /// Show what an offer or amendment means, and fail if it has risks
    Review(offer::ReviewArgs),
    /// Review and sign an offer or amendment, in any role
    Accept(offer::AcceptArgs),
    /// Decline or withdraw an offer or amendment
    Decline(steps::DeclineArgs),
    /// List, search and export agreements
    List(list::ListArgs),
    /// List, search and export bills and their payments
    Bills(list::ListArgs),
    /// Show an agreement's history, periods and next step
    Show(show::ShowArgs),
    /// Print the bill of a period, or the amount so far
    Bill(show::BillArgs),
    /// Divide a held amount, as a party or as the referee
    Settle(steps::SettleArgs),
    /// Write an invoice as UBL, as a printable page and as CSV
    Invoice(documents::InvoiceArgs),
    /// Write the proof of a bill, for `pervade verify`
    Prove(documents::ProveArgs),
    /// As a payee, record that an invoice was paid
    Paid(steps::PaidArgs),
    /// Pay for further periods of an escrow
    Fund(steps::FundArgs),
    /// Collect your credit from escrows, and returned deposits
    Withdraw(steps::PartyArgs),
    /// Propose new prices, items, periods or roles
    Amend(amend::AmendArgs),
    /// Propose a new meter, key or mapping for a source
    Replace(amend::ReplaceArgs),
    /// Propose a correction of a settled bill
    Correct(amend::CorrectArgs),
    /// Give notice, or propose an earlier end or a cancellation
    End(amend::EndArgs),
    /// Let colleagues sign or handle invoices for your company
    #[command(subcommand)]
    Colleague(colleague::ColleagueCommand),
    /// Trust a token, terms or a mapping in all your reviews
    Trust(steps::TrustArgs),
    /// Name the key that states bills for your account
    Agent(steps::AgentArgs),
    /// Consent in advance to be the arbiter or referee of some parties
    Consent(steps::ConsentArgs),
}

/// Runs `pervade agreement`.
///
/// # Errors
/// Returns an error if a file is invalid, if the review does not approve, or if the node or the chain refuses a step.
pub fn run(command: &AgreementCommand) -> Result<(), CliError> {
    use super::block_on;
    match command {
        AgreementCommand::New(args) => offer_file::new(args),
        AgreementCommand::Try(args) => offer_file::try_terms(args),
        AgreementCommand::Offer(args) => block_on(offer::offer(args))?,
        AgreementCommand::Review(args) => block_on(offer::review(args))?,
        AgreementCommand::Accept(args) => block_on(offer::accept(args))?,
        AgreementCommand::List(args) => block_on(list::agreements(args))?,
        AgreementCommand::Bills(args) => block_on(list::bills(args))?,
        AgreementCommand::Show(args) => block_on(show::show(args))?,
        AgreementCommand::Bill(args) => block_on(show::bill(args))?,
        AgreementCommand::Settle(args) => block_on(steps::settle(args))?,
        AgreementCommand::Invoice(args) => block_on(documents::invoice(args))?,
        AgreementCommand::Prove(args) => documents::prove(args),
        AgreementCommand::Paid(args) => block_on(steps::paid(args))?,
        AgreementCommand::Fund(args) => block_on(steps::fund(args))?,
        AgreementCommand::Withdraw(args) => block_on(steps::withdraw(args))?,
        AgreementCommand::Decline(args) => block_on(steps::decline(args))?,
        AgreementCommand::Amend(args) => block_on(amend::amend(args))?,
        AgreementCommand::Replace(args) => block_on(amend::replace(args))?,
        AgreementCommand::Correct(args) => block_on(amend::correct(args))?,
        AgreementCommand::End(args) => block_on(amend::end(args))?,
        AgreementCommand::Colleague(command) => block_on(colleague::run(command))?,
        AgreementCommand::Trust(args) => block_on(steps::trust(args))?,
        AgreementCommand::Agent(args) => block_on(steps::agent(args))?,
        AgreementCommand::Consent(args) => block_on(steps::consent(args))?,
    }
    .map_err(escaped)
}

/// Escapes an error that quotes the other party's text, such as the reason with which its terms revert.
pub(super) fn escaped(error: CliError) -> CliError {
    let text = error.to_string();
    let reason = printable(&text);
    if reason == text { error } else { CliError::Call { reason } }
}

/// Calls one of the methods for agreements, each of which takes one object.
async fn request<T: DeserializeOwned>(
    node: &Remote,
    method: &'static str,
    parameter: &impl Serialize,
) -> Result<T, CliError> {
    node.call_within(method, json!([parameter]), REQUEST_TIMEOUT).await
}

/// Parses a number that counts from 1 into an index.
fn parse_index(text: &str) -> Result<u32, &'static str> {
    text.parse::<u32>().ok().and_then(|number| number.checked_sub(1)).ok_or("use a whole number; the first is 1")
}
