//! Keys and records of the observation index.
//!
//! Every integer below is a compact integer: one byte if it is below 224, and otherwise the byte 223 + n followed by n
//! big-endian bytes. This encoding sorts numerically, and no integer is a prefix of another.
//!
//! ```text
//! column                  key                                                value
//! observation_blocks      block                                              the block's rows
//! observations            bucket, name, time in bucket, block, row index     row body
//! observation_index       epoch, name, block                                 empty
//!                         epoch, 0, bucket, block                            empty
//! observation_directory   0, name, block                                     empty
//!                         1, name, bucket, block                             empty
//!                         2, source, subject, property, bucket, block        empty
//! observation_names       0, name 32         and     1, number               the other one
//!                         2, field           and     3, number               the other one
//!                         4, instance 32                                     fleet 32
//!                         5, source 32, be8 block                            be8 timestamp
//!                         5, zero 32, be8 block                              be8 timestamp, the block's sources
//! bindings                contract 20, key 32, be8 block, be4 log index      mapping ID 32 (zero removes the binding)
//!
//! row of a block   source, zigzag(time - time of the previous row), 2 * body length + is_listed, body
//! row body         partner, transaction, log index + 1 (0 without a log), values
//! partner          0 if source and subject are the name under which the row is stored, 2 * subject if that name is the
//!                  source, and 2 * source + 1 if it is the subject
//! value            2 * field + has_data, zigzag(number), and with data: length, data
//! field            origin, mapping, fleet (or 0), property, kind, exponent as a byte, time source, trust level,
//!                  possible duplicate + 2 * is repeat, then the unit
//! ```
use super::RecordCursor;
use crate::{StorageError, columns::Column, observations::ObservationOrigin};
use alloy_primitives::{Address, B256, Bytes, U256};

/// The first byte of a compact integer with one further byte. Smaller integers are their own encoding.
pub(super) const LONG: u8 = 224;
/// A bucket spans 2^22 ms of event time, or 70 minutes. Larger buckets are rewritten more often by compactions, and
/// smaller ones cost a query more seeks.
const BUCKET_BITS: u32 = 22;
/// An epoch spans 2^12 blocks.
const EPOCH_BITS: u32 = 12;

/// The name under which `observation_index` lists the buckets of each block. Real names start at 1.
pub(crate) const BUCKETS: u64 = 0;
/// The directory entries that list the epochs in which a name occurs.
pub(crate) const EPOCHS_OF_NAME: u64 = 0;
/// The directory entries that list the buckets in which a source or subject occurs.
pub(crate) const BUCKETS_OF_NAME: u64 = 1;
/// The directory entries that list the buckets in which a source reports a property of a subject.
pub(crate) const BUCKETS_OF_SERIES: u64 = 2;
/// The first byte of the key under which the fleet of an instance is stored.
pub(crate) const FLEET_OF: u8 = 4;
/// The first byte of the keys of the blocks with skipped logs or calls.
pub(crate) const SKIPPED: u8 = 5;

pub(crate) const fn bucket_of(time_ms: u64) -> u64 {
    time_ms >> BUCKET_BITS
}

pub(crate) const fn bucket_start(bucket: u64) -> u64 {
    bucket << BUCKET_BITS
}

pub(crate) const fn epoch_of(block: u64) -> u64 {
    block >> EPOCH_BITS
}

/// Returns the first and the last block of the epoch that contains `block`.
pub(crate) const fn epoch_around(block: u64) -> (u64, u64) {
    (epoch_of(block) << EPOCH_BITS, block | !(u64::MAX << EPOCH_BITS))
}

/// The observations of one message that share their subject and time. Names and fields are dictionary numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) source: u64,
    pub(crate) subject: u64,
    pub(crate) time_ms: u64,
    pub(crate) transaction: u32,
    pub(crate) log: Option<u32>,
    pub(crate) values: Vec<Value>,
}

/// One value of a [`Row`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Value {
    pub(crate) field: u64,
    pub(crate) number: U256,
    pub(crate) data: Bytes,
}

/// The attributes of an observation that repeat across messages and devices. They are stored once, in the dictionary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Field {
    pub(crate) origin: ObservationOrigin,
    pub(crate) mapping: u64,
    /// The fleet of the source, or zero.
    pub(crate) fleet: u64,
    pub(crate) property: u64,
    pub(crate) kind: u8,
    pub(crate) exponent: i8,
    pub(crate) time_source: u8,
    pub(crate) trust_level: u8,
    pub(crate) possible_duplicate: bool,
    /// Whether the index had the same measurement already. Release 0.4.0 reads this as a possible duplicate.
    pub(crate) is_repeat: bool,
    pub(crate) unit: String,
}

