//! Defines [`StateUpdate`], the effect of one block on the flat state and the tries.
use crate::{
    Account, AccountChange, StateChanges, StateReader, StateView, StorageError,
    codec::account::{account_leaf, slot_leaf},
    content::ContentDiff,
    trie::{LeafChange, NoNodes, NodeChange, update_leaves, update_trie},
};
use alloy_primitives::{
    Address, B256, Bytes, U256, keccak256, keccak256_uncached,
    map::{AddressMap, B256Map},
};
use alloy_trie::{EMPTY_ROOT_HASH, Nibbles};
use rayon::prelude::*;
use std::{collections::BTreeMap, mem::size_of_val};

/// The minimum number of accounts per thread pool task. Smaller tasks cost more to dispatch than to run.
const ACCOUNTS_PER_TASK_MIN: usize = 128;

/// The effect of one block on the flat state and the tries, including the previous values.
///
/// [`StateView::update`] computes it from [`StateChanges`]. It serves as an in-memory layer until it is written.
#[derive(Debug, Default)]
pub struct StateUpdate {
    /// The block number.
    pub number: u64,
    /// The state root before the block.
    pub parent_root: B256,
    /// The state root after the block.
    pub state_root: B256,
    /// The changed accounts, ordered by address.
    pub(crate) accounts: Vec<AccountDiff>,
    /// The changed storage, ordered by address.
    pub(crate) storages: Vec<StorageDiff>,
    /// The changed account trie nodes, ordered by path.
    pub(crate) account_nodes: Vec<NodeChange>,
    /// The new contract code, by hash.
    pub(crate) code: BTreeMap<B256, Bytes>,
    /// The new blobs and changed blob references.
    pub(crate) content: ContentDiff,
    /// The index into `storages` for each hashed address.
    owners: B256Map<usize>,
    /// The index into `accounts` for each address. The first read of an account searches every layer.
    addresses: AddressMap<usize>,
    /// The result of [`Self::count_bytes`].
    bytes: usize,
}

/// An account before and after a block.
#[derive(Debug)]
pub(crate) struct AccountDiff {
    pub(crate) address: Address,
    pub(crate) before: Option<Account>,
    pub(crate) after: Option<Account>,
}

/// An account's slots and storage trie before and after a block.
#[derive(Debug)]
pub(crate) struct StorageDiff {
    pub(crate) address: Address,
    /// The hashed address.
    pub(crate) owner: B256,
    /// The key, previous value and new value of each changed slot, ordered by key. A wipe lists every previous slot.
    pub(crate) slots: Vec<(U256, U256, U256)>,
    /// The changed nodes, ordered by path. A wipe lists every previous node.
    pub(crate) nodes: Vec<NodeChange>,
}

impl StateUpdate {
    /// Implements [`StateView::update`].
    pub(crate) fn compute(view: &StateView, changes: &StateChanges) -> Result<Self, StorageError> {
        let changed: Vec<_> = changes.accounts.iter().collect();
        let diffs: Vec<_> = changed
            .into_par_iter()
            .with_min_len(ACCOUNTS_PER_TASK_MIN)
            .map(|(address, change)| diff_account(view, address, change))
            .collect::<Result<_, _>>()?;

        let mut accounts = Vec::with_capacity(diffs.len());
        let mut storages = Vec::new();
        let mut leaves = Vec::with_capacity(diffs.len());
        let mut owners = B256Map::default();
        for (owner, account, storage) in diffs {
            if account.before != account.after {
                let [before, after] = [&account.before, &account.after].map(|state| state.as_ref().map(account_leaf));
                leaves.push(LeafChange { key: owner, before, after });
                accounts.push(account);
            }
            if let Some(storage) = storage {
                owners.insert(owner, storages.len());
                storages.push(storage);
            }
        }
        leaves.sort_unstable_by_key(|leaf| leaf.key);

        let parent_root = view.state_root();
        let (state_root, account_nodes) = update_leaves(view, None, parent_root, &leaves)?;
        let account_nodes = account_nodes.into_changes();
        let number = view.number().saturating_add(1);
        let code = changes.code.clone();
        let content = ContentDiff::new(view, changes, &storages)?;
        let addresses = accounts.iter().enumerate().map(|(index, diff)| (diff.address, index)).collect();
        let mut update = Self {
            number,
            parent_root,
            state_root,
            accounts,
            storages,
            account_nodes,
            code,
            content,
            owners,
            addresses,
            bytes: 0,
        };
        update.bytes = update.count_bytes();
        Ok(update)
    }

