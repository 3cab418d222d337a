//! What a pending amendment asks of the agent.
use crate::{Result, context::Context};
use alloy_primitives::Address;
use pervade_agreements::{Agreement, AgreementError, Pending};
use pervade_contracts::agreements::IAgreements::proceedCall;

/// A pending amendment during a turn.
pub(crate) struct Proposal<'a> {
    pub(crate) pending: &'a Pending,
    /// The accounts whose signatures it lacks.
    pub(crate) awaited: Vec<Address>,
    /// Whether it can still come into force.
    pub(crate) is_live: bool,
    /// Whether a decision of the first undecided period would make it void.
    pub(crate) changes_period: bool,
    /// The Unix second at which it was proposed.
    pub(crate) time: u64,
}

impl<'a> Proposal<'a> {
    /// Reads the pending amendments of an agreement at the Unix second `now`.
    pub(crate) fn all(context: &Context, agreement: &'a Agreement, now: u64) -> Result<Vec<Self>> {
        let read = agreement.pending.iter().map(|pending| Self::read(context, agreement, pending, now));
        // The view reverts for a proposal that has just been replaced. Its proposer must not be able to fail each turn so.
        read.filter(|result| !matches!(result, Err(AgreementError::Invalid(_)))).collect()
    }

    fn read(context: &Context, agreement: &Agreement, pending: &'a Pending, now: u64) -> Result<Self> {
        let awaited = agreement.awaited_by(&context.agreements, &pending.offer)?;
        let is_live = !pending.has_expired(now) && pending.applies_to(agreement);
        let time = context.block_time(pending.proposed_block)?.unwrap_or_default();
        let mut proposal = Self { pending, awaited, is_live, changes_period: false, time };
        // A signed amendment can still fail, for example if a party has given notice since.
        if proposal.is_ready() {
            proposal.is_live = context.agreements.would_succeed(&proposal.enactment())?;
        }
        proposal.changes_period = proposal.is_live && pending.changes_next_period_of(agreement);
        Ok(proposal)
    }

    /// Returns whether it waits for no one any more, because of a later policy or an arbiter's missed deadline.
    pub(crate) const fn is_ready(&self) -> bool {
        self.is_live && self.pending.is_published && self.awaited.is_empty()
    }

    /// Returns the call that puts it in force.
    pub(crate) fn enactment(&self) -> proceedCall {
        proceedCall { offer: self.pending.offer.as_ref().clone(), period: 0 }
    }

    /// Returns whether a party has signed it, or need not sign it.
    pub(crate) fn is_signed_by(&self, party: Address) -> bool {
        party == self.pending.offer.proposer || !self.awaited.contains(&party)
    }
}
