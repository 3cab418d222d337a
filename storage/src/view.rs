//! Defines [`StateView`], which reads the state of one block from the in-memory layers and the database.
use crate::{
    Account, AccountProof, StateChanges, StateReader, StateUpdate, StorageError,
    codec::{
        account::{decode_account, decode_slot},
        key::{KIND_SLOT, KIND_STORAGE_NODE, StateKey, decode_path, decode_slot_key},
    },
    columns::Column,
    content::{self, ContentRef},
    directory::Store,
    history::{self, HistoricalValue},
    maintenance::ContentScrubber,
    overlay::Tip,
    state_cache::StateId,
    trie::{NodeReader, leaves_from, prove},
};
use alloy_consensus::{TrieAccount, constants::KECCAK_EMPTY};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_rlp::Decodable;
use alloy_trie::{EMPTY_ROOT_HASH, Nibbles};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, atomic::Ordering},
};

/// The maximum number of an account's slots that are scanned to find the preimages of hashed keys.
pub const SLOT_PREIMAGES_MAX: usize = 65_536;

/// A storage slot as stored in the trie.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HashedSlot {
    /// The keccak-256 hash of the slot key.
    pub hash: B256,
    /// The slot key, if its preimage was found.
    pub slot: Option<U256>,
    /// The slot value.
    pub value: U256,
}

/// The maximum number of accounts that are scanned to find the preimages of hashed addresses. Scanning more would take
/// over a second.
pub const ACCOUNT_PREIMAGES_MAX: usize = 1_000_000;

/// An account as stored in the trie.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HashedAccount {
    /// The keccak-256 hash of the address.
    pub hash: B256,
    /// The address, if its preimage was found.
    pub address: Option<Address>,
    /// The account.
    pub account: Account,
}

/// A read-only view of the state after one block.
///
/// The view stays valid during later commits. Once its block leaves the history window, reads return
/// [`StorageError::Pruned`]. It must not be used after [`crate::Storage::unwind`] has removed its block.
#[derive(Clone)]
pub struct StateView {
    store: Arc<Store>,
    tip: Arc<Tip>,
    number: u64,
    state_root: B256,
}

impl fmt::Debug for StateView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateView").field("number", &self.number).field("state_root", &self.state_root).finish()
    }
}

impl StateView {
    pub(crate) const fn new(store: Arc<Store>, tip: Arc<Tip>, number: u64, state_root: B256) -> Self {
        Self { store, tip, number, state_root }
    }

    /// Returns the block number.
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// Returns the state root.
    pub const fn state_root(&self) -> B256 {
        self.state_root
    }

    /// Returns the Merkle proofs of an account and some of its slots (EIP-1186).
    ///
    /// # Errors
    /// Returns [`StorageError::Pruned`] if the block has left the history window, or another error if a record is
    /// unreadable or corrupt.
    pub fn proof(&self, address: &Address, slots: &[U256]) -> Result<AccountProof, StorageError> {
        let owner = keccak256(address);
        let account = self.account(address)?;
        let nodes = prove(self, None, self.state_root, owner)?;
        let storage_root = account.map_or(EMPTY_ROOT_HASH, |account| account.storage_root);
        let slots = slots
            .iter()
            .map(|slot| {
                let key = keccak256(B256::from(*slot));
                let value = self.storage(address, slot)?;
                let nodes = match storage_root {
                    EMPTY_ROOT_HASH => Vec::new(),
                    root => prove(self, Some(&owner), root, key)?,
                };
                Ok((*slot, value, nodes))
            })
            .collect::<Result<_, StorageError>>()?;
        Ok(AccountProof { address: *address, account, nodes, slots })
    }

    /// Returns up to `count` nonzero slots, ordered by hashed key and starting at `first`.
    ///
    /// The slot keys are included if the account has at most [`SLOT_PREIMAGES_MAX`] slots.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::proof`].
    pub fn slots_from(&self, address: &Address, first: B256, count: usize) -> Result<Vec<HashedSlot>, StorageError> {
        let Some(account) = self.account(address)? else { return Ok(Vec::new()) };
        let leaves = leaves_from(self, Some(&keccak256(address)), account.storage_root, first, count)?;
        let mut preimages = BTreeMap::new();
        self.store.database.for_each(Column::Slots, address.as_slice(), |key, _| {
            let slot = decode_slot_key(key)?.1;
            preimages.insert(keccak256(B256::from(slot)), slot);
            Ok(preimages.len() <= SLOT_PREIMAGES_MAX)
        })?;
        for diff in self.tip.layers_to(self.number).filter_map(|layer| layer.storage(address)) {
            preimages.extend(diff.slots.iter().map(|(slot, ..)| (keccak256(B256::from(*slot)), *slot)));
        }
        let slot = |(hash, value): (B256, Vec<u8>)| {
            let value = U256::decode(&mut &value[..])
                .map_err(|error| StorageError::Corrupt { column: "storage_trie", reason: error.to_string() })?;
            Ok(HashedSlot { hash, slot: preimages.get(&hash).copied(), value })
        };
        leaves.into_iter().map(slot).collect()
    }

