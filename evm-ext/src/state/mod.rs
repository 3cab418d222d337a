//! [`BlockState`]: the mutable state of a block during execution.
//!
//! ```text
//! StateReader (parent state) --> BlockState --> revm journal (one transaction)
//!                                    ^------------- commit after each transaction
//!                                    '--> StateChanges (sorted difference from the parent)
//! ```
use crate::{DeviceSignatures, call::RequestLimits, code_cache::CodeCache};
use alloy_consensus::EMPTY_ROOT_HASH;
use alloy_primitives::{
    Address, B256, Bytes, KECCAK256_EMPTY, U256, keccak256,
    map::{AddressMap, B256Map, Entry},
};
use pervade_chainspec::params::PRECOMPILE_ADDRESSES;
use pervade_storage::{Account as StoredAccount, AccountChange, AccountState, StateChanges, StateReader, StorageError};
use revm::{
    Database, DatabaseCommit,
    bytecode::Bytecode,
    database_interface::DBErrorMarker,
    primitives::StorageKeyMap,
    state::{Account, AccountInfo},
};
use std::{collections::BTreeMap, sync::Arc};

/// The number of a precompile's slots beyond which those that a transaction only reads are not cached. The first ones
/// include what all calls share. The rest belong to devices, which seldom appear twice in a block.
const PRECOMPILE_READS_MAX: usize = 256;

/// A failure to read the state during execution.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct StateError(#[from] pub StorageError);

impl DBErrorMarker for StateError {}

impl From<StateError> for StorageError {
    fn from(error: StateError) -> Self {
        error.0
    }
}

/// A cache of the accounts, slots and code that a block has read and written so far.
#[derive(Clone)]
pub struct BlockState<R> {
    reader: R,
    accounts: AddressMap<CachedAccount>,
    /// The code created in this block.
    code: B256Map<Bytecode>,
    /// The blobs that precompiles have stored since the last commit, including those of reverted calls.
    pending_blobs: B256Map<Bytes>,
    /// The blobs of this block whose hash was in a precompile's slot at the end of a transaction.
    content: BTreeMap<B256, Bytes>,
    /// The hashes of simulated blocks.
    block_hashes: BTreeMap<u64, B256>,
    /// Whether state overrides have been applied.
    has_overrides: bool,
    /// Whether a block is executed on this state, which is otherwise only queried.
    pub(crate) executes_block: bool,
    /// The limits of the RPC request that executes on this state, if any.
    pub(crate) limits: RequestLimits,
    /// The cache in which the precompiles look up the signatures of devices.
    pub(crate) signatures: Option<Arc<DeviceSignatures>>,
}

#[derive(Clone)]
struct CachedAccount {
    /// The account in the parent state.
    parent: Option<StoredAccount>,
    /// The current account.
    info: Option<AccountInfo>,
    /// Whether the storage of the parent state has been cleared.
    storage_cleared: bool,
    slots: StorageKeyMap<CachedSlot>,
}

#[derive(Clone, Copy)]
struct CachedSlot {
    parent: U256,
    value: U256,
}

impl<R: StateReader> BlockState<R> {
    /// Creates a block state on top of the parent state.
    pub fn new(reader: R) -> Self {
        Self {
            reader,
            accounts: AddressMap::default(),
            code: B256Map::default(),
            pending_blobs: B256Map::default(),
            content: BTreeMap::new(),
            block_hashes: BTreeMap::new(),
            has_overrides: false,
            executes_block: false,
            limits: RequestLimits::default(),
            signatures: DeviceSignatures::shared(),
        }
    }

    /// Replaces the process's cache of signatures with another one, or with none.
    #[must_use]
    pub fn with_signatures(self, signatures: Option<Arc<DeviceSignatures>>) -> Self {
        Self { signatures, ..self }
    }

    /// Makes the hash of a simulated block available to `BLOCKHASH`.
    pub fn set_block_hash(&mut self, number: u64, hash: B256) {
        self.block_hashes.insert(number, hash);
    }

