//! Turns the updates of consecutive blocks into one batch with their [history](crate::history) and the final records.
//!
//! Each update lists its changes in order. Merging those lists brings the versions of a key together, so only the last
//! version is encoded as the current record, and the writes come out in the order in which the database needs them.
use crate::{
    StateUpdate, StorageError,
    batch::DatabaseBatch,
    codec::{
        account::{encode_account, encode_slot},
        key::{StateKey, block_key},
        meta, patch,
    },
    columns::Column,
    content::{ContentRef, REFERENCE},
    trie::NodeChange,
    update::{AccountDiff, StorageDiff},
};
use alloy_primitives::{B256, U256};
use std::{borrow::Cow, sync::Arc};

/// One in this many versions of a trie node is stored in full, which limits the patches that a lookup reads. The
/// node's hash decides, because a rule on block numbers could always miss a node that changes periodically.
const VERSIONS_PER_FULL_NODE: u8 = 16;
/// The room that is reserved for a key. The history key of a slot has 61 bytes.
const KEY_BYTES: usize = 64;
/// The room that is reserved for a value, which exceeds the average. Unused room is never touched, so it costs nothing.
const VALUE_BYTES: usize = 256;

/// Adds the state updates of consecutive blocks to `batch`: each block's history, the final value of each key, and the
/// `state` marker.
pub(crate) fn write_group(batch: &mut DatabaseBatch, group: &[Arc<StateUpdate>]) -> Result<(), StorageError> {
    let counts = Vec::from_iter(group.iter().map(|update| count_changes(update)));
    batch.reserve(Column::History, counts.iter().sum(), KEY_BYTES, VALUE_BYTES);
    let indexes = counts.iter().map(|count| Vec::with_capacity(count.saturating_mul(KEY_BYTES))).collect();
    let mut writer = GroupWriter { batch, group, indexes, key: Vec::new() };
    writer.write_changes()?;

    let GroupWriter { batch, indexes, .. } = writer;
    batch.reserve(Column::HistoryIndex, 1, KEY_BYTES, indexes.iter().map(Vec::len).sum());
    for (update, index) in group.iter().zip(indexes) {
        if !index.is_empty() {
            batch.put(Column::HistoryIndex, &block_key(update.number), &index)?;
        }
        for (hash, code) in &update.code {
            batch.put(Column::Code, hash.as_slice(), code)?;
        }
        for (hash, content) in &update.content.content {
            batch.put(Column::Content, hash.as_slice(), content)?;
        }
        batch.put(Column::Meta, meta::STATE, &block_key(update.number))?;
    }
    Ok(())
}

fn count_changes(update: &StateUpdate) -> usize {
    let in_storage = update.storages.iter().flat_map(|diff| [diff.slots.len(), diff.nodes.len()]);
    in_storage.chain([update.accounts.len(), update.account_nodes.len(), update.content.refs.len()]).sum()
}

/// A change of one block, with the key by which it is merged with those of the other blocks.
struct Version<'a, K, C> {
    key: K,
    /// The position of the block in its group.
    block: usize,
    change: &'a C,
}

/// Merges the lists of several blocks, each with its position. The versions of a key stay in block order.
fn merge<'a, K: Ord + Copy, C>(
    lists: impl Iterator<Item = (usize, &'a [C])> + Clone,
    key: impl Fn(&C) -> K,
) -> Vec<Version<'a, K, C>> {
    let mut versions = Vec::with_capacity(lists.clone().map(|(_, list)| list.len()).sum());
    for (block, list) in lists {
        versions.extend(list.iter().map(|change| Version { key: key(change), block, change }));
    }
    // The stable sort only has to merge the runs that are already sorted.
    versions.sort_by_key(|version| version.key);
    versions
}

struct GroupWriter<'a> {
    batch: &'a mut DatabaseBatch,
    group: &'a [Arc<StateUpdate>],
    /// The `history_index` record of each block.
    indexes: Vec<Vec<u8>>,
    /// The buffer for the key that is being written.
    key: Vec<u8>,
}

