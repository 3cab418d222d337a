//! [`Exceptions`]: what a tombstone spares.
//!
//! A retention period gives a fleet a tombstone every day, and each one spares nearly the same devices and days as the
//! one before. Up to 64 sets of exceptions therefore share a table, which lists each exception once.
use alloy_primitives::B256;
use pervade_contracts::private::SparedDays;
use std::sync::Arc;

/// An exception in a shared table.
#[derive(Debug, Clone)]
struct SharedException {
    days: SparedDays,
    /// The bits of the sets that have it.
    sets: u64,
}

/// The exceptions of a tombstone. A fleet can have many thousands, so they are ordered by device.
#[derive(Debug, Clone, Default)]
pub struct Exceptions {
    table: Arc<[SharedException]>,
    /// The bit that marks the rows of this set.
    bit: u64,
}

impl Exceptions {
    /// Returns the exceptions, ordered by device and day.
    pub fn iter(&self) -> impl Iterator<Item = &SparedDays> {
        self.among(&self.table)
    }

    /// Returns the exceptions that apply to a device, including those for all devices.
    pub(crate) fn for_device(&self, tag: B256) -> impl Iterator<Item = &SparedDays> {
        self.naming(B256::ZERO).chain(self.naming(tag))
    }

    fn naming(&self, device: B256) -> impl Iterator<Item = &SparedDays> {
        let first = self.table.partition_point(|row| row.days.device < device);
        let end = self.table.partition_point(|row| row.days.device <= device);
        self.among(&self.table[first..end])
    }

    fn among<'a>(&'a self, rows: &'a [SharedException]) -> impl Iterator<Item = &'a SparedDays> {
        rows.iter().filter(move |row| row.sets & self.bit != 0).map(|row| &row.days)
    }

    /// Moves the set into the table of the `earlier` ones, or into a new one if that is full. No set changes its
    /// contents. The earlier ones must have been shared in this way, and must be listed newest first.
    pub(crate) fn share<'a>(&mut self, earlier: impl Iterator<Item = &'a mut Self>) {
        if self.table.is_empty() {
            return;
        }
        let mut earlier = earlier.filter(|set| !set.table.is_empty()).peekable();
        let (old, bit) = match earlier.peek() {
            Some(last) if last.bit.leading_zeros() > 0 => (last.table.clone(), last.bit << 1),
            _ => (Arc::from(Vec::<SharedException>::new()), 1),
        };

        let own = self.iter().cloned().map(|days| SharedException { days, sets: bit });
        let table = into_table(old.iter().cloned().chain(own).collect());
        for set in earlier.take_while(|set| Arc::ptr_eq(&set.table, &old)) {
            set.table = table.clone();
        }
        *self = Self { table, bit };
    }

    /// Returns the address and the length of the set's table.
    #[cfg(test)]
    pub(crate) fn allocation(&self) -> (usize, usize) {
        (self.table.as_ptr().addr(), self.table.len())
    }
}

/// Sorts rows, and merges those with the same exception.
fn into_table(mut rows: Vec<SharedException>) -> Arc<[SharedException]> {
    rows.sort_by_key(|row| (row.days.device, row.days.firstDay, row.days.lastDay));
    rows.dedup_by(|next, kept| {
        let is_same = next.days == kept.days;
        if is_same {
            kept.sets |= next.sets;
        }
        is_same
    });
    rows.into()
}

impl PartialEq for Exceptions {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Exceptions {}

impl FromIterator<SparedDays> for Exceptions {
    fn from_iter<I: IntoIterator<Item = SparedDays>>(exceptions: I) -> Self {
        let rows = exceptions.into_iter().map(|days| SharedException { days, sets: 1 });
        Self { table: into_table(rows.collect()), bit: 1 }
    }
}
