//! The interface through which method handlers query the peer-to-peer network and consensus.
use alloy_primitives::{B256, Bytes};
pub use pervade_rpc_types::{ClusterStatus, PeerStatus, ProposerStatus, StallStatus};
use std::sync::Arc;

/// A node's view of its cluster. All methods return immediately from in-memory state.
pub trait ClusterView: Send + Sync {
    /// Returns the state of consensus and of the peers.
    fn status(&self) -> ClusterStatus;
    /// Returns the progress of block sync, or `None` if the node is synced.
    fn syncing(&self) -> Option<SyncProgress>;
    /// Returns whether the node has caught up with the network since its start. Once true, it stays true.
    fn has_caught_up(&self) -> bool;
    /// Returns the number of connected peers.
    fn peer_count(&self) -> usize;
    /// Broadcasts a transaction that the pool has accepted. It never blocks. If the queue is full, the transaction is
    /// rebroadcast later.
    fn publish(&self, hash: B256, encoded: Bytes);
}

/// The cluster view that the handlers share, or `None` on a node without a network.
pub type Cluster = Option<Arc<dyn ClusterView>>;

/// The progress of block sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SyncProgress {
    /// The block number at which the sync started.
    pub starting: u64,
    /// The number of the node's latest block.
    pub current: u64,
    /// The highest block number that a peer reports.
    pub highest: u64,
}
