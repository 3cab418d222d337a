//! Verifies that referenced blobs are present and match their hashes, and restores those that do not.
//!
//! A scrub is incremental, and stores its position in the `content_mark` marker:
//!
//! ```text
//! marker absent (first scrub, or a blob was missing) ──► check all blobs ──► all intact: set the marker
//! marker present ──► check a range of the current state's blobs ──┬──► all intact: advance the marker
//!                                                                 └──► any bad blob: check all blobs
//! ```
//!
//! A patrol checks a range while blocks are committed, and removes the marker if it finds a bad blob.
use super::check::{CheckReport, PROBLEMS_MAX};
use crate::{
    StorageError,
    backend::{Database, ReadPattern},
    batch::DatabaseBatch,
    codec::{
        account::decode_slot,
        key::{KIND_CONTENT_REF, decode_slot_key},
        meta::{self, decode_hash},
    },
    columns::Column,
    content::{self, ContentRef, put_reference, reference_hash},
    directory::Store,
};
use alloy_primitives::{B256, Bytes, U256, keccak256};
use pervade_chainspec::params::PRECOMPILE_ADDRESSES;

/// The maximum number of bad blobs in a report. The caller checks again after repairing them.
const BAD_MAX: usize = 65_536;

/// The minimum size charged per blob in an incremental scrub, because a disk reads at least one page.
const READ_BYTES_MIN: u64 = 4 << 10;

/// The result of checking the blobs that retained states reference.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContentReport {
    /// The number of intact blobs. A blob referenced by both the current state and the history counts twice.
    pub records: u64,
    /// The total size of the intact blobs, in bytes.
    pub bytes: u64,
    /// The hashes of the first 65,536 missing or corrupt blobs.
    pub bad: Vec<B256>,
}

/// Finds and repairs the missing and corrupt blobs of a data directory.
pub(crate) struct ContentScrubber<'a> {
    store: &'a Store,
}

impl<'a> ContentScrubber<'a> {
    pub(crate) fn new(store: &'a Store) -> Self {
        Self { store }
    }

    /// Implements [`crate::Storage::check_content`].
    pub(crate) fn check(&self) -> Result<ContentReport, StorageError> {
        let store = self.store;
        let _committing = store.committing.lock();
        if !store.database.is_read_only() {
            store.queue.wait_until_empty(store)?;
        }
        check_all(&store.database)
    }

    /// Implements [`crate::Storage::scrub_content`].
    pub(crate) fn scrub(&self, bytes_max: u64) -> Result<ContentReport, StorageError> {
        let store = self.store;
        let _committing = store.committing.lock();
        store.database.check_writable("scrub blobs")?;
        store.queue.wait_until_empty(store)?;
        self.resolve_unreferenced_miss()?;

        let mark = store.database.get(Column::Meta, meta::CONTENT_MARK)?;
        if let Some(mark) = mark.map(|record| decode_hash(&record)).transpose()? {
            let (report, next) = check_range(&store.database, &mark, bytes_max)?;
            if report.bad.is_empty() {
                self.set_scrub_position(Some(next))?;
                return Ok(report);
            }
        }

        let report = check_all(&store.database)?;
        self.set_scrub_position(report.bad.is_empty().then_some(B256::ZERO))?;
        Ok(report)
    }

    /// Implements [`crate::Storage::patrol_content`].
    pub(crate) fn patrol(&self, from: B256, bytes_max: u64) -> Result<(ContentReport, Option<B256>), StorageError> {
        let database = &self.store.database;
        let (mut report, next) = check_range(database, &from, bytes_max)?;
        // Pruning may have freed a blob since its reference was read.
        for hash in std::mem::take(&mut report.bad) {
            if self.is_referenced(&hash)? && intact_size(database, &hash)?.is_none() {
                report.bad.push(hash);
            }
        }
        if !report.bad.is_empty() {
            self.set_scrub_position(None)?;
        }
        Ok((report, Some(next).filter(|hash| !hash.is_zero())))
    }

