//! Decodes the binary EPC encodings of RFID tags (EPC Tag Data Standard 2.0, section 14.6), with numeric serial numbers
//! (96 bits) or alphanumeric ones (up to 212 bits).
//!
//! ```text
//!  bits  8       3       3          20 to 40        rest of a fixed total   integer, or 7 bits per character
//!        header  filter  partition  company prefix  reference               serial number
//! ```
use super::gs1;
use alloy_primitives::hex;

/// A binary EPC coding scheme.
struct EpcScheme {
    header: u8,
    /// The scheme's name in URNs.
    scheme: &'static str,
    /// The combined width of the company prefix and the reference, in bits.
    bits: usize,
    /// The combined number of digits in the company prefix and the reference. 0 means that the reference is an unpadded
    /// number or a string.
    digits: usize,
    serial: Serial,
}

/// The encoding of the serial number that follows the reference.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Serial {
    None,
    /// An integer of the given width in bits.
    Number(usize),
    /// An integer of the given width whose decimal digits are prefixed with a 1 to preserve leading zeros.
    Digits(usize),
    /// A zero-padded string of the given number of 7-bit characters.
    Text(usize),
    /// No serial number. The reference itself is a string.
    Reference,
}

const fn coding(header: u8, scheme: &'static str, bits: usize, digits: usize, serial: Serial) -> EpcScheme {
    EpcScheme { header, scheme, bits, digits, serial }
}

const SCHEMES: [EpcScheme; 17] = [
    coding(0x2c, "gdti", 41, 12, Serial::Number(41)),
    coding(0x2d, "gsrn", 58, 17, Serial::None),
    coding(0x2e, "gsrnp", 58, 17, Serial::None),
    coding(0x30, "sgtin", 44, 13, Serial::Number(38)),
    coding(0x31, "sscc", 58, 17, Serial::None),
    coding(0x32, "sgln", 41, 12, Serial::Number(41)),
    coding(0x33, "grai", 44, 12, Serial::Number(38)),
    coding(0x34, "giai", 82, 0, Serial::None),
    coding(0x36, "sgtin", 44, 13, Serial::Text(20)),
    coding(0x37, "grai", 44, 12, Serial::Text(16)),
    coding(0x38, "giai", 188, 0, Serial::Reference),
    coding(0x39, "sgln", 41, 12, Serial::Text(20)),
    coding(0x3c, "cpi", 51, 0, Serial::Number(31)),
    coding(0x3e, "gdti", 41, 12, Serial::Text(17)),
    coding(0x3f, "sgcn", 41, 12, Serial::Digits(41)),
    coding(0x40, "itip", 44, 13, Serial::Number(38)),
    coding(0x41, "itip", 44, 13, Serial::Text(20)),
];

/// The width of the company prefix in bits and in digits, indexed by partition value.
const PARTITIONS: [(usize, usize); 7] = [(40, 12), (37, 11), (34, 10), (30, 9), (27, 8), (24, 7), (20, 6)];
/// The header of a General Identifier (manager, class and serial number), which is not a GS1 key.
const GENERAL: u8 = 0x35;

/// Returns the canonical identifier of a tag, which is a Digital Link for GS1 keys. Returns `None` if the scheme is
/// unsupported or a number has too many digits. Trailing bits are ignored, because readers pad tags to whole words.
pub(crate) fn name(tag: &[u8]) -> Option<String> {
    let mut bits = TagBitReader { tag, at: 0 };
    let header = u8::try_from(bits.number(8)?).ok()?;
    if header == GENERAL {
        return Some(format!("urn:epc:id:gid:{}.{}.{}", bits.number(28)?, bits.number(24)?, bits.number(36)?));
    }
    let coding = SCHEMES.iter().find(|coding| coding.header == header)?;
    bits.number(3)?;
    let (prefix_bits, prefix_digits) = *PARTITIONS.get(usize::try_from(bits.number(3)?).ok()?)?;
    let prefix = padded(bits.number(prefix_bits)?, prefix_digits)?;
    let left = coding.bits.saturating_sub(prefix_bits);
    let mut urn = format!("id:{}:{prefix}.", coding.scheme);
    urn.push_str(&match (coding.serial, coding.digits) {
        (Serial::Reference, _) => bits.text(left / 7)?,
        (_, 0) => bits.number(left)?.to_string(),
        (_, digits) => padded(bits.number(left)?, digits.saturating_sub(prefix_digits))?,
    });
    if coding.scheme == "itip" {
        urn.push_str(&format!(".{:02}.{:02}", bits.number(7)?, bits.number(7)?));
    }
    match coding.serial {
        Serial::None | Serial::Reference => {}
        Serial::Number(count) => urn.push_str(&format!(".{}", bits.number(count)?)),
        Serial::Digits(count) => urn.push_str(&format!(".{}", bits.number(count)?.to_string().strip_prefix('1')?)),
        Serial::Text(count) => urn.push_str(&format!(".{}", bits.text(count)?)),
    }
    gs1::urn(&urn).as_ref().and_then(gs1::link)
}

