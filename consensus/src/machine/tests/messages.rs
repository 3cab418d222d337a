//! Tests the verdicts on gossip messages.
use super::*;
use crate::{
    Offense, Verdict,
    gossip::{RoundProof, RoundProofKind},
    machine::{
        early::EARLY_PEER_MESSAGES_MAX,
        height::{QUEUED_INPUTS_MAX, ROUNDS_AHEAD_MAX, queue},
        spam::SPAM_PER_VALIDATOR_PER_SECOND,
    },
};

/// Delivers a message and returns its verdict, unless that is postponed.
fn verdict_on(harness: &mut Harness, message: &GossipMessage) -> Option<Verdict> {
    harness.actions.clear();
    harness.receive(message);
    harness.actions.iter().find_map(|action| match action {
        Action::Verdict { verdict, .. } => Some(*verdict),
        _ => None,
    })
}

fn prevote(height: u64, round: u32) -> GossipMessage {
    GossipMessage::Vote(vote(proposer_index(0), VoteKind::Prevote, height, round, B256::ZERO))
}

#[test]
fn proposals_and_parts_must_come_unaltered_from_the_proposer() {
    let proposer = proposer_index(0);
    let other = proposer_index(1);
    let genuine = proposal(proposer, 0, block().0, None);
    let altered_part = BlockPart { data: Bytes::from_static(b"a clock"), ..part(proposer, 0) };
    for (message, expected) in [
        (GossipMessage::Proposal(genuine), Verdict::Accept),
        (GossipMessage::Proposal(proposal(other, 0, block().0, None)), Verdict::Reject),
        (GossipMessage::Proposal(SignedProposal { block_hash: B256::repeat_byte(1), ..genuine }), Verdict::Reject),
        (GossipMessage::Part(part(proposer, 0)), Verdict::Accept),
        (GossipMessage::Part(part(other, 0)), Verdict::Reject),
        (GossipMessage::Part(altered_part), Verdict::Reject),
    ] {
        assert_eq!(verdict_on(&mut Harness::new(), &message), Some(expected), "{message:?}");
    }
}

#[test]
fn prevote_after_the_polka_is_verified_only_once_another_follows() {
    let late = vote(proposer_index(2), VoteKind::Prevote, HEIGHT, 0, block().0);
    let conflicting = vote(proposer_index(2), VoteKind::Prevote, HEIGHT, 0, B256::ZERO);
    let forged = SignedVote { signature: conflicting.signature, ..late };
    for (votes, expected, evidence) in [
        ([late, late], [Verdict::Ignore, Verdict::Accept], 0),
        ([late, conflicting], [Verdict::Ignore, Verdict::Accept], 1),
        ([conflicting, late], [Verdict::Accept, Verdict::Accept], 1),
        ([forged, late], [Verdict::Ignore, Verdict::Accept], 0),
        ([forged, conflicting], [Verdict::Ignore, Verdict::Accept], 0),
        ([forged, forged], [Verdict::Ignore, Verdict::Reject], 0),
    ] {
        let mut harness = Harness::new();
        harness.offer(0);
        for slot in 0..2 {
            let prevote = vote(proposer_index(slot), VoteKind::Prevote, HEIGHT, 0, block().0);
            assert_eq!(verdict_on(&mut harness, &GossipMessage::Vote(prevote)), Some(Verdict::Accept));
        }

        let verdicts = votes.map(|prevote| verdict_on(&mut harness, &GossipMessage::Vote(prevote)).unwrap());
        assert_eq!(verdicts, expected, "{votes:?}");
        harness.receive_quorum(VoteKind::Precommit, 0, block().0);
        assert_eq!(harness.machine.status().step, "decided");
        assert_eq!(harness.count(|action| matches!(action, Action::StoreEquivocation(_))), evidence, "{votes:?}");
    }
}

#[test]
fn ignores_rounds_too_far_ahead() {
    for (message, expected) in [
        (prevote(HEIGHT, ROUNDS_AHEAD_MAX), Verdict::Accept),
        (prevote(HEIGHT, ROUNDS_AHEAD_MAX + 1), Verdict::Ignore),
        (GossipMessage::Part(part(proposer_index(2), 2)), Verdict::Accept),
        (GossipMessage::Part(part(proposer_index(3), 3)), Verdict::Ignore),
    ] {
        assert_eq!(verdict_on(&mut Harness::new(), &message), Some(expected), "{message:?}");
    }
}

