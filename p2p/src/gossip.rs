//! The gossipsub configuration, tuned for a consortium with few peers and low latency.
//!
//! Messages are anonymous, because their contents are signed by validators, transaction senders or gateways. A message
//! is forwarded only after the consumer accepts it, so any peer that sends an invalid message is at fault.
use crate::{
    NetworkError, limits,
    topic::{Topics, message_id},
};
use libp2p::gossipsub::{
    Behaviour, ConfigBuilder, IdentityTransform, MaxCountSubscriptionFilter, MessageAuthenticity, PeerScoreParams,
    PeerScoreThresholds, TopicScoreParams, ValidationMode, WhitelistSubscriptionFilter,
};
use std::time::Duration;

/// The target, minimum and maximum mesh size per topic. Messages from this node are sent to all peers regardless.
const MESH_PEERS: usize = 8;
const MESH_PEERS_MIN: usize = 6;
const MESH_PEERS_MAX: usize = 16;
const MESH_OUTBOUND_MIN: usize = 3;
/// The interval of mesh maintenance.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// The number of heartbeats (5 s in total) for which messages are cached for retransmission or await their verdict.
const HISTORY_HEARTBEATS: usize = 5;
const GOSSIPED_HEARTBEATS: usize = 2;
/// The least number of peers outside the mesh to which a heartbeat advertises the recent messages of a topic (IHAVE).
/// Those peers nearly always have the messages from their authors already.
const ADVERTISED_PEERS_MIN: usize = 2;
/// The size above which the mesh is asked not to forward a received message (IDONTWANT), in bytes. A smaller duplicate
/// costs little more than that request.
const UNWANTED_BYTES_MIN: usize = 16 * 1024;
/// The time for which a message ID is remembered for deduplication.
const DUPLICATES_TIME: Duration = Duration::from_secs(60);
/// The maximum time that a message waits in a slow peer's queue. After that, newer votes are more useful.
const PUBLISH_WAIT: Duration = Duration::from_secs(3);
const FORWARD_WAIT: Duration = Duration::from_secs(1);
/// The time that a pruned peer must wait before grafting again. It is short because a restarted peer does not know that
/// it was pruned and grafts immediately, and a restarted validator must not be penalized for that.
const PRUNE_BACKOFF: Duration = Duration::from_secs(1);
/// The number of protocol violations tolerated before penalties apply. A reconnecting peer grafts every topic.
const VIOLATIONS_TOLERATED: f64 = 40.0;
/// The time for which the scores of disconnected peers are retained.
const SCORES_TIME: Duration = Duration::from_secs(600);
/// The maximum number of IHAVE messages per peer and heartbeat, and of message IDs in each.
const IHAVE_MESSAGES_MAX: usize = 10;
const IHAVE_IDS_MAX: usize = 2_000;
/// The maximum size of the control messages in one frame, in bytes. It fits that many 20-byte IDs with their length
/// prefixes.
const CONTROL_BYTES_MAX: usize = 64 * 1024;

/// The score below which a peer no longer gets this node's own messages.
pub(crate) const PUBLISH_SCORE_MIN: f64 = -60.0;
/// The score below which all gossip from a peer is ignored.
pub(crate) const GRAYLIST_SCORE: f64 = -100.0;

/// A gossipsub behavior that is restricted to the topics of one chain.
pub(crate) type Gossip = Behaviour<IdentityTransform, MaxCountSubscriptionFilter<WhitelistSubscriptionFilter>>;

