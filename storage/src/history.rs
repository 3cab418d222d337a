//! State history, stored as reverse diffs: the value of each key before each block that changed it.
//!
//! ```text
//! history        key ++ be8 block -> the record before that block; empty if it did not exist
//! history_index  be8 block        -> the concatenated keys that the block changed
//! ```
//!
//! A key is a [`StateKey`](crate::codec::key::StateKey) with its kind byte. The kind and the path length determine its
//! length.
//!
//! The value as of block N is the first history entry (key, block > N), or the current record if there is no such
//! entry. A reader that reads the current record *first* needs no database snapshot: if a later block is written in
//! between, the reader finds that block's history entry.
//!
//! The entry of a trie node is usually a [patch](crate::codec::patch) against the node's next version. The reader then
//! continues to the first entry that is a full node, or else takes the current record, and applies the patches from the
//! newest to the oldest. An outdated current record gives the same result, because the oldest patch of each byte wins.
use crate::{
    StorageError,
    backend::{Database, ReadPattern},
    batch::DatabaseBatch,
    codec::{
        key::{KIND_ACCOUNT, KIND_ACCOUNT_NODE, KIND_CONTENT_REF, KIND_SLOT, KIND_STORAGE_NODE, block_key},
        meta, patch,
    },
    columns::Column,
    content::{self, FreedContent},
};
use std::{borrow::Cow, collections::BTreeSet};

/// The history entries that determine the value of a key as of some block.
#[derive(Debug, Default)]
pub(crate) struct HistoricalValue {
    /// The leading entries that are patches, oldest first.
    patches: Vec<Vec<u8>>,
    /// The first entry that is not a patch. It is empty if the key had no record.
    full: Option<Vec<u8>>,
}

impl HistoricalValue {
    /// Adds the next entry of `key`, and returns whether later ones are needed too.
    fn push(&mut self, key: &[u8], entry: &[u8]) -> bool {
        let is_patch = matches!(key.first(), Some(&(KIND_ACCOUNT_NODE | KIND_STORAGE_NODE))) && patch::is_patch(entry);
        if is_patch {
            self.patches.push(entry.to_vec());
        } else {
            self.full = Some(entry.to_vec());
        }
        is_patch
    }

    /// Returns the record, given the current one, which must have been read before the entries.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if a patch does not fit the node that follows it.
    pub(crate) fn resolve(self, current: Option<&[u8]>) -> Result<Option<Cow<'_, [u8]>>, StorageError> {
        let mut record = match self.full {
            Some(full) => (!full.is_empty()).then_some(Cow::Owned(full)),
            None => current.map(Cow::Borrowed),
        };
        for patch in self.patches.iter().rev() {
            patch::apply(patch, record.get_or_insert_default().to_mut())?;
        }
        Ok(record)
    }
}

/// Looks up `key`, including its kind byte, as of block `number`.
pub(crate) fn value_as_of(database: &Database, key: &[u8], number: u64) -> Result<HistoricalValue, StorageError> {
    let mut value = HistoricalValue::default();
    let Some(next) = number.checked_add(1) else { return Ok(value) };
    let mut records = database.records(Column::History, key, ReadPattern::Lookup)?;
    records.seek(history_key(key, next));
    while records.item().is_some_and(|(found, entry)| found.starts_with(key) && value.push(key, entry)) {
        records.next();
    }
    records.status().map_err(StorageError::database("read history"))?;
    Ok(value)
}

/// Adds to `batch` the writes that revert the state from block `number` to its parent.
pub(crate) fn revert_block(database: &Database, batch: &mut DatabaseBatch, number: u64) -> Result<(), StorageError> {
    if let Some(index) = database.get(Column::HistoryIndex, &block_key(number))? {
        let mut hashes = BTreeSet::new();
        let mut created = BTreeSet::new();
        let mut restored = BTreeSet::new();
        for_each_key(&index, |key| {
            let history_key = history_key(key, number);
            let Some(before) = database.get(Column::History, &history_key)? else {
                let reason = format!("an entry listed in the history index of block {number} is missing");
                return Err(StorageError::Corrupt { column: Column::History.name(), reason });
            };
            let column = column_of(key)?;
            let mut value = HistoricalValue::default();
            let current = if value.push(key, &before) { database.get(column, &key[1..])? } else { None };
            let record = value.resolve(current.as_deref())?;

            // Reverting a reference that the block created can leave its blob unreferenced.
            match content::reference_hash(key) {
                Some(hash) if record.is_none() => {
                    hashes.insert(hash);
                    created.insert(key[1..].to_vec());
                }
                Some(hash) => {
                    restored.insert(hash);
                }
                None => {}
            }
            batch.set(column, &key[1..], record.as_deref())?;
            batch.delete(Column::History, &history_key)
        })?;
        batch.delete(Column::HistoryIndex, &block_key(number))?;

        // This batch restores the references that the block removed, but the database does not show them yet.
        hashes.retain(|hash| !restored.contains(hash));
        content::free_after_revert(database, batch, &hashes, number, &created)?;
    }
    batch.put(Column::Meta, meta::STATE, &block_key(number.saturating_sub(1)))
}

/// The result of one call to [`prune`].
pub(crate) struct PruneProgress {
    /// The block at which pruning resumes.
    pub(crate) next: u64,
    /// The blobs that were deleted because no state references them any more.
    pub(crate) freed: FreedContent,
}

