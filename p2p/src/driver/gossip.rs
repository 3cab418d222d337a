//! Publishes, receives and validates gossip messages.
use super::Driver;
use crate::{
    event::{GossipMessage, MessageToken},
    limits,
    metrics::count_gossip,
    reputation::Offense,
    topic::{self, GossipVerdict, Topic},
};
use bytes::Bytes;
use libp2p::{
    PeerId,
    gossipsub::{Event, Message, MessageAcceptance, MessageId, PublishError, TopicHash},
};
use std::{collections::BTreeMap, time::Instant};
use tracing::{debug, trace};

/// The maximum number of repeat counter values to try when rebroadcasting, because other nodes may have used some of
/// them.
const REPEATS_SKIPPED_MAX: usize = 32;

/// An LRU cache of the repeat counters of recently published contents on one topic. A new counter value gives a
/// rebroadcast a new message ID.
#[derive(Debug, Default)]
pub(super) struct RepeatCounters {
    /// The repeat counter and the sequence number of the last publication, by content hash.
    counts: BTreeMap<[u8; 32], (u8, u64)>,
    /// The content hashes by sequence number, for eviction.
    order: BTreeMap<u64, [u8; 32]>,
    published: u64,
}

impl RepeatCounters {
    /// Returns the repeat counter for the next publication of `data`.
    fn next(&mut self, data: &[u8]) -> u8 {
        let hash = *blake3::hash(data).as_bytes();
        let count = match self.counts.get(&hash) {
            Some((count, last)) => {
                self.order.remove(last);
                count.wrapping_add(1)
            }
            None => 0,
        };
        self.published = self.published.wrapping_add(1);
        self.counts.insert(hash, (count, self.published));
        self.order.insert(self.published, hash);
        if self.order.len() > limits::REPEATED_CONTENTS_MAX
            && let Some((_, oldest)) = self.order.pop_first()
        {
            self.counts.remove(&oldest);
        }
        count
    }
}

impl Driver {
    pub(super) fn publish(&mut self, topic: Topic, data: &Bytes) {
        let Some(hash) = self.topics.hash(topic).cloned() else { return };
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        let repeats = self.repeats.entry(topic).or_default();
        // Another node may have published the same content with the same counter, so try further values. For
        // transactions, a duplicate means that they are already propagating.
        let attempts = if topic == Topic::Transactions { 1 } else { REPEATS_SKIPPED_MAX };
        let mut outcome = Err(PublishError::Duplicate);
        for _ in 0..attempts {
            outcome = gossip.publish(hash.clone(), topic::frame(repeats.next(data), data));
            if !matches!(outcome, Err(PublishError::Duplicate)) {
                break;
            }
        }
        let outcome = match outcome {
            Ok(_) => "sent",
            Err(PublishError::Duplicate) => "duplicate",
            Err(PublishError::NoPeersSubscribedToTopic) => "alone",
            Err(error) => {
                debug!(topic = topic.name(), %error, "failed to publish gossip message");
                "failed"
            }
        };
        count_gossip(topic, outcome, data.len());
    }

    pub(super) fn on_gossip_event(&mut self, event: Event) {
        match event {
            Event::Message { propagation_source, message_id, message } => {
                self.on_gossip_message(propagation_source, message_id, message);
            }
            Event::GossipsubNotSupported { peer_id } => debug!(peer = %peer_id, "peer does not support gossipsub"),
            Event::SlowPeer { peer_id, failed_messages } => {
                trace!(peer = %peer_id, ?failed_messages, "dropping gossip for slow peer");
                crate::metrics::count_dropped("gossip-out");
            }
            Event::Subscribed { peer_id, topic } => self.on_subscribed(peer_id, &topic),
            Event::Unsubscribed { .. } => {}
        }
    }

    /// Records a topic subscription, and disconnects the peer if it is a duplicate.
    ///
    /// Peers subscribe only once, when they connect. A duplicate means that the peer lost a connection that is still
    /// open on this side, and with it this node's subscriptions. It would never send messages to this node, so both
    /// sides must reconnect. [`crate::limits::EXCLUSIVE_CONNECTION_AGE`] relies on this too.
    fn on_subscribed(&mut self, peer: PeerId, topic: &TopicHash) {
        let Some(topic) = self.topics.topic(topic) else { return };
        if self.peers.get_mut(&peer).is_some_and(|known| !known.topics.insert(topic)) {
            debug!(%peer, "duplicate subscription; disconnecting so that the peer reconnects");
            self.disconnect(peer);
        }
    }

    fn on_gossip_message(&mut self, peer: PeerId, id: MessageId, message: Message) {
        let Some(topic) = self.topics.topic(&message.topic) else { return };
        let bytes = message.data.len();
        let token = MessageToken { id, peer, topic };
        let admitted = self.peers.get_mut(&peer).is_some_and(|peer| peer.admit_gossip(topic, Instant::now()));
        if !admitted {
            count_gossip(topic, "flood", bytes);
            self.validate(&token, GossipVerdict::Ignore);
            self.penalize(peer, Offense::Flood);
            return;
        }
        // Decompression comes after the rate limit, so that a flood costs no work.
        let Some(data) = topic::content(topic, message.data.into()) else {
            count_gossip(topic, "malformed", bytes);
            self.validate(&token, GossipVerdict::Reject);
            return;
        };
        count_gossip(topic, "received", bytes);
        if let Some(verdict) = self.events.message(GossipMessage { topic, peer, data, token: token.clone() }) {
            self.validate(&token, verdict);
        }
    }

    pub(super) fn validate(&mut self, token: &MessageToken, verdict: GossipVerdict) {
        let (acceptance, outcome) = match verdict {
            GossipVerdict::Accept => (MessageAcceptance::Accept, "accepted"),
            GossipVerdict::Ignore => (MessageAcceptance::Ignore, "ignored"),
            GossipVerdict::Reject => (MessageAcceptance::Reject, "rejected"),
        };
        count_gossip(token.topic, outcome, 0);
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        if !gossip.report_message_validation_result(&token.id, &token.peer, acceptance) {
            trace!(topic = token.topic.name(), "verdict arrived too late to forward the message");
        }
        if verdict == GossipVerdict::Reject {
            self.penalize(token.peer, Offense::Invalid);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeat_counter_increments_per_content() {
        let mut repeats = RepeatCounters::default();
        assert_eq!([(); 3].map(|()| repeats.next(b"vote")), [0, 1, 2]);
        assert_eq!(repeats.next(b"another"), 0);
    }

    #[test]
    fn evicts_least_recently_published_content() {
        let mut repeats = RepeatCounters::default();
        let publish_others = |repeats: &mut RepeatCounters, count: usize| {
            for index in 0..count {
                repeats.next(&index.to_be_bytes());
            }
        };
        repeats.next(b"first");
        publish_others(&mut repeats, limits::REPEATED_CONTENTS_MAX - 1);
        assert_eq!(repeats.next(b"first"), 1, "nothing should be evicted at the limit");
        publish_others(&mut repeats, limits::REPEATED_CONTENTS_MAX - 1);
        assert_eq!(repeats.next(b"first"), 2, "republishing should refresh the entry");
        publish_others(&mut repeats, limits::REPEATED_CONTENTS_MAX);
        assert_eq!(repeats.next(b"first"), 0);
        assert_eq!((repeats.counts.len(), repeats.order.len()), [limits::REPEATED_CONTENTS_MAX; 2].into());
    }
}
