//! Tracks the messages seen at a height, and limits how many each validator can add.
//!
//! A validator's key can produce any number of valid signatures. The work that one key can cause at a height is
//! therefore limited before any signature is verified, WAL record written or block executed:
//!
//! ```text
//!   votes         the first per round and kind     ┐  plus enough conflicting ones
//!   proposals     the first per round              ┘  to prove double signing
//!   bodies        two per round (a correct proposer sends one)
//!   polkas        one per round and block
//!   round proofs  one per round and kind
//!   any message   forwarded again only after a minimum interval
//! ```
//!
//! Only verified messages are recorded, so an attacker cannot use up another validator's quota. Messages beyond the
//! limits are not needed: the core counts one vote per validator, and a block with a polka is accepted regardless of
//! other proposals.
use crate::{
    equivocation::EVIDENCE_PER_VALIDATOR_MAX,
    gossip::RoundProofKind,
    message::{SignedProposal, SignedVote},
    parts::PartsHeader,
    signing::VoteKind,
    timing::REBROADCAST_MS,
};
use alloy_primitives::{Address, B256};
use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

/// The maximum number of conflicting votes processed per validator. It equals the number stored as evidence.
pub(crate) const CONFLICTS_MAX: usize = EVIDENCE_PER_VALIDATOR_MAX;
/// The maximum number of proposals processed per round. The second one proves double signing.
pub(crate) const PROPOSALS_PER_ROUND_MAX: usize = 2;
/// The maximum number of parts headers processed per round, which also limits the number of blocks executed.
pub(crate) const HEADERS_PER_ROUND_MAX: usize = 2;
/// The minimum interval between forwarding the same content twice, in milliseconds. Correct nodes rebroadcast less
/// often than this.
pub(crate) const FORWARD_INTERVAL_MS: u64 = REBROADCAST_MS / 2;
/// The maximum number of content IDs whose forwarding time is tracked. It covers a dozen rounds of votes from the
/// largest validator set, and the parts of several blocks.
pub(crate) const FORWARDED_MAX: usize = 8_192;

/// The classification of a message relative to those already seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Novelty {
    /// The message should be verified, and recorded if it is valid.
    New,
    /// An identical message was already verified.
    Duplicate,
    /// The message is redundant or exceeds a limit, so it is dropped without verification.
    Redundant,
}

/// The verified messages of one height. Its size is bounded, because only rounds up to a few beyond the current one are
/// accepted.
#[derive(Debug, Clone, Default)]
pub(super) struct SeenMessages {
    votes: BTreeMap<(u32, VoteKind, Address), SignedVote>,
    /// The number of conflicting votes from each validator.
    conflicts: BTreeMap<Address, usize>,
    proposals: BTreeMap<u32, Vec<SignedProposal>>,
    /// The parts headers of each round, and whether each one's body was reassembled.
    heads: BTreeMap<u32, Vec<(PartsHeader, bool)>>,
    polkas: BTreeSet<(u32, B256)>,
    proofs: BTreeSet<(RoundProofKind, u32)>,
    /// The time at which each content ID was last forwarded, in milliseconds.
    forwarded: BTreeMap<B256, u64>,
}

impl SeenMessages {
    /// Classifies a vote.
    pub(super) fn vote(&self, vote: &SignedVote) -> Novelty {
        let conflicts = self.conflicts.get(&vote.validator).copied().unwrap_or(0);
        match self.votes.get(&(vote.round, vote.kind, vote.validator)) {
            None => Novelty::New,
            Some(first) if first == vote => Novelty::Duplicate,
            // The vote has the same content with another signature, or enough evidence is already stored.
            Some(first) if first.block_hash == vote.block_hash || conflicts >= CONFLICTS_MAX => Novelty::Redundant,
            Some(_) => Novelty::New,
        }
    }

    /// Returns whether the validator already has a verified vote of this kind and round.
    pub(super) fn has_voted(&self, vote: &SignedVote) -> bool {
        self.votes.contains_key(&(vote.round, vote.kind, vote.validator))
    }

    /// Records a verified vote. Returns `true` if it conflicts with an earlier vote.
    pub(super) fn record_vote(&mut self, vote: &SignedVote) -> bool {
        match self.votes.entry((vote.round, vote.kind, vote.validator)) {
            Entry::Vacant(slot) => {
                slot.insert(*vote);
                false
            }
            Entry::Occupied(first) => {
                let is_conflict = first.get().block_hash != vote.block_hash;
                if is_conflict {
                    let conflicts = self.conflicts.entry(vote.validator).or_default();
                    *conflicts = conflicts.saturating_add(1);
                }
                is_conflict
            }
        }
    }

