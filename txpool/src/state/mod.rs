//! Defines [`PoolState`], the pool's contents as a pure data structure without a clock, I/O or locks.
use crate::{
    PoolConfig, PoolError, PoolStatus, PooledTransaction, TRANSACTION_BYTES_MAX,
    rules::NextBlockRules,
    sender::{EvictionKey, Rank, SenderAccount, SenderQueue, WAITING},
};
use alloy_primitives::{
    Address, B256, U256,
    map::{AddressMap, AddressSet, B256Map},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

mod reserves;

/// The maximum number of cached accounts of senders without pooled transactions. It exceeds what one block can hold.
const RECENT_SENDERS_MAX: usize = 65_536;
/// The divisor for one sender's share of the pool's bytes. The share always fits at least one transaction.
const SENDER_BYTES_DIVISOR: usize = 16;
/// The number of urgent transactions that are remembered for each member. One is enough to cause a block.
pub(crate) const URGENT_TRANSACTIONS_MAX: usize = 16;
/// The most bulk transactions that wait for a larger block. More would fill half of a gateway's pipeline.
pub(crate) const BULK_TRANSACTIONS_MAX: usize = 7;

/// All pooled transactions, indexed by sender and by hash.
pub(crate) struct PoolState {
    config: PoolConfig,
    rules: Arc<NextBlockRules>,
    /// The head block to which `rules` and all cached accounts refer.
    head: u64,
    pub(crate) senders: AddressMap<SenderQueue>,
    by_hash: B256Map<Arc<PooledTransaction>>,
    /// The senders of the head block that have no pooled transactions. They are likely to send again.
    recent: AddressMap<SenderAccount>,
    eviction_order: BTreeSet<EvictionKey>,
    reserves: reserves::Reserves,
    /// The newest urgent transactions of each member. Some may have left the pool.
    urgent: BTreeMap<Option<u32>, VecDeque<B256>>,
    bytes: usize,
    executable: usize,
    arrivals: u64,
    /// The transactions that were removed without being included, and have not been journaled as dropped yet.
    dropped: BTreeSet<B256>,
}

/// The result of [`PoolState::insert`].
#[derive(Debug)]
pub(crate) enum Insertion {
    /// The transaction was added. The list holds the newly executable transactions, including any behind a closed gap.
    Added(Vec<Arc<PooledTransaction>>),
    /// The sender's account is not cached. The caller must retry with the account as of the head or a later block.
    AccountNeeded,
}

/// A sender's account and the block at which it was read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AccountAt {
    pub(crate) block: u64,
    pub(crate) account: SenderAccount,
}

/// The origin of an inserted transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InsertionOrigin {
    /// A client submitted it, so the sender must be able to pay for it now.
    Client,
    /// It is restored from the journal, and is queued if the sender cannot pay for it. Limits are not enforced until
    /// [`PoolState::trim`], because the journal also records the evictions.
    Journal,
}

impl PoolState {
    pub(crate) fn new(config: PoolConfig, rules: Arc<NextBlockRules>, head: u64) -> Self {
        Self {
            config,
            rules,
            head,
            senders: AddressMap::default(),
            by_hash: B256Map::default(),
            recent: AddressMap::default(),
            eviction_order: BTreeSet::new(),
            reserves: reserves::Reserves::default(),
            urgent: BTreeMap::new(),
            bytes: 0,
            executable: 0,
            arrivals: 0,
            dropped: BTreeSet::new(),
        }
    }

    pub(crate) fn rules(&self) -> &Arc<NextBlockRules> {
        &self.rules
    }

    pub(crate) fn get(&self, hash: &B256) -> Option<&Arc<PooledTransaction>> {
        self.by_hash.get(hash)
    }

    /// Returns whether a transaction is executable.
    pub(crate) fn is_pending(&self, hash: &B256) -> bool {
        let queue = |transaction: &PooledTransaction| self.senders.get(&transaction.sender);
        self.by_hash.get(hash).is_some_and(|tx| queue(tx).is_some_and(|queue| queue.is_executable(tx.nonce)))
    }

