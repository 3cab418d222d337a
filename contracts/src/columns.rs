//! Parses the column declaration of a Contract Database table, and decodes rows with it.
//!
//! ```text
//! uint8 status, address indexed customer, uint64 sorted due, bytes32 unique reference, string origin
//!
//! row   the columns in order: one of a fixed size as by abi.encodePacked,
//!       and a `string` or `bytes` as a 2-byte length and the data
//! ```
//!
//! A table grows at the end, so an older row ends early. The columns that it lacks have their defaults: zero, or empty.
use alloc::{
    borrow::ToOwned,
    format,
    string::{String, ToString},
    vec::Vec,
};
use alloy_primitives::{Address, Bytes, I256, U256};
use core::fmt;

/// The maximum number of characters in a column name.
const NAME_CHARS_MAX: usize = 64;
/// The size in bytes of the length prefix of a `string` or `bytes` column.
const LENGTH_BYTES: usize = 2;
/// The maximum size in bytes of a sorted column.
const SORTED_BYTES_MAX: usize = 8;

/// A column of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// The column's name, which is a Solidity identifier.
    pub name: String,
    /// The column's Solidity type.
    pub kind: ColumnKind,
    /// The index on the column.
    pub index: ColumnIndex,
    /// The byte offset in a row whose `string` and `bytes` columns are empty, plus [`Self::DISPLACED`] if one of those
    /// comes before this column. The precompile takes it as the offset of a field or an index.
    pub offset: usize,
}

/// The Solidity type of a column. Types that exist in several sizes carry their size in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColumnKind {
    /// `uint8` to `uint256`.
    Uint(usize),
    /// `int8` to `int256`.
    Int(usize),
    /// `bytes1` to `bytes32`.
    FixedBytes(usize),
    /// `address`.
    Address,
    /// `bool`.
    Bool,
    /// `string`.
    String,
    /// `bytes`.
    Bytes,
}

/// The kind of index on a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColumnIndex {
    /// No index.
    None,
    /// `indexed`: finds the rows with a given value.
    Equal,
    /// `unique`: finds the only row with a given value.
    Unique,
    /// `sorted`: finds the rows whose value lies in a range.
    Sorted,
}

/// The decoded value of a column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ColumnValue {
    /// An unsigned integer.
    Uint(U256),
    /// A signed integer.
    Int(I256),
    /// A fixed-size or dynamic byte array.
    Bytes(Bytes),
    /// An address.
    Address(Address),
    /// A boolean.
    Bool(bool),
    /// A string. Invalid UTF-8 is replaced with U+FFFD.
    String(String),
}

/// An invalid column declaration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ColumnsError(String);

impl fmt::Display for ColumnsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl core::error::Error for ColumnsError {}

impl Column {
    /// The addend that marks an offset which depends on the row. No row is that long.
    pub const DISPLACED: usize = 0x8000;

    /// Parses a comma-separated column declaration.
    ///
    /// # Errors
    /// Returns an error if a type or name is invalid, a name occurs twice, or a column's type does not support its
    /// index.
    pub fn parse_all(text: &str) -> Result<Vec<Self>, ColumnsError> {
        let mut columns: Vec<Self> = Vec::new();
        let mut offset = 0usize;
        for part in text.split(',') {
            let mut column = Self::parse(part.trim())?;
            let reject = |reason: &str| Err(ColumnsError(format!("{}: {reason}", column.name)));
            if columns.iter().any(|other| other.name == column.name) {
                return reject("there are two columns with this name");
            }
            let length = column.kind.bytes();
            match (column.index, length) {
                (ColumnIndex::None, _) => {}
                (_, None) => {
                    return reject("string and bytes columns cannot be indexed; index a hash of the value instead");
                }
                (ColumnIndex::Sorted, Some(length))
                    if length > SORTED_BYTES_MAX || !matches!(column.kind, ColumnKind::Uint(_)) =>
                {
                    return reject("only uint8 to uint64 columns can be sorted");
                }
                _ => {}
            }
            column.offset = offset;
            offset = offset.saturating_add(column.kind.default_bytes());
            if length.is_none() {
                offset |= Self::DISPLACED;
            }
            columns.push(column);
        }
        Ok(columns)
    }

