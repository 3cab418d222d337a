//! The events that the network delivers to its consumer, in prioritized queues.
//!
//! ```text
//!                 ┌─ peers ─────────── connected, status, disconnected: never dropped, coalesced per peer
//!  swarm task ────┼─ consensus ─────── votes, proposals, block parts: at most a quarter per peer
//!                 ├─ requests ──────── inbound requests, each with its responder
//!                 ├─ private ───────── inbound requests for private data
//!                 ├─ gateway
//!                 └─ transactions ──── can fill up without affecting the other queues: at most a quarter per peer
//! ```
//!
//! A full queue never blocks the swarm. Events that do not fit are dropped and counted, and dropped gossip messages get
//! the verdict `Ignore`.
use crate::{
    PeerHead, Protocol, Status,
    backlog::Backlog,
    handle::Responder,
    limits,
    metrics::count_dropped,
    topic::{GossipVerdict, Topic},
};
use bytes::Bytes;
use libp2p::{Multiaddr, PeerId, gossipsub::MessageId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use tokio::sync::mpsc;

/// The direction of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// The peer dialed this node.
    Inbound,
    /// This node dialed the peer.
    Outbound,
}

/// An event for the consumer of the network.
#[derive(Debug)]
pub enum NetworkEvent {
    /// A peer completed the handshake and can now be sent requests.
    PeerConnected {
        /// The peer.
        peer: PeerId,
        /// The direction of the connection.
        direction: Direction,
        /// The peer's address.
        address: Multiaddr,
        /// The status from the peer's handshake.
        status: Status,
    },
    /// A connected peer announced a new head.
    PeerStatus {
        /// The peer.
        peer: PeerId,
        /// The peer's new head.
        head: PeerHead,
    },
    /// A peer disconnected. Pending requests to it fail.
    PeerDisconnected {
        /// The peer.
        peer: PeerId,
    },
    /// A gossip message arrived. It is not forwarded until the consumer accepts it with
    /// [`NetworkHandle::validate`](crate::NetworkHandle::validate).
    Message(GossipMessage),
    /// A peer sent a request.
    Request(InboundRequest),
}

/// A gossip message that awaits validation.
#[derive(Debug, Clone)]
pub struct GossipMessage {
    /// The topic of the message.
    pub topic: Topic,
    /// The peer that forwarded the message, which is not necessarily its author.
    pub peer: PeerId,
    /// The content, which is at most [`Topic::bytes_max`] bytes long.
    pub data: Bytes,
    /// The token to return with the verdict.
    pub token: MessageToken,
}

/// A token that identifies a gossip message in its verdict. Dropping it is equivalent to [`GossipVerdict::Ignore`].
#[derive(Debug, Clone)]
pub struct MessageToken {
    pub(crate) id: MessageId,
    pub(crate) peer: PeerId,
    pub(crate) topic: Topic,
    pub(crate) needs_forwarding: bool,
}

impl MessageToken {
    /// Returns whether accepting the message forwards it. In a full mesh, all peers get it from its author instead.
    pub fn needs_forwarding(&self) -> bool {
        self.needs_forwarding
    }
}

/// A request from a peer.
#[derive(Debug)]
pub struct InboundRequest {
    /// The requesting peer.
    pub peer: PeerId,
    /// The protocol of the request.
    pub protocol: Protocol,
    /// The content of the request.
    pub data: Bytes,
    /// The handle for sending the response. Dropping it makes the request fail for the peer.
    pub responder: Responder,
}

/// The receiving end of the event queues, for a single consumer.
#[derive(Debug)]
pub struct NetworkEvents {
    peers: mpsc::Receiver<NetworkEvent>,
    consensus: EventQueue,
    requests: EventQueue,
    private: EventQueue,
    gateway: EventQueue,
    streams: EventQueue,
    transactions: EventQueue,
}

impl NetworkEvents {
    /// Returns the next event, or `None` once the network has stopped. This method is cancel safe.
    ///
    /// The order of priority is peer events, consensus messages, requests, gateway responses, stream messages,
    /// transactions and requests for private data.
    pub async fn recv(&mut self) -> Option<NetworkEvent> {
        tokio::select! {
            biased;
            Some(event) = self.peers.recv() => Some(event),
            Some(event) = self.consensus.recv() => Some(event),
            Some(event) = self.requests.recv() => Some(event),
            Some(event) = self.gateway.recv() => Some(event),
            Some(event) = self.streams.recv() => Some(event),
            Some(event) = self.transactions.recv() => Some(event),
            Some(event) = self.private.recv() => Some(event),
            else => None,
        }
    }

