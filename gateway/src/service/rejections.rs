//! Counts rejected device messages by thing and reason, and rate-limits their logging.
use super::{
    limits::{REJECTIONS_SHOWN_MAX, REPEAT_LOG_INTERVAL},
    status::{MessageRejection, StatusBoard},
};
use alloy_primitives::B256;
use std::{collections::VecDeque, time::Instant};

/// The rejection counters, most recent first, each with the time at which it was last logged.
#[derive(Debug, Default)]
pub(crate) struct RejectionLog(VecDeque<(MessageRejection, Instant)>);

impl RejectionLog {
    /// Counts a rejected message and updates the status. Returns whether the rejection was logged.
    pub(crate) fn count(&mut self, thing: B256, reason: &str, board: &StatusBoard, now: Instant) -> bool {
        let known = self.0.iter().position(|(known, _)| known.thing == thing && known.reason == reason);
        let known = known.and_then(|index| self.0.remove(index));
        let is_new = known
            .as_ref()
            .is_none_or(|(_, logged_at)| now.saturating_duration_since(*logged_at) >= REPEAT_LOG_INTERVAL);
        let (mut rejection, logged_at) =
            known.unwrap_or_else(|| (MessageRejection { thing, reason: reason.to_owned(), messages: 0 }, now));
        rejection.messages = rejection.messages.saturating_add(1);
        if is_new {
            tracing::warn!(%thing, reason, messages = rejection.messages, "rejected device messages");
        }
        self.0.push_front((rejection, if is_new { now } else { logged_at }));
        self.0.truncate(REJECTIONS_SHOWN_MAX);
        let entries = self.0.iter().map(|(rejection, _)| rejection.clone()).collect();
        board.update(|status| status.rejections = entries);
        is_new
    }
}

/// Returns a description of a `publishBatch` rejection code.
pub fn rejection_reason(code: u16) -> &'static str {
    match code {
        1 => "no thing is registered with this id",
        2 => "the message was already published",
        3 => "the message has a timestamp in the future",
        4 => "the signature is invalid, or the thing does not accept attestations from this gateway",
        5 => "the mapping cannot decode the payload, or decodes a future time (check its `zone`)",
        _ => "the message is too long",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn counts_every_rejection_but_logs_once() {
        let (mut rejections, board, start) = (RejectionLog::default(), StatusBoard::default(), Instant::now());
        let (one, other) = (B256::repeat_byte(1), B256::repeat_byte(2));
        assert!(rejections.count(one, "unsigned", &board, start));
        assert!(rejections.count(other, "unsigned", &board, start));
        assert!(!rejections.count(one, "unsigned", &board, start + REPEAT_LOG_INTERVAL - Duration::from_millis(1)));
        assert!(rejections.count(one, "unsigned", &board, start + REPEAT_LOG_INTERVAL));
        let entries = board.get().rejections;
        assert_eq!(entries.iter().map(|one| (one.thing, one.messages)).collect::<Vec<_>>(), [(one, 3), (other, 1)]);
    }

    #[test]
    fn keeps_most_recent_reasons_up_to_limit() {
        let (mut rejections, board) = (RejectionLog::default(), StatusBoard::default());
        for number in 0..=REJECTIONS_SHOWN_MAX {
            rejections.count(B256::ZERO, &number.to_string(), &board, Instant::now());
        }
        let entries = board.get().rejections;
        assert_eq!((entries.len(), entries[REJECTIONS_SHOWN_MAX - 1].reason.as_str()), (REJECTIONS_SHOWN_MAX, "1"));
    }
}
