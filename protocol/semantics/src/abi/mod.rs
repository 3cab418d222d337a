//! Parses Solidity signatures and decodes ABI-encoded events and calls.
//!
//! The payload of a call is its calldata. The payload of an event is `abi.encode(bytes32[] topics, bytes data)`, as
//! produced by [`event_payload`].
//!
//! Integers decode to numbers, `bool` to a boolean and `string` to a string. `address`, `bytesN` and `bytes` decode to
//! byte strings, arrays to arrays, and tuples to objects. An indexed parameter that does not fit in a topic decodes to
//! its hash. Padding must be canonical, offsets must stay inside the payload, and every element costs one step.
mod decode;
mod encode;
mod signature;

pub(crate) use decode::{call, event};
pub use decode::{decode_call, decode_event, event_payload};
pub(crate) use encode::encode_call;
pub use signature::{Parameter, Signature, Type};
