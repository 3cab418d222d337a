//! The amnesia attack.
use super::{Adversary, AdversaryContext, Outgoing, wire};
use crate::sim::coverage::CoveragePoint;
use bytes::Bytes;
use pervade_consensus::{Topic, VoteKind};

/// An adversary that randomly restarts without its WAL and sign state, and so forgets its signatures and its lock.
pub struct Amnesia;

impl Adversary for Amnesia {
    fn discards_state(&mut self, context: &mut AdversaryContext<'_>) -> bool {
        let discards_state = context.random.per_mille(200);
        if discards_state {
            context.coverage.hit(CoveragePoint::Amnesia);
        }
        discards_state
    }

    /// Sometimes prevotes for a received proposal regardless of its lock.
    fn on_message(&mut self, context: &mut AdversaryContext<'_>, topic: Topic, bytes: &Bytes) -> Vec<Outgoing> {
        let Some(proposal) = wire::proposal(bytes).filter(|_| context.random.per_mille(200)) else { return Vec::new() };
        let vote = wire::sign_vote(context, VoteKind::Prevote, proposal.height, proposal.round, proposal.block_hash);
        vec![Outgoing::all(topic, wire::vote_message(&vote))]
    }
}
