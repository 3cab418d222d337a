//! Defines [`BestTransactions`], which yields pooled transactions in the order of their inclusion in a block.
use crate::{PooledTransaction, state::PoolState};
use alloy_consensus::Transaction as _;
use alloy_primitives::{Address, B256, keccak256};
use parking_lot::Mutex;
use pervade_evm_ext::{ProposalTransaction, TransactionSource};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
    sync::Arc,
    vec,
};

/// The number of a sender's transactions fetched per lookup. It balances lock acquisitions against unused work.
const LOOKUP_TRANSACTIONS: usize = 32;
/// The gas limits of each member that compete by price alone, so that small blocks have the order of Ethereum.
pub(crate) const PRICED_GAS: u64 = 1_000_000;
/// The gas of a block after which prices do not order the members in the next one. A single cheap transaction can use up
/// the proposer's time with the triggers that it causes, so no one may keep buying the first place.
pub(crate) const BUSY_GAS: u64 = 4 * PRICED_GAS;

/// An iterator over the best transactions for a block.
///
/// Transactions are ordered by effective tip, then by arrival, and each sender's transactions are in nonce order. A
/// transaction whose fee cap is below the base fee is skipped, along with the sender's later transactions.
///
/// Beyond a million gas each, and from the start after a busy block, members take turns of a million gas. All accounts
/// without a member share one turn. No one can therefore make a member miss a deadline by filling blocks.
///
/// A heap holds one candidate per sender, so each step takes O(log senders) and clones no transaction. The initial
/// candidates are fixed when `TxPool::best` is called. Later transactions are fetched on demand, so they include
/// replacements and new arrivals.
pub struct BestTransactions {
    pool: Arc<Mutex<PoolState>>,
    base_fee: Option<u64>,
    lanes: Vec<Lane>,
    /// The turn and the index of each lane that has a candidate, except for that of `last`.
    turns: BinaryHeap<(Turn, usize)>,
    /// The lane of the last yielded transaction, and that transaction unless its sender is skipped.
    last: Option<(usize, Option<Candidate>)>,
    /// The transactions that made execution panic, each with the message.
    pub(crate) panicked: Vec<(ProposalTransaction, String)>,
}

/// The candidates of one member.
struct Lane {
    candidates: BinaryHeap<Candidate>,
    /// The sum of the gas limits that have been yielded, and of what the transactions took beyond them.
    gas: u64,
    /// The gas that competes by price.
    priced_gas: u64,
    /// The tie breaker. It changes with each block, because the first transaction can use up the proposer's time.
    lot: B256,
}

/// The priority of a lane. The greatest goes next.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    Shared { taken: Reverse<u64>, lot: B256 },
    Priced((u128, Reverse<u64>)),
}

impl Lane {
    fn turn(&self) -> Option<Turn> {
        let next = self.candidates.peek()?;
        Some(match self.gas.saturating_add(next.transaction.transaction.gas_limit()) <= self.priced_gas {
            true => Turn::Priced(next.rank()),
            false => Turn::Shared { taken: Reverse(self.gas / PRICED_GAS), lot: self.lot },
        })
    }
}

struct Candidate {
    tip: u128,
    /// The arrival number of `transaction`. With this copy, the heap compares candidates without following a pointer.
    order: u64,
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
            Some(Candidate {
                tip,
                order: transaction.order,
                transaction: transaction.clone(),
                following: Vec::new().into_iter(),
            })
        });
        let mut by_member = BTreeMap::<_, Vec<_>>::new();
        for candidate in first_per_sender {
            by_member.entry(candidate.transaction.member).or_default().push(candidate);
        }
        let number = state.rules().number;
        let priced_gas = if state.rules().parent_gas < BUSY_GAS { PRICED_GAS } else { 0 };
        drop(state);
        let lanes = by_member.into_iter().map(|(member, candidates)| {
            let lot = keccak256([number, member.map_or(0, u64::from)].map(u64::to_be_bytes).as_flattened());
            Lane { candidates: candidates.into(), gas: 0, priced_gas, lot }
        });
        let lanes: Vec<_> = lanes.collect();
        let turns = lanes.iter().enumerate().filter_map(|(index, lane)| Some((lane.turn()?, index))).collect();
        Self { pool, base_fee, lanes, turns, last: None, panicked: Vec::new() }
    }

    fn successor(&self, Candidate { transaction: last, mut following, .. }: Candidate) -> Option<Candidate> {
        if following.len() == 0 {
            following = self.fetch_successors(&last).into_iter();
        }
        let transaction = following.next()?;
        Some(Candidate {
            tip: transaction.effective_tip(self.base_fee)?,
            order: transaction.order,
            transaction,
            following,
        })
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
        if let Some((index, last)) = self.last.take() {
            let successor = last.and_then(|last| self.successor(last));
            let lane = self.lanes.get_mut(index)?;
            lane.candidates.extend(successor);
            self.turns.extend(lane.turn().map(|turn| (turn, index)));
        }
        let (_, index) = self.turns.pop()?;
        let lane = self.lanes.get_mut(index)?;
        let best = lane.candidates.pop()?;
        lane.gas = lane.gas.saturating_add(best.transaction.transaction.gas_limit());
        let offer = best.offer();
        self.last = Some((index, Some(best)));
        Some(offer)
    }

    fn upcoming_calls(&self, to: Address, limit: usize) -> Vec<ProposalTransaction> {
        let candidates = self.lanes.iter().flat_map(|lane| &lane.candidates);
        let mut calls = Vec::from_iter(candidates.filter(|it| it.transaction.transaction.to() == Some(to)));
        if calls.len() > limit {
            calls.select_nth_unstable_by_key(limit, |call| Reverse(call.rank()));
        }
        calls.into_iter().take(limit).map(Candidate::offer).collect()
    }

    fn skip_sender(&mut self) {
        self.last = self.last.take().map(|(index, _)| (index, None));
    }

    fn on_panic(&mut self, candidate: ProposalTransaction, message: String) {
        self.panicked.push((candidate, message));
    }

    fn on_included(&mut self, gas: u64) {
        if let Some((index, Some(last))) = &self.last
            && let Some(lane) = self.lanes.get_mut(*index)
        {
            lane.gas = lane.gas.saturating_add(gas.saturating_sub(last.transaction.transaction.gas_limit()));
        }
    }
}

impl Candidate {
    fn offer(&self) -> ProposalTransaction {
        let pooled = &self.transaction;
        ProposalTransaction { transaction: pooled.transaction.clone(), hash: pooled.hash, sender: pooled.sender }
    }

    fn rank(&self) -> (u128, Reverse<u64>) {
        (self.tip, Reverse(self.order))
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
