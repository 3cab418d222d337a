//! [`PrivateThreads`]: runs the follower, the server and the agent.
//!
//! It also has what the agent of agreements needs from private streams: their batches, and the connections to other
//! members.
use crate::{
    Result,
    agent::Agent,
    fetch::{Fetched, Fetcher, Transport},
    follower::Follower,
    replicas,
    reserve::{BilledStream, Evidence, Reserve},
    server,
    service::PrivateService,
    wire::Request,
};
use alloy_primitives::B256;
use bytes::Bytes;
use metrics::counter;
use parking_lot::Mutex;
use pervade_chainspec::NodeId;
use pervade_host::{clock::unix_seconds, priority::lower_priority_for_serving};
use pervade_p2p::{EventQueue, InboundRequest, NetworkEvent, NetworkHandle, PeerId, Protocol, RequestError};
use pervade_sender::Sender;
use pervade_storage::ExecutedBlock;
use std::{
    collections::BTreeMap,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, mpsc},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};
use tokio::{
    runtime::Handle,
    sync::{
        broadcast::{self, error::RecvError},
        watch,
    },
};

/// The minimum time between two requests to one peer. It keeps the node below the peer's rate limit.
const REQUEST_SPACING: Duration = Duration::from_millis(5);
/// The capacity of the follower's queue. A block that finds it full needs no entry.
const EVENTS_MAX: usize = 16;
/// The longest time between two rounds of the agent, which has deadlines even if no block arrives.
const AGENT_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The node's knowledge of whether it has the network's latest block.
pub trait ChainStatus: Send + Sync {
    /// Returns whether the node lacks blocks, or has no peer that would tell it so.
    fn is_behind(&self) -> bool;

    /// Returns whether the node has caught up since its start, and has not fallen behind again.
    fn is_current(&self) -> bool;
}

/// The node's shutdown signal. It also counts as triggered once its sender is gone.
#[derive(Clone)]
struct StopSignal(watch::Receiver<bool>);

impl StopSignal {
    fn is_triggered(&self) -> bool {
        self.0.has_changed().is_err() || *self.0.borrow()
    }

    async fn triggered(&self) {
        let mut triggered = self.0.clone();
        let _ = triggered.wait_for(|triggered| *triggered).await;
    }
}

/// A reason for the follower to take a step.
enum Event {
    Block,
    Fetched(Box<Fetched>),
}

async fn announce_heads(
    mut heads: broadcast::Receiver<ExecutedBlock>,
    events: mpsc::SyncSender<Event>,
    shutdown: StopSignal,
) {
    let mut is_running = true;
    while is_running {
        is_running = tokio::select! {
            () = shutdown.triggered() => false,
            head = heads.recv() => !matches!(head, Err(RecvError::Closed)),
        };
        // A full queue wakes the follower anyway. It also notices the shutdown in this way.
        let _ = events.try_send(Event::Block);
    }
}

/// The parts that every thread uses.
#[derive(Clone)]
pub struct PrivateThreads {
    service: Arc<PrivateService>,
    sync: Arc<dyn ChainStatus>,
    runtime: Handle,
    shutdown: StopSignal,
    peers: Arc<Peers>,
    /// The problems of the thread that sends transactions.
    sending: Arc<Mutex<SendingProblems>>,
}

#[derive(Default)]
struct SendingProblems {
    panic: Option<String>,
    agent: Option<String>,
}

impl SendingProblems {
    fn first(&self) -> Option<String> {
        [&self.panic, &self.agent].into_iter().find_map(Clone::clone)
    }
}

impl PrivateThreads {
    /// Connects the service to the node and to the current Tokio runtime. The threads end when `shutdown` becomes true.
    pub fn new(
        service: Arc<PrivateService>,
        sync: Arc<dyn ChainStatus>,
        network: Option<NetworkHandle>,
        shutdown: watch::Receiver<bool>,
    ) -> Self {
        Self {
            service,
            sync,
            runtime: Handle::current(),
            shutdown: StopSignal(shutdown),
            peers: Arc::new(Peers { network, turns: Mutex::default() }),
            sending: Arc::default(),
        }
    }

    /// Starts the follower, which takes a step for each of `heads`.
    pub fn start_follower(&self, heads: broadcast::Receiver<ExecutedBlock>) -> io::Result<JoinHandle<()>> {
        let (events, receiver) = mpsc::sync_channel(EVENTS_MAX);
        self.runtime.spawn(announce_heads(heads, events.clone(), self.shutdown.clone()));
        self.spawn("private", move |shared| shared.follow(&events, receiver))
    }

    /// Starts the server. `records` responds to a peer's request if it is about an agreement.
    pub fn start_server(
        &self,
        requests: EventQueue,
        records: impl Fn(NodeId, &[u8]) -> Option<Vec<u8>> + Send + Sync + 'static,
    ) -> io::Result<JoinHandle<()>> {
        self.spawn("private-server", move |shared| shared.serve(requests, &records))
    }

