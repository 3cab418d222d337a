//! The clock that dates arriving messages. It works without a node.
use super::spans::{Boot, Spans};
use crate::CLOCK_SKEW_MAX;
use std::time::Instant;

/// A reading of the host's wall clock and of its monotonic clock.
#[derive(Debug, Clone, Copy)]
struct HostTime {
    unix_ms: u64,
    instant: Instant,
}

impl HostTime {
    fn now() -> Self {
        // This includes the time that a development node has skipped.
        Self { unix_ms: pervade_host::clock::unix_ms(), instant: Instant::now() }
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
    current_boot: fn() -> Option<Boot>,
    pub(super) spans: Spans,
    pub(super) has_seen_block: bool,
}

impl ArrivalClock {
    pub(super) fn new() -> Self {
        Self {
            anchor: HostTime::now(),
            host_ahead_ms: 0,
            current_boot: Boot::current,
            spans: Spans::default(),
            has_seen_block: false,
        }
    }

    /// Continues from the state in the journal.
    pub(super) fn resume(&mut self, spans: Spans, stored_ms: u64, last_number: u64, boot: Option<Boot>) {
        let host = HostTime::now();
        self.spans = spans;
        let unix_ms = self.spans.resume(stored_ms, last_number, host.unix_ms, boot);
        self.anchor = HostTime { unix_ms, ..host };
    }

    pub(super) fn now_ms(&mut self) -> u64 {
        self.read(HostTime::now())
    }

    fn read(&mut self, host: HostTime) -> u64 {
        let elapsed_ms = host.instant.saturating_duration_since(self.anchor.instant).as_millis() as u64;
        let steady_ms = self.anchor.unix_ms.saturating_add(elapsed_ms);
        let host_ms = host.unix_ms.saturating_sub(self.host_ahead_ms);
        let is_step_from = |from_ms: u64| host_ms.saturating_sub(from_ms) > CLOCK_SKEW_MAX.as_secs() * 1_000;
        if is_step_from(steady_ms) {
            let by_uptime = (self.current_boot)().and_then(|boot| self.spans.time_by_uptime(&boot));
            let from_ms = steady_ms.max(by_uptime.unwrap_or_default());
            if is_step_from(from_ms) {
                self.spans.close(from_ms, host_ms);
            }
        }
        if host_ms > steady_ms {
            self.anchor = HostTime { unix_ms: host_ms, ..host };
        }
        steady_ms.max(host_ms)
    }

    pub(super) fn see_block(&mut self, timestamp: u64) {
        let before_ms = self.now_ms();
        if timestamp.saturating_sub(CLOCK_SKEW_MAX.as_secs()) > before_ms / 1_000 {
            self.anchor = HostTime { unix_ms: timestamp.saturating_mul(1_000), instant: Instant::now() };
        }
        self.spans.close(before_ms, self.anchor.unix_ms);
        self.has_seen_block = true;
    }

    pub(super) fn set_back(&mut self, unix_ms: u64) {
        let host = HostTime::now();
        if unix_ms < self.read(host) {
            self.anchor = HostTime { unix_ms, ..host };
            self.host_ahead_ms = host.unix_ms.saturating_sub(unix_ms);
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
    fn setting_the_hosts_clock_corrects_earlier_times() {
        let mut clock = ArrivalClock::new();
        clock.resume(Spans::default(), clock.anchor.unix_ms + HOUR_MS, 0, None);
        let start = clock.anchor;
        let host =
            |elapsed_ms, unix_ms| HostTime { unix_ms, instant: start.instant + Duration::from_millis(elapsed_ms) };
        let mut time_ms = clock.read(host(10, 10));
        let true_ms = start.unix_ms + HOUR_MS;
        clock.read(host(50, true_ms));
        assert!(!clock.spans.correct(None, &mut time_ms) && time_ms == true_ms - 40);
    }

    #[test]
    fn time_that_the_host_restored_at_boot_is_corrected_but_not_for_a_suspension() {
        let mut clock = ArrivalClock::new();
        for id in ["a", "b"] {
            clock.resume(clock.spans.clone(), 1, 0, Some(Boot { id: id.into(), uptime_ms: 0 }));
        }
        let start = clock.anchor;
        let host = |ahead_ms| HostTime { unix_ms: start.unix_ms + ahead_ms, ..start };
        let mut time_ms = clock.read(host(1));
        clock.current_boot = || Some(Boot { id: "b".into(), uptime_ms: HOUR_MS });
        clock.read(host(HOUR_MS));
        clock.read(host(9 * HOUR_MS));
        assert!(!clock.spans.correct(None, &mut time_ms));
        assert_eq!(time_ms, start.unix_ms + 1 + 8 * HOUR_MS);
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
