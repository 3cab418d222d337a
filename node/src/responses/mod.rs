//! Collects and gossips the signed responses of gateways.
//!
//! Every node stores the responses to open requests, whatever their origin, so that gateways can aggregate them through
//! any node. A node forwards a response only after verifying that one of the request's gateways signed it.
//!
//! ```text
//!   gateway ──► pervade_submitResponse ──► validate against the state ──► store ──► gossip
//!   gossip  ──► validate against the state ──► store, forward
//!   gateway ◄── pervade_getResponses ◄──────── store
//! ```
mod early;

use crate::pacing::unix_ms;
use alloy_primitives::{Address, Bytes, U256};
use early::EarlyResponses;
use parking_lot::Mutex;
use pervade_chainspec::ChainSpec;
use pervade_evm_ext::{
    governance,
    things::{self, RequestRecord},
};
use pervade_gateway::service::GatewayResponse;
use pervade_p2p::{EventQueue, GossipVerdict, NetworkEvent, NetworkHandle, Topic};
use pervade_rpc::GatewayResponseStore;
use pervade_storage::Storage;
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};
use tokio::sync::Notify;

/// The maximum size of all stored responses in bytes. Responses to the oldest requests are evicted first. The limit
/// holds over a thousand of the largest results, or a hundred thousand small ones.
const STORE_BYTES_MAX: usize = 64 << 20;
/// The memory that a response needs in addition to its result, in bytes.
const RESPONSE_OVERHEAD_BYTES: usize = 512;
/// The `IThings.Status` values of requests that await a response: `Pending` and `Queued`.
const OPEN: [u8; 2] = [1, 2];

/// The pool of gateway responses that this node has received.
pub struct ResponsePool {
    spec: Arc<ChainSpec>,
    storage: Storage,
    network: OnceLock<NetworkHandle>,
    store: Mutex<ResponseStore>,
    /// Notified of every new response. The embedded gateway waits on it.
    pub new_response: Arc<Notify>,
}

#[derive(Default)]
struct ResponseStore {
    /// The latest response of each gateway, keyed by request.
    responses: BTreeMap<U256, BTreeMap<Address, GatewayResponse>>,
    bytes: usize,
    early: EarlyResponses,
}

impl ResponseStore {
    /// Stores a response. Returns `false` if the same or a later response from this gateway is already stored.
    fn insert(&mut self, gateway: Address, response: GatewayResponse) -> bool {
        let by_gateway = self.responses.entry(response.request).or_default();
        let stamp = |response: &GatewayResponse| (response.attempt, response.observed_at_ms);
        if by_gateway.get(&gateway).is_some_and(|known| stamp(known) >= stamp(&response)) {
            return false;
        }
        self.bytes += size(&response);
        if let Some(replaced) = by_gateway.insert(gateway, response) {
            self.bytes -= size(&replaced);
        }
        while self.bytes > STORE_BYTES_MAX
            && let Some((_, oldest)) = self.responses.pop_first()
        {
            self.bytes -= oldest.values().map(size).sum::<usize>();
        }
        true
    }
}

fn size(response: &GatewayResponse) -> usize {
    response.result.len() + RESPONSE_OVERHEAD_BYTES
}

/// The result of validating a response against the latest state.
enum Validity {
    /// The response is valid and was signed by this gateway.
    Valid(Address),
    /// The request does not exist yet.
    Early,
    /// The request is already closed.
    Late,
    /// The signer is not one of the request's gateways, or the request hash or attempt number is impossible.
    Forged,
    /// The chain would reject the response because of its timestamp or code.
    Unacceptable,
    /// The state cannot be read. Storage shuts the node down on its own.
    StateUnavailable,
}

impl ResponsePool {
    /// Creates an empty pool.
    pub fn new(spec: Arc<ChainSpec>, storage: Storage) -> Self {
        Self { spec, storage, network: OnceLock::new(), store: Mutex::default(), new_response: Arc::default() }
    }

    /// Connects the pool to the network. It then publishes local responses and receives those of peers until the
    /// network stops.
    pub fn join(self: &Arc<Self>, network: NetworkHandle, mut queue: EventQueue) {
        // A node has only one network, so this is set once.
        let _ = self.network.set(network.clone());
        let responses = self.clone();
        tokio::spawn(async move {
            while let Some(event) = queue.recv().await {
                if let NetworkEvent::Message(message) = event {
                    let verdict = responses.on_gossip(&message.data);
                    network.validate(message.token, verdict);
                }
            }
        });
    }

    fn on_gossip(&self, message: &[u8]) -> GossipVerdict {
        let Some(response) = GatewayResponse::decode(message) else { return GossipVerdict::Reject };
        match self.validate(&response) {
            Validity::Valid(gateway) => {
                if !self.store.lock().insert(gateway, response) {
                    return GossipVerdict::Ignore;
                }
                self.new_response.notify_one();
                GossipVerdict::Accept
            }
            Validity::Early => {
                self.buffer_early(response);
                GossipVerdict::Ignore
            }
            Validity::Late | Validity::Unacceptable | Validity::StateUnavailable => GossipVerdict::Ignore,
            Validity::Forged => GossipVerdict::Reject,
        }
    }

