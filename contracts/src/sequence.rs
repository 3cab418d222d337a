//! The sequence numbers of signed messages: `boot << 32 | counter`.
//!
//! A device stores a new boot number once per start, and counts its messages in memory. The chain accepts each
//! message once, even if the device restarts its numbers. A bill relies on consecutive numbers to show that no message
//! is missing, and treats a reboot as a possible gap.
//!
//! ```
//! use pervade_contracts::sequence::{boot, counter, number};
//!
//! assert_eq!(number(2, 7), 0x2_0000_0007);
//! assert_eq!((boot(0x2_0000_0007), counter(0x2_0000_0007)), (2, 7));
//! ```
use alloy_primitives::B256;

/// Returns the sequence number of a message.
pub const fn number(boot: u32, counter: u32) -> u64 {
    (boot as u64) << 32 | counter as u64
}

/// Returns the boot number in a sequence number.
pub const fn boot(sequence: u64) -> u32 {
    (sequence >> 32) as u32
}

/// Returns the counter in a sequence number.
pub const fn counter(sequence: u64) -> u32 {
    (sequence & 0xffff_ffff) as u32
}

/// Returns the first number of a device that starts at `now_ms`, in Unix milliseconds, and stores no boot number.
///
/// It exceeds the numbers of earlier starts if the clock is right and they signed less than a million messages per
/// second. It stays below 2^53 until the year 2248, so it survives JSON libraries that read numbers as doubles.
pub const fn first_at(now_ms: u64) -> u64 {
    now_ms.saturating_mul(1_024)
}

/// Returns the nonzero value that the chain stores for a used sequence number.
///
/// A copy of a message always has the same fingerprint. Another one shows that the device has restarted its numbers.
pub fn fingerprint(payload_hash: B256, observed_at_ms: u64) -> u32 {
    /// 2^64 divided by the golden ratio. It spreads times that differ by a regular interval.
    const MIXER: u64 = 0x9e37_79b9_7f4a_7c15;
    let start = u64::from_be_bytes(payload_hash.first_chunk().copied().unwrap_or_default());
    let [a, b, c, d, ..] = (start ^ observed_at_ms).wrapping_mul(MIXER).to_be_bytes();
    u32::from_be_bytes([a, b, c, d]).max(1)
}
