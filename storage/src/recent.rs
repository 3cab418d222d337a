//! Defines [`RecentBlocks`], an in-memory cache of the latest blocks and their receipts.
use crate::{ExecutedBlock, Receipt, RecoveredBlock, Transaction};
use alloy_consensus::InMemorySize;
use alloy_primitives::U256;
use parking_lot::RwLock;
use std::{
    collections::BTreeMap,
    mem::{size_of, size_of_val},
    sync::Arc,
};

/// The maximum size of the cache. It fits about 60,000 plain transfers with their receipts.
const RECENT_BYTES_MAX: usize = 32 << 20;
/// The maximum number of cached blocks.
const RECENT_BLOCKS_MAX: usize = 1024;

/// A cached block with its receipts.
#[derive(Debug)]
pub(crate) struct RecentBlock {
    pub(crate) block: Arc<RecoveredBlock>,
    pub(crate) receipts: Arc<Vec<Receipt>>,
    pub(crate) total_difficulty: U256,
    /// For each transaction, the number of logs emitted by earlier transactions in the block.
    logs_before: Vec<u64>,
    logs: u64,
    bytes: usize,
}

impl RecentBlock {
    pub(crate) fn new(executed: &ExecutedBlock) -> Self {
        let mut logs = 0u64;
        let mut logs_before = Vec::with_capacity(executed.receipts.len());
        for receipt in executed.receipts.iter() {
            logs_before.push(logs);
            logs = logs.saturating_add(receipt.logs.len() as u64);
        }
        Self {
            bytes: block_bytes(&executed.block).saturating_add(receipts_bytes(&executed.receipts)),
            block: executed.block.clone(),
            receipts: executed.receipts.clone(),
            total_difficulty: executed.total_difficulty,
            logs_before,
            logs,
        }
    }

    /// Returns the receipt of transaction `index`, followed by the gas used and the number of logs before it.
    pub(crate) fn receipt(&self, index: usize) -> Option<(Receipt, u64, u64)> {
        let receipt = self.receipts.get(index)?;
        let gas_before = match index.checked_sub(1) {
            None => 0,
            Some(before) => self.receipts.get(before)?.cumulative_gas_used,
        };
        Some((receipt.clone(), gas_before, *self.logs_before.get(index)?))
    }
}

fn block_bytes(block: &RecoveredBlock) -> usize {
    let body = &block.block.body;
    let transactions = body.transactions.iter().map(|transaction| transaction.size().max(size_of::<Transaction>()));
    let withdrawals = body.withdrawals.as_ref().map_or(0, |withdrawals| size_of_val(&withdrawals[..]));
    let others = [size_of_val(block), size_of_val(&block.senders[..]), size_of_val(&body.ommers[..]), withdrawals];
    transactions.chain(others).sum()
}

fn receipts_bytes(receipts: &[Receipt]) -> usize {
    let logs = receipts.iter().flat_map(|receipt| &receipt.logs);
    let logs = logs.flat_map(|log| [size_of_val(log), size_of_val(log.data.topics()), log.data.data.len()]);
    logs.chain([size_of_val(receipts)]).sum()
}

/// A cache of the latest blocks, bounded by count and size. The newest block is never evicted.
#[derive(Debug, Default)]
pub(crate) struct RecentBlocks {
    blocks: RwLock<CachedBlocks>,
}

#[derive(Debug, Default)]
struct CachedBlocks {
    by_number: BTreeMap<u64, Arc<RecentBlock>>,
    bytes: usize,
}

impl RecentBlocks {
    pub(crate) fn get(&self, number: u64) -> Option<Arc<RecentBlock>> {
        self.blocks.read().by_number.get(&number).cloned()
    }

    /// Returns the blocks in `first..=last` that have logs, or `None` if one is not cached or the limit is exceeded.
    pub(crate) fn with_logs(&self, first: u64, last: u64, entries_max: u64) -> Option<Vec<Arc<RecentBlock>>> {
        let Some(span) = last.checked_sub(first) else { return Some(Vec::new()) };
        let mut left = entries_max.checked_sub(span)?.checked_sub(1)?;
        let cached = self.blocks.read();
        let mut blocks = cached.by_number.range(first..=last);
        let mut found = Vec::new();
        for number in first..=last {
            let (_, block) = blocks.next().filter(|(cached, _)| **cached == number)?;
            if block.logs > 0 {
                left = left.checked_sub(block.logs)?.checked_sub(block.receipts.len() as u64)?;
                found.push(block.clone());
            }
        }
        Some(found)
    }

