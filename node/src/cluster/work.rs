//! The messages between the driver and the executor.
use crate::{NodeError, pacing::Pacing};
use alloy_primitives::B256;
use bytes::Bytes;
use pervade_consensus::{DecidedBlock, Event, StartHeight};
use std::sync::mpsc::SyncSender;
use tokio::sync::mpsc;

/// The capacity of the job queue. The state machine has at most one block to build and a few to validate at a time.
pub(super) const JOBS_MAX: usize = 64;

/// A job for the executor.
#[derive(Debug)]
pub(super) enum Job {
    /// Build a block on the head.
    Build { height: u64, round: u32, budget_ms: u64 },
    /// Validate and execute a block.
    Validate { height: u64, block_hash: B256, body: Bytes },
    /// Commit a block, followed by the longest valid prefix of the downloaded blocks after it.
    Decide { decided: DecidedBlock, following: Vec<DecidedBlock> },
}

impl Job {
    /// Returns the height that the job is for. For a commit of several blocks, that is the height of the first one.
    pub(super) fn height(&self) -> u64 {
        match self {
            Self::Build { height, .. } | Self::Validate { height, .. } => *height,
            Self::Decide { decided, .. } => decided.certificate.height,
        }
    }
}

/// The result of background work, which is sent to the driver.
#[derive(Debug)]
pub(super) enum JobOutcome {
    /// An event for the state machine.
    Event(Event),
    /// A block with this many transactions became the head.
    Committed { transactions: usize, next: NextHeight },
    /// The remote signer is reachable again.
    SignerReconnected,
    /// A fatal error occurred.
    Failed(NodeError),
}

/// The parameters and timing of the height after the head.
#[derive(Debug)]
pub(super) struct NextHeight {
    /// The payload of the state machine's `StartHeight` event.
    pub(super) start: StartHeight,
    /// The chain's block periods at this height.
    pub(super) pacing: Pacing,
    /// The time at which scheduled calls require a block, in Unix seconds.
    pub(super) due_s: Option<u64>,
    /// This node's fraction of the voting power, if it proposes in the height's first round.
    pub(super) proposer_share: Option<f64>,
    /// The parent's gas as a fraction of the gas target (EIP-1559).
    pub(super) parent_load: f64,
    /// Whether the height has a protocol version that this build does not support.
    pub(super) upgrade_required: bool,
}

/// The channel to the executor.
pub(super) type JobSender = SyncSender<Job>;
/// The channel to the driver. It is implicitly bounded, because each job, request and storage read produces at most one
/// outcome.
pub(super) type OutcomeSender = mpsc::UnboundedSender<JobOutcome>;
