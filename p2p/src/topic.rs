//! Gossip topics, their size limits, and the framing of gossip messages.
//!
//! ```text
//! offset  bytes  gossip frame
//!      0      1  encoding of the content: 1 plain, 2 Snappy (the raw format, without framing)
//!      1      1  repeat counter: starts at 0, and increases each time the sender rebroadcasts the content
//!      2      n  content
//! ```
//!
//! The sender compresses the content if that makes it smaller. A topic's size limit applies to the uncompressed content,
//! and is checked before anything is allocated.
//!
//! The message ID is the first 20 bytes of `blake3(topic name || 0x00 || frame)`, so identical frames are deduplicated
//! regardless of their sender. The repeat counter lets a deliberate rebroadcast bypass deduplication.
use crate::limits;
use alloy_primitives::B256;
use bytes::{BufMut, Bytes, BytesMut};
use libp2p::gossipsub::{IdentTopic, MessageId, TopicHash};

/// The version of the gossip frame format.
pub const GOSSIP_VERSION: u8 = 1;
/// The first byte of a frame with uncompressed content.
const PLAIN: u8 = 1;
/// The first byte of a frame with compressed content.
const SNAPPY: u8 = 2;
/// The size of the encoding and the repeat counter, in bytes.
const FRAME_HEADER_BYTES: usize = 2;
/// The size of a message ID, in bytes.
const MESSAGE_ID_BYTES: usize = 20;

/// A gossip topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Topic {
    /// Proposals and votes.
    Consensus,
    /// Parts of proposed blocks.
    BlockParts,
    /// Batches of transactions.
    Transactions,
    /// Signed gateway responses.
    Gateway,
    /// Messages between the gateways of a stream.
    Streams,
}

impl Topic {
    /// All topics, in descending order of priority.
    pub const ALL: [Self; 5] = [Self::Consensus, Self::BlockParts, Self::Gateway, Self::Streams, Self::Transactions];

    /// Returns the name used in logs, in metrics and on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Consensus => "consensus",
            Self::BlockParts => "block-parts",
            Self::Transactions => "transactions",
            Self::Gateway => "gateway",
            Self::Streams => "streams",
        }
    }

    /// Returns the maximum content size, in bytes.
    pub const fn bytes_max(self) -> usize {
        match self {
            Self::Consensus => limits::CONSENSUS_MESSAGE_BYTES_MAX,
            Self::BlockParts => limits::BLOCK_PART_BYTES_MAX,
            Self::Transactions => limits::TRANSACTIONS_MESSAGE_BYTES_MAX,
            Self::Gateway => limits::GATEWAY_MESSAGE_BYTES_MAX,
            Self::Streams => limits::STREAM_MESSAGE_BYTES_MAX,
        }
    }

    /// Returns whether this topic has priority over transactions and proposed batches, which are bulky.
    pub(crate) const fn is_urgent(self) -> bool {
        !matches!(self, Self::Transactions | Self::Streams)
    }

    /// Returns whether a lost message is made up for, by a rebroadcast or by block sync. Only then may a node rely on
    /// a full mesh, because it takes a few seconds to learn that a link has failed.
    pub(crate) const fn is_loss_repaired(self) -> bool {
        matches!(self, Self::Consensus | Self::BlockParts | Self::Transactions)
    }
}

/// The consumer's validation result for a gossip message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GossipVerdict {
    /// The message is valid and new. It is forwarded, unless all peers get it from its author.
    Accept,
    /// The message is stale, a duplicate or cannot be validated now. It is dropped without a penalty.
    Ignore,
    /// The message is invalid in a way that its sender could have detected. It is dropped and the sender is penalized.
    Reject,
}

impl GossipVerdict {
    /// Returns the name used in metrics.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Accept => "accepted",
            Self::Ignore => "ignored",
            Self::Reject => "rejected",
        }
    }
}

/// The topics of one chain, named `/pervade/<genesis hash>/<topic>/1`. Different chains share no topics.
#[derive(Debug, Clone)]
pub(crate) struct Topics([(Topic, IdentTopic, TopicHash); Topic::ALL.len()]);

impl Topics {
    pub(crate) fn new(genesis_hash: B256) -> Self {
        Self(Topic::ALL.map(|topic| {
            let ident = IdentTopic::new(format!("/pervade/{genesis_hash:x}/{}/{GOSSIP_VERSION}", topic.name()));
            let hash = ident.hash();
            (topic, ident, hash)
        }))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Topic, &IdentTopic, &TopicHash)> {
        self.0.iter().map(|(topic, ident, hash)| (*topic, ident, hash))
    }

    pub(crate) fn topic(&self, hash: &TopicHash) -> Option<Topic> {
        self.0.iter().find(|(_, _, own)| own == hash).map(|(topic, ..)| *topic)
    }

    pub(crate) fn hash(&self, topic: Topic) -> Option<&TopicHash> {
        self.0.iter().find(|(own, ..)| *own == topic).map(|(_, _, hash)| hash)
    }
}

