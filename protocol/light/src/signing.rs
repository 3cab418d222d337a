//! The byte layout of signed consensus messages.
//!
//! A validator signs the `keccak256` hash of one of three messages. Each starts with a 16-byte domain tag and the
//! chain's identity, so a signature cannot be reused for another message kind or chain. All integers are big-endian.
//!
//! ```text
//! vote, 101 bytes                     proposal, 104 bytes                 block parts, 136 bytes
//! 0    16  "pervade:vote:v1\0"        0    16  "pervade:prop:v1\0"        0    16  "pervade:part:v1\0"
//! 16   8   chain ID                   16   8   chain ID                   16   8   chain ID
//! 24   32  genesis hash               24   32  genesis hash               24   32  genesis hash
//! 56   8   height                     56   8   height                     56   8   height
//! 64   4   round                      64   4   round                      64   4   round
//! 68   1   1 prevote, 2 precommit     68   4   round of the polka that    68   32  block hash
//! 69   32  block hash; zero: nil               justifies a re-proposal;   100  32  Merkle root of the parts
//!                                              0xffffffff: none           132  4   body size in bytes
//!                                     72   32  block hash
//! ```
//!
//! A signature has 65 bytes in the form that Ethereum's `ecrecover` accepts: `r`, `s` (at most half the curve order)
//! and `v` (27 or 28). A contract can verify a signature from a commit certificate like this:
//!
//! ```solidity
//! // uint64 chainId, bytes32 genesis, uint64 height, uint32 round, bytes32 blockHash
//! ecrecover(keccak256(abi.encodePacked(
//!     bytes16("pervade:vote:v1"), chainId, genesis, height, round, uint8(2), blockHash)), v, r, s)
//! ```
//!
//! The result is the validator's consensus address: the last 20 bytes of the Keccak-256 hash of its uncompressed public
//! key.
use alloc::vec::Vec;
use alloy_primitives::{B256, FixedBytes, keccak256};

/// A 65-byte signature that consists of `r`, `s` and `v`.
pub type Signature = FixedBytes<65>;
/// A compressed secp256k1 public key (SEC 1, 2.3.3).
pub type PublicKey = FixedBytes<33>;

/// The offset that is added to the recovery ID to form `v`.
pub const RECOVERY_ID_OFFSET: u8 = 27;
/// The polka round that is encoded for a fresh proposal.
const NO_ROUND: u32 = u32::MAX;

/// The chain that signatures are bound to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChainIdentity {
    /// The chain ID (EIP-155).
    pub chain_id: u64,
    /// The hash of the genesis block.
    pub genesis_hash: B256,
}

/// The two kinds of vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum VoteKind {
    /// The first vote of a round, cast on the proposal.
    Prevote = 1,
    /// The second vote of a round, cast on the outcome of the prevotes.
    Precommit = 2,
}

impl ChainIdentity {
    fn prefix(&self, domain: &[u8; 16], height: u64, round: u32) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(136);
        bytes.extend(domain);
        bytes.extend(self.chain_id.to_be_bytes());
        bytes.extend(self.genesis_hash);
        bytes.extend(height.to_be_bytes());
        bytes.extend(round.to_be_bytes());
        bytes
    }

    /// Encodes a vote for signing. A zero `block_hash` is a nil vote.
    pub fn vote_bytes(&self, kind: VoteKind, height: u64, round: u32, block_hash: B256) -> Vec<u8> {
        let mut bytes = self.prefix(b"pervade:vote:v1\0", height, round);
        bytes.push(kind as u8);
        bytes.extend(block_hash);
        bytes
    }

    /// Encodes a proposal for signing. `polka_round` is the earlier round in which a quorum prevoted for this block.
    pub fn proposal_bytes(&self, height: u64, round: u32, polka_round: Option<u32>, block_hash: B256) -> Vec<u8> {
        let mut bytes = self.prefix(b"pervade:prop:v1\0", height, round);
        bytes.extend(polka_round.unwrap_or(NO_ROUND).to_be_bytes());
        bytes.extend(block_hash);
        bytes
    }

    /// Encodes the header of a block's parts for signing.
    pub fn parts_bytes(&self, height: u64, round: u32, block_hash: B256, root: B256, body_bytes: u32) -> Vec<u8> {
        let mut bytes = self.prefix(b"pervade:part:v1\0", height, round);
        bytes.extend(block_hash);
        bytes.extend(root);
        bytes.extend(body_bytes.to_be_bytes());
        bytes
    }
}

/// A signature verifier.
pub trait Verifier: Send + Sync {
    /// Returns whether `signature` is a canonical signature of `digest` by `public_key`.
    fn verify(&self, digest: B256, signature: &Signature, public_key: &PublicKey) -> bool;
}

/// Returns the digest of a message to be signed.
pub fn digest(message: &[u8]) -> B256 {
    keccak256(message)
}
