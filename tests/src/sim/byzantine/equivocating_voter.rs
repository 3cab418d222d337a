//! Equivocation by a voter.
use super::{Adversary, AdversaryContext, Outgoing, wire};
use crate::sim::coverage::CoveragePoint;
use alloy_primitives::B256;
use bytes::Bytes;
use pervade_consensus::Topic;
use std::collections::BTreeSet;

/// The maximum number of block hashes remembered for the current height.
const BLOCKS_MAX: usize = 4;

/// An adversary that adds a conflicting vote, for nil or another known block, to each vote of its state machine.
#[derive(Default)]
pub struct EquivocatingVoter {
    height: u64,
    seen: BTreeSet<B256>,
}

impl EquivocatingVoter {
    fn note(&mut self, height: u64, block_hash: B256) {
        if height > self.height {
            self.height = height;
            self.seen.clear();
        }
        if height == self.height && self.seen.len() < BLOCKS_MAX {
            self.seen.insert(block_hash);
        }
    }
}

impl Adversary for EquivocatingVoter {
    fn on_message(&mut self, _: &mut AdversaryContext<'_>, _: Topic, bytes: &Bytes) -> Vec<Outgoing> {
        if let Some(proposal) = wire::proposal(bytes) {
            self.note(proposal.height, proposal.block_hash);
        }
        Vec::new()
    }

    fn publish(&mut self, context: &mut AdversaryContext<'_>, topic: Topic, bytes: Bytes) -> Vec<Outgoing> {
        let Some(vote) = wire::vote(&bytes).filter(|vote| vote.validator == context.key.address) else {
            return vec![Outgoing::all(topic, bytes)];
        };
        self.note(vote.height, vote.block_hash);
        let mut choices: Vec<_> = self.seen.iter().copied().chain([B256::ZERO]).collect();
        choices.retain(|hash| *hash != vote.block_hash);
        let Some(other) = choices.get(context.random.index(choices.len())) else {
            return vec![Outgoing::all(topic, bytes)];
        };
        context.coverage.hit(CoveragePoint::EquivocatingVoter);
        let other = wire::vote_message(&wire::sign_vote(context, vote.kind, vote.height, vote.round, *other));
        if context.random.per_mille(300) {
            return vec![Outgoing::all(topic, bytes), Outgoing::all(topic, other)];
        }
        let (first, second) = context.halves();
        let first = first.into_iter().map(|to| Outgoing::one(to, topic, bytes.clone()));
        first.chain(second.into_iter().map(|to| Outgoing::one(to, topic, other.clone()))).collect()
    }
}