    /// Returns whether a transaction is executable, and both it and its predecessors pay the next base fee.
    pub(crate) fn is_includable(&self, hash: &B256) -> bool {
        let queue = |transaction: &PooledTransaction| self.senders.get(&transaction.sender);
        let base_fee = self.rules.base_fee;
        self.by_hash.get(hash).is_some_and(|tx| queue(tx).is_some_and(|queue| queue.is_includable(tx.nonce, base_fee)))
    }

    /// Returns the total encoded size of all transactions.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn len(&self) -> usize {
        self.by_hash.len()
    }

    pub(crate) fn status(&self) -> PoolStatus {
        PoolStatus { pending: self.executable, queued: self.by_hash.len().saturating_sub(self.executable) }
    }

    /// Returns whether any executable transaction pays the next block's base fee.
    pub(crate) fn has_includable(&self) -> bool {
        self.senders.values().any(|queue| {
            queue.first_executable().is_some_and(|first| first.effective_tip(self.rules.base_fee).is_some())
        })
    }

    /// Returns all transactions, each with whether it is executable.
    pub(crate) fn content(&self) -> Vec<(Arc<PooledTransaction>, bool)> {
        let mut content = Vec::with_capacity(self.len());
        content.extend(self.senders.values().flat_map(SenderQueue::content));
        content
    }

    /// Returns one sender's transactions, each with whether it is executable.
    pub(crate) fn content_from(&self, sender: &Address) -> Vec<(Arc<PooledTransaction>, bool)> {
        self.senders.get(sender).map(|queue| queue.content().collect()).unwrap_or_default()
    }

    /// Returns all transactions in order of arrival.
    pub(crate) fn by_arrival(&self) -> Vec<Arc<PooledTransaction>> {
        let mut all: Vec<_> = self.by_hash.values().cloned().collect();
        all.sort_unstable_by_key(|transaction| transaction.order);
        all
    }

    /// Returns the transactions that were dropped since the last call and have not been added again.
    pub(crate) fn take_dropped(&mut self) -> BTreeSet<B256> {
        std::mem::take(&mut self.dropped)
    }

    /// Marks a journaled transaction that could not be restored as dropped.
    pub(crate) fn mark_dropped(&mut self, hash: B256) {
        if !self.by_hash.contains_key(&hash) {
            self.dropped.insert(hash);
        }
    }

    /// Applies a drop notice from the journal.
    pub(crate) fn apply_drop_notice(&mut self, hash: &B256) {
        self.remove(&[*hash]);
        self.dropped.remove(hash);
    }

    /// Adds a transaction that has passed [`NextBlockRules::check`].
    ///
    /// # Errors
    /// Returns an error, leaving the pool unchanged, if the nonce, funds, replacement or limit checks fail. These are
    /// the same stateful checks as in geth's pool.
    pub(crate) fn insert(
        &mut self,
        transaction: &PooledTransaction,
        read: Option<AccountAt>,
        origin: InsertionOrigin,
        now: Instant,
    ) -> Result<Insertion, PoolError> {
        if self.by_hash.contains_key(&transaction.hash) {
            return Err(PoolError::AlreadyKnown);
        }
        let sender = transaction.sender;
        let read = read.filter(|read| read.block >= self.head).map(|read| read.account);
        let known = self.senders.get(&sender).map(|queue| queue.account);
        let Some(account) = known.or_else(|| self.recent.get(&sender).copied()).or(read) else {
            return Ok(Insertion::AccountNeeded);
        };
        if transaction.nonce < account.nonce {
            return Err(PoolError::NonceTooLow { next: account.nonce, nonce: transaction.nonce });
        }
        if origin == InsertionOrigin::Client {
            self.check_funds(transaction, &account)?;
        }
        let replaced = self.check_replacement(transaction)?;
        let mut leaving = None;
        if origin == InsertionOrigin::Client {
            leaving = self.check_sender_limit(transaction, replaced.as_ref())?;
            self.evict_for(transaction, &account, leaving.as_deref())?;
        }
        if let Some(old) = replaced {
            return Ok(Insertion::Added(self.replace_transaction(&old, transaction)));
        }
        if let Some(tail) = leaving {
            self.remove_transaction(&tail);
        }
        Ok(Insertion::Added(self.add_new(transaction, account, now)))
    }

    fn check_funds(&self, transaction: &PooledTransaction, account: &SenderAccount) -> Result<(), PoolError> {
        let balance = account.balance;
        let cost = transaction.cost;
        if cost > balance {
            return Err(PoolError::InsufficientFunds { balance, cost });
        }
        let Some(queue) = self.senders.get(&transaction.sender) else { return Ok(()) };
        let queued = queue.executable_cost;
        let old = queue.transactions.get(&transaction.nonce).filter(|old| queue.is_executable(old.nonce));
        let needed = queued.saturating_sub(old.map_or(U256::ZERO, |old| old.cost)).saturating_add(cost);
        if needed > balance {
            let added = old.map_or(cost, |old| cost.saturating_sub(old.cost));
            return Err(PoolError::Overdraft { balance, queued, cost: added, replaces: old.is_some() });
        }
        Ok(())
    }

    /// Checks the replacement rules and returns the transaction that `new` replaces, if any.
    fn check_replacement(&self, new: &PooledTransaction) -> Result<Option<Arc<PooledTransaction>>, PoolError> {
        let Some(old) = self.senders.get(&new.sender).and_then(|queue| queue.transactions.get(&new.nonce)) else {
            return Ok(None);
        };
        if self.rules.free_gas {
            // Gas is free, so the latest transaction wins unless it offers less. Wallets may still bump their fees.
            let (fee, tip) = new.offer();
            let (old_fee, old_tip) = old.offer();
            let lower = fee < old_fee || tip < old_tip;
            return if lower { Err(PoolError::ReplacementUnderpriced) } else { Ok(Some(old.clone())) };
        }
        let percent = u128::from(self.config.price_bump_percent).saturating_add(100);
        let bumped = |new: u128, old: u128| {
            new > old && U256::from(new) >= U256::from(old) * U256::from(percent) / U256::from(100)
        };
        if bumped(new.fee_cap, old.fee_cap) && bumped(new.tip_cap, old.tip_cap) {
            Ok(Some(old.clone()))
        } else {
            Err(PoolError::ReplacementUnderpriced)
        }
    }

    fn numbered(&mut self, transaction: &PooledTransaction) -> Arc<PooledTransaction> {
        self.arrivals = self.arrivals.saturating_add(1);
        Arc::new(PooledTransaction { order: self.arrivals, ..transaction.clone() })
    }

    /// Adds a transaction with an unused nonce, and returns the newly executable transactions.
    fn add_new(
        &mut self,
        transaction: &PooledTransaction,
        account: SenderAccount,
        now: Instant,
    ) -> Vec<Arc<PooledTransaction>> {
        let transaction = self.numbered(transaction);
        self.recent.remove(&transaction.sender);
        self.add(transaction, account, now)
    }

    fn add(
        &mut self,
        transaction: Arc<PooledTransaction>,
        account: SenderAccount,
        now: Instant,
    ) -> Vec<Arc<PooledTransaction>> {
        let sender = transaction.sender;
        self.bytes = self.bytes.saturating_add(transaction.bytes);
        self.reserves.add(&transaction);
        self.dropped.remove(&transaction.hash);
        self.by_hash.insert(transaction.hash, transaction.clone());
        let queue = self.senders.entry(sender).or_insert_with(|| SenderQueue::new(account, now));
        queue.bytes = queue.bytes.saturating_add(transaction.bytes);
        queue.transactions.insert(transaction.nonce, transaction);
        let promoted = queue.promote();
        let promoted: Vec<_> = queue.executable_from(promoted.start, usize::MAX).cloned().collect();
        self.executable = self.executable.saturating_add(promoted.len());
        self.reindex(&sender);
        promoted
    }

    /// Replaces a transaction and returns the newly executable ones, including `new` if `old` was executable.
    fn replace_transaction(&mut self, old: &PooledTransaction, new: &PooledTransaction) -> Vec<Arc<PooledTransaction>> {
        let new = self.numbered(new);
        self.by_hash.remove(&old.hash);
        self.dropped.insert(old.hash);
        self.dropped.remove(&new.hash);
        self.by_hash.insert(new.hash, new.clone());
        self.bytes = self.bytes.saturating_sub(old.bytes).saturating_add(new.bytes);
        self.reserves.remove(old);
        self.reserves.add(&new);
        let sender = new.sender;
        let Some(queue) = self.senders.get_mut(&sender) else { return Vec::new() };
        let executable_before = queue.executable;
        let end_before = queue.next_nonce();
        queue.bytes = queue.bytes.saturating_sub(old.bytes).saturating_add(new.bytes);
        queue.transactions.insert(new.nonce, new.clone());
        let later = queue.recount(end_before);
        let mut promoted = Vec::new();
        if new.nonce < end_before && queue.is_executable(new.nonce) {
            promoted.push(new);
        }
        promoted.extend(queue.executable_from(later.start, usize::MAX).cloned());
        self.executable = self.executable.saturating_sub(executable_before).saturating_add(queue.executable);
        self.reindex(&sender);
        promoted
    }

    /// Removes one transaction. The sender's later transactions become queued.
    fn remove_transaction(&mut self, removed: &PooledTransaction) {
        let Some(queue) = self.senders.get_mut(&removed.sender) else { return };
        if queue.transactions.remove(&removed.nonce).is_none() {
            return;
        }
        self.by_hash.remove(&removed.hash);
        self.reserves.remove(removed);
        self.dropped.insert(removed.hash);
        self.bytes = self.bytes.saturating_sub(removed.bytes);
        queue.bytes = queue.bytes.saturating_sub(removed.bytes);
        let executable_before = queue.executable;
        if removed.nonce.checked_add(1) == Some(queue.next_nonce()) {
            queue.shorten(removed);
        } else if queue.is_executable(removed.nonce) {
            queue.recount(u64::MAX);
        }
        self.executable = self.executable.saturating_sub(executable_before.saturating_sub(queue.executable));
        self.reindex(&removed.sender);
    }

    /// Updates a sender's entry in the eviction order, and removes the sender if it has no transactions.
    fn reindex(&mut self, sender: &Address) {
        let Some(queue) = self.senders.get_mut(sender) else { return };
        let key = queue.current_eviction_key(*sender);
        if key == queue.eviction_key {
            return;
        }
        let old = std::mem::replace(&mut queue.eviction_key, key);
        if let Some(old) = old {
            self.eviction_order.remove(&old);
        }
        match key {
            Some(key) => {
                self.eviction_order.insert(key);
            }
            None => {
                let account = queue.account;
                self.senders.remove(sender);
                self.cache_account(*sender, account);
            }
        }
    }

    /// Removes transactions by hash.
    pub(crate) fn remove(&mut self, hashes: &[B256]) {
        for hash in hashes {
            if let Some(removed) = self.by_hash.get(hash).cloned() {
                self.remove_transaction(&removed);
            }
        }
    }

    /// Advances the pool to block `head`, and returns the newly executable transactions.
    ///
    /// `senders` lists the senders in the block, and `changed` all accounts that the block changed. `as_sender` is only
    /// called for relevant accounts, and returns `None` for an account that cannot send.
    pub(crate) fn advance<'a, A: Copy>(
        &mut self,
        head: u64,
        rules: NextBlockRules,
        senders: &[Address],
        changed: impl Iterator<Item = (&'a Address, A)>,
        as_sender: impl Fn(&Address, A) -> Option<SenderAccount>,
        now: Instant,
    ) -> Vec<Arc<PooledTransaction>> {
        self.head = head;
        let stricter = rules.stricter_than(&self.rules);
        self.rules = Arc::new(rules);
        self.recent.clear();
        let block_senders: AddressSet = senders.iter().copied().collect();
        let mut promoted = Vec::new();
        for (address, account) in changed {
            let pooled = self.senders.contains_key(address);
            if !pooled && !block_senders.contains(address) {
                continue;
            }
            match as_sender(address, account) {
                Some(account) if pooled => self.update_sender(address, account, now, &mut promoted),
                Some(account) => self.cache_account(*address, account),
                None => self.drop_sender(address),
            }
        }
        if stricter {
            self.recheck_rules();
        }
        promoted
    }

    /// Caches the account of a sender without pooled transactions.
    fn cache_account(&mut self, sender: Address, account: SenderAccount) {
        if self.recent.len() < RECENT_SENDERS_MAX {
            self.recent.insert(sender, account);
        }
    }

    fn update_sender(
        &mut self,
        sender: &Address,
        account: SenderAccount,
        now: Instant,
        promoted: &mut Vec<Arc<PooledTransaction>>,
    ) {
        let Some(queue) = self.senders.get_mut(sender) else { return };
        if queue.account == account {
            return;
        }
        let executable_before = queue.executable;
        let end_before = queue.next_nonce();
        if queue.account.nonce != account.nonce {
            queue.nonce_changed_at = now;
        }
        queue.account = account;
        let kept = queue.transactions.split_off(&account.nonce);
        for removed in std::mem::replace(&mut queue.transactions, kept).into_values() {
            self.reserves.remove(&removed);
            self.by_hash.remove(&removed.hash);
            self.bytes = self.bytes.saturating_sub(removed.bytes);
            queue.bytes = queue.bytes.saturating_sub(removed.bytes);
        }
        let new = queue.recount(end_before);
        promoted.extend(queue.executable_from(new.start, usize::MAX).cloned());
        self.executable = self.executable.saturating_sub(executable_before).saturating_add(queue.executable);
        self.reindex(sender);
    }

    fn drop_sender(&mut self, sender: &Address) {
        let Some(queue) = self.senders.get(sender) else { return };
        let all: Vec<_> = queue.transactions.values().cloned().collect();
        for removed in all.iter().rev() {
            self.remove_transaction(removed);
        }
        self.recent.remove(sender);
    }

    /// Removes the transactions that a fork or a lower gas limit has made invalid.
    fn recheck_rules(&mut self) {
        let rules = self.rules.clone();
        let invalid: Vec<_> =
            self.by_hash.values().filter(|tx| rules.check(&tx.transaction).is_err()).map(|tx| tx.hash).collect();
        self.remove(&invalid);
    }

    /// Removes the expired transactions; see [`SenderQueue::expired`].
    pub(crate) fn expire(&mut self, now: Instant) {
        let lifetime = Duration::from_secs(self.config.queued_lifetime_s);
        let mut expired = Vec::new();
        for queue in self.senders.values_mut() {
            if queue.first_executable().is_some_and(|first| first.effective_tip(self.rules.base_fee).is_some()) {
                queue.payable = now;
            }
            expired.extend(queue.expired(now, lifetime).map(|transaction| transaction.hash));
        }
        self.remove(&expired);
    }
}