/// A row in the record of a block, whose body has not been decoded yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BlockRow<'a> {
    pub(crate) source: u64,
    pub(crate) time_ms: u64,
    /// Whether the row wrote directory entries, which are deleted with it.
    pub(crate) is_listed: bool,
    pub(crate) body: &'a [u8],
}

/// Appends a compact integer.
pub(crate) fn put_integer(bytes: &mut Vec<u8>, integer: u64) {
    if integer < u64::from(LONG) {
        bytes.push(integer as u8);
        return;
    }
    // Appending eight bytes and dropping the excess avoids a call that copies a variable number of them.
    let zeros = integer.leading_zeros() / 8;
    bytes.push((LONG + 7).saturating_sub(zeros as u8));
    bytes.extend_from_slice(&(integer << zeros.saturating_mul(8)).to_be_bytes());
    bytes.truncate(bytes.len().saturating_sub(zeros as usize));
}

/// Appends a number in two's complement as the compact integer of its zigzag form.
fn put_number(bytes: &mut Vec<u8>, number: U256) {
    let doubled = number.wrapping_shl(1);
    let zigzag = if number.bit(255) { !doubled } else { doubled };
    if let [small, 0, 0, 0] = zigzag.into_limbs() {
        put_integer(bytes, small);
        return;
    }
    let zeros = zigzag.leading_zeros() / 8;
    bytes.push((LONG + 31).saturating_sub(zeros as u8));
    bytes.extend_from_slice(&zigzag.to_be_bytes::<32>()[zeros..]);
}

/// Encodes a sequence of compact integers.
pub(crate) fn key(integers: &[u64]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(32);
    put_integers(&mut bytes, integers);
    bytes
}

/// Appends a sequence of compact integers.
pub(crate) fn put_integers(bytes: &mut Vec<u8>, integers: &[u64]) {
    integers.iter().for_each(|integer| put_integer(bytes, *integer));
}

/// Returns the integers of a row's key in `observations`.
pub(crate) fn row_key(name: u64, time_ms: u64, block: u64, index: u32) -> [u64; 5] {
    let bucket = bucket_of(time_ms);
    [bucket, name, time_ms.wrapping_sub(bucket_start(bucket)), block, index.into()]
}

impl Row {
    /// Appends the body for storage under `name`, which is the row's source or subject.
    pub(crate) fn encode(&self, name: u64, bytes: &mut Vec<u8>) {
        let partner = match (name == self.source, name == self.subject) {
            (true, true) => 0,
            (true, false) => self.subject << 1,
            (false, _) => self.source << 1 | 1,
        };
        let log = self.log.map_or(0, |log| u64::from(log).saturating_add(1));
        put_integers(bytes, &[partner, self.transaction.into(), log]);
        for Value { field, number, data } in &self.values {
            put_integer(bytes, field << 1 | u64::from(!data.is_empty()));
            put_number(bytes, *number);
            if !data.is_empty() {
                put_integer(bytes, data.len() as u64);
                bytes.extend_from_slice(data);
            }
        }
    }

    /// Replaces this row with the one whose `body` is stored under `name`. Scans reuse one row to avoid allocations.
    pub(crate) fn decode(&mut self, name: u64, time_ms: u64, body: &[u8]) -> Result<(), StorageError> {
        let mut cursor = RecordCursor::new(Column::Observations.name(), body);
        (self.source, self.subject) = match cursor.integer::<u64>()? {
            0 => (name, name),
            partner if partner & 1 == 0 => (name, partner >> 1),
            partner => (partner >> 1, name),
        };
        self.time_ms = time_ms;
        self.transaction = cursor.integer()?;
        let log = cursor.integer::<u64>()?.checked_sub(1).map(u32::try_from).transpose();
        self.log = log.map_err(|_| cursor.corrupt("a log index is out of range".into()))?;
        self.values.clear();
        while !cursor.is_empty() {
            let field: u64 = cursor.integer()?;
            let zigzag = U256::from_be_slice(cursor.digits()?);
            let number = if zigzag.bit(0) { !zigzag.wrapping_shr(1) } else { zigzag.wrapping_shr(1) };
            let data = match field & 1 {
                0 => Bytes::new(),
                _ => cursor.integer().and_then(|length| cursor.take(length)).map(Bytes::copy_from_slice)?,
            };
            self.values.push(Value { field: field >> 1, number, data });
        }
        Ok(())
    }
}