    /// Returns the parent state.
    pub const fn reader(&self) -> &R {
        &self.reader
    }

    /// Returns the current account, or `None` if it does not exist.
    pub fn account(&mut self, address: Address) -> Result<Option<&AccountInfo>, StateError> {
        Ok(self.cached(address)?.info.as_ref())
    }

    /// Adds to a balance outside of a transaction, for rewards and withdrawals. If `clear_empty` is set (EIP-161), an
    /// account that is still empty afterward is removed. Otherwise, even a zero amount creates the account.
    pub fn add_balance(&mut self, address: Address, wei: U256, clear_empty: bool) -> Result<(), StateError> {
        let account = self.cached(address)?;
        let mut info = account.info.clone().unwrap_or_default();
        info.balance = info.balance.saturating_add(wei);
        if clear_empty && info.is_empty() {
            account.remove();
        } else {
            account.info = Some(info);
        }
        Ok(())
    }

    /// Sets the balance of an account to zero and returns the previous balance (DAO fork).
    pub fn drain_balance(&mut self, address: Address) -> Result<U256, StateError> {
        Ok(match &mut self.cached(address)?.info {
            Some(info) => std::mem::take(&mut info.balance),
            None => U256::ZERO,
        })
    }

    /// Replaces the code of an account outside of a transaction, for protocol upgrades.
    pub(crate) fn replace_code(&mut self, address: Address, code: Bytes) -> Result<(), StateError> {
        let hash = keccak256(&code);
        let code = Bytecode::new_legacy(code);
        let info = self.cached(address)?.info.get_or_insert_default();
        if info.code_hash != hash {
            info.code_hash = hash;
            info.code = Some(code.clone());
            self.code.insert(hash, code);
        }
        Ok(())
    }

    /// Replaces an account's fields, for state overrides.
    pub fn set_account(&mut self, address: Address, info: AccountInfo) -> Result<(), StateError> {
        self.has_overrides = true;
        self.cached(address)?.info = Some(info);
        Ok(())
    }

    /// Replaces an account's whole storage or individual slots, for state overrides.
    pub fn set_slots(
        &mut self,
        address: Address,
        slots: &BTreeMap<U256, U256>,
        whole_storage: bool,
    ) -> Result<(), StateError> {
        self.has_overrides = true;
        if whole_storage {
            let account = self.cached(address)?;
            account.storage_cleared = true;
            account.slots.clear();
        }
        for (slot, value) in slots {
            self.slot(address, *slot)?;
            let account = self.cached(address)?;
            account.slots.entry(*slot).or_insert(CachedSlot { parent: U256::ZERO, value: *value }).value = *value;
        }
        Ok(())
    }

    /// Reads a slot outside of a transaction, and caches it.
    pub(crate) fn slot(&mut self, address: Address, slot: U256) -> Result<U256, StateError> {
        self.read_slot(address, slot, usize::MAX)
    }

    /// Reads a slot, and caches it if its account has fewer than `cached_max` cached slots.
    fn read_slot(&mut self, address: Address, slot: U256, cached_max: usize) -> Result<U256, StateError> {
        let account = cached(&mut self.accounts, &self.reader, address)?;
        if let Some(known) = account.slots.get(&slot) {
            return Ok(known.value);
        }
        if account.storage_cleared {
            return Ok(U256::ZERO);
        }

        let value = self.reader.storage(&address, &slot)?;
        if account.slots.len() < cached_max {
            account.slots.insert(slot, CachedSlot { parent: value, value });
        }
        Ok(value)
    }

    /// Writes a slot outside of a transaction, for protocol steps. The account must exist.
    pub fn set_slot(&mut self, address: Address, slot: U256, value: U256) -> Result<(), StateError> {
        let parent = self.slot(address, slot)?;
        self.commit_content(address, value);
        let account = self.cached(address)?;
        account.slots.entry(slot).or_insert(CachedSlot { parent, value }).value = value;
        Ok(())
    }

