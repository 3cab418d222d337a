//! The storage slots of a private stream that clients prove with `eth_getProof`. They belong to the Things precompile.
//!
//! ```text
//! Stream at keccak256(stream . 33):
//!   +0  Counters
//!   +3  batch n at keccak256(slot) + 2 (n - 1): its root, then its StoredBatch
//!   +4  tombstone i at keccak256(slot) + 2 i: its device, then its other fields
//!   +5  the gateway with index i at keccak256(slot) + i
//!   +19 mapping(device => the number of its holds); hold i at keccak256(slot) + 2 i: its fields, then its ID
//!   +22 the number of past holds; past hold n at keccak256(slot) + 2 (n - 1): its PastHold, then its device
//!   +23 mapping(device => the number of its last past hold)
//!   +24 mapping(list => 1 + the number of its pages); their hashes follow that slot
//!   +25 mapping(page => 1 + the number of its devices); the two words of each follow that slot
//!   +26 mapping(the ID of a hold => its list)
//!   +32 RemovedBatches
//! ```
//!
//! Each word lists its fields from the lowest bit.
use super::BatchHeader;
use crate::ProtocolVersion;
use alloy_primitives::{Address, B256, U256, keccak256};

/// The slot of the mapping of streams.
pub const STREAMS: U256 = U256::from_limbs([33, 0, 0, 0]);
/// The offset of a stream's batches.
pub const BATCHES: u64 = 3;
/// The offset of a stream's tombstones.
pub const TOMBSTONES: u64 = 4;
/// The offset of the gateways that have committed to a stream.
pub const GATEWAYS: u64 = 5;
/// The offset of the mapping from a device to its table of holds. Device zero is the whole stream.
pub const DEVICE_HOLDS: u64 = 19;
/// The offset of the array of a stream's [`PastHold`]s.
pub const PAST_HOLDS: u64 = 22;
/// The offset of the mapping from a device to the number of its last [`PastHold`].
pub const LAST_PAST_HOLDS: u64 = 23;
/// The offset of the mapping from the ID of a list of devices to its pages.
pub const DEVICE_LISTS: u64 = 24;
/// The offset of the mapping from the hash of a page to its devices.
pub const DEVICE_PAGES: u64 = 25;
/// The offset of the mapping from the ID of a hold to its list of devices. Such a hold is in the table of device zero.
pub const HELD_LISTS: u64 = 26;
/// The offset of a stream's [`RemovedBatches`].
pub const REMOVED: u64 = 32;

const COUNTERS_BITS: [usize; 9] = [40, 36, 36, 36, 18, 24, 24, 24, 18];
const BATCH_BITS: [usize; 7] = [24, 46, 46, 36, 40, 40, 24];
pub(super) const TOMBSTONE_BITS: [usize; 7] = [32, 32, 64, 64, 36, 24, 1];
/// The fields of a hold: its two times, the number of tombstones when it got its days, its readers' members, and whether
/// it has a list of devices.
pub const HOLD_BITS: [usize; 12] = [40, 40, 36, 16, 16, 16, 16, 16, 16, 16, 16, 1];
/// The position of the margin in the `id` of `setHold`, and in the second word of a hold.
pub const HOLD_MARGIN_SHIFT: usize = 224;
const PAST_HOLD_BITS: [usize; 6] = [32, 32, 36, 36, 64, 32];

/// Splits a word into the ID and the margin of a hold.
pub fn split_hold_id(word: U256) -> (U256, u32) {
    (word & mask(HOLD_MARGIN_SHIFT), word.wrapping_shr(HOLD_MARGIN_SHIFT).saturating_to())
}

fn mask(bits: usize) -> U256 {
    !U256::MAX.wrapping_shl(bits)
}

/// Packs numbers into a word, given the width of each in bits.
pub fn pack<const N: usize>(widths: [usize; N], values: [u64; N]) -> U256 {
    let add = |word: U256, (bits, value): (usize, u64)| word.wrapping_shl(bits) | (U256::from(value) & mask(bits));
    widths.into_iter().zip(values).rev().fold(U256::ZERO, add)
}

