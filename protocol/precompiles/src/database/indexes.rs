//! Secondary indexes, which find rows by a field of their value.
//!
//! ```text
//! indexes of a table   8 entries of 32 bits, lowest first: bits 0-15 offset, 16-23 length, 24-25 kind + 1, 26 was added
//! (table + 1)[1]       8 entries of 32 bits: the highest number of a row that an added index lacks
//! Equal                for each value, the ordered set of row numbers (ordered_set.rs)
//! Unique               for each value, the row number
//! Sorted               like Equal, plus the ordered set of values in use
//! ```
//!
//! An added index has the new rows at once, and is filled with the older ones from the newest down.
//!
//! The cursor of a sorted index holds the row number in bits 0-31 (0 for the first row with the value) and the value in
//! bits 32-95, and has bit 96 set. The cursor of any other index is the row number.
use super::{
    IContractDatabase, Result,
    layout::Layout,
    load,
    ordered_set::OrderedSet,
    page_entries,
    rows::Span,
    store,
    tables::{LEVELS, Page},
};
use crate::{
    Frame, PrecompileError,
    slots::{self, Field},
};
use IContractDatabase::IndexKind;
use alloy_primitives::{B256, U256};
use pervade_contracts::{Column, IPrecompile::Limit};

const OFFSET: Field = Field::new(0, 16);
const LENGTH: Field = Field::new(16, 8);
const KIND: Field = Field::new(24, 2);
const ADDED: Field = Field::new(26, 1);
/// The number of bits that one index declaration occupies in the table's slot.
const INDEX_BITS: usize = 32;

/// The maximum size in bytes of the field of a sorted index.
const SORTED_BYTES_MAX: u8 = 8;
const SORTED_LEVELS: u32 = 8;

const CURSOR_NUMBER: Field = Field::new(0, 32);
const CURSOR_VALUE: Field = Field::new(32, 64);
const CURSOR_SET: Field = Field::new(96, 1);

/// The indexes of a table.
#[derive(Debug, Clone)]
pub(super) struct Indexes {
    /// The table's base slot.
    slot: U256,
    word: U256,
    /// The value of [`Index::unfilled`] for each index.
    unfilled: U256,
    /// The table's layout, if an index was added later.
    layout: Option<Layout>,
}

/// One index of a table.
#[derive(Debug, Clone, Copy)]
pub(super) struct Index {
    number: U256,
    field: Span,
    kind: IndexKind,
    /// Whether the table has gained the index by growing.
    is_added: bool,
    /// The highest number of a row that the index lacks, or 0 if it is complete.
    pub(super) unfilled: u64,
}

impl Indexes {
    pub(super) fn load(frame: &mut Frame<'_>, table: U256) -> Result<Self> {
        let word = load(frame, slots::offset(table, 1))?;
        let mut indexes = Self { slot: table, word, unfilled: U256::ZERO, layout: None };
        if indexes.has_added() {
            indexes.layout = Layout::load(frame, table)?;
            let slot = indexes.unfilled_slot(frame)?;
            indexes.unfilled = load(frame, slot)?;
        }
        Ok(indexes)
    }

    /// Stores the index declarations of a table.
    pub(super) fn declare(frame: &mut Frame<'_>, table: U256, indexes: &[IContractDatabase::Index]) -> Result<()> {
        let mut word = U256::ZERO;
        for index in indexes.iter().rev() {
            word = word.wrapping_shl(INDEX_BITS) | pack(index)?;
        }
        store(frame, slots::offset(table, 1), word)
    }

    /// Adds indexes to a table whose highest row number is `last`.
    pub(super) fn append(&self, frame: &mut Frame<'_>, added: &[IContractDatabase::Index], last: u64) -> Result<()> {
        let mut word = self.word;
        let mut unfilled = self.unfilled;
        for (position, index) in (self.all().count()..).zip(added) {
            word = entry(position).set(word, ADDED.set_u64(pack(index)?, 1));
            unfilled = entry(position).set_u64(unfilled, last);
        }
        store(frame, slots::offset(self.slot, 1), word)?;
        let slot = self.unfilled_slot(frame)?;
        store(frame, slot, unfilled)
    }

