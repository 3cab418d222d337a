//! The driver's state for one connected peer.
use crate::{
    Status,
    config::ip_of,
    event::Direction,
    limits,
    rate::RateLimiter,
    request::{CONTENT, PEERS, PRIVATE, SNAPSHOT, STATUS, SYNC, WireProtocol},
    topic::Topic,
};
use libp2p::{Multiaddr, core::ConnectedPoint, swarm::ConnectionId};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::{Duration, Instant},
};

/// One connection to a peer.
pub(super) struct Connection {
    pub(super) direction: Direction,
    pub(super) address: Multiaddr,
    /// The time of the last ping response, or of establishing the connection.
    pub(super) last_pong: Instant,
}

/// A peer with at least one open connection.
pub(super) struct ConnectedPeer {
    pub(super) connections: BTreeMap<ConnectionId, Connection>,
    /// The peer's latest status, or `None` before the handshake.
    pub(super) status: Option<Status>,
    /// Whether the peer has responded to this node's status, so that it accepts requests.
    pub(super) has_own_status: bool,
    /// Whether the peer is on another chain and is about to be disconnected.
    pub(super) is_rejected: bool,
    pub(super) since: Instant,
    pub(super) agent: String,
    pub(super) ping: Option<Duration>,
    /// The last status that was sent to the peer, and the time at which it was sent.
    pub(super) announced: Option<(Status, Instant)>,
    /// The topics that the peer has subscribed to since it connected.
    pub(super) topics: BTreeSet<Topic>,
    /// The number of requests in flight to the peer.
    pub(super) requests_out: usize,
    gossip: [RateLimiter; Topic::ALL.len()],
    requests: [(WireProtocol, RateLimiter); 6],
}

impl ConnectedPeer {
    pub(super) fn new(now: Instant) -> Self {
        let gossip = limits::GOSSIP_MESSAGES_PER_SECOND_MAX;
        let rate =
            |protocol: WireProtocol| (protocol, RateLimiter::new(protocol.per_minute_max, protocol.burst_max, now));
        Self {
            connections: BTreeMap::new(),
            status: None,
            has_own_status: false,
            is_rejected: false,
            since: now,
            agent: String::new(),
            ping: None,
            announced: None,
            topics: BTreeSet::new(),
            requests_out: 0,
            gossip: Topic::ALL.map(|_| RateLimiter::new(gossip.saturating_mul(60), gossip.saturating_mul(2), now)),
            requests: [STATUS, PEERS, SYNC, CONTENT, SNAPSHOT, PRIVATE].map(rate),
        }
    }

    pub(super) fn add(&mut self, connection: ConnectionId, endpoint: &ConnectedPoint, now: Instant) {
        let direction = if endpoint.is_dialer() { Direction::Outbound } else { Direction::Inbound };
        let address = endpoint.get_remote_address().clone();
        self.connections.insert(connection, Connection { direction, address, last_pong: now });
    }

    /// Returns the direction and address of the oldest connection.
    pub(super) fn endpoint(&self) -> (Direction, Multiaddr) {
        let first = self.connections.values().next();
        first.map_or((Direction::Inbound, Multiaddr::empty()), |first| (first.direction, first.address.clone()))
    }

    /// Returns whether the peer has failed to send an acceptable status and to subscribe to all topics in time.
    pub(super) fn is_handshake_overdue(&self, now: Instant) -> bool {
        !self.is_handshake_done() && now.saturating_duration_since(self.since) >= limits::HANDSHAKE_TIMEOUT
    }

    /// Returns whether the peer has subscribed to all topics, and all of its connections respond to pings.
    pub(super) fn is_reachable(&self, now: Instant) -> bool {
        let responds = |connection: &Connection| {
            now.saturating_duration_since(connection.last_pong) < limits::FULL_MESH_SILENCE_MAX
        };
        self.is_handshake_done() && self.connections.values().all(responds)
    }

    fn is_handshake_done(&self) -> bool {
        self.status.is_some() && !self.is_rejected && self.topics.len() == Topic::ALL.len()
    }

    pub(super) fn ip(&self) -> Option<IpAddr> {
        ip_of(&self.endpoint().1)
    }

    /// Returns whether another message on this topic is within the rate limit.
    pub(super) fn admit_gossip(&mut self, topic: Topic, now: Instant) -> bool {
        let rate = Topic::ALL.iter().position(|other| *other == topic).and_then(|index| self.gossip.get_mut(index));
        rate.is_some_and(|rate| rate.admit(now))
    }

    /// Returns whether another request of this protocol is within the rate limit.
    pub(super) fn admit_request(&mut self, protocol: WireProtocol, now: Instant) -> bool {
        let rate = self.requests.iter_mut().find(|(other, _)| *other == protocol);
        rate.is_some_and(|(_, rate)| rate.admit(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ChainIdentity, PeerHead};
    use alloy_primitives::B256;

    #[test]
    fn peer_is_reachable_once_subscribed_and_until_it_is_silent() {
        let now = Instant::now();
        let mut peer = ConnectedPeer::new(now);
        let endpoint = ConnectedPoint::Listener { local_addr: Multiaddr::empty(), send_back_addr: Multiaddr::empty() };
        peer.add(ConnectionId::new_unchecked(0), &endpoint, now);
        peer.status = Some(ChainIdentity::with_forks(1, B256::ZERO, 0, []).status(PeerHead::default()));
        assert!(!peer.is_reachable(now));

        peer.topics.extend(Topic::ALL);
        let limit = now + limits::FULL_MESH_SILENCE_MAX;
        assert!(peer.is_reachable(limit - Duration::from_millis(1)) && !peer.is_reachable(limit));
    }

    #[test]
    fn handshake_may_take_until_its_timeout() {
        let peer = ConnectedPeer::new(Instant::now());
        let limit = peer.since + limits::HANDSHAKE_TIMEOUT;
        assert!(!peer.is_handshake_overdue(limit - Duration::from_millis(1)) && peer.is_handshake_overdue(limit));
    }

    #[test]
    fn limits_request_and_gossip_bursts() {
        let now = Instant::now();
        let mut peer = ConnectedPeer::new(now);
        for protocol in [STATUS, PEERS, SYNC, CONTENT, SNAPSHOT, PRIVATE] {
            for _ in 0..protocol.burst_max {
                assert!(peer.admit_request(protocol, now));
            }
            assert!(!peer.admit_request(protocol, now), "{}", protocol.name);
        }
        for topic in Topic::ALL {
            for _ in 0..limits::GOSSIP_MESSAGES_PER_SECOND_MAX * 2 {
                assert!(peer.admit_gossip(topic, now));
            }
            assert!(!peer.admit_gossip(topic, now), "{}", topic.name());
        }
    }
}
