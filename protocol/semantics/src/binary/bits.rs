//! Bit-level access to a payload.
use num_bigint::{BigInt, Sign};

/// The order of bits within a byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BitOrder {
    /// Most significant bit first, as in network protocols.
    MsbFirst,
    /// Least significant bit first, as in C bit fields on most devices.
    LsbFirst,
}

/// The byte order of a multi-byte number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Endian {
    /// Big endian (ABCD).
    Big,
    /// Little endian (DCBA).
    Little,
    /// Low word first (CDAB), as many Modbus devices store numbers that span two registers.
    LowWordFirst,
    /// Bytes swapped within each word (BADC).
    SwappedBytes,
}

impl Endian {
    /// Converts bytes between this order and big endian. The conversion is its own inverse.
    pub(super) fn ordered(self, mut bytes: Vec<u8>) -> Vec<u8> {
        match self {
            Self::Big => {}
            Self::Little => bytes.reverse(),
            Self::LowWordFirst => bytes = bytes.rchunks(2).flatten().copied().collect(),
            Self::SwappedBytes => bytes.chunks_mut(2).for_each(<[u8]>::reverse),
        }
        bytes
    }
}

/// Reads an unsigned number of `count` bits at bit offset `at`. Returns `None` if it extends past the end.
pub(crate) fn get(bytes: &[u8], at: usize, count: usize, order: BitOrder, endian: Endian) -> Option<BigInt> {
    let end = at.checked_add(count)?;
    if end.div_ceil(8) > bytes.len() {
        return None;
    }
    let covered = bytes.get(at / 8..end.div_ceil(8))?;
    if at.is_multiple_of(8) && count.is_multiple_of(8) {
        return Some(match endian {
            Endian::Big => BigInt::from_bytes_be(Sign::Plus, covered),
            Endian::Little => BigInt::from_bytes_le(Sign::Plus, covered),
            other => BigInt::from_bytes_be(Sign::Plus, &other.ordered(covered.to_vec())),
        });
    }
    let whole = match order {
        BitOrder::MsbFirst => {
            let trailing_bits = end.next_multiple_of(8).checked_sub(end)?;
            BigInt::from_bytes_be(Sign::Plus, covered) >> trailing_bits
        }
        BitOrder::LsbFirst => BigInt::from_bytes_le(Sign::Plus, covered) >> (at % 8),
    };
    Some(whole & ((BigInt::from(1) << count) - 1u32))
}

/// Writes an unsigned number of `count` bits at bit offset `at`, growing the buffer as needed. The target bits must be
/// zero.
pub(crate) fn put(bytes: &mut Vec<u8>, at: usize, count: usize, order: BitOrder, endian: Endian, number: &BigInt) {
    let end = at.saturating_add(count);
    if bytes.len() < end.div_ceil(8) {
        bytes.resize(end.div_ceil(8), 0);
    }
    let lowest_first = order == BitOrder::LsbFirst;
    let aligned = at.is_multiple_of(8) && count.is_multiple_of(8);
    let endian = match (aligned, lowest_first) {
        (true, _) => endian,
        (false, true) => Endian::Little,
        (false, false) => Endian::Big,
    };
    let shift = match (aligned, lowest_first) {
        (true, _) => 0,
        (false, true) => at % 8,
        (false, false) => end.next_multiple_of(8).saturating_sub(end),
    };
    let mut raw = (number << shift).to_bytes_le().1;
    let covered = end.div_ceil(8).saturating_sub(at / 8);
    raw.resize(covered, 0);
    raw.reverse();
    let raw = endian.ordered(raw);
    for (byte, more) in bytes.iter_mut().skip(at / 8).zip(raw) {
        *byte |= more;
    }
}

/// Splits a BCD number into its sign and digits. The minus sign is the top bit if the field is signed, and otherwise
/// 0xF in the top digit (EN 13757-3, type A).
pub(super) fn decimal_sign(number: BigInt, width: u64, signed: bool) -> (bool, BigInt) {
    let (mark, bits) = if signed { (1u32, 1) } else { (0xf, 4) };
    let shift = width.saturating_sub(bits);
    let sign = BigInt::from(mark) << shift;
    if width > 4 && (&number >> shift) == BigInt::from(mark) { (true, number - sign) } else { (false, number) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_bits_in_both_orders() {
        let bytes = [0b1010_0001, 0b1100_0011, 0x34];
        let high =
            |at, count| get(&bytes, at, count, BitOrder::MsbFirst, Endian::Big).map(|n| u32::try_from(n).unwrap());
        let low =
            |at, count| get(&bytes, at, count, BitOrder::LsbFirst, Endian::Little).map(|n| u32::try_from(n).unwrap());
        assert_eq!((high(0, 4), high(4, 8), high(7, 2)), (Some(0b1010), Some(0b0001_1100), Some(0b11)));
        assert_eq!((low(0, 4), low(4, 8), low(7, 2)), (Some(0b0001), Some(0b0011_1010), Some(0b11)));
        assert_eq!((high(8, 16), low(8, 16)), (Some(0xc334), Some(0x34c3)));
        assert_eq!((high(17, 8), high(24, 0), high(23, 1)), (None, Some(0), Some(0)));
    }

    #[test]
    fn bits_round_trip() {
        for order in [BitOrder::MsbFirst, BitOrder::LsbFirst] {
            for (at, count, number) in [(0, 8, 0x5a), (3, 5, 21), (5, 13, 4_321), (8, 16, 0xbeef), (4, 8, 0xc3)] {
                let mut bytes = Vec::new();
                let endian = if order == BitOrder::LsbFirst { Endian::Little } else { Endian::Big };
                put(&mut bytes, at, count, order, endian, &BigInt::from(number));
                assert_eq!(get(&bytes, at, count, order, endian), Some(BigInt::from(number)), "{at} {count}");
            }
        }
    }

    #[test]
    fn supports_word_and_byte_swapping() {
        let number = BigInt::from(0x0102_0304_0506_0708u64);
        for (endian, expected) in [
            (Endian::Big, [1, 2, 3, 4, 5, 6, 7, 8]),
            (Endian::Little, [8, 7, 6, 5, 4, 3, 2, 1]),
            (Endian::LowWordFirst, [7, 8, 5, 6, 3, 4, 1, 2]),
            (Endian::SwappedBytes, [2, 1, 4, 3, 6, 5, 8, 7]),
        ] {
            let mut bytes = Vec::new();
            put(&mut bytes, 0, 64, BitOrder::MsbFirst, endian, &number);
            assert_eq!(bytes, expected);
            assert_eq!(get(&bytes, 0, 64, BitOrder::MsbFirst, endian), Some(number.clone()));
        }
    }
}
