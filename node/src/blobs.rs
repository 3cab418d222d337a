//! The peer-to-peer protocol for repairing blobs. A blob is a large precompile value that is stored under its
//! Keccak-256 hash.
//!
//! ```text
//! request    n × 32 bytes     hashes, at most 96
//! response   for each hash, in order:
//!            4 bytes          length, big-endian; ff ff ff ff if the blob is not available
//!            n bytes          the blob
//! ```
//!
//! A response ends early if the remaining blobs do not fit. The requester hashes everything it receives, so a peer can
//! withhold a blob but cannot forge one.
//!
//! A node creates all blobs itself by executing blocks, and only requests those that its disk has lost. [`ensure`]
//! checks the blobs at startup and delays the start until the missing ones are restored. Meanwhile, the node serves the
//! blobs that it has. Checking every blob would slow down each start of a large node, so storage checks a few unless
//! it has reason to distrust the rest. The running node checks the others in the background.
//!
//! Peers delete a blob with the last state that references it. If none of them has it, the node therefore starts anyway.
//! Usually only an old state needs such a blob. A block that does read it stops the node with an error.
use crate::{NodeError, cluster::head_of, shutdown::Shutdown};
use alloy_primitives::{B256, Bytes, keccak256};
use pervade_chainspec::ChainSpec;
use pervade_p2p::{
    ChainIdentity, NetworkConfig, NetworkEvent, NetworkEvents, NetworkHandle, Offense, PeerId, Protocol, limits,
};
use pervade_storage::{ContentReport, Storage, StorageError};
use std::{collections::BTreeSet, net::SocketAddr, time::Duration};
use tokio::net::UdpSocket;

/// The maximum number of hashes in a request. That many blobs always fit into one response.
pub const REQUEST_HASHES_MAX: usize = 96;
/// An upper bound on the size of a blob in bytes. The devices of a fleet command reach it.
const BLOB_BYTES_MAX: usize = 32 << 10;
/// The size of a hash in bytes.
const HASH_BYTES: usize = 32;
/// The length value that marks a blob as unavailable.
const UNAVAILABLE: u32 = u32::MAX;
/// The number of bytes checked on a normal start and in each step of a patrol. They are up to 256 blobs.
const CHECK_BYTES_MAX: u64 = 1 << 20;
/// The interval between two rounds of requests to all peers.
const ROUND_PERIOD: Duration = Duration::from_secs(1);
/// The number of consecutive rounds in which peers respond without a missing blob, after which the node starts anyway.
const FRUITLESS_ROUNDS_MAX: u32 = 15;
/// The number of attempts to bind the socket of the temporary network. They take 20 s in total, several times what QUIC
/// needs to close connections to unreachable peers.
const BIND_ATTEMPTS: u32 = 200;
/// The interval between two bind attempts.
const BIND_INTERVAL: Duration = Duration::from_millis(100);

const _: () = {
    assert!(REQUEST_HASHES_MAX * HASH_BYTES <= limits::CONTENT_REQUEST_BYTES_MAX);
    assert!(REQUEST_HASHES_MAX * (4 + BLOB_BYTES_MAX) <= limits::CONTENT_RESPONSE_BYTES_MAX);
};

/// Returns the response to a peer's request, or `None` if the request is malformed.
///
/// # Errors
/// Returns an error if the database cannot be read.
pub fn handle_request(storage: &Storage, request: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
    if !request.len().is_multiple_of(HASH_BYTES) || request.len() / HASH_BYTES > REQUEST_HASHES_MAX {
        return Ok(None);
    }
    let mut response = Vec::new();
    for hash in request.chunks_exact(HASH_BYTES) {
        let content = storage.content(&B256::from_slice(hash))?;
        if !push(&mut response, content.as_ref().map(|content| &content[..])) {
            break;
        }
    }
    Ok(Some(response))
}

/// Appends an entry to a response. Returns `false` if it does not fit.
fn push(response: &mut Vec<u8>, content: Option<&[u8]>) -> bool {
    let bytes = content.unwrap_or_default();
    let length = u32::try_from(bytes.len()).ok().filter(|length| *length != UNAVAILABLE);
    let fits = response.len().saturating_add(4 + bytes.len()) <= limits::CONTENT_RESPONSE_BYTES_MAX;
    let Some(length) = length.filter(|_| fits) else { return false };
    let length = if content.is_some() { length } else { UNAVAILABLE };
    response.extend_from_slice(&length.to_be_bytes());
    response.extend_from_slice(bytes);
    true
}

