//! [`StagedBlocks`]: blocks that are executed one on another, and then committed with one sync.
use crate::{
    ExecutedBlock, RecoveredBlock, StateView, Storage, StorageError,
    commit::{check_block, commit},
    overlay::Tip,
    writer::{GROUP_BYTES_MAX, UNWRITTEN_BLOCKS_MAX},
};
use alloy_primitives::Bytes;
use std::sync::Arc;

/// Blocks of one commit: as many as may have unwritten state.
pub const STAGED_BLOCKS_MAX: usize = UNWRITTEN_BLOCKS_MAX;

/// Certified blocks after the head. Until [`Self::commit`] nothing is written, and only [`Self::view`] sees them.
pub struct StagedBlocks {
    storage: Storage,
    tip: Arc<Tip>,
    blocks: Vec<(ExecutedBlock, Option<Bytes>)>,
    state_bytes: usize,
}

impl StagedBlocks {
    /// None yet, on the head of `storage`.
    pub fn new(storage: &Storage) -> Self {
        Self { storage: storage.clone(), tip: storage.store().tip(), blocks: Vec::new(), state_bytes: 0 }
    }

    /// The parent of the next block.
    pub fn head(&self) -> &RecoveredBlock {
        &self.tip.head
    }

    /// The state after [`Self::head`].
    pub fn view(&self) -> StateView {
        StateView::new(self.storage.store().clone(), self.tip.clone(), self.tip.state_number, self.tip.state_root)
    }

    /// Whether the limit on blocks, or on the memory of their state, is reached.
    pub fn is_full(&self) -> bool {
        self.blocks.len() >= STAGED_BLOCKS_MAX || self.state_bytes >= GROUP_BYTES_MAX
    }

    /// Adds the child of [`Self::head`].
    ///
    /// # Errors
    /// [`StorageError::Inconsistent`] if [`Self::is_full`]; as [`Storage::commit`] if the block does not follow.
    pub fn push(&mut self, executed: ExecutedBlock, certificate: Bytes) -> Result<(), StorageError> {
        let number = executed.block.number();
        if self.is_full() {
            return Err(StorageError::Inconsistent { number, reason: "too much is staged: commit that first".into() });
        }
        check_block(&executed, &self.tip)?;
        let mut tip = self.tip.with_state(executed.block.clone(), executed.state.clone());
        tip.staged.push((number, executed.block.hash));
        self.tip = Arc::new(tip);
        self.state_bytes = self.state_bytes.saturating_add(executed.state.bytes());
        self.blocks.push((executed, Some(certificate)));
        Ok(())
    }

    /// Makes all blocks durable in one write and one sync, then visible. Returns them in order.
    ///
    /// # Errors
    /// As [`Storage::commit`].
    pub fn commit(self) -> Result<Vec<ExecutedBlock>, StorageError> {
        commit(self.storage.store(), &self.blocks, true)?;
        Ok(self.blocks.into_iter().map(|(executed, _)| executed).collect())
    }
}
