//! Arrays, which a metric holds as bytes: little-endian, one element after the other (Eclipse Sparkplug 3.0, section 6.4.17).
use crate::{
    error::Error,
    limits::ARRAY_ELEMENTS_MAX,
    meter::Work,
    number::{Decimal, float32, float64},
    senml::Measurement,
};
use num_bigint::BigInt;

/// Floats that are no numbers have their place, but no value.
type Elements = Vec<Option<Measurement>>;

/// The elements, if this type is an array and the bytes are one of at most [`ARRAY_ELEMENTS_MAX`].
pub(super) fn elements(bytes: &[u8], kind: u64, work: &mut Work<'_>) -> Result<Option<Elements>, Error> {
    let width = match kind {
        22 | 26 => 1,
        23 | 27 => 2,
        24 | 28 | 30 => 4,
        25 | 29 | 31 | 34 => 8,
        32 => return Ok(truths(bytes)),
        33 => return Ok(texts(bytes)),
        _ => return Ok(None),
    };
    let chunks = bytes.chunks_exact(width);
    if !chunks.remainder().is_empty() || chunks.len() > ARRAY_ELEMENTS_MAX {
        return Ok(None);
    }
    let mut elements = Vec::with_capacity(chunks.len());
    for chunk in chunks {
        // A binary64 may have hundreds of digits.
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

/// A count of four bytes, then bits, the highest first.
fn truths(bytes: &[u8]) -> Option<Elements> {
    let (count, bits) = bytes.split_first_chunk()?;
    let count = usize::try_from(u32::from_le_bytes(*count)).ok().filter(|count| *count <= ARRAY_ELEMENTS_MAX)?;
    let bits = bits.get(..count.div_ceil(8))?.iter().flat_map(|byte| (0..8).rev().map(move |bit| byte >> bit & 1 == 1));
    Some(bits.take(count).map(|truth| Some(Measurement::Bool(truth))).collect())
}

/// Each ends with a zero byte.
fn texts(bytes: &[u8]) -> Option<Elements> {
    let texts = std::str::from_utf8(bytes).ok()?.split_terminator('\0');
    let fits = texts.clone().nth(ARRAY_ELEMENTS_MAX).is_none();
    fits.then(|| texts.map(|text| Some(Measurement::Text(text.to_owned()))).collect())
}