    fn parse(text: &str) -> Result<Self, ColumnsError> {
        let reject = |reason: &str| ColumnsError(format!("{text:?} {reason}"));
        let words: Vec<&str> = text.split_whitespace().collect();
        let (kind, index, name) = match words.as_slice() {
            [kind, name] => (*kind, ColumnIndex::None, *name),
            [kind, "indexed", name] => (*kind, ColumnIndex::Equal, *name),
            [kind, "unique", name] => (*kind, ColumnIndex::Unique, *name),
            [kind, "sorted", name] => (*kind, ColumnIndex::Sorted, *name),
            _ => {
                return Err(reject(
                    "is not a column; expected a type, optionally indexed, unique or sorted, and a name",
                ));
            }
        };
        let kind = ColumnKind::parse(kind).ok_or_else(|| reject("does not have a supported Solidity type"))?;
        let is_name = name.len() <= NAME_CHARS_MAX
            && name.starts_with(|first: char| first.is_ascii_lowercase())
            && name.chars().all(|character| character.is_ascii_alphanumeric());
        if !is_name {
            return Err(reject("needs a name of letters and digits that starts with a lowercase letter"));
        }
        Ok(Self { name: name.to_owned(), kind, index, offset: 0 })
    }

    /// Decodes the values of a row. Returns `None` if the row is empty or ends within a column.
    pub fn read_all(columns: &[Self], row: &[u8]) -> Option<Vec<ColumnValue>> {
        let mut rest = row;
        let mut values = Vec::with_capacity(columns.len());
        for column in columns {
            if rest.is_empty() && !row.is_empty() {
                values.push(column.kind.read([0; 32].get(..column.kind.bytes().unwrap_or_default())?));
                continue;
            }
            let length = match column.kind.bytes() {
                Some(length) => length,
                None => usize::from(u16::from_be_bytes(*take(&mut rest, LENGTH_BYTES)?.first_chunk()?)),
            };
            values.push(column.kind.read(take(&mut rest, length)?));
        }
        Some(values)
    }
}

fn take<'a>(rest: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (taken, after) = rest.split_at_checked(length)?;
    *rest = after;
    Some(taken)
}

impl ColumnKind {
    fn parse(text: &str) -> Option<Self> {
        let digits = text.trim_start_matches(|character: char| character.is_ascii_alphabetic());
        let name = text.get(..text.len().checked_sub(digits.len())?)?;
        if digits.is_empty() {
            return match name {
                "address" => Some(Self::Address),
                "bool" => Some(Self::Bool),
                "string" => Some(Self::String),
                "bytes" => Some(Self::Bytes),
                _ => None,
            };
        }
        let number: usize = digits.parse().ok().filter(|number: &usize| number.to_string() == digits)?;
        let whole = number.checked_div(8).filter(|bytes| bytes.checked_mul(8) == Some(number));
        match (name, whole) {
            ("uint", Some(bytes @ 1..=32)) => Some(Self::Uint(bytes)),
            ("int", Some(bytes @ 1..=32)) => Some(Self::Int(bytes)),
            ("bytes", _) if (1..=32).contains(&number) => Some(Self::FixedBytes(number)),
            _ => None,
        }
    }

    /// Returns the size in bytes, or `None` for a dynamic type.
    pub fn bytes(self) -> Option<usize> {
        match self {
            Self::Uint(bytes) | Self::Int(bytes) | Self::FixedBytes(bytes) => Some(bytes),
            Self::Address => Some(20),
            Self::Bool => Some(1),
            Self::String | Self::Bytes => None,
        }
    }

    /// Returns the size in bytes of the type's default value in a row.
    pub fn default_bytes(self) -> usize {
        self.bytes().unwrap_or(LENGTH_BYTES)
    }

    fn read(self, bytes: &[u8]) -> ColumnValue {
        match self {
            Self::Uint(_) => ColumnValue::Uint(U256::from_be_slice(bytes)),
            Self::Int(_) => ColumnValue::Int(signed(bytes)),
            Self::FixedBytes(_) | Self::Bytes => ColumnValue::Bytes(Bytes::copy_from_slice(bytes)),
            Self::Address => ColumnValue::Address(Address::from_slice(bytes)),
            Self::Bool => ColumnValue::Bool(bytes.iter().any(|byte| *byte != 0)),
            Self::String => ColumnValue::String(String::from_utf8_lossy(bytes).into_owned()),
        }
    }
}

