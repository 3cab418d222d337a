//! The storage format of a row: one slot, plus a blob for a long value.
//!
//! ```text
//! +0  the first bytes of the value, left-aligned
//!     bits 8-39  the row number, if the table has custom keys; then 27 bytes of the value fit, otherwise 31
//!     bit  7     an index covers some of the inline bytes, or the row is in an index that was added later
//!     bit  6     the table has custom keys
//!     bits 0-5   0: no row; 1 to 32: the length plus one, and the whole value is inline;
//!                33: the slot is full and the rest is a blob; 34: the whole value is a blob
//! +1  the keccak256 hash of the blob
//! ```
//!
//! The two slots commit to the value and its length, so a client that has the value can compute their contents. In a
//! declared table, the first columns are read and written at the cost of one slot.
use super::{IContractDatabase, Result, limit_exceeded, load, store};
use crate::{
    Frame, PrecompileError,
    slots::{self, Field},
};
use alloy_primitives::{B256, Bytes, U256};
use pervade_contracts::IPrecompile::Limit;

const EXTENT: Field = Field::new(0, 6);
const KEYED: Field = Field::new(6, 1);
const INDEXED: Field = Field::new(7, 1);
const NUMBER: Field = Field::new(8, 32);

/// The maximum number of inline bytes.
const INLINE_BYTES_MAX: usize = 31;
/// The maximum number of inline bytes if the slot also holds the row number.
const KEYED_BYTES_MAX: usize = 27;
/// The extent of a value that starts inline and continues in a blob.
const SPLIT: u64 = 33;
/// The extent of a value that is stored entirely in a blob.
const OUTSIDE: u64 = 34;

/// The first slot of a row and its content. The row need not exist.
#[derive(Debug, Clone, Copy)]
pub(super) struct Row {
    pub(super) slot: U256,
    word: U256,
}

/// The metadata of a new row.
#[derive(Debug, Clone, Copy)]
pub(super) struct RowMetadata {
    /// The row number, if the row has a custom key.
    pub(super) number: Option<u64>,
    /// Whether an index covers some of the inline bytes, or was added later.
    pub(super) indexed: bool,
}

impl RowMetadata {
    /// Returns the range of the value that is stored inline.
    pub(super) fn inline(self) -> Span {
        Span { offset: 0, length: if self.number.is_some() { KEYED_BYTES_MAX } else { INLINE_BYTES_MAX } }
    }
}

impl Row {
    pub(super) fn load(frame: &mut Frame<'_>, slot: U256) -> Result<Self> {
        Ok(Self { slot, word: load(frame, slot)? })
    }

    /// Sets the metadata of a new row, which has no value yet.
    pub(super) fn init(&mut self, metadata: RowMetadata) {
        let word = INDEXED.set_u64(self.word, metadata.indexed.into());
        self.word = match metadata.number {
            Some(number) => NUMBER.set_u64(KEYED.set_u64(word, 1), number),
            None => word,
        };
    }

    pub(super) fn exists(&self) -> bool {
        EXTENT.get_u64(self.word) > 0
    }

    /// Returns the row number if the row has a custom key.
    pub(super) fn number(&self) -> Option<u64> {
        (KEYED.get_u64(self.word) == 1).then(|| NUMBER.get_u64(self.word))
    }

    /// Returns whether an index might cover part of `field`.
    pub(super) fn may_be_indexed(&self, field: Span) -> bool {
        INDEXED.get_u64(self.word) == 1 || (self.splits() == Some(true) && field.end() > self.capacity())
    }

    /// Returns whether a long value starts inline, or `None` if the whole value is inline.
    pub(super) fn splits(&self) -> Option<bool> {
        match EXTENT.get_u64(self.word) {
            SPLIT => Some(true),
            OUTSIDE => Some(false),
            _ => None,
        }
    }

    /// Returns the inline part of the value.
    pub(super) fn inline(&self) -> Vec<u8> {
        let length = match EXTENT.get_u64(self.word) {
            SPLIT => self.capacity(),
            OUTSIDE => 0,
            extent => usize::try_from(extent.saturating_sub(1)).unwrap_or_default(),
        };
        self.word.to_be_bytes::<32>().into_iter().take(length).collect()
    }

    /// Returns whether a value of this length fits in the slot.
    pub(super) fn fits_inline(&self, length: usize) -> bool {
        length <= self.capacity()
    }

    fn capacity(&self) -> usize {
        if self.number().is_some() { KEYED_BYTES_MAX } else { INLINE_BYTES_MAX }
    }

    fn rest_slot(&self) -> U256 {
        slots::offset(self.slot, 1)
    }

    /// Returns the value, or `None` if the row does not exist.
    pub(super) fn value(&self, frame: &mut Frame<'_>) -> Result<Option<Bytes>> {
        if !self.exists() {
            return Ok(None);
        }
        let mut value = self.inline();
        if self.splits().is_some() {
            let hash = load(frame, self.rest_slot())?;
            let rest = frame.content(B256::from(hash))?;
            if value.is_empty() {
                return Ok(Some(rest));
            }
            value.extend_from_slice(&rest);
        }
        Ok(Some(value.into()))
    }

