//! Decodes Sparkplug arrays, which a metric stores as packed little-endian bytes (Eclipse Sparkplug 3.0, section
//! 6.4.17).
use crate::{
    error::Error,
    meter::Work,
    number::{Decimal, float32, float64},
    senml::Measurement,
};
use num_bigint::BigInt;

/// The elements of an array. NaN and infinities keep their index but have no value.
type Elements = Vec<Option<Measurement>>;

/// Decodes an array. Returns `None` if `kind` is not an array type, the bytes are malformed, or there are more than
/// `array_elements_max` elements.
pub(super) fn elements(bytes: &[u8], kind: u64, work: &mut Work<'_>) -> Result<Option<Elements>, Error> {
    let elements_max = work.limits.array_elements_max;
    let width = match kind {
        22 | 26 => 1,
        23 | 27 => 2,
        24 | 28 | 30 => 4,
        25 | 29 | 31 | 34 => 8,
        32 => return Ok(booleans(bytes, elements_max)),
        33 => return Ok(strings(bytes, elements_max)),
        _ => return Ok(None),
    };
    let chunks = bytes.chunks_exact(width);
    if !chunks.remainder().is_empty() || chunks.len() > elements_max {
        return Ok(None);
    }
    let mut elements = Vec::with_capacity(chunks.len());
    for chunk in chunks {
        // A binary64 value may have hundreds of decimal digits.
        work.number(if kind == 31 { 1_024 } else { 64 })?;
        let raw = chunk.iter().rev().fold(0, |raw, byte| raw << 8 | u64::from(*byte));
        let number = match kind {
            22..=25 => Some(Decimal::new(BigInt::from_signed_bytes_le(chunk), 0)?),
            30 => float32(u32::try_from(raw).unwrap_or_default())?,
            31 => float64(raw)?,
            _ => Some(Decimal::from(raw)),
        };
        elements.push(number.map(Measurement::Number));
    }
    Ok(Some(elements))
}

/// Decodes a boolean array: a four-byte count followed by bits, most significant first.
fn booleans(bytes: &[u8], elements_max: usize) -> Option<Elements> {
    let (count, bits) = bytes.split_first_chunk()?;
    let count = usize::try_from(u32::from_le_bytes(*count)).ok().filter(|count| *count <= elements_max)?;
    let bits = bits.get(..count.div_ceil(8))?.iter().flat_map(|byte| (0..8).rev().map(move |bit| byte >> bit & 1 == 1));
    Some(bits.take(count).map(|flag| Some(Measurement::Bool(flag))).collect())
}

/// Decodes an array of NUL-terminated strings.
fn strings(bytes: &[u8], elements_max: usize) -> Option<Elements> {
    let text = crate::text::lossless(bytes);
    let strings = text.split_terminator('\0');
    let fits = strings.clone().nth(elements_max).is_none();
    fits.then(|| strings.map(|text| Some(Measurement::Text(text.to_owned()))).collect())
}