/// An evicted transaction, with the data needed to restore its sender's queue.
struct Evicted {
    transaction: Arc<PooledTransaction>,
    account: SenderAccount,
    nonce_changed_at: Instant,
}

/// Eviction from a full pool, and per-sender limits.
impl PoolState {
    /// Enforces the per-sender limits, and returns the sender's transaction that must be removed for `new`, if any.
    ///
    /// That is the replaced transaction, or the sender's last one if the sender is at its limit and `new` fills a gap.
    fn check_sender_limit(
        &self,
        new: &PooledTransaction,
        replaced: Option<&Arc<PooledTransaction>>,
    ) -> Result<Option<Arc<PooledTransaction>>, PoolError> {
        let Some(queue) = self.senders.get(&new.sender) else { return Ok(None) };
        let pooled = queue.transactions.len();
        let bytes_max = self.config.bytes_max.checked_div(SENDER_BYTES_DIVISOR).unwrap_or(0).max(TRANSACTION_BYTES_MAX);
        let bytes_max = bytes_max.max(new.bytes);
        let fits = |leaving: Option<&Arc<PooledTransaction>>| {
            let bytes = queue.bytes.saturating_sub(leaving.map_or(0, |leaving| leaving.bytes));
            pooled.saturating_sub(usize::from(leaving.is_some())) < self.config.sender_transactions_max
                && bytes.saturating_add(new.bytes) <= bytes_max
        };
        if fits(replaced) {
            return Ok(replaced.cloned());
        }
        let tail = queue.transactions.last_key_value().filter(|(last, _)| replaced.is_none() && new.nonce < **last);
        match tail {
            Some((_, tail)) if fits(Some(tail)) => Ok(Some(tail.clone())),
            _ => Err(PoolError::AccountLimit { pooled }),
        }
    }

