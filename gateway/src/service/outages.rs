//! Tracks outages of a broker connection. Messages that arrive after an outage may already have been published by other
//! gateways.
use super::limits::DEDUP_AFTER_OUTAGE;
use std::time::Instant;

/// The start of a period in which the gateway may have missed messages from a thing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum GapStart {
    /// The gateway's last attestation for the thing. This applies if the subscription has not received anything yet.
    #[default]
    LastAttestation,
    /// The latest block at the time the subscription last received a message.
    Block(u64),
}

/// The outage history of one subscription.
#[derive(Debug, Default)]
pub(super) struct OutageTracker {
    last_received: GapStart,
    /// The last point of reception before the latest outage, and the time of that outage.
    missed: Option<(GapStart, Instant)>,
}

impl OutageTracker {
    /// Records that the connection was lost or is being opened.
    pub(super) fn on_outage(&mut self, now: Instant) {
        self.missed = Some((self.last_received, now));
    }

    /// Records a message that arrived while `head` was the latest block.
    ///
    /// Returns the start of the gap if there was a recent outage. The message may then have been queued at the broker
    /// while other gateways published it.
    pub(super) fn on_message(&mut self, head: u64, now: Instant) -> Option<GapStart> {
        self.last_received = GapStart::Block(head);
        self.missed =
            self.missed.filter(|(_, on_outage)| now.saturating_duration_since(*on_outage) < DEDUP_AFTER_OUTAGE);
        self.missed.map(|(since, _)| since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn flags_messages_shortly_after_outage() {
        let (mut outages, start) = (OutageTracker::default(), Instant::now());
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let period = DEDUP_AFTER_OUTAGE.as_secs();
        outages.on_outage(at(0));
        assert_eq!(outages.on_message(5, at(0)), Some(GapStart::LastAttestation), "the subscription is new");
        assert_eq!(outages.on_message(6, at(period - 1)), Some(GapStart::LastAttestation));
        assert_eq!(outages.on_message(7, at(period)), None);
        outages.on_outage(at(1_000));
        assert_eq!(outages.on_message(500, at(1_001)), Some(GapStart::Block(7)));
        outages.on_outage(at(1_010));
        assert_eq!(
            outages.on_message(510, at(1_011)),
            Some(GapStart::Block(500)),
            "the gap starts at the last message before the second outage"
        );
        assert_eq!(outages.on_message(520, at(1_010 + period)), None);
    }

    #[test]
    fn does_not_flag_message_long_after_outage() {
        let (mut outages, start) = (OutageTracker::default(), Instant::now());
        outages.on_outage(start);
        assert_eq!(outages.on_message(5, start + DEDUP_AFTER_OUTAGE), None);
    }
}
