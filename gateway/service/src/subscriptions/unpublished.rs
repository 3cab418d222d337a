//! Turns the entries that leave the journal without being published into dead letters.
use super::{Feed, SubscribedThing};
use crate::{
    dead_letters::Letter,
    intake::{Decoded, Destinations, ONLINE_PAYLOAD, decode},
};
use alloy_primitives::B256;
use pervade_bindings::fingerprint;
use pervade_contracts::OFFLINE_MAPPING;
use pervade_journal::{EntryKind, Journal, JournaledMessage};
use schnellru::{ByLength, LruMap};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// The number of private and signed entries that are remembered, so that each is kept once.
const KEPT_MAX: u32 = 65_536;

/// The keeper of the entries that were not published.
pub(super) struct Unpublished {
    /// The digests of the private and signed entries that have been left out.
    kept: LruMap<u64, ()>,
}

impl Unpublished {
    pub(super) fn new() -> Self {
        Self { kept: LruMap::new(ByLength::new(KEPT_MAX)) }
    }

    /// Stores entries durably, or else counts them as evicted, because a failing store must not hold back other
    /// messages. The entries of a public thing that has been retired, transferred or reassigned are kept for the owner
    /// that it had. Those of a private stream are not, because this gateway would not learn of their erasure.
    pub(super) async fn keep(
        &mut self,
        entries: &[JournaledMessage],
        things: &BTreeMap<B256, SubscribedThing>,
        to: &Destinations,
    ) {
        let mut pending = Vec::new();
        for entry in entries.iter().filter(|entry| entry.mapping != OFFLINE_MAPPING && *entry.payload != ONLINE_PAYLOAD)
        {
            let feed = things.get(&entry.source).and_then(|thing| thing.feed_of(entry));
            let is_private = entry.kind == EntryKind::Private;
            let has_ended = feed.is_none();
            // Such an entry is not remembered, so it still gets its letter if the subscription returns in time.
            if is_private && has_ended {
                continue;
            }
            // A private batch can be staged again, perhaps after the enrollment or with another mapping. A device that
            // has restarted its sequence numbers sends each message until it gives up.
            if entry.kind != EntryKind::Unsigned {
                if self.kept.peek(&digest(entry)).is_some() {
                    continue;
                }
                self.kept.insert(digest(entry), ());
            }
            let feed: &Feed = match feed {
                Some(feed) if has_letter(feed, entry, &to.journal) => continue,
                Some(feed) => feed,
                None => &ended_feed(entry),
            };
            // A crash can come between storing a letter and removing its entry, and another mapping may have left one.
            let may_repeat = is_private
                || has_ended
                || entry.is_possible_duplicate
                || entry.arrived_at_ms < to.started_at_ms
                || !feed.has_mapping_of(entry);
            let (stored, is_stored) = oneshot::channel();
            let on_stored = Box::new(move || stored.send(()).unwrap_or_default());
            to.dead_letters.before(on_stored, feed, letter(feed, entry), may_repeat)();
            pending.push((entry.source, is_stored));
            tokio::task::consume_budget().await;
        }

        for (source, is_stored) in pending {
            if is_stored.await.is_err() {
                to.dead_letters.count_lost(source);
            }
        }
    }
}

/// Returns a stand-in for the subscription that has delivered an entry and has ended since.
fn ended_feed(entry: &JournaledMessage) -> Feed {
    let affordance = Letter::unnamed_affordance(entry.feed).into();
    Feed { source: entry.source, owner: entry.owner, affordance, ..Feed::default() }
}

fn digest(entry: &JournaledMessage) -> u64 {
    let device = entry.device.as_ref().map_or("", |device| &device.id);
    // The copies of a signed message have different numbers. A replayed private message has a new one, and so gets a
    // new letter for the one that it has given up.
    let number = if entry.kind == EntryKind::Signed { 0 } else { entry.number }.to_be_bytes();
    fingerprint([entry.source.as_slice(), device.as_bytes(), &number[..], &entry.payload[..]])
}

/// Returns whether an entry became a dead letter on its arrival, because it has no readings.
fn has_letter(feed: &Feed, entry: &JournaledMessage, journal: &Journal) -> bool {
    (feed.mapping == entry.mapping || entry.kind == EntryKind::Signed)
        && matches!(
            decode(feed, &entry.payload, entry.arrived_at_ms, journal),
            Decoded::TooLarge | Decoded::Unmatched | Decoded::Invalid(_)
        )
}

fn letter(feed: &Feed, entry: &JournaledMessage) -> Letter {
    let device = entry.device.as_deref().cloned().unwrap_or_default();
    Letter {
        arrived_at_ms: entry.arrived_at_ms,
        earliest_ms: entry.earliest_ms,
        affordance: feed.affordance.to_string(),
        variables: device.variables,
        private_device: feed.private.is_some().then_some(device.id),
        payload: crate::envelope::rejoin(&entry.payload, &entry.signature).unwrap_or_else(|| entry.payload.clone()),
        ..Letter::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::StatusBoard;
    use alloy_primitives::Address;

    #[tokio::test]
    async fn keeps_the_public_messages_of_a_thing_that_is_gone_and_a_retried_one_once() {
        let to = Destinations::new(Journal::in_memory(), StatusBoard::default());
        let owner = Address::repeat_byte(1);
        let entry = |kind, arrived_at_ms| JournaledMessage {
            kind,
            owner,
            number: arrived_at_ms,
            feed: 7,
            payload: "warm".into(),
            arrived_at_ms,
            ..JournaledMessage::default()
        };
        let entries = [
            entry(EntryKind::Unsigned, 1),
            entry(EntryKind::Unsigned, 2),
            entry(EntryKind::Signed, 3),
            entry(EntryKind::Signed, 4),
            entry(EntryKind::Private, 5),
        ];
        let mut unpublished = Unpublished::new();
        unpublished.keep(&entries, &BTreeMap::new(), &to).await;
        assert!(unpublished.kept.peek(&digest(&entries[4])).is_none(), "the private entry has no letter");

        let files = to.dead_letters.files(B256::ZERO).await.unwrap();
        assert_eq!(Vec::from_iter(files.iter().map(|file| file.of.owner)), [owner]);
        let letters = to.dead_letters.read(files[0], None).await.unwrap();
        assert_eq!(Vec::from_iter(letters.iter().map(|stored| stored.letter.arrived_at_ms)), [1, 2, 3]);
        assert!(letters.iter().all(|stored| stored.letter.affordance == Letter::unnamed_affordance(7)));
    }
}
