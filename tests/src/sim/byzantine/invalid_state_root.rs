//! Invalid blocks.
use super::{Adversary, AdversaryContext, Candidate};
use crate::sim::coverage::CoveragePoint;
use alloy_primitives::B256;
use alloy_rlp::{Decodable, Encodable};
use bytes::Bytes;
use pervade_storage::Block;

/// An adversary that proposes and votes for blocks whose header does not match their execution or their body.
pub struct InvalidStateRoot;

impl Adversary for InvalidStateRoot {
    fn accepts_any_block(&self) -> bool {
        true
    }

    fn build(&mut self, context: &mut AdversaryContext<'_>, built: Candidate, _: Option<Candidate>) -> Candidate {
        let Ok(mut block) = Block::decode(&mut built.1.as_ref()) else { return built };
        match context.random.below(4) {
            // Propose the valid block.
            0 => return built,
            // Keep the block hash, but make the body inconsistent with the header.
            1 => block.body.transactions.reverse(),
            2 => block.header.gas_used += 1,
            _ => block.header.state_root = B256::repeat_byte(1),
        }
        let mut bytes = Vec::new();
        block.encode(&mut bytes);
        if bytes != built.1 {
            context.coverage.hit(CoveragePoint::InvalidStateRoot);
        }
        (block.header.hash_slow(), Bytes::from(bytes))
    }
}
