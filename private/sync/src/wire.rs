//! The messages of the protocol `/pervade/private/1`. All integers are big-endian.
//!
//! ```text
//! offset  bytes  request                                 offset  bytes  response, for each requested item in order
//!      0      1  kind: 0 definition, 1 batches                0      4  length l; ff ff ff ff if it is not available
//!      1     32  stream                                       4      l  the item
//!     33      2  kind 1: d devices; 0 for the whole stream
//!     35   32 d  kind 1: their tags
//!      …    8 n  kind 1: n batch numbers
//! ```
//!
//! A response may end before the last item. It does not say why an item is not available.
//! For [many devices](names_many), an item can have the whole batch, or only some of them.
//!
//! Kind 9 has the stream, the last batch that counts (8 bytes), and 1 to 64 [questions](NeighborQuestion::encode). The
//! first item of its response has 16 bytes for each: the last batch for which the answer holds, and the neighbor's second,
//! whose bits are all set if there is none. Each further item has the number of a batch (8 bytes) and a part of it.
//!
//! Kind 16 is a `RecordRequest` of `pervade-agreement-agent`.
use alloy_primitives::B256;
use bytes::Bytes;
use pervade_p2p::limits::{PRIVATE_REQUEST_BYTES_MAX, PRIVATE_RESPONSE_BYTES_MAX};
use pervade_private_access::{NeighborAnswer, NeighborAnswers, NeighborQuestion};
use pervade_private_store::{ENCODED_BYTES_MAX, SCOPE_DEVICES_MAX, Scope};

/// The maximum number of batches in one request.
pub(crate) const REQUEST_BATCHES_MAX: usize = 64;
/// The maximum number of questions in one request.
pub(crate) const REQUEST_QUESTIONS_MAX: usize = 64;
/// The most devices for which a response must have exactly those that are requested.
pub(crate) const EXACT_DEVICES_MAX: usize = 16;
/// The length that marks an item as not available.
const UNAVAILABLE: u32 = u32::MAX;
/// The size of an item's length, in bytes.
pub(crate) const LENGTH_BYTES: usize = 4;

const _: () = {
    assert!(SCOPE_DEVICES_MAX <= u16::MAX as usize);
    assert!(35 + 32 * SCOPE_DEVICES_MAX + 8 * REQUEST_BATCHES_MAX <= PRIVATE_REQUEST_BYTES_MAX);
    assert!(ENCODED_BYTES_MAX + LENGTH_BYTES * REQUEST_BATCHES_MAX <= PRIVATE_RESPONSE_BYTES_MAX);
};

/// Returns whether a request names so many devices that proving each of them, or refusing all for one, would be slow.
pub(crate) fn names_many(scope: &Scope) -> bool {
    matches!(scope, Scope::Devices(tags) if tags.len() > EXACT_DEVICES_MAX)
}

/// A request for private data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// A request for the definition whose hash is on chain.
    Definition {
        /// The ID of the stream.
        stream: B256,
    },
    /// A request for a page of a fleet's device keys. Its kind is 8, and the hash follows the stream.
    KeyPage {
        /// The ID of the stream.
        stream: B256,
        /// The hash of the page.
        hash: B256,
    },
    /// A request for the same part of several batches.
    Batches {
        /// The ID of the stream.
        stream: B256,
        /// The whole stream, or 1 to [`SCOPE_DEVICES_MAX`] devices.
        scope: Scope,
        /// The numbers of 1 to 64 batches.
        batches: Vec<u64>,
    },
    /// A request for the nearest readings that some sources of a bill can use.
    Neighbors {
        /// The ID of the stream.
        stream: B256,
        /// The last batch that the bill counts.
        last_batch: u64,
        /// 1 to 64 questions.
        questions: Vec<NeighborQuestion>,
    },
}

impl Request {
    /// Encodes the request.
    pub fn encode(&self) -> Bytes {
        match self {
            Self::Definition { stream } => [&[0], stream.as_slice()].concat().into(),
            Self::KeyPage { stream, hash } => [&[8], stream.as_slice(), hash.as_slice()].concat().into(),
            Self::Batches { stream, scope, batches } => {
                let mut bytes = [&[1], stream.as_slice()].concat();
                match scope {
                    Scope::Whole => bytes.extend([0, 0]),
                    Scope::Devices(devices) => {
                        bytes.extend(u16::try_from(devices.len()).unwrap_or(u16::MAX).to_be_bytes());
                        bytes.extend(devices.iter().flat_map(|device| device.0));
                    }
                }
                bytes.extend(batches.iter().flat_map(|number| number.to_be_bytes()));
                bytes.into()
            }
            Self::Neighbors { stream, last_batch, questions } => {
                let mut bytes = [&[9], stream.as_slice()].concat();
                bytes.extend(last_batch.to_be_bytes());
                bytes.extend(questions.iter().flat_map(NeighborQuestion::encode));
                bytes.into()
            }
        }
    }

