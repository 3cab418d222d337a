//! The libp2p protocols that make up the swarm.
use crate::{
    NetworkConfig, NetworkError,
    gate::Gate,
    gossip::{self, Gossip},
    request::{self, Protocol, Requests},
    topic::Topics,
};
use libp2p::{identify, identity::PublicKey, ping, swarm::NetworkBehaviour};
use std::time::Duration;

/// The interval between pings. Together with the timeout, it detects a dead connection within 14 s, which is sooner
/// than TCP's retransmission backoff, while tolerating a host that stalls for less than 10 s.
const PING_INTERVAL: Duration = Duration::from_secs(3);
const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between identify requests. Peer addresses rarely change.
const IDENTIFY_INTERVAL: Duration = Duration::from_secs(300);
/// The protocol version that is advertised through identify.
const PROTOCOL_VERSION: &str = "/pervade/1";

/// The combined behavior of the swarm. The gate comes first, so that rejected connections never reach the other
/// protocols.
#[derive(NetworkBehaviour)]
pub(crate) struct Protocols {
    pub(crate) gate: Gate,
    pub(crate) gossip: Gossip,
    pub(crate) status: Requests,
    pub(crate) peers: Requests,
    pub(crate) sync: Requests,
    pub(crate) content: Requests,
    pub(crate) snapshot: Requests,
    pub(crate) private: Requests,
    pub(crate) identify: identify::Behaviour,
    pub(crate) ping: ping::Behaviour,
}

impl Protocols {
    /// Creates all protocols.
    ///
    /// # Errors
    /// Returns [`NetworkError::Transport`] if a protocol rejects its configuration.
    pub(crate) fn new(config: &NetworkConfig, key: PublicKey, topics: &Topics) -> Result<Self, NetworkError> {
        let identify = identify::Config::new(PROTOCOL_VERSION.to_owned(), key)
            .with_agent_version(config.agent.clone())
            .with_interval(IDENTIFY_INTERVAL)
            // The addresses of a wildcard listener are found only after the first connections may have opened.
            .with_push_listen_addr_updates(true)
            .with_cache_size(0);
        Ok(Self {
            gate: Gate::new(config),
            gossip: gossip::new_behavior(topics)?,
            status: request::new_behavior(request::STATUS, config.request_timeout),
            peers: request::new_behavior(request::PEERS, config.request_timeout),
            sync: request::new_behavior(request::SYNC, config.request_timeout),
            content: request::new_behavior(request::CONTENT, config.request_timeout),
            snapshot: request::new_behavior(request::SNAPSHOT, config.request_timeout),
            private: request::new_behavior(request::PRIVATE, config.request_timeout),
            identify: identify::Behaviour::new(identify),
            ping: ping::Behaviour::new(ping::Config::new().with_interval(PING_INTERVAL).with_timeout(PING_TIMEOUT)),
        })
    }

    pub(crate) fn requests(&mut self, protocol: Protocol) -> &mut Requests {
        match protocol {
            Protocol::Sync => &mut self.sync,
            Protocol::Content => &mut self.content,
            Protocol::Snapshot => &mut self.snapshot,
            Protocol::Private => &mut self.private,
        }
    }
}
