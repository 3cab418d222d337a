//! Tables, which store rows by key and remember their insertion order.
//!
//! ```text
//! Table  +0 bits 0-31 row count, 32-63 last row number, 64 has custom keys, 65 is declared, 66 has indexes
//!        +1 indexes (indexes.rs). As a mapping: 0 the layout (layout.rs), 1 the rows that indexes lack
//!        +2 keccak256 of the column declaration
//!        +3 mapping(uint32 number => bytes32 key)    only with custom keys
//!        +4 the numbers of existing rows (ordered_set.rs, initially full)
//!        +5 mapping(uint256 index => mapping(bytes32 value => rows))
//!        +6 mapping(uint256 index => values)
//!        +7 mapping(bytes32 key => Row)              keys from 2^32 upward
//!        +8 Row[2^32]                                smaller keys
//! ```
//!
//! Each new row gets the next number, starting at 1, and keeps it until it is removed. `add` uses the number as the
//! key, so it needs no extra write to record the order. A cursor is a row number, so it stays valid across insertions
//! and removals.
use super::{
    IContractDatabase, Result, TABLES,
    indexes::Indexes,
    layout::Layout,
    limit_exceeded, load, nested,
    ordered_set::OrderedSet,
    page_entries,
    rows::{Row, RowMetadata, Span},
    store,
};
use crate::{
    Frame, PrecompileError,
    slots::{self, Field},
};
use alloy_primitives::{B256, Bytes, U256};
use pervade_contracts::IPrecompile::Limit;

const ROWS: Field = Field::new(0, 32);
const NUMBERS: Field = Field::new(32, 32);
const KEYED: Field = Field::new(64, 1);
const COLUMNS: Field = Field::new(65, 1);
const INDEXED: Field = Field::new(66, 1);

/// The number of levels in a set of 32-bit row numbers.
pub(super) const LEVELS: u32 = 4;
/// The maximum number of rows that can ever be added to a table.
const NUMBERS_MAX: u64 = u32::MAX as u64;

/// A table and the cached content of its head slot.
#[derive(Debug, Clone, Copy)]
pub(super) struct Table {
    pub(super) slot: U256,
    name: B256,
    /// The head slot, which is loaded lazily because a lookup by key does not need it.
    head: Option<U256>,
}

impl Table {
    pub(super) fn find(frame: &mut Frame<'_>, database: B256, name: B256) -> Result<Self> {
        Ok(Self { slot: nested(frame, TABLES, database, name)?, name, head: None })
    }

    fn head(&mut self, frame: &mut Frame<'_>) -> Result<U256> {
        if let Some(head) = self.head {
            return Ok(head);
        }
        let head = load(frame, self.slot)?;
        self.head = Some(head);
        Ok(head)
    }

    fn set_head(&mut self, frame: &mut Frame<'_>, head: U256) -> Result<()> {
        self.head = Some(head);
        store(frame, self.slot, head)
    }

    /// Returns the number of rows.
    pub(super) fn count(&mut self, frame: &mut Frame<'_>) -> Result<u64> {
        Ok(ROWS.get_u64(self.head(frame)?))
    }

    /// Loads the row with this key, which need not exist.
    pub(super) fn row(&self, frame: &mut Frame<'_>, key: B256) -> Result<Row> {
        let slot = self.row_slot(frame, key)?;
        Row::load(frame, slot)
    }

    /// Returns the first slot of a row.
    pub(super) fn row_slot(&self, frame: &mut Frame<'_>, key: B256) -> Result<U256> {
        let word = slots::word(key);
        match word <= U256::from(NUMBERS_MAX) {
            true => Ok(slots::offset(self.slot, 8).wrapping_add(word.wrapping_shl(1))),
            false => frame.mapping(slots::offset(self.slot, 7), key),
        }
    }

    /// Marks the table as declared. It must never have had a row.
    pub(super) fn declare(&mut self, frame: &mut Frame<'_>, indexed: bool) -> Result<()> {
        let head = self.head(frame)?;
        if NUMBERS.get_u64(head) > 0 {
            return Err(PrecompileError::custom(&IContractDatabase::TableInUse { table: self.name }));
        }
        self.set_head(frame, INDEXED.set_u64(COLUMNS.set_u64(head, 1), indexed.into()))
    }

    /// Marks the table as declared, and adds indexes that lack its rows so far.
    pub(super) fn grow(&mut self, frame: &mut Frame<'_>, indexes: &[IContractDatabase::Index]) -> Result<()> {
        let mut head = COLUMNS.set_u64(self.head(frame)?, 1);
        if !indexes.is_empty() {
            Indexes::load(frame, self.slot)?.append(frame, indexes, NUMBERS.get_u64(head))?;
            head = INDEXED.set_u64(head, 1);
        }
        self.set_head(frame, head)
    }