    /// Returns a blob that a precompile stored in this block or an earlier one. The hash comes from a storage slot, so
    /// a missing blob means that the database is corrupt.
    pub fn content(&self, hash: B256) -> Result<Bytes, StateError> {
        match self.pending_blobs.get(&hash).or_else(|| self.content.get(&hash)) {
            Some(content) => Ok(content.clone()),
            None if self.has_overrides => Ok(self.reader.content_with_overrides(&hash)?),
            None => Ok(self.reader.content(&hash)?),
        }
    }

    /// Stores a blob and returns its hash. The blob becomes part of the block's changes only if a precompile's slot
    /// contains the hash at the end of the transaction.
    pub fn keep_content(&mut self, content: Bytes) -> B256 {
        let hash = keccak256(&content);
        self.pending_blobs.entry(hash).or_insert(content);
        hash
    }

    /// Returns the changes to the parent state. It can be called between transactions.
    pub fn changes(&self) -> StateChanges {
        let mut accounts: Vec<(Address, AccountChange)> =
            self.accounts.iter().filter_map(|(address, account)| Some((*address, account.change()?))).collect();
        accounts.sort_unstable_by_key(|(address, _)| *address);
        let code = self.code.iter().map(|(hash, code)| (*hash, code.original_bytes())).collect();
        StateChanges { accounts: accounts.into_iter().collect(), code, content: self.content.clone() }
    }

    fn commit_content(&mut self, address: Address, value: U256) {
        let blob_hash = B256::from(value);
        if PRECOMPILE_ADDRESSES.contains(&address)
            && let Some(content) = self.pending_blobs.get(&blob_hash)
        {
            self.content.insert(blob_hash, content.clone());
        }
    }

    fn cached(&mut self, address: Address) -> Result<&mut CachedAccount, StateError> {
        cached(&mut self.accounts, &self.reader, address)
    }
}

fn cached<'a, R: StateReader>(
    accounts: &'a mut AddressMap<CachedAccount>,
    reader: &R,
    address: Address,
) -> Result<&'a mut CachedAccount, StateError> {
    match accounts.entry(address) {
        Entry::Occupied(entry) => Ok(entry.into_mut()),
        Entry::Vacant(entry) => Ok(entry.insert(CachedAccount::new(reader.account(&address)?))),
    }
}

impl CachedAccount {
    fn new(parent: Option<StoredAccount>) -> Self {
        let info = parent.map(|account| AccountInfo {
            nonce: account.nonce,
            balance: account.balance,
            code_hash: account.code_hash,
            code: (account.code_hash == KECCAK256_EMPTY).then(Bytecode::default),
            account_id: None,
        });
        Self { parent, info, storage_cleared: parent.is_none(), slots: StorageKeyMap::default() }
    }

    fn remove(&mut self) {
        self.info = None;
        self.storage_cleared = true;
        self.slots.clear();
    }

    /// Returns the current values of the fields that are persisted.
    fn after(&self) -> Option<AccountState> {
        self.info.as_ref().map(|info| AccountState {
            nonce: info.nonce,
            balance: info.balance,
            code_hash: if info.code_hash.is_zero() { KECCAK256_EMPTY } else { info.code_hash },
        })
    }

    /// Returns the change from the parent state, or `None` if the account is unchanged.
    fn change(&self) -> Option<AccountChange> {
        let before = self.parent.map(|account| AccountState {
            nonce: account.nonce,
            balance: account.balance,
            code_hash: account.code_hash,
        });
        let after = self.after();
        let wiped = self.storage_cleared && self.parent.is_some_and(|account| account.storage_root != EMPTY_ROOT_HASH);
        let written = |slot: &&CachedSlot| match self.storage_cleared {
            true => !slot.value.is_zero(),
            false => slot.value != slot.parent,
        };
        if before == after && !wiped && !self.slots.values().any(|slot| written(&slot)) {
            return None;
        }
        let storage =
            self.slots.iter().filter(|(_, slot)| written(slot)).map(|(slot, cached)| (*slot, cached.value)).collect();
        Some(AccountChange { after, wiped, storage })
    }
}