/// Decodes a big-endian two's complement number of up to 32 bytes.
fn signed(bytes: &[u8]) -> I256 {
    let is_negative = bytes.first().is_some_and(|first| first & 0x80 != 0);
    let mut word = [if is_negative { 0xff } else { 0 }; 32];
    for (target, byte) in word.iter_mut().rev().zip(bytes.iter().rev()) {
        *target = *byte;
    }
    I256::from_be_bytes(word)
}

/// Writes the column as it is declared.
impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let index = match self.index {
            ColumnIndex::None => "",
            ColumnIndex::Equal => " indexed",
            ColumnIndex::Unique => " unique",
            ColumnIndex::Sorted => " sorted",
        };
        write!(f, "{}{index} {}", self.kind, self.name)
    }
}

impl fmt::Display for ColumnKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Uint(bytes) => write!(f, "uint{}", bytes.saturating_mul(8)),
            Self::Int(bytes) => write!(f, "int{}", bytes.saturating_mul(8)),
            Self::FixedBytes(bytes) => write!(f, "bytes{bytes}"),
            Self::Address => f.write_str("address"),
            Self::Bool => f.write_str("bool"),
            Self::String => f.write_str("string"),
            Self::Bytes => f.write_str("bytes"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    const SHIPMENT: &str =
        "uint8 status, address indexed customer, int16 degrees, bytes2 unique code, string origin, bytes note";

    #[test]
    fn decodes_rows_by_their_columns() {
        let columns = Column::parse_all(SHIPMENT).unwrap();
        let offsets: Vec<_> = columns.iter().map(|column| column.offset).collect();
        assert_eq!(offsets, [0, 1, 21, 23, 25, Column::DISPLACED + 27]);
        assert_eq!(columns[1].index, ColumnIndex::Equal);
        let row = [&[3][..], &[7; 20], &[0xff, 0xfe], b"NO", &[0, 4], b"Oslo", &[0, 0]].concat();
        let expected = vec![
            ColumnValue::Uint(U256::from(3)),
            ColumnValue::Address(Address::repeat_byte(7)),
            ColumnValue::Int(I256::try_from(-2).unwrap()),
            ColumnValue::Bytes(Bytes::from_static(b"NO")),
            ColumnValue::String("Oslo".into()),
            ColumnValue::Bytes(Bytes::new()),
        ];
        assert_eq!(Column::read_all(&columns, &row), Some(expected));
        assert_eq!(Column::read_all(&columns, &row[..row.len() - 1]), None);
    }

    #[test]
    fn an_older_row_has_the_defaults_of_later_columns() {
        let columns = Column::parse_all("string origin, uint16 grams, bytes note, address carrier").unwrap();
        let expected = vec![
            ColumnValue::String("Oslo".into()),
            ColumnValue::Uint(U256::ZERO),
            ColumnValue::Bytes(Bytes::new()),
            ColumnValue::Address(Address::ZERO),
        ];
        assert_eq!(Column::read_all(&columns, b"\0\x04Oslo"), Some(expected));
        assert_eq!(Column::read_all(&columns, b"\0\x04Oslo\0"), None);
    }

    #[test]
    fn rejects_invalid_declarations() {
        for wrong in [
            "",
            "uint8",
            "uint8 a,",
            "uint7 a",
            "uint08 a",
            "uint264 a",
            "bytes33 a",
            "bytes0 a",
            "float a",
            "uint8 A",
            "uint8 a b",
            "uint8 a, uint8 a",
            "string indexed a",
            "uint72 sorted a",
            "int8 sorted a",
        ] {
            assert!(Column::parse_all(wrong).is_err(), "{wrong:?}");
        }
        for right in ["uint256 a", "bytes32 indexed a", "uint64 sorted a, bytes b", "string a, uint8 indexed b"] {
            Column::parse_all(right).unwrap();
        }
    }
}