    /// Detaches a topic's queue so that another task can consume it. [`Self::recv`] no longer returns its messages.
    ///
    /// [`Topic::Consensus`] and [`Topic::BlockParts`] share one queue. Taking a queue a second time returns a closed
    /// one.
    pub fn take_topic(&mut self, topic: Topic) -> EventQueue {
        std::mem::replace(self.queue_for(topic), EventQueue::closed())
    }

    /// Detaches the request queue so that another task can consume it. [`Self::recv`] no longer returns requests.
    pub fn take_requests(&mut self) -> EventQueue {
        std::mem::replace(&mut self.requests, EventQueue::closed())
    }

    /// Detaches the queue of [`Protocol::Private`] requests, which is separate from that of all other requests.
    pub fn take_private_requests(&mut self) -> EventQueue {
        std::mem::replace(&mut self.private, EventQueue::closed())
    }

    fn queue_for(&mut self, topic: Topic) -> &mut EventQueue {
        match topic {
            Topic::Consensus | Topic::BlockParts => &mut self.consensus,
            Topic::Gateway => &mut self.gateway,
            Topic::Streams => &mut self.streams,
            Topic::Transactions => &mut self.transactions,
        }
    }
}

/// A single queue of [`NetworkEvent::Message`] or [`NetworkEvent::Request`] events.
#[derive(Debug)]
pub struct EventQueue {
    queue: mpsc::Receiver<NetworkEvent>,
    backlog: Backlog,
}

impl EventQueue {
    /// Returns the next event, or `None` once the network has stopped.
    pub async fn recv(&mut self) -> Option<NetworkEvent> {
        let event = self.queue.recv().await?;
        if let Some((peer, bytes)) = sender_and_size(&event) {
            self.backlog.release(peer, bytes);
        }
        Some(event)
    }

    fn closed() -> Self {
        Self { queue: mpsc::channel(1).1, backlog: Backlog::shared() }
    }
}

/// Returns the sender and the size of a queued event.
fn sender_and_size(event: &NetworkEvent) -> Option<(PeerId, usize)> {
    match event {
        NetworkEvent::Message(message) => Some((message.peer, message.data.len())),
        NetworkEvent::Request(request) => Some((request.peer, request.data.len())),
        _ => None,
    }
}

/// The sending end of the event queues, owned by the swarm task.
#[derive(Debug)]
pub(crate) struct EventSink {
    peers: mpsc::Sender<NetworkEvent>,
    consensus: EventQueueSink,
    requests: EventQueueSink,
    private: EventQueueSink,
    gateway: EventQueueSink,
    streams: EventQueueSink,
    transactions: EventQueueSink,
    notices: PeerNotices,
}

#[derive(Debug)]
struct EventQueueSink {
    name: &'static str,
    queue: mpsc::Sender<NetworkEvent>,
    backlog: Backlog,
}

impl EventQueueSink {
    fn new(name: &'static str, capacity: usize, backlog: Backlog) -> (Self, EventQueue) {
        let (queue, receiver) = mpsc::channel(capacity);
        (Self { name, queue, backlog: backlog.clone() }, EventQueue { queue: receiver, backlog })
    }

    /// Enqueues an event. Returns `false` if it was dropped.
    fn push(&self, event: NetworkEvent) -> bool {
        let Some((peer, bytes)) = sender_and_size(&event) else { return false };
        let mut is_queued = self.backlog.reserve(peer, bytes);
        if is_queued && self.queue.try_send(event).is_err() {
            self.backlog.release(peer, bytes);
            is_queued = false;
        }
        if !is_queued {
            count_dropped(self.name);
        }
        is_queued
    }
}

/// Creates both ends of the event queues.
pub(crate) fn queues() -> (EventSink, NetworkEvents) {
    let (peers, peers_out) = mpsc::channel(limits::PEER_QUEUE_MAX);
    let fair = Backlog::fair(limits::CONSENSUS_QUEUE_PER_PEER_MAX);
    let (consensus, consensus_out) = EventQueueSink::new("consensus", limits::CONSENSUS_QUEUE_MAX, fair);
    let queue_for = |name, capacity| EventQueueSink::new(name, capacity, Backlog::shared());
    let (requests, requests_out) = queue_for("requests", limits::REQUEST_QUEUE_MAX);
    let (private, private_out) = queue_for("private", limits::REQUEST_QUEUE_MAX);
    let (gateway, gateway_out) = queue_for("gateway", limits::GATEWAY_QUEUE_MAX);
    let fair = Backlog::fair(limits::STREAM_QUEUE_PER_PEER_MAX);
    let (streams, streams_out) = EventQueueSink::new("streams", limits::STREAM_QUEUE_MAX, fair);
    let fair = Backlog::fair(limits::TRANSACTION_QUEUE_PER_PEER_MAX);
    let (transactions, transactions_out) = EventQueueSink::new("transactions", limits::TRANSACTION_QUEUE_MAX, fair);
    (
        EventSink {
            peers,
            consensus,
            requests,
            private,
            gateway,
            streams,
            transactions,
            notices: PeerNotices::default(),
        },
        NetworkEvents {
            peers: peers_out,
            consensus: consensus_out,
            requests: requests_out,
            private: private_out,
            gateway: gateway_out,
            streams: streams_out,
            transactions: transactions_out,
        },
    )
}

