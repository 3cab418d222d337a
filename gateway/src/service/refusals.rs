//! [`Refusals`]: messages of things that the chain does not take. One line for a trouble, however many messages have it.
use super::{
    limits::{REFUSALS_SHOWN_MAX, SAME_TROUBLE_AGAIN},
    status::{MessageRefusal, StatusBoard},
};
use alloy_primitives::B256;
use std::{collections::VecDeque, time::Instant};

/// Troubles with messages, from the one that was heard of last.
#[derive(Debug, Default)]
pub(crate) struct Refusals(VecDeque<(MessageRefusal, Instant)>);

impl Refusals {
    /// Counts a message that is not taken, shows it, and logs its trouble now and then; `true` if it was logged.
    pub(crate) fn count(&mut self, thing: B256, reason: &str, board: &StatusBoard, now: Instant) -> bool {
        let known = self.0.iter().position(|(known, _)| known.thing == thing && known.reason == reason);
        let known = known.and_then(|place| self.0.remove(place));
        let is_new = known.as_ref().is_none_or(|(_, told)| now.saturating_duration_since(*told) >= SAME_TROUBLE_AGAIN);
        let (mut refusal, told) =
            known.unwrap_or_else(|| (MessageRefusal { thing, reason: reason.to_owned(), messages: 0 }, now));
        refusal.messages = refusal.messages.saturating_add(1);
        if is_new {
            tracing::warn!(%thing, reason, messages = refusal.messages, "messages of a thing are not taken");
        }
        self.0.push_front((refusal, if is_new { now } else { told }));
        self.0.truncate(REFUSALS_SHOWN_MAX);
        let shown = self.0.iter().map(|(refusal, _)| refusal.clone()).collect();
        board.update(|status| status.refusals = shown);
        is_new
    }
}

/// Why the chain does not take a message, by the codes of `publishBatch`.
pub fn refusal(code: u16) -> &'static str {
    match code {
        1 => "no thing is registered with this id",
        2 => "it was published before",
        3 => "it was observed in the future",
        4 => "its signature is not the thing's, or the thing's owner lets this gateway not vouch",
        5 => "its mapping does not read the payload, or reads a time in the future from it (see its `zone`)",
        _ => "it is too long",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_trouble_is_logged_once_and_each_message_counted() {
        let (mut refusals, board, start) = (Refusals::default(), StatusBoard::default(), Instant::now());
        let (one, other) = (B256::repeat_byte(1), B256::repeat_byte(2));
        assert!(refusals.count(one, "unsigned", &board, start));
        assert!(refusals.count(other, "unsigned", &board, start));
        assert!(!refusals.count(one, "unsigned", &board, start + SAME_TROUBLE_AGAIN - Duration::from_millis(1)));
        assert!(refusals.count(one, "unsigned", &board, start + SAME_TROUBLE_AGAIN));
        let shown = board.get().refusals;
        assert_eq!(shown.iter().map(|one| (one.thing, one.messages)).collect::<Vec<_>>(), [(one, 3), (other, 1)]);
    }

    #[test]
    fn the_latest_troubles_are_kept_up_to_the_limit() {
        let (mut refusals, board) = (Refusals::default(), StatusBoard::default());
        for number in 0..=REFUSALS_SHOWN_MAX {
            refusals.count(B256::ZERO, &number.to_string(), &board, Instant::now());
        }
        let shown = board.get().refusals;
        assert_eq!((shown.len(), shown[REFUSALS_SHOWN_MAX - 1].reason.as_str()), (REFUSALS_SHOWN_MAX, "1"));
    }
}
