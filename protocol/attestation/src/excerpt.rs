//! Verifies a part of a block that is too large for one transaction.
//!
//! SHA-256 reads its input in steps of 64 bytes, and has a state of 32 bytes between them. An excerpt claims the state at
//! its start. Hashing on from there must lead to the block's digest, or to a state that is already known to lead there.
//! A block is therefore proven backward, one segment at a time:
//!
//! ```text
//! block     │ segment 0 │ segment 1 │ segment 2 │ segment 3 │ padding ──► digest
//! proven                            ◄── second ─◄── first ──┘
//! read                       └──────┘ an excerpt from the wanted bytes to the next proven state
//!
//! excerpt   size of the block (8) . offset (8) . state (32) . data         all big-endian
//! ```
//!
//! A false excerpt would be a collision of SHA-256's compression function, which the hash itself assumes not to have.
//! The padding commits to the block's size, so the data cannot be shifted either.
use crate::{AttestationError, Meter, Work, error::limit, limits::SEGMENT_BYTES};
use alloy_primitives::{B256, b256};
use sha2_blocks::block_api::compress256;
use std::ops::Range;

/// The number of bytes in one step of SHA-256.
const STEP_BYTES: usize = 64;
/// The size of the length at the end of the padding (FIPS 180-4, 5.1.1).
const LENGTH_BYTES: usize = 8;
/// The state before the first step (FIPS 180-4, 5.3.3).
const INITIAL_STATE: B256 = b256!("6a09e667bb67ae853c6ef372a54ff53a510e527f9b05688c1f83d9ab5be0cd19");

/// The state of SHA-256 after the first bytes of a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Midstate {
    /// The hash of the whole block.
    pub digest: B256,
    /// The size of the whole block in bytes.
    pub block_bytes: usize,
    /// The number of bytes that have been hashed.
    pub offset: usize,
    /// The eight words of the state.
    pub state: B256,
}

/// Consecutive bytes of a block, which end at the end of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Excerpt<'a> {
    /// The claimed state before the data.
    pub start: Midstate,
    /// The bytes.
    pub data: &'a [u8],
}

impl<'a> Excerpt<'a> {
    /// Parses an excerpt of the block with this digest.
    ///
    /// # Errors
    /// Returns [`AttestationError::BlockMismatch`] if the bytes are no excerpt.
    pub fn parse(digest: B256, bytes: &'a [u8]) -> Result<Self, AttestationError> {
        Self::split(digest, bytes).filter(Self::is_aligned).ok_or(AttestationError::BlockMismatch)
    }

    fn split(digest: B256, bytes: &'a [u8]) -> Option<Self> {
        let (block_bytes, rest) = bytes.split_first_chunk()?;
        let (offset, rest) = rest.split_first_chunk()?;
        let (state, data) = rest.split_first_chunk()?;
        let block_bytes = usize::try_from(u64::from_be_bytes(*block_bytes)).ok()?;
        let offset = usize::try_from(u64::from_be_bytes(*offset)).ok()?;
        Some(Self { start: Midstate { digest, block_bytes, offset, state: B256::new(*state) }, data })
    }

    fn is_aligned(&self) -> bool {
        let Midstate { block_bytes, offset, .. } = self.start;
        let Some(end) = offset.checked_add(self.data.len()) else { return false };
        let ends_segment = end == block_bytes || (end < block_bytes && end.is_multiple_of(SEGMENT_BYTES));
        ends_segment && offset.is_multiple_of(STEP_BYTES) && !self.data.is_empty()
    }

    /// Returns the smallest excerpt of a block that contains a nonempty range of it.
    pub(crate) fn covering(digest: B256, block: &'a [u8], range: Range<usize>) -> Self {
        let offset = range.start.saturating_sub(range.start % STEP_BYTES);
        let end = range.end.next_multiple_of(SEGMENT_BYTES).min(block.len());
        let state = compress(INITIAL_STATE, block.get(..offset).unwrap_or_default());
        let start = Midstate { digest, block_bytes: block.len(), offset, state };
        Self { start, data: block.get(offset..end).unwrap_or_default() }
    }

    /// Returns the segments of `block` that follow this excerpt of it, in the order in which they can be proven.
    pub(crate) fn later_segments(&self, block: &'a [u8]) -> Vec<Self> {
        let mut start = self.end();
        let mut segments = Vec::new();
        for data in block.get(start.offset..).unwrap_or_default().chunks(SEGMENT_BYTES) {
            let segment = Self { start, data };
            start = segment.end();
            segments.push(segment);
        }
        segments.reverse();
        segments
    }

    /// Returns the encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        let Midstate { block_bytes, offset, state, .. } = self.start;
        [&(block_bytes as u64).to_be_bytes(), &(offset as u64).to_be_bytes(), state.as_slice(), self.data].concat()
    }

    /// Returns whether the excerpt is exactly one segment.
    pub fn is_segment(&self) -> bool {
        self.start.offset.is_multiple_of(SEGMENT_BYTES) && self.data.len() <= SEGMENT_BYTES
    }

    /// Hashes the excerpt. Returns `None` if that proves it, and else the state after it, which the caller must find
    /// among the proven ones.
    ///
    /// # Errors
    /// Returns an error if the end of the block does not lead to its digest, the block is too large, or the meter is
    /// exhausted.
    pub fn check(&self, meter: &mut dyn Meter) -> Result<Option<Midstate>, AttestationError> {
        limit("bytes in a block", self.start.block_bytes, meter.limits().block_bytes_max)?;
        meter.spend(Work::Hash { bytes: self.data.len() })?;
        let end = self.end();
        if end.offset < end.block_bytes {
            return Ok(Some(end));
        }

        let (_, rest) = self.data.as_chunks::<STEP_BYTES>();
        let mut padded = [rest, &[0x80]].concat();
        let length_at = padded.len().saturating_add(LENGTH_BYTES).next_multiple_of(STEP_BYTES);
        padded.resize(length_at.saturating_sub(LENGTH_BYTES), 0);
        padded.extend((end.block_bytes as u64).saturating_mul(8).to_be_bytes());
        if compress(end.state, &padded) == end.digest { Ok(None) } else { Err(AttestationError::BlockMismatch) }
    }

    /// Returns the offset after the data, with the state after its whole steps.
    fn end(&self) -> Midstate {
        let offset = self.start.offset.saturating_add(self.data.len());
        Midstate { offset, state: compress(self.start.state, self.data), ..self.start }
    }
}

/// Returns the state after the whole steps of `data`.
fn compress(state: B256, data: &[u8]) -> B256 {
    let mut words = [0; 8];
    for (word, bytes) in words.iter_mut().zip(state.as_chunks().0) {
        *word = u32::from_be_bytes(*bytes);
    }
    compress256(&mut words, data.as_chunks().0);
    B256::from_slice(words.map(u32::to_be_bytes).as_flattened())
}
