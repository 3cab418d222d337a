//! Tests with malicious peers. The node under attack must not panic or exceed its limits, and must keep exchanging
//! messages with an honest peer.
use crate::node::{CHAIN_ID, GENESIS, TestNode, eventually, within};
use crate::raw_peer::{RawOutcome, RawPeer, frame, status};
use libp2p::{Multiaddr, PeerId};
use pervade_chainspec::ProtocolVersion;
use pervade_p2p::{GossipVerdict, NetworkEvent, Topic, limits};
use rand::{Rng, RngCore, SeedableRng, rngs::StdRng};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{io::AsyncWriteExt, net::TcpStream, task::JoinHandle};

/// The maximum delay of a message between honest nodes during an attack.
const HONEST_DELAY_MAX: Duration = Duration::from_secs(3);
const PROTOCOLS: [&str; 8] = [
    "/meshsub/1.2.0",
    "/meshsub/1.1.0",
    "/meshsub/1.0.0",
    "/pervade/peers/1",
    "/pervade/sync/1",
    "/pervade/content/1",
    "/ipfs/id/1.0.0",
    "/ipfs/ping/1.0.0",
];

fn raw_peer() -> RawPeer {
    raw_peer_on(PROTOCOLS[0])
}

fn raw_peer_on(protocol: &'static str) -> RawPeer {
    RawPeer::new(status(CHAIN_ID, GENESIS.0), protocol)
}

fn seeded() -> StdRng {
    let seed = rand::rng().random();
    println!("seed {seed}");
    StdRng::seed_from_u64(seed)
}

/// Two honest nodes, the victim and a validator that it trusts, which exchange messages continuously.
struct HonestPair {
    address: Multiaddr,
    victim: PeerId,
    handle: pervade_p2p::NetworkHandle,
    exchanged: Arc<AtomicUsize>,
    slowest: Arc<parking_lot::Mutex<Duration>>,
    task: JoinHandle<()>,
}

