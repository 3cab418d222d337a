//! Tests with well-behaved nodes on the loopback interface.
use crate::node::{CHAIN_ID, GENESIS, TestNode, eventually, unreachable, within};
use crate::raw_peer::{RawPeer, status};
use alloy_primitives::B256;
use bytes::Bytes;
use pervade_p2p::{
    Admission, BAN_SCORE, GossipMessage, GossipVerdict, Multiaddr, NetworkError, NetworkEvent, Offense, PeerHead,
    Protocol, RequestError, Topic, limits,
};
use std::{collections::BTreeSet, fs, future::pending, time::Duration};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::{oneshot, watch},
    task::spawn_blocking,
    time::sleep,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gossip_reaches_indirect_peers() {
    let mut nodes = Vec::new();
    for _ in 0..5 {
        nodes.push(TestNode::start().await);
    }
    for index in 1..nodes.len() {
        let (left, right) = nodes.split_at_mut(index);
        left[index - 1].connect(&mut right[0]).await;
    }
    let first = nodes.remove(0);
    let (received, mut receiver) = tokio::sync::mpsc::channel(64);
    let mut tasks = tokio::task::JoinSet::new();
    for mut node in nodes {
        let received = received.clone();
        tasks.spawn(async move {
            loop {
                let message = node.message(GossipVerdict::Accept).await;
                assert_eq!((message.topic, &message.data[..]), (Topic::Consensus, &b"vote"[..]));
                received.send(node.id()).await.unwrap();
            }
        });
    }
    // Subscriptions take a moment to propagate, so rebroadcast as a validator would.
    let mut ticker = tokio::time::interval(Duration::from_millis(200));
    let mut reached = BTreeSet::new();
    within("all nodes receive the vote", async {
        while reached.len() < 4 {
            tokio::select! {
                _ = ticker.tick() => first.publish(Topic::Consensus, "vote").await,
                Some(node) = receiver.recv() => { reached.insert(node); }
            }
        }
    })
    .await;
}