/// Decodes a tag from hexadecimal digits. An odd number of digits is padded with a trailing zero.
pub(crate) fn bits(digits: &str) -> Option<Vec<u8>> {
    hex::decode(if digits.len().is_multiple_of(2) { digits.to_owned() } else { format!("{digits}0") }).ok()
}

/// A reader for the bits of a tag, most significant bit first.
struct TagBitReader<'t> {
    tag: &'t [u8],
    at: usize,
}

impl TagBitReader<'_> {
    fn number(&mut self, count: usize) -> Option<u128> {
        let mut number = 0u128;
        for _ in 0..count {
            let byte = self.tag.get(self.at / 8)?;
            let shift = u32::try_from(7usize.saturating_sub(self.at % 8)).ok()?;
            number = number.wrapping_shl(1) | u128::from(byte.wrapping_shr(shift) & 1);
            self.at = self.at.saturating_add(1);
        }
        Some(number)
    }

    /// Reads a zero-padded string of `count` 7-bit characters and percent-encodes it for a URN.
    fn text(&mut self, count: usize) -> Option<String> {
        let codes: Option<Vec<_>> = (0..count).map(|_| u8::try_from(self.number(7)?).ok().map(char::from)).collect();
        let text: String = codes?.into_iter().collect();
        let text = text.trim_end_matches('\0');
        (!text.is_empty() && !text.contains('\0')).then(|| gs1::encode(text))
    }
}

/// Zero-pads `number` to exactly `digits` digits. Returns `None` if it is longer.
fn padded(number: u128, digits: usize) -> Option<String> {
    let text = if digits == 0 && number == 0 { String::new() } else { format!("{number:0>digits$}") };
    (text.len() == digits).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identifier::canonical;

    /// The tags were encoded by epcpy 0.1.8.
    #[test]
    fn tags_and_urns_have_same_canonical_form() {
        for (tag, urn) in [
            ("30364433400D1EC00000007B", "urn:epc:id:sgtin:9506000.013435.123"),
            ("313644334042F69715000000", "urn:epc:id:sscc:9506000.1123456789"),
            ("32364522A400020000000005", "urn:epc:id:sgln:9521321.00001.5"),
            ("33364522A43FE6000000005A", "urn:epc:id:grai:9521321.65432.90"),
            ("34364522A40000000063D773", "urn:epc:id:giai:9521321.6543219"),
            ("2C164522A4000200000004D2", "urn:epc:id:gdti:9521321.00001.1234"),
            ("2D164522A4075BCD15000000", "urn:epc:id:gsrn:9521321.0123456789"),
            ("2E164522A4075BCD15000000", "urn:epc:id:gsrnp:9521321.0123456789"),
            ("350000001000002000000003", "urn:epc:id:gid:1.2.3"),
            ("36164433400D1ED9B2C2BF1000000000000000000000000000", "urn:epc:id:sgtin:9506000.013435.32a%2Fb"),
            ("36164433400D1EF0AEC4000000000000000000000000000000", "urn:epc:id:sgtin:9506000.013435.a.b"),
            ("37164522A43FE618B266D20DAC2BC000000000000000", "urn:epc:id:grai:9521321.65432.1234AZa%2F"),
            ("38164522A59B2C2BF10000000000000000000000000000000000", "urn:epc:id:giai:9521321.32a%2Fb"),
            ("39164522A4000305B800000000000000000000000000000000", "urn:epc:id:sgln:9521321.00001.A7"),
            ("3C164522A400010F80000015", "urn:epc:id:cpi:9521321.543.21"),
            ("3E164522A40003061430000000000000000000000000", "urn:epc:id:gdti:9521321.00001.ABC"),
            ("3F164522A40002000098A8E7", "urn:epc:id:sgcn:9521321.00001.0004711"),
            ("4014F4E4E40C0E40820000000F6C", "urn:epc:id:itip:4012345.012345.01.02.987"),
            ("4114F4E4E40C0E408282DC00000000000000000000000000000000", "urn:epc:id:itip:4012345.012345.01.02.A7"),
        ] {
            assert_eq!(name(&hex::decode(tag).unwrap()).as_deref(), Some(&*canonical(urn)), "{tag}");
        }
        for tag in ["", "30", "2F364433400D1EC00000007B", "303E4433400D1EC00000007B", "3036FFFFFFFFFFFFFFFFFFFF"] {
            assert!(name(&hex::decode(tag).unwrap()).is_none(), "{tag}");
        }
    }

    #[test]
    fn a_serial_number_is_not_empty_and_has_padding_only_at_its_end() {
        for (start, is_valid) in
            [("36164433400D1ED9B2", true), ("36164433400D1EC000", false), ("36164433400D1EC032", false)]
        {
            assert_eq!(name(&bits(&format!("{start:0<50}")).unwrap()).is_some(), is_valid, "{start}");
        }
    }

    #[test]
    fn a_reference_without_digits_must_be_zero() {
        for (number, digits, expected) in [(0, 0, Some("")), (1, 0, None), (0, 2, Some("00"))] {
            assert_eq!(padded(number, digits).as_deref(), expected, "{number} in {digits} digits");
        }
    }
}
