//! What all components of a session share: the gateway's handles, and its view of the node.
use crate::{
    chain::{Chain, ChainHead},
    clock::ChainClock,
    config::ServiceSettings,
    diagnosis::Diagnoser,
    job::JobTime,
    status::StatusBoard,
};
use alloy_primitives::Address;
use alloy_signer_local::PrivateKeySigner;
use pervade_bindings::Bindings;
use pervade_journal::Journal;
use std::{sync::Arc, time::Instant};

/// The gateway's handles, and its view of the node during one session.
pub(super) struct SessionContext {
    /// The gateway's account.
    pub(super) own: Address,
    pub(super) key: PrivateKeySigner,
    pub(super) bindings: Arc<Bindings>,
    pub(super) settings: Arc<ServiceSettings>,
    pub(super) journal: Journal,
    pub(super) status: StatusBoard,
    pub(super) chain: Chain,
    pub(super) diagnoser: Diagnoser,
    /// The latest block that the node has announced.
    pub(super) head: ChainHead,
    pub(super) clock: ChainClock,
}

impl SessionContext {
    pub(super) fn now(&self) -> JobTime {
        let own = Instant::now();
        JobTime { chain: self.clock.seconds(own), own }
    }

    pub(super) fn head_number(&self) -> u64 {
        self.head.number.to()
    }

    /// Returns the timestamp of the latest block in Unix milliseconds.
    pub(super) fn head_ms(&self) -> u64 {
        self.head.timestamp.to::<u64>().saturating_mul(1_000)
    }
}