/// Gives `receiver` a new head, as on a running chain, and returns a new message from `author` once it arrives there.
async fn deliver_at_new_head(author: &TestNode, receiver: &mut TestNode, topic: Topic) -> GossipMessage {
    let mut ticker = tokio::time::interval(Duration::from_millis(20));
    loop {
        ticker.tick().await;
        let number: u64 = rand::random();
        receiver.handle.update_head(PeerHead { number, ..PeerHead::default() });
        author.publish(topic, number.to_be_bytes().to_vec()).await;
        let is_new =
            |event: &NetworkEvent| matches!(event, NetworkEvent::Message(new) if new.data[..] == number.to_be_bytes());
        // A message is lost if the receiver's subscription has not reached the author yet.
        let arrival = tokio::time::timeout(Duration::from_millis(500), receiver.wait("a message", is_new)).await;
        if let Ok(NetworkEvent::Message(message)) = arrival {
            return message;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_full_mesh_forwards_no_votes_until_a_link_fails() {
    let mut first = TestNode::start().await;
    let mut middle = TestNode::start().await;
    let mut last = TestNode::start().await;
    first.connect(&mut middle).await;
    last.connect(&mut middle).await;
    first.connect(&mut last).await;

    let vote = within("the full mesh is detected", async {
        loop {
            let vote = deliver_at_new_head(&first, &mut middle, Topic::Consensus).await;
            if !vote.token.needs_forwarding() {
                break vote;
            }
        }
    })
    .await;
    let response = within("a response", deliver_at_new_head(&first, &mut middle, Topic::Gateway)).await;
    assert!(response.token.needs_forwarding(), "nothing would make up for a lost response");

    middle.handle.validate(vote.token, GossipVerdict::Reject);
    eventually("the rejection is penalized", || async {
        middle.handle.peers().await.unwrap().iter().any(|peer| peer.score < 0)
    })
    .await;

    // The middle node keeps both of its links, so it learns of the failure only from the digests.
    last.handle.set_admission(Admission::Closed(BTreeSet::new())).await.unwrap();
    last.wait_disconnected(first.id()).await;
    let middle_id = middle.id();
    let forwarding = async {
        loop {
            let vote = deliver_at_new_head(&first, &mut middle, Topic::Consensus).await;
            middle.handle.validate(vote.token, GossipVerdict::Accept);
        }
    };
    let is_forwarded = |event: &NetworkEvent| matches!(event, NetworkEvent::Message(vote) if vote.peer == middle_id);
    tokio::select! {
        () = forwarding => {}
        _ = last.wait("a forwarded vote", is_forwarded) => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dials_although_another_program_has_the_listening_port_on_another_address() {
    let mut a = TestNode::start().await;
    let mut b = TestNode::start().await;
    let _other_program = TcpListener::bind(("127.0.0.200", a.tcp_port())).await.unwrap();
    a.connect(&mut b).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_tcp_dial_does_not_depend_on_the_listening_port() {
    let node = TestNode::start().await;
    let peer = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = peer.local_addr().unwrap().port();
    let address = format!("/ip4/127.0.0.1/tcp/{port}/p2p/{}", pervade_p2p::PeerId::random());
    node.handle.add_peer(address.parse().unwrap()).await.unwrap();
    let (_, source) = within("the node dials", peer.accept()).await.unwrap();
    assert_ne!(source.port(), node.tcp_port());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwards_only_accepted_messages() {
    let mut first = TestNode::start().await;
    let mut middle = TestNode::start().await;
    let mut last = TestNode::start().await;
    first.connect(&mut middle).await;
    middle.connect(&mut last).await;
    first.publish_until_received(Topic::Gateway, b"hello", &mut middle).await;
    middle.publish_until_received(Topic::Gateway, b"hello too", &mut last).await;
    first.publish(Topic::Gateway, "ignored").await;
    first.publish(Topic::Gateway, "accepted").await;
    loop {
        let message = middle.message(GossipVerdict::Ignore).await;
        if message.data[..] == *b"accepted" {
            middle.handle.validate(message.token, GossipVerdict::Accept);
            break;
        }
    }
    // A second verdict has no effect, so send a new message.
    first.publish(Topic::Gateway, "accepted at once").await;
    while middle.message(GossipVerdict::Accept).await.data[..] != *b"accepted at once" {}
    loop {
        let message = last.message(GossipVerdict::Accept).await;
        assert_ne!(message.data[..], *b"ignored");
        if message.data[..] == *b"accepted at once" {
            break;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rebroadcast_is_delivered_again() {
    let mut a = TestNode::start().await;
    let mut b = TestNode::start().await;
    a.connect(&mut b).await;
    for topic in [Topic::Transactions, Topic::Consensus] {
        a.publish_until_received(topic, b"ready", &mut b).await;
        for _ in 0..3 {
            a.publish(topic, "vote").await;
            while b.message(GossipVerdict::Ignore).await.data[..] != *b"vote" {}
        }
    }
    // A node that only received the message can rebroadcast it too.
    b.publish(Topic::Consensus, "vote").await;
    while a.message(GossipVerdict::Accept).await.data[..] != *b"vote" {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn enforces_gossip_size_limit() {
    let mut a = TestNode::start().await;
    let mut b = TestNode::start().await;
    a.connect(&mut b).await;
    for topic in Topic::ALL {
        a.publish_until_received(topic, b"ready", &mut b).await;
        let largest = Bytes::from(vec![9; topic.bytes_max()]);
        a.publish(topic, largest.clone()).await;
        while b.message(GossipVerdict::Accept).await.data != largest {}
        let error = a.handle.publish(topic, vec![9; topic.bytes_max() + 1].into()).await.unwrap_err();
        assert!(matches!(error, NetworkError::TooLarge { .. }), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gossip_works_over_quic() {
    let mut a = TestNode::start().await;
    let mut b = TestNode::start().await;
    a.handle.add_peer(b.quic()).await.unwrap();
    a.wait_connected(b.id()).await;
    a.publish_until_received(Topic::Transactions, b"transactions", &mut b).await;
    let peers = a.handle.peers().await.unwrap();
    assert_eq!(peers.len(), 1);
    assert!(peers[0].address.to_string().contains("quic-v1"), "{}", peers[0].address);
    assert!(peers[0].trusted && peers[0].score == 0, "{peers:?}");
    // Peers exchange agent strings after they connect.
    eventually("the peer's agent string is known", || async {
        a.handle.peers().await.unwrap().iter().all(|peer| peer.agent.starts_with("pervade/"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn votes_do_not_wait_behind_transactions() {
    let mut a = TestNode::start().await;
    let mut b = TestNode::start().await;
    a.connect(&mut b).await;
    a.publish_until_received(Topic::Consensus, b"ready", &mut b).await;
    // Node `b` does not consume events, so its transaction queue overflows.
    for index in 0..limits::TRANSACTION_QUEUE_PER_PEER_MAX as u64 + 200 {
        a.publish(Topic::Transactions, index.to_be_bytes().to_vec()).await;
    }
    // Non-urgent commands are handled in order, so all transactions have been published once this call returns.
    a.handle.counts().await.unwrap();
    a.publish(Topic::Consensus, "vote").await;
    let mut transactions = 0;
    let mut queue = b.events.take_topic(Topic::Transactions);
    while b.message(GossipVerdict::Accept).await.data[..] != *b"vote" {}
    while let Ok(Some(event)) = tokio::time::timeout(Duration::from_millis(300), queue.recv()).await {
        assert!(matches!(event, NetworkEvent::Message(_)));
        transactions += 1;
    }
    assert!((1..=limits::TRANSACTION_QUEUE_PER_PEER_MAX).contains(&transactions), "{transactions}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_enforces_request_and_response_size_limits() {
    let patient = || TestNode::with(|config| config.request_timeout = Duration::from_secs(120));
    let mut a = patient().await;
    let mut b = patient().await;
    a.connect(&mut b).await;
    let server = tokio::spawn(async move {
        loop {
            let event = b.wait("a request", |event| matches!(event, NetworkEvent::Request(_))).await;
            let NetworkEvent::Request(request) = event else { unreachable!() };
            let largest = request.responder.bytes_max();
            match &request.data[..] {
                b"largest" => request.responder.respond(vec![1; largest].into()).unwrap(),
                b"larger" => assert!(request.responder.respond(vec![1; largest + 1].into()).is_err()),
                b"nothing" => drop(request.responder),
                other => request.responder.respond(Bytes::copy_from_slice(other)).unwrap(),
            }
        }
    });
    let peer = a.handle.peers().await.unwrap()[0].peer;
    for protocol in [Protocol::Sync, Protocol::Content, Protocol::Snapshot, Protocol::Private] {
        let send = |data: &[u8]| a.handle.request(peer, protocol, Bytes::copy_from_slice(data));
        assert_eq!(send(b"echo").await.unwrap()[..], *b"echo");
        assert_eq!(send(b"largest").await.unwrap().len(), protocol.response_bytes_max());
        assert!(matches!(send(b"larger").await.unwrap_err(), RequestError::Failed { .. }));
        assert!(matches!(send(b"nothing").await.unwrap_err(), RequestError::Failed { .. }));
        assert_eq!(send(&vec![0; protocol.request_bytes_max()]).await.unwrap().len(), protocol.request_bytes_max());
        let error = send(&vec![0; protocol.request_bytes_max() + 1]).await.unwrap_err();
        assert!(matches!(error, RequestError::TooLarge { .. }), "{error}");
    }
    let unknown = pervade_p2p::PeerId::random();
    let error = a.handle.request(unknown, Protocol::Sync, Bytes::new()).await.unwrap_err();
    assert_eq!(error, RequestError::NotConnected { peer: unknown });
    server.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_request_timeout_lowers_score() {
    let mut a = TestNode::with(|config| config.request_timeout = Duration::from_secs(3)).await;
    let mut b = TestNode::start().await;
    a.connect(&mut b).await;
    let error = a.handle.request(b.id(), Protocol::Sync, "blocks".into()).await.unwrap_err();
    assert_eq!(error, RequestError::Timeout { peer: b.id() });
    assert_eq!(a.handle.peers().await.unwrap()[0].score, -Offense::NoResponse.points());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_requests_in_flight_per_peer() {
    let mut a = TestNode::start().await;
    let mut b = TestNode::start().await;
    a.connect(&mut b).await;
    let mut waiting = Vec::new();
    for _ in 0..limits::REQUESTS_PER_PEER_MAX {
        let handle = a.handle.clone();
        let peer = b.id();
        waiting.push(tokio::spawn(async move { handle.request(peer, Protocol::Sync, Bytes::new()).await }));
    }
    eventually("all are in progress", || async {
        b.handle.counts().await.unwrap().requests_in == limits::REQUESTS_PER_PEER_MAX
    })
    .await;
    let error = a.handle.request(b.id(), Protocol::Sync, Bytes::new()).await.unwrap_err();
    assert!(matches!(error, RequestError::Busy { .. }), "{error}");
    for _ in 0..limits::REQUESTS_PER_PEER_MAX {
        let event = b.wait("a request", |event| matches!(event, NetworkEvent::Request(_))).await;
        let NetworkEvent::Request(request) = event else { unreachable!() };
        request.responder.respond("blocks".into()).unwrap();
    }
    for response in waiting {
        assert_eq!(response.await.unwrap().unwrap()[..], *b"blocks");
    }
    assert!(within("the peer list", a.handle.peers()).await.is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn announces_new_head_to_peers() {
    let mut a = TestNode::start().await;
    let mut b = TestNode::start().await;
    a.connect(&mut b).await;
    let head = PeerHead { number: 42, hash: B256::repeat_byte(1), timestamp: 1_700_000_000, earliest: 1 };
    a.handle.update_head(head);
    let signal =
        |event: &NetworkEvent| matches!(event, NetworkEvent::PeerStatus { head: signal, .. } if *signal == head);
    b.wait("the head", signal).await;
    assert_eq!(b.handle.peers().await.unwrap()[0].head, head);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_rejected_messages_lead_to_temporary_ban() {
    let mut victim = TestNode::with(|config| config.ban = Duration::from_secs(2)).await;
    let mut attacker = TestNode::start().await;
    attacker.connect(&mut victim).await;
    attacker.publish_until_received(Topic::Transactions, b"ready", &mut victim).await;
    let offenses = BAN_SCORE.abs() / Offense::Invalid.points();
    for offense in 1..=offenses {
        assert_eq!(victim.handle.peers().await.unwrap()[0].score, -Offense::Invalid.points() * (offense - 1));
        let payload = offense.to_be_bytes();
        attacker.publish(Topic::Transactions, payload.to_vec()).await;
        let is_invalid =
            |event: &NetworkEvent| matches!(event, NetworkEvent::Message(message) if message.data[..] == payload[..]);
        let NetworkEvent::Message(message) = victim.wait("an invalid message", is_invalid).await else {
            unreachable!()
        };
        victim.handle.validate(message.token, GossipVerdict::Reject);
        if offense < offenses {
            eventually("the score falls", || async {
                victim.handle.peers().await.unwrap()[0].score == -Offense::Invalid.points() * offense
            })
            .await;
        }
    }
    victim.wait_disconnected(attacker.id()).await;
    assert_eq!(victim.handle.counts().await.unwrap().bans, 1);
    // The attacker keeps redialing its trusted peer, and is admitted once the ban expires.
    victim.wait_connected(attacker.id()).await;
    assert_eq!(victim.handle.counts().await.unwrap().bans, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admits_trusted_peer_when_peer_slots_are_full() {
    let mut node = TestNode::with(|config| (config.max_peers, config.discovery) = (3, false)).await;
    let mut others = Vec::new();
    for _ in 0..4 {
        others.push(TestNode::start().await);
    }
    for other in &others[..2] {
        other.handle.add_peer(node.tcp()).await.unwrap();
        node.wait_connected(other.id()).await;
    }
    // One of the three slots is reserved for outbound connections, so the third untrusted peer is rejected.
    others[2].handle.add_peer(node.tcp()).await.unwrap();
    // The node cannot dial this address, so the trusted peer needs an inbound slot.
    node.handle.add_peer(unreachable("ip4/127.0.0.1", others[3].id())).await.unwrap();
    others[3].handle.add_peer(node.tcp()).await.unwrap();
    node.wait_connected(others[3].id()).await;
    let connected: BTreeSet<_> = node.handle.peers().await.unwrap().into_iter().map(|info| info.peer).collect();
    assert_eq!(connected, BTreeSet::from([others[0].id(), others[1].id(), others[3].id()]));
    // A disconnect frees a slot.
    others.remove(0).stop().await;
    node.wait_connected(others[1].id()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redials_stopped_peer_until_it_returns() {
    let mut a = TestNode::start().await;
    let mut b = TestNode::start().await;
    a.connect(&mut b).await;
    let id = b.id();
    let port = b.tcp_port();
    let directory = b.stop().await;
    a.wait_disconnected(id).await;
    assert_eq!(a.handle.peer_count(), 0);
    let mut b = TestNode::start_in(directory, |config| config.port = port).await;
    assert_eq!(b.id(), id, "the node key should persist");
    a.wait_connected(id).await;
    b.wait_connected(a.id()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_and_restarted_peer_gossips_promptly() {
    let mut node = TestNode::start().await;
    let address = node.quic();
    // Freeze the peer's runtime to simulate a power loss. Its connection stays open until pings time out.
    let trusted = vec![address.clone()];
    let (received, is_received) = oneshot::channel();
    let killed = spawn_blocking(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let killed = runtime.block_on(async {
            let killed = TestNode::start_on_this_runtime(trusted).await;
            let publishing = async {
                loop {
                    killed.publish(Topic::Transactions, &b"before"[..]).await;
                    sleep(Duration::from_millis(50)).await;
                }
            };
            tokio::select! {
                () = publishing => {}
                signal = is_received => signal.unwrap(),
            }
            killed
        });
        (runtime, killed)
    });
    node.message(GossipVerdict::Accept).await;
    received.send(()).unwrap();
    let (runtime, killed) = killed.await.unwrap();

    let directory = tempfile::tempdir().unwrap();
    fs::copy(killed.directory.path().join("nodekey"), directory.path().join("nodekey")).unwrap();
    let mut restarted = TestNode::start_in(directory, |_| {}).await;
    assert_eq!(restarted.id(), killed.id());
    // This peer never subscribes, so it is dropped before a handshake timeout could repair the later connection.
    let mut idle_peer = RawPeer::new(status(CHAIN_ID, GENESIS.0), "/meshsub/1.2.0");
    idle_peer.dial(&restarted.tcp()).await;
    within("a response", idle_peer.handshake(&restarted.id())).await;
    restarted.handle.add_peer(address).await.unwrap();
    // The first message to arrive may still be from before the restart.
    while restarted.publish_until_received(Topic::Transactions, b"a transaction", &mut node).await.data[..]
        != *b"a transaction"
    {}
    node.publish_until_received(Topic::Consensus, b"a vote", &mut restarted).await;
    assert_eq!(restarted.handle.counts().await.unwrap().peers, 2, "gossip waited for the handshake timeout");
    runtime.shutdown_background();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_closes_silently_dropped_connection() {
    let mut node = TestNode::start().await;
    let firewall = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = firewall.local_addr().unwrap().port();
    let (forget, is_forgotten) = watch::channel(false);
    let inside = node.tcp_port();
    tokio::spawn(async move {
        let mut forgotten = Vec::new();
        while let Ok((mut outer, _)) = firewall.accept().await {
            let mut inner = TcpStream::connect(("127.0.0.1", inside)).await.unwrap();
            let mut is_forgotten = is_forgotten.clone();
            // Stop forwarding but keep both sockets open, so that neither side is notified.
            forgotten.push(tokio::spawn(async move {
                let is_cut = tokio::select! {
                    _ = copy_bidirectional(&mut outer, &mut inner) => false,
                    cut = is_forgotten.wait_for(|forgotten| *forgotten) => cut.is_ok(),
                };
                if is_cut {
                    pending::<()>().await;
                }
            }));
        }
    });
    let address: Multiaddr = format!("/ip4/127.0.0.1/tcp/{port}/p2p/{}", node.id()).parse().unwrap();
    let mut other = TestNode::with(|config| config.bootnodes = vec![address]).await;
    other.wait_connected(node.id()).await;
    node.wait_connected(other.id()).await;
    forget.send(true).unwrap();
    other.wait_disconnected(node.id()).await;
    node.wait_disconnected(other.id()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn address_book_survives_restart_and_corruption_is_not_fatal() {
    let hub = TestNode::start().await;
    let address = hub.tcp();
    let mut node = TestNode::with(|config| config.bootnodes = vec![address.clone()]).await;
    node.wait_connected(hub.id()).await;
    let directory = node.stop().await;
    let mut node = TestNode::start_in(directory, |_| {}).await;
    node.wait_connected(hub.id()).await;
    let directory = node.stop().await;
    let file = directory.path().join("peers");
    let mut bytes = fs::read(&file).unwrap();
    bytes[20] ^= 1;
    fs::write(&file, bytes).unwrap();
    let mut node = TestNode::start_in(directory, |config| config.bootnodes = vec![address]).await;
    node.wait_connected(hub.id()).await;
    assert!(node.directory.path().join("peers.corrupt").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn discovers_peers_through_boot_node() {
    let mut hub = TestNode::with(|config| config.discovery = true).await;
    let address = hub.tcp();
    let mut first = TestNode::with(|config| (config.discovery, config.bootnodes) = (true, vec![address.clone()])).await;
    first.wait_connected(hub.id()).await;
    eventually("the hub learns the first node's listen address", || async {
        hub.handle.counts().await.unwrap().addresses == 1
    })
    .await;
    let mut second = TestNode::with(|config| (config.discovery, config.bootnodes) = (true, vec![address])).await;
    second.wait_connected(first.id()).await;
    hub.wait_connected(second.id()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_network_returns_errors() {
    let mut node = TestNode::start().await;
    let handle = node.handle.clone();
    handle.shutdown().await;
    assert!(node.events.recv().await.is_none());
    assert!(matches!(handle.peers().await, Err(NetworkError::Stopped)));
    assert!(matches!(handle.publish(Topic::Consensus, Bytes::new()).await, Err(NetworkError::Stopped)));
    let request = handle.request(node.id(), Protocol::Sync, Bytes::new()).await;
    assert_eq!(request, Err(RequestError::Stopped));
    handle.shutdown().await;
}
