//! The clock that dates arriving messages. It works without a node.
use crate::service::limits::CLOCK_SKEW_MAX;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// A reading of the host's wall clock and of its monotonic clock.
#[derive(Debug, Clone, Copy)]
struct HostTime {
    unix_ms: u64,
    instant: Instant,
}

impl HostTime {
    fn now() -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { unix_ms: since.as_millis() as u64, instant: Instant::now() }
    }
}

/// The host's clock, corrected so that it never runs backward and never lags behind the chain.
///
/// A host without a battery-backed clock starts in the past. The clock then continues from the last arrival in the
/// journal until it sees a block. An old block proves nothing, because the node may be catching up.
#[derive(Debug)]
pub(super) struct ArrivalClock {
    /// A time that the clock has reached, from which it advances at least as fast as the monotonic clock.
    anchor: HostTime,
    /// The amount by which the chain has shown the host's clock to be fast.
    host_ahead_ms: u64,
}

impl ArrivalClock {
    pub(super) fn new() -> Self {
        Self { anchor: HostTime::now(), host_ahead_ms: 0 }
    }

    pub(super) fn now_ms(&mut self) -> u64 {
        self.read(HostTime::now())
    }

    fn read(&mut self, host: HostTime) -> u64 {
        let elapsed_ms = host.instant.saturating_duration_since(self.anchor.instant).as_millis() as u64;
        let steady_ms = self.anchor.unix_ms.saturating_add(elapsed_ms);
        let host_ms = host.unix_ms.saturating_sub(self.host_ahead_ms);
        if host_ms > steady_ms {
            self.anchor = HostTime { unix_ms: host_ms, ..host };
        }
        steady_ms.max(host_ms)
    }

    /// Moves the clock forward to a time that is known to have passed.
    pub(super) fn advance_to(&mut self, unix_ms: u64) {
        if unix_ms > self.now_ms() {
            self.anchor = HostTime { unix_ms, instant: Instant::now() };
        }
    }

    pub(super) fn see_block(&mut self, timestamp: u64) {
        if timestamp.saturating_sub(CLOCK_SKEW_MAX.as_secs()) > self.now_ms() / 1_000 {
            self.advance_to(timestamp.saturating_mul(1_000));
        }
    }

    pub(super) fn set_back(&mut self, unix_ms: u64) {
        let host = HostTime::now();
        if unix_ms < self.read(host) {
            (self.anchor, self.host_ahead_ms) = (HostTime { unix_ms, ..host }, host.unix_ms.saturating_sub(unix_ms));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn follows_host_forward_and_keeps_running_when_it_steps_back() {
        let mut clock = ArrivalClock::new();
        let start = clock.anchor;
        let mut read = |elapsed_ms, unix_ms| {
            clock.read(HostTime { unix_ms, instant: start.instant + Duration::from_millis(elapsed_ms) }) - start.unix_ms
        };
        assert_eq!(read(10, start.unix_ms + 500), 500);
        assert_eq!([read(20, 0), read(30, 10)], [510, 520]);
    }

    #[test]
    fn chain_corrects_slow_and_fast_host() {
        let mut clock = ArrivalClock::new();
        let start = clock.now_ms();
        clock.see_block((start - HOUR_MS) / 1_000);
        assert!(clock.now_ms() >= start, "the node may be catching up");
        clock.see_block((start + HOUR_MS) / 1_000 + 1);
        assert!(clock.now_ms() > start + HOUR_MS);
        clock.set_back(start - HOUR_MS);
        assert!((start - HOUR_MS..start - HOUR_MS / 2).contains(&clock.now_ms()));
    }
}