impl BlockRow<'_> {
    /// Returns the subject without decoding the values.
    pub(crate) fn subject(&self) -> Result<u64, StorageError> {
        let partner: u64 = RecordCursor::new(Column::ObservationBlocks.name(), self.body).integer()?;
        Ok(if partner == 0 { self.source } else { partner >> 1 })
    }

    /// Appends the row to the record of a block, whose last row has the time `previous_ms` (zero for the first row).
    pub(crate) fn encode(&self, previous_ms: u64, record: &mut Vec<u8>) {
        let step = self.time_ms.wrapping_sub(previous_ms);
        put_integer(record, self.source);
        put_integer(record, if step >> 63 == 1 { !(step << 1) } else { step << 1 });
        put_integer(record, (self.body.len() as u64) << 1 | u64::from(self.is_listed));
        record.extend_from_slice(self.body);
    }
}

/// Splits the record of a block into its rows.
pub(crate) fn decode_block(record: &[u8]) -> Result<Vec<BlockRow<'_>>, StorageError> {
    let mut cursor = RecordCursor::new(Column::ObservationBlocks.name(), record);
    let mut rows = Vec::new();
    let mut time_ms = 0u64;
    while !cursor.is_empty() {
        let source: u64 = cursor.integer()?;
        let step: u64 = cursor.integer()?;
        let length: usize = cursor.integer()?;
        time_ms = time_ms.wrapping_add(if step & 1 == 1 { !(step >> 1) } else { step >> 1 });
        rows.push(BlockRow { source, time_ms, is_listed: length & 1 == 1, body: cursor.take(length >> 1)? });
    }
    Ok(rows)
}

impl Field {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = key(&[
            self.origin as u64,
            self.mapping,
            self.fleet,
            self.property,
            self.kind.into(),
            self.exponent.cast_unsigned().into(),
            self.time_source.into(),
            self.trust_level.into(),
            u64::from(self.possible_duplicate) | u64::from(self.is_repeat) << 1,
        ]);
        bytes.extend_from_slice(self.unit.as_bytes());
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        let column = Column::ObservationNames.name();
        let mut cursor = RecordCursor::new(column, bytes);
        let origin: usize = cursor.integer()?;
        let origin =
            *ObservationOrigin::ALL.get(origin).ok_or_else(|| cursor.corrupt(format!("unknown origin {origin}")))?;
        let mapping = cursor.integer()?;
        let fleet = cursor.integer()?;
        let property = cursor.integer()?;
        let kind = cursor.integer()?;
        let exponent = cursor.integer::<u8>()?.cast_signed();
        let time_source = cursor.integer()?;
        let trust_level = cursor.integer()?;
        let marks: u8 = cursor.integer()?;
        Ok(Self {
            origin,
            mapping,
            fleet,
            property,
            kind,
            exponent,
            time_source,
            trust_level,
            possible_duplicate: marks & 1 != 0,
            is_repeat: marks & 2 != 0,
            unit: String::from_utf8(cursor.rest().to_vec())
                .map_err(|_| StorageError::Corrupt { column, reason: "a unit is not valid UTF-8".into() })?,
        })
    }
}

/// Returns the key in `observation_names` under which the fleet of an instance is stored.
pub(crate) fn fleet_key(instance: &B256) -> Vec<u8> {
    [&[FLEET_OF], instance.as_slice()].concat()
}

/// Encodes a 20-byte contract address, a 32-byte key, a be8 block number and a be4 log index.
pub(crate) fn binding_key(contract: &Address, key: &B256, block: u64, log: u32) -> [u8; 64] {
    let mut bytes = [0; 64];
    bytes[..20].copy_from_slice(contract.as_slice());
    bytes[20..52].copy_from_slice(key.as_slice());
    bytes[52..].copy_from_slice(&super::key::chunk_key(block, log));
    bytes
}