    fn unfilled_slot(&self, frame: &mut Frame<'_>) -> Result<U256> {
        frame.mapping_of(slots::offset(self.slot, 1), U256::ONE)
    }

    fn all(&self) -> impl Iterator<Item = Index> {
        (0..U256::BITS / INDEX_BITS).map_while(move |position| self.get(position))
    }

    /// Returns the indexes that have a row. The others get it when they are filled.
    fn of_row(&self, row: u64) -> impl Iterator<Item = Index> {
        self.all().filter(move |index| row > index.unfilled)
    }

    fn get(&self, position: usize) -> Option<Index> {
        let word = entry(position).get(self.word);
        let kind = match KIND.get_u64(word) {
            1 => IndexKind::Equal,
            2 => IndexKind::Unique,
            3 => IndexKind::Sorted,
            _ => return None,
        };
        let field = Span::new(OFFSET.get(word), LENGTH.get(word)).ok()?;
        let unfilled = entry(position).get_u64(self.unfilled);
        Some(Index { number: U256::from(position), field, kind, is_added: ADDED.is_set(word), unfilled })
    }

    /// Returns whether the table has gained an index by growing.
    pub(super) fn has_added(&self) -> bool {
        self.all().any(|index| index.is_added)
    }

    /// Returns whether a change concerns an added index, whose field only the layout can find.
    pub(super) fn needs_whole_row(&self, change: Span) -> bool {
        let Some(layout) = &self.layout else { return false };
        self.all().filter(|index| index.is_added).any(|index| {
            index.field.overlaps(change) || (index.field.offset >= Column::DISPLACED && layout.may_displace(change))
        })
    }

    /// Returns the first index that lacks rows.
    pub(super) fn first_unfilled(&self) -> Option<Index> {
        self.all().find(|index| index.unfilled > 0)
    }

    /// Returns a bound on the number of entries that the indexes lack.
    pub(super) fn count_unfilled(&self) -> u64 {
        self.all().map(|index| index.unfilled).sum()
    }

    /// Adds an older row to an index.
    ///
    /// # Errors
    /// Reverts with `DuplicateRow` if a unique index has the row's value.
    pub(super) fn fill(&self, frame: &mut Frame<'_>, index: Index, row: u64, key: B256, value: &[u8]) -> Result<()> {
        let duplicate = IContractDatabase::DuplicateRow { index: index.number.saturating_to(), key };
        match self.add_entry(frame, index, row, self.value(index, value)?) {
            Err(PrecompileError::Revert(_)) => Err(PrecompileError::custom(&duplicate)),
            added => added,
        }
    }

    /// Records the highest number of a row that an index still lacks.
    pub(super) fn set_unfilled(&mut self, frame: &mut Frame<'_>, index: Index, row: u64) -> Result<()> {
        self.unfilled = entry(index.number.saturating_to()).set_u64(self.unfilled, row);
        let slot = self.unfilled_slot(frame)?;
        store(frame, slot, self.unfilled)
    }

    /// Returns the indexed field of a row, or `None` if the index leaves the row out.
    ///
    /// # Errors
    /// Reverts with `InvalidField` if the row is too short for an index that the table was declared with.
    fn value(&self, index: Index, value: &[u8]) -> Result<Option<U256>> {
        let Some(layout) = self.layout.as_ref().filter(|_| index.is_added) else {
            return index.field.read(value).map(Some).ok_or_else(|| index.field.invalid());
        };
        // All older rows share the default of a new column, so it cannot be unique.
        let skips_default = index.kind == IndexKind::Unique && layout.is_added(index.field);
        Ok(layout.read(value, index.field).filter(|found| !(skips_default && found.is_zero())))
    }

    /// Returns the indexes as they were declared.
    pub(super) fn to_abi(&self) -> Vec<IContractDatabase::Index> {
        let abi = |index: Index| IContractDatabase::Index {
            kind: index.kind,
            offset: u16::try_from(index.field.offset).unwrap_or_default(),
            length: u8::try_from(index.field.length).unwrap_or_default(),
        };
        self.all().map(abi).collect()
    }

    /// Returns whether any index overlaps `field`.
    pub(super) fn overlap(&self, field: Span) -> bool {
        self.all().any(|index| index.field.overlaps(field))
    }

