//! Estimates how long a message can have waited at its source.
//!
//! Gateways match each other's messages by time, so the estimate errs on the early side. A message can have waited
//! since the start of a gap: a period in which the gateway was down, disconnected, paused, overloaded or out of journal
//! space, or in which the connection was silent and may have stalled.

/// The longest delay that does not count as a gap, in milliseconds.
pub(super) const DELAY_MS_MAX: u64 = 2_000;
/// The longest time that an acknowledgment may take without the source holding messages back, in milliseconds.
const ACKNOWLEDGMENT_MS_MAX: u64 = 1_000;
/// The longest time for which a connection can stall before its keep-alive fails, in milliseconds.
pub(super) const STALL_MS_MAX: u64 = 60_000;
/// The time that a backlog may take to arrive, as a multiple of the length of its gap.
const CATCH_UP_FACTOR: u64 = 2;
/// The time without an interruption after which a source that is never silent counts as drained, in milliseconds.
const DRAIN_MS_MAX: u64 = 600_000;

/// A gap whose backlog may still be arriving.
#[derive(Debug, Clone, Copy)]
struct Gap {
    start_ms: u64,
    /// The time by which the backlog has arrived, or `None` if it has not started to.
    caught_up_ms: Option<u64>,
}

/// The gaps of one subscription. All times are in Unix milliseconds.
#[derive(Debug)]
pub(crate) struct Gaps {
    gap: Option<Gap>,
    /// The arrival time of the last message.
    received_ms: u64,
    /// The last time at which the subscription's task was running.
    running_ms: u64,
    /// The last time at which the subscription was interrupted.
    interrupted_ms: u64,
    /// The last time at which the subscription had no connection.
    disconnected_ms: u64,
    /// The start of the current session, before which it can have no messages.
    session_ms: u64,
}

impl Gaps {
    /// Starts with a gap since `complete_until_ms`, which is 0 if the subscription has never had a message.
    pub(crate) fn new(complete_until_ms: u64, now_ms: u64) -> Self {
        let gap = Some(Gap { start_ms: complete_until_ms, caught_up_ms: None });
        Self { gap, received_ms: 0, running_ms: now_ms, interrupted_ms: now_ms, disconnected_ms: now_ms, session_ms: 0 }
    }

    /// Returns the time before which the source has no undelivered message.
    pub(crate) fn complete_until_ms(&self) -> u64 {
        let live_ms = self.received_ms.max(self.running_ms.saturating_sub(STALL_MS_MAX));
        self.gap.map_or(live_ms.saturating_sub(DELAY_MS_MAX), |gap| gap.start_ms).max(self.session_ms)
    }

    /// Returns whether the source had delivered its backlog by the last event. Unlike the end of a gap, this does not depend
    /// on the backlog's age, which can be weeks.
    pub(super) fn is_drained(&self) -> bool {
        self.running_ms.saturating_sub(self.received_ms.max(self.interrupted_ms)) > DELAY_MS_MAX
            || self.running_ms.saturating_sub(self.interrupted_ms) > DRAIN_MS_MAX
    }

    /// Records that the gateway cannot take messages at the moment.
    pub(crate) fn on_interruption(&mut self, now_ms: u64) {
        self.gap = Some(Gap { start_ms: self.complete_until_ms(), caught_up_ms: None });
        (self.interrupted_ms, self.running_ms) = (now_ms, now_ms);
    }

    /// Records the time for which a message has waited for its acknowledgment. A broker limits the messages in flight,
    /// so a slow journal builds up a backlog there, although messages keep arriving without a pause.
    pub(crate) fn on_unacknowledged(&mut self, waited_ms: u64, now_ms: u64) {
        if waited_ms > ACKNOWLEDGMENT_MS_MAX {
            self.on_interruption(now_ms);
        }
    }

    /// Records that the subscription has no connection.
    pub(super) fn on_disconnected(&mut self, now_ms: u64) {
        self.on_interruption(now_ms);
        self.disconnected_ms = now_ms;
    }

    /// Records that the current connection started without a backlog.
    pub(super) fn on_new_session(&mut self, arrived_ms: u64) {
        self.session_ms = self.disconnected_ms.min(arrived_ms);
        let start_ms = self.complete_until_ms();
        self.gap = self.gap.map(|gap| Gap { start_ms, ..gap });
    }

    /// Records that the subscription is connected and that no message is waiting. It must be called more often than
    /// [`DELAY_MS_MAX`], or the process counts as having been paused.
    pub(crate) fn on_idle(&mut self, now_ms: u64) {
        if now_ms.saturating_sub(self.running_ms) > DELAY_MS_MAX {
            self.on_interruption(now_ms);
        } else if now_ms.saturating_sub(self.received_ms.max(self.interrupted_ms)) >= DELAY_MS_MAX {
            self.gap = None;
        }
        self.running_ms = now_ms;
    }

