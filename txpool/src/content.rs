//! What the pool holds, as clients ask for it.
use crate::PooledTransaction;
use alloy_primitives::Address;
use std::{collections::BTreeMap, sync::Arc};

/// Counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PoolStatus {
    /// Executable now.
    pub pending: usize,
    /// Behind a nonce gap, or not payable yet.
    pub queued: usize,
}

/// All transactions by sender and nonce, for `txpool_content`.
#[derive(Debug, Clone, Default)]
pub struct PoolContent {
    /// Executable.
    pub pending: BTreeMap<Address, BTreeMap<u64, Arc<PooledTransaction>>>,
    /// Not yet.
    pub queued: BTreeMap<Address, BTreeMap<u64, Arc<PooledTransaction>>>,
}

impl PoolContent {
    /// Of transactions, each with whether it is executable.
    pub(crate) fn new(transactions: Vec<(Arc<PooledTransaction>, bool)>) -> Self {
        let mut content = Self::default();
        for (transaction, is_executable) in transactions {
            let side = if is_executable { &mut content.pending } else { &mut content.queued };
            side.entry(transaction.sender).or_default().insert(transaction.nonce, transaction);
        }
        content
    }
}
