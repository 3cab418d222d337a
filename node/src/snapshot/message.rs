//! What nodes ask each other about snapshots.
//!
//! ```text
//! request   1 byte     0: what is offered;  1: bytes of the head;  2: bytes of the table;  3: a piece;  4: bytes of a segment
//!           be8        not with 0: number of the snapshot's block, or of the segment's newest
//!           be8        not with 0: first byte, or number of the piece
//!
//! answer    to 0       1 byte, 1: another snapshot is being made; then for each that there is, 4 at most:
//!                      be8 number of its block, hash of that 32, be4 number of pieces, keccak-256 of the table 32
//!           to 1, 2, 4 bytes from there on: 1 MiB, or fewer at the end
//!           to 3       the piece
//! ```
//! The head is what the file of a snapshot begins with: it proves the block, and differs from node to node, as certificates do.
//! The state follows in pieces, each of whole records, the same on all nodes. The table has the keccak-256 of each piece.
use crate::NodeError;
use alloy_primitives::B256;
use pervade_p2p::limits;

/// Bytes of an answer to a request for bytes.
pub(super) const SLICE_BYTES: usize = 1 << 20;
/// Pieces of a snapshot: a terabyte, whose table has 32 MiB.
pub(super) const PIECES_MAX: u32 = 1 << 20;
/// Snapshots in an answer.
const OFFERS_MAX: usize = 4;
/// Bytes of one among them.
const OFFER_BYTES: usize = 76;

const _: () = assert!(SLICE_BYTES <= limits::SNAPSHOT_RESPONSE_BYTES_MAX);

/// What is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SnapshotRequest {
    Offers,
    Head { number: u64, from: u64 },
    Table { number: u64, from: u64 },
    Piece { number: u64, index: u64 },
    Segment { number: u64, from: u64 },
}

impl SnapshotRequest {
    pub(super) fn encoded(self) -> Vec<u8> {
        let (kind, number, place) = match self {
            Self::Offers => return vec![0],
            Self::Head { number, from } => (1, number, from),
            Self::Table { number, from } => (2, number, from),
            Self::Piece { number, index } => (3, number, index),
            Self::Segment { number, from } => (4, number, from),
        };
        [&[kind][..], &number.to_be_bytes(), &place.to_be_bytes()].concat()
    }

    /// `None`: it is no request.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (kind, rest) = bytes.split_first()?;
        if let (0, []) = (*kind, rest) {
            return Some(Self::Offers);
        }
        let (number, place) = rest.split_first_chunk::<8>()?;
        let (number, place) = (u64::from_be_bytes(*number), u64::from_be_bytes(place.try_into().ok()?));
        match kind {
            1 => Some(Self::Head { number, from: place }),
            2 => Some(Self::Table { number, from: place }),
            3 => Some(Self::Piece { number, index: place }),
            4 => Some(Self::Segment { number, from: place }),
            _ => None,
        }
    }
}

/// A snapshot that a node offers. A claim, until its head is proved and its pieces are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SnapshotOffer {
    /// The block whose state it has.
    pub(super) number: u64,
    /// Its hash.
    pub(super) block_hash: B256,
    /// Number of its pieces.
    pub(super) pieces: u32,
    /// Keccak-256 of their hashes.
    pub(super) table_hash: B256,
}

/// All that a node offers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct SnapshotOffers {
    /// Another one is being made.
    pub(super) is_making: bool,
    pub(super) offers: Vec<SnapshotOffer>,
}

impl SnapshotOffers {
    pub(super) fn encoded(&self) -> Vec<u8> {
        let mut bytes = vec![u8::from(self.is_making)];
        for offer in self.offers.iter().take(OFFERS_MAX) {
            bytes.extend_from_slice(&offer.number.to_be_bytes());
            bytes.extend_from_slice(offer.block_hash.as_slice());
            bytes.extend_from_slice(&offer.pieces.to_be_bytes());
            bytes.extend_from_slice(offer.table_hash.as_slice());
        }
        bytes
    }

