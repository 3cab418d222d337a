//! Defines [`DatabaseBatch`], a set of writes that is applied atomically.
//!
//! A batch reaches the database in key order, with only the last write of each key. RocksDB then finds the place of a
//! key next to that of the previous one.
use crate::{StorageError, columns::Column};

/// The writes of a batch, by column.
#[derive(Default)]
pub(crate) struct DatabaseBatch {
    columns: [ColumnWrites; Column::ALL.len()],
    is_merged: bool,
}

/// The writes to one column. Keys are apart from values, so that sorting reads little memory.
#[derive(Default)]
struct ColumnWrites {
    keys: Vec<u8>,
    values: Vec<u8>,
    writes: Vec<Write>,
}

#[derive(Clone, Copy)]
struct Write {
    key: Span,
    /// It is `None` for a deletion.
    value: Option<Span>,
}

/// The position of a key or value in its buffer.
#[derive(Clone, Copy)]
struct Span {
    start: u32,
    end: u32,
}

impl Span {
    /// Returns the span of the bytes that `encode` appends to `buffer`.
    fn append(
        buffer: &mut Vec<u8>,
        encode: impl FnOnce(&mut Vec<u8>) -> Result<(), StorageError>,
    ) -> Result<Self, StorageError> {
        let offset = |length: usize| {
            u32::try_from(length).map_err(|_| StorageError::Stopped { reason: "a write exceeds 4 GiB".into() })
        };
        let start = offset(buffer.len())?;
        encode(buffer)?;
        Ok(Self { start, end: offset(buffer.len())? })
    }

    fn of(self, buffer: &[u8]) -> &[u8] {
        &buffer[self.start as usize..self.end as usize]
    }
}

fn copy(bytes: &[u8]) -> impl FnOnce(&mut Vec<u8>) -> Result<(), StorageError> {
    |buffer| {
        buffer.extend_from_slice(bytes);
        Ok(())
    }
}

impl DatabaseBatch {
    /// Makes room for `count` more writes with keys and values of these sizes, which saves growing the buffers.
    pub(crate) fn reserve(&mut self, column: Column, count: usize, key_bytes: usize, value_bytes: usize) {
        let ColumnWrites { keys, values, writes } = &mut self.columns[column as usize];
        keys.reserve(count.saturating_mul(key_bytes));
        values.reserve(count.saturating_mul(value_bytes));
        writes.reserve(count);
    }

    pub(crate) fn put(&mut self, column: Column, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.put_with(column, key, copy(value))
    }

    /// Puts the bytes that `encode` appends to a buffer, whose other bytes it must not change.
    pub(crate) fn put_with(
        &mut self,
        column: Column,
        key: &[u8],
        encode: impl FnOnce(&mut Vec<u8>) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let value = Span::append(&mut self.columns[column as usize].values, encode)?;
        self.push(column, key, Some(value))
    }

    pub(crate) fn delete(&mut self, column: Column, key: &[u8]) -> Result<(), StorageError> {
        self.push(column, key, None)
    }

    /// Puts `value`, or deletes the key if it is `None`.
    pub(crate) fn set<T: AsRef<[u8]> + ?Sized>(
        &mut self,
        column: Column,
        key: &[u8],
        value: Option<&T>,
    ) -> Result<(), StorageError> {
        match value {
            Some(value) => self.put(column, key, value.as_ref()),
            None => self.delete(column, key),
        }
    }

    fn push(&mut self, column: Column, key: &[u8], value: Option<Span>) -> Result<(), StorageError> {
        let ColumnWrites { keys, writes, .. } = &mut self.columns[column as usize];
        writes.push(Write { key: Span::append(keys, copy(key))?, value });
        self.is_merged = false;
        Ok(())
    }

    /// Sorts the writes, and drops those that a later one replaces.
    pub(crate) fn merge(&mut self) {
        if std::mem::replace(&mut self.is_merged, true) {
            return;
        }
        for ColumnWrites { keys, writes, .. } in &mut self.columns {
            // The stable sort keeps the order of a key's writes, and only has to merge the runs that are already sorted.
            writes.sort_by(|one, other| one.key.of(keys).cmp(other.key.of(keys)));
            writes.dedup_by(|later, kept| {
                let is_same = later.key.of(keys) == kept.key.of(keys);
                if is_same {
                    *kept = *later;
                }
                is_same
            });
        }
    }

    /// Returns the keys and values of a column. A deletion has no value.
    pub(crate) fn writes(&self, column: Column) -> impl ExactSizeIterator<Item = (&[u8], Option<&[u8]>)> {
        let ColumnWrites { keys, values, writes } = &self.columns[column as usize];
        writes.iter().map(|write| (write.key.of(keys), write.value.map(|value| value.of(values))))
    }

    /// Returns the size of the keys and values.
    pub(crate) fn size_bytes(&self) -> usize {
        let writes = Column::ALL.into_iter().flat_map(|column| self.writes(column));
        writes.map(|(key, value)| key.len().saturating_add(value.map_or(0, <[u8]>::len))).sum()
    }

    pub(crate) fn len(&self) -> usize {
        self.columns.iter().map(|column| column.writes.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, option, prelude::*};
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn merging_keeps_the_last_write_of_each_key_in_order(
            writes in vec((0..3usize, vec(0..3u8, 0..3), option::of(vec(any::<u8>(), 0..3)), any::<bool>()), 0..60),
        ) {
            let mut batch = DatabaseBatch::default();
            let mut model = BTreeMap::new();
            for (column, key, value, merges) in &writes {
                batch.set(Column::ALL[*column], key, value.as_ref()).unwrap();
                model.insert((*column, key.as_slice()), value.as_deref());
                if *merges {
                    batch.merge();
                }
            }
            batch.merge();
            let of_column = |column: usize| batch.writes(Column::ALL[column]).map(move |(key, value)| ((column, key), value));
            prop_assert_eq!(Vec::from_iter((0..3).flat_map(of_column)), Vec::from_iter(model));
        }
    }
}