/// Decodes a peer's response. Fails if it is malformed or a blob does not match its hash.
fn decode_response(hashes: &[B256], mut response: &[u8]) -> Result<Vec<Bytes>, InvalidResponse> {
    let mut blobs = Vec::new();
    for hash in hashes {
        if response.is_empty() {
            return Ok(blobs);
        }
        let (length, rest) = response.split_first_chunk::<4>().ok_or(InvalidResponse)?;
        let length = u32::from_be_bytes(*length);
        if length == UNAVAILABLE {
            response = rest;
            continue;
        }
        let (content, rest) = rest.split_at_checked(length as usize).ok_or(InvalidResponse)?;
        if keccak256(content) != *hash {
            return Err(InvalidResponse);
        }
        blobs.push(Bytes::copy_from_slice(content));
        response = rest;
    }
    if response.is_empty() { Ok(blobs) } else { Err(InvalidResponse) }
}

/// A response that is malformed or does not match the requested hashes.
#[derive(Debug, PartialEq, Eq)]
struct InvalidResponse;

/// Checks the blobs that the state references, and downloads missing or corrupt ones from peers until all are restored,
/// the peers have none of the rest, or the node shuts down.
///
/// # Errors
/// Returns an error if blobs are missing and `network` is `None`, or if the database cannot be read or written.
pub async fn ensure(
    spec: &ChainSpec,
    storage: &Storage,
    network: Option<NetworkConfig>,
    shutdown: &Shutdown,
) -> Result<(), NodeError> {
    let report = check_blobs(storage).await?;
    if report.bad.is_empty() {
        tracing::debug!(values = report.records, bytes = report.bytes, "blob check passed");
        return Ok(());
    }
    let missing = report.bad.len();
    let Some(network) = network else { return Err(NodeError::MissingBlobs { missing }) };
    tracing::error!(missing, "blobs are missing or corrupt; downloading them from peers before starting");
    let head = head_of(&storage.head(), storage.head().number().saturating_add(1));
    let socket = shared_socket(&network);
    let (handle, mut events) = pervade_p2p::start(network, ChainIdentity::new(spec), head)?;
    let fetched = tokio::select! {
        () = shutdown.triggered() => Err(NodeError::MissingBlobs { missing }),
        served = serve_peers(storage, &mut events) => match served {
            Ok(()) => Err(NodeError::Stopped { part: "the network", reason: "its task exited".into() }),
            Err(error) => Err(error),
        },
        fetched = fetch(storage, &handle, report) => fetched,
    };
    handle.shutdown().await;
    if fetched.is_ok()
        && let Some(socket) = socket
    {
        until_free(socket).await;
    }
    fetched
}

/// Returns the QUIC socket address of a temporary network if the node's main network will reuse it.
pub(crate) fn shared_socket(network: &NetworkConfig) -> Option<SocketAddr> {
    (network.quic && network.port != 0).then(|| SocketAddr::new(network.addr, network.port))
}

/// Waits until `socket` can be bound again.
///
/// QUIC holds its socket until the last connection closes, which can be after the network has shut down. If the socket
/// stays in use, the next listener reports the error.
pub(crate) async fn until_free(socket: SocketAddr) {
    for _ in 0..BIND_ATTEMPTS {
        if UdpSocket::bind(socket).await.is_ok() {
            return;
        }
        tokio::time::sleep(BIND_INTERVAL).await;
    }
}

/// Serves local blobs to peers during the repair, because several nodes may be waiting for each other's blobs. Other
/// requests are dropped, which fails them on the peer's side.
async fn serve_peers(storage: &Storage, events: &mut NetworkEvents) -> Result<(), NodeError> {
    while let Some(event) = events.recv().await {
        let NetworkEvent::Request(request) = event else { continue };
        if request.protocol != Protocol::Content {
            continue;
        }
        let storage = storage.clone();
        if let Some(served) = blocking(move || handle_request(&storage, &request.data)).await?
            && let Err(error) = request.responder.respond(served.into())
        {
            tracing::debug!(%error, "failed to respond to blob request");
        }
    }
    Ok(())
}