/// Reverses [`pack`].
pub fn unpack<const N: usize>(widths: [usize; N], mut word: U256) -> [u64; N] {
    widths.map(|bits| {
        let value = (word & mask(bits)).saturating_to();
        word = word.wrapping_shr(bits);
        value
    })
}

/// Converts a field of at most 32 bits that [`unpack`] returned.
pub fn narrow(value: u64) -> u32 {
    u32::try_from(value).unwrap_or(u32::MAX)
}

/// Returns the slot of a stream's [`Counters`].
pub fn counters_slot(stream: B256) -> U256 {
    keccak256([stream, STREAMS.into()].concat()).into()
}

/// Returns the slot at an offset of a stream's layout.
pub(super) fn stream_slot(stream: B256, offset: u64) -> U256 {
    counters_slot(stream).wrapping_add(U256::from(offset))
}

/// Returns the slot of a device in the mapping at an offset of a stream's layout.
pub(super) fn device_slot(stream: B256, mapping: u64, device: B256) -> U256 {
    keccak256([device, stream_slot(stream, mapping).into()].concat()).into()
}

/// Returns the slot of the first element of the array at a slot.
pub(super) fn first_element(array: U256) -> U256 {
    keccak256(B256::from(array)).into()
}

fn element(stream: B256, array: u64, position: u64) -> U256 {
    first_element(stream_slot(stream, array)).wrapping_add(U256::from(position))
}

/// Returns the slots of a batch's root and of its [`StoredBatch`]. Batches are numbered from 1.
pub fn batch_slots(stream: B256, number: u64) -> [U256; 2] {
    let root = element(stream, BATCHES, number.saturating_sub(1).saturating_mul(2));
    [root, root.wrapping_add(U256::ONE)]
}

/// Returns the first slot of a tombstone, from which [`Tombstone::load`](super::Tombstone::load) reads.
pub fn tombstone_slot(stream: B256, index: u64) -> U256 {
    element(stream, TOMBSTONES, index.saturating_mul(2))
}

/// Returns the slot of the address for a [`StoredBatch::gateway_index`].
pub fn gateway_slot(stream: B256, index: u64) -> U256 {
    element(stream, GATEWAYS, index)
}

/// The word of a stream that each commitment changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// The number of batches.
    pub batches: u64,
    /// The block time of the last batch or heartbeat.
    pub last_commit_time: u64,
    /// The longest time in seconds from the first message of a batch to its block time.
    pub max_delay_seconds: u64,
    /// The number of tombstones.
    pub tombstones: u64,
    /// The number of gateways that have committed a batch.
    pub gateways: u64,
    /// The first day that may have messages which the retention period has neither erased nor spared for an open hold.
    pub retained_from_day: u32,
    /// The day after the last such day. There is none if this equals `retained_from_day`.
    pub retained_to_day: u32,
    /// The most days by which the last day of a batch follows its first. A tombstone need not spare holds beyond that.
    pub max_span_days: u32,
    /// The most seconds by which a batch ends later than its block time plus `observed_ahead_ms_max`, rounded up.
    pub max_lead_seconds: u64,
}

impl Counters {
    /// Decodes the word.
    pub fn from_word(word: U256) -> Self {
        let [batches, last_commit_time, max_delay_seconds, tombstones, gateways, from, to, span, max_lead_seconds] =
            unpack(COUNTERS_BITS, word);
        let [retained_from_day, retained_to_day, max_span_days] = [from, to, span].map(narrow);
        Self {
            batches,
            last_commit_time,
            max_delay_seconds,
            tombstones,
            gateways,
            retained_from_day,
            retained_to_day,
            max_span_days,
            max_lead_seconds,
        }
    }

    /// Encodes the word.
    pub fn word(self) -> U256 {
        let Self { batches, last_commit_time, max_delay_seconds, tombstones, gateways, .. } = self;
        let [from, to, span] = [self.retained_from_day, self.retained_to_day, self.max_span_days].map(u64::from);
        pack(
            COUNTERS_BITS,
            [batches, last_commit_time, max_delay_seconds, tombstones, gateways, from, to, span, self.max_lead_seconds],
        )
    }
}

