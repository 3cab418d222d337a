//! What the task of a subscription shares with the rest of the gateway.
use super::mapping::FeedMapping;
use crate::{private::PrivateFeed, sources::SourceEntry};
use alloy_primitives::{Address, B256};
use pervade_bindings::{FailureCode, StreamPosition, Tenant, Unpacker};
use pervade_journal::{FeedId, Journal, JournaledMessage};
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

/// The data that all messages of one subscription share.
#[derive(Debug, Default)]
pub(crate) struct Feed {
    /// The name under which the journal keeps the subscription's state.
    pub(crate) key: FeedId,
    /// The hashes that stand for its sessions or queues at brokers.
    pub(crate) sessions: Vec<u64>,
    /// Whether one of them had ended without the journal having a record of it yet.
    pub(crate) has_unsaved_end: bool,
    /// The hashes of the sessions that a private subscription has used just before, under other names of the broker or at
    /// other brokers. Until it has connected, nothing that waits there can have been published.
    pub(crate) former_names: Vec<u64>,
    /// The subscription that has read the same named queue or stream before the affordance was renamed.
    pub(crate) former_key: Option<FeedId>,
    /// Whether a private subscription has yet to rule out a [stale session](super::stale).
    pub(crate) is_unchecked: AtomicBool,
    /// Whether the subscription has connected.
    pub(crate) has_connected: AtomicBool,
    /// The thing or fleet that the subscription belongs to.
    pub(crate) source: B256,
    /// The URI of the thing, or that of the fleet with its placeholders.
    pub(crate) id: String,
    pub(crate) is_fleet: bool,
    /// The tenant that pays for the messages.
    pub(crate) tenant: Tenant,
    pub(crate) owner: Address,
    pub(crate) affordance: Arc<str>,
    /// The mapping that the description specifies, which applies to unsigned payloads.
    pub(crate) mapping: B256,
    /// That mapping, once it has been read from the chain.
    pub(crate) decoder: FeedMapping,
    /// The marked copy of the mapping, if the owner has ordered a replay.
    pub(crate) replay_mapping: Option<B256>,
    /// Whether a message that repeats a recent one, including its timestamps, is dropped.
    pub(crate) drops_repeats: bool,
    /// The steps that precede decoding, once a form has been chosen.
    pub(crate) unpacker: parking_lot::Mutex<Option<Arc<Unpacker>>>,
    /// The version of the source's description, if the subscription's last message can serve read requests.
    pub(crate) cache_version: Option<u64>,
    /// Whether the source's trust level currently allows gateway attestations.
    pub(crate) accepts_unsigned: AtomicBool,
    /// Whether the source's trust level currently requires a quorum of gateways.
    pub(crate) needs_quorum: AtomicBool,
    /// Whether the source is public and currently has other gateways too.
    pub(crate) has_peers: AtomicBool,
    pub(crate) is_urgent: AtomicBool,
    /// Whether the acknowledgment of the last message has had to wait for the chain.
    pub(crate) is_withholding: AtomicBool,
    /// Whether a message that needs a quorum is waiting for space in the journal.
    pub(crate) is_waiting: AtomicBool,
    /// The time before which every message of the source has been journaled or will never arrive, in Unix milliseconds.
    pub(crate) complete_until_ms: AtomicU64,
    /// The arrival time of the last message that no other gateway receives, in Unix milliseconds.
    pub(crate) exclusive_at_ms: AtomicU64,
    /// The settings of the source, if it is a private stream.
    pub(crate) private: Option<Arc<PrivateFeed>>,
    /// The name of the subscription in the status and the log. For a private stream, it is only a number.
    pub(crate) label: String,
    pub(crate) state: SourceEntry,
}

impl Feed {
    /// Returns a hash of the subscription's URLs.
    pub(super) fn address(&self) -> u64 {
        self.sessions.iter().fold(0, |hash, session| hash ^ session)
    }

    /// Returns the hashes that stand for the URLs. The last of all stands for the subscription itself.
    pub(super) fn url_sessions(&self) -> &[u64] {
        self.sessions.split_last().map(|(_, of_urls)| of_urls).unwrap_or_default()
    }

    /// Returns the place in a RabbitMQ stream that the subscription has reached under its former name.
    pub(super) async fn inherited_position(&self, journal: &Journal) -> Option<StreamPosition> {
        let former = self.former_key?;
        let state = journal.transact(move |transaction| transaction.feed(former)).await.ok()??;
        let since = (state.arrived_at_ms != 0).then_some(StreamPosition::Since(state.arrived_at_ms));
        state.offset.map(StreamPosition::Inherited).or(since)
    }

    /// Returns whether the source has several gateways, of which one suffices.
    pub(crate) fn has_standby(&self) -> bool {
        self.has_peers.load(Ordering::Relaxed) && !self.needs_quorum.load(Ordering::Relaxed)
    }

    /// Returns the reason for a failure as the status and the log may show it. The details of a private stream can name
    /// its broker, topics, devices or values, so they are only logged at the level `debug`.
    pub(crate) fn conceal(&self, code: FailureCode, reason: String) -> String {
        if self.private.is_none() {
            return reason;
        }
        tracing::debug!(stream = %self.source, reason, "private subscription failed");
        let cause = match code {
            FailureCode::Timeout => "the source does not respond",
            FailureCode::Unreachable => "the source is unreachable",
            FailureCode::RejectedByThing => "the source rejects the gateway's login or subscription",
            FailureCode::Malformed => "the description or a message is invalid",
            FailureCode::TooLarge => "a message is too large",
            FailureCode::NotAllowed => "the gateway's allow list does not cover the source, or a credential is missing",
            FailureCode::UnsupportedForm => "the gateway supports none of the forms",
        };
        format!("{cause}; the stream is private, so only `pervade gateway try` and the debug log show details")
    }

    /// Returns whether an entry names the subscription's mapping or its marked copy.
    pub(super) fn has_mapping_of(&self, entry: &JournaledMessage) -> bool {
        self.mapping == entry.mapping || self.replay_mapping == Some(entry.mapping)
    }
}