/// Wraps `content` in a gossip frame.
pub(crate) fn frame(repeat: u8, content: &[u8]) -> Bytes {
    let compressed = snap::raw::Encoder::new().compress_vec(content).ok().filter(|bytes| bytes.len() < content.len());
    let (encoding, body) = compressed.as_deref().map_or((PLAIN, content), |bytes| (SNAPPY, bytes));
    let mut frame = BytesMut::with_capacity(FRAME_HEADER_BYTES.saturating_add(body.len()));
    frame.put_u8(encoding);
    frame.put_u8(repeat);
    frame.put_slice(body);
    frame.freeze()
}

/// Returns the content of a frame, or `None` if the frame is malformed or the content exceeds the topic's limit.
pub(crate) fn content(topic: Topic, frame: Bytes) -> Option<Bytes> {
    let body = frame.get(FRAME_HEADER_BYTES..).filter(|body| body.len() <= topic.bytes_max())?;
    match *frame.first()? {
        PLAIN => Some(frame.slice(FRAME_HEADER_BYTES..)),
        SNAPPY if snap::raw::decompress_len(body).ok()? <= topic.bytes_max() => {
            snap::raw::Decoder::new().decompress_vec(body).ok().map(Bytes::from)
        }
        _ => None,
    }
}

/// Computes the message ID, as described in the module documentation.
pub(crate) fn message_id(topic: &TopicHash, frame: &[u8]) -> MessageId {
    let mut hasher = blake3::Hasher::new();
    hasher.update(topic.as_str().as_bytes()).update(&[0]).update(frame);
    let mut id = [0; MESSAGE_ID_BYTES];
    hasher.finalize_xof().fill(&mut id);
    MessageId::new(&id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::b256;

    const GENESIS: B256 = b256!("d4e56740f876aef8c010b86a40d5f56745a118d0906a34e69aec8c0db1cb8fa3");

    #[test]
    fn frame_matches_golden_bytes() {
        assert_eq!(frame(7, b"vote")[..], [1, 7, b'v', b'o', b't', b'e']);
        assert_eq!(content(Topic::Consensus, frame(7, b"vote")).unwrap()[..], *b"vote");
        assert_eq!(content(Topic::Consensus, frame(0, b"")).unwrap()[..], *b"");
    }

    #[test]
    fn compresses_repetitive_content() {
        // The length 40, a literal of one byte, and a copy of 39 bytes from offset 1.
        let golden = [2, 7, 40, 0, b'a', 0x9a, 1, 0];
        assert_eq!(frame(7, &[b'a'; 40])[..], golden);
        assert_eq!(content(Topic::Transactions, Bytes::copy_from_slice(&golden)).unwrap()[..], [b'a'; 40]);
    }

    #[test]
    fn rejects_malformed_frames() {
        let four_gigabytes = [2, 0, 0xff, 0xff, 0xff, 0xff, 0x0f];
        for bytes in [&[][..], &[1], &[0, 0, 1], &[3, 0, 1], &[2, 0], &[2, 0, 1], &four_gigabytes] {
            assert_eq!(content(Topic::Consensus, Bytes::copy_from_slice(bytes)), None);
        }
    }

    #[test]
    fn enforces_content_size_limit() {
        for topic in Topic::ALL {
            assert!(content(topic, frame(0, &vec![0; topic.bytes_max()])).is_some());
            assert!(content(topic, frame(0, &vec![0; topic.bytes_max() + 1])).is_none());
            let plain = |bytes: usize| Bytes::from([vec![PLAIN, 0], vec![0; bytes]].concat());
            assert!(content(topic, plain(topic.bytes_max())).is_some());
            assert!(content(topic, plain(topic.bytes_max() + 1)).is_none());
        }
    }

    #[test]
    fn topic_names_include_genesis_hash() {
        let topics = Topics::new(GENESIS);
        let consensus = topics.hash(Topic::Consensus).unwrap();
        assert_eq!(
            consensus.as_str(),
            "/pervade/d4e56740f876aef8c010b86a40d5f56745a118d0906a34e69aec8c0db1cb8fa3/consensus/1"
        );
        assert_eq!(topics.topic(consensus), Some(Topic::Consensus));
        assert_eq!(Topics::new(B256::ZERO).topic(consensus), None);
        for (_, ident, _) in topics.iter() {
            assert!(ident.to_string().len() + 64 < limits::GOSSIP_OVERHEAD_BYTES);
        }
    }

    #[test]
    fn message_id_depends_only_on_topic_repeat_and_content() {
        let topics = Topics::new(GENESIS);
        let a = topics.hash(Topic::Consensus).unwrap();
        let b = topics.hash(Topic::Gateway).unwrap();
        let id = message_id(a, &frame(0, b"vote"));
        assert_eq!(id, message_id(a, &frame(0, b"vote")));
        assert_ne!(id, message_id(a, &frame(1, b"vote")));
        assert_ne!(id, message_id(a, &frame(0, b"votes")));
        assert_ne!(id, message_id(b, &frame(0, b"vote")));
        assert_eq!(id.0.len(), MESSAGE_ID_BYTES);
    }
}
