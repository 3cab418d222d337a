//! Checks that a second node accepts the blocks of an input, with the same receipts and state root.
use crate::chain::Chain;
use alloy_primitives::U256;
use alloy_rlp::Decodable;
use pervade_evm_ext::{execute_block, recover_block, validate_block};
use pervade_precompiles::semantics::clear_mapping_cache;
use pervade_storage::{Block, RecoveredBlock};
use std::sync::Arc;
use tempfile::TempDir;

/// Two nodes, each with a database of its own.
pub(crate) struct Replicas {
    proposer: Chain,
    validator: Chain,
    _directories: [TempDir; 2],
}

impl Replicas {
    pub(crate) fn new(name: &'static str) -> eyre::Result<Self> {
        let directories = [TempDir::new()?, TempDir::new()?];
        let [proposer, validator] = directories.each_ref().map(|directory| Chain::open(directory.path(), name));
        Ok(Self { proposer: proposer?, validator: validator?, _directories: directories })
    }

    /// Follows `chain` to block `fork`, and continues with `blocks`. Returns the number of transactions in them.
    pub(crate) fn check(&self, chain: &Chain, fork: u64, blocks: &[RecoveredBlock]) -> eyre::Result<usize> {
        let fork = chain.block(fork).number();
        for number in self.proposer.storage.head().number() + 1..=fork {
            self.append(&chain.block(number))?;
        }
        let unwind = || [&self.proposer, &self.validator].iter().try_for_each(|node| node.storage.unwind(fork));
        unwind()?;
        let transactions = blocks.iter().map(|block| self.append(block)).sum();
        unwind()?;
        transactions
    }

    fn append(&self, model: &RecoveredBlock) -> eyre::Result<usize> {
        // The proposer compiles each mapping, and the validator finds it in the cache.
        clear_mapping_cache();
        let proposed = self.proposer.propose(model)?;
        let received = Block::decode(&mut &alloy_rlp::encode(&proposed.block.block)[..])?;
        let (block, Chain { spec, storage, .. }) = (Arc::new(recover_block(received, &|_| None)?), &self.validator);
        validate_block(spec, storage.head().header(), U256::ZERO, &block, storage)?;
        storage.commit_unsynced(execute_block(spec, &storage.latest_view(), block.clone(), true, U256::ZERO)?, None)?;
        self.proposer.storage.commit_unsynced(proposed, None)?;
        Ok(block.senders.len())
    }
}
