//! Remembers the last message of each topic of a private subscription, for protocols whose messages have no identity.
//!
//! The journal does this for public subscriptions. Here the hashes stay in memory, because they would outlive an erasure.
use crate::limits::PRIVATE_TOPICS_MAX;
use pervade_journal::{DeliveryStatus, LatestValue};
use schnellru::{ByLength, LruMap};

/// The digest of the last message, by the hash of the topic.
pub(super) struct LatestValues {
    digests: LruMap<u64, u64>,
    /// Whether the subscription may have had messages on topics that are not listed.
    is_incomplete: bool,
}

impl LatestValues {
    pub(super) fn new(had_messages: bool) -> Self {
        Self { digests: LruMap::new(ByLength::new(PRIVATE_TOPICS_MAX)), is_incomplete: had_messages }
    }

    /// Remembers a message as the last one of its topic, and compares it with the previous one.
    pub(super) fn replace(&mut self, latest: LatestValue) -> DeliveryStatus {
        let previous = self.digests.peek(&latest.topic).copied();
        let verdict = latest.compare(previous, self.is_incomplete);
        self.is_incomplete |= previous.is_none() && self.digests.len() >= PRIVATE_TOPICS_MAX as usize;
        self.digests.insert(latest.topic, latest.digest);
        verdict
    }
}