    /// Returns the changed accounts in address order, each with its new value or `None` if it was deleted.
    pub fn accounts(&self) -> impl ExactSizeIterator<Item = (&Address, Option<&Account>)> {
        self.accounts.iter().map(|diff| (&diff.address, diff.after.as_ref()))
    }

    /// Returns the block's change to an account, if any.
    pub(crate) fn account(&self, address: &Address) -> Option<&AccountDiff> {
        self.accounts.get(*self.addresses.get(address)?)
    }

    /// Returns the new value of a slot, or `None` if the block did not change it.
    pub(crate) fn slot(&self, address: &Address, slot: &U256) -> Option<U256> {
        let diff = self.storage(address)?;
        let index = diff.slots.binary_search_by(|(key, ..)| key.cmp(slot)).ok()?;
        diff.slots.get(index).map(|(_, _, after)| *after)
    }

    /// Returns the block's change to a trie node, if any.
    pub(crate) fn node(&self, owner: Option<&B256>, path: &Nibbles) -> Option<&NodeChange> {
        let nodes = match owner {
            None => &self.account_nodes,
            Some(owner) => &self.storages.get(*self.owners.get(owner)?)?.nodes,
        };
        let index = nodes.binary_search_by(|diff| diff.path.cmp(path)).ok()?;
        nodes.get(index)
    }

    /// Returns the block's changes to an account's storage.
    pub(crate) fn storage(&self, address: &Address) -> Option<&StorageDiff> {
        let index = self.storages.binary_search_by(|diff| diff.address.cmp(address)).ok()?;
        self.storages.get(index)
    }

    /// Returns the block's changes to the storage of the account with this hashed address.
    pub(crate) fn storage_of_owner(&self, owner: &B256) -> Option<&StorageDiff> {
        self.storages.get(*self.owners.get(owner)?)
    }

    /// Returns the approximate memory usage, in bytes.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    fn count_bytes(&self) -> usize {
        fn nodes_bytes(nodes: &[NodeChange]) -> usize {
            let content = nodes.iter().flat_map(|node| [&node.before, &node.after]).flatten();
            size_of_val(nodes).saturating_add(content.map(|node| node.len()).sum())
        }
        let storages = self.storages.iter().map(|diff| {
            size_of_val(diff).saturating_add(size_of_val(&diff.slots[..])).saturating_add(nodes_bytes(&diff.nodes))
        });
        [
            size_of_val(self),
            size_of_val(&self.accounts[..]),
            self.addresses.capacity().saturating_mul(size_of::<(Address, usize)>()),
            storages.sum(),
            nodes_bytes(&self.account_nodes),
            self.code.values().map(|code| code.len()).sum(),
            size_of_val(&self.content.refs[..]),
            self.content.content.values().map(|content| content.len()).sum(),
        ]
        .iter()
        .sum()
    }
}

type AccountAndStorage = (B256, AccountDiff, Option<StorageDiff>);

