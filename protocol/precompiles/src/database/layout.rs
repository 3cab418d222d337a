//! [`Layout`]: finds the columns in the rows of a table that has grown.
//!
//! ```text
//! bytes at (table + 1)[0]   numbers of 2 bytes, which count in a row of default values:
//!                           the size of the row before the table first grew, its size now,
//!                           and the offset of each `string` and `bytes` column
//! ```
//!
//! Growing rewrites no row. An older row ends before the new columns, whose bytes count as zeros.
use super::{Result, rows::Span};
use crate::{Frame, slots};
use alloy_primitives::U256;
use pervade_chainspec::params::CONTRACT_DATABASE_ADDRESS;
use pervade_contracts::Column;

/// The size of the length of a `string` or `bytes` column.
const LENGTH_BYTES: usize = 2;

/// The shape of a grown table's rows.
#[derive(Debug, Clone)]
pub(super) struct Layout {
    /// The size of the columns that all rows have.
    original_bytes: usize,
    default_bytes: usize,
    /// The offsets of the columns whose length varies.
    variable: Vec<usize>,
}

impl Layout {
    /// Loads the layout of a table, if it has grown.
    pub(super) fn load(frame: &mut Frame<'_>, table: U256) -> Result<Option<Self>> {
        if !frame.rules().features.growing_tables {
            return Ok(None);
        }
        let slot = Self::slot(frame, table)?;
        let bytes = frame.load_bytes(CONTRACT_DATABASE_ADDRESS, slot)?;
        let mut numbers = bytes.as_chunks().0.iter().map(|number| usize::from(u16::from_be_bytes(*number)));
        let Some((original_bytes, default_bytes)) = numbers.next().zip(numbers.next()) else { return Ok(None) };
        Ok(Some(Self { original_bytes, default_bytes, variable: numbers.collect() }))
    }

    /// Stores the layout of a table whose columns grow from `before` to `columns`.
    pub(super) fn grow(frame: &mut Frame<'_>, table: U256, before: &[Column], columns: &[Column]) -> Result<()> {
        let size_of = |columns: &[Column]| columns.iter().map(|column| column.kind.default_bytes()).sum::<usize>();
        let original_bytes = match Self::load(frame, table)? {
            Some(layout) => layout.original_bytes,
            None if before.is_empty() => size_of(columns),
            None => size_of(before),
        };
        let variable = columns.iter().filter(|column| column.kind.bytes().is_none());
        let variable = variable.map(|column| column.offset & !Column::DISPLACED);
        let numbers = [original_bytes, size_of(columns)].into_iter().chain(variable);
        let bytes: Vec<u8> =
            numbers.flat_map(|number| u16::try_from(number).unwrap_or(u16::MAX).to_be_bytes()).collect();
        let slot = Self::slot(frame, table)?;
        frame.store_bytes(CONTRACT_DATABASE_ADDRESS, slot, &bytes)
    }

    fn slot(frame: &mut Frame<'_>, table: U256) -> Result<U256> {
        frame.mapping_of(slots::offset(table, 1), U256::ZERO)
    }

    /// Returns whether a field is in a column that the table has gained.
    pub(super) fn is_added(&self, field: Span) -> bool {
        field.offset & !Column::DISPLACED >= self.original_bytes
    }

    /// Returns whether a change of these bytes could change or move a displaced column.
    pub(super) fn may_displace(&self, change: Span) -> bool {
        self.variable.first().is_some_and(|first| change.end() > *first)
    }

    /// Reads a field of a row. Returns `None` if it lies outside the table's columns, or the row does not fit them.
    pub(super) fn read(&self, value: &[u8], field: Span) -> Option<U256> {
        let field = self.locate(value, field)?;
        let mut bytes: Vec<u8> = value.iter().skip(field.offset).take(field.length).copied().collect();
        bytes.resize(field.length, 0);
        Some(U256::from_be_slice(&bytes))
    }

    /// Returns a row with all columns and a changed field, or `None` in the cases of [`Self::read`].
    pub(super) fn replace(&self, value: &[u8], field: Span, to: U256) -> Option<Vec<u8>> {
        let field = self.locate(value, field)?;
        let mut complete = value.to_vec();
        complete.resize(self.position(value, self.default_bytes)?.max(value.len()), 0);
        field.replace(&mut complete, to).then_some(complete)
    }

    /// Returns the bytes that a field has in this row once it has all columns.
    fn locate(&self, value: &[u8], field: Span) -> Option<Span> {
        let offset = match field.offset.checked_sub(Column::DISPLACED) {
            Some(displaced) => self.position(value, displaced)?,
            None => field.offset,
        };
        // The result for a column must not depend on the later ones, or growing would change the keys of an index.
        let is_column = (field.offset & !Column::DISPLACED).saturating_add(field.length) <= self.default_bytes;
        Some(Span { offset, ..field }).filter(|located| is_column || located.end() <= value.len())
    }

    /// Converts an offset in a row of defaults to one in this row. Returns `None` if a length points beyond the row.
    fn position(&self, value: &[u8], offset: usize) -> Option<usize> {
        let mut data_bytes = 0usize;
        for column in self.variable.iter().take_while(|column| **column < offset) {
            let rest = value.get(column.saturating_add(data_bytes)..).unwrap_or_default();
            if rest.is_empty() {
                break;
            }
            let (length, data) = rest.split_first_chunk::<LENGTH_BYTES>()?;
            data_bytes = data_bytes.saturating_add(data.get(..u16::from_be_bytes(*length).into())?.len());
        }
        offset.checked_add(data_bytes)
    }
}