    /// Classifies a proposal. If its block has a polka, the proposal is accepted even beyond the per-round limit.
    pub(super) fn proposal(&self, proposal: &SignedProposal, has_polka: bool) -> Novelty {
        let known = self.proposals.get(&proposal.round).map(Vec::as_slice).unwrap_or_default();
        let has_same_block = |other: &SignedProposal| other.block_hash == proposal.block_hash;
        let has_same_content =
            |other: &SignedProposal| has_same_block(other) && other.polka_round == proposal.polka_round;
        if known.contains(proposal) {
            Novelty::Duplicate
        } else if known.iter().any(has_same_content) {
            Novelty::Redundant
        } else if known.len() < PROPOSALS_PER_ROUND_MAX || (has_polka && !known.iter().any(has_same_block)) {
            Novelty::New
        } else {
            Novelty::Redundant
        }
    }

    /// Records a verified proposal. Returns `true` if it conflicts with an earlier proposal.
    pub(super) fn record_proposal(&mut self, proposal: &SignedProposal) -> bool {
        let known = self.proposals.entry(proposal.round).or_default();
        if known.contains(proposal) {
            return false;
        }
        known.push(*proposal);
        known.len() > 1
    }

    /// Returns whether any recorded proposal is for this block.
    pub(super) fn has_proposal_for(&self, block_hash: B256) -> bool {
        self.proposals.values().flatten().any(|proposal| proposal.block_hash == block_hash)
    }

    /// Classifies a parts header.
    pub(super) fn head(&self, head: &PartsHeader) -> Novelty {
        let known = self.heads.get(&head.round).map(Vec::as_slice).unwrap_or_default();
        if known.iter().any(|(other, _)| other == head) {
            Novelty::Duplicate
        } else if known.len() < HEADERS_PER_ROUND_MAX {
            Novelty::New
        } else {
            Novelty::Redundant
        }
    }

    /// Records a verified parts header.
    pub(super) fn record_header(&mut self, head: PartsHeader) {
        let known = self.heads.entry(head.round).or_default();
        if !known.iter().any(|(other, _)| *other == head) {
            known.push((head, false));
        }
    }

    /// Marks a header's body as complete, so that it is not reassembled again.
    pub(super) fn finish(&mut self, head: &PartsHeader) {
        let known = self.heads.get_mut(&head.round).map(Vec::as_mut_slice).unwrap_or_default();
        if let Some((_, is_complete)) = known.iter_mut().find(|(other, _)| other == head) {
            *is_complete = true;
        }
    }

    /// Returns whether a header's body was already reassembled.
    pub(super) fn is_finished(&self, head: &PartsHeader) -> bool {
        self.heads.get(&head.round).is_some_and(|known| known.contains(&(*head, true)))
    }

    /// Returns whether a polka for this round and block was already verified.
    pub(super) fn has_polka(&self, round: u32, block_hash: B256) -> bool {
        self.polkas.contains(&(round, block_hash))
    }

    /// Records a verified polka.
    pub(super) fn record_polka(&mut self, round: u32, block_hash: B256) {
        self.polkas.insert((round, block_hash));
    }

    /// Returns whether a round proof of this kind and round was already verified.
    pub(super) fn has_proof(&self, kind: RoundProofKind, round: u32) -> bool {
        self.proofs.contains(&(kind, round))
    }

    /// Records a verified round proof.
    pub(super) fn record_proof(&mut self, kind: RoundProofKind, round: u32) {
        self.proofs.insert((kind, round));
    }

    /// Returns whether this content should be forwarded now, and if so records the time.
    pub(super) fn should_forward(&mut self, content: B256, now_ms: u64) -> bool {
        if self.forwarded.get(&content).is_some_and(|last_ms| now_ms < last_ms.saturating_add(FORWARD_INTERVAL_MS)) {
            return false;
        }
        if self.forwarded.len() >= FORWARDED_MAX && !self.forwarded.contains_key(&content) {
            // At worst, each message is forwarded one extra time.
            self.forwarded.clear();
        }
        self.forwarded.insert(content, now_ms);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Signer,
        tests::{CHAIN, address, signer, vote},
    };
    use bytes::Bytes;

    fn hash(number: usize) -> B256 {
        B256::left_padding_from(&(number + 1).to_be_bytes())
    }

    fn prevote(validator: u64, round: u32, number: usize) -> SignedVote {
        vote(validator, VoteKind::Prevote, 1, round, hash(number))
    }

    fn proposal(round: u32, number: usize, polka_round: Option<u32>) -> SignedProposal {
        let signature = signer(0).sign(hash(number));
        SignedProposal { height: 1, round, polka_round, block_hash: hash(number), proposer: address(0), signature }
    }