    /// Returns how many leading bytes of a row are needed to update the indexes after `change`, or `None` if no index
    /// overlaps it.
    pub(super) fn bytes_needed(&self, change: Span) -> Option<usize> {
        let overlapping = self.all().filter(|index| index.field.overlaps(change));
        overlapping.map(|index| index.field.end().max(change.end())).max()
    }

    /// Adds a new row to all indexes.
    pub(super) fn insert(&self, frame: &mut Frame<'_>, row: u64, value: &[u8]) -> Result<()> {
        for index in self.all() {
            let value = self.value(index, value)?;
            self.add_entry(frame, index, row, value)?;
        }
        Ok(())
    }

    /// Updates the indexes for a row whose value changed only within `change`.
    pub(super) fn change(
        &self,
        frame: &mut Frame<'_>,
        row: u64,
        change: Span,
        before: &[u8],
        after: &[u8],
    ) -> Result<()> {
        for index in self.of_row(row).filter(|index| index.field.overlaps(change)) {
            let before = self.value(index, before)?;
            let after = self.value(index, after)?;
            if before != after {
                self.remove_entry(frame, index, row, before)?;
                self.add_entry(frame, index, row, after)?;
            }
        }
        Ok(())
    }

    /// Removes a row from all indexes.
    pub(super) fn remove(&self, frame: &mut Frame<'_>, row: u64, value: &[u8]) -> Result<()> {
        for index in self.of_row(row) {
            let value = self.value(index, value)?;
            self.remove_entry(frame, index, row, value)?;
        }
        Ok(())
    }

    fn add_entry(&self, frame: &mut Frame<'_>, index: Index, row: u64, value: Option<U256>) -> Result<()> {
        let Some(value) = value else { return Ok(()) };
        let slot = self.value_slot(frame, index, value)?;
        if index.kind == IndexKind::Unique {
            if !load(frame, slot)?.is_zero() {
                let index = index.number.saturating_to();
                return Err(PrecompileError::custom(&IContractDatabase::NotUnique { index }));
            }
            return store(frame, slot, U256::from(row));
        }
        rows_at(slot).insert(frame, row)?;
        if index.kind == IndexKind::Sorted {
            self.values(frame, index)?.insert(frame, value.saturating_to())?;
        }
        Ok(())
    }

    fn remove_entry(&self, frame: &mut Frame<'_>, index: Index, row: u64, value: Option<U256>) -> Result<()> {
        let Some(value) = value else { return Ok(()) };
        let slot = self.value_slot(frame, index, value)?;
        if index.kind == IndexKind::Unique {
            return store(frame, slot, U256::ZERO);
        }
        let rows = rows_at(slot);
        rows.remove(frame, row)?;
        if index.kind == IndexKind::Sorted && rows.upwards(0, u32::MAX.into()).next(frame)?.is_none() {
            self.values(frame, index)?.remove(frame, value.saturating_to())?;
        }
        Ok(())
    }

    fn value_slot(&self, frame: &mut Frame<'_>, index: Index, value: U256) -> Result<U256> {
        let values = frame.mapping_of(slots::offset(self.slot, 5), index.number)?;
        frame.mapping_of(values, value)
    }

    fn values(&self, frame: &mut Frame<'_>, index: Index) -> Result<OrderedSet> {
        let slot = frame.mapping_of(slots::offset(self.slot, 6), index.number)?;
        Ok(OrderedSet::empty(slot, SORTED_LEVELS))
    }

