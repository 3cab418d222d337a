//! Reads proposals and their votes from the state.
use crate::{
    chain::Chain,
    change::{decode, new_key_account},
    error::{GovernanceError, Result},
    progress,
    summary::{Replaced, summarize},
    warnings,
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::ENACTMENT_DELAY_BLOCKS;
use pervade_contracts::IGovernance::{self, ProposalStatus};
use pervade_rpc_types::{GovernanceProposal, ProposalFilter, ProposalPage, ProposalStage, ProposalVoter, Sentence};
use pervade_storage::StateReader;
use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The default and the maximum number of proposals on a page.
const PAGE_DEFAULT: usize = 20;
const PAGE_MAX: usize = 100;
/// The most proposals that one request examines. A filter can pass over any number of them.
const EXAMINED_MAX: u64 = 1_000;

type Stored = IGovernance::proposalOfReturn;

/// The proposals that a node has seen closed for good. The state has no list of the open ones, so this spares a search
/// for them from reading the others again.
#[derive(Debug, Default)]
pub struct ClosedProposals(Mutex<Closed>);

#[derive(Debug, Default)]
struct Closed {
    ids: BTreeSet<u64>,
    /// The number and the hash of a block in which all of them are closed. A development node can replace it.
    anchor: (u64, B256),
}

impl ClosedProposals {
    /// Locks the IDs, after forgetting them if they do not hold for this chain.
    fn on(&self, chain: &Chain<'_>) -> MutexGuard<'_, Closed> {
        let mut closed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (number, hash) = closed.anchor;
        if !StateReader::block_hash(chain.environment.view, number).is_ok_and(|found| found == Some(hash)) {
            closed.ids.clear();
        }
        closed.anchor = (chain.head(), chain.environment.header.hash_slow());
        closed
    }
}

/// Returns a page of proposals, newest first.
///
/// # Errors
/// Returns an error if the limit is out of range, or the state cannot be read.
pub fn list_proposals(chain: &Chain<'_>, closed: &ClosedProposals, filter: &ProposalFilter) -> Result<ProposalPage> {
    let limit = filter.limit.unwrap_or(PAGE_DEFAULT);
    if !(1..=PAGE_MAX).contains(&limit) {
        return Err(GovernanceError::Invalid {
            field: "limit",
            reason: format!("{limit} is not from 1 to {PAGE_MAX}"),
        });
    }

    let count = chain.proposal_count()?;
    let mut id = filter.cursor.unwrap_or(count).min(count);
    let end = id.saturating_sub(EXAMINED_MAX);
    let mut selected = Vec::new();
    let mut closed = closed.on(chain);
    while id > end && selected.len() < limit {
        let is_ruled_out = filter.open == Some(true) && closed.ids.contains(&id);
        if !is_ruled_out {
            let stored = load(chain, id)?;
            closed.ids.extend(is_closed_for_good(chain, &stored).then_some(id));
            let is_open = matches!(stored.status, ProposalStatus::Open | ProposalStatus::Waiting);
            if filter.open.is_none_or(|open| open == is_open) {
                selected.push((id, stored));
            }
        }
        id -= 1;
    }
    drop(closed);

    Ok(ProposalPage { proposals: describe_all(chain, &selected)?, next: (id > 0).then_some(id), count })
}

/// Returns a proposal, or `None` if there is none with this number.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn find_proposal(chain: &Chain<'_>, id: u64) -> Result<Option<GovernanceProposal>> {
    if !(1..=chain.proposal_count()?).contains(&id) {
        return Ok(None);
    }
    Ok(describe_all(chain, &[(id, load(chain, id)?)])?.pop())
}

fn is_closed_for_good(chain: &Chain<'_>, stored: &Stored) -> bool {
    match stored.status {
        ProposalStatus::Enacted | ProposalStatus::Rejected => true,
        // The status rests on an estimate of the next block's time, and that block can be earlier.
        ProposalStatus::Expired => stored.expiry < chain.environment.header.timestamp,
        _ => false,
    }
}

fn load(chain: &Chain<'_>, id: u64) -> Result<Stored> {
    chain.view(&IGovernance::proposalOfCall { proposalId: U256::from(id) })
}

fn describe_all(chain: &Chain<'_>, selected: &[(u64, Stored)]) -> Result<Vec<GovernanceProposal>> {
    let enacted = selected.iter().filter(|(_, stored)| stored.status == ProposalStatus::Enacted);
    let effective = chain.effective_blocks(&Vec::from_iter(enacted.map(|(id, _)| *id)))?;
    selected.iter().map(|(id, stored)| describe(chain, *id, stored, effective.get(id).copied())).collect()
}

fn describe(chain: &Chain<'_>, id: u64, stored: &Stored, effective_block: Option<u64>) -> Result<GovernanceProposal> {
    // The chain counts votes with the validators of the block that has the last of them.
    let counted_in = match effective_block {
        Some(block) => block.saturating_sub(ENACTMENT_DELAY_BLOCKS),
        None => chain.head().saturating_add(1),
    };
    let mut voters = Vec::new();
    for validator in chain.validators(counted_in)? {
        let support = chain.vote(id, validator.account)?;
        voters.push(ProposalVoter { account: validator.account, power: validator.power, support });
    }

    let change = decode(stored.action, &stored.arguments);
    let total = voters.iter().map(|voter| voter.power).fold(0, u64::saturating_add);
    let has_passed = stored.powerFor >= progress::power_needed(total);
    let stage = match stored.status {
        ProposalStatus::Open if has_passed && new_key_account(&change).is_some() => ProposalStage::AwaitingKey,
        ProposalStatus::Open => ProposalStage::Voting,
        ProposalStatus::Waiting => ProposalStage::Queued,
        ProposalStatus::Enacted => ProposalStage::Enacted,
        ProposalStatus::Rejected => ProposalStage::Rejected,
        ProposalStatus::Expired | ProposalStatus::None | ProposalStatus::__Invalid => ProposalStage::Expired,
    };

    // An enacted change is compared with what it found, and any other with what it would find now.
    let replaced = match effective_block {
        Some(block) => Replaced::find(chain, &change, block.saturating_sub(1))?,
        None if stage == ProposalStage::Enacted => Replaced::Nothing,
        None => Replaced::find(chain, &change, chain.settled_block())?,
    };
    let warnings = match stage {
        ProposalStage::Rejected | ProposalStage::Expired => Vec::new(),
        ProposalStage::Enacted => warnings::lasting(chain, &change)?,
        _ => warnings::before_decision(chain, &change, &replaced)?,
    };

    let mut proposal = GovernanceProposal {
        id,
        summary: summarize(&change, &replaced, chain.now()),
        change,
        proposer: stored.proposer,
        expiry: stored.expiry,
        stage,
        progress: Sentence::default(),
        power_for: stored.powerFor,
        power_against: stored.powerAgainst,
        voters,
        effective_block,
        warnings,
        next_steps: Vec::new(),
    };
    proposal.progress = progress::describe(&proposal, chain.now());
    proposal.next_steps = progress::next_steps(chain, &proposal)?;
    Ok(proposal)
}
