//! Relays signed messages between gateways: responses to requests, and the proposals and confirmations of streams.
//!
//! A node stores and forwards a message only if one of the gateways of its request or stream has signed it, and pushes it
//! to the others. Delivery is best effort. Each kind has its own gossip topic, because responses are more urgent.
//!
//! ```text
//!   link ────────────────────────┬──► validate ──► members' budget ──► store ──┬──► links of the other gateways
//!   gossip ──► peers take turns ─┘                                             └──► gossip
//! ```
mod budget;
mod early;
#[cfg(test)]
mod expulsion_tests;
mod store;
#[cfg(test)]
mod tests;
mod turns;
mod warning;
mod wire;

use crate::pacing::unix_ms;
use alloy_primitives::{Address, B256, Bytes, Signature, U256, keccak256};
use budget::{Budgets, Members};
use early::EarlyResponses;
use parking_lot::Mutex;
use pervade_chainspec::ChainSpec;
use pervade_contracts::{
    SigningDomain, StreamMessage,
    batch::Stream,
    digest,
    limits::{RELAY_BODY_BYTES_MAX, RELAY_LIFETIME_MS},
};
use pervade_evm_ext::{
    governance,
    things::{self, RequestRecord},
};
use pervade_gateway::GatewayResponse;
use pervade_link::{Hello, RelayMessage, Relayed};
use pervade_p2p::{EventQueue, GossipVerdict, NetworkEvent, NetworkHandle, Topic};
use pervade_rpc::{GatewayRelay, RelayedMessage, SignedStreamMessage};
use pervade_storage::{Storage, StorageError};
use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicU64, Ordering},
};
use store::{MessageStore, VerifiedMessage};
use tokio::sync::watch;
use turns::Turns;

/// The `IThings.Status` values of requests that await a response: `Pending` and `Queued`.
const OPEN: [u8; 2] = [1, 2];

/// The messages of gateways that this node has received.
pub struct Relay {
    spec: Arc<ChainSpec>,
    storage: Storage,
    network: OnceLock<NetworkHandle>,
    store: Mutex<MessageStore>,
    budgets: Mutex<Budgets>,
    /// The cursor of the newest message, on which the links wait.
    cursor: watch::Sender<u64>,
    early: Mutex<EarlyResponses>,
    /// The last block against which the early responses were validated.
    promoted_at: AtomicU64,
}

/// The reason why a message is not relayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
enum RelayError {
    #[error("the message is malformed")]
    Malformed,
    #[error("the body is larger than 113 KiB")]
    TooLarge,
    #[error("the message's time differs from the node's by more than a minute; check both clocks")]
    NotRecent,
    #[error("the thing is not registered or belongs to another stream")]
    UnknownStream,
    #[error("the request is not open")]
    NotOpen,
    #[error("the response has an invalid timestamp or code")]
    Unacceptable,
    #[error("the message is not signed by one of the gateways of its request or stream")]
    Forged,
    #[error("the gateway's member is expelled")]
    Expelled,
    #[error("the gateways of this member send too many messages for the owner's member")]
    OverBudget,
    #[error("failed to read the state")]
    StateUnavailable,
}

impl RelayError {
    /// Penalizes a peer only for faults that depend neither on its clock nor on its state.
    fn verdict(self) -> GossipVerdict {
        match self {
            Self::Malformed | Self::TooLarge | Self::Forged => GossipVerdict::Reject,
            _ => GossipVerdict::Ignore,
        }
    }
}

/// The context in which a message is validated.
struct Validator {
    domain: SigningDomain,
    /// The system clock in Unix milliseconds.
    now_ms: u64,
    /// The head block's timestamp in Unix milliseconds. Gateways follow it if it is ahead of their clocks.
    block_ms: u64,
}