    /// Evicts the lowest-ranked last transactions of other senders until `new` fits in place of `leaving`. If it cannot
    /// fit, all evictions are undone.
    fn evict_for(
        &mut self,
        new: &PooledTransaction,
        account: &SenderAccount,
        leaving: Option<&PooledTransaction>,
    ) -> Result<(), PoolError> {
        let leaving_bytes = leaving.map_or(0, |transaction| transaction.bytes);
        let leaving_count = usize::from(leaving.is_some());
        let mut evicted = Vec::new();
        loop {
            let bytes = self.bytes.saturating_sub(leaving_bytes).saturating_add(new.bytes);
            let count = self.len().saturating_sub(leaving_count).saturating_add(1);
            if bytes <= self.config.bytes_max && count <= self.config.transactions_max {
                return Ok(());
            }
            match self.worst_tail(new, self.rank_of(new, account)) {
                Some(worst) => {
                    self.remove_transaction(&worst.transaction);
                    evicted.push(worst);
                }
                None => {
                    for Evicted { transaction, account, nonce_changed_at } in evicted.into_iter().rev() {
                        self.add(transaction, account, nonce_changed_at);
                    }
                    return Err(PoolError::Underpriced);
                }
            }
        }
    }

    /// Evicts transactions until the pool is within its limits, which may have been lowered since the journal was
    /// written.
    pub(crate) fn trim(&mut self) {
        while self.bytes > self.config.bytes_max || self.len() > self.config.transactions_max {
            let worst = self.eviction_order.first().and_then(|(.., sender)| self.senders.get(sender));
            let Some(tail) = worst.and_then(|queue| queue.transactions.values().next_back()).cloned() else { return };
            self.remove_transaction(&tail);
        }
    }

