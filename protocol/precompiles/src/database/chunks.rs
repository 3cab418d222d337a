//! Encodes consecutive entries of a series as one chunk.
//!
//! ```text
//! first entry     time (6 bytes)                 length  value
//! other entries   time since the previous entry  length  value
//! ```
//!
//! Lengths and time differences are encoded as unsigned LEB128. An empty chunk is a single zero byte.
use super::{Result, limit_exceeded};
use crate::{Frame, PrecompileError};
use alloy_primitives::Bytes;
use pervade_contracts::IPrecompile::Limit;

/// The size of a timestamp in bytes, which lasts until the year 10889.
const TIME_BYTES: usize = 6;
/// The latest time of an entry in Unix milliseconds.
pub(super) const TIME_MAX: u64 = (1 << (8 * TIME_BYTES)) - 1;
/// The size in bytes above which a chunk is split where possible.
///
/// Every append rewrites its chunk, and every chunk needs a slot, so both larger and smaller chunks would make
/// appending more expensive.
pub(super) const CHUNK_BYTES: usize = 160;

/// A time in Unix milliseconds and a value.
pub(super) type SeriesEntry = (u64, Bytes);

/// Returns the approximate encoded size in bytes of an entry with this value.
pub(super) fn entry_bytes(value: &[u8]) -> usize {
    value.len().saturating_add(5)
}

/// Encodes entries that are sorted by time.
///
/// # Errors
/// Reverts with `LimitExceeded` if the chunk is too large.
pub(super) fn encode(frame: &mut Frame<'_>, entries: &[SeriesEntry]) -> Result<Vec<u8>> {
    charge_entries(frame, entries.len())?;
    let mut bytes = Vec::new();
    let mut before = None;
    for (time_ms, value) in entries {
        match before {
            None => bytes.extend(time_ms.to_be_bytes().get(8usize.saturating_sub(TIME_BYTES)..).unwrap_or_default()),
            Some(before) => write_number(&mut bytes, time_ms.saturating_sub(before)),
        }
        before = Some(*time_ms);
        write_number(&mut bytes, u64::try_from(value.len()).unwrap_or(u64::MAX));
        bytes.extend_from_slice(value);
    }
    if bytes.is_empty() {
        bytes.push(0);
    }
    if bytes.len() > frame.rules().limits.database_chunk_bytes_max {
        return Err(limit_exceeded(Limit::ChunkBytes, frame.rules().limits.database_chunk_bytes_max));
    }
    Ok(bytes)
}

/// Decodes the entries of a chunk.
pub(super) fn decode(frame: &mut Frame<'_>, bytes: &Bytes) -> Result<Vec<SeriesEntry>> {
    frame.charge_words(bytes.len(), frame.rules().gas.abi_word)?;
    let mut entries = Vec::new();
    let mut reader = ChunkReader { bytes, at: 0 };
    if bytes.len() <= TIME_BYTES {
        return Ok(entries);
    }
    let first = reader.take(TIME_BYTES)?;
    let mut time_ms = first.iter().fold(0u64, |time, byte| time.wrapping_shl(8) | u64::from(*byte));
    loop {
        charge_entries(frame, 1)?;
        let length = usize::try_from(reader.number()?).unwrap_or(usize::MAX);
        entries.push((time_ms, reader.take(length)?));
        if reader.at == bytes.len() {
            return Ok(entries);
        }
        time_ms = time_ms.saturating_add(reader.number()?);
    }
}

/// Charges the price of one ABI word for each entry that is encoded or decoded.
fn charge_entries(frame: &mut Frame<'_>, count: usize) -> Result<()> {
    frame.charge(u64::try_from(count).unwrap_or(u64::MAX).saturating_mul(frame.rules().gas.abi_word))
}

fn write_number(bytes: &mut Vec<u8>, mut number: u64) {
    while let (low, high @ 1..) = (number & 0x7f, number >> 7) {
        bytes.push(u8::try_from(low).unwrap_or_default() | 0x80);
        number = high;
    }
    bytes.push(u8::try_from(number).unwrap_or_default());
}

struct ChunkReader<'a> {
    bytes: &'a Bytes,
    at: usize,
}

impl ChunkReader<'_> {
    fn take(&mut self, length: usize) -> Result<Bytes> {
        let end = self.at.checked_add(length).filter(|end| *end <= self.bytes.len()).ok_or_else(corrupt_chunk)?;
        let taken = self.bytes.slice(self.at..end);
        self.at = end;
        Ok(taken)
    }

    fn number(&mut self) -> Result<u64> {
        let mut number = 0u64;
        for shift in (0u32..64).step_by(7) {
            let byte = self.take(1)?.first().copied().unwrap_or_default();
            number |= u64::from(byte & 0x7f).wrapping_shl(shift);
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(corrupt_chunk())
    }
}

fn corrupt_chunk() -> PrecompileError {
    PrecompileError::internal("a chunk of the series is corrupt")
}
