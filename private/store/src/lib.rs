//! The batches of private streams, and the store in which their owners and readers keep them.
//!
//! ```text
//! gateway ─ encode_messages ─► Store::stage ─► Header ─► chain ─► Commitment ─► Store::promote     owner's node
//!                                                                      │              │ Store::export
//!                                                                      └───────► Store::import     reader's node
//! ```
//!
//! The crate is synchronous and knows nothing of the chain or the network. Its caller reads commitments and tombstones
//! from the state, and decides who may have which [`Scope`]. It keeps these invariants:
//!
//! - A message is readable only if it matches a [`Commitment`].
//! - Each message has a [`Span`] of event times, which its commitment binds. Queries, [`Access`] and [`Erasure`] use it.
//! - A call that returns `Ok` has synced its changes. A crash leaves a batch either stored or absent.
//! - Data that an applied [`Tombstone`] covers is in no file, and is never written again.
//! - Errors and `Debug` output contain no payloads, device IDs, salts or secrets.
//!
//! The hashes are those of [`pervade_contracts::private`]. `docs/specification/storage-format.md` specifies the encodings.

mod batch;
mod codec;
mod definition;
mod enrollment;
mod error;
mod limits;
mod message;
mod ranges;
mod readings;
mod store;
mod time;

pub use batch::{
    Commitment, DeviceProof, Exceptions, Header, Leaf, Presence, SaltedMessage, Scope, Tombstone, trie_leaves,
};
pub use definition::{Definition, Device, check_separators};
pub use enrollment::Enrollment;
pub use error::{Error, Invalid};
pub use limits::*;
pub use message::{DeviceMessage, Message, decode_messages, encode_messages};
pub use pervade_readings::{DeviceKey, MessageFault, Readings, SignedId, Signer, is_signed_without_time};
pub use store::{
    Cursor, DeviceQuery, EnrolledKeys, FORMAT, Held, Inventory, LoadedBatch, Memo, Order, Page, Position, Scan,
    ScanVisitor, Statistics, Store, StoreEntry, StoredMessage, key_identity,
};
pub use time::{Access, Erasure, Span};
