//! The periods in which messages were dated without a working clock, and their corrections.
//!
//! A period ends at the first block at the latest, and so before the publisher sees its messages.
use prost::Message;

/// One run of the host's operating system.
#[derive(Debug, Clone)]
pub(super) struct Boot {
    pub(super) id: String,
    pub(super) uptime_ms: u64,
}

/// A period in which the clock only continued from its last stored time.
#[derive(Clone, PartialEq, Eq, Message)]
struct Span {
    /// The first and the last uncorrected time. The last one is missing while the period lasts.
    #[prost(uint64, tag = "1")]
    first_ms: u64,
    #[prost(uint64, optional, tag = "2")]
    last_ms: Option<u64>,
    /// The amount by which the times were behind. It stays unknown if the host restarts before it learns the time.
    #[prost(uint64, optional, tag = "3")]
    shift_ms: Option<u64>,
    /// The last public entry before the period, and the last one before the next start.
    #[prost(uint64, tag = "4")]
    after_number: u64,
    #[prost(uint64, optional, tag = "5")]
    until_number: Option<u64>,
    /// The [`Boot`] at `first_ms`.
    #[prost(string, tag = "6")]
    boot: String,
    #[prost(uint64, tag = "7")]
    uptime_ms: u64,
}

/// The periods whose messages may still be in the journal, oldest first.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Spans {
    #[prost(message, repeated, tag = "1")]
    all: Vec<Span>,
}

impl Spans {
    /// Handles a start of the process. Returns the time from which the clock continues.
    pub(super) fn resume(&mut self, stored_ms: u64, last_number: u64, is_unset: bool, boot: Option<Boot>) -> u64 {
        if let Some(last) = self.all.last_mut() {
            if let Some(boot) = boot.as_ref().filter(|boot| last.last_ms.is_none() && boot.id == last.boot) {
                return stored_ms.max(last.first_ms + boot.uptime_ms.saturating_sub(last.uptime_ms));
            }
            if last.last_ms.is_none() {
                tracing::warn!("the host restarted before its clock was set; marking the messages of its last run");
            }
            (last.last_ms, last.until_number) =
                (last.last_ms.or(Some(stored_ms)), last.until_number.or(Some(last_number)));
        }
        if !is_unset {
            return stored_ms;
        }
        tracing::warn!("the host's clock is not set; messages are dated once it is, or once the node responds");
        let (boot, uptime_ms) = boot.map(|boot| (boot.id, boot.uptime_ms)).unwrap_or_default();
        self.all.push(Span { first_ms: stored_ms + 1, after_number: last_number, boot, uptime_ms, ..Span::default() });
        stored_ms + 1
    }

    /// Forgets the periods before the oldest public entry and the oldest private message.
    pub(super) fn prune(&mut self, first_number: u64, private_ms: u64) {
        self.all.retain(|span| {
            span.until_number.is_none_or(|number| number >= first_number) || span.last_ms >= Some(private_ms)
        });
    }

    /// Ends the current period, if there is one, because the clock is being set from `clock_ms` to `true_ms`.
    pub(super) fn close(&mut self, clock_ms: u64, true_ms: u64) {
        if let Some(span) = self.all.last_mut().filter(|span| span.last_ms.is_none()) {
            (span.last_ms, span.shift_ms) = (Some(clock_ms), Some(true_ms.saturating_sub(clock_ms)));
        }
    }

    /// Corrects the arrival time of a message, which has a number if it is public. Returns whether it is unknown.
    pub(super) fn correct(&self, number: Option<u64>, time_ms: &mut u64) -> bool {
        let covers = |span: &&Span| {
            let numbers = span.after_number + 1..=span.until_number.unwrap_or(u64::MAX);
            span.last_ms.is_some_and(|last_ms| (span.first_ms..=last_ms).contains(time_ms))
                && number.is_none_or(|number| numbers.contains(&number))
        };
        let Some(span) = self.all.iter().find(covers) else { return false };
        *time_ms += span.shift_ms.unwrap_or_default();
        span.shift_ms.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn period_outlives_the_process_and_is_kept_as_long_as_its_messages() {
        let (mut spans, boot) = (Spans::default(), |uptime_ms| Some(Boot { id: "b".into(), uptime_ms }));
        assert_eq!([spans.resume(9, 3, true, boot(5)), spans.resume(12, 4, true, boot(25))], [10, 30]);
        spans.close(31, 40);
        assert_eq!(spans.resume(50, 7, false, None), 50);
        assert_eq!(alloy_primitives::hex::encode(spans.encode_to_vec()), "0a0f080a101f1809200328073201623805");
        for (first_number, private_ms, kept) in [(7, 32, 1), (8, 31, 1), (8, 32, 0)] {
            spans.prune(first_number, private_ms);
            assert_eq!(spans.all.len(), kept);
        }
    }
}