#[test]
fn buffers_the_next_height_and_polls_a_peer_about_later_ones() {
    for is_decided in [false, true] {
        let mut harness = Harness::new();
        harness.step(Event::PeerHead { peer: PeerId::new(vec![1]), head: 0 });
        if is_decided {
            harness.decide();
        }
        for (height, expected, polls) in
            [(HEIGHT - 1, Some(Verdict::Ignore), 0), (HEIGHT + 1, None, 0), (HEIGHT + 2, Some(Verdict::Ignore), 1)]
        {
            assert_eq!(verdict_on(&mut harness, &prevote(height, 0)), expected, "height {height}");
            assert_eq!(harness.count(|action| matches!(action, Action::SendRequest { .. })), polls, "height {height}");
        }
        harness.start_height(HEIGHT + 1, NOW_S);
        assert!(harness.actions.contains(&Action::Verdict { id: 1, verdict: Verdict::Accept }));
    }
}

#[test]
fn ignores_early_message_that_does_not_fit_the_buffer() {
    let mut harness = Harness::new();
    let message = prevote(HEIGHT + 1, 0);
    for _ in 0..EARLY_PEER_MESSAGES_MAX {
        assert_eq!(verdict_on(&mut harness, &message), None);
    }
    assert_eq!(verdict_on(&mut harness, &message), Some(Verdict::Ignore));
}

#[test]
fn stale_and_repeated_votes_are_spam_but_parts_are_not() {
    let current = part(proposer_index(0), 0);
    let stale = BlockPart { head: PartsHeader { height: HEIGHT - 1, ..current.head }, ..current.clone() };
    for (message, reports) in [
        (prevote(HEIGHT - 1, 0), 2),
        (prevote(HEIGHT, 0), 1),
        (GossipMessage::Part(stale), 0),
        (GossipMessage::Part(current), 0),
    ] {
        let mut harness = Harness::new();
        for _ in 0..SPAM_PER_VALIDATOR_PER_SECOND as usize * POWERS.len() + 2 {
            harness.receive(&message);
        }
        let is_report = |action: &Action| matches!(action, Action::Report { offense: Offense::Spam, .. });
        assert_eq!(harness.count(is_report), reports, "{message:?}");
    }
}

#[test]
fn accepts_one_round_proof_that_leads_beyond_the_current_round() {
    for (kind, round, voters, expected) in [
        (RoundProofKind::Skip, 1, 2, [Verdict::Ignore; 2]),
        (RoundProofKind::Skip, 2, 1, [Verdict::Reject; 2]),
        (RoundProofKind::Skip, 2, 2, [Verdict::Accept, Verdict::Ignore]),
        (RoundProofKind::Precommits, 0, 3, [Verdict::Ignore; 2]),
        (RoundProofKind::Precommits, 1, 2, [Verdict::Reject; 2]),
        (RoundProofKind::Precommits, 1, 3, [Verdict::Accept, Verdict::Ignore]),
    ] {
        let mut harness = Harness::new();
        harness.go_to(1);
        let mut votes = quorum(VoteKind::Precommit, round, B256::ZERO);
        votes.truncate(voters);
        for verdict in expected {
            let proof = GossipMessage::RoundProof(RoundProof { kind, height: HEIGHT, round, votes: votes.clone() });
            assert_eq!(verdict_on(&mut harness, &proof), Some(verdict), "{kind:?} of {voters} in round {round}");
            votes.reverse();
        }
    }
}

#[test]
fn accepts_one_polka_per_round_and_block() {
    let mut harness = Harness::new();
    let mut polka = polka(block().0);
    assert_eq!(verdict_on(&mut harness, &GossipMessage::Polka(polka.clone())), Some(Verdict::Accept));
    polka.signatures.reverse();
    assert_eq!(verdict_on(&mut harness, &GossipMessage::Polka(polka)), Some(Verdict::Ignore));
}

#[test]
fn queue_drops_duplicates_and_inputs_beyond_its_limit() {
    let input =
        |round: usize| WalEntry::Timeout { step: RoundStep::Propose, round: round as u32 }.to_input(HEIGHT).unwrap();
    let mut queued: Vec<_> = (1..QUEUED_INPUTS_MAX).map(input).collect();
    for (round, expected) in
        [(1, QUEUED_INPUTS_MAX - 1), (0, QUEUED_INPUTS_MAX), (QUEUED_INPUTS_MAX, QUEUED_INPUTS_MAX)]
    {
        queue(&mut queued, input(round));
        assert_eq!(queued.len(), expected);
    }
}
