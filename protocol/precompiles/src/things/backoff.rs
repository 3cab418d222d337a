//! [`Backoff`]: the wait of a call whose fee cap is below the base fee.
//!
//! Nobody pays for checking such a call, so the delay doubles each time. A call is then checked fewer than 40 times
//! within the range of the timer wheel.
use super::wheel::TIME_MAX;
use crate::{Frame, slots::Field};
use alloy_primitives::U256;

const UNTIL: Field = Field::new(208, 40);
const COUNT: Field = Field::new(248, 8);

/// The postponements of a request or trigger since its last call. It takes bits 208-255 of a word of their record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Backoff {
    /// The time of the next check, in Unix seconds.
    pub(super) until: u64,
    pub(super) count: u64,
}

impl Backoff {
    pub(super) fn from_word(word: U256) -> Self {
        Self { until: UNTIL.get_u64(word), count: COUNT.get_u64(word) }
    }

    /// Returns `word` with this backoff.
    pub(super) fn set(self, word: U256) -> U256 {
        COUNT.set_u64(UNTIL.set_u64(word, self.until), self.count)
    }

    /// Returns whether the call waits in the timer wheel. Any other entry for it is then stale.
    pub(super) fn is_waiting(self, frame: &Frame<'_>) -> bool {
        frame.call().block_timestamp < self.until
    }

    /// Returns the backoff after one more postponement.
    pub(super) fn next(self, frame: &Frame<'_>) -> Self {
        let factor = 2u64.saturating_pow(self.count.try_into().unwrap_or(u32::MAX));
        let delay = frame.rules().limits.postponed_seconds.saturating_mul(factor);
        let until = frame.call().block_timestamp.saturating_add(delay).min(TIME_MAX);
        Self { until, count: self.count.saturating_add(1) }
    }
}
