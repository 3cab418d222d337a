//! Collects the transactions of local clients into batches for gossip.
//!
//! A message wakes several threads on every peer, which costs more than checking a transaction. A node that has just sent
//! a batch therefore waits for more, for a part of the block period. The first transaction after a quiet time does not wait.
use alloy_primitives::Bytes;
use std::time::{Duration, Instant};

/// The least time between two batches.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// The longest time between two batches.
const PAUSE_MAX: Duration = Duration::from_millis(125);
/// The number of batches per block period, within those limits.
const BATCHES_PER_BLOCK: u32 = 4;
/// The number of transactions, and their size, at which a larger batch would save little.
const FULL_TRANSACTIONS: usize = 32;
const FULL_BYTES: usize = 16 * 1024;

/// The transactions that wait for the next batch, in the order of their arrival.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    waiting: Vec<Bytes>,
    bytes: usize,
    has_urgent: bool,
    sent_at: Option<Instant>,
}

impl Outbox {
    pub(super) fn push(&mut self, encoded: Bytes) {
        self.bytes = self.bytes.saturating_add(encoded.len());
        self.waiting.push(encoded);
    }

    /// Records that one of the waiting transactions is urgent. The others go with it, because it may need their nonces.
    pub(super) fn mark_urgent(&mut self) {
        self.has_urgent = true;
    }

    /// Returns whether the batch is urgent or full, so that it does not wait for more transactions.
    pub(super) fn is_ready(&self) -> bool {
        self.has_urgent || self.waiting.len() >= FULL_TRANSACTIONS || self.bytes >= FULL_BYTES
    }

    /// Returns the time to send the next batch, or `None` if nothing waits.
    pub(super) fn due_at(&self, block_period: Duration, now: Instant) -> Option<Instant> {
        if self.waiting.is_empty() {
            return None;
        }
        let pause =
            if self.is_ready() { PAUSE_MIN } else { (block_period / BATCHES_PER_BLOCK).clamp(PAUSE_MIN, PAUSE_MAX) };
        Some(self.sent_at.map_or(now, |sent_at| now.max(sent_at + pause)))
    }

    /// Removes the waiting transactions, which the caller sends now.
    pub(super) fn take(&mut self, now: Instant) -> Vec<Bytes> {
        std::mem::replace(self, Self { sent_at: Some(now), ..Self::default() }).waiting
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_millis(500);

    /// Returns an outbox that sent a batch at `now`, and has since got transactions of these sizes.
    fn after_batch(now: Instant, sizes: &[usize]) -> Outbox {
        let mut outbox = Outbox::default();
        outbox.take(now);
        for size in sizes {
            outbox.push(vec![0; *size].into());
        }
        outbox
    }

    #[test]
    fn first_transaction_after_a_quiet_time_does_not_wait() {
        let now = Instant::now();
        let mut outbox = Outbox::default();
        assert_eq!(outbox.due_at(PERIOD, now), None);
        outbox.push(Bytes::from_static(b"first"));
        assert_eq!(outbox.due_at(PERIOD, now), Some(now));

        let later = now + PERIOD;
        assert_eq!(after_batch(now, &[100]).due_at(PERIOD, later), Some(later));
    }

    #[test]
    fn further_transactions_wait_a_quarter_of_the_block_period() {
        let now = Instant::now();
        for (period_ms, pause_ms) in [(0, 5), (200, 50), (500, 125), (10_000, 125)] {
            let due_at = after_batch(now, &[100]).due_at(Duration::from_millis(period_ms), now);
            assert_eq!(due_at, Some(now + Duration::from_millis(pause_ms)), "{period_ms} ms");
        }
    }

    #[test]
    fn full_batch_waits_only_the_least_pause() {
        let now = Instant::now();
        let pause = |sizes: &[usize]| after_batch(now, sizes).due_at(PERIOD, now).unwrap() - now;
        assert_eq!([pause(&[1; FULL_TRANSACTIONS - 1]), pause(&[1; FULL_TRANSACTIONS])], [PAUSE_MAX, PAUSE_MIN]);
        assert_eq!([pause(&[FULL_BYTES - 1]), pause(&[FULL_BYTES - 1, 1])], [PAUSE_MAX, PAUSE_MIN]);
    }

    #[test]
    fn urgent_transaction_hurries_its_own_batch_only() {
        let now = Instant::now();
        let mut outbox = after_batch(now, &[100, 200]);
        outbox.mark_urgent();
        assert_eq!(outbox.due_at(PERIOD, now), Some(now + PAUSE_MIN));
        assert_eq!(outbox.take(now).iter().map(|encoded| encoded.len()).collect::<Vec<_>>(), [100, 200]);

        outbox.push(Bytes::from_static(b"next"));
        assert_eq!(outbox.due_at(PERIOD, now), Some(now + PAUSE_MAX));
    }
}