    /// Returns up to `count` accounts, ordered by hashed address and starting at `first`.
    ///
    /// An address is included if the chain has at most [`ACCOUNT_PREIMAGES_MAX`] accounts and the account has not been
    /// deleted since.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::proof`].
    pub fn accounts_from(&self, first: B256, count: usize) -> Result<Vec<HashedAccount>, StorageError> {
        let corrupt = |reason: String| StorageError::Corrupt { column: "account_trie", reason };
        let leaves = leaves_from(self, None, self.state_root, first, count)?;
        let mut addresses: BTreeMap<B256, Option<Address>> = leaves.iter().map(|(hash, _)| (*hash, None)).collect();
        let mut record_preimage = |address: Address| {
            if let Some(preimage) = addresses.get_mut(&keccak256(address)) {
                *preimage = Some(address);
            }
        };
        let mut seen = 0_usize;
        self.store.database.for_each(Column::Accounts, &[], |key, _| {
            record_preimage(Address::try_from(key).map_err(|error| corrupt(error.to_string()))?);
            seen = seen.saturating_add(1);
            Ok(seen < ACCOUNT_PREIMAGES_MAX)
        })?;
        self.tip
            .layers_to(self.number)
            .flat_map(StateUpdate::accounts)
            .for_each(|(address, _)| record_preimage(*address));
        let account = |(hash, value): (B256, Vec<u8>)| {
            let leaf = TrieAccount::decode(&mut &value[..]).map_err(|error| corrupt(error.to_string()))?;
            let TrieAccount { nonce, balance, storage_root, code_hash } = leaf;
            let account = Account { nonce, balance, code_hash, storage_root };
            Ok(HashedAccount { hash, address: addresses.get(&hash).copied().flatten(), account })
        };
        leaves.into_iter().map(account).collect()
    }

    /// Returns the blob or code with this keccak-256 hash, or `None` if this node does not have it.
    ///
    /// # Errors
    /// Returns an error if the database cannot be read.
    pub fn find_content(&self, hash: &B256) -> Result<Option<Bytes>, StorageError> {
        if let Some(found) = self.find_blob(hash)?.or_else(|| self.tip.code(hash).cloned()) {
            return Ok(Some(found));
        }
        let code = self.store.database.get(Column::Code, hash.as_slice())?;
        Ok(code.map(|code| Bytes::copy_from_slice(&code)))
    }

    /// Returns the blob with this hash. Execution reads through this, so it must not matter whether a block is in memory.
    fn find_blob(&self, hash: &B256) -> Result<Option<Bytes>, StorageError> {
        match self.tip.content(hash) {
            Some(content) => Ok(Some(content.clone())),
            None => content::find(&self.store.database, hash),
        }
    }

    /// Returns whether the blob reference exists after this block.
    pub(crate) fn references_content(&self, reference: &ContentRef) -> Result<bool, StorageError> {
        match self.tip.references_content(self.number, reference) {
            Some(exists) => Ok(exists),
            None => Ok(self.read(reference.state_key(), |_| Ok(()))?.is_some()),
        }
    }

    /// Returns all nonzero slots of an account, with their values.
    pub(crate) fn slots_of(&self, address: &Address) -> Result<Vec<(U256, U256)>, StorageError> {
        let mut candidates = BTreeSet::new();
        self.store.database.for_each(Column::Slots, address.as_slice(), |key, _| {
            candidates.insert(decode_slot_key(key)?.1);
            Ok(true)
        })?;
        if self.may_be_past() {
            let prefix = [&[KIND_SLOT], address.as_slice()].concat();
            history::keys_changed_since(&self.store.database, &prefix, self.number, |key| {
                candidates.insert(decode_slot_key(&key[1..])?.1);
                Ok(())
            })?;
        }
        for diff in self.tip.layers_to(self.number).filter_map(|layer| layer.storage(address)) {
            candidates.extend(diff.slots.iter().map(|(slot, ..)| *slot));
        }
        let mut slots = Vec::with_capacity(candidates.len());
        for slot in candidates {
            let value = self.storage(address, &slot)?;
            if !value.is_zero() {
                slots.push((slot, value));
            }
        }
        Ok(slots)
    }

    /// Returns all nodes of the storage trie with this hashed address.
    pub(crate) fn nodes_of(&self, owner: &B256) -> Result<Vec<(Nibbles, Bytes)>, StorageError> {
        let mut candidates = BTreeSet::new();
        let mut add = |path: &[u8]| -> Result<(), StorageError> {
            candidates.insert(decode_path("storage_trie", path)?);
            Ok(())
        };
        self.store.database.for_each(Column::StorageTrie, owner.as_slice(), |key, _| {
            add(&key[B256::len_bytes()..])?;
            Ok(true)
        })?;
        if self.may_be_past() {
            let prefix = [&[KIND_STORAGE_NODE], owner.as_slice()].concat();
            history::keys_changed_since(&self.store.database, &prefix, self.number, |key| {
                key.get(prefix.len()..).map_or(Ok(()), &mut add)
            })?;
        }
        for diff in self.tip.layers_to(self.number).filter_map(|layer| layer.storage_of_owner(owner)) {
            candidates.extend(diff.nodes.iter().map(|node| node.path));
        }
        let mut nodes = Vec::with_capacity(candidates.len());
        for path in candidates {
            if let Some(node) = self.node(Some(owner), &path)? {
                nodes.push((path, node));
            }
        }
        Ok(nodes)
    }