    /// Implements [`crate::Storage::restore_content`].
    pub(crate) fn restore(&self, contents: &[Bytes]) -> Result<usize, StorageError> {
        let store = self.store;
        let _committing = store.committing.lock();
        store.database.check_writable("restore blobs")?;
        let mut batch = DatabaseBatch::default();
        let mut restored = 0usize;
        for content in contents {
            let hash = keccak256(content);
            if content::is_referenced(&store.database, &hash, |_| true, |_| true)? {
                batch.put(Column::Content, hash.as_slice(), content)?;
                restored = restored.saturating_add(1);
            }
        }
        store.database.write(batch, true)?;
        Ok(restored)
    }

    /// Records that execution could not find a blob.
    ///
    /// If a retained state references the blob, the next scrub checks all blobs. Only the first miss costs a synced
    /// write. An unreferenced hash comes from a call with state overrides, and says nothing about the disk.
    ///
    /// A snapshot can omit a blob together with its reference records, because the state root does not cover them. A
    /// directory restored from a snapshot therefore also stores an unreferenced hash, and the next scrub searches the
    /// slots for it.
    pub(crate) fn record_missing(&self, hash: &B256) -> Result<(), StorageError> {
        if self.store.first_block() > 0 && !self.store.database.is_read_only() && !self.is_referenced(hash)? {
            return self.record_unreferenced_miss(hash);
        }
        let is_marked = self.store.database.get(Column::Meta, meta::CONTENT_MARK)?.is_some();
        if is_marked && !self.store.database.is_read_only() && self.is_content_missing(hash)? {
            self.set_scrub_position(None)
        } else {
            Ok(())
        }
    }

    fn is_referenced(&self, hash: &B256) -> Result<bool, StorageError> {
        content::is_referenced(&self.store.database, hash, |_| true, |_| true)
    }

    /// Stores an unreferenced missing hash. Only one is stored at a time, because callers can cause any number of
    /// misses with state overrides.
    fn record_unreferenced_miss(&self, hash: &B256) -> Result<(), StorageError> {
        if self.store.database.get(Column::Meta, meta::SOUGHT_CONTENT)?.is_some() {
            return Ok(());
        }
        let mut batch = DatabaseBatch::default();
        batch.put(Column::Meta, meta::SOUGHT_CONTENT, hash.as_slice())?;
        self.store.database.write(batch, true)
    }

    /// Creates reference records for the slots that hold the stored missing hash. If there are any, the next scrub
    /// checks all blobs.
    fn resolve_unreferenced_miss(&self) -> Result<(), StorageError> {
        let database = &self.store.database;
        let Some(record) = database.get(Column::Meta, meta::SOUGHT_CONTENT)? else { return Ok(()) };
        let hash = decode_hash(&record)?;
        let mut batch = DatabaseBatch::default();
        batch.delete(Column::Meta, meta::SOUGHT_CONTENT)?;
        for address in PRECOMPILE_ADDRESSES {
            database.for_each(Column::Slots, address.as_slice(), |key, record| {
                if decode_slot(record)? == U256::from_be_bytes(hash.0) {
                    let (address, slot) = decode_slot_key(key)?;
                    put_reference(&mut batch, &ContentRef { hash, address, slot })?;
                    batch.delete(Column::Meta, meta::CONTENT_MARK)?;
                }
                Ok(true)
            })?;
        }
        database.write(batch, true)
    }

    /// Returns whether the blob is referenced but missing. A block may have stored it since the failed read.
    fn is_content_missing(&self, hash: &B256) -> Result<bool, StorageError> {
        Ok(self.is_referenced(hash)? && content::find(&self.store.database, hash)?.is_none())
    }

    /// Sets the hash at which the next scrub resumes. With `None`, the next scrub checks all blobs.
    fn set_scrub_position(&self, next: Option<B256>) -> Result<(), StorageError> {
        let mut batch = DatabaseBatch::default();
        batch.set(Column::Meta, meta::CONTENT_MARK, next.as_ref())?;
        self.store.database.write(batch, true)
    }
}

impl ContentReport {
    fn check_blob(&mut self, database: &Database, hash: &B256) -> Result<(), StorageError> {
        match intact_size(database, hash)? {
            Some(bytes) => {
                self.records = self.records.saturating_add(1);
                self.bytes = self.bytes.saturating_add(bytes);
            }
            None if self.bad.last() != Some(hash) && self.bad.len() < BAD_MAX => self.bad.push(*hash),
            None => {}
        }
        Ok(())
    }
}

