//! A table as of the last commit: the rows of the checkpoint, and in memory the changes since then.
use super::JournalError;
use redb::{ReadOnlyTable, ReadableTable, ReadableTableMetadata};
use smallvec::SmallVec;
use std::{
    borrow::Cow,
    collections::{BTreeMap, VecDeque},
    ops::Bound,
};

/// The memory that a changed row takes in addition to its bytes.
const ROW_BYTES: usize = 96;
/// The number of stored keys that one search reads while rows are deleted in order.
const KEYS_AHEAD: usize = 64;

/// A key that lies in the tree's nodes, so that a search follows no pointers. Those of the publisher's rows fit.
type Key = SmallVec<[u8; 40]>;
/// A value that needs no allocation if it is short, as that of the publisher's row for each message is.
type Value = SmallVec<[u8; 16]>;

pub(super) type StoredTable = ReadOnlyTable<&'static [u8], &'static [u8]>;

/// Returns the memory of a hidden run whose keys have a length.
pub(super) const fn run_bytes(key_bytes: usize) -> usize {
    ROW_BYTES + 2 * key_bytes
}

/// The difference between a table and its checkpoint. A row that is added and deleted in between leaves no trace.
#[derive(Default)]
pub(super) struct Difference {
    pub(super) added: BTreeMap<Key, Value>,
    /// The runs of stored rows that were deleted or replaced, from the first key to that of the next stored row. A
    /// queue that is consumed from its front has one run, whose end is its cursor.
    pub(super) hidden: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

#[derive(Default)]
pub(super) struct LayeredTable {
    stored: Option<StoredTable>,
    /// The greatest stored key. New messages have greater ones, so they need no search in the database.
    last_key: Vec<u8>,
    /// The number of stored rows that are not hidden.
    visible: u64,
    /// Consecutive stored keys that follow the last hidden row, so that a run of deletions needs few searches.
    ahead: VecDeque<Key>,
    pub(super) difference: Difference,
    /// An upper bound on the memory of the difference.
    pub(super) bytes: usize,
}

impl LayeredTable {
    pub(super) fn new(stored: StoredTable) -> Result<Self, JournalError> {
        let last_key = stored.last()?.map(|(key, _)| key.value().to_vec()).unwrap_or_default();
        Ok(Self { visible: stored.len()?, last_key, stored: Some(stored), ..Self::default() })
    }

    pub(super) fn count(&self) -> u64 {
        self.visible + self.difference.added.len() as u64
    }

    fn stored(&self) -> Option<&StoredTable> {
        self.stored.as_ref().filter(|_| self.visible > 0)
    }

    /// Returns the stored rows, unless it is known that no visible one has this key.
    fn stored_with(&self, key: &[u8]) -> Option<&StoredTable> {
        self.stored().filter(|_| key <= self.last_key.as_slice() && self.run_around(key).is_none())
    }

    /// Returns the end of the hidden run that includes a key.
    fn run_around(&self, key: &[u8]) -> Option<&Option<Vec<u8>>> {
        let (_, end) = self.difference.hidden.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
        end.as_deref().is_none_or(|end| key < end).then_some(end)
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Cow<'_, [u8]>>, JournalError> {
        if let Some(added) = self.difference.added.get(key) {
            return Ok(Some(added.as_slice().into()));
        }
        let Some(stored) = self.stored_with(key) else { return Ok(None) };
        Ok(stored.get(key)?.map(|value| value.value().to_vec().into()))
    }

    /// Inserts, replaces or deletes a row. Returns whether it existed.
    pub(super) fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<bool, JournalError> {
        let size = |value: Option<&[u8]>| value.map_or(0, |value| ROW_BYTES + key.len() + value.len());
        let previous = match value {
            Some(value) => self.difference.added.insert(Key::from_slice(key), Value::from_slice(value)),
            None => self.difference.added.remove(key),
        };
        self.bytes = self.bytes + size(value) - size(previous.as_deref());
        Ok(previous.is_some() || self.hide(key)?)
    }

    /// Hides a stored row. Returns whether it was visible.
    fn hide(&mut self, key: &[u8]) -> Result<bool, JournalError> {
        let Some(stored) = self.stored_with(key) else { return Ok(false) };
        // A run ends at the next stored key, so that one is needed as well.
        let is_in_order = self.ahead.front().is_some_and(|first| first.as_slice() == key);
        if !is_in_order || self.ahead.len() < 2 {
            let mut ahead = VecDeque::new();
            let count = if is_in_order { KEYS_AHEAD } else { 2 };
            for row in stored.range((Bound::Included(key), Bound::Unbounded))?.take(count) {
                let (stored_key, _) = row?;
                ahead.push_back(Key::from_slice(stored_key.value()));
            }
            self.ahead = ahead;
        }
        if self.ahead.pop_front().is_none_or(|first| first.as_slice() != key) {
            return Ok(false);
        }

        let next = self.ahead.front().map(|next| next.to_vec());
        let hidden = &mut self.difference.hidden;
        let end = next.as_ref().and_then(|next| hidden.remove(next)).unwrap_or(next);
        match hidden.range_mut::<[u8], _>((Bound::Unbounded, Bound::Excluded(key))).next_back() {
            Some((_, previous_end)) if previous_end.as_deref() == Some(key) => *previous_end = end,
            _ => {
                hidden.insert(key.to_vec(), end);
                self.bytes += run_bytes(key.len());
            }
        }
        self.visible -= 1;
        Ok(true)
    }

    /// Hides all stored rows, without reading them.
    pub(super) fn hide_all(&mut self) {
        self.difference.hidden = BTreeMap::from([(Vec::new(), None)]);
        self.visible = 0;
    }

    /// Passes the rows from `start` on to `visit` in order, for as long as it returns `true`.
    pub(super) fn scan(
        &self,
        start: Bound<&[u8]>,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> Result<bool, JournalError>,
    ) -> Result<(), JournalError> {
        let mut added = self.difference.added.range::<[u8], _>((start, Bound::Unbounded)).peekable();
        let mut resume = Some(start);
        while let (Some(stored), Some(start)) = (self.stored(), resume.take()) {
            for row in stored.range((start, Bound::Unbounded))? {
                let (key, value) = row?;
                while let Some((key, value)) = added.next_if(|(added, _)| added.as_slice() <= key.value()) {
                    if !visit(key, value)? {
                        return Ok(());
                    }
                }
                if let Some(end) = self.run_around(key.value()) {
                    resume = end.as_deref().map(Bound::Included);
                    break;
                }
                if !visit(key.value(), value.value())? {
                    return Ok(());
                }
            }
        }
        for (key, value) in added {
            if !visit(key, value)? {
                break;
            }
        }
        Ok(())
    }
}
