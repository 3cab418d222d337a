//! Defines [`BestTransactions`], which yields pooled transactions in the order of their inclusion in a block.
use crate::{PooledTransaction, state::PoolState};
use parking_lot::Mutex;
use pervade_evm_ext::{ProposalTransaction, TransactionSource};
use std::{cmp::Reverse, collections::BinaryHeap, sync::Arc, vec};

/// The number of a sender's transactions fetched per lookup. It balances lock acquisitions against unused work.
const LOOKUP_TRANSACTIONS: usize = 32;

/// An iterator over the best transactions for a block.
///
/// Transactions are ordered by effective tip, then by arrival, and each sender's transactions are in nonce order. A
/// transaction whose fee cap is below the base fee is skipped, along with the sender's later transactions.
///
/// A heap holds one candidate per sender, so each step takes O(log senders) and clones no transaction. The initial
/// candidates are fixed when `TxPool::best` is called. Later transactions are fetched on demand, so they include
/// replacements and new arrivals.
pub struct BestTransactions {
    pool: Arc<Mutex<PoolState>>,
    base_fee: Option<u64>,
    candidates: BinaryHeap<Candidate>,
    /// The last yielded transaction, whose successor has not been added to the heap yet.
    last: Option<Candidate>,
}

struct Candidate {
    tip: u128,
    transaction: Arc<PooledTransaction>,
    /// The successors that have already been fetched.
    following: vec::IntoIter<Arc<PooledTransaction>>,
}

impl BestTransactions {
    pub(crate) fn new(pool: Arc<Mutex<PoolState>>, base_fee: Option<u64>) -> Self {
        let state = pool.lock();
        let first_per_sender = state.senders.values().filter_map(|queue| {
            let transaction = queue.first_executable()?;
            let tip = transaction.effective_tip(base_fee)?;
            Some(Candidate { tip, transaction: transaction.clone(), following: Vec::new().into_iter() })
        });
        let candidates = first_per_sender.collect();
        drop(state);
        Self { pool, base_fee, candidates, last: None }
    }

    /// Adds the successor of the last yielded transaction to the heap.
    fn advance(&mut self) {
        let Some(Candidate { transaction: last, mut following, .. }) = self.last.take() else { return };
        if following.len() == 0 {
            following = self.fetch_successors(&last).into_iter();
        }
        let Some(transaction) = following.next() else { return };
        if let Some(tip) = transaction.effective_tip(self.base_fee) {
            self.candidates.push(Candidate { tip, transaction, following });
        }
    }

    fn fetch_successors(&self, last: &PooledTransaction) -> Vec<Arc<PooledTransaction>> {
        let Some(nonce) = last.nonce.checked_add(1) else { return Vec::new() };
        let state = self.pool.lock();
        let Some(queue) = state.senders.get(&last.sender) else { return Vec::new() };
        // A new head may have included the successor. In that case, leave the rest to the next `TxPool::best` call.
        let found = queue.executable_from(nonce, LOOKUP_TRANSACTIONS);
        found.zip(nonce..).take_while(|(tx, nonce)| tx.nonce == *nonce).map(|(tx, _)| tx.clone()).collect()
    }
}

impl TransactionSource for BestTransactions {
    fn next(&mut self) -> Option<ProposalTransaction> {
        self.advance();
        let best = self.candidates.pop()?;
        let offer = ProposalTransaction {
            transaction: best.transaction.transaction.clone(),
            hash: best.transaction.hash,
            sender: best.transaction.sender,
        };
        self.last = Some(best);
        Some(offer)
    }

    fn skip_sender(&mut self) {
        self.last = None;
    }
}

impl Candidate {
    fn rank(&self) -> (u128, Reverse<u64>) {
        (self.tip, Reverse(self.transaction.order))
    }
}

impl PartialEq for Candidate {
    fn eq(&self, other: &Self) -> bool {
        self.rank() == other.rank()
    }
}

impl Eq for Candidate {}

impl PartialOrd for Candidate {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Candidate {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.rank().cmp(&other.rank())
    }
}
