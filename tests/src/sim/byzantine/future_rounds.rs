//! Messages for future rounds and heights.
use super::{Adversary, AdversaryContext, Outgoing, wire};
use crate::sim::coverage::CoveragePoint;
use alloy_primitives::{B256, keccak256};
use bytes::Bytes;
use pervade_consensus::{Topic, VoteKind};

/// An adversary that votes and proposes for rounds and heights that no node has reached.
pub struct FutureRounds;

impl Adversary for FutureRounds {
    fn publish(&mut self, context: &mut AdversaryContext<'_>, topic: Topic, bytes: Bytes) -> Vec<Outgoing> {
        let mut sent = vec![Outgoing::all(topic, bytes.clone())];
        let Some(vote) = wire::vote(&bytes) else { return sent };
        context.coverage.hit(CoveragePoint::FutureRounds);
        let height = vote.height + context.random.below(5);
        let round = match context.random.below(4) {
            0 => vote.round + 1,
            1 => vote.round + context.random.between(2, 20) as u32,
            2 => context.random.number() as u32,
            _ => u32::MAX,
        };
        let hash = *context.random.pick(&[B256::ZERO, vote.block_hash, keccak256(vote.block_hash)]);
        for kind in [VoteKind::Prevote, VoteKind::Precommit] {
            let ahead = wire::sign_vote(context, kind, height, round, hash);
            sent.push(Outgoing::all(Topic::Consensus, wire::vote_message(&ahead)));
        }
        if hash != B256::ZERO {
            let proposal = wire::sign_proposal(context, height, round, hash);
            sent.push(Outgoing::all(Topic::Consensus, wire::proposal_message(&proposal)));
        }
        sent
    }
}