impl HonestPair {
    async fn start() -> Self {
        let mut victim = TestNode::start().await;
        let mut validator = TestNode::start().await;
        validator.connect(&mut victim).await;
        victim.handle.add_peer(validator.tcp()).await.unwrap();
        validator.publish_until_received(Topic::Consensus, b"ready", &mut victim).await;
        let address = victim.tcp();
        let id = victim.id();
        let handle = victim.handle.clone();
        let exchanged = Arc::<AtomicUsize>::default();
        let slowest = Arc::<parking_lot::Mutex<Duration>>::default();
        let count = exchanged.clone();
        let worst = slowest.clone();
        let task = tokio::spawn(async move {
            for number in 0_u64.. {
                let sent_at = Instant::now();
                validator.publish(Topic::Consensus, number.to_be_bytes().to_vec()).await;
                loop {
                    match victim.events.recv().await.unwrap() {
                        NetworkEvent::Message(message) if message.peer == validator.id() => {
                            let is_latest = message.data[..] == number.to_be_bytes();
                            victim.handle.validate(message.token, GossipVerdict::Accept);
                            if is_latest {
                                break;
                            }
                        }
                        // Reject every message from the attackers.
                        NetworkEvent::Message(message) => victim.handle.validate(message.token, GossipVerdict::Reject),
                        NetworkEvent::Request(request) => drop(request.responder),
                        _ => {}
                    }
                }
                {
                    let mut worst = worst.lock();
                    *worst = sent_at.elapsed().max(*worst);
                }
                count.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        });
        Self { address, victim: id, handle, exchanged, slowest, task }
    }

    /// Asserts that the honest nodes still exchange messages, that no message was too slow, and that resource counts
    /// are within their limits.
    async fn check(self, attack: &str) {
        let before = self.exchanged.load(Ordering::Relaxed);
        eventually("the honest nodes exchange messages", || async {
            self.exchanged.load(Ordering::Relaxed) > before + 20
        })
        .await;
        let slowest = *self.slowest.lock();
        println!("{attack}: {before} messages during the attack; the slowest took {slowest:?}");
        assert!(slowest < HONEST_DELAY_MAX, "{attack}: {slowest:?}");
        let counts = self.handle.counts().await.unwrap();
        assert!(counts.requests_in <= limits::REQUESTS_IN_MAX, "{counts:?}");
        assert!(counts.pending <= limits::CONNECTIONS_PENDING_IN_MAX, "{counts:?}");
        assert!(counts.addresses <= limits::ADDRESS_BOOK_PEERS_MAX, "{counts:?}");
        assert!(!self.task.is_finished(), "an honest node stopped");
        self.task.abort();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_peer_from_another_chain_with_reason() {
    let node = TestNode::start().await;
    // No peer ever subscribes, so the digest of the node's links covers only its own ID.
    let own_status = [&status(CHAIN_ID, GENESIS.0)[..], blake3::hash(&node.id().to_bytes()).as_bytes()].concat();
    let mismatches = [(1, CHAIN_ID + 1, GENESIS.0), (2, CHAIN_ID, [9; 32])];
    for (code, chain_id, genesis) in mismatches {
        let mut attacker = RawPeer::new(status(chain_id, genesis), "/pervade/sync/1");
        assert_eq!(attacker.dial(&node.tcp()).await, RawOutcome::Connected);
        let RawOutcome::Response(response) = within("a response", attacker.handshake(&node.id())).await else {
            // The node detected the mismatch through its own status request and has already disconnected.
            continue;
        };
        assert_eq!(response[4], code);
        assert_eq!(response[5..], own_status);
        within("the connection closes", attacker.closed()).await;
    }
    assert_eq!(node.handle.counts().await.unwrap().peers, 0);
    let mut right = raw_peer();
    assert_eq!(right.dial(&node.tcp()).await, RawOutcome::Connected);
    let response = within("a response", right.handshake(&node.id())).await;
    assert_eq!(response, RawOutcome::Response(frame(&[&[0], &own_status[..]].concat())));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_peer_with_other_rules_whichever_side_dials() {
    // Release 0.2.0 supports up to version 2. Like it, the raw peer accepts a node that supports a later one.
    for (version, digest) in [(2, [0; 32]), (ProtocolVersion::LATEST.get(), [9; 32])] {
        let mut node = TestNode::start().await;
        let other = [&status(CHAIN_ID, GENESIS.0)[..109], &version.to_be_bytes()[..], &digest[..]].concat();

        let mut dialer = RawPeer::new(other.clone(), PROTOCOLS[0]);
        assert_eq!(dialer.dial(&node.tcp()).await, RawOutcome::Connected);
        // Without a response, the node has detected the mismatch through its own status request.
        if let RawOutcome::Response(response) = within("a response", dialer.handshake(&node.id())).await {
            assert_eq!(response[4], 4);
            within("the connection closes", dialer.closed()).await;
        }

        let mut listener = RawPeer::new(other, PROTOCOLS[0]);
        node.handle.add_peer(listener.listen().await).await.unwrap();
        within("the connection closes", listener.closed()).await;

        let honest = TestNode::start().await;
        node.handle.add_peer(honest.tcp()).await.unwrap();
        let first = node.wait("a peer connects", |event| matches!(event, NetworkEvent::PeerConnected { .. })).await;
        assert!(matches!(first, NetworkEvent::PeerConnected { peer, .. } if peer == honest.id()), "version {version}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_disconnects_peer_that_never_subscribes() {
    let node = TestNode::start().await;
    let mut idle_peer = raw_peer();
    assert_eq!(idle_peer.dial(&node.tcp()).await, RawOutcome::Connected);
    assert!(matches!(within("a response", idle_peer.handshake(&node.id())).await, RawOutcome::Response(_)));
    assert_eq!(node.handle.counts().await.unwrap().peers, 1, "the peer is accepted at first");
    within("the connection closes", idle_peer.closed()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_garbage_on_sockets() {
    let honest = HonestPair::start().await;
    let mut random = seeded();
    let port = honest.address.to_string().split('/').nth(4).unwrap().parse::<u16>().unwrap();
    let mut sockets = Vec::new();
    for _ in 0..150 {
        let mut bytes = vec![0; random.random_range(1..5_000)];
        random.fill_bytes(&mut bytes);
        let Ok(mut socket) = TcpStream::connect(("127.0.0.1", port)).await else { continue };
        // The node may close the socket before the write completes.
        let _ = socket.write_all(&bytes).await;
        sockets.push(socket);
    }
    honest.check("garbage on sockets").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_garbage_on_every_protocol() {
    let honest = HonestPair::start().await;
    let mut random = seeded();
    for protocol in PROTOCOLS {
        let mut attacker = raw_peer_on(protocol);
        assert_eq!(attacker.dial(&honest.address).await, RawOutcome::Connected, "{protocol}");
        within("a handshake", attacker.handshake(&honest.victim)).await;
        for _ in 0..6 {
            let mut bytes = vec![0; random.random_range(1..50_000)];
            random.fill_bytes(&mut bytes);
            attacker.write(&honest.victim, bytes);
        }
        // Send a valid length prefix with invalid content.
        let mut bytes = vec![0; 100];
        random.fill_bytes(&mut bytes);
        attacker.write(&honest.victim, frame(&bytes));
        for _ in 0..3 {
            if within("an outcome", attacker.outcome()).await == RawOutcome::Closed {
                break;
            }
        }
    }
    honest.check("garbage on protocols").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_frames_lead_to_ban() {
    let honest = HonestPair::start().await;
    for protocol in ["/pervade/sync/1", "/pervade/content/1", "/pervade/peers/1"] {
        let mut attacker = raw_peer_on(protocol);
        assert_eq!(attacker.dial(&honest.address).await, RawOutcome::Connected);
        within("a handshake", attacker.handshake(&honest.victim)).await;
        for _ in 0..5 {
            attacker.write(&honest.victim, vec![0xff; 64]);
        }
        within("the connection closes", attacker.closed()).await;
    }
    assert_eq!(honest.handle.counts().await.unwrap().bans, 3);
    honest.check("oversized frames").await;
}

/// Encodes a length-delimited protobuf field.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    [&varint((usize::from(number) << 3) | 2)[..], &varint(content.len()), content].concat()
}

fn varint(mut value: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while value >= 0x80 {
        bytes.push(u8::try_from(value & 0x7f).unwrap() | 0x80);
        value >>= 7;
    }
    bytes.push(u8::try_from(value).unwrap());
    bytes
}

/// Builds gossip frames full of control messages (`RPC { control: { ihave, iwant, graft, prune, idontwant } }`) for
/// both a subscribed topic and unknown ones.
fn control_flood(random: &mut StdRng, frames: usize) -> Vec<u8> {
    let own = format!("/pervade/{GENESIS:x}/consensus/1");
    let mut flood = Vec::new();
    for _ in 0..frames {
        let mut control = Vec::new();
        while control.len() < 200_000 {
            let mut id = [0; 20];
            random.fill_bytes(&mut id);
            let topic = field(1, if random.random() { own.as_bytes() } else { &id });
            control.extend(match random.random_range(0..5) {
                0 => field(1, &[topic, field(2, &id)].concat()),
                1 => field(2, &field(1, &id)),
                2 => field(3, &topic),
                3 => field(4, &topic),
                _ => field(5, &field(1, &id)),
            });
        }
        let rpc = field(3, &control);
        flood.extend(varint(rpc.len()));
        flood.extend(rpc);
    }
    flood
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_gossip_control_flood_does_not_delay_votes() {
    let honest = HonestPair::start().await;
    let mut random = seeded();
    let mut attacker = raw_peer_on("/meshsub/1.2.0");
    assert_eq!(attacker.dial(&honest.address).await, RawOutcome::Connected);
    within("a handshake", attacker.handshake(&honest.victim)).await;
    let frames = control_flood(&mut random, 16);
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(5) {
        attacker.write(&honest.victim, frames.clone());
        let outcome = tokio::time::timeout(Duration::from_secs(2), attacker.outcome()).await;
        if outcome == Ok(RawOutcome::Closed) {
            break;
        }
    }
    honest.check("control messages").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_connection_flood_does_not_displace_validator() {
    let honest = HonestPair::start().await;
    let mut attackers = tokio::task::JoinSet::new();
    let connected = Arc::new(AtomicUsize::new(0));
    let rejected = Arc::new(AtomicUsize::new(0));
    for _ in 0..500 {
        let address = honest.address.clone();
        let connected = connected.clone();
        let rejected = rejected.clone();
        attackers.spawn(async move {
            let mut attacker = raw_peer();
            if attacker.dial(&address).await == RawOutcome::Connected {
                connected.fetch_add(1, Ordering::Relaxed);
            }
            attacker.closed().await;
            rejected.fetch_add(1, Ordering::Relaxed);
        });
    }
    let mut peak = 0;
    let mut ticker = tokio::time::interval(Duration::from_millis(20));
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(6) {
        ticker.tick().await;
        let counts = honest.handle.counts().await.unwrap();
        peak = peak.max(counts.connections);
        assert!(counts.connections <= 8 + limits::CONNECTIONS_PER_PEER_MAX, "{counts:?}");
        assert!(counts.pending <= limits::CONNECTIONS_PENDING_IN_MAX, "{counts:?}");
    }
    println!("peak of {peak} connections; {connected:?} completed the encryption handshake");
    attackers.abort_all();
    honest.check("500 connections").await;
}
