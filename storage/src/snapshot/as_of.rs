//! Records of the state as they were after a block, in the order of their keys.
//!
//! ```text
//! accounts, slots, ...   a    b    c    d          what is there now
//! history               (b)       (c)        (e)   the first entry after the block: what was there
//!                        ▼    ▼    ▼    ▼     ▼
//!                        a    b'        d     e'   c is newer than the block
//! ```
use crate::{
    StorageError,
    backend::Purpose,
    codec::{key::StateKey, meta::decode_u64},
    columns::Column,
    directory::Store,
    records::Records,
};
use std::sync::atomic::Ordering;

/// Calls `each` with the records whose keys begin with `prefix`, as they were after block `number`, until it answers `false`. `like` is
/// any key of the same kind.
pub(super) fn for_each_as_of(
    store: &Store,
    like: StateKey<'_>,
    prefix: &[u8],
    number: u64,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<bool, StorageError>,
) -> Result<(), StorageError> {
    let database = &store.database;
    // The order matters: if a block is written in between, its history is there.
    let mut current = database.records(like.column(), prefix, Purpose::Scan)?;
    current.seek(prefix);
    let mut past = if store.writing_to.load(Ordering::SeqCst) > number {
        let kind = like.with_kind().first().copied().unwrap_or_default();
        let prefix = [&[kind], prefix].concat();
        let mut records = database.records(Column::History, &prefix, Purpose::Scan)?;
        records.seek(&prefix);
        Past { records: Some(records), number, next: None }
    } else {
        Past { records: None, number, next: None }
    };
    // History that is deleted from now on is still seen here.
    store.check_kept(number)?;
    past.advance()?;

    while let Some((key, record)) = current.item() {
        while past.next.as_ref().is_some_and(|(earlier, _)| earlier.as_slice() < key) {
            if !past.take(&mut each)? {
                return Ok(());
            }
        }
        let is_changed = past.next.as_ref().is_some_and(|(same, _)| same == key);
        let goes_on = if is_changed { past.take(&mut each)? } else { each(key, record)? };
        if !goes_on {
            return Ok(());
        }
        current.next();
    }
    current.status().map_err(StorageError::database("scan"))?;
    while past.next.is_some() && past.take(&mut each)? {}
    Ok(())
}

/// What later blocks have changed.
struct Past<'a> {
    records: Option<Records<'a>>,
    number: u64,
    /// The next changed key with its record after the block; `None`: there was none.
    next: Option<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Past<'_> {
    fn take(
        &mut self,
        each: &mut impl FnMut(&[u8], &[u8]) -> Result<bool, StorageError>,
    ) -> Result<bool, StorageError> {
        let goes_on = match self.next.take() {
            Some((key, Some(record))) => each(&key, &record)?,
            _ => true,
        };
        self.advance()?;
        Ok(goes_on)
    }

    /// To the first entry after the block of the next key that has one.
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
