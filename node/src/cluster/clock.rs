//! The time source of the consensus state machine.
use crate::pacing::unix_ms;
use pervade_consensus::Now;
use std::time::{Duration, Instant};

/// A source of wall-clock time and of monotonic time since the node started.
#[derive(Debug, Clone, Copy)]
pub(super) struct Clock {
    started: Instant,
}

impl Clock {
    pub(super) fn start() -> Self {
        Self { started: Instant::now() }
    }

    pub(super) fn now(&self) -> Now {
        let monotonic_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        Now { monotonic_ms, unix_ms: unix_ms() }
    }

    /// Converts a [`Now::monotonic_ms`] value to an [`Instant`].
    pub(super) fn instant(&self, monotonic_ms: u64) -> Instant {
        // Clamp the deadline to a century, which effectively means never, so that the addition cannot overflow.
        const FAR: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
        self.started + Duration::from_millis(monotonic_ms).min(FAR)
    }
}
