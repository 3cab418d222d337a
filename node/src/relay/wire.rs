//! The encoding of a message on the `streams` gossip topic.
//!
//! ```text
//! offset  bytes  field
//!      0      1  version: 1
//!      1     32  stream
//!     33     32  thing
//!     65      8  time in Unix milliseconds, big-endian
//!     73     65  signature
//!    138      n  body
//! ```
use alloy_primitives::{Bytes, U64};
use pervade_contracts::limits::RELAY_BODY_BYTES_MAX;
use pervade_p2p::Topic;
use pervade_rpc::SignedStreamMessage;

const VERSION: u8 = 1;
const HEADER_BYTES: usize = 138;

const _: () = assert!(HEADER_BYTES + RELAY_BODY_BYTES_MAX <= Topic::Streams.bytes_max());

pub(super) fn encode(message: &SignedStreamMessage) -> Vec<u8> {
    let SignedStreamMessage { stream, thing, sent_at_ms, body, signature } = message;
    [&[VERSION], stream.as_slice(), thing.as_slice(), &sent_at_ms.to_be_bytes::<8>(), signature.as_slice(), body]
        .concat()
}

pub(super) fn decode(encoded: &[u8]) -> Option<SignedStreamMessage> {
    let (stream, rest) = encoded.strip_prefix(&[VERSION])?.split_first_chunk::<32>()?;
    let (thing, rest) = rest.split_first_chunk::<32>()?;
    let (sent_at_ms, rest) = rest.split_first_chunk::<8>()?;
    let (signature, body) = rest.split_first_chunk::<65>()?;
    Some(SignedStreamMessage {
        stream: stream.into(),
        thing: thing.into(),
        sent_at_ms: U64::from_be_bytes(*sent_at_ms),
        body: Bytes::copy_from_slice(body),
        signature: signature.into(),
    })
}
