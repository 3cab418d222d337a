//! On-disk encodings of keys and records. Any change to a layout requires a migration in [`FORMAT`], unless the new
//! layout is recognizable and is written only once the rules stamp excludes older releases.
//!
//! Integers are big-endian so that keys sort numerically. In the layouts, `be8` is an eight-byte big-endian integer.
pub(crate) mod account;
pub(crate) mod block;
pub(crate) mod chunk;
pub(crate) mod key;
pub(crate) mod logs;
pub(crate) mod meta;
pub(crate) mod observation;
pub(crate) mod patch;
pub(crate) mod rollup;

use crate::StorageError;
use pervade_formats::Format;

/// The versions of the database. They are checked before RocksDB opens the directory, which would change it.
pub const FORMAT: Format = Format::new("database", 7, &[]);

/// A sequential decoder for one record.
pub(crate) struct RecordCursor<'a> {
    column: &'static str,
    rest: &'a [u8],
}

impl<'a> RecordCursor<'a> {
    pub(crate) const fn new(column: &'static str, bytes: &'a [u8]) -> Self {
        Self { column, rest: bytes }
    }

    /// Reads the next `count` bytes.
    pub(crate) fn take(&mut self, count: usize) -> Result<&'a [u8], StorageError> {
        let Some((taken, rest)) = self.rest.split_at_checked(count) else {
            return Err(self.corrupt(format!("expected {count} bytes, found {}", self.rest.len())));
        };
        self.rest = rest;
        Ok(taken)
    }

    /// Reads the next `N` bytes.
    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], StorageError> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, StorageError> {
        Ok(self.array::<1>()?[0])
    }
    pub(crate) fn u32(&mut self) -> Result<u32, StorageError> {
        Ok(u32::from_be_bytes(self.array()?))
    }
    pub(crate) fn u64(&mut self) -> Result<u64, StorageError> {
        Ok(u64::from_be_bytes(self.array()?))
    }

    /// Decodes the next RLP item.
    pub(crate) fn rlp<T: alloy_rlp::Decodable>(&mut self) -> Result<T, StorageError> {
        T::decode(&mut self.rest).map_err(|error| self.corrupt(format!("RLP: {error}")))
    }

    /// Returns the remaining bytes.
    pub(crate) fn rest(self) -> &'a [u8] {
        self.rest
    }

    /// Checks that no bytes remain.
    pub(crate) fn end(self) -> Result<(), StorageError> {
        match self.rest.len() {
            0 => Ok(()),
            left => Err(self.corrupt(format!("{left} trailing bytes"))),
        }
    }

    pub(crate) fn corrupt(&self, reason: String) -> StorageError {
        StorageError::Corrupt { column: self.column, reason }
    }

    /// Reads a [compact integer](observation) that fits in `T`.
    pub(crate) fn integer<T: TryFrom<u64>>(&mut self) -> Result<T, StorageError> {
        let digits = self.digits()?;
        let integer = digits.iter().fold(0u64, |integer, digit| integer << 8 | u64::from(*digit));
        let integer = T::try_from(integer).ok().filter(|_| digits.len() <= 8);
        integer.ok_or_else(|| self.corrupt("an integer is out of range".into()))
    }

    fn digits(&mut self) -> Result<&'a [u8], StorageError> {
        let first = self.take(1)?;
        match first[0].checked_sub(observation::LONG) {
            None => Ok(first),
            Some(more) => self.take(usize::from(more).saturating_add(1)),
        }
    }

    /// Returns whether all bytes have been read.
    pub(crate) const fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }
}

/// Strips the leading zeros from a big-endian integer.
pub(crate) fn trim_zeros(bytes: &[u8]) -> &[u8] {
    let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
    bytes.get(zeros..).unwrap_or_default()
}
