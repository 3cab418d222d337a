//! Network metrics, which are documented in `docs/reference/metrics.md`.
use crate::{handle::NetworkCounts, reputation::Offense, topic::Topic};
use metrics::{counter, gauge};

/// Counts an item that was dropped because its queue was full.
pub(crate) fn count_dropped(queue: &'static str) {
    counter!("pervade_p2p_dropped_total", "queue" => queue).increment(1);
}

pub(crate) fn count_gossip(topic: Topic, outcome: &'static str, bytes: usize) {
    counter!("pervade_p2p_gossip_messages_total", "topic" => topic.name(), "outcome" => outcome).increment(1);
    let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
    counter!("pervade_p2p_gossip_bytes_total", "topic" => topic.name(), "outcome" => outcome).increment(bytes);
}

pub(crate) fn count_request(protocol: &'static str, outcome: &'static str) {
    counter!("pervade_p2p_requests_total", "protocol" => protocol, "outcome" => outcome).increment(1);
}

pub(crate) fn count_offense(offense: Offense) {
    counter!("pervade_p2p_offenses_total", "kind" => offense.name()).increment(1);
}

pub(crate) fn count_ban() {
    counter!("pervade_p2p_bans_total").increment(1);
}

pub(crate) fn count_rejected(reason: &'static str) {
    counter!("pervade_p2p_connections_rejected_total", "reason" => reason).increment(1);
}

pub(crate) fn record_counts(counts: &NetworkCounts) {
    let to_gauge = |value: usize| u32::try_from(value).unwrap_or(u32::MAX);
    gauge!("pervade_p2p_peers").set(to_gauge(counts.peers));
    gauge!("pervade_p2p_connections").set(to_gauge(counts.connections));
    gauge!("pervade_p2p_connections_pending").set(to_gauge(counts.pending));
    gauge!("pervade_p2p_addresses").set(to_gauge(counts.addresses));
    gauge!("pervade_p2p_bans").set(to_gauge(counts.bans));
    gauge!("pervade_p2p_requests_in").set(to_gauge(counts.requests_in));
    gauge!("pervade_p2p_requests_out").set(to_gauge(counts.requests_out));
}
