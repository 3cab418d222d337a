//! Consensus data stored alongside blocks: commit certificates, validator set changes and equivocation evidence.
//!
//! This crate treats certificates and evidence as opaque bytes. Validator set changes are derived from the headers and
//! written with their blocks.
use crate::{
    ExecutedBlock, StorageError,
    backend::ReadPattern,
    batch::DatabaseBatch,
    codec::{RecordCursor, key::block_key},
    columns::Column,
    directory::Store,
};
use alloy_consensus::Header;
use alloy_primitives::{Bytes, keccak256};

/// The maximum number of equivocations stored per height: two for each validator of the largest set. A faulty validator
/// can sign any number of conflicting messages, and additional evidence adds no information.
pub const EQUIVOCATIONS_PER_HEIGHT_MAX: usize = 256;

/// A block that changes the validator set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatorChange {
    /// The number of the block, which the old set decided.
    pub number: u64,
    /// The encoded set that decides the next block.
    pub next_validators: Bytes,
}

/// Stored evidence that a validator signed conflicting messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredEquivocation {
    /// The height of the equivocation.
    pub height: u64,
    /// The encoded evidence.
    pub proof: Bytes,
}

/// The consensus data of a data directory.
pub(crate) struct Seals<'a> {
    store: &'a Store,
}

impl<'a> Seals<'a> {
    pub(crate) fn new(store: &'a Store) -> Self {
        Self { store }
    }

    /// Implements [`crate::Storage::certificate`].
    pub(crate) fn certificate(&self, number: u64) -> Result<Option<Bytes>, StorageError> {
        if number > self.store.head().number() {
            return Ok(None);
        }
        let record = self.store.database.get(Column::Certificates, &block_key(number))?;
        Ok(record.map(|record| Bytes::copy_from_slice(&record)))
    }

    /// Implements [`crate::Storage::last_validator_change`].
    pub(crate) fn last_validator_change(&self, number: u64) -> Result<Option<ValidatorChange>, StorageError> {
        let mut records = self.store.database.records(Column::ValidatorChanges, &[], ReadPattern::Lookup)?;
        records.seek_for_prev(block_key(number));
        let found = records.item().map(|(key, value)| decode_change(key, value)).transpose()?;
        records.status().map_err(StorageError::database("seek"))?;
        Ok(found)
    }

    /// Implements [`crate::Storage::validator_changes`].
    pub(crate) fn validator_changes(
        &self,
        first: u64,
        last: u64,
        count_max: usize,
    ) -> Result<Vec<ValidatorChange>, StorageError> {
        let last = last.min(self.store.head().number());
        let mut records = self.store.database.records(Column::ValidatorChanges, &[], ReadPattern::Lookup)?;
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

    /// Implements [`crate::Storage::replace_validator_changes`].
    pub(crate) fn replace_validator_changes(&self, changes: &[ValidatorChange]) -> Result<(), StorageError> {
        let store = self.store;
        let _guard = store.committing.lock();
        let database = &store.database;
        let mut batch = DatabaseBatch::default();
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

    /// Implements [`crate::Storage::add_equivocation`].
    pub(crate) fn add_equivocation(&self, height: u64, proof: &[u8]) -> Result<bool, StorageError> {
        let store = self.store;
        // The lock makes the count and the write atomic.
        let _guard = store.committing.lock();
        let database = &store.database;
        let mut count = 0usize;
        database.for_each(Column::Equivocations, &block_key(height), |_, _| {
            count = count.saturating_add(1);
            Ok(true)
        })?;
        let key = equivocation_key(height, proof);
        if count >= EQUIVOCATIONS_PER_HEIGHT_MAX || database.get(Column::Equivocations, &key)?.is_some() {
            return Ok(false);
        }
        let mut batch = DatabaseBatch::default();
        batch.put(Column::Equivocations, &key, proof)?;
        database.write(batch, true)?;
        Ok(true)
    }

    /// Implements [`crate::Storage::equivocations`].
    pub(crate) fn equivocations(&self, first: u64, count_max: usize) -> Result<Vec<StoredEquivocation>, StorageError> {
        let mut records = self.store.database.records(Column::Equivocations, &[], ReadPattern::Lookup)?;
        records.seek(block_key(first));
        let mut found = Vec::new();
        while let Some((key, value)) = records.item().filter(|_| found.len() < count_max) {
            let height = RecordCursor::new(Column::Equivocations.name(), key).u64()?;
            found.push(StoredEquivocation { height, proof: Bytes::copy_from_slice(value) });
            records.next();
        }
        records.status().map_err(StorageError::database("scan"))?;
        Ok(found)
    }
}

/// Returns the validator set for the block after `executed`, if it differs from the set in the parent's header.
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
            let reason = format!("its validator set does not match extraData {}", header.extra_data);
            Err(StorageError::Inconsistent { number: header.number, reason })
        }
    }
}

/// Adds a block's certificate and validator set change to `batch`.
pub(crate) fn put_seal(
    batch: &mut DatabaseBatch,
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
    let mut cursor = RecordCursor::new(Column::ValidatorChanges.name(), key);
    let number = cursor.u64()?;
    cursor.end()?;
    Ok(ValidatorChange { number, next_validators: Bytes::copy_from_slice(value) })
}

/// Encodes a be8 height followed by the keccak-256 hash of the evidence.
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
    fn equivocation_key_matches_golden_bytes() {
        let hash = hex::encode(keccak256(b"proof"));
        assert_eq!(hex::encode(equivocation_key(0x0102, b"proof")), format!("0000000000000102{hash}"));
    }
}
