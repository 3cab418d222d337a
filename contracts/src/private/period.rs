//! Bounds the batches that can have messages of a period, so that a proof of completeness need not list all others.
use super::layout::StoredBatch;
use crate::Rules;

/// A range of message times, in Unix milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    /// The start.
    pub from_ms: u64,
    /// The end, which is not included.
    pub to_ms: u64,
}

impl Period {
    /// Returns whether a batch's time span overlaps the period.
    pub const fn overlaps(&self, batch: &StoredBatch) -> bool {
        self.from_ms <= batch.last_ms && batch.first_ms < self.to_ms
    }

    /// Returns whether every batch with this block time or an earlier one ends before the period, given the longest
    /// lead of any batch of the stream so far.
    pub const fn is_after_block(&self, block_time: u64, max_lead_seconds: u64) -> bool {
        let last_ms = block_time.saturating_add(max_lead_seconds).saturating_mul(1_000);
        last_ms.saturating_add(Rules::LATEST.limits.observed_ahead_ms_max) < self.from_ms
    }

    /// Returns whether every batch with this block time or a later one starts after the period, given the longest delay
    /// of any batch of the stream so far.
    pub const fn is_before_block(&self, block_time: u64, max_delay_seconds: u64) -> bool {
        block_time.saturating_sub(max_delay_seconds).saturating_mul(1_000) >= self.to_ms
    }
}
