//! Content-addressed storage for blobs.
//!
//! A blob is a large value of a precompile. A slot of the precompile's account references it by its keccak-256 hash.
//!
//! ```text
//! content       hash                 -> bytes
//! content_refs  hash, address, slot  -> 1        the slot references the blob
//! history       reverse diffs of content_refs, as for all other state keys
//! ```
//!
//! A block that stores a blob also writes its hash to a slot. A reference is therefore always created together with its
//! blob, and it ends when the slot changes. References are ordinary state keys: they have history, are unwound with
//! their block and are pruned with it.
//!
//! A blob is retained while any state in the history window references it, that is, while a current reference or a
//! history entry exists. It is deleted in the same batch as the last of these. Unreferenced blobs are never written.
//!
//! These columns are not part of the state root, so how a node stores blobs does not affect consensus.
mod references;

pub(crate) use references::ReferenceReader;
pub use references::{ContentCursor, ContentSlots};

use crate::{
    StateChanges, StateView, StorageError,
    backend::{Database, ReadPattern},
    batch::DatabaseBatch,
    codec::key::{KIND_CONTENT_REF, StateKey},
    codec::meta::decode_u64,
    columns::Column,
    update::StorageDiff,
};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use pervade_chainspec::params::PRECOMPILE_ADDRESSES;
use std::collections::{BTreeMap, BTreeSet};

/// A slot value with this many zero bits at either end cannot be a reference, because no such hash has a known preimage.
const PADDING_BITS_MIN: usize = 96;
/// The value of a reference record. It is not empty because the history uses an empty value for an absent record.
pub(crate) const REFERENCE: &[u8] = &[1];

/// A reference from a storage slot to a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ContentRef {
    /// The keccak-256 hash of the blob, which is also the slot's value.
    pub(crate) hash: B256,
    /// The account that owns the slot.
    pub(crate) address: Address,
    /// The storage slot.
    pub(crate) slot: U256,
}

/// A block's changes to blobs and their references.
#[derive(Debug, Default)]
pub(crate) struct ContentDiff {
    /// The changed references in ascending order, each with whether it exists after the block.
    pub(crate) refs: Vec<(ContentRef, bool)>,
    /// The blobs that the new references point to.
    pub(crate) content: BTreeMap<B256, Bytes>,
}

impl ContentDiff {
    /// Computes the diff from the changed precompile slots and the blobs that the block stored.
    pub(crate) fn new(
        view: &StateView,
        changes: &StateChanges,
        storages: &[StorageDiff],
    ) -> Result<Self, StorageError> {
        let mut diff = Self::default();
        for storage in storages.iter().filter(|storage| PRECOMPILE_ADDRESSES.contains(&storage.address)) {
            for (slot, before, after) in &storage.slots {
                let reference_to =
                    |value: &U256| ContentRef { hash: (*value).into(), address: storage.address, slot: *slot };
                let created_ref = reference_to(after);
                if let Some(bytes) = changes.content.get(&created_ref.hash) {
                    diff.content.insert(created_ref.hash, bytes.clone());
                    diff.refs.push((created_ref, true));
                }
                let removed_ref = reference_to(before);
                let is_padded = before.leading_zeros().max(before.trailing_zeros()) >= PADDING_BITS_MIN;
                if !is_padded && view.references_content(&removed_ref)? {
                    diff.refs.push((removed_ref, false));
                }
            }
        }
        diff.refs.sort_unstable();
        Ok(diff)
    }

    /// Returns whether the reference exists after the block, or `None` if the block did not change it.
    pub(crate) fn reference(&self, reference: &ContentRef) -> Option<bool> {
        let index = self.refs.binary_search_by(|(key, _)| key.cmp(reference)).ok()?;
        self.refs.get(index).map(|(_, after)| *after)
    }
}

/// Adds a reference record for the current state to `batch`.
pub(crate) fn put_reference(batch: &mut DatabaseBatch, reference: &ContentRef) -> Result<(), StorageError> {
    let key = reference.state_key();
    batch.put(key.column(), &key.with_kind()[1..], REFERENCE)
}

/// Returns whether the reference record exists in the current state.
pub(crate) fn has_reference(database: &Database, reference: &ContentRef) -> Result<bool, StorageError> {
    let key = reference.state_key();
    Ok(database.get(key.column(), &key.with_kind()[1..])?.is_some())
}

