//! Test nodes on the loopback interface, and helpers that wait for their events.
use alloy_primitives::B256;
use bytes::Bytes;
use pervade_p2p::{
    ChainIdentity, GossipMessage, GossipVerdict, Multiaddr, NetworkConfig, NetworkEvent, NetworkEvents, NetworkHandle,
    PeerHead, PeerId, Topic,
};
use std::{future::Future, net::Ipv4Addr, path::Path, time::Duration};
use tempfile::TempDir;

/// The timeout for all waits. It is generous because the machine may be under load.
const WAIT_TIMEOUT: Duration = Duration::from_secs(40);

pub const CHAIN_ID: u64 = 7101;
pub const GENESIS: B256 = B256::repeat_byte(7);

/// A running network and its event receiver.
pub struct TestNode {
    pub handle: NetworkHandle,
    pub events: NetworkEvents,
    pub directory: TempDir,
}

/// Returns the configuration of a node in `directory`, with any free loopback port and no discovery.
pub fn config(directory: &Path) -> NetworkConfig {
    NetworkConfig {
        addr: Ipv4Addr::LOCALHOST.into(),
        port: 0,
        discovery: false,
        address_book: Some(directory.join("peers")),
        ..NetworkConfig::new(directory.join("nodekey"))
    }
}

/// Returns an address of `peer` at a port of `host` on which nothing listens.
pub fn unreachable(host: &str, peer: PeerId) -> Multiaddr {
    format!("/{host}/tcp/1/p2p/{peer}").parse().unwrap()
}

pub fn chain(genesis: B256) -> ChainIdentity {
    ChainIdentity::with_forks(CHAIN_ID, genesis, 0, [])
}

impl TestNode {
    pub async fn start() -> Self {
        Self::with(|_| {}).await
    }

    pub async fn with(change: impl FnOnce(&mut NetworkConfig)) -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), change).await
    }

    /// Starts a node in a new or previously used directory.
    pub async fn start_in(directory: TempDir, change: impl FnOnce(&mut NetworkConfig)) -> Self {
        let mut config = config(directory.path());
        change(&mut config);
        let (handle, events) = pervade_p2p::start_on_thread(config, chain(GENESIS), PeerHead::default()).unwrap();
        Self { handle, events, directory }.listening().await
    }

    /// Starts a node that runs only while the caller's runtime does.
    pub async fn start_on_this_runtime(trusted_peers: Vec<Multiaddr>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let config = NetworkConfig { trusted_peers, ..config(directory.path()) };
        let (handle, events) = pervade_p2p::start(config, chain(GENESIS), PeerHead::default()).unwrap();
        Self { handle, events, directory }.listening().await
    }

    async fn listening(self) -> Self {
        eventually("listening on TCP and QUIC", || async { self.handle.listen_addresses().len() >= 2 }).await;
        self
    }

    pub async fn stop(self) -> TempDir {
        self.handle.shutdown().await;
        self.directory
    }

    pub fn id(&self) -> PeerId {
        self.handle.peer_id()
    }

    pub fn tcp(&self) -> Multiaddr {
        self.address("/tcp/")
    }

    pub fn quic(&self) -> Multiaddr {
        self.address("/quic-v1")
    }

    fn address(&self, part: &str) -> Multiaddr {
        let addresses = self.handle.listen_addresses();
        addresses.into_iter().find(|address| address.to_string().contains(part)).unwrap()
    }

    pub fn tcp_port(&self) -> u16 {
        self.tcp().to_string().split('/').nth(4).unwrap().parse().unwrap()
    }

    /// Connects to `other` and waits until both sides report the connection.
    pub async fn connect(&mut self, other: &mut Self) {
        self.handle.add_peer(other.tcp()).await.unwrap();
        self.wait_connected(other.id()).await;
        other.wait_connected(self.id()).await;
    }

    pub async fn wait_connected(&mut self, peer: PeerId) {
        let connected =
            |event: &NetworkEvent| matches!(event, NetworkEvent::PeerConnected { peer: other, .. } if *other == peer);
        self.wait("a peer connects", connected).await;
    }

    pub async fn wait_disconnected(&mut self, peer: PeerId) {
        let disconnected =
            |event: &NetworkEvent| matches!(event, NetworkEvent::PeerDisconnected { peer: other } if *other == peer);
        self.wait("a peer disconnects", disconnected).await;
    }

    /// Returns the next event that matches `wanted`, dropping the events before it.
    pub async fn wait(&mut self, what: &str, wanted: impl Fn(&NetworkEvent) -> bool) -> NetworkEvent {
        let next = async {
            loop {
                let event = self.events.recv().await.expect("the network is running");
                if wanted(&event) {
                    return event;
                }
            }
        };
        within(what, next).await
    }

    /// Returns the next gossip message, after reporting `verdict` for it.
    pub async fn message(&mut self, verdict: GossipVerdict) -> GossipMessage {
        let event = self.wait("a message", |event| matches!(event, NetworkEvent::Message(_))).await;
        let NetworkEvent::Message(message) = event else { unreachable!() };
        self.handle.validate(message.token.clone(), verdict);
        message
    }

    pub async fn publish(&self, topic: Topic, data: impl Into<Bytes>) {
        self.handle.publish(topic, data.into()).await.unwrap();
    }

    /// Publishes `data` repeatedly until `other` receives a message on this topic. Each subscription takes a moment to
    /// propagate after connecting.
    pub async fn publish_until_received(&self, topic: Topic, data: &'static [u8], other: &mut Self) -> GossipMessage {
        let mut ticker = tokio::time::interval(Duration::from_millis(100));
        let received = async {
            loop {
                tokio::select! {
                    _ = ticker.tick() => self.publish(topic, data).await,
                    message = other.message(GossipVerdict::Accept) => if message.topic == topic { return message },
                }
            }
        };
        within("the first message", received).await
    }
}

/// Awaits a future, and panics if it times out.
pub async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_TIMEOUT, future).await.unwrap_or_else(|_| panic!("timed out waiting for: {what}"))
}

/// Polls until a condition is true.
pub async fn eventually<F: Future<Output = bool>>(what: &str, condition: impl Fn() -> F) {
    let mut ticker = tokio::time::interval(Duration::from_millis(20));
    within(what, async {
        while !condition().await {
            ticker.tick().await;
        }
    })
    .await;
}
