//! The state of a run: a block of a replay chain, with changes in memory.
use alloy_consensus::EMPTY_ROOT_HASH;
use alloy_primitives::{Address, B256, Bytes, U256, map::HashMap};
use parking_lot::Mutex;
use pervade_chainspec::{ChainSpec, params::CANONICAL_WORK_PER_OBSERVATION};
use pervade_contracts::addresses::PRECOMPILE_ADDRESSES;
use pervade_evm_ext::{StoredMapping, binding, canonical::CanonicalContext, mapping, mapping_bytes};
use pervade_semantics::{WorkCounter, abi::event_payload};
use pervade_storage::{
    Account, ObservationOrigin, ObservationRecord, Receipt, StateChanges, StateReader, StateView, StorageError,
};
use std::hash::Hash;

/// The number of values at which a cache starts over.
const CACHED_MAX: usize = 1 << 19;
/// Ethereum's price of a new slot.
const SLOT_GAS: i64 = 20_000;
/// Ethereum's price of a byte of calldata, which a node also keeps.
const BYTE_GAS: i64 = 16;

type Result<T> = std::result::Result<T, StorageError>;

/// The values that runs have read, by block. A node executes at its head, so reading history must not count as a cost.
#[derive(Default)]
pub(crate) struct StateCache {
    accounts: Mutex<HashMap<(u64, Address), Option<Account>>>,
    slots: Mutex<HashMap<(u64, Address, U256), U256>>,
}

fn cached<K: Eq + Hash, V: Copy>(cache: &Mutex<HashMap<K, V>>, key: K, read: impl FnOnce() -> Result<V>) -> Result<V> {
    let mut cache = cache.lock();
    if cache.len() == CACHED_MAX {
        cache.clear();
    }
    match cache.get(&key) {
        Some(value) => Ok(*value),
        None => Ok(*cache.entry(key).or_insert(read()?)),
    }
}

#[derive(Clone)]
pub(super) struct Fork<'a> {
    pub(super) base: StateView,
    pub(super) cache: &'a StateCache,
    pub(super) changes: StateChanges,
    /// The slots of precompiles that were read since the start of the latest block with calls.
    pub(super) reads: &'a Mutex<Vec<(Address, U256)>>,
}

impl Fork<'_> {
    /// Applies the changes of a block, and returns the growth of the precompiles' state at Ethereum's prices.
    pub(super) fn apply(&mut self, changes: StateChanges) -> Result<i64> {
        let mut growth = 0;
        for (address, change) in changes.accounts {
            for (slot, value) in change.storage.iter().filter(|_| PRECOMPILE_ADDRESSES.contains(&address)) {
                growth += SLOT_GAS * (i64::from(self.storage(&address, slot)?.is_zero()) - i64::from(value.is_zero()));
            }
            let known = self.changes.accounts.entry(address).or_default();
            known.after = change.after;
            known.storage.extend(change.storage);
        }
        self.changes.code.extend(changes.code);
        for (hash, content) in changes.content {
            growth += BYTE_GAS * content.len() as i64;
            self.changes.content.insert(hash, content);
        }
        Ok(growth)
    }
}

impl StateReader for Fork<'_> {
    fn account(&self, address: &Address) -> Result<Option<Account>> {
        let base = cached(&self.cache.accounts, (self.base.number(), *address), || self.base.account(address))?;
        let Some(change) = self.changes.accounts.get(address) else { return Ok(base) };
        // Execution only asks whether the root is empty.
        let storage_root =
            if change.storage.is_empty() { base.map_or(EMPTY_ROOT_HASH, |it| it.storage_root) } else { B256::ZERO };
        Ok(change.after.map(|it| Account {
            nonce: it.nonce,
            balance: it.balance,
            code_hash: it.code_hash,
            storage_root,
        }))
    }

    fn storage(&self, address: &Address, slot: &U256) -> Result<U256> {
        if PRECOMPILE_ADDRESSES.contains(address) {
            self.reads.lock().push((*address, *slot));
        }
        if let Some(value) = self.changes.accounts.get(address).and_then(|change| change.storage.get(slot)) {
            return Ok(*value);
        }
        cached(&self.cache.slots, (self.base.number(), *address, *slot), || self.base.storage(address, slot))
    }

    fn code(&self, hash: &B256) -> Result<Bytes> {
        self.changes.code.get(hash).cloned().map_or_else(|| self.base.code(hash), Ok)
    }

    fn content(&self, hash: &B256) -> Result<Bytes> {
        self.changes.content.get(hash).cloned().map_or_else(|| self.base.content(hash), Ok)
    }

    fn block_hash(&self, number: u64) -> Result<Option<B256>> {
        Ok(self.base.block_hash(number)?.or(Some(B256::ZERO)))
    }
}

/// The bindings and mappings for indexing a block, from the states before and after it.
pub(crate) struct Bindings<'a> {
    pub(crate) spec: &'a ChainSpec,
    pub(crate) before: &'a dyn StateReader,
    pub(crate) after: &'a dyn StateReader,
}

impl Bindings<'_> {
    /// Counts the work for the observations from a block's events, independently of the index's own budget.
    pub(super) fn work_on_events(
        &mut self,
        receipts: &[Receipt],
        all: &[ObservationRecord],
        time_ms: u64,
    ) -> Result<u64> {
        let logs = Vec::from_iter(receipts.iter().flat_map(|receipt| &receipt.logs));
        let records = Vec::from_iter(all.iter().filter(|it| it.origin == ObservationOrigin::Event));
        let mut counter = WorkCounter { work: records.len() as u64 * CANONICAL_WORK_PER_OBSERVATION };
        for of_mapping in records.chunk_by(|a, b| a.mapping_id == b.mapping_id) {
            let stored = self.mapping(&of_mapping[0].mapping_id)?.expect("the index has used the mapping");
            for record in of_mapping.chunk_by(|a, b| a.log == b.log).map(|of_log| of_log[0]) {
                let log = logs[record.log.expect("an event has a log") as usize];
                let payload = event_payload(log.topics(), &log.data.data);
                _ = stored.mapping.read(record.source, &payload, time_ms, &mut counter);
            }
        }
        Ok(counter.work)
    }
}

impl CanonicalContext for Bindings<'_> {
    fn binding(&mut self, contract: &Address, key: &B256) -> Result<Option<B256>> {
        binding(self.spec, self.before, *contract, *key)
    }

    fn mapping(&mut self, id: &B256) -> Result<Option<StoredMapping>> {
        mapping(self.spec, self.after, *id)
    }

    fn mapping_bytes(&mut self, id: &B256) -> Result<usize> {
        mapping_bytes(self.spec, self.after, *id)
    }
}