    /// Starts the agent, which sends the transactions for private streams.
    pub fn start_agent(&self, sender: Sender) -> io::Result<JoinHandle<()>> {
        self.spawn("private-agent", move |shared| shared.act(sender))
    }

    /// Starts a thread with a low priority. If it panics, the service reports that and stops serving private data.
    pub fn spawn(&self, name: &str, work: impl FnOnce(&Self) + Send + 'static) -> io::Result<JoinHandle<()>> {
        let shared = self.clone();
        thread::Builder::new().name(name.into()).spawn(move || {
            lower_priority_for_serving();
            if catch_unwind(AssertUnwindSafe(|| work(&shared))).is_err() {
                let problem = "a thread for private streams panicked; restart the node";
                shared.service.suspend(problem.into());
                shared.sending.lock().panic = Some(problem.into());
                shared.service.set_agent_problem(Some(problem.into()));
            }
        })
    }

    /// Returns whether the node is shutting down.
    pub fn is_stopping(&self) -> bool {
        self.shutdown.is_triggered()
    }

    /// Waits for a future, or returns `None` on shutdown.
    pub fn wait<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                () = self.shutdown.triggered() => None,
                output = future => Some(output),
            }
        })
    }

    /// Returns whether the node has caught up with the chain, so that it may act on its state.
    pub fn is_able(&self) -> bool {
        self.has_caught_up() && !self.sync.is_behind()
    }

    /// Returns whether the node has caught up with the chain since its start, even if it has lost its peers since.
    pub fn has_caught_up(&self) -> bool {
        self.service.report().has_caught_up
    }

    fn follow(&self, events: &mpsc::SyncSender<Event>, receiver: mpsc::Receiver<Event>) {
        let fetcher = &Fetcher::new(self.service.clone());
        let mut follower = Follower::new(self.service.clone());
        let mut partners = Vec::new();
        // The closure owns the receiver, so that no job waits for the queue once the loop has ended.
        thread::scope(move |scope| {
            while !self.shutdown.is_triggered() {
                for job in follower.step(self.sync.is_current(), Instant::now()) {
                    scope.spawn(move || drop(events.send(Event::Fetched(Box::new(fetcher.run(job, self))))));
                }
                if let Some(network) = &self.peers.network {
                    let current = follower.partners();
                    if current != partners {
                        self.wait(network.set_partners(current.iter().copied().filter_map(peer_id).collect()));
                        partners = current;
                    }
                }
                for event in receiver.recv_timeout(follower.pause()).into_iter().chain(receiver.try_iter()) {
                    if let Event::Fetched(fetched) = event {
                        follower.on_fetched(&fetched, Instant::now());
                    }
                }
            }
        });
    }

    fn serve(&self, mut queue: EventQueue, records: &(impl Fn(NodeId, &[u8]) -> Option<Vec<u8>> + Sync)) {
        let transport: Arc<dyn Transport + Send> = Arc::new(self.clone());
        self.service.replicas.connect(&transport);
        let requests = std::iter::from_fn(|| match self.wait(queue.recv())?? {
            NetworkEvent::Request(request) => Some(request),
            _ => None,
        });
        // A member can list another's node, but cannot make the other list its own.
        let listed = requests.filter_map(|request| {
            let members = self.service.head().and_then(|head| head.members()).unwrap_or_default();
            Some((replicas::queue_of(members.listing(node_id(request.peer)?), &request.data), request))
        });
        server::dispatch(listed, &|request: InboundRequest| {
            let peer = node_id(request.peer).filter(|_| self.is_able());
            match peer.and_then(|node| records(node, &request.data[..])) {
                Some(response) => {
                    // The peer sees a failure, and retries.
                    let _ = request.responder.respond(response.into());
                }
                None => self.respond(request),
            }
        });
    }

    fn respond(&self, InboundRequest { peer, data, responder, .. }: InboundRequest) {
        if let Some(node) = node_id(peer).filter(|_| replicas::handles(&data)) {
            let _ = responder.respond(replicas::respond(&self.service, self, node, &data));
            return;
        }
        let (Some(node), Some(request)) = (node_id(peer), Request::decode(&data)) else { return };
        let is_able = self.is_able() && !self.shutdown.is_triggered();
        match server::respond(&self.service, is_able, node, &request) {
            // Without a response, the peer's request fails.
            Ok(None) => {}
            Ok(Some(response)) => {
                counter!("pervade_private_served_bytes_total").increment(response.len() as u64);
                // The peer sees a failure, and retries.
                let _ = responder.respond(response.into());
            }
            Err(error) => tracing::warn!(%peer, %error, "failed to serve private data"),
        }
    }

    fn act(&self, mut sender: Sender) {
        let mut agent = Agent::new(self.service.clone());
        let mut progress = self.service.progress.subscribe();
        while !self.shutdown.is_triggered() {
            let is_able = self.is_able();
            if is_able {
                // This comes first, so that the state includes the transactions that have left the pool.
                sender.forget_included();
                let (actions, problem) = agent.decide(unix_seconds(), Instant::now());
                let Some(failure) = self.wait(sender.send(actions, self.service.storage.head().header().timestamp))
                else {
                    return;
                };
                let mut sending = self.sending.lock();
                sending.agent = problem.filter(|error| !error.is_outdated()).map(|error| error.to_string()).or(failure);
                self.service.set_agent_problem(sending.first());
            }
            if !(is_able && agent.is_catching_up()) {
                self.wait(async { tokio::time::timeout(AGENT_PAUSE_MAX, progress.changed()).await });
            }
        }
    }

    /// Returns the member that the node acts for.
    pub fn member(&self) -> Option<u32> {
        self.service.progress.borrow().member
    }

    /// Returns whether the follower has determined the node's member.
    pub fn has_started(&self) -> bool {
        let progress = self.service.progress.borrow();
        progress.is_synced || progress.block > 0
    }

    /// Returns whether the node is still fetching a stream's batches up to a block.
    pub fn is_fetching(&self, stream: B256, block: u64) -> bool {
        self.service.progress.borrow().streams.get(&stream).is_some_and(|complete| *complete < block)
    }

    /// Asks for one attempt to fetch what `describe` returns, if the stream's owner has reached its quota. Returns whether
    /// it has.
    pub fn require_evidence(&self, stream: B256, agreement: u64, describe: impl FnOnce() -> Evidence) -> bool {
        let report = self.service.report();
        let mut needs = self.service.needs.lock();
        let reserve = report.streams.get(&stream).and_then(|it| needs.reserves.get_mut(&it.owner));
        let Some(reserve) = reserve else { return false };
        reserve.request(BilledStream { stream, agreement }, describe(), Instant::now());
        true
    }

    /// Stops fetching the evidence of an agreement.
    pub fn release_evidence(&self, agreement: u64) {
        self.service
            .needs
            .lock()
            .reserves
            .values_mut()
            .for_each(|it| it.retain(|billed| billed.agreement != agreement));
    }

    /// Adds nodes to those that the network keeps connected.
    pub fn stay_connected(&self, nodes: &[NodeId]) {
        self.service.needs.lock().nodes.extend(nodes);
    }

    /// Sends a request to another node, and blocks until it has a response or has failed.
    pub fn ask(&self, node: NodeId, request: Bytes) -> Option<Bytes> {
        (Some(node) != self.service.identity.node).then(|| self.request(node, request).ok()).flatten()
    }

    /// Returns whether the node has been able to fetch a stream for `time`, and has asked in vain for `batches` and for
    /// all others up to a block that it lacks. Beyond the owner's quota, only the evidence of `agreement` matters. A full
    /// disk is the node's own fault, and does not count.
    pub fn has_tried(&self, id: B256, agreement: u64, batches: &[u64], block: u64, time: Duration) -> bool {
        let check = || -> Result<bool> {
            let report = self.service.report();
            let mut head = self.service.head()?;
            let Some(stream) = report.streams.get(&id) else { return Ok(head.state.stream(id)?.is_none()) };
            let has_failed = |batch| {
                let is_neighbor = !stream.missing.contains(batch);
                let is_asked_for =
                    batch <= stream.asked_through || stream.failed_neighbors.iter().any(|it| it.contains(batch));
                stream.failed.contains(batch) || (is_neighbor && is_asked_for)
            };
            let untried = batches.iter().copied().chain(stream.missing.iter()).find(|it| !has_failed(*it));
            let untried = untried.map(|batch| head.batch(id, batch)).transpose()?;
            let has_asked = stream.since.elapsed() >= time && untried.is_none_or(|batch| batch.blockNumber > block);
            let needs = self.service.needs.lock();
            let billed = BilledStream { stream: id, agreement };
            let has_searched = |reserve: &Reserve| reserve.has_tried(billed, time, Instant::now());
            Ok(report.problem.is_none() && (has_asked || needs.reserves.get(&stream.owner).is_some_and(has_searched)))
        };
        check().unwrap_or(false)
    }
}

/// The peer-to-peer network as a blocking transport.
struct Peers {
    network: Option<NetworkHandle>,
    /// The earliest time of the next request to each peer that has had one recently.
    turns: Mutex<BTreeMap<NodeId, Instant>>,
}

impl Transport for PrivateThreads {
    fn request(&self, node: NodeId, request: Bytes) -> Result<Bytes, RequestError> {
        let (network, peer) = self.peers.network.as_ref().zip(peer_id(node)).ok_or(RequestError::Stopped)?;
        let now = Instant::now();
        let turn = {
            let mut turns = self.peers.turns.lock();
            turns.retain(|_, turn| *turn > now);
            let next = turns.entry(node).or_insert(now);
            std::mem::replace(next, *next + REQUEST_SPACING)
        };
        thread::sleep(turn.saturating_duration_since(now));
        self.wait(network.request(peer, Protocol::Private, request)).unwrap_or(Err(RequestError::Stopped))
    }
}

/// Returns a peer's node key.
pub fn node_id(peer: PeerId) -> Option<NodeId> {
    peer.to_string().parse().ok()
}

fn peer_id(node: NodeId) -> Option<PeerId> {
    PeerId::from_bytes(&node.peer_id_bytes()).ok()
}
