//! Recognizes a measurement that a device sends several times, as radios do.
use crate::subscriptions::Feed;
use pervade_contracts::private::MessageRef;
use pervade_journal::JournaledMessage;
use pervade_private_store::is_signed_without_time;
use pervade_semantics::{EventTime, WorkCounter};
use schnellru::{ByLength, LruMap};

/// The number of a subscription's different messages that are remembered.
pub(super) const REMEMBERED_MAX: u32 = 4_096;

/// Returns whether a payload dates all of its readings, so that an equal payload is the same measurement.
pub(super) fn has_own_time(feed: &Feed, payload: &[u8], arrived_ms: u64) -> bool {
    let Some(mapping) = feed.decoder.get() else { return false };
    let [now, later] = [arrived_ms, arrived_ms + 1_000].map(|ms| {
        let decoded =
            mapping.read_message(feed.source, payload, EventTime::of_message(ms, ms), &mut WorkCounter::default());
        decoded.map(|decoded| decoded.observations).unwrap_or_default()
    });
    !now.is_empty() && now == later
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
            payload,
            signature,
        }) {
            return !self.insert(digest);
        }
        feed.drops_repeats && !self.insert(digest) && has_own_time(feed, payload, arrived_ms)
    }

    /// Remembers a message, and returns whether it is new.
    pub(super) fn insert(&mut self, digest: u64) -> bool {
        let is_new = self.0.get(&digest).is_none();
        self.0.insert(digest, ());
        is_new
    }
}
