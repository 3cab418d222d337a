//! What a node knows of the network it is part of, as the handlers ask for it.
use alloy_primitives::{Address, Bytes};
use serde::Serialize;
use std::sync::Arc;

/// A node's view of its cluster. Answers at once, from what is in memory.
pub trait ClusterView: Send + Sync {
    /// Consensus, peers and alarms.
    fn status(&self) -> ClusterStatus;
    /// How far the node is behind its peers, if it is catching up.
    fn syncing(&self) -> Option<SyncProgress>;
    /// Connected peers of this chain.
    fn peer_count(&self) -> usize;
    /// Tells the network of a transaction that the pool has accepted. Never waits; what does not fit the queue is told
    /// again later.
    fn publish(&self, encoded: Bytes);
}

/// Shared with the handlers; `None` on a node without a network.
pub type Cluster = Option<Arc<dyn ClusterView>>;

/// Blocks of a node that catches up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SyncProgress {
    /// Where it began.
    pub starting: u64,
    /// Its head.
    pub current: u64,
    /// The best head that a peer claims.
    pub highest: u64,
}

/// What a node does in its cluster, and how its cluster does. Strangers may ask: there is no address in it.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// `validator` or `follower`.
    pub role: &'static str,
    /// This node's account, if it is a validator of the present set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validator: Option<Address>,
    /// Identity in the peer-to-peer network.
    pub peer_id: String,
    /// Height that is being decided.
    pub height: u64,
    /// Round of that height.
    pub round: u32,
    /// Step of that round.
    pub step: &'static str,
    /// Blocks that this validator did not sign, since it started, of those decided while it was in step.
    pub missed_blocks: u64,
    /// Why this validator does not sign at present.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent: Option<&'static str>,
    /// Difference to the clock of the other proposers, milliseconds, positive if this node's is behind; of the last
    /// proposals.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_skew_ms: Option<i64>,
    /// Whether the process that has this validator's key is `connected` or `away`, if it is another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signer: Option<&'static str>,
    /// What is waited for, if no block was decided for long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stall: Option<StallStatus>,
    /// Validators that missed a turn, or whose clock differed too much, since this node started.
    pub proposers: Vec<ProposerStatus>,
    /// Connected peers.
    pub peers: Vec<PeerStatus>,
}

/// A height that is not decided.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StallStatus {
    /// The height.
    pub height: u64,
    /// Time since it began, seconds, when this was looked at last.
    pub waited_seconds: u64,
    /// Voting power that is heard.
    pub heard_power: u64,
    /// Voting power of all validators; more than two thirds of it decide.
    pub power: u64,
    /// Accounts of the validators that are not heard.
    pub missing: Vec<Address>,
    /// What an operator can do.
    pub next: &'static str,
}

/// What a node noticed of a validator whose turn it was.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ProposerStatus {
    /// Its consensus address.
    pub address: Address,
    /// Turns without a proposal.
    pub missed_turns: u64,
    /// Its clock less this node's, milliseconds, when they differed too much last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_skew_ms: Option<i64>,
}

/// A connected peer.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerStatus {
    /// Its identity.
    pub peer_id: String,
    /// Its program, as it says.
    pub agent: String,
    /// Number of its head, as it says.
    pub head: u64,
    /// 0 at best.
    pub score: i32,
    /// Round trip, milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ping_ms: Option<u64>,
}