/// The oldest batches of a stream, which the retention period has erased, and whose slots are zero again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemovedBatches {
    /// The number of the last of them, or zero.
    pub count: u64,
    /// The latest time of their messages, in Unix milliseconds.
    pub last_ms: u64,
}

impl RemovedBatches {
    /// Returns the slot of the word.
    pub fn slot(stream: B256) -> U256 {
        counters_slot(stream).wrapping_add(U256::from(REMOVED))
    }

    /// Decodes the word.
    pub fn from_word(word: U256) -> Self {
        let [count, last_ms] = unpack([64, 64], word);
        Self { count, last_ms }
    }

    /// Encodes the word.
    pub fn word(self) -> U256 {
        pack([64, 64], [self.count, self.last_ms])
    }
}

/// The days that a hold had until it was released or got other days. It exists only if a tombstone was made meanwhile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PastHold {
    /// The first UTC day.
    pub first_day: u32,
    /// The last UTC day.
    pub last_day: u32,
    /// The number of tombstones when the hold got these days.
    pub since: u64,
    /// The number of tombstones when it gave them up.
    pub until: u64,
    /// The number of the same device's previous past hold, or zero.
    pub previous: u64,
    /// The margin in seconds of a hold on a list, or else zero. Such a hold is in the chain of device zero, and has the
    /// ID of its list in place of a device.
    pub list_margin: u32,
}

impl PastHold {
    /// Decodes the word.
    pub fn from_word(word: U256) -> Self {
        let [first_day, last_day, since, until, previous, list_margin] = unpack(PAST_HOLD_BITS, word);
        let [first_day, last_day, list_margin] = [first_day, last_day, list_margin].map(narrow);
        Self { first_day, last_day, since, until, previous, list_margin }
    }

    /// Encodes the word.
    pub fn word(self) -> U256 {
        let [first_day, last_day, list_margin] = [self.first_day, self.last_day, self.list_margin].map(u64::from);
        pack(PAST_HOLD_BITS, [first_day, last_day, self.since, self.until, self.previous, list_margin])
    }
}

/// The second word of a batch. Its fields mean the same as those of [`BatchHeader`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct StoredBatch {
    pub count: u32,
    pub first_ms: u64,
    pub last_ms: u64,
    pub block_time: u64,
    pub block_number: u64,
    pub sequence: u64,
    /// The argument of [`gateway_slot`].
    pub gateway_index: u64,
}

impl StoredBatch {
    /// Decodes the word.
    pub fn from_word(word: U256) -> Self {
        let [count, first_ms, span_ms, block_time, block_number, sequence, gateway_index] = unpack(BATCH_BITS, word);
        let count = narrow(count);
        let last_ms = first_ms.saturating_add(span_ms);
        Self { count, first_ms, last_ms, block_time, block_number, sequence, gateway_index }
    }

    /// Encodes the word.
    pub fn word(self) -> U256 {
        let Self { count, first_ms, last_ms, block_time, block_number, sequence, gateway_index } = self;
        let span_ms = last_ms.saturating_sub(first_ms);
        pack(BATCH_BITS, [count.into(), first_ms, span_ms, block_time, block_number, sequence, gateway_index])
    }

    /// Returns the header, given the parts that are stored elsewhere.
    pub const fn header(self, number: u64, root: B256, gateway: Address) -> BatchHeader {
        BatchHeader {
            number,
            root,
            gateway,
            sequence: self.sequence,
            count: self.count,
            firstMs: self.first_ms,
            lastMs: self.last_ms,
            blockNumber: self.block_number,
            blockTime: self.block_time,
        }
    }
}

/// Returns the slot of the Semantics precompile whose value is the argument of [`mapping_version`].
pub fn mapping_slot(mapping: B256) -> U256 {
    keccak256([mapping, B256::with_last_byte(1)].concat()).into()
}

/// Returns the protocol version that has defined a mapping, by whose rules it decodes.
pub fn mapping_version(word: U256) -> ProtocolVersion {
    ProtocolVersion::new(word.wrapping_shr(64).wrapping_to())
}