    /// # Errors
    /// It is no answer of a node that means well.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, NodeError> {
        let wrong = |reason: &str| NodeError::Chain { reason: format!("an answer about snapshots {reason}") };
        let Some((is_making @ (0 | 1), rest)) = bytes.split_first() else { return Err(wrong("has no beginning")) };
        if !rest.len().is_multiple_of(OFFER_BYTES) || rest.len() / OFFER_BYTES > OFFERS_MAX {
            return Err(wrong("is cut, or too long"));
        }
        let offer = |bytes: &[u8]| {
            let (number, bytes) = bytes.split_first_chunk::<8>()?;
            let (block_hash, bytes) = bytes.split_first_chunk::<32>()?;
            let (pieces, table_hash) = bytes.split_first_chunk::<4>()?;
            let (number, pieces) = (u64::from_be_bytes(*number), u32::from_be_bytes(*pieces));
            let is_possible = number > 0 && (1..=PIECES_MAX).contains(&pieces);
            let (block_hash, table_hash) = (B256::from(*block_hash), B256::try_from(table_hash).ok()?);
            is_possible.then_some(SnapshotOffer { number, block_hash, pieces, table_hash })
        };
        let offers: Option<_> = rest.chunks_exact(OFFER_BYTES).map(offer).collect();
        Ok(Self { is_making: *is_making == 1, offers: offers.ok_or_else(|| wrong("offers what cannot be"))? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offer() -> SnapshotOffer {
        let (block_hash, table_hash) = (B256::repeat_byte(0xbb), B256::repeat_byte(0xcc));
        SnapshotOffer { number: 0x0102, block_hash, pieces: 3, table_hash }
    }

    #[test]
    fn requests_have_their_golden_bytes() {
        for (request, golden) in [
            (SnapshotRequest::Offers, "00"),
            (SnapshotRequest::Head { number: 1, from: 2 }, "0100000000000000010000000000000002"),
            (SnapshotRequest::Table { number: 1, from: 2 }, "0200000000000000010000000000000002"),
            (SnapshotRequest::Piece { number: 1, index: 2 }, "0300000000000000010000000000000002"),
            (SnapshotRequest::Segment { number: 1, from: 2 }, "0400000000000000010000000000000002"),
        ] {
            let bytes = request.encoded();
            assert_eq!(hex::encode(&bytes), golden);
            assert_eq!(SnapshotRequest::decode(&bytes), Some(request));
            assert_eq!(SnapshotRequest::decode(&[&bytes[..], &[0]].concat()), None);
            assert_eq!(SnapshotRequest::decode(&bytes[..bytes.len() - 1]), None);
        }
        assert!(SnapshotRequest::Piece { number: 1, index: 2 }.encoded().len() <= limits::SNAPSHOT_REQUEST_BYTES_MAX);
    }

    #[test]
    fn offers_have_their_golden_bytes_and_a_limit() {
        let offers = SnapshotOffers { is_making: true, offers: vec![offer()] };
        let golden = format!("010000000000000102{}00000003{}", "bb".repeat(32), "cc".repeat(32));
        assert_eq!(hex::encode(offers.encoded()), golden);
        assert_eq!(SnapshotOffers::decode(&offers.encoded()).unwrap(), offers);
        assert!(SnapshotOffers::decode(&offers.encoded()[..50]).is_err());

        let most = SnapshotOffers { is_making: false, offers: vec![offer(); OFFERS_MAX] };
        assert_eq!(SnapshotOffers::decode(&most.encoded()).unwrap(), most);
        let one_more = [most.encoded(), offers.encoded()[1..].to_vec()].concat();
        assert!(SnapshotOffers::decode(&one_more).is_err());
        for pieces in [0, PIECES_MAX + 1] {
            let offers = SnapshotOffers { is_making: false, offers: vec![SnapshotOffer { pieces, ..offer() }] };
            assert!(SnapshotOffers::decode(&offers.encoded()).is_err(), "{pieces} pieces");
        }
    }
}
