//! Checks that a second node accepts the blocks of an input, with the same receipts and state root.
use crate::chain::Chain;
use alloy_rlp::Decodable;
use pervade_evm_ext::recover_block;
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
        if blocks.is_empty() {
            return Ok(0);
        }
        let fork = chain.block(fork).number();
        for number in self.proposer.storage.head().number() + 1..=fork {
            self.proposer.append(chain.block(number))?;
            self.validator.append(chain.block(number))?;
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
        let block = Arc::new(recover_block(received, &|_| None)?);
        self.validator.append(block.clone())?;
        self.proposer.storage.commit_unsynced(proposed, None)?;
        Ok(block.senders.len())
    }
}