    fn rank_of(&self, new: &PooledTransaction, account: &SenderAccount) -> Rank {
        match self.senders.get(&new.sender) {
            Some(queue) => queue.rank_of(new),
            None => SenderQueue::new(*account, new.arrived).rank_of(new),
        }
    }

    /// Returns the next transaction to evict for `new`. It must have a lower rank, or the same rank and a sender with
    /// more transactions. Ranks do not apply to executable transactions within their member's reserve.
    fn worst_tail(&self, new: &PooledTransaction, new_rank: Rank) -> Option<Evicted> {
        let (rank, victims, tail) = self.eviction_order.iter().find_map(|(rank, .., sender)| {
            let victims = self.senders.get(sender).filter(|_| *sender != new.sender)?;
            let (_, tail) = victims.transactions.last_key_value()?;
            (*rank == WAITING || !self.reserves.protects(tail, &self.config)).then_some((rank, victims, tail))
        })?;
        let is_reserved = new_rank != WAITING && self.reserves.admits(new, &self.config);
        let own = self.senders.get(&new.sender).map_or(0, |queue| queue.transactions.len());
        let is_evictable = *rank < new_rank || *rank == new_rank && victims.transactions.len() > own.saturating_add(1);
        (is_reserved || is_evictable).then(|| Evicted {
            transaction: tail.clone(),
            account: victims.account,
            nonce_changed_at: victims.nonce_changed_at,
        })
    }
}