impl<R: StateReader> Database for BlockState<R> {
    type Error = StateError;

    fn basic(&mut self, address: Address) -> Result<Option<AccountInfo>, StateError> {
        let account = self.cached(address)?;
        let mut info = account.info.clone();
        if let Some(info) = &mut info
            && info.nonce == 0
            && info.code_hash == KECCAK256_EMPTY
            && !account.storage_cleared
            && account.parent.is_some_and(|parent| parent.storage_root != EMPTY_ROOT_HASH)
        {
            // EIP-7610 forbids creating a contract at an account that has storage. revm detects a collision by
            // comparing the code hash with the hash of empty code, but treats a zero hash as "no code" everywhere else.
            info.code_hash = B256::ZERO;
        }
        Ok(info)
    }

    fn code_by_hash(&mut self, code_hash: B256) -> Result<Bytecode, StateError> {
        if let Some(code) = self.code.get(&code_hash) {
            return Ok(code.clone());
        }
        if let Some(code) = CodeCache::shared().get(&code_hash) {
            return Ok(code);
        }
        let bytes = self.reader.code(&code_hash)?;
        // Before London, a contract's code could start with the EIP-7702 prefix without being a delegation.
        let code = Bytecode::new_raw_checked(bytes.clone()).unwrap_or_else(|_| Bytecode::new_legacy(bytes));
        CodeCache::shared().insert(code_hash, code.clone());
        Ok(code)
    }

    fn storage(&mut self, address: Address, slot: U256) -> Result<U256, StateError> {
        let cached_max = if PRECOMPILE_ADDRESSES.contains(&address) { PRECOMPILE_READS_MAX } else { usize::MAX };
        self.read_slot(address, slot, cached_max)
    }

    fn block_hash(&mut self, number: u64) -> Result<B256, StateError> {
        match self.block_hashes.get(&number) {
            Some(hash) => Ok(*hash),
            None => Ok(self.reader.block_hash(number)?.unwrap_or_default()),
        }
    }
}

impl<R: StateReader> DatabaseCommit for BlockState<R> {
    /// Commits the changes of a transaction. revm reports accounts in terms of EIP-161: before Spurious Dragon, it
    /// marks empty accounts that must be kept as created or as untouched.
    fn commit(&mut self, changes: AddressMap<Account>) {
        for (address, account) in changes {
            if !account.is_touched() {
                continue;
            }
            // The journal loaded every account through `basic`, so the account is cached.
            let Some(cached) = self.accounts.get_mut(&address) else { continue };
            if account.is_selfdestructed() {
                cached.remove();
                continue;
            }
            let created = account.is_created();
            if created {
                cached.storage_cleared = true;
                cached.slots.clear();
            } else if account.is_empty() {
                cached.remove();
                continue;
            }
            let may_reference_blob = !self.pending_blobs.is_empty() && PRECOMPILE_ADDRESSES.contains(&address);
            for (slot, value) in account.storage {
                if created || value.is_changed() {
                    let blob_hash = B256::from(value.present_value);
                    if may_reference_blob && let Some(content) = self.pending_blobs.get(&blob_hash) {
                        self.content.insert(blob_hash, content.clone());
                    }
                    // No earlier transaction has written a slot that is not cached.
                    let parent = value.original_value;
                    let cached_slot = cached.slots.entry(slot).or_insert(CachedSlot { parent, value: parent });
                    cached_slot.value = value.present_value;
                }
            }
            let info = account.info;
            if let Some(code) = &info.code
                && !code.is_empty()
                && cached.parent.is_none_or(|parent| parent.code_hash != info.code_hash)
            {
                self.code.entry(info.code_hash).or_insert_with(|| code.clone());
            }
            cached.info = Some(info);
        }
        // Any blob that no slot references was stored by a reverted call and must not be visible to later transactions.
        self.pending_blobs.clear();
    }
}

#[cfg(test)]
mod tests;
