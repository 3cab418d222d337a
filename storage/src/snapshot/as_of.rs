//! Iterates in key order over the state records as of a past block.
//!
//! ```text
//! accounts, slots, ...   a    b    c    d          current records
//! history                    (b)  (c)       (e)    first entry after the block, holding the earlier value
//!                        ▼    ▼    ▼    ▼    ▼
//! result                 a    b'        d    e'    c did not exist yet, and e has since been deleted
//! ```
use crate::{
    StorageError,
    backend::ReadPattern,
    codec::{key::StateKey, meta::decode_u64},
    columns::Column,
    directory::Store,
    records::RecordIterator,
};
use std::sync::atomic::Ordering;

/// Calls `each` with the records as of block `number` whose keys start with `prefix`, until it returns `false`.
/// `sample_key` is any key of the kind to scan.
pub(super) fn for_each_as_of(
    store: &Store,
    sample_key: StateKey<'_>,
    prefix: &[u8],
    number: u64,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<bool, StorageError>,
) -> Result<(), StorageError> {
    let database = &store.database;
    // Open the current records first. If a block is written in between, the history iterator sees its entries.
    let mut current = database.records(sample_key.column(), prefix, ReadPattern::Scan)?;
    current.seek(prefix);
    let mut history = if store.writing_to.load(Ordering::SeqCst) > number {
        let kind = sample_key.with_kind().first().copied().unwrap_or_default();
        let prefix = [&[kind], prefix].concat();
        let mut records = database.records(Column::History, &prefix, ReadPattern::Scan)?;
        records.seek(&prefix);
        HistoryIterator { records: Some(records), number, next: None }
    } else {
        HistoryIterator { records: None, number, next: None }
    };
    // The iterator still sees any history that is pruned after this check.
    store.check_state_retained(number)?;
    history.advance()?;

    while let Some((key, record)) = current.item() {
        while history.next.as_ref().is_some_and(|(earlier, _)| earlier.as_slice() < key) {
            if !history.emit(&mut each)? {
                return Ok(());
            }
        }
        let is_changed = history.next.as_ref().is_some_and(|(same, _)| same == key);
        let proceed = if is_changed { history.emit(&mut each)? } else { each(key, record)? };
        if !proceed {
            return Ok(());
        }
        current.next();
    }
    current.status().map_err(StorageError::database("scan"))?;
    while history.next.is_some() && history.emit(&mut each)? {}
    Ok(())
}

/// An iterator over the keys that later blocks changed.
struct HistoryIterator<'a> {
    records: Option<RecordIterator<'a>>,
    number: u64,
    /// The next changed key and its record as of the block, which is `None` if it did not exist.
    next: Option<(Vec<u8>, Option<Vec<u8>>)>,
}

impl HistoryIterator<'_> {
    fn emit(
        &mut self,
        each: &mut impl FnMut(&[u8], &[u8]) -> Result<bool, StorageError>,
    ) -> Result<bool, StorageError> {
        let proceed = match self.next.take() {
            Some((key, Some(record))) => each(&key, &record)?,
            _ => true,
        };
        self.advance()?;
        Ok(proceed)
    }

    /// Advances to the next key that has a history entry after the block, and loads the first such entry.
    fn advance(&mut self) -> Result<(), StorageError> {
        self.next = None;
        let Some(records) = &mut self.records else { return Ok(()) };
        while let Some((entry, record)) = records.item() {
            let (key, block) = entry.split_at(entry.len().saturating_sub(8));
            if decode_u64(block)? <= self.number {
                records.next();
                continue;
            }
            let key = key.to_vec();
            let before = (!record.is_empty()).then(|| record.to_vec());
            while records.key().is_some_and(|entry| entry.get(..entry.len().saturating_sub(8)) == Some(key.as_slice()))
            {
                records.next();
            }
            self.next = Some((key.get(1..).unwrap_or_default().to_vec(), before));
            return Ok(());
        }
        records.status().map_err(StorageError::database("read history"))
    }
}