/// Returns the block number in the key of a binding.
pub(crate) fn binding_block(key: &[u8]) -> Result<u64, StorageError> {
    let mut cursor = RecordCursor::new(Column::Bindings.name(), key);
    cursor.take(52)?;
    cursor.u64()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;
    use proptest::prelude::*;

    fn row() -> Row {
        let values = vec![
            Value { field: 1, number: U256::from(2_150), data: Bytes::new() },
            Value { field: 2, number: U256::MAX, data: Bytes::from_static(&[7, 8]) },
        ];
        Row { source: 5, subject: 6, time_ms: 0x0140_0102, transaction: 2, log: Some(300), values }
    }

    fn body_of(row: &Row, name: u64) -> Vec<u8> {
        let mut body = Vec::new();
        row.encode(name, &mut body);
        body
    }

    fn field() -> Field {
        Field {
            origin: ObservationOrigin::Event,
            mapping: 2,
            fleet: 3,
            property: 4,
            kind: 0,
            exponent: -2,
            time_source: 2,
            trust_level: 1,
            possible_duplicate: true,
            is_repeat: false,
            unit: "Cel".into(),
        }
    }

    #[test]
    fn records_match_golden_bytes() {
        let row = row();
        for (name, golden) in [(5, "0c02e1012d02e110cc0501020708"), (6, "0b02e1012d02e110cc0501020708")] {
            assert_eq!(hex::encode(body_of(&row, name)), golden);
            let mut decoded = Row::default();
            decoded.decode(name, row.time_ms, &body_of(&row, name)).unwrap();
            assert_eq!(decoded, row);
        }
        let rows = [
            BlockRow { source: 5, time_ms: 1_000, is_listed: true, body: &[0, 1, 0] },
            BlockRow { source: 6, time_ms: 999, is_listed: false, body: &[14, 1, 0] },
        ];
        let mut record = Vec::new();
        rows[0].encode(0, &mut record);
        rows[1].encode(1_000, &mut record);
        assert_eq!(hex::encode(&record), "05e107d0070001000601060e0100");
        assert_eq!(decode_block(&record).unwrap(), rows);
        assert_eq!(rows.map(|row| row.subject().unwrap()), [5, 7]);
        assert_eq!(hex::encode(field().encode()), "0102030400e0fe02010143656c");
        assert_eq!(Field::decode(&field().encode()).unwrap(), field());
        let repeat = Field { possible_duplicate: false, is_repeat: true, ..field() };
        assert_eq!(hex::encode(repeat.encode()), "0102030400e0fe02010243656c");
        assert_eq!(Field::decode(&repeat.encode()).unwrap(), repeat);
    }

    #[test]
    fn keys_match_golden_bytes() {
        assert_eq!(hex::encode(key(&[0, 223, 224, 256, u64::MAX])), "00dfe0e0e10100e7ffffffffffffffff");
        assert_eq!(hex::encode(key(&row_key(9, row().time_ms, 0x0304, 7))), "0509e10102e1030407");
        assert_eq!((epoch_of(4_096), epoch_around(4_097)), (1, (4_096, 8_191)));
        let word = B256::repeat_byte(0xcc);
        assert_eq!(hex::encode(fleet_key(&word)), format!("04{}", "cc".repeat(32)));
        let binding = binding_key(&Address::repeat_byte(0xaa), &word, 1, 2);
        assert_eq!(hex::encode(binding), format!("{}{}000000000000000100000002", "aa".repeat(20), "cc".repeat(32)));
        assert_eq!(binding_block(&binding).unwrap(), 1);
    }

    #[test]
    fn rejects_corrupt_records() {
        let body = body_of(&row(), 5);
        assert!(Row::default().decode(5, 0, &body[..body.len() - 1]).is_err());
        assert!(Row::default().decode(5, 0, &hex!("e8010000000000000000 00 00")).is_err(), "an integer of nine bytes");
        assert!(decode_block(&[5, 0, 8, 1]).is_err());
        let mut bytes = field().encode();
        bytes.push(0xff);
        assert!(Field::decode(&bytes).unwrap_err().to_string().contains("not valid UTF-8"));
        bytes[0] = 9;
        assert!(Field::decode(&bytes).unwrap_err().to_string().contains("origin 9"));
    }

    proptest! {
        #[test]
        fn keys_sort_like_their_integers(integers in any::<[u64; 4]>(), shifts in any::<[u8; 4]>()) {
            let [a, b, c, d] = std::array::from_fn(|at| integers[at] >> (shifts[at] % 64));
            prop_assert_eq!(key(&[a, b]).cmp(&key(&[c, d])), (a, b).cmp(&(c, d)));
        }

        #[test]
        fn numbers_have_their_shortest_encoding(limbs in any::<[u64; 4]>(), shift in 1usize..256) {
            // The zigzag form of a number that is not negative is its double.
            let number = U256::from_limbs(limbs) >> shift;
            let digits = (number << 1usize).to_be_bytes_trimmed_vec();
            let expected = match digits[..] {
                [] => vec![0],
                [small] if small < 224 => vec![small],
                _ => [vec![223 + digits.len() as u8], digits.clone()].concat(),
            };
            let mut bytes = Vec::new();
            put_number(&mut bytes, number);
            prop_assert_eq!(bytes, expected);
        }

        #[test]
        fn any_number_round_trips(limbs in any::<[u64; 4]>(), shift in 0usize..256) {
            let mut row = row();
            row.values[0].number = U256::from_limbs(limbs).arithmetic_shr(shift);
            let mut decoded = Row::default();
            decoded.decode(5, row.time_ms, &body_of(&row, 5)).unwrap();
            prop_assert_eq!(decoded, row);
        }
    }
}