impl Validator {
    /// Validates a message. `stream_of` looks up the stream of a thing.
    fn validate(
        &self,
        message: &SignedStreamMessage,
        stream_of: impl FnOnce(B256) -> Result<Option<Stream>, RelayError>,
    ) -> Result<VerifiedMessage, RelayError> {
        if message.body.len() > RELAY_BODY_BYTES_MAX {
            return Err(RelayError::TooLarge);
        }
        let sent_at_ms = message.sent_at_ms.to();
        let latest_ms = self.now_ms.max(self.block_ms);
        let recent = self.now_ms.saturating_sub(RELAY_LIFETIME_MS)..=latest_ms.saturating_add(RELAY_LIFETIME_MS);
        if !recent.contains(&sent_at_ms) {
            return Err(RelayError::NotRecent);
        }
        let stream = stream_of(message.thing)?.filter(|stream| stream.id() == message.stream);
        let stream = stream.ok_or(RelayError::UnknownStream)?;
        let thing = message.thing;
        let body_hash = keccak256(&message.body);
        let signed = StreamMessage { stream: message.stream, thing, sentAtMs: sent_at_ms, bodyHash: body_hash };
        let digest = digest(&signed, self.domain);
        let signature = Signature::from_raw(message.signature.as_slice()).ok();
        let sender = signature.and_then(|signature| signature.recover_address_from_prehash(&digest).ok());
        let sender = sender.filter(|sender| stream.gateways.contains(sender)).ok_or(RelayError::Forged)?;
        let sent_at_ms = message.sent_at_ms;
        let body = message.body.clone();
        Ok(VerifiedMessage {
            owner: stream.owner,
            gateways: stream.gateways,
            sender,
            request: None,
            signed_at_ms: signed.sentAtMs,
            digest,
            expires_ms: signed.sentAtMs.min(self.now_ms).saturating_add(RELAY_LIFETIME_MS),
            message: Relayed::Stream(RelayedMessage { stream: message.stream, sender, sent_at_ms, body }),
        })
    }

    /// Validates a response against its request.
    fn response(&self, response: &GatewayResponse, request: RequestRecord) -> Result<VerifiedMessage, RelayError> {
        if !OPEN.contains(&request.status) {
            return Err(RelayError::NotOpen);
        }
        let is_possible =
            response.request_hash == request.request_hash && response.attempt <= u32::from(request.max_attempts);
        let sender = response.signer(self.domain).filter(|signer| is_possible && request.gateways.contains(signer));
        Ok(VerifiedMessage {
            owner: request.requester,
            gateways: request.gateways,
            sender: sender.ok_or(RelayError::Forged)?,
            request: Some(response.request),
            // The time of a cached observation says nothing about how long the response is needed.
            signed_at_ms: request.created.saturating_mul(1_000).max(response.observed_at_ms),
            digest: response.digest(self.domain),
            expires_ms: request.deadline.saturating_mul(1_000).max(self.now_ms).saturating_add(RELAY_LIFETIME_MS),
            message: Relayed::Response(response.encode()),
        })
    }
}

impl Relay {
    /// Creates an empty relay.
    pub fn new(spec: Arc<ChainSpec>, storage: Storage) -> Self {
        let (network, store, budgets, cursor, early, promoted_at) = Default::default();
        Self { spec, storage, network, store, budgets, cursor, early, promoted_at }
    }

    /// Connects the relay to a topic. It then publishes local messages and receives those of peers until the network
    /// stops.
    pub fn join(self: &Arc<Self>, network: NetworkHandle, topic: Topic, mut queue: EventQueue) {
        // Both topics belong to the same network.
        let _ = self.network.set(network.clone());
        let relay = self.clone();
        tokio::spawn(async move {
            let mut turns = Turns::new();
            loop {
                tokio::select! {
                    // Emptying the network's queue first keeps one peer from filling it.
                    biased;
                    event = queue.recv() => match event {
                        Some(NetworkEvent::Message(message)) => {
                            turns.push(message.peer, message.data.len(), message, unix_ms());
                        }
                        Some(_) => {}
                        None => return,
                    },
                    () = std::future::ready(()), if !turns.is_empty() => {
                        if let Some(message) = turns.pop() {
                            network.validate(message.token, relay.on_gossip(topic, &message.data));
                        }
                        tokio::task::yield_now().await;
                    }
                }
            }
        });
    }

    fn on_gossip(&self, topic: Topic, encoded: &[u8]) -> GossipVerdict {
        let message = match topic {
            Topic::Streams => wire::decode(encoded).map(RelayMessage::Stream),
            _ => Some(RelayMessage::Response(Bytes::copy_from_slice(encoded))),
        };
        match message.ok_or(RelayError::Malformed).and_then(|message| self.receive(&message)) {
            Ok(Received { is_new: true, .. }) => GossipVerdict::Accept,
            Ok(_) => GossipVerdict::Ignore,
            Err(error) => error.verdict(),
        }
    }

