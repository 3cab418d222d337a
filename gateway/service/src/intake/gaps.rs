//! Estimates how long a message can have waited at its source.
//!
//! A handover waits for such messages, and some of them need a flag, so the estimate errs on the early side. A message can have waited
//! since the start of a gap: a period in which the gateway was down, disconnected, paused, overloaded or out of journal
//! space, or in which the connection was silent and may have stalled.
//!
//! MQTT does not say where a backlog ends. It has arrived once the source has had enough time for it, or has been silent
//! for longer than a stall. Timestamps give an earlier proof: a queue keeps its order, so nothing old follows a
//! message that was measured a moment ago.
use pervade_contracts::Rules;

/// The longest delay that does not count as a gap, in milliseconds.
pub(super) const DELAY_MS_MAX: u64 = 2_000;
/// The longest time that an acknowledgment may take without the source holding messages back, in milliseconds.
const ACKNOWLEDGMENT_MS_MAX: u64 = 1_000;
/// The longest time for which a connection can stall before its keep-alive fails, in milliseconds.
pub(super) const STALL_MS_MAX: u64 = 60_000;
/// The time that a backlog may take to arrive, as a multiple of the length of its gap.
const CATCH_UP_FACTOR: u64 = 2;
/// The amount by which a device's clock may be ahead. The chain rejects the readings of one that is further ahead.
pub(super) const AHEAD_MS_MAX: u64 = Rules::LATEST.limits.observed_ahead_ms_max;
/// The longest time for which a message can have waited if its timestamp is within that amount of its arrival.
const FRESH_AGE_MS_MAX: u64 = 2 * AHEAD_MS_MAX;
/// The time for which all sampled messages must be that fresh, so that a few wrong clocks prove nothing.
const FRESH_PERIOD_MS: u64 = 60_000;
/// The time without an interruption after which a source that is never silent counts as drained, in milliseconds.
const DRAIN_MS_MAX: u64 = 600_000;