    fn request(&self, id: U256) -> Result<Option<RequestRecord>, pervade_storage::StorageError> {
        let view = self.storage.latest_view();
        let number = view.number();
        things::request(&self.spec, view, number, id)
    }

    /// Returns the later of the head block's timestamp and the system clock, in Unix milliseconds.
    fn now_ms(&self) -> u64 {
        let block_ms = self.storage.head().header().timestamp.saturating_mul(1_000);
        block_ms.max(unix_ms())
    }

    fn validate(&self, response: &GatewayResponse) -> Validity {
        if !response.is_acceptable(self.now_ms()) {
            return Validity::Unacceptable;
        }
        match self.request(response.request) {
            Ok(Some(request)) if !OPEN.contains(&request.status) => Validity::Late,
            Ok(Some(request)) => {
                let gateway =
                    response.signer(self.spec.signing_domain()).filter(|signer| request.gateways.contains(signer));
                let is_possible = response.request_hash == request.request_hash
                    && response.attempt <= u32::from(request.max_attempts);
                gateway.filter(|_| is_possible).map_or(Validity::Forged, Validity::Valid)
            }
            Ok(None) => Validity::Early,
            Err(_) => Validity::StateUnavailable,
        }
    }

    fn buffer_early(&self, response: GatewayResponse) {
        let Some(signer) = response.signer(self.spec.signing_domain()) else { return };
        let view = self.storage.latest_view();
        let number = view.number();
        match governance::gateways(&self.spec, view, number) {
            Ok(gateways) => self.store.lock().early.insert(signer, &gateways, response),
            Err(error) => tracing::debug!(%error, "failed to buffer early response"),
        }
    }

    /// Validates the buffered early responses again, and stores those whose request now exists.
    fn promote_early(&self) {
        let early = self.store.lock().early.take();
        for response in early {
            match self.validate(&response) {
                Validity::Valid(gateway) => {
                    self.store.lock().insert(gateway, response);
                }
                Validity::Early => self.buffer_early(response),
                Validity::Late | Validity::Forged | Validity::Unacceptable | Validity::StateUnavailable => {}
            }
        }
    }
}

impl GatewayResponseStore for ResponsePool {
    fn submit(&self, message: Bytes) -> Result<(), &'static str> {
        let response = GatewayResponse::decode(&message).ok_or("malformed gateway response")?;
        match self.validate(&response) {
            Validity::Valid(gateway) => {
                if self.store.lock().insert(gateway, response) {
                    self.new_response.notify_one();
                }
                // Duplicates are published again on purpose, for peers that connected later. If the queue is full, the
                // gateway's next submission retries.
                if let Some(network) = self.network.get()
                    && let Err(error) = network.try_publish(Topic::Gateway, message.0)
                {
                    tracing::debug!(%error, "failed to publish response");
                }
                Ok(())
            }
            // The gateway learns from the chain that the request is closed.
            Validity::Late => Ok(()),
            Validity::Early => Err("unknown request"),
            Validity::Forged => Err("the response is not signed by one of the request's gateways"),
            Validity::Unacceptable => Err("the response has an invalid timestamp or code"),
            Validity::StateUnavailable => Err("failed to read the state"),
        }
    }

    fn responses(&self, requests: &[U256]) -> Result<Vec<Bytes>, &'static str> {
        self.promote_early();
        let store = self.store.lock();
        let found = requests.iter().filter_map(|id| store.responses.get(id));
        Ok(found.flat_map(BTreeMap::values).map(GatewayResponse::encode).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn response(request: u64, attempt: u32, bytes: usize) -> GatewayResponse {
        GatewayResponse {
            request: U256::from(request),
            request_hash: Default::default(),
            attempt,
            code: 0,
            result: vec![0; bytes].into(),
            observed_at_ms: 0,
            signature: Bytes::new(),
        }
    }

    #[test]
    fn keeps_latest_response_and_ignores_duplicates() {
        let (mut store, gateway) = (ResponseStore::default(), Address::repeat_byte(1));
        assert!(store.insert(gateway, response(1, 1, 10)));
        assert!(!store.insert(gateway, response(1, 1, 10)));
        assert!(store.insert(gateway, response(1, 2, 20)));
        assert!(!store.insert(gateway, response(1, 1, 10)), "an older response is ignored");
        assert!(store.insert(Address::repeat_byte(2), response(1, 1, 10)));
        assert_eq!(store.responses[&U256::from(1)].len(), 2);
        assert_eq!(store.bytes, 30 + 2 * RESPONSE_OVERHEAD_BYTES);
    }

    #[test]
    fn evicts_oldest_requests_above_limit() {
        let (mut store, gateway) = (ResponseStore::default(), Address::repeat_byte(1));
        let bytes = (24 << 10) - RESPONSE_OVERHEAD_BYTES;
        let fit = (STORE_BYTES_MAX / (24 << 10)) as u64;
        for request in 0..fit {
            assert!(store.insert(gateway, response(request, 1, bytes)));
        }
        assert_eq!(store.responses.len() as u64, fit, "nothing is evicted at the limit");
        assert!(store.insert(gateway, response(fit, 1, bytes)));
        assert_eq!(store.responses.len() as u64, fit);
        assert!(!store.responses.contains_key(&U256::ZERO));
        assert!(store.bytes <= STORE_BYTES_MAX);
    }
}