    pub(crate) fn insert(&self, block: RecentBlock) {
        let mut cached = self.blocks.write();
        cached.bytes = cached.bytes.saturating_add(block.bytes);
        if let Some(replaced) = cached.by_number.insert(block.block.number(), Arc::new(block)) {
            cached.bytes = cached.bytes.saturating_sub(replaced.bytes);
        }
        while cached.by_number.len() > 1
            && (cached.bytes > RECENT_BYTES_MAX || cached.by_number.len() > RECENT_BLOCKS_MAX)
        {
            if let Some((_, oldest)) = cached.by_number.pop_first() {
                cached.bytes = cached.bytes.saturating_sub(oldest.bytes);
            }
        }
    }

    /// Removes the blocks above `number`.
    pub(crate) fn truncate(&self, number: u64) {
        let mut cached = self.blocks.write();
        let removed = cached.by_number.split_off(&number.saturating_add(1));
        cached.bytes = cached.bytes.saturating_sub(removed.values().map(|block| block.bytes).sum());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Block, StateUpdate};
    use alloy_primitives::Bytes;

    fn block(number: u64, data_bytes: usize) -> RecentBlock {
        let mut block = Block::default();
        block.header.number = number;
        let log = alloy_primitives::Log::new_unchecked(Default::default(), vec![], Bytes::from(vec![0; data_bytes]));
        let receipt = |logs| Receipt {
            tx_type: alloy_consensus::TxType::Legacy,
            status: true.into(),
            cumulative_gas_used: 1,
            logs,
        };
        RecentBlock::new(&ExecutedBlock {
            block: Arc::new(RecoveredBlock { hash: Default::default(), block, senders: vec![] }),
            receipts: Arc::new(vec![receipt(vec![log.clone(), log]), receipt(vec![])]),
            state: Arc::new(StateUpdate::default()),
            total_difficulty: U256::ZERO,
            next_validators: None,
        })
    }

    #[test]
    fn evicts_old_blocks_by_size_and_count() {
        let recent = RecentBlocks::default();
        for number in 0..10 {
            recent.insert(block(number, 4 << 20));
        }
        assert!(recent.get(9).is_some() && recent.get(7).is_some());
        assert!(recent.get(5).is_none());
        recent.insert(block(10, 40 << 20));
        assert!(recent.get(10).is_some(), "the newest block is cached regardless of its size");
        assert!(recent.get(9).is_none());

        let recent = RecentBlocks::default();
        for number in 0..=RECENT_BLOCKS_MAX as u64 {
            recent.insert(block(number, 0));
        }
        assert!(recent.get(0).is_none());
        assert!(recent.get(1).is_some());
        recent.truncate(1);
        assert!(recent.get(1).is_some() && recent.get(2).is_none());
        assert_eq!(recent.blocks.read().bytes, recent.get(1).unwrap().bytes);
    }

    #[test]
    fn range_of_blocks_must_be_cached_and_within_the_limit() {
        let recent = RecentBlocks::default();
        for number in [2, 3, 5] {
            recent.insert(block(number, 0));
        }
        let count = |first, last, entries_max| recent.with_logs(first, last, entries_max).map(|blocks| blocks.len());
        // Each block counts once, and has two receipts and two logs.
        assert_eq!([count(2, 3, 10), count(2, 3, 9), count(3, 2, 0)], [Some(2), None, Some(0)]);
        assert_eq!([count(1, 3, 99), count(3, 5, 99), count(5, 6, 99), count(0, u64::MAX, 99)], [None; 4]);
    }

    #[test]
    fn receipt_includes_preceding_gas_and_log_count() {
        let block = block(1, 0);
        assert_eq!(block.receipt(0).map(|(_, gas, logs)| (gas, logs)), Some((0, 0)));
        assert_eq!(block.receipt(1).map(|(_, gas, logs)| (gas, logs)), Some((1, 2)));
        assert!(block.receipt(2).is_none());
    }
}