    /// Adds up to `limit` rows to the first index that lacks some, newest first. Returns a bound on the entries that all
    /// indexes still lack.
    pub(super) fn fill_index(&mut self, frame: &mut Frame<'_>, limit: usize) -> Result<u64> {
        let mut indexes = Indexes::load(frame, self.slot)?;
        let Some(index) = indexes.first_unfilled() else { return Ok(0) };
        let mut numbers = self.numbers().downwards(index.unfilled, 1);
        let mut next = numbers.next(frame)?;
        for _ in 0..limit {
            let Some(number) = next else { break };
            let key = self.key(frame, number)?;
            let mut row = self.row(frame, key)?;
            let value = row.value(frame)?.unwrap_or_default();
            indexes.fill(frame, index, number, key, &value)?;
            row.mark_indexed(frame)?;
            next = numbers.next(frame)?;
        }
        indexes.set_unfilled(frame, index, next.unwrap_or(0))?;
        Ok(indexes.count_unfilled())
    }

    /// Adds a row whose key is the next row number.
    pub(super) fn add(&mut self, frame: &mut Frame<'_>, value: &Bytes) -> Result<B256> {
        let number = self.take_number(frame, false)?;
        let key = B256::from(U256::from(number));
        let row = self.row(frame, key)?;
        self.write_new(frame, row, number, value)?;
        Ok(key)
    }

    /// Inserts or replaces the row with this key.
    pub(super) fn put(&mut self, frame: &mut Frame<'_>, key: B256, value: &Bytes) -> Result<()> {
        let mut row = self.row(frame, key)?;
        if !row.exists() {
            let number = self.take_number(frame, true)?;
            let slot = self.key_slot(frame, number)?;
            store(frame, slot, slots::word(key))?;
            return self.write_new(frame, row, number, value);
        }
        if row.may_be_indexed(Span::ALL) {
            let before = row.value(frame)?.unwrap_or_default();
            let indexes = Indexes::load(frame, self.slot)?;
            indexes.change(frame, number_of(&row, key), Span::ALL, &before, value)?;
        }
        let splits = match row.splits() {
            Some(splits) => splits,
            None if row.fits_inline(value.len()) => false,
            None => COLUMNS.get_u64(self.head(frame)?) == 1,
        };
        row.set_value(frame, value, splits)
    }

    fn write_new(&mut self, frame: &mut Frame<'_>, mut row: Row, number: u64, value: &Bytes) -> Result<()> {
        let head = self.head(frame)?;
        let mut metadata = RowMetadata { number: (KEYED.get_u64(head) == 1).then_some(number), indexed: false };
        if INDEXED.get_u64(head) == 1 {
            let indexes = Indexes::load(frame, self.slot)?;
            indexes.insert(frame, number, value)?;
            metadata.indexed = indexes.overlap(metadata.inline()) || indexes.has_added();
        }
        row.init(metadata);
        row.set_value(frame, value, COLUMNS.get_u64(head) == 1)
    }

    /// Allocates the number for a new row. The first row determines whether the table has custom keys.
    fn take_number(&mut self, frame: &mut Frame<'_>, keyed: bool) -> Result<u64> {
        let head = self.head(frame)?;
        let number = NUMBERS.get_u64(head).saturating_add(1);
        if number > 1 && (KEYED.get_u64(head) == 1) != keyed {
            return Err(PrecompileError::custom(&IContractDatabase::KeyModeMismatch { table: self.name }));
        }
        if number > NUMBERS_MAX {
            return Err(limit_exceeded(Limit::TableRows, NUMBERS_MAX));
        }
        let head = NUMBERS.set_u64(KEYED.set_u64(head, keyed.into()), number);
        self.set_head(frame, ROWS.set_u64(head, ROWS.get_u64(head).saturating_add(1)))?;
        Ok(number)
    }

    /// Returns a field of an existing row, or its default if the row is older than the column.
    ///
    /// # Errors
    /// Reverts with `InvalidField` if the field lies outside the row and the table's columns.
    pub(super) fn field(&self, frame: &mut Frame<'_>, row: &Row, field: Span) -> Result<U256> {
        if let Some(found) = row.field(frame, field)? {
            return Ok(found);
        }
        let layout = Layout::load(frame, self.slot)?.ok_or_else(|| field.invalid())?;
        let value = row.value(frame)?.unwrap_or_default();
        layout.read(&value, field).ok_or_else(|| field.invalid())
    }

