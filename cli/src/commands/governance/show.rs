//! `pervade governance list` and `pervade governance show`.
use super::args::{ListArgs, ShowArgs};
use crate::{
    CliError,
    commands::{
        roster,
        text::{print_field, printable},
    },
    remote::Remote,
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::GOVERNANCE_ADDRESS;
use pervade_contracts::IGovernance;
use pervade_governance::PARAMETERS;
use pervade_rpc_types::{GovernanceProposal, Objection, ProposalFilter, ProposalPage, ProposalStage};
use serde_json::json;

/// The number of recent closed proposals that `list` shows without `--all`.
const CLOSED_SHOWN: usize = 5;

pub(super) async fn list(args: &ListArgs) -> Result<(), CliError> {
    let closed_max = if args.all { usize::MAX } else { CLOSED_SHOWN };
    let ProposalPage { proposals, count, .. } = collect(&Remote::new(&args.remote.rpc), closed_max).await?;
    if count == 0 {
        println!("No proposals yet. See `pervade governance propose --help`.");
    }
    for proposal in &proposals {
        println!("{:<4}{}\n    {}", proposal.id, printable(&proposal.summary.to_string()), proposal.progress);
    }

    let omitted = count.saturating_sub(proposals.len() as u64);
    if omitted > 0 {
        eprintln!("Older closed proposals are left out: {omitted}. Pass --all to list them.");
    }
    Ok(())
}

/// Returns a one-line summary of each open proposal, for `pervade status`.
pub(in crate::commands) async fn pending(node: &Remote) -> Result<Vec<(U256, String)>, CliError> {
    let line = |it: GovernanceProposal| (U256::from(it.id), printable(&format!("{}: {}", it.summary, it.progress)));
    Ok(collect(node, 0).await?.proposals.into_iter().map(line).collect())
}

/// Returns all open proposals and the newest closed ones as one page, oldest first.
async fn collect(node: &Remote, mut closed_max: usize) -> Result<ProposalPage, CliError> {
    let mut all = ProposalPage::default();
    let mut cursor = None;
    loop {
        // The node describes each proposal of a page, so a page is no longer than what is left to show.
        let limit = Some(closed_max).filter(|left| (1..=CLOSED_SHOWN).contains(left));
        let filter = ProposalFilter { open: (closed_max == 0).then_some(true), cursor, limit };
        let page: ProposalPage = node.call("pervade_getProposals", json!([filter])).await?;
        for proposal in page.proposals {
            if !proposal.stage.is_open() {
                let Some(left) = closed_max.checked_sub(1) else { continue };
                closed_max = left;
            }
            all.proposals.push(proposal);
        }

        // Proposals that arrive during the walk are not listed, so they are not counted either.
        if cursor.is_none() {
            all.count = page.count;
        }
        cursor = page.next;
        if cursor.is_none() {
            all.proposals.reverse();
            return Ok(all);
        }
    }
}

pub(super) async fn show(args: &ShowArgs) -> Result<(), CliError> {
    let node = Remote::new(&args.remote.rpc);
    match args.proposal {
        Some(id) => print_proposal(&load(&node, id).await?, &[]),
        None => show_rules(&node).await?,
    }
    Ok(())
}

pub(super) async fn load(node: &Remote, id: U256) -> Result<GovernanceProposal, CliError> {
    let found: Option<GovernanceProposal> =
        node.call("pervade_getProposal", json!([id.saturating_to::<u64>()])).await?;
    found.ok_or_else(|| {
        node.error(format!("Proposal {id} does not exist. Hint: `pervade governance list --all` lists the proposals"))
    })
}

/// Prints a proposal, without the warnings that the command has already `printed`.
pub(super) fn print_proposal(proposal: &GovernanceProposal, printed: &[Objection]) {
    print_field("proposal", &format!("{}: {}", proposal.id, proposal.summary));
    print_field("by", &proposal.proposer.to_string());
    print_field("votes", &format!("power {} in favor, {} against", proposal.power_for, proposal.power_against));

    let takes_votes = matches!(proposal.stage, ProposalStage::Voting | ProposalStage::AwaitingKey);
    for (label, support) in [("in favor", Some(true)), ("against", Some(false)), ("not voted", None)] {
        for voter in proposal.voters.iter().filter(|voter| voter.support == support) {
            if takes_votes || support.is_some() {
                print_field(label, &format!("{} (power {})", voter.account, voter.power));
            }
        }
    }

    print_field("state", &proposal.progress.to_string());
    for warning in proposal.warnings.iter().filter(|warning| !printed.contains(warning)) {
        print_field("warning", &warning.message.to_string());
    }
    for step in &proposal.next_steps {
        print_field("next", &step.to_string());
    }
}

/// Prints the validators, the members, the gateways, and each parameter with its allowed range.
async fn show_rules(node: &Remote) -> Result<(), CliError> {
    for seat in node.view(None, GOVERNANCE_ADDRESS, &IGovernance::validatorsCall {}).await? {
        print_field("validator", &format!("{}, power {}", seat.account, seat.power));
    }
    for member in roster::all_members(node).await? {
        print_field("member", &format!("{}; admin {}", roster::summary(&member), member.admin));
    }
    for gateway in node.view(None, GOVERNANCE_ADDRESS, &IGovernance::gatewaysCall {}).await? {
        print_field("gateway", &gateway.to_string());
    }
    for (name, unit) in PARAMETERS {
        let call = IGovernance::parameterCall { name: B256::right_padding_from(name.as_bytes()) };
        let found = node.view(None, GOVERNANCE_ADDRESS, &call).await?;
        let [value, minimum, maximum] =
            [found.value, found.minimum, found.maximum].map(|number: U256| unit.part(number.saturating_to()));
        print_field("parameter", &format!("{name}: {value} (allowed range: {minimum} to {maximum})"));
    }
    Ok(())
}