impl EventSink {
    /// Enqueues a gossip message. Returns [`GossipVerdict::Ignore`] if its queue is full.
    pub(crate) fn message(&self, message: GossipMessage) -> Option<GossipVerdict> {
        let queue_for = match message.topic {
            Topic::Consensus | Topic::BlockParts => &self.consensus,
            Topic::Gateway => &self.gateway,
            Topic::Streams => &self.streams,
            Topic::Transactions => &self.transactions,
        };
        (!queue_for.push(NetworkEvent::Message(message))).then_some(GossipVerdict::Ignore)
    }

    /// Enqueues a request. If the queue is full, the request and its responder are dropped.
    pub(crate) fn request(&self, request: InboundRequest) {
        let queue = if request.protocol == Protocol::Private { &self.private } else { &self.requests };
        queue.push(NetworkEvent::Request(request));
    }

    pub(crate) fn connected(&mut self, peer: PeerId, direction: Direction, address: Multiaddr, status: Status) {
        self.notices.connected(peer, PeerSnapshot { direction, address, status });
        self.flush();
    }

    pub(crate) fn status(&mut self, peer: PeerId, status: Status) {
        self.notices.status(peer, status);
        self.flush();
    }

    pub(crate) fn disconnected(&mut self, peer: PeerId) {
        self.notices.disconnected(peer);
        self.flush();
    }

    /// Delivers pending peer events while their queue has capacity.
    pub(crate) fn flush(&mut self) {
        while !self.notices.is_empty() {
            let Ok(permit) = self.peers.try_reserve() else { return };
            let Some(event) = self.notices.pop() else { return };
            permit.send(event);
        }
    }
}

#[derive(Debug, Clone)]
struct PeerSnapshot {
    direction: Direction,
    address: Multiaddr,
    status: Status,
}

/// The peer events that have not been delivered yet.
///
/// Events are coalesced per peer, and a peer that connects and disconnects before delivery is never reported. The size
/// is therefore bounded by the peers that are connected plus those that the consumer considers connected.
#[derive(Debug, Default)]
struct PeerNotices {
    order: VecDeque<PeerId>,
    pending: BTreeMap<PeerId, Option<PeerSnapshot>>,
    reported: BTreeSet<PeerId>,
    disconnected: BTreeSet<PeerId>,
}

impl PeerNotices {
    fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    fn connected(&mut self, peer: PeerId, connected: PeerSnapshot) {
        self.enqueue(peer, Some(connected));
    }

    fn status(&mut self, peer: PeerId, status: Status) {
        match self.pending.get_mut(&peer) {
            Some(Some(connected)) => connected.status = status,
            Some(None) => {}
            None => {
                // The consumer already knows this peer, so only the latest head will be delivered.
                let address = Multiaddr::empty();
                self.enqueue(peer, Some(PeerSnapshot { direction: Direction::Inbound, address, status }));
            }
        }
    }

    fn disconnected(&mut self, peer: PeerId) {
        if self.reported.contains(&peer) {
            self.disconnected.insert(peer);
            self.enqueue(peer, None);
        } else {
            self.pending.remove(&peer);
            self.order.retain(|waiting| *waiting != peer);
        }
    }

    fn enqueue(&mut self, peer: PeerId, change: Option<PeerSnapshot>) {
        if self.pending.insert(peer, change).is_none() {
            self.order.push_back(peer);
        }
    }

    fn pop(&mut self) -> Option<NetworkEvent> {
        let peer = *self.order.front()?;
        if self.disconnected.remove(&peer) {
            // A peer that has already reconnected stays in the queue for its `PeerConnected` event.
            self.reported.remove(&peer);
            if matches!(self.pending.get(&peer), Some(None)) {
                self.pending.remove(&peer);
                self.order.pop_front();
            }
            return Some(NetworkEvent::PeerDisconnected { peer });
        }
        self.order.pop_front();
        let PeerSnapshot { direction, address, status } = self.pending.remove(&peer)??;
        Some(if self.reported.insert(peer) {
            NetworkEvent::PeerConnected { peer, direction, address, status }
        } else {
            NetworkEvent::PeerStatus { peer, head: status.head }
        })
    }
}