    /// Decodes a request, or returns `None` if it is malformed or exceeds a limit.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (kind, rest) = bytes.split_first()?;
        let (stream, rest) = rest.split_first_chunk::<32>()?;
        let stream = B256::new(*stream);
        match (kind, rest.split_first_chunk().map(|(count, rest)| (usize::from(u16::from_be_bytes(*count)), rest))) {
            (8, _) => B256::try_from(rest).ok().map(|hash| Self::KeyPage { stream, hash }),
            (9, _) => {
                let (last_batch, rest) = rest.split_first_chunk::<8>()?;
                let decoded = rest.chunks(NeighborQuestion::BYTES).map(NeighborQuestion::decode);
                let questions = decoded.collect::<Option<Vec<_>>>()?;
                let is_valid = (1..=REQUEST_QUESTIONS_MAX).contains(&questions.len());
                is_valid.then_some(Self::Neighbors { stream, last_batch: u64::from_be_bytes(*last_batch), questions })
            }
            (0, _) if rest.is_empty() => Some(Self::Definition { stream }),
            (1, Some((devices, rest))) if devices <= SCOPE_DEVICES_MAX => {
                let (tags, numbers) = rest.split_at_checked(32 * devices)?;
                let scope = match devices {
                    0 => Scope::Whole,
                    _ => Scope::Devices(tags.chunks_exact(32).map(B256::from_slice).collect()),
                };
                let (numbers, surplus) = numbers.as_chunks::<8>();
                let batches: Vec<u64> = numbers.iter().copied().map(u64::from_be_bytes).collect();
                let is_valid = surplus.is_empty() && (1..=REQUEST_BATCHES_MAX).contains(&batches.len());
                is_valid.then_some(Self::Batches { stream, scope, batches })
            }
            _ => None,
        }
    }
}

/// Appends an item to a response.
pub fn append_item(response: &mut Vec<u8>, item: Option<&[u8]>) {
    let length = item.and_then(|item| u32::try_from(item.len()).ok());
    response.extend(length.unwrap_or(UNAVAILABLE).to_be_bytes());
    response.extend(length.and(item).unwrap_or_default());
}

/// Decodes the response to a request for `requested` items. An item that is not available is `None`.
///
/// Returns `None` if the response is malformed, empty, or has more items than were requested.
pub fn decode_response(response: &Bytes, requested: usize) -> Option<Vec<Option<Bytes>>> {
    let mut rest = &response[..];
    let mut items = Vec::new();
    while items.len() < requested {
        let (length, tail) = rest.split_first_chunk::<LENGTH_BYTES>()?;
        rest = match u32::from_be_bytes(*length) {
            UNAVAILABLE => {
                items.push(None);
                tail
            }
            length => {
                let (item, tail) = tail.split_at_checked(usize::try_from(length).ok()?)?;
                items.push(Some(response.slice_ref(item)));
                tail
            }
        };
        if rest.is_empty() {
            return Some(items);
        }
    }
    None
}

/// Encodes the response to [`Request::Neighbors`].
pub(crate) fn encode_answers(NeighborAnswers { answers, batches }: &NeighborAnswers) -> Vec<u8> {
    let numbers = answers.iter().flat_map(|it| [it.through, it.second.unwrap_or(u64::MAX)]);
    let first = Vec::from_iter(numbers.flat_map(u64::to_be_bytes));
    let mut response = Vec::new();
    append_item(&mut response, Some(first.as_slice()));
    for (number, bytes) in batches {
        let item = [number.to_be_bytes().as_slice(), bytes.as_slice()].concat();
        append_item(&mut response, Some(item.as_slice()));
    }
    response
}

