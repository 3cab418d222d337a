//! The storage slots in which the Things precompile counts the readings of a public device. A proof bundle is complete
//! if it shows as many readings as they have.
//!
//! ```text
//! Counts at keccak256(thing . 48):
//!   +0        Counting
//!   +1 + day  the readings in each of the eight buckets of that UTC day, in 32 bits each
//! ```
use crate::private::{
    HOUR_MS,
    layout::{pack, unpack},
};
use alloy_primitives::{B256, U256, keccak256};
use core::ops::Range;

/// The length of the spans of event time whose readings are counted together, in milliseconds.
pub const BUCKET_MS: u64 = 3 * HOUR_MS;

const COUNTS: U256 = U256::from_limbs([48, 0, 0, 0]);
const COUNTING_BITS: [usize; 5] = [1, 64, 64, 48, 48];
const DAY_BITS: [usize; 8] = [32; 8];

/// The start and the extent of a device's counts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counting {
    /// The last block whose readings are not counted. It is zero if the device has been counted since its enrollment.
    pub after_block: u64,
    /// The time of that block, in Unix seconds.
    pub after_time: u64,
    /// The buckets outside which all counts are zero.
    pub buckets: Range<u64>,
}

impl Counting {
    /// Returns the slot of this word.
    pub fn slot(thing: B256) -> U256 {
        keccak256([thing, COUNTS.into()].concat()).into()
    }

    /// Decodes the word, or returns `None` if it has not been written.
    pub fn from_word(word: U256) -> Option<Self> {
        let [exists, after_block, after_time, start, end] = unpack(COUNTING_BITS, word);
        (exists != 0).then_some(Self { after_block, after_time, buckets: start..end })
    }

    /// Encodes the word.
    pub fn word(&self) -> U256 {
        pack(COUNTING_BITS, [1, self.after_block, self.after_time, self.buckets.start, self.buckets.end])
    }

    /// Returns those of some buckets that can have counted readings.
    pub fn within(&self, buckets: &Range<u64>) -> Range<u64> {
        self.buckets.start.max(buckets.start)..self.buckets.end.min(buckets.end)
    }
}

/// Returns the buckets that overlap a range of Unix milliseconds.
pub const fn buckets_of(times_ms: &Range<u64>) -> Range<u64> {
    times_ms.start / BUCKET_MS..times_ms.end.div_ceil(BUCKET_MS)
}

/// Returns the slot that has a bucket, given the [`Counting::slot`].
pub fn bucket_slot(first: U256, bucket: u64) -> U256 {
    first.wrapping_add(U256::from(bucket / 8)).wrapping_add(U256::ONE)
}

/// Returns the count of a bucket, given the word in its slot.
pub fn count_in(word: U256, bucket: u64) -> u64 {
    unpack(DAY_BITS, word)[position(bucket)]
}

/// Returns the word after adding readings to a bucket. A count never wraps around.
pub fn with_added(word: U256, bucket: u64, readings: u64) -> U256 {
    let mut counts = unpack(DAY_BITS, word);
    counts[position(bucket)] = count_in(word, bucket).saturating_add(readings).min(u32::MAX.into());
    pack(DAY_BITS, counts)
}

fn position(bucket: u64) -> usize {
    usize::from(bucket.to_le_bytes()[0] % 8)
}
