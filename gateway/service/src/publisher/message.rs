//! The messages that the gateways of a stream exchange through their nodes. The first byte is the kind.
use alloy_primitives::{Address, B256, Bytes, FixedBytes};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PeerMessage {
    /// Asks for the confirmation of an encoded batch.
    Proposal(Bytes),
    /// Confirms all entries of a batch.
    Confirmation { batch: B256, signature: FixedBytes<65> },
    /// Declines a batch. For each entry, it has the time with which the sender would confirm it, or 0 if it would not.
    Objection { batch: B256, times_ms: Vec<u64> },
    /// Asks for a turn.
    Claim,
    /// Ends the sender's turn.
    Release,
    /// Announces that the sender has started or is receiving a backlog, and may now confirm what it could not before.
    Returned,
    /// Asks whether the others have published all that they have received. Each source has a number for the answer.
    Inquiry(Vec<(B256, u64)>),
    /// States that the sender is connected to the sources, and has published all that it had when it was asked. It
    /// may have lost messages before `since_ms`.
    Assurance { asker: Address, since_ms: u64, sources: Vec<(B256, u64)> },
}

fn encode_sources(sources: &[(B256, u64)]) -> impl Iterator<Item = u8> {
    sources.iter().flat_map(|(source, number)| source.0.into_iter().chain(number.to_be_bytes()))
}

fn decode_sources(bytes: &[u8]) -> Option<Vec<(B256, u64)>> {
    let (pairs, []) = bytes.as_chunks::<40>() else { return None };
    pairs.iter().map(|pair| Some((B256::new(*pair.first_chunk()?), u64::from_be_bytes(*pair.last_chunk()?)))).collect()
}

impl PeerMessage {
    pub(crate) fn encode(&self) -> Bytes {
        let bytes = match self {
            Self::Proposal(batch) => [&[1], &batch[..]].concat(),
            Self::Confirmation { batch, signature } => [&[2], batch.as_slice(), signature.as_slice()].concat(),
            Self::Objection { batch, times_ms } => [3]
                .into_iter()
                .chain(batch.0)
                .chain(times_ms.iter().flat_map(|time_ms| time_ms.to_be_bytes()))
                .collect(),
            Self::Claim => vec![4],
            Self::Release => vec![5],
            Self::Returned => vec![6],
            Self::Inquiry(sources) => [7].into_iter().chain(encode_sources(sources)).collect(),
            Self::Assurance { asker, since_ms, sources } => {
                let header = [8].into_iter().chain(asker.into_array()).chain(since_ms.to_be_bytes());
                header.chain(encode_sources(sources)).collect()
            }
        };
        bytes.into()
    }

    /// Returns `None` for a malformed message or an unknown kind.
    pub(crate) fn decode(bytes: &Bytes) -> Option<Self> {
        Some(match bytes.split_first()? {
            (1, _) => Self::Proposal(bytes.slice(1..)),
            (2, rest) => {
                let (batch, signature) = rest.split_first_chunk::<32>()?;
                Self::Confirmation { batch: batch.into(), signature: signature.try_into().ok()? }
            }
            (3, rest) => {
                let (batch, rest) = rest.split_first_chunk::<32>()?;
                let (times_ms, []) = rest.as_chunks() else { return None };
                Self::Objection {
                    batch: batch.into(),
                    times_ms: times_ms.iter().copied().map(u64::from_be_bytes).collect(),
                }
            }
            (4, []) => Self::Claim,
            (5, []) => Self::Release,
            (6, []) => Self::Returned,
            (7, rest) => Self::Inquiry(decode_sources(rest)?),
            (8, rest) => {
                let (asker, rest) = rest.split_first_chunk::<20>()?;
                let (since_ms, rest) = rest.split_first_chunk::<8>()?;
                let since_ms = u64::from_be_bytes(*since_ms);
                Self::Assurance { asker: Address::new(*asker), since_ms, sources: decode_sources(rest)? }
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_golden_bytes() {
        let batch = B256::repeat_byte(0xaa);
        let hash = "aa".repeat(32);
        let signature = FixedBytes::repeat_byte(0xbb);
        for (message, golden) in [
            (PeerMessage::Proposal(Bytes::from_static(&[7, 8])), "010708".to_owned()),
            (PeerMessage::Confirmation { batch, signature }, format!("02{hash}{}", "bb".repeat(65))),
            (PeerMessage::Objection { batch, times_ms: vec![0, 5] }, format!("03{hash}{}05", "00".repeat(15))),
            (PeerMessage::Claim, "04".to_owned()),
            (PeerMessage::Release, "05".to_owned()),
            (PeerMessage::Returned, "06".to_owned()),
            (PeerMessage::Inquiry(vec![(batch, 5)]), format!("07{hash}0000000000000005")),
            (
                PeerMessage::Assurance { asker: Address::repeat_byte(0xcc), since_ms: 6, sources: vec![(batch, 5)] },
                format!("08{}0000000000000006{hash}0000000000000005", "cc".repeat(20)),
            ),
        ] {
            let golden: Bytes = golden.parse().unwrap();
            assert_eq!(message.encode(), golden);
            assert_eq!(PeerMessage::decode(&golden), Some(message));
        }
        for malformed in ["", "09", "0400", "0700", "08", &format!("02{hash}"), &format!("03{hash}00")] {
            assert_eq!(PeerMessage::decode(&malformed.parse().unwrap()), None, "{malformed}");
        }
    }
}