/// Decodes the items of the response to some questions, or returns `None` if they are malformed or not available.
pub(crate) fn decode_answers(items: &[Option<Bytes>], questions: usize) -> Option<NeighborAnswers> {
    let (first, rest) = items.split_first()?;
    let first = first.as_deref().filter(|bytes| bytes.len() == 16 * questions)?;
    let mut decoded = NeighborAnswers::default();
    for [through, second] in first.as_chunks::<8>().0.as_chunks::<2>().0 {
        let second = Some(u64::from_be_bytes(*second)).filter(|second| *second != u64::MAX);
        decoded.answers.push(NeighborAnswer { second, through: u64::from_be_bytes(*through) });
    }
    for item in rest {
        let (number, bytes) = item.as_deref()?.split_first_chunk::<8>()?;
        decoded.batches.insert(u64::from_be_bytes(*number), bytes.to_vec());
    }
    Some(decoded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::{U256, hex};
    use pervade_contracts::private::{Edge, Side};
    use pervade_readings::series::SourceFilter;

    fn questions(count: usize) -> Request {
        let [device, mapping, subject, property] = [1, 2, 3, 4].map(B256::repeat_byte);
        let filter = SourceFilter { mapping, subject, property, needs_signed_time: true };
        let question = NeighborQuestion { device, edge: Edge { side: Side::After, time: 5, margin: 6 }, filter };
        Request::Neighbors { stream: B256::repeat_byte(0xaa), last_batch: 7, questions: vec![question; count] }
    }

    #[test]
    fn answers_match_golden_bytes() {
        let answers = vec![NeighborAnswer { second: Some(2), through: 1 }, NeighborAnswer::default()];
        let answers = NeighborAnswers { answers, batches: [(3, b"ab".to_vec())].into() };
        let response = encode_answers(&answers);
        let golden = format!("00000020{:016}{:016}{:016}{:x}0000000a{:016}6162", 1, 2, 0, u64::MAX, 3);
        assert_eq!(hex::encode(&response), golden);
        let items = decode_response(&response.into(), 2).unwrap();
        assert_eq!([1, 2].map(|questions| decode_answers(&items, questions)), [None, Some(answers)]);
    }

    #[test]
    fn limits_questions_per_request() {
        let is_accepted = |count| Request::decode(&questions(count).encode()).is_some();
        assert_eq!([0, REQUEST_QUESTIONS_MAX, REQUEST_QUESTIONS_MAX + 1].map(is_accepted), [false, true, false]);
    }

    fn batches(devices: usize, batches: usize) -> Request {
        let tags = (0..devices).map(|index| B256::from(U256::from(index))).collect();
        let scope = if devices == 0 { Scope::Whole } else { Scope::Devices(tags) };
        Request::Batches { stream: B256::repeat_byte(0xaa), scope, batches: (7..).take(batches).collect() }
    }

    #[test]
    fn messages_match_golden_bytes() {
        let stream = "aa".repeat(32);
        let tag = "00".repeat(32);
        let ids = ["01", "02", "03", "04"].map(|byte| byte.repeat(32)).concat();
        for (request, golden) in [
            (Request::Definition { stream: B256::repeat_byte(0xaa) }, format!("00{stream}")),
            (Request::KeyPage { stream: B256::repeat_byte(0xaa), hash: B256::ZERO }, format!("08{stream}{:064}", 0)),
            (batches(0, 2), format!("01{stream}000000000000000000070000000000000008")),
            (batches(1, 1), format!("01{stream}0001{tag}0000000000000007")),
            (questions(1), format!("09{stream}0000000000000007{ids}00000000000000050000000603")),
        ] {
            let bytes = request.encode();
            assert_eq!(hex::encode(&bytes), golden);
            assert_eq!(Request::decode(&bytes), Some(request));
            assert_eq!(Request::decode(&bytes[..bytes.len() - 1]), None);
            assert_eq!(Request::decode(&[&bytes[..], &[0]].concat()), None);
        }
        let mut response = Vec::new();
        append_item(&mut response, None);
        append_item(&mut response, Some(b"ab"));
        assert_eq!(hex::encode(&response), "ffffffff000000026162");
        assert_eq!(decode_response(&response.into(), 3), Some(vec![None, Some(Bytes::from_static(b"ab"))]));
    }

    #[test]
    fn limits_devices_and_batches_per_request() {
        let is_accepted = |devices, count| Request::decode(&batches(devices, count).encode()).is_some();
        assert!(is_accepted(SCOPE_DEVICES_MAX, REQUEST_BATCHES_MAX));
        assert!(!is_accepted(SCOPE_DEVICES_MAX + 1, 1));
        assert!(!is_accepted(0, REQUEST_BATCHES_MAX + 1) && !is_accepted(0, 0));
    }

    #[test]
    fn rejects_empty_truncated_and_surplus_responses() {
        for response in ["", "ffffff", "0000000261", "ffffffffffffffff"] {
            assert_eq!(decode_response(&hex::decode(response).unwrap().into(), 1), None, "{response}");
        }
    }
}
