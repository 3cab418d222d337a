//! The status message, which peers exchange in the handshake and whenever it changes.
//!
//! ```text
//! offset  bytes  status, version 1, integers big-endian
//!      0      1  version, 1
//!      1      8  chain ID
//!      9     32  genesis hash
//!     41      4  fork hash (EIP-2124: CRC-32 of the genesis hash and past forks)
//!     45      8  next fork, as a block number or Unix time; 0 if none is known
//!     53      8  head number
//!     61     32  head hash
//!     93      8  head timestamp, Unix seconds
//!    101      8  number of the oldest block that the peer can serve with its certificate
//!    109      2  the highest protocol version that the node supports
//!    111     32  digest of the rules of all versions up to that one
//!    143     32  digest of the node's links; may be absent
//!    175      n  fields of later versions; ignored
//!
//! offset  bytes  response
//!      0      1  0: accepted; 1: chain ID mismatch; 2: genesis mismatch; 3: fork mismatch; 4: rules mismatch
//!      1      n  status of the responding peer
//! ```
use crate::limits;
use alloy_eips::eip2124::{ForkHash, ForkId};
use alloy_primitives::B256;
use bytes::{Buf, BufMut, Bytes, BytesMut};

/// The version of the status message.
pub const STATUS_VERSION: u8 = 1;
/// The size of a version 1 status message, in bytes.
pub const STATUS_BYTES: usize = 175;
/// The size of a status message without the digest of the links, in bytes.
const STATUS_BYTES_MIN: usize = 143;

/// A node's latest block and the range of blocks that it can serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PeerHead {
    /// The number of the latest decided block.
    pub number: u64,
    /// The hash of that block.
    pub hash: B256,
    /// The timestamp of that block, in Unix seconds.
    pub timestamp: u64,
    /// The number of the oldest block that the node can serve with its certificate.
    pub earliest: u64,
}

/// The chain and head that a node reports. None of it is verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Status {
    /// The chain ID.
    pub chain_id: u64,
    /// The hash of the genesis block.
    pub genesis_hash: B256,
    /// The EIP-2124 fork ID.
    pub fork_id: ForkId,
    /// The node's latest block.
    pub head: PeerHead,
    /// The highest protocol version that the node supports.
    pub supported_version: u16,
    /// The digest of the rules of all versions up to [`Self::supported_version`].
    pub rules_digest: B256,
    /// The digest of the node's ID and those of the peers that its gossip reaches, or zero if it reports none.
    pub links_digest: B256,
}

impl Status {
    /// Encodes the status.
    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(STATUS_BYTES);
        self.encode_to(&mut bytes);
        bytes.freeze()
    }

    fn encode_to(&self, bytes: &mut BytesMut) {
        bytes.put_u8(STATUS_VERSION);
        bytes.put_u64(self.chain_id);
        bytes.put_slice(self.genesis_hash.as_slice());
        bytes.put_slice(&self.fork_id.hash.0);
        bytes.put_u64(self.fork_id.next);
        bytes.put_u64(self.head.number);
        bytes.put_slice(self.head.hash.as_slice());
        bytes.put_u64(self.head.timestamp);
        bytes.put_u64(self.head.earliest);
        bytes.put_u16(self.supported_version);
        bytes.put_slice(self.rules_digest.as_slice());
        bytes.put_slice(self.links_digest.as_slice());
    }

    /// Decodes a status, or returns `None` if it is malformed.
    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Self> {
        if !(STATUS_BYTES_MIN..=limits::STATUS_BYTES_MAX).contains(&bytes.len()) || bytes.get_u8() < STATUS_VERSION {
            return None;
        }
        let hash = |bytes: &mut &[u8]| {
            let mut hash = B256::ZERO;
            bytes.copy_to_slice(hash.as_mut_slice());
            hash
        };
        let chain_id = bytes.get_u64();
        let genesis_hash = hash(&mut bytes);
        let mut fork_hash = [0; 4];
        bytes.copy_to_slice(&mut fork_hash);
        let fork_id = ForkId { hash: ForkHash(fork_hash), next: bytes.get_u64() };
        let number = bytes.get_u64();
        let head_hash = hash(&mut bytes);
        let head = PeerHead { number, hash: head_hash, timestamp: bytes.get_u64(), earliest: bytes.get_u64() };
        Some(Self {
            chain_id,
            genesis_hash,
            fork_id,
            head,
            supported_version: bytes.get_u16(),
            rules_digest: hash(&mut bytes),
            links_digest: bytes.first_chunk::<32>().map_or(B256::ZERO, |digest| B256::new(*digest)),
        })
    }
}