/// A gap whose backlog may still be arriving.
#[derive(Debug, Clone, Copy)]
struct Gap {
    start_ms: u64,
    /// The time by which the backlog has arrived, or `None` if it has not started to.
    caught_up_ms: Option<u64>,
    /// The remaining silence that may be a stall within the backlog. Each silence uses some of it, so that the messages
    /// of a periodic source do not count as a backlog for long.
    stall_ms: u64,
    /// The time since which all sampled messages have been fresh.
    fresh_since_ms: Option<u64>,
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
        let gap =
            Some(Gap { start_ms: complete_until_ms, caught_up_ms: None, stall_ms: STALL_MS_MAX, fresh_since_ms: None });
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
        self.silence_ms(self.running_ms) > DELAY_MS_MAX
            || self.running_ms.saturating_sub(self.interrupted_ms) > DRAIN_MS_MAX
    }

    /// Returns the time for which the source could have delivered a message, but has not.
    fn silence_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.received_ms.max(self.interrupted_ms))
    }

    /// Records that the gateway cannot take messages at the moment.
    pub(crate) fn on_interruption(&mut self, now_ms: u64) {
        // A short interruption leaves a short backlog.
        self.interrupt(now_ms.saturating_sub(self.running_ms), now_ms);
    }

    /// Opens or extends the gap, and allows its backlog to stall for another `stall_ms`.
    fn interrupt(&mut self, stall_ms: u64, now_ms: u64) {
        let stall_ms = self.gap.map_or(0, |gap| gap.stall_ms).saturating_add(stall_ms).min(STALL_MS_MAX);
        self.gap = Some(Gap { start_ms: self.complete_until_ms(), caught_up_ms: None, stall_ms, fresh_since_ms: None });
        self.interrupted_ms = now_ms;
        self.running_ms = now_ms;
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
        self.interrupt(STALL_MS_MAX, now_ms);
        self.disconnected_ms = now_ms;
    }

    /// Records that the current connection started without a backlog.
    pub(super) fn on_new_session(&mut self, arrived_ms: u64) {
        self.session_ms = self.disconnected_ms.min(arrived_ms);
        let start_ms = self.complete_until_ms();
        self.gap = self.gap.map(|gap| Gap { start_ms, stall_ms: 0, ..gap });
    }

    /// Records that the subscription is connected and that no message is waiting. It must be called more often than
    /// [`DELAY_MS_MAX`], or the process counts as having been paused.
    pub(crate) fn on_idle(&mut self, now_ms: u64) {
        if now_ms.saturating_sub(self.running_ms) > DELAY_MS_MAX {
            self.on_interruption(now_ms);
        }
        // Nothing suggests a backlog if the subscription has never had a message.
        let silence_ms = self.silence_ms(now_ms);
        let is_unused = self.received_ms.max(self.complete_until_ms()) == 0;
        self.gap.take_if(|gap| silence_ms >= DELAY_MS_MAX && (is_unused || silence_ms >= gap.stall_ms));
        self.running_ms = now_ms;
    }

    /// Returns whether the next message's timestamp could shorten the gap. Reading it is costly, so only the first
    /// message of each second is sampled.
    pub(super) fn wants_own_time(&self, arrived_ms: u64) -> bool {
        let is_long = |gap: Gap| arrived_ms.saturating_sub(gap.start_ms) > FRESH_AGE_MS_MAX;
        self.gap.is_some_and(is_long) && arrived_ms / 1_000 != self.received_ms / 1_000
    }

    /// Records the timestamp of the last message, or that it has none.
    pub(super) fn on_own_time(&mut self, own_ms: Option<u64>, arrived_ms: u64) {
        let Some(gap) = &mut self.gap else { return };
        let is_fresh = own_ms.is_some_and(|own_ms| own_ms.abs_diff(arrived_ms) <= AHEAD_MS_MAX);
        gap.fresh_since_ms = is_fresh.then_some(gap.fresh_since_ms.unwrap_or(arrived_ms));
        if gap.fresh_since_ms.is_some_and(|since_ms| arrived_ms.saturating_sub(since_ms) >= FRESH_PERIOD_MS) {
            // What remains of the backlog is that of a short gap.
            let caught_up_ms = arrived_ms.saturating_add(CATCH_UP_FACTOR * FRESH_AGE_MS_MAX);
            gap.start_ms = gap.start_ms.max(arrived_ms.saturating_sub(FRESH_AGE_MS_MAX));
            gap.caught_up_ms = gap.caught_up_ms.map(|time_ms| time_ms.min(caught_up_ms));
        }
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
        let silence_ms = self.silence_ms(arrived_ms);
        if let Some(gap) = &mut self.gap {
            if silence_ms >= DELAY_MS_MAX {
                gap.stall_ms = gap.stall_ms.saturating_sub(silence_ms);
            }
            let length_ms = if gap.start_ms == 0 { STALL_MS_MAX } else { now_ms.saturating_sub(gap.start_ms) };
            gap.caught_up_ms.get_or_insert(now_ms.saturating_add(length_ms.saturating_mul(CATCH_UP_FACTOR)));
        }
        self.received_ms = arrived_ms;
        self.running_ms = now_ms;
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

    /// Receives nothing for `silence_ms`, and returns the earliest time of the message that follows.
    fn after_silence(gaps: &mut Gaps, from: u64, silence_ms: u64) -> u64 {
        let to = from + silence_ms;
        (from.max(gaps.running_ms)..to).step_by(1_000).chain([to]).for_each(|now| gaps.on_idle(now));
        gaps.on_message(to, to)
    }

    /// Returns a subscription that has caught up and last had a message at `START`.
    fn live() -> Gaps {
        let mut gaps = Gaps::new(START - 101_000, START - 100_000);
        assert_eq!(stream(&mut gaps, START - 100_000, START), START - 100 - DELAY_MS_MAX);
        gaps
    }

    #[test]
    fn backlog_after_restart_pause_or_disconnect_dates_from_start_of_gap() {
        let start = START - DELAY_MS_MAX;
        let resumed = START + 75_000;
        let mut disconnected = live();
        (START..resumed).step_by(1_000).for_each(|now| disconnected.on_disconnected(now));
        for mut gaps in [Gaps::new(start, resumed), live(), disconnected] {
            let caught_up = resumed + CATCH_UP_FACTOR * (resumed - start);
            assert_eq!(stream(&mut gaps, resumed, caught_up - 100), start);
            assert_eq!(stream(&mut gaps, caught_up, caught_up), caught_up - 100 - DELAY_MS_MAX);
        }
    }

    #[test]
    fn timestamps_end_the_backlog_of_a_long_outage_once_all_are_fresh() {
        /// Receives ten messages a second, and returns the time up to which the source is complete.
        fn receive(gaps: &mut Gaps, times: std::ops::RangeInclusive<u64>, own_ms: impl Fn(u64) -> Option<u64>) -> u64 {
            for now in times.step_by(100) {
                let is_sampled = gaps.wants_own_time(now);
                gaps.on_message(now, now);
                if is_sampled {
                    gaps.on_own_time(own_ms(now), now);
                }
            }
            gaps.complete_until_ms()
        }

        let proven = START + FRESH_PERIOD_MS;
        let mut gaps = Gaps::new(1, START);
        assert_eq!(receive(&mut gaps, START..=proven - 100, |now| Some(now - AHEAD_MS_MAX)), 1);
        assert_eq!(receive(&mut gaps, proven..=proven, Some), proven - FRESH_AGE_MS_MAX);
        let ended = proven + CATCH_UP_FACTOR * FRESH_AGE_MS_MAX;
        assert_eq!(receive(&mut gaps, proven + 100..=ended, Some), ended - DELAY_MS_MAX);

        // These are a backlog that only keeps pace with its devices, a wrong clock, payloads without timestamps, and a
        // backlog in which some clocks are ahead.
        let unproven: [fn(u64) -> Option<u64>; 4] = [
            |now| Some(now - AHEAD_MS_MAX - 1),
            |now| Some(now + AHEAD_MS_MAX + 1),
            |_| None,
            |now| Some(if now.is_multiple_of(10_000) { 1 } else { now }),
        ];
        for own_ms in unproven {
            assert_eq!(receive(&mut Gaps::new(1, START), START..=ended, own_ms), 1);
        }
    }

    #[test]
    fn silence_of_a_live_source_may_be_a_stall() {
        let mut gaps = live();
        assert_eq!(after_silence(&mut gaps, START, 10_000), START - DELAY_MS_MAX);
        assert_eq!(stream(&mut gaps, START + 10_000, START + 11_000), START - DELAY_MS_MAX);
        (12..=500).for_each(|seconds| gaps.on_idle(START + seconds * 1_000));
        assert_eq!(gaps.complete_until_ms(), START + 500_000 - STALL_MS_MAX - DELAY_MS_MAX);
    }

    #[test]
    fn backlog_keeps_its_date_across_a_stall() {
        // The stall comes before the backlog, early in it, or late in it.
        for received_ms in [0, 9_000, 2 * STALL_MS_MAX] {
            for (silence_ms, is_stall) in [(DELAY_MS_MAX, true), (STALL_MS_MAX - 1, true), (STALL_MS_MAX, false)] {
                let mut gaps = Gaps::new(1, START);
                let silent_at = START + received_ms;
                (START + 100..=silent_at).step_by(100).for_each(|now| assert_eq!(gaps.on_message(now, now), 1));
                let expected = if is_stall { 1 } else { silent_at - DELAY_MS_MAX };
                assert_eq!(after_silence(&mut gaps, silent_at, silence_ms), expected, "{received_ms}, {silence_ms}");
            }
        }
    }

    #[test]
    fn backlog_after_a_disconnect_or_pause_keeps_its_date_across_a_stall() {
        let mut disconnected = live();
        let mut paused = live();
        disconnected.on_disconnected(START + 1_000);
        for (gaps, resumed) in [(&mut disconnected, START + 1_000), (&mut paused, START + 30_000)] {
            stream(gaps, resumed, resumed + 1_000);
            assert_eq!(after_silence(gaps, resumed + 1_000, 4_000), START - DELAY_MS_MAX);
        }
    }

    #[test]
    fn pauses_of_a_periodic_source_add_up_to_the_end_of_its_backlog() {
        let mut gaps = Gaps::new(1, START);
        let period_ms = STALL_MS_MAX / 6;
        gaps.on_message(START, START);
        for index in 0..20 {
            let silent_at = START + index * period_ms;
            let expected = if index < 5 { 1 } else { silent_at - DELAY_MS_MAX };
            assert_eq!(after_silence(&mut gaps, silent_at, period_ms), expected, "{index}");
        }
    }

    #[test]
    fn a_slow_disk_does_not_widen_the_windows_of_a_periodic_source() {
        let mut gaps = live();
        for silent_at in (START..START + 200_000).step_by(10_000) {
            assert_eq!(after_silence(&mut gaps, silent_at, 10_000), silent_at - DELAY_MS_MAX);
            gaps.on_unacknowledged(ACKNOWLEDGMENT_MS_MAX + 1, silent_at + 11_001);
        }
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
        let mut gaps = Gaps::new(1, START);
        let limit = START + DRAIN_MS_MAX;
        stream(&mut gaps, START, limit);
        assert!(!gaps.is_drained());
        gaps.on_message(limit + 1, limit + 1);
        assert!(gaps.is_drained());
    }

    #[test]
    fn first_subscription_has_a_backlog_only_if_it_starts_at_once() {
        let mut quiet = Gaps::new(0, START);
        let mut busy = Gaps::new(0, START);
        assert_eq!(after_silence(&mut quiet, START, DELAY_MS_MAX), START - STALL_MS_MAX);
        assert_eq!(after_silence(&mut busy, START, DELAY_MS_MAX - 1), 0);
        assert_eq!(after_silence(&mut busy, START + DELAY_MS_MAX, 10_000), 0);
    }

    #[test]
    fn new_session_has_no_backlog() {
        let mut gaps = Gaps::new(0, START);
        gaps.on_new_session(START + 500);
        assert_eq!(gaps.on_message(START + 500, START + 500), START);
        assert_eq!(after_silence(&mut gaps, START + 500, 5_000), START);
        assert_eq!(after_silence(&mut gaps, START + 5_500, 5_000), START + 5_500 - DELAY_MS_MAX);
    }
}