    #[test]
    fn limits_conflicting_votes_across_rounds() {
        let mut seen = SeenMessages::default();
        for round in 0..2 {
            assert_eq!(seen.vote(&prevote(0, round, 0)), Novelty::New);
            assert!(!seen.record_vote(&prevote(0, round, 0)));
        }
        for number in 1..=CONFLICTS_MAX {
            let second = prevote(0, number as u32 % 2, number);
            assert_eq!(seen.vote(&second), Novelty::New);
            assert!(seen.record_vote(&second));
        }
        assert_eq!(seen.vote(&prevote(0, 1, 99)), Novelty::Redundant);
        assert_eq!(seen.vote(&prevote(0, 0, 0)), Novelty::Duplicate, "the first vote should still be recorded");
        assert_eq!(seen.vote(&prevote(0, 2, 0)), Novelty::New, "a first vote in another round should be accepted");
        assert_eq!(seen.vote(&prevote(1, 0, 99)), Novelty::New, "other validators should be unaffected");
    }

    #[test]
    fn drops_same_content_with_different_signature() {
        let mut seen = SeenMessages::default();
        seen.record_vote(&prevote(0, 0, 0));
        let signature = signer(0).sign(hash(7));
        assert_eq!(seen.vote(&SignedVote { signature, ..prevote(0, 0, 0) }), Novelty::Redundant);
        seen.record_proposal(&proposal(0, 0, None));
        assert_eq!(seen.proposal(&SignedProposal { signature, ..proposal(0, 0, None) }, true), Novelty::Redundant);
    }

    #[test]
    fn proposal_with_another_polka_round_is_new() {
        let mut seen = SeenMessages::default();
        seen.record_proposal(&proposal(3, 0, None));
        assert_eq!(seen.proposal(&proposal(3, 0, Some(1)), false), Novelty::New);
    }

    #[test]
    fn accepts_third_proposal_only_with_polka() {
        let mut seen = SeenMessages::default();
        for number in 0..PROPOSALS_PER_ROUND_MAX {
            assert_eq!(seen.proposal(&proposal(3, number, None), false), Novelty::New);
            assert_eq!(seen.record_proposal(&proposal(3, number, None)), number > 0);
        }
        assert_eq!(seen.proposal(&proposal(3, 0, None), false), Novelty::Duplicate);
        assert_eq!(seen.proposal(&proposal(3, 9, None), false), Novelty::Redundant);
        assert_eq!(seen.proposal(&proposal(3, 0, Some(1)), true), Novelty::Redundant, "the block was already proposed");
        assert_eq!(seen.proposal(&proposal(3, 9, None), true), Novelty::New);
        assert_eq!(seen.proposal(&proposal(4, 9, None), false), Novelty::New, "the limit is per round");
    }

    #[test]
    fn limits_headers_per_round_and_tracks_completion() {
        let mut seen = SeenMessages::default();
        let head = |round, number| {
            PartsHeader::sign(1, round, hash(number), &Bytes::from_static(b"body"), &CHAIN, |digest| {
                signer(0).sign(digest)
            })
        };
        for number in 0..HEADERS_PER_ROUND_MAX {
            assert_eq!(seen.head(&head(0, number)), Novelty::New);
            seen.record_header(head(0, number));
            seen.record_header(head(0, number));
        }
        assert_eq!(seen.head(&head(0, 1)), Novelty::Duplicate);
        assert_eq!(seen.head(&head(0, 9)), Novelty::Redundant);
        assert_eq!(seen.head(&head(1, 9)), Novelty::New, "the limit is per round");
        assert!(!seen.is_finished(&head(0, 0)));
        seen.finish(&head(0, 0));
        assert!(seen.is_finished(&head(0, 0)) && !seen.is_finished(&head(0, 1)));
    }

    #[test]
    fn throttles_forwarding_with_bounded_memory() {
        let mut seen = SeenMessages::default();
        assert!(seen.should_forward(hash(0), 1_000));
        assert!(!seen.should_forward(hash(0), 1_000 + FORWARD_INTERVAL_MS - 1));
        assert!(seen.should_forward(hash(0), 1_000 + FORWARD_INTERVAL_MS));
        for number in 1..FORWARDED_MAX {
            assert!(seen.should_forward(hash(number), 2_000));
        }
        assert!(seen.should_forward(hash(0), 2_000));
        assert_eq!(seen.forwarded.len(), FORWARDED_MAX);
        assert!(!seen.should_forward(hash(1), 2_000), "nothing should be evicted at the limit");
        assert!(seen.should_forward(hash(FORWARDED_MAX), 2_000));
        assert_eq!(seen.forwarded.len(), 1);
    }
}