/// Checks every blob that a retained state references.
fn check_all(database: &Database) -> Result<ContentReport, StorageError> {
    let mut report = ContentReport::default();
    for_each_referenced(database, |hash| report.check_blob(database, &hash))?;
    report.bad.sort_unstable();
    report.bad.dedup();
    Ok(report)
}

/// Checks the current state's blobs, starting at `from`, until `bytes_max` bytes have been read. Also returns the hash
/// at which to resume, which is zero after the last blob.
fn check_range(database: &Database, from: &B256, bytes_max: u64) -> Result<(ContentReport, B256), StorageError> {
    let mut report = ContentReport::default();
    let mut budget = bytes_max;
    let mut last = None;
    let mut references = database.records(Column::ContentRefs, &[], ReadPattern::Scan)?;
    references.seek(from.as_slice());
    while let Some(key) = references.key() {
        let hash = key.first_chunk::<32>().map(B256::from).unwrap_or_default();
        if last != Some(hash) {
            if budget == 0 {
                return Ok((report, hash));
            }
            last = Some(hash);
            let before = report.bytes;
            report.check_blob(database, &hash)?;
            budget = budget.saturating_sub(report.bytes.saturating_sub(before).max(READ_BYTES_MIN));
        }
        references.next();
    }
    references.status().map_err(StorageError::database("read blob references"))?;
    Ok((report, B256::ZERO))
}

/// Calls `each` with every hash that the current state references, then with every hash that the history references.
fn for_each_referenced(
    database: &Database,
    mut each: impl FnMut(B256) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    let mut last = None;
    database.for_each(Column::ContentRefs, &[], |key, _| {
        let hash = key.first_chunk::<32>().map(B256::from);
        if let Some(hash) = hash.filter(|_| hash != last) {
            last = Some(hash);
            each(hash)?;
        }
        Ok(true)
    })?;
    last = None;
    // An empty record means that the reference did not exist before the block.
    database.for_each(Column::History, &[KIND_CONTENT_REF], |key, record| {
        let hash = reference_hash(key).filter(|_| !record.is_empty());
        if let Some(hash) = hash.filter(|_| hash != last) {
            last = Some(hash);
            each(hash)?;
        }
        Ok(true)
    })
}

/// Returns the size of the blob if it is present and matches its hash.
fn intact_size(database: &Database, hash: &B256) -> Result<Option<u64>, StorageError> {
    let record = database.get_as(Column::Content, hash.as_slice(), ReadPattern::Scan)?;
    Ok(record.filter(|content| keccak256(&**content) == *hash).map(|content| content.len() as u64))
}

/// Checks blobs against their references, and references against their slots.
pub(super) fn check(database: &Database, report: &mut CheckReport) -> Result<(), StorageError> {
    let mut problem = |problem: String| {
        if report.problems.len() < PROBLEMS_MAX {
            report.problems.push(problem);
        }
    };

    // Each stored blob must match its hash and be referenced.
    let mut records = 0u64;
    let mut bytes = 0u64;
    database.for_each(Column::Content, &[], |key, content| {
        let hash = B256::try_from(key).unwrap_or_default();
        records = records.saturating_add(1);
        bytes = bytes.saturating_add(content.len() as u64);
        if keccak256(content) != hash {
            problem(format!("blob {hash}: the data does not match the hash"));
        }
        if !content::is_referenced(database, &hash, |_| true, |_| true)? {
            problem(format!("blob {hash}: not referenced by any state"));
        }
        Ok(true)
    })?;

    // Each referenced blob must be stored.
    for_each_referenced(database, |hash| {
        if database.get(Column::Content, hash.as_slice())?.is_none() {
            problem(format!("blob {hash}: missing"));
        }
        Ok(())
    })?;

    // Each current reference must match the value of its slot.
    database.for_each(Column::ContentRefs, &[], |key, _| {
        let (hash, slot_key) = key.split_at_checked(B256::len_bytes()).unwrap_or_default();
        let (address, slot) = decode_slot_key(slot_key)?;
        let value = database.get(Column::Slots, slot_key)?.map(|record| decode_slot(&record)).transpose()?;
        if value != Some(U256::from_be_slice(hash)) {
            let hash = B256::try_from(hash).unwrap_or_default();
            problem(format!("blob {hash}: referenced by slot {slot} of {address}, which has another value"));
        }
        Ok(true)
    })?;
    report.content = records;
    report.content_bytes = bytes;
    Ok(())
}