    /// Overwrites a field of a row.
    ///
    /// # Errors
    /// Reverts with `InvalidField` if the field lies outside the row and the table's columns.
    pub(super) fn set_field(&mut self, frame: &mut Frame<'_>, key: B256, field: Span, to: U256) -> Result<FieldWrite> {
        let mut row = self.row(frame, key)?;
        if !row.exists() {
            return Ok(FieldWrite::NoRow);
        }
        if row.may_be_indexed(field) {
            let indexes = Indexes::load(frame, self.slot)?;
            if indexes.needs_whole_row(field) {
                return self.rewrite(frame, key, &row, field, to);
            }
            if let Some(needed) = indexes.bytes_needed(field) {
                let mut before = row.inline();
                if needed > before.len() {
                    before = row.value(frame)?.unwrap_or_default().to_vec();
                }
                let mut after = before.clone();
                if field.replace(&mut after, to) {
                    indexes.change(frame, number_of(&row, key), field, &before, &after)?;
                }
            }
        }
        if row.set_field(frame, field, to)? {
            Ok(FieldWrite::InPlace)
        } else {
            self.rewrite(frame, key, &row, field, to)
        }
    }

    /// Changes a field by writing the whole row of a grown table, with the columns that it has lacked.
    fn rewrite(&mut self, frame: &mut Frame<'_>, key: B256, row: &Row, field: Span, to: U256) -> Result<FieldWrite> {
        let layout = Layout::load(frame, self.slot)?.ok_or_else(|| field.invalid())?;
        let before = row.value(frame)?.unwrap_or_default();
        let value = layout.replace(&before, field, to).ok_or_else(|| field.invalid())?.into();
        self.put(frame, key, &value)?;
        Ok(FieldWrite::WholeRow(value))
    }

    /// Removes a row. Returns `false` if it does not exist.
    pub(super) fn remove(&mut self, frame: &mut Frame<'_>, key: B256) -> Result<bool> {
        let mut row = self.row(frame, key)?;
        if !row.exists() {
            return Ok(false);
        }
        let number = number_of(&row, key);
        if row.may_be_indexed(Span::ALL) {
            let value = row.value(frame)?.unwrap_or_default();
            Indexes::load(frame, self.slot)?.remove(frame, number, &value)?;
        }
        if row.number().is_some() {
            let slot = self.key_slot(frame, number)?;
            store(frame, slot, U256::ZERO)?;
        }
        row.clear(frame)?;
        self.numbers().remove(frame, number)?;
        let head = self.head(frame)?;
        self.set_head(frame, ROWS.set_u64(head, ROWS.get_u64(head).saturating_sub(1)))?;
        Ok(true)
    }

    fn numbers(&self) -> OrderedSet {
        OrderedSet::full(slots::offset(self.slot, 4), LEVELS)
    }

    fn key_slot(&self, frame: &mut Frame<'_>, number: u64) -> Result<U256> {
        frame.mapping_of(slots::offset(self.slot, 3), U256::from(number))
    }

    /// Returns the key of the row with this number.
    pub(super) fn key(&mut self, frame: &mut Frame<'_>, number: u64) -> Result<B256> {
        if KEYED.get_u64(self.head(frame)?) == 0 {
            return Ok(U256::from(number).into());
        }
        let slot = self.key_slot(frame, number)?;
        Ok(load(frame, slot)?.into())
    }

    /// Returns the highest row number allocated so far.
    pub(super) fn last_number(&mut self, frame: &mut Frame<'_>) -> Result<u64> {
        Ok(NUMBERS.get_u64(self.head(frame)?))
    }

    /// Returns a page of keys, and the cursor of the next page (0 at the end).
    pub(super) fn scan(&mut self, frame: &mut Frame<'_>, page: Page) -> Result<(Vec<B256>, U256)> {
        let last = self.last_number(frame)?;
        let Ok(cursor) = u64::try_from(page.cursor) else { return Ok((Vec::new(), U256::ZERO)) };
        let mut numbers = match (page.newest_first, cursor) {
            (false, _) => self.numbers().upwards(cursor.max(1), last),
            (true, 0) => self.numbers().downwards(last, 1),
            (true, _) => self.numbers().downwards(cursor.min(last), 1),
        };
        let mut keys = Vec::new();
        while let Some(number) = numbers.next(frame)? {
            if keys.len() == page_entries(frame, page.limit) {
                return Ok((keys, U256::from(number)));
            }
            keys.push(self.key(frame, number)?);
        }
        Ok((keys, U256::ZERO))
    }
}

/// The result of overwriting a field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FieldWrite {
    NoRow,
    /// Only the bytes of the field have changed.
    InPlace,
    /// The row has this value now.
    WholeRow(Bytes),
}

/// The pagination arguments of a query.
#[derive(Debug, Clone, Copy)]
pub(super) struct Page {
    /// The cursor that the previous page returned, or 0 for the first page.
    pub(super) cursor: U256,
    pub(super) limit: U256,
    pub(super) newest_first: bool,
}

/// Returns a row's number, which is its key unless the table has custom keys.
fn number_of(row: &Row, key: B256) -> u64 {
    row.number().unwrap_or_else(|| slots::word(key).saturating_to())
}
