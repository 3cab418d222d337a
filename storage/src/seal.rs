//! Beside the blocks: their commit certificates, where the validator set changes, and equivocations.
//!
//! Certificates and equivocations are opaque here. Changes of the set follow from the blocks: whoever adds a block, adds them.
use crate::{
    ExecutedBlock, Storage, StorageError,
    backend::{Batch, Purpose},
    codec::{Cursor, key::block_key},
    columns::Column,
    directory::Store,
};
use alloy_consensus::Header;
use alloy_primitives::{Bytes, keccak256};

/// Equivocations that are kept for one height: two for each validator of the largest set. Whoever signs twice can
/// sign a thousand times; more proofs of it prove no more.
pub const EQUIVOCATIONS_PER_HEIGHT_MAX: usize = 256;

/// A block after which other validators decide.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatorChange {
    /// The block, decided by the old set.
    pub number: u64,
    /// The encoded set that decides the next one.
    pub next_validators: Bytes,
}

/// A stored proof that a validator broke the rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredEquivocation {
    /// Height at which it did.
    pub height: u64,
    /// The proof.
    pub proof: Bytes,
}

impl Storage {
    /// The commit certificate of a block; `None` if the block is unknown or was stored without one.
    ///
    /// # Errors
    /// The record cannot be read.
    pub fn certificate(&self, number: u64) -> Result<Option<Bytes>, StorageError> {
        if number > self.head().number() {
            return Ok(None);
        }
        let record = self.store().database.get(Column::Certificates, &block_key(number))?;
        Ok(record.map(|record| Bytes::copy_from_slice(&record)))
    }

    /// The last change of the validator set at or before block `number`; `None` while the genesis set decides.
    ///
    /// # Errors
    /// The record cannot be read.
    pub fn last_validator_change(&self, number: u64) -> Result<Option<ValidatorChange>, StorageError> {
        let mut records = self.store().database.records(Column::ValidatorChanges, &[], Purpose::Lookup)?;
        records.seek_for_prev(block_key(number));
        let found = records.item().map(|(key, value)| decode_change(key, value)).transpose()?;
        records.status().map_err(StorageError::database("seek"))?;
        Ok(found)
    }

    /// Changes of the validator set at blocks `first` to `last`, in order, at most `count_max`.
    ///
    /// # Errors
    /// A record cannot be read.
    pub fn validator_changes(
        &self,
        first: u64,
        last: u64,
        count_max: usize,
    ) -> Result<Vec<ValidatorChange>, StorageError> {
        let last = last.min(self.head().number());
        let mut records = self.store().database.records(Column::ValidatorChanges, &[], Purpose::Lookup)?;
        records.seek(block_key(first));
        let mut changes = Vec::new();
        while let Some((key, value)) = records.item().filter(|_| changes.len() < count_max) {
            let change = decode_change(key, value)?;
            if change.number > last {
                break;
            }
            changes.push(change);
            records.next();
        }
        records.status().map_err(StorageError::database("scan"))?;
        Ok(changes)
    }

    /// Puts these in the place of all changes of the validator set, durably: a record that did not follow its blocks.
    ///
    /// # Errors
    /// As [`Self::commit`].
    pub fn replace_validator_changes(&self, changes: &[ValidatorChange]) -> Result<(), StorageError> {
        let store = self.store();
        let _one_at_a_time = store.committing.lock();
        let database = &store.database;
        let mut batch = database.batch();
        let mut stored = Vec::new();
        database.for_each(Column::ValidatorChanges, &[], |key, _| {
            stored.push(key.to_vec());
            Ok(true)
        })?;
        for key in stored {
            batch.delete(Column::ValidatorChanges, &key)?;
        }
        for change in changes {
            batch.put(Column::ValidatorChanges, &block_key(change.number), &change.next_validators)?;
        }
        database.write(batch, true)
    }

