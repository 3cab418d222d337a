//! An independent implementation of the consensus wire format.
//!
//! ```text
//! version 1, kind (1 vote, 2 proposal, 5 block part), repeat be16, RLP
//! block part: [height, round, blockHash, root, bodyBytes, signature, index, [], data]
//! ```
use super::AdversaryContext;
use alloy_primitives::{B256, keccak256};
use alloy_rlp::{Decodable, Encodable, Header};
use bytes::Bytes;
use pervade_consensus::{SignedProposal, SignedVote, VoteKind};

/// The message kind of a vote.
pub const VOTE: u8 = 1;
/// The message kind of a proposal.
pub const PROPOSAL: u8 = 2;
/// The message kind of a block part.
pub const PART: u8 = 5;
const VERSION: u8 = 1;
const HEAD_BYTES: usize = 4;

/// Returns the kind of a message.
pub fn kind(bytes: &[u8]) -> Option<u8> {
    bytes.get(1).copied()
}

/// Decodes a message if it is a vote.
pub fn vote(bytes: &[u8]) -> Option<SignedVote> {
    read(bytes, VOTE)
}

/// Decodes a message if it is a proposal.
pub fn proposal(bytes: &[u8]) -> Option<SignedProposal> {
    read(bytes, PROPOSAL)
}

fn read<T: Decodable>(bytes: &[u8], expected: u8) -> Option<T> {
    let mut rest = bytes.get(HEAD_BYTES..).filter(|_| kind(bytes) == Some(expected))?;
    T::decode(&mut rest).ok()
}

/// Encodes a vote as a message.
pub fn vote_message(vote: &SignedVote) -> Bytes {
    message(VOTE, vote)
}

/// Encodes a proposal as a message.
pub fn proposal_message(proposal: &SignedProposal) -> Bytes {
    message(PROPOSAL, proposal)
}

fn message(kind: u8, content: &dyn Encodable) -> Bytes {
    let mut bytes = vec![VERSION, kind, 0, 0];
    content.encode(&mut bytes);
    bytes.into()
}

/// Signs a vote with the adversary's key.
pub fn sign_vote(
    context: &AdversaryContext<'_>,
    kind: VoteKind,
    height: u64,
    round: u32,
    block_hash: B256,
) -> SignedVote {
    let signature = context.sign(&context.chain.vote_bytes(kind, height, round, block_hash));
    SignedVote { kind, height, round, block_hash, validator: context.key.address, signature }
}

/// Signs a proposal without a polka round, with the adversary's key.
pub fn sign_proposal(context: &AdversaryContext<'_>, height: u64, round: u32, block_hash: B256) -> SignedProposal {
    let signature = context.sign(&context.chain.proposal_bytes(height, round, None, block_hash));
    SignedProposal { height, round, polka_round: None, block_hash, proposer: context.key.address, signature }
}

/// Encodes a body as a single block part, signed with the adversary's key.
pub fn single_part(context: &AdversaryContext<'_>, height: u64, round: u32, block_hash: B256, body: &[u8]) -> Bytes {
    let root = keccak256([&[0], body].concat());
    let body_bytes = body.len() as u32;
    let signature = context.sign(&context.chain.parts_bytes(height, round, block_hash, root, body_bytes));
    let mut payload = Vec::new();
    height.encode(&mut payload);
    round.encode(&mut payload);
    block_hash.encode(&mut payload);
    root.encode(&mut payload);
    body_bytes.encode(&mut payload);
    signature.encode(&mut payload);
    0u32.encode(&mut payload);
    Vec::<B256>::new().encode(&mut payload);
    body.encode(&mut payload);
    let mut bytes = vec![VERSION, PART, 0, 0];
    Header { list: true, payload_length: payload.len() }.encode(&mut bytes);
    bytes.extend(payload);
    bytes.into()
}