/// The result of checking a peer's status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HandshakeResult {
    Accepted,
    ChainIdMismatch,
    GenesisMismatch,
    ForkMismatch,
    RulesMismatch,
}

impl HandshakeResult {
    const ALL: [Self; 5] =
        [Self::Accepted, Self::ChainIdMismatch, Self::GenesisMismatch, Self::ForkMismatch, Self::RulesMismatch];

    /// Returns a description for logs.
    pub(crate) const fn reason(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::ChainIdMismatch => "chain ID mismatch",
            Self::GenesisMismatch => "genesis hash mismatch",
            Self::ForkMismatch => {
                "fork schedule mismatch; one of the nodes needs an upgrade, another genesis file or a recovery plan"
            }
            Self::RulesMismatch => {
                "rules mismatch; the builds have no protocol version in common, or different rules for one; run the \
                 same release on both nodes"
            }
        }
    }
}

/// The response to a status message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StatusResponse {
    pub(crate) result: HandshakeResult,
    pub(crate) status: Status,
}

impl StatusResponse {
    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(STATUS_BYTES.saturating_add(1));
        let code = HandshakeResult::ALL.iter().position(|result| *result == self.result).unwrap_or_default();
        bytes.put_u8(u8::try_from(code).unwrap_or_default());
        self.status.encode_to(&mut bytes);
        bytes.freeze()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (code, status) = bytes.split_first()?;
        Some(Self { result: *HandshakeResult::ALL.get(usize::from(*code))?, status: Status::decode(status)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::{B256, hex};

    fn status() -> Status {
        Status {
            chain_id: 0x0102,
            genesis_hash: B256::repeat_byte(0xaa),
            fork_id: ForkId { hash: ForkHash([0xde, 0xad, 0xbe, 0xef]), next: 9 },
            head: PeerHead { number: 7, hash: B256::repeat_byte(0xbb), timestamp: 1_700_000_000, earliest: 3 },
            supported_version: 2,
            rules_digest: B256::repeat_byte(0xcc),
            links_digest: B256::repeat_byte(0xdd),
        }
    }

    #[test]
    fn status_matches_golden_bytes() {
        let golden = hex!(
            "01" "0000000000000102"
            "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
            "deadbeef" "0000000000000009" "0000000000000007"
            "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
            "000000006553f100" "0000000000000003" "0002"
            "cccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc"
            "dddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddd"
        );
        assert_eq!(status().encode()[..], golden);
        assert_eq!(golden.len(), STATUS_BYTES);
        assert_eq!(Status::decode(&golden), Some(status()));
    }

    #[test]
    fn response_is_code_followed_by_status() {
        for (code, result) in HandshakeResult::ALL.into_iter().enumerate() {
            let bytes = StatusResponse { result, status: status() }.encode();
            assert_eq!(usize::from(bytes[0]), code);
            assert_eq!(bytes[1..], status().encode());
            assert_eq!(StatusResponse::decode(&bytes), Some(StatusResponse { result, status: status() }));
        }
        let mut bytes = StatusResponse { result: HandshakeResult::Accepted, status: status() }.encode().to_vec();
        bytes[0] = 5;
        assert_eq!(StatusResponse::decode(&bytes), None);
    }

    #[test]
    fn rejects_short_status_and_accepts_longer_future_version() {
        let bytes = status().encode();
        for length in 0..STATUS_BYTES_MIN {
            assert_eq!(Status::decode(&bytes[..length]), None, "{length} bytes");
        }
        let without_links = Status { links_digest: B256::ZERO, ..status() };
        assert_eq!(Status::decode(&bytes[..STATUS_BYTES_MIN]), Some(without_links));
        let mut later = bytes.to_vec();
        later[0] = 2;
        later.resize(limits::STATUS_BYTES_MAX, 0xff);
        assert_eq!(Status::decode(&later), Some(status()));
        later.push(0);
        assert_eq!(Status::decode(&later), None);
        later[0] = 0;
        assert_eq!(Status::decode(&later[..STATUS_BYTES]), None);
    }
}