/// Adds to `batch` the deletion of the history of up to `blocks_max` blocks in `from..=last`, and of the blobs that
/// only that history references. New blobs must be added to the batch after this call.
pub(crate) fn prune(
    database: &Database,
    batch: &mut DatabaseBatch,
    from: u64,
    last: u64,
    blocks_max: usize,
) -> Result<PruneProgress, StorageError> {
    let mut pruned = 0usize;
    let mut freed = FreedContent::default();
    let mut records = database.records(Column::HistoryIndex, &[], ReadPattern::Scan)?;
    records.seek(block_key(from));
    while let Some((key, index)) = records.item() {
        let number = meta::decode_u64(key)?;
        if number > last {
            break;
        }
        if pruned == blocks_max {
            return Ok(PruneProgress { next: number, freed });
        }
        let mut hashes = BTreeSet::new();
        for_each_key(index, |key| {
            hashes.extend(content::reference_hash(key));
            batch.delete(Column::History, &history_key(key, number))
        })?;
        freed.add(content::free_after_pruning(database, batch, &hashes, number)?);
        batch.delete(Column::HistoryIndex, key)?;
        pruned = pruned.saturating_add(1);
        records.next();
    }
    records.status().map_err(StorageError::database("read history index"))?;
    Ok(PruneProgress { next: last.saturating_add(1).max(from), freed })
}

/// Calls `each` with the keys, including kind bytes, that start with `prefix` and changed after block `number`.
pub(crate) fn keys_changed_since(
    database: &Database,
    prefix: &[u8],
    number: u64,
    mut each: impl FnMut(&[u8]) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    database.for_each(Column::History, prefix, |key, _| {
        let (key, block) = key.split_at(key.len().saturating_sub(8));
        if meta::decode_u64(block)? > number {
            each(key)?;
        }
        Ok(true)
    })
}

fn history_key(key: &[u8], number: u64) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(key.len().saturating_add(8));
    bytes.extend_from_slice(key);
    bytes.extend_from_slice(&number.to_be_bytes());
    bytes
}

fn column_of(key: &[u8]) -> Result<Column, StorageError> {
    match key.first() {
        Some(&KIND_ACCOUNT) => Ok(Column::Accounts),
        Some(&KIND_SLOT) => Ok(Column::Slots),
        Some(&KIND_ACCOUNT_NODE) => Ok(Column::AccountTrie),
        Some(&KIND_STORAGE_NODE) => Ok(Column::StorageTrie),
        Some(&KIND_CONTENT_REF) => Ok(Column::ContentRefs),
        _ => Err(corrupt_index()),
    }
}

/// Calls `each` with every key in a `history_index` record.
fn for_each_key(mut index: &[u8], mut each: impl FnMut(&[u8]) -> Result<(), StorageError>) -> Result<(), StorageError> {
    while let Some(kind) = index.first() {
        let path_length = |at: usize| {
            let nibbles = index.get(at)?;
            at.checked_add(1)?.checked_add(usize::from(nibbles.div_ceil(2)))
        };
        let length = match *kind {
            KIND_ACCOUNT => Some(1 + 20),
            KIND_SLOT => Some(1 + 20 + 32),
            KIND_ACCOUNT_NODE => path_length(1),
            KIND_STORAGE_NODE => path_length(1 + 32),
            KIND_CONTENT_REF => Some(1 + 32 + 20 + 32),
            _ => None,
        };
        let (key, rest) = length.and_then(|length| index.split_at_checked(length)).ok_or_else(corrupt_index)?;
        each(key)?;
        index = rest;
    }
    Ok(())
}

fn corrupt_index() -> StorageError {
    StorageError::Corrupt { column: Column::HistoryIndex.name(), reason: "truncated key or unknown key kind".into() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::key::StateKey;
    use alloy_primitives::{Address, B256, U256};
    use alloy_trie::Nibbles;

    #[test]
    fn patches_give_the_same_node_from_any_later_version() {
        let mut versions = vec![vec![0xf9; 200]];
        for (offset, byte) in [(10, 1), (100, 2), (10, 3), (30, 4), (199, 5)] {
            versions.push(versions.last().unwrap().clone());
            versions.last_mut().unwrap()[offset] = byte;
        }
        for (wanted, current) in (0..6).flat_map(|current| (0..=current).map(move |wanted| (wanted, current))) {
            let mut value = HistoricalValue::default();
            for pair in versions[wanted..].windows(2) {
                assert!(value.push(&[KIND_ACCOUNT_NODE], &patch::encode(&pair[0], &pair[1]).unwrap()));
            }
            assert_eq!(value.resolve(Some(&versions[current])).unwrap().unwrap(), versions[wanted]);
        }
    }

    #[test]
    fn index_round_trips_and_rejects_truncated_keys() {
        let address = Address::repeat_byte(1);
        let owner = B256::repeat_byte(2);
        let path = Nibbles::from_nibbles([1, 2, 3]);
        let slot = U256::from(4);
        let keys = [
            StateKey::Account(&address),
            StateKey::Slot(&address, &slot),
            StateKey::Node(None, &path),
            StateKey::Node(Some(&owner), &path),
            StateKey::Node(None, &Nibbles::new()),
            StateKey::ContentRef(&crate::content::ContentRef { hash: owner, address, slot }),
        ];
        let index: Vec<u8> = keys.iter().flat_map(|key| key.with_kind()).collect();
        let mut found = Vec::new();
        for_each_key(&index, |key| {
            found.push(key.to_vec());
            Ok(())
        })
        .unwrap();
        assert_eq!(found, keys.map(StateKey::with_kind));
        for (key, bytes) in keys.iter().zip(&found) {
            assert_eq!(column_of(bytes).unwrap(), key.column());
        }
        assert!(for_each_key(&index[..index.len() - 1], |_| Ok(())).is_err());
        assert!(for_each_key(&[9], |_| Ok(())).is_err());
    }
}
