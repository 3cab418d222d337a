//! The limits of the network layer. Sizes are in bytes unless the name indicates otherwise.
//!
//! These limits are not consensus rules, so nodes with different values still agree on blocks. Operator settings are in
//! [`crate::NetworkConfig`].
use std::time::Duration;

// --- Gossip ---------------------------------------------------------------------------------------------

/// The maximum size of a consensus message. A vote is about 200 bytes, and a certificate has up to 128 signatures.
pub const CONSENSUS_MESSAGE_BYTES_MAX: usize = 64 * 1024;
/// The maximum size of a block part with its proof. It lets parts propagate in parallel without splitting a 5 MB block
/// into too many.
pub const BLOCK_PART_BYTES_MAX: usize = 256 * 1024;
/// The maximum size of a transaction batch. It fits the largest transaction that the pool accepts.
pub const TRANSACTIONS_MESSAGE_BYTES_MAX: usize = 296 * 1024;
/// The maximum size of a gateway message. It fits a 24 KiB result with its signature.
pub const GATEWAY_MESSAGE_BYTES_MAX: usize = 32 * 1024;
/// The maximum size of a message between the gateways of a stream. It fits the largest batch with its headers.
pub const STREAM_MESSAGE_BYTES_MAX: usize = 128 * 1024;
/// The allowance for protobuf framing and the topic name around a gossip message.
pub const GOSSIP_OVERHEAD_BYTES: usize = 256;
/// The maximum size of a gossip frame. It fits the largest message, or the control messages of all topics.
pub const GOSSIP_FRAME_BYTES_MAX: usize = 512 * 1024;
/// The maximum number of messages in a gossip frame. Pervade nodes send one per frame.
pub const GOSSIP_FRAME_MESSAGES_MAX: usize = 64;
/// The maximum number of gossip frames queued for a slow peer. Further frames are dropped.
pub const GOSSIP_QUEUE_FRAMES_MAX: usize = 512;
/// The maximum number of subscriptions in a gossip frame. There are five topics.
pub const SUBSCRIPTIONS_PER_FRAME_MAX: usize = 16;
/// The maximum sustained number of messages per second, peer and topic. Bursts may be twice as large.
pub const GOSSIP_MESSAGES_PER_SECOND_MAX: u32 = 4_000;
/// The number of contents per topic whose repeat counter is tracked, so that rebroadcasts are not dropped as
/// duplicates.
pub const REPEATED_CONTENTS_MAX: usize = 16_384;
/// The time without a new head after which a node forwards messages even in a full mesh.
pub const FULL_MESH_HEAD_AGE_MAX: Duration = Duration::from_secs(1);
/// The time without a ping response after which a link no longer counts for a full mesh. Pings are sent every 3 s.
pub const FULL_MESH_SILENCE_MAX: Duration = Duration::from_secs(5);

// --- Requests -------------------------------------------------------------------------------------------

/// The maximum size of a status message. Version 1 has 175 bytes, and later versions may append fields.
pub const STATUS_BYTES_MAX: usize = 512;
/// The maximum size of a peer exchange request, which contains only a version.
pub const PEERS_REQUEST_BYTES_MAX: usize = 16;
/// The maximum number of peers in a peer exchange response.
pub const PEERS_PER_RESPONSE_MAX: usize = 16;
/// The maximum size of a peer exchange response.
pub const PEERS_RESPONSE_BYTES_MAX: usize = 32 * 1024;
/// The maximum size of a block sync request.
pub const SYNC_REQUEST_BYTES_MAX: usize = 16 * 1024;
/// The maximum size of a block sync response. It fits the largest block (10 MiB, EIP-7934) or many small ones, with
/// their certificates.
pub const SYNC_RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximum size of a content request, which is a list of hashes.
pub const CONTENT_REQUEST_BYTES_MAX: usize = 16 * 1024;
/// The maximum size of a content response. It fits many blobs of 24 KiB each.
pub const CONTENT_RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The maximum size of a snapshot request, which identifies a block and a part of its snapshot.
pub const SNAPSHOT_REQUEST_BYTES_MAX: usize = 64;
/// The maximum size of a snapshot response. A piece is about 1 MiB, plus the remainder of its last record.
pub const SNAPSHOT_RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The maximum size of a request for private data, which identifies a stream, up to 8,192 devices and some batches.
pub const PRIVATE_REQUEST_BYTES_MAX: usize = 257 * 1024;
/// The maximum size of a response with private data. It fits the largest batch or many small ones.
pub const PRIVATE_RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024 + 1024;
/// The maximum number of requests in flight per peer and protocol, in each direction.
pub const REQUESTS_PER_PEER_MAX: usize = 8;
/// The maximum total number of outbound requests in flight. It bounds the memory needed for responses.
pub const REQUESTS_OUT_MAX: usize = 32;
/// The maximum number of inbound requests in flight per protocol. It bounds the memory needed for responses.
pub const REQUESTS_IN_MAX: usize = 32;
/// The share of [`REQUESTS_IN_MAX`] available to untrusted peers, so that peers that never read their responses cannot
/// keep a trusted peer from syncing.
pub const UNTRUSTED_REQUESTS_MAX: usize = REQUESTS_IN_MAX / 2;
/// The number of requests for private data that a partner may always have in flight. A node sends no more for one owner.
pub const PARTNER_REQUESTS_RESERVED: usize = 4;
/// The timeout for a request and its response.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The time without a ping response after which a connection is closed. Pings are sent every 3 s, and a response may
/// take 10 s.
pub const PING_RESPONSE_TIMEOUT: Duration = Duration::from_secs(14);
/// The time that a newly connected peer has to send its status and subscribe to all topics.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The age at which a connection to a trusted peer shows that no copy of this node reaches that peer.
///
/// A peer closes all connections of a node key when a second process connects with it. A copy dials its trusted peers
/// again within about 5 s, so it would have interrupted the connection.
pub const EXCLUSIVE_CONNECTION_AGE: Duration = Duration::from_secs(15);