/// The number and size of deleted blobs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FreedContent {
    /// The number of blobs.
    pub records: u64,
    /// Their total size, in bytes.
    pub bytes: u64,
}

impl FreedContent {
    pub(crate) fn add(&mut self, other: Self) {
        self.records = self.records.saturating_add(other.records);
        self.bytes = self.bytes.saturating_add(other.bytes);
    }
}

/// Extracts the blob hash from a state key with its kind byte. Returns `None` if the key is not a reference.
pub(crate) fn reference_hash(key: &[u8]) -> Option<B256> {
    let (kind, rest) = key.split_first()?;
    let hash = rest.first_chunk::<32>()?;
    (*kind == KIND_CONTENT_REF).then(|| B256::from(*hash))
}

/// Adds to `batch` the deletion of each blob in `hashes` that is unreferenced once the history up to block `last` is
/// pruned.
pub(crate) fn free_after_pruning(
    database: &Database,
    batch: &mut DatabaseBatch,
    hashes: &BTreeSet<B256>,
    last: u64,
) -> Result<FreedContent, StorageError> {
    free(database, batch, hashes, |_| true, |block| block > last)
}

/// Adds to `batch` the deletion of each blob in `hashes` that is unreferenced once block `number` is reverted.
/// `created` holds the `content_refs` keys that the block created.
pub(crate) fn free_after_revert(
    database: &Database,
    batch: &mut DatabaseBatch,
    hashes: &BTreeSet<B256>,
    number: u64,
    created: &BTreeSet<Vec<u8>>,
) -> Result<FreedContent, StorageError> {
    free(database, batch, hashes, |key| !created.contains(key), |block| block != number)
}

fn free(
    database: &Database,
    batch: &mut DatabaseBatch,
    hashes: &BTreeSet<B256>,
    keeps_reference: impl Fn(&[u8]) -> bool,
    keeps_history_entry: impl Fn(u64) -> bool,
) -> Result<FreedContent, StorageError> {
    let mut freed = FreedContent::default();
    for hash in hashes {
        if is_referenced(database, hash, &keeps_reference, &keeps_history_entry)? {
            continue;
        }
        if let Some(content) = database.get(Column::Content, hash.as_slice())? {
            freed.add(FreedContent { records: 1, bytes: content.len() as u64 });
            batch.delete(Column::Content, hash.as_slice())?;
        }
    }
    Ok(freed)
}

/// Returns whether a current reference that satisfies `keeps_reference`, or a history entry whose block satisfies
/// `keeps_history_entry`, points to the blob.
pub(crate) fn is_referenced(
    database: &Database,
    hash: &B256,
    keeps_reference: impl Fn(&[u8]) -> bool,
    keeps_history_entry: impl Fn(u64) -> bool,
) -> Result<bool, StorageError> {
    if any_key(database, Column::ContentRefs, hash.as_slice(), |key| Ok(keeps_reference(key)))? {
        return Ok(true);
    }
    let prefix = [&[KIND_CONTENT_REF], hash.as_slice()].concat();
    any_key(database, Column::History, &prefix, |key| {
        let (_, block) = key.split_at(key.len().saturating_sub(8));
        Ok(keeps_history_entry(decode_u64(block)?))
    })
}

fn any_key(
    database: &Database,
    column: Column,
    prefix: &[u8],
    predicate: impl Fn(&[u8]) -> Result<bool, StorageError>,
) -> Result<bool, StorageError> {
    let mut records = database.records(column, prefix, ReadPattern::Lookup)?;
    records.seek(prefix);
    while let Some(key) = records.key() {
        if predicate(key)? {
            return Ok(true);
        }
        records.next();
    }
    records.status().map_err(StorageError::database("read blob references"))?;
    Ok(false)
}

/// Reads a blob. One that does not have its hash counts as missing, because the node runs before it has checked all.
pub(crate) fn find(database: &Database, hash: &B256) -> Result<Option<Bytes>, StorageError> {
    let record = database.get(Column::Content, hash.as_slice())?;
    Ok(record.filter(|record| keccak256(&**record) == *hash).map(|record| Bytes::copy_from_slice(&record)))
}

impl ContentRef {
    /// Returns the state key of this reference.
    pub(crate) const fn state_key(&self) -> StateKey<'_> {
        StateKey::ContentRef(self)
    }
}