    /// Returns a field of the value. The blob is not read if the field is inline.
    /// Returns `None` if the value is too short.
    pub(super) fn field(&self, frame: &mut Frame<'_>, field: Span) -> Result<Option<U256>> {
        if let Some(found) = field.read(&self.inline()) {
            return Ok(Some(found));
        }
        let value = if self.splits().is_some() { self.value(frame)? } else { None };
        Ok(value.and_then(|value| field.read(&value)))
    }

    /// Overwrites a field of the value. Returns `false` if the value is too short.
    pub(super) fn set_field(&mut self, frame: &mut Frame<'_>, field: Span, to: U256) -> Result<bool> {
        let mut inline = self.inline();
        if field.replace(&mut inline, to) {
            let metadata = self.word & U256::MAX.wrapping_shr(inline.len().saturating_mul(8));
            self.set_word(frame, slots::left_aligned(&inline) | metadata)?;
            return Ok(true);
        }
        let Some(splits) = self.splits() else { return Ok(false) };
        let mut value = self.value(frame)?.unwrap_or_default().to_vec();
        if !field.replace(&mut value, to) {
            return Ok(false);
        }
        self.set_value(frame, &value.into(), splits)?;
        Ok(true)
    }

    /// Writes the whole value. If `splits` is set, a long value starts inline.
    pub(super) fn set_value(&mut self, frame: &mut Frame<'_>, value: &Bytes, splits: bool) -> Result<()> {
        if value.len() > frame.rules().limits.database_value_bytes_max {
            return Err(limit_exceeded(Limit::ValueBytes, frame.rules().limits.database_value_bytes_max));
        }
        let capacity = self.capacity();
        let (extent, inline) = match (self.fits_inline(value.len()), splits) {
            (true, _) => (u64::try_from(value.len()).unwrap_or_default().saturating_add(1), value.len()),
            (false, true) => (SPLIT, capacity),
            (false, false) => (OUTSIDE, 0),
        };
        if inline < value.len() {
            let hash = frame.keep_content(value.slice(inline..))?;
            store(frame, self.rest_slot(), slots::word(hash))?;
        } else if self.splits().is_some() {
            store(frame, self.rest_slot(), U256::ZERO)?;
        }
        let metadata = self.word & U256::MAX.wrapping_shr(capacity.saturating_mul(8));
        let first = slots::left_aligned(value.get(..inline).unwrap_or_default());
        self.set_word(frame, EXTENT.set_u64(first | metadata, extent))
    }

    /// Makes every later write of the row look at the indexes.
    pub(super) fn mark_indexed(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        self.set_word(frame, INDEXED.set_u64(self.word, 1))
    }

    /// Deletes the row.
    pub(super) fn clear(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        if self.splits().is_some() {
            store(frame, self.rest_slot(), U256::ZERO)?;
        }
        self.set_word(frame, U256::ZERO)
    }

    fn set_word(&mut self, frame: &mut Frame<'_>, word: U256) -> Result<()> {
        self.word = word;
        store(frame, self.slot, word)
    }
}

/// A byte range of a value, read as a big-endian number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) offset: usize,
    pub(super) length: usize,
}

impl Span {
    /// The range that covers the whole value.
    pub(super) const ALL: Self = Self { offset: 0, length: usize::MAX };

    /// Validates a range that a caller supplied.
    ///
    /// # Errors
    /// Reverts with `InvalidField` unless the length is 1 to 32.
    pub(super) fn new(offset: U256, length: U256) -> Result<Self> {
        let span = Self { offset: offset.saturating_to(), length: length.saturating_to() };
        if (1..=32).contains(&span.length) { Ok(span) } else { Err(span.invalid()) }
    }

    /// Returns whether two ranges have a byte in common.
    pub(super) fn overlaps(self, other: Self) -> bool {
        self.offset < other.end() && other.offset < self.end()
    }

    /// Returns the offset after the last byte.
    pub(super) fn end(self) -> usize {
        self.offset.saturating_add(self.length)
    }

    /// Reads the range from a value, or returns `None` if the value is too short.
    pub(super) fn read(self, value: &[u8]) -> Option<U256> {
        value.get(self.offset..self.end()).map(U256::from_be_slice)
    }

    /// Overwrites the range with the lowest bytes of `to`. Returns `false` if the value is too short.
    pub(super) fn replace(self, value: &mut [u8], to: U256) -> bool {
        let bytes = to.to_be_bytes::<32>();
        let new = bytes.get(32usize.saturating_sub(self.length)..).unwrap_or_default();
        let Some(old) = value.get_mut(self.offset..self.end()) else { return false };
        old.copy_from_slice(new);
        true
    }

    pub(super) fn invalid(self) -> PrecompileError {
        let offset = U256::from(self.offset);
        let length = U256::from(self.length);
        PrecompileError::custom(&IContractDatabase::InvalidField { offset, length })
    }
}