// --- Connections ----------------------------------------------------------------------------------------

/// The number of slots for unauthenticated inbound connections that all IP addresses share. A further
/// connection evicts one of them.
pub const CONNECTIONS_PENDING_IN_MAX: usize = 128;
/// The number of additional slots for each IP address of a trusted peer, for TCP and for QUIC.
pub const CONNECTIONS_PENDING_RESERVED: usize = 4;
/// The number of dials in progress at which only trusted peers are dialed.
pub const CONNECTIONS_PENDING_OUT_MAX: usize = 32;
/// The maximum number of connections per peer. Both sides may dial simultaneously, over TCP and QUIC.
pub const CONNECTIONS_PER_PEER_MAX: usize = 3;
/// The maximum number of streams per connection, in each direction.
pub const STREAMS_PER_CONNECTION_MAX: usize = 256;
/// The timeout for establishing a connection, including encryption and multiplexing.
pub const CONNECTION_UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which an idle connection is closed.
pub const CONNECTION_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of trusted peers. It fits four validator sets of the maximum size.
pub const TRUSTED_PEERS_MAX: usize = 512;
/// The maximum number of partners, which are connected in addition to the untrusted peers.
pub const PARTNER_PEERS_MAX: usize = 64;
/// The maximum number of peers on the allow list of a closed network.
pub const ALLOWED_PEERS_MAX: usize = 4_096;
/// The inbound bandwidth limit of an untrusted peer, across all of its streams. Flow control holds back any excess.
pub const UNTRUSTED_BYTES_PER_SECOND_MAX: u64 = 8 * 1024 * 1024;
/// The inbound bandwidth limit of a trusted peer.
pub const TRUSTED_BYTES_PER_SECOND_MAX: u64 = 256 * 1024 * 1024;

// --- Addresses ------------------------------------------------------------------------------------------

/// The maximum number of peers in the address book.
pub const ADDRESS_BOOK_PEERS_MAX: usize = 1_024;
/// The maximum number of addresses per peer. It covers TCP and QUIC over IPv4, IPv6 and DNS.
pub const ADDRESSES_PER_PEER_MAX: usize = 8;
/// The maximum size of a binary multiaddr. It fits the longest DNS name, a port and a peer ID.
pub const ADDRESS_BYTES_MAX: usize = 320;
/// The maximum number of banned peers, and of banned IP addresses. At the limit, the ban that expires first is evicted.
pub const BANS_MAX: usize = 4_096;
/// The maximum number of stored peer scores, including those of disconnected peers.
pub const REMEMBERED_SCORES_MAX: usize = 4_096;

// --- Queues ---------------------------------------------------------------------------------------------

/// The capacity of the queue for consensus messages and block parts.
pub const CONSENSUS_QUEUE_MAX: usize = 1_024;
/// The share of the consensus queue available to one peer, so that a flood cannot displace votes. It fits the parts of
/// the largest block and some votes.
pub const CONSENSUS_QUEUE_PER_PEER_MAX: usize = CONSENSUS_QUEUE_MAX / 4;
/// The capacity of the queue for inbound requests, and of the one for requests of private data.
pub const REQUEST_QUEUE_MAX: usize = 256;
/// The capacity of the queue for transaction batches. Dropped transactions arrive again from other peers or in a
/// rebroadcast.
pub const TRANSACTION_QUEUE_MAX: usize = 1_024;
/// The number of entries of that queue that one peer may occupy.
pub const TRANSACTION_QUEUE_PER_PEER_MAX: usize = TRANSACTION_QUEUE_MAX / 4;
/// The capacity of the queue for gateway messages.
pub const GATEWAY_QUEUE_MAX: usize = 512;
/// The capacity of the queue for messages between the gateways of streams.
pub const STREAM_QUEUE_MAX: usize = 512;
/// The number of entries of that queue that one peer may occupy.
pub const STREAM_QUEUE_PER_PEER_MAX: usize = STREAM_QUEUE_MAX / 4;
/// The maximum total size of the messages in one queue.
pub const QUEUE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The capacity of the queue for peer events. Further events are coalesced to one per peer.
pub const PEER_QUEUE_MAX: usize = 256;
/// The capacity of the queue for urgent commands: consensus messages, verdicts and responses.
pub const URGENT_COMMANDS_MAX: usize = 8_192;
/// The capacity of the queue for all other commands.
pub const COMMANDS_MAX: usize = 1_024;

const _: () = {
    assert!(BLOCK_PART_BYTES_MAX + GOSSIP_OVERHEAD_BYTES <= GOSSIP_FRAME_BYTES_MAX);
    assert!(TRANSACTIONS_MESSAGE_BYTES_MAX + GOSSIP_OVERHEAD_BYTES <= GOSSIP_FRAME_BYTES_MAX);
    assert!(CONSENSUS_MESSAGE_BYTES_MAX <= BLOCK_PART_BYTES_MAX && GATEWAY_MESSAGE_BYTES_MAX <= BLOCK_PART_BYTES_MAX);
    assert!(STREAM_MESSAGE_BYTES_MAX <= BLOCK_PART_BYTES_MAX);
    assert!(PEERS_RESPONSE_BYTES_MAX >= PEERS_PER_RESPONSE_MAX * ADDRESSES_PER_PEER_MAX * 64);
    assert!(QUEUE_BYTES_MAX > GOSSIP_FRAME_BYTES_MAX);
};