    /// Keeps a proof, durably. Answers whether it is new: not one that is kept already, nor one too many for its height
    /// ([`EQUIVOCATIONS_PER_HEIGHT_MAX`]).
    ///
    /// # Errors
    /// As [`Self::commit`].
    pub fn add_equivocation(&self, height: u64, proof: &[u8]) -> Result<bool, StorageError> {
        let store = self.store();
        // Counting and writing belong together.
        let _one_at_a_time = store.committing.lock();
        let database = &store.database;
        let mut kept = 0usize;
        database.for_each(Column::Equivocations, &block_key(height), |_, _| {
            kept = kept.saturating_add(1);
            Ok(true)
        })?;
        let key = equivocation_key(height, proof);
        if kept >= EQUIVOCATIONS_PER_HEIGHT_MAX || database.get(Column::Equivocations, &key)?.is_some() {
            return Ok(false);
        }
        let mut batch = database.batch();
        batch.put(Column::Equivocations, &key, proof)?;
        database.write(batch, true)?;
        Ok(true)
    }

    /// Equivocations from height `first` on, lowest height first, at most `count_max`.
    ///
    /// # Errors
    /// A record cannot be read.
    pub fn equivocations(&self, first: u64, count_max: usize) -> Result<Vec<StoredEquivocation>, StorageError> {
        let mut records = self.store().database.records(Column::Equivocations, &[], Purpose::Lookup)?;
        records.seek(block_key(first));
        let mut found = Vec::new();
        while let Some((key, value)) = records.item().filter(|_| found.len() < count_max) {
            let height = Cursor::new(Column::Equivocations.name(), key).u64()?;
            found.push(StoredEquivocation { height, proof: Bytes::copy_from_slice(value) });
            records.next();
        }
        records.status().map_err(StorageError::database("scan"))?;
        Ok(found)
    }
}

/// The set that decides the block after `executed`, if it is another one than decides `executed`: the parent's header names that.
pub(crate) fn validator_change<'a>(
    store: &Store,
    parent: &Header,
    executed: &'a ExecutedBlock,
) -> Result<Option<&'a Bytes>, StorageError> {
    let header = executed.block.header();
    if !store.has_validators || header.extra_data == parent.extra_data {
        return Ok(None);
    }
    match &executed.next_validators {
        Some(set) if keccak256(set)[..] == header.extra_data[..] => Ok(Some(set)),
        _ => {
            let reason = format!("its validator set is not the one of extraData, {}", header.extra_data);
            Err(StorageError::Inconsistent { number: header.number, reason })
        }
    }
}

/// Adds what stands beside a block to the batch of the block.
pub(crate) fn put_seal(
    batch: &mut Batch<'_>,
    number: u64,
    certificate: Option<&Bytes>,
    next_validators: Option<&Bytes>,
) -> Result<(), StorageError> {
    if let Some(certificate) = certificate {
        batch.put(Column::Certificates, &block_key(number), certificate)?;
    }
    if let Some(next_validators) = next_validators {
        batch.put(Column::ValidatorChanges, &block_key(number), next_validators)?;
    }
    Ok(())
}

fn decode_change(key: &[u8], value: &[u8]) -> Result<ValidatorChange, StorageError> {
    let mut cursor = Cursor::new(Column::ValidatorChanges.name(), key);
    let number = cursor.u64()?;
    cursor.end()?;
    Ok(ValidatorChange { number, next_validators: Bytes::copy_from_slice(value) })
}

/// be8 height, keccak-256 of the proof.
fn equivocation_key(height: u64, proof: &[u8]) -> [u8; 40] {
    let mut key = [0; 40];
    key[..8].copy_from_slice(&block_key(height));
    key[8..].copy_from_slice(keccak256(proof).as_slice());
    key
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;

    #[test]
    fn an_equivocation_key_has_its_golden_bytes() {
        let hash = hex::encode(keccak256(b"proof"));
        assert_eq!(hex::encode(equivocation_key(0x0102, b"proof")), format!("0000000000000102{hash}"));
    }
}
