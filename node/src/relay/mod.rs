//! Relays messages between the gateways of a stream, such as proposed batches and their confirmations.
//!
//! A node stores and forwards a message only if it is recent and one of the stream's gateways signed it. It does not
//! interpret the body. Delivery is best effort.
//!
//! ```text
//!   gateway ──► pervade_sendStreamMessage ──► validate against the state ──► store ──► gossip
//!   gossip  ──► validate against the state ──► store, forward
//!   gateway ◄── pervade_getStreamMessages ◄─── store
//! ```
mod store;
#[cfg(test)]
mod tests;
mod wire;

use crate::pacing::unix_ms;
use alloy_primitives::{B256, Signature, keccak256};
use parking_lot::Mutex;
use pervade_chainspec::ChainSpec;
use pervade_contracts::{
    SigningDomain, StreamMessage,
    batch::Stream,
    digest,
    limits::{RELAY_BODY_BYTES_MAX, RELAY_LIFETIME_MS},
};
use pervade_evm_ext::things;
use pervade_p2p::{EventQueue, GossipVerdict, NetworkEvent, NetworkHandle, Topic};
use pervade_rpc::{GatewayRelay, RelayedMessage, RelayedMessages, SignedStreamMessage};
use pervade_storage::Storage;
use std::sync::{Arc, OnceLock};
use store::{MessageStore, VerifiedMessage};
use tokio::sync::Notify;

/// The messages of gateways that this node has received.
pub struct StreamRelay {
    spec: Arc<ChainSpec>,
    storage: Storage,
    network: OnceLock<NetworkHandle>,
    store: Mutex<MessageStore>,
    /// Notified of every new message. The embedded gateway waits on it.
    news: Arc<Notify>,
}

/// The reason why a message is not relayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RelayError {
    TooLarge,
    NotRecent,
    UnknownStream,
    Forged,
    StateUnavailable,
}

impl RelayError {
    fn reason(self) -> &'static str {
        match self {
            Self::TooLarge => "the body is larger than 113 KiB",
            Self::NotRecent => "sentAtMs differs from the node's time by more than a minute; check both clocks",
            Self::UnknownStream => "the thing is not registered or belongs to another stream",
            Self::Forged => "the message is not signed by one of the stream's gateways",
            Self::StateUnavailable => "failed to read the state",
        }
    }

    /// Penalizes a peer only for faults that depend neither on its clock nor on its state.
    fn verdict(self) -> GossipVerdict {
        match self {
            Self::TooLarge | Self::Forged => GossipVerdict::Reject,
            Self::NotRecent | Self::UnknownStream | Self::StateUnavailable => GossipVerdict::Ignore,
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
        let (sent_at_ms, latest_ms) = (message.sent_at_ms.to(), self.now_ms.max(self.block_ms));
        let recent = self.now_ms.saturating_sub(RELAY_LIFETIME_MS)..=latest_ms.saturating_add(RELAY_LIFETIME_MS);
        if !recent.contains(&sent_at_ms) {
            return Err(RelayError::NotRecent);
        }
        let stream = stream_of(message.thing)?.filter(|stream| stream.id() == message.stream);
        let stream = stream.ok_or(RelayError::UnknownStream)?;
        let (thing, body_hash) = (message.thing, keccak256(&message.body));
        let signed = StreamMessage { stream: message.stream, thing, sentAtMs: sent_at_ms, bodyHash: body_hash };
        let digest = digest(&signed, self.domain);
        let signature = Signature::from_raw(message.signature.as_slice()).ok();
        let sender = signature.and_then(|signature| signature.recover_address_from_prehash(&digest).ok());
        let sender = sender.filter(|sender| stream.gateways.contains(sender)).ok_or(RelayError::Forged)?;
        let (sent_at_ms, body) = (message.sent_at_ms, message.body.clone());
        Ok(VerifiedMessage {
            owner: stream.owner,
            digest,
            expires_ms: signed.sentAtMs.min(self.now_ms).saturating_add(RELAY_LIFETIME_MS),
            message: RelayedMessage { stream: message.stream, sender, sent_at_ms, body },
        })
    }
}

impl StreamRelay {
    /// Creates an empty relay that notifies `news` of each new message.
    pub fn new(spec: Arc<ChainSpec>, storage: Storage, news: Arc<Notify>) -> Self {
        Self { spec, storage, network: OnceLock::new(), store: Mutex::new(MessageStore::new(unix_ms())), news }
    }

    /// Connects the relay to the network. It then publishes local messages and receives those of peers until the
    /// network stops.
    pub fn join(self: &Arc<Self>, network: NetworkHandle, mut queue: EventQueue) {
        // A node has only one network, so this is set once.
        let _ = self.network.set(network.clone());
        let relay = self.clone();
        tokio::spawn(async move {
            while let Some(event) = queue.recv().await {
                if let NetworkEvent::Message(message) = event {
                    network.validate(message.token, relay.on_gossip(&message.data));
                }
            }
        });
    }

    fn on_gossip(&self, encoded: &[u8]) -> GossipVerdict {
        match wire::decode(encoded).map(|message| self.receive(&message)) {
            Some(Ok(true)) => GossipVerdict::Accept,
            Some(Ok(false)) => GossipVerdict::Ignore,
            Some(Err(error)) => error.verdict(),
            None => GossipVerdict::Reject,
        }
    }

    /// Validates and stores a message. Returns whether it is new.
    fn receive(&self, message: &SignedStreamMessage) -> Result<bool, RelayError> {
        let block_ms = self.storage.head().header().timestamp.saturating_mul(1_000);
        let validator = Validator { domain: self.spec.signing_domain(), now_ms: unix_ms(), block_ms };
        let verified = validator.validate(message, |thing| {
            let view = self.storage.latest_view();
            let number = view.number();
            things::stream(&self.spec, view, number, thing).map_err(|_| RelayError::StateUnavailable)
        })?;
        let is_new = self.store.lock().insert(verified, validator.now_ms);
        if is_new {
            self.news.notify_one();
        }
        Ok(is_new)
    }
}

impl GatewayRelay for StreamRelay {
    fn send(&self, message: &SignedStreamMessage) -> Result<(), &'static str> {
        // If the queue is full, the message is lost like any other gossip, and the gateway sends a new one.
        if self.receive(message).map_err(RelayError::reason)?
            && let Some(network) = self.network.get()
            && let Err(error) = network.try_publish(Topic::Streams, wire::encode(message).into())
        {
            tracing::debug!(%error, "failed to publish stream message");
        }
        Ok(())
    }

    fn messages(&self, streams: &[B256], cursor: u64) -> RelayedMessages {
        let streams = streams.iter().copied().collect();
        self.store.lock().read(&streams, cursor, unix_ms())
    }
}