    /// Records a message and returns the earliest time at which the source can have had it.
    pub(crate) fn on_message(&mut self, arrived_ms: u64, now_ms: u64) -> u64 {
        let is_late = now_ms.saturating_sub(self.running_ms.min(arrived_ms)) > DELAY_MS_MAX;
        if !is_late {
            self.gap.take_if(|gap| gap.caught_up_ms.is_some_and(|caught_up_ms| caught_up_ms <= arrived_ms));
        }
        if is_late || self.gap.is_none() && arrived_ms.saturating_sub(self.received_ms) > DELAY_MS_MAX {
            self.on_interruption(now_ms);
        }
        let earliest_ms = self.complete_until_ms().min(arrived_ms);
        if let Some(gap) = &mut self.gap {
            let length_ms = if gap.start_ms == 0 { STALL_MS_MAX } else { now_ms.saturating_sub(gap.start_ms) };
            gap.caught_up_ms.get_or_insert(now_ms.saturating_add(length_ms.saturating_mul(CATCH_UP_FACTOR)));
        }
        (self.received_ms, self.running_ms) = (arrived_ms, now_ms);
        earliest_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 1_000_000;

    /// Receives a message every 100 ms and returns the earliest time of the last one.
    fn stream(gaps: &mut Gaps, from: u64, to: u64) -> u64 {
        (from..=to).step_by(100).map(|now| gaps.on_message(now, now)).last().unwrap()
    }

    /// Returns a subscription that has caught up and last had a message at `START`.
    fn live() -> Gaps {
        let mut gaps = Gaps::new(START - 101_000, START - 100_000);
        assert_eq!(stream(&mut gaps, START - 100_000, START), START - 100 - DELAY_MS_MAX);
        gaps
    }

    #[test]
    fn backlog_after_restart_pause_or_disconnect_dates_from_start_of_gap() {
        let (start, resumed) = (START - DELAY_MS_MAX, START + 75_000);
        let mut disconnected = live();
        (START..resumed).step_by(1_000).for_each(|now| disconnected.on_disconnected(now));
        for mut gaps in [Gaps::new(start, resumed), live(), disconnected] {
            let caught_up = resumed + CATCH_UP_FACTOR * (resumed - start);
            assert_eq!(stream(&mut gaps, resumed, caught_up - 100), start);
            assert_eq!(stream(&mut gaps, caught_up, caught_up), caught_up - 100 - DELAY_MS_MAX);
        }
    }

    #[test]
    fn silence_ends_a_backlog_but_may_itself_be_a_stall() {
        let mut gaps = Gaps::new(1, START);
        assert_eq!(stream(&mut gaps, START, START + 1_000), 1);
        (2..=10).for_each(|seconds| gaps.on_idle(START + seconds * 1_000));
        assert_eq!(stream(&mut gaps, START + 10_500, START + 11_000), START + 1_000 - DELAY_MS_MAX);
        (12..=500).for_each(|seconds| gaps.on_idle(START + seconds * 1_000));
        assert_eq!(gaps.complete_until_ms(), START + 500_000 - STALL_MS_MAX - DELAY_MS_MAX);
    }

    #[test]
    fn late_acknowledgment_is_a_gap() {
        for (waited_ms, since_ms) in [(ACKNOWLEDGMENT_MS_MAX, START + 900), (ACKNOWLEDGMENT_MS_MAX + 1, START)] {
            let mut gaps = live();
            gaps.on_unacknowledged(waited_ms, START);
            assert_eq!(stream(&mut gaps, START, START + 1_000), since_ms - DELAY_MS_MAX);
        }
    }

    #[test]
    fn pause_of_idle_subscription_is_a_gap() {
        let mut gaps = live();
        gaps.on_idle(START + 500_000);
        assert_eq!(gaps.on_message(START + 500_001, START + 500_001), START - DELAY_MS_MAX);
    }

    #[test]
    fn source_that_is_never_silent_is_drained_after_a_limit() {
        let (mut gaps, limit) = (Gaps::new(1, START), START + DRAIN_MS_MAX);
        stream(&mut gaps, START, limit);
        assert!(!gaps.is_drained());
        gaps.on_message(limit + 1, limit + 1);
        assert!(gaps.is_drained());
    }

    #[test]
    fn new_session_has_no_backlog() {
        let mut gaps = Gaps::new(0, START);
        gaps.on_new_session(START + 500);
        assert_eq!(gaps.on_message(START + 500, START + 500), START);
    }
}