/// Urgency, which tells the proposer how soon the pool needs a block. It has no effect on what a block contains.
impl PoolState {
    pub(crate) fn mark_urgent(&mut self, member: Option<u32>, hash: B256) {
        let hashes = self.urgent.entry(member).or_default();
        hashes.push_front(hash);
        hashes.truncate(URGENT_TRANSACTIONS_MAX);
    }

    pub(crate) fn is_urgent(&self, hash: &B256) -> bool {
        let Some(transaction) = self.get(hash) else { return false };
        self.urgent.get(&transaction.member).is_some_and(|hashes| hashes.contains(hash))
    }

    /// Returns the members that have an urgent transaction which the next block can include.
    pub(crate) fn urgent_members(&self) -> impl Iterator<Item = Option<u32>> {
        let waiting = self.urgent.iter().filter(|(_, hashes)| hashes.iter().any(|hash| self.is_includable(hash)));
        waiting.map(|(member, _)| *member)
    }

    /// Returns whether the pool has nothing executable but a few bulk transactions, none of which is urgent.
    pub(crate) fn has_only_bulk(&self) -> bool {
        let mut executable =
            self.senders.values().flat_map(|queue| queue.executable_from(queue.account.nonce, usize::MAX));
        self.executable <= BULK_TRANSACTIONS_MAX
            && executable.all(|transaction| transaction.is_bulk)
            && self.urgent_members().next().is_none()
    }
}