impl GroupWriter<'_> {
    /// Writes all changes, in the order of their kinds.
    fn write_changes(&mut self) -> Result<(), StorageError> {
        let group = self.group;
        let blocks = || group.iter().enumerate();

        let accounts =
            merge(blocks().map(|(block, update)| (block, &update.accounts[..])), |diff: &AccountDiff| diff.address);
        self.write(&accounts, |version| StateKey::Account(&version.key))?;

        let mut storages =
            merge(blocks().map(|(block, update)| (block, &update.storages[..])), |diff: &StorageDiff| diff.address);
        for diffs in storages.chunk_by(|one, other| one.key == other.key) {
            let lists = diffs.iter().map(|diff| (diff.block, &diff.change.slots[..]));
            let slots = merge(lists, |slot: &SlotDiff| slot.0);
            self.write(&slots, |version| StateKey::Slot(&diffs[0].key, &version.key))?;
        }

        self.write_nodes(None, blocks().map(|(block, update)| (block, &update.account_nodes[..])))?;
        storages.sort_by_key(|diff| diff.change.owner);
        for diffs in storages.chunk_by(|one, other| one.key == other.key) {
            let lists = diffs.iter().map(|diff| (diff.block, &diff.change.nodes[..]));
            self.write_nodes(Some(&diffs[0].change.owner), lists)?;
        }

        let lists = blocks().map(|(block, update)| (block, &update.content.refs[..]));
        let references = merge(lists, |reference: &ReferenceDiff| reference.0);
        self.write(&references, |version| version.key.state_key())
    }

    fn write_nodes<'c>(
        &mut self,
        owner: Option<&B256>,
        lists: impl Iterator<Item = (usize, &'c [NodeChange])> + Clone,
    ) -> Result<(), StorageError> {
        let mut nodes = merge(lists, |node: &NodeChange| node.path);
        // The key of a node starts with the length of its path.
        nodes.sort_by_key(|version| version.key.len());
        self.write(&nodes, |version| StateKey::Node(owner, &version.key))
    }

    /// Writes the history entry of each version, and the record of the last version of each key.
    fn write<'v, 'c, K: Eq, C: RecordChange>(
        &mut self,
        versions: &'v [Version<'c, K, C>],
        state_key: impl Fn(&'v Version<'c, K, C>) -> StateKey<'v>,
    ) -> Result<(), StorageError> {
        let Some(column) = versions.first().map(|version| state_key(version).column()) else { return Ok(()) };
        self.batch.reserve(column, versions.len(), KEY_BYTES, VALUE_BYTES);

        for of_key in versions.chunk_by(|one, other| one.key == other.key) {
            let Some(last) = of_key.last() else { continue };
            self.key.clear();
            state_key(last).push_with_kind(&mut self.key);
            self.batch.set(column, &self.key[1..], last.change.record().as_deref())?;

            let key_length = self.key.len();
            for version in of_key {
                self.indexes[version.block].extend_from_slice(&self.key);
                self.key.extend_from_slice(&block_key(self.group[version.block].number));
                self.batch.put(Column::History, &self.key, &version.change.history_entry().unwrap_or_default())?;
                self.key.truncate(key_length);
            }
        }
        Ok(())
    }
}

/// The change of one record by one block.
trait RecordChange {
    /// Returns the record before the block or a patch that restores it, or `None` if there was no record.
    fn history_entry(&self) -> Option<Cow<'_, [u8]>>;

    /// Returns the record after the block, or `None` if the block deleted it.
    fn record(&self) -> Option<Cow<'_, [u8]>>;
}

impl RecordChange for AccountDiff {
    fn history_entry(&self) -> Option<Cow<'_, [u8]>> {
        self.before.as_ref().map(encode_account).map(Cow::Owned)
    }

    fn record(&self) -> Option<Cow<'_, [u8]>> {
        self.after.as_ref().map(encode_account).map(Cow::Owned)
    }
}

/// A slot with its previous value and its new value.
type SlotDiff = (U256, U256, U256);

impl RecordChange for SlotDiff {
    fn history_entry(&self) -> Option<Cow<'_, [u8]>> {
        let (_, before, _) = self;
        (!before.is_zero()).then(|| Cow::Owned(encode_slot(before)))
    }

    fn record(&self) -> Option<Cow<'_, [u8]>> {
        let (_, _, after) = self;
        (!after.is_zero()).then(|| Cow::Owned(encode_slot(after)))
    }
}

impl RecordChange for NodeChange {
    fn history_entry(&self) -> Option<Cow<'_, [u8]>> {
        let before: &[u8] = self.before.as_ref()?;
        if let (Some(after), Some(hash)) = (&self.after, self.hash)
            && !hash[0].is_multiple_of(VERSIONS_PER_FULL_NODE)
            && let Some(patch) = patch::encode(before, after)
        {
            return Some(Cow::Owned(patch));
        }
        Some(Cow::Borrowed(before))
    }

    fn record(&self) -> Option<Cow<'_, [u8]>> {
        self.after.as_ref().map(|rlp| Cow::Borrowed(&rlp[..]))
    }
}

/// A reference to a blob, and whether the block created or removed it.
type ReferenceDiff = (ContentRef, bool);

impl RecordChange for ReferenceDiff {
    fn history_entry(&self) -> Option<Cow<'_, [u8]>> {
        let (_, exists) = *self;
        (!exists).then_some(Cow::Borrowed(REFERENCE))
    }

    fn record(&self) -> Option<Cow<'_, [u8]>> {
        let (_, exists) = *self;
        exists.then_some(Cow::Borrowed(REFERENCE))
    }
}
