//! Decides when to send `WorkPending` to the state machine.
//!
//! ```text
//!   transactions are pending ──────────────────┐
//!   scheduled calls are due ───────────────────┼─► block period has elapsed ──► WorkPending
//!   parent timestamp + empty block period ─────┘
//! ```
//!
//! The node handles this delay because the inputs come from the chain state: governance can change the periods between
//! heights, and scheduled calls have their own due times. The state machine runs with both periods set to zero, and
//! still starts a height early if other validators do.
use super::work::NextHeight;
use crate::pacing::{Pacing, sleep_until_unix, unix_ms};
use std::{
    future::{Future, pending},
    time::{Duration, Instant},
};
use tokio::time::sleep_until;

/// The delay before retrying pending transactions that did not fit into the last block, for example because their fee
/// was too low.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The timer that paces block production.
#[derive(Debug, Default)]
pub(super) struct BlockPacer {
    pacing: Pacing,
    /// Whether `WorkPending` was already sent for this height.
    is_notified: bool,
    /// The last height that started on this node, and its start time.
    started: Option<(u64, Instant)>,
    /// The time at which an empty block is due, or `None` if empty blocks are disabled.
    empty_at: Option<Instant>,
    /// The time at which scheduled calls are due, in Unix seconds.
    due_s: Option<u64>,
    /// The time at which to retry pending transactions after a block that included none of them.
    retry_at: Option<Instant>,
}

impl BlockPacer {
    /// Resets the timer for a new height. `stuck` means that transactions are pending but the last block included none
    /// of them.
    pub(super) fn on_height(&mut self, next: &NextHeight, stuck: bool) {
        let now = Instant::now();
        self.is_notified = false;
        self.pacing = next.pacing;
        self.due_s = next.due_s;
        self.retry_at = stuck.then(|| now + RETRY_DELAY);
        let parent_ms = next.start.parent_timestamp_s.saturating_mul(1000);
        // All nodes derive the same deadline. A node whose clock is behind waits at most one period.
        self.empty_at = self.pacing.empty_block_period.map(|period| now + remaining(parent_ms, unix_ms(), period));
    }

    /// Records that the state machine has started a height.
    pub(super) fn on_started(&mut self, height: u64) {
        if self.started.is_none_or(|(started, _)| started != height) {
            self.started = Some((height, Instant::now()));
        }
    }

    /// Records that `WorkPending` was sent.
    pub(super) fn on_notified(&mut self) {
        self.is_notified = true;
    }

    /// Completes when `WorkPending` should be sent. `transactions` must complete when transactions are pending.
    pub(super) async fn work(&self, transactions: impl Future<Output = ()>) {
        if self.is_notified {
            return pending().await;
        }
        let transactions = async {
            sleep_until_some(self.retry_at.or_else(|| Some(Instant::now()))).await;
            transactions.await;
        };
        tokio::select! {
            () = transactions => {}
            () = sleep_until_unix(self.due_s) => {}
            () = sleep_until_some(self.empty_at) => {}
        }
        sleep_until_some(self.earliest().or_else(|| Some(Instant::now()))).await;
    }

    /// Returns the earliest time at which this node may start the next height.
    fn earliest(&self) -> Option<Instant> {
        self.started.map(|(_, started)| started + self.pacing.block_period)
    }
}

/// Returns the remainder of a period that started at `start_ms`. Both times are in Unix milliseconds.
fn remaining(start_ms: u64, now_ms: u64, period: Duration) -> Duration {
    let end_ms = start_ms.saturating_add(u64::try_from(period.as_millis()).unwrap_or(u64::MAX));
    Duration::from_millis(end_ms.saturating_sub(now_ms)).min(period)
}

/// Sleeps until `at`, or forever if it is `None`.
async fn sleep_until_some(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at.into()).await,
        None => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_consensus::StartHeight;
    use std::future::ready;
    use tokio::time::timeout;

    const LONG: Duration = Duration::from_secs(600);
    const SHORT: Duration = Duration::from_millis(30);

    fn height(block_period: Duration, empty_block_period: Option<Duration>, due_s: Option<u64>) -> NextHeight {
        let parent_timestamp_s = unix_ms() / 1000;
        NextHeight {
            upgrade_required: false,
            start: StartHeight { height: 1, parent_timestamp_s, validators: Vec::new() },
            pacing: Pacing { block_period, empty_block_period },
            due_s,
        }
    }

    fn pace(next: NextHeight) -> BlockPacer {
        let mut pace = BlockPacer::default();
        pace.on_height(&next, false);
        pace
    }

    async fn has_work(pace: &BlockPacer, transactions: impl Future<Output = ()>) -> bool {
        timeout(SHORT, pace.work(transactions)).await.is_ok()
    }

    #[tokio::test]
    async fn wakes_for_transactions_scheduled_calls_and_empty_blocks() {
        let quiet = pace(height(Duration::ZERO, None, None));
        assert!(!has_work(&quiet, pending()).await, "there is no work");
        assert!(has_work(&quiet, ready(())).await, "transactions");
        let due = pace(height(Duration::ZERO, Some(LONG), Some(0)));
        assert!(has_work(&due, pending()).await, "scheduled calls");
        let later = pace(height(Duration::ZERO, Some(LONG), Some(unix_ms() / 1000 + 600)));
        assert!(!has_work(&later, pending()).await, "the scheduled calls are not due yet");
        let empty = pace(height(Duration::ZERO, Some(Duration::from_millis(1)), None));
        assert!(has_work(&empty, pending()).await, "an empty block");
    }

    #[tokio::test]
    async fn notifies_once_per_height_and_respects_block_period() {
        let mut pace = pace(height(LONG, None, Some(0)));
        pace.on_started(1);
        assert!(!has_work(&pace, ready(())).await, "the previous height has just started");
        pace.on_height(&height(Duration::ZERO, None, Some(0)), false);
        assert!(has_work(&pace, ready(())).await, "governance has shortened the period");
        pace.on_notified();
        assert!(!has_work(&pace, ready(())).await, "the state machine was already notified");
        pace.on_height(&height(Duration::ZERO, None, None), true);
        assert!(!has_work(&pace, ready(())).await, "stuck transactions should wait for the retry delay");
    }

    #[test]
    fn slow_clock_waits_at_most_one_period() {
        let period = Duration::from_millis(500);
        assert_eq!(remaining(1_000, 1_200, period).as_millis(), 300);
        assert_eq!(remaining(1_000, 9_000, period).as_millis(), 0);
        assert_eq!(remaining(9_000, 1_000, period).as_millis(), 500);
        assert_eq!(remaining(u64::MAX, 0, period).as_millis(), 500);
    }
}
