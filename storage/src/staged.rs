//! Defines [`StagedBlocks`], which commits several consecutive blocks with one sync.
use crate::{
    ExecutedBlock, RecoveredBlock, StateView, Storage, StorageError,
    commit::{check_block, commit},
    overlay::Tip,
    writer::{GROUP_BYTES_MAX, UNWRITTEN_BLOCKS_MAX},
};
use alloy_primitives::Bytes;
use std::sync::Arc;

/// The maximum number of blocks per commit, which equals the capacity of the background writer's queue.
pub const STAGED_BLOCKS_MAX: usize = UNWRITTEN_BLOCKS_MAX;

/// A sequence of certified blocks on top of the head. Until [`Self::commit`], they are not written and are only visible
/// through [`Self::view`].
pub struct StagedBlocks {
    storage: Storage,
    tip: Arc<Tip>,
    blocks: Vec<(ExecutedBlock, Option<Bytes>)>,
    state_bytes: usize,
}

impl StagedBlocks {
    /// Creates an empty sequence on top of the head of `storage`.
    pub fn new(storage: &Storage) -> Self {
        Self { storage: storage.clone(), tip: storage.store().tip(), blocks: Vec::new(), state_bytes: 0 }
    }

    /// Returns the parent of the next block.
    pub fn head(&self) -> &RecoveredBlock {
        &self.tip.head
    }

    /// Returns the state after [`Self::head`].
    pub fn view(&self) -> StateView {
        StateView::new(self.storage.store().clone(), self.tip.clone(), self.tip.state_number, self.tip.state_root)
    }

    /// Returns whether the limit on the number of blocks or on the size of their state has been reached.
    pub fn is_full(&self) -> bool {
        self.blocks.len() >= STAGED_BLOCKS_MAX || self.state_bytes >= GROUP_BYTES_MAX
    }

    /// Adds a child of [`Self::head`].
    ///
    /// # Errors
    /// Returns [`StorageError::Inconsistent`] if [`Self::is_full`], and the same errors as [`Storage::commit`] for an
    /// invalid block.
    pub fn push(&mut self, executed: ExecutedBlock, certificate: Bytes) -> Result<(), StorageError> {
        let number = executed.block.number();
        if self.is_full() {
            return Err(StorageError::Inconsistent {
                number,
                reason: "the staging limit is reached; commit first".into(),
            });
        }
        check_block(&executed, &self.tip)?;
        let mut tip = self.tip.with_state(executed.block.clone(), executed.state.clone());
        tip.staged.push((number, executed.block.hash));
        self.tip = Arc::new(tip);
        self.state_bytes = self.state_bytes.saturating_add(executed.state.bytes());
        self.blocks.push((executed, Some(certificate)));
        Ok(())
    }

    /// Makes all blocks durable with one write and one sync, publishes them, and returns them in order.
    ///
    /// # Errors
    /// Returns the same errors as [`Storage::commit`].
    pub fn commit(self) -> Result<Vec<ExecutedBlock>, StorageError> {
        commit(self.storage.store(), &self.blocks, true)?;
        Ok(self.blocks.into_iter().map(|(executed, _)| executed).collect())
    }
}
