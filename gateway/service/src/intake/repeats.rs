//! Recognizes a measurement that a device sends several times, as radios do.
use crate::subscriptions::Feed;
use pervade_contracts::private::MessageRef;
use pervade_journal::JournaledMessage;
use pervade_private_store::is_signed_without_time;
use pervade_semantics::{EventTime, WorkCounter};
use schnellru::{ByLength, LruMap};

/// The number of a subscription's different messages that are remembered.
pub(super) const REMEMBERED_MAX: u32 = 4_096;

/// Returns the time of a payload's newest reading, if the payload dates all of them. An equal payload is then the same
/// measurement.
pub(super) fn own_time_ms(feed: &Feed, payload: &[u8], arrived_ms: u64) -> Option<u64> {
    let mapping = feed.decoder.get()?;
    let [now, later] = [arrived_ms, arrived_ms + 1_000].map(|ms| {
        let decoded =
            mapping.read_message(feed.source, payload, EventTime::of_message(ms, ms), &mut WorkCounter::default());
        decoded.map(|decoded| decoded.observations).unwrap_or_default()
    });
    now.iter().map(|observation| observation.time_ms).max().filter(|_| now == later)
}

/// The hashes of the recent messages, with their devices.
pub(super) struct Repeats(LruMap<u64, ()>);

impl Repeats {
    pub(super) fn new() -> Self {
        Self(LruMap::new(ByLength::new(REMEMBERED_MAX)))
    }

    /// Returns whether a message equals a recent one, and cannot be a new measurement with the same result.
    pub(super) fn is_repeat(&mut self, feed: &Feed, digest: u64, payload: &[u8], entry: &JournaledMessage) -> bool {
        let arrived_ms = entry.arrived_at_ms;
        let mapping = entry.mapping;
        let signature = &entry.signature[..];
        // Readers find the original of a private replay by its time, which these messages lack.
        if is_signed_without_time(MessageRef {
            time_ms: arrived_ms,
            mapping,
            possible_duplicate: false,
            is_backlog: false,
            payload,
            signature,
        }) {
            return !self.insert(digest);
        }
        feed.drops_repeats && !self.insert(digest) && own_time_ms(feed, payload, arrived_ms).is_some()
    }

    /// Remembers a message, and returns whether it is new.
    pub(super) fn insert(&mut self, digest: u64) -> bool {
        let is_new = self.0.get(&digest).is_none();
        self.0.insert(digest, ());
        is_new
    }
}