fn diff_account(
    view: &StateView,
    address: &Address,
    change: &AccountChange,
) -> Result<AccountAndStorage, StorageError> {
    // A miss in the global cache of hashes costs more than a hit saves, and every new account would be one.
    let owner = keccak256_uncached(address);
    let before = view.account(address)?;
    let root_before = before.map_or(EMPTY_ROOT_HASH, |account| account.storage_root);
    let (root_after, storage) = diff_storage(view, address, &owner, root_before, change)?;
    let after = change.after.map(|state| Account {
        nonce: state.nonce,
        balance: state.balance,
        code_hash: state.code_hash,
        storage_root: root_after,
    });
    Ok((owner, AccountDiff { address: *address, before, after }, storage))
}

fn diff_storage(
    view: &StateView,
    address: &Address,
    owner: &B256,
    root_before: B256,
    change: &AccountChange,
) -> Result<(B256, Option<StorageDiff>), StorageError> {
    let wiped = change.wiped || change.after.is_none();
    let (root_after, slots, nodes) = if wiped && root_before != EMPTY_ROOT_HASH {
        wipe_storage(view, address, owner, change)?
    } else if change.storage.is_empty() || change.after.is_none() {
        return Ok((root_before, None));
    } else {
        let mut slots = Vec::with_capacity(change.storage.len());
        for (slot, after) in &change.storage {
            let before = view.storage(address, slot)?;
            if before != *after {
                slots.push((*slot, before, *after));
            }
        }
        let leaf = |(slot, before, after): &(U256, U256, U256)| {
            let [before, after] = [before, after].map(|value| (!value.is_zero()).then(|| slot_leaf(value)));
            LeafChange { key: keccak256(B256::from(*slot)), before, after }
        };
        let mut leaves: Vec<_> = slots.iter().map(leaf).collect();
        leaves.sort_unstable_by_key(|leaf| leaf.key);
        let (root_after, nodes) = update_leaves(view, Some(owner), root_before, &leaves)?;
        (root_after, slots, nodes.into_changes())
    };
    let unchanged = slots.is_empty() && nodes.is_empty();
    let diff = StorageDiff { address: *address, owner: *owner, slots, nodes };
    Ok((root_after, if unchanged { None } else { Some(diff) }))
}

type StorageParts = (B256, Vec<(U256, U256, U256)>, Vec<NodeChange>);

/// Deletes all of an account's slots and nodes, then builds its new storage from scratch.
fn wipe_storage(
    view: &StateView,
    address: &Address,
    owner: &B256,
    change: &AccountChange,
) -> Result<StorageParts, StorageError> {
    let mut slots: BTreeMap<U256, (U256, U256)> = BTreeMap::new();
    for (slot, before) in view.slots_of(address)? {
        slots.insert(slot, (before, U256::ZERO));
    }
    let written = change.after.iter().flat_map(|_| &change.storage).filter(|(_, after)| !after.is_zero());
    for (slot, after) in written.clone() {
        slots.entry(*slot).or_default().1 = *after;
    }

    let (root_after, new_nodes) = update_trie(&NoNodes, Some(owner), EMPTY_ROOT_HASH, &storage_leaves(written))?;
    let mut nodes: BTreeMap<Nibbles, NodeChange> =
        new_nodes.into_changes().into_iter().map(|change| (change.path, change)).collect();
    for (path, before) in view.nodes_of(owner)? {
        nodes.entry(path).or_insert_with(|| NodeChange::at(path)).before = Some(before);
    }

    let slots = slots.into_iter().filter(|(_, (before, after))| before != after);
    let slots = slots.map(|(slot, (before, after))| (slot, before, after)).collect();
    let nodes = nodes.into_values().filter(|change| change.before != change.after).collect();
    Ok((root_after, slots, nodes))
}

/// Converts nonzero slots to trie leaves, sorted by hashed key.
fn storage_leaves<'a>(slots: impl Iterator<Item = (&'a U256, &'a U256)>) -> Vec<(B256, Option<Vec<u8>>)> {
    let mut leaves: Vec<_> =
        slots.map(|(slot, value)| (keccak256(B256::from(*slot)), Some(slot_leaf(value)))).collect();
    leaves.sort_unstable_by_key(|(key, _)| *key);
    leaves
}
