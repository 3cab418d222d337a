//! A cache of executed candidate blocks, so that a block is not executed again when it is decided.
use alloy_primitives::B256;
use pervade_storage::ExecutedBlock;
use std::collections::{BTreeMap, VecDeque};

/// The maximum number of cached blocks. A height rarely has more than two candidates, and the limit stops a Byzantine
/// proposer from exhausting memory. An evicted block is executed again if it is decided.
pub(super) const CANDIDATES_MAX: usize = 8;

/// The executed candidates for the next height, keyed by hash.
#[derive(Debug, Default)]
pub(super) struct CandidateCache {
    by_hash: BTreeMap<B256, ExecutedBlock>,
    oldest_first: VecDeque<B256>,
}

impl CandidateCache {
    pub(super) fn get(&self, hash: &B256) -> Option<&ExecutedBlock> {
        self.by_hash.get(hash)
    }

    /// Caches a block, and evicts the oldest one if the cache is full.
    pub(super) fn insert(&mut self, executed: ExecutedBlock) {
        let hash = executed.block.hash;
        if self.by_hash.insert(hash, executed).is_none() {
            self.oldest_first.push_back(hash);
        }
        while self.oldest_first.len() > CANDIDATES_MAX {
            if let Some(oldest) = self.oldest_first.pop_front() {
                self.by_hash.remove(&oldest);
            }
        }
    }

    /// Removes and returns the decided block, and discards all other candidates.
    pub(super) fn take(&mut self, hash: &B256) -> Option<ExecutedBlock> {
        let decided = self.by_hash.remove(hash);
        self.by_hash.clear();
        self.oldest_first.clear();
        decided
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::U256;
    use pervade_storage::{Block, RecoveredBlock, StateUpdate};
    use std::sync::Arc;

    fn block(byte: usize) -> ExecutedBlock {
        let hash = B256::with_last_byte(byte as u8);
        ExecutedBlock {
            block: Arc::new(RecoveredBlock { hash, block: Block::default(), senders: Vec::new() }),
            receipts: Arc::default(),
            state: Arc::<StateUpdate>::default(),
            total_difficulty: U256::ZERO,
            next_validators: None,
        }
    }

    #[test]
    fn evicts_oldest_candidate_above_limit() {
        let mut cache = CandidateCache::default();
        for index in 0..CANDIDATES_MAX {
            cache.insert(block(index));
            cache.insert(block(index));
        }
        assert!(cache.get(&block(0).block.hash).is_some());
        cache.insert(block(CANDIDATES_MAX));
        assert!(cache.get(&block(0).block.hash).is_none());
        assert!(cache.take(&block(1).block.hash).is_some());
        assert!(cache.get(&block(2).block.hash).is_none(), "a decision clears the cache");
    }
}