    /// Returns the numbers of the rows whose field lies in the inclusive range, and the cursor of the next page (0 at
    /// the end).
    ///
    /// Rows are sorted by value and then by number. `last` is the table's highest row number.
    ///
    /// # Errors
    /// Reverts with `UnknownIndex` or `IndexNotFilled`, or with `IndexNotSorted` for a range query on another kind of index.
    pub(super) fn find(
        &self,
        frame: &mut Frame<'_>,
        position: u8,
        from: U256,
        to: U256,
        last: u64,
        page: Page,
    ) -> Result<(Vec<u64>, U256)> {
        let unknown = || PrecompileError::custom(&IContractDatabase::UnknownIndex { index: position });
        let index = self.get(position.into()).ok_or_else(unknown)?;
        if index.unfilled > 0 {
            let remaining = U256::from(index.unfilled);
            return Err(PrecompileError::custom(&IContractDatabase::IndexNotFilled { index: position, remaining }));
        }
        if index.kind != IndexKind::Sorted {
            if from != to {
                return Err(PrecompileError::custom(&IContractDatabase::IndexNotSorted { index: position }));
            }
            return self.find_equal(frame, index, from, last, page);
        }

        // A sorted index has only 64-bit values, so a larger lower bound matches nothing.
        let Ok(from) = u64::try_from(from) else { return Ok((Vec::new(), U256::ZERO)) };
        let to = to.saturating_to::<u64>();
        let known = CURSOR_VALUE.get_u64(page.cursor);
        let mut values = match (page.newest_first, page.cursor.is_zero()) {
            (false, true) => self.values(frame, index)?.upwards(from, to),
            (false, false) => self.values(frame, index)?.upwards(known.max(from), to),
            (true, true) => self.values(frame, index)?.downwards(to, from),
            (true, false) => self.values(frame, index)?.downwards(known.min(to), from),
        };

        let mut rows = Vec::new();
        let entries = page_entries(frame, page.limit);
        while let Some(value) = values.next(frame)? {
            let cursor_at = |number| CURSOR_SET.set_u64(CURSOR_VALUE.set_u64(number, value), 1);
            if rows.len() == entries {
                return Ok((rows, cursor_at(U256::ZERO)));
            }
            // The row number in a cursor applies only to the cursor's own value, whose rows may have been removed
            // since.
            let cursor = if value == known { CURSOR_NUMBER.get(page.cursor) } else { U256::ZERO };
            let limit = U256::from(entries.saturating_sub(rows.len()));
            let page = Page { cursor, limit, ..page };
            let (found, next) = self.find_equal(frame, index, U256::from(value), last, page)?;
            rows.extend(found);
            if !next.is_zero() {
                return Ok((rows, cursor_at(next)));
            }
        }
        Ok((rows, U256::ZERO))
    }

    fn find_equal(
        &self,
        frame: &mut Frame<'_>,
        index: Index,
        value: U256,
        last: u64,
        page: Page,
    ) -> Result<(Vec<u64>, U256)> {
        let slot = self.value_slot(frame, index, value)?;
        if index.kind == IndexKind::Unique {
            let row = load(frame, slot)?.saturating_to::<u64>();
            return Ok((if row == 0 { Vec::new() } else { vec![row] }, U256::ZERO));
        }
        let cursor = CURSOR_NUMBER.get_u64(page.cursor);
        let mut walk = match (page.newest_first, cursor) {
            (false, _) => rows_at(slot).upwards(cursor, last),
            (true, 0) => rows_at(slot).downwards(last, 1),
            (true, _) => rows_at(slot).downwards(cursor, 1),
        };
        let mut rows = Vec::new();
        while let Some(row) = walk.next(frame)? {
            if rows.len() == page_entries(frame, page.limit) {
                return Ok((rows, U256::from(row)));
            }
            rows.push(row);
        }
        Ok((rows, U256::ZERO))
    }
}

/// Returns the bits of an index in the words that have one entry for each.
fn entry(position: usize) -> Field {
    let bits = |count: usize| u16::try_from(count.saturating_mul(INDEX_BITS)).unwrap_or(u16::MAX);
    Field::new(bits(position), bits(1))
}

/// Validates and encodes the declaration of an index.
fn pack(index: &IContractDatabase::Index) -> Result<U256> {
    Span::new(U256::from(index.offset), U256::from(index.length))?;
    if index.kind == IndexKind::Sorted && index.length > SORTED_BYTES_MAX {
        return Err(super::limit_exceeded(Limit::SortedIndexBytes, SORTED_BYTES_MAX));
    }
    let packed = LENGTH.set_u64(OFFSET.set_u64(U256::ZERO, index.offset.into()), index.length.into());
    Ok(KIND.set_u64(packed, u64::from(index.kind as u8).saturating_add(1)))
}

fn rows_at(slot: U256) -> OrderedSet {
    OrderedSet::empty(slot, LEVELS)
}