/// Creates the gossipsub behavior and subscribes to all topics.
///
/// # Errors
/// Returns [`NetworkError::Transport`] if gossipsub rejects its configuration.
pub(crate) fn new_behavior(topics: &Topics) -> Result<Gossip, NetworkError> {
    let config_error = |problem: String| NetworkError::Transport { what: "gossipsub", problem };
    let mut builder = ConfigBuilder::default();
    builder
        .validate_messages()
        .validation_mode(ValidationMode::Anonymous)
        .message_id_fn(|message| message_id(&message.topic, &message.data))
        .max_transmit_size(limits::GOSSIP_FRAME_BYTES_MAX)
        .max_publish_messages(limits::GOSSIP_FRAME_MESSAGES_MAX)
        .connection_handler_queue_len(limits::GOSSIP_QUEUE_FRAMES_MAX)
        .publish_queue_duration(PUBLISH_WAIT)
        .forward_queue_duration(FORWARD_WAIT)
        .heartbeat_interval(HEARTBEAT)
        .heartbeat_initial_delay(Duration::from_millis(50))
        .history_length(HISTORY_HEARTBEATS)
        .history_gossip(GOSSIPED_HEARTBEATS)
        .gossip_lazy(ADVERTISED_PEERS_MIN)
        .idontwant_message_size_threshold(UNWANTED_BYTES_MIN)
        .duplicate_cache_time(DUPLICATES_TIME)
        .prune_backoff(PRUNE_BACKOFF)
        .unsubscribe_backoff(PRUNE_BACKOFF)
        .graft_flood_threshold(Duration::ZERO)
        .mesh_n(MESH_PEERS)
        .mesh_n_low(MESH_PEERS_MIN)
        .mesh_n_high(MESH_PEERS_MAX)
        .mesh_outbound_min(MESH_OUTBOUND_MIN)
        .max_ihave_messages_heartbeat(IHAVE_MESSAGES_MAX)
        .max_control_messages_sent(IHAVE_IDS_MAX)
        .max_control_message_size(CONTROL_BYTES_MAX)
        .flood_publish(true);
    // The driver enforces the size limit of each topic. libp2p would copy a table of them in every poll of a connection.
    let config = builder.build().map_err(|error| config_error(error.to_string()))?;

    // A peer can subscribe only to the topics of this chain, so its subscriptions take bounded memory.
    let filter = MaxCountSubscriptionFilter {
        filter: WhitelistSubscriptionFilter(topics.iter().map(|(_, _, hash)| hash.clone()).collect()),
        max_subscribed_topics: limits::SUBSCRIPTIONS_PER_FRAME_MAX,
        max_subscriptions_per_request: limits::SUBSCRIPTIONS_PER_FRAME_MAX,
    };
    let mut gossip = Behaviour::new_with_subscription_filter(MessageAuthenticity::Anonymous, config, filter)
        .map_err(|problem| config_error(problem.to_owned()))?;
    gossip.with_peer_score(scores(topics), thresholds()).map_err(config_error)?;

    for (_, ident, _) in topics.iter() {
        gossip.subscribe(ident).map_err(|error| config_error(error.to_string()))?;
    }
    Ok(gossip)
}

/// Returns the peer scoring parameters.
///
/// Invalid messages and broken promises are penalized. The application score has weight 1 and dominates, so a peer is
/// banned before it is graylisted. Low delivery rates are not penalized, because an idle chain sends few messages. Slow
/// peers are not penalized either, because queues are bounded and a validator must be able to vote as soon as a
/// partition heals. The gate handles IP colocation.
fn scores(topics: &Topics) -> PeerScoreParams {
    let topic = TopicScoreParams {
        topic_weight: 1.0,
        time_in_mesh_weight: 0.01,
        time_in_mesh_quantum: Duration::from_secs(1),
        time_in_mesh_cap: 100.0,
        first_message_deliveries_weight: 0.1,
        first_message_deliveries_decay: 0.9,
        first_message_deliveries_cap: 20.0,
        mesh_message_deliveries_weight: 0.0,
        mesh_failure_penalty_weight: 0.0,
        invalid_message_deliveries_weight: -1.0,
        invalid_message_deliveries_decay: 0.95,
        ..TopicScoreParams::default()
    };
    PeerScoreParams {
        topics: topics.iter().map(|(_, _, hash)| (hash.clone(), topic.clone())).collect(),
        topic_score_cap: 10.0,
        app_specific_weight: 1.0,
        ip_colocation_factor_weight: 0.0,
        behaviour_penalty_weight: -5.0,
        behaviour_penalty_threshold: VIOLATIONS_TOLERATED,
        behaviour_penalty_decay: 0.9,
        slow_peer_weight: 0.0,
        retain_score: SCORES_TIME,
        ..PeerScoreParams::default()
    }
}

fn thresholds() -> PeerScoreThresholds {
    PeerScoreThresholds {
        gossip_threshold: -40.0,
        publish_threshold: PUBLISH_SCORE_MIN,
        graylist_threshold: GRAYLIST_SCORE,
        accept_px_threshold: 10.0,
        opportunistic_graft_threshold: 1.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::B256;

    #[test]
    fn gossipsub_accepts_configuration() {
        let topics = Topics::new(B256::ZERO);
        let gossip = new_behavior(&topics).unwrap();
        assert_eq!(gossip.topics().count(), crate::Topic::ALL.len());
        scores(&topics).validate().unwrap();
        thresholds().validate().unwrap();
    }
}
