//! The interface to execution: state reads and the resulting state changes.
use crate::StorageError;
use alloy_primitives::{Address, B256, Bytes, U256};
use std::collections::BTreeMap;

/// An account as stored in the state trie.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Account {
    /// The number of transactions sent or contracts created.
    pub nonce: u64,
    /// The balance, in wei.
    pub balance: U256,
    /// The keccak-256 hash of the code, or `KECCAK_EMPTY` if there is no code.
    pub code_hash: B256,
    /// The root of the storage trie, or `EMPTY_ROOT_HASH` if the storage is empty.
    pub storage_root: B256,
}

/// An account as seen by execution. It omits the storage root, which this crate computes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AccountState {
    /// The number of transactions sent or contracts created.
    pub nonce: u64,
    /// The balance, in wei.
    pub balance: U256,
    /// The keccak-256 hash of the code, or `KECCAK_EMPTY` if there is no code.
    pub code_hash: B256,
}

/// Read access to the state at one block. [`crate::StateView`] is the main implementation.
pub trait StateReader: Send + Sync {
    /// Returns the account, or `None` if it does not exist. An existing empty account is `Some`.
    fn account(&self, address: &Address) -> Result<Option<Account>, StorageError>;
    /// Returns the value of a storage slot, which is zero if the slot is unset.
    fn storage(&self, address: &Address, slot: &U256) -> Result<U256, StorageError>;
    /// Returns the code with this hash, or [`StorageError::Corrupt`] if it is missing.
    fn code(&self, code_hash: &B256) -> Result<Bytes, StorageError>;
    /// Returns the blob that a precompile stored under this hash, or [`StorageError::MissingContent`] if it is missing.
    fn content(&self, hash: &B256) -> Result<Bytes, StorageError>;
    /// Like [`Self::content`], for a call with state overrides. An overridden slot can hold any hash, so a missing blob
    /// is not recorded as data loss.
    fn content_with_overrides(&self, hash: &B256) -> Result<Bytes, StorageError> {
        self.content(hash)
    }
    /// Returns the hash of the canonical block with this number.
    fn block_hash(&self, number: u64) -> Result<Option<B256>, StorageError>;
}

impl<T: StateReader + ?Sized> StateReader for &T {
    fn account(&self, address: &Address) -> Result<Option<Account>, StorageError> {
        T::account(self, address)
    }
    fn storage(&self, address: &Address, slot: &U256) -> Result<U256, StorageError> {
        T::storage(self, address, slot)
    }
    fn code(&self, code_hash: &B256) -> Result<Bytes, StorageError> {
        T::code(self, code_hash)
    }
    fn content(&self, hash: &B256) -> Result<Bytes, StorageError> {
        T::content(self, hash)
    }
    fn content_with_overrides(&self, hash: &B256) -> Result<Bytes, StorageError> {
        T::content_with_overrides(self, hash)
    }
    fn block_hash(&self, number: u64) -> Result<Option<B256>, StorageError> {
        T::block_hash(self, number)
    }
}

/// The value of a slot after a block. This crate looks up the previous value itself.
pub type SlotChange = U256;

/// The changes that a block makes to one account.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccountChange {
    /// The account after the block, or `None` if it no longer exists.
    pub after: Option<AccountState>,
    /// Whether all previous storage was cleared by a self-destruct or re-creation. If so, `storage` is complete.
    pub wiped: bool,
    /// The new values of the written slots. Zero deletes a slot.
    pub storage: BTreeMap<U256, SlotChange>,
}

/// The state changes of one block. The maps are ordered so that everything computed from them is deterministic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StateChanges {
    /// The accounts that differ from the parent state.
    pub accounts: BTreeMap<Address, AccountChange>,
    /// The new contract code, by hash.
    pub code: BTreeMap<B256, Bytes>,
    /// The blobs that precompiles stored, by keccak-256 hash.
    ///
    /// A blob is persisted only if the same block writes its hash to a slot of a precompile account. Every slot that
    /// references a blob must be written in a block that also stores the blob.
    pub content: BTreeMap<B256, Bytes>,
}
