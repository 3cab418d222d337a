//! What it takes to read a node's private store: the interface of the service that fills it, and the mappings, readers
//! and tombstones that the chain's state has for its messages.
//!
//! The service (`pervade-private-sync`), queries (`pervade-history`) and bills (`pervade-agreements`) all use this
//! crate, so they date and decode a message in the same way.
//!
//! # Invariants
//!
//! - [`ReaderCache`] and [`TombstoneCache`] have only public data, so they may outlive a call. [`Mappings`] keeps
//!   messages, so one that has searched for replays must not.
//! - Every cache and every search has a limit.
//!
//! # Non-goals
//!
//! This crate does not write to the store, talk to peers or check a client's role.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod counters;
mod mappings;
mod neighbors;
mod questions;
mod readers;
mod replays;
mod service;
mod tombstones;

pub use counters::{CounterSearch, SAMPLED_MESSAGES};
pub use mappings::{Mappings, MessageDates};
pub use neighbors::{NEIGHBOR_MESSAGES_MAX, NeighborSearch};
pub use questions::{ANSWER_BATCHES_MAX, NeighborAnswer, NeighborAnswers, NeighborQuestion};
pub use readers::ReaderCache;
pub use replays::{Predecessors, Replay};
pub use service::{PrivateProgress, PrivateStreams};
pub use tombstones::TombstoneCache;

use alloy_primitives::Log;
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;

/// Decodes an event of the Things precompile, or returns `None` for any other log.
pub fn decode_log<E: SolEvent>(log: &Log) -> Option<E> {
    let is_match = log.address == THINGS_ADDRESS && log.topics().first() == Some(&E::SIGNATURE_HASH);
    is_match.then(|| E::decode_log_data(&log.data).ok()).flatten()
}