/// Requests the missing blobs from each peer in turn until none is missing, or no peer has them.
async fn fetch(storage: &Storage, network: &NetworkHandle, mut report: ContentReport) -> Result<(), NodeError> {
    let mut period = tokio::time::interval(ROUND_PERIOD);
    let mut fruitless_rounds = 0;
    while !report.bad.is_empty() {
        period.tick().await;
        let peers = network.peers().await?;
        let mut missing: BTreeSet<B256> = report.bad.iter().copied().collect();
        let mut has_response = false;
        for peer in &peers {
            has_response |= fetch_from(storage, network, peer.peer, &mut missing).await?;
        }
        tracing::info!(peers = peers.len(), still_missing = missing.len(), "requested missing blobs");
        let has_progress = missing.len() < report.bad.len();
        fruitless_rounds = if has_response && !has_progress { fruitless_rounds + 1 } else { 0 };
        if fruitless_rounds == FRUITLESS_ROUNDS_MAX {
            tracing::error!(
                missing = missing.len(),
                "no peer has the missing blobs; starting without them. If a block needs one, sync the node again"
            );
            return Ok(());
        }
        if missing.is_empty() {
            report = check_blobs(storage).await?;
        } else {
            report.bad = missing.into_iter().collect();
        }
    }
    tracing::info!(values = report.records, bytes = report.bytes, "all blobs restored");
    Ok(())
}

/// Requests all missing blobs from one peer and stores those that it returns. Returns whether it has responded to all.
async fn fetch_from(
    storage: &Storage,
    network: &NetworkHandle,
    peer: PeerId,
    missing: &mut BTreeSet<B256>,
) -> Result<bool, NodeError> {
    let all: Vec<_> = missing.iter().copied().collect();
    for hashes in all.chunks(REQUEST_HASHES_MAX) {
        let request: Vec<u8> = hashes.iter().flat_map(|hash| hash.0).collect();
        let response = match network.request(peer, Protocol::Content, request.into()).await {
            Ok(response) => response,
            Err(error) => {
                tracing::debug!(%peer, %error, "blob request failed");
                return Ok(false);
            }
        };
        let Ok(blobs) = decode_response(hashes, &response) else {
            tracing::warn!(%peer, "peer sent a blob that does not match its hash");
            network.report(peer, Offense::Forgery);
            return Ok(false);
        };
        for content in &blobs {
            missing.remove(&keccak256(content));
        }
        let storage = storage.clone();
        blocking(move || storage.restore_content(&blobs)).await?;
    }
    Ok(true)
}

/// Checks some blobs of a running node from a hash on, and returns the hash at which to continue. The first bad blob
/// ends the patrol, and the next start restores all of them.
pub(crate) fn patrol(storage: &Storage, from: B256) -> Option<B256> {
    match storage.patrol_content(from, CHECK_BYTES_MAX) {
        Ok((report, next)) => {
            let Some(hash) = report.bad.first() else { return next };
            tracing::error!(%hash, "a blob is missing or corrupt; restart the node, which downloads it from peers");
        }
        Err(error) => tracing::error!(%error, "failed to check the blobs; run `pervade datadir check`"),
    }
    None
}

async fn check_blobs(storage: &Storage) -> Result<ContentReport, NodeError> {
    let storage = storage.clone();
    blocking(move || storage.scrub_content(CHECK_BYTES_MAX)).await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
) -> Result<T, NodeError> {
    let done = tokio::task::spawn_blocking(work).await;
    Ok(done.map_err(|e| NodeError::Stopped { part: "the blob check", reason: e.to_string() })??)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_matches_golden_bytes() {
        let mut response = Vec::new();
        assert!(push(&mut response, Some(b"abc")));
        assert!(push(&mut response, None));
        assert!(push(&mut response, Some(b"")));
        assert_eq!(hex::encode(&response), "00000003616263ffffffff00000000");
        let hashes = [keccak256(b"abc"), B256::ZERO, keccak256(b"")];
        assert_eq!(decode_response(&hashes, &response), Ok(vec![b"abc".into(), Bytes::new()]));
        assert_eq!(decode_response(&hashes, &response[..7]), Ok(vec![b"abc".into()]), "a response may end early");
    }

    #[test]
    fn rejects_truncated_or_modified_response() {
        let mut response = Vec::new();
        push(&mut response, Some(b"abc"));
        let requested = [keccak256(b"abc")];
        for length in 1..response.len() {
            assert_eq!(
                decode_response(&requested, &response[..length]),
                Err(InvalidResponse),
                "truncated to {length} bytes"
            );
        }
        for bit in 0..response.len() * 8 {
            let mut forged = response.clone();
            forged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode_response(&requested, &forged), Err(InvalidResponse), "bit {bit}");
        }
        let longer = [&response[..], &response[..]].concat();
        assert_eq!(decode_response(&requested, &longer), Err(InvalidResponse), "more entries than requested");
    }

    #[test]
    fn entry_fits_up_to_response_limit() {
        let limit = limits::CONTENT_RESPONSE_BYTES_MAX;
        assert!(push(&mut vec![0; limit - 7], Some(b"abc")));
        assert!(!push(&mut vec![0; limit - 6], Some(b"abc")));
    }
}