    /// Validates and stores a message.
    fn receive(&self, message: &RelayMessage) -> Result<Received, RelayError> {
        let block_ms = self.storage.head().header().timestamp.saturating_mul(1_000);
        let validator = Validator { domain: self.spec.signing_domain(), now_ms: unix_ms(), block_ms };
        let verified = match message {
            RelayMessage::Stream(message) => validator.validate(message, |thing| {
                let view = self.storage.latest_view();
                things::stream(&self.spec, &view, view.number(), thing).map_err(|_| RelayError::StateUnavailable)
            })?,
            RelayMessage::Response(encoded) => {
                let response = GatewayResponse::decode(encoded).ok_or(RelayError::Malformed)?;
                if !response.is_acceptable(validator.now_ms.max(block_ms)) {
                    return Err(RelayError::Unacceptable);
                }
                let request = self.request_of(&response).map_err(|_| RelayError::StateUnavailable)?;
                validator.response(&response, request.ok_or(RelayError::NotOpen)?)?
            }
        };
        // The other gateways would build proofs on a signature that the chain does not count.
        let view = self.storage.latest_view();
        let is_expelled = governance::is_gateway_expelled(&self.spec, &view, verified.sender, view.number());
        if is_expelled.map_err(|_| RelayError::StateUnavailable)? {
            return Err(RelayError::Expelled);
        }
        let member_of = |account| self.member_of(account).map_err(|_| RelayError::StateUnavailable);
        let members = Members { owner: member_of(verified.owner)?, sender: member_of(verified.sender)? };
        let signer = verified.sender;
        let bytes = verified.content_bytes();
        let mut store = self.store.lock();
        // The clock is read under the lock, so that a budget never sees an interval twice.
        let is_new = self.budgets.lock().store(&mut store, members, verified, unix_ms())?;
        if is_new {
            self.cursor.send_replace(store.cursor());
        }
        Ok(Received { is_new, signer, members, bytes })
    }

    fn member_of(&self, account: Address) -> Result<Option<u32>, StorageError> {
        let view = self.storage.latest_view();
        Ok(governance::permissions_and_member(&self.spec, &view, account, view.number())?.1)
    }

    /// Returns the request of a response. If it does not exist yet, the response waits for the next block.
    fn request_of(&self, response: &GatewayResponse) -> Result<Option<RequestRecord>, StorageError> {
        // The lock keeps `on_block` from passing between the lookup and the insertion.
        let mut early = self.early.lock();
        let view = self.storage.latest_view();
        let request = things::request(&self.spec, &view, view.number(), response.request)?;
        if request.is_none()
            && let Some(signer) = response.signer(self.spec.signing_domain())
        {
            let gateways = governance::gateways(&self.spec, &view, view.number())?;
            early.insert(signer, self.member_of(signer)?, &gateways, response.clone());
        }
        Ok(request)
    }
}

/// A valid message that the relay has stored, now or before.
struct Received {
    is_new: bool,
    signer: Address,
    members: Members,
    bytes: usize,
}

impl GatewayRelay for Relay {
    fn send(&self, sender: Address, message: &RelayMessage) {
        let (topic, encoded) = match (self.receive(message), message) {
            (Err(error), _) => return tracing::debug!(%error, "rejected a message to other gateways"),
            // A gateway repeats its response for the peers that have connected since.
            (Ok(known), RelayMessage::Response(_))
                if !known.is_new && !self.budgets.lock().admit_repeat(sender, &known, unix_ms()) =>
            {
                return;
            }
            (Ok(_), RelayMessage::Response(encoded)) => (Topic::Gateway, encoded.0.clone()),
            (Ok(Received { is_new: true, .. }), RelayMessage::Stream(message)) => {
                (Topic::Streams, wire::encode(message).into())
            }
            (Ok(_), RelayMessage::Stream(_)) => return,
        };
        // If the queue is full, the message is lost like any other gossip, and the gateway sends a new one.
        if let Some(Err(error)) = self.network.get().map(|network| network.try_publish(topic, encoded)) {
            tracing::debug!(%error, "failed to publish a message to other gateways");
        }
    }

    fn cursor(&self) -> watch::Receiver<u64> {
        self.cursor.subscribe()
    }

    fn read(&self, gateway: &Hello, cursor: &mut u64) -> Vec<Relayed> {
        self.store.lock().read(gateway, cursor, unix_ms())
    }

    fn on_block(&self) {
        let block = self.storage.latest_view().number();
        if self.promoted_at.fetch_max(block, Ordering::Relaxed) < block {
            let early = self.early.lock().take();
            for response in early {
                // A response that is still early is buffered again, and any other error drops it.
                let _ = self.receive(&RelayMessage::Response(response.encode()));
            }
        }
    }

    fn responses(&self, requests: &[U256]) -> Vec<Bytes> {
        self.on_block();
        self.store.lock().responses(&requests.iter().copied().collect())
    }
}