    /// Reads the database record of `key` as of this block.
    fn read<T>(
        &self,
        key: StateKey<'_>,
        decode: impl Fn(&[u8]) -> Result<T, StorageError>,
    ) -> Result<Option<T>, StorageError> {
        let key_bytes = key.with_kind();
        let database = &self.store.database;
        loop {
            let unwinds = self.store.unwinds.load(Ordering::SeqCst);
            // The current record must be read before the history; see the `history` module.
            let current = database.get(key.column(), &key_bytes[1..])?;
            let past = if self.may_be_past() {
                history::value_as_of(database, &key_bytes, self.number)?
            } else {
                HistoricalValue::default()
            };
            if unwinds % 2 == 1 || unwinds != self.store.unwinds.load(Ordering::SeqCst) {
                std::thread::yield_now();
                continue;
            }
            self.store.check_state_retained(self.number)?;
            return past.resolve(current.as_deref())?.as_deref().map(&decode).transpose();
        }
    }

    const fn id(&self) -> StateId {
        StateId { number: self.number, root: self.state_root }
    }

    /// Returns whether the database holds, or is about to hold, the state of a later block.
    fn may_be_past(&self) -> bool {
        self.store.writing_to.load(Ordering::SeqCst) > self.number
    }

    /// Computes the new roots, trie nodes and reverse diffs for a child block's changes, without writing anything.
    ///
    /// Only the changed accounts and slots, and the trie nodes on their paths, are read. Storage tries are updated in
    /// parallel, followed by the account trie.
    ///
    /// # Errors
    /// Returns an error if a record cannot be read or a referenced trie node is missing.
    pub fn update(&self, changes: &StateChanges) -> Result<StateUpdate, StorageError> {
        StateUpdate::compute(self, changes)
    }
}

impl StateReader for StateView {
    fn account(&self, address: &Address) -> Result<Option<Account>, StorageError> {
        self.store.values.accounts.get(self.id(), *address, || match self.tip.account(self.number, address) {
            Some(diff) => Ok(diff.after),
            None => self.read(StateKey::Account(address), decode_account),
        })
    }

    fn storage(&self, address: &Address, slot: &U256) -> Result<U256, StorageError> {
        crate::read_counts::count_slot();
        self.store.values.slots.get(self.id(), (*address, *slot), || match self.tip.slot(self.number, address, slot) {
            Some(value) => Ok(value),
            None => Ok(self.read(StateKey::Slot(address, slot), decode_slot)?.unwrap_or_default()),
        })
    }

    fn code(&self, code_hash: &B256) -> Result<Bytes, StorageError> {
        if *code_hash == KECCAK_EMPTY {
            return Ok(Bytes::new());
        }
        match self.tip.code(code_hash) {
            Some(code) => Ok(code.clone()),
            None => self.store.code(code_hash),
        }
    }

    fn content(&self, hash: &B256) -> Result<Bytes, StorageError> {
        if let Some(content) = self.find_blob(hash)? {
            return Ok(content);
        }
        // The block may have left the history window, and its blobs may have been pruned with it.
        self.store.check_state_retained(self.number)?;
        // The blob was lost since the last scrub, so the next startup must check all blobs.
        ContentScrubber::new(&self.store).record_missing(hash)?;
        Err(StorageError::MissingContent { hash: *hash, number: self.number })
    }

    fn content_with_overrides(&self, hash: &B256) -> Result<Bytes, StorageError> {
        self.find_blob(hash)?.ok_or(StorageError::MissingContent { hash: *hash, number: self.number })
    }

    fn block_hash(&self, number: u64) -> Result<Option<B256>, StorageError> {
        if let Some((_, hash)) = self.tip.staged.iter().find(|(staged, _)| *staged == number) {
            return Ok(Some(*hash));
        }
        if number > self.number { Ok(None) } else { self.store.block_hash(number) }
    }
}

impl NodeReader for StateView {
    fn node(&self, owner: Option<&B256>, path: &Nibbles) -> Result<Option<Bytes>, StorageError> {
        match self.tip.node(self.number, owner, path) {
            Some(change) => Ok(change.after.clone()),
            None => self.read(StateKey::Node(owner, path), |bytes| Ok(Bytes::copy_from_slice(bytes))),
        }
    }

    fn cached(&self, owner: Option<&B256>, path: &Nibbles, hash: &B256) -> Option<Bytes> {
        self.store.nodes.get(owner, path, hash)
    }

    fn offer_to_cache(&self, owner: Option<&B256>, path: &Nibbles, hash: &B256, rlp: &Bytes) {
        // Historical nodes must not evict the nodes that the next block needs.
        if self.number >= self.store.tip.read().state_number {
            self.store.nodes.insert(owner, path, *hash, rlp.clone());
        }
    }
}
