//! The interface of the service that fills a node's private store.
use crate::NeighborQuestion;
use alloy_primitives::B256;
use pervade_private_store::Store;
use pervade_rpc_types::{PrivateDefinition, PrivateKeyEnrollment, PrivateStaging, PrivateStatus, PrivateSubmission};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
};
use tokio::sync::watch;

/// How far the private store has followed the chain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PrivateProgress {
    /// The member that lists this node's key, unless it has been expelled.
    pub member: Option<u32>,
    /// The member that the operator has chosen, while `member` is `None` because it does not list this node.
    pub awaited_member: Option<u32>,
    /// Whether the node has caught up with the chain since it started. Until then, the store may hold erased data and
    /// must not be read.
    pub is_synced: bool,
    /// The last block that has been examined. The store has applied its tombstones, except for `erasing`.
    pub block: u64,
    /// The streams that still have erased data in the store, and must not be read.
    pub erasing: BTreeSet<B256>,
    /// A number that grows whenever batches are stored or tombstones are applied.
    pub revision: u64,
    /// The streams that the member owns or may read, or of which the store has batches. Each has the last block up to
    /// which every batch that the member may read is stored, erased or disputed. That block is lower again after a
    /// change to the member's grants.
    pub streams: BTreeMap<B256, u64>,
    /// The batches that the member may read and the store lacks, including disputed ones, as sorted runs. A stream
    /// without any has no entry. Batches after a stream's complete block may not have been examined yet.
    pub missing: BTreeMap<B256, Vec<RangeInclusive<u64>>>,
}

impl PrivateProgress {
    /// Returns the last block up to which all streams are complete.
    pub fn complete_block(&self) -> u64 {
        self.streams.values().copied().min().unwrap_or(self.block)
    }
}

/// The node's private store and the service that fills it. An error is a message for the client.
///
/// All methods except [`Self::store`] and [`Self::progress`] can block on the disk.
pub trait PrivateStreams: Send + Sync {
    /// Returns the store. Read it only while [`PrivateProgress::is_synced`] holds.
    fn store(&self) -> &Store;
    /// Returns a channel that changes after each examined block, stored batch and applied tombstone.
    fn progress(&self) -> watch::Receiver<Arc<PrivateProgress>>;
    /// Has the peers asked for the neighbors of a bill that counts the batches up to `last_batch`. It returns at once, and
    /// the answers arrive in the store. The caller repeats the questions that stay open.
    fn ask_for_neighbors(&self, stream: B256, last_batch: u64, questions: Vec<NeighborQuestion>);
    /// Returns the status for operators.
    ///
    /// # Errors
    /// Returns an error if the state or the store cannot be read.
    fn status(&self) -> Result<PrivateStatus, String>;
    /// Stores a definition durably, before or after its hash is registered, and returns the hash.
    ///
    /// # Errors
    /// Returns an error if the definition is invalid, or if another member owns the stream.
    fn put_definition(&self, definition: &PrivateDefinition) -> Result<B256, String>;
    /// Returns the definition whose hash is on chain, if the node has it.
    ///
    /// # Errors
    /// Returns an error if the node's member does not own the stream.
    fn definition(&self, stream: B256) -> Result<Option<PrivateDefinition>, String>;
    /// Returns the definitions of a thing or fleet with this ID, whether they are registered or not.
    ///
    /// # Errors
    /// Returns an error if the store cannot be read.
    fn find_definitions(&self, id: &str) -> Result<Vec<PrivateDefinition>, String>;
    /// Stores a version of a fleet's registered definition with further device keys, each written as `ID=KEY`.
    ///
    /// # Errors
    /// Returns an error if there are too many keys, or if the node's member does not own the fleet.
    fn enroll_keys(&self, stream: B256, keys: &[String]) -> Result<PrivateKeyEnrollment, String>;
    /// Builds a batch and stores it durably until a commitment decides whether it counts.
    ///
    /// # Errors
    /// Returns an error if the messages are invalid, or if the node's member does not own the stream.
    fn submit(&self, submission: &PrivateSubmission) -> Result<PrivateStaging, String>;
    /// Returns the tag of a device, if the node can derive it.
    ///
    /// # Errors
    /// Returns an error if the node's member may not read the stream.
    fn tag(&self, stream: B256, device_id: &str) -> Result<Option<B256>, String>;
}
